//! What the server does by itself: it deletes old data, moves old messages to archive databases, and checks its own health.
//!
//! Everything here that deletes by age or number follows the [`pace`]. [`ownership`] explains which server may delete in a store.
//!
//! [`run`] is the periodic maintenance of the database: it applies the retention and quotas of archives (XEP-0313 §3.2), creates
//! the partitions for the next weeks, and finishes interrupted removals. It works in small *steps* of one statement, so that
//! it does not delay other queries.

pub mod archive_mover;
mod audit;
mod clients;
mod deleted_chats;
pub mod files;
pub mod health;
pub mod interrupted_uploads;
mod old_bookmarks;
mod old_data;
mod old_links;
mod old_listings;
mod old_retractions;
pub mod ownership;
pub mod pace;
pub mod retention;
mod rollback;
pub mod waiting;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eider_base::metrics::history::{COARSE, FINE};
use eider_base::{clock, retry};
use eider_config::{Config, ConfigWatch, Host};
use eider_core::account::changes::AccountChanges;
use eider_core::automatic;
use eider_core::automatic::{Pace, PaceWatch};
use eider_core::peers::FeatureLevel;
use eider_storage::{AccountId, Cause, Error, IndexSize, Storage, Timestamp};
use futures_util::future::BoxFuture;
use serde_json::json;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

const NODES_PER_STEP: u32 = 200;
/// Items of a pubsub node removed in one step.
const ITEMS_PER_STEP: u32 = 500;
const SUBSCRIPTIONS_PER_STEP: u32 = 500;
/// Archived messages removed in one step.
const ROWS_PER_STEP: u32 = 500;
/// How long the logout of a device is remembered, also after its account was erased.
const LOGOUT_SECONDS: u64 = 365 * 24 * 3_600;
/// Pause between two steps that changed something.
const PAUSE: Duration = Duration::from_millis(20);
/// How often delivered messages are deleted.
const DELIVERED_INTERVAL: Duration = Duration::from_secs(60);
/// How often the words of deleted messages are removed from the search index. The manual promises that within a day.
const WORDS_INTERVAL: Duration = Duration::from_hours(12);
/// How long the first run waits for the pace, without which it would have to be repeated.
const PACE_TIMEOUT: Duration = Duration::from_secs(5);
/// The clock is trusted after running this long without a jump of more than `CLOCK_JUMP`.
const CLOCK_STEADY_TIME: Duration = Duration::from_secs(3_600);
const CLOCK_JUMP: Duration = Duration::from_secs(60);
/// How long the keys that identify resent messages are kept. This exceeds the time during which they are checked.
const RESEND_KEYS_SECONDS: u64 = 24 * 60 * 60;
/// How long the API remembers an `Idempotency-Key`.
pub const IDEMPOTENCY_KEY_SECONDS: u64 = 24 * 60 * 60;

/// How many steps of [`delete_delivered`], of 64 accounts each, may find nothing in one round. On a large server, the next round
/// continues with the remaining accounts.
const IDLE_STEPS_PER_ROUND: u32 = 200;

/// Tracks whether the system clock can be trusted, because data that is deleted by a wrong clock is lost.
struct ClockMonitor {
    /// The last reading of the system clock and the monotonic clock.
    last_reading: (Timestamp, Instant),
    /// When the clock last jumped, or when tracking began.
    steady_since: Instant,
    /// The jump in seconds, if the last reading found one.
    jump_seconds: Option<i64>,
}

impl ClockMonitor {
    fn new(time: Timestamp, now: Instant) -> ClockMonitor {
        ClockMonitor {
            last_reading: (time, now),
            steady_since: now,
            jump_seconds: None,
        }
    }

    /// Records the reading `time`, and returns whether the clock has run long enough without a jump.
    fn is_steady(&mut self, time: Timestamp, now: Instant) -> bool {
        let (last_time, last_instant) = std::mem::replace(&mut self.last_reading, (time, now));
        let elapsed_us = i64::try_from((now - last_instant).as_micros()).unwrap_or(i64::MAX);
        let drift_us = time
            .0
            .saturating_sub(last_time.0.saturating_add(elapsed_us));
        self.jump_seconds = (drift_us.unsigned_abs() > CLOCK_JUMP.as_secs() * 1_000_000)
            .then_some(drift_us / 1_000_000);
        if self.jump_seconds.is_some() {
            self.steady_since = now;
        }
        now - self.steady_since >= CLOCK_STEADY_TIME
    }
}

