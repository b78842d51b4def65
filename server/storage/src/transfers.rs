//! XEP-0065: the usage records and monthly quotas of transfers through the SOCKS5 proxy.
//!
//! A transfer reserves bytes from its quotas before it relays them, and returns the rest when it ends. The quotas therefore
//! hold for any number of servers, and a crash loses at most one reservation.
//!
//! An account's [credit](crate::Credit) extends what it can reserve, but pays only for bytes that have been relayed beyond its
//! quota, in the transaction that adds them to the record. So a credit needs no refund, and a repeated call charges nothing. The
//! account's counter leaves these bytes out.

use async_trait::async_trait;

use crate::sql::{Dialect, Row, Sql, Transaction, statement};
use crate::tables::{Cell, row_digest};
use crate::{Cause, Error, HookEvent, Timestamp, UNLIMITED_BYTES};

/// A reservation takes at most half of what is left of a quota, so that other transfers can run too. If half is less than this,
/// it may take up to this many of the bytes that are left.
const LAST_RESERVATION_BYTES: u64 = 64 * 1024;

/// The usage record of one transfer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transfer {
    /// Unique; see [`Transfers::transfer_id`].
    pub id: String,
    pub host: String,
    /// The bare JID of the local account that is charged.
    pub account: String,
    /// The bare JID of the other party.
    pub peer: String,
    /// The month whose quotas it uses, for example 202603.
    pub month: i64,
    pub started_at: Timestamp,
    /// When it ended, or when it was last known to be running.
    pub updated_at: Timestamp,
    /// The bytes that were relayed, in both directions together.
    pub bytes: u64,
    /// How it ended. `None` while it runs.
    pub outcome: Option<String>,
}

/// The limits per month. 0 means no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TransferQuotas {
    pub account_transfers: u64,
    /// For accounts without their own quota.
    pub account_bytes: u64,
    pub host_bytes: u64,
    pub server_bytes: u64,
}

/// Names a field of [`TransferQuotas`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransferQuota {
    AccountTransfers,
    AccountBytes,
    HostBytes,
    ServerBytes,
}

/// A transfer's request for bytes from its quotas.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Reservation {
    /// Whether the transfer is starting. Only then is its record created.
    pub is_first: bool,
    /// How many bytes it wants to relay from now on. With 0, it keeps what it has reserved.
    pub bytes: u64,
    /// Whether it may reserve only from the account's quota. Otherwise a contact could spend the credit by activating transfers.
    pub spares_credit: bool,
    /// An ended transfer needs them too, because they decide whether the credit pays for its last bytes.
    pub quotas: TransferQuotas,
}

/// The answer to a [`Reservation`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Allowance {
    /// The transfer may go on until it has relayed this many bytes in total.
    UpTo(u64),
    /// This quota is used up. Nothing was stored.
    Exhausted(TransferQuota),
    /// The record already has an outcome, or was deleted. Nothing was stored.
    Ended,
}

/// Selects usage records. An unset field matches all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TransferFilter {
    pub host: Option<String>,
    pub account: Option<String>,
    pub month: Option<i64>,
}

#[async_trait]
pub trait Transfers: Sql {
    /// The id for a transfer that this process relays. On a cluster member, its first half identifies the run.
    fn transfer_id(&self, random: u128) -> String {
        format!("{random:032x}")
    }

    /// Stores a record with `events`, and reserves bytes for it. A record with an outcome returns its unused bytes instead.
    /// The call can be repeated if its result is unknown.
    async fn transfer_store(
        &self,
        transfer: &Transfer,
        reservation: Reservation,
        events: &[HookEvent],
    ) -> Result<Allowance, Error>;

