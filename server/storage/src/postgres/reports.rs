//! XEP-0377 on PostgreSQL.

use async_trait::async_trait;

use super::pool::Lease;
use super::{Postgres, get, hooks};
use crate::values::{joined, split};
use crate::{Error, HookEvent, Report, Reports, Timestamp};

async fn add(lease: &mut Lease, new: &Report, reports_max: u32) -> Result<(), Error> {
    let sql =
        "INSERT INTO abuse_report (id, host, at, reporter, reported, reason, content, messages)
               VALUES ($1, $2, $3, $4, $5, $6, $7, $8)";
    let statement = sqlx::query(sql)
        .bind(&new.id)
        .bind(&new.host)
        .bind(new.at.0)
        .bind(&new.reporter)
        .bind(&new.reported)
        .bind(&new.reason)
        .bind(&new.text)
        .bind(joined(&new.messages));
    lease.execute(statement).await?;
    let sql = "DELETE FROM abuse_report WHERE id IN
               (SELECT id FROM abuse_report WHERE host = $1 ORDER BY at DESC OFFSET $2)";
    let statement = sqlx::query(sql).bind(&new.host);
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
        limit: u32,
    ) -> Result<Vec<Report>, Error> {
        let (at, id) = after.unwrap_or((Timestamp(i64::MAX), ""));
        let sql =
            "SELECT id, host, at, reporter, reported, reason, content, messages FROM abuse_report
                   WHERE ($1::text IS NULL OR host = $1) AND at <= $2 AND (at < $2 OR id < $3) ORDER BY at DESC, id DESC LIMIT $4";
        let statement = sqlx::query(sql).bind(host).bind(at.0).bind(id);
        let rows = self.all(statement.bind(i64::from(limit))).await?;
        let read = |row| {
            Ok(Report {
                id: get(row, 0)?,
                host: get(row, 1)?,
                at: Timestamp(get(row, 2)?),
                reporter: get(row, 3)?,
                reported: get(row, 4)?,
                reason: get(row, 5)?,
                text: get(row, 6)?,
                messages: split(&get::<String>(row, 7)?),
            })
        };
        rows.iter().map(read).collect()
    }
}
