//! Keeps this version from running beside a member that is older than the previous release.
//!
//! `Members::open` refuses while the database still has such a member's schema. On a migrated database, only the member's
//! record in the Raft store shows its version.
//!
//! A record belongs to the run that wrote it, so it is orphaned when that run is declared dead.

use std::sync::Arc;
use std::time::Duration;

use eider_base::tasks;
use eider_cluster::{Error, Joined};
use eider_storage::{Members, Run};
use raft_store::Store;
use raft_store::ids::MemberId;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::record;
use super::record_cache::RecordCache;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const STORE_TIMEOUT: Duration = Duration::from_secs(5);

/// The processes (runs) of unsupported members that have not been declared dead.
fn runs(store: &Store, cache: &RecordCache, own: Run) -> Vec<(MemberId, Run)> {
    let unsupported = |member: MemberId| {
        let found = record::stored(store, member)?;
        let details = cache.decode(member, &found)?;
        let is_supported = record::level_of(&details).is_some();
        let incarnation = found.owner?.0;
        (!is_supported).then_some((member, Run { incarnation, ..own }))
    };
    let members = store.live_runs().unwrap_or_default().into_keys();
    members.filter_map(unsupported).collect()
}

/// Fails if an unsupported member is running. If such a member has stopped, waits until its lease, and with it its record, expires.
pub(super) async fn refuse(joined: &Joined, members: &Members) -> Result<(), Error> {
    let store = &joined.store;
    let cache = RecordCache::default();
    loop {
        // A store that cannot answer must not count as one without unsupported members.
        store.get(&record::key(store.status()?.member))?;
        let runs = runs(store, &cache, joined.run);
        if runs.is_empty() {
            return Ok(());
        }
        for (member, run) in runs {
            // `silence` returns the idle time of the run's database connections, or `None` if it has none.
            let is_connected = matches!(members.silence(run).await, Ok(Some(_)));
            if is_connected {
                // Hand over the leadership, if this member has it, so that the others need not wait for an election.
                let _ = store.drain(Instant::now() + STORE_TIMEOUT).await;
                return Err(eider_storage::Error::UnsupportedMember(member.to_string()).into());
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Locks unsupported members that start later out of the database, which makes them exit. If this member exited instead, one
/// outdated machine could stop the whole cluster.
pub(super) fn start_fencing(joined: &Joined, members: Arc<Members>, stop: CancellationToken) {
    let fencing = fence(joined.store.clone(), members, joined.run);
    tasks::spawn(stop.run_until_cancelled_owned(fencing));
}

/// Polls for runs of unsupported members, and fences each of them once with `Members::kill`.
async fn fence(store: Store, members: Arc<Members>, own: Run) {
    let mut fenced = Vec::<u64>::new();
    let cache = RecordCache::default();
    loop {
        let before = std::mem::take(&mut fenced);
        for (member, run) in runs(&store, &cache, own) {
            if before.contains(&run.incarnation) {
                fenced.push(run.incarnation);
            } else if members.kill(run).await.is_ok() {
                tracing::error!(
                    %member,
                    "fenced a member that is too old to run beside this version; install this version on it"
                );
                fenced.push(run.incarnation);
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}
