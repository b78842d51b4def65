//! The background task that sends the queued notifications of the pubsub nodes for which this server is responsible (see
//! `homes.rs`). Each node's events are sent in order. Several nodes are served concurrently, and they take turns.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use eider_base::retry;
use eider_base::slots::{Slot, View};
use eider_storage::PubsubPendingNode;
use eider_xep::pep::token;
use tokio::sync::watch;
use tokio::task::{Id, JoinSet};
use tokio::time::{Instant, sleep_until};

use super::requests::{PubsubServices, Shared};

/// The maximum number of nodes that are served concurrently.
const NODES_AT_ONCE: usize = 16;
/// The number of pages (batches) of subscribers that one node notifies before the next node gets its turn.
const PAGES_PER_TURN: usize = 4;
/// The number of nodes that one query lists. It also limits the paused nodes, and a search ends once this many are waiting.
const NODES_PER_QUERY: usize = 4_096;
/// Notifications that a crash interrupted continue after this delay, so that clients have time to reconnect.
const RECOVERY_DELAY: Duration = Duration::from_secs(10);
/// The delay before a retry.
pub(super) const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How often pending notifications are checked for if nothing wakes the task.
const POLL_INTERVAL: Duration = Duration::from_secs(60);
/// The poll interval after a failed query.
const SHORT_POLL_INTERVAL: Duration = Duration::from_secs(5);

impl PubsubServices {
    /// Starts the background task. On a single server, call it after the sessions saved at the last shutdown have been
    /// restored.
    pub fn start(&self) {
        self.0.tasks.spawn(run(self.0.clone()));
    }

    /// Stops the task between two pages. The next start continues from there.
    pub async fn close(&self) {
        self.0.closing.cancel();
        self.0.tasks.close();
        self.0.tasks.wait().await;
    }
}

/// This server's nodes that have pending notifications.
#[derive(Default)]
struct Schedule {
    /// The nodes that wait for their turn.
    waiting: VecDeque<PubsubPendingNode>,
    /// The id of the node that each running task serves.
    running: HashMap<Id, i64>,
    /// The running tasks. Each sends one node's notifications for one turn.
    turns: JoinSet<()>,
    /// The nodes that a crash has interrupted, with the time at which each continues.
    paused: HashMap<i64, Instant>,
    /// The next search continues after the node with this id. 0 means that it starts at the beginning.
    search_after_id: i64,
    /// The cluster's view (its members and their slots) at the last search. On a single server it is empty.
    last_view: Option<Arc<View>>,
}

impl Schedule {
    /// Starts tasks for waiting nodes. Returns whether there is capacity for more.
    fn start_turns(&mut self, shared: &Arc<Shared>) -> bool {
        while self.running.len() < NODES_AT_ONCE {
            let Some(node) = self.waiting.pop_front() else {
                return true;
            };
            let node_id = node.id;
            let task = self.turns.spawn(run_turn(shared.clone(), node));
            self.running.insert(task.id(), node_id);
        }
        false
    }

    /// Whether the slot's pending notifications were left by a process that has exited. On a single server, that is true of all
    /// that the first search finds. In a cluster, this member must have just taken over from a dead run (`inherited`), and the
    /// slot's home at the last search, if there was one, must be gone.
    fn is_inherited(&self, shared: &Shared, view: &View, slot: Slot) -> bool {
        let peers = &shared.sessions.peers;
        match &self.last_view {
            None if !peers.is_member() => true,
            None => peers.inherited().is_some(),
            Some(before) => !view.runs.contains(&before.home(slot)) && peers.inherited().is_some(),
        }
    }

    /// Fills the empty queue of waiting nodes from the database, skipping other members' nodes and those that are running or
    /// paused. A node that a crash has interrupted is paused instead, and a search after its pause finds it again.
    async fn search(&mut self, shared: &Shared) -> Result<(), eider_storage::Error> {
        let mut may_wrap = self.search_after_id > 0;
        loop {
            let pending = shared
                .pep
                .engine()
                .pending_nodes(self.search_after_id, NODES_PER_QUERY as u32);
            let pending = pending.await?;
            let is_last = pending.len() < NODES_PER_QUERY;
            self.search_after_id = pending
                .last()
                .filter(|_| !is_last)
                .map_or(0, |last| last.id);
            let views = shared.sessions.peers.views();
            let view: Option<Arc<View>> = views.map(|views| views.borrow().clone());
            let view = view.or_else(|| self.last_view.clone()).unwrap_or_default();
            for node in pending {
                let is_known = self.paused.contains_key(&node.id)
                    || self.running.values().any(|running| *running == node.id);
                let Some(slot) = shared.own_slot(&node).filter(|_| !is_known) else {
                    continue;
                };
                if self.paused.len() < NODES_PER_QUERY && self.is_inherited(shared, &view, slot) {
                    self.paused.insert(node.id, Instant::now() + RECOVERY_DELAY);
                } else {
                    self.waiting.push_back(node);
                }
            }
            // A search that began in the middle of the list and found nothing restarts once from the beginning.
            let wraps = is_last && self.waiting.is_empty() && std::mem::take(&mut may_wrap);
            if self.waiting.len() >= NODES_PER_QUERY || (is_last && !wraps) {
                self.last_view = Some(view);
                return Ok(());
            }
        }
    }
}

async fn run(shared: Arc<Shared>) {
    let mut schedule = Schedule::default();
    let mut views = shared.sessions.peers.views();
    while !shared.closing.is_cancelled() {
        let mut interval = POLL_INTERVAL;
        let now = Instant::now();
        schedule.paused.retain(|_, end| *end > now);
        if schedule.start_turns(&shared) {
            if let Err(error) = schedule.search(&shared).await {
                retry::report_if_permanent("read pending pubsub notifications", &error);
                tracing::warn!(%error, "cannot read pending pubsub notifications; will retry");
                interval = SHORT_POLL_INTERVAL;
            }
            schedule.start_turns(&shared);
        }
        let next = schedule.paused.values().copied();
        let next = next.fold(Instant::now() + interval, Instant::min);
        tokio::select! {
            () = shared.wake_notifier.notified() => {}
            Some(outcome) = schedule.turns.join_next_with_id() => {
                let task = outcome.map_or_else(|panic| panic.id(), |(id, ())| id);
                schedule.running.remove(&task);
            }
            // This member may have gained nodes, or another may have failed before it could report new notifications.
            () = view_changed(&mut views) => {}
            () = sleep_until(next) => {}
            () = shared.closing.cancelled() => {}
        }
    }
    while schedule.turns.join_next().await.is_some() {}
}

async fn view_changed(views: &mut Option<watch::Receiver<Arc<View>>>) {
    if let Some(views) = views
        && views.changed().await.is_ok()
    {
        return;
    }
    std::future::pending().await
}

/// Sends a node's pending notifications for one turn.
async fn run_turn(shared: Arc<Shared>, node: PubsubPendingNode) {
    for _ in 0..PAGES_PER_TURN {
        let Some(page) = shared.begin_page(&node).filter(|page| !page.must_end()) else {
            break;
        };
        let (engine, now) = (shared.pep.engine(), eider_base::clock::timestamp());
        let outcome = engine.notify_page(node.id, &page, now, &token).await;
        drop(page);
        // `false` means that no event is pending, or that the page was interrupted.
        match outcome {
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
