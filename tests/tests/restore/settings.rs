//! A restore keeps the stricter settings of rooms and stored hosts, and the bans and ends of temporary rooms.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::Client;
use serde_json::json;

use super::removals::{self, HISTORY, log_in, on_postgresql, run_all, show};
use super::{PASSWORD, back_up, file, restore};

const TEAM: &str = "team@conference.localhost";
const NEWS: &str = "news@conference.localhost";
const STRICTER: &str = "onlyadminswrite=1 changesubject=0 registration=0 reservednick=1 canchangenick=0 enablearchiving=0 \
                        allowpm=moderators presencebroadcast=moderator getmemberlist=moderator maxhistoryfetch=5 duration=30 \
                        retentiondays=7";

fn check_room(server: &Server, room: &str, expected: &str) -> Result<()> {
    let shown = show(server, "room", room)?;
    let settings = shown["settings"].as_array().cloned().unwrap_or_default();
    for (name, value) in expected.split(' ').filter_map(|one| one.split_once('=')) {
        let setting = settings.iter().find(|one| one["name"] == name);
        assert_eq!(
            setting.map(|one| &one["values"]),
            Some(&json!([value])),
            "{name}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rooms_and_hosts_keep_their_stricter_settings() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let commands = [
        "user add anna@localhost",
        "host add shop.test --no-dns registration=true invitations=accounts allowlist=a.test registration_approval=true",
        &format!("room create {TEAM} --owner anna@localhost changesubject=1 maxhistoryfetch=20"),
        &format!(
            "room create {NEWS} --owner anna@localhost everybody=1 allowpm=none retentiondays=30"
        ),
    ];
    run_all(&server, &commands).await?;
    let backup = back_up(&server, "backup").await?;
    let commands = [
        "host set shop.test registration=false invitations=admins isolated=true blocklist=pest@localhost allowlist=b.test \
         registration_approval=false anonymous=true archive_retention_days=14 archive=roster archive_force=off erase_retracted=true",
        &format!("room set {TEAM} {STRICTER}"),
        &format!("room set {NEWS} everybody=0 allowpm=anyone retentiondays=0"),
    ];
    run_all(&server, &commands).await?;
    server.terminate()?;

    let said = restore(&server, &backup, &["--replace"])?;
    ensure!(said.contains("shop.test was restricted"), "{said}");
    ensure!(!std::fs::read_to_string(file(&server))?.contains("pest@"));
    check_room(&server, TEAM, STRICTER)?;
    check_room(&server, NEWS, "everybody=0 allowpm=none retentiondays=30")?;
    let host = show(&server, "host", "shop.test")?;
    for (key, value) in [
        ("registration", json!(false)),
        ("registration_approval", json!(true)),
        ("invitations", json!("admins")),
        ("isolated", json!(true)),
        ("anonymous", json!(false)),
        ("allowlist", json!(["b.test"])),
        ("blocklist", json!(["pest@localhost"])),
        ("archive_retention_days", json!(14)),
        ("archive", json!("roster")),
        ("archive_force", json!("off")),
        ("erase_retracted", json!(true)),
    ] {
        assert_eq!(host["options"][key], value, "{key}");
    }

    let undo = ["--replace", "--undo-since", "2020-01-01T00:00:00Z"];
    restore(&server, &backup, &undo)?;
    check_room(&server, TEAM, "retentiondays=0")?;
    let host = show(&server, "host", "shop.test")?;
    assert_eq!(host["options"]["archive_retention_days"], json!(null));
    Ok(())
}

async fn ask(client: &mut Client, room: &str, payload: &str) -> Result<()> {
    let request = format!("<iq type='set' id='s' to='{room}'>{payload}</iq>");
    client.send(request.as_bytes()).await?;
    let answer = client.until(|node| node.attr("id") == Some("s")).await?;
    ensure!(answer.attr("type") == Some("result"), "{answer}");
    Ok(())
}

/// Creates a temporary room, and writes a message in it.
async fn create_temporary(owner: &mut Client, room: &str) -> Result<()> {
    let join = format!(
        "<presence to='{room}/owner'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    owner.send(join.as_bytes()).await?;
    let form = "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'>\
                <field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#roomconfig</value></field>\
                <field var='muc#roomconfig_persistentroom'><value>0</value></field>\
                <field var='muc#roomconfig_enablearchiving'><value>1</value></field></x></query>";
    ask(owner, room, form).await?;
    let message =
        format!("<message type='groupchat' to='{room}' id='m'><body>agenda</body></message>");
    owner.send(message.as_bytes()).await?;
    owner
        .until(|node| node.attr("id") == Some("m"))
        .await
        .map(drop)
}

async fn temporary_rooms_stay_closed(
    server: &Server,
    empty: impl Fn() -> Result<()>,
) -> Result<()> {
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    let mut anna = log_in(server, "anna").await?;
    create_temporary(&mut anna, TEAM).await?;
    create_temporary(&mut anna, NEWS).await?;
    // A session that can be resumed keeps its rooms from ending when the server stops.
    anna.send(b"<enable xmlns='urn:xmpp:sm:3' resume='true'/>")
        .await?;
    anna.until(|node| node.name == "enabled").await?;
    let messages = removals::ask(&mut anna, NEWS, HISTORY).await?;
    ensure!(messages.contains(">agenda<"), "{messages}");

    let backup = back_up(server, "backup").await?;
    let commands = [
        &*format!("room set {TEAM} --outcast bert@localhost"),
        &format!("room set {TEAM} membersonly=1 passwordprotectedroom=1 roomsecret=sesame"),
    ];
    run_all(server, &commands).await?;
    let destroy = "<query xmlns='http://jabber.org/protocol/muc#owner'><destroy/></query>";
    let later = "later@conference.localhost";
    create_temporary(&mut anna, later).await?;
    for room in [later, NEWS] {
        ask(&mut anna, room, destroy).await?;
    }
    server.terminate()?;
    drop(anna);

    empty()?;
    let said = restore(server, &backup, &["--replace"])?;
    for hint in [
        format!("bert@localhost in {TEAM} was lowered to outcast"),
        format!("{TEAM} got a new password"),
    ] {
        ensure!(said.contains(&hint), "{hint}: {said}");
    }
    ensure!(!said.contains(NEWS), "{said}");
    check_room(server, TEAM, "persistentroom=0 membersonly=1")?;
    let recorded = std::fs::read_to_string(file(server))?;
    ensure!(!recorded.contains("\"cleared "), "{recorded}");

    server.run()?;
    // Only the creator of a room can configure it.
    let mut bert = log_in(server, "bert").await?;
    create_temporary(&mut bert, NEWS).await?;
    let messages = removals::ask(&mut bert, NEWS, HISTORY).await?;
    ensure!(messages.matches(">agenda<").count() == 1, "{messages}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn temporary_rooms_stay_closed_on_sqlite() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    temporary_rooms_stay_closed(&server, || Ok(())).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn temporary_rooms_stay_closed_on_postgresql() -> Result<()> {
    on_postgresql(async |server, empty| temporary_rooms_stay_closed(server, empty).await).await
}
