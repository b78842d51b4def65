//! Where a domain that is not here is: at a component, else at another server

use std::sync::Arc;

use eider_xmpp::jid::Jid;
use futures_util::future::BoxFuture;

use super::Components;
use crate::config::ConfigWatch;
use crate::s2s::Federation;
use crate::sessions::elsewhere::{Elsewhere, Outbound};
use crate::sessions::mailbox::Refused;

/// See the module's documentation.
pub struct Ways {
    /// The configuration valid now.
    pub config: ConfigWatch,
    /// External components.
    pub components: Arc<Components>,
    /// Other servers.
    pub servers: Arc<Federation>,
}

impl Ways {
    fn is_component(&self, domain: &str) -> bool {
        self.config.borrow().component(domain).is_some()
    }
}

impl Elsewhere for Ways {
    fn send(&self, outbound: Outbound) -> Result<(), Refused> {
        let to = outbound.stanza.to();
        match to.is_some_and(|to| self.is_component(to.domain())) {
            true => self.components.0.send(outbound),
            false => self.servers.send(outbound),
        }
    }

    fn allows(&self, from: &Jid, to: &Jid) -> bool {
        self.is_component(to.domain()) || self.servers.allows(from, to)
    }

    fn half_empty<'a>(&'a self, domain: &'a str) -> BoxFuture<'a, ()> {
        match self.is_component(domain) {
            true => Box::pin(self.components.half_empty(domain)),
            false => self.servers.half_empty(domain),
        }
    }
}
