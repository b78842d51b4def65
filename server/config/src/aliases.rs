//! Options that were renamed. Configurations may use either name; messages and the reference use the new one.
//!
//! The Rust field keeps the old name, and so does the serialised configuration. The keys in `--json` output and the digests
//! that members compare are therefore the same as in older releases.

use crate::Config;
use crate::layers::join;
use crate::schema::{Describe, Field, Shape};

/// Each old key and its new key, without list indexes. Only the last part may differ, and secrets and sections cannot be
/// renamed.
pub(crate) const RENAMED: &[(&str, &str)] = &[
    ("acme.authority", "acme.directory_url"),
    ("acme.proof", "acme.challenge"),
    ("acme.trusted_authorities", "acme.ca_file"),
    ("cluster.machine", "cluster.cloud_provider"),
    ("cluster.machine_group", "cluster.autoscaling_group"),
    ("components.further_names", "components.additional_names"),
    (
        "federation.answer_seconds",
        "federation.ping_timeout_seconds",
    ),
    (
        "federation.attempt_seconds",
        "federation.connect_timeout_seconds",
    ),
    ("federation.authorities", "federation.ca_file"),
    (
        "federation.message_seconds",
        "federation.delivery_timeout_seconds",
    ),
    (
        "federation.pause_max_seconds",
        "federation.retry_max_seconds",
    ),
    ("federation.pause_seconds", "federation.retry_seconds"),
    (
        "federation.return_seconds",
        "federation.reconnect_grace_seconds",
    ),
    ("federation.rules.proof", "federation.rules.authentication"),
    ("hosts.further_names", "hosts.additional_names"),
    ("hosts.pubsub.makers", "hosts.pubsub.creators"),
    ("limits.facts_cache_entries", "limits.account_cache_entries"),
    ("tls.client_authorities", "tls.client_ca_file"),
    ("tls.local_authority", "tls.local_ca"),
];

/// The last part of the new key, if the option at `path` was renamed.
fn new_name(path: &str) -> Option<&'static str> {
    let &(_, new) = RENAMED.iter().find(|(old, _)| *old == path)?;
    new.rsplit('.').next()
}

/// A key as messages show it: `hosts.0.further_names` becomes `hosts.0.additional_names`. Other keys are unchanged.
pub(crate) fn current_key(key: &str) -> String {
    let Some((section, name)) = key.rsplit_once('.') else {
        return key.to_owned();
    };
    let parts = section.split('.');
    let parts = parts.filter(|part| part.parse::<usize>().is_err());
    let path = join(&parts.collect::<Vec<_>>().join("."), name);
    join(section, new_name(&path).unwrap_or(name))
}

/// Formats the keys of [`Changes`](crate::Changes) for a message: with their current names, separated by commas.
pub fn key_list(keys: &[String]) -> String {
    let keys: Vec<_> = keys.iter().map(|key| current_key(key)).collect();
    keys.join(", ")
}

/// The schema of the whole configuration, with both names of each renamed option.
pub(crate) fn fields() -> Vec<Field> {
    let mut fields = Config::fields();
    rename("", &mut fields);
    fields
}

fn rename(section: &str, fields: &mut [Field]) {
    for field in fields {
        let path = join(section, field.name);
        if let Shape::Table(below) | Shape::Tables(below) = &mut field.shape {
            rename(&path, below);
        } else if let Some(name) = new_name(&path) {
            field.old_name = Some(field.name);
            field.name = name;
        }
    }
}
