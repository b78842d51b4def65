//! The `[federation]` section: how remote servers are found and authenticated, their timeouts and queues, and the rules that
//! allow or deny them.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use eider_xmpp::jid::prepare_domain;
use ipnet::IpNet;

use crate::address_syntax::domain_fault;
use crate::schema::{choice, section};
use crate::{Config, TlsMode, TlsVersion, ban_list};

/// The error message for an invalid ban list address.
pub(crate) const INVALID_BAN_LIST: &str =
    "must be a pubsub service and a node, for example pubsub.example.org/muc_bans_sha256";

section! {
    /// Connections with remote XMPP servers.
    pub struct Federation {
        /// Whether the server federates. If `false`, `listeners.s2s` are not opened at startup, and stanzas to remote domains
        /// are returned with an error.
        pub enabled: bool = true,
        /// Timeout for connecting to a remote server, in seconds, from the DNS lookup until both sides are authenticated. It
        /// also applies to incoming connections.
        #[option(range(1..=600))]
        pub connect_timeout_seconds: u32 = 60,
        /// Seconds for which delivery of a message is retried before it is returned to its sender with an error. IQ requests
        /// and presence wait for only one connection attempt.
        #[option(range(1..=7 * 86_400))]
        pub delivery_timeout_seconds: u32 = 3_600,
        /// Seconds before the first retry after a failed connection attempt. The delay roughly doubles with each failure.
        #[option(range(1..=3_600))]
        pub retry_seconds: u32 = 5,
        /// Maximum seconds between connection attempts.
        #[option(range(1..=86_400))]
        pub retry_max_seconds: u32 = 300,
        /// Seconds without data from a remote server or a component before it is pinged.
        #[option(range(1..=3_600))]
        pub ping_seconds: u32 = 120,
        /// Seconds to wait for the response to a ping. After that, the stream is treated as broken, and unconfirmed stanzas
        /// are sent again.
        #[option(range(1..=600))]
        pub ping_timeout_seconds: u32 = 60,
        /// Seconds after which an unused stream is closed.
        #[option(range(1..=86_400))]
        pub idle_seconds: u32 = 600,
        /// Seconds that clients have to reconnect after this server or a cluster member crashes. After that, their contacts
        /// and rooms on remote servers are told that they are offline.
        #[option(range(1..=3_600))]
        pub reconnect_grace_seconds: u32 = 20,
        /// Maximum bytes queued in memory for one remote domain. Above the limit, messages wait in the database, and other
        /// stanzas are returned to their senders.
        #[option(counted_per_cluster)]
        pub domain_queue_bytes: u64 = 4 * 1024 * 1024,
        /// Maximum stanzas queued in memory for one remote domain.
        #[option(counted_per_cluster, range(1..=1_000_000))]
        pub domain_queue_stanzas: u32 = 10_000,
        /// Maximum bytes queued in memory for all remote domains together.
        #[option(counted_per_member, member_specific)]
        pub queue_bytes: u64 = 256 * 1024 * 1024,
        /// Maximum messages and subscription requests per minute from one remote domain to accounts that do not have the
        /// sender in their roster. Stanzas to rooms do not count.
        #[option(counted_per_member)]
        pub strangers_per_domain: u32 = 300,
        /// Maximum messages and subscription requests per minute to one account from remote users who are not in its roster.
        #[option(counted_per_member)]
        pub strangers_per_account: u32 = 60,
        /// Private networks in which remote servers may be. Other non-public addresses from DNS are refused, so that a remote
        /// domain cannot direct this server to internal services.
        pub networks: Vec<IpNet> = Vec::new(),
        /// The DNS resolver for looking up remote servers, for example `192.0.2.53:53`. If unset, the system's resolvers are
        /// used.
        #[option(restart, member_specific)]
        pub name_server: Option<String> = None,
        /// A PEM file of CA certificates to trust for remote servers, in addition to the system's. It may also contain a
        /// remote server's self-signed certificate. Each entry is trusted to certify any domain.
        #[option(member_specific)]
        pub ca_file: Option<PathBuf> = None,
        /// Fixed addresses for remote domains whose DNS records are missing or wrong. An entry also applies to subdomains
        /// that have no entry of their own.
        pub domains: Vec<FederationDomain> = Vec::new(),
        /// Maximum entries per ban list in `rules`. Additional entries are ignored.
        #[option(counted_per_item)]
        pub ban_list_entries: u32 = 100_000,
        /// Rules that allow or deny federation, and set requirements for remote servers. The first matching rule decides; if
        /// none matches, federation is allowed. A rule matches if each selector that it sets has a matching entry.
        pub rules: Vec<FederationRule> = Vec::new(),
    }
}

