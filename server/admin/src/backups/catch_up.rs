//! Takes over the destination's records from the [`downtime`] of a server or a cluster, whose database may be an old snapshot.
//!
//! A destination that fails delays the start after a long downtime, but must not prevent it. The server is then *behind*: it
//! serves, keeps its revocations to itself, and tries again. If it finds that it has missed revocations, it applies them and
//! restarts, which also ends the sessions and reloads the rooms and hosts that they concern.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use eider_base::lifecycle::Lifecycle;
use eider_config::{Config, Sources};
use eider_storage::{Error, Storage, Timestamp, identity};
use futures_util::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::downtime::{self, Downtime, RUNNING_INTERVAL};
use super::write::{self, Source};
use super::{TEMPORARY_PREFIX, blocking, cannot, holder, records};
use crate::commands::{Answers, Commands, while_keeper};
use crate::protocol::{Failure, FailureKind};
use crate::revocations::missed;
use crate::{erasure, revocations};

/// The database entry of a server that is behind: the time of the newest revocation that it knew before it began to serve.
const BEHIND_KEY: &str = "backup_revocations_known_until";

const START_TIMEOUT: Duration = Duration::from_secs(10);
/// A server whose backup disk has died in a power cut must come back without its operator.
const HOLD_TIMEOUT: Duration = Duration::from_mins(5);
const RETRY_TIMEOUT: Duration = Duration::from_mins(5);
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// Whether the attempt at this process's start has failed.
static HAS_FAILED: AtomicBool = AtomicBool::new(false);

async fn known_until(storage: &dyn Storage) -> Result<Option<Timestamp>, Error> {
    let stored = storage.meta_get(BEHIND_KEY).await?;
    let bytes = stored.and_then(|bytes| <[u8; 8]>::try_from(&bytes[..]).ok());
    Ok(bytes.map(|bytes| Timestamp(i64::from_be_bytes(bytes))))
}

/// Whether the server has started without the destination's records, and has not read them since.
pub(crate) async fn is_behind(storage: &dyn Storage, config: &Config) -> Result<bool, Error> {
    Ok(config.backup.has_destination() && known_until(storage).await?.is_some())
}

async fn mark_behind(storage: &dyn Storage, config: &Config) -> Result<(), Error> {
    if known_until(storage).await?.is_none() {
        let newest = missed::newest_known(storage, &config.data_directory).await?;
        let bytes = newest.0.to_be_bytes();
        storage.meta_set(BEHIND_KEY, &bytes).await?;
    }
    Ok(())
}

/// Fetches the destination's records from the downtime into the empty `directory`.
async fn fetch(source: &Source<'_>, directory: &Path) -> Result<(), Failure> {
    let destination = write::existing_destination(source.config, source.sources).await?;
    // This fails for a disk that is not mounted, which would seem to have no records.
    holder::destination_doubt(source, &destination).await?;
    let database = identity::id(source.storage).await?;
    let times = Downtime::read(source.storage).await?;
    let fetched = records::fetch_all(&destination, &database, directory, &times).await?;
    for warning in fetched.warnings {
        tracing::warn!("{warning}");
    }
    Ok(())
}

/// Takes over the records in `fetched`. Returns whether the server has been serving without some of the revocations.
async fn take_over(
    storage: &dyn Storage,
    config: &Config,
    fetched: &Path,
) -> Result<bool, Failure> {
    // A running server erases the accounts of new entries by itself.
    erasure::list::merge(storage, fetched).await?;
    let file = fetched.join(revocations::FILE);
    if file.exists() {
        let data = config.data_directory.clone();
        let adopted = blocking(move || revocations::adopt_some(&file, &data, |_| true)).await;
        adopted.map_err(cannot("copy the revocations to the data directory"))?;
    }

    let mut has_missed = false;
    if let Some(known_until) = known_until(storage).await? {
        let applied = missed::apply(storage, config, fetched, known_until).await;
        let failed = |error| cannot("apply the revocations")(io::Error::other(error));
        has_missed = applied.map_err(failed)?;
    } else if config.cluster.is_on() {
        // Once the database counts as caught up, other members no longer read these records from the destination.
        revocations::apply_at_start(storage, config).await?;
    }
    if has_missed {
        missed::restart_members(storage, config).await?;
    }
    downtime::caught_up(storage).await?;
    storage.meta_remove(BEHIND_KEY).await?;
    Ok(has_missed)
}

