//! Receives a snapshot from the leader. It is written, verified and made durable before openraft gets it and swaps the state,
//! because a slow installation inside openraft would block all votes and heartbeats (`core/raft_core.rs:1620`).
//!
//! Each snapshot message counts as a heartbeat, because the leader sends no others meanwhile. An interrupted transfer resumes,
//! unless the process has restarted.
//!
//! A transfer consists of an offer, the chunks, and a request to install. Its `id` is the snapshot's hash. The reply
//! `SnapshotHave` tells the sender at which offset to continue, and `SnapshotInstalled` ends the transfer. Each request carries
//! the sender's vote.
//!
//! To *publish* a snapshot is to make its file durable under its final name, so that the next start loads it. Only the newest
//! snapshot is published, whether this member has received it or built it from its own state.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::timeout;

use super::core::Core;
use super::types::{Snapshot, SnapshotFile, SnapshotMeta, decode_meta, exact_vote, to_log_id};
use crate::link::messages::{Reply, Request};
use crate::log::Vote;
use crate::notifier::Notifier;
use crate::snapshot::receive::{Incoming, Received};
use crate::spawner::free;

/// Installation can take seconds. After this time, the sender is told to ask again.
const INSTALL_TIMEOUT: Duration = Duration::from_millis(200);

/// The snapshot transfer in progress, if any. There is at most one.
#[derive(Default)]
pub(super) struct Receiving(Mutex<Option<Arc<Transfer>>>);

struct Transfer {
    incoming: Incoming,
    /// Set by the first request to install, so that repeated requests start no second installation.
    install_started: OnceLock<()>,
    /// Set when the installation has ended: true if it succeeded.
    outcome: OnceLock<bool>,
    install_ended: Notifier,
}

impl Receiving {
    pub(super) async fn serve(&self, core: &Core, request: Request) -> Reply {
        let (Request::SnapshotOffer { vote, .. }
        | Request::SnapshotChunk { vote, .. }
        | Request::SnapshotInstall { vote, .. }) = request
        else {
            return Reply::Unfit;
        };
        let own_vote = core.vote();
        // The sender is a deposed leader. This reply ends its transfer, and the higher vote in it makes it step down.
        if vote < own_vote {
            return Reply::SnapshotInstalled { vote: own_vote };
        }
        core.heard();
        match request {
            Request::SnapshotOffer {
                id, bytes, meta, ..
            } => self.offer(core, id, bytes, &meta),
            Request::SnapshotChunk {
                id,
                offset,
                crc,
                chunk,
                ..
            } => self.chunk(id, offset, crc, chunk).await,
            Request::SnapshotInstall { vote, id } => self.install(core, vote, id).await,
            _ => Reply::Unfit,
        }
    }

    /// Starts or resumes a transfer, unless this member has already applied the snapshot's entries.
    fn offer(&self, core: &Core, id: [u8; 32], bytes: u64, meta: &[u8]) -> Reply {
        let Ok((Some(last), _)) = decode_meta(meta) else {
            return Reply::SnapshotBad;
        };
        if last.index < core.machine().progress().next {
            let vote = core.vote();
            return Reply::SnapshotInstalled { vote };
        }
        let mut slot = self.0.lock();
        if let Some(transfer) = slot
            .as_ref()
            .filter(|transfer| transfer.incoming.id() == id)
        {
            let offset = transfer.incoming.written_bytes();
            return Reply::SnapshotHave { offset };
        }
        // Drop the transfer of any other snapshot first, which aborts it.
        *slot = None;
        let begun = Incoming::begin(core.snapshots(), core.spawner(), id, bytes);
        match begun {
            Ok(incoming) => {
                *slot = Some(Arc::new(Transfer {
                    incoming,
                    install_started: OnceLock::new(),
                    outcome: OnceLock::new(),
                    install_ended: Notifier::default(),
                }));
                Reply::SnapshotHave { offset: 0 }
            }
            Err(error) => {
                tracing::error!(%error, "cannot receive a snapshot");
                Reply::SnapshotBad
            }
        }
    }

