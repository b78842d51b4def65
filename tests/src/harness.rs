//! Runs real servers for tests, each with its own configuration and free ports.

mod admin;
pub mod archives;
mod authority;
mod bucket;
mod cloud;
mod cluster;
mod delay;
mod environment;
pub mod feed;
mod front;
mod join_secret;
mod lost_members;
pub mod network;
mod oidc;
mod peer;
mod places;
pub mod postgres;
mod prometheus;
pub(crate) mod prosody;
mod relay;
mod slapd;
mod socks;
mod webhook;

pub use admin::{Answer, exchange};
pub use authority::{Authority, ChallengePorts, trusting};
pub use bucket::Bucket;
pub use cloud::Cloud;
pub use cluster::{Cluster, JOIN_SECRET};
pub use delay::{DelayProxy, copy_delayed};
pub use environment::isolated;
pub use front::{ProxyPorts, ReverseProxy};
pub use join_secret::{NEW_JOIN_SECRET, SavedLogin};
pub use oidc::OidcProvider;
pub use peer::Peer;
pub use places::{
    NAMED, eider, is_long, older_binary, repository, require_root, temporary_directory,
};
pub use postgres::free_port;
pub use postgres::tier::{external, refuse_in_first_tier};
pub use prometheus::Prometheus;
pub use relay::Relay;
pub use slapd::Slapd;
pub use socks::{BYTESTREAMS, Bytestream};
pub use webhook::{WEBHOOK_SECRET, Webhook, WebhookCall};

use anyhow::{Context, Result, bail, ensure};
use futures_util::{StreamExt as _, TryStreamExt as _, future::ready};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use rustls::pki_types::{CertificateDer, pem::PemObject};
use rustls::{ClientConfig, RootCertStore};
use serde_json::Value;
use std::ffi::OsString;
use std::fs::File;
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt};

use crate::load::process::listens;
use places::program;

/// The exit code with which a server requests a restart.
const RESTART_EXIT_CODE: i32 = 75;

/// The number of `eider` commands that run concurrently.
const PARALLEL: usize = 4;

/// Connections from this address must start with a PROXY protocol header.
pub const PROXY: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 200);

/// How long a server may take until it accepts connections.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A field of the line that Eider logs when it has started.
const READY: &str = "ready_ms";

/// Which server is under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Eider,
    /// Debian's Prosody, which helps to tell a faulty script from a faulty server.
    Prosody,
}

/// A running server. Dropping it kills the process and removes its directory.
pub struct Server {
    pub kind: Kind,
    /// Its first host.
    pub domain: String,
    /// The loopback address on which it listens.
    pub address: Ipv4Addr,
    /// Port of client streams with STARTTLS.
    pub port: u16,
    /// Port of client streams with direct TLS.
    pub direct_port: u16,
    /// Port of metrics and health.
    pub http_port: u16,
    /// Port for browsers.
    pub web_port: u16,
    /// The federation port (STARTTLS), if the test configures federation.
    pub server_port: Option<u16>,
    /// The port for external components, if there is such a listener.
    pub component_port: Option<u16>,
    /// The CA certificate that clients trust, as PEM.
    pub authority: PathBuf,
    /// The directory with all of the server's files.
    pub directory: PathBuf,
    /// The command prefix that runs it in its own network namespace, if it has one.
    nsenter: Vec<String>,
    process: Mutex<Process>,
}

/// The server's process, and the settings for its next start.
#[derive(Default)]
struct Process {
    child: Option<Child>,
    /// Where the log of the current process begins in the log file.
    log_offset: u64,
    restart_requests: u32,
    frozen: bool,
    /// The fault point at which it kills itself.
    kill_at: String,
    /// Additional environment variables.
    environment: Vec<(&'static str, String)>,
    /// Whether it runs the older binary.
    older: bool,
    /// The binary that it runs instead of the one under test.
    binary: Option<PathBuf>,
}

impl Server {
    /// Starts a server with the default test configuration, overridden by `extra` (TOML).
    pub fn start(kind: Kind, extra: &str) -> Result<Self> {
        let server = Self::plan(kind, extra)?;
        server.run()?;
        Ok(server)
    }

