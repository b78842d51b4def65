//! Tracks which stored messages an account's clients have not acknowledged yet, while the account has sessions.
//!
//! Each of these debts is identified by its archive position. A session *holds* a debt once it has been sent the message. A
//! session with a full mailbox *leaves* the debt in storage, and reads it later in a catch-up.
//!
//! A ledger is *complete* once a catch-up has read the archive to its end. It then knows every unpaid debt, so any other position
//! up to the highest one counts as paid. An incomplete ledger counts only the positions that it has recorded as paid.

use std::collections::{BTreeMap, BTreeSet};

use eider_storage::{PosRange, Position};
use smallvec::SmallVec;

/// The maximum number of debts in memory per account. Beyond it, the ledger drops the debts that no session holds, and the next
/// catch-up reads the archive again.
const UNPAID_MAX: usize = 16_384;
/// The maximum number of debts that sessions can leave in storage. Any further debt is paid as soon as another session acknowledges
/// it. Left debts stay until their client returns, which can take long, so they may fill only half of the ledger.
const LEFT_MAX: usize = UNPAID_MAX / 2;

/// The keys of the sessions that hold a debt.
pub type Holders = SmallVec<u64, 1>;

/// A placeholder in [`Holders`]: one client has acknowledged the message, but another session has left it in storage and must still
/// read it. No session has this key.
const ACKED_HOLDER: u64 = 0;

/// The acknowledged positions: all up to `up_to`, and the listed ranges above it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Acknowledged {
    /// Every debt at or below this position is paid.
    pub up_to: Position,
    /// Paid debts above `up_to`, in order.
    pub above: Vec<PosRange>,
}

impl Acknowledged {
    /// From the form that mirrors and saved sessions have.
    pub fn from_numbers(up_to: i64, above: &[(i64, i64)]) -> Self {
        let range = |&(first, last): &(i64, i64)| PosRange {
            first: Position(first),
            last: Position(last),
        };
        Self {
            up_to: Position(up_to),
            above: above.iter().map(range).collect(),
        }
    }

    /// The ranges in the form that mirrors and saved sessions have.
    pub fn numbers_above(&self) -> Vec<(i64, i64)> {
        self.above
            .iter()
            .map(|range| (range.first.0, range.last.0))
            .collect()
    }

    /// Merges in another set of acknowledged positions.
    pub fn add(&mut self, other: Acknowledged) {
        self.up_to = self.up_to.max(other.up_to);
        let mut ranges = std::mem::take(&mut self.above);
        ranges.extend(other.above);
        ranges.retain(|range| range.last > self.up_to);
        ranges.sort_unstable_by_key(|range| range.first);
        for range in ranges {
            match self.above.last_mut() {
                Some(earlier) if range.first <= next(earlier.last) => {
                    earlier.last = earlier.last.max(range.last);
                }
                _ => self.above.push(PosRange {
                    first: range.first.max(next(self.up_to)),
                    last: range.last,
                }),
            }
        }
        self.above.truncate(UNPAID_MAX);
    }
}

/// The in-memory state of one account's delivery debts. Losing it can cause duplicates, but no loss.
#[derive(Debug)]
pub struct Ledger {
    /// The positions that were paid when the state was last read from storage, taken for storing, or marked incomplete.
    known_paid: Acknowledged,
    /// The known unpaid debts, with the sessions that hold each.
    unpaid: BTreeMap<Position, Holders>,
    /// The sessions that had no room for a debt and must still read it from storage, even if others have received it.
    left_in_storage: BTreeMap<Position, Holders>,
    /// For each session that has read debts from storage, the highest position that it claimed.
    highest_claimed: BTreeMap<u64, Position>,
    /// Debts that were paid before the archive was read to its end. Empty once the ledger is complete.
    paid_early: BTreeSet<Position>,
    /// Highest position seen, paid or not.
    highest_position: Position,
    /// Whether `unpaid` holds every unpaid debt up to `highest_position`.
    complete: bool,
    /// How often debts were dropped because there were too many. A catch-up that started earlier may have skipped them.
    drops: u64,
    /// Whether the paid positions may have changed since they were last taken for storing.
    dirty: bool,
    /// Whether debts were read from storage since the account last had none.
    had_backlog: bool,
}

impl Ledger {
    /// Starts from the stored state. The ledger is incomplete until a catch-up has read the archive.
    pub fn new(stored: Acknowledged) -> Ledger {
        let highest_position = stored
            .above
            .last()
            .map_or(stored.up_to, |range| range.last.max(stored.up_to));
        Ledger {
            known_paid: stored,
            unpaid: BTreeMap::new(),
            left_in_storage: BTreeMap::new(),
            highest_claimed: BTreeMap::new(),
            paid_early: BTreeSet::new(),
            highest_position,
            complete: false,
            drops: 0,
            dirty: false,
            had_backlog: false,
        }
    }

