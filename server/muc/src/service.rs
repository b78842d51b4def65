//! XEP-0045 §6.1 to §6.3: the group chat service of each host. It answers service discovery and passes stanzas to the rooms'
//! tasks. A room is loaded on demand, when the first job for it arrives.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use aws_lc_rs::hmac;
use eider_base::errors::storage_error;
use eider_base::metrics::{Counted, Metrics};
use eider_config::{ArchiveForce, ConfigWatch, Host};
use eider_core::account::cache::AccountCache;
use eider_core::messages::delivery::LocalDelivery;
use eider_core::messages::federation::RemoteDomains;
use eider_core::messages::pipeline::Pipeline;
use eider_core::messages::stanza_ids::StanzaIds;
use eider_core::messages::writer::{Stored, Writer};
use eider_core::presence::RoomPresence;
use eider_core::roster::Rosters;
use eider_core::sessions::{SessionHandle, Sessions};
use eider_core::spec::{Component, Target};
use eider_services::messages::Post;
use eider_storage::{AccountId, Position, RoomRecord, RoomSettings, RoomsListed, Storage};
use eider_xep::archive::{ArchiveRequest, Archives, HiddenEncryption, KeptSenders, Senders};
use eider_xep::{Access, Answer, DeferredWork, Request, Route, Routes, handler, request_kind};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::disco::{Identity, Info, Item, items};
use eider_xmpp::payload::rsm;
use eider_xmpp::stanza::{Stanza, iq_result};
use foldhash::fast::RandomState;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::absent_members::AbsenceNotifier;
use crate::config::RoomConfig;
use crate::database_turns::DatabaseTurns;
use crate::nick_lookups::NickLookups;
use crate::rate_limit::RateLimiter;
use crate::room::{AccountRequest, Event, HostLimits, Ids, Incoming, refusal};
use crate::subscriptions::parked::{self, Parked};
use crate::task::{Job, Task, Work};
use crate::{Follow, abandoned_rooms, delivery, mentions};

/// Capacity of a room's job queue. Senders wait while it is full.
const JOBS_MAX: usize = 64;
/// Maximum number of rooms on one page of the room list.
const PAGE_ROOMS: u32 = 100;

/// The dependencies from which the group chat service is built.
pub struct RoomsParts {
    pub config: ConfigWatch,
    pub storage: Arc<dyn Storage>,
    pub sessions: Arc<Sessions>,
    pub cache: Arc<AccountCache>,
    pub rosters: Arc<Rosters>,
    /// Delivery to local accounts.
    pub delivery: Arc<LocalDelivery>,
    pub writer: Writer,
    /// Federation with remote servers.
    pub remote_domains: Arc<RemoteDomains>,
    /// Encodes archive positions as stanza-ids.
    pub ids: Arc<StanzaIds>,
    /// The HMAC key from which occupant ids are derived.
    pub occupant_key: Vec<u8>,
    pub metrics: Arc<Metrics>,
}

/// A room whose task is running.
struct Running {
    queue: mpsc::Sender<Job>,
    /// Its number of occupants if it is public, and otherwise 0.
    occupants: Arc<AtomicU32>,
}

/// State and dependencies shared by the tasks of all rooms.
pub struct Shared {
    pub(crate) config: ConfigWatch,
    pub(crate) storage: Arc<dyn Storage>,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) cache: Arc<AccountCache>,
    pub(crate) ids: Arc<Ids>,
    /// Sends messages to accounts, and holds the archive writer.
    pub(crate) post: Post,
    pub(crate) remote_domains: Arc<RemoteDomains>,
    pub(crate) metrics: Arc<Metrics>,
    /// Cancelled when the server shuts down.
    pub(crate) closing: CancellationToken,
    pub(crate) absence_notifiers: Vec<Box<dyn AbsenceNotifier>>,
    archives: Archives,
    /// The IQ handlers. The reference is weak because some of the handlers hold this service.
    routes: OnceLock<Weak<Routes>>,
    rooms: Mutex<HashMap<BareJid, Running, RandomState>>,
    /// The followers of rooms that are not loaded.
    pub(crate) parked: Parked,
    /// Limits how fast each account creates rooms.
    pub(crate) limiter: Mutex<RateLimiter>,
    /// Limits how many rooms use the database at once for background work.
    pub(crate) turns: DatabaseTurns,
    pub(crate) nick_lookups: Mutex<NickLookups>,
    pub(crate) tasks: TaskTracker,
}

