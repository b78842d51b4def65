//! Checks the database (reachability, version, encoding, schema, durability, latency and connection limit) and its accounts.

use eider_config::{Config, Standby};

use super::finding::{Finding, Kind, Severity, Symptom};
use crate::protocol::{DatabaseInfo, Failure};

/// A round trip counts as slow above this many microseconds.
const SLOW_US: u64 = 20_000;

pub(super) const UNREACHABLE: Kind = Kind {
    id: "database-unreachable",
    severity: Severity::Error,
    symptom: Symptom::Messages,
    what: "the database cannot be used: {reason}",
    effect: "users cannot log in, and messages bounce with resource-constraint",
    remedy: "for PostgreSQL, run `psql 'DSN' -c 'select 1'` with the value of storage.dsn; for SQLite, check the free \
             space and the permissions in the data directory; if data is corrupt, see \"A damaged database\" in the manual",
};

const READ_ONLY: Kind = Kind {
    id: "database-read-only",
    severity: Severity::Error,
    symptom: Symptom::Messages,
    what: "the database is read-only",
    effect: "messages bounce with resource-constraint",
    remedy: "point storage.dsn at the primary (a standby belongs in storage.reader_dsn), and check for a full disk with `df \
             -h`",
};

const ENCODING: Kind = Kind {
    id: "database-encoding",
    severity: Severity::Error,
    symptom: Symptom::Messages,
    what: "the database encoding is {encoding} instead of UTF8",
    effect: "messages with characters outside that encoding bounce with an error",
    remedy: "run `sudo -u postgres createdb -O {role} -E UTF8 --locale=C -T template0 eider_utf8`, configure that database in \
             a second file new.toml, then run `eider storage copy --to new.toml`",
};

const SCHEMA_NEW: Kind = Kind {
    id: "database-schema-newer",
    severity: Severity::Warning,
    symptom: Symptom::Start,
    what: "the database schema (version {schema}) is newer than this binary expects (version {expected})",
    effect: "the server works, because the newer release has declared the schema compatible",
    remedy: "install the newer release of Eider; `eider --version` shows the installed one",
};

const SCHEMA_OLD: Kind = Kind {
    id: "database-schema-older",
    severity: Severity::Warning,
    symptom: Symptom::Start,
    what: "the database schema (version {schema}) is older than this binary expects (version {expected})",
    effect: "none, because the server migrates the schema when it starts",
    remedy: "run `eider backup before-upgrade.backup`, then restart the server",
};

const NOT_DURABLE: Kind = Kind {
    id: "database-not-durable",
    severity: Severity::Error,
    symptom: Symptom::Messages,
    what: "commits do not survive a power failure: {settings}",
    effect: "acknowledged messages can be lost if the database's machine crashes",
    remedy: "run `sudo -u postgres psql -c 'alter system set fsync = on' -c 'alter system set synchronous_commit = on' -c \
             'select pg_reload_conf()'`",
};

const NO_STANDBY: Kind = Kind {
    id: "database-primary-alone",
    severity: Severity::Note,
    symptom: Symptom::Messages,
    what: "the database has no synchronous standby",
    effect: "acknowledged messages survive a crash, but the newest ones are lost if the primary's disk fails",
    remedy: "add a standby, and set synchronous_standby_names on the primary",
};

const MANAGED_STANDBY: Kind = Kind {
    id: "database-standby-as-configured",
    severity: Severity::Note,
    symptom: Symptom::Messages,
    what: "the configuration says that a managed standby receives every commit, which Eider cannot verify",
    effect: "none, if the standby exists",
    remedy: "check with your database provider that the database has a standby in another availability zone",
};

const SLOW: Kind = Kind {
    id: "database-slow",
    severity: Severity::Warning,
    symptom: Symptom::Messages,
    what: "a round trip to the database takes {latency} ms",
    effect: "each message is delayed by slightly more than that",
    remedy: "measure the network latency with `ping`, and move the server and the database closer together",
};

