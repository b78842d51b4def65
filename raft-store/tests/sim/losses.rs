//! Checks that no member loses its lease while all running members are connected. That must hold even if another member, such as
//! the leader, is killed or paused, provided that this happens at most once per lease time.
//!
//! The check polls `World`, the simulated cluster. A member counts as *running* only if its process exists and is not paused, so
//! a kill and a pause look the same: the member disappears from the running ones. A newly lost lease is excused if, within the
//! last lease time, the member had a fault or was not running, the cluster was unhealthy, or members disappeared twice. Otherwise
//! `trace.violated` fails the test.
//!
//! A run is identified here by (member, start number). A *fault count* rises with each fault, so an unchanged count means that
//! there was no new one, even between two polls.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft_store::Lease;
use tokio::time::{Instant, sleep};

use super::model::MemberIndex;
use super::stalls::FaultCount;
use super::world::World;

/// After this time, every earlier grant has expired.
const LEASE: Duration = Duration::from_secs(7);
/// The interval between checks.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The fault count of each link between running members.
type LinkFaults = BTreeMap<(MemberIndex, MemberIndex), u64>;

/// The last observed state, and when it changed.
struct LeaseCheck {
    links: LinkFaults,
    /// For each running member, when its fault count last changed, and that count.
    members: BTreeMap<MemberIndex, (Instant, FaultCount)>,
    /// Runs that had lost their lease at the previous check. Each loss is judged only once, when it is first seen.
    already_lost: BTreeSet<(MemberIndex, u64)>,
    /// The last two times that a member was killed or paused, newest first. The older one suspends the check for a lease time, so
    /// a single kill or pause excuses nothing. A link fault or an unhealthy cluster sets both, and suspends it at once.
    last_disruptions: [Instant; 2],
}

impl World {
    /// Reports a violation if a member loses its lease without cause.
    pub async fn watch_lease_losses(self) {
        let now = Instant::now();
        let mut lease_check = LeaseCheck {
            links: BTreeMap::new(),
            members: BTreeMap::new(),
            already_lost: BTreeSet::new(),
            last_disruptions: [now; 2],
        };
        while self.trace.violation().is_none() {
            sleep(POLL_INTERVAL).await;
            lease_check.check(&self);
        }
    }

    /// The runs that have lost their lease.
    fn runs_with_lost_lease(&self) -> BTreeSet<(MemberIndex, u64)> {
        let all =
            (0..self.count()).filter_map(|number| Some((number, self.active_process(number)?)));
        let lost = all.filter(|(_, process)| process.store.lease().state() == Lease::Lost);
        lost.map(|(number, process)| (number, process.start_number))
            .collect()
    }

    /// Whether the member is still in the membership.
    fn is_in_membership(&self, number: MemberIndex) -> bool {
        let (voters, others) = self.model.lock().voters_and_learners();
        others.contains(&number) || voters.iter().any(|voters| voters.contains(&number))
    }

    /// The member's fault count, if its store and disk are healthy.
    fn fault_count_if_healthy(&self, number: MemberIndex) -> Option<FaultCount> {
        if self.active_process(number)?.fatal.lock().is_some() {
            return None;
        }
        let member = &self.members.lock()[number];
        (!member.disk_faulty).then_some(member.fault_count)
    }

    /// The fault counts of the running members and their links, if they are a majority and all are
    /// healthy.
    fn fault_counts_if_all_healthy(
        &self,
    ) -> Option<(BTreeMap<MemberIndex, FaultCount>, LinkFaults)> {
        let all = (0..self.count()).filter(|number| self.active_process(*number).is_some());
        let members = all.map(|number| Some((number, self.fault_count_if_healthy(number)?)));
        let members: BTreeMap<MemberIndex, FaultCount> = members.collect::<Option<_>>()?;
        let ids: BTreeSet<u64> = members.keys().map(|number| self.id(*number).0).collect();
        // While a change of membership is pending, the running members must be a quorum of each membership that may be in effect.
        let quorum = {
            let model = self.model.lock();
            let mut memberships = model.possible_memberships();
            memberships.all(|membership| membership.is_quorum(|voter| ids.contains(&voter)))
        };
        if !quorum {
            return None;
        }
        let pairs = members.keys().flat_map(|from| {
            let others = members.keys().filter(move |to| *to != from);
            others.map(move |to| (*from, *to))
        });
        let faults = pairs.map(|(from, to)| {
            // This is `None` while the link has an active fault.
            let faults = self.network.faults(self.id(from), self.id(to))?;
            Some(((from, to), faults))
        });
        let links = faults.collect::<Option<_>>()?;
        Some((members, links))
    }
}

impl LeaseCheck {
    fn check(&mut self, world: &World) {
        let lost = world.runs_with_lost_lease();
        let undisturbed = self.undisturbed_members(world);
        for (number, start_number) in &lost {
            let before = self.already_lost.contains(&(*number, *start_number));
            if !before && undisturbed.contains(number) && world.is_in_membership(*number) {
                world.trace.violated(format!(
                    "{number} has lost its lease although all running members are connected"
                ));
            }
        }
        self.already_lost = lost;
    }

    /// The members without a fault for a whole lease time, provided that there was at most one kill
    /// or pause in that time.
    fn undisturbed_members(&mut self, world: &World) -> BTreeSet<MemberIndex> {
        let now = Instant::now();
        let Some((members, links)) = world.fault_counts_if_all_healthy() else {
            self.last_disruptions = [now; 2];
            self.members.clear();
            return BTreeSet::new();
        };
        let has_new_fault = |(link, faults): (&(MemberIndex, MemberIndex), &u64)| {
            let before = self.links.get(link);
            before.is_some_and(|before| before != faults)
        };
        if links.iter().any(has_new_fault) {
            self.last_disruptions = [now; 2];
        }
        self.links = links;
        if self
            .members
            .keys()
            .any(|known| !members.contains_key(known))
        {
            self.last_disruptions = [now, self.last_disruptions[0]];
        }
        let before = std::mem::take(&mut self.members);
        for (number, fault_count) in members {
            let since = match before.get(&number) {
                Some((since, then)) if *then == fault_count => *since,
                _ => now,
            };
            self.members.insert(number, (since, fault_count));
        }
        if now - self.last_disruptions[1] < LEASE {
            return BTreeSet::new();
        }
        let all = self.members.iter();
        let undisturbed = all.filter(|(_, (since, _))| now - *since >= LEASE);
        undisturbed.map(|(number, _)| *number).collect()
    }
}
