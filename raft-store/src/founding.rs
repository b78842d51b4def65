//! Decides whether a member with an empty directory founds a cluster or joins one.
//!
//! A cluster is identified by a UUID that its founder generates. An external record ([`FoundingRecord`]) holds at most one row,
//! so only one of several members that start together becomes the founder. Reading the record leads only to joining or waiting.
//! Founding depends on the result of [`FoundingRecord::create`] alone, so a stale read never creates a second cluster.
//!
//! - An existing log determines the cluster, so a restart needs no record. A member with no vote, entry or snapshot has never
//!   acknowledged anything, so it may still switch clusters.
//! - No member founds a cluster while a peer has part of a cluster's log or responds without reporting its state, or before every
//!   known address has been tried. Nor does a member that was joining earlier. A lost row therefore causes no second cluster as
//!   long as any peer responds.
//! - If the row names this member while peers already hold its cluster, the directory was rolled back and is refused.
//!   For the same reason the leader clears the founder from the row once there is a log.
//! - The leader restores a missing row. A row that names another cluster raises an alarm, and the member is not ready
//!   until an operator intervenes. The member never switches clusters.

mod bootstrap;
mod cluster_selector;
mod decide;
mod record_monitor;
mod records;
mod status;

use crate::ids::{ClusterId, MemberId};
use crate::transport::BoxFuture;

pub(crate) use bootstrap::Bootstrap;
pub(crate) use cluster_selector::ClusterSelector;
pub use records::{Alone, FileRecord};
pub(crate) use status::FoundingTracker;
pub use status::{FoundingStatus, Waiting};

/// The content of the founding record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Founding {
    pub uuid: ClusterId,
    /// The member that generated the UUID. Only it may found the cluster. [`NOBODY`] once there is a leader.
    pub founder: MemberId,
}

/// Replaces the founder in the row once founding is complete.
pub const NOBODY: MemberId = MemberId(0);

/// Why a request to the founding record failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The request may have taken effect, or may still do so.
    #[error("the outcome of a request for the founding record is unknown: {0}")]
    Unknown(String),
    /// The request had no effect.
    #[error("the founding record is unavailable: {0}")]
    Unavailable(String),
}

/// The result of [`FoundingRecord::create`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Created {
    /// The row was inserted.
    Yes,
    /// This row already exists. It may be the caller's own.
    Exists(Founding),
}

/// A single row shared by all potential founders, in a database, an object store or a file. `create` and `replace` are
/// atomic and see each other's effects; `read` may be stale. The caller applies the timeouts.
pub trait FoundingRecord: Send + Sync {
    /// Returns the row, which may be stale.
    fn read(&self) -> BoxFuture<'_, Result<Option<Founding>, RecordError>>;

    /// Inserts the row unless one exists.
    fn create(&self, founding: Founding) -> BoxFuture<'_, Result<Created, RecordError>>;

    /// Replaces the row of cluster `old` with `new`. Returns `false` if the row is missing or names another cluster.
    fn replace(&self, old: ClusterId, new: Founding) -> BoxFuture<'_, Result<bool, RecordError>>;
}
