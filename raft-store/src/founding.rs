//! Which cluster an empty directory belongs to: one it founds, or one it joins.
//!
//! Clusters are told apart by a UUID that the founder mints. A record outside the cluster
//! ([`FoundingRecord`]) has room for one row, so that of many who start at once one founds. Reading
//! it leads at most to joining or waiting: founding follows from the answer of
//! [`FoundingRecord::create`] alone, so a stale reading never makes a second cluster.
//!
//! - A log decides by itself, and a restart needs no record. A member without vote, entry and
//!   snapshot has promised nothing to anybody, and may change its mind.
//! - Nobody founds while a peer holds some of a cluster's log, or answers without saying what it
//!   holds, or before every known address was asked. Nor does a member that was joining before. So
//!   a record that forgets its row makes no second cluster as long as anybody answers.
//! - A row that names this member while peers hold its cluster means that the directory was set
//!   back. It is refused. For the same reason the leader takes the founder's name out of the row
//!   once there is a log.
//! - The leader puts a missing row again. A row that names another cluster is an alarm, and the
//!   member is not ready until a person has decided; its cluster never changes.

mod belong;
mod decide;
mod keep;
mod records;
mod settle;
mod standing;

use crate::ids::{ClusterId, MemberId};
use crate::transport::BoxFuture;

pub(crate) use belong::Belong;
pub use records::{Alone, FileRecord};
pub(crate) use settle::Settling;
pub(crate) use standing::Standing;
pub use standing::{Belonging, Waiting};

/// The row of the record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Founding {
    pub uuid: ClusterId,
    /// Who minted the UUID, and alone may found under it. [`NOBODY`] once there is a leader.
    pub founder: MemberId,
}

/// The founder in the row of a cluster whose founding is over.
pub const NOBODY: MemberId = MemberId(0);

/// Why the record has given no answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// What was asked for may have happened, or may still happen.
    #[error("the outcome of a request for the founding record is unknown: {0}")]
    Unknown(String),
    /// Nothing has happened.
    #[error("the founding record is unavailable: {0}")]
    Unavailable(String),
}

/// What became of [`FoundingRecord::create`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Created {
    /// The row was not there and is now.
    Yes,
    /// This row is there, which may be the caller's own.
    Exists(Founding),
}

/// One row that all who may found a cluster share: in a database, in an object store, in a file. `create` and `replace`
/// are atomic and see each other; `read` may be late. Calls have no time limit of their own: the caller gives up.
pub trait FoundingRecord: Send + Sync {
    /// The row, or one that was there a while ago.
    fn read(&self) -> BoxFuture<'_, Result<Option<Founding>, RecordError>>;

    /// Puts the row if there is none.
    fn create(&self, founding: Founding) -> BoxFuture<'_, Result<Created, RecordError>>;

    /// Puts `new` in the place of the row of the cluster `old`; `false`: another row is there, or none.
    fn replace(&self, old: ClusterId, new: Founding) -> BoxFuture<'_, Result<bool, RecordError>>;
}
