//! Routes an authenticated client to its account's home. If that is another member, the stream is forwarded over a wire.
//!
//! The client's socket always stays on the member that accepted it, which *relays* its bytes to and from the home. The wire
//! starts with the stream's state, from which the home rebuilds the authenticated stream. It also has the revision of the view.
//! The receiver waits until it has seen that revision, so that it does not route by an older view.
//!
//! When the slot moves, the old home *gives the stream back* to the member that has the socket, which forwards it to the new
//! home. That keeps a stream from passing through a chain of members.
//!
//! If the home fails, the member that has the socket rebuilds the stream's state from what it has kept, and forwards that to the
//! next home in the same way. The stream then *follows* its session, and the client stays connected.

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes};
use eider_base::byte_stream::Interrupted;
use eider_base::slots::{NOBODY, Run, Slot, View};
use eider_c2s::bind;
use eider_cluster::{Link, RelayEnd, WireEnd};
use eider_core::peers::{BindingGuard, messages};
use eider_core::sessions::control::StreamForwarder;
use eider_net::stream::client_stream::ClientStream;
use eider_net::stream::{Authenticated, Home, Transport, handover_after_failure, split_handover};
use eider_xmpp::jid::BareJid;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::{Member, record, requests, shedding};

/// Wire kind (the first byte of a wire): the stream of an authenticated client. It is followed by the slot table revision that
/// names the receiver as the home, and by the stream's state.
pub(super) const CLIENT: u8 = b'C';
/// How long a forwarded client waits for a new home to become ready.
const HOME_READY_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a stream whose session has moved waits for the next home, and how long it then has for reaching that session.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(15);
/// While the database is unavailable, those waits last up to this much longer.
const OUTAGE_TIME_MAX: Duration = Duration::from_secs(300);
/// A database that has not answered for this long counts as unavailable. A stopping member asks it every three seconds.
const OUTAGE_SILENCE: Duration = Duration::from_secs(5);
const OUTAGE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often a waiting client checks for a link to its home. Thousands wait in a failover, and a new view wakes them anyway.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// An account that returns within this time after a redirect is not redirected again: it may be unable to reach its home.
const REDIRECT_COOLDOWN: Duration = Duration::from_secs(600);
/// The number of redirected accounts that are remembered. At this limit, no more clients are redirected.
const REDIRECTED_MAX: usize = 100_000;

/// The accounts that were recently redirected to their homes.
#[derive(Default)]
pub(super) struct Redirects(Mutex<HashMap<BareJid, Instant>>);

impl Redirects {
    /// Whether a client of this account may be redirected now. If so, records the redirect.
    fn try_redirect(&self, account: &BareJid) -> bool {
        let (mut redirected_at, now) = (self.0.lock(), Instant::now());
        if redirected_at.len() >= REDIRECTED_MAX {
            redirected_at.retain(|_, at| now < *at + REDIRECT_COOLDOWN);
        }
        let is_new = redirected_at
            .get(account)
            .is_none_or(|at| now >= *at + REDIRECT_COOLDOWN);
        let is_allowed = is_new && redirected_at.len() < REDIRECTED_MAX;
        if is_allowed {
            redirected_at.insert(account.clone(), now);
        }
        is_allowed
    }
}

type Session = Pin<Box<dyn Future<Output = ()> + Send>>;

/// What this member does with a client: serve it, relay it to another member, or disconnect it.
enum ClientHandling {
    Session(Session),
    Relay {
        client: Transport,
        home: WireEnd,
        /// The slot table revision from which a full member may close the connection.
        shed_from: u64,
        sent: Sent,
    },
    Disconnect,
}

/// The data that was sent to the home of a relayed stream. If that home fails, the next one needs it.
struct Sent {
    home: Run,
    slot: Slot,
    state: Box<[u8]>,
}

enum HomeRoute {
    Here(BindingGuard),
    Other(Arc<Link>),
}

impl Member {
    /// Serves a client here, or forwards it to its home. If that home fails and the stream cannot follow its session, the
    /// connection is closed without a stream error, and the client reconnects.
    pub fn serve(self: Arc<Self>, authenticated: Authenticated) -> impl Future<Output = ()> + Send {
        // Boxed and freed before the client is served, so that it does not enlarge the task of every idle client.
        let routing = Box::pin(self.clone().route(authenticated));
        self.drive(routing)
    }

