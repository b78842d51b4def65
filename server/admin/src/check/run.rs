//! Runs all checks, in the process of `eider check` or inside the server.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use eider_base::clock;
use eider_base::dns::Dns;
use eider_config::Config;
use futures_util::future::{LocalBoxFuture, join_all};
use serde_json::Value;
use tokio::time::timeout;

use super::{
    Finding, acme, calls, certificates, cluster, configuration, database, dns, hooks, listeners,
    logins, services, sources, system, uploads, web,
};
use crate::operations::alerts::AlertList;
use crate::operations::certificates::CertificateList;
use crate::operations::cluster::ClusterShow;
use crate::operations::hooks::HookList;
use crate::operations::integrity::BackupDirectory;
use crate::operations::mechanisms::MechanismList;
use crate::operations::server::{CallsShow, DatabaseShow, ServerStatus};
use crate::operations::uploads::UploadSlot;
use crate::operations::users::UserList;
use crate::operations::{Operation, Request};
use crate::protocol::{AccountInfo, DatabaseInfo, Failure, FailureKind, Status, parse_reply};

/// Other checks report a member that does not answer.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(10);

/// The server that is checked. It may be stopped.
pub trait Server {
    /// Sends a request, and returns its result.
    fn send(&self, request: Request) -> LocalBoxFuture<'_, Result<Value, Failure>>;
}

impl dyn Server + '_ {
    /// Runs an operation on the server.
    pub(super) async fn call<O: Operation>(&self, operation: O) -> Result<O::Output, Failure> {
        parse_reply(self.send(Request::new(operation)).await?)
    }

    /// Runs an operation on this server and on the members `others`, and returns the results of those that answer.
    pub(super) async fn call_members<O: Operation>(
        &self,
        others: &[String],
        operation: impl Fn(Option<String>) -> O,
    ) -> Vec<O::Output> {
        let members = others.iter().cloned().map(Some).chain([None]);
        let requests = members.map(|member| timeout(MEMBER_TIMEOUT, self.call(operation(member))));
        let answers = join_all(requests).await;
        answers.into_iter().flatten().flatten().collect()
    }
}

pub struct Options<'a> {
    pub file: Option<&'a Path>,
    /// Skips the checks that need DNS.
    pub no_dns: bool,
    /// The DNS server to query instead of the system's resolver.
    pub dns_server: Option<SocketAddr>,
}

/// Runs every check. The future is boxed, so that the checks are not compiled into each caller.
pub fn all<'a>(
    server: &'a dyn Server,
    config: &'a Config,
    check: &'a Options<'_>,
) -> LocalBoxFuture<'a, Vec<Finding>> {
    Box::pin(all_findings(server, config, check))
}

