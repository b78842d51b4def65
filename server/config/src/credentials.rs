//! Reads the secrets in lists of sections from credentials that are named after their entry, such as `hooks.crm.secret`.
//!
//! A *credential* is a file in the directory that systemd passes to a service as `CREDENTIALS_DIRECTORY`.

use std::path::Path;

use crate::layers::ReadSecret;
use crate::{Config, Host, Problem, Secret};

impl Config {
    /// Fills the secrets that are not set otherwise. A file that cannot be read counts as missing, except for a declared entry,
    /// which must not be applied without its secret. Those files are returned as problems.
    pub(crate) fn read_named_credentials(
        &mut self,
        directory: &Path,
        read: ReadSecret,
    ) -> Vec<Problem> {
        let try_fill = |name: String, secret: &mut Option<Secret>| {
            let file = directory.join(&name);
            if secret.is_none() && file.exists() {
                let text = read(&file).map_err(|what| Problem {
                    place: format!("credentials in {}", directory.display()),
                    key: name,
                    value: String::new(),
                    what,
                })?;
                *secret = Some(Secret::new(text.trim_end()));
            }
            Ok::<_, Problem>(())
        };
        let fill = |name: String, secret: &mut Option<Secret>| drop(try_fill(name, secret));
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

        let mut declared = Vec::new();
        for one in &mut self.accounts {
            declared.push((format!("accounts.{}.password", one.name), &mut one.password));
        }
        for one in &mut self.rooms {
            declared.push((format!("rooms.{}.password", one.name), &mut one.password));
        }
        for one in &mut self.tokens {
            declared.push((format!("tokens.{}.secret", one.name), &mut one.secret));
        }
        let filled = declared
            .into_iter()
            .map(|(name, secret)| try_fill(name, secret));
        filled.filter_map(Result::err).collect()
    }
}
