//! The uploads in a destination. Each is copied once, and stays for as long as the list of any backup names it.
//!
//! A backup writes its list before it copies a file, and a sweep reads the lists after it has seen the files. So a sweep deletes
//! nothing that a backup on another member has just copied.

use std::collections::HashSet;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Write as _};
use std::path::{Path, PathBuf};

use eider_base::clock;
use eider_storage::disk::ClaimingFile;
use eider_uploads::store::is_id;

use super::store::{Scratch, Store, if_found};
use super::{TEMPORARY_MAX_AGE, TEMPORARY_PREFIX, blocking, catalog};

const LIST_ENDING: &str = ".files";

/// Upload ids as numbers, because a large server has millions.
pub(super) type Ids = HashSet<u128>;

pub(super) fn parse_id(text: &str) -> Option<u128> {
    u128::from_str_radix(text, 16).ok().filter(|_| is_id(text))
}

/// Where the list of the backup from `time` is.
pub(super) fn list_key(database: &str, time: &str) -> String {
    format!("{database}/{time}{LIST_ENDING}")
}

/// Uploads in a store: an upload store itself, or a destination's directory for one database.
pub(super) struct Uploads<'a> {
    store: &'a Store,
    /// Empty, or ends with a slash.
    directory: String,
}

/// The result of [`Uploads::fill`].
#[derive(Debug, Default)]
pub(super) struct Filled {
    pub copied: u64,
    /// The files that neither store has.
    pub missing: u64,
}

impl<'a> Uploads<'a> {
    pub fn live(store: &'a Store) -> Self {
        let directory = String::new();
        Uploads { store, directory }
    }

    pub fn backed_up(store: &'a Store, database: &str) -> Self {
        let directory = format!("{database}/uploads/");
        Uploads { store, directory }
    }

    fn key(&self, id: u128) -> String {
        let name = format!("{id:032x}");
        format!("{}{}/{name}", self.directory, &name[..2])
    }

    async fn subdirectories(&self) -> io::Result<Vec<String>> {
        let mut found = self.store.list(&self.directory).await?;
        found.retain(|one| one.bytes.is_none() && one.name.len() == 2);
        let path = |name| format!("{}{name}/", self.directory);
        Ok(found.into_iter().map(|one| path(one.name)).collect())
    }

    async fn present(&self) -> io::Result<Ids> {
        let mut ids = Ids::new();
        for directory in self.subdirectories().await? {
            let files = self.store.list(&directory).await?;
            ids.extend(files.iter().filter_map(|file| parse_id(&file.name)));
        }
        Ok(ids)
    }

    /// Copies the `wanted` files that this store lacks. Those from a bucket pass through the directory `temporary`.
    pub async fn fill(
        &self,
        from: &Uploads<'_>,
        wanted: &Ids,
        temporary: &Path,
    ) -> io::Result<Filled> {
        let scratch = scratch(temporary);
        let present = self.present().await?;
        let mut filled = Filled::default();
        for &id in wanted.difference(&present) {
            let copied = match from.store.fetch(&from.key(id), &scratch.0).await? {
                Some(file) => match self.store.put(&self.key(id), &file).await {
                    // Its owner has just deleted it.
                    Err(_) if !file.try_exists()? => false,
                    put => put.map(|()| true)?,
                },
                None => false,
            };
            filled.copied += u64::from(copied);
            filled.missing += u64::from(!copied);
        }
        Ok(filled)
    }
}

fn scratch(directory: &Path) -> Scratch {
    Scratch::new(directory.join(format!("{TEMPORARY_PREFIX}file")))
}

pub(super) async fn write_list(
    destination: &Store,
    key: &str,
    ids: &Ids,
    temporary: &Path,
) -> io::Result<()> {
    let scratch = scratch(temporary);
    let (path, ids) = (scratch.0.clone(), ids.clone());
    blocking(move || {
        let mut file = BufWriter::new(ClaimingFile(File::create(path)?));
        ids.iter().try_for_each(|id| writeln!(file, "{id:032x}"))?;
        file.flush()
    })
    .await?;
    destination.put(key, &scratch.0).await
}

/// `None` if the backup has no list, and so no uploads.
pub(super) async fn read_list(
    destination: &Store,
    key: &str,
    temporary: &Path,
) -> io::Result<Option<Ids>> {
    let scratch = scratch(temporary);
    let Some(path) = destination.fetch(key, &scratch.0).await? else {
        return Ok(None);
    };
    let key = key.to_owned();
    blocking(move || if_found(parse_list(path, &key))).await
}

fn parse_list(path: PathBuf, key: &str) -> io::Result<Ids> {
    let damaged = || io::Error::other(format!("{key} is damaged"));
    let lines = BufReader::new(File::open(path)?).lines();
    lines
        .map(|line| parse_id(&line?).ok_or_else(damaged))
        .collect()
}

/// Whether a sweep keeps the newest list of uploads if its backup was never finished.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unfinished {
    /// The list stays with its uploads, so that the next backup need not copy them again.
    Keep,
    Discard,
}

/// Deletes the uploads of `database` that no backup needs, and the lists of backups that are gone or were never finished.
pub(super) async fn sweep(
    destination: &Store,
    database: &str,
    backups: &[catalog::Entry],
    unfinished: Unfinished,
    temporary: &Path,
) -> io::Result<()> {
    let uploads = Uploads::backed_up(destination, database);
    let mut unneeded = uploads.present().await?;

    let under_way_since = clock::timestamp().minus_seconds(TEMPORARY_MAX_AGE.as_secs());
    let under_way_since = catalog::time_text(under_way_since);
    let directory = format!("{database}/");
    let found = destination.list(&directory).await?;
    let times = Vec::from_iter(
        found
            .iter()
            .filter_map(|file| file.name.strip_suffix(LIST_ENDING)),
    );
    let newest = times.iter().max().copied();
    for time in times {
        let key = list_key(database, time);
        let has_backup = backups.iter().any(|backup| backup.time == time);
        let is_continued = unfinished == Unfinished::Keep && Some(time) == newest;
        if !has_backup && !is_continued && *time < *under_way_since {
            destination.remove(&key).await?;
        } else if !unneeded.is_empty() {
            let needed = read_list(destination, &key, temporary).await?;
            let needed = needed.unwrap_or_default();
            unneeded.retain(|id| !needed.contains(id));
        }
    }

    for id in unneeded {
        destination.remove(&uploads.key(id)).await?;
    }
    destination.remove_partial(&directory).await;
    for directory in uploads.subdirectories().await? {
        destination.remove_partial(&directory).await;
    }
    Ok(())
}
