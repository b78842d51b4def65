//! Applies the retractions (XEP-0424) that releases before 0.7.0 have stored without removing the text of their messages.
//!
//! No index finds them, so each account's archive is read once, oldest row first. Repeating a step does no harm.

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
const DONE: &[u8] = b"done";
/// No step starts later in a round, so that other maintenance is not held up.
const ROUND_TIME: Duration = Duration::from_secs(20);
const STEP_BYTES: u64 = 1 << 20;
/// The most retractions in one step, because each searches its chat.
const RETRACTIONS_PER_STEP: u32 = 10;

/// The rows up to a position of an account have been handled, and so have all accounts with a lower id.
type Progress = (AccountId, Position);

fn parse(stored: &[u8]) -> Option<Progress> {
    let (account, position) = std::str::from_utf8(stored).ok()?.split_once(' ')?;
    Some((
        AccountId(account.parse().ok()?),
        Position(position.parse().ok()?),
    ))
}

/// True for a database that no earlier release has used, and otherwise only after all members have been upgraded.
pub(super) async fn is_done(storage: &dyn Storage) -> Result<bool, Error> {
    Ok(storage.meta_get(PROGRESS_KEY).await?.as_deref() == Some(DONE))
}

/// Whether the work is done, or a round has stored its progress.
pub(super) async fn has_begun(storage: &dyn Storage) -> Result<bool, Error> {
    Ok(storage.meta_get(PROGRESS_KEY).await?.is_some())
}

/// Continues the work for one round, unless it is done. All members must have been upgraded.
pub(super) async fn apply(storage: &dyn Storage, config: &Config) -> Result<(), Error> {
    let stored = storage.meta_get(PROGRESS_KEY).await?.unwrap_or_default();
    if stored == DONE {
        return Ok(());
    }

    let mut progress = parse(&stored).unwrap_or((AccountId(0), Position(0)));
    let (began, mut outcome) = (Instant::now(), Ok(()));
    while outcome.is_ok() && began.elapsed() < ROUND_TIME {
        let Some((owner, host)) = storage.account_from_id(progress.0).await? else {
            tracing::info!("applied the retractions that earlier releases have stored");
            return storage.meta_set(PROGRESS_KEY, DONE).await;
        };
        if owner != progress.0 {
            progress = (owner, Position(0));
        }
        // Without the host's settings, it is unknown whether its administrators may lose the texts.
        let settings = config.host(&host);
        let keeps_text = settings.is_none_or(|settings| config.keeps_deleted_text(settings));

        let next_account = (AccountId(owner.0 + 1), Position(0));
        match step(storage, progress, keeps_text).await {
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

    let (owner, position) = progress;
    let value = format!("{} {}", owner.0, position.0);
    storage.meta_set(PROGRESS_KEY, value.as_bytes()).await?;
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
