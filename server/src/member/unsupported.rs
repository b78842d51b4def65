//! Keeps this version from running beside a member that is older than the last build of 0.1.0.
//!
//! `Members::open` refuses while the database still has such a member's schema. On a migrated database, only the member's record
//! in the Raft store shows its version.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eider_admin::member_record::About;
use eider_cluster::{Error, Joined};
use eider_storage::{Members, Run};
use raft_store::ids::{Incarnation, MemberId};
use raft_store::{Expect, Store};
use tokio::time::{Instant, sleep};

use super::record;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const STORE_TIMEOUT: Duration = Duration::from_secs(5);
/// A key prefix in the Raft store, followed by a member's id. If an unsupported member is running, a 0.1.0 keeper writes `keeper`
/// there and sends the notifications of all pubsub nodes itself. Writing `slots` prevents that.
const NODE_CLAIM: &str = "pubsub/";

/// The processes (runs) of unsupported members that have not been declared dead.
fn runs(store: &Store, own: Run) -> Vec<(MemberId, Run)> {
    let unsupported = |member: MemberId| {
        let (found, _) = store.get(&record::key(member)).ok()?;
        let found = found.filter(|found| !found.orphaned)?;
        let is_supported = About::decode(&found.value)?
            .part
            .is_some_and(|part| part.sasl2);
        let incarnation = found.owner?.0;
        (!is_supported).then_some((member, Run { incarnation, ..own }))
    };
    let members = store.status().into_iter().flat_map(|status| status.members);
    members.filter_map(|one| unsupported(one.member)).collect()
}

/// Fails if an unsupported member is running. If such a member has stopped, waits until its lease, and with it its record, expires.
pub(super) async fn refuse(joined: &Joined, members: &Members) -> Result<(), Error> {
    let store = &joined.store;
    loop {
        let runs = runs(store, joined.run);
        if runs.is_empty() && !keeper_has_all_nodes(store)? {
            return Ok(());
        }
        for (member, run) in runs {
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

/// Whether a running 0.1.0 keeper has claimed all pubsub nodes: see [`NODE_CLAIM`].
fn keeper_has_all_nodes(store: &Store) -> Result<bool, raft_store::Error> {
    let (claims, _) = store.scan(NODE_CLAIM.as_bytes(), None, usize::MAX)?;
    let mut claims = claims.iter().map(|claim| &claim.versioned);
    Ok(claims.any(|claim| !claim.orphaned && claim.value == "keeper"))
}

async fn claim_nodes(store: &Store, own: Run) -> Result<(), raft_store::Error> {
    let key = format!("{NODE_CLAIM}{}", store.status()?.member).into_bytes();
    let (value, owner) = (Bytes::from_static(b"slots"), Incarnation(own.incarnation));
    let deadline = Instant::now() + STORE_TIMEOUT;
    let written = store.put_if(&key, value, Expect::Any, Some(owner), deadline);
    written.await.map(drop)
}

/// Locks unsupported members that start later out of the database, which makes them exit. If this member exited instead, one
/// outdated machine could stop the whole cluster.
pub(super) async fn fence(store: Store, members: Arc<Members>, own: Run) {
    while claim_nodes(&store, own).await.is_err() {
        sleep(POLL_INTERVAL).await;
    }
    let mut fenced = Vec::<u64>::new();
    loop {
        let before = std::mem::take(&mut fenced);
        for (member, run) in runs(&store, own) {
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
