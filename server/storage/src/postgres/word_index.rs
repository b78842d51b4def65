//! The search index of compact archive rows, which contain their own stanza and words. An owner's rows are divided into
//! consecutive blocks, and one row of `archive_words` has the hashes of the words in a block.
//!
//! Blocks are written in the background, so a commit updates no search index. The index only lets a search skip rows: rows above
//! the last block, and those of a block without hashes, are read directly. A job that is lost therefore costs only time.
//!
//! A block's `hashes` are empty if no row has words, and NULL if they were cleared. The SQL function
//! `archive_scan(owner, low, high, is_backward, limit)` returns the rows between two exclusive positions.

use std::sync::Arc;

use tokio::sync::mpsc;

use super::get;
use super::pool::{Pool, PooledConnection};
use crate::{AccountId, Error, Position};

/// An owner's rows are indexed whenever its position is a multiple of this.
const BLOCK_ROWS: i64 = 256;
/// A block ends after this many rows, or bytes of words.
const BLOCK_ROWS_MAX: i64 = 2 * BLOCK_ROWS;
pub(super) const BLOCK_BYTES_MAX: i64 = 256 << 10;
/// The maximum number of waiting jobs. Later ones are dropped.
const JOBS_MAX: usize = 1024;

/// The last block of the owner `$1`, and whether it has no words. The first block is written before the owner's first compact row
/// (`writer_queries.rs`), and the last one is never deleted.
pub(super) const LAST_BLOCK: &str =
    "SELECT last_pos, after_pos, coalesce(hashes = '', false) FROM archive_words
    WHERE owner = $1 ORDER BY after_pos DESC LIMIT 1";

/// The hash of a word. It is stored, so it never changes.
pub(super) type Hash = [u8; 2];

pub(super) fn hash(word: &str) -> Hash {
    let [a, b, c, d] = long_hash(word).to_be_bytes();
    [a ^ c, b ^ d]
}

/// FNV-1a. It is stored too.
pub(super) fn long_hash(text: &str) -> u32 {
    let step = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    text.bytes().fold(0x811c_9dc5, step)
}

/// Encodes a block. For each row with words, it has the distance from the previous position, the word count, and the hashes.
pub(super) fn encode(after_pos: i64, rows: &[(i64, Option<String>)]) -> Vec<u8> {
    let (mut out, mut previous) = (Vec::new(), after_pos);
    for (pos, words) in rows {
        let Some(words) = words else { continue };
        put_number(&mut out, (pos - previous) as u64);
        put_number(&mut out, words.split(' ').count() as u64);
        out.extend(words.split(' ').flat_map(hash));
        previous = *pos;
    }
    out
}

/// Writes LEB128.
pub(super) fn put_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

pub(super) fn take_number(input: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    let mut shift = 0;
    while shift < 64
        && let [byte, ref rest @ ..] = **input
    {
        *input = rest;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
        shift += 7;
    }
    None
}

/// The positions in a block whose rows have all of these hashes, in ascending order. `None` if the block is damaged.
pub(super) fn candidates(after_pos: i64, mut block: &[u8], wanted: &[Hash]) -> Option<Vec<i64>> {
    let (mut found, mut pos) = (Vec::new(), after_pos);
    while !block.is_empty() {
        pos = pos.checked_add_unsigned(take_number(&mut block)?)?;
        let length = usize::try_from(take_number(&mut block)?.checked_mul(2)?).ok()?;
        let (hashes, _) = block.split_off(..length)?.as_chunks::<2>();
        if wanted.iter().all(|hash| hashes.contains(hash)) {
            found.push(pos);
        }
    }
    Some(found)
}

enum Job {
    /// Indexes an owner's rows up to this position.
    Extend(AccountId, Position),
    /// Rewrites the blocks of rows that have become tombstones.
    Rebuild(Vec<(AccountId, Position)>),
}

