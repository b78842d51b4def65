//! Validates a configuration whose types are correct: ranges, names, and options that depend on each other.

mod cluster;
mod hosts;
mod placeholders;
mod storage;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use crate::load::Problem;
use crate::schema::{Describe, Field};
use crate::{
    Action, Config, acme, address_syntax, components, federation, first_account, ranges, uploads,
};

/// Every problem of a configuration whose types are right. `place` says where a key was set.
pub(crate) fn problems(config: &Config, place: impl Fn(&str) -> String) -> Vec<Problem> {
    let mut found = Findings {
        problems: Vec::new(),
        place,
    };
    found.ranges("", config, &Config::fields());
    hosts::validate(config, &mut found);
    hosts::names(config, &mut found);
    listeners(config, &mut found);
    crate::calls::validate(config, &mut found);
    crate::file_proxy::validate(config, &mut found);
    login(config, &mut found);
    crate::admin::validate(config, &mut found);
    crate::push_services::validate(config, &mut found);
    crate::sources::validate(config, &mut found);
    crate::hooks::validate(config, &mut found);
    crate::commands::validate(config, &mut found);
    crate::declared::validate(config, &mut found);
    crate::alerts::validate(config, &mut found);
    placeholders::validate(config, &mut found);
    found.accounts("spam.open_accounts", &config.spam.open_accounts);
    limits(config, &mut found);
    streams(config, &mut found);
    access(config, &mut found);
    storage::validate(config, &mut found);
    cluster::validate(config, &mut found);
    for (i, rule) in config.federation.rules.iter().enumerate() {
        let key = format!("federation.rules.{i}");
        found.accounts(&format!("{key}.accounts"), &rule.accounts);
        found.known_hosts(&format!("{key}.hosts"), &rule.hosts, config);
    }
    for (i, component) in config.components.iter().enumerate() {
        let hosts = component.hosts.as_deref().unwrap_or_default();
        found.known_hosts(&format!("components.{i}.hosts"), hosts, config);
    }
    let faults = federation::faults(config).into_iter();
    for (key, value, what) in faults.chain(components::faults(config)) {
        found.add(&key, value, what);
    }
    let sections = acme::faults(config)
        .into_iter()
        .chain(first_account::faults(config));
    for (key, value, what) in sections {
        found.add(key, value, what);
    }
    let stores = uploads::faults(&config.uploads).into_iter();
    for (key, value, what) in stores.chain(crate::backup::faults(config)) {
        found.add(&key, value, what);
    }
    found.problems
}

/// The problems of a host that is to be added to a valid configuration. Their keys start with `hosts.0`. `fields` is
/// the schema of the host.
pub(crate) fn host_problems(config: &Config, host: &crate::Host, fields: &[Field]) -> Vec<Problem> {
    let mut found = Findings {
        problems: Vec::new(),
        place: |_: &str| String::new(),
    };
    found.ranges("hosts.0", host, fields);
    hosts::validate_host(config, 0, host, &mut found);
    found.problems
}

/// Collects problems. `place` returns the location at which a key was set.
pub(crate) struct Findings<P> {
    problems: Vec<Problem>,
    place: P,
}

impl<P: Fn(&str) -> String> Findings<P> {
    pub fn add(&mut self, key: &str, value: impl serde::Serialize, what: impl Into<String>) {
        let value = serde_json::to_string(&value).unwrap_or_default();
        let place = (self.place)(key);
        self.problems.push(Problem {
            place,
            key: key.to_owned(),
            value,
            what: what.into(),
        });
    }

    /// Adds a problem for each number in a section that is outside its declared range. `path` is the section's key.
    pub fn ranges(&mut self, path: &str, section: &impl serde::Serialize, fields: &[Field]) {
        for (key, value, what) in ranges::faults(path, section, fields) {
            self.add(&key, value, what);
        }
    }

    /// Adds a problem if the value is outside a range that depends on another option.
    pub fn dependent_range(&mut self, key: &str, value: u32, range: RangeInclusive<u64>) {
        if let Some(what) = ranges::fault(value.into(), &range) {
            self.add(key, value, what);
        }
    }

    pub fn accounts(&mut self, key: &str, accounts: &[String]) {
        for account in accounts {
            let jid = eider_xmpp::jid::BareJid::parse(account);
            if !jid.is_ok_and(|jid| jid.localpart().is_some()) {
                self.add(key, account, address_syntax::account_fault(account));
            }
        }
    }

    pub fn known_hosts(&mut self, key: &str, names: &[String], config: &Config) {
        for name in names {
            if config.host(name).is_none() {
                let hosts: Vec<_> = config.hosts.iter().map(|host| host.name.as_str()).collect();
                self.add(
                    key,
                    name,
                    format!("is not one of the configured hosts: {}", hosts.join(", ")),
                );
            }
        }
    }
}

