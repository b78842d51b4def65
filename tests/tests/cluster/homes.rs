//! Sessions continue when their homes move, stop or crash, and when the link to them breaks.

use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Cluster, Server, network, require_root};
use eider_tests::scripts::client::{Client, Received, SASL, SM, TIMEOUT};
use eider_tests::scripts::run::PASSWORD;
use eider_tests::scripts::xml;
use tokio::task::block_in_place;

use super::{authenticated, command, log_in, refuses};
use crate::waiting::until;

/// A stopping home hands its sessions over with the accounts. Only clients connected to that member
/// need to resume.
pub async fn sessions_outlast_a_stop(cluster: &Cluster) -> Result<()> {
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    let home = cluster.await_keeper()?;
    let users = users_at(cluster, home, 2).await?;
    cluster.members[home].add_accounts(&users, PASSWORD).await?;
    let mut sessions = Vec::new();
    for (user, at) in users.iter().zip([home, cluster.other_than(home)]) {
        let mut client = log_in(&cluster.members[at], user, PASSWORD).await?;
        client.enable_sm(true, true).await?;
        sessions.push((user, client));
    }
    let code = block_in_place(|| cluster.members[home].terminate())?;
    ensure!(code == Some(0), "the home ended with {code:?}");
    let next = block_in_place(|| cluster.await_keeper())?;
    let [(user, cut_off), (_, unaffected)] = &mut sessions[..] else {
        anyhow::bail!("there are two");
    };
    until_cut(cut_off).await?;
    resume_session(&cluster.members[next], user, cut_off).await?;
    unaffected.barrier().await
}

/// Only one of two members votes. It passes the vote on when it stops.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn either_of_two_members_can_be_stopped() -> Result<()> {
    let cluster = Cluster::start(2, "")?;
    let leader = cluster.status(0).await?["leader"].clone();
    let first = usize::from(leader != cluster.id_of(0).await?);
    for stopped in [first, 1 - first] {
        let code = block_in_place(|| cluster.members[stopped].terminate())?;
        ensure!(code == Some(0), "exit code {code:?}");
        let status = cluster.status(1 - stopped).await?;
        ensure!(status["leader"] == status["member"], "{status}");
        block_in_place(|| {
            cluster
                .run(&[stopped])
                .and_then(|()| cluster.await_balanced())
        })?;
    }
    Ok(())
}

/// Returns `count` user names whose home is this member.
pub async fn users_at(cluster: &Cluster, member: usize, count: usize) -> Result<Vec<String>> {
    let users: Vec<String> = (0..100).map(|number| format!("tybalt-{number}")).collect();
    let jids: Vec<String> = users
        .iter()
        .map(|user| format!("{user}@localhost"))
        .collect();
    let (id, homes) = (cluster.id_of(member).await?, cluster.homes_of(&jids).await?);
    let there = users.into_iter().zip(homes).filter(|(_, home)| *home == id);
    Ok(there.map(|(user, _)| user).take(count).collect())
}

/// Waits until the member with a client's socket has noticed that the client's home has crashed. Before that, it forwards new
/// streams to the dead home, and later disconnects them too.
pub async fn until_cut(client: &mut Client) -> Result<()> {
    loop {
        match client.read(TIMEOUT).await? {
            Received::Cut => return Ok(()),
            Received::Node(_) => {}
            other => anyhow::bail!("the stream is not cut: {other:?}"),
        }
    }
}

/// Waits until a running member is the home of an account whose home has crashed.
pub async fn until_taken_over(cluster: &Cluster, jid: &str) -> Result<()> {
    let mut survivors = Vec::new();
    for member in cluster.running() {
        survivors.push(cluster.id_of(member).await?);
    }
    until("the account has a new home", async || {
        Ok(survivors.contains(&cluster.homes_of(&[jid.to_owned()]).await?[0]))
    })
    .await
}

