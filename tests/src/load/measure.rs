//! Measures the operations and their cost during a time window under load.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use parking_lot::Mutex;
use tokio::task::JoinSet;

use super::baseline::echo::Echo;
use super::report::Row;
use super::server::{Members, Nodes, Server};
use super::stats::{CpuTime, Latencies, per_op_us};

/// The tasks that generate load. They return only on failure.
pub type Workers = JoinSet<Result<Infallible>>;

/// Counts operations of all workers.
#[derive(Debug, Default)]
pub struct Meter {
    operations: AtomicU64,
    measuring: AtomicBool,
    latencies: Mutex<Vec<Arc<Mutex<Latencies>>>>,
}

/// One worker's handle of a [`Meter`].
#[derive(Debug, Clone)]
pub struct Recorder {
    meter: Arc<Meter>,
    latencies: Arc<Mutex<Latencies>>,
}

impl Meter {
    /// A handle for one worker.
    pub fn recorder(self: &Arc<Self>) -> Recorder {
        let latencies = Arc::<Mutex<Latencies>>::default();
        self.latencies.lock().push(latencies.clone());
        Recorder {
            meter: self.clone(),
            latencies,
        }
    }

    /// Blocks for `time`, and returns the number of operations and their latencies.
    pub fn sample(&self, time: Duration) -> (u64, Latencies) {
        let before = self.operations();
        self.measuring.store(true, Ordering::Relaxed);
        std::thread::sleep(time);
        self.measuring.store(false, Ordering::Relaxed);
        (self.operations() - before, self.take_latencies())
    }

    /// The number of operations so far.
    pub fn operations(&self) -> u64 {
        self.operations.load(Ordering::Relaxed)
    }

    fn take_latencies(&self) -> Latencies {
        let mut all = Latencies::default();
        for of_worker in self.latencies.lock().iter() {
            all.merge(std::mem::take(&mut *of_worker.lock()));
        }
        all
    }
}

impl Recorder {
    /// Records one operation and its latency.
    pub fn record(&self, nanoseconds: u64) {
        self.count(1);
        self.latency(nanoseconds);
    }

    /// Records operations without a latency.
    pub fn count(&self, operations: u64) {
        self.meter
            .operations
            .fetch_add(operations, Ordering::Relaxed);
    }

    pub fn latency(&self, nanoseconds: u64) {
        if self.meter.measuring.load(Ordering::Relaxed) {
            self.latencies.lock().add(nanoseconds);
        }
    }
}

/// What is measured.
pub enum Subject<'a> {
    Server(&'a mut Server),
    /// All members of a cluster together.
    Members(&'a Members),
    /// All nodes of an ejabberd cluster together.
    Nodes(&'a mut Nodes),
    /// The bare echo server or relay.
    Echo(&'a Echo),
}

impl Subject<'_> {
    fn cpu(&self) -> CpuTime {
        match self {
            Self::Server(server) => server.cpu(),
            Self::Members(members) => members.cpu(),
            Self::Nodes(nodes) => nodes.cpu(),
            Self::Echo(echo) => CpuTime {
                server: echo.cpu(),
                database: Duration::ZERO,
            },
        }
    }

    fn check(&mut self) -> Result<()> {
        match self {
            Self::Server(server) => server.check(),
            Self::Nodes(nodes) => nodes.servers.iter_mut().try_for_each(Server::check),
            Self::Members(_) | Self::Echo(_) => Ok(()),
        }
    }

    async fn histogram(&self, name: &str) -> Option<(f64, f64)> {
        match self {
            Self::Server(server) => server.histogram(name).await,
            Self::Members(members) => members.histogram(name).await,
            Self::Nodes(_) | Self::Echo(_) => None,
        }
    }
}

/// Runs the workers for a warm-up and a measured window, stops them, and returns the row.
pub async fn window(
    subject: &mut Subject<'_>,
    (warm_up, time): (Duration, Duration),
    meter: &Arc<Meter>,
    mut workers: Workers,
    row: Row,
) -> Result<Row> {
    supervise(&mut workers, warm_up).await?;
    let row = measure_for(subject, time, meter, &mut workers, row).await;
    workers.shutdown().await;
    row
}

/// Measures for `time`, and leaves the workers running.
pub async fn measure_for(
    subject: &mut Subject<'_>,
    time: Duration,
    meter: &Arc<Meter>,
    workers: &mut Workers,
    row: Row,
) -> Result<Row> {
    let batches_before = subject.histogram("eider_commit_messages").await;
    let begun = Instant::now();
    let operations_before = meter.operations();
    let cpu_before = subject.cpu();
    meter.measuring.store(true, Ordering::Relaxed);
    let outcome = supervise(workers, time).await;
    meter.measuring.store(false, Ordering::Relaxed);
    let took = begun.elapsed();
    let operations = meter.operations() - operations_before;
    // This scans /proc, which takes long on a busy machine.
    let cpu_after = subject.cpu();
    subject.check()?;
    outcome?;
    let batches_after = subject.histogram("eider_commit_messages").await;
    let mut latencies = meter.take_latencies();
    let database = cpu_after.database - cpu_before.database;
    // The histogram's sum counts messages, and its count commits.
    let committed = batches_before
        .zip(batches_after)
        .map(|(before, after)| (after.0 - before.0, after.1 - before.1));
    Ok(Row {
        server_us: Some(per_op_us(cpu_after.server - cpu_before.server, operations)),
        database_us: (!database.is_zero()).then(|| per_op_us(database, operations)),
        per_second: Some(operations as f64 / took.as_secs_f64()),
        p50_ms: latencies.percentile_ms(50.0),
        p99_ms: latencies.percentile_ms(99.0),
        batch: committed
            .filter(|(_, commits)| *commits > 0.0)
            .map(|(messages, commits)| messages / commits),
        ..row
    })
}

/// Waits for `time`, and fails as soon as a worker fails.
async fn supervise(workers: &mut Workers, time: Duration) -> Result<()> {
    match tokio::time::timeout(time, workers.join_next()).await {
        Err(_) => Ok(()),
        Ok(None) => bail!("no workers"),
        Ok(Some(ended)) => match ended? {
            Err(error) => Err(error),
            Ok(never) => match never {},
        },
    }
}
