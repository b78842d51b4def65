//! A host that is added through one member is served by all.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Cluster, Kind, Server};
use serde_json::json;

use super::{eider, eider_json, gets, isolation, log_in, refuses, strangers};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_host_reaches_every_member_even_one_that_was_down() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    let members: Vec<&Server> = cluster.members.iter().map(|member| &**member).collect();
    cluster.wait_until_fault_tolerant()?;
    let keeper = cluster.await_keeper()?;
    let (asked, down) = ((keeper + 1) % 3, (keeper + 2) % 3);
    let down_id = cluster.status(down).await?["member"].clone();
    members[down].terminate()?;

    let added = eider_json(members[asked], "host add shop.test max_accounts=3").await?;
    ensure!(
        added["members"].as_array().map(Vec::len) == Some(2),
        "{added}"
    );
    ensure!(added["pending_members"] == json!([down_id]), "{added}");
    cluster.run(&[down])?;
    cluster.await_balanced()?;

    // One account with its home on each member.
    let names: Vec<_> = (0..40).map(|n| format!("user{n}@shop.test")).collect();
    let mut homes: Vec<_> = cluster
        .homes_of(&names)
        .await?
        .into_iter()
        .zip(&names)
        .collect();
    homes.sort();
    homes.dedup_by(|one, other| one.0 == other.0);
    ensure!(homes.len() == 3, "{homes:?}");
    let mut clients = Vec::new();
    for (_, account) in &homes {
        eider(members[down], &format!("user add {account}")).await?;
        for (at, member) in members.iter().enumerate() {
            clients.push(log_in(member, account, &at.to_string()).await?);
        }
    }
    refuses(
        members[asked],
        "user add fourth@shop.test",
        "maximum number",
    )
    .await?;
    let findings = members[down].json_rows(&["check", "--no-dns"])?;
    ensure!(
        findings
            .iter()
            .all(|one| one["id"] != "member-configuration"),
        "{findings:#?}"
    );

    eider(members[asked], "user add bert@localhost").await?;
    let berts_home = cluster.homes_of(&["bert@localhost".to_owned()]).await?;
    let (_, apart) = homes
        .iter()
        .find(|(home, _)| *home != berts_home[0])
        .context("another home")?;
    isolation::check([members[down], members[keeper]], [apart, "bert@localhost"]).await?;
    strangers::check_invitations(&members, [apart, "bert@localhost"]).await?;

    let erased = eider_json(members[down], "host remove shop.test --erase").await?;
    ensure!(erased["pending_members"] == json!([]), "{erased}");
    for client in &mut clients {
        gets(client, "host-gone").await?;
    }
    eider(members[keeper], "host add shop.test").await?;
    let shown = eider_json(members[asked], "host show shop.test").await?;
    ensure!(shown["accounts"] == 0, "{shown}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_without_a_notification_is_found_by_polling() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?.execute_batch(
        "BEGIN;
         INSERT INTO stored_host VALUES ('broken.test', 0, CAST(x'ff' AS TEXT)), ('shop.test', 0, '{}');
         INSERT INTO meta VALUES ('hosts_version', x'01');
         COMMIT",
    )?;
    let served = async {
        while eider_json(&server, "status").await?["hosts"] != json!(["localhost", "shop.test"]) {
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        Ok(())
    };
    tokio::time::timeout(Duration::from_secs(60), served).await?
}
