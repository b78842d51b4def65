//! The gates: one queue for each slot, which sends peer messages to the slot's home.
//!
//! A home first *accepts* a message, and may send the *answer* later. Until it is accepted, a message is kept, so that it can be
//! sent again. Except for [`Waiting::First`], it never overtakes an earlier one for the same slot. A gate therefore sends to only
//! one run at a time. If the slot's home changes, the gate *holds* new messages until the previous run has accepted or refused
//! all that it was sent, or is dead.
//!
//! Members learn of a change to the `View` at different times, so each message carries the revision by which it was routed. A run
//! *refuses* a message if it does not serve the slot, or has begun to serve it only after that revision. The gate then holds the
//! message again, and retries with a newer view, or after the next `sweep`, which runs every second.
//!
//! Each message has a number, which the replies refer to, and a gate sends its held messages in the order of these numbers. This
//! file does no I/O.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use bytes::Bytes;
use eider_base::slots::{NOBODY, Run, Slot, View};
use foldhash::fast::RandomState;
use tokio::time::Instant;

use super::frame::{Address, Frame};
use super::reply::Reply;

/// How long a message waits for its slot to have a home.
const NO_HOME_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a message waits for its answer once a home may have received it.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// While the gates keep more bytes than this, even `Lasting` and `First` messages time out, to leave room for message stanzas.
const LASTING_BYTES: usize = 16 * 1024 * 1024;
/// This is added to the number of every message except the `First` ones, so that those sort before all others.
const FIRST_ORDINARY_NUMBER: u64 = 1 << 62;

/// The callback that receives a message's reply.
pub type Waiter = Box<dyn FnOnce(Reply) + Send>;

/// How a message waits at its gate.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Waiting {
    /// In order, until it times out.
    Limited,
    /// In order, without a timeout below `LASTING_BYTES`. For messages whose loss nothing would repair, such as presence.
    Lasting,
    /// Like `Lasting`, but ahead of the others. For the messages that a change of the slots' homes causes.
    First,
}

/// A message that has not been answered yet.
struct Pending {
    /// The slot whose gate waits for this message. `None` once it is accepted, or if it was sent directly to a run.
    slot: Option<Slot>,
    /// The slot of the account or room on whose behalf it is sent: its [author](super::Route::author).
    author_slot: Option<Slot>,
    message: Bytes,
    /// The run that it was sent to, or [`NOBODY`] while it is held.
    run: Run,
    /// Whether a run that has died may have handled it. The next home then checks for a duplicate.
    is_repeated: bool,
    waiting: Waiting,
    since: Instant,
    waiter: Waiter,
}

/// The outgoing queue of one slot. It exists only while the slot has messages.
#[derive(Default)]
struct Gate {
    /// The run that the unaccepted messages were sent to, and the revision of the view at that time.
    run: Run,
    revision: u64,
    /// How many messages were sent to `run`, and have been neither accepted nor refused yet.
    unaccepted: u32,
    /// The numbers of the messages that have not been sent.
    held: BTreeSet<u64>,
    /// Whether `run` has refused a message that was routed by `revision`. Nothing is sent while this is set.
    was_refused: bool,
}

/// The I/O that the gates need. The owner of the gates implements it.
pub trait GateOutput {
    fn send(&self, run: Run, frame: &Frame);
    /// Reports whether a slot has waiting messages. While it has, local work for the slot must queue behind them.
    fn is_busy(&self, slot: Slot, is_busy: bool);
}

/// The gates of all slots, and all messages that wait for an answer.
#[derive(Default)]
pub struct Gates {
    pending: HashMap<u64, Pending, RandomState>,
    gates: HashMap<Slot, Gate, RandomState>,
    /// Counts all messages. It does not include `FIRST_ORDINARY_NUMBER`.
    last_number: u64,
    /// The total size of the kept messages.
    pub bytes: usize,
    /// No home will answer any more, so every message counts as timed out.
    pub is_abandoned: bool,
}

