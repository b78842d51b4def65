//! The status of components as operators see it: their connections and queued stanzas.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use eider_config::ExternalComponent;
use serde::{Deserialize, Serialize};

use crate::gateway::Connection;
use crate::{Components, Shared};

/// One component.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ComponentInfo {
    /// Its domain.
    pub component: String,
    /// Whether it stands in the configuration; else it was added by command.
    pub configured: bool,
    /// Who added or adopted it, as in the audit log. Null if it is configured, or if an older version did not record that.
    pub created_by: Option<String>,
    /// Why it cannot connect, if its creator has lost the right to it. `component-adopt` resumes it.
    pub paused: Option<String>,
    /// Its connections.
    pub connections: Vec<ConnectionInfo>,
    /// Stanzas that wait for it, or that it has not confirmed.
    pub waiting: u64,
    /// For how long the oldest has waited.
    pub oldest_seconds: u64,
}

/// A connection of a component.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ConnectionInfo {
    /// Where from.
    pub address: String,
    /// For how long.
    pub seconds: u64,
}

impl Components {
    /// The status of a component. `configured` is false if it was added by command.
    pub fn info(&self, component: &ExternalComponent, configured: bool) -> ComponentInfo {
        let gateway = self.0.gateway(component);
        let (mut waiting, mut oldest) = (0, None);
        for line in gateway.all_lines() {
            let (stanzas, since) = line.queue.depth();
            waiting += stanzas as u64;
            oldest = oldest.into_iter().chain(since).min();
        }
        ComponentInfo {
            component: component.name.clone(),
            configured,
            created_by: None,
            paused: None,
            connections: gateway
                .connections()
                .iter()
                .map(|connection| connection_info(connection))
                .collect(),
            waiting,
            oldest_seconds: oldest.map_or(0, |since| since.elapsed().as_secs()),
        }
    }
}

fn connection_info(connection: &Connection) -> ConnectionInfo {
    ConnectionInfo {
        address: connection.peer.to_string(),
        seconds: connection.since.elapsed().as_secs(),
    }
}

/// Reports the connections and queues of all components at every scrape of the metrics.
pub(crate) fn register_metrics(shared: &Arc<Shared>) {
    // Weak, because the components hold the metrics.
    let weak = Arc::downgrade(shared);
    shared.parts.metrics.on_scrape(move |metrics| {
        let Some(components) = weak.upgrade().map(Components) else {
            return;
        };
        let config = components.0.parts.config.borrow().clone();
        for component in &config.components {
            let (info, labels) = (components.info(component, true), [component.name.as_str()]);
            metrics
                .component_connected
                .set(&labels, (!info.connections.is_empty()).into());
            metrics
                .component_waiting_stanzas
                .set(&labels, info.waiting as f64);
        }
        let bytes = components.0.bytes.load(Ordering::Relaxed);
        metrics.limit(
            "component_queue_bytes",
            bytes,
            config.federation.queue_bytes,
        );
    });
}
