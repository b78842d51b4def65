//! Finds blocks that cannot be decoded. Whoever reads one records it in the main database's `archive_damage`, so that all members
//! report it. The mover then *scrubs* that database: it examines all other blocks.

use std::sync::Arc;

use sqlx::AssertSqlSafe;
use sqlx::postgres::PgRow;

use super::{Block, Blocks, COLUMNS};
use crate::postgres::archive_databases::database::{DAMAGED, Database, unusable};
use crate::postgres::archive_databases::formats::ArchiveConnection;
use crate::postgres::archive_databases::{ArchiveDatabases, ArchiveMover, Registration};
use crate::postgres::get;
use crate::postgres::pool::{Pool, Statement};
use crate::{AccountId, Error};

/// The blocks that one step examines.
const STEP_BLOCKS: i64 = 256;
/// The recorded `after_pos` while it is unknown which of an owner's blocks is damaged.
const UNLOCATED: i64 = -1;

#[derive(Clone, Copy)]
pub(in crate::postgres) struct BlockKey {
    pub(super) owner: AccountId,
    pub(super) after_pos: i64,
}

impl BlockKey {
    const START: BlockKey = BlockKey {
        owner: AccountId(0),
        after_pos: UNLOCATED,
    };

    fn read(row: &PgRow) -> Result<BlockKey, Error> {
        Ok(BlockKey {
            owner: AccountId(get(row, 0)?),
            after_pos: get(row, 1)?,
        })
    }

    /// A statement with this key as `$1` and `$2`.
    pub(super) fn statement(self, sql: &str) -> Statement<'static> {
        sqlx::query(AssertSqlSafe(sql.to_owned()))
            .bind(self.owner.0)
            .bind(self.after_pos)
    }
}

/// Records the damaged blocks of one archive database.
#[derive(Clone)]
pub(in crate::postgres) struct DamageLog {
    pub database: String,
    pub main: Arc<Pool>,
}

impl DamageLog {
    async fn record(&self, key: BlockKey) -> Result<(), Error> {
        // An owner that has a record is not searched again for each failed read.
        let sql = "INSERT INTO archive_damage SELECT $3, $1, $2
                   WHERE $2 <> $4 OR NOT EXISTS (SELECT FROM archive_damage WHERE database = $3 AND owner = $1)
                   ON CONFLICT DO NOTHING";
        let record = key.statement(sql).bind(&self.database).bind(UNLOCATED);
        if self.main.acquire().await?.write_counted(record).await? > 0 {
            tracing::warn!(
                name = %self.database, archive = key.owner.0, after = key.after_pos,
                "an archive database has a damaged block of messages"
            );
        }
        Ok(())
    }

    /// Returns the error for the block's reader.
    pub(super) async fn report(&self, owner: AccountId, after_pos: i64) -> Error {
        // If this fails, the next read tries again.
        let _ = self.record(BlockKey { owner, after_pos }).await;
        unusable(&self.database, DAMAGED)
    }
}

impl Blocks {
    /// Runs a statement that reads the `data` of an owner's blocks. PostgreSQL may notice damage first, without naming the block.
    pub(super) async fn fetch(
        &mut self,
        owner: AccountId,
        statement: Statement<'_>,
    ) -> Result<Vec<PgRow>, Error> {
        match self.pooled.all(statement).await {
            Err(Error::Corrupt(_)) => Err(self.damage.report(owner, UNLOCATED).await),
            rows => rows,
        }
    }

    /// Returns a block if it exists and is damaged. The caller must not be in a transaction, which this could abort.
    pub(super) async fn damaged(&mut self, key: BlockKey) -> Result<Option<Block>, Error> {
        let select = |columns: &str| {
            key.statement(&format!(
                "SELECT {columns} FROM archive_block WHERE owner = $1 AND after_pos = $2"
            ))
        };
        let row = match self.pooled.optional(select(COLUMNS)).await {
            Err(Error::Corrupt(_)) => {
                self.pooled
                    .optional(select("after_pos, last_pos, ''::bytea"))
                    .await?
            }
            row => row?,
        };
        let block = row.map(|row| Block::read(key.owner, &row)).transpose()?;
        Ok(block.filter(|block| block.decode().is_none()))
    }
}

