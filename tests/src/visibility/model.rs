//! The state of the model: what has happened in a life, as far as it decides who may see or do something. The steps change this
//! state, and `rules.rs` derives from it what the server must, may or must not do.
//!
//! A `ValueId` is the number of the step that wrote the value, and also serves as a time.
//!
//! People and rooms are indexes into arrays, and `HOST` gives each person's host. There are three hosts: the local hosts A and B,
//! and a remote server. `LOCALS` are the people on A and B.
//!
//! The model cannot know every fact, so many facts are a `Verdict` instead of a `bool`. Three expressions recur. `fact & May`
//! makes a certain fact uncertain, and leaves a false one false. `fact & must_if(condition)` does the same unless the condition
//! holds. `May & condition` is uncertain if the condition holds, and false otherwise.

use super::*;

/// Whether a value appears, a request succeeds or a fact holds. `&` takes the lower of two verdicts and `|` the higher. A `bool`
/// counts as `Must` or `MustNot`.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    #[default]
    MustNot,
    /// The manual leaves it open, or it depends on timing.
    May,
    Must,
}

impl From<bool> for Verdict {
    fn from(holds: bool) -> Verdict {
        if holds { Must } else { MustNot }
    }
}

impl<T: Into<Verdict>> std::ops::BitAnd<T> for Verdict {
    type Output = Verdict;
    fn bitand(self, other: T) -> Verdict {
        self.min(other.into())
    }
}

impl<T: Into<Verdict>> std::ops::BitOr<T> for Verdict {
    type Output = Verdict;
    fn bitor(self, other: T) -> Verdict {
        self.max(other.into())
    }
}

impl std::ops::Not for Verdict {
    type Output = Verdict;
    fn not(self) -> Verdict {
        match self {
            MustNot => Must,
            May => May,
            Must => MustNot,
        }
    }
}

/// "Must" if the condition holds, and otherwise "may".
pub fn must_if(condition: bool) -> Verdict {
    May | condition
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Status {
    #[default]
    Offline,
    Online,
    Disabled,
    Removed,
}

#[derive(Default)]
pub struct Account {
    pub status: Status,
    /// The step in which the name was given to this account, or 0 for the first account with this name.
    pub created: ValueId,
    /// The step in which it got its password, or 0. Each password has this number in it.
    pub password_since: ValueId,
    /// The contact policy, if it is `host` or `server`.
    pub policy: Option<&'static str>,
    pub blocked: BTreeSet<Address>,
    /// For each person, whether this account has approved their presence subscription.
    pub approved: [Verdict; PEOPLE],
    /// How many messages the server may have sent it about links that have admitted nobody.
    pub link_notices: u64,
    /// Whether it is in the shared group of host A.
    pub is_in_group: bool,
    /// The rooms that it has ever been subscribed to. The end of a subscription can count as leaving.
    pub has_subscribed: [bool; ROOMS],
    pub chat_settings: BTreeMap<Address, ChatSettings>,
    /// The access models of its PEP nodes.
    pub access: BTreeMap<Field, &'static str>,
}

/// An affiliation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    Outcast,
    #[default]
    None,
    Member,
    Admin,
    Owner,
}

/// A person's or a domain's relation to a room.
#[derive(Clone, Copy, Default)]
pub struct Standing {
    pub rank: Rank,
    /// Whether the person is an occupant. That is uncertain once host isolation, a policy or a block stands in the way.
    pub occupancy: Verdict,
    /// Whether the person may speak, if they are in the room.
    pub voice: Verdict,
    /// Whether the person's voice was revoked in a room that they join with voice.
    pub is_muted: Verdict,
    /// Whether a moderator has set `voice` for this visit of somebody without an affiliation.
    pub has_assigned_role: bool,
    /// Whether the room has reserved a nickname for the person.
    pub has_nickname: Verdict,
    /// Whether the person has registered with the room (XEP-0045 §7.10).
    pub has_registered: bool,
    /// When the person subscribed to the room (MUC/Sub), if they are subscribed.
    pub subscribed: Option<ValueId>,
    /// When the membership or the subscription began.
    pub since: Option<ValueId>,
    /// Whether the administrator of another host has begun the membership.
    pub is_recruited: bool,
    /// Whether the person was a member, admin or owner after the previous step.
    was_member: bool,
}

impl Standing {
    /// Changes the affiliation. Any change may free the reserved nickname, and a rank below member ends the subscription.
    pub fn set_rank(&mut self, rank: Rank) {
        self.rank = rank;
        // The manual does not say whether a mute outlasts a change of the affiliation.
        self.is_muted = self.is_muted & May;
        self.has_nickname = self.has_nickname & May;
        self.subscribed.take_if(|_| rank < Rank::Member);
        self.is_recruited &= rank >= Rank::Member;
    }

