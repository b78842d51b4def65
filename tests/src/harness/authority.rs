//! An ACME CA and the DNS server that it queries: pebble and pebble-challtestsrv, on 127.0.0.1.

use std::fs::File;
use std::hash::{BuildHasher as _, RandomState};
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::{external, free_port, log_tail, repository, temporary_directory};
use crate::load::process::{listens, listens_on_udp};

/// The startup timeout of both programs.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// The ports on which the CA validates challenges.
#[derive(Clone, Copy, Debug, Default)]
pub struct ChallengePorts {
    /// For `tls-alpn-01`.
    pub tls_port: u16,
    /// For `http-01`.
    pub http_port: u16,
}

/// A running CA. It is killed when dropped.
pub struct Authority {
    /// The URL of its ACME directory.
    pub url: String,
    /// The certificate to trust for that URL, as PEM.
    pub trusted: PathBuf,
    /// The address of the DNS.
    pub dns_server: String,
    management_port: u16,
    dns_api_port: u16,
    directory: PathBuf,
    pebble: Option<Child>,
    dns: Child,
}

/// A program that `tests/run install` fetches.
pub(super) fn tool(name: &str) -> Result<Command> {
    let path = repository().join("target/tools").join(name);
    let command = external(&path);
    ensure!(
        path.is_file(),
        "{} is missing: tests/run install",
        path.display()
    );
    Ok(command)
}

impl Authority {
    /// Starts pebble with `extra` settings. All names resolve to 127.0.0.1 unless
    /// [`Authority::dns`] changes that.
    pub fn start(challenge_ports: ChallengePorts, extra: Value) -> Result<Self> {
        let directory = temporary_directory()?;
        let (port, management_port) = (free_port()?, free_port()?);
        let (dns_port, dns_api_port) = (free_port()?, free_port()?);
        let trusted = certificate(&directory)?;
        let mut settings = json!({
            "listenAddress": format!("127.0.0.1:{port}"),
            "managementListenAddress": format!("127.0.0.1:{management_port}"),
            "certificate": trusted,
            "privateKey": directory.join("key.pem"),
            "httpPort": challenge_ports.http_port,
            "tlsPort": challenge_ports.tls_port,
            "retryAfter": { "authz": 1, "order": 1 },
            "keyAlgorithm": "ecdsa",
            "domainBlocklist": ["refused.example"],
        });
        let Value::Object(extra) = extra else {
            bail!("settings are an object");
        };
        extra
            .into_iter()
            .for_each(|(key, value)| settings[key] = value);
        let config = json!({ "pebble": settings }).to_string();
        std::fs::write(directory.join("pebble.json"), config)?;
        let mut dns = tool("pebble-challtestsrv")?;
        dns.args(["-http01", "", "-https01", "", "-doh", "", "-tlsalpn01", ""]);
        dns.args(["-defaultIPv4", "127.0.0.1", "-defaultIPv6", ""]);
        dns.args(["-dnsserver", &format!("127.0.0.1:{dns_port}")]);
        dns.args(["-management", &format!("127.0.0.1:{dns_api_port}")]);
        let mut authority = Authority {
            url: format!("https://127.0.0.1:{port}/dir"),
            trusted,
            dns_server: format!("127.0.0.1:{dns_port}"),
            management_port,
            dns_api_port,
            dns: spawn(dns, &directory.join("dns.log"))?,
            directory,
            pebble: None,
        };
        // Both programs open each port in a goroutine of its own, so in any order.
        let listening = await_sockets(&mut authority.dns, |id| {
            listens(id, dns_api_port) && listens(id, dns_port) && listens_on_udp(id, dns_port)
        });
        listening.with_context(|| log_tail(&authority.directory.join("dns.log")))?;
        let mut pebble = tool("pebble")?;
        pebble
            .arg("-config")
            .arg(authority.directory.join("pebble.json"));
        pebble.args(["-dnsserver", &format!("127.0.0.1:{dns_port}")]);
        // By default pebble delays validations and rejects some nonces, which these tests do not need.
        pebble.envs([("PEBBLE_VA_NOSLEEP", "1"), ("PEBBLE_WFE_NONCEREJECT", "0")]);
        pebble.env("PEBBLE_AUTHZREUSE", "0");
        let mut pebble = spawn(pebble, &authority.log_file())?;
        let listening = await_sockets(&mut pebble, |id| {
            listens(id, port) && listens(id, management_port)
        });
        authority.pebble = Some(pebble);
        listening.with_context(|| authority.log())?;
        Ok(authority)
    }

    /// The configuration that makes a server use this CA.
    pub fn config(&self) -> String {
        format!(
            "[acme]\nagree_terms = true\ndirectory_url = '{}'\nca_file = '{}'\n",
            self.url,
            self.trusted.display()
        )
    }

    fn log_file(&self) -> PathBuf {
        self.directory.join("pebble.log")
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(self.log_file()).unwrap_or_default()
    }

    /// How often this text occurs in its log.
    pub fn count(&self, what: &str) -> usize {
        self.log().matches(what).count()
    }

    /// The number of orders that it has received.
    pub fn orders(&self) -> usize {
        self.count("Added order")
    }

    /// The number of certificates that it has issued.
    pub fn issued(&self) -> usize {
        self.count("Issued certificate serial")
    }

