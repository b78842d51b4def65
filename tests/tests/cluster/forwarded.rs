//! A forwarded client without stream management gets each message once: its home learns from another member what was written.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eider_base::metrics::Values;
use eider_tests::harness::{Cluster, Server};
use eider_tests::scripts::client::TIMEOUT;
use eider_tests::scripts::run::PASSWORD;
use tokio::task::block_in_place;

use super::homes::{expect_chats, send_chats, users_at};
use super::log_in;

/// Without stream management, only the member that has the socket knows whether a message has been written.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_stays_owed_if_the_member_with_the_socket_never_writes_it() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    let home = cluster.await_keeper()?;
    let users = users_at(&cluster, home, 2).await?;
    let (home, door) = (
        &cluster.members[home],
        &cluster.members[cluster.other_than(home)],
    );
    home.add_accounts(&users, PASSWORD).await?;
    let mut sender = log_in(home, &users[0], PASSWORD).await?;
    let mut forwarded = log_in(door, &users[1], PASSWORD).await?;
    forwarded.send(b"<presence/>").await?;
    forwarded.barrier().await?;
    door.freeze(true)?;
    send_chats(&mut sender, &format!("{}@localhost", users[1]), 0..1, "hi").await?;
    block_in_place(|| door.kill());
    let mut back = log_in(home, &users[1], PASSWORD).await?;
    back.send(b"<presence/>").await?;
    expect_chats(&mut back, 0..1).await
}

async fn until_one_session(server: &Server) -> Result<()> {
    let began = Instant::now();
    while Values::parse(None, &server.metrics().await?).get("eider_sessions", &[]) != Some(1.0) {
        ensure!(began.elapsed() < TIMEOUT, "the session has not ended");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

/// The end of the stream can reach the home together with the confirmation that the message was written.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_is_not_repeated_if_the_client_leaves_right_after_it() -> Result<()> {
    let cluster = Cluster::start(2, "")?;
    let (home, door) = (&cluster.members[0], &cluster.members[1]);
    let users = users_at(&cluster, 0, 2).await?;
    home.add_accounts(&users, PASSWORD).await?;
    let mut sender = log_in(home, &users[0], PASSWORD).await?;
    let recipient = format!("{}@localhost", users[1]);
    for id in 0..30 {
        until_one_session(home).await?;
        let mut forwarded = log_in(door, &users[1], PASSWORD).await?;
        send_chats(&mut sender, &recipient, id..id + 1, "hi").await?;
        forwarded.send(b"<presence/>").await?;
        let message = forwarded.until(|node| node.name == "message").await?;
        match id % 2 {
            0 => forwarded.close().await?,
            _ => forwarded.cut(),
        }
        let is_new = message.attr("id") == Some(&id.to_string());
        ensure!(is_new, "got {message} instead of message {id}");
    }
    Ok(())
}
