//! A client stream, which splits its input into top-level elements and counts stanzas for stream
//! management.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context as TaskContext, Poll, ready};

use anyhow::{Context, Result, bail, ensure};
use bytes::{Buf, BytesMut};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpSocket;
use tokio_rustls::TlsConnector;

use super::scanner::{Event, Scanner, attribute};
use super::transport::{self, Transport, TransportKind};

/// The default of [`Connection::stanzas_per_request`].
const STANZAS_PER_REQUEST: u32 = 10;

/// The client's stream management state (XEP-0198).
#[derive(Debug, Default, Clone)]
pub struct Management {
    /// The id to resume with.
    pub id: Option<String>,
    /// Stanzas received.
    pub received: u32,
    /// Stanzas sent.
    pub sent: u32,
    /// The last `h` received from the server.
    pub acknowledged: u32,
    /// The last `h` sent to the server.
    pub last_sent_h: u32,
}

impl Management {
    /// An acknowledgement of all received stanzas.
    fn answer(&mut self) -> String {
        self.last_sent_h = self.received;
        format!("<a xmlns='urn:xmpp:sm:3' h='{}'/>", self.received)
    }
}

/// Where and how to connect.
#[derive(Debug, Clone)]
pub struct Endpoint {
    pub address: SocketAddr,
    /// The domain of the stream.
    pub host: String,
    /// The transport to use.
    pub transport_kind: TransportKind,
    pub tls: Arc<ClientConfig>,
}

/// A stream over a transport.
pub struct Connection<T = Box<dyn Transport>> {
    io: T,
    input: BytesMut,
    output: BytesMut,
    scanner: Scanner,
    flushing: bool,
    /// How often it has written all that was queued. Each request that waits for an earlier answer adds one.
    pub flights: u64,
    /// `Some` once stream management is on.
    pub management: Option<Management>,
    /// With stream management, the number of stanzas between acknowledgement requests.
    pub stanzas_per_request: u32,
}

impl<T: AsyncRead + AsyncWrite + Unpin> Connection<T> {
    fn new(io: T) -> Self {
        let (input, output, scanner) = Default::default();
        Self {
            io,
            input,
            output,
            scanner,
            flushing: false,
            flights: 0,
            management: None,
            stanzas_per_request: STANZAS_PER_REQUEST,
        }
    }

    /// Queues data that does not count as a stanza.
    pub fn push(&mut self, bytes: &str) {
        self.output.extend_from_slice(bytes.as_bytes());
    }

    /// Queues one stanza; a request for an acknowledgement follows if one is due.
    pub fn push_stanza(&mut self, stanza: &str) {
        self.push(stanza);
        if let Some(management) = &mut self.management {
            management.sent = management.sent.wrapping_add(1);
            if management.sent.is_multiple_of(self.stanzas_per_request) {
                self.push("<r xmlns='urn:xmpp:sm:3'/>");
            }
        }
    }

    /// Writes as much queued data as the socket accepts.
    pub fn poll_write(&mut self, context: &mut TaskContext<'_>) -> Poll<Result<()>> {
        while !self.output.is_empty() {
            let written = ready!(Pin::new(&mut self.io).poll_write(context, &self.output))?;
            if written == 0 {
                return Poll::Ready(Err(anyhow::anyhow!("the server accepts no more data")));
            }
            self.output.advance(written);
            self.flushing = true;
        }
        if self.flushing {
            ready!(Pin::new(&mut self.io).poll_flush(context))?;
            self.flushing = false;
            self.flights += 1;
        }
        Poll::Ready(Ok(()))
    }

    /// Reads once, and returns the number of bytes.
    pub fn poll_read(&mut self, context: &mut TaskContext<'_>) -> Poll<Result<usize>> {
        if self.input.capacity() - self.input.len() < 2048 {
            self.input.reserve(8192);
        }
        let read = ready!(pin!(self.io.read_buf(&mut self.input)).poll(context))?;
        if read == 0 {
            let seen = String::from_utf8_lossy(&self.input).into_owned();
            return Poll::Ready(Err(anyhow::anyhow!(
                "the server closed the connection {seen}"
            )));
        }
        Poll::Ready(Ok(read))
    }

    /// Writes queued data, and is ready once it has read something.
    pub fn poll_progress(&mut self, context: &mut TaskContext<'_>) -> Poll<Result<()>> {
        if let Poll::Ready(result) = self.poll_write(context) {
            result?;
        }
        let read = self.poll_read(context);
        read.map_ok(drop)
    }

    /// Passes every complete stanza to `stanza`, and handles stream management: `<r/>` is answered
    /// with the next write, and `<a/>` is recorded.
    pub fn drain(&mut self, mut stanza: impl FnMut(&[u8])) -> Result<()> {
        while let Some(event) = self.scanner.next(&self.input) {
            let Event::Element(range) = event else {
                bail!("unexpected {event:?}");
            };
            let element = &self.input[range];
            if is_stanza(element) {
                if let Some(management) = &mut self.management {
                    management.received = management.received.wrapping_add(1);
                }
                stanza(element);
            } else if element.starts_with(b"<stream:error") {
                bail!("{}", String::from_utf8_lossy(element));
            } else if let Some(management) = &mut self.management {
                match element.get(1..3) {
                    Some(b"r " | b"r/") => {
                        self.output
                            .extend_from_slice(management.answer().as_bytes());
                    }
                    Some(b"a ") => {
                        let h = attribute(element, "h").and_then(|h| h.parse().ok());
                        management.acknowledged = h.unwrap_or(management.acknowledged);
                    }
                    _ => {}
                }
            }
        }
        let consumable = self.scanner.consumable();
        self.input.advance(consumable);
        self.scanner.consumed(consumable);
        if self.input.is_empty() {
            // Free the buffer, so that idle connections cost the load generator little memory.
            self.input = BytesMut::new();
        }
        Ok(())
    }

