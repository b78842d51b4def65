//! XEP-0060: the standalone publish-subscribe service of each host, built on the engine in `pubsub/`.
//!
//! `requests` answers IQs and messages, and `commands` the owners' ad-hoc command. `homes` decides which nodes this process
//! serves, and `notifier` schedules those with pending notifications. `fan_out` divides them among the members, and `delivery`
//! delivers them.

use eider_pubsub::NodeConfig;
use eider_xep::pep::token;
use eider_xmpp::jid::BareJid;

mod commands;
mod delivery;
mod fan_out;
mod homes;
mod notifier;
mod requests;

pub use requests::{PubsubParts, PubsubServices};

/// The title in a node's stored configuration.
pub fn title_of(config: &[u8]) -> String {
    let config: Option<NodeConfig> = serde_json::from_slice(config).ok();
    config.map(|config| config.title).unwrap_or_default()
}

/// The stored notification for a node that an administrator deletes.
pub fn farewell(service: &BareJid, node: &str) -> Vec<u8> {
    eider_pubsub::farewell(service, &token(), node)
}
