//! Finds the domains of the hosts that have `keep_together`. A cluster divides accounts, rooms and pubsub nodes into slots, and
//! assigns each slot to one member. Everything on such a host shares one slot, and so is served by one member.
//!
//! All members must compute the same slots. The option is therefore read only from the host's row in the database, even if the
//! host is not served, is invalid, or is also defined in the configuration file. `admin/src/hosts/together.rs` prevents changes
//! to that part of the row while any member serves the host.

use std::collections::HashMap;

use eider_storage::StoredHost;

use crate::{Config, Host, HostOptions};

/// The option's key.
pub const KEEP_TOGETHER: &str = "keep_together";

/// The domains of a host and of its group chat and pubsub services, or `None` if its stored options lack `keep_together`.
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
    /// Whether all accounts, rooms and nodes of this host share one slot.
    pub fn keeps_together(&self, host: &str) -> bool {
        self.kept_together.get(host).is_some_and(|of| of == host)
    }

    /// Fills `kept_together` from the stored hosts. Skips any domain that `owners` assigns to another host or a component.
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
            paused_admins: Vec::new(),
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
