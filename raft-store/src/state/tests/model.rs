//! A simple reference model of the replicated state: ordered maps, without sharing or cached counts. Tests apply the same random
//! log entries to the model and to the real `State`, and compare the two.
//!
//! An entry has proposals and at most one internal command. Each change of the store gets the next revision.
//!
//! Orphaned keys are removed by a later `CleanUp` command.
//!
//! A run numbers its proposals with a *sequence* number from 1, and resends those that are not answered. So that none is applied
//! twice, the run's window keeps the results of its recent proposals, from the sequence number `floor` on. A resent proposal gets
//! its stored result, or is `Stale` if it is below the floor.
//!
//! The *format* is the version of the replicated data, which every member must be able to read.

use super::*;
use crate::state::record::Record;

#[derive(Clone)]
struct Row {
    value: Bytes,
    revision: Revision,
    owner: Option<Incarnation>,
}

pub(super) struct Model {
    limits: Limits,
    rows: BTreeMap<Bytes, Row>,
    revision: u64,
    /// The window of each live run: its member, its floor, and its results by sequence number.
    live: BTreeMap<Incarnation, (MemberId, u64, BTreeMap<u64, Outcome>)>,
    /// Each member's latest run, the random nonce of that process, and the highest format that it can read.
    members: BTreeMap<MemberId, (Incarnation, BootNonce, u16)>,
    format: u16,
    /// The members that were removed, and may never register again.
    removed: Vec<MemberId>,
}

impl Model {
    pub(super) fn new(limits: Limits) -> Self {
        Self {
            limits,
            rows: BTreeMap::new(),
            revision: 0,
            live: BTreeMap::new(),
            members: BTreeMap::new(),
            format: 1,
            removed: Vec::new(),
        }
    }

    fn next_revision(&mut self) -> Revision {
        self.revision += 1;
        Revision(self.revision)
    }

    pub(super) fn apply(&mut self, index: u64, body: &EntryBody) -> Applied {
        let mut events = Vec::new();
        let mut answers = Vec::new();
        for proposal in &body.proposals {
            let fate = self.propose(proposal, &mut events);
            let id = proposal.id;
            answers.push(Answer { id, fate });
        }
        let command_result = body
            .command
            .as_ref()
            .map(|command| self.apply_command(index, command, &mut events));
        Applied {
            answers,
            command_result,
            events,
        }
    }

    fn propose(&mut self, proposal: &Proposal, events: &mut Vec<Event>) -> ProposalFate {
        let run = proposal.id.incarnation;
        let sequence = proposal.id.sequence;
        let Some((_, floor, results)) = self.live.get_mut(&run) else {
            return ProposalFate::Dead;
        };
        // The run no longer needs the results below `lowest_unanswered`.
        *floor = (*floor).max(proposal.lowest_unanswered);
        results.retain(|at, _| at >= floor);
        if sequence < *floor {
            return ProposalFate::Stale;
        }
        if let Some(outcome) = results.get(&sequence) {
            return ProposalFate::Known(outcome.clone());
        }
        let outcome = match &proposal.op {
            Op::Nop => Outcome::Nop,
            Op::Write(write) => Outcome::Write(self.write(write, events)),
            Op::Batch(writes) => {
                let bytes: usize = writes.iter().map(Write::payload_bytes).sum();
                if writes.len() > self.limits.batch_writes || bytes > self.limits.batch_bytes {
                    Outcome::TooLarge
                } else {
                    Outcome::Batch(writes.iter().map(|w| self.write(w, events)).collect())
                }
            }
        };
        let (_, floor, results) = self.live.get_mut(&run).expect("live");
        results.insert(sequence, outcome.clone());
        // The window has two limits: on its results, and on the writes in them. Both are met by raising the floor.
        let window = self.limits.window_results as u64;
        *floor = (*floor).max((sequence + 1).saturating_sub(window));
        results.retain(|at, _| at >= floor);
        let writes = |outcome: &Outcome| match outcome {
            Outcome::Batch(outcomes) => outcomes.len(),
            Outcome::Write(_) => 1,
            Outcome::Nop | Outcome::TooLarge => 0,
        };
        while results.values().map(writes).sum::<usize>() > self.limits.window_writes {
            results.remove(floor);
            *floor += 1;
        }
        ProposalFate::Known(outcome)
    }

    fn bytes(&self) -> u64 {
        let row = |(key, row): (&Bytes, &Row)| {
            key.len() + row.value.len() + crate::limits::RECORD_OVERHEAD_BYTES
        };
        self.rows.iter().map(row).sum::<usize>() as u64
    }

