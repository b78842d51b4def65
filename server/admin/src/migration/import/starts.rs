//! Restores from an export where each member's history starts, and where a room's private past and its anonymous time end.
//!
//! An export gives each such boundary as the time of the last message before it, because archive positions change. The messages
//! arrive after the room and its affiliations, so a boundary is first *held*: it gets a placeholder above all real positions, which
//! hides everything. The room's last batch replaces the placeholders. An interrupted import therefore shows too little, and never
//! too much.
//!
//! A room may have been opened on Eider since an earlier pass. What a later pass brings was still written for the old server's
//! audience, so the private past is extended over it.

use std::collections::HashMap;

use eider_import::record::{Record, Room};
use eider_muc::importing::{self, UNTIL_IMPORTED};
use eider_storage::{
    AccountId, ArchiveFilter, Error, ImportMark, ImportPlace, NO_OWNER, Position, Storage,
    Timestamp, UNTIL_NEXT_MESSAGE,
};

use super::convert::{self, address};
use super::merge::{Key, decode};
use super::messages::OldMessage;
use super::owner::{Owner, Values};
use super::room::RoomValues;
use crate::migration::export::boundaries::{Boundaries, last_row};
use eider_config::Host;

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

/// The key of a mark that exists while a room has more readers on Eider than on the old server. Its three bytes say whether the
/// room was opened, whether its public log was turned on, and whether a pass has withheld its history. It is stored under
/// `NO_OWNER`, because an owner's marks are its values.
fn opening_key(room: AccountId) -> String {
    format!("opened {}", room.0)
}

/// Compares a room with its configuration on the old server, for the batches that bring its messages.
async fn note_opening(
    storage: &dyn Storage,
    host: &Host,
    id: AccountId,
    room: &mut RoomValues,
    given: &Room,
) -> Result<(), Error> {
    let Ok(configuration) = importing::configuration(host, &given.config, &mut Vec::new()) else {
        return Ok(());
    };
    let change = importing::past_since(&configuration, &room.settings);
    let earlier = storage.import_marks(NO_OWNER, &[opening_key(id)]).await?;
    let was_withheld = earlier.iter().any(|mark| mark.digest.get(2) == Some(&1));
    let is_withheld = given.past.is_withheld || was_withheld;
    let flags = [
        change.private_up_to.is_some() || is_withheld,
        change.unlogged_up_to.is_some(),
        is_withheld,
    ];
    // An empty digest deletes the mark.
    let digest = if flags.contains(&true) {
        flags.map(u8::from).to_vec()
    } else {
        Vec::new()
    };
    let mark = ImportMark {
        key: opening_key(id),
        digest,
    };
    storage.import_mark(NO_OWNER, 0, &[mark]).await?;

    if (change.has_private_subject || is_withheld)
        && let Some(subject) = &given.subject
        && let Some(stored) = room.get(storage, &Key::Subject).await?
        && decode::<(String, String)>(&stored)?.1 == subject.text
    {
        let mut past = importing::past_of(&room.settings);
        past.has_private_subject = true;
        room.set_past(past);
    }
    Ok(())
}

/// A boundary that also covers the messages up to the time `newest`, which are about to be stored at `place`.
fn extended(boundary: i64, newest: Timestamp, place: &ImportPlace) -> i64 {
    let newest = newest.max(place.not_before);
    let is_appended = place
        .not_after
        .is_some_and(|first_live| newest > first_live);
    // All imported history lies below a live row.
    let is_live = (1..HELD).contains(&boundary) && !Position(boundary).is_imported();
    if is_live && !is_appended {
        return boundary;
    }
    boundary.max(HELD + newest.0.clamp(0, HELD))
}

/// Holds the private past of a room that was opened on Eider beyond new messages up to the time `newest`, before they are stored.
pub(super) async fn hold_if_opened(owner: &mut Owner<'_>, newest: Timestamp) -> Result<(), Error> {
    let Values::Room(room) = &mut owner.values else {
        return Ok(());
    };
    let (storage, id) = (owner.storage, owner.id);
    let Some(mark) = storage
        .import_marks(NO_OWNER, &[opening_key(id)])
        .await?
        .pop()
    else {
        return Ok(());
    };
    room.refresh(storage).await?;

    let place = storage.import_place(id).await?;
    let mut past = importing::past_of(&room.settings);
    let boundaries = [&mut past.private_up_to, &mut past.unlogged_up_to];
    for (boundary, flag) in boundaries.into_iter().zip(mark.digest) {
        if flag != 0 {
            *boundary = Some(extended(boundary.unwrap_or_default(), newest, &place));
        }
    }
    room.set_past(past);
    room.flush(storage).await
}

/// Holds the end of a room's anonymous time beyond the new messages with a hidden sender, before they are stored. The boundary
/// comes from the messages themselves, so that no such sender is ever stored without it.
pub(super) async fn hold_anonymous_time(
    owner: &mut Owner<'_>,
    messages: &[OldMessage<'_>],
) -> Result<(), Error> {
    let hidden = messages.iter().filter(|old| old.is_hidden);
    let newest = hidden.map(|old| old.message.at).max();
    let (Values::Room(room), Some(_)) = (&mut owner.values, newest) else {
        return Ok(());
    };
    room.refresh(owner.storage).await?;

    let place = owner.storage.import_place(owner.id).await?;
    let boundary = match importing::anonymous_up_to(&room.settings) {
        UNTIL_NEXT_MESSAGE | UNTIL_IMPORTED => UNTIL_IMPORTED,
        boundary => extended(boundary, convert::time(newest), &place),
    };
    room.set_anonymous_up_to(boundary);
    room.flush(owner.storage).await?;
    // A loaded room would show the senders until the end of the batch.
    owner.invalidate().await;
    Ok(())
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
                note_opening(owner.storage, owner.host, owner.id, room, given).await?;
                let mut past = importing::past_of(&room.settings);
                let given = &given.past;
                past.private_up_to =
                    held(&mut boundaries, past.private_up_to, given.private_until).await?;
                past.unlogged_up_to =
                    held(&mut boundaries, past.unlogged_up_to, given.unlogged_until).await?;
                past.has_private_subject |= given.has_private_subject;
                past.has_private_data |= given.has_private_data || given.is_withheld;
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

    match importing::anonymous_up_to(&room.settings) {
        // A room that loads with this value does not readmit occupants under their pseudonyms.
        UNTIL_IMPORTED => room.set_anonymous_up_to(UNTIL_NEXT_MESSAGE),
        until @ HELD..UNTIL_IMPORTED => {
            room.set_anonymous_up_to(resolved(storage, id, until).await?)
        }
        _ => {}
    }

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
