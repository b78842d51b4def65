//! The audit log on PostgreSQL. Entries are written on the pool for logins, so that a backup or maintenance does not delay them.

use async_trait::async_trait;
use sqlx::postgres::PgRow;

use super::{Postgres, get};
use crate::audit::COUNTS;
use crate::{Audit, AuditEntry, Error, Timestamp};

fn entry(row: &PgRow) -> Result<AuditEntry, Error> {
    Ok(AuditEntry {
        id: get(row, 0)?,
        at: Timestamp(get(row, 1)?),
        host: get(row, 2)?,
        caller: get(row, 3)?,
        front_end: get(row, 4)?,
        address: get(row, 5)?,
        operation: get(row, 6)?,
        arguments: get(row, 7)?,
        outcome: get(row, 8)?,
        detail: get(row, 9)?,
    })
}

#[async_trait]
impl Audit for Postgres {
    async fn audit_put(&self, entry: &AuditEntry) -> Result<(), Error> {
        let sql = "INSERT INTO audit_entry (id, at, host, caller, front_end, address, operation, arguments, outcome, detail)
                   VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)
                   ON CONFLICT (id) DO UPDATE SET outcome = $9, detail = $10 WHERE audit_entry.outcome IS NULL";
        let statement = sqlx::query(sql)
            .bind(&entry.id)
            .bind(entry.at.0)
            .bind(&entry.host)
            .bind(&entry.caller)
            .bind(&entry.front_end)
            .bind(&entry.address)
            .bind(&entry.operation)
            .bind(&entry.arguments)
            .bind(&entry.outcome)
            .bind(&entry.detail);
        self.write(statement).await.map(drop)
    }

    async fn audit_list(
        &self,
        host: Option<&str>,
        before: &str,
        limit: u32,
    ) -> Result<Vec<AuditEntry>, Error> {
        // Two statements, so that each uses its index.
        let sql = match host {
            Some(_) => {
                "SELECT id, at, host, caller, front_end, address, operation, arguments, outcome, detail FROM audit_entry
                 WHERE host = $1 AND id < $2 ORDER BY id DESC LIMIT $3"
            }
            None => {
                "SELECT id, at, host, caller, front_end, address, operation, arguments, outcome, detail FROM audit_entry
                 WHERE $1::text IS NULL AND id < $2 ORDER BY id DESC LIMIT $3"
            }
        };
        let statement = sqlx::query(sql)
            .bind(host)
            .bind(before)
            .bind(i64::from(limit));
        self.all(statement).await?.iter().map(entry).collect()
    }

    async fn audit_counts(&self) -> Result<Vec<(Option<String>, i64)>, Error> {
        let mut lease = self.begin_upkeep().await?;
        let result = lease.all(sqlx::query(COUNTS)).await;
        let rows = lease.end(result).await?;
        rows.iter()
            .map(|row| Ok((get(row, 0)?, get(row, 1)?)))
            .collect()
    }

    async fn audit_drop(&self, host: Option<&str>, count: u32) -> Result<u64, Error> {
        // Two statements, so that each uses the index.
        let sql = match host {
            Some(_) => {
                "DELETE FROM audit_entry WHERE id IN (SELECT id FROM audit_entry WHERE host = $1 ORDER BY id LIMIT $2) RETURNING 1"
            }
            None => {
                "DELETE FROM audit_entry WHERE $1::text IS NULL
                 AND id IN (SELECT id FROM audit_entry WHERE host IS NULL ORDER BY host, id LIMIT $2) RETURNING 1"
            }
        };
        let statement = sqlx::query(sql).bind(host).bind(i64::from(count));
        Ok(self.write(statement).await?.len() as u64)
    }

    async fn audit_sweep(&self, before: &str, limit: u32) -> Result<u64, Error> {
        let sql = "DELETE FROM audit_entry WHERE id IN (SELECT id FROM audit_entry WHERE id < $1 ORDER BY id LIMIT $2)
                   RETURNING 1";
        let statement = sqlx::query(sql).bind(before).bind(i64::from(limit));
        Ok(self.write(statement).await?.len() as u64)
    }
}
