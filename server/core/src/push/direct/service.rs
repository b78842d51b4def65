//! One push service in use: its credentials, its connections, and whether it works.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use aws_lc_rs::hmac;
use eider_base::errors::storage_error;
use eider_base::https::{Https, authorities};
use eider_base::random;
use eider_config::push_services::{PushKind, PushService};
use eider_storage::{AccountId, Storage};
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use quick_cache::sync::Cache;
use tokio::sync::Semaphore;

use super::apns::Apns;
use super::content::{Content, Lookups};
use super::fcm::Fcm;
use super::response::{Cause, Failure};
use super::target::Target;
use super::web_push::WebPush;
use super::webhook;
use crate::hooks::webhook::{Connector, ROOT_CERTIFICATES};
use crate::push::Outcome;

/// The most requests that one member has in flight to a service.
const REQUESTS_MAX: usize = 256;
/// The shares of group chats and of housekeeping. They leave room for calls and private messages.
const GROUP_REQUESTS_MAX: usize = 192;
const HOUSEKEEPING_REQUESTS_MAX: usize = 32;
const LAST_ALERTS_MAX: usize = 10_000;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// The database entry with [`Service::tag_key`]. The first random value that is stored stays, so all members use the same key.
const TAG_KEY: &str = "push_tag_key";

enum Protocol {
    Apns(Box<Apns>),
    Fcm(Box<Fcm>),
    WebPush(Box<WebPush>),
    Webhook(Box<hmac::Key>),
}

pub(super) struct Service {
    pub settings: PushService,
    /// The key for hashing a chat into its tag, so that the tag does not reveal the chat.
    pub tag_key: hmac::Key,
    pub lookups: Lookups,
    /// The tag of the last alert that was accepted, by account and device.
    pub last_alerts: Cache<(AccountId, i64), String>,
    protocol: Protocol,
    client: OnceLock<Https>,
    requests: Semaphore,
    group_requests: Semaphore,
    housekeeping_requests: Semaphore,
    /// Whether the service has accepted a notification with these settings, which shows that they are right.
    has_worked: AtomicBool,
    is_failing: AtomicBool,
}

impl Service {
    pub async fn open(
        settings: &PushService,
        storage: &dyn Storage,
    ) -> Result<Service, StanzaError> {
        let invalid_key =
            || StanzaError::new(StanzaCondition::InternalServerError).text("the key is not valid");
        let protocol = match settings.kind {
            PushKind::Apns => Apns::new(settings).map(Box::new).map(Protocol::Apns),
            PushKind::Fcm => Fcm::new(settings).map(Box::new).map(Protocol::Fcm),
            PushKind::Webpush => {
                let opened = WebPush::open(settings, storage).await;
                let opened = opened.map_err(|error| storage_error(&error))?;
                opened.map(Box::new).map(Protocol::WebPush)
            }
            PushKind::Webhook => settings
                .webhook_key()
                .map(|key| Protocol::Webhook(Box::new(hmac::Key::new(hmac::HMAC_SHA256, &key)))),
        };
        let tag_key = storage.meta_init(TAG_KEY, &random::bytes::<32>()).await;
        let tag_key = tag_key.map_err(|error| storage_error(&error))?;
        Ok(Service {
            settings: settings.clone(),
            tag_key: hmac::Key::new(hmac::HMAC_SHA256, &tag_key),
            lookups: Lookups::new(),
            last_alerts: Cache::new(LAST_ALERTS_MAX),
            protocol: protocol.ok_or_else(invalid_key)?,
            client: OnceLock::new(),
            requests: Semaphore::new(REQUESTS_MAX),
            group_requests: Semaphore::new(GROUP_REQUESTS_MAX),
            housekeeping_requests: Semaphore::new(HOUSEKEEPING_REQUESTS_MAX),
            has_worked: AtomicBool::new(false),
            is_failing: AtomicBool::new(false),
        })
    }

    pub fn is_failing(&self) -> bool {
        self.is_failing.load(Ordering::Relaxed)
    }

    pub fn vapid_key(&self) -> Option<String> {
        match &self.protocol {
            Protocol::WebPush(web) => Some(web.public_key()),
            _ => None,
        }
    }

    /// The HTTPS client. It is created on first use, so that an unreadable `ca_file` is reported and retried like other failures.
    fn client(&self) -> Result<&Https, String> {
        if let Some(client) = self.client.get() {
            return Ok(client);
        }
        let client = new_client(&self.settings)?;
        Ok(self.client.get_or_init(|| client))
    }

