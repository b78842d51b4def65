//! Limits on connections, sessions and bytes received before login: per listener, per address and in total.
//!
//! An *address* is an IPv4 address or an IPv6 /64 network, because one customer usually has a whole /64.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use eider_base::metrics::{Counted, Metrics, memory};
use eider_config::{Limits, ListenerOptions};
use parking_lot::Mutex;

use super::counted_address;

const SECOND: Duration = Duration::from_secs(1);
/// Once this many addresses are tracked, those without a connection are removed once a second.
const SWEEP_ENTRIES: usize = 4_096;

/// The limit that refused something, named as in the configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// `max_connections` of the listener.
    Connections,
    /// `max_connections_per_address` of the listener.
    ConnectionsPerAddress,
    /// `connections_per_second_per_address` of the listener.
    RatePerAddress,
    /// `limits.connections_before_login`.
    ConnectionsBeforeLogin,
    /// `limits.connections_before_login_per_address`.
    ConnectionsBeforeLoginPerAddress,
    /// `limits.bytes_before_login`.
    BytesBeforeLogin,
    /// `limits.bytes_before_login_per_address`.
    BytesBeforeLoginPerAddress,
    /// `limits.bytes_before_login_total`.
    BytesBeforeLoginTotal,
    /// `limits.sessions_per_address`.
    SessionsPerAddress,
    /// `limits.memory_bytes`, or the memory limit that the server has found.
    Memory,
}

impl Refusal {
    /// The key in the configuration, for metrics and logs.
    pub fn as_str(self) -> &'static str {
        match self {
            Refusal::Connections => "max_connections",
            Refusal::ConnectionsPerAddress => "max_connections_per_address",
            Refusal::RatePerAddress => "connections_per_second_per_address",
            Refusal::ConnectionsBeforeLogin => "connections_before_login",
            Refusal::ConnectionsBeforeLoginPerAddress => "connections_before_login_per_address",
            Refusal::BytesBeforeLogin => "bytes_before_login",
            Refusal::BytesBeforeLoginPerAddress => "bytes_before_login_per_address",
            Refusal::BytesBeforeLoginTotal => "bytes_before_login_total",
            Refusal::SessionsPerAddress => "sessions_per_address",
            Refusal::Memory => memory::LIMIT_NAME,
        }
    }
}

/// Whether `used` exceeds `limit`. A limit of 0 means no limit.
fn exceeds(used: u64, limit: u64) -> bool {
    limit != 0 && used > limit
}

/// The connections of one listener.
#[derive(Debug, Default)]
pub struct ListenerLimits {
    state: Mutex<ListenerState>,
}

#[derive(Debug, Default)]
struct ListenerState {
    open: u32,
    addresses: HashMap<IpAddr, ListenerAddress>,
    last_sweep: Option<Instant>,
}

impl ListenerState {
    /// Forgets addresses without connections whose rate window has expired. It runs at most once a second, so that not every new
    /// connection scans all addresses. Returns whether it ran.
    fn sweep(&mut self, now: Instant) -> bool {
        let is_expired = |since: Instant| now.saturating_duration_since(since) >= SECOND;
        let should_sweep =
            self.addresses.len() >= SWEEP_ENTRIES && self.last_sweep.is_none_or(is_expired);
        if should_sweep {
            self.last_sweep = Some(now);
            self.addresses
                .retain(|_, entry| entry.open > 0 || !is_expired(entry.window_start));
        }
        should_sweep
    }
}

#[derive(Debug)]
struct ListenerAddress {
    open: u32,
    window_start: Instant,
    connections_in_window: u32,
}

/// Counts one connection against its listener's limits until it is dropped.
#[derive(Debug)]
pub struct ConnectionPermit {
    _gauge: Option<Counted>,
    listener: Arc<ListenerLimits>,
    /// `None` until the address is known (behind a proxy).
    address: Option<IpAddr>,
}

impl ListenerLimits {
    /// Admits a new connection before its address is known.
    ///
    /// # Errors
    /// The limit that is reached; the connection is closed.
    pub fn accept(self: &Arc<Self>, limits: &ListenerOptions) -> Result<ConnectionPermit, Refusal> {
        let mut state = self.state.lock();
        if state.open >= limits.max_connections {
            return Err(Refusal::Connections);
        }
        state.open += 1;
        drop(state);
        Ok(ConnectionPermit {
            _gauge: None,
            listener: self.clone(),
            address: None,
        })
    }

    /// Connections open now.
    pub fn open(&self) -> u32 {
        self.state.lock().open
    }
}

