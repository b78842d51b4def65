//! Handles a request for an operation: finds its endpoint, reads the arguments, and runs it.

use std::collections::HashMap;
use std::sync::Arc;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use eider_base::tasks;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::mpsc;

use super::idempotency::Key;
use super::problem::wrong_method;
use super::{Arguments, Endpoint, JSON, PREFIX, Problem, Success, arguments, pages, stream};
use crate::commands::Commands;
use crate::operations::sessions::listing::SILENT_MEMBERS;
use crate::operations::{Caller, Limit};
use crate::protocol::{Failure, FailureKind, Reply};

/// Operations that run at once on one member for one tenant: the tokens of one host, or those of the whole server.
const OPERATIONS_AT_ONCE: usize = 64;
/// Streams that are open at once on one member for one tenant.
const STREAMS_AT_ONCE: usize = 16;
/// All tenants together get this many times the limits of one.
const FULL_TENANTS: usize = 4;
/// Replies that wait for the client.
const REPLIES_WAITING: usize = 64;

/// Limits the operations and streams that run at once; these slots are unrelated to a cluster's. The listener's limits cannot do
/// that, because an operation continues if its client disconnects. A *stream* is a response that keeps sending events.
#[derive(Default)]
pub(super) struct Slots {
    operations: Running,
    streams: Running,
}

/// The requests of each tenant. The key is the alphabetically first of the caller's hosts, or `None` if it may use all. Each
/// running request holds one reference to the value, and the map holds one more.
type Running = Mutex<HashMap<Option<String>, Slot>>;

/// A request counts as running until this is dropped.
pub(super) type Slot = Arc<()>;

impl Slots {
    fn take(&self, hosts: &Limit, streams: bool) -> Result<Slot, Failure> {
        let (running, limit, what) = if streams {
            (&self.streams, STREAMS_AT_ONCE, "streams")
        } else {
            (&self.operations, OPERATIONS_AT_ONCE, "API requests")
        };
        let tenant = match hosts {
            Limit::All => None,
            Limit::Only(hosts) => hosts.iter().min().cloned(),
        };
        let count = |slot: &Slot| Arc::strong_count(slot) - 1;
        let mut running = running.lock();
        running.retain(|_, slot| count(slot) > 0);
        let total: usize = running.values().map(count).sum();
        let own = running.entry(tenant).or_default();
        let reached = if count(own) >= limit {
            limit
        } else if total >= limit * FULL_TENANTS {
            total
        } else {
            return Ok(own.clone());
        };
        let what = format!("the limit of {reached} concurrent {what} has been reached");
        Err(Failure::new(FailureKind::Throttled, what))
    }
}

/// An authenticated request for one endpoint.
pub(super) struct Call {
    pub endpoint: &'static Endpoint,
    pub caller: Caller,
    pub commands: Arc<Commands>,
}

pub(super) async fn handle(
    State(slots): State<Arc<Slots>>,
    Extension(caller): Extension<Caller>,
    Extension(commands): Extension<Arc<Commands>>,
    head: Parts,
    body: Body,
) -> Response {
    let name = head.uri.path().strip_prefix(PREFIX).unwrap_or_default();
    let Some(endpoint) = name.strip_prefix('/').and_then(Endpoint::find) else {
        let failure = Failure::new(FailureKind::NotFound, "the API has no such operation");
        return super::problem(&failure.hint(format!("{PREFIX} lists all operations")));
    };
    if head.method != endpoint.method {
        return wrong_method(endpoint.method.as_str());
    }
    let scope = endpoint.entry.declaration.scope();
    let missing_scope = (!caller.has_scope(&scope)).then_some(scope);
    let call = Call {
        endpoint,
        caller,
        commands,
    };
    let response = respond(call, &slots, &head, body, missing_scope.is_none()).await;
    let mut response = response.unwrap_or_else(|mut problem| {
        problem.scope = missing_scope.filter(|_| problem.kind == FailureKind::Forbidden);
        problem.into_response()
    });
    let no_store = HeaderValue::from_static("no-store");
    response.headers_mut().insert(CACHE_CONTROL, no_store);
    response
}

