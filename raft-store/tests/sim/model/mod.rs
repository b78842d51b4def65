//! The reference model. It tracks every log and all commits, and applies committed entries to its own state. Each event that a
//! member reports is checked against it immediately. `reporter` is the member whose event is checked.
//!
//! A log shrinks in two ways. A *truncation* removes its newest entries, because they conflict with the leader's log or snapshot.
//! A *purge* removes its oldest entries, because a snapshot covers them. A purged entry still counts as one that the member has.
//!
//! A `Vote` is a term and a candidate (`node`). It is *committed* once that candidate has won the election. A `LogId` names the
//! entry's index, and the term and the leader that created it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use raft_store::MembershipRules;
use raft_store::entry::EntryBody;
use raft_store::ids::{Incarnation, ProposalId, Revision};
use raft_store::limits::Limits;
use raft_store::log::{Entry, LogId, Vote};
use raft_store::observe::MemberEvent;
use raft_store::state::{Event, Outcome, State};
use tokio::time::Instant;

mod members;
mod values;

pub use members::Membership;

/// A member's index in the world.
pub type MemberIndex = usize;

// The kinds of log entry, as stored in the first byte of the body.
const BLANK: u8 = 0;
const NORMAL: u8 = 1;
const MEMBERSHIP: u8 = 2;
/// The most uncommitted proposal entries that a leader may have.
const MAX_UNCOMMITTED_ENTRIES: usize = 2;

/// An entry as it was first appended. Every other log must have the same body and predecessor for its ID.
struct FirstAppended {
    body: Bytes,
    previous: Option<LogId>,
}

/// One member's log, as reported to its observer.
#[derive(Default)]
struct Member {
    id: u64,
    log: BTreeMap<u64, LogId>,
    purged: Option<LogId>,
    vote: Option<Vote>,
    /// The last durable entry, up to which the member may have acknowledged.
    durable: Option<LogId>,
    committed: Option<u64>,
    applied: Option<u64>,
    /// The newest committed entry that the last truncation removed. A purge up to it must follow; see `check_purge_follows`.
    truncated_commit: Option<LogId>,
    /// The term that it leads, or last led in this run.
    led_term: Option<u64>,
    down_since: Option<Instant>,
    /// The revisions before and after each snapshot installed in this run. The member did not apply the changes between them one
    /// by one, which `came_in_snapshot` tells other checks.
    installs: Vec<(Revision, Revision)>,
}

impl Member {
    fn has(&self, id: LogId) -> bool {
        let purged = self.purged.is_some_and(|purged| id.index <= purged.index);
        purged || self.log.get(&id.index) == Some(&id)
    }

    fn last(&self) -> Option<LogId> {
        let last = self.log.last_key_value().map(|(_, id)| *id);
        last.or(self.purged)
    }
}

/// The reference model of logs and committed state, against which every member is checked.
pub struct Model {
    members: Vec<Member>,
    /// Members whose disks are lost. Their votes and acknowledgements still count.
    replaced_members: Vec<Member>,
    entries: BTreeMap<LogId, FirstAppended>,
    pub committed: BTreeMap<u64, LogId>,
    /// By index: the term in which it was committed, or a later one.
    commit_terms: Vec<u64>,
    /// The outcome of each applied proposal.
    outcomes: BTreeMap<ProposalId, Outcome>,
    /// The elections won, as (term, member).
    elections_won: BTreeSet<(u64, u64)>,
    state: State,
    /// The state's hash and revision after each entry, by index.
    hashes: Vec<u128>,
    revisions: Vec<Revision>,
    /// Every membership that was ever in a log. `memberships` has the committed ones.
    proposed: Vec<(LogId, Membership)>,
    pub memberships: Vec<(u64, Membership)>,
    /// The number of voters in the last membership that was not joint, that is, not a transition between two sets of voters.
    stable_voter_count: usize,
    learner_since: BTreeMap<u64, Instant>,
    rules: MembershipRules,
    /// When something was committed last.
    pub committed_at: Instant,
    /// The longest time without a commit while a majority was connected.
    pub longest_stall: Duration,
    /// How much longer than usual a stall may last, because the network is slow.
    pub stall_allowance: Duration,
    /// The event of each revision, starting with revision 1.
    events: Vec<Event>,
    /// Each key's revisions and values. `None` is a removal.
    pub keys: BTreeMap<Bytes, Vec<(Revision, Option<Bytes>)>>,
    /// The revision that wrote each value. Clients never reuse a value.
    pub values: BTreeMap<Bytes, Revision>,
    /// The values of calls that were reported as not applied.
    pub not_applied_values: BTreeSet<Bytes>,
    /// The highest term of any member.
    pub term: u64,
    /// Elections won.
    pub elections: u64,
    /// The dead runs.
    pub dead: BTreeSet<Incarnation>,
    pub deaths: u64,
    /// The number of proposals that were committed after their run had died.
    pub dead_run_proposals: u64,
    pub installs: u64,
    pub truncations: u64,
    pub purges: u64,
}

