//! XEP-0045 §6.1 to §6.3: the service of a host, and the way to its rooms. A room is loaded when somebody wants something of it.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};

use aws_lc_rs::hmac;
use eider_storage::{AccountId, RoomRecord, RoomSettings, RoomsListed, Storage};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::disco::{Identity, Info, Item, items};
use eider_xmpp::payload::rsm;
use eider_xmpp::stanza::{Stanza, error_reply, iq_result};
use foldhash::fast::RandomState;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::absent_members::WhoWasAway;
use super::config::RoomConfig;
use super::rate_limit::Pace;
use super::recent_occupants::Recent;
use super::room::{Ask, Bounds, Event, Ids};
use super::task::{Job, Task, What};
use super::{abandoned_rooms, delivery, mentions};
use crate::account::cache::AccountCache;
use crate::account::delivery::LocalDelivery;
use crate::account::federation::RemoteDomains;
use crate::account::message::Message;
use crate::account::presence::RoomPresence;
use crate::account::roster::Rosters;
use crate::account::stanza_ids::StanzaIds;
use crate::account::writer::{Stored, Writer};
use crate::ban_lists::BanLists;
use crate::config::{ConfigWatch, Host};
use crate::errors::storage_error;
use crate::metrics::{Counted, Metrics};
use crate::pipeline::Pipeline;
use crate::services::messages::Post;
use crate::sessions::resumable::Lineage;
use crate::sessions::{SessionHandle, Sessions};
use crate::spec::{Component, Target};
use crate::xep::archive::{Archives, Asked, Senders};
use crate::xep::{self, Access, Afterwards, Answer, Request, Route, Routes, handler, request_kind};

/// What waits for one room; further senders wait.
const JOBS_MAX: usize = 64;
/// Rooms listed at once.
const PAGE_ROOMS: u32 = 100;

/// What rooms are built over.
pub struct RoomsParts {
    /// The configuration valid now.
    pub config: ConfigWatch,
    /// The database.
    pub storage: Arc<dyn Storage>,
    /// Bound sessions.
    pub sessions: Arc<Sessions>,
    /// Account facts.
    pub facts: Arc<AccountCache>,
    /// Rosters.
    pub rosters: Arc<Rosters>,
    /// Delivery to local accounts.
    pub delivery: Arc<LocalDelivery>,
    /// The archive writer.
    pub writer: Writer,
    /// Other servers.
    pub remote_domains: Arc<RemoteDomains>,
    /// Ids of archived messages.
    pub ids: Arc<StanzaIds>,
    /// The key of occupants' ids.
    pub occupant_key: Vec<u8>,
    /// Counters.
    pub metrics: Arc<Metrics>,
}

/// What all rooms share.
pub struct Shared {
    pub(super) config: ConfigWatch,
    pub(super) storage: Arc<dyn Storage>,
    pub(super) sessions: Arc<Sessions>,
    pub(super) facts: Arc<AccountCache>,
    pub(super) ids: Arc<Ids>,
    pub(super) post: Post,
    pub(super) remote_domains: Arc<RemoteDomains>,
    pub(super) metrics: Arc<Metrics>,
    /// The server stops.
    pub(super) closing: CancellationToken,
    pub(super) who_was_away: Vec<Box<dyn WhoWasAway>>,
    pub(super) ban_lists: Arc<BanLists>,
    archives: Archives,
    /// Of accounts, which know this service.
    routes: OnceLock<Weak<Routes>>,
    rooms: Mutex<HashMap<BareJid, mpsc::Sender<Job>, RandomState>>,
    /// New rooms of each account.
    pub(super) pace: Mutex<Pace>,
    pub(super) recent: Mutex<Recent>,
    pub(super) tasks: TaskTracker,
}

/// The rooms of all hosts. Cheap to clone.
#[derive(Clone)]
pub struct Rooms(pub(super) Arc<Shared>);

impl Rooms {
    /// Rooms over these parts; none is loaded.
    pub fn new(parts: RoomsParts) -> Rooms {
        let RoomsParts {
            config,
            storage,
            sessions,
            facts,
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
            facts.clone(),
            rosters.clone(),
            remote_domains.clone(),
        );
        let post = Post {
            config: config.clone(),
            pipeline,
            facts: facts.clone(),
            rosters,
            delivery,
            writer,
            peers: sessions.peers.clone(),
        };
        Rooms(Arc::new(Shared {
            archives: Archives::new(storage.clone(), facts.clone(), ids.clone()),
            ids: Arc::new(Ids {
                messages: ids,
                occupants: hmac::Key::new(hmac::HMAC_SHA256, &occupant_key),
            }),
            config,
            storage,
            sessions,
            facts,
            post,
            remote_domains,
            metrics,
            closing: CancellationToken::new(),
            who_was_away: vec![Box::new(mentions::Notices)],
            ban_lists: Arc::default(),
            routes: OnceLock::new(),
            rooms: Mutex::default(),
            pace: Mutex::default(),
            recent: Mutex::default(),
            tasks: TaskTracker::new(),
        }))
    }

