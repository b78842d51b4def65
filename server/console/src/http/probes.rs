//! The HTTP endpoints for monitoring and load balancers: `/metrics`, `/healthz` and `/readyz`.

use std::sync::Arc;

use axum::Router;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use eider_base::lifecycle::{Lifecycle, Readiness};
use eider_base::metrics::Metrics;

/// The paths that the internal listener serves to anyone, with or without TLS.
pub(super) const PATHS: [&str; 3] = ["/metrics", "/healthz", "/readyz"];

/// Serves `/metrics`, `/healthz` (the process answers) and `/readyz` (clients are served; 503 otherwise).
pub(super) fn internal(metrics: Arc<Metrics>, lifecycle: Lifecycle) -> Router {
    routes(Some(metrics), lifecycle, |state| *state == Readiness::Ready)
}

/// The routes for load balancers: `/healthz`, `/readyz`, and `/metrics` if `metrics` is given. Here, a server is ready whenever
/// it accepts clients. Otherwise a database outage would remove all cluster members from the load balancer at once.
pub fn for_load_balancers(metrics: Option<Arc<Metrics>>, lifecycle: Lifecycle) -> Router {
    routes(metrics, lifecycle, Readiness::is_open)
}

fn routes(
    metrics: Option<Arc<Metrics>>,
    lifecycle: Lifecycle,
    is_ready: fn(&Readiness) -> bool,
) -> Router {
    let ready = move || async move {
        let state = lifecycle.readiness().borrow().clone();
        if lifecycle.is_leaving() && is_ready(&state) {
            return (StatusCode::SERVICE_UNAVAILABLE, "leaving\n".to_owned());
        }
        let status = if is_ready(&state) {
            StatusCode::OK
        } else {
            StatusCode::SERVICE_UNAVAILABLE
        };
        (status, state_line(&state))
    };
    let router = Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(ready));
    let Some(metrics) = metrics else {
        return router;
    };
    let serve_metrics = move || async move { metrics_of(&metrics) };
    router.route("/metrics", get(serve_metrics))
}

fn metrics_of(metrics: &Metrics) -> impl IntoResponse + use<> {
    let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    ([(header::CONTENT_TYPE, kind)], metrics.render())
}

/// The state in a line, with its reason.
fn state_line(readiness: &Readiness) -> String {
    match readiness.reason() {
        Some(reason) => format!("{}: {reason}\n", readiness.as_str()),
        None => format!("{}\n", readiness.as_str()),
    }
}

#[cfg(test)]
mod tests {
    use eider_admin::commands::Answers;
    use eider_config::Config;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::http::{Internal, serve};

    async fn fetch(port: u16, path: &str) -> String {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    }

    #[tokio::test]
    async fn answers_probes_and_shows_metrics() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let (metrics, lifecycle) = (Arc::new(Metrics::new()), Lifecycle::new());
        let config = tokio::sync::watch::channel(Arc::new(Config::default())).1;
        let answers = tokio::sync::watch::channel(Answers::Nothing).1;
        let secrets = eider_tls::KeyRing::new(b"secret");
        let internal = Internal::new(config, &secrets, answers, lifecycle.clone());
        let served = tokio::spawn(serve(listener, internal, metrics));
        assert!(fetch(port, "/healthz").await.starts_with("HTTP/1.1 200"));
        assert!(fetch(port, "/readyz").await.starts_with("HTTP/1.1 503"));
        lifecycle.set_readiness(Readiness::Ready);
        assert!(fetch(port, "/readyz").await.starts_with("HTTP/1.1 200"));
        let metrics = fetch(port, "/metrics").await;
        assert!(metrics.contains("openmetrics-text") && metrics.contains("eider_sessions 0"));
        assert!(fetch(port, "/").await.starts_with("HTTP/1.1 403"));
        lifecycle.announce_leaving();
        let answer = fetch(port, "/readyz").await;
        assert!(answer.starts_with("HTTP/1.1 503") && answer.contains("leaving"));
        lifecycle.stop();
        assert!(fetch(port, "/readyz").await.contains("draining"));
        lifecycle.stop_now();
        served.await.unwrap();
    }
}
