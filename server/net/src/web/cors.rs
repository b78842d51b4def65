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
