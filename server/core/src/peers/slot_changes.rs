//! Applies changes of the view, the table of which run (process of a cluster member) is the home of each slot. It opens and
//! closes slots, connects to new runs, and drops dead ones.
//!
//! A message's *author* is the account or room on whose behalf it is sent.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use eider_base::fault::Pause;
use eider_base::metrics::Metrics;
use eider_base::slots::{NOBODY, Run, Slot, Slots, View};
use eider_base::tasks;
use eider_base::tasks::until;
use tokio::time::{Instant, sleep};

use super::open_slots::{LocalSlot, State};
use super::reply::Reply;
use super::slot_queues::Waiting;
use super::{PENDING_BYTES, Peer, Peers, Shared, messages};

/// How often waiting messages are checked for timeouts.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
const RECONNECT_DELAY: Duration = Duration::from_millis(50);
/// A repeated message was first sent at most this long before its slot moved here, including a margin for clock skew.
const REPEATED_SECONDS: u64 = 180;
/// The buffer size of a run's connection to itself.
const LOOPBACK_BYTES: usize = 64 * 1024;

impl Peers {
    /// Switches to a new view, in which the slots `opened` have moved to this run. It connects to new runs, fails or requeues the
    /// messages that were sent to dead runs, opens the slots, and sends the messages that were waiting for a home.
    ///
    /// `priority_messages` ask rooms to continue sending to local sessions after the room or the session has moved. They are
    /// queued ahead of all others (`Waiting::First`), so that a room knows a session again before it gets that session's stanzas.
    /// Their slots are marked busy before any slot opens, which makes local work queue behind them too.
    ///
    /// Each opened slot records the view's revision, and refuses requests that were routed by an older view. Those could overtake
    /// requests that were refused while the slot was closed.
    pub fn follow(&self, view: View, opened: &Slots) {
        let Some(shared) = &self.0 else { return };
        let before = shared.view.borrow().clone();
        let dead: Vec<Run> = before.runs.difference(&view.runs).copied().collect();
        let (new_homes, successors) = shared.changed_slots(&before, &view, opened);
        for slot in opened {
            shared
                .local_slots
                .of(*slot)
                .set_opened_revision(view.revision);
        }
        let switching = shared.view_switch.lock();
        let priority_messages = shared
            .handler()
            .map(|handler| handler.moved(&new_homes, &dead));
        Pause::SwitchingView.block();
        view.runs.iter().for_each(|run| drop(shared.peer(*run)));
        for run in &dead {
            shared.mark_dead(*run);
        }
        let homes_before = opened.iter().map(|slot| before.home(*slot));
        let (moved, taken_over): (Vec<Run>, Vec<Run>) = homes_before
            .filter(|home| *home != shared.own)
            .partition(|home| view.runs.contains(home));
        shared.metrics.slots_moved("move", moved.len());
        shared.metrics.slots_moved("takeover", taken_over.len());
        if !opened.is_empty() {
            // Messages for these slots may be resent, so record how far back duplicate checks must look.
            let since = eider_base::clock::timestamp().minus_seconds(REPEATED_SECONDS);
            shared
                .repeated_since_micros
                .store(since.0, Ordering::Relaxed);
            if opened
                .iter()
                .any(|slot| !view.runs.contains(&before.home(*slot)))
            {
                *shared.last_takeover.lock() = Some((Instant::now(), since));
            }
        }
        let mut gates = shared.gates.lock();
        let failed_waiters: Vec<_> = dead.iter().flat_map(|run| gates.dead(*run)).collect();
        for (slot, message) in priority_messages.unwrap_or_default() {
            let (from, message) = (shared.slot_of_author(&message.route()), message.encode());
            gates.hold(from, slot, message, Waiting::First, Box::new(drop));
            shared
                .local_slots
                .of(slot)
                .is_busy
                .store(true, Ordering::SeqCst);
        }
        self.set_state(opened, State::Open);
        let view = Arc::new(view);
        shared.view.send_replace(view.clone());
        gates.open_all(&view, &**shared);
        drop(gates);
        drop(switching);
        for waiter in failed_waiters {
            waiter(Reply::Failed);
        }
        if let Some(handler) = shared.handler().filter(|_| !successors.is_empty()) {
            handler.successors_changed(&successors);
        }
        // These slots closed and reopened here. The view shows that, but a member may have learned of a seat only after its view
        // had changed.
        let reopened = opened
            .iter()
            .filter(|slot| before.home(**slot) == shared.own);
        let reopened: Slots = reopened.copied().collect();
        self.notify_all(|| {
            (!reopened.is_empty()).then_some(messages::Reopened { slots: reopened })
        });
    }

