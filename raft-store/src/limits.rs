//! Limits, with their units. Those that the state machine enforces ([`Limits`]) must be the same on every member, because all
//! members must accept and refuse the same writes. They are therefore not configurable, but fixed by the *cluster format*, a
//! version number in the replicated state. Only tests reduce them.
//!
//! An *entry* is one element of the Raft log, and a *record* is a stored key with its value. A *watch* reports changes of keys;
//! `Resync` tells its reader that events were dropped.
//!
//! A run's *lease* is its right to act. The run keeps renewing it at the leader, which may declare the run dead once the renewals
//! stop.
//!
//! A connection's *outbox* is its write buffer. A connection carries *calls*, which are requests with a reply, and channels.

use std::time::Duration;

/// The cluster format a new cluster begins with.
pub const CLUSTER_FORMAT_FIRST: u16 = 1;
/// The highest cluster format that this build supports.
pub const CLUSTER_FORMAT_KNOWN: u16 = 1;
/// The longest key that the ten-bit length in a record's header allows. [`Limits::key_bytes`] must not exceed it.
pub const KEY_BYTES_CEILING: usize = 1023;
/// The maximum number of proposals in one entry.
pub const ENTRY_PROPOSALS: usize = 512;
/// The maximum encoded size of the proposals in one entry.
pub const ENTRY_BYTES: usize = 256 * 1024;
/// The maximum number of a member's proposals that wait for their results. More fail with `Busy`.
pub const PROPOSALS_IN_FLIGHT: usize = 4096;
/// The maximum number of internal commands queued on the leader. More fail with `Busy` and are retried.
pub const COMMANDS_WAITING: usize = 256;
/// The maximum number of linearizable reads, local or from peers, that wait on one member. More fail with `Busy`.
pub const READS_IN_FLIGHT: usize = 8192;
/// The maximum number of watches on one member.
pub const WATCHES: usize = 1024;
/// Maximum bytes queued for one watcher (keys, values and 64 per event). Above this, it gets `Resync`.
pub const WATCH_BACKLOG_BYTES: usize = 1024 * 1024;
/// Maximum bytes of recent events kept for watches that start at an older revision.
pub const RECENT_EVENTS_BYTES: usize = 16 * 1024 * 1024;
/// Maximum changes reported individually after a snapshot install. Above this, watchers get `Resync`.
pub const DIFFERENCE_CHANGES: usize = 10_000;
/// Maximum size of a snapshot block, and of the metadata that the layer above stores with the state.
pub const SNAPSHOT_BLOCK_BYTES: usize = 256 * 1024;
/// Maximum bytes of a snapshot sent to a peer in one message.
pub const SNAPSHOT_CHUNK_BYTES: usize = 256 * 1024;
/// The rate limit for writing, reading back and sending a snapshot.
pub const SNAPSHOT_BYTES_PER_SECOND: u64 = 64 * 1024 * 1024;
/// Snapshot bytes written between syncs. This limits how long a snapshot can delay a log sync.
pub const SNAPSHOT_SYNC_BYTES: u64 = 1024 * 1024;
/// The maximum number of addresses of one member.
pub const MEMBER_ADDRESSES: usize = 8;
/// The maximum length of a member's address.
pub const ADDRESS_BYTES: usize = 255;
/// Maximum addresses taken from one discovery source.
pub const DISCOVERED_ADDRESSES: usize = 64;
/// Maximum bytes read from one discovery source.
pub const DISCOVERY_BYTES: usize = 64 * 1024;
/// The maximum length of a member's zone name.
pub const ZONE_BYTES: usize = 64;
/// The timeout for a peer to authenticate.
pub const AUTH_TIMEOUT_MS: u64 = 5_000;
/// Maximum bytes read from a peer before it has authenticated.
pub const UNAUTHENTICATED_BYTES: usize = 16 << 10;
/// Maximum unauthenticated connections in total.
pub const UNFINISHED: usize = 256;
/// Maximum unauthenticated connections per IPv4 address or IPv6 /64.
pub const UNFINISHED_PER_ADDRESS: usize = 16;
/// The handshake rate limit per IPv4 address or IPv6 /64. Excess handshakes wait.
pub const HANDSHAKES_PER_SECOND: u64 = 64;
/// The combined handshake rate limit for addresses of no known member: about a tenth of one CPU's capacity.
pub const UNKNOWN_HANDSHAKES_PER_SECOND: u64 = 256;
/// Maximum concurrent certificate requests from joining members.
pub const JOINERS: usize = 16;
/// Maximum unclaimed ids, which have a certificate but never became members. At the limit, no new id gets a certificate.
pub const UNCLAIMED_IDS: usize = 1_024;
/// How many of the newest unclaimed ids the leader keeps in its hourly cleanup.
pub const UNCLAIMED_IDS_KEPT: usize = 512;
/// The timeout for establishing a TCP connection. It allows for one retransmission of a lost first packet, after a second.
/// Waiting longer is no better than a new attempt.
pub const ACCEPT_MS: u64 = 2_000;
/// The timeout for opening a connection to another member, including any request for a certificate.
pub const DIAL_MS: u64 = 10_000;
/// The bytes that each record counts towards `store_bytes` in addition to its key and value.
pub const RECORD_OVERHEAD_BYTES: usize = 72;

