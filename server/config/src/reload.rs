//! Compares two configurations on reload, and separates the changes that apply at once from those that need a restart.

mod credentials;

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use crate::schema::{Describe, Field, Shape};
use crate::{
    C2sListener, ComponentListener, Config, ListenerOptions, S2sListener, Secret, WebListener,
};

impl Config {
    /// This configuration, with the options that need a restart taken from `running`.
    pub fn with_startup_options(mut self, running: &Config) -> Config {
        self.keep_startup_options(running);
        // A reload can rotate the join secret, but cannot turn a single server into a member, or the reverse.
        if self.cluster.is_on() != running.cluster.is_on() {
            self.cluster
                .join_secret
                .clone_from(&running.cluster.join_secret);
        }
        let open = &running.listeners;
        let new = &mut self.listeners;
        new.c2s = open_listeners(&open.c2s, &new.c2s, C2sListener::accepting);
        new.web = open_listeners(&open.web, &new.web, WebListener::accepting);
        new.s2s = open_listeners(&open.s2s, &new.s2s, S2sListener::accepting);
        new.component = open_listeners(
            &open.component,
            &new.component,
            ComponentListener::accepting,
        );
        self
    }
}

/// Applies the reloaded limits in `new` to the listeners that are `open`. No listener is added, removed or reordered.
fn open_listeners<L: Describe + Clone>(
    open: &[L],
    new: &[L],
    accepting: fn(&L) -> ListenerOptions,
) -> Vec<L> {
    let names = listener_names(new.iter().map(accepting));
    let follow = |(name, open): (String, &L)| {
        let same = names.iter().position(|other| *other == name);
        let mut reloaded = same.map_or(open, |at| &new[at]).clone();
        reloaded.keep_startup_options(open);
        reloaded
    };
    listener_names(open.iter().map(accepting))
        .into_iter()
        .zip(open)
        .map(follow)
        .collect()
}

/// Identifies each listener by address and port. Those with port 0 are numbered.
fn listener_names(listeners: impl Iterator<Item = ListenerOptions>) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    for listener in listeners {
        let name = format!("{}:{}", listener.address, listener.port);
        let earlier = names
            .iter()
            .filter(|other| other.starts_with(&name))
            .count();
        names.push(match (listener.port, earlier) {
            (0, 1..) => format!("{name}#{earlier}"),
            _ => name,
        });
    }
    names
}

/// The options that a reload changes, by their dotted keys.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Changes {
    /// Keys whose new value takes effect at once.
    pub applied: Vec<String>,
    /// Keys whose new value takes effect after a restart.
    pub restart: Vec<String>,
    /// Keys of credentials that differ from those at the start, and that the server reads again by itself.
    pub reread: Vec<String>,
}

impl Changes {
    /// Compares two configurations key by key. A list counts as one key, but listeners are compared individually.
    pub fn between(old: &Config, new: &Config) -> Self {
        let mut keys = BTreeSet::new();
        compare("", &tree(old), &tree(new), &mut keys);
        // All secrets serialise alike, so they are compared separately.
        for ((key, old), (_, new)) in secrets(old).into_iter().zip(secrets(new)) {
            if old != new {
                keys.insert(key.to_owned());
            }
        }
        // These lists contain secrets too, whose changes the serialised trees do not show.
        let mut hosts = old.hosts.iter().zip(&new.hosts);
        if hosts.any(|(old, new)| old.source != new.source) {
            keys.insert("hosts".to_owned());
        }
        if old.components != new.components {
            keys.insert("components".to_owned());
        }
        if old.push.services != new.push.services {
            keys.insert("push.services".to_owned());
        }
        if old.storage.archives != new.storage.archives {
            keys.insert("storage.archives".to_owned());
        }
        if old.hooks != new.hooks {
            keys.insert("hooks".to_owned());
        }
        for (key, differs) in [
            ("accounts", old.accounts != new.accounts),
            ("rooms", old.rooms != new.rooms),
            ("tokens", old.tokens != new.tokens),
        ] {
            if differs {
                keys.insert(key.to_owned());
            }
        }
        let fields = Config::fields();
        let (reread, keys): (Vec<_>, Vec<_>) = keys
            .into_iter()
            .partition(|key| credentials::is_reread(key, old, new));
        let changes_mode = old.cluster.is_on() != new.cluster.is_on();
        let (restart, applied) = keys.into_iter().partition(|key| {
            needs_restart(key, &fields) || (changes_mode && key == "cluster.join_secret")
        });
        Self {
            applied,
            restart,
            reread,
        }
    }