    /// `rank` includes the affiliation of the person's domain.
    fn settle_voice(&mut self, rank: Rank, is_moderated: bool) {
        self.is_muted = self.is_muted & (rank < Rank::Admin);
        self.has_assigned_role &= self.occupancy == Must && rank == Rank::None;
        if self.has_assigned_role {
            return;
        }

        // An occupant's role can lag behind the room's settings, so a difference makes it uncertain.
        let voice = !self.is_muted & (!is_moderated || rank >= Rank::Member);
        let is_lagging = self.occupancy != MustNot && self.voice != voice;
        self.voice = if is_lagging { May } else { voice };
    }
}

/// The latest invitation link into a room.
pub struct RoomLink {
    pub inviter: Person,
    pub token: String,
    /// Whether it admits each person, as long as the inviter may invite.
    pub admits: [Verdict; PEOPLE],
}

#[derive(Default)]
pub struct Room {
    pub exists: bool,
    pub was_destroyed: bool,
    pub is_members_only: bool,
    pub is_moderated: bool,
    /// Whether `enablelogging` is off, so that only members, occupants and subscribers may read the room.
    pub has_no_public_log: bool,
    pub has_no_archive: bool,
    /// Whether `maxhistoryfetch` is 0.
    pub sends_no_history: bool,
    /// When `maxhistoryfetch` was last set. The history may have the earlier messages or not.
    pub history_set_at: ValueId,
    pub hides_history: bool,
    /// Whether `whois` is `anyone`.
    pub shows_addresses: bool,
    /// Whether it has stopped being members-only, or lost its password, while it had members.
    pub was_opened: bool,
    /// Whether a barrier was lifted or `whois` has changed, so that some of its messages may not be repeated.
    pub has_protected_past: bool,
    /// When `openhistory` was set, as it is in the groups of `/chat`.
    pub opens_history_since: Option<ValueId>,
    pub link: Option<RoomLink>,
    pub password: Option<String>,
    pub people: [Standing; PEOPLE],
    /// The affiliations of whole domains, one for each host.
    pub domains: [Standing; 3],
}

impl Room {
    /// A person's own affiliation, or else that of their domain.
    pub fn rank(&self, person: Person) -> Rank {
        match self.people[person].rank {
            Rank::None => self.domains[HOST[person] as usize].rank,
            own => own,
        }
    }

    /// Whether a person is kept out because the room does not exist, has banned them, or is only for members.
    pub fn bars(&self, person: Person) -> bool {
        let rank = self.rank(person);
        !self.exists || rank == Rank::Outcast || (self.is_members_only && rank == Rank::None)
    }

    /// Whether a person is an occupant or a subscriber.
    pub fn is_inside(&self, person: Person) -> Verdict {
        self.people[person].occupancy | self.people[person].subscribed.is_some()
    }

    /// After a removal, the earlier link admits nobody, because the removed member could use it with another account. That is left
    /// open once the room has a ban, because only a ban from after the link's creation ends it.
    fn settle_link(&mut self) {
        let mut standings = self.people.iter().chain(&self.domains);
        let has_ban = standings.any(|standing| standing.rank == Rank::Outcast);
        let mut people = self.people.iter();
        let has_removal = people.any(|one| one.was_member && one.rank < Rank::Member);
        for (person, standing) in self.people.iter_mut().enumerate() {
            standing.was_member = standing.rank >= Rank::Member;
            if let Some(link) = &mut self.link {
                link.admits[person] = link.admits[person] & must_if(!has_ban) & !has_removal;
            }
        }
    }
}

/// How one person must or may receive one message. Most of this is decided when it is sent.
#[derive(Clone, Copy, Default)]
pub struct Receipt {
    /// A copy in the person's own archive or offline messages: of a chat message, or of a mention notification.
    pub copy: Verdict,
    /// A copy that is deleted for the person, but stays for the administrators.
    pub kept: Verdict,
    /// Delivery as an occupant.
    pub live: Verdict,
    pub push: Verdict,
    pub bot_hook: Verdict,
    /// The route by which it must arrive as soon as the person is online.
    pub due_by: Option<Route>,
}

impl Receipt {
    /// Records that the person's copy has been deleted, so that it can no longer be read or delivered.
    pub fn lose(&mut self) {
        self.copy = MustNot;
        self.kept = MustNot;
        self.due_by = None;
    }

