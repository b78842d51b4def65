//! Notifications to a URL: their content, their repetition and order, and the backlog.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server, WEBHOOK_SECRET, Webhook};
use eider_tests::scripts::run::PASSWORD;
use serde_json::{Value, json};

use super::{JOIN, listed, online, say, start, until_metric};
use crate::commands::run;

/// Accepts events until each expected one has come: a type, and some fields of its data.
async fn expect(hook: &mut Webhook, mut expected: Vec<(&str, Value)>) -> Result<()> {
    while !expected.is_empty() {
        let call = hook
            .call()
            .await
            .map_err(|error| error.context(format!("{expected:?}")))?;
        call.verify(WEBHOOK_SECRET)?;
        let event = call.answer(204, "");
        expected.retain(|(kind, fields)| {
            let mut fields = fields.as_object().into_iter().flatten();
            event["type"] != *kind || fields.any(|(name, value)| event["data"][name] != *value)
        });
    }
    Ok(())
}

/// The events of the next test.
fn every_kind() -> Vec<(&'static str, Value)> {
    let (phone, room) = ("anna@localhost/phone", "team@conference.localhost");
    let change = |user: &str, change: &str| {
        (
            "account",
            json!({ "account": format!("{user}@localhost"), "change": change }),
        )
    };
    vec![
        change("anna", "created"),
        ("login", json!({ "jid": phone })),
        (
            "message",
            json!({ "from": phone, "body": "note", "offline": false }),
        ),
        (
            "message",
            json!({ "to": "bert@localhost", "id": "later", "type": "chat", "offline": true }),
        ),
        ("message", json!({ "body": "unstored" })),
        (
            "presence",
            json!({ "from": phone, "available": true, "show": "away" }),
        ),
        (
            "room_message",
            json!({ "room": room, "nick": "Anna", "sender": "anna@localhost", "body": "all" }),
        ),
        ("room_message", json!({ "body": "once" })),
        (
            "report",
            json!({ "reporter": "anna@localhost", "reported": "bert@localhost" }),
        ),
        change("bert", "password"),
        change("anna", "disabled"),
        ("presence", json!({ "from": phone, "available": false })),
        ("logout", json!({ "jid": phone, "reason": "account gone" })),
        change("anna", "enabled"),
        change("bert", "removed"),
    ]
}

#[tokio::test]
async fn every_kind_of_event_is_sent_and_signed() -> Result<()> {
    let (mut all, mut offline) = (Webhook::start().await?, Webhook::start().await?);
    let events =
        "events = ['message', 'room_message', 'presence', 'login', 'logout', 'account', 'report']";
    let server = start(
        &(all.section("all", events) + &offline.section("offline", "events = ['offline_message']")),
    )
    .await?;
    let mut anna = online(&server, "anna").await?;
    say(&mut anna, "anna@localhost", "note").await?;
    say(&mut anna, "bert@localhost", "later").await?;
    let stanzas = format!(
        "<message to='anna@localhost'><body>unstored</body><no-store xmlns='urn:xmpp:hints'/></message>\
         <presence><show>away</show></presence>{JOIN}\
         <message type='groupchat' to='team@conference.localhost'><body>all</body></message>\
         <message type='groupchat' to='team@conference.localhost'><body>once</body><no-store xmlns='urn:xmpp:hints'/></message>"
    );
    anna.send(stanzas.as_bytes()).await?;
    let report = "<block xmlns='urn:xmpp:blocking'><item jid='bert@localhost'>\
                  <report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/></item></block>";
    anna.ask("set", "block", report).await?;
    run(&server, "user passwd bert@localhost", "another password\n").await?;
    for change in ["disable", "enable"] {
        run(&server, &format!("user {change} anna@localhost"), "").await?;
    }
    run(&server, "user remove bert@localhost", "").await?;

    expect(&mut all, every_kind()).await?;
    let first = offline.call().await?.answer(200, "");
    ensure!(first["data"]["body"] == "later", "{first}");
    Ok(())
}

