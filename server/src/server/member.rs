//! The composition of a member: what a single server has, behind the question where the accounts are served.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use bytes::{Buf, Bytes};
use eider_storage::Storage;
use eider_xmpp::sasl::DecoySecret;
use futures_util::FutureExt as _;
use parking_lot::Mutex;
use raft_store::ids::MemberId;
use raft_store::{FatalWatch, Store};
use tokio::runtime::{Handle, Runtime};
use tokio::sync::{OnceCell, watch};

use super::asked::{self, AtHome, BOSH, COMMAND, OtherMembers, REGISTRATION, Registrations};
use super::core::{Core, secret};
use super::failed_logins::{self, FAILED_LOGINS};
use super::guests::{self, COMPONENT, Hosts, SERVER};
use super::joining::join;
use super::machine::Machine;
use super::operating::Operating;
use super::shared_records::SharedRecords;
use super::{Begun, Error, about, authority, certificates, entrance};
use crate::access::{Attempts, Policy};
use crate::account::changes::AccountChanges;
use crate::admin::commands::{Answers, ClusterCommands, HomeCommands};
use crate::admin::{health, socket};
use crate::blob::{Files, Trouble};
use crate::c2s::bind;
use crate::c2s::session::SessionParts;
use crate::clock;
use crate::cluster::{self, End, Homes, Place, Version};
use crate::lifecycle::{self, Lifecycle, Readiness};
use crate::listener;
use crate::stream::{
    Authenticated, BeforeLogin, Home, Relayed, Revocations, StreamParts, Transport,
};
use crate::tls::TlsContext;
use crate::web::Bosh;

/// A member whose run others have, or will have, declared dead ends with this code: whoever starts it starts it again.
pub const EXIT_FENCED: i32 = 75;
/// Sockets that are cut in a second when the home has ended: their clients all come back at once.
const CUTS_PER_SECOND: u32 = 2_000;
/// Between two tries to begin as the home.
const RETRY: Duration = Duration::from_millis(500);
/// How often a member looks whether the database answers.
const READINESS: Duration = Duration::from_secs(1);
/// Without a way to the home for so long, a member sends clients elsewhere.
const UNREACHED: Duration = Duration::from_secs(10);
const NOT_SERVED: &str = "no member that serves the accounts can be reached from here";
/// How long clients of other members wait for a home that begins.
const READY: Duration = Duration::from_secs(30);
/// Until another member leads.
const LEADERSHIP: Duration = Duration::from_secs(5);

/// What a wire is for, in its first byte: a client that has logged in.
const CLIENT: u8 = b'c';

/// See the module's documentation.
pub(super) struct Member {
    begun: Begun,
    storage: Arc<dyn Storage>,
    files: Option<Arc<Files>>,
    policy: Arc<Policy>,
    revocations: Arc<Revocations>,
    clients: Handle,
    homes: Arc<OnceCell<Arc<Homes>>>,
    /// What sessions reach, where this member is the home.
    parts: watch::Sender<Option<Arc<SessionParts>>>,
    /// Held while it becomes that.
    begins: tokio::sync::Mutex<()>,
    core: Arc<Mutex<Option<Core>>>,
    tls: Arc<TlsContext>,
    attempts: Arc<Attempts>,
    /// Where public certificates lie, and whose turn it is to order them.
    records: Arc<SharedRecords>,
    listeners: Vec<String>,
    operating: Arc<dyn ClusterCommands>,
    store: Store,
    /// When the next socket may be cut.
    cuts: Mutex<Instant>,
    bosh: OnceCell<Arc<Bosh>>,
}

