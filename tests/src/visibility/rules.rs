//! The rules of the model. `docs/reference/who-sees-what.md` states them in plain sentences; change both together.
//!
//! A test plays random steps by six people, and after each step asks these rules what each person may see. Five people are on the
//! local hosts A and B, and one is on a remote server. Host A has a ban list and a shared group. Host B has a hook, erases
//! deleted messages, and can be isolated from A. The first person of each local host (`FIRST`) has a second session.
//!
//! Each rule yields a `Verdict`. `May` means that the manual leaves the outcome open, or that it depends on timing. Verdicts are
//! ordered `MustNot < May < Must`. `&` takes the lower and `|` the higher one, with `true` as `Must` and `false` as `MustNot`. So
//! `May & c` allows something only if `c` holds, and never requires it. `must_if(c)` is `Must` if `c` holds, and otherwise `May`,
//! so `& must_if(c)` drops a requirement unless `c` holds. `is_clear_cut` means that no special case, such as a block or a
//! contact policy, leaves the outcome open.
//!
//! A value is identified by the number of the step that wrote it, so values also serve as times, and `now` is the current step.
//! The routes that start with `Api` use a token for the reader's host, and `Card` is a vCard.
//!
//! A person's `Standing` in a room has their affiliation (`rank`), a verdict on whether they are an occupant (`occupancy`), the
//! time at which they `subscribed` with MUC/Sub, and the time `since` which they have been a member or a subscriber. They are
//! *inside* the room if they are an occupant or a subscriber. The room *bars* them if it does not exist, has banned them, or is
//! members-only and they are no member. `filtered` has the people whom the `room_join` filter refuses.
//!
//! When a message is sent, `send` records a `Receipt` for each person, which `expect` consults later. Its `copy` says whether the
//! person's own archive or offline messages have the message, or a mention of it. `live` is the delivery to an occupant, and
//! `push` the notification. `due_by` is the route by which it must arrive as soon as the person is online. A message with an
//! `original` is a correction of that value.

use super::Route::*;
use super::*;

/// Between two addresses.
impl Model {
    /// Whether the person's contact policy forbids contact with this host. The policy `server` allows both local hosts, and
    /// `host` only the person's own.
    fn excludes(&self, person: Person, host: Host) -> bool {
        match self.accounts[person].policy {
            Some("server") => host == Host::Remote,
            Some(_) => host != HOST[person],
            None => false,
        }
    }

    pub fn blocks(&self, person: Person, address: Address) -> bool {
        let is_on = !self.without_blocking[HOST[person] as usize];
        is_on && self.accounts[person].blocked.contains(&address)
    }

    pub fn policy_separates(&self, one: Person, other: Person) -> bool {
        self.excludes(one, HOST[other]) || self.excludes(other, HOST[one])
    }

    fn reaches_host(&self, person: Person, host: Host) -> bool {
        let crosses = HOST[person] != host && is_local(person) && host != Host::Remote;
        !(self.is_isolated && crosses || self.excludes(person, host))
    }

    /// Whether two people can reach each other. Every rule applies in both directions.
    pub fn reaches(&self, one: Person, other: Person) -> bool {
        let blocks = |one, other| self.blocks(one, Address::Person(other));
        let is_open = self.reaches_host(one, HOST[other]) && self.reaches_host(other, HOST[one]);
        is_open && !blocks(one, other) && !blocks(other, one)
    }

    pub fn reaches_room(&self, person: Person, room: RoomId) -> bool {
        self.reaches_host(person, ROOM_HOST[room]) && !self.blocks(person, Address::Room(room))
    }

    pub fn share_group(&self, one: Person, other: Person) -> bool {
        self.accounts[one].is_in_group && self.accounts[other].is_in_group
    }
}

/// In a room.
impl Model {
    /// Whether the person is on a ban list that applies to this room.
    pub fn is_listed(&self, person: Person, room: RoomId) -> bool {
        ROOM_HOST[room] == Host::A && self.listed[person]
    }

