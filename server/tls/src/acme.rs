//! RFC 8555: obtains certificates from a public CA with ACME.
//!
//! `orders` decides the next step, `orderer` performs it, and `records` stores each step before the next begins. Only one
//! process orders certificates. Every member reads the records through [`Published`], to present the certificates and to
//! respond to the CA's challenges.

mod account;
mod client;
mod dns;
mod dns_command;
mod orderer;
mod orders;
mod protocol;
mod published;
mod reachable;
mod records;
mod renewal_time;
mod takeover;

use std::collections::HashSet;

use aws_lc_rs::digest;
use eider_config::{Acme, Config};
pub use orderer::run;
pub use orders::{Answer, Issued, Record};
pub use published::Published;
pub use records::{Error, PURPOSE, Records, Rows, Vault, Versioned, own_seal};
pub use takeover::take_over;
use url::Url;

use crate::ascii;

/// The ALPN protocol of the `tls-alpn-01` challenge (RFC 8737 §6.2).
pub(crate) const ALPN_PROTOCOL: &[u8] = b"acme-tls/1";

/// The key prefix of the hosts' records.
pub const HOSTS: &str = "host/";

fn host_key(host: &str) -> String {
    format!("{HOSTS}{host}")
}

/// The key of the account's record. It depends on the CA and on the external account binding.
fn account_key(config: &Acme) -> String {
    let binding = config.external_account.as_deref().unwrap_or_default();
    let whole = format!("{}\n{binding}", config.directory_url);
    let whole = digest::digest(&digest::SHA256, whole.as_bytes());
    let short = whole.as_ref().first_chunk().expect("32 bytes");
    format!("account/{:016x}", u64::from_be_bytes(*short))
}

/// Reads a host's record.
///
/// # Errors
/// [`Error`] if it cannot be read.
pub async fn record(vault: &Vault, host: &str) -> Result<Record, Error> {
    Ok(vault.read(&host_key(host)).await?.0)
}

/// Requests a new certificate for a host now.
///
/// # Errors
/// [`Error`] if that cannot be written.
pub async fn renew(vault: &Vault, host: &str) -> Result<(), Error> {
    loop {
        let (mut record, version) = vault.read::<Record>(&host_key(host)).await?;
        record.request_renewal_now();
        match vault.write(&host_key(host), &record, version).await {
            Err(Error::Changed) => {}
            written => return written.map(|_| ()),
        }
    }
}

/// The CA's identities in CAA records (RFC 8555 §7.1.1).
///
/// # Errors
/// If the request to the CA fails.
pub async fn identities(config: &Acme) -> Result<Vec<String>, String> {
    let request = async {
        let http = client::Http::new(config.ca_file.as_deref())?;
        account::identities(config, &http).await
    };
    request.await.map_err(|refusal| refusal.what)
}

/// The path that `eider check` requests to test whether a name leads here. No real token is this short.
pub const NO_PROOF_PATH: &str = "/.well-known/acme-challenge/none";
/// The response for an unknown challenge token.
pub const NO_PROOF: &str = "This Eider has no such proof.\n";

/// The names that a host's certificate must cover, in ASCII form. The host's own name comes first.
pub fn names_of(config: &Config, host: &str) -> Vec<String> {
    let Some(host) = config.host(host) else {
        return Vec::new();
    };
    let mut names = vec![ascii(&host.name)];
    let upload_url = host
        .upload_address
        .as_deref()
        .and_then(|address| Url::parse(address).ok());
    let further = host.additional_names.iter().map(String::as_str);
    // Only the first host's certificate gets `public_name`, the name that all hosts share.
    let is_first = config
        .hosts
        .first()
        .is_some_and(|first| first.name == host.name);
    let public = config.public_name.as_deref();
    let public = public.filter(|name| is_first && config.host(name).is_none());
    names.extend(
        public
            .into_iter()
            .chain(further)
            .chain(upload_url.as_ref().and_then(Url::host_str))
            .map(ascii),
    );
    // Remote servers trust a service only if the certificate has the service's own name.
    if config.federation.enabled {
        names.extend(host.service_domains().map(|name| ascii(&name)));
        names.extend(config.components_of(&host.name).map(ascii));
    }

    let mut seen = HashSet::new();
    names.retain(|name| seen.insert(name.clone()));
    names
}

#[cfg(test)]
mod tests {
    use eider_config::Host;

    use super::*;

    #[test]
    fn a_service_that_is_also_an_additional_name_is_ordered_once() {
        let host = Host {
            name: "example.org".to_owned(),
            additional_names: vec!["conference.example.org".to_owned()],
            ..Host::default()
        };
        let config = Config {
            hosts: vec![host],
            ..Config::default()
        };

        assert_eq!(
            names_of(&config, "example.org"),
            [
                "example.org",
                "conference.example.org",
                "pubsub.example.org"
            ]
        );
    }
}
