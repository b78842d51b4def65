//! Loads a room from the database and readmits its stored occupants, or creates the room on the first join (XEP-0045 §10.1).

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use eider_base::errors::storage_error;
use eider_base::fault::Point;
use eider_base::{clock, fault};
use eider_core::gateway_permissions::may_create_rooms;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::remote_sessions::absent;
use eider_storage::{
    ArchiveFilter, Direction, PageRequest, RoomFound, RoomGone, RoomOccupant, Storage,
};
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::{FullJid, Jid, prepare_localpart};
use eider_xmpp::ns;
use eider_xmpp::payload::muc::Role;
use eider_xmpp::stanza::{Kind, PresenceType, Stanza};
use futures_util::stream::{self, StreamExt};

use crate::closing::Inside;
use crate::creating::{initial_config, may_create};
use crate::presence::not_inside;
use crate::read_position::{DeliveryState, ReadPosition};
use crate::room::{Ask, Effect, Effects, Event, Room};
use crate::task::{Known, Task};
use crate::{delivery, history, nick};

/// Number of occupants' accounts that are loaded concurrently.
const READ_AT_ONCE: usize = 16;
/// Maximum bytes that are read to fill the history.
const HISTORY_BYTES: u64 = 1 << 20;
/// Further rows read at once if the newest do not fill the history.
const HISTORY_PAGE_ROWS: u32 = 200;

/// Fills a room's history from the end of its archive.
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
        let found = storage.archive_query(room.id(), &all, &page).await?;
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
    pages
        .iter()
        .rev()
        .flatten()
        .for_each(|row| room.remember(row));
    Ok(())
}

impl Task {
    /// Loads the room and readmits its occupants. Returns the resulting announcements. `leaver` is a session whose departure is
    /// the next event.
    pub(crate) async fn load(
        &mut self,
        leaver: Option<u64>,
    ) -> Result<Effects, eider_storage::Error> {
        let (service, name) = (self.jid.domain(), self.jid.localpart().unwrap_or_default());
        let storage = self.shared.storage.clone();
        if let Known::Unread(Some(inside)) = &self.known {
            // The occupants are in memory. Once this write succeeds, an earlier one with an unknown outcome is settled too.
            storage.room_occupants_set(inside.room, &[]).await?;
        }
        let found = storage.room_find(service, name, clock::timestamp()).await?;
        let (record, affiliations, mut occupants) = match found {
            Some(RoomFound::Room(room, affiliations, inside)) => (room, affiliations, inside),
            Some(RoomFound::Gone(gone)) => return Ok(self.nothing(Some(gone))),
            None => return Ok(self.nothing(None)),
        };
        let last = storage.archive_last_position(record.id).await?;
        let bounds = self.shared.bounds(service);
        let (jid, ids) = (self.jid.clone(), self.shared.ids.clone());
        let mut room = Room::new(jid, &record, &affiliations, last, bounds, ids);
        read_history(&*storage, &mut room).await?;
        let unstored = self.take_unstored(&occupants);
        occupants.extend(unstored);
        if !occupants.is_empty() {
            occupants.append(&mut self.survivors());
            // Keep the occupants in memory in case this write fails.
            let (room, noted) = (record.id, self.outliving(&occupants));
            self.known = Known::Unread(Some(Inside { room, occupants }));
            storage.room_occupants_set(room, &noted).await?;
        }
        let inside = self.survivors();
        let news = self.readmit(&mut room, &inside, leaver);
        room.await_granted(&inside, clock::timestamp());
        self.stored_roles.clear();
        let clients = room.occupants().clients();
        let clients: Vec<_> = clients.map(|(_, client)| client.handle.clone()).collect();
        let (absent, clients): (Vec<_>, Vec<_>) =
            (clients.into_iter()).partition(|client| client.mailbox.lost_since().is_some());
        if !absent.is_empty() {
            self.await_absent();
        }
        self.given_up = HashMap::new();
        let cache = &self.shared.cache;
        stream::iter(&clients)
            .for_each_concurrent(READ_AT_ONCE, |client| delivery::note_blocks(cache, client))
            .await;
        fault::reached(Point::RoomLoaded);
        self.known = Known::Room(Box::new(room));
        self.loaded_at = tokio::time::Instant::now();
        if !absent.is_empty() || clients.iter().any(|client| self.is_noted(client)) {
            self.schedule_store();
        }
        Ok(news)
    }

