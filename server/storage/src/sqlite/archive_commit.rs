//! Writes one archive batch in one transaction, with cached statements. Each owner's newest position is cached in memory.
//!
//! A row of `archive` refers to a shared row of `message`, or has the stanza in `own_bytes`. The words of a message go to
//! `message_text`, and later to the full-text index `message_words`; `words_head` has the id of the last indexed message.
//!
//! An account's watermark is stored in two places, and the higher value counts. One is `acked_up_to` in `archive_owner`. The
//! other is the account's newest row, whose `flags` have the distance from the row back to the watermark above their lowest three
//! bits. A message thus records its owner's watermark without a separate write.

use rusqlite::{CachedStatement, Connection, Transaction, TransactionBehavior, params};

use super::archive_query::clock_steps;
use super::worker::WriterState;
use super::{error, execute, optional, outbox, resend_keys};
use crate::clock_steps;
use crate::codec::{encode_flags, encode_ranges, searchable};
use crate::heads::{BackwardStep, Head};
use crate::revocations::record_tombstones;
use crate::sql::Dialect;
use crate::{AccountId, Commit, Error, Position, Timestamp, Tombstone};

/// Texts indexed per transaction. The number is small, so that a message queued behind them is not noticeably delayed.
pub(super) const WORDS_STEP_TEXTS: u32 = 512;

/// Writes the batch in the caller's open transaction. Returns the position of each row, or 0 if its owner no longer exists.
pub(super) fn commit(
    connection: &Connection,
    state: &mut WriterState,
    batch: &Commit,
) -> Result<Vec<Position>, Error> {
    let assignments = assign_positions(connection, state, batch)?;
    if let Some(backward_step) = state.heads.take_backward_step() {
        record_clock_step(connection, backward_step)?;
    }
    insert(connection, state, batch, &assignments)?;
    // `acked_above` has the acknowledged ranges beyond the watermark. The condition keeps a watermark from moving backwards.
    for (owner, watermark) in &batch.watermarks {
        execute(
            connection,
            "UPDATE archive_owner SET acked_up_to = ?2, acked_above = ?3 WHERE owner = ?1 AND acked_up_to <= ?2",
            params![
                owner.0,
                watermark.acked_up_to.0,
                encode_ranges(&watermark.acked_above)
            ],
        )?;
    }
    // These records must be stored atomically with the messages: digests for detecting resends, the queue for remote servers, the
    // devices that may have to be woken, and the events for hooks.
    resend_keys::write(connection, &batch.resend_keys)?;
    outbox::write(connection, batch)?;
    super::push::mark(connection, &batch.push_due)?;
    super::hooks::insert(connection, &batch.events_at(&assignments))?;
    for tombstone in &batch.tombstones {
        write_tombstone(connection, tombstone)?;
        if !batch.has_revocation {
            let sql = record_tombstones(Dialect::Sqlite, "(SELECT ?1 AS owner, ?2 AS pos) t");
            execute(connection, &sql, [tombstone.owner.0, tombstone.pos.0])?;
        }
    }
    Ok(assignments
        .iter()
        .map(|assigned| assigned.map_or(Position(0), |(pos, _)| pos))
        .collect())
}

/// Writes a batch's messages, and its rows with the positions and times in `assignments`.
pub(super) fn insert(
    connection: &Connection,
    state: &mut WriterState,
    batch: &Commit,
    assignments: &[PositionAndTime],
) -> Result<(), Error> {
    let ids = insert_messages(connection, state, batch, assignments)?;
    insert_rows(connection, batch, assignments, &ids)?;
    // Only an import has `imported_ids`: each row's id on the old server.
    for ((id, row), assigned) in batch.imported_ids.iter().zip(&batch.rows).zip(assignments) {
        if let Some((pos, _)) = assigned {
            let sql = "INSERT INTO imported_id (owner, id, pos) VALUES (?1, ?2, ?3)";
            execute(connection, sql, params![row.owner.0, id, pos.0])?;
        }
    }
    Ok(())
}

fn write_tombstone(connection: &Connection, tombstone: &Tombstone) -> Result<(), Error> {
    let (owner, pos) = (tombstone.owner.0, tombstone.pos.0);
    // The outer `None` means that the row is gone, and the inner one that it has its own bytes instead of a shared message.
    let message: Option<Option<i64>> = optional(
        connection,
        "SELECT message FROM archive WHERE owner = ?1 AND pos = ?2",
        [owner, pos],
        |row| row.get(0),
    )?;
    execute(
        connection,
        "UPDATE archive SET own_bytes = ?3, message = NULL, unpacked_size = NULL, words = NULL WHERE owner = ?1 AND pos = ?2",
        params![owner, pos, &tombstone.bytes[..]],
    )?;
    match message.flatten() {
        Some(message) => release_message(connection, message),
        None => forget_hashes(connection, tombstone.owner, tombstone.pos),
    }
}

