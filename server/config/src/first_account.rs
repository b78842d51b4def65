//! The `[first_account]` section: an account that is created at the first start, for unattended installations.

use eider_xmpp::jid::{BareJid, prepare_localpart};

use crate::Config;
use crate::schema::section;
use crate::secret::Secret;

section! {
    /// An account that is created at the very first start. It is not created again if it is removed.
    pub struct FirstAccount {
        /// The account's JID, which must be on one of the hosts.
        pub address: Option<String> = None,
        /// The account's initial password. It can be changed later like any other.
        pub password: Option<Secret> = None,
    }
}

/// Validates the section. A problem is a key, its value, and a message.
pub(crate) fn faults(config: &Config) -> Option<(&'static str, String, &'static str)> {
    let first = &config.first_account;
    let address = first.address.clone().unwrap_or_default();
    let jid = BareJid::parse(&address).ok();
    let is_name = |localpart: &str| prepare_localpart(localpart).is_ok();
    let host = jid
        .as_ref()
        .filter(|jid| jid.localpart().is_some_and(is_name));
    let is_from_source = |jid: &BareJid| {
        let mut named = config.host(jid.domain()).into_iter().zip(jid.localpart());
        named.any(|(host, name)| host.is_from_source(name))
    };
    let what = match (&first.address, host) {
        _ if first.address.is_some() != first.password.is_some() => {
            "must be set together with first_account.password: set both or neither"
        }
        (Some(_), None) => "must be an account, for example you@example.org",
        (Some(_), Some(jid)) if config.host(jid.domain()).is_none() => {
            "must be on one of the configured hosts"
        }
        (Some(_), Some(jid)) if is_from_source(jid) => {
            "must be listed in its host's source.local_accounts"
        }
        _ => return None,
    };
    Some(("first_account.address", address, what))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_account_needs_a_configured_host_and_a_password() {
        let mut config = Config::default();
        assert_eq!(faults(&config), None);
        for (address, is_right) in [
            ("you@localhost", true),
            ("you@elsewhere", false),
            ("you", false),
        ] {
            config.first_account.address = Some(address.to_owned());
            config.first_account.password = None;
            assert!(faults(&config).is_some(), "{address} without a password");
            config.first_account.password = Some(Secret::new("long enough"));
            assert_eq!(faults(&config).is_none(), is_right, "{address}");
        }
    }
}
