//! Requests to the provider: its configuration (OpenID Connect Discovery), its signing keys, and its token and userinfo
//! endpoints.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::http::{Request, StatusCode, header};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use eider_base::https::Https;
use eider_base::tasks::run_to_completion;
use eider_config::sources::OidcSettings;
use http_body_util::Full;
use jsonwebtoken::jwk::Jwk;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::authorities;

/// The least time between two fetches of the keys, so that made-up key ids cannot flood the provider.
const FETCH_INTERVAL: Duration = Duration::from_secs(60);
/// The minimum time between two fetches until the first one succeeds.
const FIRST_FETCH_INTERVAL: Duration = Duration::from_secs(2);
/// Keys are fetched again at this age, so that a withdrawn key stops working.
const KEYS_MAX_AGE: Duration = Duration::from_secs(10 * 60);
const KEYS_MAX: usize = 64;

/// The part of the discovery document that is used.
#[derive(Deserialize)]
pub struct Endpoints {
    issuer: String,
    jwks_uri: String,
    pub authorization_endpoint: String,
    token_endpoint: String,
    userinfo_endpoint: Option<String>,
    #[serde(default)]
    token_endpoint_auth_methods_supported: Vec<String>,
}

/// A cached copy of the provider's endpoints and signing keys.
pub struct Published {
    pub endpoints: Endpoints,
    pub keys: Vec<Jwk>,
    pub fetched: Instant,
}

/// RFC 6749 §5.1. An error response (§5.2) has only `error`.
#[derive(Deserialize)]
pub struct Tokens {
    pub access_token: Option<String>,
    pub id_token: Option<String>,
    pub refresh_token: Option<String>,
    error: Option<String>,
}

/// The HTTP client for one provider, with its cached endpoints and keys. Errors are messages for the log.
pub struct Provider {
    pub settings: OidcSettings,
    client: Https<Full<Bytes>>,
    published: parking_lot::Mutex<Option<Arc<Published>>>,
    /// The time before which nothing is fetched again, and the reason. It is locked during a fetch.
    pause: tokio::sync::Mutex<Option<(Instant, String)>>,
}

impl Provider {
    pub fn new(settings: &OidcSettings, timeout: Duration) -> Result<Provider, String> {
        let roots = authorities(settings.ca_file.as_deref()).map_err(|fault| fault.0)?;
        let client = Https::new(roots, timeout, settings.issuer.starts_with("http:"));
        Ok(Provider {
            settings: settings.clone(),
            client: client.map_err(|error| error.to_string())?,
            published: parking_lot::Mutex::default(),
            pause: tokio::sync::Mutex::default(),
        })
    }

    pub fn discovery_url(&self) -> String {
        let issuer = self.settings.issuer.trim_end_matches('/');
        format!("{issuer}/.well-known/openid-configuration")
    }

    /// The provider's endpoints and keys. While it is unreachable, the last copy stays in use.
    pub async fn published(self: &Arc<Self>) -> Result<Arc<Published>, String> {
        let known = self.published.lock().clone();
        let Some(known) = known else {
            return self.newer_than(None).await;
        };
        let is_fetching = self.pause.try_lock().is_err();
        if known.fetched.elapsed() < KEYS_MAX_AGE || is_fetching {
            return Ok(known);
        }
        Ok(self.newer_than(Some(known.fetched)).await.unwrap_or(known))
    }

    /// Fetches the endpoints and keys, unless another caller has just done so, or it is too early.
    pub async fn newer_than(
        self: &Arc<Self>,
        known: Option<Instant>,
    ) -> Result<Arc<Published>, String> {
        let this = self.clone();
        // Finish even if the client that triggered the fetch disconnects, because fetches are rate limited.
        run_to_completion(async move {
            let mut pause = this.pause.lock().await;
            let current = this.published.lock().clone();
            if let Some(current) = current.filter(|current| Some(current.fetched) != known) {
                return Ok(current);
            }
            if let Some((until, reason)) = pause.as_ref()
                && Instant::now() < *until
            {
                return Err(reason.clone());
            }
            let fetched = this.fetch().await.map(Arc::new);
            let reason = match &fetched {
                Ok(published) => {
                    *this.published.lock() = Some(published.clone());
                    "the token's key is unknown, and the keys were fetched less than a minute ago"
                }
                Err(error) => {
                    tracing::warn!(issuer = this.settings.issuer, %error, "cannot fetch the keys of an OpenID Connect provider");
                    error.as_str()
                }
            };
            let interval = match (known, &fetched) {
                (Some(_), _) => FETCH_INTERVAL,
                (None, Err(_)) => FIRST_FETCH_INTERVAL,
                (None, Ok(_)) => Duration::ZERO,
            };
            *pause = Some((Instant::now() + interval, reason.to_owned()));
            fetched
        })
        .await
    }

