//! Certificates of a public authority.

use std::path::PathBuf;

use super::Config;
use super::schema::{choice, section};
use super::secret::Secret;

section! {
    /// Certificates of a public authority (RFC 8555), ordered and renewed by the server itself for every host. A valid one
    /// in the certificate directory comes first. In a cluster one member orders for all.
    pub struct Acme {
        /// Whether you agree to the terms of service of the authority: `true` switches it on.
        pub agree_terms: bool = false,
        /// The address of the authority's directory.
        pub authority: String = "https://acme-v02.api.letsencrypt.org/directory".to_owned(),
        /// The kind of certificate, where the authority offers several: `shortlived` ends after 6 days at Let's Encrypt.
        pub profile: Option<String> = None,
        /// Where the authority reaches you, as `mailto:you@example.org`.
        pub contact: Vec<String> = Vec::new(),
        /// The account that you have with the authority already, where it asks for one (external account binding).
        pub external_account: Option<String> = None,
        /// The key that it gave you for that, in base64url.
        pub external_account_key: Option<Secret> = None,
        /// File with the authorities (PEM) that vouch for the address of `authority`, instead of the public ones.
        pub trusted_authorities: Option<PathBuf> = None,
        /// How the authority finds out that a name is yours. Unset: `dns-01` with `dns_command` or `dns`, else `http-01`.
        pub proof: Option<Proof> = None,
        /// A command that puts a TXT record into the DNS and takes it out: the program, then its arguments. Behind them it
        /// gets `set` or `remove`, the record's name and its text. It should end once all name servers have the record; after
        /// 5 minutes it is ended.
        pub dns_command: Vec<String> = Vec::new(),
        /// A service that keeps your DNS, and where the server sets that record by itself, instead of `dns_command`.
        pub dns: Option<DnsService> = None,
        /// The id of your zone there.
        pub dns_zone: Option<String> = None,
    }
}

choice! {
    /// How the authority finds out that a name is yours.
    pub enum Proof {
        /// It connects to port 443 of the name, which a listener with direct TLS has to have.
        TlsAlpn01 = "tls-alpn-01",
        /// It connects to port 80 of the name, which `listeners.plain` has to have, or a proxy that passes
        /// `/.well-known/acme-challenge/` to `listeners.web`.
        Http01 = "http-01",
        /// It looks for a record in the DNS, which `dns_command` or `dns` puts there.
        Dns01 = "dns-01",
    }
}

choice! {
    /// A service that keeps a DNS.
    pub enum DnsService {
        /// That of Amazon's cloud, with the keys that this machine has there.
        Route53 = "route53",
    }
}

impl Acme {
    /// Whether records can be put into the DNS.
    pub fn has_dns(&self) -> bool {
        self.dns.is_some() || !self.dns_command.is_empty()
    }

    /// The proof that is given.
    pub fn proof(&self) -> Proof {
        self.proof.unwrap_or(match self.has_dns() {
            true => Proof::Dns01,
            false => Proof::Http01,
        })
    }
}

impl Config {
    /// Whether there is a listener for plain HTTP.
    pub fn listens_plain(&self) -> bool {
        let is_needed = self.acme.agree_terms && self.acme.proof() == Proof::Http01;
        self.listeners.plain.enabled.unwrap_or(is_needed)
    }
}

/// What is wrong with the section: key, value, and why.
pub(super) fn faults(config: &Config) -> Vec<(&'static str, String, &'static str)> {
    let acme = &config.acme;
    let mut found = Vec::new();
    if !acme.authority.starts_with("https://") {
        let what = "must be the address of a directory, and begin with https://";
        found.push(("acme.authority", acme.authority.clone(), what));
    }
    for contact in acme.contact.iter().filter(|contact| !contact.contains(':')) {
        let what = "must begin with its kind: mailto:you@example.org";
        found.push(("acme.contact", contact.clone(), what));
    }
    if acme.external_account.is_some() != acme.external_account_key.is_some() {
        let id = acme.external_account.clone().unwrap_or_default();
        let what = "and acme.external_account_key belong together: set both or none";
        found.push(("acme.external_account", id, what));
    }
    if acme.dns.is_some() != acme.dns_zone.is_some() {
        let zone = acme.dns_zone.clone().unwrap_or_default();
        found.push((
            "acme.dns_zone",
            zone,
            "and acme.dns belong together: set both or none",
        ));
    }
    let mut web = config.listeners.web.iter();
    let is_reachable = config.listens_plain() || web.any(|one| !one.http_proxy_networks.is_empty());
    let missing = match acme.proof {
        Some(Proof::Dns01) if !acme.has_dns() => {
            "needs acme.dns_command or acme.dns, which puts records into the DNS"
        }
        _ if acme.agree_terms && acme.proof() == Proof::Http01 && !is_reachable => {
            "is http-01, which needs listeners.plain or a web listener behind a proxy: enable one, or choose another challenge"
        }
        _ => return found,
    };
    found.push(("acme.proof", acme.proof().to_string(), missing));
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_proof_needs_has_to_be_there() {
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
        assert_eq!(keys(&config), ["acme.proof"]);
        config.listeners.web[0].http_proxy_networks = vec!["127.0.0.1/32".parse().unwrap()];
        assert!(keys(&config).is_empty());
        config.listeners.web.clear();
        config.acme.proof = Some(Proof::TlsAlpn01);
        assert!(keys(&config).is_empty());
        config.acme.proof = Some(Proof::Dns01);
        assert_eq!(keys(&config), ["acme.proof"]);
        config.acme.dns_command = vec!["dns".to_owned()];
        assert!(keys(&config).is_empty());
        config.acme.contact = vec!["you@example.org".to_owned()];
        config.acme.external_account = Some("me".to_owned());
        assert_eq!(keys(&config), ["acme.contact", "acme.external_account"]);
    }
}