    fn owners_exclude(&self, person: Person, room: RoomId) -> bool {
        let is_owner = |one: &Person| self.rooms[room].people[*one].rank == Rank::Owner;
        let mut owners = EVERYBODY.filter(is_owner).peekable();
        owners.peek().is_some() && owners.all(|owner| self.excludes(owner, HOST[person]))
    }

    /// Whether a contact policy stands between a person and an occupant, or all owners.
    pub fn has_policy_conflict(&self, person: Person, room: RoomId) -> bool {
        let mut occupants =
            EVERYBODY.filter(|one| self.rooms[room].people[*one].occupancy != MustNot);
        occupants.any(|one| self.policy_separates(person, one)) || self.owners_exclude(person, room)
    }

    /// Whether `occupant` has to leave when `newcomer` joins.
    fn makes_way(&self, occupant: Person, newcomer: Person, id: RoomId) -> bool {
        let is_member = |person: Person| self.rooms[id].rank(person) >= Rank::Member;
        self.policy_separates(occupant, newcomer) && is_member(newcomer) && !is_member(occupant)
    }

    /// Whether a contact policy can remove an occupant without a join: at the room's next check, or when a subscriber writes.
    pub fn may_lose_place(&self, person: Person, id: RoomId) -> bool {
        let is_cause = |(other, standing): (Person, &Standing)| {
            (standing.occupancy != MustNot && self.excludes(person, HOST[other]))
                || (standing.subscribed.is_some() && self.makes_way(person, other, id))
        };
        self.owners_exclude(person, id) || self.rooms[id].people.iter().enumerate().any(is_cause)
    }

    /// Whether the contact policies between a person and the occupants let the person join.
    pub fn finds_place(&self, person: Person, id: RoomId) -> Verdict {
        let people = &self.rooms[id].people;
        let is_kept_out = EVERYBODY
            .filter(|one| self.policy_separates(person, *one) && !self.makes_way(*one, person, id))
            .fold(MustNot, |verdict, one| verdict | people[one].occupancy);
        !is_kept_out | people[person].occupancy
    }

    /// Removes the occupants who make way for a join. They may also have left for one that is then refused for its nickname.
    pub fn make_way_for(&mut self, newcomer: Person, id: RoomId, is_accepted: bool) {
        let has_arrived = is_accepted && self.rooms[id].people[newcomer].occupancy == MustNot;
        for person in EVERYBODY {
            if self.makes_way(person, newcomer, id)
                && self.rooms[id].people[person].occupancy == Must
            {
                self.rooms[id].people[person].occupancy = May & !has_arrived;
            }
        }
    }

    /// Whether the room deals with a person at all. This is part of every decision on entering, reading and writing.
    pub fn admits(&self, person: Person, id: RoomId) -> Verdict {
        let room = &self.rooms[id];
        // If the policies of all owners exclude the person, only somebody who is already an occupant may stay.
        let by_owners = (May & room.people[person].occupancy) | !self.owners_exclude(person, id);
        let is_welcome = !room.bars(person) && !self.is_listed(person, id);
        by_owners & is_welcome & self.reaches_room(person, id)
    }

    /// Whether a person can join or subscribe, whoever else is in the room.
    pub fn may_enter(&self, person: Person, id: RoomId, knows_password: bool) -> Verdict {
        let room = &self.rooms[id];
        let by_password = room.is_inside(person) | room.password.is_none() | knows_password;
        let is_clear_cut = room.people[person].occupancy != May;
        self.admits(person, id) & by_password & !self.filtered[person] & must_if(is_clear_cut)
    }

    pub fn may_write(&self, person: Person, id: RoomId) -> Verdict {
        let has_voice = self.rooms[id].is_inside(person) & self.rooms[id].people[person].voice;
        self.admits(person, id) & has_voice & must_if(!self.has_policy_conflict(person, id))
    }

