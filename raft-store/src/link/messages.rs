//! Requests and replies between members. All are safe to repeat and to deliver late.
//!
//! A `Vote` is a term and a candidate; in a leader's requests it identifies that leader.

use bytes::Bytes;

use crate::entry::{Proposal, Registration};
use crate::ids::{Incarnation, MemberId};
use crate::log::{Entry, LogId, Vote};

/// A class of traffic. Each has its own connection, so that requests of different classes do not delay each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ConnectionClass {
    /// Consensus, in order.
    Raft,
    /// Requests on behalf of the store's callers, and lease renewals.
    Calls,
    /// Snapshots, on a connection of their own.
    Snapshot,
    /// Channels only, on the application's runtime.
    Traffic,
}

impl ConnectionClass {
    /// Its name in the log.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Raft => "raft",
            Self::Calls => "calls",
            Self::Snapshot => "snapshot",
            Self::Traffic => "traffic",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Request {
    /// Raft's `AppendEntries`, with up to 512 KiB of entries. Without entries it is a heartbeat. `previous` is the entry before
    /// them, and `committed` the leader's last committed entry.
    Append {
        vote: Vote,
        previous: Option<LogId>,
        entries: Vec<Entry>,
        committed: Option<LogId>,
    },
    /// Raft's `RequestVote`. Here and in the other vote messages, `last` is the last entry of the sender's log.
    Vote { vote: Vote, last: Option<LogId> },
    /// Asks whether the receiver would vote for the sender. Changes no state.
    PreVote { term: u64, last: Option<LogId> },
    /// Sent in place of an append by a leader that has lost its quorum. A leader also uses it to ask whether a disk is full.
    Ping { vote: Vote },
    /// Leadership transfer: the receiver stores `vote` if it still follows `leader`.
    TakeVote { leader: Vote, vote: Vote },
    /// Leadership transfer, after the other voters had time to store `vote`: the target starts its election if it still follows
    /// `leader`.
    Elect { leader: Vote, vote: Vote },
    /// The sender's proposals, for the leader's queue. A member sends one such request at a time.
    Forward(Vec<Proposal>),
    /// The sender's registration.
    Register(Registration),
    /// Asks for the log index that a linearizable read starting now must see.
    ReadIndex,
    /// Renews the lease of a run of the sender.
    Renew { incarnation: Incarnation },
    /// Announces a snapshot of `bytes` bytes. `id` is the BLAKE3 hash stored in its last block, and `meta` is its Raft metadata.
    SnapshotOffer {
        vote: Vote,
        id: [u8; 32],
        bytes: u64,
        meta: Bytes,
    },
    /// Up to 256 KiB of the snapshot at `offset`, with a CRC-32C.
    SnapshotChunk {
        vote: Vote,
        id: [u8; 32],
        offset: u64,
        crc: u32,
        chunk: Bytes,
    },
    /// Follows the last chunk. The receiver verifies, publishes and installs the snapshot.
    SnapshotInstall { vote: Vote, id: [u8; 32] },
    /// The hash of the sender's state after the entry at `index`.
    StateHash { index: u64, hash: u128 },
    /// Requests the removal of `member`. Repeated until it is removed.
    Remove { member: MemberId },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Reply {
    Append(Appended),
    Vote {
        vote: Vote,
        granted: bool,
        last: Option<LogId>,
    },
    /// Whether this member would vote for the sender.
    PreVote(bool),
    /// The responder's vote, and whether its disk lacks space for another log segment.
    Pong {
        vote: Option<Vote>,
        full: bool,
    },
    /// The reply to `TakeVote` (whether the vote was stored durably) or to `Elect` (whether the election started).
    Taken(bool),
    Forwarded(Forwarded),
    ReadIndex(Result<u64, NotServed>),
    Renewed(Renewed),
    /// The receiver has this many bytes of the snapshot, so the next chunk starts at this offset.
    SnapshotHave {
        offset: u64,
    },
    /// The snapshot is installed or no longer needed. Contains the receiver's current vote.
    SnapshotInstalled {
        vote: Vote,
    },
    /// The received snapshot does not match the offer. The sender must start again.
    SnapshotBad,
    /// Whether the hash matches the local one. `None` if there is no local hash for that index.
    StateHash {
        agrees: Option<bool>,
    },
    Removing(Removing),
    /// The member is not ready for this request, or does not know it.
    Unfit,
}

/// The result of AppendEntries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Appended {
    All,
    /// The log matches up to this entry.
    Some(Option<LogId>),
    /// `previous` is not in the log.
    Conflict,
    /// The receiver has this higher vote, so the sender is no longer the leader.
    Higher(Vote),
    /// A newer append from the same sender replaced this one in the queue.
    Superseded,
}

/// Why a request was declined.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NotServed {
    /// Carries the leader, if known.
    NotLeader(Option<MemberId>),
    NoQuorum,
    Busy,
}

/// The reply to `Forward` or `Register`. It reports only early refusals: the sender gets results when it applies the entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Forwarded {
    Queued,
    Not(NotServed),
    /// The sender was removed.
    Removed,
    /// The member limit is reached.
    Full,
    /// The sender's build cannot read this cluster format.
    Format(u16),
}

/// The progress of a member's removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Removing {
    /// The removal is complete.
    Removed,
    /// The leader has recorded the request, and keeps it for a limited time.
    Wanted,
    /// There is no such member.
    Unknown,
    Not(NotServed),
}

/// The result of a lease renewal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Renewed {
    /// A quorum has confirmed the leader since it received the request.
    Granted,
    Not(NotServed),
    /// This run is dead.
    Lost,
}

impl Request {
    pub(crate) fn class(&self) -> ConnectionClass {
        match self {
            Self::Append { .. }
            | Self::Vote { .. }
            | Self::PreVote { .. }
            | Self::Ping { .. }
            | Self::TakeVote { .. }
            | Self::Elect { .. } => ConnectionClass::Raft,
            Self::Forward(_)
            | Self::Register(_)
            | Self::ReadIndex
            | Self::Renew { .. }
            | Self::StateHash { .. }
            | Self::Remove { .. } => ConnectionClass::Calls,
            Self::SnapshotOffer { .. }
            | Self::SnapshotChunk { .. }
            | Self::SnapshotInstall { .. } => ConnectionClass::Snapshot,
        }
    }
}
