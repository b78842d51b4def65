//! Filters for messages, room joins and registrations.

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Server, WEBHOOK_SECRET, Webhook};
use eider_tests::scripts::client::Client;
use eider_tests::scripts::xml::Node;
use serde_json::Value;

use super::{JOIN, fails, listed, online, say, start};
use crate::commands::run;
use crate::web::web_reply;

const PASSWORD: &str = "long-enough-password";
const ALLOW: &str = r#"{"allow": true}"#;
const REFUSE: &str = r#"{"allow": false, "reason": "not <here>\u0000"}"#;

async fn message(client: &mut Client) -> Result<Node> {
    client.until(|node| node.name == "message").await
}

#[tokio::test]
async fn only_the_sender_waits_and_its_order_is_kept() -> Result<()> {
    let mut hook = Webhook::start().await?;
    let server = start(&hook.section(
        "gate",
        "filters = ['message', 'room_join']\non_failure = 'refuse'",
    ))
    .await?;
    let (mut anna, mut bert) = (
        online(&server, "anna").await?,
        online(&server, "bert").await?,
    );
    for text in ["first", "refused", "garbled", "last"] {
        say(&mut anna, "bert@localhost", text).await?;
    }
    let held = hook.call().await?;
    held.verify(WEBHOOK_SECRET)?;
    ensure!(
        held.event["type"] == "filter.message"
            && held.event["data"]["from"] == "anna@localhost/phone"
    );
    say(&mut bert, "bert@localhost", "meanwhile").await?;
    ensure!(hook.call().await?.answer(200, ALLOW)["data"]["body"] == "meanwhile");
    ensure!(message(&mut bert).await?.attr("id") == Some("meanwhile"));

    held.answer(200, ALLOW);
    for (text, answer) in [("refused", REFUSE), ("garbled", "{}"), ("last", ALLOW)] {
        ensure!(hook.call().await?.answer(200, answer)["data"]["body"] == text);
    }
    for text in ["first", "last"] {
        ensure!(message(&mut bert).await?.attr("id") == Some(text));
    }
    let refusal = message(&mut anna).await?;
    ensure!(
        refusal.summary() == "message error modify policy-violation",
        "{refusal}"
    );
    ensure!(refusal.to_string().contains("not &lt;here"), "{refusal}");
    ensure!(message(&mut anna).await?.summary() == "message error wait resource-constraint");

    let from_room = |node: &Node| node.attr("from") == Some("team@conference.localhost/Anna");
    for (answer, summary) in [
        (REFUSE, "presence error modify policy-violation"),
        (ALLOW, "presence"),
    ] {
        anna.send(JOIN.as_bytes()).await?;
        let event = hook.call().await?.answer(200, answer);
        ensure!(
            event["type"] == "filter.room_join" && event["data"]["nick"] == "Anna",
            "{event}"
        );
        ensure!(anna.until(from_room).await?.summary() == summary);
    }

    let impatient = hook.section("gate", "filters = ['message']\non_failure = 'allow'");
    server.change_config(&impatient.replace("timeout_ms = 60000", "timeout_ms = 50"))?;
    run(&server, "reload", "").await?;
    listed(&server, "gate").await?;
    say(&mut anna, "bert@localhost", "unanswered").await?;
    ensure!(message(&mut bert).await?.attr("id") == Some("unanswered"));
    ensure!(listed(&server, "gate").await?["last_error"] == "no answer within 50 ms");
    Ok(())
}

#[tokio::test]
async fn a_hosts_filter_gets_neither_isolated_messages_nor_foreign_addresses() -> Result<()> {
    let mut hook = Webhook::start().await?;
    let hosts = "hosts = [{ name = 'localhost' }, { name = 'other.localhost' }, { name = 'alone.localhost', isolated = true }]";
    let options = "filters = ['message']\non_failure = 'refuse'\nhosts = ['other.localhost', 'alone.localhost']";
    let server = start(&format!("{hosts}{}", hook.section("gate", options))).await?;
    let mut anna = online(&server, "anna").await?;
    say(&mut anna, "carl@alone.localhost", "secret").await?;
    say(&mut anna, "carl@other.localhost", "open").await?;
    let event = hook.call().await?.answer(200, ALLOW);
    ensure!(
        event["data"]["body"] == "open" && event["data"]["address"].is_null(),
        "{event}"
    );
    let refusal = message(&mut anna).await?;
    ensure!(refusal.to_string().contains("not-allowed"), "{refusal}");
    Ok(())
}

