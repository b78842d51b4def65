//! Starts, stops and restarts a federating server.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustls::ClientConfig;

use super::testbed::Testbed;
use super::{PASSWORD, ServerKind, TlsMode, USERS, app_server, eider, ejabberd, prosody};
use crate::load::certs::client_config;
use crate::load::process::{Guard, listens};
use crate::scripts::client::{self, Client, Endpoint};

/// The timeout for starting and for stopping.
const TIMEOUT: Duration = Duration::from_secs(90);
/// How long Eider tries to send a message. An attempt may take that long on a busy machine.
const DELIVERY_TIMEOUT_SECONDS: (&str, &str) = ("EIDER_FEDERATION__DELIVERY_TIMEOUT_SECONDS", "15");
/// The ports for clients, and for servers with STARTTLS and with direct TLS.
const PORTS: [u16; 3] = [5222, 5269, 5270];

/// A server process that a test starts, stops and restarts. It is stopped when dropped.
pub struct Service {
    /// Which server this is.
    pub server_kind: ServerKind,
    command: Command,
    /// A file that signals readiness, for a server that listens before it is ready.
    marker: Option<PathBuf>,
    log: PathBuf,
    process: Option<Guard>,
}

impl Service {
    /// Starts a server with all its hosts and accounts.
    pub fn start(testbed: &Testbed, server_kind: ServerKind) -> Result<Self> {
        let directory = testbed.directory.join(server_kind.name());
        let (mut command, marker) = match server_kind {
            ServerKind::Eider | ServerKind::Second => {
                (eider::prepare(testbed, server_kind, &directory)?, None)
            }
            ServerKind::Prosody => (prosody::prepare(testbed, &directory)?, None),
            ServerKind::Ejabberd => ejabberd::prepare(testbed, &directory)?,
        };
        command.env(DELIVERY_TIMEOUT_SECONDS.0, DELIVERY_TIMEOUT_SECONDS.1);
        let log = directory.join("log");
        let file = File::create(&log)?;
        command.stdout(file.try_clone()?).stderr(file);
        let mut service = Self {
            server_kind,
            command,
            marker,
            log,
            process: None,
        };
        service.run()?;
        if matches!(server_kind, ServerKind::Eider | ServerKind::Second) {
            eider::add_accounts(testbed, server_kind, &directory)?;
        }
        Ok(service)
    }

    /// From the next start, queues messages for unreachable servers for the default time, instead
    /// of bouncing them soon.
    pub fn use_default_message_timeout(&mut self) {
        self.command.env_remove(DELIVERY_TIMEOUT_SECONDS.0);
    }

    /// Starts the process, and waits until it is ready.
    pub fn run(&mut self) -> Result<()> {
        if let Some(marker) = &self.marker {
            // There is none before the first start.
            let _ = std::fs::remove_file(marker);
        }
        let mut process = Guard::spawn(self.server_kind.name(), &mut self.command)?;
        let began = Instant::now();
        let is_marked = |marker: &Option<PathBuf>| marker.as_deref().is_none_or(Path::exists);
        let mut ports = PORTS.to_vec();
        ports.extend((self.server_kind == ServerKind::Prosody).then_some(app_server::PORT));
        while !is_marked(&self.marker)
            || !ports.iter().all(|port| listens(process.pid(), *port))
            || !self.takes_commands()?
        {
            process.check().with_context(|| self.log())?;
            ensure!(began.elapsed() < TIMEOUT, "not ready: {}", self.log());
            std::thread::sleep(Duration::from_millis(50));
        }
        self.process = Some(process);
        Ok(())
    }

    /// Eider binds its ports early in its start, and refuses commands until the end of it.
    fn takes_commands(&self) -> Result<bool> {
        if !matches!(self.server_kind, ServerKind::Eider | ServerKind::Second) {
            return Ok(true);
        }
        let directory = self.log.parent().context("the log has no directory")?;
        let status = eider::command(directory)?.arg("status").output()?.status;
        Ok(status.success())
    }

    /// Stops the process gracefully, and waits for its exit.
    pub fn stop(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.stop(TIMEOUT);
        }
    }

    /// The tail of its log.
    pub fn log(&self) -> String {
        let log = std::fs::read(&self.log).unwrap_or_default();
        String::from_utf8_lossy(&log[log.len().saturating_sub(4000)..]).into_owned()
    }
}

/// Logs in to a host, and binds a resource.
pub async fn log_in(server_kind: ServerKind, domain: &str, resource: &str) -> Result<Client> {
    let mut client = authenticate(server_kind, domain, USERS[0]).await?;
    client.bind(resource).await?;
    Ok(client)
}

/// A client that has authenticated, and can now bind a resource or resume a session.
pub async fn authenticate(server_kind: ServerKind, domain: &str, user: &str) -> Result<Client> {
    let tls: ClientConfig = (*client_config()?).clone();
    let endpoint = Endpoint {
        address: server_kind.address(TlsMode::Starttls),
        ports: [PORTS[0]; 3],
        domain: domain.to_owned(),
        tls,
    };
    let mut client = Client::connect_to(client::Transport::Starttls, &endpoint, user).await?;
    client.open().await?;
    client.start_tls().await?;
    client.authenticate(PASSWORD).await?;
    Ok(client)
}
