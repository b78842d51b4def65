//! Accepts, dials and closes a member's connections. There is one per peer and [`ConnectionClass`].
//!
//! A *class* is a kind of data with its own connection, so that it cannot delay the others: `Raft` for consensus, `Calls` for the
//! store's other requests, `Snapshot`, and `Traffic` for the application's channels. A channel uses a `Calls` or `Traffic`
//! connection. It carries data once both members have opened it.
//!
//! Each peer has a task that dials it, the *dialler* (`dial.rs`). A caller that needs a connection calls `Peer::want`, and waits
//! on `Peer::changed`. The dialler keeps trying while the guard from `want` lives. Members that are registered in the replicated
//! state always get a `Raft` and a `Calls` connection. Any other peer is forgotten when it has no connection and nobody holds it.
//!
//! The hello is sent again when it changes. Channels from runs below the peer's floor are closed, and their unread frames are
//! dropped.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout, timeout_at};

use super::channel::{Channel, ChannelError, Channels, Dropped};
use super::connection::{Connection, ConnectionEvents, NotSent};
use super::frame::Control;
use super::messages::{ConnectionClass, Reply, Request};
use super::peer::{Peer, PeerGuard, ToDial};
use super::{AddressBook, Hello, Link, LinkError, Refused, Serve, encoding};
use crate::clock::Clock;
use crate::config::Parts;
use crate::ids::{Incarnation, MemberId};
use crate::limits::{AWAITING_HELLO, AWAITING_HELLO_PER_MEMBER};
use crate::notifier::Notifier;
use crate::transport::{BoxFuture, Connected};

/// A member opens the channel with this name to say that it knows [`ConnectionClass::Traffic`]. Nothing is sent on it.
const TRAFFIC_OFFER: &str = "raft-store/traffic";

pub(super) fn start(parts: &Parts, serve: Arc<dyn Serve>, book: AddressBook) -> Arc<dyn Link> {
    let shared = Arc::new(Shared {
        me: serve.hello().member,
        parts: parts.clone(),
        started: Instant::now(),
        serve,
        book,
        peers: Mutex::default(),
        pending_hellos: Mutex::default(),
        closed: AtomicBool::new(false),
        closing: Notifier::default(),
        dropped: Dropped::default(),
        traffic_runtime: OnceLock::new(),
    });
    parts
        .tasks
        .spawn(shared.clone().until_closed(shared.clone().accept()));
    parts
        .tasks
        .spawn(shared.clone().until_closed(shared.clone().follow_book()));
    Arc::new(Manager(shared))
}

/// Closes all connections when dropped.
struct Manager(Arc<Shared>);

impl Drop for Manager {
    fn drop(&mut self) {
        self.0.close();
    }
}

pub(super) struct Shared {
    pub(super) me: MemberId,
    pub(super) parts: Parts,
    pub(super) started: Instant,
    /// Provides this member's hello, admits peers and handles their requests.
    pub(super) serve: Arc<dyn Serve>,
    pub(super) book: AddressBook,
    peers: Mutex<BTreeMap<MemberId, Arc<Peer>>>,
    /// Number of connections awaiting a hello, per member.
    pending_hellos: Mutex<BTreeMap<MemberId, usize>>,
    closed: AtomicBool,
    closing: Notifier,
    /// Counts the channel frames that were dropped because the run that sent them was over.
    dropped: Dropped,
    /// The application's runtime, which runs the connections of [`ConnectionClass::Traffic`]. The first traffic channel sets it.
    pub(super) traffic_runtime: OnceLock<Handle>,
}

impl Shared {
    pub(super) fn clock(&self) -> &dyn Clock {
        &*self.parts.clock
    }

    pub(super) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    async fn until_closed(self: Arc<Self>, task: impl Future<Output = ()>) {
        tokio::select! {
            biased;
            () = self.closing.wait(|| self.is_closed().then_some(())) => {}
            () = task => {}
        }
    }

    /// Finds or creates a peer, which is kept while the guard lives.
    pub(super) fn hold(self: &Arc<Self>, id: MemberId) -> (Arc<Peer>, PeerGuard) {
        let mut peers = self.peers.lock();
        let peer = self.peer(&mut peers, id);
        let guard = peer.hold();
        (peer, guard)
    }

    /// Finds a peer in the locked map, or adds it and starts its dialler.
    fn peer(
        self: &Arc<Self>,
        peers: &mut BTreeMap<MemberId, Arc<Peer>>,
        id: MemberId,
    ) -> Arc<Peer> {
        if let Some(peer) = peers.get(&id) {
            return peer.clone();
        }
        let peer = Peer::new(id);
        peers.insert(id, peer.clone());
        if id != self.me {
            let dialler = self.clone().dial_for(peer.clone());
            self.parts.tasks.spawn(self.clone().until_closed(dialler));
        }
        peer
    }

