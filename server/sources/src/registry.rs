//! Keeps each host's source open across reloads, and applies the timeout and the limit on concurrent queries to it.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use eider_base::metrics::Metrics;
use eider_base::waiting::{Line, Queue};
use eider_config::sources::{SourceKind, SourceSettings};
use eider_config::{ConfigWatch, Host};
use eider_xmpp::sasl::ScramHash;
use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;

use crate::random_login::RandomLogin;
use crate::unknown_names::UnknownNames;
use crate::wrong_passwords::WrongPasswords;
use crate::{Checked, Fault, Found, Listing, Source, Steps};

/// Listing all groups may take this many times `timeout_ms`.
pub(crate) const LISTING_TIMEOUTS: u32 = 12;
/// How often a failing source is asked whether it answers again.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// The user name that is looked up to probe a failing source.
const PROBE_NAME: &str = "eider-probe";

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
        let current = open.get(&host.name).filter(|source| source.is_for(host));
        if let Some(current) = current {
            return Some(current.clone());
        }
        let source = Arc::new(HostSource::open(host)?);
        open.insert(host.name.clone(), source.clone());
        Some(source)
    }

    /// Closes the sources that a reload has removed, and notices the end of an outage. It runs until it is dropped.
    pub fn run_background_work(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut config = self.config.clone();
            loop {
                let latest = config.borrow_and_update().clone();
                self.open.lock().retain(|name, opened| {
                    // Drop a source that could not be opened, so that it is opened again. A missing file may exist by now.
                    opened.source.is_ok()
                        && latest.host(name).is_some_and(|host| opened.is_for(host))
                });
                let hosts = latest
                    .hosts
                    .iter()
                    .filter(|host| host.source.kind.is_some());
                let all: Vec<_> = hosts.filter_map(|host| self.of(&host.name)).collect();
                let is_idle = all.is_empty();
                let probes: Vec<_> = all.into_iter().map(HostSource::probe).collect();
                join_all(probes).await;
                tokio::select! {
                    () = tokio::time::sleep(PROBE_INTERVAL), if !is_idle => {}
                    changed = config.changed() => if changed.is_err() { return },
                }
            }
        })
    }

    /// Reports the state and the queries of each source.
    pub fn measure(&self, metrics: &Metrics) {
        for source in self.open.lock().values() {
            let host = source.host.as_str();
            let is_failing =
                source.is_failing.load(Ordering::Relaxed) || source.suspected_fault().is_some();
            metrics
                .source_failing
                .set(&[host], f64::from(u8::from(is_failing)));
            for (outcome, count) in [("answered", &source.answered), ("failed", &source.failed)] {
                let count = count.load(Ordering::Relaxed) as f64;
                metrics.source_queries.set(&[host, outcome], count);
            }
        }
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
    /// The recipients of recent stanzas that the source did not know.
    pub unknown: UnknownNames,
    pub(crate) wrong_passwords: WrongPasswords,
    random_login: RandomLogin,
    source: Result<Arc<dyn Source>, Fault>,
    places: Line,
    /// Whether the last query ended in a fault, or the source accepts any password.
    is_failing: AtomicBool,
    /// Whether the last query timed out.
    is_slow: AtomicBool,
    /// When and why the source's answers were last found implausible.
    implausible: Mutex<Option<(Instant, Fault)>>,
    answered: AtomicU64,
    failed: AtomicU64,
}