impl Gates {
    fn add_pending(
        &mut self,
        waiting: Waiting,
        author_slot: Option<Slot>,
        slot: Option<Slot>,
        message: Bytes,
        waiter: Waiter,
    ) -> u64 {
        let base = if waiting == Waiting::First {
            0
        } else {
            FIRST_ORDINARY_NUMBER
        };
        self.last_number += 1;
        self.bytes += message.len();
        let pending = Pending {
            slot,
            author_slot,
            message,
            run: NOBODY,
            is_repeated: false,
            waiting,
            since: Instant::now(),
            waiter,
        };
        self.pending.insert(base + self.last_number, pending);
        base + self.last_number
    }

    /// Queues a message for `slot`. [`Gates::open`] sends it.
    pub fn hold(
        &mut self,
        author_slot: Option<Slot>,
        slot: Slot,
        message: Bytes,
        waiting: Waiting,
        waiter: Waiter,
    ) {
        let number = self.add_pending(waiting, author_slot, Some(slot), message, waiter);
        self.gates.entry(slot).or_default().held.insert(number);
    }

    /// Registers a waiter for a message that is sent directly to a run, and returns the number for that message.
    pub fn expect(&mut self, run: Run, waiter: Waiter) -> u64 {
        let number = self.add_pending(Waiting::Limited, None, None, Bytes::new(), waiter);
        self.pending
            .entry(number)
            .and_modify(|entry| entry.run = run);
        number
    }

    /// Sends a gate's held messages, if it may send to the slot's current home.
    pub fn open(&mut self, slot: Slot, view: &View, output: &impl GateOutput) {
        let Some(gate) = self.gates.get_mut(&slot) else {
            return;
        };
        let home = view.home(slot);
        if gate.unaccepted == 0 {
            // No message is under way, so the gate can be removed, or can switch to the current home without reordering anything.
            if gate.held.is_empty() {
                self.gates.remove(&slot);
                return output.is_busy(slot, false);
            }
            // A refusal holds only for the revision at which it was given.
            gate.was_refused &= gate.revision == view.revision;
            (gate.run, gate.revision) = (home, view.revision);
        }
        output.is_busy(slot, true);
        // Keep holding after a refusal, while an earlier home still has unaccepted messages, and while the home is not a known,
        // live run.
        if gate.was_refused || gate.run != home || !view.runs.contains(&home) {
            return;
        }
        while let Some(number) = gate.held.pop_first()
            && let Some(pending) = self.pending.get_mut(&number)
        {
            let address = Address {
                slot,
                // Use the revision of the earlier messages, so that a home that refused one of them refuses this one too.
                revision: gate.revision,
                is_repeated: pending.is_repeated,
            };
            pending.run = home;
            gate.unaccepted += 1;
            output.send(home, &Frame::Ask(number, address, pending.message.clone()));
        }
    }

    pub fn open_all(&mut self, view: &View, output: &impl GateOutput) {
        for slot in self.gates.keys().copied().collect::<Vec<_>>() {
            self.open(slot, view, output);
        }
    }

    /// Records that a home has accepted a message. Its gate no longer waits for it, and it is never repeated.
    pub fn mark_accepted(&mut self, number: u64, view: &View, output: &impl GateOutput) {
        let Some(pending) = self.pending.get_mut(&number) else {
            return;
        };
        self.bytes -= std::mem::take(&mut pending.message).len();
        let Some(slot) = pending.slot.take() else {
            return;
        };
        // A message that has timed out may still be held. Only one that was sent counts as unaccepted.
        if let Some(gate) = self.gates.get_mut(&slot)
            && !gate.held.remove(&number)
        {
            gate.unaccepted -= 1;
        }
        self.open(slot, view, output);
    }

    /// Removes a message that is answered or has timed out, and returns its waiter.
    pub fn end(&mut self, number: u64, view: &View, output: &impl GateOutput) -> Option<Waiter> {
        self.mark_accepted(number, view, output);
        Some(self.pending.remove(&number)?.waiter)
    }

