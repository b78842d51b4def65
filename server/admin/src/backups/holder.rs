//! Which of the databases with one id may write good backups and records to a destination, and delete there.
//!
//! Each backup and each adoption records its time, first in the database and then in the destination's file `ID/holder`. So the
//! file is ahead only of an old snapshot, or of an original that another database has replaced. An interruption leaves the
//! database ahead, which is harmless.

use std::io;

use eider_base::clock;
use eider_config::{BackupPlace, Engine};
use eider_storage::{Location, Storage, identity};
use eider_uploads::store::{self, Refusal, new_id};

use super::schedule::destination_name;
use super::store::{Scratch, Store};
use super::write::{self, Source};
use super::{TEMPORARY_PREFIX, cannot};
use crate::protocol::{Failure, FailureKind};

/// The database entry with the location of the SQLite database that may delete in the destination. A copy has its original's.
const LOCATION_KEY: &str = "backup_holder";
/// The database entry with the time, in microseconds since 1970.
const TIME_KEY: &str = "backup_holder_time";
/// The database entry with the destination that has last received the file.
const PLACE_KEY: &str = "backup_holder_place";

const BEHIND: &str = "the database is an old snapshot, or another one has replaced it; if it is the one to keep, run \
                      `eider storage adopt`";

/// A test copy has the same id as its original, whose backups it must not replace.
pub(super) async fn copy_doubt(source: &Source<'_>) -> Result<Option<&'static str>, Failure> {
    let (storage, config) = (source.storage, source.config);
    if let Some(files) = source.files
        && let Err(store::Error::NotHolder(Refusal::Elsewhere(_))) = files.permit(storage).await
    {
        let doubt = "the database may be a copy, which has not adopted its upload store";
        return Ok(Some(doubt));
    }

    // With SQLite, the uploads are usually copied along with the database, and then tell nothing.
    if config.storage.engine != Engine::Sqlite || !config.backup.has_destination() {
        return Ok(None);
    }
    let here = storage.location().await?;
    let holder = storage.meta_init(LOCATION_KEY, here.0.as_bytes()).await?;
    let holder = Location(String::from_utf8_lossy(&holder).into_owned());
    let doubt =
        "the database may be a copy; if it replaces the original, run `eider storage adopt`";
    Ok((!here.matches(&holder)).then_some(doubt))
}

/// Fails while another state of this database claims the upload store. This one is then a clone, which must leave the destination
/// alone, or has just been restored or promoted. That is no doubt, because the claim of a stopped original expires in minutes.
pub(super) async fn check_unclaimed(source: &Source<'_>) -> Result<(), Failure> {
    if source.config.backup.has_destination()
        && let Some(files) = source.files
        && let Err(store::Error::NotHolder(why @ Refusal::Claimed)) =
            files.permit(source.storage).await
    {
        let what = format!("cannot write to the backups, because {why}");
        let hint = "after a failover or a restore, let the server run for three minutes, or run `eider storage adopt`";
        return Err(Failure::new(FailureKind::Failed, what).hint(hint));
    }
    Ok(())
}

/// Lets the next backup record this database's location.
///
/// # Errors
/// If the database cannot be written.
pub async fn forget_location(storage: &dyn Storage) -> Result<(), eider_storage::Error> {
    storage.meta_remove(LOCATION_KEY).await.map(drop)
}

/// Lets this database take the place of its original in the destination, or use an empty disk. Returns a warning if the original
/// cannot be told yet.
///
/// # Errors
/// If the database cannot be written.
pub async fn adopt(source: &Source<'_>) -> Result<Option<String>, Failure> {
    let storage = source.storage;
    forget_location(storage).await?;
    storage.meta_remove(PLACE_KEY).await?;
    let now = clock::timestamp().0;
    storage
        .meta_set(TIME_KEY, now.to_string().as_bytes())
        .await?;
    if !source.config.backup.has_destination() || identity::ids(storage).await?.is_empty() {
        return Ok(None);
    }

    let told = async {
        let destination = write::destination(source).await?;
        let file = HolderFile::of(source, &destination).await?;
        // The original's clock may be ahead. A damaged file is replaced.
        let found = file.read().await.ok().flatten();
        let time = now.max(found.unwrap_or(0).saturating_add(1));
        storage
            .meta_set(TIME_KEY, time.to_string().as_bytes())
            .await?;
        file.write(time).await
    };
    let warning = |failure: Failure| {
        let what = failure.what;
        format!("{what}; until this database's next backup, the original may still delete backups")
    };
    Ok(Box::pin(told).await.err().map(warning))
}

/// A doubt, if another database with this id has used the configured destination after this one. Fails if the destination has
/// lost this database's files.
pub(super) async fn destination_doubt(
    source: &Source<'_>,
    destination: &Store,
) -> Result<Option<&'static str>, Failure> {
    if !source.config.backup.has_destination() {
        return Ok(None);
    }
    let file = HolderFile::of(source, destination).await?;
    Ok(file
        .own_time_unless_behind()
        .await?
        .is_none()
        .then_some(BEHIND))
}

