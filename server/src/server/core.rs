//! The core in the order its parts stand on each other: who is bound, what is written, where stanzas go.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use eider_storage::{SavedSession, Storage, Timestamp, Watermark};
use smallvec::smallvec;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::access::Policy;
use crate::account::changes::AccountChanges;
use crate::account::delivery::LocalDelivery;
use crate::account::facts::AccountFacts;
use crate::account::outside::Outside;
use crate::account::presence::Presence;
use crate::account::roster::Rosters;
use crate::account::stanza_ids::StanzaIds;
use crate::account::writer::{Writer, WriterTask};
use crate::blob::Files;
use crate::c2s::catch_up::OwedMessages;
use crate::c2s::saver::Saver;
use crate::c2s::session::{Session, SessionParts};
use crate::c2s::{bind, saved};
use crate::component::external::{self, Components, ComponentsParts, Ways};
use crate::component::muc::{Rooms, RoomsParts};
use crate::component::pubsub::{PubsubParts, PubsubServices};
use crate::config::ConfigWatch;
use crate::metrics::Metrics;
use crate::router::{Router, RouterParts};
use crate::s2s::{Federation, FederationParts};
use crate::sealed_ids::{KEY_LEN_BYTES, SealedIds};
use crate::server::extensions::{ExtensionParts, Extensions};
use crate::server::guests::Hosts;
use crate::sessions::control::Control;
use crate::sessions::elsewhere::Elsewhere;
use crate::sessions::resends::Resends;
use crate::sessions::resumable::Resumables;
use crate::sessions::{SessionHandle, Sessions};
use crate::stream::Revocations;
pub use crate::tls::TlsContext;
use crate::trace::Tracer;
use crate::xep::blocking::Blocking;
use crate::xep::pep::Watcher;
use crate::xep::{self, Routes};

/// Where the key of stanza-ids is kept: as long as the archive.
const STANZA_ID_KEY: &str = "stanza_id_key";
/// Where the key of the ids of sessions that may be resumed is kept.
const RESUMPTION_ID_KEY: &str = "resumption_id_key";
/// Where the key of occupants' ids is kept: people are known by them for as long as their rooms.
const OCCUPANT_ID_KEY: &str = "occupant_id_key";
/// How long rooms, and publish-subscribe services, may take to end.
const SERVICES_PATIENCE: Duration = Duration::from_secs(10);
/// Saved sessions read at once at a start.
const RESTORE_PAGE: u32 = 256;

/// The running core.
pub struct Core {
    /// What sessions reach.
    pub parts: Arc<SessionParts>,
    /// Extensions that streams reach too.
    pub extensions: Extensions,
    /// Other servers.
    pub federation: Arc<Federation>,
    /// External components.
    pub components: Arc<Components>,
    /// Holds both for whoever sends there.
    ways: Arc<Ways>,
    writer: JoinHandle<()>,
}

impl Core {
    /// Builds the core over `storage` and starts its archive writer.
    ///
    /// # Errors
    /// Storage's.
    pub async fn build(
        config: ConfigWatch,
        storage: Arc<dyn Storage>,
        files: Option<Arc<Files>>,
        metrics: Arc<Metrics>,
        tracer: Tracer,
        (tls, policy): (Arc<TlsContext>, Arc<Policy>),
        revocations: Arc<Revocations>,
    ) -> Result<Core, eider_storage::Error> {
        let outside = Arc::new(Outside::new(config.clone()));
        let over = (config, storage, files);
        let built = parts(over, metrics, tracer, policy, revocations, &outside);
        let (parts, extensions, task) = built.await?;
        let ways = ways_over(&parts, tls, &outside).await?;
        tokio::spawn(reconfigure(parts.clone()));
        Ok(Core {
            parts,
            extensions,
            federation: ways.servers.clone(),
            components: ways.components.clone(),
            ways,
            writer: tokio::spawn(task.run()),
        })
    }