    /// Records a committed debt and its holders, unless it is already paid. A debt without holders waits for a catch-up.
    pub fn add(&mut self, position: Position, holders: Holders) {
        if position <= self.highest_position && self.is_paid(position) {
            return;
        }
        self.highest_position = self.highest_position.max(position);
        self.unpaid.entry(position).or_default().extend(holders);
        if self.unpaid.len() > UNPAID_MAX {
            self.mark_incomplete();
            self.drops += 1;
            self.unpaid.retain(|_, holders| !holders.is_empty());
        }
    }

    /// Records that a session had no room for a debt, which stays unpaid until that session has read it too. Returns false if the
    /// debt is paid, or if too many are left in storage.
    pub fn leave(&mut self, position: Position, session: u64) -> bool {
        let can_leave =
            self.left_in_storage.len() < LEFT_MAX && self.unpaid.contains_key(&position);
        if can_leave {
            self.left_in_storage
                .entry(position)
                .or_default()
                .push(session);
        }
        can_leave
    }

    /// The positions of the debts that a session has left in storage, for saving the session. Each flag is true if another client
    /// has acknowledged that message.
    pub fn left_by(&self, session: u64) -> Vec<(i64, bool)> {
        let left = self.left_in_storage.iter();
        let left = left.filter(|(_, readers)| readers.contains(&session));
        let is_acked = |position| {
            let holders = self.unpaid.get(position);
            holders.is_some_and(|holders| holders.contains(&ACKED_HOLDER))
        };
        left.map(|(position, _)| (position.0, is_acked(position)))
            .collect()
    }

    /// Restores the debts that a saved session had left in storage.
    pub fn restore_left_debts(&mut self, left: &[(i64, bool)], session: u64) {
        for (position, is_acked) in left {
            let holders = is_acked.then_some(ACKED_HOLDER);
            self.add(Position(*position), holders.into_iter().collect());
            self.leave(Position(*position), session);
        }
    }

    /// Clears the record that a session left this debt in storage, and returns whether there was one.
    fn take_left(&mut self, position: Position, session: u64) -> bool {
        let Some(readers) = self.left_in_storage.get_mut(&position) else {
            return false;
        };
        let before = readers.len();
        readers.retain(|reader| *reader != session);
        let was_left = readers.len() < before;
        if readers.is_empty() {
            self.left_in_storage.remove(&position);
        }
        was_left
    }

    /// The drop count, which a catch-up reads at its start and passes to [`Ledger::caught_up`].
    pub fn drops(&self) -> u64 {
        self.drops
    }

    /// Whether live delivery can skip this session, because its catch-up read the message between the commit and the live delivery.
    /// The session then holds the debt, or has read past it. Other sessions still get the message, even if it is paid.
    pub fn can_skip_live(&self, position: Position, session: u64) -> bool {
        let has_read = || self.highest_claimed.get(&session) >= Some(&position);
        position <= self.highest_position
            && match self.unpaid.get(&position) {
                Some(holders) => holders.contains(&session),
                None => has_read() && self.is_paid(position),
            }
    }

    /// Marks the ledger as incomplete. Until now every unknown position was paid, so that is first recorded in `known_paid`.
    fn mark_incomplete(&mut self) {
        if self.complete {
            self.known_paid = self.paid_if_complete();
        }
        self.complete = false;
    }

    /// Reuses the ledger for the account's next session. It lacks the debts that arose in the meantime.
    pub fn reopened(mut self) -> Ledger {
        self.mark_incomplete();
        self
    }

    /// Makes a session a holder of a debt. Returns false if it is paid or acknowledged, or already held by this session or by a
    /// connected one. A session that has left the debt in storage always gets it.
    pub fn claim(
        &mut self,
        position: Position,
        session: u64,
        is_connected: impl Fn(u64) -> bool,
    ) -> bool {
        let has_message =
            |holder: &u64| *holder == session || *holder == ACKED_HOLDER || is_connected(*holder);
        let held = self.unpaid.get(&position);
        let is_served = held.is_some_and(|holders| holders.iter().any(has_message));
        if !self.take_left(position, session) && (is_served || self.is_paid(position)) {
            return false;
        }
        self.add(position, SmallVec::from([session]));
        let highest_claimed = self.highest_claimed.entry(session).or_default();
        *highest_claimed = position.max(*highest_claimed);
        self.had_backlog = true;
        true
    }

    /// Marks a debt as paid: a client acknowledged it, or it was written to one without stream management. An incomplete ledger
    /// may not know the debt yet, if the client fetched it from the archive.
    pub fn pay(&mut self, position: Position) {
        // Another session must still read the message, so the debt stays unpaid, and only the acknowledgement is recorded.
        if self.left_in_storage.contains_key(&position)
            && let Some(holders) = self.unpaid.get_mut(&position)
        {
            *holders = SmallVec::from([ACKED_HOLDER]);
            return;
        }
        let was_owed =
            self.unpaid.remove(&position).is_some() || !(self.complete || self.is_paid(position));
        self.dirty |= was_owed;
        if was_owed && !self.complete && self.paid_early.len() < UNPAID_MAX {
            self.paid_early.insert(position);
        }
    }

