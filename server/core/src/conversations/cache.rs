//! The stored form of an account's conversation list.
//!
//! It records which archive positions it covers, so every copy is valid, however old. Any member can therefore replace it
//! without a lock, and a lost write only repeats work.

use std::collections::HashMap;

use eider_storage::ArchiveHead;
use serde::{Deserialize, Serialize};

use super::UNREAD_MAX;

/// The first byte of the stored form. A list in another format is computed again.
const FORMAT: u8 = 1;
const MICROS_PER_DAY: i64 = 86_400_000_000;

/// The state of one conversation.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Summary {
    /// The time and position of the latest message.
    pub latest: Option<(i64, i64)>,
    /// The positions of unread messages, newest first.
    pub unread: Vec<i64>,
}

impl Summary {
    /// Adds the summary of older rows.
    pub fn append(&mut self, older: Summary) {
        self.latest = self.latest.or(older.latest);
        self.unread.extend(older.unread);
        self.unread.truncate(UNREAD_MAX);
    }

    pub fn mark_read(&mut self, up_to: i64) {
        self.unread.retain(|position| *position > up_to);
    }
}

/// The state of an archive when it was summarised.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Covered {
    pub last: i64,
    floor: i64,
    next_imported: i64,
    hidden_up_to: i64,
    /// The day of the summary, which forces a daily check for deleted rows. A restore or an import raises `floor` above existing
    /// rows, so their deletion does not change it.
    day: i64,
}

impl Covered {
    pub fn new(head: &ArchiveHead, hidden_up_to: i64) -> Covered {
        Covered {
            last: head.last.0,
            floor: head.floor.0,
            next_imported: head.next_imported.0,
            hidden_up_to,
            day: eider_base::clock::timestamp().0 / MICROS_PER_DAY,
        }
    }

    /// Whether all rows that the account can newly see are above `self.last`.
    pub fn precedes(&self, now: &Covered) -> bool {
        self.last <= now.last
            && self.next_imported == now.next_imported
            && self.hidden_up_to == now.hidden_up_to
    }

    /// Whether a row that the summary refers to may have been deleted since.
    pub fn has_expired(&self, summary: &Summary, now: &Covered) -> bool {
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
    pub covered: Covered,
    /// One-to-one chats, by bare JID.
    pub chats: HashMap<String, Summary>,
    /// Rooms, by id, because a room's address can be reused.
    pub rooms: HashMap<i64, (Covered, Summary)>,
}

impl Cache {
    pub fn decode(bytes: &[u8]) -> Option<Cache> {
        postcard::from_bytes(bytes.strip_prefix(&[FORMAT])?).ok()
    }

    pub fn encode(&self) -> Vec<u8> {
        postcard::to_extend(self, vec![FORMAT]).expect("maps know their lengths")
    }
}
