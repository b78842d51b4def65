//! Parcels on their way to the homes of slots: each is kept until it is answered, and none passes an earlier one of its slot.
//!
//! A slot's gate is open to one run, or holds. It opens to another only after the first has answered all, or is dead. No I/O.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use bytes::Bytes;
use foldhash::fast::RandomState;
use tokio::time::Instant;

use super::frame::{Address, Frame};
use super::reply::Reply;
use crate::cluster::slots::{NOBODY, Run, Slot, View};

/// For so long a parcel waits for its slot to have a home.
const HELD_MAX: Duration = Duration::from_secs(15);
/// And for so long for its answer, once a home may have taken it.
pub const SENT_MAX: Duration = Duration::from_secs(60);
/// While the gates hold more than this, lasting parcels time out too, so that they leave room for messages.
const LASTING_BYTES: usize = 16 * 1024 * 1024;
/// Numbers below it go before all others of their slot.
const ORDINARY: u64 = 1 << 62;

/// Who waits for an answer.
pub type Waiter = Box<dyn FnOnce(Reply) + Send>;

/// How a parcel waits at its gate.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Waiting {
    /// In order, until it times out.
    Limited,
    /// In order, without a timeout.
    Lasting,
    /// Ahead of the others, without a timeout.
    First,
}

struct Pending {
    /// `None`: its gate does not wait for it.
    slot: Option<Slot>,
    /// The slot of its [author](super::Route::author).
    from: Option<Slot>,
    parcel: Bytes,
    /// Where it is; [`NOBODY`] while it is held.
    run: Run,
    is_repeated: bool,
    waiting: Waiting,
    since: Instant,
    waiter: Waiter,
}

/// Of a slot that has parcels.
#[derive(Default)]
struct Gate {
    /// Where the unanswered ones went, and by which view.
    run: Run,
    revision: u64,
    unanswered: u32,
    held: BTreeSet<u64>,
    /// That run does not serve the slot by that view.
    has_bounced: bool,
}

/// What the owner of the gates does for them.
pub trait OutboundRouter {
    /// Sends a frame.
    fn send(&self, run: Run, frame: &Frame);
    /// A slot has parcels, or has none any more.
    fn is_busy(&self, slot: Slot, is_busy: bool);
}

/// See the module's documentation.
#[derive(Default)]
pub struct Gates {
    pending: HashMap<u64, Pending, RandomState>,
    gates: HashMap<Slot, Gate, RandomState>,
    last: u64,
    /// Of all parcels that are kept.
    pub bytes: usize,
    /// No home will answer any more: every parcel counts as timed out.
    pub is_abandoned: bool,
}

impl Gates {
    fn keep(
        &mut self,
        waiting: Waiting,
        [from, slot]: [Option<Slot>; 2],
        parcel: Bytes,
        waiter: Waiter,
    ) -> u64 {
        let base = if waiting == Waiting::First {
            0
        } else {
            ORDINARY
        };
        self.last += 1;
        self.bytes += parcel.len();
        let pending = Pending {
            slot,
            from,
            parcel,
            run: NOBODY,
            is_repeated: false,
            waiting,
            since: Instant::now(),
            waiter,
        };
        self.pending.insert(base + self.last, pending);
        base + self.last
    }

    /// Takes a parcel from one slot for another; it goes with [`Gates::open`].
    pub fn hold(
        &mut self,
        (from, slot): (Option<Slot>, Slot),
        parcel: Bytes,
        waiting: Waiting,
        waiter: Waiter,
    ) {
        let number = self.keep(waiting, [from, Some(slot)], parcel, waiter);
        self.gates.entry(slot).or_default().held.insert(number);
    }

    /// The number by which a run answers a parcel that is for no slot.
    pub fn expect(&mut self, run: Run, waiter: Waiter) -> u64 {
        let number = self.keep(Waiting::Limited, [None; 2], Bytes::new(), waiter);
        self.pending.entry(number).and_modify(|one| one.run = run);
        number
    }

    /// Sends what a gate holds, where it may.
    pub fn open(&mut self, slot: Slot, view: &View, ways: &impl OutboundRouter) {
        let Some(gate) = self.gates.get_mut(&slot) else {
            return;
        };
        let home = view.home(slot);
        if gate.unanswered == 0 {
            if gate.held.is_empty() {
                self.gates.remove(&slot);
                return ways.is_busy(slot, false);
            }
            gate.has_bounced &= gate.revision == view.revision;
            (gate.run, gate.revision) = (home, view.revision);
        }
        ways.is_busy(slot, true);
        if gate.has_bounced || gate.run != home || !view.runs.contains(&home) {
            return;
        }
        while let Some(number) = gate.held.pop_first()
            && let Some(pending) = self.pending.get_mut(&number)
        {
            let address = Address {
                slot: view.slot_for(home, slot),
                // That of those before it: a home that has refused one of them refuses this too.
                revision: gate.revision,
                is_repeated: pending.is_repeated,
            };
            pending.run = home;
            gate.unanswered += 1;
            ways.send(home, &Frame::Ask(number, address, pending.parcel.clone()));
        }
    }

