//! Sends the list of erased accounts and the revocations to the destination as soon as they change, so that they survive the
//! loss of the data directory.
//!
//! They are merged with what the destination has, because a server that was restored from a snapshot may know less.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use eider_config::{Config, ConfigWatch, Sources};
use eider_storage::{Storage, identity};
use eider_uploads::store::{Files, Keys, new_id};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use super::downtime::{self, Downtime, RUNNING_INTERVAL};
use super::schedule::destination_name;
use super::store::{Scratch, Store};
use super::write::{self, Source};
use super::{TEMPORARY_PREFIX, blocking, cannot, catch_up, holder};
use crate::protocol::{Failure, FailureKind};
use crate::{erasure, revocations};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// A file that keeps changing is sent at this average rate, so that a large one does not fill the line.
const BYTES_PER_SECOND: u64 = 256 << 10;
const PAUSE_MAX: Duration = Duration::from_secs(600);
/// How long a stopping server waits for the destination.
const LAST_TIMEOUT: Duration = Duration::from_secs(2);

/// The version of each record that this process has last sent, and where to. It is locked while one is sent.
static SENT: Mutex<BTreeMap<Record, (String, Version)>> = Mutex::const_new(BTreeMap::new());

/// The size and the time of a file.
type Version = (u64, SystemTime);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Record {
    ErasedAccounts,
    Revocations,
}

const RECORDS: [Record; 2] = [Record::ErasedAccounts, Record::Revocations];

impl Record {
    fn name(self) -> &'static str {
        match self {
            Record::ErasedAccounts => erasure::list::FILE,
            Record::Revocations => revocations::FILE,
        }
    }

    fn version(self, config: &Config) -> Option<Version> {
        let file = config.data_directory.join(self.name()).metadata().ok()?;
        Some((file.len(), file.modified().ok()?))
    }

    /// Adds the entries of `other` from these times to the copy in `directory`. Returns the number of damaged lines.
    async fn adopt(self, other: &Path, directory: &Path, times: &Downtime) -> io::Result<usize> {
        let (other, directory, times) = (other.to_owned(), directory.to_owned(), times.clone());
        blocking(move || {
            let is_wanted = |at| times.contains(at);
            match self {
                Record::ErasedAccounts => erasure::list::adopt_some(&other, &directory, is_wanted),
                Record::Revocations => revocations::adopt_some(&other, &directory, is_wanted),
            }
        })
        .await
    }

    /// Does [`Record::adopt`] with the destination's copy, if there is one.
    async fn fetch(
        self,
        destination: &Store,
        database: &str,
        directory: &Path,
        times: &Downtime,
    ) -> io::Result<Option<usize>> {
        let scratch = Scratch::new(directory.join(format!("{TEMPORARY_PREFIX}record")));
        let key = format!("{database}/{}", self.name());
        match destination.fetch(&key, &scratch.0).await? {
            Some(file) => self.adopt(&file, directory, times).await.map(Some),
            None => Ok(None),
        }
    }

    /// Merges the copy in `data` into the destination's, in the temporary `directory`.
    async fn send(
        self,
        destination: &Store,
        database: &str,
        data: &Path,
        directory: PathBuf,
    ) -> Result<(), Failure> {
        let _ = tokio::fs::remove_dir_all(&directory).await;
        let key = format!("{database}/{}", self.name());
        let sent = async {
            tokio::fs::create_dir(&directory).await?;
            let always = Downtime::default();
            if let Some(lines @ 1..) = self
                .fetch(destination, database, &directory, &always)
                .await?
            {
                let file = self.name();
                tracing::warn!(file, lines, "replacing damaged lines beside the backups");
            }
            self.adopt(&data.join(self.name()), &directory, &always)
                .await?;
            if self == Record::Revocations {
                let directory = directory.clone();
                blocking(move || revocations::compact(&directory)).await?;
            }
            destination.put(&key, &directory.join(self.name())).await
        };
        let sent = sent.await;
        let _ = tokio::fs::remove_dir_all(&directory).await;
        sent.map_err(cannot(format_args!("update {key} in {destination}")))
    }

    /// Sends the record unless this process has sent it as it is. Returns the size of what was sent.
    async fn send_if_changed(self, source: &Source<'_>) -> Result<u64, Failure> {
        let config = source.config;
        let mut sent = SENT.lock().await;
        let (Some(place), Some(version)) = (destination_name(config), self.version(config)) else {
            return Ok(0);
        };
        let current = (place, version);
        if sent.get(&self) == Some(&current) {
            return Ok(0);
        }
        // Only the newest revocation of a subject counts, and that of an old snapshot would replace one that it has not read.
        if self == Record::Revocations && catch_up::is_behind(source.storage, config).await? {
            return Ok(0);
        }

        // What is erased or revoked in a test must not be repeated when the original is restored.
        holder::check_unclaimed(source).await?;
        let destination = write::destination(source).await?;
        let doubt = match holder::copy_doubt(source).await? {
            None => holder::destination_doubt(source, &destination).await?,
            doubt => doubt,
        };
        if let Some(doubt) = doubt {
            let error = io::Error::other(doubt);
            return Err(cannot(format_args!("send {} to the backups", self.name()))(
                error,
            ));
        }
        let database = identity::id(source.storage).await?;
        let data = &config.data_directory;
        let temporary = data.join(format!("{TEMPORARY_PREFIX}records"));
        self.send(&destination, &database, data, temporary).await?;
        sent.insert(self, current);
        Ok(version.0)
    }
}

