//! Apple Push Notification service, with token-based authentication.

use std::time::Duration;

use aws_lc_rs::signature::EcdsaKeyPair;
use axum::http::{Request, header};
use eider_base::https::Https;
use eider_config::push_services::PushService;
use eider_storage::Timestamp;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::content::Content;
use super::jwt;
use super::response::{Cause, Failure, post};
use super::target::Target;

/// Appended to the bundle ID, it forms the topic of PushKit.
pub(super) const VOIP_SUFFIX: &str = ".voip";
/// Apple asks that a call expires within a few seconds.
const VOIP_TTL_SECONDS: i64 = 5;
const PRODUCTION_URL: &str = "https://api.push.apple.com";
const SANDBOX_URL: &str = "https://api.sandbox.push.apple.com";
/// Apple requires a new provider token every 20 to 60 minutes.
const TOKEN_SECONDS: i64 = 40 * 60;
/// Apple asks for this pause before a request is repeated after a 5xx status.
const SERVER_ERROR_BACKOFF: Duration = Duration::from_secs(15 * 60);

pub(super) struct Apns {
    key: EcdsaKeyPair,
    /// The provider token (the JWT that authenticates this server), and when it was issued, in Unix seconds.
    token: Mutex<Option<(String, i64)>>,
}

/// Validates a device's token and topic. The token becomes part of a URL, and the key may be valid for other apps of the same team.
pub(super) fn check(settings: &PushService, target: &Target) -> Result<(), &'static str> {
    if !target.token.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err("device_id must be the device token in hexadecimal");
    }
    let app = target.topic.as_deref();
    let app = app.map(|topic| topic.strip_suffix(VOIP_SUFFIX).unwrap_or(topic));
    if app.is_some() && app != settings.topic.as_deref() {
        return Err("topic must be the configured bundle ID, or that followed by .voip");
    }
    Ok(())
}

/// The headers that decide how a notification is delivered, and its `aps` dictionary. FCM passes both on to iOS devices.
pub(super) fn presentation(
    settings: &PushService,
    target: &Target,
    content: &Content,
) -> (Vec<(&'static str, String)>, Value) {
    let expiration = if !content.is_kept_by_apns() {
        0
    } else if target.is_for_calls() {
        jwt::now() + VOIP_TTL_SECONDS
    } else {
        jwt::now() + content.ttl_seconds()
    };
    let mut headers = vec![("apns-expiration", expiration.to_string())];
    // Priority 10 delivers at once, and 5 lets the device save power. `is_data_only` means that the app shows the notification
    // itself. `mutable-content` lets the app rewrite an alert, and `content-available` wakes it in the background.
    let (kind, priority, mut aps) = if target.is_for_calls() {
        ("voip", "10", json!({}))
    } else if content.body.is_some() && !target.is_data_only {
        headers.push(("apns-collapse-id", content.tag.clone()));
        let mut aps =
            json!({ "alert": content.alert(), "thread-id": content.tag, "mutable-content": 1 });
        if content.is_quiet() {
            aps["interruption-level"] = json!("passive");
        } else {
            aps["sound"] = json!(settings.sound.as_deref().unwrap_or("default"));
        }
        ("alert", "10", aps)
    } else if content.is_badge() {
        // Apple allows only a few background wake-ups an hour, and a badge needs none.
        ("alert", "5", json!({}))
    } else {
        // A background notification must not set the badge, so a silent one with a badge is sent as an alert without text.
        let kind = if content.badge.is_some() {
            "alert"
        } else {
            "background"
        };
        (kind, "5", json!({ "content-available": 1 }))
    };
    if let Some(badge) = content.badge {
        aps["badge"] = json!(badge);
    }
    headers.push(("apns-push-type", kind.to_owned()));
    headers.push(("apns-priority", priority.to_owned()));
    (headers, aps)
}

impl Apns {
    pub fn new(settings: &PushService) -> Option<Apns> {
        Some(Apns {
            key: settings.p256_key()?,
            token: Mutex::default(),
        })
    }

    fn token(&self, settings: &PushService) -> String {
        let mut token = self.token.lock();
        let now = jwt::now();
        token.take_if(|(_, issued)| !(0..TOKEN_SECONDS).contains(&(now - *issued)));
        let (text, _) = token.get_or_insert_with(|| {
            let claims = json!({ "iss": settings.team_id, "iat": now });
            (
                jwt::es256(&self.key, settings.key_id.as_deref(), &claims),
                now,
            )
        });
        text.clone()
    }

    pub async fn send(
        &self,
        client: &Https,
        settings: &PushService,
        target: &Target,
        content: &Content,
    ) -> Result<(), Failure> {
        let vendor = if target.is_sandbox {
            SANDBOX_URL
        } else {
            PRODUCTION_URL
        };
        let base = settings
            .url
            .as_deref()
            .unwrap_or(vendor)
            .trim_end_matches('/');
        let topic = target.topic.as_deref().or(settings.topic.as_deref());
        let token = self.token(settings);
        let mut request = Request::post(format!("{base}/3/device/{}", target.token))
            .header(header::AUTHORIZATION, format!("bearer {token}"))
            .header("apns-topic", topic.unwrap_or_default());
        let (headers, aps) = presentation(settings, target, content);
        for (name, value) in headers {
            request = request.header(name, value);
        }
        let mut payload = content.data(aps.get("alert").is_none());
        payload.insert("aps".to_owned(), aps);
        let body = Value::Object(payload).to_string().into_bytes();
        let response = post(client, request, body).await?;
        let reason = response.json["reason"].as_str().unwrap_or_default();
        // `Gone` is a dead token, and `Mismatch` one that is malformed or of another app. `Rejected` says nothing about the
        // token, but the request must not be repeated. `response.failure` overrides the cause for 408, 429 and 5xx.
        let cause = match (response.status.as_u16(), reason) {
            (200, _) => return Ok(()),
            (410, _) => Cause::Gone,
            (_, "BadDeviceToken" | "DeviceTokenNotForTopic") => Cause::Mismatch,
            (_, "IdleTimeout") => Cause::Outage,
            (_, "Forbidden") => Cause::Rejected,
            // A key can be limited to production, and any client can ask for the sandbox.
            _ if target.is_sandbox && reason.starts_with("BadEnvironment") => Cause::Rejected,
            (403, _) | (_, "BadTopic" | "TopicDisallowed") => Cause::Credentials,
            _ => Cause::Rejected,
        };
        if reason == "ExpiredProviderToken" {
            self.token.lock().take_if(|(current, _)| *current == token);
        }
        let backoff = response
            .status
            .is_server_error()
            .then_some(SERVER_ERROR_BACKOFF);
        // With status 410, this is the time since which the token has been invalid.
        let millis = response.json["timestamp"].as_i64();
        Err(Failure {
            backoff,
            invalid_at: millis.map(|millis| Timestamp(millis.saturating_mul(1_000))),
            ..response.failure(cause, reason)
        })
    }
}