/// The rooms of all hosts. Cheap to clone.
#[derive(Clone)]
pub struct Rooms(pub(crate) Arc<Shared>);

impl Rooms {
    pub fn new(parts: RoomsParts) -> Rooms {
        let RoomsParts {
            config,
            storage,
            sessions,
            cache,
            rosters,
            delivery,
            writer,
            remote_domains,
            ids,
            occupant_key,
            metrics,
        } = parts;
        let pipeline = Pipeline::new(
            sessions.clone(),
            cache.clone(),
            rosters.clone(),
            remote_domains.clone(),
        );
        let post = Post {
            config: config.clone(),
            pipeline,
            cache: cache.clone(),
            rosters,
            delivery,
            writer,
            peers: sessions.peers.clone(),
        };
        Rooms(Arc::new(Shared {
            archives: Archives::new(storage.clone(), cache.clone(), ids.clone()),
            ids: Arc::new(Ids {
                messages: ids,
                occupants: hmac::Key::new(hmac::HMAC_SHA256, &occupant_key),
            }),
            config,
            storage,
            sessions,
            cache,
            post,
            remote_domains,
            metrics,
            closing: CancellationToken::new(),
            absence_notifiers: vec![Box::new(mentions::MentionNotifier)],
            routes: OnceLock::new(),
            rooms: Mutex::default(),
            parked: Parked::default(),
            limiter: Mutex::default(),
            turns: DatabaseTurns::default(),
            nick_lookups: Mutex::default(),
            tasks: TaskTracker::new(),
        }))
    }

    /// Sets the IQ handlers that answer requests to occupants' accounts. Must be called once, before any session is served.
    pub fn extend(&self, routes: &Arc<Routes>) {
        let set = self.0.routes.set(Arc::downgrade(routes)).is_ok();
        assert!(set, "set once");
    }

    /// Returns the handle through which presence reaches rooms. It is weak: the code that changes accounts keeps the presence
    /// service alive for longer than the archive writer may run.
    pub fn for_presence(&self) -> Arc<dyn RoomPresence> {
        Arc::new(crate::routing::WeakRooms(Arc::downgrade(&self.0)))
    }

    /// Handles an IQ for a room or an occupant. Returns once it has been answered or forwarded.
    pub async fn iq(&self, from: &Arc<SessionHandle>, stanza: Stanza) {
        let (done, answer) = oneshot::channel();
        self.ask(from, stanza, Some(done)).await;
        let _ = answer.await;
    }

    /// Queues a client's stanza for the room to which it is addressed.
    pub(crate) async fn ask(
        &self,
        from: &Arc<SessionHandle>,
        stanza: Stanza,
        done: Option<oneshot::Sender<Stored>>,
    ) {
        let Some(room) = stanza.to().map(Jid::bare) else {
            return;
        };
        let input = Incoming {
            from: from.clone(),
            stanza,
        };
        let work = Work::Event(Event::Received(input, None));
        self.0.enqueue(&room, Job { work, done }).await;
    }

    /// Makes the sessions of subscribers (MUC/Sub) report to their rooms, and starts the periodic removal of abandoned temporary
    /// rooms. Call it after the saved sessions have been restored.
    pub fn start_background_work(&self) {
        for session in self.0.sessions.all() {
            self.follow(&session, Follow::Restored);
        }
        self.0.tasks.spawn(abandoned_rooms::run(self.0.clone()));
        let checking = parked::run(self.0.clone());
        self.0
            .tasks
            .spawn(self.0.closing.clone().run_until_cancelled_owned(checking));
    }

