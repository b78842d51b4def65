//! Tests real stores over TLS, with the CA and the members' keys kept in the store itself.
//!
//! They are stored under a reserved prefix: one key for the CA and one per member. A member's `port` is its TLS transport.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raft_store::clock::SystemClock;
use raft_store::discovery::{Discovery, Fixed};
use raft_store::disk::SimDisk;
use raft_store::founding::{Created, Founding, FoundingRecord, RecordError};
use raft_store::ids::ClusterId;
use raft_store::random::SystemRandom;
use raft_store::spawner::Threads;
use raft_store::tasks::Tasks;
use raft_store::transport::registry::RESERVED_PREFIX;
use raft_store::transport::{BoxFuture, JoinSecret, TcpParts, TcpSettings, TcpTransport};
use raft_store::{Error, Expect, Parts, Settings, Store, open};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::member::{Cluster, DIR, Date, FastMaintenanceClock, Member, TODAY, disk, eventually};

/// A founding record in memory.
#[derive(Default)]
struct Record(Mutex<Option<Founding>>);

fn answer<T: Send + 'static>(answer: T) -> BoxFuture<'static, Result<T, RecordError>> {
    Box::pin(std::future::ready(Ok(answer)))
}

impl FoundingRecord for Record {
    fn read(&self) -> BoxFuture<'_, Result<Option<Founding>, RecordError>> {
        answer(*self.0.lock())
    }

    fn create(&self, founding: Founding) -> BoxFuture<'_, Result<Created, RecordError>> {
        let mut row = self.0.lock();
        answer(match *row {
            Some(row) => Created::Exists(row),
            None => {
                *row = Some(founding);
                Created::Yes
            }
        })
    }

    fn replace(&self, old: ClusterId, new: Founding) -> BoxFuture<'_, Result<bool, RecordError>> {
        let mut row = self.0.lock();
        let fits = row.is_some_and(|row| row.uuid == old);
        if fits {
            *row = Some(new);
        }
        answer(fits)
    }
}

/// One member's access to the founding record. Its reads wait until the test allows them.
struct HeldRecord {
    record: Arc<Record>,
    allowed: watch::Receiver<bool>,
}

impl FoundingRecord for HeldRecord {
    fn read(&self) -> BoxFuture<'_, Result<Option<Founding>, RecordError>> {
        let mut allowed = self.allowed.clone();
        Box::pin(async move {
            let _ = allowed.wait_for(|allowed| *allowed).await;
            self.record.read().await
        })
    }

    fn create(&self, founding: Founding) -> BoxFuture<'_, Result<Created, RecordError>> {
        self.record.create(founding)
    }

    fn replace(&self, old: ClusterId, new: Founding) -> BoxFuture<'_, Result<bool, RecordError>> {
        self.record.replace(old, new)
    }
}

/// The founding record and join secret of one cluster.
struct World {
    record: Arc<Record>,
    secret: JoinSecret,
}

impl World {
    fn new() -> Self {
        Self {
            record: Arc::default(),
            secret: JoinSecret::mint(&SystemRandom),
        }
    }

    /// A store on `disk`, and its port. Only a store without `peers` may found the cluster: it knows no address, so it could
    /// not join a later store that had claimed the founding record before it.
    async fn open(&self, disk: &Arc<SimDisk>, peers: &[String]) -> (Store, Arc<TcpTransport>) {
        self.open_with(disk, peers, self.record.clone(), peers.is_empty())
            .await
    }

    /// A first store that cannot read the founding record until `true` is sent, and its address.
    async fn open_slow(&self) -> (Store, [String; 1], watch::Sender<bool>) {
        let (allow, allowed) = watch::channel(false);
        let record = self.record.clone();
        let held = Arc::new(HeldRecord { record, allowed });
        let (store, port) = self.open_with(&disk("slow"), &[], held, true).await;
        (store, [port.local_address().to_string()], allow)
    }