/// Sends both records, also if they are unchanged, in case the destination has lost them.
pub(super) async fn send_all(source: &Source<'_>) -> Result<(), Failure> {
    SENT.lock().await.clear();
    send_changed(source).await
}

/// Merges the records in the data directory `data` into those beside the backups of `eider backup --keep`.
///
/// # Errors
/// If a file cannot be read or written.
pub async fn send_to_job(directory: &Path, database: &str, data: &Path) -> Result<(), Failure> {
    let destination = Store::Directory(directory.to_owned());
    for record in RECORDS {
        if data.join(record.name()).exists() {
            // The jobs of several members may share the directory.
            let temporary = directory.join(format!("{TEMPORARY_PREFIX}{}", new_id()));
            record.send(&destination, database, data, temporary).await?;
        }
    }
    Ok(())
}

async fn send_changed(source: &Source<'_>) -> Result<(), Failure> {
    for record in RECORDS {
        record.send_if_changed(source).await?;
    }
    Ok(())
}

/// What was found in the destination.
#[derive(Default)]
pub struct Fetched {
    pub has_revocations: bool,
    pub warnings: Vec<String>,
}

/// Adds the destination's records of `database` from these times to those in `directory`.
pub(super) async fn fetch_all(
    destination: &Store,
    database: &str,
    directory: &Path,
    times: &Downtime,
) -> Result<Fetched, Failure> {
    let mut fetched = Fetched::default();
    for record in RECORDS {
        let file = format!("{database}/{} in {destination}", record.name());
        let damaged = record.fetch(destination, database, directory, times).await;
        let damaged = damaged.map_err(cannot(format_args!("read {file}")))?;
        fetched.has_revocations |= record == Record::Revocations && damaged.is_some();
        if let Some(lines @ 1..) = damaged {
            fetched.warnings.push(format!(
                "{file} has damaged lines: {lines}; check that what was erased or revoked since the backup is still gone"
            ));
        }
    }
    Ok(fetched)
}

