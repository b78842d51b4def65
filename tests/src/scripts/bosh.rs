//! A BOSH adapter (XEP-0124) for the script client. It converts the client's XML stream to HTTP
//! requests, and the responses back to a stream.

use super::xml::{self, Item};
use anyhow::{Context, Result, ensure};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesOrdered;
use parking_lot::Mutex;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::io::{BufReader, DuplexStream};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

const NS: &str = "http://jabber.org/protocol/httpbind";
const BUFFER_BYTES: usize = 64 * 1024;
/// The first request ID: far below the maximum, and not a value that the server could assume.
const FIRST_REQUEST_ID: u64 = 4_711_000;
/// Elements are batched into one request up to this size.
const BODY_BYTES: usize = 16 * 1024;
/// The most requests in flight.
const REQUESTS_MAX: usize = 2;
/// Well below the time after which the server closes an idle connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

type Connection = BufReader<TlsStream<TcpStream>>;

/// Where requests go.
#[derive(Clone)]
struct Server {
    tls: TlsConnector,
    address: (Ipv4Addr, u16),
    domain: String,
    idle: Arc<Mutex<Vec<(Instant, Connection)>>>,
}

/// Returns an XML stream that is carried over BOSH.
pub fn connect(tls: ClientConfig, address: (Ipv4Addr, u16), domain: &str) -> DuplexStream {
    let (client_end, mut adapter_end) = tokio::io::duplex(BUFFER_BYTES);
    let mut session = Session {
        server: Server {
            tls: TlsConnector::from(Arc::new(tls)),
            address,
            domain: domain.to_owned(),
            idle: Arc::default(),
        },
        sid: None,
        next_rid: FIRST_REQUEST_ID,
        expects_new_stream: false,
        deferred_item: None,
    };
    tokio::spawn(async move {
        if let Err(why) = session.relay(&mut adapter_end).await {
            // An unexpected element makes the script fail with this error.
            let report = xml::escape(&format!("{why:#}"));
            let report = format!("<broken xmlns='urn:test'>{report}</broken>");
            let _ = adapter_end.write_all(report.as_bytes()).await;
        }
    });
    client_end
}

struct Session {
    server: Server,
    /// The session ID, once the server has assigned it.
    sid: Option<String>,
    next_rid: u64,
    /// Whether the next features belong to a new stream.
    expects_new_stream: bool,
    /// An item that was parsed but belongs in the next request.
    deferred_item: Option<Item>,
}

impl Session {
    async fn relay(&mut self, stream: &mut DuplexStream) -> Result<()> {
        let (mut written, mut chunk) = (Vec::new(), vec![0; BUFFER_BYTES]);
        let mut answers = FuturesOrdered::new();
        loop {
            while answers.len() < REQUESTS_MAX
                && let Some(request) = self.next_request(&mut written)?
            {
                answers.push_back(post(self.server.clone(), request));
            }
            if answers.is_empty() && self.sid.is_some() {
                let request = self.body("", "");
                answers.push_back(post(self.server.clone(), request));
            }
            tokio::select! {
                read = stream.read(&mut chunk) => {
                    let read = read?;
                    if read == 0 {
                        return Ok(());
                    }
                    written.extend_from_slice(&chunk[..read]);
                }
                Some(answer) = answers.next() => {
                    let answer = answer?;
                    let ends = self.forward_response(&answer, stream).await;
                    if ends.with_context(|| answer.clone())? {
                        return Ok(());
                    }
                }
            }
        }
    }

