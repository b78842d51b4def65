//! A STUN and TURN server (RFC 8489, RFC 8656) that relays UDP for clients connected by UDP, TCP or TLS.
//!
//! It knows nothing of XMPP. The caller binds the listening sockets, terminates TLS, and decides which peers are allowed.
//! Port reservations, dual allocations, `DONT-FRAGMENT` and ICMP indications are not supported; WebRTC uses none of them.
//!
//! An *allocation* is a UDP port that the relay holds for one client, and its *relayed address* is that port at a public address.
//! A *peer* is the other party of a call. A *permission* admits one peer's IP address to an allocation.

mod allocation;
pub mod credentials;
mod datagrams;
mod forwarding;
mod message;
pub mod probe;
mod rate;
mod requests;
mod streams;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use foldhash::HashMap;
use parking_lot::Mutex;
use tokio::time::Instant;

use self::allocation::{Account, Allocation, ClientId};
use self::credentials::{Nonces, Secret};
use self::rate::{Bandwidth, ReplyLimit};

pub use self::datagrams::bind_udp;
pub use self::streams::StreamPermit;

/// The largest datagram that is relayed. Calls stay below the MTU.
const PAYLOAD_BYTES_MAX: usize = 4_000;
/// The largest message from a client: a datagram, with the header of a Send indication.
const MESSAGE_BYTES_MAX: usize = PAYLOAD_BYTES_MAX + 96;
/// How often expired allocations are removed.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// The settings of a relay. They can be replaced while it runs.
#[derive(Clone)]
pub struct Settings {
    /// The secret from which passwords are derived.
    pub secret: Secret,
    /// The time of day, by which credentials expire.
    pub clock: fn() -> SystemTime,
    /// The addresses at which peers reach the relay, at most one per family. Without any, only STUN is served.
    pub public_addresses: Vec<IpAddr>,
    /// The addresses of the other relays, for example on the other members of a cluster. Clients may reach only the ports in
    /// `ports` there.
    pub other_relays: Vec<IpAddr>,
    /// The address that relay ports of its family (IPv4 or IPv6) are bound to. All other relay ports listen on all addresses.
    pub local_address: Option<IpAddr>,
    /// The range of the relay ports.
    pub ports: RangeInclusive<u16>,
    /// Whether an address may be a peer. A public address is exempt: there, only other allocations can be reached.
    pub allows_peer: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>,
    /// The limits of the whole relay.
    pub total: Limits,
    /// The limits of one account.
    pub per_account: Limits,
}

impl Settings {
    /// Whether this is a port outside the relay range, at a public address of this relay or of another one. Such a peer is
    /// refused, so that clients cannot reach the other services on these machines.
    fn is_service_port(&self, peer: SocketAddr) -> bool {
        let mut own = self.public_addresses.iter().chain(&self.other_relays);
        !self.ports.contains(&peer.port()) && own.any(|address| *address == peer.ip())
    }
}

/// Limits on the use of the relay.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Simultaneous allocations.
    pub allocations: usize,
    /// Relayed bytes per second, in both directions together.
    pub bytes_per_second: u64,
}

/// Why a request was refused, or a datagram dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Refusal {
    /// The relay has too many allocations or connections.
    Allocations,
    /// The account has too many allocations.
    AccountAllocations,
    /// The relay's bandwidth is used up.
    Bandwidth,
    /// The account's bandwidth is used up.
    AccountBandwidth,
    /// No relay port is free.
    Ports,
    /// The peer is not allowed.
    Peer,
}

/// The events since the last call of [`Relay::take_counts`].
#[derive(Debug, Default)]
pub struct Counts {
    /// Datagrams relayed.
    pub packets: u64,
    /// Their bytes, without headers.
    pub bytes: u64,
    /// Refused requests and dropped datagrams.
    pub refusals: BTreeMap<Refusal, u32>,
}

impl Counts {
    fn refuse(&mut self, refusal: Refusal) {
        let count = self.refusals.entry(refusal).or_default();
        *count = count.saturating_add(1);
    }
}

