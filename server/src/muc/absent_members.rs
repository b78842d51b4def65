//! Determines which members of a room missed a message because they had no client in it. A feature that sends them stanzas
//! about it implements [`WhoWasAway`].

use std::collections::BTreeSet;

use eider_storage::Timestamp;
use eider_xmpp::jid::BareJid;
use eider_xmpp::stanza::Stanza;

use super::room::{Effect, Effects, Notification, Room};
use super::task::{Known, Task};

/// Hears of each message that a room keeps or shows to who enters later.
pub trait WhoWasAway: Send + Sync {
    /// Must not wait: the room goes on only after it. What is returned the room posts, in its order, and the message counts
    /// as handled once that is stored.
    fn said(&self, missed: &Missed<'_>) -> Vec<Notification>;
}

/// A message, and who was not there to hear it. Nothing is looked up before it is asked for: rooms have thousands of members.
pub struct Missed<'a> {
    pub(super) room: &'a Room,
    /// The message as everybody inside got it.
    pub message: &'a Stanza,
    /// When it was said.
    pub at: Timestamp,
}

impl<'a> Missed<'a> {
    /// The room's address.
    pub fn room(&self) -> &'a BareJid {
        &self.room.jid
    }

    /// The absent members that the message mentions, of whatever server.
    pub fn mentioned(&self) -> BTreeSet<&'a str> {
        let mut mentioned = self.room.mentioned(self.message);
        self.remove_present(&mut mentioned);
        mentioned
    }

    fn remove_present(&self, accounts: &mut BTreeSet<&str>) {
        for (_, occupant) in self.room.occupants.iter() {
            if accounts.is_empty() {
                return;
            }
            accounts.remove(occupant.account.as_str());
        }
    }
}

impl Task {
    /// Says who was away when this was said; what is to be posted for it, to those who would have heard it inside.
    pub(super) async fn report(
        &mut self,
        message: &Stanza,
        position: i64,
        at: Timestamp,
    ) -> Effects {
        // The devices for a stored message were selected for its commit.
        if position == 0 {
            let wakes = self.wakes(message).await;
            if let Some(push) = self.shared.post.delivery.push() {
                wakes.iter().for_each(|wake| push.wake(wake, false));
            }
        }
        let Known::Room(room) = &self.known else {
            return Effects::default();
        };
        let missed = Missed { room, message, at };
        let who = self.shared.who_was_away.iter();
        let notifications: Vec<Notification> = who.flat_map(|one| one.said(&missed)).collect();
        let mut out = Effects::default();
        for notification in notifications {
            let account = notification.to.bare();
            let known = self.shared.facts.load(&account).await.unwrap_or_default();
            let blocks =
                known.is_some_and(|facts| message.from().is_some_and(|by| facts.blocks(by)));
            if !blocks && self.shared.banned(&account, self.jid.domain()).is_none() {
                out.0.push(Effect::Post(Box::new(notification)));
            }
        }
        out
    }
}
