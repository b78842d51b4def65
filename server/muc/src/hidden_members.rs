//! Keeps the ordinary occupants of a room that [hides its members](crate::config::RoomConfig::hides_members) from finding each
//! other by guessing nicknames. To them, an occupant is absent until she has shown her nickname, in the room or to them.

use std::collections::VecDeque;
use std::hash::BuildHasher as _;

use eider_core::messages::recent::RecentMessages;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, FullJid};
use eider_xmpp::payload::visible::is_only_marker;
use eider_xmpp::stanza::Kind;
use foldhash::fast::RandomState;

use crate::occupant::Occupant;
use crate::room::{Event, Incoming, Room};
use crate::task::{RoomState, Task};
use crate::{nick, refuse};

/// The number of private conversations that are remembered.
const CONVERSATIONS_MAX: usize = 1_024;

/// The hidden occupants that have shown their nicknames.
#[derive(Default)]
pub(crate) struct ShownNicks {
    /// Hashes of the sender's occupant JID and account, and the recipient's account, of recent private messages.
    private: VecDeque<u64>,
    hasher: RandomState,
    /// The recipient of the stanza that the room is handling, if the sender can read her last message, and it has that nickname.
    in_archive: Option<FullJid>,
}

impl ShownNicks {
    fn conversation(&self, sender: &Occupant, recipient: &BareJid) -> u64 {
        let parties = (sender.nick(), sender.account.as_str(), recipient.as_str());
        self.hasher.hash_one(parties)
    }

    fn is_shown(&self, occupant: &Occupant, to: &BareJid) -> bool {
        self.in_archive.as_ref() == Some(&occupant.jid)
            || self.private.contains(&self.conversation(occupant, to))
    }
}

impl Room {
    /// The occupant with this nickname, unless the sender must not learn that there is one.
    pub(crate) fn addressee(&self, input: &Incoming, nick: &str) -> Result<&Occupant, StanzaError> {
        let occupant = nick::key(nick).and_then(|key| self.occupants.get(&key));
        let visible = occupant.filter(|occupant| !self.is_hidden_from_sender(occupant, input));
        visible.ok_or_else(|| refuse(StanzaCondition::ItemNotFound))
    }

    fn is_hidden_from_sender(&self, occupant: &Occupant, input: &Incoming) -> bool {
        self.is_from_hidden_member(input)
            && !self.config.broadcast.has(occupant.role)
            && occupant.account != input.from.bare
            && !self.shown_nicks.is_shown(occupant, &input.from.bare)
    }

    /// Lets the recipient of a private message answer it.
    pub(crate) fn note_private_message(&mut self, input: &Incoming, recipient: &BareJid) {
        let Some(sender) = self.occupants.of(input.from.key) else {
            return;
        };
        let shown = &mut self.shown_nicks;
        let conversation = shown.conversation(sender, recipient);
        if !self.config.hides_members() || shown.private.contains(&conversation) {
            return;
        }
        if shown.private.len() == CONVERSATIONS_MAX {
            shown.private.pop_front();
        }
        shown.private.push_back(conversation);
    }
}

impl Task {
    /// Prepares the room for a message or a request to a hidden occupant. If the database fails, she stays hidden.
    pub(crate) async fn look_up_addressee(&mut self, event: &Event) {
        let (Event::Received(input, _), RoomState::Room(room)) = (event, &mut self.state) else {
            return;
        };
        if !room.config.hides_members() || input.stanza.kind() == Kind::Presence {
            return;
        }
        room.shown_nicks.in_archive = None;
        let key = input.stanza.to().and_then(|to| nick::key(to.resource()?));
        let occupant = key.and_then(|key| room.occupants.get(&key));
        let Some(occupant) = occupant.filter(|one| room.is_hidden_from_sender(one, input)) else {
            return;
        };

        let (storage, account) = (&*self.shared.storage, occupant.account.as_str());
        let mut sent = RecentMessages::archived(storage, room.id, account, false);
        let hidden = room.hidden_up_to(&input.from.bare, true);
        while let Ok(Some((position, message))) = Box::pin(sent.older()).await
            && Some(position) > hidden
        {
            if !is_only_marker(&message) {
                let is_shown = message.from() == Some(&occupant.jid.to_jid());
                room.shown_nicks.in_archive = is_shown.then(|| occupant.jid.clone());
                break;
            }
        }
    }
}
