//! Gives each API request an id, and logs and counts its outcome.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use eider_base::metrics::Metrics;

use super::{Endpoint, PREFIX};
use crate::audit::RequestId;

pub(super) const REQUEST_ID_HEADER: &str = "X-Request-Id";

/// One request under `/api/`, from its arrival to its response. It is logged and counted when it is dropped, which includes a
/// client that disconnects first.
pub struct Exchange {
    id: RequestId,
    /// Taken from the table of operations and never from the path, so that a client cannot add label values.
    operation: &'static str,
    peer: IpAddr,
    started: Instant,
    status: Option<StatusCode>,
    metrics: Arc<Metrics>,
}

impl Exchange {
    /// Returns `None` if the path is not the API's.
    pub fn begin(path: &str, peer: IpAddr, metrics: &Arc<Metrics>) -> Option<Self> {
        if !path.starts_with("/api/") {
            return None;
        }
        let name = path
            .strip_prefix(PREFIX)
            .and_then(|rest| rest.strip_prefix('/'));
        let endpoint = name.and_then(Endpoint::find);
        Some(Self {
            id: RequestId::generate(),
            operation: endpoint.map_or("other", Endpoint::name),
            peer,
            started: Instant::now(),
            status: None,
            metrics: metrics.clone(),
        })
    }

    pub fn id(&self) -> &RequestId {
        &self.id
    }

    /// Adds the id to the response.
    pub fn finish(mut self, response: &mut Response) {
        self.status = Some(response.status());
        if let Ok(id) = HeaderValue::from_str(self.id.as_str()) {
            response.headers_mut().insert(REQUEST_ID_HEADER, id);
        }
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        let status = self.status.map(|status| status.as_u16());
        let result = match status {
            None => "abandoned",
            Some(..400) => "done",
            Some(401) => "unauthenticated",
            Some(403) => "forbidden",
            Some(404) => "not-found",
            Some(409) => "conflict",
            Some(429) => "throttled",
            Some(400..500) => "invalid",
            Some(504) => "outcome-unknown",
            Some(_) => "unavailable",
        };
        self.metrics.api_call(self.operation, result);
        tracing::info!(
            request_id = self.id.as_str(),
            operation = self.operation,
            result,
            status,
            milliseconds = self.started.elapsed().as_millis() as u64,
            peer = %self.peer,
            "API request"
        );
    }
}