/// Runs a member until it is told to stop.
pub(super) async fn run(begun: Begun) -> Result<(), Error> {
    let config = begun.reloader.current();
    let Some((members, joined)) = join(&begun).await? else {
        return Ok(());
    };
    let (member, streams, bound) = compose(begun, &joined).await?;
    member.answer(None);
    about::keep(&joined.store, &members, &streams, &member.homes);
    let (store, home) = (joined.store.clone(), member.clone());
    let started = async move { Homes::start(store, members, joined.run, home) };
    let started = joined.runtime.spawn(started).await;
    let started = started.map_err(|e| Error::system("the cluster")(e.into()))?;
    let homes = member.homes.get_or_init(async || started).await.clone();
    end_with_the_lease(&joined.runtime, &member, joined.store.clone(), joined.fatal);

    let begun = &member.begun;
    let serving = member.clone();
    let serve = move |authenticated| serving.clone().serve(authenticated);
    let open = watch::Sender::new(true);
    let (lifecycle, others) = (&begun.lifecycle, Arc::new(OtherMembers(homes.clone())));
    let bosh = entrance::bosh(&streams, lifecycle, serve.clone(), Some(others));
    let bosh = member.bosh.get_or_init(async || bosh).await.clone();
    let router = begun.pages(&member.storage, member.files.as_ref(), bosh);
    let watched = open.subscribe();
    let (meeting, found) = (member.clone(), homes.clone());
    let meet = move |connection, guest| {
        let (member, homes) = (meeting.clone(), found.clone());
        async move {
            let here = || member.hosts();
            guests::relay(&homes, here, connection, guest).await;
        }
    };
    entrance::accept(
        bound,
        &watched,
        &streams,
        &begun.lifecycle,
        router,
        (serve, meet),
    );
    begun.lifecycle.set_readiness(Readiness::Ready);
    tokio::spawn(member.clone().show_readiness(homes.clone(), open));
    tokio::spawn(failed_logins::tell(homes.clone(), member.attempts.clone()));
    super::announce(&config, &member.listeners, &begun.program);
    let writing = member.clone();
    lifecycle::tell_systemd_ready(&begun.lifecycle, "serving", move || writing.beats());
    let ready_ms = begun.started.elapsed().as_millis() as u64;
    tracing::info!(ready_ms, "ready");

    let operating = member.operating.clone();
    let machine = Machine::follow(&config.cluster, operating, &begun.lifecycle);
    begun.lifecycle.soft_stop().cancelled().await;
    lifecycle::patiently(member.end(&homes, joined.store)).await;
    machine.let_go().await;
    Ok(())
}

/// What a member consists of, before it knows who serves the accounts.
async fn compose(
    begun: Begun,
    joined: &cluster::Joined,
) -> Result<(Arc<Member>, Arc<StreamParts>, Vec<listener::Bound>), Error> {
    let config = begun.reloader.current();
    let storage = super::database::open_for(&begun.reloader, joined.run).await?;
    authority::share(storage.as_ref(), &config, clock::now()).await?;
    let (tls, policy) = super::follow(&begun.reloader)?;
    super::look_at_certificates(&begun.reloader, &tls, &begun.lifecycle);
    let records = certificates::share(&joined.store, &begun.reloader, &tls, &begun.lifecycle).await;
    let (bound, mut listeners) = entrance::bind(&config)?;
    listeners.extend(begun.probes.clone());
    let revocations = Arc::<Revocations>::default();
    let homes = Arc::new(OnceCell::new());
    let core = Arc::new(Mutex::<Option<Core>>::default());
    let here = core.clone();
    let registrations = Arc::new(Registrations {
        config: begun.reloader.watch(),
        policy: policy.clone(),
        homes: homes.clone(),
        here: Arc::new(move || registration(&here)),
    });
    let decoys = decoys(storage.as_ref()).await?;
    let held = cluster::Held::new(joined.store.lease());
    let streams = Arc::new(StreamParts {
        may_speak: Some(Arc::new(move || held.is_held())),
        ..begun.streams(
            (tls, policy.clone()),
            storage.clone(),
            revocations.clone(),
            decoys,
            registrations,
        )
    });
    let operating = Arc::new(Operating {
        store: joined.store.clone(),
        homes: homes.clone(),
        data_directory: config.data_directory.clone(),
    });
    operating.show(&begun.metrics);
    let files = super::open_files(&config, &storage, &begun.lifecycle).await;
    match &files {
        Some(files) => drop(tokio::spawn(need(files.trouble(), begun.lifecycle.clone()))),
        None => tracing::info!(
            "no files are taken: the section uploads names neither a bucket nor a folder that all members see"
        ),
    }
    let member = Arc::new(Member {
        storage,
        files,
        policy,
        revocations,
        homes,
        clients: Handle::current(),
        parts: watch::Sender::default(),
        begins: tokio::sync::Mutex::default(),
        core,
        tls: streams.tls.clone(),
        attempts: streams.attempts.clone(),
        records,
        listeners,
        operating,
        store: joined.store.clone(),
        cuts: Mutex::new(Instant::now()),
        bosh: OnceCell::new(),
        begun,
    });
    Ok((member, streams, bound))
}

