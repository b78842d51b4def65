//! Maintenance of uploaded files. It registers files that clients uploaded directly to a bucket, and deletes expired files. It
//! leaves files without a row and rows without a file alone, because the other half may return (see `operations/stores.rs`).
//!
//! An upload slot's row is created before its file is uploaded. An *arrival* is a file that a client has put in the bucket under
//! a temporary key. To register, or *finalise*, it is to copy it to its final key and mark its row as stored. `now` is the time
//! of the [pace](super::pace). If it is `None`, nothing is deleted by age.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_base::{clock, retry};
use eider_config::{Config, ConfigWatch};
use eider_core::automatic;
use eider_core::automatic::PaceWatch;
use eider_storage::{Cause, Storage, Timestamp};
use eider_uploads::store;
use eider_uploads::store::direct_uploads::Slot;
use eider_uploads::store::{
    Backend, BlobStore, Bucket, Claim, Files, Folder, Permit, Refusal, direct_uploads,
};
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use serde_json::json;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::PAUSE;

/// How often expired files are deleted. It is short, so that the files of a removed account disappear soon.
const INTERVAL: Duration = Duration::from_secs(10);
/// How often a batch of a directory is searched for partial files. A batch has the ids that begin with the same two hex digits.
const SEARCH_INTERVAL: Duration = Duration::from_secs(60);
/// How often the deleted files that open reports keep are checked again.
const REPORTED_INTERVAL: Duration = Duration::from_secs(45);
/// The passes within this time share one entry in the audit log, so that they do not push others out.
const AUDIT_INTERVAL: Duration = Duration::from_secs(3_600);
/// An arrival without a valid slot is cleared away after this time, in which any other server that knows it has finalised it.
const ARRIVAL_WAIT: Duration = Duration::from_secs(25);
/// Direct uploads that are registered concurrently.
const ARRIVALS_AT_ONCE: usize = 8;
/// Files deleted before the database is updated.
const FILES_PER_STEP: u32 = 100;
/// Files that cannot be deleted, after which a pass is abandoned.
const STUCK_FILES_MAX: usize = 1_000;
/// The time that a pass may spend on failed deletions, because each may wait for a timeout.
const STUCK_TIME_MAX: Duration = Duration::from_secs(30);
/// Consecutive passes with a failed deletion that raise an alert.
const STUCK_PASSES: u32 = 6;
/// Old slots that are looked up in the bucket in one step.
const SLOTS_PER_STEP: u32 = 100;
/// Failed lookups after which a step is abandoned, because the bucket is probably down and each lookup may wait for a timeout.
const FAILED_LOOKUPS_MAX: usize = 10;
/// How long the row of a deleted file is kept, because it still counts towards the daily upload limit.
const DAY_SECONDS: u64 = 24 * 60 * 60;

/// Why files could not be deleted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Storage(#[from] eider_storage::Error),
    #[error(transparent)]
    Store(#[from] std::io::Error),
    #[error(transparent)]
    Arrival(#[from] store::Error),
    #[error("cannot delete the file {id} in {place}: {error}")]
    Stuck {
        id: String,
        place: String,
        error: std::io::Error,
    },
}

/// Registers and deletes files in small steps until `stop` is cancelled.
pub fn run(
    storage: Arc<dyn Storage>,
    files: Arc<Files>,
    config: ConfigWatch,
    pace: PaceWatch,
    metrics: Arc<Metrics>,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut state = State::new();
        let is_held = state.is_held.clone();
        metrics.on_scrape(move |metrics| {
            if let Some(is_held) = *is_held.lock() {
                metrics.upload_store_held.set(&[], f64::from(is_held));
            }
        });

        loop {
            let current = config.borrow().clone();
            let now = pace.borrow().now;
            tokio::select! {
                () = state.pass(&*storage, &files, &current, now) => {}
                () = stop.cancelled() => return,
            }
            tokio::select! {
                () = tokio::time::sleep(INTERVAL) => {}
                () = stop.cancelled() => return,
            }
        }
    })
}