/// The handle of the task that writes blocks. The task ends when this is dropped.
pub(super) struct Indexer(mpsc::Sender<Job>);

impl Indexer {
    pub(super) fn start(pool: Arc<Pool>) -> Indexer {
        let (sender, mut jobs) = mpsc::channel(JOBS_MAX);
        tokio::spawn(async move {
            while let Some(job) = jobs.recv().await {
                let done = match job {
                    Job::Extend(owner, up_to) => extend(&pool, owner, up_to).await,
                    Job::Rebuild(rows) => rebuild(&pool, rows).await,
                };
                if let Err(error) = done {
                    tracing::debug!(%error, "cannot update the search index");
                }
            }
        });
        Indexer(sender)
    }

    /// Queues the indexing jobs for the rows and tombstones of a commit.
    pub(super) fn committed(
        &self,
        owners: &[AccountId],
        positions: &[Position],
        tombstones: Vec<(AccountId, Position)>,
    ) {
        for (owner, pos) in owners.iter().zip(positions) {
            // Position 0 means that the row was not stored, because its owner no longer exists.
            if pos.0 > 0 && pos.0 % BLOCK_ROWS == 0 {
                let _ = self.0.try_send(Job::Extend(*owner, *pos));
            }
        }
        if !tombstones.is_empty() {
            let _ = self.0.try_send(Job::Rebuild(tombstones));
        }
    }
}

/// Writes blocks for an owner's rows from the last block up to `up_to`. Rows are committed in the order of their positions, so no
/// compact row can appear within a block later.
async fn extend(pool: &Arc<Pool>, owner: AccountId, up_to: Position) -> Result<(), Error> {
    loop {
        let mut pooled = pool.acquire().await?;
        let last_block = sqlx::query(LAST_BLOCK).bind(owner.0);
        let Some(last_block) = pooled.optional(last_block).await? else {
            return Ok(());
        };
        let indexed: i64 = get(&last_block, 0)?;
        let rows = read(&mut pooled, owner, indexed, up_to.0, false).await?;
        let Some(&(last_pos, _)) = rows.last() else {
            return Ok(());
        };
        let hashes = encode(indexed, &rows);
        // Rows without words extend the last block if that has no words either.
        let write = if hashes.is_empty() && get::<bool>(&last_block, 2)? {
            let sql = "UPDATE archive_words SET last_pos = greatest(last_pos, $3) WHERE owner = $1 AND after_pos = $2";
            let after_pos: i64 = get(&last_block, 1)?;
            sqlx::query(sql)
                .bind(owner.0)
                .bind(after_pos)
                .bind(last_pos)
        } else {
            // The cluster member that served this owner before may be writing the same block.
            let sql = "INSERT INTO archive_words (owner, after_pos, last_pos, hashes)
                       SELECT owner, $2, $3, $4 FROM archive_owner WHERE owner = $1 ON CONFLICT DO NOTHING";
            let insert = sqlx::query(sql).bind(owner.0).bind(indexed);
            insert.bind(last_pos).bind(hashes)
        };
        if pooled.execute(write).await? == 0 || last_pos == up_to.0 {
            return Ok(());
        }
    }
}