const REPLICA: Kind = Kind {
    id: "database-replica-unused",
    severity: Severity::Warning,
    symptom: Symptom::Messages,
    what: "the read replica is not used: {reason}",
    effect: "archive queries add load to the primary",
    remedy: "check storage.reader_dsn, and pg_stat_replication on the primary",
};

const CONNECTIONS: Kind = Kind {
    id: "database-connections",
    severity: Severity::Error,
    symptom: Symptom::Messages,
    what: "Eider may open {wanted} connections and other clients use {others}, but the database allows only {max}",
    effect: "logins and messages fail under load",
    remedy: "run `sudo -u postgres psql -c 'alter system set max_connections = {double}'` and restart PostgreSQL, or lower \
             `storage.*_connections`",
};

const ENGINE: Kind = Kind {
    id: "database-engine",
    severity: Severity::Error,
    symptom: Symptom::Messages,
    what: "{problem}",
    effect: "{effect}",
    remedy: "{remedy}",
};

const RIGHTS: Kind = Kind {
    id: "database-rights",
    severity: Severity::Warning,
    symptom: Symptom::Messages,
    what: "{problem}",
    effect: "{effect}",
    remedy: "{remedy}",
};

const NO_ACCOUNTS: Kind = Kind {
    id: "no-accounts",
    severity: Severity::Warning,
    symptom: Symptom::Authentication,
    what: "the host {host} has no accounts",
    effect: "every login fails with \"not authorized\"",
    remedy: "run `eider user add NAME@{host}`",
};

const DISABLED: Kind = Kind {
    id: "accounts-disabled",
    severity: Severity::Note,
    symptom: Symptom::Authentication,
    what: "some accounts are disabled: {accounts}",
    effect: "these users cannot log in (account-disabled)",
    remedy: "to enable an account, run `eider user enable ACCOUNT`",
};

const NOT_ALL_CHECKED: Kind = Kind {
    id: "accounts-not-all-checked",
    severity: Severity::Note,
    symptom: Symptom::Authentication,
    what: "only the first {count} accounts of {host} were checked",
    effect: "other disabled accounts of this host are not reported",
    remedy: "list all accounts with `eider user list --host {host} --limit NUMBER`",
};

pub const KINDS: &[&Kind] = &[
    &UNREACHABLE,
    &READ_ONLY,
    &ENCODING,
    &SCHEMA_NEW,
    &SCHEMA_OLD,
    &NOT_DURABLE,
    &NO_STANDBY,
    &MANAGED_STANDBY,
    &SLOW,
    &REPLICA,
    &CONNECTIONS,
    &ENGINE,
    &RIGHTS,
    &NO_ACCOUNTS,
    &DISABLED,
    &NOT_ALL_CHECKED,
];

/// The number of accounts of each host that are checked.
pub const ACCOUNTS_MAX: u32 = 10_000;

/// Reports that not all accounts of a host were checked, if more than [`ACCOUNTS_MAX`] were `listed`.
pub fn check_complete(host: &str, listed: usize) -> Option<Finding> {
    let count = ACCOUNTS_MAX.to_string();
    (listed > ACCOUNTS_MAX as usize)
        .then(|| NOT_ALL_CHECKED.finding(&[("host", &host), ("count", &count)]))
}

/// The finding for a database that does not answer.
pub fn unreachable(failure: &Failure) -> Finding {
    UNREACHABLE.finding(&[("reason", failure)])
}

