//! Accounts from npm's `oidc-provider`. `tests/clients/sso` signs in with a browser, and `sources/table.rs` has its row.

mod bearer;
mod company;
mod ended_sessions;
mod logout;
mod names;
mod sign_in;

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use eider_tests::harness::{OidcProvider, Server};
use eider_tests::scripts::client::{Client, TIMEOUT};

use crate::device_passwords::{exchange, outcome};

/// The provider is asked about each account twice a second.
fn config(provider: &OidcProvider) -> String {
    format!(
        "web.public_port = 5443\n[[hosts]]\nname = 'localhost'\n\
         [hosts.source]\nlocal_accounts = ['bot']\nrecheck_seconds = 1\ntimeout_ms = 20000\n{}",
        provider.source()
    )
}

/// The initial response of OAUTHBEARER.
fn response(token: &str) -> String {
    BASE64_STANDARD.encode(format!("n,,\x01auth=Bearer {token}\x01\x01"))
}

/// Logs in with OAUTHBEARER. Returns the client, and the outcome followed by its text.
pub async fn with_bearer(server: &Server, token: &str) -> Result<(Client, String)> {
    let mut client = Client::connect(server, "anna", true).await?;
    client.open().await?;
    let head = "auth mechanism='OAUTHBEARER'";
    let mut answer = exchange(&mut client, head, &response(token)).await?;
    if answer.name == "challenge" {
        answer = exchange(&mut client, "response", "AQ==").await?;
    }
    let text = answer.children().find(|child| child.name == "text");
    let text = text.map(|text| format!(": {}", text.text()));
    Ok((client, outcome(&answer) + &text.unwrap_or_default()))
}

/// Waits until one of the provider's counters has grown by three.
async fn grows(provider: &OidcProvider, counter: &str) -> Result<()> {
    let (goal, began) = (provider.count(counter)? + 3, Instant::now());
    while provider.count(counter)? < goal {
        ensure!(began.elapsed() < TIMEOUT * 4, "{counter} does not grow");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}
