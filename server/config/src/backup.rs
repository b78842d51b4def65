//! The `[backup]` section: where the server writes its daily backups, and how many it keeps.

use std::path::PathBuf;

use crate::schema::section;
use crate::{Bucket, Config, Engine, UploadPlace};

/// How many backups are kept by default. Those in the data directory share their disk with the database.
const KEPT_IN_DATA_DIRECTORY: u32 = 3;
const KEPT_IN_DESTINATION: u32 = 14;

section! {
    /// Daily backups.
    pub struct Backup {
        /// Whether the server writes a backup every day, and with SQLite before a migration. PostgreSQL gets one only with
        /// `directory` or `bucket`.
        pub enabled: bool = true,
        /// An existing directory for the backups, preferably on another disk. In a cluster, all members must share it. Without
        /// this or a bucket, an SQLite database is backed up to `backups` in the data directory.
        #[option(member_specific)]
        pub directory: Option<PathBuf> = None,
        /// The number of backups to keep. If unset, it is 14 with `directory` or `bucket`, and otherwise 3.
        #[option(range(1..=1_000), counted_per_cluster)]
        pub keep: Option<u32> = None,
        /// The hour of the daily backup, in UTC.
        #[option(range(0..=23))]
        pub hour: u32 = 3,
        /// Whether backups in `directory` or `bucket` include the uploaded files. Each file is copied only once.
        pub uploads: bool = true,
        /// States that something else backs up the database, such as its provider. `eider check` then does not warn of missing
        /// backups.
        pub by_provider: bool = false,
        /// An S3-compatible bucket for the backups, instead of a directory. In the bucket of the uploads, set a prefix such as
        /// `backups/`.
        pub bucket: Bucket = Bucket::default(),
    }
}

impl Backup {
    /// Whether a directory or a bucket is configured.
    pub fn has_destination(&self) -> bool {
        self.directory.is_some() || self.bucket.name.is_some()
    }

    /// The number of backups to keep.
    pub fn kept(&self) -> u32 {
        self.keep.unwrap_or(if self.has_destination() {
            KEPT_IN_DESTINATION
        } else {
            KEPT_IN_DATA_DIRECTORY
        })
    }
}

/// Where the server's own backups are written.
pub enum BackupPlace<'a> {
    /// The default with SQLite: [`Config::local_backups`].
    DataDirectory,
    Directory(&'a std::path::Path),
    /// An S3-compatible bucket, with its name and settings.
    Bucket(&'a str, &'a Bucket),
}

impl Config {
    /// Where backups are written. `None` on PostgreSQL without a destination.
    pub fn backup_place(&self) -> Option<BackupPlace<'_>> {
        let backup = &self.backup;
        match (&backup.bucket.name, &backup.directory) {
            (Some(name), _) => Some(BackupPlace::Bucket(name, &backup.bucket)),
            (None, Some(directory)) => Some(BackupPlace::Directory(directory)),
            (None, None) if self.storage.engine == Engine::Sqlite => {
                Some(BackupPlace::DataDirectory)
            }
            (None, None) => None,
        }
    }

    /// The directory for the default backups, and for those before a migration.
    pub fn local_backups(&self) -> PathBuf {
        self.data_directory.join("backups")
    }
}

/// Whether backups with one prefix would mix with the keys of uploads with the other. Uploads are in `arrivals/`, and in
/// directories whose names have two characters.
fn overlap(backups: &str, uploads: &str) -> bool {
    let below_uploads = backups.strip_prefix(uploads).unwrap_or("other/");
    let first = below_uploads.split('/').next().unwrap_or_default();
    uploads.starts_with(backups) || first.len() <= 2 || first == "arrivals"
}

/// Validates the destination. Each problem is a key, its value, and a message.
pub(crate) fn faults(config: &Config) -> Vec<(String, String, &'static str)> {
    let Backup {
        directory, bucket, ..
    } = &config.backup;
    let mut found = bucket.faults("backup.bucket");
    if let Some(directory) = directory {
        let mut add = |what| {
            let value = directory.display().to_string();
            found.push(("backup.directory".to_owned(), value, what));
        };
        if bucket.name.is_some() {
            add("cannot be combined with backup.bucket.name: remove one of them");
        }
        if matches!(config.upload_place(), Some(UploadPlace::Folder(uploads)) if directory.starts_with(&uploads))
        {
            add("must not be in the directory of the uploads");
        }
    }

    let uploads = &config.uploads.bucket;
    let is_shared = bucket.name.is_some() && bucket.name == uploads.name;
    if is_shared && bucket.endpoint == uploads.endpoint && overlap(&bucket.prefix, &uploads.prefix)
    {
        let what = "must keep the backups apart from the uploads in this bucket: use a prefix such as backups/";
        found.push((
            "backup.bucket.prefix".to_owned(),
            bucket.prefix.clone(),
            what,
        ));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::from_text;

    #[test]
    fn backups_stay_apart_from_the_uploads_in_one_bucket() {
        for (backups, uploads) in [("backups/", ""), ("a/backups/", "a/"), ("b/", "a/")] {
            assert!(!overlap(backups, uploads), "{backups} {uploads}");
        }
        let mixed = [("", ""), ("", "a/"), ("ab/", ""), ("a/arrivals/x/", "a/")];
        for (backups, uploads) in mixed {
            assert!(overlap(backups, uploads), "{backups} {uploads}");
        }
    }

    #[test]
    fn a_bad_destination_is_refused() {
        for (text, key) in [
            (
                "uploads.bucket.name = 'a'\nbackup.bucket.name = 'a'",
                "backup.bucket.prefix",
            ),
            (
                "backup.directory = '/b'\nbackup.bucket.name = 'a'",
                "backup.directory",
            ),
            (
                "uploads.directory = '/u'\nbackup.directory = '/u/b'",
                "backup.directory",
            ),
            (
                "backup.bucket = { name = 'a', endpoint = 'https://b' }",
                "backup.bucket.secret_key",
            ),
            ("backup.keep = 0", "backup.keep"),
        ] {
            let error = from_text("a.toml".as_ref(), text).unwrap_err();
            assert!(error.to_string().contains(key), "{text}: {error}");
        }
    }
}
