//! Starts, runs and stops a cluster member.
//!
//! A member has the same core as a single server (`server.rs`). This module connects that core to the cluster: it joins the Raft
//! store, takes and releases slots, and forwards streams and requests to the responsible member. `docs/internals/cluster.md`
//! describes the design.

mod autoscaling;
pub(crate) mod certificate_store;
mod client_streams;
mod commands;
pub(crate) mod dispatch;
mod duties;
mod failed_logins;
mod joining;
mod local_ca;
mod lost_cluster;
mod record;
mod removal;
mod requests;
pub(crate) mod server_streams;
mod unsupported;

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use eider_admin::commands::{Answers, ClusterCommands};
use eider_admin::operations::Caller;
use eider_admin::runtime::health;
use eider_admin::socket;
use eider_base::lifecycle::{Lifecycle, Readiness};
use eider_base::{clock, lifecycle, tasks};
use eider_c2s::mirrors::Mirrors;
use eider_cluster::{KeeperElection, Rebalancer, WireEnd};
use eider_core::peers::Peers;
use eider_net::access::Attempts;
use eider_net::listener;
use eider_net::stream::{BeforeLogin, LoginKeys, Revocations, StreamParts};
use eider_net::web::Bosh;
use eider_storage::Storage;
use eider_tls::TlsContext;
use eider_uploads::store::{Files, Trouble};
use futures_util::FutureExt as _;
use parking_lot::Mutex;
use raft_store::{FatalWatch, Store};
use tokio::runtime::{Handle, Runtime};
use tokio::sync::{OnceCell, watch};
use tokio_util::sync::CancellationToken;

use self::autoscaling::Machine;
use self::certificate_store::SharedRecords;
use self::client_streams::Redirects;
use self::commands::MemberCommands;
use self::duties::{FORWARDED_CHANNEL, PEER_CHANNEL};
use self::failed_logins::FAILED_LOGINS;
use self::joining::join;
use self::requests::{AtHome, BOSH, COMMAND, OtherMembers, REGISTRATION, Registrations};
use self::server_streams::{COMPONENT, SERVER, SERVER_HANDED};
use crate::server::core::Core;
use crate::server::keys::secret;
use crate::server::{self, Begun, Error, certificates, listeners};

/// The exit code of a member that has been, or will be, declared dead. Its service manager should restart it.
pub const EXIT_FENCED: i32 = 75;
/// How often a member checks that it can reach the database and the keeper.
const READINESS_INTERVAL: Duration = Duration::from_secs(1);
/// A member that cannot reach the keeper for this long closes its client listeners.
const KEEPER_TIMEOUT: Duration = Duration::from_secs(10);
const KEEPER_UNREACHABLE: &str =
    "cannot reach the member that coordinates the cluster (the keeper)";
/// How long answers from other members may take when all members are stopping.
const PEER_ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a stopping leader waits for another member to take over the Raft leadership.
const LEADERSHIP_TIMEOUT: Duration = Duration::from_secs(5);
/// Passing the only vote on takes about ten round trips.
const PASS_VOTE_TIMEOUT: Duration = Duration::from_secs(15);

/// The state of a running member, shared by its listeners and by the cluster's callbacks.
struct Member {
    pub begun: Begun,
    pub storage: Arc<dyn Storage>,
    pub files: Option<Arc<Files>>,
    /// The main runtime. The cluster's own tasks run on a separate one, so that load does not delay their heartbeats.
    pub clients: Handle,
    pub election: Arc<OnceCell<Arc<KeeperElection>>>,
    pub peers: Peers,
    /// Whether this member is the keeper.
    pub keeps: watch::Sender<bool>,
    /// Held while this member becomes the keeper or takes slots.
    pub begins: tokio::sync::Mutex<()>,
    /// `None` once the shutdown has taken the core.
    core: Arc<Mutex<Option<Core>>>,
    tls: Arc<TlsContext>,
    attempts: Arc<Attempts>,
    /// The ACME records, and the lock that selects the member that orders certificates.
    records: Arc<SharedRecords>,
    listeners: Vec<String>,
    operating: Arc<MemberCommands>,
    pub store: Store,
    /// The earliest time at which the next client of a failed home may be disconnected.
    pub cuts: Mutex<Instant>,
    pub redirects: Redirects,
    bosh: OnceCell<Arc<Bosh>>,
}

