//! The background task that sends stored notifications. Each node's events are sent in order, and several nodes are served
//! concurrently, in turns.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use super::requests::{PubsubServices, Shared};
use crate::xep::pep::token;

/// Nodes whose subscribers are told at once.
const NODES_AT_ONCE: usize = 16;
/// Pages that a node has told when the next one has its turn.
const PAGES_PER_TURN: usize = 4;
/// What a crash has cut off goes on after this time: by then clients are there again to hear it.
const FIRST_PAUSE: Duration = Duration::from_secs(10);
/// Before another try where storage fails.
pub(super) const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How often pending notifications are checked for if nothing wakes the task.
const POLL_INTERVAL: Duration = Duration::from_secs(60);

impl PubsubServices {
    /// Has subscribers told, until the server stops. To be called once the sessions of the last run are there.
    pub fn start(&self) {
        self.0.tasks.spawn(run(self.0.clone()));
    }

    /// Ends that between two pages; the next start goes on.
    pub async fn close(&self) {
        self.0.closing.cancel();
        self.0.tasks.close();
        self.0.tasks.wait().await;
    }
}

async fn run(shared: Arc<Shared>) {
    let mut pause = FIRST_PAUSE;
    let (mut busy, mut telling) = (HashMap::new(), JoinSet::new());
    // Whose turn it was last.
    let mut last = 0;
    while !shared.closing.is_cancelled() {
        // So many that not all of them are busy.
        let most = 2 * NODES_AT_ONCE as u32;
        let untold = shared.pep.engine().untold(last, most).await;
        let untold = untold.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read pending pubsub notifications; will retry");
            Vec::new()
        });
        for node in untold {
            if busy.len() < NODES_AT_ONCE && !busy.values().any(|other| *other == node) {
                let task = telling.spawn(tell(shared.clone(), node, pause));
                busy.insert(task.id(), node);
                last = node;
            }
        }
        pause = Duration::ZERO;
        tokio::select! {
            () = shared.news.notified() => {}
            Some(told) = telling.join_next_with_id() => {
                let task = told.map_or_else(|panic| panic.id(), |(id, ())| id);
                busy.remove(&task);
            }
            () = tokio::time::sleep(POLL_INTERVAL) => {}
            () = shared.closing.cancelled() => {}
        }
    }
    while telling.join_next().await.is_some() {}
}

/// Tells subscribers of a node what they do not know yet, for one turn.
async fn tell(shared: Arc<Shared>, node: i64, pause: Duration) {
    let pause = shared
        .closing
        .run_until_cancelled(tokio::time::sleep(pause));
    pause.await;
    for _ in 0..PAGES_PER_TURN {
        if shared.closing.is_cancelled() {
            break;
        }
        let engine = shared.pep.engine();
        let now = crate::clock::timestamp();
        match engine.tell_page(node, &*shared, now, &token).await {
            Ok(true) => {}
            Ok(false) => break,
            Err(error) => {
                tracing::warn!(%error, "cannot notify a pubsub node's subscribers; will retry");
                tokio::time::sleep(RETRY_PAUSE).await;
                break;
            }
        }
    }
}
