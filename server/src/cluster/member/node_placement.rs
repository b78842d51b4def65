//! Decides which members send the notifications of pubsub nodes: the keeper while a member of release 5b4d526 is running, and
//! otherwise the home of each node's slot.
//!
//! Members notice a change of versions at different times. So that a node never has two homes, a member stops sending, records
//! its next placement in the Raft store, and begins only when no live member has recorded the other one. A keeper of the old
//! release records nothing, but its own record lasts as long as its run.

use std::time::Duration;

use bytes::Bytes;
use raft_store::{Expect, Store};
use tokio::time::{Instant, sleep};

use super::{Member, record};
use crate::cluster::peers::Peers;
use crate::cluster::slots::Slot;
use crate::pubsub::service::{NodePlacement, PubsubServices};

/// Followed by a member's id. The key belongs to the member's run, and older versions ignore it.
const KEY_PREFIX: &str = "pubsub/";
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const STORE_TIMEOUT: Duration = Duration::from_secs(5);

/// Starts the notifier, and a task that adapts its placement until the server stops.
pub(super) fn keep(member: &Member) {
    let Some(core) = member.core() else { return };
    let pubsub = core.parts.router.pubsub().clone();
    pubsub.start();
    let following = follow(member.store.clone(), member.peers.clone(), pubsub);
    let stop = member.begun.lifecycle.soft_stop().clone();
    tokio::spawn(stop.run_until_cancelled_owned(following));
}

async fn follow(store: Store, peers: Peers, pubsub: PubsubServices) {
    let mut current = None;
    loop {
        let wanted = match peers.has_older_member() {
            false => NodePlacement::Slots,
            true if peers.serves(Slot::KEEPER) => NodePlacement::Keeper,
            true => NodePlacement::Nowhere,
        };
        if current != Some(wanted) {
            current = None;
            pubsub.suspend().await;
            match claim(&store, wanted).await {
                Ok(true) => {
                    tracing::debug!(placement = ?wanted, "the placement of pubsub nodes has changed");
                    pubsub.resume(wanted);
                    current = Some(wanted);
                }
                Ok(false) => {}
                Err(error) => {
                    tracing::debug!(%error, "cannot record the placement of pubsub nodes; will retry");
                }
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn word(placement: NodePlacement) -> &'static [u8] {
    match placement {
        NodePlacement::Nowhere => b"nowhere",
        NodePlacement::Keeper => b"keeper",
        NodePlacement::Slots => b"slots",
    }
}

/// Records a placement for this run. Returns whether the run may begin with it.
async fn claim(store: &Store, wanted: NodePlacement) -> Result<bool, raft_store::Error> {
    let (own, deadline) = (store.status()?, Instant::now() + STORE_TIMEOUT);
    // A key without an owner would outlast this run.
    if own.incarnation.is_none() {
        return Ok(false);
    }
    let key = format!("{KEY_PREFIX}{}", own.member).into_bytes();
    let value = Bytes::from_static(word(wanted));
    store
        .put_if(&key, value, Expect::Any, own.incarnation, deadline)
        .await?;
    // Of two members that write at the same time, at least one now sees the other.
    store.read_barrier(deadline).await?;
    let rival = match wanted {
        NodePlacement::Nowhere => return Ok(true),
        NodePlacement::Keeper => word(NodePlacement::Slots),
        NodePlacement::Slots if record::any_is_older(store) => return Ok(false),
        NodePlacement::Slots => word(NodePlacement::Keeper),
    };
    let (claims, _) = store.scan(KEY_PREFIX.as_bytes(), None, usize::MAX)?;
    let mut claims = claims.iter().map(|claim| &claim.versioned);
    Ok(!claims.any(|claim| !claim.orphaned && &claim.value[..] == rival))
}
