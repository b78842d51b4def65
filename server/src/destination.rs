//! Where a stanza goes. `router.rs` decides it, once for each stanza, and hands it on.

use eider_xmpp::jid::Jid;

use crate::config::{Config, Host};
use crate::spec::Component;

/// Whether other servers find an address here: at a host, a service, or an external component.
pub fn is_served(config: &Config, jid: &Jid) -> bool {
    let is_elsewhere = matches!(Destination::of(config, jid), Destination::Remote);
    !is_elsewhere || config.component(jid.domain()).is_some()
}

/// See the module's documentation.
#[derive(Debug, Clone, Copy)]
pub enum Destination<'c> {
    /// This server itself, by the name of one of its hosts.
    Server(&'c Host),
    /// An account of that host, or a resource of it.
    Account(&'c Host),
    /// A service of that host.
    Component(Component, &'c Host),
    /// Another server, or an external component: their people have no sessions here.
    Remote,
}

impl<'c> Destination<'c> {
    /// Where an address leads.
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

    /// The settings of the host it belongs to, where that is ours.
    pub fn host(self) -> Option<&'c Host> {
        match self {
            Destination::Server(host)
            | Destination::Account(host)
            | Destination::Component(_, host) => Some(host),
            Destination::Remote => None,
        }
    }
}
