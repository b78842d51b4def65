//! Checks that the listeners respond if the server is running, or that their ports can be bound if it is not.
//!
//! A *default listener* is a web, federation or component listener whose configuration equals the built-in default. If its port
//! is in use, the server starts without it, so the check reports at most a warning. For any other listener, that is an error.
//!
//! Each `Kind` describes one problem. The names in braces in its texts are filled in by `Kind::finding`.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use eider_base::dns::is_public;
use eider_config::{C2sListener, Config, Listener, ListenerKind, TlsMode, WebTls};
use eider_net::access::Rules;
use eider_xmpp::ns;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::finding::{Finding, Kind, Severity, Symptom};
use super::handshake::{XMPP, XMPP_SERVER, handshake};
use crate::protocol::Failure;

pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

const NOT_RUNNING: Kind = Kind {
    id: "server-not-running",
    severity: Severity::Error,
    symptom: Symptom::Ports,
    what: "the server is not running with this data directory",
    effect: "clients report \"connection refused\"",
    remedy: "run `eider serve`, or `systemctl start eider` with systemd; `journalctl -u eider -e` shows why it stopped",
};

const STATUS_UNAVAILABLE: Kind = Kind {
    id: "server-not-asked",
    severity: Severity::Error,
    symptom: Symptom::Start,
    what: "the server's status cannot be queried: {reason}",
    effect: "unknown, because the remaining checks could not run",
    remedy: "run the check as the server's user, for example `sudo -u eider eider check`",
};

const REFUSED: Kind = Kind {
    id: "listener-refuses",
    severity: Severity::Error,
    symptom: Symptom::Ports,
    what: "the server is running, but {address} does not accept connections: {reason}",
    effect: "connections are refused or time out",
    remedy: "restart the server if you have changed a listener; `eider status` shows its current state",
};

const UNRESPONSIVE: Kind = Kind {
    id: "listener-mute",
    severity: Severity::Error,
    symptom: Symptom::Ports,
    what: "{address} accepts connections, but does not respond like an XMPP server: {reason}",
    effect: "clients time out while connecting",
    remedy: "run `ss -ltnp 'sport = :{port}'` to see whether another program uses the port; if not, check `eider status`, and \
             enable debug logging with `eider log debug eider::listener --for 10m`",
};

const HANDSHAKE: Kind = Kind {
    id: "listener-without-tls",
    severity: Severity::Error,
    symptom: Symptom::Certificates,
    what: "the TLS handshake for {host} fails on {address}: {reason}",
    effect: "clients report \"secure connection failed\", or time out",
    remedy: "run `eider reload` to reload the certificates; for details, enable debug logging with `eider log debug \
             eider::stream --for 10m`",
};

const BAD_CERTIFICATE: Kind = Kind {
    id: "listener-certificate",
    severity: Severity::Error,
    symptom: Symptom::Certificates,
    what: "the certificate that {address} presents for {host} {reason}",
    effect: "clients warn about the certificate or refuse to connect",
    remedy: "put a valid certificate for {host} into the certificate directory, then run `eider reload`",
};

const TAKEN: Kind = Kind {
    id: "port-taken",
    severity: Severity::Error,
    symptom: Symptom::Ports,
    what: "port {port} is in use by another program",
    effect: "the server does not start",
    remedy: "find that program with `ss -ltnp 'sport = :{port}'`, then stop it or configure another port",
};

const FORBIDDEN: Kind = Kind {
    id: "port-forbidden",
    severity: Severity::Error,
    symptom: Symptom::Ports,
    what: "this user is not permitted to listen on {address}: {reason}",
    effect: "the server does not start",
    remedy: "as root, run `setcap cap_net_bind_service=+ep \"$(command -v eider)\"`, or use a port above 1023",
};

const NO_ADDRESS: Kind = Kind {
    id: "no-such-address",
    severity: Severity::Error,
    symptom: Symptom::Ports,
    what: "the server cannot listen on {address}: {reason}",
    effect: "the server does not start",
    remedy: "check with `ip addr` that this machine has that address",
};

const ONLY_LOOPBACK: Kind = Kind {
    id: "only-loopback",
    severity: Severity::Warning,
    symptom: Symptom::Ports,
    what: "all client listeners are bound to loopback addresses",
    effect: "clients on other machines cannot connect",
    remedy: "set `address = \"*\"` under `[[listeners.c2s]]`, then restart the server",
};