    /// Builds the next request from the written bytes. `None` if no item is complete.
    fn next_request(&mut self, written: &mut Vec<u8>) -> Result<Option<String>> {
        // Wait for the session ID in the first response.
        if self.sid.is_none() && self.next_rid != FIRST_REQUEST_ID {
            return Ok(None);
        }
        let mut elements = String::new();
        while elements.len() < BODY_BYTES {
            let item = match self.deferred_item.take() {
                Some(item) => Some(item),
                None => xml::take(written)?,
            };
            match item {
                Some(Item::Node(node)) => {
                    elements += &super::websocket::with_default_namespace(&node.to_string());
                }
                // A stream header or closing tag needs its own request.
                Some(item) if !elements.is_empty() => {
                    self.deferred_item = Some(item);
                    break;
                }
                Some(Item::End) => return Ok(Some(self.body(" type='terminate'", ""))),
                Some(Item::Header(_)) => {
                    self.expects_new_stream = true;
                    let how = match self.sid {
                        None => "xmpp:version='1.0' wait='30' hold='1' ver='1.6'",
                        Some(_) => "xmpp:restart='true'",
                    };
                    let domain = &self.server.domain;
                    let to = format!(" to='{domain}' xmlns:xmpp='urn:xmpp:xbosh' {how}");
                    return Ok(Some(self.body(&to, "")));
                }
                None => break,
            }
        }
        Ok((!elements.is_empty()).then(|| self.body("", &elements)))
    }

    fn body(&mut self, attributes: &str, elements: &str) -> String {
        let rid = self.next_rid;
        self.next_rid += 1;
        let mut body = format!("<body xmlns='{NS}' rid='{rid}'{attributes}");
        if let Some(sid) = &self.sid {
            let _ = write!(body, " sid='{sid}'");
        }
        body + ">" + elements + "</body>"
    }

    /// Writes a response's content to the stream. Returns whether the session has ended.
    async fn forward_response(&mut self, answer: &str, stream: &mut DuplexStream) -> Result<bool> {
        let document = roxmltree::Document::parse(answer)?;
        let body = document.root_element();
        ensure!(body.has_tag_name((NS, "body")), "not a body");
        if let Some(sid) = body.attribute("sid") {
            self.sid = Some(sid.to_owned());
        }
        let mut text = String::new();
        for child in body.children() {
            ensure!(child.is_element(), "text between elements");
            let ns = child.tag_name().namespace();
            ensure!(ns != Some(NS), "an element of the wrapper's namespace");
            if child.has_tag_name((xml::STREAMS, "features"))
                && std::mem::take(&mut self.expects_new_stream)
            {
                let (client, streams) = (xml::CLIENT, xml::STREAMS);
                let _ = write!(
                    text,
                    "<stream:stream xmlns='{client}' xmlns:stream='{streams}'>"
                );
            }
            text += &answer[child.range()];
        }
        let ends = body.attribute("type") == Some("terminate");
        if ends
            && matches!(
                body.attribute("condition"),
                None | Some("remote-stream-error")
            )
        {
            text += "</stream:stream>";
        }
        stream.write_all(text.as_bytes()).await?;
        Ok(ends)
    }
}

impl Server {
    /// A connection that a recent request has left, or a new one. A TLS handshake for each request would dominate the run.
    async fn connection(&self) -> Result<Connection> {
        let idle = self.idle.lock().pop();
        if let Some((_, connection)) = idle.filter(|(since, _)| since.elapsed() < IDLE_TIMEOUT) {
            return Ok(connection);
        }
        let tcp = TcpStream::connect(self.address).await?;
        tcp.set_nodelay(true)?;
        let name = ServerName::try_from(self.domain.clone())?;
        Ok(BufReader::new(self.tls.connect(name, tcp).await?))
    }
}

async fn post(server: Server, request: String) -> Result<String> {
    let mut connection = server.connection().await?;
    let head = format!(
        "POST /bosh HTTP/1.1\r\nHost: {}\r\nContent-Length: {}\r\n\r\n",
        server.domain,
        request.len()
    );
    connection.write_all((head + &request).as_bytes()).await?;
    connection.flush().await?;
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        ensure!(connection.read_line(&mut head).await? > 0, "no answer");
    }
    ensure!(head.contains(" 200 "), "{head}");
    let head = head.to_ascii_lowercase();
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.context("no Content-Length")?.parse()?];
    connection.read_exact(&mut body).await?;
    if !head.contains("connection: close") {
        server.idle.lock().push((Instant::now(), connection));
    }
    Ok(String::from_utf8(body)?)
}
