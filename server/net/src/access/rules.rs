//! Access rules. The first rule that names the action and matches the subject decides.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;

use eider_config::{AccessRule, Action, Config, ListenerKind};
use eider_xmpp::jid::BareJid;
use ipnet::IpNet;

/// What is known about the client that requests an action.
#[derive(Clone, Copy, Debug, Default)]
pub struct Subject<'a> {
    /// The bare JID, once the client has authenticated.
    pub account: Option<&'a str>,
    /// The host of the account.
    pub host: Option<&'a str>,
    /// The client's IP address. Behind a proxy, it is the one that the proxy reports.
    pub address: Option<IpAddr>,
}

impl<'a> Subject<'a> {
    /// An account without a connection.
    fn absent(account: &'a BareJid) -> Self {
        Subject {
            account: Some(account.as_str()),
            host: Some(account.domain()),
            address: None,
        }
    }
}

/// Selects subjects. For each kind of selector that is given, at least one must match. Without selectors, everyone matches.
#[derive(Debug, Default)]
pub(super) struct Selector {
    accounts: HashSet<String>,
    hosts: HashSet<String>,
    networks: Vec<IpNet>,
}

impl Selector {
    pub fn new(accounts: &[String], hosts: &[String], networks: &[IpNet]) -> Self {
        Selector {
            accounts: accounts.iter().cloned().collect(),
            hosts: hosts.iter().cloned().collect(),
            networks: networks.to_vec(),
        }
    }

    pub fn matches(&self, subject: &Subject<'_>) -> bool {
        self.matches_account(subject)
            && (self.networks.is_empty()
                || subject
                    .address
                    .is_some_and(|address| within(&self.networks, address)))
    }

    /// Whether the subject's account and host match, whatever its network.
    fn matches_account(&self, subject: &Subject<'_>) -> bool {
        let listed = |set: &HashSet<String>, value: Option<&str>| {
            set.is_empty() || value.is_some_and(|value| set.contains(value))
        };
        listed(&self.accounts, subject.account) && listed(&self.hosts, subject.host)
    }

    fn selects_accounts(&self) -> bool {
        !self.accounts.is_empty() || !self.hosts.is_empty()
    }
}

/// Whether an address is in one of the networks. An IPv4-mapped address counts as IPv4.
pub fn within(networks: &[IpNet], address: IpAddr) -> bool {
    let address = address.to_canonical();
    networks.iter().any(|network| network.contains(&address))
}

#[derive(Debug)]
struct Rule {
    actions: Vec<Action>,
    allow: bool,
    selector: Selector,
    /// Empty for all listeners. Only a rule for `connect` can have entries.
    listeners: Vec<ListenerKind>,
}

impl Rule {
    /// Whether it applies to an account that is not connected. A rule that denies only some networks does not, because the account
    /// could connect from another one.
    fn applies_from_any_network(&self, subject: &Subject<'_>) -> bool {
        self.selector.matches_account(subject) && (self.allow || self.selector.networks.is_empty())
    }
}

/// The rule that denies a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the rule access.rules.{rule} denies {listener} connections from this address")]
pub struct Denial {
    /// The rule's index in the configuration.
    pub rule: usize,
    /// The kind of listener that the connection has reached.
    pub listener: ListenerKind,
}

/// The rules in order, and who administers which host.
#[derive(Debug)]
pub struct Rules {
    rules: Vec<Rule>,
    /// The `admins` of each host.
    admins: HashMap<String, HashSet<String>>,
    /// The accounts in `admin.accounts`.
    server_admins: HashSet<String>,
}

impl Rules {
    /// Compiles the rules of a configuration, whose JIDs and hosts are already normalised.
    pub fn new(config: &Config) -> Self {
        let rule = |rule: &AccessRule| Rule {
            actions: rule.actions.clone(),
            allow: rule.allow,
            selector: Selector::new(&rule.accounts, &rule.hosts, &rule.networks),
            listeners: rule.listeners.clone(),
        };
        let admins = config.hosts.iter();
        let admins = admins.map(|host| (host.name.clone(), host.admins.iter().cloned().collect()));
        Rules {
            rules: config.access.rules.iter().map(rule).collect(),
            admins: admins.collect(),
            server_admins: config.admin.accounts.iter().cloned().collect(),
        }
    }

    /// Returns the rule that denies connections from `address` to this kind of listener. Without a matching rule, everyone may
    /// connect.
    pub fn denial(&self, listener: ListenerKind, address: IpAddr) -> Option<Denial> {
        let subject = Subject {
            address: Some(address),
            ..Subject::default()
        };
        let index = self.rules.iter().position(|rule| {
            rule.actions.contains(&Action::Connect)
                && (rule.listeners.is_empty() || rule.listeners.contains(&listener))
                && rule.selector.matches(&subject)
        })?;
        (!self.rules[index].allow).then_some(Denial {
            rule: index,
            listener,
        })
    }

