//! Sends openraft's requests to peers over a [`Link`]. openraft has one append in flight per peer.
//!
//! - An append is shortened to the peer's byte limit (`budget`). The result `PartialSuccess` makes openraft continue with the
//!   remaining entries (`replication/mod.rs:485`).
//! - openraft retries failures immediately, so the delay is added here: 100 ms, and then until the peer is connected or three
//!   quarters of the timeout have passed. All requests to an unresponsive peer share ten attempts per second.
//! - A leader without a quorum's response for one second goes *mute*: it sends pings instead of appends, even for reads. Unlike
//!   appends, pings do not keep followers from electing another leader. It resumes once a quorum answers the pings.
//!
//! `promises` records the votes and entries that each peer has acknowledged. A peer that has lost such data is barred, and is
//! sent nothing more. `peers.wait` converts a duration to the member's clock, which differs only in simulations.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use openraft::error::{
    Fatal, NetworkError, RPCError, RaftError, ReplicationClosed, StreamingError,
};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::{EmptyNode, OptionalSend, RaftNetwork, RaftNetworkFactory};
use tokio::time::Instant;

use super::budget::fitting;
use super::peers::{Peers, RETRY_INTERVAL};
use super::types::{Snapshot, Types, Vote, exact_vote, from_log_id, to_log_id, to_logged, to_vote};
use crate::ids::MemberId;
use crate::link::messages::{Appended, Reply, Request};
use crate::link::{Link, LinkError};
use crate::log;
use crate::snapshot::publish::Snapshots;
use crate::spawner::Spawner;

/// Creates a [`Client`] for each peer.
#[derive(Clone)]
pub(super) struct Network {
    pub(super) link: Arc<dyn Link>,
    pub(super) peers: Arc<Peers>,
    pub(super) snapshots: Snapshots,
    pub(super) spawner: Arc<dyn Spawner>,
}

/// Sends requests to one peer. Replication, leadership checks for reads, and elections may each have their own client.
pub(super) struct Client {
    network: Network,
    to: MemberId,
}

/// Why a request to a peer failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error("no answer: {0:?}")]
    Link(LinkError),
    #[error("an answer that does not fit: {0}")]
    Unfit(&'static str),
    #[error("nothing is sent without a quorum")]
    Mute,
    #[error("the peer has lost acknowledged entries")]
    Barred,
    #[error("an entry cannot be encoded: {0}")]
    Entry(super::types::Error),
}

type RpcError = RPCError<u64, EmptyNode, RaftError<u64>>;
type AppendResponse = AppendEntriesResponse<u64>;

fn network_error(failure: &Failure) -> NetworkError {
    NetworkError::new(failure)
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Client;

    async fn new_client(&mut self, target: u64, _node: &EmptyNode) -> Client {
        Client {
            network: self.clone(),
            to: MemberId(target),
        }
    }
}

/// AppendEntries as it is sent.
struct Append {
    vote: log::Vote,
    previous: Option<log::LogId>,
    entries: Vec<log::Entry>,
    committed: Option<log::LogId>,
    /// Whether entries were left out to stay within the peer's byte limit.
    shortened: bool,
}

impl Append {
    fn new(rpc: &AppendEntriesRequest<Types>, budget: usize) -> Result<Self, Failure> {
        let entries = rpc.entries.iter().map(to_logged);
        let mut entries: Vec<_> = entries.collect::<Result<_, _>>().map_err(Failure::Entry)?;
        let fit = fitting(entries.iter().map(|entry| entry.body.len()), budget);
        let shortened = fit < entries.len();
        entries.truncate(fit);
        Ok(Self {
            vote: to_vote(&rpc.vote),
            previous: rpc.prev_log_id.map(to_log_id),
            entries,
            committed: rpc.leader_commit.map(to_log_id),
            shortened,
        })
    }

    /// The peer's last matching entry if the whole append succeeds.
    fn last(&self) -> Option<log::LogId> {
        self.entries.last().map(|last| last.id).or(self.previous)
    }

