//! The PostgreSQL of a load or loss run: the harness's server with durable settings, the same for every XMPP server.

use std::fs::File;
use std::path::Path;

use anyhow::{Context, Result};
use sqlx::{AssertSqlSafe, Connection, PgConnection, Row};
use tokio::task::block_in_place;

use crate::harness::{free_port, postgres};

/// Durable commits, with limits high enough that checkpoints do not skew individual measurements.
pub(super) const SETTINGS: [&str; 10] = [
    "fsync=on",
    "synchronous_commit=on",
    "full_page_writes=on",
    "shared_buffers=512MB",
    "max_wal_size=8GB",
    "checkpoint_timeout=30min",
    "max_connections=200",
    "jit=off",
    "log_min_messages=fatal",
    "autovacuum_naptime=10min",
];

/// The number that a statement yields in the database at `url`; 0 if it yields none.
pub async fn query_number(url: &str, sql: &str) -> Result<i64> {
    let mut connection = PgConnection::connect(url).await?;
    let statement = sqlx::raw_sql(AssertSqlSafe(sql.to_owned()));
    let row = statement.fetch_optional(&mut connection).await?;
    connection.close().await?;
    Ok(row.and_then(|row| row.try_get(0).ok()).unwrap_or(0))
}

/// A running server. It is stopped and removed when this value is dropped.
#[derive(Debug)]
pub struct Postgres {
    server: postgres::Postgres,
    /// The port reserved for a standby, if one is expected.
    other_port: Option<u16>,
}

impl Postgres {
    /// Creates and starts a server with its files below `directory`.
    pub async fn start(directory: &Path) -> Result<Self> {
        Self::start_with(directory, &[]).await
    }

    /// Like [`Self::start`], with additional settings.
    pub async fn start_with(directory: &Path, settings: &[&str]) -> Result<Self> {
        let settings = [&SETTINGS[..], settings].concat();
        block_in_place(|| {
            let server = postgres::Postgres::start_in(directory, &settings)?;
            // Otherwise the kernel writes the new files back during a measurement.
            rustix::fs::syncfs(File::open(directory)?)?;
            let other_port = None;
            Ok(Self { server, other_port })
        })
    }

    /// Kills all server processes, so that nothing in memory survives, and restarts the server.
    pub async fn crash(&mut self) -> Result<()> {
        self.kill();
        Ok(block_in_place(|| self.server.run())?)
    }

    /// From now on [`Self::addresses`] names the port of a standby too.
    pub fn expect_standby(&mut self) -> Result<()> {
        self.other_port = Some(free_port()?);
        Ok(())
    }

    /// Makes a synchronous standby of this server.
    pub async fn standby(&self) -> Result<Self> {
        let port = self.other_port.context("no standby is expected")?;
        Ok(Self {
            server: block_in_place(|| self.server.synchronous_standby(port))?,
            other_port: Some(self.port()),
        })
    }

    /// The number that a statement returns in the database `postgres`, or 0 without a row.
    pub async fn query_number(&self, sql: &str) -> Result<i64> {
        self.query_number_in("postgres", sql).await
    }

    /// Like [`Self::query_number`], in another database.
    pub async fn query_number_in(&self, database: &str, sql: &str) -> Result<i64> {
        query_number(&self.url(database), sql).await
    }

    /// Sends SIGKILL to all server processes.
    pub fn kill(&mut self) {
        self.server.kill();
    }

    /// The postmaster's process ID.
    pub fn pid(&self) -> Result<u32> {
        self.server.process_id().context("PostgreSQL has exited")
    }

    /// The port on 127.0.0.1.
    pub fn port(&self) -> u16 {
        self.server.port
    }

    /// The URL of a database.
    pub fn url(&self, database: &str) -> String {
        self.server.url(database)
    }

    /// A database URL that also names the standby, if one is expected.
    pub fn addresses(&self, database: &str) -> String {
        let standby = self.other_port.map(|port| format!(",127.0.0.1:{port}"));
        let (port, standby) = (self.port(), standby.unwrap_or_default());
        format!("postgres://postgres:trusted@127.0.0.1:{port}{standby}/{database}")
    }

    /// Replaces a database with an empty one, and flushes the dirty pages of earlier measurements.
    pub async fn database(&self, name: &str) -> Result<String> {
        for statement in [
            &format!("DROP DATABASE IF EXISTS {name} WITH (FORCE)"),
            &format!("CREATE DATABASE {name}"),
            "CHECKPOINT",
        ] {
            self.query_number(statement).await?;
        }
        Ok(self.url(name))
    }

    /// Runs the statements of a file in a database.
    pub async fn run_file(&self, database: &str, file: &Path) -> Result<()> {
        let statements = File::open(file).with_context(|| file.display().to_string())?;
        Ok(block_in_place(|| self.server.load(database, statements))?)
    }
}