    /// Whether the action is allowed. The first matching rule decides. Without one, everyone may log in, register and send to
    /// remote domains. `administer` stands for the subject's own host; see [`Rules::may_administer`]. For `connect`, use
    /// [`Rules::denial`].
    pub fn allows(&self, action: Action, subject: &Subject<'_>) -> bool {
        if action == Action::Administer {
            return self.may_administer(subject.host.unwrap_or_default(), subject, false);
        }
        let rule = self
            .rules
            .iter()
            .find(|rule| rule.actions.contains(&action) && rule.selector.matches(subject));
        rule.is_none_or(|rule| rule.allow)
    }

    /// Whether a connected account may administer `host`. It may not if the first rule that matches the account and its own host
    /// denies that. Otherwise the account must be among the `admins` of `host`, its source must have made it an administrator of
    /// its own host, or the first matching rule with `accounts` or `hosts` must allow it. Anonymous users never may.
    pub fn may_administer(&self, host: &str, subject: &Subject<'_>, is_source_admin: bool) -> bool {
        let rules = self
            .admin_rules()
            .filter(|rule| rule.selector.matches(subject));
        self.decide(rules, host, subject, is_source_admin)
    }

    /// Like [`Rules::may_administer`], but from any network, for an account that is not connected. `host` is `None` for the whole
    /// server.
    pub fn administers(
        &self,
        account: &BareJid,
        host: Option<&str>,
        is_source_admin: bool,
    ) -> bool {
        let subject = Subject::absent(account);
        let rules = self
            .admin_rules()
            .filter(|rule| rule.applies_from_any_network(&subject));
        // Only `admin.accounts` can administer the whole server. A rule can take that right away, but cannot grant it.
        (host.is_some() || self.server_admins.contains(account.as_str()))
            && self.decide(
                rules,
                host.unwrap_or(account.domain()),
                &subject,
                is_source_admin,
            )
    }

    /// Whether an account may log in from at least one network.
    pub(super) fn may_log_in(&self, account: &BareJid) -> bool {
        let subject = Subject::absent(account);
        let rule = self.rules.iter().find(|rule| {
            rule.actions.contains(&Action::Login) && rule.applies_from_any_network(&subject)
        });
        rule.is_none_or(|rule| rule.allow)
    }

    /// `rules` are the `administer` rules that match the subject, in order.
    fn decide<'a>(
        &self,
        rules: impl Iterator<Item = &'a Rule>,
        host: &str,
        subject: &Subject<'_>,
        is_source_admin: bool,
    ) -> bool {
        let Some(account) = subject.account else {
            return false;
        };
        let mut rules = rules.peekable();
        if rules.peek().is_some_and(|first| !first.allow) {
            return false;
        }

        // A rule for everyone, or for everyone in a network, only admits those who are administrators anyway.
        let selecting = rules.find(|rule| rule.selector.selects_accounts());
        selecting.is_some_and(|rule| rule.allow)
            || self.is_listed(account, host)
            || (is_source_admin && subject.host == Some(host))
    }

    /// The hosts besides its own over which an address has rights; `None` stands for the whole server. Only somebody who administers
    /// all of them may create this account or take control of it. A domain stands for any new account of that host.
    pub fn administered_elsewhere(&self, account: &BareJid) -> Vec<Option<&str>> {
        if self.server_admins.contains(account.as_str()) {
            return vec![None];
        }
        // An `administer` rule that selects this account or its host applies to all hosts. Other rules grant nothing.
        let is_named_by_rule = self.admin_rules().any(|rule| {
            rule.allow
                && rule.selector.matches_account(&Subject::absent(account))
                && rule.selector.selects_accounts()
        });
        let others = self.admins.keys().filter(|host| *host != account.domain());
        others
            .filter(|host| is_named_by_rule || self.is_listed(account.as_str(), host))
            .map(|host| Some(host.as_str()))
            .collect()
    }

    /// Whether a caller without an account, such as an API token, may administer from this address. The first matching `administer`
    /// rule decides. If no rule matches, the caller may.
    pub fn may_administer_from(&self, address: IpAddr) -> bool {
        let subject = Subject {
            address: Some(address),
            ..Subject::default()
        };
        let rule = self
            .admin_rules()
            .find(|rule| rule.selector.matches(&subject));
        rule.is_none_or(|rule| rule.allow)
    }

    fn admin_rules(&self) -> impl Iterator<Item = &Rule> {
        let all = self.rules.iter();
        all.filter(|rule| rule.actions.contains(&Action::Administer))
    }

    /// Whether the account is among the `admins` of its host, or in `admin.accounts`.
    pub fn is_admin(&self, subject: &Subject<'_>) -> bool {
        let account = subject.account.zip(subject.host);
        account.is_some_and(|(account, host)| self.is_listed(account, host))
    }

    fn is_listed(&self, account: &str, host: &str) -> bool {
        let admins = self.admins.get(host);
        self.server_admins.contains(account)
            || admins.is_some_and(|admins| admins.contains(account))
    }
}

