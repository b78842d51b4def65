//! Computes a digest of each section that should be the same on all members, so that `eider check` can report differences.

use std::collections::BTreeMap;

use aws_lc_rs::digest::{SHA256, digest};
use serde_json::Value;

use crate::Config;

/// Keys that are not compared: each machine's sizing, files, sockets and discovery; secrets, which all serialise alike; and
/// components, because those added by command reach members at different times.
const PER_MEMBER_KEYS: &[&str] = &[
    "data_directory",
    "worker_threads",
    "listeners.http",
    "listeners.plain",
    "tls.certificate_directory",
    "storage.dsn",
    "storage.reader_dsn",
    "uploads.directory",
    "federation.authorities",
    "calls.address",
    "calls.name",
    "calls.public_addresses",
    "file_proxy.address",
    "file_proxy.port",
    "file_proxy.name",
    "components",
    "cluster",
    "logging",
];
/// The keys of each listener that are not compared.
const PER_MEMBER_LISTENER_KEYS: &[&str] = &["address", "port"];

impl Config {
    /// A digest of each section, the same on all members that are configured alike.
    pub fn digests(&self) -> BTreeMap<String, String> {
        // Leave out the hosts that are stored in the database, because members load them at different times.
        let (file_config, _) = self.clone().with_stored_hosts(&[]);
        let mut tree = serde_json::to_value(file_config).unwrap_or_default();
        for key in PER_MEMBER_KEYS {
            remove_key(&mut tree, key);
        }
        for kind in ["c2s", "web", "s2s", "component"] {
            let listeners = tree.pointer_mut(&format!("/listeners/{kind}"));
            let listeners = listeners.and_then(Value::as_array_mut);
            for listener in listeners.into_iter().flatten() {
                PER_MEMBER_LISTENER_KEYS
                    .iter()
                    .for_each(|key| remove_key(listener, key));
            }
        }
        let Value::Object(sections) = tree else {
            return BTreeMap::new();
        };
        let short_digest = |section: Value| {
            let hash = digest(&SHA256, section.to_string().as_bytes());
            // Enough to tell two configurations apart.
            let beginning = hash.as_ref().first_chunk().expect("32 bytes");
            format!("{:016x}", u64::from_be_bytes(*beginning))
        };
        let digests = sections.into_iter();
        digests
            .map(|(name, section)| (name, short_digest(section)))
            .collect()
    }
}

/// Removes a key from the tree. `a.b` means the key `b` of the section `a`.
fn remove_key(tree: &mut Value, key: &str) {
    let (section, name) = match key.split_once('.') {
        Some((section, name)) => (tree.get_mut(section), name),
        None => (Some(tree), key),
    };
    if let Some(Value::Object(section)) = section {
        section.remove(name);
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::{Level, Secret};

    #[test]
    fn per_member_keys_do_not_affect_digests() {
        let one = Config::default();
        let mut other = one.clone();
        other.data_directory = PathBuf::from("/srv/eider");
        other.worker_threads = 9;
        other.listeners.c2s[0].address = "192.0.2.7".to_owned();
        other.listeners.http.port = 9_000;
        other.storage.dsn = Some(Secret::new("postgres://eider:hunter2@db"));
        other.cluster.zone = "west".to_owned();
        other.logging.level = Level::Debug;
        assert_eq!(one.digests(), other.digests());
        other.hosts[0].registration = true;
        other.listeners.c2s[0].max_connections = 7;
        let (one, other) = (one.digests(), other.digests());
        let differs = one.keys().filter(|name| one[*name] != other[*name]);
        assert_eq!(differs.collect::<Vec<_>>(), ["hosts", "listeners"]);
        assert!(one.len() > 10 && !one.contains_key("cluster"));
    }

    #[test]
    fn per_member_keys_exist() {
        let config = serde_json::to_value(Config::default()).unwrap();
        let listener = &config["listeners"]["c2s"][0];
        let has = |tree: &Value, key: &str| {
            tree.pointer(&format!("/{}", key.replace('.', "/")))
                .is_some()
        };
        assert!(PER_MEMBER_KEYS.iter().all(|key| has(&config, key)));
        assert!(
            PER_MEMBER_LISTENER_KEYS
                .iter()
                .all(|key| has(listener, key))
        );
    }
}
