//! The town's people as the scenario sees them: all districts together.

use std::net::SocketAddr;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::sleep;

use super::attendance::Status;
use super::district::{Order, Setup};
use super::resident::REQUEST_TIMEOUT;
use crate::load::scenario::talk::schedule::{Groups, Population};
use crate::load::server::{Rosters, TOWN_GROUP_SIZE};
use crate::load::stats::Latencies;

const DISTRICT_MAX: u32 = 10_000;
/// A district must have room for ten different contacts.
const DISTRICT_MIN: u32 = 2 * TOWN_GROUP_SIZE;
/// The first logins that are in progress in all districts together.
const AT_ONCE: u32 = 64;
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Waiting for people fails if their number has not fallen for this long.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(120);
/// The limit for a wait in which some people keep returning while others are lost.
pub const WAIT_MAX: Duration = Duration::from_secs(3600);
/// If nothing is missing, this much silence shows that the servers have no backlog.
const QUIET: Duration = Duration::from_secs(1);
/// After this much silence, missing stanzas count as lost. Phones have repeated their archive queries by then.
const LOST: Duration = REQUEST_TIMEOUT.saturating_add(Duration::from_secs(5));

/// How the people are divided.
#[derive(Clone, Copy)]
pub struct Layout {
    districts: u32,
    /// The people in each district.
    size: u32,
}

impl Layout {
    /// Equal districts of whole groups, for at least this many people. There are always several, so that a small town runs the
    /// same code as a large one.
    pub fn new(people: u32) -> Self {
        let districts = people.div_ceil(DISTRICT_MAX).max(2);
        let size = people.div_ceil(districts).next_multiple_of(TOWN_GROUP_SIZE);
        Self {
            districts,
            size: size.max(DISTRICT_MIN),
        }
    }

    pub fn population(self) -> Population {
        Population {
            first: 0,
            people: self.districts * self.size,
            rosters: Rosters::Town(self.size),
            groups: Groups::Small,
        }
    }
}

struct Process {
    _child: Child,
    orders: ChildStdin,
    answers: Lines<BufReader<ChildStdout>>,
}

impl Process {
    fn start(setup: &Setup) -> Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("district").arg(serde_json::to_string(setup)?);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.kill_on_drop(true).spawn()?;
        let orders = child.stdin.take().context("no standard input")?;
        let answers = child.stdout.take().context("no standard output")?;
        Ok(Self {
            _child: child,
            orders,
            answers: BufReader::new(answers).lines(),
        })
    }
}

/// Dropping this value ends the districts' processes.
pub struct People {
    districts: Vec<Process>,
    /// The delays of the messages between connected people, in the current phase.
    pub delays: Latencies,
}

impl People {
    /// Returns when everybody is logged in at one of the members in `routes`, and has joined their group.
    pub async fn log_in(
        layout: Layout,
        members: &[SocketAddr],
        routes: &[usize],
        history_end: &str,
    ) -> Result<Self> {
        let start = |district: u32| {
            Process::start(&Setup {
                first: district * layout.size,
                people: layout.size,
                members: members.to_vec(),
                routes: routes.to_vec(),
                at_once: AT_ONCE.div_ceil(layout.districts) as usize,
                history_end: history_end.to_owned(),
            })
        };
        let mut people = Self {
            districts: (0..layout.districts).map(start).collect::<Result<_>>()?,
            delays: Latencies::default(),
        };
        people.await_none(|status| status.absent).await?;
        Ok(people)
    }

    /// Sends an order to all districts, and adds up their answers.
    pub async fn order(&mut self, order: Order) -> Result<Status> {
        let line = serde_json::to_string(&order)? + "\n";
        for district in &mut self.districts {
            district.orders.write_all(line.as_bytes()).await?;
        }

        let mut answers = Vec::<Status>::new();
        for district in &mut self.districts {
            let answer = district.answers.next_line().await?;
            answers.push(serde_json::from_str(
                &answer.context("a district has exited")?,
            )?);
        }

        let status = answers.into_iter().reduce(Status::merge);
        let mut status = status.context("there is no district")?;
        for delay in std::mem::take(&mut status.delays) {
            self.delays.add(delay);
        }
        Ok(status)
    }

    pub async fn status(&mut self) -> Result<Status> {
        self.order(Order::Report).await
    }

    fn per_district(&self, rate: u32) -> f64 {
        f64::from(rate) / self.districts.len() as f64
    }

    /// Begins a phase, in which `churn` phones per second fall asleep.
    pub async fn begin(&mut self, churn: u32) -> Result<()> {
        let churn = self.per_district(churn);
        self.order(Order::Begin(churn)).await?;
        self.delays = Latencies::default();
        Ok(())
    }

    /// Makes the people write `rate` messages per second until the phase ends.
    pub async fn write(&mut self, rate: u32) -> Result<Status> {
        let rate = self.per_district(rate);
        self.order(Order::Write(rate)).await
    }

    /// Ends the phase, and waits until everybody is back and nothing arrives any more.
    pub async fn end(&mut self) -> Result<Status> {
        self.order(Order::End).await?;
        let mut all_present_since = Instant::now();
        loop {
            sleep(POLL_INTERVAL).await;
            let status = self.status().await?;
            let needed = if status.missing == 0 { QUIET } else { LOST };
            if status.absent > 0 {
                self.await_none(|status| status.absent).await?;
                all_present_since = Instant::now();
            } else if status.silence.min(all_present_since.elapsed()) >= needed {
                return Ok(status);
            }
        }
    }

    /// Waits until a number of people has fallen to 0.
    pub async fn await_none(&mut self, count: fn(&Status) -> u32) -> Result<Status> {
        let begun = Instant::now();
        let mut progress_at = begun;
        let mut previous = 0;
        loop {
            let status = self.status().await?;
            let left = count(&status);
            if left == 0 {
                return Ok(status);
            }

            if left < previous {
                progress_at = Instant::now();
            }
            previous = left;
            ensure!(
                progress_at.elapsed() < PROGRESS_TIMEOUT && begun.elapsed() < WAIT_MAX,
                "{left} people are not in their groups after {:.0?}; errors: {:?}, {:?}",
                begun.elapsed(),
                status.connect_error,
                status.stanza_error
            );
            sleep(POLL_INTERVAL).await;
        }
    }
}
