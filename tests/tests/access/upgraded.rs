//! Access that 0.6.0 has left open ends after the upgrade.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;
use serde_json::json;

use super::creators::{in_console, log_in_to_console};
use super::{eider, expect, until};
use crate::pages::{get, link};

const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
/// What 0.6.0 does at its start to a database that this version has used.
const ROLL_BACK: &str = r#"UPDATE meta SET value = CAST(json_remove(CAST(value AS TEXT), '$.limits."stored by 0.7.0"') AS BLOB)
    WHERE key = 'deletion_pace'"#;

async fn start(config: &str) -> Result<Server> {
    let server = Server::start(Kind::Eider, config)?;
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    Ok(server)
}

/// Restarts the server on the data that `sql` has made look like that of 0.6.0.
fn upgrade(server: &Server, sql: &str) -> Result<()> {
    server.terminate()?;
    rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?.execute_batch(sql)?;
    server.run()?;
    Ok(())
}

async fn log_in(server: &Server, user: &str) -> Result<Client> {
    Client::log_in(Transport::Direct, server, (user, PASSWORD), "desk").await
}

/// Whether anna's PEP service grants a request.
async fn is_granted(client: &mut Client, kind: &str, payload: &str) -> Result<bool> {
    let pubsub = format!("<pubsub xmlns='{PUBSUB}'>{payload}</pubsub>");
    let request = format!("<iq type='{kind}' id='q' to='anna@localhost'>{pubsub}</iq>");
    client.send(request.as_bytes()).await?;
    let answer = client.until(|node| node.attr("id") == Some("q")).await?;
    Ok(answer.attr("type") == Some("result"))
}

#[tokio::test]
async fn contacts_lose_access_to_bookmarks_and_read_positions() -> Result<()> {
    const PRIVATE: [&str; 3] = [
        "urn:xmpp:bookmarks:1",
        "storage:bookmarks",
        "urn:xmpp:mds:displayed:0",
    ];
    const SHARED: &str = "urn:example:mood";
    let server = start("").await?;
    let mut anna = log_in(&server, "anna").await?;
    let mut bert = log_in(&server, "bert").await?;
    for node in PRIVATE.into_iter().chain([SHARED]) {
        // The server may have created a node of bookmarks already.
        is_granted(&mut anna, "set", &format!("<create node='{node}'/>")).await?;
    }
    bert.send(b"<presence type='subscribe' to='anna@localhost'/>")
        .await?;
    bert.barrier().await?;
    anna.send(b"<presence type='subscribed' to='bert@localhost'/>")
        .await?;
    anna.barrier().await?;
    drop((anna, bert));

    let share = "UPDATE pubsub_node SET config = CAST(replace(CAST(config AS TEXT), 'whitelist', 'presence') AS BLOB)";
    upgrade(&server, &format!("{share}; {ROLL_BACK}"))?;
    let mut anna = log_in(&server, "anna").await?;
    let mut bert = log_in(&server, "bert").await?;
    let items = |node: &str| format!("<items node='{node}'/>");
    for node in PRIVATE {
        until(async || {
            ensure!(!is_granted(&mut bert, "get", &items(node)).await?, "{node}");
            Ok(())
        })
        .await?;
        ensure!(is_granted(&mut anna, "get", &items(node)).await?, "{node}");
    }
    ensure!(is_granted(&mut bert, "get", &items(SHARED)).await?);
    Ok(())
}

const REOPEN_LINKS: &str = "
    UPDATE invitation SET room = (SELECT room FROM invitation c WHERE c.id = invitation.id || '/closed')
    WHERE state = 0 AND room IS NULL;
    DELETE FROM invitation WHERE state = 3;
    DELETE FROM meta WHERE key = 'old_retractions'";

/// Creates a link from anna into a room or a group.
fn invite(server: &Server, option: &str, target: &str) -> Result<String> {
    let from = "anna@localhost";
    link(
        server,
        &["invite", "--from", from, "--uses", "3", option, target],
    )
}

