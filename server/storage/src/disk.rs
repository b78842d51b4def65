//! Keeps the last space of a disk for messages. Uploads, backups, exports and temporary files [`claim`] space before they write.
//!
//! The rule holds on every disk, because it cannot be known which ones share their space with a database: PostgreSQL may run on
//! this machine, and the volumes of ZFS or Btrfs look like separate disks.

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::path::Path;

use parking_lot::Mutex;
use rustix::fs::{FileType, fstat, fstatvfs};

/// One mebibyte.
pub const MIB: u64 = 1 << 20;
/// A disk with a smaller [`Disk::spare_percent`] is almost full.
pub const LOW_PERCENT: u32 = 10;
/// A larger disk counts as this large, because it still has plenty of room when it is 90% full.
const COUNTED_BYTES_MAX: u64 = 20 << 30;
/// Twice what SQLite needs for a full write-ahead log and its checkpoint.
const KEPT_BYTES_MIN: u64 = 64 * MIB;

/// The bytes that this process is about to write, by device.
static CLAIMED: Mutex<BTreeMap<u64, u64>> = Mutex::new(BTreeMap::new());

/// A file system at one moment. Sizes are in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Disk {
    pub device: u64,
    pub size: u64,
    pub free: u64,
}

impl Disk {
    /// The file system of a directory, or `None` if it cannot be measured.
    pub fn at(directory: &Path) -> Option<Disk> {
        Disk::of(&File::open(directory).ok()?)
    }

    fn of(file: &impl AsFd) -> Option<Disk> {
        let device = device_of(file)?;
        let stat = fstatvfs(file).ok()?;
        // Some network and virtual file systems report a size of 0.
        (stat.f_blocks > 0).then(|| Disk {
            device,
            size: stat.f_blocks.saturating_mul(stat.f_frsize),
            free: stat.f_bavail.saturating_mul(stat.f_frsize),
        })
    }

    fn counted(&self) -> u64 {
        self.size.min(COUNTED_BYTES_MAX)
    }

    /// The space that only messages may use.
    pub fn kept(&self) -> u64 {
        (self.counted() / 20).max(KEPT_BYTES_MIN).min(self.size / 4)
    }

    /// The space that files may still use.
    pub fn spare(&self) -> u64 {
        self.free.saturating_sub(self.kept())
    }

    /// The spare space as a percentage of the disk, of which at most 20 GiB count.
    pub fn spare_percent(&self) -> f64 {
        (100.0 * self.spare() as f64 / self.counted() as f64).min(100.0)
    }

    /// How much must be deleted to raise [`Disk::spare_percent`] to this value.
    pub fn missing_for(&self, percent: u32) -> u64 {
        (self.kept() + self.counted() * u64::from(percent) / 100).saturating_sub(self.free)
    }
}

/// `None` for a pipe, a socket or a device, which take no space.
fn device_of(file: &impl AsFd) -> Option<u64> {
    let stat = fstat(file).ok()?;
    let kind = FileType::from_raw_mode(stat.st_mode);
    matches!(kind, FileType::RegularFile | FileType::Directory).then_some(stat.st_dev)
}

/// Space that other writers of this process cannot claim until this is dropped.
#[derive(Debug, Default)]
pub struct Claim {
    device: u64,
    bytes: u64,
}

impl Drop for Claim {
    fn drop(&mut self) {
        if let Some(claimed) = CLAIMED.lock().get_mut(&self.device) {
            *claimed -= self.bytes;
        }
    }
}

/// Claims space on the disk of a file or directory. Keep the claim until the bytes are written. This can block on the disk.
///
/// # Errors
/// `StorageFull`, with the reason, if the bytes would take the space that is kept for messages.
pub fn claim(file: &impl AsFd, bytes: u64) -> io::Result<Claim> {
    let Some(device) = device_of(file) else {
        return Ok(Claim::default());
    };

    // Claim before measuring, so that a concurrent write is either still claimed or already measured.
    let claimed = {
        let mut all = CLAIMED.lock();
        let claimed = all.entry(device).or_default();
        *claimed = claimed
            .checked_add(bytes)
            .ok_or(io::ErrorKind::StorageFull)?;
        *claimed
    };
    let claim = Claim { device, bytes };

    match Disk::of(file) {
        Some(disk) if bytes > 0 && claimed > disk.spare() => Err(refusal(&disk, claimed)),
        _ => Ok(claim),
    }
}

fn refusal(disk: &Disk, needed: u64) -> io::Error {
    let needed = needed.div_ceil(MIB);
    let free = disk.free / MIB;
    let kept = disk.kept() / MIB;
    let why = format!(
        "not enough disk space: {needed} MiB more are needed, {free} MiB are free, and the last {kept} MiB are kept for messages"
    );
    io::Error::new(io::ErrorKind::StorageFull, why)
}

/// Announces that the disk of a directory is fuller than usual until the result is dropped, as during a backup.
pub fn borrow(directory: &Path) -> Option<File> {
    let lock = File::open(directory).ok()?;
    lock.try_lock_shared().ok()?;
    Some(lock)
}

/// Whether any process has called [`borrow`] for this directory, and still has the result.
pub fn is_borrowed(directory: &Path) -> bool {
    File::open(directory).is_ok_and(|lock| matches!(lock.try_lock(), Err(TryLockError::WouldBlock)))
}

/// A file that claims the space for each write. Buffer it, because a claim takes three system calls.
#[derive(Debug)]
pub struct ClaimingFile(pub File);

impl Write for ClaimingFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let _claim = claim(&self.0, bytes.len() as u64)?;
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk(size_mib: u64, free_mib: u64) -> Disk {
        Disk {
            device: 0,
            size: size_mib * MIB,
            free: free_mib * MIB,
        }
    }

    #[test]
    fn every_disk_keeps_space_and_is_low_before_files_are_refused() {
        for (size, kept) in [(40, 10), (1_000, 64), (10_000, 500), (1_000_000, 1_024)] {
            assert_eq!(disk(size, size).kept(), kept * MIB);
            assert_eq!(disk(size, kept).spare(), 0);
            let almost = disk(size, kept + 2);
            assert!(almost.spare() > 0 && almost.spare_percent() < f64::from(LOW_PERCENT));
        }
        assert_eq!(disk(1_000, 100).missing_for(10), 64 * MIB);
    }

    #[test]
    fn a_directory_is_borrowed_while_it_is_locked() {
        let directory = std::env::temp_dir().join(format!("eider-borrow-{}", std::process::id()));
        std::fs::create_dir_all(&directory).unwrap();
        assert!(!is_borrowed(&directory));
        let lock = borrow(&directory).unwrap();
        assert!(is_borrowed(&directory));
        lock.unlock().unwrap();
        assert!(!is_borrowed(&directory));
        std::fs::remove_dir(directory).unwrap();
    }

    #[test]
    fn a_refusal_is_recognised_and_a_device_takes_no_space() {
        let refused = refusal(&disk(1_000, 70), 20 * MIB);
        assert_eq!(refused.kind(), io::ErrorKind::StorageFull);
        assert!(refused.to_string().contains("64 MiB are kept"));
        assert!(claim(&File::open("/dev/null").unwrap(), u64::MAX).is_ok());
    }
}
