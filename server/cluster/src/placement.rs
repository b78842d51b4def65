//! Computes which cluster member serves each slot. A slot has a current home, a desired home, and a successor for a
//! failover.
//!
//! The *slot table* has an entry for each slot: either a run, or the special value `KEEPERS`, which stands for whichever run is
//! the keeper. If slots are *spread* over the members, each should be at the candidate that ranks highest for it. Otherwise all
//! entries should be `KEEPERS`. The table also lists the `pins`, with which an operator ties a slot to a member, and the runs
//! that are `leaving`, which means shutting down. This file only computes the desired entries; it moves no slot.
//!
//! These are pure functions of the state in the Raft store, so all members reach the same result without coordination.

use std::collections::BTreeMap;

use eider_base::slots::{NOBODY, Run, Slot, View, mix_bits};

use crate::keeper::Version;
use crate::slot_table::{KEEPERS, Table};

/// Whether a member can and wants to take slots, according to its published record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SlotReadiness {
    /// The member has not published a record yet.
    Unknown,
    /// The member has `cluster.spread` off, so the keeper must have all slots.
    SpreadOff,
    /// The member cannot reach another member, so it gets slots only if no connected member can take them.
    Partitioned,
    /// The member is not ready for its share yet, for example because it has just started.
    NotReady,
    /// The member takes its share of the slots.
    Ready,
}

/// What placement needs to know about a live run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiveRun {
    pub member: u64,
    pub readiness: SlotReadiness,
    pub version: Version,
}

/// A snapshot of the slot table, the keeper and the live runs, as one member sees them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterSnapshot {
    /// The revision of the newest change to the slot table or the keeper record.
    pub revision: u64,
    pub table: Table,
    /// The keeper's run, or [`NOBODY`] while there is none.
    pub keeper: Run,
    /// Runs that have not been declared dead.
    pub live_runs: BTreeMap<Run, LiveRun>,
}

impl ClusterSnapshot {
    /// Whether slots are spread, which requires that no member has it turned off.
    pub fn is_spread(&self) -> bool {
        let has_spread_off = |live: &LiveRun| live.readiness == SlotReadiness::SpreadOff;
        !self.live_runs.values().any(has_spread_off)
    }

    /// The run that serves a slot, or `NOBODY` if the table names a run that is not alive.
    pub fn home(&self, slot: Slot) -> Run {
        match self.table.entry(slot) {
            run if self.live_runs.contains_key(&run) => run,
            KEEPERS => self.keeper,
            _ => NOBODY,
        }
    }

    /// Collects the runs that are candidates for slots: those that have published a record, have `cluster.spread` on, and are not
    /// shutting down.
    pub fn candidates(&self) -> Candidates<'_> {
        let is_eligible = |(run, live): &(&Run, &LiveRun)| {
            let is_willing = matches!(
                live.readiness,
                SlotReadiness::Partitioned | SlotReadiness::NotReady | SlotReadiness::Ready
            );
            is_willing && !self.table.leaving.contains(run)
        };
        let willing = self.live_runs.iter().filter(is_eligible);
        let willing = willing.map(|(run, live)| (*run, live.member, live.readiness));
        Candidates {
            snapshot: self,
            is_spread: self.is_spread(),
            next_keeper: self.next_keeper(),
            willing: willing.collect(),
        }
    }

    /// The run that would become the keeper next: among those with the newest version, the one that started last, which has the
    /// highest number. This must match the order in `keeper/order.rs`.
    fn next_keeper(&self) -> Run {
        let others = self
            .live_runs
            .iter()
            .filter(|(run, _)| **run != self.keeper);
        let next_keeper = others.max_by_key(|(run, live)| (&live.version, **run));
        next_keeper.map_or(NOBODY, |(run, _)| *run)
    }

    /// Computes the view that the rest of the server routes by: each slot's home and successor. `own` is this member's run.
    pub fn view(&self, own: Run) -> View {
        // The view lists the runs that this member may send to: its own, and those that have published their record.
        let has_record = |live: &LiveRun| live.readiness != SlotReadiness::Unknown;
        let runs = self.live_runs.iter().filter(|(_, live)| has_record(live));
        let candidates = self.candidates();
        View {
            revision: self.revision,
            homes: Slot::all().map(|slot| self.home(slot)).collect(),
            successors: Slot::all()
                .map(|slot| candidates.successor(slot, self.table.entry(slot)))
                .collect(),
            close_counts: self.table.close_counts.clone(),
            runs: runs.map(|(run, _)| *run).chain([own]).collect(),
        }
    }
}

/// Assigns slots to the candidates of one [`ClusterSnapshot`].
pub struct Candidates<'a> {
    snapshot: &'a ClusterSnapshot,
    is_spread: bool,
    next_keeper: Run,
    /// The candidate runs, each with its member and its readiness.
    willing: Vec<(Run, u64, SlotReadiness)>,
}

/// A run's rank for one slot; the highest wins, and the fields are compared in order. The hash of slot and member (rendezvous
/// hashing) makes a new member take slots evenly from all others, while nothing else moves.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// Whether it reaches all other members. This outranks an operator's pin, because any member must be able to forward clients.
    is_connected: bool,
    /// Whether an operator has pinned the slot to this run's member.
    is_pinned: bool,
    is_ready: bool,
    hash: u64,
    run: Run,
}

