//! The directory of the import's temporary databases, which may share its disk with a running server.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};

use eider_storage::disk;

use crate::sink::Error;

const WRITES_PER_CHECK: u32 = 100;
/// What may be written between two checks.
const STEP_BYTES: u64 = 4 * disk::MIB;

static DIRECTORY: OnceLock<(PathBuf, File)> = OnceLock::new();
static WRITES: AtomicU32 = AtomicU32::new(0);

/// Names the directory that [`check_space`] looks at.
pub(crate) fn watch(directory: &Path) {
    if let Ok(open) = File::open(directory) {
        let _ = DIRECTORY.set((directory.to_owned(), open));
    }
}

/// Call it before each write. Fails before the databases take the space that is kept for messages.
pub(crate) fn check_space() -> Result<(), Error> {
    let writes = WRITES.fetch_add(1, Ordering::Relaxed);
    match DIRECTORY.get() {
        Some((path, open)) if writes.is_multiple_of(WRITES_PER_CHECK) => {
            disk::claim(open, STEP_BYTES)
                .map(drop)
                .map_err(|error| Error::Sink(format!("{}: {error}", path.display())))
        }
        _ => Ok(()),
    }
}
