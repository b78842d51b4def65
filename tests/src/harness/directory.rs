//! Temporary directories that no other process uses, not even an earlier one with the same process id.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::path::{Path, PathBuf};

/// Creates an empty directory `PREFIX-PID-RANDOM` in `parent`.
pub fn new_directory(parent: &Path, prefix: &str) -> io::Result<PathBuf> {
    loop {
        // Short, because the path of a Unix socket inside it is limited to 107 bytes.
        let random = RandomState::new().hash_one(()) & 0xff_ffff;
        let path = parent.join(format!("{prefix}-{}-{random:06x}", std::process::id()));
        match std::fs::create_dir(&path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            created => return created.map(|()| path),
        }
    }
}
