//! The simulated network's state: hosts, one-way routes between members, and streams.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use tokio::time::Instant;

use super::{NetworkEvent, Observer};
use crate::ids::MemberId;
use crate::random::Random;

/// Maximum unread bytes in one direction before the writer blocks.
pub(super) const BUFFER_BYTES: usize = 256 * 1024;
/// The size of a host's accept queue. As in TCP, a dial is retried if the queue is full.
const BACKLOG: usize = 256;
/// After a partition heals, one in this many affected streams stays silently dead.
const STAYS_DEAD_ONE_IN: u64 = 4;
/// Maximum retransmission delay.
const RETRANSMIT_MS: u64 = 1000;

pub(super) struct World {
    pub(super) random: Arc<dyn Random>,
    pub(super) observer: Option<Observer>,
    /// The minimum and maximum latency of routes that have none of their own.
    pub(super) latency: (Duration, Duration),
    /// The key in `hosts` that answers at each address. A key is the address at which its host was started.
    pub(super) addresses: BTreeMap<String, Arc<str>>,
    pub(super) hosts: BTreeMap<Arc<str>, Host>,
    routes: BTreeMap<(MemberId, MemberId), Route>,
    pub(super) connections: BTreeMap<u64, Connection>,
    next_connection: u64,
    /// How often the first member has dialled the second.
    pub(super) dials: BTreeMap<(MemberId, MemberId), u64>,
}

/// A simulated machine.
pub(super) struct Host {
    pub(super) member: MemberId,
    /// Boot counter, which distinguishes this host from earlier ones at the address.
    pub(super) boot: u64,
    pub(super) condition: Condition,
    /// Streams to be accepted.
    pub(super) backlog: VecDeque<u64>,
    pub(super) acceptor: Option<Waker>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Condition {
    Listening,
    /// The process is gone, but the operating system still answers with resets.
    Crashed,
    Off,
}

/// One direction between two members.
#[derive(Default)]
pub(super) struct Route {
    pub(super) latency: Option<(Duration, Duration)>,
    /// How many writes per million reset their stream.
    pub(super) loss_per_million: u32,
    /// Whether all traffic is dropped silently.
    pub(super) is_black_hole: bool,
    /// No data arrives before this time.
    held_until: Option<Instant>,
    /// Number of injected faults.
    pub(super) faults: u64,
}

impl Route {
    pub(super) fn is_fault_free(&self) -> bool {
        let held = self.held_until.is_some_and(|until| until > Instant::now());
        !self.is_black_hole && self.loss_per_million == 0 && !held
    }
}

/// A stream: two ends, and a pipe from each. A `side` is an index into `ends`, and side 0 has dialled.
pub(super) struct Connection {
    pub(super) ends: [End; 2],
}

pub(super) struct End {
    pub(super) member: MemberId,
    pub(super) host: Arc<str>,
    /// Whether a process still has this end open.
    pub(super) is_open: bool,
    /// When this end receives a reset.
    pub(super) reset_at: Option<Instant>,
    /// The data that this end has sent.
    pub(super) sent: Pipe,
    pub(super) reader: Option<Waker>,
    pub(super) writer: Option<Waker>,
}

#[derive(Default)]
pub(super) struct Pipe {
    pub(super) queue: VecDeque<Chunk>,
    pub(super) bytes: usize,
    /// The arrival time of the newest chunk. Later chunks must not arrive earlier.
    last_arrival: Option<Instant>,
    /// Whether all further data is lost.
    dead: bool,
}

pub(super) struct Chunk {
    /// The arrival time, or `None` if the chunk is lost and not yet retransmitted.
    pub(super) at: Option<Instant>,
    /// Empty: the end of the stream.
    pub(super) bytes: bytes::Bytes,
}

impl End {
    fn new(member: MemberId, host: Arc<str>) -> Self {
        Self {
            member,
            host,
            is_open: true,
            reset_at: None,
            sent: Pipe::default(),
            reader: None,
            writer: None,
        }
    }

