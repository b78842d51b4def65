//! CORS: which web origins may use the server. The same rules apply to every path.

use axum::http::{HeaderMap, HeaderValue, Method, Request, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use eider_config::Web;

/// How long a browser may cache a preflight response, in seconds.
const MAX_AGE: HeaderValue = HeaderValue::from_static("86400");
/// The methods that CORS allows. Each route still accepts only its own.
const METHODS: HeaderValue = HeaderValue::from_static("GET, HEAD, POST, PUT, DELETE, OPTIONS");
const ANY: HeaderValue = HeaderValue::from_static("*");

/// Whether a page of this origin may use the server. Only browsers send an origin.
pub fn allows(config: &Web, origin: Option<&HeaderValue>) -> bool {
    let allowed = &config.allowed_origins;
    let listed = |origin: &HeaderValue| {
        allowed
            .iter()
            .any(|one| one.as_bytes() == origin.as_bytes())
    };
    allowed.is_empty() || origin.is_none_or(listed)
}

/// Whether the origin of a request is the server's own address. React Native on Android sends that with each WebSocket. A page of
/// another site cannot have it, because a WebSocket needs TLS for that name.
pub fn is_own_origin(headers: &HeaderMap) -> bool {
    let text = |name: header::HeaderName| headers.get(name)?.to_str().ok();
    let origin = text(header::ORIGIN).and_then(|origin| origin.strip_prefix("https://"));
    origin
        .zip(text(header::HOST))
        .is_some_and(|(origin, host)| {
            let host = host.trim_end_matches(":443");
            origin.trim_end_matches(":443").eq_ignore_ascii_case(host)
        })
}

/// Whether this is a preflight request.
pub fn is_preflight<B>(request: &Request<B>) -> bool {
    let method_header = header::ACCESS_CONTROL_REQUEST_METHOD;
    request.method() == Method::OPTIONS && request.headers().contains_key(method_header)
}

/// The preflight response, without the origin header.
pub fn preflight<B>(request: &Request<B>) -> Response {
    let mut answer = StatusCode::NO_CONTENT.into_response();
    let response_headers = answer.headers_mut();
    response_headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, METHODS);
    response_headers.insert(header::ACCESS_CONTROL_MAX_AGE, MAX_AGE);
    let wanted = request
        .headers()
        .get(header::ACCESS_CONTROL_REQUEST_HEADERS);
    if let Some(wanted) = wanted {
        response_headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, wanted.clone());
    }
    answer
}

/// Adds the headers that let a page read the response. Error responses need them too, or the browser reports a CORS failure
/// instead.
pub fn allow(config: &Web, origin: Option<HeaderValue>, response: &mut HeaderMap) {
    let allowed = match origin {
        _ if config.allowed_origins.is_empty() => Some(ANY),
        origin => {
            response.append(header::VARY, HeaderValue::from_static("Origin"));
            origin.filter(|origin| allows(config, Some(origin)))
        }
    };
    if let Some(allowed) = allowed {
        response.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, allowed);
        response.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, ANY);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_requested_address_is_the_own_origin() {
        for (origin, host, is_own) in [
            ("https://chat.example", "chat.example", true),
            ("https://Chat.example:443", "chat.example", true),
            ("https://chat.example:5443", "chat.example:5443", true),
            ("https://chat.example", "chat.example:5443", false),
            ("http://chat.example", "chat.example", false),
            ("https://shop.example", "chat.example", false),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(header::ORIGIN, HeaderValue::from_static(origin));
            headers.insert(header::HOST, HeaderValue::from_static(host));
            assert_eq!(is_own_origin(&headers), is_own, "{origin} at {host}");
        }
    }
}
