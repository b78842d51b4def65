//! The file system interface of the store, with a real and a simulated implementation.
//!
//! Data is durable only after [`File::sync_data`], and file names only after [`Disk::sync_dir`]. After a failed sync, a
//! retry on that file cannot be trusted: the kernel may have discarded the data that it could not write.

mod file;
mod sim;

pub use file::FileDisk;
pub use sim::{Fault, Keep, SimDisk};

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Open {
    /// Opens an existing file for reading.
    Read,
    /// Opens an existing file for reading and writing.
    Write,
    /// Creates a new file for reading and writing.
    Create,
}

/// A directory tree. Paths are relative to its root.
pub trait Disk: Send + Sync {
    /// Fails with `NotFound` or `AlreadyExists` if the file's existence contradicts `how`. A new file's name is durable
    /// after `sync_dir` of its directory.
    fn open(&self, path: &Path, how: Open) -> io::Result<Box<dyn File>>;
    /// Replaces `to` if it exists. Durable after `sync_dir` of the directory.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Unlinks the file. Durable after `sync_dir` of the directory.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Durably creates a directory and its parents, unless they exist.
    fn create_dir(&self, dir: &Path) -> io::Result<()>;
    /// The sorted paths of the files in `dir`, relative to the root. Subdirectories are left out.
    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>>;
    /// Makes earlier creations, renames and removals in `dir` durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// Bytes that this process may still write.
    fn free_bytes(&self) -> io::Result<u64>;
}

/// An open file. It stays readable when its name is removed.
pub trait File: Send + Sync {
    /// Fills `buf` from offset `at`; fewer bytes only at the end of the file.
    fn read_at(&self, buf: &mut [u8], at: u64) -> io::Result<usize>;
    /// Writes all of `buf` at offset `at`. After an error any part of it may have been written.
    fn write_at(&mut self, buf: &[u8], at: u64) -> io::Result<()>;
    /// Reserves space for the first `len` bytes, or fails with `StorageFull`. Unwritten parts read as zeros.
    fn allocate(&mut self, len: u64) -> io::Result<()>;
    /// Makes written data durable. Returns the simulated latency, which must pass before the caller relies on the sync.
    /// It is zero on a real disk.
    fn sync_data(&mut self) -> io::Result<Duration>;
    /// Completes a simulated sync at once, for callers that skip its latency because nothing else is running yet.
    fn wait_for_sync(&mut self) {}
    /// The length in bytes, including allocated space.
    fn len(&self) -> io::Result<u64>;
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
}

/// Fills all of `buf`, or fails with `UnexpectedEof`.
pub fn read_exact_at(file: &dyn File, buf: &mut [u8], at: u64) -> io::Result<()> {
    if file.read_at(buf, at)? == buf.len() {
        return Ok(());
    }
    Err(io::ErrorKind::UnexpectedEof.into())
}

/// Atomically and durably replaces a small file in `dir`, through a temporary file. Blocks the thread, and skips the latency of a
/// simulated disk.
pub fn replace(disk: &dyn Disk, dir: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let unfinished = dir.join(format!("{name}.unfinished"));
    if disk.list(dir)?.contains(&unfinished) {
        disk.remove(&unfinished)?;
    }
    let mut file = disk.open(&unfinished, Open::Create)?;
    file.write_at(bytes, 0)?;
    file.sync_data()?;
    file.wait_for_sync();
    disk.rename(&unfinished, &dir.join(name))?;
    disk.sync_dir(dir)
}
