//! Whole files by their relative paths, in a directory or a bucket. A backup's destination is such a store, and so is the upload
//! store for the time of a backup or a restore.

use std::fmt;
use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use aws_lc_rs::digest;
use eider_config::{BackupPlace, Config, Sources, UploadPlace};
use eider_storage::disk::ClaimingFile;
use eider_uploads::store::{Backend, BlobStore, Bucket, Keys, Object, new_id};
use futures_util::TryStreamExt as _;

use super::{blocking, hash_of};

const BUFFER_BYTES: usize = 1 << 20;

#[derive(Clone)]
pub enum Store {
    Directory(PathBuf),
    Bucket(Arc<Bucket>),
}

impl fmt::Display for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Store::Directory(path) => write!(f, "{}", path.display()),
            Store::Bucket(bucket) => f.write_str(&bucket.place()),
        }
    }
}

/// A temporary file, which is deleted when this is dropped. Its name is fixed, so that a leftover is replaced.
pub(super) struct Scratch(pub PathBuf);

impl Scratch {
    pub fn new(path: PathBuf) -> Scratch {
        let _ = std::fs::remove_file(&path);
        Scratch(path)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

impl Store {
    /// Where the server writes its backups. `None` on PostgreSQL without a destination. If a bucket refuses its keys, they are
    /// read again from `sources`.
    pub(super) fn of_backups(config: &Config, sources: Option<&Sources>) -> Option<Store> {
        let (name, settings) = match config.backup_place()? {
            BackupPlace::DataDirectory => return Some(Store::Directory(config.local_backups())),
            BackupPlace::Directory(path) => return Some(Store::Directory(path.to_owned())),
            BackupPlace::Bucket(name, settings) => (name, settings),
        };
        let keys =
            sources.and_then(|sources| Keys::rereading(config, sources, |new| &new.backup.bucket));
        let bucket = Bucket::with_keys(name, settings, keys);
        Some(Store::Bucket(Arc::new(bucket)))
    }

    /// The upload store of a stopped server.
    pub(super) fn of_uploads(config: &Config) -> Option<Store> {
        Some(match config.upload_place()? {
            UploadPlace::Folder(path) => Store::Directory(path),
            UploadPlace::Bucket(name, settings) => {
                Store::Bucket(Arc::new(Bucket::new(name, settings)))
            }
        })
    }

    /// An upload store that is in use.
    pub(super) fn of_live(store: &dyn BlobStore) -> Store {
        match store.backend() {
            Backend::Directory(folder) => Store::Directory(folder.path().to_owned()),
            Backend::Bucket(bucket) => Store::Bucket(Arc::new(bucket.share())),
        }
    }

    /// The entries of `directory`, which is empty or ends with a slash. One that does not exist has none.
    pub(super) async fn list(&self, directory: &str) -> io::Result<Vec<Object>> {
        let path = match self {
            Store::Bucket(bucket) => return bucket.objects(directory).await,
            Store::Directory(root) => root.join(directory),
        };
        blocking(move || {
            let mut found = Vec::new();
            for entry in if_found(std::fs::read_dir(path))?.into_iter().flatten() {
                let entry = entry?;
                // Skip a file that was deleted meanwhile.
                if let Some(metadata) = if_found(entry.path().metadata())? {
                    found.push(Object {
                        name: entry.file_name().to_string_lossy().into_owned(),
                        bytes: metadata.is_file().then_some(metadata.len()),
                    });
                }
            }
            Ok(found)
        })
        .await
    }

    /// Creates or replaces a file with a copy of a local one. It appears only when it is complete, and is durable on return.
    pub(super) async fn put(&self, key: &str, file: &Path) -> io::Result<()> {
        let root = match self {
            Store::Bucket(bucket) => return bucket.put_object(key, file).await,
            Store::Directory(root) => root.clone(),
        };
        let (target, file) = (root.join(key), file.to_owned());
        blocking(move || {
            let mut from = File::open(file)?;
            // The directory itself is never created, because it may be on a file system that is not mounted.
            File::open(&root).map_err(io::Error::other)?;
            let directory = target.parent().unwrap_or(&root);
            std::fs::create_dir_all(directory)?;

            let mut name = target.clone().into_os_string();
            name.push(format!(".{}.part", new_id()));
            let part = Scratch(name.into());
            copy_durably(&mut from, &part.0)?;
            std::fs::rename(&part.0, &target)?;
            File::open(directory)?.sync_all()
        })
        .await
    }

    /// The local path from which a file can be read, or `None` if it does not exist. From a bucket, it is downloaded to `scratch`.
    pub(super) async fn fetch(&self, key: &str, scratch: &Path) -> io::Result<Option<PathBuf>> {
        let bucket = match self {
            Store::Bucket(bucket) => bucket,
            Store::Directory(root) => {
                let path = root.join(key);
                return Ok(tokio::fs::try_exists(&path).await?.then_some(path));
            }
        };
        let Some(mut content) = bucket.read_object(key).await? else {
            return Ok(None);
        };

        let path = scratch.to_owned();
        let mut file = ClaimingFile(blocking(move || File::create(path)).await?);
        let mut buffer = Vec::new();
        loop {
            let chunk = content.try_next().await?;
            buffer.extend_from_slice(chunk.as_deref().unwrap_or_default());
            if chunk.is_none() || buffer.len() >= BUFFER_BYTES {
                let bytes = std::mem::take(&mut buffer);
                file = blocking(move || file.write_all(&bytes).map(|()| file)).await?;
            }
            if chunk.is_none() {
                return Ok(Some(scratch.to_owned()));
            }
        }
    }

    /// The SHA-256 hash of what the disk or the bucket really has.
    pub(super) async fn hash(&self, key: &str) -> io::Result<Vec<u8>> {
        let bucket = match self {
            Store::Bucket(bucket) => bucket,
            Store::Directory(root) => {
                let path = root.join(key);
                return blocking(move || hash_of(&mut eider_storage::open_uncached(&path)?)).await;
            }
        };
        let content = bucket.read_object(key).await?;
        let mut content = content.ok_or(io::ErrorKind::NotFound)?;
        let mut hash = digest::Context::new(&digest::SHA256);
        while let Some(chunk) = content.try_next().await? {
            hash.update(&chunk);
        }
        Ok(hash.finish().as_ref().to_vec())
    }

    /// Deletes a file, if it exists.
    pub(super) async fn remove(&self, key: &str) -> io::Result<()> {
        match self {
            Store::Bucket(bucket) => bucket.remove_object(key).await,
            Store::Directory(root) => {
                if_found(tokio::fs::remove_file(root.join(key)).await).map(drop)
            }
        }
    }

    /// Deletes what interrupted writes have left in `directory`.
    pub(super) async fn remove_partial(&self, directory: &str) {
        if let Store::Directory(root) = self {
            let path = root.join(directory);
            let remove = move || super::remove_leftovers(&path, |name| name.ends_with(".part"));
            let _ = tokio::task::spawn_blocking(remove).await;
        }
    }
}

fn copy_durably(from: &mut File, to: &Path) -> io::Result<()> {
    let mut to = BufWriter::with_capacity(BUFFER_BYTES, ClaimingFile(File::create_new(to)?));
    io::copy(from, &mut to)?;
    to.flush()?;
    to.get_ref().0.sync_all()
}

pub(super) fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
