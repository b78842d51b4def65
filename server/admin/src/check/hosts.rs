//! Two checks of virtual hosts. A host is defined in the configuration file, or is *stored* in the database. `with_stored_hosts`
//! reports the stored hosts that have a problem, and lets the other checks see the served ones. `check_one` reports the
//! certificates and DNS records that a single host lacks.

use std::time::{Duration, UNIX_EPOCH};

use eider_base::clock;
use eider_base::dns::Dns;
use eider_config::{Config, Host};
use tokio::runtime::Handle;
use tokio::time::timeout;

use super::finding::{Finding, Kind, Severity, Symptom};
use super::run::Server;
use super::{FindingInfo, certificates, dns, services};
use crate::hosts::{HostSource, HostState};
use crate::operations::Context;
use crate::operations::hosts::{HostList, HostShow};

/// The time for all DNS queries about one host.
const DNS_TIMEOUT: Duration = Duration::from_secs(8);

const INVALID: Kind = Kind {
    id: "host-invalid",
    severity: Severity::Error,
    symptom: Symptom::Start,
    what: "the stored host {host} is invalid: {reason}",
    effect: "it is not served",
    remedy: "correct it with `eider host set {host} KEY=VALUE`, or remove it",
};

const SHADOWED: Kind = Kind {
    id: "host-shadowed",
    severity: Severity::Note,
    symptom: Symptom::Start,
    what: "{host} is defined both in the configuration file and in the database",
    effect: "its stored options, except `keep_together`, are ignored until the file no longer defines it",
    remedy: "nothing, if the file is meant to define it; otherwise delete its `[[hosts]]` section and run `eider reload`",
};

const ADMINS_PAUSED: Kind = Kind {
    id: "host-admins-paused",
    severity: Severity::Warning,
    symptom: Symptom::Start,
    what: "the stored host {host} has paused administrators: {reason}",
    effect: "they do not administer it, and their tokens stay paused",
    remedy: "confirm who administers it with `eider host set {host} admins=ADDRESS,ADDRESS`",
};

const ERASING: Kind = Kind {
    id: "host-erasing",
    severity: Severity::Warning,
    symptom: Symptom::Start,
    what: "the erasure of {host} has not finished",
    effect: "part of its data is still stored, and it cannot be added again",
    remedy: "run `eider host remove {host} --erase`",
};

pub const KINDS: &[&Kind] = &[&INVALID, &SHADOWED, &ADMINS_PAUSED, &ERASING];

/// Adds the server's stored hosts to a configuration that was read from the file, so that all checks cover them. Also returns a
/// finding for each stored host that is invalid, partly erased or overridden by the file, or has paused administrators.
pub(super) async fn with_stored_hosts(
    server: &dyn Server,
    config: &Config,
) -> (Config, Vec<Finding>) {
    let (mut config, mut findings) = (config.clone(), Vec::new());
    let list = HostList {
        after: None,
        limit: None,
    };
    // A failure counts as an empty list, because other checks report why the server or the database does not answer.
    for info in server.call(list).await.unwrap_or_default() {
        let reason = info.problem.as_deref().unwrap_or_default();
        let kind = match (info.source, info.state) {
            // The only problem that the list reports for a host from the file is that the database defines it too.
            (HostSource::File, _) if info.problem.is_some() => &SHADOWED,
            (_, HostState::Invalid) => &INVALID,
            (_, HostState::Erasing) => &ERASING,
            (HostSource::Database, HostState::Served) if config.host(&info.host).is_none() => {
                let show = HostShow {
                    host: info.host.clone(),
                    check: false,
                    no_usage: true,
                };
                if let Ok(details) = server.call(show).await {
                    config
                        .hosts
                        .extend(Host::from_options(&info.host, &details.options).ok());
                }
                // The only problem that the list reports for a served host is that administrators are paused.
                if info.problem.is_none() {
                    continue;
                }
                &ADMINS_PAUSED
            }
            _ => continue,
        };
        findings.push(kind.finding(&[("host", &info.host), ("reason", &reason)]));
    }
    (config, findings)
}

/// The certificates and DNS records that a host lacks.
pub(crate) async fn check_one(
    context: &Context,
    config: &Config,
    name: &str,
    checks_dns: bool,
) -> Vec<FindingInfo> {
    let mut config = config.clone();
    config.hosts.retain(|host| host.name == name);
    // `ordered` collects the names for which the running server (`live`) presents a certificate that it has ordered from a public
    // CA. The checks below look for certificate files, and would otherwise report these names as lacking one.
    let mut ordered = Vec::new();
    if let Some(live) = &context.commands.live {
        let mut presented = crate::operations::certificates::list(&config, &live.tls)
            .await
            .unwrap_or_default();
        presented.retain(|one| one.from.as_deref() == Some("ordered"));
        ordered.extend(presented.into_iter().map(|one| one.name));
    }
    let (name, now) = (name.to_owned(), clock::now());
    // The certificate checks read files, so the work runs on a thread that may block.
    let findings = tokio::task::spawn_blocking(move || {
        let seconds = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let mut findings = certificates::check_hosts(&config, seconds.cast_signed(), &ordered);
        findings.extend(services::check_certificates(&config, now, &ordered));
        if checks_dns {
            let found = Handle::current().block_on(timeout(DNS_TIMEOUT, check_dns(&config)));
            match found.unwrap_or_else(|_| Err("timeout".to_owned())) {
                Ok(found) => findings.extend(found),
                Err(reason) => {
                    findings.push(dns::UNREACHABLE.finding(&[("name", &name), ("reason", &reason)]))
                }
            }
        }
        findings
    });
    FindingInfo::sorted(findings.await.unwrap_or_default())
}

async fn check_dns(config: &Config) -> Result<Vec<Finding>, String> {
    let resolver = Dns::new(config.federation.name_server())?;
    let (mut findings, of_services) = tokio::join!(
        dns::check(&resolver, config),
        services::check_dns(&resolver, config)
    );
    findings.extend(of_services);
    Ok(findings)
}
