//! Channels for everybody on a host, from the administrator's command to the users' phones. The script `channels` covers who may
//! write.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eider_tests::harness::{Cluster, Kind, Server, WEBHOOK_SECRET, Webhook, is_long, older_binary};
use eider_tests::scripts::client::{Client, TIMEOUT, Transport};
use eider_tests::scripts::control;
use eider_tests::scripts::run::PASSWORD;
use serde_json::json;
use tokio::task::block_in_place;

use crate::commands::{refused, run};

const ROOM: &str = "news@conference.localhost";
const BOOKMARKS: &str = "<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='urn:xmpp:bookmarks:1'/></pubsub>";
const REGISTER: &str = "<enable xmlns='urn:xmpp:push:0' jid='localhost' node='n'><x xmlns='jabber:x:data' type='submit'>\
    <field var='service'><value>webhook</value></field><field var='device_id'><value>phone</value></field></x></enable>";
const LIST: &str = "<inbox xmlns='urn:xmpp:inbox:1'><select xmlns='urn:eider:conversations:0' groups='all'/></inbox>";

async fn set(server: &Server, change: &str) -> Result<String> {
    run(server, &format!("room set {ROOM} {change}"), "").await
}

async fn say(server: &Server, text: &str) -> Result<String> {
    run(
        server,
        &format!("send {ROOM} {text} --from anna@localhost"),
        "",
    )
    .await
}

async fn log_in(server: &Server, user: &str) -> Result<Client> {
    Client::log_in(Transport::Direct, server, (user, PASSWORD), "desk").await
}

/// Everything that a client receives up to the answer to a request. `to` is empty for the user's own account.
async fn answers(client: &mut Client, kind: &str, to: &str, payload: &str) -> Result<String> {
    let to = if to.is_empty() {
        String::new()
    } else {
        format!(" to='{to}'")
    };
    let request = format!("<iq type='{kind}' id='q'{to}>{payload}</iq>");
    client.send(request.as_bytes()).await?;
    let mut received = String::new();
    loop {
        let stanza = client.until(|_| true).await?;
        received += &stanza.to_string();
        if stanza.name == "iq" && stanza.attr("id") == Some("q") {
            return Ok(received);
        }
    }
}

async fn archive(client: &mut Client) -> Result<String> {
    answers(client, "set", ROOM, "<query xmlns='urn:xmpp:mam:2'/>").await
}