    /// At most `limit` records, the newest first. `after` is the start and the id of the last record of the previous page.
    async fn transfer_list(
        &self,
        filter: &TransferFilter,
        after: Option<(Timestamp, &str)>,
        limit: u32,
    ) -> Result<Vec<Transfer>, Error> {
        let (at, id) = after.unwrap_or((Timestamp(i64::MAX), ""));
        // With `OR` for the host and the account, the query could not use their indexes.
        let of_host = filter.host.as_ref().map_or("$1 IS NULL", |_| "host = $1");
        let of_account = filter
            .account
            .as_ref()
            .map_or("$2 IS NULL", |_| "account = $2");
        let sql = format!(
            "{SELECT} WHERE {of_host} AND {of_account} AND month = coalesce($3, month)
             AND started_at <= $4 AND (started_at < $4 OR id < $5) ORDER BY started_at DESC, id DESC LIMIT $6"
        );
        let query = statement!(
            sql,
            filter.host,
            filter.account,
            filter.month,
            at,
            id,
            limit
        );
        self.select(query).await?.all(read_transfer)
    }

    /// The bytes of a month's quota that an account has spent, without those that running transfers have only reserved.
    async fn transfer_spent(&self, account: &str, month: i64) -> Result<u64, Error> {
        let sql = "SELECT CAST(bytes - (SELECT coalesce(sum(t.charged - t.bytes), 0) FROM transfer t
                                        WHERE t.outcome IS NULL AND (t.account || '') = $1 AND t.month = $2) AS bigint)
                   FROM transfer_usage WHERE month = $2 AND name = $1";
        let rows = self.select(statement!(sql, account, month)).await?;
        let spent: Option<i64> = rows.first(|row| row.get(0))?;
        Ok(size(spent.unwrap_or(0)))
    }

    /// At most `limit` records without an outcome that were last updated before this time, or whose run is fenced.
    async fn transfer_stale(&self, before: Timestamp, limit: u32) -> Result<Vec<Transfer>, Error> {
        let prefixes: Vec<String> = match self.dialect() {
            Dialect::Sqlite => Vec::new(),
            Dialect::Postgres => {
                let sql = "SELECT cluster, run FROM member_fence WHERE dead";
                let fenced = self.select(statement!(sql)).await?;
                fenced.all(|row| Ok(id_prefix(row.get(0)?, row.get(1)?)))?
            }
        };

        let is_fenced = self.dialect().is_among("$2");
        let sql = format!(
            "{SELECT} WHERE outcome IS NULL AND (updated_at < $1 OR substr(id, 1, 16) {is_fenced}) LIMIT $3"
        );
        let rows = self
            .select(statement!(sql, before, prefixes[..], limit))
            .await?;
        rows.all(read_transfer)
    }

    /// Deletes the ended records that started before a time, and the quota counters of months before `month`, at most `limit`
    /// of each. Returns the number of deleted rows.
    async fn transfer_sweep(
        &self,
        before: Timestamp,
        month: i64,
        limit: u32,
        _cause: Cause,
    ) -> Result<u64, Error> {
        let records = "DELETE FROM transfer WHERE id IN
                       (SELECT id FROM transfer WHERE started_at < $1 AND outcome IS NOT NULL LIMIT $2)";
        let counters = "DELETE FROM transfer_usage WHERE (month, name) IN
                        (SELECT * FROM (SELECT month, name FROM transfer_usage WHERE month < $1 LIMIT $2) AS batch)";
        let transaction = Transaction::of([
            statement!(records, before, limit),
            statement!(counters, month, limit),
        ]);
        self.transact(transaction.for_maintenance()).await
    }
}

/// The first 16 characters of the ids of a run's transfers.
pub(crate) fn id_prefix(cluster: Vec<u8>, run: i64) -> String {
    format!(
        "{:016x}",
        row_digest(&[Cell::Bytes(cluster), Cell::Integer(run)])
    )
}

const SELECT: &str =
    "SELECT id, host, account, peer, month, started_at, updated_at, bytes, outcome FROM transfer";

fn read_transfer(row: &Row) -> Result<Transfer, Error> {
    Ok(Transfer {
        id: row.get(0)?,
        host: row.get(1)?,
        account: row.get(2)?,
        peer: row.get(3)?,
        month: row.get(4)?,
        started_at: row.get(5)?,
        updated_at: row.get(6)?,
        bytes: row.get::<i64>(7)? as u64,
        outcome: row.get(8)?,
    })
}