#[tokio::test]
async fn only_a_hook_that_asks_for_it_learns_who_joins_and_leaves() -> Result<()> {
    let (mut members, mut other) = (Webhook::start().await?, Webhook::start().await?);
    let sections = members.section("members", "events = ['room_member']")
        + &other.section("other", "events = ['room_message']");
    let server = start(&format!(
        "hosts = [{{ name = 'localhost', rooms.lock_new = false }}]{sections}"
    ))
    .await?;
    let room = "team@conference.localhost";
    let mut expect_next = async |changes: &[&str]| {
        for change in changes {
            let event = members.call().await?.answer(200, "");
            let text = |name: &str| event["data"][name].as_str().unwrap_or_default();
            let got = format!(
                "{} {} {}",
                text("account"),
                text("change"),
                text("affiliation")
            );
            ensure!(
                event["type"] == "room_member" && text("room") == room && got == *change,
                "{event}"
            );
        }
        Ok(())
    };

    let mut anna = online(&server, "anna").await?;
    anna.send(JOIN.as_bytes()).await?;
    expect_next(&["anna@localhost joined owner"]).await?;
    // A change of rank is no event.
    for change in ["--member", "--admin", "--outcast", "--member"] {
        run(
            &server,
            &format!("room set {room} {change} bert@localhost"),
            "",
        )
        .await?;
    }
    run(&server, &format!("send {room} hello"), "").await?;
    run(&server, "user remove bert@localhost", "").await?;
    run(&server, &format!("room destroy {room}"), "").await?;
    run(
        &server,
        &format!(
            "room create {room} membersonly=0 --owner anna@localhost --member carl@example.net"
        ),
        "",
    )
    .await?;
    expect_next(&[
        "bert@localhost joined member",
        "bert@localhost left outcast",
        "bert@localhost joined member",
        "bert@localhost left none",
        "anna@localhost left none",
        "anna@localhost joined owner",
        "carl@example.net joined member",
    ])
    .await?;
    let first = other.call().await?.answer(200, "");
    ensure!(
        first["type"] == "room_message" && other.is_idle(),
        "{first}"
    );
    Ok(())
}

#[tokio::test]
async fn stored_events_are_repeated_in_order_until_they_are_accepted() -> Result<()> {
    let (mut flaky, mut steady) = (Webhook::start().await?, Webhook::start().await?);
    let server = start("").await?;
    let events = "events = ['message', 'account']";
    server.change_config(&(flaky.section("flaky", events) + &steady.section("steady", events)))?;
    run(&server, "reload", "").await?;
    listed(&server, "flaky").await?;
    let mut anna = online(&server, "anna").await?;
    for text in ["one", "two"] {
        say(&mut anna, "bert@localhost", text).await?;
        expect(&mut steady, vec![("message", json!({ "body": text }))]).await?;
    }

    let mut call = flaky.call().await?;
    let first = call.event.clone();
    let large = "x".repeat(300_000);
    for (status, body, error) in [
        (503, "", "503"),
        (307, "", "redirects are not followed"),
        (200, large.as_str(), "length limit"),
    ] {
        call.answer(status, body);
        call = flaky.call().await?;
        ensure!(
            call.path == "/events" && call.event == first,
            "{}",
            call.event
        );
        let hook = listed(&server, "flaky").await?;
        ensure!(
            hook["pending"] == 2 && hook["last_error"].to_string().contains(error),
            "{hook}"
        );
    }
    until_metric(&server, "eider_hook_failing{hook=\"flaky\"} 1").await?;
    let findings = server.json_rows(&["check", "--no-dns"])?;
    ensure!(
        findings.iter().any(|one| one["id"] == "hook-failing"),
        "{findings:?}"
    );

    server.kill();
    run(
        &server,
        "user passwd bert@localhost",
        &format!("{PASSWORD}\n"),
    )
    .await?;
    server.run()?;
    ensure!(flaky.call().await?.answer(200, "") == first);
    ensure!(flaky.call().await?.answer(200, "")["data"]["body"] == "two");
    ensure!(flaky.call().await?.answer(200, "")["data"]["change"] == "password");
    until_metric(&server, "eider_hook_backlog_events{hook=\"flaky\"} 0").await
}

#[tokio::test]
async fn a_full_backlog_drops_its_oldest_events() -> Result<()> {
    let mut hook = Webhook::start().await?;
    let server = start(&hook.section("small", "events = ['message']\nbacklog_events = 2")).await?;
    let mut anna = online(&server, "anna").await?;
    say(&mut anna, "bert@localhost", "1").await?;
    let held = hook.call().await?;
    for text in ["2", "3", "4", "5"] {
        say(&mut anna, "bert@localhost", text).await?;
    }
    until_metric(
        &server,
        "eider_hook_events_total{hook=\"small\",outcome=\"dropped\"} 3",
    )
    .await?;
    held.answer(500, "");
    for text in ["4", "5"] {
        let event = hook.call().await?.answer(200, "");
        ensure!(event["data"]["body"] == text, "{event}");
    }
    Ok(())
}

