//! Sends requests with a token to a server's HTTP API, and reads the responses.

use std::path::Path;
use std::time::Duration;

use axum::http::header::{AUTHORIZATION, CONTENT_TYPE};
use axum::http::{HeaderValue, Method, Request, Uri};
use bytes::Bytes;
use eider_admin::api::{Arguments, Endpoint, Line, PREFIX, Problem, Success, url};
use eider_admin::protocol::{Failure, FailureKind};
use eider_base::https;
use eider_base::https::Https;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::Remote;

/// How long to wait for a response, or for its next part.
const TIMEOUT: Duration = Duration::from_secs(300);
/// The largest response, or line of a stream.
const RESPONSE_BYTES: usize = 64 * 1024 * 1024;

/// A server and the token for it.
pub(super) struct Connection {
    client: Https,
    base: String,
    authorization: HeaderValue,
}

impl Connection {
    /// Checks the URL and reads the files. Nothing is sent yet.
    pub async fn new(remote: &Remote) -> Result<Self, Failure> {
        let text = remote.server.as_deref().unwrap_or_default();
        let base = text
            .trim_end_matches('/')
            .trim_end_matches(PREFIX)
            .to_owned();
        let is_plain_http = is_plain_http(&base).await?;
        let Some(token_file) = &remote.token_file else {
            return Err(Failure::usage("--server needs --token-file")
                .hint("on the server, run: eider token add"));
        };
        let trusted = match &remote.ca_file {
            Some(file) => https::authorities(file).map_err(|error| unreadable(file, error))?,
            None if is_plain_http => rustls::RootCertStore::empty(),
            None => {
                let mut trusted = https::public_authorities();
                trusted.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
                trusted
            }
        };
        let client = Https::new(trusted, TIMEOUT, is_plain_http);
        Ok(Self {
            client: client.map_err(|error| Failure::new(FailureKind::Failed, error.to_string()))?,
            base,
            authorization: authorization(token_file)?,
        })
    }

    /// Runs an operation.
    pub async fn call(
        &self,
        endpoint: &Endpoint,
        arguments: &Arguments,
    ) -> Result<Success, Failure> {
        self.stream(endpoint, arguments).await?.read_json().await
    }

    /// Fetches the next page of a list. `path` is the `next` field of the previous page.
    pub async fn get(&self, path: &str) -> Result<Success, Failure> {
        // Anything else could change the URL's host, and send the token there.
        if !path.starts_with(PREFIX) {
            return Err(unexpected("the next page is outside the API"));
        }
        self.send(Method::GET, path, String::new())
            .await?
            .read_json()
            .await
    }

    /// Starts an operation, and returns the body of a successful response.
    pub async fn stream(
        &self,
        endpoint: &Endpoint,
        arguments: &Arguments,
    ) -> Result<Reader, Failure> {
        let (path, body) = if endpoint.method == Method::GET {
            (url(endpoint, arguments), String::new())
        } else {
            (
                url(endpoint, &Arguments::new()),
                json!(arguments).to_string(),
            )
        };
        self.send(endpoint.method.clone(), &path, body).await
    }

    async fn send(&self, method: Method, path: &str, body: String) -> Result<Reader, Failure> {
        let request = Request::builder()
            .method(method)
            .uri(format!("{}{path}", self.base))
            .header(AUTHORIZATION, &self.authorization)
            .header(CONTENT_TYPE, "application/json")
            .body(Full::new(Bytes::from(body)));
        let request = request
            .map_err(|error| Failure::usage(format!("cannot build the request: {error}")))?;
        let response = tokio::time::timeout(TIMEOUT, self.client.start(request)).await;
        let response = response
            .map_err(|_| incomplete_response())?
            .map_err(|what| {
                let hint = "check the URL; if the certificate is from a private CA, add --ca-file";
                Failure::new(FailureKind::NotRunning, what).hint(hint)
            })?;
        let status = response.status();
        let reader = Reader {
            body: response.into_body(),
            unread: Vec::new(),
        };
        if status.is_success() {
            return Ok(reader);
        }
        match reader.read_json::<Problem>().await {
            Ok(problem) => Err(problem.into()),
            Err(_) => Err(unexpected(&format!("its status is {status}"))),
        }
    }
}

