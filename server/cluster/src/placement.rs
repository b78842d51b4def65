//! Computes the current home, the desired home and the successor of each slot.
//!
//! These are pure functions of the state in the Raft store, so all members reach the same result without coordination.

use std::collections::BTreeMap;

use eider_base::slots::{NOBODY, Run, Slot, View, mixed};

use crate::keeper::Version;
use crate::slot_table::{KEEPERS, Table};

/// Whether a member can and wants to take slots, according to its published record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// It has not published a record yet.
    Unknown,
    /// It has `cluster.spread` off, so the keeper must have all slots.
    Together,
    /// It cannot reach another member, so it gets slots only if no connected member can take them.
    Partitioned,
    /// It is not ready for its share yet, for example because it has just started.
    Waits,
    /// It takes its share of the slots.
    Takes,
}

/// What placement needs to know about a live run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Living {
    pub member: u64,
    pub standing: Standing,
    pub version: Version,
}

/// A snapshot of the slot table, the keeper and the live runs, as one member sees them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sight {
    /// The revision of the newest change to the slot table or the keeper record.
    pub revision: u64,
    pub table: Table,
    /// The keeper's run, or [`NOBODY`] while there is none.
    pub keeper: Run,
    /// Runs that have not been declared dead.
    pub living: BTreeMap<Run, Living>,
}

impl Sight {
    /// Whether slots are spread, which requires that no member has it turned off.
    pub fn is_spread(&self) -> bool {
        let is_against = |one: &Living| one.standing == Standing::Together;
        !self.living.values().any(is_against)
    }

    /// The run that serves a slot.
    pub fn home(&self, slot: Slot) -> Run {
        match self.table.entry(slot) {
            run if self.living.contains_key(&run) => run,
            KEEPERS => self.keeper,
            _ => NOBODY,
        }
    }

    /// Collects the runs that are candidates for slots.
    pub fn choice(&self) -> Choice<'_> {
        let may = |(run, one): &(&Run, &Living)| {
            let is_willing = matches!(
                one.standing,
                Standing::Partitioned | Standing::Waits | Standing::Takes
            );
            is_willing && !self.table.leaving.contains(run)
        };
        let willing = self.living.iter().filter(may);
        let willing = willing.map(|(run, one)| (*run, one.member, one.standing));
        Choice {
            sight: self,
            is_spread: self.is_spread(),
            willing: willing.collect(),
        }
    }

    /// The view that the rest of the server routes by.
    pub fn view(&self, own: Run) -> View {
        let others = self.living.iter().filter(|(run, _)| **run != self.keeper);
        // The next keeper, in the same order as in `keeper/order.rs`.
        let next = others.max_by_key(|(run, one)| (&one.version, **run));
        let next = next.map_or(NOBODY, |(run, _)| *run);
        let knows = |one: &Living| one.standing != Standing::Unknown;
        let runs = self.living.iter().filter(|(_, one)| knows(one));
        let choice = self.choice();
        View {
            revision: self.revision,
            homes: Slot::all().map(|slot| self.home(slot)).collect(),
            heirs: Slot::all().map(|slot| choice.heir(slot, next)).collect(),
            runs: runs.map(|(run, _)| *run).chain([own]).collect(),
        }
    }
}

/// Assigns slots to the candidates of one [`Sight`].
pub struct Choice<'a> {
    sight: &'a Sight,
    is_spread: bool,
    /// The candidate runs, each with its member and its standing.
    willing: Vec<(Run, u64, Standing)>,
}

/// A run's rank for one slot; the highest wins, and the fields are compared in order. The hash of slot and member (rendezvous
/// hashing) makes a new member take slots evenly from all others, while nothing else moves.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// It reaches all other members. Clients of any member can be passed to it, which matters more than a pin.
    is_connected: bool,
    is_pinned: bool,
    takes: bool,
    hash: u64,
    run: Run,
}

