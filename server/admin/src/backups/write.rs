//! Writes one backup to the configured destination, verifies it, and deletes what it replaces.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use eider_config::{BackupPlace, Config, Sources};
use eider_storage::disk::{self, Disk, LOW_PERCENT};
use eider_storage::{AccountId, Progress, Storage, identity};
use eider_uploads::store::{Files, new_id};
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use super::files::{self, Ids, Unfinished, Uploads};
use super::rotation::{DAMAGED, NO_ACCOUNTS, Rotation};
use super::store::{Scratch, Store};
use super::{TEMPORARY_PREFIX, blocking, cannot, catalog, hash_of, holder, records};
use crate::backup_space;
use crate::monitoring::backups::{BackupState, Schedule, record_written};
use crate::operations::integrity::BackupConditions;
use crate::protocol::{Failure, FailureKind, Tables};

/// Held while this process writes a backup.
static WRITING: Mutex<()> = Mutex::const_new(());

/// What is backed up.
pub struct Source<'a> {
    pub storage: &'a dyn Storage,
    pub config: &'a Config,
    pub files: Option<&'a Files>,
    /// The sources of a running server's configuration, which may have newer keys for the bucket.
    pub sources: Option<&'a Sources>,
}

impl Source<'_> {
    /// The upload store, if backups include its files.
    fn included_files(&self) -> Option<&Files> {
        let backup = &self.config.backup;
        if backup.uploads && backup.has_destination() {
            self.files
        } else {
            None
        }
    }
}

/// A backup that was written to the destination.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct BackupWritten {
    /// Its name.
    pub name: String,
    /// The directory or the bucket.
    pub destination: String,
    /// The tables of the database.
    pub tables: Tables,
    /// The uploaded files that the destination did not have yet; absent if the backup includes none.
    pub copied_uploads: Option<u64>,
    /// What it has left alone or could not include.
    pub warnings: Vec<String>,
}

pub(crate) async fn has_accounts(storage: &dyn Storage) -> Result<bool, Failure> {
    Ok(!storage.account_ids(AccountId(0), 1).await?.is_empty())
}

/// The database's ids, and why a new backup may be worse than the older ones.
pub(crate) async fn conditions(source: &Source<'_>) -> Result<BackupConditions, Failure> {
    let storage = source.storage;
    // The backup must have an id, even if no server of this version has run on the database.
    identity::id(storage).await?;
    let mut doubt = if storage.damage().await?.is_some() {
        Some(DAMAGED)
    } else if has_accounts(storage).await? {
        holder::copy_doubt(source).await?
    } else {
        Some(NO_ACCOUNTS)
    };
    // A job may share the directory, but must not depend on it.
    if doubt.is_none()
        && let Some(path) = &source.config.backup.directory
    {
        let found = holder::destination_doubt(source, &Store::Directory(path.clone())).await;
        doubt = found.ok().flatten();
    }
    Ok(BackupConditions {
        owners: identity::ids(storage).await?,
        doubt: doubt.map(str::to_owned),
        directory_id: None,
    })
}

/// The configured destination. Only the default directory is created.
pub(super) async fn destination(source: &Source<'_>) -> Result<Store, Failure> {
    let config = source.config;
    if let Some(BackupPlace::DataDirectory) = config.backup_place() {
        let path = config.local_backups();
        let created = tokio::fs::create_dir_all(&path).await;
        created.map_err(cannot(format_args!("create {}", path.display())))?;
    }
    existing_destination(config, source.sources).await
}

/// Fails if the configured directory is missing, which would otherwise look empty.
pub(super) async fn existing_destination(
    config: &Config,
    sources: Option<&Sources>,
) -> Result<Store, Failure> {
    if let Some(BackupPlace::Directory(path)) = config.backup_place() {
        let opened = tokio::fs::read_dir(path).await.map(drop);
        let work = format!("use backup.directory, {}", path.display());
        let hint = "create it for the server's user, or mount it";
        opened.map_err(|error| cannot(work)(error).hint(hint))?;
    }
    Store::of_backups(config, sources).ok_or_else(no_destination)
}

pub(crate) fn no_destination() -> Failure {
    Failure::usage("no destination for backups is configured")
        .hint("set backup.directory or backup.bucket.name, or name a file")
}

