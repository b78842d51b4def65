//! The stored form of an account's conversation list.
//!
//! It records which archive positions it covers, so every copy is valid, however old. Any member can therefore replace it
//! without a lock, and a lost write only repeats work.

use std::collections::HashMap;
use std::hash::BuildHasher as _;

use eider_storage::{AccountId, ArchiveHead, Position};
use foldhash::fast::FixedState;
use serde::{Deserialize, Serialize};

use super::UNREAD_MAX;
use super::calls::CallOutcome;
use super::notices::Notices;
use super::update::Room;

/// The first byte of the stored form. A list in another format is computed again.
const FORMAT: u8 = 6;
const MICROS_PER_DAY: i64 = 86_400_000_000;

/// The state of one conversation.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Summary {
    /// The time and position of the latest message.
    pub latest: Option<(i64, i64)>,
    /// The outcome of the latest message, if that is a call that no longer rings.
    pub call: Option<CallOutcome>,
    /// The positions of unread messages, newest first.
    pub unread: Vec<i64>,
    /// Pairs of positions: a message, and its newest correction (XEP-0308). Only the latest message and the newest unread one
    /// need an entry.
    pub edits: Vec<(i64, i64)>,
    pub notices: Notices,
    /// When the read position (XEP-0490) that `unread` takes into account was published.
    pub displayed_at: Option<i64>,
}

impl Summary {
    /// Adds the summary of older rows.
    pub fn append(&mut self, older: Summary) {
        if self.latest.is_none() {
            self.notices.reaction = older.notices.reaction;
            self.call = older.call;
        }
        self.notices.mention = self.notices.mention.or(older.notices.mention);
        self.latest = self.latest.or(older.latest);
        self.unread.extend(older.unread);
        self.unread.truncate(UNREAD_MAX);
        for edit in older.edits {
            if self.may_show(edit.0) {
                self.edits.push(edit);
            }
        }
    }

    /// Whether the list or a notification may show the message at this position.
    pub fn may_show(&self, position: i64) -> bool {
        self.latest.is_some_and(|(_, latest)| latest == position)
            || self.unread.first() == Some(&position)
    }

    /// The row that has the message at this position as it now reads.
    pub fn current(&self, position: i64) -> Position {
        let edit = self.edits.iter().find(|(message, _)| *message == position);
        Position(edit.map_or(position, |(_, edit)| *edit))
    }

    pub fn mark_read(&mut self, up_to: i64) {
        self.unread.retain(|position| *position > up_to);
        self.notices.mention = self.notices.mention.filter(|position| *position > up_to);
    }
}

/// The state of an archive when it was summarised.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SummarisedState {
    /// The newest position.
    pub last: i64,
    /// No row above this position has been deleted.
    floor: i64,
    /// The position of the next imported row. An import adds rows below `last`, so only this field shows it.
    next_imported: i64,
    /// In a room, the account may not read the rows up to this position.
    hidden_up_to: i64,
    /// A hash of the occupants that the account blocks.
    blocked: u64,
    /// The day of the summary, which forces a daily check for deleted rows. A restore or an import raises `floor` above existing
    /// rows, so their deletion does not change it.
    day: i64,
}

impl SummarisedState {
    pub fn new(head: &ArchiveHead) -> SummarisedState {
        SummarisedState {
            last: head.last.0,
            floor: head.floor.0,
            next_imported: head.next_imported.0,
            hidden_up_to: 0,
            blocked: 0,
            day: eider_base::clock::timestamp().0 / MICROS_PER_DAY,
        }
    }

    /// The head from which this state was taken.
    pub fn head(&self, owner: AccountId) -> ArchiveHead {
        ArchiveHead {
            owner,
            last: Position(self.last),
            floor: Position(self.floor),
            next_imported: Position(self.next_imported),
        }
    }

    pub fn of_room(head: &ArchiveHead, room: &Room) -> SummarisedState {
        SummarisedState {
            hidden_up_to: room.hidden_up_to.0,
            blocked: FixedState::default().hash_one(&room.blocked),
            ..SummarisedState::new(head)
        }
    }

    /// Whether a room has not changed, judging by the positions that were read with the account's list of rooms. They do not
    /// show imports, which only add older rows.
    pub fn is_current(&self, room: &Room) -> bool {
        let head = ArchiveHead {
            owner: room.id,
            last: room.last,
            floor: room.floor,
            next_imported: Position(self.next_imported),
        };
        *self == SummarisedState::of_room(&head, room)
    }

    /// Whether a summary from this state can be extended to `now`, because all newly visible rows are above `self.last`.
    pub fn precedes(&self, now: &SummarisedState) -> bool {
        self.last <= now.last
            && self.next_imported == now.next_imported
            && self.hidden_up_to == now.hidden_up_to
            && self.blocked == now.blocked
    }

    /// Whether a row that the summary refers to may have been deleted since.
    pub fn has_expired(&self, summary: &Summary, now: &SummarisedState) -> bool {
        let latest = summary.latest.map(|(_, position)| position);
        let oldest = summary.unread.last().copied().or(latest);
        (self.floor, self.day) != (now.floor, now.day)
            && oldest.is_some_and(|oldest| oldest <= now.floor)
    }
}

/// The summaries of all of an account's conversations.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Cache {
    /// The state of the account's own archive.
    pub covered: SummarisedState,
    /// One-to-one chats, by bare JID.
    pub chats: HashMap<String, Summary>,
    /// Rooms, by id, because a room's address can be reused.
    pub rooms: HashMap<i64, (SummarisedState, Summary)>,
    /// Whether the least recent chats are left out.
    pub is_truncated: bool,
}

impl Cache {
    /// The number of conversations.
    pub fn size(&self) -> usize {
        self.chats.len() + self.rooms.len()
    }

    pub fn decode(bytes: &[u8]) -> Option<Cache> {
        postcard::from_bytes(bytes.strip_prefix(&[FORMAT])?).ok()
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![FORMAT];
        postcard::to_extend(self, &mut bytes).expect("maps know their lengths");
        bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_read_back_only_in_its_own_format() {
        let notices = Notices {
            mention: Some(7),
            reaction: Some(9),
        };
        let summary = Summary {
            notices,
            ..Summary::default()
        };
        let cache = Cache {
            rooms: [(3, (SummarisedState::default(), summary))].into(),
            is_truncated: true,
            ..Cache::default()
        };
        let mut bytes = cache.encode();
        let decoded = Cache::decode(&bytes).unwrap();
        assert!(decoded.is_truncated);
        assert_eq!(decoded.rooms[&3].1.notices, notices);

        // Version 0.6.0 writes format 3, whose summaries have other fields.
        bytes[0] = 3;
        assert!(Cache::decode(&bytes).is_none());
    }
}