    fn write(&mut self, write: &Write, events: &mut Vec<Event>) -> WriteOutcome {
        use WriteOutcome::{Conflict, Refused, Written};
        let key = write.key.clone();
        if key.is_empty() || key.len() > self.limits.key_bytes {
            return Refused(WriteRefusal::KeyBytes);
        }
        let current = self.rows.get(&key).map(|row| row.revision);
        match write.expect {
            Expect::Absent if current.is_some() => return Conflict(current),
            Expect::Revision(expected) if current != Some(expected) => return Conflict(current),
            _ => {}
        }
        // Any other action is a deletion. Deleting a missing key succeeds, but uses no revision.
        let Action::Put { value, owner } = &write.action else {
            if self.rows.remove(&key).is_none() {
                return Written(Revision(self.revision));
            }
            let revision = self.next_revision();
            events.push(Event::Removed { key, revision });
            return Written(revision);
        };
        if value.len() > self.limits.value_bytes {
            return Refused(WriteRefusal::ValueBytes);
        }
        if owner.is_some_and(|owner| !self.live.contains_key(&owner)) {
            return Refused(WriteRefusal::OwnerDead);
        }
        let before = self.bytes();
        let row = Row {
            value: value.clone(),
            revision: Revision(self.revision + 1),
            owner: *owner,
        };
        let old = self.rows.insert(key.clone(), row);
        // A store that is already over its limit still accepts writes that do not make it larger.
        if self.bytes() > before.max(self.limits.store_bytes) {
            match old {
                Some(old) => self.rows.insert(key, old),
                None => self.rows.remove(&key),
            };
            return Refused(WriteRefusal::StoreBytes);
        }
        let revision = self.next_revision();
        events.push(Event::Put(Record::new(&key, value, revision, *owner)));
        Written(revision)
    }

    fn mark_dead(&mut self, owner: Incarnation, events: &mut Vec<Event>) -> bool {
        let was_live = self.live.remove(&owner).is_some();
        if was_live {
            let revision = self.next_revision();
            events.push(Event::Orphaned { owner, revision });
        }
        was_live
    }

    fn apply_command(
        &mut self,
        index: u64,
        command: &InternalCommand,
        events: &mut Vec<Event>,
    ) -> CommandResult {
        match command {
            InternalCommand::Register(registration) => CommandResult::Registered {
                member: registration.member,
                outcome: self.register(index, registration, events),
            },
            InternalCommand::Dead(run) => CommandResult::Dead(self.mark_dead(*run, events)),
            InternalCommand::CleanUp(run) if self.live.contains_key(run) => {
                CommandResult::CleanedUp {
                    removed: 0,
                    left: 0,
                }
            }
            InternalCommand::CleanUp(run) => {
                let owned = self.rows.iter().filter(|(_, row)| row.owner == Some(*run));
                let owned: Vec<_> = owned.map(|(key, _)| key.clone()).collect();
                let removed = owned.len().min(self.limits.clean_up_keys);
                for key in &owned[..removed] {
                    self.rows.remove(key);
                    let (key, revision) = (key.clone(), self.next_revision());
                    events.push(Event::Removed { key, revision });
                }
                let left = (owned.len() - removed) as u64;
                CommandResult::CleanedUp { removed, left }
            }
            InternalCommand::Remove(member) => {
                if let Some((run, ..)) = self.members.remove(member) {
                    self.mark_dead(run, events);
                }
                let new = !self.removed.contains(member);
                self.removed.push(*member);
                CommandResult::Removed(new)
            }
            InternalCommand::Format(format) => {
                // The format never decreases, and rises only if all members can read the new one.
                if self.members.values().all(|(.., reads)| reads >= format) {
                    self.format = self.format.max(*format);
                }
                CommandResult::Format(self.format)
            }
        }
    }

