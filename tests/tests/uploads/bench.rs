//! The fixture for upload tests: a server with an account and file storage, and an HTTP client.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Bucket, Kind, Server, trusting};
use eider_tests::scripts::client::Client;
use rusqlite::Connection;
use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// A generous timeout for each wait.
pub const TIMEOUT: Duration = Duration::from_secs(60);
const UPLOAD: &str = "urn:xmpp:http:upload:0";

/// Where the files of a server are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileLocation {
    Folder,
    Bucket,
}

pub const BOTH: [FileLocation; 2] = [FileLocation::Folder, FileLocation::Bucket];

/// A server with an account, `anna`.
pub struct Bench {
    pub server: Server,
    pub bucket: Option<Bucket>,
}

/// An HTTP client for uploads and downloads.
pub struct Browser {
    trust: Arc<ClientConfig>,
    /// The address of the server's web listener.
    server: SocketAddr,
}

/// The upload and download URLs of a file.
pub struct Slot {
    pub put: String,
    pub get: String,
}

pub struct Response {
    pub status: u16,
    /// The response head in lower case, except for the value of `location`.
    pub head: String,
    pub body: Vec<u8>,
}

impl Response {
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut lines = self.head.lines().filter_map(|line| line.split_once(": "));
        lines.find(|(key, _)| *key == name).map(|(_, value)| value)
    }
}

/// The port and path of a URL.
pub fn place(url: &str) -> Result<(u16, &str)> {
    let rest = url.strip_prefix("https://localhost:");
    let rest = rest.with_context(|| format!("on this machine: {url}"))?;
    let slash = rest.find('/').context("a path")?;
    Ok((rest[..slash].parse()?, &rest[slash..]))
}

/// Reads a response until the connection closes, which may happen abruptly.
pub async fn answer(mut socket: TlsStream<TcpStream>) -> Result<Response> {
    let mut bytes = Vec::new();
    let read = tokio::time::timeout(TIMEOUT, socket.read_to_end(&mut bytes)).await?;
    let end = bytes.windows(4).position(|four| four == b"\r\n\r\n");
    let end = end.with_context(|| format!("{read:?}: {}", String::from_utf8_lossy(&bytes)))?;
    let head = std::str::from_utf8(&bytes[..end])?.lines().map(|line| {
        let (name, value) = line.split_once(": ").unwrap_or((line, ""));
        match name.to_lowercase().as_str() {
            "location" => format!("location: {value}"),
            _ => line.to_lowercase(),
        }
    });
    let head = head.collect::<Vec<_>>().join("\n");
    let status = head.split(' ').nth(1).context("a status")?.parse()?;
    let body = bytes[end + 4..].to_vec();
    Ok(Response { status, head, body })
}

impl Browser {
    /// A client that trusts the certificates of this server and bucket.
    pub fn new(server: &Server, bucket: Option<&Bucket>) -> Result<Browser> {
        let files = [
            Some(&server.authority),
            bucket.map(|bucket| &bucket.trusted),
        ];
        let certificates = files
            .into_iter()
            .flatten()
            .map(CertificateDer::from_pem_file);
        Ok(Browser {
            trust: trusting(certificates.collect::<Result<_, _>>()?)?,
            server: (server.address, server.web_port).into(),
        })
    }

    pub async fn connect(&self, port: u16) -> Result<TlsStream<TcpStream>> {
        let connector = TlsConnector::from(self.trust.clone());
        let elsewhere = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let is_server = port == self.server.port();
        let address = if is_server { self.server } else { elsewhere };
        let socket = TcpStream::connect(address).await?;
        Ok(connector.connect("localhost".try_into()?, socket).await?)
    }

    /// Sends one request on a new connection. Each header in `lines` ends with CRLF.
    pub async fn ask(&self, method: &str, url: &str, lines: &str, body: &[u8]) -> Result<Response> {
        let (port, path) = place(url)?;
        let mut socket = self.connect(port).await?;
        let head = format!(
            "{method} {path} HTTP/1.1\r\nHost: localhost:{port}\r\nConnection: close\r\n{lines}\r\n"
        );
        socket.write_all(head.as_bytes()).await?;
        // A server that refuses a file need not read all of it.
        let sent = socket.write_all(body).await;
        let sent = sent.and(socket.flush().await);
        answer(socket).await.with_context(|| format!("{sent:?}"))
    }

