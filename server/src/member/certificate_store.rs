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
/// The key of the lock that the process ordering certificates holds. Another member takes it if that process dies.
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

fn unavailable(error: impl ToString) -> Error {
    Error::Unavailable(error.to_string())
}

fn deadline() -> Instant {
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

    /// Waits until this process holds the lock for ordering certificates.
    pub async fn acquire_lock(&self) {
        while !self.try_lock().await {
            sleep(POLL_INTERVAL).await;
        }
        tracing::info!("this member now orders the certificates for the cluster");
    }

    async fn try_lock(&self) -> bool {
        let (Ok((entry, _)), Some(own)) = (self.store.get(ORDERER), self.store.incarnation())
        else {
            return false;
        };
        let expect = match entry {
            Some(entry) if !entry.orphaned => return entry.owner == Some(own),
            Some(entry) => Expect::Revision(entry.revision),
            None => Expect::Absent,
        };
        let put = self
            .store
            .put_if(ORDERER, Bytes::new(), expect, Some(own), deadline());
        matches!(put.await, Ok(WriteOutcome::Written(_)))
    }

    /// Releases the lock, if this process holds it, so that another member orders the certificates.
    pub async fn leave(&self) {
        if let (Ok((Some(entry), _)), Some(own)) =
            (self.store.get(ORDERER), self.store.incarnation())
            && entry.owner == Some(own)
        {
            let expect = Expect::Revision(entry.revision);
            // If this fails, the lock becomes free a moment later, when this member's lease expires.
            let _ = self.store.delete_if(ORDERER, expect, deadline()).await;
        }
    }
}

#[async_trait]
impl Records for SharedRecords {
    async fn get(&self, key: &str) -> Result<Option<Versioned>, Error> {
        let (entry, _) = self
            .store
            .get(format!("{PREFIX}{key}").as_bytes())
            .map_err(unavailable)?;
        Ok(entry.map(|entry| (entry.value.to_vec(), entry.revision.0)))
    }

    async fn put(&self, key: &str, value: Vec<u8>, version: u64) -> Result<u64, Error> {
        let expect = match version {
            0 => Expect::Absent,
            version => Expect::Revision(Revision(version)),
        };
        let key = format!("{PREFIX}{key}");
        let put = self
            .store
            .put_if(key.as_bytes(), value.into(), expect, None, deadline());
        match put.await.map_err(unavailable)? {
            WriteOutcome::Written(revision) => Ok(revision.0),
            WriteOutcome::Conflict(_) => Err(Error::Changed),
        }
    }

    async fn catch_up(&self) -> Result<(), Error> {
        self.store
            .read_barrier(deadline())
            .await
            .map_err(unavailable)?;
        Ok(())
    }

    fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }
}
