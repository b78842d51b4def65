//! Script steps that act as remote servers. They open streams to the server under test, and accept
//! its streams.
//!
//! Their domains end in `.example`, which the scripts' server configuration routes to this process.

use super::client::{Client, Received, SASL, TIMEOUT, TLS};
use super::parse::Step;
use super::run::Run;
use super::xml::{self, Item, Node};
use crate::federation::certificates::{Authority, Certificate};
use crate::harness::free_port;
use crate::load::certs::{client_config, server_config};
use anyhow::{Context, Result, bail, ensure};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use std::collections::hash_map::RandomState;
use std::fs::File;
use std::hash::BuildHasher as _;
use std::io::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::AsRawFd as _;
use std::sync::{Arc, Mutex, OnceLock};
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio_rustls::TlsAcceptor;

/// A stream that the server under test has opened, with the data received so far.
pub(super) struct Arrival {
    pub tcp: TcpStream,
    pub header: Node,
    pub buffer: Vec<u8>,
}

impl Arrival {
    /// Whether the server still waits for an answer. It may have timed out or been stopped, and then connects again.
    fn is_open(&mut self) -> bool {
        loop {
            // Not through tokio, which may not have seen yet that the socket is readable.
            let mut chunk = [0; 1024];
            match rustix::io::read(&self.tcp, &mut chunk) {
                Ok(0) => return false,
                Ok(read) => self.buffer.extend_from_slice(&chunk[..read]),
                Err(error) => return error == rustix::io::Errno::AGAIN,
            }
        }
    }
}

/// The listener and CA that all simulated servers share.
struct RemoteServers {
    authority: Authority,
    config: String,
    port: u16,
    arrivals: Mutex<Vec<Arrival>>,
    arrived: Notify,
    /// The CA certificate in an unlinked file, which disappears when this process exits.
    _file: File,
}

static REMOTE_SERVERS: OnceLock<RemoteServers> = OnceLock::new();

/// The configuration with which a server finds and trusts the simulated servers.
pub fn config() -> Result<&'static str> {
    if let Some(servers) = REMOTE_SERVERS.get() {
        return Ok(&servers.config);
    }
    let authority = Authority::new()?;
    let path = std::env::temp_dir().join(format!("eider-test-authority-{}", std::process::id()));
    let mut file = File::options()
        .read(true)
        .write(true)
        .create(true)
        .truncate(true)
        .open(&path)?;
    std::fs::remove_file(&path)?;
    file.write_all(authority.pem.as_bytes())?;
    let port = free_port()?;
    let config = format!(
        "federation.networks = ['127.0.0.0/8']\nfederation.ca_file = '/proc/{}/fd/{}'\n\
         federation.domains = [{{ name = 'example', address = '127.0.0.1', port = {port} }}]\n",
        std::process::id(),
        file.as_raw_fd()
    );
    let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    listener.set_nonblocking(true)?;
    let servers = REMOTE_SERVERS.get_or_init(|| RemoteServers {
        authority,
        config,
        port,
        arrivals: Mutex::default(),
        arrived: Notify::new(),
        _file: file,
    });
    let listener = TcpListener::from_std(listener)?;
    tokio::spawn(async move {
        while let Ok((tcp, _)) = listener.accept().await {
            // Errors are ignored here, because the script that waits for this stream times out.
            tokio::spawn(async move { servers.queue_stream(tcp).await.ok() });
        }
    });
    Ok(&servers.config)
}

/// The port of all simulated servers.
pub fn port() -> Result<u16> {
    Ok(remote_servers()?.port)
}

/// The next stream that is opened to that domain.
pub(super) async fn next(domain: &str) -> Result<Arrival> {
    let arriving = remote_servers()?.next(domain);
    let arrival = tokio::time::timeout(TIMEOUT, arriving).await;
    arrival.context("the server opened no stream in time")
}

fn remote_servers() -> Result<&'static RemoteServers> {
    REMOTE_SERVERS.get().context("the script names no server")
}

