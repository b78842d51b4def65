//! XEP-0377: spam and abuse reports that users send when they block someone. They are stored for administrators.

use async_trait::async_trait;

use crate::revocations::record_report;
use crate::sql::{Dialect, Row, Sql, Statement, Transaction, statement};
use crate::values::{joined, split};
use crate::{Cause, Error, HookEvent, Timestamp};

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
    /// The `<forwarded/>` messages that came with a received report. They are deleted when a local report's copies would be.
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

/// One version of a reported message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReportedVersion {
    pub stanza_id: String,
    /// The host of its archive, whose retention also applies to a copy.
    pub host: String,
    /// The bare JID whose erasure deletes a copy.
    pub writer: String,
    pub at: Timestamp,
    pub is_in_room: bool,
    pub xml: String,
}

/// What an administrator has done with a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReportMark {
    Forwarded,
    Closed,
}

#[async_trait]
pub trait Reports: Sql {
    /// Stores a report, and keeps only `reports_max` of the host's. Reports from other servers are counted separately.
    ///
    /// Closed reports are deleted first, then the oldest of the reporter with the most open ones, so a flood displaces itself.
    async fn report_add(
        &self,
        report: &Report,
        copies: &[ReportedVersion],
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

        let mut statements = vec![insert];
        for copy in copies {
            let sql = "INSERT INTO reported_message (report, stanza_id, host, writer, at, in_room, stanza)
                       VALUES ($1, $2, $3, $4, $5, $6, $7)";
            statements.push(statement!(
                sql,
                report.id,
                copy.stanza_id,
                copy.host,
                copy.writer,
                copy.at,
                i64::from(copy.is_in_room),
                copy.xml
            ));
        }

        let offset = self.dialect().offset();
        // The limit is the excess. While that is 0, nothing is ranked or sorted.
        let sql = format!(
            "DELETE FROM abuse_report WHERE id IN
             (SELECT id FROM abuse_report WHERE host = $1 AND received = $2
              ORDER BY closed_at IS NULL, CASE WHEN closed_at IS NULL THEN
                  row_number() OVER (PARTITION BY reporter, closed_at IS NULL ORDER BY at DESC, id DESC) ELSE 0 END DESC, at, id
              LIMIT (SELECT count(*) FROM (SELECT 1 FROM abuse_report WHERE host = $1 AND received = $2 {offset} $3) excess))"
        );
        statements.push(statement!(sql, report.host, received, reports_max));
        let transaction = Transaction::of(statements).with_events(events);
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

    /// The copies that were stored with a report, oldest first. The caller of `report_add` limits their size.
    async fn report_copies(&self, id: &str) -> Result<Vec<ReportedVersion>, Error> {
        let sql = "SELECT stanza_id, host, writer, at, in_room, stanza FROM reported_message WHERE report = $1 ORDER BY at";
        self.select(statement!(sql, id)).await?.all(read_copy)
    }

    /// Deletes at most `limit` copies of a host's messages from before a time, and the messages of as many reports that it has
    /// received before that time. Returns the number of changed rows.
    async fn report_copies_expire(
        &self,
        host: &str,
        before: Timestamp,
        limit: u32,
        _cause: Cause,
    ) -> Result<u64, Error> {
        let local = "DELETE FROM reported_message WHERE (report, stanza_id) IN
                   (SELECT * FROM (SELECT report, stanza_id FROM reported_message WHERE host = $1 AND at < $2 LIMIT $3) AS batch)";
        let received = "UPDATE abuse_report SET evidence = '' WHERE id IN
                  (SELECT * FROM (SELECT id FROM abuse_report WHERE host = $1 AND at < $2 AND evidence <> '' LIMIT $3) AS batch)";
        let transaction = Transaction::of([
            statement!(local, host, before, limit),
            statement!(received, host, before, limit),
        ]);
        self.transact(transaction.for_maintenance()).await
    }

    /// Records when a report was forwarded or closed. Closing it deletes its copies.
    async fn report_mark(&self, id: &str, mark: ReportMark, at: Timestamp) -> Result<(), Error> {
        let mut statements = Vec::new();
        match mark {
            ReportMark::Forwarded => {
                let sql = "UPDATE abuse_report SET forwarded_at = $2 WHERE id = $1";
                statements.push(statement!(sql, id, at));
            }
            ReportMark::Closed => {
                statements.extend(closing(id, at));
                statements.push(record_report(self.dialect(), id));
            }
        }
        self.transact(Transaction::of(statements)).await.map(drop)
    }
}

impl<T: Sql> Reports for T {}

/// The statements that close a report.
pub(crate) fn closing(id: &str, at: Timestamp) -> [Statement; 2] {
    let close = "UPDATE abuse_report SET closed_at = $2, evidence = '' WHERE id = $1";
    let delete = "DELETE FROM reported_message WHERE report = $1";
    [statement!(close, id, at), statement!(delete, id)]
}

/// Deletes the messages that older versions kept when they closed a report. Migration 48 does the same, but a copy or a restore
/// writes the rows of an older source after the migrations.
pub(crate) const DELETE_COPIES_OF_CLOSED_REPORTS: [&str; 2] = [
    "DELETE FROM reported_message WHERE report IN (SELECT id FROM abuse_report WHERE closed_at IS NOT NULL)",
    "UPDATE abuse_report SET evidence = '' WHERE closed_at IS NOT NULL AND evidence <> ''",
];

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

fn read_copy(row: &Row) -> Result<ReportedVersion, Error> {
    Ok(ReportedVersion {
        stanza_id: row.get(0)?,
        host: row.get(1)?,
        writer: row.get(2)?,
        at: row.get(3)?,
        is_in_room: row.get(4)?,
        xml: row.get(5)?,
    })
}
