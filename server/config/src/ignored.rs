//! Settings that are valid but have no effect, because they depend on another setting.
//!
//! These are warnings and not errors: such configurations have been accepted before, and must keep working.

use std::fmt;

use crate::{Changes, Config, Engine, Feature, Proof, PubsubService, RoomService};

/// A setting that differs from its default and has no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ignored {
    /// Its key, for example `storage.dsn`.
    pub key: String,
    /// The missing condition.
    pub reason: &'static str,
}

impl fmt::Display for Ignored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} has no effect, because {}", self.key, self.reason)
    }
}

/// Keys that have an effect only under a condition.
struct Dependency {
    /// Serialised keys, separated by spaces. A key that ends with a dot stands for its whole section.
    keys: &'static str,
    is_met: fn(&Config) -> bool,
    reason: &'static str,
}

/// The first unmet dependency of a key is reported.
const DEPENDENCIES: &[Dependency] = &[
    Dependency {
        keys: "storage.dsn storage.password storage.standby storage.reader_dsn storage.reader_staleness_ms \
               storage.console_connections",
        is_met: |config| config.storage.engine == Engine::Postgres,
        reason: "storage.engine is \"sqlite\" and not \"postgres\"",
    },
    Dependency {
        keys: "login.websocket_channel_binding",
        is_met: |config| config.login.channel_binding,
        reason: "login.channel_binding is false",
    },
    Dependency {
        keys: "storage.move_after_days storage.move_grace_hours",
        is_met: |config| !config.storage.archives.is_empty(),
        reason: "storage.archives is empty",
    },
    Dependency {
        keys: "storage.reader_staleness_ms",
        is_met: |config| config.storage.reader_dsn.is_some(),
        reason: "storage.reader_dsn is not set",
    },
    Dependency {
        // Not `address` and `zone`: they describe the machine, and the Helm chart sets them for single servers too.
        keys: "cluster.port cluster.members cluster.dns cluster.members_file cluster.members_command cluster.spread \
               cluster.settle_seconds cluster.mirrors cluster.client_address cluster.redirect cluster.cloud_provider \
               cluster.listen_address cluster.failure_timeout_seconds cluster.auto_recover",
        is_met: |config| config.cluster.is_on(),
        reason: "cluster.join_secret is not set",
    },
    Dependency {
        keys: "cluster.auto_recover_seconds",
        is_met: |config| config.cluster.auto_recover,
        reason: "cluster.auto_recover is not true",
    },
    Dependency {
        keys: "cluster.autoscaling_group cluster.leave_seconds",
        is_met: |config| config.cluster.cloud_provider.is_some(),
        reason: "cluster.cloud_provider is not set",
    },
    Dependency {
        keys: "acme.",
        is_met: |config| config.acme.agree_terms,
        reason: "acme.agree_terms is not true",
    },
    Dependency {
        keys: "acme.dns acme.dns_zone acme.dns_command",
        is_met: |config| config.acme.challenge() == Proof::Dns01,
        reason: "acme.challenge is not \"dns-01\"",
    },
    Dependency {
        keys: "acme.dns_command",
        is_met: |config| config.acme.dns.is_none(),
        reason: "acme.dns takes precedence",
    },
    Dependency {
        keys: "web. uploads.",
        is_met: |config| !config.listeners.web.is_empty(),
        reason: "listeners.web is empty",
    },
    Dependency {
        keys: "web.classic_chat web.omemo_directory",
        is_met: |config| config.web.chat_directory.is_none(),
        reason: "web.chat_directory replaces the built-in client",
    },
    Dependency {
        keys: "uploads.bucket.",
        is_met: |config| config.uploads.bucket.name.is_some(),
        reason: "uploads.bucket.name is not set",
    },
    Dependency {
        keys: "backup.bucket.",
        is_met: |config| config.backup.bucket.name.is_some(),
        reason: "backup.bucket.name is not set",
    },
    Dependency {
        keys: "backup.keep backup.hour backup.uploads",
        is_met: |config| config.backup_place().is_some(),
        reason: "PostgreSQL is backed up only with backup.directory or backup.bucket.name",
    },
    Dependency {
        keys: "uploads.",
        is_met: |config| config.upload_place().is_some(),
        reason: "a cluster needs uploads.directory or uploads.bucket.name",
    },
    Dependency {
        keys: "federation.domains federation.rules federation.networks federation.name_server federation.ca_file",
        is_met: |config| config.federation.enabled,
        reason: "federation.enabled is false",
    },
    Dependency {
        keys: "calls.",
        is_met: |config| config.calls.is_on(),
        reason: "calls.enabled is not true",
    },
    Dependency {
        keys: "calls.address calls.name calls.public_addresses calls.first_relay_port calls.last_relay_port \
               calls.allowed_networks calls.allocations calls.allocations_per_account calls.bytes_per_second \
               calls.bytes_per_second_per_account",
        is_met: |config| config.calls.enabled,
        reason: "calls.external_server replaces the built-in server",
    },
    Dependency {
        keys: "file_proxy.",
        is_met: |config| config.file_proxy.enabled,
        reason: "file_proxy.enabled is not true",
    },
    Dependency {
        keys: "tls.client_ca_file",
        is_met: |config| config.hosts.iter().any(|host| host.external),
        reason: "no host has external = true",
    },
    Dependency {
        keys: "registration.accounts_per_address_per_hour registration.accounts_per_hour",
        is_met: |config| config.hosts.iter().any(|host| host.registration),
        reason: "no host has registration = true",
    },
    Dependency {
        keys: "registration.reserved registration.instructions",
        is_met: |config| {
            let mut hosts = config.hosts.iter();
            hosts.any(|host| host.registration || host.invitations != crate::Inviters::Off)
        },
        reason: "no host has registration = true or accepts invitations",
    },
    Dependency {
        keys: "listeners.plain.address listeners.plain.port",
        is_met: Config::listens_plain,
        reason: "listeners.plain.enabled is not true",
    },
    Dependency {
        keys: "listeners.health.",
        is_met: |config| config.listeners.health.enabled,
        reason: "listeners.health.enabled is not true",
    },
    Dependency {
        keys: "listeners.http.address listeners.http.port",
        is_met: |config| config.listeners.http.enabled,
        reason: "listeners.http.enabled is false",
    },
];

