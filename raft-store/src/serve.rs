//! Serves peers: provides this member's hello, checks theirs, and dispatches requests.
//!
//! A new process must *register* with the leader, which gives it an incarnation. The process names itself by a random nonce, so
//! that a repeated registration is recognised. `formats` is the lowest and highest version of the cluster's data format that a
//! build can read.

use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;

use crate::entry::MemberInfo;
use crate::error::Error;
use crate::founding::FoundingTracker;
use crate::ids::{BootNonce, ClusterId, MemberId};
use crate::leases::Leases;
use crate::limits::Limits;
use crate::link::messages::{Forwarded, NotServed, Reply, Request};
use crate::link::{Hello, Refused, Serve};
use crate::log::Log;
use crate::membership::{Reconciler, Removed};
use crate::proposer::Queue;
use crate::raft::core::{Core, NoIndex};
use crate::raft::inbox::Inbox;
use crate::read_barrier::Rounds;
use crate::state::Member;
use crate::transport::BoxFuture;

/// The identity that this member announces to its peers.
pub(crate) struct LocalMember {
    pub(crate) member: MemberId,
    pub(crate) nonce: BootNonce,
    pub(crate) info: MemberInfo,
}

/// The components that handle requests. Until they have started, every request is answered with `Unfit`, the general refusal.
pub(crate) struct Running {
    pub(crate) core: Core,
    /// Handles Raft's own requests: appends, votes and snapshots.
    pub(crate) inbox: Inbox,
    /// Proposals and internal commands that wait to be appended to the log.
    pub(crate) queue: Queue,
    /// Confirms the leader for linearizable reads.
    pub(crate) rounds: Rounds,
    pub(crate) leases: Leases,
    /// On the leader, adds, promotes and removes members.
    pub(crate) reconciler: Reconciler,
    /// Whether this member was removed from the cluster.
    pub(crate) removed: Removed,
    pub(crate) limits: Limits,
}

/// Dispatches requests from peers to the parts of the store. Links start before those parts, because the core needs them.
pub(crate) struct Server {
    local: LocalMember,
    log: Log,
    /// `None` on an empty disk, until this member founds or joins a cluster.
    cluster: Mutex<Option<ClusterId>>,
    tracker: FoundingTracker,
    /// Weak to avoid a cycle: the parts own the link, which owns this server.
    running: OnceLock<Weak<Running>>,
}

impl Server {
    pub(crate) fn new(
        local: LocalMember,
        log: Log,
        cluster: Option<ClusterId>,
        tracker: FoundingTracker,
    ) -> Arc<Self> {
        Arc::new(Self {
            local,
            log,
            cluster: Mutex::new(cluster),
            tracker,
            running: OnceLock::new(),
        })
    }

    /// Records the cluster that this member has founded, joined or resumed.
    pub(crate) fn set_cluster(&self, cluster: ClusterId) {
        *self.cluster.lock() = Some(cluster);
    }

    /// Starts serving requests, for as long as `running` is kept alive elsewhere.
    pub(crate) fn begin(&self, running: &Arc<Running>) {
        // Set only once: a second call would mean a second store on the same link.
        let _ = self.running.set(Arc::downgrade(running));
    }

    fn running(&self) -> Option<Arc<Running>> {
        self.running.get()?.upgrade()
    }
}

impl Serve for Server {
    fn hello(&self) -> Hello {
        Hello {
            cluster: *self.cluster.lock(),
            member: self.local.member,
            nonce: self.local.nonce,
            formats: self.local.info.formats,
            // Peers remember this vote. If a later run of this member reports an older one, its disk has lost data, and they
            // refuse it.
            vote: self.log.durable_vote(),
            last: self.log.log_state().last,
            addresses: self.local.info.addresses.clone(),
        }
    }

    fn check_hello(&self, peer: &Hello) -> Result<(), Refused> {
        let own = *self.cluster.lock();
        if own.is_some() && peer.cluster.is_some() && own != peer.cluster {
            return Err(Refused::Cluster);
        }
        let (lowest, highest) = self.local.info.formats;
        if peer.formats.1 < lowest || peer.formats.0 > highest {
            return Err(Refused::Format);
        }
        if let Some(running) = self.running() {
            running.check_hello(peer)?;
        }
        Ok(())
    }

    fn refused(&self, by: MemberId, why: Refused) {
        // The peer `by` has refused this member. Any reason is recorded for the status, but only a removal stops the store.
        self.tracker.refused(by, why);
        let Some(running) = self.running().filter(|_| why == Refused::Removed) else {
            return;
        };
        tracing::error!(%by, "a peer reports that this member was removed");
        let tasks = running.core.tasks().clone();
        tasks.spawn(async move { running.removed.stop_store(&running.core).await });
    }

    fn serve(&self, from: MemberId, request: Request) -> BoxFuture<'static, Reply> {
        // A member that does not know its cluster yet serves no requests.
        let has_cluster = self.cluster.lock().is_some();
        match self.running().filter(|_| has_cluster) {
            Some(running) => Box::pin(running.serve(from, request)),
            None => Box::pin(std::future::ready(Reply::Unfit)),
        }
    }
}

