//! Scales from three members to nine and back to three under load, replacing all original members.
//!
//! `World` holds the members, which are real daemon processes numbered from 1.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::Directory;
use super::cell::{Launcher, NetworkMode};
use super::client::{self, field};
use super::run::{ANSWER_TIMEOUT, Load, Report, start_cluster};
use super::world::{World, zone};

/// The timeout for a change of voters. A member becomes a voter only after ten seconds.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(120);

/// Scales up and down. Returns the report and any additional violations.
pub fn run(seed: u64, mode: NetworkMode, launcher: Launcher) -> (Report, Vec<String>) {
    let directory = Directory::new("scale");
    let mut world = start_cluster(3, mode, launcher, &directory.0);
    let load = Load::start(&world, 12, seed);
    let mut problems = Vec::new();
    problems.extend(check_voter_count(&mut world, 3));
    for number in 4..=9 {
        world.add(number);
        world.start(number);
        problems.extend(check_serving(&mut world));
    }
    problems.extend(check_voter_count(&mut world, 5));
    problems.extend(check_zone_spread(&world));
    for number in 1..=6 {
        problems.extend(remove(&mut world, number));
    }
    problems.extend(check_voter_count(&mut world, 3));
    let left: Vec<usize> = world.members.keys().copied().collect();
    println!("left: {left:?}");
    let report = load.finish(&mut world, &directory.0.join("history"));
    (report, problems)
}

fn print_progress(world: &World, what: &str) {
    let leader = world.leader();
    let status = leader
        .and_then(|leader| world.status(leader))
        .unwrap_or_default();
    let voters = field(&status, "voters").unwrap_or("?").split(',').count();
    let at = world.began.elapsed().as_secs_f64();
    println!(
        "{at:>7.1} s  {what}: {} members, {voters} voters, {leader:?} leads",
        world.members.len()
    );
}

fn check_serving(world: &mut World) -> Option<String> {
    let not_serving = world.await_serving(SETTLE_TIMEOUT);
    print_progress(world, "joined");
    (!not_serving.is_empty()).then(|| format!("{not_serving:?} do not serve: {}", world.describe()))
}

/// Waits until there are `wanted` voters, none of them a removed member.
fn check_voter_count(world: &mut World, wanted: usize) -> Option<String> {
    let began = Instant::now();
    if world.await_voters(wanted, SETTLE_TIMEOUT) {
        let after = began.elapsed().as_secs_f64();
        print_progress(world, &format!("{wanted} voters after {after:.1} s"));
        return None;
    }
    Some(format!(
        "no {wanted} voters after {SETTLE_TIMEOUT:?}: {}",
        world.describe()
    ))
}

/// Checks that the voters are spread evenly over the zones.
fn check_zone_spread(world: &World) -> Option<String> {
    let mut zones: BTreeMap<String, usize> = BTreeMap::new();
    for voter in world.voters() {
        *zones.entry(zone(voter)).or_default() += 1;
    }
    let even = zones.len() == 3 && zones.values().all(|voters| *voters <= 2);
    (!even).then(|| format!("the voters are in {zones:?}"))
}

/// Removes a member from the cluster, and then kills it.
pub fn remove(world: &mut World, number: usize) -> Option<String> {
    let (began, mut last_answer) = (Instant::now(), String::new());
    // A member that has just started reports its ID only once its store is open.
    let id = loop {
        let status = world.status(number).unwrap_or_default();
        match field(&status, "member") {
            Some(id) => break id.to_owned(),
            None if began.elapsed() < SETTLE_TIMEOUT => world.restart_exited(),
            None => {
                let all = world.describe();
                return Some(format!("{number} does not say who it is: {all}"));
            }
        }
        std::thread::sleep(Duration::from_millis(100));
    };
    world.leaving.insert(number);
    while began.elapsed() < SETTLE_TIMEOUT {
        world.restart_exited();
        let other = world
            .members
            .keys()
            .copied()
            .find(|other| *other != number)?;
        let answer = client::ask(
            world.net.client_address(other),
            &format!("remove {id}"),
            ANSWER_TIMEOUT,
        );
        last_answer = format!("{answer:?}");
        if answer.is_ok_and(|answer| answer.starts_with("removed")) {
            world.discard(number);
            print_progress(
                world,
                &format!(
                    "{number} removed after {:.1} s",
                    began.elapsed().as_secs_f64()
                ),
            );
            return None;
        }
        std::thread::sleep(Duration::from_millis(300));
    }
    Some(format!(
        "{number} is not removed: {last_answer}: {}",
        world.describe()
    ))
}
