//! Sends one notification to an app server, and interprets the answer (XEP-0357 §7, §7.1).

use std::sync::atomic::Ordering;
use std::time::Duration;

use eider_base::clock;
use eider_storage::{AccountId, Error, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::visible::Visible;
use eider_xmpp::stanza::Stanza;
use futures_util::future::join_all;
use tokio::time::timeout;

use super::devices::Device;
use super::summary::Summary;
use super::{Push, notification};

/// How long an app server may take to answer, including the time to connect to it.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// The result of sending a notification.
#[derive(Debug)]
pub enum Outcome {
    Accepted,
    /// The app server does not know the device, or does not allow notifications for it.
    Refused(StanzaError),
    /// The app server was not reached, or had a problem of its own.
    Failed(StanzaError),
    /// The push service reports that the token is dead.
    Gone(StanzaError),
    /// The notification cannot be sent, but the device may not be at fault.
    Undeliverable(StanzaError),
    /// Nothing may be sent to the device for this long.
    Throttled(StanzaError, Duration),
    /// The notification is to be retried after this time, or when there is a new one.
    Postponed(StanzaError, Duration),
}

impl Outcome {
    /// The name in metrics and in the output of `eider push test`.
    pub fn name(&self) -> &'static str {
        match self {
            Outcome::Accepted => "accepted",
            Outcome::Refused(_) | Outcome::Gone(_) | Outcome::Undeliverable(_) => "refused",
            Outcome::Failed(_) | Outcome::Throttled(..) | Outcome::Postponed(..) => "failed",
        }
    }

    /// The reason, unless the notification was accepted.
    pub fn error(&self) -> Option<&StanzaError> {
        match self {
            Outcome::Accepted => None,
            Outcome::Refused(error)
            | Outcome::Failed(error)
            | Outcome::Gone(error)
            | Outcome::Undeliverable(error)
            | Outcome::Throttled(error, _)
            | Outcome::Postponed(error, _) => Some(error),
        }
    }

    /// Classifies an error. Those that this server generates itself, for DNS, timeouts or federation rules, must never count as
    /// refusals.
    fn of(error: StanzaError) -> Outcome {
        let is_about_device = matches!(
            error.condition,
            StanzaCondition::ItemNotFound
                | StanzaCondition::PolicyViolation
                | StanzaCondition::Forbidden
                | StanzaCondition::NotAuthorized
                | StanzaCondition::RegistrationRequired
                | StanzaCondition::Gone
        );
        if is_about_device && error.kind != ErrorType::Wait {
            Outcome::Refused(error)
        } else {
            Outcome::Failed(error)
        }
    }
}

/// A device, and the result of sending it a test notification.
#[derive(Debug)]
pub struct DeviceTestResult {
    /// The resource that registered it.
    pub resource: String,
    /// The address of its app server, or the name of its push service.
    pub app_server: String,
    /// When it was registered.
    pub enabled_at: Timestamp,
    pub is_encrypted: bool,
    /// The app server's answer.
    pub outcome: Outcome,
}

impl Push {
    pub(super) async fn publish(
        &self,
        (account, id): (&BareJid, AccountId),
        device: &Device,
        summary: &Summary,
    ) -> Outcome {
        let outcome = match device.direct.as_deref() {
            Some(target) => {
                self.send_directly((account, id), device.id, target, summary)
                    .await
            }
            None => self.ask_app_server((account, id), device, summary).await,
        };
        tracing::debug!(
            %account,
            resource = device.resource,
            service = %device.service(),
            outcome = outcome.name(),
            error = outcome.error().map(tracing::field::display),
            "push notification sent"
        );
        self.metrics.push(outcome.name());
        outcome
    }

    async fn ask_app_server(
        &self,
        (account, owner): (&BareJid, AccountId),
        device: &Device,
        summary: &Summary,
    ) -> Outcome {
        let (settings, service) = (&device.settings, &device.settings.service);
        // Only an encrypted notification has a sender and a text.
        let is_withheld =
            settings.encryption.is_some() && !self.may_show_content(account, owner).await;
        let request = |id: &str| {
            let notification = if is_withheld {
                let mut unencrypted = settings.clone();
                unencrypted.encryption = None;
                notification::build(&unencrypted, summary, clock::timestamp())
            } else {
                notification::build(settings, summary, clock::timestamp())
            };
            let iq = Element::new("iq", ns::CLIENT)
                .with_attr("type", "set")
                .with_attr("id", id)
                .with_attr("from", account.domain())
                .with_attr("to", service.as_str());
            Stanza::from_element(&iq.with_child(settings.publish(notification)))
        };
        match timeout(ANSWER_TIMEOUT, self.remote_domains.ask_now(request)).await {
            Ok(Ok(_)) => Outcome::Accepted,
            Ok(Err(error)) => Outcome::of(error),
            Err(_) => Outcome::Failed(StanzaError::new(StanzaCondition::RemoteServerTimeout)),
        }
    }

    /// Records an answer, and removes the registration if its token is dead, or after too many refusals in a row.
    pub(super) async fn count_refusals(
        &self,
        (account, id): (&BareJid, AccountId),
        device: &Device,
        outcome: &Outcome,
    ) -> Result<(), Error> {
        let before = device.refusals.load(Ordering::Relaxed);
        let refusals = match outcome {
            Outcome::Accepted => 0,
            Outcome::Refused(_) => before.saturating_add(1),
            Outcome::Gone(_) => u32::MAX,
            _ => before,
        };
        if refusals == before {
            return Ok(());
        }
        device.refusals.store(refusals, Ordering::Relaxed);
        if refusals < self.config.borrow().push.refusals {
            return self
                .storage
                .push_set_refusals(id, device.id, refusals)
                .await;
        }
        // The device may have registered again meanwhile.
        let is_same =
            |other: &Device| other.id == device.id && other.enabled_at == device.enabled_at;
        let removed = self.remove(account, is_same).await?;
        self.metrics
            .push_registrations_refused
            .inc_by(removed as u64);
        tracing::info!(
            %account,
            resource = device.resource,
            service = %device.service(),
            "push registration removed, because its service refuses it"
        );
        Ok(())
    }

    /// Sends a notification to each device of an account, connected or not. The answers do not change the registrations.
    ///
    /// # Errors
    /// Fails if the account cannot be read.
    pub async fn test(&self, account: &BareJid) -> Result<Vec<DeviceTestResult>, Error> {
        let summary = Summary {
            at: clock::timestamp().0,
            kind: Visible::Message,
            sender: account.to_jid(),
            is_group: false,
            text: Some("Test notification".to_owned()),
            proposal: None,
            silent: None,
            message: Default::default(),
        };
        let Some(known) = self.accounts.load(account).await? else {
            return Ok(Vec::new());
        };
        let (known, summary) = (&known, &summary);
        let mut devices = self.devices(account).await?;
        devices.retain(|device| !device.is_for_calls());
        let tests = devices.iter().map(|device| async move {
            let mut summary = summary.clone();
            if self.has_badge(known, device) {
                summary.message.badge = self.count_alone(known).await;
            }
            DeviceTestResult {
                resource: device.resource.clone(),
                app_server: device.service().to_owned(),
                enabled_at: device.enabled_at,
                is_encrypted: device.settings.encryption.is_some(),
                outcome: self.publish((account, known.id), device, &summary).await,
            }
        });
        Ok(join_all(tests).await)
    }
}
