//! The cluster's callbacks into a member: becoming the keeper, taking and releasing slots, and accepting wires.
//!
//! Slots arrive in two steps: `open` restores their state, and then `follow` switches to the view that names this run as their
//! home. In a *handover*, the old home is alive and has sent their sessions in `close`. In a *failover*, it is dead.
//!
//! A member must *claim* the database before it commits messages. Its archive writer then holds an advisory lock of its own.
//!
//! Each wire is opened with a *purpose*: one byte for the wire's kind, followed by that kind's parameters.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use eider_base::fault::Pause;
use eider_base::slots::{Run, Slot, Slots, View};
use eider_base::{slots, tasks};
use eider_c2s::lost_pushes::LostPushes;
use eider_c2s::mirrors::{Inheritance, RunState};
use eider_cluster::{
    ClosedSlots, KeeperElection, Moves, Serving, SlotReadiness, SlotWork, Version, WireEnd,
};
use eider_core::peers::{Peers, Pipe, messages};
use eider_net::stream::Transport;
use eider_storage::{AccountId, Timestamp};
use futures_util::future::{BoxFuture, join_all, try_join};
use raft_store::Expect;
use raft_store::ids::MemberId;
use tokio::sync::OnceCell;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::client_streams::CLIENT;
use super::dispatch::mirrors::finish_handover;
use super::{EXIT_FENCED, Member, record, requests};
use crate::server::core::Core;
use crate::server::{self, Setup, session_restore, session_transfer};

/// Wire kind: the channel of peer messages from another member. The id of the sending run follows.
pub(super) const PEER_CHANNEL: u8 = b'p';
/// Wire kind: a channel to forward to a member that the sender cannot reach. The ids of the receiving run and the sending run
/// follow.
pub(super) const FORWARDED_CHANNEL: u8 = b'P';
/// A forwarded wire is closed after this time, so that its channel returns to the direct link once that works again.
const FORWARD_LIFETIME: Duration = Duration::from_secs(30);
/// The pause after a database error while taking slots or becoming the keeper.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// If the database has answered within this time, a move begins without asking it again.
const RECENT_ANSWER: Duration = Duration::from_millis(100);
/// The key under which the Raft store has the time of the last failover, in microseconds.
const TAKEOVER_KEY: &[u8] = b"takeover";
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(5);

/// Creates the channels to the other members. Each uses the direct link, or takes a detour through the Raft leader if there is
/// none. The keeper election has the links, so no channel can connect until `election` is set.
pub(super) fn peers(
    setup: &Setup,
    run: eider_storage::Run,
    election: &Arc<OnceCell<Arc<KeeperElection>>>,
) -> Peers {
    let (election, own) = (election.clone(), run.incarnation);
    let connect = move |to: Run| {
        let (election, from) = (election.get()?, own.to_be_bytes());
        let wire = match election.link(to) {
            Some(link) => link.open(requests::purpose(PEER_CHANNEL, &from)),
            None => {
                let runs = [to.to_be_bytes(), from].concat();
                election
                    .detour(to)?
                    .open(requests::purpose(FORWARDED_CHANNEL, &runs))
            }
        };
        // After `relax`, a flush does not wait for the other member, which is safe because the channel tracks delivery itself.
        // After `cork`, the link may briefly hold back bytes that have not been flushed.
        wire.relax();
        wire.cork();
        Some(Box::new(wire) as Box<dyn Pipe>)
    };
    let (config, metrics) = (setup.reloader.watch(), setup.metrics.clone());
    let key = slots::key(run.cluster);
    let peers = Peers::new(own, key, config, metrics, Box::new(connect));
    // The configuration decides to which slots a host's names map, so update the mapping before each new one takes effect.
    let follow = peers.host_follower();
    setup.reloader.with_config_locked(|config| {
        follow(config);
        setup.reloader.before_publish(move |config| {
            follow(config);
            Vec::new()
        });
    });
    peers
}