/// Runs a member until it is told to stop.
pub(crate) async fn run(begun: Begun) -> Result<(), Error> {
    let config = begun.reloader.current();
    let Some((members, joined)) = join(&begun).await? else {
        return Ok(());
    };
    let (member, streams, bound) = compose(begun, &joined).await?;
    member.answer();
    record::keep(&member, &members, &streams);
    let fencing = unsupported::fence(joined.store.clone(), members.clone(), joined.run);
    tasks::spawn(streams.stop.clone().run_until_cancelled_owned(fencing));
    let (store, home) = (joined.store.clone(), member.clone());
    let started = async move {
        let election = KeeperElection::start(store, members, joined.run, home.clone());
        // This must be set before any slot arrives.
        let _ = home.election.set(election.clone());
        (election.clone(), Rebalancer::start(election, home))
    };
    let started = joined.runtime.spawn(started).await;
    let (election, spread) = started.map_err(|e| Error::system("the cluster")(e.into()))?;
    let _ = member.operating.spread.set(spread.clone());
    end_with_the_lease(&joined.runtime, &member, joined.store.clone(), joined.fatal);

    let begun = &member.begun;
    // The other members could not notify this one while it was starting.
    eider_admin::hosts::refresh(&*member.storage, &begun.reloader).await;
    let serving = member.clone();
    let serve = move |authenticated| serving.clone().serve(authenticated);
    let open = watch::Sender::new(true);
    let (lifecycle, others) = (&begun.lifecycle, Arc::new(OtherMembers(election.clone())));
    let bosh = listeners::bosh(&streams, lifecycle, serve.clone(), Some(others));
    let bosh = member.bosh.get_or_init(async || bosh).await.clone();
    let extensions = member.core().map(|core| core.extensions);
    let extensions = extensions.expect("only the shutdown takes the core");
    let router = begun.pages(&streams, extensions, member.files.as_ref(), bosh);
    let watched = open.subscribe();
    let meeting = member.clone();
    let meet = move |connection, kind| {
        let member = meeting.clone();
        async move { _ = member.meet(connection, kind).await }
    };
    listeners::accept(
        bound,
        &watched,
        &streams,
        &begun.lifecycle,
        router,
        (serve, meet),
    );
    begun.lifecycle.set_readiness(Readiness::Ready);
    tasks::spawn(member.clone().show_readiness(election.clone(), open));
    tasks::spawn(failed_logins::tell(
        election.clone(),
        member.attempts.clone(),
    ));
    server::announce(&config, &member.listeners, &begun.program, member.core()).await;
    let writing = member.clone();
    lifecycle::tell_systemd_ready(&begun.lifecycle, "serving", move || writing.beats());
    let ready_ms = begun.started.elapsed().as_millis() as u64;
    tracing::info!(ready_ms, "ready");

    let operating: Arc<dyn ClusterCommands> = member.operating.clone();
    let machine = Machine::follow(&config.cluster, operating, &begun.lifecycle);
    begun.lifecycle.soft_stop().cancelled().await;
    lifecycle::patiently(member.leave(&election, &spread, joined.store)).await;
    machine.let_go().await;
    Ok(())
}

