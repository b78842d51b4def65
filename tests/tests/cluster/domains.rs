//! Tests remote domains, whose homes are spread over the members and can move.
//!
//! `pin` moves a remote domain's home. The first test federates with a second Eider. In the others, the test itself plays the
//! remote server, on streams with stream management.
//!
//! A remote server resends its unacknowledged messages after a stream breaks. A member cannot know whether a new stream follows a
//! broken one on another member, so it *compares* the first messages even of a domain's first stream with those that their
//! recipient has already received. The two `comes_once` tests check the hard case, in which the first copy is not stored yet when
//! the second arrives. They lock a table to hold the first copy back.

use std::net::SocketAddr;
use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use eider_tests::federation::certificates::{Authority, Certificate};
use eider_tests::harness::{Cluster, Kind, Server, free_port};
use eider_tests::scripts::client::{Client, Received, SM, TIMEOUT};
use eider_tests::scripts::elsewhere;
use eider_tests::scripts::run::PASSWORD;
use eider_tests::scripts::xml::{Node, STREAMS};
use sqlx::{Connection, Executor, PgConnection};
use tokio::task::block_in_place;

use super::homes::{expect_chats, pin, send_chats, users_at};
use super::{command, log_in};

const REMOTE: &str = "far.example";
/// Attempts to arrange a race that must fit into one database timeout, which a busy machine may exceed.
const RACE_ATTEMPTS: usize = 5;

/// The configuration for reaching a domain at this address. The servers do not trust each other's
/// certificates.
fn federation_config(domain: &str, address: SocketAddr) -> String {
    format!(
        "[federation]\nretry_seconds = 1\nretry_max_seconds = 1\n\
         strangers_per_domain = 1000000\nstrangers_per_account = 1000000\n\
         domains = [{{ name = '{domain}', address = '{}', port = {} }}]\n\
         rules = [{{ authentication = 'unproven-dialback' }}]\n",
        address.ip(),
        address.port()
    )
}

fn s2s_address(server: &Server) -> Result<SocketAddr> {
    server.server_address().context("it takes no servers")
}

/// Logs in a new user at this member, which is also the user's home.
async fn new_user_at(cluster: &Cluster, member: usize) -> Result<Client> {
    let user = users_at(cluster, member, 1).await?;
    cluster.members[0].add_accounts(&user, PASSWORD).await?;
    log_in(&cluster.members[member], &user[0], PASSWORD).await
}

/// Two clients exchange messages until `until` completes, and each must receive all once and in
/// order. Every second message of the first client has `no-store`, and bypasses the outbox.
async fn talk(mut both: [&mut Client; 2], until: impl Future<Output = Result<()>>) -> Result<()> {
    let jids = [both[1].jid.clone(), both[0].jid.clone()];
    let (mut until, mut sent) = (Box::pin(until), 0);
    let mut finished_at = None;
    // Continue for a while, to exercise the new home.
    while finished_at.is_none_or(|at| sent < at + 20) {
        let hint = ["", "<no-store xmlns='urn:xmpp:hints'/>"][sent as usize % 2];
        for ((client, to), hint) in both.iter_mut().zip(&jids).zip([hint, ""]) {
            let message = format!(
                "<message type='chat' to='{to}' id='{sent}'><body>{}</body>{hint}</message>",
                std::time::UNIX_EPOCH.elapsed()?.as_nanos()
            );
            client.send(message.as_bytes()).await?;
        }
        sent += 1;
        let pause = Duration::from_millis(10);
        if finished_at.is_some() {
            tokio::time::sleep(pause).await;
        } else if let Ok(outcome) = tokio::time::timeout(pause, &mut until).await {
            finished_at = outcome.map(|()| Some(sent))?;
        }
    }
    for client in both {
        expect_chats(client, 0..sent).await?;
        ensure!(
            client.queue.is_empty(),
            "{}: {:?}",
            client.jid,
            client.queue
        );
    }
    Ok(())
}

/// Moves the domain to and from the sender's home and the member with its inbound streams, and
/// between other members.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_server_notices_no_move() -> Result<()> {
    let host = format!("hosts = [{{ name = '{REMOTE}' }}]\n[federation]");
    let remote = Server::plan(Kind::Eider, &host)?;
    let cluster = Cluster::start(3, &federation_config(REMOTE, s2s_address(&remote)?))?;
    remote.change_config(&federation_config(
        "localhost",
        s2s_address(&cluster.members[1])?,
    ))?;
    block_in_place(|| remote.run())?;
    remote.add_accounts(&["juliet".into()], PASSWORD).await?;
    let mut juliet = log_in(&remote, "juliet", PASSWORD).await?;
    let mut romeo = new_user_at(&cluster, 0).await?;
    for member in [0, 1, 2, 0, 2] {
        let talked = talk([&mut romeo, &mut juliet], pin(&cluster, REMOTE, member)).await;
        talked.with_context(|| format!("to member {member}"))?;
        let asked = &cluster.members[(member + 1) % 3];
        let listed = command(asked, "federation list", "").await?;
        ensure!(listed.matches(REMOTE).count() == 1, "{listed}");
    }
    // After its heading, the output must list exactly the two names that have exchanged messages between members.
    let busiest = command(&cluster.members[1], "cluster busiest", "").await?;
    let names: Vec<_> = busiest
        .lines()
        .skip(1)
        .map(|row| row.split(' ').next())
        .collect();
    let both = [Some(REMOTE), romeo.jid.split('/').next()];
    ensure!(
        names.len() == 2 && both.iter().all(|one| names.contains(one)),
        "{busiest}"
    );
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    let stops = async {
        let member = cluster.members[2].clone();
        let code = tokio::task::spawn_blocking(move || member.terminate()).await??;
        ensure!(code == Some(0), "it ended with {code:?}");
        Ok(())
    };
    let talked = talk([&mut romeo, &mut juliet], stops).await;
    talked.context("its home stops")
}