    /// Whether nothing changed that needs a reload or a restart.
    pub fn is_empty(&self) -> bool {
        self.applied.is_empty() && self.restart.is_empty()
    }
}

/// Every secret, by its key.
fn secrets(config: &Config) -> [(&'static str, &Option<Secret>); 11] {
    let (storage, bucket) = (&config.storage, &config.uploads.bucket);
    let external = &config.acme.external_account_key;
    [
        ("storage.dsn", &storage.dsn),
        ("storage.password", &storage.password),
        ("storage.reader_dsn", &storage.reader_dsn),
        ("first_account.password", &config.first_account.password),
        ("cluster.join_secret", &config.cluster.join_secret),
        ("acme.external_account_key", external),
        ("uploads.bucket.access_key", &bucket.access_key),
        ("uploads.bucket.secret_key", &bucket.secret_key),
        ("backup.bucket.access_key", &config.backup.bucket.access_key),
        ("backup.bucket.secret_key", &config.backup.bucket.secret_key),
        ("calls.secret", &config.calls.secret),
    ]
}

/// Converts a configuration to a JSON tree in which listeners are keyed by address and port, so that their order is irrelevant.
fn tree(config: &Config) -> Value {
    let mut tree = serde_json::to_value(config).unwrap_or_default();
    let listeners = &config.listeners;
    let (c2s, web) = (listeners.c2s.iter(), listeners.web.iter());
    let (s2s, component) = (listeners.s2s.iter(), listeners.component.iter());
    let component = component.map(ComponentListener::accepting);
    for (kind, names) in [
        ("c2s", listener_names(c2s.map(C2sListener::accepting))),
        ("web", listener_names(web.map(WebListener::accepting))),
        ("s2s", listener_names(s2s.map(S2sListener::accepting))),
        ("component", listener_names(component)),
    ] {
        if let Value::Array(listeners) = tree["listeners"][kind].take() {
            let named: Map<String, Value> = names.into_iter().zip(listeners).collect();
            tree["listeners"][kind] = Value::Object(named);
        }
    }
    tree
}

/// Whether a change of this key takes effect only after a restart. The key starts with one of `fields`.
fn needs_restart(key: &str, fields: &[Field]) -> bool {
    let (name, rest) = key.split_once('.').unwrap_or((key, ""));
    let Some(field) = fields.iter().find(|field| field.name == name) else {
        return false;
    };
    match &field.shape {
        _ if field.rules.needs_restart => true,
        Shape::Table(below) => needs_restart(rest, below),
        // Only listeners have keys within a list. `ADDRESS:PORT` without an option is a listener that was added or removed.
        Shape::Tables(below) if !rest.is_empty() => {
            let last = rest.rsplit('.').next().unwrap_or(rest);
            let option = below.iter().find(|field| field.name == last);
            option.is_none_or(|option| option.rules.needs_restart)
        }
        _ => false,
    }
}

fn compare(key: &str, old: &Value, new: &Value, keys: &mut BTreeSet<String>) {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            for name in old.keys().chain(new.keys()) {
                let key = if key.is_empty() {
                    name.clone()
                } else {
                    format!("{key}.{name}")
                };
                let null = Value::Null;
                compare(
                    &key,
                    old.get(name).unwrap_or(&null),
                    new.get(name).unwrap_or(&null),
                    keys,
                );
            }
        }
        (old, new) if old != new => {
            keys.insert(key.to_owned());
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_split_into_applied_and_restart() {
        let old = Config::default();
        assert!(Changes::between(&old, &old).is_empty());
        let mut new = old.clone();
        new.hosts.push(crate::Host::named("example.org"));
        new.logging.level = crate::Level::Debug;
        new.listeners.http.port = 9000;
        new.storage.dsn = Some(Secret::new("postgres://a"));
        let changes = Changes::between(&old, &new);
        assert_eq!(changes.applied, ["hosts", "logging.level"]);
        assert_eq!(changes.restart, ["listeners.http.port", "storage.dsn"]);
        let mut newer = new.clone();
        newer.storage.dsn = Some(Secret::new("postgres://b"));
        assert_eq!(Changes::between(&new, &newer).restart, ["storage.dsn"]);
    }

    #[test]
    fn a_reload_changes_only_the_limits_of_a_listener() {
        let old = Config::default();
        let mut new = old.clone();
        new.listeners.c2s.reverse();
        new.listeners.c2s[1].max_connections = 7;
        new.listeners.c2s[0].tls = crate::TlsMode::Starttls;
        new.listeners.c2s.push(C2sListener {
            port: 5269,
            ..C2sListener::default()
        });
        let changes = Changes::between(&old, &new);
        assert_eq!(changes.applied, ["listeners.c2s.*:5222.max_connections"]);
        let restart = ["listeners.c2s.*:5223.tls", "listeners.c2s.*:5269"];
        assert_eq!(changes.restart, restart);
        let followed = new.clone().with_startup_options(&old);
        assert_eq!(Changes::between(&followed, &new).restart, restart);
        assert_eq!(Changes::between(&old, &followed).applied, changes.applied);
        assert!(Changes::between(&old, &followed).restart.is_empty());
    }

    /// For each number, boolean or string option, adds to `changed` a configuration in which only that option differs.
    fn changed_keys(tree: &Value, pointer: &str, changed: &mut Vec<Config>) {
        let Value::Object(section) = tree.pointer(pointer).unwrap() else {
            return;
        };
        for (name, value) in section {
            let pointer = format!("{pointer}/{name}");
            let mut other = tree.clone();
            *other.pointer_mut(&pointer).unwrap() = match value {
                Value::Bool(on) => Value::Bool(!on),
                Value::Number(number) => (number.as_u64().unwrap() + 1).into(),
                Value::String(_) if name == "format" => "json".into(),
                Value::String(_) if name == "min_version" => "1.3".into(),
                Value::String(_) => "other".into(),
                Value::Null => "other".into(),
                Value::Object(_) => {
                    changed_keys(tree, &pointer, changed);
                    continue;
                }
                Value::Array(_) => continue,
            };
            let other = figment::value::Value::serialize(other).unwrap();
            changed.extend(other.deserialize::<Config>());
        }
    }

    #[test]
    fn options_that_need_a_restart_keep_their_old_values() {
        let old = Config::default();
        let mut changed = Vec::new();
        changed_keys(&serde_json::to_value(&old).unwrap(), "", &mut changed);
        let (mut applied, mut waiting) = (0, 0);
        for new in changed {
            let reported = Changes::between(&old, &new);
            let done = Changes::between(&old, &new.with_startup_options(&old));
            assert_eq!(done.applied, reported.applied);
            assert!(done.restart.is_empty(), "{:?}", reported.restart);
            applied += reported.applied.len();
            waiting += reported.restart.len();
        }
        assert!(applied > 60 && waiting > 15, "{applied}, {waiting}");
    }

    #[test]
    fn every_secret_is_compared() {
        let config = Config::default();
        let mut compared: Vec<_> = secrets(&config).map(|(key, _)| key.to_owned()).into();
        let mut all = crate::secret_keys();
        compared.sort();
        all.sort();
        assert_eq!(compared, all);
    }
}
