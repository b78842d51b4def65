//! Finds damage in an SQLite file, and records it in a file beside the database, which may accept no more writes.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use rusqlite::Connection;

use super::error;
use crate::Error;
use crate::damage::NoticedDamage;

pub(super) const REPAIR: &str = "stop the server, save what is readable with `eider storage salvage FILE`, \
     and restore that file or a backup";

/// The record of a database's damage.
pub(crate) struct DamageRecord {
    file: PathBuf,
    /// For a disk that refuses the file too.
    noticed: NoticedDamage,
}

impl DamageRecord {
    pub(super) fn of(database: &Path) -> DamageRecord {
        let mut file = database.as_os_str().to_owned();
        file.push("-damage");
        DamageRecord {
            file: file.into(),
            noticed: NoticedDamage::default(),
        }
    }

    /// Records the error if it means damage.
    pub(super) fn notice(&self, failure: &Error) {
        if self.noticed.notice(failure) {
            tracing::error!(%failure, "the database is damaged; run `eider check`");
            let reason = self.noticed.get().unwrap_or_default();
            if let Err(error) = fs::write(&self.file, reason) {
                tracing::warn!(%error, "cannot write {}", self.file.display());
            }
        }
    }

    pub(super) fn reason(&self) -> Option<String> {
        let stored = || fs::read_to_string(&self.file).ok();
        self.noticed.get().or_else(stored)
    }

    pub(super) fn remove(&self) -> Result<(), Error> {
        self.noticed.take();
        match fs::remove_file(&self.file) {
            Err(e) if e.kind() != ErrorKind::NotFound => {
                Err(Error::Other(format!("{}: {e}", self.file.display())))
            }
            _ => Ok(()),
        }
    }
}

/// Reads every page, and compares each index with its table.
pub(super) fn check_integrity(connection: &Connection) -> Result<(), Error> {
    let checked = connection.query_row("PRAGMA integrity_check(1)", [], |row| {
        row.get::<_, String>(0)
    });
    match checked.map_err(error) {
        Ok(result) if result == "ok" => Ok(()),
        // The full-text index reports some damage as a general error.
        Ok(problem) | Err(Error::Other(problem)) => {
            let problem = problem.lines().next_back().unwrap_or_default();
            Err(Error::Corrupt(format!(
                "the integrity check fails: {problem}"
            )))
        }
        Err(failure) => Err(failure),
    }
}
