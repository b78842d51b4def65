//! The history of each cluster member's metrics, for charts.

use async_trait::async_trait;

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
pub trait MetricRows {
    /// Stores the rows. Each replaces the one with the same resolution, time and member.
    async fn metric_rows_put(&self, rows: &[MetricRow]) -> Result<(), Error>;

    /// At most `limit` rows of one resolution that begin at or after `since`, the newest first.
    async fn metric_rows(
        &self,
        step_seconds: u32,
        since: Timestamp,
        limit: u32,
    ) -> Result<Vec<MetricRow>, Error>;

    /// Deletes at most `limit` rows of one resolution that begin before `before`. Returns their number.
    async fn metric_rows_expire(
        &self,
        step_seconds: u32,
        before: Timestamp,
        limit: u32,
    ) -> Result<u64, Error>;
}