/// What one pass leaves for the next.
struct State {
    claim: Claim,
    /// Whether this database holds the store; `None` until that is known.
    is_held: Arc<Mutex<Option<bool>>>,
    /// The arrivals without a valid slot, and when each was first seen.
    invalid_arrivals: HashMap<String, Instant>,
    /// Whether the last `settle_old_slots` succeeded.
    is_settled: bool,
    stuck_passes: u32,
    /// The next batch to search for partial files.
    batch: u8,
    searched_at: Instant,
    /// The deleted files that open reports keep, and when this was last emptied.
    reported: HashSet<String>,
    reported_at: Instant,
    /// The deleted files that the audit log does not have yet, and the time of its last entry.
    unrecorded: usize,
    recorded_at: Option<Instant>,
}

impl State {
    fn new() -> State {
        State {
            claim: Claim::default(),
            is_held: Arc::default(),
            invalid_arrivals: HashMap::new(),
            is_settled: false,
            stuck_passes: 0,
            batch: 0,
            searched_at: Instant::now(),
            reported: HashSet::new(),
            reported_at: Instant::now(),
            unrecorded: 0,
            recorded_at: None,
        }
    }

    async fn pass(
        &mut self,
        storage: &dyn Storage,
        files: &Files,
        config: &Config,
        now: Option<Timestamp>,
    ) {
        let Some(store) = files.store() else { return };
        // The health check reports a database that fails.
        if storage.ping().await.is_err() {
            return;
        }
        if let Backend::Bucket(bucket) = store.backend() {
            let registered = self.register_direct_uploads(storage, bucket, config).await;
            log_result("registering direct uploads", registered.map(|()| 0));
        }

        // Without a permit, the rows stay too, so that their files are deleted after an adoption.
        let permit = self.permit(storage, files).await;
        let now = if permit.is_some() { now } else { None };
        if let Some(permit) = &permit {
            self.remove_and_record(storage, permit, now).await;
            let removed = self.remove_invalid_arrivals(storage, permit).await;
            self.unrecorded += removed.as_ref().copied().unwrap_or(0);
            log_result("deleting direct uploads without a valid slot", removed);
        }
        // No slot is deleted without `now`, so more passes would only look up the same ones.
        if now.is_some() || !self.is_settled {
            let settled = settle_old_slots(storage, store, config, now).await;
            self.is_settled = settled.is_ok();
            log_result("settling old upload slots", settled.map(|()| 0));
        }
        if let (Some(permit), Some(now)) = (&permit, now)
            && self.searched_at.elapsed() >= SEARCH_INTERVAL
        {
            let removed = remove_partial(permit, self.batch, now).await;
            log_result("deleting partial uploads", removed);
            self.batch = self.batch.wrapping_add(1);
            self.searched_at = Instant::now();
        }
    }

    async fn remove_and_record(
        &mut self,
        storage: &dyn Storage,
        permit: &Permit<'_>,
        now: Option<Timestamp>,
    ) {
        if self.reported_at.elapsed() >= REPORTED_INTERVAL {
            self.reported.clear();
            self.reported_at = Instant::now();
        }
        let removed = remove_unreported(storage, permit, now, &mut self.reported).await;
        if let Ok(files) = &removed {
            self.unrecorded += files;
        }
        report_removal(removed, &mut self.stuck_passes);

        let is_due = self
            .recorded_at
            .is_none_or(|at| at.elapsed() >= AUDIT_INTERVAL);
        if self.unrecorded > 0 && is_due {
            let details = json!({ "cause": "expired, evicted or deleted on request", "files": self.unrecorded });
            automatic::record(storage, None, "files-deleted", details).await;
            self.unrecorded = 0;
            self.recorded_at = Some(Instant::now());
        }
    }