    pub(super) fn wake(&mut self) {
        self.reader.take().into_iter().for_each(Waker::wake);
        self.writer.take().into_iter().for_each(Waker::wake);
    }
}

impl World {
    pub(super) fn new(random: Arc<dyn Random>) -> Self {
        Self {
            random,
            observer: None,
            latency: (Duration::from_millis(1), Duration::from_millis(2)),
            addresses: BTreeMap::new(),
            hosts: BTreeMap::new(),
            routes: BTreeMap::new(),
            connections: BTreeMap::new(),
            next_connection: 0,
            dials: BTreeMap::new(),
        }
    }

    pub(super) fn emit(&mut self, seen: &NetworkEvent<'_>) {
        if let Some(observer) = &mut self.observer {
            observer(seen);
        }
    }

    pub(super) fn route(&mut self, from: MemberId, to: MemberId) -> &mut Route {
        self.routes.entry((from, to)).or_default()
    }

    pub(super) fn known_routes(&self) -> Vec<(MemberId, MemberId)> {
        self.routes.keys().copied().collect()
    }

    /// Draws the arrival time of data that is sent now.
    pub(super) fn arrival(&mut self, from: MemberId, to: MemberId) -> Instant {
        let default_latency = self.latency;
        let route = self.route(from, to);
        let (least, most) = route.latency.unwrap_or(default_latency);
        let held_until = route.held_until;
        let spread = most.saturating_sub(least).as_micros() as u64;
        let drawn = Duration::from_micros(self.random.below(spread + 1));
        let at = Instant::now() + least + drawn;
        held_until.map_or(at, |held| held.max(at))
    }

    /// Starts a host at `address`, powering off any previous one. Returns the host's key and its boot counter.
    pub(super) fn start_host(&mut self, member: MemberId, address: &str) -> (Arc<str>, u64) {
        let key: Arc<str> = address.into();
        let boot = self.hosts.get(&key).map_or(0, |host| host.boot + 1);
        self.stop_host(&key, Condition::Off);
        let host = Host {
            member,
            boot,
            condition: Condition::Listening,
            backlog: VecDeque::new(),
            acceptor: None,
        };
        self.hosts.insert(key.clone(), host);
        self.addresses.insert(address.to_owned(), key.clone());
        // The new host resets the previous host's streams when it receives data on them.
        self.reset_stray_senders();
        (key, boot)
    }

    pub(super) fn stop_hosts(&mut self, member: MemberId, crashed: bool) {
        let of_member = self.hosts.iter().filter(|(_, host)| host.member == member);
        let keys: Vec<_> = of_member.map(|(key, _)| key.clone()).collect();
        let condition = if crashed {
            Condition::Crashed
        } else {
            Condition::Off
        };
        for key in keys {
            self.stop_host(&key, condition);
        }
    }

    fn stop_host(&mut self, key: &Arc<str>, condition: Condition) {
        let Some(host) = self.hosts.get_mut(key) else {
            return;
        };
        host.condition = condition;
        host.backlog.clear();
        for id in self.connections.keys().copied().collect::<Vec<_>>() {
            for side in 0..2 {
                let connection = self
                    .connections
                    .get_mut(&id)
                    .expect("nothing removes wires here");
                let end = &mut connection.ends[side];
                if end.host != *key || !end.is_open {
                    continue;
                }
                end.is_open = false;
                end.wake();
                if condition == Condition::Crashed {
                    self.reset_end(id, 1 - side);
                }
            }
        }
        self.connections
            .retain(|_, connection| connection.ends.iter().any(|end| end.is_open));
    }

