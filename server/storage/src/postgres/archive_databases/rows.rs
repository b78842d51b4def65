//! Reads and writes batches of one owner's rows on their way between databases, with their block of the search index.
//!
//! The mover fills an owner's copy batch by batch with `read` and `append`.
//!
//! No transaction spans two databases, so each keeps its own record of the progress. The main database has the owner's placement,
//! with an `Assignment` for each copy, and the archive database has a row of `archive_copy`. Both have a `copied_up_to`. The
//! copy's is ahead if the mover was interrupted before it updated the placement, or if the main database was restored from a
//! backup. It is behind if the archive database was restored. Both also have a `deleted_up_to`: the placement's says which rows
//! have expired, and the copy's says which it may really have deleted, which happens later.
//!
//! If a block's hashes are null, a search reads the rows themselves. A block whose rows change therefore only needs its hashes
//! cleared.

use async_trait::async_trait;

use super::copy_state::MODULUS;
use super::formats::{Amendment, ArchiveConnection, Copies};
use super::placement::{Assignment, Placement};
use super::{ArchiveDatabases, database};
use crate::packing::pack;
use crate::postgres::archive_query::STANZA;
use crate::postgres::archive_scan::{Scan, order};
use crate::postgres::pool::PooledConnection;
use crate::postgres::word_index::{self, BLOCK_BYTES_MAX};
use crate::postgres::{get, scalar, tables};
use crate::tables::{Cell, TABLES, Table};
use crate::words::MARKED;
use crate::{AccountId, Direction, Error};

/// A batch fits into one block of the search index.
pub(super) const BATCH_ROWS: i64 = 500;
pub(super) const BATCH_BYTES: i64 = 2 << 20;

/// The cells of a row of `archive`, in the order of [`TABLES`].
pub(super) type Row = Vec<Cell>;
// The indices of cells in a `Row`. `MESSAGE` refers to a message that several owners share, and `OWN_BYTES` is the stanza.
const MESSAGE: usize = 3;
const PEER: usize = 6;
const PEER_RESOURCE: usize = 7;
const OWN_BYTES: usize = 8;
const UNPACKED_SIZE: usize = 9;
const WORDS: usize = 10;

fn archive_table() -> &'static Table {
    TABLES
        .iter()
        .find(|table| table.name == "archive")
        .expect("the archive is listed")
}

/// The owner and position of a row of `archive` or `archive_words`.
pub(super) fn key(row: &[Cell]) -> (i64, i64) {
    match row {
        [Cell::Integer(owner), Cell::Integer(pos), ..] => (*owner, *pos),
        _ => unreachable!("both tables start with these columns"),
    }
}

/// Reads one batch of the archived rows above `after` and up to `up_to`: the first ones, or the last if `direction` is backward.
/// They are returned in ascending order, and each contains its stanza.
pub(super) async fn read(
    pooled: &mut PooledConnection,
    owner: AccountId,
    after: i64,
    up_to: i64,
    direction: Direction,
) -> Result<Vec<Row>, Error> {
    let scan = Scan::range(owner, after, up_to, direction, BATCH_ROWS);
    // `scan` provides the rows as `scanned`. `s` adds each row's stanza and words, and `w` adds running totals of their sizes.
    // `OFFSET 0` keeps the planner from merging `s` into `w`, and repeating its lookups for each use. The outer query cuts the
    // batch at the size limits, but always keeps one row.
    let select = format!(
        "SELECT owner, pos, at, message, flags::bigint, kind::bigint, peer, peer_resource, stanza, unpacked_size::bigint, content
         FROM (SELECT *, row_number() OVER seen AS number, sum(octet_length(stanza)) OVER seen AS bytes,
         sum(coalesce(octet_length(content), 0)) OVER seen AS word_bytes FROM (SELECT *, {STANZA} AS stanza,
         CASE WHEN message IS NULL THEN words ELSE (SELECT content FROM message_text t WHERE t.message = a.message) END AS content
         FROM scanned a OFFSET 0) s WINDOW seen AS (ORDER BY pos {})) w
         WHERE number = 1 OR (bytes <= {BATCH_BYTES} AND word_bytes < {BLOCK_BYTES_MAX}) ORDER BY pos",
        order(direction)
    );
    let found = pooled.all(scan.statement(&select)).await?;
    let table = archive_table();
    found
        .iter()
        .map(|row| tables::cells(row, table, table.columns.len()).map(make_compact))
        .collect()
}

