//! Status reports about this member and, on the leader, about all others.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;

use super::Store;
use crate::error::Error;
use crate::founding::FoundingStatus;
use crate::ids::{Incarnation, MemberId, Revision};
use crate::leases::Lease;
use crate::log;
use crate::state::State;

/// The maximum number of prefixes in a usage report.
const PREFIXES: usize = 64;

/// This member's view of the store and the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    pub member: MemberId,
    /// The number that identifies this run. `None` until the run has registered with the leader.
    pub incarnation: Option<Incarnation>,
    pub lease: Lease,
    /// Which cluster this member belongs to, or what it waits for in order to found or join one.
    pub founding_status: FoundingStatus,
    pub leading: bool,
    pub term: u64,
    /// The leader, as far as this member knows.
    pub leader: Option<MemberId>,
    /// Leader only: the age of the latest message that a quorum acknowledged.
    pub quorum_age: Option<Duration>,
    /// All members that are registered or in the Raft membership, ordered by id.
    pub members: Vec<MemberStatus>,
    /// The number of permanently removed members.
    pub removed: usize,
    /// Leader only: the next membership change and its reason, or what blocks it.
    pub next_step: Option<String>,
    /// The version of the data format that all members use.
    pub cluster_format: u16,
    /// Registered members, including dead ones, that do not support this build's highest format. The cluster format is
    /// raised once there are none, so any that will not return should be removed.
    pub format_held_back_by: Vec<MemberId>,
    /// The index after the last applied entry.
    pub applied_next: u64,
    pub revision: Revision,
    pub keys: usize,
    /// The size that counts towards the store's limit.
    pub store_bytes: u64,
    /// Usage for the first key prefixes. A prefix extends through the first `/`.
    pub prefixes: Vec<Prefix>,
    /// Whether `prefixes` is complete.
    pub prefixes_complete: bool,
    /// A hash of the state. It is equal on all members that have applied the same entries.
    pub state_hash: u128,
    /// Index of the last entry in the newest snapshot.
    pub snapshot: Option<u64>,
    /// The index of the last entry purged from the log.
    pub log_purged: Option<u64>,
    pub log_last: Option<u64>,
    /// Frames, entries and bytes written to the log since startup. A frame is a group of log records that share one sync.
    pub log_written: log::Counters,
    /// The number of open watches for key changes.
    pub watches: usize,
    /// Network frames of application data that were dropped since startup, because their sender's run had ended.
    pub frames_dropped: u64,
}

/// The status of one member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberStatus {
    pub member: MemberId,
    pub role: Role,
    /// The incarnation of its latest process, and whether that is live. `None` if it has not registered.
    pub run: Option<(Incarnation, bool)>,
    /// Its availability zone. Voters are spread over zones.
    pub zone: String,
    pub addresses: Vec<String>,
    /// The lowest and highest cluster format that it supports.
    pub formats: (u16, u16),
    /// Available only on the leader.
    pub seen: Option<SeenByLeader>,
}

/// A member's replication status, as observed by the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SeenByLeader {
    pub answering: bool,
    /// The number of entries that it has not acknowledged. `None` if unknown, or if it is neither a voter nor a learner.
    pub behind_entries: Option<u64>,
    /// How long it has been responding and caught up.
    pub steady: Duration,
    /// It has lost acknowledged data, and is no longer contacted.
    pub barred: bool,
}

/// A member's role in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Leader,
    Voter,
    Learner,
    /// Registered, but not yet a learner or voter.
    Joining,
    /// Its latest process is dead, and it is neither a learner nor a voter.
    Dead,
    /// Permanently removed, but not yet taken out of the Raft membership.
    Removed,
}

/// The usage of one key prefix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Prefix {
    pub prefix: Bytes,
    pub keys: usize,
    /// The total size of the keys and values.
    pub payload_bytes: u64,
}

fn held_back_by(state: &State, known: u16) -> Vec<MemberId> {
    let rows = state.members().iter();
    let old = rows.filter(|(_, row)| row.info.formats.1 < known);
    old.map(|(id, _)| id).collect()
}

