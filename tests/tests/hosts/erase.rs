//! A removed host keeps its data until it is erased, and then leaves nothing.

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::Client;
use rusqlite::Connection;
use rusqlite::types::ValueRef;

use super::{befriend, eider, eider_json, gets, log_in, pubsub, refuses, request};
use crate::uploads::bench::Browser;

/// Stores something of every kind for the client's host. Returns the id of an uploaded file.
async fn fill(server: &Server, client: &mut Client) -> Result<String> {
    let (host, account) = (client.domain.clone(), format!("anna@{}", client.domain));
    for words in [
        format!("room create hall@conference.{host} --owner {account}"),
        format!("room create gone@conference.{host} --owner {account}"),
        format!("room destroy gone@conference.{host}"),
        format!("invite --host {host}"),
    ] {
        eider(server, &words).await?;
    }
    pubsub(client, &host, "<create node='news'/>").await?;
    let stanzas = format!(
        "<presence to='hall@conference.{host}/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>\
         <message type='groupchat' to='hall@conference.{host}'><body>in the room</body></message>\
         <message type='chat' to='{account}'><body>a note</body></message>"
    );
    client.send(stanzas.as_bytes()).await?;
    gets(client, "in the room").await?;
    let report = "<block xmlns='urn:xmpp:blocking'><item jid='eve@far.example'>\
                  <report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/></item></block>";
    client.ask("set", "report", report).await?;
    let slot = "<request xmlns='urn:xmpp:http:upload:0' filename='a' size='1'/>";
    let slot = request(client, "get", &format!("upload.{host}"), slot).await?;
    let url = slot
        .split(['\'', '"'])
        .find(|part| part.starts_with("https://"));
    let url = url.with_context(|| slot.clone())?;
    let status = Browser::new(server, None)?
        .put(&url.replace(&host, "localhost"), b"x")
        .await?;
    ensure!(status == 201, "{url}: {status}");
    Ok(url.rsplit('/').nth(1).context("an id")?.to_owned())
}

/// The tables in which this text occurs.
fn tables_with(server: &Server, text: &str) -> Result<Vec<String>> {
    let database = Connection::open(server.directory.join("data/eider.sqlite"))?;
    let mut tables = database.prepare("SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'message_words%' ORDER BY name")?;
    let mut found = Vec::new();
    for table in tables.query_map([], |row| row.get::<_, String>(0))? {
        let table = table?;
        let mut all = database.prepare(&format!("SELECT * FROM {table}"))?;
        let columns = all.column_count();
        let has = |value: ValueRef<'_>| {
            value
                .as_bytes()
                .is_ok_and(|bytes| String::from_utf8_lossy(bytes).contains(text))
        };
        let mut rows = all.query_map([], |row| {
            Ok((0..columns).any(|at| row.get_ref(at).is_ok_and(has)))
        })?;
        if rows.any(|has| has == Ok(true)) {
            found.push(table);
        }
    }
    Ok(found)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_host_comes_back_until_it_is_erased() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let (mut clients, mut files) = (Vec::new(), Vec::new());
    for host in ["shop.test", "other.test"] {
        eider(&server, &format!("host add {host} max_accounts=9")).await?;
        eider(&server, &format!("user add anna@{host}")).await?;
        let mut client = log_in(&server, &format!("anna@{host}"), "desk").await?;
        let id = fill(&server, &mut client).await?;
        files.push(
            server
                .directory
                .join("data/uploads")
                .join(&id[..2])
                .join(&id),
        );
        clients.push(client);
    }
    let [anna, other] = &mut clients[..] else {
        unreachable!()
    };
    befriend([anna, other]).await?;

    eider(&server, "host remove shop.test").await?;
    gets(anna, "host-gone").await?;
    ensure!(log_in(&server, "anna@shop.test", "desk").await.is_err());
    eider(&server, "host add shop.test").await?;
    let mut anna = log_in(&server, "anna@shop.test", "desk").await?;
    anna.ask("set", "archive", "<query xmlns='urn:xmpp:mam:2'/>")
        .await?;
    gets(&mut anna, "a note").await?;
    let shown = eider_json(&server, "host show shop.test").await?;
    ensure!(shown["options"]["max_accounts"] == 9, "{shown}");

    // The first erasure fails halfway, and the server crashes.
    let database = Connection::open(server.directory.join("data/eider.sqlite"))?;
    database.execute_batch("CREATE TRIGGER broken BEFORE DELETE ON abuse_report BEGIN SELECT RAISE(ABORT, 'broken'); END")?;
    refuses(&server, "host remove shop.test --erase", "broken").await?;
    server.kill();
    database.execute_batch("DROP TRIGGER broken")?;
    server.run()?;
    refuses(&server, "host add shop.test", "--erase").await?;
    eider(&server, "host remove shop.test --erase").await?;

    // The contact keeps a roster item, but no subscription.
    let left = tables_with(&server, "shop.test")?;
    ensure!(left == ["audit_entry", "roster"], "{left:?}");
    let contact = eider_json(&server, "roster list anna@other.test").await?;
    ensure!(contact["subscription"] == "none", "{contact}");
    ensure!(!files[0].exists() && files[1].exists(), "{files:?}");
    let kept = tables_with(&server, "other.test")?;
    for table in [
        "abuse_report",
        "account",
        "invitation",
        "message",
        "pubsub_node",
        "room",
        "room_gone",
        "upload",
    ] {
        ensure!(kept.iter().any(|one| one == table), "{table}: {kept:?}");
    }
    eider(&server, "host add shop.test").await?;
    let shown = eider_json(&server, "host show shop.test").await?;
    ensure!(
        shown["accounts"] == 0 && shown["options"]["max_accounts"].is_null(),
        "{shown}"
    );
    Ok(())
}