#[tokio::test]
async fn a_slow_or_refused_event_holds_up_only_its_own_account() -> Result<()> {
    let mut hook = Webhook::start().await?;
    let server = start(&hook.section("crm", "events = ['message']")).await?;
    let mut anna = online(&server, "anna").await?;
    say(&mut anna, "bert@localhost", "0").await?;
    let mut held = hook.call().await?;
    for number in 1..300 {
        say(&mut anna, "bert@localhost", &number.to_string()).await?;
    }
    for text in ["while it is slow", "after it was refused"] {
        say(&mut anna, "anna@localhost", text).await?;
        let event = hook.call().await?.answer(200, "");
        ensure!(event["data"]["body"] == text, "{event}");
        ensure!(held.answer(400, "")["data"]["body"] == "0");
        held = hook.call().await?;
    }
    held.answer(200, "");
    for number in 1..300 {
        let event = hook.call().await?.answer(200, "");
        ensure!(
            event["data"]["body"] == number.to_string().as_str(),
            "{event}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn the_full_backlog_of_an_account_without_a_hook_is_reported() -> Result<()> {
    let server = start("limits.offline_archived_messages = 1").await?;
    let mut anna = online(&server, "anna").await?;
    say(&mut anna, "bert@localhost", "stored").await?;
    say(&mut anna, "bert@localhost", "refused").await?;
    anna.until(|node| node.attr("id") == Some("refused"))
        .await?;

    let findings = format!("{:?}", server.json_rows(&["check", "--no-dns"])?);
    ensure!(
        findings.contains("backlog of bert@localhost is full")
            && !findings.contains("backlog of anna"),
        "{findings}"
    );
    Ok(())
}

#[tokio::test]
async fn a_bot_gets_only_its_own_messages_in_order_per_sender() -> Result<()> {
    let mut hook = Webhook::start().await?;
    let server =
        start(&hook.section("bot", "events = ['message']\naccount = 'Bot@localhost'")).await?;
    server.add_accounts(&["bot".to_owned()], PASSWORD).await?;
    let mut anna = online(&server, "anna").await?;
    let mut bert = online(&server, "bert").await?;

    run(&server, "send anna@localhost own --from bot@localhost", "").await?;
    say(&mut anna, "bert@localhost", "private").await?;
    say(&mut anna, "bot@localhost", "first").await?;
    say(&mut anna, "bot@localhost", "second").await?;
    anna.barrier().await?;
    let slow = hook.call().await?;

    say(&mut bert, "bot@localhost", "meanwhile").await?;
    ensure!(hook.call().await?.answer(200, "")["data"]["body"] == "meanwhile");
    ensure!(slow.answer(200, "")["data"]["body"] == "first");
    ensure!(hook.call().await?.answer(200, "")["data"]["body"] == "second");
    Ok(())
}

#[tokio::test]
async fn a_bot_has_no_offline_backlog_that_could_fill() -> Result<()> {
    let mut hook = Webhook::start().await?;
    let section = hook.section("bot", "events = ['message']\naccount = 'bert@localhost'");
    let server = start(&format!("limits.offline_archived_messages = 1{section}")).await?;
    let mut anna = online(&server, "anna").await?;
    for text in ["first", "second"] {
        say(&mut anna, "bert@localhost", text).await?;
        let data = hook.call().await?.answer(200, "")["data"].take();
        ensure!(
            data["body"] == text && data["stanza_id"].is_string(),
            "{data}"
        );
    }

    // A bounce would arrive before this.
    say(&mut anna, "anna@localhost", "note").await?;
    let next = anna.until(|node| node.name == "message").await?;
    ensure!(next.attr("id") == Some("note"), "{next}");
    Ok(())
}

#[tokio::test]
async fn concurrent_calls_raises_the_events_in_progress() -> Result<()> {
    const CALLS: usize = 100;
    let mut hook = Webhook::start().await?;
    let options = format!("events = ['account']\nconcurrent_calls = {CALLS}");
    let server = Server::start(Kind::Eider, &hook.section("crm", &options))?;
    let token = server.token("backend --scope all").await?;
    let rows = String::from_iter((0..CALLS).map(|n| format!("\nu{n}")));
    let sheet = json!({ "host": "localhost", "text": format!("User name{rows}") });
    let imported = server.api(&token, "user-import", sheet).await?;
    ensure!(imported.status == 200, "{}", imported.body);

    // None is answered until all have arrived.
    let mut calls = Vec::new();
    while calls.len() < CALLS {
        calls.push(hook.call().await?);
    }
    Ok(())
}
