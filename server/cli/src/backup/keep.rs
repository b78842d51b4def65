//! Rotation and reporting for `eider backup --keep`.

use std::io;
use std::path::{Path, PathBuf};

use eider_admin::operations::integrity::{BackupConditions, BackupReport};
use eider_admin::protocol::{Failure, FailureKind, Tables};

use super::{cannot_write, rotation};
use crate::request::ask;
use crate::{Global, output};

/// The characters of an error that are sent to the server's log.
const PROBLEM_CHARS_MAX: usize = 500;

/// The directory of a scheduled backup.
pub struct Schedule {
    directory: PathBuf,
    /// The name of the new backup.
    name: String,
    keep: usize,
    /// The earlier backups of this database, the oldest first.
    own: Vec<String>,
    /// Why the new backup may be worse than those.
    doubt: Option<String>,
}

impl Schedule {
    /// Finds this database's backups. Unless it is doubtful, deletes those beyond the newest `keep`, which makes room after
    /// `keep` was lowered. Without `conditions`, none counts as its own.
    pub fn begin(
        directory: &Path,
        name: &str,
        keep: usize,
        conditions: Option<&BackupConditions>,
    ) -> Result<Schedule, Failure> {
        let owners = conditions.map_or(&[][..], |known| known.owners.as_slice());
        let found = rotation::sort(directory, name, owners);
        let found = found.map_err(|e| cannot_prune(directory, &e))?;
        if let Some(first) = found.left_alone.first() {
            output::warn(format_args!(
                "backups that are not known to be this database's, or are dated in the future, are neither counted nor deleted: \
                 {}, for example {first}",
                found.left_alone.len()
            ));
        }

        let mut doubt = conditions.and_then(|known| known.doubt.clone());
        if doubt.is_none() && conditions.is_some() && found.has_only_foreign {
            doubt = Some(format!(
                "{} has only the backups of another database (after a new start, move them away)",
                directory.display()
            ));
        }
        let mut schedule = Schedule {
            directory: directory.to_owned(),
            name: name.to_owned(),
            keep,
            own: found.own,
            doubt,
        };
        if schedule.doubt.is_none() {
            schedule.prune(keep)?;
        }
        Ok(schedule)
    }

    /// Renames a backup that may be worse than the older ones, so that no later run counts it in their place. Returns its path.
    pub fn mark_if_doubtful(&mut self, tables: &Tables) -> Result<PathBuf, Failure> {
        if let Some(doubt) = doubt(tables) {
            self.doubt = Some(doubt.to_owned());
        }
        let written = self.directory.join(&self.name);
        if self.doubt.is_none() {
            return Ok(written);
        }

        let marked = self.directory.join(format!("doubtful-{}", self.name));
        std::fs::rename(&written, &marked).map_err(|e| cannot_write(&marked, &e))?;
        Ok(marked)
    }

    /// Deletes all but the newest `keep` backups. Fails if the new one is doubtful, so that a script does not go on.
    pub fn finish(mut self) -> Result<(), Failure> {
        if let Some(doubt) = &self.doubt {
            let what = format!("the backup is doubtful and replaces no older one, because {doubt}");
            return Err(Failure::new(FailureKind::Failed, what).hint("run `eider check`"));
        }

        let earlier = self.keep - 1;
        self.prune(earlier)?;
        rotation::remove_partial(&self.directory);
        Ok(())
    }

    /// Deletes all but the newest `keep` of the earlier backups.
    fn prune(&mut self, keep: usize) -> Result<(), Failure> {
        let excess = self.own.len().saturating_sub(keep);
        for name in self.own.drain(..excess) {
            let removed = std::fs::remove_file(self.directory.join(name));
            removed.map_err(|e| cannot_prune(&self.directory, &e))?;
        }
        Ok(())
    }
}

fn cannot_prune(directory: &Path, error: &io::Error) -> Failure {
    let what = format!(
        "cannot delete old backups in {}: {error}",
        directory.display()
    );
    Failure::new(FailureKind::Failed, what)
}

fn doubt(tables: &Tables) -> Option<&'static str> {
    let mut all = tables.tables.iter();
    if tables.damage.is_some() {
        Some("the database is damaged")
    } else if !all.any(|one| one.table == "account" && one.rows > 0) {
        // A server whose volume is lost or not mounted starts with a new database.
        Some("the database has no accounts")
    } else {
        None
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
