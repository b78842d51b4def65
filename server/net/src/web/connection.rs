//! Serves one HTTP connection: determines the client's address, adds the common response headers, and handles the upgrade to
//! WebSocket.

use std::convert::Infallible;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Request, Response, StatusCode, header};
use axum::response::IntoResponse as _;
use eider_base::lifecycle::close_promptly;
use eider_config::{Config, Listener, ListenerKind};
use eider_tls::TlsInfo;
use eider_xmpp::sasl::ChannelBindings;
use futures_util::FutureExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::AsyncWriteExt as _;
use tokio::time::timeout;

use super::stalled::{WatchedBody, Working};
use super::websocket::WebSocket;
use super::{Client, DENIED, UpgradeHandle, cors, forwarded};
use crate::access::ConnectionPermit;
use crate::stream::{Accepted, Bytes, Secured, Start, StreamParts};

/// The maximum time from one request until the next request's header is complete.
pub const HEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum size of a header, and of one read of a body.
const BUFFER_BYTES: usize = 64 * 1024;
/// How long a client has to receive its last response.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection that speaks HTTP.
pub struct Http {
    pub parts: Arc<StreamParts>,
    pub router: Router,
    /// The listener's index in the configuration.
    pub listener_index: usize,
    pub peer: SocketAddr,
    /// Whether `peer` is a trusted HTTP proxy, which names the client in the headers of each request.
    pub via_proxy: bool,
    /// Whether this connection uses TLS. A proxy's own client may use TLS even if this is false.
    pub has_tls: bool,
}

impl Http {
    /// Answers requests until the connection closes or is upgraded to WebSocket. Behind a proxy, the TLS details are discarded,
    /// because they are not the client's.
    pub async fn serve(
        self,
        socket: impl Bytes + 'static,
        mut permit: ConnectionPermit,
        tls: TlsInfo,
        bindings: ChannelBindings,
    ) -> Option<Accepted> {
        let stop = self.parts.stop.clone();
        let http = Arc::new(self);
        // The WebSocket handler stores the client here when it accepts an upgrade.
        let upgraded = Arc::new(OnceLock::new());
        let (answering, upgraded_client) = (http.clone(), upgraded.clone());
        let working = Working::default();
        let service_working = working.clone();
        let service = service_fn(move |request: Request<Incoming>| {
            let (http, upgraded_client) = (answering.clone(), upgraded_client.clone());
            let working = service_working.clone();
            let request = request.map(|body| {
                Body::new(WatchedBody {
                    body,
                    working: working.clone(),
                })
            });
            async move {
                working.set(true);
                let response = http.answer(request, upgraded_client).await;
                working.set(false);
                Ok::<_, Infallible>(response)
            }
            .boxed()
        });

        let mut connection = http1_server().serve_connection(TokioIo::new(socket), service);
        // Keep the socket open when HTTP ends, because WebSocket may continue on it.
        let serving = poll_fn(|cx| connection.poll_without_shutdown(cx));
        let served = stop.run_until_cancelled(serving).await;
        let served = match served {
            Some(served) => served,
            None => {
                Pin::new(&mut connection).graceful_shutdown();
                let finishing = poll_fn(|cx| connection.poll_without_shutdown(cx));
                working.unless_stalled(finishing).await?
            }
        };
        if let Err(error) = served {
            tracing::debug!(peer = %http.peer, %error, "HTTP connection ended");
        }
        let parts = connection.into_parts();
        let socket = parts.io.into_inner();
        let Some(client) = upgraded.get() else {
            close_promptly(&stop, Box::pin(close(socket))).await;
            return None;
        };
        let now = Instant::now();
        let (tls, bindings) = if http.via_proxy {
            http.count_for_client(&mut permit, client, now)?;
            (TlsInfo::unknown(), ChannelBindings::default())
        } else {
            (tls, bindings)
        };
        let socket = WebSocket::new(socket, &parts.read_buf, http.via_proxy);
        Some(Accepted {
            start: Start::Secured(Secured::Carried(Box::new(socket)), tls, bindings),
            peer: client.address,
            at: now,
            connection: permit,
        })
    }

