//! What holds for every kind of account source, tested with OpenLDAP.

mod active_directory;
mod admins;
mod backend;
mod company;
mod first_contact;
mod jwt;
mod lockout;
mod logout;
mod new_password;
mod outage;
mod reused_names;
mod switching;
pub mod unconfirmed;

use anyhow::{Context, Result, bail};
use axum::http::{HeaderMap, StatusCode};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use eider_tests::harness::{Cluster, Server, Slapd};
use eider_tests::load::fast::initial_response;
use eider_tests::scripts::client::{Client, Received, TIMEOUT, Transport};
use eider_tests::scripts::run::PASSWORD;
use eider_tests::scripts::{component, xml};
use serde_json::Value;
use tokio::task::block_in_place;

use crate::commands::run;
use crate::fast::one_round_trip;
use crate::waiting::until;

const FAST: &str = "urn:xmpp:fast:0";

/// The name and password of a request to a fake web service, as `name:password`. Empty if it has none.
fn basic_login(headers: &HeaderMap) -> Vec<u8> {
    let value = headers.get("authorization");
    let encoded = value.and_then(|value| value.as_bytes().strip_prefix(b"Basic "));
    BASE64
        .decode(encoded.unwrap_or_default())
        .unwrap_or_default()
}

/// The status of a fake web service that accepts every password. It must refuse the server's random login to be trusted.
pub fn lenient_status(headers: &HeaderMap) -> StatusCode {
    if basic_login(headers).starts_with(b"eider-check-") {
        StatusCode::UNAUTHORIZED
    } else {
        StatusCode::OK
    }
}

fn directory(users: &[&str]) -> Result<Slapd> {
    let slapd = Slapd::start("")?;
    for user in users {
        slapd.add_user(user, PASSWORD)?;
    }
    Ok(slapd)
}

/// `localhost` with this directory and these options of its source, a host without a source, and a gateway.
fn config(slapd: &Slapd, options: &str) -> String {
    format!(
        "components = [{{ name = 'gateway.localhost', secret = '{PASSWORD}' }}]\n[federation]\n\
         [[hosts]]\nname = 'localhost'\n[hosts.source]\nkind = 'ldap'\ntimeout_ms = 20000\nlocal_accounts = ['bot']\n{options}\n\
         [hosts.source.ldap]\n{}\n[[hosts]]\nname = 'second.localhost'\n",
        slapd.options()
    )
}

async fn online(server: &Server, user: &str) -> Result<Client> {
    let mut client = Client::log_in(Transport::Direct, server, (user, PASSWORD), "desk").await?;
    client.send(b"<presence/>").await?;
    client.barrier().await?;
    Ok(client)
}

async fn gateway(server: &Server) -> Result<Client> {
    let port = server.component_port.context("no component port")?;
    let tls = server.tls_config()?;
    component::connect((server.address, port), "gateway.localhost", tls).await
}

/// Sends a message whose id is its recipient's name.
async fn say(client: &mut Client, to: &str) -> Result<()> {
    let from = match client.bound {
        true => "",
        false => " from='someone@gateway.localhost'",
    };
    let message = format!(
        "<message type='chat' to='{to}@localhost' id='{to}'{from}><body>hi</body></message>"
    );
    client.send(message.as_bytes()).await
}

/// Sends a message that must be refused. Returns the error's type and condition.
async fn refusal(client: &mut Client, to: &str) -> Result<String> {
    say(client, to).await?;
    let reply = client.until(|node| node.attr("id") == Some(to)).await?;
    let error = reply.children().find(|child| child.name == "error");
    let error = error.with_context(|| reply.to_string())?;
    let condition = error.children().next().context("no condition")?;
    let kind = error.attr("type").unwrap_or_default();
    Ok(format!("{kind} {}", condition.name))
}

/// Waits for a stanza with this id, which may have arrived already.
async fn gets(client: &mut Client, id: &str) -> Result<()> {
    loop {
        match client.receive(TIMEOUT).await? {
            Received::Node(node) if node.attr("id") == Some(id) => return Ok(()),
            Received::Node(_) => {}
            other => bail!("waited for {id}, got {other:?}"),
        }
    }
}

/// Waits for the stream error that ends a session, and returns its condition.
async fn ended(client: &mut Client) -> Result<String> {
    let error = client.until(|node| node.is("error", xml::STREAMS)).await?;
    Ok(error
        .children()
        .next()
        .context("no condition")?
        .name
        .clone())
}

/// Why a classic PLAIN login fails.
async fn failure(server: &Server, user: &str, password: &str) -> Result<String> {
    match Client::log_in(Transport::Direct, server, (user, password), "desk").await {
        Ok(_) => bail!("{user} has logged in"),
        Err(error) => Ok(error.to_string()),
    }
}

/// Logs anna in with SASL2. Returns her resumable session, and the initial response for a login with her token.
pub async fn with_token(server: &Server) -> Result<(Client, String)> {
    let plain = BASE64.encode(format!("\0anna\0{PASSWORD}"));
    let request = format!("<request-token xmlns='{FAST}' mechanism='HT-SHA-256-NONE'/>");
    let (client, success) = one_round_trip(server, "PLAIN", &plain, &request).await?;
    let token = success.child("token", FAST);
    let token = token.and_then(|token| token.attr("token"));
    let token = token.with_context(|| success.to_string())?;
    Ok((client, initial_response("anna", token, b"")))
}

/// `success` or `failure`.
async fn token_login(server: &Server, response: &str) -> Result<String> {
    let fast = format!("<fast xmlns='{FAST}'/>");
    let (_, outcome) = one_round_trip(server, "HT-SHA-256-NONE", response, &fast).await?;
    Ok(outcome.name)
}

async fn is_disabled(server: &Server, user: &str) -> Result<bool> {
    let shown = run(server, &format!("--json user show {user}@localhost"), "").await?;
    let account: Value = serde_json::from_str(&shown)?;
    Ok(!account["enabled"].as_bool().context(shown)?)
}

async fn until_failing(server: &Server, is_failing: bool) -> Result<()> {
    let series = "eider_source_failing{host=\"localhost\"} ";
    let line = format!("{series}{}", u8::from(is_failing));
    until(&line, async || Ok(server.metrics().await?.contains(&line))).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accounts_are_created_and_logged_out_on_three_members() -> Result<()> {
    let mut slapd = directory(&first_contact::USERS)?;
    let config = config(&slapd, "recheck_seconds = 2");
    let cluster = block_in_place(|| Cluster::start(3, &config))?;
    block_in_place(|| cluster.await_balanced())?;
    let members = [0, 1, 2].map(|number| &*cluster.members[number]);
    first_contact::scenario(members).await?;
    logout::scenario(&slapd, members).await?;
    reused_names::scenario(&slapd, members).await?;
    new_password::scenario(&slapd, members).await?;
    outage::scenario(&mut slapd, members).await
}
