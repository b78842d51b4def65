//! Access control: access rules, traffic classes, limits on login attempts, and limits on connections.
//!
//! [`Policy`] is compiled from the configuration and replaced as a whole on reload. The counters ([`Attempts`] and [`Admission`])
//! live as long as the process, and each call passes them the current limits.

mod admission;
mod attempts;
mod gate;
pub mod grants;
mod isolation;
pub mod overload;
mod rules;
mod traffic;

use std::collections::HashSet;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

pub use admission::{
    Admission, ConnectionPermit, ListenerLimits, PreLoginPermit, Refusal, SessionPermit,
};
pub use attempts::{Attempt, AttemptLimits, Attempts, Mark, RepeatedFailures, Windows};
use eider_config::{Action, Config, ListenerKind};
use eider_xmpp::jid::BareJid;
pub use gate::{GatePermit, QueueFull, WeightedGate};
pub use isolation::Barriers;
use parking_lot::RwLock;
pub use rules::{Denial, Rules, Subject, within};
pub use traffic::{Class, Classes, Meter, Verdict};

/// The current access rules and traffic classes.
#[derive(Debug)]
pub struct Policy {
    current: RwLock<Arc<Compiled>>,
    /// The accounts that their source makes administrators of their own host.
    source_admins: RwLock<HashSet<String>>,
    /// The hosts' restrictions on which XMPP addresses may communicate with each other.
    pub barriers: Arc<Barriers>,
    /// The recent login attempts, which a reload keeps.
    pub attempts: Arc<Attempts>,
}

#[derive(Debug)]
struct Compiled {
    rules: Arc<Rules>,
    classes: Classes,
}

impl Policy {
    /// Compiles the sections `access` and `traffic`.
    pub fn new(config: &Config) -> Self {
        let barriers = Arc::<Barriers>::default();
        barriers.reload(config);
        Policy {
            current: RwLock::new(Arc::new(Compiled::new(config))),
            source_admins: RwLock::default(),
            barriers,
            attempts: Arc::default(),
        }
    }

    /// Replaces the rules and traffic classes.
    pub fn reload(&self, config: &Config) {
        *self.current.write() = Arc::new(Compiled::new(config));
        self.barriers.reload(config);
    }

    /// Whether the access rules allow `subject` to perform `action`.
    pub fn allows(&self, action: Action, subject: &Subject<'_>) -> bool {
        self.current.read().rules.allows(action, subject)
    }

    /// Whether an account may log in from at least one network.
    pub fn may_log_in(&self, account: &BareJid) -> bool {
        self.current.read().rules.may_log_in(account)
    }

    /// The rule that denies connections from `address` to this kind of listener. Open connections ask after a reload.
    pub fn denial(&self, listener: ListenerKind, address: IpAddr) -> Option<Denial> {
        self.current.read().rules.denial(listener, address)
    }

    /// Whether the rules let `peer` connect to this kind of listener. If not, the log names the rule.
    pub fn may_connect(&self, listener: ListenerKind, peer: SocketAddr) -> bool {
        let denial = self.denial(listener, peer.ip());
        if let Some(error) = denial {
            // The log drops repetitions of one `error`, so a flood of connections does not fill it.
            tracing::warn!(%peer, %error, "a connection was refused");
        }
        denial.is_none()
    }

    /// Whether an account may administer a host; see [`Rules::may_administer`].
    pub fn may_administer(&self, host: &str, subject: &Subject<'_>) -> bool {
        let is_source_admin = subject
            .account
            .is_some_and(|account| self.source_admins.read().contains(account));
        self.current
            .read()
            .rules
            .may_administer(host, subject, is_source_admin)
    }

    /// Replaces the administrators that come from account sources. They count like the `admins` of their host.
    pub fn set_source_admins(&self, accounts: HashSet<String>) {
        *self.source_admins.write() = accounts;
    }

    /// Whether an API token or a console link may be used from this address; see [`Rules::may_administer_from`].
    pub fn may_administer_from(&self, address: IpAddr) -> bool {
        self.current.read().rules.may_administer_from(address)
    }

    /// The traffic class of this name.
    pub fn named_class(&self, name: &str) -> Arc<Class> {
        self.current.read().classes.named(name)
    }

    /// The traffic class of a session.
    pub fn class(&self, subject: &Subject<'_>) -> Arc<Class> {
        let current = self.current.read().clone();
        current.classes.of(subject, &current.rules)
    }
}

impl Compiled {
    fn new(config: &Config) -> Self {
        Compiled {
            rules: Arc::new(Rules::new(config)),
            classes: Classes::new(config),
        }
    }
}

/// The address by which connections are counted: an IPv4 address, or the IPv6 /64 that one customer usually has.
pub fn counted_address(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => {
            let network = u128::from(address) & !u128::from(u64::MAX);
            IpAddr::V6(Ipv6Addr::from(network))
        }
        address => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv6_is_counted_by_customer() {
        let counted = |text: &str| counted_address(text.parse().expect("an address")).to_string();
        assert_eq!(counted("192.0.2.7"), "192.0.2.7");
        assert_eq!(counted("::ffff:192.0.2.7"), "192.0.2.7");
        assert_eq!(counted("2001:db8:1:2:3:4:5:6"), "2001:db8:1:2::");
    }
}