const WEB_PORT_TAKEN: Kind = Kind {
    id: "web-port-taken",
    severity: Severity::Warning,
    symptom: Symptom::Web,
    what: "port {port} is in use by another program, so the server runs without its web listener",
    effect: "web clients cannot connect, and uploads fail",
    remedy: "find that program with `ss -ltnp 'sport = :{port}'`; stop it or set another port under `[[listeners.web]]`, then \
             restart the server",
};

const S2S_PORT_TAKEN: Kind = Kind {
    id: "server-port-taken",
    severity: Severity::Warning,
    symptom: Symptom::Ports,
    what: "port {port} is in use by another program, so the server runs without this federation listener",
    effect: "users on remote servers cannot reach users on this server",
    remedy: "find that program with `ss -ltnp 'sport = :{port}'`; stop it or set another port under `[[listeners.s2s]]`, then \
             restart the server",
};

const COMPONENT_PORT_TAKEN: Kind = Kind {
    id: "component-port-taken",
    severity: Severity::Warning,
    symptom: Symptom::Ports,
    what: "port {port} is in use by another program, so the server runs without its component listener",
    effect: "gateways and other components cannot connect",
    remedy: "find that program with `ss -ltnp 'sport = :{port}'`; stop it or set another port under `[[listeners.component]]`, \
             then restart the server",
};

const HTTP_OPEN: Kind = Kind {
    id: "http-open",
    severity: Severity::Warning,
    symptom: Symptom::Ports,
    what: "metrics and health checks are served on {address}, which is not a loopback address",
    effect: "anyone who can reach the port can read the server's metrics",
    remedy: "set `listeners.http.address = \"127.0.0.1\"` and restart the server, or block the port in the firewall",
};

const DENIED: Kind = Kind {
    id: "listener-not-checked",
    severity: Severity::Note,
    symptom: Symptom::Ports,
    what: "{address} was not checked, because the rule access.rules.{rule} denies connections from {source}",
    effect: "none, but this check cannot find problems of that listener",
    remedy: "allow {source} in an earlier `[[access.rules]]` entry, then run `eider reload`",
};

pub const KINDS: &[&Kind] = &[
    &NOT_RUNNING,
    &STATUS_UNAVAILABLE,
    &REFUSED,
    &UNRESPONSIVE,
    &HANDSHAKE,
    &BAD_CERTIFICATE,
    &TAKEN,
    &FORBIDDEN,
    &NO_ADDRESS,
    &ONLY_LOOPBACK,
    &WEB_PORT_TAKEN,
    &S2S_PORT_TAKEN,
    &COMPONENT_PORT_TAKEN,
    &HTTP_OPEN,
    &DENIED,
];

/// Reports a server that is running but cannot be queried.
pub fn status_unavailable(failure: &Failure) -> Finding {
    STATUS_UNAVAILABLE.finding(&[("reason", failure)])
}

/// Connects to each listener if the server is running, and otherwise tries to bind its port. `now` is Unix time.
pub async fn check(config: &Config, running: bool, now: i64) -> Vec<Finding> {
    let mut findings = Vec::new();
    if !running {
        findings.push(NOT_RUNNING.finding(&[]));
    }
    for (listener, accepting) in config.listeners.all() {
        if matches!(listener, Listener::S2s(_)) && !config.federation.enabled {
            continue;
        }
        // These addresses are alternatives, of which the server binds the first that works. For example, `*` stands for `::` and
        // then `0.0.0.0`. A running server is probed only at the first.
        let addresses = accepting.socket_addresses().unwrap_or_default();
        let ipv6_alone = config.listeners.is_ipv6_only(listener);
        let first = addresses
            .first()
            .map(|address| probe_address(*address, ipv6_alone));
        let found = if running {
            probe_listener(config, listener, first, now).await
        } else {
            check_bind(&addresses).into_iter().collect()
        };
        // These findings suggest that another program has the port. The server then starts without a default listener, so the
        // errors are replaced by a warning about the feature that is missing.
        let is_unavailable =
            |one: &Finding| [REFUSED.id, UNRESPONSIVE.id, TAKEN.id].contains(&one.id);
        if config.listeners.is_default_listener(listener) && found.iter().any(is_unavailable) {
            findings.extend(
                missing_listener_kind(config, listener)
                    .map(|kind| kind.finding(&[("port", &accepting.port)])),
            );
        } else {
            findings.extend(found);
        }
    }
    let loopback = |l: &C2sListener| {
        l.accepting()
            .socket_addresses()
            .unwrap_or_default()
            .iter()
            .all(|a| a.ip().is_loopback())
    };
    // A server whose only host is `localhost` is not meant to be reached from other machines.
    let local_only = config.hosts.iter().all(|h| h.name == "localhost");
    if !local_only && config.listeners.c2s.iter().all(loopback) {
        findings.push(ONLY_LOOPBACK.finding(&[]));
    }
    let http = &config.listeners.http;
    let addresses = http.socket_addresses().unwrap_or_default();
    if http.enabled {
        if addresses.iter().any(|a| !a.ip().is_loopback()) {
            let address = format!("{}:{}", http.address, http.port);
            findings.push(HTTP_OPEN.finding(&[("address", &address)]));
        }
        if !running {
            findings.extend(check_bind(&addresses));
        }
    }
    findings.extend(super::file_proxy::check(config, running).await);
    findings
}

