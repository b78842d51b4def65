//! Keeps each host's source open across reloads, and applies the timeout and the limit on concurrent queries to it.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use eider_xmpp::sasl::ScramHash;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::{Checked, Fault, Found, Source, SourceGroup, Steps};
use crate::config::sources::{SourceKind, SourceSettings};
use crate::config::{ConfigWatch, Host};

/// Listing all groups may take this many times `timeout_ms`.
const LISTING_TIMEOUTS: u32 = 12;

/// The sources of all hosts.
pub struct AccountSources {
    config: ConfigWatch,
    open: Mutex<HashMap<String, Arc<HostSource>>>,
}

impl AccountSources {
    /// Opens each source when it is first needed.
    pub fn new(config: ConfigWatch) -> AccountSources {
        AccountSources {
            config,
            open: Mutex::default(),
        }
    }

    /// The source of a host, as it is configured now. `None` if the host has none.
    pub fn of(&self, host: &str) -> Option<Arc<HostSource>> {
        let config = self.config.borrow().clone();
        let host = config.host(host)?;
        host.source.kind?;
        let mut open = self.open.lock();
        let current = open.get(&host.name).filter(|one| one.is_for(host));
        if let Some(current) = current {
            return Some(current.clone());
        }
        let source = Arc::new(HostSource::open(host)?);
        open.insert(host.name.clone(), source.clone());
        Some(source)
    }
}

/// The source of one host.
pub struct HostSource {
    /// The host's name.
    pub host: String,
    /// The kind of the source.
    pub kind: SourceKind,
    /// The settings with which it was opened.
    pub settings: SourceSettings,
    source: Result<Arc<dyn Source>, Fault>,
    places: Semaphore,
    is_failing: AtomicBool,
}

impl HostSource {
    /// Opens a host's source for the caller alone. `None` if the host has none.
    pub fn open(host: &Host) -> Option<HostSource> {
        let kind = host.source.kind?;
        Some(HostSource {
            host: host.name.clone(),
            kind,
            settings: host.source.clone(),
            source: super::open(host, kind),
            places: Semaphore::new(host.source.concurrent_queries as usize),
            is_failing: AtomicBool::new(false),
        })
    }

    fn is_for(&self, host: &Host) -> bool {
        self.settings == host.source
    }

    /// Checks a password. An empty one is wrong, because directories take it for an anonymous login and accept it.
    pub async fn check(&self, name: &str, password: &str, steps: &Steps) -> Result<Checked, Fault> {
        if password.is_empty() {
            steps.note(|| "an empty password is refused without a query".to_owned());
            return Ok(Checked::Wrong);
        }
        let query =
            |source: Arc<dyn Source>| async move { source.check(name, password, steps).await };
        self.ask(1, query).await
    }

    /// Looks a name up.
    pub async fn look_up(&self, name: &str, steps: &Steps) -> Result<Found, Fault> {
        let query = |source: Arc<dyn Source>| async move { source.look_up(name, steps).await };
        self.ask(1, query).await
    }

    /// Lists the groups. `None` if the source provides none.
    pub async fn groups(&self, steps: &Steps) -> Result<Option<Vec<SourceGroup>>, Fault> {
        let query = |source: Arc<dyn Source>| async move { source.groups(steps).await };
        self.ask(LISTING_TIMEOUTS, query).await
    }

    /// The hashes for which the source has everybody's SCRAM keys.
    pub fn scram_hashes(&self) -> Vec<ScramHash> {
        let source = self.source.as_ref();
        source.map_or_else(|_| Vec::new(), |source| source.scram_hashes())
    }

    /// Runs a query within `timeouts` times `timeout_ms`, which includes the wait for its turn.
    pub async fn ask<T, F: Future<Output = Result<T, Fault>>>(
        &self,
        timeouts: u32,
        query: impl FnOnce(Arc<dyn Source>) -> F,
    ) -> Result<T, Fault> {
        let time = Duration::from_millis(self.settings.timeout_ms.into()) * timeouts;
        let asking = async move {
            let source = self.source.clone()?;
            let _place = self.places.acquire().await.map_err(Fault::new)?;
            query(source).await
        };
        let answer = tokio::time::timeout(time, asking).await;
        let late = |_| Err(Fault(format!("no answer within {} ms", time.as_millis())));
        let answer = answer.unwrap_or_else(late);
        self.record(answer.as_ref().err());
        answer
    }

    /// Logs the start and the end of an outage.
    fn record(&self, fault: Option<&Fault>) {
        let was_failing = self.is_failing.swap(fault.is_some(), Ordering::Relaxed);
        let host = self.host.as_str();
        match (fault, was_failing) {
            (Some(fault), false) => tracing::warn!(host, %fault, "the account source fails"),
            (Some(fault), true) => tracing::debug!(host, %fault, "the account source fails"),
            (None, true) => tracing::info!(host, "the account source answers again"),
            (None, false) => {}
        }
    }
}
