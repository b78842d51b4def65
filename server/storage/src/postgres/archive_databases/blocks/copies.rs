//! The operations of the mover, retention and backups on blocks.

use std::ops::ControlFlow;

use async_trait::async_trait;

use super::Blocks;
use super::codec::Entry;
use crate::postgres::archive_databases::formats::{Amendment, Copies};
use crate::postgres::archive_databases::rows::{BATCH_BYTES, BATCH_ROWS, Row};
use crate::postgres::archive_reader::ArchiveReader;
use crate::postgres::archive_scan::Scan;
use crate::postgres::get;
use crate::postgres::word_index::BLOCK_BYTES_MAX;
use crate::{AccountId, Direction, Error};

/// The most blocks that one call deletes. The rows of a batch never have so many.
const DELETED_BLOCKS_MAX: i64 = BATCH_ROWS + 1;

fn apply<'a>(amendment: &'a Amendment, entries: &mut [Entry<'a>]) {
    let Ok(index) = entries.binary_search_by_key(&amendment.pos, |entry| entry.pos) else {
        return;
    };
    let entry = &mut entries[index];
    if let Some(tombstone) = &amendment.tombstone {
        entry.stanza = tombstone;
        entry.unpacked_size = None;
        entry.words = None;
    }
    if let Some(peer) = &amendment.peer {
        entry.peer = peer;
        entry.peer_resource = None;
    }
}

#[async_trait]
impl Copies for Blocks {
    async fn read_batch(
        &mut self,
        owner: AccountId,
        after: i64,
        up_to: i64,
        direction: Direction,
    ) -> Result<Vec<Row>, Error> {
        let mut rows = Vec::new();
        let mut bytes = 0;
        let mut word_bytes = 0;
        let mut collect = |entry: Entry<'_>| {
            bytes += entry.stanza.len() as i64;
            word_bytes += entry.words.map_or(0, str::len) as i64;
            if !rows.is_empty() && (bytes > BATCH_BYTES || word_bytes >= BLOCK_BYTES_MAX) {
                return ControlFlow::Break(());
            }
            rows.push(entry.to_row(owner));
            ControlFlow::Continue(())
        };
        let scan = Scan::range(owner, after, up_to, direction, BATCH_ROWS);
        self.visit(&scan, &mut collect).await?;

        if direction == Direction::Backward {
            rows.reverse();
        }
        Ok(rows)
    }

    async fn has_rows_above(&mut self, owner: AccountId, pos: i64) -> Result<bool, Error> {
        let sql = "SELECT last_pos > $2 FROM archive_block WHERE owner = $1 ORDER BY after_pos DESC LIMIT 1";
        let newest = self
            .pooled
            .optional(sqlx::query(sql).bind(owner.0).bind(pos))
            .await?;
        newest.map_or(Ok(false), |row| get(&row, 0))
    }

    async fn nth_newest(
        &mut self,
        owner: AccountId,
        up_to: i64,
        skipped: i64,
    ) -> Result<Option<i64>, Error> {
        let skipped =
            skipped.saturating_add(self.totals(owner, up_to, i64::MAX, i64::MAX).await?.rows);
        // Finds the row's block, and the row's number from the start of that block.
        let sql = "SELECT after_pos, total - $2 FROM (SELECT after_pos, sum(row_count) OVER
                   (ORDER BY after_pos DESC ROWS UNBOUNDED PRECEDING) AS total FROM archive_block WHERE owner = $1) b
                   WHERE total > $2 ORDER BY after_pos DESC LIMIT 1";
        let statement = sqlx::query(sql).bind(owner.0).bind(skipped);
        let Some(block) = self.pooled.optional(statement).await? else {
            return Ok(None);
        };

        let scan = Scan::range(
            owner,
            get(&block, 0)?,
            up_to,
            Direction::Forward,
            get(&block, 1)?,
        );
        Ok(self.keys(&scan).await?.pop().map(|(pos, _)| pos.0))
    }

    async fn checksum(&mut self, owner: AccountId, after: i64, up_to: i64) -> Result<i64, Error> {
        Ok(self.totals(owner, after, up_to, i64::MAX).await?.checksum)
    }

    async fn verify_next(
        &mut self,
        owner: AccountId,
        after: i64,
        up_to: i64,
    ) -> Result<Option<i64>, Error> {
        let scan = Scan::range(owner, after, up_to, Direction::Forward, 20 * BATCH_ROWS);
        Ok(self.keys(&scan).await?.pop().map(|(pos, _)| pos.0))
    }

    async fn row_total(&mut self) -> Result<i64, Error> {
        let sql = "SELECT coalesce(sum(row_count), 0) FROM archive_block";
        get(&self.pooled.one(sqlx::query(sql)).await?, 0)
    }

    async fn insert(&mut self, owner: AccountId, rows: &[Row], _: i64) -> Result<(), Error> {
        let entries = rows
            .iter()
            .map(Entry::from_row)
            .collect::<Result<Vec<_>, Error>>()?;
        self.add(owner, &entries).await
    }

    async fn amend(&mut self, owner: AccountId, amendments: &[Amendment]) -> Result<(), Error> {
        let mut positions: Vec<i64> = amendments.iter().map(|amendment| amendment.pos).collect();
        positions.sort_unstable();

        let mut amended_up_to = 0;
        for pos in positions {
            if pos <= amended_up_to {
                continue;
            }
            let old = self.load(owner, pos - 1, pos).await?;
            amended_up_to = old.last().map_or(pos, |block| block.last_pos);
            self.rewrite(owner, &old, |entries| {
                for amendment in amendments {
                    apply(amendment, entries);
                }
            })
            .await?;
        }
        Ok(())
    }

    async fn delete(&mut self, owner: AccountId, after: i64, up_to: i64) -> Result<bool, Error> {
        // Whole blocks are not decoded, so that damage does not keep an account from being erased.
        let sql = "WITH d AS (DELETE FROM archive_block WHERE owner = $1 AND after_pos = ANY (ARRAY(SELECT after_pos
                   FROM archive_block WHERE owner = $1 AND after_pos >= $2 AND after_pos < $3 AND last_pos <= $3
                   ORDER BY after_pos LIMIT $4)) RETURNING after_pos, last_pos) SELECT count(*), min(after_pos), max(last_pos) FROM d";
        let whole = sqlx::query(sql).bind(owner.0).bind(after).bind(up_to);
        let deleted = self.pooled.one(whole.bind(DELETED_BLOCKS_MAX)).await?;
        let count: i64 = get(&deleted, 0)?;
        if count > 0 {
            self.forget_peers(owner, get(&deleted, 1)?, get(&deleted, 2)?, &[])
                .await?;
        }
        if count == DELETED_BLOCKS_MAX {
            return Ok(true);
        }

        let edges = self.load(owner, after, up_to).await?;
        self.rewrite(owner, &edges, |entries| {
            entries.retain(|entry| entry.pos <= after || entry.pos > up_to);
        })
        .await?;
        // An operator may have deleted blocks by hand, and left their peers behind.
        if up_to == i64::MAX {
            self.forget_peers(owner, after, up_to, &[]).await?;
        }
        Ok(false)
    }
}