    fn request(self) -> Request {
        Request::Append {
            vote: self.vote,
            previous: self.previous,
            entries: self.entries,
            committed: self.committed,
        }
    }
}

impl Client {
    pub(super) fn to(&self) -> MemberId {
        self.to
    }

    pub(super) fn peers(&self) -> &Peers {
        &self.network.peers
    }

    /// Sends one request, after waiting out the retry interval of an earlier failure.
    pub(super) async fn ask(&self, request: Request, limit: Duration) -> Result<Reply, Failure> {
        let Network { link, peers, .. } = &self.network;
        loop {
            if peers.is_barred(self.to) {
                return Err(Failure::Barred);
            }
            let pause = peers.retry_delay(self.to);
            if pause.is_zero() {
                break;
            }
            tokio::time::sleep(peers.wait(pause)).await;
        }
        let reply = link.call(self.to, request, limit).await;
        match &reply {
            Ok(_) => peers.clear_retry_delay(self.to),
            Err(_) => peers.start_retry_delay(self.to),
        }
        reply.map_err(Failure::Link)
    }

    /// Waits after a failed append, because openraft retries at once: for `RETRY_INTERVAL`, and then until the peer is connected
    /// or three quarters of the request's timeout have passed since it `began`.
    async fn back_off(&self, began: Instant, limit: Duration) {
        tokio::time::sleep(self.network.peers.wait(RETRY_INTERVAL)).await;
        tokio::select! {
            biased;
            () = self.network.link.connected(self.to) => {}
            () = tokio::time::sleep_until(began + limit * 3 / 4) => {}
        }
    }

    /// Sends one append and records the peer's progress. A leader without a quorum sends a ping instead.
    async fn append(
        &self,
        rpc: &AppendEntriesRequest<Types>,
        limit: Duration,
    ) -> Result<AppendResponse, Failure> {
        let peers = &self.network.peers;
        let vote = to_vote(&rpc.vote);
        // Show that openraft's replication task for this peer still runs. A leader stops itself if one is inactive for too long.
        peers.mark_active(self.to, vote);
        if peers.is_mute(vote) {
            return self.ping(vote, limit).await;
        }
        let append = Append::new(rpc, peers.budget(self.to))?;
        let (previous, last, shortened) = (append.previous, append.last(), append.shortened);
        let committed = append.committed;
        let with_entries = !append.entries.is_empty();
        let (sent, started) = (peers.now(), Instant::now());
        let reply = self.ask(append.request(), limit).await?;
        let Reply::Append(appended) = reply else {
            peers.start_retry_delay(self.to);
            return Err(Failure::Unfit("no answer to an append"));
        };
        if with_entries {
            // The peer's byte limit adapts to how long its appends take.
            peers.adjust_budget(self.to, started.elapsed());
        }
        let record_progress = |matched: Option<log::LogId>| {
            peers.record_append_reply(self.to, vote, sent, matched.map(|id| id.index));
            peers.promises.record_vote(self.to, vote);
            // The peer has durably stored the committed entries up to `matched`.
            if let (Some(matched), Some(committed)) = (matched, committed) {
                let next = matched.index.min(committed.index) + 1;
                peers.promises.acknowledged(self.to, next);
            }
        };
        match appended {
            Appended::All => {
                record_progress(last);
                Ok(if shortened {
                    AppendEntriesResponse::PartialSuccess(last.map(from_log_id))
                } else {
                    AppendEntriesResponse::Success
                })
            }
            // The peer's log matches only up to `upto`, which must lie within this append.
            Appended::Some(upto) if previous <= upto && upto <= last => {
                record_progress(upto);
                Ok(AppendEntriesResponse::PartialSuccess(upto.map(from_log_id)))
            }
            Appended::Conflict => {
                self.bar_if_data_lost(previous, vote)?;
                // A conflict confirms no entry, but the reply still shows that the peer follows this leader.
                record_progress(None);
                Ok(AppendEntriesResponse::Conflict)
            }
            Appended::Higher(higher) if higher > vote => {
                Ok(AppendEntriesResponse::HigherVote(exact_vote(higher)))
            }
            // The first two replies contradict the request. `Superseded` means that a newer append from this member replaced this
            // one in the peer's queue. None of them confirms anything.
            Appended::Some(_) | Appended::Higher(_) | Appended::Superseded => {
                peers.start_retry_delay(self.to);
                Err(Failure::Unfit("appended something else"))
            }
        }
    }

