//! Applies the retractions (XEP-0424) and moderations (XEP-0425) among imported messages. The old server may have kept the texts,
//! or an earlier pass may have stored them before they were deleted. Tombstones are left alone, so this can be repeated.

use std::collections::{BTreeMap, HashMap};

use eider_core::messages::deletion::stored_row;
use eider_core::messages::retraction::apply_stored;
use eider_import::record::{Message, Record};
use eider_muc::importing;
use eider_storage::{ArchivedRow, Commit, CommitError, Error, Position, Timestamp, Tombstone};
use eider_xmpp::ns;
use eider_xmpp::payload::retraction;
use eider_xmpp::stanza::{Kind, Stanza};

use super::convert::{self, address};
use super::messages::OldMessage;
use super::owner::{Owner, Values};
use super::room::RoomValues;

struct Retraction {
    /// The stanza-id that the retracted message had on the old server.
    target: String,
    stanza: Stanza,
    at: Timestamp,
    /// The sender's real bare JID, if it is known.
    sender: Option<String>,
    /// Whether it may retract anybody's message.
    is_moderation: bool,
    /// Whether the room's messages are stored without their senders.
    is_anonymous: bool,
}

/// The target of a moderation in version 0.2 of XEP-0425.
fn older_target(stanza: &Stanza) -> Option<String> {
    let applied = stanza.child("apply-to", ns::FASTENING)?;
    let moderated = applied.child("moderated", ns::MODERATION_0)?;
    moderated.child("retract", ns::RETRACTION_0)?;
    applied.attr("id").map(str::to_owned)
}

fn occupant_id(stanza: &Stanza) -> Option<String> {
    let id = stanza.find("occupant-id", ns::OCCUPANT_ID)?;
    id.attr("id").map(Into::into)
}

impl Retraction {
    fn of(owner: &Owner<'_>, room: &RoomValues, message: &Message) -> Option<Retraction> {
        let stanza = convert::stanza(&message.xml, Kind::Message, &owner.config.limits).ok()?;
        let target = retraction::target(&stanza).or_else(|| older_target(&stanza))?;
        let sender = message.sender().and_then(|peer| address(peer).ok());
        let sender = sender.map(|sender| sender.bare_str().to_owned());
        // The room's own address, with or without a nickname, does not identify the real sender.
        let sender = sender.filter(|sender| sender != owner.jid.as_str());
        // The old server may have archived a moderation as a message from the moderator instead of the room.
        let affiliation = sender.as_deref().map(|sender| room.affiliation(sender));
        let is_moderation = stanza.from()?.as_str() == owner.jid.as_str()
            || matches!(affiliation, Some("owner" | "admin"));
        Some(Retraction {
            target,
            stanza,
            at: convert::time(Some(message.at)),
            sender,
            is_moderation,
            is_anonymous: message.is_anonymous,
        })
    }

    /// The tombstone that replaces `row`, or `None` if the sender may not retract that message.
    fn tombstone(&self, owner: &Owner<'_>, row: ArchivedRow) -> Option<Tombstone> {
        let original = Stanza::parse_stored(row.bytes).ok()?;
        // In a room's archive, `peer` is the sender. Equal occupant ids (XEP-0421) also identify one sender, without a real JID.
        // A fully anonymous room may have neither, which leaves the nickname.
        let has_only_nick = self.is_anonymous && occupant_id(&original).is_none();
        let is_own = self.sender.as_ref() == Some(&row.peer)
            || (has_only_nick && original.from() == self.stanza.from())
            || occupant_id(&original).is_some_and(|id| Some(id) == occupant_id(&self.stanza));
        if !is_own && !self.is_moderation {
            return None;
        }
        let replacement =
            importing::retracted(&original, &owner.jid, self.stanza.id().as_deref(), self.at)?;
        Some(Tombstone {
            owner: owner.id,
            pos: row.pos,
            bytes: replacement.into_bytes(),
        })
    }
}

/// Applies the retractions in an account's chats, as if they had just arrived.
async fn apply_in_chats(owner: &mut Owner<'_>, records: &[Record]) -> Result<(), Error> {
    let mut keys = Vec::new();
    for record in records {
        if let Record::Archived(message) | Record::Offline(message) = record
            && retraction::may_be_in(message.xml.as_bytes())
        {
            keys.push(OldMessage::new(0, message, matches!(record, Record::Offline(_))).key);
        }
    }
    if keys.is_empty() {
        return Ok(());
    }

    let (storage, keeps_text) = (owner.storage, owner.config.keeps_deleted_text(owner.host));
    for (_, position) in storage.import_positions(owner.id, &keys).await? {
        if let Some(row) = stored_row(storage, owner.id, position).await? {
            owner.is_changed |= apply_stored(storage, owner.id, &row, keeps_text).await?;
        }
    }
    Ok(())
}

/// Replaces the imported messages that these records retract with tombstones.
pub(super) async fn apply(owner: &mut Owner<'_>, records: &[Record]) -> Result<(), Error> {
    let Values::Room(room) = &owner.values else {
        return apply_in_chats(owner, records).await;
    };
    let mut retractions = Vec::new();
    for record in records {
        // The substring test avoids parsing most messages again.
        if let Record::Archived(message) = record
            && message.xml.contains(":message-retract:")
        {
            retractions.extend(Retraction::of(owner, room, message));
        }
    }
    if retractions.is_empty() {
        return Ok(());
    }
    let targets: Vec<String> = retractions.iter().map(|one| one.target.clone()).collect();
    let positions = owner.storage.import_positions(owner.id, &targets).await?;
    let positions: HashMap<String, Position> = positions.into_iter().collect();
    let mut tombstones = BTreeMap::new();
    for one in retractions {
        if let Some(position) = positions.get(&one.target)
            && let Some(row) = stored_row(owner.storage, owner.id, *position).await?
            && let Some(tombstone) = one.tombstone(owner, row)
        {
            tombstones.entry(position.0).or_insert(tombstone);
        }
    }
    if tombstones.is_empty() {
        return Ok(());
    }
    owner.is_changed = true;
    let commit = Commit {
        tombstones: tombstones.into_values().collect(),
        ..Commit::default()
    };
    match owner.storage.archive_commit(commit).await {
        Ok(_) => Ok(()),
        Err(CommitError::Failed(error)) => Err(error),
        Err(unknown) => Err(Error::Unknown(unknown.to_string())),
    }
}
