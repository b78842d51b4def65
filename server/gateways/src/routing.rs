//! Routes stanzas for domains that are not local: to a component if one is configured for the domain, otherwise to a remote
//! server.

use std::sync::{Arc, OnceLock};

use eider_config::ConfigWatch;
use eider_core::sessions::federation::{Outbound, OutboundRoute};
use eider_core::sessions::mailbox::Refused;
use eider_s2s::Federation;
use eider_xmpp::jid::Jid;
use futures_util::future::BoxFuture;

use crate::Components;

/// The [`OutboundRoute`] that chooses between components and federation.
pub struct OutboundRouter {
    /// The current configuration.
    pub config: ConfigWatch,
    /// Other servers.
    pub servers: Arc<Federation>,
    /// The external components. In a cluster, this is set only on the one member that serves them (the keeper).
    pub components: OnceLock<Arc<Components>>,
}

impl OutboundRouter {
    fn is_component(&self, domain: &str) -> bool {
        self.config.borrow().component(domain).is_some()
    }
}

impl OutboundRoute for OutboundRouter {
    fn send(&self, outbound: Outbound) -> Result<(), Refused> {
        let to = outbound.stanza.to();
        if !to.is_some_and(|to| self.is_component(to.domain())) {
            return self.servers.send(outbound);
        }
        let components = self.components.get().ok_or(Refused::Closed)?;
        components.0.send(outbound)
    }

    fn allows(&self, from: &Jid, to: &Jid) -> bool {
        self.is_component(to.domain()) || self.servers.allows(from, to)
    }

    fn keeps_out(&self, from: &Jid, to: &Jid) -> bool {
        !self.is_component(from.domain()) && self.servers.keeps_out(from, to)
    }

    fn half_empty<'a>(&'a self, domain: &'a str) -> BoxFuture<'a, ()> {
        match self.components.get() {
            Some(components) if self.is_component(domain) => {
                Box::pin(components.half_empty(domain))
            }
            _ => self.servers.half_empty(domain),
        }
    }
}
