//! A test cluster with real transports, a registry instead of the store, in-memory disks and settable
//! wall clocks.
//!
//! A member's `port` is its TLS transport. The registry holds each member's key, and the cluster's CA, sealed with the secret
//! that new members need to join.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use raft_store::clock::{Clock, SystemClock, WallClock};
use raft_store::disk::{Disk, SimDisk};
use raft_store::ids::{MemberId, Revision};
use raft_store::random::{Seeded, SystemRandom};
use raft_store::tasks::Tasks;
use raft_store::transport::registry::{Bound, Registry};
use raft_store::transport::{
    BoxFuture, Connected, JoinSecret, TcpParts, TcpSettings, TcpTransport, Transport,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

pub const DIR: &str = "member";
pub const DAY: i64 = 24 * 60 * 60;
/// The initial time of the wall clocks.
pub const TODAY: i64 = 1_800_000_000;

/// The part of the store that transports use.
#[derive(Default)]
pub struct MemoryRegistry(Mutex<RegistryState>);

#[derive(Default)]
struct RegistryState {
    authority: Option<(Bytes, Revision)>,
    keys: BTreeMap<MemberId, [u8; 32]>,
    removed: Vec<MemberId>,
    addresses: Vec<String>,
    maintenance_passes: usize,
}

impl MemoryRegistry {
    /// The number of maintenance passes, counted at their last step.
    pub fn maintenance_passes(&self) -> usize {
        self.0.lock().maintenance_passes
    }

    pub fn key_count(&self) -> usize {
        self.0.lock().keys.len()
    }

    pub fn remove(&self, member: MemberId) {
        self.0.lock().removed.push(member);
    }

    pub fn set_addresses(&self, addresses: Vec<String>) {
        self.0.lock().addresses = addresses;
    }

    pub fn encrypted_ca(&self) -> Option<(Bytes, Revision)> {
        self.0.lock().authority.clone()
    }
}

impl Registry for MemoryRegistry {
    fn authority(&self) -> io::Result<Option<(Bytes, Revision)>> {
        Ok(self.encrypted_ca())
    }

    fn put_authority(
        &self,
        sealed: Bytes,
        replaces: Option<Revision>,
    ) -> BoxFuture<'_, io::Result<bool>> {
        let mut state = self.0.lock();
        let current = state.authority.as_ref().map(|(_, revision)| *revision);
        let fits = current == replaces;
        if fits {
            let next = Revision(current.map_or(1, |revision| revision.0 + 1));
            state.authority = Some((sealed, next));
        }
        Box::pin(std::future::ready(Ok(fits)))
    }

    fn bind(&self, member: MemberId, key: [u8; 32]) -> BoxFuture<'_, io::Result<Bound>> {
        let mut state = self.0.lock();
        let bound = if state.removed.contains(&member) {
            Bound::Removed
        } else if *state.keys.entry(member).or_insert(key) == key {
            Bound::Yes
        } else {
            Bound::OtherKey
        };
        Box::pin(std::future::ready(Ok(bound)))
    }

    fn forget_removed(&self) -> BoxFuture<'_, io::Result<()>> {
        let mut state = self.0.lock();
        state.maintenance_passes += 1;
        let removed = std::mem::take(&mut state.removed);
        state.keys.retain(|id, _| !removed.contains(id));
        state.removed = removed;
        Box::pin(std::future::ready(Ok(())))
    }

    fn addresses(&self) -> Vec<String> {
        self.0.lock().addresses.clone()
    }
}

/// A date that the test sets.
pub struct Date(AtomicI64);

impl Date {
    pub fn new(unix_seconds: i64) -> Arc<Self> {
        Arc::new(Self(AtomicI64::new(unix_seconds)))
    }

    pub fn add_days(&self, days: i64) {
        self.0.fetch_add(days * DAY, Ordering::Relaxed);
    }
}

