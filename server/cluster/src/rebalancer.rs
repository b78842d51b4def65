//! Moves slots to the runs that `placement.rs` chooses. A failed run is fenced first.
//!
//! Each member runs three tasks. One opens the slots that the slot table assigns to this run, one takes over the slots of failed
//! runs, and one gives away slots that another member should have. Every change is a compare-and-set on the slot table.
//! `docs/internals/moves.md` lists the steps of a move, and `docs/internals/failover.md` those of a failover.
//!
//! The table entry `KEEPERS` means "whichever run is the keeper". Slots are *spread* over all members unless one has
//! `cluster.spread` off; then they all go to the keeper. `View::successors` has each slot's successor.

mod busy;
mod handover;
mod pace;
mod precedence;
mod serving;
mod state;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eider_base::retry;
use eider_base::slots::{NOBODY, Run, Slot, Slots, View};
use parking_lot::Mutex;
use raft_store::ids::{Incarnation, MemberId, Revision};
use raft_store::watch::Event;
use raft_store::{Error, Expect, WriteOutcome};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

pub use self::pace::SlotWork;
pub use self::serving::{ClosedSlots, Destination, Moves, Serving};
use self::state::{HandoverState, HomeHealth, LocalState};
use crate::keeper::{
    KeeperDuties, KeeperElection, RETRY, STORE_TIMEOUT, TAKEOVER_STAGGER, spawn_essential,
};
use crate::keeper_record::{KeeperLocation, State};
use crate::placement::{ClusterSnapshot, LiveRun};
use crate::slot_table::{KEEPERS, KEY, Table};

/// A takeover proceeds in *turns* of one second (`TAKEOVER_STAGGER`). For this many turns after a home fails, only a slot's
/// successor may take the slot, because it has the mirrors. In each later turn, one more run may take it, in the slot's order of
/// candidates.
const SUCCESSOR_TURNS: usize = 3;

/// Opens, takes over and gives away the slots of one run.
pub struct Rebalancer {
    election: Arc<KeeperElection>,
    serving: Arc<dyn Serving>,
    run: Run,
    local: tokio::sync::Mutex<LocalState>,
    handover: tokio::sync::Mutex<HandoverState>,
    /// The slot table as last read, so that it is decoded once per revision.
    table: Mutex<(Table, Revision)>,
    /// The keepers seen so far, in order. All but the last are fenced.
    keepers: Mutex<Vec<Run>>,
    /// For each dead run that has slots, the time from which the turns for taking them are counted.
    failed_since: Mutex<BTreeMap<Run, Instant>>,
    /// Each slot's successor as of the last contact with its home. That run has the mirrors of the slot's sessions.
    successors: Mutex<Vec<Run>>,
    wake_follow: Notify,
    wake_balance: Notify,
}

impl Rebalancer {
    /// Starts the rebalancer's tasks. Must be called on the store's runtime.
    pub fn start(election: Arc<KeeperElection>, serving: Arc<dyn Serving>) -> Arc<Rebalancer> {
        let rebalancer = Arc::new(Rebalancer {
            run: election.own_run.0,
            election,
            serving: serving.clone(),
            local: tokio::sync::Mutex::default(),
            handover: tokio::sync::Mutex::default(),
            table: Mutex::new((Table::default(), Revision(0))),
            keepers: Mutex::default(),
            failed_since: Mutex::default(),
            successors: Mutex::new(View::default().successors),
            wake_follow: Notify::new(),
            wake_balance: Notify::new(),
        });
        let home: Arc<dyn KeeperDuties> = serving;
        spawn_essential(&home, rebalancer.clone().follow());
        spawn_essential(&home, rebalancer.clone().take_over_failed());
        spawn_essential(&home, rebalancer.clone().balance());
        rebalancer
    }