async fn all_findings(server: &dyn Server, config: &Config, check: &Options<'_>) -> Vec<Finding> {
    let (config, mut findings) = super::hosts::with_stored_hosts(server, config).await;
    let config = &config;
    findings.extend(configuration::check(config, check.file));
    findings.extend(cluster::check_configuration(config));
    let status = match server.call(ServerStatus { member: None }).await {
        Ok(status) => Some(status),
        Err(failure) if failure.kind == FailureKind::NotRunning => None,
        // The server is still starting: it waits for the database or for other members.
        Err(failure) if failure.kind == FailureKind::Database => {
            findings.push(if config.cluster.is_on() {
                cluster::still_starting(&failure)
            } else {
                database::unreachable(&failure)
            });
            return findings;
        }
        Err(failure) => {
            findings.push(listeners::status_unavailable(&failure));
            return findings;
        }
    };
    let running = status.is_some();
    let now = clock::now();
    let seconds = now.duration_since(UNIX_EPOCH).unwrap_or_default();
    let seconds = seconds.as_secs().cast_signed();
    findings.extend(listeners::check(config, running, seconds).await);
    // The request fails if the server has just stopped.
    let (host, after, limit) = (None, None, None);
    let all = CertificateList { host, after, limit };
    let presented = if running {
        server.call(all).await.unwrap_or_default()
    } else {
        Vec::new()
    };
    // The names whose certificates were ordered from a public CA through ACME.
    let ordered = presented
        .iter()
        .filter(|one| one.from.as_deref() == Some("ordered"));
    let ordered: Vec<_> = ordered.map(|one| one.name.clone()).collect();
    findings.extend(certificates::check(config, seconds, &ordered));
    findings.extend(services::check_certificates(config, now, &ordered));
    findings.extend(acme::check_orders(&presented));
    findings.extend(status.iter().flat_map(logins::check));
    findings.extend(sources::check(server, config).await);
    if running {
        findings.extend(service_findings(server, config, check).await);
    }
    if !check.no_dns {
        match Dns::new(check.dns_server) {
            Ok(dns) => {
                findings.extend(dns::check(&dns, config).await);
                findings.extend(services::check_dns(&dns, config).await);
                findings.extend(acme::check(&dns, config, &presented).await);
                if running {
                    findings.extend(web::check(&dns, config, seconds).await);
                    findings.extend(file_findings(server, &dns, config, seconds).await);
                    findings.extend(uploads::check_versioning(config).await);
                    findings.extend(super::backups::check_versioning(config).await);
                }
            }
            Err(reason) => findings.extend(dns::unreachable(config, &reason)),
        }
    }
    add_database_findings(&mut findings, server, config, running).await;
    findings.extend(machine_findings(server, config, now, status.as_ref()).await);
    if let Some(status) = &status {
        let alerts = server.call(AlertList {}).await.unwrap_or_default();
        super::health::add(&mut findings, status, &alerts);
    }
    findings
}

/// Checks the cluster, calls and hooks of a running server.
async fn service_findings(
    server: &dyn Server,
    config: &Config,
    check: &Options<'_>,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut others = Vec::new();
    if config.cluster.is_on() {
        // Without an answer, the server has just stopped or uses another configuration. Other checks report both. With
        // `seen_here` off, the status includes the details that only the Raft leader knows.
        if let Ok(status) = server.call(ClusterShow { seen_here: false }).await {
            findings.extend(cluster::check(&status).await);
            let up = status
                .members
                .iter()
                .filter(|one| one.up && one.member != status.member);
            others.extend(up.map(|one| one.member.clone()));
        }
    }
    if config.calls.is_on() {
        findings.extend(call_findings(server, config, check).await);
    }
    let statuses = server
        .call_members(&others, |member| ServerStatus { member })
        .await;
    findings.extend(statuses.iter().flat_map(configuration::check_pending));
    findings.extend(super::backlogs::check(server, &others).await);
    findings.extend(super::queues::check(server, config, &others).await);
    findings.extend(super::spam::check(server, config).await);
    let (host, after, limit) = (None, None, None);
    // Without an answer, the server has just stopped.
    let all = server.call(HookList { host, after, limit }).await;
    let all = all.unwrap_or_default();
    findings.extend(hooks::check(&all));
    findings.extend(hooks::check_alerts(config, &all));
    findings
}

async fn call_findings(server: &dyn Server, config: &Config, check: &Options<'_>) -> Vec<Finding> {
    // Without an answer, the server has just stopped.
    let Ok(info) = server.call(CallsShow {}).await else {
        return Vec::new();
    };
    let mut findings = Vec::from_iter(calls::check_address(config, &info));
    if let Some(dns) = Dns::new(check.dns_server).ok().filter(|_| !check.no_dns) {
        findings.extend(calls::check_relay(&dns, config, &info).await);
    }
    findings
}

