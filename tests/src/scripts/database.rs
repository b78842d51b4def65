//! Steps that use the server's database directly, for state that no client can observe or create.

use super::client::TIMEOUT;
use crate::harness::Server;
use anyhow::{Result, ensure};
use rusqlite::{Connection, OpenFlags};
use sqlx::Connection as _;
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
        ensure!(began.elapsed() < TIMEOUT, "no row for {query}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Removes an account's keys for all mechanisms except SCRAM-SHA-1. It leaves the column `missing_keys` unchanged, so the host
/// still offers all mechanisms to the other scripts on this server.
pub async fn keep_only_sha1(server: &Server, user: &str) -> Result<()> {
    let config: toml::Table = std::fs::read_to_string(server.config_file())?.parse()?;
    let dsn = config.get("storage").and_then(|storage| storage.get("dsn"));
    // The format's version and the SHA-1 keys take 68 bytes, and each absent hash is a zero.
    let changed = match dsn.and_then(toml::Value::as_str) {
        Some(dsn) => {
            let sql = "UPDATE account SET credentials = substr(credentials, 1, 68) || decode('0000', 'hex') WHERE localpart = $1";
            let mut database = sqlx::PgConnection::connect(dsn).await?;
            sqlx::query(sql)
                .bind(user)
                .execute(&mut database)
                .await?
                .rows_affected()
        }
        None => {
            let sql = "UPDATE account SET credentials = CAST(substr(credentials, 1, 68) || x'0000' AS BLOB) WHERE localpart = ?1";
            let database = Connection::open(server.directory.join("data/eider.sqlite"))?;
            database.execute(sql, [user])? as u64
        }
    };
    ensure!(changed == 1, "no such account");
    Ok(())
}
