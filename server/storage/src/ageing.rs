//! Counts the rows that would be deleted by age if a cut-off advanced.

use async_trait::async_trait;

use crate::sql::{Sql, Workload, statement};
use crate::{DisabledBy, Error, Timestamp};

/// A kind of rows that are deleted by age. Archived messages are counted by a query of their archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Aged {
    /// By their expiry time.
    Files,
    AuditEntries,
    Clients,
    UnapprovedAccounts,
    Transfers,
}

#[async_trait]
pub trait Ageing: Sql {
    /// Counts at most `limit` rows whose time is at least `from` and before `until`.
    async fn aged_count(
        &self,
        kind: Aged,
        from: Timestamp,
        until: Timestamp,
        limit: u32,
    ) -> Result<u64, Error> {
        let unapproved = format!(
            "account WHERE disabled = {} AND",
            DisabledBy::Approval as i16
        );
        let (rows, time) = match kind {
            Aged::Files => ("upload WHERE stored_at IS NOT NULL AND", "expires_at"),
            Aged::AuditEntries => ("audit_entry WHERE", "at"),
            Aged::Clients => ("client WHERE", "last_seen"),
            Aged::UnapprovedAccounts => (unapproved.as_str(), "created_at"),
            Aged::Transfers => ("transfer WHERE", "started_at"),
        };
        let sql = format!(
            "SELECT count(*) FROM (SELECT 1 FROM {rows} {time} >= $1 AND {time} < $2 LIMIT $3) aged"
        );
        let query = statement!(sql, from, until, limit);
        let counted = self.select_as(Workload::FullScan, query).await?;
        let count: Option<i64> = counted.first(|row| row.get(0))?;
        Ok(count.unwrap_or_default().unsigned_abs())
    }
}

impl<T: Sql> Ageing for T {}