#[tokio::test]
async fn a_resend_of_a_stored_message_is_not_refused() -> Result<()> {
    let mut hook = Webhook::start().await?;
    let options = "filters = ['message']\non_failure = 'refuse'";
    let server = start(&hook.section("gate", options)).await?;
    let named = |id: &str| {
        format!(
            "<message type='chat' to='bert@localhost' id='{id}'><body>hi</body>\
             <origin-id xmlns='urn:xmpp:sid:0' id='{id}'/></message>"
        )
    };
    let mut anna = online(&server, "anna").await?;
    anna.send(named("stored").as_bytes()).await?;
    hook.call().await?.answer(200, ALLOW);
    anna.barrier().await?;
    drop(anna);
    let mut anna = online(&server, "anna").await?;
    for (id, answer) in [("stored", REFUSE), ("unknown", "{}")] {
        anna.send(named(id).as_bytes()).await?;
        hook.call().await?.answer(200, answer);
    }
    let error = message(&mut anna).await?;
    ensure!(error.attr("id") == Some("unknown"), "{error}");
    ensure!(error.to_string().contains("it may have arrived"), "{error}");
    Ok(())
}

/// Registers carl in one of the ways, and returns whether that was refused with the filter's reason.
async fn is_refused(server: &Server, way: &str, token: &str) -> Result<bool> {
    if way == "page" {
        let form = format!("name=carl&new_password={PASSWORD}&repeat_password={PASSWORD}");
        let request = format!(
            "POST /invite/{token} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{form}",
            form.len()
        );
        return Ok(web_reply(server, &[], &request, "")
            .await?
            .contains("not &lt;here"));
    }
    let mut client = Client::connect(server, "carl", true).await?;
    client.open().await?;
    if way == "token" {
        let preauth = format!("<preauth xmlns='urn:xmpp:pars:0' token='{token}'/>");
        client.ask("set", "preauth", &preauth).await?;
    }
    let query = format!(
        "<query xmlns='jabber:iq:register'><username>carl</username><password>{PASSWORD}</password></query>"
    );
    let answer = client.ask("set", "register", &query).await?;
    Ok(answer.to_string().contains("not &lt;here"))
}

#[tokio::test]
async fn every_way_of_registration_is_filtered() -> Result<()> {
    let mut hook = Webhook::start().await?;
    let section = hook.section("gate", "filters = ['registration']\non_failure = 'refuse'");
    let server = start(&format!(
        "hosts = [{{ name = 'localhost', registration = true }}]{section}"
    ))
    .await?;
    let invitation: Value = serde_json::from_str(&run(&server, "--json invite", "").await?)?;
    let token = invitation["link"]
        .as_str()
        .and_then(|link| link.rsplit('/').next());
    let token = token.context("no link")?;
    for (way, answer) in [
        ("open", REFUSE),
        ("token", REFUSE),
        ("page", REFUSE),
        ("token", ALLOW),
    ] {
        fails(&server, "user show carl@localhost", "no account").await?;
        let answering = async { anyhow::Ok(hook.call().await?.answer(200, answer)) };
        let (refused, event) = tokio::try_join!(is_refused(&server, way, token), answering)?;
        ensure!(refused == (answer == REFUSE), "{way}");
        let data = &event["data"];
        ensure!(
            data["account"] == "carl@localhost" && data["address"].is_string(),
            "{event}"
        );
        ensure!(
            (data["invitation"] == invitation["id"]) == (way != "open"),
            "{event}"
        );
    }
    run(&server, "user show carl@localhost", "").await.map(drop)
}

#[tokio::test]
async fn an_optional_filter_that_hangs_is_skipped() -> Result<()> {
    let mut hook = Webhook::start().await?;
    let options = "filters = ['message']\non_failure = 'allow'";
    let section = hook.section("gate", options);
    let server = start(&section.replace("timeout_ms = 60000", "timeout_ms = 500")).await?;
    let mut anna = online(&server, "anna").await?;
    let mut bert = online(&server, "bert").await?;

    let mut unanswered = Vec::new();
    let holding = async {
        while let Ok(call) = hook.call().await {
            unanswered.push(call);
        }
    };
    let chatting = async {
        for number in 0..30 {
            say(&mut anna, "bert@localhost", &format!("m{number}")).await?;
        }
        for number in 0..30 {
            ensure!(message(&mut bert).await?.attr("id") == Some(&*format!("m{number}")));
        }
        Ok(())
    };
    tokio::select! {
        () = holding => anyhow::bail!("the messages did not arrive"),
        arrived = chatting => arrived?,
    }
    ensure!(unanswered.len() < 20, "{} calls", unanswered.len());
    Ok(())
}
