//! The settings and dependencies of a store.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::clock::Clock;
use crate::discovery::Discovery;
use crate::disk::Disk;
use crate::entry::MemberInfo;
use crate::founding::FoundingRecord;
use crate::limits::{LEASE, Limits};
use crate::membership::Rules;
use crate::observe::Observer;
use crate::random::Random;
use crate::spawner::Spawner;
use crate::tasks::Tasks;
use crate::transport::Transport;
use crate::watch::HubLimits;

/// Settings of one member. The defaults are those of production; tests make them smaller.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The member's directory, relative to the disk's root.
    pub dir: PathBuf,
    /// The information that this member advertises to the others.
    pub info: MemberInfo,
    /// Whether this member may found a cluster if the founding record has no row. Otherwise it waits for a peer that has a cluster.
    pub may_found: bool,
    /// Must be the same on all members.
    pub limits: Limits,
    /// When members are promoted, replaced and removed. Only the leader's rules apply.
    pub rules: Rules,
    /// How long this member may be silent before it can be declared dead. Members may use different values. Below [`LEASE`], the
    /// lease is [`crate::Lease::Suspended`] while renewals are late. Higher values have no effect.
    pub failure_timeout: Duration,
    /// Watch limits, which may differ between members.
    pub watches: HubLimits,
    /// The size of a log segment file. A frame is limited to a quarter of this, and to 4 MiB.
    pub segment_bytes: u64,
    /// The size of the in-memory cache for log entries that are already on disk.
    pub tail_cache_bytes: usize,
    /// A snapshot is built after this many bytes of entries have been applied since the last one.
    pub snapshot_log_bytes: u64,
    /// A snapshot is also built after this many entries plus one per key, counting entries replayed at startup. This
    /// balances replay time (five microseconds per entry) against the cost of writing every key.
    pub snapshot_log_entries: u64,
    /// A snapshot is also built after this interval, if at least `snapshot_entries` entries were applied.
    pub snapshot_interval: Duration,
    pub snapshot_entries: u64,
    /// How often the snapshot conditions are checked.
    pub snapshot_check: Duration,
    /// How many entries covered by a published snapshot stay in the log.
    pub log_keep_entries: u64,
    /// How many bytes of such entries the leader keeps for lagging members. A member that needs more gets a snapshot.
    pub log_keep_bytes: u64,
    #[doc(hidden)]
    pub observer: Observer,
}

impl Settings {
    /// The defaults, in `dir`.
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        Self {
            dir: dir.into(),
            info: MemberInfo::default(),
            may_found: true,
            limits: Limits::format_1(),
            rules: Rules::default(),
            failure_timeout: LEASE,
            watches: HubLimits::default(),
            segment_bytes: 64 << 20,
            tail_cache_bytes: 32 << 20,
            snapshot_log_bytes: 64 << 20,
            snapshot_log_entries: 50_000,
            snapshot_interval: Duration::from_secs(600),
            snapshot_entries: 1000,
            snapshot_check: Duration::from_secs(1),
            log_keep_entries: 0,
            log_keep_bytes: 256 << 20,
            observer: Observer::default(),
        }
    }
}

/// The injectable dependencies of a store.
#[derive(Clone)]
pub struct Parts {
    /// The disk that contains [`Settings::dir`]. No other process may write to that directory.
    pub disk: Arc<dyn Disk>,
    /// The source of all randomness: ids, nonces, election timeouts and retry delays.
    pub random: Arc<dyn Random>,
    /// The clock that measures leases.
    pub clock: Arc<dyn Clock>,
    /// Connects to other members. Use [`crate::transport::Nowhere`] if there are none.
    pub transport: Arc<dyn Transport>,
    /// Records which cluster exists. Use [`crate::founding::Alone`] if no record is shared.
    pub founding: Arc<dyn FoundingRecord>,
    /// Sources of peer addresses.
    pub discovery: Arc<[Box<dyn Discovery>]>,
    /// Runs the jobs that own files: threads in production.
    pub spawner: Arc<dyn Spawner>,
    /// Spawns the async tasks.
    pub tasks: Tasks,
}
