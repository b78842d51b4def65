//! Keeps a backup of the database out of the disk space that is [kept for messages](eider_storage::disk).

use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Duration;

use eider_config::{Config, Engine};
use eider_storage::{BackupFile, Error, disk};

use crate::protocol::{Failure, FailureKind};

const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// What a backup of unknown size claims, which is more than it writes between two checks.
const STEP_BYTES: u64 = 16 * disk::MIB;

/// Runs `backup`, which writes to `target`. It is not started if it cannot fit, and is stopped when it no longer does.
pub(crate) async fn guard<T>(
    config: &Config,
    target: &Path,
    backup: impl Future<Output = Result<T, Error>>,
) -> Result<T, Failure> {
    let parent = target.parent().unwrap_or(target);
    // The backup itself reports a directory that cannot be used.
    let Ok(directory) = File::open(parent) else {
        return Ok(backup.await?);
    };

    // This has the same temporary file as `backup`, and deletes it if that is stopped.
    let file = BackupFile::new(target)?;
    tokio::select! {
        biased;
        error = claim_until_refused(config, &directory, file.path()) => {
            let what = format!("cannot write the backup in {}: {error}", parent.display());
            let hint = "write it to another disk; with -, --uploads or --keep, also name a directory there with --temp-dir";
            Err(Failure {
                is_disk_full: true,
                ..Failure::new(FailureKind::Failed, what).hint(hint)
            })
        }
        written = backup => Ok(written?),
    }
}

/// Holds a claim for the part of the backup that is still to be written, so that uploads cannot take its space.
async fn claim_until_refused(config: &Config, directory: &File, part: &Path) -> io::Error {
    let length = |path: &Path| std::fs::metadata(path).map_or(0, |file| file.len());
    let expected = match config.storage.engine {
        Engine::Sqlite => Some(length(&config.sqlite_file())),
        Engine::Postgres => None,
    };
    loop {
        let rest = expected.map_or(STEP_BYTES, |all| all.saturating_sub(length(part)));
        match disk::claim(directory, rest) {
            Ok(_claim) => tokio::time::sleep(CHECK_INTERVAL).await,
            Err(error) => return error,
        }
    }
}
