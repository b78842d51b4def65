//! RFC 8555 §8.3: the plain HTTP port. It answers the CA's `http-01` challenges, and redirects other requests to HTTPS.

use std::future::pending;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use eider_config::{Config, ConfigWatch};
use eider_tls::{TlsContext, acme};
use futures_util::future::BoxFuture;
use tokio::net::TcpListener;
use tokio::time::sleep;

use super::requested_domain;
use crate::listener::plain_http;

/// The delay before a failed bind is retried, for example if the port is in use.
const BIND_RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The route for ACME challenges. Web listeners have it too, for when a proxy has port 80.
pub fn challenge_routes(tls: Arc<TlsContext>) -> Router {
    Router::new()
        .route("/.well-known/acme-challenge/{token}", get(challenge))
        .with_state(tls)
}

/// Serves the plain port, while the configuration has one.
pub fn serve(tls: Arc<TlsContext>, mut config: ConfigWatch) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let redirects = Router::new().fallback(to_https).with_state(config.clone());
        let router = redirects.merge(challenge_routes(tls));
        loop {
            let addresses = addresses(&config.borrow_and_update());
            let serving = async {
                if addresses.is_empty() {
                    return pending().await;
                }
                match TcpListener::bind(&*addresses).await {
                    Ok(listener) => {
                        tracing::info!("listening for plain HTTP on {}", addresses[0]);
                        plain_http::serve(listener, &router).await;
                    }
                    Err(error) => {
                        let first_address = addresses[0];
                        tracing::error!(
                            "cannot listen on {first_address} (listeners.plain): {error}. If a reverse proxy uses this port, make it \
                         forward /.well-known/acme-challenge/ to listeners.web, and set listeners.plain.enabled = false"
                        );
                        sleep(BIND_RETRY_INTERVAL).await;
                    }
                }
            };
            let moved = config.wait_for(|now| self::addresses(now) != addresses);
            tokio::select! {
                () = serving => {}
                moved = moved => if moved.is_err() { return },
            }
        }
    })
}

/// The addresses to bind. Empty if the listener is disabled.
fn addresses(config: &Config) -> Vec<SocketAddr> {
    let addresses = config.listeners.plain.socket_addresses();
    addresses
        .filter(|_| config.listens_plain())
        .unwrap_or_default()
}

async fn challenge(State(tls): State<Arc<TlsContext>>, Path(token): Path<String>) -> Response {
    let answer = match tls.published.get() {
        Some(published) => published.answer(|one| one.token == token).await,
        None => None,
    };
    match answer {
        Some(answer) => answer.text.into_response(),
        None => (StatusCode::NOT_FOUND, acme::NO_PROOF).into_response(),
    }
}

/// Redirects to the same URL with HTTPS, but only for this server's names, to avoid an open redirect.
async fn to_https(State(config): State<ConfigWatch>, headers: HeaderMap, address: Uri) -> Response {
    let config = config.borrow().clone();
    let domain = requested_domain(&headers).unwrap_or_default();
    let mut hosts = config.hosts.iter();
    let host = hosts.find(|host| acme::names_of(&config, &host.name).contains(&domain));
    let path = address.path_and_query().map_or("/", |path| path.as_str());
    let target = config.web_authority(&domain);
    match host {
        Some(_) => Redirect::permanent(&format!("https://{target}{path}")).into_response(),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}
