//! Fault points: named places in the handling of a message or a room at which the server or a
//! member kills itself.
//!
//! A *trigger* is the value of `EIDER_KILL_AT`: with `committed:3`, the process kills itself the third time it reaches
//! `committed`. An empty trigger disables this.

use std::time::Duration;

use anyhow::{Context, Result};
use raft_store::random::{Random as _, Seeded};
use tokio::task::block_in_place;
use tokio::time::Instant;

use super::crowd::Crowd;
use super::rooms::ROOMS;
use crate::harness::{self, Cluster};
use crate::load::server::Server;

/// The points of `eider::fault::Point` that a local chat message passes.
pub const ALL: [&str; 7] = [
    "queued",
    "committed",
    "routed",
    "written",
    "acknowledgement-read",
    "debt-cleared",
    "acknowledgement-sent",
];
/// The fault points in rooms: a stanza has reached only some occupants, a change is stored but not announced, a room is loaded.
pub const OF_ROOMS: [&str; 3] = ["room-half-told", "room-changed", ROOM_LOADED];
/// The fault points that a message to a remote server passes.
pub const OF_OUTBOX: [&str; 5] = [
    "committed",
    "outbox-handed-over",
    "outbox-written",
    "outbox-confirmed",
    "outbox-cleared",
];
/// Reached when a room is loaded, after a start or a failover.
const ROOM_LOADED: &str = "room-loaded";

/// The timeout for reaching a fault point.
const HIT_TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// If no member reaches [`ROOM_LOADED`] within this time, one is restarted so that it loads its rooms
/// again. The time grows until a kill occurs, because a slow cluster may still be starting.
const RESTART_AFTER: Duration = Duration::from_secs(4);

/// The most times that a point is reached, including the kill. Some are reached for every message, others rarely.
fn times_max(point: &str) -> u64 {
    match point {
        "acknowledgement-read" | "debt-cleared" => 40,
        "room-changed" => 20,
        "outbox-cleared" => 3,
        "written" | "room-half-told" => 500,
        ROOM_LOADED => ROOMS.into(),
        _ => 150,
    }
}

/// The fault point and count for run number `run`. Every second run is killed just after clients have reconnected and resent
/// their messages.
fn trigger(point: &str, run: u32, random: &Seeded) -> String {
    let times_max = match run % 2 {
        0 => times_max(point),
        _ => times_max(point).min(8),
    };
    format!("{point}:{}", 1 + random.below(times_max))
}

/// Makes the server kill itself `hits` times, restarting it each time. Returns the number of kills.
pub async fn hit(server: &mut Server, point: &str, hits: u32, random: &Seeded) -> Result<u32> {
    let mut killed = 0;
    for run in 0..hits {
        server.kill();
        let trigger = trigger(point, run, random);
        let started = match point == ROOM_LOADED && run % 2 == 1 {
            true => restart_gracefully(server, &trigger, random).await,
            false => start(server, &trigger).await,
        };
        if let Err(error) = started {
            // A point may be reached before this program has seen the server answer.
            if error.root_cause().to_string().contains("signal: 9") {
                killed += 1;
                continue;
            }
            return Err(error.context("starting again after a kill"));
        }
        let began = Instant::now();
        while !server.has_ended() && began.elapsed() < HIT_TIMEOUT {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        killed += u32::from(server.has_ended());
    }
    server.kill();
    start(server, "").await?;
    Ok(report_missed_kills(point, killed, hits))
}

/// Prints the point if it caused too few kills, and returns `killed`. That fails the run, but the
/// result table does not show which point it was.
fn report_missed_kills(point: &str, killed: u32, hits: u32) -> u32 {
    if killed < hits {
        println!("    {point}: {killed} of {hits} kills came in time");
    }
    killed
}

async fn start(server: &mut Server, trigger: &str) -> Result<()> {
    server.environment("EIDER_KILL_AT", trigger);
    server.launch().await
}

/// Restarts with the fault point after a graceful shutdown, so that occupants keep their sessions.
async fn restart_gracefully(server: &mut Server, trigger: &str, random: &Seeded) -> Result<()> {
    start(server, "").await?;
    tokio::time::sleep(Duration::from_millis(300 + random.below(1_200))).await;
    server.environment("EIDER_KILL_AT", trigger);
    server.restart().await.map(drop)
}

/// Makes members kill themselves repeatedly, restarting them each time. Returns the number of kills.
pub fn hit_members(
    cluster: &Cluster,
    crowd: &Crowd,
    point: &str,
    hits: u32,
    random: &Seeded,
) -> Result<u32> {
    let outcome = || {
        let kills = count_kills(cluster, crowd, point, hits, random)?;
        start_members(cluster, |_| String::new())?;
        cluster.await_keeper()?;
        crowd.note_event("all members run");
        anyhow::Ok(report_missed_kills(point, kills, hits))
    };
    block_in_place(outcome).with_context(|| format!("killing members at {point}"))
}

fn count_kills(
    cluster: &Cluster,
    crowd: &Crowd,
    point: &str,
    hits: u32,
    random: &Seeded,
) -> Result<u32> {
    // Kill at the first room, because a member may have only one. Every second start has no fault
    // point, so that loading can finish.
    let at_first_room = format!("{ROOM_LOADED}:1");
    let trigger = |run| match (point, run % 2) {
        (ROOM_LOADED, 0) => at_first_room.clone(),
        (ROOM_LOADED, _) => String::new(),
        _ => trigger(point, run, random),
    };
    start_members(cluster, trigger)?;
    let (mut in_turn, mut run) = (cluster.members.iter().cycle(), 0);
    let mut killed = 0;
    let mut last_kill = Instant::now();
    let mut serving_since = Instant::now();
    let mut restart_after = RESTART_AFTER;
    while killed < hits && last_kill.elapsed() < HIT_TIMEOUT {
        std::thread::sleep(POLL_INTERVAL);
        if point == ROOM_LOADED
            && serving_since.elapsed() > restart_after
            && let Some(member) = in_turn.next()
        {
            // Restart each member in turn: one of them will reload a room that has occupants.
            member.terminate()?;
            start_again(member, &at_first_room)?;
            serving_since = Instant::now();
            restart_after += RESTART_AFTER / 2;
        }
        for member in &cluster.members {
            if member.is_killed()? {
                crowd.note_event(&format!("{} has killed itself at {point}", member.address));
                killed += 1;
                run += 1;
                start_again(member, &trigger(run))?;
                last_kill = Instant::now();
                serving_since = Instant::now();
                restart_after = RESTART_AFTER;
            }
        }
    }
    Ok(killed)
}

/// Restarts all members, because a fault point can only be set at startup.
fn start_members(cluster: &Cluster, trigger: impl Fn(u32) -> String) -> Result<()> {
    cluster.members.iter().for_each(|member| member.kill());
    for (member, run) in cluster.members.iter().zip(0..) {
        start_again(member, &trigger(run))?;
    }
    Ok(())
}

fn start_again(member: &harness::Server, trigger: &str) -> Result<()> {
    member.kill();
    member.kill_at(trigger);
    member.begin()
}