    /// The rooms that have a task on this server.
    pub fn running(&self) -> Vec<BareJid> {
        self.0.loaded(|_| true)
    }

    /// Stops the tasks of all rooms. Each stores its occupants for the next start.
    pub async fn close(&self) {
        self.0.closing.cancel();
        self.0.tasks.close();
        self.0.tasks.wait().await;
    }

    /// The IQ handlers of the service itself: discovery, search, subscriptions, and a subscriber's request to skip the replay of
    /// missed messages.
    pub fn routes(&self) -> Vec<Route> {
        let discovery = [ns::DISCO_INFO, ns::DISCO_ITEMS].map(|namespace| Route {
            target: Target::Component(Component::Rooms),
            ns: namespace,
            name: "query",
            access: Access::Anyone,
            switch: None,
            handler: handler(self, |this, request| async move {
                this.discover(&request).await
            }),
        });
        discovery
            .into_iter()
            .chain([
                self.search_route(),
                self.subscriptions_route(),
                self.skip_replay_route(),
            ])
            .collect()
    }

    async fn discover(&self, request: &Request) -> Answer {
        if request.set || request.payload.attr("node").is_some() {
            return Err(StanzaError::new(if request.set {
                StanzaCondition::BadRequest
            } else {
                StanzaCondition::ItemNotFound
            }));
        }
        if request.payload.ns() == ns::DISCO_ITEMS {
            return self.0.list(request).await;
        }
        let target = Target::Component(Component::Rooms);
        let features = eider_xep::features(&request.config, request.host(), target);
        let subscriptions = request.host().rooms.subscriptions.then_some(ns::MUC_SUB);
        let name = Component::Rooms.name();
        let info = Info {
            identities: vec![Identity::new("conference", "text").named(name)],
            features: features
                .into_iter()
                .chain(subscriptions)
                .map(Into::into)
                .collect(),
            ..Info::default()
        };
        Ok(Some(info.to_element()))
    }
}

/// The display name in a room's stored settings, or an empty string.
pub fn name_of(settings: &RoomSettings) -> String {
    let config: Option<RoomConfig> = serde_json::from_slice(&settings.config).ok();
    config.map(|config| config.name).unwrap_or_default()
}

impl Shared {
    /// Whether this cluster member is responsible for the room, and is not shutting down.
    pub(crate) fn is_served(&self, room: &BareJid) -> bool {
        let peers = &self.sessions.peers;
        // An address without a localpart is the service and not a room. Any cluster member can refuse such a stanza.
        let is_here = room.localpart().is_none() || peers.keeps(peers.slot(room.as_str()));
        is_here && !self.closing.is_cancelled()
    }

    /// Parks a follower's report if the room is served here and has no task. Returns whether it did.
    pub(crate) fn park(&self, room: &BareJid, session: &Arc<SessionHandle>, position: i64) -> bool {
        let rooms = self.rooms.lock();
        let is_parked = !rooms.contains_key(room) && self.is_served(room);
        if is_parked {
            self.parked.add(room, session.clone(), position);
        }
        is_parked
    }

    /// Unregisters the matching rooms, drops their parked followers, and returns their job queues.
    pub(crate) fn take_queues(
        &self,
        is_taken: impl Fn(&BareJid) -> bool,
    ) -> Vec<mpsc::Sender<Job>> {
        let mut rooms = self.rooms.lock();
        self.parked.forget(&is_taken);
        let taken = rooms.extract_if(|room, _| is_taken(room));
        taken.map(|(_, running)| running.queue).collect()
    }

    /// Returns a room's job queue, and starts its task if necessary. The queue is closed if this member does not serve the room.
    pub(crate) fn queue(self: &Arc<Self>, room: &BareJid) -> mpsc::Sender<Job> {
        let mut rooms = self.rooms.lock();
        if let Some(running) = rooms.get(room).filter(|one| !one.queue.is_closed()) {
            return running.queue.clone();
        }
        let (queue, jobs) = mpsc::channel(JOBS_MAX);
        if self.is_served(room) {
            let task = Task::new(self.clone(), room.clone(), jobs);
            let (queue, occupants) = (queue.clone(), task.listed_occupants.clone());
            rooms.insert(room.clone(), Running { queue, occupants });
            let counted = Counted::new(&self.metrics.rooms);
            self.tasks.spawn(async move {
                task.run().await;
                drop(counted);
            });
        }
        queue
    }

