//! Authenticates API requests by their bearer token (RFC 6750 §2.1).
//!
//! Every request reads its token from the database, so a revocation takes effect on all members at once. The database has only a
//! hash of each token, which is its *id*.
//!
//! Failed attempts are limited per address, to protect the database and the audit log. A token that was valid at its last use is
//! exempt from that limit, because a broken script can share its address with other callers, for example behind a tunnel.
//! `internal.failures` remembers those tokens only for this exemption, and never grants access.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Request, State};
use axum::http::header;
use axum::middleware::Next;
use axum::response::Response;
use eider_admin::accounts::date;
use eider_admin::audit::RequestId;
use eider_admin::grant::{Grant, hash};
use eider_admin::operations::{Caller, Identity};
use eider_admin::protocol::{Failure, FailureKind};
use eider_admin::{api, audit};
use eider_base::clock;
use eider_net::access::grants::token_problem;
use eider_net::stream::StreamParts;
use eider_storage::ApiToken;
use serde_json::Value;

use super::{Internal, Peer, check_address, unauthenticated};

/// The middleware in front of the API.
pub(super) async fn require(
    State(internal): State<Arc<Internal>>,
    Extension(peer): Extension<Peer>,
    Extension(request_id): Extension<RequestId>,
    request: Request,
    next: Next,
) -> Response {
    let Some(id) = token_id(&request) else {
        let failure = unauthenticated("this request needs the header Authorization: Bearer TOKEN");
        return api::problem(&failure.hint("create a token with `eider token add`"));
    };
    let caller = match authenticate(&internal, &id, peer, &request_id).await {
        Ok(caller) => caller,
        Err(failure) => return api::problem(&failure),
    };
    // A streamed response, such as a trace, can outlast its token. `run_handler` calls `is_valid` periodically, and ends the
    // stream when it returns false.
    let checker = internal.clone();
    let is_valid = move || {
        let (internal, id, request_id) = (checker.clone(), id.clone(), request_id.clone());
        async move {
            authenticate(&internal, &id, peer, &request_id)
                .await
                .is_ok()
        }
    };
    let response = internal.run_handler(caller, request, next, is_valid).await;
    response.unwrap_or_else(|failure| api::problem(&failure))
}

/// The id of the request's bearer token, if it has one.
fn token_id(request: &Request) -> Option<String> {
    let value = request
        .headers()
        .get(header::AUTHORIZATION)?
        .to_str()
        .ok()?;
    let (scheme, token) = value.split_once(' ')?;
    scheme
        .eq_ignore_ascii_case("bearer")
        .then(|| hash(token.trim()))
}

/// Looks a token up, and returns the caller with its rights. A refused token counts against the limit of the peer's address, and
/// is recorded in the audit log. A database failure does not count.
async fn authenticate(
    internal: &Internal,
    id: &str,
    peer: Peer,
    request_id: &RequestId,
) -> Result<Caller, Failure> {
    let parts = internal.parts()?;
    if !internal.failures.was_valid(id) {
        internal.check_failures(peer)?;
    }
    let unavailable = |error: eider_storage::Error| {
        // Only log the details, because the caller has not been authenticated.
        tracing::warn!(%error, "cannot read an API token from the database");
        Failure::new(
            FailureKind::Database,
            "the token cannot be checked, because the database is unavailable",
        )
    };
    let token = parts.storage.token_get(id).await.map_err(unavailable)?;
    let config = parts.config.borrow().clone();
    let problem = match &token {
        Some(token) => token_problem(&*parts.storage, &config, &parts.policy, token)
            .await
            .map_err(unavailable)?,
        None => None,
    };

    let name = token.as_ref().map_or_else(
        || "unknown".to_owned(),
        |token| format!("token {}", token.name),
    );
    let expires_at = token.as_ref().map(|token| token.expires_at);
    let mut caller = caller_of(token, &parts, peer);

    // Grant or withdraw the exemption from the limit. The two times decide which token is forgotten if too many are remembered.
    match (expires_at.filter(|_| caller.is_ok()), problem) {
        (Some(at), None) => internal.failures.set_valid(id, at, clock::timestamp()),
        (Some(at), Some(problem)) => {
            let failure = unauthenticated(&format!("the token is paused, because {problem}"))
                .hint("an administrator can resume it with `eider token adopt`");
            // Count a pause only once. Otherwise a program that retries would lock out its address, also after the adoption.
            if internal.failures.set_paused(id, at, clock::timestamp()) {
                return Err(failure);
            }
            caller = Err(failure);
        }
        (None, _) => internal.failures.set_invalid(id),
    }
    if let Err(failure) = &caller {
        let mut entry = audit::entry(
            name,
            "api",
            Some(peer.address.ip()),
            "api-login",
            Value::Null,
        );
        request_id.mark(&mut entry);
        internal.count_failure(&parts, peer, entry, failure).await;
    }
    let request_id = Some(request_id.clone());
    caller.map(|caller| Caller {
        request_id,
        ..caller
    })
}

/// Checks that the access rules allow administration from the peer's address, and that the token exists and has not expired.
fn caller_of(token: Option<ApiToken>, parts: &StreamParts, peer: Peer) -> Result<Caller, Failure> {
    check_address(parts, peer)?;
    let token = token.ok_or_else(|| unauthenticated("the token is unknown or has been revoked"))?;
    let ApiToken {
        id,
        name,
        scopes,
        hosts,
        expires_at,
        ..
    } = token;
    if expires_at <= clock::timestamp() {
        return Err(unauthenticated(&format!(
            "the token expired at {}",
            date(expires_at)
        )));
    }
    let mut caller = Grant { scopes, hosts }.caller(Identity::Token { id, name });
    caller.peer = Some(peer.address.ip());
    Ok(caller)
}
