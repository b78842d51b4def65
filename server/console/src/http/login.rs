//! Logs browsers in to the console, with a link, an administrator's password or a provider, and out again.
//!
//! A successful login yields a `Basis`, which records how the browser authenticated: with a link, or as an account. The basis
//! goes into a `Ticket`, the content of the encrypted session cookie.
//!
//! The posted fields select the method: `link`, or `account` and `password`. A login through an OpenID Connect provider posts
//! twice: `sign_in` names the host whose provider to visit, and `response` is the query with which the browser came back.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::middleware::Next;
use axum::response::{AppendHeaders, IntoResponse as _, Redirect, Response};
use axum::routing::{get, post};
use axum::{Extension, Router};
use eider_admin::audit;
use eider_admin::operations::{Caller, Limit};
use eider_admin::protocol::{Failure, FailureKind};
use eider_base::clock;
use eider_net::stream::{StreamParts, WebLogin, WebRefusal, password_fingerprint};
use eider_sources::oidc::Logout;
use eider_storage::{AuditEntry, LoginRecord};
use eider_xmpp::jid::BareJid;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::failures::throttled;
use super::session::{Basis, Ticket, grant_of};
use super::url_key::UrlKey;
use super::{Internal, Peer, check_address, oidc_login, unauthenticated};
use crate::format::{own_page, url};
use crate::{LoginPage, login_page};

/// The console's first page.
pub(super) const HOME: &str = "/console";
/// The login page.
pub(super) const PATH: &str = "/console/login";
const LOGIN_FORM_BYTES: usize = 16 * 1024;
const PAGE_FORM_BYTES: usize = 2 * 1024 * 1024;
const FORM_TIMEOUT: Duration = Duration::from_secs(30);

type Form = HashMap<String, String>;

pub(super) fn routes(internal: Arc<Internal>) -> Router {
    Router::new()
        .route(PATH, get(show).post(log_in))
        .route("/console/logout", post(log_out))
        .with_state(internal)
}

/// The middleware in front of the console's pages.
pub(super) async fn require(
    State(internal): State<Arc<Internal>>,
    Extension(peer): Extension<Peer>,
    request: Request,
    next: Next,
) -> Response {
    let target = request.uri().path_and_query().map(|url| url.as_str());
    let target = target
        .filter(|url| *url != HOME)
        .unwrap_or_default()
        .to_owned();
    let Some(ticket) = internal.sessions.ticket(request.headers()) else {
        return Redirect::to(&url(PATH, &[("next", target.as_str())])).into_response();
    };
    let key = request.extensions().get::<UrlKey>().cloned();
    if key.as_ref().map(UrlKey::digest) != ticket.url_key {
        // The page's script adds the key if it knows it. It does not on the login page's own URL, which other sites may open.
        let providers = oidc_login::hosts(&internal.config.borrow());
        return login_page(LoginPage {
            providers,
            accounts: allows_accounts(&internal),
            next: target,
            ..LoginPage::default()
        });
    }
    let caller = match internal.session_caller(&ticket, peer).await {
        Ok(caller) => caller,
        Err(failure) => {
            return refusal(
                &internal,
                &failure,
                Form::from([("next".to_owned(), target)]),
            );
        }
    };
    let (head, body) = request.into_parts();
    let request = match read_form(body, PAGE_FORM_BYTES).await {
        Ok(form) => Request::from_parts(head, Body::from(form)),
        Err(failure) => return (StatusCode::BAD_REQUEST, failure.what).into_response(),
    };
    let checker = internal.clone();
    let is_valid = move || {
        let (internal, ticket) = (checker.clone(), ticket.clone());
        async move { internal.session_caller(&ticket, peer).await.is_ok() }
    };
    let response = internal.run_handler(caller, request, next, is_valid).await;
    match (response, key) {
        (Ok(response), Some(key)) => key.add_to_response(response).await,
        (Ok(response), None) => response,
        (Err(failure), _) => refusal(&internal, &failure, Form::new()),
    }
}

fn allows_accounts(internal: &Internal) -> bool {
    let config = internal.config.borrow();
    !config.admin.accounts.is_empty() || config.hosts.iter().any(|host| host.console_login)
}

async fn read_form(body: Body, limit: usize) -> Result<Bytes, Failure> {
    let read = timeout(FORM_TIMEOUT, to_bytes(body, limit)).await;
    read.ok().and_then(Result::ok).ok_or_else(|| {
        let what = format!("the form is incomplete or larger than {} KiB", limit / 1024);
        Failure::new(FailureKind::Usage, what)
    })
}

pub(super) fn parse(form: &[u8]) -> Form {
    form_urlencoded::parse(form).into_owned().collect()
}