/// Resumes a session. Also returns the server's count of handled stanzas.
pub async fn resume_session(server: &Server, user: &str, old: &Client) -> Result<(Client, String)> {
    let mut client = authenticated(server, user, PASSWORD).await?;
    let (id, h) = (xml::escape(&old.management.id), old.management.h);
    let resume = format!("<resume xmlns='{SM}' previd='{id}' h='{h}'/>");
    client.send(resume.as_bytes()).await?;
    let answer = client.until(|node| node.ns == SM).await?;
    ensure!(answer.name == "resumed", "{user}: {answer}");
    client.management = old.management.clone();
    Ok((client, answer.attr("h").unwrap_or_default().to_owned()))
}

/// A session continues from its mirror after two failovers in a row, and stays in its room. Its client reconnects each time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_outlives_its_homes() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    let user = users_at(&cluster, 0, 1).await?;
    let (first, second) = (&cluster.members[0], &cluster.members[1]);
    first.add_accounts(&user, PASSWORD).await?;
    let jid = format!("{}@localhost", user[0]);
    let mut client = log_in(second, &user[0], PASSWORD).await?;
    client.enable_sm(true, true).await?;
    let join = "<presence to='hall@conference.localhost/t'><x xmlns='http://jabber.org/protocol/muc'/></presence>";
    client.send(join.as_bytes()).await?;
    for (round, handled) in [(1, "2"), (2, "3")] {
        let message = format!(
            "<message to='hall@conference.localhost' type='groupchat' id='{round}'><body>{round}</body></message>"
        );
        client.send(message.as_bytes()).await?;
        let echo = client
            .until(|node| node.to_string().contains("<body") || node.attr("type") == Some("error"))
            .await?;
        ensure!(
            echo.attr("id") == Some(&round.to_string()) && echo.attr("type") == Some("groupchat"),
            "{echo}"
        );
        client.send(format!("<r xmlns='{SM}'/>").as_bytes()).await?;
        client
            .until(|node| node.is("a", SM) && node.attr("h") == Some(handled))
            .await?;
        first.kill();
        client.cut();
        until_taken_over(&cluster, &jid).await?;
        let (resumed, h) = resume_session(second, &user[0], &client).await?;
        ensure!(h == handled, "round {round}: {h} are handled");
        block_in_place(|| cluster.run(&[0]).and_then(|()| cluster.await_balanced()))?;
        // The slot moves back, and the stream follows it.
        let (id, began) = (cluster.id_of(0).await?, Instant::now());
        while cluster.homes_of(std::slice::from_ref(&jid)).await?[0] != id {
            ensure!(began.elapsed() < TIMEOUT, "the slot does not go back");
        }
        client = resumed;
    }
    Ok(())
}

/// A `<resume/>` that was forwarded to a failing home costs the client its connection, but not its session.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_outlives_a_home_that_fails_during_its_resumption() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    let user = users_at(&cluster, 0, 1).await?;
    let (home, other) = (&cluster.members[0], &cluster.members[1]);
    home.add_accounts(&user, PASSWORD).await?;
    let mut client = log_in(other, &user[0], PASSWORD).await?;
    client.enable_sm(true, true).await?;
    client
        .send(format!("<presence/><r xmlns='{SM}'/>").as_bytes())
        .await?;
    client
        .until(|node| node.is("a", SM) && node.attr("h") == Some("1"))
        .await?;

    let mut attempt = authenticated(other, &user[0], PASSWORD).await?;
    // The home's refusal of an unknown session shows that the stream has been forwarded.
    let resume = |id: &str, h| {
        format!(
            "<resume xmlns='{SM}' previd='{}' h='{h}'/>",
            xml::escape(id)
        )
    };
    attempt.send(resume("unknown", 0).as_bytes()).await?;
    attempt.until(|node| node.is("failed", SM)).await?;
    home.freeze(true)?;
    attempt
        .send(resume(&client.management.id, client.management.h).as_bytes())
        .await?;
    home.kill();
    until_cut(&mut attempt).await?;

    let (_, handled) = resume_session(other, &user[0], &client).await?;
    ensure!(handled == "1", "{handled} stanzas are handled");
    Ok(())
}

