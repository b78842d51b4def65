//! Builds a [`View`] from the leader's successive observations.
//!
//! The view is the input for membership changes. An observation shows only one moment, so the builder adds how long each
//! condition has lasted. A new term discards that history, because this member may not have led in between.
//!
//! A member is *steady* while it responds and is caught up. `rows` are the members' registrations in the replicated state.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::step::MIN_MEMBERS_TO_KEEP_FIVE;
use super::view::{ObservedMember, Rules, View};
use crate::ids::MemberId;
use crate::raft::members::Membership;
use crate::state::Members;

/// A member that has not responded within this time counts as unresponsive.
const ANSWERS_WITHIN: Duration = Duration::from_millis(1500);
/// How many samples of the log's length are kept. Each observation adds at most one.
const MAX_LOG_SAMPLES: usize = 64;

/// One observation of the cluster. Times are on the leader's clock.
pub(crate) struct Observation {
    pub(crate) now: Duration,
    pub(crate) term: u64,
    pub(crate) leader: MemberId,
    pub(crate) membership: Membership,
    /// Whether the entry of `membership` has been applied, and is therefore committed.
    pub(crate) committed: bool,
    pub(crate) rows: std::sync::Arc<Members>,
    /// The index up to which each member's log is known to match the leader's.
    pub(crate) matched: BTreeMap<MemberId, Option<u64>>,
    /// The send time of the last message that each member has answered during this leadership.
    pub(crate) answered: BTreeMap<MemberId, Duration>,
    pub(crate) connected: BTreeSet<MemberId>,
    pub(crate) barred: BTreeSet<MemberId>,
    /// The members whose removal was requested.
    pub(crate) leaving: BTreeSet<MemberId>,
    /// The members whose latest run has announced a planned stop.
    pub(crate) stopping: BTreeSet<MemberId>,
    /// The index of the last log entry.
    pub(crate) last: u64,
    /// The bytes written to the leader's log since it was opened.
    pub(crate) written_bytes: u64,
    /// The cluster's current data format.
    pub(crate) format: u16,
    /// The highest format that this build reads.
    pub(crate) format_known: u16,
}

/// The history kept between observations within one term.
#[derive(Default)]
pub(crate) struct ViewBuilder {
    term: u64,
    term_started: Duration,
    /// When each member that is steady now became so.
    steady_since: BTreeMap<MemberId, Duration>,
    /// When at least `MIN_MEMBERS_TO_KEEP_FIVE` (six) members were last present. A cluster with five voters returns to three
    /// after it has had fewer for some time. The view reports that time as `small_for`.
    last_had_six: Duration,
    /// Samples of the last log index and the total bytes written by then, oldest first.
    log_samples: VecDeque<(u64, u64)>,
}

impl ViewBuilder {
    /// Records an observation and returns the resulting view.
    pub(crate) fn view(&mut self, sample: &Observation, rules: &Rules) -> View {
        if sample.term != self.term {
            *self = Self {
                term: sample.term,
                term_started: sample.now,
                last_had_six: sample.now,
                ..Self::default()
            };
        }
        if self
            .log_samples
            .back()
            .is_none_or(|(last, _)| *last < sample.last)
        {
            self.log_samples
                .push_back((sample.last, sample.written_bytes));
        }
        if self.log_samples.len() > MAX_LOG_SAMPLES {
            self.log_samples.pop_front();
        }
        let rows = sample.rows.iter().map(|(id, _)| id);
        let all: BTreeSet<MemberId> = rows.chain(sample.membership.members()).collect();
        let members = all
            .into_iter()
            .map(|id| (id, self.member_status(id, sample, rules)));
        let members: BTreeMap<_, _> = members.collect();
        self.steady_since.retain(|id, _| members.contains_key(id));
        // A row's `formats` are the lowest and the highest data format that its member reads. The view gets the current format,
        // and the highest one that all members and this build read.
        let common_format = sample.rows.iter().map(|(_, row)| row.info.formats.1).min();
        let common_format = common_format
            .unwrap_or(sample.format)
            .min(sample.format_known);
        let mut view = View {
            leader: sample.leader,
            voters: sample.membership.voters.clone(),
            learners: sample.membership.learners.clone(),
            committed: sample.committed,
            members,
            small_for: Duration::ZERO,
            formats: (sample.format, common_format),
        };
        // `present` counts the members of the Raft membership that respond, and are neither stopping nor being removed. With
        // zero, they need not have been steady for any time.
        if view.present(Duration::ZERO, rules) >= MIN_MEMBERS_TO_KEEP_FIVE {
            self.last_had_six = sample.now;
        }
        view.small_for = sample.now.saturating_sub(self.last_had_six);
        view
    }