/// Does [`fetch`] within the time limit, and then [`take_over`].
async fn attempt(
    storage: &dyn Storage,
    config: &Config,
    sources: Option<&Sources>,
    limit: Duration,
) -> Result<bool, Failure> {
    let source = Source {
        storage,
        config,
        files: None,
        sources,
    };
    let name = format!("{TEMPORARY_PREFIX}fetched");
    let directory = config.data_directory.join(name);
    let _ = tokio::fs::remove_dir_all(&directory).await;
    let created = tokio::fs::create_dir(&directory).await;
    created.map_err(cannot(format_args!("create {}", directory.display())))?;

    let result = match timeout(limit, Box::pin(fetch(&source, &directory))).await {
        Ok(Ok(())) => Box::pin(take_over(storage, config, &directory)).await,
        Ok(Err(failure)) => Err(failure),
        Err(_) => Err(Failure::new(FailureKind::Failed, "it does not answer")),
    };
    let _ = tokio::fs::remove_dir_all(&directory).await;
    result
}

/// Makes one attempt, or after a long downtime repeats it for [`HOLD_TIMEOUT`].
async fn hold_start(
    storage: &dyn Storage,
    config: &Config,
    lifecycle: &Lifecycle,
) -> Result<(), Failure> {
    let deadline = Instant::now() + HOLD_TIMEOUT;
    let mut pause = FIRST_PAUSE;
    loop {
        let Err(failure) = attempt(storage, config, None, START_TIMEOUT).await else {
            return Ok(());
        };
        if Instant::now() >= deadline || !Downtime::read(storage).await?.is_long() {
            return Err(failure);
        }

        if pause == FIRST_PAUSE {
            let phase = "waiting up to 5 minutes for the backup destination, in case the database is an old snapshot";
            tracing::warn!(problem = failure.what, "{phase}");
            lifecycle.begin(phase.to_owned());
        }
        let stop = lifecycle.soft_stop();
        if stop.run_until_cancelled(sleep(pause)).await.is_none() {
            return Err(failure);
        }
        pause = PAUSE_MAX.min(pause * 2);
    }
}

/// Reads the destination before the server applies its revocations and accepts logins.
pub async fn at_start(storage: &dyn Storage, config: &Config, lifecycle: &Lifecycle) {
    downtime::started();
    if !config.backup.has_destination() {
        return;
    }
    let Err(failure) = Box::pin(hold_start(storage, config, lifecycle)).await else {
        return;
    };
    tracing::warn!(
        problem = failure.what,
        "cannot read the erasures and revocations beside the backups; trying again until that works"
    );
    HAS_FAILED.store(true, Ordering::Relaxed);
    if let Err(error) = mark_behind(storage, config).await {
        tracing::warn!(%error, "cannot record that the revocations beside the backups are unread");
    }
}

/// Repeats a failed first attempt until it succeeds, or this future is dropped.
pub fn run(answers: watch::Receiver<Answers>) -> BoxFuture<'static, ()> {
    Box::pin(while_keeper(answers, keep_trying))
}

async fn keep_trying(commands: Arc<Commands>) {
    let storage = &*commands.storage;
    // The server may also be behind from an earlier run, and get its destination back by a reload.
    if HAS_FAILED.load(Ordering::Relaxed) || !matches!(known_until(storage).await, Ok(None)) {
        retry(&commands).await;
    }

    // A member that starts later can fail too.
    while commands.config.get().cluster.is_on() {
        sleep(RUNNING_INTERVAL).await;
        let config = commands.config.get();
        if matches!(is_behind(storage, &config).await, Ok(true)) {
            retry(&commands).await;
        }
    }
}

async fn retry(commands: &Commands) {
    let (Some(live), storage) = (&commands.live, &*commands.storage) else {
        return;
    };
    let mut pause = FIRST_PAUSE;
    let has_missed = loop {
        sleep(pause).await;
        pause = PAUSE_MAX.min(pause * 2);
        let config = commands.config.get();
        if !config.backup.has_destination() || mark_behind(storage, &config).await.is_err() {
            continue;
        }
        let sources = Some(live.reloader.sources());
        match attempt(storage, &config, sources, RETRY_TIMEOUT).await {
            Ok(has_missed) => break has_missed,
            Err(failure) => tracing::debug!(%failure, "cannot read the records beside the backups"),
        }
    };
    tracing::info!("read the erasures and revocations beside the backups");
    if has_missed {
        missed::restart(&live.lifecycle);
    }
}
