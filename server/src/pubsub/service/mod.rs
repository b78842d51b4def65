//! XEP-0060: the standalone publish-subscribe service of each host, built on the engine in `pubsub/`.
//!
//! `requests` answers IQs and messages, and `commands` the owners' ad-hoc command. `notifier` schedules the nodes that have
//! pending notifications, and `delivery` delivers those.

use eider_xmpp::jid::BareJid;

use crate::pubsub::{self, NodeConfig};
use crate::xep::pep::token;

mod commands;
mod delivery;
mod notifier;
mod requests;

pub use requests::{PubsubParts, PubsubServices};

/// What the owners of a stored node call it.
pub fn title_of(config: &[u8]) -> String {
    let config: Option<NodeConfig> = serde_json::from_slice(config).ok();
    config.map(|config| config.title).unwrap_or_default()
}

/// What subscribers are told of a node that an administrator deletes.
pub fn farewell(service: &BareJid, node: &str) -> Vec<u8> {
    pubsub::farewell(service, &token(), node)
}
