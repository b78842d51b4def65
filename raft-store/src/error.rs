//! The errors that the store returns to its callers.

use crate::ids::{ClusterId, MemberId, ProposalId};
use crate::state;

pub use crate::state::WriteRefusal as Refusal;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Too many proposals are in flight. Nothing was proposed.
    #[error("too many proposals are in progress")]
    Busy,
    /// There was no leader with a quorum before the deadline.
    #[error("no quorum: a majority of the voters is not responding")]
    NoQuorum,
    /// The deadline passed, or the store stopped: the write may have been applied, or may be applied later. Use
    /// [`crate::Store::resolve`] to find out.
    #[error("the outcome of proposal {0} is not known yet")]
    Unknown(ProposalId),
    /// The proposal's result is too old to be remembered, so its outcome is no longer known.
    #[error("the proposal is too old for its outcome to be known")]
    Stale,
    /// [`crate::Store::resolve`] replaced the proposal with a no-op, so it will never be applied.
    #[error("the proposal was withdrawn")]
    Withdrawn,
    /// [`crate::Store::drain`] was called: pending proposals complete, but new ones are rejected.
    #[error("the store is being drained")]
    Draining,
    /// This process was declared dead and can no longer write. A write that was in flight may have been applied.
    #[error("this member's process was declared dead")]
    Dead,
    /// This member, or the one named in the call, was removed from the cluster. Its id is never reused.
    #[error("the member was removed")]
    Removed,
    #[error("there is no member {0}")]
    NoMember(MemberId),
    /// The deadline passed while there was no replacement for the member, or no leader.
    #[error("member {0} has not been removed yet")]
    NotRemoved(MemberId),
    /// The cluster's format is above what this build reads: it cannot be a member.
    #[error("the cluster format is {found}; this build knows up to {known}")]
    Format { found: u16, known: u16 },
    /// Keys that begin with [`crate::transport::registry::RESERVED_PREFIX`] are the store's own.
    #[error("the key is reserved for the store")]
    Reserved,
    #[error("the write was refused: {0:?}")]
    Refused(Refusal),
    #[error("{what} over the limit of {limit_bytes} bytes")]
    TooLarge {
        what: &'static str,
        limit_bytes: usize,
    },
    #[error("{what} over the limit of {limit}")]
    TooMany { what: &'static str, limit: usize },
    /// The store is still catching up after a restart, or this process is not registered yet.
    #[error("the store is not ready")]
    NotReady,
    /// There is no space for another segment of the log.
    #[error("the disk is full")]
    DiskFull,
    /// The proposal belongs to another run. While that run is alive, no other can resolve it.
    #[error("proposal {0} belongs to another process")]
    Foreign(ProposalId),
    /// The founding record names another cluster, and an operator must resolve the conflict.
    /// See [`crate::Store::founding_status`].
    #[error("the founding record names another cluster, {0}")]
    OtherCluster(ClusterId),
    #[error("the store is closed")]
    Closed,
    /// The store did not open.
    #[error(transparent)]
    Open(#[from] OpenError),
}

/// Why a store failed to open. A failed attempt destroys no data.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("{what}: {source}")]
    Io {
        what: &'static str,
        source: std::io::Error,
    },
    #[error("cannot use the member's identity file: {0}")]
    Identity(&'static str),
    #[error("Raft log: {0}")]
    Log(#[from] crate::log::Error),
    #[error("Raft snapshot: {0}")]
    Snapshot(#[from] crate::snapshot::file::Error),
    #[error("Raft state: {0}")]
    State(#[from] state::Error),
    #[error("cannot start Raft: {0}")]
    Raft(String),
}

impl OpenError {
    /// Whether the member's files are damaged or incomplete, so that no later attempt can succeed. A failure to read them, and a
    /// newer format, are not damage.
    pub fn is_damage(&self) -> bool {
        use crate::log::Error as Log;
        use crate::snapshot::file::Error as Snapshot;

        match self {
            Self::Identity(why) => *why != crate::identity::UNKNOWN_FORMAT,
            Self::Log(error) => matches!(
                error,
                Log::Corrupt { .. } | Log::Foreign { .. } | Log::Missing(_) | Log::Gap { .. }
            ),
            Self::Snapshot(error) => {
                matches!(error, Snapshot::Damaged { .. } | Snapshot::Content(_))
            }
            Self::Io { .. } | Self::State(_) | Self::Raft(_) => false,
        }
    }
}

/// The store has failed, and the process should exit. Its state is on disk, and a restart recovers it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the Raft store has failed: {reason}")]
pub struct Fatal {
    pub reason: String,
}