/// Runs all maintenance every `archive.cleaning_interval_hours` and when the pace changes, until `stop` is cancelled. Messages
/// that were stored only for delivery are deleted every minute.
pub fn run(
    storage: Arc<dyn Storage>,
    config: ConfigWatch,
    mut pace: PaceWatch,
    changes: AccountChanges,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut upgraded_at = clock::timestamp();
        let mut was_upgraded = false;
        let _ = timeout(PACE_TIMEOUT, pace.changed()).await;
        let mut next_full_run = Instant::now();
        let mut next_words_run = Instant::now();
        // The account at which `delete_delivered` continues; 0 is the beginning.
        let mut cursor = AccountId(0);
        loop {
            let current = config.borrow().clone();
            let allowed = pace.borrow().clone();
            let peers = &changes.sessions.peers;
            let is_upgraded = peers.all_support(FeatureLevel::V0_7);
            was_upgraded |= is_upgraded;
            if !is_upgraded {
                upgraded_at = clock::timestamp();
            }
            let work = async {
                if was_upgraded && !is_upgraded {
                    let recorded = rollback::record(&*storage).await.map(|()| 0);
                    rows_or_warn("recording a member's rollback", recorded);
                }
                // Skip this round if another member is maintaining the database.
                let _turn = match storage.try_maintenance_lock().await {
                    Ok(Some(turn)) => turn,
                    Ok(None) => return 0,
                    Err(error) => {
                        return rows_or_warn("acquiring the maintenance lock", Err(error));
                    }
                };
                forget_words_if_due(&*storage, &mut next_words_run).await;
                let is_full_run = next_full_run <= Instant::now();
                empty_deleted_chats(&*storage, &current, is_full_run).await;
                old_data::correct(&*storage, &current, peers, upgraded_at).await;
                if !is_full_run {
                    return clean_frequent(&*storage, allowed.now, &mut cursor).await;
                }
                let prepared = storage.prepare_ahead(clock::timestamp()).await.map(|()| 0);
                rows_or_warn("creating the partitions for the next weeks", prepared);
                let forgotten = clients::forget(&*storage, &changes, &allowed).await;
                let mut rows = rows_or_warn("deleting the records of unused clients", forgotten);
                rows += clean(&*storage, &current, &allowed, &mut cursor).await;
                let hours = u64::from(current.archive.cleaning_interval_hours);
                next_full_run = Instant::now() + Duration::from_secs(hours * 3_600);
                if rows > 0 {
                    tracing::info!(rows, "deleted expired and over-quota data");
                }
                rows
            };
            tokio::select! {
                _rows = work => {}
                () = stop.cancelled() => return,
            }
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                () = automatic::rules_changed(&mut pace, &allowed) => next_full_run = Instant::now(),
                () = tokio::time::sleep(DELIVERED_INTERVAL) => {}
            }
        }
    })
}

/// Runs each cleanup once, and returns the number of deleted rows. A failed cleanup does not stop the others, and is retried in
/// the next run.
async fn clean(storage: &dyn Storage, config: &Config, pace: &Pace, cursor: &mut AccountId) -> u64 {
    let now = pace.now;
    let mut rows = clean_frequent(storage, now, cursor).await;

    // The users' data, which the audit log records.
    let mut deleted: BTreeMap<&str, u64> = BTreeMap::new();
    let swept = audit::sweep(storage, pace).await;
    deleted.insert(
        "audit_entries",
        rows_or_warn("deleting old audit entries", swept),
    );
    if let Some(now) = now {
        let expired = expire_items(storage, now).await;
        deleted.insert(
            "pubsub_items",
            rows_or_warn("deleting expired pubsub items", expired),
        );
        let swept = sweep_invitations(storage, config, now).await;
        deleted.insert(
            "invitations",
            rows_or_warn("deleting expired invitations", swept),
        );
        let before = now.minus_seconds(IDEMPOTENCY_KEY_SECONDS);
        let swept = until_done(|| storage.idempotency_sweep(before, ROWS_PER_STEP)).await;
        rows += rows_or_warn("deleting expired idempotency keys", swept);
        let before = now.minus_seconds(LOGOUT_SECONDS);
        let swept = until_done(|| storage.client_logouts_sweep(before, ROWS_PER_STEP)).await;
        rows += rows_or_warn("deleting the records of old logouts", swept);
        rows += rows_or_warn("deleting old metrics", expire_metrics(storage, now).await);
    }
    deleted.retain(|_, count| *count > 0);
    if !deleted.is_empty() {
        rows += deleted.values().sum::<u64>();
        let details = json!({ "cause": "age or number", "deleted": deleted });
        automatic::record(storage, None, "records-expired", details).await;
    }

    for host in &config.hosts {
        rows += retain_host(storage, host, pace).await;
    }
    // Sweep last, because the sweep deletes the shared stanzas that no archive refers to after retention.
    rows += rows_or_warn("deleting leftover rows", sweep(storage, now).await);
    let reclaimed = storage.reclaim_space().await.map(|()| 0);
    rows_or_warn("freeing disk space", reclaimed);
    rows
}

