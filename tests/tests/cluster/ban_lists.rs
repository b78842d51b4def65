//! A member that starts gets the current ban lists from the keeper, even if their stored copies are behind.
//!
//! `Cluster::await_keeper` returns the keeper's index.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use aws_lc_rs::digest::{SHA256, digest};
use eider_tests::harness::{Cluster, archives, feed};
use eider_tests::scripts::client::{Client, TIMEOUT};
use eider_tests::scripts::run::PASSWORD;
use eider_xmpp::payload::vcard::hex;
use tokio::task::block_in_place;

use super::command;

const CONFIG: &str =
    "hosts = [{ name = 'localhost', rooms = { ban_lists = ['pubsub.localhost/bans'] } }]";
const STORED_COPY: &str = "FROM meta WHERE key LIKE 'ban_list %'";
/// Enough rooms that each member has some.
const ROOMS: usize = 40;

async fn until_all_rooms_refuse(client: &mut Client) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    for room in 0..ROOMS {
        let iq = format!(
            "<iq type='get' id='info' to='r{room}@conference.localhost'>\
             <query xmlns='http://jabber.org/protocol/disco#info'/></iq>"
        );
        loop {
            client.send(iq.as_bytes()).await?;
            let answer = client.until(|node| node.attr("id") == Some("info")).await?;
            if answer.summary().ends_with("forbidden") {
                break;
            }
            ensure!(Instant::now() < deadline, "room {room} answers {answer}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_member_gets_entries_that_are_not_stored() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    block_in_place(|| {
        cluster
            .wait_until_fault_tolerant()
            .and_then(|()| cluster.await_balanced())
    })?;
    let at = block_in_place(|| cluster.await_keeper())?;
    let keeper = &cluster.members[at];
    keeper
        .add_accounts(&["clerk", "spammer"].map(str::to_owned), PASSWORD)
        .await?;
    let mut clerk = feed::log_in(keeper, "clerk").await?;
    feed::create(&mut clerk, "bans", "headline").await?;
    let id = hex(digest(&SHA256, b"spammer@localhost").as_ref());
    feed::publish(&mut clerk, "bans", &id, "spam").await?;
    for member in &cluster.members {
        member.change_config(CONFIG)?;
        command(member, "reload", "").await?;
    }
    let mut spammer = feed::log_in(keeper, "spammer").await?;
    until_all_rooms_refuse(&mut spammer).await?;

    let database = format!("eider_{}", cluster.port);
    archives::until(
        &cluster.database,
        &database,
        &format!("EXISTS (SELECT {STORED_COPY})"),
    )
    .await?;
    let other = &cluster.members[cluster.other_than(at)];
    block_in_place(|| {
        other.terminate()?;
        cluster
            .database
            .sql(&database, &format!("DELETE {STORED_COPY}"))?;
        other.run()?;
        cluster.await_balanced()
    })?;
    until_all_rooms_refuse(&mut spammer).await
}
