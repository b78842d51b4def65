//! Rotation and reporting for `eider backup --keep`.

use std::path::{Path, PathBuf};

use eider_admin::operations::integrity::BackupReport;
use eider_admin::protocol::{Failure, FailureKind, Tables};

use super::{cannot_write, rotation};
use crate::request::ask;
use crate::{Global, output};

/// The characters of an error that are sent to the server's log.
const PROBLEM_CHARS_MAX: usize = 500;

/// Renames a backup that may be worse than the older ones, so that no later run counts it in their place. Returns its path.
pub fn mark_if_doubtful(directory: &Path, name: &str, tables: &Tables) -> Result<PathBuf, Failure> {
    let written = directory.join(name);
    if doubt(tables).is_none() {
        return Ok(written);
    }
    let marked = directory.join(format!("doubtful-{name}"));
    std::fs::rename(&written, &marked).map_err(|e| cannot_write(&marked, &e))?;
    Ok(marked)
}

/// Deletes all but the newest `keep` backups, unless the new one, which has these `tables`, may be worse than they are.
pub fn prune(directory: &Path, newest: &str, keep: usize, tables: &Tables) -> Result<(), Failure> {
    if let Some(doubt) = doubt(tables) {
        output::warn(format_args!("no older backup is deleted, because {doubt}"));
        return Ok(());
    }
    rotation::prune(directory, newest, keep).map_err(|e| {
        let what = format!("cannot delete old backups in {}: {e}", directory.display());
        Failure::new(FailureKind::Failed, what)
    })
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

/// Tells the server, or else its database, how the backup went.
pub async fn report(global: &Global, outcome: &Result<(), Failure>) {
    let shorten = |failure: &Failure| {
        failure
            .what
            .chars()
            .take(PROBLEM_CHARS_MAX)
            .collect::<String>()
    };
    let problem = outcome.as_ref().err().map(shorten);
    // After a failed backup, this mostly fails for the same reason. The backup is then overdue later.
    if let Err(failure) = ask(global, BackupReport { problem }).await
        && outcome.is_ok()
    {
        output::warn(format_args!(
            "the alerts do not know about this backup: {failure}"
        ));
    }
}