    fn register(
        &mut self,
        index: u64,
        registration: &Registration,
        events: &mut Vec<Event>,
    ) -> Registered {
        if self.removed.contains(&registration.member) {
            return Registered::Removed;
        }
        // `formats` is the range of formats that the member can read, so `.1` is the highest.
        if registration.info.formats.1 < self.format {
            return Registered::Format(self.format);
        }
        let row = self.members.get(&registration.member).copied();
        let latest = row.map(|(run, ..)| run);
        // The same nonce means the same process, which has repeated its registration.
        if let Some((run, nonce, _)) = row
            && nonce == registration.nonce
            && self.live.contains_key(&run)
        {
            return Registered::As(run);
        }
        // A registration names the member's latest run that it knows of. This stops a delayed one from ending a later run.
        if latest != registration.latest {
            return Registered::Superseded(latest);
        }
        if row.is_none() && self.members.len() == self.limits.members {
            return Registered::Full;
        }
        if let Some(run) = latest {
            self.mark_dead(run, events);
        }
        let run = Incarnation(index);
        let row = (run, registration.nonce, registration.info.formats.1);
        self.members.insert(registration.member, row);
        self.live
            .insert(run, (registration.member, 1, BTreeMap::new()));
        Registered::As(run)
    }

    pub(super) fn assert_same(&self, state: &State) {
        assert_eq!(state.revision(), Revision(self.revision));
        assert_eq!(state.store_bytes(), self.bytes());
        let items = state.scan(b"", None, usize::MAX);
        assert_eq!(items.len(), self.rows.len());
        for (item, (key, row)) in items.iter().zip(&self.rows) {
            let expected = Versioned {
                value: row.value.clone(),
                revision: row.revision,
                owner: row.owner,
                orphaned: row
                    .owner
                    .is_some_and(|owner| !self.live.contains_key(&owner)),
            };
            assert_eq!((&item.key, &item.versioned), (key, &expected));
        }
        let live: Vec<_> = state.windows().map(|(run, _)| run).collect();
        assert!(live.iter().eq(self.live.keys()));
        for (run, (member, floor, results)) in &self.live {
            let window = state.window(*run).expect("live");
            assert_eq!((window.member(), window.floor()), (*member, *floor));
            assert!(
                window
                    .results()
                    .eq(results.iter().map(|(at, outcome)| (*at, outcome)))
            );
        }
    }
}

/// Counts the kinds of outcomes, to check that the random entries exercise all of them.
#[derive(Default)]
pub(super) struct OutcomeCounts(BTreeMap<&'static str, u32>);

impl OutcomeCounts {
    pub(super) fn note(&mut self, applied: &Applied) {
        use WriteOutcome::{Conflict, Refused, Written};
        let write = |outcome: &WriteOutcome| match outcome {
            Written(_) => "written",
            Conflict(None) => "conflict with nothing",
            Conflict(Some(_)) => "conflict",
            Refused(WriteRefusal::KeyBytes) => "key",
            Refused(WriteRefusal::ValueBytes) => "value",
            Refused(WriteRefusal::StoreBytes) => "store",
            Refused(WriteRefusal::OwnerDead) => "owner",
        };
        let mut seen = Vec::new();
        for answer in &applied.answers {
            match &answer.fate {
                ProposalFate::Dead => seen.push("dead"),
                ProposalFate::Stale => seen.push("stale"),
                ProposalFate::Known(Outcome::Nop) => seen.push("nop"),
                ProposalFate::Known(Outcome::TooLarge) => seen.push("too large"),
                ProposalFate::Known(Outcome::Write(outcome)) => seen.push(write(outcome)),
                ProposalFate::Known(Outcome::Batch(outcomes)) => {
                    seen.extend(outcomes.iter().map(write))
                }
            }
        }
        seen.extend(
            applied
                .command_result
                .map(|command_result| match command_result {
                    CommandResult::Registered { outcome, .. } => match outcome {
                        Registered::As(_) => "registered",
                        Registered::Superseded(_) => "superseded",
                        Registered::Removed => "refused as removed",
                        Registered::Full => "full",
                        Registered::Format(_) => "refused by its formats",
                    },
                    CommandResult::Dead(true) => "died",
                    CommandResult::Dead(false) => "died twice",
                    CommandResult::CleanedUp {
                        left: 0,
                        removed: 1..,
                    } => "cleaned up",
                    CommandResult::CleanedUp { removed: 1.., .. } => "cleaned up in part",
                    CommandResult::CleanedUp { .. } => "nothing to clean up",
                    CommandResult::Removed(_) => "removed",
                    CommandResult::Format(1) => "format",
                    CommandResult::Format(_) => "format raised",
                }),
        );
        for what in seen {
            *self.0.entry(what).or_default() += 1;
        }
    }

    pub(super) fn assert_all(&self) {
        assert_eq!(
            self.0.len(),
            24,
            "some of the 24 kinds of outcomes never occurred: {:?}",
            self.0
        );
    }
}
