//! The shared environment of the federating servers: DNS, certificates and a directory. The tests
//! run in their own namespaces; see [`crate::harness::network::rerun_in_namespaces`].

use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};

use super::certificates::Authority;
use super::{Host, ServerKind, TlsMode};
use crate::harness::network::run;
use crate::harness::temporary_directory;
use crate::load::process::{Guard, listens};

/// The DNS server's address.
pub const DNS: Ipv4Addr = Ipv4Addr::LOCALHOST;

/// The DNS server, certificates and directory that the federating servers share.
pub struct Testbed {
    /// The parent directory of all servers' files.
    pub directory: PathBuf,
    /// The CA certificate, as PEM.
    pub authority: PathBuf,
    /// All hosts of all servers.
    pub hosts: Vec<Host>,
    _dns: Guard,
}

impl Testbed {
    /// Sets up DNS and certificates for these hosts, before their servers start.
    pub fn new(hosts: Vec<Host>) -> Result<Self> {
        // A private /run disappears with the namespace, and hides the sockets of the system's
        // resolvers.
        run("mount -t tmpfs run /run", "")?;
        let directory = match std::env::var_os("EIDER_TESTS_KEEP") {
            None => PathBuf::from("/run"),
            Some(_) => temporary_directory()?,
        };
        resolver(&directory)?;
        let dns = dns(&directory, &hosts)?;
        let authority = Authority::new()?;
        let authority_file = directory.join("authority.pem");
        std::fs::write(&authority_file, &authority.pem)?;
        for host in &hosts {
            let directory = directory.join(host.server_kind.name()).join("certificates");
            std::fs::create_dir_all(&directory)?;
            let (certificate, key) = authority.certify(&host.names(), host.certificate)?;
            std::fs::write(
                directory.join(format!("{}.crt", host.name)),
                certificate.pem(),
            )?;
            std::fs::write(
                directory.join(format!("{}.key", host.name)),
                key.serialize_pem(),
            )?;
        }
        Ok(Self {
            directory,
            authority: authority_file,
            hosts,
            _dns: dns,
        })
    }

    /// The hosts of one server.
    pub fn hosts_of(&self, server_kind: ServerKind) -> impl Iterator<Item = &Host> {
        self.hosts
            .iter()
            .filter(move |host| host.server_kind == server_kind)
    }
}

/// Makes this process and its children use the test DNS server.
fn resolver(directory: &Path) -> Result<()> {
    let own = directory.join("resolv.conf");
    std::fs::write(&own, format!("nameserver {DNS}\n"))?;
    let system = Path::new("/etc/resolv.conf");
    // It is often a symlink into /run, which is now empty.
    let file = match std::fs::read_link(system) {
        Ok(target) => Path::new("/etc").join(target),
        Err(_) => system.to_owned(),
    };
    if !file.exists() {
        std::fs::create_dir_all(file.parent().context("it is in a directory")?)?;
        std::fs::write(&file, "")?;
    }
    run(
        &format!("mount --bind {} {}", own.display(), file.display()),
        "",
    )
}

/// Starts dnsmasq. Hosts have only SRV records, so they are reachable only in their configured TLS
/// modes.
fn dns(directory: &Path, hosts: &[Host]) -> Result<Guard> {
    let mut config = format!(
        "no-resolv\nno-hosts\nlocal=/#/\nlisten-address={DNS}\nbind-interfaces\nuser=root\npid-file\n"
    );
    for host in hosts {
        for tls_mode in &host.tls_modes {
            let (service, port) = match tls_mode {
                TlsMode::Starttls => ("xmpp", 5269),
                TlsMode::Direct => ("xmpps", 5270),
            };
            let target = format!("{}.{}.example", tls_mode.name(), host.server_kind.name());
            writeln!(
                config,
                "host-record={target},{}",
                host.server_kind.address(*tls_mode)
            )?;
            for name in host.names() {
                writeln!(
                    config,
                    "srv-host=_{service}-server._tcp.{name},{target},{port}"
                )?;
            }
        }
    }
    let file = directory.join("dnsmasq.conf");
    std::fs::write(&file, config)?;
    let mut command = Command::new("/usr/sbin/dnsmasq");
    command.arg("--keep-in-foreground");
    command.arg(format!("--conf-file={}", file.display()));
    let log = directory.join("dnsmasq.log");
    command.arg(format!("--log-facility={}", log.display()));
    let mut dns = Guard::spawn("dnsmasq", &mut command)?;
    while !listens(dns.pid(), 53) {
        dns.check()?;
        std::thread::sleep(Duration::from_millis(10));
    }
    Ok(dns)
}