    /// Renews the claim on the store, and reports if another database holds it.
    async fn permit<'a>(&mut self, storage: &dyn Storage, files: &'a Files) -> Option<Permit<'a>> {
        match files.hold(storage, &mut self.claim).await {
            Ok(permit) => {
                let was_held = self.is_held.lock().replace(true);
                if was_held == Some(false) {
                    tracing::info!("this database now holds the upload store");
                    let details = json!({ "cause": "an adoption, or the end of another claim" });
                    automatic::record(storage, None, "uploads-claimed", details).await;
                }
                Some(permit)
            }
            Err(store::Error::NotHolder(why)) => {
                if self.is_held.lock().replace(false) != Some(false) {
                    tracing::warn!(
                        "no uploaded files are deleted, because {why}; {}",
                        advice(&why)
                    );
                }
                None
            }
            Err(error) => {
                log_result("checking who holds the upload store", Err(error.into()));
                None
            }
        }
    }

    /// Registers direct uploads that nobody has downloaded yet, so that they count towards their accounts' quotas.
    async fn register_direct_uploads(
        &mut self,
        storage: &dyn Storage,
        bucket: &Bucket,
        config: &Config,
    ) -> Result<(), Error> {
        let earlier = std::mem::take(&mut self.invalid_arrivals);
        let arrivals = stream::iter(bucket.arrivals().await?);
        let registrations = arrivals.map(|id: String| async move {
            let slot = direct_uploads::finalize(bucket, storage, &id, config).await;
            (id, slot)
        });
        let mut registrations = std::pin::pin!(registrations.buffer_unordered(ARRIVALS_AT_ONCE));
        let mut result = Ok(());
        // One failure must not stop the others.
        while let Some((id, slot)) = registrations.next().await {
            match slot {
                Ok(Slot::Valid) => {}
                Ok(Slot::Invalid) => {
                    let since = earlier.get(&id).copied().unwrap_or_else(Instant::now);
                    self.invalid_arrivals.insert(id, since);
                }
                Err(error) => result = Err(Error::from(error)),
            }
        }
        result
    }

    /// Deletes what clients have uploaded after their slot had expired or their account was removed. A file whose slot the
    /// database never had, as after a restore, moves to its final key, where it counts as unknown and a newer backup finds it.
    async fn remove_invalid_arrivals(
        &self,
        storage: &dyn Storage,
        permit: &Permit<'_>,
    ) -> Result<usize, Error> {
        let Backend::Bucket(bucket) = permit.store().backend() else {
            return Ok(0);
        };
        let mut removed = 0;
        for (id, since) in &self.invalid_arrivals {
            if since.elapsed() < ARRIVAL_WAIT {
                continue;
            }
            if storage.upload_get(id).await?.is_some() || storage.upload_is_withdrawn(id).await? {
                // An interrupted finalisation may have copied the file to its final key.
                bucket.remove(id).await?;
                removed += 1;
            } else if bucket.finalised(id).await?.is_none()
                && let Some(arrival) = bucket.arrival(id).await?
            {
                bucket.promote(id, arrival.size).await?;
            }
            bucket.delete_arrival(id).await?;
        }
        Ok(removed)
    }
}

fn advice(refusal: &Refusal) -> &'static str {
    match refusal {
        Refusal::Elsewhere(_) => "if this database replaces that one, run `eider storage adopt`",
        Refusal::Claimed => {
            "after a failover or a restore, the wait ends by itself: that claim expires in three minutes, \
             unless another server renews it"
        }
    }
}

/// Logs the result of `remove_expired`, and raises an alert if deletions keep failing.
fn report_removal(result: Result<usize, Error>, stuck_passes: &mut u32) {
    let is_stuck = matches!(result, Err(Error::Stuck { .. }));
    *stuck_passes = if is_stuck { *stuck_passes + 1 } else { 0 };
    match result {
        Err(error) if *stuck_passes >= STUCK_PASSES => {
            retry::report_permanent("delete an expired upload", &error);
        }
        result => log_result("deleting expired uploads", result),
    }
}

