//! Reads the secrets in lists of sections from credentials that are named after their entry, such as `hooks.crm.secret`.
//!
//! A *credential* is a file in the directory that systemd passes to a service as `CREDENTIALS_DIRECTORY`.

use std::path::Path;

use crate::layers::ReadSecret;
use crate::{Config, Host, Secret};

impl Config {
    /// Fills the secrets that are not set otherwise. A file that cannot be read counts as missing.
    pub(crate) fn read_named_credentials(&mut self, directory: &Path, read: ReadSecret) {
        let fill = |name: String, secret: &mut Option<Secret>| {
            let file = directory.join(name);
            if secret.is_none() && file.exists() {
                *secret = read(&file).ok().map(|text| Secret::new(text.trim_end()));
            }
        };
        for component in &mut self.components {
            fill(
                format!("components.{}.secret", component.name),
                &mut component.secret,
            );
        }
        for archive in &mut self.storage.archives {
            fill(
                format!("storage.archives.{}.dsn", archive.name),
                &mut archive.dsn,
            );
        }
        for hook in &mut self.hooks {
            fill(format!("hooks.{}.secret", hook.name), &mut hook.secret);
        }
        for service in &mut self.push.services {
            let name = format!("push.services.{}.key", service.name());
            fill(name, &mut service.key);
        }
        for Host { name, source, .. } in &mut self.hosts {
            for (key, secret) in [
                ("ldap.bind_password", &mut source.ldap.bind_password),
                ("ldap.client_key", &mut source.ldap.client_key),
                ("sql.dsn", &mut source.sql.dsn),
                ("http.lookup_token", &mut source.http.lookup_token),
                ("oidc.client_secret", &mut source.oidc.client_secret),
                ("jwt.secret", &mut source.jwt.secret),
                ("jwt.keys", &mut source.jwt.keys),
            ] {
                fill(format!("hosts.{name}.source.{key}"), secret);
            }
        }
    }
}