#[cfg(test)]
mod tests {
    use eider_config::{Access, Host};

    use super::*;

    fn subject<'a>(account: Option<&'a str>, address: &str) -> Subject<'a> {
        Subject {
            account,
            host: account
                .and_then(|account| account.split_once('@'))
                .map(|(_, host)| host),
            address: Some(address.parse().expect("an address")),
        }
    }

    fn config(rules: Vec<AccessRule>) -> Config {
        let host = Host {
            admins: vec!["root@a.example".to_owned()],
            ..Host::named("a.example")
        };
        Config {
            hosts: vec![host],
            access: Access { rules },
            ..Config::default()
        }
    }

    fn networks(list: &[&str]) -> Vec<IpNet> {
        list.iter()
            .map(|network| network.parse().expect("a network"))
            .collect()
    }

    fn denying(rules: &Rules, listener: ListenerKind, address: &str) -> Option<usize> {
        let denial = rules.denial(listener, address.parse().expect("an address"));
        denial.map(|denial| denial.rule)
    }

    #[test]
    fn defaults() {
        let rules = Rules::new(&config(Vec::new()));
        let user = subject(Some("user@a.example"), "192.0.2.1");
        assert_eq!(denying(&rules, ListenerKind::C2s, "192.0.2.1"), None);
        for action in [Action::Login, Action::Register, Action::SendOutside] {
            assert!(rules.allows(action, &user), "{action}");
        }
        assert!(!rules.allows(Action::Administer, &user));
        assert!(rules.allows(
            Action::Administer,
            &subject(Some("root@a.example"), "192.0.2.1")
        ));
        assert!(!rules.allows(
            Action::Administer,
            &subject(Some("root@b.example"), "192.0.2.1")
        ));
        assert!(!rules.allows(Action::Administer, &Subject::default()));
    }

    #[test]
    fn one_rule_names_account_and_network() {
        let rules = Rules::new(&config(vec![
            AccessRule {
                actions: vec![Action::Administer, Action::Login],
                accounts: vec!["root@a.example".to_owned()],
                networks: networks(&["10.0.0.0/8", "2001:db8::/32"]),
                ..AccessRule::default()
            },
            AccessRule {
                actions: vec![Action::Administer, Action::Login],
                accounts: vec!["root@a.example".to_owned()],
                allow: false,
                ..AccessRule::default()
            },
        ]));
        let login = |address: &str| {
            let root = subject(Some("root@a.example"), address);
            (
                rules.allows(Action::Login, &root),
                rules.allows(Action::Administer, &root),
            )
        };
        assert_eq!(login("10.1.2.3"), (true, true));
        assert_eq!(login("::ffff:10.1.2.3"), (true, true));
        assert_eq!(login("2001:db8::1"), (true, true));
        assert_eq!(login("192.0.2.1"), (false, false));
        assert!(rules.allows(Action::Login, &subject(Some("user@a.example"), "192.0.2.1")));
    }

    #[test]
    fn administer_rules_match_the_accounts_own_host() {
        let of_a = AccessRule {
            actions: vec![Action::Administer],
            hosts: vec!["a.example".to_owned()],
            ..AccessRule::default()
        };
        let rules = Rules::new(&config(vec![of_a]));
        let account = |jid: Option<&'static str>, host: &'static str| Subject {
            account: jid,
            host: Some(host),
            address: None,
        };
        let user = account(Some("user@a.example"), "a.example");
        assert!(rules.may_administer("b.example", &user, false));
        let stranger = account(Some("user@b.example"), "b.example");
        assert!(!rules.may_administer("a.example", &stranger, false));
        let anonymous = account(None, "a.example");
        assert!(!rules.may_administer("a.example", &anonymous, false));
        let plain = Rules::new(&config(Vec::new()));
        let root = account(Some("root@a.example"), "a.example");
        assert!(plain.may_administer("a.example", &root, false));
        assert!(!plain.may_administer("b.example", &root, false));
        assert!(plain.may_administer("a.example", &user, true));
        assert!(!plain.may_administer("b.example", &user, true));
    }

    #[test]
    fn an_absent_account_administers_if_it_could_from_some_network() {
        let root = BareJid::parse("root@a.example").expect("a JID");
        let rule = |allow: bool, from: &[&str]| AccessRule {
            actions: vec![Action::Administer],
            allow,
            networks: networks(from),
            ..AccessRule::default()
        };
        let administers =
            |rules| Rules::new(&config(rules)).administers(&root, Some("a.example"), false);
        assert!(administers(Vec::new()));
        assert!(administers(vec![rule(false, &["10.0.0.0/8"])]));
        assert!(administers(vec![
            rule(true, &["10.0.0.0/8"]),
            rule(false, &[])
        ]));
        assert!(!administers(vec![
            rule(false, &[]),
            rule(true, &["10.0.0.0/8"])
        ]));
        let named = AccessRule {
            accounts: vec!["root@a.example".to_owned()],
            ..rule(true, &[])
        };
        assert!(
            !Rules::new(&config(vec![named])).administers(&root, None, false),
            "no rule gives the whole server"
        );
    }

    #[test]
    fn a_rule_without_accounts_or_hosts_makes_nobody_an_administrator() {
        let rule = |allow: bool, from: &[&str]| AccessRule {
            actions: vec![Action::Administer],
            allow,
            networks: networks(from),
            ..AccessRule::default()
        };
        let named = AccessRule {
            accounts: vec!["named@a.example".to_owned()],
            ..rule(true, &[])
        };
        let office = vec![rule(true, &["10.0.0.0/8"]), rule(false, &[]), named];
        let rules = Rules::new(&config(office));
        for (account, is_source_admin, is_admin) in [
            ("root@a.example", false, true),
            ("named@a.example", false, true),
            ("user@a.example", true, true),
            ("user@a.example", false, false),
            ("user@b.example", true, false),
        ] {
            let from = |address: &str| {
                let subject = subject(Some(account), address);
                rules.may_administer("a.example", &subject, is_source_admin)
            };
            assert_eq!(from("10.1.2.3"), is_admin, "{account}");
            assert!(!from("192.0.2.1"), "{account}");
            let jid = BareJid::parse(account).expect("a JID");
            let administers = rules.administers(&jid, Some("a.example"), is_source_admin);
            assert_eq!(administers, is_admin, "{account}");
        }
        assert!(rules.may_administer_from("10.1.2.3".parse().expect("an address")));
        assert!(!rules.may_administer_from("192.0.2.1".parse().expect("an address")));

        let everybody = Rules::new(&config(vec![rule(true, &[])]));
        let user = subject(Some("user@a.example"), "192.0.2.1");
        assert!(!everybody.allows(Action::Administer, &user));
    }

    #[test]
    fn the_first_match_wins() {
        let everyone = AccessRule {
            actions: vec![Action::Connect],
            allow: false,
            ..AccessRule::default()
        };
        let home = AccessRule {
            actions: vec![Action::Connect],
            networks: networks(&["192.0.2.0/24"]),
            ..AccessRule::default()
        };
        let by_account = AccessRule {
            actions: vec![Action::Connect],
            accounts: vec!["user@a.example".to_owned()],
            ..AccessRule::default()
        };
        let (inside, outside) = ("192.0.2.9", "198.51.100.1");
        let rules = Rules::new(&config(vec![by_account, home.clone(), everyone.clone()]));
        assert_eq!(denying(&rules, ListenerKind::C2s, inside), None);
        assert_eq!(denying(&rules, ListenerKind::S2s, outside), Some(2));
        let stranger = subject(None, outside);
        assert!(rules.allows(Action::Login, &stranger), "another action");
        let rules = Rules::new(&config(vec![everyone, home]));
        assert_eq!(denying(&rules, ListenerKind::C2s, inside), Some(0));
    }

    #[test]
    fn a_rule_for_one_listener_leaves_the_others_to_later_rules() {
        let rule = |allow: bool, listeners: &[ListenerKind], from: &[&str]| AccessRule {
            actions: vec![Action::Connect],
            allow,
            listeners: listeners.to_vec(),
            networks: networks(from),
            ..AccessRule::default()
        };
        let rules = Rules::new(&config(vec![
            rule(true, &[ListenerKind::C2s], &["192.0.2.0/24"]),
            rule(false, &[ListenerKind::C2s, ListenerKind::Component], &[]),
            rule(false, &[], &["192.0.2.0/24"]),
        ]));
        let (inside, outside) = ("192.0.2.9", "198.51.100.1");
        assert_eq!(denying(&rules, ListenerKind::C2s, inside), None);
        assert_eq!(denying(&rules, ListenerKind::C2s, outside), Some(1));
        assert_eq!(denying(&rules, ListenerKind::Component, inside), Some(1));
        assert_eq!(denying(&rules, ListenerKind::S2s, outside), None);
        assert_eq!(denying(&rules, ListenerKind::S2s, inside), Some(2));
    }
}
