//! The server's own backups, and the rules that they share with `eider backup --keep`.
//!
//! A destination, which is a directory or a bucket, has these files. `ID` is the [database's id](eider_storage::identity).
//!
//! | File | Content |
//! |---|---|
//! | `TIME.backup`, in a bucket `ID/TIME.backup` | The database |
//! | `ID/TIME.files` | The ids of the uploads that this backup needs |
//! | `ID/uploads/` | Those uploads, laid out like an upload store |
//! | `ID/erased-accounts`, `ID/revocations` | The *records* of what must not come back |
//! | `ID/holder` | When the [`holder`] last began a backup, or adopted the destination |
//!
//! So an empty or different database writes to none of another one's files. And because no user knows the id, nobody can name a
//! backup to a bucket that would copy it for the holder of an upload link.

pub mod archive;
pub mod catalog;
pub mod catch_up;
mod downtime;
mod files;
pub mod holder;
pub mod local;
pub mod records;
pub mod restore;
pub mod rotation;
pub mod schedule;
pub mod store;
pub mod write;

use std::fmt::Display;
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

use aws_lc_rs::digest;

use crate::protocol::{Failure, FailureKind};

/// The beginning of the names of temporary backups.
pub const TEMPORARY_PREFIX: &str = "eider-backup.tmp-";
/// With a time in microseconds, this names the directory into which `eider restore --replace` moves the database.
pub const REPLACED_PREFIX: &str = "replaced-";
/// A temporary file of this age was left by a process that was killed.
const TEMPORARY_MAX_AGE: Duration = Duration::from_hours(24);

/// Deletes the temporary files that killed processes have left. Recent ones are kept, because they may still be in use.
pub fn remove_leftovers(directory: &Path, is_temporary: impl Fn(&str) -> bool) {
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        let age = || entry.metadata().ok()?.modified().ok()?.elapsed().ok();
        let is_ours = is_temporary(&entry.file_name().to_string_lossy());
        if is_ours && age().is_some_and(|age| age > TEMPORARY_MAX_AGE) {
            let _ = std::fs::remove_file(entry.path());
        }
    }
}

/// The SHA-256 hash of all that is left to read.
///
/// # Errors
/// If reading fails.
pub fn hash_of(from: &mut dyn Read) -> io::Result<Vec<u8>> {
    let mut hash = digest::Context::new(&digest::SHA256);
    let mut buffer = vec![0; 1 << 16];
    loop {
        match from.read(&mut buffer)? {
            0 => return Ok(hash.finish().as_ref().to_vec()),
            length => hash.update(&buffer[..length]),
        }
    }
}

pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

/// Converts an error to "cannot `work`: error".
fn cannot(work: impl Display) -> impl FnOnce(io::Error) -> Failure {
    let work = work.to_string();
    move |error| Failure {
        is_disk_full: error.kind() == io::ErrorKind::StorageFull,
        ..Failure::new(FailureKind::Failed, format!("cannot {work}: {error}"))
    }
}
