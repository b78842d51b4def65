//! The hosts that have `keep_together`, and the domains whose names therefore share one slot in a cluster.
//!
//! All members must agree on a name's slot. It therefore comes only from a host's row in the database, whatever its state,
//! even if it is invalid or the configuration file defines the host too. `admin/src/hosts/together.rs` keeps that part of the row
//! from changing while any member serves the host.

use std::collections::HashMap;

use eider_storage::StoredHost;

use crate::{Config, Host, HostOptions};

/// The option's key.
pub const KEEP_TOGETHER: &str = "keep_together";

/// If these stored options keep the host together: its domain, and those of its rooms and its pubsub service.
pub fn domains_kept_together(name: &str, options: &str) -> Option<[String; 3]> {
    let options: HostOptions = serde_json::from_str(options).ok()?;
    if !options.get(KEEP_TOGETHER)?.as_bool()? {
        return None;
    }
    let service = |key: &str, default: &str| {
        let label = options.get(key).and_then(|label| label.as_str());
        format!("{}.{name}", label.unwrap_or(default))
    };
    let defaults = Host::default();
    Some([
        name.to_owned(),
        service("rooms.label", &defaults.rooms.label),
        service("pubsub.label", &defaults.pubsub.label),
    ])
}

impl Config {
    /// Whether all names of this host share one slot.
    pub fn keeps_together(&self, host: &str) -> bool {
        self.kept_together.get(host).is_some_and(|of| of == host)
    }

    /// Sets `kept_together`. `owners` has the domains in use: a row has no say about those of another host.
    pub(crate) fn note_kept_together(
        &mut self,
        rows: &[StoredHost],
        owners: &HashMap<String, String>,
    ) {
        self.kept_together.clear();
        for row in rows {
            let domains = domains_kept_together(&row.name, &row.options);
            for domain in domains.into_iter().flatten() {
                if owners.get(&domain).is_none_or(|owner| *owner == row.name) {
                    self.kept_together.insert(domain, row.name.clone());
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use eider_storage::StoredHostState::{self, Erasing, Removed, Served};

    use super::*;
    use crate::load::from_text;

    const TOGETHER: &str = r#"{"keep_together":true,"rooms.label":"muc"}"#;

    fn domains(file: &str, state: StoredHostState, options: &str) -> Vec<String> {
        let row = StoredHost {
            name: "a.example".to_owned(),
            state,
            options: options.to_owned(),
        };
        let config = from_text("eider.toml".as_ref(), file).unwrap();
        let (config, _) = config.with_stored_hosts(&[row]);
        config.kept_together.into_keys().collect()
    }

    #[test]
    fn only_the_row_decides() {
        let all = ["a.example", "muc.a.example", "pubsub.a.example"];
        let invalid = TOGETHER.replace('}', r#","unknown":1}"#);
        for file in ["", "hosts = [{ name = 'a.example' }]"] {
            for state in [Served, Removed, Erasing] {
                assert_eq!(domains(file, state, TOGETHER), all);
                assert_eq!(domains(file, state, &invalid), all);
                assert!(domains(file, state, r#"{"keep_together":false}"#).is_empty());
            }
        }
    }

    #[test]
    fn a_row_does_not_move_another_host() {
        let file = "hosts = [{ name = 'muc.a.example' }]";
        let own = ["a.example", "pubsub.a.example"];
        assert_eq!(domains(file, Removed, TOGETHER), own);
    }
}
