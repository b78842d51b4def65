//! Compares the events and filter requests of one session with those that released hooks rely on.

use std::net::IpAddr;

use anyhow::{Context as _, Result, ensure};
use eider_tests::harness::{Server, Webhook};
use serde_json::Value;

use super::{JOIN, online, say, start};
use crate::commands::run;

const RELEASED: &str = include_str!("../../released/hooks.jsonl");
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

async fn compare(hook: &mut Webhook) -> Result<()> {
    let mut missing = RELEASED
        .lines()
        .map(serde_json::from_str)
        .collect::<Result<Vec<Value>, _>>()?;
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
    tokio::try_join!(session(&server), compare(&mut hook))?;
    Ok(())
}
