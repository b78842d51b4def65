//! Validates `[storage]`.

use super::Findings;
use crate::{Config, Engine};

pub(super) fn validate<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    let storage = &config.storage;
    if storage.engine == Engine::Postgres && storage.dsn.is_none() {
        let what = "is missing: PostgreSQL needs storage.dsn, storage.dsn_file or a credential storage.dsn";
        found.add("storage.dsn", "", what);
    }
    let addresses = [
        ("storage.dsn", &storage.dsn),
        ("storage.reader_dsn", &storage.reader_dsn),
    ];
    for (key, dsn) in addresses {
        let dsn = dsn
            .as_ref()
            .filter(|dsn| storage.engine == Engine::Postgres && !dsn.is_reference());
        if let Some(what) = dsn.and_then(|dsn| dsn_fault(dsn.reveal())) {
            found.add(key, dsn, what);
        }
    }
    if storage.engine == Engine::Sqlite && config.cluster.is_on() {
        let what = "cannot be used in a cluster, whose members share PostgreSQL: set storage.engine = \"postgres\"";
        found.add("storage.engine", "sqlite", what);
    }
    for (key, value) in [
        ("storage.login_connections", storage.login_connections),
        ("storage.archive_connections", storage.archive_connections),
        ("storage.console_connections", storage.console_connections),
    ] {
        found.range(key, value, 1..=1_000);
    }
    // The maximum ensures that clients get an answer within 5 s, even if the database hangs.
    found.range("storage.deadline_ms", storage.deadline_ms, 100..=4_500);
    // Resent messages are recognised by the rows in the main database.
    found.range(
        "storage.move_after_days",
        storage.move_after_days,
        1..=36_500,
    );
    found.range(
        "storage.move_grace_hours",
        storage.move_grace_hours,
        0..=8_760,
    );
    validate_archives(config, found);
}

fn validate_archives<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    let archives = &config.storage.archives;
    if config.storage.engine == Engine::Sqlite && !archives.is_empty() {
        found.add(
            "storage.engine",
            "sqlite",
            "cannot be used with storage.archives: remove them, or use PostgreSQL",
        );
    }
    for (index, one) in archives.iter().enumerate() {
        let key = format!("storage.archives.{index}.name");
        let is_plain = one
            .name
            .bytes()
            .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
        if !is_plain || !(1..=63).contains(&one.name.len()) {
            found.add(
                &key,
                &one.name,
                "must have 1 to 63 lower-case letters, digits or hyphens",
            );
        } else if archives[..index].iter().any(|other| other.name == one.name) {
            found.add(
                &key,
                &one.name,
                "is used twice: give each archive database its own name",
            );
        }
        let fault = match &one.dsn {
            None => Some("is missing: set dsn or dsn_file"),
            Some(dsn) if dsn.is_reference() => None,
            Some(dsn) => dsn_fault(dsn.reveal()),
        };
        if let Some(what) = fault {
            found.add(&format!("storage.archives.{index}.dsn"), "", what);
        }
    }
}

/// Why a DSN is invalid. The message does not quote it.
fn dsn_fault(dsn: &str) -> Option<&'static str> {
    let scheme = dsn.trim().split_once("://").filter(|(scheme, _)| {
        scheme.starts_with(|first: char| first.is_ascii_alphabetic())
            && scheme
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "+-.".contains(c))
    });
    let Some((_, rest)) = scheme else {
        return Some(
            "must be written as postgres://user:password@host/database, without quotes in it",
        );
    };
    let (server, tail) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let addresses = server.rsplit('@').next().unwrap_or(server);
    let is_port = addresses.split(',').all(|address| {
        let end = address.rsplit(']').next().unwrap_or(address);
        let port = end.split_once(':').map_or("", |(_, port)| port);
        port.is_empty() || port.parse::<u16>().is_ok()
    });
    if tail.contains('@') && !server.contains('@') && (!is_port || tail.starts_with('#')) {
        Some(
            "has a special character in its password that must be percent-encoded: write %23 for #, %2F for /, %3F for ?",
        )
    } else if !is_port {
        Some("has an invalid port after the host: use a number up to 65535")
    } else {
        eider_storage::split_dsn(dsn).err()
    }
}
