//! XEP-0377: spam and abuse reports on PostgreSQL.

use async_trait::async_trait;
use sqlx::postgres::PgRow;

use super::pool::Lease;
use super::{Postgres, get, hooks};
use crate::values::{joined, split};
use crate::{Error, HookEvent, Report, ReportMark, Reports, Timestamp};

macro_rules! report {
    ($condition:literal) => {
        concat!(
            "SELECT id, host, at, reporter, reported, reason, content, messages, consent, received, evidence, forwarded_at,
             closed_at FROM abuse_report WHERE ",
            $condition
        )
    };
}

fn read(row: &PgRow) -> Result<Report, Error> {
    let consent: i64 = get(row, 8)?;
    Ok(Report {
        id: get(row, 0)?,
        host: get(row, 1)?,
        at: Timestamp(get(row, 2)?),
        reporter: get(row, 3)?,
        reported: get(row, 4)?,
        reason: get(row, 5)?,
        text: get(row, 6)?,
        messages: split(&get::<String>(row, 7)?),
        to_origin: consent & 1 != 0,
        to_third_party: consent & 2 != 0,
        is_received: get::<i64>(row, 9)? != 0,
        evidence: get(row, 10)?,
        forwarded_at: get::<Option<i64>>(row, 11)?.map(Timestamp),
        closed_at: get::<Option<i64>>(row, 12)?.map(Timestamp),
    })
}

async fn add(lease: &mut Lease, new: &Report, reports_max: u32) -> Result<(), Error> {
    let sql =
        "INSERT INTO abuse_report (id, host, at, reporter, reported, reason, content, messages, consent, received, evidence)
               VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11)";
    let statement = sqlx::query(sql)
        .bind(&new.id)
        .bind(&new.host)
        .bind(new.at.0)
        .bind(&new.reporter)
        .bind(&new.reported)
        .bind(&new.reason)
        .bind(&new.text)
        .bind(joined(&new.messages))
        .bind(new.consent())
        .bind(i64::from(new.is_received))
        .bind(&new.evidence);
    lease.execute(statement).await?;
    let sql = "DELETE FROM abuse_report WHERE id IN
               (SELECT id FROM abuse_report WHERE host = $1 AND received = $2 ORDER BY at DESC OFFSET $3)";
    let statement = sqlx::query(sql)
        .bind(&new.host)
        .bind(i64::from(new.is_received));
    lease
        .execute(statement.bind(i64::from(reports_max)))
        .await
        .map(drop)
}

#[async_trait]
impl Reports for Postgres {
    async fn report_add(
        &self,
        report: &Report,
        reports_max: u32,
        events: &[HookEvent],
    ) -> Result<(), Error> {
        let mut lease = self.begin().await?;
        let result = add(&mut lease, report, reports_max).await;
        let added = result.map(|()| true);
        hooks::end_with(&mut lease, added, events).await.map(drop)
    }

    async fn report_list(
        &self,
        host: Option<&str>,
        after: Option<(Timestamp, &str)>,
        with_closed: bool,
        limit: u32,
    ) -> Result<Vec<Report>, Error> {
        let (at, id) = after.unwrap_or((Timestamp(i64::MAX), ""));
        let sql = report!(
            "($1::text IS NULL OR host = $1) AND at <= $2 AND (at < $2 OR id < $3) AND ($4 OR closed_at IS NULL)
             ORDER BY at DESC, id DESC LIMIT $5"
        );
        let statement = sqlx::query(sql).bind(host).bind(at.0).bind(id);
        let rows = self
            .all(statement.bind(with_closed).bind(i64::from(limit)))
            .await?;
        rows.iter().map(read).collect()
    }

    async fn report_get(&self, id: &str) -> Result<Option<Report>, Error> {
        let row = self
            .optional(sqlx::query(report!("id = $1")).bind(id))
            .await?;
        row.as_ref().map(read).transpose()
    }

    async fn report_mark(&self, id: &str, mark: ReportMark, at: Timestamp) -> Result<(), Error> {
        let sql = match mark {
            ReportMark::Forwarded => "UPDATE abuse_report SET forwarded_at = $2 WHERE id = $1",
            ReportMark::Closed => "UPDATE abuse_report SET closed_at = $2 WHERE id = $1",
        };
        self.write(sqlx::query(sql).bind(id).bind(at.0))
            .await
            .map(drop)
    }
}