impl Member {
    /// Carries a channel between two members that cannot reach each other. Without a link to the receiver the wire is
    /// dropped, and the sender tries again. `runs` has the ids of the receiving run and the sending run; the second is passed on.
    pub(super) async fn forward(&self, mut runs: Bytes, mut sender: WireEnd) -> Option<()> {
        let link = self.election.get()?.link(runs.try_get_u64().ok()?)?;
        let mut receiver = link.open(requests::purpose(PEER_CHANNEL, &runs));
        sender.relax();
        receiver.relax();
        sender.widen();
        let copying = tokio::io::copy_bidirectional(&mut sender, &mut receiver);
        let _ = tokio::time::timeout(FORWARD_LIFETIME, copying).await;
        Some(())
    }

    /// Runs work on the main runtime and waits for it. On the cluster's runtime, it could delay the heartbeats.
    async fn on_main_runtime<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> T {
        match self.main_runtime.spawn(work).await {
            Ok(done) => done,
            Err(error) if error.is_panic() => {
                eider_cluster::KeeperDuties::end(self, "a task that manages its slots panicked")
            }
            // The runtime is shutting down.
            Err(_) => std::future::pending().await,
        }
    }

    /// Retries until the database operation succeeds. Returns `None` if a shutdown has no more time for it. Exits if this run
    /// has been fenced.
    async fn retry<T, F>(&self, mut attempt: impl FnMut() -> F) -> Option<T>
    where
        F: Future<Output = Result<T, eider_storage::Error>>,
    {
        loop {
            match attempt().await {
                Ok(done) => return Some(done),
                Err(error) => self.wait_after(&error).await?,
            }
        }
    }

    /// Pauses after a database error, or exits if the error says that this run is fenced. `None` once a shutdown has given up
    /// moving slots. Until then it needs the slots that it has closed in vain, and the sessions of those that it is taking.
    async fn wait_after(&self, error: &eider_storage::Error) -> Option<()> {
        if *error == eider_storage::Error::Fenced {
            eider_cluster::KeeperDuties::end(self, "the other members have declared it dead");
        }
        tracing::error!("cannot start serving yet, will retry: {error}");
        let pause = tokio::time::sleep(RETRY_DELAY);
        self.relays.ended.run_until_cancelled(pause).await
    }

    /// Starts the keeper's services (components and maintenance) as soon as the database allows it.
    async fn become_keeper(&self) -> Option<()> {
        let _guard = self.takeover_lock.lock().await;
        let (core, setup) = (self.core()?, &self.setup);
        let opened = self.retry(|| async {
            self.storage.claim().await?;
            core.open_outbound().await
        });
        let stop = setup.lifecycle.soft_stop();
        stop.run_until_cancelled(opened).await??;
        server::start_maintenance(
            &setup.reloader,
            &core,
            self.files.as_ref(),
            &setup.lifecycle,
        );
        self.serve_commands();
        self.is_keeper.send_replace(true);
        Some(())
    }

    /// Prepares to serve these slots: discards cached data about them, and restores their sessions.
    async fn take_slots(&self, slots: &Slots, live_runs: &BTreeSet<Run>) -> Option<()> {
        let _guard = self.takeover_lock.lock().await;
        let core = self.core()?;
        let origin_ids = core.parts.writer.origin_ids();
        let unchanged = origin_ids.owners_where(|bare| !self.is_in(slots, bare));
        // Without the claim, this member's commits are refused.
        self.retry(|| self.storage.claim_keeping(&unchanged))
            .await?;
        let (domains, names): (Slots, Slots) = slots.iter().partition(|slot| slot.is_of_domains());
        let (domains, names) = (
            self.take_domains(&core, &domains),
            self.take_accounts_and_rooms(&core, &names, live_runs),
        );
        let (domains, names) = tokio::join!(domains, names);
        domains.and(names)
    }

    /// Takes over slots of remote domains, and resumes delivery from their outbox.
    async fn take_domains(&self, core: &Core, slots: &Slots) -> Option<()> {
        if !slots.is_empty() {
            // To detect duplicates, this member caches what each account has recently sent to any remote domain. The cache lacks
            // the messages to the new domains, because their old home stored those, so it is cleared for all accounts.
            core.parts.resends.federation.forget_account_keys(|_| true);
            self.retry(|| core.take_over_domains(slots)).await?;
            tracing::info!(slots = slots.len(), "took over slots of remote domains");
        }
        Some(())
    }