    /// Takes up the sessions that a drained run saved, so that their clients find them (XEP-0198 §5).
    ///
    /// # Errors
    /// Storage's.
    pub async fn restore_sessions(&self, now: Timestamp) -> Result<usize, eider_storage::Error> {
        let storage = &self.parts.storage;
        let mut restored = 0;
        let mut expired = Vec::new();
        loop {
            let page = storage.sessions_take(RESTORE_PAGE).await?;
            if page.is_empty() {
                break;
            }
            for (saved, watermark) in page {
                if saved.expires_at > now {
                    restored += usize::from(self.restore(&saved, &watermark, now));
                } else {
                    expired.push((saved, watermark));
                }
            }
        }
        // Whoever was taken up has seen the others. They end as any session does whose client does not come back, so
        // that who logs in again is seen after that.
        if restored > 0 {
            for (saved, watermark) in &expired {
                self.restore(saved, watermark, now);
            }
        }
        let presence = self.parts.presence.clone();
        let left = presence.left_records().await?;
        // Not through the drain: what is told of sessions that end then may not get out, and the next run tells it again.
        let draining = self.parts.draining.clone();
        tokio::spawn(draining.run_until_cancelled_owned(presence.look_after(left)));
        self.parts.router.rooms().follow_ban_lists().await;
        self.parts.router.pubsub().start();
        Ok(restored)
    }

    /// A session whose time is over at `now` ends at its first turn.
    fn restore(&self, saved: &SavedSession, watermark: &Watermark, now: Timestamp) -> bool {
        let limit = self.parts.config.borrow().limits.session_queue_bytes as usize;
        let Some(mut restored) = saved::restore(saved, limit) else {
            tracing::error!("a saved session cannot be read; its client will log in anew");
            return false;
        };
        if saved.expires_at <= now {
            restored.sm.resume = Duration::ZERO;
        }
        let handle = restored.handle.clone();
        let lineage = self.parts.resumables.read(&saved.id);
        let resends = &self.parts.resends;
        *handle.resends.lock() = resends.watch_saved(saved.account, &lineage, Instant::now(), now);
        let acknowledged = bind::acknowledged(watermark);
        let sessions = &self.parts.sessions;
        if sessions.insert(&handle, acknowledged, usize::MAX).is_err() {
            return false;
        }
        sessions.with(handle.bare.as_str(), |entry| {
            if let Some(entry) = entry {
                let debts = restored.debts.iter();
                debts.for_each(|position| entry.ledger.add(*position, smallvec![handle.key]));
                entry.ledger.leave_again(&restored.left, handle.key);
            }
        });
        self.parts.resumables.restore(saved.id.clone(), &handle);
        self.parts.metrics.sessions.inc();
        self.parts.metrics.sessions_waiting.inc();
        tracing::info!(jid = %handle.full, "session restored");
        let session = Session::restored(self.parts.clone(), restored);
        tokio::spawn(bind::run(self.parts.clone(), session));
        true
    }

    /// Ends every session, resumable ones so that they resume after the restart, within `grace`.
    pub async fn drain(&self, grace: Duration) {
        // First: what subscribers are told now, sessions that end would miss.
        self.close_pubsub().await;
        // Before the list is made: who binds later sees it.
        self.parts.draining.cancel();
        let sessions = self.parts.sessions.all();
        let (saved, ended): (Vec<_>, Vec<_>) = sessions
            .into_iter()
            .partition(|handle| handle.about.resumable.load(Ordering::Relaxed));
        // First those that end for good: the others are to be saved with the news of it.
        let _ = tokio::time::timeout(grace / 2, ended_all(&ended)).await;
        let all = async { tokio::join!(ended_all(&ended), ended_all(&saved)) };
        if tokio::time::timeout(grace / 2, all).await.is_err() {
            tracing::warn!("not every session ended in time");
        }
        self.close_rooms().await;
        self.close_ways().await;
    }

