//! Hooks with a real receiver and real programs. Protocol scripts cover remote senders, JID targets and ad-hoc commands.

mod added;
mod bot;
mod filters;
mod notifications;
mod programs;
mod released;

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;
use serde_json::Value;

use crate::commands::run;
use crate::waiting::until;

const JOIN: &str = "<presence to='team@conference.localhost/Anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>";

/// Starts a server with the accounts anna and bert.
async fn start(config: &str) -> Result<Server> {
    let server = Server::start(Kind::Eider, config)?;
    server
        .add_accounts(&["anna", "bert"].map(str::to_owned), PASSWORD)
        .await?;
    Ok(server)
}

async fn online(server: &Server, user: &str) -> Result<Client> {
    let mut client = Client::log_in(Transport::Direct, server, (user, PASSWORD), "phone").await?;
    client.send(b"<presence/>").await?;
    client.barrier().await?;
    Ok(client)
}

/// Sends a message whose id is its text.
async fn say(client: &mut Client, to: &str, text: &str) -> Result<()> {
    let message =
        format!("<message type='chat' to='{to}' id='{text}'><body>{text}</body></message>");
    client.send(message.as_bytes()).await
}

/// Runs a command that must fail, and checks the reason.
async fn fails(server: &Server, arguments: &str, reason: &str) -> Result<()> {
    let error = run(server, arguments, "").await.err();
    let error = error.with_context(|| format!("{arguments} succeeds"))?;
    ensure!(error.to_string().contains(reason), "{error}");
    Ok(())
}

/// What `eider hook list` shows about a hook.
async fn listed(server: &Server, name: &str) -> Result<Value> {
    let lines = run(server, "--json hook list", "").await?;
    let mut hooks = lines
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok());
    hooks
        .find(|hook| hook["name"] == name)
        .context(lines.clone())
}

async fn until_metric(server: &Server, line: &str) -> Result<()> {
    until(line, async || {
        Ok(server.metrics().await?.lines().any(|one| one == line))
    })
    .await
}
