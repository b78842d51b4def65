//! Runs the configuration and the program of the manual's page on bots.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use eider_tests::harness::{Server, WEBHOOK_SECRET, Webhook, free_port, isolated};
use eider_tests::scripts::client::Client;
use eider_tests::scripts::run::PASSWORD;
use eider_tests::scripts::xml::Node;
use tokio::process::{Child, Command};

use super::{listed, online, say, start};
use crate::commands::run;
use crate::uploads::bench::Browser;
use crate::waiting::until;

const PAGE: &str = include_str!("../../../docs/integrate/bot.md");
const ENABLE_PUSH: &str = "<enable xmlns='urn:xmpp:push:0' jid='localhost' node='n'><x xmlns='jabber:x:data' type='submit'>\
    <field var='service'><value>webhook</value></field><field var='device_id'><value>phone</value></field></x></enable>";

/// The page's code block in this language, for a bot on `port`.
fn example(language: &str, port: u16) -> Result<String> {
    let block = PAGE
        .split("```")
        .find_map(|part| part.strip_prefix(language));
    let block = block.context("no such code block")?;
    Ok(block
        .replace("replace-with-the-secret", WEBHOOK_SECRET)
        .replace("8080", &port.to_string())
        .replace("example.org", "localhost"))
}

async fn start_bot(server: &Server, port: u16) -> Result<Child> {
    server.add_accounts(&["bot".to_owned()], PASSWORD).await?;
    let token = server
        .token("assistant --scope messages:write --host localhost")
        .await?;

    let program = example("python", port)?.replace("http://127.0.0.1:5280", &server.http_url());
    let bot = Command::from(isolated("python3"))
        .args(["-c", program.as_str()])
        .env("API_TOKEN", token)
        .env("HOOK_SECRET", WEBHOOK_SECRET)
        .env("SSL_CERT_FILE", &server.authority)
        .kill_on_drop(true)
        .spawn()?;
    until("the bot listens", async || {
        Ok(run(server, "hook test assistant", "").await.is_ok())
    })
    .await?;
    Ok(bot)
}

async fn from_bot(client: &mut Client) -> Result<Node> {
    client
        .until(|node| node.attr("from") == Some("bot@localhost"))
        .await
}

fn text_of(node: &Node, name: &str) -> Option<String> {
    node.children()
        .find(|child| child.name == name)
        .map(Node::text)
}

async fn a_connected_user_watches_the_answer_grow(server: &Server) -> Result<()> {
    let mut anna = online(server, "anna").await?;
    say(&mut anna, "bot@localhost", "why").await?;
    let typing = from_bot(&mut anna).await?;
    ensure!(text_of(&typing, "composing").is_some(), "{typing}");
    for text in ["...", "You", "You asked:", "You asked: why"] {
        let step = from_bot(&mut anna).await?;
        ensure!(
            text_of(&step, "body").is_some_and(|body| body.trim() == text),
            "{step}"
        );
    }

    let last = from_bot(&mut anna).await?;
    let url = last
        .child("x", "jabber:x:oob")
        .and_then(|x| text_of(x, "url"))
        .context("no attachment")?;
    let file = Browser::new(server, None)?.get(&url, "").await?;
    ensure!(file.body == b"You asked: why", "{}", file.head);

    anna.send(b"<iq type='set' id='history'><query xmlns='urn:xmpp:mam:2'/></iq>")
        .await?;
    // The question, the placeholder and the last edit.
    for name in ["message", "message", "message", "iq"] {
        let next = anna
            .until(|node| node.name == "message" || node.attr("id") == Some("history"))
            .await?;
        ensure!(next.name == name, "{next}");
    }
    Ok(())
}

async fn an_absent_user_is_notified_once(server: &Server, push: &mut Webhook) -> Result<()> {
    let mut bert = online(server, "bert").await?;
    bert.ask("set", "push", ENABLE_PUSH).await?;
    bert.close().await?;

    run(server, "send bot@localhost when --from bert@localhost", "").await?;
    let alert = push.call().await?.answer(200, "")["notification"].take();
    let text = alert["body"].as_str().unwrap_or_default();
    ensure!(
        alert["type"] == "message" && text.contains("You asked: when"),
        "{alert}"
    );

    until("the bot has finished", async || {
        Ok(listed(server, "assistant").await?["pending"] == 0)
    })
    .await?;
    run(server, "send bert@localhost next --from anna@localhost", "").await?;
    let next = push.call().await?.answer(200, "");
    ensure!(next["notification"]["body"] == "next", "{next}");
    Ok(())
}

#[tokio::test]
async fn the_bot_of_the_manual_answers() -> Result<()> {
    let mut push = Webhook::start().await?;
    let port = free_port()?;
    let config = format!(
        "{}[[push.services]]\nkind = 'webhook'\nurl = '{}'\nkey = '{WEBHOOK_SECRET}'\ninclude = ['text']\n",
        example("toml", port)?,
        push.url
    );
    let server = start(&config).await?;
    let _bot = start_bot(&server, port).await?;

    a_connected_user_watches_the_answer_grow(&server).await?;
    an_absent_user_is_notified_once(&server, &mut push).await
}

#[tokio::test]
async fn a_bot_does_not_get_a_message_that_was_retracted_while_it_waited() -> Result<()> {
    let port = free_port()?;
    let mut bot = Webhook::start_on(port).await?;
    let server = start(&example("toml", port)?).await?;
    server.add_accounts(&["bot".to_owned()], PASSWORD).await?;
    let mut anna = online(&server, "anna").await?;
    say(&mut anna, "bot@localhost", "first").await?;
    let busy = bot.call().await?;

    say(&mut anna, "bot@localhost", "mistake").await?;
    say(&mut anna, "bot@localhost", "kept").await?;
    let retraction = "<message type='chat' to='bot@localhost' id='retraction'><body>retracted</body>\
                      <retract xmlns='urn:xmpp:message-retract:1' id='mistake'/></message>";
    anna.send(retraction.as_bytes()).await?;
    anna.barrier().await?;
    // Only an event that has waited for a second is checked.
    tokio::time::sleep(Duration::from_secs(1)).await;

    busy.answer(200, "");
    for id in ["kept", "retraction"] {
        let event = bot.call().await?.answer(200, "");
        ensure!(event["data"]["id"] == id, "{event}");
    }
    Ok(())
}
