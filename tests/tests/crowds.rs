//! A crowd slows the server down, and never stops it. Each row of the table is a queue in which a client's request waits, and
//! has to obey two rules:
//!
//! 1. A burst of four times its size is wholly served or refused, and the server is idle afterwards.
//! 2. At 1.5 times the capacity of a slow peer, at least half of that capacity still succeeds.

mod caller;
mod filters;
mod monitoring;
mod requests;
mod sources;
mod stanzas;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eider_tests::harness::Server;
use eider_tests::load::process;
use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::waiting::until;

macro_rules! table {
    ($($name:ident: $row:ty,)*) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        async fn $name() -> Result<()> {
            let row = <$row>::start().await?;
            a_burst_is_answered(&row).await?;
            an_overload_keeps_half_the_capacity(&row).await
        }
    )*};
}

table! {
    rooms: stanzas::Room,
    pubsub: stanzas::Pubsub,
    sessions: stanzas::Session,
    filter_programs: filters::Program,
    filter_urls: filters::Url,
    account_sources: sources::Program,
    api: requests::Api,
    database_pools: requests::Pool,
}

/// Ends a test in which a request is neither served nor refused.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(90);
/// For how long the overload lasts.
const OVERLOAD: Duration = Duration::from_secs(6);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Served,
    /// Answered with a temporary error.
    Refused,
}

/// A running server, and a way to send requests through one of its queues.
trait Row: Sized {
    /// The number of places in the queue.
    const SIZE: usize;
    /// How many requests the peer behind the queue works on at once.
    const AT_ONCE: usize;

    async fn start() -> Result<Self>;

    fn server(&self) -> &Server;

    /// Makes the peer behind the queue slow.
    fn slow_down(&self);

    /// Sends a request and waits for its answer. `number` counts from 0 in each phase, and can select a sender. Any answer other
    /// than a success or a temporary error fails the test.
    async fn request(&self, number: usize) -> Result<Outcome>;
}

async fn answered(row: &impl Row, number: usize) -> Result<Outcome> {
    let answer = timeout(ANSWER_TIMEOUT, row.request(number)).await;
    answer.with_context(|| format!("request {number} was neither served nor refused"))?
}

fn served(outcomes: &[Outcome]) -> usize {
    let is_served = |outcome: &&Outcome| **outcome == Outcome::Served;
    outcomes.iter().filter(is_served).count()
}

async fn a_burst_is_answered<R: Row>(row: &R) -> Result<()> {
    // The pause makes the requests arrive together, however slowly they are sent.
    row.server().freeze(true)?;
    let thaw = async {
        sleep(Duration::from_millis(300)).await;
        row.server().freeze(false)
    };
    let burst = try_join_all((0..4 * R::SIZE).map(|number| answered(row, number)));
    let (outcomes, thawed) = tokio::join!(burst, thaw);
    thawed?;

    let served = served(&outcomes?);
    ensure!(served >= R::SIZE, "only {served} of the burst were served");
    until_idle(row.server()).await
}

async fn an_overload_keeps_half_the_capacity<R: Row>(row: &R) -> Result<()> {
    row.slow_down();
    let service_time = service_time(row).await?;
    let capacity = OVERLOAD.div_duration_f64(service_time).ceil() as usize;

    // The queue is full from the start, as it would be after a long overload.
    let backlog = try_join_all((0..R::SIZE).map(|number| answered(row, number)));
    let began = Instant::now();
    let arrivals = (0..capacity * 3 / 2).map(|number| async move {
        sleep_until(began + service_time.mul_f64(number as f64 / 1.5)).await;
        answered(row, R::SIZE + number).await
    });
    let (_, outcomes) = tokio::try_join!(backlog, try_join_all(arrivals))?;

    let (served, sent) = (served(&outcomes), outcomes.len());
    ensure!(
        2 * served >= capacity,
        "{served} of {sent} requests were served, and the peer could serve {capacity}"
    );
    until_idle(row.server()).await
}

/// The time that the peer needs for each request, while it has enough work and nothing waits.
async fn service_time<R: Row>(row: &R) -> Result<Duration> {
    const ROUNDS: u32 = 5;
    let round = || try_join_all((0..R::AT_ONCE).map(|number| answered(row, number)));
    // The first round opens connections and prepares statements.
    round().await?;

    let began = Instant::now();
    for _ in 0..ROUNDS {
        ensure!(served(&round().await?) == R::AT_ONCE, "refused when idle");
    }
    Ok(began.elapsed() / ROUNDS / R::AT_ONCE as u32)
}

/// Waits until no work is waiting, and the server uses next to no CPU time.
async fn until_idle(server: &Server) -> Result<()> {
    let process = server.process_id().context("the server has exited")?;
    until("the server is idle", async || {
        let before = process::cpu(process);
        sleep(Duration::from_millis(500)).await;
        let used = process::cpu(process).saturating_sub(before);

        let metrics = server.metrics().await?;
        let gauges = ["eider_waiting_oldest_seconds{", "eider_pool_waiting{"];
        let is_wait = |line: &str| gauges.iter().any(|gauge| line.starts_with(gauge));
        let has_waits = (metrics.lines()).any(|line| is_wait(line) && !line.ends_with(" 0"));
        Ok(used < Duration::from_millis(50) && !has_waits)
    })
    .await
}
