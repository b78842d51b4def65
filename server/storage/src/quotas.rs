//! An account's own quotas, which replace those of the configuration, and its prepaid *credit* for file transfers.
//!
//! Transfers are charged to the credit in `transfers.rs`.

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use crate::sql::{Row, Sql, Transaction, statement};
use crate::{AccountId, Error, Timestamp};

/// The size of a quota that limits nothing.
pub const UNLIMITED_BYTES: u64 = i64::MAX.unsigned_abs();
/// The number of an account's newest credit entries that are kept.
pub const CREDIT_ENTRIES_MAX: u32 = 1_000;

/// An account's own quotas in bytes. `None` follows the configuration.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnQuotas {
    /// The total size of its uploaded files.
    pub upload: Option<u64>,
    /// The bytes that the proxy relays for it per month.
    pub transfer: Option<u64>,
}

/// Names a field of [`OwnQuotas`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QuotaKind {
    Upload,
    Transfer,
}

/// The prepaid bytes that an account may transfer beyond its monthly quota.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credit {
    /// The bytes that are left.
    pub bytes: u64,
    /// The latest changes, oldest first.
    pub entries: Vec<CreditEntry>,
}

/// A change of a credit by an administrator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreditEntry {
    /// Identifies the change within its account, for example by an invoice number.
    pub reference: String,
    /// Negative if bytes are taken back.
    pub bytes: i64,
    pub at: Timestamp,
}

#[async_trait]
pub trait Quotas: Sql {
    async fn quota_get(&self, account: AccountId) -> Result<OwnQuotas, Error> {
        let sql = "SELECT upload_bytes, transfer_bytes FROM account_quota WHERE account = $1";
        let rows = self.select(statement!(sql, account)).await?;
        let own = rows.first(|row| {
            Ok(OwnQuotas {
                upload: row.get::<Option<i64>>(0)?.map(i64::unsigned_abs),
                transfer: row.get::<Option<i64>>(1)?.map(i64::unsigned_abs),
            })
        })?;
        Ok(own.unwrap_or_default())
    }

    /// Sets or removes one quota. Returns `Conflict` if the account no longer exists.
    async fn quota_set(
        &self,
        account: AccountId,
        kind: QuotaKind,
        bytes: Option<u64>,
    ) -> Result<(), Error> {
        let column = match kind {
            QuotaKind::Upload => "upload_bytes",
            QuotaKind::Transfer => "transfer_bytes",
        };
        let sql = format!(
            "INSERT INTO account_quota (account, {column}) SELECT id, $2 FROM account WHERE id = $1
             ON CONFLICT (account) DO UPDATE SET {column} = excluded.{column}"
        );
        let upsert = statement!(sql, account, bytes.map(stored_size));
        match self.execute(upsert).await? {
            0 => Err(NO_ACCOUNT),
            _ => Ok(()),
        }
    }

    /// Reads the credit and its entries as of one moment.
    async fn quota_credit(&self, account: AccountId) -> Result<Credit, Error> {
        let sql = "SELECT q.credit_bytes, e.reference, e.bytes, e.at FROM account_quota q
                   LEFT JOIN credit_entry e ON e.account = q.account WHERE q.account = $1 ORDER BY e.at, e.reference";
        let rows = self.select(statement!(sql, account)).await?;
        let rows = rows.all(|row| Ok((row.get::<i64>(0)?, read_entry(row)?)))?;
        Ok(Credit {
            bytes: rows.first().map_or(0, |(bytes, _)| bytes.unsigned_abs()),
            entries: rows.into_iter().filter_map(|(_, entry)| entry).collect(),
        })
    }

    /// Changes the credit, but not below 0. Returns false and changes nothing if the account has an entry with this reference, so
    /// the call can be repeated. Returns `Conflict` if the account no longer exists.
    async fn quota_credit_add(
        &self,
        account: AccountId,
        entry: &CreditEntry,
    ) -> Result<bool, Error> {
        // The first statement locks the account's row, so that the second sees the entry of a concurrent call.
        let lock = "INSERT INTO account_quota (account) SELECT id FROM account WHERE id = $1
                    ON CONFLICT (account) DO UPDATE SET credit_bytes = account_quota.credit_bytes";
        let add = "UPDATE account_quota SET credit_bytes = CASE WHEN credit_bytes + $3 > 0 THEN credit_bytes + $3 ELSE 0 END
                   WHERE account = $1 AND NOT EXISTS (SELECT 1 FROM credit_entry WHERE account = $1 AND reference = $2)";
        let trim = format!(
            "DELETE FROM credit_entry WHERE account = $1 AND reference IN
             (SELECT reference FROM credit_entry WHERE account = $1 AND reference <> $2 ORDER BY at DESC, reference {} $3)",
            self.dialect().offset()
        );
        let others_max: u32 = CREDIT_ENTRIES_MAX - 1;
        let transaction = Transaction::of([
            statement!(lock, account),
            statement!(add, account, entry.reference, entry.bytes),
            statement!(ADD_ENTRY, account, entry.reference, entry.bytes, entry.at),
            statement!(trim, account, entry.reference, others_max),
        ]);
        match self.transact(transaction).await? {
            0 => Err(NO_ACCOUNT),
            changed => Ok(changed > 1),
        }
    }

    /// Replaces the credit and its entries, for an import.
    async fn quota_credit_put(&self, account: AccountId, credit: &Credit) -> Result<(), Error> {
        let upsert = "INSERT INTO account_quota (account, credit_bytes) SELECT id, $2 FROM account WHERE id = $1
                      ON CONFLICT (account) DO UPDATE SET credit_bytes = excluded.credit_bytes";
        let mut statements = vec![
            statement!(upsert, account, stored_size(credit.bytes)),
            statement!("DELETE FROM credit_entry WHERE account = $1", account),
        ];
        for one in &credit.entries {
            let add = statement!(ADD_ENTRY, account, one.reference, one.bytes, one.at);
            statements.push(add);
        }
        let transaction = Transaction::of(statements).for_maintenance();
        self.transact(transaction).await.map(drop)
    }
}

impl<T: Sql> Quotas for T {}

const NO_ACCOUNT: Error = Error::Conflict("the account no longer exists");
const ADD_ENTRY: &str = "INSERT INTO credit_entry (account, reference, bytes, at)
                         SELECT account, $2, $3, $4 FROM account_quota WHERE account = $1 ON CONFLICT DO NOTHING";

fn stored_size(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

fn read_entry(row: &Row) -> Result<Option<CreditEntry>, Error> {
    let Some(reference) = row.get::<Option<String>>(1)? else {
        return Ok(None);
    };
    Ok(Some(CreditEntry {
        reference,
        bytes: row.get(2)?,
        at: row.get(3)?,
    }))
}
