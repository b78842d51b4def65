//! The history of metrics on SQLite.

use async_trait::async_trait;
use rusqlite::params;

use super::{Sqlite, all, execute};
use crate::{Error, MetricRow, MetricRows, Timestamp};

#[async_trait]
impl MetricRows for Sqlite {
    async fn metric_rows_put(&self, rows: &[MetricRow]) -> Result<(), Error> {
        let rows = rows.to_vec();
        let sql = "INSERT INTO metric_history (step, at, member, seconds, content) VALUES (?1, ?2, ?3, ?4, ?5)
                   ON CONFLICT (step, at, member) DO UPDATE SET seconds = excluded.seconds, content = excluded.content";
        self.write(move |connection| {
            for row in &rows {
                let values = params![
                    row.step_seconds,
                    row.at.0,
                    row.member,
                    row.seconds,
                    row.content
                ];
                execute(connection, sql, values)?;
            }
            Ok(())
        })
        .await
    }

    async fn metric_rows(
        &self,
        step_seconds: u32,
        since: Timestamp,
        limit: u32,
    ) -> Result<Vec<MetricRow>, Error> {
        let sql = "SELECT at, member, seconds, content FROM metric_history
                   WHERE step = ?1 AND at >= ?2 ORDER BY at DESC LIMIT ?3";
        // Not on the pool for logins, which a chart of 30 days would delay.
        self.read_page(move |connection| {
            all(
                connection,
                sql,
                params![step_seconds, since.0, limit],
                |row| {
                    Ok(MetricRow {
                        step_seconds,
                        at: Timestamp(row.get(0)?),
                        member: row.get(1)?,
                        seconds: row.get(2)?,
                        content: row.get(3)?,
                    })
                },
            )
        })
        .await
    }

    async fn metric_rows_expire(
        &self,
        step_seconds: u32,
        before: Timestamp,
        limit: u32,
    ) -> Result<u64, Error> {
        let sql = "DELETE FROM metric_history WHERE (step, at, member) IN
                   (SELECT step, at, member FROM metric_history WHERE step = ?1 AND at < ?2 LIMIT ?3)";
        self.write(move |c| Ok(execute(c, sql, params![step_seconds, before.0, limit])? as u64))
            .await
    }
}