impl HostSource {
    /// Opens a separate instance of a host's source, which is not shared. `None` if the host has none.
    pub fn open(host: &Host) -> Option<HostSource> {
        let kind = host.source.kind?;
        let source = crate::open(host, kind);
        let capacity = source.as_ref().map_or(u32::MAX, |source| source.capacity());
        let places = host.source.concurrent_queries.min(capacity) as usize;
        Some(HostSource {
            host: host.name.clone(),
            kind,
            settings: host.source.clone(),
            unknown: UnknownNames::new(host.source.unknown_names_per_minute),
            places: Line::new(Queue::Source, &host.name, places, crate::wait_max(host)),
            is_failing: AtomicBool::new(source.is_err()),
            is_slow: AtomicBool::new(false),
            implausible: Mutex::default(),
            wrong_passwords: WrongPasswords::new(),
            random_login: RandomLogin::default(),
            answered: AtomicU64::new(0),
            failed: AtomicU64::new(0),
            source,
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
        let checked = self.run_check(name, password, steps).await;
        // A provider is not asked about passwords, so the answer says nothing about an outage.
        if self.oidc().is_none() {
            self.record(checked.as_ref().err());
        }
        checked
    }

    /// Checks a password, and then that the source does not accept every password. Both use one place, so that the logins of a
    /// crowd do not wait for a test at the end of the queue.
    async fn run_check(&self, name: &str, password: &str, steps: &Steps) -> Result<Checked, Fault> {
        let source = self.source.clone()?;
        let _place = self.places.enter().await?;

        let checked = self.timed(1, source.check(name, password, steps)).await?;
        if matches!(checked, Checked::Right(_))
            && matches!(self.kind, SourceKind::Http | SourceKind::Command)
        {
            let test = self.random_login.ensure_refused(&*source, Instant::now());
            self.timed(2, test).await?;
        }
        Ok(checked)
    }

    /// Looks a name up.
    pub async fn look_up(&self, name: &str, steps: &Steps) -> Result<Found, Fault> {
        let query = |source: Arc<dyn Source>| async move { source.look_up(name, steps).await };
        let found = self.run(1, query).await;
        // `CannotTell` is returned without a query, so it says nothing about an outage.
        if !matches!(found, Ok(Found::CannotTell)) {
            self.record(found.as_ref().err());
        }
        found
    }

    /// See [`Source::list`].
    pub async fn list(&self, steps: &Steps) -> Result<Option<Listing>, Fault> {
        let query = |source: Arc<dyn Source>| async move { source.list(steps).await };
        let listing = self.run(LISTING_TIMEOUTS, query).await;
        // `None` means that the source is not configured for listing, which says nothing about an outage.
        if !matches!(listing, Ok(None)) {
            self.record(listing.as_ref().err());
        }
        listing
    }

    /// Why none of the users that the source has seen can log in, if that is so.
    pub fn unusable(&self) -> Option<Fault> {
        self.source.as_ref().ok()?.unusable()
    }

    /// The hashes for which the source has everybody's SCRAM keys.
    pub fn scram_hashes(&self) -> Vec<ScramHash> {
        let source = self.source.as_ref();
        source.map_or_else(|_| Vec::new(), |source| source.scram_hashes())
    }

    /// The OpenID Connect provider, if the source is one and could be opened.
    pub fn oidc(&self) -> Option<&crate::oidc::Oidc> {
        self.source.as_ref().ok()?.oidc()
    }

    /// The verifier of tokens, for a source of the kind `jwt`.
    pub fn jwt(&self) -> Result<&crate::jwt::Jwt, Fault> {
        let source = self.source.as_ref().map_err(Fault::clone)?;
        source
            .jwt()
            .ok_or_else(|| Fault::new("a reload has replaced the source"))
    }

    /// Whether the last query has timed out.
    pub fn is_slow(&self) -> bool {
        self.is_slow.load(Ordering::Relaxed)
    }

    /// Reports the source as failing although it answers, because its answers are implausible.
    pub fn set_suspected_fault(&self, reason: Option<Fault>) {
        *self.implausible.lock() = reason.map(|reason| (Instant::now(), reason));
    }

    /// The reason from [`HostSource::set_suspected_fault`]. It expires, because another cluster member may have taken over the
    /// checks that would clear it.
    pub fn suspected_fault(&self) -> Option<Fault> {
        let (at, reason) = self.implausible.lock().clone()?;
        let seconds = u64::from(self.settings.recheck_seconds.max(60));
        (at.elapsed().as_secs() < seconds).then_some(reason)
    }

    /// Sends a test query if the source is failing, to notice when it answers again.
    async fn probe(self: Arc<Self>) {
        if self.is_failing.load(Ordering::Relaxed) {
            let steps = Steps::default();
            match self.oidc() {
                // One timeout for each of three requests: the discovery document, the keys and the token endpoint.
                Some(oidc) => drop(self.ask(3, |_| Source::probe(oidc, &steps)).await),
                None => drop(self.look_up(PROBE_NAME, &steps).await),
            }
        }
    }

    /// Waits for a place, runs a query within `timeouts` times `timeout_ms`, and records the outcome.
    pub async fn ask<T, F: Future<Output = Result<T, Fault>>>(
        &self,
        timeouts: u32,
        query: impl FnOnce(Arc<dyn Source>) -> F,
    ) -> Result<T, Fault> {
        let answer = self.run(timeouts, query).await;
        self.record(answer.as_ref().err());
        answer
    }

    /// Like `ask`, but leaves it to the caller to record the outcome.
    async fn run<T, F: Future<Output = Result<T, Fault>>>(
        &self,
        timeouts: u32,
        query: impl FnOnce(Arc<dyn Source>) -> F,
    ) -> Result<T, Fault> {
        let source = self.source.clone()?;
        let _place = self.places.enter().await?;
        self.timed(timeouts, query(source)).await
    }

    /// Runs a query that has a place within `timeouts` times `timeout_ms`.
    async fn timed<T>(
        &self,
        timeouts: u32,
        query: impl Future<Output = Result<T, Fault>>,
    ) -> Result<T, Fault> {
        let time = Duration::from_millis(self.settings.timeout_ms.into()) * timeouts;
        let has_own_timeout = self
            .source
            .as_ref()
            .is_ok_and(|source| source.has_own_timeout());

        let began = tokio::time::Instant::now();
        let answer = if has_own_timeout {
            query.await
        } else {
            crate::within(time, query).await
        };
        // A failure after half the time counts as a timeout too, because a source with several servers gives up on each of them
        // earlier.
        let has_failed = answer.as_ref().is_err_and(|fault| !fault.is_overload());
        let is_slow = has_failed && began.elapsed() >= time / 2;
        self.is_slow.store(is_slow, Ordering::Relaxed);
        answer
    }

    /// Counts a query, and logs the start and the end of an outage. Overload says nothing about one.
    pub fn record(&self, fault: Option<&Fault>) {
        if fault.is_some_and(Fault::is_overload) {
            return;
        }

        let count = fault.map_or(&self.answered, |_| &self.failed);
        count.fetch_add(1, Ordering::Relaxed);
        // A source that accepts any password may still answer lookups.
        let is_failing = fault.is_some() || self.random_login.was_accepted();
        let was_failing = self.is_failing.swap(is_failing, Ordering::Relaxed);
        let host = self.host.as_str();
        match (fault, was_failing) {
            (Some(fault), false) => tracing::warn!(host, %fault, "the account source fails"),
            (Some(fault), true) => tracing::debug!(host, %fault, "the account source fails"),
            (None, true) if !is_failing => tracing::info!(host, "the account source answers again"),
            (None, _) => {}
        }
    }
}