fn size(stored: i64) -> u64 {
    stored.max(0).unsigned_abs()
}

/// The state of a transfer and its quotas before an update.
#[derive(Default)]
pub(crate) struct Stored {
    pub record: Option<StoredRecord>,
    /// The name, the bytes and the number of transfers of each of its counters that exists.
    pub usage: Vec<(String, i64, i64)>,
    pub own: Option<OwnTerms>,
    /// The month and the unused reservation of each running transfer of the account. It is read only with `own`.
    pub reserved: Vec<(i64, i64)>,
}

pub(crate) struct StoredRecord {
    /// The bytes that it has relayed or reserved.
    pub charged: i64,
    pub relayed: i64,
    pub has_ended: bool,
}

/// The account's row in `account_quota`.
pub(crate) struct OwnTerms {
    pub account: i64,
    pub quota: Option<i64>,
    pub credit: i64,
}

impl Stored {
    /// A counter's bytes and its number of transfers.
    fn counter(&self, name: &str) -> (u64, u64) {
        let found = self.usage.iter().find(|row| row.0 == name);
        found.map_or((0, 0), |row| (size(row.1), size(row.2)))
    }

    /// The bytes that a quota of the configuration has left.
    fn left(&self, name: &str, max: u64) -> u64 {
        let max = if max == 0 { UNLIMITED_BYTES } else { max };
        max.saturating_sub(self.counter(name).0)
    }

    fn funds(&self, transfer: &Transfer, default_quota: u64) -> Funds {
        let own = self.own.as_ref();
        let quota = match own.and_then(|own| own.quota) {
            Some(quota) => size(quota),
            None if default_quota == 0 => UNLIMITED_BYTES,
            None => default_quota,
        };
        let credit = own.map_or(0, |own| size(own.credit));
        let (mut in_this_month, mut in_other_months) = (0, 0);
        for (month, bytes) in &self.reserved {
            if *month == transfer.month {
                in_this_month += size(*bytes);
            } else {
                in_other_months += size(*bytes);
            }
        }

        let counted = self.counter(&transfer.account).0;
        let unspent_quota = quota.saturating_sub(counted.saturating_sub(in_this_month));
        // A transfer of another month has another quota, but the same credit.
        let usable = unspent_quota.saturating_add(credit.saturating_sub(in_other_months));
        Funds {
            unspent_quota,
            credit,
            unreserved: usable.saturating_sub(in_this_month),
            unreserved_quota: unspent_quota.saturating_sub(in_this_month),
        }
    }
}

/// The bytes that an account can still transfer.
struct Funds {
    unspent_quota: u64,
    credit: u64,
    /// The part of both that no running transfer has reserved.
    unreserved: u64,
    unreserved_quota: u64,
}

/// The changes to write.
pub(crate) struct Charge {
    /// The new total of bytes charged to the transfer.
    pub total: i64,
    /// The increments of the quota counters.
    added_bytes: i64,
    pub added_transfers: i64,
    /// The relayed bytes to subtract from the account's credit.
    pub from_credit: i64,
}

impl Transfer {
    pub(crate) fn localpart(&self) -> &str {
        self.account.split('@').next().unwrap_or_default()
    }

    /// The name, the host and the added bytes of each counter that it is charged to: the account's, the host's, and the whole
    /// server's, whose name is empty.
    pub(crate) fn counters(&self, charge: &Charge) -> [(&str, &str, i64); 3] {
        let (account, host) = (self.account.as_str(), self.host.as_str());
        [
            (account, host, charge.added_bytes - charge.from_credit),
            (host, host, charge.added_bytes),
            ("", "", charge.added_bytes),
        ]
    }

