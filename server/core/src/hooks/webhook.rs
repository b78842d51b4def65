//! Sends events to a URL as POST requests, signed as the Standard Webhooks specification describes.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll};
use std::time::Duration;

use aws_lc_rs::hmac;
use axum::http::request::Builder;
use axum::http::{Request, StatusCode, Uri, header};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use eider_base::https::{Https, public_authorities};
use eider_storage::HookEvent;
use futures_util::future::BoxFuture;
use http_body_util::Full;
use hyper_util::rt::TokioIo;
use ipnet::IpNet;
use rustls::RootCertStore;
use tokio::net::{TcpStream, lookup_host};

use super::target::CallError;

/// The client needs no limit of its own, because the caller times each call.
const REQUEST_TIMEOUT: Duration = Duration::MAX;

/// The public CAs and those of the system, which may include the operator's own.
pub(crate) static ROOT_CERTIFICATES: LazyLock<RootCertStore> = LazyLock::new(|| {
    let mut roots = public_authorities();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
});

pub(super) struct Webhook {
    url: Uri,
    key: hmac::Key,
    client: Https,
}

impl Webhook {
    /// Creates the client for an HTTPS or plain HTTP URL. `key` is the decoded signing secret, or `None` if that is invalid. If
    /// `networks` is given, it connects only to addresses in them.
    pub(super) fn new(
        url: &str,
        key: Option<Vec<u8>>,
        networks: Option<&[IpNet]>,
    ) -> Result<Webhook, String> {
        let key = key.ok_or("the secret is not valid")?;
        let connector = networks
            .map(Arc::from)
            .map_or(Connector::Anywhere, Connector::Within);
        let client = Https::over(connector, ROOT_CERTIFICATES.clone(), REQUEST_TIMEOUT, true);
        Ok(Webhook {
            url: url.parse::<Uri>().map_err(|error| error.to_string())?,
            key: hmac::Key::new(hmac::HMAC_SHA256, &key),
            client: client.map_err(|error| error.to_string())?,
        })
    }

    /// Returns the body of a 2xx response. Any other status is a failure, including a redirect.
    pub(super) fn call<'a>(
        &'a self,
        event: &'a HookEvent,
    ) -> BoxFuture<'a, Result<Bytes, CallError>> {
        Box::pin(async move {
            let request = Request::post(self.url.clone()).header(header::USER_AGENT, "Eider");
            let request = sign(request, &self.key, &event.id, &event.body)
                .body(Full::new(event.body.clone()));
            let request = request.map_err(|error| error.to_string())?;
            let response = self.client.ask(request).await?;
            let status = response.status();
            if status.is_success() {
                return Ok(response.into_body());
            }

            let reason = format!("the response was {status}");
            Err(if status == StatusCode::TOO_MANY_REQUESTS {
                CallError::Busy(reason)
            } else if status.is_redirection() {
                CallError::Failed(format!("{reason}; redirects are not followed"))
            } else {
                CallError::Failed(reason)
            })
        })
    }
}

/// Adds the headers that sign a JSON body.
pub(crate) fn sign(request: Builder, key: &hmac::Key, id: &str, body: &[u8]) -> Builder {
    let seconds = eider_base::clock::timestamp().0 / 1_000_000;
    request
        .header(header::CONTENT_TYPE, "application/json")
        .header("webhook-id", id)
        .header("webhook-timestamp", seconds.to_string())
        .header("webhook-signature", signature(key, id, seconds, body))
}

fn signature(key: &hmac::Key, id: &str, seconds: i64, body: &[u8]) -> String {
    let mut context = hmac::Context::with_key(key);
    context.update(format!("{id}.{seconds}.").as_bytes());
    context.update(body);
    format!("v1,{}", STANDARD.encode(context.sign()))
}