    /// Counts a proxy's upgraded connection against the limits for its client's address.
    fn count_for_client(
        &self,
        permit: &mut ConnectionPermit,
        client: &Client,
        now: Instant,
    ) -> Option<()> {
        let settings = self
            .parts
            .config
            .borrow()
            .listeners
            .accepting(Listener::Web(self.listener_index))?;
        let counted = permit.from_address(client.address.ip(), &settings, now);
        counted
            .inspect_err(|refusal| self.parts.metrics.refused(refusal.as_str()))
            .ok()
    }

    async fn answer(
        &self,
        mut request: Request<Body>,
        upgraded_client: Arc<OnceLock<Client>>,
    ) -> Response<Body> {
        let config = self.parts.config.borrow().clone();
        let origin = request.headers().get(header::ORIGIN).cloned();
        let mut response = match (self.client(&config, request.headers()), &origin) {
            (Err(why), _) => (StatusCode::FORBIDDEN, why).into_response(),
            (Ok(_), _) if cors::is_preflight(&request) => cors::preflight(&request),
            (Ok(client), _) => {
                tracing::debug!(peer = %client.address, tls = client.has_tls, method = %request.method(), path = loggable(request.uri().path()), "request");
                request.extensions_mut().insert(client);
                request.extensions_mut().insert(UpgradeHandle {
                    client,
                    policy: self.parts.policy.clone(),
                    upgraded_client,
                });
                let answer = TowerToHyperService::new(self.router.clone()).call(request);
                answer.await.unwrap_or_else(|never| match never {})
            }
        };
        cors::allow(&config.web, origin, response.headers_mut());
        for (name, value) in &config.web.headers {
            if let (Ok(name), Ok(value)) =
                (HeaderName::try_from(name), HeaderValue::try_from(value))
            {
                response.headers_mut().insert(name, value);
            }
        }
        response
    }

    /// Identifies a request's client, and checks that it may connect.
    fn client(&self, config: &Config, headers: &HeaderMap) -> Result<Client, &'static str> {
        if !self.via_proxy {
            let client = Client {
                address: self.peer,
                has_tls: self.has_tls,
                listener: self.listener_index,
            };
            return if self.has_tls {
                Ok(client)
            } else {
                Err(
                    "This port only accepts requests from the proxies listed in http_proxy_networks.\n",
                )
            };
        }
        let listener = config.listeners.web.get(self.listener_index);
        let proxies = listener.map_or(&[][..], |listener| &listener.http_proxy_networks);
        let trusted = listener.and_then(|listener| listener.http_proxy_header);
        let (address, in_the_clear) = forwarded::client(headers, trusted, self.peer, proxies);
        if self.parts.policy.may_connect(ListenerKind::Web, address) {
            Ok(Client {
                address,
                has_tls: !in_the_clear,
                listener: self.listener_index,
            })
        } else {
            Err(DENIED)
        }
    }
}

/// The path of a request for the log. It is cut off after `/invite/`, wherever that appears, to hide an invitation's token.
fn loggable(path: &str) -> &str {
    const INVITE: &str = "/invite/";
    path.find(INVITE)
        .map_or(path, |at| &path[..at + INVITE.len()])
}

/// Closes a connection and drains its input. With unread input, the kernel would discard the last response.
pub async fn close(mut socket: impl Bytes) {
    let closing = async {
        socket.shutdown().await?;
        tokio::io::copy(&mut socket, &mut tokio::io::sink()).await
    };
    let _ = timeout(CLOSE_TIMEOUT, closing).await;
}

/// An HTTP/1 server with limits on the time and the size of request headers.
pub fn http1_server() -> http1::Builder {
    let mut builder = http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_buf_size(BUFFER_BYTES);
    builder
}