impl RemoteServers {
    /// Reads the stream header, which names the target domain, and queues the stream.
    async fn queue_stream(&self, mut tcp: TcpStream) -> Result<()> {
        let mut buffer = Vec::new();
        let header = loop {
            match xml::take(&mut buffer)? {
                Some(Item::Header(header)) => break header,
                Some(other) => bail!("no header: {other:?}"),
                None => ensure!(
                    tcp.read_buf(&mut buffer).await? > 0,
                    "closed before the stream header"
                ),
            }
        };
        let arrival = Arrival {
            tcp,
            header,
            buffer,
        };
        self.arrivals
            .lock()
            .expect("the lock is not poisoned")
            .push(arrival);
        self.arrived.notify_waiters();
        Ok(())
    }

    /// The next stream to that domain.
    async fn next(&self, domain: &str) -> Arrival {
        loop {
            let arrived = self.arrived.notified();
            let mut arrived = std::pin::pin!(arrived);
            arrived.as_mut().enable();
            {
                let mut arrivals = self.arrivals.lock().expect("the lock is not poisoned");
                arrivals.retain_mut(Arrival::is_open);
                let is_for_domain = |arrival: &Arrival| arrival.header.attr("to") == Some(domain);
                if let Some(at) = arrivals.iter().position(is_for_domain) {
                    return arrivals.remove(at);
                }
            }
            arrived.await;
        }
    }
}

/// Issues a certificate and key for a domain.
pub fn issue_certificate(
    authority: &Authority,
    domain: &str,
    kind: Certificate,
) -> Result<CertificateAndKey> {
    let (certificate, key) = authority.certify(&[domain.to_owned()], kind)?;
    let key = PrivateKeyDer::from_pem_slice(key.serialize_pem().as_bytes())?;
    Ok((certificate.der().clone(), key))
}

pub type CertificateAndKey = (
    rustls::pki_types::CertificateDer<'static>,
    PrivateKeyDer<'static>,
);

/// The options with which a simulated server opens or accepts a stream.
struct Options {
    certificate: Certificate,
    to: Option<String>,
    from: Option<String>,
    /// The stage at which to stop: `connected`, `opened`, `secured` (TLS) or `proven` (authenticated).
    until: String,
}

impl Options {
    fn parse(run: &Run<'_>, words: &[&str]) -> Result<Self> {
        let mut options = Self {
            certificate: Certificate::Server,
            to: None,
            from: None,
            until: String::new(),
        };
        let filled = |text: &str| anyhow::Ok(String::from_utf8(run.fill(text)?)?);
        for option in words
            .join(" ")
            .split(',')
            .filter(|option| !option.is_empty())
        {
            match option.split_whitespace().collect::<Vec<_>>().as_slice() {
                ["certificate", kind] => options.certificate = Certificate::named(kind)?,
                ["to", domain] => options.to = Some(filled(domain)?),
                ["from", domain] => options.from = Some(filled(domain)?),
                ["until", level] => (*level).clone_into(&mut options.until),
                _ => bail!("no such option: {option}"),
            }
        }
        Ok(options)
    }
}

/// The domain of a simulated server.
fn domain_of(run: &Run<'_>, who: &str) -> Result<String> {
    let (name, _) = who.split_once('/').context("no stream")?;
    run.values.get(name).cloned().context("no such server")
}

/// Opens a stream to the server under test.
pub async fn connects(run: &mut Run<'_>, who: &str, words: &[&str]) -> Result<()> {
    let options = Options::parse(run, words)?;
    let domain = domain_of(run, who)?;
    let server = run.server();
    let identity = issue_certificate(&remote_servers()?.authority, &domain, options.certificate)?;
    let server_addr = server
        .server_address()
        .context("the server has no s2s listener")?;
    let to = options.to.unwrap_or_else(|| server.domain.clone());
    let from = options.from.unwrap_or(domain);
    let mut client = connect(server_addr, server.tls_config()?, identity, &from, &to).await?;
    let outcome = open(&mut client, &options.until).await;
    run.values
        .insert(format!("{who}.id"), client.stream_id.clone());
    run.clients.insert(who.to_owned(), client);
    outcome
}

async fn connect(
    server_addr: SocketAddr,
    mut tls: rustls::ClientConfig,
    (certificate, key): CertificateAndKey,
    from: &str,
    to: &str,
) -> Result<Client> {
    let certified = CertifiedKey::from_der(vec![certificate], key, tls.crypto_provider())?;
    tls.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(certified));
    tls.alpn_protocols = vec!["xmpp-server".into()];
    let tcp = TcpStream::connect(server_addr).await?;
    tcp.set_nodelay(true)?;
    let mut client = Client::new(tcp, tls, to);
    client.own_domain = Some(from.to_owned());
    Ok(client)
}