    /// When a member last took over the slots of a failed member; the epoch if that is not known.
    fn last_takeover(&self) -> Timestamp {
        let entry = self.store.get(TAKEOVER_KEY).ok().and_then(|read| read.0);
        let micros = entry.and_then(|entry| entry.value.first_chunk().copied());
        Timestamp(micros.map_or(0, i64::from_be_bytes))
    }

    /// Records the current time as that of the last failover, and returns it. The clients of a failed member have a limited time
    /// to return before their unavailable presence is sent. If their slots move again, the next home counts from the recorded
    /// time. If the write fails, that home sends the presence too early.
    fn note_takeover(&self) -> Timestamp {
        let (store, now) = (self.store.clone(), eider_base::clock::timestamp());
        tasks::spawn(async move {
            let value = Bytes::copy_from_slice(&now.0.to_be_bytes());
            let deadline = Instant::now() + TAKEOVER_TIMEOUT;
            if let Err(error) = store
                .put_if(TAKEOVER_KEY, value, Expect::Any, None, deadline)
                .await
            {
                tracing::debug!(%error, "the time of a takeover is not recorded");
            }
        });
        now
    }

    /// Takes over slots of accounts and rooms, with their sessions. Then recovers pending push notifications, and the presence of
    /// sessions that were lost.
    async fn take_accounts_and_rooms(
        &self,
        core: &Core,
        slots: &Slots,
        live_runs: &BTreeSet<Run>,
    ) -> Option<()> {
        if slots.is_empty() {
            return Some(());
        }
        let (parts, peers) = (&core.parts, &self.peers);
        // The view still names the old homes, because `follow` switches it later.
        let previous_view = peers.views()?.borrow().clone();
        let is_handover = slots
            .iter()
            .all(|slot| live_runs.contains(&previous_view.home(*slot)));

        // A slot that was too busy to close has not left this member, so its sessions and cached data are still here.
        let is_arriving = |slot: &Slot| *slot != Slot::KEEPER && !peers.keeps(*slot);
        let arriving: Slots = slots.iter().copied().filter(is_arriving).collect();
        if !arriving.is_empty() {
            let state_of = |run: Run| {
                if live_runs.contains(&run) {
                    RunState::Alive
                } else if core.dispatcher.has_exited_cleanly(run) {
                    RunState::Left
                } else {
                    RunState::Failed
                }
            };
            // A member that has just joined was not notified of earlier changes, and a failed one may have sent no notification.
            let has_slots = Slot::of_names().any(|slot| peers.is_own(previous_view.home(slot)));
            let has_failed = |slot: &Slot| state_of(previous_view.home(*slot)) == RunState::Failed;
            self.forget_about(
                core,
                &arriving,
                has_slots && !arriving.iter().any(has_failed),
            );

            let mirrors = &core.dispatcher.mirrors;
            let inheritance = mirrors.inherit(peers.own_run(), &arriving, &previous_view, state_of);
            self.restore_sessions(core, &arriving, inheritance).await?;
        }

        parts.presence.push.recover(slots.clone());
        let takeover_time = if is_handover {
            self.last_takeover()
        } else {
            self.note_takeover()
        };
        let notifying = parts
            .presence
            .recover_lost_sessions(slots, is_handover, takeover_time);
        tasks::spawn(parts.draining.clone().run_until_cancelled_owned(notifying));
        Some(())
    }

    /// Whether a bare or full JID is in one of these slots.
    fn is_in(&self, slots: &Slots, name: &str) -> bool {
        let bare = name.split('/').next().unwrap_or(name);
        slots.contains(&self.peers.slot(bare))
    }