fn log_result(what: &str, result: Result<usize, Error>) {
    match result {
        Ok(0) => {}
        Ok(files) => tracing::info!(files, "{what}"),
        Err(error) => tracing::warn!(%error, "{what} failed and will be retried"),
    }
}

/// Deletes the rows that have no stored file and are over a day old, if the clock is trusted. A slot whose file is in the bucket
/// is finalised instead: after a restore of the database, the file can be at its final key, where it is not listed as an arrival.
/// A slot whose lookup fails is kept for the next step.
async fn settle_old_slots(
    storage: &dyn Storage,
    store: &dyn BlobStore,
    config: &Config,
    now: Option<Timestamp>,
) -> Result<(), Error> {
    let time = now.unwrap_or_else(clock::timestamp);
    let mut before = time.minus_seconds(DAY_SECONDS);
    let mut failed: Vec<String> = Vec::new();
    let mut result: Result<(), Error> = Ok(());
    if let Backend::Bucket(bucket) = store.backend() {
        let slots = storage
            .upload_unfinished(before, time, SLOTS_PER_STEP)
            .await?;
        for (id, _) in &slots {
            if let Err(error) = direct_uploads::finalize(bucket, storage, id, config).await {
                failed.push(id.clone());
                result = Err(error.into());
            }
            if failed.len() == FAILED_LOOKUPS_MAX {
                return result;
            }
        }
        // After a full step, later slots have not been looked up yet, so only the rows before the last slot may be deleted.
        if let Some((_, made_at)) = slots.get(SLOTS_PER_STEP as usize - 1) {
            before = *made_at;
        }
    }
    if now.is_some() {
        storage.upload_delete_old(before, &failed).await?;
        storage.upload_forget_withdrawn(before).await?;
    }
    result
}

/// Deletes files that were evicted or whose account was removed, and expired files if the clock is trusted. A file that
/// cannot be deleted is skipped, and reported at the end.
pub async fn remove_expired(
    storage: &dyn Storage,
    permit: &Permit<'_>,
    now: Option<Timestamp>,
) -> Result<usize, Error> {
    remove_unreported(storage, permit, now, &mut HashSet::new()).await
}

/// Does the work of [`remove_expired`]. It skips the files in `reported`, and adds those that an open report keeps.
async fn remove_unreported(
    storage: &dyn Storage,
    permit: &Permit<'_>,
    now: Option<Timestamp>,
    reported: &mut HashSet<String>,
) -> Result<usize, Error> {
    let store = permit.store();
    let now = now.unwrap_or_default();
    let (mut files, mut failure) = (0, None);
    let (mut stuck, mut stuck_time) = (HashSet::new(), Duration::ZERO);
    while stuck.len() < STUCK_FILES_MAX && stuck_time < STUCK_TIME_MAX {
        let limit = FILES_PER_STEP + (stuck.len() + reported.len()) as u32;
        let mut ended = storage.upload_ended(now, limit).await?;
        ended.retain(|id| !stuck.contains(id) && !reported.contains(id));
        if ended.is_empty() {
            break;
        }

        let mut removed = Vec::new();
        for id in ended {
            if storage.upload_is_reported(&id).await? {
                reported.insert(id);
                continue;
            }
            let began = Instant::now();
            let Err(error) = store.remove(&id).await else {
                removed.push(id);
                continue;
            };
            stuck.insert(id.clone());
            let place = store.place();
            failure = Some(Error::Stuck { id, place, error });
            stuck_time += began.elapsed();
            if stuck_time >= STUCK_TIME_MAX {
                break;
            }
        }
        if !removed.is_empty() {
            storage.upload_removed(&removed, Cause::Consequence).await?;
        }
        files += removed.len();
        tokio::time::sleep(PAUSE).await;
    }
    failure.map_or(Ok(files), Err)
}

