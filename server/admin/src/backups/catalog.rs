//! The backups in a destination: their names, their times, and the databases that they belong to.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use eider_storage::{Timestamp, identity};
use eider_uploads::store::is_id;
use serde::Serialize;
use time::format_description::StaticFormatDescription;
use time::macros::format_description;
use time::{OffsetDateTime, PrimitiveDateTime};

use super::store::Store;
use super::{archive, blocking, cannot};
use crate::protocol::Failure;

const TIME: StaticFormatDescription =
    format_description!("[year]-[month]-[day]T[hour][minute][second]Z");
const ENDING: &str = ".backup";
pub(super) const DOUBTFUL: &str = "doubtful-";
pub(super) const BEFORE_UPGRADE: &str = "before-upgrade-";

/// A time as it appears in names, which sort by it.
pub(super) fn time_text(time: Timestamp) -> String {
    let time = OffsetDateTime::from(time.to_system());
    time.format(TIME)
        .expect("the time has every part of the format")
}

/// The name of a backup that begins now.
pub fn new_name() -> String {
    format!("{}{ENDING}", time_text(eider_base::clock::timestamp()))
}

/// The kind and the time of a backup that Eider has named.
pub(super) fn parse(name: &str) -> Option<(Kind, &str)> {
    let stem = name.strip_suffix(ENDING)?;
    let (kind, time) = match (
        stem.strip_prefix(DOUBTFUL),
        stem.strip_prefix(BEFORE_UPGRADE),
    ) {
        (Some(time), _) => (Kind::Doubtful, time),
        // The schema's number comes first.
        (_, Some(rest)) => (Kind::BeforeUpgrade, rest.split_once('-')?.1),
        _ => (Kind::Good, stem),
    };
    PrimitiveDateTime::parse(time, TIME).ok()?;
    Some((kind, time))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    Good,
    /// It may be worse than the older ones, so it is neither counted nor deleted.
    Doubtful,
    BeforeUpgrade,
}

/// A backup that Eider has named.
#[derive(Debug, Clone, Serialize)]
pub struct Entry {
    pub name: String,
    pub kind: Kind,
    pub bytes: u64,
    /// The ids of its database; none if they are unknown.
    pub owners: Vec<String>,
    #[serde(skip)]
    pub(super) time: String,
}

impl Entry {
    fn new(name: &str, bytes: u64, owners: Vec<String>) -> Option<Entry> {
        let (kind, time) = parse(name)?;
        Some(Entry {
            name: name.to_owned(),
            kind,
            bytes,
            owners,
            time: time.to_owned(),
        })
    }

    pub(super) fn belongs_to(&self, owners: &[String]) -> bool {
        self.owners.iter().any(|id| owners.contains(id))
    }

    /// The id after which the directory with its uploads and records is named.
    pub(super) fn id(&self) -> &str {
        self.owners.first().map_or("", String::as_str)
    }
}

/// Where a backup of the database `id` is.
pub(super) fn key(destination: &Store, id: &str, name: &str) -> String {
    match destination {
        Store::Directory(_) => name.to_owned(),
        Store::Bucket(_) => format!("{id}/{name}"),
    }
}

/// All backups of a destination, the oldest first. Files with other names are left out.
///
/// # Errors
/// If the destination cannot be listed.
pub async fn list(destination: &Store) -> Result<Vec<Entry>, Failure> {
    let found = list_unsorted(destination).await;
    let mut found = found.map_err(cannot(format_args!("list the backups in {destination}")))?;
    found.sort_by(|one, other| one.time.cmp(&other.time));
    Ok(found)
}

async fn list_unsorted(destination: &Store) -> io::Result<Vec<Entry>> {
    let mut found = Vec::new();
    for top in destination.list("").await? {
        match (destination, top.bytes) {
            (Store::Directory(root), Some(bytes)) => {
                found.extend(of_file(root.join(&top.name), bytes).await);
            }
            (Store::Bucket(_), None) if is_id(&top.name) => {
                for file in destination.list(&format!("{}/", top.name)).await? {
                    let bytes = file.bytes.unwrap_or_default();
                    found.extend(Entry::new(&file.name, bytes, vec![top.name.clone()]));
                }
            }
            _ => {}
        }
    }
    Ok(found)
}

/// The backup in a local file, if Eider has named it.
pub(super) async fn of_file(path: PathBuf, bytes: u64) -> Option<Entry> {
    let name = path.file_name()?.to_str()?.to_owned();
    parse(&name)?;
    let owners = blocking(move || owners_of(&path)).await;
    Entry::new(&name, bytes, owners.unwrap_or_default())
}

/// The owner ids that a backup records.
pub(super) fn owners_of(backup: &Path) -> io::Result<Vec<String>> {
    let mut head = Vec::new();
    let mut first = File::open(backup)?.take(archive::HEAD_BYTES);
    first.read_to_end(&mut head)?;
    let mut owners = Vec::new();
    if archive::is_archive(&head) {
        owners = archive::owners(File::open(backup)?)?;
    } else {
        for key in identity::KEYS {
            let value = eider_storage::backup_meta(backup, key).map_err(io::Error::other)?;
            owners.extend(value.as_deref().map(identity::id_in));
        }
    }
    // An id becomes a part of paths.
    owners.retain(|id| is_id(id));
    Ok(owners)
}

#[cfg(test)]
pub(super) fn entry(name: &str, owner: &str) -> Entry {
    Entry::new(name, 0, vec![owner.to_owned()]).unwrap()
}