    /// Discards cached data that the previous homes of these slots may have changed. If this member `gets_all_changes`, it keeps
    /// the shared groups, the set of accounts with push, and the rosters and avatars of its own sessions.
    fn forget_about(&self, core: &Core, slots: &Slots, gets_all_changes: bool) {
        let is_in_slots = |name: &str| self.is_in(slots, name);
        if gets_all_changes {
            let sessions = core.parts.sessions.all();
            let served: HashSet<_> = sessions
                .iter()
                .filter_map(|handle| handle.account)
                .collect();
            core.dispatcher.cache.forget_moved(is_in_slots);
            let is_served = |account: AccountId| served.contains(&account);
            core.dispatcher.rosters.forget_except(is_served);
            core.extensions.avatars.forget_except(is_served);
        } else {
            core.dispatcher.cache.forget_where(is_in_slots);
            core.dispatcher.rosters.forget_all();
            core.extensions.avatars.forget_all();
        }
        core.parts.writer.origin_ids().forget_where(is_in_slots);
        // Expect duplicates, because this member does not know what these accounts have sent recently.
        core.parts.resends.suspect_all(is_in_slots);
    }

    /// Restores the sessions of these slots: those that this member has inherited, and those that a shutdown has saved.
    async fn restore_sessions(
        &self,
        core: &Core,
        slots: &Slots,
        inheritance: Inheritance,
    ) -> Option<()> {
        let (parts, inherited) = (&*core.parts, inheritance.sessions);
        Pause::BeforeClaim.sleep().await;
        let read = || {
            let progress = session_restore::read_progress(parts, &inherited);
            let lost = LostPushes::find(&*parts.storage, &core.dispatcher.rosters, &inherited);
            try_join(progress, lost)
        };
        let (progress, lost) = self.retry(read).await?;

        // The saved sessions come first, because they are more complete than copies with the same counters. If a shutdown ends
        // the attempts, those that were taken so far are still restored, because the database no longer has them.
        let mut arrivals = Vec::new();
        let is_in_slots = |name: &str| self.is_in(slots, name);
        if !inheritance.is_complete {
            while let Err(error) =
                session_restore::take_saved(parts, is_in_slots, &mut arrivals).await
            {
                if self.wait_after(&error).await.is_none() {
                    break;
                }
            }
        }
        Pause::SessionsClaimed.sleep().await;

        let mirrors = inherited.len();
        arrivals.extend(session_restore::with_progress(inherited, &progress, lost));
        let sessions = session_restore::restore(&core.parts, arrivals);
        tracing::info!(
            slots = slots.len(),
            sessions,
            mirrors,
            "took over slots of accounts and rooms"
        );
        Some(())
    }
}

/// The keeper election's callbacks. `begin` makes this member the keeper, `end` exits, and `opened` accepts a wire. Despite its
/// name, this trait is not about the home of a slot.
impl eider_cluster::KeeperDuties for Member {
    fn version(&self, member: MemberId) -> Version {
        let details = record::cached(&self.store, &self.record_cache, member).unwrap_or_default();
        Version::parse(&details.version)
    }

    fn database_server(&self, within: Duration) -> Option<Timestamp> {
        self.storage.answering_server(within)
    }

    fn end(&self, why: &str) -> ! {
        tracing::error!("this member is exiting: {why}");
        std::process::exit(EXIT_FENCED);
    }

    fn begin(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let this = self.clone();
            self.on_main_runtime(async move { this.become_keeper().await })
                .await;
        })
    }

    fn runtime(&self) -> tokio::runtime::Handle {
        self.main_runtime.clone()
    }

    fn count_write(&self) {
        self.setup.metrics.peer_writes.inc();
    }

    fn opened(self: Arc<Self>, mut purpose: Bytes, end: WireEnd) {
        let Ok(kind) = purpose.try_get_u8() else {
            return;
        };
        let (tasks, main_runtime) = (
            self.setup.lifecycle.tasks().clone(),
            self.main_runtime.clone(),
        );
        if kind == CLIENT {
            let Ok(revision) = purpose.try_get_u64() else {
                return;
            };
            let serving = self.serve_relayed(purpose, revision, Transport::relayed(end));
            tasks.spawn_on(serving, &main_runtime);
        } else {
            // Not spawned on `tasks`, for which the shutdown waits, because `eider trace` runs for as long as the server does.
            // A channel is read until the exit, because the last step of a shutdown waits for an answer.
            let stop = match kind {
                PEER_CHANNEL => CancellationToken::new(),
                _ => self.setup.lifecycle.hard_stop().clone(),
            };
            let serving = async move { self.serve_wire(kind, purpose, end).await };
            main_runtime.spawn(stop.run_until_cancelled_owned(serving));
        }
    }
}

