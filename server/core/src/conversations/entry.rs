//! An entry of the conversation list, which combines the summary of an archive with the user's state, and the list's order.

use std::collections::HashMap;

use eider_storage::{AccountId, Position, Timestamp};
use eider_xmpp::jid::BareJid;

use super::cache::Summary;
use super::state::{Bookmarked, State, States};
use super::update::Room;
use crate::messages::stanza_ids::StanzaIds;

/// A chat or a room with at least one message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conversation {
    /// The bare JID of the contact or the room.
    pub with: String,
    /// The archive that holds its messages: the account's own, or the room's.
    pub owner: AccountId,
    /// The end of that archive.
    pub last: Position,
    /// The position of the latest message.
    pub latest: Position,
    /// The time of the latest message.
    pub at: Timestamp,
    /// The row that has the latest message as it now reads: its newest correction, or the message itself.
    pub shown: Position,
    /// The same for the newest unread message.
    pub newest_unread: Option<Position>,
    /// The number of unread messages, up to 100. It is at least 1 if the user has marked the conversation as unread.
    pub unread: u32,
    pub state: State,
    /// Whether it is a room to whose messages the account is subscribed.
    pub is_subscribed: bool,
    pub is_members_only: bool,
}

/// The sort key of the conversation list, which is sorted in descending order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub is_pinned: bool,
    pub at: Timestamp,
}

impl Conversation {
    pub fn place(&self) -> Place {
        Place {
            is_pinned: self.state.is_pinned,
            at: self.at,
        }
    }

    /// Its part of the list's total.
    pub fn counted(&self) -> u32 {
        if self.state.is_counted() {
            self.unread
        } else {
            0
        }
    }
}

/// The total of unread messages, which is also the badge.
pub fn total(list: &[Conversation]) -> u32 {
    list.iter().map(Conversation::counted).sum()
}

/// Where a list continues after a page that ended with the conversation `with`, which was at `place` and may have moved since.
pub fn index_after(list: &[Conversation], with: &str, place: Place) -> usize {
    let unmoved = list
        .iter()
        .position(|one| one.with == with && one.place() == place);
    match unmoved {
        Some(index) => index + 1,
        None => list.partition_point(|one| one.place() > place),
    }
}

/// Builds the entries of one account.
pub(super) struct Entries<'a> {
    pub account: AccountId,
    pub states: &'a States,
    pub bookmarks: HashMap<BareJid, Bookmarked>,
    pub ids: &'a StanzaIds,
    pub now: Timestamp,
}

impl Entries<'_> {
    /// The entry for a chat, or for a `room`. `last` is the end of the archive that the summary covers.
    pub fn build(
        &self,
        with: String,
        room: Option<&Room>,
        last: i64,
        mut summary: Summary,
    ) -> Option<Conversation> {
        let (at, latest) = summary.latest?;
        let owner = room.map_or(self.account, |room| room.id);
        let is_subscribed = room.is_some_and(|room| room.is_subscribed);
        let bookmark = self.bookmarks.get(with.as_str());
        let mut state = self
            .states
            .persistent_parts(&with, bookmark, is_subscribed, self.now);
        // The rooms of other servers are in the list only for their invitations and private messages.
        state.has_left &= room.is_some();
        let covers_latest = |id: &str| self.ids.decode(owner, id) >= Some(latest);
        self.states.complete(&with, &mut state, covers_latest);
        let deleted = self.states.deleted_up_to(&with, owner, self.ids);
        let start = deleted.max(room.map(|room| room.start));
        summary.mark_read(start.unwrap_or_default().0);
        if state.has_left {
            summary.unread.clear();
        }
        Some(Conversation {
            with,
            owner,
            last: Position(last),
            latest: Position(latest),
            at: Timestamp(at),
            shown: summary.current(latest),
            newest_unread: summary.unread.first().map(|one| summary.current(*one)),
            unread: (summary.unread.len() as u32).max(state.is_marked_unread.into()),
            state,
            is_subscribed,
            is_members_only: room.is_some_and(|room| room.is_members_only),
        })
    }
}
