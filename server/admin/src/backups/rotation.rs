//! Decides which backups a new one replaces, for the server's schedule and for `eider backup --keep`.

use super::catalog::{self, DOUBTFUL, Entry, Kind};
use super::store::Store;
use super::{TEMPORARY_PREFIX, cannot, files, remove_leftovers};
use crate::operations::integrity::BackupConditions;
use crate::protocol::{Failure, FailureKind, Tables};

pub(super) const DAMAGED: &str = "the database is damaged";
pub(super) const NO_ACCOUNTS: &str = "the database has no accounts";
/// This many doubtful backups are written even if fewer good ones are kept.
const DOUBTFUL_MIN: usize = 3;

/// The destination of a scheduled backup.
pub struct Rotation {
    destination: Store,
    /// The name of the new backup, unless it is doubtful.
    name: String,
    /// The earlier backups of this database, the oldest first.
    own: Vec<Entry>,
    /// Those of another or an unknown database, and those that are dated in the future, because a clock was or is wrong.
    left_alone: Vec<Entry>,
    /// Why the new backup may be worse than the earlier ones.
    doubt: Option<String>,
    /// The number of this database's doubtful backups.
    doubtful: usize,
}

impl Rotation {
    /// Sorts the destination's backups before the one named `name` is written. Without `conditions`, none counts as this
    /// database's.
    pub fn new(
        destination: Store,
        found: Vec<Entry>,
        name: &str,
        conditions: Option<&BackupConditions>,
    ) -> Rotation {
        let owners = conditions.map_or(&[][..], |known| known.owners.as_slice());
        let is_own_doubtful = |one: &&Entry| one.kind == Kind::Doubtful && one.belongs_to(owners);
        let doubtful = found.iter().filter(is_own_doubtful).count();
        let good = Vec::from_iter(found.into_iter().filter(|one| one.kind == Kind::Good));
        let has_own = good.iter().any(|one| one.belongs_to(owners));
        let has_only_foreign = !has_own && good.iter().any(|one| !one.owners.is_empty());

        let mut doubt = conditions.and_then(|known| known.doubt.clone());
        if doubt.is_none() && conditions.is_some() && has_only_foreign {
            doubt = Some(format!(
                "{destination} has only the backups of another database (restore one, or after a new start, move them away)"
            ));
        }
        let is_earlier = |one: &Entry| one.belongs_to(owners) && one.name.as_str() < name;
        let (own, left_alone) = good.into_iter().partition(is_earlier);
        Rotation {
            destination,
            name: name.to_owned(),
            own,
            left_alone,
            doubt,
            doubtful,
        }
    }

    /// A warning, if some backups are neither counted nor deleted.
    pub fn warning(&self) -> Option<String> {
        let first = self.left_alone.first()?;
        Some(format!(
            "backups that are not known to be this database's, or are dated in the future, are neither counted nor deleted: \
             {}, for example {}",
            self.left_alone.len(),
            first.name
        ))
    }

    pub(super) fn is_doubtful(&self) -> bool {
        self.doubt.is_some()
    }

    /// Fails if the new backup would be one doubtful backup too many. None is deleted instead, because any may be the best.
    pub(super) fn limit_doubtful(&self, keep: usize) -> Result<(), Failure> {
        let (count, destination) = (self.doubtful, &self.destination);
        match &self.doubt {
            Some(doubt) if count >= keep.max(DOUBTFUL_MIN) => {
                let what = format!(
                    "no backup is written: {destination} has {count} doubtful ones, and this would be another, because {doubt}"
                );
                let hint = "correct that, or delete doubtful backups that you do not need";
                Err(Failure::new(FailureKind::Failed, what).hint(hint))
            }
            _ => Ok(()),
        }
    }

    /// The size of this database's earlier backups.
    pub(super) fn own_bytes(&self) -> u64 {
        self.own.iter().map(|one| one.bytes).sum()
    }

    /// Unless the database is doubtful, deletes all but the newest `keep` of its earlier backups, and what killed
    /// processes have left. Before the new one is written, that makes room on a full disk.
    ///
    /// # Errors
    /// If a file cannot be deleted.
    pub async fn prune(&mut self, keep: usize) -> Result<(), Failure> {
        if self.doubt.is_some() {
            return Ok(());
        }
        let destination = &self.destination;
        if let Store::Directory(directory) = destination.clone() {
            let remove = move || remove_leftovers(&directory, is_partial);
            let _ = tokio::task::spawn_blocking(remove).await;
        }

        let failed = || cannot(format!("delete old backups in {destination}"));
        let excess = self.own.len().saturating_sub(keep);
        for old in Vec::from_iter(self.own.drain(..excess)) {
            let key = catalog::key(destination, old.id(), &old.name);
            destination.remove(&key).await.map_err(failed())?;
            let list = files::list_key(old.id(), &old.time);
            destination.remove(&list).await.map_err(failed())?;
        }
        Ok(())
    }

    /// The name for the new backup, which has these tables. It marks one that may be worse than the older ones, so that no later
    /// run counts it in their place.
    pub fn name_for(&mut self, tables: &Tables) -> String {
        if let Some(doubt) = doubt(tables) {
            self.doubt = Some(doubt.to_owned());
        }
        match self.doubt {
            Some(_) => format!("{DOUBTFUL}{}", self.name),
            None => self.name.clone(),
        }
    }

    /// Deletes all but the newest `keep` backups, including the new one.
    ///
    /// # Errors
    /// If the new one is doubtful, so that a script does not go on, or if a file cannot be deleted.
    pub async fn finish(mut self, keep: usize) -> Result<(), Failure> {
        if let Some(doubt) = &self.doubt {
            let what = format!("the backup is doubtful and replaces no older one, because {doubt}");
            return Err(Failure::new(FailureKind::Failed, what).hint("run `eider check`"));
        }

        self.prune(keep - 1).await
    }
}

/// Whether this is the file of an interrupted backup. The directory may have other programs' files too.
fn is_partial(name: &str) -> bool {
    let backup = name.split_inclusive(".backup").next().unwrap_or_default();
    name.starts_with(TEMPORARY_PREFIX)
        || (name.ends_with(".part") && catalog::parse(backup).is_some())
}

fn doubt(tables: &Tables) -> Option<&'static str> {
    let mut all = tables.tables.iter();
    if tables.damage.is_some() {
        Some(DAMAGED)
    } else if !all.any(|one| one.table == "account" && one.rows > 0) {
        // A server whose volume is lost or not mounted starts with a new database.
        Some(NO_ACCOUNTS)
    } else {
        None
    }
}
