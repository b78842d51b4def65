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

    /// Notes that a session had no room for a debt: it stays one until that session has read it, too.
    pub fn leave(&mut self, position: i64, session: u64) {
        if self.left.len() < LEFT_MAX && self.outstanding.contains_key(&position) {
            self.left.entry(position).or_default().push(session);
        }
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
mod tests {
    use super::*;

    /// Every session has a stream.
    const ANY: fn(u64) -> bool = |_| true;

    fn held_by(session: u64) -> Holders {
        SmallVec::from([session])
    }

    #[test]
    fn the_watermark_stops_below_the_first_unpaid_debt() {
        let mut ledger = Ledger::new(Acknowledged {
            up_to: 4,
            above: vec![],
        });
        for position in 5..=9 {
            ledger.add(position, held_by(1));
        }
        assert!(ledger.caught_up(9, 0));
        ledger.pay(5);
        ledger.pay(7);
        ledger.pay(9);
        assert_eq!(ledger.up_to(), 5);
        let acknowledged = ledger.take_dirty();
        assert_eq!(
            acknowledged,
            Some(Acknowledged {
                up_to: 5,
                above: vec![(7, 7), (9, 9)]
            })
        );
        ledger.pay(6);
        ledger.pay(8);
        assert_eq!(
            ledger.take_dirty(),
            Some(Acknowledged {
                up_to: 9,
                above: vec![]
            })
        );
        assert_eq!(ledger.take_dirty(), None);
    }

    #[test]
    fn a_debt_is_claimed_once_and_again_after_release() {
        let mut ledger = Ledger::new(Acknowledged::default());
        assert!(ledger.claim(3, 1, ANY));
        assert!(!ledger.claim(3, 2, ANY));
        assert!(ledger.caught_up(3, 0));
        ledger.release(2);
        assert!(!ledger.has_unserved(ANY));
        ledger.release(1);
        assert!(ledger.has_unserved(ANY));
        assert!(ledger.claim(3, 2, ANY));
        ledger.pay(3);
        assert!(!ledger.claim(3, 1, ANY));
    }

    #[test]
    fn what_is_paid_before_the_archive_was_read_to_its_end_is_written_too() {
        let mut ledger = Ledger::new(Acknowledged {
            up_to: 4,
            above: vec![(9, 9)],
        });
        for position in [5, 7, 8, 12] {
            assert!(ledger.claim(position, 1, ANY));
            ledger.pay(position);
        }
        let acknowledged = Acknowledged {
            up_to: 4,
            above: vec![(5, 5), (7, 9), (12, 12)],
        };
        assert_eq!(ledger.take_dirty(), Some(acknowledged));
        assert_eq!(ledger.take_dirty(), None);
        assert!(!ledger.claim(8, 1, ANY));
        assert!(ledger.claim(6, 1, ANY));
        assert!(ledger.caught_up(12, 0));
        let acknowledged = Acknowledged {
            up_to: 5,
            above: vec![(7, 12)],
        };
        assert_eq!(ledger.take_dirty(), Some(acknowledged));
    }

    #[test]
    fn a_backlog_is_written_once_it_is_paid() {
        let mut ledger = Ledger::new(Acknowledged::default());
        assert!(ledger.claim(1, 1, ANY) && ledger.claim(2, 1, ANY));
        assert!(ledger.caught_up(2, 0));
        ledger.pay(1);
        assert_eq!(ledger.take_paid_backlog(), None);
        ledger.pay(2);
        let up_to = |paid: Option<Acknowledged>| paid.map(|paid| paid.up_to);
        assert_eq!(up_to(ledger.take_paid_backlog()), Some(2));
        // What comes live is told by what comes next.
        ledger.add(3, held_by(1));
        ledger.pay(3);
        assert_eq!(ledger.take_paid_backlog(), None);
        assert_eq!(up_to(ledger.take_dirty()), Some(3));
    }

    #[test]
    fn a_reopened_ledger_remembers_what_is_paid_and_nothing_else() {
        let mut ledger = Ledger::new(Acknowledged::default());
        ledger.add(1, held_by(1));
        assert!(ledger.caught_up(1, 0));
        ledger.pay(1);
        let mut ledger = ledger.reopened();
        // 2 was committed while nobody was there; 3 comes live before 2 is read.
        ledger.add(3, held_by(1));
        assert!(!ledger.claim(1, 2, ANY));
        assert!(ledger.claim(2, 2, ANY));
    }

    #[test]
    fn the_watermark_stays_before_the_archive_was_read() {
        let mut ledger = Ledger::new(Acknowledged {
            up_to: 1,
            above: vec![],
        });
        ledger.add(8, held_by(1));
        ledger.pay(8);
        let acknowledged = Acknowledged {
            up_to: 1,
            above: vec![(8, 8)],
        };
        assert_eq!(ledger.take_dirty(), Some(acknowledged));
    }

    #[test]
    fn a_debt_that_nobody_took_is_free() {
        let mut ledger = Ledger::new(Acknowledged::default());
        assert!(ledger.caught_up(0, 0));
        ledger.add(1, Holders::new());
        assert!(ledger.has_unserved(ANY));
        assert!(ledger.claim(1, 8, ANY));
        assert!(!ledger.has_unserved(ANY));
    }

    #[test]
    fn what_a_catch_up_took_before_it_came_live_is_neither_given_nor_noted_again() {
        let mut ledger = Ledger::new(Acknowledged::default());
        assert!(ledger.claim(1, 1, ANY));
        assert!(ledger.spares(1, 1));
        assert!(!ledger.spares(1, 2));
        assert!(!ledger.spares(2, 1));
        assert!(ledger.caught_up(1, 0));
        ledger.pay(1);
        assert!(ledger.spares(1, 2));
        ledger.add(1, Holders::new());
        assert!(ledger.is_settled());
    }

    #[test]
    fn who_reaches_its_client_takes_what_only_others_hold() {
        let mut ledger = Ledger::new(Acknowledged::default());
        ledger.add(1, held_by(1));
        assert!(ledger.caught_up(1, 0));
        let there = |session| session != 1;
        assert!(ledger.has_unserved(there));
        assert!(!ledger.claim(1, 1, there), "it has it");
        assert!(ledger.claim(1, 2, there));
        assert!(!ledger.claim(1, 3, there));
        assert!(!ledger.has_unserved(there));
        ledger.pay(1);
        ledger.release(1);
        assert!(ledger.is_settled());
    }

    #[test]
    fn what_a_session_left_is_owed_to_it_though_another_client_has_it() {
        let mut ledger = Ledger::new(Acknowledged::default());
        for position in 1..=3 {
            ledger.add(position, held_by(1));
            ledger.leave(position, 2);
        }
        assert!(ledger.caught_up(3, 0));
        (1..=3).for_each(|position| ledger.pay(position));
        assert!(!ledger.has_unserved(ANY));
        assert!(!ledger.claim(1, 3, ANY));
        assert!(ledger.claim(1, 2, ANY));
        assert!(!ledger.claim(1, 2, ANY));
        ledger.pay(1);
        let acknowledged = ledger.take_dirty();
        assert_eq!(acknowledged.as_ref().map(|all| all.up_to), Some(1));
        let left = ledger.left_by(2);
        assert_eq!(left, [(2, true), (3, true)]);
        // The same after a restart, where the sessions have other keys.
        let mut next = Ledger::new(acknowledged.unwrap_or_default());
        next.leave_again(&left, 5);
        assert!(!next.claim(2, 4, ANY));
        assert!(next.claim(2, 5, ANY));
        assert!(ledger.claim(2, 2, ANY));
        ledger.release(2);
        assert!(ledger.is_settled());
    }

    #[test]
    fn what_was_dropped_behind_a_catch_up_is_not_paid() {
        let mut ledger = Ledger::new(Acknowledged::default());
        ledger.add(1, held_by(1));
        let drops = ledger.drops();
        assert!(
            !ledger.claim(1, 2, ANY),
            "read past, because another has it"
        );
        ledger.release(1);
        let last = OUTSTANDING_MAX as i64 + 1;
        for position in 2..=last {
            ledger.add(position, held_by(2));
        }
        assert!(!ledger.caught_up(last, drops));
        assert!(ledger.claim(1, 2, ANY), "it is owed");
        assert!(ledger.caught_up(last, ledger.drops()));
    }

    #[test]
    fn what_is_paid_stays_so_where_debts_are_dropped() {
        let mut ledger = Ledger::new(Acknowledged::default());
        ledger.add(1, held_by(1));
        assert!(ledger.caught_up(1, 0));
        ledger.pay(1);
        for position in 2..=OUTSTANDING_MAX as i64 + 2 {
            ledger.add(position, Holders::new());
        }
        assert_eq!(ledger.drops(), 1);
        assert_eq!(ledger.up_to(), 1);
        assert!(!ledger.claim(1, 1, ANY));
        assert!(ledger.claim(2, 1, ANY));
    }

    #[test]
    fn what_one_session_leaves_for_long_drops_nobodys_debts() {
        let mut ledger = Ledger::new(Acknowledged::default());
        assert!(ledger.caught_up(0, 0));
        for position in 1..=OUTSTANDING_MAX as i64 + 1 {
            ledger.add(position, held_by(1));
            ledger.leave(position, 2);
            ledger.pay(position);
        }
        assert_eq!(ledger.drops(), 0);
        assert!(ledger.claim(1, 2, ANY));
    }
}
