//! Checks continuously, under all faults, that there is a commit at least every four seconds while
//! a majority of the voters is connected. The check keeps sending writes to such a majority.
//!
//! A *stall* is a time without a commit. `World` is the simulated cluster, and `trace.violated` fails the test.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use raft_store::Expect;
use raft_store::tasks::Tasks;
use tokio::time::{Instant, sleep};

use super::model::{MemberIndex, Model};
use super::world::World;

/// Longest time without a commit.
const MAX_STALL: Duration = Duration::from_secs(4);
/// The interval between checks.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The interval between the check's own writes.
const WRITE_INTERVAL: Duration = Duration::from_millis(250);
const DEADLINE: Duration = Duration::from_millis(500);

/// A bit set of members.
type Group = u32;

/// Counts the faults of a member and its links. An unchanged count means that there was no new
/// fault.
pub type FaultCount = u64;

fn members(group: Group) -> impl Iterator<Item = MemberIndex> {
    (0..Group::BITS as usize).filter(move |number| group & (1 << number) != 0)
}

/// Checks that commits keep happening while a majority of the voters can reach each other.
#[derive(Default)]
struct Stalls {
    /// For each connected majority, when it became connected and its fault count at that time.
    connected_since: BTreeMap<Group, (Instant, FaultCount)>,
    /// Cached until the member IDs or the counts of committed and proposed memberships change.
    majorities: Vec<Group>,
    cached_ids: Vec<u64>,
    cached_membership_counts: (usize, usize),
    longest: Duration,
}

impl World {
    /// Reports a violation if a connected majority commits nothing for too long.
    pub async fn watch_commit_stalls(self) {
        let mut stalls = Stalls::default();
        let mut polls = 0u64;
        while self.trace.violation().is_none() {
            sleep(POLL_INTERVAL).await;
            stalls.check(&self);
            polls += 1;
            if u128::from(polls) % (WRITE_INTERVAL.as_millis() / POLL_INTERVAL.as_millis()) == 0 {
                stalls.write(&self, polls);
            }
        }
    }

    /// The member's fault count, if its process and disk are healthy.
    fn member_faults_if_healthy(&self, number: MemberIndex) -> Option<FaultCount> {
        if self.active_process(number).is_none() || self.should_exit(number) {
            return None;
        }
        let members = self.members.lock();
        let member = &members[number];
        (!member.disk_faulty).then_some(member.fault_count)
    }

    /// The group's fault count, if all its members and links are healthy.
    fn group_faults_if_healthy(&self, group: Group) -> Option<FaultCount> {
        let mut sum = 0;
        for one in members(group) {
            sum += self.member_faults_if_healthy(one)?;
            for other in members(group).filter(|other| *other != one) {
                sum += self.network.faults(self.id(one), self.id(other))?;
            }
        }
        Some(sum)
    }
}

/// The minimal groups that are a quorum of every membership that may be in effect.
fn majorities(model: &Model, ids: &[u64]) -> Vec<Group> {
    let memberships: Vec<_> = model.possible_memberships().collect();
    let is_quorum = |group: &Group| {
        let has = |id: u64| members(*group).any(|number| ids[number] == id);
        memberships
            .iter()
            .all(|membership| membership.is_quorum(has))
    };
    let is_minimal = |group: &Group| {
        let mut smaller = members(*group).map(|number| group & !(1 << number));
        !smaller.any(|smaller| is_quorum(&smaller))
    };
    let all = (1..1 << ids.len()).filter(|_| !memberships.is_empty());
    all.filter(is_quorum).filter(is_minimal).collect()
}

impl Stalls {
    fn majorities(&mut self, world: &World) -> Vec<Group> {
        let ids: Vec<u64> = (0..world.count())
            .map(|number| world.id(number).0)
            .collect();
        let model = world.model.lock();
        let membership_counts = model.memberships_seen();
        if self.cached_ids != ids || self.cached_membership_counts != membership_counts {
            self.majorities = majorities(&model, &ids);
            self.cached_ids = ids;
            self.cached_membership_counts = membership_counts;
        }
        self.majorities.clone()
    }

    fn check(&mut self, world: &World) {
        let now = Instant::now();
        let healthy = self.majorities(world).into_iter();
        let healthy =
            healthy.filter_map(|group| Some((group, world.group_faults_if_healthy(group)?)));
        let since = healthy.map(
            |(group, fault_count)| match self.connected_since.get(&group) {
                Some((since, before)) if *before == fault_count => (group, (*since, fault_count)),
                _ => (group, (now, fault_count)),
            },
        );
        self.connected_since = since.collect();
        let committed = world.model.lock().committed_at;
        let stall = |since: &Instant| now - committed.max(*since);
        let Some((group, stall)) = self
            .connected_since
            .iter()
            .map(|(group, (since, _))| (*group, stall(since)))
            .max_by_key(|(_, stall)| *stall)
        else {
            return;
        };
        if stall > self.longest {
            self.longest = stall;
            world.model.lock().longest_stall = stall;
        }
        if stall > MAX_STALL + world.model.lock().stall_allowance {
            let group: Vec<_> = members(group).collect();
            world.trace.violated(format!(
                "nothing is committed for {stall:?}, while {group:?} are connected"
            ));
        }
    }

    /// Sends a write to a member of a connected majority.
    fn write(&self, world: &World, polls: u64) {
        let groups: Vec<_> = self.connected_since.keys().copied().collect();
        let Some(group) = groups.get(polls as usize % groups.len().max(1)) else {
            return;
        };
        let connected: Vec<_> = members(*group).collect();
        let Some(process) = world.active_process(connected[polls as usize / 5 % connected.len()])
        else {
            return;
        };
        let value: Bytes = format!("gap.{polls}").into();
        Tasks::gated(process.gate.clone()).spawn(async move {
            let deadline = Instant::now() + DEADLINE;
            let put = process
                .store
                .put_if(b"gap", value, Expect::Any, None, deadline);
            // The result is irrelevant, as long as something is committed.
            let _ = put.await;
        });
    }
}
