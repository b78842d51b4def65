//! Opens many connections that never log in. Checks their memory cost, the limits, and that other
//! clients can still log in.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{Instant, sleep, timeout};

use super::bench::{Bench, Finding, healthy, resident_kib};
use crate::harness::Server;

const GROUP: &str = "crowds";
/// Open connections that are not logged in.
const CROWD: usize = 15_000;
/// The number of source addresses.
const ADDRESSES: usize = 3;
/// The memory limit for one such connection.
const KIB_PER_CONNECTION: f64 = 8.0;
/// The allocator may keep all of the connections' memory after they close, for reuse by the next
/// crowd.
const CROWD_KIB_LEFT_MAX: u64 = 8 * CROWD as u64;
/// The additional memory that a second crowd may use.
const SECOND_KIB_MAX: u64 = 8 * 1024;
/// Limits each address to exactly its share of the crowd.
const CROWD_CONFIG: &str = "limits = { connections_before_login_per_address = 5000 }\n\
    login.deadline_seconds = 300\n";
/// The number of connections that exceed one address's limit.
const EXCESS: usize = 500;

/// The number of connections that each send an incomplete element.
const HOLDERS: usize = 200;
const HELD_BYTES: usize = 15_000;
/// The limit on buffered bytes for all connections from one address.
const HELD_BYTES_MAX: usize = 1024 * 1024;
const HELD_CONFIG: &str = "limits = { bytes_before_login_per_address = 1048576 }\n";
/// The memory limit while they are open. It allows for buffers that grow by doubling.
const HELD_KIB_MAX: u64 = 4 * 1024;

/// Lets the server notice that a crowd has left.
const PAUSE: Duration = Duration::from_secs(4);
/// How long connections that are over a limit may stay open. Below the default `login.deadline_seconds`, which ends all.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(20);
const HEADER: &[u8] = b"<?xml version='1.0'?><stream:stream xmlns='jabber:client' \
    xmlns:stream='http://etherx.jabber.org/streams' version='1.0' to='localhost'>";

/// Raises the open file limit to the hard limit.
fn raise_file_limit() -> Result<()> {
    let limit = getrlimit(Resource::Nofile);
    let wanted = Rlimit {
        current: limit.maximum,
        maximum: limit.maximum,
    };
    setrlimit(Resource::Nofile, wanted)?;
    let enough = limit
        .maximum
        .is_none_or(|files| files > CROWD as u64 + 1_000);
    ensure!(enough, "this process may not have {CROWD} files");
    Ok(())
}

/// Connects from 127.0.0.(2 + `address`), which the health checks do not use.
async fn connect(server: &Server, address: usize) -> Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    let last = u8::try_from(2 + address)?;
    socket.bind(SocketAddr::new(
        IpAddr::V4(Ipv4Addr::new(127, 0, 0, last)),
        0,
    ))?;
    let to = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), server.port);
    Ok(timeout(Duration::from_secs(60), socket.connect(to)).await??)
}

/// Opens `count` connections from an address, and sends `bytes` on each.
async fn open(
    server: &Server,
    address: usize,
    count: usize,
    bytes: &[u8],
) -> Result<Vec<TcpStream>> {
    let mut connections = Vec::with_capacity(count);
    for number in 0..count {
        let mut connection = connect(server, address)
            .await
            .with_context(|| format!("connection {number}"))?;
        // Refused ones may be closed by now.
        let _ = connection.write_all(bytes).await;
        connections.push(connection);
    }
    Ok(connections)
}

/// Waits until the server has closed `expected` connections. Returns the number closed, and the
/// first one's stream error.
async fn wait_until_closed(connections: &[TcpStream], expected: usize) -> (usize, String) {
    let mut open: Vec<_> = connections.iter().map(|one| (one, Vec::new())).collect();
    let (began, mut close_reason) = (Instant::now(), None);
    loop {
        open.retain_mut(|(connection, received)| {
            let is_open = drain(connection, received);
            if !is_open {
                close_reason.get_or_insert_with(|| condition(received));
            }
            is_open
        });
        let ended = connections.len() - open.len();
        if ended >= expected || began.elapsed() > REFUSAL_TIMEOUT {
            return (ended, close_reason.unwrap_or_default());
        }
        sleep(Duration::from_millis(20)).await;
    }
}

/// Reads all available data. Returns whether the connection is still open.
fn drain(connection: &TcpStream, received: &mut Vec<u8>) -> bool {
    let mut buffer = [0; 4096];
    loop {
        match connection.try_read(&mut buffer) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => return true,
            Ok(0) | Err(_) => return false,
            Ok(bytes) => received.extend_from_slice(&buffer[..bytes]),
        }
    }
}

