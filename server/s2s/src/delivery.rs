//! Delivery from one local domain to one remote domain: one stream at a time, and one connection attempt for all queued stanzas.
//!
//! The stream is one that this server opened, or a bidirectional one that the remote server opened (XEP-0288). The stream reads
//! from the queue itself. The pair's task does the work that needs the database or DNS. Messages also stay in the outbox until
//! they are confirmed.
//!
//! Only a stanza that is in the outbox has an `outbox_seq`. Such stanzas are retried until they expire. All others get one
//! connection attempt, and are *bounced* (returned to their senders with an error) if it fails. The outbox can hold more messages
//! than fit into the queue in memory. `Queue::has_stored` then returns true, and the pair's task loads them as the queue empties.
//!
//! A single stanza can make the remote server close every stream with an error, which would block the stanzas behind it forever.
//! After such a *break*, the next `SUSPECTS` stanzas are sent one at a time, each after the previous one is confirmed. The
//! harmless ones get through, and the harmful one ends up first in the queue. After `BREAKS_MAX` breaks without progress, the
//! first stanza is bounced.

use std::sync::Arc;
use std::time::Duration;

use eider_core::sessions::federation::Outbound;
use eider_core::sessions::mailbox::Refused;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use crate::failure::{Cause, Failure};
use crate::handle::StreamHandle;
use crate::queue::{BREAKS_MAX, Queue, QueueLimits, QueuedStanza, SUSPECTS};
use crate::{Shared, outbox, outgoing};

/// A pair without a stream and without work is forgotten after this time.
const LINGER: Duration = Duration::from_secs(60);

/// Whether a stream made progress before it ended.
pub enum Outcome {
    /// Something was confirmed, or nothing had to be.
    Progress,
    /// None of the sent stanzas was confirmed.
    Stalled(Failure),
}

#[derive(Default)]
struct State {
    /// The streams that can send for this pair, each with how this server authenticated on it. Only the first one sends.
    streams: Vec<(Arc<StreamHandle>, &'static str)>,
    /// The outcome of the last stream that ended, until the pair's task takes it.
    outcome: Option<Outcome>,
    /// Why the last attempt failed.
    failure: Option<String>,
    /// Set while `give_up` returns stanzas to their senders. They have left the queue, but may still be in the outbox.
    is_bouncing: bool,
}

/// The queue, the streams and the last failure for one pair of a local and a remote domain.
pub struct Pair {
    /// The local domain.
    pub from: String,
    /// The remote domain.
    pub to: String,
    /// The unsent and unconfirmed stanzas.
    pub queue: Queue,
    /// Cancelled when the server stops, or the domain moves to another cluster member.
    pub cancel: CancellationToken,
    state: Mutex<State>,
    /// Wakes the pair's task.
    wake: Notify,
    /// Ends the pause between two connection attempts.
    retry: Notify,
}

impl Pair {
    /// Creates a pair with an empty queue.
    pub fn new(from: &str, to: &str, shared: &Shared) -> Pair {
        Pair {
            from: from.to_owned(),
            to: to.to_owned(),
            queue: Queue::new(shared.queued_bytes.clone()),
            cancel: shared.stop.child_token(),
            state: Mutex::default(),
            wake: Notify::new(),
            retry: Notify::new(),
        }
    }

    /// Queues a stanza.
    ///
    /// # Errors
    /// If the queue is full or closed.
    pub fn push(&self, outbound: Outbound, limits: QueueLimits) -> Result<(), Refused> {
        self.queue.push(outbound, limits)?;
        // The pair's task is needed only to open a stream, or to load messages that are only in the outbox.
        if !self.wake_stream() || self.queue.has_stored() {
            self.wake.notify_one();
        }
        Ok(())
    }

    /// Wakes the sending stream. Returns false if there is none.
    fn wake_stream(&self) -> bool {
        let state = self.state.lock();
        let first = state.streams.first();
        first.map(|(stream, _)| stream.wake.notify_one()).is_some()
    }

    /// Adds a stream that can send for this pair. An existing stream keeps sending, to preserve the order. It gets a liveness
    /// check, because its connection has often failed unnoticed.
    pub fn add_stream(&self, stream: &Arc<StreamHandle>, auth_method: &'static str) {
        let mut state = self.state.lock();
        state
            .streams
            .iter()
            .for_each(|(other, _)| other.request_probe());
        state.streams.push((stream.clone(), auth_method));
        state.failure = None;
        self.retry.notify_waiters();
    }