/// A client that cannot resume is reported as gone even if its account keeps moving after its home has died.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moves_do_not_postpone_the_unavailable_presence_of_a_lost_client() -> Result<()> {
    // `reconnect_grace_seconds` is the time that clients have to reconnect after their home has
    // crashed. Despite its section, it also applies to presence between local accounts. The time counts from the takeover by the
    // *successor*, the account's next home. Once it has passed, the account's current home sends the unavailable presence.
    // The successor's own timer outlasts the test.
    let cluster = Cluster::start(3, "federation.reconnect_grace_seconds = 300")?;
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    let users = [
        users_at(&cluster, 2, 1).await?,
        users_at(&cluster, 0, 1).await?,
    ]
    .concat();
    cluster.members[0].add_accounts(&users, PASSWORD).await?;
    let mut lost = log_in(&cluster.members[2], &users[0], PASSWORD).await?;
    let mut watcher = log_in(&cluster.members[0], &users[1], PASSWORD).await?;
    lost.send(format!("<presence to='{}'/>", watcher.jid).as_bytes())
        .await?;
    watcher.until(|node| node.name == "presence").await?;
    let database = cluster.dsn.rsplit('/').next().context("no database")?;
    let recorded = || {
        cluster
            .database
            .sql(database, "SELECT count(*) FROM session_record")
    };
    let began = Instant::now();
    while block_in_place(recorded)?.trim() == "0" {
        ensure!(began.elapsed() < TIMEOUT, "the session has no record");
    }
    cluster.members[2].kill();
    let moves = async {
        let jid = [format!("{}@localhost", users[0])];
        let survivors = [cluster.id_of(0).await?, cluster.id_of(1).await?];
        let successor = loop {
            let home = cluster.homes_of(&jid).await?.remove(0);
            if let Some(member) = survivors.iter().position(|id| *id == home) {
                break member;
            }
        };
        keep_moving(&cluster, &jid[0], successor).await
    };
    let received = tokio::select! {
        moved = moves => return moved,
        received = watcher.read(8 * TIMEOUT) => received?,
    };
    let is_gone =
        matches!(&received, Received::Node(node) if node.attr("type") == Some("unavailable"));
    ensure!(is_gone, "{received:?}");
    Ok(())
}

/// Moves an account that `successor` has just taken over to the other survivor and back, until an error occurs.
///
/// Before each visit, the other survivor's `reconnect_grace_seconds` is set to the time since the takeover, so the presence
/// is due at once.
/// A timer that started at the move would always expire after the account has left again. Each visit is longer than the last, so
/// the result does not depend on the machine's speed.
async fn keep_moving(cluster: &Cluster, jid: &str, successor: usize) -> Result<()> {
    let takeover = Instant::now();
    let other = 1 - successor;
    let mut seconds = 10;

    loop {
        tokio::time::sleep(Duration::from_secs(seconds)).await;

        seconds = takeover.elapsed().as_secs();
        cluster.members[other]
            .change_config(&format!("federation.reconnect_grace_seconds = {seconds}"))?;
        command(&cluster.members[other], "reload", "").await?;

        pin(cluster, jid, other).await?;
        // The moves themselves lengthen the visit by seconds on a busy machine.
        tokio::time::sleep(Duration::from_secs(seconds) / 3).await;
        pin(cluster, jid, successor).await?;
    }
}

