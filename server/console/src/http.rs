//! The internal HTTP listener. It serves metrics and health checks to anyone who reaches it, and the API and the console to
//! administrators.
//!
//! A request for the API or the console first passes `guard`, which checks TLS, `Host` and the origin. Then `bearer` or
//! `session` authenticates it, and adds its [`Caller`] and the server's [`Commands`] to its extensions.

mod bearer;
mod connection;
mod failures;
mod guard;
mod login;
mod oidc_login;
mod probes;
mod session;
mod url_key;

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, HttpBody as _};
use axum::extract::Request;
use axum::http::HeaderValue;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{Redirect, Response};
use axum::routing::get;
use eider_admin::api;
use eider_admin::audit::Backlog;
use eider_admin::commands::{Answers, Commands};
use eider_admin::console_links::ConsoleLinks;
use eider_admin::operations::Caller;
use eider_admin::protocol::{Failure, FailureKind};
use eider_admin::socket::Starting;
use eider_base::lifecycle::Lifecycle;
use eider_config::ConfigWatch;
use eider_net::stream::StreamParts;
use eider_tls::KeyRing;
use futures_util::StreamExt as _;

pub use self::connection::serve;
use self::failures::Failures;
pub use self::probes::for_load_balancers;
use self::session::Sessions;

/// How often the credentials behind a streamed response are checked again.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The state of the internal listener. It exists before the database is open.
pub struct Internal {
    /// The unused login links.
    pub links: Arc<ConsoleLinks>,
    /// The audit entries that wait for the database.
    pub audit: Arc<Backlog>,
    config: ConfigWatch,
    /// Watches the handler of administrative requests. It has the `Commands` only while the server is running.
    answers: Starting,
    lifecycle: Lifecycle,
    /// The parts that check logins. The reference is weak, because the listener outlives the rest of the server.
    logins: OnceLock<Weak<StreamParts>>,
    sessions: Sessions,
    failures: Failures,
}

/// The client's address and whether it uses TLS, in the extensions of each request. Behind a trusted proxy, the address is that of
/// the proxy's client.
#[derive(Debug, Clone, Copy)]
struct Peer {
    address: SocketAddr,
    has_tls: bool,
}

impl Internal {
    /// Until [`Internal::open`] is called and `answers` has the commands, only the probes are served.
    pub fn new(
        config: ConfigWatch,
        secrets: &KeyRing,
        answers: Starting,
        lifecycle: Lifecycle,
    ) -> Arc<Self> {
        let sessions = Sessions::new(&config.borrow(), secrets);
        Arc::new(Self {
            links: Arc::default(),
            audit: Arc::default(),
            config,
            answers,
            lifecycle,
            logins: OnceLock::new(),
            sessions,
            failures: Failures::default(),
        })
    }

    /// Provides the certificates, the access rules and the password check.
    pub fn open(&self, parts: &Arc<StreamParts>) {
        let _ = self.logins.set(Arc::downgrade(parts));
    }

    fn parts(&self) -> Result<Arc<StreamParts>, Failure> {
        self.logins
            .get()
            .and_then(Weak::upgrade)
            .ok_or_else(not_serving)
    }

    fn commands(&self) -> Result<Arc<Commands>, Failure> {
        match &*self.answers.borrow() {
            Answers::Everything(commands) => Ok(commands.clone()),
            Answers::Nothing | Answers::Recovery(_) => Err(not_serving()),
        }
    }

    /// Everything except the probes.
    fn routes(self: &Arc<Self>) -> Router {
        Router::new()
            .route("/", get(|| async { Redirect::to(login::HOME) }))
            .merge(api::routes().route_layer(from_fn_with_state(self.clone(), bearer::require)))
            .merge(api::public_routes())
            .merge(crate::routes().route_layer(from_fn_with_state(self.clone(), login::require)))
            .merge(crate::assets())
            .merge(login::routes(self.clone()))
    }

    /// Passes an authenticated request to its handler. A streamed response, such as a trace, ends when `is_valid` returns false.
    async fn run_handler<F>(
        &self,
        caller: Caller,
        mut request: Request,
        next: Next,
        is_valid: impl Fn() -> F + Send + 'static,
    ) -> Result<Response, Failure>
    where
        F: Future<Output = bool> + Send + 'static,
    {
        let commands = self.commands()?;
        request.extensions_mut().insert(caller);
        request.extensions_mut().insert(commands);
        request
            .extensions_mut()
            .insert(self.parts()?.policy.clone());
        let mut response = next.run(request).await;
        if response.body().size_hint().exact().is_some() {
            return Ok(response);
        }
        // Without this, nginx holds events back until its buffer is full.
        response
            .headers_mut()
            .insert("x-accel-buffering", HeaderValue::from_static("no"));
        let revoked = async move {
            loop {
                tokio::time::sleep(RECHECK_INTERVAL).await;
                let check = is_valid();
                if !check.await {
                    return;
                }
            }
        };
        Ok(response.map(|body| Body::from_stream(body.into_data_stream().take_until(revoked))))
    }
}

fn not_serving() -> Failure {
    Failure::new(
        FailureKind::NotRunning,
        "the server is starting or stopping",
    )
}

fn unauthenticated(what: &str) -> Failure {
    Failure::new(FailureKind::Unauthenticated, what)
}

/// Applies the `administer` access rules to a caller without an account.
fn check_address(parts: &StreamParts, peer: Peer) -> Result<(), Failure> {
    let address = peer.address.ip();
    if parts.policy.may_administer_from(address) {
        return Ok(());
    }
    let what = format!("the access rules do not allow `administer` from {address}");
    Err(Failure::new(FailureKind::Forbidden, what))
}