/// Removes the words of deleted messages from the search index if the time `due` has come, and sets the next one.
async fn forget_words_if_due(storage: &dyn Storage, due: &mut Instant) {
    if *due > Instant::now() {
        return;
    }
    *due = Instant::now() + WORDS_INTERVAL;
    if let Err(error) = storage.forget_deleted_words(IndexSize::Any).await {
        *due = Instant::now() + WORDS_INTERVAL / 12;
        rows_or_warn("rebuilding the search index", Err(error));
    }
}

/// Removes the messages of deleted chats. Only a full run looks for deletions that are not recorded yet.
async fn empty_deleted_chats(storage: &dyn Storage, config: &Config, is_full_run: bool) {
    if is_full_run {
        let found = deleted_chats::find(storage).await.map(|()| 0);
        rows_or_warn("finding deleted chats", found);
    }
    let emptied = deleted_chats::empty(storage, config).await.map(|()| 0);
    rows_or_warn("removing the messages of deleted chats", emptied);
}

/// Applies retention and quota to a host, and returns the number of deleted messages.
async fn retain_host(storage: &dyn Storage, host: &Host, pace: &Pace) -> u64 {
    let keep = retention::of_host(pace, host);
    let retained = retention::retain_accounts(storage, &host.name, keep).await;
    let mut messages = rows_or_warn("applying retention and quota to account archives", retained);
    let retained = retention::retain_rooms(storage, &host.rooms_domain(), keep, pace.now).await;
    messages += rows_or_warn("applying retention and quota to room archives", retained);
    let retained = retention::retain_reported(storage, &host.name, keep).await;
    messages += rows_or_warn("applying retention to reported messages", retained);

    if messages > 0 {
        let details = json!({
            "cause": "retention or quota",
            "retention_days": pace.limit(&automatic::retention_of(&host.name)),
            "quota_messages": keep.rows_max,
            "messages": messages,
        });
        automatic::record(storage, Some(&host.name), "messages-expired", details).await;
    }
    messages
}

