//! Finds a backup in a destination, and brings back its uploads and records, for `eider restore`.

use std::io;
use std::path::{Path, PathBuf};

use eider_base::clock;
use eider_config::Config;
use eider_storage::identity::{MARKER, MARKER_KEY};
use eider_uploads::store::owner::id_of_marker;

use super::catalog::{self, Entry, Kind};
use super::downtime::Downtime;
use super::files::{self, Uploads};
use super::store::{Scratch, Store};
use super::{TEMPORARY_PREFIX, blocking, cannot, records, write};
use crate::protocol::{Failure, FailureKind};

const LIST_HINT: &str = "choose one from `eider restore --list`, and pass it with --name";

/// The configured destination, and its backups.
///
/// # Errors
/// If there is no destination, or it cannot be listed.
pub async fn list(config: &Config) -> Result<(Store, Vec<Entry>), Failure> {
    let destination = write::existing_destination(config, None).await?;
    let found = catalog::list(&destination).await?;
    Ok((destination, found))
}

/// The newest good backup. The database to restore is lost, so only the backups can tell which one is meant.
fn latest<'a>(all: &'a [Entry], now: &str) -> Result<&'a Entry, &'static str> {
    let mut good = all.iter().filter(|one| one.kind == Kind::Good);
    let newest = good.next_back().ok_or("has no good backup")?;
    if newest.owners.is_empty() {
        return Err("has a newest backup that cannot be read, or whose database is unknown");
    }
    if good.any(|one| !one.owners.is_empty() && !one.belongs_to(&newest.owners)) {
        return Err("has the backups of several databases");
    }
    if newest.time.as_str() > now {
        return Err("has a backup that is dated in the future, so a clock is or was wrong");
    }
    Ok(newest)
}

/// The backup to restore.
pub struct Chosen {
    destination: Store,
    entry: Entry,
    /// What the operator should know about it.
    pub warnings: Vec<String>,
}

impl Chosen {
    /// The backup with this name in the configured destination, or else the newest good one.
    ///
    /// # Errors
    /// If there is none, or it is not certain which one is meant.
    pub async fn find(config: &Config, name: Option<&str>) -> Result<Chosen, Failure> {
        let (destination, all) = list(config).await?;
        let entry = match name {
            Some(name) => {
                let found = all.iter().find(|one| one.name == name);
                found.ok_or("has no backup of that name")
            }
            None => latest(&all, &catalog::time_text(clock::timestamp())),
        };
        let entry = entry.map_err(|why| {
            Failure::new(FailureKind::NotFound, format!("{destination} {why}")).hint(LIST_HINT)
        })?;

        let is_newer = |one: &&Entry| one.time > entry.time && one.belongs_to(&entry.owners);
        let newer = all.iter().rev().find(is_newer).filter(|_| name.is_none());
        let warning = |newer: &Entry| format!("a newer backup is passed over: {}", newer.name);
        Ok(Chosen {
            warnings: Vec::from_iter(newer.map(warning)),
            entry: entry.clone(),
            destination,
        })
    }

    /// A backup that is named by its path, if its directory is a destination with more of that database.
    pub async fn of_file(path: &Path) -> Option<Chosen> {
        let path = std::path::absolute(path).ok()?;
        let directory = path.parent()?;
        let destination = Store::Directory(directory.to_owned());
        let entry = catalog::of_file(path.clone(), path.metadata().ok()?.len()).await?;
        let has_more = !entry.id().is_empty() && directory.join(entry.id()).is_dir();
        has_more.then_some(Chosen {
            destination,
            entry,
            warnings: Vec::new(),
        })
    }

    pub fn describe(&self) -> String {
        format!("{} from {}", self.entry.name, self.destination)
    }

    /// Returns the local path of the database's backup, and adds the records to those in the data directory. From a bucket, the
    /// backup is downloaded into `temporary`, under its own name, because an interrupted restore continues only from that.
    ///
    /// # Errors
    /// If the destination cannot be read, or there is no room.
    pub async fn fetch(&mut self, config: &Config, temporary: &Path) -> Result<PathBuf, Failure> {
        let (destination, entry) = (&self.destination, &self.entry);
        let key = catalog::key(destination, entry.id(), &entry.name);
        let fetched = async {
            tokio::fs::create_dir_all(temporary).await?;
            let file = destination
                .fetch(&key, &temporary.join(&entry.name))
                .await?;
            file.ok_or(io::Error::from(io::ErrorKind::NotFound))
        };
        let fetched = fetched.await;
        let file = fetched.map_err(cannot(format_args!("read {}", self.describe())))?;
        if !entry.id().is_empty() {
            let (directory, always) = (&config.data_directory, Downtime::default());
            let fetched = records::fetch_all(destination, entry.id(), directory, &always).await?;
            self.warnings.extend(fetched.warnings);
        }
        Ok(file)
    }

