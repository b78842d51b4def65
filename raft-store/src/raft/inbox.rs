//! Handles incoming Raft requests: appends, votes, pings, leadership transfers and snapshots.
//!
//! The *core* is this member's openraft instance. Its queue is unbounded, and it is blocked while an append waits for the disk.
//! Each sender may therefore have only one append with entries and one without in progress. One more of each kind waits here, and
//! is replaced by a newer one. Empty appends are queued separately, because the leadership checks for reads would otherwise
//! displace entries.
//!
//! While the local log is full, appends reach the core without their entries, so that they still count as heartbeats. The reply
//! is delayed briefly, because the leader retries immediately.
//!
//! `Reply::Unfit` is the general refusal of a request.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, VoteRequest};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::core::Core;
use super::snapshot_receiver::Receiving;
use super::types::{Error, Types, exact_vote, from_log_id, from_logged, to_log_id, to_vote};
use crate::elections;
use crate::ids::MemberId;
use crate::link::messages::{Appended, Reply, Request};
use crate::log::{self, Entry, LogId, Vote};
use crate::transport::BoxFuture;

/// How long an append is kept waiting when there is no space for its entries.
const FULL_PAUSE: Duration = Duration::from_millis(200);

/// A shared handle to the request handler.
#[derive(Clone)]
pub(crate) struct Inbox(Arc<Shared>);

struct Shared {
    core: Core,
    /// Keyed by sender and by whether the append has entries.
    slots: Mutex<BTreeMap<(MemberId, bool), AppendSlot>>,
    receiving: Receiving,
}

/// Exists while one of a sender's appends has its `Turn`. `next` wakes the append that waits behind it, if there is one.
#[derive(Default)]
struct AppendSlot {
    next: Option<oneshot::Sender<()>>,
}

/// Permission to pass an append to the core. Dropping it admits the next append.
struct Turn {
    inbox: Inbox,
    key: (MemberId, bool),
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut slots = self.inbox.0.slots.lock();
        let next = slots.get_mut(&self.key).and_then(|slot| slot.next.take());
        // A waiter that is woken creates its own `Turn`, so the slot stays in use. Without a waiter, the slot is freed.
        if next.is_none_or(|next| next.send(()).is_err()) {
            slots.remove(&self.key);
        }
    }
}

/// A received AppendEntries request.
struct Append {
    vote: Vote,
    previous: Option<LogId>,
    entries: Vec<Entry>,
    committed: Option<LogId>,
}

impl Append {
    fn to_core(&self) -> Result<AppendEntriesRequest<Types>, Error> {
        let entries = self.entries.iter().cloned().map(from_logged);
        Ok(AppendEntriesRequest {
            vote: exact_vote(self.vote),
            prev_log_id: self.previous.map(from_log_id),
            entries: entries.collect::<Result<_, _>>()?,
            leader_commit: self.committed.map(from_log_id),
        })
    }
}

/// The member whose vote or leadership a request claims. This must be its sender.
fn claimed_sender(request: &Request) -> Option<MemberId> {
    let vote = match request {
        Request::Append { vote, .. }
        | Request::Vote { vote, .. }
        | Request::Ping { vote }
        | Request::SnapshotOffer { vote, .. }
        | Request::SnapshotChunk { vote, .. }
        | Request::SnapshotInstall { vote, .. }
        | Request::TakeVote { leader: vote, .. }
        | Request::Elect { leader: vote, .. } => vote,
        _ => return None,
    };
    Some(MemberId(vote.node))
}

impl Inbox {
    pub(crate) fn new(core: Core) -> Self {
        Self(Arc::new(Shared {
            core,
            slots: Mutex::default(),
            receiving: Receiving::default(),
        }))
    }

