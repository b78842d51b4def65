//! XEP-0045: a room's occupants, their clients and their presence.
//!
//! A presence has three forms: for occupants who see real JIDs, for the others, and for its own sender. The most common form is
//! cached for a short time, because joins tend to come in bursts.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::step::Step;
use eider_xmpp::jid::{BareJid, FullJid, Jid};
use eider_xmpp::payload::muc::user::{self, Destroy, Item};
use eider_xmpp::payload::muc::{Affiliation, Role};
use eider_xmpp::stanza::{Fragment, Kind, Stanza};
use foldhash::fast::RandomState;
use smallvec::SmallVec;

use crate::config::RoomConfig;
use crate::large_rooms::{Acquaintance, KNOWN_TO_ALL};
use crate::read_position::DeliveryState;
use crate::role;
use crate::role::Rank;

/// A client that has joined the room.
#[derive(Clone)]
pub struct Client {
    pub handle: Arc<SessionHandle>,
    /// Its last presence, from the occupant JID and without the elements that the room adds. See [`Client::last_presence`].
    pub presence: Bytes,
    /// Whether it is up to date with the room's broadcasts.
    pub delivery_state: DeliveryState,
    /// Whether it was readmitted after its session or the room moved to another cluster member. Such a client has missed
    /// nothing.
    pub has_rejoined: bool,
    /// Its number among the clients that have joined since the room became large, or 0. See `large_rooms.rs`.
    pub arrival: i64,
}

impl Client {
    /// Parses its last presence. Only the bytes are kept, because they need a fifth of the memory and this is rarely called.
    pub fn last_presence(&self) -> Stanza {
        Stanza::parse_stored(self.presence.clone()).expect("a stanza reads again")
    }
}

/// The details that the room adds to a presence.
#[derive(Debug, Clone, Copy, Default)]
pub struct PresenceDetails<'a> {
    /// Status codes (§16.6).
    pub codes: &'a [u16],
    /// The nickname of the occupant who made the change.
    pub actor: Option<&'a str>,
    pub reason: Option<&'a str>,
    /// The new nickname.
    pub nick: Option<&'a str>,
    /// Set if the room has been destroyed.
    pub destroy: Option<&'a Destroy>,
    /// Whether the occupant has left.
    pub is_gone: bool,
}

/// The two forms of a broadcast stanza.
#[derive(Debug, Clone)]
pub struct Forms {
    /// With the real JID.
    pub with_jid: Stanza,
    /// Without the real JID.
    pub without_jid: Stanza,
}

/// A nickname in the room, with all clients of one account that have joined under it (§7.2.8).
#[derive(Clone)]
pub struct Occupant {
    /// The room's address with the nick.
    pub jid: FullJid,
    /// The real bare JID.
    pub account: BareJid,
    /// A copy of its affiliation in the room's list.
    pub affiliation: Affiliation,
    pub role: Role,
    /// The occupant id (XEP-0421).
    pub id: Fragment,
    /// Oldest first. The presence of the last one is shown.
    pub clients: SmallVec<Client, 1>,
    /// The cached presence in the form that most occupants get. See [`Occupant::shown`].
    pub cached_presence: OnceLock<Stanza>,
    /// Whether the room shows real JIDs to everybody, and not only to moderators. This selects the form that is cached.
    pub shows_jid: bool,
    /// The step of the broadcast that first announced this occupant, if there was one yet.
    pub joined_step: Step,
    /// The step of the latest broadcast of its presence, if there was one yet.
    pub presence_step: Step,
    /// The step of the latest one that was not only for moderators.
    pub public_step: Step,
    /// The clients whose `arrival` is less than this have been sent its presence.
    pub known_below: i64,
}

impl Occupant {
    pub fn rank(&self) -> Rank {
        Rank {
            affiliation: self.affiliation,
            role: self.role,
        }
    }

    fn has_granted_role(&self, config: &RoomConfig) -> bool {
        self.role != role::initial(self.affiliation, config)
    }

    /// Whether it belongs in the index of exceptions: its role does not follow from its affiliation, or its presence is
    /// broadcast in a room that hides ordinary occupants.
    fn is_notable(&self, config: &RoomConfig) -> bool {
        self.has_granted_role(config) || (hides_most(config) && config.broadcast.has(self.role))
    }