    /// Sends a reset to one end, unless traffic from the other end is being dropped.
    fn reset_end(&mut self, id: u64, side: usize) {
        let Some(connection) = self.connections.get(&id) else {
            return;
        };
        let (from, to) = (
            connection.ends[1 - side].member,
            connection.ends[side].member,
        );
        let dead = connection.ends[1 - side].sent.dead;
        if dead || self.route(from, to).is_black_hole {
            return;
        }
        let at = self.arrival(from, to);
        let end = &mut self.connections.get_mut(&id).expect("seen above").ends[side];
        end.reset_at = Some(end.reset_at.map_or(at, |known| known.min(at)));
        end.wake();
    }

    pub(super) fn reset_between(&mut self, one: MemberId, other: MemberId) {
        let now = Instant::now();
        self.route(one, other).faults += 1;
        self.route(other, one).faults += 1;
        for connection in self.connections.values_mut() {
            let members = connection.ends.each_ref().map(|end| end.member);
            if members == [one, other] || members == [other, one] {
                connection.ends.iter_mut().for_each(|end| {
                    end.reset_at = Some(now);
                    end.wake();
                });
            }
        }
    }

    pub(super) fn streams_between(&self, one: MemberId, other: MemberId) -> usize {
        let is_between = |connection: &&Connection| {
            let members = connection.ends.each_ref().map(|end| end.member);
            let is_intact = connection
                .ends
                .iter()
                .all(|end| end.is_open && end.reset_at.is_none());
            is_intact && (members == [one, other] || members == [other, one])
        };
        self.connections.values().filter(is_between).count()
    }

    pub(super) fn hold(&mut self, from: MemberId, to: MemberId, time: Duration) {
        let until = Instant::now() + time;
        let route = self.route(from, to);
        route.held_until = Some(until);
        route.faults += 1;
        for end in self.ends_on(from, to) {
            end.sent.last_arrival = end.sent.last_arrival.map(|last| last.max(until));
            for chunk in &mut end.sent.queue {
                chunk.at = chunk.at.map(|at| at.max(until));
            }
        }
    }

    /// The sending ends of one direction.
    fn ends_on(&mut self, from: MemberId, to: MemberId) -> impl Iterator<Item = &mut End> {
        self.connections.values_mut().filter_map(move |connection| {
            let members = connection.ends.each_ref().map(|end| end.member);
            match members {
                [one, other] if (one, other) == (from, to) => Some(&mut connection.ends[0]),
                [one, other] if (other, one) == (from, to) => Some(&mut connection.ends[1]),
                _ => None,
            }
        })
    }

    pub(super) fn heal(&mut self, from: MemberId, to: MemberId) {
        let route = self.route(from, to);
        let was_hole = std::mem::take(&mut route.is_black_hole);
        (route.loss_per_million, route.held_until) = (0, None);
        if !was_hole {
            return;
        }
        for id in self.connections.keys().copied().collect::<Vec<_>>() {
            for side in 0..2 {
                self.retransmit(id, side, from, to);
            }
        }
        self.reset_stray_senders();
    }

    /// Retransmits the data that one end lost in a black hole.
    fn retransmit(&mut self, id: u64, side: usize, from: MemberId, to: MemberId) {
        let ends = &self.connections[&id].ends;
        let is_on_route = (ends[side].member, ends[1 - side].member) == (from, to);
        if !is_on_route || ends[side].sent.queue.iter().all(|chunk| chunk.at.is_some()) {
            return;
        }
        let dead = self.random.below(STAYS_DEAD_ONE_IN) == 0;
        let pause = Duration::from_millis(self.random.below(RETRANSMIT_MS));
        let at = self.arrival(from, to) + pause;
        let connection = self.connections.get_mut(&id).expect("seen above");
        let pipe = &mut connection.ends[side].sent;
        if dead {
            pipe.dead = true;
            return;
        }
        let at = pipe.last_arrival.map_or(at, |last| last.max(at));
        pipe.last_arrival = Some(at);
        for chunk in &mut pipe.queue {
            chunk.at = chunk.at.or(Some(at));
        }
        connection.ends[1 - side].wake();
    }

