//! The backup of an SQLite database before a migration, and the end of those in the data directory that no rotation deletes.

use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Duration;

use eider_config::{BackupPlace, Config, ConfigWatch, Engine};
use eider_core::automatic::PaceWatch;
use eider_storage::{Storage, Timestamp, disk, identity};

use super::catalog::{self, BEFORE_UPGRADE, Kind};
use super::store::Store;
use super::write::has_accounts;
use super::{blocking, cannot};
use crate::monitoring::backups;
use crate::protocol::Failure;

/// How long such a backup stays. The manual promises that erased data is gone afterwards.
const KEPT_SECONDS: u64 = 7 * 24 * 3_600;
const EXPIRY_INTERVAL: Duration = Duration::from_hours(1);

/// Backs up an SQLite database that opening it would migrate, and returns the file's name. The data directory must be locked.
///
/// # Errors
/// If there is no room, or the backup fails. The migration should go on nevertheless.
pub async fn before_migration(config: &Config) -> Result<Option<String>, Failure> {
    if !config.backup.enabled || config.storage.engine != Engine::Sqlite {
        return Ok(None);
    }
    let (database, directory) = (config.sqlite_file(), config.local_backups());
    let written = blocking(move || write(&database, &directory)).await;
    written.map_err(cannot("back up the database before its migration"))
}

fn write(database: &Path, directory: &Path) -> io::Result<Option<String>> {
    let Some(schema) = eider_storage::outdated_schema(database) else {
        return Ok(None);
    };
    std::fs::create_dir_all(directory)?;
    let prefix = format!("{BEFORE_UPGRADE}{schema}-");
    let mut earlier = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        match name.starts_with(&prefix) {
            true if name.ends_with(".part") => std::fs::remove_file(directory.join(name))?,
            true => earlier.push(directory.join(name)),
            false => {}
        }
    }

    // The migration itself can need as much room as the database.
    let _claim = disk::claim(&File::open(directory)?, 2 * database.metadata()?.len())?;
    let target = directory.join(format!("{prefix}{}", catalog::new_name()));
    if !target.exists() {
        tracing::info!("backing up the database before its migration");
        eider_storage::backup_unopened(database, &target).map_err(io::Error::other)?;
    }

    // A migration that fails at every start must not fill the disk.
    let owners = catalog::owners_of(&target)?;
    for old in earlier.into_iter().filter(|old| *old != target) {
        if catalog::owners_of(&old).is_ok_and(|found| found == owners) {
            std::fs::remove_file(old)?;
        }
    }
    Ok(Some(target.display().to_string()))
}

/// Regularly deletes the old backups from before a migration, and the default ones after a destination or a job has replaced them.
pub(super) async fn follow(storage: &dyn Storage, config: &ConfigWatch, mut pace: PaceWatch) {
    loop {
        let trusted = pace.wait_for(|pace| pace.now.is_some()).await;
        let Some(now) = trusted.ok().and_then(|pace| pace.now) else {
            return;
        };
        let current = config.borrow().clone();
        if let Err(failure) = expire(storage, &current, now).await {
            tracing::warn!("cannot delete old backups in the data directory: {failure}");
        }
        tokio::time::sleep(EXPIRY_INTERVAL).await;
    }
}

/// Deletes nothing unless the database has a good, recent backup.
async fn expire(storage: &dyn Storage, config: &Config, now: Timestamp) -> Result<(), Failure> {
    let directory = Store::Directory(config.local_backups());
    let before = catalog::time_text(now.minus_seconds(KEPT_SECONDS));
    let mut all = catalog::list(&directory).await?;
    all.retain(|one| one.time < before);
    if all.is_empty() || !is_protected(storage, config).await? {
        return Ok(());
    }

    let owners = identity::ids(storage).await?;
    let is_rotated = is_rotated(storage, config).await?;
    for old in all {
        let is_own = match old.kind {
            Kind::Good => !is_rotated && old.belongs_to(&owners),
            // A database from before version 0.6 may have no id.
            Kind::BeforeUpgrade => old.owners.is_empty() || old.belongs_to(&owners),
            Kind::Doubtful => false,
        };
        if is_own {
            let removed = directory.remove(&old.name).await;
            removed.map_err(cannot(format!("delete {}", old.name)))?;
        }
    }
    Ok(())
}

async fn is_protected(storage: &dyn Storage, config: &Config) -> Result<bool, Failure> {
    // After a move to PostgreSQL, the server may never write another backup.
    let is_provided = config.backup.by_provider && config.storage.engine != Engine::Sqlite;
    Ok((is_provided && has_accounts(storage).await?)
        || backups::has_good_backup(storage, config).await?)
}

/// Whether the server or a job keeps a number of backups in this very directory.
async fn is_rotated(storage: &dyn Storage, config: &Config) -> Result<bool, Failure> {
    let local = config.local_backups().canonicalize().ok();
    let is_local = |path: &Path| path.canonicalize().ok() == local;
    let of_job = backups::directory(storage).await?;
    let is_default = matches!(config.backup_place(), Some(BackupPlace::DataDirectory))
        && !backups::has_job(storage, config).await?;
    Ok(is_default
        || config.backup.directory.as_deref().is_some_and(is_local)
        || of_job.is_some_and(|path| is_local(Path::new(&path))))
}
