//! Allocations (RFC 8656 §6), with their permissions (§9) and channels (§12).
//!
//! A *channel* is a number that replaces a peer's address in relayed messages. Channels, links and peers here are unrelated to
//! those of a cluster.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use stun_types::attribute::ErrorCode;
use stun_types::message::TransactionId;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use crate::credentials::random;
use crate::datagrams::{Socket, bind_udp, register};
use crate::rate::Bandwidth;
use crate::{Refusal, Relay, State};

const PERMISSION_LIFETIME: Duration = Duration::from_secs(300);
const CHANNEL_LIFETIME: Duration = Duration::from_secs(600);
/// Permissions of one allocation, and likewise its channels. ICE needs one per candidate of the other party.
pub(crate) const PEERS_MAX: usize = 64;
/// Relay ports that are tried for one allocation, in case other programs are using them.
const BIND_ATTEMPTS: usize = 64;

/// Identifies a client, like the 5-tuple of RFC 8656: by its UDP address, or by the serial number of its TCP or TLS connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum ClientId {
    Udp(SocketAddr),
    Stream(u64),
}

/// A client, and the way to send to it.
#[derive(Clone)]
pub(crate) struct Client {
    pub id: ClientId,
    /// Its address as this server sees it. An IPv4 address is never mapped to IPv6.
    pub address: SocketAddr,
    pub link: Link,
}

#[derive(Clone)]
pub(crate) enum Link {
    /// The listening socket, and the client's address in that socket's family.
    Udp(Arc<Socket>, SocketAddr),
    /// The queue of a TCP or TLS connection.
    Stream(mpsc::Sender<Vec<u8>>),
}

impl Link {
    /// Sends a message, or drops it if the socket or the queue is full, as UDP would.
    pub fn send(&self, message: &[u8]) {
        match self {
            Link::Udp(socket, address) => drop(socket.get_ref().send_to(message, address)),
            Link::Stream(queue) => {
                if let Ok(place) = queue.try_reserve() {
                    // RFC 8656 §12.5: in a stream, channel data is padded to four bytes.
                    let length = message.len().next_multiple_of(4);
                    let mut padded = Vec::with_capacity(length);
                    padded.extend_from_slice(message);
                    padded.resize(length, 0);
                    place.send(padded);
                }
            }
        }
    }
}

/// An account's use of the relay.
#[derive(Default)]
pub(crate) struct Account {
    pub allocations: usize,
    /// The rate limit on its relayed bytes.
    pub bandwidth: Bandwidth,
    /// The rate limit on the bytes of its requests, such as Refresh and CreatePermission.
    pub requests: Bandwidth,
}

struct Channel {
    number: u16,
    peer: SocketAddr,
    expires: Instant,
}

pub(crate) struct Allocation {
    pub link: Link,
    /// The user name that created it, `EXPIRY:ACCOUNT`. Later requests must use the same one.
    pub username: String,
    pub account: Arc<str>,
    /// The request that created it, by which a retransmission is recognised.
    pub created_by: TransactionId,
    /// The address that peers send to.
    pub relayed: SocketAddr,
    pub socket: Arc<Socket>,
    pub expires: Instant,
    /// The permitted peers, each with the time at which its permission expires.
    permissions: Vec<(IpAddr, Instant)>,
    channels: Vec<Channel>,
    /// The task that relays datagrams from `socket` to the client.
    reader: AbortHandle,
}

impl Drop for Allocation {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

impl Allocation {
    pub fn permits(&self, peer: IpAddr, now: Instant) -> bool {
        let mut all = self.permissions.iter();
        all.any(|(address, expires)| *address == peer && *expires > now)
    }

    /// Installs or refreshes permissions: all of them, or none. The error is a STUN error code.
    pub fn permit(&mut self, peers: &[IpAddr], now: Instant) -> Result<(), u16> {
        let mut next = self.permissions.clone();
        next.retain(|(_, expires)| *expires > now);
        for peer in peers {
            next.retain(|(address, _)| address != peer);
            next.push((*peer, now + PERMISSION_LIFETIME));
        }
        if next.len() > PEERS_MAX {
            return Err(ErrorCode::INSUFFICIENT_CAPACITY);
        }
        self.permissions = next;
        Ok(())
    }