/// Opens an authenticated, bidirectional stream between two domains, with automatic
/// acknowledgements.
pub async fn connect_bidirectional(
    server_addr: SocketAddr,
    identity: CertificateAndKey,
    (from, to): (&str, &str),
) -> Result<Client> {
    let mut client = connect(server_addr, (*client_config()?).clone(), identity, from, to).await?;
    open(&mut client, "secured").await?;
    client.send(b"<bidi xmlns='urn:xmpp:bidi'/>").await?;
    authenticate_external(&mut client).await?;
    client.enable_sm(false, true).await?;
    Ok(client)
}

/// Authenticates as the stream's `from` with SASL EXTERNAL (XEP-0178).
async fn authenticate_external(client: &mut Client) -> Result<()> {
    let auth = format!("<auth xmlns='{SASL}' mechanism='EXTERNAL'>=</auth>");
    client.send(auth.as_bytes()).await?;
    let answer = client.until(|node| node.ns == SASL).await?;
    ensure!(answer.name == "success", "SASL EXTERNAL failed: {answer}");
    client.open().await
}

async fn open(client: &mut Client, until: &str) -> Result<()> {
    if until == "connected" {
        return Ok(());
    }
    client.open().await?;
    match until {
        "opened" => return Ok(()),
        "" | "secured" | "proven" => client.start_tls().await?,
        _ => bail!("unknown stage for `until`: {until}"),
    }
    if until == "proven" {
        authenticate_external(client).await?;
    }
    Ok(())
}

/// Accepts the server's stream to this domain, and offers the block as its features after TLS.
pub async fn takes(run: &mut Run<'_>, who: &str, words: &[&str], step: &Step) -> Result<()> {
    let options = Options::parse(run, words)?;
    let domain = domain_of(run, who)?;
    let arrival = next(&domain).await?;
    let from = arrival
        .header
        .attr("from")
        .context("the stream header has no `from`")?;
    check_header(&arrival.header)?;
    let mut client = Client::new(arrival.tcp, run.server().tls_config()?, from);
    client.buffer = arrival.buffer;
    client.own_domain = Some(domain.clone());
    if options.until == "connected" {
        run.clients.insert(who.to_owned(), client);
        return Ok(());
    }
    send_header_and_features(
        &mut client,
        &format!("<starttls xmlns='{TLS}'><required/></starttls>"),
    )
    .await?;
    client.until(|node| node.is("starttls", TLS)).await?;
    client
        .send(format!("<proceed xmlns='{TLS}'/>").as_bytes())
        .await?;
    let (certificate, key) =
        issue_certificate(&remote_servers()?.authority, &domain, options.certificate)?;
    let acceptor = TlsAcceptor::from(server_config(certificate, key)?);
    client.accept_tls(&acceptor).await?;
    let features = String::from_utf8(run.fill(&step.body)?)?;
    let outcome = match options.until.as_str() {
        "secured" => Ok(()),
        _ => takes_header(&mut client, &features).await,
    };
    run.values
        .insert(format!("{who}.id"), client.stream_id.clone());
    run.clients.insert(who.to_owned(), client);
    outcome
}

/// Reads the header of a restarted stream, and offers these features.
pub async fn takes_header(client: &mut Client, features: &str) -> Result<()> {
    match client.read(TIMEOUT).await? {
        Received::Header(header) => check_header(&header)?,
        other => bail!("expected a stream header, got {other:?}"),
    }
    send_header_and_features(client, features).await
}

/// Checks that a server stream declares both namespaces, even if it does not use dialback.
fn check_header(header: &Node) -> Result<()> {
    for (name, ns) in [("xmlns", xml::SERVER), ("xmlns:db", xml::DIALBACK)] {
        ensure!(
            header.attr(name) == Some(ns),
            "{name} is not {ns}: {header}"
        );
    }
    Ok(())
}

/// Sends the response header and the features.
async fn send_header_and_features(client: &mut Client, features: &str) -> Result<()> {
    client.stream_id = format!("{:016x}", RandomState::new().hash_one(()));
    client
        .send_header(&format!(" id='{}'", client.stream_id))
        .await?;
    let features = format!("<stream:features>{features}</stream:features>");
    client.send(features.as_bytes()).await
}
