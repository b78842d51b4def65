//! Sends notifications directly to APNs, FCM, a browser's push service or a webhook, instead of through an app server.
//!
//! A client asks for that by naming its own host in `<enable/>`, with a form that describes the device (`target.rs`). The queue,
//! the markers and the retries are the same as for app servers. `content.rs` decides what a notification says, and each service's
//! file builds the request and interprets the response.

mod apns;
mod content;
mod fcm;
mod jwt;
mod names;
mod response;
mod service;
mod target;
mod web_push;
mod webhook;

use std::collections::BTreeMap;
use std::sync::Arc;

use eider_base::metrics::Metrics;
use eider_config::Config;
use eider_config::push_services::{PushKind, PushService};
use eider_storage::{AccountId, Timestamp};
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::push::Enable;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;

use self::service::Service;
pub(super) use self::target::Target;
use super::summary::Summary;
use super::{Outcome, Push};

/// The services that this member has used, with their connections and access tokens.
#[derive(Default)]
pub(super) struct Services {
    open: Mutex<Vec<Arc<Service>>>,
    /// Lets one task at a time open a service.
    opening: tokio::sync::Mutex<()>,
}

impl Services {
    fn find(&self, settings: &PushService) -> Option<Arc<Service>> {
        let open = self.open.lock();
        open.iter().find(|one| one.settings == *settings).cloned()
    }

    /// Closes the services that a reload has changed or removed.
    fn close_outdated(&self, config: &Config) {
        self.open.lock().retain(|one| {
            // The default settings are those of the built-in Web Push service, which is not in the configuration.
            config.push.services.contains(&one.settings) || one.settings == PushService::default()
        });
    }

    pub fn measure(&self, config: &Config, metrics: &Metrics) {
        self.close_outdated(config);
        let open = self.open.lock();
        let mut failing = BTreeMap::<&str, bool>::new();
        for service in open.iter() {
            *failing.entry(service.settings.name()).or_default() |= service.is_failing();
        }
        for (name, is_failing) in failing {
            let value = f64::from(u8::from(is_failing));
            metrics.push_service_failing.set(&[name], value);
        }
    }
}

fn unknown_service(name: &str) -> StanzaError {
    let text = format!(
        "this host has no push service {name:?}; its operator can add one to push.services"
    );
    StanzaError::new(StanzaCondition::ItemNotFound).text(text)
}

impl Push {
    /// Checks a registration for direct push. For Web Push that the operator has not configured, it returns the endpoint's
    /// domain, which the federation rules must allow.
    ///
    /// # Errors
    /// Returns the error for the client.
    pub fn check_direct(&self, host: &str, settings: &Enable) -> Result<Option<Jid>, StanzaError> {
        let invalid = |text: &str| StanzaError::new(StanzaCondition::NotAcceptable).text(text);
        let config = self.config.borrow().clone();
        let target = Target::of(host, settings);
        let target = target.ok_or_else(|| {
            invalid("the form needs the fields service, and device_id or endpoint")
        })?;
        let service = config.push_service(host, &target.service);
        let service = service.ok_or_else(|| unknown_service(&target.service))?;
        target.check(service).map_err(invalid)?;
        if config
            .configured_push_service(host, &target.service)
            .is_some()
        {
            return Ok(None);
        }
        let domain = web_push::domain(&target).map(Some);
        domain.ok_or_else(|| invalid("the endpoint has no valid domain"))
    }

    /// The public key with which browsers subscribe to a Web Push service, in Base64url (RFC 8292 §4).
    pub fn vapid_key<'a>(
        &'a self,
        host: &'a str,
        name: &'a str,
    ) -> BoxFuture<'a, Result<String, StanzaError>> {
        Box::pin(async move {
            let service = self.service(host, name).await?;
            service.vapid_key().ok_or_else(|| unknown_service(name))
        })
    }

    async fn service(&self, host: &str, name: &str) -> Result<Arc<Service>, StanzaError> {
        let config = self.config.borrow().clone();
        let settings = config.push_service(host, name);
        let settings = settings.ok_or_else(|| unknown_service(name))?;
        if let Some(service) = self.services.find(settings) {
            return Ok(service);
        }
        let _guard = self.services.opening.lock().await;
        if let Some(service) = self.services.find(settings) {
            return Ok(service);
        }
        let service = Arc::new(Service::open(settings, &*self.storage).await?);
        self.services.close_outdated(&config);
        self.services.open.lock().push(service.clone());
        Ok(service)
    }

    pub(super) fn send_directly<'a>(
        &'a self,
        account: (&'a BareJid, AccountId),
        device: i64,
        target: &'a Target,
        summary: &'a Summary,
    ) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let service = match self.service(account.0.domain(), &target.service).await {
                Ok(service) => service,
                Err(error) if error.condition == StanzaCondition::ItemNotFound => {
                    return Outcome::Undeliverable(error);
                }
                Err(error) => return Outcome::Failed(error),
            };
            // The service's settings may have changed since the device registered.
            if let Err(text) = target.check(&service.settings) {
                let error = StanzaError::new(StanzaCondition::NotAcceptable);
                return Outcome::Undeliverable(error.text(text));
            }
            let browser = target.is_web_page().then_some(device);
            let mut content = self.content(&service, account, browser, summary).await;
            let key = (account.1, device);
            let last_alert = service.last_alerts.get(&key);
            content.follows_other_chat = last_alert.is_some_and(|tag| tag != content.tag);
            let sent = service.send(account.0, target, &content).await;
            if sent.is_ok() && content.is_alert() {
                service.last_alerts.insert(key, content.tag.clone());
            }
            // APNs reports since when a token is invalid. If the device may have registered after that, the token may be valid
            // again, so its registration is not removed at once.
            if let Err(failure) = &sent
                && let Some(at) = failure.invalid_at
                && !self.was_registered_by(account.1, device, at).await
            {
                // This counts as one refusal, so a token that stays invalid is still removed in the end.
                let error = StanzaError::new(StanzaCondition::Gone);
                return Outcome::Refused(error.text(failure.reason.clone()));
            }
            service.outcome(sent)
        })
    }

    /// Whether a device is known not to have registered after `at`. The database is read, because a repeated registration does
    /// not update the cached time.
    async fn was_registered_by(&self, account: AccountId, device: i64, at: Timestamp) -> bool {
        let stored = self.storage.push_registrations(account).await;
        stored.is_ok_and(|all| {
            all.iter()
                .all(|one| one.device != device || one.enabled_at <= at)
        })
    }

    /// Whether the time of each registration must be stored, because the service reports since when a token is invalid.
    pub(super) fn needs_latest_time(&self, host: &str, target: &Target) -> bool {
        let config = self.config.borrow();
        let service = config.push_service(host, &target.service);
        service.is_some_and(|service| service.kind == PushKind::Apns)
    }
}
