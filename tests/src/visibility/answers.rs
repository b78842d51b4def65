//! Checks what an answer reveals besides values: counts, addresses and states.

use super::Route::*;
use super::*;

impl Life<'_> {
    /// Compares the parts of an answer with the model, and describes the first difference.
    pub fn wrong_answer(&self, reader: Person, route: Route, parts: &[String]) -> Option<String> {
        let rooms = &self.model.rooms;
        match route {
            ApiConversations => self.wrong_entry(reader, parts),
            ApiUnread => self.wrong_unread(reader, &parts[0]),
            RoomCount(room) => self.wrong_count(reader, room, &parts[0]),
            RoomArchive(room) | RoomSearch(room) | RoomFiles(room) | RoomChanges(room)
            | RoomReaders(room)
                if !rooms[room].shows_addresses_to(reader) =>
            {
                self.revealed_address(reader, parts)
            }
            Members(room) | Subscribers(room)
                if rooms[room].lists_members_to(reader) == MustNot =>
            {
                self.revealed_address(reader, parts)
            }
            Members(room) => self.missing_member(reader, room, &parts[0]),
            Groups => self.wrong_origin(reader, parts),
            Failures => self.unmarked_failure(reader, parts),
            _ => None,
        }
    }

    /// A search counts no message that the reader may not read.
    fn wrong_count(&self, reader: Person, room: RoomId, answer: &str) -> Option<String> {
        let model = &self.model;
        let mut least = 0;
        let mut most = 0;
        for (&value, message) in &model.messages {
            if message.to == Address::Room(room) {
                least += u64::from(model.expect(Sighting(reader, RoomSearch(room), value)) == Must);
                most += u64::from(model.may_read_archived(reader, room, value) != MustNot);
            }
        }

        // A refusal counts nothing.
        let count = between(answer, "<count>", &['<']).unwrap_or("0");
        let is_right = count
            .parse::<u64>()
            .is_ok_and(|n| (least..=most).contains(&n));
        (!is_right).then(|| format!("{} should count {least} to {most}: {answer}", NAME[reader]))
    }

    /// Describes an answer that has somebody else's address. Those in mentions do not count, because the author has written them.
    fn revealed_address(&self, reader: Person, parts: &[String]) -> Option<String> {
        let answer = parts.concat();
        let is_named = |one: &Person| {
            let jid = self.names.jid(*one);
            let mentions = answer.matches(&format!("xmpp:{jid}")).count();
            *one != reader && answer.matches(&jid).count() > mentions
        };
        let named = EVERYBODY.into_iter().find(is_named)?;
        let names = [NAME[reader], NAME[named]];
        Some(format!(
            "{} gets {}'s address: {answer}",
            names[0], names[1]
        ))
    }

    /// Encryption needs the complete list of members.
    fn missing_member(&self, reader: Person, id: RoomId, answer: &str) -> Option<String> {
        let room = &self.model.rooms[id];
        let is_due = (room.lists_members_to(reader) & self.model.admits(reader, id)) == Must;
        let is_missing = |one: &Person| {
            let is_member = room.people[*one].rank == Rank::Member;
            is_due && is_member && !answer.contains(&format!("jid='{}'", self.names.jid(*one)))
        };
        let missing = EVERYBODY.into_iter().find(is_missing)?;
        let names = [NAME[reader], NAME[missing]];
        Some(format!("{}'s list lacks {}: {answer}", names[0], names[1]))
    }

    /// An app joins unasked if an operator has added its user, and the administrator of another host is none.
    fn wrong_origin(&self, reader: Person, entries: &[String]) -> Option<String> {
        let is_recruited = |room: &RoomId| self.model.rooms[*room].people[reader].is_recruited;
        let is_wrong = |entry: &&String| {
            let mut rooms = (0..ROOMS).filter(is_recruited);
            rooms.any(|room| entry.contains(&format!("jid='{}'", self.names.room(room))))
                && entry.contains("added-by='operator'")
        };
        let entry = entries.iter().find(is_wrong)?;
        Some(format!("no operator has added {}: {entry}", NAME[reader]))
    }

    /// A device that finds a refused message in the archive must find the error too, or it shows the message as sent.
    fn unmarked_failure(&self, reader: Person, rows: &[String]) -> Option<String> {
        let is_unmarked = |value: &ValueId| {
            let id = format!("id='{}'", self.message_id(*value));
            let is_error = |row: &String| row.contains(&id) && row.contains("type='error'");
            let message = self.model.messages.get(value);
            message.is_some_and(|one| one.author == reader && one.has_failed)
                && !rows.iter().any(is_error)
        };
        let archived = self.names.values_in(&rows.concat());
        let value = archived.into_iter().find(is_unmarked)?;
        Some(format!(
            "the archive has the message of step {value} without its error"
        ))
    }
}