/// Records that a good backup begins, so that all earlier copies of the database are behind.
pub(super) async fn renew(source: &Source<'_>, destination: &Store) -> Result<(), Failure> {
    if !source.config.backup.has_destination() {
        return Ok(());
    }
    let file = HolderFile::of(source, destination).await?;
    let own = file.own_time_unless_behind().await?;
    let own = own.ok_or_else(|| Failure::new(FailureKind::Failed, BEHIND))?;
    let time = clock::timestamp().0.max(own.saturating_add(1));
    let (old, new) = (own.to_string(), time.to_string());
    // Otherwise another member is doing the same.
    if source
        .storage
        .meta_swap(TIME_KEY, old.as_bytes(), new.as_bytes())
        .await?
    {
        file.write(time).await?;
    }
    Ok(())
}

fn parse(digits: &[u8]) -> Option<i64> {
    std::str::from_utf8(digits).ok()?.trim().parse().ok()
}

struct HolderFile<'a> {
    source: &'a Source<'a>,
    destination: &'a Store,
    key: String,
}

impl<'a> HolderFile<'a> {
    async fn of(source: &'a Source<'a>, destination: &'a Store) -> Result<Self, Failure> {
        Ok(HolderFile {
            source,
            destination,
            key: format!("{}/holder", identity::id(source.storage).await?),
        })
    }

    fn scratch(&self) -> Scratch {
        let name = format!("{TEMPORARY_PREFIX}holder-{}", new_id());
        Scratch::new(self.source.config.data_directory.join(name))
    }

    async fn read(&self) -> Result<Option<i64>, Failure> {
        let (key, destination, scratch) = (&self.key, self.destination, self.scratch());
        let failed = || cannot(format!("read {key} in {destination}"));
        let Some(path) = destination.fetch(key, &scratch.0).await.map_err(failed())? else {
            return Ok(None);
        };
        let digits = tokio::fs::read(path).await.map_err(failed())?;
        let hint = "if this database is the original, run `eider storage adopt`";
        let damaged = || failed()(io::Error::other("it is damaged")).hint(hint);
        parse(&digits).map(Some).ok_or_else(damaged)
    }

    async fn write(&self, time: i64) -> Result<(), Failure> {
        let (key, destination, scratch) = (&self.key, self.destination, self.scratch());
        let failed = || cannot(format!("write {key} to {destination}"));
        let written = tokio::fs::write(&scratch.0, format!("{time}\n")).await;
        written.map_err(failed())?;
        destination.put(key, &scratch.0).await.map_err(failed())?;
        let place = destination_name(self.source.config).unwrap_or_default();
        Ok(self
            .source
            .storage
            .meta_set(PLACE_KEY, place.as_bytes())
            .await?)
    }

    async fn own_time_unless_behind(&self) -> Result<Option<i64>, Failure> {
        let (storage, config) = (self.source.storage, self.source.config);
        // These are read in the reverse order of their writing, because another member may be writing them.
        let place = storage.meta_get(PLACE_KEY).await?;
        let found = self.read().await?;
        let own = parse(&storage.meta_init(TIME_KEY, b"0").await?).unwrap_or(0);

        let is_directory = matches!(config.backup_place(), Some(BackupPlace::Directory(_)));
        let was_used = place == destination_name(config).map(String::into_bytes);
        if found.is_none() && is_directory && was_used {
            let (key, destination) = (&self.key, self.destination);
            let what = format!("{destination} lacks {key}, so its disk may not be mounted");
            let hint =
                "mount it; if it is new or was emptied on purpose, run `eider storage adopt`";
            return Err(Failure::new(FailureKind::Failed, what).hint(hint));
        }
        Ok((found <= Some(own)).then_some(own))
    }
}
