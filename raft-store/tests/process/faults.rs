//! Injects faults while the clients work.
//!
//! `World` holds the members, which are real daemon processes, and the links between them. Links can be cut only if
//! each member has its own network namespace (`NetworkMode::Namespaces`).

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use raft_store::random::{Random, Seeded};

use super::cell::NetworkMode;
use super::scale;
use super::world::World;

/// The timeout for a restart, and for all members to serve again.
const RESTART_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// SIGKILL of one member.
    Kill,
    KillLeader,
    /// SIGKILL of a majority.
    KillMajority,
    KillAll,
    /// SIGSTOP of one member.
    Stop,
    StopLeader,
    /// A partition into two groups, one of which may be a majority.
    Halves,
    IsolateLeader,
    /// The leader sends but does not receive.
    DeafLeader,
    /// The leader receives but does not send.
    MuteLeader,
    /// Two members cannot reach each other, but both reach the others.
    Partial,
    /// A third of the packets to one member are lost.
    Loss,
    /// One member is disconnected and reconnected several times per second.
    Flap,
    /// One member's wall clock is set up to two weeks ahead or back, and stays wrong.
    StepClock,
    /// SIGTERM and restart of each member in turn.
    RollingRestart,
    /// A new member joins with an empty disk.
    Join,
    /// One member is removed permanently.
    Remove,
}

const PROCESS_FAULTS: &[Fault] = &[
    Fault::Kill,
    Fault::KillLeader,
    Fault::KillMajority,
    Fault::KillAll,
    Fault::Stop,
    Fault::StopLeader,
    Fault::StepClock,
];
const MEMBERSHIP_FAULTS: &[Fault] = &[Fault::RollingRestart, Fault::Join, Fault::Remove];
/// Two weeks, so that any two clocks differ by less than thirty days.
const STEP_SECONDS: u64 = 14 * 24 * 3600;
/// The largest cluster size. `MIN_MEMBERS_FOR_REMOVAL` is the smallest size from which a member is removed.
const MAX_MEMBERS: usize = 7;
const MIN_MEMBERS_FOR_REMOVAL: usize = 4;
const LINK_FAULTS: &[Fault] = &[
    Fault::Halves,
    Fault::IsolateLeader,
    Fault::DeafLeader,
    Fault::MuteLeader,
    Fault::Partial,
    Fault::Loss,
    Fault::Flap,
];

/// Injects seeded faults until `end`, healing each before the next. Returns the count per kind.
pub fn run(world: &mut World, seed: u64, end: Instant) -> BTreeMap<Fault, u64> {
    let random = Seeded::new(seed, "faults");
    let mut counts = BTreeMap::new();
    while Instant::now() + Duration::from_secs(8) < end {
        supervise_for(world, Duration::from_millis(1500 + random.below(3500)));
        let fault = draw(world, &random);
        let duration = Duration::from_millis(500 + random.below(random.below(9000) + 1));
        let duration = duration.min(end.saturating_duration_since(Instant::now()));
        eprintln!(
            "{:>7.1} s  {fault:?} for {:.1} s",
            world.began.elapsed().as_secs_f64(),
            duration.as_secs_f64()
        );
        inject(world, fault, &random, duration);
        world.heal();
        *counts.entry(fault).or_default() += 1;
    }
    supervise_for(world, end.saturating_duration_since(Instant::now()));
    counts
}

/// Waits, and restarts members that exit in the meantime.
pub fn supervise_for(world: &mut World, time: Duration) {
    let end = Instant::now() + time;
    while Instant::now() < end {
        world.restart_exited();
        let left = end.saturating_duration_since(Instant::now());
        std::thread::sleep(left.min(Duration::from_millis(300)));
    }
}

fn draw(world: &World, random: &Seeded) -> Fault {
    let members = world.members.len();
    let links = world.net.mode() == NetworkMode::Namespaces && members > 1;
    let kinds = match random.below(10) {
        0..5 if links => LINK_FAULTS,
        5..7 if members > 1 => MEMBERSHIP_FAULTS,
        _ => PROCESS_FAULTS,
    };
    match kinds[random.below(kinds.len() as u64) as usize] {
        Fault::Join if members >= MAX_MEMBERS => Fault::Remove,
        Fault::Remove if members < MIN_MEMBERS_FOR_REMOVAL => Fault::Join,
        fault => fault,
    }
}

fn inject(world: &mut World, fault: Fault, random: &Seeded, duration: Duration) {
    let mut members: Vec<usize> = world.members.keys().copied().collect();
    // Shuffle the members.
    for at in (1..members.len()).rev() {
        members.swap(at, random.below(at as u64 + 1) as usize);
    }
    let leader = world.leader().unwrap_or(members[0]);
    let others = |of: usize| members.iter().copied().filter(move |member| *member != of);
    match fault {
        Fault::Kill => world.kill(members[0]),
        Fault::KillLeader => world.kill(leader),
        Fault::KillMajority => members[..members.len() / 2 + 1]
            .iter()
            .for_each(|member| world.kill(*member)),
        Fault::KillAll => members.iter().for_each(|member| world.kill(*member)),
        Fault::Stop => world.stop(members[0]),
        Fault::StopLeader => world.stop(leader),
        Fault::Halves => {
            let (one, other) = members.split_at(members.len() / 2);
            let links = one
                .iter()
                .flat_map(|a| other.iter().flat_map(|b| [(*a, *b), (*b, *a)]));
            world.cut(links.collect::<Vec<_>>());
        }
        Fault::IsolateLeader => world.cut(others(leader).flat_map(|b| [(leader, b), (b, leader)])),
        Fault::DeafLeader => world.cut(others(leader).map(|from| (from, leader))),
        Fault::MuteLeader => world.cut(others(leader).map(|to| (leader, to))),
        Fault::Partial => world.cut([(members[0], members[1]), (members[1], members[0])]),
        Fault::Loss => world.set_packet_loss(members[0], 33),
        Fault::Flap => return flap(world, members[0], duration, random),
        // Even at the largest clock difference, members accept each other's certificates.
        Fault::StepClock => {
            let seconds = random.below(2 * STEP_SECONDS) as i64 - STEP_SECONDS as i64;
            world.step_clock(members[0], seconds);
        }
        Fault::RollingRestart => return members.iter().for_each(|member| restart(world, *member)),
        Fault::Join => {
            let number = world.highest_number + 1;
            world.add(number);
            world.start(number);
        }
        Fault::Remove => {
            if let Some(wrong) = scale::remove(world, members[0]) {
                world.violations.push(wrong);
            }
        }
    }
    supervise_for(world, duration);
}

/// Restarts a member and waits until it serves again, as a rolling upgrade does.
fn restart(world: &mut World, member: usize) {
    world.terminate(member, RESTART_TIMEOUT);
    world.start(member);
    if !world.supervise_until_serving(RESTART_TIMEOUT).is_empty() {
        world
            .violations
            .push(format!("after a restart of {member}: {}", world.describe()));
    }
}

fn flap(world: &mut World, member: usize, duration: Duration, random: &Seeded) {
    let end = Instant::now() + duration;
    let others: Vec<usize> = world
        .members
        .keys()
        .copied()
        .filter(|other| *other != member)
        .collect();
    while Instant::now() < end {
        world.cut(
            others
                .iter()
                .flat_map(|other| [(member, *other), (*other, member)]),
        );
        std::thread::sleep(Duration::from_millis(random.below(400)));
        world.heal_links();
        // Restart members that have lost their lease, as a supervisor would.
        world.restart_exited();
        std::thread::sleep(Duration::from_millis(random.below(400)));
    }
}
