//! Starts openraft from the recovered state, wraps its API, and detects when its main task (the core) stops.
//!
//! `start` gives openraft its three parts: the `LogStore`, the state machine (`Machine`) and the `Network`. They get some
//! helpers. The `Hub` delivers changes to watches, and `Waiters` has the callers that wait for their entries. `Pacing` delays
//! appends while too many entries wait to be applied. The `ReadGate` blocks local reads until the entries found at startup are
//! applied, so that no read returns an older state than before the restart.
//!
//! This crate, and not openraft, decides when to hold elections and writes the snapshots.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use openraft::error::{CheckIsLeaderError, ClientWriteError, Fatal as CoreFatal, RaftError};
use openraft::metrics::RaftServerMetrics;
use openraft::raft::ClientWriteResult;
use openraft::{Config, EmptyNode, ServerState, SnapshotPolicy};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::backpressure::Pacing;
use super::log_store::{LogStore, ReadGate};
use super::machine::{Machine, MachineDeps};
use super::members;
use super::network::Network;
use super::peers::Peers;
pub(crate) use super::recovered::{Recovered, recover};
use super::types::{Command, Raft, Types, decode_meta, to_log_id};
use crate::clock::Clock;
use crate::config::{Parts, Settings};
use crate::elections;
use crate::error::{Fatal, OpenError};
use crate::ids::MemberId;
use crate::link::Link;
use crate::log::{self, Log};
use crate::notifier::Notifier;
use crate::random::Random;
use crate::snapshot::publish::Snapshots;
use crate::spawner::Spawner;
use crate::tasks::Tasks;
use crate::waiters::Waiters;
use crate::watch::Hub;

/// A shared handle to the running Raft node.
#[derive(Clone)]
pub(crate) struct Core(Arc<Shared>);

struct Shared {
    member: MemberId,
    raft: Raft,
    log: Log,
    machine: Machine,
    snapshots: Snapshots,
    deps: Dependencies,
    /// The stored vote at startup. `Core::vote` falls back on it until openraft's metrics contain a vote.
    startup_vote: log::Vote,
    leading: AtomicBool,
    leadership: Mutex<Leadership>,
    leadership_changed: Notifier,
    /// Held while answering a vote request, and while deciding whether to start an election.
    voting: tokio::sync::Mutex<()>,
    /// [`Core::shutdown`] was called.
    stopping: AtomicBool,
    /// Why [`Core::fail`] was called.
    failure: Mutex<Option<String>>,
}

/// The core's dependencies other than storage.
struct Dependencies {
    link: Arc<dyn Link>,
    peers: Arc<Peers>,
    tasks: Tasks,
    spawner: Arc<dyn Spawner>,
    clock: Arc<dyn Clock>,
    random: Arc<dyn Random>,
}

/// The current leader, as far as this member knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Leadership {
    /// The term of this member's current vote.
    pub(crate) term: u64,
    pub(crate) leader: Option<MemberId>,
    /// Whether this member is the leader.
    pub(crate) leading: bool,
}

/// The outcome of a proposed entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Receipt {
    Applied,
    /// The entry will never be committed: it was not appended, or a later leader truncated it.
    NotLeader,
    /// The core has stopped.
    Ended,
}

/// Yields the [`Receipt`] of one entry.
pub(crate) struct Receiver(oneshot::Receiver<ClientWriteResult<Types>>);

impl Receiver {
    pub(crate) async fn receipt(&mut self) -> Receipt {
        match (&mut self.0).await {
            Ok(Ok(_)) => Receipt::Applied,
            Ok(Err(ClientWriteError::ForwardToLeader(_))) => Receipt::NotLeader,
            // Only membership changes can fail with another error.
            Ok(Err(ClientWriteError::ChangeMembershipError(_))) | Err(_) => Receipt::Ended,
        }
    }
}

/// Why [`Core::read_index`] failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NoIndex {
    NotLeader,
    NoQuorum,
    Ended,
}