    /// The occupants that remain stored after loading. In a cluster all do, because this home may fail too.
    fn outliving(&self, inside: &[RoomOccupant]) -> Vec<RoomOccupant> {
        let mut all = if self.shared.sessions.peers.is_member() {
            inside.to_vec()
        } else {
            Vec::new()
        };
        let is_visitor = |who: &&mut RoomOccupant| {
            who.jid
                .parse()
                .is_ok_and(|jid| self.shared.remote_domains.has(&jid))
        };
        // Federated users are stored without presence, as in `store_occupants`.
        all.iter_mut()
            .filter(is_visitor)
            .for_each(|who| who.presence.clear());
        all
    }

    /// Takes the occupants that were kept when the room's state was discarded.
    fn survivors(&mut self) -> Vec<RoomOccupant> {
        let inside = match &mut self.known {
            Known::Unread(inside) => inside.take(),
            Known::Nothing(_) | Known::Room(_) => None,
        };
        inside.map(|inside| inside.occupants).unwrap_or_default()
    }

    /// Records that the room does not exist, and notifies its former occupants.
    fn nothing(&mut self, gone: Option<RoomGone>) -> Effects {
        let mut news = Effects::default();
        for was in self.survivors() {
            if let Some(handle) = self.session(&was, None) {
                self.tell_removed(&handle, &was, &mut news);
            }
        }
        self.known = Known::Nothing(gone);
        news
    }

    /// Readmits each stored client whose session still exists, has not left, and may still join. Announces the others as gone.
    fn readmit(&self, room: &mut Room, inside: &[RoomOccupant], leaver: Option<u64>) -> Effects {
        let (mut news, mut missing) = (Effects::default(), BTreeMap::new());
        let mut back = Vec::new();
        let password = room.config.password.clone();
        for was in inside {
            let Some(key) = nick::key(&was.nick) else {
                continue;
            };
            let Some(from) = self.session(was, leaver) else {
                missing.insert(key, was);
                continue;
            };
            let said = Stanza::parse_stored(was.presence.clone()).ok();
            let may_enter = room.may_enter(&from.bare, password.as_deref()).is_ok()
                && self.shared.banned(&from.bare, self.jid.domain()).is_none();
            if let Some(stanza) = said.filter(|_| may_enter) {
                let role = Role::from_name(&was.role);
                let ask = Ask { from, stanza };
                room.place(&ask, &was.nick, &key, role);
                room.mark_changed(&key);
                back.push((ask.from, was));
            } else {
                self.tell_removed(&from, was, &mut news);
                missing.insert(key, was);
            }
        }
        room.note_room_state();
        room.notes.mark();
        room.notes.mark();
        let now = room.now();
        for (client, was) in back {
            let heard = ReadPosition {
                position: was.heard.0,
                step: if was.live { now.step } else { 0 },
            };
            let is_waiting = !was.live && client.is_awake();
            if let Some(address) = room.occupants.of(client.key).map(|one| one.jid.to_jid()) {
                self.seat(&client, &address, heard.position);
            }
            if client.mailbox.lost_since().is_some() {
                room.set_delivery_state(client.key, DeliveryState::Behind(heard));
            } else if heard.position < now.position || is_waiting {
                room.set_delivery_state(client.key, DeliveryState::Behind(heard));
                news.0.push(Effect::Read(client, heard));
            } else if !was.live {
                room.set_delivery_state(client.key, DeliveryState::Inactive(0));
            }
        }
        missing.retain(|key, _| room.occupants.get(key).is_none());
        for was in missing.values() {
            room.tell_missing(was, &mut news);
        }
        news
    }

