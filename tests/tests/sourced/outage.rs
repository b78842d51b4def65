//! An outage of the account source, here an LDAP directory (`Slapd`), affects only logins with its passwords, and stanzas for
//! people who have no account yet.
//!
//! In `scenario`, the directory has anna, carl and idle, who has no account yet. `config` makes `bot` a local account, adds
//! second.localhost, which has no source, and sets `timeout_ms = 20000` for queries to the directory.
//!
//! `say` sends a message whose id is its recipient's name, and `gets` waits for the stanza with such an id. `refusal` sends one
//! that must fail and returns its error, and `LATER` is the error `wait resource-constraint`. `until_failing` waits until the
//! server's metrics report that the source is failing (`true`) or working (`false`).

use anyhow::{Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use eider_tests::harness::{Kind, Server, Slapd};
use eider_tests::scripts::client::{Client, Endpoint, Transport};
use eider_tests::scripts::run::PASSWORD;

use super::first_contact::LATER;
use super::{
    config, directory, failure, gets, online, refusal, say, token_login, until, until_failing,
    with_token,
};
use crate::commands::run;
use crate::fast::one_round_trip;

async fn log_in_to_the_second_host(server: &Server) -> Result<()> {
    let door = Endpoint {
        address: server.address,
        ports: server.ports(),
        domain: "second.localhost".to_owned(),
        tls: server.tls_config()?,
    };
    let mut client = Client::connect_to(Transport::Direct, &door, "otto").await?;
    client.open().await?;
    client.authenticate(PASSWORD).await
}

fn is_stream_error(error: &str) -> bool {
    error.contains("stream error") && error.contains("internal-server-error")
}

/// The sum of the members' counts of failed queries to the source. A single server is passed three times, and so counts triple.
async fn failed_queries(members: [&Server; 3]) -> Result<f64> {
    let series = "eider_source_queries_total{host=\"localhost\",outcome=\"failed\"} ";
    let mut sum = 0.0;
    for member in members {
        let metrics = member.metrics().await?;
        let value = metrics.lines().find_map(|line| line.strip_prefix(series));
        sum += value.unwrap_or("0").parse::<f64>()?;
    }
    Ok(sum)
}

/// Stops and restarts the directory. This runs both on a cluster of three members and on a single server.
pub async fn scenario(slapd: &mut Slapd, members: [&Server; 3]) -> Result<()> {
    let [first, second, third] = members;
    for account in ["bot@localhost", "otto@second.localhost"] {
        run(first, &format!("user add {account}"), PASSWORD).await?;
    }
    // Log anna in before the outage, to get a token (XEP-0484) with which she can log in without her password.
    let (_phone, token) = with_token(first).await?;
    let mut carl = online(second, "carl").await?;

    slapd.kill();
    // These are more attempts than `login.attempts_per_account` allows, so anna would be locked out if they counted as failures.
    for _ in 0..21 {
        let error = failure(third, "anna", PASSWORD).await?;
        ensure!(is_stream_error(&error), "{error}");
    }
    let plain = BASE64.encode(format!("\0anna\0{PASSWORD}"));
    let sasl2 = one_round_trip(third, "PLAIN", &plain, "").await;
    ensure!(sasl2.is_err_and(|error| is_stream_error(&error.to_string())));
    until_failing(third, true).await?;
    assert_eq!(refusal(&mut carl, "idle").await?, LATER);
    // The server periodically rechecks its accounts in the source. Wait until several of those queries have failed, so that the
    // steps after this show that failed rechecks close no session and revoke no token.
    let before = failed_queries(members).await?;
    until("the accounts are rechecked in vain", async || {
        Ok(failed_queries(members).await? >= before + 15.0)
    })
    .await?;

    assert_eq!(token_login(third, &token).await?, "success");
    log_in_to_the_second_host(third).await?;
    say(&mut online(first, "bot").await?, "carl").await?;
    gets(&mut carl, "carl").await?;

    slapd.run()?;
    online(third, "anna").await?;
    until_failing(third, false).await?;
    say(&mut carl, "idle").await?;
    gets(&mut online(first, "idle").await?, "idle").await
}

#[tokio::test]
async fn sessions_tokens_and_other_hosts_outlast_an_outage() -> Result<()> {
    let mut slapd = directory(&["anna", "carl", "idle"])?;
    let server = Server::start(Kind::Eider, &config(&slapd, "recheck_seconds = 1"))?;
    scenario(&mut slapd, [&server; 3]).await
}

#[tokio::test]
async fn a_hung_source_delays_one_stanza_and_not_each() -> Result<()> {
    let slapd = directory(&["anna", "bert"])?;
    // Turn the periodic rechecks off, and shorten the source's timeout to five seconds.
    let impatient = config(&slapd, "recheck_seconds = 0").replace("= 20000", "= 5000");
    let server = Server::start(Kind::Eider, &impatient)?;
    let mut anna = online(&server, "anna").await?;
    slapd.freeze(true)?;
    // Each unknown recipient needs a query. Once one has timed out, the server refuses the other messages at once. With a timeout
    // for each, the last reply would come after more than four minutes.
    for number in 0..50 {
        say(&mut anna, &format!("random{number}")).await?;
    }
    assert_eq!(refusal(&mut anna, "bert").await?, LATER);
    // Fewer than 50 queries have failed. The factor 3 is there because the server is counted three times.
    ensure!(failed_queries([&server; 3]).await? < 3.0 * 50.0);

    slapd.freeze(false)?;
    until_failing(&server, false).await?;
    say(&mut anna, "bert").await?;
    gets(&mut online(&server, "bert").await?, "bert").await
}