/// openraft tracks terms, votes and entries, but this crate controls the timing.
fn config() -> Config {
    Config {
        cluster_name: "raft-store".into(),
        // Also the timeout for each append and each leadership check. If it were shorter than a slow follower's sync, every
        // payload would be sent twice, and below a round trip nothing would be committed. openraft requires it to be less than
        // the next two values.
        heartbeat_interval: 870,
        // The timeout for a vote request.
        election_timeout_min: 880,
        // openraft's leader lease: a voter that has heard from its leader within this time refuses votes.
        election_timeout_max: 900,
        // `elections` triggers elections and heartbeats instead, because openraft randomises its election timeout only once per
        // process, and sends heartbeats only on its slow tick.
        enable_elect: false,
        enable_heartbeat: false,
        // Without the tick a leader that was removed would not step down.
        enable_tick: true,
        // `compaction` decides on snapshots and purges.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        // This limits an append's number of entries. The module `budget` limits its size in bytes.
        max_payload_entries: 64,
        ..Config::default()
    }
}

pub(super) fn raft_error(error: impl std::fmt::Display) -> OpenError {
    OpenError::Raft(error.to_string())
}

/// Starts the core. Outgoing requests use `link`. The caller passes incoming ones to an [`super::inbox::Inbox`].
pub(crate) async fn start(
    settings: &Settings,
    parts: &Parts,
    recovered: Recovered,
    member: MemberId,
    link: Arc<dyn Link>,
    waiters: Waiters,
) -> Result<(Core, oneshot::Receiver<Fatal>), OpenError> {
    recovered.report_to(&settings.observer);
    let Recovered {
        log,
        snapshots,
        state,
        meta,
    } = recovered;
    let pacing = Arc::new(Pacing::default());
    let read_gate = Arc::new(ReadGate::at(log.log_state().last));
    let deps = MachineDeps {
        hub: Hub::new(state.revision(), settings.watches),
        waiters,
        snapshots: snapshots.clone(),
        pacing: pacing.clone(),
        read_gate: read_gate.clone(),
        observer: settings.observer.clone(),
        spawner: parts.spawner.clone(),
    };
    let machine = Machine::new(state, meta.as_deref(), deps).map_err(raft_error)?;
    let store = LogStore::new(log.clone(), pacing, read_gate, settings.observer.clone());
    let config = Arc::new(config().validate().map_err(raft_error)?);
    let peers = Arc::new(Peers::new(member, parts.clock.clone()));
    let network = Network {
        link: link.clone(),
        peers: peers.clone(),
        snapshots: snapshots.clone(),
        spawner: parts.spawner.clone(),
    };
    let startup_vote = log.vote().unwrap_or_default();
    // Start openraft inside one of this member's tasks, so that its own tasks inherit the simulation's gate (`crate::tasks`).
    let core_machine = machine.clone();
    let starting = parts
        .tasks
        .spawn(async move { Raft::new(member.0, config, network, store, core_machine).await });
    let raft = starting.await.map_err(raft_error)?.map_err(raft_error)?;
    let core = Core(Arc::new(Shared {
        member,
        raft,
        log,
        machine,
        snapshots,
        deps: Dependencies {
            link,
            peers,
            tasks: parts.tasks.clone(),
            spawner: parts.spawner.clone(),
            clock: parts.clock.clone(),
            random: parts.random.clone(),
        },
        startup_vote,
        leading: AtomicBool::new(false),
        leadership: Mutex::default(),
        leadership_changed: Notifier::default(),
        voting: tokio::sync::Mutex::default(),
        stopping: AtomicBool::new(false),
        failure: Mutex::new(None),
    }));
    let receiver = core.spawn_monitor();
    core.elect_if_sole_voter().await.map_err(raft_error)?;
    parts.tasks.spawn(elections::run(core.clone()));
    Ok((core, receiver))
}

impl Core {
    /// Spawns a task that monitors the core and reports a fatal error.
    fn spawn_monitor(&self) -> oneshot::Receiver<Fatal> {
        let (sender, receiver) = oneshot::channel();
        let core = self.clone();
        self.tasks().spawn(async move {
            if let Some(fatal) = core.watch_until_stopped().await {
                // The receiver may have been dropped.
                let _ = sender.send(fatal);
            }
        });
        receiver
    }

