//! The outbox: messages that are queued until a remote server has confirmed them.
//!
//! A message enters the outbox in the same [`Commit`](crate::Commit) that stores it for its local owners, so an acknowledged
//! message is durable in both places. The outbox has its own copy of the bytes, which survives the deletion of archive rows and
//! the removal of an account. Counting the outbox as one more owner of the archive's copy would cost more, because PostgreSQL
//! rewrites the whole row when its reference count changes.

use async_trait::async_trait;
use bytes::Bytes;

use crate::{Archive, CommitError, Error, Timestamp};

/// A message to keep until another server has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutboxRow {
    /// Its number, which no other row has. Who writes for a pair gives growing ones, and begins above
    /// [`Outbox::outbox_last`].
    pub seq: i64,
    /// Our domain.
    pub from: String,
    /// Theirs.
    pub to: String,
    /// Index into [`Commit::messages`](crate::Commit::messages). The message needs no rows of owners.
    pub message: usize,
    pub at: Timestamp,
}

/// The other server has everything of this pair up to a number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutboxCleared {
    /// Our domain.
    pub from: String,
    /// Theirs.
    pub to: String,
    pub up_to: i64,
}

/// A message that waits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutboxKept {
    pub seq: i64,
    pub at: Timestamp,
    /// The self-contained stanza.
    pub bytes: Bytes,
}

/// Messages for other servers.
#[async_trait]
pub trait Outbox: Archive + Sync {
    /// Pairs that have messages waiting: our domain and theirs.
    async fn outbox_pairs(&self) -> Result<Vec<(String, String)>, Error>;

    /// What waits of a pair after the number `after`, in order, at most `limit` and, beyond the first, at most `bytes_max`
    /// together.
    async fn outbox_read(
        &self,
        from: &str,
        to: &str,
        after: i64,
        limit: u32,
        bytes_max: u64,
    ) -> Result<Vec<OutboxKept>, Error>;

    /// Clears up to numbers, and removes single rows, where no commit is due that could bring it along
    /// ([`Commit::outbox_cleared`](crate::Commit::outbox_cleared)). After an error it may be done or not: do it again.
    async fn outbox_clear(&self, cleared: &[OutboxCleared], removed: &[i64]) -> Result<(), Error> {
        // By the one who writes the rows: two who delete the same ones could stop each other.
        let commit = crate::Commit {
            outbox_cleared: cleared.to_vec(),
            outbox_removed: removed.to_vec(),
            ..Default::default()
        };
        match self.archive_commit(commit).await {
            Ok(_) => Ok(()),
            Err(CommitError::Failed(failure)) => Err(failure),
            Err(unknown @ CommitError::Unknown(_)) => Err(Error::Unknown(unknown.to_string())),
        }
    }

    /// Where numbers go on: the highest that waits or, where that is further, the time in microseconds. Nobody remembers
    /// what was cleared, and a database may have been set back under its server: so no number comes twice while they grow by
    /// less than a million a second.
    async fn outbox_last(&self) -> Result<i64, Error>;
}