impl ConnectionPermit {
    /// Counts the connection in a gauge while it is open. It can outlive the task that accepted it, by resuming a session.
    pub fn counted_in(mut self, gauge: Counted) -> Self {
        self._gauge = Some(gauge);
        self
    }

    /// Counts the connection for the client's address, once that is known.
    ///
    /// # Errors
    /// The limit that is reached; the connection is closed.
    pub fn from_address(
        &mut self,
        address: IpAddr,
        limits: &ListenerOptions,
        now: Instant,
    ) -> Result<(), Refusal> {
        let address = counted_address(address);
        let mut state = self.listener.state.lock();
        state.sweep(now);
        let entry = state.addresses.entry(address).or_insert(ListenerAddress {
            open: 0,
            window_start: now,
            connections_in_window: 0,
        });
        if now.saturating_duration_since(entry.window_start) >= SECOND {
            (entry.window_start, entry.connections_in_window) = (now, 0);
        }
        entry.connections_in_window = entry.connections_in_window.saturating_add(1);
        if exceeds(
            entry.connections_in_window.into(),
            limits.connections_per_second_per_address.into(),
        ) {
            return Err(Refusal::RatePerAddress);
        }
        if exceeds(
            u64::from(entry.open) + 1,
            limits.max_connections_per_address.into(),
        ) {
            return Err(Refusal::ConnectionsPerAddress);
        }
        entry.open += 1;
        drop(state);
        self.address = Some(address);
        Ok(())
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut state = self.listener.state.lock();
        state.open -= 1;
        if let Some(address) = self.address
            && let Some(entry) = state.addresses.get_mut(&address)
        {
            entry.open -= 1;
        }
    }
}

/// Counts the connections and bytes before login, and the sessions, across all listeners.
#[derive(Debug, Default)]
pub struct Admission {
    state: Mutex<AdmissionState>,
}

#[derive(Debug, Default)]
struct AdmissionState {
    before_login: u64,
    bytes_before_login: u64,
    addresses: HashMap<IpAddr, AddressUse>,
}

#[derive(Debug, Default)]
struct AddressUse {
    before_login: u64,
    bytes_before_login: u64,
    sessions: u64,
}

impl AdmissionState {
    fn update(&mut self, address: IpAddr, change: impl FnOnce(&mut AddressUse)) {
        let entry = self.addresses.entry(address).or_default();
        change(entry);
        if entry.before_login == 0 && entry.sessions == 0 {
            self.addresses.remove(&address);
        }
    }
}

/// Counts a connection that has not logged in, and the bytes that it has sent, until it is dropped.
#[derive(Debug)]
pub struct PreLoginPermit {
    admission: Arc<Admission>,
    address: IpAddr,
    bytes: u64,
}

/// Counts one session until it is dropped.
#[derive(Debug)]
pub struct SessionPermit {
    admission: Arc<Admission>,
    address: IpAddr,
}

impl Admission {
    /// Checks that another login fits into the remaining memory.
    ///
    /// # Errors
    /// [`Refusal::Memory`].
    pub fn check_memory(&self, metrics: &Metrics, limits: &Limits) -> Result<(), Refusal> {
        match metrics.memory_use(limits.memory_bytes) {
            Some(memory) if self.before_login() >= memory.logins_max() => Err(Refusal::Memory),
            _ => Ok(()),
        }
    }

    /// Admits a connection that has not logged in yet.
    ///
    /// # Errors
    /// The limit that is reached.
    pub fn connect(
        self: &Arc<Self>,
        address: IpAddr,
        limits: &Limits,
    ) -> Result<PreLoginPermit, Refusal> {
        let address = counted_address(address);
        let mut state = self.state.lock();
        if exceeds(
            state.before_login + 1,
            limits.connections_before_login.into(),
        ) {
            return Err(Refusal::ConnectionsBeforeLogin);
        }
        let used_by_address = state
            .addresses
            .get(&address)
            .map_or(0, |used| used.before_login);
        if exceeds(
            used_by_address + 1,
            limits.connections_before_login_per_address.into(),
        ) {
            return Err(Refusal::ConnectionsBeforeLoginPerAddress);
        }
        state.before_login += 1;
        state.update(address, |used| used.before_login += 1);
        drop(state);
        Ok(PreLoginPermit {
            admission: self.clone(),
            address,
            bytes: 0,
        })
    }

