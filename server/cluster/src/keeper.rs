//! Elects the keeper, which serves components, does maintenance, and serves all slots that have not been spread over the members.
//!
//! Every member follows the keeper record in the Raft store. If there is no keeper, the live runs try to take over one after the
//! other (`order.rs`), and the previous keeper is fenced first (`takeover.rs`). The election also keeps a link to every other run
//! (`links.rs`), because a closed link is the first sign that a run has failed. A run that loses only the database reports
//! that itself (`contact.rs`).
//!
//! An `Incarnation` is the id of a run. The record names a run and its state: `Serves`, `Ends` while that keeper is shutting
//! down, or `Over` once it has given up the role.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use eider_storage::{Run, Timestamp};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use raft_store::ids::{Incarnation, MemberId, Revision};
use raft_store::tasks::Tasks;
use raft_store::watch::Event;
use raft_store::{Expect, Store};
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::keeper_record::{KEY, KeeperLocation, Record, State};
use crate::link::Link;
use crate::wire::WireEnd;

mod contact;
mod links;
mod order;
mod takeover;

pub use order::Version;
pub use takeover::Runs;

/// How long each candidate in a takeover gets before the next one in the order tries too.
pub(crate) const TAKEOVER_STAGGER: Duration = Duration::from_secs(1);
/// The timeout for an operation on the Raft store.
pub(crate) const STORE_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay before a failed operation is retried.
pub(crate) const RETRY: Duration = Duration::from_millis(200);

/// The callbacks through which the election controls its own member. `src/member/` implements them.
pub trait KeeperDuties: Send + Sync {
    /// Starts to act as the keeper. The previous keeper is already fenced.
    fn begin(self: Arc<Self>) -> BoxFuture<'static, ()>;

    /// Exits the process at once, without writing to anyone.
    fn end(&self, why: &str) -> !;

    /// Handles a wire that another member has opened for `purpose`. Must not block.
    fn opened(self: Arc<Self>, purpose: Bytes, end: WireEnd);

    /// The runtime that serves clients. It also carries the links, so that a frame wakes no other thread.
    fn runtime(&self) -> Handle;

    /// Counts a write to the link with another member.
    fn count_write(&self);

    /// The version that a member has announced.
    fn version(&self, member: MemberId) -> Version;

    /// The database server that has answered this run's own connections `within` this time, identified by the time of its start.
    fn database_server(&self, within: Duration) -> Option<Timestamp>;
}

/// One member's part in the keeper election, and its links to the other runs.
pub struct KeeperElection {
    pub(crate) store: Store,
    runs: Arc<dyn Runs>,
    pub(crate) own_run: Incarnation,
    cluster: [u8; 16],
    pub(crate) location: watch::Sender<KeeperLocation>,
    /// The other members that are up, each with its run.
    up: watch::Sender<BTreeMap<MemberId, Incarnation>>,
    links: watch::Sender<BTreeMap<MemberId, Arc<Link>>>,
    /// These wake two tasks of the `Rebalancer` when one of the three fields above changes. They do not subscribe directly: the
    /// waiters of a `watch` wake in random order, which would make the simulation nondeterministic.
    pub(crate) wake_follow: Notify,
    pub(crate) wake_takeover: Notify,
    /// Live runs to which there has been a link. A closed link is evidence of a failure; a link that never existed is not.
    ever_linked: Mutex<BTreeSet<Incarnation>>,
    /// Live runs without a link, each with its member and the time since which it has had none.
    unlinked: Mutex<BTreeMap<Incarnation, (MemberId, Instant)>>,
    /// How long each run that serves slots has been silent on the database.
    database_silence: Mutex<BTreeMap<Incarnation, takeover::Silence>>,
    /// This run's latest report of its contact with the database.
    contact_report: Mutex<Bytes>,
    /// This run has started to act as the keeper.
    is_keeper: AtomicBool,
    /// This run is shutting down, and takes over neither slots nor the keeper's role.
    leaving: AtomicBool,
}

/// Spawns a task whose panic exits the process. A member with a frozen view of the cluster would misroute its clients forever.
pub(crate) fn spawn_essential(
    duties: &Arc<dyn KeeperDuties>,
    work: impl Future<Output = ()> + Send + 'static,
) {
    let (duties, work) = (duties.clone(), Tasks::current().spawn(work));
    Tasks::current().spawn(async move {
        if work.await.is_err_and(|error| error.is_panic()) {
            duties.end("a task that tracks the other members panicked");
        }
    });
}