    /// Holds a message again, because the run that received it does not serve its slot.
    pub fn requeue_misrouted(&mut self, number: u64, view: &View, output: &impl GateOutput) {
        if let Some((slot, gate)) = self.hold_again(number) {
            gate.was_refused = true;
            self.open(slot, view, output);
        }
    }

    /// Moves a sent message back to its gate's held messages. `None` if no gate is waiting for its answer.
    fn hold_again(&mut self, number: u64) -> Option<(Slot, &mut Gate)> {
        let pending = self.pending.get_mut(&number)?;
        let slot = pending.slot.filter(|_| pending.run != NOBODY)?;
        pending.run = NOBODY;
        let gate = self.gates.get_mut(&slot)?;
        gate.unaccepted -= 1;
        gate.held.insert(number);
        Some((slot, gate))
    }

    /// Handles the death of a run: its unaccepted messages are held again for the next home. Returns the waiters of the messages
    /// that cannot be repeated, because the run had accepted them or they were addressed to the run itself.
    pub fn dead(&mut self, run: Run) -> Vec<Waiter> {
        let sent_to_run = self
            .pending
            .iter_mut()
            .filter(|(_, entry)| entry.run == run);
        let repeat = |(number, entry): (&u64, &mut Pending)| {
            entry.is_repeated = true;
            *number
        };
        let sent_to_run: Vec<u64> = sent_to_run.map(repeat).collect();
        let mut lost = Vec::new();
        for number in sent_to_run {
            if self.hold_again(number).is_none() {
                lost.extend(self.pending.remove(&number).map(|entry| entry.waiter));
            }
        }
        lost
    }

    /// Removes the messages that have timed out and returns their waiters. Also retries refused messages.
    pub fn sweep(&mut self, view: &View, output: &impl GateOutput) -> Vec<Waiter> {
        let now = Instant::now();
        // A `First` message gets twice the time, because it must outlast the messages behind it. A message that no home can have
        // seen gives up early.
        let is_timed_out = |number: u64, pending: &Pending| {
            if self.is_abandoned {
                return true;
            }
            if pending.waiting != Waiting::Limited && self.bytes <= LASTING_BYTES {
                return false;
            }
            let timeout = if number < FIRST_ORDINARY_NUMBER {
                2 * ANSWER_TIMEOUT
            } else if pending.run == NOBODY && !pending.is_repeated {
                NO_HOME_TIMEOUT
            } else {
                ANSWER_TIMEOUT
            };
            pending.since + timeout < now
        };
        let timed_out = self
            .pending
            .iter()
            .filter(|(number, pending)| is_timed_out(**number, pending));
        let timed_out: Vec<u64> = timed_out.map(|(number, _)| *number).collect();
        let timed_out = timed_out.into_iter();
        let waiters = timed_out.filter_map(|number| self.end(number, view, output));
        let waiters = waiters.collect();
        // Retry after a refusal even if the view has not changed, but only once all messages of that attempt have been settled.
        for gate in self.gates.values_mut().filter(|gate| gate.unaccepted == 0) {
            gate.was_refused = false;
        }
        self.open_all(view, output);
        waiters
    }

    /// The number of the newest message, for [`Gates::unaccepted`].
    pub fn last_number(&self) -> u64 {
        self.last_number
    }

    /// The author's and the target's slot of each message up to `last_number` that no home has accepted yet. A slot waits for
    /// its authors' messages before it moves, so that their later messages from the new home cannot overtake them.
    pub fn unaccepted(&self, last_number: u64) -> impl Iterator<Item = (Option<Slot>, Slot)> {
        // The remainder removes `FIRST_ORDINARY_NUMBER` from a message's number.
        let earlier = (self.pending.iter())
            .filter(move |(number, _)| *number % FIRST_ORDINARY_NUMBER <= last_number);
        earlier.filter_map(|(_, pending)| Some((pending.author_slot, pending.slot?)))
    }
}
