//! Converts between a [`Host`] and its options by dotted key, and merges the hosts of the database into a configuration.
//!
//! A *stored host* is one that was added at run time, for example with `eider host add`. Its row in the database has its name,
//! its state and its options as JSON.

use std::collections::{BTreeMap, HashMap};

use eider_base::text::is_printable;
use eider_storage::{StoredHost, StoredHostState};
use serde_json::Value;

use crate::layers::{host_options, join};
use crate::schema::{Describe, Field, Shape};
use crate::{Config, Host, Problem, validate};

const KEY_BYTES_MAX: usize = 64;

/// Options of one host by dotted key, for example `rooms.occupants`.
pub type HostOptions = BTreeMap<String, Value>;

/// Why stored hosts are not served, by name.
pub type HostProblems = BTreeMap<String, String>;

/// The schema of a host, limited to what may be stored. Paths and secrets are left out, because whoever can store a host must
/// not be able to name the server's files.
fn storable_fields() -> Vec<Field> {
    fn restrict(fields: &mut Vec<Field>) {
        fields.retain_mut(|field| match &mut field.shape {
            Shape::Table(below) => {
                restrict(below);
                true
            }
            Shape::List(of) => matches!(**of, Shape::Text | Shape::Choice(_)),
            Shape::Switch | Shape::Number(_) | Shape::Text | Shape::Choice(_) => true,
            _ => false,
        });
    }
    let hosts = Config::fields()
        .into_iter()
        .find(|field| field.name == "hosts");
    let Some(Shape::Tables(mut fields)) = hosts.map(|field| field.shape) else {
        return Vec::new();
    };
    // An account source could run programs and connect to any address, so only the file may configure one.
    fields.retain(|field| !matches!(field.name, "name" | "source"));
    restrict(&mut fields);
    fields
}

static FIELDS: std::sync::LazyLock<Vec<Field>> = std::sync::LazyLock::new(storable_fields);

fn flatten(prefix: &str, section: &Value, fields: &[Field], options: &mut HostOptions) {
    for field in fields {
        let (key, value) = (join(prefix, field.name), &section[field.name]);
        match &field.shape {
            Shape::Table(below) => flatten(&key, value, below, options),
            _ => drop(options.insert(key, value.clone())),
        }
    }
}

/// Some options are sent to clients, and XML cannot carry these characters.
fn has_control_character(value: &Value) -> bool {
    match value {
        Value::String(text) => !text.chars().all(is_printable),
        Value::Array(items) => items.iter().any(has_control_character),
        _ => false,
    }
}

fn describe(problems: &[Problem]) -> String {
    let lines = problems.iter().map(Problem::to_string);
    let lines: Vec<_> = lines.map(|line| line.replacen("hosts.0.", "", 1)).collect();
    lines.join("; ")
}

impl Host {
    /// Builds a stored host. Values are converted as in the configuration file, and null stands for the default.
    ///
    /// # Errors
    /// The unknown keys and the values of the wrong type.
    pub fn from_options(name: &str, options: &HostOptions) -> Result<Self, String> {
        // Each part of a key becomes a level of a tree that is walked recursively.
        if options.keys().any(|key| key.len() > KEY_BYTES_MAX) {
            return Err(format!(
                "the key of an option has at most {KEY_BYTES_MAX} bytes"
            ));
        }
        let set = options.iter().filter(|(_, value)| !value.is_null());
        let pairs = set.map(|(key, value)| match value {
            Value::String(text) => (key.clone(), text.clone()),
            other => (key.clone(), other.to_string()),
        });
        let layer = host_options(pairs, &FIELDS);
        if !layer.problems.is_empty() {
            return Err(describe(&layer.problems));
        }
        let values = figment::value::Value::from(layer.values);
        let mut host: Self = values
            .deserialize()
            .map_err(|error| error.kind.to_string())?;
        // Permissions are checked per key, so an option must not be set through its whole section.
        let known = host.options();
        if let Some(key) = options.keys().find(|key| !known.contains_key(*key)) {
            return Err(format!(
                "{key} is not the key of a single option; `eider host show --all` lists them"
            ));
        }
        if let Some((key, _)) = known.iter().find(|(_, value)| has_control_character(value)) {
            return Err(format!("{key} must not contain control characters"));
        }
        (host.name, host.is_stored) = (name.to_owned(), true);
        host.normalise();
        Ok(host)
    }

    /// Builds a host from its row, without its paused administrators.
    ///
    /// # Errors
    /// What is wrong with the stored options.
    pub fn from_row(row: &StoredHost) -> Result<Self, String> {
        let options = serde_json::from_str(&row.options);
        let options =
            options.map_err(|error| format!("its options are not valid JSON: {error}"))?;
        let mut host = Self::from_options(&row.name, &options)?;
        host.admins
            .retain(|admin| !row.paused_admins.contains(admin));
        Ok(host)
    }

    /// All its options, including defaults.
    pub fn options(&self) -> HostOptions {
        let mut options = HostOptions::new();
        let tree = serde_json::to_value(self).unwrap_or_default();
        flatten("", &tree, &FIELDS, &mut options);
        options
    }
}