/// Builds the parts of a member, before it has any slots or knows the keeper.
async fn compose(
    begun: Begun,
    joined: &eider_cluster::Joined,
) -> Result<(Arc<Member>, Arc<StreamParts>, Vec<listener::Bound>), Error> {
    let config = begun.reloader.current();
    let storage = server::database::open_for(&begun.reloader, joined.run).await?;
    local_ca::share(storage.as_ref(), &config, clock::now()).await?;
    server::follow_hosts(&begun, &storage).await?;
    let (tls, policy) = server::follow(&begun.reloader)?;
    server::watch_certificates(&begun.reloader, &tls, &begun.lifecycle);
    let records = certificates::share(&joined.store, &begun.reloader, &tls, &begun.lifecycle).await;
    let (bound, mut listeners) = listeners::bind(&config)?;
    listeners.extend(listeners::start_relay(&begun, &*storage, &tls).await?);
    listeners.extend(begun.probes.clone());
    let revocations = Arc::<Revocations>::default();
    let election = Arc::new(OnceCell::new());
    let peers = duties::peers(&begun, joined.run, &election);
    let files = open_files(&begun, &storage).await;
    let (shown, ended, uploads) = ((&tls, &policy), revocations.clone(), files.as_ref());
    let built = server::build(&begun, &storage, uploads, shown, ended, peers.clone());
    let core = built.await?;
    listeners.extend(listeners::start_file_proxy(&begun, &core)?);
    core.look_after().await;
    core.parts.router.pubsub().start();
    let mirrors = core.dispatcher.mirrors.clone();
    let operating = operating(&begun, joined, (&election, &peers), mirrors);
    let invitations = core.extensions.invitations.clone();
    let sourced = core.extensions.sourced.clone();
    let core = Arc::new(Mutex::new(Some(core)));
    let local = core.clone();
    let registrations = Arc::new(Registrations {
        config: begun.reloader.watch(),
        policy: policy.clone(),
        election: election.clone(),
        local: Arc::new(move || registration(&local)),
    });
    let keys = login_keys(storage.as_ref(), &config).await?;
    let held = eider_cluster::Held::new(joined.store.lease());
    let (shown, signup) = ((tls, policy), (registrations as _, invitations));
    let mut streams = begun.streams(shown, storage.clone(), revocations, keys, signup, sourced);
    streams.may_speak = Some(Arc::new(move || held.is_held()));
    let streams = Arc::new(streams);
    begun.internal.open(&streams);
    let member = Arc::new(Member {
        storage,
        files,
        election,
        peers,
        clients: Handle::current(),
        keeps: watch::Sender::default(),
        redirects: Redirects::default(),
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

fn operating(
    begun: &Begun,
    joined: &eider_cluster::Joined,
    (election, peers): (&Arc<OnceCell<Arc<KeeperElection>>>, &Peers),
    mirrors: Arc<Mirrors>,
) -> Arc<MemberCommands> {
    let operating = Arc::new(MemberCommands {
        store: joined.store.clone(),
        election: election.clone(),
        spread: OnceCell::new(),
        peers: peers.clone(),
        mirrors,
        data_directory: begun.reloader.current().data_directory.clone(),
    });
    operating.show(&begun.metrics);
    operating
}

async fn open_files(begun: &Begun, storage: &Arc<dyn Storage>) -> Option<Arc<Files>> {
    let files = server::open_files(&begun.reloader.current(), storage, &begun.lifecycle).await;
    match &files {
        Some(files) => drop(tasks::spawn(need(files.trouble(), begun.lifecycle.clone()))),
        None => tracing::info!(
            "uploads are disabled: [uploads] names neither a bucket nor a directory that all members share"
        ),
    }
    files
}

/// Exits if this run loses its lease or is fenced. It then owns nothing, and must not send anything more.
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
            taken = health::database_lost(&*storage) => taken.to_string(),
            () = lease.lost() => "its lease expired because it was disconnected, paused or without a majority for too long".to_owned(),
        };
        if !stop.is_cancelled() {
            tracing::error!("this member is exiting: {why}");
            std::process::exit(EXIT_FENCED);
        }
    });
}

/// Marks the member as not ready while it cannot read files that were uploaded through other members. A store that worked before
/// and stops answering does not count: a bucket outage affects all members, and clients would find none that is ready.
async fn need(mut trouble: watch::Receiver<Option<Trouble>>, lifecycle: Lifecycle) {
    let mut has_served = false;
    loop {
        let found = trouble.borrow_and_update().clone();
        has_served |= found.is_none();
        let lacks = found.filter(|found| !(has_served && found.is_away));
        lifecycle
            .obstruct(lacks.map(|found| format!("uploaded files are not served: {}", found.why)));
        if trouble.changed().await.is_err() {
            return;
        }
    }
}

