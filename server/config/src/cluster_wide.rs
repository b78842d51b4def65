//! Computes a digest of each section that should be the same on all members, so that `eider check` can report differences.

use std::collections::BTreeMap;

use aws_lc_rs::digest::{SHA256, digest};
use serde_json::Value;

use crate::Config;
use crate::schema::{Describe, Field};

impl Config {
    /// A digest of each section, the same on all members that are configured alike. It leaves out the options that are
    /// declared `member_specific`.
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
                    remove_member_specific(value, field.shape.fields());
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
}
