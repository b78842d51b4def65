//! Reads and writes a bucket's objects by their keys, for backups. The keys are relative to the configured prefix.

use std::io;
use std::path::Path;
use std::time::Duration;

use eider_aws::s3::primitives::{ByteStream, Length};
use eider_aws::s3::types::{CompletedMultipartUpload, CompletedPart};
use futures_util::future::BoxFuture;
use tokio::sync::Mutex;

use super::{
    Bucket, Content, FINALISE_LOCKS, RELAYED_BYTES_PER_SECOND, REQUEST_TIMEOUT, if_found, length,
    with_timeout,
};

/// A larger file is uploaded in parts of this size, because one request can have at most 5 GiB.
const PART_BYTES: u64 = 16 << 20;
/// The most parts that S3 accepts. They grow for a file that would need more.
const PARTS_MAX: u64 = 10_000;

/// An entry of a directory, or of its equivalent in a bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Object {
    pub name: String,
    /// `None` for a directory.
    pub bytes: Option<u64>,
}

fn transfer_timeout(bytes: u64) -> Duration {
    // The line of a small server is slower than that between a provider's machines.
    REQUEST_TIMEOUT + Duration::from_secs(16 * bytes / RELAYED_BYTES_PER_SECOND)
}

async fn body(file: &Path, offset: u64, bytes: u64) -> io::Result<ByteStream> {
    let part = ByteStream::read_from().path(file).offset(offset);
    let part = part.length(Length::Exact(bytes)).buffer_size(1 << 16);
    part.build().await.map_err(io::Error::other)
}

impl Bucket {
    /// Another handle with the same connections and keys. It has its own locks, so it must not finalise uploads.
    pub fn share(&self) -> Bucket {
        Bucket {
            client: self.client.clone(),
            name: self.name.clone(),
            prefix: self.prefix.clone(),
            place: self.place.clone(),
            expiry: self.expiry.clone(),
            finalise_locks: [const { Mutex::const_new(()) }; FINALISE_LOCKS],
        }
    }

    /// The objects and directories directly in `directory`, which is empty or ends with a slash.
    pub fn objects<'a>(&'a self, directory: &'a str) -> BoxFuture<'a, io::Result<Vec<Object>>> {
        Box::pin(async move {
            let prefix = format!("{}{directory}", self.prefix);
            let entry = |key: Option<String>, bytes| {
                let key = key?;
                let name = key.strip_prefix(&prefix)?.trim_end_matches('/').to_owned();
                (!name.is_empty()).then_some(Object { name, bytes })
            };
            let (mut found, mut next) = (Vec::new(), None);
            loop {
                let page = self.page(&prefix, Some("/"), next).await?;
                next = page.continuation()?;
                for object in page.objects {
                    let bytes = object.size.unwrap_or_default().unsigned_abs();
                    found.extend(entry(object.key, Some(bytes)));
                }
                let directories = page.directories.into_iter();
                found.extend(directories.filter_map(|one| entry(one.prefix, None)));
                if next.is_none() {
                    return Ok(found);
                }
            }
        })
    }

    /// The bytes of an object, or `None` if there is none.
    pub async fn read_object(&self, key: &str) -> io::Result<Option<Content>> {
        self.content(format!("{}{key}", self.prefix)).await
    }

    pub async fn remove_object(&self, key: &str) -> io::Result<()> {
        self.delete(format!("{}{key}", self.prefix)).await
    }

    /// Creates or replaces an object with a local file. It appears only when it is complete.
    pub fn put_object<'a>(&'a self, key: &'a str, file: &'a Path) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let key = format!("{}{key}", self.prefix);
            let bytes = tokio::fs::metadata(file).await?.len();
            if bytes <= PART_BYTES {
                let put = self.client.put_object().bucket(&self.name).key(key);
                let put = put.content_length(length(bytes));
                let put = put.body(body(file, 0, bytes).await?).send();
                return with_timeout(transfer_timeout(bytes), put).await.map(drop);
            }

            let create = self.client.create_multipart_upload().bucket(&self.name);
            let created = with_timeout(REQUEST_TIMEOUT, create.key(&key).send()).await?;
            let upload = created.upload_id.unwrap_or_default();
            let sent = self.put_parts(&key, &upload, file, bytes).await;
            if sent.is_err() {
                let abort = self.client.abort_multipart_upload().bucket(&self.name);
                let abort = abort.key(&key).upload_id(&upload).send();
                if let Err(error) = if_found(with_timeout(REQUEST_TIMEOUT, abort).await) {
                    tracing::warn!(%error, key, "cannot delete the parts of an incomplete upload");
                }
            }
            sent
        })
    }

    async fn put_parts(&self, key: &str, upload: &str, file: &Path, bytes: u64) -> io::Result<()> {
        let part_bytes = PART_BYTES.max(bytes.div_ceil(PARTS_MAX));
        let mut parts = CompletedMultipartUpload::builder();
        for (number, offset) in (1..).zip((0..bytes).step_by(part_bytes as usize)) {
            let size = part_bytes.min(bytes - offset);
            let put = self.client.upload_part().bucket(&self.name).key(key);
            let put = put.upload_id(upload).part_number(number);
            let put = put.content_length(length(size));
            let put = put.body(body(file, offset, size).await?).send();
            let sent = with_timeout(transfer_timeout(size), put).await?;
            let part = CompletedPart::builder().part_number(number);
            parts = parts.parts(part.set_e_tag(sent.e_tag).build());
        }

        let complete = self.client.complete_multipart_upload().bucket(&self.name);
        let complete = complete.key(key).upload_id(upload);
        let complete = complete.multipart_upload(parts.build()).send();
        let timeout = REQUEST_TIMEOUT + Duration::from_secs(bytes / RELAYED_BYTES_PER_SECOND);
        with_timeout(timeout, complete).await.map(drop)
    }
}