    /// Requests for the accounts of occupants go by these. Once, before any session is served.
    pub fn extend(&self, routes: &Arc<Routes>) {
        let set = self.0.routes.set(Arc::downgrade(routes)).is_ok();
        assert!(set, "set once");
    }

    /// The way of presence to them. It keeps nothing alive: who changes accounts has presence for longer than the archive's
    /// writer may run.
    pub fn for_presence(&self) -> Arc<dyn RoomPresence> {
        Arc::new(Arc::downgrade(&self.0))
    }

    /// A message that passed its sender's stages: for a room, or for an occupant. `failed`: the sessions that its client could
    /// not resume, where it may have sent this before. Given back where its room has too much to do: [`Rooms::wait`].
    ///
    /// # Errors
    /// The message.
    pub fn message(
        &self,
        from: &Arc<SessionHandle>,
        message: Message,
        failed: Option<Lineage>,
    ) -> Result<oneshot::Receiver<Stored>, Box<Message>> {
        let (done, answer) = oneshot::channel();
        let room = message.to.bare();
        let ask = Ask {
            from: from.clone(),
            stanza: message.stanza.clone(),
        };
        let message = Some(Box::new(message));
        let what = match failed {
            Some(failed) => What::Again(ask, message, failed),
            None => What::Event(Event::Asked(ask, message)),
        };
        let job = Job {
            what,
            done: Some(done),
        };
        match self.0.way(&room).try_send(job) {
            Ok(()) => Ok(answer),
            Err(mpsc::error::TrySendError::Full(job) | mpsc::error::TrySendError::Closed(job)) => {
                match job.what {
                    What::Event(Event::Asked(_, Some(message)))
                    | What::Again(_, Some(message), _)
                        if !self.0.closing.is_cancelled() =>
                    {
                        Err(message)
                    }
                    // The server stops: that nobody answers says that it was not stored.
                    _ => Ok(answer),
                }
            }
        }
    }

    /// Waits until a room takes something; false where it is not served here any more.
    pub async fn wait(&self, room: &BareJid) -> bool {
        let way = self.0.way(room);
        drop(way.reserve().await);
        self.0.is_served(room)
    }

    /// An iq for a room or an occupant; done once it is answered or passed on.
    pub async fn iq(&self, from: &Arc<SessionHandle>, stanza: Stanza) {
        let (done, answer) = oneshot::channel();
        self.ask(from, stanza, Some(done)).await;
        let _ = answer.await;
    }

    pub(super) async fn ask(
        &self,
        from: &Arc<SessionHandle>,
        stanza: Stanza,
        done: Option<oneshot::Sender<Stored>>,
    ) {
        let Some(room) = stanza.to().map(Jid::bare) else {
            return;
        };
        let ask = Ask {
            from: from.clone(),
            stanza,
        };
        let what = What::Event(Event::Asked(ask, None));
        self.0.tell(&room, Job { what, done }).await;
    }

    /// Ends deserted rooms now and then, until the server stops. To be called once the sessions of the last run are there.
    pub fn look_after(&self) {
        self.0.tasks.spawn(abandoned_rooms::run(self.0.clone()));
    }

    /// Ends every room's task; who is inside is noted for the next start.
    pub async fn close(&self) {
        self.0.closing.cancel();
        self.0.tasks.close();
        self.0.tasks.wait().await;
    }

    /// What the service itself answers.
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
        discovery.into_iter().chain([self.search_route()]).collect()
    }

    async fn discover(&self, request: &Request) -> Answer {
        if request.set || request.payload.attr("node").is_some() {
            return Err(StanzaError::new(match request.set {
                true => StanzaCondition::BadRequest,
                false => StanzaCondition::ItemNotFound,
            }));
        }
        if request.payload.ns() == ns::DISCO_ITEMS {
            return self.0.list(request).await;
        }
        let target = Target::Component(Component::Rooms);
        let features = xep::features(&request.config, request.host(), target);
        let name = Component::Rooms.name();
        let info = Info {
            identities: vec![Identity::new("conference", "text").named(name)],
            features: features.into_iter().map(Into::into).collect(),
            ..Info::default()
        };
        Ok(Some(info.to_element()))
    }
}

/// What the owners of a stored room call it.
pub fn name_of(settings: &RoomSettings) -> String {
    let config: Option<RoomConfig> = serde_json::from_slice(&settings.config).ok();
    config.map(|config| config.name).unwrap_or_default()
}

impl Shared {
    fn is_served(&self, room: &BareJid) -> bool {
        let peers = &self.sessions.peers;
        // What is said to the service as if it were a room is refused anywhere.
        let is_here = room.localpart().is_none() || peers.keeps(peers.slot(room.as_str()));
        is_here && !self.closing.is_cancelled()
    }

    /// Takes the ways to some rooms away.
    pub(super) fn take_ways(&self, is_taken: impl Fn(&BareJid) -> bool) -> Vec<mpsc::Sender<Job>> {
        let mut rooms = self.rooms.lock();
        let taken = rooms.extract_if(|room, _| is_taken(room));
        taken.map(|(_, way)| way).collect()
    }

