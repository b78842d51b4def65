//! The provider ends a user's sessions, as after the reset of a stolen password, and she signs in before Eider's next check.
//!
//! The periodic check is off, so that only the sign-in can notice. `revoke` deletes her refresh tokens at the provider.

use anyhow::{Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use eider_tests::harness::{Cluster, Kind, OidcProvider, Server};
use eider_tests::load::scram::Hash;
use eider_tests::scripts::client::Client;
use serde_json::json;

use super::sign_in::sign_in;
use super::{config, with_bearer};
use crate::commands::{logged, run};
use crate::device_passwords::{by_token, create, ends, exchange, outcome, scram, with_token};
use crate::pages::act;
use crate::waiting::until;

fn unchecked(provider: &OidcProvider) -> String {
    config(provider).replace("recheck_seconds = 1", "recheck_seconds = 0")
}

/// Signs in as anna, and returns the ticket of the account page and a new device password.
async fn add_device(servers: [&Server; 3], provider: &OidcProvider) -> Result<(String, String)> {
    let page = sign_in(servers, provider, "anna").await?;
    let ticket = page.ticket()?.to_owned();
    let password = create(servers[2], &ticket, "Phone").await?;
    Ok((ticket, password))
}

async fn the_thief_loses_everything(servers: [&Server; 3], provider: &OidcProvider) -> Result<()> {
    let [a, b, c] = servers;
    let (ticket, password) = add_device(servers, provider).await?;
    let (mut thief, token) = with_token(a, &password).await?;
    let access_token = provider.command("forge", json!({ "iat": 1_000 }))?;
    assert_eq!(with_bearer(c, &access_token).await?.1, "success");

    // An ordinary sign-in ends nothing.
    let page = sign_in(servers, provider, "anna").await?;
    page.expect(200, &["Phone"]).lacks("resume_password");
    thief.barrier().await?;

    provider.command("revoke", json!("anna"))?;
    let page = sign_in(servers, provider, "anna").await?;
    page.expect(200, &["Phone", "resume_password"]);
    assert_eq!(ends(&mut thief).await?, "not-authorized");
    assert_eq!(scram(b, Hash::Sha256, &password).await?, "account-disabled");
    let refusal = by_token(c, &token, "").await?.1;
    assert_eq!(outcome(&refusal), "account-disabled");
    let (_, told) = with_bearer(c, &access_token).await?;
    ensure!(told.starts_with("account-disabled"), "{told}");

    // Only her own login to the account page can resume the password.
    let id = page.between("name='client' value='password-", '\'')?;
    let resume = format!("resume_password&client=password-{id}");
    act(a, &ticket, &resume).await?.expect(403, &["expired"]);
    let resumed = act(b, page.ticket()?, &resume).await?;
    resumed.expect(200, &["Phone"]);
    sign_in(servers, provider, "anna").await?;
    assert_eq!(scram(c, Hash::Sha256, &password).await?, "success");
    let (_, told) = with_bearer(c, &provider.token("anna", 3_600)?).await?;
    assert_eq!(told, "success");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_one_server() -> Result<()> {
    let provider = OidcProvider::start()?;
    let server = Server::start(Kind::Eider, &unchecked(&provider))?;
    the_thief_loses_everything([&server; 3], &provider).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_three_members() -> Result<()> {
    let provider = OidcProvider::start()?;
    let cluster = Cluster::start(3, &unchecked(&provider))?;
    the_thief_loses_everything([0, 1, 2].map(|at| &*cluster.members[at]), &provider).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_that_has_logged_in_cannot_bind_afterwards() -> Result<()> {
    let provider = OidcProvider::start()?;
    let server = Server::start(Kind::Eider, &unchecked(&provider))?;
    let (_, password) = add_device([&server; 3], &provider).await?;
    let mut thief = Client::connect(&server, "anna", true).await?;
    thief.open().await?;
    let plain = BASE64_STANDARD.encode(format!("\0anna\0{password}"));
    let answer = exchange(&mut thief, "auth mechanism='PLAIN'", &plain).await?;
    assert_eq!(outcome(&answer), "success");
    thief.open().await?;

    provider.command("revoke", json!("anna"))?;
    sign_in([&server; 3], &provider, "anna").await?;
    let bind = "<iq type='set' id='b'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>";
    thief.send(bind.as_bytes()).await?;
    assert_eq!(ends(&mut thief).await?, "reset");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_outage_ends_nothing_and_the_periodic_check_asks_again() -> Result<()> {
    let provider = OidcProvider::start()?;
    let server = Server::start(Kind::Eider, &unchecked(&provider))?;
    let (_, password) = add_device([&server; 3], &provider).await?;
    let (mut thief, _) = with_token(&server, &password).await?;
    provider.command("revoke", json!("anna"))?;
    provider.command("refreshing", json!("failing"))?;
    let page = sign_in([&server; 3], &provider, "anna").await?;
    page.expect(200, &["Phone"]).lacks("resume_password");
    assert_eq!(provider.count("failed")?, 1);
    thief.barrier().await?;

    provider.command("refreshing", json!("normal"))?;
    server.change_config(&config(&provider))?;
    run(&server, "reload", "").await?;
    assert_eq!(ends(&mut thief).await?, "not-authorized");
    until("anna is enabled again", async || {
        let disabled = run(&server, "user list --disabled-by source --names", "").await?;
        Ok(disabled.is_empty())
    })
    .await?;
    let told = scram(&server, Hash::Sha256, &password).await?;
    assert_eq!(told, "account-disabled");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refusal_counts_even_if_it_has_disabled_nobody() -> Result<()> {
    let provider = OidcProvider::start()?;
    let server = Server::start(Kind::Eider, &unchecked(&provider))?;
    let (_, password) = add_device([&server; 3], &provider).await?;
    provider.command("revoke", json!("anna"))?;
    // Eider takes the refusal of five users for an outage.
    for name in ["bert", "carl", "dora", "emil"] {
        sign_in([&server; 3], &provider, name).await?;
        provider.command("revoke", json!(name))?;
    }
    server.change_config(&config(&provider))?;
    run(&server, "reload", "").await?;
    logged(&server, "refuses the refresh tokens of all users", 1).await?;
    server.change_config(&unchecked(&provider))?;
    run(&server, "reload", "").await?;
    assert_eq!(scram(&server, Hash::Sha256, &password).await?, "success");

    // An access token drops the refused refresh token, as a sign-in does.
    let (_, told) = with_bearer(&server, &provider.token("anna", 3_600)?).await?;
    assert_eq!(told, "success");
    let told = scram(&server, Hash::Sha256, &password).await?;
    assert_eq!(told, "account-disabled");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_provider_that_keeps_one_token_for_each_user_logs_nobody_out() -> Result<()> {
    let provider = OidcProvider::start()?;
    provider.command("refreshing", json!("single"))?;
    let server = Server::start(Kind::Eider, &unchecked(&provider))?;
    let (_, password) = add_device([&server; 3], &provider).await?;
    let (mut phone, _) = with_token(&server, &password).await?;
    let page = sign_in([&server; 3], &provider, "anna").await?;
    page.expect(200, &["Phone"]).lacks("resume_password");
    // The provider has not accepted the replaced token.
    assert_eq!(provider.count("refreshed")?, 0);
    phone.barrier().await.map(drop)
}
