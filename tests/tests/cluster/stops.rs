//! A clean stop is never worse than a crash, and no slot moves while the database is away.

use anyhow::{Context, Result, ensure};
use eider_tests::harness::Server;
use eider_tests::scripts::client::{Client, Transport};
use rustix::process::{Pid, Signal, kill_process};
use tokio::task::block_in_place;

use super::command;
use super::following::{EDGE, HOME, bystander, forwarded, start};
use super::homes::{expect_chats, resume_session, send_chats, until_taken_over};
use crate::waiting::until;

const NO_MOVES: &str = "no slots move until the database answers again";
const SIGNALLED: &str = "send the signal again to stop immediately";

async fn until_logged(member: &Server, text: &str) -> Result<()> {
    until(text, async || Ok(member.log_of_run().contains(text))).await
}

fn send_sigterm(member: &Server) -> Result<()> {
    let id = member.process_id().context("no process")?;
    let process = Pid::from_raw(id.try_into()?).context("no process")?;
    Ok(kill_process(process, Signal::TERM)?)
}

/// Checks that a client is still connected, and gets messages.
async fn is_served(other: &mut Client, client: &mut Client) -> Result<()> {
    send_chats(other, &client.jid, 0..1, "hi").await?;
    expect_chats(client, 0..1).await
}

/// The outage keeps the drain going until the signal has arrived. A client that cannot resume survives only a planned move.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drain_outlasts_an_outage_and_the_first_signal() -> Result<()> {
    let (cluster, users) = start(1).await?;
    let mut other = bystander(&cluster).await?;
    let mut client = forwarded(&cluster, &users[0], Transport::Starttls, false).await?;
    let home = &cluster.members[HOME];

    cluster.database.pause();
    command(home, "cluster drain", "").await?;
    until_logged(home, NO_MOVES).await?;
    send_sigterm(home)?;
    until_logged(home, SIGNALLED).await?;
    cluster.database.resume();

    let code = block_in_place(|| home.await_exit())?;
    ensure!(code == Some(0), "it ended with {code:?}");
    is_served(&mut other, &mut client).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_that_runs_out_of_time_leaves_its_sessions_to_their_mirrors() -> Result<()> {
    let (cluster, users) = start(1).await?;
    let mut other = bystander(&cluster).await?;
    let mut client = forwarded(&cluster, &users[0], Transport::Starttls, true).await?;
    let home = &cluster.members[HOME];
    home.change_config("shutdown.grace_seconds = 1")?;
    command(home, "reload", "").await?;

    cluster.database.pause();
    let code = block_in_place(|| home.terminate())?;
    cluster.database.resume();
    let log = home.log_of_run();
    let is_at_limit = log.contains("the shutdown has reached its time limit");
    ensure!(code == Some(0) && is_at_limit, "{code:?}: {log}");
    is_served(&mut other, &mut client).await
}

/// A pin asks for a move like a new member, which could not start without the database.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_is_served_while_its_move_waits_and_after_a_second_signal() -> Result<()> {
    let (cluster, users) = start(1).await?;
    let mut other = bystander(&cluster).await?;
    let mut client = forwarded(&cluster, &users[0], Transport::Starttls, true).await?;
    let (home, target) = (&cluster.members[HOME], cluster.id_of(EDGE).await?);

    cluster.database.pause();
    let pin = format!("cluster pin {}@localhost {target}", users[0]);
    command(home, &pin, "").await?;
    until_logged(home, NO_MOVES).await?;
    client.barrier().await?;

    send_sigterm(home)?;
    until_logged(home, SIGNALLED).await?;
    let code = block_in_place(|| home.terminate())?;
    cluster.database.resume();
    ensure!(code == Some(1), "it ended with {code:?}");
    is_served(&mut other, &mut client).await
}

/// The first member begins to move its sessions, because the others get their signals a moment later.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sessions_outlast_a_stop_of_all_members_in_the_middle_of_a_move() -> Result<()> {
    let (cluster, users) = start(3).await?;
    let mut clients = Vec::new();
    for user in &users {
        clients.push(forwarded(&cluster, user, Transport::Starttls, true).await?);
    }

    send_sigterm(&cluster.members[HOME])?;
    until_logged(&cluster.members[HOME], SIGNALLED).await?;
    for member in &cluster.members[HOME + 1..] {
        send_sigterm(member)?;
    }
    for member in &cluster.members {
        let code = block_in_place(|| member.await_exit())?;
        ensure!(code == Some(0), "a member ended with {code:?}");
    }

    block_in_place(|| cluster.run(&[0, 1, 2]).and(cluster.await_balanced()))?;
    for (user, client) in users.iter().zip(&clients) {
        resume_session(&cluster.members[EDGE], user, client).await?;
    }
    Ok(())
}

/// A stop in the middle of a move can leave such rows. One session has a mirror when its home fails, and the other has ended.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_outdated_saved_session_is_not_resumed() -> Result<()> {
    let (cluster, users) = start(2).await?;
    let mirrored = forwarded(&cluster, &users[0], Transport::Starttls, true).await?;
    let ended = forwarded(&cluster, &users[1], Transport::Starttls, true).await?;
    let database = cluster.dsn.rsplit('/').next().context("no database")?;
    let sql = |sql| block_in_place(|| cluster.database.sql(database, sql));

    for member in &cluster.members {
        send_sigterm(member)?;
    }
    for member in &cluster.members {
        block_in_place(|| member.await_exit())?;
    }
    sql("CREATE SCHEMA aside; CREATE TABLE aside.sessions AS SELECT * FROM saved_session")?;
    ensure!(sql("SELECT count(*) FROM aside.sessions")? == "2");
    block_in_place(|| cluster.run(&[0, 1, 2]).and(cluster.await_balanced()))?;
    block_in_place(|| cluster.wait_until_fault_tolerant())?;

    let edge = &cluster.members[EDGE];
    let (mut mirrored, _) = resume_session(edge, &users[0], &mirrored).await?;
    let (mut ended, _) = resume_session(edge, &users[1], &ended).await?;
    for client in [&mut mirrored, &mut ended] {
        let ping = "<ping xmlns='urn:xmpp:ping'/>";
        client.ask("get", "ahead", ping).await?;
    }
    mirrored.cut();
    ended.close().await?;

    sql("INSERT INTO saved_session SELECT * FROM aside.sessions")?;
    cluster.members[HOME].kill();
    for user in &users {
        until_taken_over(&cluster, &format!("{user}@localhost")).await?;
    }
    resume_session(edge, &users[0], &mirrored).await?;
    let refusal = resume_session(edge, &users[1], &ended).await.err();
    let refusal = refusal.context("the ended session is resumed")?;
    ensure!(refusal.to_string().contains("<failed"), "{refusal}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_drain_command_can_wait_for_another_member_and_for_its_own() -> Result<()> {
    let (cluster, _) = start(0).await?;
    let by_id = format!("cluster drain --wait --member {}", cluster.id_of(2).await?);
    for (stopping, arguments) in [(2, by_id.as_str()), (0, "cluster drain --wait")] {
        let id = cluster.id_of(stopping).await?;
        let output = command(&cluster.members[0], arguments, "").await?;
        let log = cluster.members[stopping].log_of_run();
        ensure!(output.contains("has stopped"), "{output}");
        ensure!(log.contains(" stopped"), "{id} is still stopping: {log}");

        let code = block_in_place(|| cluster.members[stopping].await_exit())?;
        ensure!(code == Some(0), "{id} ended with {code:?}");
    }
    Ok(())
}
