//! Checks that each host's account source answers, and that passwords reach it encrypted.

use std::net::IpAddr;

use axum::http::Uri;
use eider_config::sources::SourceKind;
use eider_config::{Config, Host};
use futures_util::future::join_all;

use super::finding::{Finding, Kind, Severity, Symptom};
use super::run::Server;
use crate::operations::sources::SourceTest;

const FAILING: Kind = Kind {
    id: "source-failing",
    severity: Severity::Error,
    symptom: Symptom::Authentication,
    what: "the account source of {host} fails its test: {reason}",
    effect: "its users cannot log in reliably",
    remedy: "fix the source or the host's `source` options; `eider user test NAME@{host}` shows each step",
};

const GROUPS_FAILING: Kind = Kind {
    id: "source-groups-failing",
    severity: Severity::Warning,
    symptom: Symptom::Authentication,
    what: "the users and groups in the account source of {host} cannot be listed: {reason}",
    effect: "its shared groups are not updated, and `list_users` creates no accounts",
    remedy: "check `group_base`, and the rights and size limits of the service account",
};

const GROUP_SKIPPED: Kind = Kind {
    id: "source-group-skipped",
    severity: Severity::Warning,
    symptom: Symptom::Authentication,
    what: "not all groups in the account source of {host} can be copied: {reason}",
    effect: "such a group is missing, or may keep an old name or lack new members",
    remedy: "rename or split the group, or exclude it with `group_filter`; `eider group sync {host}` lists all of them",
};

const ATTRIBUTE_MISSING: Kind = Kind {
    id: "source-attribute-missing",
    severity: Severity::Warning,
    symptom: Symptom::Authentication,
    what: "the directory of {host} does not show the status of all users: {reason}",
    effect: "a new password may not end a user's logins, and an expired or disabled user may stay logged in",
    remedy: "use a domain controller's port 636 and let the service account read these attributes; for the global catalog, \
             replicate `pwdLastSet` and `accountExpires` to it",
};

const UNENCRYPTED: Kind = Kind {
    id: "source-unencrypted",
    severity: Severity::Warning,
    symptom: Symptom::Authentication,
    what: "{host} sends passwords to its account source without encryption",
    effect: "anyone on the network between the two machines can read them",
    remedy: "use `ldaps://`, `starttls = true` or `https://`",
};

pub const KINDS: &[&Kind] = &[
    &FAILING,
    &GROUPS_FAILING,
    &GROUP_SKIPPED,
    &ATTRIBUTE_MISSING,
    &UNENCRYPTED,
];

/// Tests the sources of all hosts at the same time.
pub(super) async fn check(server: &dyn Server, config: &Config) -> Vec<Finding> {
    let mut tests = Vec::new();
    for host in &config.hosts {
        if host.source.kind.is_some() {
            tests.push(of_host(server, config, host));
        }
    }
    join_all(tests).await.concat()
}

async fn of_host(server: &dyn Server, config: &Config, host: &Host) -> Vec<Finding> {
    let test = SourceTest {
        host: host.name.clone(),
    };
    // Prefer a running server's test, which uses the server's own system user and sandbox.
    let tested = match server.call(test.clone()).await {
        Ok(tested) => tested,
        Err(_) => test.run_with(config).await.unwrap_or_default(),
    };
    let problems = [
        (&FAILING, tested.problem),
        (&GROUPS_FAILING, tested.groups_problem),
        (&GROUP_SKIPPED, tested.skipped_group),
        (&ATTRIBUTE_MISSING, tested.missing_attribute),
        (&UNENCRYPTED, is_unencrypted(host).then(String::new)),
    ];
    let findings = problems.into_iter().filter_map(|(kind, reason)| {
        let reason = reason?;
        Some(kind.finding(&[("host", &host.name), ("reason", &reason)]))
    });
    findings.collect()
}

/// Whether passwords leave this machine in the clear.
fn is_unencrypted(host: &Host) -> bool {
    let is_exposed = |url: &String| {
        let url = url.parse::<Uri>().unwrap_or_default();
        let name = url.host().unwrap_or_default().trim_matches(['[', ']']);
        let is_local =
            name == "localhost" || name.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
        matches!(url.scheme_str(), Some("ldap" | "http")) && !is_local
    };
    let (ldap, http) = (&host.source.ldap, &host.source.http);
    match host.source.kind {
        Some(SourceKind::Ldap) => !ldap.starttls && ldap.urls.iter().any(is_exposed),
        Some(SourceKind::Http) => is_exposed(&http.url),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_connections_to_other_machines_are_unencrypted() {
        for (source, expected) in [
            ("kind = 'http'\nhttp.url = 'http://a.example/'", true),
            ("kind = 'http'\nhttp.url = 'https://a.example/'", false),
            ("kind = 'http'\nhttp.url = 'http://[::1]:81/'", false),
            ("kind = 'ldap'\nldap.urls = ['ldap://a.example']", false),
            (
                "kind = 'ldap'\nldap = { urls = ['ldap://a.example'], starttls = false }",
                true,
            ),
        ] {
            let values: figment::value::Dict =
                toml::from_str(&format!("[source]\n{source}")).unwrap();
            let host: Host = figment::value::Value::from(values).deserialize().unwrap();
            assert_eq!(is_unencrypted(&host), expected, "{source}");
        }
    }
}
