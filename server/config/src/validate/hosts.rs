//! Validates `[[hosts]]`, and the options elsewhere that name a domain.

use std::collections::BTreeSet;

use eider_storage::HOST_LIST_ENTRIES_MAX;
use eider_xmpp::jid::Jid;

use super::Findings;
use crate::federation::INVALID_BAN_LIST;
use crate::hosts::ban_list;
use crate::{Config, Feature, Host, address_syntax};

pub(super) fn validate<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    if config.hosts.is_empty() {
        found.add(
            "hosts",
            "",
            "needs at least one host, for example: [[hosts]] name = \"example.org\"",
        );
    }
    let mut seen = BTreeSet::new();
    for (i, host) in config.hosts.iter().enumerate() {
        validate_host(config, i, host, found);
        if host.keep_together && !host.is_stored {
            let what = format!(
                "cannot be set in the configuration file, because members read their files at different times: \
                 run `eider host add {} keep_together=true` before the file names the host, and leave this option out",
                host.name
            );
            found.add(&format!("hosts.{i}.keep_together"), true, what);
        }
        if !seen.insert(&host.name) {
            found.add(
                &format!("hosts.{i}.name"),
                &host.name,
                "is listed twice in hosts: remove one entry",
            );
        }
    }
}

/// The rules for a single host, whether it is in the file or in the database.
pub(super) fn validate_host<P: Fn(&str) -> String>(
    config: &Config,
    i: usize,
    host: &Host,
    found: &mut Findings<P>,
) {
    let key = format!("hosts.{i}.name");
    if eider_xmpp::jid::prepare_domain(&host.name).is_err() {
        found.add(&key, &host.name, address_syntax::domain_fault(&host.name));
    }
    for name in &host.additional_names {
        if eider_xmpp::jid::prepare_domain(name).is_err() {
            let key = format!("hosts.{i}.additional_names");
            found.add(&key, name, address_syntax::domain_fault(name));
        }
    }
    found.accounts(&format!("hosts.{i}.admins"), &host.admins);
    services(i, host, found);
    limits(config, i, host, found);
    let address = host.upload_address.as_deref();
    if let Some(address) = address.filter(|address| !address.starts_with("https://")) {
        let what = "must begin with https:// (XEP-0363 §4)";
        found.add(&format!("hosts.{i}.upload_address"), address, what);
    }
    let c = &host.contact;
    let kinds = [
        &c.abuse,
        &c.admin,
        &c.feedback,
        &c.sales,
        &c.security,
        &c.support,
        &c.status,
    ];
    for address in kinds.into_iter().flatten() {
        if !address.contains(':') {
            let what = format!(
                "must be a URI with mailto:, xmpp: or https:, for example mailto:{address}"
            );
            found.add(&format!("hosts.{i}.contact"), address, what);
        }
    }
}

fn limits<P: Fn(&str) -> String>(config: &Config, i: usize, host: &Host, found: &mut Findings<P>) {
    if let Some(class) = &host.traffic_class {
        let classes = config.traffic.all_classes();
        let names: Vec<_> = classes.iter().map(|class| class.name.as_str()).collect();
        if !names.contains(&class.as_str()) {
            let what = format!("must be one of the traffic classes: {}", names.join(", "));
            found.add(&format!("hosts.{i}.traffic_class"), class, what);
        }
    }
    for (option, list) in [
        ("blocklist", &host.blocklist),
        ("allowlist", &host.allowlist),
    ] {
        let key = format!("hosts.{i}.{option}");
        if list.len() > HOST_LIST_ENTRIES_MAX {
            let what = format!(
                "has {} entries, and may have at most {HOST_LIST_ENTRIES_MAX}",
                list.len()
            );
            found.add(&key, "…", what);
        }
        for entry in list.iter().filter(|entry| Jid::parse(entry).is_err()) {
            found.add(
                &key,
                entry,
                "must be an address or a domain, for example eve@example.com or example.com",
            );
        }
    }
}

/// Options outside `hosts` that name a domain.
pub(super) fn names<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    if let Some(name) = &config.tls.default_host {
        found.known_hosts("tls.default_host", std::slice::from_ref(name), config);
    }
    if let Some(name) = &config.public_name
        && eider_xmpp::jid::prepare_domain(name).is_err()
    {
        found.add("public_name", name, address_syntax::domain_fault(name));
    }
}

fn services<P: Fn(&str) -> String>(i: usize, host: &Host, found: &mut Findings<P>) {
    let mut taken = BTreeSet::from(["upload"]);
    for (service, label, switch) in [
        ("rooms", &host.rooms.label, Feature::Rooms),
        ("pubsub", &host.pubsub.label, Feature::Pubsub),
    ] {
        let key = format!("hosts.{i}.{service}.label");
        let prepared = eider_xmpp::jid::prepare_domain(label);
        if label.contains('.') || prepared.as_deref() != Ok(label) {
            let what = "must be a single lower-case DNS label, for example conference";
            found.add(&key, label, what);
        }
        if host.has(switch) && !taken.insert(label) {
            found.add(
                &key,
                label,
                "is already used by another service of this host: choose another label",
            );
        }
    }
    for list in &host.rooms.ban_lists {
        if ban_list(list).is_none() {
            found.add(
                &format!("hosts.{i}.rooms.ban_lists"),
                list,
                INVALID_BAN_LIST,
            );
        }
    }
}