    /// Binds or refreshes a channel, together with its peer's permission. The error is a STUN error code.
    pub fn bind(&mut self, number: u16, peer: SocketAddr, now: Instant) -> Result<(), u16> {
        self.channels.retain(|channel| channel.expires > now);
        // The number is bound to another peer, or the peer to another number. If both match, the channel is refreshed.
        let conflicts = |channel: &Channel| (channel.number == number) != (channel.peer == peer);
        if self.channels.iter().any(conflicts) {
            return Err(ErrorCode::BAD_REQUEST);
        }
        if self.channels.len() >= PEERS_MAX && self.peer_of(number, now).is_none() {
            return Err(ErrorCode::INSUFFICIENT_CAPACITY);
        }
        self.permit(&[peer.ip()], now)?;
        self.channels.retain(|channel| channel.number != number);
        let expires = now + CHANNEL_LIFETIME;
        self.channels.push(Channel {
            number,
            peer,
            expires,
        });
        Ok(())
    }

    pub fn peer_of(&self, number: u16, now: Instant) -> Option<SocketAddr> {
        let found = self.channels.iter().find(|one| one.number == number);
        found.filter(|one| one.expires > now).map(|one| one.peer)
    }

    pub fn channel_of(&self, peer: SocketAddr, now: Instant) -> Option<u16> {
        let found = self.channels.iter().find(|one| one.peer == peer);
        found.filter(|one| one.expires > now).map(|one| one.number)
    }
}

/// A valid Allocate request.
pub(crate) struct AllocateRequest<'a> {
    pub id: TransactionId,
    pub username: &'a str,
    pub account: &'a str,
    pub public_address: IpAddr,
    pub needs_even_port: bool,
    pub expires: Instant,
}

impl State {
    /// Creates an allocation for a client that has none, and starts reading its relay port.
    pub fn add(
        &mut self,
        relay: &Relay,
        client: &Client,
        wanted: &AllocateRequest,
    ) -> Result<(), Refusal> {
        let own = self.accounts.get(wanted.account);
        if own.map_or(0, |own| own.allocations) >= self.settings.per_account.allocations {
            return Err(Refusal::AccountAllocations);
        }
        if self.allocations.len() >= self.settings.total.allocations {
            return Err(Refusal::Allocations);
        }
        let (socket, relayed) = self.open_port(wanted).ok_or(Refusal::Ports)?;
        let socket = Arc::new(register(socket).map_err(|_| Refusal::Ports)?);
        let reader = tokio::spawn(relay.clone().read_peers(client.id, socket.clone()));
        let account: Arc<str> = wanted.account.into();
        self.accounts
            .entry(account.clone())
            .or_default()
            .allocations += 1;
        self.owners.insert(relayed, client.id);
        let allocation = Allocation {
            link: client.link.clone(),
            username: wanted.username.to_owned(),
            account,
            created_by: wanted.id,
            relayed,
            socket,
            expires: wanted.expires,
            permissions: Vec::new(),
            channels: Vec::new(),
            reader: reader.abort_handle(),
        };
        self.allocations.insert(client.id, allocation);
        Ok(())
    }

    /// Binds a free relay port, starting at a random one (RFC 6056). Returns it with its public address.
    fn open_port(&self, wanted: &AllocateRequest) -> Option<(UdpSocket, SocketAddr)> {
        let (public, ports) = (wanted.public_address, self.settings.ports.clone());
        let any: IpAddr = match public {
            IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        let local = self.settings.local_address;
        let local = local.filter(|local| local.is_ipv4() == public.is_ipv4());
        let first = usize::from(u16::from_ne_bytes(random())).checked_rem(ports.len())?;
        let candidates = ports.clone().skip(first).chain(ports.take(first));
        let free = candidates
            .filter(|port| !wanted.needs_even_port || port % 2 == 0)
            .map(|port| SocketAddr::new(public, port))
            .filter(|relayed| !self.owners.contains_key(relayed));
        for relayed in free.take(BIND_ATTEMPTS) {
            // `false`: not dual-stack, because an allocation has one address family.
            match bind_udp(SocketAddr::new(local.unwrap_or(any), relayed.port()), false) {
                Ok(socket) => return Some((socket, relayed)),
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
                Err(error) => {
                    tracing::debug!("cannot open a relay port: {error}");
                    break;
                }
            }
        }
        None
    }

    /// Deletes a client's allocation, if it has one.
    pub fn remove(&mut self, client: ClientId) {
        let Some(allocation) = self.allocations.remove(&client) else {
            return;
        };
        self.owners.remove(&allocation.relayed);
        if let Some(account) = self.accounts.get_mut(&allocation.account) {
            account.allocations -= 1;
        }
    }
}
