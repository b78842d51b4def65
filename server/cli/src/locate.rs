//! Finds the configuration file and the database for a command, and warns if they may not be the server's.

use std::path::{Path, PathBuf};

use eider_admin::protocol::{Failure, FailureKind};
use eider_config::{Config, Engine};

use crate::{Global, output};

/// The configuration file of an installed server.
pub(crate) const SYSTEM_FILE: &str = "/etc/eider/eider.toml";

/// A configuration file that was found in a default location.
#[derive(Debug, PartialEq, Eq)]
enum Found {
    /// There is no default data directory, so the file is used.
    Used(PathBuf),
    /// The default data directory exists too. It may belong to a server without a file, so it takes precedence.
    Shadowed(PathBuf),
}

impl Global {
    /// Falls back to `./eider.toml` or the system's file, unless a file, a data directory or a database is named.
    pub fn find_config_file(&mut self) {
        if self.sources().locate_data() {
            return;
        }
        match find(Path::new("."), Path::new(SYSTEM_FILE)) {
            Some(Found::Used(file)) => self.config = Some(file),
            Some(Found::Shadowed(file)) => output::warn(format_args!(
                "using ./eider-data with default settings and ignoring {0}; to use that file, add: --config {0}",
                file.display()
            )),
            None => {}
        }
    }
}

fn find(directory: &Path, system_file: &Path) -> Option<Found> {
    let local = directory.join("eider.toml");
    let file = if local.is_file() {
        local
    } else if system_file.try_exists().unwrap_or(true) {
        // If this user cannot enter the directory, assume that the file exists. Reading it then reports the permission error.
        system_file.to_owned()
    } else {
        return None;
    };
    if directory.join(Config::default().data_directory).is_dir() {
        Some(Found::Shadowed(file))
    } else {
        Some(Found::Used(file))
    }
}

/// Where the database is, without credentials.
fn database_location(config: &Config) -> String {
    match config.storage.engine {
        Engine::Sqlite => {
            let file = config.sqlite_file();
            let file = std::path::absolute(&file).unwrap_or(file);
            format!("at {}", file.display())
        }
        Engine::Postgres => "in the PostgreSQL database that storage.dsn names".to_owned(),
    }
}

/// For commands that need existing data: opening a missing database would create an empty one.
///
/// # Errors
/// `NotFound` if there is no database.
pub async fn require_database(config: &Config) -> Result<(), Failure> {
    if eider_storage::exists(&config.storage_config()).await? {
        return Ok(());
    }
    let what = format!("there is no Eider database {}", database_location(config));
    let hint = "pass the server's configuration with --config FILE; for a new server, `eider serve` creates the database";
    Err(Failure::new(FailureKind::NotFound, what).hint(hint))
}

/// Prints a note if the command is about to create a database. Also warns about ignored settings, which may have been meant to
/// select an existing database.
///
/// # Errors
/// If it is unknown whether the database exists.
pub async fn announce_if_new(config: &Config) -> Result<(), Failure> {
    if !eider_storage::exists(&config.storage_config()).await? {
        config.warnings().iter().for_each(output::warn);
        output::note(format_args!(
            "eider: creating a new database {}",
            database_location(config)
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_file_is_used_unless_there_is_a_data_directory() {
        let directory = std::env::temp_dir().join(format!("eider-locate-{}", std::process::id()));
        std::fs::create_dir_all(&directory).unwrap();
        let (local, system) = (directory.join("eider.toml"), directory.join("system.toml"));
        let found = || find(&directory, &system);
        assert_eq!(found(), None);
        std::fs::write(&system, "").unwrap();
        assert_eq!(found(), Some(Found::Used(system.clone())));
        std::fs::write(&local, "").unwrap();
        assert_eq!(found(), Some(Found::Used(local.clone())));
        std::fs::create_dir(directory.join("eider-data")).unwrap();
        assert_eq!(found(), Some(Found::Shadowed(local)));
        std::fs::remove_dir_all(&directory).unwrap();
    }
}
