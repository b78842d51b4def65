//! Gives a server of the harness its database and its clients, for the scenarios that start their own.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use eider_storage::{Config, PostgresConfig, SqliteConfig, Storage, Synchronous};

use crate::harness::Server;
use crate::harness::postgres::Postgres;
use crate::load::certs;
use crate::load::client::Clients;
use crate::load::connection::Endpoint;
use crate::load::server::{HOST, Plan, add_accounts};
use crate::load::transport::TransportKind;

/// Starts a PostgreSQL server that counts its statements.
pub fn start_postgres() -> Result<Postgres> {
    let settings = ["fsync=off", "shared_preload_libraries=pg_stat_statements"];
    let postgres = Postgres::start(&settings)?;
    postgres.sql("postgres", "CREATE EXTENSION pg_stat_statements")?;
    Ok(postgres)
}

/// Creates a database, configures the server to use it, and returns its URL.
pub fn use_postgres(server: &Server, postgres: &Postgres) -> Result<String> {
    let url = postgres.database("eider")?;
    server.change_config(&format!(
        "storage = {{ engine = 'postgres', dsn = '{url}' }}"
    ))?;
    Ok(url)
}

/// Opens the database of a server that has not started yet, for writing much data quickly. Without a `url`, that is SQLite.
pub async fn open_storage(server: &Server, url: Option<&str>) -> Result<Arc<dyn Storage>> {
    let config = if let Some(url) = url {
        let mut config = PostgresConfig::new(url);
        config.synchronous_commit = Some("off".to_owned());
        config.deadline = Duration::from_secs(120);
        Config::Postgres(config)
    } else {
        let data = server.directory.join("data");
        std::fs::create_dir_all(&data)?;
        let mut config = SqliteConfig::new(data.join("eider.sqlite"));
        config.synchronous = Synchronous::Off;
        Config::Sqlite(config)
    };
    Ok(eider_storage::open(&config).await?)
}

/// Gives the server its database, with the plan's accounts.
pub async fn fill(server: &Server, postgres: Option<&Postgres>, plan: &Plan) -> Result<()> {
    let url = postgres.map(|postgres| use_postgres(server, postgres));
    let url = url.transpose()?;
    let storage = open_storage(server, url.as_deref()).await?;
    add_accounts(storage.clone(), plan).await?;
    storage.close().await;
    Ok(())
}

pub fn clients_of(server: &Server) -> Result<Clients> {
    let endpoint = Endpoint {
        address: (server.address, server.port).into(),
        host: HOST.to_owned(),
        transport_kind: TransportKind::StartTls,
        tls: certs::client_config()?,
    };
    Ok(Clients {
        endpoint,
        keys: Arc::default(),
    })
}