/// The condition of a stream error, if there was one.
fn condition(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    let after = text.split("<stream:error>").nth(1).unwrap_or_default();
    match after.trim_start_matches('<').split([' ', '/']).next() {
        Some(name) if !name.is_empty() => format!("stream error {name}"),
        _ => "closed".to_owned(),
    }
}

/// Checks that connections over an address's limit on bytes before login are closed, without
/// affecting other addresses.
async fn send_incomplete_elements(server: &Server) -> Result<String> {
    let before_kib = resident_kib(server)?;
    let bytes = [HEADER, &b"<auth>"[..], &vec![b'x'; HELD_BYTES][..]].concat();
    let connections = open(server, 0, HOLDERS, &bytes).await?;
    // This login is accepted after all of those connections.
    healthy(server).await.context("a login meanwhile")?;
    let (refused, close_reason) =
        wait_until_closed(&connections, HOLDERS - HELD_BYTES_MAX / HELD_BYTES).await;
    let cost = resident_kib(server)?.saturating_sub(before_kib);
    let held = HOLDERS - refused;
    ensure!(
        close_reason == "stream error policy-violation",
        "{close_reason}"
    );
    ensure!(held * HELD_BYTES <= HELD_BYTES_MAX, "{held} are held");
    ensure!(cost <= HELD_KIB_MAX, "cost {cost} KiB");
    Ok(format!(
        "{held} held, {refused} {close_reason}; +{cost} KiB meanwhile"
    ))
}

/// Opens the crowd, and then the excess connections. Returns the resident KiB with the crowd open,
/// and a summary of the refusals.
async fn open_crowd(server: &Server) -> Result<(u64, String)> {
    let mut held = Vec::new();
    for address in 0..ADDRESSES {
        held.extend(open(server, address, CROWD / ADDRESSES, HEADER).await?);
    }
    // This login is accepted after all of those connections.
    healthy(server).await.context("a login meanwhile")?;
    let (lost, close_reason) = wait_until_closed(&held, 0).await;
    ensure!(lost == 0, "{lost} connections: {close_reason}");
    let kib = resident_kib(server)?;
    let excess = open(server, 0, EXCESS, HEADER).await?;
    let (refused, close_reason) = wait_until_closed(&excess, EXCESS).await;
    ensure!(refused == EXCESS, "only {refused} of {EXCESS} refused");
    healthy(server).await.context("a login afterwards")?;
    Ok((
        kib,
        format!("{refused} beyond the address's limit: {close_reason}"),
    ))
}

async fn crowd(server: &Server) -> Result<String> {
    raise_file_limit()?;
    let before_kib = resident_kib(server)?;
    let (first_kib, refused) = open_crowd(server).await?;
    sleep(PAUSE).await;
    let (second_kib, _) = open_crowd(server).await?;
    let kib_each = first_kib.saturating_sub(before_kib) as f64 / CROWD as f64;
    let extra_kib = second_kib.saturating_sub(first_kib);
    ensure!(kib_each <= KIB_PER_CONNECTION, "{kib_each:.1} KiB each");
    ensure!(
        extra_kib <= SECOND_KIB_MAX,
        "a second crowd cost {extra_kib} KiB more"
    );
    Ok(format!(
        "{CROWD} held, {kib_each:.1} KiB each, +{extra_kib} KiB the second time; {refused}; logins from another address went on"
    ))
}

/// Runs the cases. The largest runs only with `all`.
pub async fn cases(bench: &mut Bench<'_>, all: bool) -> Result<()> {
    let case = "200 connections hold back 15 KB each";
    if bench.wants(GROUP, case) {
        let server = bench.server(HELD_CONFIG).await?;
        let sent = "<stream:stream …><auth>xxx… from 127.0.0.2";
        let finding = async { Finding::of(sent, send_incomplete_elements(&server).await) };
        bench.judge(GROUP, case, &server, finding).await?;
    }
    let case = "15,000 connections that do not log in";
    if all && bench.wants(GROUP, case) {
        let server = bench.server(CROWD_CONFIG).await?;
        let sent = "<stream:stream …> from 127.0.0.2, .3, .4: 5,000 each";
        let finding = async {
            Finding {
                kib_max: Some(CROWD_KIB_LEFT_MAX),
                ..Finding::of(sent, crowd(&server).await)
            }
        };
        bench.judge(GROUP, case, &server, finding).await?;
    }
    Ok(())
}
