//! All clients return at once: after their connections broke, or after the server was restarted.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{Run, failed};
use crate::load::client::{Clients, Features};
use crate::load::connection::{Connection, Management};
use crate::load::report::Row;
use crate::load::server::{Kind, Plan, Server};
use crate::load::stats::{Latencies, per_op_us};

/// After this time, the row reports the clients that have not reconnected.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(120);

pub async fn measure(run: &mut Run<'_>, restart: bool) -> Result<()> {
    for kind in run.options.kinds() {
        match storm_row(run, kind, restart).await {
            Ok(row) => run.report.add(row),
            Err(error) => failed("storm", kind.name(), &error),
        }
    }
    Ok(())
}

async fn storm_row(run: &Run<'_>, kind: Kind, restart: bool) -> Result<Row> {
    let options = run.options;
    let count = if kind == Kind::Eider {
        options.storm_clients
    } else {
        options.storm_clients_rival
    };
    let mut server = Server::start(kind, run.site, &Plan::accounts(count)).await?;
    let clients = server.clients();
    let login_timeout = Duration::from_secs(300);
    let connections = clients
        .login_all(0..count, 32, Features::ALL, login_timeout)
        .await?;
    let (cut, is_cut) = watch::channel(false);
    let mut pumps = JoinSet::new();
    for (index, connection) in (0..count).zip(connections) {
        let is_cut = is_cut.clone();
        pumps.spawn(async move { (index, stay_connected(connection, is_cut).await) });
    }
    tokio::time::sleep(Duration::from_secs(2)).await;
    let stop_time = if restart {
        Some(server.restart().await?)
    } else {
        None
    };
    let cpu = if restart {
        Duration::ZERO
    } else {
        server.cpu().server
    };
    cut.send_replace(true);
    let old = pumps.join_all().await;
    let begun = Instant::now();
    let mut returning = JoinSet::new();
    let endpoints: Arc<[Clients]> = Arc::new([clients]);
    for (index, management) in old {
        let endpoints = endpoints.clone();
        returning.spawn(async move { reconnect(&endpoints, index, management).await });
    }
    let reconnects = await_reconnects(returning, count, begun).await;
    let cpu = server.cpu().server.saturating_sub(cpu);
    server.check()?;
    let what = match restart {
        true => "storm after a restart",
        false => "storm",
    };
    let mut row = reconnects.row(what, kind.name(), count, cpu);
    if let Some(stop_time) = stop_time {
        let stop_time = format!(", stopped in {:.1} s", stop_time.as_secs_f64());
        row.note.push_str(&stop_time);
    }
    Ok(row)
}

/// The clients that have reconnected.
#[derive(Default)]
pub(super) struct Reconnects {
    clients: u32,
    resumed: u32,
    attempts: u32,
    slowest: Duration,
    latencies: Latencies,
}

impl Reconnects {
    /// The row for `count` clients, whose reconnects took `cpu` on the servers.
    pub(super) fn row(mut self, what: &str, server: &str, count: u32, cpu: Duration) -> Row {
        let seconds = self.slowest.as_secs_f64();
        let note = format!(
            "{} of {count} back, {} resumed, {} tries",
            self.clients, self.resumed, self.attempts
        );
        Row {
            server_us: Some(per_op_us(cpu, self.clients.into())),
            per_second: Some(f64::from(self.clients) / seconds.max(1e-3)),
            p50_ms: self.latencies.percentile_ms(50.0),
            p99_ms: self.latencies.percentile_ms(99.0),
            ..Row::new(what, server).value(seconds, "s").note(note)
        }
    }
}

/// Waits for `count` clients that have been disconnected since `begun`.
pub(super) async fn await_reconnects(
    mut returning: JoinSet<Result<Reconnected>>,
    count: u32,
    begun: Instant,
) -> Reconnects {
    let mut reconnects = Reconnects::default();
    let mut connections = Vec::new();
    let deadline = tokio::time::Instant::now() + RECONNECT_TIMEOUT;
    while let Ok(Some(ended)) = tokio::time::timeout_at(deadline, returning.join_next()).await {
        let Ok(Ok(reconnected)) = ended else { continue };
        let after = reconnected.at.saturating_duration_since(begun);
        reconnects.clients += 1;
        reconnects.resumed += u32::from(reconnected.resumed);
        reconnects.attempts += reconnected.attempts;
        reconnects.slowest = reconnects.slowest.max(after);
        reconnects
            .latencies
            .add(u64::try_from(after.as_nanos()).unwrap_or(u64::MAX));
        connections.push(reconnected.connection);
    }
    if reconnects.clients < count {
        reconnects.slowest = RECONNECT_TIMEOUT;
    }
    returning.shutdown().await;
    reconnects
}

pub(super) struct Reconnected {
    connection: Connection,
    resumed: bool,
    attempts: u32,
    at: Instant,
}

/// Tries each endpoint in turn until it has reconnected, with a backoff that differs between clients.
pub(super) async fn reconnect(
    endpoints: &[Clients],
    index: u32,
    old: Management,
) -> Result<Reconnected> {
    let begun = Instant::now();
    let mut attempts = 0;
    loop {
        let endpoint = &endpoints[attempts as usize % endpoints.len()];
        attempts += 1;
        match endpoint.resume(index, &old).await {
            Ok((connection, resumed)) => {
                return Ok(Reconnected {
                    connection,
                    resumed,
                    attempts,
                    at: Instant::now(),
                });
            }
            Err(_) if begun.elapsed() < RECONNECT_TIMEOUT => {
                let pause = 200 * u64::from(attempts.min(10)) + u64::from(index % 500);
                tokio::time::sleep(Duration::from_millis(pause)).await;
            }
            Err(error) => return Err(error),
        }
    }
}

/// Stays connected until the connection ends or is cut. Returns the state to resume with.
pub(super) async fn stay_connected(
    mut connection: Connection,
    mut is_cut: watch::Receiver<bool>,
) -> Management {
    loop {
        let progress = poll_fn(|context| connection.poll_progress(context));
        let is_connected = tokio::select! {
            outcome = progress => outcome.is_ok(),
            _ = is_cut.wait_for(|cut| *cut) => false,
        };
        if connection.drain(|_| ()).is_err() || !is_connected {
            return connection.management.unwrap_or_default();
        }
    }
}
