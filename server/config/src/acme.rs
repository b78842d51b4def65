//! The `[acme]` section: automatic certificates from a CA such as Let's Encrypt.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::Config;
use crate::schema::{choice, section};
use crate::secret::Secret;

section! {
    /// Automatic certificates from a CA, using ACME (RFC 8555).
    pub struct Acme {
        /// Set this to `true` to accept the CA's terms of service and enable automatic certificates.
        pub agree_terms: bool = false,
        /// The URL of the CA's ACME directory. The default is Let's Encrypt.
        pub directory_url: String = "https://acme-v02.api.letsencrypt.org/directory".to_owned(),
        /// The certificate profile, if the CA offers several. For example, `shortlived` gets 6-day certificates from Let's
        /// Encrypt.
        pub profile: Option<String> = None,
        /// Contact addresses for the CA, for example `mailto:you@example.org`.
        pub contact: Vec<String> = Vec::new(),
        /// The key ID for external account binding (EAB), if the CA requires an existing account.
        pub external_account: Option<String> = None,
        /// The HMAC key for external account binding, in base64url.
        pub external_account_key: Option<Secret> = None,
        /// A PEM file of CA certificates for verifying the HTTPS connection to `directory_url`, instead of the public CAs.
        pub ca_file: Option<PathBuf> = None,
        /// The challenge with which the CA validates your domains. If unset, it is `dns-01` when `dns_command` or `dns` is
        /// set, and otherwise `http-01`.
        pub challenge: Option<Proof> = None,
        /// A command that creates and deletes the TXT record for `dns-01`: the program, then its arguments. Three arguments
        /// are appended: `set` or `remove`, the record's name and its value. The command should exit once all name servers
        /// have the record. It is killed after 5 minutes.
        pub dns_command: Vec<String> = Vec::new(),
        /// A DNS provider at which the server creates the TXT record itself, instead of running `dns_command`.
        pub dns: Option<DnsService> = None,
        /// The ID of your zone at the `dns` provider.
        pub dns_zone: Option<String> = None,
        /// The IDs of additional zones by their domain, for example `{ "example.net" = "Z0123" }`. A record goes to the zone
        /// with the longest matching domain, or else to `dns_zone`.
        pub dns_zones: BTreeMap<String, String> = BTreeMap::new(),
    }
}

choice! {
    /// The ACME challenge type.
    pub enum Proof {
        /// The CA connects to port 443, which must reach a listener with direct TLS.
        TlsAlpn01 = "tls-alpn-01",
        /// The CA connects to port 80, which must reach `listeners.plain`, or a proxy that forwards
        /// `/.well-known/acme-challenge/` to `listeners.web`.
        Http01 = "http-01",
        /// The CA looks up a TXT record, which `dns_command` or `dns` creates.
        Dns01 = "dns-01",
    }
}

choice! {
    /// A DNS provider.
    pub enum DnsService {
        /// Amazon Route 53, using this machine's AWS credentials.
        Route53 = "route53",
    }
}

impl Acme {
    /// Whether a way to create DNS records for the `dns-01` challenge is configured.
    pub fn has_dns(&self) -> bool {
        self.dns.is_some() || !self.dns_command.is_empty()
    }

    /// The ID of the zone for a record. `None` without a `dns` provider.
    pub fn zone_of(&self, record: &str) -> Option<&str> {
        let default = self.dns_zone.as_deref()?;
        let is_parent = |domain: &str| {
            record.ends_with(&format!(".{}", domain.trim_end_matches('.').to_lowercase()))
        };
        let parents = self
            .dns_zones
            .iter()
            .filter(|(domain, _)| is_parent(domain));
        let closest = parents.max_by_key(|(domain, _)| domain.len());
        Some(closest.map_or(default, |(_, zone)| zone.as_str()))
    }

    /// The challenge type in use.
    pub fn challenge(&self) -> Proof {
        self.challenge.unwrap_or(if self.has_dns() {
            Proof::Dns01
        } else {
            Proof::Http01
        })
    }
}

