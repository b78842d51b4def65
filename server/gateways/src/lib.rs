//! XEP-0114: external components, such as gateways, which serve their own domains through this server.
//!
//! A component is treated like a remote server: its users are federated users, and messages that must reach it are stored in the
//! outbox until it confirms them. Only the transport differs. Stanzas from all local domains share the component's connections
//! ([`gateway`]), and [`balance`] chooses the connection for each stanza.

mod balance;
mod connecting;
mod gateway;
mod maintenance;
mod privileges;
mod reading;
mod routing;
mod status;
mod stream;
mod writing;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use eider_base::metrics::Metrics;
use eider_config::{ConfigWatch, ExternalComponent};
use eider_core::sessions::Sessions;
use eider_core::sessions::federation::{InboundRoute, Outbound};
use eider_core::sessions::mailbox::Refused;
use eider_net::access::Policy;
use eider_s2s::outbox::PendingDeletes;
use eider_s2s::queue::QueueLimits;
use eider_storage::Storage;
use eider_tls::TlsContext;
use foldhash::fast::RandomState;
use futures_util::future::join_all;
use parking_lot::Mutex;
pub use privileges::Watcher;
pub use routing::OutboundRouter;
pub use status::ComponentInfo;
pub use stream::Accepted;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::gateway::Gateway;

/// The dependencies of the component service.
pub struct ComponentsParts {
    /// The current configuration.
    pub config: ConfigWatch,
    /// Certificates.
    pub tls: Arc<TlsContext>,
    /// The outbox.
    pub storage: Arc<dyn Storage>,
    /// Routes incoming stanzas.
    pub arrivals: Arc<dyn InboundRoute>,
    /// Bound sessions, whose presence privileged components receive.
    pub sessions: Arc<Sessions>,
    /// Traffic classes.
    pub policy: Arc<Policy>,
    /// Counters.
    pub metrics: Arc<Metrics>,
}

struct Shared {
    parts: ComponentsParts,
    /// The state of each component, by its name.
    gateways: Mutex<HashMap<String, Arc<Gateway>, RandomState>>,
    /// The queued bytes of all components together.
    bytes: Arc<AtomicUsize>,
    /// Confirmed or bounced messages, which are deleted from the outbox in batches.
    pending_deletes: PendingDeletes,
    /// The name and address of each component that this server connects to itself.
    targets: Mutex<BTreeSet<(String, String)>>,
    stop: CancellationToken,
    tasks: TaskTracker,
}

/// The component service: accepts the connections of all external components, and queues stanzas for them.
pub struct Components(Arc<Shared>);

impl Components {
    /// Creates the service without connections.
    pub fn new(parts: ComponentsParts) -> Components {
        let shared = Arc::new(Shared {
            parts,
            gateways: Mutex::default(),
            bytes: Arc::default(),
            pending_deletes: PendingDeletes::default(),
            targets: Mutex::default(),
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
        });
        shared.tasks.spawn(maintenance::maintain(shared.clone()));
        status::register_metrics(&shared);
        Components(shared)
    }

    /// Serves a connection to its end.
    pub async fn accept(&self, accepted: Accepted) {
        let serving = stream::serve(self.0.clone(), accepted);
        self.0.tasks.track_future(serving).await;
    }

    /// Resumes delivery of the messages that an earlier run left in the outbox.
    ///
    /// # Errors
    /// If a database query fails.
    pub async fn resume_outbox(&self) -> Result<(), eider_storage::Error> {
        let pairs = self.0.parts.storage.outbox_pairs().await?;
        let config = self.0.parts.config.borrow().clone();
        for (from, to) in pairs {
            if let Some(component) = config.component(&to) {
                let gateway = self.0.gateway(component);
                gateway.read_outbox(component, &from, &to);
            }
        }
        Ok(())
    }

    /// Writes the queued stanzas, and closes all connections.
    pub async fn close(&self) {
        self.0.stop.cancel();
        self.0.tasks.close();
        self.0.tasks.wait().await;
        self.0.pending_deletes.write(&*self.0.parts.storage).await;
    }

    /// Waits until each queue for a domain is at most half full.
    async fn half_empty(&self, domain: &str) {
        let config = self.0.parts.config.borrow().clone();
        let Some(component) = config.component(domain) else {
            return;
        };
        let lines = self.0.gateway(component).all_lines();
        let lines = lines.iter().filter(|line| line.to == domain);
        let limits = QueueLimits::of(&config.federation);
        join_all(lines.map(|line| line.queue.half_empty(limits))).await;
    }
}

impl Shared {
    /// Sends a stanza to a component.
    fn send(&self, outbound: Outbound) -> Result<(), Refused> {
        let config = self.parts.config.borrow().clone();
        let to = outbound.stanza.to().map(|to| to.domain());
        let Some(component) = to.and_then(|to| config.component(to)) else {
            return Err(Refused::Closed);
        };
        let gateway = self.gateway(component);
        let limits = QueueLimits::of(&config.federation);
        gateway.push(component, outbound, limits, &self.pending_deletes)
    }

    fn gateway(&self, component: &ExternalComponent) -> Arc<Gateway> {
        let mut gateways = self.gateways.lock();
        if let Some(gateway) = gateways.get(&component.name) {
            return gateway.clone();
        }
        let gateway = Arc::new(Gateway::new(self.bytes.clone()));
        gateways.insert(component.name.clone(), gateway.clone());
        gateway
    }
}
