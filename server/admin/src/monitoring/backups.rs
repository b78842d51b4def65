//! The state of scheduled backups, which are those of `eider backup --keep`. It is kept in the database, so that one member's
//! backups count for a whole cluster.

use eider_base::clock;
use eider_config::Alerts;
use eider_storage::{Error, Storage};
use serde::{Deserialize, Serialize};

/// The database entry with the [`BackupState`], as JSON.
const KEY: &str = "scheduled_backups";
/// The database entry with the path of the directory that the last scheduled backup was written to.
const DIRECTORY_KEY: &str = "backup_directory";
const OVERDUE_ALERT: &str = "backup-overdue";

/// What the alerts about backups need.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupState {
    /// When the last backup succeeded, or else since when one is expected, in microseconds since 1970.
    since: i64,
    /// Whether the last attempt has failed.
    pub has_failed: bool,
}

impl BackupState {
    fn starting_now() -> Self {
        Self {
            since: clock::timestamp().0,
            has_failed: false,
        }
    }

    /// For how long no backup has succeeded.
    pub fn age_seconds(self) -> i64 {
        (clock::timestamp().0 - self.since).max(0) / 1_000_000
    }

    fn encode(self) -> Vec<u8> {
        serde_json::to_vec(&self).expect("a number and a flag")
    }

    async fn read(storage: &dyn Storage) -> Result<Option<Self>, Error> {
        let stored = storage.meta_get(KEY).await?;
        Ok(stored.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
    }

    /// `None` if no backups are expected. They are after the first attempt, or if their alert has a configured threshold.
    pub async fn load(storage: &dyn Storage, alerts: &Alerts) -> Result<Option<Self>, Error> {
        let state = Self::read(storage).await?;
        if state.is_some() || !alerts.thresholds.contains_key(OVERDUE_ALERT) {
            return Ok(state);
        }
        let first = Self::starting_now().encode();
        storage.meta_init(KEY, &first).await?;
        Self::read(storage).await
    }

    /// Starts the time for the next backup again. A restored state is from before its own backup, and so is out of date.
    pub async fn restart(storage: &dyn Storage) -> Result<(), Error> {
        if Self::read(storage).await?.is_some() {
            Self::record(storage, false).await?;
        }
        Ok(())
    }

    /// Records the outcome of an attempt.
    pub async fn record(storage: &dyn Storage, has_failed: bool) -> Result<(), Error> {
        let mut state = Self::starting_now();
        if has_failed {
            state = Self::read(storage).await?.unwrap_or(state);
            state.has_failed = true;
        }
        storage.meta_set(KEY, &state.encode()).await
    }
}

/// Where the last scheduled backup was written, as its command saw it.
pub async fn directory(storage: &dyn Storage) -> Result<Option<String>, Error> {
    let stored = storage.meta_get(DIRECTORY_KEY).await?;
    Ok(stored.map(|path| String::from_utf8_lossy(&path).into_owned()))
}

pub async fn record_directory(storage: &dyn Storage, path: &str) -> Result<(), Error> {
    storage.meta_set(DIRECTORY_KEY, path.as_bytes()).await
}
