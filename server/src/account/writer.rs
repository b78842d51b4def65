//! The archive writer: one commit for whatever has gathered while the last one ran.
//!
//! The writer also delivers, in commit order: two senders' messages then reach a
//! recipient in the order of its archive. Only after that is the sender's session told.

mod heartbeat;
mod queue;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Weak};
use std::time::Duration;

use eider_storage::{
    AccountId, Commit, CommitError, NewMessage, OutboxRow, PosRange, Position, Storage, Unknown,
    Watermark,
};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{error, warn};

pub use self::heartbeat::{Pulse, Trouble};

use self::heartbeat::Outcome;
use self::queue::Queue;
use crate::account::message::{Message, Outward};
use crate::fault::{self, Point};
use crate::metrics::Metrics;
use crate::sessions::ledger::Acknowledged;

/// The weight of what services and other servers send: that of ordinary clients. One sender's messages have one weight and
/// keep their order.
pub const SERVICE_WEIGHT: u32 = 10;
/// Messages in one commit at most.
const BATCH_MESSAGES: usize = 1_024;
/// A message that waited this long while the database is away is refused: its sender gets
/// `resource-constraint` within 5 s.
const WAIT_MAX: Duration = Duration::from_millis(4_500);
/// Between two looks at a database that does not answer.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// Each row tells how far its owner's debts are paid; all that is paid is written after this time.
const LEDGER_PERIOD: Duration = Duration::from_secs(2);

/// Why a message was not stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NotStored {
    /// Surely not stored: the sender may try again.
    Unavailable,
    /// This member may not write any more.
    Fenced,
}

/// Where the last row of a message lies, 0 where it has none; or why it was not stored.
pub type Stored = Result<i64, NotStored>;

/// A message, and who waits for it.
pub struct Submission {
    /// See [`Message`].
    pub message: Message,
    /// When it was submitted.
    pub since: Instant,
    /// Told once the message is stored and delivered, or surely not stored.
    pub done: oneshot::Sender<Stored>,
    /// The weight of its sender's traffic class.
    weight: u32,
    /// See [`Writer::submit_until_stored`].
    is_retried: bool,
}

/// Delivers what is committed; implemented by the router.
pub trait Deliver: Send + Sync {
    /// Delivers a message whose rows lie at `positions` (in the order of [`Message::rows`]).
    fn committed(&self, message: &Message, positions: &[i64]);
    /// Delivering it has panicked: its debts stay owed.
    fn failed(&self, message: &Message, positions: &[i64]);
    /// Acknowledged debts that changed and are not written yet.
    fn paid(&self) -> Vec<(AccountId, Acknowledged)>;
    /// Up to where the account of this bare JID and number has acknowledged all it was owed; 0: not known.
    fn acknowledged(&self, bare: &str, account: AccountId) -> i64;
    /// The number by which the outbox keeps the next message to this domain.
    fn number(&self, domain: &str) -> i64;
}

impl Submission {
    /// Whether it keeps its place in the queue instead of being refused.
    fn stays(&self) -> bool {
        self.is_retried && !self.done.is_closed()
    }

    /// Surely not stored: the sender may try again.
    fn refuse(self) {
        let _ = self.done.send(Err(NotStored::Unavailable));
    }
}

/// The way to the writer. Cheap to clone.
#[derive(Clone)]
pub struct Writer {
    door: Arc<Door>,
    pulse: Arc<Pulse>,
    metrics: Arc<Metrics>,
}

/// The same for who must not keep the writer at work.
#[derive(Clone)]
pub struct WeakWriter {
    door: Weak<Door>,
    pulse: Arc<Pulse>,
    metrics: Arc<Metrics>,
}

impl WeakWriter {
    /// The way, while anybody else has it.
    pub fn upgrade(&self) -> Option<Writer> {
        Some(Writer {
            door: self.door.upgrade()?,
            pulse: self.pulse.clone(),
            metrics: self.metrics.clone(),
        })
    }
}

/// Closes the queue once nobody can add to it.
struct Door(Arc<Queue>);

impl Drop for Door {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// The writer's own end, to be run as one task.
pub struct WriterTask {
    storage: Arc<dyn Storage>,
    deliver: Arc<dyn Deliver>,
    /// Not written yet because a commit failed; earlier than what the ledgers know.
    paid: Vec<(AccountId, Acknowledged)>,
    ledger_period: Duration,
    pulse: Arc<Pulse>,
    queue: Arc<Queue>,
    metrics: Arc<Metrics>,
}

impl Writer {
    /// The two ends of a queue of at most `queue_max` messages and `queue_max_bytes` of them.
    pub fn new(
        storage: Arc<dyn Storage>,
        deliver: Arc<dyn Deliver>,
        metrics: Arc<Metrics>,
        queue_max: usize,
        queue_max_bytes: u64,
    ) -> (Writer, WriterTask) {
        let queue = Queue::new(queue_max, queue_max_bytes);
        let pulse = Arc::new(Pulse::new(Instant::now()));
        let task = WriterTask {
            storage,
            deliver,
            paid: Vec::new(),
            ledger_period: LEDGER_PERIOD,
            pulse: pulse.clone(),
            queue: queue.clone(),
            metrics: metrics.clone(),
        };
        let writer = Writer {
            door: Arc::new(Door(queue)),
            pulse,
            metrics,
        };
        (writer, task)
    }

