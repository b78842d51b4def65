//! Operations on TLS certificates.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use eider_base::clock;
use eider_config::Config;
use eider_storage::Timestamp;
use eider_tls::acme::Vault;
use eider_tls::{Origin, TlsContext, acme};
use serde::{Deserialize, Serialize};

use super::{Context, Declaration, Entry, Operation, Paging};
use crate::accounts::date;
use crate::paging::slice;
use crate::protocol::{Count, Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<CertificateList>(),
    Entry::of::<CertificateRenew>(),
];

inputs! {
    /// Lists the certificate that is presented for each name.
    pub struct CertificateList {
        /// Only this host; by default, all hosts.
        pub host: Option<String>,
        /// Continues after this name, the last of the previous page.
        pub after: Option<String>,
        /// The maximum number to list; by default, all.
        pub limit: Option<u32>,
    }

    /// Orders new certificates now, and returns the number of hosts.
    pub struct CertificateRenew {
        /// Only this host; by default, all hosts.
        pub host: Option<String>,
    }
}

impl Operation for CertificateList {
    type Output = Vec<CertificateInfo>;
    const DECLARATION: Declaration =
        Declaration::reads("certificates", "certificate-list").paged(Paging::By("name"));
    concerns!(host);
    audit!(host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let mut all = list(&context.config, &context.live()?.tls).await?;
        if let Some(host) = &self.host {
            context.require_host(host)?;
            all.retain(|one| one.host == *host);
        }
        Ok(slice(all, self.after.as_deref(), self.limit, |one| {
            &one.name
        }))
    }
}

impl Operation for CertificateRenew {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("certificates", "certificate-renew")
        .title("Renew certificates")
        .success("New certificates are being ordered.");
    concerns!(host);
    audit!(host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let tls = &context.live()?.tls;
        let count = renew(&context.config, tls, self.host.as_deref()).await?;
        Ok(Count { count })
    }
}

/// The certificate that is presented for a name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct CertificateInfo {
    /// The name, in ASCII form.
    pub name: String,
    /// The host that has it.
    pub host: String,
    /// `file`, `ordered` (from a public authority) or `local`; `None`: clients get no certificate.
    pub from: Option<String>,
    /// The file, where there is one.
    pub file: Option<String>,
    /// The end of its validity: `2026-03-01T12:00:00Z`.
    pub ends: Option<String>,
    /// When the server renews it.
    pub renewed: Option<String>,
    /// Why no new certificate has been obtained from the public CA.
    pub problem: Option<String>,
    /// When the order is retried.
    pub next_try: Option<String>,
}

impl CertificateInfo {
    /// Whether the certificate expires at this Unix time.
    pub fn ends_at(&self, seconds: i64) -> bool {
        self.ends.as_ref() == Some(&format_unix_time(seconds.max(0).unsigned_abs()))
    }
}

fn format_time(time: SystemTime) -> String {
    date(Timestamp::from_system(time))
}

fn format_unix_time(seconds: u64) -> String {
    format_time(UNIX_EPOCH + Duration::from_secs(seconds))
}

/// Describes the certificate for each name of each host.
///
/// # Errors
/// If the records of ACME orders cannot be read.
pub async fn list(config: &Config, tls: &TlsContext) -> Result<Vec<CertificateInfo>, Failure> {
    let vault = vault(tls)?;
    let presented = tls.current();
    let now = clock::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs();
    let mut all = Vec::new();
    for host in &config.hosts {
        let record = acme::record(vault, &host.name).await.map_err(failure)?;
        // Set if the host has reached its daily limit of orders. Without `agree_terms`, nothing is ordered, so neither this nor
        // a past failure is reported.
        let limited_until = record
            .limited_until(now)
            .filter(|_| config.acme.agree_terms);
        for name in acme::names_of(config, &host.name) {
            let certificate = presented.for_domain(&name);
            let origin = certificate.map(|one| one.origin);
            let newest = record.certificates.first();
            let newest = newest.filter(|_| origin == Some(Origin::Ordered));
            // `unproven` has the names that failed validation. `refused` is a failure that pauses all of the host's orders.
            let last_failure = record.unproven.get(&name).or(record.refused.as_ref());
            let last_failure = last_failure.filter(|_| config.acme.agree_terms);
            let mut problem = last_failure.map(|failure| failure.what.clone());
            let mut next_try = last_failure.map(|failure| failure.pause.end());
            let is_missing = problem.is_some() || matches!(origin, None | Some(Origin::Local));
            if let Some(until) = limited_until.filter(|_| is_missing) {
                let limit =
                    "the daily limit of orders is reached; `eider certificate renew` allows more";
                problem = Some(problem.map_or(limit.to_owned(), |what| format!("{what}; {limit}")));
                next_try = next_try.max(Some(until));
            }
            all.push(CertificateInfo {
                host: host.name.clone(),
                from: origin.map(|origin| origin.as_str().to_owned()),
                file: certificate
                    .filter(|one| one.origin != Origin::Ordered)
                    .map(|one| one.source.display().to_string()),
                ends: certificate.map(|one| format_time(one.not_after)),
                renewed: newest.map(|newest| format_unix_time(newest.renewed_at)),
                problem,
                next_try: next_try.map(format_unix_time),
                name,
            });
        }
    }
    Ok(all)
}

/// Requests new certificates for one host or for all, and returns the number of hosts.
async fn renew(config: &Config, tls: &TlsContext, host: Option<&str>) -> Result<u64, Failure> {
    let vault = vault(tls)?;
    if !config.acme.agree_terms {
        let what = "ACME is disabled, so this server does not order certificates";
        return Err(Failure::new(FailureKind::Failed, what).hint("set acme.agree_terms = true"));
    }
    let hosts = config.hosts.iter().map(|one| one.name.as_str());
    let hosts: Vec<_> = hosts
        .filter(|name| host.is_none_or(|host| host == *name))
        .collect();
    if hosts.is_empty() {
        let what = format!("{} is not a host of this server", host.unwrap_or_default());
        return Err(Failure::new(FailureKind::NotFound, what).hint("eider certificate list"));
    }
    for host in &hosts {
        acme::renew(vault, host).await.map_err(failure)?;
    }
    Ok(hosts.len() as u64)
}

/// The encrypted store of each host's ACME record: its certificates, orders and failures. It is opened during startup.
fn vault(tls: &TlsContext) -> Result<&Vault, Failure> {
    let published = tls.published.get();
    published.map(|published| published.vault()).ok_or_else(|| {
        Failure::new(FailureKind::NotRunning, "the server is still starting")
            .hint("try again when `eider status` shows that it is ready")
    })
}

fn failure(error: acme::Error) -> Failure {
    Failure::new(FailureKind::Failed, error.to_string()).hint("eider check")
}
