//! Stores the contents of uploaded files. Their owners and expiry times are in the database (`server/storage/src/uploads.rs`).
//!
//! A store (a directory or a bucket) contains an empty marker file whose random name is recorded in the database. If it is
//! missing, for example because a network file system is not mounted, the store is not used (`owner.rs`). Deleting files also
//! takes a [`Permit`], which a copy of the database does not get (`holder.rs`).

mod bucket;
pub mod direct_uploads;
mod directory;
pub mod holder;
pub mod owner;

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use aws_lc_rs::{digest, rand};
pub use bucket::{Bucket, Keys, Object};
pub use directory::{Folder, Part};
use eider_config::{Config, Engine, Host, UploadPlace};
use eider_storage::disk::Disk;
use eider_storage::identity::MARKER;
use eider_storage::{Storage, Upload};
pub use holder::{Claim, Permit, Refusal};
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// The most that is read of one of the server's own files.
const NOTE_BYTES_MAX: u64 = 4_096;

/// How often the store is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Stores files by id. A partly written file is never served.
#[async_trait]
pub trait BlobStore: Send + Sync {
    /// A human-readable location.
    fn place(&self) -> String;

    /// How clients transfer files.
    fn backend(&self) -> Backend<'_>;

    /// Creates or replaces a small file of the server's own, such as the marker.
    async fn write_note(&self, name: &str, text: &str) -> io::Result<()>;

    /// The text of such a file, or `None` if it does not exist.
    async fn read_note(&self, name: &str) -> io::Result<Option<String>>;

    async fn has(&self, id: &str) -> io::Result<bool>;

    /// Deletes a file. For an uploaded one, get the store from a [`Permit`].
    async fn remove(&self, id: &str) -> io::Result<()>;

    /// The files whose ids have this prefix, with their modification times. The prefix needs at least two characters.
    async fn list(&self, prefix: &str) -> io::Result<Vec<(String, SystemTime)>>;
}

/// The kind of a store, which decides how clients transfer files.
pub enum Backend<'a> {
    /// Files pass through this server.
    Directory(&'a Folder),
    /// Files are transferred directly, with URLs that this server signs.
    Bucket(&'a Bucket),
}

/// Why files are not served, or not deleted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The database's files are in a different store.
    #[error(
        "{place} is not where this database's uploaded files are stored. All members of a cluster need the same bucket or a \
         shared directory. If the directory is on a network file system, check that it is mounted. If you moved the files, \
         copy all of them and keep their names. If they are lost, create an empty file named {mark} there"
    )]
    OtherStore {
        /// The store that was checked.
        place: String,
        /// The missing marker file.
        mark: String,
    },
    /// The database has not marked a store yet, and this one has the marker of another database.
    #[error(
        "{0} has the files of another database. If the database is lost, restore its backup, and if storage.dsn is wrong, \
         correct it. A second installation needs its own directory, bucket or prefix. To start again with this database, run \
         `eider storage adopt --new`"
    )]
    OtherOwner(String),
    #[error("the database has not marked an upload store yet")]
    Unmarked,
    /// The store is not usable, for this reason.
    #[error("{0}")]
    Unusable(String),
    #[error(transparent)]
    NotHolder(#[from] Refusal),
    #[error("{0}: {1}")]
    Store(String, io::Error),
    #[error(transparent)]
    Storage(#[from] eider_storage::Error),
}

/// Why the store cannot be used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoreProblem {
    /// A human-readable reason.
    pub why: String,
    /// True if the store is unreachable or not checked yet, and false if, for example, it is the wrong store. If a store that has
    /// worked becomes unreachable, this member stays ready, because the outage may affect all members.
    pub is_away: bool,
}

/// The store of this server, which is used only while it is known to be the right one.
pub struct Files {
    store: Box<dyn BlobStore>,
    problem: watch::Sender<Option<StoreProblem>>,
    disk: Mutex<Option<Disk>>,
    /// The data directory, if the database is in it.
    sqlite_directory: Option<PathBuf>,
    is_in_cluster: bool,
}

