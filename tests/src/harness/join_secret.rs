//! The steps of a rotation of the join secret, and a login that should survive it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::Server;
use crate::load::certs;
use crate::load::client::{Clients, localpart};
use crate::load::connection::Endpoint;
use crate::load::fast::Device;
use crate::load::scram::PASSWORD;
use crate::load::transport::TransportKind;

pub const NEW_JOIN_SECRET: &str = "ffeeddccbbaa99887766554433221100";
/// The number of an account that no other client of the loss test uses.
const ACCOUNT: u32 = 900_000;
const TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl Server {
    /// Writes these secrets into the configuration file.
    pub fn list_join_secrets(&self, secrets: &[&str]) -> Result<()> {
        let lines = secrets.join("\n");
        self.change_config(&format!("[cluster]\njoin_secret = {lines:?}"))
    }

    /// Like [`Self::list_join_secrets`], followed by `eider reload`.
    pub async fn reload_join_secrets(&self, secrets: &[&str]) -> Result<()> {
        self.list_join_secrets(secrets)?;
        self.command(&["reload".to_owned()], "").await.map(drop)
    }

    /// The findings of `eider check` about the join secret, as lines of `ID: TEXT`.
    pub fn join_secret_findings(&self) -> Result<String> {
        let rows = self.json_rows(&["check", "--no-dns"])?;
        let lines = rows.iter().filter_map(|row| {
            let (id, what) = (row["id"].as_str()?, row["what"].as_str()?);
            id.starts_with("join-secret")
                .then(|| format!("{id}: {what}\n"))
        });
        Ok(lines.collect())
    }

    /// Waits until those findings contain this text.
    pub fn await_join_secret_finding(&self, text: &str) -> Result<()> {
        let began = Instant::now();
        loop {
            let found = self.join_secret_findings()?;
            if found.contains(text) {
                return Ok(());
            }
            ensure!(
                began.elapsed() < TIMEOUT,
                "`eider check` lacks '{text}': {found}"
            );
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Whether the console accepts this session cookie.
    pub async fn accepts_cookie(&self, cookie: &str) -> Result<bool> {
        let headers = [("cookie", cookie)];
        let answer = self
            .http("GET", "/console/operations", &headers, "")
            .await?;
        Ok(answer.status == 200)
    }
}

/// A device that sends its password only at its first login.
#[derive(Clone)]
pub struct SavedLogin(Device);

impl SavedLogin {
    /// Creates the account of all such devices.
    pub async fn add_account(server: &Server) -> Result<()> {
        server.add_accounts(&[localpart(ACCOUNT)], PASSWORD).await
    }

    pub async fn new(server: &Server, number: u32) -> Result<SavedLogin> {
        let mut login = SavedLogin(Device::new(number));
        login.connect(server).await?;
        Ok(login)
    }

    /// Logs in with the token, and keeps a new one if the server issues it.
    pub async fn log_in(&mut self, server: &Server) -> Result<()> {
        ensure!(self.0.has_token(), "the device has no token");
        self.connect(server).await
    }

    async fn connect(&mut self, server: &Server) -> Result<()> {
        let endpoint = Endpoint {
            address: (server.address, server.port).into(),
            host: server.domain.clone(),
            transport_kind: TransportKind::StartTls,
            tls: certs::client_config()?,
        };
        let clients = Clients {
            endpoint,
            keys: Arc::default(),
        };
        let (connection, _) = self.0.log_in(&clients, ACCOUNT, None).await?;
        connection.close().await
    }
}
