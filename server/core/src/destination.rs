//! Classifies the address of a stanza. `c2s/src/router.rs` does this once for each stanza and passes the result on.

use eider_config::{Config, Host};
use eider_xmpp::jid::Jid;

use crate::spec::Component;

/// Whether remote servers reach this address through this server: it belongs to a host, a service or an external component.
pub fn is_served(config: &Config, jid: &Jid) -> bool {
    let is_remote = matches!(Destination::of(config, jid), Destination::Remote);
    !is_remote || config.component(jid.domain()).is_some()
}

/// The kind of entity that an address names, with its host if that is local.
#[derive(Debug, Clone, Copy)]
pub enum Destination<'c> {
    /// The server itself, addressed by the domain of one of its hosts.
    Server(&'c Host),
    /// An account on this host, or one of its resources.
    Account(&'c Host),
    /// A built-in service of this host.
    Component(Component, &'c Host),
    /// A remote server or an external component. Their users have no sessions on this server.
    Remote,
}

impl<'c> Destination<'c> {
    pub fn of(config: &'c Config, to: &Jid) -> Destination<'c> {
        match config.host(to.domain()) {
            None => match Component::of(config, to.domain()) {
                Some((component, host)) => Destination::Component(component, host),
                None => Destination::Remote,
            },
            Some(host) if to.localpart().is_none() => Destination::Server(host),
            Some(host) => Destination::Account(host),
        }
    }

    /// The settings of the local host that the address belongs to, if any.
    pub fn host(self) -> Option<&'c Host> {
        match self {
            Destination::Server(host)
            | Destination::Account(host)
            | Destination::Component(_, host) => Some(host),
            Destination::Remote => None,
        }
    }
}
