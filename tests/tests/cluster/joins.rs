//! A session enters and leaves its rooms concurrently, and a room that waits for the database delays no other recipient.

use anyhow::{Context, Result, ensure};
use eider_tests::harness::Cluster;
use eider_tests::scripts::client::{Client, SM};
use eider_tests::scripts::run::PASSWORD;
use eider_tests::scripts::xml::Node;
use sqlx::{Connection as _, PgConnection};
use tokio::task::block_in_place;

use super::homes::{pin, users_at};
use super::pubsub::metric;
use super::{command, log_in};
use crate::statement_counts::StatementCounts;

const ROOMS: u64 = 8;
const HALL: &str = "hall@conference.localhost";
/// Parts of the statements that write occupants, and that look up the holders of a nickname.
const WRITE: &str = "INSERT INTO room_occupant";
const LOOKUP: &str = "SELECT p.name_key";

fn join(room: &str, nick: &str) -> String {
    format!("<presence to='{room}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>")
}

/// The subject ends a join.
fn is_subject(node: &Node) -> bool {
    node.children().any(|child| child.name == "subject")
}

async fn create(owner: &mut Client, room: &str) -> Result<()> {
    let unlock = format!(
        "<iq type='set' id='unlock' to='{room}'><query xmlns='http://jabber.org/protocol/muc#owner'>\
         <x xmlns='jabber:x:data' type='submit'/></query></iq>"
    );
    let stanzas = format!("{}{unlock}", join(room, "owner"));
    owner.send(stanzas.as_bytes()).await?;
    let answer = owner
        .until(|node| node.attr("id") == Some("unlock"))
        .await?;
    ensure!(answer.attr("type") == Some("result"), "{answer}");
    Ok(())
}

/// While a slow write has the only connection, the other rooms' changes gather for the next statement.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_rooms_of_a_session_share_their_statements() -> Result<()> {
    let counts = StatementCounts::start()?;
    let cluster = Cluster::start_on(counts.database.clone(), 1, "storage.login_connections = 1")?;
    let server = &cluster.members[0];
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    let mut anna = log_in(server, "anna", PASSWORD).await?;
    let mut bert = log_in(server, "bert", PASSWORD).await?;
    let mut joins = String::new();
    for number in 0..ROOMS {
        let room = format!("hall-{number}@conference.localhost");
        create(&mut anna, &room).await?;
        joins.push_str(&join(&room, "bert"));
    }

    let database = cluster.dsn.rsplit('/').next().context("no database")?;
    let slow = "CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.3); RETURN NULL; END';
                CREATE TRIGGER slow BEFORE DELETE ON room_occupant EXECUTE FUNCTION slow()";
    block_in_place(|| cluster.database.sql(database, slow))?;
    let is_shared = |statement: &str| -> Result<()> {
        let calls = counts.calls(statement)?;
        ensure!((1..ROOMS).contains(&calls), "{calls} times {statement}");
        Ok(())
    };

    counts.reset()?;
    bert.send(joins.as_bytes()).await?;
    for _ in 0..ROOMS {
        bert.until(is_subject).await?;
    }
    is_shared(LOOKUP)?;
    is_shared(WRITE).context("joins")?;

    counts.reset()?;
    bert.close().await?;
    for _ in 0..ROOMS {
        anna.until(|node| node.attr("type") == Some("unavailable"))
            .await?;
    }
    is_shared(WRITE).context("departures")
}

/// The room and the contact are on one member, and the session on the other.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_room_that_cannot_store_a_join_holds_up_only_its_own_stanzas() -> Result<()> {
    let cluster = Cluster::start(2, "")?;
    pin(&cluster, HALL, 1).await?;
    let mut users = users_at(&cluster, 0, 1).await?;
    users.extend(users_at(&cluster, 1, 1).await?);
    let server = &cluster.members[0];
    server.add_accounts(&users, PASSWORD).await?;
    let creation = format!(
        "room create {HALL} membersonly=0 --owner {}@localhost",
        users[1]
    );
    command(server, &creation, "").await?;
    let mut anna = log_in(server, &users[0], PASSWORD).await?;
    let mut bert = log_in(&cluster.members[1], &users[1], PASSWORD).await?;
    anna.enable_sm(true, true).await?;

    let mut database = PgConnection::connect(&cluster.dsn).await?;
    let lock = sqlx::raw_sql("BEGIN; LOCK TABLE room_occupant IN SHARE MODE");
    lock.execute(&mut database).await?;
    let stanzas = format!(
        "{}<message type='groupchat' id='all' to='{HALL}'><body>hi</body></message>\
         <message type='chat' id='one' to='{}'><body>hi</body></message>",
        join(HALL, "anna"),
        bert.jid
    );
    anna.send(stanzas.as_bytes()).await?;
    bert.until(|node| node.attr("id") == Some("one")).await?;
    anna.ask("get", "roster", "<query xmlns='jabber:iq:roster'/>")
        .await?;

    // Nothing is announced or acknowledged before the join is stored.
    anna.send(format!("<r xmlns='{SM}'/>").as_bytes()).await?;
    let count = anna.until(|node| node.is("a", SM)).await?;
    ensure!(count.attr("h") == Some("0"), "{count}");
    let early = anna.queue.iter().find(|node| node.name == "presence");
    ensure!(early.is_none(), "{early:?}");

    sqlx::raw_sql("COMMIT").execute(&mut database).await?;
    anna.until(is_subject).await?;
    let echo = anna.until(|node| node.attr("id") == Some("all")).await?;
    ensure!(echo.attr("type") == Some("groupchat"), "{echo}");
    // The acknowledgement can come before the echo.
    let queued = anna.queue.iter().find(|node| node.is("a", SM)).cloned();
    let count = match queued {
        Some(count) => count,
        None => anna.until(|node| node.is("a", SM)).await?,
    };
    ensure!(count.attr("h") == Some("4"), "{count}");

    for name in ["eider_peer_messages_total", "eider_peer_writes_total"] {
        ensure!(metric(server, name).await? > 0.0, "{name} counts nothing");
    }
    Ok(())
}
