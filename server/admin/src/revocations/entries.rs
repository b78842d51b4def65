//! The lines of the file `revocations`, by subject.
//!
//! The newest revocation of a subject stands for the earlier ones. Those are kept for a while nevertheless, because
//! `eider restore --undo-since` gives up the newest one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, btree_map};
use std::fs::File;
use std::io::{self, BufRead as _};
use std::path::Path;
use std::time::Duration;

use eider_base::clock;
use eider_storage::{Access, Revocation, RevocationKind, Timestamp};
use serde::{Deserialize, Serialize};

use super::{ENTRIES_MAX, can_be_undone};

/// How long a revocation is kept after the next one of its subject.
const EARLIER_RETENTION: Duration = Duration::from_hours(30 * 24);
/// The most [`weight`] of the earlier revocations of each kind.
const EARLIER_MAX: usize = 50_000;
const LINE_BYTES: usize = 200;

/// The number of lines that a revocation counts as. It depends on the size, because a user decides how large her lists are.
pub(super) fn weight(access: &Access) -> usize {
    1 + serde_json::to_vec(access).map_or(0, |json| json.len() / LINE_BYTES)
}

/// A line of the file.
#[derive(Serialize, Deserialize)]
pub(super) struct Entry {
    /// The id of the database, because a data directory can be given to another one.
    pub database: String,
    #[serde(flatten)]
    pub revocation: Revocation,
}

/// The revocations of one subject.
pub(super) struct History {
    pub newest: Revocation,
    earlier: BTreeMap<Timestamp, Access>,
}

impl History {
    /// The newest of the earlier revocations from before `time`.
    pub fn before(&self, time: Timestamp) -> Option<Revocation> {
        let (at, access) = self.earlier.range(..time).next_back()?;
        Some(Revocation {
            subject: self.newest.subject.clone(),
            at: *at,
            access: access.clone(),
        })
    }

    /// The history that counts for a restore, which brings a removed account back with its last lists.
    pub fn without_removal(mut self) -> History {
        if self.newest.access == Access::Removed
            && let Some((at, access)) = self.earlier.pop_last()
        {
            self.newest.at = at;
            self.newest.access = access;
        }
        self
    }

    /// The first of two revocations with one time stays, because the second may have been read from a restored database.
    fn add(&mut self, mut other: Revocation) {
        if other.at > self.newest.at {
            other.inherit(&self.newest);
            std::mem::swap(&mut self.newest, &mut other);
        }
        if other.at < self.newest.at && other.access != Access::Removed && can_be_undone(&other) {
            self.earlier.entry(other.at).or_insert(other.access);
        }
    }

    /// Drops the revocations that were replaced before `since`, and the lists of an erased account. Returns the others.
    fn drop_outdated(&mut self, since: Timestamp) -> Vec<Candidate> {
        if self.newest.access == Access::Nothing {
            self.earlier
                .retain(|_, access| !matches!(access, Access::Blocks(_)));
        }
        if self.newest.at <= since {
            self.earlier.clear();
        } else if let Some((&oldest, _)) = self.earlier.range(..=since).next_back() {
            self.earlier = self.earlier.split_off(&oldest);
        }

        let ends = self.earlier.keys().skip(1).chain([&self.newest.at]);
        let candidates = self.earlier.iter().zip(ends);
        let candidates = candidates.map(|((at, access), end)| Candidate {
            at: *at,
            micros_in_force: end.0 - at.0.max(since.0),
            weight: weight(access),
        });
        candidates.collect()
    }
}

/// An earlier revocation that is kept if there is room.
struct Candidate {
    at: Timestamp,
    micros_in_force: i64,
    weight: usize,
}

/// The history of each database and subject.
#[derive(Default)]
pub(super) struct Entries {
    pub all: BTreeMap<(String, String), History>,
    pub damaged_lines: usize,
}

impl Entries {
    pub fn add(&mut self, new: Entry) {
        let key = (new.database, new.revocation.subject.clone());
        let history = match self.all.entry(key) {
            btree_map::Entry::Vacant(vacant) => vacant.insert(History {
                newest: new.revocation,
                earlier: BTreeMap::new(),
            }),
            btree_map::Entry::Occupied(occupied) => {
                let history = occupied.into_mut();
                history.add(new.revocation);
                history
            }
        };
        history.newest.expire(clock::timestamp());
    }

