//! The SOCKS5 proxy for file transfers (XEP-0065). It pairs two incoming connections, and never connects anywhere itself.
//!
//! Both connections of a transfer (a *bytestream*) name the same hash. One party then *activates* it with an IQ.
//! Connections wait in `pending.rs` until `bytestreams.rs` gets the request to activate them. Then `relay.rs` copies their
//! bytes, within the quotas of `usage.rs`. In a cluster, clients are given the address of the member that serves their account.
//! The account can move before the activation, so a member that does not have the connections asks all others.

mod pending;
mod relay;
mod socks;
pub mod usage;

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use eider_base::lifecycle::Lifecycle;
use eider_base::metrics::Metrics;
use eider_config::{Config, ConfigWatch};
use eider_core::peers::payload::{Activation, Bytestream};
use eider_core::peers::{Peers, messages};
use eider_net::access::Policy;
use eider_storage::Storage;
use parking_lot::Mutex;
use tokio::runtime::Handle;

use self::pending::Pending;
use self::usage::Meter;

/// The name or address that clients of `host` are given. `None` on a member that has neither a name nor a public address.
pub fn public_name(config: &Config, host: &str) -> Option<String> {
    let settings = &config.file_proxy;
    if let Some(name) = &settings.name {
        return Some(eider_tls::ascii(name));
    }
    if !config.cluster.is_on() {
        return Some(config.server_name(host));
    }
    // The shared DNS name can lead to any cluster member, but both parties must connect to this one.
    let listening = settings.accepting().socket_addresses()?.first()?.ip();
    let specific = Some(listening).filter(|address| !address.is_unspecified());
    let own = eider_net::calls::own_public_addresses(specific);
    own.first().map(IpAddr::to_string)
}

/// The proxy of this process.
pub struct FileProxy {
    config: ConfigWatch,
    storage: Arc<dyn Storage>,
    peers: Peers,
    policy: Arc<Policy>,
    metrics: Arc<Metrics>,
    /// Where transfers run. Unset until the listener is open.
    tasks: OnceLock<(Lifecycle, Handle)>,
    pending: Pending,
    /// The number of running transfers of each account that has any.
    running: Mutex<HashMap<String, u32>>,
}

/// Counts a transfer against the limits until it is dropped.
struct Running {
    proxy: Arc<FileProxy>,
    account: String,
}

impl Drop for Running {
    fn drop(&mut self) {
        let mut running = self.proxy.running.lock();
        match running.get_mut(&self.account) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(running.remove(&self.account)),
        }
    }
}

impl FileProxy {
    /// Creates the proxy. It has no listener until [`FileProxy::listen`] is called.
    pub fn new(
        config: ConfigWatch,
        storage: Arc<dyn Storage>,
        peers: Peers,
        policy: Arc<Policy>,
        metrics: Arc<Metrics>,
    ) -> FileProxy {
        FileProxy {
            config,
            storage,
            peers,
            policy,
            metrics,
            tasks: OnceLock::new(),
            pending: Pending::default(),
            running: Mutex::default(),
        }
    }

    /// Starts a transfer on the member that has its connections.
    pub async fn activate(self: &Arc<Self>, stream: Bytestream) -> Activation {
        let here = self.activate_here(&stream).await;
        if here != Activation::Unknown {
            return here;
        }
        let message = messages::ActivateBytestream { stream };
        let replies = self.peers.ask_all_by_run(&message).await;
        let replies = replies
            .into_iter()
            .map(|(_, reply)| reply.unwrap_or(Activation::Failed));
        // The most informative reply wins. In ascending order: `Unknown`, `Failed`, `OneParty`, `Over` (a limit) and `Started`.
        replies.max().unwrap_or(here)
    }

    /// Starts a transfer if this process has its connections. They are closed if a limit refuses it.
    pub async fn activate_here(self: &Arc<Self>, stream: &Bytestream) -> Activation {
        let Some((lifecycle, runtime)) = self.tasks.get() else {
            return Activation::Unknown;
        };
        let sockets = match self.pending.take(&stream.hash) {
            Ok(sockets) => sockets,
            Err(refusal) => return refusal,
        };
        let running = match self.admit(&stream.account) {
            Ok(running) => running,
            Err(limit) => return self.refuse_by_limit(limit),
        };
        let meter = match Meter::start(self, stream).await {
            Ok(meter) => meter,
            Err(refusal) => return refusal,
        };
        let stop = lifecycle.soft_stop().clone();
        let transfer = relay::run(running, sockets, meter, stop);
        lifecycle.tasks().spawn_on(transfer, runtime);
        Activation::Started
    }

    /// Counts a new transfer, or returns the name of the limit that it would exceed.
    fn admit(self: &Arc<Self>, account: &str) -> Result<Running, &'static str> {
        let config = self.config.borrow().clone();
        let (limits, mut running) = (&config.file_proxy, self.running.lock());
        if running.values().sum::<u32>() >= limits.transfers {
            return Err("file_proxy.transfers");
        }
        let count = running.entry(account.to_owned()).or_default();
        if *count >= limits.transfers_per_account {
            return Err("file_proxy.transfers_per_account");
        }
        *count += 1;
        Ok(Running {
            proxy: self.clone(),
            account: account.to_owned(),
        })
    }

    /// Counts a refusal by a limit.
    fn refuse_by_limit(&self, limit: &'static str) -> Activation {
        self.metrics.refused(limit);
        Activation::Over(limit.to_owned())
    }

    fn measure(&self, metrics: &Metrics) {
        let config = self.config.borrow().clone();
        let (limits, running) = (
            &config.file_proxy,
            self.running.lock().values().sum::<u32>(),
        );
        metrics.limit("file_proxy.transfers", running, limits.transfers);
        let (waiting, max) = (self.pending.connections(), limits.pending_connections);
        metrics.limit("file_proxy.pending_connections", waiting, max);
    }
}
