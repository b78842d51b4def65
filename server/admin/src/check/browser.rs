//! An HTTPS client that sends requests as a script on a web page would, for the checks of web clients and uploads.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use axum::http::{HeaderMap, Method, Request, StatusCode, Uri, header};
use eider_base::dns::Dns;
use http_body_util::{BodyExt as _, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::handshake::handshake;

/// The timeout of a request, including connecting.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The size limit of a response body. The expected responses are short.
const BODY_BYTES: usize = 64 * 1024;
/// The number of redirects to follow; browsers allow more.
const REDIRECTS: usize = 5;
const HTTPS: u16 = 443;

/// A browser whose page comes from `origin`.
pub struct Browser<'a> {
    pub dns: &'a Dns,
    pub origin: String,
    /// Seconds since 1970.
    pub now: i64,
}

#[derive(Debug)]
pub struct Answer {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: String,
}

impl Browser<'_> {
    /// Sends a GET request and follows redirects. Returns all responses, with the final one last.
    ///
    /// # Errors
    /// The reason, as a browser's console would report it.
    pub async fn get(&self, address: &str) -> Result<Vec<Answer>, String> {
        let mut address: Uri = address
            .parse()
            .map_err(|_| "the URL is invalid".to_owned())?;
        let mut answers = Vec::new();
        while answers.len() <= REDIRECTS {
            let answer = self.ask(Method::GET, &address, &[], "").await?;
            let next = answer.headers.get(header::LOCATION);
            let next = next.filter(|_| answer.status.is_redirection());
            let next = next.map(|next| next.to_str().unwrap_or_default().to_owned());
            answers.push(answer);
            address = match next {
                None => return Ok(answers),
                Some(path) if path.starts_with('/') => with_path(&address, &path),
                Some(next) => next.parse().ok(),
            }
            .ok_or("it redirects to an invalid URL")?;
        }
        Err("it redirects too many times".to_owned())
    }

    /// Sends the CORS preflight request for posting XML.
    ///
    /// # Errors
    /// As [`Browser::get`].
    pub async fn preflight_post(&self, address: &str) -> Result<Answer, String> {
        let address: Uri = address
            .parse()
            .map_err(|_| "the URL is invalid".to_owned())?;
        let preflight_headers = [
            (header::ACCESS_CONTROL_REQUEST_METHOD, "POST"),
            (header::ACCESS_CONTROL_REQUEST_HEADERS, "content-type"),
        ];
        self.ask(Method::OPTIONS, &address, &preflight_headers, "")
            .await
    }

    /// Sends one request, without following redirects.
    ///
    /// # Errors
    /// As [`Browser::get`].
    pub async fn send(
        &self,
        method: &Method,
        address: &str,
        headers: &[(header::HeaderName, &str)],
        body: &str,
    ) -> Result<Answer, String> {
        let address: Uri = address
            .parse()
            .map_err(|_| "the URL is invalid".to_owned())?;
        self.ask(method.clone(), &address, headers, body).await
    }

    async fn ask(
        &self,
        method: Method,
        address: &Uri,
        headers: &[(header::HeaderName, &str)],
        body: &str,
    ) -> Result<Answer, String> {
        let (Some("https"), Some(host)) = (address.scheme_str(), address.host()) else {
            return Err(format!("{address} is not HTTPS"));
        };
        let path = address.path_and_query().map_or("/", |path| path.as_str());
        let authority = address.authority().map_or(host, |all| all.as_str());
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header(header::HOST, authority)
            .header(header::ORIGIN, &self.origin);
        for (name, value) in headers {
            request = request.header(name, *value);
        }
        let request = request.body(body.to_owned());
        let request = request.map_err(|error| error.to_string())?;
        let port = address.port_u16().unwrap_or(HTTPS);
        let answered = timeout(REQUEST_TIMEOUT, self.exchange(host, port, request));
        answered.await.unwrap_or_else(|_| Err("timeout".to_owned()))
    }

    async fn exchange(
        &self,
        host: &str,
        port: u16,
        request: Request<String>,
    ) -> Result<Answer, String> {
        // In a URL, an IPv6 address is in brackets.
        let host = host.trim_matches(['[', ']']);
        let addresses = match host.parse::<IpAddr>() {
            Ok(address) => vec![address],
            Err(_) => self.dns.addresses(host).await?,
        };
        if addresses.is_empty() {
            return Err(format!("{host} has no A or AAAA record"));
        }
        let socket_addresses = addresses.into_iter().map(|one| SocketAddr::new(one, port));
        let socket_addresses: Vec<_> = socket_addresses.collect();
        let text = |error: &dyn std::error::Error| error.to_string();
        let socket = TcpStream::connect(&socket_addresses[..]);
        let socket = socket.await.map_err(|error| text(&error))?;
        let (socket, presented) = handshake(socket, host, Some("http/1.1"))
            .await
            .map_err(|error| text(&error))?;
        if let Some(fault) = presented.fault(host, self.now) {
            return Err(format!("its certificate {fault}"));
        }
        send(socket, request).await
    }
}

/// Sends one request over a new connection.
pub(super) async fn send(
    socket: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<String>,
) -> Result<Answer, String> {
    let opened = http1::handshake(TokioIo::new(socket)).await;
    let (mut sender, connection) = opened.map_err(|error| error.to_string())?;
    let answered = async move {
        let answer = sender.send_request(request).await;
        let (head, body) = answer.map_err(|error| error.to_string())?.into_parts();
        let body = Limited::new(body, BODY_BYTES).collect().await;
        let body = body.map_err(|error| error.to_string())?.to_bytes();
        Ok::<_, String>(Answer {
            status: head.status,
            headers: head.headers,
            body: String::from_utf8_lossy(&body).into_owned(),
        })
    };
    // The connection closes when the sender is dropped.
    let (answer, _) = tokio::join!(answered, connection);
    answer
}

fn with_path(address: &Uri, path: &str) -> Option<Uri> {
    let mut parts = address.clone().into_parts();
    parts.path_and_query = path.parse().ok();
    Uri::from_parts(parts).ok()
}
