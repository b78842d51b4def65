//! Log errors.

use super::LogId;
use std::io;
use std::path::{Path, PathBuf};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Damage that is not a torn last frame. Nothing was changed.
    #[error("{}: corrupt at byte {offset}: {what}", file.display())]
    Corrupt {
        file: PathBuf,
        offset: u64,
        what: &'static str,
    },
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error("{}: this log belongs to another member, {member:016x}", file.display())]
    Foreign { file: PathBuf, member: u64 },
    #[error("{}: this member's log is missing", .0.display())]
    Missing(PathBuf),
    /// Entries between the snapshot and the log are gone.
    #[error(
        "entries are missing: the log starts after {begin:?}, but the snapshot ends at {snapshot:?}"
    )]
    Gap {
        begin: LogId,
        snapshot: Option<LogId>,
    },
    #[error("segments of {segment_bytes} bytes cannot hold frames of {frame_bytes}")]
    Settings {
        segment_bytes: u64,
        frame_bytes: usize,
    },
    /// An entry that does not follow the last one.
    #[error("expected index {expected}, got {got}")]
    Order { expected: u64, got: u64 },
    /// An attempt to truncate purged entries.
    #[error("entries up to {purged} are purged, {got} cannot be truncated")]
    Purged { purged: u64, got: u64 },
    /// The entries of one call do not fit in a frame.
    #[error("entries of {bytes} bytes are over the limit of {limit_bytes}")]
    TooLarge { bytes: usize, limit_bytes: usize },
    /// No space for entries; votes still fit.
    #[error("the disk is full")]
    Full,
    /// An append after a purge beyond the end of the log, before a durable snapshot covers the purged entries.
    #[error("purged to {0:?}, which no published snapshot covers")]
    Unpublished(LogId),
    /// The log has stopped after an earlier error.
    #[error("the log has failed: {0}")]
    Failed(String),
}

impl Error {
    pub(super) fn io(path: &Path, source: io::Error) -> Self {
        let path = path.to_owned();
        Self::Io { path, source }
    }
}
