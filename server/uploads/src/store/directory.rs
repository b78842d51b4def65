//! Stores uploads in a local directory, or in a shared one that all cluster members have mounted.

use std::fs::File;
use std::io::{self, IoSliceMut, Read as _, Write as _};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use bytes::Bytes;
use eider_storage::disk::{self, Disk};
use futures_util::StreamExt as _;
use futures_util::stream::{self, BoxStream};
use rustix::io::{ReadWriteFlags, preadv2};
use tokio::task::{JoinHandle, spawn_blocking};

use super::{Backend, BlobStore, MARKER, NOTE_BYTES_MAX, if_found, is_id, new_id};

/// A file's bytes, in order.
pub type Content = BoxStream<'static, io::Result<Bytes>>;

/// The size of one read, and so the memory that a slow download holds.
const CHUNK_BYTES: u64 = 64 * 1024;
/// The most bytes that are buffered while an upload arrives faster than it is written.
const BUFFER_BYTES: usize = 256 * 1024;
/// How long a request for an upload URL waits for a file system that hangs.
const MEASURE_TIMEOUT: Duration = Duration::from_secs(1);
/// The extension of a file that is still being written.
const PART: &str = "part";

/// A directory of uploads. Files are spread over subdirectories by the first two characters of their ids.
pub struct Folder {
    path: PathBuf,
}

impl Folder {
    /// Uses this directory, which is created with the first file.
    pub fn new(path: PathBuf) -> Folder {
        Folder { path }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether this is the name of a file that is being written, or whose writer has crashed.
    pub fn is_partial(name: &str) -> bool {
        name.rsplit_once('.').is_some_and(|(_, end)| end == PART)
    }

    fn file(&self, id: &str) -> PathBuf {
        self.path.join(Folder::relative_path(id))
    }

    /// Where a file is, below the directory. The name must satisfy [`Folder::is_name`].
    pub fn relative_path(name: &str) -> PathBuf {
        Path::new(&name[..2]).join(name)
    }

    /// The directory's file system, or `None` if it cannot be measured.
    pub(super) async fn disk(&self) -> Option<Disk> {
        let path = self.path.clone();
        spawn_blocking(move || Disk::at(&path)).await.ok()?
    }

    /// Checks whether a file fits now. Nothing is reserved, so writing it can still be refused.
    ///
    /// # Errors
    /// If it would take the space that is kept for messages.
    pub async fn check_space(&self, size: u64) -> io::Result<()> {
        let path = self.path.clone();
        let checked = blocking(move || match File::open(path) {
            Ok(directory) => disk::claim(&directory, size).map(drop),
            Err(_) => Ok(()),
        });
        let checked = tokio::time::timeout(MEASURE_TIMEOUT, checked).await;
        checked.unwrap_or(Ok(()))
    }

    /// Creates the temporary file for an upload of `size` bytes.
    pub async fn begin(&self, id: &str, size: u64) -> io::Result<Part> {
        let target = self.file(id);
        // Concurrent uploads of the same file get separate temporary files.
        let part = target.with_extension(format!("{}.{PART}", new_id()));
        let (folder, path) = (self.path.join(&id[..2]), part.clone());
        let file = blocking(move || {
            std::fs::create_dir_all(&folder)?;
            disk::claim(&File::open(folder)?, size)?;
            File::create_new(path)
        });
        Ok(Part {
            file: Arc::new(file.await?),
            buffer: Vec::new(),
            unwritten: size,
            writing: None,
            path: Some(part),
            target,
        })
    }

    /// Gives a file its final name if it is complete under a temporary one, and returns whether it has done that. The database
    /// must list the file as stored.
    ///
    /// # Errors
    /// If disk I/O fails.
    pub async fn publish_interrupted(&self, id: &str, size: u64) -> io::Result<bool> {
        if self.has(id).await? {
            return Ok(false);
        }
        let names = self.list(id).await?.into_iter().map(|(name, _)| name);
        let parts: Vec<PathBuf> = names
            .filter(|name| Folder::is_partial(name))
            .map(|name| self.file(&name))
            .collect();

        let target = self.file(id);
        blocking(move || {
            for part in parts {
                if if_found(part.metadata())?.is_some_and(|metadata| metadata.len() == size) {
                    return publish(&part, &target).map(|()| true);
                }
            }
            Ok(false)
        })
        .await
    }

    /// A range of a file's bytes, or `None` if the file does not exist.
    pub async fn read(&self, id: &str, range: Range<u64>) -> io::Result<Option<Content>> {
        let path = self.file(id);
        let Some(file) = if_found(blocking(move || File::open(path)).await)? else {
            return Ok(None);
        };
        let file = Arc::new(file);
        let chunks = stream::unfold(range, move |rest| {
            let file = file.clone();
            async move {
                if rest.is_empty() {
                    return None;
                }
                let length = CHUNK_BYTES.min(rest.end - rest.start);
                let chunk = chunk(file, rest.start, length as usize).await;
                let read = chunk.as_ref().map_or(length, |chunk| chunk.len() as u64);
                Some((chunk, rest.start + read..rest.end))
            }
        });
        Ok(Some(chunks.boxed()))
    }
}

/// Blocking access to the whole directory, for backups.
impl Folder {
    /// Whether this is the name of an uploaded file.
    pub fn is_upload(name: &str) -> bool {
        is_id(name)
    }