/// Recomputes the blocks that contain these tombstones, without the retracted words. The commit of a tombstone clears the hashes
/// of its block, but misses a block that is being written at that moment.
async fn rebuild(pool: &Arc<Pool>, mut rows: Vec<(AccountId, Position)>) -> Result<(), Error> {
    rows.sort_unstable_by_key(|(owner, pos)| (owner.0, pos.0));
    // The owner and the last position of the block just rebuilt, so that several tombstones in one block cause one rewrite.
    let mut rebuilt = (0, 0);
    for (owner, pos) in rows {
        if (owner.0, pos.0) <= rebuilt {
            continue;
        }
        let mut pooled = pool.acquire().await?;
        let sql = "SELECT after_pos, last_pos FROM (SELECT * FROM archive_words WHERE owner = $1 AND after_pos < $2
                   ORDER BY after_pos DESC LIMIT 1) w WHERE last_pos >= $2 AND hashes IS DISTINCT FROM ''";
        let block = sqlx::query(sql).bind(owner.0).bind(pos.0);
        let Some(block) = pooled.optional(block).await? else {
            continue;
        };
        let (after_pos, last_pos): (i64, i64) = (get(&block, 0)?, get(&block, 1)?);
        // These rows fitted into one block before, so one read returns them all.
        let rows = read(&mut pooled, owner, after_pos, last_pos, true).await?;
        let sql = "UPDATE archive_words SET hashes = $3 WHERE owner = $1 AND after_pos = $2";
        let update = sqlx::query(sql).bind(owner.0).bind(after_pos);
        pooled.write(update.bind(encode(after_pos, &rows))).await?;
        rebuilt = (owner.0, last_pos);
    }
    Ok(())
}

/// The positions and words of the first rows in a range, as many as one block takes. `needs_words` skips rows without words.
async fn read(
    pooled: &mut PooledConnection,
    owner: AccountId,
    after_pos: i64,
    last_pos: i64,
    needs_words: bool,
) -> Result<Vec<(i64, Option<String>)>, Error> {
    // An empty array of `terms` matches every row that has words. The row that crosses the byte limit `$6` is still included.
    let sql = "SELECT pos, words FROM (SELECT pos, words, size, sum(size) OVER (ORDER BY pos ROWS UNBOUNDED PRECEDING) AS total
               FROM (SELECT pos, words, coalesce(octet_length(words), 0) AS size FROM archive_scan($1, $2, $3 + 1, false, $5,
               terms => CASE WHEN $4 THEN '{}'::text[] END, patterns => '{}') ORDER BY pos LIMIT $5) r) s
               WHERE total - size < $6 ORDER BY pos";
    let statement = sqlx::query(sql)
        .bind(owner.0)
        .bind(after_pos)
        .bind(last_pos)
        .bind(needs_words)
        .bind(BLOCK_ROWS_MAX)
        .bind(BLOCK_BYTES_MAX);
    let rows = pooled.all(statement).await?;
    let row = |row| Ok((get(row, 0)?, get(row, 1)?));
    rows.iter().map(row).collect()
}

/// Removes the hashes of rows that retention has deleted, up to this position, because they reveal words.
pub(super) async fn forget(
    pooled: &mut PooledConnection,
    owner: AccountId,
    up_to: i64,
) -> Result<(), Error> {
    // Delete the blocks that have no rows left, except the last one. A partly deleted block only loses its hashes.
    for sql in [
        "DELETE FROM archive_words w WHERE owner = $1 AND after_pos < $2
         AND after_pos < (SELECT max(after_pos) FROM archive_words WHERE owner = $1)
         AND NOT EXISTS (SELECT FROM archive_scan($1, w.after_pos, w.last_pos + 1, true, 1))",
        "UPDATE archive_words SET hashes = NULL WHERE owner = $1 AND after_pos < $2 AND hashes <> ''",
    ] {
        pooled
            .execute(sqlx::query(sql).bind(owner.0).bind(up_to))
            .await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_leads_to_the_rows_that_have_all_words() {
        let far = 1 << 51;
        let row = |pos, words: &str| (pos, Some(words.to_owned()));
        let many = "word ".repeat(200) + "red";
        let rows = [row(8, "a red"), (9, None), row(10, "a"), row(far, &many)];
        let block = encode(7, &rows);
        assert_eq!(block[..4], [1, 2, 0xcd, 0x20], "the stored format");
        assert_eq!(candidates(7, &block, &[hash("red")]).unwrap(), [8, far]);
        let both = [hash("red"), hash("a")];
        assert_eq!(candidates(7, &block, &both).unwrap(), [8]);
        assert_eq!(candidates(7, &block[..block.len() - 1], &both), None);
    }
}
