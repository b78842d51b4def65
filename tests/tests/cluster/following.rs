//! A client with resumption that is connected to a healthy member keeps its connection when its home crashes.
//!
//! `loss --following` checks the same with kills in the middle of writes.

use anyhow::{Context, Result, ensure};
use eider_base::metrics::Values;
use eider_tests::harness::Cluster;
use eider_tests::scripts::client::{Client, SM, Transport};
use eider_tests::scripts::run::PASSWORD;
use sqlx::{Connection as _, PgConnection};
use tokio::task::block_in_place;

use super::homes::{expect_chats, pin, send_chats, until_cut, until_taken_over, users_at};
use super::log_in;
use super::partitions::leader;
use crate::waiting::until;

pub const HOME: usize = 0;
/// The member that has the sockets.
pub const EDGE: usize = 1;

/// A cluster, and accounts whose home is [`HOME`].
pub async fn start(accounts: usize) -> Result<(Cluster, Vec<String>)> {
    let cluster = Cluster::start(3, "")?;
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    let users = users_at(&cluster, HOME, accounts).await?;
    cluster.members[HOME].add_accounts(&users, PASSWORD).await?;
    Ok((cluster, users))
}

/// A client at [`EDGE`] that is available, and has stream management.
pub async fn forwarded(
    cluster: &Cluster,
    user: &str,
    transport: Transport,
    can_resume: bool,
) -> Result<Client> {
    let edge = &cluster.members[EDGE];
    let mut client = Client::log_in(transport, edge, (user, PASSWORD), "phone").await?;
    client.send(b"<presence/>").await?;
    client.barrier().await?;
    // The client cannot answer `<r/>` in the middle of a stanza.
    client.enable_sm(can_resume, false).await?;
    Ok(client)
}

/// A client that a crash of [`HOME`] does not concern.
pub async fn bystander(cluster: &Cluster) -> Result<Client> {
    let user = users_at(cluster, EDGE, 1).await?;
    cluster.members[EDGE].add_accounts(&user, PASSWORD).await?;
    log_in(&cluster.members[EDGE], &user[0], PASSWORD).await
}

async fn streams_followed(cluster: &Cluster) -> Result<f64> {
    let mut sum = 0.0;
    for member in cluster.running() {
        let values = Values::parse(None, &cluster.members[member].metrics().await?);
        let followed = values.get("eider_streams_followed_total", &[]);
        sum += followed.context("no metric")?;
    }
    Ok(sum)
}

/// The home is frozen first, so that it certainly fails with unread input: a whole message and half a one from each client.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_lost_or_doubled_on_any_transport() -> Result<()> {
    let transports = [Transport::Starttls, Transport::WebSocket, Transport::Bosh];
    let (cluster, users) = start(transports.len()).await?;
    let mut other = bystander(&cluster).await?;
    let to = other.jid.clone();
    let message =
        |id: u32| format!("<message type='chat' to='{to}' id='{id}'><body>hi</body></message>");
    let mut clients = Vec::new();
    for (user, transport) in users.iter().zip(transports) {
        let mut client = forwarded(&cluster, user, transport, true).await?;
        send_chats(&mut other, &client.jid, 0..1, "before").await?;
        // The client does not acknowledge it, so the mirror still has it.
        client.until(|node| node.name == "message").await?;
        client.send(message(0).as_bytes()).await?;
        expect_chats(&mut other, 0..1).await?;
        clients.push(client);
    }

    cluster.members[HOME].freeze(true)?;
    let last = message(2);
    let (first_half, second_half) = last.split_at(last.len() / 2);
    for client in &mut clients {
        client.send((message(1) + first_half).as_bytes()).await?;
        let to = &client.jid;
        let during = format!("<message type='chat' to='{to}' id='1'><body>hi</body></message>");
        other.send(during.as_bytes()).await?;
    }
    cluster.members[HOME].kill();
    for _ in &clients {
        let arrived = other.until(|node| node.name == "message").await?;
        ensure!(arrived.attr("id") == Some("1"), "{arrived}");
    }

    for client in &mut clients {
        let arrived = client.until(|node| node.name == "message").await?;
        ensure!(arrived.attr("id") == Some("1"), "{arrived}");
        client.send(second_half.as_bytes()).await?;
        expect_chats(&mut other, 2..3).await?;
        send_chats(&mut other, &client.jid, 2..3, "after").await?;
        expect_chats(client, 2..3).await?;

        // Three messages and a barrier.
        client.send(format!("<r xmlns='{SM}'/>").as_bytes()).await?;
        client
            .until(|node| node.is("a", SM) && node.attr("h") == Some("4"))
            .await?;
    }
    let followed = streams_followed(&cluster).await?;
    ensure!(followed == 3.0, "{followed} streams have followed");
    Ok(())
}