    /// What serves other servers and components.
    pub(super) fn hosts(&self) -> Hosts {
        Hosts {
            servers: self.federation.clone(),
            components: self.components.clone(),
        }
    }

    /// Last, for who ends tells people elsewhere too.
    async fn close_ways(&self) {
        let closing = async { tokio::join!(self.federation.close(), self.components.close()) };
        let closed = tokio::time::timeout(SERVICES_PATIENCE, closing);
        if closed.await.is_err() {
            tracing::warn!("streams with other servers or components did not end in time");
        }
    }

    /// Who is not told by then is told after the next start.
    async fn close_pubsub(&self) {
        let closed = tokio::time::timeout(SERVICES_PATIENCE, self.parts.router.pubsub().close());
        if closed.await.is_err() {
            tracing::warn!("subscribers of pubsub nodes were still being told");
        }
    }

    /// Who is inside, with a session that may be resumed, still is after the next start.
    async fn close_rooms(&self) {
        let closed = tokio::time::timeout(SERVICES_PATIENCE, self.parts.router.rooms().close());
        if closed.await.is_err() {
            tracing::warn!("not every room ended in time");
        }
    }

    /// Waits until the archive writer has written everything. To be called once nothing else
    /// holds the core's parts.
    pub async fn stop(self) {
        // Done by the drain, unless that was cut off before it began.
        self.parts.draining.cancel();
        self.close_pubsub().await;
        self.close_rooms().await;
        self.close_ways().await;
        let Core {
            parts,
            writer,
            federation,
            components,
            ways,
            ..
        } = self;
        drop((parts, federation, components, ways));
        if tokio::time::timeout(Duration::from_secs(10), writer)
            .await
            .is_err()
        {
            tracing::warn!("the archive writer did not end in time");
        }
    }
}

/// Tells every session of each new configuration, until they are being ended.
async fn reconfigure(parts: Arc<SessionParts>) {
    let mut config = parts.config.clone();
    loop {
        tokio::select! {
            changed = config.changed() => if changed.is_err() { return },
            () = parts.draining.cancelled() => return,
        }
        for handle in parts.sessions.all() {
            let _ = handle.mailbox.control(Control::Reconfigured);
        }
    }
}

/// Has sessions end because the server does.
async fn ended_all(sessions: &[Arc<SessionHandle>]) {
    for handle in sessions {
        let _ = handle.mailbox.control(Control::Drain);
    }
    for handle in sessions {
        handle.ended().cancelled().await;
    }
}

fn rosters_over(config: &ConfigWatch, storage: &Arc<dyn Storage>) -> Arc<Rosters> {
    let accounts_max = config.borrow().limits.facts_cache_entries as usize;
    Arc::new(Rosters::new(storage.clone(), accounts_max))
}

/// Rosters, and presence and subscriptions by what they say.
fn presence_over(
    config: &ConfigWatch,
    sessions: &Arc<Sessions>,
    facts: &Arc<AccountFacts>,
    storage: &Arc<dyn Storage>,
    metrics: &Arc<Metrics>,
    outside: &Arc<Outside>,
) -> (Arc<Rosters>, Arc<Presence>) {
    let rosters = rosters_over(config, storage);
    let presence = Presence::new(
        config.clone(),
        sessions.clone(),
        facts.clone(),
        rosters.clone(),
        storage.clone(),
        metrics.clone(),
        outside.clone(),
    );
    (rosters, Arc::new(presence))
}

/// The two ends of the archive's queue.
fn archive_writer(
    config: &ConfigWatch,
    storage: &Arc<dyn Storage>,
    delivery: &Arc<LocalDelivery>,
    metrics: &Arc<Metrics>,
) -> (Writer, WriterTask) {
    let limits = config.borrow().limits.clone();
    Writer::new(
        storage.clone(),
        delivery.clone(),
        metrics.clone(),
        limits.archive_queue_stanzas as usize,
        limits.archive_queue_bytes,
    )
}

