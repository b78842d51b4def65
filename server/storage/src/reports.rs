//! XEP-0377: spam and abuse reports that users send when they block someone. They are stored for administrators.

use async_trait::async_trait;

use crate::sql::{Dialect, Row, Sql, Transaction, statement};
use crate::values::{joined, split};
use crate::{Error, HookEvent, Timestamp};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Report {
    /// Unique, and chosen by the caller.
    pub id: String,
    /// The host whose administrators see it.
    pub host: String,
    pub at: Timestamp,
    /// A bare JID, or the domain of the server that has forwarded it.
    pub reporter: String,
    pub reported: String,
    /// The reason's URI from XEP-0377, for example `urn:xmpp:reporting:spam`.
    pub reason: String,
    /// The reporter's comment, which may be empty.
    pub text: String,
    /// Stanza-ids of the messages that it is about, in the account's archive.
    pub messages: Vec<String>,
    /// Whether the reporter allows forwarding it to the reported account's server.
    pub to_origin: bool,
    /// Whether the reporter allows forwarding it to third parties.
    pub to_third_party: bool,
    /// Whether another server has forwarded it.
    pub is_received: bool,
    /// The `<forwarded/>` messages that came with a received report.
    pub evidence: String,
    pub forwarded_at: Option<Timestamp>,
    pub closed_at: Option<Timestamp>,
}

impl Report {
    /// The column `consent`.
    fn consent(&self) -> i64 {
        i64::from(self.to_origin) + 2 * i64::from(self.to_third_party)
    }
}

/// What an administrator has done with a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReportMark {
    Forwarded,
    Closed,
}

#[async_trait]
pub trait Reports: Sql {
    /// Stores a report, and keeps only the host's newest `reports_max`. Reports from other servers are counted separately.
    async fn report_add(
        &self,
        report: &Report,
        reports_max: u32,
        events: &[HookEvent],
    ) -> Result<(), Error> {
        let received = i64::from(report.is_received);
        let sql = "INSERT INTO abuse_report (id, host, at, reporter, reported, reason, content, messages, consent, received, evidence)
                   VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11)";
        let insert = statement!(
            sql,
            report.id,
            report.host,
            report.at,
            report.reporter,
            report.reported,
            report.reason,
            report.text,
            joined(&report.messages),
            report.consent(),
            received,
            report.evidence
        );
        let offset = self.dialect().offset();
        let sql = format!(
            "DELETE FROM abuse_report WHERE id IN
             (SELECT id FROM abuse_report WHERE host = $1 AND received = $2 ORDER BY at DESC {offset} $3)"
        );
        let trim = statement!(sql, report.host, received, reports_max);
        let transaction = Transaction::of([insert, trim]).with_events(events);
        self.transact(transaction).await.map(drop)
    }

    /// The newest reports of a host, or of all, at most `limit`, the newest first. `after` is the time and the id of the last
    /// report of the previous page. Closed reports are left out unless `with_closed` is set.
    async fn report_list(
        &self,
        host: Option<&str>,
        after: Option<(Timestamp, &str)>,
        with_closed: bool,
        limit: u32,
    ) -> Result<Vec<Report>, Error> {
        let (at, id) = after.unwrap_or((Timestamp(i64::MAX), ""));
        // With `OR`, SQLite could not use the index.
        let of_host = match self.dialect() {
            Dialect::Sqlite => host.map_or("$1 IS NULL", |_| "host = $1"),
            Dialect::Postgres => "($1 IS NULL OR host = $1)",
        };
        let sql = format!(
            "{SELECT} WHERE {of_host} AND at <= $2 AND (at < $2 OR id < $3) AND ($4 OR closed_at IS NULL)
             ORDER BY at DESC, id DESC LIMIT $5"
        );
        let query = statement!(sql, host, at, id, with_closed, limit);
        self.select(query).await?.all(read_report)
    }

    async fn report_get(&self, id: &str) -> Result<Option<Report>, Error> {
        let sql = format!("{SELECT} WHERE id = $1");
        self.select(statement!(sql, id)).await?.first(read_report)
    }

    /// Records when a report was forwarded or closed.
    async fn report_mark(&self, id: &str, mark: ReportMark, at: Timestamp) -> Result<(), Error> {
        let sql = match mark {
            ReportMark::Forwarded => "UPDATE abuse_report SET forwarded_at = $2 WHERE id = $1",
            ReportMark::Closed => "UPDATE abuse_report SET closed_at = $2 WHERE id = $1",
        };
        self.execute(statement!(sql, id, at)).await.map(drop)
    }
}

impl<T: Sql> Reports for T {}

const SELECT: &str = "SELECT id, host, at, reporter, reported, reason, content, messages, consent, received, evidence,
                      forwarded_at, closed_at FROM abuse_report";

fn read_report(row: &Row) -> Result<Report, Error> {
    let consent: i64 = row.get(8)?;
    Ok(Report {
        id: row.get(0)?,
        host: row.get(1)?,
        at: row.get(2)?,
        reporter: row.get(3)?,
        reported: row.get(4)?,
        reason: row.get(5)?,
        text: row.get(6)?,
        messages: split(&row.get::<String>(7)?),
        to_origin: consent & 1 != 0,
        to_third_party: consent & 2 != 0,
        is_received: row.get(9)?,
        evidence: row.get(10)?,
        forwarded_at: row.get(11)?,
        closed_at: row.get(12)?,
    })
}