impl KeeperElection {
    /// Starts the election for this run. Must be called on the store's runtime.
    pub fn start(
        store: Store,
        runs: Arc<dyn Runs>,
        run: Run,
        duties: Arc<dyn KeeperDuties>,
    ) -> Arc<KeeperElection> {
        let election = Arc::new(KeeperElection {
            store,
            runs,
            own_run: Incarnation(run.incarnation),
            cluster: run.cluster,
            location: watch::Sender::new(KeeperLocation::Nowhere),
            up: watch::Sender::default(),
            links: watch::Sender::default(),
            wake_follow: Notify::new(),
            wake_takeover: Notify::new(),
            ever_linked: Mutex::default(),
            unlinked: Mutex::default(),
            database_silence: Mutex::default(),
            contact_report: Mutex::default(),
            is_keeper: AtomicBool::new(false),
            leaving: AtomicBool::new(false),
        });
        spawn_essential(&duties, election.clone().follow_membership(duties.clone()));
        spawn_essential(&duties, election.clone().follow(duties.clone()));
        spawn_essential(&duties, election.clone().report_contact(duties.clone()));
        election
    }

    /// Waits until there is a keeper, and returns its location.
    pub async fn wait_for_keeper(&self) -> KeeperLocation {
        let mut location = self.location.subscribe();
        loop {
            let current = location.borrow_and_update().clone();
            if !matches!(current, KeeperLocation::Nowhere) {
                return current;
            }
            if location.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// The keeper's run, according to this member's copy of the record.
    pub fn serving(&self) -> Option<Incarnation> {
        let (record, _) = self.record()?;
        record
            .filter(|record| record.state != State::Over)
            .map(|record| record.run)
    }

    /// The links to all other members.
    pub fn links(&self) -> Vec<Arc<Link>> {
        self.links.borrow().values().cloned().collect()
    }

    /// The link to one run.
    pub fn link(&self, run: u64) -> Option<Arc<Link>> {
        let links = self.links.borrow();
        links.values().find(|link| link.peer.0 == run).cloned()
    }

    /// Whether `run` is the keeper and is saving its sessions to shut down. New logins then wait for the next keeper.
    pub fn is_stopping_keeper(&self, run: u64) -> bool {
        let record = self.record().and_then(|(record, _)| record);
        record.is_some_and(|record| record.run.0 == run && record.state == State::Ends)
    }

    pub(crate) fn set_leaving(&self) {
        self.leaving.store(true, Ordering::SeqCst);
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.leaving.load(Ordering::SeqCst)
    }

    /// Announces that this run is shutting down and will not become the keeper. If it is the keeper, it remains so for now, and
    /// logins on other members wait for the next one.
    pub async fn leave(&self) {
        self.set_leaving();
        self.write_state(State::Ends, Instant::now() + TAKEOVER_STAGGER)
            .await;
    }

    /// Gives up the keeper's role, if this run has it. The caller must have finished all its writes.
    pub async fn give_away(&self) {
        self.write_state(State::Over, Instant::now() + STORE_TIMEOUT)
            .await;
    }

    /// Writes a new state to the keeper record, if this run is the keeper.
    async fn write_state(&self, state: State, deadline: Instant) {
        let mut has_warned = false;
        while let Some((Some(record), revision)) = self.record() {
            if record.run != self.own_run || record.state == state || Instant::now() > deadline {
                return;
            }
            let encoded = Record { state, ..record }.encode();
            let expect = Expect::Revision(revision);
            let put = self
                .store
                .put_if(KEY, encoded, expect, None, deadline)
                .await;
            if let Err(error) = put {
                // If all members stop together, the last one has no majority and this fails.
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!("cannot announce that the keeper is stopping: {error}");
                }
                sleep(RETRY).await;
            }
        }
    }

    /// The runs that have not been declared dead, including this one. `None` if the store cannot answer.
    pub(crate) fn live(&self) -> Option<BTreeMap<MemberId, Incarnation>> {
        self.store.live_runs().ok()
    }

    /// The keeper record and its revision; the inner `None` means that there has never been a keeper. `None` if the store cannot
    /// answer, or if a newer version wrote the record.
    pub(crate) fn record(&self) -> Option<(Option<Record>, Revision)> {
        let (entry, _) = self.store.get(KEY).ok()?;
        let Some(entry) = entry else {
            return Some((None, Revision(0)));
        };
        let record = Record::decode(entry.value);
        if record.is_none() {
            tracing::error!("a newer version wrote the keeper record; upgrade this member");
        }
        record.map(|record| (Some(record), entry.revision))
    }

    /// Follows the keeper record, and takes over if there is no keeper.
    async fn follow(self: Arc<Self>, duties: Arc<dyn KeeperDuties>) {
        let Ok(mut watch) = self.store.watch(KEY, None) else {
            return;
        };
        let (mut up, mut links) = (self.up.subscribe(), self.links.subscribe());
        let mut vacant_since = None;
        loop {
            up.mark_unchanged();
            links.mark_unchanged();
            let (location, recheck) = self.locate(&duties, &mut vacant_since).await;
            self.set_location(location);
            tokio::select! {
                biased;
                event = timeout(recheck, watch.next()) => match event {
                    // The watch has lost events. The next iteration reads the record again, so no change is missed.
                    Ok(Some(Event::Resync { at })) => watch.resume(at),
                    Ok(None) => return,
                    _ => {}
                },
                _ = up.changed() => {}
                _ = links.changed() => {}
            }
        }
    }

    fn wake_rebalancer(&self) {
        self.wake_follow.notify_one();
        self.wake_takeover.notify_one();
    }

    fn set_location(&self, location: KeeperLocation) {
        self.location.send_if_modified(|current| {
            let is_same = match (&*current, &location) {
                (KeeperLocation::Nowhere, KeeperLocation::Nowhere)
                | (KeeperLocation::Here, KeeperLocation::Here) => true,
                (KeeperLocation::There(current), KeeperLocation::There(new)) => {
                    Arc::ptr_eq(current, new)
                }
                _ => false,
            };
            if !is_same {
                // The test harness parses these three lines.
                match &location {
                    KeeperLocation::Nowhere => tracing::warn!("no keeper is available"),
                    KeeperLocation::Here => tracing::info!("this member is the keeper"),
                    KeeperLocation::There(link) => {
                        let up = self.up.borrow();
                        let keeper = up.iter().find(|(_, run)| **run == link.peer);
                        let member = keeper.map(|(member, _)| member.to_string());
                        tracing::info!(member, "another member is the keeper");
                    }
                }
                *current = location;
                self.wake_rebalancer();
            }
            !is_same
        });
    }

    /// Determines the keeper's location and how long to wait before checking again, and takes over if it is this run's turn.
    /// `vacant_since` is the time since which there has been no keeper.
    async fn locate(
        &self,
        duties: &Arc<dyn KeeperDuties>,
        vacant_since: &mut Option<Instant>,
    ) -> (KeeperLocation, Duration) {
        let (Some((record, revision)), Some(up)) = (self.record(), self.live()) else {
            return (self.location.borrow().clone(), RETRY);
        };
        let keeper = record.filter(|record| record.state != State::Over);
        let is_stopping = keeper.is_some_and(|record| record.state == State::Ends);
        let keeper = keeper.map(|record| record.run);
        let leaving = self.leaving.load(Ordering::SeqCst);
        if keeper == Some(self.own_run) {
            *vacant_since = None;
            if !leaving && !self.is_keeper.swap(true, Ordering::SeqCst) {
                duties.clone().begin().await;
            }
            return (KeeperLocation::Here, STORE_TIMEOUT);
        }
        if self.is_keeper.load(Ordering::SeqCst) && !leaving {
            duties.end("other members declared it dead and elected a new keeper");
        }
        // A keeper that still has its lease is replaced only once it has certainly exited or lost the database.
        let member = up.iter().find(|(_, run)| Some(**run) == keeper);
        if let Some((member, run)) = member {
            let link = self.links.borrow().get(member).cloned();
            if let Some(link) = link
                && !self.is_cut_off(*run).await
            {
                *vacant_since = None;
                let location = if is_stopping {
                    KeeperLocation::Nowhere
                } else {
                    KeeperLocation::There(link)
                };
                // Check again soon, because the keeper can lose the database without any event here.
                return (location, TAKEOVER_STAGGER);
            }
            // Meanwhile, logins wait for the next keeper.
            self.set_location(KeeperLocation::Nowhere);
            if !self.has_ended(*run).await {
                return (KeeperLocation::Nowhere, RETRY);
            }
        }
        if leaving {
            return (KeeperLocation::Nowhere, STORE_TIMEOUT);
        }
        let since = *vacant_since.get_or_insert_with(Instant::now);
        let others = up.into_iter().filter(|(_, run)| Some(*run) != keeper);
        let others = others.map(|(member, run)| (duties.version(member), run));
        // Each run that comes earlier in the order gets one turn first.
        let delay = TAKEOVER_STAGGER * order::before(self.own_run, &others.collect::<Vec<_>>());
        let delay = delay.saturating_sub(since.elapsed());
        if delay.is_zero() && self.take_over(record, revision).await {
            // Check again at once: the next call finds this run in the record, and starts it as the keeper.
            return (KeeperLocation::Nowhere, Duration::ZERO);
        }
        (KeeperLocation::Nowhere, delay.max(RETRY))
    }
}
