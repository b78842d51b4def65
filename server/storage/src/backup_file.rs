//! A backup file is written under a temporary name, so that a file with the final name is always complete.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use rusqlite::OptionalExtension as _;

use crate::Error;
use crate::sqlite::maintenance::{copy_pages, open_to_read};
use crate::sqlite::{error, migrate};

/// Refuses a backup that is shorter than its SQLite header says. SQLite itself would read the end of a partial page as zeros.
pub(crate) fn check_complete(path: &Path) -> Result<(), Error> {
    let mut header = [0; 32];
    let read = File::open(path).and_then(|file| {
        file.read_exact_at(&mut header, 0)?;
        Ok(file.metadata()?.len())
    });
    // Opening the file as a database reports anything else that is wrong with it.
    let Some(length) = read
        .ok()
        .filter(|_| header.starts_with(b"SQLite format 3\0"))
    else {
        return Ok(());
    };
    let page_bytes = match u16::from_be_bytes([header[16], header[17]]) {
        1 => 65_536,
        bytes => u64::from(bytes),
    };
    let pages = u32::from_be_bytes([header[28], header[29], header[30], header[31]]);
    let expected = page_bytes * u64::from(pages);
    if length < expected {
        return Err(Error::Other(format!(
            "the backup is incomplete: it has {length} of {expected} bytes"
        )));
    }
    Ok(())
}

/// Reads one server-wide value from a backup, without restoring it.
///
/// # Errors
/// If the file is not a backup, or cannot be read.
pub fn backup_meta(backup: &Path, key: &str) -> Result<Option<Vec<u8>>, Error> {
    let connection = open_to_read(backup)?;
    let sql = "SELECT value FROM meta WHERE key = ?1";
    let found = connection.query_row(sql, [key], |row| row.get::<_, Vec<u8>>(0));
    found.optional().map_err(error)
}

/// Calls `visit` with the id of each uploaded file that a backup lists as stored.
///
/// # Errors
/// If the file is not a backup, or cannot be read.
pub fn backup_uploads(backup: &Path, visit: &mut dyn FnMut(&str)) -> Result<(), Error> {
    let connection = open_to_read(backup)?;
    let sql = "SELECT id FROM upload WHERE stored_at IS NOT NULL";
    let mut statement = connection.prepare(sql).map_err(error)?;
    let ids = statement.query_map([], |row| row.get::<_, String>(0));
    for id in ids.map_err(error)? {
        visit(&id.map_err(error)?);
    }
    Ok(())
}

/// The schema of an SQLite database, if opening it would migrate its data. Opening it reports any error.
pub fn outdated_schema(database: &Path) -> Option<i64> {
    let version = migrate::version(&open_to_read(database).ok()?).ok()?;
    (1..migrate::NEWEST).contains(&version).then_some(version)
}

/// Backs up an SQLite database without migrating it. Its tables are not compared, because only their present form is known.
///
/// # Errors
/// If a file cannot be read or written, or the copy fails its integrity check.
pub fn backup_unopened(database: &Path, target: &Path) -> Result<(), Error> {
    let file = BackupFile::new(target)?;
    copy_pages(&open_to_read(database)?, &file, &|_, _| {})?;
    file.finish()
}

/// Opens a file that has just been written, so that reads return what the disk has, and not the operating system's cache.
///
/// # Errors
/// If the file cannot be opened or flushed.
pub fn open_uncached(path: &Path) -> io::Result<File> {
    let file = File::open(path)?;
    file.sync_all()?;
    // Some file systems refuse the advice.
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed);
    Ok(file)
}

/// A backup in progress. Dropping it before [`BackupFile::finish`] deletes the temporary file.
#[derive(Debug)]
pub struct BackupFile {
    part: PathBuf,
    target: PathBuf,
}

impl BackupFile {
    /// Starts a backup to `target`, which must not exist. Removes the temporary file of an interrupted backup.
    pub fn new(target: &Path) -> Result<BackupFile, Error> {
        if target.exists() {
            return Err(Error::Conflict("the backup file already exists"));
        }
        let mut part = target.as_os_str().to_owned();
        part.push(".part");
        let file = BackupFile {
            part: part.into(),
            target: target.to_owned(),
        };
        file.remove();
        Ok(file)
    }

    /// The temporary path to write to.
    pub fn path(&self) -> &Path {
        &self.part
    }

    /// Makes the next reads come from the disk. No connection may be open.
    pub(crate) fn flush(&self) -> Result<(), Error> {
        let flushed = open_uncached(&self.part).map(drop);
        flushed.map_err(|e| Error::Other(e.to_string()))
    }

    /// Renames the file to its final name. The data and the name are durable when this returns.
    pub fn finish(self) -> Result<(), Error> {
        let directory = match self.target.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => parent,
            _ => Path::new("."),
        };
        File::open(&self.part)
            .and_then(|file| file.sync_all())
            .and_then(|()| std::fs::rename(&self.part, &self.target))
            .and_then(|()| File::open(directory)?.sync_all())
            .map_err(|e| Error::Other(e.to_string()))
    }

    fn remove(&self) {
        let _ = std::fs::remove_file(&self.part);
    }
}

impl Drop for BackupFile {
    fn drop(&mut self) {
        self.remove();
    }
}