    /// Like [`Self::serve`], for a client forwarded by a member that has seen this slot table `revision`.
    pub fn serve_relayed(
        self: Arc<Self>,
        state: Bytes,
        revision: u64,
        socket: Transport,
    ) -> impl Future<Output = ()> + Send {
        self.clone()
            .drive(Box::pin(self.route_forwarded(state, revision, socket)))
    }

    /// Carries out the decision that `routing` makes for a client. If a relayed client is given back because its slot has moved,
    /// or can follow its session after a failure, routes the client again.
    async fn drive(self: Arc<Self>, mut routing: BoxFuture<'static, ClientHandling>) {
        loop {
            let (mut client, home, shed_from, sent) = match routing.await {
                ClientHandling::Session(session) => return session.await,
                ClientHandling::Relay {
                    client,
                    home,
                    shed_from,
                    sent,
                } => (client, home, shed_from, sent),
                ClientHandling::Disconnect => return,
            };
            // Boxed, so that the tasks of local sessions need no memory for it.
            let shed = Box::pin(shedding::until_shed(
                &self,
                shed_from,
                home.resumable_test(),
            ));
            let end = tokio::select! {
                end = eider_cluster::relay_client(&mut client, home) => end,
                () = self.relays.until_closed() => return,
                () = shed => RelayEnd::Over,
            };
            let onward = match end {
                // The slot table revision, in 8 bytes, comes before the stream's state.
                RelayEnd::GivenBack(mut state) => state.try_get_u64().ok().map(|at| (at, state)),
                // Any revision will do, because a home without a link is never chosen.
                RelayEnd::Interrupted(stream) => Box::pin(self.state_for_next_home(&sent, stream))
                    .await
                    .map(|state| (0, state)),
                RelayEnd::Over => None,
            };
            let Some((revision, state)) = onward else {
                return self.relays.pace_disconnect().await;
            };
            routing = Box::pin(self.clone().route_forwarded(state, revision, client));
        }
    }

    /// The state with which a stream follows its session after the link to its home was lost. `None` if it cannot.
    async fn state_for_next_home(&self, sent: &Sent, stream: Interrupted) -> Option<Bytes> {
        let state = handover_after_failure(&sent.state, stream, ARRIVAL_TIMEOUT)?;

        // In a partition the home keeps its slots, and the client reaches it sooner through another member.
        let is_unreachable = self.election.get()?.is_partitioned_from(sent.home);
        if is_unreachable && self.is_still_alive(sent).await {
            return None;
        }
        Some(state)
    }

    /// Whether a home whose link was given up is alive. Its lease can outlast the link, so this waits until the home answers
    /// through the Raft leader, or is declared dead.
    async fn is_still_alive(&self, sent: &Sent) -> bool {
        let is_gone = |view: &View| !view.runs.contains(&sent.home);
        // This request changes nothing, and is answered from memory.
        let request = messages::LoginState {
            account: String::new(),
        };
        let answer = self.peers.ask(sent.slot, &request).get();
        tokio::select! {
            () = self.peers.until(is_gone) => {}
            _ = timeout(ARRIVAL_TIMEOUT, answer) => {}
            () = self.relays.until_closed() => return true,
        }
        self.peers
            .views()
            .is_some_and(|views| !is_gone(&views.borrow()))
    }

    /// Like `timeout`, but the time starts again while the database is unavailable. No home can open a slot then, and a client
    /// that was disconnected could not log in.
    async fn timeout_after_outage<T>(
        &self,
        time_limit: Duration,
        waiting: impl Future<Output = T>,
    ) -> Option<T> {
        let expiring = async {
            let mut deadline = Instant::now() + time_limit;
            let latest = deadline + OUTAGE_TIME_MAX;
            while Instant::now() < deadline {
                sleep(OUTAGE_CHECK_INTERVAL).await;
                if self.storage.answering_server(OUTAGE_SILENCE).is_none() {
                    deadline = latest.min(Instant::now() + time_limit);
                }
            }
        };
        tokio::select! {
            biased;
            done = waiting => Some(done),
            () = expiring => None,
        }
    }

