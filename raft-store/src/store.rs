//! The public handle of the store. Reads use the local state, and writes go through the proposer.
//!
//! An orphaned key stays readable until the store removes it.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use crate::disk::Disk;
use crate::entry::{Action, Expect, Op, Write};
use crate::error::{Error, Fatal, Refusal};
use crate::founding::{FoundingStatus, FoundingTracker};
use crate::ids::{Incarnation, MemberId, ProposalId, Revision};
use crate::leadership_transfer::{HandOver, HandOverError};
use crate::leases::{LeaseWatch, Leases};
use crate::limits::Limits;
use crate::link::{Channel, ChannelError};
use crate::log;
use crate::membership::{Reconciler, Removed};
use crate::peers::PeerWatch;
use crate::proposer::{Queue, QueueGuard};
use crate::raft::core::Core;
use crate::read_barrier::Rounds;
use crate::snapshot::file::Error as SaveError;
use crate::snapshot::file::Error::Content;
use crate::snapshot::save::{Save, Saved};
use crate::spawner::Spawner;
use crate::state::{self, Item, Outcome, ProposalFate, Registered, State, Versioned};
use crate::transport::registry::RESERVED_PREFIX;
use crate::waiters::{Notice, Ticket, Waiters};
use crate::watch::{self, Watch};

mod opening;
mod removal;
mod status;
mod stopping;
mod trust;

pub use opening::open;
pub use status::{MemberStatus, Prefix, Role, SeenByLeader, Status};

/// An open store. Clones share it, and it runs until [`Store::shutdown`].
#[derive(Clone)]
pub struct Store(Arc<Inner>);

struct Inner {
    core: Core,
    /// This run's registration, and the callers that wait for results. Each holds a `Ticket`, whose `fate` is the result.
    waiters: Waiters,
    /// Proposals on their way to the leader's log.
    queue: Queue,
    /// Confirms the leader for linearizable reads.
    rounds: Rounds,
    leases: Leases,
    /// Transfers leadership to another member.
    hand_over: HandOver,
    /// On the leader, adds, promotes and removes members.
    reconciler: Reconciler,
    /// Whether this member was removed from the cluster.
    removed: Removed,
    /// Whether this member has asked for its own removal, with `Store::leave`.
    leaving: AtomicBool,
    limits: Limits,
    member: MemberId,
    /// The progress of founding or joining a cluster, and whether the founding record names another.
    tracker: FoundingTracker,
    disk: Arc<dyn Disk>,
    spawner: Arc<dyn Spawner>,
}

/// The result of one write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteOutcome {
    /// Applied at this revision. Deleting a missing key changes nothing and returns the store's current revision.
    Written(Revision),
    /// The condition failed. Contains the key's current value, which may be newer than the one that the write saw.
    Conflict(Option<Versioned>),
}

/// A result for each write of a batch, in order.
pub type BatchOutcome = Vec<Result<WriteOutcome, Refusal>>;

/// The outcome of a proposal that failed with [`Error::Unknown`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Resolution {
    /// It was applied, once. A `Conflict` here always contains `None`, because the proposal's keys are no longer known.
    Applied(BatchOutcome),
    /// It was not applied and never will be.
    Never,
    /// The proposing run is dead, so the outcome is no longer known.
    Dead,
    /// The result is too old to be remembered, so the outcome is no longer known.
    Stale,
}

/// See [`Store::inspect`].
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Inspection {
    pub term: u64,
    pub leader: Option<MemberId>,
    pub leading: bool,
    /// This run's unanswered proposals.
    pub calls: usize,
    /// Queued proposals from other members.
    pub forwards: usize,
    /// Queued internal commands, such as registrations.
    pub commands: usize,
    /// Linearizable reads that wait for the next confirmation of the leader.
    pub reads: usize,
    pub log_last: Option<log::LogId>,
}

/// Reports that the store has failed, after which the process should exit.
pub struct FatalWatch(tokio::sync::oneshot::Receiver<Fatal>);

impl FatalWatch {
    /// Waits for a fatal error. Returns `None` after a normal shutdown.
    pub async fn wait(&mut self) -> Option<Fatal> {
        (&mut self.0).await.ok()
    }
}

