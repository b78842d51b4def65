//! Where a database is. A copy or a restored backup has the same content as its original, but usually another location.

use std::fmt;
use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use crate::postgres::{self, Postgres};
use crate::{Config, Error};

/// The empty file beside an SQLite database whose inode and time are the location.
const FILE: &str = "location";
const SQLITE: &str = "sqlite ";
const POSTGRES: &str = "postgres ";
/// Stands for a system identifier that the provider hides.
const HIDDEN: &str = "0";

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