/// Whether the URL is for plain HTTP, which is allowed only if the token stays on this machine.
async fn is_plain_http(base: &str) -> Result<bool, Failure> {
    let invalid = || Failure::usage("--server needs a URL such as https://xmpp.example.org:5280");
    let uri: Uri = base.parse().map_err(|_| invalid())?;
    let host = uri
        .host()
        .filter(|_| uri.query().is_none())
        .ok_or_else(invalid)?;
    let is_loopback = match (uri.scheme_str(), host.trim_matches(['[', ']'])) {
        (Some("https"), _) => return Ok(false),
        (Some("http"), "localhost") => {
            let found = tokio::net::lookup_host(("localhost", 0)).await;
            found.is_ok_and(|mut addresses| addresses.all(|address| address.ip().is_loopback()))
        }
        (Some("http"), host) => host
            .parse()
            .is_ok_and(|ip: std::net::IpAddr| ip.is_loopback()),
        _ => return Err(invalid()),
    };
    if !is_loopback {
        let what = format!("the token would be sent to {host} without encryption");
        return Err(
            Failure::usage(what).hint("use https, or an SSH tunnel and http://127.0.0.1:PORT")
        );
    }
    Ok(true)
}

fn authorization(file: &Path) -> Result<HeaderValue, Failure> {
    let bytes = std::fs::read(file).map_err(|error| unreadable(file, error))?;
    let text = eider_base::text::decode(bytes).map_err(|cause| unreadable(file, cause))?;
    let token = text.trim();
    let is_one_word = !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic());
    let value = HeaderValue::from_str(&format!("Bearer {token}")).ok();
    let value = value.filter(|_| is_one_word);
    value.ok_or_else(|| unreadable(file, "it must contain the token and nothing else"))
}

fn unreadable(file: &Path, cause: impl std::fmt::Display) -> Failure {
    Failure::usage(format!("cannot use {}: {cause}", file.display()))
}

fn unexpected(cause: &str) -> Failure {
    let what = format!("the response is not from Eider's API: {cause}");
    Failure::new(FailureKind::Failed, what)
        .hint("check the URL, and that this binary has the same version as the server")
}

fn incomplete_response() -> Failure {
    Failure::new(
        FailureKind::OutcomeUnknown,
        "the server stopped responding before the end of its reply",
    )
}

/// The body of a response.
pub(super) struct Reader {
    body: Incoming,
    unread: Vec<u8>,
}

impl Reader {
    /// The next line of a stream.
    pub async fn next(&mut self) -> Result<Line, Failure> {
        loop {
            if let Some(end) = self.unread.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.unread.drain(..=end).collect();
                return parse(&line);
            }
            if !self.fill().await? {
                return Err(incomplete_response());
            }
        }
    }

    async fn read_json<T: DeserializeOwned>(mut self) -> Result<T, Failure> {
        while self.fill().await? {}
        parse(&self.unread)
    }

    /// Reads more, and returns false at the end.
    async fn fill(&mut self) -> Result<bool, Failure> {
        if self.unread.len() > RESPONSE_BYTES {
            return Err(unexpected("it is too large"));
        }
        match tokio::time::timeout(TIMEOUT, self.body.frame()).await {
            Ok(Some(Ok(frame))) => {
                self.unread
                    .extend_from_slice(&frame.into_data().unwrap_or_default());
                Ok(true)
            }
            Ok(None) => Ok(false),
            Ok(Some(Err(_))) | Err(_) => Err(incomplete_response()),
        }
    }
}

fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Failure> {
    serde_json::from_slice(bytes).map_err(|error| unexpected(&error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn plain_http_is_only_for_loopback() {
        assert_eq!(is_plain_http("https://example.org").await, Ok(false));
        for base in ["http://127.0.0.1:5280", "http://[::1]:5280"] {
            assert_eq!(is_plain_http(base).await, Ok(true), "{base}");
        }
        for base in [
            "http://example.org",
            "http://192.0.2.1",
            "http://127.0.0.1.example.org",
            "http://127.0.0.1@example.org",
            "127.0.0.1:5280",
            "ftp://127.0.0.1",
        ] {
            assert!(is_plain_http(base).await.is_err(), "{base}");
        }
    }
}
