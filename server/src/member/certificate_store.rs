//! Keeps the ACME records (public certificates and orders) in the Raft store, and selects the one member that orders for all.
//!
//! The database has a copy of each encrypted record, from which a cluster that replaces a lost one continues.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use eider_base::tasks;
use eider_storage::{Members, Storage};
use eider_tls::Seal;
use eider_tls::acme::{Error, Records, Versioned};
use raft_store::ids::Revision;
use raft_store::watch::Event;
use raft_store::{Expect, Store, WriteOutcome};
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep};

const PREFIX: &str = "acme/";
/// The prefix of the copies in the database. A single server's records have another one, because their encryption key differs.
const COPY_PREFIX: &str = "cluster_acme/";
/// How often the member that orders certificates looks for records that it has not copied.
const COPY_INTERVAL: Duration = Duration::from_secs(10);
/// The key of the lock that the process ordering certificates holds. Another member takes it if that process dies.
const ORDERER: &[u8] = b"acme/orderer";
/// The timeout for an operation on the Raft store.
const STORE_TIMEOUT: Duration = Duration::from_secs(5);
/// How often to check whether the lock is free.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The ACME records in the Raft store, with a notification for each change.
pub struct SharedRecords {
    store: Store,
    storage: Arc<dyn Storage>,
    /// The revision of each record that this process has copied to the database. The lock keeps the copies in order.
    copied: Mutex<HashMap<String, Revision>>,
    changes: watch::Sender<()>,
}

fn unavailable(error: impl ToString) -> Error {
    Error::Unavailable(error.to_string())
}

fn deadline() -> Instant {
    Instant::now() + STORE_TIMEOUT
}

impl SharedRecords {
    /// Adds the records that only the database has to the Raft store, and starts watching it.
    pub async fn open(
        store: Store,
        storage: Arc<dyn Storage>,
        members: &Members,
    ) -> Result<Arc<Self>, eider_cluster::Error> {
        let mut after = String::new();
        loop {
            let page = members.meta_page(COPY_PREFIX, &after).await?;
            if page.is_empty() {
                break;
            }
            for (copy_key, value) in page {
                let key = copy_key.replacen(COPY_PREFIX, PREFIX, 1).into_bytes();
                if store.get(&key)?.0.is_none() {
                    store
                        .put_if(&key, value.into(), Expect::Absent, None, deadline())
                        .await?;
                }
                after = copy_key;
            }
        }
        let shared = Arc::new(SharedRecords {
            store,
            storage,
            copied: Mutex::default(),
            changes: watch::Sender::new(()),
        });
        tasks::spawn(shared.clone().follow());
        Ok(shared)
    }

    /// Keeps the copies in the database complete. Version 0.2.0 made none, and a write that fails can leave a wrong one.
    pub async fn keep_copies(&self) -> Infallible {
        loop {
            if let Err(error) = self.copy_changed().await {
                tracing::debug!(%error, "cannot copy the ACME records to the database");
            }
            sleep(COPY_INTERVAL).await;
        }
    }

    async fn copy_changed(&self) -> Result<(), Error> {
        let mut after: Option<Bytes> = None;
        loop {
            let mut copied = self.copied.lock().await;
            let next = self.store.scan(PREFIX.as_bytes(), after.as_deref(), 1);
            let Some(record) = next.map_err(unavailable)?.0.pop() else {
                return Ok(());
            };
            let key = String::from_utf8_lossy(&record.key[PREFIX.len()..]).into_owned();
            if record.key != ORDERER && copied.get(&key) != Some(&record.versioned.revision) {
                self.copy(&key, &record.versioned.value).await?;
                copied.insert(key, record.versioned.revision);
            }
            after = Some(record.key);
        }
    }

    /// Encrypts the records again that an older secret has encrypted, and returns whether there were any. Only the holder of the
    /// lock may call this, because it alone keeps the copies in order.
    pub async fn reseal(&self, seal: &Seal) -> Result<bool, Error> {
        let (mut after, mut has_found) = (None::<Bytes>, false);
        loop {
            let next = self.store.scan(PREFIX.as_bytes(), after.as_deref(), 1);
            let Some(record) = next.map_err(unavailable)?.0.pop() else {
                return self.copy_changed().await.map(|()| has_found);
            };
            if let Some(sealed) = seal.reseal(&record.versioned.value) {
                let key = String::from_utf8_lossy(&record.key[PREFIX.len()..]);
                self.put(&key, sealed, record.versioned.revision.0).await?;
                has_found = true;
            }
            after = Some(record.key);
        }
    }

    async fn copy(&self, key: &str, value: &[u8]) -> Result<(), Error> {
        let key = format!("{COPY_PREFIX}{key}");
        self.storage
            .meta_set(&key, value)
            .await
            .map_err(unavailable)
    }

    async fn follow(self: Arc<Self>) {
        let Ok(mut watch) = self.store.watch(PREFIX.as_bytes(), None) else {
            return tracing::error!(
                "cannot watch for new certificates; restart this member to load them"
            );
        };
        while let Some(event) = watch.next().await {
            // The watch has missed events, and delivers no more until it is resumed.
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

    /// Takes the lock if it is free, and returns whether this process holds it. An orphaned lock can be taken over.
    pub async fn try_lock(&self) -> bool {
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
        let mut copied = self.copied.lock().await;
        if self
            .get(key)
            .await?
            .is_some_and(|(_, current)| current != version)
        {
            return Err(Error::Changed);
        }
        // The copy comes first. An order that has reached the CA then counts towards the rate limits even after a recovery.
        copied.remove(key);
        self.copy(key, &value).await?;
        let store_key = format!("{PREFIX}{key}");
        let put = self
            .store
            .put_if(store_key.as_bytes(), value.into(), expect, None, deadline());
        match put.await.map_err(unavailable)? {
            WriteOutcome::Written(revision) => {
                copied.insert(key.to_owned(), revision);
                Ok(revision.0)
            }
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