    pub async fn send(
        &self,
        account: &BareJid,
        target: &Target,
        content: &Content,
    ) -> Result<(), Failure> {
        let client = self
            .client()
            .map_err(|reason| Failure::new(Cause::Credentials, reason))?;
        let settings = &self.settings;
        // Wait for the endpoint's domain first, so that the requests to a slow browser vendor do not take all the permits below.
        let _vendor_permit = match &self.protocol {
            Protocol::WebPush(web) => web.vendor_limit(target).acquire_owned().await.ok(),
            _ => None,
        };
        let _share = if content.is_housekeeping() {
            self.housekeeping_requests.acquire().await.ok()
        } else if content.is_group {
            self.group_requests.acquire().await.ok()
        } else {
            None
        };
        let _permit = self.requests.acquire().await;
        match &self.protocol {
            Protocol::Apns(apns) => apns.send(client, settings, target, content).await,
            Protocol::Fcm(fcm) => fcm.send(client, settings, target, content).await,
            Protocol::WebPush(web) => {
                web.send(client, settings, account.domain(), target, content)
                    .await
            }
            Protocol::Webhook(key) => {
                webhook::send(client, settings, key, account, target, content).await
            }
        }
    }

    /// Records the result of [`Service::send`].
    pub fn outcome(&self, sent: Result<(), Failure>) -> Outcome {
        if let Err(failure) = sent {
            return self.classify_failure(failure);
        }
        self.has_worked.store(true, Ordering::Relaxed);
        self.is_failing.store(false, Ordering::Relaxed);
        Outcome::Accepted
    }

    /// Converts a failure to an [`Outcome`], and logs it if the service is at fault. Wrong settings must not remove any
    /// registration. They can make every token look like that of another app (`Mismatch`), so that counts against the device
    /// (`Refused`) only once the service has worked.
    fn classify_failure(&self, failure: Failure) -> Outcome {
        let has_worked = self.has_worked.load(Ordering::Relaxed);
        let is_service_fault = match failure.cause {
            Cause::Credentials => true,
            // Clients choose these endpoints, so one failure says nothing about the others. Only a key that the operator has
            // configured, and that has never worked, is suspect.
            _ if self.settings.kind == PushKind::Webpush => {
                failure.cause == Cause::Rejected && !has_worked && self.settings.key.is_some()
            }
            Cause::Outage => true,
            Cause::Mismatch | Cause::Rejected => !has_worked,
            Cause::Gone | Cause::Throttled => false,
        };
        if is_service_fault && !self.is_failing.swap(true, Ordering::Relaxed) {
            let (service, reason) = (self.settings.name(), failure.reason.as_str());
            tracing::warn!(
                service,
                reason,
                "a push service does not accept notifications"
            );
        }
        let condition = match failure.cause {
            Cause::Gone => StanzaCondition::Gone,
            Cause::Mismatch | Cause::Rejected => StanzaCondition::NotAcceptable,
            Cause::Credentials => StanzaCondition::NotAuthorized,
            Cause::Throttled => StanzaCondition::ResourceConstraint,
            Cause::Outage => StanzaCondition::ServiceUnavailable,
        };
        let error = StanzaError::new(condition).text(failure.reason);
        // Nothing may be sent to the device before `retry_after`, whereas a new event ends a `backoff`.
        match (failure.cause, failure.retry_after, failure.backoff) {
            (Cause::Gone, ..) => Outcome::Gone(error),
            (Cause::Mismatch, ..) if has_worked => Outcome::Refused(error),
            (Cause::Mismatch | Cause::Rejected, ..) => Outcome::Undeliverable(error),
            (_, Some(delay), _) => Outcome::Throttled(error, delay),
            (_, None, Some(delay)) => Outcome::Postponed(error, delay),
            (_, None, None) => Outcome::Failed(error),
        }
    }
}

fn new_client(settings: &PushService) -> Result<Https, String> {
    let trusted = match &settings.ca_file {
        Some(path) => {
            authorities(path).map_err(|error| format!("cannot read its ca_file: {error}"))?
        }
        None => ROOT_CERTIFICATES.clone(),
    };
    // `true` also allows plain HTTP. Clients choose Web Push endpoints, so those must be in the configured `networks`, or public
    // and use HTTPS.
    let client = match settings.kind {
        PushKind::Apns => Https::http2(Connector::Anywhere, trusted, REQUEST_TIMEOUT),
        PushKind::Webpush => {
            let connector = Connector::PublicOr(Arc::from(settings.networks.as_slice()));
            Https::over(connector, trusted, REQUEST_TIMEOUT, true)
        }
        PushKind::Fcm | PushKind::Webhook => {
            Https::over(Connector::Anywhere, trusted, REQUEST_TIMEOUT, true)
        }
    };
    client.map_err(|error| error.to_string())
}
