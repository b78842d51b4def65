//! Delivery debts of one account while it has sessions.
//!
//! A debt is an archive row above the account's acknowledged watermark. The ledger
//! knows which session holds which of them right now, and how far the watermark may move.

use std::collections::{BTreeMap, BTreeSet};

use smallvec::SmallVec;

/// Debts held in memory per account; beyond it the ledger stops counting and the next
/// catch-up reads the archive again.
const OUTSTANDING_MAX: usize = 16_384;
/// Of them, those that sessions have left in storage; what is left beyond is owed to nobody once another has it. There has
/// to be room beside them: they stay until a client is back that may be away for long.
const LEFT_MAX: usize = OUTSTANDING_MAX / 2;

/// The keys of the sessions that hold a debt.
pub type Holders = SmallVec<[u64; 1]>;

/// Stands among them for a client that has acknowledged it; no session has this key.
const TAKEN: u64 = 0;

/// What was acknowledged: all up to `up_to`, and the listed ranges above it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Acknowledged {
    /// Every debt at or below this position is paid.
    pub up_to: i64,
    /// Paid debts above `up_to`, as inclusive ranges in order.
    pub above: Vec<(i64, i64)>,
}

impl Acknowledged {
    /// That was acknowledged too.
    pub fn add(&mut self, other: Acknowledged) {
        self.up_to = self.up_to.max(other.up_to);
        let mut ranges = std::mem::take(&mut self.above);
        ranges.extend(other.above);
        ranges.retain(|range| range.1 > self.up_to);
        ranges.sort_unstable();
        for (from, to) in ranges {
            match self.above.last_mut() {
                Some(last) if from <= last.1 + 1 => last.1 = last.1.max(to),
                _ => self.above.push((from.max(self.up_to + 1), to)),
            }
        }
        self.above.truncate(OUTSTANDING_MAX);
    }
}

/// See the module's documentation.
#[derive(Debug)]
pub struct Ledger {
    base: Acknowledged,
    /// Unpaid debts known, with who holds each.
    outstanding: BTreeMap<i64, Holders>,
    /// Who had no room for a debt and has still to read it from storage, however many others have taken it.
    left: BTreeMap<i64, Holders>,
    /// Paid before the archive was read to its end; empty once complete.
    paid_early: BTreeSet<i64>,
    /// Highest position seen, paid or not.
    known_to: i64,
    /// Whether `outstanding` holds every unpaid debt up to `known_to`.
    complete: bool,
    /// How often debts were dropped because there were too many: a catch-up that began before may have read past them.
    drops: u64,
    dirty: bool,
    /// Whether debts were read from storage since the last time that none was left.
    had_backlog: bool,
}

impl Ledger {
    /// Starts from what storage knows; incomplete until a catch-up has read the archive.
    pub fn new(stored: Acknowledged) -> Ledger {
        let known_to = stored
            .above
            .last()
            .map_or(stored.up_to, |range| range.1.max(stored.up_to));
        Ledger {
            base: stored,
            outstanding: BTreeMap::new(),
            left: BTreeMap::new(),
            paid_early: BTreeSet::new(),
            known_to,
            complete: false,
            drops: 0,
            dirty: false,
            had_backlog: false,
        }
    }

    /// Notes a committed debt that `holders` have taken (nobody: it is owed), unless it is paid already.
    pub fn add(&mut self, position: i64, holders: Holders) {
        if position <= self.known_to && self.is_paid(position) {
            return;
        }
        self.known_to = self.known_to.max(position);
        self.outstanding
            .entry(position)
            .or_default()
            .extend(holders);
        if self.outstanding.len() > OUTSTANDING_MAX {
            self.be_incomplete();
            self.drops += 1;
            self.outstanding.retain(|_, holders| !holders.is_empty());
        }
    }