section! {
    /// The fixed address of a remote domain's server. It also applies to subdomains that have no entry of their own.
    pub struct FederationDomain {
        /// The remote domain.
        pub name: String = String::new(),
        /// The IP address or host name of its server, which may be in any network. If unset, the domain itself is used.
        pub address: Option<String> = None,
        /// The TCP port. If unset, it is 5269, or 5270 with direct TLS.
        pub port: Option<u16> = None,
        /// Whether to connect with STARTTLS or direct TLS.
        pub tls: TlsMode = TlsMode::Starttls,
    }
}

impl FederationDomain {
    /// The configured port, or the default for the TLS mode.
    pub fn port(&self) -> u16 {
        self.port.unwrap_or(match self.tls {
            TlsMode::Starttls => 5269,
            TlsMode::Direct => 5270,
        })
    }
}

section! {
    /// One federation rule. It matches if each selector that is set has a matching entry.
    pub struct FederationRule {
        /// Matches these local hosts, including their rooms and services.
        pub hosts: Vec<String> = Vec::new(),
        /// Matches stanzas to and from these local accounts (bare JIDs). It cannot be combined with `authentication`,
        /// `min_version` or `class`.
        pub accounts: Vec<String> = Vec::new(),
        /// Matches these remote domains and their subdomains.
        pub domains: Vec<String> = Vec::new(),
        /// Matches the remote accounts and domains listed in these pubsub nodes, for example
        /// `pubsub.example.org/muc_bans_sha256`. Each item's ID is the hexadecimal SHA-256 of a bare JID or a domain, and a
        /// domain includes its subdomains. The first host subscribes to the lists. While a list is unreachable, its last
        /// known content applies.
        pub ban_lists: Vec<String> = Vec::new(),
        /// Matches only this direction. If unset, the rule applies to both.
        pub direction: Option<Direction> = None,
        /// Whether the rule allows or denies the traffic.
        pub allow: bool = true,
        /// The minimum authentication required of the remote server. If unset, it is "dialback".
        pub authentication: Option<ServerProof> = None,
        /// The minimum TLS version for the remote server. If unset, `tls.min_version` applies.
        pub min_version: Option<TlsVersion> = None,
        /// The traffic class of the remote server's streams. If unset, it is "server".
        pub class: Option<String> = None,
    }
}

choice! {
    /// Which way stanzas go.
    pub enum Direction {
        /// From remote servers to this server.
        Incoming = "incoming",
        /// From this server to remote servers.
        Outgoing = "outgoing",
    }
}

choice! {
    /// How a remote server must authenticate for its domain.
    pub enum ServerProof {
        /// A certificate for the domain from a trusted CA.
        Certificate = "certificate",
        /// A trusted certificate, or dialback (XEP-0220) if the server that is called back presents one.
        Dialback = "dialback",
        /// Dialback is also accepted without a trusted certificate. Anyone who controls DNS or the network between the
        /// servers can then impersonate the domain.
        UnprovenDialback = "unproven-dialback",
    }
}

impl Federation {
    /// `name_server` as a socket address, if it is set and valid.
    pub fn name_server(&self) -> Option<SocketAddr> {
        self.name_server.as_ref()?.parse().ok()
    }

