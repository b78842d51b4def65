//! Checks the configuration: invalid, ignored and risky settings, the permissions of its file, and the data directory.

use std::path::Path;

use eider_base::text;
use eider_config::{Config, Mechanism, Problem, SECRET_REFERENCE, host_secret_keys, secret_keys};

use super::finding::{Finding, Kind, Severity, Symptom};
use super::permissions;
use crate::protocol::Status;

const INVALID: Kind = Kind {
    id: "configuration-invalid",
    severity: Severity::Error,
    symptom: Symptom::Start,
    what: "the configuration is invalid: {problem}",
    effect: "the server does not start; a running server keeps its old configuration",
    remedy: "correct it, then run `eider config check`; `eider config example` lists all options",
};

const NOT_RELOADED: Kind = Kind {
    id: "configuration-not-reloaded",
    severity: Severity::Warning,
    symptom: Symptom::Start,
    what: "the configuration file of {server} has been edited, but not reloaded: {changes}",
    effect: "the server runs with the old settings until its next reload or start",
    remedy: "run `eider config check` on that machine, then `eider reload`, or `eider reload --all` in a cluster",
};

const NEEDS_RESTART: Kind = Kind {
    id: "configuration-needs-restart",
    severity: Severity::Warning,
    symptom: Symptom::Start,
    what: "{server} has reloaded options that take effect only after a restart: {changes}",
    effect: "the server runs with their old values",
    remedy: "run `systemctl restart eider` on that machine",
};

const IGNORED: Kind = Kind {
    id: "setting-ignored",
    severity: Severity::Warning,
    symptom: Symptom::Start,
    what: "{key} has no effect, because {reason}",
    effect: "the server does not behave as the configuration suggests",
    remedy: "add the missing setting or remove {key}, then run `eider config check`",
};

const DSN_PARAMETER: Kind = Kind {
    id: "database-url-parameter",
    severity: Severity::Warning,
    symptom: Symptom::Start,
    what: "{problem}",
    effect: "Eider does not connect in the same way as psql",
    remedy: "remove an ignored parameter, or set sslmode=verify-full to verify the server, then run `eider config check`",
};

const DSN_UNVERIFIED: Kind = Kind {
    id: "database-unverified",
    severity: Severity::Warning,
    symptom: Symptom::Start,
    what: "{key} has no sslmode, so the database is not verified, and on a private network the connection may be unencrypted",
    effect: "anyone on the network between the two machines can intercept the database's password and data",
    remedy: "add sslmode=verify-full to the URL (see \"TLS to PostgreSQL\" in the manual), or sslmode=prefer on a trusted \
             network",
};

const FILE_READABLE: Kind = Kind {
    id: "configuration-file-readable",
    severity: Severity::Warning,
    symptom: Symptom::Start,
    what: "{file} contains a secret, and other users of this machine can read it",
    effect: "anyone who reads the secret may be able to take over the database, join the cluster or read all uploads",
    remedy: "as root, run `chown {user} {file} && chmod 600 {file}`, or move the secret to a separate file with dsn_file, \
             join_secret_file or secret_key_file",
};

const DIRECTORY_MISSING: Kind = Kind {
    id: "data-directory-missing",
    severity: Severity::Note,
    symptom: Symptom::Start,
    what: "the data directory {directory} does not exist yet",
    effect: "none, because the server creates it when it starts",
    remedy: "run `eider serve`",
};

const DIRECTORY_UNUSABLE: Kind = Kind {
    id: "data-directory-unusable",
    severity: Severity::Error,
    symptom: Symptom::Start,
    what: "the data directory {directory} is not writable: {reason}",
    effect: "the server does not start",
    remedy: "as root, give it to the server's user, for example with `chown -R eider {directory}`",
};

const ONLY_LOCALHOST: Kind = Kind {
    id: "only-localhost",
    severity: Severity::Note,
    symptom: Symptom::Ports,
    what: "the only host is localhost",
    effect: "users can log in only from this machine, as name@localhost",
    remedy: "add your domain under `[[hosts]]`; `eider config example` prints a configuration file to start from",
};

const NO_ADMINISTRATOR: Kind = Kind {
    id: "no-administrator",
    severity: Severity::Note,
    symptom: Symptom::Authentication,
    what: "the host {host} has no administrators",
    effect: "nobody can run administration commands from a client",
    remedy: "set `admins = [\"you@{host}\"]` under `[[hosts]]`, then run `eider reload`",
};

const NEW_MECHANISMS_ONLY: Kind = Kind {
    id: "new-mechanisms-only",
    severity: Severity::Warning,
    symptom: Symptom::Authentication,
    what: "only {mechanisms} can be used to log in",
    effect: "older clients fail to log in, because they support none of the offered mechanisms",
    remedy: "set `login.mechanisms = [\"SCRAM-SHA-512\", \"SCRAM-SHA-256\", \"SCRAM-SHA-1\"]`, then run `eider reload`",
};