    /// The client whose presence is shown.
    pub fn newest(&self) -> &Client {
        self.clients.last().expect("an occupant has a client")
    }

    /// Adds the room's elements to a presence. `jid` is the real JID, if it is to be shown.
    fn with_room_elements(
        &self,
        presence: &Stanza,
        jid: Option<&str>,
        codes: &[u16],
        details: &PresenceDetails<'_>,
    ) -> Stanza {
        let role = if details.is_gone {
            Role::None
        } else {
            self.role
        };
        let item = Item {
            affiliation: self.affiliation,
            role,
            jid,
            nick: details.nick,
            actor: details.actor,
            reason: details.reason,
        };
        let x = user::x(Some(&item), codes, details.destroy);
        presence.rewrite().append(&x).append(&self.id).build()
    }

    /// A presence as the others get it.
    pub fn forms(&self, presence: &Stanza, real: &Jid, details: &PresenceDetails<'_>) -> Forms {
        Forms {
            with_jid: self.with_room_elements(
                presence,
                Some(real.as_str()),
                details.codes,
                details,
            ),
            without_jid: self.with_room_elements(presence, None, details.codes, details),
        }
    }

    /// A presence as the occupant's own clients get it (status 110).
    pub fn self_presence(
        &self,
        presence: &Stanza,
        real: &Jid,
        details: &PresenceDetails<'_>,
    ) -> Stanza {
        let mut codes: SmallVec<u16, 8> = SmallVec::new();
        codes.push(110);
        codes.extend_from_slice_copy(details.codes);
        self.with_room_elements(presence, Some(real.as_str()), &codes, details)
    }

    pub fn nick(&self) -> &str {
        self.jid.resource()
    }

    /// Drops the cached presence.
    pub fn clear_cached_presence(&mut self) {
        self.cached_presence.take();
    }

    /// Its current presence, with or without the real JID.
    pub fn shown(&self, sees_jids: bool) -> Stanza {
        if sees_jids == self.shows_jid {
            self.cached_presence
                .get_or_init(|| self.render_presence(sees_jids))
                .clone()
        } else {
            self.render_presence(sees_jids)
        }
    }

    /// Its current presence in both forms.
    pub fn both_forms(&self) -> Forms {
        Forms {
            with_jid: self.shown(true),
            without_jid: self.shown(false),
        }
    }

    fn render_presence(&self, sees_jids: bool) -> Stanza {
        let newest = self.newest();
        let jid = sees_jids.then_some(newest.handle.full.as_str());
        self.with_room_elements(
            &newest.last_presence(),
            jid,
            &[],
            &PresenceDetails::default(),
        )
    }

    /// An unavailable presence that the room generates for it.
    pub fn unavailable_presence(&self) -> Stanza {
        let presence = Stanza::empty(Kind::Presence);
        let gone = presence.rewrite().type_attr("unavailable");
        gone.from(self.jid.clone()).build()
    }
}

/// Whether the room does not broadcast the presence of users without an affiliation.
fn hides_most(config: &RoomConfig) -> bool {
    let default_role = role::initial(Affiliation::None, config);
    !config.broadcast.has(default_role)
}

/// The result of a client leaving.
pub enum LeaveOutcome {
    /// It was the last client, so the occupant has left too.
    Occupant(Box<Occupant>, Client),
    /// Other clients remain under the nickname with this key.
    Client(String),
}

/// All occupants of a room.
#[derive(Default)]
pub struct Occupants {
    /// Indexed by `nick::key`.
    by_nick: BTreeMap<String, Box<Occupant>>,
    /// Maps each session's key to the key of its nickname.
    by_session: HashMap<u64, String, RandomState>,
    /// Maps each client's full JID to its session's key. A full JID is in the room at most once, whatever its nickname.
    by_jid: HashMap<Jid, u64, RandomState>,
    /// The clients that have left since the occupants were last stored.
    departed: Vec<Jid>,
    /// The keys of those that are [notable](Occupant::is_notable). With this index, a join need not visit every occupant.
    notable: BTreeSet<String>,
    /// The keys of those whose role does not follow from their affiliation.
    granted: BTreeSet<String>,
    /// Whether the granted roles may have changed since they were last compared with the stored ones.
    pub have_roles_changed: bool,
    version: u64,
    /// Whether users of different domains have joined since the room was last empty.
    is_mixed: bool,
    /// The number of clients that have joined since the room became large. `None` while it is small.
    arrivals: Option<i64>,
    /// Set while a cluster member of the previous release runs, which could not take over a large room.
    pub must_stay_small: bool,
    /// The keys of the moderators, in a large room.
    moderators: BTreeSet<String>,
    /// The keys of those that not only moderators know, in a large room.
    announced: BTreeSet<String>,
}

