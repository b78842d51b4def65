//! The second half of a browser's session: a random key in the URL of each page, as in `/console/~KEY/accounts`.
//!
//! Browsers send a cookie to every port of a name, so another web server there can get the session cookie. It cannot get the URL:
//! the cookie holds only the key's hash, and the referrer policy keeps URLs within the origin. No response may therefore reveal
//! the key to a request that lacks it. For URLs without the key, `console.js` remembers it in `localStorage`.
//!
//! Routes and pages know nothing of the key. It is taken out of each request, and put into the links of the response.

use aws_lc_rs::rand::SystemRandom;
use axum::body::{Body, to_bytes};
use axum::http::{HeaderMap, HeaderValue, Request, StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Response};
use eider_admin::grant::hash;
use eider_base::random;

use super::login::HOME;

/// The attributes in which the templates have URLs.
const URL_ATTRIBUTES: [&str; 4] = ["href", "src", "action", "data-events"];

/// The key of a session. It is in the extensions of each request whose URL had one.
#[derive(Clone)]
pub(super) struct UrlKey(String);

impl UrlKey {
    /// A new key, if a browser logs in. Programs such as curl do not ask for HTML, and visit no other server's pages.
    pub(super) fn for_login(headers: &HeaderMap) -> Option<Self> {
        let accepted = headers.get(header::ACCEPT)?.to_str().ok()?;
        accepted
            .contains("text/html")
            .then(|| Self(random::token::<16>(&SystemRandom::new())))
    }

    /// Moves the key from a request's URL to its extensions.
    pub(super) fn extract<B>(request: &mut Request<B>) {
        if let Some((key, uri)) = Self::split(request.uri()) {
            *request.uri_mut() = uri;
            request.extensions_mut().insert(key);
        }
    }

    fn split(uri: &Uri) -> Option<(Self, Uri)> {
        let url = uri.path_and_query()?.as_str();
        let keyed = url.strip_prefix(HOME)?.strip_prefix("/~")?;
        let (key, rest) = keyed.split_at(keyed.find(['/', '?']).unwrap_or(keyed.len()));
        let uri = format!("{HOME}{rest}").parse::<Uri>().ok()?;
        Some((Self(key.to_owned()), uri))
    }

    pub(super) fn digest(&self) -> String {
        hash(&self.0)
    }

    /// Adds the key to a URL if it is one of the console's.
    pub(super) fn add_to_url(&self, url: &str) -> String {
        match url.strip_prefix(HOME) {
            Some(rest) => format!("{HOME}/~{}{rest}", self.0),
            None => url.to_owned(),
        }
    }

    /// Adds the key to the target of a redirect, and to the console's URLs in a page.
    pub(super) async fn add_to_response(&self, response: Response) -> Response {
        let (mut head, body) = response.into_parts();
        if let Some(location) = head.headers.get_mut(header::LOCATION)
            && let Ok(url) = location.to_str()
            && let Ok(keyed) = HeaderValue::try_from(self.add_to_url(url))
        {
            *location = keyed;
        }

        let kind = head.headers.get(header::CONTENT_TYPE);
        if !kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/html")) {
            return Response::from_parts(head, body);
        }
        let Ok(page) = to_bytes(body, usize::MAX).await else {
            return StatusCode::INTERNAL_SERVER_ERROR.into_response();
        };

        // The templates escape quotation marks in text and values, so only real attributes match.
        let home = self.add_to_url(HOME);
        let mut page = String::from_utf8_lossy(&page).into_owned();
        for name in URL_ATTRIBUTES {
            page = page.replace(&format!(" {name}=\"{HOME}"), &format!(" {name}=\"{home}"));
        }
        head.headers.remove(header::CONTENT_LENGTH);
        Response::from_parts(head, Body::from(page))
    }
}
