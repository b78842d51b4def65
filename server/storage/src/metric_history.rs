//! The history of each cluster member's metrics, for charts.

use async_trait::async_trait;

use crate::sql::{Sql, Transaction, Workload, statement};
use crate::{Error, Timestamp};

/// The metrics of one member during one sampling interval (a step).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetricRow {
    /// The length of a step, which is the resolution of this row.
    pub step_seconds: u32,
    /// When its measurements began. If the member started during the step, that is later than the step's start.
    pub at: Timestamp,
    /// The member's id; empty for a single server.
    pub member: String,
    /// The duration that the measurements cover.
    pub seconds: u32,
    /// A JSON object with the value of each series.
    pub content: String,
}

#[async_trait]
pub trait MetricRows: Sql {
    /// Stores the rows. Each replaces the one with the same resolution, time and member.
    async fn metric_rows_put(&self, rows: &[MetricRow]) -> Result<(), Error> {
        let sql = "INSERT INTO metric_history (step, at, member, seconds, content) VALUES ($1, $2, $3, $4, $5)
                   ON CONFLICT (step, at, member) DO UPDATE SET seconds = excluded.seconds, content = excluded.content";
        let put = |row: &MetricRow| {
            statement!(
                sql,
                row.step_seconds,
                row.at,
                row.member,
                row.seconds,
                row.content
            )
        };
        let transaction = Transaction::of(rows.iter().map(put));
        self.transact(transaction).await.map(drop)
    }

    /// At most `limit` rows of one resolution that begin at or after `since`, the newest first.
    async fn metric_rows(
        &self,
        step_seconds: u32,
        since: Timestamp,
        limit: u32,
    ) -> Result<Vec<MetricRow>, Error> {
        let sql = "SELECT at, member, seconds, content FROM metric_history
                   WHERE step = $1 AND at >= $2 ORDER BY at DESC LIMIT $3";
        let query = statement!(sql, step_seconds, since, limit);
        // A chart of 30 days would delay logins.
        let rows = self.select_as(Workload::Slow, query).await?;
        rows.all(|row| {
            Ok(MetricRow {
                step_seconds,
                at: row.get(0)?,
                member: row.get(1)?,
                seconds: row.get(2)?,
                content: row.get(3)?,
            })
        })
    }

    /// Deletes at most `limit` rows of one resolution that begin before `before`. Returns their number.
    async fn metric_rows_expire(
        &self,
        step_seconds: u32,
        before: Timestamp,
        limit: u32,
    ) -> Result<u64, Error> {
        let sql = "DELETE FROM metric_history WHERE (step, at, member) IN
                   (SELECT * FROM (SELECT step, at, member FROM metric_history WHERE step = $1 AND at < $2 LIMIT $3) AS batch)";
        self.execute(statement!(sql, step_seconds, before, limit))
            .await
    }
}

impl<T: Sql> MetricRows for T {}
