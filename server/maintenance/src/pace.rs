//! Makes a large deletion wait, so that a mistyped option or a wrong clock deletes nothing before the operator sees the alert.
//!
//! The database records the *pace*: the time and the limits by which the server last deleted. A deletion is *large* if the clock
//! or the configuration would advance a cut-off by over seven days, or lower a limit on a number. The old pace then continues for
//! 72 hours of running time, or until the operator confirms the deletion.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eider_base::clock;
use eider_base::metrics::Metrics;
use eider_config::{Config, ConfigWatch};
use eider_core::automatic;
use eider_core::automatic::{AUDIT_ENTRIES, DAY_SECONDS, Pace, QUOTA_MESSAGES, retention_of};
use eider_storage::{Error, Storage, Timestamp};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::{CLOCK_STEADY_TIME, ClockMonitor, rollback, waiting};

const KEY: &str = "deletion_pace";
/// Stored among the limits. Version 0.6.0 removes an unknown limit at its start, so a record without it shows that 0.6.0 has run.
const RELEASE_MARK: &str = "stored by 0.7.0";
/// The name of the clock's wait, beside those of the rules.
const CLOCK: &str = "the system clock";
/// How far a cut-off may advance at once.
const ADVANCE_DAYS_MAX: u32 = 7;
const WAIT_SECONDS: u64 = 72 * 60 * 60;
/// How often the record is read, because a command may have changed it.
const INTERVAL: Duration = Duration::from_secs(10);
/// How often the record is stored if only time has passed. A crash loses at most this much of a wait.
const SAVE_INTERVAL: Duration = Duration::from_secs(300);
/// How often the data that waits is counted again.
const COUNT_INTERVAL: Duration = Duration::from_secs(3_600);
/// How often a change of the record is tried if somebody else changes it meanwhile.
const ATTEMPTS: usize = 5;

/// A large deletion that waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Wait {
    /// The configured limit, or the days by which the clock is ahead.
    target: u32,
    /// The running time that has passed.
    seconds: u64,
}

/// What the database records. With the default, which replaces an unreadable record, everything waits.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    now: Timestamp,
    limits: BTreeMap<String, u32>,
    waits: BTreeMap<String, Wait>,
    confirmed_at: Option<Timestamp>,
}

fn is_large(rule: &str, from: Option<u32>, to: u32) -> bool {
    let is_number = [QUOTA_MESSAGES, AUDIT_ENTRIES].contains(&rule);
    let allowed = if is_number { 0 } else { ADVANCE_DAYS_MAX };
    from.is_none_or(|from| from.saturating_sub(to) > allowed)
}

fn is_from_old_release(stored: &[u8]) -> bool {
    !String::from_utf8_lossy(stored).contains(RELEASE_MARK)
}

/// Must run before `stored` is replaced, because the new record has the mark.
async fn record_old_release(storage: &dyn Storage, stored: Option<&[u8]>) -> Result<(), Error> {
    if stored.is_some_and(is_from_old_release) {
        rollback::record(storage).await?;
    }
    Ok(())
}

impl Record {
    /// The record in which nothing waits.
    fn of(config: &Config, time: Timestamp) -> Record {
        Record {
            now: time,
            limits: Pace::configured(config, None).limits,
            ..Record::default()
        }
    }

    fn decode(stored: Option<&[u8]>, config: &Config, time: Timestamp) -> Record {
        let Some(bytes) = stored else {
            return Record::of(config, time);
        };
        let mut record: Record = serde_json::from_slice(bytes).unwrap_or_default();
        record.limits.remove(RELEASE_MARK);
        record
    }

    fn encode(&self) -> Vec<u8> {
        let mut marked = self.clone();
        marked.limits.insert(RELEASE_MARK.to_owned(), 0);
        serde_json::to_vec(&marked).expect("the record has a JSON form")
    }