    /// A consistent snapshot, with the revision of its slot table. `None` if the store cannot answer.
    fn read_snapshot(&self) -> Option<(ClusterSnapshot, Revision)> {
        let store = &self.election.store;
        // `read_at` is the revision of the whole store. Repeat until nothing has changed between the reads.
        let (entry, (record, record_revision), up) = loop {
            let (entry, read_at) = store.get(KEY).ok()?;
            let (record, up) = (self.election.record()?, self.election.live()?);
            if store.get(KEY).ok()?.1 == read_at {
                break (entry, record, up);
            }
        };
        let (table, revision) = {
            let mut cached = self.table.lock();
            if let Some(entry) = entry.filter(|entry| entry.revision != cached.1) {
                *cached = (Table::decode(&entry.value)?, entry.revision);
            }
            cached.clone()
        };
        let mut keepers = self.keepers.lock();
        if let Some(record) = record.filter(|record| keepers.last() != Some(&record.run.0)) {
            keepers.push(record.run.0);
        }
        // A former keeper is fenced, so it counts as dead even while its lease lasts.
        let former = keepers.split_last().map_or(&[][..], |(_, former)| former);
        let is_alive = |run: &Run| !table.fenced.contains(run) && !former.contains(run);
        let live_runs = up.into_iter().filter(|(_, run)| is_alive(&run.0));
        let live_runs: BTreeMap<_, _> = live_runs.map(|entry| self.live_run(entry)).collect();
        let keeper = record.filter(|record| record.state != State::Over);
        let keeper = keeper.map(|record| record.run.0);
        let snapshot = ClusterSnapshot {
            revision: revision.0.max(record_revision.0),
            keeper: (keeper.filter(|run| live_runs.contains_key(run))).unwrap_or(NOBODY),
            table,
            live_runs,
        };
        Some((snapshot, revision))
    }

    fn live_run(&self, (member, run): (MemberId, Incarnation)) -> (Run, LiveRun) {
        let live_run = LiveRun {
            member: member.0,
            readiness: self.serving.slot_readiness(member),
            version: self.serving.version(member),
        };
        (run.0, live_run)
    }

    /// The current snapshot. `None` if the store cannot answer.
    pub fn snapshot(&self) -> Option<ClusterSnapshot> {
        self.read_snapshot().map(|(snapshot, _)| snapshot)
    }

    /// Replaces the table if it is still at this revision. Returns false if the write failed or its outcome is unknown.
    async fn write(&self, mut snapshot: ClusterSnapshot, revision: Revision) -> bool {
        // A run without a lease cannot return, so the table need not list it as fenced or leaving.
        if let Some(up) = self.election.live() {
            let is_up = |run: &Run| up.values().any(|up| up.0 == *run);
            snapshot.table.fenced.retain(is_up);
            snapshot.table.leaving.retain(is_up);
        }
        let expect = match revision {
            Revision(0) => Expect::Absent,
            revision => Expect::Revision(revision),
        };
        let (store, deadline) = (&self.election.store, Instant::now() + STORE_TIMEOUT);
        let put = store.put_if(KEY, snapshot.table.encode_to_fit(), expect, None, deadline);
        let outcome = put.await;
        // The barrier makes the next snapshot at least as new as this write.
        let _ = store.read_barrier(deadline).await;
        if let Err(error) = &outcome {
            if matches!(error, Error::TooLarge { .. } | Error::TooMany { .. }) {
                retry::report_permanent("write the slot table", error);
            }
            sleep(RETRY).await;
        }
        matches!(outcome, Ok(WriteOutcome::Written(_)))
    }

    /// Changes the table, retrying on conflicts. Returns false if that does not succeed within the time limit.
    pub async fn change(&self, time_limit: Duration, change: impl Fn(&mut Table)) -> bool {
        let changing = async {
            while let Some((mut snapshot, revision)) = self.read_snapshot() {
                change(&mut snapshot.table);
                if self.write(snapshot, revision).await {
                    return true;
                }
            }
            false
        };
        timeout(time_limit, changing).await.unwrap_or(false)
    }

    /// Follows changes of the slot table, the keeper and the membership.
    async fn follow(self: Arc<Self>) {
        let Ok(mut table) = self.election.store.watch(KEY, None) else {
            return;
        };
        // Under this prefix, each member publishes a record with its readiness for slots.
        let Ok(mut members) = self.election.store.watch(b"m/", None) else {
            return;
        };
        loop {
            self.refresh().await;
            // Slots may be misplaced now.
            self.wake_balance.notify_one();
            let (event, watch) = tokio::select! {
                biased;
                event = table.next() => (event, &mut table),
                event = members.next() => (event, &mut members),
                // `give_batch` has closed slots.
                () = self.wake_follow.notified() => continue,
                // The keeper, the live members or the links have changed.
                () = self.election.wake_follow.notified() => continue,
                () = sleep(TAKEOVER_STAGGER) => continue,
            };
            match event {
                Some(Event::Resync { at }) => watch.resume(at),
                Some(_) => {}
                None => return,
            }
        }
    }