    /// An occupant needs no voice for a retraction, but it must then remove a message.
    pub fn may_retract(&self, person: Person, id: RoomId) -> Verdict {
        let without_voice = May & self.admits(person, id) & self.rooms[id].is_inside(person);
        self.may_write(person, id) | without_voice
    }

    /// Whether a user may make somebody a member, or invite them.
    pub fn may_add(&self, who: Person, whom: Person, id: RoomId) -> Verdict {
        let is_blocked = is_local(whom) && self.blocks(whom, Address::Person(who));
        let is_refused = is_blocked || self.policy_separates(who, whom);
        // Somebody who has come to the room voluntarily can always be made a member.
        let has_come = self.rooms[id].is_inside(whom) | self.rooms[id].people[whom].has_registered;
        let is_clear_cut = self.reaches(who, whom) && self.reaches_room(whom, id);
        must_if(is_clear_cut)
            & (has_come | !is_refused)
            & !(self.filtered[who] || self.filtered[whom])
    }

    /// The one decision on reading: for the archive, search, push, mentions, MUC/Sub and the conversation list.
    fn may_read(&self, person: Person, id: RoomId) -> Verdict {
        let room = &self.rooms[id];
        let has_log = !room.has_no_public_log || room.rank(person) >= Rank::Member;
        let needs_password = room.password.is_some() && room.rank(person) != Rank::Owner;
        self.admits(person, id) & (room.is_inside(person) | (has_log && !needs_password))
    }

    /// Whether a person can read a message in the room's archive.
    pub fn may_read_archived(&self, person: Person, id: RoomId, value: ValueId) -> Verdict {
        let room = &self.rooms[id];
        // A room that hides its history shows only the messages since the person, or their domain, began to take part. If both
        // have a start, a message between the two may be shown or not.
        let standings = [room.people[person], room.domains[HOST[person] as usize]];
        let starts = || standings.iter().filter_map(|standing| standing.since);
        let is_later = |start| value > start;
        let shown =
            (must_if(starts().all(is_later)) & starts().any(is_later)) | !room.hides_history;
        let message = &self.messages[&value];
        let shown = shown | room.shows_as_public(value, &message.past);
        let shown = shown & room.shows_past(person, &message.past);
        // A room without an archive has only a short history, for those who take part.
        let takes_part = room.is_inside(person) | (room.rank(person) >= Rank::Member);
        let is_archived = !message.past.written_behind.contains(&Barrier::NoArchive);
        let stored = must_if(is_archived) & ((May & takes_part) | !room.has_no_archive);
        self.may_read(person, id) & shown & stored & message.is_in_room
    }
}

/// When a message is sent.
impl Model {
    /// Records a message, and decides who gets it.
    pub fn send(&mut self, mut message: Message) {
        let author = message.author;
        let is_new = message.original.is_none();
        let is_from_b = HOST[author] == Host::B;
        match message.to {
            Address::Person(to) => {
                let arrives = must_if(self.is_enabled(to)) & self.exists(to);
                let arrives = arrives & self.reaches(author, to);
                let receipts = &mut message.receipts;
                // The author's archive may keep even a message that does not arrive.
                receipts[author].copy = arrives | May;
                receipts[to].copy = arrives;
                let is_muted = self.settings_of(to, Address::Person(author)).is_muted;
                receipts[to].push = arrives & must_if(is_new) & !is_muted & self.is_enabled(to);
                let is_delivered = !self.is_bot(to) || self.is_online(to);
                receipts[to].due_by = (arrives == Must && is_delivered).then_some(Delivery);
                receipts[to].bot_hook = arrives & self.is_bot(to) & self.is_enabled(to);
                // The hook gets the messages from and to host B. It may also get one from B that does not arrive.
                message.hook = (arrives | (May & is_from_b)) & (is_from_b || HOST[to] == Host::B);
            }
            Address::Room(room) if message.is_in_room => {
                message.past = self.rooms[room].present();
                // The hook must get the messages of B's rooms. It may get those that B's people write or are mentioned in.
                message.hook = (May & is_from_b) | (ROOM_HOST[room] == Host::B);
                for person in EVERYBODY {
                    let receipt = self.receipt_of(person, room, &message);
                    message.hook = message.hook | (receipt.copy & (HOST[person] == Host::B));
                    message.receipts[person] = receipt;
                }
            }
            Address::Room(_) => {}
        }
        self.messages.insert(self.now, message);
    }