/// Converts a row to a compact row.
fn make_compact(mut row: Row) -> Row {
    if std::mem::replace(&mut row[MESSAGE], Cell::Null) == Cell::Null {
        return row;
    }
    if let Cell::Bytes(stanza) = &mut row[OWN_BYTES] {
        let size = stanza.len() as i64;
        *stanza = pack(stanza);
        row[UNPACKED_SIZE] = Cell::Integer(size);
    }
    // The words of a shared message include *pseudo-words*, which start with a colon and are not from the text. Those that name
    // the message's owners are dropped. `MARKED` describes how the text was split into words, so it stays.
    if let Cell::Text(content) = &mut row[WORDS] {
        let without_owners = content
            .split(' ')
            .filter(|word| !word.starts_with(':') || *word == MARKED);
        *content = without_owners.collect::<Vec<_>>().join(" ");
    }
    row
}

/// Applies an amendment. `bytes` is the tombstone, and `peer` replaces the address of the other party.
pub(super) fn amend(row: &mut [Cell], bytes: Option<Vec<u8>>, peer: Option<String>) {
    if let Some(bytes) = bytes {
        (row[OWN_BYTES], row[UNPACKED_SIZE], row[WORDS]) =
            (Cell::Bytes(bytes), Cell::Null, Cell::Null);
    }
    if let Some(peer) = peer {
        (row[PEER], row[PEER_RESOURCE]) = (Cell::Text(peer), Cell::Null);
    }
}

/// Inserts those of the rows that the database lacks. The search index is taken to cover the positions up to `indexed`, so one
/// block is added for the rows above it.
pub(super) async fn insert(
    pooled: &mut PooledConnection,
    owner: AccountId,
    rows: &[Row],
    indexed: i64,
) -> Result<(), Error> {
    let inserted = tables::insert(pooled, archive_table(), rows, "ON CONFLICT DO NOTHING").await?;
    let words = |row: &Row| match &row[WORDS] {
        Cell::Text(words) => (key(row).1, Some(words.clone())),
        _ => (key(row).1, None),
    };
    let mut unindexed: Vec<(i64, Option<String>)> = rows.iter().map(words).collect();
    unindexed.retain(|(pos, _)| *pos > indexed);
    // If more rows were inserted than the new block covers, some are in the range of existing blocks, whose hashes lack their
    // words.
    if inserted > unindexed.len() as u64 {
        let sql = "UPDATE archive_words SET hashes = NULL WHERE owner = $1 AND last_pos >= $2";
        pooled
            .execute(sqlx::query(sql).bind(owner.0).bind(key(&rows[0]).1))
            .await?;
    }
    if let Some((last, _)) = unindexed.last() {
        // If a block already starts at `indexed`, it is extended instead. Its hashes then no longer cover its range.
        let sql =
            "INSERT INTO archive_words AS w VALUES ($1, $2, $3, $4) ON CONFLICT (owner, after_pos)
                   DO UPDATE SET last_pos = greatest(w.last_pos, $3), hashes = NULL";
        let block = sqlx::query(sql).bind(owner.0).bind(indexed).bind(*last);
        pooled
            .execute(block.bind(word_index::encode(indexed, &unindexed)))
            .await?;
    }
    Ok(())
}

/// The result of [`append`].
pub(super) enum Appended {
    /// The copy is complete up to this position.
    UpTo(i64),
    /// The database lacks rows that were copied earlier, so the caller must copy them again. Nothing was appended.
    Lacking,
    /// The copy has other rows in this range, which the main database does not know. Nothing was appended: the caller must wait
    /// until the mover has deleted them, which it does only after the grace time.
    Blocked,
}

