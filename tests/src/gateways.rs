//! Tests third-party gateways: Debian's biboumi to an IRC channel, and slidge to a simulated
//! network. Chat must continue after a restart of the server or the gateway.

mod channel;
mod chat;
mod irc;

use std::fs::File;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{Parser, ValueEnum};
use tokio::time::{Instant, sleep};

use crate::harness::{Kind, Server};
use crate::load::process::Guard;
use crate::scripts::client::{Client, SM, Transport};
use crate::scripts::xml::{self, Node};

/// The timeout of each step. Gateways wait several seconds before they reconnect.
const TIMEOUT: Duration = Duration::from_secs(60);
const PASSWORD: &str = "pencil";
/// The gateways' default component port.
const PORT: u16 = 5347;

/// `gateways --help`.
#[derive(Debug, Parser)]
#[command(about = "Has people talk through gateways that others have made")]
pub struct Options {
    /// Test only these gateways.
    pub gateways: Vec<GatewayKind>,
}

/// A gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum GatewayKind {
    /// To IRC.
    Biboumi,
    /// To a simulated network.
    Slidge,
}

/// Runs the tests. They need their own network namespace, because the gateways use standard ports.
///
/// # Errors
/// The first failure.
pub async fn run(options: &Options) -> Result<()> {
    let config = format!(
        "listeners.component = [{{ port = {PORT} }}]\n{}",
        chat::CONFIG
    );
    let server = Server::start(Kind::Eider, &config)?;
    server.add_accounts(&["romeo".to_owned()], PASSWORD).await?;
    let is_wanted = |one| options.gateways.is_empty() || options.gateways.contains(&one);
    if is_wanted(GatewayKind::Biboumi) {
        channel::run(&server).await.context("biboumi")?;
    }
    if is_wanted(GatewayKind::Slidge) {
        chat::run(&server).await.context("slidge")?;
    }
    Ok(())
}

/// A gateway process that can be restarted.
struct Gateway<'a> {
    domain: &'static str,
    server: &'a Server,
    command: Command,
    log: PathBuf,
    process: Option<Guard>,
}

impl<'a> Gateway<'a> {
    /// Starts the gateway, and waits until it is connected.
    async fn start(
        server: &'a Server,
        domain: &'static str,
        mut command: Command,
    ) -> Result<Gateway<'a>> {
        let log = server.directory.join(format!("{domain}.log"));
        let output = File::create(&log)?;
        command.stdout(output.try_clone()?).stderr(output);
        let mut gateway = Gateway {
            domain,
            server,
            command,
            log,
            process: None,
        };
        gateway.run().await?;
        Ok(gateway)
    }

    async fn run(&mut self) -> Result<()> {
        self.process = Some(Guard::spawn(self.domain, &mut self.command)?);
        self.until_connected().await
    }

    /// Stops the process gracefully, and waits for its exit.
    fn stop(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.stop(TIMEOUT);
        }
    }

    async fn until_connected(&self) -> Result<()> {
        let is_connected = || {
            let listed = self
                .server
                .json_rows(&["component", "list"])
                .unwrap_or_default();
            let mut own = listed.iter().filter(|one| one["component"] == self.domain);
            own.any(|one| {
                one["connections"]
                    .as_array()
                    .is_some_and(|all| !all.is_empty())
            })
        };
        let connected = wait(is_connected, "the gateway is not connected").await;
        connected.with_context(|| {
            let log = std::fs::read(&self.log).unwrap_or_default();
            String::from_utf8_lossy(&log[log.len().saturating_sub(4000)..]).into_owned()
        })
    }
}

async fn wait(done: impl Fn() -> bool, what: &'static str) -> Result<()> {
    let began = Instant::now();
    while !done() {
        ensure!(began.elapsed() < TIMEOUT, what);
        sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Logs in with a resumable session.
async fn log_in(server: &Server, resource: &str) -> Result<Client> {
    let romeo = ("romeo", PASSWORD);
    let mut romeo = Client::log_in(Transport::Starttls, server, romeo, resource).await?;
    romeo.enable_sm(true, true).await?;
    Ok(romeo)
}

/// Resumes the client's session on a new connection (XEP-0198 §5).
async fn resume(server: &Server, old: Client) -> Result<Client> {
    let mut client = Client::connect(server, "romeo", false).await?;
    client.open().await?;
    client.start_tls().await?;
    client.authenticate(PASSWORD).await?;
    let management = old.management.clone();
    let resume = format!(
        "<resume xmlns='{SM}' previd='{}' h='{}'/>",
        management.id, management.h
    );
    client.send(resume.as_bytes()).await?;
    let answer = client.until(|node| node.ns == SM).await?;
    ensure!(answer.name == "resumed", "not resumed: {answer}");
    client.management = management;
    client.bound = true;
    client.jid = old.jid;
    Ok(client)
}

/// Waits for a message with this body.
async fn hears(client: &mut Client, text: &str) -> Result<()> {
    let is_said = |node: &Node| {
        let body = node.child("body", xml::CLIENT);
        body.is_some_and(|body| body.text() == text)
    };
    client.until(is_said).await?;
    Ok(())
}
