//! Removes a failed member once a new one has taken its place, so that a replaced machine raises no lasting alert.
//!
//! Each new member marks at most one failed member in the Raft store. A member that nobody has replaced stays, and is reported.

use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use raft_store::ids::MemberId;
use raft_store::{Error, Expect, Store, WriteOutcome};
use tokio::time::{Instant, sleep};

/// The prefix of the marks. A mark names the failed run, so it no longer applies if the member returns.
const PREFIX: &str = "replaced/";
/// Longer than a lease, because a replacement can start before its predecessor is declared dead.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
const STORE_TIMEOUT: Duration = Duration::from_secs(20);
/// The number of marks that are read at once. A cluster cannot have more members.
const MARKS_MAX: usize = 64;

fn deadline() -> Instant {
    Instant::now() + STORE_TIMEOUT
}

/// Marks a failed member if this one `is_new`. While this member leads, it removes those that have been marked for `delay`.
pub(super) async fn follow(store: Store, mut is_new: bool, delay: Duration) {
    let mut marked_since = HashMap::new();
    loop {
        sleep(POLL_INTERVAL).await;
        if is_new {
            // An unknown outcome is not retried, because that could mark a second member.
            is_new = matches!(mark_one(&store).await, Err(Error::NoQuorum));
        }
        if let Err(error) = remove_marked(&store, &mut marked_since, delay).await {
            tracing::debug!(%error, "cannot remove a replaced member yet");
        }
    }
}

/// The members that are down, by the keys of their marks.
fn failed_members(store: &Store) -> Result<HashMap<Bytes, MemberId>, Error> {
    let members = store.status()?.members.into_iter();
    // `run` is the id of the member's latest process, and whether that is alive.
    let failed = members.filter_map(|one| match one.run {
        Some((run, false)) => Some((format!("{PREFIX}{}", run.0).into(), one.member)),
        _ => None,
    });
    Ok(failed.collect())
}

async fn mark_one(store: &Store) -> Result<(), Error> {
    for (key, member) in failed_members(store)? {
        let marking = store.put_if(&key, Bytes::new(), Expect::Absent, None, deadline());
        if let WriteOutcome::Written(_) = marking.await? {
            tracing::info!(%member, "this member replaces one that is down");
            break;
        }
    }
    Ok(())
}

async fn remove_marked(
    store: &Store,
    marked_since: &mut HashMap<Bytes, Instant>,
    delay: Duration,
) -> Result<(), Error> {
    let (marks, _) = store.scan(PREFIX.as_bytes(), None, MARKS_MAX)?;
    marked_since.retain(|key, _| marks.iter().any(|mark| mark.key == *key));
    for mark in marks {
        let since = marked_since
            .entry(mark.key.clone())
            .or_insert_with(Instant::now);
        if since.elapsed() < delay || !store.status()?.leading {
            continue;
        }
        if let Some(&member) = failed_members(store)?.get(&mark.key) {
            store.remove(member, deadline()).await?;
            tracing::info!(%member, "removed a failed member that has been replaced");
        }
        store.delete_if(&mark.key, Expect::Any, deadline()).await?;
    }
    Ok(())
}