    /// How one person gets a message that a room has accepted.
    fn receipt_of(&self, person: Person, id: RoomId, message: &Message) -> Receipt {
        let room = &self.rooms[id];
        let author = message.author;
        let standing = room.people[person];

        let is_subscribed = standing.subscribed.is_some();
        let is_member = standing.rank >= Rank::Member;
        let is_clear_cut = self.reaches(person, author) && self.is_enabled(person);
        let reads = self.may_read(person, id) & self.exists(person) & must_if(is_clear_cut);
        let is_known = standing.has_nickname | is_member;
        // Policies need not stop what an administrator sends in somebody's name.
        let is_exempt = May & message.is_by_admin;
        let by_policy = is_exempt | !self.policy_separates(person, author);
        let mention = reads & is_known & message.mentions_everybody & by_policy;
        // A mention is required only if the test can wait for it. For a local person, a later ping shows that it has been
        // handled. No ping can follow a mention to a remote server, so a remote person must be online to receive it.
        let has_backlog = is_local(person) && !self.is_bot(person);
        let is_awaited = person != author && (has_backlog || self.is_online(person));
        let (due_by, is_required) = match is_subscribed {
            true => (Subscription, reads == Must),
            false => (Mention, mention == Must && is_awaited),
        };
        let wakes = self.wakes(person, id, message);
        let push = reads & (is_known | room.is_inside(person)) & wakes & self.is_enabled(person);
        // The end of a subscription can count as leaving the room, so a former subscriber need not be notified.
        let push = push & must_if(is_subscribed || !self.accounts[person].has_subscribed[id]);
        let push = push & (is_exempt | !self.excludes(person, HOST[author]));
        Receipt {
            copy: mention & May,
            kept: MustNot,
            bot_hook: mention & May & self.is_bot(person),
            live: standing.occupancy & self.reaches_room(person, id) & by_policy,
            push: push & must_if(message.original.is_none() && !room.has_no_archive),
            due_by: (is_required && standing.occupancy == MustNot).then_some(due_by),
        }
    }

    /// Whether a room's message notifies a person who may read it.
    fn wakes(&self, person: Person, id: RoomId, message: &Message) -> bool {
        let room = &self.rooms[id];
        let wants_all = room.people[person].subscribed.is_some() || room.is_members_only;
        let is_muted = self.settings_of(person, message.to).is_muted;
        person != message.author && !is_muted && (wants_all || message.mentions_everybody)
    }

    /// Allows additional push notifications after a step. A notification can show the newest unread message instead of its own,
    /// so any message in a person's conversation list may be shown, if it would notify that person now.
    pub fn allow_late_pushes(&mut self) {
        let mut allowed = Vec::new();
        for (&value, message) in &self.messages {
            let would_notify = |person: Person| match message.to {
                Address::Person(to) => {
                    to == person
                        && !self
                            .settings_of(to, Address::Person(message.author))
                            .is_muted
                }
                Address::Room(id) => self.wakes(person, id, message),
            };
            let is_allowed = |person: &Person| {
                would_notify(*person)
                    && self.is_enabled(*person)
                    && !self.excludes(*person, HOST[message.author])
                    && self.expect(Sighting(*person, Conversations, value)) != MustNot
            };
            allowed.extend(LOCALS.filter(is_allowed).map(|person| (value, person)));
        }
        for (value, person) in allowed {
            if let Some(message) = self.messages.get_mut(&value) {
                message.receipts[person].push = message.receipts[person].push | May;
            }
        }
    }

