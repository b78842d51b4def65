//! Checks the leases of dead runs and the queue lengths after every step, and the dial rate
//! periodically.
//!
//! A *step* is any event that a member reports, and a *dial* is a connection attempt. `World` is the simulated cluster, and
//! `trace.violated` fails the test.

use std::collections::BTreeMap;
use std::time::Duration;

use std::sync::atomic::Ordering;

use raft_store::limits::{COMMANDS_WAITING, PROPOSALS_IN_FLIGHT, READS_IN_FLIGHT};
use tokio::time::sleep;

use super::world::World;

/// The most dials from one member to another in `DIAL_WINDOW`, which is ten per second.
const MAX_DIALS: u64 = 50;
const DIAL_WINDOW: Duration = Duration::from_secs(5);

impl World {
    /// Starts all background checks.
    pub fn start_checks(&self) {
        tokio::spawn(self.clone().check_each_step());
        tokio::spawn(self.clone().check_dial_rate());
        tokio::spawn(self.clone().watch_commit_stalls());
        tokio::spawn(self.clone().watch_lease_losses());
    }

    /// Checks that no dead run still considers its lease held.
    pub fn check_dead_runs_hold_no_lease(&self) {
        let members = self.members.lock();
        for (number, member) in members.iter().enumerate() {
            let Some(store) = member.running.as_ref().map(|running| &running.store) else {
                continue;
            };
            let run = store.incarnation();
            let dead = run.is_some_and(|run| self.model.lock().dead.contains(&run));
            if dead && store.lease().is_held() {
                self.trace.violated(format!(
                    "run {run:?} of member {number} is dead and holds its lease"
                ));
            }
        }
    }

    /// Checks that no queue exceeds its limit or the number of calls that clients can make.
    fn check_queues(&self) {
        let calls = self.max_calls.load(Ordering::Relaxed);
        let cluster_calls = calls * self.count();
        for number in 0..self.count() {
            let Some(process) = self.active_process(number) else {
                continue;
            };
            let queues = process.store.inspect();
            let over_limit = queues.forwards > PROPOSALS_IN_FLIGHT.min(cluster_calls)
                || queues.calls > PROPOSALS_IN_FLIGHT.min(calls)
                || queues.commands > COMMANDS_WAITING
                || queues.reads > READS_IN_FLIGHT.min(cluster_calls);
            if over_limit {
                self.trace.violated(format!("member {number}: {queues:?}"));
            }
        }
    }

    /// After every step, checks the state that members do not report to their observer.
    async fn check_each_step(self) {
        while self.trace.violation().is_none() {
            self.stepped.notified().await;
            self.check_queues();
            self.check_dead_runs_hold_no_lease();
        }
    }

    /// Checks that no member dials another too often.
    async fn check_dial_rate(self) {
        let ids: Vec<_> = (0..self.count()).map(|number| self.id(number)).collect();
        let mut before = BTreeMap::new();
        let mut turn = 0;
        while self.trace.violation().is_none() {
            sleep(Duration::from_secs(1)).await;
            turn = (turn + 1) % DIAL_WINDOW.as_secs();
            if turn != 0 {
                continue;
            }
            for from in &ids {
                for to in &ids {
                    let dial_count = self.network.dials(*from, *to);
                    let previous_count = before.insert((*from, *to), dial_count).unwrap_or(0);
                    if dial_count - previous_count > MAX_DIALS {
                        self.trace.violated(format!(
                            "{from} dials {to} {} times in {DIAL_WINDOW:?}",
                            dial_count - previous_count
                        ));
                    }
                }
            }
        }
    }
}
