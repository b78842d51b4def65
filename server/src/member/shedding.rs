//! Relieves a member whose memory is full after the cluster has grown.
//!
//! Sessions move to the new members, but their connections stay. A full member therefore closes the connections of resumable
//! sessions that it relays, and the load balancer spreads the returning clients.

use std::sync::Arc;
use std::time::Duration;

use eider_admin::monitoring::alerts;
use eider_base::metrics::memory::LIMIT_NAME;
use futures_util::FutureExt as _;
use tokio::time::sleep;

use super::Member;

/// A member counts as full from this share of the use at which it refuses sessions.
const FULL_PERCENT: f64 = 90.0;
/// Another member must be below this share, or the clients would have nowhere to go.
const ROOM_PERCENT: f64 = 85.0;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Each of these costs another member a TLS handshake and a login.
const DISCONNECTS_PER_CHECK: u32 = 100;

pub(super) async fn run(member: Arc<Member>) {
    loop {
        if !is_full(&member) || !has_room_elsewhere(&member).await {
            sleep(CHECK_INTERVAL).await;
            continue;
        }
        for _ in 0..DISCONNECTS_PER_CHECK {
            member.shed_connection.notify_one();
            sleep(CHECK_INTERVAL / DISCONNECTS_PER_CHECK).await;
        }
        // If no connection took the last notification, it must not hit one later.
        member.shed_connection.notified().now_or_never();
    }
}

/// Completes when a relayed connection is to be closed.
///
/// Only a connection that is older than the last move of slots is closed, so that a client that always returns to this member is
/// not disconnected again and again.
pub(super) async fn until_shed(
    member: &Member,
    from_revision: u64,
    is_resumable: impl Fn() -> bool,
) {
    loop {
        member.shed_connection.notified().await;
        let revision = member.peers.views().map(|views| views.borrow().revision);
        if revision >= Some(from_revision) && is_resumable() {
            return;
        }
    }
}

fn is_full(member: &Member) -> bool {
    let configured_limit = member.setup.reloader.current().limits.memory_bytes;
    let memory = member.setup.metrics.memory_use(configured_limit);
    memory.is_some_and(|memory| memory.percent() >= FULL_PERCENT)
}

async fn has_room_elsewhere(member: &Member) -> bool {
    let reports = alerts::ask_others(&member.peers).await.into_iter();
    let mut limits = reports
        .filter_map(|(_, report)| report)
        .flat_map(|report| report.limits);
    limits.any(|one| one.limit == LIMIT_NAME && one.percent < ROOM_PERCENT)
}