/// Appends a batch to the copy that `target` describes, in one transaction. `rows` must have been read later than `placement`. If
/// there are none, the copy is recorded as complete up to `up_to`. Earlier copies of these rows are replaced, because they can be
/// outdated after a restore.
///
/// It fails if the placement has changed, and checks that while it holds the lock on the owner's row of `archive_copy`. A
/// deletion changes the placement first, and the mover takes the same lock to apply it. So however long this batch is delayed,
/// it is either refused, or committed before the deletion is applied.
pub(super) async fn append(
    databases: &ArchiveDatabases,
    archive: &mut ArchiveConnection,
    placement: &Placement,
    target: &Assignment,
    rows: &[Row],
    up_to: i64,
) -> Result<Appended, Error> {
    let (owner, last) = (placement.owner, rows.last().map_or(up_to, |row| key(row).1));
    database::begin(archive).await?;
    // Creates or locks the copy's record, and reads how far it says the copy reaches. `assigned_at` tells this copy from one of
    // an earlier assignment. `amended` is the number of the last amendment applied. A new copy starts with the placement's,
    // because its rows are read with all earlier amendments in them.
    let sql = "INSERT INTO archive_copy AS c VALUES ($1, $2, 0, $3) ON CONFLICT (owner)
               DO UPDATE SET assigned_at = greatest(c.assigned_at, $2) RETURNING copied_up_to";
    let lock = sqlx::query(sql)
        .bind(owner.0)
        .bind(target.assigned_at)
        .bind(placement.amended);
    let mut copied_up_to: i64 = get(&archive.one(lock).await?, 0)?;
    if let Err(error) = placement.check_unchanged(databases).await {
        return archive.end(Err(error)).await;
    }
    // The main database believes that more was copied than the copy has received. That matters unless those rows have expired.
    if copied_up_to.max(placement.deleted_up_to) < target.copied_up_to {
        return archive.end(Ok(Appended::Lacking)).await;
    }
    // The batch covers the positions above `after` and up to `last`.
    let after = target.copied_up_to.max(placement.deleted_up_to);
    let positions: Vec<i64> = rows.iter().map(|row| key(row).1).collect();
    let scan = Scan::range(owner, after, last, Direction::Forward, BATCH_ROWS + 1);
    let present = archive.copies().keys(&scan).await?;
    if present
        .iter()
        .any(|(pos, _)| positions.binary_search(&pos.0).is_err())
    {
        return archive.end(Ok(Appended::Blocked)).await;
    }
    // An earlier attempt has covered a part of this range, if the copy has rows in it or its record reaches into it. Those rows
    // and their index blocks are deleted, so that `insert` stores and indexes the whole batch again.
    if after < last && (!present.is_empty() || after < copied_up_to) {
        archive.copies().delete(owner, after, last).await?;
        copied_up_to = after;
    }
    archive.copies().insert(owner, rows, copied_up_to).await?;
    // The copy now has the rows above `after`, so its record must no longer say that it may have deleted them.
    let sql = "UPDATE archive_copy SET copied_up_to = greatest(copied_up_to, $3), deleted_up_to = least(deleted_up_to, $2)
               WHERE owner = $1";
    archive
        .execute(sqlx::query(sql).bind(owner.0).bind(after).bind(last))
        .await?;
    archive.end(Ok(Appended::UpTo(last))).await
}

/// Deletes a batch of an archive database's rows above `after` and up to `up_to`, in the caller's transaction, and cuts them out
/// of the search index. Returns whether there may be more.
async fn delete(
    archive: &mut PooledConnection,
    owner: AccountId,
    after: i64,
    up_to: i64,
) -> Result<bool, Error> {
    const ROWS: i64 = 10 * BATCH_ROWS;
    let sql = "WITH d AS (DELETE FROM archive WHERE owner = $1 AND pos > $2 AND pos <= (SELECT max(pos) FROM
               (SELECT pos FROM archive WHERE owner = $1 AND pos > $2 AND pos <= $3 ORDER BY pos LIMIT $4) oldest) RETURNING pos)
               SELECT count(*), max(pos) FROM d";
    let batch = sqlx::query(sql).bind(owner.0).bind(after).bind(up_to);
    let row = archive.one(batch.bind(ROWS)).await?;
    let more = get::<i64>(&row, 0)? >= ROWS;
    // The end of the range that is now empty. If no rows remain, that is the whole requested range.
    let last: i64 = if more { get(&row, 1)? } else { up_to };
    // The first statement splits off the part of a block above the deleted range. The second deletes the blocks that begin in
    // the range, and shortens the one that reaches into it from below.
    for sql in [
        "INSERT INTO archive_words SELECT owner, $3, last_pos, NULL FROM archive_words
         WHERE owner = $1 AND after_pos < $3 AND last_pos > $3 AND $2 < $3 ON CONFLICT DO NOTHING",
        "WITH d AS (DELETE FROM archive_words WHERE owner = $1 AND after_pos >= $2 AND after_pos < $3)
         UPDATE archive_words SET last_pos = $2, hashes = NULL WHERE owner = $1 AND after_pos < $2 AND last_pos > $2",
    ] {
        let cut = sqlx::query(sql).bind(owner.0).bind(after).bind(last);
        archive.execute(cut).await?;
    }
    Ok(more)
}

