//! Builds the core of the server (sessions, archive writer, router, services) in dependency order.
//!
//! A single server and a cluster member run the same core.

mod shutdown;

use std::sync::{Arc, OnceLock};

use eider_admin::commands::Answers;
use eider_admin::runtime::reload::Reloader;
use eider_admin::socket::Starting;
use eider_base::metrics::Metrics;
use eider_base::sealed_ids::{KEY_LEN_BYTES, SealedIds};
use eider_base::slots::{Slot, Slots};
use eider_base::tasks;
use eider_base::trace::Tracer;
use eider_c2s::catch_up::OwedMessages;
use eider_c2s::login_reads::LoginReads;
use eider_c2s::router::{Router, RouterParts};
use eider_c2s::saver::Saver;
use eider_c2s::session::SessionParts;
use eider_c2s::ticks::Ticks;
use eider_config::ConfigWatch;
use eider_core::account::cache::AccountCache;
use eider_core::account::changes::AccountChanges;
use eider_core::account::last_login::LastLogins;
use eider_core::account::sourced::admins;
use eider_core::hooks::Hooks;
use eider_core::messages::delivery::LocalDelivery;
use eider_core::messages::federation::RemoteDomains;
use eider_core::messages::notices::{Greeter, Notices};
use eider_core::messages::writer::{Writer, WriterTask};
use eider_core::peers::{MessageHandler, Peers};
use eider_core::presence::Presence;
use eider_core::roster::Rosters;
use eider_core::sessions::Sessions;
use eider_core::sessions::control::Control;
use eider_core::sessions::federation::OutboundRoute;
use eider_core::sessions::resends::Resends;
use eider_core::sessions::resumable::Resumables;
use eider_gateways::{Components, ComponentsParts, OutboundRouter};
use eider_muc::importing::OCCUPANT_ID_KEY;
use eider_muc::{Rooms, RoomsParts};
use eider_net::access::Policy;
use eider_net::calls::Calls;
use eider_s2s::{Federation, FederationParts};
use eider_services::pubsub::{PubsubParts, PubsubServices};
use eider_storage::{SessionRecord, Storage};
pub use eider_tls::TlsContext;
use eider_uploads::store::Files;
use eider_xep::Routes;
use eider_xep::blocking::Blocking;
use eider_xep::pep::Watcher;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::member::dispatch::Dispatcher;
use crate::member::server_streams::StreamHandlers;
use crate::server::extensions::{ExtensionParts, Extensions};
use crate::server::keys::{ids, secret};
use crate::server::session_restore;

/// The dependencies of a [`Core`].
pub struct CoreParts {
    /// The current configuration.
    pub config: ConfigWatch,
    /// Applies configuration changes that other members report.
    pub reloader: Option<Arc<Reloader>>,
    /// Provides the administrative operations to ad-hoc commands.
    pub answers: Starting,
    /// The database.
    pub storage: Arc<dyn Storage>,
    /// The upload store, if there is one.
    pub files: Option<Arc<Files>>,
    /// The STUN and TURN servers.
    pub calls: Arc<Calls>,
    /// The server's metrics.
    pub metrics: Arc<Metrics>,
    /// The accounts that `eider trace` is following.
    pub tracer: Tracer,
    /// Certificates.
    pub tls: Arc<TlsContext>,
    /// Access rules.
    pub policy: Arc<Policy>,
    /// The other members of the cluster.
    pub peers: Peers,
}

impl CoreParts {
    /// The dependencies for a single server without uploads.
    pub fn alone(
        config: ConfigWatch,
        storage: Arc<dyn Storage>,
        tls: Arc<TlsContext>,
    ) -> CoreParts {
        let policy = Arc::new(Policy::new(&config.borrow()));
        CoreParts {
            config,
            reloader: None,
            answers: tokio::sync::watch::channel(Answers::Nothing).1,
            storage,
            files: None,
            calls: Arc::default(),
            metrics: Arc::new(Metrics::new()),
            tracer: Tracer::new(),
            tls,
            policy,
            peers: Peers::default(),
        }
    }
}

