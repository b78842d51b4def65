//! XEP-0060: the standalone publish-subscribe service of each host, built on the engine in `pubsub/`.
//!
//! `requests` answers IQs and messages, and `commands` runs the owners' ad-hoc command. Notifications are queued in the
//! database and sent in the background: `homes` decides which pubsub nodes this server is responsible for, `notifier` schedules
//! them, `fan_out` divides their subscribers among the cluster members, and `delivery` delivers each copy.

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

/// The serialised notification that announces an administrator's deletion of a node.
pub fn deletion_notification(service: &BareJid, node: &str) -> Vec<u8> {
    eider_pubsub::deletion_notification(service, &token(), node)
}
