//! The loss test for an external deployment. It runs only the clients; the caller injects the faults.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use eider_storage::{Config, PostgresConfig};
use raft_store::random::Random as _;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::administrator::Administrator;
use super::channel::Endpoints;
use super::crowd::{self, Crowd};
use super::run::Options;
use super::table;
use super::verdict::{Observations, Verdict, verdict};
use crate::harness::trusting;
use crate::load::client::Clients;
use crate::load::connection::Endpoint;
use crate::load::scram::KeyCache;
use crate::load::transport::TransportKind;

/// The seed selects the accounts of a run; the number of the first is below this. A failed run leaves its accounts behind:
/// remove them before repeating its seed.
const FIRST_MAX: u64 = 1 << 31;
/// The timeout for reading one archive page from a busy database.
const PAGE_TIMEOUT: Duration = Duration::from_secs(60);

/// The external deployment, and the administrator who creates the test accounts.
#[derive(Debug, clap::Args)]
pub struct Service {
    /// Run only the clients, against an external deployment at this address. Prints `sending` once
    /// all clients are sending, and continues until standard input is closed. EIDER_PASSWORD is the
    /// administrator's password.
    #[arg(
        long = "outside",
        value_name = "ADDRESS:PORT",
        required = false,
        requires_all = ["host", "authority", "administrator", "database"]
    )]
    address: SocketAddr,
    /// The deployment's XMPP domain.
    #[arg(long, required = false, requires = "address")]
    host: String,
    /// The CA certificates to trust.
    #[arg(long, value_name = "PEM", required = false, requires = "address")]
    authority: PathBuf,
    /// The administrator who creates the accounts, for example admin@example.org.
    #[arg(long, value_name = "JID", required = false, requires = "address")]
    administrator: String,
    /// The deployment's PostgreSQL database. The test only reads it.
    #[arg(long, value_name = "DSN", required = false, requires = "address")]
    database: String,
}

/// Runs the clients until standard input ends, and then checks the result.
///
/// # Errors
/// If a guarantee is broken, or the service fails a request.
pub async fn run(options: &Options, service: &Service) -> Result<()> {
    let password = std::env::var("EIDER_PASSWORD");
    let password = password.context("EIDER_PASSWORD, the administrator's password")?;
    let clients = service.clients()?;
    let endpoint = clients.endpoint.clone();
    let login = || Administrator::login(&endpoint, &service.administrator, &password);
    let first = u32::try_from(options.random("first account").below(FIRST_MAX))?;
    let endpoints = Endpoints::new(clients, vec![service.address]).beginning_with(first);
    let all = 0..crowd::accounts(options);
    let jids: Vec<String> = all.map(|account| endpoints.jid(account)).collect();
    login().await?.add(&jids).await?;

    let crowd = Crowd::begin(options, &endpoints).await?;
    crowd.wait_for_answers().await?;
    println!("sending");
    let wait_for_eof = || io::copy(&mut io::stdin().lock(), &mut io::sink());
    tokio::task::spawn_blocking(wait_for_eof).await??;
    let observations = crowd.end().await?;
    let verdict = service.judge(&observations).await?;

    println!("{}", table::HEAD);
    table::print_row(options, "outside", 0, &verdict);
    ensure!(
        verdict.holds(),
        "a guarantee was violated; the test accounts were kept, starting with {}",
        jids[0]
    );
    login().await?.remove(&jids).await
}

impl Service {
    fn clients(&self) -> Result<Clients> {
        let authorities = CertificateDer::pem_file_iter(&self.authority)
            .and_then(Iterator::collect)
            .with_context(|| self.authority.display().to_string())?;
        let endpoint = Endpoint {
            address: self.address,
            host: self.host.clone(),
            transport_kind: TransportKind::StartTls,
            tls: trusting(authorities)?,
        };
        let keys = Arc::new(KeyCache::default());
        Ok(Clients { endpoint, keys })
    }

    /// Reads the archives directly while the servers keep running.
    async fn judge(&self, observations: &Observations) -> Result<Verdict> {
        // Connect read-only, because opening the storage would otherwise migrate the deployment's database.
        let separator = if self.database.contains('?') {
            '&'
        } else {
            '?'
        };
        let read_only = "options[default_transaction_read_only]=on";
        let mut config = PostgresConfig::new(format!("{}{separator}{read_only}", self.database));
        config.deadline = PAGE_TIMEOUT;
        let storage = eider_storage::open(&Config::Postgres(config)).await;
        let storage = storage.context("reading the service's database")?;
        let verdict = verdict(observations, storage.as_ref(), None).await;
        storage.close().await;
        verdict
    }
}
