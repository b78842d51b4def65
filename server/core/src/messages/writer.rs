//! The archive writer. It stores all messages that were queued during the previous commit in one transaction (group commit).
//!
//! The writer also delivers the messages, in commit order, so that messages from different senders reach a recipient in the order
//! of its archive. Only then does it notify the sender's session.
//!
//! The writer also stores each account's watermark, which it takes from the account's ledger.
//!
//! Each message has a *weight*, which is the priority of its sender's traffic class. If the queue holds more than one commit,
//! heavier messages are written first, and if it is full, lighter ones are refused first.
//!
//! In a cluster, a message to another member takes two commits. The recipient's member stores and delivers it, and then the
//! sender's member stores the *sender's copy* for the sender's own archive. Such a copy differs in two ways. It is retried
//! instead of refused, because the sender would otherwise resend a message that has arrived. And since no recipient waits for
//! it, it may *linger*: wait briefly to share the commit of another message.

mod commit_delay;
mod event_ids;
mod heartbeat;
mod queue;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Weak};
use std::time::Duration;

use eider_base::fault;
use eider_base::fault::Point;
use eider_base::metrics::Metrics;
use eider_base::retry;
use eider_storage::{
    AccountId, Commit, CommitError, NewMessage, OutboxRow, Position, Storage, Timestamp, Unknown,
    Watermark,
};
use eider_xmpp::payload::visible::is_only_marker;
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{error, warn};

use self::heartbeat::Outcome;
pub use self::heartbeat::{Heartbeat, WriterProblem};
use self::queue::Queue;
use crate::messages::message::{Message, RemoteDelivery};
use crate::messages::origin_ids::OriginIds;
use crate::messages::stanza_ids::StanzaIds;
use crate::sessions::ledger::Acknowledged;

/// The weight of messages from services and remote servers, which equals that of ordinary clients. All messages of one sender
/// have the same weight and stay in order.
pub const SERVICE_WEIGHT: u32 = 10;
/// The maximum number of messages in one commit.
const BATCH_MESSAGES: usize = 1_024;
/// A message that has waited this long is refused, so that its sender gets `resource-constraint` within 5 s if the database is
/// down.
const WAIT_MAX: Duration = Duration::from_millis(4_500);
/// The pause between attempts while the database is unavailable.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// How often changed watermarks are written. In between, each new row also stores its owner's watermark.
const LEDGER_PERIOD: Duration = Duration::from_secs(2);
/// How long senders' copies may linger. It counts from the last commit that had another kind of message, so they do not wait on
/// an idle server, where no such message is likely to come.
const LINGER: Duration = Duration::from_millis(10);

/// Why a message was not stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NotStored {
    /// It is certainly not stored, so the sender can retry.
    Unavailable,
    /// The cluster has declared this member dead, so the database refuses its writes.
    Fenced,
}

/// The position and time of a message's last row if it has one, or the reason why it was not stored.
pub type Stored = Result<Option<(Position, Timestamp)>, NotStored>;

/// A queued message and the channel for its result.
pub struct Submission {
    pub message: Message,
    /// When it was submitted.
    pub since: Instant,
    /// Notified when the message is stored and delivered, or certainly not stored.
    pub done: oneshot::Sender<Stored>,
    /// The weight of its sender's traffic class.
    weight: u32,
    /// A sender's copy is retried instead of refused ([`Writer::submit_until_stored`]).
    is_sender_copy: bool,
}

/// The writer's interface to delivery, implemented in `messages/delivery.rs`.
pub trait Deliver: Send + Sync {
    /// Delivers a message whose rows were stored at `positions` (in the order of [`Message::rows`]).
    fn committed(&self, message: &Message, positions: &[Position]);
    /// Called if delivering the message panicked, so that its delivery debts remain.
    fn failed(&self, message: &Message, positions: &[Position]);
    /// Takes the acknowledgements that have changed since they were last written.
    fn paid(&self) -> Vec<(AccountId, Acknowledged)>;
    /// The watermark of the account with this bare JID and id, or 0 if it is unknown.
    fn acknowledged(&self, bare: &str, account: AccountId) -> Position;
    /// The outbox sequence number for the next message to this domain.
    fn number(&self, domain: &str) -> i64;
    /// The rows that record a message's push notifications as pending.
    fn markers(&self, _message: &Message) -> Vec<eider_storage::PushDue> {
        Vec::new()
    }
    /// The encoder for the stanza-ids in hook events. Without one, events have no stanza-id.
    fn stanza_ids(&self) -> Option<Arc<StanzaIds>> {
        None
    }
}

