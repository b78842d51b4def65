//! Applies a log entry to the state: first its proposals in order, then its [`InternalCommand`], if any.
//!
//! Orphaned keys stay readable until `CleanUp` commands remove them.

use super::map::Map;
use super::members::{Member, Registered};
use super::record::Record;
use super::window::{Known, Outcome, Window, WriteOutcome, WriteRefusal};
use super::{Error, State};
use crate::entry::{Action, EntryBody, Expect, InternalCommand, Op, Proposal, Registration, Write};
use crate::ids::{Incarnation, MemberId, ProposalId, Revision};
use crate::limits::RECORD_OVERHEAD_BYTES;
use bytes::Bytes;
use std::sync::Arc;

/// The result of applying an entry.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Applied {
    /// One answer for each proposal, in order.
    pub answers: Vec<Answer>,
    /// The result of the entry's internal command.
    pub command_result: Option<CommandResult>,
    /// The events, with consecutive revisions.
    pub events: Vec<Event>,
}

/// The result of one proposal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Answer {
    pub id: ProposalId,
    pub fate: ProposalFate,
}

/// Whether a proposal has been applied, now or before.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ProposalFate {
    /// Applied now, or earlier under the same id.
    Known(Outcome),
    /// Not applied now. It is older than the remembered results, so it is unknown whether it was applied earlier.
    Stale,
    /// Not applied, because the proposing process is dead or was never registered.
    Dead,
}

/// The result of an internal command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CommandResult {
    Registered {
        member: MemberId,
        outcome: Registered,
    },
    /// Whether the incarnation was live until now.
    Dead(bool),
    /// The numbers of orphaned keys that were removed, and that remain.
    CleanedUp { removed: usize, left: u64 },
    /// Whether the member was newly removed.
    Removed(bool),
    /// The resulting cluster format, which is unchanged if a member does not support the new one.
    Format(u16),
}

/// A state change. Each has its own revision.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    Put(Record),
    Removed {
        key: Bytes,
        revision: Revision,
    },
    /// All keys of `owner` read as orphaned from here on.
    Orphaned {
        owner: Incarnation,
        revision: Revision,
    },
}

impl Event {
    pub fn revision(&self) -> Revision {
        match self {
            Self::Put(record) => record.revision(),
            Self::Removed { revision, .. } | Self::Orphaned { revision, .. } => *revision,
        }
    }

    /// `None` for the death of an owner, which concerns all keys.
    pub fn key(&self) -> Option<&[u8]> {
        match self {
            Self::Put(record) => Some(record.key()),
            Self::Removed { key, .. } => Some(key),
            Self::Orphaned { .. } => None,
        }
    }
}

/// Bytes charged for all records.
pub(super) fn store_bytes(map: &Map) -> u64 {
    map.payload_bytes() + (map.len() * RECORD_OVERHEAD_BYTES) as u64
}

impl State {
    /// Advances past an entry that does not affect the state, such as a leader's first entry or a membership.
    pub fn pass(&mut self, index: u64) -> Result<(), Error> {
        let applied = self.applied;
        // The entry that founds a cluster has index 0.
        if index <= applied && !(index == 0 && applied == 0) {
            return Err(Error::Order { index, applied });
        }
        self.applied = index;
        Ok(())
    }

    /// Applies the entry at `index`. After an error the state must not be used.
    pub fn apply(&mut self, index: u64, body: &EntryBody) -> Result<Applied, Error> {
        self.pass(index)?;
        let mut events = Vec::new();
        let propose = |proposal| self.propose(proposal, &mut events);
        let answers = body.proposals.iter().map(propose).collect();
        let command_result = match &body.command {
            Some(command) => Some(self.apply_command(index, command, &mut events)?),
            None => None,
        };
        Ok(Applied {
            answers,
            command_result,
            events,
        })
    }

    fn propose(&mut self, proposal: &Proposal, events: &mut Vec<Event>) -> Answer {
        let id = proposal.id;
        let fate = self.apply_at_most_once(proposal, events);
        Answer { id, fate }
    }