impl Choice<'_> {
    fn ranks(&self, slot: Slot, but: Run) -> impl Iterator<Item = Rank> {
        let pinned = self.sight.table.pins.get(&slot).map(|(member, _)| *member);
        let of_slot = mixed(slot.index() as u64 + 1);
        let others = self.willing.iter().filter(move |(run, ..)| *run != but);
        others.map(move |&(run, member, standing)| Rank {
            is_connected: standing != Standing::Partitioned,
            is_pinned: pinned == Some(member),
            takes: standing == Standing::Takes,
            hash: mixed(member ^ of_slot),
            run,
        })
    }

    /// Whether a run accepts slots.
    pub fn is_candidate(&self, run: Run) -> bool {
        self.willing.iter().any(|(one, ..)| *one == run)
    }

    /// How many candidates for a slot rank above `run`, not counting `but`. `None` if `run` is not a candidate.
    pub fn position(&self, slot: Slot, run: Run, but: Run) -> Option<usize> {
        let own = self.ranks(slot, but).find(|rank| rank.run == run)?;
        Some(self.ranks(slot, but).filter(|rank| *rank > own).count())
    }

    /// The desired table entry for a slot whose home is alive.
    pub fn wanted(&self, slot: Slot) -> Run {
        if !self.is_spread {
            return KEEPERS;
        }
        let table = &self.sight.table;
        let is_partitioned = || {
            let home = self.sight.living.get(&self.sight.home(slot));
            home.is_some_and(|home| home.standing == Standing::Partitioned)
        };
        let moves = |first: &Rank| {
            first.takes
                || (first.is_connected && is_partitioned())
                || table.pins.contains_key(&slot)
                || table.leaving.contains(&self.sight.home(slot))
        };
        let first = self.ranks(slot, NOBODY).max().filter(moves);
        first.map_or(table.entry(slot), |first| first.run)
    }

    /// The run that takes over a slot if its home fails.
    fn heir(&self, slot: Slot, next_keeper: Run) -> Run {
        let home = self.sight.table.entry(slot);
        match (home == KEEPERS, self.is_spread) {
            (true, _) => next_keeper,
            (false, true) => self.ranks(slot, home).max().map_or(NOBODY, |one| one.run),
            (false, false) => self.sight.keeper,
        }
    }
}

#[cfg(test)]
mod tests {
    use eider_base::slots::SLOTS;

    use super::*;

    /// Runs 1, 2, … of which the first is the keeper, and each slot where it should be.
    fn settled(standings: &[Standing]) -> Sight {
        let living = standings.iter().zip(1..).map(|(standing, run)| {
            let living = Living {
                member: mixed(run),
                standing: *standing,
                version: Version::default(),
            };
            (run, living)
        });
        let mut sight = Sight {
            revision: 1,
            table: Table::default(),
            keeper: 1,
            living: living.collect(),
        };
        for slot in Slot::movable() {
            sight.table.homes[slot.index()] = sight.choice().wanted(slot);
        }
        sight
    }

    #[test]
    fn shares_are_even_and_a_new_member_takes_from_all() {
        for members in 2..=9 {
            let before = settled(&vec![Standing::Takes; members - 1]);
            let now = settled(&vec![Standing::Takes; members]);
            for run in 1..=members as Run {
                let share = Slot::of_names()
                    .filter(|slot| now.home(*slot) == run)
                    .count();
                let even = SLOTS / members;
                assert!(share.abs_diff(even) * 100 <= even * 15, "{share} of {even}");
            }
            let stays = |slot| [before.home(slot), members as Run].contains(&now.home(slot));
            assert!(Slot::movable().all(stays));
        }
    }

    #[test]
    fn the_heir_is_who_should_have_the_slot_once_its_home_is_gone() {
        let three = settled(&[Standing::Takes; 3]);
        let (view, two) = (three.view(1), settled(&[Standing::Takes; 2]));
        let of_third = Slot::of_names().filter(|slot| three.home(*slot) == 3);
        assert!(
            of_third
                .into_iter()
                .all(|slot| view.heir(slot) == two.home(slot))
        );
    }

    #[test]
    fn all_slots_leave_partitioned_members_if_another_is_connected() {
        let mut sight = settled(&[Standing::Takes; 3]);
        let hot = Slot::of(1, "hot@example.org");
        sight.table.pins.insert(hot, (mixed(2), String::new()));
        sight.table.homes[hot.index()] = 2;
        for one in sight.living.values_mut() {
            one.standing = Standing::Partitioned;
        }
        assert!(Slot::movable().all(|slot| sight.choice().wanted(slot) == sight.home(slot)));
        sight.living.get_mut(&1).expect("it lives").standing = Standing::Waits;
        assert!(Slot::movable().all(|slot| sight.choice().wanted(slot) == 1));
    }

    #[test]
    fn who_waits_gets_only_what_is_pinned_or_left() {
        let mut sight = settled(&[Standing::Takes, Standing::Waits]);
        assert!(Slot::of_names().all(|slot| sight.home(slot) == 1));
        let hot = Slot::of(1, "hot@example.org");
        sight.table.pins.insert(hot, (mixed(2), String::new()));
        let moved = Slot::of_names().filter(|slot| sight.choice().wanted(*slot) == 2);
        assert_eq!(moved.collect::<Vec<_>>(), [hot]);
        sight.table.leaving.insert(1);
        assert!(Slot::of_names().all(|slot| sight.choice().wanted(slot) == 2));
    }
}
