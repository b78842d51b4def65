//! XEP-0124, XEP-0206: BOSH, for browsers on networks that block WebSocket.

mod session;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::{Body, to_bytes};
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::post;
use axum::{Extension, Router};
use bytes::Bytes;
use eider_base::{random, tasks};
use eider_config::{Listener, ListenerKind};
use eider_tls::TlsInfo;
use eider_xmpp::limits::Limits;
use eider_xmpp::payload::bosh::{Created, Request, Termination, answer};
use eider_xmpp::sasl::ChannelBindings;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::timeout;

use self::session::{INACTIVITY, PAUSE, REQUESTS, Session, Stream};
use super::{Client, DENIED};
use crate::access::ListenerLimits;
use crate::stream::{Accepted, Secured, Start, StreamParts, limits_after_login};

/// The path of the BOSH endpoint.
pub const PATH: &str = "/bosh";
/// The number of random bytes in a session id.
const SESSION_ID_BYTES: usize = 24;
/// How many stanzas of the maximum size fit in one request.
const MAX_STANZAS_PER_REQUEST: usize = 2;
/// The allowance for a request's `<body/>` wrapper.
const WRAPPER_BYTES: usize = 4 * 1024;
/// How long a request may take to arrive.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest time that a request is held. Proxies time out after a minute.
const MAX_WAIT_SECONDS: u64 = 50;

/// Starts serving the XMPP stream of a new BOSH session in the background, beginning with its login.
pub type Begin = Arc<dyn Fn(Accepted) + Send + Sync>;

/// Forwards requests for unknown sessions to the other members of a cluster.
pub trait BoshForwarder: Send + Sync {
    /// Calls [`Bosh::ask`] on the other members. Returns `None` if none has the session.
    fn ask<'a>(&'a self, request: &'a Bytes) -> BoxFuture<'a, Option<Bytes>>;
}

/// All sessions of this process.
pub struct Bosh {
    parts: Arc<StreamParts>,
    begin: Begin,
    forwarder: Option<Arc<dyn BoshForwarder>>,
    sessions: Mutex<HashMap<String, Arc<Session>>>,
    /// The connection limits of each web listener.
    limits: Vec<Arc<ListenerLimits>>,
}

impl Bosh {
    /// Creates the service without sessions.
    pub fn new(
        parts: Arc<StreamParts>,
        begin: Begin,
        forwarder: Option<Arc<dyn BoshForwarder>>,
    ) -> Arc<Bosh> {
        // A reload never adds or removes listeners.
        let listeners = parts.config.borrow().listeners.web.len();
        Arc::new(Bosh {
            parts,
            begin,
            forwarder,
            sessions: Mutex::default(),
            limits: (0..listeners).map(|_| Arc::default()).collect(),
        })
    }

    /// Answers a request. Returns `None` if this process does not have its session.
    pub async fn ask(&self, request: &[u8]) -> Option<Bytes> {
        let request = Request::read(request, &self.request_limits())?;
        let session = self.sessions.lock().get(request.session.as_ref()?).cloned();
        Some(session?.ask(request).await)
    }

    /// The limits for a whole request, whose `<body/>` adds one element and one level. The stream checks each stanza itself, so
    /// that an oversized one gets a stream error.
    fn request_limits(&self) -> Limits {
        let limits = limits_after_login(&self.parts.config.borrow());
        Limits {
            stanza_bytes: MAX_STANZAS_PER_REQUEST * limits.stanza_bytes + WRAPPER_BYTES,
            depth: limits.depth + 1,
            elements_per_stanza: MAX_STANZAS_PER_REQUEST * limits.elements_per_stanza + 1,
            ..limits
        }
    }