/// Loads the keys for logins, which must be the same on all members. Different salts for nonexistent accounts would reveal which
/// accounts exist.
async fn login_keys(
    storage: &dyn Storage,
    config: &eider_config::Config,
) -> Result<LoginKeys, eider_storage::Error> {
    let key = secret::<32>(storage, "decoy_key").await?;
    Ok(LoginKeys::new(&key, config.cluster.secret()))
}

/// The handler for in-band registration, if this member is the keeper.
fn registration(core: &Mutex<Option<Core>>) -> Option<Arc<dyn BeforeLogin>> {
    let core = core.lock();
    let core = core.as_ref().filter(|core| core.hosts().is_some());
    Some(core?.extensions.registration.clone())
}

impl Member {
    /// The core that serves this member's slots, or `None` during the shutdown.
    pub fn core(&self) -> Option<Core> {
        self.core.lock().clone()
    }

    /// Whether the archive writer is making progress.
    fn beats(&self) -> bool {
        let pulse = self.core().map(|core| core.parts.writer.pulse());
        pulse.is_none_or(|pulse| pulse.beats(tokio::time::Instant::now()))
    }

    /// Updates readiness until this member becomes the keeper, when `health::watch` takes over. Logins need the database and the
    /// keeper. While the keeper is unreachable, the listeners are closed so that clients try another member.
    async fn show_readiness(
        self: Arc<Self>,
        election: Arc<KeeperElection>,
        open: watch::Sender<bool>,
    ) {
        let lifecycle = &self.begun.lifecycle;
        let mut keeps = self.keeps.subscribe();
        let mut found = Instant::now();
        loop {
            tokio::select! {
                () = tokio::time::sleep(READINESS_INTERVAL) => {}
                _ = keeps.wait_for(|keeps| *keeps) => {
                    open.send_replace(true);
                    lifecycle.set_readiness(Readiness::Ready);
                    return;
                }
                () = lifecycle.soft_stop().cancelled() => return,
            }
            if election.found().now_or_never().is_some() {
                found = Instant::now();
            }
            let is_served = found.elapsed() < KEEPER_TIMEOUT;
            if open.send_if_modified(|open| std::mem::replace(open, is_served) != is_served) {
                if is_served {
                    tracing::info!("reopened the client listeners")
                } else {
                    tracing::warn!("{KEEPER_UNREACHABLE}: closed the client listeners")
                }
            }
            let Some(pulse) = self.core().map(|core| core.parts.writer.pulse()) else {
                return;
            };
            let trouble = health::check(&*self.storage, &pulse, &self.begun.metrics).await;
            lifecycle.set_readiness(match trouble {
                _ if !is_served => Readiness::Closed(KEEPER_UNREACHABLE.to_owned()),
                None => Readiness::Ready,
                Some(trouble) => Readiness::Degraded(trouble),
            });
        }
    }

    /// Starts serving the control socket. Commands about accounts are forwarded to the keeper.
    pub fn answer(&self) {
        let Some(core) = self.core() else { return };
        let home = AtHome {
            config: self.begun.reloader.watch(),
            members: self.operating.clone(),
            election: self.election.clone(),
            peers: self.peers.clone(),
            keeps: core.hosts().is_some(),
        };
        self.begun.answer(
            &self.storage,
            &core,
            Some(Arc::new(home)),
            (&self.tls, &self.attempts, self.files.as_ref()),
            &self.listeners,
            (core.hosts(), Some(self.operating.clone())),
        );
    }

