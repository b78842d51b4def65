//! The model of each person's conversation list: its unread counts, the state of its entries, and the badge.
//!
//! A `ValueId` is the number of a test step, so it identifies a message and also serves as a time. A `Verdict` says whether
//! something must, may or must not hold, because the model cannot always tell. Verdicts are ordered `MustNot < May < Must`. `&`
//! takes the lower and `|` the higher one, with `true` as `Must` and `false` as `MustNot`. `must_if(c)` is `Must` if `c` holds,
//! and otherwise `May`.
//!
//! For the same reason, an unread count is a range. Its lower end counts the messages that are certainly unread, and its upper
//! end those that may be. A message is read if it precedes the step at which the reader marked the conversation as read or
//! deleted it, or if the reader has replied since. The badge is the sum over the conversations that are not muted.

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

    /// Whether a message is among those from which the reader's list is computed. A chat message is, if the reader has a stored
    /// `copy` of it; after a retraction, that is no longer certain. A room's message is, if the room is in the list and the
    /// reader may read the message in its archive.
    fn is_considered(&self, reader: Person, value: ValueId) -> Verdict {
        let message = &self.messages[&value];
        match message.to {
            Address::Person(_) => message.receipts[reader].copy & must_if(!message.is_retracted),
            Address::Room(id) => self.is_in_list(reader, id, value),
        }
    }

    /// Whether a setting made at `step` still applies. The conversation's next message clears it. So it must apply if there is no
    /// later message, and must not if a later one is certainly considered, or if it was never made (step 0).
    fn still_applies(&self, reader: Person, chat: Address, step: ValueId) -> Verdict {
        let later = self.messages_after(reader, chat, step);
        let is_ended = |value: &ValueId| self.is_considered(reader, *value) == Must;
        must_if(later.is_empty()) & (step > 0) & !later.iter().any(is_ended)
    }

    /// The lowest and the highest unread count that a conversation can have.
    fn unread(&self, reader: Person, chat: Address) -> RangeInclusive<u64> {
        let settings = self.settings_of(reader, chat);
        let mut start = settings.read.max(settings.deleted);
        // Only messages after `start` can be unread. Only those after `sure_after` count towards the lower end, and none does if
        // it is `None`.
        let mut sure_after = Some(0);
        if let Address::Room(id) = chat {
            // `since` is the step at which the reader's membership or subscription began, and `subscribed` that of the current
            // subscription, if there is one.
            let standing = self.rooms[id].people[reader];
            start = start.max(standing.since.unwrap_or_default());
            // After the end of a subscription, the room may count as left, and then has no unread messages. Another subscription
            // starts the count again.
            if self.accounts[reader].has_subscribed[id] {
                sure_after = standing.subscribed;
            }
        }
        // A correction is not a reply, but a retracted message leaves a tombstone, and that of the reader's own correction looks
        // like that of a reply. It may therefore mark the earlier messages as read.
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
                // A reply marks the earlier messages as read. If it has been lost since, it may still do so or not, so only the
                // lower end is reset for certain.
                least = 0;
                most = if verdict == Must { 0 } else { most };
            } else {
                least += u64::from(verdict == Must && sure_after.is_some_and(|step| value > step));
                most += u64::from(verdict != MustNot);
            }
        }
        // The server counts up to 100, and reports at least 1 for a conversation that is marked as unread.
        let is_marked = self.still_applies(reader, chat, settings.marked_unread) != MustNot;
        least.min(100)..=most.max(is_marked.into())
    }

    /// The lowest and the highest badge of a person's phone.
    pub fn badge(&self, reader: Person) -> RangeInclusive<u64> {
        let counted = addresses().filter(|chat| !self.settings_of(reader, *chat).is_muted);
        let counts = Vec::from_iter(counted.map(|chat| self.unread(reader, chat)));
        let least: u64 = counts.iter().map(|count| *count.start()).sum();
        let most: u64 = counts.iter().map(|count| *count.end()).sum();
        least..=most + self.accounts[reader].link_notices
    }
}

impl Life<'_> {
    /// Compares the answer of `user-unread` with the model. A host's token learns nothing of the rooms of other hosts.
    pub fn wrong_unread(&self, reader: Person, answer: &str) -> Option<String> {
        let model = &self.model;
        let parsed = serde_json::from_str::<Value>(answer).unwrap_or_default();
        let result = &parsed["result"];
        let is_right = |id: RoomId| {
            let mut entries = result["rooms"].as_array().into_iter().flatten();
            let entry = entries.find(|entry| entry["room"] == self.names.room(id));
            let chat = Address::Room(id);
            if ROOM_HOST[id] != HOST[reader] || model.settings_of(reader, chat).is_muted {
                return entry.is_none();
            }
            let count = entry.and_then(|entry| entry["unread"].as_u64());
            model.unread(reader, chat).contains(&count.unwrap_or(0))
        };

        let most = *model.badge(reader).end();
        let is_total_right = result["unread"].as_u64().is_some_and(|all| all <= most);
        let is_wrong = !is_total_right || !(0..ROOMS).all(is_right);
        is_wrong.then(|| format!("{} has other counts: {answer}", NAME[reader]))
    }

    /// Compares the reader's list, as the HTTP API returns it to a token for the reader's host, with the model. Each of `rows` is
    /// one entry as JSON. Rooms of other hosts are not compared. Describes the first difference.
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