    /// The way to a room, whose task is started where there is none.
    fn way(self: &Arc<Self>, room: &BareJid) -> mpsc::Sender<Job> {
        let mut rooms = self.rooms.lock();
        if let Some(way) = rooms.get(room).filter(|way| !way.is_closed()) {
            return way.clone();
        }
        let (way, jobs) = mpsc::channel(JOBS_MAX);
        if self.is_served(room) {
            rooms.insert(room.clone(), way.clone());
            let (shared, jid) = (self.clone(), room.clone());
            let task = Task::new(shared.clone(), jid.clone(), jobs);
            let counted = Counted::new(&self.metrics.rooms);
            self.tasks.spawn(async move {
                task.run().await;
                drop(counted);
            });
        }
        way
    }

    pub(super) async fn tell(self: &Arc<Self>, room: &BareJid, mut job: Job) {
        while self.is_served(room) {
            match self.way(room).send(job).await {
                Ok(()) => return,
                // It was idle, and has just ended.
                Err(mpsc::error::SendError(back)) => job = back,
            }
        }
    }

    /// Takes an idle room's task out, unless somebody is on the way to it.
    pub(super) fn forget(&self, room: &BareJid, jobs: &mpsc::Receiver<Job>) -> bool {
        let mut rooms = self.rooms.lock();
        let is_alone = jobs.is_empty() && jobs.sender_strong_count() <= 1;
        if is_alone {
            rooms.remove(room);
        }
        is_alone
    }

    /// Asks the settings of the host that has this service.
    pub(super) fn with_host<T: Default>(&self, service: &str, ask: impl FnOnce(&Host) -> T) -> T {
        let config = self.config.borrow();
        Component::of(&config, service).map_or_else(T::default, |(_, host)| ask(host))
    }

    pub(super) fn bounds(&self, service: &str) -> Bounds {
        self.with_host(service, |host| Bounds {
            occupants: host.rooms.occupants,
            history: host.rooms.history,
            archives: host.archives(),
            changes: host.rooms.changes_per_minute,
        })
    }

    /// Routes of requests, unless the server has stopped.
    pub(super) fn routes(&self) -> Option<Arc<Routes>> {
        self.routes.get().and_then(Weak::upgrade)
    }

    /// Some of the rooms that are in memory.
    pub(super) fn loaded(&self, is_wanted: impl Fn(&BareJid) -> bool) -> Vec<BareJid> {
        let rooms = self.rooms.lock();
        let rooms = rooms.keys().filter(|room| is_wanted(room));
        rooms.cloned().collect()
    }

    /// §17.4: an occupant's account answers for its client.
    pub(super) async fn ask_account(&self, ask: &Ask, account: BareJid, from: Jid) {
        let payload = ask.stanza.children().next().map(|child| child.element());
        let (Some(payload), Some(routes)) = (payload, self.routes()) else {
            return;
        };
        let stanza = ask.stanza.addressed(&from, &account.to_jid());
        if self.remote_domains.has(&account.to_jid()) {
            let answer = self
                .remote_domains
                .ask(|id| stanza.rewrite().id(id).build())
                .await;
            // The rest of an error may say whose it is.
            let plain = |error: StanzaError| StanzaError::new(error.condition);
            return self.answer(ask, answer.map_err(plain));
        }
        let request = Request {
            stanza,
            payload,
            set: request_kind(&ask.stanza).unwrap_or_default(),
            from,
            to: account,
            session: None,
            config: self.config.borrow().clone(),
            afterwards: Afterwards::default(),
        };
        let afterwards = request.afterwards.clone();
        let answer = routes.answer(Target::Account, request).await;
        self.answer(ask, answer);
        afterwards.run().await;
    }

    /// XEP-0313: a page of a room's archive.
    pub(super) async fn read_archive(&self, ask: &Ask, room: AccountId, senders: Senders) {
        let payload = ask.stanza.children().next().map(|child| child.element());
        let (Some(payload), Some(jid)) = (payload, ask.stanza.to().map(Jid::bare)) else {
            return;
        };
        let config = self.config.borrow().clone();
        let Some((_, host)) = Component::of(&config, jid.domain()) else {
            return;
        };
        let asked = Asked {
            config: &config,
            host,
            owner: room,
            archive: &jid,
            by: &ask.from,
            senders: Some(senders),
        };
        let set = request_kind(&ask.stanza).unwrap_or_default();
        let answer = self.archives.answer(&asked, &payload, set).await;
        self.answer(ask, answer);
    }

    fn answer(&self, ask: &Ask, answer: Answer) {
        let reply = match answer {
            Ok(payload) => Some(iq_result(&ask.stanza, payload)),
            Err(error) => {
                self.metrics.stanza_error(&error);
                error_reply(&ask.stanza, &error)
            }
        };
        if let Some(reply) = reply {
            delivery::answer(&ask.from, reply);
        }
    }

    /// §6.3: rooms that want to be found, in pages by their names.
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
        let is_part = found.len() > limit as usize;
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
        let is_page = is_part || request.payload.has("set", ns::RSM);
        let set: Option<Element> = is_page.then(|| set.to_element());
        Ok(Some(items(None, shown.iter().cloned()).with_children(set)))
    }
}
