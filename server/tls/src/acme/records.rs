//! Storage for ACME accounts, orders and certificates.
//!
//! A single server uses rows in its database ([`Rows`]), and a cluster uses the Raft store. In both cases, a [`Vault`] encrypts the
//! records.

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use async_trait::async_trait;
use eider_storage::Storage;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::{Mutex, watch};

use crate::{Error as TlsError, Seal, local};

/// Why a record could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The record has changed since it was read, and must be read again.
    #[error("another member changed the ACME record")]
    Changed,
    /// The database or the cluster is unavailable.
    #[error("{0}")]
    Unavailable(String),
}

/// A value and its version.
pub type Versioned = (Vec<u8>, u64);

/// A key-value store for encrypted records.
#[async_trait]
pub trait Records: Send + Sync + 'static {
    /// Reads a key from the local copy, which may be stale.
    async fn get(&self, key: &str) -> Result<Option<Versioned>, Error>;

    /// Writes a value if the key is still at `version` (0 if absent). Returns the new version.
    async fn put(&self, key: &str, value: Vec<u8>, version: u64) -> Result<u64, Error>;

    /// Waits until all earlier writes are visible on this member.
    async fn catch_up(&self) -> Result<(), Error>;

    /// A channel that is notified whenever a record may have changed.
    fn changes(&self) -> watch::Receiver<()>;
}

/// Reads and writes records with encryption.
#[derive(Clone)]
pub struct Vault {
    records: Arc<dyn Records>,
    seal: Arc<Seal>,
}

impl Vault {
    pub fn new(records: Arc<dyn Records>, seal: Seal) -> Self {
        let seal = Arc::new(seal);
        Vault { records, seal }
    }

    /// Reads a record and its version. The record is `None` if it is absent or encrypted with another secret.
    pub async fn open<T: DeserializeOwned>(&self, key: &str) -> Result<(Option<T>, u64), Error> {
        let Some((sealed, version)) = self.records.get(key).await? else {
            return Ok((None, 0));
        };
        let text = self.seal.open(&sealed);
        let read = text.and_then(|text| serde_json::from_str(&text).ok());
        Ok((read, version))
    }

    /// Reads a record for an update. A missing or unreadable one is replaced by the default.
    pub async fn read<T: DeserializeOwned + Default>(&self, key: &str) -> Result<(T, u64), Error> {
        let (read, version) = self.open(key).await?;
        if read.is_none() && version > 0 {
            tracing::warn!(
                key,
                "the stored certificates were encrypted with another secret; ordering new ones"
            );
        }
        Ok((read.unwrap_or_default(), version))
    }

    /// A record's version, or 0 if it is absent.
    pub async fn version(&self, key: &str) -> Result<u64, Error> {
        let entry = self.records.get(key).await?;
        Ok(entry.map_or(0, |(_, version)| version))
    }

    /// Writes a record if it is still at `version`. Returns the new version.
    pub async fn write(
        &self,
        key: &str,
        value: &impl Serialize,
        version: u64,
    ) -> Result<u64, Error> {
        let text = serde_json::to_string(value).expect("records are plain data");
        self.records.put(key, self.seal.seal(&text), version).await
    }

    pub async fn catch_up(&self) -> Result<(), Error> {
        self.records.catch_up().await
    }

    pub fn changes(&self) -> watch::Receiver<()> {
        self.records.changes()
    }
}

/// The records of a single server, in its database.
pub struct Rows {
    storage: Arc<dyn Storage>,
    /// The records that have been read or written; `None` for an absent one. Versions exist only here and start at 1 in each
    /// process, because no other process writes the records.
    cache: Mutex<HashMap<String, Option<Versioned>>>,
    changes: watch::Sender<()>,
}

impl Rows {
    pub fn new(storage: Arc<dyn Storage>) -> Self {
        Rows {
            storage,
            cache: Mutex::default(),
            changes: watch::Sender::new(()),
        }
    }

    async fn cached<'a>(
        &self,
        cache: &'a mut HashMap<String, Option<Versioned>>,
        key: &str,
    ) -> Result<&'a mut Option<Versioned>, Error> {
        if !cache.contains_key(key) {
            let stored = self
                .storage
                .meta_get(&row(key))
                .await
                .map_err(unavailable)?;
            cache.insert(key.to_owned(), stored.map(|value| (value, 1)));
        }
        Ok(cache.entry(key.to_owned()).or_default())
    }
}

/// A record's key in the table `meta`.
fn row(key: &str) -> String {
    format!("acme/{key}")
}

fn unavailable(error: impl ToString) -> Error {
    Error::Unavailable(error.to_string())
}

#[async_trait]
impl Records for Rows {
    async fn get(&self, key: &str) -> Result<Option<Versioned>, Error> {
        let mut cache = self.cache.lock().await;
        Ok(self.cached(&mut cache, key).await?.clone())
    }

    async fn put(&self, key: &str, value: Vec<u8>, version: u64) -> Result<u64, Error> {
        let mut cache = self.cache.lock().await;
        let entry = self.cached(&mut cache, key).await?;
        if entry.as_ref().map_or(0, |(_, version)| *version) != version {
            return Err(Error::Changed);
        }
        self.storage
            .meta_set(&row(key), &value)
            .await
            .map_err(unavailable)?;
        *entry = Some((value, version + 1));
        self.changes.send_replace(());
        Ok(version + 1)
    }

    async fn catch_up(&self) -> Result<(), Error> {
        Ok(())
    }

    fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }
}

/// Reads or creates a single server's key for its records. Without the file, for example after a restore, ACME starts over.
///
/// # Errors
/// [`TlsError::Io`] if it cannot be read or written.
pub fn own_seal(data_directory: &Path) -> Result<Seal, TlsError> {
    if let Some(seal) = stored_seal(data_directory)? {
        return Ok(seal);
    }
    let mut fresh = [0u8; 32];
    aws_lc_rs::rand::fill(&mut fresh).expect("the system has randomness");
    local::write(&data_directory.join(KEY_FILE), fresh, 0o600)?;
    Ok(Seal::new(&fresh, PURPOSE))
}

/// Reads a single server's key for its records, if one has used this data directory.
pub(super) fn stored_seal(data_directory: &Path) -> Result<Option<Seal>, TlsError> {
    let path = data_directory.join(KEY_FILE);
    match fs::read(&path) {
        Ok(secret) if !secret.is_empty() => Ok(Some(Seal::new(&secret, PURPOSE))),
        Err(source) if source.kind() != io::ErrorKind::NotFound => {
            Err(TlsError::Io { path, source })
        }
        _ => Ok(None),
    }
}

const KEY_FILE: &str = "acme.key";

/// The label with which the records' encryption key is derived from a secret.
pub const PURPOSE: &str = "eider public certificates";