/// Starts a cluster that trusts the remote server's certificate, but cannot connect to it.
fn start_trusting(authority: &Authority) -> Result<Cluster> {
    let nowhere = SocketAddr::from(([127, 0, 0, 1], free_port()?));
    let cluster = Cluster::start(3, &federation_config(REMOTE, nowhere))?;
    for member in &cluster.members {
        let file = member.directory.join("others.pem");
        std::fs::write(&file, &authority.pem)?;
        member.change_config(&format!("federation.ca_file = '{}'", file.display()))?;
        member.json_rows(&["reload"])?;
    }
    cluster.wait_until_fault_tolerant()?;
    Ok(cluster)
}

/// Opens a bidirectional stream as the remote server.
async fn open_remote_stream(authority: &Authority, member: &Server) -> Result<Client> {
    let certificate = elsewhere::issue_certificate(authority, REMOTE, Certificate::Server)?;
    elsewhere::connect_bidirectional(s2s_address(member)?, certificate, (REMOTE, "localhost")).await
}

/// Messages to a user, followed by an acknowledgement request.
fn from_juliet(user: &str, ids: Range<u32>) -> String {
    let message = |id| {
        format!(
            "<message type='chat' from='juliet@{REMOTE}/a' to='{user}@localhost' id='{id}'><body>hi</body></message>"
        )
    };
    ids.map(message).collect::<String>() + &format!("<r xmlns='{SM}'/>")
}

/// Sends messages, and waits until the server has read them. It answers `<r/>` at once, with the number that it has handled.
async fn deliver(stream: &mut Client, user: &str, ids: Range<u32>) -> Result<u32> {
    stream.send(from_juliet(user, ids).as_bytes()).await?;
    let answer = stream.until(|node| node.is("a", SM)).await?;
    Ok(answer.attr("h").context("no h")?.parse()?)
}

/// The oldest query that waits to read the table `resend_key`, identified by its backend and start time. A comparison reads that
/// table for the digests of messages that were not archived, so such a query is a blocked comparison.
async fn blocked_comparison(database: &mut PgConnection) -> Result<Option<String>> {
    let sql = "SELECT pid || ' ' || query_start FROM pg_stat_activity
               WHERE wait_event_type = 'Lock' AND query LIKE 'SELECT % FROM resend_key %' ORDER BY query_start LIMIT 1";
    Ok(sqlx::query_scalar(sql).fetch_optional(database).await?)
}

/// Has the old and the new home of the remote domain read the same message while the old one's copy is still being compared
/// with stored messages. Returns the second stream, or `None` if that comparison timed out first.
async fn race_two_homes(
    cluster: &Cluster,
    authority: &Authority,
    user: &str,
) -> Result<Option<Client>> {
    pin(cluster, REMOTE, 1).await?;
    let mut first = open_remote_stream(authority, &cluster.members[1]).await?;
    // A transaction sees only one snapshot of `pg_stat_activity`, so the lock needs its own connection.
    let mut observer = PgConnection::connect(&cluster.dsn).await?;
    let mut lock = PgConnection::connect(&cluster.dsn).await?;
    lock.execute("BEGIN; LOCK TABLE resend_key").await?;
    deliver(&mut first, user, 0..1).await?;
    let began = Instant::now();
    let comparison = loop {
        if let Some(comparison) = blocked_comparison(&mut observer).await? {
            break comparison;
        }
        ensure!(
            began.elapsed() < TIMEOUT,
            "the first copy is not compared with stored messages"
        );
        tokio::time::sleep(Duration::from_millis(10)).await;
    };
    first.cut();
    pin(cluster, REMOTE, 0).await?;
    let mut second = open_remote_stream(authority, &cluster.members[0]).await?;
    let handled = deliver(&mut second, user, 0..2).await?;
    // The race took place if the new home has handled nothing yet, and the old home's query is still the one that waits.
    let has_raced = handled == 0 && blocked_comparison(&mut observer).await? == Some(comparison);
    lock.close().await?;
    Ok(has_raced.then_some(second))
}