/// Resolves a name and connects in one step, so that a DNS answer cannot change between the check and the connection.
#[derive(Clone)]
pub(crate) enum Connector {
    Anywhere,
    /// Connects only to addresses in these networks.
    Within(Arc<[IpNet]>),
    /// Connects to addresses in these networks, and with HTTPS also to public ones.
    PublicOr(Arc<[IpNet]>),
}

impl Connector {
    async fn connect(self, url: Uri) -> io::Result<TokioIo<TcpStream>> {
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
        let is_https = url.scheme_str() == Some("https");
        let default_port = if is_https { 443 } else { 80 };
        let found = lookup_host((host, url.port_u16().unwrap_or(default_port))).await;
        let found = found.map(Iterator::collect::<Vec<SocketAddr>>);
        let addresses = match &self {
            Connector::Anywhere => found?,
            Connector::PublicOr(networks) => {
                let mut addresses = found.unwrap_or_default();
                addresses.retain(|address| is_public_or_within(address.ip(), is_https, networks));
                if addresses.is_empty() {
                    return Err(io::Error::other("it has no public HTTPS address"));
                }
                addresses
            }
            Connector::Within(networks) => {
                // A name that does not exist gets the same error, so that the error reveals nothing about internal names.
                let mut addresses = found.unwrap_or_default();
                addresses.retain(|address| is_within(address, networks));
                if addresses.is_empty() {
                    return Err(io::Error::other("it has no address in hook_api.networks"));
                }
                addresses
            }
        };
        let stream = TcpStream::connect(addresses.as_slice()).await?;
        stream.set_nodelay(true)?;
        Ok(TokioIo::new(stream))
    }
}

/// Whether the URL's host is an IP address outside these networks. A name can only be checked when it is resolved.
pub fn is_address_outside(url: &str, networks: &[IpNet]) -> bool {
    let url = url.parse::<Uri>().unwrap_or_default();
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    host.parse::<IpAddr>()
        .is_ok_and(|ip| !is_within(&SocketAddr::new(ip, 0), networks))
}

/// The rule of [`Connector::PublicOr`]. With an empty list, `is_allowed` accepts only public addresses.
pub(crate) fn is_public_or_within(ip: IpAddr, is_https: bool, networks: &[IpNet]) -> bool {
    (is_https && eider_base::networks::is_allowed(ip, &[]))
        || is_within(&SocketAddr::new(ip, 0), networks)
}

/// Whether an address is in these networks. An IPv4 address written as IPv6 counts as IPv4, because the connection goes there.
fn is_within(address: &SocketAddr, networks: &[IpNet]) -> bool {
    let ip = address.ip().to_canonical();
    !ip.is_unspecified() && networks.iter().any(|network| network.contains(&ip))
}

impl tower::Service<Uri> for Connector {
    type Response = TokioIo<TcpStream>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, url: Uri) -> Self::Future {
        Box::pin(self.clone().connect(url))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example that the libraries of Standard Webhooks are tested with.
    #[test]
    fn signatures_follow_standard_webhooks() {
        let key = STANDARD.decode("MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        let key = hmac::Key::new(hmac::HMAC_SHA256, &key);
        let (id, body) = ("msg_p5jXN8AQM9LWM0D4loKWxJek", br#"{"test": 2432232314}"#);
        assert_eq!(
            signature(&key, id, 1_614_265_330, body),
            "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="
        );
    }

    #[test]
    fn mapped_and_unspecified_addresses_do_not_bypass_the_network_check() {
        let networks = [
            "::/0".parse().unwrap(),
            "0.0.0.0/8".parse().unwrap(),
            "192.0.2.0/24".parse().unwrap(),
        ];
        let allows = |address: &str| is_within(&address.parse().unwrap(), &networks);
        assert!(allows("192.0.2.1:80") && allows("[::ffff:192.0.2.1]:80"));
        assert!(!allows("[::ffff:127.0.0.1]:80") && !allows("0.0.0.0:80") && !allows("[::]:80"));
    }
}
