//! Firebase Cloud Messaging, by its HTTP v1 API and with the key of a service account.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::http::{Request, header};
use eider_base::https::Https;
use eider_config::push_services::{PushService, ServiceAccount};
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::content::Content;
use super::response::{Cause, Failure, post};
use super::target::Target;
use super::{apns, jwt};

const BASE_URL: &str = "https://fcm.googleapis.com";
const SCOPE: &str = "https://www.googleapis.com/auth/firebase.messaging";
/// How long a failure to get an access token is reused, so that waiting devices do not each ask again.
const TOKEN_FAILURE_TTL: Duration = Duration::from_secs(2);
/// The pauses that Google asks for if a response has no `Retry-After`.
const QUOTA_PAUSE: Duration = Duration::from_secs(60);
const SERVER_ERROR_PAUSE: Duration = Duration::from_secs(10);

/// The result of the last request for an access token.
struct CachedToken {
    token: Result<String, Failure>,
    until: Instant,
}

pub(super) struct Fcm {
    account: ServiceAccount,
    url: String,
    cached: Mutex<Option<CachedToken>>,
}

impl Fcm {
    pub fn new(settings: &PushService) -> Option<Fcm> {
        let account = settings.service_account()?;
        let base = settings
            .url
            .as_deref()
            .unwrap_or(BASE_URL)
            .trim_end_matches('/');
        let url = format!("{base}/v1/projects/{}/messages:send", account.project_id);
        Some(Fcm {
            account,
            url,
            cached: Mutex::default(),
        })
    }

    async fn access_token(&self, client: &Https) -> Result<String, Failure> {
        let mut cached = self.cached.lock().await;
        if let Some(valid) = cached.as_ref().filter(|one| Instant::now() < one.until) {
            return valid.token.clone();
        }
        let (token, ttl) = match self.request_token(client).await {
            Ok((token, lifetime)) => (Ok(token), lifetime * 3 / 4),
            Err(failure) => (Err(failure), TOKEN_FAILURE_TTL),
        };
        let until = Instant::now() + ttl;
        *cached = Some(CachedToken {
            token: token.clone(),
            until,
        });
        token
    }

    /// RFC 7523 §2.1: exchanges a signed assertion for an access token and its lifetime.
    async fn request_token(&self, client: &Https) -> Result<(String, Duration), Failure> {
        let (account, now) = (&self.account, jwt::now());
        let claims = json!({
            "iss": account.client_email, "scope": SCOPE, "aud": account.token_uri, "iat": now, "exp": now + 3_600,
        });
        let assertion = jwt::rs256(&account.key, &claims);
        let body = format!(
            "grant_type=urn%3Aietf%3Aparams%3Aoauth%3Agrant-type%3Ajwt-bearer&assertion={assertion}"
        );
        let request = Request::post(account.token_uri.as_str())
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
        let response = post(client, request, body.into_bytes()).await?;
        let Some(token) = response.json["access_token"].as_str() else {
            let reason = response.json["error_description"]
                .as_str()
                .unwrap_or_default();
            return Err(response.failure(Cause::Credentials, &format!("no access token: {reason}")));
        };
        let seconds = response.json["expires_in"].as_u64().unwrap_or(3_600);
        Ok((token.to_owned(), Duration::from_secs(seconds.min(3_600))))
    }

    pub async fn send(
        &self,
        client: &Https,
        settings: &PushService,
        target: &Target,
        content: &Content,
    ) -> Result<(), Failure> {
        let token = self.access_token(client).await?;
        let request = Request::post(self.url.as_str())
            .header(header::AUTHORIZATION, format!("Bearer {token}"))
            .header(header::CONTENT_TYPE, "application/json");
        let body = json!({ "message": message(settings, target, content) }).to_string();
        let response = post(client, request, body.into_bytes()).await?;
        let error = &response.json["error"];
        // `Gone` is a dead token, and `Mismatch` one that is malformed or of another app. `Rejected` says nothing about the
        // token, but the request must not be repeated. `response.failure` overrides the cause for 408, 429 and 5xx.
        let cause = match (response.status.as_u16(), error_code(error)) {
            (200, _) => return Ok(()),
            // A 404 without this code means that the project does not exist.
            (_, Some("UNREGISTERED")) => Cause::Gone,
            (_, Some("SENDER_ID_MISMATCH" | "INVALID_ARGUMENT")) => Cause::Mismatch,
            // The access token itself was refused. Discard it, unless another task has replaced it already.
            (401, None) => {
                let mut cached = self.cached.lock().await;
                cached.take_if(|one| one.token.as_ref().ok() == Some(&token));
                Cause::Credentials
            }
            (401 | 403 | 404, _) => Cause::Credentials,
            _ => Cause::Rejected,
        };
        let mut failure = response.failure(cause, error["message"].as_str().unwrap_or_default());
        failure.retry_after = failure.retry_after.or(match failure.cause {
            Cause::Throttled => Some(QUOTA_PAUSE),
            Cause::Outage => Some(SERVER_ERROR_PAUSE),
            _ => None,
        });
        Err(failure)
    }
}

/// The code that is specific to FCM. Errors that any Google API can return have none.
fn error_code(error: &Value) -> Option<&str> {
    let mut details = error["details"].as_array()?.iter();
    details.find_map(|detail| detail["errorCode"].as_str())
}

/// Builds the FCM message. It has no collapse key, because FCM throttles messages that have one.
fn message(settings: &PushService, target: &Target, content: &Content) -> Value {
    // `is_data_only` means that the app shows notifications itself, so the text goes into `data`. FCM allows only strings there.
    let is_shown = content.body.is_some() && !target.is_data_only;
    let mut data = content.data(!is_shown);
    for value in data.values_mut().filter(|value| !value.is_string()) {
        *value = Value::String(value.to_string());
    }
    let priority = if content.body.is_some() {
        "HIGH"
    } else {
        "NORMAL"
    };
    let (headers, aps) = apns::presentation(settings, target, content);
    let headers: BTreeMap<_, _> = headers.into_iter().collect();
    let ttl = content.ttl_seconds().to_string();
    let mut message = json!({
        "data": data,
        "android": { "priority": priority, "ttl": format!("{ttl}s") },
        "apns": { "headers": headers, "payload": { "aps": aps } },
        "webpush": { "headers": { "TTL": ttl, "Urgency": content.urgency() } },
    });
    if let Some(topic) = content.topic() {
        message["webpush"]["headers"]["Topic"] = json!(topic);
    }
    if is_shown {
        let mut notification = content.alert();
        notification["tag"] = json!(content.tag);
        message["webpush"]["notification"] = notification.clone();
        // Otherwise a browser replaces the chat's earlier notification without a sound.
        message["webpush"]["notification"]["renotify"] = json!(!content.is_quiet());
        if let Some(channel) = &settings.android_channel {
            notification["channelId"] = json!(channel);
        }
        if let Some(sound) = settings.sound.as_ref().filter(|_| !content.is_quiet()) {
            notification["sound"] = json!(sound);
        }
        message["android"]["notification"] = notification;
    }
    // A device is addressed by its Firebase installation ID or by its registration token.
    let field = if target.is_installation_id {
        "fid"
    } else {
        "token"
    };
    message[field] = json!(target.token);
    message
}
