//! Where a domain that is not here is: at a component, else at another server

use std::sync::{Arc, OnceLock};

use eider_xmpp::jid::Jid;
use futures_util::future::BoxFuture;

use super::Components;
use crate::ban_lists::BanLists;
use crate::config::{ConfigWatch, Direction};
use crate::s2s::{Federation, rules};
use crate::sessions::elsewhere::{Elsewhere, Outbound};
use crate::sessions::mailbox::Refused;

/// See the module's documentation.
pub struct Ways {
    /// The configuration valid now.
    pub config: ConfigWatch,
    /// What rules may go by.
    pub ban_lists: Arc<BanLists>,
    /// External components and other servers, where this server is the keeper.
    pub ends: OnceLock<(Arc<Components>, Arc<Federation>)>,
}

impl Ways {
    fn is_component(&self, domain: &str) -> bool {
        self.config.borrow().component(domain).is_some()
    }
}

impl Elsewhere for Ways {
    fn send(&self, outbound: Outbound) -> Result<(), Refused> {
        let (components, servers) = self.ends.get().ok_or(Refused::Closed)?;
        let to = outbound.stanza.to();
        match to.is_some_and(|to| self.is_component(to.domain())) {
            true => components.0.send(outbound),
            false => servers.send(outbound),
        }
    }

    fn allows(&self, from: &Jid, to: &Jid) -> bool {
        let (config, lists) = (self.config.borrow(), &self.ban_lists);
        config.component(to.domain()).is_some()
            || rules::lets(&config, lists, from.bare_str(), to, Direction::Outgoing)
    }

    fn half_empty<'a>(&'a self, domain: &'a str) -> BoxFuture<'a, ()> {
        match self.ends.get() {
            Some((components, _)) if self.is_component(domain) => {
                Box::pin(components.half_empty(domain))
            }
            Some((_, servers)) => servers.half_empty(domain),
            None => Box::pin(std::future::ready(())),
        }
    }
}