    /// Notes that a session had no room for a debt: it stays one until that session has read it, too. False where
    /// it is paid, or too many are left.
    pub fn leave(&mut self, position: i64, session: u64) -> bool {
        let stays = self.left.len() < LEFT_MAX && self.outstanding.contains_key(&position);
        if stays {
            self.left.entry(position).or_default().push(session);
        }
        stays
    }

    /// What a session has left, and whether another client has acknowledged it: for the session's next run.
    pub fn left_by(&self, session: u64) -> Vec<(i64, bool)> {
        let left = self.left.iter();
        let left = left.filter(|(_, leavers)| leavers.contains(&session));
        let is_taken = |position| {
            let holders = self.outstanding.get(position);
            holders.is_some_and(|holders| holders.contains(&TAKEN))
        };
        left.map(|(position, _)| (*position, is_taken(position)))
            .collect()
    }

    /// Notes what a session had left in the last run.
    pub fn leave_again(&mut self, left: &[(i64, bool)], session: u64) {
        for (position, is_taken) in left {
            let holders = is_taken.then_some(TAKEN);
            self.add(*position, holders.into_iter().collect());
            self.leave(*position, session);
        }
    }

    /// Whether a session left a debt; from now on it has not.
    fn take_left(&mut self, position: i64, session: u64) -> bool {
        let Some(leavers) = self.left.get_mut(&position) else {
            return false;
        };
        let before = leavers.len();
        leavers.retain(|leaver| *leaver != session);
        let was_left = leavers.len() < before;
        if leavers.is_empty() {
            self.left.remove(&position);
        }
        was_left
    }

    /// What a catch-up that begins now hands to [`Ledger::caught_up`].
    pub fn drops(&self) -> u64 {
        self.drops
    }

    /// Whether the session need not be given a debt that comes live: a catch-up read it between its
    /// commit and now, so that the session holds it or it is paid.
    pub fn spares(&self, position: i64, session: u64) -> bool {
        position <= self.known_to
            && match self.outstanding.get(&position) {
                Some(holders) => holders.contains(&session),
                None => self.is_paid(position),
            }
    }

    /// From now on there may be debts that it does not know. Until then what it did not know was paid: that is noted.
    fn be_incomplete(&mut self) {
        if self.complete {
            self.base = self.acknowledged();
        }
        self.complete = false;
    }

    /// The ledger for the account's next session: what was owed meanwhile is not in it yet.
    pub fn reopened(mut self) -> Ledger {
        self.be_incomplete();
        self
    }

    /// Takes a debt for a session; false where it is paid, or held by itself or by one that `reaches` its client.
    pub fn claim(&mut self, position: i64, session: u64, reaches: impl Fn(u64) -> bool) -> bool {
        let has_it = |holder: &u64| *holder == session || *holder == TAKEN || reaches(*holder);
        let held = self.outstanding.get(&position);
        let is_served = held.is_some_and(|holders| holders.iter().any(has_it));
        if !self.take_left(position, session) && (is_served || self.is_paid(position)) {
            return false;
        }
        self.add(position, SmallVec::from([session]));
        self.had_backlog = true;
        true
    }

    /// The debt is paid: a client acknowledged it, or it was written to one without stream management.
    pub fn pay(&mut self, position: i64) {
        if self.left.contains_key(&position)
            && let Some(holders) = self.outstanding.get_mut(&position)
        {
            *holders = SmallVec::from([TAKEN]);
            return;
        }
        let was_owed = self.outstanding.remove(&position).is_some();
        self.dirty |= was_owed;
        if was_owed && !self.complete && self.paid_early.len() < OUTSTANDING_MAX {
            self.paid_early.insert(position);
        }
    }

    /// A session has ended: what it held is owed, unless another client has it.
    pub fn release(&mut self, session: u64) {
        self.left.retain(|_, leavers| {
            leavers.retain(|leaver| *leaver != session);
            !leavers.is_empty()
        });
        let mut taken = Vec::new();
        for (position, holders) in &mut self.outstanding {
            holders.retain(|holder| *holder != session);
            if holders.as_slice() == [TAKEN] && !self.left.contains_key(position) {
                taken.push(*position);
            }
        }
        taken.into_iter().for_each(|position| self.pay(position));
    }