    /// Applies a proposal and stores its result. If the proposal was applied before, returns the stored result instead.
    fn apply_at_most_once(&mut self, proposal: &Proposal, events: &mut Vec<Event>) -> ProposalFate {
        let ProposalId {
            incarnation,
            sequence,
        } = proposal.id;
        let Some(window) = self.windows.get_mut(&incarnation) else {
            return ProposalFate::Dead;
        };
        let window = Arc::make_mut(window);
        // Drops the stored results that the proposer no longer needs.
        window.raise(incarnation, proposal.lowest_unanswered);
        match window.known(sequence) {
            Known::Stored(outcome) => return ProposalFate::Known(outcome.clone()),
            Known::Stale => return ProposalFate::Stale,
            Known::New => {}
        }
        let outcome = self.apply_op(&proposal.op, events);
        let window = self.windows.get_mut(&incarnation);
        let window = Arc::make_mut(window.expect("no proposal ends an incarnation"));
        window.insert(incarnation, sequence, outcome.clone(), &self.limits);
        ProposalFate::Known(outcome)
    }

    fn apply_op(&mut self, op: &Op, events: &mut Vec<Event>) -> Outcome {
        match op {
            Op::Nop => Outcome::Nop,
            Op::Write(write) => Outcome::Write(self.write(write, events)),
            Op::Batch(writes) => {
                let bytes: usize = writes.iter().map(Write::payload_bytes).sum();
                if writes.len() > self.limits.batch_writes || bytes > self.limits.batch_bytes {
                    return Outcome::TooLarge;
                }
                Outcome::Batch(writes.iter().map(|w| self.write(w, events)).collect())
            }
        }
    }

    fn write(&mut self, write: &Write, events: &mut Vec<Event>) -> WriteOutcome {
        let key = &write.key;
        if key.is_empty() || key.len() > self.limits.key_bytes {
            return WriteOutcome::Refused(WriteRefusal::KeyBytes);
        }
        let current = self.map.get(key);
        let revision = current.map(Record::revision);
        let condition_holds = match write.expect {
            Expect::Any => true,
            Expect::Absent => revision.is_none(),
            Expect::Revision(expected) => revision == Some(expected),
        };
        if !condition_holds {
            return WriteOutcome::Conflict(revision);
        }
        match &write.action {
            Action::Delete if current.is_none() => WriteOutcome::Written(self.revision),
            Action::Delete => {
                events.push(self.remove(key));
                WriteOutcome::Written(self.revision)
            }
            Action::Put { value, owner } => {
                let replaced = current.map_or(0, |old| old.payload_bytes() + RECORD_OVERHEAD_BYTES);
                if let Some(refusal) = self.check_limits(write, *owner, replaced) {
                    return WriteOutcome::Refused(refusal);
                }
                let record = Record::new(key, value, self.next_revision(), *owner);
                let old = self.map.put(record.clone());
                self.owners.gained(*owner);
                self.owners.lost(old.and_then(|old| old.owner()));
                events.push(Event::Put(record));
                WriteOutcome::Written(self.revision)
            }
        }
    }

    /// Checks a put against the limits, and that its owner is live. `replaced` is the size charged for the record that it
    /// overwrites, or 0. The total size limit never blocks a put that does not grow the store.
    fn check_limits(
        &self,
        write: &Write,
        owner: Option<Incarnation>,
        replaced: usize,
    ) -> Option<WriteRefusal> {
        let payload = write.payload_bytes();
        if payload - write.key.len() > self.limits.value_bytes {
            return Some(WriteRefusal::ValueBytes);
        }
        if owner.is_some_and(|owner| !self.windows.contains_key(&owner)) {
            return Some(WriteRefusal::OwnerDead);
        }
        let added = payload + RECORD_OVERHEAD_BYTES;
        let after = store_bytes(&self.map) + added as u64 - replaced as u64;
        let exceeds_limit = added > replaced && after > self.limits.store_bytes;
        exceeds_limit.then_some(WriteRefusal::StoreBytes)
    }

    fn next_revision(&mut self) -> Revision {
        self.revision.0 += 1;
        self.revision
    }

    /// Removes a key, which must exist.
    fn remove(&mut self, key: &[u8]) -> Event {
        let old = self.map.remove(key).expect("the key was just found");
        self.owners.lost(old.owner());
        let revision = self.next_revision();
        let key = Bytes::copy_from_slice(key);
        Event::Removed { key, revision }
    }