    /// Decides where a client goes that another member has handed over with this `state`.
    async fn route_forwarded(
        self: Arc<Self>,
        state: Bytes,
        revision: u64,
        socket: Transport,
    ) -> ClientHandling {
        match self.rebuild_stream(state, revision, socket).await {
            // Route it again: its slot may have moved meanwhile.
            Some(authenticated) => self.route(authenticated).await,
            None => ClientHandling::Disconnect,
        }
    }

    /// Rebuilds a forwarded client's stream from its `state`, once this member has seen this slot table `revision`. `None` if
    /// that fails or times out.
    async fn rebuild_stream(
        &self,
        state: Bytes,
        revision: u64,
        socket: Transport,
    ) -> Option<Authenticated> {
        // The sender may have learned of this home before the home was ready.
        let seen = self.peers.until(|view| view.revision >= revision);
        let seen = self.timeout_after_outage(HOME_READY_TIMEOUT, seen);
        let stop = self.stop_for(socket.can_give_back());
        let Some(seen) = stop.run_until_cancelled(seen).await else {
            socket.abandon();
            return None;
        };
        seen?;
        let (parts, config) = (self.core()?.parts, self.setup.reloader.current());
        let home = Home {
            config: &config,
            storage: &*self.storage,
            policy: &parts.policy,
            revocations: &parts.sessions.revocations,
        };
        Authenticated::from_handover(state, socket, &home).await
    }

    /// The shutdown signal at which this member stops routing a client. That is the end of its relays, unless the stream can be
    /// given back to the member that has its socket. Such a stream is still given back until the shutdown's deadline (hard stop).
    fn stop_for(&self, is_given_back: bool) -> &CancellationToken {
        if is_given_back {
            self.setup.lifecycle.hard_stop()
        } else {
            &self.relays.ended
        }
    }

    /// Decides where a client goes. If this member is the home, it serves the client. Otherwise it redirects the client to the
    /// home, gives the stream back to the member that has the socket, or relays the stream to the home.
    async fn route(self: Arc<Self>, mut authenticated: Authenticated) -> ClientHandling {
        let slot = self.peers.slot(authenticated.identity.account.as_str());
        // `moved_session` is set if the stream already has a session, which is moving between members. `inline` is set if the
        // client asked to bind or resume with its SASL2 login.
        let has_request = authenticated.moved_session.is_some() || authenticated.inline.is_some();
        // `admits` means that the slot is served here and accepts new sessions.
        if self.peers.admits(slot) && !has_request {
            // Wait for the client's next request, because the slot may move before it binds or resumes.
            let input = timeout_at(
                authenticated.deadline.into(),
                authenticated.wait_for_input(),
            );
            self.stop_for(false).run_until_cancelled(input).await;
        }
        let Some((view, home)) = self.find_home(slot, &mut authenticated).await else {
            return ClientHandling::Disconnect;
        };
        let link = match home {
            HomeRoute::Other(link) => link,
            HomeRoute::Here(guard) => {
                let Some(core) = self.core() else {
                    return ClientHandling::Disconnect;
                };
                let serving = bind::serve(core.parts, authenticated, Some(guard));
                return ClientHandling::Session(Box::pin(serving));
            }
        };
        if let Some(address) = self.redirect(&authenticated, link.peer.0) {
            return ClientHandling::Session(Box::pin(bind::send_on(authenticated, address)));
        }
        let shed_from = match authenticated.moved_session {
            Some(_) => view.revision,
            None => view.revision + 1,
        };
        let (handover, client) = authenticated.into_handover();
        let payload = [&view.revision.to_be_bytes()[..], &handover].concat();
        if client.can_give_back() {
            let giving_back = timeout(HOME_READY_TIMEOUT, give_back(payload, client));
            return ClientHandling::Session(Box::pin(giving_back.map(drop)));
        }
        let Some((state, input)) = split_handover(handover) else {
            return ClientHandling::Disconnect;
        };
        ClientHandling::Relay {
            client,
            home: link.open_for_client(requests::purpose(CLIENT, &payload), &input),
            shed_from,
            sent: Sent {
                home: link.peer.0,
                slot,
                state: Box::from(&state[..]),
            },
        }
    }