    /// The retry delay after this many failures. It starts at `retry_seconds`, and doubles with each further failure up to
    /// `retry_max_seconds`. `jitter` is a random fraction between 0 and 1, which selects between half of that delay and all of
    /// it.
    pub fn pause(&self, failures: u32, jitter: f64) -> Duration {
        let seconds = (self.retry_seconds).saturating_mul(1 << failures.min(16).saturating_sub(1));
        let longest = f64::from(seconds.min(self.retry_max_seconds));
        Duration::from_secs_f64(longest * (0.5 + jitter / 2.0))
    }

    /// The settings for a domain, or else for its nearest configured parent.
    pub fn domain(&self, domain: &str) -> Option<&FederationDomain> {
        let is_parent = |one: &&FederationDomain| is_within(domain, &one.name);
        let all = self.domains.iter().filter(is_parent);
        all.max_by_key(|one| one.name.len())
    }
}

/// Whether `domain` is `other` or one of its subdomains. Both must be normalised.
pub fn is_within(domain: &str, other: &str) -> bool {
    let before = domain.strip_suffix(other);
    before.is_some_and(|before| before.is_empty() || before.ends_with('.'))
}

/// A validation problem: the key, its value, and a message.
pub(crate) type Fault = (String, serde_json::Value, String);

/// Validates the section beyond the types of its options.
pub(crate) fn faults(config: &Config) -> Vec<Fault> {
    let federation = &config.federation;
    let mut faults = Vec::new();
    let mut fault = |key: &str, value: u64, what: String| {
        faults.push((format!("federation.{key}"), value.into(), what));
    };
    if federation.retry_seconds > federation.retry_max_seconds {
        let what = "must not exceed federation.retry_max_seconds";
        fault(
            "retry_seconds",
            federation.retry_seconds.into(),
            what.to_owned(),
        );
    }
    let (one, all) = (federation.domain_queue_bytes, federation.queue_bytes);
    if one < u64::from(config.limits.stanza_bytes) {
        let what = "must be at least limits.stanza_bytes, so that one stanza fits";
        fault("domain_queue_bytes", one, what.to_owned());
    }
    if all < one {
        let what =
            "must be at least federation.domain_queue_bytes, so that one domain's queue fits";
        fault("queue_bytes", all, what.to_owned());
    }
    if let (Some(text), None) = (&federation.name_server, federation.name_server()) {
        let what = "must be an IP address with a port, for example 192.0.2.53:53".to_owned();
        faults.push((
            "federation.name_server".to_owned(),
            text.as_str().into(),
            what,
        ));
    }
    for at in 0..federation.domains.len() {
        domain_faults(&federation.domains[..=at], &mut faults);
    }
    rule_faults(config, &mut faults);
    faults
}

/// Adds the problems of the last entry in `domains`. The earlier entries are passed to detect a duplicate name.
fn domain_faults(domains: &[FederationDomain], faults: &mut Vec<Fault>) {
    let Some((domain, others)) = domains.split_last() else {
        return;
    };
    let mut fault = |key: &str, value: serde_json::Value, what: &str| {
        let key = format!("federation.domains.{}.{key}", others.len());
        faults.push((key, value, what.to_owned()));
    };
    let name = domain.name.as_str();
    if prepare_domain(name).is_err() {
        fault("name", name.into(), &domain_fault(name));
    } else if others.iter().any(|other| other.name == name) {
        fault("name", name.into(), "is listed twice: remove one entry");
    }
    if let Some(address) = &domain.address
        && prepare_domain(address).is_err()
        && address.parse::<IpAddr>().is_err()
    {
        let what = "must be an IP address or host name without a port, for example xmpp.example.org; set port separately";
        fault("address", address.as_str().into(), what);
    }
    if domain.port == Some(0) {
        fault(
            "port",
            0.into(),
            "must be the remote server's port, between 1 and 65535",
        );
    }
}