/// A run that has lost its lease owns nothing any more, and says nothing more to anybody.
fn end_with_the_lease(
    runtime: &Runtime,
    member: &Arc<Member>,
    store: Store,
    mut fatal: FatalWatch,
) {
    let stop = member.begun.lifecycle.soft_stop().clone();
    let storage = member.storage.clone();
    runtime.spawn(async move {
        let lease = store.lease();
        let why = tokio::select! {
            biased;
            failed = fatal.wait() => match failed {
                Some(failed) => failed.to_string(),
                None => return,
            },
            taken = health::taken(&*storage) => taken.to_string(),
            () = lease.lost() => "its lease is lost: it was cut off, stopped, or without a majority for too long".to_owned(),
        };
        if !stop.is_cancelled() {
            tracing::error!("this member ends: {why}");
            std::process::exit(EXIT_FENCED);
        }
    });
}

/// Who cannot read what users of another member have uploaded is not ready. One that could and gets no answer any more stays so:
/// a bucket that is away is away for all, and clients would find no member at all.
async fn need(mut trouble: watch::Receiver<Option<Trouble>>, lifecycle: Lifecycle) {
    let mut has_served = false;
    loop {
        let found = trouble.borrow_and_update().clone();
        has_served |= found.is_none();
        let lacks = found.filter(|found| !(has_served && found.is_away));
        lifecycle.obstruct(lacks.map(|found| format!("files are not served: {}", found.why)));
        if trouble.changed().await.is_err() {
            return;
        }
    }
}

/// Salts of accounts that do not exist are the same on all members: else they would tell who does.
async fn decoys(storage: &dyn Storage) -> Result<DecoySecret, eider_storage::Error> {
    let key = secret::<32>(storage, "decoy_key").await?;
    Ok(DecoySecret::new(&key))
}

/// What answers registrations, where this member is the home.
fn registration(core: &Mutex<Option<Core>>) -> Option<Arc<dyn BeforeLogin>> {
    let core = core.lock();
    Some(core.as_ref()?.extensions.registration.clone())
}

type Session = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Where a client goes that has logged in here.
enum Next {
    Session(Session),
    Relay(Transport, End),
    Nowhere,
}

impl Member {
    /// Serves a client here, or passes it on to the home. One whose home ends is cut off as it is, and comes back.
    fn serve(self: Arc<Self>, authenticated: Authenticated) -> impl Future<Output = ()> + Send {
        // Boxed, and gone before the client is served: an idle one's task has room for that alone.
        let next = Box::pin(self.clone().next(authenticated));
        async move {
            match next.await {
                Next::Session(session) => session.await,
                Next::Relay(mut client, home) => {
                    let stop = self.begun.lifecycle.soft_stop().clone();
                    tokio::select! {
                        () = cluster::relay(&mut client, home) => {}
                        () = stop.cancelled() => {}
                    }
                    self.turn_to_be_cut().await;
                }
                Next::Nowhere => {}
            }
        }
    }

    async fn next(self: Arc<Self>, authenticated: Authenticated) -> Next {
        let Some(homes) = self.homes.get() else {
            return Next::Nowhere;
        };
        let deadline = tokio::time::Instant::from_std(authenticated.deadline);
        match tokio::time::timeout_at(deadline, homes.found()).await {
            Ok(Place::Here) => {
                let parts = self.parts.borrow().clone();
                parts.map_or(Next::Nowhere, |parts| {
                    Next::Session(Box::pin(bind::serve(parts, authenticated)))
                })
            }
            Ok(Place::There(link)) => {
                let (said, client) = authenticated.hand_on();
                Next::Relay(client, link.open(asked::purpose(CLIENT, &said)))
            }
            Ok(Place::Nowhere) | Err(_) => Next::Nowhere,
        }
    }

    /// Whether the archive writer is at work, where this member has one.
    fn beats(&self) -> bool {
        let parts = self.parts.borrow();
        let pulse = parts.as_ref().map(|parts| parts.writer.pulse());
        pulse.is_none_or(|pulse| pulse.beats(tokio::time::Instant::now()))
    }

