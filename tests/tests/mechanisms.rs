//! A host offers only the SCRAM mechanisms that all its enabled local accounts can use.
//!
//! Each SCRAM hash needs its own keys, and an imported account may have only those for SHA-1. The server adds the missing keys
//! when the account logs in with PLAIN, because it then sees the password. Once no enabled account lacks keys, the host offers
//! all mechanisms again.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_storage::{Config, PostgresConfig, SqliteConfig, Timestamp};
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::scripts::client::{Client, SASL, TIMEOUT, Transport};
use eider_tests::scripts::run::PASSWORD;

use crate::commands::{refused, run};

const ALL: [&str; 4] = ["SCRAM-SHA-512", "SCRAM-SHA-256", "SCRAM-SHA-1", "PLAIN"];
const OLD: [&str; 2] = ["SCRAM-SHA-1", "PLAIN"];

/// Creates accounts with only SCRAM-SHA-1 keys, as an import does. The keys are copied from the ordinary account `new`, so all
/// have the same password.
async fn add_old(server: &Server, database: &Config, names: &[&str]) -> Result<()> {
    server.add_accounts(&["new".to_owned()], PASSWORD).await?;
    let storage = eider_storage::open(database).await?;
    let login = storage.account_login("localhost", "new").await?;
    let mut keys = login.context("no account")?.credentials;
    (keys.sha256, keys.sha512) = (None, None);
    for name in names {
        let created = storage.account_create("localhost", name, &keys, Timestamp(1), &[]);
        created.await?;
    }
    storage.close().await;
    Ok(())
}

/// Waits until the server offers these mechanisms, apart from those with channel binding. Returns all its features.
async fn offers(server: &Server, expected: &[&str]) -> Result<String> {
    let began = Instant::now();
    loop {
        let mut client = Client::connect(server, "new", true).await?;
        client.open().await?;
        let features = client.features.as_ref().context("no features")?;
        let offer = features.child("mechanisms", SASL).context("no SASL")?;
        let mut names: Vec<String> = offer.children().map(|one| one.text()).collect();
        names.retain(|name| !name.ends_with("-PLUS"));
        if names == expected {
            return Ok(features.to_string());
        }
        ensure!(began.elapsed() < TIMEOUT, "{features}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mechanisms_return_when_no_enabled_account_lacks_keys() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let file = server.directory.join("data/eider.sqlite");
    add_old(
        &server,
        &Config::Sqlite(SqliteConfig::new(file)),
        &["anna", "bert"],
    )
    .await?;
    let features = offers(&server, &OLD).await?;
    // The upgrade task (XEP-0480) is still offered. The channel-binding variant of a withdrawn mechanism is not.
    ensure!(features.contains("UPGR-SCRAM-SHA-512"), "{features}");
    ensure!(!features.contains("SHA-512-PLUS"), "{features}");
    let findings = server.json_rows(&["check", "--no-dns"])?;
    let findings = format!("{findings:?}");
    ensure!(findings.contains("lack newer SCRAM keys: 2"), "{findings}");

    // Anna gets her keys by logging in, and Bert stops counting when he is disabled. Enabling him would withdraw the mechanisms
    // again, which must be confirmed.
    Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "desk").await?;
    run(&server, "user disable bert@localhost", "").await?;
    offers(&server, &ALL).await?;
    refused(&server, "user enable bert@localhost", "would stop offering").await?;
    run(
        &server,
        "user enable bert@localhost --withdraw-mechanisms",
        "",
    )
    .await?;
    // The offer is right from the first connection on.
    server.terminate()?;
    server.run()?;
    let mut client = Client::connect(&server, "new", true).await?;
    client.open().await?;
    let features = client.features.as_ref().context("no features")?.to_string();
    ensure!(!features.contains(">SCRAM-SHA-256<"), "{features}");

    // With an account source, only the keys of the accounts in `local_accounts` count. Anna has all keys by now, and Bert still
    // lacks some.
    let host = |local: &str| {
        format!(
            "hosts = [{{ name = 'localhost', source = {{ kind = 'command', command = {{ program = ['/bin/false'] }}, \
             offer_scram = 'always', local_accounts = ['{local}'] }} }}]"
        )
    };
    for (local, expected) in [("anna", &ALL[..]), ("bert", &OLD[..])] {
        server.change_config(&host(local))?;
        run(&server, "reload", "").await?;
        offers(&server, expected).await?;
    }
    Ok(())
}

/// Clients differ in whether they normalise the fraction before they derive keys, so this password has two forms. `stored_key`
/// has a key for each form, of 64 bytes with SHA-512. The keys that a login adds must cover both, like those of a new account.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn added_keys_fit_every_form_of_the_password() -> Result<()> {
    let (server, password) = (Server::start(Kind::Eider, "")?, "½ of a password");
    let file = server.directory.join("data/eider.sqlite");
    let storage = eider_storage::open(&Config::Sqlite(SqliteConfig::new(file))).await?;
    server.add_accounts(&["new".to_owned()], password).await?;
    let login = storage.account_login("localhost", "new").await?;
    let mut keys = login.context("no account")?.credentials;
    let all_forms = keys.sha512.take().context("no keys")?.stored_key.len();
    let created = storage.account_create("localhost", "anna", &keys, Timestamp(1), &[]);
    created.await?;
    Client::log_in(Transport::Direct, &server, ("anna", password), "desk").await?;
    let login = storage.account_login("localhost", "anna").await?;
    let added = login.context("no account")?.credentials.sha512;
    let length = added.context("no keys were added")?.stored_key.len();
    storage.close().await;
    ensure!(length == all_forms && length == 2 * 64, "{length}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_members_make_the_same_offer() -> Result<()> {
    let cluster = Cluster::start(2, "")?;
    let (first, second) = (&*cluster.members[0], &*cluster.members[1]);
    let database = Config::Postgres(PostgresConfig::new(cluster.dsn.clone()));
    add_old(first, &database, &["anna"]).await?;
    offers(first, &OLD).await?;
    offers(second, &OLD).await?;
    Client::log_in(Transport::Direct, second, ("anna", PASSWORD), "desk").await?;
    offers(first, &ALL).await?;
    offers(second, &ALL).await.map(drop)
}