impl Submission {
    /// Whether it keeps its place in the queue instead of being refused: it is a sender's copy, and somebody still waits for it.
    fn must_stay_queued(&self) -> bool {
        self.is_sender_copy && !self.done.is_closed()
    }

    /// Whether it counts towards the load that makes a cluster member pause between commits. A sender's copy does not, because no
    /// recipient waits for it. Delivery receipts and read markers do not, because they come in bursts even on an idle server.
    fn is_urgent(&self) -> bool {
        !self.is_sender_copy && !is_only_marker(&self.message.stanza)
    }

    /// Reports that the message is certainly not stored, so the sender can retry.
    fn refuse(self) {
        let _ = self.done.send(Err(NotStored::Unavailable));
    }
}

/// A handle for submitting messages to the writer. Cheap to clone.
#[derive(Clone)]
pub struct Writer {
    closer: Arc<QueueCloser>,
    origin_ids: Arc<OriginIds>,
    heartbeat: Arc<Heartbeat>,
    metrics: Arc<Metrics>,
}

/// A [`Writer`] that does not keep the writer's task running.
#[derive(Clone)]
pub struct WeakWriter {
    closer: Weak<QueueCloser>,
    origin_ids: Arc<OriginIds>,
    heartbeat: Arc<Heartbeat>,
    metrics: Arc<Metrics>,
}

impl WeakWriter {
    /// Returns a [`Writer`] if at least one other still exists.
    pub fn upgrade(&self) -> Option<Writer> {
        Some(Writer {
            closer: self.closer.upgrade()?,
            origin_ids: self.origin_ids.clone(),
            heartbeat: self.heartbeat.clone(),
            metrics: self.metrics.clone(),
        })
    }
}

/// Closes the queue when the last [`Writer`] is dropped.
struct QueueCloser(Arc<Queue>);

impl Drop for QueueCloser {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// The receiving end of the queue, which runs as one task.
pub struct WriterTask {
    storage: Arc<dyn Storage>,
    deliver: Arc<dyn Deliver>,
    /// Acknowledgements from failed commits. They are written with the next periodic watermarks, and are put first there, because
    /// they are older than those in the ledgers.
    paid: Vec<(AccountId, Acknowledged)>,
    ledger_period: Duration,
    /// Whether other members write to the same database, so that commits are spaced out under load.
    pub is_member: bool,
    heartbeat: Arc<Heartbeat>,
    queue: Arc<Queue>,
    metrics: Arc<Metrics>,
}

impl Writer {
    /// Creates both ends of a queue that holds at most `queue_max` messages and `queue_max_bytes` bytes.
    pub fn new(
        storage: Arc<dyn Storage>,
        deliver: Arc<dyn Deliver>,
        metrics: Arc<Metrics>,
        queue_max: usize,
        queue_max_bytes: u64,
    ) -> (Writer, WriterTask) {
        let queue = Queue::new(queue_max, queue_max_bytes);
        let heartbeat = Arc::new(Heartbeat::new(Instant::now()));
        let task = WriterTask {
            storage,
            deliver,
            paid: Vec::new(),
            ledger_period: LEDGER_PERIOD,
            is_member: false,
            heartbeat: heartbeat.clone(),
            queue: queue.clone(),
            metrics: metrics.clone(),
        };
        let writer = Writer {
            closer: Arc::new(QueueCloser(queue)),
            origin_ids: Arc::default(),
            heartbeat,
            metrics,
        };
        (writer, task)
    }

    /// Returns a handle that does not keep the writer alive.
    pub fn weak(&self) -> WeakWriter {
        WeakWriter {
            closer: Arc::downgrade(&self.closer),
            origin_ids: self.origin_ids.clone(),
            heartbeat: self.heartbeat.clone(),
            metrics: self.metrics.clone(),
        }
    }

    /// Registers the queue with the metrics. This does not keep the writer alive.
    pub fn register_metrics(&self, metrics: &Metrics) {
        let queue = self.closer.0.clone();
        metrics.on_scrape(move |metrics| queue.measure(metrics));
    }

    /// The writer's heartbeat, for health checks. It does not keep the writer alive.
    pub fn heartbeat(&self) -> Arc<Heartbeat> {
        self.heartbeat.clone()
    }