    /// Nobody logs in here without the database, nor without a way to the home: then listeners close, so that clients try
    /// another member. Once this member is the home, `health::watch` says more.
    async fn show_readiness(self: Arc<Self>, homes: Arc<Homes>, open: watch::Sender<bool>) {
        let lifecycle = &self.begun.lifecycle;
        let mut parts = self.parts.subscribe();
        let mut found = Instant::now();
        loop {
            tokio::select! {
                () = tokio::time::sleep(READINESS) => {}
                _ = parts.wait_for(Option::is_some) => {
                    open.send_replace(true);
                    lifecycle.set_readiness(Readiness::Ready);
                    return;
                }
                () = lifecycle.soft_stop().cancelled() => return,
            }
            if homes.found().now_or_never().is_some() {
                found = Instant::now();
            }
            let is_served = found.elapsed() < UNREACHED;
            if open.send_if_modified(|open| std::mem::replace(open, is_served) != is_served) {
                match is_served {
                    true => tracing::info!("listeners for clients are open again"),
                    false => tracing::warn!("{NOT_SERVED}: listeners for clients are closed"),
                }
            }
            lifecycle.set_readiness(match self.storage.ping().await {
                _ if !is_served => Readiness::Closed(NOT_SERVED.to_owned()),
                Ok(_) => Readiness::Ready,
                Err(error) => Readiness::Degraded(format!("the database does not answer: {error}")),
            });
        }
    }

    async fn turn_to_be_cut(&self) {
        let turn = {
            let mut next = self.cuts.lock();
            let turn = (*next).max(Instant::now());
            *next = turn + Duration::from_secs(1) / CUTS_PER_SECOND;
            turn
        };
        tokio::time::sleep_until(turn.into()).await;
    }

    /// Answers the control socket: commands about accounts go to the home, wherever it is.
    fn answer(&self, core: Option<&Core>) {
        let (accounts, home): (_, Option<Arc<dyn HomeCommands>>) = match core {
            Some(core) => (core.extensions.changes.clone(), None),
            None => {
                let config = self.begun.reloader.current();
                let nobody = AccountChanges::of_no_server(self.storage.clone(), config);
                (nobody, Some(Arc::new(AtHome(self.homes.clone()))))
            }
        };
        let seen = (&self.tls, &self.attempts, self.files.as_ref());
        let listeners = &self.listeners;
        let cluster = Some(self.operating.clone());
        let hosts = core.map(Core::hosts);
        self.begun.answer(
            &self.storage,
            accounts,
            home,
            seen,
            listeners,
            (hosts, cluster),
        );
    }

    /// Serves the accounts from now on, as soon as the database lets it. Nothing where the server is told to stop meanwhile.
    async fn become_home(&self) {
        let _begins = self.begins.lock().await;
        let stop = self.begun.lifecycle.soft_stop();
        let core = loop {
            let built = tokio::select! {
                built = self.core() => built,
                () = stop.cancelled() => return,
            };
            match built {
                Ok(core) => break core,
                Err(error) => wait_after(&error).await,
            }
        };
        // What has been taken up lives in this core: there must be no second one.
        while let Err(error) = super::restore_sessions(&core, &self.begun.lifecycle).await {
            wait_after(&error).await;
            if stop.is_cancelled() {
                break;
            }
        }
        let begun = &self.begun;
        super::look_after(
            &self.storage,
            &begun.reloader,
            &core,
            self.files.as_ref(),
            &begun.metrics,
            &begun.lifecycle,
        );
        self.answer(Some(&core));
        let parts = core.parts.clone();
        *self.core.lock() = Some(core);
        self.parts.send_replace(Some(parts));
    }

    async fn core(&self) -> Result<Core, Error> {
        self.storage.claim().await?;
        let revocations = self.revocations.clone();
        let files = self.files.as_ref();
        let shown = (&self.tls, &self.policy);
        super::build(&self.begun, &self.storage, files, shown, revocations).await
    }

    /// Ends in order: sessions are saved before another member takes the accounts.
    async fn end(&self, homes: &Homes, store: Store) {
        let begun = &self.begun;
        homes.leave().await;
        // A home that has only begun has sessions to save too.
        tokio::select! {
            _ = self.begins.lock() => {}
            () = begun.lifecycle.hard_stop().cancelled() => {}
        }
        begun.commands.send_replace(Answers::Nothing);
        self.parts.send_replace(None);
        let core = self.core.lock().take();
        match core {
            Some(core) => {
                let config = begun.reloader.current();
                super::drain(&config, &begun.lifecycle, core, &*self.storage).await;
            }
            None => {
                begun.lifecycle.drained(super::LAST_WORDS).await;
                self.storage.close().await;
            }
        }
        homes.give_away().await;
        self.records.leave().await;
        if let Err(error) = store.drain(tokio::time::Instant::now() + LEADERSHIP).await {
            tracing::warn!("this member led, and the others have to choose who does next: {error}");
        }
        store.shutdown().await;
    }