impl Candidates<'_> {
    /// The rank of each candidate for a slot, leaving out the run `except`.
    fn ranks(&self, slot: Slot, except: Run) -> impl Iterator<Item = Rank> {
        let pinned = self
            .snapshot
            .table
            .pins
            .get(&slot)
            .map(|(member, _)| *member);
        let slot_hash = mix_bits(slot.index() as u64 + 1);
        let others = self.willing.iter().filter(move |(run, ..)| *run != except);
        others.map(move |&(run, member, readiness)| Rank {
            is_connected: readiness != SlotReadiness::Partitioned,
            is_pinned: pinned == Some(member),
            is_ready: readiness == SlotReadiness::Ready,
            hash: mix_bits(member ^ slot_hash),
            run,
        })
    }

    /// Whether a run accepts slots.
    pub fn is_candidate(&self, run: Run) -> bool {
        self.willing.iter().any(|(candidate, ..)| *candidate == run)
    }

    /// How many candidates for a slot rank above `run`, not counting `except`. `None` if `run` is not a candidate.
    pub fn position(&self, slot: Slot, run: Run, except: Run) -> Option<usize> {
        let own = self.ranks(slot, except).find(|rank| rank.run == run)?;
        Some(self.ranks(slot, except).filter(|rank| *rank > own).count())
    }

    /// The desired table entry for a slot whose home is alive: the candidate with the highest rank. If that candidate is not
    /// ready, the slot stays where it is, with three exceptions: its home is partitioned and the candidate is not, the slot is
    /// pinned, or its home is leaving.
    pub fn wanted(&self, slot: Slot) -> Run {
        if !self.is_spread {
            return KEEPERS;
        }
        let table = &self.snapshot.table;
        let is_partitioned = || {
            let home = self.snapshot.live_runs.get(&self.snapshot.home(slot));
            home.is_some_and(|home| home.readiness == SlotReadiness::Partitioned)
        };
        let moves = |best: &Rank| {
            best.is_ready
                || (best.is_connected && is_partitioned())
                || table.pins.contains_key(&slot)
                || table.leaving.contains(&self.snapshot.home(slot))
        };
        let best = self.ranks(slot, NOBODY).max().filter(moves);
        best.map_or(table.entry(slot), |best| best.run)
    }

    /// The run that takes over a slot with this table entry if its home fails. A slot with the entry `KEEPERS` follows the
    /// keeper's role. Any other goes to the best remaining candidate or, if slots are not spread, to the keeper.
    pub fn successor(&self, slot: Slot, entry: Run) -> Run {
        match (entry == KEEPERS, self.is_spread) {
            (true, _) => self.next_keeper,
            (false, true) => self
                .ranks(slot, entry)
                .max()
                .map_or(NOBODY, |rank| rank.run),
            (false, false) => self.snapshot.keeper,
        }
    }
}

#[cfg(test)]
mod tests {
    use eider_base::slots::SLOTS;

    use super::*;

    /// A cluster of runs 1, 2, … with run 1 as the keeper, and every slot at its desired home.
    fn settled(readinesses: &[SlotReadiness]) -> ClusterSnapshot {
        let live_runs = readinesses.iter().zip(1..).map(|(readiness, run)| {
            let live_run = LiveRun {
                member: mix_bits(run),
                readiness: *readiness,
                version: Version::default(),
            };
            (run, live_run)
        });
        let mut snapshot = ClusterSnapshot {
            revision: 1,
            table: Table::default(),
            keeper: 1,
            live_runs: live_runs.collect(),
        };
        for slot in Slot::movable() {
            snapshot.table.homes[slot.index()] = snapshot.candidates().wanted(slot);
        }
        snapshot
    }

    #[test]
    fn shares_are_even_and_a_new_member_takes_from_all() {
        for members in 2..=9 {
            let before = settled(&vec![SlotReadiness::Ready; members - 1]);
            let now = settled(&vec![SlotReadiness::Ready; members]);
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
    fn the_successor_is_the_desired_home_after_a_failure() {
        let three = settled(&[SlotReadiness::Ready; 3]);
        let (view, two) = (three.view(1), settled(&[SlotReadiness::Ready; 2]));
        let of_third = Slot::of_names().filter(|slot| three.home(*slot) == 3);
        assert!(
            of_third
                .into_iter()
                .all(|slot| view.successor(slot) == two.home(slot))
        );
    }

    #[test]
    fn all_slots_leave_partitioned_members_if_another_is_connected() {
        let mut snapshot = settled(&[SlotReadiness::Ready; 3]);
        let hot = Slot::of(1, "hot@example.org");
        snapshot
            .table
            .pins
            .insert(hot, (mix_bits(2), String::new()));
        snapshot.table.homes[hot.index()] = 2;
        for live in snapshot.live_runs.values_mut() {
            live.readiness = SlotReadiness::Partitioned;
        }
        assert!(
            Slot::movable().all(|slot| snapshot.candidates().wanted(slot) == snapshot.home(slot))
        );
        snapshot.live_runs.get_mut(&1).expect("it lives").readiness = SlotReadiness::NotReady;
        assert!(Slot::movable().all(|slot| snapshot.candidates().wanted(slot) == 1));
    }

    #[test]
    fn an_unready_member_gets_only_pinned_or_abandoned_slots() {
        let mut snapshot = settled(&[SlotReadiness::Ready, SlotReadiness::NotReady]);
        assert!(Slot::of_names().all(|slot| snapshot.home(slot) == 1));
        let hot = Slot::of(1, "hot@example.org");
        snapshot
            .table
            .pins
            .insert(hot, (mix_bits(2), String::new()));
        let moved = Slot::of_names().filter(|slot| snapshot.candidates().wanted(*slot) == 2);
        assert_eq!(moved.collect::<Vec<_>>(), [hot]);
        snapshot.table.leaving.insert(1);
        assert!(Slot::of_names().all(|slot| snapshot.candidates().wanted(slot) == 2));
    }
}
