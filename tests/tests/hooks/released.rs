//! Compares the events and filter requests of one session with those that released hooks rely on.

use std::net::IpAddr;

use anyhow::{Context as _, Result, ensure};
use eider_tests::harness::{Server, Webhook, repository};
use serde_json::{Value, json};

use super::{JOIN, online, say, start};
use crate::commands::run;

const OPTIONS: &str = "events = ['message', 'room_message', 'room_member', 'presence', 'login', 'logout', 'account', 'report']
    filters = ['message', 'room_join']
    on_failure = 'refuse'";
const IN_ROOM: &str = "<iq type='set' id='form' to='team@conference.localhost'>\
    <query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'>\
    <field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#roomconfig</value></field>\
    <field var='muc#roomconfig_roomowners'><value>anna@localhost</value></field></x></query></iq>\
    <message type='groupchat' id='all' to='team@conference.localhost'><body>all</body></message>\
    <message id='invite' to='team@conference.localhost'>\
    <x xmlns='http://jabber.org/protocol/muc#user'><invite to='bert@localhost'/></x></message>";
const REPORT: &str = "<block xmlns='urn:xmpp:blocking'><item jid='bert@localhost'>\
    <report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/></item></block>";

/// Whether `actual` has every field of `released`, with the same value.
fn includes(actual: &Value, released: &Value) -> bool {
    if let Some(fields) = released.as_object() {
        return fields
            .iter()
            .all(|(name, value)| actual.get(name).is_some_and(|own| includes(own, value)));
    }
    match released.as_str() {
        Some("<text>") => actual.is_string(),
        Some("<address>") => actual
            .as_str()
            .is_some_and(|text| text.parse::<IpAddr>().is_ok()),
        _ => actual == released,
    }
}

async fn session(server: &Server) -> Result<()> {
    let mut anna = online(server, "anna").await?;
    say(&mut anna, "bert@localhost", "hello").await?;

    anna.send(format!("{JOIN}{IN_ROOM}").as_bytes()).await?;
    anna.until(|node| node.attr("id") == Some("all")).await?;

    anna.ask("set", "block", REPORT).await?;
    run(server, "user disable anna@localhost", "")
        .await
        .map(drop)
}

/// Replaces the values that differ from run to run.
fn mask(event: &Value) -> Value {
    let mut data = event["data"].clone();
    for (name, value) in data.as_object_mut().into_iter().flatten() {
        match name.as_str() {
            _ if value.is_null() => {}
            "address" => *value = "<address>".into(),
            "stanza" | "stanza_id" => *value = "<text>".into(),
            "id" if event["type"] == "report" => *value = "<text>".into(),
            _ => {}
        }
    }
    json!({ "type": event["type"], "data": data })
}

/// Writes what the hook receives, until no more calls come.
async fn record(hook: &mut Webhook, file: &str) -> Result<()> {
    let mut lines = String::new();
    while let Ok(call) = hook.call().await {
        let event = call.answer(200, r#"{"allow": true}"#);
        lines += &format!("{}\n", mask(&event));
    }
    Ok(std::fs::write(file, lines)?)
}

async fn compare(hook: &mut Webhook) -> Result<()> {
    let mut missing = Vec::new();
    let released = std::fs::read_to_string(repository().join("tests/released/hooks.jsonl"))?;
    for line in released.lines() {
        missing.push(serde_json::from_str::<Value>(line)?);
    }

    let mut others = Vec::new();
    while !missing.is_empty() {
        let call = hook
            .call()
            .await
            .with_context(|| format!("{missing:#?} are not among {others:#?}"))?;
        let event = call.answer(200, r#"{"allow": true}"#);

        if let Some(index) = missing
            .iter()
            .position(|released| includes(&event, released))
        {
            missing.remove(index);
        } else {
            // An existing filter may refuse a request that its author has never seen.
            let kind = event["type"].as_str().context("no type")?;
            ensure!(
                !kind.starts_with("filter."),
                "a new or changed request: {event}"
            );
            others.push(event);
        }
    }
    Ok(())
}

#[tokio::test]
async fn events_and_filter_requests_keep_their_values() -> Result<()> {
    let mut hook = Webhook::start().await?;
    let server = start(&hook.section("all", OPTIONS)).await?;
    match std::env::var("RECORD_HOOKS") {
        Ok(file) => tokio::try_join!(session(&server), record(&mut hook, &file))?,
        Err(_) => tokio::try_join!(session(&server), compare(&mut hook))?,
    };
    Ok(())
}
