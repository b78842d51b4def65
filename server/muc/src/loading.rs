//! Loads a room from the database and readmits its stored occupants, or creates the room on the first join (XEP-0045 §10.1).
//!
//! A room's occupants outlive its state in memory as a list of `RoomOccupant` entries. After a restart, or a move to another
//! cluster member, that list comes from the database. If this task has itself discarded the room's state, after a panic or a
//! write with an unknown outcome, it has *kept* the list in `RoomState::Unloaded`, and the occupants' sessions in
//! `sessions_to_readmit`. Loading *readmits* each listed client whose session it finds, without a new join, and announces that
//! the others have left. A client that is listed without presence is never readmitted; only its departure is announced.
//!
//! In a cluster, the room cannot look up sessions on other members. Each session instead records its seat, and *rejoins* by
//! reporting that to the room. Until it does, or a grace period expires, the occupant is *absent*: it has a placeholder instead
//! of a session, whose `lost_since` is set.
//!
//! A readmitted client is sent what it has missed. One that is sent all steps learns the room's whole state.
//!
//! Most functions return `Effects`: the stanzas to send and other actions, which the task carries out afterwards.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use eider_base::errors::storage_error;
use eider_base::fault::{Pause, Point};
use eider_base::{clock, fault};
use eider_core::gateway_permissions::may_create_rooms;
use eider_core::hooks::room_members;
use eider_core::messages::message::Message;
use eider_core::messages::quotations;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::remote_sessions::placeholder_session;
use eider_core::sessions::step::Step;
use eider_storage::{
    ArchiveFilter, Direction, PageRequest, RoomFound, RoomGone, RoomOccupant, Storage, Timestamp,
};
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::{FullJid, Jid, prepare_localpart};
use eider_xmpp::ns;
use eider_xmpp::stanza::{Kind, PresenceType, Stanza};
use futures_util::stream::{self, StreamExt};

use crate::creating::{initial_config, is_host_admin, may_create};
use crate::imposed_nicks::AssignedNames;
use crate::presence::not_joined_presence;
use crate::read_position::{DeliveryState, ReadPosition};
use crate::room::{Effect, Effects, Event, Incoming, Room};
use crate::stored_occupants::StoredList;
use crate::stored_steps::{StoredSteps, is_step_row};
use crate::subscriptions::requests::subscribing_nick;
use crate::task::{RoomState, Task};
use crate::unloading::StoredOccupants;
use crate::{delivery, history, nick};

/// Number of occupants' accounts that are loaded concurrently.
const READ_AT_ONCE: usize = 16;
/// Maximum bytes that are read to fill the history.
const HISTORY_BYTES: u64 = 1 << 20;
/// Further rows read at once if the newest do not fill the history.
const HISTORY_PAGE_ROWS: u32 = 200;

/// Fills a room's history, the recent messages that a joining client gets, from the end of its archive. Rows such as receipts and
/// reactions do not count as messages, so several pages may be needed. They are read newest first, and restored oldest first.
async fn read_history(storage: &dyn Storage, room: &mut Room) -> Result<(), eider_storage::Error> {
    let mut missing = room.history_max();
    let mut page = PageRequest {
        direction: Direction::Backward,
        anchor: None,
        limit: u32::try_from(missing).unwrap_or(u32::MAX),
        bytes_max: HISTORY_BYTES,
        count_max: 0,
    };
    let (all, mut pages) = (ArchiveFilter::default(), Vec::new());
    while missing > 0 && page.bytes_max > 0 {
        let found = storage
            .archive_query_available(room.id(), &all, &page)
            .await?;
        for row in &found.rows {
            let stanza = Stanza::parse_stored(row.bytes.clone());
            let belongs = stanza.is_ok_and(|stanza| history::belongs(&stanza));
            missing = missing.saturating_sub(usize::from(belongs));
            page.bytes_max = page.bytes_max.saturating_sub(row.bytes.len() as u64);
        }
        (page.anchor, page.limit) = (found.rows.first().map(|row| row.pos), HISTORY_PAGE_ROWS);
        pages.push(found.rows);
        if found.complete || page.anchor.is_none() {
            break;
        }
    }

    let mut rows = Vec::from_iter(pages.into_iter().rev().flatten());
    quotations::remove_deleted(storage, &room.ids.messages, room.id(), &mut rows).await;
    for row in &rows {
        room.restore_to_history(row);
    }
    Ok(())
}

