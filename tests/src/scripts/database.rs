//! Waiting for state that the server writes in the background, which no client can observe before a crash.

use super::client::PATIENCE;
use crate::harness::Server;
use anyhow::{Result, ensure};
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