#[async_trait]
impl Copies for PooledConnection {
    async fn read_batch(
        &mut self,
        owner: AccountId,
        after: i64,
        up_to: i64,
        direction: Direction,
    ) -> Result<Vec<Row>, Error> {
        read(self, owner, after, up_to, direction).await
    }

    async fn has_rows_above(&mut self, owner: AccountId, pos: i64) -> Result<bool, Error> {
        let sql = "SELECT pos FROM archive WHERE owner = $1 AND pos > $2 ORDER BY pos LIMIT 1";
        let next = sqlx::query(sql).bind(owner.0).bind(pos);
        Ok(self.optional(next).await?.is_some())
    }

    async fn nth_newest(
        &mut self,
        owner: AccountId,
        up_to: i64,
        skipped: i64,
    ) -> Result<Option<i64>, Error> {
        let sql = "SELECT pos FROM archive WHERE owner = $1 AND pos <= $2 ORDER BY pos DESC LIMIT 1 OFFSET $3";
        let statement = sqlx::query(sql).bind(owner.0).bind(up_to).bind(skipped);
        scalar(self.optional(statement).await?)
    }

    async fn checksum(&mut self, owner: AccountId, after: i64, up_to: i64) -> Result<i64, Error> {
        let sql = "SELECT coalesce(sum(pos % $4 + 1), 0)::bigint FROM archive WHERE owner = $1 AND pos > $2 AND pos <= $3";
        let statement = sqlx::query(sql).bind(owner.0).bind(after).bind(up_to);
        get(&self.one(statement.bind(MODULUS)).await?, 0)
    }

    async fn row_total(&mut self) -> Result<i64, Error> {
        let count = sqlx::query("SELECT count(*) FROM archive");
        get(&self.one(count).await?, 0)
    }

    async fn insert(
        &mut self,
        owner: AccountId,
        rows: &[Row],
        copied_up_to: i64,
    ) -> Result<(), Error> {
        insert(self, owner, rows, copied_up_to).await
    }

    async fn amend(&mut self, owner: AccountId, amendments: &[Amendment]) -> Result<(), Error> {
        for Amendment {
            pos,
            tombstone,
            peer,
        } in amendments
        {
            if let Some(bytes) = tombstone {
                // Store the tombstone as the row's stanza. The search index, `archive_words`, has the hashes of the words for
                // each block of rows above `after_pos` and up to `last_pos`. `w` clears them for this row's block, because they
                // include the retracted words. Searches then read the rows of that block themselves.
                let sql = "WITH w AS (UPDATE archive_words SET hashes = NULL WHERE owner = $1 AND last_pos >= $2
                           AND after_pos = (SELECT max(after_pos) FROM archive_words WHERE owner = $1 AND after_pos < $2))
                           UPDATE archive SET own_bytes = $3, unpacked_size = NULL, words = NULL WHERE owner = $1 AND pos = $2";
                self.execute(sqlx::query(sql).bind(owner.0).bind(pos).bind(bytes))
                    .await?;
            }
            if let Some(peer) = peer {
                let sql = "UPDATE archive SET peer = $3, peer_resource = NULL WHERE owner = $1 AND pos = $2";
                self.execute(sqlx::query(sql).bind(owner.0).bind(pos).bind(peer))
                    .await?;
            }
        }
        Ok(())
    }

    async fn delete(&mut self, owner: AccountId, after: i64, up_to: i64) -> Result<bool, Error> {
        delete(self, owner, after, up_to).await
    }
}
