//! Files that users upload (XEP-0363): where they are, how much, how long.

use std::path::PathBuf;

use super::schema::{choice, section};
use super::secret::Secret;
use super::{Config, Feature, Host};

section! {
    /// Files that users upload and send each other the addresses of (XEP-0363). Listeners for browsers serve them.
    pub struct Uploads {
        /// The folder of the files. Members of a cluster need one that all of them see, and take no files without it. Unset,
        /// a single server has them in `uploads` of its data directory.
        pub directory: Option<PathBuf> = None,
        /// The longest file.
        pub file_max_bytes: u64 = 100 << 20,
        /// What the files of an account may come to: the oldest of those sent in messages make room for new ones.
        pub quota_bytes: u64 = 1 << 30,
        /// What those of them may come to that make no room: files for profiles, and what is published for good.
        pub lasting_quota_bytes: u64 = 50 << 20,
        /// Files that an account may upload within 24 hours.
        pub files_per_day: u32 = 1_000,
        /// Days after which files sent in messages go; 0 keeps them until others need the room.
        pub message_days: u32 = 0,
        /// Days after which files for profiles go, as avatars; 0 keeps them as long as the account.
        pub profile_days: u32 = 0,
        /// Days after which files go whose sender names an end, if that is later; 0 means no limit.
        pub ephemeral_days: u32 = 30,
        /// Days after which files go that are published for good; 0 keeps them as long as the account.
        pub permanent_days: u32 = 0,
        /// A bucket for the files, in place of a folder: of S3, or of what speaks like it. Clients put files there and get them from
        /// there themselves, with addresses that are good for minutes. Members of a cluster share one.
        pub bucket: Bucket = Bucket::default(),
    }
}

section! {
    /// A bucket, and the way there.
    pub struct Bucket {
        /// The bucket's name. Unset, files are in a folder.
        pub name: Option<String> = None,
        /// Its region.
        pub region: String = "us-east-1".to_owned(),
        /// Where it is, if not at Amazon: an address that clients reach too, as `https://s3.example.org`.
        pub endpoint: Option<String> = None,
        /// Where the bucket's name appears in URLs. Unset: "path" if `endpoint` is set, else "virtual-hosted".
        pub addressing: Option<Addressing> = None,
        /// What the names of all files there begin with, as `eider/`, so that other things may lie there too.
        pub prefix: String = String::new(),
        /// The name of the key that may use it. Unset, at Amazon: those that this machine has there.
        pub access_key: Option<Secret> = None,
        /// The key itself.
        pub secret_key: Option<Secret> = None,
    }
}

choice! {
    /// Where a bucket's name appears in URLs.
    pub enum Addressing {
        /// `https://s3.example.org/bucket/key`
        Path = "path",
        /// `https://bucket.s3.example.org/key`
        VirtualHosted = "virtual-hosted",
    }
}

/// Where the bytes of files are.
pub enum UploadPlace<'a> {
    /// A folder that this machine sees.
    Folder(PathBuf),
    /// A bucket, of this name.
    Bucket(&'a str, &'a Bucket),
}

impl Config {
    /// Where files are; `None` where members of a cluster have not been told.
    pub fn upload_place(&self) -> Option<UploadPlace<'_>> {
        let (directory, bucket) = (&self.uploads.directory, &self.uploads.bucket);
        match (&bucket.name, directory) {
            (Some(name), _) => Some(UploadPlace::Bucket(name, bucket)),
            (None, Some(directory)) => Some(UploadPlace::Folder(directory.clone())),
            (None, None) if self.cluster.is_on() => None,
            (None, None) => Some(UploadPlace::Folder(self.data_directory.join("uploads"))),
        }
    }

    /// Whether accounts of this host may upload files: there has to be a place for them, and a way there.
    pub fn takes_uploads(&self, host: &Host) -> bool {
        let is_served = !self.listeners.web.is_empty() && self.upload_place().is_some();
        host.has(Feature::Uploads) && is_served
    }
}

/// What a bucket takes at once.
const PUT_BYTES_MAX: u64 = 5 << 30;

/// What is wrong with a bucket: key, value, and what would be right.
pub(super) fn faults(uploads: &Uploads) -> Vec<(&'static str, String, &'static str)> {
    let bucket = &uploads.bucket;
    let Some(name) = &bucket.name else {
        return Vec::new();
    };
    let mut found = Vec::new();
    if let Some(directory) = &uploads.directory {
        let what = "files are in a folder or in a bucket: take out this or uploads.bucket.name";
        let directory = directory.display().to_string();
        found.push(("uploads.directory", directory, what));
    }
    if name.is_empty() || name.contains(['/', ':']) {
        let what = "must be the name alone, as eider-files; its address is uploads.bucket.endpoint";
        found.push(("uploads.bucket.name", name.clone(), what));
    }
    let endpoint = bucket.endpoint.as_ref();
    if let Some(endpoint) = endpoint.filter(|endpoint| !endpoint.starts_with("https://")) {
        let what = "must begin with https://, for clients put files there (XEP-0363 §4)";
        found.push(("uploads.bucket.endpoint", endpoint.clone(), what));
    }
    let keys = [
        ("uploads.bucket.access_key", &bucket.access_key),
        ("uploads.bucket.secret_key", &bucket.secret_key),
    ];
    let has_own = bucket.endpoint.is_none() && keys.iter().all(|(_, value)| value.is_none());
    for (key, value) in keys {
        if value.is_none() && !has_own {
            let what = "is missing: set it, or name a file that has it with _file behind the key";
            found.push((key, String::new(), what));
        }
    }
    if uploads.file_max_bytes > PUT_BYTES_MAX {
        let what = "must be 5368709120 or less: a bucket takes no more at once";
        let bytes = uploads.file_max_bytes.to_string();
        found.push(("uploads.file_max_bytes", bytes, what));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_needs_a_key_and_an_address_for_clients() {
        let keys = |uploads: &Uploads| {
            let faults = faults(uploads).into_iter();
            faults.map(|(key, ..)| key).collect::<Vec<_>>()
        };
        let mut uploads = Uploads::default();
        uploads.bucket.endpoint = Some("http://s3.example.org".to_owned());
        assert!(keys(&uploads).is_empty(), "files are in a folder");
        uploads.bucket.name = Some("s3://files".to_owned());
        uploads.directory = Some(PathBuf::from("files"));
        uploads.file_max_bytes = PUT_BYTES_MAX + 1;
        let all = [
            "uploads.directory",
            "uploads.bucket.name",
            "uploads.bucket.endpoint",
            "uploads.bucket.access_key",
            "uploads.bucket.secret_key",
            "uploads.file_max_bytes",
        ];
        assert_eq!(keys(&uploads), all);
        let key = Some(Secret::new("key"));
        let uploads = Uploads {
            bucket: Bucket {
                name: Some("files".to_owned()),
                access_key: key.clone(),
                secret_key: key,
                ..Bucket::default()
            },
            ..Uploads::default()
        };
        assert!(keys(&uploads).is_empty());
    }
}