    /// The record at `time`, after the server has run for `elapsed`.
    fn advanced(&self, config: &Config, time: Timestamp, elapsed: Duration) -> Record {
        let mut next = Record {
            confirmed_at: self.confirmed_at,
            ..Record::of(config, time)
        };
        // A deletion that has grown by more than `tolerance` waits again from the start.
        let wait = |name: &str, target: u32, tolerance: u32| {
            let earlier = self.waits.get(name).copied();
            let earlier = earlier.filter(|wait| wait.target.abs_diff(target) <= tolerance);
            let wait = earlier.map_or(Wait { target, seconds: 0 }, |wait| Wait {
                seconds: wait.seconds + elapsed.as_secs(),
                ..wait
            });
            (wait.seconds < WAIT_SECONDS).then_some(wait)
        };

        for (rule, to) in next.limits.clone() {
            let from = self.limits.get(&rule).copied();
            if is_large(&rule, from, to)
                && let Some(wait) = wait(&rule, to, 0)
            {
                next.limits.remove(&rule);
                next.limits.extend(from.map(|from| (rule.clone(), from)));
                next.waits.insert(rule, wait);
            }
        }

        let elapsed_us = i64::try_from(elapsed.as_micros()).unwrap_or(i64::MAX);
        let paced = Timestamp(self.now.0.saturating_add(elapsed_us));
        let ahead_seconds = time.0.saturating_sub(paced.0).max(0).unsigned_abs() / 1_000_000;
        let ahead_days = u32::try_from(ahead_seconds / DAY_SECONDS).unwrap_or(u32::MAX);
        if ahead_seconds > u64::from(ADVANCE_DAYS_MAX) * DAY_SECONDS
            && let Some(wait) = wait(CLOCK, ahead_days, ADVANCE_DAYS_MAX)
        {
            next.now = paced;
            next.waits.insert(CLOCK.to_owned(), wait);
        }
        next
    }

    /// The pace if the clock is trusted.
    pub fn pace(&self) -> Pace {
        Pace {
            now: Some(self.now),
            limits: self.limits.clone(),
            confirmed_at: self.confirmed_at,
        }
    }

    /// Describes the large deletions that wait, each by its cause.
    pub fn large_deletions(&self) -> Vec<String> {
        let describe = |(name, wait): (&String, &Wait)| match self.limits.get(name) {
            Some(from) => format!("{name} falls from {from} to {}", wait.target),
            None if name == CLOCK => format!("{CLOCK} has advanced by {} days", wait.target),
            None => format!("{name} = {} begins to apply", wait.target),
        };
        self.waits.iter().map(describe).collect()
    }

    /// The running time until the first wait ends, in hours.
    pub fn hours_left(&self) -> u64 {
        let waited = self.waits.values().map(|wait| wait.seconds).max();
        waited.map_or(0, |seconds| {
            WAIT_SECONDS.saturating_sub(seconds).div_ceil(3_600)
        })
    }

    /// The record as it is now, without storing it.
    pub async fn read(storage: &dyn Storage, config: &Config) -> Result<Record, Error> {
        let stored = storage.meta_get(KEY).await?;
        let time = clock::timestamp();
        let record = Record::decode(stored.as_deref(), config, time);
        Ok(record.advanced(config, time, Duration::ZERO))
    }

    /// Returns false if the database no longer has `stored`.
    async fn replace(&self, storage: &dyn Storage, stored: Option<&[u8]>) -> Result<bool, Error> {
        record_old_release(storage, stored).await?;
        let new = self.encode();
        match stored {
            Some(old) => storage.meta_swap(KEY, old, &new).await,
            None => Ok(storage.meta_init(KEY, &new).await? == new),
        }
    }
}

/// Ends all waits. The operator vouches for the clock too, so it is trusted at once.
pub async fn confirm(storage: &dyn Storage, config: &Config) -> Result<(), Error> {
    let time = clock::timestamp();
    let record = Record {
        confirmed_at: Some(time),
        ..Record::of(config, time)
    };
    let stored = storage.meta_get(KEY).await?;
    record_old_release(storage, stored.as_deref()).await?;
    storage.meta_set(KEY, &record.encode()).await
}

/// Makes the retention and the quota wait if they could delete a message of this time, which is about to be imported.
pub async fn hold_for_import(
    storage: &dyn Storage,
    config: &Config,
    host: &str,
    oldest: Timestamp,
) -> Result<(), Error> {
    let time = clock::timestamp();
    let configured = Pace::configured(config, Some(time));
    let retention = retention_of(host);
    let mut rules = Vec::new();
    if configured.cutoff(&retention).is_some_and(|at| oldest < at) {
        rules.push(retention.as_str());
    }
    if configured.limit(QUOTA_MESSAGES).is_some() {
        rules.push(QUOTA_MESSAGES);
    }
    if rules.is_empty() {
        return Ok(());
    }

    for _ in 0..ATTEMPTS {
        let stored = storage.meta_get(KEY).await?;
        let old = Record::decode(stored.as_deref(), config, time);
        let mut new = old.clone();
        for rule in &rules {
            new.limits.remove(*rule);
            new.waits.remove(*rule);
        }
        if new == old || new.replace(storage, stored.as_deref()).await? {
            return Ok(());
        }
    }
    Err(Error::Conflict("the pace of deletions keeps changing"))
}

