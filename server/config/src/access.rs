//! The `[access]` section: rules that allow or deny actions by account, host, network and listener.

use ipnet::IpNet;

use crate::listeners::ListenerKind;
use crate::schema::{choice, section};

section! {
    /// Access rules. For each action, the first matching rule decides.
    pub struct Access {
        /// The rules, in order. A rule matches if each selector that it sets (`accounts`, `hosts`, `networks`, `listeners`)
        /// has a matching entry. A rule without selectors matches everyone.
        pub rules: Vec<AccessRule> = Vec::new(),
    }
}

section! {
    /// One access rule. It matches if each selector that is set has a matching entry.
    pub struct AccessRule {
        /// The actions to which the rule applies.
        pub actions: Vec<Action> = Vec::new(),
        /// Whether the rule allows or denies the actions.
        pub allow: bool = true,
        /// Matches these accounts (bare JIDs).
        pub accounts: Vec<String> = Vec::new(),
        /// Matches the accounts of these hosts. A rule with `accounts` or `hosts` never matches `connect`, because the
        /// account is not known yet.
        pub hosts: Vec<String> = Vec::new(),
        /// Matches clients that connect from these networks.
        pub networks: Vec<IpNet> = Vec::new(),
        /// Matches connections to these kinds of listener. `connect` must then be the only action.
        pub listeners: Vec<ListenerKind> = Vec::new(),
    }
}

impl crate::Config {
    /// The bare JIDs that the configuration lets administer a host or the server. One can occur several times.
    pub fn administrators(&self) -> impl Iterator<Item = &String> {
        let rules = self.access.rules.iter();
        let granting =
            rules.filter(|rule| rule.allow && rule.actions.contains(&Action::Administer));
        let of_hosts = self.hosts.iter().flat_map(|host| &host.admins);
        of_hosts
            .chain(&self.admin.accounts)
            .chain(granting.flat_map(|rule| &rule.accounts))
    }
}

choice! {
    /// What can be allowed or refused.
    pub enum Action {
        /// Open a connection.
        Connect = "connect",
        /// Log in.
        Login = "login",
        /// Create an account from a client (XEP-0077).
        Register = "register",
        /// Use the administration commands (XEP-0133), the HTTP API or the web console.
        Administer = "administer",
        /// Send to domains that this server does not serve.
        SendOutside = "send-outside",
    }
}