    /// Derives one member's status from an observation.
    fn member_status(
        &mut self,
        id: MemberId,
        sample: &Observation,
        rules: &Rules,
    ) -> ObservedMember {
        let row = sample.rows.get(id);
        let leads = id == sample.leader;
        let answered = sample.answered.get(&id).copied();
        let in_membership =
            sample.membership.is_voter(id) || sample.membership.learners.contains(&id);
        let answering = if leads {
            true
        } else if in_membership {
            answered.is_some_and(|at| sample.now.saturating_sub(at) <= ANSWERS_WITHIN)
        } else {
            // The member is waiting to join, so Raft sends it nothing that it could answer.
            sample.connected.contains(&id)
        };
        let last_heard = if answering {
            sample.now
        } else {
            answered.unwrap_or(self.term_started).max(self.term_started)
        };
        let (lowest, highest) = row.map_or((0, 0), |row| row.info.formats);
        let steady_start = if answering && (leads || self.is_caught_up(id, sample, rules)) {
            *self.steady_since.entry(id).or_insert(sample.now)
        } else {
            self.steady_since.remove(&id);
            sample.now
        };
        ObservedMember {
            live: row.map(|row| row.live),
            zone: row.map_or_else(String::new, |row| row.info.zone.clone()),
            reads_format: (lowest..=highest).contains(&sample.format),
            answering,
            steady: sample.now.saturating_sub(steady_start),
            silent: sample.now.saturating_sub(last_heard),
            barred: sample.barred.contains(&id),
            leaving: sample.leaving.contains(&id),
            stopping: sample.stopping.contains(&id),
            removed: sample.rows.is_removed(id),
        }
    }