    /// Unregisters an idle room, unless a job is queued or about to be sent. Returns whether the task may exit.
    pub(crate) fn forget(&self, room: &BareJid, jobs: &mpsc::Receiver<Job>) -> bool {
        let mut rooms = self.rooms.lock();
        // One sender is in `rooms`. Any other belongs to a caller that may be about to send a job.
        let is_unused = jobs.is_empty() && jobs.sender_strong_count() <= 1;
        if is_unused {
            rooms.remove(room);
        }
        is_unused
    }

    /// Calls `read` with the settings of the host that owns this service. Returns the default if there is no such host.
    pub(crate) fn with_host<T: Default>(&self, service: &str, read: impl FnOnce(&Host) -> T) -> T {
        let config = self.config.borrow();
        Component::of(&config, service).map_or_else(T::default, |(_, host)| read(host))
    }

    pub(crate) fn limits(&self, service: &str) -> HostLimits {
        self.with_host(service, |host| HostLimits {
            occupants: host.rooms.occupants,
            history: host.rooms.history,
            archives: host.archives(),
            stores_nothing: host.archive_force == ArchiveForce::Off,
            keeps_everything: host.archives_everything(),
            changes: host.rooms.changes_per_minute,
            subscriptions: host.rooms.subscriptions,
        })
    }

    /// The IQ handlers, or `None` after shutdown.
    pub(crate) fn routes(&self) -> Option<Arc<Routes>> {
        self.routes.get().and_then(Weak::upgrade)
    }

    pub(crate) fn is_loaded(&self, room: &BareJid) -> bool {
        self.rooms.lock().contains_key(room)
    }

    /// The addresses of the loaded rooms that match the filter.
    pub(crate) fn loaded(&self, is_wanted: impl Fn(&BareJid) -> bool) -> Vec<BareJid> {
        let rooms = self.rooms.lock();
        let rooms = rooms.keys().filter(|room| is_wanted(room));
        rooms.cloned().collect()
    }

    /// The occupied public rooms of a service on this member, each with its number of occupants.
    pub(crate) fn occupied(&self, service: &str) -> Vec<(BareJid, u32)> {
        let rooms = self.rooms.lock();
        let counts = rooms
            .iter()
            .map(|(room, one)| (room, one.occupants.load(Ordering::Relaxed)));
        let occupied = counts.filter(|(room, count)| *count > 0 && room.domain() == service);
        occupied
            .map(|(room, count)| (room.clone(), count))
            .collect()
    }

    /// §17.4: answers a request to an occupant from its account (for example for the vCard) instead of from its client.
    pub(crate) async fn ask_account(&self, request: AccountRequest) {
        let input = &request.input;
        let account = request.account;
        let payload = input.stanza.children().next().map(|child| child.element());
        let (Some(payload), Some(routes)) = (payload, self.routes()) else {
            return;
        };

        let is_pseudonym = request.is_pseudonym;
        let visible = move |answer: Answer| match answer {
            Ok(Some(payload)) if is_pseudonym => Ok(crate::pseudonyms::avatar_of(&payload)),
            other => other,
        };
        let is_remote = self.remote_domains.has(&account.to_jid());
        let is_read = request_kind(&input.stanza) == Some(false);
        // In an anonymous room, an answer that only contacts get would reveal who is behind a nickname.
        let from = if request.shows_jids && is_read && !is_remote {
            input.from.full.clone()
        } else {
            request.occupant
        };

        let stanza = input.stanza.addressed(&from, &account.to_jid());
        if is_remote {
            let answer = self
                .remote_domains
                .ask(|id| stanza.rewrite().id(id).build())
                .await;
            // Only the condition is kept, because the rest of an error could reveal the real JID.
            let condition_only = |error: StanzaError| StanzaError::new(error.condition);
            return self.answer(input, visible(answer.map_err(condition_only)));
        }
        let request = Request {
            stanza,
            payload,
            set: request_kind(&input.stanza).unwrap_or_default(),
            from,
            to: account,
            session: None,
            config: self.config.borrow().clone(),
            afterwards: DeferredWork::default(),
        };
        let afterwards = request.afterwards.clone();
        let answer = routes.answer(Target::Account, request).await;
        self.answer(input, visible(answer));
        afterwards.run().await;
    }

