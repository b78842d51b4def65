//! Checks the free space for the data and upload directories, and names what uses it.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use eider_config::{Config, UploadPlace};
use eider_storage::disk::{Disk, LOW_PERCENT, MIB};

use super::finding::{Finding, Kind, Severity, Symptom};

/// With less spare space than this, ordinary files begin to be refused.
const FULL_PERCENT: f64 = 1.0;

const FULL: Kind = Kind {
    id: "disk-full",
    severity: Severity::Error,
    symptom: Symptom::Messages,
    what: "{directory} has only {free} MiB of free disk space; {usage}",
    effect: "uploads and backups are refused, because the last {kept} MiB are kept for messages; once those are used, messages \
             bounce with resource-constraint",
    remedy: "enlarge the disk, or {advice}",
};

const LOW: Kind = Kind {
    id: "disk-low",
    severity: Severity::Warning,
    symptom: Symptom::Messages,
    what: "the disk of {directory} is filling up, and has {free} MiB left; {usage}",
    effect: "uploads and backups will be refused when {kept} MiB are left, which are kept for messages",
    remedy: "enlarge the disk, or {advice}",
};

pub const KINDS: &[&Kind] = &[&FULL, &LOW];

/// The bytes on one disk, by what uses them.
#[derive(Default)]
struct Usage {
    uploads: u64,
    database: u64,
    /// The scheduled backups.
    backups: u64,
    backup_directory: PathBuf,
    /// Other files in the data directory.
    other: u64,
    /// Everything else on the disk.
    outside: u64,
}

/// This blocks. If a disk is almost full, it lists all of Eider's files there. `backups` is the directory of the
/// scheduled backups.
pub fn check(config: &Config, backups: Option<&Path>) -> Vec<Finding> {
    let uploads = match config.upload_place() {
        Some(UploadPlace::Folder(path)) => Some(path),
        _ => None,
    };
    let directories = [Some(&config.data_directory), uploads.as_ref()];
    let disks = directories.into_iter().flatten();
    let mut disks = Vec::from_iter(disks.filter_map(|path| Some((path, Disk::at(path)?))));
    disks.dedup_by_key(|(_, disk)| disk.device);
    disks.retain(|(_, disk)| disk.spare_percent() < f64::from(LOW_PERCENT));

    let report = |(directory, disk): (&PathBuf, Disk)| {
        let usage = Usage::measure(config, uploads.as_deref(), backups, &disk);
        finding(directory, &disk, &usage)
    };
    disks.into_iter().map(report).collect()
}

fn finding(directory: &Path, disk: &Disk, usage: &Usage) -> Finding {
    let kind = if disk.spare_percent() < FULL_PERCENT {
        &FULL
    } else {
        &LOW
    };
    kind.finding(&[
        ("directory", &directory.display()),
        ("free", &(disk.free / MIB)),
        ("kept", &(disk.kept() / MIB)),
        ("usage", &usage.describe()),
        ("advice", &usage.advice(directory, disk)),
    ])
}

impl Usage {
    fn measure(
        config: &Config,
        uploads: Option<&Path>,
        backups: Option<&Path>,
        disk: &Disk,
    ) -> Usage {
        let sqlite_file = config.sqlite_file();
        let database = ["", "-wal", "-shm", "-reserve"].map(|suffix| {
            let mut name = sqlite_file.clone().into_os_string();
            name.push(suffix);
            PathBuf::from(name)
        });
        let mut counted = Vec::from_iter(database.iter().map(PathBuf::as_path));
        counted.extend(uploads);
        let backup_files = backups.map(backups_in).unwrap_or_default();
        counted.extend(backup_files.iter().map(PathBuf::as_path));

        let bytes = |path: &Path| bytes_below(path, disk.device, &[]);
        let mut usage = Usage {
            uploads: uploads.map_or(0, bytes),
            database: database.iter().map(|path| bytes(path)).sum(),
            backups: backup_files.iter().map(|path| bytes(path)).sum(),
            backup_directory: backups.map(Path::to_owned).unwrap_or_default(),
            other: bytes_below(&config.data_directory, disk.device, &counted),
            outside: 0,
        };
        let own = usage.uploads + usage.database + usage.backups + usage.other;
        usage.outside = disk.size.saturating_sub(disk.free + own);
        usage
    }

