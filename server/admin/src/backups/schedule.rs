//! Starts the daily backup. In a cluster, only the keeper runs this, and its successor finds the last attempt in the database.

use std::sync::Arc;
use std::time::Duration;

use eider_base::clock;
use eider_config::{Config, ConfigWatch};
use eider_core::automatic::PaceWatch;
use eider_storage::{Storage, Timestamp};
use eider_uploads::store::Files;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::store::Store;
use super::write::{self, Source};
use super::{catalog, holder, local, records};
use crate::monitoring::backups::{self, BackupState, Schedule};
use crate::protocol::Failure;
use crate::runtime::reload::Reloader;

/// The database entry with the last [`Attempt`], as JSON.
const ATTEMPT_KEY: &str = "backup_attempt";
const POLL_INTERVAL: Duration = Duration::from_secs(60);
/// While a destination waits for the first account.
const WAITING_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// In microseconds, like a [`Timestamp`].
const HOUR: i64 = 3_600_000_000;
const DAY: i64 = 24 * HOUR;

/// When a backup was last started. It is recorded beforehand, so that a server which crashes meanwhile does not start another
/// at once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Attempt {
    at: i64,
    /// Whether it has failed or was interrupted, and is to be repeated after an hour.
    is_unfinished: bool,
    /// The configured destination, if the database had accounts. A new one gets a backup at once, which shows that it works.
    destination: Option<String>,
}

impl Attempt {
    /// No backup is due for at least an hour. A new server has nothing to save yet, and a restored one may be restored again.
    fn postponed(now: Timestamp, destination: Option<String>) -> Attempt {
        Attempt {
            at: now.0 + HOUR,
            is_unfinished: false,
            destination,
        }
    }

    fn is_next_due(&self, now: Timestamp, hour: u32, destination: Option<&str>) -> bool {
        let last_hour = now.0 - (now.0 - i64::from(hour) * HOUR).rem_euclid(DAY);
        let clock_was_ahead = self.at > now.0 + DAY;
        self.at < last_hour
            || clock_was_ahead
            || (self.is_unfinished && now.0 >= self.at + HOUR)
            || (destination.is_some() && destination != self.destination.as_deref())
    }

    async fn read(storage: &dyn Storage) -> Result<Option<Attempt>, Failure> {
        let stored = storage.meta_get(ATTEMPT_KEY).await?;
        Ok(stored.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
    }

    async fn save(&self, storage: &dyn Storage) -> Result<(), Failure> {
        let json = serde_json::to_vec(self).expect("a number, a flag and a text");
        Ok(storage.meta_set(ATTEMPT_KEY, &json).await?)
    }
}

/// Tells configured destinations apart, without the cost of a bucket's client.
pub(super) fn destination_name(config: &Config) -> Option<String> {
    let (backup, bucket) = (&config.backup, &config.backup.bucket);
    match (&bucket.name, &backup.directory) {
        (Some(name), _) => {
            let at = bucket.endpoint.as_ref().unwrap_or(&bucket.region);
            Some(format!("{at} {name} {}", bucket.prefix))
        }
        (None, directory) => Some(directory.as_ref()?.display().to_string()),
    }
}

/// Keeps a restored database from being backed up at once, which would delete a backup that the operator may still want to try.
///
/// # Errors
/// If the database cannot be written.
pub async fn postpone(storage: &dyn Storage, config: &Config) -> Result<(), Failure> {
    let attempt = Attempt::postponed(clock::timestamp(), destination_name(config));
    attempt.save(storage).await
}

/// Writes the daily backups, and keeps the destination's records up to date, until this future is dropped.
pub fn run(
    storage: Arc<dyn Storage>,
    reloader: &Reloader,
    files: Option<Arc<Files>>,
    pace: PaceWatch,
) -> BoxFuture<'static, ()> {
    let (config, sources) = (reloader.watch(), reloader.sources().clone());
    Box::pin(async move {
        let current = config.borrow().clone();
        let source = Source {
            storage: &*storage,
            config: &current,
            files: files.as_deref(),
            sources: Some(&sources),
        };
        tokio::join!(
            records::follow(&source, &config),
            follow(&source, config.clone()),
            local::follow(source.storage, &config, pace)
        );
    })
}

async fn follow(at_start: &Source<'_>, mut watched: ConfigWatch) {
    loop {
        let config = watched.borrow_and_update().clone();
        let source = Source {
            config: &config,
            ..*at_start
        };
        let mut pause = POLL_INTERVAL;
        if config.backup.enabled && config.backup_place().is_some() {
            match step(&source).await {
                Ok(next) => pause = next,
                // The health check reports a database that is away, and the backup becomes overdue.
                Err(failure) => tracing::debug!(%failure, "cannot schedule the backup"),
            }
        }
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            changed = watched.changed() => if changed.is_err() { return },
        }
    }
}

