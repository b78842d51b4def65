//! Which database this is. Its *id* is random, and the data directory, the upload store and the backups record it. Every copy and
//! every backup has the same id, so the id tells only different installations apart. A copy usually has another [`Location`].

use std::fmt;
use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use crate::postgres::{self, Postgres};
use crate::{Config, Error, Storage};

/// The keys of `meta` that can have an id, in the order of [`ids`].
pub const KEYS: [&str; 2] = [ID_KEY, MARKER_KEY];
/// The key with the id, unless the database had a marker file in an upload store before it needed one.
pub const ID_KEY: &str = "owner";
/// The key with the name of the upload store's marker file.
pub const MARKER_KEY: &str = "uploads_store";
/// The prefix of the marker file's name. The id follows.
pub const MARKER: &str = "mark-";

/// The empty file beside an SQLite database whose inode and time are the location.
const FILE: &str = "location";
const SQLITE: &str = "sqlite ";
const POSTGRES: &str = "postgres ";
/// Stands for a system identifier that the provider hides.
const HIDDEN: &str = "0";

/// The id in the value of one of the [`KEYS`].
pub fn id_in(value: &[u8]) -> String {
    let text = String::from_utf8_lossy(value);
    text.trim_start_matches(MARKER).to_owned()
}

/// The ids that stand for this database; none if it is new. They differ only if a version before 0.6 wrote the marker file.
///
/// # Errors
/// If the database cannot be read.
pub async fn ids(storage: &dyn Storage) -> Result<Vec<String>, Error> {
    let mut ids = Vec::new();
    for key in KEYS {
        ids.extend(storage.meta_get(key).await?.as_deref().map(id_in));
    }
    Ok(ids)
}

/// The database's id, which is created if it has none.
///
/// # Errors
/// If the database cannot be read or written.
pub async fn id(storage: &dyn Storage) -> Result<String, Error> {
    if let Some(id) = ids(storage).await?.into_iter().next() {
        return Ok(id);
    }

    let mut random = [0; 16];
    aws_lc_rs::rand::fill(&mut random).expect("the system has randomness");
    let new = format!("{:032x}", u128::from_be_bytes(random));
    Ok(id_in(&storage.meta_init(ID_KEY, new.as_bytes()).await?))
}

/// Records the name of the marker file, unless the database has one. Returns the recorded name.
///
/// # Errors
/// If the database cannot be read or written.
pub async fn record_marker(storage: &dyn Storage, name: &str) -> Result<Vec<u8>, Error> {
    storage.meta_init(MARKER_KEY, name.as_bytes()).await
}

/// The location of a database, as one line of text. A failover to a physical standby keeps it, and so does a disk snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Location(pub String);

impl Location {
    /// The location of a database that is not open.
    ///
    /// # Errors
    /// If PostgreSQL cannot be reached.
    pub async fn of(config: &Config) -> Result<Location, Error> {
        match config {
            Config::Sqlite(config) => Ok(Location::of_sqlite(&config.path)),
            Config::Postgres(config) => {
                let mut pooled = Postgres::console(config).await?;
                postgres::location::read(&mut pooled).await
            }
        }
    }

    /// A container gets a new host name and machine id at each start, so neither can be used. A file keeps its inode and its time
    /// for as long as it stays on its volume, whereas a copy gets another inode.
    pub(crate) fn of_sqlite(database: &Path) -> Location {
        let path = database.with_file_name(FILE);
        // This fails if the file exists.
        drop(File::create_new(&path));
        Location(match path.metadata() {
            Ok(file) => format!(
                "{SQLITE}{} {}.{}",
                file.ino(),
                file.mtime(),
                file.mtime_nsec()
            ),
            Err(_) => format!("{SQLITE}unknown"),
        })
    }

    pub(crate) fn of_postgres(system: Option<u64>, name: &str) -> Location {
        let system = system.map_or_else(|| HIDDEN.to_owned(), |system| system.to_string());
        Location(format!("{POSTGRES}{system} {}", name.escape_debug()))
    }

    pub fn is_sqlite(&self) -> bool {
        self.0.starts_with(SQLITE)
    }

    /// Whether both may be the same database. If a system identifier is hidden, only the names are compared.
    pub fn matches(&self, other: &Location) -> bool {
        match (self.system_and_name(), other.system_and_name()) {
            (Some((HIDDEN, one)), Some((_, two))) | (Some((_, one)), Some((HIDDEN, two))) => {
                one == two
            }
            _ => self == other,
        }
    }

    fn system_and_name(&self) -> Option<(&str, &str)> {
        self.0.strip_prefix(POSTGRES)?.split_once(' ')
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hidden_system_identifier_leaves_only_the_name() {
        let at = Location::of_postgres;
        assert!(at(Some(7), "eider").matches(&at(Some(7), "eider")));
        assert!(!at(Some(7), "eider").matches(&at(Some(8), "eider")));
        assert!(!at(Some(7), "eider").matches(&at(Some(7), "copy")));
        assert!(at(None, "eider").matches(&at(Some(8), "eider")));
        assert!(at(Some(7), "eider").matches(&at(None, "eider")));
        assert!(!at(None, "eider").matches(&at(None, "copy")));
    }

    #[test]
    fn a_directory_keeps_its_location_when_it_is_renamed_but_not_when_it_is_copied() {
        let root = std::env::temp_dir().join(format!("eider-location-{}", std::process::id()));
        let at = |name: &str| Location::of_sqlite(&root.join(name).join("eider.sqlite"));
        for name in ["data", "copy"] {
            std::fs::create_dir_all(root.join(name)).unwrap();
        }

        let original = at("data");
        std::fs::rename(root.join("data"), root.join("renamed")).unwrap();
        assert_eq!(at("renamed"), original);
        std::fs::copy(root.join("renamed/location"), root.join("copy/location")).unwrap();
        assert!(!at("copy").matches(&original));
        std::fs::remove_dir_all(root).unwrap();
    }
}