    /// Resets ends that have sent data to a closed end whose machine is still on.
    fn reset_stray_senders(&mut self) {
        for id in self.connections.keys().copied().collect::<Vec<_>>() {
            (0..2).for_each(|side| self.reset_if_stray(id, side));
        }
    }

    fn reset_if_stray(&mut self, id: u64, side: usize) {
        let ends = &self.connections[&id].ends;
        let (sender, receiver) = (&ends[side], &ends[1 - side]);
        let host = self.hosts.get(&receiver.host);
        let receiver_is_on = host.is_some_and(|host| host.condition != Condition::Off);
        let stray = !receiver.is_open && !sender.sent.queue.is_empty() && receiver_is_on;
        let (from, to, dead) = (sender.member, receiver.member, sender.sent.dead);
        if stray && !dead && !self.route(from, to).is_black_hole {
            self.reset_end(id, side);
        }
    }

    /// Sends bytes. Empty `bytes` mark the end of the stream.
    pub(super) fn send(&mut self, id: u64, side: usize, bytes: bytes::Bytes) {
        let ends = &self.connections[&id].ends;
        let (from, to) = (ends[side].member, ends[1 - side].member);
        let at = self.arrival(from, to);
        let route = self.route(from, to);
        let (lost, loss_per_million) = (route.is_black_hole, u64::from(route.loss_per_million));
        let connection = self.connections.get_mut(&id).expect("seen above");
        let pipe = &mut connection.ends[side].sent;
        let at = pipe.last_arrival.map_or(at, |last| last.max(at));
        // Data that follows a lost chunk cannot be delivered either.
        let lost = lost || pipe.dead || pipe.queue.iter().any(|chunk| chunk.at.is_none());
        pipe.bytes += bytes.len();
        if !lost {
            pipe.last_arrival = Some(at);
        }
        let at = (!lost).then_some(at);
        pipe.queue.push_back(Chunk { at, bytes });
        connection.ends[1 - side].wake();
        self.reset_if_stray(id, side);
        if loss_per_million > 0 && self.random.below(1_000_000) < loss_per_million {
            self.connections.get_mut(&id).expect("seen above").ends[side].reset_at =
                Some(Instant::now());
            self.reset_end(id, 1 - side);
        }
    }

    /// Closes one end of a stream after its process has dropped it.
    pub(super) fn release(&mut self, id: u64, side: usize) {
        let Some(connection) = self.connections.get_mut(&id) else {
            return;
        };
        if !connection.ends[side].is_open {
            return;
        }
        connection.ends[side].is_open = false;
        if !connection.ends[1 - side].is_open {
            self.connections.remove(&id);
            return;
        }
        let unread = connection.ends[1 - side].sent.bytes > 0;
        if unread {
            // TCP also sends a reset if a socket is closed with unread data.
            self.reset_end(id, 1 - side);
        } else {
            self.send(id, side, bytes::Bytes::new());
        }
    }

    /// Opens a stream and adds it to the backlog of `to`. Returns `None` if the backlog is full.
    pub(super) fn open(&mut self, from: &Arc<str>, to: &Arc<str>) -> Option<u64> {
        let (from_member, to_member) = (self.hosts[from].member, self.hosts[to].member);
        let host = self.hosts.get_mut(to).expect("looked up");
        if host.backlog.len() >= BACKLOG {
            return None;
        }
        let id = self.next_connection;
        self.next_connection += 1;
        host.backlog.push_back(id);
        host.acceptor.take().into_iter().for_each(Waker::wake);
        let ends = [
            End::new(from_member, from.clone()),
            End::new(to_member, to.clone()),
        ];
        self.connections.insert(id, Connection { ends });
        let (from, to, stream) = (from_member, to_member, id);
        self.emit(&NetworkEvent::Opened { from, to, stream });
        Some(id)
    }
}
