//! Concurrent founders, a faulty record and power cuts must never produce more than one cluster.
//!
//! The founding record is one row, shared by all members, that names the cluster and its founder. A member with an empty disk
//! *founds* (creates) a cluster only if it can insert that row, and otherwise joins one.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use super::*;
use crate::clock::RuntimeClock;
use crate::discovery::{Discovery, Fixed};
use crate::disk::SimDisk;
use crate::founding::{FoundingRecord, RecordError};
use crate::ids::{BootNonce, MemberId};
use crate::link::messages::{Reply, Request};
use crate::link::{AddressBook, LinkError, Refused};
use crate::log::LogId;
use crate::random::{Random, Seeded};
use crate::simulation::seed_count;
use crate::tasks::{Gate, Tasks};
use crate::transport::{BoxFuture, Nowhere};

const MEMBERS: usize = 10;
const DIR: &str = "member";

/// Fault rates: each affects one call in this many, or none if 0.
#[derive(Clone, Copy, Default)]
struct Faults {
    /// The reply is lost, before or after it took effect.
    lost: u64,
    /// A read returns an earlier row.
    stale: u64,
    /// The row is deleted.
    forgets: u64,
}

/// A founding record that injects seeded random faults.
struct FaultyRecord {
    /// Every value that the row has had, oldest first.
    rows: Mutex<Vec<Option<Founding>>>,
    random: Seeded,
    faults: Faults,
}

impl FaultyRecord {
    fn new(seed: u64, faults: Faults) -> Arc<Self> {
        Arc::new(Self {
            rows: Mutex::new(vec![None]),
            random: Seeded::new(seed, "record"),
            faults,
        })
    }

    fn happens(&self, one_in: u64) -> bool {
        one_in > 0 && self.random.below(one_in) == 0
    }

    fn current_row(&self) -> Option<Founding> {
        *self.rows.lock().last().expect("the history is never empty")
    }

    async fn call<T>(&self, effect: impl FnOnce() -> T) -> Result<T, RecordError> {
        sleep(Duration::from_millis(self.random.below(40))).await;
        let lost = || Err(RecordError::Unknown("lost".into()));
        if self.happens(self.faults.lost) {
            return lost();
        }
        let result = effect();
        sleep(Duration::from_millis(self.random.below(40))).await;
        if self.happens(self.faults.lost) {
            lost()
        } else {
            Ok(result)
        }
    }

    fn set_row(&self, new: Option<Founding>) {
        self.rows.lock().push(new);
    }
}

impl FoundingRecord for FaultyRecord {
    fn read(&self) -> BoxFuture<'_, Result<Option<Founding>, RecordError>> {
        Box::pin(self.call(|| {
            if self.happens(self.faults.forgets) {
                self.set_row(None);
            }
            let rows = self.rows.lock();
            let last = rows.len() - 1;
            if self.happens(self.faults.stale) {
                rows[self.random.below(last as u64 + 1) as usize]
            } else {
                rows[last]
            }
        }))
    }

    fn create(&self, founding: Founding) -> BoxFuture<'_, Result<Created, RecordError>> {
        Box::pin(self.call(move || match self.current_row() {
            Some(row) => Created::Exists(row),
            None => {
                self.set_row(Some(founding));
                Created::Yes
            }
        }))
    }

    fn replace(&self, old: ClusterId, new: Founding) -> BoxFuture<'_, Result<bool, RecordError>> {
        Box::pin(self.call(move || {
            let names_old = self.current_row().is_some_and(|row| row.uuid == old);
            if names_old {
                self.set_row(Some(new));
            }
            names_old
        }))
    }
}

#[derive(Default)]
struct Net {
    /// The hello of the peer at each address.
    hellos: Mutex<BTreeMap<String, Hello>>,
    /// If set, all peers refuse connections for this reason.
    refusal: Mutex<Option<Refused>>,
}

impl Link for Net {
    fn call(
        &self,
        _to: MemberId,
        _request: Request,
        _limit: Duration,
    ) -> BoxFuture<'_, Result<Reply, LinkError>> {
        Box::pin(std::future::ready(Err(LinkError::Unreachable)))
    }

    fn peers(&self) -> Vec<Hello> {
        Vec::new()
    }

    fn connected(&self, _to: MemberId) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }

    fn greet<'a>(
        &'a self,
        address: &'a str,
        _limit: Duration,
    ) -> BoxFuture<'a, Result<Hello, LinkError>> {
        Box::pin(async move {
            sleep(Duration::from_millis(3)).await;
            let known = self.hellos.lock().get(address).cloned();
            let refused = self.refusal.lock().map(LinkError::Refused);
            match (known, refused) {
                (Some(_), Some(refused)) => Err(refused),
                (known, _) => known.ok_or(LinkError::Unreachable),
            }
        })
    }

    fn renew(&self) {}

    fn close(&self) {}
}

fn address(index: usize) -> String {
    format!("member-{index}:1")
}