    /// Shuts down gracefully. Slots move to other members if possible. The sessions of the remaining slots are saved before
    /// another member takes them.
    async fn leave(&self, election: &KeeperElection, spread: &Rebalancer, store: Store) {
        let (begun, config) = (&self.begun, self.begun.reloader.current());
        let grace = Duration::from_secs(config.shutdown.grace_seconds.into());
        // If all members stop at once, the last ones have no majority, and every write would run into its timeout.
        let no_majority = CancellationToken::new();
        let (watched, cancel) = (store.clone(), no_majority.clone());
        let watching = tasks::spawn(async move {
            watched.majority_lost().await;
            tracing::info!("no majority is left: this member is stopping without a handover");
            cancel.cancel();
        });
        let leaving = async {
            let announce = async {
                spread.leave(grace / 2).await;
                election.leave().await;
            };
            no_majority.run_until_cancelled(announce).await;
            // Wait for slots that are just being taken, because their sessions must be saved too.
            self.begins.lock().await
        };
        let begins = begun
            .lifecycle
            .hard_stop()
            .run_until_cancelled(leaving)
            .await;
        begun.commands.send_replace(Answers::Nothing);
        let core = self.core.lock().take();
        drop(begins);
        if let Some(core) = core {
            let mut drain = pin!(server::drain(
                &config,
                &begun.lifecycle,
                core,
                &*self.storage
            ));
            tokio::select! {
                () = &mut drain => {}
                () = self.abandon_peers(spread, &no_majority) => drain.await,
            }
        }
        let hand_over = async {
            election.give_away().await;
            spread.end().await;
            self.records.leave().await;
            self.pass_vote(spread).await;
            if let Err(error) = store
                .drain(tokio::time::Instant::now() + LEADERSHIP_TIMEOUT)
                .await
            {
                tracing::warn!(
                    "cannot transfer the leadership; the other members must elect a leader: {error}"
                );
            }
        };
        no_majority.run_until_cancelled(hand_over).await;
        watching.abort();
        store.shutdown().await;
    }

    /// Passes this member's vote on. A cluster of two has one voter, and without that vote the other member would lose its lease.
    async fn pass_vote(&self, spread: &Rebalancer) {
        let mut candidates = spread.staying();
        candidates.retain(|member| {
            let part = record::of(&self.store, *member).and_then(|about| about.part);
            part.is_some_and(|part| part.takes_vote)
        });
        let deadline = tokio::time::Instant::now() + PASS_VOTE_TIMEOUT;
        if !candidates.is_empty() && !self.store.pass_vote(&candidates, deadline).await {
            tracing::warn!(
                "no other member has taken this member's vote: the cluster is down until this member is back"
            );
        }
    }

    /// Once no member is left to take over, sessions stop waiting for answers from other homes.
    async fn abandon_peers(&self, spread: &Rebalancer, no_majority: &CancellationToken) {
        loop {
            tokio::time::sleep(PEER_ANSWER_TIMEOUT).await;
            if no_majority.is_cancelled() || spread.staying().is_empty() {
                return self.peers.abandon();
            }
        }
    }

    /// Serves a wire that another member has opened for anything other than a client's stream.
    pub async fn serve_wire(&self, kind: u8, payload: Bytes, asker: WireEnd) {
        match kind {
            REGISTRATION => {
                if let Some(registration) = registration(&self.core) {
                    requests::register(&*registration, &payload, asker).await;
                }
            }
            COMMAND => {
                let commands = self.begun.commands.subscribe();
                socket::connection(asker, Caller::MEMBER, commands, &self.begun.lifecycle).await;
            }
            FAILED_LOGINS => {
                let config = self.begun.reloader.watch();
                failed_logins::learn(&self.attempts, &config, asker).await;
            }
            BOSH => {
                if let Some(bosh) = self.bosh.get() {
                    requests::bosh(bosh, &payload, asker).await;
                }
            }
            SERVER | SERVER_HANDED | COMPONENT => {
                _ = self.meet_relayed(kind, &payload, asker).await
            }
            FORWARDED_CHANNEL => _ = self.forward(payload, asker).await,
            PEER_CHANNEL => {
                if let Some(run) = payload.first_chunk() {
                    self.peers
                        .read(u64::from_be_bytes(*run), Box::new(asker))
                        .await;
                }
            }
            _ => {}
        }
    }
}
