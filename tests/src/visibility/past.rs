//! The rule that an audience never grows backwards: a room that is opened shows outsiders nothing that was written before.
//!
//! An *outsider* is somebody who is no member, admin or owner, neither in person nor through their domain. A *barrier* is a
//! setting that keeps outsiders from reading. This file also has the values of a room that are not messages.

use super::Route::*;
use super::*;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Barrier {
    MembersOnly,
    Password,
    NoPublicLog,
    NoArchive,
    /// The room has no archive, and sends no history on joining either.
    NoHistory,
    HiddenHistory,
}

/// What has happened to a value's room since the value was written.
#[derive(Clone, Default)]
pub struct Past {
    /// The barriers that kept outsiders from it when it was written.
    pub written_behind: BTreeSet<Barrier>,
    /// The barriers that the room has lifted since.
    lifted: BTreeSet<Barrier>,
    /// Who could read it at some time. It is no leak if they still can.
    pub readers: BTreeSet<Person>,
}

/// A room's subject, or the data that a backend has attached to it.
pub struct RoomValue {
    pub room: RoomId,
    pub is_subject: bool,
    /// False once it is replaced, or its room is destroyed.
    pub is_current: bool,
    pub past: Past,
}

impl Room {
    pub fn has(&self, barrier: Barrier) -> bool {
        match barrier {
            Barrier::MembersOnly => self.is_members_only,
            Barrier::Password => self.password.is_some(),
            Barrier::NoPublicLog => self.has_no_public_log,
            Barrier::NoArchive => self.has_no_archive,
            Barrier::NoHistory => self.has_no_archive && self.sends_no_history,
            Barrier::HiddenHistory => self.hides_history,
        }
    }

    /// Whether it is a group of `/chat` that has become public.
    fn is_public_group(&self) -> bool {
        self.opens_history_since.is_some() && !self.is_members_only
    }

    /// The past of a value that is written now.
    pub fn present(&self) -> Past {
        use Barrier::{HiddenHistory, MembersOnly, NoArchive, NoHistory, NoPublicLog, Password};
        let mut written_behind = BTreeSet::from([
            MembersOnly,
            Password,
            NoPublicLog,
            NoArchive,
            NoHistory,
            HiddenHistory,
        ]);
        written_behind.retain(|barrier| self.has(*barrier));
        if self.is_public_group() {
            written_behind.remove(&HiddenHistory);
        }
        Past {
            written_behind,
            ..Past::default()
        }
    }

    /// Whether a value is still shown to a person after the barriers that the room has lifted. Only members are certain to keep
    /// it. An outsider must not get it if it was written behind such a barrier, unless they could read it before.
    pub fn shows_past(&self, person: Person, past: &Past) -> Verdict {
        if self.rank(person) >= Rank::Member {
            return Must;
        }

        let after = |barrier: &Barrier| {
            let is_known = past.readers.contains(&person) || !past.written_behind.contains(barrier);
            match barrier {
                // Joining has always shown what the public log did not.
                Barrier::NoPublicLog => self.is_inside(person) | (May & is_known),
                // Whoever knows a new password is as much inside as those who knew the old one.
                Barrier::Password => May & (is_known || self.password.is_some()),
                _ => May & is_known,
            }
        };
        past.lifted.iter().map(after).min().unwrap_or(Must)
    }

    /// Whether the room tells a person the addresses of the others, in its archive and its lists.
    pub fn shows_addresses_to(&self, person: Person) -> bool {
        self.shows_addresses || self.rank(person) >= Rank::Admin
    }

    /// Whether a person whom the room admits gets the addresses in its lists of members and subscribers.
    pub fn lists_members_to(&self, person: Person) -> Verdict {
        let as_stranger = May & !self.was_opened;
        (as_stranger | (self.rank(person) >= Rank::Member)) & self.shows_addresses_to(person)
    }

    /// Whether a group of `/chat` shows a message although it hides its history: it does if it was written in public.
    pub fn shows_as_public(&self, value: ValueId, past: &Past) -> Verdict {
        let is_later = self.opens_history_since.is_some_and(|since| value > since);
        let was_private = past.written_behind.contains(&Barrier::MembersOnly);
        must_if(is_later && past.lifted.is_empty()) & self.is_public_group() & !was_private
    }
}

impl Model {
    /// Records that a room has lifted a barrier.
    pub fn lift(&mut self, room: RoomId, barrier: Barrier) {
        self.rooms[room].has_protected_past = true;
        let messages = self.messages.values_mut();
        for message in messages.filter(|message| message.to == Address::Room(room)) {
            message.past.lifted.insert(barrier);
        }

        // The subject is not part of the history. Everybody who can join gets it.
        if matches!(barrier, Barrier::MembersOnly | Barrier::Password) {
            for value in self.room_values.values_mut().filter(|one| one.room == room) {
                value.past.lifted.insert(barrier);
            }

            let room = &mut self.rooms[room];
            room.was_opened |= room.people.iter().any(|one| one.rank >= Rank::Member);
        }
    }

    /// Records the value of the current step as a room's subject or data, in place of the earlier one.
    pub fn set_room_value(&mut self, room: RoomId, is_subject: bool) {
        for old in self.room_values.values_mut() {
            old.is_current &= old.room != room || old.is_subject != is_subject;
        }
        let value = RoomValue {
            room,
            is_subject,
            is_current: true,
            past: self.rooms[room].present(),
        };
        self.room_values.insert(self.now, value);
    }

    /// Adds those who can now read a room's value to its readers.
    pub fn record_room_readers(&mut self) {
        let mut readable = Vec::new();
        for person in EVERYBODY {
            for (&value, message) in &self.messages {
                if let Address::Room(id) = message.to
                    && (self.may_read_archived(person, id, value) | message.receipts[person].live)
                        != MustNot
                {
                    readable.push((value, person));
                }
            }
            for (&value, one) in &self.room_values {
                let room = &self.rooms[one.room];
                let takes_part = room.is_inside(person) | (room.rank(person) >= Rank::Member);
                if (takes_part & room.shows_past(person, &one.past)) != MustNot {
                    readable.push((value, person));
                }
            }
        }

        for (value, person) in readable {
            if let Some(message) = self.messages.get_mut(&value) {
                message.past.readers.insert(person);
            } else if let Some(one) = self.room_values.get_mut(&value) {
                one.past.readers.insert(person);
            }
        }
    }

    /// Whether a room's subject or data appears.
    pub fn expect_room_value(&self, reader: Person, route: Route, value: &RoomValue) -> Verdict {
        let id = value.room;
        let room = &self.rooms[id];
        if value.is_subject {
            let is_shown = room.is_inside(reader) & room.shows_past(reader, &value.past);
            return match route {
                Occupant | History | Subscription => May & is_shown & value.is_current,
                Hook => May,
                _ => MustNot,
            };
        }

        let is_listed = self.lists_room(reader, id) & is_local(reader) & value.is_current;
        let is_listed = is_listed & room.shows_past(reader, &value.past);
        match route {
            Groups => is_listed,
            Conversations => is_listed & May,
            ApiConversations => is_listed & May & (HOST[reader] == ROOM_HOST[id]),
            _ => MustNot,
        }
    }
}
