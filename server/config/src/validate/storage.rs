//! Validates `[storage]`.

use eider_storage::Dsn;

use super::Findings;
use crate::{Config, Engine};

pub(super) fn validate<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    let storage = &config.storage;
    if storage.engine == Engine::Postgres && storage.dsn.is_none() {
        let what = "is missing: PostgreSQL needs storage.dsn, storage.dsn_file or a credential storage.dsn";
        found.add("storage.dsn", "", what);
    }
    for (key, dsn) in config.dsns() {
        if let Err(what) = Dsn::parse(dsn.reveal()) {
            found.add(&key, dsn, what);
        }
    }
    if storage.engine == Engine::Sqlite && config.cluster.is_on() {
        let what = "cannot be used in a cluster, whose members share PostgreSQL: set storage.engine = \"postgres\"";
        found.add("storage.engine", "sqlite", what);
    }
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
        if one.dsn.is_none() {
            let what = "is missing: set dsn or dsn_file";
            found.add(&format!("storage.archives.{index}.dsn"), "", what);
        }
    }
}