    /// Removes a peer if it is still unused, and returns whether it did. The check is made under the lock that `hold` takes, so
    /// that nobody can start to use the peer in between.
    pub(super) fn forget(&self, peer: &Peer) -> bool {
        let mut peers = self.peers.lock();
        let is_unused = peer.to_dial(self.stays_connected(peer.id)) == ToDial::Forget;
        if is_unused {
            peers.remove(&peer.id);
        }
        is_unused
    }

    /// Whether connections to `member` are kept open even while unused.
    pub(super) fn stays_connected(&self, member: MemberId) -> bool {
        member != self.me && self.book.has_row(member)
    }

    fn all_peers(&self) -> Vec<Arc<Peer>> {
        self.peers.lock().values().cloned().collect()
    }

    /// Connects to every registered member: those whose row of the replicated state is in the address book.
    async fn follow_book(self: Arc<Self>) {
        let mut seen = 0;
        loop {
            seen = self.book.changed(seen).await;
            let mut members: BTreeSet<_> = self.book.members();
            members.remove(&self.me);
            {
                let mut peers = self.peers.lock();
                members
                    .iter()
                    .for_each(|id| drop(self.peer(&mut peers, *id)));
            }
            self.all_peers()
                .iter()
                .for_each(|peer| peer.wake_dialler.notify_one());
        }
    }

    async fn accept(self: Arc<Self>) {
        loop {
            match self.parts.transport.accept().await {
                Ok(connected) => self.spawn_handshake(connected),
                Err(error) => {
                    // Peers that are connected stay so, and this member still dials.
                    tracing::error!(%error, "the cluster port has stopped accepting connections");
                    return;
                }
            }
        }
    }

    fn spawn_handshake(self: &Arc<Self>, connected: Connected) {
        let Some(pending) = PendingHello::enter(self, connected.member) else {
            return;
        };
        let shared = self.clone();
        let task = async move {
            let (peer, address) = (connected.member, connected.address.clone());
            if let Err(error) = shared.receive(connected).await {
                tracing::debug!(%peer, address, %error, "no connection");
            }
            drop(pending);
        };
        self.parts.tasks.spawn(self.clone().until_closed(task));
    }

    fn close(&self) {
        self.closed.store(true, Ordering::Release);
        self.closing.notify_all();
        for peer in self.all_peers() {
            peer.connections()
                .iter()
                .for_each(|connection| connection.close());
            peer.changed.notify_all();
        }
    }

    /// Returns the connection of `class`, dialling if there is none.
    async fn connection(
        self: &Arc<Self>,
        to: MemberId,
        class: ConnectionClass,
    ) -> Result<Arc<Connection>, LinkError> {
        if to == self.me {
            return Err(LinkError::Unreachable);
        }
        let known = self.peers.lock().get(&to).cloned();
        if let Some(connection) = known.and_then(|peer| peer.live(class)) {
            return Ok(connection);
        }
        let (peer, _guard) = self.hold(to);
        // A caller is waiting, so the dial is urgent (`true`) and skips the backoff. `dial` is the number of the attempt that is
        // in progress or comes next. The caller gets an error if that attempt or a later one fails, but not for earlier ones.
        let (_wanted, dial) = peer.want(class, true);
        let outcome = || match (self.is_closed(), peer.live(class)) {
            (true, _) => Some(Err(LinkError::Unreachable)),
            (false, Some(connection)) => Some(Ok(connection)),
            (false, None) => peer.dial_error(dial).map(Err),
        };
        peer.changed.wait(outcome).await
    }

    /// Sends a request, connecting first if necessary, and waits for the reply until `deadline`.
    async fn ask(
        self: &Arc<Self>,
        to: MemberId,
        request: &Request,
        deadline: Instant,
    ) -> Result<Reply, LinkError> {
        let mut may_retry = true;
        let (connection, reply) = loop {
            let sending = async {
                let connection = self.connection(to, request.class()).await?;
                let sent = connection.ask(request).await;
                Ok::<_, LinkError>((connection, sent))
            };
            let sending = timeout_at(deadline, sending).await;
            match sending.map_err(|_| LinkError::Unreachable)?? {
                (connection, Ok(reply)) => break (connection, reply),
                // The connection closed before the request was sent. Retry once with a new one.
                (_, Err(NotSent::Ended)) if may_retry => may_retry = false,
                (_, Err(why)) => return Err(why.into()),
            }
        };
        match timeout_at(deadline, reply).await {
            Ok(Ok(reply)) => Ok(reply),
            _ => Err(match connection.refused().and_then(encoding::reason) {
                Some(reason) => LinkError::Refused(reason),
                None => LinkError::NoReply,
            }),
        }
    }