    /// Like [`Self::start`], but does not start the process.
    pub fn plan(kind: Kind, extra: &str) -> Result<Self> {
        let ports = [free_port()?, free_port()?, free_port()?, free_port()?];
        Self::prepare(kind, Ipv4Addr::LOCALHOST, ports, extra)
    }

    /// Prepares the server's directory. `ports` are those for STARTTLS, direct TLS, metrics and web clients.
    fn prepare(kind: Kind, address: Ipv4Addr, ports: [u16; 4], extra: &str) -> Result<Self> {
        let directory = temporary_directory()?;
        let mut server = Self {
            kind,
            domain: "localhost".to_owned(),
            address,
            port: ports[0],
            direct_port: ports[1],
            http_port: ports[2],
            web_port: ports[3],
            server_port: None,
            component_port: None,
            authority: directory.join("ca.pem"),
            directory,
            nsenter: Vec::new(),
            process: Mutex::default(),
        };
        match kind {
            Kind::Eider => server.write_config(extra)?,
            Kind::Prosody => prosody::prepare(&server)?,
        }
        Ok(server)
    }

    /// Connection rates are not limited, because all test clients share one address. Federation is off unless `extra` configures
    /// it, so that tests neither query the DNS nor share a port.
    fn write_config(&mut self, extra: &str) -> Result<()> {
        let data = self.directory.join("data");
        let base = format!(
            "data_directory = '{}'\nworker_threads = 2\nhosts = [{{ name = '{}' }}]\n\
             [[listeners.c2s]]\naddress = '{address}'\nport = {}\n{limits}\
             [[listeners.c2s]]\naddress = '{address}'\nport = {}\ntls = 'direct'\n{limits}\
             [listeners.http]\naddress = '{address}'\nport = {}\n[login]\niterations = 4096\n",
            data.display(),
            self.domain,
            self.port,
            self.direct_port,
            self.http_port,
            address = self.address,
            limits = format_args!(
                "connections_per_second_per_address = 0\nproxy_networks = ['{PROXY}']\n"
            ),
        );
        let mut config: toml::Table = base.parse()?;
        let listeners = format!(
            "federation.enabled = false\n[listeners]\ns2s = []\ncomponent = []\n\
             [[listeners.web]]\naddress = '{}'\nport = {}\nconnections_per_second_per_address = 0\n\
             proxy_networks = ['{PROXY}']",
            self.address, self.web_port
        );
        merge(&mut config, listeners.parse()?);
        let extra: toml::Table = extra.parse()?;
        if extra.contains_key("file_proxy") {
            let (address, port) = (self.address, free_port()?);
            let file_proxy =
                format!("[file_proxy]\naddress = '{address}'\nname = '{address}'\nport = {port}");
            merge(&mut config, file_proxy.parse()?);
        }
        let federates = extra.contains_key("federation");
        merge(&mut config, extra);
        if federates {
            let ports = [free_port()?, free_port()?];
            let federation = format!(
                "federation.enabled = true\n\
                 [[listeners.s2s]]\naddress = '{address}'\nport = {}\nconnections_per_second_per_address = 0\n\
                 [[listeners.component]]\naddress = '{address}'\nport = {}",
                ports[0],
                ports[1],
                address = self.address
            );
            merge(&mut config, federation.parse()?);
            self.server_port = Some(ports[0]);
            self.component_port = Some(ports[1]);
        }
        let first_host = config["hosts"]
            .get(0)
            .and_then(|host| host["name"].as_str());
        first_host.context("no host")?.clone_into(&mut self.domain);
        std::fs::write(self.config_file(), toml::to_string(&config)?)?;
        self.authority = data.join("ca.pem");
        Ok(())
    }

    /// The client ports for STARTTLS, direct TLS and HTTPS.
    pub fn ports(&self) -> [u16; 3] {
        [self.port, self.direct_port, self.web_port]
    }

    /// The federation address, if federation is enabled.
    pub fn server_address(&self) -> Option<SocketAddr> {
        Some((self.address, self.server_port?).into())
    }