impl Task {
    /// Loads the room and readmits its occupants. Returns the resulting announcements. `leaver` is a session whose departure is
    /// the next event.
    pub(crate) async fn load(
        &mut self,
        leaver: Option<u64>,
    ) -> Result<Effects, eider_storage::Error> {
        Pause::RoomLoad.sleep().await;
        Pause::RoomLoadFails.fail()?;
        let (service, name) = (self.jid.domain(), self.jid.localpart().unwrap_or_default());
        let storage = self.shared.storage.clone();
        if let RoomState::Unloaded(Some(kept)) = &self.state {
            // The kept list replaces the stored one. Once this write has succeeded, an earlier write with an unknown outcome can no
            // longer change what is read below.
            let rows = self.rows_for_crash(&kept.occupants);
            storage.room_occupants_set(kept.room, &rows).await?;
        }
        let found = storage.room_load(service, name, clock::timestamp()).await?;
        let (record, affiliations, occupants, last) = match found {
            Some((RoomFound::Room(room, affiliations, stored), last)) => {
                (room, affiliations, stored, last)
            }
            Some((RoomFound::Gone(gone), _)) => return Ok(self.mark_nonexistent(Some(gone))),
            None => return Ok(self.mark_nonexistent(None)),
        };
        let limits = self.shared.limits(service);
        let (jid, ids) = (self.jid.clone(), self.shared.ids.clone());
        let mut room = Room::new(jid, &record, &affiliations, last, limits, ids);
        if last.0 > 0 {
            read_history(&*storage, &mut room).await?;
        }
        if matches!(self.state, RoomState::Unloaded(None)) {
            // What a closing room has stored is not all true after a crash. The write may succeed and still report an error, so
            // keep the whole list in `self.state`, where the next attempt to load finds it.
            let (room, rows) = (record.id, self.rows_for_crash(&occupants));
            let must_write = rows != occupants;
            self.state = RoomState::Unloaded(Some(StoredOccupants { room, occupants }));
            if must_write {
                storage.room_occupants_set(room, &rows).await?;
            }
        }
        let names = self.names_of_kept(&room).await?;
        let stored = self.take_kept_occupants();
        let effects = self.readmit(&mut room, &stored, &names, leaver);
        room.load_granted(&stored, clock::timestamp());
        self.stored_roles = room.granted();
        let is_client = |row: &&RoomOccupant| !row.nick.is_empty() && !is_step_row(&self.jid, row);
        let is_whole = stored.iter().filter(is_client).count() == room.occupants().clients_len();
        self.stored_list = if is_whole {
            StoredList::Current
        } else {
            StoredList::Stale
        };
        let clients = room.occupants().clients();
        let clients: Vec<_> = clients.map(|(_, client)| client.handle.clone()).collect();
        let accounts: Vec<_> = clients.iter().map(|client| client.bare.clone()).collect();
        let (absent, clients): (Vec<_>, Vec<_>) =
            (clients.into_iter()).partition(|client| client.mailbox.lost_since().is_some());
        if !absent.is_empty() {
            self.await_absent();
        }
        self.sessions_to_readmit = HashMap::new();
        // Find out which clients block anybody, because broadcasts check the block list only for those.
        // The absent ones are checked when they rejoin, one after the other, so their accounts are read here too.
        let cache = &self.shared.cache;
        cache.preload_local(accounts).await;
        stream::iter(&clients)
            .for_each_concurrent(READ_AT_ONCE, |client| delivery::note_blocks(cache, client))
            .await;
        let origin_ids = self.shared.post.writer.origin_ids();
        origin_ids.prepare(room.id(), self.jid.as_str());
        fault::reached(Point::RoomLoaded);
        self.state = RoomState::Room(Box::new(room));
        Ok(effects)
    }

    /// Precedes [`Task::take_kept_occupants`], so that the next attempt to load finds the list if the database fails here.
    async fn names_of_kept(&self, room: &Room) -> Result<AssignedNames, eider_storage::Error> {
        let RoomState::Unloaded(Some(kept)) = &self.state else {
            return Ok(AssignedNames::default());
        };
        room.names_of_stored(&*self.shared.storage, &kept.occupants)
            .await
    }