    /// The same without keeping the writer alive.
    pub fn weak(&self) -> WeakWriter {
        WeakWriter {
            door: Arc::downgrade(&self.door),
            pulse: self.pulse.clone(),
            metrics: self.metrics.clone(),
        }
    }

    /// A look at how many messages wait. Does not keep the writer alive.
    pub fn depth(&self) -> impl Fn() -> usize + Send + Sync + use<> {
        let queue = self.door.0.clone();
        move || queue.len()
    }

    /// Whether it lives and writes. Does not keep the writer alive.
    pub fn pulse(&self) -> Arc<Pulse> {
        self.pulse.clone()
    }

    /// Submits a message of a sender whose traffic class has this weight. The answer comes after
    /// delivery; an error where the queue has no room for it, or lately needs it for heavier ones.
    pub fn submit(&self, message: Message, weight: u32) -> oneshot::Receiver<Stored> {
        let (done, answer) = oneshot::channel();
        self.push(message, weight, done, false);
        answer
    }

    /// Submits the sender's side of a message that its recipient already has. While somebody waits for `done`, it is not
    /// refused but retried, and nothing of its weight overtakes it. The senders' inboxes limit the number of these.
    pub fn submit_until_stored(&self, own: Message, weight: u32, done: oneshot::Sender<Stored>) {
        self.push(own, weight, done, true);
    }

    fn push(&self, message: Message, weight: u32, done: oneshot::Sender<Stored>, is_retried: bool) {
        fault::reached(Point::Queued);
        let submission = Submission {
            message,
            since: Instant::now(),
            done,
            weight,
            is_retried,
        };
        if let Some(limit) = self.door.0.push(submission) {
            self.metrics.refused(limit);
        }
    }

    /// Waits until all that was submitted before is stored and delivered, or surely not stored. False where
    /// that takes longer than a message may wait.
    pub async fn settled(&self) -> bool {
        let (settled, answer) = oneshot::channel();
        self.door.0.push_look(settled);
        matches!(tokio::time::timeout(WAIT_MAX, answer).await, Ok(Ok(())))
    }

    /// Has an account's acknowledged debts written soon.
    pub fn paid(&self, account: AccountId, acknowledged: Acknowledged) {
        self.door.0.push_paid(account, acknowledged);
    }
}

/// What goes into one commit.
#[derive(Default)]
struct Batch {
    messages: Vec<Submission>,
    paid: Vec<(AccountId, Acknowledged)>,
    /// Told once this is written.
    looks: Vec<oneshot::Sender<()>>,
}

impl Batch {
    fn is_empty(&self) -> bool {
        self.messages.is_empty() && self.paid.is_empty() && self.looks.is_empty()
    }
}

impl WriterTask {
    /// Runs until every [`Writer`] is gone and all is written.
    pub async fn run(mut self) {
        let mut ledger_due = Instant::now() + self.ledger_period;
        while let Some(mut batch) = self.queue.take() {
            self.pulse.turn(Instant::now());
            // Also while messages never stop coming.
            if ledger_due <= Instant::now() {
                ledger_due = Instant::now() + self.ledger_period;
                batch.paid.splice(..0, std::mem::take(&mut self.paid));
                batch.paid.extend(self.deliver.paid());
            }
            if batch.is_empty() {
                let _ = tokio::time::timeout_at(ledger_due, self.queue.news()).await;
                continue;
            }
            let looks = std::mem::take(&mut batch.looks);
            if !self.write(batch).await {
                // Those who wait in `settled` are told that it is not.
                tokio::time::sleep(RETRY_PAUSE).await;
                continue;
            }
            for settled in looks {
                let _ = settled.send(());
            }
        }
        let mut paid = std::mem::take(&mut self.paid);
        paid.extend(self.deliver.paid());
        self.write(Batch {
            paid,
            ..Batch::default()
        })
        .await;
    }