impl Config {
    /// Replaces the stored hosts of this configuration. They follow the file's hosts, and the file wins if it has the same name.
    /// A row that is invalid, or needs a domain that is in use, is left out and reported.
    pub fn with_stored_hosts(mut self, rows: &[StoredHost]) -> (Self, HostProblems) {
        self.hosts.retain(|host| !host.is_stored);
        let (mut owners, mut problems) = (self.domain_owners(), HostProblems::new());
        for row in rows {
            if row.state != StoredHostState::Served || self.host(&row.name).is_some() {
                continue;
            }
            match self.admit(row, &owners) {
                Ok(host) => {
                    owners.extend(
                        self.domains_of(&host)
                            .map(|domain| (domain, host.name.clone())),
                    );
                    self.hosts.push(host);
                }
                Err(problem) => drop(problems.insert(row.name.clone(), problem)),
            }
        }
        self.note_kept_together(rows, &owners);
        (self, problems)
    }

    fn admit(&self, row: &StoredHost, owners: &HashMap<String, String>) -> Result<Host, String> {
        let host = Host::from_row(row)?;
        let problems = validate::host_problems(self, &host, &FIELDS);
        if !problems.is_empty() {
            return Err(describe(&problems));
        }
        for domain in self.domains_of(&host) {
            if let Some(owner) = owners.get(&domain) {
                return Err(format!("the domain {domain} is in use by {owner}"));
            }
        }
        Ok(host)
    }

    /// The domains of a host and of its enabled services.
    pub fn domains_of(&self, host: &Host) -> impl Iterator<Item = String> + use<> {
        let mut domains = vec![host.name.clone()];
        domains.extend(host.service_domains());
        domains.extend(self.file_proxy_domain(host));
        domains.extend(
            self.takes_uploads(host)
                .then(|| format!("upload.{}", host.name)),
        );
        domains.into_iter()
    }

    /// Each domain that this server serves, with the name of its host, or "the component NAME".
    pub fn domain_owners(&self) -> HashMap<String, String> {
        let mut owners = HashMap::new();
        for host in &self.hosts {
            owners.extend(
                self.domains_of(host)
                    .map(|domain| (domain, host.name.clone())),
            );
        }
        for component in &self.components {
            let owner = format!("the component {}", component.name);
            owners.extend(
                component
                    .names()
                    .map(|name| (name.to_owned(), owner.clone())),
            );
        }
        owners
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::load::from_text;

    fn row(name: &str, options: &str) -> StoredHost {
        StoredHost {
            name: name.to_owned(),
            state: StoredHostState::Served,
            options: options.to_owned(),
            paused_admins: Vec::new(),
        }
    }

    #[test]
    fn options_are_read_like_those_of_the_file() {
        let options = r#"{"admins":"Anna@A.example, bert@a.example","upload_quota_bytes":"1 KiB","rooms.occupants":7,
                          "pubsub.creators":"admins","features_off":["push"],"traffic_class":null}"#;
        let host = Host::from_row(&row("a.example", options)).unwrap();
        let all = host.options();
        assert_eq!(all["admins"], json!(["anna@a.example", "bert@a.example"]));
        assert_eq!(all["upload_quota_bytes"], 1024);
        assert_eq!(all["pubsub.creators"], "admins");
        assert_eq!(host.rooms.occupants, 7);
        assert_eq!(Host::from_options("a.example", &all), Ok(host));
    }

    #[test]
    fn bad_rows_are_left_out_with_their_reason() {
        let file = "hosts = [{ name = 'a.example' }]\ncomponents = [{ name = 'irc.b.example', secret = 's' }]";
        let config = from_text("eider.toml".as_ref(), file).unwrap();
        for (name, options, reason) in [
            ("b.example", "{", "not valid JSON"),
            ("b.example", r#"{"admin":[]}"#, "did you mean \"admins\""),
            ("b.example", r#"{"name":"a.example"}"#, "unknown key"),
            ("b.example", r#"{"source.kind":"http"}"#, "unknown key"),
            (
                "b.example",
                r#"{"rooms":"{occupants = 9}"}"#,
                "single option",
            ),
            ("b.example", r#"{"isolated":7}"#, "true or false"),
            ("b.example", r#"{"admins":"b"}"#, "must be a bare JID"),
            ("b.example", r#"{"traffic_class":"x"}"#, "traffic classes"),
            ("b.example", r#"{"rooms.label":"irc"}"#, "the component"),
            ("b.example", r#"{"contact.admin":["x:\u0001"]}"#, "control"),
            ("conference.a.example", "{}", "in use by a.example"),
            ("b example", "{}", "must be a domain"),
        ] {
            let rows = [row(name, options), row("c.example", "{}")];
            let (merged, problems) = config.clone().with_stored_hosts(&rows);
            assert!(problems[name].contains(reason), "{problems:?}");
            assert!(merged.host(name).is_none() && merged.host("c.example").is_some());
        }
    }

    #[test]
    fn the_file_wins_and_alone_makes_the_digest() {
        let config = Config::default();
        let rows = [
            row("a.example", "{}"),
            row("localhost", r#"{"isolated":true}"#),
        ];
        let (merged, problems) = config.clone().with_stored_hosts(&rows);
        assert_eq!((merged.hosts.len(), problems.len()), (2, 0));
        assert_eq!(merged.hosts[0], config.hosts[0]);
        // Members compare digests to find differences between their configurations. Stored hosts must not affect them.
        assert_eq!(merged.digests(), config.digests());
        assert_eq!(merged.with_stored_hosts(&[]).0, config);
    }
}