/// `Err` describes a violation.
type Checked = Result<(), String>;

fn ensure(holds: bool, what: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(what()) }
}

impl Model {
    /// Must be called inside a Tokio runtime.
    pub fn new(limits: Limits) -> Self {
        Self {
            members: Vec::new(),
            replaced_members: Vec::new(),
            entries: BTreeMap::new(),
            committed: BTreeMap::new(),
            commit_terms: Vec::new(),
            outcomes: BTreeMap::new(),
            elections_won: BTreeSet::new(),
            state: State::new(limits),
            hashes: Vec::new(),
            revisions: Vec::new(),
            proposed: Vec::new(),
            memberships: Vec::new(),
            stable_voter_count: 0,
            learner_since: BTreeMap::new(),
            rules: MembershipRules::default(),
            committed_at: Instant::now(),
            longest_stall: Duration::ZERO,
            stall_allowance: Duration::ZERO,
            events: Vec::new(),
            keys: BTreeMap::new(),
            values: BTreeMap::new(),
            not_applied_values: BTreeSet::new(),
            term: 0,
            elections: 0,
            dead: BTreeSet::new(),
            deaths: 0,
            dead_run_proposals: 0,
            installs: 0,
            truncations: 0,
            purges: 0,
        }
    }

    /// Replaces a member with a new one.
    pub fn replace(&mut self, number: MemberIndex, id: u64) {
        let new = Member {
            id,
            ..Member::default()
        };
        let old = std::mem::replace(&mut self.members[number], new);
        self.replaced_members.push(old);
    }

    /// Records that a process has exited or started.
    pub fn set_down(&mut self, number: MemberIndex, down: bool) {
        self.members[number].down_since = down.then(Instant::now);
    }

    /// Records that a member's disk was restored from a backup, so its earlier log is gone.
    pub fn restore_backup(&mut self, number: MemberIndex) {
        let id = self.members[number].id;
        self.replace(number, id);
    }

    pub fn add(&mut self, id: u64) -> MemberIndex {
        self.members.push(Member {
            id,
            ..Member::default()
        });
        self.members.len() - 1
    }