    /// False if the commit failed and some of its messages are in the queue again.
    async fn write(&mut self, mut batch: Batch) -> bool {
        self.number(&mut batch.messages);
        let commit = self.commit_of(&batch);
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
        let noted = if outcome.is_ok() {
            Outcome::Written
        } else {
            Outcome::Failed
        };
        self.pulse.note(noted, Instant::now());
        match outcome {
            Ok(positions) => {
                fault::reached(Point::Committed);
                self.metrics.debts_made.inc_by(debts(&batch));
                self.deliver_batch(batch.messages, &positions);
                true
            }
            Err(error) => {
                warn!(%error, messages = batch.messages.len(), "messages not stored");
                self.metrics.commit_failures.inc();
                let may_retry = may_pass(&error) && !self.queue.is_closed();
                let messages = batch.messages.into_iter();
                let (retried, refused): (Vec<_>, _) =
                    messages.partition(|one| may_retry && one.stays());
                let is_settled = retried.is_empty();
                refuse(refused, &error);
                self.queue.put_back(retried);
                self.paid.extend(batch.paid);
                // What gathered behind a commit that took its whole deadline has waited as long.
                self.queue.refuse_older(Duration::ZERO);
                is_settled
            }
        }
    }

    /// Numbers what the outbox is to keep: in the order in which it is committed and sent.
    fn number(&self, messages: &mut [Submission]) {
        for Submission { message, .. } in messages {
            if let Some(number) = message.outward.as_mut().and_then(Outward::number) {
                *number = self.deliver.number(message.to.domain());
            }
        }
    }

    fn commit_of(&self, batch: &Batch) -> Commit {
        let mut commit = Commit::default();
        let now = crate::clock::timestamp();
        let stored = batch.messages.iter().map(|submission| &submission.message);
        for message in stored.clone() {
            commit.tombstones.extend(message.tombstones.iter().cloned());
            commit.resend_keys.extend(message.resend_key.clone());
        }
        for stored in stored.filter(|message| message.is_stored()) {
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
            let kept = stored.outward.and_then(Outward::kept);
            commit.outbox.extend(kept.map(|seq| OutboxRow {
                seq,
                from: stored.from.domain().to_owned(),
                to: stored.to.domain().to_owned(),
                message,
                at: now,
            }));
        }
        commit.watermarks = batch
            .paid
            .iter()
            .map(|(account, paid)| (*account, watermark(paid)))
            .collect();
        commit
    }

    fn deliver_batch(&self, messages: Vec<Submission>, positions: &[Position]) {
        let mut rest = positions;
        let mut own = Vec::with_capacity(2);
        for submission in messages {
            let (mine, others) = rest.split_at(submission.message.rows.len().min(rest.len()));
            rest = others;
            own.clear();
            own.extend(mine.iter().map(|position| position.0));
            self.committed(&submission.message, &own);
            fault::reached(Point::Routed);
            let _ = submission
                .done
                .send(Ok(own.last().copied().unwrap_or_default()));
        }
    }

    /// Delivers a stored message. Where that panics the message stays owed, and all others go on: without this
    /// task nobody's messages would.
    fn committed(&self, message: &Message, positions: &[i64]) {
        let delivered = catch_unwind(AssertUnwindSafe(|| {
            self.deliver.committed(message, positions);
        }));
        if delivered.is_err() {
            self.metrics.panics.inc();
            error!(from = %message.from, "delivery of a message failed; it stays owed");
            let owed = catch_unwind(AssertUnwindSafe(|| self.deliver.failed(message, positions)));
            if owed.is_err() {
                error!(from = %message.from, "the message is delivered after the next start");
            }
        }
    }

    /// Asks until the fate of a commit is known. Nobody is told anything meanwhile; what
    /// waits in the queue is surely not stored and is refused in time.
    async fn resolve(&self, unknown: &Unknown) -> Result<Vec<Position>, eider_storage::Error> {
        warn!("the outcome of a commit is unknown; asking the database");
        loop {
            self.pulse.note(Outcome::Unknown, Instant::now());
            match self.storage.archive_resolve(unknown).await {
                Ok(Some(positions)) => return Ok(positions),
                Ok(None) => {
                    return Err(eider_storage::Error::Unavailable(
                        "the commit did not happen".into(),
                    ));
                }
                Err(error) => error!(%error, "the fate of a commit cannot be learnt yet"),
            }
            self.queue.refuse_older(WAIT_MAX);
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

impl Drop for WriterTask {
    /// However its task ends.
    fn drop(&mut self) {
        self.pulse.end();
    }
}

/// How many debts a batch makes.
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

/// Whether the same commit could succeed later. A full disk is among the `Other` errors.
fn may_pass(error: &eider_storage::Error) -> bool {
    error.is_transient() || matches!(error, eider_storage::Error::Other(_))
}

fn watermark(paid: &Acknowledged) -> Watermark {
    Watermark {
        acked_up_to: Position(paid.up_to),
        acked_above: paid
            .above
            .iter()
            .map(|(first, last)| PosRange {
                first: Position(*first),
                last: Position(*last),
            })
            .collect(),
    }
}

#[cfg(test)]
mod tests;
