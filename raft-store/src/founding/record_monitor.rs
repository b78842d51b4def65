//! Monitors the founding record of a running cluster. The leader restores a missing row, and every member checks
//! whether the row names another cluster.
//!
//! The founding record is one row, stored outside the Raft log, that names the cluster and the member that may found (create)
//! it.

use std::convert::Infallible;
use std::time::Duration;

use std::sync::Arc;

use tokio::time::{sleep, timeout};

use super::cluster_selector::RECORD_TIMEOUT;
use super::decide::{Assessment, assess, completed_row};
use super::{Created, Founding, FoundingRecord, FoundingTracker, RecordError};
use crate::clock::Clock;
use crate::ids::ClusterId;

/// The normal interval. `RECHECK_INTERVAL` applies after a conflict or an error.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The monitoring task. It runs until dropped.
pub(crate) struct RecordMonitor {
    pub(crate) record: Arc<dyn FoundingRecord>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) tracker: FoundingTracker,
    pub(crate) cluster: ClusterId,
}

impl RecordMonitor {
    pub(crate) async fn run(self, leading: impl Fn() -> bool) -> Infallible {
        // A read may be stale, so only two conflicting reads in a row count. The result of `create` is authoritative.
        let mut suspected = None;
        loop {
            let other = match self.check(leading()).await {
                Ok(RecordNames::ThisCluster) => None,
                Ok(RecordNames::Other(other)) => Some(other),
                Ok(RecordNames::MaybeOther(other)) if suspected == Some(other) => Some(other),
                Ok(RecordNames::MaybeOther(other)) => {
                    suspected = Some(other);
                    sleep(self.clock.wait(RECHECK_INTERVAL)).await;
                    continue;
                }
                Err(error) => {
                    // The cluster keeps running without the record.
                    tracing::warn!(%error, "cannot check the founding record");
                    self.tracker.mark_checked();
                    sleep(self.clock.wait(RECHECK_INTERVAL)).await;
                    continue;
                }
            };
            suspected = other;
            self.tracker.record_check(self.cluster, other);
            let pause = if other.is_some() {
                RECHECK_INTERVAL
            } else {
                CHECK_INTERVAL
            };
            sleep(self.clock.wait(pause)).await;
        }
    }

    /// Reads the row and returns which cluster it names. The leader also restores a missing row and clears the founder.
    async fn check(&self, leading: bool) -> Result<RecordNames, RecordError> {
        let row = self.with_timeout(self.record.read()).await?;
        match assess(self.cluster, row, leading) {
            Assessment::Fine => Ok(RecordNames::ThisCluster),
            Assessment::Create(row) => self.create(row).await,
            // This member leads, so founding is complete, but the stored row still names the founder. `row` names none. Writing
            // it keeps a founder whose disk was rolled back from founding the same cluster again.
            Assessment::Retire(row) => {
                let done = self.with_timeout(self.record.replace(self.cluster, row));
                if done.await? {
                    Ok(RecordNames::ThisCluster)
                } else {
                    // The row has changed; `create` returns the current one.
                    self.create(row).await
                }
            }
            // The read may be stale. `create` never overwrites a row, and reliably returns the existing one.
            Assessment::Other(_) if leading => self.create(completed_row(self.cluster)).await,
            Assessment::Other(other) => Ok(RecordNames::MaybeOther(other)),
        }
    }

    async fn create(&self, row: Founding) -> Result<RecordNames, RecordError> {
        match self.with_timeout(self.record.create(row)).await? {
            Created::Yes => {
                tracing::warn!(cluster = %row.uuid, "the founding record was missing and has been written again");
                Ok(RecordNames::ThisCluster)
            }
            Created::Exists(found) if found.uuid == self.cluster => Ok(RecordNames::ThisCluster),
            Created::Exists(found) => Ok(RecordNames::Other(found.uuid)),
        }
    }

    async fn with_timeout<T>(
        &self,
        call: impl Future<Output = Result<T, RecordError>>,
    ) -> Result<T, RecordError> {
        let result = timeout(self.clock.wait(RECORD_TIMEOUT), call).await;
        result.unwrap_or_else(|_| Err(RecordError::Unknown("the request timed out".into())))
    }
}

/// Which cluster the row names. `MaybeOther` comes from a read, which may be stale, and `Other` from `create`.
enum RecordNames {
    ThisCluster,
    Other(ClusterId),
    MaybeOther(ClusterId),
}
