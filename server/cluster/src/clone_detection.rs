//! Keeps a server out of a running cluster if it was started with a copy of the database or of a member's data directory.

pub(crate) mod join_gate;

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use eider_storage::{Members, Run};
use futures_util::future::join_all;
use raft_store::transport::{TcpTransport, Transport};
use raft_store::{MemberStatus, Store};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use crate::Error;

/// Longer than it takes a dead member's lease to expire, or a live member to reconnect to the database.
const SHARED_DATABASE_TIMEOUT: Duration = Duration::from_secs(10);
/// Round trips to the database that a starting member needs until it holds its lock, with a margin.
const START_ROUND_TRIPS: u32 = 100;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long to wait for a connection from this process to arrive at its own port.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(2);

/// Refuses to start if another process with this member's certificate answers at the member's last address. Must run before
/// the store opens: the other members stop talking to both of two processes with one id.
pub(crate) async fn check_directory(
    transport: &TcpTransport,
    members: &Members,
    own_address: &str,
) -> Result<(), Error> {
    let own = transport.member();
    let last = members.address_of(own.0).await?;
    let Some(last) = last.filter(|_| transport.has_certificate()) else {
        return Ok(());
    };
    let is_local = |address: SocketAddr| UdpSocket::bind((address.ip(), 0)).is_ok();
    if last == own_address && last.parse().is_ok_and(is_local) {
        return Ok(());
    }
    let dialled = transport.connect(&last).await;
    if !matches!(&dialled, Ok(peer) if peer.member == own) {
        return Ok(());
    }
    // The last address can also lead back to this process: a second interface, or NAT.
    let accepts_itself = async {
        while let Ok(peer) = transport.accept().await {
            if peer.member == own {
                return true;
            }
        }
        false
    };
    match timeout(ACCEPT_TIMEOUT, accepts_itself).await {
        Ok(true) => Ok(()),
        _ => Err(Error::CopiedDirectory(last)),
    }
}

/// Checks that this member uses the same database as the running members, whose connections hold locks that a copy would not
/// have. Waits until one member that started earlier is seen there, or none is running. One is enough, because each of them has
/// passed this check too.
pub(crate) async fn check_database(
    store: &Store,
    members: &Members,
    own: Run,
) -> Result<(), Error> {
    let new_deadline =
        || Instant::now() + SHARED_DATABASE_TIMEOUT + members.timeout_extension(START_ROUND_TRIPS);
    let mut deadline = new_deadline();
    loop {
        match missing_members(store, members, own).await {
            Ok(missing_members) if missing_members.is_empty() => return Ok(()),
            Ok(missing_members) if Instant::now() >= deadline => {
                return Err(Error::OtherDatabase(missing_members.join(", ")));
            }
            Ok(_) => {}
            // No member can be seen on a database that is down, so the wait starts again.
            Err(Error::Database(error)) if error.is_transient() => {
                deadline = new_deadline();
            }
            Err(error) => return Err(error),
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// The addresses of the earlier members that may be running, if none of them is connected to this database.
async fn missing_members(store: &Store, members: &Members, own: Run) -> Result<Vec<String>, Error> {
    let mut addresses = Vec::new();
    for MemberStatus {
        run,
        addresses: member_addresses,
        ..
    } in store.status()?.members
    {
        let earlier = run.filter(|(run, has_lease)| *has_lease && run.0 < own.incarnation);
        let Some((run, _)) = earlier else { continue };
        let run = Run {
            incarnation: run.0,
            ..own
        };
        // `silence` is `Some` if that run is connected to this database.
        if members.silence(run).await?.is_some() {
            return Ok(Vec::new());
        }
        addresses.extend(member_addresses);
    }
    let running = join_all(addresses.into_iter().map(unless_exited)).await;
    Ok(running.into_iter().flatten().collect())
}

/// Returns `address` unless it refuses connections. A refusal shows that the member has exited, even before its lease expires.
async fn unless_exited(address: String) -> Option<String> {
    match timeout(POLL_INTERVAL * 10, TcpStream::connect(&address)).await {
        Ok(Err(error)) if error.kind() == std::io::ErrorKind::ConnectionRefused => None,
        _ => Some(address),
    }
}
