//! Counts the stanzas sent between cluster members for each pair of sender and recipient domain, and sums them by host on
//! request.

use std::collections::{BTreeMap, HashMap};
use std::hash::BuildHasher as _;
use std::sync::Arc;

use eider_config::Config;
use foldhash::fast::RandomState;

use super::payload::HostRates;

/// The maximum number of domain pairs. A host has about three pairs of its own, and the database can hold 1,000 hosts.
const PAIRS_MAX: usize = 8_192;

/// The traffic from one domain to another.
#[derive(Clone)]
pub struct Flow {
    from: Arc<str>,
    to: Arc<str>,
    stanzas: u64,
    bytes: u64,
}

/// The flows of one period, by a hash of their domains, so that counting allocates nothing.
#[derive(Default)]
pub struct Flows(HashMap<u64, Flow, RandomState>);

impl Flows {
    /// Counts one stanza. Pass an empty string for an unknown domain.
    pub fn count(&mut self, from: &str, to: &str, bytes: usize) {
        let key = self.0.hasher().hash_one((from, to));
        if let Some(flow) = self.0.get_mut(&key) {
            flow.stanzas += 1;
            flow.bytes += bytes as u64;
            return;
        }
        if self.0.len() >= PAIRS_MAX {
            // Keep only flows with more than twice the average count, which frees at least half of the entries.
            let total: u64 = self.0.values().map(|flow| flow.stanzas).sum();
            let threshold = 2 * total / PAIRS_MAX as u64;
            self.0.retain(|_, flow| flow.stanzas > threshold);
        }
        let flow = Flow {
            from: from.into(),
            to: to.into(),
            stanzas: 1,
            bytes: bytes as u64,
        };
        self.0.insert(key, flow);
    }

    pub fn all(&self) -> impl Iterator<Item = Flow> {
        self.0.values().cloned()
    }
}

/// Converts flows that were counted over `seconds` into rates per host. A flow belongs to the sending host, or to the receiving
/// host if it comes from a remote server or a component.
pub fn by_host(flows: &[Flow], seconds: f64, config: &Config) -> BTreeMap<String, HostRates> {
    let mut hosts = HashMap::<String, &str>::new();
    for host in &config.hosts {
        let domains = config.domains_of(host);
        hosts.extend(domains.map(|domain| (domain, host.name.as_str())));
    }
    let mut all = BTreeMap::<String, HostRates>::new();
    for flow in flows {
        let (from, to) = (hosts.get(&*flow.from), hosts.get(&*flow.to));
        let Some(host) = from.or(to) else { continue };
        let stanzas = flow.stanzas as f64 / seconds;
        all.entry((*host).to_owned()).or_default().merge(HostRates {
            stanzas,
            internal: if from == to { stanzas } else { 0.0 },
            bytes: flow.bytes as f64 / seconds,
        });
    }
    all
}

#[cfg(test)]
mod tests {
    use eider_config::Host;

    use super::*;

    #[test]
    fn traffic_is_summed_by_host_among_many_remote_domains() {
        let config = Config {
            hosts: vec![Host::named("a.example"), Host::named("eu.a.example")],
            ..Config::default()
        };
        let mut flows = Flows::default();
        for number in 0..20_000 {
            flows.count("a.example", "conference.a.example", 100);
            flows.count("a.example", "eu.a.example", 50);
            flows.count("far.example", "eu.a.example", 10);
            flows.count(&format!("{number}.example"), "", 10);
        }
        let flows: Vec<_> = flows.all().collect();
        assert!(flows.len() <= PAIRS_MAX);
        let all = by_host(&flows, 20_000.0, &config).into_values();
        let all: Vec<_> = all.map(|of| [of.stanzas, of.internal, of.bytes]).collect();
        assert_eq!(all, [[2.0, 1.0, 150.0], [1.0, 0.0, 10.0]]);
    }
}