impl Dependency {
    fn covers(&self, key: &str) -> bool {
        let mut keys = self.keys.split_whitespace();
        keys.any(|own| own == key || (own.ends_with('.') && key.starts_with(own)))
    }
}

impl Config {
    /// The warnings about a valid configuration, for the log and the terminal.
    pub fn warnings(&self) -> Vec<String> {
        let ignored = self.ignored().into_iter().map(|one| one.to_string());
        ignored.chain(self.dsn_warnings()).collect()
    }

    /// All settings that have no effect.
    pub fn ignored(&self) -> Vec<Ignored> {
        // Comparing with the defaults lists the keys that are set. It does not matter which of them need a restart.
        let set = Changes::between(&Config::default(), self);
        let set = set.restart.into_iter().chain(set.applied);
        let unmet = set.filter_map(|key| {
            let mut all = DEPENDENCIES.iter();
            let reason = all
                .find(|one| one.covers(&key) && !(one.is_met)(self))?
                .reason;
            Some(Ignored { key, reason })
        });
        let overridden = self.overridden_secrets.iter().map(|key| Ignored {
            key: key.clone(),
            reason: "the same option with _file is also set, and takes precedence",
        });
        let all = unmet.chain(overridden).chain(self.ignored_in_lists());
        all.collect()
    }