    /// Records the retraction of a chat message and its corrections. Both people must lose them if their archive certainly had
    /// the named version and the retraction arrives. Otherwise they may keep it or not.
    pub fn retract_chat(&mut self, version: ValueId, to: Person) {
        let target = self.messages[&version].original.unwrap_or(version);
        let author = self.messages[&target].author;
        let before = self.messages[&version].receipts;
        let arrives = self.reaches(author, to) && self.is_enabled(to);
        let all = self.messages.iter_mut();
        for (_, message) in
            all.filter(|(value, message)| **value == target || message.original == Some(target))
        {
            message.is_retracted = true;
            for person in [author, to] {
                let is_certain = arrives && before[person].copy == Must;
                message.receipts[person].delete(HOST[person], is_certain);
            }
        }
    }

    /// Records that a person has deleted their own copy of a chat.
    pub fn delete_chat(&mut self, person: Person, other: Person) {
        for message in self.messages.values_mut() {
            if message.conversation(person) == Some(Address::Person(other)) {
                message.receipts[person].delete(HOST[person], true);
            }
        }
    }
}

/// When somebody reads.
impl Model {
    /// Every value, as this person would see it by this route.
    pub fn sightings(&self, reader: Person, route: Route) -> impl Iterator<Item = Sighting> {
        let values = self.messages.keys().chain(self.profiles.keys());
        let values = values.chain(self.room_values.keys());
        values.map(move |value| Sighting(reader, route, *value))
    }

    /// Whether a value appears if this person reads by this route now.
    pub fn expect(&self, Sighting(reader, route, value): Sighting) -> Verdict {
        if route == Selection {
            return self.expect(Sighting(reader, Conversations, value));
        }
        if let Some(value) = self.room_values.get(&value) {
            return self.expect_room_value(reader, route, value);
        }
        if route == Groups {
            return self.expect(Sighting(reader, Conversations, value));
        }
        let Some(message) = self.messages.get(&value) else {
            return self.expect_profile(reader, route, value);
        };
        let receipt = message.receipts[reader];
        let is_latest = || self.is_latest(value, reader);
        let is_open = |to| self.reaches(message.author, to);
        let by = |archive| self.expect(Sighting(reader, archive, value));
        let verdict = match (route, message.to) {
            (Changes, _) => by(Archive) & must_if(message.original.is_some()),
            (RoomChanges(room), _) => by(RoomArchive(room)) & must_if(message.original.is_some()),
            (Files, _) => by(Archive) & must_if(message.has_file),
            (RoomFiles(room), _) => by(RoomArchive(room)) & must_if(message.has_file),
            (RoomReaders(room), _) => by(RoomArchive(room)),
            (Failures, _) => by(Archive),
            (ApiStatus, _) => self.expect_status(reader, value),
            (Hook, _) => message.hook,
            (BotHook, _) => receipt.bot_hook,
            // A waiting notification can still show a text that the archives have lost. It is required only for the latest
            // message, and only if no step since then can have replaced or cancelled it (`push_replaced_at`).
            (Push, _) => receipt.push & must_if(value > self.push_replaced_at && is_latest()),
            // An error can quote the stanza that caused it.
            (OtherStanza, _) => May & (reader == message.author && value == self.now),
            (Archive | Search | Export | Download, _) => receipt.copy,
            (ApiArchive, _) => receipt.copy | receipt.kept,
            (_, Address::Room(room)) => self.expect_in_room(reader, route, value, room),
            (_, Address::Person(to)) => match route {
                Delivery => receipt.copy & must_if(receipt.due_by == Some(route) && is_open(to)),
                Carbons => receipt.copy & must_if(value == self.now && FIRST.contains(&reader)),
                Conversations | ApiConversations => {
                    receipt.copy & must_if(is_open(to) && is_latest())
                }
                _ => MustNot,
            },
        };
        verdict & self.survives_deletion(reader, route, value)
    }

