//! Federation: how other XMPP servers are found, believed and waited for, and who may talk to whom.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use eider_xmpp::jid::prepare_domain;
use ipnet::IpNet;

use super::schema::{choice, section};
use super::spelling::domain_fault;
use super::{Config, TlsMode, TlsVersion, ban_list};

/// What is wrong with the name of a list.
pub(super) const BAN_LIST: &str =
    "must be a service and its pubsub node, as pubsub.example.org/muc_bans_sha256";

section! {
    /// Other XMPP servers, which speak for the domains that are not served here.
    pub struct Federation {
        /// Whether there are any. Without them `listeners.s2s` stay closed, and what is sent to other domains comes back as
        /// an error.
        pub enabled: bool = true,
        /// Seconds that an attempt to reach another server may take, from the DNS until both know who the other is; its
        /// attempts to reach this one have as long.
        pub attempt_seconds: u32 = 60,
        /// How long a message is tried before its sender gets it back as an error. Requests and presence wait for one
        /// attempt only.
        pub message_seconds: u32 = 3_600,
        /// The first pause after an attempt that failed. Each further one is about twice as long.
        pub pause_seconds: u32 = 5,
        /// The longest pause.
        pub pause_max_seconds: u32 = 300,
        /// Seconds of silence after which another server is asked whether it is still there.
        pub ping_seconds: u32 = 120,
        /// Seconds in which it must answer; else the stream counts as broken, and what it has not confirmed is sent again.
        pub answer_seconds: u32 = 60,
        /// Seconds after which a stream that nobody uses is closed.
        pub idle_seconds: u32 = 600,
        /// Seconds that clients have to come back after this server, or a member of its cluster, has crashed. Then their contacts, and
        /// rooms on other servers, are told that they are gone.
        pub return_seconds: u32 = 20,
        /// Bytes that may wait for one domain in memory. Beyond them messages wait in the database, and all else is returned to its
        /// sender.
        pub domain_queue_bytes: u64 = 4 * 1024 * 1024,
        /// Stanzas that may wait for one domain.
        pub domain_queue_stanzas: u32 = 10_000,
        /// Bytes that may wait for all domains together.
        pub queue_bytes: u64 = 256 * 1024 * 1024,
        /// Messages and subscription requests that people of one domain may send within a minute to accounts in whose roster they
        /// are not. What comes to rooms does not count.
        pub strangers_per_domain: u32 = 300,
        /// The same that one account gets of all domains.
        pub strangers_per_account: u32 = 60,
        /// Networks where other servers may be, beside public addresses. The DNS of a stranger leads to no others: it could
        /// point at what only this machine is meant to reach.
        pub networks: Vec<IpNet> = Vec::new(),
        /// The name server that is asked for other servers, as 192.0.2.53:53. Unset: those of the system.
        pub name_server: Option<String> = None,
        /// File with authorities (PEM) that certificates of other servers may be from, beside those that the system trusts.
        /// It may also contain the self-signed certificate of a remote server. Each entry is trusted to certify any domain.
        pub authorities: Option<PathBuf> = None,
        /// Where servers are that the DNS does not tell, or tells wrongly.
        pub domains: Vec<FederationDomain> = Vec::new(),
        /// Entries of one list that rules go by; those beyond are left out.
        pub ban_list_entries: u32 = 100_000,
        /// Who may talk to whom, and what is asked of them: the first rule that fits decides. Where none fits, all may.
        pub rules: Vec<FederationRule> = Vec::new(),
    }
}

section! {
    /// The server of one domain, and of those below it that are not named themselves.
    pub struct FederationDomain {
        /// The domain.
        pub name: String = String::new(),
        /// Its server: an address or a name; it may be in any network. Unset: the domain's own name.
        pub address: Option<String> = None,
        /// The TCP port. Unset: 5269, with direct TLS 5270.
        pub port: Option<u16> = None,
        /// How TLS begins.
        pub tls: TlsMode = TlsMode::Starttls,
    }
}