/// Adds the configured destination's records to those of a database that was restored from a file. That must work without the
/// destination, so a failure is only a warning.
pub async fn fetch_after_restore(storage: &dyn Storage, config: &Config) -> Fetched {
    let fetching = async {
        let ids = identity::ids(storage).await?;
        let (true, Some(database)) = (config.backup.has_destination(), ids.first()) else {
            return Ok(Fetched::default());
        };
        let destination = write::existing_destination(config, None).await?;
        let directory = &config.data_directory;
        fetch_all(&destination, database, directory, &Downtime::default()).await
    };
    Box::pin(fetching)
        .await
        .unwrap_or_else(|failure: Failure| Fetched {
            has_revocations: false,
            warnings: vec![format!(
                "the erasures and revocations beside the backups are not repeated: {}",
                failure.what
            )],
        })
}

/// Keeps the destination's records up to date, until this future is dropped.
pub(super) async fn follow(source: &Source<'_>, config: &ConfigWatch) {
    tokio::join!(
        follow_one(Record::ErasedAccounts, source, config.clone()),
        follow_one(Record::Revocations, source, config.clone()),
        async {
            loop {
                let current = config.borrow().clone();
                note_running(source.storage, &current).await;
                sleep(RUNNING_INTERVAL).await;
            }
        }
    );
}

async fn note_running(storage: &dyn Storage, config: &Config) {
    if config.backup.has_destination()
        && let Err(error) = downtime::note_running(storage).await
    {
        // The health check reports a database that is away.
        tracing::debug!(%error, "cannot record that the server is running");
    }
}

async fn follow_one(record: Record, at_start: &Source<'_>, mut watched: ConfigWatch) {
    let mut has_failed = false;
    loop {
        let config = watched.borrow_and_update().clone();
        if !config.backup.has_destination() {
            if watched.changed().await.is_err() {
                return;
            }
            continue;
        }

        let source = Source {
            config: &config,
            ..*at_start
        };
        let sent = record.send_if_changed(&source).await;
        if let (Err(failure), false) = (&sent, has_failed) {
            tracing::warn!("{failure}");
        }
        has_failed = sent.is_err();
        let pause = sent.map_or(RETRY_INTERVAL, |bytes| {
            Duration::from_secs(bytes / BYTES_PER_SECOND)
        });
        sleep(pause.clamp(POLL_INTERVAL, PAUSE_MAX)).await;
    }
}

/// Sends what has changed, for a process that does not [`follow`] the records any more, or never has.
async fn send_last(
    storage: &dyn Storage,
    config: &Config,
    sources: Option<&Sources>,
) -> Result<(), Failure> {
    if !config.backup.has_destination() {
        return Ok(());
    }
    let keys =
        sources.and_then(|sources| Keys::rereading(config, sources, |new| &new.uploads.bucket));
    let files = Files::with_keys(config, keys);
    let source = Source {
        storage,
        config,
        files: files.as_ref(),
        sources,
    };
    Box::pin(send_changed(&source)).await
}

/// Sends the latest changes before a single server closes the database. In a cluster, the next keeper sends them.
pub async fn send_before_closing(storage: &dyn Storage, config: &Config, sources: &Sources) {
    if config.cluster.is_on() {
        return;
    }
    let _ = timeout(LAST_TIMEOUT, note_running(storage, config)).await;
    if let Ok(Err(failure)) = timeout(LAST_TIMEOUT, send_last(storage, config, Some(sources))).await
    {
        tracing::warn!("{failure}");
    }
}

/// The records from before a command that changes the database of a stopped server.
pub struct BeforeCommand([Option<Version>; 2]);

impl BeforeCommand {
    pub fn read(config: &Config) -> BeforeCommand {
        BeforeCommand(RECORDS.map(|record| record.version(config)))
    }

    /// Sends the records if the command has changed them.
    ///
    /// # Errors
    /// If the destination cannot be reached. The server's next start sends them too.
    pub async fn send_changes(self, storage: &dyn Storage, config: &Config) -> Result<(), Failure> {
        if self.0 == BeforeCommand::read(config).0 {
            return Ok(());
        }
        send_last(storage, config, None).await?;
        if catch_up::is_behind(storage, config).await? {
            let what = "cannot send the revocations to the backups before those there are read";
            return Err(Failure::new(FailureKind::Failed, what));
        }
        Ok(())
    }
}