    /// Handles a request on the Raft or snapshot connection. Processing continues even if the future is dropped.
    pub(crate) fn serve(&self, from: MemberId, request: Request) -> BoxFuture<'static, Reply> {
        let inbox = self.clone();
        let task = self.0.core.tasks().clone();
        Box::pin(async move {
            let reply = task.spawn(async move { inbox.reply(from, request).await });
            // The task fails only if the core panics or the member stops.
            reply.await.unwrap_or(Reply::Unfit)
        })
    }

    async fn reply(&self, from: MemberId, request: Request) -> Reply {
        let core = &self.0.core;
        if core.is_barred(from) || claimed_sender(&request).is_some_and(|by| by != from) {
            return Reply::Unfit;
        }
        match request {
            Request::Append {
                vote,
                previous,
                entries,
                committed,
            } => {
                let append = Append {
                    vote,
                    previous,
                    entries,
                    committed,
                };
                self.append(from, append).await
            }
            Request::Vote { vote, last } => self.vote(vote, last).await,
            Request::PreVote { last, .. } => {
                Reply::PreVote(elections::would_vote(core, from, last).await)
            }
            // A leader pings instead of appending when it has lost its quorum, and also to ask whether this member's disk is
            // full.
            Request::Ping { .. } => Reply::Pong {
                vote: Some(core.vote()),
                full: core.log().is_full(),
            },
            // A leader hands over in two steps. `TakeVote` has the other voters store a vote for its successor, and `Elect` then
            // has the successor start its election. The receiver acts on either only if it still follows `leader`.
            Request::TakeVote { leader, vote } => Reply::Taken(core.take_vote(leader, vote).await),
            Request::Elect { leader, vote } => Reply::Taken(core.elect_as(leader, vote).await),
            // The snapshot receiver handles the rest: the offer, the chunks and the installation of a snapshot.
            request => self.0.receiving.serve(core, request).await,
        }
    }

    /// Waits until the append may be passed to the core. Returns `None` if a newer append replaces it meanwhile.
    async fn turn(&self, key: (MemberId, bool)) -> Option<Turn> {
        let wait = {
            let mut slots = self.0.slots.lock();
            match slots.get_mut(&key) {
                None => {
                    slots.insert(key, AppendSlot::default());
                    None
                }
                Some(slot) => {
                    let (sender, receiver) = oneshot::channel();
                    // This drops the sender of an append that was already waiting, whose wait below then fails.
                    slot.next = Some(sender);
                    Some(receiver)
                }
            }
        };
        if let Some(wait) = wait {
            wait.await.ok()?;
        }
        let inbox = self.clone();
        Some(Turn { inbox, key })
    }

    /// Passes an append to the core once the sender's previous one has finished. If the disk is full, its entries are left out.
    async fn append(&self, from: MemberId, mut append: Append) -> Reply {
        let core = &self.0.core;
        // A sender with a lower vote is a deposed leader. Any other restarts the election timeout, before the append waits for
        // its turn. Its vote is also remembered: if it later restarts with a lower one, it has lost data.
        if append.vote >= core.vote() {
            core.heard();
            core.peers().promises.record_vote(from, append.vote);
        }
        let Some(turn) = self.turn((from, !append.entries.is_empty())).await else {
            return Reply::Append(Appended::Superseded);
        };
        let bytes = append.entries.iter().map(log::entry_bytes).sum();
        let full = !append.entries.is_empty() && !core.has_room_for_entries(bytes);
        if full {
            append.entries.clear();
        }
        let request = match append.to_core() {
            Ok(request) => request,
            Err(error) => {
                tracing::error!(%from, %error, "entries that this build cannot read");
                return Reply::Unfit;
            }
        };
        let appended = core.raft().append_entries(request).await;
        if full {
            // The leader retries immediately, so delay the reply.
            tokio::time::sleep(core.clock().wait(FULL_PAUSE)).await;
        }
        drop(turn);
        Reply::Append(match appended {
            // The entries were left out, so the log matches only up to the entry before them. If they were the first of the log,
            // there is no such entry to report, and the append is refused.
            Ok(AppendEntriesResponse::Success) if full => match append.previous {
                Some(previous) => Appended::Some(Some(previous)),
                None => return Reply::Unfit,
            },
            Ok(AppendEntriesResponse::Success) => Appended::All,
            Ok(AppendEntriesResponse::PartialSuccess(upto)) => Appended::Some(upto.map(to_log_id)),
            Ok(AppendEntriesResponse::Conflict) => Appended::Conflict,
            Ok(AppendEntriesResponse::HigherVote(vote)) => Appended::Higher(to_vote(&vote)),
            Err(_) => return Reply::Unfit,
        })
    }

    async fn vote(&self, vote: Vote, last: Option<LogId>) -> Reply {
        let request = VoteRequest {
            vote: exact_vote(vote),
            last_log_id: last.map(from_log_id),
        };
        // This lock keeps the member from starting its own election while it decides on the request. Otherwise it could grant its
        // vote, and at once run against the candidate that it has voted for.
        let _voting = self.0.core.voting().await;
        match self.0.core.raft().vote(request).await {
            Ok(answer) => Reply::Vote {
                vote: to_vote(&answer.vote),
                granted: answer.vote_granted,
                last: answer.last_log_id.map(to_log_id),
            },
            Err(_) => Reply::Unfit,
        }
    }
}