fn rule_faults(config: &Config, faults: &mut Vec<Fault>) {
    let classes = config.traffic.all_classes();
    for (i, rule) in config.federation.rules.iter().enumerate() {
        let mut fault = |key: &str, value: serde_json::Value, what: String| {
            faults.push((format!("federation.rules.{i}.{key}"), value, what));
        };
        for domain in &rule.domains {
            if prepare_domain(domain).is_err() {
                fault("domains", domain.as_str().into(), domain_fault(domain));
            }
        }
        for list in &rule.ban_lists {
            if ban_list(list).is_none() {
                fault(
                    "ban_lists",
                    list.as_str().into(),
                    INVALID_BAN_LIST.to_owned(),
                );
            }
        }
        // These options apply to a whole stream. A stream carries the stanzas of many accounts, so a rule that can select single
        // accounts must not set them.
        let sets_stream_options =
            rule.authentication.is_some() || rule.min_version.is_some() || rule.class.is_some();
        for (key, selector) in [("accounts", &rule.accounts), ("ban_lists", &rule.ban_lists)] {
            if sets_stream_options && !selector.is_empty() {
                let what = "cannot be combined with authentication, min_version or class, which apply to streams: use two rules";
                fault(key, selector.clone().into(), what.to_owned());
            }
        }
        let known = |name: &String| classes.iter().any(|class| class.name == *name);
        if let Some(class) = rule.class.as_ref().filter(|name| !known(name)) {
            let names: Vec<_> = classes.iter().map(|one| one.name.as_str()).collect();
            let what = format!("must be one of the traffic classes: {}", names.join(", "));
            fault("class", class.as_str().into(), what);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::load::from_text;

    fn problems(text: &str) -> Vec<String> {
        match from_text(Path::new("eider.toml"), text) {
            Ok(_) => Vec::new(),
            Err(crate::Error::Problems(all)) => all.into_iter().map(|one| one.key).collect(),
            Err(other) => panic!("{other}"),
        }
    }

    #[test]
    fn errors_name_the_invalid_keys() {
        assert!(problems("").is_empty());
        let wrong = "[federation]\nconnect_timeout_seconds = 0\nqueue_bytes = 1\n\
                     [[federation.domains]]\nname = 'a b'\naddress = '192.0.2.7:5269'\nport = 0\n\
                     [[federation.rules]]\ndomains = ['https://x.example']\nclass = 'fast'\n\
                     [[federation.rules]]\naccounts = ['a@localhost']\nauthentication = 'certificate'\n\
                     [[federation.rules]]\nhosts = ['elsewhere.example']\naccounts = ['nobody']\n\
                     [[federation.rules]]\nban_lists = ['pubsub.x']\nauthentication = 'certificate'";
        let mut found = problems(wrong);
        found.sort();
        // The only default host is `localhost`. The last rule has two mistakes: its ban list lacks a node, and cannot be
        // combined with `authentication`.
        let expected = [
            "federation.connect_timeout_seconds",
            "federation.domains.0.address",
            "federation.domains.0.name",
            "federation.domains.0.port",
            "federation.queue_bytes",
            "federation.rules.0.class",
            "federation.rules.0.domains",
            "federation.rules.1.accounts",
            "federation.rules.2.accounts",
            "federation.rules.2.hosts",
            "federation.rules.3.ban_lists",
            "federation.rules.3.ban_lists",
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn the_closest_parent_domain_applies() {
        let text = "[[federation.domains]]\nname = 'Example.org'\naddress = '192.0.2.7'\n\
                    [[federation.domains]]\nname = 'chat.example.org'\ntls = 'direct'";
        let config = from_text(Path::new("eider.toml"), text).expect("valid");
        let port = |domain| config.federation.domain(domain).map(FederationDomain::port);
        assert_eq!(port("example.org"), Some(5269));
        assert_eq!(port("rooms.example.org"), Some(5269));
        assert_eq!(port("chat.example.org"), Some(5270));
        assert_eq!(port("a.chat.example.org"), Some(5270));
        assert_eq!(port("notexample.org"), None);
        assert_eq!(port("org"), None);
    }
}
