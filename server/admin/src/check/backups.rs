//! Checks that the database has backups, and that erased data leaves them.

use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use eider_base::clock;
use eider_config::{BackupPlace, Config, Engine};
use eider_uploads::store::Bucket;

use super::finding::{Finding, Kind, Severity, Symptom};
use super::run::Server;
use crate::backups::REPLACED_PREFIX;
use crate::operations::backups::{BackupStatus, Protection};

const MISSING: Kind = Kind {
    id: "backup-missing",
    severity: Severity::Warning,
    symptom: Symptom::Messages,
    what: "the database has no recent backup",
    effect: "if it is lost, so are all accounts and messages",
    remedy: "set `backup.directory` or `backup.bucket.name`, and try it with `eider backup`; if the database's provider makes \
             backups, set `backup.by_provider = true`",
};

const SAME_DISK: Kind = Kind {
    id: "backup-same-disk",
    severity: Severity::Note,
    symptom: Symptom::Messages,
    what: "the only backups are in the data directory",
    effect: "they have no uploaded files, and are lost with the disk",
    remedy: "set `backup.directory` to another disk, or `backup.bucket.name`; if you take snapshots of the disk, set \
             `backup.by_provider = true`",
};

const VERSIONED: Kind = Kind {
    id: "backup-bucket-versioned",
    severity: Severity::Warning,
    symptom: Symptom::Messages,
    what: "the bucket {bucket} has versioning, and no rule expires old versions",
    effect: "deleted backups stay there, with the data of erased accounts",
    remedy: "turn versioning off, or add a lifecycle rule that expires noncurrent versions",
};

const REPLACED: Kind = Kind {
    id: "backup-replaced-database",
    severity: Severity::Warning,
    symptom: Symptom::Messages,
    what: "the database that a restore or a move to PostgreSQL has replaced is still in {replaced}",
    effect: "it keeps the accounts and messages that have been erased or deleted since",
    remedy: "delete it, unless you still need it as a fallback, or for the messages that a backup lacked",
};

const UNREAD: Kind = Kind {
    id: "backup-revocations-unread",
    severity: Severity::Warning,
    symptom: Symptom::Messages,
    what: "the server has not read the erasures and revocations in the backup destination since its start",
    effect: "if the database is an old snapshot, revoked passwords and tokens work, and erased accounts are back",
    remedy: "make the destination reachable; the log has the reason, and the server tries again by itself",
};

/// How long the operator may need a replaced database to check the new one.
const REPLACED_SECONDS: u64 = 8 * 86_400;

pub const KINDS: &[&Kind] = &[&MISSING, &SAME_DISK, &VERSIONED, &REPLACED, &UNREAD];

pub fn finding(protection: Protection) -> Option<Finding> {
    match protection {
        Protection::Missing => Some(MISSING.finding(&[])),
        Protection::SameDisk => Some(SAME_DISK.finding(&[])),
        Protection::Expected | Protection::Recent | Protection::Provider => None,
    }
}

pub(super) async fn check(server: &dyn Server) -> Vec<Finding> {
    // Other checks report a database that cannot be used.
    let Ok(status) = server.call(BackupStatus {}).await else {
        return Vec::new();
    };
    let mut findings = Vec::from_iter(finding(status.protection));
    if status.has_unread_revocations {
        findings.push(UNREAD.finding(&[]));
    }
    findings
}

/// Only the operator can tell whether a replaced database is still needed, so Eider does not delete it.
pub(super) fn check_replaced(config: &Config) -> Vec<Finding> {
    let limit = clock::timestamp().minus_seconds(REPLACED_SECONDS);
    let is_old = |path: &PathBuf| replaced_at(config, path).is_some_and(|time| time < limit.0);
    // Other checks report a data directory that cannot be read.
    let entries = std::fs::read_dir(&config.data_directory)
        .into_iter()
        .flatten()
        .flatten();
    let old = entries.map(|entry| entry.path()).filter(is_old);
    old.map(|path| REPLACED.finding(&[("replaced", &path.display())]))
        .collect()
}

/// The time in microseconds at which a database went out of use, if the path is that of a replaced one.
fn replaced_at(config: &Config, path: &Path) -> Option<i64> {
    if config.storage.engine != Engine::Sqlite && path == config.sqlite_file() {
        let modified = path.metadata().ok()?.modified().ok()?;
        return modified
            .duration_since(UNIX_EPOCH)
            .ok()?
            .as_micros()
            .try_into()
            .ok();
    }
    let name = path.file_name()?.to_str()?;
    name.strip_prefix(REPLACED_PREFIX)?.parse().ok()
}

/// The alert `backup-failed` reports a bucket that does not answer.
pub(super) async fn check_versioning(config: &Config) -> Option<Finding> {
    let BackupPlace::Bucket(name, settings) = config.backup_place()? else {
        return None;
    };
    let keeps = Bucket::new(name, settings).keeps_deleted_files().await;
    keeps.ok()?.then(|| VERSIONED.finding(&[("bucket", &name)]))
}
