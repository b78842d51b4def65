//! The login to the console through a host's OpenID Connect provider.
//!
//! The provider sends the browser back to the login page, which posts the response to itself: the console's cookies are only sent
//! with its own requests. An encrypted cookie ties that response to the browser that began the sign-in.

use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse as _, Response};
use eider_admin::grant::later;
use eider_admin::protocol::{Failure, FailureKind};
use eider_base::clock;
use eider_config::sources::SourceKind;
use eider_config::{Config, Host};
use eider_sources::oidc::{AuthenticatedUser, Logout, PendingSignIn, Rejected};
use serde::{Deserialize, Serialize};

use super::login::{PATH, parse};
use super::{Internal, unauthenticated};
use crate::{LoginPage, login_page};

const COOKIE: &str = "eider_console_sign_in";
const VALID_SECONDS: u32 = 15 * 60;

/// A sign-in that a browser has begun. It is stored in the cookie until the provider sends the browser back.
#[derive(Serialize, Deserialize)]
pub(super) struct SignInState {
    pending: PendingSignIn,
    redirect_uri: String,
    /// The page to open after the login.
    pub next: String,
    /// In microseconds.
    expires: i64,
}

impl SignInState {
    pub(super) fn follows_logout(&self) -> bool {
        self.pending.logout.is_some()
    }
}

/// The hosts whose provider the login page offers.
pub(super) fn hosts(config: &Config) -> Vec<String> {
    let has_admins = |host: &Host| {
        let suffix = format!("@{}", host.name);
        host.console_login
            || config
                .admin
                .accounts
                .iter()
                .any(|admin| admin.ends_with(&suffix))
    };
    let all = config
        .hosts
        .iter()
        .filter(|host| host.source.kind == Some(SourceKind::Oidc) && has_admins(host));
    all.map(|host| host.name.clone()).collect()
}

/// Converts a rejected sign-in to a failure. The reason is only logged, because it may name internal addresses.
fn failure(rejected: Rejected) -> Failure {
    tracing::info!(reason = %rejected, "sign-in to the console failed");
    match rejected {
        Rejected::Invalid(_) => {
            unauthenticated("the sign-in was refused. The server's log has the reason")
        }
        Rejected::Fault(_) => Failure::new(
            FailureKind::Database,
            "the provider cannot be used now. Try again, or run eider console for a link",
        ),
    }
}

fn no_provider() -> Failure {
    Failure::new(
        FailureKind::Forbidden,
        "this host has no provider for the console",
    )
}

/// Begins a sign-in, and sends the browser to the provider. It uses a `Refresh` header, because the content security policy forbids
/// a redirect to another site after a form.
pub(super) async fn begin(
    internal: &Internal,
    headers: &HeaderMap,
    host: &str,
    next: String,
) -> Result<Response, Failure> {
    let parts = internal.parts()?;
    let is_offered = hosts(&parts.config.borrow()).iter().any(|one| one == host);
    let source = parts
        .accounts
        .sources()
        .of(host)
        .filter(|_| is_offered)
        .ok_or_else(no_provider)?;
    let oidc = source.oidc().ok_or_else(no_provider)?;
    // `guard` has checked that the origin is this server's. Unlike `Host`, it has the scheme that the browser uses.
    let origin = headers
        .get(header::ORIGIN)
        .and_then(|origin| origin.to_str().ok());
    let origin = origin
        .ok_or_else(|| Failure::new(FailureKind::Usage, "the request has no Origin header"))?;
    let redirect_uri = format!("{origin}{PATH}");
    let cookies = headers.get_all(header::COOKIE).into_iter();
    let logout = Logout::from_cookies(cookies.map(HeaderValue::as_bytes));
    let (url, pending) = oidc
        .begin_sign_in(&redirect_uri, logout, &*parts.random)
        .await
        .map_err(failure)?;
    let expires = later(clock::timestamp(), VALID_SECONDS).0;
    let value = internal.sessions.encrypt(&SignInState {
        pending,
        redirect_uri,
        next,
        expires,
    });
    let secure = if origin.starts_with("https:") {
        "; Secure"
    } else {
        ""
    };
    let cookie = format!(
        "{COOKIE}={value}; Max-Age={VALID_SECONDS}; Path={PATH}; HttpOnly; SameSite=Strict{secure}"
    );
    let headers = [
        (header::SET_COOKIE, cookie),
        (header::REFRESH, format!("0; url={url}")),
    ];
    let page = login_page(LoginPage {
        provider_url: Some(url),
        ..LoginPage::default()
    });
    Ok((headers, page).into_response())
}

/// The sign-in that this browser has begun.
pub(super) fn begun(internal: &Internal, headers: &HeaderMap) -> Option<SignInState> {
    let begun: SignInState = internal.sessions.decrypt(headers, COOKIE)?;
    (clock::timestamp().0 < begun.expires).then_some(begun)
}

/// Checks the query with which the provider has sent the browser back.
pub(super) async fn finish(
    internal: &Internal,
    begun: Option<&SignInState>,
    response: &str,
) -> Result<AuthenticatedUser, Failure> {
    let query = parse(response.as_bytes());
    let [state, code, issuer, error] =
        ["state", "code", "iss", "error"].map(|name| query.get(name).cloned().unwrap_or_default());
    let begun = begun.filter(|begun| begun.pending.state == state);
    let begun = begun.ok_or_else(|| {
        unauthenticated("the sign-in has expired, or began in another browser. Try again")
    })?;
    if code.is_empty() {
        let error: String = error.chars().take(100).collect();
        return Err(failure(Rejected::Invalid(format!(
            "the provider answered {error:?}"
        ))));
    }
    let source = internal
        .parts()?
        .accounts
        .sources()
        .of(&begun.pending.host)
        .ok_or_else(no_provider)?;
    let oidc = source.oidc().ok_or_else(no_provider)?;
    let finished = oidc
        .finish_sign_in(&begun.pending, &begun.redirect_uri, &code, &issuer)
        .await;
    finished.map_err(failure)
}