/// A member's lease, counted by the leader from the last renewal it received.
pub const LEASE: Duration = Duration::from_secs(6);
/// The margin that the holder subtracts from its lease and the leader adds. It covers twice the possible drift between
/// two clocks during a lease (2 × 1 %), and the rest allows for scheduling delays.
pub const LEASE_MARGIN: Duration = Duration::from_millis(500);
/// The shortest [`crate::Settings::failure_timeout`].
pub const FAILURE_TIMEOUT_MIN: Duration = Duration::from_secs(2);
/// A run whose renewals are late stops using (*suspends*) its lease this long before its failure timeout expires, so that it has
/// stopped before it can be declared dead. A renewal that is granted before the lease itself expires restores it.
pub const SUSPEND_EARLY: Duration = Duration::from_secs(1);

/// The maximum size of a frame between members, including its six-byte header.
pub const FRAME_BYTES: usize = 1024 * 1024;
/// Maximum bytes read from a connection before its hello is validated.
pub const HELLO_BYTES: usize = 4 * 1024;
/// Maximum connections awaiting their hello in total.
pub const AWAITING_HELLO: usize = 256;
/// Maximum connections awaiting their hello per member. The peer has already authenticated at that point.
pub const AWAITING_HELLO_PER_MEMBER: usize = 16;
/// Maximum unanswered requests per connection. Further requests wait before they are sent.
pub const CALLS_IN_FLIGHT: usize = 128;
/// Maximum requests being served per connection. At the limit, reading from the connection pauses.
pub const CALLS_SERVED: usize = 256;
/// Reading also pauses when the requests being served total this many bytes.
pub const CALLS_SERVED_BYTES: usize = 16 * 1024 * 1024;
/// Maximum bytes queued for writing to one connection. Above this, senders wait.
pub const OUTBOX_BYTES: usize = 1024 * 1024;
/// The queue size at which the connection is closed. Only a peer that sends requests but reads no replies reaches it.
pub const OUTBOX_CEILING_BYTES: usize = 8 * 1024 * 1024;
/// The queue size at which channel frames wait, so that calls take priority.
pub const OUTBOX_CHANNELS_BYTES: usize = 256 * 1024;
/// Maximum unread bytes on one channel, including frame headers.
pub const CHANNEL_BYTES: usize = 4 * 1024 * 1024;
/// The maximum number of channels to one peer.
pub const CHANNELS: usize = 64;

/// The limits that the state machine enforces.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    /// The maximum length of a key. Keys must not be empty.
    pub key_bytes: usize,
    /// The maximum length of a value.
    pub value_bytes: usize,
    /// The maximum number of writes in a batch.
    pub batch_writes: usize,
    /// The maximum total size of a batch's keys and values.
    pub batch_bytes: usize,
    /// The maximum total size of all keys and values, plus [`RECORD_OVERHEAD_BYTES`] for each record.
    pub store_bytes: u64,
    /// How many proposal results are kept for each incarnation.
    pub window_results: usize,
    /// The maximum number of writes in all these results together, because a batch's result takes 16 bytes for each of its
    /// writes. It is at least `batch_writes`.
    pub window_writes: usize,
    /// The maximum number of registered members. Removed members do not count.
    pub members: usize,
    /// The maximum number of keys that one clean-up entry removes. Such entries delete the keys that a dead run owned.
    pub clean_up_keys: usize,
    /// The highest cluster format that this build reads. Only this limit may differ between members. A member stops if the
    /// cluster's format is higher.
    pub format_known: u16,
}

impl Limits {
    /// The limits of cluster format 1.
    pub const fn format_1() -> Self {
        Self {
            key_bytes: 512,
            value_bytes: 64 * 1024,
            batch_writes: 512,
            batch_bytes: ENTRY_BYTES,
            store_bytes: 1 << 30,
            window_results: 4096,
            window_writes: 65_536,
            members: 64,
            clean_up_keys: 1000,
            format_known: CLUSTER_FORMAT_KNOWN,
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self::format_1()
    }
}

// A record's header must be able to hold the length of any valid key.
const _: () = assert!(Limits::format_1().key_bytes <= KEY_BYTES_CEILING);
// A window must have room for the result of the largest batch.
const _: () = assert!(Limits::format_1().batch_writes <= Limits::format_1().window_writes);