    /// Admits a session that has just logged in.
    ///
    /// # Errors
    /// [`Refusal::SessionsPerAddress`].
    pub fn log_in(
        self: &Arc<Self>,
        address: IpAddr,
        limits: &Limits,
    ) -> Result<SessionPermit, Refusal> {
        let address = counted_address(address);
        let mut state = self.state.lock();
        let used_by_address = state
            .addresses
            .get(&address)
            .map_or(0, |used| used.sessions);
        if exceeds(used_by_address + 1, limits.sessions_per_address.into()) {
            return Err(Refusal::SessionsPerAddress);
        }
        state.update(address, |used| used.sessions += 1);
        drop(state);
        Ok(SessionPermit {
            admission: self.clone(),
            address,
        })
    }

    /// Connections that are not logged in now.
    pub fn before_login(&self) -> u64 {
        self.state.lock().before_login
    }

    /// Reports the use of the limits, and for those per address, the highest use.
    pub fn measure(&self, metrics: &Metrics, limits: &Limits) {
        let state = self.state.lock();
        let mut before_login = 0;
        let mut bytes = 0;
        let mut sessions = 0;
        for address in state.addresses.values() {
            before_login = address.before_login.max(before_login);
            bytes = address.bytes_before_login.max(bytes);
            sessions = address.sessions.max(sessions);
        }
        metrics.limit(
            "limits.connections_before_login",
            state.before_login,
            limits.connections_before_login,
        );
        metrics.limit(
            "limits.bytes_before_login_total",
            state.bytes_before_login,
            limits.bytes_before_login_total,
        );
        metrics.limit(
            "limits.connections_before_login_per_address",
            before_login,
            limits.connections_before_login_per_address,
        );
        metrics.limit(
            "limits.bytes_before_login_per_address",
            bytes,
            limits.bytes_before_login_per_address,
        );
        metrics.limit(
            "limits.sessions_per_address",
            sessions,
            limits.sessions_per_address,
        );
    }
}

impl PreLoginPermit {
    /// Counts bytes received.
    ///
    /// # Errors
    /// The limit that was exceeded. The caller must close the connection.
    pub fn receive(&mut self, bytes: usize, limits: &Limits) -> Result<(), Refusal> {
        let bytes = bytes as u64;
        self.bytes += bytes;
        let mut state = self.admission.state.lock();
        state.bytes_before_login += bytes;
        let total = state.bytes_before_login;
        let mut used_by_address = 0;
        state.update(self.address, |used| {
            used.bytes_before_login += bytes;
            used_by_address = used.bytes_before_login;
        });
        if exceeds(self.bytes, limits.bytes_before_login.into()) {
            Err(Refusal::BytesBeforeLogin)
        } else if exceeds(used_by_address, limits.bytes_before_login_per_address) {
            Err(Refusal::BytesBeforeLoginPerAddress)
        } else if exceeds(total, limits.bytes_before_login_total) {
            Err(Refusal::BytesBeforeLoginTotal)
        } else {
            Ok(())
        }
    }
}

impl Drop for PreLoginPermit {
    fn drop(&mut self) {
        let mut state = self.admission.state.lock();
        state.before_login -= 1;
        state.bytes_before_login -= self.bytes;
        state.update(self.address, |used| {
            used.before_login -= 1;
            used.bytes_before_login -= self.bytes;
        });
    }
}

impl Drop for SessionPermit {
    fn drop(&mut self) {
        self.admission
            .state
            .lock()
            .update(self.address, |used| used.sessions -= 1);
    }
}

#[cfg(test)]
mod tests {
    use eider_config::C2sListener;

    use super::*;

