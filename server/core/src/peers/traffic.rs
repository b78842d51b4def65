//! Counts recent peer messages by sender and recipient, to find the accounts and rooms that cause the most traffic between
//! cluster members.
//!
//! The number of counters is limited by the Misra-Gries algorithm: if there is no room for a new name, all counts are
//! decremented. A name with more than a thousandth of the total is never dropped, and its count is too low by at most that much.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use eider_base::slots::Slot;
use foldhash::fast::RandomState;
use tokio::time::Instant;

use super::host_slots::domain_of;
use super::host_traffic::{Flow, Flows, by_host};
use super::open_slots::State;
use super::payload::HostRates;
use super::protocol::Route;
use super::{Peers, Shared};

const NAMES_MAX: usize = 1_000;
/// A message is counted for between one and two periods.
const PERIOD: Duration = Duration::from_secs(60);

type Counts = HashMap<Box<str>, u32, RandomState>;

/// The approximate message counts of the busiest names.
pub struct TrafficCounts {
    /// The counts of the previous and the current period, each with its start time.
    periods: [(Instant, Counts); 2],
    /// The traffic between domains in the same periods.
    flows: [Flows; 2],
}

impl TrafficCounts {
    pub fn new(now: Instant) -> TrafficCounts {
        TrafficCounts {
            periods: [(now, Counts::default()), (now, Counts::default())],
            flows: Default::default(),
        }
    }

    /// Counts one message from or to this name.
    pub fn count(&mut self, name: &str) {
        let counts = &mut self.periods[1].1;
        if let Some(count) = counts.get_mut(name) {
            *count = count.saturating_add(1);
        } else if counts.len() < NAMES_MAX {
            counts.insert(name.into(), 1);
        } else {
            counts.values_mut().for_each(|count| *count -= 1);
            counts.retain(|_, count| *count > 0);
        }
    }

    /// Starts the next period if the current one is over.
    pub fn rotate(&mut self, now: Instant) {
        if self.periods[1].0 + PERIOD <= now {
            self.periods[0] = std::mem::replace(&mut self.periods[1], (now, Counts::default()));
            self.flows[0] = std::mem::take(&mut self.flows[1]);
        }
    }

    fn seconds(&self, now: Instant) -> f64 {
        (now - self.periods[0].0).as_secs_f64().max(1.0)
    }

    /// The messages per second for each name. A name can appear twice, once per period.
    pub fn rates(&self, now: Instant) -> Vec<(String, f64)> {
        let seconds = self.seconds(now);
        let all = self.periods.iter().flat_map(|(_, counts)| counts);
        all.map(|(name, count)| (name.to_string(), f64::from(*count) / seconds))
            .collect()
    }
}

impl Shared {
    /// Counts a peer message, unless its slot is served here and it is only queued to keep its order.
    pub(super) fn count_sent(&self, slot: Slot, route: &Route<'_>, bytes: usize) {
        let names = [route.sender, route.addressee];
        if names == [None, None] || self.local_slots.of(slot).is_at_least(State::Leaving) {
            return;
        }
        let [from, to] = names.map(|name| name.map_or("", domain_of));
        let mut traffic = self.traffic.lock();
        for name in names.into_iter().flatten() {
            traffic.count(name);
        }
        traffic.flows[1].count(from, to, bytes);
    }
}

impl Peers {
    /// Counts a stanza that is sent directly to another member, bypassing the slots' queues. A room or a pubsub node sends it
    /// once for all recipients on that member, so `to` is the domain of the first recipient.
    pub fn count_pushed(&self, from: &str, to: &str, bytes: usize) {
        if let Some(shared) = &self.0 {
            shared.traffic.lock().flows[1].count(from, to, bytes);
        }
    }

    /// The messages per second that this run has recently sent, for the busiest senders and recipients. A name can appear twice.
    pub fn top_talkers(&self) -> Vec<(String, f64)> {
        let Some(shared) = &self.0 else {
            return Vec::new();
        };
        shared.traffic.lock().rates(Instant::now())
    }

    /// The recent traffic between members that this run has counted, by host.
    pub fn host_traffic(&self) -> BTreeMap<String, HostRates> {
        let Some(shared) = &self.0 else {
            return BTreeMap::new();
        };
        let traffic = shared.traffic.lock();
        let flows: Vec<Flow> = traffic.flows.iter().flat_map(Flows::all).collect();
        let seconds = traffic.seconds(Instant::now());
        drop(traffic);
        let config = shared.config.borrow().clone();
        by_host(&flows, seconds, &config)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_name_is_found_among_many_and_forgotten_in_time() {
        let start = Instant::now();
        let mut traffic = TrafficCounts::new(start);
        for number in 0..60_000 {
            traffic.count(&format!("{number}@h"));
            if number % 10 == 0 {
                traffic.count("busy@h");
            }
        }
        let mut busy = |now| {
            traffic.rotate(now);
            let rates = traffic.rates(now);
            assert!(rates.len() <= NAMES_MAX);
            let found = rates.into_iter().find(|(name, _)| name == "busy@h");
            found.map(|(_, rate)| rate)
        };
        assert!(busy(start + PERIOD).is_some_and(|rate| (98.0..=100.0).contains(&rate)));
        assert_eq!(busy(start + 2 * PERIOD), None);
    }
}
