//! A simulated network of byte streams for many members on one runtime with a paused clock.
//!
//! Streams behave like TCP: bytes arrive in order, in pieces, late or never, and loss shows only as silence or a reset. All
//! randomness comes from one seeded generator in call order, so a seed reproduces a run. Tokio's paused clock has millisecond
//! resolution, so shorter latencies are rounded up. A *host* here is a simulated machine with one address.

mod stream;
mod world;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::ids::MemberId;
use crate::random::Random;
use world::World;

pub use stream::SimTransport;

/// Events passed to the observer, in order. The observer must not call the network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NetworkEvent<'a> {
    /// `from` tries to open a stream. `to` owns the dialled address, but may not answer.
    Dialled { from: MemberId, to: MemberId },
    Opened {
        from: MemberId,
        to: MemberId,
        stream: u64,
    },
    /// The reader has taken these bytes.
    Delivered {
        from: MemberId,
        to: MemberId,
        stream: u64,
        bytes: &'a [u8],
    },
    /// This end has been told that the stream was reset.
    Reset { at: MemberId, stream: u64 },
}

/// Receives every network event.
pub type Observer = Box<dyn FnMut(&NetworkEvent<'_>) + Send>;

/// A shared handle to the network. All methods must be called within a Tokio runtime.
#[derive(Clone)]
pub struct Network(Arc<Mutex<World>>);

impl Network {
    /// A network without faults and a latency of 1 to 2 ms.
    pub fn new(random: Arc<dyn Random>) -> Self {
        Self(Arc::new(Mutex::new(World::new(random))))
    }

    /// Starts a host that authenticates as `member`, replacing any host at `address`. Two hosts of one member simulate a copied
    /// disk.
    pub fn transport(&self, member: MemberId, address: &str) -> Arc<SimTransport> {
        let host = self.0.lock().start_host(member, address);
        Arc::new(SimTransport::new(self.0.clone(), host))
    }

    pub fn observe(&self, observer: Observer) {
        self.0.lock().observer = Some(observer);
    }

    /// Sets the default latency range. Each write gets a random latency from it.
    pub fn set_latency(&self, least: Duration, most: Duration) {
        self.0.lock().latency = (least, most);
    }

    /// Latency of one direction.
    pub fn set_latency_of(&self, from: MemberId, to: MemberId, least: Duration, most: Duration) {
        self.0.lock().route(from, to).latency = Some((least, most));
    }

    /// Sets how many writes per million in this direction reset their stream.
    pub fn set_loss(&self, from: MemberId, to: MemberId, writes_per_million: u32) {
        let mut world = self.0.lock();
        let route = world.route(from, to);
        route.loss_per_million = writes_per_million;
        route.faults += 1;
    }

    /// Delays all traffic in this direction for `time`, including bytes in flight.
    pub fn hold(&self, from: MemberId, to: MemberId, time: Duration) {
        self.0.lock().hold(from, to, time);
    }

    /// Drops all future traffic in this direction without closing any stream: a one-way partition.
    pub fn black_hole(&self, from: MemberId, to: MemberId) {
        let mut world = self.0.lock();
        let route = world.route(from, to);
        route.is_black_hole = true;
        route.faults += 1;
    }

    /// Clears all faults in one direction. Lost bytes are retransmitted within about a second, but one affected stream in four
    /// stays silently dead, as if a firewall had dropped its state.
    pub fn heal_one(&self, from: MemberId, to: MemberId) {
        self.0.lock().heal(from, to);
    }

    /// Drops all traffic between two members, in both directions.
    pub fn cut(&self, one: MemberId, other: MemberId) {
        self.black_hole(one, other);
        self.black_hole(other, one);
    }

    /// Cuts every member of `some` from every one of `others`.
    pub fn cut_groups(&self, some: &[MemberId], others: &[MemberId]) {
        for (one, other) in pairs(some, others) {
            self.cut(one, other);
        }
    }

    /// Clears all faults between two members.
    pub fn heal(&self, one: MemberId, other: MemberId) {
        self.heal_one(one, other);
        self.heal_one(other, one);
    }

    /// Clears all faults. Latencies are unchanged.
    pub fn heal_all(&self) {
        let mut world = self.0.lock();
        for (from, to) in world.known_routes() {
            world.heal(from, to);
        }
    }

    /// Immediately resets all streams between two members, at both ends.
    pub fn reset(&self, one: MemberId, other: MemberId) {
        self.0.lock().reset_between(one, other);
    }

    /// Simulates a process crash: the member's streams are reset, and dials are refused. Call this before dropping its tasks.
    pub fn crash(&self, member: MemberId) {
        self.0.lock().stop_hosts(member, true);
    }

    /// Simulates a power failure: the member's streams go silent without closing, and dials get no answer. The next host at its
    /// address resets those streams. Call this before dropping the member's tasks.
    pub fn power_off(&self, member: MemberId) {
        self.0.lock().stop_hosts(member, false);
    }

    /// Redirects future dials of `address` to the host that was started at the address `host`.
    pub fn move_address(&self, address: &str, host: &str) {
        let mut world = self.0.lock();
        world.addresses.insert(address.to_owned(), host.into());
    }

    /// How often `from` has dialled an address of `to`.
    pub fn dials(&self, from: MemberId, to: MemberId) -> u64 {
        let world = self.0.lock();
        world.dials.get(&(from, to)).copied().unwrap_or(0)
    }

    /// Number of streams between two members that are open at both ends.
    pub fn streams(&self, one: MemberId, other: MemberId) -> usize {
        self.0.lock().streams_between(one, other)
    }

    /// Number of faults injected from `from` to `to`, or `None` while one is active.
    pub fn faults(&self, from: MemberId, to: MemberId) -> Option<u64> {
        let mut world = self.0.lock();
        let route = world.route(from, to);
        route.is_fault_free().then_some(route.faults)
    }

    /// Whether `from` reaches `to`, as far as the network is concerned.
    pub fn is_open(&self, from: MemberId, to: MemberId) -> bool {
        !self.0.lock().route(from, to).is_black_hole
    }
}

fn pairs<'a>(
    some: &'a [MemberId],
    others: &'a [MemberId],
) -> impl Iterator<Item = (MemberId, MemberId)> + 'a {
    let one = move |one: &'a MemberId| others.iter().map(move |other| (*one, *other));
    some.iter()
        .flat_map(one)
        .filter(|(one, other)| one != other)
}

#[cfg(test)]
mod tests;
