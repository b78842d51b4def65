//! Checks that remote servers can reach group chats, pubsub services and components. Each has its own domain, which must be
//! in the DNS and in a certificate.

use std::time::SystemTime;

use eider_base::dns::{Dns, is_public};
use eider_config::{Config, Host, TlsMode};
use eider_tls::Directory;
use hickory_resolver::proto::rr::RecordType;

use super::dns::suggested_target;
use super::finding::{Finding, Kind, Severity, Symptom};

const NO_CERTIFICATE: Kind = Kind {
    id: "service-certificate-missing",
    severity: Severity::Warning,
    symptom: Symptom::Certificates,
    what: "no certificate covers {name}",
    effect: "users on remote servers cannot use this service",
    remedy: "add the name to the certificate of {host}, then run `eider reload`; with `acme.agree_terms = true`, `eider \
             certificate list` shows why it is missing",
};

const NOT_FOUND: Kind = Kind {
    id: "dns-srv-service-missing",
    severity: Severity::Warning,
    symptom: Symptom::Ports,
    what: "{name} has neither an SRV record for federation nor an A or AAAA record",
    effect: "users on remote servers cannot use this service",
    remedy: "add this DNS record: {line}",
};

pub const KINDS: &[&Kind] = &[&NO_CERTIFICATE, &NOT_FOUND];

/// The names that other servers reach, each with its host.
fn names(config: &Config) -> impl Iterator<Item = (&Host, String)> {
    let hosts = config.hosts.iter().filter(|_| config.federation.enabled);
    hosts.flat_map(|host| {
        let components = config.components_of(&host.name).map(str::to_owned);
        let names = host.service_domains().chain(components);
        names.map(move |name| (host, eider_tls::ascii(&name)))
    })
}

/// Reports service domains that lack a certificate although their host has one. Names in `ordered` have one from a public CA.
pub fn check_certificates(config: &Config, now: SystemTime, ordered: &[String]) -> Vec<Finding> {
    // The certificate checks report problems with the directory.
    let Ok(found) = Directory::read(config, now) else {
        return Vec::new();
    };
    let has = |name: &String| ordered.contains(name) || found.certificate_for(name).is_some();
    let lacking = names(config).filter(|(_, name)| is_public(name) && !has(name));
    let lacking = lacking.filter(|(host, _)| has(&eider_tls::ascii(&host.name)));
    lacking
        .map(|(host, name)| NO_CERTIFICATE.finding(&[("name", &name), ("host", &host.name)]))
        .collect()
}

/// Reports service domains that definitely have no DNS records.
pub async fn check_dns(dns: &Dns, config: &Config) -> Vec<Finding> {
    let Some(listener) = config.listeners.s2s.first() else {
        return Vec::new();
    };
    let service = match listener.tls {
        TlsMode::Starttls => "_xmpp-server._tcp",
        TlsMode::Direct => "_xmpps-server._tcp",
    };
    let mut findings = Vec::new();
    for (host, name) in names(config).filter(|(_, name)| dns.can_know(name)) {
        let has_none = async |service: &str| {
            let found = dns
                .lookup(&format!("{service}.{name}."), RecordType::SRV)
                .await;
            found.is_ok_and(|found| found.is_empty())
        };
        if has_none("_xmpp-server._tcp").await
            && has_none("_xmpps-server._tcp").await
            && dns.addresses(&name).await.is_ok_and(|all| all.is_empty())
        {
            let target = suggested_target(dns, config, &eider_tls::ascii(&host.name)).await;
            let line = format!(
                "{service}.{name}. 3600 IN SRV 0 5 {} {target}.",
                listener.port
            );
            findings.push(NOT_FOUND.finding(&[("name", &name), ("line", &line)]));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use eider_config::load::from_text;

    use super::*;

    #[test]
    fn reports_service_domains_without_a_certificate() {
        let text = "data_directory = '/nowhere'\nhosts = [{ name = 'eider.im' }]\n\
                    components = [{ name = 'irc.eider.im', secret = 'x' }]";
        let config = from_text("eider.toml".as_ref(), text).expect("valid");
        let lacking = |ordered: &[&str]| {
            let ordered: Vec<String> = ordered.iter().map(|name| (*name).to_owned()).collect();
            let found = check_certificates(&config, SystemTime::UNIX_EPOCH, &ordered);
            found.into_iter().map(|one| one.what).collect::<Vec<_>>()
        };
        assert!(lacking(&[]).is_empty(), "the host's own is missed first");
        assert_eq!(
            lacking(&["eider.im", "conference.eider.im", "pubsub.eider.im"]),
            ["no certificate covers irc.eider.im"]
        );
    }
}
