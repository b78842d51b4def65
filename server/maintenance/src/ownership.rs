//! Ties the data directory to its database. Three records keep a server from using or emptying the stores of another:
//!
//! | Term | Tells apart | Recorded in |
//! |---|---|---|
//! | [Database id](eider_storage::identity) | Different installations | The data directory, the upload store and backups |
//! | Holder: the location of the database that may delete | A database and its copy | The upload store and archive databases |
//! | Claim: a record that the holder keeps renewing | A database and its physical clone | The same stores |
//!
//! A store's *owner* is the database whose id it has. Holders and claims are in `uploads/src/store/holder.rs` for files, and in
//! `storage/src/postgres/archive_databases/claim.rs` for archive databases.
//!
//! The data directory needs only the id. A lost file or a wrong DSN then stops the server before it creates an empty database.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use eider_config::{Config, Engine};
use eider_storage::{AccountId, Storage, identity};
use eider_uploads::store::is_id;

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
    #[error("cannot delete {0}: {1}")]
    Undeletable(String, io::Error),
    #[error(transparent)]
    Storage(#[from] eider_storage::Error),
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
        if identity::ids(storage).await?.contains(&previous) {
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
    let written = match identity::id(storage).await {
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
pub fn forget(config: &Config) -> Result<(), Error> {
    match std::fs::remove_file(path(config)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(Error::Undeletable(
            path(config).display().to_string(),
            error,
        )),
        _ => Ok(()),
    }
}