    /// Whether `run` is the home of a slot. If so, [`MessageHandler::moved`](super::MessageHandler::moved) has not been called for
    /// the slot's next move yet, and will see what the caller has recorded.
    pub fn is_still_home(&self, run: Run, slot: Slot) -> bool {
        let Some(shared) = &self.0 else { return true };
        let _switching = shared.view_switch.lock();
        shared.view.borrow().home(slot) == run
    }

    /// Stops accepting new sessions in these slots. Returns those in which no client is binding after `time_limit`.
    pub async fn leave(&self, slots: &Slots, time_limit: Duration) -> Slots {
        self.set_state(slots, State::Leaving);
        self.wait_for_slots(slots, time_limit, |slot| !slot.has_bindings())
            .await
    }

    /// Stops accepting work in these slots. Returns those in which all work has finished within the time limit.
    pub async fn close(&self, slots: &Slots, time_limit: Duration) -> Slots {
        self.set_state(slots, State::Closing);
        let closed = self
            .wait_for_slots(slots, time_limit, LocalSlot::is_empty)
            .await;
        self.set_state(&closed, State::Closed);
        closed
    }

    /// Returns the slots that are ready, as soon as all are or after `time_limit`.
    async fn wait_for_slots(
        &self,
        slots: &Slots,
        time_limit: Duration,
        is_ready: fn(&LocalSlot) -> bool,
    ) -> Slots {
        let mut ready = slots.clone();
        let Some(shared) = &self.0 else { return ready };

        let is_ready = |slot: &Slot| is_ready(shared.local_slots.of(*slot));
        if !until(time_limit, || slots.iter().all(is_ready)).await {
            ready.retain(is_ready);
        }
        ready
    }

    fn set_state(&self, slots: &Slots, state: State) {
        if let Some(shared) = &self.0 {
            for slot in slots {
                shared.local_slots.of(*slot).set_state(state);
            }
        }
    }

    /// Refuses all further requests because this run is stopping. Their senders keep them for the next homes.
    pub fn end(&self) {
        if let Some(shared) = &self.0 {
            shared.stopping.cancel();
        }
    }

    /// The whole cluster is stopping: waiting messages fail at the next sweep, and new ones at once.
    pub fn abandon(&self) {
        if let Some(shared) = &self.0 {
            shared.gates.lock().is_abandoned = true;
        }
    }

    /// Waits until other members have accepted everything sent to them so far.
    pub async fn flush(&self, time_limit: Duration) {
        self.flush_from(|_| true, time_limit).await;
    }

    /// Like [`Peers::flush`], but only for messages whose authors are in these slots, so that the authors' next home cannot
    /// overtake them. Returns the slots that still have messages waiting. Messages of other authors are not awaited, because they
    /// may be for the closed slots of a member that is waiting for this one.
    pub async fn flush_slots(&self, slots: &Slots, time_limit: Duration) -> Slots {
        let is_from_slots = |from: &Option<Slot>| from.is_some_and(|from| slots.contains(&from));
        let remaining = self.flush_from(is_from_slots, time_limit).await;
        remaining.into_iter().flatten().collect()
    }

    /// Waits until other members have accepted the messages whose author's slot satisfies `is_awaited`. Returns the author's slot
    /// of each such message that was not accepted in time.
    async fn flush_from(
        &self,
        is_awaited: impl Fn(&Option<Slot>) -> bool,
        time_limit: Duration,
    ) -> Vec<Option<Slot>> {
        let Some(shared) = &self.0 else {
            return Vec::new();
        };
        let last_number = shared.gates.lock().last_number();
        let remaining = || {
            shared.with_gates(|gates, view| {
                let is_remote = |to: Slot| ![shared.own, NOBODY].contains(&view.home(to));
                let unaccepted = gates
                    .unaccepted(last_number)
                    .filter(|(_, to)| is_remote(*to));
                unaccepted
                    .map(|(from, _)| from)
                    .filter(&is_awaited)
                    .collect::<Vec<_>>()
            })
        };
        // Pushed stanzas and notifications get no answer, so wait until each channel has passed them to its connection. Channels
        // that are disconnected or slow are not awaited.
        let is_written = |peer: &Arc<Peer>| peer.channel.is_written() || !peer.channel.is_prompt();
        let are_written = || shared.peers.read().values().flatten().all(is_written);
        until(time_limit, || are_written() && remaining().is_empty()).await;
        remaining()
    }