    /// Dials an address without knowing which member is there, and returns that member's hello. The transport authenticates the
    /// member. If it has no `Raft` connection yet, the new stream becomes that connection.
    async fn greet_address(self: &Arc<Self>, address: &str) -> Result<Hello, LinkError> {
        let connected = self.parts.transport.connect(address).await;
        let Connected { stream, member, .. } = connected.map_err(|error| {
            tracing::debug!(address, %error, "nobody answers");
            refusal_of(&error).map_or(LinkError::Unreachable, LinkError::Refused)
        })?;
        if member == self.me {
            return Err(LinkError::Unreachable);
        }
        let (peer, _guard) = self.hold(member);
        if peer.live(ConnectionClass::Raft).is_none() {
            let result = self.introduce(&peer, ConnectionClass::Raft, stream).await;
            // `introduce` exchanges the hellos, and notes that ours is unanswered. That note decides which connection is kept if
            // both members dial at once (`Crossed`). This dial is not the dialler's, so the note must be cleared here.
            peer.clear_hello_sent();
            match result {
                Ok(hello) => return Ok(hello),
                Err(super::handshake::Failed::Crossed) => {}
                Err(failed) => return Err(failed.into()),
            }
        }
        // The peer was already connected, or its own dial is kept instead of this one. Use the hello of that connection.
        Ok(peer.changed.wait(|| peer.hello()).await)
    }
}

/// Maps an error of [`crate::transport::Transport::connect`] to a refusal by the peer, if it is one.
fn refusal_of(error: &io::Error) -> Option<Refused> {
    match error.kind() {
        // An OS error is not a refusal by the peer.
        _ if error.raw_os_error().is_some() => None,
        // The transport uses these two kinds for failed authentication and for a temporary refusal.
        io::ErrorKind::PermissionDenied => Some(Refused::Certificate),
        io::ErrorKind::WouldBlock => Some(Refused::Busy),
        _ => None,
    }
}

impl ConnectionEvents for Shared {
    fn hello_again(&self, connection: &Connection, hello: Hello) -> Result<(), u8> {
        self.serve
            .check_hello(&hello)
            .map_err(encoding::reason_byte)?;
        self.book.note_hello(connection.peer, &hello.addresses);
        if let Some(peer) = self.peers.lock().get(&connection.peer) {
            peer.renew(connection, hello);
        }
        Ok(())
    }

    /// Raises a peer's floor to `announced`, closes the channels of its older runs, and returns the floor, which never falls.
    fn floor(&self, peer: MemberId, announced: Incarnation) -> Incarnation {
        let peer = self.peers.lock().get(&peer).cloned();
        let Some(peer) = peer else { return announced };
        let floor = peer.raise_floor(announced);
        for connection in peer.connections() {
            self.dropped.add(connection.channels.raise_floor(floor));
        }
        floor
    }

    fn dropped(&self, frames: u64) {
        self.dropped.add(frames);
    }

    fn ended(&self, connection: &Arc<Connection>) {
        let peer = self.peers.lock().get(&connection.peer).cloned();
        peer.into_iter().for_each(|peer| peer.ended(connection));
    }
}

impl Shared {
    /// Waits for a connection of this class, however many dials that takes.
    async fn await_connection(
        self: &Arc<Self>,
        to: MemberId,
        class: ConnectionClass,
    ) -> Result<Arc<Connection>, ChannelError> {
        let (peer, _guard) = self.hold(to);
        let (_wanted, _) = peer.want(class, true);
        let live = || {
            if self.is_closed() {
                Some(None)
            } else {
                peer.live(class).map(Some)
            }
        };
        let connection = peer.changed.wait(live).await;
        connection.ok_or(ChannelError::Unreachable)
    }

    /// Opens a channel on [`ConnectionClass::Traffic`]. `own` is this process's incarnation.
    ///
    /// Both members first open `TRAFFIC_OFFER` and `name` on `Calls`, because Eider 0.6.0 expects both. They then drop
    /// these two channels and open `name` again on `Traffic`.
    async fn open_for_traffic(
        self: &Arc<Self>,
        name: &str,
        to: MemberId,
        own: Incarnation,
    ) -> Result<Channel, ChannelError> {
        let calls = self.await_connection(to, ConnectionClass::Calls).await?;
        let _offer = Channels::open(&calls, TRAFFIC_OFFER, own)?;
        let channel = Channels::open(&calls, name, own)?;
        if !channel.opened_by_peer().await {
            return Err(ChannelError::Unreachable);
        }
        // If the `calls` connection closes, the peer restarts this negotiation on a new one, so this member must too.
        let traffic = tokio::select! {
            biased;
            () = calls.ended() => return Err(ChannelError::Unreachable),
            traffic = self.await_connection(to, ConnectionClass::Traffic) => traffic?,
        };
        Channels::open(&traffic, name, own)
    }
}

