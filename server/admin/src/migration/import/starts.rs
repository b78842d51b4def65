//! Restores from an export where each member's history starts, and where a room's private past ends.
//!
//! An export gives each such boundary as the time of the last message before it, because archive positions change. The messages
//! arrive after the room and its affiliations, so a boundary is first *held*: it gets a placeholder above all real positions, which
//! hides everything. The room's last batch replaces the placeholders. An interrupted import therefore shows too little, and never
//! too much.

use std::collections::HashMap;

use eider_import::record::Record;
use eider_muc::importing;
use eider_storage::{AccountId, ArchiveFilter, Error, Position, Storage};

use super::convert::{self, address};
use super::owner::{Owner, Values};
use crate::migration::export::boundaries::{Boundaries, last_row};

/// A placeholder is this number plus the boundary's time in microseconds.
const HELD: i64 = 1 << 61;

/// The placeholder for a boundary at the time `until`, or `current` if that hides as much already.
async fn held(
    boundaries: &mut Boundaries<'_>,
    current: Option<i64>,
    until: Option<i64>,
) -> Result<Option<i64>, Error> {
    let Some(until) = until else {
        return Ok(current);
    };
    let is_held = current.is_some_and(|position| position >= HELD);
    if !is_held && boundaries.time_of(current).await? >= Some(until) {
        return Ok(current);
    }
    Ok(current.max(Some(HELD + until.clamp(0, HELD))))
}

/// Holds the boundaries that these records name. It must run before the batch's messages are stored.
pub(super) async fn hold(owner: &mut Owner<'_>, records: &[Record]) -> Result<(), Error> {
    let Values::Room(room) = &mut owner.values else {
        return Ok(());
    };
    let is_relevant = |record: &Record| matches!(record, Record::Room(_) | Record::Affiliation(_));
    if !records.iter().any(is_relevant) {
        return Ok(());
    }
    room.refresh(owner.storage).await?;

    let mut boundaries = Boundaries::new(owner.storage, owner.id);
    for record in records {
        match record {
            Record::Room(given) => {
                let mut past = importing::past_of(&room.settings);
                let given = &given.past;
                past.private_up_to =
                    held(&mut boundaries, past.private_up_to, given.private_until).await?;
                past.unlogged_up_to =
                    held(&mut boundaries, past.unlogged_up_to, given.unlogged_until).await?;
                past.has_private_subject |= given.has_private_subject;
                past.has_private_data |= given.has_private_data;
                room.set_past(past);
            }
            Record::Affiliation(given) if given.hidden_until.is_some() => {
                let Ok(jid) = address(&given.jid) else {
                    continue;
                };
                let current = room.start_of(jid.bare_str());
                let start = held(&mut boundaries, current, given.hidden_until).await?;
                room.set_start(jid.bare_str(), Position(start.unwrap_or_default()));
            }
            _ => {}
        }
    }
    owner.is_changed |= room.has_changes();
    room.flush(owner.storage).await
}

/// The position that a placeholder stands for. Any other position is returned as it is.
async fn resolved(storage: &dyn Storage, room: AccountId, position: i64) -> Result<i64, Error> {
    if position < HELD {
        return Ok(position);
    }
    let filter = ArchiveFilter {
        end: Some(convert::time(Some(position - HELD))),
        ..ArchiveFilter::default()
    };
    Ok(match last_row(storage, room, &filter).await? {
        None => 0,
        Some(row) if row.pos.is_imported() => row.pos.0,
        // The room was in use here before that time, so the import has appended earlier messages with the current time.
        Some(_) => storage.archive_last_position(room).await?.0,
    })
}

/// Replaces the placeholders, now that all messages are stored.
pub(super) async fn resolve(owner: &mut Owner<'_>) -> Result<(), Error> {
    let Values::Room(room) = &mut owner.values else {
        return Ok(());
    };
    let (storage, id) = (owner.storage, owner.id);
    room.refresh(storage).await?;

    let mut past = importing::past_of(&room.settings);
    let boundaries = [&mut past.private_up_to, &mut past.unlogged_up_to];
    for position in boundaries.into_iter().flatten() {
        *position = resolved(storage, id, *position).await?;
    }
    room.set_past(past);

    let mut members = HashMap::<i64, Vec<String>>::new();
    for (jid, start) in room.starts().filter(|(_, start)| start.0 >= HELD) {
        members.entry(start.0).or_default().push(jid.to_owned());
    }
    for (placeholder, jids) in members {
        let start = Position(resolved(storage, id, placeholder).await?);
        jids.iter().for_each(|jid| room.set_start(jid, start));
    }
    owner.is_changed |= room.has_changes();
    room.flush(storage).await
}
