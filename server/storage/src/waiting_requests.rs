//! The subscription requests that did not fit into `limits.pending_requests`, until their recipient answers another one.
//!
//! Their senders cannot be told, because an error would reveal that the account exists. They have their own table, because every
//! reader of `pending_request` treats a row as a request that the user has been shown.

use async_trait::async_trait;

use crate::sql::{Row, Sql, statement};
use crate::{AccountId, Error, PendingRequest, Roster, Timestamp};

/// The limit for one account, which is enough for about 3,000 plain requests.
const BYTES_MAX: i64 = 512 * 1024;

/// The result of [`WaitingRequests::request_put`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestStored {
    Pending,
    Waiting,
    /// There is no place for it, or an earlier request from its sender still waits.
    No,
}

#[async_trait]
pub trait WaitingRequests: Sql + Roster {
    /// Stores a request as pending, or as waiting if `pending_max` other requests are pending.
    async fn request_put(
        &self,
        account: AccountId,
        request: &PendingRequest,
        pending_max: u32,
    ) -> Result<RequestStored, Error> {
        if self.pending_put(account, request, pending_max).await? {
            Ok(RequestStored::Pending)
        } else if self.waiting_request_add(account, request).await? {
            Ok(RequestStored::Waiting)
        } else {
            Ok(RequestStored::No)
        }
    }

    /// The pending request from this sender, or else the waiting one.
    async fn request_get(
        &self,
        account: AccountId,
        from: &str,
    ) -> Result<Option<PendingRequest>, Error> {
        let sql = "SELECT sender, stanza, at, 0 AS is_waiting FROM pending_request WHERE account = $1 AND sender = $2
                   UNION ALL SELECT sender, stanza, at, 1 FROM waiting_request WHERE account = $1 AND sender = $2
                   ORDER BY is_waiting LIMIT 1";
        let rows = self.select(statement!(sql, account, from)).await?;
        rows.first(decode)
    }

    /// Stores a request, unless one from this sender waits already or the account has reached the limit. Returns whether
    /// it was stored.
    async fn waiting_request_add(
        &self,
        account: AccountId,
        request: &PendingRequest,
    ) -> Result<bool, Error> {
        let sql = "INSERT INTO waiting_request (account, sender, stanza, at) SELECT id, $2, $3, $4 FROM account
                   WHERE id = $1 AND (SELECT coalesce(sum(length(stanza)), 0) FROM waiting_request WHERE account = $1) < $5
                   ON CONFLICT DO NOTHING";
        let stanza = request.stanza.to_vec();
        let insert = statement!(sql, account, request.from, stanza, request.at, BYTES_MAX);
        Ok(self.execute(insert).await? > 0)
    }

    /// All of an account's waiting requests, oldest first.
    async fn waiting_request_list(&self, account: AccountId) -> Result<Vec<PendingRequest>, Error> {
        let sql =
            "SELECT sender, stanza, at FROM waiting_request WHERE account = $1 ORDER BY at, sender";
        self.select(statement!(sql, account)).await?.all(decode)
    }

    /// The request that has waited longest. It takes the address, so that the account need not be loaded if there is none.
    async fn waiting_request_oldest(
        &self,
        host: &str,
        localpart: &str,
    ) -> Result<Option<PendingRequest>, Error> {
        let sql = "SELECT sender, stanza, at FROM waiting_request
                   WHERE account = (SELECT id FROM account WHERE host = $1 AND localpart = $2) ORDER BY at, sender LIMIT 1";
        let rows = self.select(statement!(sql, host, localpart)).await?;
        rows.first(decode)
    }

    /// Deletes the request from this sender. There is rarely one, so it reads first and usually needs no commit.
    async fn waiting_request_remove(&self, account: AccountId, from: &str) -> Result<(), Error> {
        let sql = "SELECT 1 FROM waiting_request WHERE account = $1 AND sender = $2";
        let found = self.select(statement!(sql, account, from)).await?;
        if found.is_empty() {
            return Ok(());
        }

        let sql = "DELETE FROM waiting_request WHERE account = $1 AND sender = $2";
        self.execute(statement!(sql, account, from)).await.map(drop)
    }
}

impl<T: Sql + Roster> WaitingRequests for T {}

fn decode(row: &Row) -> Result<PendingRequest, Error> {
    Ok(PendingRequest {
        from: row.get(0)?,
        stanza: row.get::<Vec<u8>>(1)?.into(),
        at: Timestamp(row.get(2)?),
    })
}
