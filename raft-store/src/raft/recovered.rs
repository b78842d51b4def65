//! Loads the log, snapshot and state from a member's directory.

use super::core::raft_error;
use super::types::{decode_meta, to_log_id};
use crate::config::{Parts, Settings};
use crate::error::OpenError;
use crate::ids::MemberId;
use crate::log::{self, Log};
use crate::observe::{MemberEvent, Observer};
use crate::snapshot::publish::Snapshots;
use crate::state::State;

/// The maximum size of a log frame. It exceeds the largest entry, and is a small part of a segment.
pub(super) const FRAME_BYTES: u64 = 4 << 20;

pub(crate) struct Recovered {
    pub(crate) log: Log,
    pub(super) snapshots: Snapshots,
    pub(super) state: State,
    /// The snapshot's metadata.
    pub(super) meta: Option<Vec<u8>>,
}

impl Recovered {
    /// Whether there is no stored vote, log entry or snapshot, so that no cluster depends on this member yet.
    pub(crate) fn is_empty(&self) -> bool {
        let bounds = self.log.log_state();
        bounds.last.is_none() && self.log.vote().is_none() && self.meta.is_none()
    }

    /// Reports the recovered log and state to a test's observer.
    pub(super) fn report_to(&self, observer: &Observer) {
        let log = &self.log;
        let meta = self.meta.as_deref();
        let applied = meta.and_then(|meta| decode_meta(meta).ok()?.0);
        let mut entries = Vec::new();
        observer.see(|| {
            entries = log.read(0..u64::MAX, usize::MAX).unwrap_or_default();
            MemberEvent::Opened {
                vote: log.vote(),
                purged: log.log_state().purged,
                entries: &entries,
                applied: applied.map(to_log_id),
                hash: self.state.hash(),
            }
        });
    }
}

/// Opens the log and the snapshots. `begun` means that the member has had a log before, so a missing log is an error.
pub(crate) fn recover(
    settings: &Settings,
    parts: &Parts,
    member: MemberId,
    begun: bool,
) -> Result<Recovered, OpenError> {
    let snapshots = settings.dir.join("snapshots");
    let opened = Snapshots::open(parts.disk.clone(), &snapshots, settings.limits)?;
    let (snapshots, loaded) = opened;
    let (state, meta) = match loaded {
        Some(loaded) => (loaded.state, Some(loaded.meta)),
        None => (State::new(settings.limits), None),
    };
    let published = match &meta {
        Some(meta) => decode_meta(meta).map_err(raft_error)?.0.map(to_log_id),
        None => None,
    };
    let mut log_settings = log::Settings::new(settings.dir.join("log"), member.0);
    log_settings.published = published;
    log_settings.must_exist = begun || published.is_some();
    log_settings.segment_bytes = settings.segment_bytes;
    log_settings.frame_bytes = FRAME_BYTES.min(settings.segment_bytes / 4) as usize;
    log_settings.tail_cache_bytes = settings.tail_cache_bytes;
    let (disk, random) = (parts.disk.clone(), parts.random.clone());
    let log = Log::open(log_settings, disk, random, &*parts.spawner)?;
    Ok(Recovered {
        log,
        snapshots,
        state,
        meta,
    })
}