    async fn answer(self: &Arc<Self>, client: Client, body: Bytes) -> Bytes {
        let failed = |end| Bytes::from(answer(None, Some(end), b""));
        let Some(request) = Request::read(&body, &self.request_limits()) else {
            return failed(Termination::BadRequest);
        };
        let Some(session_id) = &request.session else {
            return match self.create(client, &request) {
                Some(session) => session.ask(request).await,
                None => failed(Termination::PolicyViolation),
            };
        };
        let session = self.sessions.lock().get(session_id).cloned();
        if let Some(session) = session {
            return session.ask(request).await;
        }
        let answer = match &self.forwarder {
            Some(forwarder) => forwarder.ask(&body).await,
            None => None,
        };
        answer.unwrap_or_else(|| failed(Termination::ItemNotFound))
    }

    /// Starts a session and its stream. Returns `None` if that exceeds a limit of the client's listener.
    fn create(self: &Arc<Self>, client: Client, request: &Request) -> Option<Arc<Session>> {
        let now = Instant::now();
        let settings = self
            .parts
            .config
            .borrow()
            .listeners
            .accepting(Listener::Web(client.listener))?;
        let limits = self.limits.get(client.listener)?;
        let counted = limits.accept(&settings).and_then(|mut permit| {
            permit.from_address(client.address.ip(), &settings, now)?;
            Ok(permit)
        });
        let counted = counted.inspect_err(|refusal| self.parts.metrics.refused(refusal.as_str()));
        let permit = counted.ok()?;
        let session_id = random::token::<SESSION_ID_BYTES>(&*self.parts.random);
        let created = Created {
            session: session_id.clone(),
            wait: request.wait.min(MAX_WAIT_SECONDS),
            // One of the client's concurrent requests must stay free for sending.
            hold: request.hold.min(REQUESTS as u64 - 1) as usize,
            requests: REQUESTS,
            inactivity: INACTIVITY.as_secs(),
            pause: PAUSE.as_secs(),
        };
        let session = Session::new(created, request);
        self.sessions
            .lock()
            .insert(session_id.clone(), session.clone());
        // This task outlives the stream. A strong reference would keep the archive writer running during a shutdown.
        let service = Arc::downgrade(self);
        let watched = session.clone();
        tasks::spawn(async move {
            watched.watch().await;
            if let Some(service) = service.upgrade() {
                service.sessions.lock().remove(&session_id);
            }
        });
        let stream = Secured::Carried(Box::new(Stream(session.clone())));
        (self.begin)(Accepted {
            // The requests use many connections, so channel binding is impossible.
            start: Start::Secured(stream, TlsInfo::unknown(), ChannelBindings::default()),
            peer: client.address,
            at: now,
            connection: permit,
        });
        Some(session)
    }
}

/// The routes of the BOSH endpoint.
pub fn routes(bosh: Arc<Bosh>) -> Router {
    // Web clients that were set up for Prosody or ejabberd use the other paths.
    let paths = [PATH, "/http-bind", "/http-bind/"].into_iter();
    let router = paths.fold(Router::new(), |router, path| {
        router.route(path, post(handle_request))
    });
    router.with_state(bosh)
}

async fn handle_request(
    State(bosh): State<Arc<Bosh>>,
    Extension(client): Extension<Client>,
    body: Body,
) -> Response {
    if !client.has_tls {
        return (
            StatusCode::FORBIDDEN,
            "TLS is required. Use an https:// URL.\n",
        )
            .into_response();
    }
    // Each request is checked, because the requests of one session can come from different addresses.
    let policy = &bosh.parts.policy;
    if !policy.may_connect(ListenerKind::C2s, client.address) {
        return (StatusCode::FORBIDDEN, DENIED).into_response();
    }
    let max_bytes = bosh.request_limits().stanza_bytes;
    let body = match timeout(REQUEST_TIMEOUT, to_bytes(body, max_bytes)).await {
        Ok(Ok(body)) => body,
        Ok(Err(_)) => return StatusCode::PAYLOAD_TOO_LARGE.into_response(),
        Err(_) => return StatusCode::REQUEST_TIMEOUT.into_response(),
    };
    // Ignore the requested content type: a browser might render any other as a page from our origin.
    let kind = [(header::CONTENT_TYPE, "text/xml; charset=utf-8")];
    (kind, bosh.answer(client, body).await).into_response()
}