    /// Waits for a client's home. `None` if the client's time or this member's runs out.
    async fn find_home(
        &self,
        slot: Slot,
        client: &mut Authenticated,
    ) -> Option<(Arc<View>, HomeRoute)> {
        let waiting = self.wait_for_home(slot);
        if client.moved_session.is_none() {
            let waiting = timeout_at(client.deadline.into(), waiting);
            return self
                .stop_for(false)
                .run_until_cancelled(waiting)
                .await?
                .ok()?;
        }

        // After the relays have ended, routing goes on only for a stream whose session is moving and which can be given back.
        let stop = self.stop_for(client.transport.can_give_back());
        let waiting = self.timeout_after_outage(ARRIVAL_TIMEOUT, waiting);
        let Some(found) = stop.run_until_cancelled(waiting).await else {
            // The move will end as a takeover.
            client.transport.abandon();
            return None;
        };
        client.deadline = Instant::now() + ARRIVAL_TIMEOUT;
        found?
    }

    /// Waits until a slot accepts clients. Returns the view at that time, and the home.
    async fn wait_for_home(&self, slot: Slot) -> Option<(Arc<View>, HomeRoute)> {
        let (mut views, election) = (self.peers.views()?, self.election.get()?);
        loop {
            let view = views.borrow_and_update().clone();
            if let Some(guard) = self.peers.begin_binding(slot) {
                return Some((view, HomeRoute::Here(guard)));
            }
            // A keeper that is shutting down is saving its sessions, so the client waits for the next home.
            let home = Some(view.home(slot))
                .filter(|home| *home != NOBODY && !election.is_stopping_keeper(*home));
            if let Some(link) = home.and_then(|home| election.link(home)) {
                return Some((view, HomeRoute::Other(link)));
            }
            let _ = timeout(POLL_INTERVAL, views.changed()).await;
        }
    }

    /// The address to which a client is redirected instead of being forwarded to `home`, if a redirect is possible.
    fn redirect(&self, client: &Authenticated, home: Run) -> Option<String> {
        // A client that waits for the answer to its SASL2 login is forwarded, because a redirect would cost it a second login.
        let is_new = client.transport.is_socket()
            && client.moved_session.is_none()
            && client.inline.is_none();
        let config = self.setup.reloader.current();
        if !config.cluster.redirect || !is_new {
            return None;
        }
        let members = self.store.status().ok()?.members;
        // `run` is the id of a member's latest process, and whether that is alive.
        let is_home = |run: Option<(raft_store::ids::Incarnation, bool)>| {
            run.is_some_and(|(run, _)| run.0 == home)
        };
        let member = members.iter().find(|member| is_home(member.run))?;
        let address = record::of(&self.store, member.member)?
            .part?
            .client_address?;
        // The client will start TLS there in the same way as it did here.
        let has_same_tls_mode =
            config.listeners.expect_starttls(&address) == client.tls.by_starttls;
        let is_allowed = has_same_tls_mode
            && !client.identity.anonymous
            && self.redirects.try_redirect(&client.identity.account);
        is_allowed.then_some(address)
    }
}

/// Returns a stream to the member that has the socket. After the signal `give_back`, that member treats what is written as the
/// stream's state, not as output for the client, and closes its direction of the wire. The client's input that it has forwarded
/// until then is unhandled, so it is read to the end and appended to the state, for the next home.
async fn give_back(state: Vec<u8>, mut client: Transport) -> std::io::Result<()> {
    client.give_back();
    client.write_all(&state).await?;
    let mut unread = Vec::new();
    client.read_to_end(&mut unread).await?;
    client.write_all(&unread).await?;
    client.shutdown().await
}

/// Routes the stream of a connected session to the new home when its slot moves. A member that is shutting down gives a stream
/// back to the member that has the socket. It relays its own only for a while, and then closes them without a stream error, so their
/// sessions must be resumable.
impl StreamForwarder for Member {
    fn can_carry(&self, stream: &ClientStream, is_resumable: bool) -> bool {
        let stop = match is_resumable {
            true => &self.relays.ended,
            false => self.setup.lifecycle.soft_stop(),
        };
        stream.can_give_back() || !stop.is_cancelled()
    }

    fn carry(self: Arc<Self>, stream: BoxFuture<'static, Option<Authenticated>>) {
        let tasks = self.setup.lifecycle.tasks().clone();
        tasks.spawn(self.clone().drive(Box::pin(async move {
            match stream.await {
                Some(stream) => self.route(stream).await,
                None => ClientHandling::Disconnect,
            }
        })));
    }
}