/// Checks the database's reported state and its configuration. `standby` says whether PostgreSQL should list the synchronous
/// standby, or a managed service hides it.
pub fn check(info: &DatabaseInfo, standby: Standby) -> Vec<Finding> {
    let settings: Vec<_> = info
        .durability
        .iter()
        .map(|(k, v)| format!("{k}={v}"))
        .collect();
    let (wanted, others) = (info.connections_wanted, info.connections_others);
    let max = info.connections_max.unwrap_or(u32::MAX);
    let needed = wanted.saturating_add(others);
    let postgres = info.engine == "postgres";
    let lacks_standby = postgres && !info.survives_primary;
    let values: [(&str, &dyn std::fmt::Display); 10] = [
        ("encoding", &info.encoding),
        ("schema", &info.schema_version),
        ("expected", &info.schema_expected),
        ("settings", &settings.join(", ")),
        ("latency", &(info.latency_us / 1_000)),
        ("wanted", &wanted),
        ("others", &others),
        ("max", &max),
        ("double", &needed.saturating_mul(2)),
        ("role", &info.role),
    ];
    let utf8 = info
        .encoding
        .to_ascii_uppercase()
        .replace('-', "")
        .starts_with("UTF8");
    let conditions = [
        (info.read_only, &READ_ONLY),
        (!utf8, &ENCODING),
        (info.schema_version > info.schema_expected, &SCHEMA_NEW),
        (info.schema_version < info.schema_expected, &SCHEMA_OLD),
        // SQLite reports its own problems.
        (postgres && !info.durable, &NOT_DURABLE),
        (lacks_standby && standby == Standby::Visible, &NO_STANDBY),
        (
            lacks_standby && standby == Standby::Managed,
            &MANAGED_STANDBY,
        ),
        (info.latency_us > SLOW_US, &SLOW),
        (needed > max, &CONNECTIONS),
    ];
    let found = conditions.into_iter().filter(|(holds, _)| *holds);
    let mut findings: Vec<_> = found.map(|(_, kind)| kind.finding(&values)).collect();
    if let Some(reason) = &info.replica_problem {
        findings.push(REPLICA.finding(&[("reason", reason)]));
    }
    for (kind, texts) in [(&ENGINE, &info.findings), (&RIGHTS, &info.warnings)] {
        for (problem, effect, remedy) in texts {
            findings.push(described(kind, problem, effect, remedy));
        }
    }
    findings
}

/// A finding whose texts come from the database engine.
fn described(kind: &Kind, problem: &str, effect: &str, remedy: &str) -> Finding {
    kind.finding(&[
        ("problem", &problem),
        ("effect", &effect),
        ("remedy", &remedy),
    ])
}

/// Checks the database of a server that is not running, and perhaps cannot start. Another check reports an unreachable database.
pub async fn check_start(config: &Config) -> Vec<Finding> {
    let storage = config.storage_config();
    let found = eider_storage::start_findings(&storage).await;
    found
        .unwrap_or_default()
        .iter()
        .map(|one| described(&ENGINE, &one.problem, &one.effect, &one.remedy))
        .collect()
}

/// Checks an archive database like the `main` one.
pub fn check_archive(
    name: &str,
    reply: Result<DatabaseInfo, Failure>,
    main: &DatabaseInfo,
    standby: Standby,
) -> Vec<Finding> {
    let subject = format!("the archive database {name} ");
    // The main database's findings already name each archive database that is unusable.
    let is_reported = main
        .findings
        .iter()
        .any(|(problem, ..)| problem.starts_with(&subject));
    let mut findings = match reply {
        Ok(info) => check(&info, standby),
        Err(_) if is_reported => Vec::new(),
        Err(failure) => vec![ENGINE.finding(&[
            (
                "problem",
                &format!("the settings cannot be read: {failure}"),
            ),
            (
                "remedy",
                &"run `eider reload`, and then `eider archive-db list`",
            ),
        ])],
    };
    // These two make an archive database unusable, which the main database's findings report with a more suitable remedy.
    findings.retain(|one| one.id != READ_ONLY.id && one.id != ENCODING.id);
    for one in &mut findings {
        one.what = format!("on the archive database {name}, {}", one.what);
        if one.severity != Severity::Note && one.id != RIGHTS.id {
            one.effect = "older messages can be slow, unavailable or lost".to_owned();
        }
    }
    findings
}

