//! Computes a digest of each section that should be the same on all members, so that `eider check` can report differences.

use std::collections::BTreeMap;

use aws_lc_rs::digest::{SHA256, digest};
use serde_json::Value;

use crate::Config;
use crate::schema::{Describe, Field, Shape};

impl Config {
    /// A digest of each section, the same on all members that are configured alike. It leaves out the options that are
    /// declared `member_specific`. Of a path, it includes only whether it is set, because each machine has its own files.
    pub fn digests(&self) -> BTreeMap<String, String> {
        // Leave out the hosts that are stored in the database, because members load them at different times.
        let (file_config, _) = self.clone().with_stored_hosts(&[]);
        let mut tree = serde_json::to_value(file_config).unwrap_or_default();
        remove_member_specific(&mut tree, &Config::fields());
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

/// Removes the options that may differ between members from a section, or from each entry in a list of sections.
fn remove_member_specific(tree: &mut Value, fields: &[Field]) {
    match tree {
        Value::Array(entries) => {
            for entry in entries {
                remove_member_specific(entry, fields);
            }
        }
        Value::Object(section) => {
            for field in fields {
                if field.rules.is_member_specific {
                    section.remove(field.name);
                } else if let Some(value) = section.get_mut(field.name) {
                    match field.shape {
                        Shape::Path => *value = (!value.is_null()).into(),
                        _ => remove_member_specific(value, field.shape.fields()),
                    }
                }
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::{Level, Secret};

    #[test]
    fn per_member_keys_do_not_affect_digests() {
        let mut one = Config::default();
        one.acme.ca_file = Some(PathBuf::from("/etc/eider/ca.pem"));
        let mut other = one.clone();
        other.data_directory = PathBuf::from("/srv/eider");
        other.acme.ca_file = Some(PathBuf::from("/srv/ca.pem"));
        other.worker_threads = 9;
        other.listeners.health.address = "192.0.2.7".to_owned();
        other.listeners.c2s[0].max_connections = 7;
        other.limits.account_cache_entries = 7;
        other.admin.host_names = vec!["west.example.org".to_owned()];
        other.listeners.c2s[0].address = "192.0.2.7".to_owned();
        other.listeners.http.port = 9_000;
        other.storage.dsn = Some(Secret::new("postgres://eider:hunter2@db"));
        other.cluster.zone = "west".to_owned();
        other.logging.level = Level::Debug;
        assert_eq!(one.digests(), other.digests());
        other.hosts[0].registration = true;
        other.listeners.c2s[0].max_connections_per_address = 7;
        other.tls.client_ca_file = Some(PathBuf::from("/srv/clients.pem"));
        let (one, other) = (one.digests(), other.digests());
        let differs = one.keys().filter(|name| one[*name] != other[*name]);
        assert_eq!(differs.collect::<Vec<_>>(), ["hosts", "listeners", "tls"]);
        assert!(one.len() > 10 && !one.contains_key("cluster"));
    }

    #[test]
    fn every_listener_may_have_its_own_address() {
        let sections = Config::fields();
        let listeners = sections.iter().find(|field| field.name == "listeners");
        for listener in listeners.unwrap().shape.fields() {
            let options = listener.shape.fields();
            let address = options
                .iter()
                .find(|field| field.name == "address")
                .unwrap();
            let may_differ = listener.rules.is_member_specific || address.rules.is_member_specific;
            assert!(may_differ, "listeners.{}", listener.name);
        }
    }
}
