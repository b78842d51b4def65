//! XEP-0156: the host-meta documents in which browsers discover the WebSocket and BOSH endpoints.

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use eider_config::{Config, ConfigWatch};
use serde_json::json;

use super::{bosh, host_at, requested_domain, websocket};

/// The path of the host-meta document in XML (RFC 6415).
pub const XML: &str = "/.well-known/host-meta";
/// The path of the same document as [`XML`], in JSON.
pub const JSON: &str = "/.well-known/host-meta.json";

/// The link relation, URL scheme and path of each endpoint.
const ENDPOINTS: [(&str, &str, &str); 2] = [
    ("urn:xmpp:alt-connections:websocket", "wss", websocket::PATH),
    ("urn:xmpp:alt-connections:xbosh", "https", bosh::PATH),
];

/// The routes for both formats.
pub fn routes(config: ConfigWatch) -> Router {
    Router::new()
        .route(XML, get(serve))
        .route(JSON, get(serve))
        .with_state(config)
}

async fn serve(State(config): State<ConfigWatch>, headers: HeaderMap, address: Uri) -> Response {
    let config = config.borrow().clone();
    // The documents are also served for `public_name`, so that a host's website can redirect there.
    let public = config.public_name.as_deref().map(eider_tls::ascii);
    let is_ours =
        |domain: &String| host_at(&config, domain).is_some() || public.as_ref() == Some(domain);
    let domain = requested_domain(&headers).filter(is_ours);
    let Some(host) = domain else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let kind = match address.path() {
        JSON => "application/json",
        _ => "application/xrd+xml",
    };
    let text = file(&config, &host, address.path());
    ([(header::CONTENT_TYPE, kind)], text).into_response()
}

/// The link relation and URL of each endpoint, for a host in ASCII form.
pub fn endpoint_links(config: &Config, host: &str) -> [(&'static str, String); 2] {
    let authority = config.web_authority(host);
    ENDPOINTS.map(|(rel, scheme, path)| (rel, format!("{scheme}://{authority}{path}")))
}

/// A host's document on one line, as JSON or XML depending on `path`.
pub fn file(config: &Config, host: &str, path: &str) -> String {
    let endpoints = endpoint_links(config, host);
    if path == JSON {
        let links = endpoints.map(|(rel, href)| json!({ "rel": rel, "href": href }));
        return json!({ "links": links }).to_string();
    }
    let links = endpoints.map(|(rel, href)| format!("<Link rel='{rel}' href='{href}'/>"));
    let links = links.concat();
    format!("<XRD xmlns='http://docs.oasis-open.org/ns/xri/xrd-1.0'>{links}</XRD>\n")
}
