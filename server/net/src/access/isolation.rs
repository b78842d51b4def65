//! Decides whether two addresses may communicate, by the `isolated`, `blocklist` and `allowlist` options of their hosts
//! and by the contact policies of accounts.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use eider_config::{Config, Host};
use eider_storage::ContactPolicy;
use eider_xmpp::jid::Jid;
use parking_lot::RwLock;

/// The hosts' restrictions on communication, called barriers. If no host has any, a check is one atomic read.
#[derive(Debug, Default)]
pub struct Barriers {
    is_used: AtomicBool,
    /// The domains of all hosts and of their services.
    domains: RwLock<HashMap<String, Arc<HostRules>>>,
    /// The host or component that each domain of this server belongs to.
    owners: RwLock<HashMap<String, String>>,
}

#[derive(Debug)]
struct HostRules {
    is_isolated: bool,
    blocklist: HashSet<String>,
    allowlist: HashSet<String>,
}

/// Whether a list contains the address in one of the forms of XEP-0191 §2.1, or a parent of its domain.
fn is_listed(list: &HashSet<String>, jid: &Jid) -> bool {
    let mut domains = std::iter::successors(Some(jid.domain()), |domain| {
        domain.split_once('.').map(|(_, parent)| parent)
    });
    let has_resource = |resource: &str| list.contains(&format!("{}/{resource}", jid.domain()));
    !list.is_empty()
        && (list.contains(jid.as_str())
            || list.contains(jid.bare_str())
            || domains.any(|domain| list.contains(domain))
            || jid.resource().is_some_and(has_resource))
}

impl HostRules {
    fn refuses(&self, outsider: &Jid, is_local: bool) -> bool {
        (self.is_isolated && is_local)
            || is_listed(&self.blocklist, outsider)
            || (!self.allowlist.is_empty() && !is_listed(&self.allowlist, outsider))
    }
}

impl Barriers {
    /// Applies a new configuration.
    pub(super) fn reload(&self, config: &Config) {
        let has_any =
            |host: &Host| host.isolated || !host.blocklist.is_empty() || !host.allowlist.is_empty();
        let is_used = config.hosts.iter().any(has_any);
        let hosts: &[Host] = if is_used { &config.hosts } else { &[] };

        let mut domains = HashMap::new();
        for host in hosts {
            let rules = Arc::new(HostRules {
                is_isolated: host.isolated,
                blocklist: host.blocklist.iter().cloned().collect(),
                allowlist: host.allowlist.iter().cloned().collect(),
            });
            for domain in config.domains_of(host) {
                domains.entry(domain).or_insert_with(|| rules.clone());
            }
            // A host takes precedence over a service with the same domain, as in routing.
            domains.insert(host.name.clone(), rules);
        }

        *self.owners.write() = config.domain_owners();
        *self.domains.write() = domains;
        self.is_used.store(is_used, Ordering::Release);
    }

    /// Whether any host has a barrier.
    pub fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Acquire)
    }

    /// Whether the contact policy of an account on `host` excludes a domain. A listed domain includes its subdomains.
    pub fn excludes(&self, policy: &ContactPolicy, host: &str, domain: &str) -> bool {
        if domain == host {
            return false;
        }
        let owners = self.owners.read();
        let owner = owners.get(domain);
        let covers = |listed: &String| {
            let prefix = domain.strip_suffix(listed.as_str());
            prefix.is_some_and(|prefix| prefix.is_empty() || prefix.ends_with('.'))
        };
        match policy {
            ContactPolicy::Everyone | ContactPolicy::Exempt => false,
            _ if owner.is_some_and(|owner| owner == host) => false,
            ContactPolicy::Host => true,
            ContactPolicy::Server => owner.is_none(),
            ContactPolicy::Domains(listed) => !listed.iter().any(covers),
        }
    }

    /// Whether stanzas between two addresses are refused, in either direction.
    pub fn separates(&self, one: &Jid, other: &Jid) -> bool {
        if !self.is_used() || one.domain() == other.domain() {
            return false;
        }
        let domains = self.domains.read();
        match (domains.get(one.domain()), domains.get(other.domain())) {
            (Some(a), Some(b)) => {
                !Arc::ptr_eq(a, b) && (a.refuses(other, true) || b.refuses(one, true))
            }
            (Some(rules), None) => rules.refuses(other, false),
            (None, Some(rules)) => rules.refuses(one, false),
            (None, None) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use eider_config::load::from_text;

    use super::*;

    #[test]
    fn barriers_apply_in_both_directions_and_never_within_a_host() {
        let file = "hosts = [
            { name = 'alone.example', isolated = true, allowlist = ['open.example', 'far.example'] },
            { name = 'strict.example', blocklist = ['Spam.example', 'eve@far.example', 'strict.example'] },
            { name = 'open.example' },
        ]";
        let barriers = Barriers::default();
        barriers.reload(&from_text("eider.toml".as_ref(), file).unwrap());
        for (one, other, is_separated) in [
            ("a@alone.example", "b@open.example", true),
            ("a@alone.example", "room@conference.open.example/nick", true),
            ("pubsub.alone.example", "b@open.example", true),
            ("a@alone.example", "room@conference.alone.example", false),
            ("a@alone.example", "room@muc.far.example", false),
            ("a@alone.example", "b@further.example", true),
            ("a@strict.example", "b@muc.spam.example", true),
            ("a@strict.example", "b@nospam.example", false),
            ("conference.strict.example", "eve@far.example/phone", true),
            ("a@strict.example", "adam@far.example", false),
            ("a@strict.example", "pubsub.strict.example", false),
            ("a@strict.example", "b@open.example", false),
            ("a@open.example", "b@spam.example", false),
        ] {
            let (one, other) = (Jid::parse(one).unwrap(), Jid::parse(other).unwrap());
            let both = [
                barriers.separates(&one, &other),
                barriers.separates(&other, &one),
            ];
            assert_eq!(both, [is_separated; 2], "{one} {other}");
        }
        barriers.reload(&Config::default());
        assert!(!barriers.is_used());
    }
}