    /// Records that a user has deleted the copy of a chat message on this host. The test reads archives with
    /// `archive.admin_access`, so host A keeps the text for its administrators. Host B has `erase_retracted`.
    pub fn delete(&mut self, host: Host, is_certain: bool) {
        self.kept = (self.kept | self.copy) & (host == Host::A);
        self.copy = self.copy & May & !is_certain;
        self.due_by = None;
    }
}

pub struct Message {
    pub author: Person,
    /// Whether an administrator has sent it in the author's name.
    pub is_by_admin: bool,
    pub to: Address,
    /// The message that this one corrects.
    pub original: Option<ValueId>,
    pub mentions_everybody: bool,
    pub has_file: bool,
    /// Its stanza-id in its room, if its author has sent a read marker for it.
    pub marked_as: Option<String>,
    /// Whether it is a chat message for which its author has got an error.
    pub has_failed: bool,
    /// Whether it has been retracted. An archive that the retraction has not reached keeps it all the same.
    pub is_retracted: bool,
    pub past: Past,
    /// Whether the archive of its room has it.
    pub is_in_room: bool,
    /// Whether the webhook of host B gets an event for it.
    pub hook: Verdict,
    pub receipts: [Receipt; PEOPLE],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Field {
    /// A text in the vCard.
    Note,
    Avatar,
    /// An item of a PEP node.
    Diary,
    /// An administrator assigns the display name and the email address.
    Name,
    Email,
    /// The name of a node of the host's pubsub service.
    OpenNode,
    PrivateNode,
}

/// A value that is not a message: one version of a person's `Field`.
pub struct Profile {
    pub owner: Person,
    pub field: Field,
    /// False once it is replaced, or its account is removed.
    pub is_current: bool,
    /// For an avatar, whether the vCard must show it. That is so if its access model was `open` when it was published, and the
    /// owner has changed no access model since.
    pub is_in_card: bool,
    /// Who could read it in the vCard at some time. A push notification from that time may still be under way.
    pub past_readers: BTreeSet<Person>,
}

#[derive(Default)]
pub struct Model {
    /// The number of the current step.
    pub now: ValueId,
    pub accounts: [Account; PEOPLE],
    pub rooms: [Room; ROOMS],
    pub messages: BTreeMap<ValueId, Message>,
    pub profiles: BTreeMap<ValueId, Profile>,
    pub room_values: BTreeMap<ValueId, RoomValue>,
    pub grants: Vec<Grant>,
    /// For each person, whether their host's `admins` lists them. If the account is removed, the name's next holder is
    /// appointed again.
    pub is_admin: [bool; PEOPLE],
    /// For each host, whether `invitations` is `admins` instead of `accounts`.
    pub only_admins_invite: [bool; 3],
    /// Whether host B is isolated from the other local host.
    pub is_isolated: bool,
    /// The person whose messages go to a hook instead of offline delivery.
    pub bot: Option<Person>,
    /// For each host, whether the blocking feature is turned off.
    pub without_blocking: [bool; 3],
    /// Who is on the ban list of host A.
    pub listed: [bool; PEOPLE],
    /// Whom the `room_join` filter refuses.
    pub filtered: [bool; PEOPLE],
    /// The room that a person has joined in the current step.
    pub joined: [Option<RoomId>; PEOPLE],
    /// The last step that can have replaced or cancelled a queued push notification.
    pub push_replaced_at: ValueId,
}

impl Model {
    pub fn is_online(&self, person: Person) -> bool {
        self.accounts[person].status == Status::Online
    }

    pub fn is_enabled(&self, person: Person) -> bool {
        self.exists(person) && self.accounts[person].status != Status::Disabled
    }

    pub fn is_bot(&self, person: Person) -> bool {
        self.bot == Some(person)
    }

    pub fn exists(&self, person: Person) -> bool {
        self.accounts[person].status != Status::Removed
    }

    /// The current value of a field.
    pub fn profile(&self, owner: Person, field: Field) -> Option<ValueId> {
        let is_match = |one: &Profile| one.owner == owner && one.field == field && one.is_current;
        Some(*self.profiles.iter().find(|(_, one)| is_match(one))?.0)
    }

    /// Starts the next step. The previous one has delivered what was owed to those who are online, so that is no longer due.
    pub fn advance(&mut self, now: ValueId) {
        self.now = now;
        self.joined = [None; PEOPLE];
        for message in self.messages.values_mut() {
            for (receipt, account) in message.receipts.iter_mut().zip(&self.accounts) {
                receipt.due_by.take_if(|_| account.status == Status::Online);
            }
        }
    }