    fn transfer(&self, id: [u8; 32]) -> Option<Arc<Transfer>> {
        let slot = self.0.lock();
        slot.clone().filter(|transfer| transfer.incoming.id() == id)
    }

    fn forget(&self, id: [u8; 32]) {
        let mut slot = self.0.lock();
        slot.take_if(|transfer| transfer.incoming.id() == id);
    }

    /// Writes a chunk, and replies with the offset at which the sender should continue.
    async fn chunk(&self, id: [u8; 32], offset: u64, crc: u32, chunk: Bytes) -> Reply {
        let Some(transfer) = self.transfer(id) else {
            return Reply::SnapshotBad;
        };
        // If the chunk was damaged on its way, replying with the unchanged offset makes the sender repeat it.
        if crc32c::crc32c(&chunk) != crc {
            let offset = transfer.incoming.written_bytes();
            return Reply::SnapshotHave { offset };
        }
        match transfer.incoming.chunk(offset, chunk).await {
            Ok(offset) => Reply::SnapshotHave { offset },
            Err(error) => {
                tracing::error!(%error, "receiving a snapshot");
                self.forget(id);
                Reply::SnapshotBad
            }
        }
    }

    /// Starts the installation on the first request, and waits briefly for it. The sender repeats the request until it is done.
    async fn install(&self, core: &Core, vote: Vote, id: [u8; 32]) -> Reply {
        let Some(transfer) = self.transfer(id) else {
            return Reply::SnapshotBad;
        };
        if transfer.install_started.set(()).is_ok() {
            let (core, transfer) = (core.clone(), transfer.clone());
            core.tasks().clone().spawn(async move {
                let done = transfer.install(&core, vote).await;
                // Cannot fail: only this task sets the outcome.
                let _ = transfer.outcome.set(done);
                transfer.install_ended.notify_all();
            });
        }
        let outcome = transfer
            .install_ended
            .wait(|| transfer.outcome.get().copied());
        match timeout(core.clock().wait(INSTALL_TIMEOUT), outcome).await {
            // The installation is still running. A sender that is told that all bytes have arrived asks to install again.
            Err(_) => Reply::SnapshotHave {
                offset: transfer.incoming.bytes(),
            },
            Ok(true) => {
                self.forget(id);
                let vote = core.vote();
                Reply::SnapshotInstalled { vote }
            }
            Ok(false) => {
                self.forget(id);
                Reply::SnapshotBad
            }
        }
    }
}

impl Transfer {
    /// Verifies the received file, makes it durable and passes its state to openraft. Returns whether that succeeded.
    async fn install(&self, core: &Core, vote: Vote) -> bool {
        // `loaded` is the content of the received file. `published` describes the newest snapshot on disk, which is normally that
        // same file.
        let Received { loaded, published } = match self.incoming.finish().await {
            Ok(received) => received,
            Err(error) => {
                tracing::error!(%error, "a snapshot that was received");
                return false;
            }
        };
        let Ok((Some(last), last_membership)) = decode_meta(&loaded.meta) else {
            tracing::error!("a snapshot without an index");
            return false;
        };
        if published.index > last.index {
            // This member has built a newer snapshot meanwhile, so it has already applied all entries of the received one.
            // Dropping a whole state is slow, so `free` does that in a background job.
            free(core.spawner(), loaded.state);
            return true;
        }
        // openraft purges the log next. The log applies a purge on disk only once it knows of a durable snapshot that covers it,
        // so it is told about this one first.
        core.log().publish(to_log_id(last));
        let meta = SnapshotMeta {
            last_log_id: Some(last),
            last_membership,
            snapshot_id: published.index.to_string(),
        };
        let state = Some(loaded.state);
        let snapshot = Box::new(SnapshotFile { state });
        let snapshot = Snapshot { meta, snapshot };
        let installed = core
            .raft()
            .install_full_snapshot(exact_vote(vote), snapshot);
        installed.await.is_ok()
    }
}
