//! The web listener, which serves HTTP and XMPP with direct TLS on one port.
//!
//! [`begin`] detects a connection's protocol. Each feature provides a function that returns an [`axum::Router`], and the server
//! merges them. A handler finds the client's address in the [`Client`] extension of its request. This module limits the size and
//! the time of request headers; each handler must set its own limits for the body.

pub mod bosh;
pub mod connection;
mod cors;
pub mod forwarded;
pub mod host_meta;
pub mod plain;
mod stalled;
pub mod websocket;

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::Router;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, header};
use eider_config::{Config, ConfigWatch, Host, ListenerKind, WebTls};
use eider_tls::{ClientSocket, TlsInfo, TlsKind};
use eider_xmpp::sasl::ChannelBindings;
use futures_util::future::BoxFuture;
use tokio::io::AsyncBufReadExt as _;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::server::TlsStream;

pub use self::bosh::{Bosh, BoshForwarder};
use self::connection::Http;
use crate::access::Policy;
use crate::listener::Admitted;
use crate::stream::{self, Accepted, Authenticated, Secured, Start, StreamParts};

/// The response to a request from an address that the access rules deny.
const DENIED: &str = "No access rule allows this address.\n";

/// The sender of a request. Every request has this extension.
#[derive(Debug, Clone, Copy)]
pub struct Client {
    /// The client's address, also behind proxies.
    pub address: SocketAddr,
    /// Whether the client uses TLS, to the server or to its proxy.
    pub has_tls: bool,
    /// The listener's index in the configuration.
    pub listener: usize,
}

/// The domain in the `Host` header, in lower case. It need not be a local host.
fn requested_domain(headers: &HeaderMap) -> Option<String> {
    let authority: Authority = headers.get(header::HOST)?.to_str().ok()?.parse().ok()?;
    Some(authority.host().to_ascii_lowercase())
}

/// The host whose name in ASCII form is `domain`.
fn host_at<'a>(config: &'a Config, domain: &str) -> Option<&'a Host> {
    let mut hosts = config.hosts.iter();
    hosts.find(|host| eider_tls::ascii(&host.name) == domain)
}

/// The host for a page: the one in the request, its parent domain (`chat.example.org` serves `example.org`), or the first.
pub fn host_for<'a>(config: &'a Config, headers: &HeaderMap) -> Option<&'a Host> {
    let domain = requested_domain(headers).unwrap_or_default();
    let parent = domain.split_once('.').map_or("", |(_, parent)| parent);
    let host = host_at(config, &domain).or_else(|| host_at(config, parent));
    host.or(config.hosts.first())
}

/// Lets a handler upgrade its connection to WebSocket after the response.
#[derive(Debug, Clone)]
struct UpgradeHandle {
    client: Client,
    policy: Arc<Policy>,
    /// Shared with the connection, which switches to WebSocket if a handler has set it.
    upgraded_client: Arc<OnceLock<Client>>,
}

impl UpgradeHandle {
    fn request_upgrade(&self) {
        // No request follows an upgrade, so this is set only once.
        let _ = self.upgraded_client.set(self.client);
    }
}

/// The routes that every server has: host-meta, WebSocket and BOSH.
pub fn routes(config: ConfigWatch, bosh: Arc<Bosh>) -> Router {
    host_meta::routes(config.clone())
        .merge(websocket::routes(config))
        .merge(bosh::routes(bosh))
}

/// Serves HTTP on a connection. If it carries XMPP, directly or after a WebSocket upgrade, runs the login.
pub fn begin(
    parts: Arc<StreamParts>,
    connection: Admitted,
    listener_index: usize,
    tls: WebTls,
    router: Router,
) -> BoxFuture<'static, Option<Authenticated>> {
    Box::pin(async move {
        let http = Http {
            parts: parts.clone(),
            router,
            listener_index,
            peer: connection.peer,
            via_proxy: connection.via_proxy,
            has_tls: tls == WebTls::Direct,
        };
        let accepted = match tls {
            WebTls::None => {
                http.serve(
                    connection.socket,
                    connection.permit,
                    TlsInfo::unknown(),
                    ChannelBindings::default(),
                )
                .await
            }
            WebTls::Direct => {
                let (socket, tls, bindings, speaks_http) =
                    open(&parts, connection.socket, connection.peer).await?;
                // The listener has not applied its rules if the address is that of an HTTP proxy.
                let is_allowed = |kind| parts.policy.may_connect(kind, connection.peer);
                if speaks_http {
                    http.serve(socket, connection.permit, tls, bindings).await
                } else if is_allowed(ListenerKind::Web) && is_allowed(ListenerKind::C2s) {
                    Some(Accepted {
                        start: Start::Secured(Secured::Tls(socket), tls, bindings),
                        peer: connection.peer,
                        at: connection.at,
                        connection: connection.permit,
                    })
                } else {
                    None
                }
            }
        };
        stream::negotiate(&parts, accepted?).await
    })
}

/// Performs the TLS handshake. The returned flag is true if HTTP follows, and false for XMPP.
async fn open(
    parts: &StreamParts,
    socket: TcpStream,
    peer: SocketAddr,
) -> Option<(Box<TlsStream<ClientSocket>>, TlsInfo, ChannelBindings, bool)> {
    let opening = async {
        let done = stream::handshake(parts, socket, peer, TlsKind::Web).await;
        let (mut socket, tls, bindings) = done?;
        let speaks_http = match socket.get_ref().1.alpn_protocol() {
            Some(protocol) => protocol == eider_tls::ALPN_HTTP,
            // Without ALPN, peek at the first byte: an HTTP method starts with a letter, and XML does not.
            None => socket.fill_buf().await.ok()?.first()?.is_ascii_alphabetic(),
        };
        Some((socket, tls, bindings, speaks_http))
    };
    let seconds = parts.config.borrow().login.deadline_seconds;
    let opening = timeout(Duration::from_secs(seconds.into()), opening);
    parts.stop.run_until_cancelled(opening).await?.ok()?
}
