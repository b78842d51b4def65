//! Accepts and limits the connections of the internal listener, and tells TLS from plain HTTP by the first byte.

use std::collections::HashMap;
use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::response::Response;
use eider_admin::api::Exchange;
use eider_base::metrics::Metrics;
use eider_base::tasks;
use eider_config::ProxyHeader;
use eider_net::access::counted_address;
use eider_net::stream;
use eider_net::stream::Bytes;
use eider_net::web::connection::{HEADER_TIMEOUT, close, http1_server};
use eider_net::web::forwarded;
use eider_tls::TlsKind;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tower::ServiceExt as _;

use super::url_key::UrlKey;
use super::{Internal, Peer, guard, probes};

/// Open connections from the loopback network. They are counted separately, so that others cannot lock a local operator out.
const LOCAL_CONNECTIONS: u32 = 500;
/// Open connections from all other addresses, and from one of them.
const REMOTE_CONNECTIONS: u32 = 500;
const CONNECTIONS_PER_ADDRESS: u32 = 100;
/// The first byte of a TLS handshake (RFC 8446 §5.1).
const TLS_HANDSHAKE: u8 = 22;
/// The pause after `accept` has failed, for example at the limit of open files.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The open connections by address, in which `None` stands for the loopback network.
#[derive(Clone, Default)]
struct Counts(Arc<Mutex<HashMap<Option<IpAddr>, u32>>>);

/// Counts one connection until it is dropped.
struct Permit(Counts, Option<IpAddr>);

impl Counts {
    fn admit(&self, peer: IpAddr) -> Option<Permit> {
        let key = (!peer.is_loopback()).then(|| counted_address(peer));
        let mut counts = self.0.lock();
        let own = counts.get(&key).copied().unwrap_or(0);
        let remote: u32 = counts
            .iter()
            .filter_map(|(key, count)| key.map(|_| *count))
            .sum();
        let has_room = match key {
            None => own < LOCAL_CONNECTIONS,
            Some(_) => own < CONNECTIONS_PER_ADDRESS && remote < REMOTE_CONNECTIONS,
        };
        has_room.then(|| {
            counts.insert(key, own + 1);
            Permit(self.clone(), key)
        })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut counts = self.0.0.lock();
        if let Some(count) = counts.remove(&self.1).filter(|count| *count > 1) {
            counts.insert(self.1, count - 1);
        }
    }
}

struct Service {
    internal: Arc<Internal>,
    probes: Router,
    guarded: Router,
    metrics: Arc<Metrics>,
}

/// Serves the internal listener until `Lifecycle::hard_stop` is cancelled, at the end of a shutdown.
pub fn serve(
    listener: TcpListener,
    internal: Arc<Internal>,
    metrics: Arc<Metrics>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let (stop, counts) = (internal.lifecycle.hard_stop().clone(), Counts::default());
        let service = Arc::new(Service {
            probes: probes::internal(metrics.clone(), internal.lifecycle.clone()),
            guarded: internal.routes(),
            internal,
            metrics,
        });
        while let Some(accepted) = stop.run_until_cancelled(listener.accept()).await {
            let (socket, address) = match accepted {
                Ok((socket, from)) => (
                    socket,
                    SocketAddr::new(from.ip().to_canonical(), from.port()),
                ),
                Err(error) => {
                    tracing::debug!(%error, "the internal listener cannot accept a connection");
                    sleep(RETRY_INTERVAL).await;
                    continue;
                }
            };
            let Some(permit) = counts.admit(address.ip()) else {
                tracing::debug!(%address, "the internal listener has too many connections");
                continue;
            };
            let serving = stop
                .clone()
                .run_until_cancelled_owned(service.clone().connection(socket, address));
            tasks::spawn(async move {
                serving.await;
                drop(permit);
            });
        }
    })
}

impl Service {
    async fn connection(self: Arc<Self>, socket: TcpStream, address: SocketAddr) {
        let mut first = [0];
        let _ = socket.set_nodelay(true);
        if !matches!(
            timeout(HEADER_TIMEOUT, socket.peek(&mut first)).await,
            Ok(Ok(1))
        ) {
            return;
        }
        let has_tls = first == [TLS_HANDSHAKE];
        let peer = Peer { address, has_tls };
        if !has_tls {
            return self.speak_http(socket, peer).await;
        }
        let Ok(parts) = self.internal.parts() else {
            return;
        };
        let handshake = stream::handshake(&parts, socket, address, TlsKind::Web);
        let done = timeout(HEADER_TIMEOUT, handshake).await;
        drop(parts);
        if let Ok(Some((socket, ..))) = done {
            self.speak_http(socket, peer).await;
        }
    }

    async fn speak_http(self: Arc<Self>, socket: impl Bytes + 'static, peer: Peer) {
        let service = service_fn(move |request| {
            let service = self.clone();
            async move { Ok::<_, Infallible>(service.answer(request, peer).await) }.boxed()
        });
        let connection = http1_server().serve_connection(TokioIo::new(socket), service);
        match connection.without_shutdown().await {
            Ok(ended) => close(ended.io.into_inner()).await,
            Err(error) => tracing::debug!(peer = %peer.address, %error, "HTTP connection ended"),
        }
    }

    async fn answer(&self, mut request: Request<Incoming>, peer: Peer) -> Response {
        let config = self.internal.config.borrow().clone();
        let (header, proxies) = (
            Some(ProxyHeader::XForwardedFor),
            &config.listeners.http.http_proxy_networks,
        );
        let (address, in_the_clear) =
            forwarded::client(request.headers(), header, peer.address, proxies);
        // Do not serve `/metrics` through a proxy: metrics name all hosts, and the proxy would publish them with the console.
        let is_withheld = address != peer.address && request.uri().path() == "/metrics";
        if probes::PATHS.contains(&request.uri().path()) && !is_withheld {
            let Ok(response) = self.probes.clone().oneshot(request).await;
            return response;
        }
        let exchange = Exchange::begin(request.uri().path(), address.ip(), &self.metrics);
        if let Some(exchange) = &exchange {
            request.extensions_mut().insert(exchange.id().clone());
        }
        let verdict = if in_the_clear && !address.ip().is_loopback() {
            Err("the proxy received this request without TLS; use https://")
        } else {
            guard::check(&request, peer, &config)
        };
        let mut response = match verdict {
            Ok(()) => {
                request.extensions_mut().insert(Peer { address, ..peer });
                UrlKey::extract(&mut request);
                let Ok(response) = self.guarded.clone().oneshot(request).await;
                response
            }
            Err(reason) => guard::refusal(request.uri().path(), reason),
        };
        guard::add_headers(response.headers_mut());
        if let Some(exchange) = exchange {
            exchange.finish(&mut response);
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remote_connections_cannot_use_up_the_local_ones() {
        let counts = Counts::default();
        let fill =
            |address: [u8; 4]| Vec::from_iter(std::iter::from_fn(|| counts.admit(address.into())));
        let mut permits: Vec<_> = (1..=6).map(|n| fill([192, 0, 2, n])).collect();
        assert_eq!(
            permits.iter().map(Vec::len).collect::<Vec<_>>(),
            [100, 100, 100, 100, 100, 0]
        );
        assert_eq!(fill([127, 0, 0, 1]).len(), 500);
        permits[0].pop();
        assert_eq!(fill([192, 0, 2, 6]).len(), 1);
        drop(permits);
        assert!(counts.0.lock().is_empty());
    }
}