impl Occupants {
    /// A number that changes whenever an occupant joins or leaves.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Whether the occupants may have different domains.
    pub fn is_mixed(&self) -> bool {
        self.is_mixed
    }

    /// Whether an occupant may have another domain than this one.
    pub fn may_differ_from(&self, domain: &str) -> bool {
        let first = self.by_nick.values().next();
        first.is_some_and(|first| self.is_mixed || first.account.domain() != domain)
    }

    pub fn len(&self) -> usize {
        self.by_nick.len()
    }

    pub fn clients_len(&self) -> usize {
        self.by_session.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_nick.is_empty()
    }

    /// All occupants, ordered by the keys of their nicknames.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &Occupant)> {
        self.by_nick.iter().map(|(key, boxed)| (key, &**boxed))
    }

    /// All whose role does not follow from their affiliation, and possibly others, ordered by nickname.
    pub fn notable(&self) -> impl Iterator<Item = &Occupant> {
        self.notable.iter().filter_map(|key| self.get(key))
    }

    /// The occupants whose presence is broadcast, ordered by nickname.
    pub fn shown<'a>(&'a self, config: &'a RoomConfig) -> impl Iterator<Item = &'a Occupant> {
        // If most occupants are hidden, the `notable` index contains all that are shown.
        let few = hides_most(config).then(|| self.notable());
        let all = few.is_none().then(|| self.iter().map(|(_, o)| o));
        let candidates = few.into_iter().flatten().chain(all.into_iter().flatten());
        candidates.filter(|occupant| config.broadcast.has(occupant.role))
    }

    /// Rebuilds the indexes. Call it after roles, affiliations or the configuration have changed.
    pub fn reindex(&mut self, config: &RoomConfig) {
        let notable = self.iter().filter(|(_, o)| o.is_notable(config));
        self.notable = notable.map(|(key, _)| key.clone()).collect();
        let granted = self.iter().filter(|(_, o)| o.has_granted_role(config));
        self.granted = granted.map(|(key, _)| key.clone()).collect();
        self.have_roles_changed = true;

        self.moderators.clear();
        self.announced.clear();
        let next_arrival = self.next_arrival();
        for (key, occupant) in &mut self.by_nick {
            // A former moderator is known to all who are here now.
            occupant.known_below = if occupant.is_moderator() {
                KNOWN_TO_ALL
            } else {
                occupant.known_below.min(next_arrival)
            };
            if self.arrivals.is_some() && occupant.is_moderator() {
                self.moderators.insert(key.clone());
            }
            if self.arrivals.is_some() && occupant.known_below > 0 {
                self.announced.insert(key.clone());
            }
        }
    }

    pub fn is_large(&self) -> bool {
        self.arrivals.is_some()
    }

    /// A number above the `arrival` of all present clients.
    pub fn next_arrival(&self) -> i64 {
        self.arrivals.unwrap_or(0) + 1
    }

    /// Changes whether the room is large. At that moment, everybody counts as known to everybody.
    pub fn set_large(&mut self, is_large: bool, config: &RoomConfig) {
        self.arrivals = is_large.then_some(0);
        for occupant in self.by_nick.values_mut() {
            occupant.known_below = 1;
            for client in &mut occupant.clients {
                client.arrival = 0;
            }
        }
        self.reindex(config);
    }

    /// The moderators of a large room.
    pub fn moderators(&self) -> impl Iterator<Item = &Occupant> {
        self.moderators.iter().filter_map(|key| self.get(key))
    }

    /// The occupants of a large room that not only its moderators know.
    pub fn announced(&self) -> impl Iterator<Item = &Occupant> {
        self.announced.iter().filter_map(|key| self.get(key))
    }

    /// Records that the clients below this arrival have been sent the presence of a session's occupant.
    pub fn make_known(&mut self, session: u64, below: i64) {
        let Some(key) = self.by_session.get(&session) else {
            return;
        };
        if let Some(occupant) = self.by_nick.get_mut(key) {
            occupant.known_below = occupant.known_below.max(below);
            if self.arrivals.is_some() && below > 0 {
                self.announced.insert(key.clone());
            }
        }
    }

    pub fn acquaintance(&self, session: u64) -> Option<Acquaintance> {
        let occupant = self.of(session)?;
        let client = occupant.clients.iter().find(|c| c.handle.key == session)?;
        Some(Acquaintance {
            arrival: client.arrival,
            known_below: occupant.known_below,
        })
    }

    /// Gives a client that has been added again what it had before.
    pub fn restore_acquaintance(&mut self, session: u64, had: Acquaintance) {
        let key = self.by_session.get(&session);
        let occupant = key.and_then(|key| self.by_nick.get_mut(key));
        let mut clients = occupant.into_iter().flat_map(|one| &mut one.clients);
        if let Some(client) = clients.find(|client| client.handle.key == session) {
            client.arrival = had.arrival;
        }
        self.make_known(session, had.known_below);
    }

    /// Restores who knows whom, for the sessions that a load has readmitted. The room was large if anybody has an arrival.
    pub fn load_acquaintances(&mut self, stored: &[(u64, Acquaintance)], config: &RoomConfig) {
        // A number that an occupant counts as informed must not be given out again, even if its client has left.
        let highest = |had: &Acquaintance| match had.known_below {
            KNOWN_TO_ALL => had.arrival,
            known_below => had.arrival.max(known_below - 1),
        };
        let last_arrival = stored.iter().map(|(_, had)| highest(had)).max();
        let Some(last_arrival) = last_arrival.filter(|last| *last > 0) else {
            return;
        };
        self.arrivals = Some(last_arrival);
        for occupant in self.by_nick.values_mut() {
            occupant.known_below = 0;
        }
        for (session, had) in stored {
            self.restore_acquaintance(*session, *had);
        }
        self.reindex(config);
    }

    fn unindex(&mut self, key: &str) {
        self.notable.remove(key);
        self.have_roles_changed |= self.granted.remove(key);
        self.moderators.remove(key);
        self.announced.remove(key);
    }

    /// All clients, each with its occupant.
    pub fn clients(&self) -> impl Iterator<Item = (&Occupant, &Client)> {
        let all = self.by_nick.values();
        all.flat_map(|occupant| {
            occupant
                .clients
                .iter()
                .map(move |client| (&**occupant, client))
        })
    }

    /// The occupant whose nickname has this key.
    pub fn get(&self, key: &str) -> Option<&Occupant> {
        self.by_nick.get(key).map(|occupant| &**occupant)
    }

    pub fn get_mut(&mut self, key: &str) -> Option<&mut Occupant> {
        self.by_nick.get_mut(key).map(|occupant| &mut **occupant)
    }

    /// The key of the nickname under which a session has joined.
    pub fn key_of(&self, session: u64) -> Option<&String> {
        self.by_session.get(&session)
    }

    /// The occupant to which a session belongs.
    pub fn of(&self, session: u64) -> Option<&Occupant> {
        self.get(self.key_of(session)?)
    }

    /// The client with this full JID, whichever session it had last, and its occupant.
    pub fn with_jid(&self, full: &Jid) -> Option<(&Occupant, &Client)> {
        let session = *self.by_jid.get(full)?;
        let occupant = self.of(session)?;
        let mut clients = occupant.clients.iter();
        Some((
            occupant,
            clients.find(|client| client.handle.key == session)?,
        ))
    }

    pub fn take_departed(&mut self) -> Vec<Jid> {
        std::mem::take(&mut self.departed)
    }

    /// Adds a client to the occupant with this key, or creates the occupant with `new`. Returns true if it was created. The client
    /// replaces one with the same full JID, which must not have another nickname.
    pub fn enter(
        &mut self,
        key: &str,
        mut client: Client,
        config: &RoomConfig,
        new: impl FnOnce(Client) -> Occupant,
    ) -> bool {
        if let Some(had) = self.acquaintance(client.handle.key) {
            client.arrival = had.arrival;
        } else if let Some(arrivals) = &mut self.arrivals {
            *arrivals += 1;
            client.arrival = *arrivals;
        }

        let session = &client.handle;
        if let Some(replaced) = self.by_jid.insert(session.full.clone(), session.key) {
            self.by_session.remove(&replaced);
        }
        self.by_session.insert(session.key, key.to_owned());
        if let Some(occupant) = self.by_nick.get_mut(key) {
            occupant
                .clients
                .retain(|other| other.handle.full != session.full);
            occupant.clients.push(client);
            occupant.clear_cached_presence();
            return false;
        }
        self.version += 1;
        let mut occupant = Box::new(new(client));
        occupant.known_below = match (occupant.is_moderator(), self.is_large()) {
            (true, _) => KNOWN_TO_ALL,
            (false, true) => 0,
            (false, false) => 1,
        };
        if self.is_large() && occupant.is_moderator() {
            self.moderators.insert(key.to_owned());
            self.announced.insert(key.to_owned());
        }
        self.is_mixed = self.may_differ_from(occupant.account.domain());
        if occupant.has_granted_role(config) {
            self.granted.insert(key.to_owned());
            self.have_roles_changed = true;
        }
        if occupant.is_notable(config) {
            self.notable.insert(key.to_owned());
        }
        self.by_nick.insert(key.to_owned(), occupant);
        true
    }

    /// Gives the client with the same full JID this session. Returns its previous session and its delivery state.
    pub fn reattach(
        &mut self,
        session: &Arc<SessionHandle>,
    ) -> Option<(Arc<SessionHandle>, DeliveryState)> {
        let previous = std::mem::replace(self.by_jid.get_mut(&session.full)?, session.key);
        let key = self.by_session.remove(&previous)?;
        let mut clients = self.by_nick.get_mut(&key)?.clients.iter_mut();
        let client = clients.find(|client| client.handle.key == previous)?;
        self.by_session.insert(session.key, key);

        client.has_rejoined = true;
        let previous = std::mem::replace(&mut client.handle, session.clone());
        Some((previous, client.delivery_state))
    }

    /// Removes a client, and the occupant if it has no other.
    pub fn leave(&mut self, session: u64) -> Option<LeaveOutcome> {
        let key = self.by_session.remove(&session)?;
        let occupant = self.by_nick.get_mut(&key)?;
        let mut clients = occupant.clients.iter();
        let at = clients.position(|client| client.handle.key == session)?;
        let client = occupant.clients.remove(at);
        self.by_jid.remove(&client.handle.full);
        self.departed.push(client.handle.full.clone());
        if occupant.clients.is_empty() {
            let occupant = self.by_nick.remove(&key)?;
            self.unindex(&key);
            self.version += 1;
            return Some(LeaveOutcome::Occupant(occupant, client));
        }
        occupant.clear_cached_presence();
        Some(LeaveOutcome::Client(key))
    }

    /// Drops all cached presences, which take a third of an occupant's memory.
    pub fn clear_cached_presences(&mut self) {
        self.by_nick
            .values_mut()
            .for_each(|occupant| occupant.clear_cached_presence());
    }

    /// Removes an occupant with all its clients.
    pub fn remove(&mut self, key: &str) -> Option<Occupant> {
        let occupant = self.by_nick.remove(key)?;
        self.unindex(key);
        self.version += 1;
        for client in &occupant.clients {
            self.by_session.remove(&client.handle.key);
            self.by_jid.remove(&client.handle.full);
            self.departed.push(client.handle.full.clone());
        }
        Some(*occupant)
    }

    /// Removes and returns all occupants.
    pub fn take(&mut self) -> impl Iterator<Item = Occupant> {
        self.version += 1;
        self.by_session.clear();
        self.departed
            .extend(self.by_jid.drain().map(|(full, _)| full));
        self.notable.clear();
        self.granted.clear();
        self.have_roles_changed = true;
        self.moderators.clear();
        self.announced.clear();
        std::mem::take(&mut self.by_nick)
            .into_values()
            .map(|occupant| *occupant)
    }
}