impl Running {
    fn check_hello(&self, peer: &Hello) -> Result<(), Refused> {
        // Refuses a peer that has lost votes or entries that it had acknowledged.
        self.core.check_hello(peer)?;
        match self.core.machine().read() {
            Some(state) if state.members().is_removed(peer.member) => Err(Refused::Removed),
            _ => Ok(()),
        }
    }

    async fn serve(self: Arc<Self>, from: MemberId, request: Request) -> Reply {
        match request {
            Request::Forward(proposals) => match self.check_leading() {
                Ok(()) if self.is_removed(from) => Reply::Forwarded(Forwarded::Removed),
                // Without disk space, the leader appends nothing, so the proposals would only wait in the queue. A refusal tells
                // the sender for certain that they had no effect.
                Ok(()) if self.core.log().is_full() => {
                    Reply::Forwarded(Forwarded::Not(NotServed::Busy))
                }
                Ok(()) => Reply::Forwarded(forwarded(self.queue.push_forwarded(proposals))),
                Err(why) => Reply::Forwarded(Forwarded::Not(why)),
            },
            // A member may register only itself.
            Request::Register(registration) if registration.member != from => Reply::Unfit,
            Request::Register(registration) => match self.check_leading() {
                Ok(()) => Reply::Forwarded(self.register(registration)),
                Err(why) => Reply::Forwarded(Forwarded::Not(why)),
            },
            // A follower asks the leader for the *read index*: the log index that it must have applied before a linearizable
            // read. A member that is not the leader must refuse, because `rounds` would pass the question on to the member that
            // it considers the leader. Two members that each consider the other the leader would then wait for each other.
            Request::ReadIndex if !self.core.is_leading() => {
                Reply::ReadIndex(Err(self.not_leader()))
            }
            Request::ReadIndex => {
                let index = self.rounds.index().await;
                Reply::ReadIndex(index.map_err(|why| match why {
                    NoIndex::NoQuorum => NotServed::NoQuorum,
                    NoIndex::NotLeader | NoIndex::Ended => self.not_leader(),
                }))
            }
            Request::Append { .. }
            | Request::Vote { .. }
            | Request::PreVote { .. }
            | Request::Ping { .. }
            | Request::TakeVote { .. }
            | Request::Elect { .. }
            | Request::SnapshotOffer { .. }
            | Request::SnapshotChunk { .. }
            | Request::SnapshotInstall { .. } => self.inbox.serve(from, request).await,
            Request::Renew { incarnation } => {
                Reply::Renewed(self.leases.renewed(from, incarnation).await)
            }
            // Members compare their states to detect divergence. `agrees` is `None` if there is no local hash for `index`.
            Request::StateHash { index, hash } => {
                let here = self.core.machine().hash_at(index);
                let agrees = here.map(|here| here == hash);
                Reply::StateHash { agrees }
            }
            Request::Remove { member } => Reply::Removing(self.reconciler.remove(member)),
        }
    }

    fn not_leader(&self) -> NotServed {
        NotServed::NotLeader(self.core.leader())
    }

    fn check_leading(&self) -> Result<(), NotServed> {
        if !self.core.is_leading() {
            Err(self.not_leader())
        } else if self.core.has_quorum() {
            Ok(())
        } else {
            Err(NotServed::NoQuorum)
        }
    }

    fn is_removed(&self, member: MemberId) -> bool {
        let state = self.core.machine().read();
        state.is_some_and(|state| state.members().is_removed(member))
    }

    /// As the leader, queues a member's registration, unless the current state shows that it would be refused.
    fn register(&self, registration: crate::entry::Registration) -> Forwarded {
        // The member is being removed and has already left the Raft membership. The removal can finish only once the member has
        // no live run, so it may not register a new one.
        if self.reconciler.is_removing(registration.member) {
            return Forwarded::Not(NotServed::Busy);
        }
        // The incarnation of the registering process, if it is already registered and has not been declared dead.
        let mut live_run = None;
        if let Some(state) = self.core.machine().read() {
            let members = state.members();
            if members.is_removed(registration.member) {
                return Forwarded::Removed;
            }
            let (lowest, highest) = registration.info.formats;
            if !(lowest..=highest).contains(&state.cluster_format()) {
                return Forwarded::Format(state.cluster_format());
            }
            let row = members.get(registration.member);
            if row.is_none() && members.iter().count() >= self.limits.members {
                return Forwarded::Full;
            }
            let own = |row: &&Member| row.live && row.nonce == registration.nonce;
            live_run = row.filter(own).map(|row| row.incarnation);
        }
        // A registered run repeats its registration while it catches up. That is a sign of life, which prevents its expiry.
        if let Some(incarnation) = live_run {
            self.leases.heard(incarnation);
        }
        forwarded(
            self.queue
                .command(crate::entry::InternalCommand::Register(registration)),
        )
    }
}

fn forwarded(pushed: Result<(), Error>) -> Forwarded {
    match pushed {
        Ok(()) => Forwarded::Queued,
        Err(_) => Forwarded::Not(NotServed::Busy),
    }
}