    async fn open_with(
        &self,
        disk: &Arc<SimDisk>,
        peers: &[String],
        founding: Arc<dyn FoundingRecord>,
        may_found: bool,
    ) -> (Store, Arc<TcpTransport>) {
        let tcp = TcpSettings {
            listen: "127.0.0.1:0".parse().expect("an address"),
            dir: DIR.into(),
            secrets: vec![self.secret.clone()],
        };
        let parts = TcpParts {
            disk: disk.clone(),
            random: Arc::new(SystemRandom),
            clock: Arc::new(FastMaintenanceClock),
            wall: Date::new(TODAY),
            tasks: Tasks::system(),
        };
        let port = TcpTransport::bind(tcp, parts).await.expect("a port");
        let port = Arc::new(port);
        let mut settings = Settings::new(DIR);
        settings.segment_bytes = 1 << 20;
        settings.may_found = may_found;
        settings.info.addresses = vec![port.local_address().to_string()];
        let fixed: Box<dyn Discovery> = Box::new(Fixed(peers.to_vec()));
        let parts = Parts {
            disk: disk.clone(),
            random: Arc::new(SystemRandom),
            clock: Arc::new(SystemClock),
            transport: port.clone(),
            founding,
            discovery: Arc::new([fixed]),
            spawner: Arc::new(Threads),
            tasks: Tasks::system(),
        };
        let (store, _) = open(settings, parts).await.expect("opened");
        (store, port)
    }
}

fn deadline() -> Instant {
    Instant::now() + Duration::from_secs(60)
}