    /// Releases the debts of a session that has ended. They are owed again, unless another client has them.
    pub fn release(&mut self, session: u64) {
        self.highest_claimed.remove(&session);
        self.left_in_storage.retain(|_, readers| {
            readers.retain(|reader| *reader != session);
            !readers.is_empty()
        });
        let mut acked = Vec::new();
        for (position, holders) in &mut self.unpaid {
            holders.retain(|holder| *holder != session);
            if holders.as_slice() == [ACKED_HOLDER] && !self.left_in_storage.contains_key(position)
            {
                acked.push(*position);
            }
        }
        acked.into_iter().for_each(|position| self.pay(position));
    }

    /// Whether there may be debts that no connected session holds.
    pub fn has_unserved(&self, is_connected: impl Fn(u64) -> bool) -> bool {
        let is_served = |holder: &u64| *holder == ACKED_HOLDER || is_connected(*holder);
        let mut debts = self.unpaid.values();
        !self.complete || debts.any(|holders| !holders.iter().any(is_served))
    }

    /// Records that the archive was read to its end, so that every unpaid debt is known. Returns false if debts were dropped
    /// during the catch-up. It may have skipped them, and must be repeated.
    pub fn caught_up(&mut self, last_position: Position, drops_at_start: u64) -> bool {
        if drops_at_start != self.drops {
            return false;
        }
        self.highest_position = self.highest_position.max(last_position);
        self.dirty |= !self.complete;
        self.complete = true;
        self.paid_early.clear();
        true
    }

    /// Completes the ledger without a catch-up. Storage must have had no debt above the stored state, at a time since which
    /// nothing could be committed for the account.
    pub fn found_no_debts(&mut self) {
        self.complete = true;
    }

    /// Whether the account is certainly owed nothing.
    pub fn is_settled(&self) -> bool {
        self.complete && self.unpaid.is_empty()
    }

    /// Whether a session must still read a message that it had no room for.
    pub fn has_left(&self, session: u64) -> bool {
        self.left_in_storage
            .values()
            .any(|readers| readers.contains(&session))
    }

    pub fn is_paid(&self, position: Position) -> bool {
        position <= self.known_paid.up_to
            || self.paid_early.contains(&position)
            || self
                .known_paid
                .above
                .iter()
                .any(|range| (range.first..=range.last).contains(&position))
            || (self.complete
                && position <= self.highest_position
                && !self.unpaid.contains_key(&position))
    }

    /// Returns the state to store, once, when the last offline message has been acknowledged. The watermark is normally stored with
    /// the account's next archive row, but there may be none soon.
    pub fn take_paid_backlog(&mut self) -> Option<Acknowledged> {
        let is_paid = self.had_backlog && self.is_settled();
        self.had_backlog &= !is_paid;
        is_paid.then(|| self.take_dirty()).flatten()
    }

    /// Every debt at or below this position is paid.
    pub fn up_to(&self) -> Position {
        match self.unpaid.first_key_value() {
            _ if !self.complete => self.known_paid.up_to,
            Some((first, _)) => previous(*first),
            None => self.highest_position,
        }
    }

    /// Returns the state to store, if it has changed since the last call.
    pub(crate) fn take_dirty(&mut self) -> Option<Acknowledged> {
        if !self.dirty {
            return None;
        }
        self.dirty = false;
        self.known_paid = if self.complete {
            self.paid_if_complete()
        } else {
            self.take_paid_if_incomplete()
        };
        Some(self.known_paid.clone())
    }

    /// The stored state plus the debts paid since. Storing this during a catch-up prevents duplicates for a client that returns
    /// after a graceful shutdown.
    fn take_paid_if_incomplete(&mut self) -> Acknowledged {
        let paid = self.paid_if_incomplete();
        self.paid_early.clear();
        paid
    }

    fn paid_if_incomplete(&self) -> Acknowledged {
        let mut paid = self.known_paid.clone();
        let early = self.paid_early.iter().map(|position| PosRange {
            first: *position,
            last: *position,
        });
        paid.add(Acknowledged {
            up_to: Position(0),
            above: early.collect(),
        });
        paid
    }

    /// All positions that are known to be paid.
    pub fn paid(&self) -> Acknowledged {
        if self.complete {
            self.paid_if_complete()
        } else {
            self.paid_if_incomplete()
        }
    }

    /// The paid positions of a complete ledger: everything up to `highest_position` that is not in `unpaid`.
    fn paid_if_complete(&self) -> Acknowledged {
        let Some((&first, _)) = self.unpaid.first_key_value() else {
            return Acknowledged {
                up_to: self.highest_position,
                above: Vec::new(),
            };
        };
        let mut above = Vec::new();
        let mut from = next(first);
        for &next_unpaid in self
            .unpaid
            .keys()
            .skip(1)
            .chain([&next(self.highest_position)])
        {
            if next_unpaid > from {
                above.push(PosRange {
                    first: from,
                    last: previous(next_unpaid),
                });
            }
            from = next(next_unpaid);
        }
        Acknowledged {
            up_to: previous(first),
            above,
        }
    }
}

fn next(position: Position) -> Position {
    Position(position.0 + 1)
}

fn previous(position: Position) -> Position {
    Position(position.0 - 1)
}

#[cfg(test)]
mod tests;
