//! Per-peer connection state: at most one connection of each class, and the attempts to dial them.
//!
//! Each connection starts with a hello, whose random nonce identifies the peer's run. Dials are *crossed* if both sides dial at
//! once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::connection::Connection;
use super::frame::CROSSED;
use super::messages::ConnectionClass;
use super::{Hello, LinkError, Refused, encoding};
use crate::ids::{BootNonce, Incarnation, MemberId};
use crate::log_throttle::LogThrottle;
use crate::notifier::Notifier;

/// A dial whose hello is unanswered for this long yields to the peer's dial.
const CROSSED_DIAL_TIMEOUT: Duration = Duration::from_secs(1);
/// A duplicate run that is silent for this long is considered dead, and the other run is admitted.
const DUPLICATE_RUN_TIMEOUT: Duration = Duration::from_secs(5);

const CLASSES: [ConnectionClass; 4] = [
    ConnectionClass::Raft,
    ConnectionClass::Calls,
    ConnectionClass::Snapshot,
    ConnectionClass::Traffic,
];

/// The state of one peer: its connections, the attempts to connect to it, and its known runs.
pub(super) struct Peer {
    pub(super) id: MemberId,
    state: Mutex<State>,
    /// Notified when a connection, dial or hello changes.
    pub(super) changed: Notifier,
    /// Wakes the dialler, which is the only waiter.
    pub(super) wake_dialler: Notify,
    /// Rate limit for logging refusals.
    pub(super) refusal_log: LogThrottle,
}

#[derive(Default)]
struct State {
    /// The hello of the connected run.
    hello: Option<Hello>,
    connections: [Option<Arc<Connection>>; CLASSES.len()],
    /// The number of [`Wanted`] guards of each class.
    wanted: [usize; CLASSES.len()],
    /// Each [`PeerGuard`] keeps this entry from being removed and recreated.
    guard_count: usize,
    /// A caller is waiting, so the next dial skips the backoff.
    urgent: bool,
    /// Class and send time of our unanswered hello.
    hello_sent: Option<(ConnectionClass, Duration)>,
    dials: Dials,
    /// After two live runs with this id were detected (a copied disk): when each last sent a hello. Otherwise empty.
    duplicate_runs: BTreeMap<BootNonce, Duration>,
    /// The peer's oldest incarnation that may still be alive.
    floor: Option<Incarnation>,
}

/// Connection attempts, numbered consecutively.
#[derive(Default)]
struct Dials {
    started_count: u64,
    in_progress: bool,
    /// The number of the last dial that failed, or 0 if none has. Dials are numbered from 1.
    last_failed: u64,
    last_error: Option<LinkError>,
}

/// Keeps the connection of one class dialled until it is dropped.
pub(super) struct Wanted {
    peer: Arc<Peer>,
    class: ConnectionClass,
}

impl Drop for Wanted {
    fn drop(&mut self) {
        self.peer.state.lock().wanted[self.class as usize] -= 1;
    }
}

/// Keeps the peer's state from being removed.
pub(super) struct PeerGuard(Arc<Peer>);

impl Drop for PeerGuard {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.guard_count -= 1;
        if state.connections.iter().all(Option::is_none) {
            self.0.wake_dialler.notify_one();
        }
    }
}

/// The next action of a peer's dialling task.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ToDial {
    Nothing,
    Connection {
        class: ConnectionClass,
        urgent: bool,
    },
    /// The peer is no longer needed, and its state can be removed.
    Forget,
}

/// Whether the run that sent a hello is the only one with its member id.
pub(super) enum Runs {
    /// No other run is known.
    One,
    /// Connections of another run, which may be gone. The caller pings them to find out.
    Other(Vec<Arc<Connection>>),
    /// Two live runs were detected, and another one has sent a hello recently.
    Two,
}

impl Peer {
    pub(super) fn new(id: MemberId) -> Arc<Self> {
        Arc::new(Self {
            id,
            state: Mutex::default(),
            changed: Notifier::default(),
            wake_dialler: Notify::new(),
            refusal_log: LogThrottle::default(),
        })
    }