    /// Reports the size of the messages that wait for a slot's home.
    pub fn measure(&self, metrics: &Metrics) {
        if let Some(shared) = &self.0 {
            let bytes = shared.gates.lock().bytes;
            metrics.limit("peer_queue_bytes", bytes, PENDING_BYTES);
        }
    }
}

impl Shared {
    /// The slots that have a new home or have reopened at the same one, and those that have a new successor.
    fn changed_slots(&self, before: &View, now: &View, opened: &Slots) -> (Slots, Slots) {
        let homes = Slot::all().filter(|slot| {
            let has_moved = before.home(*slot) != now.home(*slot);
            let was_closed = before.close_counts.of(*slot) != now.close_counts.of(*slot);
            let is_new = (has_moved || was_closed) && now.home(*slot) != NOBODY;
            is_new || opened.contains(slot)
        });
        let successors = Slot::all().filter(|slot| before.successor(*slot) != now.successor(*slot));
        (
            homes.collect(),
            successors.chain(opened.iter().copied()).collect(),
        )
    }

    /// The state for a run, which is created and connected on first use. `None` if the run is dead.
    pub(super) fn peer(self: &Arc<Self>, run: Run) -> Option<Arc<Peer>> {
        let mut peers = self.peers.write();
        let peer = peers.entry(run).or_insert_with(|| {
            let peer = Arc::<Peer>::default();
            tasks::spawn(keep_connected(Arc::downgrade(self), run, peer.clone()));
            Some(peer)
        });
        peer.clone()
    }

    /// Marks a run as dead permanently, and closes its channel. Nothing more is accepted from it.
    fn mark_dead(&self, run: Run) {
        if let Some(peer) = self.peers.write().insert(run, None).flatten() {
            peer.channel.closed.cancel();
        }
    }
}

/// Keeps the channel to a run connected until that run is dead.
async fn keep_connected(shared: Weak<Shared>, run: Run, peer: Arc<Peer>) {
    let reconnecting = async {
        while let Some(shared) = shared.upgrade() {
            let pipe = if run == shared.own {
                let (here, there) = tokio::io::duplex(LOOPBACK_BYTES);
                let reader = shared.clone();
                tasks::spawn(async move { reader.read(run, Box::new(there)).await });
                Some(Box::new(here) as _)
            } else {
                (shared.connect)(run)
            };
            let (metrics, is_own) = (shared.metrics.clone(), run == shared.own);
            drop(shared);
            if let Some(pipe) = pipe {
                let count = |bytes: usize, frames: u64| {
                    if !is_own {
                        metrics.between_homes_bytes.inc_by(bytes as u64);
                        metrics.peer_messages.inc_by(frames);
                    }
                };
                let _ = peer.channel.write_to(pipe, count).await;
            }
            sleep(RECONNECT_DELAY).await;
        }
    };
    peer.channel.closed.run_until_cancelled(reconnecting).await;
}

/// Periodically fails the messages that have timed out, until the peers are dropped.
pub(super) async fn sweep(shared: Weak<Shared>) {
    loop {
        sleep(SWEEP_INTERVAL).await;
        let Some(shared) = shared.upgrade() else {
            return;
        };
        // The traffic statistics share this timer, to start their next counting period when it is due.
        shared.traffic.lock().rotate(Instant::now());
        let timed_out = shared.with_gates(|gates, view| gates.sweep(view, &*shared));
        if !timed_out.is_empty() {
            let count = timed_out.len();
            tracing::warn!(parcels = count, "messages to other members timed out");
        }
        for waiter in timed_out {
            waiter(Reply::Failed);
        }
    }
}
