//! Accounts from a web service, which checks passwords by Basic authentication (RFC 7617).

use std::time::Duration;

use async_trait::async_trait;
use axum::http::{Request, StatusCode, header};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use eider_base::https::Https;
use eider_config::Host;
use eider_config::sources::HttpSettings;
use http_body_util::Full;
use serde::Deserialize;

use crate::change_time::change_time;
use crate::{
    Checked, Fault, Found, Person, Source, Steps, authorities, permanent_id, random_login,
};

pub(crate) struct Http {
    host: String,
    settings: HttpSettings,
    client: Https,
}

/// The response to a lookup. A status such as 404 is not enough, because a misrouted proxy would then log everybody out.
#[derive(Deserialize)]
struct Lookup {
    exists: bool,
    disabled: Option<bool>,
    display_name: Option<String>,
    permanent_id: Option<serde_json::Value>,
    password_changed_at: Option<serde_json::Value>,
}

impl Http {
    pub(crate) fn open(host: &Host) -> Result<Http, Fault> {
        let settings = host.source.http.clone();
        let timeout = Duration::from_millis(host.source.timeout_ms.into());
        let trusted = authorities(settings.ca_file.as_deref())?;
        Ok(Http {
            host: host.name.clone(),
            settings,
            client: Https::new(trusted, timeout, true).map_err(Fault::new)?,
        })
    }

    /// The status with which `url` responds to a name and a password, or to a request without them.
    async fn status(&self, login: Option<(&str, &str)>) -> Result<StatusCode, Fault> {
        let encoded = login.map(|(name, password)| STANDARD.encode(format!("{name}:{password}")));
        let basic = encoded.map(|encoded| format!("Basic {encoded}"));
        let request = get(&self.settings.url, basic)?;
        Ok(self.client.start(request).await.map_err(Fault)?.status())
    }
}

fn get(url: &str, authorization: Option<String>) -> Result<Request<Full<Bytes>>, Fault> {
    let mut request = Request::get(url).header(header::USER_AGENT, "Eider");
    if let Some(value) = authorization {
        request = request.header(header::AUTHORIZATION, value);
    }
    request.body(Full::default()).map_err(Fault::new)
}

/// A URL without its query, which may contain a key, for logs and errors.
fn without_query(url: &str) -> &str {
    url.split('?').next().unwrap_or_default()
}

#[async_trait]
impl Source for Http {
    async fn check(&self, name: &str, password: &str, steps: &Steps) -> Result<Checked, Fault> {
        let url = self.settings.url.as_str();
        steps.note(|| format!("GET {} with the password of {name}", without_query(url)));
        let status = self.status(Some((name, password))).await?;
        steps.note(|| format!("the response is {status}"));
        match status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Ok(Checked::Wrong),
            // Only a lookup has the permanent id. If it fails, accounts that are not bound to one can still log in.
            _ if status.is_success() => Ok(Checked::Right(match self.look_up(name, steps).await {
                Ok(Found::Exists(person) | Found::Disabled(person)) => person,
                _ => Person::default(),
            })),
            _ => Err(Fault(format!(
                "{} responded with {status}",
                without_query(url)
            ))),
        }
    }

    /// Some services answer an unknown name with 404, 500 or a redirect, which must not lock their users out.
    async fn accepts_random_login(&self) -> Result<bool, Fault> {
        let name = random_login::name();
        let status = self.status(Some((name.as_str(), name.as_str()))).await?;
        Ok(status.is_success())
    }

    async fn anonymous_status(&self) -> Option<u16> {
        Some(self.status(None).await.ok()?.as_u16())
    }

    async fn look_up(&self, name: &str, steps: &Steps) -> Result<Found, Fault> {
        let Some(url) = &self.settings.lookup_url else {
            steps.note(|| "lookup_url is not set".to_owned());
            return Ok(Found::CannotTell);
        };
        let query = form_urlencoded::Serializer::new(String::new())
            .append_pair("user", name)
            .append_pair("host", &self.host)
            .finish();
        steps.note(|| format!("GET {}?{query}", without_query(url)));
        let separator = if url.contains('?') { '&' } else { '?' };
        let token = self.settings.lookup_token.as_ref();
        let bearer = token.map(|token| format!("Bearer {}", token.reveal()));
        let request = get(&format!("{url}{separator}{query}"), bearer)?;
        let response = self.client.ask(request).await.map_err(Fault)?;
        let (status, url) = (response.status(), without_query(url));
        steps.note(|| format!("the response is {status}"));
        if !status.is_success() {
            return Err(Fault(format!("{url} responded with {status}")));
        }
        let Ok(lookup) = serde_json::from_slice::<Lookup>(response.body()) else {
            return Err(Fault(format!(
                "{url} did not respond with JSON such as {{\"exists\": true}}"
            )));
        };
        // A service may return a field of this name for another purpose, which must not lock its users out.
        let password_changed_at = change_time(lookup.password_changed_at)
            .inspect_err(|fault| steps.note(|| format!("{fault}, so it is ignored")))
            .unwrap_or_default();
        let person = Person {
            id: permanent_id(lookup.permanent_id)?,
            password_changed_at,
            ..Person::named(lookup.display_name.as_deref())
        };
        Ok(match (lookup.exists, lookup.disabled) {
            (false, _) => Found::Absent,
            (true, Some(true)) => Found::Disabled(person),
            (true, _) => Found::Exists(person),
        })
    }
}
