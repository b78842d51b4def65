//! Recognises the messages that a room may have received under another `whois` than it has now on Eider.
//!
//! Such a message must not show its sender, nor get her present occupant id, which would link her address to anonymous messages.
//! The setting may have changed on either server since an earlier pass, and the data does not say when. So a mark lists the
//! values that a pass has found on both sides, until the room's last batch is stored.

use std::collections::BTreeSet;

use eider_import::record::Record;
use eider_muc::importing;
use eider_storage::{Error, ImportMark, NO_OWNER};

use super::owner::{Owner, Values};
use super::room::RoomValues;

/// The mark is stored under `NO_OWNER`, because an owner's marks are its values.
fn key(owner: &Owner<'_>) -> String {
    format!("whois {}", owner.id.0)
}

/// The byte that stands for the `whois` of a configuration in the mark.
fn whois(configuration: &str) -> u8 {
    importing::shows_jids(configuration).into()
}

/// `None` while the room is locked.
fn stored_whois(room: &RoomValues) -> Option<u8> {
    let configuration = importing::configuration_of(&room.settings)?;
    Some(whois(&configuration))
}

async fn noted(owner: &Owner<'_>) -> Result<BTreeSet<u8>, Error> {
    let marks = owner.storage.import_marks(NO_OWNER, &[key(owner)]).await?;
    Ok(marks.into_iter().flat_map(|mark| mark.digest).collect())
}

/// Notes a room's `whois` on both servers. It must run before the batch's configuration is stored.
pub(super) async fn note(owner: &Owner<'_>, records: &[Record]) -> Result<(), Error> {
    let (Values::Room(room), Some(Record::Room(given))) = (&owner.values, records.first()) else {
        return Ok(());
    };
    let given = importing::configuration(owner.host, &given.config, &mut Vec::new());

    // The values of an interrupted pass stay, because its remaining messages are still to come.
    let mut values = noted(owner).await?;
    values.extend(given.ok().as_deref().map(whois));
    values.extend(stored_whois(room));
    let mark = ImportMark {
        key: key(owner),
        digest: Vec::from_iter(values),
    };
    owner.storage.import_mark(NO_OWNER, 0, &[mark]).await
}

/// Whether the new messages of this pass may have been written under the other `whois`.
pub(super) async fn has_changed(owner: &Owner<'_>) -> Result<bool, Error> {
    let Values::Room(room) = &owner.values else {
        return Ok(false);
    };
    let mut values = noted(owner).await?;
    values.extend(stored_whois(room));
    Ok(values.len() > 1)
}

/// Deletes the mark, now that all messages of the room are stored.
pub(super) async fn forget(owner: &Owner<'_>) -> Result<(), Error> {
    let mark = ImportMark::cleared(key(owner));
    owner.storage.import_mark(NO_OWNER, 0, &[mark]).await
}