    /// The state after the last entry that is known to be committed.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Records an event of a member. An error is a violation.
    pub fn seen(&mut self, reporter: MemberIndex, what: &MemberEvent<'_>) -> Checked {
        self.check_purge_follows(reporter, what)?;
        match what {
            MemberEvent::Opened {
                vote,
                purged,
                entries,
                applied,
                hash,
            } => {
                self.record_open(reporter, *vote, *purged, entries)?;
                self.members[reporter].applied = applied.map(|id| id.index);
                match applied {
                    Some(id) => self.check_hash(reporter, *id, *hash),
                    None => Ok(()),
                }
            }
            MemberEvent::Appended(entries) => entries
                .iter()
                .try_for_each(|entry| self.append(reporter, entry)),
            MemberEvent::Durable(id) => {
                let member = &mut self.members[reporter];
                // An entry that was truncated in the meantime is not durable.
                if member.has(*id) && member.durable.is_none_or(|last| last.index < id.index) {
                    member.durable = Some(*id);
                }
                Ok(())
            }
            MemberEvent::Truncated { since } => self.record_truncation(reporter, *since),
            MemberEvent::Purged(upto) => self.record_purge(reporter, *upto),
            MemberEvent::Voted(vote) => self.record_vote(reporter, *vote),
            MemberEvent::Committed(id) => self.commit(reporter, *id),
            MemberEvent::Applied { id, hash } => {
                let next = self.members[reporter].applied.map_or(0, |index| index + 1);
                ensure(id.index == next, || {
                    format!("applied entry {}, expected {next}", id.index)
                })?;
                self.members[reporter].applied = Some(id.index);
                self.check_hash(reporter, *id, *hash)
            }
            MemberEvent::Installed { id, hash } => {
                self.installs += 1;
                let before = self.members[reporter].applied;
                let revision = |index: u64| self.revisions.get(index as usize).copied();
                let from = before.and_then(revision).unwrap_or(Revision(0));
                // The revision is unknown only if the entry is not committed, and then `check_hash` below reports the violation.
                let upto = revision(id.index).unwrap_or(Revision(u64::MAX));
                self.members[reporter].installs.push((from, upto));
                ensure(before < Some(id.index), || {
                    format!("a snapshot of {} installed over {before:?}", id.index)
                })?;
                self.members[reporter].applied = Some(id.index);
                self.check_hash(reporter, *id, *hash)
            }
        }
    }

    /// Checks that a purge follows if committed entries were truncated.
    ///
    /// Before a member installs a snapshot that conflicts with its log, it truncates the log to its own commit index. That index
    /// may lag, so entries that others have committed can be removed. This is safe only because the snapshot contains them, and
    /// has been on disk since it was received. The member must therefore purge up to those entries, or restart with them purged,
    /// before it reports any other change of its log or its vote. Progress of earlier work may still be reported in between.
    fn check_purge_follows(&mut self, reporter: MemberIndex, what: &MemberEvent<'_>) -> Checked {
        let member = &mut self.members[reporter];
        let Some(truncated) = member.truncated_commit else {
            return Ok(());
        };
        match what {
            MemberEvent::Purged(upto) if upto.index >= truncated.index => {
                member.truncated_commit = None
            }
            MemberEvent::Opened { purged, .. }
                if purged.is_some_and(|upto| upto.index >= truncated.index) =>
            {
                member.truncated_commit = None;
            }
            MemberEvent::Applied { .. } | MemberEvent::Committed(_) | MemberEvent::Durable(_) => {}
            _ => return Err(format!("{truncated:?} was committed and is truncated")),
        }
        Ok(())
    }

    /// Records the log that a member found at startup, and checks that no durable vote or entry was lost.
    fn record_open(
        &mut self,
        reporter: MemberIndex,
        vote: Option<Vote>,
        purged: Option<LogId>,
        entries: &[Entry],
    ) -> Checked {
        let member = &mut self.members[reporter];
        ensure(vote >= member.vote, || {
            format!(
                "it restarted with the vote {vote:?} after storing {:?}",
                member.vote
            )
        })?;
        let acknowledged = member.durable.take();
        member.vote = vote;
        member.log.clear();
        member.purged = purged;
        member.committed = None;
        member.led_term = None;
        member.installs.clear();
        entries
            .iter()
            .try_for_each(|entry| self.append(reporter, entry))?;
        let member = &mut self.members[reporter];
        member.durable = member.last();
        let lost = acknowledged.filter(|id| !member.has(*id));
        ensure(lost.is_none(), || {
            format!("it has acknowledged {lost:?} but lost it in a restart")
        })
    }

    fn last(&self, reporter: MemberIndex) -> Option<LogId> {
        self.members[reporter].last()
    }

    fn append(&mut self, reporter: MemberIndex, entry: &Entry) -> Checked {
        let previous = self.last(reporter);
        let id = entry.id;
        let next = previous.map_or(0, |id| id.index + 1);
        ensure(id.index == next, || {
            format!("{id:?} was appended out of order, after {previous:?}")
        })?;
        self.members[reporter].log.insert(id.index, id);
        if let Some(known) = self.entries.get(&id) {
            ensure(known.body == entry.body, || {
                format!("two different entries have the ID {id:?}")
            })?;
            // Compare IDs only: a log that starts after a snapshot lacks the previous entry's body.
            return ensure(known.previous == previous, || {
                format!(
                    "{id:?} has two predecessors: {:?} and {previous:?}",
                    known.previous
                )
            });
        }
        let body = entry.body.clone();
        self.entries.insert(id, FirstAppended { body, previous });
        self.check_in_flight(reporter, id)?;
        self.record_proposed_membership(reporter, id, &entry.body)
    }