/// Writes a verified backup of the database to a local file.
pub(crate) async fn database_to(
    source: &Source<'_>,
    target: &Path,
    progress: Progress<'_>,
) -> Result<Tables, Failure> {
    let backup = source.storage.backup(target, progress);
    let counts = backup_space::guard(source.config, target, backup).await?;
    // This concerns only old backups, so a failure counts as a doubt, and does not fail the new one.
    let damage = source.storage.damage().await;
    Ok(Tables {
        damage: damage.unwrap_or_else(|error| Some(error.to_string())),
        ..Tables::from(counts)
    })
}

/// Writes a backup to the destination, and records the outcome for the alerts.
pub(crate) async fn run(
    source: &Source<'_>,
    progress: Progress<'_>,
) -> Result<BackupWritten, Failed> {
    let _writing = WRITING.lock().await;
    Box::pin(holder::check_unclaimed(source)).await?;
    let _borrowed = disk::borrow(&source.config.data_directory);
    let written = Box::pin(write(source, progress)).await;
    match &written {
        Ok(written) => {
            for warning in &written.warnings {
                tracing::warn!("{warning}");
            }
            let (name, destination) = (&written.name, &written.destination);
            tracing::info!(name, destination, "backup written");
        }
        Err(failed) => log_failure(&failed.failure),
    }
    if let Err(error) = record(source, written.is_ok()).await {
        tracing::warn!(%error, "the alerts do not know about the last backup");
    }
    written
}

fn log_failure(failure: &Failure) {
    let (problem, hint) = (&failure.what, failure.hint.as_deref());
    tracing::error!(problem, hint, "a scheduled backup has failed");
}

async fn record(source: &Source<'_>, is_good: bool) -> Result<(), eider_storage::Error> {
    let storage = source.storage;
    BackupState::record(storage, Schedule::Own, !is_good).await?;
    if is_good && source.config.backup.has_destination() {
        // The destination may have replaced a job, which must not become overdue.
        BackupState::restart_one(storage, Schedule::Job).await?;
    }
    if is_good {
        record_written(storage).await?;
    }
    Ok(())
}

/// Why a backup does not count.
pub(crate) struct Failed {
    pub failure: Failure,
    /// Whether it was written nevertheless, so that another attempt would only add a second one.
    pub is_written: bool,
}

impl From<Failure> for Failed {
    fn from(failure: Failure) -> Self {
        Failed {
            failure,
            is_written: false,
        }
    }
}

async fn write(source: &Source<'_>, progress: Progress<'_>) -> Result<BackupWritten, Failed> {
    let config = source.config;
    let destination = destination(source).await?;
    let mut conditions = conditions(source).await?;
    let behind = holder::destination_doubt(source, &destination).await?;
    conditions.doubt = conditions.doubt.or(behind.map(str::to_owned));
    let database = conditions.owners.first().map_or("", String::as_str);
    let found = catalog::list(&destination).await?;
    let mut name = catalog::new_name();
    if found.iter().any(|one| one.name.ends_with(&name)) {
        tokio::time::sleep(Duration::from_secs(1)).await;
        name = catalog::new_name();
    }
    let mut rotation = Rotation::new(destination.clone(), found, &name, Some(&conditions));
    let mut warnings = Vec::from_iter(rotation.warning());
    let keep = kept(config, rotation.own_bytes());
    if keep < config.backup.kept() as usize {
        warnings.push(format!("the disk has room for only {keep} of the backups"));
    }
    rotation.limit_doubtful(keep)?;
    if !rotation.is_doubtful() {
        // A full destination needs the room first. The sweep after the backup reports any failure.
        rotation.prune(keep).await?;
        let unfinished = match source.included_files() {
            Some(_) => Unfinished::Keep,
            None => Unfinished::Discard,
        };
        let _ = sweep(source, &destination, database, unfinished).await;
    }

    let begun = Draft::begin(source, &destination, database, &mut rotation, progress).await;
    if begun.is_err() && !rotation.is_doubtful() {
        // Without a newer list, the uploads of an unfinished backup could keep the destination full for ever.
        let _ = sweep(source, &destination, database, Unfinished::Discard).await;
    }
    let (draft, tables) = begun?;
    let copied_uploads = draft.copy_uploads(source, &mut warnings).await?;
    draft.publish().await?;

    let replaced = draft.replace_old(source, rotation, keep).await;
    replaced.map_err(|failure| Failed {
        failure,
        is_written: true,
    })?;
    Ok(BackupWritten {
        name: draft.name,
        destination: destination.to_string(),
        tables,
        copied_uploads,
        warnings,
    })
}

