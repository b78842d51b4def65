//! Kills the home of all accounts while clients are connected to every member, including the home.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use tokio::sync::watch;
use tokio::task::{JoinSet, block_in_place};

use super::storm::{await_reconnects, reconnect, stay_connected};
use super::{Run, failed};
use crate::load::client::{Clients, Features};
use crate::load::report::Row;
use crate::load::server::{Members, Plan};

const LOGIN_TIMEOUT: Duration = Duration::from_secs(300);

/// Measures the time until all clients are back, and checks that the other members survive.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    if let Err(error) = kill_home(run).await {
        failed("death", "eider", &error);
    }
    Ok(())
}

async fn kill_home(run: &mut Run<'_>) -> Result<()> {
    let count = run.options.death_clients;
    let members = Members::start(run.site, &Plan::accounts(count)).await?;
    let (_cut, is_cut) = watch::channel(false);
    let mut returning = JoinSet::new();
    let running = members.cluster.running();
    for (member, range) in Members::shares(count) {
        // A client tries its member again before it turns to the others.
        let others = running.iter().copied().filter(|other| *other != member);
        let endpoints = std::iter::once(member).chain(others);
        let endpoints: Arc<[Clients]> =
            endpoints.map(|member| members.clients_at(member)).collect();
        let connections = endpoints[0].login_all(range.clone(), 32, Features::ALL, LOGIN_TIMEOUT);
        for (index, connection) in range.zip(connections.await?) {
            let (endpoints, is_cut) = (endpoints.clone(), is_cut.clone());
            returning.spawn(async move {
                let old = stay_connected(connection, is_cut).await;
                reconnect(&endpoints, index, old).await
            });
        }
    }
    let home = &members.cluster.members[members.home];
    let exits = members.self_exits();
    block_in_place(|| home.kill());
    let (begun, cpu) = (Instant::now(), members.cpu().server);
    let reconnects = await_reconnects(returning, count, begun).await;
    let cpu = members.cpu().server.saturating_sub(cpu);
    run.report
        .add(reconnects.row("back after the death of the home", "eider", count, cpu));
    let exits = f64::from(members.self_exits() - exits);
    run.report
        .add(Row::new("others that lost their lease meanwhile", "eider").value(exits, "members"));
    Ok(())
}
