//! The audit log on SQLite.

use async_trait::async_trait;
use rusqlite::{Row, params};

use super::{Sqlite, all, execute};
use crate::audit::COUNTS;
use crate::{Audit, AuditEntry, Error, Timestamp};

fn entry(row: &Row<'_>) -> rusqlite::Result<AuditEntry> {
    Ok(AuditEntry {
        id: row.get(0)?,
        at: Timestamp(row.get(1)?),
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

#[async_trait]
impl Audit for Sqlite {
    async fn audit_put(&self, entry: &AuditEntry) -> Result<(), Error> {
        let new = entry.clone();
        let sql = "INSERT INTO audit_entry (id, at, host, caller, front_end, address, operation, arguments, outcome, detail)
                   VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10)
                   ON CONFLICT (id) DO UPDATE SET outcome = ?9, detail = ?10 WHERE outcome IS NULL";
        self.write(move |connection| {
            let values = params![
                new.id,
                new.at.0,
                new.host,
                new.caller,
                new.front_end,
                new.address,
                new.operation,
                new.arguments,
                new.outcome,
                new.detail
            ];
            execute(connection, sql, values).map(drop)
        })
        .await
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
                 WHERE host = ?1 AND id < ?2 ORDER BY id DESC LIMIT ?3"
            }
            None => {
                "SELECT id, at, host, caller, front_end, address, operation, arguments, outcome, detail FROM audit_entry
                 WHERE ?1 IS NULL AND id < ?2 ORDER BY id DESC LIMIT ?3"
            }
        };
        let (host, before) = (host.map(str::to_owned), before.to_owned());
        self.read(move |connection| all(connection, sql, params![host, before, limit], entry))
            .await
    }

    async fn audit_counts(&self) -> Result<Vec<(Option<String>, i64)>, Error> {
        self.read_page(|connection| {
            all(connection, COUNTS, [], |row| Ok((row.get(0)?, row.get(1)?)))
        })
        .await
    }

    async fn audit_drop(&self, host: Option<&str>, count: u32) -> Result<u64, Error> {
        let host = host.map(str::to_owned);
        let sql = "DELETE FROM audit_entry WHERE id IN (SELECT id FROM audit_entry WHERE host IS ?1 ORDER BY id LIMIT ?2)";
        self.write(move |connection| Ok(execute(connection, sql, params![host, count])? as u64))
            .await
    }

    async fn audit_sweep(&self, before: &str, limit: u32) -> Result<u64, Error> {
        let before = before.to_owned();
        let sql = "DELETE FROM audit_entry WHERE id IN (SELECT id FROM audit_entry WHERE id < ?1 ORDER BY id LIMIT ?2)";
        self.write(move |connection| Ok(execute(connection, sql, params![before, limit])? as u64))
            .await
    }
}