    pub fn log_out(&mut self, person: Person, status: Status) {
        self.accounts[person].status = status;
        (0..ROOMS).for_each(|room| self.leave(person, room));
    }

    /// Records that a person has left a room. An uncertain occupancy stays uncertain, because the person may be cut off from the
    /// room, which then does not learn that they have left.
    pub fn leave(&mut self, person: Person, room: RoomId) {
        let occupancy = &mut self.rooms[room].people[person].occupancy;
        *occupancy = May & (*occupancy == May);
    }

    /// Removes an account. A new account with the same name inherits nothing, but block lists and the ban list keep the address.
    pub fn remove(&mut self, person: Person) {
        self.accounts[person] = Account::default();
        self.log_out(person, Status::Removed);
        for (other, account) in self.accounts.iter_mut().enumerate() {
            // Local accounts lose the subscription. The remote account may keep it, because its server may not learn of the
            // removal.
            account.approved[person] = account.approved[person] & May & !is_local(other);
        }
        for room in &mut self.rooms {
            // Reset the whole standing, except for the occupancy that `log_out` has just set.
            room.people[person].occupancy = std::mem::take(&mut room.people[person]).occupancy;
            room.link.take_if(|link| link.inviter == person);
            if let Some(link) = &mut room.link {
                link.admits[person] = May;
            }
        }
        self.end_grants(person, MustNot, |_| true);
        for message in self.messages.values_mut() {
            message.receipts[person].lose();
            message.past.readers.remove(&person);
        }
        for profile in self.profiles.values_mut() {
            profile.is_current &= profile.owner != person;
        }
    }

    /// Removes messages from the archives of their rooms, and with them every copy on this server.
    pub fn lose_in_rooms(&mut self, is_lost: impl Fn(ValueId, &Message) -> bool) {
        for (value, message) in &mut self.messages {
            if message.is_in_room && is_lost(*value, message) {
                message.is_in_room = false;
                LOCALS.for_each(|person| message.receipts[person].lose());
            }
        }
    }

    pub fn destroy(&mut self, room: RoomId) {
        self.lose_in_rooms(|_, message| message.to == Address::Room(room));
        for value in self.room_values.values_mut() {
            value.is_current &= value.room != room;
        }
        self.rooms[room] = Room::default();
        self.rooms[room].was_destroyed = true;
    }

    /// Updates the occupants and subscribers of all rooms after a step.
    pub fn settle(&mut self) {
        for (id, person) in (0..ROOMS).flat_map(|id| EVERYBODY.map(move |person| (id, person))) {
            let room = &self.rooms[id];
            let mut standing = self.rooms[id].people[person];
            // Somebody whom the room now bars loses the subscription, and may lose the reserved nickname.
            standing.subscribed.take_if(|_| room.bars(person));
            standing.has_nickname = standing.has_nickname & must_if(!room.bars(person));
            // An occupant who is barred or on the ban list is certainly removed. If only host isolation, a block or a contact
            // policy stands in the way, they may be removed or may stay.
            let is_welcome = !room.bars(person) && !self.is_listed(person, id);
            let is_undisturbed = self.reaches_room(person, id) && !self.may_lose_place(person, id);
            standing.occupancy = standing.occupancy & is_welcome & must_if(is_undisturbed);
            standing.settle_voice(room.rank(person), room.is_moderated);
            self.accounts[person].has_subscribed[id] |= standing.subscribed.is_some();
            self.rooms[id].people[person] = standing;
        }
        for room in &mut self.rooms {
            for standing in room.people.iter_mut().chain(&mut room.domains) {
                let takes_part = standing.rank >= Rank::Member || standing.subscribed.is_some();
                standing.since = takes_part.then(|| standing.since.unwrap_or(self.now));
            }
            room.settle_link();
        }
        self.settle_grants();
        // A push notification can show the newest unread message instead of its own, so older messages may now appear in one.
        self.allow_late_pushes();
        self.record_readers();
        self.record_room_readers();
    }

    fn record_readers(&mut self) {
        let mut readable = Vec::new();
        for (&value, profile) in &self.profiles {
            let all = EVERYBODY.map(|reader| Sighting(reader, Route::Card(profile.owner), value));
            readable.extend(all.filter(|one| self.expect(*one) != MustNot));
        }

        for Sighting(reader, _, value) in readable {
            if let Some(profile) = self.profiles.get_mut(&value) {
                profile.past_readers.insert(reader);
            }
        }
    }
}
