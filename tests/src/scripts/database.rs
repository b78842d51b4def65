//! Steps that use the server's database directly, for state that no client can observe or create.

use super::client::PATIENCE;
use crate::harness::Server;
use anyhow::{Context, Result, ensure};
use eider_storage::{Config, PostgresConfig, SqliteConfig};
use rusqlite::{Connection, OpenFlags};
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Waits until the query returns a row from the server's SQLite database.
pub async fn wait_for_row(server: &Server, query: &str) -> Result<()> {
    let file = server.directory.join("data/eider.sqlite");
    let has_row = || -> Result<bool> {
        let database = Connection::open_with_flags(&file, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
        Ok(database.prepare(query)?.exists([])?)
    };
    let began = Instant::now();
    while !has_row()? {
        ensure!(began.elapsed() < PATIENCE, "no row for {query}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Removes an account's keys for all mechanisms except SCRAM-SHA-1.
pub async fn keep_only_sha1(server: &Server, user: &str) -> Result<()> {
    let config: toml::Table = std::fs::read_to_string(server.config_file())?.parse()?;
    let dsn = config.get("storage").and_then(|storage| storage.get("dsn"));
    let config = match dsn.and_then(toml::Value::as_str) {
        Some(dsn) => Config::Postgres(PostgresConfig::new(dsn.to_owned())),
        None => Config::Sqlite(SqliteConfig::new(
            server.directory.join("data/eider.sqlite"),
        )),
    };
    let storage = eider_storage::open(&config).await?;
    let account = storage.account_login(&server.domain, user).await?;
    let mut account = account.context("no such account")?;
    (account.credentials.sha256, account.credentials.sha512) = (None, None);
    storage
        .account_set_keys(account.id, &account.credentials, &[])
        .await?;
    storage.close().await;
    Ok(())
}