/// Writes a backup if one is due. Returns the time until the next step.
async fn step(source: &Source<'_>) -> Result<Duration, Failure> {
    let (storage, config, now) = (source.storage, source.config, clock::timestamp());
    let has_accounts = write::has_accounts(storage).await?;
    let has_destination = config.backup.has_destination();
    let mut attempt = Attempt {
        at: now.0,
        is_unfinished: true,
        destination: destination_name(config).filter(|_| has_accounts),
    };
    let is_due = match Attempt::read(storage).await? {
        Some(last) => last.is_next_due(now, config.backup.hour, attempt.destination.as_deref()),
        None if has_destination => true,
        None => {
            Attempt::postponed(now, None).save(storage).await?;
            false
        }
    };

    if is_due {
        // No attempt is recorded yet, so the backup stays due.
        holder::check_unclaimed(source).await?;
        attempt.save(storage).await?;
        attempt.is_unfinished = !back_up(source, has_accounts).await?;
        attempt.save(storage).await?;
    }
    Ok(match has_destination && !has_accounts {
        true => WAITING_POLL_INTERVAL,
        false => POLL_INTERVAL,
    })
}

/// Returns whether the day's work is done.
async fn back_up(source: &Source<'_>, has_accounts: bool) -> Result<bool, Failure> {
    let (storage, config) = (source.storage, source.config);
    if !config.backup.has_destination() && backups::has_job(storage, config).await? {
        BackupState::forget(storage, Schedule::Own).await?;
        return Ok(true);
    }
    // This is a new installation, and not one that has lost its database.
    if !has_accounts && has_no_backups(source).await {
        return Ok(true);
    }
    let written = write::run(source, &|_, _| {}).await;
    Ok(written.map_or_else(|failed| failed.is_written, |_| true))
}

async fn has_no_backups(source: &Source<'_>) -> bool {
    let Some(destination) = Store::of_backups(source.config, source.sources) else {
        return true;
    };
    let found = catalog::list(&destination).await;
    found.is_ok_and(|all| all.iter().all(|one| one.kind != catalog::Kind::Good))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_database::TestDatabase;

    #[test]
    fn a_backup_is_due_once_a_day_and_after_a_failure() {
        let at = |hours: i64| Timestamp(1_000 * DAY + hours * HOUR);
        let done = Attempt {
            at: at(3).0,
            is_unfinished: false,
            destination: Some("a".to_owned()),
        };
        let due = |last: &Attempt, hours| last.is_next_due(at(hours), 3, Some("a"));
        let hours = [2, 3, 26, 27, 100, -100];
        let expected = [false, false, false, true, true, true];
        assert_eq!(hours.map(|hours| due(&done, hours)), expected);
        assert!(done.is_next_due(at(4), 3, Some("b")) && !done.is_next_due(at(4), 3, None));

        let failed = Attempt {
            is_unfinished: true,
            ..done
        };
        assert_eq!([3, 4].map(|hours| due(&failed, hours)), [false, true]);
        let new = Attempt::postponed(at(2), Some("a".to_owned()));
        assert_eq!([3, 27].map(|hours| due(&new, hours)), [false, true]);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn nothing_reaches_the_destination_while_the_upload_store_is_claimed() {
        let database = TestDatabase::open("eider-claimed-backups").await;
        let (storage, mut config) = (&*database.storage, database.config.clone());
        let destination = config.data_directory.with_file_name("backups");
        let uploads = config.data_directory.with_file_name("uploads");
        for directory in [&destination, &uploads] {
            std::fs::create_dir(directory).unwrap();
        }
        config.backup.directory = Some(destination.clone());
        config.uploads.directory = Some(uploads);
        std::fs::write(config.data_directory.join(crate::revocations::FILE), "").unwrap();

        // A clone lacks the token with which its original has renewed the claim.
        let files = Files::of(&config).unwrap();
        files.adopt(storage, false).await.unwrap();
        storage.meta_set("uploads_claim", b"older").await.unwrap();
        let source = Source {
            storage,
            config: &config,
            files: Some(&files),
            sources: None,
        };
        assert!(step(&source).await.is_err());
        assert!(write::run(&source, &|_, _| {}).await.is_err());
        assert!(records::send_all(&source).await.is_err());
        assert_eq!(std::fs::read_dir(&destination).unwrap().count(), 0);
        assert_eq!(Attempt::read(storage).await, Ok(None));

        files.adopt(storage, false).await.unwrap();
        step(&source).await.unwrap();
        let attempt = Attempt::read(storage).await.unwrap().unwrap();
        assert!(!attempt.is_unfinished);
        database.remove().await;
    }
}
