//! Shared groups: the cost of creating one against one of a tenth of its size, and the morning on which all its members log in.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep, timeout};

use super::{Run, failed};
use crate::harness;
use crate::load::client::Features;
use crate::load::report::Row;
use crate::load::scanner::contains;
use crate::load::server::{HOST, Kind, Plan, ROOMS, Rosters, Server};

/// Ends the name of the row that compares the two sizes.
const RATIO: &str = "CPU against a group of a tenth";

const TIME_LIMIT: Duration = Duration::from_secs(3_600);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    for kind in run.options.kinds() {
        if !matches!(kind, Kind::Eider | Kind::Ejabberd) {
            continue;
        }
        let outcome = timeout(TIME_LIMIT, add_rows(run, kind))
            .await
            .context("not done within an hour");
        if let Err(error) | Ok(Err(error)) = outcome {
            failed("shared group", kind.name(), &error);
        }
    }
    Ok(())
}

async fn add_rows(run: &mut Run<'_>, kind: Kind) -> Result<()> {
    let size = run.options.group_members;
    let plan = Plan {
        rosters: Rosters::Shared,
        ..Plan::accounts(size)
    };
    let server = Server::start(kind, run.site, &plan).await?;
    if kind == Kind::Eider {
        let small = Server::start(kind, run.site, &Plan::accounts(size / 10)).await?;
        let tenth = create(run, &small, size / 10).await?;
        let full = create(run, &server, size).await?;
        let row = Row::new(format!("create a group of {size}: {RATIO}"), "eider");
        run.report.add(row.value(full / tenth, "times"));
    }
    let (before, begun) = (server.cpu().server, Instant::now());
    log_in_all(&server, size).await?;
    let cpu = server.cpu().server.saturating_sub(before).as_secs_f64();
    let note = format!("{cpu:.1} s of CPU; {} MiB", server.resident_kib() / 1024);
    let row = Row::new(format!("a group of {size} logs in"), kind.name());
    run.report
        .add(row.value(begun.elapsed().as_secs_f64(), "s").note(note));
    Ok(())
}

/// Creates a group with a room, waits until every member has it, and returns the seconds of CPU time.
async fn create(run: &mut Run<'_>, server: &Server, size: u32) -> Result<f64> {
    let clients = server.clients();
    let members = Vec::from_iter((0..size).map(|index| clients.jid(index))).join(" ");
    let (before, begun) = (server.cpu().server, Instant::now());
    let mut arguments = format!("add staff@{HOST} {members} --room staff@{ROOMS}");
    while pending(run, server, &arguments)? > 0 {
        arguments = "list".to_owned();
        sleep(POLL_INTERVAL).await;
    }
    let cpu = server.cpu().server.saturating_sub(before).as_secs_f64();
    let row = Row::new(format!("create a group of {size}"), "eider");
    let row = row.value(begun.elapsed().as_secs_f64(), "s");
    run.report.add(row.note(format!("{cpu:.2} s of CPU")));
    Ok(cpu)
}

/// Runs `eider group`, and returns the number of members that have yet to get the change.
fn pending(run: &Run<'_>, server: &Server, arguments: &str) -> Result<u64> {
    let mut command = harness::isolated(&run.site.eider);
    command
        .arg("--config")
        .arg(server.directory().join("eider.toml"));
    let output = command
        .args(["--json", "group"])
        .args(arguments.split(' '))
        .output()?;
    let problem = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "eider group: {problem}");
    let group: serde_json::Value = serde_json::from_slice(&output.stdout)?;
    group["pending"].as_u64().context("no group was printed")
}

/// Everybody logs in, reads the roster and sends presence. It ends when a last presence has reached them all.
async fn log_in_all(server: &Server, size: u32) -> Result<()> {
    let clients = server.clients();
    let mut all = clients
        .login_all(0..size, 16, Features::ALL, TIME_LIMIT)
        .await?;
    let ping = format!("<iq type='get' id='p' to='{HOST}'><ping xmlns='urn:xmpp:ping'/></iq>");
    try_join_all(all.iter_mut().map(|client| client.ask(&ping))).await?;
    all[0].push_stanza("<presence><status>Good morning</status></presence>");
    let is_greeting = |stanza: &[u8]| contains(stanza, "Good morning");
    try_join_all(all.iter_mut().map(|client| client.wait_for(is_greeting))).await?;
    Ok(())
}