/// Shows the login page. This does not redeem a login link, because chat programs and mail filters fetch links for previews.
async fn show(State(internal): State<Arc<Internal>>, uri: Uri) -> Response {
    let mut query = parse(uri.query().unwrap_or_default().as_bytes());
    let providers = oidc_login::hosts(&internal.config.borrow());
    login_page(LoginPage {
        providers,
        response: uri
            .query()
            .filter(|_| query.contains_key("state"))
            .map(str::to_owned),
        link: query.remove("link"),
        next: query.remove("next").unwrap_or_default(),
        accounts: allows_accounts(&internal),
        ..LoginPage::default()
    })
}

fn refusal(internal: &Internal, failure: &Failure, mut entered: Form) -> Response {
    let mut letters = failure.what.chars();
    let first = letters.next().unwrap_or_default().to_ascii_uppercase();
    let providers = oidc_login::hosts(&internal.config.borrow());
    login_page(LoginPage {
        status: match failure.kind {
            FailureKind::Usage => StatusCode::BAD_REQUEST,
            FailureKind::Throttled => StatusCode::TOO_MANY_REQUESTS,
            FailureKind::Database | FailureKind::NotRunning => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::FORBIDDEN,
        },
        problem: Some(format!("{first}{}.", letters.as_str())),
        providers,
        accounts: allows_accounts(internal),
        account: entered.remove("account").unwrap_or_default(),
        next: entered.remove("next").unwrap_or_default(),
        ..LoginPage::default()
    })
}

/// Sets the session cookie or deletes it, and redirects to `target`.
fn redirect(
    internal: &Internal,
    ticket: Option<&Ticket>,
    peer: Peer,
    headers: &HeaderMap,
    target: &str,
) -> Response {
    // Check `Origin` too, because a local reverse proxy may have terminated TLS.
    let origin = headers.get(header::ORIGIN);
    let is_secure =
        peer.has_tls || origin.is_some_and(|origin| origin.as_bytes().starts_with(b"https:"));
    let cookie = [(
        header::SET_COOKIE,
        internal.sessions.cookie(ticket, is_secure),
    )];
    (cookie, Redirect::to(target)).into_response()
}

fn with_cookie(response: Response, set_cookie: String) -> Response {
    (AppendHeaders([(header::SET_COOKIE, set_cookie)]), response).into_response()
}

async fn log_in(
    State(internal): State<Arc<Internal>>,
    Extension(peer): Extension<Peer>,
    headers: HeaderMap,
    body: Body,
) -> Response {
    let mut form = match read_form(body, LOGIN_FORM_BYTES).await {
        Ok(form) => parse(&form),
        Err(failure) => return refusal(&internal, &failure, Form::new()),
    };
    if let Some(host) = form.remove("sign_in") {
        let next = form.get("next").cloned().unwrap_or_default();
        let response =
            oidc_login::begin(&internal, &headers, &host.trim().to_lowercase(), next).await;
        return response.unwrap_or_else(|failure| refusal(&internal, &failure, form));
    }
    let begun = oidc_login::begun(&internal, &headers);
    if let Some(begun) = &begun {
        form.entry("next".to_owned())
            .or_insert_with(|| begun.next.clone());
    }
    match begin_session(&internal, &form, begun.as_ref(), peer).await {
        Ok(mut ticket) => {
            let mut target = own_page(form.get("next").map(String::as_str)).to_owned();
            if let Some(key) = UrlKey::for_login(&headers) {
                ticket.url_key = Some(key.digest());
                target = key.add_to_url(&target);
            }
            let response = redirect(&internal, Some(&ticket), peer, &headers, &target);

            // A link or a password leaves the old session at the provider as it is.
            let used_provider = form.contains_key("response") && !form.contains_key("link");
            if used_provider && begun.is_some_and(|begun| begun.follows_logout()) {
                return with_cookie(response, Logout::delete_cookie());
            }
            response
        }
        Err(failure) => refusal(&internal, &failure, form),
    }
}

/// Checks a login form, and records the outcome.
async fn begin_session(
    internal: &Internal,
    form: &Form,
    begun: Option<&oidc_login::SignInState>,
    peer: Peer,
) -> Result<Ticket, Failure> {
    let parts = internal.parts()?;
    let config = parts.config.borrow().clone();
    let field = |name: &str| form.get(name).map_or("", String::as_str);
    // Keep the account only if it is a local address. Anything else might be a password in the wrong field, which must not be
    // logged.
    let account = BareJid::parse(field("account").trim()).ok();
    let mut account =
        account.filter(|jid| jid.localpart().is_some() && config.host(jid.domain()).is_some());
    let attempt = async {
        let (basis, arguments) = match form.get("link") {
            Some(secret) => use_link(internal, &parts, secret, peer)?,
            None if form.contains_key("response") => {
                let vouched = oidc_login::finish(internal, begun, field("response")).await?;
                account = Some(vouched.account.clone());
                let login = WebLogin {
                    parts: &parts,
                    account: &vouched.account,
                    peer: peer.address,
                };
                let outcome = login.sign_in(&vouched).await;
                (
                    account_basis(&parts, &vouched.account, outcome, peer).await?,
                    Value::Null,
                )
            }
            None => (
                use_password(internal, &parts, account.as_ref(), field("password"), peer).await?,
                Value::Null,
            ),
        };
        let ticket = Ticket::new(basis, &config, clock::timestamp());
        // This also finds out whether the token that created a link has been revoked since.
        let caller = internal.session_caller(&ticket, peer).await?;
        Ok::<_, Failure>((ticket, entry_of(&caller, "console-login", arguments)))
    };
    let outcome = attempt.await;
    match outcome {
        Ok((ticket, entry)) => {
            internal.audit.record(&parts.storage, entry).await;
            Ok(ticket)
        }
        Err(failure) => {
            let name = account
                .as_ref()
                .map_or("unknown", BareJid::as_str)
                .to_owned();
            let mut entry = audit::entry(
                name,
                "console",
                Some(peer.address.ip()),
                "console-login",
                Value::Null,
            );
            entry.host = account.map(|account| account.domain().to_owned());
            internal.count_failure(&parts, peer, entry, &failure).await;
            Err(failure)
        }
    }
}

