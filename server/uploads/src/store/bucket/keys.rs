//! The configured access keys of a bucket. They are read from their source again after a refusal, because they may have been
//! rotated.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use aws_credential_types::provider::{ProvideCredentials, future};
use eider_aws::s3::config::Credentials;
use eider_aws::s3::config::interceptors::InterceptorContext;
use eider_aws::s3::config::retry::{ClassifyRetry, RetryAction};
use eider_config::{Bucket as Settings, Config, Secret, Sources};
use parking_lot::Mutex;

/// Refusals cause at most one read in this time. A key may also just lack a permission, and a secret store charges for reads.
const REREAD_INTERVAL: Duration = Duration::from_secs(5);
/// How long a request waits for the source before it uses the keys that it has.
const REREAD_TIMEOUT: Duration = Duration::from_secs(10);

/// Finds a bucket's settings in the configuration.
type Section = fn(&Config) -> &Settings;

/// A bucket's access keys. Clones share them.
#[derive(Clone)]
pub struct Keys(Arc<Shared>);

struct Shared {
    /// The settings at the start, which say whose keys these are.
    settings: Settings,
    sources: Sources,
    section: Section,
    /// Locked during a read, so that other requests wait for its result.
    current: tokio::sync::Mutex<Credentials>,
    is_stale: AtomicBool,
    /// When a refusal last caused a read.
    refused_at: Mutex<Option<Instant>>,
    /// When a read last found other keys.
    changed_at: Mutex<Option<Instant>>,
}

/// The keys in `settings`, if it has any.
pub(super) fn configured(settings: &Settings) -> Option<Credentials> {
    let text = |key: &Option<Secret>| key.as_ref().map_or("", Secret::reveal).trim().to_owned();
    let (access, secret) = (text(&settings.access_key), text(&settings.secret_key));
    (!access.is_empty()).then(|| Credentials::new(access, secret, None, None, "eider"))
}

fn is_recent(time: Option<Instant>) -> bool {
    time.is_some_and(|time| time.elapsed() < REREAD_INTERVAL)
}

impl Keys {
    /// `None` if the section has no keys, so that the machine's credentials are used.
    pub fn rereading(config: &Config, sources: &Sources, section: Section) -> Option<Keys> {
        let settings = section(config);
        Some(Keys(Arc::new(Shared {
            current: configured(settings)?.into(),
            settings: settings.clone(),
            sources: sources.clone(),
            section,
            is_stale: AtomicBool::new(false),
            refused_at: Mutex::default(),
            changed_at: Mutex::default(),
        })))
    }

    /// Makes the next request read the keys again.
    pub fn expire(&self) {
        self.0.is_stale.store(true, Ordering::SeqCst);
    }

    async fn current(&self) -> Credentials {
        let mut current = self.0.current.lock().await;
        if self.0.is_stale.swap(false, Ordering::SeqCst)
            && let Some(new) = self.read().await
            && new != *current
        {
            tracing::info!("using new access keys for the bucket");
            *current = new;
            *self.0.changed_at.lock() = Some(Instant::now());
        }
        current.clone()
    }

    async fn read(&self) -> Option<Credentials> {
        let shared = self.0.clone();
        let reading = tokio::task::spawn_blocking(move || match shared.sources.load() {
            Ok(config) => Some((shared.section)(&config).clone()),
            Err(error) => {
                tracing::warn!("cannot reload the bucket's keys: {error}");
                None
            }
        });
        let read = tokio::time::timeout(REREAD_TIMEOUT, reading).await;
        let new = read.ok()?.ok()??;
        // The keys of another bucket must wait for the restart that moves to it.
        configured(&new).filter(|_| new.has_same_location(&self.0.settings))
    }

    /// Notes a refusal, and returns whether another attempt may have other keys.
    fn refused(&self) -> bool {
        let mut refused_at = self.0.refused_at.lock();
        if !is_recent(*refused_at) {
            *refused_at = Some(Instant::now());
            self.expire();
        }
        let is_reading = self.0.current.try_lock().is_err();
        self.0.is_stale.load(Ordering::SeqCst) || is_reading || is_recent(*self.0.changed_at.lock())
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Keys")
    }
}

impl ProvideCredentials for Keys {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        future::ProvideCredentials::new(async { Ok(self.current().await) })
    }
}

/// Makes the SDK repeat a refused request. It asks for the keys before each attempt.
impl ClassifyRetry for Keys {
    fn classify_retry(&self, attempt: &InterceptorContext) -> RetryAction {
        let status = attempt.response().map(|answer| answer.status().as_u16());
        if matches!(status, Some(401 | 403)) && self.refused() {
            RetryAction::client_error()
        } else {
            RetryAction::NoActionIndicated
        }
    }

    fn name(&self) -> &'static str {
        "refused access keys"
    }
}