impl FederationDomain {
    /// The port, named or not.
    pub fn port(&self) -> u16 {
        self.port.unwrap_or(match self.tls {
            TlsMode::Starttls => 5269,
            TlsMode::Direct => 5270,
        })
    }
}

section! {
    /// One rule. It fits where every kind of selector that is given fits; within one kind, any. Without selectors it fits
    /// everyone.
    pub struct FederationRule {
        /// Hosts of this server, with their rooms and services.
        pub hosts: Vec<String> = Vec::new(),
        /// Bare JIDs of accounts here. Such a rule decides about what they send and get; proof, version and class belong to
        /// rules without accounts.
        pub accounts: Vec<String> = Vec::new(),
        /// Domains of other servers, and all below them.
        pub domains: Vec<String> = Vec::new(),
        /// Pubsub nodes that name accounts and domains elsewhere, as `pubsub.example.org/muc_bans_sha256`: an item's id is the
        /// SHA-256 of an address, in hexadecimal digits, that of a domain standing for all below it too. What a list said last
        /// holds while it cannot be reached. It is the first host that subscribes.
        pub ban_lists: Vec<String> = Vec::new(),
        /// Which way it goes. Unset: both.
        pub direction: Option<Direction> = None,
        /// Whether they may talk to each other.
        pub allow: bool = true,
        /// How the other server has to show who it is. Unset: "dialback".
        pub proof: Option<ServerProof> = None,
        /// The oldest version of TLS spoken with it. Unset: `tls.min_version`.
        pub min_version: Option<TlsVersion> = None,
        /// The traffic class of its streams. Unset: "server".
        pub class: Option<String> = None,
    }
}

choice! {
    /// Which way stanzas go.
    pub enum Direction {
        /// From other servers to this one.
        Incoming = "incoming",
        /// From this server to others.
        Outgoing = "outgoing",
    }
}

choice! {
    /// How another server shows that it speaks for a domain.
    pub enum ServerProof {
        /// By a certificate for the domain, from an authority that is trusted.
        Certificate = "certificate",
        /// By that, or by dialback (XEP-0220) where the server that is asked shows such a certificate.
        Dialback = "dialback",
        /// By dialback alone too: whoever controls the network or the DNS between the servers can pretend to be it.
        UnprovenDialback = "unproven-dialback",
    }
}

impl Federation {
    /// The option of that name, as an address.
    pub fn name_server(&self) -> Option<SocketAddr> {
        self.name_server.as_ref()?.parse().ok()
    }

    /// The pause after so many attempts have failed; `chance` is any share between 0 and 1.
    pub fn pause(&self, failures: u32, chance: f64) -> Duration {
        let seconds = (self.pause_seconds).saturating_mul(1 << failures.min(16).saturating_sub(1));
        let longest = f64::from(seconds.min(self.pause_max_seconds));
        Duration::from_secs_f64(longest * (0.5 + chance / 2.0))
    }

    /// What is set for a domain: by its own name, else by the nearest above it.
    pub fn domain(&self, domain: &str) -> Option<&FederationDomain> {
        let above = |one: &&FederationDomain| is_within(domain, &one.name);
        let all = self.domains.iter().filter(above);
        all.max_by_key(|one| one.name.len())
    }
}

/// Whether a domain is another one, or below it. Both are prepared.
pub fn is_within(domain: &str, other: &str) -> bool {
    let before = domain.strip_suffix(other);
    before.is_some_and(|before| before.is_empty() || before.ends_with('.'))
}

/// What is wrong with a key: its name, its value, and why.
pub(super) type Fault = (String, serde_json::Value, String);

