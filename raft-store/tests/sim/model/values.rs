//! The part of the simulation's reference model that records every committed put and removal. The members' answers,
//! reads and watches are checked against this history. A check returns `Err` with a description of the violation.
//!
//! Each change of the store is an *event*, numbered by its revision; one log entry can cause several. Clients never reuse a
//! value, so a value identifies its write.

use bytes::Bytes;
use raft_store::ids::Revision;
use raft_store::state::{Answer, Event, ProposalFate};
use raft_store::transport::registry::RESERVED_PREFIX;

use super::{Checked, MemberIndex, Model, ensure};

impl Model {
    /// Checks that a proposal has only one outcome, and is not applied if its run is dead.
    pub(super) fn record_answer(&mut self, answer: Answer) -> Checked {
        let Answer { id, fate } = answer;
        if self.dead.contains(&id.incarnation) {
            self.dead_run_proposals += 1;
            return ensure(fate == ProposalFate::Dead, || {
                format!("{id:?} was proposed by a dead run, but its result is {fate:?}")
            });
        }
        let ProposalFate::Known(outcome) = fate else {
            return Ok(());
        };
        match self.outcomes.get(&id) {
            Some(known) => ensure(*known == outcome, || {
                format!("{id:?} has two outcomes: {known:?} and {outcome:?}")
            }),
            None => {
                self.outcomes.insert(id, outcome);
                Ok(())
            }
        }
    }

    /// Records the next event. Checks that no revision is skipped, that no write is applied twice, and that none is
    /// applied after it was reported as not applied.
    pub(super) fn record_event(&mut self, event: Event) -> Checked {
        let revision = event.revision();
        let next = Revision(self.events.len() as u64 + 1);
        ensure(revision == next, || {
            format!("an event has revision {revision}, expected {next}")
        })?;
        let key_change = match &event {
            Event::Put(record) => {
                let (key, value) = record.parts();
                // The store's own keys, under the reserved prefix, may repeat a value.
                let earlier_put = self.values.insert(value.clone(), revision);
                let earlier_put = earlier_put.filter(|_| !key.starts_with(RESERVED_PREFIX));
                ensure(earlier_put.is_none(), || {
                    format!("{value:?} was put at {earlier_put:?} and at {revision}")
                })?;
                ensure(!self.not_applied_values.contains(&value), || {
                    format!("{value:?} was reported as not applied, but was put at {revision}")
                })?;
                Some((key, Some(value)))
            }
            Event::Removed { key, .. } => Some((key.clone(), None)),
            // The run `owner` was declared dead. Its keys are removed by later events.
            Event::Orphaned { owner, .. } => {
                self.dead.insert(*owner);
                self.deaths += 1;
                None
            }
        };
        if let Some((key, value)) = key_change {
            self.keys.entry(key).or_default().push((revision, value));
        }
        self.events.push(event);
        Ok(())
    }

    /// The value that `key` had at `revision`, with the revision that wrote it. `None` if the key was absent.
    pub fn value_at(&self, key: &[u8], revision: Revision) -> Option<(Revision, Bytes)> {
        let changes = self.keys.get(key)?;
        let changes_so_far = changes.partition_point(|(changed_at, _)| *changed_at <= revision);
        let (changed_at, value) = changes.get(changes_so_far.checked_sub(1)?)?;
        value.clone().map(|value| (*changed_at, value))
    }

    /// Whether an entry ends at this revision. Readers must never see part of an entry.
    pub fn is_entry_boundary(&self, revision: Revision) -> bool {
        revision == Revision(0) || self.revisions.binary_search(&revision).is_ok()
    }

    /// The event of a revision.
    pub fn event_at(&self, revision: Revision) -> Option<&Event> {
        self.events.get(revision.0.checked_sub(1)? as usize)
    }

    /// Records that a write of `value` was reported as not applied, and checks that this is true.
    pub fn record_not_applied(&mut self, value: Bytes) -> Checked {
        let put = self.values.get(&value);
        ensure(put.is_none(), || {
            format!("{value:?} was put at {put:?}, but was reported as not applied")
        })?;
        self.not_applied_values.insert(value);
        Ok(())
    }

    /// Checks that a watch at `member` skipped no event for `prefix` strictly between `from` and
    /// `upto`, except events covered by an installed snapshot.
    pub fn check_no_event_skipped(
        &self,
        member: MemberIndex,
        prefix: &[u8],
        from: Revision,
        upto: Revision,
    ) -> Checked {
        let between = (from.0 + 1..upto.0).map(Revision);
        let is_watched = |revision: &Revision| match self.event_at(*revision) {
            Some(event) => event.key().is_none_or(|key| key.starts_with(prefix)),
            None => true,
        };
        let missed = between
            .filter(is_watched)
            .find(|missed| !self.came_in_snapshot(member, *missed));
        ensure(missed.is_none(), || {
            format!("the watch skipped the event at {missed:?}, between {from} and {upto}")
        })
    }

    /// Whether the member's current run received this revision in a snapshot.
    pub fn came_in_snapshot(&self, member: MemberIndex, revision: Revision) -> bool {
        let installs = self.members[member].installs.iter();
        let mut covered = installs.map(|(from, upto)| *from < revision && revision <= *upto);
        covered.any(|covered| covered)
    }
}