/// The running core. Cheap to clone.
#[derive(Clone)]
pub struct Core {
    /// The parts that sessions use.
    pub parts: Arc<SessionParts>,
    /// The extensions that are also used outside sessions.
    pub extensions: Arc<Extensions>,
    /// Handles peer messages from other members.
    pub(crate) dispatcher: Arc<Dispatcher>,
    tls: Arc<TlsContext>,
    /// Routes stanzas to remote servers and components.
    outbound: Arc<OutboundRouter>,
    writer: Arc<tokio::sync::Mutex<JoinHandle<()>>>,
}

impl Core {
    /// Builds the core and starts its archive writer.
    ///
    /// # Errors
    /// If a database query fails.
    pub async fn build(deps: CoreParts) -> Result<Core, eider_storage::Error> {
        let config = deps.config.clone();
        let remote_domains = Arc::new(RemoteDomains::new(config.clone(), deps.peers.clone()));
        let (dispatcher, extensions, writer_task) = build_services(&deps, &remote_domains).await?;
        let (parts, dispatcher) = (dispatcher.parts.clone(), Arc::new(dispatcher));
        let outbound = Arc::new(OutboundRouter {
            config,
            servers: dispatcher.servers.clone(),
            components: OnceLock::new(),
        });
        // `remote_domains` and `peers` were needed to build the parts that they call, so they get those parts only now.
        remote_domains.open(&(outbound.clone() as Arc<dyn OutboundRoute>), &parts.writer);
        deps.peers
            .open(&(dispatcher.clone() as Arc<dyn MessageHandler>));
        tasks::spawn(reconfigure(parts.clone()));
        tasks::spawn(parts.presence.push.clone().run(parts.draining.clone()));
        let sources = extensions.sourced.sources.clone().run_background_work();
        tasks::spawn(parts.draining.clone().run_until_cancelled_owned(sources));
        let origin_ids = parts.writer.origin_ids().clone();
        let reading = origin_ids.run(parts.storage.clone(), parts.writer.clone());
        tasks::spawn(parts.draining.clone().run_until_cancelled_owned(reading));
        // Keep the access rules up to date with the administrators that account sources name.
        let admins = admins::follow(
            deps.storage.clone(),
            deps.config.clone(),
            deps.policy.clone(),
        );
        tasks::spawn(parts.draining.clone().run_until_cancelled_owned(admins));
        Ok(Core {
            parts,
            extensions: Arc::new(extensions),
            dispatcher,
            tls: deps.tls,
            outbound,
            writer: Arc::new(tokio::sync::Mutex::new(tasks::spawn(writer_task.run()))),
        })
    }

    /// Starts serving components, and resumes sending their stored messages. A single server does the same for all remote
    /// domains. In a cluster, only one member, the keeper, calls this.
    ///
    /// # Errors
    /// If a database query fails.
    pub(crate) async fn open_outbound(&self) -> Result<StreamHandlers, eider_storage::Error> {
        let (parts, storage) = (&self.parts, &self.parts.storage);
        let components = Arc::new(Components::new(ComponentsParts {
            config: parts.config.clone(),
            tls: self.tls.clone(),
            storage: storage.clone(),
            arrivals: parts.router.clone(),
            sessions: parts.sessions.clone(),
            policy: parts.policy.clone(),
            metrics: parts.metrics.clone(),
        }));
        // Read the outbox first, so that messages left by an earlier run are sent before new ones.
        // `Slot::KEEPER` has the components' domains and, on a single server, all remote domains too.
        self.take_over_domains(&Slots::from([Slot::KEEPER])).await?;
        components.resume_outbox().await?;
        let _ = self.outbound.components.set(components.clone());
        let servers = self.dispatcher.servers.clone();
        Ok(StreamHandlers {
            servers,
            components,
        })
    }

    /// Takes over the remote domains of these slots, and resumes delivery from the outbox.
    ///
    /// # Errors
    /// If a database query fails.
    pub(crate) async fn take_over_domains(
        &self,
        slots: &Slots,
    ) -> Result<(), eider_storage::Error> {
        // New messages must get higher outbox numbers than those left by an earlier run or by the previous home.
        let last = self.parts.storage.outbox_last().await?;
        self.dispatcher.remote_domains.number_above(last);
        self.dispatcher.servers.resume_outbox(slots).await
    }