    /// Takes the occupants that were kept when the room's state was discarded.
    fn take_kept_occupants(&mut self) -> Vec<RoomOccupant> {
        let kept = match &mut self.state {
            RoomState::Unloaded(kept) => kept.take(),
            RoomState::Nothing(_) | RoomState::Room(_) => None,
        };
        kept.map(|kept| kept.occupants).unwrap_or_default()
    }

    /// Records that the room does not exist, and notifies its former occupants. `gone` is set if the room was destroyed and its
    /// name is still reserved.
    fn mark_nonexistent(&mut self, gone: Option<RoomGone>) -> Effects {
        let mut effects = Effects::default();
        self.stored_list = StoredList::Current;
        for stored in self.take_kept_occupants() {
            if let Some(handle) = self.find_session(&stored, None) {
                self.notify_removed(&handle, &stored, &mut effects);
            }
        }
        self.state = RoomState::Nothing(gone);
        effects
    }

    /// Readmits each stored client whose session still exists, has not left, and may still join. Announces the others as gone.
    /// Occupants are identified by `key`, their normalised nickname. Entries without one are granted roles.
    ///
    /// It then arranges for each readmitted client to be sent what it has missed. One without `knows_occupants` may have missed
    /// joins or leaves, so it needs all steps. An absent client catches up when it rejoins. A client that has missed messages, or
    /// that needs the steps and is active (`is_waiting`), catches up now, through `Effect::Read`. An inactive client (XEP-0352)
    /// that lacks only steps gets them before the next message, or when it becomes active. Any other client is up to date.
    fn readmit(
        &self,
        room: &mut Room,
        stored_list: &[RoomOccupant],
        names: &AssignedNames,
        leaver: Option<u64>,
    ) -> Effects {
        let (mut effects, mut missing) = (Effects::default(), BTreeMap::new());
        let mut readmitted = Vec::new();
        for stored in stored_list
            .iter()
            .filter(|row| !is_step_row(&self.jid, row))
        {
            let Some(key) = nick::key(&stored.nick) else {
                continue;
            };
            let Some(from) = self.find_session(stored, leaver) else {
                missing.insert(key, stored);
                continue;
            };
            let presence = Stanza::parse_stored(stored.presence.clone()).ok();
            // `true`: a former occupant need not give the room's password again.
            let may_enter = room.access().enter(&from.bare, true).is_ok()
                && !room.may_be_exposed(stored, &from.bare, names)
                && self
                    .shared
                    .check_ban_lists(&from.bare, self.jid.domain())
                    .is_ok();
            if let Some(stanza) = presence.filter(|_| may_enter) {
                let role = room.restored_role(&stored.role);
                let input = Incoming { from, stanza };
                room.add_client(&input, &stored.nick, &key, role);
                readmitted.push((input.from, stored));
            } else {
                self.notify_removed(&from, stored, &mut effects);
                missing.insert(key, stored);
            }
        }
        room.load_acquaintances(&readmitted);
        room.load_steps(
            StoredSteps::read(&self.jid, stored_list),
            clock::timestamp(),
        );
        let live = room.live_position();
        for (client, stored) in readmitted {
            let read_position = ReadPosition::of_stored(stored, live);
            let is_waiting = !stored.knows_occupants && client.is_awake();
            if let Some(occupant) = room.occupants.of(client.key) {
                let address = occupant.jid.to_jid();
                self.shared
                    .sessions
                    .seat(&client, &address, read_position.position);
            }
            if client.mailbox.lost_since().is_some() {
                room.set_delivery_state(client.key, DeliveryState::Behind(read_position));
            } else if read_position.position < live.position || is_waiting {
                room.set_delivery_state(client.key, DeliveryState::Behind(read_position));
                effects.0.push(Effect::Read(client, read_position));
            } else if !stored.knows_occupants {
                room.set_delivery_state(client.key, DeliveryState::Inactive(Step::NONE));
            }
        }
        // Several clients of one user can share a nickname. The occupant has left only if none of them was readmitted.
        missing.retain(|key, _| room.occupants.get(key).is_none());
        for stored in missing.values() {
            room.announce_not_readmitted(stored, names, &mut effects);
        }
        // The group may have been opened while the server was stopped.
        room.impose_reserved_nicks(names, &mut effects);
        effects
    }