    fn apply_command(
        &mut self,
        index: u64,
        command: &InternalCommand,
        events: &mut Vec<Event>,
    ) -> Result<CommandResult, Error> {
        Ok(match command {
            InternalCommand::Register(registration) => {
                self.register(index, registration, events)?
            }
            InternalCommand::Dead(incarnation) => {
                CommandResult::Dead(self.mark_dead(*incarnation, events))
            }
            InternalCommand::CleanUp(incarnation) => self.clean_up(*incarnation, events),
            InternalCommand::Remove(member) => {
                let row = self.members.get(*member);
                if let Some(incarnation) = row.map(|row| row.incarnation) {
                    self.mark_dead(incarnation, events);
                }
                CommandResult::Removed(Arc::make_mut(&mut self.members).remove(*member))
            }
            InternalCommand::Format(format) => self.raise_format(*format)?,
        })
    }

    /// Raises the cluster format if all members support it, including any that registered after this was proposed.
    fn raise_format(&mut self, format: u16) -> Result<CommandResult, Error> {
        let supported = self.members.iter();
        let supported = supported.map(|(_, member)| member.info.formats);
        // `formats` is the lowest and the highest format that a member supports.
        if format > self.cluster_format && supported.into_iter().all(|formats| formats.1 >= format)
        {
            if format > self.limits.format_known {
                return Err(Error::Format {
                    found: format,
                    known: self.limits.format_known,
                });
            }
            self.cluster_format = format;
        }
        Ok(CommandResult::Format(self.cluster_format))
    }

    /// Registers a process of a member. If it is accepted, `index` becomes its incarnation, and the previous one is declared dead.
    fn register(
        &mut self,
        index: u64,
        registration: &Registration,
        events: &mut Vec<Event>,
    ) -> Result<CommandResult, Error> {
        // A record stores its owner in at most seven bytes, and 0 means that it has none.
        if index == 0 || index > Incarnation::CEILING {
            return Err(Error::Index { index });
        }
        let (incarnation, member) = (Incarnation(index), registration.member);
        let limits = (self.limits.members, self.cluster_format);
        let outcome = self
            .members
            .registration_outcome(registration, incarnation, limits);
        // A repeated registration gets its earlier incarnation instead, and changes nothing.
        if outcome == Registered::As(incarnation) {
            // The previous run must have ended, because only one process can use a data directory.
            if let Some(latest) = registration.latest {
                self.mark_dead(latest, events);
            }
            let row = Member {
                incarnation,
                live: true,
                nonce: registration.nonce,
                info: registration.info.clone(),
            };
            Arc::make_mut(&mut self.members).replace(member, row);
            // A run numbers its proposals from 1.
            let window = Arc::new(Window::new(member, 1));
            self.windows.insert(incarnation, window);
        }
        Ok(CommandResult::Registered { member, outcome })
    }

    /// Declares an incarnation dead, with one event for all its keys. Returns `false` if it was not live.
    fn mark_dead(&mut self, owner: Incarnation, events: &mut Vec<Event>) -> bool {
        let Some(window) = self.windows.remove(&owner) else {
            return false;
        };
        Arc::make_mut(&mut self.members).died(window.member());
        self.owners.died(owner);
        let revision = self.next_revision();
        events.push(Event::Orphaned { owner, revision });
        true
    }

    /// Removes up to `clean_up_keys` keys of a dead owner, continuing after the last key removed. Does nothing if the owner is
    /// live or has no keys.
    fn clean_up(&mut self, owner: Incarnation, events: &mut Vec<Event>) -> CommandResult {
        let Some(upto) = self.owners.removed_upto(owner) else {
            return CommandResult::CleanedUp {
                removed: 0,
                left: 0,
            };
        };
        let limit = self.limits.clean_up_keys;
        let records = self.map.owned_after(owner, upto, limit);
        for record in &records {
            events.push(self.remove(record.key()));
        }
        if let Some(last) = records.last() {
            self.owners.remove_upto(owner, last.key());
        }
        CommandResult::CleanedUp {
            removed: records.len(),
            left: self.owners.keys(owner),
        }
    }
}