/// Uploads a test file to each host that has uploads and whose download address resolves.
async fn file_findings(server: &dyn Server, dns: &Dns, config: &Config, now: i64) -> Vec<Finding> {
    let mut findings = Vec::new();
    let hosts = config
        .hosts
        .iter()
        .filter(|host| config.takes_uploads(host));
    for host in hosts.map(|host| &host.name) {
        let request = UploadSlot { host: host.clone() };
        let found = match server.call(request).await {
            Ok(slot) => uploads::check(dns, config, host, &slot, now).await,
            // Only accounts can upload files.
            Err(failure) if failure.kind == FailureKind::NotFound => None,
            Err(failure) => Some(uploads::not_served(config, &failure)),
        };
        // All hosts share the bucket, so report each finding only once.
        if let Some(found) = found.filter(|found| !findings.contains(found)) {
            findings.push(found);
        }
    }
    findings
}

async fn machine_findings(
    server: &dyn Server,
    config: &Config,
    now: SystemTime,
    running: Option<&Status>,
) -> Vec<Finding> {
    // Without an answer, the backups count as other files.
    let backups = server.call(BackupDirectory {}).await.unwrap_or_default();
    let backups = config
        .backup
        .directory
        .clone()
        .or(backups.first().map(PathBuf::from));
    let backups = backups.unwrap_or_else(|| config.local_backups());
    let owned = config.clone();
    let measure = move || super::disk::check(&owned, Some(&backups));
    let of_disks = tokio::task::spawn_blocking(measure).await;
    let mut findings = of_disks.unwrap_or_default();
    findings.extend(system::check(config, now, running));
    findings.extend(super::backups::check_replaced(config));
    findings.extend(uploads::check_replaced(config));
    findings
}

/// Adds the findings about the database that are not in the list yet.
async fn add_database_findings(
    findings: &mut Vec<Finding>,
    server: &dyn Server,
    config: &Config,
    is_running: bool,
) {
    if !is_running {
        findings.extend(database::check_start(config).await);
    }
    let mut of_database = database_findings(server, config).await;
    of_database.retain(|one| !findings.contains(one));
    findings.extend(of_database);
    findings.extend(super::stores::check(server, config, is_running).await);
    findings.extend(super::backups::check(server).await);
    findings.extend(super::decisions::check(server).await);
    findings.extend(super::declared::check(server, config).await);
}

async fn database_findings(server: &dyn Server, config: &Config) -> Vec<Finding> {
    let info: DatabaseInfo = match server.call(DatabaseShow { archive: None }).await {
        Ok(info) => info,
        // The database does not exist yet. The server creates it when it starts.
        Err(failure) if failure.kind == FailureKind::NotFound => return Vec::new(),
        Err(failure) => return vec![database::unreachable(&failure)],
    };
    let mut findings = database::check(&info, config.storage.standby);
    for one in &config.storage.archives {
        let archive = Some(one.name.clone());
        let reply = server.call(DatabaseShow { archive }).await;
        let found = database::check_archive(&one.name, reply, &info, config.storage.standby);
        findings.extend(found);
    }
    // Requesting one extra account shows whether the list is complete.
    let request = UserList::first(None, database::ACCOUNTS_MAX + 1);
    let accounts: Vec<AccountInfo> = match server.call(request).await {
        Ok(accounts) => accounts,
        Err(failure) => return vec![database::unreachable(&failure)],
    };
    let count = |host: &str| {
        accounts
            .iter()
            .filter(|a| a.account.split_once('@').is_some_and(|(_, of)| of == host))
            .count()
    };
    let hosts = config.hosts.iter();
    findings.extend(hosts.filter_map(|h| database::check_complete(&h.name, count(&h.name))));
    let hosts = config
        .hosts
        .iter()
        .filter(|h| !h.anonymous && h.source.kind.is_none() && count(&h.name) == 0);
    let empty: Vec<_> = hosts.map(|h| h.name.clone()).collect();
    let disabled: Vec<_> = accounts
        .iter()
        .filter(|a| !a.enabled)
        .map(|a| a.account.clone())
        .collect();
    findings.extend(database::check_accounts(&empty, &disabled));
    findings.extend(super::tokens::check(server).await);
    // Without an answer, the server has just stopped.
    let hosts = server.call(MechanismList { host: None }).await;
    findings.extend(hosts.iter().flatten().filter_map(logins::check_keys));
    findings
}
