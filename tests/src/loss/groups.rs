//! Small groups that moderate, come and go while the cluster is disturbed, and whose members have pause points
//! (`eider_base::fault::Pause`). Each group takes a random step, waits until all its devices agree with its model, and checks a
//! little later that they still do. `docs/develop/scenario-tests.md` lists the invariants.

mod device;
mod disturbances;
mod group;
mod model;
mod steps;
mod timeline;
mod view;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use parking_lot::Mutex;
use tokio::task::{JoinSet, block_in_place};

pub use self::disturbances::Disturbance;
use self::disturbances::Disturber;
use self::timeline::Timeline;
use super::channel::Endpoints;
use super::members;
use super::run::Options;
use crate::harness::Cluster;
use crate::load::client::localpart;
use crate::load::scram::PASSWORD;

/// The failures that are printed with their group's stanzas.
const TRACES_MAX: usize = 30;

/// What a disturbed cluster may log as a warning or an error.
const EXPECTED_WARNINGS: [&str; 14] = [
    "pause point",
    // Pause points and a busy machine make a member slow.
    "the database or the CPU is overloaded",
    "slots are too busy to move",
    "a member is gone",
    "no keeper is available",
    // A member that was removed and starts again discards its old state.
    "this member was removed",
    "was removed from the cluster",
    "it has been removed",
    // The same, as 0.6.0 logs it.
    "reason=Some(Removed)",
    // A member that was frozen finds out, and the others have ended its database connections.
    "declared",
    "database unavailable",
    "the database is not responding",
    "this member is exiting: its lease expired",
    "is not a PostgreSQL backend process",
];

/// What all groups share.
struct Site {
    /// One for each member.
    endpoints: Vec<Endpoints>,
    timeline: Timeline,
    is_over: AtomicBool,
    tally: Mutex<Tally>,
}

#[derive(Default)]
struct Tally {
    steps: u64,
    /// The longest step that no crash has delayed.
    longest_step: Duration,
    failures: Vec<String>,
}

impl Site {
    fn report(&self, failure: String, trace: &str) {
        let mut tally = self.tally.lock();
        println!("{} FAILED: {failure}", self.timeline.stamp());
        if tally.failures.len() < TRACES_MAX {
            println!("{trace}");
        }
        tally.failures.push(failure);
    }
}

/// Runs the groups for `time`, and for at least one disturbance of each kind.
pub async fn run(options: &Options, time: Duration) -> Result<()> {
    let disturber = block_in_place(|| Disturber::start(options))?;
    let cluster = &disturber.cluster;
    let accounts = 0..options.group_count * model::ACCOUNTS;
    let accounts: Vec<String> = accounts.map(localpart).collect();
    cluster.members[0].add_accounts(&accounts, PASSWORD).await?;
    let site = Arc::new(Site {
        endpoints: members::endpoints(cluster)?.each(),
        timeline: Timeline::new(cluster.running()),
        is_over: AtomicBool::new(false),
        tally: Mutex::default(),
    });

    let mut groups = JoinSet::new();
    for number in 0..options.group_count {
        let random = options.random(&format!("group {number}"));
        groups.spawn(group::run(site.clone(), number, random));
    }
    let disturbances = disturber.run(&site, time).await?;
    site.is_over.store(true, Ordering::Relaxed);
    groups.join_all().await;

    for warning in unexpected_warnings(cluster) {
        site.report(warning, "");
    }
    let tally = site.tally.lock();
    println!(
        "{} steps through {disturbances} disturbances; the longest without a crash took {:.1?}",
        tally.steps, tally.longest_step
    );
    ensure!(tally.steps > 0, "no group took a step");
    ensure!(
        tally.failures.is_empty(),
        "{} failures, the first: {}",
        tally.failures.len(),
        tally.failures[0]
    );
    Ok(())
}

fn unexpected_warnings(cluster: &Cluster) -> Vec<String> {
    let is_unexpected = |line: &&str| {
        let is_expected = EXPECTED_WARNINGS.iter().any(|text| line.contains(text));
        (line.contains(" WARN ") || line.contains(" ERROR ")) && !is_expected
    };

    let mut warnings = Vec::new();
    for (number, member) in cluster.members.iter().enumerate() {
        let log = std::fs::read_to_string(member.log_file()).unwrap_or_default();
        let lines = log.lines().filter(is_unexpected);
        warnings.extend(lines.map(|line| format!("member {number} logs: {line}")));
    }
    warnings
}