    /// Whether the token of the reader's host learns of a message if it asks for its status in the reader's name. It asks only
    /// for the newest one.
    fn expect_status(&self, reader: Person, value: ValueId) -> Verdict {
        let message = &self.messages[&value];
        let is_asked = self.messages.range(value + 1..).next().is_none();
        match message.to {
            _ if !is_asked => MustNot,
            Address::Room(id) => May & (reader == message.author || HOST[reader] == ROOM_HOST[id]),
            Address::Person(to) => {
                (message.receipts[reader].copy | May) & (reader == message.author || reader == to)
            }
        }
    }

    /// Whether a message is still shown by this route if the reader has deleted its conversation. That only hides a room.
    fn survives_deletion(&self, reader: Person, route: Route, value: ValueId) -> Verdict {
        let message = &self.messages[&value];
        let chat = message.conversation(reader);
        // `deleted` is the step at which the reader last deleted the conversation, or 0.
        let deleted = chat.map_or(0, |chat| self.settings_of(reader, chat).deleted);
        match (route, message.to) {
            _ if value > deleted => Must,
            (Conversations | ApiConversations, _) => MustNot,
            // In a cluster, the member that serves the room learns of the deletion a moment later.
            (RoomArchive(_) | RoomSearch(_), _) => May & (deleted == self.now),
            _ => Must,
        }
    }

    /// Whether a message is the newest of its conversation, and neither a correction nor retracted.
    fn is_latest(&self, value: ValueId, reader: Person) -> bool {
        let conversation = |message: &Message| match message.to {
            Address::Person(to) if to == reader => Address::Person(message.author),
            to => to,
        };
        let message = &self.messages[&value];
        let mut later = self.messages.range(value + 1..);
        let is_newest = later.all(|(_, other)| conversation(other) != conversation(message));
        is_newest && message.original.is_none() && !message.is_retracted
    }

    fn expect_in_room(&self, reader: Person, route: Route, value: ValueId, id: RoomId) -> Verdict {
        let message = &self.messages[&value];
        let room = &self.rooms[id];
        let receipt = message.receipts[reader];
        let standing = room.people[reader];
        let archived = self.may_read_archived(reader, id, value);
        let is_clear_cut = self.reaches(reader, message.author);
        let is_separated = self.policy_separates(reader, message.author) && !message.is_by_admin;
        let is_due = receipt.due_by == Some(route) && is_clear_cut;
        let is_own_host = HOST[reader] == ROOM_HOST[id];
        match route {
            Occupant => receipt.live & (value == self.now),
            History => {
                let is_kept = match value > room.history_set_at {
                    true => Must & !room.sends_no_history,
                    false => May,
                };
                archived & is_kept & (self.joined[reader] == Some(id)) & must_if(is_clear_cut)
            }
            Mention => receipt.copy | (archived & is_due),
            Subscription if is_separated => MustNot,
            Subscription => {
                archived & standing.subscribed.is_some_and(|at| value > at) & must_if(is_due)
            }
            RoomArchive(read) | RoomSearch(read) => archived & (read == id) & !room.has_no_archive,
            ApiRoom(read) => {
                must_if(self.is_archived(value)) & (read == id) & message.is_in_room & is_own_host
            }
            ApiConversations if !is_own_host => MustNot,
            // To a remote server, a mention notification is a message like any other.
            Conversations if !is_local(reader) => receipt.copy,
            Conversations | ApiConversations => {
                self.is_in_list(reader, id, value) & must_if(self.is_latest(value, reader))
            }
            _ => MustNot,
        }
    }