    /// Applies the current snapshot to this member: opens the slots that it has gained, and passes the new view on. Exits the
    /// process if the other members have declared this run dead.
    async fn refresh(&self) {
        let mut local = self.local.lock().await;
        let Some(snapshot) = self.snapshot() else {
            return;
        };
        if !snapshot.live_runs.contains_key(&self.run) {
            if !local.served.is_empty() && !self.election.is_leaving() {
                let why = "other members declared it dead and took over its slots";
                self.serving.end(why);
            }
            return;
        }
        // A new keeper must finish starting its other duties before it opens slots.
        if snapshot.keeper == self.run
            && !matches!(*self.election.location.borrow(), KeeperLocation::Here)
        {
            return;
        }
        if local.view_snapshot.as_ref() == Some(&snapshot) {
            return self.record_successors(&local.view);
        }
        let mut view = snapshot.view(self.run);
        // Dropping a run from `view.runs` closes the channel to it. Keep a live run whose member's record is briefly missing.
        let is_alive = |run: &&Run| snapshot.live_runs.contains_key(run);
        view.runs.extend(local.view.runs.iter().filter(is_alive));
        self.record_successors(&view);
        let is_new = |slot: &Slot| view.home(*slot) == self.run && !local.served.contains(slot);
        let mut opened: Slots = Slot::all().filter(is_new).collect();
        if !opened.is_empty() {
            let serving = self.serving.clone();
            if !serving.open(opened.clone(), view.runs.clone()).await {
                opened.clear();
            }
            local.served.extend(&opened);
        }
        if !opened.is_empty() || view != local.view {
            self.serving.clone().follow(view.clone(), opened).await;
            local.view = view;
        }
        local.view_snapshot = Some(snapshot);
    }

    /// Records the successors, but only for homes with a link. A home that has just failed still counts as alive for a while, but
    /// no longer moves its mirrors.
    fn record_successors(&self, view: &View) {
        let links = self.election.links();
        let linked: Vec<Run> = links.iter().map(|link| link.peer.0).collect();
        let mut recorded = self.successors.lock();
        for ((recorded, home), successor) in
            recorded.iter_mut().zip(&view.homes).zip(&view.successors)
        {
            if *home == self.run || linked.contains(home) {
                *recorded = *successor;
            }
        }
    }

    /// Takes over the slots of failed runs.
    async fn take_over_failed(self: Arc<Self>) {
        loop {
            let mut pause = TAKEOVER_STAGGER;
            if let Some(snapshot) = self.snapshot().filter(|_| !self.election.is_leaving()) {
                let homes = snapshot.table.runs();
                self.failed_since
                    .lock()
                    .retain(|run, _| homes.contains(run));
                for run in homes {
                    let is_suspect = ![KEEPERS, self.run].contains(&run)
                        && self.check_home(&snapshot, run).await;
                    pause = if is_suspect { RETRY / 2 } else { pause };
                }
            }
            // A change of the keeper, the live members or the links ends the pause early.
            let _ = timeout(pause, self.election.wake_takeover.notified()).await;
        }
    }

    async fn health(&self, snapshot: &ClusterSnapshot, run: Run) -> HomeHealth {
        if !snapshot.live_runs.contains_key(&run) {
            return HomeHealth::Failed;
        }
        let run = Incarnation(run);
        if self.election.link(run.0).is_some() && !self.election.is_cut_off(run).await {
            HomeHealth::Healthy
        } else if self.election.has_ended(run).await {
            HomeHealth::Failed
        } else {
            HomeHealth::Suspect
        }
    }