fn addresses() -> Vec<String> {
    (0..MEMBERS).map(address).collect()
}

/// One member's machine.
struct Machine {
    index: usize,
    disk: SimDisk,
    random: Arc<Seeded>,
    net: Arc<Net>,
    record: Arc<dyn FoundingRecord>,
    starts: u64,
    cluster_of_log: Option<ClusterId>,
}

impl Machine {
    fn new(seed: u64, index: usize, net: &Arc<Net>, record: &Arc<dyn FoundingRecord>) -> Self {
        let random = Arc::new(Seeded::new(seed, &format!("machine/{index}")));
        Self {
            index,
            disk: SimDisk::new(random.clone()),
            random,
            net: net.clone(),
            record: record.clone(),
            starts: 0,
            cluster_of_log: None,
        }
    }

    fn selector(&self) -> ClusterSelector {
        let gate = Gate::new(Box::new(Seeded::new(self.random.u64(), "gate")));
        let tasks = Tasks::gated(gate);
        let sources: Vec<Box<dyn Discovery>> = vec![Box::new(Fixed(addresses()))];
        let parts = Parts {
            disk: Arc::new(self.disk.clone()),
            random: self.random.clone(),
            clock: Arc::new(RuntimeClock::new(0)),
            transport: Arc::new(Nowhere),
            founding: self.record.clone(),
            discovery: sources.into(),
            spawner: Arc::new(tasks.clone()),
            tasks,
        };
        let dir = PathBuf::from(DIR);
        let identity = Identity::open(&self.disk, &dir, &*self.random).expect("it opens");
        ClusterSelector {
            search: Search::start(&parts, &AddressBook::default()),
            tracker: FoundingTracker::new(parts.clock.clone()),
            parts,
            dir,
            identity,
            log_empty: self.cluster_of_log.is_none(),
            may_found: true,
            link: self.net.clone(),
        }
    }

    /// Restarts until it has a cluster, with power cuts during the first starts. Also returns whether it founded the cluster.
    async fn select_cluster(mut self) -> (ClusterId, bool) {
        loop {
            self.starts += 1;
            let limit = match self.starts {
                1..=3 => Duration::from_millis(self.random.below(400)),
                _ => Duration::from_secs(3600),
            };
            let selector = self.selector();
            let member = selector.identity.member;
            match timeout(limit, selector.run()).await {
                Ok(Ok(selection)) => {
                    let cluster = selection.cluster();
                    // Sometimes cut the power before the first log entry is written.
                    if self.starts < 4 && self.random.below(2) == 0 {
                        self.disk.power_cut();
                        continue;
                    }
                    self.cluster_of_log = Some(cluster);
                    self.publish_hello(member, cluster);
                    return (cluster, matches!(selection, Selection::Found(_)));
                }
                Ok(Err(error)) => panic!("{error}"),
                Err(_) => self.disk.power_cut(),
            }
        }
    }

    fn publish_hello(&self, member: MemberId, cluster: ClusterId) {
        let hello = Hello {
            cluster: Some(cluster),
            member,
            nonce: BootNonce(1),
            formats: (1, 1),
            vote: None,
            last: Some(LogId::default()),
            addresses: Vec::new(),
        };
        self.net.hellos.lock().insert(address(self.index), hello);
    }
}

/// Starts ten machines at once. Returns the result of each, and the founding record.
async fn start_ten(seed: u64, faults: Faults) -> (Vec<(ClusterId, bool)>, Arc<FaultyRecord>) {
    let (net, faulty) = (Arc::new(Net::default()), FaultyRecord::new(seed, faults));
    let record: Arc<dyn FoundingRecord> = faulty.clone();
    let machines = (0..MEMBERS).map(|index| Machine::new(seed, index, &net, &record));
    let tasks: Vec<_> = machines
        .map(|machine| tokio::spawn(machine.select_cluster()))
        .collect();
    let mut results = Vec::new();
    for task in tasks {
        let outcome = timeout(Duration::from_secs(7200), task).await;
        let outcome =
            outcome.unwrap_or_else(|_| panic!("seed {seed}: a member never selected a cluster"));
        results.push(outcome.expect("it does not panic"));
    }
    (results, faulty)
}

