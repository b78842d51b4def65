//! An entry of the conversation list, and the order of that list.
//!
//! An entry combines two sources. The `Summary` comes from an archive. It has the conversation's latest message, its unread
//! messages, and their corrections. The `State` comes from the user's stored choices (`States`) and bookmarks.
//!
//! Muting, pinning and leaving last until the user changes them. The marks "archived", "deleted" and "unread" last only until the
//! next message. Each is stored as the stanza-id of the archive's last row at that time, so a mark is in effect as long as no
//! message of the conversation is newer than that id.

use std::collections::HashMap;

use eider_storage::{AccountId, Position, Timestamp};

use super::cache::Summary;
use super::calls::CallOutcome;
use super::deleted::Deletions;
use super::group::Group;
use super::imported::ImportedMarks;
use super::notices::Notices;
use super::state::{Bookmarks, State, States};
use super::update::Room;
use crate::added_by::AddedBy;
use crate::messages::stanza_ids::StanzaIds;

/// The position of the latest message in an entry that has none.
const NO_MESSAGE: Position = Position(0);

/// A chat or a room. It has at least one message, except in the list with all groups.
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
    /// The time of the latest message, or else of the room's creation.
    pub at: Timestamp,
    /// The row that has the latest message as it now reads: its newest correction, or the message itself.
    pub shown: Position,
    /// The outcome of the latest message, if that is a call that no longer rings.
    pub call: Option<CallOutcome>,
    /// Like `shown`, for the newest unread message.
    pub newest_unread: Option<Position>,
    /// The number of unread messages, up to 100. It is at least 1 if the user has marked the conversation as unread.
    pub unread: u32,
    /// Whether it is a room in which an unread message mentions the user.
    pub is_mentioned: bool,
    /// The row with somebody's reaction to one of the user's messages, if that is newer than the latest message.
    pub reaction: Option<Position>,
    pub state: State,
    /// Whether it is a room to whose messages the account is subscribed.
    pub is_subscribed: bool,
    pub is_members_only: bool,
    /// Whether it is a room of which a user, who may be a stranger, has made the account a member.
    pub is_added_by_user: bool,
    /// Set for each room in the list with all groups.
    pub group: Option<Box<Group>>,
}

/// The sort key of the conversation list. The order is descending: pinned conversations first, and then the newest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub is_pinned: bool,
    pub at: Timestamp,
}

impl Conversation {
    pub fn has_message(&self) -> bool {
        self.latest != NO_MESSAGE
    }

    pub fn place(&self) -> Place {
        Place {
            is_pinned: self.state.is_pinned,
            at: self.at,
        }
    }

    /// Its share of the list's total. Conversations that are muted or left do not count.
    pub fn counted(&self) -> u32 {
        if self.state.is_counted() {
            self.unread
        } else {
            0
        }
    }
}

/// The total of unread messages, which is also the badge on the app's icon.
pub fn total(list: &[Conversation]) -> u32 {
    list.iter().map(Conversation::counted).sum()
}

/// The index at which the next page starts, after a page that ended with the conversation `with` at `place`.
///
/// If that conversation has moved since, for example because of a new message, the page starts where it used to be. Entries with
/// exactly the same place may then be repeated, but none is skipped.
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
    /// By the owner of the archive.
    pub deletions: HashMap<AccountId, Deletions>,
    /// The imported marks "archived" and "unread", by the owner of the archive.
    pub imported: HashMap<AccountId, ImportedMarks>,
    pub bookmarks: &'a Bookmarks,
    pub ids: &'a StanzaIds,
    pub now: Timestamp,
}

impl Entries<'_> {
    /// The entry for a chat, or for a `room`. `last` is the end of the archive that the summary covers. Returns `None` if the
    /// conversation has no message.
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
        // First read the choices that a new message does not end: muted, pinned and left.
        let mut state = self
            .states
            .persistent_parts(&with, bookmark, is_subscribed, self.now);
        // A remote room has no `room` here. It is in the list only for messages that look like a contact's, which must count
        // even if the user has left it.
        state.has_left &= room.is_some();
        // Then add the marks whose stanza-ids are not older than the latest message.
        let covers_latest = |id: &str| {
            let imported = || Some(self.imported.get(&owner)?.get(id)?.0);
            self.ids.decode(owner, id).or_else(imported) >= Some(latest)
        };
        self.states.complete(&with, &mut state, covers_latest);
        // Messages are never unread if the user has deleted them, or if they were sent before the user took part in the room
        // (`room.start`).
        let deleted = self.deletions.get(&owner).and_then(|all| all.up_to(&with));
        state.is_deleted = deleted >= Some(Position(latest));
        let start = deleted.max(room.map(|room| room.start));
        summary.mark_read(start.unwrap_or_default().0);
        if state.has_left {
            summary.unread.clear();
            summary.notices = Notices::default();
        }
        Some(Conversation {
            with,
            owner,
            last: Position(last),
            latest: Position(latest),
            at: Timestamp(at),
            shown: summary.current(latest),
            call: summary.call,
            // `unread` has the newest message first.
            newest_unread: summary.unread.first().map(|one| summary.current(*one)),
            unread: (summary.unread.len() as u32).max(state.is_marked_unread.into()),
            is_mentioned: summary.notices.mention.is_some(),
            reaction: summary.notices.reaction.map(Position),
            state,
            is_subscribed,
            is_members_only: room.is_some_and(|room| room.is_members_only),
            is_added_by_user: room.is_some_and(|room| room.group.added_by == Some(AddedBy::User)),
            group: None,
        })
    }

    /// The entry of a room in the list with all groups. It has no message if there is none, or if the user has deleted them.
    pub fn build_group(&self, room: &Room, last: i64, summary: Summary) -> Option<Conversation> {
        let summary = Summary {
            latest: summary.latest.or(Some((room.created_at.0, NO_MESSAGE.0))),
            ..summary
        };
        let mut entry = self.build(room.jid.clone(), Some(room), last, summary)?;
        if entry.state.is_deleted {
            (entry.latest, entry.shown, entry.reaction) = (NO_MESSAGE, NO_MESSAGE, None);
        }
        entry.group = Some(Box::new(room.group.clone()));
        Some(entry)
    }
}