    /// If a home has failed, fences it and takes those of its slots that this run may take. Returns whether to check again soon.
    async fn check_home(&self, snapshot: &ClusterSnapshot, run: Run) -> bool {
        let health = self.health(snapshot, run).await;
        if health != HomeHealth::Failed {
            self.failed_since.lock().remove(&run);
            return health == HomeHealth::Suspect;
        }
        let since = *self
            .failed_since
            .lock()
            .entry(run)
            .or_insert_with(Instant::now);
        let turns = (since.elapsed().as_millis() / TAKEOVER_STAGGER.as_millis()) as usize;
        if self.claimable(snapshot, run, turns).is_empty() {
            return true;
        }
        let began = Instant::now();
        // The local state may be stale, and a live run must not be fenced.
        let barrier = self
            .election
            .store
            .read_barrier(Instant::now() + STORE_TIMEOUT);
        let fenced = match barrier.await {
            Ok(_) => self
                .election
                .fence(run)
                .await
                .map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        if let Err(error) = fenced {
            tracing::warn!("cannot take over the slots of a failed member yet; retrying: {error}");
            // The successors cannot have fenced it either, so restart their turns.
            self.failed_since.lock().remove(&run);
            return true;
        }
        while let Some((mut snapshot, revision)) = self.read_snapshot() {
            let slots = self.claimable(&snapshot, run, turns);
            let entry = if snapshot.is_spread() {
                self.run
            } else {
                KEEPERS
            };
            for slot in &slots {
                snapshot.table.homes[slot.index()] = entry;
            }
            snapshot.table.fenced.insert(run);
            if slots.is_empty() || self.write(snapshot, revision).await {
                let slots = slots.len();
                tracing::info!(slots, run, "took over slots from a failed member");
                break;
            }
        }
        if turns < SUCCESSOR_TURNS {
            // Restart the turns after as much time again as this takeover took, because the other successors' writes may have
            // conflicted with ours. On a slow network they would otherwise lose their slots to members without the mirrors.
            let allowance = began.elapsed().min(2 * STORE_TIMEOUT);
            self.failed_since
                .lock()
                .insert(run, Instant::now() + allowance);
        }
        true
    }

    /// The slots of the dead `run` that this run may take after `turns` turns. Successors come first, even before the next run
    /// of the same member, which can be back at once. If slots are not spread, only the keeper takes them.
    fn claimable(&self, snapshot: &ClusterSnapshot, run: Run, turns: usize) -> Slots {
        let successors = self.successors.lock();
        // False if every home in the table is dead, for example after a restart of the whole cluster.
        let has_survivors =
            (snapshot.table.runs().iter()).any(|home| snapshot.live_runs.contains_key(home));
        let candidates = snapshot.candidates();
        let is_claimable = |slot: &Slot| {
            let successor = successors[slot.index()];
            // Whether to wait for a successor. A run that started recently has recorded none, although a surviving run may have
            // the slot's mirrors. A recorded successor counts as long as it accepts slots.
            let has_successor = (successor == NOBODY && has_survivors)
                || (successor != run && candidates.is_candidate(successor));
            // How many candidates may take the slot by now: none during the successor's turns, then one more each turn.
            let allowed =
                (turns + 1).saturating_sub(if has_successor { SUCCESSOR_TURNS } else { 0 });
            // Whether this run is among them, in the slot's ranking of candidates without the dead run.
            let is_next = || {
                candidates
                    .position(*slot, self.run, run)
                    .is_some_and(|rank| rank < allowed)
            };
            if snapshot.is_spread() {
                successor == self.run || (allowed > 0 && is_next())
            } else {
                snapshot.keeper == self.run
            }
        };
        let slots = Slot::movable().filter(|slot| snapshot.table.entry(*slot) == run);
        slots.filter(is_claimable).collect()
    }

    /// The ids of the other live members that are not shutting down.
    pub fn staying(&self) -> Vec<MemberId> {
        let Some(snapshot) = self.snapshot() else {
            return Vec::new();
        };
        let stays = |run: &Run| *run != self.run && !snapshot.table.leaving.contains(run);
        let staying = snapshot.live_runs.iter().filter(|(run, _)| stays(run));
        staying.map(|(_, live)| MemberId(live.member)).collect()
    }

    /// Marks this run as gone in the table, so that peer messages sent to it are repeated without waiting for its lease to
    /// expire.
    pub async fn end(&self) {
        let has_left = |snapshot: ClusterSnapshot| snapshot.table.leaving.contains(&self.run);
        if self.snapshot().is_some_and(has_left) {
            let mark_fenced = |table: &mut Table| _ = table.fenced.insert(self.run);
            self.change(TAKEOVER_STAGGER, mark_fenced).await;
        }
    }
}
