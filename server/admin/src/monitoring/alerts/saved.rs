//! Persists the active alerts, so that a restart or a failover neither announces them again nor fails to announce their end.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use eider_config::Alerts;
use eider_storage::Storage;

use super::report::Measured;
use super::tracker::{Change, Moment, Tracker};

/// The database entry with the cluster's alerts, as JSON.
const KEY: &str = "alerts";
/// The timeout for loading and saving, so that a slow database does not delay the alert about that database.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Forgets the alerts that are saved in the database, after a restore. Those that still apply begin again.
///
/// # Errors
/// If the database cannot be written.
pub async fn forget_saved(storage: &dyn Storage) -> Result<(), eider_storage::Error> {
    storage.meta_remove(KEY).await.map(drop)
}

/// A tracker, and the place where its alerts are saved.
pub struct Saved {
    pub tracker: Tracker,
    /// `None` means the database. Alerts about one member are in a local file, so that they disappear with its machine.
    file: Option<PathBuf>,
    is_loaded: bool,
    /// Whether an alert has begun or ended since they were last saved.
    is_changed: bool,
}

impl Saved {
    pub fn new(tracker: Tracker, file: Option<PathBuf>) -> Self {
        Self {
            tracker,
            file,
            is_loaded: false,
            is_changed: false,
        }
    }

    /// Restores the saved alerts, unless that has been done. After a failure, the next call tries again.
    pub async fn load(&mut self, storage: Option<&dyn Storage>) {
        let bytes = match (&self.file, storage) {
            _ if self.is_loaded => return,
            (Some(file), _) => tokio::fs::read(file).await.ok(),
            (None, Some(storage)) => {
                match tokio::time::timeout(QUERY_TIMEOUT, storage.meta_get(KEY)).await {
                    Ok(Ok(bytes)) => bytes,
                    _ => return,
                }
            }
            (None, None) => return,
        };
        self.is_loaded = true;
        // After a crash, the file may be incomplete. Its alerts are then announced again.
        let alerts = bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok());
        self.tracker
            .restore(alerts.unwrap_or_default(), Instant::now());
    }

    /// Calls [`Tracker::update`], and notes whether there is something to save.
    pub fn update(&mut self, options: &Alerts, values: &[Measured], now: &Moment) -> Vec<Change> {
        let changes = self.tracker.update(options, values, now);
        self.is_changed |= !changes.is_empty();
        changes
    }

    /// Saves the alerts if they have changed. After a failure, the next call tries again.
    pub async fn save(&mut self, storage: Option<&dyn Storage>) {
        if !(self.is_changed && self.is_loaded) {
            return;
        }
        let bytes = serde_json::to_vec(&self.tracker.alerts()).expect("a list of strings");
        let is_saved = match (&self.file, storage) {
            (Some(file), _) => tokio::fs::write(file, bytes).await.is_ok(),
            (None, Some(storage)) => {
                let saving = tokio::time::timeout(QUERY_TIMEOUT, storage.meta_set(KEY, &bytes));
                matches!(saving.await, Ok(Ok(())))
            }
            (None, None) => false,
        };
        self.is_changed = !is_saved;
    }
}