impl Files {
    /// The configured store, or `None` if there is none. It is usable once [`Files::check`] has checked it.
    pub fn of(config: &Config) -> Option<Files> {
        Files::with_keys(config, None)
    }

    /// Like [`Files::of`]. A bucket uses `keys`, if there are any, instead of the fixed ones in `config`.
    pub fn with_keys(config: &Config, keys: Option<Keys>) -> Option<Files> {
        let store: Box<dyn BlobStore> = match config.upload_place()? {
            UploadPlace::Folder(path) => Box::new(Folder::new(path)),
            UploadPlace::Bucket(name, settings) => {
                Box::new(Bucket::with_keys(name, settings, keys))
            }
        };
        let problem = StoreProblem {
            why: "the upload store has not been checked yet".to_owned(),
            is_away: true,
        };
        Some(Files {
            store,
            problem: watch::Sender::new(Some(problem)),
            disk: Mutex::new(None),
            sqlite_directory: (config.storage.engine == Engine::Sqlite)
                .then(|| config.data_directory.clone()),
            is_in_cluster: config.cluster.is_on(),
        })
    }

    /// The store, if it is usable.
    pub fn store(&self) -> Option<&dyn BlobStore> {
        self.problem.borrow().is_none().then_some(&*self.store)
    }

    /// The store. If it is not known to be usable, this checks it first.
    ///
    /// # Errors
    /// If it is not usable.
    pub async fn checked_store(&self, storage: &dyn Storage) -> Result<&dyn BlobStore, Error> {
        if self.store().is_none() {
            self.check(storage).await;
        }
        let problem = self.problem.borrow().clone();
        match problem {
            None => Ok(&*self.store),
            Some(problem) => Err(Error::Unusable(problem.why)),
        }
    }

    /// The right to delete files, for a command.
    ///
    /// # Errors
    /// [`Error::NotHolder`] if another database holds the store.
    pub async fn permit(&self, storage: &dyn Storage) -> Result<Permit<'_>, Error> {
        let store = self.checked_store(storage).await?;
        let is_private = self.is_private().await;
        holder::permit(store, storage, is_private).await
    }

    /// Like [`Files::permit`], for maintenance, which must call this regularly to renew the claim.
    ///
    /// # Errors
    /// [`Error::NotHolder`] if another database holds the store.
    pub async fn hold(
        &self,
        storage: &dyn Storage,
        claim: &mut Claim,
    ) -> Result<Permit<'_>, Error> {
        let store = self.checked_store(storage).await?;
        let is_private = self.is_private().await;
        claim.hold(store, storage, is_private).await
    }

    /// Makes this database the store's holder, and with `as_new` also its only owner. Returns the store's place.
    ///
    /// # Errors
    /// If the store is not usable, or cannot be written.
    pub async fn adopt(&self, storage: &dyn Storage, as_new: bool) -> Result<String, Error> {
        if as_new {
            owner::take(&*self.store, storage).await?;
        }
        let store = self.checked_store(storage).await?;
        holder::adopt(store, storage).await?;
        Ok(store.place())
    }

    /// Whether the store is a part of the directory with the SQLite database.
    async fn is_private(&self) -> bool {
        let (data, uploads) = match (&self.sqlite_directory, self.store.backend()) {
            (Some(data), Backend::Directory(folder)) => (data.clone(), folder.path().to_owned()),
            _ => return false,
        };
        let checked = tokio::task::spawn_blocking(move || is_inside(&uploads, &data)).await;
        matches!(checked, Ok(Ok(true)))
    }

    /// Watches the reason why the store cannot be used. The value is `None` while it is usable.
    pub fn problem(&self) -> watch::Receiver<Option<StoreProblem>> {
        self.problem.subscribe()
    }

    /// The file system of the upload directory at the last check. `None` for a bucket.
    pub fn disk(&self) -> Option<Disk> {
        *self.disk.lock()
    }

    /// Checks that the store is reachable and belongs to this database.
    pub async fn check(&self, storage: &dyn Storage) {
        let problem = match owner::verify(&*self.store, storage).await {
            // A database outage says nothing about the store.
            Err(Error::Storage(error)) if error.is_transient() => return,
            result => result.err().map(|error| StoreProblem {
                why: error.to_string(),
                is_away: matches!(error, Error::Store(..)),
            }),
        };
        self.problem.send_if_modified(|current| {
            match (&current, &problem) {
                (_, Some(new)) if *current != problem => {
                    tracing::error!("uploaded files are not served: {}", new.why);
                }
                (Some(_), None) => tracing::info!("uploaded files are in {}", self.store.place()),
                _ => return false,
            }
            *current = problem;
            true
        });

        if let Backend::Directory(folder) = self.store.backend() {
            let disk = folder.disk().await;
            *self.disk.lock() = disk;
        }
    }

    /// Checks the store periodically, because a network file system can disappear and return.
    pub async fn watch(self: Arc<Self>, storage: Arc<dyn Storage>, stop: CancellationToken) {
        let mut witness = holder::Witness::default();
        loop {
            self.check(&*storage).await;
            if self.is_in_cluster
                && let Some(store) = self.store()
                && let Err(error) = witness.observe(store, &*storage).await
            {
                tracing::debug!(%error, "cannot check who holds the upload store");
            }
            tokio::select! {
                () = tokio::time::sleep(CHECK_INTERVAL) => {}
                () = stop.cancelled() => return,
            }
        }
    }
}

