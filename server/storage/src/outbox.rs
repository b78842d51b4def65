//! The outbox: messages that are queued until a remote server has confirmed them.
//!
//! A message enters the outbox in the same [`Commit`](crate::Commit) that stores it for its local owners, so an acknowledged
//! message is durable in both places. The outbox has its own copy of the bytes, which survives the deletion of archive rows and
//! the removal of an account. Counting the outbox as one more owner of the archive's copy would cost more, because PostgreSQL
//! rewrites the whole row when its reference count changes.

use async_trait::async_trait;
use bytes::Bytes;

use crate::{Archive, CommitError, Error, Timestamp};

/// A message to queue until a remote server confirms it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutboxRow {
    /// A unique sequence number. Numbers must increase for each pair of domains, starting above [`Outbox::outbox_last`].
    pub seq: i64,
    /// The local domain.
    pub from: String,
    /// The remote domain.
    pub to: String,
    /// Index into [`Commit::messages`](crate::Commit::messages). The message needs no rows of owners.
    pub message: usize,
    pub at: Timestamp,
}

/// The remote server has confirmed all messages of this pair of domains up to a sequence number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutboxCleared {
    /// The local domain.
    pub from: String,
    /// The remote domain.
    pub to: String,
    pub up_to: i64,
}

/// A queued message, as read from the outbox.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutboxMessage {
    pub seq: i64,
    pub at: Timestamp,
    /// The self-contained stanza.
    pub bytes: Bytes,
}

#[async_trait]
pub trait Outbox: Archive + Sync {
    /// The pairs of local and remote domain that have queued messages.
    async fn outbox_pairs(&self) -> Result<Vec<(String, String)>, Error>;

    /// The queued messages of a pair after the number `after`, in order: at most `limit`, with a total size of at most
    /// `bytes_max`. The first is returned whatever its size.
    async fn outbox_read(
        &self,
        from: &str,
        to: &str,
        after: i64,
        limit: u32,
        bytes_max: u64,
    ) -> Result<Vec<OutboxMessage>, Error>;

    /// Clears ranges and removes single rows outside a message commit (see
    /// [`Commit::outbox_cleared`](crate::Commit::outbox_cleared)). After an error the outcome is unknown, so retry.
    async fn outbox_clear(&self, cleared: &[OutboxCleared], removed: &[i64]) -> Result<(), Error> {
        // Use the archive writer: two connections that delete the same rows could block each other.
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

    /// The number after which new rows start: the highest queued one, or the time in microseconds if that is greater. Cleared
    /// numbers are not recorded, and the database may have been rolled back. Using the time prevents reuse as long as fewer than
    /// a million numbers are issued per second.
    async fn outbox_last(&self) -> Result<i64, Error>;
}
