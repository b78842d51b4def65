//! Sends the newest published snapshot to a peer that needs purged entries. The transfer is resumable and rate-limited, and is
//! retried until it succeeds or openraft cancels it.
//!
//! openraft sets no timeout and retries immediately, so failures are handled here, by waiting and repeating the offer. openraft
//! sends the peer no heartbeats meanwhile. Snapshot messages replace them, and their replies count as contact with the peer.
//!
//! A leader that has lost its quorum is mute, and sends pings instead. Unlike snapshot messages, pings do not keep the peer from
//! electing another leader. The transfer resumes once a quorum responds again.
//!
//! The transfer is part of openraft's replication task (*stream*) for the peer. A leader stops itself if a stream is inactive for
//! three seconds, because it may have panicked. Long waits therefore call `mark_active`.

use std::time::Duration;

use openraft::raft::SnapshotResponse;
use tokio::time::{Instant, sleep, sleep_until};

use super::network::{Client, Failure};
use super::peers::RETRY_INTERVAL;
use super::types::exact_vote;
use crate::link::messages::{Reply, Request};
use crate::log::Vote;
use crate::snapshot::paced::pause;
use crate::snapshot::publish::Snapshots;
use crate::snapshot::send::Outgoing;
use crate::spawner::Spawner;

/// Long enough for the peer to write a chunk and sync a few MiB.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
/// Retry delay after a snapshot was rejected by the peer or could not be read.
const RESEND_DELAY: Duration = Duration::from_secs(1);

/// The peer's reply during a transfer.
enum TransferReply {
    /// The peer has this many bytes, so the next chunk starts at this offset.
    Have(u64),
    /// The transfer is over: the peer has the snapshot, no longer needs it, or follows a newer leader. Carries the peer's vote.
    Installed(Vote),
    /// The peer rejected the snapshot, which must be sent again.
    Bad,
}

impl Client {
    /// Sends the published snapshot until the peer has it. Returns the peer's vote, which is higher than `vote` if the peer
    /// follows another leader.
    pub(super) async fn send_snapshot(
        &self,
        snapshots: &Snapshots,
        spawner: &dyn Spawner,
        vote: Vote,
    ) -> SnapshotResponse<u64> {
        loop {
            let outgoing = Outgoing::open(snapshots, spawner);
            let outgoing = match outgoing {
                Ok(Some(outgoing)) => outgoing,
                Ok(None) | Err(_) => {
                    if let Err(error) = outgoing {
                        tracing::error!(%error, "the published snapshot cannot be read");
                    }
                    self.keep_alive_and_sleep(vote, RESEND_DELAY).await;
                    continue;
                }
            };
            let index = outgoing.published.index;
            tracing::info!(to = %self.to(), index, "sending a snapshot");
            // Keep the entries after the snapshot from being purged, or the peer would need another snapshot at once.
            self.peers().record_snapshot_send(self.to(), vote, index);
            if let Some(vote) = self.send_one(&outgoing, vote).await {
                let vote = exact_vote(vote);
                return SnapshotResponse { vote };
            }
            self.keep_alive_and_sleep(vote, RESEND_DELAY).await;
        }
    }

    /// Marks the stream as active, so that the pause does not make it look stuck, and then sleeps.
    async fn keep_alive_and_sleep(&self, vote: Vote, time: Duration) {
        self.peers().mark_active(self.to(), vote);
        sleep(self.peers().wait(time)).await;
    }

    /// Performs one transfer and returns the peer's vote. Returns `None` if the snapshot is rejected or unreadable.
    async fn send_one(&self, outgoing: &Outgoing, vote: Vote) -> Option<Vote> {
        let mut peer_offset = None;
        loop {
            let began = Instant::now();
            let request = match next_request(outgoing, vote, peer_offset).await {
                Ok(request) => request,
                Err(error) => {
                    tracing::error!(%error, "the published snapshot cannot be read");
                    return None;
                }
            };
            match self.exchange(request, vote).await {
                Ok(TransferReply::Have(offset)) => {
                    if peer_offset.is_some_and(|peer_offset| offset <= peer_offset) {
                        // The peer is still processing the data, or has lost some.
                        self.keep_alive_and_sleep(vote, RETRY_INTERVAL).await;
                    }
                    let sent =
                        peer_offset.map_or(0, |peer_offset| offset.saturating_sub(peer_offset));
                    // The rate limit: `pause` is the minimum time for this many bytes.
                    sleep_until(began + pause(sent)).await;
                    peer_offset = Some(offset);
                }
                Ok(TransferReply::Installed(vote)) => return Some(vote),
                Ok(TransferReply::Bad) => {
                    tracing::warn!(to = %self.to(), "the peer rejected a snapshot");
                    return None;
                }
                Err(failure) => {
                    tracing::debug!(to = %self.to(), %failure, "a snapshot goes on later");
                    self.keep_alive_and_sleep(vote, RETRY_INTERVAL).await;
                    // Offer again to learn where to resume.
                    peer_offset = None;
                }
            }
        }
    }

    /// Sends one snapshot request, or a ping if this leader has no quorum. Keeps the stream marked as active while it waits.
    async fn exchange(&self, request: Request, vote: Vote) -> Result<TransferReply, Failure> {
        let peers = self.peers();
        peers.mark_active(self.to(), vote);
        let sent = peers.now();
        let muted = peers.is_mute(vote);
        let request = if muted {
            // A snapshot message would restart the peer's election timeout, and keep it following a leader that cannot commit.
            Request::Ping { vote }
        } else {
            request
        };
        let reply = self.ask(request, REPLY_TIMEOUT);
        let mut reply = std::pin::pin!(reply);
        let reply = loop {
            tokio::select! {
                biased;
                reply = &mut reply => break reply?,
                () = sleep(RETRY_INTERVAL) => peers.mark_active(self.to(), vote),
            }
        };
        let status = match reply {
            Reply::SnapshotHave { offset } => TransferReply::Have(offset),
            Reply::SnapshotInstalled { vote } => return Ok(TransferReply::Installed(vote)),
            Reply::Pong {
                vote: Some(higher), ..
            } if higher > vote => {
                return Ok(TransferReply::Installed(higher));
            }
            Reply::SnapshotBad => TransferReply::Bad,
            Reply::Pong { .. } => {
                peers.record_pong(self.to(), vote, sent);
                return Err(Failure::Mute);
            }
            _ => return Err(Failure::Unfit("no answer to a snapshot")),
        };
        // The reply counts as contact with the peer, although it acknowledges no entry.
        peers.record_pong(self.to(), vote, sent);
        Ok(status)
    }
}

/// The next request for a peer that has the first `peer_offset` bytes. If `peer_offset` is unknown, this is an offer.
async fn next_request(
    outgoing: &Outgoing,
    vote: Vote,
    peer_offset: Option<u64>,
) -> std::io::Result<Request> {
    let published = &outgoing.published;
    let id = published.hash;
    let Some(offset) = peer_offset else {
        let (bytes, meta) = (published.bytes, published.meta.clone());
        return Ok(Request::SnapshotOffer {
            vote,
            id,
            bytes,
            meta,
        });
    };
    if offset >= published.bytes {
        return Ok(Request::SnapshotInstall { vote, id });
    }
    let (chunk, crc) = outgoing.chunk(offset).await?;
    Ok(Request::SnapshotChunk {
        vote,
        id,
        offset,
        crc,
        chunk,
    })
}