    /// Sends a command to the DNS server, for example `add-a` with `host` and `addresses`.
    pub async fn dns(&self, what: &str, record: Value) -> Result<()> {
        let body = record.to_string();
        let socket = TcpStream::connect((Ipv4Addr::LOCALHOST, self.dns_api_port)).await;
        let mut socket = socket.context("connecting to the management port of the DNS server")?;
        let length = body.len();
        let request = format!("POST /{what} HTTP/1.0\r\nContent-Length: {length}\r\n\r\n{body}");
        socket.write_all(request.as_bytes()).await?;
        let mut answer = String::new();
        socket.read_to_string(&mut answer).await?;
        ensure!(answer.contains(" 200 "), "{what}: {answer}");
        Ok(())
    }

    /// Points the names at an unused loopback address, on which all ports are free.
    pub async fn assign_address(&self, names: &[&str]) -> Result<Ipv4Addr> {
        let [_, a, b, c] = RandomState::new().hash_one(()).to_be_bytes()[..4] else {
            bail!("an address has four bytes");
        };
        let address = Ipv4Addr::new(127, a | 1, b, c.clamp(1, 254));
        for name in names {
            let record = json!({ "host": format!("{name}."), "addresses": [address] });
            self.dns("add-a", record).await?;
        }
        Ok(address)
    }

    /// A value for `acme.dns_command` that updates this DNS server.
    pub fn dns_command(&self) -> Result<Vec<String>> {
        let script = format!(
            "case $1 in set) what=set-txt;; *) what=clear-txt;; esac\n\
             body=\"{{\\\"host\\\": \\\"$2.\\\", \\\"value\\\": \\\"$3\\\"}}\"\n\
             exec 3<>/dev/tcp/127.0.0.1/{}\n\
             printf 'POST /%s HTTP/1.0\\r\\nContent-Length: %d\\r\\n\\r\\n%s' $what ${{#body}} \"$body\" >&3\n\
             read -r answer <&3; echo \"$answer\"; [[ $answer == *' 200 '* ]]\n",
            self.dns_api_port
        );
        let path = self.directory.join("dns.sh");
        std::fs::write(&path, script)?;
        Ok(vec!["bash".to_owned(), path.display().to_string()])
    }

    /// The root certificate, which pebble generates at startup.
    pub async fn root(&self) -> Result<CertificateDer<'static>> {
        let trusted = CertificateDer::from_pem_file(&self.trusted)?;
        let config = trusting(vec![trusted])?;
        let socket = TcpStream::connect((Ipv4Addr::LOCALHOST, self.management_port)).await;
        let socket = socket
            .with_context(|| format!("connecting to pebble's management port: {}", self.log()))?;
        let name = ServerName::from(IpAddr::from(Ipv4Addr::LOCALHOST));
        let mut socket = TlsConnector::from(config).connect(name, socket).await?;
        socket.write_all(b"GET /roots/0 HTTP/1.0\r\n\r\n").await?;
        let mut answer = Vec::new();
        socket.read_to_end(&mut answer).await?;
        Ok(CertificateDer::from_pem_slice(&answer)?)
    }

    /// Kills the CA, so that connections to it fail.
    pub fn stop(&mut self) {
        if let Some(mut pebble) = self.pebble.take() {
            // These fail only if the process has already exited.
            let _ = pebble.kill();
            let _ = pebble.wait();
        }
    }
}

impl Drop for Authority {
    fn drop(&mut self) {
        self.stop();
        let _ = self.dns.kill();
        let _ = self.dns.wait();
        if std::env::var_os("EIDER_TESTS_KEEP").is_none() {
            let _ = std::fs::remove_dir_all(&self.directory);
        }
    }
}

/// A TLS client configuration that trusts only these CAs.
pub fn trusting(authorities: Vec<CertificateDer<'static>>) -> Result<Arc<ClientConfig>> {
    let mut roots = RootCertStore::empty();
    for authority in authorities {
        roots.add(authority)?;
    }
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider);
    let builder = builder.with_safe_default_protocol_versions()?;
    let builder = builder.with_root_certificates(roots);
    Ok(Arc::new(builder.with_no_client_auth()))
}

pub(super) fn spawn(mut command: Command, log: &Path) -> Result<Child> {
    let log = File::create(log)?;
    command.stdin(Stdio::null());
    command.stdout(log.try_clone()?).stderr(log);
    command.spawn().with_context(|| format!("{command:?}"))
}

pub(super) fn await_port(child: &mut Child, port: u16) -> Result<()> {
    await_sockets(child, |id| listens(id, port)).with_context(|| format!("port {port}"))
}

/// Waits until `are_open` is true for the child's process id.
fn await_sockets(child: &mut Child, are_open: impl Fn(u32) -> bool) -> Result<()> {
    let began = Instant::now();
    while !are_open(child.id()) {
        let ended = child.try_wait()?;
        ensure!(ended.is_none(), "it ended: {ended:?}");
        ensure!(began.elapsed() < START_TIMEOUT, "it does not listen");
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

/// Writes a certificate for the service's own address, with its key in `key.pem`. Returns the certificate's path.
pub(super) fn certificate(directory: &Path) -> Result<PathBuf> {
    let names = ["127.0.0.1", "localhost"].map(str::to_owned);
    let made = rcgen::generate_simple_self_signed(names)?;
    std::fs::write(directory.join("key.pem"), made.signing_key.serialize_pem())?;
    let path = directory.join("trusted.pem");
    std::fs::write(&path, made.cert.pem())?;
    Ok(path)
}