    /// Whether there may be debts that nobody holds who `reaches` a client.
    pub fn has_unserved(&self, reaches: impl Fn(u64) -> bool) -> bool {
        let is_served = |holder: &u64| *holder == TAKEN || reaches(*holder);
        let mut debts = self.outstanding.values();
        !self.complete || debts.any(|holders| !holders.iter().any(is_served))
    }

    /// The archive was read to its end: every unpaid debt is known now. False where debts were dropped since that began,
    /// which may lie behind what was read then: it has to be read again.
    pub fn caught_up(&mut self, last_position: i64, drops_at_start: u64) -> bool {
        if drops_at_start != self.drops {
            return false;
        }
        self.known_to = self.known_to.max(last_position);
        self.dirty |= !self.complete;
        self.complete = true;
        self.paid_early.clear();
        true
    }

    /// Whether surely nothing is owed.
    pub fn is_settled(&self) -> bool {
        self.complete && self.outstanding.is_empty()
    }

    /// Whether a session has still to read something that it had no room for.
    pub fn has_left(&self, session: u64) -> bool {
        self.left.values().any(|all| all.contains(&session))
    }

    /// Whether this debt was paid.
    fn is_paid(&self, position: i64) -> bool {
        position <= self.base.up_to
            || self.paid_early.contains(&position)
            || self
                .base
                .above
                .iter()
                .any(|(from, to)| (*from..=*to).contains(&position))
            || (self.complete
                && position <= self.known_to
                && !self.outstanding.contains_key(&position))
    }

    /// What to write to storage at once: all that had gathered is paid, and no message may come soon to tell it.
    pub fn take_paid_backlog(&mut self) -> Option<Acknowledged> {
        let is_paid = self.had_backlog && self.is_settled();
        self.had_backlog &= !is_paid;
        is_paid.then(|| self.take_dirty()).flatten()
    }

    /// Every debt at or below this position is paid.
    pub fn up_to(&self) -> i64 {
        match self.outstanding.first_key_value() {
            _ if !self.complete => self.base.up_to,
            Some((first, _)) => first - 1,
            None => self.known_to,
        }
    }

    /// What to write to storage if anything changed since the last call.
    pub fn take_dirty(&mut self) -> Option<Acknowledged> {
        if !self.dirty {
            return None;
        }
        self.dirty = false;
        self.base = if self.complete {
            self.acknowledged()
        } else {
            self.acknowledged_early()
        };
        Some(self.base.clone())
    }

    /// What storage knows, and what was paid since: also before the archive was read to its end a
    /// client that comes back after a drain gets nothing twice.
    fn acknowledged_early(&mut self) -> Acknowledged {
        let paid = self.paid_so_far();
        self.paid_early.clear();
        paid
    }

    fn paid_so_far(&self) -> Acknowledged {
        let mut paid = self.base.clone();
        let early = self
            .paid_early
            .iter()
            .map(|position| (*position, *position));
        paid.add(Acknowledged {
            up_to: 0,
            above: early.collect(),
        });
        paid
    }

    /// All that it knows to be paid.
    pub fn paid(&self) -> Acknowledged {
        match self.complete {
            true => self.acknowledged(),
            false => self.paid_so_far(),
        }
    }

    fn acknowledged(&self) -> Acknowledged {
        let Some((&first, _)) = self.outstanding.first_key_value() else {
            return Acknowledged {
                up_to: self.known_to,
                above: Vec::new(),
            };
        };
        let mut above = Vec::new();
        let mut from = first + 1;
        for &unpaid in self
            .outstanding
            .keys()
            .skip(1)
            .chain([&(self.known_to + 1)])
        {
            if unpaid > from {
                above.push((from, unpaid - 1));
            }
            from = unpaid + 1;
        }
        Acknowledged {
            up_to: first - 1,
            above,
        }
    }
}

#[cfg(test)]
mod tests;