/// Repeats `step` until it deletes nothing, and returns the number of deleted rows.
async fn until_done<F>(mut step: impl FnMut() -> F) -> Result<u64, Error>
where
    F: Future<Output = Result<u64, Error>>,
{
    let mut rows = 0;
    loop {
        match step().await? {
            0 => return Ok(rows),
            deleted => rows += deleted,
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn rows_or_warn(what: &str, result: Result<u64, Error>) -> u64 {
    result.unwrap_or_else(|error| {
        retry::report_if_permanent("maintain the database", &error);
        tracing::warn!(%error, "database maintenance: {what} failed and will be retried");
        0
    })
}

/// The cleanups that run every minute. They delete the delivered messages of accounts without an archive, leftover rows, and
/// expired pubsub subscriptions, which would otherwise take the place of new ones.
async fn clean_frequent(
    storage: &dyn Storage,
    now: Option<Timestamp>,
    cursor: &mut AccountId,
) -> u64 {
    let delivered = delete_delivered(storage, cursor, IDLE_STEPS_PER_ROUND).await;
    let swept = sweep(storage, now).await;
    let ended = match now {
        Some(now) => end_subscriptions(storage, now).await,
        None => Ok(0),
    };
    rows_or_warn("deleting delivered messages", delivered)
        + rows_or_warn("deleting leftover rows", swept)
        + rows_or_warn("deleting expired pubsub subscriptions", ended)
}

/// Deletes delivered messages, starting where the last round stopped. It ends after one pass through all accounts, or after
/// `idle_steps_max` steps that found nothing.
async fn delete_delivered(
    storage: &dyn Storage,
    cursor: &mut AccountId,
    idle_steps_max: u32,
) -> Result<u64, Error> {
    // A round that starts in the middle wraps around once, so that it also reaches the accounts before the cursor.
    let (mut rows, mut idle_steps, mut passed_end) = (0, 0, cursor.0 == 0);
    loop {
        let step = storage.archive_forget_paid(*cursor, ROWS_PER_STEP);
        let step = step.await?;
        rows += step.rows_deleted;
        idle_steps += u32::from(step.rows_deleted == 0);
        *cursor = step.next.unwrap_or(AccountId(0));
        if idle_steps >= idle_steps_max || (step.next.is_none() && passed_end) {
            return Ok(rows);
        }
        passed_end |= step.next.is_none();
        tokio::time::sleep(PAUSE).await;
    }
}

/// Deletes leftover rows, such as the data of removed accounts, rooms and nodes, and old resend keys. Without `now`, the limit is
/// at the epoch, so no key is old enough.
async fn sweep(storage: &dyn Storage, now: Option<Timestamp>) -> Result<u64, Error> {
    let before = now.unwrap_or_default().minus_seconds(RESEND_KEYS_SECONDS);
    until_done(|| storage.sweep(before)).await
}

/// Deletes invitations at least a day after their expiry, because a client that has presented its token in time may still be
/// registering. A used one counts against its inviter's limit for `invitations.valid_hours`, even if it has expired earlier.
async fn sweep_invitations(
    storage: &dyn Storage,
    config: &Config,
    now: Timestamp,
) -> Result<u64, Error> {
    let hours = config.invitations.valid_hours.max(24);
    let before = now.minus_seconds(u64::from(hours) * 3_600);
    let cause = Cause::Rule("the invitation's expiry");
    until_done(|| storage.invitation_sweep(before, ROWS_PER_STEP, cause)).await
}

/// Deletes the stored metrics that are too old for any chart.
async fn expire_metrics(storage: &dyn Storage, now: Timestamp) -> Result<u64, Error> {
    let mut rows = 0;
    for resolution in [FINE, COARSE] {
        let step_seconds = resolution.step_seconds;
        let before = now.minus_seconds((resolution.kept_seconds + step_seconds).into());
        rows +=
            until_done(|| storage.metric_rows_expire(step_seconds, before, ROWS_PER_STEP)).await?;
    }
    Ok(rows)
}

async fn end_subscriptions(storage: &dyn Storage, now: Timestamp) -> Result<u64, Error> {
    until_done(|| storage.pubsub_end_subscriptions(now, SUBSCRIPTIONS_PER_STEP)).await
}

/// Deletes expired pubsub items.
async fn expire_items(storage: &dyn Storage, now: Timestamp) -> Result<u64, Error> {
    let (mut rows, mut after) = (0, 0);
    loop {
        let nodes = storage.pubsub_expiring(after, NODES_PER_STEP).await?;
        let Some(last) = nodes.last() else {
            return Ok(rows);
        };
        after = *last;
        for node in nodes {
            match expire_node_items(storage, node, now).await {
                Ok(deleted) => rows += deleted,
                // A failure on one node must not stop the others.
                Err(error) => {
                    tracing::warn!(%error, node, "cannot delete the expired items of a pubsub node; will retry");
                }
            }
        }
    }
}

async fn expire_node_items(storage: &dyn Storage, node: i64, now: Timestamp) -> Result<u64, Error> {
    until_done(|| {
        storage.pubsub_expire(node, ITEMS_PER_STEP, now, Cause::Rule("pubsub#item_expire"))
    })
    .await
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use eider_storage::{
        ArchiveFilter, Commit, Credentials, Direction, MessageKind, NewMessage, OwnerRow,
        PageRequest, Position, RoomSettings, RowFlags, Watermark,
    };

    use super::*;

    const DAY_US: i64 = 86_400_000_000;

    /// Cleans as if no large deletion waited.
    async fn clean_at(storage: &dyn Storage, config: &Config, now: Option<Timestamp>) -> u64 {
        clean(
            storage,
            config,
            &Pace::configured(config, now),
            &mut AccountId(0),
        )
        .await
    }

    /// Archives one message for each of these days since the epoch.
    async fn archive(storage: &dyn Storage, owner: AccountId, days: std::ops::Range<i64>) {
        let mut commit = Commit::default();
        for day in days {
            commit.rows.push(OwnerRow {
                owner,
                at: Timestamp(day * DAY_US),
                message: commit.messages.len(),
                own_bytes: None,
                peer: "bert@localhost".to_owned(),
                peer_resource: None,
                flags: RowFlags {
                    archived: true,
                    debt: false,
                    outgoing: true,
                },
                kind: MessageKind::Chat,
                acked_up_to: Position(0),
            });
            let bytes = Bytes::from_static(b"<message/>");
            commit.messages.push(NewMessage { bytes, text: None });
        }
        storage.archive_commit(commit).await.unwrap();
    }

    async fn archived(storage: &dyn Storage, owner: AccountId) -> usize {
        let page = PageRequest {
            direction: Direction::Forward,
            anchor: None,
            limit: 5_000,
            bytes_max: u64::MAX,
            count_max: 0,
        };
        storage
            .archive_query(owner, &ArchiveFilter::default(), &page)
            .await
            .unwrap()
            .rows
            .len()
    }

    /// A database with one account, in its own directory.
    pub(super) async fn with_an_account(name: &str) -> (Config, Arc<dyn Storage>, AccountId) {
        let folder = std::env::temp_dir().join(format!("{name}-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        let config = Config {
            data_directory: folder,
            ..Config::default()
        };
        let storage = eider_storage::open(&config.storage_config()).await.unwrap();
        let none = Credentials::default();
        let account = storage.account_create("localhost", "anna", &none, Timestamp(0), &[]);
        let anna = account.await.unwrap();
        (config, storage, anna)
    }

    #[test]
    fn the_clock_is_distrusted_for_an_hour_after_a_jump() {
        let start = Instant::now();
        let mut monitor = ClockMonitor::new(Timestamp(0), start);
        let mut is_steady = |minutes: u64, ahead: i64| {
            let time = Timestamp(minutes as i64 * 60_000_000 + ahead);
            monitor.is_steady(time, start + Duration::from_secs(minutes * 60))
        };
        assert_eq!([59, 60].map(|minutes| is_steady(minutes, 0)), [false, true]);
        assert!(is_steady(61, 1_000_000), "a nudge");
        assert_eq!(
            [62, 121, 122].map(|minutes| is_steady(minutes, 365 * DAY_US)),
            [false, false, true]
        );
        assert_eq!(
            [123, 183].map(|minutes| is_steady(minutes, 0)),
            [false, true]
        );
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn metrics_are_kept_as_long_as_a_chart_can_show_them() {
        let (config, storage, _) = with_an_account("eider-old-metrics").await;
        // Five-minute rows are kept for 2 days, and hourly rows for 30. On day 100, the first row of each pair is too old.
        let row = |(step_seconds, day): (u32, i64)| eider_storage::MetricRow {
            step_seconds,
            at: Timestamp(day * DAY_US),
            member: String::new(),
            seconds: 1,
            content: "{}".to_owned(),
        };
        let rows = [(300, 97), (300, 98), (3_600, 69), (3_600, 70)].map(row);
        storage.metric_rows_put(&rows).await.unwrap();
        let now = Some(Timestamp(100 * DAY_US));
        assert_eq!(clean_at(&*storage, &config, now).await, 2);
        for kept in [&rows[1], &rows[3]] {
            let left = storage.metric_rows(kept.step_seconds, Timestamp(0), 9);
            assert_eq!(left.await.unwrap(), std::slice::from_ref(kept));
        }
        storage.close().await;
        std::fs::remove_dir_all(&config.data_directory).unwrap();
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn retention_and_quota_remove_the_oldest() {
        let (mut config, storage, anna) = with_an_account("eider-upkeep").await;
        archive(&*storage, anna, 1_000..2_000).await;
        let now = Some(Timestamp(2_000 * DAY_US));

        assert_eq!(clean_at(&*storage, &config, now).await, 0);
        assert_eq!(archived(&*storage, anna).await, 1_000);
        config.archive.retention_days = 200;
        clean_at(&*storage, &config, None).await;
        assert_eq!(archived(&*storage, anna).await, 1_000, "what time is it?");
        clean_at(&*storage, &config, now).await;
        assert_eq!(archived(&*storage, anna).await, 200);
        config.hosts[0].archive_retention_days = Some(100);
        clean_at(&*storage, &config, now).await;
        assert_eq!(archived(&*storage, anna).await, 100);
        config.archive.quota_messages = 10;
        clean_at(&*storage, &config, now).await;
        assert_eq!(archived(&*storage, anna).await, 10);
        let settings = RoomSettings {
            config: Bytes::new(),
            subject: Bytes::new(),
            public: false,
            persistent: true,
        };
        let made = storage.room_create(
            "conference.localhost",
            "a",
            &settings,
            "a@x",
            9,
            Timestamp(0),
            &[],
        );
        let room = made.await.unwrap();
        archive(&*storage, room, 1_900..2_000).await;
        clean_at(&*storage, &config, now).await;
        assert_eq!(archived(&*storage, room).await, 10);
        storage.close().await;
        std::fs::remove_dir_all(&config.data_directory).unwrap();
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn imported_history_waits_and_is_counted() {
        let (mut config, storage, anna) = with_an_account("eider-imported").await;
        config.archive.retention_days = 30;
        let now = clock::timestamp();
        for (oldest, waiting) in [(now, 0), (Timestamp(DAY_US), 1)] {
            let held = pace::hold_for_import(&*storage, &config, "localhost", oldest);
            held.await.unwrap();
            let record = pace::Record::read(&*storage, &config).await.unwrap();
            assert_eq!(record.large_deletions().len(), waiting);
        }
        archive(&*storage, anna, 1..6).await;

        let record = pace::Record::read(&*storage, &config).await.unwrap();
        let counts = waiting::count(&*storage, &config, &record).await.unwrap();
        assert_eq!(counts, BTreeMap::from([("messages".to_owned(), 5)]));
        clean(&*storage, &config, &record.pace(), &mut AccountId(0)).await;
        assert_eq!(archived(&*storage, anna).await, 5);

        pace::confirm(&*storage, &config).await.unwrap();
        let record = pace::Record::read(&*storage, &config).await.unwrap();
        clean(&*storage, &config, &record.pace(), &mut AccountId(0)).await;
        assert_eq!(archived(&*storage, anna).await, 0);
        storage.close().await;
        std::fs::remove_dir_all(&config.data_directory).unwrap();
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_room_can_only_shorten_the_retention_of_its_host() {
        let (mut config, storage, _) = with_an_account("eider-room-retention").await;
        let settings = RoomSettings {
            config: Bytes::from_static(br#"{"retention_days":30}"#),
            subject: Bytes::new(),
            public: false,
            persistent: true,
        };
        let created = storage.room_create(
            "conference.localhost",
            "a",
            &settings,
            "a@x",
            9,
            Timestamp(0),
            &[],
        );
        let room = created.await.unwrap();
        archive(&*storage, room, 1_900..2_000).await;
        let now = Some(Timestamp(2_000 * DAY_US));
        for (host_days, now, left) in [(0, None, 100), (0, now, 30), (60, now, 30), (7, now, 7)] {
            config.archive.retention_days = host_days;
            clean_at(&*storage, &config, now).await;
            assert_eq!(archived(&*storage, room).await, left);
        }
        storage.close().await;
        std::fs::remove_dir_all(&config.data_directory).unwrap();
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn unarchived_messages_are_deleted_after_delivery() {
        let (config, storage, anna) = with_an_account("eider-paid").await;
        let mut commit = Commit::default();
        for message in 0..1_200 {
            let bytes = Bytes::from_static(b"<message/>");
            commit.messages.push(NewMessage { bytes, text: None });
            commit.rows.push(OwnerRow {
                owner: anna,
                at: Timestamp(0),
                message,
                own_bytes: None,
                peer: "bert@localhost".to_owned(),
                peer_resource: None,
                flags: RowFlags {
                    archived: false,
                    debt: true,
                    outgoing: false,
                },
                kind: MessageKind::Chat,
                acked_up_to: Position(0),
            });
        }
        storage.archive_commit(commit).await.unwrap();
        let now = Some(Timestamp(2_000 * DAY_US));
        assert_eq!(clean_at(&*storage, &config, now).await, 0);
        let mut commit = Commit::default();
        let got = Watermark {
            acked_up_to: Position(1_199),
            acked_above: Vec::new(),
        };
        commit.watermarks.push((anna, got));
        storage.archive_commit(commit).await.unwrap();
        assert_eq!(
            clean_frequent(&*storage, now, &mut AccountId(0)).await,
            1_199
        );
        let counts = storage.counts(&|_, _| {}).await.unwrap();
        let left = counts.iter().find(|count| count.table == "message");
        assert_eq!(left.unwrap().rows, 1);
        // A later round continues where the previous one stopped.
        let (mut cursor, mut rounds) = (AccountId(0), 0);
        while rounds == 0 || cursor != AccountId(0) {
            assert_eq!(
                delete_delivered(&*storage, &mut cursor, 1).await.unwrap(),
                0
            );
            rounds += 1;
        }
        assert!(rounds <= 2);
        storage.close().await;
        std::fs::remove_dir_all(&config.data_directory).unwrap();
    }
}
