//! A directory of backups that are named after their time, as `eider backup --keep` writes them.

use std::io;
use std::path::Path;

use time::format_description::StaticFormatDescription;
use time::macros::format_description;
use time::{OffsetDateTime, PrimitiveDateTime};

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

/// Deletes all but the newest `keep` backups, and the partial files of interrupted backups. The backup `newest` always stays,
/// even if the clock was set back. Files with other names are not touched.
pub fn prune(directory: &Path, newest: &str, keep: usize) -> io::Result<()> {
    let is_other = |name: &str| name != newest && PrimitiveDateTime::parse(name, NAME).is_ok();
    let others = list(directory)?.into_iter().filter(|name| is_other(name));
    for name in others.rev().skip(keep - 1) {
        std::fs::remove_file(directory.join(name))?;
    }
    super::remove_leftovers(directory, |name| {
        name.strip_suffix(".part").is_some_and(is_other)
    });
    Ok(())
}
