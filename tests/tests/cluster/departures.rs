//! A session that ends leaves its rooms concurrently.

use anyhow::{Context, Result, ensure};
use eider_tests::harness::Cluster;
use eider_tests::scripts::client::Client;
use eider_tests::scripts::run::PASSWORD;
use tokio::task::block_in_place;

use super::log_in;
use crate::statement_counts::StatementCounts;

const ROOMS: u64 = 8;

async fn join(client: &mut Client, room: &str, nick: &str) -> Result<()> {
    let address = format!("{room}/{nick}");
    let presence =
        format!("<presence to='{address}'><x xmlns='http://jabber.org/protocol/muc'/></presence>");
    client.send(presence.as_bytes()).await?;
    let answer = client
        .until(|node| node.attr("from") == Some(address.as_str()))
        .await?;
    ensure!(answer.attr("type").is_none(), "{answer}");
    Ok(())
}

/// While a slow write has the only connection, the other rooms' changes gather for the next statement.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_rooms_of_an_ended_session_share_their_writes() -> Result<()> {
    let counts = StatementCounts::start()?;
    let cluster = Cluster::start_on(counts.database.clone(), 1, "storage.login_connections = 1")?;
    let server = &cluster.members[0];
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    let mut anna = log_in(server, "anna", PASSWORD).await?;
    let mut bert = log_in(server, "bert", PASSWORD).await?;
    for number in 0..ROOMS {
        let room = format!("hall-{number}@conference.localhost");
        join(&mut anna, &room, "anna").await?;
        let unlock = format!(
            "<iq type='set' id='unlock' to='{room}'><query xmlns='http://jabber.org/protocol/muc#owner'>\
             <x xmlns='jabber:x:data' type='submit'/></query></iq>"
        );
        anna.send(unlock.as_bytes()).await?;
        anna.until(|node| node.attr("id") == Some("unlock")).await?;
        join(&mut bert, &room, "bert").await?;
    }

    let database = cluster.dsn.rsplit('/').next().context("no database")?;
    let slow = "CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.3); RETURN NULL; END';
                CREATE TRIGGER slow BEFORE DELETE ON room_occupant EXECUTE FUNCTION slow()";
    block_in_place(|| cluster.database.sql(database, slow))?;
    counts.reset()?;
    bert.close().await?;
    for _ in 0..ROOMS {
        anna.until(|node| node.attr("type") == Some("unavailable"))
            .await?;
    }

    let writes = counts.calls("INSERT INTO room_occupant")?;
    ensure!((1..ROOMS).contains(&writes), "{writes} writes");
    Ok(())
}
