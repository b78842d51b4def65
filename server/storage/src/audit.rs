//! The audit log of administrative operations.

use async_trait::async_trait;

use crate::{Error, Timestamp};

/// One entry of the audit log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditEntry {
    /// Chosen by the writer, so that the order of ids is the order in time.
    pub id: String,
    pub at: Timestamp,
    /// `None` if the operation concerns the whole server.
    pub host: Option<String>,
    pub caller: String,
    pub front_end: String,
    /// The caller's IP address.
    pub address: Option<String>,
    pub operation: String,
    /// JSON.
    pub arguments: String,
    /// `None` until the operation has finished.
    pub outcome: Option<String>,
    pub detail: Option<String>,
}

#[async_trait]
pub trait Audit {
    /// Stores an entry, or the outcome of a stored entry that has none yet. Writes can be repeated and can arrive in any order.
    async fn audit_put(&self, entry: &AuditEntry) -> Result<(), Error>;

    /// At most `limit` entries of one host or of all, with ids below `before`, newest first.
    async fn audit_list(
        &self,
        host: Option<&str>,
        before: &str,
        limit: u32,
    ) -> Result<Vec<AuditEntry>, Error>;

    /// The number of entries of each host, and of the whole server.
    async fn audit_counts(&self) -> Result<Vec<(Option<String>, i64)>, Error>;

    /// Deletes the `count` oldest entries of a host or of the whole server, and returns their number.
    async fn audit_drop(&self, host: Option<&str>, count: u32) -> Result<u64, Error>;

    /// Deletes at most `limit` entries with ids below `before`, and returns their number.
    async fn audit_sweep(&self, before: &str, limit: u32) -> Result<u64, Error>;
}

pub(crate) const COUNTS: &str = "SELECT host, count(*) FROM audit_entry GROUP BY host";
