//! Stores the contents of uploaded files. Their owners and expiry times are in the database (`server/storage/src/uploads.rs`).
//!
//! A store (a directory or a bucket) contains an empty marker file whose random name is recorded in the database. If it is
//! missing, for example because a network file system is not mounted, the store is not used.

mod bucket;
pub mod direct_uploads;
mod directory;

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use aws_lc_rs::{digest, rand};
pub use bucket::Bucket;
pub use directory::{Folder, Part};
use eider_config::{Config, Host, UploadPlace};
use eider_storage::disk::Disk;
use eider_storage::{Storage, Upload};
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// The database entry with the name of the store's marker file.
const MARKER_KEY: &str = "uploads_store";
/// The prefix of the marker file's name. A random id follows.
const MARKER: &str = "mark-";

/// How often the store is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Stores files by id. A partly written file is never served.
#[async_trait]
pub trait BlobStore: Send + Sync {
    /// A human-readable location.
    fn place(&self) -> String;

    /// How clients transfer files.
    fn backend(&self) -> Backend<'_>;

    /// Creates an empty marker file.
    async fn mark(&self, name: &str) -> io::Result<()>;

    async fn has(&self, id: &str) -> io::Result<bool>;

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

/// Why files are not served.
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
    #[error("{0}: {1}")]
    Store(String, io::Error),
    #[error(transparent)]
    Storage(#[from] eider_storage::Error),
}

/// Checks that this store holds the database's files. The first store that is checked gets the marker file.
///
/// # Errors
/// If it is a different store, or the check fails.
async fn verify(store: &dyn BlobStore, storage: &dyn Storage) -> Result<(), Error> {
    let unusable = |error| Error::Store(store.place(), error);
    let mark = match storage.meta_get(MARKER_KEY).await? {
        Some(mark) => mark,
        None => {
            let new_mark = format!("{MARKER}{}", new_id());
            store.mark(&new_mark).await.map_err(unusable)?;
            let recorded = storage.meta_init(MARKER_KEY, new_mark.as_bytes()).await?;
            // Another member has recorded its marker first.
            if recorded != new_mark.as_bytes() {
                store.remove(&new_mark).await.map_err(unusable)?;
            }
            recorded
        }
    };
    let mark = String::from_utf8_lossy(&mark).into_owned();
    if store.has(&mark).await.map_err(unusable)? {
        Ok(())
    } else {
        Err(Error::OtherStore {
            place: store.place(),
            // Like every file, the marker is stored under the first two characters of its name.
            mark: format!("{}/{mark}", &mark[..2]),
        })
    }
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
}

impl Files {
    /// The configured store, or `None` if there is none. It is usable once [`Files::check`] has checked it.
    pub fn of(config: &Config) -> Option<Files> {
        let store: Box<dyn BlobStore> = match config.upload_place()? {
            UploadPlace::Folder(path) => Box::new(Folder::new(path)),
            UploadPlace::Bucket(name, settings) => Box::new(Bucket::new(name, settings)),
        };
        let problem = StoreProblem {
            why: "the upload store has not been checked yet".to_owned(),
            is_away: true,
        };
        Some(Files {
            store,
            problem: watch::Sender::new(Some(problem)),
            disk: Mutex::new(None),
        })
    }

    /// The store, if it is usable.
    pub fn store(&self) -> Option<&dyn BlobStore> {
        self.problem.borrow().is_none().then_some(&*self.store)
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
        let problem = match verify(&*self.store, storage).await {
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
        loop {
            self.check(&*storage).await;
            tokio::select! {
                () = tokio::time::sleep(CHECK_INTERVAL) => {}
                () = stop.cancelled() => return,
            }
        }
    }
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