    /// The origin-ids of recent messages, including those that are queued here.
    pub fn origin_ids(&self) -> &Arc<OriginIds> {
        &self.origin_ids
    }

    /// Submits a message with the weight of its sender's traffic class. The answer comes after delivery. It is an error if the
    /// queue is full, or if heavier messages later push this one out.
    pub fn submit(&self, message: Message, weight: u32) -> oneshot::Receiver<Stored> {
        let (done, answer) = oneshot::channel();
        self.push(message, weight, done, false);
        answer
    }

    /// Submits the sender's copy of a message that its recipient already has. While somebody waits for `done`, it is retried
    /// instead of refused, and no message with the same weight overtakes it. The senders' inboxes limit the number of copies.
    pub(crate) fn submit_until_stored(
        &self,
        own: Message,
        weight: u32,
        done: oneshot::Sender<Stored>,
    ) {
        self.push(own, weight, done, true);
    }

    /// Submits the sender's copy of a private message that a room has passed on. It is retried while the receiver exists.
    pub fn submit_private_copy(&self, own: Message) -> oneshot::Receiver<Stored> {
        let (done, answer) = oneshot::channel();
        self.submit_until_stored(own, SERVICE_WEIGHT, done);
        // The room's next private message waits for this copy, and a barrier keeps it from lingering.
        self.closer.0.push_barrier(oneshot::channel().0);
        answer
    }

    fn push(
        &self,
        message: Message,
        weight: u32,
        done: oneshot::Sender<Stored>,
        is_sender_copy: bool,
    ) {
        fault::reached(Point::Queued);
        let submitted = self.origin_ids.submitted(&message);
        let submission = Submission {
            message,
            since: Instant::now(),
            done,
            weight,
            is_sender_copy,
        };
        if let Some(limit) = self.closer.0.push(submission) {
            self.metrics.refused(limit);
        }
        if let Some(submitted) = submitted {
            self.origin_ids.add(submitted);
        }
    }

    /// Waits until all earlier submissions are stored and delivered, or certainly not stored. Returns false if that takes
    /// longer than a message may wait.
    pub async fn settled(&self) -> bool {
        let (settled, answer) = oneshot::channel();
        self.closer.0.push_barrier(settled);
        matches!(tokio::time::timeout(WAIT_MAX, answer).await, Ok(Ok(())))
    }

