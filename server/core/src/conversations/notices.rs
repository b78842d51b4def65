//! The rows of a conversation that concern the user personally: an unread mention, and a reaction to one of her messages.
//!
//! A `Scan` passes its rows to a `NoticeSearch`, from the newest to the oldest. It reads on while the search awaits a row.

use eider_storage::ArchivedRow;
use eider_xmpp::element::Element;
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;
use serde::{Deserialize, Serialize};

use crate::push::Mentions;

/// How far a scan looks for a mention, although it has found as many unread messages as it counts.
const MENTION_ROWS_MAX: u32 = 500;
/// How far a scan looks for the message that a reaction names.
const REACTION_ROWS_MAX: u32 = 200;
/// The most emojis of one reaction in the list, and the size above which one is left out.
const EMOJIS_MAX: usize = 5;
const EMOJI_BYTES_MAX: usize = 64;

/// The positions of a conversation's notices.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Notices {
    /// The newest unread message that mentions the user. Only a room has one.
    pub mention: Option<i64>,
    /// The newest reaction to one of the user's messages, if it is newer than the latest message.
    pub reaction: Option<i64>,
}

/// Somebody else's reaction (XEP-0444), as the list shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reaction {
    pub from: Jid,
    /// The real bare JID, which a room may have to hide.
    pub sender: String,
    pub emojis: Vec<String>,
}

impl Reaction {
    pub(super) fn of(row: ArchivedRow) -> Option<Reaction> {
        let stanza = Stanza::parse_stored(row.bytes).ok()?;
        let reactions = stanza.child("reactions", ns::REACTIONS)?;
        Some(Reaction {
            from: stanza.from()?.clone(),
            sender: row.peer,
            emojis: emojis(&reactions).collect(),
        })
    }
}

fn emojis(reactions: &Element) -> impl Iterator<Item = String> + '_ {
    let texts = reactions.children().map(Element::text);
    texts
        .filter(|emoji| !emoji.is_empty() && emoji.len() <= EMOJI_BYTES_MAX)
        .take(EMOJIS_MAX)
}

/// One person's newest reaction to a message that the scan has not reached yet.
struct Pending {
    target: String,
    author: String,
    /// `None` if it only withdraws an earlier reaction.
    position: Option<i64>,
}

/// The progress of the search in one conversation.
#[derive(Default)]
pub(super) struct NoticeSearch {
    /// In a room, the nicknames that the account is known to use there. `None` in a chat.
    nicks: Option<Vec<String>>,
    pending: Vec<Pending>,
}

impl NoticeSearch {
    pub fn in_room(nicks: Vec<String>) -> NoticeSearch {
        NoticeSearch {
            nicks: Some(nicks),
            pending: Vec::new(),
        }
    }

    /// Whether a room's message, as it reads after its newest `edit`, mentions the account by the rules of push notifications.
    pub fn is_mention(
        &self,
        message: &Stanza,
        edit: Option<&Stanza>,
        account: &str,
        room: &str,
    ) -> bool {
        self.nicks.as_ref().is_some_and(|nicks| match edit {
            Some(edit) => Mentions::of_edited(message, edit).includes(account, room, nicks),
            None => Mentions::of(message).includes(account, room, nicks),
        })
    }

    /// Remembers somebody else's row if it is a reaction. Each replaces the same person's earlier ones.
    pub fn add_reaction(&mut self, row: &ArchivedRow, stanza: &Stanza) {
        let Some(reactions) = stanza.child("reactions", ns::REACTIONS) else {
            return;
        };
        let target = reactions.attr("id").unwrap_or_default();
        let is_newer = |other: &Pending| other.target == target && other.author == row.peer;
        if self.pending.iter().any(is_newer) || self.pending.len() >= REACTION_ROWS_MAX as usize {
            return;
        }

        let has_emojis = emojis(&reactions).next().is_some();
        self.pending.push(Pending {
            target: target.to_owned(),
            author: row.peer.clone(),
            position: has_emojis.then_some(row.pos.0),
        });
    }

    /// Forgets the reactions to the message with this id, and returns the position of the newest.
    pub fn take_reactions(&mut self, id: &str) -> Option<i64> {
        let reactions = self.pending.extract_if(.., |one| one.target == id);
        reactions.filter_map(|one| one.position).max()
    }

    /// Whether a reaction names a message that may still be reached.
    pub fn awaits_target(&self, rows_read: u32) -> bool {
        !self.pending.is_empty() && rows_read < REACTION_ROWS_MAX
    }

    /// Whether an older unread message could still be the room's mention.
    pub fn awaits_mention(&self, found: Notices, rows_read: u32) -> bool {
        self.nicks.is_some() && found.mention.is_none() && rows_read < MENTION_ROWS_MAX
    }
}