/// A pinned account moves to its member, and its clients are redirected there.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_are_led_to_a_pinned_home() -> Result<()> {
    let cluster = Cluster::start(
        2,
        "[cluster]\nredirect = true\nclient_address = 'one.example:5222'",
    )?;
    let (user, second) = (users_at(&cluster, 0, 1).await?, cluster.id_of(1).await?);
    let (first, jid) = (&cluster.members[0], [format!("{}@localhost", user[0])]);
    first.add_accounts(&user, PASSWORD).await?;
    refuses(
        first,
        &format!("cluster pin {} 00ff", jid[0]),
        "is down or does not exist",
    )
    .await?;
    refuses(
        first,
        &format!("cluster pin localhost {second}"),
        "not an account, a room or a remote domain",
    )
    .await?;
    let service = format!("cluster pin news@pubsub.localhost {second}");
    refuses(first, &service, "cannot be pinned").await?;
    pin(&cluster, &jid[0], 1).await?;
    let status = command(first, "cluster status", "").await?;
    ensure!(status.contains(&jid[0]), "{status}");
    let mut client = authenticated(first, &user[0], PASSWORD).await?;
    let error = client.until(|node| node.name == "error").await?.to_string();
    ensure!(
        error.contains("one.example:5222</see-other-host>"),
        "{error}"
    );
    // A client that cannot follow the redirect is still served.
    let mut client = log_in(first, &user[0], PASSWORD).await?;
    let enable = format!("<enable xmlns='{SM}' resume='true'/>");
    client.send(enable.as_bytes()).await?;
    let enabled = client.until(|node| node.ns == SM).await?;
    ensure!(
        enabled.attr("location") == Some("one.example:5222"),
        "{enabled}"
    );
    command(
        first,
        &format!("cluster unpin {}", jid[0].to_uppercase()),
        "",
    )
    .await?;
    let status = command(first, "cluster status", "").await?;
    ensure!(!status.contains(&jid[0]), "{status}");
    Ok(())
}

/// The sender's home cannot tell a refusal by the recipient's writer from a lost confirmation.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unconfirmed_message_is_returned_with_a_warning() -> Result<()> {
    let cluster = Cluster::start(2, "")?;
    let users = [
        users_at(&cluster, 0, 1).await?,
        users_at(&cluster, 1, 1).await?,
    ]
    .concat();
    cluster.members[0].add_accounts(&users, PASSWORD).await?;
    let mut sender = log_in(&cluster.members[0], &users[0], PASSWORD).await?;
    let database = cluster.dsn.rsplit('/').next().context("no database")?;
    let refuse = "ALTER TABLE archive ADD CHECK (false) NOT VALID";
    block_in_place(|| cluster.database.sql(database, refuse))?;
    let message = format!(
        "<message type='chat' to='{}@localhost'><body>hi</body></message>",
        users[1]
    );
    sender.send(message.as_bytes()).await?;
    let error = sender
        .until(|node| node.name == "message")
        .await?
        .to_string();
    ensure!(
        error.contains("<resource-constraint") && error.contains("it may have arrived"),
        "{error}"
    );
    Ok(())
}

/// Pins a JID to a member, and waits until it has moved.
pub async fn pin(cluster: &Cluster, jid: &str, member: usize) -> Result<()> {
    let id = cluster.id_of(member).await?;
    command(&cluster.members[0], &format!("cluster pin {jid} {id}"), "").await?;
    let moved = async {
        while cluster.homes_of(&[jid.to_owned()]).await?[0] != id {}
        Ok(())
    };
    tokio::time::timeout(TIMEOUT, moved).await?
}

/// An account whose home is the first member, and a client that writes to it. The account has a
/// client on each member: one without stream management, one that cannot resume, and one that can.
struct Receivers {
    jid: String,
    clients: Vec<Client>,
    writer: Client,
    next_id: u32,
}

impl Receivers {
    async fn log_in(cluster: &Cluster) -> Result<Receivers> {
        let users = [
            users_at(cluster, 0, 1).await?,
            users_at(cluster, 1, 1).await?,
        ]
        .concat();
        cluster.members[0].add_accounts(&users, PASSWORD).await?;
        let mut clients = Vec::new();
        for (member, resumes) in cluster.members.iter().zip([None, Some(false), Some(true)]) {
            let mut client = authenticated(member, &users[0], PASSWORD).await?;
            client.bind(&clients.len().to_string()).await?;
            if let Some(resumes) = resumes {
                // The client cannot answer `<r/>` in the middle of a stanza.
                client.enable_sm(resumes, false).await?;
            }
            clients.push(client);
        }
        Ok(Receivers {
            jid: format!("{}@localhost", users[0]),
            clients,
            writer: log_in(&cluster.members[2], &users[1], PASSWORD).await?,
            next_id: 0,
        })
    }

