//! The Raft side of disaster recovery, which creates a new cluster while no store is running.
//!
//! `replay` computes the state from a surviving member's snapshot and log. The caller then writes that state into a new
//! directory, as the first snapshot of a cluster with one member. `sole_voter_meta` provides that snapshot's Raft metadata, and
//! `begin_log` the log that goes with it.

use std::collections::BTreeSet;
use std::path::Path;

use openraft::EntryPayload;
use tokio::sync::oneshot;

use super::core::raft_error;
use super::recovered::{FRAME_BYTES, Recovered};
use super::types::{Membership, StoredMembership, encode_meta, from_log_id, from_logged};
use crate::config::{Parts, Settings};
use crate::error::OpenError;
use crate::ids::MemberId;
use crate::log::{self, Log, LogId, Vote};
use crate::state::State;

/// Bytes of entries per read.
const READ_BYTES: usize = 4 << 20;
/// The initial term of a cluster created from an existing state, in which no member has voted yet.
const TERM: u64 = 1;

/// A surviving member's state after its whole log is applied.
pub(crate) struct Replayed {
    pub(crate) state: State,
    /// Number of trailing entries that are not known to be committed.
    pub(crate) uncertain: u64,
}

/// Applies every entry that follows the member's snapshot, whose content is `recovered.state`.
///
/// Entries that are not known to be committed are applied too. Some of them may have been acknowledged to a caller, and one
/// disk cannot show which.
pub(crate) fn replay(recovered: Recovered) -> Result<Replayed, OpenError> {
    let Recovered { log, mut state, .. } = recovered;
    let bounds = log.log_state();
    let end = bounds.last.map_or(0, |id| id.index + 1);
    // Start after the purged entries, and after those in the snapshot. An `applied()` of 0 can mean that nothing was applied,
    // so in that case the replay includes index 0, the entry that founds the cluster.
    let mut next = bounds.purged.map_or(0, |id| id.index + 1);
    next = next.max(state.applied() + u64::from(state.applied() > 0));
    // Everything in a snapshot was committed, even if the commit index in the log is lower.
    let snapshot_end = next;
    while next < end {
        let entries = log.read(next..end, READ_BYTES)?;
        if entries.is_empty() {
            return Err(OpenError::Raft(format!("entry {next} is not in the log")));
        }
        for entry in entries {
            let entry = from_logged(entry).map_err(raft_error)?;
            match &entry.payload {
                EntryPayload::Normal(command) => {
                    state.apply(entry.log_id.index, command.body())?;
                }
                // Raft's own entries change no data, so only the applied index advances.
                EntryPayload::Blank | EntryPayload::Membership(_) => {
                    state.pass(entry.log_id.index)?;
                }
            }
            next = entry.log_id.index + 1;
        }
    }
    let committed = log.committed().map_or(0, |id| id.index + 1);
    let uncertain = end.saturating_sub(committed.max(snapshot_end));
    log.close();
    Ok(Replayed { state, uncertain })
}

/// Snapshot metadata at `index`, with `member` as the only voter.
pub(crate) fn sole_voter_meta(member: MemberId, index: u64) -> Result<Vec<u8>, OpenError> {
    let last = from_log_id(LogId {
        term: TERM,
        node: member.0,
        index,
    });
    let voters = BTreeSet::from([member.0]);
    let membership = Membership::new(vec![voters.clone()], voters);
    let stored = StoredMembership::new(Some(last), membership);
    encode_meta(Some(last), &stored).map_err(raft_error)
}

/// Creates the log that follows a snapshot with the metadata from [`sole_voter_meta`]. It has no entries, only the member's
/// vote for itself in the same term as the snapshot. Returns once that vote is durable.
pub(crate) async fn begin_log(
    settings: &Settings,
    parts: &Parts,
    dir: &Path,
    member: MemberId,
) -> Result<(), OpenError> {
    let mut log_settings = log::Settings::new(dir.join("log"), member.0);
    log_settings.segment_bytes = settings.segment_bytes;
    log_settings.frame_bytes = FRAME_BYTES.min(settings.segment_bytes / 4) as usize;
    let (disk, random) = (parts.disk.clone(), parts.random.clone());
    let log = Log::open(log_settings, disk, random, &*parts.spawner)?;
    let vote = Vote {
        term: TERM,
        node: member.0,
        committed: false,
    };
    let (sender, receiver) = oneshot::channel();
    let done = Box::new(move |result| {
        // The caller may have been cancelled.
        let _ = sender.send(result);
    });
    log.save_vote(vote, done)?;
    let saved = receiver
        .await
        .unwrap_or_else(|_| Err(std::io::ErrorKind::Other.into()));
    let what = "the log of the new cluster";
    saved.map_err(|source| OpenError::Io { what, source })?;
    log.close();
    Ok(())
}
