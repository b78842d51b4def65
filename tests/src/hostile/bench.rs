//! Runs the servers for bad input, and checks their health and memory around each case.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Error, Result, bail};
use tokio::time::{Instant, sleep, timeout};

use super::Options;
use super::report::Row;
use crate::harness::{Kind, Server};
use crate::load::scram::PASSWORD;
use crate::scripts::client::{Client, Transport};

/// The memory that a case may leave allocated. It allows for heap that the allocator keeps, and for
/// code pages that are used for the first time.
const CASE_KIB_MAX: u64 = 4 * 1024;
/// How long to wait for memory to be released, because sessions end in the background.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);
/// The time limit of one case.
const CASE_TIMEOUT: Duration = Duration::from_secs(180);
/// The account for health checks.
pub const WATCHER: &str = "watcher";

/// The result of a case.
#[derive(Debug, Default)]
pub struct Finding {
    /// A summary of the input.
    pub sent: String,
    /// A summary of the response.
    pub got: String,
    /// The reason, if the case failed.
    pub wrong: Option<String>,
    /// The memory baseline, if the case measures it after its own warm-up.
    pub before_kib: Option<u64>,
    /// Overrides the limit on memory that stays allocated.
    pub kib_max: Option<u64>,
}

impl Finding {
    /// Converts a case's result, which is a summary of the response or an error.
    pub fn of(sent: impl Into<String>, outcome: Result<String>) -> Self {
        let (got, wrong) = match outcome {
            Ok(got) => (got, None),
            Err(error) => (error.root_cause().to_string(), Some(format!("{error:#}"))),
        };
        Finding {
            sent: sent.into(),
            got,
            wrong,
            ..Finding::default()
        }
    }
}

/// Servers by configuration, and the rows so far.
pub struct Bench<'a> {
    options: &'a Options,
    servers: BTreeMap<String, Arc<Server>>,
    number: usize,
    rows: Vec<Row>,
}

impl<'a> Bench<'a> {
    pub fn new(options: &'a Options) -> Self {
        Bench {
            options,
            servers: BTreeMap::new(),
            number: 0,
            rows: Vec::new(),
        }
    }

    /// Whether the command line selects this case.
    pub fn wants(&self, group: &str, case: &str) -> bool {
        let words = &self.options.words;
        let name = format!("{group}: {case}");
        words.is_empty() || words.iter().any(|word| name.contains(word.as_str()))
    }

    /// A unique number for a case's account names.
    pub fn number(&mut self) -> usize {
        self.number += 1;
        self.number
    }

    /// The server with this configuration, started and warm.
    pub async fn server(&mut self, config: &str) -> Result<Arc<Server>> {
        if let Some(server) = self.servers.get(config) {
            return Ok(server.clone());
        }
        // A storm logs in to one account far more often than the default limit allows.
        let unlimited = "login.logins_per_account_per_minute = 0\n";
        let server = Server::start(Kind::Eider, &format!("{unlimited}{config}"))?;
        server.add_accounts(&[WATCHER.to_owned()], PASSWORD).await?;
        warm_up(&server).await.context("before the first case")?;
        let server = Arc::new(server);
        self.servers.insert(config.to_owned(), server.clone());
        Ok(server)
    }

    /// Runs a case, checks the server's health and memory, and adds a row.
    pub async fn judge(
        &mut self,
        group: &str,
        case: &str,
        server: &Arc<Server>,
        finding: impl Future<Output = Finding>,
    ) -> Result<()> {
        let mut before_kib = resident_kib(server)?;
        let finding = timeout(CASE_TIMEOUT, finding).await;
        let mut finding = finding.unwrap_or_else(|_| Finding {
            wrong: Some("takes too long".to_owned()),
            ..Finding::default()
        });
        before_kib = finding.before_kib.unwrap_or(before_kib);
        let allowed_kib = finding.kib_max.unwrap_or(CASE_KIB_MAX);
        let mut why: Vec<String> = finding.wrong.take().into_iter().collect();
        if let Err(error) = healthy(server).await {
            why.push(format!("the health check failed: {error:#}"));
        }
        let after_kib = settled(server, before_kib + allowed_kib).await?;
        if after_kib > before_kib + allowed_kib {
            why.push(format!("more than {allowed_kib} KiB are left in memory"));
        }
        self.rows.push(Row {
            group: group.to_owned(),
            case: case.to_owned(),
            sent: finding.sent,
            got: finding.got,
            ok: why.is_empty(),
            why: why.join("; "),
            before_kib,
            after_kib,
        });
        Ok(())
    }

    /// Stops the servers, and returns the rows.
    pub fn finish(self) -> Vec<Row> {
        self.rows
    }
}

/// Logs in with a new connection and gets an answer to a ping.
pub async fn healthy(server: &Server) -> Result<()> {
    let mut client = log_in(server, WATCHER).await?;
    client.barrier().await?;
    client.send(b"</stream:stream>").await?;
    Ok(())
}

/// A session without presence, of an account with [`PASSWORD`].
pub async fn log_in(server: &Server, user: &str) -> Result<Client> {
    Client::log_in(Transport::Starttls, server, (user, PASSWORD), "r").await
}

/// Triggers the server's one-time allocations, so that no case is charged for them.
async fn warm_up(server: &Server) -> Result<()> {
    for _ in 0..12 {
        healthy(server).await?;
    }
    let mut client = log_in(server, WATCHER).await?;
    for kib in [4, 64, 240] {
        let body = "x".repeat(kib * 1024);
        let message = format!(
            "<message to='{WATCHER}@{}'><body>{body}</body></message>",
            server.domain
        );
        client.send(message.as_bytes()).await?;
        client.barrier().await?;
    }
    client.send(b"</stream:stream>").await
}

/// The server's resident memory without its code, which the kernel pages in and out at any time.
pub fn resident_kib(server: &Server) -> Result<u64> {
    let id = server.process_id().context("the server has no process")?;
    let status = std::fs::read_to_string(format!("/proc/{id}/status"))?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"));
    let Some(line) = line else {
        bail!("the server has ended");
    };
    line.trim()
        .trim_end_matches("kB")
        .trim()
        .parse()
        .map_err(Error::from)
}

/// Waits until resident memory is at most `wanted` KiB or time runs out, and returns the last
/// reading.
async fn settled(server: &Server, wanted: u64) -> Result<u64> {
    let until = Instant::now() + RELEASE_TIMEOUT;
    loop {
        let now = resident_kib(server)?;
        if now <= wanted || Instant::now() >= until {
            return Ok(now);
        }
        sleep(Duration::from_millis(50)).await;
    }
}
