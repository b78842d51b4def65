//! Reads and writes batches of one owner's rows on their way between databases, with their block of the search index.
//!
//! An *owner* is an account or a room. Its *copy* is the set of its rows in an archive database, and its *placement* is the
//! main database's record of how far the *mover*, a background task, has copied them. A *block* is a row of `archive_words`,
//! with the word hashes of a range of positions. If its hashes are null, a search reads the rows themselves.

use super::placement::{Assignment, Placement};
use super::{ArchiveDatabases, database};
use crate::packing::pack;
use crate::postgres::archive_query::STANZA;
use crate::postgres::archive_scan::{Scan, order};
use crate::postgres::pool::Lease;
use crate::postgres::word_index::{self, BLOCK_BYTES_MAX};
use crate::postgres::{get, tables};
use crate::tables::{Cell, TABLES, Table};
use crate::words::MARKED;
use crate::{AccountId, ArchiveFilter, Direction, Error};

/// A batch fits into one block of the search index.
pub(super) const BATCH_ROWS: i64 = 500;
const BATCH_BYTES: i64 = 2 << 20;

/// The cells of a row of `archive`, in the order of [`TABLES`].
pub(super) type Row = Vec<Cell>;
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

/// The first or last archived rows above `after` and up to `up_to`, in ascending order. Each contains its stanza.
pub(super) async fn read(
    lease: &mut Lease,
    owner: AccountId,
    after: i64,
    up_to: i64,
    direction: Direction,
) -> Result<Vec<Row>, Error> {
    let all = ArchiveFilter::default();
    let mut scan = Scan::new(owner, &all, direction, BATCH_ROWS);
    (scan.low, scan.high) = (after, up_to + 1);
    // `s` adds each row's stanza and words, and `w` running totals of their sizes. The outer query cuts the batch at the size
    // limits, but always keeps one row.
    let select = format!(
        "SELECT owner, pos, at, message, flags::bigint, kind::bigint, peer, peer_resource, stanza, unpacked_size::bigint, content
         FROM (SELECT *, row_number() OVER seen AS number, sum(octet_length(stanza)) OVER seen AS bytes,
         sum(coalesce(octet_length(content), 0)) OVER seen AS word_bytes FROM (SELECT *, {STANZA} AS stanza,
         CASE WHEN message IS NULL THEN words ELSE (SELECT content FROM message_text t WHERE t.message = a.message) END AS content
         FROM scanned a OFFSET 0) s WINDOW seen AS (ORDER BY pos {})) w
         WHERE number = 1 OR (bytes <= {BATCH_BYTES} AND word_bytes < {BLOCK_BYTES_MAX}) ORDER BY pos",
        order(direction)
    );
    let found = lease.all(scan.statement(&select)).await?;
    let table = archive_table();
    found
        .iter()
        .map(|row| tables::cells(row, table, table.columns.len()).map(make_compact))
        .collect()
}

/// Makes a row self-contained (*compact*): it stores its own packed stanza and words instead of referring to a shared message.
fn make_compact(mut row: Row) -> Row {
    if std::mem::replace(&mut row[MESSAGE], Cell::Null) == Cell::Null {
        return row;
    }
    if let Cell::Bytes(stanza) = &mut row[OWN_BYTES] {
        let size = stanza.len() as i64;
        *stanza = pack(stanza);
        row[UNPACKED_SIZE] = Cell::Integer(size);
    }
    // Pseudo-words start with a colon. Those that name the owners of a shared message are dropped. `MARKED` describes how the
    // text was split into words, so it stays.
    if let Cell::Text(content) = &mut row[WORDS] {
        let without_owners = content
            .split(' ')
            .filter(|word| !word.starts_with(':') || *word == MARKED);
        *content = without_owners.collect::<Vec<_>>().join(" ");
    }
    row
}

/// Applies an *amendment*, a change made after the row was copied. `bytes` is the tombstone that replaces a retracted message,
/// and `peer` replaces the address of the other party.
pub(super) fn amend(row: &mut [Cell], bytes: Option<Vec<u8>>, peer: Option<String>) {
    if let Some(bytes) = bytes {
        (row[OWN_BYTES], row[UNPACKED_SIZE], row[WORDS]) =
            (Cell::Bytes(bytes), Cell::Null, Cell::Null);
    }
    if let Some(peer) = peer {
        (row[PEER], row[PEER_RESOURCE]) = (Cell::Text(peer), Cell::Null);
    }
}

