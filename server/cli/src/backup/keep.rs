//! Rotation and reporting for `eider backup --keep`.

use std::path::{Path, PathBuf};

use eider_admin::backups::rotation::Rotation;
use eider_admin::backups::store::Store;
use eider_admin::backups::{catalog, records};
use eider_admin::operations::integrity::{BackupConditions, BackupReport, directory_id};
use eider_admin::protocol::{Failure, Tables};

use super::cannot_write;
use crate::request::ask;
use crate::{Global, output};

/// The characters of an error that are sent to the server's log.
const PROBLEM_CHARS_MAX: usize = 500;

/// The directory of a scheduled backup.
pub struct Schedule {
    rotation: Rotation,
    directory: PathBuf,
    /// The name of the new backup.
    name: String,
    keep: usize,
    /// The database's id, if it is known.
    database: Option<String>,
}

impl Schedule {
    /// Finds this database's backups, and deletes those beyond the newest `keep`.
    pub async fn begin(
        directory: &Path,
        name: &str,
        keep: usize,
        conditions: Option<&BackupConditions>,
    ) -> Result<Schedule, Failure> {
        let destination = Store::Directory(directory.to_owned());
        let found = catalog::list(&destination).await?;
        let mut rotation = Rotation::new(destination, found, name, conditions);
        rotation.warning().into_iter().for_each(output::warn);
        rotation.prune(keep).await?;
        Ok(Schedule {
            rotation,
            directory: directory.to_owned(),
            name: name.to_owned(),
            keep,
            database: conditions.and_then(|known| known.owners.first().cloned()),
        })
    }

    /// Renames a backup that may be worse than the older ones. Returns its path.
    pub fn mark_if_doubtful(&mut self, tables: &Tables) -> Result<PathBuf, Failure> {
        let written = self.directory.join(&self.name);
        let marked = self.directory.join(self.rotation.name_for(tables));
        if marked != written {
            std::fs::rename(&written, &marked).map_err(|e| cannot_write(&marked, &e))?;
        }
        Ok(marked)
    }

    /// Unless the new backup is doubtful, deletes the oldest, and updates the directory's erased accounts and revocations.
    pub async fn finish(self, global: &Global) -> Result<(), Failure> {
        self.rotation.finish(self.keep).await?;

        // The server keeps those of its own destination up to date, and a second writer could undo its change.
        let config = global.load_without_secrets().ok();
        let destination = config.and_then(|config| config.backup.directory);
        if destination.is_some_and(|path| directory_id(&path) == directory_id(&self.directory)) {
            return Ok(());
        }
        match (self.database, global.sources().data_directory()) {
            (Some(database), Some(data)) => {
                records::send_to_job(&self.directory, &database, &data).await
            }
            _ => Ok(()),
        }
    }
}

/// Tells the server, or else its database, how the backup into `directory` went.
pub async fn report(global: &Global, directory: &Path, outcome: &Result<(), Failure>) {
    let shorten = |failure: &Failure| {
        failure
            .what
            .chars()
            .take(PROBLEM_CHARS_MAX)
            .collect::<String>()
    };
    let problem = outcome.as_ref().err().map(shorten);
    let directory = directory.canonicalize().ok();
    let directory = directory.map(|path| path.to_string_lossy().into_owned());
    // After a failed backup, this mostly fails for the same reason. The backup is then overdue later.
    if let Err(failure) = ask(global, BackupReport { problem, directory }).await
        && outcome.is_ok()
    {
        output::warn(format_args!(
            "the alerts do not know about this backup: {failure}"
        ));
    }
}
