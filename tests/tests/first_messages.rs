//! A session's first message needs no read from PostgreSQL, also just after a crash, and resends are still recognised.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::Client;

/// Ends a test that hangs.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Each comparison with the stored messages includes this read.
const READS: &str = "query LIKE 'SELECT at, key FROM resend_key %'";
/// The read of heads, with which the preparation of an account ends. It returns a row for each account.
const HEADS: &str = "query LIKE 'WITH h AS %'";

/// Adds up a column of `pg_stat_statements`.
fn sum(database: &Postgres, column: &str, statements: &str) -> Result<u32> {
    let sql =
        format!("SELECT coalesce(sum({column}), 0) FROM pg_stat_statements WHERE {statements}");
    Ok(database.sql("eider", &sql)?.trim().parse()?)
}

fn reset(database: &Postgres) -> Result<()> {
    database.sql("eider", "SELECT pg_stat_statements_reset()")?;
    Ok(())
}

async fn start() -> Result<(Postgres, Server)> {
    let database = Postgres::start(&["fsync=off", "shared_preload_libraries=pg_stat_statements"])?;
    let url = database.database("eider")?;
    let config = format!("[storage]\nengine = 'postgres'\ndsn = '{url}'");
    let server = Server::start(Kind::Eider, &config)?;
    database.sql("eider", "CREATE EXTENSION pg_stat_statements")?;
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, "pencil").await?;
    Ok((database, server))
}

async fn login(server: &Server, user: &str) -> Result<Client> {
    let mut client = Client::connect(server, user, false).await?;
    client.open().await?;
    client.start_tls().await?;
    client.authenticate("pencil").await?;
    client.bind("phone").await?;
    Ok(client)
}

/// Logs in, and waits until the server has prepared the account's archive.
async fn first_login(server: &Server, database: &Postgres, user: &str) -> Result<Client> {
    reset(database)?;
    let client = login(server, user).await?;
    until_prepared(database, 1).await?;
    Ok(client)
}

/// Waits until the server has prepared this many archives since the last reset.
async fn until_prepared(database: &Postgres, archives: u32) -> Result<()> {
    let began = Instant::now();
    while sum(database, "rows", HEADS)? < archives {
        ensure!(began.elapsed() < TIMEOUT, "an archive is not prepared");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

async fn write(server: &Server, client: &mut Client, id: &str) -> Result<()> {
    let message = format!(
        "<message type='chat' to='bert@{}' id='{id}'><body>x</body><origin-id xmlns='urn:xmpp:sid:0' id='{id}'/></message>",
        server.domain
    );
    client.send(message.as_bytes()).await?;
    client.barrier().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_resend_is_compared_with_the_archive() -> Result<()> {
    let (database, server) = start().await?;

    let mut anna = login(&server, "anna").await?;
    write(&server, &mut anna, "before-crash").await?;
    server.kill();
    tokio::task::block_in_place(|| server.run())?;

    let mut anna = first_login(&server, &database, "anna").await?;
    let _bert = first_login(&server, &database, "bert").await?;
    for id in ["first-session", "second-session"] {
        reset(&database)?;
        write(&server, &mut anna, id).await?;
        let reads = sum(&database, "calls", READS)? + sum(&database, "calls", HEADS)?;
        ensure!(reads == 0, "{reads} reads for {id}");

        anna.cut();
        anna = login(&server, "anna").await?;
    }

    for id in ["before-crash", "first-session", "second-session"] {
        reset(&database)?;
        write(&server, &mut anna, id).await?;
        ensure!(sum(&database, "calls", READS)? > 0, "{id} is not compared");

        anna.cut();
        anna = login(&server, "anna").await?;
    }
    let rows = database.sql("eider", "SELECT count(*) FROM archive")?;
    ensure!(rows.trim() == "6", "{rows} rows for three messages");
    Ok(())
}

async fn login_and_join(server: &Server, room: &str) -> Result<Client> {
    let mut client = login(server, "anna").await?;
    let presence = format!(
        "<presence to='{room}/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    client.send(presence.as_bytes()).await?;
    client.until(|node| node.name == "presence").await?;
    Ok(client)
}

async fn write_to_room(client: &mut Client, room: &str, id: &str) -> Result<()> {
    let message = format!(
        "<message type='groupchat' to='{room}' id='{id}'><body>x</body><origin-id xmlns='urn:xmpp:sid:0' id='{id}'/></message>"
    );
    client.send(message.as_bytes()).await?;
    client.barrier().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_room_that_knows_its_origin_ids_stores_a_resend_once() -> Result<()> {
    let (database, server) = start().await?;
    let room = format!("hall@conference.{}", server.domain);
    let mut anna = login_and_join(&server, &room).await?;
    let keep = format!(
        "<iq type='set' id='keep' to='{room}'><query xmlns='http://jabber.org/protocol/muc#owner'>\
         <x xmlns='jabber:x:data' type='submit'><field var='muc#roomconfig_persistentroom'><value>1</value></field></x>\
         </query></iq>"
    );
    anna.send(keep.as_bytes()).await?;
    anna.until(|node| node.attr("id") == Some("keep")).await?;
    write_to_room(&mut anna, &room, "before-crash").await?;
    server.kill();
    reset(&database)?;
    tokio::task::block_in_place(|| server.run())?;

    for (new, resent) in [("first", "before-crash"), ("second", "first")] {
        let mut anna = login_and_join(&server, &room).await?;
        // These are the archives of the account and the room.
        until_prepared(&database, 2).await?;
        write_to_room(&mut anna, &room, new).await?;
        write_to_room(&mut anna, &room, resent).await?;
        anna.cut();
    }
    let rows = database.sql("eider", "SELECT count(*) FROM archive")?;
    ensure!(rows.trim() == "3", "{rows} rows for three messages");
    Ok(())
}