impl Config {
    /// Whether there is a listener for plain HTTP.
    pub fn listens_plain(&self) -> bool {
        let is_needed = self.acme.agree_terms && self.acme.challenge() == Proof::Http01;
        self.listeners.plain.enabled.unwrap_or(is_needed)
    }
}

/// Validates the section. Each problem is a key, its value, and a message.
pub(crate) fn faults(config: &Config) -> Vec<(&'static str, String, &'static str)> {
    let acme = &config.acme;
    let mut found = Vec::new();
    if !acme.directory_url.starts_with("https://") {
        let what = "must be the URL of an ACME directory, and begin with https://";
        found.push(("acme.directory_url", acme.directory_url.clone(), what));
    }
    for contact in acme.contact.iter().filter(|contact| !contact.contains(':')) {
        let what = "must be a URI, for example mailto:you@example.org";
        found.push(("acme.contact", contact.clone(), what));
    }
    if acme.external_account.is_some() != acme.external_account_key.is_some() {
        let id = acme.external_account.clone().unwrap_or_default();
        let what = "must be set together with acme.external_account_key: set both or neither";
        found.push(("acme.external_account", id, what));
    }
    if acme.dns.is_some() != acme.dns_zone.is_some() {
        let zone = acme.dns_zone.clone().unwrap_or_default();
        found.push((
            "acme.dns_zone",
            zone,
            "must be set together with acme.dns: set both or neither",
        ));
    }
    if acme.dns.is_none() && !acme.dns_zones.is_empty() {
        found.push((
            "acme.dns_zones",
            String::new(),
            "needs acme.dns and acme.dns_zone",
        ));
    }
    let mut web = config.listeners.web.iter();
    let is_reachable = config.listens_plain() || web.any(|one| !one.http_proxy_networks.is_empty());
    let missing = match acme.challenge {
        Some(Proof::Dns01) if !acme.has_dns() => {
            "needs acme.dns_command or acme.dns to create the DNS record: set one of them"
        }
        _ if acme.agree_terms && acme.challenge() == Proof::Http01 && !is_reachable => {
            "is http-01, which needs listeners.plain or a web listener behind a proxy: enable one, or choose another challenge"
        }
        _ => return found,
    };
    found.push(("acme.challenge", acme.challenge().to_string(), missing));
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_goes_to_the_closest_zone() {
        let text = "[acme]\ndns = 'route53'\ndns_zone = 'A'\ndns_zones = { 'example.net' = 'B', 'chat.example.net' = 'C' }";
        let config = crate::load::from_text(std::path::Path::new("eider.toml"), text).unwrap();
        for (record, zone) in [
            ("_a.myexample.net", "A"),
            ("_a.example.net", "B"),
            ("_a.x.chat.example.net", "C"),
        ] {
            assert_eq!(config.acme.zone_of(record), Some(zone));
        }
    }

    #[test]
    fn each_challenge_type_requires_its_settings() {
        let mut config = Config::default();
        let keys = |config: &Config| {
            let faults = faults(config).into_iter();
            faults.map(|(key, ..)| key).collect::<Vec<_>>()
        };
        assert!(keys(&config).is_empty());
        assert!(!config.listens_plain());
        config.acme.agree_terms = true;
        assert!(config.listens_plain() && keys(&config).is_empty());
        config.listeners.plain.enabled = Some(false);
        assert_eq!(keys(&config), ["acme.challenge"]);
        config.listeners.web[0].http_proxy_networks = vec!["127.0.0.1/32".parse().unwrap()];
        assert!(keys(&config).is_empty());
        config.listeners.web.clear();
        config.acme.challenge = Some(Proof::TlsAlpn01);
        assert!(keys(&config).is_empty());
        config.acme.challenge = Some(Proof::Dns01);
        assert_eq!(keys(&config), ["acme.challenge"]);
        config.acme.dns_command = vec!["dns".to_owned()];
        assert!(keys(&config).is_empty());
        config.acme.contact = vec!["you@example.org".to_owned()];
        config.acme.external_account = Some("me".to_owned());
        assert_eq!(keys(&config), ["acme.contact", "acme.external_account"]);
    }
}
