//! Tests federation between Eider and Debian's Prosody and ejabberd. Each server has its own
//! addresses in an isolated network, with a test CA and DNS server.
//!
//! There are three parts: the *table* tries each TLS mode with each kind of certificate, *people* runs user scenarios with real
//! clients, and *push* sends notifications to app servers.

mod app_server;
pub mod certificates;
mod eider;
mod ejabberd;
mod people;
mod prosody;
mod push;
mod service;
mod table;
mod testbed;

use std::net::Ipv4Addr;

use anyhow::Result;
use clap::{Parser, ValueEnum};

use crate::harness::is_long;
use certificates::Certificate;
use service::Service;
use testbed::Testbed;

/// Every account's password.
const PASSWORD: &str = "pencil";
/// The accounts on every host.
const USERS: [&str; 2] = ["romeo", "juliet"];

/// `federation --help`.
#[derive(Debug, Default, Parser)]
#[command(about = "Has servers federate with each other and shows how they get on")]
pub struct Options {
    /// Only the user scenarios, with slixmpp clients.
    #[arg(long)]
    pub people: bool,
    /// Only the table of TLS modes and certificates.
    #[arg(long, conflicts_with = "people")]
    pub table: bool,
    /// Only push notifications, from Eider to app servers behind Prosody.
    #[arg(long, conflicts_with_all = ["people", "table"])]
    pub push: bool,
    /// Only pairs that all of these servers belong to.
    pub servers: Vec<ServerKind>,
}

/// One of the federating servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, ValueEnum)]
pub enum ServerKind {
    /// Eider.
    Eider,
    /// Another Eider.
    #[value(name = "eider2")]
    Second,
    /// Debian's Prosody.
    Prosody,
    /// Debian's ejabberd.
    Ejabberd,
}

impl ServerKind {
    const ALL: [Self; 4] = [Self::Eider, Self::Second, Self::Prosody, Self::Ejabberd];

    /// Its name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Eider => "eider",
            Self::Second => "eider2",
            Self::Prosody => "prosody",
            Self::Ejabberd => "ejabberd",
        }
    }

    /// The server's address for a TLS mode. Each mode has its own, so that a peer cannot use the
    /// other mode by accident.
    pub fn address(self, tls_mode: TlsMode) -> Ipv4Addr {
        let number = match self {
            Self::Eider => 1,
            Self::Second => 2,
            Self::Prosody => 3,
            Self::Ejabberd => 4,
        };
        Ipv4Addr::new(127, 0, number, 1 + u8::from(tls_mode == TlsMode::Direct))
    }
}

/// The server that sends push notifications, and the one whose components are the app servers.
const PUSH_PAIR: [ServerKind; 2] = [ServerKind::Eider, ServerKind::Prosody];

/// The tested pairs. The first server verifies the other's certificate.
const PAIRS: [[ServerKind; 2]; 4] = [
    [ServerKind::Eider, ServerKind::Prosody],
    [ServerKind::Eider, ServerKind::Ejabberd],
    [ServerKind::Eider, ServerKind::Second],
    [ServerKind::Prosody, ServerKind::Ejabberd],
];

/// How a server reaches another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum TlsMode {
    /// Port 5269, with STARTTLS.
    Starttls,
    /// Port 5270, with TLS from the first byte (XEP-0368).
    Direct,
}

impl TlsMode {
    fn name(self) -> &'static str {
        match self {
            Self::Starttls => "starttls",
            Self::Direct => "direct",
        }
    }
}

/// Whether a domain authenticates with server dialback (XEP-0220).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Dialback {
    /// It neither offers nor accepts dialback.
    Off,
    /// Dialback is accepted only together with a trusted certificate, which is the default.
    On,
    /// The other servers are configured to accept dialback without a trusted certificate.
    Alone,
}

/// A host of a server.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Host {
    /// The server that serves it.
    pub server_kind: ServerKind,
    /// The certificate that it presents.
    pub certificate: Certificate,
    /// Whether it has dialback.
    pub dialback: Dialback,
    /// The TLS modes for which it has SRV records.
    pub tls_modes: Vec<TlsMode>,
    /// Its domain.
    pub name: String,
    /// The domain of its room service.
    pub rooms: Option<String>,
    /// The domains of its push app servers, which are external components.
    pub app_servers: Vec<String>,
}

