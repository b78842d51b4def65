//! Changes to Eider's cluster while the town talks.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tokio::task::block_in_place;
use tokio::time::sleep;

use super::district::Order;
use super::people::{People, WAIT_MAX};
use crate::harness::Cluster;

/// A change is over when nobody has been lost for this long. Other members close connections only when they notice a failure.
const CALM: Duration = Duration::from_secs(5);
/// How long the members may take to balance their slots, or to tolerate a failure again.
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Step {
    /// A member that is not running starts, and gets its share of the accounts.
    Add,
    /// The keeper stops cleanly, and stays away.
    Stop,
    /// The keeper is killed, and stays away.
    Kill,
    /// Each member restarts in turn, and gets its share of the accounts back.
    RollingRestart,
}

/// The effect of a step on the connected people.
#[derive(Default)]
pub struct Effect {
    /// Lost connections to other members than the one that was stopped or killed.
    pub others_disconnected: u32,
    /// From the signal until the last person was back in their group. In a rolling restart, the longest of these times.
    pub until_all_back: Duration,
}

impl Step {
    pub fn name(self) -> &'static str {
        match self {
            Self::Add => "add",
            Self::Stop => "stop",
            Self::Kill => "kill",
            Self::RollingRestart => "rolling restart",
        }
    }

    /// Returns when the slots are balanced, and everybody is back.
    pub async fn take(self, cluster: &Cluster, people: &mut People) -> Result<Effect> {
        let running = cluster.running();
        let members = match self {
            Self::Add => {
                let stopped = (0..cluster.members.len()).find(|member| !running.contains(member));
                vec![stopped.context("all members are running")?]
            }
            Self::Stop | Self::Kill => vec![block_in_place(|| cluster.await_keeper())?],
            Self::RollingRestart => running,
        };

        let mut effect = Effect::default();
        for member in members {
            if self == Self::Kill {
                await_fault_tolerance(cluster, member).await?;
            }
            let removed = (self != Self::Add).then_some(member);
            let before = people.status().await?.disconnects_except(removed);
            let begun = Instant::now();
            self.apply(cluster, people, member).await?;
            let until_all_back = await_calm(people, begun).await?;

            effect.until_all_back = effect.until_all_back.max(until_all_back);
            effect.others_disconnected +=
                people.status().await?.disconnects_except(removed) - before;
        }
        Ok(effect)
    }

    async fn apply(self, cluster: &Cluster, people: &mut People, member: usize) -> Result<()> {
        if self != Self::Add {
            let mut others = cluster.running();
            others.retain(|other| *other != member);
            ensure!(!others.is_empty(), "the last member cannot be stopped");
            people.order(Order::Route(others)).await?;
        }

        if self == Self::Kill {
            block_in_place(|| cluster.members[member].kill());
            // The wait for the balance starts processes, which would take CPU time from the failover.
            sleep(CALM).await;
            people.await_none(|status| status.lost).await?;
        } else if self != Self::Add {
            let code = block_in_place(|| cluster.members[member].terminate())?;
            ensure!(code == Some(0), "the member exited with {code:?}");
        }

        if matches!(self, Self::Add | Self::RollingRestart) {
            block_in_place(|| cluster.run(&[member]))?;
            people.order(Order::Route(cluster.running())).await?;
        }
        await_balanced(cluster)
    }
}

/// With many people, moving the slots can take longer than the harness waits.
fn await_balanced(cluster: &Cluster) -> Result<()> {
    let begun = Instant::now();
    loop {
        match block_in_place(|| cluster.await_balanced()) {
            Err(error) if begun.elapsed() < CLUSTER_TIMEOUT => eprintln!("town: {error:#}"),
            outcome => return outcome.map(drop),
        }
    }
}

/// After an earlier step, a member may still have to get its vote.
async fn await_fault_tolerance(cluster: &Cluster, member: usize) -> Result<()> {
    ensure!(
        cluster.running().len() >= 3,
        "fewer than three members tolerate no kill: add one first"
    );
    let begun = Instant::now();
    while cluster.status(member).await?["deaths_borne"] == 0 {
        ensure!(
            begun.elapsed() < CLUSTER_TIMEOUT,
            "the cluster tolerates no failure"
        );
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Returns the time from `begun` until the last lost person came back.
async fn await_calm(people: &mut People, begun: Instant) -> Result<Duration> {
    loop {
        sleep(CALM).await;
        let status = people.await_none(|status| status.lost).await?;
        let since_last_return = status.since_last_return.unwrap_or(Duration::MAX);
        if since_last_return >= CALM {
            return Ok(begun.elapsed().saturating_sub(since_last_return));
        }
        ensure!(
            begun.elapsed() < WAIT_MAX,
            "people keep losing their connections"
        );
    }
}
