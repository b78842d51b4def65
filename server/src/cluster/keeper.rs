//! Who serves the accounts: this run, another one, or whoever takes them next.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use eider_storage::Run;
use parking_lot::Mutex;
use raft_store::gate::Tasks;
use raft_store::ids::{Incarnation, MemberId, Revision};
use raft_store::watch::Event;
use raft_store::{Expect, Store};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

use super::keeper_record::{KEY, KeeperLocation, Record, State};
use super::link::Link;
use super::wire::WireEnd;

mod links;
mod order;
mod takeover;

pub use order::Version;
pub use takeover::Runs;

/// A home that has none is given time to the run that is next in the order before the one after it tries.
pub(super) const TURN: Duration = Duration::from_secs(1);
/// What is asked of the store has to be done in.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);
/// Between two tries at what has failed.
pub(super) const RETRY: Duration = Duration::from_millis(200);

/// What a member does as the home; the composition root builds it.
#[async_trait]
pub trait Home: Send + Sync {
    /// Begins to serve the accounts. The one that did so before cannot write any more.
    async fn begin(self: Arc<Self>);

    /// This run cannot go on, and says nothing more to anybody.
    fn end(&self, why: &str) -> !;

    /// Another member has opened a wire for what `purpose` says. Must not wait.
    fn opened(self: Arc<Self>, purpose: Bytes, end: WireEnd);

    /// The version that a member runs, as it says.
    fn version(&self, member: MemberId) -> Version;
}

/// See the module's documentation.
pub struct KeeperElection {
    pub(super) store: Store,
    runs: Arc<dyn Runs>,
    pub(super) own: Incarnation,
    cluster: [u8; 16],
    pub(super) place: watch::Sender<KeeperLocation>,
    up: watch::Sender<BTreeMap<MemberId, Incarnation>>,
    links: watch::Sender<BTreeMap<MemberId, Arc<Link>>>,
    /// Of these three, for the two tasks of `Spread` that follow them. Several waiters of one `watch` wake in a random order, and a
    /// seed of the simulation would not give one run.
    pub(super) news: [Notify; 2],
    /// Runs that live, and that there was a link to: one that is closed says more than one that was never made.
    linked: Mutex<BTreeSet<Incarnation>>,
    /// Runs that live and have no link now, each with its member and the time since when.
    unlinked: Mutex<BTreeMap<Incarnation, (MemberId, Instant)>>,
    /// How long the database has not heard of each home.
    unheard: Mutex<BTreeMap<Incarnation, takeover::Unheard>>,
    /// This run has begun to serve the accounts.
    begun: AtomicBool,
    /// This run ends: it takes nothing any more.
    leaving: AtomicBool,
}

/// Starts work that a member cannot do without: one whose view stands still would mislead its clients for ever.
pub(super) fn needed(home: &Arc<dyn Home>, work: impl Future<Output = ()> + Send + 'static) {
    let (home, work) = (home.clone(), Tasks::current().spawn(work));
    Tasks::current().spawn(async move {
        if work.await.is_err_and(|error| error.is_panic()) {
            home.end("it has lost sight of the others");
        }
    });
}

impl KeeperElection {
    /// The Raft store of this member.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Of the member whose run this is. To be called, and to run, where the store does.
    pub fn start(
        store: Store,
        runs: Arc<dyn Runs>,
        run: Run,
        home: Arc<dyn Home>,
    ) -> Arc<KeeperElection> {
        let election = Arc::new(KeeperElection {
            store,
            runs,
            own: Incarnation(run.incarnation),
            cluster: run.cluster,
            place: watch::Sender::new(KeeperLocation::Nowhere),
            up: watch::Sender::default(),
            links: watch::Sender::default(),
            news: Default::default(),
            linked: Mutex::default(),
            unlinked: Mutex::default(),
            unheard: Mutex::default(),
            begun: AtomicBool::new(false),
            leaving: AtomicBool::new(false),
        });
        needed(&home, election.clone().know_peers(home.clone()));
        needed(&home, election.clone().follow(home.clone()));
        election
    }