    /// Restores the sessions that a single server saved at its last shutdown. Returns the number that can still be resumed.
    ///
    /// # Errors
    /// If a database query fails.
    pub async fn restore_sessions(&self) -> Result<usize, eider_storage::Error> {
        let mut arrivals = Vec::new();
        session_restore::take_saved(&self.parts, |_| true, &mut arrivals).await?;
        let resumable = session_restore::restore(&self.parts, arrivals);
        self.announce_lost_sessions(self.parts.presence.leftover_records(|_| true).await?);
        // On a single server, `Slot::KEEPER` stands for all domains and accounts. Record that the restart has broken the streams
        // to remote servers, and queue the push notifications that were still pending.
        self.parts.presence.on_outage_in([Slot::KEEPER]);
        self.parts.presence.push.recover([Slot::KEEPER].into());
        self.start_background_tasks().await;
        self.parts.router.pubsub().start();
        Ok(resumable)
    }

    /// Sends unavailable presence for the sessions from before the restart whose users do not return in time.
    fn announce_lost_sessions(&self, leftovers: Vec<SessionRecord>) {
        let (presence, draining) = (self.parts.presence.clone(), self.parts.draining.clone());
        let deadline = tokio::time::Instant::now() + presence.return_time();
        let sending = async move { presence.announce_lost_sessions(leftovers, deadline).await };
        tasks::spawn(draining.run_until_cancelled_owned(sending));
    }

    /// Starts the background tasks for presence, ban lists and rooms.
    pub(crate) async fn start_background_tasks(&self) {
        // Stop this at the drain: presence of sessions that end then may not be delivered, so the next run must send it again.
        let (presence, draining) = (self.parts.presence.clone(), self.parts.draining.clone());
        tasks::spawn(draining.run_until_cancelled_owned(presence.run_background_work()));
        self.parts.router.rooms().follow_ban_lists().await;
        self.parts.router.rooms().start_background_work();
    }

    /// The handlers for streams of remote servers and components. Returns `None` on a member that is not the keeper.
    pub(crate) fn stream_handlers(&self) -> Option<StreamHandlers> {
        Some(StreamHandlers {
            servers: self.outbound.servers.clone(),
            components: self.outbound.components.get()?.clone(),
        })
    }
}

/// Notifies all sessions of each configuration change, until the drain starts.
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

/// Builds the rosters, and the presence service that depends on them.
fn build_presence(
    deps: &CoreParts,
    sessions: &Arc<Sessions>,
    cache: &Arc<AccountCache>,
    remote_domains: &Arc<RemoteDomains>,
) -> (Arc<Rosters>, Arc<Presence>) {
    let accounts_max = deps.config.borrow().limits.account_cache_entries as usize;
    let rosters = Rosters::new(deps.storage.clone(), accounts_max, deps.peers.clone());
    let rosters = Arc::new(rosters);
    let presence = Presence::new(
        deps.config.clone(),
        sessions.clone(),
        cache.clone(),
        rosters.clone(),
        deps.storage.clone(),
        deps.metrics.clone(),
        remote_domains.clone(),
    );
    presence.push.obey(deps.policy.clone());
    (rosters, Arc::new(presence))
}

/// Creates the archive writer's handle and its task.
fn archive_writer(deps: &CoreParts, delivery: &Arc<LocalDelivery>) -> (Writer, WriterTask) {
    let limits = &deps.config.borrow().limits;
    let (writer, mut task) = Writer::new(
        deps.storage.clone(),
        delivery.clone(),
        deps.metrics.clone(),
        limits.archive_queue_stanzas as usize,
        limits.archive_queue_bytes,
    );
    task.is_member = deps.peers.is_member();
    (writer, task)
}