    /// Creates a single-member cluster. Does nothing if the log is already initialised.
    pub(crate) async fn found(&self) -> Result<(), String> {
        let raft = &self.0.raft;
        if raft.is_initialized().await.map_err(|e| e.to_string())? {
            return Ok(());
        }
        self.0.deps.peers.record_election_start();
        let alone = BTreeSet::from([self.0.member.0]);
        raft.initialize(alone).await.map_err(|e| e.to_string())
    }

    /// Starts an election at once if this member is the only voter, because no other leader can exist.
    async fn elect_if_sole_voter(&self) -> Result<(), String> {
        let (raft, member) = (&self.0.raft, self.0.member);
        let text = |error: CoreFatal<u64>| error.to_string();
        let voters = |state: &openraft::RaftState<_, _, _>| {
            let voters = state.membership_state.effective().membership().voter_ids();
            voters.collect::<BTreeSet<u64>>()
        };
        let voters = raft.with_raft_state(voters).await.map_err(text)?;
        if voters == BTreeSet::from([member.0]) {
            self.0.deps.peers.record_election_start();
            raft.trigger().elect().await.map_err(text)?;
        }
        Ok(())
    }

    /// Tracks leadership until the core stops. Returns `None` after a requested shutdown.
    async fn watch_until_stopped(&self) -> Option<Fatal> {
        let mut metrics = self.0.raft.server_metrics();
        loop {
            let membership = {
                let metrics = metrics.borrow_and_update();
                self.update_leadership(&metrics);
                metrics.membership_config.clone()
            };
            let peers = &self.0.deps.peers;
            // There is one set of voters, or two while the membership is changing (joint consensus).
            peers.set_voters(members::configurations(membership.membership()));
            self.0.leadership_changed.notify_all();
            if metrics.changed().await.is_err() {
                break;
            }
        }
        self.0.leading.store(false, Ordering::Release);
        *self.0.leadership.lock() = Leadership::default();
        self.0.machine.close();
        self.0.leadership_changed.notify_all();
        if self.0.stopping.load(Ordering::Acquire) {
            return None;
        }
        if let Some(reason) = self.0.failure.lock().take() {
            return Some(Fatal { reason });
        }
        let state = self.0.raft.metrics().borrow().running_state.clone();
        let reason = match state {
            Ok(()) => "the Raft core panicked".to_owned(),
            Err(error) => error.to_string(),
        };
        Some(Fatal { reason })
    }

    fn update_leadership(&self, metrics: &RaftServerMetrics<u64, EmptyNode>) {
        let leading = metrics.state == ServerState::Leader;
        *self.0.leadership.lock() = Leadership {
            term: metrics.vote.leader_id.term,
            leader: metrics.current_leader.map(MemberId),
            leading,
        };
        if self.0.leading.swap(leading, Ordering::AcqRel) {
            // This member was the leader until now. That counts as contact with a leader, so its election timeout starts again.
            self.0.deps.peers.heard();
        }
    }

    pub(super) fn raft(&self) -> &Raft {
        &self.0.raft
    }

    pub(super) fn peers(&self) -> &Peers {
        &self.0.deps.peers
    }

    /// Locks out other tasks from granting a vote or starting an election.
    pub(super) async fn voting(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.0.voting.lock().await
    }

    pub(super) fn startup_vote(&self) -> log::Vote {
        self.0.startup_vote
    }

    pub(crate) fn member(&self) -> MemberId {
        self.0.member
    }

    pub(crate) fn link(&self) -> &dyn Link {
        &*self.0.deps.link
    }

    pub(crate) fn tasks(&self) -> &Tasks {
        &self.0.deps.tasks
    }

    pub(super) fn spawner(&self) -> &dyn Spawner {
        &*self.0.deps.spawner
    }

    pub(crate) fn clock(&self) -> &dyn Clock {
        &*self.0.deps.clock
    }