    /// Queues an account's acknowledgements for the next commit.
    pub fn paid(&self, account: AccountId, acknowledged: Acknowledged) {
        self.closer.0.push_paid(account, acknowledged);
    }
}

/// The contents of one commit.
#[derive(Default)]
struct Batch {
    messages: Vec<Submission>,
    paid: Vec<(AccountId, Acknowledged)>,
    /// Callers of [`Writer::settled`] to notify once this batch is written.
    barriers: Vec<oneshot::Sender<()>>,
}

impl Batch {
    fn is_empty(&self) -> bool {
        self.messages.is_empty() && self.paid.is_empty() && self.barriers.is_empty()
    }
}

impl WriterTask {
    /// Runs until every [`Writer`] is dropped and the queue is empty.
    pub fn run(mut self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut ledger_due = Instant::now() + self.ledger_period;
            let mut lingers_until = Instant::now();
            while let Some(mut batch) = self.next_batch(lingers_until).await {
                self.heartbeat.record_iteration(Instant::now());

                // Watermarks must be written even if the queue is never empty.
                if ledger_due <= Instant::now() {
                    ledger_due = Instant::now() + self.ledger_period;
                    batch.paid.splice(..0, std::mem::take(&mut self.paid));
                    batch.paid.extend(self.deliver.paid());
                }
                if batch.is_empty() {
                    let _ = tokio::time::timeout_at(ledger_due, self.queue.changed()).await;
                    continue;
                }

                let barriers = std::mem::take(&mut batch.barriers);
                let has_recipients = batch.messages.iter().any(|one| !one.is_sender_copy);
                let urgent = batch.messages.iter().filter(|one| one.is_urgent()).count();
                let started = Instant::now();
                if !self.write(batch).await {
                    // Dropping the barriers makes `settled` return false.
                    tokio::time::sleep(RETRY_PAUSE).await;
                    continue;
                }
                for settled in barriers {
                    let _ = settled.send(());
                }

                let now = Instant::now();
                if has_recipients {
                    lingers_until = now + LINGER;
                }
                if self.is_member
                    && let Some(pause) = commit_delay::pause_after(urgent, now - started)
                {
                    tokio::time::sleep_until(now + pause).await;
                }
            }

            // The server is stopping. Store the last watermarks, so that acknowledged messages are not delivered again.
            let mut paid = std::mem::take(&mut self.paid);
            paid.extend(self.deliver.paid());
            self.write(Batch {
                paid,
                ..Batch::default()
            })
            .await;
        })
    }

    /// Takes the next batch. If it would hold only a few senders' copies, this first waits for another message until `deadline`.
    async fn next_batch(&self, deadline: Instant) -> Option<Batch> {
        while self.queue.may_linger() && Instant::now() < deadline {
            let _ = tokio::time::timeout_at(deadline, self.queue.changed()).await;
        }
        self.queue.take()
    }

    /// Commits and delivers a batch. Returns false if the commit failed and some of its messages were queued again.
    async fn write(&mut self, mut batch: Batch) -> bool {
        self.number(&mut batch.messages);
        let now = eider_base::clock::timestamp();
        for submission in &mut batch.messages {
            submission.message.stored_at = Some(now);
        }
        let commit = self.commit_of(&batch, now);
        if commit.is_empty() {
            self.deliver_batch(batch.messages, &[]);
            return true;
        }

        let started = Instant::now();
        let outcome = match self.storage.archive_commit(commit).await {
            Ok(positions) => Ok(positions),
            Err(CommitError::Failed(error)) => Err(error),
            Err(CommitError::Unknown(unknown)) => self.resolve(&unknown).await,
        };

        self.metrics
            .commit_seconds
            .observe(started.elapsed().as_secs_f64());
        self.metrics
            .commit_messages
            .observe(batch.messages.len() as f64);
        let commit_outcome = if outcome.is_ok() {
            Outcome::Written
        } else {
            Outcome::Failed
        };
        self.heartbeat.note(commit_outcome, Instant::now());

        match outcome {
            Ok(positions) => {
                fault::reached(Point::Committed);
                self.metrics.debts_made.inc_by(debts(&batch));
                self.deliver_batch(batch.messages, &positions);
                true
            }
            Err(error) => {
                warn!(%error, messages = batch.messages.len(), "cannot store messages in the database");
                self.metrics.commit_failures.inc();

                retry::report_if_permanent("store messages", &error);

                let is_open = !self.queue.is_closed();
                let messages = batch.messages.into_iter();
                let (retried, refused): (Vec<_>, Vec<_>) = messages.partition(|one| {
                    is_open && one.must_stay_queued() && may_succeed_later(one, &error)
                });
                let is_settled = retried.is_empty();
                self.queue.refused.inc_by(refused.len() as u64);
                refuse(refused, &error);
                self.queue.put_back(retried);
                self.paid.extend(batch.paid);

                // The commit may have failed only after a long timeout, during which the queued messages have waited too. Refuse
                // all of them, whatever their age, instead of letting them wait for another attempt. Senders' copies stay queued.
                self.queue.refuse_older(Duration::ZERO);
                is_settled
            }
        }
    }

    /// Assigns outbox sequence numbers, in the order in which the messages are committed and sent.
    fn number(&self, messages: &mut [Submission]) {
        for Submission { message, .. } in messages {
            if let Some(number) = message.outward.as_mut().and_then(RemoteDelivery::number) {
                *number = self.deliver.number(message.to.domain());
            }
        }
    }

    /// Collects everything that a batch must store in one transaction.
    fn commit_of(&self, batch: &Batch, now: Timestamp) -> Commit {
        let mut commit = Commit::default();
        let stored = batch.messages.iter().map(|submission| &submission.message);
        for message in stored.clone() {
            commit.tombstones.extend(message.tombstones.iter().cloned());
            commit.resend_keys.extend(message.resend_key.clone());
        }
        // Two devices can retract the same message at once, but its row must be replaced by a tombstone only once.
        commit.tombstones.sort_by_key(|one| (one.owner.0, one.pos));
        commit.tombstones.dedup_by_key(|one| (one.owner.0, one.pos));

        let stored = stored.filter(|message| message.is_stored());
        commit.complete_events = event_ids::completion(stored.clone(), &*self.deliver);
        for stored in stored {
            // The stanza is listed once. Its archive rows and its outbox row refer to it by this index.
            let message = commit.messages.len();
            commit.messages.push(NewMessage {
                bytes: stored.stanza.as_bytes().clone(),
                text: stored.text.clone(),
            });

            let acknowledged = |bare: &str, account| self.deliver.acknowledged(bare, account);
            let rows = stored.rows.iter();
            commit
                .rows
                .extend(rows.map(|row| row.owner_row(stored, message, now, acknowledged)));
            commit.push_due.extend(self.deliver.markers(stored));
            commit.hook_events.extend_from_slice(&stored.events);

            let outbox_seq = stored.outward.and_then(RemoteDelivery::outbox_seq);
            commit.outbox.extend(outbox_seq.map(|seq| OutboxRow {
                seq,
                from: stored.from.domain().to_owned(),
                to: stored.to.domain().to_owned(),
                message,
                at: now,
            }));
        }

        commit.is_compact = true;
        commit.watermarks = batch
            .paid
            .iter()
            .map(|(account, paid)| (*account, watermark(paid)))
            .collect();
        commit
    }

    /// Delivers the messages and answers their senders. `positions` has the positions of all their rows, in the same order.
    fn deliver_batch(&self, messages: Vec<Submission>, positions: &[Position]) {
        let mut rest = positions;
        for submission in messages {
            let (own, later) = rest.split_at(submission.message.rows.len().min(rest.len()));
            rest = later;

            self.committed(&submission.message, own);
            fault::reached(Point::Routed);

            // The row of a removed owner has position 0.
            let last = own.last().copied().filter(|position| position.0 > 0);
            let row = last.zip(submission.message.stored_at);
            let _ = submission.done.send(Ok(row));
        }
    }

    /// Delivers a stored message. If that panics, the message remains owed and the writer continues, because all other messages
    /// depend on this task.
    fn committed(&self, message: &Message, positions: &[Position]) {
        let delivered = catch_unwind(AssertUnwindSafe(|| {
            self.deliver.committed(message, positions);
        }));
        if delivered.is_err() {
            self.metrics.panics.inc();
            error!(from = %message.from, "delivering a message panicked; the message is stored and will be delivered later");
            let owed = catch_unwind(AssertUnwindSafe(|| self.deliver.failed(message, positions)));
            if owed.is_err() {
                error!(from = %message.from, "scheduling the redelivery also panicked; the message will be delivered after the next restart");
            }
        }
    }

    /// Queries the database until the outcome of a commit is known. The commit's senders get no answer in the meantime. Queued
    /// messages are certainly not stored, so they are refused when they time out.
    async fn resolve(&self, unknown: &Unknown) -> Result<Vec<Position>, eider_storage::Error> {
        warn!("the outcome of a commit is unknown; checking the database");
        loop {
            self.heartbeat.note(Outcome::Unknown, Instant::now());
            match self.storage.archive_resolve(unknown).await {
                Ok(Some(positions)) => return Ok(positions),
                Ok(None) => {
                    return Err(eider_storage::Error::Unavailable(
                        "the transaction was not committed".into(),
                    ));
                }
                Err(error) if !retry::should_retry("determine the outcome of a commit", &error) => {
                    return Err(error);
                }
                Err(error) => {
                    error!(%error, "cannot determine the outcome of a commit yet; retrying")
                }
            }
            self.queue.refuse_older(WAIT_MAX);
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

impl Drop for WriterTask {
    /// Reports the exit to health checks, even after a panic or a cancellation.
    fn drop(&mut self) {
        self.heartbeat.end();
    }
}

/// The number of delivery debts that a batch creates.
fn debts(batch: &Batch) -> u64 {
    let rows = batch
        .messages
        .iter()
        .flat_map(|submission| &submission.message.rows);
    rows.filter(|row| row.debt).count() as u64
}

fn refuse(messages: Vec<Submission>, error: &eider_storage::Error) {
    let reason = match error {
        eider_storage::Error::Fenced => NotStored::Fenced,
        _ => NotStored::Unavailable,
    };
    for submission in messages {
        let _ = submission.done.send(Err(reason));
    }
}

/// Whether a message of a failed commit could be stored later. A refused statement may be due to another message of the batch. If
/// it is due to this one, every batch with it fails, so it is retried only briefly.
fn may_succeed_later(submission: &Submission, error: &eider_storage::Error) -> bool {
    let is_refusal = matches!(error, eider_storage::Error::Other(_));
    error.is_transient() || (is_refusal && submission.since.elapsed() < WAIT_MAX)
}

fn watermark(paid: &Acknowledged) -> Watermark {
    Watermark {
        acked_up_to: paid.up_to,
        acked_above: paid.above.clone(),
    }
}

#[cfg(test)]
mod tests;