    /// The settings of hosts and web listeners that have no effect.
    fn ignored_in_lists(&self) -> Vec<Ignored> {
        let mut found = Vec::new();
        for (i, host) in self.hosts.iter().enumerate() {
            let mut note = |is_ignored: bool, key: &str, reason| {
                let key = format!("hosts.{i}.{key}");
                found.extend(is_ignored.then_some(Ignored { key, reason }));
            };
            let off = "the feature is in the host's features_off";
            note(
                host.rooms != RoomService::default() && !host.has(Feature::Rooms),
                "rooms",
                off,
            );
            note(
                host.pubsub != PubsubService::default() && !host.has(Feature::Pubsub),
                "pubsub",
                off,
            );
            note(
                host.registration && !host.has(Feature::Registration),
                "registration",
                off,
            );
            let closed = "the host has registration = false";
            note(
                host.registration_captcha && !host.registration,
                "registration_captcha",
                closed,
            );
            note(
                host.registration_approval && !host.registration,
                "registration_approval",
                closed,
            );
            let no_files = host.upload_address.is_some() && !self.takes_uploads(host);
            note(no_files, "upload_address", "the host accepts no uploads");
            let no_guests = !host.anonymous_domains.is_empty() && !host.anonymous;
            note(
                no_guests,
                "anonymous_domains",
                "the host does not have anonymous = true",
            );
            let no_ca = host.external && self.tls.client_ca_file.is_none();
            note(no_ca, "external", "tls.client_ca_file is not set");
        }
        for (i, listener) in self.listeners.web.iter().enumerate() {
            if listener.http_proxy_header.is_some() && listener.http_proxy_networks.is_empty() {
                found.push(Ignored {
                    key: format!("listeners.web.{i}.http_proxy_header"),
                    reason: "the listener has no http_proxy_networks",
                });
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::from_text;

    #[test]
    fn settings_without_their_condition_are_reported() {
        let dsn = "storage.dsn = 'postgres://db/eider'";
        let cases: [(&str, &[&str]); 8] = [
            ("", &[]),
            (
                &format!("{dsn}\nstorage.engine = 'sqlite'"),
                &["storage.dsn"],
            ),
            (&format!("{dsn}\nstorage.engine = 'postgres'"), &[]),
            ("cluster.dns = 'members.example'", &["cluster.dns"]),
            ("acme.contact = ['mailto:a@b.example']", &["acme.contact"]),
            ("uploads.bucket.region = 'eu'", &["uploads.bucket.region"]),
            (
                "hosts = [{ name = 'a.example', external = true }]",
                &["hosts.0.external"],
            ),
            (
                "listeners.web = [{ http_proxy_header = 'Forwarded' }]",
                &["listeners.web.0.http_proxy_header"],
            ),
        ];
        for (text, keys) in cases {
            let config = from_text("eider.toml".as_ref(), text).unwrap();
            let found: Vec<_> = config.ignored().into_iter().map(|one| one.key).collect();
            assert_eq!(found, keys, "{text}");
        }
    }

    #[test]
    fn a_secret_beside_its_file_is_reported() {
        let file = std::env::temp_dir().join(format!("eider-dsn-{}", std::process::id()));
        std::fs::write(&file, "postgres://file/eider").unwrap();
        let text = format!("[storage]\nengine = 'postgres'\ndsn_file = {file:?}\n");
        let alone = from_text("eider.toml".as_ref(), &text).unwrap();
        let text = text + "dsn = 'postgres://direct/eider'";
        let both = from_text("eider.toml".as_ref(), &text).unwrap();
        std::fs::remove_file(file).unwrap();

        assert_eq!(alone.ignored(), []);
        assert_eq!(both.storage.dsn, alone.storage.dsn);
        let found: Vec<_> = both.ignored().into_iter().map(|one| one.key).collect();
        assert_eq!(found, ["storage.dsn"]);
    }

    #[test]
    fn dependencies_name_keys_that_exist() {
        let tree = serde_json::to_value(Config::default()).unwrap();
        for key in DEPENDENCIES
            .iter()
            .flat_map(|one| one.keys.split_whitespace())
        {
            let path = format!("/{}", key.trim_end_matches('.').replace('.', "/"));
            assert!(tree.pointer(&path).is_some(), "{key}");
        }
    }
}