/// Builds the dependencies of the extensions, the presence service, and the codec for resumption ids.
async fn build_extension_parts(
    deps: &CoreParts,
    remote_domains: &Arc<RemoteDomains>,
) -> Result<(ExtensionParts, Arc<Presence>, SealedIds), eider_storage::Error> {
    let (config, storage, peers) = (deps.config.clone(), &deps.storage, &deps.peers);
    let (ids, resumption_ids) = ids(storage.as_ref()).await?;
    let mut sessions = Sessions::new(peers.clone());
    // The function with which hooks send messages from a host to a JID.
    let courier = eider_admin::hook_messages::courier(deps.answers.clone());
    sessions.hooks = Hooks::start(
        config.clone(),
        storage.clone(),
        peers.clone(),
        courier,
        ids.clone().retraction_check(storage.clone()),
        &deps.metrics,
    )
    .await?;
    let sessions = Arc::new(sessions);
    let cache = AccountCache::new(storage.clone(), config.clone(), peers.clone());
    let cache = Arc::new(cache.with_barriers(deps.policy.barriers.clone()));
    let (rosters, presence) = build_presence(deps, &sessions, &cache, remote_domains);
    let notices = Notices::load(storage.clone(), sessions.clone()).await?;
    let base = ExtensionParts {
        answers: deps.answers.clone(),
        notices: Arc::new(notices),
        config,
        storage: storage.clone(),
        files: deps.files.clone(),
        calls: deps.calls.clone(),
        changes: AccountChanges::new(&sessions, &cache, &presence, storage),
        sessions,
        cache,
        rosters,
        ids,
        policy: deps.policy.clone(),
        metrics: deps.metrics.clone(),
        presence: Arc::downgrade(&presence),
        remote_domains: remote_domains.clone(),
    };
    Ok((base, presence, resumption_ids))
}

/// Builds everything that sessions and other members use, in dependency order.
async fn build_services(
    deps: &CoreParts,
    remote_domains: &Arc<RemoteDomains>,
) -> Result<(Dispatcher, Extensions, WriterTask), eider_storage::Error> {
    let (base, presence, resumption_ids) = build_extension_parts(deps, remote_domains).await?;
    let (config, storage) = (base.config.clone(), base.storage.clone());
    let (sessions, cache, rosters) = (
        base.sessions.clone(),
        base.cache.clone(),
        base.rosters.clone(),
    );
    let delivery = LocalDelivery::new(sessions.clone(), base.ids.clone(), remote_domains.clone());
    let delivery = Arc::new(delivery.with_push(&presence.push));
    let (writer, writer_task) = archive_writer(deps, &delivery);
    let stanza_ids = base.ids.clone();
    let (now, is_member) = (eider_base::clock::timestamp(), deps.peers.is_member());
    let resends = Arc::new(Resends::new(storage.clone(), now, is_member));
    let (extensions, rooms, pubsub, routes) =
        build_extensions(&presence, base, &delivery, &writer, remote_domains).await?;
    let router = Arc::new(Router::new(RouterParts {
        config: config.clone(),
        storage: storage.clone(),
        sessions: sessions.clone(),
        cache: cache.clone(),
        rosters: rosters.clone(),
        delivery: delivery.clone(),
        presence: presence.clone(),
        writer: writer.clone(),
        pep: extensions.pep.clone(),
        sourced: extensions.sourced.clone(),
        rooms,
        pubsub,
        resends: resends.clone(),
        metrics: deps.metrics.clone(),
        policy: deps.policy.clone(),
        remote_domains: remote_domains.clone(),
        routes,
    }));
    let parts = Arc::new(SessionParts {
        ticks: Ticks::default(),
        accounts: cache.clone(),
        config,
        router,
        sessions,
        resumables: Arc::new(Resumables::new(resumption_ids)),
        bind_queues: Arc::default(),
        presence,
        catch_up: Arc::new(OwedMessages::new(storage.clone(), delivery, cache.clone())),
        stanza_ids,
        saver: Saver::start(storage.clone()),
        login_reads: LoginReads::start(storage.clone()),
        last_logins: LastLogins::start(storage.clone()),
        storage,
        writer,
        policy: deps.policy.clone(),
        metrics: deps.metrics.clone(),
        tracer: deps.tracer.clone(),
        draining: CancellationToken::new(),
        resends,
    });
    let dispatcher =
        build_dispatcher(deps, parts, cache, rosters, remote_domains, &extensions).await?;
    Ok((dispatcher, extensions, writer_task))
}

