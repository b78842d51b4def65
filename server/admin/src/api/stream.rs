//! Sends the events of a streaming operation as JSON lines, for a limited time.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use eider_base::tasks;
use eider_base::trace::TraceEvent;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout, timeout_at};
use utoipa::ToSchema;

use super::call::{Call, Slot, no_reply};
use super::{Arguments, Problem};
use crate::protocol::{Failure, Reply};

pub(super) const JSON_LINES: &str = "application/x-ndjson";

/// How long the response waits for the operation's first reply.
const START_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest silence, so that proxies keep the connection open.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(20);

/// One line of a stream.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(tag = "type", rename_all = "kebab-case")]
#[schema(as = StreamLine)]
pub enum Line {
    /// The stream is running. This is the first line, and is repeated if there are no events.
    Alive,
    /// Something has happened.
    Event {
        /// The event.
        event: TraceEvent,
    },
    /// The last line if the time is up. A new request continues the stream.
    Timeout,
    /// The last line if the operation has ended, for example because the server is stopping.
    Done,
    /// The last line if the operation has failed.
    Failed {
        /// Why.
        problem: Problem,
    },
}

/// Starts the operation. If it fails at once, the failure gets its HTTP status.
pub(super) async fn respond(
    call: Call,
    mut arguments: Arguments,
    slot: Slot,
) -> Result<Response, Failure> {
    let seconds = arguments.remove("seconds").as_ref().and_then(Value::as_u64);
    let duration = Duration::from_secs(seconds.unwrap_or_default());
    let mut replies = call.start(arguments)?;
    let first = match timeout(START_TIMEOUT, replies.recv()).await {
        Ok(Some(Reply::Failed { failure })) => return Err(failure),
        Ok(reply) => line(reply),
        Err(_) => Line::Alive,
    };
    let (sender, mut lines) = mpsc::channel(1);
    let end = Instant::now() + duration;
    tasks::spawn(async move {
        let _slot = slot;
        // The timeout releases the permit if the client stops reading.
        let _ = timeout_at(
            end + KEEPALIVE_INTERVAL,
            forward(first, replies, sender, end),
        )
        .await;
    });
    let body = Body::from_stream(futures_util::stream::poll_fn(move |task| {
        let next = lines.poll_recv(task);
        next.map(|text| text.map(Ok::<String, Infallible>))
    }));
    Ok(([(CONTENT_TYPE, JSON_LINES)], body).into_response())
}

/// Sends each reply as a line, until `end` or the last reply. Returning drops `replies`, which stops the operation.
async fn forward(
    mut next: Line,
    mut replies: mpsc::Receiver<Reply>,
    lines: mpsc::Sender<String>,
    end: Instant,
) {
    loop {
        let text = serde_json::to_string(&next).unwrap_or_default() + "\n";
        let is_last = !matches!(next, Line::Alive | Line::Event { .. });
        if lines.send(text).await.is_err() || is_last {
            return;
        }
        next = tokio::select! {
            biased;
            () = lines.closed() => return,
            () = tokio::time::sleep_until(end) => Line::Timeout,
            reply = replies.recv() => line(reply),
            () = tokio::time::sleep(KEEPALIVE_INTERVAL) => Line::Alive,
        };
    }
}

fn line(reply: Option<Reply>) -> Line {
    match reply.unwrap_or_else(|| Reply::end(Err(no_reply()))) {
        Reply::Progress { .. } => Line::Alive,
        Reply::Event { event } => Line::Event { event },
        Reply::Done { .. } => Line::Done,
        Reply::Failed { failure } => Line::Failed {
            problem: failure.into(),
        },
    }
}