    pub(super) fn live(&self, class: ConnectionClass) -> Option<Arc<Connection>> {
        self.state.lock().live(class)
    }

    /// The hello of the run that is connected.
    pub(super) fn hello(&self) -> Option<Hello> {
        let state = self.state.lock();
        let open = CLASSES.iter().any(|class| state.live(*class).is_some());
        state.hello.clone().filter(|_| open)
    }

    pub(super) fn connections(&self) -> Vec<Arc<Connection>> {
        let state = self.state.lock();
        state.connections.iter().flatten().cloned().collect()
    }

    pub(super) fn hold(self: &Arc<Self>) -> PeerGuard {
        self.state.lock().guard_count += 1;
        PeerGuard(self.clone())
    }

    /// Requests a connection, without backoff if `urgent`. Also returns the dial number for [`Peer::dial_error`].
    pub(super) fn want(self: &Arc<Self>, class: ConnectionClass, urgent: bool) -> (Wanted, u64) {
        let mut state = self.state.lock();
        state.wanted[class as usize] += 1;
        let missing = state.live(class).is_none();
        state.urgent |= urgent && missing;
        // The dial in progress, or else the next one.
        let number = state.dials.started_count + u64::from(!state.dials.in_progress);
        drop(state);
        if missing {
            self.wake_dialler.notify_one();
        }
        let peer = self.clone();
        (Wanted { peer, class }, number)
    }

    /// Why the dial with this number, or a later one, failed.
    pub(super) fn dial_error(&self, number: u64) -> Option<LinkError> {
        let state = self.state.lock();
        (state.dials.last_failed >= number).then(|| {
            state
                .dials
                .last_error
                .clone()
                .unwrap_or(LinkError::Unreachable)
        })
    }

    /// Decides what the dialling task does next. With `keep_connected`, the `Raft` and `Calls` connections are dialled even if
    /// no caller wants them.
    pub(super) fn to_dial(&self, keep_connected: bool) -> ToDial {
        let state = self.state.lock();
        let needs_dial = |class: &&ConnectionClass| {
            let always =
                keep_connected && matches!(class, ConnectionClass::Raft | ConnectionClass::Calls);
            (always || state.wanted[**class as usize] > 0) && state.live(**class).is_none()
        };
        if let Some(class) = CLASSES.iter().find(needs_dial) {
            let (class, urgent) = (*class, state.urgent);
            return ToDial::Connection { class, urgent };
        }
        let needed = keep_connected
            || state.guard_count > 0
            || state.wanted.iter().any(|count| *count > 0)
            || state.connections.iter().any(Option::is_some)
            || !state.duplicate_runs.is_empty();
        if needed {
            ToDial::Nothing
        } else {
            ToDial::Forget
        }
    }

    pub(super) fn dial_begins(&self) {
        let mut state = self.state.lock();
        state.dials.started_count += 1;
        state.dials.in_progress = true;
        state.urgent = false;
    }

    pub(super) fn dial_ended(&self, error: Option<LinkError>) {
        let mut state = self.state.lock();
        state.dials.in_progress = false;
        state.hello_sent = None;
        if error.is_some() {
            state.dials.last_failed = state.dials.started_count;
            state.dials.last_error = error;
        }
        drop(state);
        self.changed.notify_all();
    }

    /// Records that our hello is being sent to the peer.
    pub(super) fn note_hello_sent(&self, class: ConnectionClass, now: Duration) {
        self.state.lock().hello_sent = Some((class, now));
    }

    /// Records that the handshake has succeeded or failed.
    pub(super) fn clear_hello_sent(&self) {
        self.state.lock().hello_sent = None;
    }

