//! The HTTP listeners for metrics and health checks. They open before the server is ready, so that probes can see it starting.

use std::net::SocketAddr;
use std::sync::Arc;

use eider_base::lifecycle::Lifecycle;
use eider_base::metrics::Metrics;
use eider_base::tasks;
use eider_config::Config;
use eider_console::http;
use eider_net::listener::plain_http;
use tokio::net::TcpListener;

use super::Error;

/// Opens the configured listeners, which stay open during a graceful shutdown. Returns a description of each.
pub(super) async fn serve(
    config: &Config,
    state: &Arc<http::Internal>,
    metrics: &Arc<Metrics>,
    lifecycle: &Lifecycle,
) -> Result<Vec<String>, Error> {
    let mut lines = Vec::new();
    let (internal, health) = (&config.listeners.http, &config.listeners.health);
    if internal.enabled {
        let (listener, address) = bind("listeners.http", internal.socket_addresses()).await?;
        let _ = state.links.listener.set(address);
        tasks::spawn(http::serve(listener, state.clone(), metrics.clone()));
        lines.push(format!(
            "http {address} /metrics /healthz /readyz /console /api/v1"
        ));
    }
    if health.enabled {
        let (listener, address) = bind("listeners.health", health.socket_addresses()).await?;
        let stop = lifecycle.hard_stop().clone();
        let metrics = health.metrics.then(|| metrics.clone());
        let router = http::for_load_balancers(metrics, lifecycle.clone());
        tasks::spawn(async move {
            tokio::select! {
                () = plain_http::serve(listener, &router) => {}
                () = stop.cancelled() => {}
            }
        });
        lines.push(format!("health {address} /healthz /readyz"));
    }
    Ok(lines)
}

async fn bind(
    key: &str,
    addresses: Option<Vec<SocketAddr>>,
) -> Result<(TcpListener, SocketAddr), Error> {
    let addresses = addresses.unwrap_or_default();
    let first = addresses.first().map(ToString::to_string);
    let failed = Error::system(format!("{key}, {}", first.unwrap_or_default()));
    let listener = TcpListener::bind(&*addresses).await;
    let bound = listener.and_then(|listener| {
        let address = listener.local_addr()?;
        Ok((listener, address))
    });
    bound.map_err(failed)
}