/// Keeps the record up to date, on the keeper.
struct Pacer {
    storage: Arc<dyn Storage>,
    monitor: ClockMonitor,
    saved_at: Instant,
}

impl Pacer {
    /// The current record and pace. `None` if a command has just changed the record.
    async fn advance(&mut self, config: &Config) -> Result<Option<(Record, Pace)>, Error> {
        let storage = &*self.storage;
        let stored = storage.meta_get(KEY).await?;
        let (time, instant) = (clock::timestamp(), Instant::now());
        let is_steady = self.monitor.is_steady(time, instant);
        if let Some(seconds) = self.monitor.jump_seconds {
            tracing::warn!(
                seconds,
                "the system clock jumped; deleting expired data is paused for an hour"
            );
        }

        let elapsed = instant - self.saved_at;
        let old = Record::decode(stored.as_deref(), config, time);
        let new = old.advanced(config, time, elapsed);
        let (old_waiting, new_waiting) = (old.large_deletions(), new.large_deletions());
        let is_unmarked = stored.as_deref().is_none_or(is_from_old_release);
        let has_changed = is_unmarked || old.limits != new.limits || old_waiting != new_waiting;
        if has_changed || elapsed >= SAVE_INTERVAL {
            match new.replace(storage, stored.as_deref()).await {
                Ok(true) => self.saved_at = instant,
                Ok(false) => return Ok(None),
                // Retention must go on with a full disk.
                Err(error) => tracing::debug!(%error, "cannot store the pace of deletions"),
            }
        }
        let has_elapsed = |wait: &Wait| wait.seconds + elapsed.as_secs() >= WAIT_SECONDS;
        if self.saved_at == instant && old.waits.values().any(has_elapsed) {
            let details = json!({ "cause": "72 hours have passed", "steps": old_waiting });
            automatic::record(storage, None, "deletions-resumed", details).await;
        }

        let hour_ago = time.minus_seconds(CLOCK_STEADY_TIME.as_secs());
        let is_confirmed = new
            .confirmed_at
            .is_some_and(|at| (hour_ago..=time).contains(&at));
        let pace = Pace {
            now: (is_steady || is_confirmed).then_some(new.now),
            ..new.pace()
        };
        Ok(Some((new, pace)))
    }
}

/// Counts and logs the data that waits. A failure counts as 1, so that it does not suppress the alert.
async fn count(storage: &dyn Storage, config: &Config, record: &Record) -> u64 {
    let mut waiting = waiting::describe(record);
    match waiting::count(storage, config, record).await {
        Ok(counts) if counts.is_empty() => 0,
        Ok(counts) => {
            let total: u64 = counts.values().sum();
            waiting.counts = Some(counts);
            tracing::warn!("{waiting}");
            total
        }
        Err(error) => {
            tracing::warn!(%error, "{waiting}");
            1
        }
    }
}

