//! Writes the file of `eider backup --keep` or `--uploads`, even if the data directory has no room for the temporary file.

use std::fs::File;
use std::path::Path;

use eider_admin::protocol::{Failure, FailureKind};
use eider_storage::BackupFile;

use super::{Backup, Summary, cannot_write, write, write_database};
use crate::Global;

/// The data directory is tried first, because the target may not be mounted in the server's container.
pub(super) async fn write_file(
    global: &Global,
    backup: &Backup,
    target: &Path,
) -> Result<Summary, Failure> {
    let refused = match copy_to(global, backup, target).await {
        Err(failure) if backup.temp_dir.is_none() && failure.is_disk_full => failure,
        result => return result,
    };

    write_in_place(global, backup, target)
        .await
        .map_err(|failure| Failure {
            what: format!(
                "{}; using only the target's directory failed too: {}",
                refused.what, failure.what
            ),
            hint: refused.hint.or(failure.hint),
            ..failure
        })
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
    if !target.exists() {
        let what = format!("the server sees another directory at {}", target.display());
        return Err(Failure::new(FailureKind::Failed, what));
    }
    Ok(Summary::from(tables))
}