/// A domain's old home is still delivering a message when it is resent to the new home, which is
/// also the recipient's.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_two_homes_of_a_domain_have_read_comes_once() -> Result<()> {
    let authority = Authority::new()?;
    let cluster = block_in_place(|| start_trusting(&authority))?;
    for user in users_at(&cluster, 0, RACE_ATTEMPTS).await? {
        let home = &cluster.members[0];
        home.add_accounts(std::slice::from_ref(&user), PASSWORD)
            .await?;
        let mut romeo = log_in(home, &user, PASSWORD).await?;
        romeo.send(b"<presence/>").await?;
        romeo.barrier().await?;
        if let Some(_stream) = race_two_homes(&cluster, &authority, &user).await? {
            return expect_chats(&mut romeo, 0..2).await;
        }
        eprintln!("the first comparison timed out before the second copy was read");
    }
    bail!("the race did not take place in {RACE_ATTEMPTS} attempts")
}

/// A message waits for its recipient's frozen home until after its stream has closed, and the next stream resends it. Both copies
/// then reach the frozen member's successor.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_two_streams_bring_to_an_heir_comes_once() -> Result<()> {
    let authority = Authority::new()?;
    let cluster = block_in_place(|| start_trusting(&authority))?;
    // The keeper must not be the one that hangs: no member accepts a new stream without it.
    let keeper = block_in_place(|| cluster.await_keeper())?;
    let home = cluster.other_than(keeper);
    let (user, here) = (users_at(&cluster, home, 1).await?, &cluster.members[keeper]);
    here.add_accounts(&user, PASSWORD).await?;
    pin(&cluster, REMOTE, keeper).await?;
    let mut first = open_remote_stream(&authority, here).await?;
    // Before the successor takes over, it must fence the frozen member. This lock delays that.
    let mut database = PgConnection::connect(&cluster.dsn).await?;
    database
        .execute("BEGIN; LOCK TABLE member_fence IN EXCLUSIVE MODE")
        .await?;
    cluster.members[home].freeze(true)?;
    deliver(&mut first, &user[0], 0..1).await?;
    // Unlike a cut connection, a stream error lets this side see when the server stops waiting for the message.
    let error = format!(
        "<error xmlns='{STREAMS}'><reset xmlns='urn:ietf:params:xml:ns:xmpp-streams'/></error>"
    );
    first.send(error.as_bytes()).await?;
    let last = first.until(|node| node.is("a", SM)).await?;
    ensure!(
        last.attr("h") == Some("0"),
        "no race: the message was handled before its stream ended"
    );
    let end = first.read(TIMEOUT).await?;
    ensure!(
        matches!(end, Received::End),
        "the first stream does not end: {end:?}"
    );
    let mut second = open_remote_stream(&authority, here).await?;
    let handled = deliver(&mut second, &user[0], 0..2).await?;
    let stored = sqlx::query_scalar("SELECT count(*) FROM archive");
    let stored: i64 = stored.fetch_one(&mut database).await?;
    ensure!(
        handled == 0 && stored == 0,
        "no race: the first copy was stored before the second was read"
    );
    cluster.members[home].kill();
    database.close().await?;
    let is_all = |node: &Node| node.is("a", SM) && node.attr("h") == Some("2");
    second.until(is_all).await?;
    let mut romeo = log_in(here, &user[0], PASSWORD).await?;
    romeo.send(b"<presence/>").await?;
    expect_chats(&mut romeo, 0..2).await
}

/// XEP-0288: the remote server accepts no connections, and its own stream can arrive at any member.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_is_answered_by_its_own_stream_from_any_home() -> Result<()> {
    let authority = Authority::new()?;
    let cluster = block_in_place(|| start_trusting(&authority))?;
    let (mut romeo, juliet) = (new_user_at(&cluster, 0).await?, format!("juliet@{REMOTE}"));
    let open_stream = |member: usize| open_remote_stream(&authority, &cluster.members[member]);
    pin(&cluster, REMOTE, 1).await?;
    send_chats(&mut romeo, &juliet, 0..3, "waits").await?;
    // Queued messages move with their domain.
    pin(&cluster, REMOTE, 2).await?;
    send_chats(&mut romeo, &juliet, 3..6, "waits longer").await?;
    let mut stream = open_stream(1).await?;
    expect_chats(&mut stream, 0..6).await?;
    // The domain moves again, and its old home must close the stream without another message. The next messages then have no
    // stream, and wait in the outbox in the database, where they must survive the crash of the new home.
    pin(&cluster, REMOTE, 1).await?;
    loop {
        match stream.read(TIMEOUT).await? {
            Received::End => break,
            Received::Node(node) if node.name != "message" => {}
            other => bail!("its stream does not end cleanly: {other:?}"),
        }
    }
    send_chats(&mut romeo, &juliet, 6..9, "outlives its home").await?;
    cluster.members[1].kill();
    send_chats(&mut romeo, &juliet, 9..12, "comes behind").await?;
    expect_chats(&mut open_stream(0).await?, 6..12).await
}