impl Link for Manager {
    fn call(
        &self,
        to: MemberId,
        request: Request,
        limit: Duration,
    ) -> BoxFuture<'_, Result<Reply, LinkError>> {
        let deadline = Instant::now() + self.0.clock().wait(limit);
        Box::pin(async move { self.0.ask(to, &request, deadline).await })
    }

    fn peers(&self) -> Vec<Hello> {
        self.0
            .all_peers()
            .iter()
            .filter_map(|peer| peer.hello())
            .collect()
    }

    fn connected(&self, to: MemberId) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let (peer, _guard) = self.0.hold(to);
            // Not urgent (`false`): the dials keep their backoff.
            let (_wanted, _) = peer.want(ConnectionClass::Raft, false);
            peer.changed
                .wait(|| peer.live(ConnectionClass::Raft).map(drop))
                .await;
        })
    }

    fn greet<'a>(
        &'a self,
        address: &'a str,
        limit: Duration,
    ) -> BoxFuture<'a, Result<Hello, LinkError>> {
        Box::pin(async move {
            let greet_address = timeout(self.0.clock().wait(limit), self.0.greet_address(address));
            greet_address.await.unwrap_or(Err(LinkError::Unreachable))
        })
    }

    fn renew(&self) {
        let hello = self.0.serve.hello();
        for peer in self.0.all_peers() {
            // Whether the peer is admitted may have changed too, so check its last hello again.
            let verdict = peer.hello().map(|theirs| self.0.serve.check_hello(&theirs));
            for connection in peer.connections() {
                match verdict {
                    Some(Err(reason)) => connection.refuse(encoding::reason_byte(reason)),
                    _ => connection.send_control(&Control::Hello(connection.class, hello.clone())),
                }
            }
        }
    }

    fn channel<'a>(
        &'a self,
        name: &'a str,
        peer: MemberId,
        own: Incarnation,
    ) -> BoxFuture<'a, Result<Channel, ChannelError>> {
        Box::pin(async move {
            let calls = self
                .0
                .await_connection(peer, ConnectionClass::Calls)
                .await?;
            Channels::open(&calls, name, own)
        })
    }

    fn traffic_channel<'a>(
        &'a self,
        (name, runtime): (&'a str, &Handle),
        peer: MemberId,
        own: Incarnation,
    ) -> BoxFuture<'a, Result<Channel, ChannelError>> {
        self.0.traffic_runtime.get_or_init(|| runtime.clone());
        Box::pin(self.0.open_for_traffic(name, peer, own))
    }

    fn runs_over(&self, floors: &BTreeMap<MemberId, Incarnation>) {
        for (member, floor) in floors.iter().filter(|(id, _)| **id != self.0.me) {
            // `floor` ignores unknown peers, so create the peer's state first.
            let (_peer, _guard) = self.0.hold(*member);
            self.0.floor(*member, *floor);
        }
    }

    fn dropped_frames(&self) -> u64 {
        self.0.dropped.get()
    }

    fn close(&self) {
        self.0.close();
    }
}

/// Counts an accepted connection while it awaits its hello. The transport has already authenticated the peer, so there can be a
/// limit per member, which keeps one member from using up the total and locking the others out.
struct PendingHello {
    shared: Arc<Shared>,
    member: MemberId,
}

impl PendingHello {
    /// Returns `None` if too many connections are awaiting their hello.
    fn enter(shared: &Arc<Shared>, member: MemberId) -> Option<Self> {
        let mut pending_hellos = shared.pending_hellos.lock();
        let of_member = pending_hellos.get(&member).copied().unwrap_or(0);
        if of_member >= AWAITING_HELLO_PER_MEMBER
            || pending_hellos.values().sum::<usize>() >= AWAITING_HELLO
        {
            return None;
        }
        pending_hellos.insert(member, of_member + 1);
        drop(pending_hellos);
        let shared = shared.clone();
        Some(Self { shared, member })
    }
}

impl Drop for PendingHello {
    fn drop(&mut self) {
        let mut pending_hellos = self.shared.pending_hellos.lock();
        if let Some(count) = pending_hellos.get_mut(&self.member) {
            *count -= 1;
            if *count == 0 {
                pending_hellos.remove(&self.member);
            }
        }
    }
}