/// The account is disabled in the database only, as if its home had crashed before closing its sessions.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_client_that_could_resume_stays_connected() -> Result<()> {
    let (cluster, users) = start(3).await?;
    let mut valid = forwarded(&cluster, &users[0], Transport::Starttls, true).await?;
    let mut disabled = forwarded(&cluster, &users[1], Transport::Starttls, true).await?;
    let mut unresumable = forwarded(&cluster, &users[2], Transport::Starttls, false).await?;
    let database = cluster.dsn.rsplit('/').next().context("no database")?;
    let name = &users[1];
    let disable = format!("UPDATE account SET disabled = 1 WHERE localpart = '{name}'");
    block_in_place(|| cluster.database.sql(database, &disable))?;

    cluster.members[HOME].kill();
    until_cut(&mut unresumable).await?;
    until_cut(&mut disabled).await?;
    valid.barrier().await?;
    let followed = streams_followed(&cluster).await?;
    ensure!(followed == 1.0, "{followed} streams have followed");
    Ok(())
}

/// The home that crashes has written nothing to the client, and knows its login only from the earlier home.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_follows_after_a_planned_move() -> Result<()> {
    let (cluster, users) = start(1).await?;
    let mut other = bystander(&cluster).await?;
    let mut client = forwarded(&cluster, &users[0], Transport::Starttls, true).await?;
    let (jid, next_home) = (format!("{}@localhost", users[0]), 2);
    pin(&cluster, &jid, next_home).await?;

    cluster.members[next_home].kill();
    send_chats(&mut other, &jid, 0..1, "hi").await?;
    expect_chats(&mut client, 0..1).await
}

/// The election and the long timeout together outlast the link to the home.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_waits_until_a_silent_leader_is_declared_dead() -> Result<()> {
    let cluster = Cluster::start(3, "cluster.failure_timeout_seconds = 6")?;
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    let home = leader(&cluster).await?;
    let users = users_at(&cluster, home, 1).await?;
    let edge = &cluster.members[cluster.other_than(home)];
    edge.add_accounts(&users, PASSWORD).await?;
    let mut client = log_in(edge, &users[0], PASSWORD).await?;
    client.enable_sm(true, true).await?;
    client.barrier().await?;

    cluster.members[home].freeze(true)?;
    until("the home is gone", async || {
        Ok(edge.log_of_run().contains("a member is gone"))
    })
    .await?;
    cluster.members[home].kill();
    until_taken_over(&cluster, &format!("{}@localhost", users[0])).await?;
    client.barrier().await
}

/// The room's home stores two departures, and fails before it answers. It is also the home of the first user.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_departure_during_a_crash_is_not_answered_like_a_removal() -> Result<()> {
    const ROOM: &str = "hall@conference.localhost";
    let (cluster, mut users) = start(1).await?;
    pin(&cluster, ROOM, HOME).await?;
    users.extend(users_at(&cluster, EDGE, 1).await?);
    cluster.members[EDGE]
        .add_accounts(&users[1..], PASSWORD)
        .await?;
    let creation = format!(
        "room create {ROOM} membersonly=0 --owner {}@localhost",
        users[0]
    );
    super::command(&cluster.members[EDGE], &creation, "").await?;
    let mut clients = Vec::new();
    for user in &users {
        let mut client = forwarded(&cluster, user, Transport::Starttls, true).await?;
        let join = format!(
            "<presence to='{ROOM}/{user}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
        );
        client.send(join.as_bytes()).await?;
        client.until(|node| node.name == "message").await?;
        clients.push(client);
    }
    let departure = |user: &str| format!("<presence to='{ROOM}/{user}' type='unavailable'/>");

    let mut database = PgConnection::connect(&cluster.dsn).await?;
    sqlx::raw_sql("BEGIN; LOCK TABLE room_occupant")
        .execute(&mut database)
        .await?;
    clients[0].send(departure(&users[0]).as_bytes()).await?;
    let waiting =
        "SELECT 1 FROM pg_locks WHERE relation = 'room_occupant'::regclass AND NOT granted";
    until("the room stores the departure", async || {
        Ok(sqlx::query(waiting)
            .fetch_optional(&mut database)
            .await?
            .is_some())
    })
    .await?;
    cluster.members[HOME].freeze(true)?;
    clients[1].send(departure(&users[1]).as_bytes()).await?;
    sqlx::raw_sql("DELETE FROM room_occupant; COMMIT")
        .execute(&mut database)
        .await?;
    // The second user's home has read her departure once it answers this.
    clients[1]
        .ask("get", "roster", "<query xmlns='jabber:iq:roster'/>")
        .await?;
    cluster.members[HOME].kill();

    for (client, user) in clients.iter_mut().zip(&users) {
        let address = format!("{ROOM}/{user}");
        let answer = client
            .until(|node| {
                node.attr("from") == Some(&address) && node.attr("type") == Some("unavailable")
            })
            .await?
            .to_string();
        let codes = ["110", "307", "333"].map(|code| answer.contains(&format!("code='{code}'")));
        ensure!(codes == [true, false, false], "{answer}");
    }
    Ok(())
}