/// Waits for work that the server does in the background.
async fn eventually(what: &str, mut is_done: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    let patience = if is_long() { 60 * TIMEOUT } else { 4 * TIMEOUT };
    let began = Instant::now();
    while !is_done().await? {
        ensure!(began.elapsed() < patience, "timed out: {what}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

async fn until_bookmarked(client: &mut Client, wanted: bool) -> Result<()> {
    let is_done =
        async || Ok(answers(client, "get", "", BOOKMARKS).await?.contains(ROOM) == wanted);
    eventually("the bookmark", is_done).await
}

/// The user names of the room's plain members.
fn members(server: &Server) -> Result<Vec<String>> {
    let rows = server.json_rows(&["room", "affiliations", ROOM])?;
    let members = rows.iter().filter(|row| row["affiliation"] == "member");
    let jids = members.filter_map(|row| row["jid"].as_str());
    Ok(jids.map(|jid| jid.replace("@localhost", "")).collect())
}

async fn until_members(server: &Server, wanted: &[&str]) -> Result<()> {
    eventually("the members", async || Ok(members(server)? == wanted)).await
}

/// A server whose room has an earlier message, the member Carl, and a ban of Dora.
async fn with_room(config: &str) -> Result<Server> {
    let server = Server::start(Kind::Eider, config)?;
    let users = ["anna", "bert", "carl", "dora"].map(String::from);
    server.add_accounts(&users, PASSWORD).await?;
    let people = "--owner anna@localhost --member carl@localhost --outcast dora@localhost";
    run(
        &server,
        &format!("room create {ROOM} whois=anyone {people}"),
        "",
    )
    .await?;
    say(&server, "earlier").await?;
    Ok(server)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_company_informs_its_present_and_future_staff() -> Result<()> {
    let mut phones = Webhook::start().await?;
    let config = format!(
        "[[push.services]]\nkind = 'webhook'\nurl = '{}'\nkey = '{WEBHOOK_SECRET}'\ninclude = ['text']\n",
        phones.url
    );
    let server = with_room(&config).await?;
    let mut bert = log_in(&server, "bert").await?;
    bert.ask("set", "e", REGISTER).await?;

    set(&server, "everybody=1").await?;
    until_members(&server, &["bert", "carl"]).await?;
    say(&server, "welcome").await?;
    assert_eq!(
        phones.call().await?.answer(200, "")["notification"]["body"],
        "welcome"
    );
    assert!(answers(&mut bert, "get", "", LIST).await?.contains(ROOM));
    until_bookmarked(&mut bert, true).await?;
    let read = archive(&mut bert).await?;
    assert!(
        read.contains(">welcome<") && !read.contains(">earlier<"),
        "{read}"
    );
    assert!(!read.contains("anna@localhost"), "{read}");
    assert!(
        server
            .json_rows(&["roster", "list", "bert@localhost"])?
            .is_empty()
    );

    // A notification of the muted message would come before that of the chat, or name the room.
    let token = server.token("app --scope messages:write").await?;
    let mute = json!({ "account": "bert@localhost", "with": ROOM, "muted": true });
    let answer = server.api(&token, "conversation-set", mute).await?;
    ensure!(answer.status == 200, "{answer:?}");
    say(&server, "muted").await?;
    run(
        &server,
        "send bert@localhost direct --from anna@localhost",
        "",
    )
    .await?;
    assert_eq!(
        phones.call().await?.answer(200, "")["notification"]["body"],
        "direct"
    );

    server.add_accounts(&["emil".to_owned()], PASSWORD).await?;
    until_members(&server, &["bert", "carl", "emil"]).await?;
    say(&server, "later").await?;
    let read = archive(&mut log_in(&server, "emil").await?).await?;
    assert!(
        read.contains(">later<") && !read.contains(">welcome<"),
        "{read}"
    );

    for change in [
        "whois=anyone",
        "hidehistory=0",
        "onlyadminswrite=0",
        "allowinvites=1",
        "roomsecret=word",
    ] {
        refused(
            &server,
            &format!("room set {ROOM} {change}"),
            "a channel for everybody needs",
        )
        .await?;
    }
    set(&server, "everybody=0").await?;
    until_members(&server, &["carl"]).await?;
    until_bookmarked(&mut bert, false).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_keeps_a_channel_and_who_it_has_added() -> Result<()> {
    let old = with_room("").await?;
    set(&old, "everybody=1").await?;
    until_bookmarked(&mut log_in(&old, "bert").await?, true).await?;
    let new = Server::start(Kind::Eider, "")?;
    let directory = old.directory.join("export");
    run(&old, &format!("export {}", directory.display()), "").await?;
    run(&new, &format!("import {}", directory.display()), "").await?;

    // This command has the keeper look at once.
    new.add_accounts(&["emil".to_owned()], PASSWORD).await?;
    run(&new, "group add Team@localhost", "").await?;
    until_members(&new, &["bert", "carl", "emil"]).await?;
    assert!(
        !archive(&mut log_in(&new, "bert").await?)
            .await?
            .contains(">earlier<")
    );

    set(&new, "everybody=0").await?;
    until_members(&new, &["carl"]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn filling_a_channel_continues_after_a_crash() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let size = if is_long() { 2_500 } else { 5 };
    let names: Vec<String> = (0..size).map(|number| format!("m{number:04}")).collect();
    control::add_accounts(&server, &names, PASSWORD).await?;
    let last = &names[size - 1];
    block_in_place(|| server.terminate())?;
    run(
        &server,
        &format!("room create {ROOM} everybody=1 --owner m0000@localhost"),
        "",
    )
    .await?;

    // The first members are stored, but none has a bookmark.
    server.kill_at("room-changed:1");
    server.begin()?;
    block_in_place(|| server.await_exit())?;
    server.kill_at("");
    block_in_place(|| server.run())?;

    until_bookmarked(&mut log_in(&server, last).await?, true).await?;
    assert_eq!(members(&server)?, names[1..]);
    let findings = server.json_rows(&["check", "--no-dns"])?;
    assert!(findings.iter().all(|one| one["id"] != "channel-incomplete"));

    // The end of a channel is noticed even if no server was running.
    block_in_place(|| server.terminate())?;
    set(&server, "everybody=0").await?;
    block_in_place(|| server.run())?;
    until_members(&server, &[]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_who_is_removed_before_her_bookmark_is_written_stays_out() -> Result<()> {
    let server = with_room("").await?;
    let database = || rusqlite::Connection::open(server.directory.join("data/eider.sqlite"));
    let is_applied = async || -> Result<bool> {
        let sql = "SELECT count(*) = 0 FROM group_account WHERE changed > applied";
        Ok(database()?.query_row(sql, [], |row| row.get(0))?)
    };
    set(&server, "everybody=1").await?;
    until_members(&server, &["bert", "carl"]).await?;
    eventually("the bookmarks", is_applied).await?;

    // The grants are set back to their state before the bookmarks, which lasts for minutes on a large host.
    block_in_place(|| server.terminate())?;
    let sql = r#"UPDATE group_account SET changed = changed + 1,
        rooms = replace(rooms, '"is_done":true', '"is_done":false') WHERE rooms LIKE '%"channel":%'"#;
    assert_eq!(database()?.execute(sql, [])?, 3);
    set(&server, "--none bert@localhost").await?;
    block_in_place(|| server.run())?;

    eventually("the second update", is_applied).await?;
    assert_eq!(members(&server)?, ["carl"]);
    Ok(())
}

#[tokio::test]
async fn the_check_names_a_channel_that_lacks_accounts() -> Result<()> {
    let server = with_room("").await?;
    server.terminate()?;
    set(&server, "everybody=1").await?;
    let findings = server.json_rows(&["check", "--no-dns"])?;
    assert!(
        findings.iter().any(|one| one["id"] == "channel-incomplete"),
        "{findings:?}"
    );
    Ok(())
}

/// With `EIDER_OLDER`, the second member is too old for channels.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn everybody_is_included_in_a_cluster() -> Result<()> {
    let cluster = Cluster::start(2, "")?;
    let server = &*cluster.members[0];
    server
        .add_accounts(&["anna", "bert"].map(String::from), PASSWORD)
        .await?;
    run(
        server,
        &format!("room create {ROOM} --owner anna@localhost"),
        "",
    )
    .await?;
    if older_binary().is_some() {
        refused(
            server,
            &format!("room set {ROOM} everybody=1"),
            "lacks some of these arguments",
        )
        .await?;
        let form = "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'>\
            <field var='x-muc#roomconfig_onlyadminswrite'><value>1</value></field></x></query>";
        answers(&mut log_in(server, "anna").await?, "set", ROOM, form).await?;
        let shown = server.json_rows(&["room", "show", ROOM])?;
        let mut settings = shown[0]["settings"].as_array().into_iter().flatten();
        assert!(settings.any(|one| one["name"] == "onlyadminswrite" && one["values"][0] == "0"));
        return Ok(());
    }

    // The members need a moment to learn each other's versions.
    eventually("the setting", async || {
        Ok(set(server, "everybody=1").await.is_ok())
    })
    .await?;
    until_members(server, &["bert"]).await?;
    until_bookmarked(&mut log_in(&cluster.members[1], "bert").await?, true).await
}