    pub(crate) fn random(&self) -> &dyn Random {
        &*self.0.deps.random
    }

    pub(crate) fn machine(&self) -> &Machine {
        &self.0.machine
    }

    pub(crate) fn log(&self) -> &Log {
        &self.0.log
    }

    pub(crate) fn snapshots(&self) -> &Snapshots {
        &self.0.snapshots
    }

    pub(crate) fn is_leading(&self) -> bool {
        self.0.leading.load(Ordering::Acquire)
    }

    pub(crate) fn leadership(&self) -> Leadership {
        *self.0.leadership.lock()
    }

    pub(crate) fn leader(&self) -> Option<MemberId> {
        self.leadership().leader
    }

    /// Waits until `ready` returns a value. Calls it again whenever the leadership changes.
    pub(crate) async fn wait_leadership<T>(&self, ready: impl FnMut() -> Option<T>) -> T {
        self.0.leadership_changed.wait(ready).await
    }

    /// Waits until this member is the leader. Returns `false` if the store closes first.
    pub(crate) async fn wait_leading(&self, waiters: &Waiters) -> bool {
        let ready = || {
            let leading = self.is_leading();
            (leading || waiters.is_closed()).then_some(leading)
        };
        self.0.leadership_changed.wait(ready).await
    }

    /// Passes an entry to the core. Returns `None` if the core has stopped.
    pub(crate) async fn propose(&self, command: Command) -> Option<Receiver> {
        self.0
            .raft
            .client_write_ff(command)
            .await
            .ok()
            .map(Receiver)
    }

    /// Confirms leadership with a quorum, and returns the index that a linearizable read started before this call must see.
    pub(crate) async fn read_index(&self) -> Result<u64, NoIndex> {
        match self.0.raft.get_read_log_id().await {
            Ok((index, _)) => index.map(|id| id.index).ok_or(NoIndex::NotLeader),
            Err(RaftError::APIError(CheckIsLeaderError::ForwardToLeader(_))) => {
                Err(NoIndex::NotLeader)
            }
            Err(RaftError::APIError(CheckIsLeaderError::QuorumNotEnough(_))) => {
                Err(NoIndex::NoQuorum)
            }
            Err(RaftError::Fatal(_)) => Err(NoIndex::Ended),
        }
    }

    /// Reports a published snapshot to the log and the core, and purges the entries that it covers, except the last
    /// `keep_entries` and those from index `needed` on.
    pub(crate) async fn purge_behind_snapshot(&self, keep_entries: u64, needed: u64) {
        let Some(published) = self.0.machine.reportable_snapshot() else {
            return;
        };
        if let Ok((Some(last), _)) = decode_meta(&published.meta) {
            self.0.log.publish(to_log_id(last));
        }
        let purged = self.0.log.log_state().purged.map(|id| id.index);
        let upto = published.index.saturating_sub(keep_entries);
        let upto = upto.min(needed.saturating_sub(1));
        if purged.is_some_and(|purged| purged >= upto) || upto == 0 {
            return;
        }
        // The core purges only entries that it has seen in a snapshot. Triggering a snapshot builds nothing here: it makes the
        // core fetch the published one. If the core has not done so when the purge arrives, a later call of this function repeats
        // both requests. An error means that the core has stopped, which `watch_until_stopped` reports.
        let trigger = self.0.raft.trigger();
        let _ = trigger.snapshot().await;
        let _ = trigger.purge_log(upto).await;
    }

    /// Stops the core and reports `reason` as a fatal error.
    pub(crate) async fn fail(&self, reason: String) {
        tracing::error!(reason, "this member is stopping after a fatal error");
        self.0.failure.lock().get_or_insert(reason);
        // An error means that it had already stopped.
        let _ = self.0.raft.shutdown().await;
    }

    /// Stops the core and everything that depends on it.
    pub(crate) async fn shutdown(&self) {
        self.0.stopping.store(true, Ordering::Release);
        // An error means that it had already stopped.
        let _ = self.0.raft.shutdown().await;
    }
}