/// Runs the request. A request without the required scope is passed on too, so that `Commands::run` refuses and audits it, but its
/// idempotency key is not stored.
async fn respond(
    call: Call,
    slots: &Slots,
    head: &Parts,
    body: Body,
    has_scope: bool,
) -> Result<Response, Problem> {
    let declaration = call.endpoint.entry.declaration;
    let slot = slots.take(&call.caller.hosts, declaration.streams)?;
    let arguments = arguments::read(call.endpoint, head, body).await?;
    if declaration.streams {
        return Ok(stream::respond(call, arguments, slot).await?);
    }
    let key = if declaration.changes && has_scope {
        Key::of(&call, &head.headers, &arguments)?
    } else {
        None
    };
    // In its own task, so that a client that disconnects cannot stop a change halfway.
    let work = tasks::spawn(async move {
        let _slot = slot;
        if let Some(key) = key {
            return Ok(key.once(&call, arguments).await);
        }
        let success = match declaration.paging {
            Some(paging) => pages::fetch(&call, paging, arguments).await,
            None => call.run(arguments).await,
        };
        success
            .map(IntoResponse::into_response)
            .map_err(Problem::from)
    });
    work.await.unwrap_or_else(|_| Err(no_reply().into()))
}

impl Call {
    /// Starts the operation, and returns its replies.
    pub fn start(&self, arguments: Arguments) -> Result<mpsc::Receiver<Reply>, Failure> {
        let request = (self.endpoint.entry.parse)(Value::Object(arguments)).map_err(|error| {
            Failure::new(FailureKind::Usage, format!("invalid arguments: {error}")).before_running()
        })?;
        let (commands, caller) = (self.commands.clone(), self.caller.clone());
        let (sender, replies) = mpsc::channel(REPLIES_WAITING);
        tasks::spawn(async move { commands.run(caller, request, &sender).await });
        Ok(replies)
    }

    /// Runs the operation to its end.
    pub async fn run(&self, arguments: Arguments) -> Result<Success, Failure> {
        let mut replies = self.start(arguments)?;
        let mut success = Success::default();
        if let Some(Value::Object(fields)) = self
            .caller
            .withheld_fields(&self.endpoint.entry.declaration)
        {
            success.withheld = fields.keys().cloned().collect();
        }

        while let Some(reply) = replies.recv().await {
            match reply {
                Reply::Done { result } => return Ok(Success { result, ..success }),
                Reply::Failed { failure } => return Err(failure),
                // `silent` names the cluster members that did not answer, so the result may be incomplete.
                Reply::Progress { what, silent, .. } if what == SILENT_MEMBERS => {
                    success.add_silent(silent);
                }
                Reply::Progress { .. } | Reply::Event { .. } => {}
            }
        }
        Err(no_reply())
    }
}

impl Success {
    pub(super) fn add_silent(&mut self, members: Vec<String>) {
        for member in members {
            if !self.silent_members.contains(&member) {
                self.silent_members.push(member);
            }
        }
    }
}

impl IntoResponse for Success {
    fn into_response(self) -> Response {
        let body = serde_json::to_string(&self).unwrap_or_default();
        (StatusCode::OK, [(CONTENT_TYPE, JSON)], body).into_response()
    }
}

pub(super) fn no_reply() -> Failure {
    let what = "the operation ended without a result, and may or may not have taken effect";
    Failure::new(FailureKind::OutcomeUnknown, what)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_host_cannot_use_up_the_requests_of_the_others() {
        let slots = Slots::default();
        let take = |host: usize| slots.take(&Limit::Only(vec![host.to_string()]), false);
        let mut running = Vec::new();
        for host in 0..FULL_TENANTS {
            running.extend((0..OPERATIONS_AT_ONCE).map(|_| take(host).unwrap()));
            assert!(take(host).is_err());
        }
        assert!(take(FULL_TENANTS).is_err());
        running.pop();
        assert!(take(FULL_TENANTS).is_ok());
    }
}
