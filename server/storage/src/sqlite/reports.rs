//! XEP-0377: spam and abuse reports on SQLite.

use async_trait::async_trait;
use rusqlite::{Row, params};

use super::{Sqlite, all, execute, hooks, optional};
use crate::values::{joined, split};
use crate::{Error, HookEvent, Report, ReportMark, Reports, Timestamp};

const REPORT: &str = "SELECT id, host, at, reporter, reported, reason, content, messages, consent, received, evidence,
                      forwarded_at, closed_at FROM abuse_report";

fn read(row: &Row<'_>) -> rusqlite::Result<Report> {
    let consent: i64 = row.get(8)?;
    Ok(Report {
        id: row.get(0)?,
        host: row.get(1)?,
        at: Timestamp(row.get(2)?),
        reporter: row.get(3)?,
        reported: row.get(4)?,
        reason: row.get(5)?,
        text: row.get(6)?,
        messages: split(&row.get::<_, String>(7)?),
        to_origin: consent & 1 != 0,
        to_third_party: consent & 2 != 0,
        is_received: row.get(9)?,
        evidence: row.get(10)?,
        forwarded_at: row.get::<_, Option<i64>>(11)?.map(Timestamp),
        closed_at: row.get::<_, Option<i64>>(12)?.map(Timestamp),
    })
}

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
            let sql = "INSERT INTO abuse_report (id, host, at, reporter, reported, reason, content, messages, consent, received, evidence)
                       VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11)";
            let (messages, consent) = (joined(&new.messages), new.consent());
            let values = params![
                new.id, new.host, new.at.0, new.reporter, new.reported, new.reason, new.text, messages, consent,
                new.is_received, new.evidence
            ];
            execute(connection, sql, values)?;
            hooks::insert(connection, &events)?;
            let sql = "DELETE FROM abuse_report WHERE id IN
                       (SELECT id FROM abuse_report WHERE host = ?1 AND received = ?2 ORDER BY at DESC LIMIT -1 OFFSET ?3)";
            execute(connection, sql, params![new.host, new.is_received, reports_max]).map(drop)
        })
        .await
    }

    async fn report_list(
        &self,
        host: Option<&str>,
        after: Option<(Timestamp, &str)>,
        with_closed: bool,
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
            "{REPORT} WHERE {of_host} AND at <= ?2 AND (at < ?2 OR id < ?3) AND (?4 OR closed_at IS NULL)
             ORDER BY at DESC, id DESC LIMIT ?5"
        );
        self.read(move |c| all(c, &sql, params![host, at.0, id, with_closed, limit], read))
            .await
    }

    async fn report_get(&self, id: &str) -> Result<Option<Report>, Error> {
        let (id, sql) = (id.to_owned(), format!("{REPORT} WHERE id = ?1"));
        self.read(move |c| optional(c, &sql, [id], read)).await
    }

    async fn report_mark(&self, id: &str, mark: ReportMark, at: Timestamp) -> Result<(), Error> {
        let id = id.to_owned();
        let sql = match mark {
            ReportMark::Forwarded => "UPDATE abuse_report SET forwarded_at = ?2 WHERE id = ?1",
            ReportMark::Closed => "UPDATE abuse_report SET closed_at = ?2 WHERE id = ?1",
        };
        self.write(move |c| execute(c, sql, params![id, at.0]).map(drop))
            .await
    }
}