/// The number of backups to keep. In the data directory, it is lowered if they would leave the disk almost full, so that they give
/// way to a growing database.
fn kept(config: &Config, own_bytes: u64) -> usize {
    let wanted = config.backup.kept() as usize;
    let measured = Disk::at(&config.data_directory).zip(config.sqlite_file().metadata().ok());
    match measured {
        Some((disk, database)) if !config.backup.has_destination() => {
            fitting(&disk, own_bytes, database.len()).clamp(1, wanted)
        }
        _ => wanted,
    }
}

/// How many backups of `bytes` fit on a disk on which the present ones take `own_bytes`.
fn fitting(disk: &Disk, own_bytes: u64, bytes: u64) -> usize {
    let wanted_free = Disk { free: 0, ..*disk }.missing_for(LOW_PERCENT);
    let room = (disk.free + own_bytes).saturating_sub(wanted_free);
    // The next one is written before the oldest is deleted.
    (room / bytes.max(1)).saturating_sub(1) as usize
}

/// Writes the database's backup under a temporary name: in the destination if that is a directory, so that the data directory
/// needs no room for it.
async fn write_temporary(
    source: &Source<'_>,
    destination: &Store,
    progress: Progress<'_>,
) -> Result<(Scratch, Tables), Failure> {
    let config = source.config;
    let name = format!("{TEMPORARY_PREFIX}scheduled");
    if let Store::Directory(directory) = destination {
        // Other servers may write to a configured directory at the same time.
        let own = match config.backup.has_destination() {
            true => format!("{name}-{}", new_id()),
            false => name.clone(),
        };
        let file = Scratch::new(directory.join(own));
        match database_to(source, &file.0, progress).await {
            Ok(tables) => return Ok((file, tables)),
            Err(failure) if failure.is_disk_full || !config.backup.has_destination() => {
                return Err(without_flags(failure));
            }
            // SQLite does not work on every file system.
            Err(_) => {}
        }
    }
    let file = Scratch::new(config.data_directory.join(name));
    let tables = database_to(source, &file.0, progress).await;
    Ok((file, tables.map_err(without_flags)?))
}

/// Replaces the hint of a full disk, which is about the flags of `eider backup FILE`.
fn without_flags(failure: Failure) -> Failure {
    if !failure.is_disk_full {
        return failure;
    }
    failure.hint("enlarge the disk, or set backup.directory to another one")
}

/// A backup of the database that is not in its place yet.
struct Draft<'a> {
    destination: &'a Store,
    /// The database's id.
    database: &'a str,
    name: String,
    file: Scratch,
    /// The uploads that it needs.
    wanted: Ids,
}

impl<'a> Draft<'a> {
    /// Writes the database's backup under a temporary name, and the list of its uploads.
    async fn begin(
        source: &Source<'_>,
        destination: &'a Store,
        database: &'a str,
        rotation: &mut Rotation,
        progress: Progress<'_>,
    ) -> Result<(Draft<'a>, Tables), Failure> {
        if !rotation.is_doubtful() {
            holder::renew(source, destination).await?;
        }
        let (file, tables) = write_temporary(source, destination, progress).await?;
        let name = rotation.name_for(&tables);

        let mut wanted = Ids::new();
        if source.included_files().is_some() {
            let failed = || cannot(format!("copy the uploads to {destination}"));
            wanted = listed_uploads(file.0.clone()).await.map_err(failed())?;
            let time = catalog::parse(&name).map_or("", |(_, time)| time);
            let (list, temporary) = (
                files::list_key(database, time),
                &source.config.data_directory,
            );
            let written = files::write_list(destination, &list, &wanted, temporary).await;
            written.map_err(failed())?;
        }
        let draft = Draft {
            destination,
            database,
            name,
            file,
            wanted,
        };
        Ok((draft, tables))
    }

