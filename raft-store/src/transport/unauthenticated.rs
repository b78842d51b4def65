//! Limits unauthenticated connections, in total and per address. At the limit, a new connection displaces an old one, preferably a
//! silent one. Real peers send their TLS ClientHello within milliseconds, so a flood mostly displaces itself. Handshakes are
//! rate-limited per address, and across all unknown addresses. Connections from member addresses never wait for those from unknown
//! addresses, and are displaced last.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::AbortHandle;

use crate::limits::{
    HANDSHAKES_PER_SECOND, UNFINISHED, UNFINISHED_PER_ADDRESS, UNKNOWN_HANDSHAKES_PER_SECOND,
};

/// Average interval between handshakes from one address.
const ADDRESS_INTERVAL: Duration = Duration::from_micros(1_000_000 / HANDSHAKES_PER_SECOND);
/// Average interval between handshakes from all unknown addresses together.
const UNKNOWN_INTERVAL: Duration = Duration::from_micros(1_000_000 / UNKNOWN_HANDSHAKES_PER_SECOND);
/// Allows a burst of one second's worth of handshakes.
const BURST: Duration = Duration::from_secs(1);
/// A handshake that the rate limit would delay for longer is refused.
const LONGEST_WAIT: Duration = Duration::from_secs(1);
/// Idle rate limiters are removed when there are this many.
const SWEEP_AT: usize = 1_024;
/// Maximum number of remembered member addresses. Allows several per member in the largest cluster.
const MAX_MEMBER_ADDRESSES: usize = 256;

/// Limits the number and rate of connections whose peer has not authenticated yet.
#[derive(Default)]
pub(crate) struct Unauthenticated(Mutex<Table>);

#[derive(Default)]
struct Table {
    next_number: u64,
    /// The connections by number, so oldest first.
    open: BTreeMap<u64, Entry>,
    /// Rate limiters by address.
    limiters: BTreeMap<IpAddr, RateLimiter>,
    unknown_limiter: RateLimiter,
    /// Oldest first.
    member_addresses: VecDeque<IpAddr>,
    closed: bool,
}

/// A rate limiter: the time at which the admitted handshakes would finish at a steady rate.
#[derive(Clone, Copy, Default)]
struct RateLimiter(Duration);

impl RateLimiter {
    fn wait(self, now: Duration) -> Duration {
        self.0.saturating_sub(now + BURST)
    }

    fn take(&mut self, interval: Duration, now: Duration) {
        self.0 = now.max(self.0) + interval;
    }
}

struct Entry {
    from: IpAddr,
    from_member: bool,
    /// Whether its TLS ClientHello has arrived.
    sent_hello: bool,
    /// `None` while the task is being spawned.
    task: Option<AbortHandle>,
}

/// The key for per-address limits: an IPv4 address or an IPv6 /64.
fn origin(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => {
            let [a, b, c, d, ..] = address.segments();
            IpAddr::V6(Ipv6Addr::new(a, b, c, d, 0, 0, 0, 0))
        }
        address => address,
    }
}

impl Unauthenticated {
    /// Calls `start` with the connection's number to spawn its task. Returns how many connections were displaced.
    ///
    /// Tasks are spawned and aborted without the lock: a runtime that is shutting down drops a task immediately, and the task
    /// then takes the lock to remove itself.
    pub(crate) fn begin(
        &self,
        address: SocketAddr,
        start: impl FnOnce(u64) -> AbortHandle,
    ) -> usize {
        let from = origin(address.ip());
        let Some((number, displaced)) = self.0.lock().enter(from) else {
            return 0;
        };
        let count = displaced.len();
        displaced.into_iter().for_each(Entry::end);
        let task = start(number);
        let known = self.0.lock().started(number, &task);
        if !known {
            task.abort();
        }
        count
    }

    /// Records that the TLS ClientHello has arrived.
    pub(crate) fn sent_hello(&self, number: u64) {
        if let Some(entry) = self.0.lock().open.get_mut(&number) {
            entry.sent_hello = true;
        }
    }

    /// Records a member address, learned from authentication or from the store.
    pub(crate) fn add_member_address(&self, address: IpAddr) {
        let (mut table, address) = (self.0.lock(), origin(address));
        // Evict the least recently seen address.
        table.member_addresses.retain(|known| *known != address);
        if table.member_addresses.len() == MAX_MEMBER_ADDRESSES {
            table.member_addresses.pop_front();
        }
        table.member_addresses.push_back(address);
    }

    /// Reserves a handshake under the rate limits. Returns how long it must wait, or `None` if that would be too long.
    pub(crate) fn reserve_handshake(&self, address: SocketAddr, now: Duration) -> Option<Duration> {
        let (mut table, from) = (self.0.lock(), origin(address.ip()));
        if table.limiters.len() >= SWEEP_AT {
            table.limiters.retain(|_, limiter| limiter.0 > now);
        }
        let mut own = table.limiters.get(&from).copied().unwrap_or_default();
        let mut wait = own.wait(now);
        let is_unknown = !table.member_addresses.contains(&from);
        if is_unknown {
            wait = wait.max(table.unknown_limiter.wait(now));
        }
        if wait > LONGEST_WAIT {
            return None;
        }
        if is_unknown {
            table.unknown_limiter.take(UNKNOWN_INTERVAL, now);
        }
        own.take(ADDRESS_INTERVAL, now);
        table.limiters.insert(from, own);
        Some(wait)
    }

