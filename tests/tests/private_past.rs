//! What a room hides from outsiders and from new members, where that needs a stopped server or a second one. The script
//! `xep-0045-private-past` covers the settings themselves.

use anyhow::{Context as _, Result};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;

const ROOM: &str = "parents@conference.localhost";
const TEXTS: [&str; 4] = ["alpha", "beta", "gamma", "delta"];

async fn run(server: &Server, line: &str) -> Result<String> {
    let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
    server.command(&words, "").await
}

async fn with_room(settings: &str) -> Result<Server> {
    let server = Server::start(Kind::Eider, "")?;
    let users = ["anna", "bert", "cleo"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    let create = format!("room create {ROOM} {settings} --owner anna@localhost");
    run(&server, &create).await?;
    Ok(server)
}

async fn say(server: &Server, text: &str) -> Result<String> {
    run(server, &format!("send {ROOM} {text} --from anna@localhost")).await
}

async fn set(server: &Server, change: &str) -> Result<String> {
    run(server, &format!("room set {ROOM} {change}")).await
}

/// The texts that a user finds in the room's archive, with or without joining first.
async fn read_by(server: &Server, user: &str, joins: bool) -> Result<String> {
    let mut client = Client::log_in(Transport::Direct, server, (user, PASSWORD), "desk").await?;
    let mut stanzas = String::new();
    if joins {
        stanzas = format!(
            "<presence to='{ROOM}/{user}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
        );
    }
    stanzas += &format!("<iq type='set' id='q' to='{ROOM}'><query xmlns='urn:xmpp:mam:2'/></iq>");
    client.send(stanzas.as_bytes()).await?;

    let mut received = String::new();
    loop {
        let stanza = client.until(|_| true).await?;
        received += &stanza.to_string();
        if stanza.attr("id") == Some("q") {
            assert_eq!(stanza.attr("type"), Some("result"), "{received}");
            break;
        }
    }
    client.close().await?;
    Ok(texts_in(&received))
}

/// The texts that a user gets on joining.
async fn history_of(server: &Server, user: &str) -> Result<String> {
    let mut client = Client::log_in(Transport::Direct, server, (user, PASSWORD), "desk").await?;
    let join = format!(
        "<presence to='{ROOM}/{user}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    client.send(join.as_bytes()).await?;

    let mut received = String::new();
    while !received.contains("<subject") {
        received += &client.until(|_| true).await?.to_string();
    }
    client.close().await?;
    Ok(texts_in(&received))
}

fn texts_in(received: &str) -> String {
    let found = TEXTS
        .into_iter()
        .filter(|text| received.contains(&format!(">{text}<")));
    found.collect::<Vec<_>>().join(" ")
}

/// Exports `from` to a new directory, and imports that into `to`.
async fn transfer(from: &Server, to: &Server, name: &str) -> Result<()> {
    let directory = from.directory.join(name);
    run(from, &format!("export {}", directory.display())).await?;
    run(to, &format!("import {}", directory.display())).await?;
    Ok(())
}

#[tokio::test]
async fn a_room_that_is_opened_while_the_server_is_stopped_keeps_its_past() -> Result<()> {
    let server = with_room("--member bert@localhost").await?;
    say(&server, "alpha").await?;
    server.terminate()?;
    set(&server, "membersonly=0").await?;
    server.run()?;
    say(&server, "beta").await?;

    assert_eq!(read_by(&server, "cleo", true).await?, "beta");
    assert_eq!(read_by(&server, "bert", true).await?, "alpha beta");
    Ok(())
}

#[tokio::test]
async fn an_import_keeps_each_members_start() -> Result<()> {
    let old = with_room("hidehistory=1").await?;
    say(&old, "alpha").await?;
    set(&old, "--member bert@localhost").await?;
    say(&old, "beta").await?;
    set(&old, "--member cleo@localhost").await?;
    let new = Server::start(Kind::Eider, "")?;
    transfer(&old, &new, "first").await?;
    assert_eq!(read_by(&new, "anna", false).await?, "alpha beta");
    assert_eq!(read_by(&new, "bert", true).await?, "beta");
    assert_eq!(read_by(&new, "cleo", true).await?, "");

    // Only the start of Bert's membership differs in the second pass.
    set(&old, "--none bert@localhost").await?;
    say(&old, "gamma").await?;
    set(&old, "--member bert@localhost").await?;
    say(&old, "delta").await?;
    transfer(&old, &new, "second").await?;
    assert_eq!(read_by(&new, "bert", true).await?, "delta");
    assert_eq!(read_by(&new, "cleo", true).await?, "gamma delta");
    Ok(())
}

#[tokio::test]
async fn an_import_keeps_the_private_past() -> Result<()> {
    let old = with_room("--member bert@localhost").await?;
    say(&old, "alpha").await?;
    set(&old, "membersonly=0").await?;
    say(&old, "beta").await?;
    set(&old, "enablelogging=1").await?;
    say(&old, "gamma").await?;
    let new = Server::start(Kind::Eider, "")?;
    transfer(&old, &new, "export").await?;
    say(&new, "delta").await?;

    assert_eq!(read_by(&new, "cleo", false).await?, "gamma delta");
    assert_eq!(read_by(&new, "cleo", true).await?, "beta gamma delta");
    assert_eq!(read_by(&new, "bert", false).await?, TEXTS.join(" "));
    Ok(())
}

#[tokio::test]
async fn a_later_pass_shows_outsiders_nothing_of_a_room_that_was_opened_meanwhile() -> Result<()> {
    let old = with_room("--member bert@localhost").await?;
    say(&old, "alpha").await?;
    let new = Server::start(Kind::Eider, "")?;
    transfer(&old, &new, "first").await?;
    set(&new, "membersonly=0").await?;
    say(&old, "beta").await?;
    say(&new, "gamma").await?;
    transfer(&old, &new, "second").await?;
    assert_eq!(read_by(&new, "cleo", true).await?, "gamma");

    // This one is newer than a message on the new server, so it is appended.
    say(&old, "delta").await?;
    transfer(&old, &new, "third").await?;
    assert_eq!(read_by(&new, "cleo", true).await?, "");
    assert_eq!(read_by(&new, "bert", true).await?, TEXTS.join(" "));
    Ok(())
}

#[tokio::test]
async fn a_higher_history_limit_of_the_host_opens_a_room_without_an_archive() -> Result<()> {
    let server = with_room("membersonly=0 enablearchiving=0 --member bert@localhost").await?;
    let limit =
        |count: u32| format!("hosts = [{{ name = 'localhost', rooms = {{ history = {count} }} }}]");
    server.change_config(&limit(1))?;
    run(&server, "reload").await?;
    say(&server, "alpha").await?;
    say(&server, "beta").await?;
    server.terminate()?;
    server.change_config(&limit(9))?;
    server.run()?;
    assert_eq!(history_of(&server, "cleo").await?, "beta");

    say(&server, "gamma").await?;
    say(&server, "delta").await?;
    assert_eq!(history_of(&server, "cleo").await?, "gamma delta");
    assert_eq!(history_of(&server, "bert").await?, "beta gamma delta");
    Ok(())
}

#[tokio::test]
async fn an_import_keeps_earlier_data_from_subscribers() -> Result<()> {
    let old = with_room(r#"--data {"item":"alpha"}"#).await?;
    set(&old, "membersonly=0").await?;
    let config = "hosts = [{ name = 'localhost', rooms = { subscriptions = true } }]";
    let new = Server::start(Kind::Eider, config)?;
    transfer(&old, &new, "export").await?;

    for (user, gets_data) in [("anna", true), ("cleo", false)] {
        let mut client = Client::log_in(Transport::Direct, &new, (user, PASSWORD), "desk").await?;
        let subscribe = format!(
            "<iq type='set' id='s' to='{ROOM}'><subscribe xmlns='urn:xmpp:mucsub:0' nick='{user}'>\
             <event node='urn:xmpp:mucsub:nodes:messages'/></subscribe></iq>"
        );
        client.send(subscribe.as_bytes()).await?;
        client.until(|one| one.attr("id") == Some("s")).await?;
        let list = "<iq type='get' id='i'><inbox xmlns='urn:xmpp:inbox:1'>\
                    <select xmlns='urn:eider:conversations:0' groups='all'/></inbox></iq>";
        client.send(list.as_bytes()).await?;
        let entry = client
            .until(|one| one.to_string().contains("<group "))
            .await?;
        assert_eq!(entry.to_string().contains("alpha"), gets_data, "{entry}");
    }
    Ok(())
}

#[tokio::test]
async fn the_check_lists_open_rooms_that_have_members() -> Result<()> {
    let server = with_room("membersonly=0 --member bert@localhost").await?;
    for room in [
        "channel@conference.localhost membersonly=0",
        "private@conference.localhost --member bert@localhost",
        "secret@conference.localhost membersonly=0 roomsecret=word --member bert@localhost",
    ] {
        let create = format!("room create {room} --owner anna@localhost");
        run(&server, &create).await?;
    }

    let findings = server.json_rows(&["check", "--no-dns"])?;
    let finding = findings.iter().find(|one| one["id"] == "rooms-open");
    let what = finding.and_then(|one| one["what"].as_str());
    let rooms = what.and_then(|what| what.split_once(": "));
    assert_eq!(rooms.context("no finding")?.1, ROOM);
    Ok(())
}

/// Says "beta", and then enough to have it trimmed. Returns what the owner reads once the archive is on again.
async fn left_after_trimming(server: &Server) -> Result<String> {
    let mut client = Client::log_in(Transport::Direct, server, ("anna", PASSWORD), "bot").await?;
    let mut stanzas = format!(
        "<presence to='{ROOM}/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    for number in 0..105 {
        let text = if number == 0 { "beta" } else { "more" };
        stanzas += &format!(
            "<message type='groupchat' id='m{number}' to='{ROOM}'><body>{text}</body></message>"
        );
    }
    client.send(stanzas.as_bytes()).await?;
    client.until(|one| one.attr("id") == Some("m104")).await?;
    client.close().await?;

    set(server, "enablearchiving=1").await?;
    read_by(server, "anna", false).await
}

#[tokio::test]
async fn switching_the_archive_off_deletes_nothing_earlier() -> Result<()> {
    let server = with_room("maxhistoryfetch=1").await?;
    say(&server, "alpha").await?;
    let backup = server.directory.join("backup").display().to_string();
    run(&server, &format!("backup {backup}")).await?;
    set(&server, "enablearchiving=0").await?;
    let new = Server::start(Kind::Eider, "")?;
    transfer(&server, &new, "export").await?;
    assert_eq!(left_after_trimming(&new).await?, "alpha", "imported");
    assert_eq!(left_after_trimming(&server).await?, "alpha", "switched");

    set(&server, "enablearchiving=0").await?;
    server.terminate()?;
    run(&server, &format!("restore {backup} --replace")).await?;
    server.run()?;
    assert_eq!(left_after_trimming(&server).await?, "alpha", "restored");
    Ok(())
}