    pub fn read(path: &Path) -> io::Result<Entries> {
        let mut entries = Entries::default();
        let file = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(entries),
            other => other?,
        };
        for line in io::BufReader::new(file).split(b'\n') {
            let line = line?;
            match serde_json::from_slice(&line) {
                Ok(entry) => entries.add(entry),
                Err(_) => entries.damaged_lines += usize::from(!line.is_empty()),
            }
        }
        Ok(entries)
    }

    /// Applies the limits of the earlier revocations. The short-lived and the large ones go first, so that an intruder's many
    /// changes do not displace the state from before them.
    pub fn trim(&mut self, now: Timestamp) {
        let since = Timestamp(now.0 - EARLIER_RETENTION.as_micros() as i64);
        for (kind, _) in ENTRIES_MAX {
            let own = self.all.values_mut().filter(|history| {
                !history.earlier.is_empty() && RevocationKind::of(&history.newest.subject) == kind
            });
            let mut histories = Vec::from_iter(own);
            let mut candidates = Vec::new();
            for (index, history) in histories.iter_mut().enumerate() {
                let kept = history.drop_outdated(since);
                candidates.extend(kept.into_iter().map(|one| (index, one)));
            }

            candidates.sort_by_key(|(_, one)| Reverse(one.micros_in_force / one.weight as i64));
            let mut total = 0;
            for (index, one) in candidates {
                if total + one.weight <= EARLIER_MAX {
                    total += one.weight;
                } else {
                    histories[index].earlier.remove(&one.at);
                }
            }
        }
    }

    pub fn into_lines(self) -> impl Iterator<Item = Entry> {
        let all = self.all.into_iter();
        all.flat_map(|((database, subject), history)| {
            let newest = (history.newest.at, history.newest.access);
            let states = history.earlier.into_iter().chain([newest]);
            states.map(move |(at, access)| Entry {
                database: database.clone(),
                revocation: Revocation {
                    subject: subject.clone(),
                    at,
                    access,
                },
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600_000_000;
    const DAY: i64 = 24 * HOUR;

    /// The history that is left after the file was written again at `now`.
    fn rewritten(subject: &str, states: Vec<(i64, Access)>, now: i64) -> History {
        let mut entries = Entries::default();
        for (at, access) in states {
            entries.add(Entry {
                database: String::new(),
                revocation: Revocation {
                    subject: subject.to_owned(),
                    at: Timestamp(at),
                    access,
                },
            });
        }
        entries.trim(Timestamp(now));

        let mut read = Entries::default();
        for line in entries.into_lines() {
            read.add(line);
        }
        read.all.into_values().next().unwrap()
    }

    fn lists(times: impl IntoIterator<Item = i64>) -> Vec<(i64, Access)> {
        let state = |at: i64| (at, Access::Blocks(at.to_string()));
        times.into_iter().map(state).collect()
    }

    #[test]
    fn the_state_before_a_time_outlasts_a_rewrite_in_any_order_of_lines() {
        let history = rewritten("blocks 1 1", lists([8, 15, 9, 14]), DAY);
        let before = history.before(Timestamp(14)).unwrap();
        assert_eq!([(before.at.0, before.access)], lists([9])[..]);
        assert_eq!(history.before(Timestamp(8)), None);
        assert_eq!(history.newest.at, Timestamp(15));
    }

    #[test]
    fn a_state_is_dropped_30_days_after_the_next_one() {
        let kept = |now| {
            let history = rewritten("blocks 1 1", lists([0, DAY, 20 * DAY]), now);
            Vec::from_iter(history.earlier.into_keys().map(|at| at.0))
        };
        assert_eq!(kept(30 * DAY), [0, DAY]);
        assert_eq!(kept(32 * DAY), [DAY]);
        assert!(kept(51 * DAY).is_empty());
    }

    #[test]
    fn many_changes_do_not_displace_the_state_before_them() {
        let burst = (0..EARLIER_MAX as i64 + 10).map(|step| HOUR + step);
        let history = rewritten("blocks 1 1", lists([0].into_iter().chain(burst)), DAY);
        assert_eq!(history.earlier.len(), EARLIER_MAX);
        assert!(history.before(Timestamp(HOUR)).is_some());
    }

    #[test]
    fn the_last_lists_of_a_removed_account_count_for_30_days() {
        let in_force = |now| {
            let mut states = vec![(3, Access::Removed), (DAY, Access::Removed)];
            states.extend(lists([1, 2]));
            let history = rewritten("blocks 1 1", states, now).without_removal();
            (history.newest.at.0, history.newest.access)
        };
        assert_eq!([in_force(30 * DAY)], lists([2])[..]);
        assert_eq!(in_force(32 * DAY), (DAY, Access::Removed));
    }

    #[test]
    fn the_lists_of_an_erased_account_are_dropped() {
        let mut states = lists([1, 2]);
        states.extend([(3, Access::Removed), (4, Access::Nothing)]);
        assert!(rewritten("blocks 1 1", states, DAY).earlier.is_empty());
    }

    #[test]
    fn no_earlier_address_of_a_room_is_kept() {
        let states = vec![(1, Access::Nothing), (2, Access::Nothing)];
        assert!(rewritten("address 1 1", states, DAY).earlier.is_empty());
    }
}