/// Whether a directory is inside another, and is neither a link to somewhere else nor a mounted file system.
fn is_inside(inner: &Path, outer: &Path) -> io::Result<bool> {
    let is_below = inner.canonicalize()?.starts_with(outer.canonicalize()?);
    Ok(is_below && inner.metadata()?.dev() == outer.metadata()?.dev())
}

/// The path prefix of file URLs, which stay in message archives for years.
pub const PATH: &str = "/files";

/// The URL path of a file. It ends in the file's name, which is only for people to read.
pub fn path(id: &str, name: &str) -> String {
    format!("{PATH}/{id}/{}", percent_encoded(name))
}

/// The URL from which a file is downloaded, and to which it is uploaded unless it goes to a bucket.
pub fn url(config: &Config, host: &Host, upload: &Upload) -> String {
    let path = path(&upload.id, &upload.name);
    match &host.upload_address {
        Some(address) => format!("{}{path}", address.trim_end_matches('/')),
        None => format!("https://{}{path}", config.web_authority(&host.name)),
    }
}

/// Percent-encodes text for a URL or a header (RFC 3986 §2.1, RFC 8187 §3.2).
pub fn percent_encoded(text: &str) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b'~');
    utf8_percent_encode(text, ENCODED).to_string()
}

/// Whether a content type is specific. Clients and stores use variants of `octet-stream` for an unknown type.
pub fn is_specific_type(content_type: &str) -> bool {
    !content_type.to_ascii_lowercase().contains("/octet-stream")
}

/// Converts a `NotFound` error to `None`.
fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

const ID_BYTES: usize = 16;

/// Generates an unguessable id that is also a valid file name.
pub fn new_id() -> String {
    let mut random = [0; ID_BYTES];
    rand::fill(&mut random).expect("the system has randomness");
    format!("{:032x}", u128::from_be_bytes(random))
}

/// The id of an imported file, derived from its decoded URL path on the old server. Only the last two segments (the secret id
/// and the file name) are hashed, because the prefix was configurable there. A path in Eider's own format keeps its id.
pub fn imported_id(path: &str) -> String {
    let own = path
        .strip_prefix(PATH)
        .and_then(|rest| rest.strip_prefix('/')?.split_once('/'));
    if let Some((id, _)) = own.filter(|(id, name)| is_id(id) && !name.contains('/')) {
        return id.to_owned();
    }
    let start = path.rmatch_indices('/').nth(1).map_or(0, |(at, _)| at + 1);
    let hash = digest::digest(&digest::SHA256, &path.as_bytes()[start..]);
    eider_xmpp::payload::vcard::hex(&hash.as_ref()[..ID_BYTES])
}

/// Whether the text has the format of an id.
pub fn is_id(text: &str) -> bool {
    text.len() == 2 * ID_BYTES
        && text
            .bytes()
            .all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}
