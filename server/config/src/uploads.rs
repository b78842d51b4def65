//! The `[uploads]` section (XEP-0363): where uploaded files are stored, their quotas and their retention.

use std::path::PathBuf;

use crate::schema::{choice, section};
use crate::secret::Secret;
use crate::{Config, Feature, Host};

section! {
    /// File uploads (XEP-0363).
    pub struct Uploads {
        /// The directory for uploaded files. If unset, a single server uses `uploads` in its data directory. A cluster
        /// accepts uploads only with a bucket, or with a directory that all members share.
        #[option(restart, member_specific)]
        pub directory: Option<PathBuf> = None,
        /// Maximum size of one file.
        #[option(counted_per_item)]
        pub file_max_bytes: u64 = 100 << 20,
        /// Maximum total size of an account's files. A file that does not fit is refused, unless `evict_oldest` applies.
        /// `eider user quota` changes it for one account.
        #[option(counted_per_cluster)]
        pub quota_bytes: u64 = 1 << 30,
        /// Whether an account's oldest files sent in messages are deleted to make room for new ones, without a warning.
        pub evict_oldest: bool = false,
        /// Maximum total size of an account's profile files and permanent files, which are never deleted to make room.
        #[option(counted_per_cluster)]
        pub lasting_quota_bytes: u64 = 50 << 20,
        /// Maximum files that an account may upload in 24 hours. It does not apply to `upload-create` in the API.
        #[option(counted_per_cluster)]
        pub files_per_day: u32 = 1_000,
        /// Days after which files sent in messages are deleted. 0 keeps them, unless `evict_oldest` applies.
        pub message_days: u32 = 0,
        /// Days after which profile files, such as avatars, are deleted. 0 keeps them as long as the account exists.
        pub profile_days: u32 = 0,
        /// Maximum days to keep a file for which the client sets an expiry time. 0 means no limit.
        pub ephemeral_days: u32 = 30,
        /// Days after which files uploaded as permanent are deleted. 0 keeps them for ever.
        pub permanent_days: u32 = 0,
        /// An S3-compatible bucket for uploaded files, instead of a directory. Clients transfer files directly, using
        /// presigned URLs that are valid for minutes. All members of a cluster share one bucket.
        #[option(restart)]
        pub bucket: Bucket = Bucket::default(),
    }
}

section! {
    /// An S3-compatible bucket and its credentials.
    pub struct Bucket {
        /// The name of the bucket. If unset, a directory is used.
        pub name: Option<String> = None,
        /// The region of the bucket.
        pub region: String = "us-east-1".to_owned(),
        /// The URL of the S3 service, if it is not AWS, for example `https://s3.example.org`. For uploads, clients must be
        /// able to reach it too.
        pub endpoint: Option<String> = None,
        /// Where the bucket's name appears in URLs. If unset, it is "path" when `endpoint` is set, and otherwise
        /// "virtual-hosted".
        pub addressing: Option<Addressing> = None,
        /// A prefix for all object keys, for example `eider/`, so that the bucket can hold other data too.
        pub prefix: String = String::new(),
        /// The access key ID. If unset on AWS, this machine's AWS credentials are used.
        pub access_key: Option<Secret> = None,
        /// The secret access key. Keys can be replaced without a restart.
        pub secret_key: Option<Secret> = None,
    }
}

impl Bucket {
    /// Whether both name the same bucket at the same service.
    pub fn has_same_location(&self, other: &Bucket) -> bool {
        self.name == other.name && self.endpoint == other.endpoint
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

/// Where uploaded files are stored.
pub enum UploadPlace<'a> {
    /// A local or mounted directory.
    Folder(PathBuf),
    /// An S3-compatible bucket, with its name and settings.
    Bucket(&'a str, &'a Bucket),
}

impl Config {
    /// Where uploads are stored. `None` in a cluster without a configured store.
    pub fn upload_place(&self) -> Option<UploadPlace<'_>> {
        let (directory, bucket) = (&self.uploads.directory, &self.uploads.bucket);
        match (&bucket.name, directory) {
            (Some(name), _) => Some(UploadPlace::Bucket(name, bucket)),
            (None, None) if self.cluster.is_on() => None,
            (None, _) => Some(UploadPlace::Folder(self.upload_directory())),
        }
    }

    /// The configured or default directory for uploads. [`Config::upload_place`] decides whether it is in use.
    pub fn upload_directory(&self) -> PathBuf {
        let configured = self.uploads.directory.clone();
        configured.unwrap_or_else(|| self.default_upload_directory())
    }

    /// The directory for uploads if `uploads.directory` is not set.
    pub fn default_upload_directory(&self) -> PathBuf {
        self.data_directory.join("uploads")
    }

    /// Whether this host's accounts may upload files, which requires the feature, a store and a web listener.
    pub fn takes_uploads(&self, host: &Host) -> bool {
        let is_served = !self.listeners.web.is_empty() && self.upload_place().is_some();
        host.has(Feature::Uploads) && is_served
    }
}

/// The maximum size of one S3 PUT request.
const PUT_BYTES_MAX: u64 = 5 << 30;

impl Bucket {
    /// Validates the settings under the key `section`. Each problem is a key, its value, and a message.
    pub(crate) fn faults(&self, section: &str) -> Vec<(String, String, &'static str)> {
        let Some(name) = &self.name else {
            return Vec::new();
        };
        let mut found = Vec::new();
        let mut add = |key: &str, value: &str, what| {
            found.push((format!("{section}.{key}"), value.to_owned(), what));
        };
        if name.is_empty() || name.contains(['/', ':']) {
            let what = "must be only the bucket's name, for example eider-files; put the URL in the option endpoint";
            add("name", name, what);
        }
        let endpoint = self.endpoint.as_ref();
        if let Some(endpoint) = endpoint.filter(|endpoint| !endpoint.starts_with("https://")) {
            let what = "must begin with https://, because private data is sent to it (for uploads, see XEP-0363 §4)";
            add("endpoint", endpoint, what);
        }
        let keys = [
            ("access_key", &self.access_key),
            ("secret_key", &self.secret_key),
        ];
        let has_own = self.endpoint.is_none() && keys.iter().all(|(_, value)| value.is_none());
        for (key, value) in keys {
            if value.is_none() && !has_own {
                let what = "is missing: set it, or add _file to the key to read it from a file";
                add(key, "", what);
            }
        }
        found
    }
}

/// Validates the bucket's settings. Each problem is a key, its value, and a message.
pub(crate) fn faults(uploads: &Uploads) -> Vec<(String, String, &'static str)> {
    let mut found = Vec::new();
    if uploads.bucket.name.is_none() {
        return found;
    }
    if let Some(directory) = &uploads.directory {
        let what = "cannot be combined with uploads.bucket.name: remove one of them";
        let directory = directory.display().to_string();
        found.push(("uploads.directory".to_owned(), directory, what));
    }
    found.extend(uploads.bucket.faults("uploads.bucket"));
    if uploads.file_max_bytes > PUT_BYTES_MAX {
        let what = "must be at most 5368709120 (5 GiB), the largest single upload that S3 accepts";
        let bytes = uploads.file_max_bytes.to_string();
        found.push(("uploads.file_max_bytes".to_owned(), bytes, what));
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