/// Clears the hashes of the search index block that covers a row, so that the row's words are not kept. Only an archive copied
/// from PostgreSQL has such blocks.
fn forget_hashes(connection: &Connection, owner: AccountId, pos: Position) -> Result<(), Error> {
    let sql = "UPDATE archive_words SET hashes = NULL WHERE owner = ?1 AND last_pos >= ?2 AND length(hashes) > 0
               AND after_pos = (SELECT max(after_pos) FROM archive_words WHERE owner = ?1 AND after_pos < ?2)";
    execute(connection, sql, [owner.0, pos.0]).map(drop)
}

/// Records that the clock was set back, which searches by time must take into account.
fn record_clock_step(connection: &Connection, step: BackwardStep) -> Result<(), Error> {
    let mut steps = clock_steps(connection)?;
    if steps.add(step) {
        let sql = "INSERT INTO meta (key, value) VALUES (?1, ?2) ON CONFLICT (key) DO UPDATE SET value = excluded.value";
        execute(connection, sql, params![clock_steps::KEY, steps.encode()])?;
    }
    Ok(())
}

/// What a row is stored with. `None` if its owner no longer exists, so that the row is skipped.
type PositionAndTime = Option<(Position, Timestamp)>;

fn assign_positions(
    connection: &Connection,
    state: &mut WriterState,
    batch: &Commit,
) -> Result<Vec<PositionAndTime>, Error> {
    let mut assignments = Vec::with_capacity(batch.rows.len());
    for row in &batch.rows {
        if !state.heads.contains(row.owner)
            && let Some(head) = load_head(connection, row.owner)?
        {
            state.heads.insert(row.owner, head);
        }
        assignments.push(state.heads.advance(row.owner, row.at));
    }
    Ok(assignments)
}

/// Loads the owner's head, or returns `None` if the owner does not exist.
///
/// This also copies the watermark from the newest row to `archive_owner`. The row is about to stop being the newest, and later
/// rows may lack the watermark, for example if the owner has been offline since a crash.
fn load_head(connection: &Connection, owner: AccountId) -> Result<Option<Head>, Error> {
    // The first column is the highest position ever used: if the newest rows were deleted, `pos_floor` or the watermark is above
    // the newest remaining one. The third is the watermark in the newest row, or NULL unless it is higher than `acked_up_to`.
    // `flags >> 3` is the row's distance to the watermark, or 0 if that is unknown.
    let found = optional(
        connection,
        "SELECT max(o.pos_floor, o.acked_up_to, coalesce(a.pos, 0)), coalesce(a.at, 0),
         nullif(max(o.acked_up_to, a.pos - nullif(a.flags >> 3, 0)), o.acked_up_to)
         FROM archive_owner o LEFT JOIN archive a
         ON a.owner = o.owner AND a.pos = (SELECT max(pos) FROM archive WHERE owner = ?1) WHERE o.owner = ?1",
        [owner.0],
        |row| Ok((Head { pos: row.get(0)?, at: row.get(1)? }, row.get::<_, Option<i64>>(2)?)),
    )?;
    let Some((head, row_watermark)) = found else {
        return Ok(None);
    };
    if let Some(row_watermark) = row_watermark {
        let sql = "UPDATE archive_owner SET acked_up_to = ?2 WHERE owner = ?1";
        execute(connection, sql, [owner.0, row_watermark])?;
    }
    Ok(Some(head))
}

