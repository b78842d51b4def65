//! What both engines need to report the damage that real work meets.
//!
//! The first [`Error::Corrupt`] of a database is recorded. The record outlasts a restart, and only a successful
//! [`Maintenance::verify`](crate::Maintenance::verify) removes it. A restore or a copy does not take it along.
//! PostgreSQL's record of lost rows is stricter: see [`accept_loss`](crate::accept_loss).

use parking_lot::Mutex;

use crate::tables::TABLES;
use crate::{Error, Finding, TableCount};

/// The reason for damage that this process has met.
#[derive(Default)]
pub(crate) struct NoticedDamage(Mutex<Option<String>>);

impl NoticedDamage {
    /// Keeps the reason if the error means damage, and no earlier reason is kept. Returns whether it did.
    pub(crate) fn notice(&self, error: &Error) -> bool {
        let Error::Corrupt(reason) = error else {
            return false;
        };
        let mut noticed = self.0.lock();
        let is_first = noticed.is_none();
        if is_first {
            *noticed = Some(reason.clone());
        }
        is_first
    }

    /// Keeps this reason instead of an earlier one.
    pub(crate) fn replace(&self, reason: &str) {
        *self.0.lock() = Some(reason.to_owned());
    }

    /// Forgets this reason, unless another one has replaced it.
    pub(crate) fn forget(&self, reason: &str) {
        self.0.lock().take_if(|noticed| noticed.as_str() == reason);
    }

    pub(crate) fn get(&self) -> Option<String> {
        self.0.lock().clone()
    }

    pub(crate) fn take(&self) -> Option<String> {
        self.0.lock().take()
    }
}

/// The finding of `eider check` for recorded damage. `repair` is the engine's remedy.
pub(crate) fn finding(reason: &str, repair: &str) -> Finding {
    Finding {
        problem: format!("the database is damaged: {reason}"),
        effect: "some data cannot be read or changed, and backups can fail".into(),
        remedy: format!("check the disk; {repair}; see \"A damaged database\" in the manual"),
    }
}

/// Fails if fewer rows were `read` from a table than the engine has counted in it. `counted` is in the order of [`TABLES`].
pub(crate) fn check_all_read(read: &[TableCount], counted: &[u64]) -> Result<(), Error> {
    assert_eq!(counted.len(), TABLES.len());
    for (read, counted) in read.iter().zip(counted) {
        if read.rows < *counted {
            return Err(Error::Corrupt(format!(
                "only {} of the {counted} rows of the table {} can be read",
                read.rows, read.table
            )));
        }
    }
    Ok(())
}