/// The warning for a default listener that could not be opened. There is none for the federation listener if no host has a public
/// name, and none for the component listener if no component is configured. A client listener is never a default listener, so
/// `C2s` appears only to complete the match.
fn missing_listener_kind(config: &Config, listener: Listener) -> Option<&'static Kind> {
    match listener {
        Listener::C2s(_) | Listener::Web(_) => Some(&WEB_PORT_TAKEN),
        Listener::S2s(_) => {
            (config.hosts.iter().any(|host| is_public(&host.name))).then_some(&S2S_PORT_TAKEN)
        }
        Listener::Component(_) => (!config.components.is_empty()).then_some(&COMPONENT_PORT_TAKEN),
    }
}

/// The address at which to probe a listener: its own, or loopback if it listens on all addresses. `ipv6_alone` means that its
/// socket accepts no IPv4 connections.
pub(super) fn probe_address(address: SocketAddr, ipv6_alone: bool) -> SocketAddr {
    let ip = match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => IpAddr::V4(Ipv4Addr::LOCALHOST),
        IpAddr::V6(ip) if ip.is_unspecified() && ipv6_alone => IpAddr::V6(Ipv6Addr::LOCALHOST),
        // The dual-stack socket answers IPv4 too, also on machines without ::1.
        IpAddr::V6(ip) if ip.is_unspecified() => IpAddr::V4(Ipv4Addr::LOCALHOST),
        ip => ip,
    };
    SocketAddr::new(ip, address.port())
}

/// Reports that the access rules would refuse a probe of `address`, which must not count as a fault of the listener.
pub(super) fn denied_probe(
    config: &Config,
    kind: ListenerKind,
    address: SocketAddr,
) -> Option<Finding> {
    // A connection to a local address comes from that address, except that all of 127.0.0.0/8 is reached from 127.0.0.1.
    let source = match address.ip() {
        IpAddr::V4(ip) if ip.is_loopback() => IpAddr::V4(Ipv4Addr::LOCALHOST),
        ip => ip,
    };
    let denial = Rules::new(config).denial(kind, source)?;
    Some(DENIED.finding(&[
        ("address", &address),
        ("rule", &denial.rule),
        ("source", &source),
    ]))
}

/// Connects to the listener as a client of each host would, stopping before authentication.
async fn probe_listener(
    config: &Config,
    listener: Listener,
    address: Option<SocketAddr>,
    now: i64,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let (Some(address), Some(accepting)) = (address, config.listeners.accepting(listener)) else {
        return findings;
    };
    // Skip a listener on port 0, whose real port is unknown, and one that would expect a PROXY header from this address.
    let mut proxies = accepting.proxy_networks.iter();
    if address.port() == 0 || proxies.any(|network| network.contains(&address.ip())) {
        return findings;
    }
    // With `None`, the probe only opens a TCP connection.
    let mode = match listener {
        Listener::C2s(index) => Some(config.listeners.c2s[index].tls),
        Listener::Web(index) => match config.listeners.web[index].tls {
            WebTls::Direct => Some(TlsMode::Direct),
            WebTls::None => None,
        },
        Listener::S2s(index) => Some(config.listeners.s2s[index].tls),
        // This listener sends nothing until it receives a component's name.
        Listener::Component(_) => None,
    };
    // A probe that only opens a TCP connection succeeds in spite of the access rules.
    if let Some(denied) = mode.and_then(|_| denied_probe(config, listener.kind(), address)) {
        return vec![denied];
    }
    let (namespace, protocol) = match listener {
        Listener::S2s(_) => (ns::SERVER, XMPP_SERVER),
        _ => (ns::CLIENT, XMPP),
    };
    for host in &config.hosts {
        let outcome = match timeout(
            PROBE_TIMEOUT,
            probe_host(mode, namespace, protocol, address, &host.name, now),
        )
        .await
        {
            Ok(outcome) => outcome,
            Err(_) => Err((&UNRESPONSIVE, "timeout".to_owned())),
        };
        let Err((kind, reason)) = outcome else {
            continue;
        };
        let port = address.port();
        findings.push(kind.finding(&[
            ("address", &address),
            ("reason", &reason),
            ("port", &port),
            ("host", &host.name),
        ]));
        // These failures would be the same for every host.
        if *kind == REFUSED || *kind == UNRESPONSIVE {
            break;
        }
    }
    findings
}