/// What sessions reach, in the order in which one stands on the other.
async fn parts(
    (config, storage, files): (ConfigWatch, Arc<dyn Storage>, Option<Arc<Files>>),
    metrics: Arc<Metrics>,
    tracer: Tracer,
    policy: Arc<Policy>,
    revocations: Arc<Revocations>,
    outside: &Arc<Outside>,
) -> Result<(Arc<SessionParts>, Extensions, WriterTask), eider_storage::Error> {
    let (ids, resumption_ids) = ids(storage.as_ref()).await?;
    let sessions = Arc::new(Sessions::new(revocations));
    let facts = Arc::new(AccountFacts::new(storage.clone(), config.clone()));
    let delivery = LocalDelivery::new(sessions.clone(), ids.clone(), outside.clone());
    let delivery = Arc::new(delivery);
    let (writer, task) = archive_writer(&config, &storage, &delivery, &metrics);
    let resends = Arc::new(Resends::new(storage.clone(), crate::clock::timestamp()));
    let (rosters, presence) =
        presence_over(&config, &sessions, &facts, &storage, &metrics, outside);
    let base = ExtensionParts {
        config: config.clone(),
        storage: storage.clone(),
        files,
        sessions: sessions.clone(),
        facts: facts.clone(),
        rosters: rosters.clone(),
        ids,
        policy: policy.clone(),
        changes: AccountChanges::new(&sessions, &facts, &presence, &storage),
        metrics: metrics.clone(),
        presence: Arc::downgrade(&presence),
        outside: outside.clone(),
    };
    let (extensions, rooms, pubsub, routes) =
        extend(&presence, base, &delivery, &writer, outside).await?;
    let router = Arc::new(Router::new(RouterParts {
        config: config.clone(),
        sessions: sessions.clone(),
        facts: facts.clone(),
        rosters,
        delivery: delivery.clone(),
        presence: presence.clone(),
        writer: writer.clone(),
        pep: extensions.pep.clone(),
        rooms,
        pubsub,
        resends: resends.clone(),
        metrics: metrics.clone(),
        policy: policy.clone(),
        outside: outside.clone(),
        routes,
    }));
    let parts = Arc::new(SessionParts {
        config,
        router,
        sessions,
        resumables: Arc::new(Resumables::new(resumption_ids)),
        presence,
        catch_up: Arc::new(OwedMessages::new(storage.clone(), delivery, facts.clone())),
        saver: Saver::start(storage.clone()),
        storage,
        writer,
        policy,
        metrics,
        tracer,
        draining: CancellationToken::new(),
        resends,
    });
    Ok((parts, extensions, task))
}

/// Opens the ways to other servers and to components.
async fn ways_over(
    parts: &Arc<SessionParts>,
    tls: Arc<TlsContext>,
    outside: &Outside,
) -> Result<Arc<Ways>, eider_storage::Error> {
    let storage = &parts.storage;
    let components = Arc::new(Components::new(ComponentsParts {
        config: parts.config.clone(),
        tls: tls.clone(),
        storage: storage.clone(),
        arrivals: parts.router.clone(),
        sessions: parts.sessions.clone(),
        policy: parts.policy.clone(),
        metrics: parts.metrics.clone(),
    }));
    let federation = Federation::start(FederationParts {
        config: parts.config.clone(),
        tls,
        storage: storage.clone(),
        arrivals: parts.router.clone(),
        policy: parts.policy.clone(),
        metrics: parts.metrics.clone(),
        ban_lists: parts.router.rooms().ban_lists().clone(),
        answers: outside.answers().clone(),
    });
    // First: what an earlier run has left goes before anything new.
    let federation = Arc::new(federation.await?);
    components.take_up().await?;
    let ways = Arc::new(Ways {
        config: parts.config.clone(),
        components,
        servers: federation,
    });
    let way: Arc<dyn Elsewhere> = ways.clone();
    outside.open(&way, &parts.writer);
    Ok(ways)
}