async fn reserved_key_count(store: &Store) -> usize {
    let (own, _) = store.scan(RESERVED_PREFIX, None, 100).expect("open");
    own.len()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_keeps_its_authority_in_the_store() {
    let world = World::new();
    let disk = disk("founder");
    let (store, port) = world.open(&disk, &[]).await;
    store.ready(deadline()).await.expect("founded");
    assert!(port.has_certificate());
    for _ in 0..1_000 {
        if reserved_key_count(&store).await == 2 {
            break;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(
        reserved_key_count(&store).await,
        2,
        "the authority and its own key"
    );
    let key = [RESERVED_PREFIX, b"authority"].concat();
    let put = store.put_if(&key, "mine".into(), Expect::Any, None, deadline());
    assert!(matches!(put.await, Err(Error::Reserved)));
    let delete = store.delete_if(&key, Expect::Any, deadline());
    assert!(matches!(delete.await, Err(Error::Reserved)));
    let put = store.put_if(b"key", "value".into(), Expect::Any, None, deadline());
    put.await.expect("written");
    store.shutdown().await;
    drop(port);
    let (store, port) = world.open(&disk, &[]).await;
    store.ready(deadline()).await.expect("open again");
    assert!(port.has_certificate());
    assert_eq!(reserved_key_count(&store).await, 2);
    store.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_key_of_a_removed_member_is_forgotten() {
    let world = World::new();
    let (store, port) = world.open(&disk("one"), &[]).await;
    let peers = [port.local_address().to_string()];
    let (other, other_port) = world.open(&disk("other"), &peers).await;
    other.ready(deadline()).await.expect("a member");
    for _ in 0..1_000 {
        if reserved_key_count(&store).await == 3 {
            break;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(
        reserved_key_count(&store).await,
        3,
        "the authority and two keys"
    );
    let removed = store.remove(other_port.member(), deadline()).await;
    removed.expect("removed");
    for _ in 0..1_000 {
        if reserved_key_count(&store).await == 2 {
            break;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(
        reserved_key_count(&store).await,
        2,
        "the authority and the founder's key"
    );
    store.shutdown().await;
    other.shutdown().await;
}

fn waits_for(store: &Store, what: &str) -> bool {
    let waiting = store.founding_status().waiting;
    waiting.is_some_and(|waiting| waiting.what.contains(what))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_that_may_not_found_waits_for_a_slow_founder() {
    let world = World::new();
    let (slow, peers, allow) = world.open_slow().await;
    let (other, _port) = world.open(&disk("other"), &peers).await;
    eventually(|| waits_for(&other, "not allowed to found")).await;
    allow.send_replace(true);
    other.ready(deadline()).await.expect("a member");
    assert_eq!(
        reserved_key_count(&slow).await,
        3,
        "the authority and two keys"
    );
    slow.shutdown().await;
    other.shutdown().await;
}

/// A member gets its certificate by dialling, so it does not help that the founder knows its address.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_that_knows_no_address_of_the_founder_reports_that_it_waits() {
    let world = World::new();
    let (slow, peers, allow) = world.open_slow().await;
    let record = world.record.clone();
    let (other, _port) = world.open_with(&disk("other"), &peers, record, true).await;
    other.ready(deadline()).await.expect("founded");
    allow.send_replace(true);
    eventually(|| waits_for(&slow, "a member of cluster")).await;
    assert_eq!(reserved_key_count(&slow).await, 0);
    slow.shutdown().await;
    other.shutdown().await;
}

/// Waits until the store's status satisfies `holds`.
async fn until(store: &Store, holds: impl Fn(&raft_store::Status) -> bool) {
    for _ in 0..6_000 {
        if store.status().is_ok_and(|status| holds(&status)) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("timed out waiting for the condition: {:?}", store.status());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_stores_are_one_over_tls() {
    let world = World::new();
    let disks = ["one", "two", "three"].map(disk);
    let mut peers = Vec::new();
    let mut members = Vec::new();
    for disk in &disks {
        let (store, port) = world.open(disk, &peers).await;
        peers.push(port.local_address().to_string());
        members.push((store, port));
    }
    for (number, (store, port)) in members.iter().enumerate() {
        store.ready(deadline()).await.expect("a member");
        assert!(port.has_certificate());
        let key = format!("key {number}");
        let put = store.put_if(
            key.as_bytes(),
            "value".into(),
            Expect::Any,
            None,
            deadline(),
        );
        put.await.expect("written");
    }
    for (store, _) in &members {
        for number in 0..3 {
            let key = format!("key {number}");
            let (found, _) = store
                .get_linearizable(key.as_bytes(), deadline())
                .await
                .expect("read");
            assert_eq!(&found.expect("there").value[..], b"value");
        }
        assert_eq!(
            reserved_key_count(store).await,
            4,
            "the authority and three keys"
        );
        until(store, |status| status.members.len() == 3).await;
    }
    let ids: Vec<_> = members.iter().map(|(_, port)| port.member()).collect();
    let hashes = members.iter().map(|(store, _)| {
        let status = store.status().expect("open");
        (status.revision, status.state_hash)
    });
    let hashes: Vec<_> = hashes.collect();
    assert!(hashes.windows(2).all(|pair| pair[0] == pair[1]));
    // One member restarts from its own disk, without intervention.
    let (store, port) = members.remove(1);
    store.shutdown().await;
    drop(port);
    let (store, port) = world.open(&disks[1], &peers).await;
    store.ready(deadline()).await.expect("again");
    assert_eq!(port.member(), ids[1]);
    let (found, _) = store
        .get_linearizable(b"key 2", deadline())
        .await
        .expect("read");
    assert!(found.is_some());
    for (store, _) in members {
        store.shutdown().await;
    }
    store.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_that_was_joining_another_cluster_says_what_to_do() {
    let disk = disk("joiner");
    {
        // It got its certificate, and nothing else.
        let first = Cluster::found("another cluster's founder").await;
        let secrets = [first.secret.clone()];
        let joiner = Member::open(disk.clone(), Date::new(TODAY), &secrets).await;
        joiner.exchange_with(&first.founder).await;
    }
    let world = World::new();
    let (founder, port) = world.open(&crate::member::disk("founder"), &[]).await;
    founder.ready(deadline()).await.expect("founded");
    let peers = [port.local_address().to_string()];
    let (joiner, _port) = world.open(&disk, &peers).await;
    let gives_advice = || {
        let waiting = joiner.founding_status().waiting.map(|waiting| waiting.what);
        waiting.is_some_and(|what| {
            what.contains(&peers[0]) && what.contains("start with an empty directory")
        })
    };
    eventually(gives_advice).await;
    founder.shutdown().await;
    joiner.shutdown().await;
}
