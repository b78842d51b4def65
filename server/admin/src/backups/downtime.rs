//! The times in which a single server or a whole cluster was not running, as far as its database knows.
//!
//! Only for those does it take over the destination's records. For an old snapshot, that is all the time since it was taken. A
//! record from a time in which the server was running is either its own, or a clone's.
//!
//! A member that joins a running cluster reads the time since the keeper's last record too, because a database that was restored
//! to a recent state looks the same.

use std::sync::OnceLock;
use std::time::Duration;

use eider_base::clock;
use eider_storage::{Error, Storage, Timestamp};
use serde::{Deserialize, Serialize};

/// The database entry with the [`Downtime`], as JSON.
const KEY: &str = "backup_downtime";
const UNREAD_MAX: usize = 32;
/// How often a single server, or a cluster's keeper, records that it is running.
pub(super) const RUNNING_INTERVAL: Duration = Duration::from_secs(60);
/// A downtime up to this length is taken for a restart.
const RESTART_SECONDS: u64 = 600;

/// When this process began to serve.
static STARTED: OnceLock<i64> = OnceLock::new();

/// The times are in microseconds since 1970. The default contains all times.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Downtime {
    /// When the server was last known to run.
    since: i64,
    /// Earlier downtimes after which the destination could not be read.
    unread: Vec<(i64, i64)>,
}

impl Downtime {
    pub fn contains(&self, at: Timestamp) -> bool {
        let mut unread = self.unread.iter();
        at.0 > self.since || unread.any(|(from, to)| (*from..=*to).contains(&at.0))
    }

    /// Whether the database is known to have been out of use for longer than a restart takes, so that it may be a snapshot.
    pub fn is_long(&self) -> bool {
        (1..clock::timestamp().minus_seconds(RESTART_SECONDS).0).contains(&self.since)
    }

    fn note_running(&mut self, started: i64, now: i64) {
        if self.since < started {
            let mut from = self.since;
            if self.unread.len() >= UNREAD_MAX {
                from = self.unread.pop().map_or(from, |last| last.0);
            }
            self.unread.push((from, started));
        }
        self.since = now.max(started);
    }

    pub async fn read(storage: &dyn Storage) -> Result<Downtime, Error> {
        let stored = storage.meta_get(KEY).await?;
        let parsed = stored.and_then(|bytes| serde_json::from_slice(&bytes).ok());
        Ok(parsed.unwrap_or_default())
    }

    async fn save(&self, storage: &dyn Storage) -> Result<(), Error> {
        let json = serde_json::to_vec(self).expect("only numbers");
        storage.meta_set(KEY, &json).await
    }
}

/// The time of this process's start, which the first call determines.
pub(super) fn started() -> i64 {
    *STARTED.get_or_init(|| clock::timestamp().0)
}

/// Records that the data directory has the records of all downtimes so far.
pub(super) async fn caught_up(storage: &dyn Storage) -> Result<(), Error> {
    // A keeper that has started later must not take the time until then for a downtime.
    let (since, unread) = (started().max(clock::timestamp().0), Vec::new());
    Downtime { since, unread }.save(storage).await
}

/// Records that the server has been running until now.
pub(super) async fn note_running(storage: &dyn Storage) -> Result<(), Error> {
    let mut downtime = Downtime::read(storage).await?;
    downtime.note_running(started(), clock::timestamp().0);
    downtime.save(storage).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_is_not_a_long_downtime() {
        for (seconds, is_long) in [(70, false), (300, false), (900, true)] {
            let since = clock::timestamp().minus_seconds(seconds).0;
            let downtime = Downtime {
                since,
                unread: Vec::new(),
            };
            assert_eq!(downtime.is_long(), is_long);
        }
        assert!(!Downtime::default().is_long());
    }

    #[test]
    fn a_downtime_is_remembered_until_its_records_are_read() {
        let (since, unread) = (10, Vec::new());
        let mut downtime = Downtime { since, unread };
        downtime.note_running(20, 25);
        downtime.note_running(20, 30);
        let found = [5, 15, 22, 28, 35].map(|at| downtime.contains(Timestamp(at)));
        assert_eq!(found, [false, true, false, false, true]);

        (1..100).for_each(|run| downtime.note_running(run * 100, run * 100 + 50));
        assert_eq!(downtime.unread.len(), UNREAD_MAX);
        assert!((1..100).all(|run| downtime.contains(Timestamp(run * 100 - 1))));
    }
}
