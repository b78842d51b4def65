//! The device to which push notifications are sent, as a client describes it in the data form of its `enable` request (XEP-0357).
//!
//! The form's field names are those of MongooseIM, and for Web Push those of the browsers' Push API. APNs is Apple's push
//! service, and FCM is Google's (Firebase Cloud Messaging).

use std::fmt;

use eider_config::push_services::{PushKind, PushService};
use eider_xmpp::payload::push::Enable;
use eider_xmpp::{boolean, ns};

use super::{apns, web_push};

/// A device that gets its notifications directly from this server.
pub struct Target {
    /// The name of the configured push service that reaches the device.
    pub service: String,
    /// The device token, the Firebase installation ID, or the Web Push endpoint.
    pub token: String,
    /// FCM: whether `token` is an installation ID instead of a device token.
    pub(super) is_installation_id: bool,
    /// APNs: whether to use Apple's sandbox, which serves development builds of apps.
    pub(super) is_sandbox: bool,
    /// APNs: the app's bundle ID, followed by `.voip` for a token that receives calls. `None` means the configured bundle ID.
    pub(super) topic: Option<String>,
    /// Whether the app shows notifications itself, so that the operating system must not.
    pub(super) is_data_only: bool,
    /// Whether it is a browser that gets its notifications through FCM or a webhook.
    is_browser: bool,
    /// Whether a stranger's call is only announced as missed.
    pub wants_known_callers: bool,
    /// Web Push: the browser's public P-256 key, for which notifications are encrypted (RFC 8291), in Base64url.
    pub(super) p256dh: Option<String>,
    /// Web Push: the browser's authentication secret for that encryption, in Base64url.
    pub(super) auth: Option<String>,
}

impl Target {
    /// The device of a registration, unless that names an app server or is incomplete.
    pub fn of(host: &str, settings: &Enable) -> Option<Target> {
        if settings.service.as_str() != host {
            return None;
        }
        let form = settings.options.as_ref()?;
        let field = |name: &str| {
            let field = form.children().find(|one| one.attr("var") == Some(name))?;
            let value = field.child_text("value", ns::DATA_FORMS)?;
            Some(value.trim().to_owned()).filter(|value| !value.is_empty())
        };
        let is_set = |name: &str| boolean::is_true(field(name).as_deref());
        Some(Target {
            service: field("service")?,
            token: field("fid").or(field("endpoint")).or(field("device_id"))?,
            is_installation_id: field("fid").is_some(),
            is_sandbox: field("mode").as_deref() == Some("dev"),
            topic: field("topic"),
            is_data_only: is_set("silent"),
            is_browser: is_set("browser"),
            wants_known_callers: is_set("known_callers"),
            p256dh: field("p256dh"),
            auth: field("auth"),
        })
    }

    /// Whether the token is one of PushKit. iOS terminates an app that gets such a notification and does not ring.
    pub fn is_for_calls(&self) -> bool {
        let topic = self.topic.as_deref();
        topic.is_some_and(|topic| topic.ends_with(apns::VOIP_SUFFIX))
    }

    /// Whether the device must show something for every notification.
    pub fn always_alerts(&self) -> bool {
        self.is_for_calls() || self.is_web_page()
    }

    /// Whether it is a browser. An app that uses Web Push shows its notifications itself.
    pub fn is_web_page(&self) -> bool {
        self.is_browser || (self.p256dh.is_some() && !self.is_data_only)
    }

    pub(super) fn check(&self, service: &PushService) -> Result<(), &'static str> {
        match service.kind {
            PushKind::Apns => apns::check(service, self),
            PushKind::Webpush => web_push::check(service, self),
            PushKind::Fcm | PushKind::Webhook => Ok(()),
        }
    }
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Target").finish_non_exhaustive()
    }
}
