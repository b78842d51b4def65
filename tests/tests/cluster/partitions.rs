//! Two members that cannot reach each other, while both reach the leader.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Cluster, network, require_root};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;
use serde_json::Value;
use tokio::task::block_in_place;

use super::homes::{until_cut, users_at};
use super::{command, log_in};

/// Generous, for loaded machines. `loss --partitions` checks the 30 s in which service must return.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Polls the status at one member until `holds` is true of its list of members.
async fn until(cluster: &Cluster, at: usize, holds: impl Fn(&[Value]) -> bool) -> Result<()> {
    let began = Instant::now();
    loop {
        let status = cluster.status(at).await?;
        if holds(status["members"].as_array().context("no members")?) {
            return Ok(());
        }
        ensure!(began.elapsed() < TIMEOUT, "{status}");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

pub async fn leader(cluster: &Cluster) -> Result<usize> {
    let began = Instant::now();
    loop {
        for member in 0..cluster.members.len() {
            let status = cluster.status(member).await?;
            if status["leader"] == status["member"] {
                return Ok(member);
            }
        }
        ensure!(began.elapsed() < TIMEOUT, "no member leads");
    }
}

#[test]
fn users_write_across_a_broken_link_and_stay_connected_as_root() -> Result<()> {
    require_root("a network namespace")?;
    network::enter()?;
    tokio::runtime::Runtime::new()?.block_on(async {
        let cluster = Cluster::start_on_own_hosts(3, "")?;
        block_in_place(|| cluster.wait_until_fault_tolerant())?;
        let network = cluster.network.as_ref().context("no network")?;
        let leader = leader(&cluster).await?;
        let sides = [1, 2].map(|step| (leader + step) % 3);
        let mut users = Vec::new();
        for side in sides {
            users.extend(users_at(&cluster, side, 1).await?);
        }
        let bridge = &cluster.members[leader];
        bridge.add_accounts(&users, PASSWORD).await?;
        let mut clients = Vec::new();
        for user in &users {
            clients.push(log_in(bridge, user, PASSWORD).await?);
        }

        let [one, other] = sides.map(|side| &cluster.members[side]);
        let phone = (users[1].as_str(), PASSWORD);
        let mut forwarded = Client::log_in(Transport::Starttls, one, phone, "forwarded").await?;
        forwarded.enable_sm(true, true).await?;
        network.cut(&[(one.address, other.address), (other.address, one.address)])?;
        for (client, to) in clients.iter_mut().zip(users.iter().rev()) {
            let message = format!(
                "<message type='chat' id='across' to='{to}@localhost/phone'><body>hi</body></message>"
            );
            client.send(message.as_bytes()).await?;
        }
        // Its home is alive, so this client is better off at another member.
        until_cut(&mut forwarded).await?;
        until(&cluster, leader, |all| {
            all.iter().any(|one| one["slots"] == eider_base::slots::SLOTS)
        })
        .await?;
        for client in &mut clients {
            let message = client.until(|node| node.name == "message").await?;
            ensure!(message.attr("type") == Some("chat"), "{message}");
        }
        let shown = command(bridge, "cluster status", "").await?;
        let shows_link = shown.contains("cannot reach each other");
        ensure!(shows_link && !shown.contains("nothing to do"), "{shown}");

        network.cut(&[])?;
        until(&cluster, leader, |all| {
            all.iter().all(|one| one["slots"].as_u64() > Some(0))
        })
        .await?;
        ensure!(one.restart_exits() + other.restart_exits() == 0);
        Ok(())
    })
}