    /// Merges `extra` into the configuration file. It takes effect at the next reload.
    pub fn change_config(&self, extra: &str) -> Result<()> {
        let mut config: toml::Table = std::fs::read_to_string(self.config_file())?.parse()?;
        merge(&mut config, extra.parse()?);
        std::fs::write(self.config_file(), toml::to_string(&config)?)?;
        Ok(())
    }

    /// The metrics as they are now.
    pub async fn metrics(&self) -> Result<String> {
        self.fetch("/metrics").await
    }

    /// Requests a path from the internal listener. The response includes its headers.
    pub async fn fetch(&self, path: &str) -> Result<String> {
        http_get((self.address, self.http_port).into(), path).await
    }

    /// The configuration file of this server.
    pub fn config_file(&self) -> PathBuf {
        self.directory.join("eider.toml")
    }

    /// The file with the server's standard output and standard error.
    pub fn log_file(&self) -> PathBuf {
        self.directory.join("log")
    }

    /// Starts the process (again) and waits until it accepts connections.
    pub fn run(&self) -> Result<()> {
        self.begin()?;
        self.await_readiness()
    }

    /// Starts the process (again).
    pub fn begin(&self) -> Result<()> {
        self.spawn(&mut self.process())
    }

    fn spawn(&self, process: &mut Process) -> Result<()> {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.log_file())?;
        process.log_offset = log.metadata()?.len();
        let mut command = match self.kind {
            Kind::Eider => {
                let mut command = self.eider(process)?;
                command.arg("serve");
                command
            }
            Kind::Prosody => prosody::command(&self.directory),
        };
        command
            .env("EIDER_KILL_AT", &process.kill_at)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log);
        let child = command.spawn().with_context(|| format!("{command:?}"))?;
        process.child = Some(child);
        process.frozen = false;
        Ok(())
    }

    /// The `eider` command with this server's configuration, in its network namespace.
    fn eider(&self, process: &Process) -> Result<Command> {
        let named = process.binary.clone();
        let program = named
            .map_or_else(|| program(process.older), Ok)?
            .into_os_string();
        let mut words = self.nsenter.iter().map(OsString::from).chain([program]);
        let mut command = isolated(words.next().context("no program")?);
        command.args(words).arg("--config").arg(self.config_file());
        command.envs(process.environment.iter().cloned());
        Ok(command)
    }

    fn process(&self) -> MutexGuard<'_, Process> {
        self.process.lock().expect("the lock is not poisoned")
    }

    /// Restarts a process that has requested it, as a supervisor would. Other exits are left for the test to detect.
    fn supervise(&self) -> Result<()> {
        let mut process = self.process();
        let Some(child) = &mut process.child else {
            return Ok(());
        };
        if child.try_wait()?.and_then(|status| status.code()) == Some(RESTART_EXIT_CODE) {
            process.restart_requests += 1;
            self.spawn(&mut process)?;
        }
        Ok(())
    }

    /// How often the process has exited to request a restart.
    pub fn restart_exits(&self) -> u32 {
        self.process().restart_requests
    }

    /// Whether it accepts client connections.
    pub fn listens(&self) -> bool {
        self.process_id().is_some_and(|id| listens(id, self.port))
    }

    /// Waits until it accepts connections.
    pub fn await_readiness(&self) -> Result<()> {
        let began = Instant::now();
        // Reading the table of sockets costs milliseconds of CPU time, so most of the wait is spent on the log.
        let logs_readiness = self.kind == Kind::Eider && self.process().kill_at.is_empty();
        let is_starting = || began.elapsed() < START_TIMEOUT && !self.log_of_run().contains(READY);
        while logs_readiness && is_starting() && !self.has_ended()? {
            std::thread::sleep(Duration::from_millis(20));
        }
        for port in [self.port, self.direct_port] {
            // Another process might be listening on the port.
            while !self.process_id().is_some_and(|id| listens(id, port)) {
                let ended = self
                    .process()
                    .child
                    .as_mut()
                    .context("no process")?
                    .try_wait()?;
                if let Some(status) =
                    ended.filter(|status| status.code() != Some(RESTART_EXIT_CODE))
                {
                    bail!(
                        "the server ended with {status}: {}",
                        log_tail(&self.log_file())
                    );
                }
                ensure!(
                    began.elapsed() < START_TIMEOUT,
                    "the server is not ready: {}",
                    log_tail(&self.log_file())
                );
                std::thread::sleep(Duration::from_millis(20));
            }
        }
        // Eider binds its ports before it has finished starting. A server that is set to crash meanwhile is left to the test.
        while self.kind == Kind::Eider && !self.has_ended()? && !self.log_of_run().contains(READY) {
            ensure!(
                began.elapsed() < START_TIMEOUT,
                "the server listens, but is not ready: {}",
                log_tail(&self.log_file())
            );
            std::thread::sleep(Duration::from_millis(5));
        }
        Ok(())
    }

    /// The log of the current process, or else of the last one.
    pub fn log_of_run(&self) -> String {
        let offset = usize::try_from(self.process().log_offset).unwrap_or_default();
        let log = std::fs::read(self.log_file()).unwrap_or_default();
        String::from_utf8_lossy(log.get(offset..).unwrap_or_default()).into_owned()
    }

    /// The process id while the server runs.
    pub fn process_id(&self) -> Option<u32> {
        self.process().child.as_ref().map(Child::id)
    }

    /// Suspends the process to simulate a hung machine, or resumes it.
    pub fn freeze(&self, frozen: bool) -> Result<()> {
        let mut process = self.process();
        let child = process.child.as_ref().context("no process")?;
        let signal = if frozen { Signal::STOP } else { Signal::CONT };
        let pid = Pid::from_child(child);
        kill_process(pid, signal)?;
        if frozen {
            // The other threads keep running until one has handled the signal.
            let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            rustix::io::retry_on_intr(|| waitid(WaitId::Pid(pid), options))?;
        }
        process.frozen = frozen;
        Ok(())
    }

    /// Whether there is a process, and it is not frozen.
    pub fn runs(&self) -> bool {
        let process = self.process();
        process.child.is_some() && !process.frozen
    }

    /// Sends SIGKILL, and waits for the process to exit.
    pub fn kill(&self) {
        if let Some(mut child) = self.process().child.take() {
            // These fail only if the process has already exited.
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Sends SIGTERM, waits for the process to exit, and returns its exit code.
    pub fn terminate(&self) -> Result<Option<i32>> {
        let mut child = self.process().child.take().context("no process")?;
        if child.try_wait()?.is_none() {
            kill_process(Pid::from_child(&child), Signal::TERM)?;
        }
        Ok(child.wait()?.code())
    }

    /// Sets the fault point, such as `order-made:1`, at which later runs kill themselves. An empty string clears it.
    pub fn kill_at(&self, point: &str) {
        point.clone_into(&mut self.process().kill_at);
    }

    /// Makes later runs trust only these CAs for outbound connections.
    pub fn trust(&self, authorities: &Path) {
        let file = authorities.display().to_string();
        self.environment(vec![("SSL_CERT_FILE", file)]);
    }

    /// Adds environment variables for later runs.
    pub fn environment(&self, variables: Vec<(&'static str, String)>) {
        self.process().environment.extend(variables);
    }

    /// Uses this binary for later starts and commands.
    pub fn use_binary(&self, binary: &Path) {
        self.process().binary = Some(binary.to_owned());
    }

    /// Switches between the current and the older version, if there is one, at the next start.
    pub fn change_version(&self) {
        let mut process = self.process();
        process.older = !process.older && older_binary().is_some();
    }

    /// Whether the process has exited.
    pub fn has_ended(&self) -> Result<bool> {
        let mut process = self.process();
        let child = process.child.as_mut().context("no process")?;
        Ok(child.try_wait()?.is_some())
    }

    /// Whether its process was killed, or has killed itself.
    pub fn is_killed(&self) -> Result<bool> {
        let mut process = self.process();
        let child = process.child.as_mut().context("no process")?;
        let status = child.try_wait()?;
        Ok(status.is_some_and(|status| status.signal().is_some()))
    }

    /// Waits for the process to exit, and returns its exit code.
    pub fn await_exit(&self) -> Result<Option<i32>> {
        let mut child = self.process().child.take().context("no process")?;
        Ok(child.wait()?.code())
    }

    /// Creates accounts that all have the same password.
    pub async fn add_accounts(&self, users: &[String], password: &str) -> Result<()> {
        if self.kind == Kind::Prosody {
            return prosody::add_accounts(&self.directory, &self.domain, users, password);
        }
        let add = |user: &String| {
            let arguments = ["user", "add", &format!("{user}@{}", self.domain)].map(str::to_owned);
            let input = format!("{password}\n");
            async move { self.command(&arguments, &input).await }
        };
        let adding = futures_util::stream::iter(users.iter().map(add)).buffer_unordered(PARALLEL);
        adding.try_for_each(|_| ready(Ok(()))).await
    }

    /// Runs `eider ARGUMENTS` against this server with `input` on standard input, and returns its output. It must succeed.
    pub async fn command(&self, arguments: &[String], input: &str) -> Result<String> {
        ensure!(self.kind == Kind::Eider, "only Eider has commands");
        let mut command = self.eider(&self.process())?;
        command
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let input = input.to_owned();
        let output = tokio::task::spawn_blocking(move || {
            let mut child = command.spawn()?;
            if let Some(mut pipe) = child.stdin.take() {
                // A command that does not read its input may be gone by now.
                let _ = pipe.write_all(input.as_bytes());
            }
            child.wait_with_output()
        });
        let output = output.await??;
        if !output.status.success() {
            let why = String::from_utf8_lossy(&output.stderr).into_owned();
            bail!("eider {}: {}: {why}", arguments.join(" "), output.status);
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// The command `eider` with this server's configuration, for a test that starts it itself.
    pub fn command_line(&self) -> Result<Command> {
        self.eider(&self.process())
    }

    /// The objects that `eider --json ARGUMENTS` prints. The exit code is ignored, because a check with findings fails.
    pub fn json_rows(&self, arguments: &[&str]) -> Result<Vec<Value>> {
        let mut command = self.eider(&self.process())?;
        let output = command.arg("--json").args(arguments).output()?;
        let text = String::from_utf8(output.stdout)?;
        let lines = text.lines().map(|line| Ok(serde_json::from_str(line)?));
        lines.collect()
    }

    /// A TLS client configuration that trusts only this server's CA.
    pub fn tls_config(&self) -> Result<ClientConfig> {
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_file_iter(&self.authority)? {
            roots.add(certificate?)?;
        }
        let provider = std::sync::Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let builder = ClientConfig::builder_with_provider(provider);
        let builder = builder.with_safe_default_protocol_versions()?;
        Ok(builder.with_root_certificates(roots).with_no_client_auth())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            eprintln!("{}", log_tail(&self.log_file()));
        }
        if std::env::var_os("EIDER_TESTS_KEEP").is_none() {
            // Best effort: the system clears its temporary directory.
            let _ = std::fs::remove_dir_all(&self.directory);
        }
    }
}

/// The response to a plain HTTP request, headers included.
pub(crate) async fn http_get(server: SocketAddr, path: &str) -> Result<String> {
    let mut socket = tokio::net::TcpStream::connect(server).await?;
    let request = format!("GET {path} HTTP/1.0\r\n\r\n");
    AsyncWriteExt::write_all(&mut socket, request.as_bytes()).await?;
    let mut text = String::new();
    socket.read_to_string(&mut text).await?;
    Ok(text)
}

/// The end of a log, for error messages.
pub(crate) fn log_tail(log: &Path) -> String {
    let log = std::fs::read(log).unwrap_or_default();
    let tail = &log[log.len().saturating_sub(4000)..];
    String::from_utf8_lossy(tail).into_owned()
}

/// Merges `over` into `base`. Tables are merged recursively, and other values are replaced.
fn merge(base: &mut toml::Table, over: toml::Table) {
    for (key, value) in over {
        match (base.get_mut(&key), value) {
            (Some(toml::Value::Table(below)), toml::Value::Table(above)) => merge(below, above),
            (_, value) => {
                base.insert(key, value);
            }
        }
    }
}
