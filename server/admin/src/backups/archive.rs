//! A backup with uploads: a tar archive of the files under `uploads/`, followed by the database's backup as `database`.
//!
//! The database comes last. An archive that was cut short therefore has no complete database and is refused, and an interrupted
//! restore can be repeated.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use eider_uploads::store::{Folder, owner};
use tar::{Archive, Builder, Header};

const DATABASE: &str = "database";
const UPLOADS: &str = "uploads";

/// The number of bytes that [`is_archive`] needs.
pub const HEAD_BYTES: u64 = 512;

/// Whether a file that starts with these bytes is an archive rather than a plain backup.
pub fn is_archive(head: &[u8]) -> bool {
    !head.starts_with(b"SQLite format 3") && head.get(257..262) == Some(b"ustar")
}

/// Writes the archive, and returns the number of uploaded files in it.
pub fn write(database: &mut File, uploads: &Folder, to: impl Write) -> io::Result<u64> {
    let (mut archive, mut count) = (Builder::new(to), 0);
    uploads.for_each(|name, mut file| {
        count += u64::from(Folder::is_upload(name));
        let path = Path::new(UPLOADS).join(Folder::relative_path(name));
        append(&mut archive, &path, &mut file)
    })?;
    append(&mut archive, Path::new(DATABASE), database)?;
    archive.into_inner()?.flush()?;
    Ok(count)
}

fn append(archive: &mut Builder<impl Write>, path: &Path, file: &mut File) -> io::Result<()> {
    let mut header = Header::new_gnu();
    header.set_metadata(&file.metadata()?);
    archive.append_data(&mut header, path, file)
}

/// Puts the archive's uploaded files into `uploads` and its database into `database`. Returns the number of uploaded files.
/// Paths in the archive never select where anything is written.
pub fn read(from: impl Read, uploads: &Folder, database: &mut impl Write) -> io::Result<u64> {
    let (mut archive, mut count) = (Archive::new(from), 0);
    for entry in archive.entries()? {
        let mut entry = entry?;
        let (path, size) = (entry.path()?.into_owned(), entry.size());
        if path == Path::new(DATABASE) {
            copy_exactly(&mut entry, size, database)?;
            uploads.sync()?;
            return Ok(count);
        }
        let name = path.file_name().and_then(|name| name.to_str());
        let Some(name) = name.filter(|name| path.starts_with(UPLOADS) && Folder::is_name(name))
        else {
            let what = format!("it contains {path:?}, so `eider backup` did not write it");
            return Err(io::Error::new(io::ErrorKind::InvalidData, what));
        };
        uploads.put(name, |file| copy_exactly(&mut entry, size, file))?;
        count += u64::from(Folder::is_upload(name));
    }
    Err(incomplete())
}

/// Reads the whole archive, and passes its database to `inspect`.
pub fn inspect_database<T>(
    from: impl Read,
    inspect: impl FnOnce(&mut dyn Read) -> io::Result<T>,
) -> io::Result<T> {
    let mut archive = Archive::new(from);
    for entry in archive.entries()? {
        let mut entry = entry?;
        let (path, size) = (entry.path()?.into_owned(), entry.size());
        if path == Path::new(DATABASE) {
            return inspect(&mut entry);
        }
        copy_exactly(&mut entry, size, &mut io::sink())?;
    }
    Err(incomplete())
}

/// The owner ids of the archive's marker files. Only the headers are read.
pub fn owners(from: File) -> io::Result<Vec<String>> {
    let mut archive = Archive::new(from);
    let mut owners = Vec::new();
    for entry in archive.entries_with_seek()? {
        let path = entry?.path()?.into_owned();
        let name = path.file_name().and_then(|name| name.to_str());
        owners.extend(name.and_then(owner::id_of_marker).map(str::to_owned));
    }
    Ok(owners)
}

fn copy_exactly(from: &mut impl Read, size: u64, to: &mut impl Write) -> io::Result<()> {
    if io::copy(from, to)? == size {
        Ok(())
    } else {
        Err(incomplete())
    }
}

fn incomplete() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "it is incomplete")
}