#[tokio::test]
async fn links_into_a_room_with_a_ban_are_closed() -> Result<()> {
    const GUARDED: &str = "guarded@conference.localhost";
    const QUIET: &str = "quiet@conference.localhost";
    let server = start("").await?;
    for (group, room) in [("Guarded", GUARDED), ("Quiet", QUIET)] {
        for command in [
            format!("group add {group}@localhost anna@localhost --room {room}"),
            format!("room set {room} --owner anna@localhost"),
        ] {
            eider(&server, &command).await?;
        }
        invite(&server, "--room", room)?;
    }
    let guarded = invite(&server, "--group", "Guarded")?;
    let quiet = invite(&server, "--group", "Quiet")?;
    eider(
        &server,
        &format!("room set {GUARDED} --outcast bert@localhost"),
    )
    .await?;

    upgrade(&server, REOPEN_LINKS)?;
    until(async || {
        ensure!(!get(&server, &guarded, "").await?.is_ok());
        Ok(())
    })
    .await?;
    let listed = server.json_rows(&["invite", "list"])?;
    let rooms = Vec::from_iter(listed.iter().filter_map(|one| one["room"].as_str()));
    ensure!(rooms == [QUIET], "{listed:?}");
    get(&server, &quiet, "").await?.expect(200, &[]);
    Ok(())
}

#[tokio::test]
async fn links_from_before_a_member_was_disabled_are_closed() -> Result<()> {
    const ROOM: &str = "team@conference.localhost";
    let server = start("").await?;
    eider(
        &server,
        "group add Team@localhost anna@localhost bert@localhost",
    )
    .await?;
    let create = format!("room create {ROOM} --owner anna@localhost --member bert@localhost");
    eider(&server, &create).await?;
    let earlier = invite(&server, "--group", "Team")?;
    invite(&server, "--room", ROOM)?;
    eider(&server, "user disable bert@localhost").await?;
    let later = invite(&server, "--group", "Team")?;

    upgrade(&server, REOPEN_LINKS)?;
    until(async || {
        ensure!(!get(&server, &earlier, "").await?.is_ok());
        Ok(())
    })
    .await?;
    let listed = server.json_rows(&["invite", "list"])?;
    ensure!(listed.iter().all(|one| one["room"] != ROOM), "{listed:?}");
    get(&server, &later, "").await?.expect(200, &[]);
    Ok(())
}

#[tokio::test]
async fn components_get_their_creators_from_the_audit_log() -> Result<()> {
    let server = start("admin.accounts = ['anna@localhost']\nfederation = {}").await?;
    let cookie = log_in_to_console(&server, "anna@localhost", PASSWORD).await?;
    for name in ["a", "b"] {
        let form = format!("component/name={name}.localhost&component/secret={PASSWORD}");
        in_console(&server, &cookie, "component-add", &form).await?;
    }
    let token = server.token("app --scope all").await?;
    let new =
        json!({ "component": { "name": "c.localhost", "secret": PASSWORD, "further_names": [] } });
    expect(&server.api(&token, "component-add", new).await?, 200, "")?;
    eider(&server, "token remove app").await?;
    server.token("app --scope all").await?;

    upgrade(
        &server,
        "UPDATE meta SET value = CAST(json_remove(CAST(value AS TEXT), '$.components[0].creator', '$.components[1].creator',
             '$.components[2].creator') AS BLOB) WHERE key = 'components';
         DELETE FROM audit_entry WHERE arguments LIKE '%b.localhost%'",
    )?;
    let list = || server.json_rows(&["component", "list"]);
    until(async || {
        ensure!(list()?[0]["created_by"] == "anna@localhost");
        Ok(())
    })
    .await?;
    let listed = list()?;
    ensure!(listed[0]["paused"].is_null(), "{listed:?}");
    ensure!(listed[1]["created_by"].is_null(), "{listed:?}");
    // The new token with that name is not its creator.
    ensure!(listed[2]["paused"].is_string(), "{listed:?}");
    let findings = format!("{:?}", server.json_rows(&["check"])?);
    ensure!(
        findings.contains("component b.localhost has no known creator"),
        "{findings}"
    );

    eider(&server, "user disable anna@localhost").await?;
    ensure!(list()?[0]["paused"].is_string());
    Ok(())
}
