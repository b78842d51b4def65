//! Keeps the ACME records (public certificates and orders) in the Raft store, and selects the one member that orders for all.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use eider_base::tasks;
use eider_tls::acme::{Error, Records, Versioned};
use raft_store::ids::Revision;
use raft_store::watch::Event;
use raft_store::{Expect, Store, WriteOutcome};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

const PREFIX: &str = "acme/";
/// The lock of the run that orders certificates. Another run takes it if that one dies.
const ORDERER: &[u8] = b"acme/orderer";
/// The timeout for an operation on the Raft store.
const STORE_TIMEOUT: Duration = Duration::from_secs(5);
/// How often to check whether the lock is free.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The ACME records in the Raft store, with a notification for each change.
pub struct SharedRecords {
    store: Store,
    changes: watch::Sender<()>,
}

fn away(error: impl ToString) -> Error {
    Error::Away(error.to_string())
}

fn soon() -> Instant {
    Instant::now() + STORE_TIMEOUT
}

impl SharedRecords {
    pub fn new(store: Store) -> Arc<Self> {
        let changes = watch::Sender::new(());
        let shared = Arc::new(SharedRecords { store, changes });
        tasks::spawn(shared.clone().follow());
        shared
    }

    async fn follow(self: Arc<Self>) {
        let Ok(mut watch) = self.store.watch(PREFIX.as_bytes(), None) else {
            return tracing::error!(
                "cannot watch for new certificates; restart this member to load them"
            );
        };
        while let Some(event) = watch.next().await {
            if let Event::Resync { at } = event {
                watch.resume(at);
            }
            self.changes.send_replace(());
        }
    }

    /// Waits until this run has the lock for ordering.
    pub async fn turn(&self) {
        while !self.is_ours().await {
            sleep(POLL_INTERVAL).await;
        }
        tracing::info!("this member now orders the certificates for the cluster");
    }

    async fn is_ours(&self) -> bool {
        let (Ok((there, _)), Some(own)) = (self.store.get(ORDERER), self.store.incarnation())
        else {
            return false;
        };
        let expect = match there {
            Some(there) if !there.orphaned => return there.owner == Some(own),
            Some(there) => Expect::Revision(there.revision),
            None => Expect::Absent,
        };
        let put = self
            .store
            .put_if(ORDERER, Bytes::new(), expect, Some(own), soon());
        matches!(put.await, Ok(WriteOutcome::Written(_)))
    }

    /// Leaves ordering to another member.
    pub async fn leave(&self) {
        if let (Ok((Some(there), _)), Some(own)) =
            (self.store.get(ORDERER), self.store.incarnation())
            && there.owner == Some(own)
        {
            let expect = Expect::Revision(there.revision);
            // Where that fails, the others find this run dead a moment later.
            let _ = self.store.delete_if(ORDERER, expect, soon()).await;
        }
    }
}

#[async_trait]
impl Records for SharedRecords {
    async fn get(&self, key: &str) -> Result<Option<Versioned>, Error> {
        let (there, _) = self
            .store
            .get(format!("{PREFIX}{key}").as_bytes())
            .map_err(away)?;
        Ok(there.map(|there| (there.value.to_vec(), there.revision.0)))
    }

    async fn put(&self, key: &str, value: Vec<u8>, version: u64) -> Result<u64, Error> {
        let expect = match version {
            0 => Expect::Absent,
            version => Expect::Revision(Revision(version)),
        };
        let key = format!("{PREFIX}{key}");
        let put = self
            .store
            .put_if(key.as_bytes(), value.into(), expect, None, soon());
        match put.await.map_err(away)? {
            WriteOutcome::Written(revision) => Ok(revision.0),
            WriteOutcome::Conflict(_) => Err(Error::Changed),
        }
    }

    async fn catch_up(&self) -> Result<(), Error> {
        self.store.read_barrier(soon()).await.map_err(away)?;
        Ok(())
    }

    fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }
}