impl Store {
    /// Locks the local state for reading. After a restart, this fails until the entries found in the log are applied.
    fn state(&self) -> Result<impl std::ops::Deref<Target = State>, Error> {
        let state = self.0.core.machine().read();
        state.ok_or_else(|| {
            if self.0.waiters.is_closed() {
                Error::Closed
            } else {
                Error::NotReady
            }
        })
    }

    /// Waits until this run is registered and can read and write, and until the founding record is known not to name another
    /// cluster. An unavailable record does not block this.
    pub async fn ready(&self, deadline: Instant) -> Result<Incarnation, Error> {
        let outcome = timeout_at(deadline, self.0.waiters.registered()).await;
        match outcome.map_err(|_| Error::NoQuorum)? {
            Some(Registered::As(incarnation)) => {
                let disputed = timeout_at(deadline, self.0.tracker.wait_no_conflict()).await;
                // Reaching the deadline is an error only if the record is known to name another cluster.
                match disputed.err().and(self.founding_status().other) {
                    Some(other) => Err(Error::OtherCluster(other)),
                    None => Ok(incarnation),
                }
            }
            Some(Registered::Superseded(_)) => Err(Error::Dead),
            Some(Registered::Removed) => Err(Error::Removed),
            Some(Registered::Format(found)) => Err(Error::Format {
                found,
                known: self.0.limits.format_known,
            }),
            Some(Registered::Full) => Err(Error::TooMany {
                what: "members",
                limit: self.0.limits.members,
            }),
            None => Err(Error::Closed),
        }
    }

    /// Returns the local value of `key` and the state's revision, without waiting. Reads are monotonic, even across restarts:
    /// this fails with [`Error::NotReady`] until everything that was readable before the restart is readable again.
    pub fn get(&self, key: &[u8]) -> Result<(Option<Versioned>, Revision), Error> {
        let state = self.state()?;
        Ok((state.get(key), state.revision()))
    }

    /// [`Store::get`] after a [`Store::read_barrier`].
    pub async fn get_linearizable(
        &self,
        key: &[u8],
        deadline: Instant,
    ) -> Result<(Option<Versioned>, Revision), Error> {
        self.read_barrier(deadline).await?;
        self.get(key)
    }

    /// Returns up to `limit` keys that start with `prefix` and sort after `after`, in order. Fails as [`Store::get`] does.
    pub fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<(Vec<Item>, Revision), Error> {
        let state = self.state()?;
        Ok((state.scan(prefix, after, limit), state.revision()))
    }

    /// Waits until local reads see every write that any member acknowledged before this call. Fails with `NoQuorum` at the
    /// deadline.
    pub async fn read_barrier(&self, deadline: Instant) -> Result<Revision, Error> {
        self.0.rounds.barrier(&self.0.waiters, deadline).await?;
        Ok(self.state()?.revision())
    }

    /// Puts `value` under `key` if `expect` holds. An owned key is orphaned when its owner dies.
    ///
    /// After [`Error::Unknown`] the outcome is still open. After [`Error::Dead`] and [`Error::Stale`] it can no longer
    /// be determined. After any other error, the write was not applied and never will be.
    pub async fn put_if(
        &self,
        key: &[u8],
        value: Bytes,
        expect: Expect,
        owner: Option<Incarnation>,
        deadline: Instant,
    ) -> Result<WriteOutcome, Error> {
        let action = Action::Put { value, owner };
        self.write(key, expect, action, deadline).await
    }

    /// Deletes `key` if `expect` holds. Fails as [`Store::put_if`] does.
    pub async fn delete_if(
        &self,
        key: &[u8],
        expect: Expect,
        deadline: Instant,
    ) -> Result<WriteOutcome, Error> {
        self.write(key, expect, Action::Delete, deadline).await
    }

    async fn write(
        &self,
        key: &[u8],
        expect: Expect,
        action: Action,
        deadline: Instant,
    ) -> Result<WriteOutcome, Error> {
        let write = Write {
            key: Bytes::copy_from_slice(key),
            expect,
            action,
        };
        self.check(&write)?;
        self.write_unchecked(write, deadline).await
    }

