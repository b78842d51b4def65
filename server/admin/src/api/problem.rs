//! Error responses of the API (RFC 9457).

use axum::http::header::{ALLOW, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::protocol::{Failure, FailureKind};

pub(super) const PROBLEM_JSON: &str = "application/problem+json";

/// Why a request failed (RFC 9457).
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct Problem {
    /// The name of the HTTP status.
    pub title: String,
    /// The HTTP status.
    pub status: u16,
    /// What went wrong, for people.
    pub detail: String,
    /// The kind of failure, for programs.
    pub kind: FailureKind,
    /// What to do next.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    /// The scope that the token lacks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<String>,
}

impl Problem {
    fn new(status: StatusCode, failure: Failure) -> Self {
        Self {
            title: status.canonical_reason().unwrap_or_default().to_owned(),
            status: status.as_u16(),
            detail: failure.what,
            kind: failure.kind,
            hint: failure.hint,
            scope: None,
        }
    }

    /// A request that does not fit the OpenAPI document.
    pub(super) fn malformed(status: StatusCode, detail: impl Into<String>) -> Self {
        Self::new(status, Failure::new(FailureKind::Usage, detail))
    }
}

impl From<Failure> for Problem {
    fn from(failure: Failure) -> Self {
        let status = match failure.kind {
            FailureKind::Unauthenticated => StatusCode::UNAUTHORIZED,
            FailureKind::Forbidden => StatusCode::FORBIDDEN,
            FailureKind::NotFound => StatusCode::NOT_FOUND,
            FailureKind::Exists
            | FailureKind::Failed
            | FailureKind::Configuration
            | FailureKind::Findings => StatusCode::CONFLICT,
            FailureKind::Usage => StatusCode::UNPROCESSABLE_ENTITY,
            FailureKind::Throttled => StatusCode::TOO_MANY_REQUESTS,
            FailureKind::Database | FailureKind::NotRunning => StatusCode::SERVICE_UNAVAILABLE,
            FailureKind::OutcomeUnknown => StatusCode::GATEWAY_TIMEOUT,
        };
        Self::new(status, failure)
    }
}

impl From<Problem> for Failure {
    fn from(problem: Problem) -> Self {
        Self {
            hint: problem.hint,
            ..Self::new(problem.kind, problem.detail)
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let body = serde_json::to_string(&self).unwrap_or_default();
        let mut response = (status, [(CONTENT_TYPE, PROBLEM_JSON)], body).into_response();
        let extra = match self.kind {
            FailureKind::Unauthenticated => Some((WWW_AUTHENTICATE, "Bearer")),
            FailureKind::Throttled => Some((RETRY_AFTER, "1")),
            _ => None,
        };
        let extra = extra.map(|(name, value)| (name, HeaderValue::from_static(value)));
        response.headers_mut().extend(extra);
        response
    }
}

pub fn problem(failure: &Failure) -> Response {
    Problem::from(failure.clone()).into_response()
}

/// The response for a path that has only the method `allowed`.
pub(super) fn wrong_method(allowed: &str) -> Response {
    let detail = format!("this path accepts only {allowed}");
    let problem = Problem::malformed(StatusCode::METHOD_NOT_ALLOWED, detail);
    ([(ALLOW, allowed.to_owned())], problem).into_response()
}