    /// Decides what [`Transfers::transfer_store`] writes. `Err` holds the result to return without writing.
    pub(crate) fn charge(
        &self,
        request: Reservation,
        stored: &Stored,
    ) -> Result<Charge, Allowance> {
        let (quotas, transfers) = (request.quotas, stored.counter(&self.account).1);
        let (charged, relayed) = match &stored.record {
            Some(record) if !record.has_ended => (record.charged, record.relayed),
            // The account has a limit (not 0), and has already started that many transfers.
            None if request.is_first && (1..=transfers).contains(&quotas.account_transfers) => {
                return Err(Allowance::Exhausted(TransferQuota::AccountTransfers));
            }
            None if request.is_first => (0, 0),
            _ => return Err(Allowance::Ended),
        };
        let funds = stored.funds(self, quotas.account_bytes);
        let newly_relayed = self.bytes.saturating_sub(size(relayed));
        let beyond_quota = newly_relayed.saturating_sub(funds.unspent_quota);

        // An ended transfer is charged the bytes that it relayed. A running one is also charged its reservation.
        let mut total = self.bytes;
        if self.outcome.is_none() {
            let still_reserved = size(charged).saturating_sub(self.bytes);
            let mut granted = request.bytes.saturating_sub(still_reserved);
            let of_account = if request.spares_credit {
                funds.unreserved_quota
            } else {
                funds.unreserved
            };
            let of_host = stored.left(&self.host, quotas.host_bytes);
            let of_server = stored.left("", quotas.server_bytes);
            for (quota, left) in [
                (TransferQuota::AccountBytes, of_account),
                (TransferQuota::HostBytes, of_host),
                (TransferQuota::ServerBytes, of_server),
            ] {
                if left == 0 && still_reserved == 0 && request.bytes > 0 {
                    return Err(Allowance::Exhausted(quota));
                }
                granted = granted
                    .min(left)
                    .min((left / 2).max(LAST_RESERVATION_BYTES));
            }
            total += still_reserved + granted;
        }
        Ok(Charge {
            total: total as i64,
            added_bytes: total as i64 - charged,
            added_transfers: stored.record.is_none().into(),
            from_credit: beyond_quota.min(funds.credit) as i64,
        })
    }
}

// Both engines run these statements. SQLite numbers `$N` by first appearance, so the parameters must first appear in order.
pub(crate) const READ_RECORD: &str =
    "SELECT charged, bytes, outcome IS NOT NULL FROM transfer WHERE id = $1";
pub(crate) const READ_OWN_TERMS: &str =
    "SELECT q.account, q.transfer_bytes, q.credit_bytes FROM account a JOIN account_quota q ON q.account = a.id
     WHERE a.host = $1 AND a.localpart = $2";
/// The concatenation makes it use the small index of running transfers, instead of reading all records of the account.
pub(crate) const READ_RESERVED: &str =
    "SELECT month, charged - bytes FROM transfer WHERE outcome IS NULL AND (account || '') = $1";
/// On PostgreSQL, an administrator may have changed the credit since it was read.
pub(crate) const SPEND_CREDIT: &str = "UPDATE account_quota SET credit_bytes = CASE WHEN credit_bytes > $1 THEN credit_bytes - $1 ELSE 0 END WHERE account = $2";
pub(crate) const READ_USAGE: &str =
    "SELECT name, bytes, transfers FROM transfer_usage WHERE month = $1 AND name IN ($2, $3, '')";
pub(crate) const WRITE_RECORD: &str =
    "INSERT INTO transfer (id, host, account, peer, month, started_at, updated_at, bytes, outcome, charged)
     VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10) ON CONFLICT (id) DO UPDATE
     SET updated_at = excluded.updated_at, bytes = excluded.bytes, outcome = excluded.outcome, charged = excluded.charged";
pub(crate) const ADD_USAGE: &str =
    "INSERT INTO transfer_usage (month, name, host, bytes, transfers) VALUES ($1, $2, $3, $4, $5) ON CONFLICT (month, name)
     DO UPDATE SET bytes = transfer_usage.bytes + excluded.bytes, transfers = transfer_usage.transfers + excluded.transfers";