/// Connects to the host with this namespace and ALPN protocol, including TLS if any. Returns the problem and its cause.
async fn probe_host(
    mode: Option<TlsMode>,
    namespace: &str,
    protocol: &'static str,
    address: SocketAddr,
    host: &str,
    now: i64,
) -> Result<(), (&'static Kind, String)> {
    let because = |kind| move |error: io::Error| (kind, error.to_string());
    let mut stream = TcpStream::connect(address)
        .await
        .map_err(because(&REFUSED))?;
    let Some(mode) = mode else {
        return Ok(());
    };
    let name = eider_tls::ascii(host);
    if mode == TlsMode::Starttls {
        let offered = offers_starttls(&mut stream, namespace, &name).await;
        if !offered.map_err(because(&UNRESPONSIVE))? {
            return Err((&UNRESPONSIVE, "it does not offer STARTTLS".to_owned()));
        }
        let proceeds = starts_tls(&mut stream).await;
        if !proceeds.map_err(because(&HANDSHAKE))? {
            return Err((&HANDSHAKE, "it refuses STARTTLS".to_owned()));
        }
    }
    let protocol = (mode == TlsMode::Direct).then_some(protocol);
    let presented = handshake(stream, &name, protocol).await;
    let (_, presented) = presented.map_err(because(&HANDSHAKE))?;
    match presented.fault(&name, now) {
        None => Ok(()),
        Some(reason) => Err((&BAD_CERTIFICATE, reason)),
    }
}

/// Opens a stream (RFC 6120 §4.2) and looks for the offer of STARTTLS in the features.
async fn offers_starttls(
    stream: &mut TcpStream,
    namespace: &str,
    domain: &str,
) -> io::Result<bool> {
    let header = format!(
        "<?xml version='1.0'?><stream:stream to='{domain}' version='1.0' xmlns='{namespace}' \
         xmlns:stream='http://etherx.jabber.org/streams'>"
    );
    stream.write_all(header.as_bytes()).await?;
    let mut answer = Vec::new();
    let mut chunk = [0; 1024];
    while answer.len() < 16 * 1024 {
        let n = stream.read(&mut chunk).await?;
        answer.extend_from_slice(&chunk[..n]);
        let text = String::from_utf8_lossy(&answer);
        if n == 0 || text.contains("</stream:features>") {
            return Ok(text.contains("urn:ietf:params:xml:ns:xmpp-tls"));
        }
    }
    Ok(false)
}

/// RFC 6120 §5.4.2: whether the server is ready for TLS.
async fn starts_tls(stream: &mut TcpStream) -> io::Result<bool> {
    let starttls = b"<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>";
    stream.write_all(starttls).await?;
    let mut answer = [0; 1024];
    let n = stream.read(&mut answer).await?;
    Ok(String::from_utf8_lossy(&answer[..n]).contains("<proceed"))
}

/// Tries the alternative addresses of one listener, which needs only one of them. Returns the first problem if none can be bound.
pub(super) fn check_bind(addresses: &[SocketAddr]) -> Option<Finding> {
    let mut problem = None;
    for address in addresses {
        match std::net::TcpListener::bind(address) {
            Ok(_) => return None,
            Err(e) => problem = problem.or(Some((address, e))),
        }
    }
    let (address, error) = problem?;
    let kind = match error.kind() {
        io::ErrorKind::AddrInUse => &TAKEN,
        io::ErrorKind::PermissionDenied => &FORBIDDEN,
        _ => &NO_ADDRESS,
    };
    let port = address.port();
    // Report the wildcard in its IPv4 form, `0.0.0.0`. The first alternative for `*` is `::`, which covers IPv4 too.
    let address: SocketAddr = match address.ip() {
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => (Ipv4Addr::UNSPECIFIED, port).into(),
        _ => *address,
    };
    Some(kind.finding(&[("address", &address), ("port", &port), ("reason", &error)]))
}

#[cfg(test)]
mod tests;