    /// Checks the limit on a leader's uncommitted entries.
    fn check_in_flight(&self, reporter: MemberIndex, id: LogId) -> Checked {
        let member = &self.members[reporter];
        let from = member.committed.map_or(0, |index| index + 1);
        let uncommitted = member.log.range(from..).map(|(_, other)| other);
        let uncommitted =
            uncommitted.filter(|other| other.term == id.term && other.node == id.node);
        let is_proposal = |other: &&LogId| self.entries[other].body.first() == Some(&NORMAL);
        let count = uncommitted.filter(is_proposal).count();
        ensure(count <= MAX_UNCOMMITTED_ENTRIES, || {
            format!("{count} proposal entries are uncommitted at {id:?}")
        })
    }

    /// Records that a member has removed its entries from the index `since` on.
    fn record_truncation(&mut self, reporter: MemberIndex, since: u64) -> Checked {
        self.truncations += 1;
        let member = &mut self.members[reporter];
        let removed = member.log.split_off(&since);
        let committed = &self.committed;
        let lost_commit = removed.values().rev();
        let lost_commit = lost_commit
            .copied()
            .find(|id| committed.get(&id.index) == Some(id));
        member.truncated_commit = lost_commit;
        if member.durable.is_some_and(|last| last.index >= since) {
            // A removed entry that is committed stays durable, because it must be in the snapshot that is about to be installed.
            member.durable = lost_commit.or(member.last());
        }
        Ok(())
    }

    /// Records that a snapshot has replaced the entries up to `upto`, and checks that this entry is committed.
    fn record_purge(&mut self, reporter: MemberIndex, upto: LogId) -> Checked {
        self.purges += 1;
        let known = self.committed.get(&upto.index);
        ensure(known == Some(&upto), || {
            format!("purged up to {upto:?}, committed is {known:?}")
        })?;
        let member = &mut self.members[reporter];
        if member.log.get(&upto.index) == Some(&upto) {
            // The log agrees with the snapshot, so the later entries stay.
            member.log = member.log.split_off(&(upto.index + 1));
        } else if member.purged.is_none_or(|purged| purged.index < upto.index) {
            // The snapshot is ahead of the log or conflicts with it, so it replaces the whole log.
            member.log.clear();
        } else {
            // An earlier purge has already covered these entries.
            return Ok(());
        }
        member.purged = Some(upto);
        // The snapshot that covers the purged entries is on disk.
        if member.durable.is_none_or(|last| last.index < upto.index) {
            member.durable = Some(upto);
        }
        Ok(())
    }

    /// Records a stored vote. A committed vote for the member itself means that it has won an election.
    fn record_vote(&mut self, reporter: MemberIndex, vote: Vote) -> Checked {
        let member = &mut self.members[reporter];
        ensure(Some(vote) >= member.vote, || {
            format!("voted {vote:?} after {:?}", member.vote)
        })?;
        member.vote = Some(vote);
        self.term = self.term.max(vote.term);
        if !vote.committed || vote.node != member.id {
            member.led_term = None;
            return Ok(());
        }
        if member.led_term == Some(vote.term) {
            return Ok(());
        }
        member.led_term = Some(vote.term);
        self.elections += 1;
        ensure(self.elections_won.insert((vote.term, vote.node)), || {
            format!("{} was elected twice in term {}", vote.node, vote.term)
        })?;
        self.check_election(reporter, vote)?;
        // A leader must have every entry that was committed in an earlier term. Later terms are exempt, because a candidate that
        // was paused may learn of its victory after a later leader has committed more.
        let mut commits = self.committed.values().zip(&self.commit_terms);
        let missing = commits.find(|(id, term)| **term < vote.term && !self.has(reporter, **id));
        ensure(missing.is_none(), || {
            format!("it leads term {} without {missing:?}", vote.term)
        })
    }

