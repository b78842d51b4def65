//! Writes the file of `eider backup --keep` or `--uploads`. The server writes into the target's directory if it can, so that the
//! data directory needs no room for a temporary file.

use std::fs::File;
use std::path::Path;

use eider_admin::protocol::Failure;
use eider_storage::BackupFile;

use super::{Backup, Summary, cannot_write, write, write_database};
use crate::Global;

/// `is_reachable` is false if the server cannot write into the target's directory, as when that is mounted in another container.
pub(super) async fn write_file(
    global: &Global,
    backup: &Backup,
    target: &Path,
    is_reachable: bool,
) -> Result<Summary, Failure> {
    if is_reachable && backup.temp_dir.is_none() {
        match write_in_place(global, backup, target).await {
            Ok(summary) => return Ok(summary),
            // The backup itself does not fit.
            Err(failure) if !backup.uploads && failure.is_disk_full => {
                return Err(failure);
            }
            // The target may lack room for the temporary file too, or be on a file system on which SQLite does not work.
            Err(_) => {}
        }
    }
    copy_to(global, backup, target).await
}

async fn copy_to(global: &Global, backup: &Backup, target: &Path) -> Result<Summary, Failure> {
    // `BackupFile` writes under a temporary name until `finish`, so that an incomplete backup never has the target's name.
    let file = BackupFile::new(target)?;
    let open = File::create_new(file.path()).map_err(|e| cannot_write(target, &e))?;
    let summary = write(global, backup, open).await?;
    file.finish()?;
    Ok(summary)
}

/// Lets the server write into the target's directory.
async fn write_in_place(
    global: &Global,
    backup: &Backup,
    target: &Path,
) -> Result<Summary, Failure> {
    if backup.uploads {
        let beside = Backup {
            temp_dir: target.parent().map(Path::to_owned),
            ..backup.clone()
        };
        return copy_to(global, &beside, target).await;
    }

    let tables = write_database(global, target.to_owned()).await?;
    Ok(Summary::from(tables))
}
