//! Channels for everybody on a host, from the administrator's command to the users' phones. The script `channels` covers who may
//! write.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64_URL;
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

fn is_off(server: &Server, setting: &str) -> Result<bool> {
    let shown = server.json_rows(&["room", "show", ROOM])?;
    let mut settings = shown[0]["settings"].as_array().into_iter().flatten();
    Ok(settings.any(|one| one["name"] == setting && one["values"][0] == "0"))
}

async fn until_members(server: &Server, wanted: &[&str]) -> Result<()> {
    eventually("the members", async || Ok(members(server)? == wanted)).await
}

/// Has the keeper finish a round, which it otherwise does every ten seconds.
async fn finish_round(server: &Server, group: &str) -> Result<()> {
    let command = format!("group add {group}@localhost");
    run(server, &command, "").await.map(drop)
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
    old.add_accounts(&["fred".to_owned()], PASSWORD).await?;
    until_members(&old, &["bert", "carl", "fred"]).await?;
    set(&old, "--none fred@localhost").await?;
    let new = Server::start(Kind::Eider, "")?;
    let directory = old.directory.join("export");
    run(&old, &format!("export {}", directory.display()), "").await?;
    run(&new, &format!("import {}", directory.display()), "").await?;

    // Dora stays banned, and Fred removed.
    new.add_accounts(&["emil".to_owned()], PASSWORD).await?;
    finish_round(&new, "Team").await?;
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
async fn a_restore_brings_back_no_removed_or_erased_member_and_no_destroyed_channel() -> Result<()>
{
    let server = with_room("").await?;
    set(&server, "everybody=1").await?;
    server.add_accounts(&["emil".to_owned()], PASSWORD).await?;
    until_members(&server, &["bert", "carl", "emil"]).await?;
    let backup = server.directory.join("backup");
    run(&server, &format!("backup {}", backup.display()), "").await?;
    let restore = async || {
        block_in_place(|| server.terminate())?;
        let command = format!("restore {} --replace", backup.display());
        run(&server, &command, "").await?;
        block_in_place(|| server.run())
    };

    set(&server, "--none bert@localhost").await?;
    run(&server, "user erase emil@localhost", "").await?;
    assert_eq!(members(&server)?, ["carl"]);
    restore().await?;
    server.add_accounts(&["fred".to_owned()], PASSWORD).await?;
    until_members(&server, &["carl", "fred"]).await?;

    run(&server, &format!("room destroy {ROOM}"), "").await?;
    restore().await?;
    assert!(is_off(&server, "everybody")?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_of_an_account_source_is_added_at_her_first_login() -> Result<()> {
    const SECRET: &str = "0123456789abcdef0123456789abcdef";
    let config = format!(
        "[[hosts]]\nname = 'localhost'\n[hosts.source]\nkind = 'jwt'\ntimeout_ms = 20000\nlocal_accounts = ['anna']\n\
         [hosts.source.jwt]\nsecret = '{SECRET}'"
    );
    let server = Server::start(Kind::Eider, &config)?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let create = format!("room create {ROOM} everybody=1 --owner anna@localhost");
    run(&server, &create, "").await?;
    say(&server, "earlier").await?;

    let parts = [r#"{"alg":"HS256"}"#, r#"{"sub":"bert","exp":9000000000}"#];
    let text = parts.map(|part| BASE64_URL.encode(part)).join(".");
    let key = hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes());
    let signature = BASE64_URL.encode(hmac::sign(&key, text.as_bytes()));
    let token = format!("{text}.{signature}");
    let mut bert = Client::log_in(Transport::Direct, &server, ("bert", &token), "app").await?;
    until_bookmarked(&mut bert, true).await?;
    say(&server, "later").await?;
    let read = archive(&mut bert).await?;
    assert!(
        read.contains(">later<") && !read.contains(">earlier<"),
        "{read}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_complete_channel_reads_the_accounts_again_only_after_a_change() -> Result<()> {
    let server = with_room("").await?;
    run(&server, "user disable bert@localhost", "").await?;
    set(&server, "everybody=1").await?;
    finish_round(&server, "First").await?;

    // Only reading all accounts would reveal this.
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    database.busy_timeout(4 * TIMEOUT)?;
    database.execute("UPDATE account SET disabled = 0", [])?;
    finish_round(&server, "Second").await?;
    assert_eq!(members(&server)?, ["carl"]);

    // This lifts her ban.
    set(&server, "--none dora@localhost").await?;
    until_members(&server, &["bert", "carl", "dora"]).await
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

    // The first members are stored, but their grants do not say so yet. One of them is removed in that state.
    server.kill_at("room-changed:1");
    server.begin()?;
    block_in_place(|| server.await_exit())?;
    server.kill_at("");
    set(&server, "--none m0001@localhost").await?;
    block_in_place(|| server.run())?;

    until_bookmarked(&mut log_in(&server, last).await?, true).await?;
    assert_eq!(members(&server)?, names[2..]);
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
        assert!(is_off(server, "onlyadminswrite")?);
        return Ok(());
    }

    // The members need a moment to learn each other's versions.
    for member in &cluster.members {
        let is_set = async || Ok(set(member, "everybody=1").await.is_ok());
        eventually("the setting", is_set).await?;
    }
    until_members(server, &["bert"]).await?;
    until_bookmarked(&mut log_in(&cluster.members[1], "bert").await?, true).await?;

    // Each account is created by its home, which need not be the keeper.
    let later = ["carl", "dora", "emil"];
    for (name, count) in later.into_iter().zip(2..) {
        server.add_accounts(&[name.to_owned()], PASSWORD).await?;
        eventually(name, async || Ok(members(server)?.len() == count)).await?;
    }
    Ok(())
}