/// Examines the next blocks after `after`. Returns the last of them.
async fn scrub_next(
    database: &Database,
    id: &str,
    after: BlockKey,
) -> Result<Option<BlockKey>, Error> {
    let ArchiveConnection::Blocks(mut blocks) = database.for_mover(id).await? else {
        return Ok(None);
    };
    let sql = "SELECT owner, after_pos FROM archive_block WHERE (owner, after_pos) > ($1, $2) ORDER BY 1, 2 LIMIT $3";
    let keys = blocks
        .pooled
        .all(after.statement(sql).bind(STEP_BLOCKS))
        .await?;

    for row in &keys {
        let key = BlockKey::read(row)?;
        if blocks.damaged(key).await?.is_some() {
            blocks.damage.record(key).await?;
        }
    }
    keys.last().map(BlockKey::read).transpose()
}

impl ArchiveDatabases {
    /// The next recorded blocks. Unlocated ones come first.
    pub(super) async fn damage_records(&self, name: &str) -> Result<Vec<BlockKey>, Error> {
        let sql = "SELECT owner, after_pos FROM archive_damage WHERE database = $1 ORDER BY after_pos LIMIT $2";
        let statement = sqlx::query(sql).bind(name).bind(STEP_BLOCKS);
        let rows = self.login.acquire().await?.all(statement).await?;
        rows.iter().map(BlockKey::read).collect()
    }

    pub(super) async fn forget_damage(&self, name: &str, key: BlockKey) -> Result<(), Error> {
        let sql =
            "DELETE FROM archive_damage WHERE owner = $1 AND after_pos = $2 AND database = $3";
        let mut main = self.login.acquire().await?;
        main.write(key.statement(sql).bind(name)).await.map(drop)
    }

    /// Replaces unlocated records with those of the owners' damaged blocks.
    pub(super) async fn locate_damage(&self, database: &Database, id: &str) -> Result<(), Error> {
        let mut records = self.damage_records(&database.name).await?;
        records.retain(|key| key.after_pos == UNLOCATED);
        for record in records {
            let mut next = Some(record);
            while let Some(after) = next
                && after.owner == record.owner
            {
                next = scrub_next(database, id, after).await?;
            }
            self.forget_damage(&database.name, record).await?;
        }
        Ok(())
    }

    /// Reads recorded blocks again, and forgets those that are repaired or gone. Returns whether any may be left.
    pub(in crate::postgres::archive_databases) async fn is_still_damaged(
        &self,
        database: &Database,
        id: &str,
    ) -> Result<bool, Error> {
        let records = self.damage_records(&database.name).await?;
        let mut archive = database.for_reads(id).await?;
        for &key in &records {
            if let ArchiveConnection::Blocks(blocks) = &mut archive
                && (key.after_pos == UNLOCATED || blocks.damaged(key).await?.is_some())
            {
                return Ok(true);
            }
            self.forget_damage(&database.name, key).await?;
        }
        Ok(records.len() as i64 == STEP_BLOCKS)
    }
}

impl ArchiveMover<'_> {
    /// Examines the next blocks of a database that is known to have a damaged one.
    pub(in crate::postgres::archive_databases) async fn scrub(
        &mut self,
        registration: &Registration,
    ) -> Result<(), Error> {
        let Registration { name, id, .. } = registration;
        if !registration.has_damage {
            self.scrubs.remove(name);
            return Ok(());
        }
        let database = self.databases.named(name)?;
        self.databases.locate_damage(&database, id).await?;

        let next = self
            .scrubs
            .entry(name.clone())
            .or_insert(Some(BlockKey::START));
        if let Some(after) = *next {
            *next = scrub_next(&database, id, after).await?;
            self.result.more = true;
            if next.is_none() {
                tracing::warn!(%name, "all blocks of a damaged archive database have been examined");
            }
        }
        Ok(())
    }
}
