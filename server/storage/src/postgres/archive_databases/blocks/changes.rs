//! Writes blocks. Every caller is in a transaction that has locked the owner's row of `archive_copy`.

use std::collections::{BTreeMap, BTreeSet};

use sqlx::AssertSqlSafe;

use super::codec::{self, BLOCK_BYTES, Entry};
use super::{Block, Blocks, COLUMNS, overlapping, peer_hash};
use crate::postgres::archive_databases::copy_state::checksum;
use crate::postgres::pool::Statement;
use crate::postgres::word_index;
use crate::{AccountId, Error};

/// New rows join the previous block until its content has this size, so that a few rows a day compress well too. Each rewrite
/// leaves a dead version for the vacuum, which is why a fuller block is left alone.
const OPEN_BYTES: usize = BLOCK_BYTES / 2;

/// One value of each item.
fn column<I, T>(items: &[I], value: impl Fn(&I) -> T) -> Vec<T> {
    items.iter().map(value).collect()
}

/// An array literal, because `unnest` would flatten an array of arrays.
fn peer_hashes(block: &[Entry<'_>]) -> String {
    let peers: BTreeSet<&str> = block.iter().map(|entry| entry.peer).collect();
    let hashes: Vec<String> = peers
        .iter()
        .map(|peer| peer_hash(peer).to_string())
        .collect();
    format!("{{{}}}", hashes.join(","))
}

fn word_hashes(block: &[Entry<'_>]) -> Vec<u8> {
    let words = column(block, |entry| (entry.pos, entry.words.map(str::to_owned)));
    word_index::encode(block[0].pos - 1, &words)
}

/// The statement that inserts rows as new blocks, and widens the bounds of their peers.
fn insertion(owner: AccountId, entries: &[Entry<'_>]) -> Result<Statement<'static>, Error> {
    let blocks = codec::split(entries);
    let data = blocks.iter().map(|block| codec::encode(owner, block));
    let data = data.collect::<Result<Vec<Vec<u8>>, Error>>()?;

    let mut ends = BTreeMap::new();
    for entry in entries {
        ends.entry(entry.peer).or_insert([entry; 2])[1] = entry;
    }
    let ends: Vec<[&Entry<'_>; 2]> = ends.into_values().collect();

    let sql = "WITH b AS (INSERT INTO archive_block SELECT $1, after_pos, last_pos, at, sum, count, peers::integer[], words, data
               FROM unnest($2, $3, $4, $5, $6, $7, $8, $9) u (after_pos, last_pos, at, sum, count, peers, words, data))
               INSERT INTO archive_block_peer AS p SELECT $1, * FROM unnest($10, $11, $12, $13, $14) ON CONFLICT (owner, peer)
               DO UPDATE SET first_pos = least(p.first_pos, excluded.first_pos), last_pos = greatest(p.last_pos, excluded.last_pos),
               last_at = CASE WHEN excluded.last_pos >= p.last_pos THEN excluded.last_at ELSE p.last_at END
               WHERE excluded.first_pos < p.first_pos OR excluded.last_pos > p.last_pos OR p.last_at IS NULL";
    Ok(sqlx::query(sql)
        .bind(owner.0)
        .bind(column(&blocks, |block| block[0].pos - 1))
        .bind(column(&blocks, |block| block[block.len() - 1].pos))
        .bind(column(&blocks, |block| block[0].at))
        .bind(column(&blocks, |block| {
            checksum(block.iter().map(|entry| entry.pos))
        }))
        .bind(column(&blocks, |block| block.len() as i32))
        .bind(column(&blocks, |block| peer_hashes(block)))
        .bind(column(&blocks, |block| word_hashes(block)))
        .bind(data)
        .bind(column(&ends, |[first, _]| first.pos))
        .bind(column(&ends, |[_, last]| last.pos))
        .bind(column(&ends, |[_, last]| last.at))
        .bind(column(&ends, |[first, _]| peer_hash(first.peer)))
        .bind(column(&ends, |[first, _]| first.peer.to_owned())))
}

impl Blocks {
    async fn select(
        &mut self,
        condition: &str,
        owner: AccountId,
        after: i64,
        up_to: i64,
    ) -> Result<Vec<Block>, Error> {
        let sql =
            format!("SELECT {COLUMNS} FROM archive_block WHERE {condition} ORDER BY after_pos");
        let statement = sqlx::query(AssertSqlSafe(sql))
            .bind(owner.0)
            .bind(after)
            .bind(up_to);
        let rows = self.fetch(owner, statement).await?;
        rows.iter().map(|row| Block::read(owner, row)).collect()
    }

    /// Reads the blocks that overlap a short range: the positions above `after` and up to `up_to`.
    pub(super) async fn load(
        &mut self,
        owner: AccountId,
        after: i64,
        up_to: i64,
    ) -> Result<Vec<Block>, Error> {
        self.select(&overlapping("$2", "$3"), owner, after, up_to)
            .await
    }

    /// Adds those of the ascending rows that the database lacks.
    pub(super) async fn add(&mut self, owner: AccountId, new: &[Entry<'_>]) -> Result<(), Error> {
        let (Some(first), Some(last)) = (new.first(), new.last()) else {
            return Ok(());
        };
        let from_previous = "owner = $1 AND after_pos < $3 AND after_pos >= coalesce((SELECT after_pos FROM archive_block
                             WHERE owner = $1 AND after_pos < $2 ORDER BY after_pos DESC LIMIT 1), 0)";
        let mut old = self
            .select(from_previous, owner, first.pos - 1, last.pos)
            .await?;
        let is_closed = |block: &Block| {
            block
                .content
                .as_ref()
                .is_none_or(|content| content.len() >= OPEN_BYTES)
        };
        old.retain(|block| block.last_pos >= first.pos || !is_closed(block));

        self.rewrite(owner, &old, |entries| {
            entries.extend(new);
            entries.sort_by_key(|entry| entry.pos);
            entries.dedup_by_key(|entry| entry.pos);
        })
        .await
    }

    /// Replaces adjacent blocks with their edited rows. The old blocks may be the only copy, so this fails unless the new ones
    /// can be read back with exactly those rows.
    pub(super) async fn rewrite<'a>(
        &mut self,
        owner: AccountId,
        old: &'a [Block],
        edit: impl FnOnce(&mut Vec<Entry<'a>>),
    ) -> Result<(), Error> {
        let mut before = Vec::new();
        for block in old {
            before.extend(block.entries(&self.damage).await?);
        }
        let mut entries = before.clone();
        edit(&mut entries);
        if entries == before {
            return Ok(());
        }

        if !old.is_empty() {
            let sql = "DELETE FROM archive_block WHERE owner = $1 AND after_pos = ANY ($2)";
            let keys = column(old, |block| block.after_pos);
            self.pooled
                .execute(sqlx::query(sql).bind(owner.0).bind(keys))
                .await?;
        }
        self.pooled.execute(insertion(owner, &entries)?).await?;
        // Rows that are only added still have their originals, and are compared with those later.
        let (Some(first), Some(last)) = (old.first(), old.last()) else {
            return Ok(());
        };
        self.verify(owner, &entries).await?;

        let keeps_peer = |old: &&Entry<'_>| {
            let index = entries.binary_search_by_key(&old.pos, |entry| entry.pos);
            index.is_ok_and(|index| entries[index].peer == old.peer)
        };
        let kept: Vec<i64> = before
            .iter()
            .filter(keeps_peer)
            .map(|entry| entry.pos)
            .collect();
        if kept.len() < before.len() {
            self.forget_peers(owner, first.after_pos, last.last_pos, &kept)
                .await?;
        }
        Ok(())
    }

    async fn verify(&mut self, owner: AccountId, expected: &[Entry<'_>]) -> Result<(), Error> {
        let (Some(first), Some(last)) = (expected.first(), expected.last()) else {
            return Ok(());
        };
        let stored = self.load(owner, first.pos - 1, last.pos).await?;
        let stored: Option<Vec<Vec<Entry<'_>>>> = stored.iter().map(Block::decode).collect();
        if stored.is_some_and(|blocks| blocks.concat() == expected) {
            return Ok(());
        }
        let error = Error::Corrupt(format!(
            "the rewritten block with message {} of archive {owner} differs from its original, which is kept",
            first.pos
        ));
        self.pooled.record_failure(&error);
        Err(error)
    }

    /// Updates the peers after the rows above `after` and up to `up_to`, except `kept`, were deleted or got another peer. A peer
    /// without rows is deleted, because its address is personal data.
    pub(super) async fn forget_peers(
        &mut self,
        owner: AccountId,
        after: i64,
        up_to: i64,
        kept: &[i64],
    ) -> Result<(), Error> {
        for sql in [
            "UPDATE archive_block_peer SET last_at = NULL WHERE owner = $1 AND last_pos > $2 AND last_pos <= $3
             AND last_pos <> ALL ($4)",
            "DELETE FROM archive_block_peer p WHERE owner = $1 AND last_at IS NULL AND last_pos > $2 AND first_pos <= $3
             AND (SELECT after_pos FROM archive_block WHERE owner = $1 AND after_pos < p.last_pos AND p.hash = ANY (peer_hashes)
             ORDER BY after_pos DESC LIMIT 1) IS NULL",
        ] {
            let statement = sqlx::query(sql).bind(owner.0).bind(after).bind(up_to);
            self.pooled.execute(statement.bind(kept)).await?;
        }
        Ok(())
    }
}