/// Starts federation, and builds the dispatcher for peer messages.
async fn build_dispatcher(
    deps: &CoreParts,
    parts: Arc<SessionParts>,
    cache: Arc<AccountCache>,
    rosters: Arc<Rosters>,
    remote_domains: &Arc<RemoteDomains>,
    extensions: &Extensions,
) -> Result<Dispatcher, eider_storage::Error> {
    let servers = Federation::start(FederationParts {
        config: parts.config.clone(),
        tls: deps.tls.clone(),
        storage: parts.storage.clone(),
        arrivals: parts.router.clone(),
        policy: parts.policy.clone(),
        metrics: parts.metrics.clone(),
        ban_lists: parts.router.rooms().ban_lists().clone(),
        answers: remote_domains.answers().clone(),
        outbound: remote_domains.clone(),
        peers: deps.peers.clone(),
    });
    Ok(Dispatcher {
        servers: Arc::new(servers.await?),
        parts,
        cache,
        rosters,
        remote_domains: remote_domains.clone(),
        pep: extensions.pep.clone(),
        changes: extensions.changes.clone(),
        notices: extensions.notices.clone(),
        file_proxy: extensions.file_proxy.clone(),
        groups: extensions.groups.clone(),
        answers: deps.answers.clone(),
        mirrors: Arc::default(),
        clean_exits: Arc::default(),
        reloader: deps.reloader.clone(),
    })
}

async fn build_rooms(
    parts: &ExtensionParts,
    delivery: &Arc<LocalDelivery>,
    writer: &Writer,
    remote_domains: &Arc<RemoteDomains>,
) -> Result<Rooms, eider_storage::Error> {
    let occupant_key = secret::<KEY_LEN_BYTES>(parts.storage.as_ref(), OCCUPANT_ID_KEY).await?;
    Ok(Rooms::new(RoomsParts {
        config: parts.config.clone(),
        storage: parts.storage.clone(),
        sessions: parts.sessions.clone(),
        cache: parts.cache.clone(),
        rosters: parts.rosters.clone(),
        delivery: delivery.clone(),
        writer: writer.clone(),
        remote_domains: remote_domains.clone(),
        ids: parts.ids.clone(),
        occupant_key,
        metrics: parts.metrics.clone(),
    }))
}

/// Builds the extensions, rooms and pubsub services, connects them to presence, and collects their IQ routes.
async fn build_extensions(
    presence: &Arc<Presence>,
    parts: ExtensionParts,
    delivery: &Arc<LocalDelivery>,
    writer: &Writer,
    remote_domains: &Arc<RemoteDomains>,
) -> Result<(Extensions, Rooms, PubsubServices, Arc<Routes>), eider_storage::Error> {
    let rooms = build_rooms(&parts, delivery, writer, remote_domains).await?;
    let (extensions, mut routes) = Extensions::build(&parts);
    routes.extend(rooms.routes());
    let pubsub = PubsubServices::new(PubsubParts {
        config: parts.config.clone(),
        pep: extensions.pep.clone(),
        sessions: parts.sessions.clone(),
        cache: parts.cache.clone(),
        rosters: parts.rosters.clone(),
        delivery: delivery.clone(),
        writer: writer.clone(),
        remote_domains: remote_domains.clone(),
        ban_lists: rooms.ban_lists().clone(),
    });
    routes.extend(pubsub.routes());
    routes.extend(eider_xep::roster::routes(&parts.rosters, presence));
    let blocking = Arc::new(Blocking {
        rooms: Box::new(rooms.clone()),
        storage: parts.storage,
        cache: parts.cache,
        presence: presence.clone(),
        sessions: parts.sessions,
        reported: Default::default(),
    });
    routes.extend(blocking.routes());
    routes.extend(eider_xep::privacy::routes(&blocking));
    routes.extend(eider_xep::invisible::routes(&blocking));
    let pep_watcher = Arc::new(Watcher(extensions.pep.clone()));
    let gateway_watcher = Arc::new(eider_gateways::Watcher {
        config: parts.config,
        remote_domains: remote_domains.clone(),
    });
    let avatars = extensions.avatars.clone();
    let greeter = Arc::new(Greeter(parts.notices));
    presence.extend(
        vec![pep_watcher, pubsub.watcher(), gateway_watcher, greeter],
        avatars,
        rooms.for_presence(),
    );
    let routes = Arc::new(Routes::new(routes));
    // Rooms use the IQ handlers to answer requests to their occupants' accounts.
    rooms.extend(&routes);
    Ok((extensions, rooms, pubsub, routes))
}
