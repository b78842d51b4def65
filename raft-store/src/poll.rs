//! Sends one request to several voters concurrently.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use crate::ids::MemberId;
use crate::link::messages::{Reply, Request};
use crate::raft::core::Core;
use crate::raft::members::Membership;

/// Sends `request` to all `voters`. Those that do not reply within `limit` are omitted.
pub(crate) fn ask(
    core: &Core,
    voters: impl IntoIterator<Item = MemberId>,
    request: &Request,
    limit: Duration,
) -> mpsc::UnboundedReceiver<(MemberId, Reply)> {
    let (sender, receiver) = mpsc::unbounded_channel();
    for voter in voters {
        let (task_core, sender, request) = (core.clone(), sender.clone(), request.clone());
        core.tasks().spawn(async move {
            if let Ok(reply) = task_core.link().call(voter, request, limit).await {
                // The caller may have stopped counting replies.
                let _ = sender.send((voter, reply));
            }
        });
    }
    receiver
}

/// How long to wait for more replies after the first refusal. It is short because a partitioned voter never replies,
/// while a voter that was asked too early will agree on a retry.
const AFTER_REFUSAL: Duration = Duration::from_millis(150);

/// Asks the voters that are not in `agreed`. Returns whether a majority of each configuration has agreed.
pub(crate) async fn majority(
    core: &Core,
    membership: &Membership,
    mut agreed: BTreeSet<MemberId>,
    (request, limit): (Request, Duration),
    agrees: impl Fn(&Reply) -> bool,
) -> bool {
    let others = &membership.all_voters() - &agreed;
    let mut replies = ask(core, others, &request, limit);
    let mut give_up_at = None;
    while !membership.is_quorum(|voter| agreed.contains(&voter)) {
        let reply = match give_up_at {
            None => replies.recv().await,
            Some(until) => timeout_at(until, replies.recv()).await.ok().flatten(),
        };
        match reply {
            Some((voter, reply)) if agrees(&reply) => drop(agreed.insert(voter)),
            Some(_) => {
                let grace = core.clock().wait(AFTER_REFUSAL);
                give_up_at.get_or_insert_with(|| Instant::now() + grace);
            }
            None => return false,
        }
    }
    true
}
