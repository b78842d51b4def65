//! The audit log of administrative operations.

use async_trait::async_trait;

use crate::sql::{Row, Sql, Workload, statement};
use crate::{Cause, Error, Timestamp};

/// One entry of the audit log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditEntry {
    /// Chosen by the writer, so that the order of ids is the order in time.
    pub id: String,
    pub at: Timestamp,
    /// `None` if the operation concerns the whole server.
    pub host: Option<String>,
    pub caller: String,
    pub front_end: String,
    /// The caller's IP address.
    pub address: Option<String>,
    pub operation: String,
    /// JSON.
    pub arguments: String,
    /// `None` until the operation has finished.
    pub outcome: Option<String>,
    pub detail: Option<String>,
}

impl AuditEntry {
    /// The beginning of the ids of entries from this time. The ids of all earlier entries sort before it.
    pub fn id_prefix(time: Timestamp) -> String {
        format!("{:014x}", time.0.max(0))
    }
}

/// The condition for an entry whose operation was refused or has failed.
const HAS_FAILED: &str = "(coalesce(outcome, '') IN ('refused', 'failed'))";

/// The entries of one operation on one host, or on the whole server. Shares compete for the space in the log.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct AuditShare {
    pub host: Option<String>,
    pub operation: String,
    /// Refused and failed calls have their own share, so that they cannot displace the record of a change.
    pub has_failed: bool,
    pub entries: i64,
}

#[async_trait]
pub trait Audit: Sql {
    /// Stores an entry, or the outcome of a stored entry that has none yet. Writes can be repeated and can arrive in any order.
    /// They use the connections for logins, so that a backup or maintenance does not delay them.
    async fn audit_put(&self, entry: &AuditEntry) -> Result<(), Error> {
        let sql = "INSERT INTO audit_entry (id, at, host, caller, front_end, address, operation, arguments, outcome, detail)
                   VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)
                   ON CONFLICT (id) DO UPDATE SET outcome = $9, detail = $10 WHERE audit_entry.outcome IS NULL";
        let put = statement!(
            sql,
            entry.id,
            entry.at,
            entry.host,
            entry.caller,
            entry.front_end,
            entry.address,
            entry.operation,
            entry.arguments,
            entry.outcome,
            entry.detail
        );
        self.execute(put).await.map(drop)
    }

    /// At most `limit` entries of one host or of all, with ids below `before`, newest first.
    async fn audit_list(
        &self,
        host: Option<&str>,
        before: &str,
        limit: u32,
    ) -> Result<Vec<AuditEntry>, Error> {
        // With `OR`, the query could not use the index.
        let of_host = host.map_or("$1 IS NULL", |_| "host = $1");
        let sql = format!(
            "SELECT id, at, host, caller, front_end, address, operation, arguments, outcome, detail FROM audit_entry
             WHERE {of_host} AND id < $2 ORDER BY id DESC LIMIT $3"
        );
        let rows = self.select(statement!(sql, host, before, limit)).await?;
        rows.all(read_entry)
    }

    /// The newest `limit` entries of these operations on the whole server, except those that were refused or have failed.
    async fn audit_of_server(
        &self,
        operations: &[String],
        limit: u32,
    ) -> Result<Vec<AuditEntry>, Error> {
        let sql = format!(
            "SELECT id, at, host, caller, front_end, address, operation, arguments, outcome, detail FROM audit_entry
             WHERE host IS NULL AND operation {} AND NOT {HAS_FAILED}
             ORDER BY id DESC LIMIT $2",
            self.dialect().is_among("$1")
        );
        let query = statement!(sql, operations, limit);
        let rows = self.select_as(Workload::FullScan, query).await?;
        rows.all(read_entry)
    }

    /// Counts the entries of each share.
    async fn audit_counts(&self) -> Result<Vec<AuditShare>, Error> {
        let sql = format!(
            "SELECT host, operation, {HAS_FAILED}, count(*) FROM audit_entry GROUP BY 1, 2, 3"
        );
        let rows = self.select_as(Workload::FullScan, statement!(sql)).await?;
        rows.all(|row| {
            Ok(AuditShare {
                host: row.get(0)?,
                operation: row.get(1)?,
                has_failed: row.get(2)?,
                entries: row.get(3)?,
            })
        })
    }

    /// Deletes the `count` oldest entries of a share, and returns their number.
    async fn audit_drop(
        &self,
        share: &AuditShare,
        count: u32,
        _cause: Cause,
    ) -> Result<u64, Error> {
        // Two statements, so that each uses the index.
        let oldest = match &share.host {
            Some(host) => {
                let sql = format!(
                    "DELETE FROM audit_entry WHERE id IN
                     (SELECT id FROM audit_entry WHERE host = $1 AND operation = $2 AND {HAS_FAILED} = $3 ORDER BY id LIMIT $4)"
                );
                statement!(sql, host, share.operation, share.has_failed, count)
            }
            None => {
                let sql = format!(
                    "DELETE FROM audit_entry WHERE id IN
                     (SELECT id FROM audit_entry WHERE host IS NULL AND operation = $1 AND {HAS_FAILED} = $2
                      ORDER BY host, id LIMIT $3)"
                );
                statement!(sql, share.operation, share.has_failed, count)
            }
        };
        self.execute(oldest).await
    }

    /// Deletes at most `limit` entries with ids below `before`, and returns their number.
    async fn audit_sweep(&self, before: &str, limit: u32, _cause: Cause) -> Result<u64, Error> {
        let sql = "DELETE FROM audit_entry WHERE id IN (SELECT id FROM audit_entry WHERE id < $1 ORDER BY id LIMIT $2)";
        self.execute(statement!(sql, before, limit)).await
    }
}

impl<T: Sql> Audit for T {}

fn read_entry(row: &Row) -> Result<AuditEntry, Error> {
    Ok(AuditEntry {
        id: row.get(0)?,
        at: row.get(1)?,
        host: row.get(2)?,
        caller: row.get(3)?,
        front_end: row.get(4)?,
        address: row.get(5)?,
        operation: row.get(6)?,
        arguments: row.get(7)?,
        outcome: row.get(8)?,
        detail: row.get(9)?,
    })
}