impl WallClock for Date {
    fn unix_seconds(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A clock that leaves timeouts unchanged, but runs hourly maintenance ten times per second.
pub struct FastMaintenanceClock;

impl Clock for FastMaintenanceClock {
    fn now(&self) -> Duration {
        SystemClock.now()
    }

    fn wait(&self, time: Duration) -> Duration {
        if time > Duration::from_secs(20) {
            return Duration::from_millis(100);
        }
        time
    }
}

/// A new simulated disk.
pub fn disk(name: &str) -> Arc<SimDisk> {
    Arc::new(SimDisk::new(Arc::new(Seeded::new(1, name))))
}

/// A member's port.
pub struct Member {
    pub port: Arc<TcpTransport>,
    pub disk: Arc<SimDisk>,
    pub date: Arc<Date>,
}

impl Member {
    pub async fn open(disk: Arc<SimDisk>, date: Arc<Date>, secrets: &[JoinSecret]) -> Self {
        let settings = TcpSettings {
            listen: "127.0.0.1:0".parse().expect("an address"),
            dir: PathBuf::from(DIR),
            secrets: secrets.to_vec(),
        };
        let parts = TcpParts {
            disk: disk.clone(),
            random: Arc::new(SystemRandom),
            clock: Arc::new(FastMaintenanceClock),
            wall: date.clone(),
            tasks: Tasks::system(),
        };
        let port = TcpTransport::bind(settings, parts).await;
        let port = Arc::new(port.expect("a port"));
        Self { port, disk, date }
    }

    pub fn address(&self) -> String {
        self.port.local_address().to_string()
    }

    pub async fn connect(&self, to: &Member) -> io::Result<Connected> {
        self.port.connect(&to.address()).await
    }

    pub async fn accept(&self) -> Connected {
        let accepted = tokio::time::timeout(Duration::from_secs(30), self.port.accept()).await;
        accepted.expect("in time").expect("a stream")
    }

    /// Opens a stream, and exchanges data in both directions.
    pub async fn exchange_with(&self, to: &Member) -> (Connected, Connected) {
        let (connected, accepted) = tokio::join!(self.connect(to), to.accept());
        let mut pair = (connected.expect("connected"), accepted);
        assert_eq!(pair.0.member, to.port.member());
        assert_eq!(pair.1.member, self.port.member());
        exchange(&mut pair).await;
        pair
    }

    /// Checks that no usable stream to `to` can be opened, and returns the error.
    pub async fn assert_refused_by(&self, to: &Member) -> io::Error {
        let mut connected = match self.connect(to).await {
            Ok(connected) => connected,
            Err(error) => return error,
        };
        // A TLS client finishes its handshake before the server has checked its certificate.
        match connected.stream.read_u8().await {
            Ok(_) => panic!("it was let in"),
            Err(error) => error,
        }
    }
}

/// Sends a few bytes in each direction.
pub async fn exchange(pair: &mut (Connected, Connected)) {
    let (one, other) = (&mut pair.0.stream, &mut pair.1.stream);
    for (from, to) in [(one, other)] {
        from.write_all(b"there").await.expect("written");
        from.flush().await.expect("sent");
        let mut word = [0; 5];
        to.read_exact(&mut word).await.expect("read");
        assert_eq!(&word, b"there");
        to.write_all(b"again").await.expect("written");
        to.flush().await.expect("sent");
        from.read_exact(&mut word).await.expect("read");
        assert_eq!(&word, b"again");
    }
}

/// A cluster with only its founder, whose CA is stored in the registry.
pub struct Cluster {
    pub registry: Arc<MemoryRegistry>,
    pub secret: JoinSecret,
    pub founder: Member,
}

impl Cluster {
    pub async fn found(name: &str) -> Self {
        let secret = JoinSecret::mint(&SystemRandom);
        let secrets = std::slice::from_ref(&secret);
        let founder = Member::open(disk(name), Date::new(TODAY), secrets).await;
        // Creates the CA. `false` means that this does not resume an earlier founding.
        founder.port.found(false).await.expect("founded");
        let registry = Arc::new(MemoryRegistry::default());
        founder.port.attach(registry.clone());
        eventually(|| registry.encrypted_ca().is_some() && registry.key_count() == 1).await;
        Self {
            registry,
            secret,
            founder,
        }
    }

    /// A member that knows the secret but has not joined.
    pub async fn unjoined_member(&self, name: &str) -> Member {
        let secrets = std::slice::from_ref(&self.secret);
        Member::open(disk(name), Date::new(TODAY), secrets).await
    }

    /// A member that has joined.
    pub async fn member(&self, name: &str) -> Member {
        let member = self.unjoined_member(name).await;
        member.exchange_with(&self.founder).await;
        member.port.attach(self.registry.clone());
        member
    }
}

/// Waits until `holds`.
pub async fn eventually(holds: impl Fn() -> bool) {
    for _ in 0..3_000 {
        if holds() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("timed out waiting for the condition");
}

/// A copy of the disk with the same member ID, but without its credentials.
pub fn with_the_same_id(disk: &SimDisk) -> Arc<SimDisk> {
    let copy = disk.copy();
    copy.remove(&Path::new(DIR).join("credentials"))
        .expect("removed");
    Arc::new(copy)
}