    /// Whether a member lags by at most `close_entries` entries, or by at most `close_bytes` bytes.
    fn is_caught_up(&self, id: MemberId, sample: &Observation, rules: &Rules) -> bool {
        let Some(matched) = sample.matched.get(&id).copied().flatten() else {
            return false;
        };
        if sample.last.saturating_sub(matched) <= rules.close_entries {
            return true;
        }
        // The member lacks at most the bytes written since the newest sample that it has reached.
        let reached_sample = self
            .log_samples
            .iter()
            .rev()
            .find(|(last, _)| *last <= matched);
        reached_sample.is_some_and(|(_, bytes)| {
            sample.written_bytes.saturating_sub(*bytes) <= rules.close_bytes
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::{EntryBody, InternalCommand, MemberInfo, Registration};
    use crate::ids::BootNonce;
    use crate::limits::Limits;
    use crate::state::State;

    fn rows(formats: &[u16]) -> std::sync::Arc<Members> {
        let mut state = State::new(Limits::format_1());
        for (at, highest) in formats.iter().enumerate() {
            let info = MemberInfo {
                formats: (1, *highest),
                ..MemberInfo::default()
            };
            let asked = Registration {
                member: MemberId(at as u64 + 1),
                nonce: BootNonce(1),
                latest: None,
                info,
            };
            let body = EntryBody {
                proposals: Vec::new(),
                command: Some(InternalCommand::Register(asked)),
            };
            state.apply(at as u64 + 1, &body).expect("in order");
        }
        state.shared_members().clone()
    }

    fn sample(seconds: u64, formats: &[u16]) -> Observation {
        let ids = |ids: &[u64]| ids.iter().copied().map(MemberId).collect::<BTreeSet<_>>();
        let now = Duration::from_secs(seconds);
        Observation {
            now,
            term: 4,
            leader: MemberId(1),
            membership: Membership {
                voters: vec![ids(&[1])],
                learners: ids(&[2]),
                id: None,
            },
            committed: true,
            rows: rows(formats),
            matched: BTreeMap::from([(MemberId(2), Some(1000))]),
            answered: BTreeMap::from([(MemberId(2), now)]),
            connected: BTreeSet::new(),
            barred: BTreeSet::new(),
            leaving: BTreeSet::new(),
            stopping: BTreeSet::new(),
            last: 1000,
            written_bytes: 0,
            format: 1,
            format_known: 2,
        }
    }

    fn observe_member_2(builder: &mut ViewBuilder, sample: &Observation) -> ObservedMember {
        let view = builder.view(sample, &Rules::default());
        view.members[&MemberId(2)].clone()
    }

    #[test]
    fn a_member_is_steady_while_it_responds_and_is_caught_up() {
        let mut builder = ViewBuilder::default();
        assert_eq!(
            observe_member_2(&mut builder, &sample(100, &[1, 1])).steady,
            Duration::ZERO
        );
        let seen = observe_member_2(&mut builder, &sample(110, &[1, 1]));
        assert_eq!(seen.steady, Duration::from_secs(10));
        // 250 entries behind is close, one more is not, unless they are small.
        let mut behind = sample(111, &[1, 1]);
        behind.last = 1250;
        assert_eq!(
            observe_member_2(&mut builder, &behind).steady,
            Duration::from_secs(11)
        );
        behind = sample(112, &[1, 1]);
        (behind.last, behind.written_bytes) = (1251, Rules::default().close_bytes);
        assert_eq!(
            observe_member_2(&mut builder, &behind).steady,
            Duration::from_secs(12)
        );
        behind.written_bytes += 1;
        assert_eq!(
            observe_member_2(&mut builder, &behind).steady,
            Duration::ZERO
        );
        assert_eq!(
            observe_member_2(&mut builder, &sample(113, &[1, 1])).steady,
            Duration::ZERO
        );
        // A missed response or a new term also resets the steady time.
        let mut silent = sample(120, &[1, 1]);
        silent.answered = BTreeMap::from([(MemberId(2), Duration::from_secs(118))]);
        let seen = observe_member_2(&mut builder, &silent);
        assert!(!seen.answering && seen.steady.is_zero());
        assert_eq!(seen.silent, Duration::from_secs(2));
        observe_member_2(&mut builder, &sample(121, &[1, 1]));
        let mut later = sample(140, &[1, 1]);
        later.term = 5;
        assert_eq!(
            observe_member_2(&mut builder, &later).steady,
            Duration::ZERO
        );
        // Silence is counted only from the start of this leader's term.
        later.now = Duration::from_secs(141);
        later.answered.clear();
        assert_eq!(
            observe_member_2(&mut builder, &later).silent,
            Duration::from_secs(1)
        );
    }

    #[test]
    fn the_format_is_what_all_rows_and_this_build_read() {
        let formats = |formats: &[u16]| {
            let view = ViewBuilder::default().view(&sample(1, formats), &Rules::default());
            view.formats
        };
        assert_eq!(formats(&[2, 2]), (1, 2));
        assert_eq!(formats(&[2, 1]), (1, 1));
        assert_eq!(formats(&[3, 3]), (1, 2));
        assert_eq!(formats(&[]), (1, 1));
    }

    #[test]
    fn joiners_are_those_connected() {
        let mut sample = sample(1, &[1, 1, 1]);
        let third = |sample: &Observation| {
            let view = ViewBuilder::default().view(sample, &Rules::default());
            view.members[&MemberId(3)].answering
        };
        assert!(!third(&sample));
        sample.connected.insert(MemberId(3));
        assert!(third(&sample));
    }
}
