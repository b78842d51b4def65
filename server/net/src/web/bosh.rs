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
use eider_config::Listener;
use eider_tls::TlsInfo;
use eider_xmpp::limits::Limits;
use eider_xmpp::payload::bosh::{Created, Request, Termination, answer};
use eider_xmpp::sasl::ChannelBindings;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::timeout;

use self::session::{INACTIVITY, PAUSE, REQUESTS, Session, Stream};
use super::Client;
use crate::access::ListenerLimits;
use crate::stream::{Accepted, Secured, Start, StreamParts, limits_after_login};

/// The path of the BOSH endpoint.
pub const PATH: &str = "/bosh";
/// The number of random bytes in a session id.
const NAME_BYTES: usize = 24;
/// How many stanzas of the maximum size fit in one request.
const TOGETHER: usize = 2;
/// The allowance for a request's `<body/>` wrapper.
const WRAPPER_BYTES: usize = 4 * 1024;
/// How long a request may take to arrive.
const REQUEST_TIME: Duration = Duration::from_secs(30);
/// Proxies cut answers that take a minute.
const WAIT_SECONDS: u64 = 50;

/// Serves a stream from its beginning to its end.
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
        // Reloads take no listener away and add none.
        let listeners = parts.config.borrow().listeners.web.len();
        Arc::new(Bosh {
            parts,
            begin,
            forwarder,
            sessions: Mutex::default(),
            limits: (0..listeners).map(|_| Arc::default()).collect(),
        })
    }

    /// The answer to a request, if its session is here.
    pub async fn ask(&self, request: &[u8]) -> Option<Bytes> {
        let request = Request::read(request, &self.request_limits())?;
        let session = self.sessions.lock().get(request.session.as_ref()?).cloned();
        Some(session?.ask(request).await)
    }

    /// The limits for a whole request. The stream checks each stanza itself, so that an oversized one gets a stream error.
    fn request_limits(&self) -> Limits {
        let limits = limits_after_login(&self.parts.config.borrow());
        Limits {
            stanza_bytes: TOGETHER * limits.stanza_bytes + WRAPPER_BYTES,
            depth: limits.depth + 1,
            elements_per_stanza: TOGETHER * limits.elements_per_stanza + 1,
            ..limits
        }
    }

    async fn answer(self: &Arc<Self>, client: Client, body: Bytes) -> Bytes {
        let failed = |end| Bytes::from(answer(None, Some(end), b""));
        let Some(request) = Request::read(&body, &self.request_limits()) else {
            return failed(Termination::BadRequest);
        };
        let Some(name) = &request.session else {
            return match self.create(client, &request) {
                Some(session) => session.ask(request).await,
                None => failed(Termination::PolicyViolation),
            };
        };
        let session = self.sessions.lock().get(name).cloned();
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
        let counted = counted.inspect_err(|over| self.parts.metrics.refused(over.as_str()));
        let permit = counted.ok()?;
        let name = random::token::<NAME_BYTES>(&*self.parts.random);
        let created = Created {
            session: name.clone(),
            wait: request.wait.min(WAIT_SECONDS),
            hold: request.hold.min(REQUESTS as u64 - 1) as usize,
            requests: REQUESTS,
            inactivity: INACTIVITY.as_secs(),
            pause: PAUSE.as_secs(),
        };
        let session = Session::new(created, request);
        self.sessions.lock().insert(name.clone(), session.clone());
        let (all, watched) = (self.clone(), session.clone());
        tasks::spawn(async move {
            watched.watch().await;
            all.sessions.lock().remove(&name);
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

/// Where browsers send their requests.
pub fn routes(bosh: Arc<Bosh>) -> Router {
    // Web clients that were set up for Prosody or ejabberd use the other paths.
    let paths = [PATH, "/http-bind", "/http-bind/"].into_iter();
    let router = paths.fold(Router::new(), |router, path| {
        router.route(path, post(asked))
    });
    router.with_state(bosh)
}

async fn asked(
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
    let most = bosh.request_limits().stanza_bytes;
    let body = match timeout(REQUEST_TIME, to_bytes(body, most)).await {
        Ok(Ok(body)) => body,
        Ok(Err(_)) => return StatusCode::PAYLOAD_TOO_LARGE.into_response(),
        Err(_) => return StatusCode::REQUEST_TIMEOUT.into_response(),
    };
    // Ignore the requested content type: a browser might render any other as a page from our origin.
    let kind = [(header::CONTENT_TYPE, "text/xml; charset=utf-8")];
    (kind, bosh.answer(client, body).await).into_response()
}