    /// The session of a client of another member. That may have heard of this home before it was ready.
    async fn client(&self, said: Bytes, socket: End) -> Option<Session> {
        let mut parts = self.parts.subscribe();
        let serves = tokio::time::timeout(READY, parts.wait_for(Option::is_some));
        let parts = tokio::select! {
            parts = serves => parts.ok()?.ok()?.clone()?,
            () = self.begun.lifecycle.soft_stop().cancelled() => return None,
        };
        let config = self.begun.reloader.current();
        let home = Home {
            config: &config,
            storage: &*self.storage,
            policy: &self.policy,
            revocations: &self.revocations,
        };
        let transport = Transport::relayed(socket);
        let authenticated = Authenticated::handed_on(said, transport, &home).await?;
        Some(Box::pin(bind::serve(parts, authenticated)))
    }

    /// Whatever else a member asks of this one.
    async fn asked(&self, kind: u8, said: Bytes, asker: End) {
        match kind {
            REGISTRATION => {
                if let Some(registration) = registration(&self.core) {
                    asked::register(&*registration, &said, asker).await;
                }
            }
            COMMAND => {
                let commands = self.begun.commands.subscribe();
                socket::connection(asker, commands, &self.begun.lifecycle).await;
            }
            FAILED_LOGINS => {
                let config = self.begun.reloader.watch();
                failed_logins::learn(&self.attempts, &config, asker).await;
            }
            BOSH => {
                if let Some(bosh) = self.bosh.get() {
                    asked::bosh(bosh, &said, asker).await;
                }
            }
            SERVER | COMPONENT => {
                if let Some(hosts) = self.hosts() {
                    hosts.serve_relayed(kind, &said, asker).await;
                }
            }
            _ => {}
        }
    }

    /// What serves other servers and components, where this member is the home.
    fn hosts(&self) -> Option<Hosts> {
        let core = self.core.lock();
        Some(core.as_ref()?.hosts())
    }
}

impl Relayed for End {
    fn relax(&self) {
        End::relax(self);
    }
}

/// Says why the accounts are not served yet, and waits a moment. A run that was declared dead ends.
async fn wait_after(error: &Error) {
    if matches!(error, Error::Storage(eider_storage::Error::Fenced)) {
        tracing::error!("this member ends: others have declared it dead");
        std::process::exit(EXIT_FENCED);
    }
    tracing::error!("cannot serve the accounts yet: {error}");
    tokio::time::sleep(RETRY).await;
}

#[async_trait]
impl cluster::Home for Member {
    fn version(&self, member: MemberId) -> Version {
        let about = about::of(&self.store, member).unwrap_or_default();
        Version::parse(&about.version)
    }

    fn end(&self, why: &str) -> ! {
        tracing::error!("this member ends: {why}");
        std::process::exit(EXIT_FENCED);
    }

    async fn begin(self: Arc<Self>) {
        // Not here: the runtime of the cluster has nothing to do for clients, who would hold up its heartbeats.
        let clients = self.clients.clone();
        let begun = clients.spawn(async move { self.become_home().await });
        if begun.await.is_err_and(|error| error.is_panic()) {
            tracing::error!("this member ends: it cannot serve the accounts");
            std::process::exit(EXIT_FENCED);
        }
    }

    fn opened(self: Arc<Self>, mut purpose: Bytes, end: End) {
        if purpose.is_empty() {
            return;
        }
        let kind = purpose.get_u8();
        let (tasks, clients) = (self.begun.lifecycle.tasks().clone(), self.clients.clone());
        // Boxed where it is over before the session runs: an idle one's task has room for that alone.
        if kind == CLIENT {
            let session = Box::pin(async move { self.client(purpose, end).await });
            let serving = async move {
                let session = session.await;
                if let Some(session) = session {
                    session.await;
                }
            };
            tasks.spawn_on(serving, &clients);
        } else {
            // No drain waits for it: whoever traces an account does so as long as the server lives.
            let stop = self.begun.lifecycle.hard_stop().clone();
            clients.spawn(async move {
                tokio::select! {
                    () = self.asked(kind, purpose, end) => {}
                    () = stop.cancelled() => {}
                }
            });
        }
    }
}
