//! The state of scheduled backups. It is kept in the database, so that one member's backups count for a whole cluster.

use eider_base::clock;
use eider_base::metrics::conditions;
use eider_config::{BackupPlace, Config};
use eider_storage::{Error, Storage, Timestamp};
use serde::{Deserialize, Serialize};

/// The database entry with the path of the directory that a job has last written to.
const DIRECTORY_KEY: &str = "backup_directory";
/// The database entry with the time of the last backup, scheduled or not.
const WRITTEN_KEY: &str = "backup_written";
const OVERDUE_ALERT: &str = "backup-overdue";

/// Who starts backups.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Schedule {
    /// A timer or a script that runs `eider backup --keep`.
    Job,
    /// The server itself, or `eider backup` without a file.
    Own,
}

impl Schedule {
    /// The database entry with its [`BackupState`], as JSON.
    fn key(self) -> &'static str {
        match self {
            Schedule::Job => "scheduled_backups",
            Schedule::Own => "own_backups",
        }
    }
}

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

    pub(crate) async fn read(
        storage: &dyn Storage,
        schedule: Schedule,
    ) -> Result<Option<Self>, Error> {
        let stored = storage.meta_get(schedule.key()).await?;
        Ok(stored.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
    }

    /// The worse state of both schedules, or `None` if no backups are expected. They are after the first attempt, or if their
    /// alert has a configured threshold.
    pub async fn load(storage: &dyn Storage, config: &Config) -> Result<Option<Self>, Error> {
        let mut job = Self::read(storage, Schedule::Job).await?;
        if job.is_none() && config.alerts.thresholds.contains_key(OVERDUE_ALERT) {
            let first = Self::starting_now().encode();
            storage.meta_init(Schedule::Job.key(), &first).await?;
            job = Self::read(storage, Schedule::Job).await?;
        }

        let own = match config.backup_place() {
            None => None,
            Some(BackupPlace::DataDirectory) if !config.backup.enabled => None,
            Some(_) => Self::read(storage, Schedule::Own).await?,
        };
        Ok(job.into_iter().chain(own).reduce(|one, other| Self {
            since: one.since.min(other.since),
            has_failed: one.has_failed || other.has_failed,
        }))
    }

    /// Starts the time for the next backup again. A restored state is from before its own backup, and so is out of date.
    pub async fn restart(storage: &dyn Storage) -> Result<(), Error> {
        Self::restart_one(storage, Schedule::Job).await?;
        Self::restart_one(storage, Schedule::Own).await?;
        record_written(storage).await
    }

    pub(crate) async fn restart_one(
        storage: &dyn Storage,
        schedule: Schedule,
    ) -> Result<(), Error> {
        if Self::read(storage, schedule).await?.is_some() {
            Self::record(storage, schedule, false).await?;
        }
        Ok(())
    }

    /// Records the outcome of an attempt.
    pub(crate) async fn record(
        storage: &dyn Storage,
        schedule: Schedule,
        has_failed: bool,
    ) -> Result<(), Error> {
        let mut state = Self::starting_now();
        if has_failed {
            state = Self::read(storage, schedule).await?.unwrap_or(state);
            state.has_failed = true;
        }
        storage.meta_set(schedule.key(), &state.encode()).await
    }

    /// Expects no more backups of this schedule.
    pub(crate) async fn forget(storage: &dyn Storage, schedule: Schedule) -> Result<(), Error> {
        storage.meta_remove(schedule.key()).await.map(drop)
    }
}

/// Whether a backup from this time is not overdue yet.
pub(crate) fn is_recent(at: Timestamp, config: &Config) -> bool {
    let alert = conditions::named(OVERDUE_ALERT).expect("the alert is declared");
    at >= clock::timestamp().minus_seconds(config.alerts.threshold(alert).into())
}

/// Whether a job makes backups or is expected to, and is not overdue.
pub(crate) async fn has_job(storage: &dyn Storage, config: &Config) -> Result<bool, Error> {
    Ok(match BackupState::read(storage, Schedule::Job).await? {
        Some(job) => is_recent(Timestamp(job.since), config),
        None => config.alerts.thresholds.contains_key(OVERDUE_ALERT),
    })
}

async fn is_working(
    storage: &dyn Storage,
    schedule: Schedule,
    config: &Config,
) -> Result<bool, Error> {
    let state = BackupState::read(storage, schedule).await?;
    Ok(state.is_some_and(|state| !state.has_failed && is_recent(Timestamp(state.since), config)))
}

/// Whether a job has really run, and its last backup is good and recent.
pub(crate) async fn has_working_job(storage: &dyn Storage, config: &Config) -> Result<bool, Error> {
    Ok(is_working(storage, Schedule::Job, config).await? && directory(storage).await?.is_some())
}

/// Whether the last backup of either schedule is good and recent.
pub(crate) async fn has_good_backup(storage: &dyn Storage, config: &Config) -> Result<bool, Error> {
    Ok(is_working(storage, Schedule::Own, config).await?
        || has_working_job(storage, config).await?)
}

pub(crate) async fn last_written(storage: &dyn Storage) -> Result<Option<Timestamp>, Error> {
    let stored = storage.meta_get(WRITTEN_KEY).await?;
    Ok(stored.and_then(|digits| String::from_utf8(digits).ok()?.parse().ok().map(Timestamp)))
}

pub(crate) async fn record_written(storage: &dyn Storage) -> Result<(), Error> {
    let now = clock::timestamp().0.to_string();
    storage.meta_set(WRITTEN_KEY, now.as_bytes()).await
}

/// Where a job has last written a backup, as its command saw it.
pub async fn directory(storage: &dyn Storage) -> Result<Option<String>, Error> {
    let stored = storage.meta_get(DIRECTORY_KEY).await?;
    Ok(stored.map(|path| String::from_utf8_lossy(&path).into_owned()))
}

pub async fn record_directory(storage: &dyn Storage, path: &str) -> Result<(), Error> {
    storage.meta_set(DIRECTORY_KEY, path.as_bytes()).await
}