/// Publishes the pace, and measures what waits, until it is dropped.
pub fn run(
    storage: Arc<dyn Storage>,
    mut config: ConfigWatch,
    metrics: Arc<Metrics>,
    published: watch::Sender<Pace>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let total: Arc<Mutex<u64>> = Arc::default();
        let measured = total.clone();
        metrics
            .on_scrape(move |metrics| metrics.deletions_waiting.set(&[], *measured.lock() as f64));
        let mut pacer = Pacer {
            storage: storage.clone(),
            monitor: ClockMonitor::new(clock::timestamp(), Instant::now()),
            saved_at: Instant::now(),
        };
        let (mut counted_deletions, mut counted_at) = (Vec::<String>::new(), Instant::now());
        loop {
            let current = config.borrow_and_update().clone();
            // The health check reports a database that fails.
            if let Ok(Some((record, pace))) = pacer.advance(&current).await {
                published.send_replace(pace);
                let deletions = record.large_deletions();
                // An import goes on after its wait has begun, so an empty result is checked again sooner.
                let is_empty = *total.lock() == 0;
                let interval = if is_empty {
                    SAVE_INTERVAL
                } else {
                    COUNT_INTERVAL
                };
                if deletions != counted_deletions || counted_at.elapsed() >= interval {
                    let counted = count(&*storage, &current, &record).await;
                    *total.lock() = counted;
                    (counted_deletions, counted_at) = (deletions, Instant::now());
                }
            }
            if let Ok(Err(_)) = timeout(INTERVAL, config.changed()).await {
                return;
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use eider_core::automatic::AUDIT_DAYS;

    use super::super::tests::with_an_account;
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    fn at_hour(hour: i64) -> Timestamp {
        Timestamp(hour * 3_600_000_000)
    }

    #[test]
    fn a_lower_limit_waits_for_72_hours_unless_it_is_close() {
        let mut config = Config::default();
        let record = Record::of(&config, at_hour(0));
        config.admin.audit_days -= 7;
        let record = record.advanced(&config, at_hour(0), Duration::ZERO);
        assert_eq!(record.pace().limit(AUDIT_DAYS), Some(358));

        config.admin.audit_days = 7;
        config.archive.quota_messages = 10;
        let limits =
            |record: &Record| [AUDIT_DAYS, QUOTA_MESSAGES].map(|rule| record.pace().limit(rule));
        let record = record.advanced(&config, at_hour(0), Duration::ZERO);
        let record = record.advanced(&config, at_hour(71), 71 * HOUR);
        assert_eq!(
            (limits(&record), record.hours_left()),
            ([Some(358), None], 1)
        );

        // Another value waits again.
        config.admin.audit_days = 6;
        let record = record.advanced(&config, at_hour(72), HOUR);
        assert_eq!(limits(&record), [Some(358), Some(10)]);
        config.admin.audit_days = 365;
        let record = record.advanced(&config, at_hour(72), Duration::ZERO);
        assert_eq!(
            (limits(&record), record.hours_left()),
            ([Some(365), Some(10)], 0)
        );
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_new_keeper_continues_a_wait() {
        let (mut config, storage, _) = with_an_account("eider-pace").await;
        let new_keeper = || Pacer {
            storage: storage.clone(),
            monitor: ClockMonitor::new(clock::timestamp(), Instant::now()),
            saved_at: Instant::now(),
        };
        let mut first = new_keeper();
        first.advance(&config).await.unwrap();
        config.admin.audit_days = 7;
        first.advance(&config).await.unwrap();
        first.saved_at -= 71 * HOUR;
        first.advance(&config).await.unwrap();

        let mut second = new_keeper();
        let (record, pace) = second.advance(&config).await.unwrap().unwrap();
        assert_eq!(
            (record.hours_left(), pace.limit(AUDIT_DAYS)),
            (1, Some(365))
        );
        second.saved_at -= HOUR;
        let (record, pace) = second.advance(&config).await.unwrap().unwrap();
        assert_eq!((record.hours_left(), pace.limit(AUDIT_DAYS)), (0, Some(7)));
        assert_eq!(pace.limit(RELEASE_MARK), None);
        assert!(!rollback::is_recorded(&*storage).await.unwrap());

        // A command that runs before the server must not hide a rollback.
        let unmarked = serde_json::to_vec(&record).unwrap();
        storage.meta_set(KEY, &unmarked).await.unwrap();
        confirm(&*storage, &config).await.unwrap();
        assert!(rollback::is_recorded(&*storage).await.unwrap());
        storage.close().await;
        std::fs::remove_dir_all(&config.data_directory).unwrap();
    }

    #[test]
    fn a_clock_that_is_far_ahead_is_followed_after_72_hours() {
        let config = Config::default();
        let start = Record::of(&config, at_hour(0));
        let after_a_week = start.advanced(&config, at_hour(168), Duration::ZERO);
        assert_eq!(after_a_week.now, at_hour(168));

        let record = start.advanced(&config, at_hour(1_000), Duration::ZERO);
        let record = record.advanced(&config, at_hour(1_071), 71 * HOUR);
        assert_eq!(record.now, at_hour(71));
        assert_eq!(
            record.advanced(&config, at_hour(1_072), HOUR).now,
            at_hour(1_072)
        );
        assert!(record.advanced(&config, at_hour(72), HOUR).waits.is_empty());
    }
}
