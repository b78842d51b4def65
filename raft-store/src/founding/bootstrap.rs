//! Founds, joins or resumes a cluster at startup, and then monitors the founding record.
//!
//! The founding record is one row, stored outside the Raft log, that names the cluster and the member that may found (create)
//! it.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::sleep;

use super::cluster_selector::{ClusterSelector, Selection};
use super::record_monitor::RecordMonitor;
use crate::raft::core::Core;
use crate::serve::Server;
use crate::waiters::Waiters;

/// How often a hello is sent to the discovered addresses without a connection, until this run is registered.
const GREET_INTERVAL: Duration = Duration::from_secs(2);

/// The task that establishes and monitors this member's place in a cluster.
pub(crate) struct Bootstrap {
    pub(crate) selector: ClusterSelector,
    pub(crate) server: Arc<Server>,
    pub(crate) core: Core,
    pub(crate) waiters: Waiters,
}

impl Bootstrap {
    /// Runs until the store has closed. Fails the store if it cannot found, join or resume a cluster.
    pub(crate) async fn run(self) {
        let waiters = self.waiters.clone();
        let core = self.core.clone();
        tokio::select! {
            biased;
            () = waiters.closed() => {}
            ended = self.bootstrap() => match ended {
                Ok(never) => match never {},
                Err(reason) => core.fail(reason).await,
            },
        }
    }

    /// Selects the cluster and initialises it if this member is the founder. Then monitors the founding record forever, and
    /// contacts the discovered addresses until this run is registered.
    async fn bootstrap(self) -> Result<Infallible, String> {
        let parts = self.selector.parts.clone();
        let (link, tracker) = (self.selector.link.clone(), self.selector.tracker.clone());
        let search = self.selector.search.clone();
        let choice = self.selector.identity.choice;
        let founder = choice.is_some_and(|choice| choice.founder);
        let selection = self.selector.run().await;
        let selection = selection.map_err(|error| error.to_string())?;
        let cluster = selection.cluster();
        // The founder creates the cluster's CA. So does a founder that resumes, because a cluster created offline has no CA yet.
        let resuming = matches!(selection, Selection::Resume(_));
        let is_founder = match selection {
            Selection::Found(_) => true,
            Selection::Resume(_) => founder,
            Selection::Join(_) => false,
        };
        if is_founder {
            let found = parts.transport.found(resuming).await;
            found.map_err(|error| {
                format!("cannot set up the cluster's CA and certificates: {error}")
            })?;
        }
        self.server.set_cluster(cluster);
        if matches!(selection, Selection::Found(_)) {
            self.core.found().await?;
        }
        if !matches!(selection, Selection::Resume(_)) {
            // Send a new hello, because the first one told the peers that this member has no cluster.
            link.renew();
        }
        let monitor = RecordMonitor {
            record: parts.founding.clone(),
            clock: parts.clock.clone(),
            tracker: tracker.clone(),
            cluster,
        };
        let leading = || self.core.is_leading();
        // A joining member has no replicated peer addresses yet. If its only contact fails, only discovery finds the others.
        let greets = async {
            loop {
                sleep(parts.clock.wait(GREET_INTERVAL)).await;
                let limit = parts.clock.wait(parts.transport.connect_timeout());
                let mut addresses = search.found().0;
                // Greeting a connected peer would only cost both sides another handshake.
                let peers = link.peers();
                addresses
                    .retain(|address| !peers.iter().any(|peer| peer.addresses.contains(address)));
                join_all(addresses.iter().map(|address| link.greet(address, limit))).await;
            }
        };
        let registered = async {
            tracker.set_waiting(format!("a majority of the members of cluster {cluster}"));
            tokio::select! {
                biased;
                _ = self.waiters.registered() => {}
                () = greets => {}
            }
            tracker.clear_waiting();
        };
        Ok(tokio::join!(biased; monitor.run(leading), registered).0)
    }
}