fn listeners<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    let all = config.listeners.all();
    for (i, (key, listener)) in all.iter().enumerate() {
        if listener.socket_addresses().is_none() {
            let what = address_fault(&listener.address);
            found.add(&format!("{key}.address"), &listener.address, what);
        }
        let other = all[..i]
            .iter()
            .find(|(_, other)| other.conflicts_with(listener));
        if let Some((_, other)) = other.filter(|_| !config.listeners.is_default_listener(*key)) {
            let what = format!(
                "is already used by another listener, on {:?}: choose another port",
                other.address
            );
            found.add(&format!("{key}.port"), listener.port, what);
        }
    }
    let (http, plain) = (&config.listeners.http, &config.listeners.plain);
    let health = &config.listeners.health;
    for (key, address, parsed) in [
        (
            "listeners.http.address",
            &http.address,
            http.socket_addresses(),
        ),
        (
            "listeners.health.address",
            &health.address,
            health.socket_addresses(),
        ),
        (
            "listeners.plain.address",
            &plain.address,
            plain.socket_addresses(),
        ),
    ] {
        if parsed.is_none() {
            found.add(key, address, address_fault(address));
        }
    }
}

/// Why a text is not a valid listen address.
pub(crate) fn address_fault(address: &str) -> String {
    match address.parse::<std::net::SocketAddr>() {
        Ok(both) => format!(
            "must not include the port: write \"{}\", and set port = {}",
            both.ip(),
            both.port()
        ),
        Err(_) => "must be an IP address of this machine, for example 192.0.2.7, or \"*\" for all addresses".to_owned(),
    }
}

fn login<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    let login = &config.login;
    let other = config.hosts.iter().any(|h| h.anonymous || h.external);
    if login.mechanisms.is_empty() && !login.plain && !other {
        found.add(
            "login.mechanisms",
            &login.mechanisms,
            "leaves no way to log in: list a mechanism, or set login.plain = true",
        );
    }
}

fn limits<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    let limits = &config.limits;
    for (key, bytes) in [
        ("limits.session_inbox_bytes", limits.session_inbox_bytes),
        ("limits.session_queue_bytes", limits.session_queue_bytes),
    ] {
        if bytes < limits.stanza_bytes {
            found.add(
                key,
                bytes,
                "must be at least limits.stanza_bytes, so that one stanza fits",
            );
        }
    }
    if limits.archive_queue_bytes < 2 * u64::from(limits.stanza_bytes) {
        let what = "must be at least twice limits.stanza_bytes, so that two stanzas fit";
        found.add(
            "limits.archive_queue_bytes",
            limits.archive_queue_bytes,
            what,
        );
    }
    if limits.bytes_before_login < limits.stanza_bytes_before_login {
        let what = "must be at least limits.stanza_bytes_before_login, so that one stanza fits";
        found.add("limits.bytes_before_login", limits.bytes_before_login, what);
    }
}

fn streams<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    let sm = &config.stream_management;
    if sm.resume_seconds > sm.resume_max_seconds {
        let what = "must not exceed stream_management.resume_max_seconds";
        found.add("stream_management.resume_seconds", sm.resume_seconds, what);
    }
    let archive = &config.archive;
    found.dependent_range(
        "archive.page_messages",
        archive.page_messages,
        1..=archive.page_max_messages.max(1).into(),
    );
}

fn access<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    for (i, rule) in config.access.rules.iter().enumerate() {
        if rule.actions.is_empty() {
            let what = "must list at least one action, for example actions = [\"login\"]";
            found.add(&format!("access.rules.{i}.actions"), &rule.actions, what);
        }
        let is_other = |action: &Action| *action != Action::Connect;
        if !rule.listeners.is_empty() && rule.actions.iter().any(is_other) {
            let what = "can only be used with actions = [\"connect\"]";
            let key = format!("access.rules.{i}.listeners");
            found.add(&key, &rule.listeners, what);
        }
        found.accounts(&format!("access.rules.{i}.accounts"), &rule.accounts);
        found.known_hosts(&format!("access.rules.{i}.hosts"), &rule.hosts, config);
    }
    let mut seen = BTreeSet::new();
    for (i, class) in config.traffic.classes.iter().enumerate() {
        let key = format!("traffic.classes.{i}");
        if class.name.is_empty() || !seen.insert(&class.name) {
            found.add(
                &format!("{key}.name"),
                &class.name,
                "must be a unique name and not empty",
            );
        }
        if class.bytes_per_window != 0
            && class.bytes_per_window < u64::from(config.limits.stanza_bytes)
        {
            let what =
                "must be at least limits.stanza_bytes, so that one stanza fits, or 0 for no limit";
            found.add(
                &format!("{key}.bytes_per_window"),
                class.bytes_per_window,
                what,
            );
        }
    }
    let classes = config.traffic.all_classes();
    for (i, assignment) in config.traffic.assign.iter().enumerate() {
        if !classes.iter().any(|c| c.name == assignment.class) {
            let names: Vec<_> = classes.iter().map(|c| c.name.as_str()).collect();
            let what = format!("must be one of the traffic classes: {}", names.join(", "));
            found.add(
                &format!("traffic.assign.{i}.class"),
                &assignment.class,
                what,
            );
        }
        found.accounts(
            &format!("traffic.assign.{i}.accounts"),
            &assignment.accounts,
        );
        found.known_hosts(
            &format!("traffic.assign.{i}.hosts"),
            &assignment.hosts,
            config,
        );
    }
}