async fn rooms_over(
    parts: &ExtensionParts,
    delivery: &Arc<LocalDelivery>,
    writer: &Writer,
    outside: &Arc<Outside>,
) -> Result<Rooms, eider_storage::Error> {
    let occupant_key = secret::<KEY_LEN_BYTES>(parts.storage.as_ref(), OCCUPANT_ID_KEY).await?;
    Ok(Rooms::new(RoomsParts {
        config: parts.config.clone(),
        storage: parts.storage.clone(),
        sessions: parts.sessions.clone(),
        facts: parts.facts.clone(),
        rosters: parts.rosters.clone(),
        delivery: delivery.clone(),
        writer: writer.clone(),
        outside: outside.clone(),
        ids: parts.ids.clone(),
        occupant_key,
        metrics: parts.metrics.clone(),
    }))
}

/// The extensions and the rooms, tied to presence, and every route.
async fn extend(
    presence: &Arc<Presence>,
    parts: ExtensionParts,
    delivery: &Arc<LocalDelivery>,
    writer: &Writer,
    outside: &Arc<Outside>,
) -> Result<(Extensions, Rooms, PubsubServices, Arc<Routes>), eider_storage::Error> {
    let rooms = rooms_over(&parts, delivery, writer, outside).await?;
    let (extensions, mut routes) = Extensions::build(&parts);
    routes.extend(rooms.routes());
    let pubsub = PubsubServices::new(PubsubParts {
        config: parts.config.clone(),
        pep: extensions.pep.clone(),
        sessions: parts.sessions.clone(),
        facts: parts.facts.clone(),
        rosters: parts.rosters.clone(),
        delivery: delivery.clone(),
        writer: writer.clone(),
        outside: outside.clone(),
        rooms: rooms.clone(),
    });
    routes.extend(pubsub.routes());
    routes.extend(xep::roster::routes(&parts.rosters, presence));
    let blocking = Arc::new(Blocking {
        storage: parts.storage,
        facts: parts.facts,
        presence: presence.clone(),
        sessions: parts.sessions,
        reported: Default::default(),
    });
    routes.extend(blocking.routes());
    let watcher = Arc::new(Watcher(extensions.pep.clone()));
    let trusted = Arc::new(external::Watcher {
        config: parts.config,
        outside: outside.clone(),
    });
    let avatars = extensions.avatars.clone();
    presence.extend(
        vec![watcher, pubsub.watcher(), trusted],
        avatars,
        rooms.for_presence(),
    );
    let routes = Arc::new(Routes::new(routes));
    rooms.extend(&routes);
    Ok((extensions, rooms, pubsub, routes))
}

/// The ids of stored stanzas, and those of sessions that may be resumed.
async fn ids(storage: &dyn Storage) -> Result<(Arc<StanzaIds>, SealedIds), eider_storage::Error> {
    let ids = sealed_ids(storage, STANZA_ID_KEY).await?;
    let resumption_ids = sealed_ids(storage, RESUMPTION_ID_KEY).await?;
    Ok((Arc::new(StanzaIds::new(ids)), resumption_ids))
}

/// Ids under a key that is made with the first start.
async fn sealed_ids(storage: &dyn Storage, name: &str) -> Result<SealedIds, eider_storage::Error> {
    let stored = secret::<KEY_LEN_BYTES>(storage, name).await?;
    let key = stored.as_slice().try_into();
    let key = key.map_err(|_| eider_storage::Error::Corrupt(format!("{name} has a wrong length")));
    Ok(SealedIds::new(key?))
}

/// A secret of the database, random and as long as that where nobody has made it yet.
pub(super) async fn secret<const BYTES: usize>(
    storage: &dyn Storage,
    name: &str,
) -> Result<Vec<u8>, eider_storage::Error> {
    let mut fresh = [0u8; BYTES];
    SystemRandom::new()
        .fill(&mut fresh)
        .expect("the system has randomness");
    storage.meta_init(name, &fresh).await
}