/// The entry for a login or a logout. It belongs to a host if the session has only that host.
fn entry_of(caller: &Caller, operation: &str, arguments: Value) -> AuditEntry {
    let mut entry = audit::entry(caller.name(), "console", caller.peer, operation, arguments);
    if let Limit::Only(hosts) = &caller.hosts
        && let [host] = &hosts[..]
    {
        entry.host = Some(host.clone());
    }
    audit::finish(&mut entry, None);
    entry
}

/// Redeems a one-time login link. Returns the basis of the session, and the arguments for the audit log.
fn use_link(
    internal: &Internal,
    parts: &StreamParts,
    secret: &str,
    peer: Peer,
) -> Result<(Basis, Value), Failure> {
    check_address(parts, peer)?;
    let link = internal.links.take(secret, clock::timestamp()).ok_or_else(|| {
        unauthenticated("this link has already been used, has expired, or is for another cluster member. Run eider console for a new one")
    })?;
    let arguments = json!({ "created_by": link.created_by, "scopes": link.grant.scopes, "hosts": link.grant.hosts });
    Ok((
        Basis::Link {
            since: link.created().0,
            grant: link.grant,
            token: link.token,
        },
        arguments,
    ))
}

fn forbidden(what: &str) -> Failure {
    Failure::new(FailureKind::Forbidden, what)
}

fn wrong_password() -> Failure {
    unauthenticated("wrong address or password")
}

async fn use_password(
    internal: &Internal,
    parts: &StreamParts,
    account: Option<&BareJid>,
    password: &str,
    peer: Peer,
) -> Result<Basis, Failure> {
    if !allows_accounts(internal) {
        return Err(forbidden(
            "logins with an account are disabled, because no host has console_login = true",
        ));
    }
    let account = account.ok_or_else(wrong_password)?;
    let login = WebLogin {
        parts,
        account,
        peer: peer.address,
    };
    account_basis(parts, account, login.verify(password).await, peer).await
}

/// The basis of a session for an account that has authenticated, if it is an administrator.
async fn account_basis(
    parts: &StreamParts,
    account: &BareJid,
    outcome: Result<LoginRecord, WebRefusal>,
    peer: Peer,
) -> Result<Basis, Failure> {
    let record = outcome.map_err(|refusal| match refusal {
        WebRefusal::Wrong => wrong_password(),
        WebRefusal::Throttled { seconds } => throttled(seconds),
        WebRefusal::Forbidden(reason) => forbidden(&reason),
        WebRefusal::Unavailable(_) => Failure::new(
            FailureKind::Database,
            "passwords cannot be checked right now. A link from eider console works without the database or an account source",
        ),
    })?;
    if grant_of(parts, account, peer).await.is_none() {
        return Err(forbidden(
            "this account does not administer a host that has console_login = true, or not from your address",
        ));
    }
    let fingerprint = password_fingerprint(&record);
    Ok(Basis::Account {
        account: account.clone(),
        fingerprint,
        id: Some(record.id.0),
        since: clock::timestamp().0,
    })
}

async fn log_out(
    State(internal): State<Arc<Internal>>,
    Extension(peer): Extension<Peer>,
    headers: HeaderMap,
) -> Response {
    // This needs no `UrlKey`, so that a tab from an earlier login ends the current session too.
    if let Some(ticket) = internal.sessions.ticket(&headers)
        && let Ok(parts) = internal.parts()
        && let Ok(caller) = internal.session_caller(&ticket, peer).await
    {
        internal.end_session(&parts, &ticket).await;
        let entry = entry_of(&caller, "console-logout", Value::Null);
        internal.audit.record(&parts.storage, entry).await;
    }
    let response = redirect(&internal, None, peer, &headers, PATH);
    with_cookie(response, Logout::set_cookie())
}