    fn describe(&self) -> String {
        let mut parts = [
            (self.uploads, "uploads"),
            (self.database, "the SQLite database"),
            (self.backups, "backups"),
            (self.other, "other files in the data directory"),
            (self.outside, "other files on the disk"),
        ];
        parts.sort_by_key(|(bytes, _)| std::cmp::Reverse(*bytes));
        let part = |(bytes, user): (u64, &str)| format!("{} MiB by {user}", bytes.div_ceil(MIB));
        let parts = parts.into_iter().filter(|(bytes, _)| *bytes > 0).map(part);
        format!("in use are {}", Vec::from_iter(parts).join(", "))
    }

    fn advice(&self, directory: &Path, disk: &Disk) -> String {
        // Enough that the alert does not return with the next file.
        let wanted = disk.missing_for(LOW_PERCENT + LOW_PERCENT / 2);
        let largest = self.database.max(self.other).max(self.outside);
        let directory = directory.display();
        // Deleting uploads cannot be undone, so it is not advised if backups or other files are the cause.
        if self.backups > 0 && self.backups >= wanted.min(largest.max(self.uploads)) {
            format!(
                "move the backups in {} to another disk, or keep fewer with `backup.keep` or `eider backup --keep`",
                self.backup_directory.display()
            )
        } else if self.uploads >= wanted.min(largest) && self.uploads > self.other.max(self.outside)
        {
            let mib = wanted.min(self.uploads).div_ceil(MIB);
            format!("delete the oldest uploads with `eider upload prune --mib {mib}`")
        } else if largest == self.database {
            "lower archive.retention_days, or run `eider user clear-history`".to_owned()
        } else if largest == self.other {
            format!("move backups and other files away (see `du -sh {directory}/*`)")
        } else {
            format!("delete other files on it (see `df -h {directory}`)")
        }
    }
}

/// The backups in a directory, which may have other files too.
fn backups_in(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let paths = entries.map(|entry| entry.path());
    // A directory that is named after a database has the copies of its uploads.
    let is_ours = |name: &str| name.ends_with(".backup") || eider_uploads::store::is_id(name);
    paths
        .filter(|path| {
            path.file_name()
                .is_some_and(|name| is_ours(&name.to_string_lossy()))
        })
        .collect()
}

/// The space that a file or directory takes on one device. Links below it are not followed.
fn bytes_below(root: &Path, device: u64, except: &[&Path]) -> u64 {
    let mut bytes = 0;
    let mut waiting = vec![(root.to_owned(), std::fs::metadata(root))];
    while let Some((path, metadata)) = waiting.pop() {
        let Ok(metadata) = metadata else { continue };
        if metadata.dev() != device || except.contains(&path.as_path()) {
            continue;
        }
        bytes += metadata.blocks() * 512;
        if metadata.is_dir() {
            let entries = std::fs::read_dir(&path).into_iter().flatten().flatten();
            waiting.extend(entries.map(|entry| (entry.path(), entry.metadata())));
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_follows_what_uses_the_space() {
        let disk = Disk {
            device: 0,
            size: 1_000 * MIB,
            free: 100 * MIB,
        };
        for (mib, advice) in [
            ([800, 100, 0, 0, 0], "`eider upload prune --mib 114`"),
            ([10, 890, 0, 0, 0], "archive.retention_days"),
            ([10, 90, 0, 800, 0], "move backups"),
            ([10, 90, 0, 0, 800], "delete other files"),
            ([200, 10, 800, 0, 0], "keep fewer"),
            ([200, 10, 0, 0, 800], "delete other files"),
        ] {
            let [uploads, database, backups, other, outside] = mib.map(|mib: u64| mib * MIB);
            let usage = Usage {
                uploads,
                database,
                backups,
                backup_directory: PathBuf::from("/backups"),
                other,
                outside,
            };
            let found = finding(Path::new("/data"), &disk, &usage);
            assert_eq!(found.id, "disk-low");
            assert!(found.what.contains("in use are 8"), "{}", found.what);
            assert!(found.remedy.contains(advice), "{}", found.remedy);
        }
    }
}
