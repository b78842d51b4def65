//! The HTTP API under `/api/v1`. Its endpoints, argument checks and OpenAPI document are generated from the table of
//! [operations](crate::operations), so it has no code for any single operation.

mod arguments;
mod call;
mod components;
mod endpoint;
mod exchange;
mod idempotency;
mod openapi;
mod pages;
pub mod problem;
mod reference;
mod schema;
mod stream;
mod webhooks;

use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::routing::{MethodRouter, any, get};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

pub use self::arguments::{Arguments, url};
pub use self::endpoint::{Endpoint, PAGE_MAX};
pub use self::exchange::Exchange;
pub use self::pages::position;
pub use self::problem::{Problem, problem};
pub use self::stream::Line;

pub const PREFIX: &str = "/api/v1";

const JSON: &str = "application/json";

/// The body of a successful response.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Success {
    /// The operation's result.
    pub result: Value,
    /// The path and query of the next page. It is absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// The cluster members that did not answer. If there are any, the result is incomplete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub silent_members: Vec<String>,
    /// The fields of the result that have been emptied, because the token lacks the scope for reading them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub withheld: Vec<String>,
}

/// The operations. Requests must have the extensions `Caller` and `Arc<Commands>`.
pub fn routes() -> Router {
    Router::new()
        .route(&format!("{PREFIX}/{{*name}}"), any(call::handle))
        .with_state(Arc::new(call::Slots::default()))
}

/// The OpenAPI document and the reference page, which are the same on every server and need no token.
pub fn public_routes() -> Router {
    static DOCUMENT: LazyLock<String> = LazyLock::new(|| openapi::document().to_string());
    let only_get = |route: MethodRouter| route.fallback(|| async { problem::wrong_method("GET") });
    let document = || async { ([(CONTENT_TYPE, JSON)], DOCUMENT.as_str()) };
    let css = "text/css; charset=utf-8";
    let style = move || async move { ([(CONTENT_TYPE, css)], include_str!("api/reference.css")) };
    Router::new()
        .route(PREFIX, only_get(get(reference::page)))
        .route(&format!("{PREFIX}/"), only_get(get(reference::page)))
        .route(&format!("{PREFIX}/reference.css"), only_get(get(style)))
        .route(&format!("{PREFIX}/openapi.json"), only_get(get(document)))
}
