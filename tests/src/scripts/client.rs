//! The XMPP client of the protocol scripts. It logs in, and sends and receives stanzas.

use super::run::PASSWORD;
use super::sasl2::ChannelBindings;
use super::transcript::Recorder;
use super::xml::{self, Item, Node};
use super::{bosh, component, websocket};
use crate::harness::Server;
use anyhow::{Context, Result, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use rustls::pki_types::ServerName;
use std::collections::{BTreeSet, VecDeque};
use std::net::Ipv4Addr;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::{TlsAcceptor, TlsConnector};

pub const SASL: &str = "urn:ietf:params:xml:ns:xmpp-sasl";
pub const BIND: &str = "urn:ietf:params:xml:ns:xmpp-bind";
pub const TLS: &str = "urn:ietf:params:xml:ns:xmpp-tls";
pub const SM: &str = "urn:xmpp:sm:3";
const MUC_USER: &str = "http://jabber.org/protocol/muc#user";

/// The timeout for anything that a script expects. It is generous, to allow for busy machines.
pub const TIMEOUT: Duration = Duration::from_secs(15);

/// A bidirectional byte stream.
pub trait Io: AsyncRead + AsyncWrite + Unpin + Send + Sync {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send + Sync> Io for T {}

pub(super) enum Socket {
    Plain(TcpStream),
    Tls(Box<dyn Io>),
    Closed,
}

/// The result of a read.
#[derive(Debug)]
pub enum Received {
    Node(Node),
    Header(Node),
    /// `</stream:stream>`.
    End,
    /// The connection was closed.
    Cut,
    /// The read timed out.
    Silence,
}

/// The client's stream management state (XEP-0198).
#[derive(Clone, Debug, Default)]
pub struct Management {
    pub enabled: bool,
    /// Whether `<r/>` is answered.
    pub sends_acks: bool,
    /// Stanzas handled.
    pub h: u32,
    pub id: String,
}

pub struct Client {
    pub(super) socket: Socket,
    /// Trusts only the server's CA.
    pub(super) tls: rustls::ClientConfig,
    pub(super) buffer: Vec<u8>,
    /// Received elements that the script has not consumed yet.
    pub queue: VecDeque<Node>,
    pub log: Vec<String>,
    pub domain: String,
    pub user: String,
    /// The password for the logins of scripts.
    pub(super) password: String,
    pub(super) recorder: Option<Recorder>,
    pub jid: String,
    pub management: Management,
    pub features: Option<Node>,
    pub bound: bool,
    /// Its domain, if it acts as a remote server.
    pub own_domain: Option<String>,
    /// The ID in the stream header.
    pub stream_id: String,
    /// Whether it answers pings of the server by itself, as external components do.
    pub answers_pings: bool,
    /// Whether its stream header names its account after TLS, as XEP-0484 §4.1 requires.
    pub sends_from: bool,
    pub(super) bindings: ChannelBindings,
    /// The room service of its own host, and the rooms there that it is in.
    pub(super) room_service: String,
    rooms: BTreeSet<String>,
}

/// How a client reaches the server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Transport {
    /// TCP, with STARTTLS.
    #[default]
    Starttls,
    /// TCP with TLS from the first byte (XEP-0368).
    Direct,
    /// RFC 7395.
    WebSocket,
    /// XEP-0206.
    Bosh,
}

/// The address and TLS settings with which clients connect to a server.
pub struct Endpoint {
    pub address: Ipv4Addr,
    /// For STARTTLS, for direct TLS and for browsers.
    pub ports: [u16; 3],
    /// The XMPP domain.
    pub domain: String,
    /// The TLS configuration, with the trusted CAs.
    pub tls: rustls::ClientConfig,
}

impl Client {
    /// Connects without opening a stream. `direct` selects direct TLS (XEP-0368).
    pub async fn connect(server: &Server, user: &str, direct: bool) -> Result<Self> {
        let transport = if direct {
            Transport::Direct
        } else {
            Transport::Starttls
        };
        Self::connect_by(transport, server, user).await
    }

    /// Like [`Self::connect`], with any transport.
    pub async fn connect_by(transport: Transport, server: &Server, user: &str) -> Result<Self> {
        let endpoint = Endpoint {
            address: server.address,
            ports: server.ports(),
            domain: server.domain.clone(),
            tls: server.tls_config()?,
        };
        Self::connect_to(transport, &endpoint, user).await
    }

    /// Like [`Self::connect_by`], for a server that the harness does not manage.
    pub async fn connect_to(transport: Transport, endpoint: &Endpoint, user: &str) -> Result<Self> {
        let (port, protocol) = match transport {
            Transport::Starttls => (endpoint.ports[0], "xmpp-client"),
            Transport::Direct => (endpoint.ports[1], "xmpp-client"),
            Transport::WebSocket | Transport::Bosh => (endpoint.ports[2], "http/1.1"),
        };
        let tcp = TcpStream::connect((endpoint.address, port)).await?;
        tcp.set_nodelay(true)?;
        let mut tls = endpoint.tls.clone();
        tls.alpn_protocols = vec![protocol.into()];
        let mut client = Self::new(tcp, tls, &endpoint.domain);
        user.clone_into(&mut client.user);
        if transport != Transport::Starttls {
            client.connect_tls().await?;
        }
        let stream = match (
            transport,
            std::mem::replace(&mut client.socket, Socket::Closed),
        ) {
            (Transport::WebSocket, Socket::Tls(tls)) => {
                websocket::connect(tls, &endpoint.domain).await?
            }
            (Transport::Bosh, _) => {
                let address = (endpoint.address, port);
                bosh::connect(client.tls.clone(), address, &endpoint.domain)
            }
            (_, socket) => {
                client.socket = socket;
                return Ok(client);
            }
        };
        client.socket = Socket::Tls(Box::new(stream));
        Ok(client)
    }

    /// Wraps a connection on which nothing has been sent yet.
    pub(super) fn new(tcp: TcpStream, tls: rustls::ClientConfig, domain: &str) -> Self {
        Self {
            socket: Socket::Plain(tcp),
            tls,
            buffer: Vec::new(),
            queue: VecDeque::new(),
            log: Vec::new(),
            domain: domain.to_owned(),
            user: String::new(),
            password: PASSWORD.to_owned(),
            recorder: None,
            jid: String::new(),
            management: Management::default(),
            features: None,
            bound: false,
            own_domain: None,
            stream_id: String::new(),
            answers_pings: false,
            sends_from: false,
            bindings: ChannelBindings::default(),
            room_service: format!("conference.{domain}"),
            rooms: BTreeSet::new(),
        }
    }

    /// Connects, logs in and binds.
    pub async fn log_in(
        transport: Transport,
        server: &Server,
        (user, password): (&str, &str),
        resource: &str,
    ) -> Result<Self> {
        let mut client = Self::connect_by(transport, server, user).await?;
        client.open().await?;
        if !client.is_secure() {
            client.start_tls().await?;
        }
        client.authenticate(password).await?;
        client.bind(resource).await?;
        Ok(client)
    }

    pub fn is_secure(&self) -> bool {
        !matches!(self.socket, Socket::Plain(_))
    }

    async fn connect_tls(&mut self) -> Result<()> {
        let Socket::Plain(tcp) = std::mem::replace(&mut self.socket, Socket::Closed) else {
            bail!("TLS twice");
        };
        let name = ServerName::try_from(self.domain.clone())?;
        let connector = TlsConnector::from(std::sync::Arc::new(self.tls.clone()));
        let tls = tokio::time::timeout(TIMEOUT, connector.connect(name, tcp)).await??;
        self.bindings = ChannelBindings::of(tls.get_ref().1)?;
        self.socket = Socket::Tls(Box::new(tls));
        self.buffer.clear();
        Ok(())
    }

    /// Accepts TLS as the server side.
    pub(super) async fn accept_tls(&mut self, acceptor: &TlsAcceptor) -> Result<()> {
        let Socket::Plain(tcp) = std::mem::replace(&mut self.socket, Socket::Closed) else {
            bail!("TLS twice");
        };
        let tls = tokio::time::timeout(TIMEOUT, acceptor.accept(tcp)).await??;
        self.socket = Socket::Tls(Box::new(tls));
        self.buffer.clear();
        Ok(())
    }

    pub async fn send(&mut self, bytes: &[u8]) -> Result<()> {
        let text = String::from_utf8_lossy(bytes);
        self.log.push(format!("> {}", shorten(&text)));
        if let Some(recorder) = &self.recorder {
            recorder.sent(&text);
        }
        self.write(bytes).await
    }

    /// Sends each byte by itself, each in its own TLS record.
    pub async fn trickle(&mut self, bytes: &[u8]) -> Result<()> {
        let text = String::from_utf8_lossy(bytes);
        self.log.push(format!("> {}", shorten(&text)));
        for byte in bytes.chunks(1) {
            self.write(byte).await?;
        }
        Ok(())
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<()> {
        let sending = async {
            match &mut self.socket {
                Socket::Plain(tcp) => tcp.write_all(bytes).await,
                Socket::Tls(tls) => {
                    tls.write_all(bytes).await?;
                    tls.flush().await
                }
                Socket::Closed => Err(std::io::ErrorKind::NotConnected.into()),
            }
        };
        tokio::time::timeout(TIMEOUT, sending)
            .await
            .context("sending takes too long")??;
        Ok(())
    }

    /// Returns the next queued element, or reads an item from the connection.
    pub async fn receive(&mut self, timeout: Duration) -> Result<Received> {
        match self.queue.pop_front() {
            Some(node) => Ok(Received::Node(node)),
            None => self.read(timeout).await,
        }
    }

    /// Reads the next item from the connection, and counts and acknowledges stanzas (XEP-0198).
    pub async fn read(&mut self, timeout: Duration) -> Result<Received> {
        let deadline = Instant::now() + timeout;
        loop {
            if let Some(item) = xml::take(&mut self.buffer)? {
                if let Some(recorder) = &self.recorder {
                    recorder.received(&item);
                }
                if let Item::Node(node) = &item
                    && self.answers_pings
                    && let Some(pong) = component::pong(node)
                {
                    self.write(pong.as_bytes()).await?;
                    continue;
                }
                return Ok(match item {
                    Item::Header(node) => Received::Header(node),
                    Item::End => Received::End,
                    Item::Node(node) => {
                        self.log.push(format!("< {}", shorten(&node.to_string())));
                        self.count_and_acknowledge(&node).await?;
                        self.note_bound(&node);
                        self.note_sasl2_success(&node);
                        self.note_room(&node);
                        Received::Node(node)
                    }
                });
            }
            let mut chunk = [0_u8; 16_384];
            let reading = async {
                match &mut self.socket {
                    Socket::Plain(tcp) => tcp.read(&mut chunk).await,
                    Socket::Tls(tls) => tls.read(&mut chunk).await,
                    Socket::Closed => Ok(0),
                }
            };
            match timeout_at(deadline, reading).await {
                Err(_) => return Ok(Received::Silence),
                // A reset or a missing close_notify also counts as closed.
                Ok(Ok(0) | Err(_)) => return Ok(Received::Cut),
                Ok(Ok(n)) => self.buffer.extend_from_slice(&chunk[..n]),
            }
        }
    }

    /// Records the JID from a bind result, also if the script sent the request itself.
    fn note_bound(&mut self, node: &Node) {
        let bind = node.child("bind", BIND);
        if let Some(jid) = bind.and_then(|bind| bind.child("jid", BIND)) {
            self.jid = jid.text();
            self.bound = true;
        }
    }

    /// A room sends its occupants presence, which is unavailable with status 110 when they leave.
    fn note_room(&mut self, node: &Node) {
        let x = node
            .child("x", MUC_USER)
            .filter(|_| node.name == "presence");
        let from = node.attr("from").and_then(|from| from.split_once('/'));
        let Some((x, (room, _))) = x.zip(from) else {
            return;
        };
        let is_own = x
            .children()
            .any(|status| status.attr("code") == Some("110"));
        if is_own && room.ends_with(&format!("@{}", self.room_service)) {
            match node.attr("type") {
                None => self.rooms.insert(room.to_owned()),
                Some(_) => self.rooms.remove(room),
            };
        }
    }

    async fn count_and_acknowledge(&mut self, node: &Node) -> Result<()> {
        if !self.management.enabled {
            return Ok(());
        }
        if node.ns == xml::CLIENT {
            self.management.h = self.management.h.wrapping_add(1);
        } else if node.is("r", SM) && self.management.sends_acks {
            let answer = format!("<a xmlns='{SM}' h='{}'/>", self.management.h);
            self.send(answer.as_bytes()).await?;
        }
        Ok(())
    }

    /// Reads until an element for which `wanted` holds; others wait in the queue.
    pub async fn until(&mut self, wanted: impl Fn(&Node) -> bool) -> Result<Node> {
        loop {
            match self.read(TIMEOUT).await? {
                Received::Node(node) if wanted(&node) => return Ok(node),
                Received::Node(node) if node.is("error", xml::STREAMS) => {
                    bail!("stream error: {node}")
                }
                Received::Node(node) => self.queue.push_back(node),
                other => bail!("waited for an element, got {other:?}"),
            }
        }
    }

    /// Sends a stream header with additional attributes.
    pub(super) async fn send_header(&mut self, attributes: &str) -> Result<()> {
        let own = match &self.own_domain {
            None if self.sends_from && self.is_secure() => {
                format!(
                    "xmlns='{}' from='{}@{}'",
                    xml::CLIENT,
                    self.user,
                    self.domain
                )
            }
            None => format!("xmlns='{}'", xml::CLIENT),
            Some(domain) => format!(
                "xmlns='{}' xmlns:db='{}' from='{domain}'",
                xml::SERVER,
                xml::DIALBACK
            ),
        };
        let header = format!(
            "<?xml version='1.0'?><stream:stream {own} xmlns:stream='{}' to='{}' version='1.0'{attributes}>",
            xml::STREAMS,
            self.domain
        );
        self.send(header.as_bytes()).await
    }

    /// Opens a stream, and reads the server's header and features.
    pub async fn open(&mut self) -> Result<()> {
        self.send_header("").await?;
        match self.read(TIMEOUT).await? {
            Received::Header(header) => {
                let id = header.attr("id").unwrap_or_default();
                id.clone_into(&mut self.stream_id);
            }
            other => bail!("expected a stream header, got {other:?}"),
        }
        let features = self.until(|node| node.is("features", xml::STREAMS)).await?;
        self.features = Some(features);
        Ok(())
    }

    pub async fn start_tls(&mut self) -> Result<()> {
        self.send(format!("<starttls xmlns='{TLS}'/>").as_bytes())
            .await?;
        self.until(|node| node.is("proceed", TLS)).await?;
        self.connect_tls().await?;
        self.open().await
    }

    pub async fn authenticate(&mut self, password: &str) -> Result<()> {
        let secret = BASE64.encode(format!("\0{}\0{password}", self.user));
        let auth = format!("<auth xmlns='{SASL}' mechanism='PLAIN'>{secret}</auth>");
        self.send(auth.as_bytes()).await?;
        let answer = self.until(|node| node.ns == SASL).await?;
        ensure!(answer.name == "success", "login refused: {answer}");
        self.open().await
    }

    pub async fn bind(&mut self, resource: &str) -> Result<()> {
        let request = format!(
            "<iq type='set' id='bind'><bind xmlns='{BIND}'><resource>{}</resource></bind></iq>",
            xml::escape(resource)
        );
        self.send(request.as_bytes()).await?;
        let result = self.until(|node| node.attr("id") == Some("bind")).await?;
        ensure!(self.bound, "not bound: {result}");
        Ok(())
    }

    /// Enables stream management (XEP-0198).
    pub async fn enable_sm(&mut self, resume: bool, sends_acks: bool) -> Result<()> {
        self.send(format!("<enable xmlns='{SM}' resume='{resume}'/>").as_bytes())
            .await?;
        let enabled = self.until(|node| node.ns == SM).await?;
        ensure!(
            enabled.name == "enabled",
            "stream management refused: {enabled}"
        );
        let id = enabled.attr("id").unwrap_or_default().to_owned();
        self.management = Management {
            enabled: true,
            sends_acks,
            h: 0,
            id,
        };
        Ok(())
    }

    /// Sends an IQ without `to`, and returns the response. Other elements are queued.
    pub async fn ask(&mut self, kind: &str, id: &str, payload: &str) -> Result<Node> {
        let iq = format!("<iq type='{kind}' id='{id}'>{payload}</iq>");
        self.send(iq.as_bytes()).await?;
        self.until(|node| node.name == "iq" && node.attr("id") == Some(id))
            .await
    }

    /// Waits until the server has handled everything that this client has sent, and all pending
    /// stanzas have arrived.
    ///
    /// It sends an IQ to the client's own full JID, which is queued behind stanzas from other
    /// senders. A ping to the server is not enough: it passes presence and requests for rooms, and
    /// its result can overtake messages that wait for the session's offline messages to be delivered.
    pub async fn barrier(&mut self) -> Result<()> {
        if !self.bound {
            return Ok(());
        }
        self.round_trip(&self.jid.clone()).await
    }

    async fn round_trip(&mut self, to: &str) -> Result<()> {
        let ping = format!(
            "<iq type='get' id='barrier' to='{}'><ping xmlns='urn:xmpp:ping'/></iq>",
            xml::escape(to)
        );
        self.send(ping.as_bytes()).await?;
        // The ping itself, a result or an error.
        self.until(|node| node.name == "iq" && node.attr("id") == Some("barrier"))
            .await?;
        Ok(())
    }

    /// Waits for everything that its rooms have sent. A room can answer one occupant before it has notified the others, and it
    /// can be on another member, so only a round trip through the room shows that nothing is under way.
    pub async fn room_barrier(&mut self) -> Result<()> {
        if !self.bound {
            return Ok(());
        }
        for room in self.rooms.clone() {
            self.round_trip(&room).await?;
        }
        Ok(())
    }

    /// Ends the stream: the closing tag, the server's, then the connection (RFC 6120 §4.4).
    pub async fn close(&mut self) -> Result<()> {
        self.send(b"</stream:stream>").await?;
        self.bound = false;
        // Nothing may follow the closing tag.
        self.management.sends_acks = false;
        loop {
            match self.read(TIMEOUT).await? {
                Received::End => break,
                Received::Node(node) if !node.is("error", xml::STREAMS) => {
                    self.queue.push_back(node);
                }
                other => bail!("expected the closing tag, got {other:?}"),
            }
        }
        let ending = async {
            match &mut self.socket {
                Socket::Plain(tcp) => tcp.shutdown().await,
                Socket::Tls(tls) => tls.shutdown().await,
                Socket::Closed => Ok(()),
            }
        };
        tokio::time::timeout(TIMEOUT, ending)
            .await
            .context("closing takes too long")??;
        match self.read(TIMEOUT).await? {
            Received::Cut => Ok(()),
            other => bail!("expected the end, got {other:?}"),
        }
    }

    /// Drops the connection without closing the stream.
    pub fn cut(&mut self) {
        self.socket = Socket::Closed;
        self.bound = false;
        self.log.push("cut".to_owned());
    }
}

fn shorten(text: &str) -> String {
    const LONGEST_CHARS: usize = 1500;
    match text.char_indices().nth(LONGEST_CHARS) {
        None => text.to_owned(),
        Some((at, _)) => format!("{}… ({} bytes)", &text[..at], text.len()),
    }
}
