//! The data directory names the database that it was last used with, by that database's [owner id](eider_uploads::store::owner).
//! A lost file or a wrong DSN then stops the server, instead of giving it an empty database.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use eider_config::{Config, Engine};
use eider_storage::{AccountId, Storage};
use eider_uploads::store::{is_id, owner};

use crate::protocol::{Failure, FailureKind};

const FILE: &str = "owner";
/// How long [`require_database`] waits for PostgreSQL. The start itself waits for longer, and reports why.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Why the data directory cannot be used with the configured database.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "the data directory {0} has been used with a database, but the configured one is missing or empty. Check the \
         [storage] options, restore a backup, or move the data with `eider storage copy`. To start again with an empty \
         database, run `eider storage adopt --new`"
    )]
    NewDatabase(String),
    #[error(transparent)]
    Storage(#[from] eider_storage::Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Storage(error) => error.into(),
            refusal => Failure::new(FailureKind::Database, refusal.to_string()),
        }
    }
}

fn path(config: &Config) -> PathBuf {
    config.data_directory.join(FILE)
}

fn recorded(config: &Config) -> Option<String> {
    let text = std::fs::read_to_string(path(config)).ok()?;
    let id = text.trim();
    is_id(id).then(|| id.to_owned())
}

fn refusal(config: &Config) -> Error {
    Error::NewDatabase(config.data_directory.display().to_string())
}

/// Whether the data directory names a database.
pub fn is_recorded(config: &Config) -> bool {
    recorded(config).is_some()
}

/// Call this before anything that would create the database.
///
/// # Errors
/// If the data directory names a database, and the configured one is known not to exist.
pub async fn require_database(config: &Config) -> Result<(), Error> {
    if !is_recorded(config) {
        return Ok(());
    }

    let is_missing = match config.storage.engine {
        // SQLite would take a file of 0 bytes for a new database.
        Engine::Sqlite => match config.sqlite_file().metadata() {
            Ok(file) => file.len() == 0,
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        },
        Engine::Postgres => {
            let database = config.storage_config();
            let lookup = Box::pin(eider_storage::exists(&database));
            tokio::time::timeout(LOOKUP_TIMEOUT, lookup).await == Ok(Ok(false))
        }
    };
    if is_missing {
        return Err(refusal(config));
    }
    Ok(())
}

/// Records the open database in the data directory. One with accounts replaces another, because somebody has put it there.
///
/// # Errors
/// If the data directory names another database and this one has no accounts, or if a query fails.
pub async fn record(storage: &dyn Storage, config: &Config) -> Result<(), Error> {
    if let Some(previous) = recorded(config) {
        if owner::ids(storage).await?.contains(&previous) {
            return Ok(());
        }
        if storage.account_ids(AccountId(0), 1).await?.is_empty() {
            return Err(refusal(config));
        }
        tracing::warn!(
            "the data directory was last used with the database of another installation"
        );
    }

    // Neither failure may stop a start, which must also work on a full disk.
    let written = match owner::id(storage).await {
        Ok(id) => std::fs::write(path(config), format!("{id}\n")),
        Err(error) => Err(io::Error::other(error)),
    };
    if let Err(error) = written {
        tracing::warn!(%error, "cannot write {}", path(config).display());
    }
    Ok(())
}

/// Lets the data directory accept any database, including a new one.
///
/// # Errors
/// If the file cannot be deleted.
pub fn forget(config: &Config) -> Result<(), Failure> {
    match std::fs::remove_file(path(config)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            let what = format!("cannot delete {}: {error}", path(config).display());
            Err(Failure::new(FailureKind::Failed, what))
        }
        _ => Ok(()),
    }
}
