//! The model of each person's conversation list: its unread counts, the state of its entries, and the badge.
//!
//! A `ValueId` is the number of a test step, so it identifies a message and also serves as a time. Verdicts are ordered
//! `MustNot < May < Must`. `&` takes the lower and `|` the higher one, with `true` as `Must` and `false` as `MustNot`.
//! `must_if(c)` is `Must` if `c` holds, and otherwise `May`.

use std::ops::RangeInclusive;

use super::*;

/// What a person has chosen for one conversation. Each number is the step of the choice, or 0.
#[derive(Clone, Copy, Default)]
pub struct ChatSettings {
    pub is_muted: bool,
    pub is_pinned: bool,
    pub read: ValueId,
    pub marked_unread: ValueId,
    pub archived: ValueId,
    pub deleted: ValueId,
}

impl Message {
    /// The conversation in which `reader` sees this message, if any.
    pub fn conversation(&self, reader: Person) -> Option<Address> {
        match self.to {
            Address::Person(to) if to == reader => Some(Address::Person(self.author)),
            Address::Person(_) if self.author != reader => None,
            to => Some(to),
        }
    }
}

fn addresses() -> impl Iterator<Item = Address> {
    let rooms = (0..ROOMS).map(Address::Room);
    EVERYBODY.map(Address::Person).chain(rooms)
}

impl Model {
    pub fn settings_of(&self, person: Person, chat: Address) -> ChatSettings {
        let all = &self.accounts[person].chat_settings;
        all.get(&chat).copied().unwrap_or_default()
    }

    /// The messages of a conversation since a step, oldest first and without corrections.
    fn messages_after(&self, reader: Person, chat: Address, step: ValueId) -> Vec<ValueId> {
        let mut all = Vec::from_iter(self.messages.range(step + 1..));
        all.retain(|(_, message)| {
            message.conversation(reader) == Some(chat) && message.original.is_none()
        });
        all.into_iter().map(|(value, _)| *value).collect()
    }

    /// Whether a message is among those from which the reader's list is computed.
    fn is_considered(&self, reader: Person, value: ValueId) -> Verdict {
        let message = &self.messages[&value];
        match message.to {
            Address::Person(_) => message.receipts[reader].copy & must_if(!message.is_retracted),
            Address::Room(id) => self.is_in_list(reader, id, value),
        }
    }

    /// Whether a setting made at `step` still applies. The conversation's next message clears it.
    fn still_applies(&self, reader: Person, chat: Address, step: ValueId) -> Verdict {
        let later = self.messages_after(reader, chat, step);
        let is_ended = |value: &ValueId| self.is_considered(reader, *value) == Must;
        must_if(later.is_empty()) & (step > 0) & !later.iter().any(is_ended)
    }

    /// The lowest and the highest unread count that a conversation can have.
    fn unread(&self, reader: Person, chat: Address) -> RangeInclusive<u64> {
        let settings = self.settings_of(reader, chat);
        let mut start = settings.read.max(settings.deleted);
        // After the end of a subscription, the room may count as left. Another one then starts the count again.
        let mut sure_after = Some(0);
        if let Address::Room(id) = chat {
            let standing = self.rooms[id].people[reader];
            start = start.max(standing.since.unwrap_or_default());
            if self.accounts[reader].has_subscribed[id] {
                sure_after = standing.subscribed;
            }
        }
        // The tombstone of the reader's own correction looks like that of a reply.
        for (&value, message) in &self.messages {
            let is_own = message.author == reader && message.conversation(reader) == Some(chat);
            if is_own && message.original.is_some() && self.is_considered(reader, value) != Must {
                sure_after = sure_after.map(|step| step.max(value));
            }
        }
        let mut least = 0_u64;
        let mut most = 0_u64;
        for value in self.messages_after(reader, chat, start) {
            let verdict = self.is_considered(reader, value);
            if self.messages[&value].author == reader {
                // A reply that has been lost since may still mark the earlier messages as read.
                least = 0;
                most = if verdict == Must { 0 } else { most };
            } else {
                least += u64::from(verdict == Must && sure_after.is_some_and(|step| value > step));
                most += u64::from(verdict != MustNot);
            }
        }
        let is_marked = self.still_applies(reader, chat, settings.marked_unread) != MustNot;
        least.min(100)..=most.max(is_marked.into())
    }

    /// The lowest and the highest badge of a person's phone.
    pub fn badge(&self, reader: Person) -> RangeInclusive<u64> {
        let counted = addresses().filter(|chat| !self.settings_of(reader, *chat).is_muted);
        let counts = Vec::from_iter(counted.map(|chat| self.unread(reader, chat)));
        let least: u64 = counts.iter().map(|count| *count.start()).sum();
        least..=counts.iter().map(|count| *count.end()).sum()
    }
}

impl Life<'_> {
    /// Compares the entries that a host's token reads with the model, and describes the first difference.
    pub fn wrong_entry(&self, reader: Person, rows: &[String]) -> Option<String> {
        let model = &self.model;
        let parse = |row: &String| serde_json::from_str::<Value>(row).ok();
        let entries = Vec::from_iter(rows.iter().filter_map(parse));
        for chat in addresses() {
            if matches!(chat, Address::Room(id) if ROOM_HOST[id] != HOST[reader]) {
                continue;
            }
            let with = self.names.address(chat);
            let counts = model.unread(reader, chat);
            let Some(entry) = entries.iter().find(|entry| entry["with"] == with) else {
                if counts.contains(&0) {
                    continue;
                }
                return Some(format!("{} has no entry for {with}", NAME[reader]));
            };
            let settings = model.settings_of(reader, chat);
            let agrees = |flag: &str, verdict: Verdict| {
                verdict == May || entry["state"][flag] == (verdict == Must)
            };
            let is_right = counts.contains(&entry["unread"].as_u64().unwrap_or(u64::MAX))
                && agrees("muted", settings.is_muted.into())
                && agrees("pinned", settings.is_pinned.into())
                && agrees(
                    "archived",
                    model.still_applies(reader, chat, settings.archived),
                )
                && agrees(
                    "marked_unread",
                    model.still_applies(reader, chat, settings.marked_unread),
                );
            if !is_right {
                return Some(format!(
                    "{} should have {counts:?} unread: {entry}",
                    NAME[reader]
                ));
            }
        }
        None
    }
}
