//! Leaves a deleted text out of the replies that are read from a room's archive. The stored replies keep their quotations.

use std::collections::{HashMap, HashSet};

use eider_storage::{
    AccountId, ArchiveFilter, ArchivedRow, Direction, Error, PageRequest, Position, Storage,
};
use eider_xmpp::payload::{quotation, retraction};
use eider_xmpp::stanza::Stanza;

use super::stanza_ids::StanzaIds;
use super::versions::Version;

/// One query for quoted messages.
const LOOKUP: PageRequest = PageRequest {
    direction: Direction::Forward,
    anchor: None,
    limit: 500,
    bytes_max: 16 << 20,
    count_max: 0,
};

/// Removes the quotations of deleted messages from these rows of a room, and those whose messages cannot be read at the moment.
/// Only a quotation of a message that is not among the rows costs a query.
pub async fn remove_deleted(
    storage: &dyn Storage,
    ids: &StanzaIds,
    room: AccountId,
    rows: &mut [ArchivedRow],
) {
    let mut replies = Vec::new();
    for (index, row) in rows.iter().enumerate() {
        if quotation::may_be_in(&row.bytes)
            && let Ok(reply) = Stanza::parse_stored(row.bytes.clone())
            && let Some(id) = quotation::quoted_id(&reply)
        {
            replies.push((index, reply, id));
        }
    }
    if replies.is_empty() {
        return;
    }

    let quoted = Vec::from_iter(replies.iter().map(|(_, _, id)| id.clone()));
    let deleted = Box::pin(deleted_among(storage, ids, room, rows, &quoted)).await;
    let deleted = deleted.unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot look up quoted messages; their quotations are left out");
        HashSet::from_iter(quoted)
    });
    for (index, reply, id) in replies {
        if deleted.contains(&id) {
            rows[index].bytes = quotation::removed(&reply).as_bytes().clone();
        }
    }
}

/// The `quoted` ids whose messages are tombstones, or are in an archive database that is unavailable.
async fn deleted_among(
    storage: &dyn Storage,
    ids: &StanzaIds,
    room: AccountId,
    rows: &[ArchivedRow],
    quoted: &[String],
) -> Result<HashSet<String>, Error> {
    let positions = ids.find(storage, room, quoted).await?;
    let mut is_deleted: HashMap<i64, bool> = rows.iter().map(tombstone_entry).collect();
    let mut missing: Vec<Position> = positions.values().copied().collect();
    missing.retain(|position| !is_deleted.contains_key(&position.0));

    for wanted in missing.chunks(LOOKUP.limit as usize) {
        let filter = ArchiveFilter {
            ids: Some(wanted.to_vec()),
            ..ArchiveFilter::default()
        };
        let found = storage
            .archive_query_available(room, &filter, &LOOKUP)
            .await?;
        is_deleted.extend(wanted.iter().map(|position| (position.0, !found.complete)));
        is_deleted.extend(found.rows.iter().map(tombstone_entry));
    }

    let deleted = positions
        .into_iter()
        .filter(|(_, position)| is_deleted[&position.0]);
    Ok(deleted.map(|(id, _)| id).collect())
}

/// A row's position, and whether it is a tombstone.
fn tombstone_entry(row: &ArchivedRow) -> (i64, bool) {
    let is_tombstone = retraction::may_be_in(&row.bytes)
        && Version::parse(row).is_some_and(|one| one.is_retracted());
    (row.pos.0, is_tombstone)
}