impl Host {
    /// A server's main host, with a typical configuration.
    fn primary(server_kind: ServerKind) -> Self {
        let name = format!("{}.example", server_kind.name());
        let app_servers = match server_kind {
            ServerKind::Prosody => app_server::Kind::ALL.map(app_server::Kind::domain).to_vec(),
            ServerKind::Eider | ServerKind::Second | ServerKind::Ejabberd => Vec::new(),
        };
        Self {
            server_kind,
            certificate: Certificate::Server,
            dialback: Dialback::On,
            tls_modes: vec![TlsMode::Starttls, TlsMode::Direct],
            rooms: Some(format!("conference.{name}")),
            app_servers,
            name,
        }
    }

    /// A host with the given authentication and a single TLS mode.
    fn new(
        server_kind: ServerKind,
        tls_mode: TlsMode,
        (certificate, dialback): (Certificate, Dialback),
    ) -> Self {
        let dialback_name = match dialback {
            Dialback::Off => "",
            Dialback::On => "-dialback",
            Dialback::Alone => "-alone",
        };
        let (proof, mode_name) = (certificate.name(), tls_mode.name());
        Self {
            server_kind,
            certificate,
            dialback,
            tls_modes: vec![tls_mode],
            name: format!(
                "{proof}{dialback_name}.{mode_name}.{}.example",
                server_kind.name()
            ),
            rooms: None,
            app_servers: Vec::new(),
        }
    }

    /// The domains of the host and its services.
    pub fn names(&self) -> Vec<String> {
        let own = std::iter::once(&self.name);
        own.chain(&self.rooms)
            .chain(&self.app_servers)
            .cloned()
            .collect()
    }
}

/// Runs the tests and prints the results. Returns whether all passed.
///
/// # Errors
/// Fails if the tests cannot be set up.
pub async fn run(options: &Options) -> Result<bool> {
    let is_wanted = |pair: &[ServerKind; 2]| {
        let has_servers = options
            .servers
            .iter()
            .all(|server_kind| pair.contains(server_kind));
        // The pair without Eider only validates the table's expectations.
        let is_in_scope = pair[0] == ServerKind::Eider || is_long() || !options.servers.is_empty();
        has_servers && is_in_scope && (!options.push || *pair == PUSH_PAIR)
    };
    let runs_all = !(options.table || options.people || options.push);
    let pairs: Vec<[ServerKind; 2]> = PAIRS.into_iter().filter(is_wanted).collect();
    let has_people = pairs.iter().any(|pair| pair[0] == ServerKind::Eider);
    anyhow::ensure!(
        has_people || !(options.people || pairs.is_empty()),
        "no test uses this combination of servers"
    );
    let server_kinds = ServerKind::ALL.into_iter();
    let server_kinds: Vec<ServerKind> = server_kinds
        .filter(|server_kind| pairs.as_flattened().contains(server_kind))
        .collect();
    // Each server's main host must come first. ejabberd would otherwise present a test host's certificate for all its hosts
    // on direct TLS connections; see `ejabberd::config`.
    let mut hosts: Vec<Host> = server_kinds
        .iter()
        .map(|server_kind| Host::primary(*server_kind))
        .collect();
    if runs_all || options.table {
        hosts.extend(table::hosts(&pairs));
    }
    let testbed = Testbed::new(hosts)?;
    let services = server_kinds
        .iter()
        .map(|server_kind| Service::start(&testbed, *server_kind));
    let mut services = services.collect::<Result<Vec<_>>>()?;
    let mut failures = Vec::new();
    if runs_all || options.table {
        println!("{}", table::heading());
        // The first server of each pair initiates in this round (`true`), and the second in the next.
        failures.extend(table::round(&pairs, true).await);
        // Restart the servers, so that the round in the other direction has no open streams.
        services.iter_mut().for_each(Service::stop);
        services.iter_mut().try_for_each(Service::run)?;
        failures.extend(table::round(&pairs, false).await);
    }
    if runs_all || options.people {
        services.iter_mut().for_each(Service::stop);
        services
            .iter_mut()
            .for_each(Service::use_default_message_timeout);
        services.iter_mut().try_for_each(Service::run)?;
        for pair in pairs
            .iter()
            .copied()
            .filter(|pair| pair[0] == ServerKind::Eider)
        {
            if !people::run_scenarios(&testbed, &mut services, pair).await? {
                let [one, other] = pair.map(ServerKind::name);
                failures.push(format!("people of {one} and {other}: see above"));
            }
        }
    }
    if (runs_all || options.push) && pairs.contains(&PUSH_PAIR) {
        failures.extend(push::run(&testbed).await);
    }
    failures.iter().for_each(|why| println!("FAILED   {why}"));
    Ok(failures.is_empty())
}