    /// Sends messages to all clients until `event` completes, while each has a stanza half sent. Each
    /// must receive all messages once, in order and on the same stream.
    async fn talk_during(&mut self, event: impl Future<Output = Result<()>>) -> Result<()> {
        for client in &mut self.clients {
            client.send(b"<iq type='get' id='half'><pi").await?;
        }
        let (first, mut event) = (self.next_id, Box::pin(event));
        loop {
            for client in 0..self.clients.len() {
                let (jid, id) = (&self.jid, self.next_id);
                let message = format!(
                    "<message type='chat' to='{jid}/{client}' id='{id}'><body>hi</body></message>"
                );
                self.writer.send(message.as_bytes()).await?;
            }
            self.next_id += 1;
            if let Ok(outcome) = tokio::time::timeout(Duration::from_millis(10), &mut event).await {
                break outcome?;
            }
        }
        for (number, client) in self.clients.iter_mut().enumerate() {
            for id in first..self.next_id {
                let got = client.until(|node| node.name == "message").await;
                let got = got.with_context(|| format!("client {number}, message {id}"))?;
                ensure!(
                    got.attr("id") == Some(&id.to_string()),
                    "client {number}, message {id}: {got}"
                );
            }
            client.send(b"ng xmlns='urn:xmpp:ping'/></iq>").await?;
            let answer = client.until(|node| node.ns == xml::CLIENT).await?;
            ensure!(
                answer.attr("id") == Some("half"),
                "client {number}: {answer}"
            );
            if client.management.enabled {
                let h = format!("<a xmlns='{SM}' h='{}'/>", client.management.h);
                client.send(h.as_bytes()).await?;
            }
        }
        Ok(())
    }
}

/// For each client, the home moves away from its member, to it, and between the two others.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_go_with_their_sessions() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    let mut receivers = Receivers::log_in(&cluster).await?;
    let jid = receivers.jid.clone();
    for home in [1, 2, 0] {
        let outcome = receivers.talk_during(pin(&cluster, &jid, home)).await;
        outcome.with_context(|| format!("to member {home}"))?;
    }
    let (_, handled) = resume_session(
        &cluster.members[0],
        jid.trim_end_matches("@localhost"),
        &receivers.clients[2],
    )
    .await?;
    ensure!(handled == "3", "{handled} are handled");
    Ok(())
}

/// Sends messages with these ids to an account.
pub async fn send_chats(writer: &mut Client, jid: &str, ids: Range<u32>, body: &str) -> Result<()> {
    for id in ids {
        let message =
            format!("<message type='chat' to='{jid}' id='{id}'><body>{body}</body></message>");
        writer.send(message.as_bytes()).await?;
    }
    writer.barrier().await
}

/// Checks that the client's next messages have these IDs, and acknowledges them if it can.
pub async fn expect_chats(client: &mut Client, ids: Range<u32>) -> Result<()> {
    for id in ids {
        let got = client.until(|node| node.name == "message").await;
        let got = got.with_context(|| format!("{}, message {id}", client.jid))?;
        let is_expected = got.attr("id") == Some(&id.to_string());
        ensure!(is_expected, "{}: {got} for {id}", client.jid);
    }
    if client.management.enabled {
        let h = format!("<a xmlns='{SM}' h='{}'/>", client.management.h);
        client.send(h.as_bytes()).await?;
    }
    client.barrier().await
}

