//! Measures the time to the next commit after killing the leader, transferring leadership, or
//! killing all members.
//!
//! `World` holds the members, which are real daemon processes numbered from 1.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::Directory;
use super::cell::{Launcher, NetworkMode};
use super::client::{self, Client, field};
use super::run::{ANSWER_TIMEOUT, SERVE_TIMEOUT, start_cluster};
use super::times::Times;
use super::world::World;

/// More than a writer can write between two kills.
const WRITES_PER_ROUND: u64 = 1_000_000;

/// One continuous writer per member, which records its acknowledged writes.
struct Writers {
    should_stop: Arc<AtomicBool>,
    /// The number of the last acknowledged write of each.
    acknowledged: Vec<Arc<AtomicU64>>,
    threads: Vec<JoinHandle<Vec<(Instant, Instant)>>>,
}

impl Writers {
    /// Each writer counts up from `start_number`, so that no value is written twice.
    fn start(world: &World, start_number: u64) -> Self {
        let should_stop = Arc::new(AtomicBool::new(false));
        let members: Vec<usize> = world.members.keys().copied().collect();
        let acknowledged: Vec<_> = members
            .iter()
            .map(|_| Arc::new(AtomicU64::new(0)))
            .collect();
        let threads = members
            .iter()
            .zip(&acknowledged)
            .map(|(member, acknowledged)| {
                let address = world.net.client_address(*member);
                let (should_stop, acknowledged, member) =
                    (should_stop.clone(), acknowledged.clone(), *member);
                std::thread::spawn(move || {
                    write_until_stopped(address, member, start_number, &acknowledged, &should_stop)
                })
            });
        Self {
            threads: threads.collect(),
            should_stop,
            acknowledged,
        }
    }

    /// Stops the writers, and returns the start and end time of each acknowledged write.
    fn finish(self) -> Vec<(Instant, Instant)> {
        self.should_stop.store(true, Ordering::Relaxed);
        let join = |thread: JoinHandle<_>| thread.join().expect("a writer does not panic");
        self.threads.into_iter().flat_map(join).collect()
    }
}

