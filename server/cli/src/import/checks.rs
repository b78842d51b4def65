//! Compares the staged data with the server's hosts and limits, before anything is written.
//!
//! The *staged* data (`Staging`) is the old server's data, which has been read into a temporary database. `job.target` is the
//! server or database into which it will be imported.

use std::collections::BTreeMap;

use eider_admin::operations::mechanisms::MechanismList;
use eider_admin::protocol::{Failure, FailureKind};
use eider_base::clock;
use eider_config::{Host, Mechanism};
use eider_import::record::Hash;
use eider_import::staging::{Limits, Staging};

use super::report::warn;
use super::{Job, remote_users};
use crate::output;

const MECHANISMS: [(Hash, Mechanism, &str); 3] = [
    (Hash::Sha512, Mechanism::ScramSha512, "SCRAM-SHA-512"),
    (Hash::Sha256, Mechanism::ScramSha256, "SCRAM-SHA-256"),
    (Hash::Sha1, Mechanism::ScramSha1, "SCRAM-SHA-1"),
];

/// Skips the domains that are not served, and prints warnings about the others.
///
/// # Errors
/// If a host that has users would have to stop offering a SASL mechanism, or data would be opened to remote users unasked.
pub async fn check(job: Job<'_>, staging: &mut Staging) -> Result<(), Failure> {
    let mut hosts = BTreeMap::new();
    for (domain, is_room) in staging.domains()? {
        let host = match host_of(job, &domain, is_room).await? {
            Ok(host) => host,
            Err(reason) => {
                staging.reject_domain(&domain, is_room, &reason)?;
                continue;
            }
        };
        check_limits(job, staging, &domain, &host)?;
        hosts.insert(host.name.clone(), host.clone());
        if is_room {
            continue;
        }
        let kinds = staging.missing_kinds(&domain)?;
        if !kinds.is_empty() {
            let labels: Vec<_> = kinds.iter().map(|kind| kind.label()).collect();
            let labels = labels.join(", no ");
            warn(
                job.global,
                &format!(
                    "{domain} has no {labels} in this data; check that the export is complete"
                ),
            );
        }
        check_mechanisms(job, staging, &host).await?;
    }

    for host in hosts.values() {
        remote_users::check(job, staging, host).await?;
    }
    Ok(())
}

/// The host of a domain's accounts or rooms, or the reason why there is none.
async fn host_of(
    job: Job<'_>,
    domain: &str,
    is_room: bool,
) -> Result<Result<Host, String>, Failure> {
    // The domain of a host's rooms is its `rooms.label`, a dot and its name, for example `conference.example.org`.
    let (label, name) = match domain.split_once('.') {
        Some(parts) if is_room => parts,
        _ => ("", domain),
    };
    let mut configured = job.config.hosts.iter();
    if let Some(host) = configured.find(|host| is_room && host.rooms_domain() == domain) {
        return Ok(Ok(host.clone()));
    }
    Ok(match job.target.host(job.config, name).await? {
        None => Err(format!(
            "{name} is not a host of this server; add it with `eider host add {name}`"
        )),
        Some(host) if is_room && host.rooms_domain() != domain => Err(format!(
            "the rooms of {name} are at {}; set its rooms.label to \"{label}\", and reload a running server",
            host.rooms_domain()
        )),
        Some(host) => Ok(host),
    })
}

/// Warns if retention or quotas will make maintenance delete some of the imported messages or uploads.
fn check_limits(job: Job<'_>, staging: &Staging, domain: &str, host: &Host) -> Result<(), Failure> {
    let since = |days: u32| {
        (days > 0).then(|| clock::timestamp().minus_seconds(u64::from(days) * 86_400).0)
    };
    let (archive, uploads) = (&job.config.archive, &job.config.uploads);
    let limits = Limits {
        messages_since: since(
            host.archive_retention_days
                .unwrap_or(archive.retention_days),
        ),
        messages: (archive.quota_messages > 0).then_some(u64::from(archive.quota_messages)),
        uploads_since: since(uploads.message_days),
        upload_bytes: Some(uploads.quota_bytes),
    };
    let excess = staging.excess(domain, limits)?;
    if excess.messages > 0 {
        let what = format!(
            "maintenance will delete {} of the archived messages of {domain}; to keep them, raise the retention or archive.quota_messages",
            excess.messages
        );
        warn(job.global, &what);
    }
    if excess.upload_bytes > 0 {
        let what = format!(
            "about {} of the uploads of {domain} are older than uploads.message_days or exceed uploads.quota_bytes; raise those options",
            output::bytes(excess.upload_bytes)
        );
        warn(job.global, &what);
    }
    Ok(())
}

/// Checks how the imported accounts affect the host's SCRAM mechanisms.
///
/// Each mechanism needs keys for its hash, and the old server may have stored only some. A host stops offering a mechanism if any
/// of its enabled accounts lacks the keys, so an import can *withdraw* one for all users. Some clients remember the mechanism
/// that they have used, and refuse a weaker one. If the host already has users, this is therefore an error, unless the operator
/// has passed `--withdraw-mechanisms` or this is a dry run.
async fn check_mechanisms(job: Job<'_>, staging: &Staging, host: &Host) -> Result<(), Failure> {
    let name = &host.name;
    let current = match job
        .target
        .ask(MechanismList {
            host: Some(name.clone()),
        })
        .await
    {
        Ok(mut hosts) => hosts.pop(),
        // A dry run without a database.
        Err(failure) if failure.kind == FailureKind::NotFound => None,
        Err(failure) => return Err(failure),
    };
    let has_users = current.as_ref().is_some_and(|current| current.has_users);
    if has_users && job.import.dry_run {
        let what = format!(
            "{name} has accounts already; a dry run also counts unchanged records as \"to import\""
        );
        warn(job.global, &what);
    }
    // Accounts from an account source, such as LDAP, do not limit the mechanisms.
    if host.source.kind.is_some() {
        return Ok(());
    }
    let (mut withdrawn, mut accounts) = (Vec::new(), 0);
    // All imported accounts can log in if PLAIN is enabled, or if they all have the keys for one of the configured mechanisms.
    let mut can_log_in = job.config.login.plain;
    for (hash, configured, mechanism) in MECHANISMS {
        if !job.config.login.mechanisms.contains(&configured) {
            continue;
        }
        let lacking = staging.accounts_without(name, hash)?;
        can_log_in |= lacking == 0;
        if lacking > 0
            && current
                .as_ref()
                .is_none_or(|current| current.offered.iter().any(|offered| offered == mechanism))
        {
            withdrawn.push(mechanism);
            accounts = lacking.max(accounts);
        }
    }
    if !can_log_in {
        let what = "no mechanism in login.mechanisms suits all imported accounts, so some cannot log in; add SCRAM-SHA-1, or turn on login.plain";
        warn(job.global, &format!("{name}: {what}"));
        return Ok(());
    }
    if withdrawn.is_empty() {
        return Ok(());
    }
    let what = format!(
        "{name} cannot offer {} after this import, because {accounts} of the imported accounts lack the keys",
        withdrawn.join(" or ")
    );
    if !has_users || job.import.withdraw_mechanisms {
        warn(job.global, &what);
        return Ok(());
    }
    let what = format!("{what}; clients of its present users may then refuse to log in");
    if job.import.dry_run {
        warn(
            job.global,
            &format!("{what}, so the import will need --withdraw-mechanisms"),
        );
        return Ok(());
    }
    Err(Failure::new(FailureKind::Failed, what)
        .hint("nothing was imported; to go on anyway, add --withdraw-mechanisms"))
}
