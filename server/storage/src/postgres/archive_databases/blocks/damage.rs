//! Blocks that cannot be decoded. Whoever reads one records it in the main database's `archive_damage`, so that all members
//! report it. It stays until it is repaired, its rows are deleted, or the operator accepts the loss.

use std::collections::BTreeSet;
use std::sync::Arc;

use sqlx::AssertSqlSafe;

use super::{Block, Blocks, COLUMNS};
use crate::postgres::archive_databases::ArchiveDatabases;
use crate::postgres::archive_databases::database::{self, DAMAGED, Database, unusable};
use crate::postgres::archive_databases::formats::ArchiveConnection;
use crate::postgres::get;
use crate::postgres::pool::Pool;
use crate::{AccountId, Error};

/// The blocks that one step examines.
const STEP_BLOCKS: i64 = 64;

/// Records the damaged blocks of one archive database.
#[derive(Clone)]
pub(in crate::postgres) struct DamageLog {
    pub database: String,
    pub main: Arc<Pool>,
}

impl DamageLog {
    /// Returns the error for the block's reader.
    pub(super) async fn report(&self, block: &Block) -> Error {
        let sql = "INSERT INTO archive_damage VALUES ($1, $2, $3) ON CONFLICT DO NOTHING";
        let record = sqlx::query(sql)
            .bind(&self.database)
            .bind(block.owner.0)
            .bind(block.after_pos);
        // If this fails, the next read tries again.
        if let Ok(mut main) = self.main.acquire().await
            && main.write_counted(record).await == Ok(1)
        {
            tracing::warn!(
                name = %self.database, archive = block.owner.0, after = block.after_pos, last = block.last_pos,
                "an archive database has a damaged block of messages"
            );
        }
        unusable(&self.database, DAMAGED)
    }
}

/// The positions above `after` and up to `last`.
struct Bounds {
    after: i64,
    last: i64,
}

impl Blocks {
    /// Returns the bounds of a block if it exists and is damaged.
    async fn damage_at(
        &mut self,
        owner: AccountId,
        after_pos: i64,
    ) -> Result<Option<Bounds>, Error> {
        let sql =
            format!("SELECT {COLUMNS} FROM archive_block WHERE owner = $1 AND after_pos = $2");
        let statement = sqlx::query(AssertSqlSafe(sql))
            .bind(owner.0)
            .bind(after_pos);
        let Some(row) = self.pooled.optional(statement).await? else {
            return Ok(None);
        };
        let block = Block::read(owner, &row)?;
        Ok(block.decode().is_none().then_some(Bounds {
            after: block.after_pos,
            last: block.last_pos,
        }))
    }

    /// Deletes a block if it is still damaged, in the caller's transaction.
    async fn drop_if_damaged(
        &mut self,
        owner: AccountId,
        after_pos: i64,
    ) -> Result<Option<Bounds>, Error> {
        // Locks the copy. Without its cached checksum, readers notice the gap even if the process dies before it has updated the
        // placement.
        let sql = "UPDATE archive_copy SET checksum = 0, checked_after = 0, checked_up_to = 0 WHERE owner = $1";
        self.pooled.execute(sqlx::query(sql).bind(owner.0)).await?;
        let Some(lost) = self.damage_at(owner, after_pos).await? else {
            return Ok(None);
        };

        let sql = "DELETE FROM archive_block WHERE owner = $1 AND after_pos = $2";
        self.pooled
            .execute(sqlx::query(sql).bind(owner.0).bind(after_pos))
            .await?;
        self.forget_peers(owner, lost.after, lost.last, &[]).await?;
        Ok(Some(lost))
    }
}

/// A row of `archive_damage`.
struct Record {
    owner: AccountId,
    after_pos: i64,
}

impl ArchiveDatabases {
    async fn damage_records(&self, name: &str) -> Result<Vec<Record>, Error> {
        let sql = "SELECT owner, after_pos FROM archive_damage WHERE database = $1 ORDER BY owner, after_pos LIMIT $2";
        let statement = sqlx::query(sql).bind(name).bind(STEP_BLOCKS);
        let rows = self.login.acquire().await?.all(statement).await?;
        let record = |row| {
            Ok(Record {
                owner: AccountId(get(row, 0)?),
                after_pos: get(row, 1)?,
            })
        };
        rows.iter().map(record).collect()
    }

    async fn forget_damage(&self, name: &str, record: &Record) -> Result<(), Error> {
        let sql =
            "DELETE FROM archive_damage WHERE database = $1 AND owner = $2 AND after_pos = $3";
        let statement = sqlx::query(sql)
            .bind(name)
            .bind(record.owner.0)
            .bind(record.after_pos);
        self.login.acquire().await?.write(statement).await.map(drop)
    }

    /// Reads recorded blocks again, and forgets those that are repaired or gone. Returns whether any may be left.
    pub(in crate::postgres::archive_databases) async fn is_still_damaged(
        &self,
        database: &Database,
        id: &str,
    ) -> Result<bool, Error> {
        let records = self.damage_records(&database.name).await?;
        let mut archive = database.for_reads(id).await?;
        for record in &records {
            if let ArchiveConnection::Blocks(blocks) = &mut archive
                && blocks
                    .damage_at(record.owner, record.after_pos)
                    .await?
                    .is_some()
            {
                return Ok(true);
            }
            self.forget_damage(&database.name, record).await?;
        }
        Ok(records.len() as i64 == STEP_BLOCKS)
    }

    /// Deletes the recorded blocks that are still damaged, and returns the owners that have lost moved rows. The mover copies
    /// rows again that still have originals.
    pub(in crate::postgres::archive_databases) async fn drop_damaged(
        &self,
        database: &Database,
        id: &str,
    ) -> Result<BTreeSet<i64>, Error> {
        let mut affected = BTreeSet::new();
        while let Some(record) = self.damage_records(&database.name).await?.pop() {
            let ArchiveConnection::Blocks(mut blocks) = database.for_mover(id).await? else {
                break;
            };
            database::begin(&mut blocks.pooled).await?;
            let dropped = blocks.drop_if_damaged(record.owner, record.after_pos).await;

            if let Some(lost) = blocks.pooled.end(dropped).await? {
                let sql = "UPDATE archive_placement SET checksum = NULL, version = version + 1
                           WHERE owner = $1 AND database = $2 AND least(moved_up_to, $4) > greatest(deleted_up_to, $3) RETURNING 1";
                let accept = sqlx::query(sql).bind(record.owner.0).bind(&database.name);
                if !self
                    .run_on_main(accept.bind(lost.after).bind(lost.last))
                    .await?
                    .is_empty()
                {
                    affected.insert(record.owner.0);
                }
            }
            self.forget_damage(&database.name, &record).await?;
        }
        Ok(affected)
    }
}