/// The rebalancer's callbacks. `open` prepares to serve slots, and `follow` switches to a new view (the table of homes) and
/// starts serving them. `close` gives slots away, and returns those whose writes have finished within the time limit.
impl Serving for Member {
    fn slot_readiness(&self, member: MemberId) -> SlotReadiness {
        let Some(details) = record::cached(&self.store, &self.record_cache, member) else {
            return SlotReadiness::Unknown;
        };
        // In a member's record, `spreads` is `cluster.spread`, `takes` means that it has run for `cluster.settle_seconds`, and
        // `unheard` lists the members that it cannot reach.
        match &details.part {
            None => SlotReadiness::Unknown,
            Some(part) if !part.spreads => SlotReadiness::SpreadOff,
            // Members that cannot reach each other cannot deliver messages between their users.
            Some(_) if !details.unheard.is_empty() => SlotReadiness::Partitioned,
            Some(part) if part.takes && details.unheard.is_empty() => SlotReadiness::Ready,
            Some(_) => SlotReadiness::NotReady,
        }
    }

    fn open(self: Arc<Self>, slots: Slots, live_runs: BTreeSet<Run>) -> BoxFuture<'static, bool> {
        Box::pin(async move {
            let this = self.clone();
            let taken = async move { this.take_slots(&slots, &live_runs).await };
            self.on_main_runtime(taken).await.is_some()
        })
    }

    fn follow(self: Arc<Self>, view: View, opened: Slots) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            Pause::BeforeView.sleep().await;
            let (peers, mirrors) = (self.peers.clone(), self.cluster_commands.mirrors.clone());
            let following = async move {
                let revision = view.revision;
                peers.follow(view, &opened);
                if !opened.is_empty() {
                    tasks::spawn(finish_handover(peers, mirrors, opened, revision));
                }
            };
            self.on_main_runtime(following).await;
        })
    }

    fn work(self: Arc<Self>) -> BoxFuture<'static, SlotWork> {
        Box::pin(async move {
            let Some(core) = self.core() else {
                return SlotWork::new();
            };
            self.on_main_runtime(async move { session_transfer::work_by_slot(&core.parts) })
                .await
        })
    }

    fn until_served(self: Arc<Self>, slots: Slots) -> BoxFuture<'static, ()> {
        // Any request waits until its slot is served. This one changes nothing, and is answered from memory.
        let request = messages::LoginState {
            account: String::new(),
        };
        let mut answers = Vec::new();
        for slot in slots {
            answers.push(self.peers.ask(slot, &request).get());
        }
        Box::pin(async move {
            join_all(answers).await;
        })
    }

    fn has_database(self: Arc<Self>) -> BoxFuture<'static, bool> {
        Box::pin(async move {
            if self.storage.answering_server(RECENT_ANSWER).is_some() {
                return true;
            }
            let storage = self.storage.clone();
            self.on_main_runtime(async move { storage.ping().await.is_ok() })
                .await
        })
    }

    fn close(
        self: Arc<Self>,
        moves: Moves,
        time_limit: Duration,
    ) -> BoxFuture<'static, ClosedSlots> {
        Box::pin(async move {
            let Some(core) = self.core() else {
                return ClosedSlots::default();
            };
            // This member forwards the streams of the moved sessions to their new home.
            let forwarder = self.clone();
            let giving = async move {
                let (parts, dispatcher) = (&core.parts, &core.dispatcher);
                // The rebalancer closes slots of domains and slots of accounts and rooms in separate calls.
                if moves.keys().all(|slot| slot.is_of_domains()) {
                    let (servers, slots) = (&dispatcher.servers, moves.into_keys().collect());
                    let closed = session_transfer::give_domains(parts, servers, slots, time_limit);
                    ClosedSlots::from(closed.await)
                } else {
                    let mirrors = &dispatcher.mirrors;
                    session_transfer::give_away(parts, mirrors, moves, time_limit, forwarder).await
                }
            };
            self.on_main_runtime(giving).await
        })
    }
}