    /// The session of a stored occupant, if it still considers itself in the room, or else a placeholder if it may yet rejoin.
    ///
    /// A local session considers itself in the room while it has directed presence to it. `leaver` counts too: a closing session
    /// withdraws its directed presence before the room is notified, and the room is about to handle that departure itself.
    fn find_session(
        &self,
        stored: &RoomOccupant,
        leaver: Option<u64>,
    ) -> Option<Arc<SessionHandle>> {
        let full = FullJid::parse(&stored.jid).ok()?;
        // A federated user has no local session, so it is assumed to be still there.
        if self.shared.remote_domains.has(&full.to_jid()) {
            return Some(self.shared.remote_domains.visitor(&full.to_jid()));
        }
        let (sessions, room) = (&self.shared.sessions, self.jid.as_str());
        let remote = self
            .sessions_to_readmit
            .get(&full.to_jid())
            .filter(|handle| handle.mailbox.home().is_some());
        let local = sessions.find(&full).filter(|handle| {
            // `sessions_to_readmit` is empty unless this task is reloading the room. On a first load, a session that has a seat
            // rejoins by itself, for example after the room has moved here, so it gets a placeholder like a remote one. On a
            // single server, a seat comes from a cluster's backup, and is not reported.
            let will_report = sessions.peers.is_member()
                && self.sessions_to_readmit.is_empty()
                && handle.is_seated(room);
            (handle.has_directed(room) || leaver == Some(handle.key)) && !will_report
        });
        // Only in a cluster can a session rejoin. An entry without presence is not meant to be readmitted.
        let may_rejoin = sessions.peers.is_member() && !stored.presence.is_empty();
        let absent = || may_rejoin.then(|| Arc::new(placeholder_session(full.to_jid())));
        // In order of preference: a session on another member that was kept over a reload, a local session, a placeholder.
        remote.cloned().or(local).or_else(absent)
    }

    /// Tells a former occupant's client that it is no longer in the room.
    fn notify_removed(
        &self,
        handle: &Arc<SessionHandle>,
        stored: &RoomOccupant,
        effects: &mut Effects,
    ) {
        let address = self.jid.with_resource(&stored.nick).ok();
        let address = address.map(|address| address.to_jid());
        effects.send(handle, not_joined_presence(address.as_ref()));
    }

    /// Handles an event for a room that does not exist. A join creates the room (§7.2.11), and so does a MUC/Sub subscription.
    pub(crate) async fn without_room(&mut self, event: Event) -> Effects {
        let mut out = Effects::default();
        let (input, own) = match event {
            Event::Received(input, own) => (input, own),
            Event::Posted(input) => {
                let missing = StanzaError::new(StanzaCondition::ItemNotFound);
                out.refuse(&input, &missing.text("the room does not exist"));
                return out;
            }
            _ => return out,
        };
        // As in ejabberd, subscribing creates the room too.
        if self.shared.limits(self.jid.domain()).subscriptions
            && subscribing_nick(&input.stanza).is_some()
        {
            return self.create_for(input, own).await;
        }
        if input.stanza.kind() != Kind::Presence {
            let missing = || StanzaError::new(StanzaCondition::ItemNotFound);
            out.refuse(
                &input,
                &self.reserved_name_error(&input).unwrap_or_else(missing),
            );
            return out;
        }
        if input.stanza.presence_type() != Ok(PresenceType::Available) {
            return out;
        }
        if !input.stanza.has("x", ns::MUC) {
            out.send(&input.from, not_joined_presence(input.stanza.to()));
            return out;
        }
        self.create_for(input, own).await
    }

    /// Creates the room, and lets it handle the request. `own` is only passed on: a private message has it, as the copy for the
    /// sender's own archive.
    async fn create_for(&mut self, input: Incoming, own: Option<Box<Message>>) -> Effects {
        let mut out = Effects::default();
        let mut created = self.create(&input).await;
        if created.is_ok() {
            created = Box::pin(self.hold_to_assigned_name(&input)).await;
        }
        match created {
            Ok(()) => self.apply(Event::Received(input, own)),
            Err(error) => {
                out.refuse(&input, &error.by(self.jid.to_jid()));
                out
            }
        }
    }