    /// Removes a connection that has authenticated or failed.
    pub(crate) fn end(&self, number: u64) {
        self.0.lock().open.remove(&number);
    }

    /// Closes one connection to free system resources.
    pub(crate) fn displace_one(&self) -> bool {
        let displaced = self.0.lock().displace(|_| true);
        displaced.map(Entry::end).is_some()
    }

    /// Closes all connections and rejects new ones.
    pub(crate) fn close(&self) {
        let all = {
            let mut table = self.0.lock();
            table.closed = true;
            std::mem::take(&mut table.open)
        };
        all.into_values().for_each(Entry::end);
    }

    #[cfg(test)]
    fn len(&self) -> usize {
        self.0.lock().open.len()
    }
}

impl Entry {
    fn end(self) {
        // A task that is still being spawned is aborted by `begin`.
        if let Some(task) = self.task {
            task.abort();
        }
    }
}

impl Table {
    /// Adds a connection. Returns its number and the displaced entries, or `None` if closed.
    fn enter(&mut self, from: IpAddr) -> Option<(u64, Vec<Entry>)> {
        if self.closed {
            return None;
        }
        let mut displaced = Vec::new();
        while self.count_from(from) >= UNFINISHED_PER_ADDRESS {
            displaced.extend(self.displace(|entry| entry.from == from));
        }
        while self.open.len() >= UNFINISHED {
            displaced.extend(self.displace(|_| true));
        }
        let number = self.next_number;
        self.next_number += 1;
        let entry = Entry {
            from,
            from_member: self.member_addresses.contains(&from),
            sent_hello: false,
            task: None,
        };
        self.open.insert(number, entry);
        Some((number, displaced))
    }

    /// Stores the task handle. Returns `false` if the connection has already finished or been displaced.
    fn started(&mut self, number: u64, task: &AbortHandle) -> bool {
        let entry = self.open.get_mut(&number);
        entry.map(|entry| entry.task = Some(task.clone())).is_some()
    }

    fn count_from(&self, from: IpAddr) -> usize {
        let matching = self.open.values().filter(|entry| entry.from == from);
        matching.count()
    }

