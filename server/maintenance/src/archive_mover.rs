//! Keeps the archive databases in line with the configuration, watches them, and moves messages on the keeper.

use std::sync::Arc;
use std::time::Duration;

use eider_base::clock;
use eider_base::metrics::Metrics;
use eider_config::ConfigWatch;
use eider_storage::{ArchiveDatabaseStatus, ArchiveDatabases, ArchiveMover, Storage, Timestamp};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

/// The interval between checks, and the mover's pause when nothing is due.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The interval between counts for the metrics, and between warnings.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);
const DAY_US: i64 = 86_400_000_000;

/// Returns whether this member should move messages: it is the keeper.
pub type MayMove = Box<dyn Fn() -> bool + Send + Sync>;

/// Returns whether all members have the archive database with this name in their configuration.
pub type IsShared = Box<dyn Fn(&str) -> bool + Send + Sync>;

/// Runs on every member until it is dropped.
pub fn run(
    storage: Arc<dyn Storage>,
    config: ConfigWatch,
    metrics: Arc<Metrics>,
    may_move: MayMove,
    is_shared: IsShared,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        if let Some(databases) = storage.archive_databases() {
            tokio::join!(
                watch(databases, config.clone(), &metrics, &may_move),
                move_messages(databases, config, &metrics, &may_move, &is_shared)
            );
        }
    })
}

/// The results of the last check and of the last count.
#[derive(Default)]
struct CheckResults {
    /// Whether each database is usable, which every member checks.
    checked: Vec<ArchiveDatabaseStatus>,
    /// Each database's size and pending work. Only the keeper counts, so this is empty on other members.
    counted: Vec<ArchiveDatabaseStatus>,
}

impl CheckResults {
    fn measure(&self, metrics: &Metrics) {
        for status in &self.checked {
            metrics
                .archive_database_up
                .set(&[&status.name], f64::from(status.problem.is_none()));
        }
        for status in &self.counted {
            metrics
                .archive_database_pending
                .set(&[&status.name], status.moving as f64);
            if let Some(bytes) = status.size_bytes {
                metrics
                    .archive_database_size_bytes
                    .set(&[&status.name], bytes as f64);
            }
        }
    }

    fn update(&mut self, checked: Vec<ArchiveDatabaseStatus>) {
        for status in &checked {
            let had_problem = self
                .checked
                .iter()
                .any(|old| old.name == status.name && old.problem.is_some());
            match (&status.problem, had_problem) {
                (Some(problem), false) => {
                    tracing::warn!(
                        "the archive database {} is unusable: {problem}",
                        status.name
                    )
                }
                (None, true) => {
                    tracing::info!("the archive database {} is usable again", status.name)
                }
                _ => {}
            }
        }
        self.counted
            .retain(|old| checked.iter().any(|status| status.name == old.name));
        self.checked = checked;
    }
}

async fn watch(
    databases: &ArchiveDatabases,
    mut config: ConfigWatch,
    metrics: &Metrics,
    may_move: &MayMove,
) {
    let results = Arc::<Mutex<CheckResults>>::default();
    let for_scrapes = results.clone();
    metrics.on_scrape(move |metrics| for_scrapes.lock().measure(metrics));
    let mut next_count = Instant::now();
    loop {
        let archives = config.borrow_and_update().storage.archive_urls();
        if let Err(error) = databases.configure(&archives) {
            tracing::warn!(%error, "cannot apply storage.archives");
        }
        // A failure of the main database is reported elsewhere.
        if let Ok(checked) = databases.check().await {
            results.lock().update(checked);
        }
        let is_used = !archives.is_empty() || !results.lock().checked.is_empty();
        if is_used && next_count <= Instant::now() {
            let counted = if may_move() {
                databases.list().await.unwrap_or_default()
            } else {
                Vec::new()
            };
            results.lock().counted = counted;
            next_count = Instant::now() + REPORT_INTERVAL;
        }
        // Without archive databases, this only notices that another member has one.
        let interval = if is_used {
            POLL_INTERVAL
        } else {
            10 * REPORT_INTERVAL
        };
        if let Ok(Err(_)) = tokio::time::timeout(interval, config.changed()).await {
            return;
        }
    }
}

async fn move_messages(
    databases: &ArchiveDatabases,
    mut config: ConfigWatch,
    metrics: &Metrics,
    may_move: &MayMove,
    is_shared: &IsShared,
) {
    let (mut mover, mut next_warning) = (ArchiveMover::new(databases), Instant::now());
    loop {
        let current = config.borrow_and_update().clone();
        let storage = &current.storage;
        if storage.archives.is_empty() {
            if config.changed().await.is_err() {
                return;
            }
            continue;
        }
        if !may_move() {
            sleep(POLL_INTERVAL).await;
            continue;
        }
        let names = storage.archives.iter().map(|one| one.name.clone());
        let unshared: Vec<String> = names.filter(|name| !is_shared(name)).collect();
        for name in unshared
            .iter()
            .filter(|name| !mover.withheld.contains(name))
        {
            tracing::info!(
                "the archive database {name} gets no messages until every member has it; run `eider reload` on each"
            );
        }
        mover.withheld = unshared;

        // Older messages are moved. It is rounded down to a day, because each new value makes the mover examine all archives.
        let before = Timestamp(
            (clock::timestamp().0 / DAY_US - i64::from(storage.move_after_days)) * DAY_US,
        );
        // How long the originals are kept after they have been copied.
        let grace = Duration::from_secs(u64::from(storage.move_grace_hours) * 3_600);
        let began = Instant::now();
        let (more, failure) = match mover.step(before, grace).await {
            Ok(step) => {
                metrics.archive_copied_messages.inc_by(step.rows);
                (step.more, step.failure)
            }
            Err(error) => (false, Some(error)),
        };
        if let Some(error) = failure.filter(|_| next_warning <= began) {
            tracing::warn!(%error, "cannot move some archived messages; will retry");
            next_warning = began + REPORT_INTERVAL;
        }
        // The mover works half of the time, so it slows down when the databases are busy.
        sleep(if more {
            began.elapsed().min(POLL_INTERVAL)
        } else {
            POLL_INTERVAL
        })
        .await;
    }
}