/// Stores the messages that at least one row refers to. Returns an id for each message, or 0 if it was not stored.
fn insert_messages(
    connection: &Connection,
    state: &mut WriterState,
    batch: &Commit,
    assignments: &[PositionAndTime],
) -> Result<Vec<i64>, Error> {
    if state.next_message == 0 {
        // 0 means that the next id is not cached yet. It starts above the last indexed id (`up_to`), even if that message was
        // deleted, because a lower id would never be indexed.
        let next = optional(
            connection,
            "SELECT max((SELECT coalesce(max(id), 0) FROM message), up_to) + 1 FROM words_head",
            [],
            |row| row.get(0),
        )?;
        state.next_message = next.unwrap_or(1);
    }
    // For each message, the number of rows that will refer to it.
    let mut owners = vec![0_i64; batch.messages.len()];
    for (row, assigned) in batch.rows.iter().zip(assignments) {
        let count = owners
            .get_mut(row.message)
            .ok_or_else(|| Error::Other("row without a message".into()))?;
        *count += i64::from(assigned.is_some() && row.own_bytes.is_none());
    }
    let mut insert = prepared(
        connection,
        "INSERT INTO message (id, owners, bytes) VALUES (?1, ?2, ?3)",
    )?;
    let mut insert_text = prepared(
        connection,
        "INSERT INTO message_text (message, content) VALUES (?1, ?2)",
    )?;
    let mut ids = Vec::with_capacity(owners.len());
    let texts = searchable(batch, assignments);
    for ((message, owners), text) in batch.messages.iter().zip(owners).zip(texts) {
        if owners == 0 {
            ids.push(0);
            continue;
        }
        let id = state.next_message;
        state.next_message += 1;
        insert
            .execute(params![id, owners, &message.bytes[..]])
            .map_err(error)?;
        if let Some(text) = text {
            insert_text.execute(params![id, text]).map_err(error)?;
            state.unindexed += 1;
        }
        ids.push(id);
    }
    Ok(ids)
}

fn insert_rows(
    connection: &Connection,
    batch: &Commit,
    assignments: &[PositionAndTime],
    ids: &[i64],
) -> Result<(), Error> {
    let mut insert = prepared(
        connection,
        "INSERT INTO archive (owner, pos, at, message, flags, kind, peer, peer_resource, own_bytes)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)",
    )?;
    for (row, assigned) in batch.rows.iter().zip(assignments) {
        let Some((pos, at)) = assigned else { continue };
        let own = row.own_bytes.as_deref();
        insert
            .execute(params![
                row.owner.0,
                pos.0,
                at.0,
                own.is_none().then(|| ids[row.message]),
                encode_flags(row, *pos),
                row.kind as i16,
                row.peer,
                row.peer_resource,
                own,
            ])
            .map_err(error)?;
    }
    Ok(())
}

fn prepared<'c>(connection: &'c Connection, sql: &str) -> Result<CachedStatement<'c>, Error> {
    connection.prepare_cached(sql).map_err(error)
}

/// Adds the next texts to the search index, in a separate transaction. Returns true if more may be waiting.
pub(super) fn index_words(connection: &Connection) -> Result<bool, Error> {
    let transaction =
        Transaction::new_unchecked(connection, TransactionBehavior::Immediate).map_err(error)?;
    let after = optional(connection, "SELECT up_to FROM words_head", [], |row| {
        row.get(0)
    })?;
    let added = super::search_index::index_next_texts(
        connection,
        "message_words",
        after.unwrap_or(0),
        i64::MAX,
    )?;
    let Some((count, last)) = added else {
        return Ok(false);
    };
    execute(connection, "UPDATE words_head SET up_to = ?1", [last])?;
    transaction.commit().map_err(error)?;
    Ok(count == WORDS_STEP_TEXTS)
}

/// Deletes one row, and its message if this was the last owner.
pub(super) fn delete_row(
    connection: &Connection,
    owner: AccountId,
    pos: Position,
) -> Result<(), Error> {
    let message: Option<Option<i64>> = optional(
        connection,
        "DELETE FROM archive WHERE owner = ?1 AND pos = ?2 RETURNING message",
        params![owner.0, pos.0],
        |row| row.get(0),
    )?;
    match message.flatten() {
        Some(message) => release_message(connection, message),
        None => forget_hashes(connection, owner, pos),
    }
}

/// Decrements the message's reference count. At zero, deletes the message and its text. Its words stay in the search index
/// until that is rebuilt (`search_index.rs`).
pub(super) fn release_message(connection: &Connection, message: i64) -> Result<(), Error> {
    execute(
        connection,
        "UPDATE message SET owners = owners - 1 WHERE id = ?1",
        [message],
    )?;
    for sql in [
        "DELETE FROM message WHERE id = ?1 AND owners <= 0",
        "DELETE FROM message_text WHERE message = ?1",
    ] {
        // Stop if the message is still referenced.
        if execute(connection, sql, [message])? == 0 {
            break;
        }
    }
    Ok(())
}

/// Ensures that positions up to `pos` are never reused, even after their rows are deleted.
pub(super) fn raise_floor(
    connection: &Connection,
    owner: AccountId,
    pos: Position,
) -> Result<(), Error> {
    execute(
        connection,
        "UPDATE archive_owner SET pos_floor = ?2 WHERE owner = ?1 AND pos_floor < ?2",
        params![owner.0, pos.0],
    )?;
    Ok(())
}
