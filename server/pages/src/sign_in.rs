//! The sign-in to the account page or the web client through a host's OpenID Connect provider.
//!
//! An encrypted cookie ties the provider's response to the browser that began the sign-in. The server keeps no state.

use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use eider_base::clock;
use eider_config::sources::SourceKind;
use eider_config::{Config, Host};
use eider_sources::Fault;
use eider_sources::oidc::{AuthenticatedUser, Logout, PendingSignIn, Rejected};
use serde::{Deserialize, Serialize};

use crate::Pages;
use crate::html::{Html, html};
use crate::language::Texts;
use crate::layout::{Problem, with_cookie};
use crate::request::{Form, Visitor};

/// The cookie's name. Because of the prefix `__Host-`, browsers let no other domain set it, not even a subdomain.
const COOKIE: &str = "__Host-eider-sign-in";
const COOKIE_SECONDS: u32 = 900;
/// Finishing a sign-in takes up to this many requests to the provider, so it gets this many times the source's `timeout_ms`.
const REQUESTS: u32 = 4;

/// The content of the cookie.
#[derive(Serialize, Deserialize)]
pub struct SignInCookie {
    #[serde(flatten)]
    pub pending: PendingSignIn,
    /// Whether the user is on the way to the web client.
    #[serde(default)]
    pub opens_chat: bool,
}

pub fn has_provider(host: &Host) -> bool {
    host.source.kind == Some(SourceKind::Oidc)
}

/// The redirect URI.
fn page_url(config: &Config, host: &str) -> String {
    format!("https://{}/account", config.web_authority(host))
}

/// The link that begins a sign-in. It is absolute, because the cookie must be set where the provider sends the browser back to.
pub fn button(texts: &Texts, config: &Config, host: &str) -> Html {
    html!(
        "<section><p>{hint}</p><a class='button' href='{page}?sign_in={host}'>{text}</a></section>",
        hint = texts.sign_in_hint.with("host", host),
        page = page_url(config, host),
        host = form_urlencoded::byte_serialize(host.as_bytes()).collect::<String>(),
        text = texts.sign_in,
    )
}

/// Makes the browser's next sign-in ask the provider to authenticate the user again.
pub fn note_logout(response: Response) -> Response {
    with_header(response, Logout::set_cookie())
}

/// Deletes the cookie of a sign-in that is over. That of a logout before it stays until a sign-in succeeds.
pub fn end(response: Response, pending: &PendingSignIn, has_succeeded: bool) -> Response {
    let response = with_cookie(response, COOKIE, "", 0);
    if has_succeeded && pending.logout.is_some() {
        return with_header(response, Logout::delete_cookie());
    }
    response
}

fn with_header(mut response: Response, set_cookie: String) -> Response {
    let value = HeaderValue::try_from(set_cookie).expect("the value is ASCII");
    response.headers_mut().append(header::SET_COOKIE, value);
    response
}

/// Sends the browser to the provider.
pub async fn begin(
    pages: &Pages,
    texts: &Texts,
    headers: &HeaderMap,
    host: &str,
    opens_chat: bool,
) -> Result<Response, Problem> {
    let (streams, page) = (&pages.parts.streams, page_url(&pages.config(), host));
    let source = streams.accounts.sources().of(host);
    let oidc = source.as_ref().and_then(|source| source.oidc());
    let oidc = oidc.ok_or_else(|| Problem::unavailable(texts, &"the source cannot be opened"))?;
    let cookies = headers.get_all(header::COOKIE).into_iter();
    let logout = Logout::from_cookies(cookies.map(HeaderValue::as_bytes));
    let begun = oidc.begin_sign_in(&page, logout, &*streams.random).await;
    let (url, pending) = begun.map_err(|error| Problem::unavailable(texts, &error))?;
    let response = (StatusCode::SEE_OTHER, [(header::LOCATION, url)]).into_response();
    let sealed = pages.tickets.seal(
        &SignInCookie {
            pending,
            opens_chat,
        },
        clock::timestamp(),
    );
    Ok(with_cookie(response, COOKIE, &sealed, COOKIE_SECONDS))
}

/// The value of a request's cookie.
pub fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let lines = headers.get_all(header::COOKIE).into_iter();
    let lines = lines.filter_map(|line| line.to_str().ok());
    let mut cookies = lines.flat_map(|line| line.split(';'));
    cookies.find_map(|one| one.trim().strip_prefix(name)?.strip_prefix('='))
}

/// The sign-in that this browser has begun, if `state` belongs to it.
pub fn begun(pages: &Pages, headers: &HeaderMap, state: &str) -> Option<SignInCookie> {
    let begun: SignInCookie = pages
        .tickets
        .unseal(cookie(headers, COOKIE)?, clock::timestamp())?;
    (begun.pending.state == state).then_some(begun)
}

/// Checks the provider's response, which is the `query` with which it sent the browser back, and returns the user who signed in.
pub async fn finish(
    pages: &Pages,
    visitor: &Visitor,
    pending: &PendingSignIn,
    query: &Form,
) -> Result<AuthenticatedUser, Problem> {
    let texts = visitor.texts;
    let refused = |reason: &str| {
        let text = if reason == Logout::SESSION_REUSED {
            &texts.sign_in_reused
        } else {
            &texts.sign_in_failed
        };
        let reason: String = reason.chars().take(200).collect();
        tracing::info!(peer = %visitor.address, host = pending.host, reason, "sign-in refused");
        Problem::new(StatusCode::FORBIDDEN, text)
    };
    let code = query.get("code");
    if code.is_empty() {
        let (error, text) = (query.get("error"), query.get("error_description"));
        return Err(refused(&format!("the provider answered {error}: {text}")));
    }
    let source = pages.parts.streams.accounts.sources().of(&pending.host);
    let source = source.ok_or_else(|| refused("the host has no source"))?;
    let oidc = source
        .oidc()
        .ok_or_else(|| refused("the host has no provider"))?;
    let page = page_url(&pages.config(), &pending.host);
    // The results are nested because `ask`, which applies the timeout, records each outer error as a failure of the host's
    // account source. An invalid sign-in does not mean that the provider is down, so it is the inner error.
    let finishing = async {
        match oidc
            .finish_sign_in(pending, &page, code, query.get("iss"))
            .await
        {
            Ok(vouched) => Ok(Ok(vouched)),
            Err(Rejected::Invalid(reason)) => Ok(Err(reason)),
            Err(Rejected::Fault(reason)) => Err(Fault(reason)),
        }
    };
    let finished = source.ask(REQUESTS, move |_| finishing).await;
    let finished = finished.map_err(|fault| Problem::unavailable(texts, &fault))?;
    finished.map_err(|reason| refused(&reason))
}