    /// Whether this is the name of an uploaded file or of a marker file.
    pub fn is_name(name: &str) -> bool {
        is_id(name.strip_prefix(MARKER).unwrap_or(name))
    }

    /// Whether the directory has a marker file, which ties it to a database (see `store.rs`).
    pub fn has_marker(&self) -> bool {
        let markers = std::fs::read_dir(self.path.join(&MARKER[..2]));
        markers.is_ok_and(|mut markers| markers.next().is_some())
    }

    /// Calls `visit` with each complete file. A file that is deleted meanwhile is skipped.
    ///
    /// # Errors
    /// If disk I/O or `visit` fails.
    pub fn for_each(&self, mut visit: impl FnMut(&str, File) -> io::Result<()>) -> io::Result<()> {
        let subdirectories = (0..=u8::MAX).map(|subdirectory| format!("{subdirectory:02x}"));
        for subdirectory in subdirectories.chain([MARKER[..2].to_owned()]) {
            let entries = if_found(std::fs::read_dir(self.path.join(subdirectory)))?;
            for entry in entries.into_iter().flatten() {
                let entry = entry?;
                if let Some(name) = entry
                    .file_name()
                    .to_str()
                    .filter(|name| Folder::is_name(name))
                    && let Some(file) = if_found(File::open(entry.path()))?
                {
                    visit(name, file)?;
                }
            }
        }
        Ok(())
    }

    /// Creates or replaces a file with what `fill` writes. It is durable only after [`Folder::sync`].
    ///
    /// # Errors
    /// If disk I/O or `fill` fails.
    pub fn put(
        &self,
        name: &str,
        fill: impl FnOnce(&mut File) -> io::Result<()>,
    ) -> io::Result<()> {
        let target = self.file(name);
        let part = target.with_extension(format!("{}.{PART}", new_id()));
        std::fs::create_dir_all(self.path.join(&name[..2]))?;
        let filled = fill(&mut File::create_new(&part)?);
        let renamed = filled.and_then(|()| std::fs::rename(&part, target));
        renamed.inspect_err(|_| drop(std::fs::remove_file(&part)))
    }

    /// Makes all files durable.
    pub fn sync(&self) -> io::Result<()> {
        match if_found(File::open(&self.path))? {
            Some(directory) => Ok(rustix::fs::syncfs(directory)?),
            None => Ok(()),
        }
    }
}

/// Durably renames a complete file. Its writer and [`Folder::publish_interrupted`] may both try that.
fn publish(part: &Path, target: &Path) -> io::Result<()> {
    if if_found(std::fs::rename(part, target))?.is_none() {
        File::open(target)?;
    }
    File::open(target.parent().unwrap_or(Path::new(".")))?.sync_all()
}

/// Runs disk I/O on a blocking thread.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    spawn_blocking(work).await?
}

/// Reads the next chunk. A blocking thread is used only if the data is not in the page cache.
async fn chunk(file: Arc<File>, at: u64, length: usize) -> io::Result<Bytes> {
    let mut chunk = vec![0; length];
    let into = &mut [IoSliceMut::new(&mut chunk)];
    if let Ok(read @ 1..) = preadv2(&*file, into, at, ReadWriteFlags::NOWAIT) {
        chunk.truncate(read);
        return Ok(chunk.into());
    }
    blocking(move || {
        file.read_exact_at(&mut chunk, at)?;
        Ok(chunk.into())
    })
    .await
}

#[async_trait]
impl BlobStore for Folder {
    fn place(&self) -> String {
        self.path.display().to_string()
    }

    fn backend(&self) -> Backend<'_> {
        Backend::Directory(self)
    }

    async fn write_note(&self, name: &str, text: &str) -> io::Result<()> {
        let folder = Folder::new(self.path.clone());
        let (name, text) = (name.to_owned(), text.to_owned());
        blocking(move || {
            folder.put(&name, |file| {
                file.write_all(text.as_bytes())?;
                file.sync_all()
            })?;
            File::open(folder.path.join(&name[..2]))?.sync_all()
        })
        .await
    }

    async fn read_note(&self, name: &str) -> io::Result<Option<String>> {
        let path = self.file(name);
        let read = blocking(move || {
            let mut bytes = Vec::new();
            let mut file = File::open(path)?.take(NOTE_BYTES_MAX);
            file.read_to_end(&mut bytes)?;
            Ok(String::from_utf8_lossy(&bytes).into_owned())
        });
        if_found(read.await)
    }

    async fn has(&self, id: &str) -> io::Result<bool> {
        let path = self.file(id);
        // Open it, because an unreadable file is as unusable as a missing one.
        let opened = blocking(move || File::open(path)).await;
        if_found(opened).map(|file| file.is_some())
    }

    async fn remove(&self, id: &str) -> io::Result<()> {
        let path = self.file(id);
        if_found(blocking(move || std::fs::remove_file(path)).await).map(drop)
    }

    async fn list(&self, prefix: &str) -> io::Result<Vec<(String, SystemTime)>> {
        let (folder, prefix) = (self.path.join(&prefix[..2]), prefix.to_owned());
        blocking(move || {
            let mut files = Vec::new();
            for entry in if_found(std::fs::read_dir(folder))?.into_iter().flatten() {
                let entry = entry?;
                let name = entry.file_name().to_string_lossy().into_owned();
                // Skip a file that was deleted meanwhile.
                if name.starts_with(&prefix)
                    && let Some(metadata) = if_found(entry.metadata())?
                {
                    files.push((name, metadata.modified()?));
                }
            }
            Ok(files)
        })
        .await
    }
}