    /// The next queued stanza, if `stream` is the one that currently sends for this pair.
    pub fn take(&self, stream: &Arc<StreamHandle>) -> Option<QueuedStanza> {
        let state = self.state.lock();
        let first = state.streams.first();
        first.filter(|(first, _)| Arc::ptr_eq(first, stream))?;
        let taken = self.queue.take();
        if taken.is_none() && self.queue.has_stored() {
            self.wake.notify_one();
        }
        taken
    }

    /// Removes a stream that has ended and requeued its unconfirmed stanzas. The newest other stream takes over.
    pub fn remove_stream(&self, stream: &Arc<StreamHandle>, outcome: Option<Outcome>) {
        let mut state = self.state.lock();
        let is_same = |(other, _): &(Arc<StreamHandle>, _)| Arc::ptr_eq(other, stream);
        if let Some(at) = state.streams.iter().position(is_same) {
            state.streams.swap_remove(at);
            if at == 0 {
                state.outcome = outcome;
            }
        }
        drop(state);
        self.wake_stream();
        self.wake.notify_one();
    }

    /// Whether a stream sends for this pair.
    pub fn has_stream(&self) -> bool {
        !self.state.lock().streams.is_empty()
    }

    /// The streams that can send for this pair, starting with the one that does.
    pub fn streams(&self) -> Vec<Arc<StreamHandle>> {
        let state = self.state.lock();
        state
            .streams
            .iter()
            .map(|(stream, _)| stream.clone())
            .collect()
    }

    /// How this server authenticated on the current stream, and why the last attempt failed.
    pub fn auth_and_failure(&self) -> (Option<&'static str>, Option<String>) {
        let state = self.state.lock();
        let auth_method = state.streams.first().map(|(_, auth_method)| *auth_method);
        (auth_method, state.failure.clone())
    }

    /// Since when the oldest stanza has waited for a connection. `None` if there is a stream, or the last attempt failed.
    pub fn connecting_since(&self) -> Option<Instant> {
        let state = self.state.lock();
        let is_first_attempt = state.streams.is_empty() && state.failure.is_none();
        self.queue.depth().1.filter(|_| is_first_attempt)
    }

    /// Whether there is no point in waiting for the queue to empty, because everything is confirmed or the remote server is
    /// unreachable.
    pub fn is_drained_or_unreachable(&self) -> bool {
        let state = self.state.lock();
        let is_unreachable = state.streams.is_empty() && state.failure.is_some();
        !state.is_bouncing && (is_unreachable || self.queue.depth().0 == 0)
    }

    /// Ends the pause before the next attempt.
    pub fn retry(&self) {
        self.retry.notify_waiters();
    }

    /// Schedules a read of the outbox, which may hold messages from an earlier run.
    pub fn schedule_outbox_read(&self) {
        self.queue.read_outbox();
        self.wake.notify_one();
    }