    /// Waits until they are served somewhere.
    pub async fn found(&self) -> KeeperLocation {
        let mut place = self.place.subscribe();
        loop {
            let now = place.borrow_and_update().clone();
            if !matches!(now, KeeperLocation::Nowhere) {
                return now;
            }
            if place.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// The run that serves the accounts, as this member knows it.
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

    /// Whether this run is the keeper and saves its sessions: who comes now waits for the next home.
    pub fn ends(&self, run: u64) -> bool {
        let record = self.record().and_then(|(record, _)| record);
        record.is_some_and(|record| record.run.0 == run && record.state == State::Ends)
    }

    pub(super) fn take_nothing(&self) {
        self.leaving.store(true, Ordering::SeqCst);
    }

    pub(super) fn is_leaving(&self) -> bool {
        self.leaving.load(Ordering::SeqCst)
    }

    /// This run is about to end: it takes no accounts any more. Those that it has it keeps, and who logs in elsewhere waits
    /// for the next home.
    pub async fn leave(&self) {
        self.take_nothing();
        self.tell(State::Ends, Instant::now() + TURN).await;
    }

    /// Gives the accounts away, where this run has them: all is written, and nothing more will be.
    pub async fn give_away(&self) {
        self.tell(State::Over, Instant::now() + PATIENCE).await;
    }

    /// Says what becomes of this run, where it is the home.
    async fn tell(&self, state: State, deadline: Instant) {
        let mut failed = false;
        while let Some((Some(record), revision)) = self.record() {
            if record.run != self.own || record.state == state || Instant::now() > deadline {
                return;
            }
            let said = Record { state, ..record }.encode();
            let expect = Expect::Revision(revision);
            let put = self.store.put_if(KEY, said, expect, None, deadline).await;
            if let Err(error) = put {
                // Where all members end, the last has nobody to tell.
                if !std::mem::replace(&mut failed, true) {
                    tracing::warn!("the others do not know yet that this home ends: {error}");
                }
                sleep(RETRY).await;
            }
        }
    }

    /// Runs that nobody has declared dead, this one among them; `None` where the store cannot say.
    pub(super) fn live(&self) -> Option<BTreeMap<MemberId, Incarnation>> {
        let members = self.store.status().ok()?.members.into_iter();
        let live = members.filter_map(|member| match member.run {
            Some((run, true)) => Some((member.member, run)),
            _ => None,
        });
        Some(live.collect())
    }

    /// What the record says, and its revision; `None` where the store cannot say.
    pub(super) fn record(&self) -> Option<(Option<Record>, Revision)> {
        let (found, _) = self.store.get(KEY).ok()?;
        let Some(found) = found else {
            return Some((None, Revision(0)));
        };
        let record = Record::decode(found.value);
        if record.is_none() {
            tracing::error!("a newer version says where accounts are: update this member");
        }
        record.map(|record| (Some(record), found.revision))
    }

    /// Follows the record, and takes the accounts where nobody has them.
    async fn follow(self: Arc<Self>, home: Arc<dyn Home>) {
        let Ok(mut watch) = self.store.watch(KEY, None) else {
            return;
        };
        let (mut up, mut links) = (self.up.subscribe(), self.links.subscribe());
        let mut free = None;
        loop {
            up.mark_unchanged();
            links.mark_unchanged();
            let (place, patience) = self.look(&home, &mut free).await;
            self.say(place);
            tokio::select! {
                biased;
                event = timeout(patience, watch.next()) => match event {
                    // What is looked at next is newer than that.
                    Ok(Some(Event::Resync { at })) => watch.resume(at),
                    Ok(None) => return,
                    _ => {}
                },
                _ = up.changed() => {}
                _ = links.changed() => {}
            }
        }
    }

    fn changed(&self) {
        self.news.iter().for_each(Notify::notify_one);
    }

    fn say(&self, place: KeeperLocation) {
        self.place.send_if_modified(|now| {
            let same = match (&*now, &place) {
                (KeeperLocation::Nowhere, KeeperLocation::Nowhere)
                | (KeeperLocation::Here, KeeperLocation::Here) => true,
                (KeeperLocation::There(now), KeeperLocation::There(then)) => Arc::ptr_eq(now, then),
                _ => false,
            };
            if !same {
                match &place {
                    KeeperLocation::Nowhere => tracing::warn!("no member serves the accounts"),
                    KeeperLocation::Here => tracing::info!("this member serves the accounts"),
                    KeeperLocation::There(link) => {
                        let up = self.up.borrow();
                        let home = up.iter().find(|(_, run)| **run == link.peer);
                        let member = home.map(|(member, _)| member.to_string());
                        tracing::info!(member, "another member serves the accounts");
                    }
                }
                *now = place;
                self.changed();
            }
            !same
        });
    }

    /// Where accounts are now, and how long that is believed without news. `free`: nobody has had them since then.
    async fn look(
        &self,
        home: &Arc<dyn Home>,
        free: &mut Option<Instant>,
    ) -> (KeeperLocation, Duration) {
        let (Some((record, revision)), Some(up)) = (self.record(), self.live()) else {
            return (self.place.borrow().clone(), RETRY);
        };
        let serving = record.filter(|record| record.state != State::Over);
        let ends = serving.is_some_and(|record| record.state == State::Ends);
        let serving = serving.map(|record| record.run);
        let leaving = self.leaving.load(Ordering::SeqCst);
        if serving == Some(self.own) {
            *free = None;
            if !leaving && !self.begun.swap(true, Ordering::SeqCst) {
                home.clone().begin().await;
            }
            return (KeeperLocation::Here, PATIENCE);
        }
        if self.begun.load(Ordering::SeqCst) && !leaving {
            home.end("others have taken it for dead, and serve the accounts");
        }
        let member = up.iter().find(|(_, run)| Some(**run) == serving);
        if let Some((member, run)) = member {
            let link = self.links.borrow().get(member).cloned();
            if let Some(link) = link
                && !self.is_cut_off(*run).await
            {
                *free = None;
                let place = match ends {
                    true => KeeperLocation::Nowhere,
                    false => KeeperLocation::There(link),
                };
                // Soon, for the database may stop hearing of it.
                return (place, TURN);
            }
            // Who logs in meanwhile waits for the next one.
            self.say(KeeperLocation::Nowhere);
            if !self.has_ended(*run).await {
                return (KeeperLocation::Nowhere, RETRY);
            }
        }
        if leaving {
            return (KeeperLocation::Nowhere, PATIENCE);
        }
        let since = *free.get_or_insert_with(Instant::now);
        let others = up.into_iter().filter(|(_, run)| Some(*run) != serving);
        let others = others.map(|(member, run)| (home.version(member), run));
        let waits = TURN * order::before(self.own, &others.collect::<Vec<_>>());
        let waits = waits.saturating_sub(since.elapsed());
        if waits.is_zero() && self.take(record, revision).await {
            return (KeeperLocation::Nowhere, Duration::ZERO);
        }
        (KeeperLocation::Nowhere, waits.max(RETRY))
    }
}