    /// Copies the uploads that the backup lists and the destination lacks. Returns their number, or `None` if backups have none.
    async fn copy_uploads(
        &self,
        source: &Source<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<Option<u64>, Failure> {
        let Some(files) = source.included_files() else {
            return Ok(None);
        };
        let (destination, temporary) = (self.destination, &source.config.data_directory);
        let failed = || cannot(format!("copy the uploads to {destination}"));
        if self.wanted.is_empty() {
            return Ok(Some(0));
        }

        // Without its marker, the store is not mounted, and the backup would replace complete ones.
        files.check(source.storage).await;
        let store = files.checked_store(source.storage).await;
        let store = store.map_err(|error| failed()(io::Error::other(error.to_string())))?;
        let store = Store::of_live(store);
        let to = Uploads::backed_up(destination, self.database);
        let filled = to
            .fill(&Uploads::live(&store), &self.wanted, temporary)
            .await;
        let filled = filled.map_err(failed())?;
        if filled.missing > 0 {
            warnings.push(format!(
                "uploaded files that are lost, or were deleted during the backup: {}",
                filled.missing
            ));
        }
        Ok(Some(filled.copied))
    }

    /// Gives the backup its name in the destination. A copy is read back and compared.
    async fn publish(&self) -> Result<(), Failure> {
        let (destination, file) = (self.destination, self.file.0.clone());
        let key = catalog::key(destination, self.database, &self.name);
        let failed = || cannot(format!("write {key} to {destination}"));
        if let Store::Directory(directory) = destination
            && file.parent() == Some(directory.as_path())
        {
            let (directory, target) = (directory.clone(), directory.join(&key));
            let rename = move || {
                std::fs::rename(file, target)?;
                std::fs::File::open(directory)?.sync_all()
            };
            return blocking(rename).await.map_err(failed());
        }

        destination.put(&key, &file).await.map_err(failed())?;
        let expected = blocking(move || hash_of(&mut std::fs::File::open(file)?)).await;
        let problem = match (destination.hash(&key).await, expected) {
            (Ok(found), Ok(expected)) if found == expected => return Ok(()),
            (Ok(_), Ok(_)) => "it differs from what was written".to_owned(),
            (Err(error), _) | (_, Err(error)) => error.to_string(),
        };
        let _ = destination.remove(&key).await;
        let what = format!("cannot read back {key} from {destination}: {problem}");
        Err(Failure::new(FailureKind::Failed, what))
    }

    /// Deletes the backups that this one replaces and the uploads that only they needed, and sends the records.
    async fn replace_old(
        &self,
        source: &Source<'_>,
        rotation: Rotation,
        keep: usize,
    ) -> Result<(), Failure> {
        rotation.finish(keep).await?;
        sweep(source, self.destination, self.database, Unfinished::Discard).await?;
        records::send_all(source).await
    }
}

async fn sweep(
    source: &Source<'_>,
    destination: &Store,
    database: &str,
    unfinished: Unfinished,
) -> Result<(), Failure> {
    let left = catalog::list(destination).await?;
    let temporary = &source.config.data_directory;
    let swept = files::sweep(destination, database, &left, unfinished, temporary).await;
    swept.map_err(cannot(format_args!("delete old uploads in {destination}")))
}

async fn listed_uploads(backup: PathBuf) -> io::Result<Ids> {
    blocking(move || {
        let mut ids = Ids::new();
        let mut add = |id: &str| ids.extend(files::parse_id(id));
        eider_storage::backup_uploads(&backup, &mut add).map_err(io::Error::other)?;
        Ok(ids)
    })
    .await
}

#[cfg(test)]
mod tests {
    use eider_storage::disk::MIB;

    use super::*;

    #[test]
    fn backups_give_way_before_the_disk_is_almost_full() {
        // 64 MiB are kept for messages, and the alert begins 100 MiB before that.
        for (free, own, expected) in [(900, 0, 6), (264, 300, 3), (164, 300, 2), (100, 0, 0)] {
            let disk = Disk {
                device: 0,
                size: 1_000 * MIB,
                free: free * MIB,
            };
            assert_eq!(fitting(&disk, own * MIB, 100 * MIB), expected, "{free}");
        }
    }
}
