//! Small value types that all storage topics share.

use std::fmt;

/// An account's id. It is never reused, even after the account is removed.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub struct AccountId(pub i64);

impl fmt::Display for AccountId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Microseconds since 1970-01-01T00:00:00Z.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    Hash,
    PartialOrd,
    Ord,
    Default,
    serde::Serialize,
    serde::Deserialize,
)]
pub struct Timestamp(pub i64);

impl Timestamp {
    /// The time `seconds` earlier. It saturates instead of overflowing.
    pub fn minus_seconds(self, seconds: u64) -> Timestamp {
        let micros = i64::try_from(seconds)
            .unwrap_or(i64::MAX)
            .saturating_mul(1_000_000);
        Timestamp(self.0.saturating_sub(micros))
    }

    /// From a system time; times before the epoch become the epoch.
    pub fn from_system(time: std::time::SystemTime) -> Timestamp {
        let since = time
            .duration_since(std::time::UNIX_EPOCH)
            .unwrap_or_default();
        Timestamp(i64::try_from(since.as_micros()).unwrap_or(i64::MAX))
    }

    /// As a system time; times before the epoch become the epoch.
    pub fn to_system(self) -> std::time::SystemTime {
        std::time::UNIX_EPOCH + std::time::Duration::from_micros(self.0.max(0) as u64)
    }
}

/// One process lifetime of a cluster member, from its start until it exits or is declared dead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Run {
    /// The cluster's UUID. Incarnation numbers are unique only within a cluster.
    pub cluster: [u8; 16],
    /// The number of this run, which the cluster never reuses.
    pub incarnation: u64,
}

/// Joins stanza-ids or JIDs with newlines, which they cannot contain.
pub(crate) fn joined(names: &[String]) -> String {
    names.join("\n")
}

pub(crate) fn split(names: &str) -> Vec<String> {
    names.lines().map(str::to_owned).collect()
}