async fn assert_one_cluster(seeds: std::ops::Range<u64>, faults: Faults) {
    for seed in seeds.start..seeds.start + seed_count(seeds.end - seeds.start) {
        let (results, faulty) = start_ten(seed, faults).await;
        let founded = results.iter().filter(|(_, founded)| *founded).count();
        assert_eq!(founded, 1, "seed {seed}");
        let clusters: BTreeSet<_> = results.iter().map(|(cluster, _)| *cluster).collect();
        assert_eq!(clusters.len(), 1, "seed {seed}: {clusters:?}");
        let row = faulty.current_row().map(|row| row.uuid);
        assert_eq!(row, clusters.first().copied(), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn ten_at_once_found_one_cluster() {
    assert_one_cluster(0..50, Faults::default()).await;
}

#[tokio::test(start_paused = true)]
async fn ten_at_once_with_lost_replies() {
    let (lost, faults) = (3, Faults::default());
    assert_one_cluster(100..200, Faults { lost, ..faults }).await;
}

#[tokio::test(start_paused = true)]
async fn ten_at_once_with_stale_readings() {
    let (stale, faults) = (2, Faults::default());
    assert_one_cluster(200..300, Faults { stale, ..faults }).await;
}

#[tokio::test(start_paused = true)]
async fn ten_at_once_with_everything_but_forgetting() {
    let faults = Faults {
        lost: 3,
        stale: 2,
        forgets: 0,
    };
    assert_one_cluster(300..400, faults).await;
}

#[tokio::test(start_paused = true)]
async fn a_responding_peer_prevents_founding_after_the_row_is_lost() {
    for seed in 400..450 {
        let (net, faulty) = (
            Arc::new(Net::default()),
            FaultyRecord::new(seed, Faults::default()),
        );
        let record: Arc<dyn FoundingRecord> = faulty.clone();
        let (cluster, founded) = Machine::new(seed, 0, &net, &record).select_cluster().await;
        assert!(founded);
        for index in 1..MEMBERS {
            faulty.set_row(None);
            let outcome = Machine::new(seed, index, &net, &record)
                .select_cluster()
                .await;
            assert_eq!(outcome, (cluster, false), "seed {seed}");
            assert_eq!(
                faulty.current_row(),
                None,
                "only a leader may restore the row"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_refusing_peer_prevents_founding_after_the_row_is_lost() {
    let (net, faulty) = (
        Arc::new(Net::default()),
        FaultyRecord::new(1, Faults::default()),
    );
    let record: Arc<dyn FoundingRecord> = faulty.clone();
    let (cluster, _) = Machine::new(1, 0, &net, &record).select_cluster().await;
    // The peer refuses because it has no leader, the secret is wrong, or the joiner is too old.
    for refused in [Refused::Busy, Refused::Certificate, Refused::Format] {
        faulty.set_row(None);
        *net.refusal.lock() = Some(refused);
        let joiner = Machine::new(2, 1, &net, &record);
        let selected = timeout(Duration::from_secs(600), joiner.selector().run()).await;
        assert!(selected.is_err(), "{refused:?}: {selected:?}");
        assert_eq!(faulty.current_row(), None);
        *net.refusal.lock() = None;
        let selection = joiner.selector().run().await;
        assert_eq!(selection.expect("it joins"), Selection::Join(cluster));
    }
}

#[tokio::test(start_paused = true)]
async fn a_wiped_disk_joins_and_a_lone_one_waits_until_it_is_replaced() {
    let (net, faulty) = (
        Arc::new(Net::default()),
        FaultyRecord::new(1, Faults::default()),
    );
    let record: Arc<dyn FoundingRecord> = faulty.clone();
    let (cluster, _) = Machine::new(1, 0, &net, &record).select_cluster().await;
    let joins = Machine::new(2, 0, &net, &record).select_cluster().await;
    assert_eq!(
        joins,
        (cluster, false),
        "a wiped founder has a new id, and must join"
    );
    net.hellos.lock().clear();
    let alone = Machine::new(3, 0, &net, &record);
    let selector = alone.selector();
    let tracker = selector.tracker.clone();
    let selected = timeout(Duration::from_secs(600), selector.run()).await;
    assert!(selected.is_err(), "it must not found a second cluster");
    let waiting = tracker.now().waiting.expect("a reason for waiting");
    assert!(waiting.what.contains(&cluster.to_string()), "{waiting:?}");
    assert!(waiting.time > Duration::from_secs(500), "{waiting:?}");
}

#[tokio::test(start_paused = true)]
async fn a_founder_set_back_to_before_its_first_entry_is_refused() {
    let (net, faulty) = (
        Arc::new(Net::default()),
        FaultyRecord::new(1, Faults::default()),
    );
    let record: Arc<dyn FoundingRecord> = faulty.clone();
    let machine = Machine::new(1, 0, &net, &record);
    let selection = machine.selector().run().await.expect("it founds");
    let backup = machine.disk.copy();
    let Selection::Found(cluster) = selection else {
        panic!("{selection:?}");
    };
    // Another member keeps running the founded cluster.
    let other = Machine::new(2, 1, &net, &record);
    other.publish_hello(MemberId(99), cluster);
    let restored = Machine {
        disk: backup.copy(),
        ..Machine::new(3, 0, &net, &record)
    };
    let refused = restored.selector().run().await;
    assert!(
        matches!(refused, Err(SelectionError::Refused(_))),
        "{refused:?}"
    );
    // If no peer responds and the row no longer names a founder, the restored member waits.
    net.hellos.lock().clear();
    faulty.set_row(Some(super::super::decide::completed_row(cluster)));
    let selected = timeout(Duration::from_secs(600), restored.selector().run()).await;
    assert!(selected.is_err());
}
