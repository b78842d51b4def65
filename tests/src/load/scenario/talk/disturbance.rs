//! Restarts, a crash and an overload while people talk at half of the cluster's capacity.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use tokio::task::block_in_place;

use super::STORED_STANZAS;
use super::capacity::LATENCY_MS;
use super::crowd::Crowd;
use crate::harness::Cluster;
use crate::load::report::Row;

const WARM_UP: Duration = Duration::from_secs(2);
/// How long a killed member stays away, and how long the overload lasts.
const DURATION: Duration = Duration::from_secs(10);
/// The cluster has recovered after this many normal seconds in a row.
const NORMAL_SECONDS: usize = 5;
const RECOVERY_SECONDS_MAX: usize = 120;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Disturbance {
    /// Each member restarts in turn, and gets its share of the accounts back.
    RollingRestart,
    /// The keeper is killed, and started again after ten seconds.
    Kill,
    /// All members restart at once. Everybody logs in again, and catches up from the archive.
    FullRestart,
    /// Ten seconds at three times the capacity.
    Overload,
}

/// The written messages that arrived in one second.
struct Second {
    arrived: u64,
    p99_ms: f64,
    /// Whether they were in time, and no backlog is left.
    is_normal: bool,
}

impl Second {
    fn watch(crowd: &Crowd, rate: u32) -> Second {
        let (arrived, mut latencies) = crowd.meter.sample(Duration::from_secs(1));
        let p99_ms = latencies.percentile_ms(99.0).unwrap_or(f64::NAN);
        // People read a message within 600 ms, so some read markers are always outstanding.
        // A refused message is not sent again, so it stays missing, with its receipt and its marker.
        let counts = crowd.tally.counts();
        let has_backlog = counts.missing > i64::from(rate + STORED_STANZAS * counts.refused);
        Second {
            arrived,
            p99_ms,
            is_normal: p99_ms < LATENCY_MS && !has_backlog,
        }
    }
}

impl Disturbance {
    /// Returns when all members run again, or when the overload has ended.
    fn cause(self, crowd: &Crowd, cluster: &Cluster, rate: u32) -> Result<()> {
        let all = cluster.running();
        match self {
            Self::RollingRestart => {
                for member in all {
                    cluster.stop_together(&[member])?;
                    cluster.run(&[member])?;
                    cluster.wait_until_fault_tolerant()?;
                    cluster.await_balanced()?;
                }
            }
            Self::Kill => {
                let keeper = cluster.await_keeper()?;
                cluster.members[keeper].kill();
                thread::sleep(DURATION);
                cluster.run(&[keeper])?;
            }
            Self::FullRestart => {
                crowd.forget_sessions();
                thread::scope(|scope| {
                    for member in &cluster.members {
                        scope.spawn(|| member.terminate());
                    }
                });
                cluster.run(&all)?;
            }
            Self::Overload => {
                // `rate` is half of the capacity and keeps running, so the total is three times the capacity.
                let _additional = crowd.start_schedule(5 * rate);
                thread::sleep(DURATION);
            }
        }
        Ok(())
    }

    /// Causes the disturbance, and returns the seconds that it took.
    fn watch(self, crowd: &Crowd, cluster: &Cluster, rate: u32) -> Result<Vec<Second>> {
        thread::scope(|scope| {
            let cause = scope.spawn(|| self.cause(crowd, cluster, rate));
            let mut seconds = Vec::new();
            while !cause.is_finished() {
                seconds.push(Second::watch(crowd, rate));
            }
            cause.join().expect("the disturbance does not panic")?;
            Ok(seconds)
        })
    }

    /// Fills in the throughput during the disturbance, the worst second's p99, and the time from its end until the recovery.
    pub async fn measure(self, crowd: &Crowd, capacity: u32, row: Row) -> Result<Row> {
        let members = crowd.target.members().context("this is not a cluster")?;
        block_in_place(|| members.cluster.await_balanced())?;
        let exits_before = members.self_exits();
        let rate = capacity.div_ceil(2);
        crowd.tally.reset();
        let schedule = crowd.start_schedule(rate);
        tokio::time::sleep(WARM_UP).await;
        let during = block_in_place(|| self.watch(crowd, &members.cluster, rate))?;
        let after = block_in_place(|| watch_recovery(crowd, rate));
        drop(schedule);
        let counts = crowd.settle(Instant::now()).await;
        eprintln!("{self:?}, during: {}", describe(&during));
        eprintln!("{self:?}, after: {}", describe(&after));

        let arrived: u64 = during.iter().map(|second| second.arrived).sum();
        let latencies = during.iter().chain(&after).map(|second| second.p99_ms);
        let note = format!(
            "at {rate} msg/s; {} missing, {} refused, {} duplicates, {} members lost their lease; {}",
            counts.missing,
            counts.refused,
            counts.duplicates,
            members.self_exits() - exits_before,
            counts.error.as_deref().unwrap_or("no errors"),
        );
        let row = Row {
            per_second: Some(arrived as f64 / during.len() as f64),
            p99_ms: latencies.reduce(f64::max),
            ..row.note(note)
        };
        Ok(match has_recovered(&after) {
            true => row.value((after.len() - NORMAL_SECONDS) as f64, "s to recover"),
            false => row.value(after.len() as f64, "s WITHOUT RECOVERY"),
        })
    }
}

fn has_recovered(seconds: &[Second]) -> bool {
    let last = seconds.last_chunk::<NORMAL_SECONDS>();
    last.is_some_and(|last| last.iter().all(|second| second.is_normal))
}

fn watch_recovery(crowd: &Crowd, rate: u32) -> Vec<Second> {
    let mut seconds = Vec::new();
    while !has_recovered(&seconds) && seconds.len() < RECOVERY_SECONDS_MAX {
        seconds.push(Second::watch(crowd, rate));
    }
    seconds
}

/// The arrivals and the p99 of each second.
fn describe(seconds: &[Second]) -> String {
    let describe = |second: &Second| format!("{} ({:.0} ms)", second.arrived, second.p99_ms);
    seconds.iter().map(describe).collect::<Vec<_>>().join(", ")
}
