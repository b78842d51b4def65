//! Serves the files that `build.rs` has embedded.

use std::io::Read as _;

use axum::extract::Request;
use axum::http::{HeaderName, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use flate2::read::GzDecoder;

struct File {
    /// The path below `/chat/`.
    name: &'static str,
    /// A checksum of the content.
    version: &'static str,
    /// Whether the name has a hash of the content, so that no version of Eider serves anything else under it.
    is_hashed: bool,
    gzipped: &'static [u8],
}

/// Sorted by name.
static FILES: &[File] = include!(concat!(env!("OUT_DIR"), "/files.rs"));

pub const PAGE: &str = "index.html";
pub const CLASSIC_PAGE: &str = "classic.html";

/// The Content Security Policy. Code must come from this origin, but shared files and the bucket for uploads may be anywhere.
/// OMEMO needs WebAssembly, and shows decrypted files from `blob:` URLs.
const POLICY: &str = "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'; img-src * data: blob:; media-src * blob:; \
    connect-src * blob:; object-src 'none'; frame-ancestors 'self'; base-uri 'none'; form-action 'self'";
/// Converse also needs inline styles.
const CLASSIC_POLICY: &str = "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'; style-src 'self' 'unsafe-inline'; \
    img-src * data: blob:; media-src * blob:; connect-src *; frame-ancestors 'self'; base-uri 'none'; form-action 'self'";

pub fn serve(name: &str, request: &Request) -> Response {
    let Ok(at) = FILES.binary_search_by_key(&name, |file| file.name) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let file = &FILES[at];
    let header_contains = |name: HeaderName, needle: &str| {
        let mut values = request.headers().get_all(name).iter();
        values.any(|value| value.to_str().is_ok_and(|value| value.contains(needle)))
    };

    // During a rolling upgrade, a page can ask this member for another member's version.
    let wanted = request
        .uri()
        .query()
        .and_then(|query| query.strip_prefix("v="));
    let caching = if file.is_hashed || wanted == Some(file.version) {
        "max-age=31536000, immutable"
    } else {
        "no-cache"
    };
    let policy = if name == PAGE { POLICY } else { CLASSIC_POLICY };
    let common_headers = [
        (header::ETAG, format!("\"{}\"", file.version)),
        (header::CACHE_CONTROL, caching.to_owned()),
        (header::VARY, "accept-encoding".to_owned()),
        (header::CONTENT_SECURITY_POLICY, policy.to_owned()),
    ];
    if header_contains(header::IF_NONE_MATCH, file.version) {
        return (StatusCode::NOT_MODIFIED, common_headers).into_response();
    }

    let kind = mime_guess::from_path(name).first_or_text_plain();
    let kind = [(header::CONTENT_TYPE, format!("{kind}; charset=utf-8"))];
    if header_contains(header::ACCEPT_ENCODING, "gzip") {
        let encoding = [(header::CONTENT_ENCODING, "gzip")];
        return (common_headers, kind, encoding, file.gzipped).into_response();
    }

    let mut decompressed = Vec::new();
    match GzDecoder::new(file.gzipped).read_to_end(&mut decompressed) {
        Ok(_) => (common_headers, kind, decompressed).into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}