    /// Removes a connection, preferring unknown addresses, then those that have sent no ClientHello, then the oldest.
    fn displace(&mut self, among: impl Fn(&Entry) -> bool) -> Option<Entry> {
        let open = self.open.iter().filter(|(_, entry)| among(entry));
        let rank =
            |(number, entry): &(&u64, &Entry)| (entry.from_member, entry.sent_hello, **number);
        let number = *open.min_by_key(rank)?.0;
        self.open.remove(&number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Registers a connection whose task never finishes. Returns its number, its task, and how many connections it displaced.
    fn begin(
        connections: &Unauthenticated,
        address: &str,
    ) -> (u64, tokio::task::JoinHandle<()>, usize) {
        let mut begun = None;
        let displaced = connections.begin(address.parse().expect("an address"), |number| {
            let task = tokio::spawn(std::future::pending());
            let handle = task.abort_handle();
            begun = Some((number, task));
            handle
        });
        let (number, task) = begun.expect("started");
        (number, task, displaced)
    }

    #[tokio::test]
    async fn a_flood_displaces_silent_connections_from_its_own_address() {
        let connections = Unauthenticated::default();
        let speaker = begin(&connections, "10.0.0.1:1");
        connections.sent_hello(speaker.0);
        let other = begin(&connections, "10.0.0.2:1");
        let mut flood = Vec::new();
        for _ in 0..100 {
            flood.push(begin(&connections, "10.0.0.1:2"));
        }
        assert_eq!(connections.len(), UNFINISHED_PER_ADDRESS + 1);
        for _ in 0..200 {
            tokio::task::yield_now().await;
        }
        assert!(!speaker.1.is_finished() && !other.1.is_finished());
        let ended = flood.iter().filter(|(_, task, _)| task.is_finished());
        assert_eq!(ended.count(), 100 - (UNFINISHED_PER_ADDRESS - 1));
        let reported: usize = flood.iter().map(|(.., displaced)| displaced).sum();
        assert_eq!(reported, 100 - (UNFINISHED_PER_ADDRESS - 1));
        connections.end(other.0);
        assert_eq!(connections.len(), UNFINISHED_PER_ADDRESS);
        connections.close();
        assert_eq!(connections.len(), 0);
    }

    #[test]
    fn handshakes_of_an_address_take_turns() {
        let connections = Unauthenticated::default();
        let (flood, other) = ("10.0.0.1:1", "10.0.0.2:1");
        let reserve = |address: &str, now| {
            connections.reserve_handshake(address.parse().expect("an address"), now)
        };
        let (mut admitted, mut refused) = (Vec::new(), 0);
        for at in 0..10_000 {
            let now = Duration::from_millis(at);
            match reserve(flood, now) {
                Some(wait) => admitted.push(now + wait),
                None => refused += 1,
            }
            if at % 100 == 0 {
                assert_eq!(reserve(other, now), Some(Duration::ZERO), "{at}");
            }
        }
        assert!(admitted.is_sorted() && refused > 9_000);
        let within = |from: u64, to: u64| {
            let times = Duration::from_secs(from)..Duration::from_secs(to);
            admitted.iter().filter(|at| times.contains(*at)).count() as u64
        };
        assert!(within(0, 1) <= 2 * HANDSHAKES_PER_SECOND + 1);
        for second in 1..10 {
            let count = within(second, second + 1);
            assert!(count.abs_diff(HANDSHAKES_PER_SECOND) <= 1, "{count}");
        }
        assert_eq!(
            reserve(flood, Duration::from_secs(20)),
            Some(Duration::ZERO)
        );
    }

    /// A distinct address for each number.
    fn host(number: u32) -> SocketAddr {
        let [_, b, c, d] = number.to_be_bytes();
        SocketAddr::from(([10, 1 + b, c, d], 1))
    }

    #[test]
    fn unknown_addresses_share_a_rate_limit_that_spares_members() {
        let connections = Unauthenticated::default();
        let member: SocketAddr = "192.0.2.1:1".parse().expect("an address");
        let (mut admitted, mut member_handshakes) = (0, 0);
        for number in 0..100_000_u32 {
            // Ten a millisecond, each from somewhere else.
            let now = Duration::from_micros(u64::from(number) * 100);
            admitted += u64::from(connections.reserve_handshake(host(number), now).is_some());
            if number == 50_000 {
                assert_eq!(
                    connections.reserve_handshake(member, now),
                    None,
                    "it is not a known member address yet"
                );
                connections.add_member_address(member.ip());
            }
            if number > 50_000 && number % 1_000 == 0 {
                assert_eq!(
                    connections.reserve_handshake(member, now),
                    Some(Duration::ZERO)
                );
                member_handshakes += 1;
            }
        }
        // Ten seconds at the rate limit, plus one second of burst and one of waiting.
        assert!(
            admitted <= 12 * UNKNOWN_HANDSHAKES_PER_SECOND + 1,
            "{admitted}"
        );
        assert!(admitted >= 10 * UNKNOWN_HANDSHAKES_PER_SECOND, "{admitted}");
        assert_eq!(member_handshakes, 49);
        assert!(connections.0.lock().limiters.len() <= SWEEP_AT);
    }

    #[tokio::test]
    async fn unknown_addresses_do_not_displace_a_member() {
        let connections = Unauthenticated::default();
        let member = "192.0.2.1:1";
        connections.add_member_address(member.parse::<SocketAddr>().expect("an address").ip());
        let kept = begin(&connections, member);
        for number in 0..1_000 {
            let other = begin(&connections, &host(number).to_string());
            connections.sent_hello(other.0);
        }
        for _ in 0..2_000 {
            tokio::task::yield_now().await;
        }
        assert!(!kept.1.is_finished());
        assert_eq!(connections.len(), UNFINISHED);
        for number in 0..1_000 {
            connections.add_member_address(host(number).ip());
        }
        assert_eq!(
            connections.0.lock().member_addresses.len(),
            MAX_MEMBER_ADDRESSES
        );
    }

    /// Unregisters a connection when dropped, as the real task does.
    struct ConnectionGuard(std::sync::Arc<Unauthenticated>, u64);

    impl Drop for ConnectionGuard {
        fn drop(&mut self) {
            self.0.end(self.1);
        }
    }

    #[test]
    fn spawning_on_a_stopped_runtime_does_not_deadlock() {
        let (sender, reported) = std::sync::mpsc::channel();
        // Use a separate thread, so that a deadlock fails the test instead of hanging it.
        std::thread::spawn(move || {
            let mut runtime = tokio::runtime::Builder::new_multi_thread();
            let runtime = runtime.worker_threads(1).build().expect("a runtime");
            let handle = runtime.handle().clone();
            drop(runtime);
            let connections = std::sync::Arc::new(Unauthenticated::default());
            let address = "10.0.0.1:1".parse().expect("an address");
            connections.begin(address, |number| {
                let guard = ConnectionGuard(connections.clone(), number);
                let task = async move {
                    let _guard = guard;
                    std::future::pending::<()>().await;
                };
                handle.spawn(task).abort_handle()
            });
            sender.send(connections.len()).expect("somebody waits");
        });
        let left = reported.recv_timeout(std::time::Duration::from_secs(10));
        assert_eq!(left, Ok(0));
    }

    #[tokio::test]
    async fn many_addresses_share_one_bound() {
        let connections = Unauthenticated::default();
        for host in 0..1000 {
            begin(
                &connections,
                &format!("10.0.{}.{}:1", host / 256, host % 256),
            );
        }
        assert_eq!(connections.len(), UNFINISHED);
        let connections = Unauthenticated::default();
        for host in 0..100 {
            begin(&connections, &format!("[2001:db8::{host}]:1"));
        }
        assert_eq!(connections.len(), UNFINISHED_PER_ADDRESS);
    }
}