/// A file that is being written under a temporary name. Dropping it deletes the file.
pub struct Part {
    file: Arc<File>,
    /// The bytes that arrived during the current write.
    buffer: Vec<u8>,
    /// The expected bytes whose write has not started.
    unwritten: u64,
    writing: Option<JoinHandle<io::Result<()>>>,
    /// The temporary path, or `None` after the rename.
    path: Option<PathBuf>,
    target: PathBuf,
}

impl Part {
    /// Appends bytes to the file.
    pub async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.buffer.extend_from_slice(bytes);
        let is_written = self.writing.as_ref().is_none_or(JoinHandle::is_finished);
        if is_written || self.buffer.len() >= BUFFER_BYTES {
            self.start_write().await
        } else {
            Ok(())
        }
    }

    /// Starts writing the buffer.
    async fn start_write(&mut self) -> io::Result<()> {
        self.finish_write().await?;
        let (file, bytes) = (self.file.clone(), std::mem::take(&mut self.buffer));
        // The whole rest must fit, so that a file fails early. It is claimed only during a write, so that a client cannot hold
        // space by sending nothing.
        let rest = self.unwritten.max(bytes.len() as u64);
        self.unwritten = rest - bytes.len() as u64;
        self.writing = Some(spawn_blocking(move || {
            let _claim = disk::claim(&*file, rest)?;
            (&*file).write_all(&bytes)
        }));
        Ok(())
    }

    /// Waits for the current write.
    async fn finish_write(&mut self) -> io::Result<()> {
        let Some(writing) = &mut self.writing else {
            return Ok(());
        };
        let written = writing.await;
        self.writing = None;
        written?
    }

    /// Makes the content durable, still under the temporary name.
    pub async fn sync(&mut self) -> io::Result<()> {
        self.start_write().await?;
        self.finish_write().await?;
        let file = self.file.clone();
        blocking(move || file.sync_all()).await
    }

    /// Renames the file to its final name. Durable on return.
    pub async fn persist(mut self) -> io::Result<()> {
        let Some(part) = self.path.clone() else {
            return Ok(());
        };
        let target = self.target.clone();
        blocking(move || publish(&part, &target)).await?;
        self.path = None;
        Ok(())
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        if let Some(part) = self.path.take()
            && let Err(error) = std::fs::remove_file(&part)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(%error, "cannot delete the incomplete upload {}; maintenance will delete it later", part.display());
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::TryStreamExt as _;

    use super::*;

    const ID: &str = "ab01";

    async fn read(folder: &Folder, range: Range<u64>) -> Option<Vec<u8>> {
        let content = folder.read(ID, range).await.unwrap()?;
        let chunks: Vec<Bytes> = content.try_collect().await.unwrap();
        Some(chunks.concat())
    }

    async fn names(folder: &Folder) -> Vec<String> {
        let files = folder.list("ab").await.unwrap();
        files.into_iter().map(|(name, _)| name).collect()
    }

    #[tokio::test]
    async fn a_partly_written_file_is_never_visible() {
        let path = std::env::temp_dir().join(format!("eider-blobs-{}", new_id()));
        let folder = Folder::new(path.clone());
        assert_eq!(read(&folder, 0..1).await, None);
        folder.remove(ID).await.unwrap();
        let content: Vec<u8> = (0..200_000_u32).map(|n| n as u8).collect();
        for is_kept in [false, true] {
            let mut file = folder.begin(ID, 200_000).await.unwrap();
            for piece in content.chunks(70_001) {
                file.write(piece).await.unwrap();
            }
            file.sync().await.unwrap();
            assert_eq!(read(&folder, 0..1).await, None, "nobody sees a part");
            assert_eq!(names(&folder).await.len(), 1, "but maintenance does");
            if is_kept {
                file.persist().await.unwrap();
            } else {
                drop(file);
            }
            assert_eq!(names(&folder).await.len(), usize::from(is_kept));
        }
        assert_eq!(names(&folder).await, [ID]);
        assert_eq!(read(&folder, 0..200_000).await.unwrap(), content);
        let part = read(&folder, 65_530..131_100).await.unwrap();
        assert_eq!(part, content[65_530..131_100]);
        folder.remove(ID).await.unwrap();
        assert_eq!(read(&folder, 0..1).await, None);
        std::fs::remove_dir_all(path).unwrap();
    }
}
