//! Recognises the messages and reserved nicknames that a room may have received under another `whois` than it has now on Eider.
//!
//! Such a message must not show its sender, nor get her present occupant id, which would link her address to anonymous messages.
//! A reserved pseudonym is such a link too. The setting may have changed on either server since an earlier pass, and the data
//! does not say when. So a mark records what the passes have found.
//!
//! A change before the first pass is recognised by the readers, which then fill in `Message::hidden_sender`.

use std::collections::HashMap;

use eider_import::record::{Message, Record};
use eider_muc::importing;
use eider_storage::{Error, ImportMark, NO_OWNER};
use eider_xmpp::ns;
use eider_xmpp::stanza::Kind;

use super::convert;
use super::merge::{self, Key, Value, digest_of};
use super::messages::OldMessage;
use super::owner::{Owner, Values};
use super::removals::PAGE_MARKS;
use super::room::EndedPseudonym;
use crate::operations::import::ImportOutcome;

/// The content of a room's mark, with one byte for each field.
#[derive(Clone, Copy)]
pub(super) struct Found {
    /// The `whois` on the old server in the latest pass.
    shows_jids: bool,
    /// Whether the messages that are still to come may be from a time with another `whois`. It outlasts an interrupted pass.
    has_changed: bool,
    /// Whether any pass has found the room anonymous. Other servers keep their reservations when `whois` changes.
    was_anonymous: bool,
}

/// The mark is stored under `NO_OWNER`, because an owner's marks are its values.
fn key(owner: &Owner<'_>) -> String {
    format!("whois {}", owner.id.0)
}

async fn load(owner: &Owner<'_>) -> Result<Option<Found>, Error> {
    let mut marks = owner.storage.import_marks(NO_OWNER, &[key(owner)]).await?;
    let bytes = marks
        .pop()
        .and_then(|mark| <[u8; 3]>::try_from(mark.digest).ok());
    Ok(bytes.map(|[shows_jids, has_changed, was_anonymous]| Found {
        shows_jids: shows_jids != 0,
        has_changed: has_changed != 0,
        was_anonymous: was_anonymous != 0,
    }))
}

async fn save(owner: &Owner<'_>, found: Found) -> Result<(), Error> {
    let flags = [found.shows_jids, found.has_changed, found.was_anonymous];
    let mark = ImportMark {
        key: key(owner),
        digest: flags.map(u8::from).to_vec(),
    };
    owner.storage.import_mark(NO_OWNER, 0, &[mark]).await
}

/// Notes a room's `whois` on both servers, and returns its mark for the rest of the batch. It must run before the batch's
/// configuration is stored.
pub(super) async fn note(owner: &Owner<'_>, records: &[Record]) -> Result<Option<Found>, Error> {
    let Values::Room(room) = &owner.values else {
        return Ok(None);
    };
    let earlier = load(owner).await?;
    let Some(Record::Room(given)) = records.first() else {
        return Ok(earlier);
    };
    let Ok(given) = importing::configuration(owner.host, &given.config, &mut Vec::new()) else {
        return Ok(earlier);
    };

    let shows_jids = importing::shows_jids(&given);
    let has_changed = room.shows_jids() == Some(!shows_jids)
        || earlier.is_some_and(|earlier| earlier.has_changed || earlier.shows_jids != shows_jids);
    let found = Found {
        shows_jids,
        has_changed,
        was_anonymous: !shows_jids
            || has_changed
            || earlier.is_some_and(|earlier| earlier.was_anonymous),
    };
    save(owner, found).await?;
    Ok(Some(found))
}

/// Hides the senders of the new messages that may have been written under the other `whois`. In an anonymous room, that includes
/// all to which the old server gave no occupant id: nothing there tied a sender's nicknames together.
pub(super) fn hide_senders(
    owner: &Owner<'_>,
    found: Option<Found>,
    messages: &mut [OldMessage<'_>],
) {
    let Values::Room(room) = &owner.values else {
        return;
    };
    let shows_jids = room.shows_jids();
    let has_changed =
        found.is_some_and(|found| found.has_changed || shows_jids == Some(!found.shows_jids));
    for old in messages {
        old.is_hidden |=
            has_changed || (shows_jids != Some(true) && would_gain_id(owner, old.message));
    }
}

/// Whether a message has a sender from whom to derive an occupant id, and had no such id on the old server.
fn would_gain_id(owner: &Owner<'_>, message: &Message) -> bool {
    if message.is_anonymous || message.peer.is_none() {
        return false;
    }
    // The substring test avoids parsing these messages again.
    if !message.xml.contains(ns::OCCUPANT_ID) {
        return true;
    }
    let stanza = convert::stanza(&message.xml, Kind::Message, &owner.config.limits);
    stanza.is_ok_and(|stanza| !stanza.has("occupant-id", ns::OCCUPANT_ID))
}

/// Records that all messages of the room are stored.
pub(super) async fn finish(owner: &Owner<'_>, found: Option<Found>) -> Result<(), Error> {
    let Some(mut found) = found else {
        return Ok(());
    };
    if !std::mem::take(&mut found.has_changed) {
        return Ok(());
    }
    save(owner, found).await
}

/// Keeps pseudonyms from being reserved in a room that shows addresses and was anonymous. It must run before `values` are merged.
/// A configuration that changes `whois` is taken out and merged here, because the rest depends on it.
pub(super) async fn end_pseudonyms(
    owner: &mut Owner<'_>,
    found: Option<Found>,
    pass: i64,
    values: &mut Vec<Value>,
    outcome: &mut ImportOutcome,
) -> Result<(), Error> {
    let Values::Room(room) = &owner.values else {
        return Ok(());
    };
    let showed_jids = room.shows_jids();
    let change = values.iter().position(|value| {
        value.key == Key::Configuration && showed_jids == Some(!importing::shows_jids(&value.text))
    });
    if let Some(index) = change {
        let ended = room.pseudonyms_to_end();
        merge::values(owner, pass, vec![values.remove(index)], outcome).await?;
        if showed_jids == Some(false) && shows_jids(owner) {
            update_marks(owner, &ended).await?;
        }
    }

    if shows_jids(owner)
        && found.is_some_and(|found| found.was_anonymous)
        && let Values::Room(room) = &owner.values
    {
        let ended = room.strip_pseudonyms(values)?;
        update_marks(owner, &ended).await?;
    }
    Ok(())
}

fn shows_jids(owner: &Owner<'_>) -> bool {
    matches!(&owner.values, Values::Room(room) if room.shows_jids() == Some(true))
}

/// Makes the affiliations that were imported with a pseudonym count as imported without it. Otherwise its end would look like a
/// change on one of the servers, and a later ban or removal on the old one would not be applied.
async fn update_marks(owner: &Owner<'_>, ended: &[EndedPseudonym]) -> Result<(), Error> {
    for page in ended.chunks(PAGE_MARKS as usize) {
        let by_key: HashMap<String, &EndedPseudonym> = page
            .iter()
            .map(|one| (owner.mark_key(&one.key), one))
            .collect();
        let keys = Vec::from_iter(by_key.keys().cloned());

        let mut marks = Vec::new();
        for mut mark in owner.storage.import_marks(owner.id, &keys).await? {
            if let Some(one) = by_key.get(&mark.key)
                && mark.digest == digest_of(Some(&one.before))
            {
                mark.digest = digest_of(one.after.as_deref());
                marks.push(mark);
            }
        }
        // The marks are stale until this pass finds their values.
        if !marks.is_empty() {
            owner.storage.import_mark(owner.id, 0, &marks).await?;
        }
    }
    Ok(())
}