    /// Installs a connection, and closes the previous one of its class and those of other runs. For an accepted connection,
    /// `accepted_by` is this member's id and the current time.
    ///
    /// Refuses an accepted connection with the reason code `CROSSED` if this member has the lower id and its own dial is pending.
    /// Otherwise each side would keep a different connection.
    pub(super) fn install(
        &self,
        connection: &Arc<Connection>,
        hello: Hello,
        accepted_by: Option<(MemberId, Duration)>,
    ) -> Result<(), u8> {
        let mut state = self.state.lock();
        if let (Some((me, now)), Some((class, at))) = (accepted_by, state.hello_sent)
            && me < self.id
            && class == connection.class
            && now.saturating_sub(at) < CROSSED_DIAL_TIMEOUT
        {
            return Err(CROSSED);
        }
        let class = connection.class as usize;
        let mut replaced: Vec<_> = state.connections[class]
            .replace(connection.clone())
            .into_iter()
            .collect();
        for other in &mut state.connections {
            if other
                .as_ref()
                .is_some_and(|existing| existing.nonce != connection.nonce)
            {
                replaced.extend(other.take());
            }
        }
        state.hello = Some(hello);
        drop(state);
        replaced.iter().for_each(|existing| existing.close());
        self.changed.notify_all();
        Ok(())
    }

    /// Stores a repeated hello, unless `connection` has been replaced, for example by that of another run.
    pub(super) fn renew(&self, connection: &Connection, hello: Hello) {
        let mut state = self.state.lock();
        let slot = state.connections[connection.class as usize].as_ref();
        if !slot.is_some_and(|existing| std::ptr::eq(&**existing, connection)) {
            return;
        }
        state.hello = Some(hello);
        drop(state);
        self.changed.notify_all();
    }

    /// Removes a closed connection, and wakes the dialling task.
    pub(super) fn ended(&self, connection: &Arc<Connection>) {
        let mut state = self.state.lock();
        let slot = &mut state.connections[connection.class as usize];
        if slot
            .as_ref()
            .is_some_and(|existing| Arc::ptr_eq(existing, connection))
        {
            *slot = None;
        }
        if state.connections.iter().all(Option::is_none) {
            state.hello = None;
        }
        let traffic = state.live(ConnectionClass::Traffic);
        drop(state);
        // A busy application can be silent for long, so the calls' connection decides whether the peer is still there.
        if let Some(traffic) = traffic.filter(|_| connection.class == ConnectionClass::Calls) {
            traffic.close();
        }
        self.changed.notify_all();
        self.wake_dialler.notify_one();
    }

    /// Checks for other runs when the run `nonce` sends a hello.
    pub(super) fn check_runs(&self, nonce: BootNonce, now: Duration) -> Runs {
        let mut state = self.state.lock();
        state
            .duplicate_runs
            .retain(|_, at| now.saturating_sub(*at) < DUPLICATE_RUN_TIMEOUT);
        if !state.duplicate_runs.is_empty() {
            state.duplicate_runs.insert(nonce, now);
            if state.duplicate_runs.len() > 1 {
                return Runs::Two;
            }
            state.duplicate_runs.clear();
        }
        let connections = state.connections.iter().flatten();
        let others: Vec<_> = connections
            .filter(|existing| existing.nonce != nonce && !existing.has_ended())
            .cloned()
            .collect();
        if others.is_empty() {
            Runs::One
        } else {
            Runs::Other(others)
        }
    }

    /// Refuses both runs, because both are alive.
    pub(super) fn refuse_both_runs(&self, first: BootNonce, second: BootNonce, now: Duration) {
        let mut state = self.state.lock();
        state.duplicate_runs.extend([(first, now), (second, now)]);
        let all: Vec<_> = state
            .connections
            .iter_mut()
            .filter_map(Option::take)
            .collect();
        state.hello = None;
        drop(state);
        let reason = encoding::reason_byte(Refused::TwoRuns);
        all.iter().for_each(|connection| connection.refuse(reason));
        self.changed.notify_all();
    }

    /// Marks the runs before `floor` as over. Returns the resulting floor, which never decreases.
    pub(super) fn raise_floor(&self, floor: Incarnation) -> Incarnation {
        let mut state = self.state.lock();
        let known = state.floor.max(Some(floor));
        state.floor = known;
        known.unwrap_or(floor)
    }
}

impl State {
    fn live(&self, class: ConnectionClass) -> Option<Arc<Connection>> {
        let connection = self.connections[class as usize].as_ref();
        connection.filter(|existing| !existing.has_ended()).cloned()
    }
}