const OPEN_REGISTRATION: Kind = Kind {
    id: "open-registration",
    severity: Severity::Warning,
    symptom: Symptom::Authentication,
    what: "anyone can create accounts on {host}: registration is enabled and no access rule restricts it",
    effect: "spammers can create accounts and send spam from them",
    remedy: "add an `[[access.rules]]` entry with `actions = [\"register\"]`, or set `registration = false`; then run `eider \
             reload`",
};

const PROXY_HEADER_UNSET: Kind = Kind {
    id: "proxy-header-unset",
    severity: Severity::Warning,
    symptom: Symptom::Authentication,
    what: "the web listener on port {port} trusts HTTP proxies, but http_proxy_header is not set",
    effect: "clients can forge their IP address to evade bans and login limits, unless the proxy sets X-Forwarded-For",
    remedy: "set `http_proxy_header = \"X-Forwarded-For\"` under `[[listeners.web]]` (or \"Forwarded\", if the proxy sets that \
             header), then run `eider reload`",
};

pub(crate) const KINDS: &[&Kind] = &[
    &INVALID,
    &NOT_RELOADED,
    &NEEDS_RESTART,
    &IGNORED,
    &DSN_PARAMETER,
    &DSN_UNVERIFIED,
    &FILE_READABLE,
    &DIRECTORY_MISSING,
    &DIRECTORY_UNUSABLE,
    &ONLY_LOCALHOST,
    &NO_ADMINISTRATOR,
    &NEW_MECHANISMS_ONLY,
    &OPEN_REGISTRATION,
    &PROXY_HEADER_UNSET,
];

/// The findings for an invalid configuration.
pub fn invalid(problems: &[Problem]) -> Vec<Finding> {
    problems
        .iter()
        .map(|problem| INVALID.finding(&[("problem", problem)]))
        .collect()
}

/// Checks a configuration that can be used, and the file it came from.
pub fn check(config: &Config, file: Option<&Path>) -> Vec<Finding> {
    let mut findings = Vec::new();
    findings.extend(file.and_then(|file| check_file_permissions(config, file)));
    findings.extend(check_data_directory(&config.data_directory));
    findings.extend(super::push::check(config));
    findings.extend(super::calls::check_web_client(config));
    for ignored in config.ignored() {
        findings.push(IGNORED.finding(&[("key", &ignored.key), ("reason", &ignored.reason)]));
    }
    for problem in config.dsn_warnings() {
        findings.push(DSN_PARAMETER.finding(&[("problem", &problem)]));
    }
    for key in config.dsns_without_sslmode() {
        findings.push(DSN_UNVERIFIED.finding(&[("key", &key)]));
    }
    if config.hosts.iter().all(|h| h.name == "localhost") {
        findings.push(ONLY_LOCALHOST.finding(&[]));
    }
    for host in &config.hosts {
        let has_admins = !host.admins.is_empty() || host.source.has_admins();
        if !has_admins && config.admin.accounts.is_empty() && host.name != "localhost" {
            findings.push(NO_ADMINISTRATOR.finding(&[("host", &host.name)]));
        }
        let limited = config
            .access
            .rules
            .iter()
            .any(|r| r.actions.contains(&eider_config::Action::Register));
        if host.registration && !limited && !host.registration_approval {
            findings.push(OPEN_REGISTRATION.finding(&[("host", &host.name)]));
        }
    }
    for listener in &config.listeners.web {
        if !listener.http_proxy_networks.is_empty() && listener.http_proxy_header.is_none() {
            findings.push(PROXY_HEADER_UNSET.finding(&[("port", &listener.port)]));
        }
    }
    let login = &config.login;
    let common = [Mechanism::ScramSha1, Mechanism::ScramSha256];
    if !login.plain && !login.mechanisms.iter().any(|m| common.contains(m)) {
        let names: Vec<_> = login.mechanisms.iter().map(|m| m.as_str()).collect();
        findings.push(NEW_MECHANISMS_ONLY.finding(&[("mechanisms", &names.join(", "))]));
    }
    findings
}

/// Reports the edits of a running server's file that are not in effect.
pub(super) fn check_pending(status: &Status) -> Vec<Finding> {
    let server = match &status.member {
        Some(member) => format!("the member {member}"),
        None => "this server".to_owned(),
    };
    let pending = &status.pending_changes;
    let edited = if pending.is_invalid {
        "it is now invalid or unreadable".to_owned()
    } else {
        pending.reload.join(", ")
    };
    let mut findings = Vec::new();
    for (kind, changes) in [
        (&NOT_RELOADED, edited),
        (&NEEDS_RESTART, pending.restart.join(", ")),
    ] {
        if !changes.is_empty() {
            findings.push(kind.finding(&[("server", &server), ("changes", &changes)]));
        }
    }
    findings
}

