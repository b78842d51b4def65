//! The history of metrics on PostgreSQL.

use async_trait::async_trait;

use super::pool::Lease;
use super::{Postgres, get};
use crate::{Error, MetricRow, MetricRows, Timestamp};

async fn put(lease: &mut Lease, rows: &[MetricRow]) -> Result<(), Error> {
    let sql = "INSERT INTO metric_history (step, at, member, seconds, content) VALUES ($1, $2, $3, $4, $5)
               ON CONFLICT (step, at, member) DO UPDATE SET seconds = excluded.seconds, content = excluded.content";
    for row in rows {
        let statement = sqlx::query(sql)
            .bind(i64::from(row.step_seconds))
            .bind(row.at.0)
            .bind(&row.member)
            .bind(i64::from(row.seconds))
            .bind(&row.content);
        lease.execute(statement).await?;
    }
    Ok(())
}

#[async_trait]
impl MetricRows for Postgres {
    async fn metric_rows_put(&self, rows: &[MetricRow]) -> Result<(), Error> {
        let mut lease = self.begin().await?;
        let result = put(&mut lease, rows).await;
        lease.end(result).await
    }

    async fn metric_rows(
        &self,
        step_seconds: u32,
        since: Timestamp,
        limit: u32,
    ) -> Result<Vec<MetricRow>, Error> {
        let sql = "SELECT at, member, seconds, content FROM metric_history
                   WHERE step = $1 AND at >= $2 ORDER BY at DESC LIMIT $3";
        let statement = sqlx::query(sql)
            .bind(i64::from(step_seconds))
            .bind(since.0)
            .bind(i64::from(limit));
        // Not on the pool for logins, which a chart of 30 days would delay.
        let rows = self.archive.acquire().await?.all(statement).await?;
        let read = |row| {
            Ok(MetricRow {
                step_seconds,
                at: Timestamp(get(row, 0)?),
                member: get(row, 1)?,
                seconds: u32::try_from(get::<i64>(row, 2)?).unwrap_or(0),
                content: get(row, 3)?,
            })
        };
        rows.iter().map(read).collect()
    }

    async fn metric_rows_expire(
        &self,
        step_seconds: u32,
        before: Timestamp,
        limit: u32,
    ) -> Result<u64, Error> {
        let sql = "DELETE FROM metric_history WHERE (step, at, member) IN
                   (SELECT step, at, member FROM metric_history WHERE step = $1 AND at < $2 LIMIT $3) RETURNING 1";
        let statement = sqlx::query(sql)
            .bind(i64::from(step_seconds))
            .bind(before.0)
            .bind(i64::from(limit));
        Ok(self.write(statement).await?.len() as u64)
    }
}
