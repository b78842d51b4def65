//! Fetches and caches the signing keys that an issuer publishes, and its endpoints if it has OpenID Connect Discovery.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::http::{Request, StatusCode, header};
use eider_base::https::Https;
use eider_base::tasks::run_to_completion;
use futures_util::future::BoxFuture;
use http_body_util::Full;
use jsonwebtoken::Header;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::keys::Key;
use crate::{Fault, authorities};

/// The least time between two fetches of the keys, so that made-up key ids cannot flood the provider.
const FETCH_INTERVAL: Duration = Duration::from_secs(60);
/// The minimum time between two fetches until the first one succeeds.
const FIRST_FETCH_INTERVAL: Duration = Duration::from_secs(2);
/// Keys are fetched again at this age, so that a withdrawn key stops working.
const KEYS_MAX_AGE: Duration = Duration::from_secs(10 * 60);

/// Where the keys are found.
pub enum Location {
    /// Through the discovery document of this issuer.
    Discovery(String),
    /// At this URL.
    KeySet(String),
}

impl Location {
    fn configured(&self) -> &str {
        let (Location::Discovery(url) | Location::KeySet(url)) = self;
        url
    }

    /// The URL of the first document to read.
    pub fn url(&self) -> String {
        match self {
            Location::Discovery(issuer) => {
                let issuer = issuer.trim_end_matches('/');
                format!("{issuer}/.well-known/openid-configuration")
            }
            Location::KeySet(url) => url.clone(),
        }
    }
}

/// The part of the discovery document that is used. The endpoints are optional, because Firebase publishes only its keys.
#[derive(Default, Deserialize)]
pub struct Endpoints {
    issuer: String,
    jwks_uri: String,
    pub authorization_endpoint: Option<String>,
    pub token_endpoint: Option<String>,
    pub userinfo_endpoint: Option<String>,
    #[serde(default)]
    pub token_endpoint_auth_methods_supported: Vec<String>,
}

/// A cached copy of the issuer's endpoints and signing keys.
pub struct Published {
    pub endpoints: Endpoints,
    pub keys: Vec<Key>,
    fetched: Instant,
}

/// The HTTP client for one issuer, with its cache. Errors are messages for the log.
pub struct Issuer {
    pub location: Location,
    pub client: Https,
    published: parking_lot::Mutex<Option<Arc<Published>>>,
    /// The time before which nothing is fetched again, and the reason. It is locked during a fetch.
    pause: tokio::sync::Mutex<Option<(Instant, String)>>,
}

impl Issuer {
    pub fn new(
        location: Location,
        ca_file: Option<&Path>,
        timeout: Duration,
    ) -> Result<Arc<Issuer>, Fault> {
        let allow_http = location.configured().starts_with("http:");
        Ok(Arc::new(Issuer {
            location,
            client: Https::new(authorities(ca_file)?, timeout, allow_http).map_err(Fault::new)?,
            published: parking_lot::Mutex::default(),
            pause: tokio::sync::Mutex::default(),
        }))
    }

    /// Like [`Issuer::published`], but fetches again if the token's key is unknown. If the rate limit prevents that, the result
    /// is an error and not an invalid token, because the key may be new.
    pub async fn published_for(
        self: &Arc<Self>,
        header: &Header,
    ) -> Result<Arc<Published>, String> {
        let start = Instant::now();
        let published = self.published().await?;
        if published.fetched >= start || published.keys.iter().any(|key| key.is_named_by(header)) {
            return Ok(published);
        }
        self.newer_than(Some(published.fetched)).await
    }

    /// The issuer's endpoints and keys. While it is unreachable, the last copy stays in use.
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

    /// Fetches the endpoints and keys, unless another caller has just done so, or it is too early. `known` is the fetch time of
    /// the copy that the caller already has.
    fn newer_than(
        self: &Arc<Self>,
        known: Option<Instant>,
    ) -> BoxFuture<'_, Result<Arc<Published>, String>> {
        Box::pin(async move {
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
                    let issuer = this.location.configured();
                    tracing::warn!(%issuer, %error, "cannot fetch the keys of a token issuer");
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
        })
    }

    async fn fetch(&self) -> Result<Published, String> {
        let endpoints = match &self.location {
            Location::Discovery(issuer) => self.discover(issuer).await?,
            Location::KeySet(url) => Endpoints {
                jwks_uri: url.clone(),
                ..Endpoints::default()
            },
        };
        let set: Value = self.get(&endpoints.jwks_uri, None).await?;
        let keys = Key::published(&set);
        if keys.is_empty() {
            return Err(format!("{} lists no keys", endpoints.jwks_uri));
        }
        Ok(Published {
            endpoints,
            keys,
            fetched: Instant::now(),
        })
    }

    async fn discover(&self, issuer: &str) -> Result<Endpoints, String> {
        let endpoints: Endpoints = self.get(&self.location.url(), None).await?;
        if endpoints.issuer != issuer {
            let named = &endpoints.issuer;
            return Err(format!(
                "the provider calls itself {named:?}, but `issuer` is {issuer:?}"
            ));
        }
        let page = endpoints.authorization_endpoint.as_deref();
        if issuer.starts_with("https:") && page.is_some_and(|url| !url.starts_with("https:")) {
            return Err("the provider's authorization endpoint does not use HTTPS".to_owned());
        }
        Ok(endpoints)
    }

    /// Reads a JSON document.
    pub async fn get<T: DeserializeOwned>(
        &self,
        url: &str,
        token: Option<&str>,
    ) -> Result<T, String> {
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
