//! Finds the messages in a session's queue that have been deleted while they waited for its client, such as a sleeping phone.
//!
//! The archives are asked when the client resumes. That covers every kind of deletion, on any member and across restarts, and
//! costs one query for each archive that has a message in the queue.

use std::collections::{BTreeMap, HashMap, HashSet};

use eider_core::conversations::Deletions;
use eider_core::messages::deletion::stored_row;
use eider_core::messages::versions::Version;
use eider_core::messages::withdrawn::Withdrawn;
use eider_storage::{AccountId, ArchivedRow, Error, Position};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::{retraction, stanza_id};
use eider_xmpp::stanza::{Kind, MessageType, Stanza};

use crate::session::SessionParts;
use crate::stream_management::content;

/// A queued message that an archive has had.
pub(crate) struct Archived {
    pub id: String,
    /// The address of the archive, if it is a room's.
    room: Option<BareJid>,
}

impl Archived {
    /// `None` for a stanza without a stanza-id, or without a text to lose. A retraction must still reach the client.
    pub fn of(stanza: &Stanza, account: &BareJid) -> Option<Archived> {
        if stanza.kind() != Kind::Message {
            return None;
        }
        let message = content(stanza);
        if retraction::target(&message).is_some() || retraction::is_tombstone(&message) {
            return None;
        }

        let room = match message.message_type() {
            MessageType::Groupchat => Some(message.from()?.bare()),
            _ => None,
        };
        let id = stanza_id::id_by(&message, room.as_ref().unwrap_or(account).as_str())?;
        Some(Archived { id, room })
    }
}

/// Adds the stanza-ids of the deleted messages to `found`, which keeps them after an error.
pub(crate) async fn find(
    parts: &SessionParts,
    account: &BareJid,
    queued: &[Archived],
    found: &mut HashSet<String>,
) -> Result<(), Error> {
    let (storage, ids) = (&*parts.storage, &*parts.stanza_ids);
    let mut archives = HashMap::<_, BTreeMap<Position, &str>>::new();
    for message in queued {
        // The ids of remote rooms and of unstored messages have no issuer.
        if let Some(owner) = ids.issuer(&message.id)
            && let Some(position) = ids.decode(owner, &message.id)
        {
            let archive = archives.entry((owner, message.room.as_ref())).or_default();
            archive.insert(Position(position), &message.id);
        }
    }
    if archives.is_empty() {
        return Ok(());
    }
    let Some(user) = parts.accounts.load(account).await? else {
        return Ok(());
    };

    for ((owner, room), messages) in archives {
        let room = room.map(BareJid::as_str);
        let deletions = Deletions::read(user.states(), storage, ids, owner, room).await?;
        let hidden_up_to = room.and_then(|room| deletions.up_to(room));
        let (mut withdrawn, shown): (Vec<_>, Vec<_>) =
            (messages.keys().copied()).partition(|position| Some(*position) <= hidden_up_to);
        withdrawn.extend(match room {
            Some(_) => parts.router.rooms().withdrawn(owner, &shown).await?,
            None => in_own_archive(parts, owner, &deletions, &shown).await?,
        });
        let withdrawn = withdrawn.iter().filter_map(|pos| messages.get(pos));
        found.extend(withdrawn.map(|id| (*id).to_owned()));
    }
    Ok(())
}

async fn in_own_archive(
    parts: &SessionParts,
    account: AccountId,
    deletions: &Deletions,
    positions: &[Position],
) -> Result<Vec<Position>, Error> {
    let storage = &*parts.storage;
    let is_deleted = |row: &ArchivedRow| {
        deletions.covers(row) || Version::parse(row).is_some_and(|one| one.is_retracted())
    };
    let found = Withdrawn::find(storage, account, positions, &is_deleted).await?;

    let mut withdrawn = found.deleted;
    for position in found.missing {
        // An undelivered message outlasts retention and a cleared history.
        let row = stored_row(storage, account, position).await?;
        if row.as_ref().is_none_or(is_deleted) {
            withdrawn.push(position);
        }
    }
    Ok(withdrawn)
}