    const IP_A: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1));
    const IP_B: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 2));

    #[test]
    fn a_listener_counts_connections_in_all_and_by_address() {
        let listener = Arc::new(ListenerLimits::default());
        let limits = ListenerOptions {
            max_connections: 3,
            max_connections_per_address: 2,
            connections_per_second_per_address: 0,
            ..C2sListener::default().accepting()
        };
        let now = Instant::now();
        let mut first = listener.accept(&limits).expect("free");
        let mut second = listener.accept(&limits).expect("free");
        let mut third = listener.accept(&limits).expect("free");
        assert_eq!(
            listener.accept(&limits).map(|_| ()),
            Err(Refusal::Connections)
        );
        assert_eq!(first.from_address(IP_A, &limits, now), Ok(()));
        assert_eq!(second.from_address(IP_A, &limits, now), Ok(()));
        assert_eq!(
            third.from_address(IP_A, &limits, now),
            Err(Refusal::ConnectionsPerAddress)
        );
        assert_eq!(third.from_address(IP_B, &limits, now), Ok(()));
        drop(first);
        let mut fourth = listener.accept(&limits).expect("free again");
        assert_eq!(fourth.from_address(IP_A, &limits, now), Ok(()));
        drop((second, third, fourth));
        assert_eq!(listener.open(), 0);
    }

    #[test]
    fn new_connections_per_second_and_address() {
        let listener = Arc::new(ListenerLimits::default());
        let limits = ListenerOptions {
            connections_per_second_per_address: 2,
            ..C2sListener::default().accepting()
        };
        let start = Instant::now();
        let connect = |address, now| {
            listener
                .accept(&limits)
                .expect("free")
                .from_address(address, &limits, now)
        };
        assert_eq!(connect(IP_A, start), Ok(()));
        assert_eq!(connect(IP_A, start), Ok(()));
        assert_eq!(connect(IP_A, start), Err(Refusal::RatePerAddress));
        assert_eq!(connect(IP_B, start), Ok(()));
        assert_eq!(connect(IP_A, start + SECOND), Ok(()));
    }

    #[test]
    fn several_classes_behind_one_address_can_connect_at_once() {
        let listener = Arc::new(ListenerLimits::default());
        let limits = C2sListener::default().accepting();
        let now = Instant::now();
        for _ in 0..500 {
            let mut permit = listener.accept(&limits).expect("free");
            assert_eq!(permit.from_address(IP_A, &limits, now), Ok(()));
        }
    }

    #[test]
    fn idle_addresses_are_swept_at_most_once_a_second() {
        let start = Instant::now();
        let mut state = ListenerState::default();
        for number in 0..SWEEP_ENTRIES {
            let bits = u32::try_from(number).expect("fits");
            let entry = ListenerAddress {
                open: u32::from(number % 2 == 0),
                window_start: start,
                connections_in_window: 1,
            };
            state.addresses.insert(IpAddr::V4(bits.into()), entry);
        }
        assert!(state.sweep(start));
        assert_eq!(
            state.addresses.len(),
            SWEEP_ENTRIES,
            "their second is not over"
        );
        assert!(!state.sweep(start + SECOND / 2));
        assert!(state.sweep(start + SECOND));
        assert_eq!(state.addresses.len(), SWEEP_ENTRIES / 2);
    }

    #[test]
    fn bytes_before_login_have_three_limits_and_are_given_back() {
        let admission = Arc::new(Admission::default());
        let limits = Limits {
            bytes_before_login: 100,
            bytes_before_login_per_address: 150,
            bytes_before_login_total: 220,
            ..Limits::default()
        };
        let mut one = admission.connect(IP_A, &limits).expect("free");
        assert_eq!(one.receive(100, &limits), Ok(()));
        let mut two = admission.connect(IP_A, &limits).expect("free");
        assert_eq!(
            two.receive(51, &limits),
            Err(Refusal::BytesBeforeLoginPerAddress)
        );
        let mut three = admission.connect(IP_B, &limits).expect("free");
        assert_eq!(three.receive(101, &limits), Err(Refusal::BytesBeforeLogin));
        drop(three);
        let mut four = admission.connect(IP_B, &limits).expect("free");
        assert_eq!(
            four.receive(70, &limits),
            Err(Refusal::BytesBeforeLoginTotal)
        );
        drop((one, two, four));
        assert_eq!(admission.before_login(), 0);
        let state = admission.state.lock();
        assert_eq!(state.bytes_before_login, 0);
        assert!(state.addresses.is_empty());
    }

    #[test]
    fn sessions_and_unauthenticated_connections_per_address() {
        let admission = Arc::new(Admission::default());
        let limits = Limits {
            connections_before_login: 2,
            connections_before_login_per_address: 1,
            sessions_per_address: 1,
            ..Limits::default()
        };
        let first = admission.connect(IP_A, &limits).expect("free");
        assert_eq!(
            admission.connect(IP_A, &limits).map(|_| ()),
            Err(Refusal::ConnectionsBeforeLoginPerAddress)
        );
        let _second = admission.connect(IP_B, &limits).expect("free");
        let third = IpAddr::from([192, 0, 2, 3]);
        assert_eq!(
            admission.connect(third, &limits).map(|_| ()),
            Err(Refusal::ConnectionsBeforeLogin)
        );
        let session = admission.log_in(IP_A, &limits).expect("free");
        drop(first);
        assert_eq!(
            admission.log_in(IP_A, &limits).map(|_| ()),
            Err(Refusal::SessionsPerAddress)
        );
        drop(session);
        assert!(admission.log_in(IP_A, &limits).is_ok());
    }
}
