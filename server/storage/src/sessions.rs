//! XEP-0198: stream-management sessions that a graceful shutdown saves for the next start.

use async_trait::async_trait;
use bytes::Bytes;

use crate::sql::{Sql, statement};
use crate::values::split;
use crate::{AccountId, Error, Timestamp, Watermark};

/// A saved session. Its `state` is in the server's versioned format.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SavedSession {
    /// The stream-management id (XEP-0198 §3), unpredictable.
    pub id: String,
    pub account: AccountId,
    pub state: Bytes,
    /// When the session can no longer be resumed.
    pub expires_at: Timestamp,
}

/// Delivery debts are looked for in fewer than this many rows above the watermark. If there are more, some may be owed.
pub(crate) const DEBT_CHECK_ROWS: i64 = 64;

/// How far an account's messages have been delivered.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeliveryProgress {
    pub watermark: Watermark,
    /// Whether the archive certainly has no delivery debt above the watermark.
    pub is_owed_nothing: bool,
}

/// A session that has been removed from the database, with the state of its account's archive at that moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TakenSession {
    pub session: SavedSession,
    pub progress: DeliveryProgress,
}

/// The record of a session that remote contacts or rooms see as available. It survives a crash, so that the restarted server or
/// the member that takes over can send the session's unavailable presence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionRecord {
    /// The account and the resource form the key.
    pub account: AccountId,
    pub resource: String,
    /// The account's JID. By the time the record is read, it may belong to a new account.
    pub bare: String,
    /// The recipients of its directed presence, including rooms.
    pub directed: Vec<String>,
}

#[async_trait]
pub trait SavedSessions: Sql {
    /// Saves sessions in one transaction, replacing any with the same id. Sessions of removed accounts are skipped.
    async fn sessions_save(&self, sessions: &[SavedSession]) -> Result<(), Error>;

    /// The id of each saved session, with the bare JID of its account.
    async fn sessions_saved(&self) -> Result<Vec<(String, String)>, Error> {
        // A takeover lists a few rows. For a join, PostgreSQL may read all accounts.
        let sql = "SELECT s.id, (SELECT a.localpart || '@' || a.host FROM account a WHERE a.id = s.account)
                   FROM saved_session s";
        let rows = self.select(statement!(sql)).await?;
        let saved =
            rows.all(|row| Ok(Some(row.get::<String>(0)?).zip(row.get::<Option<String>>(1)?)))?;
        Ok(saved.into_iter().flatten().collect())
    }

    /// Deletes and returns these sessions in one transaction, so that each is taken only once.
    async fn sessions_take(&self, ids: &[String]) -> Result<Vec<TakenSession>, Error>;

    /// The progress of those of these accounts that exist, for sessions that arrive from another member of a cluster.
    async fn sessions_progress(
        &self,
        accounts: &[AccountId],
    ) -> Result<Vec<(AccountId, DeliveryProgress)>, Error>;

    /// Writes the records in `kept` and deletes those in `removed`, in one transaction. Each key may occur only once.
    async fn session_records_set(
        &self,
        kept: &[SessionRecord],
        removed: &[SessionRecord],
    ) -> Result<(), Error>;

    /// At most `limit` records in key order, starting after `after`.
    async fn session_records(
        &self,
        after: Option<&SessionRecord>,
        limit: u32,
    ) -> Result<Vec<SessionRecord>, Error> {
        let account = after.map_or(i64::MIN, |record| record.account.0);
        let resource = after.map_or("", |record| record.resource.as_str());
        let sql = "SELECT account, resource, bare, directed FROM session_record
                   WHERE (account, resource) > ($1, $2) ORDER BY account, resource LIMIT $3";
        let query = statement!(sql, account, resource, limit);
        self.select(query).await?.all(|row| {
            Ok(SessionRecord {
                account: row.get(0)?,
                resource: row.get(1)?,
                bare: row.get(2)?,
                directed: split(&row.get::<String>(3)?),
            })
        })
    }
}