    /// Whether a room's message was written with the archive on, and that is on now.
    pub fn is_archived(&self, value: ValueId) -> bool {
        let message = &self.messages[&value];
        let is_off = matches!(message.to, Address::Room(id) if self.rooms[id].has_no_archive);
        !is_off && !message.past.written_behind.contains(&Barrier::NoArchive)
    }

    /// Whether a room is in the reader's conversation list, and this message is considered there.
    pub fn is_in_list(&self, reader: Person, id: RoomId, value: ValueId) -> Verdict {
        self.lists_room(reader, id) & self.may_read_archived(reader, id, value)
    }

    /// Whether a room is among the reader's groups.
    pub fn lists_room(&self, reader: Person, id: RoomId) -> Verdict {
        let room = &self.rooms[id];
        let standing = room.people[reader];
        // A member through their domain may have the room in the list. Their own membership or subscription requires it.
        let listed = (May & (room.rank(reader) >= Rank::Member)) | standing.since.is_some();
        // The list belongs to the account and not to a session. So a room with a password is there only for a
        // subscriber or an owner, and being an occupant is not enough.
        let needs_occupancy = room.password.is_some()
            && standing.subscribed.is_none()
            && standing.rank != Rank::Owner;
        self.may_read(reader, id) & listed & !needs_occupancy
    }

    /// Whether a value of a profile appears. `stored` says that the server has it, `served` that the reader can also reach its
    /// owner, and `published` that the access model of its PEP node allows the reader too.
    fn expect_profile(&self, reader: Person, route: Route, value: ValueId) -> Verdict {
        let Some(profile) = self.profiles.get(&value) else {
            return MustNot;
        };
        let owner = profile.owner;
        let field = profile.field;
        let account = &self.accounts[owner];
        let is_own = reader == owner;
        // The PEP node with the avatars' data may keep earlier ones, but not those of a removed account with the same name.
        let is_kept = field == Field::Avatar && self.exists(owner) && value > account.created;
        let stored = (May & is_kept) | profile.is_current;
        let served = stored & self.reaches(reader, owner) & must_if(self.is_enabled(owner));
        let is_contact = account.approved[reader] | is_own | self.share_group(owner, reader);
        let published = match account.access.get(&field) {
            Some(&"open") => served,
            Some(&"presence") => served & is_contact,
            _ => served & is_own,
        };
        match (route, field) {
            (Card(of), _) if of != owner => MustNot,
            (Card(_), Field::Note) => served,
            // `is_in_card` means that the avatar has always been open to everybody.
            (Card(_), Field::Avatar) => published & must_if(profile.is_in_card),
            (Card(_), Field::Name | Field::Email) if HOST[reader] == HOST[owner] => served,
            (Card(_), Field::Name | Field::Email) => served & is_contact,
            (Conversations | ApiConversations, Field::Name) => {
                May & self.expect_profile(reader, Card(owner), value)
            }
            (NameList, Field::Name) => {
                self.expect_profile(reader, Card(owner), value) & is_local(reader)
            }
            (Push, Field::Name) => May & profile.past_readers.contains(&reader),
            // The roster names the members of a shared group, even blocked ones. Contacts can get the name as a nickname event.
            (OtherStanza | Export | Download, Field::Name) => {
                May & (is_contact | (HOST[reader] == HOST[owner]))
            }
            (Pep(of, node), _) => published & (of == owner && node == field),
            (OtherStanza, Field::Avatar | Field::Diary) => published & May,
            (Nodes(host), _) if host != HOST[owner] => MustNot,
            (Nodes(host), Field::OpenNode) => stored & self.reaches_host(reader, host),
            (Nodes(host), Field::PrivateNode) => {
                stored & ((May & (self.is_admin[reader] && HOST[reader] == host)) | is_own)
            }
            (Export | Download, Field::Note | Field::Avatar | Field::Diary) => stored & is_own,
            (Export | Download, _) => stored & is_own & May,
            _ => MustNot,
        }
    }
}