    /// The session of a stored occupant, if it still considers itself in the room. A closing session (`leaver`) withdraws its
    /// directed presence before the room is notified.
    fn session(&self, was: &RoomOccupant, leaver: Option<u64>) -> Option<Arc<SessionHandle>> {
        let full = FullJid::parse(&was.jid).ok()?;
        // A federated user has no local session, so it is assumed to be still there.
        if self.shared.remote_domains.has(&full.to_jid()) {
            return Some(self.shared.remote_domains.visitor(&full.to_jid()));
        }
        let (sessions, room) = (&self.shared.sessions, self.jid.as_str());
        let known = self
            .given_up
            .get(&full.to_jid())
            .filter(|one| one.mailbox.home().is_some());
        let local = sessions.find(&full).filter(|handle| {
            // If the room comes from another home, a session with a seat reports its own position.
            let is_told = self.given_up.is_empty() && handle.is_seated(room);
            (handle.has_directed(room) || leaver == Some(handle.key)) && !is_told
        });
        let may_come = sessions.peers.is_member() && !was.presence.is_empty();
        let absent = || may_come.then(|| Arc::new(absent(full.to_jid())));
        known.cloned().or(local).or_else(absent)
    }

    fn tell_removed(&self, handle: &Arc<SessionHandle>, was: &RoomOccupant, news: &mut Effects) {
        let address = self.jid.with_resource(&was.nick).ok();
        let address = address.map(|address| address.to_jid());
        news.send(handle, not_inside(address.as_ref()));
    }

    /// Handles an event for a room that does not exist. A join creates the room (§7.2.11).
    pub(crate) async fn without_room(&mut self, event: Event) -> Effects {
        let mut out = Effects::default();
        let (ask, own) = match event {
            Event::Received(ask, own) => (ask, own),
            Event::Posted(ask) => {
                let missing = StanzaError::new(StanzaCondition::ItemNotFound);
                out.refuse(&ask, &missing.text("the room does not exist"));
                return out;
            }
            _ => return out,
        };
        if ask.stanza.kind() != Kind::Presence {
            let missing = || StanzaError::new(StanzaCondition::ItemNotFound);
            out.refuse(&ask, &self.reserved(&ask).unwrap_or_else(missing));
            return out;
        }
        if ask.stanza.presence_type() != Ok(PresenceType::Available) {
            return out;
        }
        if !ask.stanza.has("x", ns::MUC) {
            out.send(&ask.from, not_inside(ask.stanza.to()));
            return out;
        }
        match self.create(&ask).await {
            Ok(()) => self.apply(Event::Received(ask, own)),
            Err(error) => {
                out.refuse(&ask, &error.by(self.jid.to_jid()));
                out
            }
        }
    }

    /// The error for a requester who may not use the name of a destroyed room, with the room that replaces it.
    fn reserved(&self, ask: &Ask) -> Option<StanzaError> {
        let Known::Nothing(Some(gone)) = &self.known else {
            return None;
        };
        if gone.owner.as_deref() == Some(ask.from.bare.as_str()) {
            return None;
        }
        let mut error = StanzaError::new(StanzaCondition::Gone);
        error.address = gone.address.as_ref().map(|jid| format!("xmpp:{jid}?join"));
        error.text = gone.reason.clone();
        Some(error.by(self.jid.to_jid()))
    }

    /// §10.1: creates the room. With `rooms.lock_new`, it is locked until its owner has configured it.
    async fn create(&mut self, ask: &Ask) -> Result<(), StanzaError> {
        if let Some(error) = self.reserved(ask) {
            return Err(error);
        }
        let nick = ask.stanza.to().and_then(Jid::resource);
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
            .with_host(service, |host| may_create(host, &ask.from));
        let domain = ask.from.bare.domain();
        if !is_creator && !may_create_rooms(&self.shared.config.borrow(), domain, service) {
            let text = "this room does not exist, and you may not create rooms here (option rooms.creators)";
            return Err(StanzaError::new(StanzaCondition::NotAllowed).text(text));
        }
        let bounds = self.shared.bounds(service);
        let now = clock::timestamp();
        let pace = &self.shared.pace;
        pace.lock().count(&ask.from.bare, 1, bounds.changes, now)?;
        let (rooms_max, config) = self.shared.with_host(service, |host| {
            let mut config = initial_config(host);
            config.is_open = !host.rooms.lock_new;
            (host.rooms.per_account, config)
        });
        let (owner, settings) = (ask.from.bare.as_str(), config.stored(None));
        let storage = self.shared.storage.clone();
        let made = storage.room_create(service, name, &settings, owner, rooms_max, now);
        made.await.map_err(|error| match error {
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
        if let Known::Room(room) = &mut self.known {
            room.is_new = true;
        }
        Ok(())
    }
}
