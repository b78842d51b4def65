//! The statistics of jemalloc, which is the binary's allocator. SQLite and AWS-LC use that of the C library.

use tikv_jemalloc_ctl::{epoch, stats};

/// Sizes in bytes.
#[derive(Clone, Copy, Default)]
pub(super) struct Heap {
    /// Allocated, and not freed yet.
    pub live: u64,
    /// Freed, but not returned to the system: the gaps between live allocations, and pages that became empty in the last seconds.
    pub reusable: u64,
}

pub(super) fn read() -> Option<Heap> {
    // The statistics are a snapshot, which a new epoch renews.
    epoch::advance().ok()?;
    let live = stats::allocated::read().ok()? as u64;
    let metadata = stats::metadata::read().ok()? as u64;
    let resident = stats::resident::read().ok()? as u64;
    Some(Heap {
        live,
        reusable: resident.saturating_sub(live + metadata),
    })
}
