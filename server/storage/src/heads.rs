//! A cache of the position and time of each archive's newest row. The single writer maintains the cache, so that a commit needs
//! no read.
//!
//! There is no index on time, so a search by time works on positions, and needs times that do not decrease with the position. If
//! the clock goes back a little, a new row therefore gets the time of the previous one. If it is set back further, new rows
//! follow it, so that a clock that was far ahead does not affect all later rows. That is reported as a `BackwardStep`, which the
//! writer stores so that searches examine each row between its two times.

use std::collections::{HashMap, HashSet};

use crate::{AccountId, Position, Timestamp};

/// The maximum number of cached heads. The least recently used are evicted, and read again when needed.
const OWNERS_MAX: usize = 200_000;

/// If the clock is set back by less than this many microseconds, rows keep the previous time instead.
const CLOCK_TOLERANCE_US: i64 = 60_000_000;
/// The start of 2026. A clock that shows an earlier time has not been set yet, so the newest known time is used.
const EARLIEST_VALID_US: i64 = 1_767_225_600_000_000;

/// An owner's newest row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Head {
    pub pos: i64,
    pub at: i64,
}

/// The cache, in two generations: the entries used since the last rotation, and older ones, which the next rotation drops.
#[derive(Default)]
pub(crate) struct Heads {
    recent: HashMap<AccountId, Head>,
    older: HashMap<AccountId, Head>,
    backward_step: Option<BackwardStep>,
}

/// A backward step of the clock: `from` is the latest row time before the step, and `to` the earliest after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BackwardStep {
    pub from: i64,
    pub to: i64,
}

impl Heads {
    /// The owner's head, if it is cached. It is moved to `recent`, so that the next rotation keeps it.
    fn find(&mut self, owner: AccountId) -> Option<&mut Head> {
        if !self.recent.contains_key(&owner)
            && let Some(head) = self.older.remove(&owner)
        {
            self.insert(owner, head);
        }
        self.recent.get_mut(&owner)
    }

    pub(crate) fn contains(&mut self, owner: AccountId) -> bool {
        self.find(owner).is_some()
    }

    pub(crate) fn insert(&mut self, owner: AccountId, head: Head) {
        if self.recent.len() >= OWNERS_MAX / 2 {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(owner, head);
    }

    /// Assigns the owner's next position to a row received at `at`. Returns it with the time to store, or `None` if not cached.
    pub(crate) fn advance(
        &mut self,
        owner: AccountId,
        at: Timestamp,
    ) -> Option<(Position, Timestamp)> {
        let head = self.find(owner)?;
        head.pos += 1;
        let previous_at = std::mem::replace(&mut head.at, at.0);
        let is_set_back =
            at.0 < previous_at.saturating_sub(CLOCK_TOLERANCE_US) && at.0 >= EARLIEST_VALID_US;
        if !is_set_back {
            head.at = at.0.max(previous_at);
        }
        let assigned = (Position(head.pos), Timestamp(head.at));
        if is_set_back {
            // Each owner notices the step separately. Widen the one recorded step so that it covers them all.
            let step = self.backward_step.unwrap_or(BackwardStep {
                from: previous_at,
                to: at.0,
            });
            self.backward_step = Some(BackwardStep {
                from: step.from.max(previous_at),
                to: step.to.min(at.0),
            });
        }
        Some(assigned)
    }

    /// Takes the backward clock step since the last call, if any. It must be recorded before the rows are stored.
    pub(crate) fn take_backward_step(&mut self) -> Option<BackwardStep> {
        self.backward_step.take()
    }

    pub(crate) fn forget(&mut self, owner: AccountId) {
        self.recent.remove(&owner);
        self.older.remove(&owner);
    }

    pub(crate) fn keep_only(&mut self, owners: &HashSet<AccountId>) {
        self.recent.retain(|owner, _| owners.contains(owner));
        self.older.retain(|owner, _| owners.contains(owner));
    }

    /// Clears the cache, which no longer matches the database after a failed commit.
    pub(crate) fn clear(&mut self) {
        self.recent.clear();
        self.older.clear();
        self.backward_step = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_grow_and_time_never_goes_back() {
        let mut heads = Heads::default();
        assert_eq!(heads.advance(AccountId(1), Timestamp(5)), None);
        heads.insert(AccountId(1), Head { pos: 3, at: 100 });
        assert_eq!(
            heads.advance(AccountId(1), Timestamp(90)),
            Some((Position(4), Timestamp(100)))
        );
        assert_eq!(
            heads.advance(AccountId(1), Timestamp(110)),
            Some((Position(5), Timestamp(110)))
        );
    }

    #[test]
    fn a_clock_that_was_set_back_is_followed_and_noted() {
        let (mut heads, now) = (
            Heads::default(),
            EARLIEST_VALID_US + 1_000 * CLOCK_TOLERANCE_US,
        );
        for owner in 1..=2 {
            heads.insert(
                AccountId(owner),
                Head {
                    pos: 0,
                    at: now + owner,
                },
            );
        }
        let mut time = |owner, at| {
            heads
                .advance(AccountId(owner), Timestamp(at))
                .map(|(_, at)| at.0)
        };
        assert_eq!(
            time(1, now + 1 - CLOCK_TOLERANCE_US),
            Some(now + 1),
            "a nudge"
        );
        assert_eq!(time(1, 0), Some(now + 1), "not set yet");
        let to = now - 2 * CLOCK_TOLERANCE_US;
        assert_eq!((time(1, to), time(2, to + 5)), (Some(to), Some(to + 5)));
        let backward_step = BackwardStep { from: now + 2, to };
        assert_eq!(heads.take_backward_step(), Some(backward_step));
        assert_eq!(heads.take_backward_step(), None);
    }

    #[test]
    fn memory_is_bounded_and_used_owners_stay() {
        let mut heads = Heads::default();
        for owner in 0..OWNERS_MAX as i64 * 2 {
            heads.insert(AccountId(owner), Head { pos: owner, at: 0 });
            assert!(heads.contains(AccountId(0)));
        }
        assert!(heads.recent.len() + heads.older.len() <= OWNERS_MAX);
    }
}
