//! What a planned move and a clean stop cost the database.

use anyhow::{Result, ensure};
use eider_tests::harness::Cluster;
use eider_tests::scripts::run::PASSWORD;
use tokio::task::block_in_place;

use super::homes::{expect_chats, pin, send_chats, users_at};
use super::log_in;
use crate::statement_counts::StatementCounts;

/// Part of the statement that reads a page of owed messages.
const CATCH_UP: &str = "count(*) OVER () AS candidates";
/// Part of each statement that reads a roster.
const ROSTER: &str = "SELECT r.jid, r.name, r.contact_groups";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_moved_session_that_is_owed_nothing_does_not_catch_up() -> Result<()> {
    let counts = StatementCounts::start()?;
    let cluster = Cluster::start_on(counts.database.clone(), 2, "")?;
    let first = &cluster.members[0];
    let users = users_at(&cluster, 0, 2).await?;
    first.add_accounts(&users, PASSWORD).await?;
    let jid = format!("{}@localhost", users[0]);

    let mut writer = log_in(first, &users[1], PASSWORD).await?;
    send_chats(&mut writer, &jid, 0..1, "offline").await?;
    let mut reader = log_in(first, &users[0], PASSWORD).await?;
    reader.enable_sm(true, true).await?;
    reader.send(b"<presence/>").await?;
    expect_chats(&mut reader, 0..1).await?;
    ensure!(
        counts.calls(CATCH_UP)? > 0,
        "the login's catch-up is not counted"
    );
    counts.reset()?;

    for (id, home) in [(1, 1), (2, 0)] {
        // The newest row is then above the watermark, but is no debt.
        let writer_jid = format!("{}@localhost", users[1]);
        send_chats(&mut reader, &writer_jid, id..id + 1, "sent").await?;
        pin(&cluster, &jid, home).await?;
        // A live message would wait for a catch-up.
        send_chats(&mut writer, &jid, id..id + 1, "live").await?;
        expect_chats(&mut reader, id..id + 1).await?;
    }
    let pages = counts.calls(CATCH_UP)?;
    ensure!(pages == 0, "the moves have read {pages} pages");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_saves_no_session_and_empties_no_cache() -> Result<()> {
    let counts = StatementCounts::start()?;
    let cluster = Cluster::start_on(counts.database.clone(), 3, "")?;
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    let mut clients = Vec::new();
    for home in [0, 2] {
        let user = users_at(&cluster, home, 1).await?;
        cluster.members[0].add_accounts(&user, PASSWORD).await?;
        let mut client = log_in(&cluster.members[0], &user[0], PASSWORD).await?;
        client.enable_sm(true, true).await?;
        client.send(b"<presence/>").await?;
        client.barrier().await?;
        clients.push(client);
    }
    ensure!(counts.calls(ROSTER)? > 0, "no roster is counted");
    let [staying, moving] = &mut clients[..] else {
        anyhow::bail!("there are two");
    };

    counts.reset()?;
    block_in_place(|| cluster.members[2].terminate())?;
    moving.barrier().await?;
    let saves = counts.calls("INTO saved_session")?;
    ensure!(saves == 0, "{saves} statements have saved sessions");

    // The new home reads the roster of the account that has moved.
    moving.send(b"<presence/>").await?;
    moving.barrier().await?;
    block_in_place(|| cluster.await_keeper().and(cluster.await_balanced()))?;
    counts.reset()?;
    staying.send(b"<presence/>").await?;
    staying.barrier().await?;
    let reads = counts.calls(ROSTER)?;
    ensure!(reads == 0, "{reads} rosters are read again");
    Ok(())
}
