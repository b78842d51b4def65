//! Tests the server's database maintenance by inspecting the database.
//!
//! An account's watermark is stored in `archive_owner.acked_up_to`, and `acked_above` encodes the received ranges above it.
//!
//! Some tests use the language of the protocol scripts. The runner appends the script's number to each account name, so `romeo`
//! is `romeo-0` in the database.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::Client;
use eider_tests::scripts::xml::{CLIENT, Node};
use eider_tests::scripts::{parse, run};
use rusqlite::Connection;

/// A generous timeout for each wait.
const TIMEOUT: Duration = Duration::from_secs(20);

fn database(server: &Server) -> Result<Connection> {
    let file = Connection::open(server.directory.join("data/eider.sqlite"))?;
    file.busy_timeout(TIMEOUT)?;
    Ok(file)
}

/// Waits until the number that `sql` reads is `wanted`.
fn until(file: &Connection, sql: &str, wanted: i64) -> Result<()> {
    let began = Instant::now();
    loop {
        let is: i64 = file.query_row(sql, [], |row| row.get(0))?;
        if is == wanted {
            return Ok(());
        }
        ensure!(began.elapsed() < TIMEOUT, "{sql}: {is}, not {wanted}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Runs the protocol scripts in a text.
async fn play(server: &Server, text: &str) -> Result<()> {
    for script in parse::parse("upkeep", text)? {
        run::run(&script, server, 0).await?;
    }
    Ok(())
}

/// Nobody acknowledges the three rows that romeo has sent. His second login searches his archive for undelivered messages, finds
/// none, and must move the watermark past those rows.
#[tokio::test]
async fn the_watermark_moves_past_what_was_sent() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    play(
        &server,
        "account juliet
romeo/orchard logs in
romeo/orchard sends
    <message type='chat' to='{juliet}' id='m1'><body>one</body></message>
    <message type='chat' to='{juliet}' id='m2'><body>two</body></message>
    <message type='chat' to='{juliet}' id='m3'><body>three</body></message>
romeo/orchard gets nothing
romeo/orchard closes
romeo/orchard logs in
romeo/orchard gets nothing
romeo/orchard closes
",
    )
    .await?;
    let file = database(&server)?;
    let acked = "SELECT o.acked_up_to FROM archive_owner o JOIN account a ON a.id = o.owner
                 WHERE a.localpart = 'romeo-0'";
    until(&file, acked, 3)
}

/// Maintenance after a start reduces each archive to the quota of one message. It must do so for romeo, although juliet's
/// watermark cannot be decoded.
#[tokio::test]
async fn an_account_that_cannot_be_cleaned_keeps_no_other_from_it() -> Result<()> {
    let server = Server::start(Kind::Eider, "archive.quota_messages = 1")?;
    play(
        &server,
        "account juliet
romeo/orchard logs in
juliet/balcony logs in
romeo/orchard sends
    <message type='chat' to='{juliet}' id='m1'><body>one</body></message>
    <message type='chat' to='{juliet}' id='m2'><body>two</body></message>
    <message type='chat' to='{juliet}' id='m3'><body>three</body></message>
juliet/balcony gets
    <message id='m1'>...</message>
    <message id='m2'>...</message>
    <message id='m3'>...</message>
romeo/orchard closes
juliet/balcony closes
",
    )
    .await?;
    server.terminate()?;
    let file = database(&server)?;
    let rows = "SELECT count(*) FROM archive r JOIN account a ON a.id = r.owner WHERE a.localpart = 'romeo-0'";
    until(&file, rows, 3)?;
    let damaged = file
        .execute(
            "UPDATE archive_owner SET acked_above = x'ffff' WHERE owner =
             (SELECT id FROM account WHERE localpart = 'juliet-0')",
            [],
        )
        .context("damages what is known of juliet")?;
    ensure!(damaged == 1);
    server.run()?;
    until(&file, rows, 1)
}

/// Waits until the server says that it is ready, or that it is not.
async fn until_ready(server: &Server, wanted: bool) -> Result<()> {
    let began = Instant::now();
    while server.fetch("/readyz").await?.contains(" 200 ") != wanted {
        ensure!(began.elapsed() < TIMEOUT, "not: ready {wanted}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// A server whose commits fail reports that it is not ready, and recovers without a new message, as soon as the test write of its
/// health check succeeds. The second round shows that it also notices a later failure.
#[tokio::test]
async fn a_database_that_takes_nothing_more_is_seen_each_time() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let message = "account juliet
romeo/orchard logs in
romeo/orchard sends
    <message type='chat' to='{juliet}' id='m1'><body>one</body></message>
";
    let file = database(&server)?;
    for round in 0..2 {
        // Simulate a full disk: reads succeed, and writes fail.
        // The triggers cover messages, watermarks, and the health check's test write to `meta`.
        file.execute_batch(
            "CREATE TRIGGER full_a AFTER INSERT ON archive BEGIN SELECT RAISE(ABORT, 'full'); END;
             CREATE TRIGGER full_b AFTER INSERT ON meta BEGIN SELECT RAISE(ABORT, 'full'); END;
             CREATE TRIGGER full_c AFTER UPDATE ON meta BEGIN SELECT RAISE(ABORT, 'full'); END;
             CREATE TRIGGER full_d AFTER UPDATE ON archive_owner BEGIN SELECT RAISE(ABORT, 'full'); END;",
        )?;
        for script in parse::parse(
            "upkeep",
            &format!("{message}romeo/orchard gets error wait resource-constraint\n"),
        )? {
            run::run(&script, &server, round).await?;
        }
        until_ready(&server, false).await?;
        // The server is still not ready two health checks later.
        tokio::time::sleep(Duration::from_secs(3)).await;
        until_ready(&server, false).await?;
        for trigger in ["full_a", "full_b", "full_c", "full_d"] {
            file.execute_batch(&format!("DROP TRIGGER {trigger}"))?;
        }
        until_ready(&server, true).await?;
    }
    Ok(())
}

async fn login(server: &Server, user: &str) -> Result<Client> {
    let mut client = Client::connect(server, user, false).await?;
    client.open().await?;
    client.start_tls().await?;
    client.authenticate("pencil").await?;
    client.bind("phone").await?;
    client.send(b"<presence/>").await?;
    client.barrier().await?;
    Ok(client)
}

/// The bodies of the messages that have come.
fn bodies(client: &mut Client) -> Vec<String> {
    let came = client.queue.drain(..);
    let messages = came.filter(|node| node.name == "message");
    let body = |message: Node| message.child("body", CLIENT).map(Node::text);
    messages.filter_map(body).collect()
}

/// Each archive row also stores its owner's watermark. The row of "two" therefore records that bert has received "one", which
/// must not be delivered again. The crash may lose the receipt of "two", so that message is allowed to come twice.
#[tokio::test]
async fn what_was_taken_before_the_last_message_does_not_come_again_after_a_crash() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, "pencil").await?;
    let (mut anna, mut bert) = (login(&server, "anna").await?, login(&server, "bert").await?);
    for body in ["one", "two"] {
        let to = format!("bert@{}", server.domain);
        let message = format!("<message type='chat' to='{to}'><body>{body}</body></message>");
        anna.send(message.as_bytes()).await?;
        anna.barrier().await?;
        bert.barrier().await?;
        ensure!(bodies(&mut bert) == [body]);
    }
    server.kill();
    server.run()?;
    let mut bert = login(&server, "bert").await?;
    bert.barrier().await?;
    ensure!(!bodies(&mut bert).contains(&"one".to_owned()));
    Ok(())
}
