//! Applies the retractions (XEP-0424) that releases before 0.7.0 have stored without removing the text of their messages.
//!
//! No index finds them, so each upgrade reads every account's archive, oldest row first. Repeating a step does no harm.

use std::time::Duration;

use eider_base::retry;
use eider_config::Config;
use eider_core::messages::retraction::apply_stored;
use eider_storage::{
    AccountId, ArchiveFilter, ArchivedRow, Direction, Error, PageRequest, Position, Storage,
};
use tokio::time::{Instant, sleep};

use super::{PAUSE, ROWS_PER_STEP};

/// Its value is [`DONE`], or an account's id and the last position that was handled in it.
const PROGRESS_KEY: &str = "old_retractions";
/// Precedes the name of a host that was not served during the pass. The value is the progress from which its own pass continues.
const POSTPONED_PREFIX: &str = "old_retractions/";
/// Sorts after all keys with that prefix.
const POSTPONED_END: &str = "old_retractions0";
const DONE: &[u8] = b"done";
/// No step starts later in a round, so that other maintenance is not held up.
const ROUND_TIME: Duration = Duration::from_secs(20);
const STEP_BYTES: u64 = 1 << 20;
/// The most retractions in one step, because each searches its chat.
const RETRACTIONS_PER_STEP: u32 = 10;

/// The rows up to a position of an account have been handled, and so have all accounts with a lower id.
type Progress = (AccountId, Position);

const START: Progress = (AccountId(0), Position(0));

fn parse(stored: &[u8]) -> Option<Progress> {
    let (account, position) = std::str::from_utf8(stored).ok()?.split_once(' ')?;
    Some((
        AccountId(account.parse().ok()?),
        Position(position.parse().ok()?),
    ))
}

fn encode((account, position): Progress) -> Vec<u8> {
    format!("{} {}", account.0, position.0).into_bytes()
}

fn postponed_key(host: &str) -> String {
    format!("{POSTPONED_PREFIX}{host}")
}

/// True for a database that no earlier release has used, and otherwise only after all members have been upgraded.
pub(super) async fn is_done(storage: &dyn Storage) -> Result<bool, Error> {
    Ok(storage.meta_get(PROGRESS_KEY).await?.as_deref() == Some(DONE))
}

/// Whether the work is done or under way.
pub(super) async fn has_begun(storage: &dyn Storage) -> Result<bool, Error> {
    Ok(storage.meta_get(PROGRESS_KEY).await?.is_some())
}

/// Sets the work back to its start, also for the postponed hosts.
pub(super) async fn restart(storage: &dyn Storage) -> Result<(), Error> {
    let postponed = storage.meta_between(POSTPONED_PREFIX, POSTPONED_END, u32::MAX);
    for (key, _) in postponed.await? {
        storage.meta_set(&key, &encode(START)).await?;
    }
    storage.meta_set(PROGRESS_KEY, &encode(START)).await
}

/// Continues the work for one round, unless it is done. All members must have been upgraded.
pub(super) async fn apply(storage: &dyn Storage, config: &Config) -> Result<(), Error> {
    let deadline = Instant::now() + ROUND_TIME;
    let stored = storage.meta_get(PROGRESS_KEY).await?.unwrap_or_default();
    if stored != DONE {
        return advance(storage, config, None, &stored, deadline).await;
    }

    let keys = Vec::from_iter(config.hosts.iter().map(|host| postponed_key(&host.name)));
    for (key, stored) in storage.meta_values(&keys).await? {
        let host = key.strip_prefix(POSTPONED_PREFIX);
        advance(storage, config, host, &stored, deadline).await?;
    }
    Ok(())
}

/// Continues the pass over all accounts, or over those of one postponed host, and stores its progress.
async fn advance(
    storage: &dyn Storage,
    config: &Config,
    only_host: Option<&str>,
    stored: &[u8],
    deadline: Instant,
) -> Result<(), Error> {
    let key = only_host.map_or_else(|| PROGRESS_KEY.to_owned(), postponed_key);
    let mut progress = parse(stored).unwrap_or(START);
    let mut outcome = Ok(());
    while outcome.is_ok() && Instant::now() < deadline {
        let Some((owner, host)) = storage.account_from_id(progress.0).await? else {
            tracing::info!(
                host = only_host,
                "applied the retractions that earlier releases have stored"
            );
            return match only_host {
                Some(_) => storage.meta_remove(&key).await.map(drop),
                None => storage.meta_set(&key, DONE).await,
            };
        };
        if owner != progress.0 {
            progress = (owner, Position(0));
        }

        let next_account = (AccountId(owner.0 + 1), Position(0));
        if only_host.is_some_and(|only| only != host) {
            progress = next_account;
            continue;
        }
        // Without the host's settings, it is unknown whether the texts must be kept.
        let Some(settings) = config.host(&host) else {
            storage
                .meta_init(&postponed_key(&host), &encode(progress))
                .await?;
            progress = next_account;
            continue;
        };

        match step(storage, progress, config.keeps_deleted_text(settings)).await {
            Ok(Some(position)) => progress.1 = position,
            Ok(None) => progress = next_account,
            Err(error) if retry::should_retry("apply earlier retractions", &error) => {
                outcome = Err(error)
            }
            // A damaged archive must not stop the others.
            Err(error) => {
                tracing::warn!(%error, %host, id = owner.0, "cannot apply the earlier retractions of an account");
                progress = next_account;
            }
        }
        sleep(PAUSE).await;
    }

    storage.meta_set(&key, &encode(progress)).await?;
    outcome
}

/// Handles an account's next rows. Returns the position after which to continue, or `None` at the end of its archive.
async fn step(
    storage: &dyn Storage,
    (owner, after): Progress,
    keeps_text: bool,
) -> Result<Option<Position>, Error> {
    let (rows, end) = next_rows(storage, owner, after).await?;
    let mut count = 0;
    for row in &rows {
        count += u32::from(apply_stored(storage, owner, row, keeps_text).await?);
        if count == RETRACTIONS_PER_STEP {
            return Ok(Some(row.pos));
        }
    }
    Ok(end)
}

/// The rows after a position in order, including those that are stored only for delivery. Also returns the position up to which
/// none is missing, unless no more follow.
async fn next_rows(
    storage: &dyn Storage,
    owner: AccountId,
    after: Position,
) -> Result<(Vec<ArchivedRow>, Option<Position>), Error> {
    let request = PageRequest {
        direction: Direction::Forward,
        anchor: Some(after),
        limit: ROWS_PER_STEP,
        bytes_max: STEP_BYTES,
        count_max: 0,
    };
    let filter = ArchiveFilter::default();
    let page = storage.archive_query(owner, &filter, &request).await?;
    let archived_end = match page.rows.last() {
        _ if page.complete => None,
        Some(last) => Some(last.pos),
        None => {
            return Err(Error::Unavailable(
                "an archive database is unavailable".into(),
            ));
        }
    };
    let debts = storage
        .archive_debts(owner, after, ROWS_PER_STEP, STEP_BYTES)
        .await?;
    let debts_end = (!debts.complete).then_some(debts.up_to);

    let end = archived_end.into_iter().chain(debts_end).min();
    let mut rows = page.rows;
    rows.extend(debts.rows.into_iter().filter(|row| !row.flags.archived));
    rows.retain(|row| end.is_none_or(|end| row.pos <= end));
    rows.sort_by_key(|row| row.pos);
    Ok((rows, end))
}