    async fn fetch(&self) -> Result<Published, String> {
        let endpoints: Endpoints = self.get(&self.discovery_url(), None).await?;
        let issuer = &self.settings.issuer;
        if endpoints.issuer != *issuer {
            let named = &endpoints.issuer;
            return Err(format!(
                "the provider calls itself {named:?}, but `issuer` is {issuer:?}"
            ));
        }
        if issuer.starts_with("https:") && !endpoints.authorization_endpoint.starts_with("https:") {
            return Err("the provider's authorization endpoint does not use HTTPS".to_owned());
        }
        let set: Value = self.get(&endpoints.jwks_uri, None).await?;
        // RFC 7517 §5: keys of unknown types are ignored.
        let listed = set["keys"].as_array().into_iter().flatten();
        let readable = listed.filter_map(|key| Jwk::deserialize(key).ok());
        let keys: Vec<Jwk> = readable.take(KEYS_MAX).collect();
        if keys.is_empty() {
            return Err(format!("{} lists no keys", endpoints.jwks_uri));
        }
        Ok(Published {
            endpoints,
            keys,
            fetched: Instant::now(),
        })
    }

    /// The claims from the userinfo endpoint.
    pub async fn user_info(self: &Arc<Self>, access_token: &str) -> Result<Value, String> {
        let published = self.published().await?;
        match &published.endpoints.userinfo_endpoint {
            Some(url) => self.get(url, Some(access_token)).await,
            None => Err("the provider has no userinfo endpoint".to_owned()),
        }
    }

    /// Redeems a code or a refresh token. Returns `None` only for `invalid_grant`, the provider's clear refusal.
    pub async fn redeem(
        self: &Arc<Self>,
        grant: &[(&str, &str)],
    ) -> Result<Option<Tokens>, String> {
        let published = self.published().await?;
        let request = self.token_request(&published.endpoints, grant)?;
        let response = self.client.ask(request).await?;
        let status = response.status();
        let tokens = serde_json::from_slice::<Tokens>(response.body()).ok();
        let error = tokens.as_ref().and_then(|tokens| tokens.error.clone());
        match (tokens, error.as_deref()) {
            (Some(tokens), None) if status.is_success() && tokens.access_token.is_some() => {
                Ok(Some(tokens))
            }
            // RFC 6749 §5.2 prescribes 400, but some providers answer 401 or 403.
            (_, Some("invalid_grant")) if matches!(status.as_u16(), 400 | 401 | 403) => Ok(None),
            (_, error) => Err(format!(
                "the token endpoint answered {status} with {:?}",
                error.unwrap_or("no token")
            )),
        }
    }

    /// RFC 6749 §2.3.1: the secret goes in the `Authorization` header, unless the provider does not support that.
    fn token_request(
        &self,
        endpoints: &Endpoints,
        grant: &[(&str, &str)],
    ) -> Result<Request<Full<Bytes>>, String> {
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.extend_pairs(grant);
        let mut request = Request::post(endpoints.token_endpoint.as_str())
            .header(header::ACCEPT, "application/json")
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(header::USER_AGENT, "Eider");
        let methods = &endpoints.token_endpoint_auth_methods_supported;
        let has_basic = methods.is_empty() || methods.iter().any(|m| m == "client_secret_basic");
        let id = self.settings.client_id.as_str();
        match self.settings.client_secret.as_ref().map(|s| s.reveal()) {
            Some(secret) if has_basic => {
                let encode =
                    |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect();
                let pair: [String; 2] = [encode(id), encode(secret)];
                let value = format!("Basic {}", STANDARD.encode(pair.join(":")));
                request = request.header(header::AUTHORIZATION, value);
            }
            secret => {
                form.append_pair("client_id", id);
                form.extend_pairs(secret.map(|secret| ("client_secret", secret)));
            }
        }
        let body = Full::new(Bytes::from(form.finish()));
        request.body(body).map_err(|error| error.to_string())
    }

    async fn get<T: DeserializeOwned>(&self, url: &str, token: Option<&str>) -> Result<T, String> {
        let mut request = Request::get(url)
            .header(header::ACCEPT, "application/json")
            .header(header::USER_AGENT, "Eider");
        if let Some(token) = token {
            request = request.header(header::AUTHORIZATION, format!("Bearer {token}"));
        }
        let request = request.body(Full::default());
        let request = request.map_err(|error| format!("cannot request {url}: {error}"))?;
        let response = self.client.ask(request).await?;
        if response.status() != StatusCode::OK {
            return Err(format!("{url} answered {}", response.status()));
        }
        serde_json::from_slice(response.body())
            .map_err(|error| format!("cannot read the response from {url}: {error}"))
    }
}