/// A disconnected phone gets every message that the desktop has received, even beyond its queue
/// limit and across moves of the account.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_that_waits_misses_nothing_by_moves() -> Result<()> {
    let cluster = Cluster::start(2, "")?;
    let (users, first) = (users_at(&cluster, 0, 2).await?, &cluster.members[0]);
    first.add_accounts(&users, PASSWORD).await?;
    let jid = format!("{}@localhost", users[0]);
    let mut writer = log_in(first, &users[1], PASSWORD).await?;
    let mut phone = log_in(first, &users[0], PASSWORD).await?;
    let mut desktop = authenticated(first, &users[0], PASSWORD).await?;
    desktop.bind("desktop").await?;
    for client in [&mut phone, &mut desktop] {
        client.enable_sm(true, true).await?;
        client.send(b"<presence/>").await?;
        client.barrier().await?;
    }
    phone.cut();
    let (large, rounds) = ("x".repeat(30_000), 6);
    for round in 0..rounds {
        pin(&cluster, &jid, (round as usize + 1) % 2).await?;
        desktop.barrier().await?;
        let (ids, body) = (
            round * 8..round * 8 + 8,
            if round < 2 { "hi" } else { &large },
        );
        send_chats(&mut writer, &jid, ids.clone(), body).await?;
        expect_chats(&mut desktop, ids).await?;
    }
    pin(&cluster, &jid, 1).await?;
    let (mut phone, _) = resume_session(first, &users[0], &phone).await?;
    expect_chats(&mut phone, 0..rounds * 8).await?;
    send_chats(&mut writer, &jid, 100..101, "nothing has come twice").await?;
    expect_chats(&mut desktop, 100..101).await?;
    expect_chats(&mut phone, 100..101).await
}

/// Neither client has a session that could be stored in the database.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_is_anonymous_or_not_bound_yet_moves_too() -> Result<()> {
    let cluster = Cluster::start(2, "hosts = [{ name = 'localhost', anonymous = true }]")?;
    let (user, first) = (users_at(&cluster, 0, 1).await?, &cluster.members[0]);
    first.add_accounts(&user, PASSWORD).await?;
    let mut writer = authenticated(first, &user[0], PASSWORD).await?;
    pin(&cluster, &format!("{}@localhost", user[0]), 1).await?;
    writer.bind("late").await?;
    let mut guest = Client::connect(first, "guest", false).await?;
    guest.open().await?;
    guest.start_tls().await?;
    let auth = format!("<auth xmlns='{SASL}' mechanism='ANONYMOUS'/>");
    guest.send(auth.as_bytes()).await?;
    guest.until(|node| node.is("success", SASL)).await?;
    guest.open().await?;
    guest.bind("web").await?;
    let join = "<presence to='hall@conference.localhost/g'><x xmlns='http://jabber.org/protocol/muc'/></presence>";
    writer.send(join.replace("/g'", "/w'").as_bytes()).await?;
    let unlock = "<iq type='set' id='u' to='hall@conference.localhost'>\
        <query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'/></query></iq>";
    writer.send(unlock.as_bytes()).await?;
    writer.until(|node| node.attr("id") == Some("u")).await?;
    guest.send(join.as_bytes()).await?;
    guest.until(|node| node.name == "message").await?;
    let full = guest.jid.clone();
    for (id, member) in (0..).zip([0, 1, 0]) {
        pin(&cluster, full.trim_end_matches("/web"), member).await?;
        send_chats(&mut writer, &full, id..id + 1, "hi").await?;
        expect_chats(&mut guest, id..id + 1).await?;
        let message =
            "<message to='hall@conference.localhost' type='groupchat'><body>hi</body></message>";
        guest.send(message.as_bytes()).await?;
        let echo = guest.until(|node| node.name == "message").await?;
        ensure!(echo.attr("type") == Some("groupchat"), "{echo}");
    }
    Ok(())
}

#[test]
fn no_client_is_cut_with_a_link_that_heals_as_root() -> Result<()> {
    require_root("a network namespace")?;
    network::enter()?;
    tokio::runtime::Runtime::new()?.block_on(async {
        let cluster = Cluster::start_on_own_hosts(3, "")?;
        let mut receivers = Receivers::log_in(&cluster).await?;
        let network = cluster.network.as_ref().context("no network")?;
        for other in [1, 2, 1] {
            let breaks = async {
                network.reset(cluster.members[0].address, cluster.members[other].address)?;
                tokio::time::sleep(Duration::from_millis(500)).await;
                network.cut(&[])?;
                tokio::time::sleep(Duration::from_millis(1_000)).await;
                Ok(())
            };
            receivers.talk_during(breaks).await?;
        }
        let log = cluster.members[0].log_of_run();
        ensure!(log.contains("resumed the link"), "no link broke");
        Ok(())
    })
}
