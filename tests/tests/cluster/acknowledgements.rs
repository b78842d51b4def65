//! The answer to `<r/>` waits for the sender's messages, but not for a stalled database. Receipts, and the answers for chat
//! states, wait for the server's next tick.
//!
//! With `<r/>` (XEP-0198), a client asks how many of its stanzas the server has handled. The answer is `<a h='count'/>`. A
//! *tick* comes every 80 ms under light load. The server delays work that is not urgent until then, to do it in one batch.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eider_tests::harness::Cluster;
use eider_tests::scripts::client::{Client, SM};
use eider_tests::scripts::run::PASSWORD;
use sqlx::{Connection, Executor, PgConnection};

use super::log_in;

/// Waits for the server's next `<a/>`, and checks that its count is `h`.
async fn acknowledges(client: &mut Client, h: &str) -> Result<()> {
    let answer = client.until(|node| node.is("a", SM)).await?;
    ensure!(answer.attr("h") == Some(h), "{answer} instead of {h}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_request_is_answered_while_a_commit_is_stalled() -> Result<()> {
    let cluster = Cluster::start(1, "")?;
    let (server, users) = (&cluster.members[0], ["anna", "bert"].map(str::to_owned));
    server.add_accounts(&users, PASSWORD).await?;
    let mut anna = log_in(server, "anna", PASSWORD).await?;
    anna.enable_sm(true, true).await?;
    let mut database = PgConnection::connect(&cluster.dsn).await?;
    database
        .execute("BEGIN; LOCK TABLE archive IN SHARE MODE")
        .await?;

    let message = "<message type='chat' to='bert@localhost'><body>hi</body></message>";
    let (requests, sent_at) = (format!("<r xmlns='{SM}'/>").repeat(2), Instant::now());
    anna.send(format!("{message}{requests}").as_bytes()).await?;
    acknowledges(&mut anna, "0").await?;
    acknowledges(&mut anna, "0").await?;
    // The second request forces the answer to the first, and then waits for the server's timeout of 250 ms.
    let waited = sent_at.elapsed();
    ensure!(
        waited >= Duration::from_millis(250),
        "the last request waited only {waited:?} for the commit"
    );

    database.execute("COMMIT").await?;
    acknowledges(&mut anna, "1").await
}

/// A server holds back the third such stanza in quick succession. Each round of three thus passes a tick on any machine.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn receipts_and_the_answers_for_chat_states_wait_for_a_tick_or_the_end() -> Result<()> {
    const ROUNDS: u32 = 12;
    const TICK: Duration = Duration::from_millis(80);
    let cluster = Cluster::start(1, "")?;
    let (server, users) = (&cluster.members[0], ["anna", "bert"].map(str::to_owned));
    server.add_accounts(&users, PASSWORD).await?;
    let mut bert = log_in(server, "bert", PASSWORD).await?;
    for payload in [
        "<received xmlns='urn:xmpp:receipts' id='1'/>",
        "<composing xmlns='http://jabber.org/protocol/chatstates'/>",
    ] {
        let mut anna = log_in(server, "anna", PASSWORD).await?;
        anna.enable_sm(true, true).await?;
        let began = Instant::now();
        for number in 1..=3 * ROUNDS {
            let end = if number == 3 * ROUNDS {
                "</stream:stream>"
            } else {
                ""
            };
            let start = format!("<message type='chat' to='bert@localhost/phone' id='{number}'>");
            let all = format!("{start}{payload}</message><r xmlns='{SM}'/>{end}");
            anna.send(all.as_bytes()).await?;
            let number = number.to_string();
            anna.until(|node| node.attr("h") == Some(&number)).await?;
            bert.until(|node| node.attr("id") == Some(&number)).await?;
        }
        // Each round takes about one tick. Requiring half of that leaves a margin.
        let took = began.elapsed();
        ensure!(took >= TICK * ROUNDS / 2, "{payload} took only {took:?}");
    }
    Ok(())
}
