//! The live trace of an account's stanza headers, which the browser reads as server-sent events.

use std::convert::Infallible;

use askama::Template;
use axum::body::Body;
use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use eider_admin::operations::Request;
use eider_admin::operations::sessions::Trace;
use eider_admin::protocol::{Failure, Reply};
use futures_util::stream;
use serde_json::json;

use crate::cell::Action;
use crate::form;
use crate::format::url;
use crate::view::{Page, Section};
use crate::visit::Visit;

#[derive(Template)]
#[template(path = "console/trace.html")]
struct Rows {
    events: String,
}

pub async fn page(visit: Visit) -> Result<Page, Failure> {
    let account = visit.require("account")?;
    let events = url("/console/sessions/events", &[("account", account)]);
    let summary = "The headers of this account's stanzas as they pass, the newest first. Their content is never shown.";
    let link = visit.account_link(account);
    Ok(Page::new(&format!("Trace of {account}"), summary)
        .action(link.map(|href| Action::link("Account", href)))
        .section(Section::new("", Rows { events })))
}

/// Streams the trace. It ends when the browser closes the connection, which drops the receiver.
pub async fn events(visit: Visit) -> Response {
    let account = visit.query.owned("account").unwrap_or_default();
    let replies = form::start(&visit, Request::new(Trace { account }));
    let events = stream::unfold(replies, |mut replies| async move {
        let (name, data) = match replies.recv().await? {
            Reply::Progress { .. } => ("started", json!(null)),
            Reply::Event { event } => ("message", json!(event)),
            Reply::Failed { failure } => ("failed", json!(failure.what)),
            // The server is stopping. The browser connects again by itself.
            Reply::Done { .. } => return None,
        };
        let event = format!("event: {name}\ndata: {data}\n\n");
        Some((Ok::<_, Infallible>(event), replies))
    });
    let headers = [
        (header::CONTENT_TYPE, "text/event-stream"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    (headers, Body::from_stream(events)).into_response()
}