    fn has(&self, reporter: MemberIndex, id: LogId) -> bool {
        self.members[reporter].has(id)
    }

    /// Records that a member considers its log committed up to `upto`, and checks that all members agree on those entries.
    fn commit(&mut self, reporter: MemberIndex, upto: LogId) -> Checked {
        // An entry can be committed in a later term than its own. The model does not see in which, but it cannot be later than
        // the term of the reporter's vote.
        let term = self.members[reporter]
            .vote
            .map_or(upto.term, |vote| vote.term);
        let from = self.members[reporter]
            .committed
            .map_or(0, |index| index + 1);
        for index in from..=upto.index {
            let member = &self.members[reporter];
            let Some(id) = member.log.get(&index).copied() else {
                let purged = member.purged.is_some_and(|purged| index <= purged.index);
                ensure(purged, || {
                    format!("{index} is committed but missing from the log")
                })?;
                continue;
            };
            self.commit_one(id, term)?;
        }
        self.members[reporter].committed = Some(upto.index);
        let known = self.committed.get(&upto.index);
        ensure(known == Some(&upto), || {
            format!("{upto:?} is committed here, {known:?} elsewhere")
        })
    }

    /// Records an entry that was committed in term `commit_term` or earlier. Every later leader must have it.
    fn commit_one(&mut self, id: LogId, commit_term: u64) -> Checked {
        match self.committed.get(&id.index) {
            Some(known) if *known == id => return Ok(()),
            Some(known) => return Err(format!("both {known:?} and {id:?} are committed")),
            None => {}
        }
        let next = self.committed.len() as u64;
        ensure(id.index == next, || {
            format!("{} is committed before {next}", id.index)
        })?;
        self.committed.insert(id.index, id);
        self.commit_terms.push(commit_term);
        for (number, member) in self.members.iter().enumerate() {
            let lacks =
                member.led_term.is_some_and(|term| term > commit_term) && !self.has(number, id);
            ensure(!lacks, || {
                format!("{id:?} is committed and the leader {} lacks it", member.id)
            })?;
        }
        self.committed_at = Instant::now();
        let body = self.entries[&id].body.clone();
        self.apply(id.index, &body)?;
        self.check_durable_on_quorum(id)
    }

    /// Applies a committed entry to the model's state. For an entry without proposals, `pass` only advances the state's index.
    fn apply(&mut self, index: u64, body: &Bytes) -> Checked {
        let describe = |error: &dyn std::fmt::Display| format!("entry {index}: {error}");
        match body.first().copied() {
            Some(BLANK) => self.state.pass(index).map_err(|error| describe(&error))?,
            Some(NORMAL) => {
                let body = EntryBody::decode(&body.slice(1..)).map_err(|error| describe(&error))?;
                let applied = self.state.apply(index, &body);
                let applied = applied.map_err(|error| describe(&error))?;
                applied
                    .answers
                    .into_iter()
                    .try_for_each(|answer| self.record_answer(answer))?;
                applied
                    .events
                    .into_iter()
                    .try_for_each(|event| self.record_event(event))?;
            }
            Some(MEMBERSHIP) => {
                self.state.pass(index).map_err(|error| describe(&error))?;
                let membership =
                    members::decode(&body[1..]).ok_or("a membership entry cannot be decoded")?;
                self.commit_membership(index, membership)?;
            }
            _ => return Err(format!("entry {index} has an unknown kind")),
        }
        self.hashes.push(self.state.hash());
        self.revisions.push(self.state.revision());
        Ok(())
    }

    fn check_hash(&self, reporter: MemberIndex, id: LogId, hash: u128) -> Checked {
        let known = self.committed.get(&id.index);
        ensure(known == Some(&id), || {
            format!("{id:?} is applied, committed is {known:?}")
        })?;
        let index = usize::try_from(id.index).expect("few entries");
        ensure(self.hashes[index] == hash, || {
            format!("member {reporter} has another state at entry {index}")
        })
    }

    /// How far a member has applied.
    pub fn applied(&self, reporter: MemberIndex) -> Option<u64> {
        self.members[reporter].applied
    }
}
