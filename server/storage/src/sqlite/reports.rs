//! XEP-0377 on SQLite.

use async_trait::async_trait;
use rusqlite::params;

use super::{Sqlite, all, execute, hooks};
use crate::values::{joined, split};
use crate::{Error, HookEvent, Report, Reports, Timestamp};

#[async_trait]
impl Reports for Sqlite {
    async fn report_add(
        &self,
        report: &Report,
        reports_max: u32,
        events: &[HookEvent],
    ) -> Result<(), Error> {
        let (new, events) = (report.clone(), events.to_vec());
        self.write(move |connection| {
            let sql = "INSERT INTO abuse_report (id, host, at, reporter, reported, reason, content, messages)
                       VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)";
            let messages = joined(&new.messages);
            let values = params![
                new.id, new.host, new.at.0, new.reporter, new.reported, new.reason, new.text, messages
            ];
            execute(connection, sql, values)?;
            hooks::insert(connection, &events)?;
            let sql = "DELETE FROM abuse_report WHERE id IN
                       (SELECT id FROM abuse_report WHERE host = ?1 ORDER BY at DESC LIMIT -1 OFFSET ?2)";
            execute(connection, sql, params![new.host, reports_max]).map(drop)
        })
        .await
    }

    async fn report_list(
        &self,
        host: Option<&str>,
        after: Option<(Timestamp, &str)>,
        limit: u32,
    ) -> Result<Vec<Report>, Error> {
        let (at, id) = after.unwrap_or((Timestamp(i64::MAX), ""));
        let (host, id) = (host.map(str::to_owned), id.to_owned());
        // With `OR`, the query could not use the index.
        let of_host = if host.is_some() {
            "host = ?1"
        } else {
            "?1 IS NULL"
        };
        let sql = format!(
            "SELECT id, host, at, reporter, reported, reason, content, messages FROM abuse_report
             WHERE {of_host} AND at <= ?2 AND (at < ?2 OR id < ?3) ORDER BY at DESC, id DESC LIMIT ?4"
        );
        self.read(move |connection| {
            all(connection, &sql, params![host, at.0, id, limit], |row| {
                Ok(Report {
                    id: row.get(0)?,
                    host: row.get(1)?,
                    at: Timestamp(row.get(2)?),
                    reporter: row.get(3)?,
                    reported: row.get(4)?,
                    reason: row.get(5)?,
                    text: row.get(6)?,
                    messages: split(&row.get::<_, String>(7)?),
                })
            })
        })
        .await
    }
}
