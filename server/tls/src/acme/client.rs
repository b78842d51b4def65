//! RFC 8555 §6: the HTTP client for a CA, which may be slow, unreachable or rate limiting.

use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use axum::http::header::{CONTENT_TYPE, RETRY_AFTER, USER_AGENT};
use axum::http::{HeaderValue, Method, Request, Response};
use bytes::Bytes;
use eider_base::https::Https;
use eider_base::{clock, https};
use http_body_util::{BodyExt as _, Full};
use instant_acme::{BodyWrapper, BytesResponse, HttpClient, Problem};
use parking_lot::Mutex;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc2822;

/// The timeout for a whole response, including its body.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const AGENT: &str = concat!("eider/", env!("CARGO_PKG_VERSION"));

/// Why a request to the CA failed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{what}")]
pub struct Refusal {
    /// The error message.
    pub what: String,
    /// The problem type (RFC 8555 §6.7), such as `rateLimited`. `None` if the CA sent no problem document.
    pub kind: Option<String>,
    /// The domain names that the CA rejected, each with the reason.
    pub names: Vec<(String, String)>,
    /// The CA's `Retry-After`, in seconds.
    pub retry_after: Option<u64>,
}

impl Refusal {
    /// A failure without a problem document from the CA, such as a network error or an invalid response.
    pub fn other(what: impl ToString) -> Self {
        Refusal {
            what: what.to_string(),
            kind: None,
            names: Vec::new(),
            retry_after: None,
        }
    }

    /// The names in `ordered` that caused this failure, each with the reason. Let's Encrypt lists subproblems only for two or
    /// more names, and mentions a single one only in the text.
    pub fn rejected_names(&self, ordered: &[String]) -> Vec<(String, String)> {
        let mut names = self.names.clone();
        let is_about_names = matches!(
            self.kind.as_deref(),
            Some("rejectedIdentifier" | "caa" | "dns")
        );
        if names.is_empty() && is_about_names {
            let words = self
                .what
                .split(|c: char| !c.is_ascii_alphanumeric() && !"-.".contains(c));
            let mut words = words.map(|word| word.trim_matches('.'));
            // Take the first name in the text. Later ones may be its parents, for example where a CAA record was found.
            let first = words.find(|word| ordered.iter().any(|name| name == word));
            names.extend(first.map(|name| (name.to_owned(), self.what.clone())));
        }
        names.retain(|(name, _)| ordered.contains(name));
        names
    }
}

/// The HTTP client for one CA. Clones share the last `Retry-After`.
#[derive(Clone)]
pub struct Http {
    https: Arc<Https>,
    retry_after: Arc<Mutex<Option<u64>>>,
}

impl Http {
    /// Trusts the public CAs, or those in a file instead.
    pub fn new(trusted: Option<&Path>) -> Result<Self, Refusal> {
        let roots = match trusted {
            None => https::public_authorities(),
            Some(path) => https::authorities(path).map_err(|why| {
                let path = path.display();
                Refusal::other(format!("acme.ca_file, {path}: {why}"))
            })?,
        };
        // `false` forbids `http:` URLs.
        let https = Https::new(roots, REQUEST_TIMEOUT, false).map_err(Refusal::other)?;
        let https = Arc::new(https);
        let retry_after = Arc::default();
        Ok(Http { https, retry_after })
    }

    /// Sends a request to the CA, and remembers the response's `Retry-After`. An error status becomes an `Err`, unless the ACME
    /// library can parse the response itself.
    async fn exchange(
        self,
        mut request: Request<BodyWrapper<Bytes>>,
    ) -> Result<Response<Bytes>, String> {
        *self.retry_after.lock() = None;
        let ca_host = request.uri().host().unwrap_or_default().to_owned();
        let is_get = request.method() == Method::GET;
        let agent = HeaderValue::from_static(AGENT);
        request.headers_mut().insert(USER_AGENT, agent);
        let (head, body) = request.into_parts();
        let Ok(body) = body.collect().await;
        let request = Request::from_parts(head, Full::new(body.to_bytes()));
        let answer = self.https.ask(request).await?;
        let status = answer.status();
        let kind = answer.headers().get(CONTENT_TYPE);
        let is_json = kind.is_some_and(|kind| kind.to_str().unwrap_or_default().contains("json"));
        *self.retry_after.lock() = retry_after(&answer);
        // The library parses problem documents, except when it fetches the directory.
        if status.is_success() || (is_json && !is_get) {
            return Ok(answer);
        }
        let problem = serde_json::from_slice::<Problem>(answer.body());
        let why = problem.map_or_else(
            |_| String::new(),
            |problem| format!(": {}", describe_problem(&problem)),
        );
        Err(format!("{ca_host} responded with {status}{why}"))
    }

    /// The `Retry-After` of the CA's last response.
    pub fn take_retry_after(&self) -> Option<Duration> {
        self.retry_after.lock().take().map(Duration::from_secs)
    }

    /// Converts an error of the ACME library.
    pub fn refusal(&self, error: instant_acme::Error) -> Refusal {
        let retry_after = self.retry_after.lock().take();
        let instant_acme::Error::Api(problem) = error else {
            return Refusal {
                retry_after,
                ..Refusal::other(error)
            };
        };
        let names = problem.subproblems.iter().filter_map(|sub| {
            // `authorized` only makes the identifier printable. `false` means without a wildcard prefix.
            let name = sub.identifier.as_ref()?.authorized(false).to_string();
            Some((name, sub.detail.clone().unwrap_or_default()))
        });
        Refusal {
            names: names.collect(),
            what: describe_problem(&problem),
            kind: Some(kind(&problem).to_owned()),
            retry_after,
        }
    }
}

impl HttpClient for Http {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, instant_acme::Error>> + Send>> {
        let exchange = self.clone().exchange(request);
        Box::pin(async move {
            let answer = exchange.await;
            let answer = answer.map_err(|what| instant_acme::Error::Other(what.into()))?;
            let (parts, body) = answer.into_parts();
            let body = Box::new(body);
            Ok(BytesResponse { parts, body })
        })
    }
}

/// The last part of a problem's type, such as `rateLimited`.
pub fn kind(problem: &Problem) -> &str {
    let kind = problem.r#type.as_deref().unwrap_or_default();
    kind.rsplit(':').next().unwrap_or_default()
}

/// The CA's message, followed by the problem's type.
pub fn describe_problem(problem: &Problem) -> String {
    match &problem.detail {
        Some(detail) => format!("{detail} ({})", kind(problem)),
        None => kind(problem).to_owned(),
    }
}

/// The `Retry-After` header in seconds. It may contain a number of seconds or a date (RFC 9110 §10.2.3).
fn retry_after(answer: &Response<Bytes>) -> Option<u64> {
    let text = answer.headers().get(RETRY_AFTER)?.to_str().ok()?.trim();
    text.parse().ok().or_else(|| {
        let date = OffsetDateTime::parse(&text.replace("GMT", "+0000"), &Rfc2822).ok()?;
        let now = clock::now().duration_since(UNIX_EPOCH).ok()?.as_secs();
        u64::try_from(date.unix_timestamp()).ok()?.checked_sub(now)
    })
}

#[cfg(test)]
mod tests;