    /// Writes without validation, so reserved keys are allowed.
    async fn write_unchecked(
        &self,
        write: Write,
        deadline: Instant,
    ) -> Result<WriteOutcome, Error> {
        let key = write.key.clone();
        match self.propose(Op::Write(write), deadline).await? {
            (id, Outcome::Write(outcome)) => Ok(self.with_current_value(id, &key, outcome)??),
            (_, other) => Err(not_applied_error(&other)),
        }
    }

    /// Applies writes in order, each with its own result. Readers never see a partial batch. Fails with
    /// [`Error::TooMany`] and [`Error::TooLarge`] above [`Limits::batch_writes`] and [`Limits::batch_bytes`]; otherwise
    /// it fails, as a whole, as [`Store::put_if`] does.
    pub async fn batch(
        &self,
        writes: Vec<Write>,
        deadline: Instant,
    ) -> Result<BatchOutcome, Error> {
        let limits = &self.0.limits;
        if writes.len() > limits.batch_writes {
            let (what, limit) = ("writes of a batch", limits.batch_writes);
            return Err(Error::TooMany { what, limit });
        }
        let bytes: usize = writes.iter().map(Write::payload_bytes).sum();
        if bytes > limits.batch_bytes {
            let (what, limit_bytes) = ("a batch", limits.batch_bytes);
            return Err(Error::TooLarge { what, limit_bytes });
        }
        writes.iter().try_for_each(|write| self.check(write))?;
        let keys: Vec<_> = writes.iter().map(|write| write.key.clone()).collect();
        match self.propose(Op::Batch(writes), deadline).await? {
            (id, Outcome::Batch(outcomes)) => keys
                .iter()
                .zip(outcomes.iter())
                .map(|(key, outcome)| self.with_current_value(id, key, *outcome))
                .collect(),
            (_, other) => Err(not_applied_error(&other)),
        }
    }

    /// Determines the outcome of a proposal that failed with [`Error::Unknown`], by proposing a no-op with the same id.
    pub async fn resolve(&self, id: ProposalId, deadline: Instant) -> Result<Resolution, Error> {
        if self.0.waiters.incarnation() != Some(id.incarnation) {
            // Only the proposing run can resolve a proposal. The state keeps a window of results only while a run is live.
            let live = self.state()?.window(id.incarnation).is_some();
            return if live {
                Err(Error::Foreign(id))
            } else {
                Ok(Resolution::Dead)
            };
        }
        let mut ticket = self.0.waiters.wait_again(id)?;
        // If the original was applied, the no-op gets its stored result. Otherwise the no-op uses up the id.
        let _queue_guard = self.0.queue.push(id, Op::Nop)?;
        let answer = timeout_at(deadline, ticket.fate()).await;
        let fate = match answer.ok().flatten() {
            Some(Notice::Fate(fate)) => fate,
            Some(Notice::NoQuorum) => return Err(Error::NoQuorum),
            None => return Err(Error::Unknown(id)),
        };
        Ok(match fate {
            ProposalFate::Known(Outcome::Nop | Outcome::TooLarge) => Resolution::Never,
            ProposalFate::Known(Outcome::Write(outcome)) => {
                Resolution::Applied(vec![outcome_of(outcome)])
            }
            ProposalFate::Known(Outcome::Batch(outcomes)) => Resolution::Applied(
                outcomes
                    .iter()
                    .map(|outcome| outcome_of(*outcome))
                    .collect(),
            ),
            ProposalFate::Stale => Resolution::Stale,
            ProposalFate::Dead => Resolution::Dead,
        })
    }

    /// Watches the keys that start with `prefix` for changes after revision `from` (usually that of a scan), or from now on.
    pub fn watch(&self, prefix: &[u8], from: Option<Revision>) -> Result<Watch, Error> {
        let watch = self.0.core.machine().hub().watch(prefix, from);
        watch.map_err(|error| match error {
            watch::Error::TooMany { limit } => Error::TooMany {
                what: "watches",
                limit,
            },
            watch::Error::Closed => Error::Closed,
        })
    }