/// A running relay. Cheap to clone. All its tasks share one lock, so they should run on one thread.
#[derive(Clone)]
pub struct Relay(Arc<Mutex<State>>);

struct State {
    settings: Settings,
    realm: String,
    nonces: Nonces,
    allocations: HashMap<ClientId, Allocation>,
    /// The client that has each relayed address.
    owners: HashMap<SocketAddr, ClientId>,
    /// The accounts that have allocations, or have just had one.
    accounts: HashMap<Arc<str>, Account>,
    /// The pseudonyms whose credentials are refused, each with the time by which all of those have expired.
    revoked: HashMap<String, Instant>,
    bandwidth: Bandwidth,
    /// Limits the replies to each network, for requests that count against no account.
    replies: ReplyLimit,
    streams: streams::OpenStreams,
    counts: Counts,
}

impl Relay {
    /// A relay without listeners. Clients hash their credentials with `realm`.
    pub fn new(realm: &str, settings: Settings) -> Relay {
        Relay(Arc::new(Mutex::new(State {
            settings,
            realm: realm.to_owned(),
            nonces: Nonces::new(),
            allocations: HashMap::default(),
            owners: HashMap::default(),
            accounts: HashMap::default(),
            revoked: HashMap::default(),
            bandwidth: Bandwidth::default(),
            replies: ReplyLimit::new(),
            streams: streams::OpenStreams::default(),
            counts: Counts::default(),
        })))
    }

    /// Replaces the settings. Existing allocations keep their addresses, and permissions last until they expire.
    pub fn configure(&self, settings: Settings) {
        self.0.lock().settings = settings;
    }

    /// Refuses the credentials of the accounts that come with `true`, for at least `duration`, and deletes their allocations.
    /// Accepts those of the others again. An account has the name that [`Secret::issue`] was given.
    pub fn set_revoked(&self, accounts: &[(String, bool)], duration: Duration) {
        // The hashes are computed without the lock, which would hold up all calls.
        let secret = self.0.lock().settings.secret.clone();
        let hashed = accounts
            .iter()
            .map(|(account, is_revoked)| (secret.pseudonym(account), *is_revoked));
        let hashed = Vec::from_iter(hashed);

        let (mut state, now) = (self.0.lock(), Instant::now());
        state.revoked.retain(|_, until| *until > now);
        for (pseudonym, is_revoked) in hashed {
            if is_revoked {
                state.revoked.insert(pseudonym, now + duration);
            } else {
                state.revoked.remove(&pseudonym);
            }
        }

        let all = state.allocations.iter();
        let ended = all.filter(|(_, allocation)| state.revoked.contains_key(&*allocation.account));
        let ended: Vec<ClientId> = ended.map(|(client, _)| *client).collect();
        ended.into_iter().for_each(|client| state.remove(client));
    }

    /// The addresses at which peers reach the relay.
    pub fn public_addresses(&self) -> Vec<IpAddr> {
        self.0.lock().settings.public_addresses.clone()
    }

    /// The number of allocations.
    pub fn allocations(&self) -> usize {
        self.0.lock().allocations.len()
    }

    /// Returns the counts, and resets them.
    pub fn take_counts(&self) -> Counts {
        std::mem::take(&mut self.0.lock().counts)
    }

    /// Removes expired allocations. Never returns.
    pub async fn sweep(self) {
        loop {
            tokio::time::sleep(SWEEP_INTERVAL).await;
            let (mut state, now) = (self.0.lock(), Instant::now());
            let all = state.allocations.iter();
            let expired = all.filter(|(_, allocation)| allocation.expires <= now);
            let expired: Vec<ClientId> = expired.map(|(client, _)| *client).collect();
            expired.into_iter().for_each(|client| state.remove(client));
            // Keep an account while its recent traffic still counts, or it would get a new burst with each allocation.
            let is_needed = |one: &Account| one.allocations > 0 || one.bandwidth.is_busy(now);
            state.accounts.retain(|_, account| is_needed(account));
        }
    }
}
