//! Checks the port of the SOCKS5 proxy, and that clients can be given its address.

use std::io;
use std::net::SocketAddr;

use eider_config::{Config, ListenerKind};
use eider_net::access::within;
use eider_xep::file_proxy::public_name;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::finding::{Finding, Kind, Severity, Symptom};
use super::listeners::{PROBE_TIMEOUT, check_bind, denied_probe, probe_address};

const NO_ADDRESS: Kind = Kind {
    id: "file-proxy-no-address",
    severity: Severity::Warning,
    symptom: Symptom::Ports,
    what: "the file transfer proxy of this member has no public address",
    effect: "accounts whose home is this member cannot use the proxy",
    remedy: "set `file_proxy.name` to a name or address that leads to this machine, then run `eider reload`",
};

const UNRESPONSIVE: Kind = Kind {
    id: "file-proxy-mute",
    severity: Severity::Warning,
    symptom: Symptom::Ports,
    what: "the file transfer proxy does not answer at {address}: {reason}",
    effect: "file transfers fail or are slow if the two devices cannot reach each other directly",
    remedy: "restart the server if you have changed `[file_proxy]`; `eider status` lists the open ports",
};

pub const KINDS: &[&Kind] = &[&NO_ADDRESS, &UNRESPONSIVE];

/// Sends a SOCKS5 greeting. A connection from `proxy_networks` starts with a PROXY protocol header.
async fn greet(address: SocketAddr, config: &Config) -> io::Result<()> {
    let mut socket = TcpStream::connect(address).await?;
    if within(&config.file_proxy.proxy_networks, socket.local_addr()?.ip()) {
        socket.write_all(b"PROXY UNKNOWN\r\n").await?;
    }
    socket.write_all(&[5, 1, 0]).await?;
    match socket.read_u16().await? {
        0x0500 => Ok(()),
        _ => Err(io::Error::other("the answer is not SOCKS5")),
    }
}

/// Greets the proxy if the server is running, and otherwise tries to bind its port.
pub async fn check(config: &Config, running: bool) -> Vec<Finding> {
    let mut findings = Vec::new();
    if !config.file_proxy.enabled {
        return findings;
    }
    if public_name(config, "localhost").is_none() {
        findings.push(NO_ADDRESS.finding(&[]));
    }
    let addresses = config.file_proxy.accepting().socket_addresses();
    let addresses = addresses.unwrap_or_default();
    let Some(first) = addresses.first().filter(|_| running) else {
        findings.extend(check_bind(&addresses));
        return findings;
    };
    let address = probe_address(*first, false);
    if let Some(denied) = denied_probe(config, ListenerKind::FileProxy, address) {
        findings.push(denied);
        return findings;
    }
    let greeted = timeout(PROBE_TIMEOUT, greet(address, config)).await;
    if let Err(reason) = greeted.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        findings.push(UNRESPONSIVE.finding(&[("address", &address), ("reason", &reason)]));
    }
    findings
}
