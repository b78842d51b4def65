//! A directory of backups that are named after their time, as `eider backup --keep` writes them.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use eider_storage::identity;
use time::format_description::StaticFormatDescription;
use time::macros::format_description;
use time::{OffsetDateTime, PrimitiveDateTime};

use super::archive;

const NAME: StaticFormatDescription =
    format_description!("[year]-[month]-[day]T[hour][minute][second]Z.backup");

/// The name of a backup that begins now.
pub fn new_name() -> String {
    let now = OffsetDateTime::from(eider_base::clock::now());
    now.format(NAME)
        .expect("the time has every part of the format")
}

/// The files in a directory whose names end with `.backup`, sorted by name.
pub fn list(directory: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let name = entry?.file_name().into_string().ok();
        names.extend(name.filter(|name| name.ends_with(".backup")));
    }
    names.sort();
    Ok(names)
}

/// The scheduled backups in a directory, each list with the oldest first.
#[derive(Default)]
pub struct Sorted {
    /// The earlier backups of this database.
    pub own: Vec<String>,
    /// Those of another or an unknown database, and those that are dated in the future, because a clock was or is wrong.
    pub left_alone: Vec<String>,
    /// Whether there are backups of another database, and none of this one.
    pub has_only_foreign: bool,
}

fn is_scheduled(name: &str) -> bool {
    PrimitiveDateTime::parse(name, NAME).is_ok()
}

/// Sorts the backups before the one named `newest` is written, for the database that has these owner ids. Files with other names
/// are left out.
pub fn sort(directory: &Path, newest: &str, owners: &[String]) -> io::Result<Sorted> {
    let mut sorted = Sorted::default();
    let (mut has_own, mut has_foreign) = (false, false);
    for name in list(directory)? {
        if !is_scheduled(&name) {
            continue;
        }
        let recorded = owners_of(&directory.join(&name)).unwrap_or_default();
        let is_own = recorded.iter().any(|id| owners.contains(id));
        has_own |= is_own;
        has_foreign |= !is_own && !recorded.is_empty();
        if is_own && name.as_str() < newest {
            sorted.own.push(name);
        } else {
            sorted.left_alone.push(name);
        }
    }
    sorted.has_only_foreign = has_foreign && !has_own;
    Ok(sorted)
}

/// The owner ids that a backup records.
fn owners_of(backup: &Path) -> io::Result<Vec<String>> {
    let mut head = Vec::new();
    let mut first = File::open(backup)?.take(archive::HEAD_BYTES);
    first.read_to_end(&mut head)?;
    if archive::is_archive(&head) {
        return archive::owners(File::open(backup)?);
    }

    let mut owners = Vec::new();
    for key in identity::KEYS {
        let value = eider_storage::backup_meta(backup, key).map_err(io::Error::other)?;
        owners.extend(value.as_deref().map(identity::id_in));
    }
    Ok(owners)
}

/// Deletes the partial files of interrupted backups.
pub fn remove_partial(directory: &Path) {
    super::remove_leftovers(directory, |name| {
        name.strip_suffix(".part").is_some_and(is_scheduled)
    });
}
