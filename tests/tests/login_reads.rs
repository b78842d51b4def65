//! A login reads its account once, and its session still sees a change that was made meanwhile.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;

use crate::statement_counts::StatementCounts;

/// Part of the statements that read all of an account.
const ACCOUNT_READ: &str = "a.device_passwords, a.privacy_lists";

async fn log_in(server: &Server, user: &str) -> Result<Client> {
    Client::log_in(Transport::Direct, server, (user, PASSWORD), "desk").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_uses_the_account_of_its_login_unless_that_has_changed() -> Result<()> {
    let counts = StatementCounts::start()?;
    let dsn = counts.database.database("eider")?;
    let config = format!("[storage]\nengine = 'postgres'\ndsn = '{dsn}'");
    let server = Server::start(Kind::Eider, &config)?;
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    // A restart empties the cache.
    server.terminate()?;
    server.run()?;

    counts.reset()?;
    let mut anna = log_in(&server, "anna").await?;
    anna.send(b"<presence/>").await?;
    anna.barrier().await?;
    let reads = counts.calls(ACCOUNT_READ)?;
    ensure!(reads == 1, "{reads} reads of the account");

    let mut bert = Client::connect_by(Transport::Direct, &server, "bert").await?;
    bert.open().await?;
    bert.authenticate(PASSWORD).await?;
    anna.send(b"<presence type='subscribe' to='bert@localhost'/>")
        .await?;
    anna.barrier().await?;
    bert.bind("desk").await?;
    bert.send(b"<presence/>").await?;
    // The login's record has no pending request.
    bert.until(|node| node.attr("type") == Some("subscribe"))
        .await
        .map(drop)
}