    /// Writes all queued data.
    pub async fn flush(&mut self) -> Result<()> {
        std::future::poll_fn(|context| self.poll_write(context)).await
    }

    /// The next event, with a copy of its element. It is meant for setup, not for the measured
    /// load.
    async fn next_event(&mut self) -> Result<(Event, Vec<u8>)> {
        loop {
            if let Some(event) = self.scanner.next(&self.input) {
                let bytes = match &event {
                    Event::Element(range) => self.input[range.clone()].to_vec(),
                    _ => Vec::new(),
                };
                let consumable = self.scanner.consumable();
                self.input.advance(consumable);
                self.scanner.consumed(consumable);
                return Ok((event, bytes));
            }
            std::future::poll_fn(|context| self.poll_progress(context)).await?;
        }
    }

    /// The next element other than presence and messages, which are only counted.
    pub async fn answer(&mut self) -> Result<Vec<u8>> {
        self.wait_for(|element| {
            !element.starts_with(b"<presence") && !element.starts_with(b"<message")
        })
        .await
    }

    /// Sends an iq and waits for its result.
    pub async fn ask(&mut self, iq: &str) -> Result<()> {
        self.push_stanza(iq);
        let answer = self.wait_for(|element| element.starts_with(b"<iq")).await?;
        let is_result = attribute(&answer, "type") == Some("result");
        ensure!(is_result, "{}", String::from_utf8_lossy(&answer));
        Ok(())
    }

    /// The next element that matches. Others are counted and dropped.
    pub async fn wait_for(&mut self, is_wanted: impl Fn(&[u8]) -> bool) -> Result<Vec<u8>> {
        loop {
            let (event, element) = self.next_event().await?;
            ensure!(event != Event::Close, "the server closed the stream");
            if let (Some(management), true) = (&mut self.management, is_stanza(&element)) {
                management.received = management.received.wrapping_add(1);
            } else if let (Some(management), Some(b"r " | b"r/")) =
                (&mut self.management, element.get(1..3))
            {
                let answer = management.answer();
                self.push(&answer);
                continue;
            }
            let failed = element.starts_with(b"<stream:error");
            ensure!(!failed, "{}", String::from_utf8_lossy(&element));
            if matches!(event, Event::Element(_)) && is_wanted(&element) {
                return Ok(element);
            }
        }
    }

    /// Sends a stream header and waits for the server's features.
    pub async fn open(&mut self, host: &str) -> Result<Vec<u8>> {
        self.push_header(host, "");
        self.answer().await
    }

    /// Queues a stream header, with additional attributes.
    pub fn push_header(&mut self, host: &str, attributes: &str) {
        self.scanner = Scanner::default();
        self.push(&format!(
            "<?xml version='1.0'?><stream:stream to='{host}' version='1.0' xmlns='jabber:client' \
             xmlns:stream='http://etherx.jabber.org/streams'{attributes}>"
        ));
    }

    /// Closes the stream properly.
    pub async fn close(mut self) -> Result<()> {
        self.push("</stream:stream>");
        self.flush().await?;
        while !matches!(self.next_event().await?.0, Event::Close) {}
        self.io.shutdown().await?;
        Ok(())
    }
}

fn is_stanza(element: &[u8]) -> bool {
    [b"<message".as_slice(), b"<presence", b"<iq"]
        .iter()
        .any(|name| element.starts_with(name))
}

/// Source addresses are spread over the loopback network, so that ephemeral ports do not run out.
pub fn source(index: u32) -> SocketAddr {
    let [_, _, _, low] = index.to_be_bytes();
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(127, 0, 0, 1 + low % 32)), 0)
}

/// Connects, up to an encrypted transport, without a stream yet.
pub async fn connect(endpoint: &Endpoint, index: u32) -> Result<Connection> {
    let socket = TcpSocket::new_v4()?;
    if endpoint.address.ip().is_loopback() {
        socket.bind(source(index))?;
    }
    let tcp = socket
        .connect(endpoint.address)
        .await
        .context("connecting")?;
    tcp.set_nodelay(true)?;
    let tcp = if endpoint.transport_kind != TransportKind::StartTls {
        tcp
    } else {
        let mut plain = Connection::new(tcp);
        plain.open(&endpoint.host).await?;
        plain.push("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>");
        let answer = plain.answer().await?;
        ensure!(
            answer.starts_with(b"<proceed"),
            "STARTTLS: {}",
            String::from_utf8_lossy(&answer)
        );
        plain.io
    };
    let connector = TlsConnector::from(endpoint.tls.clone());
    let name = ServerName::try_from(endpoint.host.clone())?;
    let tls = connector.connect(name, tcp).await.context("TLS")?;
    Ok(Connection::new(transport::over_tls(endpoint, tls).await?))
}