/// What no single key shows.
pub(super) fn faults(config: &Config) -> Vec<Fault> {
    let federation = &config.federation;
    let mut faults = Vec::new();
    let mut fault = |key: &str, value: u64, what: String| {
        faults.push((format!("federation.{key}"), value.into(), what));
    };
    for (key, value, most) in [
        ("attempt_seconds", federation.attempt_seconds, 600),
        ("message_seconds", federation.message_seconds, 7 * 86_400),
        ("pause_seconds", federation.pause_seconds, 3_600),
        ("pause_max_seconds", federation.pause_max_seconds, 86_400),
        ("ping_seconds", federation.ping_seconds, 3_600),
        ("answer_seconds", federation.answer_seconds, 600),
        ("return_seconds", federation.return_seconds, 3_600),
        ("idle_seconds", federation.idle_seconds, 86_400),
        (
            "domain_queue_stanzas",
            federation.domain_queue_stanzas,
            1_000_000,
        ),
    ] {
        if !(1..=most).contains(&value) {
            fault(key, value.into(), format!("must be between 1 and {most}"));
        }
    }
    if federation.pause_seconds > federation.pause_max_seconds {
        let what = "must not be over federation.pause_max_seconds";
        fault(
            "pause_seconds",
            federation.pause_seconds.into(),
            what.to_owned(),
        );
    }
    let (one, all) = (federation.domain_queue_bytes, federation.queue_bytes);
    if one < u64::from(config.limits.stanza_bytes) {
        let what = "must hold one stanza: limits.stanza_bytes at least";
        fault("domain_queue_bytes", one, what.to_owned());
    }
    if all < one {
        let what = "must hold what may wait for one domain: federation.domain_queue_bytes at least";
        fault("queue_bytes", all, what.to_owned());
    }
    if let (Some(text), None) = (&federation.name_server, federation.name_server()) {
        let what = "must be an address with a port, as 192.0.2.53:53".to_owned();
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

/// Of the last one.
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
        fault("name", name.into(), "is there twice");
    }
    if let Some(address) = &domain.address
        && prepare_domain(address).is_err()
        && address.parse::<IpAddr>().is_err()
    {
        let what = "must be an address or a name, as 192.0.2.7 or xmpp.example.org; its port is the key port";
        fault("address", address.as_str().into(), what);
    }
    if domain.port == Some(0) {
        fault("port", 0.into(), "must be the port of that server");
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
                fault("ban_lists", list.as_str().into(), BAN_LIST.to_owned());
            }
        }
        let asks = rule.proof.is_some() || rule.min_version.is_some() || rule.class.is_some();
        for (key, selects) in [("accounts", &rule.accounts), ("ban_lists", &rule.ban_lists)] {
            if asks && !selects.is_empty() {
                let what = "cannot stand beside proof, min_version or class: a stream belongs to no account";
                fault(key, selects.clone().into(), what.to_owned());
            }
        }
        let known = |name: &String| classes.iter().any(|class| class.name == *name);
        if let Some(class) = rule.class.as_ref().filter(|name| !known(name)) {
            let names: Vec<_> = classes.iter().map(|one| one.name.as_str()).collect();
            let what = format!("must be one of the classes: {}", names.join(", "));
            fault("class", class.as_str().into(), what);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::super::load::from_text;
    use super::*;

    fn problems(text: &str) -> Vec<String> {
        match from_text(Path::new("eider.toml"), text) {
            Ok(_) => Vec::new(),
            Err(super::super::Error::Problems(all)) => all.into_iter().map(|one| one.key).collect(),
            Err(other) => panic!("{other}"),
        }
    }

    #[test]
    fn names_what_is_wrong() {
        assert!(problems("").is_empty());
        let wrong = "[federation]\nattempt_seconds = 0\nqueue_bytes = 1\n\
                     [[federation.domains]]\nname = 'a b'\naddress = '192.0.2.7:5269'\nport = 0\n\
                     [[federation.rules]]\ndomains = ['https://x.example']\nclass = 'fast'\n\
                     [[federation.rules]]\naccounts = ['a@localhost']\nproof = 'certificate'\n\
                     [[federation.rules]]\nhosts = ['elsewhere.example']\naccounts = ['nobody']\n\
                     [[federation.rules]]\nban_lists = ['pubsub.x']\nproof = 'certificate'";
        let mut found = problems(wrong);
        found.sort();
        let expected = [
            "federation.attempt_seconds",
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
    fn the_nearest_name_counts() {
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