/// Reports disabled accounts, and hosts without accounts.
pub fn check_accounts(empty_hosts: &[String], disabled: &[String]) -> Vec<Finding> {
    let mut findings: Vec<_> = empty_hosts
        .iter()
        .map(|host| NO_ACCOUNTS.finding(&[("host", host)]))
        .collect();
    if !disabled.is_empty() {
        let mut names = disabled[..disabled.len().min(5)].join(", ");
        if disabled.len() > 5 {
            names = format!("{names} and {} more", disabled.len() - 5);
        }
        findings.push(DISABLED.finding(&[("accounts", &names)]));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn good() -> DatabaseInfo {
        DatabaseInfo {
            engine: "postgres".to_owned(),
            version: "17.2".to_owned(),
            encoding: "UTF8".to_owned(),
            schema_version: 3,
            schema_expected: 3,
            durability: vec![("fsync".to_owned(), "on".to_owned())],
            durable: true,
            survives_primary: true,
            read_only: false,
            connections_max: Some(100),
            connections_others: 80,
            connections_wanted: 20,
            role: "eider".to_owned(),
            size_bytes: 1,
            latency_us: 300,
            replica_problem: None,
            findings: Vec::new(),
            warnings: Vec::new(),
        }
    }

    #[test]
    fn judges_each_setting() {
        assert!(check(&good(), Standby::Visible).is_empty());
        let cases: [(&str, DatabaseInfo); 8] = [
            (
                "database-read-only",
                DatabaseInfo {
                    read_only: true,
                    ..good()
                },
            ),
            (
                "database-encoding",
                DatabaseInfo {
                    encoding: "SQL_ASCII".to_owned(),
                    ..good()
                },
            ),
            (
                "database-schema-newer",
                DatabaseInfo {
                    schema_version: 4,
                    ..good()
                },
            ),
            (
                "database-schema-older",
                DatabaseInfo {
                    schema_version: 2,
                    ..good()
                },
            ),
            (
                "database-not-durable",
                DatabaseInfo {
                    durable: false,
                    ..good()
                },
            ),
            (
                "database-primary-alone",
                DatabaseInfo {
                    survives_primary: false,
                    ..good()
                },
            ),
            (
                "database-slow",
                DatabaseInfo {
                    latency_us: 30_000,
                    ..good()
                },
            ),
            (
                "database-connections",
                DatabaseInfo {
                    connections_max: Some(10),
                    ..good()
                },
            ),
        ];
        for (id, info) in cases {
            let found = check(&info, Standby::Visible);
            assert_eq!(found.len(), 1, "{id}");
            assert_eq!(found[0].id, id);
            assert!(!found[0].line().contains('{'), "{}", found[0].line());
        }
    }

    #[test]
    fn a_managed_standby_is_assumed_to_exist() {
        let alone = DatabaseInfo {
            survives_primary: false,
            ..good()
        };
        let found = check(&alone, Standby::Managed);
        assert_eq!(found[0].id, "database-standby-as-configured");
        assert!(check(&good(), Standby::Managed).is_empty());
    }

    #[test]
    fn counts_connections_of_others() {
        let crowded = DatabaseInfo {
            connections_others: 81,
            ..good()
        };
        let found = check(&crowded, Standby::Visible);
        assert_eq!(found[0].id, "database-connections");
        assert!(found[0].remedy.contains("max_connections = 202"));
    }

    #[test]
    fn notes_accounts_that_were_not_checked() {
        assert!(check_complete("a", 10_000).is_none());
        let found = check_complete("a", 10_001).unwrap();
        assert_eq!(
            found.what,
            "only the first 10000 accounts of a were checked"
        );
    }

    #[test]
    fn names_only_some_of_many_disabled_accounts() {
        let many: Vec<_> = (0..9).map(|n| format!("u{n}@a")).collect();
        let found = check_accounts(&["a".to_owned()], &many);
        assert_eq!(found[0].remedy, "run `eider user add NAME@a`");
        assert!(found[1].what.ends_with("u4@a and 4 more"));
    }
}