    /// Bars a peer that reports a conflict at an entry that it acknowledged under this vote, because it has lost data.
    fn bar_if_data_lost(&self, at: Option<log::LogId>, vote: log::Vote) -> Result<(), Failure> {
        let at = at.ok_or(Failure::Unfit("a conflict with nothing"))?;
        let matched = self.network.peers.matched(self.to, vote);
        if matched.is_none_or(|matched| matched < at.index) {
            return Ok(());
        }
        if self.network.peers.bar(self.to) {
            tracing::error!(peer = %self.to, index = at.index, "a member has lost entries that it had acknowledged: it is barred and must be replaced");
            // This closes the peer's connections and sends it the reason.
            self.network.link.renew();
        }
        Err(Failure::Barred)
    }

    /// Sends a ping in place of an append, which would keep the peer following a leader that has no quorum.
    async fn ping(&self, vote: log::Vote, limit: Duration) -> Result<AppendResponse, Failure> {
        let peers = &self.network.peers;
        let sent = peers.now();
        match self.ask(Request::Ping { vote }, limit).await? {
            Reply::Pong {
                vote: Some(higher), ..
            } if higher > vote => Ok(AppendEntriesResponse::HigherVote(exact_vote(higher))),
            Reply::Pong { .. } => {
                peers.record_pong(self.to, vote, sent);
                Err(Failure::Mute)
            }
            _ => Err(Failure::Unfit("no answer to a ping")),
        }
    }
}

impl RaftNetwork<Types> for Client {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResponse, RpcError> {
        let (began, limit) = (Instant::now(), option.hard_ttl());
        match self.append(&rpc, limit).await {
            Ok(response) => Ok(response),
            Err(failure) => {
                self.back_off(began, limit).await;
                Err(RPCError::Network(network_error(&failure)))
            }
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u64>,
        option: RPCOption,
    ) -> Result<VoteResponse<u64>, RpcError> {
        // Dropping this guard counts the request as finished, however it ends. The election task waits for all requests of a vote
        // before it checks whether it has won.
        let _in_flight = self
            .network
            .peers
            .track_vote_request(to_vote(&request.vote));
        let vote_request = Request::Vote {
            vote: to_vote(&request.vote),
            last: request.last_log_id.map(to_log_id),
        };
        let reply = self.ask(vote_request, option.hard_ttl()).await;
        match reply.map_err(|failure| RPCError::Network(network_error(&failure)))? {
            Reply::Vote {
                vote,
                granted,
                last,
            } => {
                self.network.peers.promises.record_vote(self.to, vote);
                Ok(VoteResponse {
                    vote: exact_vote(vote),
                    vote_granted: granted,
                    last_log_id: last.map(from_log_id),
                })
            }
            _ => {
                let failure = Failure::Unfit("no answer to a request for a vote");
                Err(RPCError::Network(network_error(&failure)))
            }
        }
    }

    /// Ignores openraft's snapshot and sends the currently published one, which is at least as recent.
    async fn full_snapshot(
        &mut self,
        vote: Vote,
        _snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<u64>, StreamingError<Types, Fatal<u64>>> {
        let Network {
            snapshots, spawner, ..
        } = self.network.clone();
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = self.send_snapshot(&snapshots, &*spawner, to_vote(&vote)) => Ok(sent),
        }
    }
}