/// Reports a configuration file that contains a secret and is readable by all local users.
fn check_file_permissions(config: &Config, file: &Path) -> Option<Finding> {
    let text = text::decode(std::fs::read(file).ok()?).ok()?;
    let values = toml::Value::Table(text.parse().ok()?);
    let has_secret = |section: &toml::Value, key: &String| {
        let value = key.split('.').try_fold(section, |at, name| at.get(name));
        let text = value.map(|value| value.as_str().unwrap_or_default());
        // A reference to an external secret is not itself secret.
        text.is_some_and(|text| !text.starts_with(SECRET_REFERENCE))
    };
    let (hosts, host_keys) = (
        values.get("hosts").and_then(toml::Value::as_array),
        host_secret_keys(),
    );
    let mut hosts = hosts.into_iter().flatten();
    let secret = secret_keys().iter().any(|key| has_secret(&values, key))
        || hosts.any(|host| host_keys.iter().any(|key| has_secret(host, key)));
    let declared = [
        ("accounts", "password"),
        ("rooms", "password"),
        ("tokens", "secret"),
    ];
    let has_declared_secret = |(list, key): (&str, &str)| {
        let entries = values.get(list).and_then(toml::Value::as_array);
        let mut entries = entries.into_iter().flatten();
        entries.any(|entry| has_secret(entry, &key.to_owned()))
    };
    let secret = secret || declared.into_iter().any(has_declared_secret);
    let user = permissions::server_user(config);
    let finding = || FILE_READABLE.finding(&[("file", &file.display()), ("user", &user)]);
    (secret && permissions::is_open_to_all(file)).then(finding)
}

fn check_data_directory(directory: &Path) -> Option<Finding> {
    if !directory.exists() {
        return Some(DIRECTORY_MISSING.finding(&[("directory", &directory.display())]));
    }
    let probe = directory.join(format!(".check-{}", std::process::id()));
    let written = std::fs::write(&probe, b"").and_then(|()| std::fs::remove_file(&probe));
    let reason = written.err()?;
    Some(DIRECTORY_UNUSABLE.finding(&[("directory", &directory.display()), ("reason", &reason)]))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use eider_config::Host;

    use super::*;

    fn ids(findings: &[Finding]) -> Vec<&str> {
        findings.iter().map(|f| f.id).collect()
    }

    #[test]
    fn reports_incomplete_and_risky_settings() {
        let data_directory = std::env::temp_dir();
        let config = Config {
            data_directory,
            ..Config::default()
        };
        assert_eq!(ids(&check(&config, None)), ["only-localhost"]);
        let mut config = config;
        config.hosts = vec![Host {
            registration: true,
            ..Host::named("example.org")
        }];
        config.login.plain = false;
        config.login.mechanisms = vec![Mechanism::ScramSha512];
        let found = check(&config, None);
        assert_eq!(
            ids(&found),
            [
                "no-administrator",
                "open-registration",
                "new-mechanisms-only"
            ]
        );
        assert!(found[0].remedy.contains("you@example.org"));
    }

    #[test]
    fn reports_a_remote_database_without_sslmode() {
        for (dsn, is_reported) in [
            ("postgres://db/eider", true),
            ("postgres://db/eider?sslmode=prefer", false),
            ("postgres://127.0.0.1/eider", false),
        ] {
            let mut config = Config::default();
            config.storage.engine = eider_config::Engine::Postgres;
            config.storage.dsn = Some(eider_config::Secret::new(dsn));
            let found = check(&config, None);
            assert_eq!(ids(&found).contains(&"database-unverified"), is_reported);
        }
    }

    #[test]
    fn finds_a_readable_file_with_a_secret() {
        let file = permissions::public_test_path("secret.toml");
        std::fs::write(&file, "[storage]\ndsn = \"postgres://a:b@c/d\"\n").unwrap();
        let mode =
            |mode| std::fs::set_permissions(&file, std::fs::Permissions::from_mode(mode)).unwrap();
        let config = Config::default();
        mode(0o644);
        assert!(
            check_file_permissions(&config, &file)
                .unwrap()
                .remedy
                .contains("`chown ")
        );
        // Like a packaged file, which belongs to root and the server's group.
        for closed in [0o640, 0o600] {
            mode(closed);
            assert!(check_file_permissions(&config, &file).is_none());
        }
        mode(0o644);
        for (text, has_secret) in [
            ("[first_account]\npassword = \"x\"\n", true),
            ("[[tokens]]\nsecret = \"x\"\n", true),
            ("[uploads.bucket]\nsecret_key = \"x\"\n", true),
            ("[[hosts]]\nsource.ldap.bind_password = \"x\"\n", true),
            ("[uploads.bucket]\nname = \"x\"\n", false),
            ("[storage]\ndsn = \"aws-secret:x\"\n", false),
        ] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(
                check_file_permissions(&config, &file).is_some(),
                has_secret,
                "{text}"
            );
        }
        std::fs::remove_file(file).unwrap();
    }

    #[test]
    fn finds_a_missing_directory() {
        let missing = check_data_directory(Path::new("/nonexistent/eider")).unwrap();
        assert_eq!(missing.id, "data-directory-missing");
    }
}