/// Deletes the partial files that a crash has left in one batch of a directory.
async fn remove_partial(permit: &Permit<'_>, batch: u8, now: Timestamp) -> Result<usize, Error> {
    let Backend::Directory(folder) = permit.store().backend() else {
        return Ok(0);
    };
    let prefix = format!("{batch:02x}");
    // An upload in progress has been written to more recently.
    let day_before = now.minus_seconds(DAY_SECONDS).to_system();

    let mut removed = 0;
    for (name, written) in folder.list(&prefix).await? {
        if Folder::is_partial(&name) && written < day_before {
            folder.remove(&name).await?;
            removed += 1;
        }
    }
    Ok(removed)
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::net::SocketAddr;

    use axum::Router;
    use axum::http::{StatusCode, Uri};
    use eider_config::Secret;
    use eider_storage::{AccountId, Upload, UploadLimits, UploadPurpose};
    use tokio::net::TcpListener;

    use super::super::tests::with_an_account;
    use super::*;

    const LIMITS: UploadLimits = UploadLimits {
        per_day: 9,
        bytes_max: 9,
        lasting_bytes_max: 9,
        host_bytes_max: None,
        evicts: true,
    };

    fn slot(account: AccountId, id: &str, made_at: Timestamp, expires_at: Timestamp) -> Upload {
        Upload {
            id: id.to_owned(),
            account,
            host: "localhost".to_owned(),
            name: "a".to_owned(),
            content_type: None,
            size: 1,
            purpose: UploadPurpose::Message,
            made_at,
            stored_at: None,
            expires_at,
            is_interrupted: false,
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn expired_and_partial_files_are_deleted_but_unknown_and_missing_ones_stay() {
        let (config, storage, anna) = with_an_account("eider-files").await;
        let path = config.data_directory.join("uploads");
        let folder = Folder::new(path.clone());
        let at = |hours: i64| Timestamp(hours * 3_600_000_000);
        // A complete upload, an expired one, one without its file, one in progress, and two without a row.
        for (id, stored_at, expires_at) in [
            ("aa1", at(1), at(99)),
            ("aa2", at(1), at(9)),
            ("aa3", at(1), at(99)),
            ("aa4", at(30), at(99)),
        ] {
            let upload = slot(anna, id, at(1), expires_at);
            storage.upload_reserve(&upload, LIMITS).await.unwrap();
            let stored = storage.upload_store(id, None, 9, stored_at).await;
            assert!(stored.unwrap());
        }
        let files = ["aa1", "aa2", "aa5", "aa6", "aa5.0.part"];
        for id in files {
            let mut file = folder.begin(id, 0).await.unwrap();
            file.sync().await.unwrap();
            file.persist().await.unwrap();
        }
        for id in ["aa1", "aa5", "aa5.0.part"] {
            let file = File::options().write(true).open(path.join("aa").join(id));
            file.unwrap().set_modified(at(1).to_system()).unwrap();
        }
        let (s, store) = (&*storage, &folder);
        let files = Files::of(&config).unwrap();
        let permit = files.permit(s).await.unwrap();
        assert_eq!(
            remove_expired(s, &permit, None).await.unwrap(),
            0,
            "what time is it?"
        );
        assert_eq!(remove_expired(s, &permit, Some(at(30))).await.unwrap(), 1);
        assert_eq!(remove_partial(&permit, 0xab, at(30)).await.unwrap(), 0);
        assert_eq!(remove_partial(&permit, 0xaa, at(2)).await.unwrap(), 0);
        assert_eq!(remove_partial(&permit, 0xaa, at(30)).await.unwrap(), 1);
        let mut left = folder.list("aa").await.unwrap();
        left.sort();
        let left: Vec<_> = left.iter().map(|(id, _)| id.as_str()).collect();
        assert_eq!(left, ["aa1", "aa5", "aa6"]);
        settle_old_slots(s, store, &config, None).await.unwrap();
        assert_eq!(storage.upload_ids("aa").await.unwrap().len(), 4);
        settle_old_slots(s, store, &config, Some(at(30)))
            .await
            .unwrap();
        let mut rows = storage.upload_ids("aa").await.unwrap();
        rows.sort();
        assert_eq!(
            rows,
            [
                ("aa1".to_owned(), Some(at(1))),
                ("aa3".to_owned(), Some(at(1))),
                ("aa4".to_owned(), Some(at(30)))
            ]
        );
        storage.close().await;
        std::fs::remove_dir_all(&config.data_directory).unwrap();
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_file_that_cannot_be_deleted_holds_up_no_other_and_raises_an_alert() {
        let (config, storage, anna) = with_an_account("eider-stuck-files").await;
        let path = config.data_directory.join("uploads");
        let files = Files::of(&config).unwrap();
        let permit = files.permit(&*storage).await.unwrap();
        for (id, expires_at) in [("aa1", 2), ("aa2", 3)] {
            let upload = slot(anna, id, Timestamp(1), Timestamp(expires_at));
            storage.upload_reserve(&upload, LIMITS).await.unwrap();
            let stored = storage.upload_store(id, None, 9, Timestamp(1)).await;
            assert!(stored.unwrap());
        }
        // Not even root can unlink a directory.
        std::fs::create_dir_all(path.join("aa/aa1")).unwrap();
        std::fs::write(path.join("aa/aa2"), "x").unwrap();

        let (now, mut passes) = (Timestamp(9), 0);
        for _ in 0..STUCK_PASSES {
            let removed = remove_expired(&*storage, &permit, Some(now)).await;
            assert!(matches!(&removed, Err(Error::Stuck { id, .. }) if id == "aa1"));
            report_removal(removed, &mut passes);
        }
        assert!(!path.join("aa/aa2").exists());
        assert_eq!(storage.upload_ended(now, 9).await.unwrap(), ["aa1"]);
        let metrics = eider_base::metrics::Metrics::new().render();
        assert!(metrics.contains("delete an expired upload"), "{metrics}");
        storage.close().await;
        std::fs::remove_dir_all(&config.data_directory).unwrap();
    }

    /// An empty bucket that refuses all requests for the file `id`.
    async fn bucket_refusing(id: &'static str) -> Bucket {
        let addresses: Vec<SocketAddr> = (32_700..32_768)
            .map(|port| SocketAddr::from(([127, 0, 0, 1], port)))
            .collect();
        let listener = TcpListener::bind(addresses.as_slice()).await.unwrap();
        let settings = eider_config::Bucket {
            endpoint: Some(format!("http://{}", listener.local_addr().unwrap())),
            access_key: Some(Secret::new("key")),
            secret_key: Some(Secret::new("key")),
            ..eider_config::Bucket::default()
        };
        let router: Router = Router::new().fallback(move |url: Uri| {
            std::future::ready(if url.path().ends_with(id) {
                StatusCode::FORBIDDEN
            } else {
                StatusCode::NOT_FOUND
            })
        });
        tokio::spawn(async move { axum::serve(listener, router).await });
        Bucket::new("files", &settings)
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_failed_lookup_keeps_only_its_own_slot() {
        let (config, storage, anna) = with_an_account("eider-old-slots").await;
        let now = clock::timestamp();
        for (id, days) in [("aa1", 4), ("aa2", 3), ("aa3", 2)] {
            let made_at = now.minus_seconds(days * DAY_SECONDS);
            let upload = slot(anna, id, made_at, Timestamp(i64::MAX));
            storage.upload_reserve(&upload, LIMITS).await.unwrap();
        }
        let bucket = bucket_refusing("aa2").await;
        let settled = settle_old_slots(&*storage, &bucket, &config, Some(now)).await;
        assert!(matches!(settled, Err(Error::Arrival(_))), "{settled:?}");
        let rows = storage.upload_ids("aa").await.unwrap();
        assert_eq!(rows, [("aa2".to_owned(), None)]);
        storage.close().await;
        std::fs::remove_dir_all(&config.data_directory).unwrap();
    }
}