/// Inserts the rows that are missing, and indexes those above the position `indexed`.
pub(super) async fn insert(
    lease: &mut Lease,
    owner: AccountId,
    rows: &[Row],
    indexed: i64,
) -> Result<(), Error> {
    let inserted = tables::insert(lease, archive_table(), rows, "ON CONFLICT DO NOTHING").await?;
    let words = |row: &Row| match &row[WORDS] {
        Cell::Text(words) => (key(row).1, Some(words.clone())),
        _ => (key(row).1, None),
    };
    let mut unindexed: Vec<(i64, Option<String>)> = rows.iter().map(words).collect();
    unindexed.retain(|(pos, _)| *pos > indexed);
    // Some inserted rows are in the range of existing blocks, whose hashes lack their words.
    if inserted > unindexed.len() as u64 {
        let sql = "UPDATE archive_words SET hashes = NULL WHERE owner = $1 AND last_pos >= $2";
        lease
            .execute(sqlx::query(sql).bind(owner.0).bind(key(&rows[0]).1))
            .await?;
    }
    if let Some((last, _)) = unindexed.last() {
        let sql =
            "INSERT INTO archive_words AS w VALUES ($1, $2, $3, $4) ON CONFLICT (owner, after_pos)
                   DO UPDATE SET last_pos = greatest(w.last_pos, $3), hashes = NULL";
        let block = sqlx::query(sql).bind(owner.0).bind(indexed).bind(*last);
        lease
            .execute(block.bind(word_index::encode(indexed, &unindexed)))
            .await?;
    }
    Ok(())
}

/// The result of [`append`].
pub(super) enum Appended {
    /// The copy is complete up to this position.
    UpTo(i64),
    /// The database lacks rows that were copied earlier.
    Lacking,
    /// The copy has other rows in this range, which the main database does not know. They are deleted only after a grace time.
    Blocked,
}

/// Appends rows that were read after `placement` to the copy in `target`, which ends at `up_to` if there are none. It replaces
/// earlier copies of these rows, which can be outdated after a restore.
///
/// It fails if the placement has changed, and checks that while it holds the lock on the owner's row of `archive_copy`. A
/// deletion changes the placement first, and the mover takes the same lock to apply it. So however long this batch is delayed,
/// it is either refused, or committed before the deletion is applied.
pub(super) async fn append(
    databases: &ArchiveDatabases,
    archive: &mut Lease,
    placement: &Placement,
    target: &Assignment,
    rows: &[Row],
    up_to: i64,
) -> Result<Appended, Error> {
    let (owner, last) = (placement.owner, rows.last().map_or(up_to, |row| key(row).1));
    database::begin(archive).await?;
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
    if copied_up_to.max(placement.deleted_up_to) < target.copied_up_to {
        return archive.end(Ok(Appended::Lacking)).await;
    }
    let after = target.copied_up_to.max(placement.deleted_up_to);
    let positions: Vec<i64> = rows.iter().map(|row| key(row).1).collect();
    // Whether all rows that the copy already has in this range belong to the batch. Null if it has none.
    let sql =
        "SELECT bool_and(pos = ANY ($4)) FROM archive WHERE owner = $1 AND pos > $2 AND pos <= $3";
    let present = sqlx::query(sql).bind(owner.0).bind(after).bind(last);
    let are_all_in_batch: Option<bool> = get(&archive.one(present.bind(positions)).await?, 0)?;
    if are_all_in_batch == Some(false) {
        return archive.end(Ok(Appended::Blocked)).await;
    }
    // An earlier attempt has covered a part of this range. Its rows and index blocks are replaced.
    if after < last && (are_all_in_batch.is_some() || after < copied_up_to) {
        delete(archive, owner, after, last).await?;
        copied_up_to = after;
    }
    insert(archive, owner, rows, copied_up_to).await?;
    let sql = "UPDATE archive_copy SET copied_up_to = greatest(copied_up_to, $3), deleted_up_to = least(deleted_up_to, $2)
               WHERE owner = $1";
    archive
        .execute(sqlx::query(sql).bind(owner.0).bind(after).bind(last))
        .await?;
    archive.end(Ok(Appended::UpTo(last))).await
}

/// Deletes a batch of an archive database's rows above `after` and up to `up_to`, in a transaction, and cuts them out of the
/// search index. Returns whether there may be more.
pub(super) async fn delete(
    archive: &mut Lease,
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