    /// The pair's task: has queued stanzas sent or bounced, until the pair is idle or cancelled.
    pub fn run(self: Arc<Pair>, shared: Arc<Shared>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            // Since the last progress, `failures` counts the failed attempts for the backoff, and `breaks` counts the streams
            // that a stanza may have broken.
            let (mut failures, mut breaks) = (0, 0);
            while !self.cancel.is_cancelled() {
                // The large futures are boxed, because most pairs are idle and should not reserve memory for them.
                Box::pin(self.read_outbox(&shared)).await;
                let outcome = self.state.lock().outcome.take();
                let failure = match outcome {
                    Some(Outcome::Progress) => {
                        (failures, breaks) = (0, 0);
                        continue;
                    }
                    Some(Outcome::Stalled(failure)) => {
                        // `Refusal` is a stream error from the remote server, which a stanza may have provoked.
                        breaks += u32::from(failure.cause == Cause::Refusal);
                        failure
                    }
                    None if self.has_stream() || !self.queue.has_work() => {
                        let waiting = timeout(LINGER, self.wake.notified());
                        let waited = self.cancel.run_until_cancelled(waiting).await;
                        // `Some(Err(_))` means that `LINGER` passed without a wake-up.
                        if matches!(waited, Some(Err(_))) && shared.forget(&self) {
                            return;
                        }
                        continue;
                    }
                    None => match Box::pin(self.open(&shared)).await {
                        Some(failure) => failure,
                        None => continue,
                    },
                };
                // If another stream has taken over, nothing is bounced and there is no pause.
                if self.has_stream() {
                    continue;
                }
                failures += 1;
                // Once the first stanza is bounced, the count of breaks starts again, and stanzas are no longer sent singly.
                let bounce_first = breaks == BREAKS_MAX;
                breaks %= BREAKS_MAX;
                self.state.lock().is_bouncing = true;
                Box::pin(self.give_up(&shared, &failure, bounce_first)).await;
                self.state.lock().is_bouncing = false;
                self.queue
                    .send_singly(if breaks > 0 { SUSPECTS } else { 0 });
                Box::pin(self.pause(&shared, failures)).await;
            }
        })
    }

    /// Makes one connection attempt. Returns its failure, if any.
    async fn open(&self, shared: &Arc<Shared>) -> Option<Failure> {
        // The peer may open its own stream meanwhile. Our attempt continues, or both sides might abandon theirs.
        // That stream needs the messages from the outbox, so they are still loaded during the attempt.
        let keep_reading_outbox = async {
            loop {
                self.wake.notified().await;
                self.read_outbox(shared).await;
            }
        };
        tokio::select! {
            opened = outgoing::open(shared, &self.from, &self.to) => match opened {
                Ok(stream) => drop(shared.tasks.spawn(Box::new(stream).serve())),
                Err(failure) => return Some(failure),
            },
            () = keep_reading_outbox => {}
            () = self.cancel.cancelled() => {}
        }
        None
    }

    /// Loads messages that did not fit into memory, or that an earlier run has left. Returns false if the read fails.
    async fn read_outbox(&self, shared: &Shared) -> bool {
        let limits = QueueLimits::of(&shared.config.borrow().federation);
        let (storage, deletes) = (&*shared.storage, &shared.pending_deletes);
        while self.withdraw_retracted(shared).await {
            let Some(from) = self.queue.stored_from(limits) else {
                return true;
            };
            let Some(page) = outbox::read(storage, deletes, &self.from, &self.to, from).await
            else {
                break;
            };
            self.queue.refill(page.found, page.next, page.complete);
            self.wake_stream();
        }
        sleep(outbox::RETRY).await;
        self.wake_stream();
        false
    }

    /// Applies the retractions that need a search of the outbox. Returns false if that fails.
    async fn withdraw_retracted(&self, shared: &Shared) -> bool {
        let (storage, deletes) = (&*shared.storage, &shared.pending_deletes);
        let search =
            outbox::withdraw_retracted(storage, deletes, &self.from, &self.to, &self.queue);
        Box::pin(search).await
    }

    /// Bounces stanzas after a failed attempt. Outbox messages stay until they expire, unless the failure is permanent.
    /// `bounce_first` also bounces the first stanza, because it keeps breaking streams.
    async fn give_up(&self, shared: &Shared, failure: &Failure, mut bounce_first: bool) {
        let (from, to) = (&self.from, &self.to);
        let previous = self.state.lock().failure.replace(failure.text.clone());
        if previous.as_ref() == Some(&failure.text) {
            tracing::debug!(from, to, "a remote server is still unreachable");
        } else {
            tracing::info!(from, to, "cannot reach a remote server: {}", failure.text);
        }
        shared.metrics.server_not_reached(failure.cause.as_str());

        let max_age = shared.config.borrow().federation.delivery_timeout_seconds;
        let max_age = Duration::from_secs(max_age.into());
        loop {
            let given_up = self.queue.give_up(|queued: &QueuedStanza, is_first| {
                failure.is_final()
                    || queued.outbound.outbox_seq.is_none()
                    || queued.since.elapsed() >= max_age
                    || (is_first && bounce_first)
            });
            bounce_first = false;
            if given_up.is_empty() {
                return;
            }
            let error = failure.to_error();
            outbox::bounce(&*shared.arrivals, &shared.pending_deletes, given_up, &error).await;
            // Bouncing has made room in the queue, so load more messages, which may have to be bounced too.
            if !self.read_outbox(shared).await {
                return;
            }
        }
    }

    /// Backs off with jitter, so that a recovering server is not flooded. If a stanza that gets only one attempt is queued, a
    /// user is probably waiting for an answer, so the pause lasts at most `federation.retry_seconds`.
    async fn pause(&self, shared: &Shared, failures: u32) {
        let settings = shared.config.borrow().clone();
        let settings = &settings.federation;
        let now = Instant::now();
        let end = now + settings.pause(failures, eider_base::random::random_fraction());
        let soonest = end.min(now + Duration::from_secs(settings.retry_seconds.into()));
        let urgent = async {
            while !self.queue.is_urgent() {
                self.wake.notified().await;
                // The remote server may open a stream at any time. After a failure, the next attempt searches again.
                self.withdraw_retracted(shared).await;
            }
            sleep_until(soonest).await;
        };
        // The listener is created before the check, so that a stream that is added in between still ends the pause.
        let retry = self.retry.notified();
        if self.has_stream() {
            return;
        }
        tokio::select! {
            () = sleep_until(end) => {}
            () = urgent => {}
            () = retry => {}
            () = self.cancel.cancelled() => {}
        }
    }
}