fn write_until_stopped(
    address: SocketAddr,
    member: usize,
    start_number: u64,
    acknowledged: &AtomicU64,
    should_stop: &AtomicBool,
) -> Vec<(Instant, Instant)> {
    let (mut client, mut writes, mut number) = (None, Vec::new(), start_number);
    while !should_stop.load(Ordering::Relaxed) {
        let Some(mut connected) = client
            .take()
            .or_else(|| Client::connect(address, ANSWER_TIMEOUT).ok())
        else {
            std::thread::sleep(Duration::from_millis(5));
            continue;
        };
        number += 1;
        let began = Instant::now();
        if let Ok(answer) = connected.ask(&format!("put w{member} {number}")) {
            if answer.starts_with("written ") {
                writes.push((began, Instant::now()));
                acknowledged.store(number, Ordering::Relaxed);
            }
            client = Some(connected);
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    writes
}

/// From `from` until the first write that began after it is acknowledged.
fn time_to_next_commit(writes: &[(Instant, Instant)], from: Instant) -> Option<Duration> {
    let after = writes.iter().filter(|(began, _)| *began > from);
    after.map(|(_, ended)| ended.duration_since(from)).min()
}

/// The longest time between two acknowledgements around `from`.
fn longest_pause(writes: &[(Instant, Instant)], from: Instant, to: Instant) -> Duration {
    let ends = writes
        .iter()
        .map(|(_, ended)| *ended)
        .filter(|ended| *ended < to);
    let (before, after): (Vec<_>, Vec<_>) = ends.partition(|ended| *ended <= from);
    let mut times: Vec<Instant> = before.into_iter().max().into_iter().chain(after).collect();
    times.sort_unstable();
    times
        .windows(2)
        .map(|pair| pair[1] - pair[0])
        .max()
        .unwrap_or_default()
}

/// Kills the leader `rounds` times. Returns the violations.
pub fn leader(members: usize, rounds: usize, mode: NetworkMode, launcher: Launcher) -> Vec<String> {
    let directory = Directory::new("leader-killed");
    let mut world = start_cluster(members, mode, launcher, &directory.0);
    let writers = Writers::start(&world, 0);
    let (mut kills, mut problems) = (Vec::new(), Vec::new());
    for round in 1..=rounds {
        settle(&mut world);
        let Some(leader) = world.await_leader(SERVE_TIMEOUT) else {
            problems.push(format!("round {round}: nobody leads: {}", world.describe()));
            break;
        };
        kills.push((round, Instant::now()));
        world.kill(leader);
        std::thread::sleep(Duration::from_secs(3));
        world.start(leader);
        let not_serving = world.await_serving(Duration::from_secs(20));
        if !not_serving.is_empty() {
            problems.push(format!(
                "round {round}: {not_serving:?} do not serve: {}",
                world.describe()
            ));
        }
        world.restart_exited();
    }
    let writes = writers.finish();
    let mut times = Times::default();
    for (round, killed_at) in kills {
        match time_to_next_commit(&writes, killed_at) {
            Some(time) => times.add(time),
            None => problems.push(format!("round {round}: no commit after the kill")),
        }
    }
    times.print("leader killed, next commit");
    if times.percentile(99) > Duration::from_secs(2) {
        problems.push("p99 is over 2 s".into());
    }
    println!("runs that lost their lease: {}", world.lease_exits.len());
    problems.extend(
        world
            .lease_exits
            .iter()
            .map(|exit| format!("a lease was lost: {}", exit.line)),
    );
    problems.extend(world.violations.iter().cloned());
    problems
}

/// Restarts exited members, and gives the leader time to establish itself.
fn settle(world: &mut World) {
    world.restart_exited();
    std::thread::sleep(Duration::from_millis(500));
}

/// Transfers leadership `rounds` times. Returns the violations.
pub fn hand_over(
    members: usize,
    rounds: usize,
    mode: NetworkMode,
    launcher: Launcher,
) -> Vec<String> {
    let directory = Directory::new("hand-over");
    let mut world = start_cluster(members, mode, launcher, &directory.0);
    let writers = Writers::start(&world, 0);
    let (mut calls, mut pauses) = (Times::default(), Times::default());
    let (mut problems, mut spans) = (Vec::new(), Vec::new());
    std::thread::sleep(Duration::from_secs(1));
    for round in 1..=rounds {
        let Some(leader) = world.await_leader(SERVE_TIMEOUT) else {
            problems.push(format!("round {round}: nobody leads: {}", world.describe()));
            break;
        };
        let began = Instant::now();
        let answer = client::ask(
            world.net.client_address(leader),
            "hand-over",
            ANSWER_TIMEOUT,
        );
        match answer {
            Ok(answer) if answer.starts_with("handed-over ") => calls.add(began.elapsed()),
            other => problems.push(format!("round {round}: {other:?}")),
        }
        std::thread::sleep(Duration::from_millis(700));
        spans.push((began, Instant::now()));
        world.restart_exited();
    }
    let writes = writers.finish();
    spans
        .iter()
        .for_each(|(from, to)| pauses.add(longest_pause(&writes, *from, *to)));
    calls.print("hand-over, the call");
    pauses.print("hand-over, longest time between two commits around it");
    if calls.percentile(99) > Duration::from_millis(200) {
        problems.push("p99 of the calls is over 200 ms".into());
    }
    problems.extend(world.lease_exits.iter().map(|exit| exit.line.clone()));
    problems.extend(world.violations.iter().cloned());
    problems
}

/// Kills and restarts all members at once, `rounds` times. Returns the violations.
pub fn all(members: usize, rounds: usize, mode: NetworkMode, launcher: Launcher) -> Vec<String> {
    let directory = Directory::new("all-killed");
    let mut world = start_cluster(members, mode, launcher, &directory.0);
    let (mut times, mut problems) = (Times::default(), Vec::new());
    let cluster = |world: &World, member| {
        let status = world.status(member)?;
        field(&status, "cluster").map(str::to_owned)
    };
    let first_cluster = cluster(&world, 1);
    // The highest acknowledged number of each member's writer.
    let mut highest = vec![0; world.members.len()];
    for round in 1..=rounds {
        let writers = Writers::start(&world, round as u64 * WRITES_PER_ROUND);
        std::thread::sleep(Duration::from_millis(1000 + 37 * (round as u64 % 20)));
        let numbers: Vec<usize> = world.members.keys().copied().collect();
        numbers.iter().for_each(|member| world.kill(*member));
        for (highest, number) in highest.iter_mut().zip(&writers.acknowledged) {
            // If no write was acknowledged in this round, the previous number stays.
            *highest = number.load(Ordering::Relaxed).max(*highest);
        }
        writers.finish();
        let began = Instant::now();
        numbers.iter().for_each(|member| world.start(*member));
        match first_write(&world, round) {
            Some(at) => times.add(at - began),
            None => problems.push(format!(
                "round {round}: nobody serves: {}",
                world.describe()
            )),
        }
        world.await_serving(SERVE_TIMEOUT);
        for (member, number) in numbers.iter().zip(highest.iter().copied()) {
            let read = client::ask(
                world.net.client_address(*member),
                &format!("get w{member}"),
                ANSWER_TIMEOUT,
            );
            let value = read
                .as_ref()
                .ok()
                .and_then(|line| line.rsplit(' ').next()?.parse::<u64>().ok());
            if value.unwrap_or(0) < number {
                problems.push(format!(
                    "round {round}: {number} was acknowledged at {member}, there is {read:?}"
                ));
            }
            if cluster(&world, *member) != first_cluster {
                problems.push(format!("round {round}: {member} is of another cluster"));
            }
        }
        world.restart_exited();
    }
    times.print("all killed, first commit after the start");
    problems.extend(world.violations.iter().cloned());
    problems
}

/// Writes until any member acknowledges, and returns that time.
fn first_write(world: &World, round: usize) -> Option<Instant> {
    let began = Instant::now();
    let addresses: Vec<_> = world
        .members
        .keys()
        .map(|member| world.net.client_address(*member))
        .collect();
    while began.elapsed() < SERVE_TIMEOUT {
        for address in &addresses {
            let answer = client::ask(*address, &format!("put round {round}"), ANSWER_TIMEOUT);
            if answer.is_ok_and(|answer| answer.starts_with("written ")) {
                return Some(Instant::now());
            }
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    None
}
