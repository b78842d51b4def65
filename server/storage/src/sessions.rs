//! XEP-0198: stream-management sessions that a graceful shutdown saves for the next start.

use async_trait::async_trait;
use bytes::Bytes;

use crate::{AccountId, Error, Timestamp, Watermark};

/// One session; what is in it is the server's own versioned format.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SavedSession {
    /// The stream-management id (XEP-0198 §3), unpredictable.
    pub id: String,
    pub account: AccountId,
    pub state: Bytes,
    /// From then on the session is not resumable.
    pub expires_at: Timestamp,
}

/// A session that somebody of another server sees as available: who takes over after a crash has to say that it is gone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionRecord {
    /// With the resource its key.
    pub account: AccountId,
    pub resource: String,
    /// The account's JID, which may be another one's by the time this is read.
    pub bare: String,
    /// Whom it has shown itself to beside its contacts, rooms among them.
    pub directed: Vec<String>,
}

impl SessionRecord {
    /// The key behind which a page begins.
    pub(crate) fn key(after: Option<&SessionRecord>) -> (i64, String) {
        after.map_or((i64::MIN, String::new()), |one| {
            (one.account.0, one.resource.clone())
        })
    }
}

/// Saved sessions.
#[async_trait]
pub trait SavedSessions {
    /// Saves all in one transaction; an equal id is replaced. A session whose account is gone is left out.
    async fn sessions_save(&self, sessions: &[SavedSession]) -> Result<(), Error>;

    /// The ids of all, each with the bare JID of its account.
    async fn sessions_saved(&self) -> Result<Vec<(String, String)>, Error>;

    /// Gives out the sessions of these ids, each exactly once, deleting them in the same transaction; with each what its account
    /// has acknowledged.
    async fn sessions_take(&self, ids: &[String]) -> Result<Vec<(SavedSession, Watermark)>, Error>;

    /// Writes some records and removes others, in one transaction; each is named once.
    async fn session_records_set(
        &self,
        kept: &[SessionRecord],
        removed: &[SessionRecord],
    ) -> Result<(), Error>;

    /// At most `limit` records in the order of their keys, beginning behind one of them.
    async fn session_records(
        &self,
        after: Option<&SessionRecord>,
        limit: u32,
    ) -> Result<Vec<SessionRecord>, Error>;
}
