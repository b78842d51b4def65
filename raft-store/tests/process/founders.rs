//! Many empty members that start at once must always form exactly one cluster.
//!
//! `World` holds the members, which are real daemon processes numbered from 1.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::Directory;
use super::cell::{Launcher, NetworkMode};
use super::client::{self, field};
use super::net::Net;
use super::run::ANSWER_TIMEOUT;
use super::times::Times;
use super::world::World;

/// The timeout for all members to serve.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// Starts `members` empty members at once, `rounds` times. Returns the violations.
pub fn run(members: usize, rounds: usize, mode: NetworkMode, launcher: Launcher) -> Vec<String> {
    let mut net = Net::new(mode);
    let (mut times, mut problems) = (Times::default(), Vec::new());
    for round in 1..=rounds {
        let directory = Directory::new(&format!("founders-{round}"));
        let mut world = World::new(net, launcher, directory.0.clone());
        world.seed_members = members;
        (1..=members).for_each(|number| world.add(number));
        let began = Instant::now();
        world.start_all();
        let not_serving = world.await_serving(START_TIMEOUT);
        match not_serving.is_empty() {
            true => times.add(began.elapsed()),
            false => problems.push(format!(
                "round {round}: {not_serving:?} do not serve: {}",
                world.describe()
            )),
        }
        problems.extend(
            one_cluster(&world, members)
                .into_iter()
                .map(|wrong| format!("round {round}: {wrong}")),
        );
        world.restart_exited();
        problems.extend(
            world
                .violations
                .iter()
                .map(|violation| format!("round {round}: {violation}")),
        );
        net = world.end();
    }
    times.print(&format!("{members} founders at once, until all serve"));
    problems
}

/// Checks that all members report the same cluster, and can read one member's write.
fn one_cluster(world: &World, members: usize) -> Vec<String> {
    let mut wrong = Vec::new();
    let statuses = (1..=members).filter_map(|member| world.status(member));
    let clusters: BTreeSet<String> = statuses
        .filter_map(|status| field(&status, "cluster").map(str::to_owned))
        .collect();
    if clusters.len() != 1 {
        wrong.push(format!("clusters {clusters:?}"));
    }
    for member in 1..=members {
        let ask =
            |request: &str| client::ask(world.net.client_address(member), request, ANSWER_TIMEOUT);
        let wanted = if member == 1 { "written " } else { "value " };
        let request = if member == 1 {
            "put founded here"
        } else {
            "get founded"
        };
        let answer = ask(request);
        if !answer
            .as_ref()
            .is_ok_and(|answer| answer.starts_with(wanted))
        {
            wrong.push(format!("member {member}: {answer:?}"));
        }
    }
    wrong
}