    /// The same for all.
    pub fn open_all(&mut self, view: &View, ways: &impl OutboundRouter) {
        for slot in self.gates.keys().copied().collect::<Vec<_>>() {
            self.open(slot, view, ways);
        }
    }

    /// A home has taken a parcel for good: its gate waits for it no more, and it is never sent again.
    pub fn begun(&mut self, number: u64, view: &View, ways: &impl OutboundRouter) {
        let Some(pending) = self.pending.get_mut(&number) else {
            return;
        };
        self.bytes -= std::mem::take(&mut pending.parcel).len();
        let Some(slot) = pending.slot.take() else {
            return;
        };
        if let Some(gate) = self.gates.get_mut(&slot)
            && !gate.held.remove(&number)
        {
            gate.unanswered -= 1;
        }
        self.open(slot, view, ways);
    }

    /// A parcel needs no keeping any more; who waits for it.
    pub fn end(&mut self, number: u64, view: &View, ways: &impl OutboundRouter) -> Option<Waiter> {
        self.begun(number, view, ways);
        Some(self.pending.remove(&number)?.waiter)
    }

    /// The run that got a parcel does not serve its slot.
    pub fn not_here(&mut self, number: u64, view: &View, ways: &impl OutboundRouter) {
        if let Some((slot, gate)) = self.hold_again(number) {
            gate.has_bounced = true;
            self.open(slot, view, ways);
        }
    }

    fn hold_again(&mut self, number: u64) -> Option<(Slot, &mut Gate)> {
        let pending = self.pending.get_mut(&number)?;
        let slot = pending.slot.filter(|_| pending.run != NOBODY)?;
        pending.run = NOBODY;
        let gate = self.gates.get_mut(&slot)?;
        gate.unanswered -= 1;
        gate.held.insert(number);
        Some((slot, gate))
    }

    /// A run is dead: what it has not answered goes to the next home. Who waits for what nobody else can answer.
    pub fn dead(&mut self, run: Run) -> Vec<Waiter> {
        let there = self.pending.iter_mut().filter(|(_, one)| one.run == run);
        let repeat = |(number, one): (&u64, &mut Pending)| {
            one.is_repeated = true;
            *number
        };
        let there: Vec<u64> = there.map(repeat).collect();
        let mut lost = Vec::new();
        for number in there {
            if self.hold_again(number).is_none() {
                lost.extend(self.pending.remove(&number).map(|one| one.waiter));
            }
        }
        lost
    }

    /// Gives up what has waited for too long, and tries again what was refused. Who waits for the former.
    pub fn sweep(&mut self, view: &View, ways: &impl OutboundRouter) -> Vec<Waiter> {
        let now = Instant::now();
        // Those that go first outlast all that they stand before.
        let is_late = |number: u64, one: &Pending| match one.run == NOBODY && !one.is_repeated {
            _ if self.is_abandoned => true,
            _ if one.waiting != Waiting::Limited && self.bytes <= LASTING_BYTES => false,
            _ if number < ORDINARY => one.since + 2 * SENT_MAX < now,
            true => one.since + HELD_MAX < now,
            false => one.since + SENT_MAX < now,
        };
        let late = self
            .pending
            .iter()
            .filter(|(number, one)| is_late(**number, one));
        let late: Vec<u64> = late.map(|(number, _)| *number).collect();
        let late = late.into_iter();
        let waiters = late.filter_map(|number| self.end(number, view, ways));
        let waiters = waiters.collect();
        for gate in self.gates.values_mut().filter(|gate| gate.unanswered == 0) {
            gate.has_bounced = false;
        }
        self.open_all(view, ways);
        waiters
    }

    /// The last number that was given.
    pub fn mark(&self) -> u64 {
        self.last
    }

    /// From and to which slots the parcels up to a mark go that are not taken yet.
    pub fn untaken(&self, mark: u64) -> impl Iterator<Item = (Option<Slot>, Slot)> {
        let earlier = (self.pending.iter()).filter(move |(number, _)| *number % ORDINARY <= mark);
        earlier.filter_map(|(_, one)| Some((one.from, one.slot?)))
    }
}