    /// Copies the backup's uploads that the upload store lacks, and its marker. Returns their number, or `None` if the backup
    /// includes none. `file` is the result of [`Chosen::fetch`].
    ///
    /// # Errors
    /// If a store fails, or this server has no upload store.
    pub async fn restore_uploads(
        &mut self,
        config: &Config,
        file: &Path,
        temporary: &Path,
    ) -> Result<Option<u64>, Failure> {
        let (destination, database) = (&self.destination, self.entry.id());
        if database.is_empty() {
            return Ok(None);
        }
        let failed = || cannot(format!("restore the uploads from {destination}"));
        let list = files::list_key(database, &self.entry.time);
        let wanted = files::read_list(destination, &list, temporary).await;
        let Some(wanted) = wanted.map_err(failed())? else {
            return Ok(None);
        };
        let Some(store) = Store::of_uploads(config) else {
            let what = "the backup contains uploaded files, but this server has no upload store";
            let failure = Failure::new(FailureKind::Configuration, what);
            return match wanted.is_empty() {
                true => Ok(None),
                false => Err(failure.hint("set uploads.directory or uploads.bucket.name")),
            };
        };

        if let Store::Directory(path) = &store {
            tokio::fs::create_dir_all(path).await.map_err(failed())?;
        }
        let (from, to) = (
            Uploads::backed_up(destination, database),
            Uploads::live(&store),
        );
        let filled = to.fill(&from, &wanted, temporary).await;
        let filled = filled.map_err(failed())?;
        let marked = write_marker(&store, file, temporary).await;
        marked.map_err(failed())?;
        if filled.missing > 0 {
            let warning = format!("uploaded files that the backup lacks: {}", filled.missing);
            self.warnings.push(warning);
        }
        Ok(Some(filled.copied))
    }
}

fn marker_key(name: &str) -> String {
    format!("{}/{name}", &MARKER[..2])
}

/// The name of the marker file of an SQLite database or a backup, if it has one.
async fn marker_of(database: &Path) -> io::Result<Option<String>> {
    let path = database.to_owned();
    let read = move || eider_storage::backup_meta(&path, MARKER_KEY).map_err(io::Error::other);
    let name = blocking(read).await?;
    let name = name.map(|name| String::from_utf8_lossy(&name).into_owned());
    Ok(name.filter(|name| id_of_marker(name).is_some()))
}

async fn write_marker(store: &Store, backup: &Path, temporary: &Path) -> io::Result<()> {
    let Some(name) = marker_of(backup).await? else {
        return Ok(());
    };
    let empty = Scratch::new(temporary.join(format!("{TEMPORARY_PREFIX}marker")));
    tokio::fs::write(&empty.0, "").await?;
    store.put(&marker_key(&name), &empty.0).await
}

/// Deletes the marker of the SQLite database that `backup` is about to replace, if that is another one. It is left by a server
/// that has started on an empty disk, and would make the upload store look shared.
///
/// # Errors
/// If a file cannot be read or deleted.
pub async fn remove_replaced_marker(config: &Config, backup: &Path) -> io::Result<()> {
    let database = config.sqlite_file();
    let (true, Some(store)) = (database.exists(), Store::of_uploads(config)) else {
        return Ok(());
    };
    let Some(replaced) = marker_of(&database).await? else {
        return Ok(());
    };
    if marker_of(backup).await?.is_some_and(|own| own != replaced) {
        store.remove(&marker_key(&replaced)).await?;
        let holder = marker_key(&format!("{replaced}.holder"));
        store.remove(&holder).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_backup_is_chosen_only_if_that_is_certain() {
        let choose = |all: &[(&str, &str)]| {
            let entry = |(day, owner): &(&str, &str)| {
                catalog::entry(&format!("{day}T030000Z.backup"), owner)
            };
            let all = Vec::from_iter(all.iter().map(entry));
            latest(&all, "2020-06-01T000000Z").map(|one| one.name[..10].to_owned())
        };
        let (first, second) = (("2020-01-01", "a"), ("2020-01-02", "a"));
        let empty_server = ("doubtful-2020-01-03", "b");
        assert_eq!(choose(&[first, second, empty_server]).unwrap(), second.0);
        assert!(choose(&[empty_server]).is_err());
        assert!(choose(&[first, ("2020-01-03", "b")]).is_err());
        assert!(choose(&[first, ("2030-01-01", "a")]).is_err());
    }
}
