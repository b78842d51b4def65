//! A minimal tokio-rustls server in its own process. As an echo server, it shows the minimum cost
//! of a connection. As a relay between clients, it shows the minimum cost of a message.

use std::convert::Infallible;
use std::future::poll_fn;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context as TaskContext, Poll, ready};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustls::pki_types::ServerName;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

use crate::harness::free_port;
use crate::load::certs;
use crate::load::connection::Endpoint;
use crate::load::process::{self, Guard};
use crate::load::server::{HOST, Site};
use crate::load::transport::TransportKind;

/// As long as a chat message of this program with its tags.
const MESSAGE_BYTES: usize = 150;

/// Runs in the child process until it is killed. With a `group` size, it is a relay.
pub async fn serve(port: u16, directory: &Path, group: Option<usize>) -> Result<Infallible> {
    let certificate = CertificateDer::from_pem_file(directory.join("cert.pem"))?;
    let key = PrivateKeyDer::from_pem_file(directory.join("key.pem"))?;
    let acceptor = TlsAcceptor::from(certs::server_config(certificate, key)?);
    let socket = TcpSocket::new_v4()?;
    // `free_port` keeps another socket bound to this port.
    socket.set_reuseaddr(true)?;
    socket.bind(SocketAddr::new(Ipv4Addr::LOCALHOST.into(), port))?;
    let listener: TcpListener = socket.listen(4096)?;
    if let Some(group) = group {
        return relay(listener, acceptor, group).await;
    }
    loop {
        let (tcp, _) = listener.accept().await?;
        tcp.set_nodelay(true)?;
        let acceptor = acceptor.clone();
        tokio::spawn(async move {
            let stream = Box::new(acceptor.accept(tcp).await?);
            echo(stream).await
        });
    }
}

/// Forms groups of this size from the clients, in the order in which they connect.
async fn relay(listener: TcpListener, acceptor: TlsAcceptor, size: usize) -> Result<Infallible> {
    let mut group = Vec::new();
    loop {
        let (tcp, _) = listener.accept().await?;
        tcp.set_nodelay(true)?;
        // The connection that checks whether the port is open sends no handshake.
        group.extend(acceptor.accept(tcp).await);
        if group.len() == size {
            tokio::spawn(relay_group(std::mem::take(&mut group)));
        }
    }
}

/// Copies between the two clients of a pair, or from the first client of a larger group to all others.
async fn relay_group(mut group: Vec<server::TlsStream<TcpStream>>) -> Result<()> {
    let (first, others) = group.split_first_mut().context("the group is empty")?;
    if let [second] = &mut *others {
        tokio::io::copy_bidirectional(first, second).await?;
        return Ok(());
    }
    let mut buffer = [0; 2048];
    while let length @ 1.. = first.read(&mut buffer).await? {
        for other in &mut *others {
            other.write_all(&buffer[..length]).await?;
            other.flush().await?;
        }
    }
    Ok(())
}

async fn echo(mut stream: Box<server::TlsStream<TcpStream>>) -> Result<()> {
    while poll_fn(|context| poll_echo(&mut stream, context)).await? {
        stream.flush().await?;
    }
    Ok(())
}

/// Reads once and echoes the data. Returns false at the end of the stream. The buffer is on the
/// stack, so that idle connections hold none.
fn poll_echo(
    stream: &mut server::TlsStream<TcpStream>,
    context: &mut TaskContext<'_>,
) -> Poll<Result<bool>> {
    let mut scratch = [0; 2048];
    let mut buffer = ReadBuf::new(&mut scratch);
    ready!(Pin::new(&mut *stream).poll_read(context, &mut buffer))?;
    if buffer.filled().is_empty() {
        return Poll::Ready(Ok(false));
    }
    let written = ready!(Pin::new(stream).poll_write(context, buffer.filled()))?;
    if written < buffer.filled().len() {
        return Poll::Ready(Err(anyhow::anyhow!("short write")));
    }
    Poll::Ready(Ok(true))
}

/// The echo server's process.
pub struct Echo {
    guard: Guard,
    address: SocketAddr,
}

impl Echo {
    /// Starts it and waits until it listens.
    pub async fn start(site: &Site) -> Result<Self> {
        Self::start_with(site, &[]).await
    }

    /// Starts it as a relay within groups of this size, and returns the endpoint for its clients too.
    pub async fn start_relay(site: &Site, group: u32) -> Result<(Self, Endpoint)> {
        let relay = Self::start_with(site, &["--relay", &group.to_string()]).await?;
        let endpoint = Endpoint {
            address: relay.address,
            host: HOST.to_owned(),
            transport_kind: TransportKind::DirectTls,
            tls: site.tls.clone(),
        };
        Ok((relay, endpoint))
    }

    async fn start_with(site: &Site, flags: &[&str]) -> Result<Self> {
        let port = free_port()?;
        let directory = site
            .directory
            .to_str()
            .context("the run's directory is not UTF-8")?;
        let guard = Guard::spawn(
            "echo",
            super::helper_command(&["echo", &port.to_string(), directory])?.args(flags),
        )?;
        let address = SocketAddr::new(Ipv4Addr::LOCALHOST.into(), port);
        let begun = Instant::now();
        while TcpStream::connect(address).await.is_err() {
            ensure!(
                begun.elapsed() < Duration::from_secs(10),
                "the echo server does not listen"
            );
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(Self { guard, address })
    }

    pub fn resident_kib(&self) -> u64 {
        process::resident_kib(self.guard.pid())
    }

    /// CPU time so far.
    pub fn cpu(&self) -> Duration {
        process::cpu_of_threads(self.guard.pid())
    }
}

/// A client of the echo server.
pub struct EchoClient(client::TlsStream<TcpStream>);

impl EchoClient {
    pub async fn connect(echo: &Echo, site: &Site, index: u32) -> Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(crate::load::connection::source(index))?;
        let tcp = socket.connect(echo.address).await?;
        tcp.set_nodelay(true)?;
        let connector = TlsConnector::from(Arc::clone(&site.tls));
        Ok(Self(
            connector.connect(ServerName::try_from(HOST)?, tcp).await?,
        ))
    }

    /// Sends a message's worth of bytes and waits for them.
    pub async fn round_trip(&mut self) -> Result<()> {
        let mut buffer = [b'x'; MESSAGE_BYTES];
        self.0.write_all(&buffer).await?;
        self.0.flush().await?;
        self.0.read_exact(&mut buffer).await?;
        Ok(())
    }
}