    /// XEP-0313: answers a query to a room's archive.
    pub(crate) async fn read_archive(
        &self,
        input: &Incoming,
        room: AccountId,
        senders: Senders,
        kept_senders: KeptSenders,
        hidden_up_to: Option<Position>,
        hidden_encryption: HiddenEncryption,
    ) {
        let payload = input.stanza.children().next().map(|child| child.element());
        let (Some(payload), Some(jid)) = (payload, input.stanza.to().map(Jid::bare)) else {
            return;
        };
        let config = self.config.borrow().clone();
        let Some((_, host)) = Component::of(&config, jid.domain()) else {
            return;
        };
        let asked = ArchiveRequest {
            config: &config,
            host,
            owner: room,
            archive: &jid,
            session: &input.from,
            senders: Some(senders),
            kept_senders,
            hidden_up_to,
            hidden_encryption,
        };
        let set = request_kind(&input.stanza).unwrap_or_default();
        let answer = self.archives.answer(&asked, &payload, set).await;
        self.answer(input, answer);
    }

    pub(crate) fn answer(&self, input: &Incoming, answer: Answer) {
        let reply = match answer {
            Ok(payload) => Some(iq_result(&input.stanza, payload)),
            Err(error) => {
                self.metrics.stanza_error(&error);
                refusal(&input.stanza, &error)
            }
        };
        if let Some(reply) = reply {
            delivery::answer(&input.from, reply);
        }
    }

    /// §6.3: lists the public rooms, in pages ordered by name.
    async fn list(&self, request: &Request) -> Answer {
        let bad = || StanzaError::new(StanzaCondition::BadRequest);
        let set = request
            .payload
            .child("set", ns::RSM)
            .map(rsm::Request::parse);
        let asked = set.transpose().map_err(|_| bad())?.unwrap_or_default();
        let service = request.to.as_str();
        let after = match &asked.position {
            rsm::Position::First => None,
            rsm::Position::After(id) => {
                let jid = BareJid::parse(id).map_err(|_| bad())?;
                jid.localpart().map(str::to_owned)
            }
            _ => return Err(StanzaError::new(StanzaCondition::FeatureNotImplemented)),
        };
        let limit = asked.max.unwrap_or(PAGE_ROOMS).min(PAGE_ROOMS);
        let found =
            self.storage
                .room_list(service, RoomsListed::Public, after.as_deref(), limit + 1);
        let mut found = found.await.map_err(|error| storage_error(&error))?;
        let has_more = found.len() > limit as usize;
        found.truncate(limit as usize);
        let item = |room: &RoomRecord| {
            let jid = BareJid::new(Some(&room.name), service).ok()?;
            let name = Some(name_of(&room.settings)).filter(|name| !name.is_empty());
            Some(Item {
                name: Some(name.unwrap_or_else(|| room.name.clone())),
                ..Item::new(jid)
            })
        };
        let shown: Vec<Item> = found.iter().filter_map(item).collect();
        let ends = shown.first().zip(shown.last());
        let set = rsm::Page {
            ends: ends.map(|(first, last)| (first.jid.as_str(), last.jid.as_str())),
            index: None,
            count: None,
        };
        let is_page = has_more || request.payload.has("set", ns::RSM);
        let set: Option<Element> = is_page.then(|| set.to_element());
        Ok(Some(items(None, shown.iter().cloned()).with_children(set)))
    }
}