    /// Saves the locally applied state as a verified, consistent snapshot at `path`, relative to the root of the
    /// store's disk. [`crate::offline::restore`] creates a cluster from it. An existing file is not overwritten. Call
    /// [`Store::read_barrier`] first to include every acknowledged write.
    pub async fn save_snapshot(&self, path: &Path) -> Result<Saved, SaveError> {
        let captured = self.0.core.machine().to_save();
        let captured = captured.map_err(|_| Content("meta that cannot be encoded"))?;
        let (state, meta) = captured.ok_or(Content("nothing is applied"))?;
        let (sender, receiver) = oneshot::channel();
        let disk = self.0.disk.clone();
        let job = Save::new(disk, path.to_owned(), self.0.limits, state, meta, sender);
        let job = self.0.spawner.spawn("save", Box::new(job))?;
        let saved = receiver.await;
        drop(job);
        saved.map_err(|_| Content("the task that saves the snapshot has stopped"))?
    }

    /// Which cluster this member belongs to, what it waits for, and whether the founding record names another.
    pub fn founding_status(&self) -> FoundingStatus {
        self.0.tracker.now()
    }

    /// This run's incarnation, once it is registered.
    pub fn incarnation(&self) -> Option<Incarnation> {
        self.0.waiters.incarnation()
    }

    /// This run's lease. While it is held, no other run takes over what this one owns. A process that loses it should exit.
    pub fn lease(&self) -> LeaseWatch {
        self.0.leases.watch()
    }

    /// Transfers leadership from this member to `to`, or to the most up-to-date voter. Returns the new leader.
    pub async fn hand_over(
        &self,
        to: Option<MemberId>,
        deadline: Instant,
    ) -> Result<MemberId, HandOverError> {
        self.0.hand_over.run(to, deadline).await
    }

    /// Prepares for shutdown: transfers leadership, rejects new writes, and waits for those in flight.
    pub async fn drain(&self, deadline: Instant) -> Result<(), HandOverError> {
        self.0.hand_over.drain(&self.0.waiters, deadline).await
    }

    /// Watches which other members are up, according to the replicated state.
    pub fn peers(&self) -> PeerWatch {
        PeerWatch::new(self.0.core.machine().clone(), self.0.member)
    }

    /// Opens a channel to a member. It closes when that member's run or the connection ends. Both sides open it by name
    /// (≤ 64 bytes), in either order. Data that arrives early is buffered.
    pub async fn channel(
        &self,
        name: &str,
        peer: MemberId,
        deadline: Instant,
    ) -> Result<Channel, ChannelError> {
        let own = self.incarnation().ok_or(ChannelError::NotRegistered)?;
        let opening = self.0.core.link().channel(name, peer, own);
        let opened = timeout_at(deadline, opening).await;
        opened.unwrap_or(Err(ChannelError::Unreachable))
    }

    /// Like [`Store::channel`], but on a connection of its own, which `runtime` reads and writes. The traffic then neither wakes
    /// the store's thread nor delays leases. Every call must name the same runtime. The peer must open the channel with
    /// this method too.
    pub async fn traffic_channel(
        &self,
        (name, runtime): (&str, &tokio::runtime::Handle),
        peer: MemberId,
        deadline: Instant,
    ) -> Result<Channel, ChannelError> {
        let own = self.incarnation().ok_or(ChannelError::NotRegistered)?;
        let link = self.0.core.link();
        let opening = link.traffic_channel((name, runtime), peer, own);
        let opened = timeout_at(deadline, opening).await;
        opened.unwrap_or(Err(ChannelError::Unreachable))
    }

    /// Internal state that simulations need in addition to the observed events.
    #[doc(hidden)]
    pub fn inspect(&self) -> Inspection {
        let now = self.0.core.leadership();
        let (calls, forwards, commands) = self.0.queue.lengths();
        Inspection {
            term: now.term,
            leader: now.leader,
            leading: now.leading,
            calls,
            forwards,
            commands,
            reads: self.0.rounds.waiting(),
            log_last: self.0.core.log().log_state().last,
        }
    }

    /// Stops the store and closes its log. Calls in flight return, possibly with [`Error::Unknown`].
    pub async fn shutdown(self) {
        self.0.core.shutdown().await;
        self.0.waiters.closed().await;
        // Open connections would make peers refuse this member's next run.
        self.0.core.link().close();
        self.0.core.log().clone().close();
    }