impl Store {
    /// Returns the current status. Fails in the same cases as [`Store::get`].
    pub fn status(&self) -> Result<Status, Error> {
        let core = &self.0.core;
        let log_bounds = core.log().log_state();
        let progress = core.machine().progress();
        let leadership = core.leadership();
        let members = self.members();
        let now = core.clock().now();
        let quorum = core.quorum_clock();
        // The lease also locks the state, so read it first: a recursive read lock can deadlock with a waiting writer.
        let (lease, next_step) = (self.lease().state(), self.0.reconciler.next_step_text());
        let state = self.state()?;
        let (prefixes, prefixes_complete) = state.usage(PREFIXES);
        let prefix = |(prefix, usage): (Bytes, crate::state::map::Usage)| Prefix {
            prefix,
            keys: usage.keys,
            payload_bytes: usage.payload_bytes,
        };
        Ok(Status {
            member: self.0.member,
            incarnation: self.incarnation(),
            lease,
            founding_status: self.founding_status(),
            leading: leadership.leading,
            term: leadership.term,
            leader: leadership.leader,
            quorum_age: quorum.map(|at| now.saturating_sub(at)),
            members,
            removed: state.members().tombstones().count(),
            next_step,
            cluster_format: state.cluster_format(),
            format_held_back_by: held_back_by(&state, self.0.limits.format_known),
            applied_next: progress.next,
            revision: state.revision(),
            keys: state.map().len(),
            store_bytes: state.store_bytes(),
            prefixes: prefixes.into_iter().map(prefix).collect(),
            prefixes_complete,
            state_hash: state.hash(),
            snapshot: core.snapshots().published().map(|snapshot| snapshot.index),
            log_purged: log_bounds.purged.map(|id| id.index),
            log_last: log_bounds.last.map(|id| id.index),
            log_written: core.log().counters(),
            watches: core.machine().hub().watches(),
            frames_dropped: core.link().dropped_frames(),
        })
    }

    /// The runs that have not been declared dead, including this one. It costs far less than [`Store::status`], and fails in the
    /// same cases.
    pub fn live_runs(&self) -> Result<BTreeMap<MemberId, Incarnation>, Error> {
        let state = self.state()?;
        let live = state.members().iter().filter(|(_, row)| row.live);
        let runs = live.map(|(member, row)| (member, row.incarnation));
        Ok(runs.collect())
    }

    fn members(&self) -> Vec<MemberStatus> {
        let core = &self.0.core;
        let rows = core.machine().members();
        let membership = core.membership();
        let leader = core.leader();
        let seen = self.0.reconciler.latest_view();
        let (matched, last) = (core.progress(), core.last().map_or(0, |last| last.index));
        let mut all = membership.members();
        all.extend(rows.iter().map(|(id, _)| id));
        let status_of = |member| {
            let row = rows.get(member);
            let info = row.map(|row| row.info.clone()).unwrap_or_default();
            let role = match () {
                () if rows.is_removed(member) => Role::Removed,
                () if leader == Some(member) => Role::Leader,
                () if membership.is_voter(member) => Role::Voter,
                () if membership.learners.contains(&member) => Role::Learner,
                () if row.is_some_and(|row| row.live) => Role::Joining,
                () => Role::Dead,
            };
            let seen = seen.as_ref().and_then(|view| view.members.get(&member));
            // The highest index that the member is known to have. It becomes a distance from the end of the log below.
            let behind = matched.get(&member).copied().flatten();
            MemberStatus {
                member,
                role,
                run: row.map(|row| (row.incarnation, row.live)),
                zone: info.zone,
                addresses: info.addresses,
                formats: info.formats,
                seen: seen.map(|seen| SeenByLeader {
                    answering: seen.answering,
                    behind_entries: behind.map(|matched| last.saturating_sub(matched)),
                    steady: seen.steady,
                    barred: seen.barred,
                }),
            }
        };
        all.into_iter().map(status_of).collect()
    }
}