    /// The `gone` error if the name of a destroyed room is still reserved for somebody else. It names the replacement room, if
    /// any.
    fn reserved_name_error(&self, input: &Incoming) -> Option<StanzaError> {
        let RoomState::Nothing(Some(gone)) = &self.state else {
            return None;
        };
        if gone.owner.as_deref() == Some(input.from.bare.as_str()) {
            return None;
        }
        let mut error = StanzaError::new(StanzaCondition::Gone);
        error.address = gone.address.as_ref().map(|jid| format!("xmpp:{jid}?join"));
        error.text = gone.reason.clone();
        Some(error.by(self.jid.to_jid()))
    }

    /// Counts a new room towards its creator's rate limit, and returns the most rooms that the creator may own.
    fn count_creation(&self, creator: &SessionHandle, now: Timestamp) -> Result<u32, StanzaError> {
        let (is_admin, per_minute, rooms_max) = self.shared.with_host(self.jid.domain(), |host| {
            let is_admin = is_host_admin(host, creator);
            (
                is_admin,
                host.rooms.changes_per_minute,
                host.rooms.per_account,
            )
        });
        if is_admin {
            return Ok(u32::MAX);
        }

        let mut limiter = self.shared.limiter.lock();
        limiter.count(&creator.bare, 1, per_minute, now)?;
        Ok(rooms_max)
    }

    /// §10.1: creates the room. With `rooms.lock_new`, it is locked until its owner has configured it.
    async fn create(&mut self, input: &Incoming) -> Result<(), StanzaError> {
        if let Some(error) = self.reserved_name_error(input) {
            return Err(error);
        }
        let subscriber = subscribing_nick(&input.stanza);
        let nick = input
            .stanza
            .to()
            .and_then(Jid::resource)
            .or(subscriber.as_deref());
        let text = match (self.jid.localpart(), nick.and_then(nick::key)) {
            (None, _) => "the room name is missing",
            (Some(name), _) if prepare_localpart(name).is_err() => {
                "the room name contains characters that are not allowed"
            }
            (_, None) => "the nickname is missing or has no visible characters",
            _ => "",
        };
        if !text.is_empty() {
            return Err(StanzaError::new(StanzaCondition::JidMalformed).text(text));
        }
        let (service, name) = (self.jid.domain(), self.jid.localpart().unwrap_or_default());
        let is_creator = self
            .shared
            .with_host(service, |host| may_create(host, &input.from));
        let domain = input.from.bare.domain();
        if !is_creator && !may_create_rooms(&self.shared.config.borrow(), domain, service) {
            let text = "this room does not exist, and you may not create rooms here (option rooms.creators)";
            return Err(StanzaError::new(StanzaCondition::NotAllowed).text(text));
        }
        let now = clock::timestamp();
        let rooms_max = self.count_creation(&input.from, now)?;
        let config = self.shared.with_host(service, |host| {
            let mut config = initial_config(host);
            config.is_open = !host.rooms.lock_new || subscriber.is_some();
            config
        });
        let (owner, settings) = (input.from.bare.as_str(), config.stored(None));
        let storage = self.shared.storage.clone();
        let server = self.shared.config.borrow().clone();
        // The hook events about the room's first owner are stored together with the room.
        let events = room_members::created(&*storage, &server, &self.jid, owner, &[]).await;
        let events = events.map_err(|error| storage_error(&error))?;
        let created = storage.room_create(service, name, &settings, owner, rooms_max, now, &events);
        created.await.map_err(|error| match error {
            eider_storage::Error::Full(_) => StanzaError::over("rooms_per_account")
                .kind(ErrorType::Wait)
                .text(format!(
                    "you can have at most {rooms_max} rooms; delete one first"
                )),
            other => storage_error(&other),
        })?;
        self.load(None)
            .await
            .map_err(|error| storage_error(&error))?;
        if let RoomState::Room(room) = &mut self.state {
            // The creator's join gets status 201 (room created). A subscriber does not join.
            room.is_new = subscriber.is_none();
        }
        Ok(())
    }
}