    /// Rejects a write early if its key or value has an invalid size, or if the key is reserved for the store's own use.
    fn check(&self, write: &Write) -> Result<(), Error> {
        let limits = &self.0.limits;
        if write.key.is_empty() || write.key.len() > limits.key_bytes {
            return Err(Error::Refused(Refusal::KeyBytes));
        }
        if write.key.starts_with(RESERVED_PREFIX) {
            return Err(Error::Reserved);
        }
        if write.payload_bytes() - write.key.len() > limits.value_bytes {
            return Err(Error::Refused(Refusal::ValueBytes));
        }
        Ok(())
    }

    /// Queues an operation for the log, and waits until it has been applied on this member. A dropped ticket keeps its result
    /// available to `resolve`; `forget` gives that up when nothing was proposed.
    async fn propose(&self, op: Op, deadline: Instant) -> Result<(ProposalId, Outcome), Error> {
        if self.0.core.log().is_full() {
            return Err(Error::DiskFull);
        }
        if self.0.core.is_leading() && !self.0.core.has_quorum() {
            return Err(Error::NoQuorum);
        }
        let mut ticket = self.0.waiters.begin(op.writes())?;
        let id = ticket.id;
        let queue_guard = match self.0.queue.push(id, op) {
            Ok(queue_guard) => queue_guard,
            Err(error) => {
                ticket.forget();
                return Err(error);
            }
        };
        match timeout_at(deadline, ticket.fate()).await {
            Ok(Some(Notice::Fate(ProposalFate::Known(outcome)))) => Ok((id, outcome)),
            Ok(Some(Notice::Fate(ProposalFate::Stale))) => Err(Error::Stale),
            Ok(Some(Notice::Fate(ProposalFate::Dead))) => Err(Error::Dead),
            Ok(Some(Notice::NoQuorum)) => Err(Error::NoQuorum),
            Ok(None) => Err(unanswered_error(ticket, queue_guard, Error::Closed)),
            Err(_) => Err(unanswered_error(ticket, queue_guard, Error::NoQuorum)),
        }
    }

    /// Converts a write's result, adding the key's current value after a conflict. If the store has closed meanwhile, the error
    /// is `Unknown`: it must not claim that nothing was proposed, because other writes of the batch were applied.
    fn with_current_value(
        &self,
        id: ProposalId,
        key: &[u8],
        outcome: state::WriteOutcome,
    ) -> Result<Result<WriteOutcome, Refusal>, Error> {
        let current = || self.get(key).map_err(|_| Error::Unknown(id));
        Ok(match outcome {
            state::WriteOutcome::Conflict(_) => Ok(WriteOutcome::Conflict(current()?.0)),
            other => outcome_of(other),
        })
    }
}

/// The error for an unanswered proposal: `if_never_sent` if no leader can have received it, otherwise `Unknown`.
fn unanswered_error(ticket: Ticket, queue_guard: QueueGuard, if_never_sent: Error) -> Error {
    let id = ticket.id;
    // `leave` takes the proposal out of the queue, and returns whether a leader may have received it.
    if queue_guard.leave() {
        Error::Unknown(id)
    } else {
        ticket.forget();
        if_never_sent
    }
}

/// Converts a result without looking up a conflicting value, because the key of a resolved proposal is unknown.
fn outcome_of(outcome: state::WriteOutcome) -> Result<WriteOutcome, Refusal> {
    match outcome {
        state::WriteOutcome::Written(revision) => Ok(WriteOutcome::Written(revision)),
        state::WriteOutcome::Conflict(_) => Ok(WriteOutcome::Conflict(None)),
        state::WriteOutcome::Refused(refusal) => Err(refusal),
    }
}

/// The error for a proposal that was rejected as too large, or replaced by a no-op.
fn not_applied_error(outcome: &Outcome) -> Error {
    match outcome {
        Outcome::TooLarge => Error::TooLarge {
            what: "a batch",
            limit_bytes: Limits::format_1().batch_bytes,
        },
        Outcome::Nop | Outcome::Write(_) | Outcome::Batch(_) => Error::Withdrawn,
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}