    pub async fn put(&self, url: &str, body: &[u8]) -> Result<u16> {
        let length = format!("Content-Length: {}\r\n", body.len());
        Ok(self.ask("PUT", url, &length, body).await?.status)
    }

    /// Downloads a file, following one redirect.
    pub async fn get(&self, url: &str, lines: &str) -> Result<Response> {
        let response = self.ask("GET", url, lines, b"").await?;
        match response.header("location") {
            Some(there) => self.ask("GET", there, lines, b"").await,
            None => Ok(response),
        }
    }

    /// Uploads and downloads a file, so that the server records it as stored.
    pub async fn exchange(&self, slot: &Slot, body: &[u8]) -> Result<()> {
        let status = self.put(&slot.put, body).await?;
        ensure!(status / 100 == 2, "it is refused: {status}");
        let got = self.get(&slot.get, "").await?;
        ensure!(got.status == 200 && got.body == body, "{}", got.head);
        Ok(())
    }
}

pub async fn log_in(server: &Server, user: &str) -> Result<Client> {
    let mut client = Client::connect(server, user, true).await?;
    client.open().await?;
    client.authenticate("pencil").await?;
    client.bind("web").await?;
    Ok(client)
}

/// Requests an upload slot. The error contains the server's refusal.
pub async fn slot(client: &mut Client, name: &str, size: usize, kind: &str) -> Result<Slot> {
    let request = format!(
        "<iq type='get' id='slot' to='upload.localhost'>\
         <request xmlns='{UPLOAD}' filename='{name}' size='{size}' content-type='{kind}'/></iq>"
    );
    client.send(request.as_bytes()).await?;
    let is_answer = |node: &eider_tests::scripts::xml::Node| node.attr("id") == Some("slot");
    let answer = client.until(is_answer).await?;
    let slot = answer.child("slot", UPLOAD);
    let slot = slot.with_context(|| format!("no slot: {}", answer.summary()))?;
    let url = |name| slot.child(name, UPLOAD).and_then(|node| node.attr("url"));
    Ok(Slot {
        put: url("put").context("put")?.to_owned(),
        get: url("get").context("get")?.to_owned(),
    })
}

/// Waits until a member reports that it is not ready because it cannot serve files.
pub async fn until_not_served(member: &Server) -> Result<()> {
    let began = Instant::now();
    loop {
        let response = member.fetch("/readyz").await.unwrap_or_default();
        if response.contains(" 503 ") && response.contains("files are not served") {
            return Ok(());
        }
        ensure!(began.elapsed() < TIMEOUT, "{response}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Lists a directory's files recursively, except for the server's marker and the S3 gateway's own
/// files.
fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let below = entries.flat_map(|entry| match entry.path() {
        path if path.is_dir() => files(&path),
        path => vec![path],
    });
    let is_marker = |path: &PathBuf| path.display().to_string().contains("mark-");
    below.filter(|path| !is_marker(path)).collect()
}

pub fn picture() -> Vec<u8> {
    (0..300_000_u32).map(|n| (n % 251) as u8).collect()
}

impl Bench {
    /// `more` has additional lines for the section `[uploads]`.
    pub async fn start(place: FileLocation, more: &str) -> Result<(Bench, Browser, Client)> {
        let bucket = match place {
            FileLocation::Folder => None,
            FileLocation::Bucket => Some(Bucket::start("*")?),
        };
        let server = Server::plan(Kind::Eider, &format!("[uploads]\n{more}"))?;
        if let Some(bucket) = &bucket {
            server.change_config(&bucket.config())?;
            server.trust(&bucket.trusted);
        }
        server.run()?;
        server.add_accounts(&["anna".to_owned()], "pencil").await?;
        let client = log_in(&server, "anna").await?;
        let browser = Browser::new(&server, bucket.as_ref())?;
        Ok((Bench { server, bucket }, browser, client))
    }

    fn folder(&self) -> PathBuf {
        match &self.bucket {
            Some(bucket) => bucket.files(),
            None => self.server.directory.join("data/uploads"),
        }
    }

    pub fn files(&self) -> Vec<PathBuf> {
        files(&self.folder())
    }

    pub async fn until_files(&self, wanted: usize) -> Result<()> {
        let began = Instant::now();
        while self.files().len() != wanted {
            let there = self.files();
            ensure!(began.elapsed() < TIMEOUT, "not {wanted} files: {there:?}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    }

    pub fn database(&self) -> Result<Connection> {
        let path = self.server.directory.join("data/eider.sqlite");
        Ok(Connection::open(path)?)
    }
}
