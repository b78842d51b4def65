//! Removes damaged blocks when the operator accepts their loss, and saves what can be saved of their rows.

use std::collections::BTreeSet;

use super::codec::{self, Entry};
use super::damage::BlockKey;
use super::{Block, Blocks};
use crate::postgres::archive_databases::ArchiveDatabases;
use crate::postgres::archive_databases::database::{
    self, DAMAGED, Database, LACKS_MESSAGES, unusable,
};
use crate::postgres::archive_databases::formats::ArchiveConnection;
use crate::postgres::archive_databases::placement::Placement;
use crate::postgres::archive_databases::rows::Row;
use crate::postgres::{get, scalar};
use crate::{AccountId, Direction, Error};

impl Blocks {
    /// Tells a block from a later one with the same key, without reading its data.
    async fn version(&mut self, key: BlockKey) -> Result<Option<String>, Error> {
        let sql = "SELECT xmin::text FROM archive_block WHERE owner = $1 AND after_pos = $2";
        scalar(self.pooled.optional(key.statement(sql)).await?)
    }

    /// Replaces a block with the `saved` rows, in the caller's transaction.
    async fn replace_damaged(&mut self, block: &Block, saved: &[Entry<'_>]) -> Result<(), Error> {
        // Without the cached checksum, readers notice a gap even if the process dies before it has updated the placement. Saved
        // rows may lack amendments, so all are applied again.
        let sql = "WITH d AS (DELETE FROM archive_block WHERE owner = $1 AND after_pos = $2)
                   UPDATE archive_copy SET checksum = 0, checked_after = 0, checked_up_to = 0,
                   amended = CASE WHEN $3 THEN amended ELSE 0 END WHERE owner = $1";
        let delete = sqlx::query(sql).bind(block.owner.0).bind(block.after_pos);
        self.pooled.execute(delete.bind(saved.is_empty())).await?;
        self.forget_peers(block.owner, block.after_pos, block.last_pos, &[])
            .await?;
        self.add(block.owner, saved).await
    }
}

impl ArchiveDatabases {
    /// The rows of a block that another database has because of a drain.
    async fn spare_rows(&self, damaged: &Database, block: &Block) -> Result<Vec<Row>, Error> {
        let sql = "SELECT name, id FROM archive_database WHERE name <> $2 AND name IN
                   (SELECT next_database FROM archive_placement WHERE owner = $1
                   UNION SELECT database FROM archive_discard WHERE owner = $1 AND NOT is_done)";
        let others = sqlx::query(sql).bind(block.owner.0).bind(&damaged.name);

        let mut most = Vec::new();
        for other in self.run_on_main(others).await? {
            let database = self.named(get(&other, 0)?)?;
            let mut archive = database.for_reads(get(&other, 1)?).await?;
            match archive
                .copies()
                .read_batch(
                    block.owner,
                    block.after_pos,
                    block.last_pos,
                    Direction::Forward,
                )
                .await
            {
                Ok(rows) if rows.len() > most.len() => most = rows,
                Err(error) if error != unusable(&database.name, DAMAGED) => return Err(error),
                _ => {}
            }
        }
        Ok(most)
    }

    async fn drop_if_damaged(
        &self,
        database: &Database,
        id: &str,
        key: BlockKey,
    ) -> Result<(), Error> {
        let ArchiveConnection::Blocks(mut blocks) = database.for_mover(id).await? else {
            return Ok(());
        };
        let version = blocks.version(key).await?;
        let Some(block) = blocks.damaged(key).await? else {
            return Ok(());
        };

        // The content is intact if only the bounds beside it are damaged.
        let spare = self.spare_rows(database, &block).await?;
        let saved = match block
            .content
            .as_ref()
            .and_then(|content| codec::decode(key.owner, content))
        {
            Some(entries) => entries,
            None => spare
                .iter()
                .map(Entry::from_row)
                .collect::<Result<_, Error>>()?,
        };

        database::begin_locked(&mut blocks.pooled, key.owner).await?;
        if blocks.version(key).await? == version {
            blocks.replace_damaged(&block, &saved).await?;
        }
        blocks.pooled.end(Ok(())).await
    }

    /// Makes the remaining rows count as complete. Returns false if no moved row is missing.
    async fn accept_gaps(&self, database: &Database, owner: AccountId) -> Result<bool, Error> {
        let placement = Placement::of(&mut self.main().await?, owner).await?;
        let Some(placement) = placement.filter(|placement| {
            placement.current.name == database.name && placement.has_moved_rows()
        }) else {
            return Ok(false);
        };
        let mut archive = database.for_mover(&placement.current.id).await?;
        match placement.verified_state(&mut archive).await {
            Err(error) if error == unusable(&database.name, LACKS_MESSAGES) => {}
            verified => return verified.map(|_| false),
        }

        let sql = "UPDATE archive_placement SET checksum = NULL, version = version + 1 WHERE owner = $1 AND database = $2";
        self.run_on_main(sqlx::query(sql).bind(owner.0).bind(&database.name))
            .await?;
        Ok(true)
    }

    /// Removes the recorded blocks that are still damaged, and returns the owners that have lost moved rows. The mover copies
    /// rows again that still have originals.
    pub(in crate::postgres::archive_databases) async fn drop_damaged(
        &self,
        database: &Database,
        id: &str,
    ) -> Result<BTreeSet<i64>, Error> {
        self.locate_damage(database, id).await?;
        let mut owners = BTreeSet::new();
        while let Some(&key) = self.damage_records(&database.name).await?.first() {
            self.drop_if_damaged(database, id, key).await?;
            self.forget_damage(&database.name, key).await?;
            owners.insert(key.owner.0);
        }

        let mut affected = BTreeSet::new();
        for owner in owners {
            if self.accept_gaps(database, AccountId(owner)).await? {
                affected.insert(owner);
            }
        }
        Ok(affected)
    }
}
