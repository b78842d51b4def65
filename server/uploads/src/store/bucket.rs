//! Stores uploads in an S3-compatible bucket. Clients upload and download the files directly, with presigned URLs.
//!
//! A client uploads to a temporary key under `arrivals/`. The server later finalises the file: it copies it to its permanent
//! key and records it in the database (see `direct_uploads.rs`).

mod keys;
mod objects;

use std::error::Error as StdError;
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use aws_credential_types::provider::{ProvideCredentials, future};
use eider_aws::MachineCredentials;
use eider_aws::s3::Client;
use eider_aws::s3::config::retry::RetryConfig;
use eider_aws::s3::config::{
    BehaviorVersion, Config, IdentityCache, Region, RequestChecksumCalculation,
    ResponseChecksumValidation,
};
use eider_aws::s3::error::{ProvideErrorMetadata, SdkError};
use eider_aws::s3::presigning::{PresignedRequest, PresigningConfig};
use eider_aws::s3::primitives::ByteStream;
use eider_aws::s3::types::{self, BucketVersioningStatus, CommonPrefix, ExpirationStatus};
use eider_base::clock;
use eider_base::errors::causes;
use eider_config::Addressing;
use eider_storage::UPLOAD_SLOT_SECONDS;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use tokio::sync::{Mutex, MutexGuard};

pub use self::keys::Keys;
pub use self::objects::Object;
use super::directory::Content;
use super::{Backend, BlobStore, NOTE_BYTES_MAX, if_found, is_id, percent_encoded};

/// How long a download URL is valid. Media players reuse it to fetch the next part of a video.
const DOWNLOAD_URL_LIFETIME: Duration = Duration::from_secs(15 * 60);
/// How long the bucket may take to answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// The minimum speed of a copy within the bucket, for its timeout.
const COPIED_BYTES_PER_SECOND: u64 = 8 << 20;
/// The minimum speed if the bytes pass through this server.
const RELAYED_BYTES_PER_SECOND: u64 = 1 << 20;
/// The key prefix to which clients upload. Finalising a file moves it to its final key.
const ARRIVALS: &str = "arrivals/";
/// The number of locks over which the files being finalised are spread.
const FINALISE_LOCKS: usize = 64;

/// An S3 bucket. Its keys match the paths in a [`Folder`](super::Folder), so a directory of uploads can be copied into it.
pub struct Bucket {
    client: Client,
    name: String,
    /// The configured beginning of every key.
    prefix: String,
    /// The bucket's location, for messages.
    place: String,
    /// When the credentials that were fetched last expire.
    expiry: Expiry,
    /// Prevents two tasks from finalising the same file at once.
    finalise_locks: [Mutex<()>; FINALISE_LOCKS],
}

type Expiry = Arc<parking_lot::Mutex<Option<SystemTime>>>;

/// Passes credentials on to the SDK and notes when they expire, which the SDK does not reveal.
#[derive(Debug)]
struct NoteExpiry<P>(P, Expiry);

impl<P: ProvideCredentials> ProvideCredentials for NoteExpiry<P> {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        future::ProvideCredentials::new(async {
            let credentials = self.0.provide_credentials().await?;
            *self.1.lock() = credentials.expiry();
            Ok(credentials)
        })
    }
}

/// One page of a listing.
struct Page {
    objects: Vec<types::Object>,
    /// Only with a delimiter.
    directories: Vec<CommonPrefix>,
    is_truncated: bool,
    next: Option<String>,
}

impl Page {
    /// The continuation token, or `None` after the last page.
    fn continuation(&self) -> io::Result<Option<String>> {
        match (self.is_truncated, &self.next) {
            (false, _) => Ok(None),
            // Files that are missing from the list would be taken for lost.
            (true, None) => Err(io::Error::other(
                "the listing is truncated and has no continuation token",
            )),
            (true, next) => Ok(next.clone()),
        }
    }
}

/// The metadata of a file that a client has uploaded to the bucket, read from its temporary or its final key.
pub struct Arrival {
    pub size: u64,
    /// The content type that the client sent.
    pub content_type: Option<String>,
}

impl Bucket {
    /// Creates a client for the named bucket, with the configured keys or else the machine's own AWS credentials.
    pub fn new(name: &str, settings: &eider_config::Bucket) -> Bucket {
        match keys::configured(settings) {
            Some(keys) => Bucket::with_credentials(name, settings, keys),
            None => Bucket::with_credentials(name, settings, MachineCredentials),
        }
    }

    /// Like [`Bucket::new`], but `keys`, if there are any, can be rotated while the client is in use.
    pub fn with_keys(name: &str, settings: &eider_config::Bucket, keys: Option<Keys>) -> Bucket {
        let Some(keys) = keys else {
            return Bucket::new(name, settings);
        };
        let mut bucket = Bucket::with_credentials(name, settings, keys.clone());
        let config = bucket.client.config().to_builder();
        let config = config.identity_cache(IdentityCache::no_cache());
        bucket.client = Client::from_conf(config.retry_classifier(keys).build());
        bucket
    }

    fn with_credentials(
        name: &str,
        settings: &eider_config::Bucket,
        credentials: impl ProvideCredentials + 'static,
    ) -> Bucket {
        let expiry = Expiry::default();
        let is_path_style = match settings.addressing {
            Some(addressing) => addressing == Addressing::Path,
            // Not every S3-compatible store has a DNS name for each bucket.
            None => settings.endpoint.is_some(),
        };
        let config = Config::builder()
            .behavior_version(BehaviorVersion::latest())
            .region(Region::new(settings.region.clone()))
            // A URL expires with the credentials that signed it, and instance credentials are rotated.
            .identity_cache(
                IdentityCache::lazy()
                    .buffer_time(DOWNLOAD_URL_LIFETIME)
                    .build(),
            )
            // Otherwise upload URLs would be signed with the checksum of an empty file.
            .request_checksum_calculation(RequestChecksumCalculation::WhenRequired)
            .response_checksum_validation(ResponseChecksumValidation::WhenRequired)
            .retry_config(RetryConfig::standard())
            .force_path_style(is_path_style)
            .credentials_provider(NoteExpiry(credentials, expiry.clone()));
        let config = match &settings.endpoint {
            Some(endpoint) => config.endpoint_url(endpoint),
            None => config,
        };
        let at = settings.endpoint.as_ref().unwrap_or(&settings.region);
        Bucket {
            client: Client::from_conf(config.build()),
            name: name.to_owned(),
            prefix: settings.prefix.clone(),
            place: format!("the bucket {name}/{} at {at}", settings.prefix),
            expiry,
            finalise_locks: [const { Mutex::const_new(()) }; FINALISE_LOCKS],
        }
    }

    /// The final key of a file.
    fn key(&self, id: &str) -> String {
        format!("{}{}/{id}", self.prefix, &id[..2])
    }

    fn arrival_key(&self, id: &str) -> String {
        format!("{}{ARRIVALS}{id}", self.prefix)
    }

    /// Takes the lock for finalising this file.
    pub async fn lock_for_finalising(&self, id: &str) -> MutexGuard<'_, ()> {
        let sum: usize = id.bytes().map(usize::from).sum();
        self.finalise_locks[sum % FINALISE_LOCKS].lock().await
    }

    /// A signed URL for uploading a file of `size` bytes. It requires no extra headers. The content type is not signed, because
    /// some clients send none.
    pub fn upload_url<'a>(&'a self, id: &'a str, size: u64) -> BoxFuture<'a, io::Result<String>> {
        Box::pin(async move {
            let signed = self.sign(Duration::from_secs(UPLOAD_SLOT_SECONDS), |valid| {
                let put = self.client.put_object().bucket(&self.name);
                let put = put.key(self.arrival_key(id)).content_length(length(size));
                put.presigned(valid)
            });
            Ok(signed.await?.0)
        })
    }

    /// A signed URL and its lifetime: `wanted`, or less if the credentials expire before.
    async fn sign<E, F>(
        &self,
        wanted: Duration,
        presign: impl Fn(PresigningConfig) -> F,
    ) -> io::Result<(String, Duration)>
    where
        E: ProvideErrorMetadata + StdError + 'static,
        F: Future<Output = Result<PresignedRequest, SdkError<E>>>,
    {
        let valid = |lifetime| PresigningConfig::expires_in(lifetime).map_err(io::Error::other);
        // Signing is what fetches new credentials, so their expiry is known only afterwards.
        let mut signed = presign(valid(wanted)?).await.map_err(io_error)?;
        let expiry = *self.expiry.lock();
        let left = expiry.map(|at| at.duration_since(clock::now()).unwrap_or_default());
        let lifetime = left.map_or(wanted, |left| left.min(wanted));
        if lifetime.as_secs() == 0 {
            return Err(io::Error::other(
                "the credentials for the bucket have expired",
            ));
        }
        if lifetime < wanted {
            signed = presign(valid(lifetime)?).await.map_err(io_error)?;
        }
        Ok((signed.uri().to_owned(), lifetime))
    }

    /// A signed download URL whose response has these headers, and the URL's lifetime.
    pub fn download_url<'a>(
        &'a self,
        id: &'a str,
        content_type: &'a str,
        disposition: &'a str,
        caching: &'a str,
    ) -> BoxFuture<'a, io::Result<(String, Duration)>> {
        Box::pin(async move {
            let get = self.client.get_object().bucket(&self.name);
            let get = get.key(self.key(id)).response_content_type(content_type);
            let get = get.response_content_disposition(disposition);
            let get = get.response_cache_control(caching);
            self.sign(DOWNLOAD_URL_LIFETIME, |valid| get.clone().presigned(valid))
                .await
        })
    }

    /// The bytes of a file, or `None` if there is none.
    pub fn read<'a>(&'a self, id: &'a str) -> BoxFuture<'a, io::Result<Option<Content>>> {
        self.content(self.key(id))
    }

    fn content(&self, key: String) -> BoxFuture<'_, io::Result<Option<Content>>> {
        Box::pin(async move {
            let get = self.client.get_object().bucket(&self.name);
            let found = if_found(with_timeout(REQUEST_TIMEOUT, get.key(key).send()).await)?;
            let Some(file) = found else {
                return Ok(None);
            };
            let chunks = stream::unfold(file.body, |mut body| async move {
                let chunk = match tokio::time::timeout(REQUEST_TIMEOUT, body.next()).await {
                    Ok(chunk) => chunk?.map_err(io::Error::other),
                    Err(elapsed) => Err(io::Error::from(elapsed)),
                };
                Some((chunk, body))
            });
            Ok(Some(chunks.boxed()))
        })
    }

    /// Looks up a file that has been uploaded but not finalised.
    pub async fn arrival(&self, id: &str) -> io::Result<Option<Arrival>> {
        self.head(self.arrival_key(id)).await
    }

    /// Looks up a file at its final key.
    pub async fn finalised(&self, id: &str) -> io::Result<Option<Arrival>> {
        self.head(self.key(id)).await
    }

    fn head(&self, key: String) -> BoxFuture<'_, io::Result<Option<Arrival>>> {
        Box::pin(async move {
            let head = self.client.head_object().bucket(&self.name);
            let head = with_timeout(REQUEST_TIMEOUT, head.key(key).send());
            let found = if_found(head.await)?;
            Ok(found.map(|metadata| Arrival {
                size: metadata.content_length.unwrap_or_default().unsigned_abs(),
                content_type: metadata.content_type,
            }))
        })
    }

    /// The ids of up to 1,000 files that have been uploaded but not finalised.
    pub async fn arrivals(&self) -> io::Result<Vec<String>> {
        let prefix = format!("{}{ARRIVALS}", self.prefix);
        let found = self.page(&prefix, None, None).await?.objects;
        let names = found.iter().filter_map(|object| object.key());
        let ids = names.filter_map(|name| name.strip_prefix(&prefix));
        Ok(ids.filter(|id| is_id(id)).map(str::to_owned).collect())
    }

    /// Copies an uploaded file to its final key.
    pub fn promote<'a>(&'a self, id: &'a str, size: u64) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let from = format!("{}/{}", self.name, self.arrival_key(id));
            let from: Vec<_> = from.split('/').map(percent_encoded).collect();
            let copy = self.client.copy_object().bucket(&self.name);
            let copy = copy.key(self.key(id)).copy_source(from.join("/"));
            let time_limit = REQUEST_TIMEOUT + Duration::from_secs(size / COPIED_BYTES_PER_SECOND);
            match with_timeout(time_limit, copy.send()).await {
                Err(error)
                    if matches!(
                        error.kind(),
                        io::ErrorKind::Unsupported | io::ErrorKind::PermissionDenied
                    ) =>
                {
                    tracing::debug!(%error, id, "the bucket refuses CopyObject; the file is copied through this server");
                    self.relay(id, size).await
                }
                copied => copied.map(drop),
            }
        })
    }

    /// Uploads a local file of `size` bytes.
    ///
    /// # Errors
    /// If disk I/O or the request to the bucket fails.
    pub async fn put_file(&self, id: &str, path: &std::path::Path, size: u64) -> io::Result<()> {
        let body = ByteStream::from_path(path)
            .await
            .map_err(io::Error::other)?;
        let put = self.client.put_object().bucket(&self.name);
        let put = put.key(self.key(id)).content_length(length(size));
        let timeout = REQUEST_TIMEOUT + Duration::from_secs(size / RELAYED_BYTES_PER_SECOND);
        with_timeout(timeout, put.body(body).send()).await.map(drop)
    }

    /// Copies an uploaded file to its final key by downloading and uploading it again.
    async fn relay(&self, id: &str, size: u64) -> io::Result<()> {
        let get = self.client.get_object().bucket(&self.name);
        let file = with_timeout(REQUEST_TIMEOUT, get.key(self.arrival_key(id)).send()).await?;
        if file.content_length != Some(length(size)) {
            return Err(io::Error::other(
                "the file was replaced by one of a different size",
            ));
        }
        let put = self.client.put_object().bucket(&self.name);
        let put = put.key(self.key(id)).content_length(length(size));
        let timeout = REQUEST_TIMEOUT + Duration::from_secs(size / RELAYED_BYTES_PER_SECOND);
        with_timeout(timeout, put.body(file.body).send())
            .await
            .map(drop)
    }

    /// Whether the bucket keeps deleted files: versioning is on, and no lifecycle rule is known to expire old versions.
    ///
    /// # Errors
    /// If the bucket does not report its versioning state, for example to a key without that permission.
    pub async fn keeps_deleted_files(&self) -> io::Result<bool> {
        let versioning = self.client.get_bucket_versioning().bucket(&self.name);
        let status = with_timeout(REQUEST_TIMEOUT, versioning.send())
            .await?
            .status;
        if status != Some(BucketVersioningStatus::Enabled) {
            return Ok(false);
        }
        let lifecycle = self.client.get_bucket_lifecycle_configuration();
        let lifecycle = with_timeout(REQUEST_TIMEOUT, lifecycle.bucket(&self.name).send()).await;
        let rules = lifecycle
            .ok()
            .and_then(|found| found.rules)
            .unwrap_or_default();
        let mut enabled = rules
            .iter()
            .filter(|rule| rule.status == ExpirationStatus::Enabled);
        Ok(!enabled.any(|rule| rule.noncurrent_version_expiration.is_some()))
    }

    /// Deletes a file from the key to which the client uploaded it.
    pub async fn delete_arrival(&self, id: &str) -> io::Result<()> {
        self.delete(self.arrival_key(id)).await
    }

    fn delete(&self, key: String) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let delete = self.client.delete_object().bucket(&self.name).key(key);
            if_found(with_timeout(REQUEST_TIMEOUT, delete.send()).await).map(drop)
        })
    }

    /// Lists one page of the objects with a prefix. `next` is the continuation token.
    fn page<'a>(
        &'a self,
        prefix: &'a str,
        delimiter: Option<&'a str>,
        next: Option<String>,
    ) -> BoxFuture<'a, io::Result<Page>> {
        Box::pin(async move {
            let list = self.client.list_objects_v2().bucket(&self.name);
            let list = list.prefix(prefix).set_continuation_token(next);
            let list = list.set_delimiter(delimiter.map(str::to_owned));
            let page = with_timeout(REQUEST_TIMEOUT, list.send()).await?;
            let next = page
                .next_continuation_token
                .filter(|token| !token.is_empty());
            Ok(Page {
                objects: page.contents.unwrap_or_default(),
                directories: page.common_prefixes.unwrap_or_default(),
                // Some stores send a token with the last page too.
                is_truncated: page.is_truncated.unwrap_or(next.is_some()),
                next,
            })
        })
    }
}

#[async_trait]
impl BlobStore for Bucket {
    fn place(&self) -> String {
        self.place.clone()
    }

    fn backend(&self) -> Backend<'_> {
        Backend::Bucket(self)
    }

    async fn write_note(&self, name: &str, text: &str) -> io::Result<()> {
        let put = self.client.put_object().bucket(&self.name);
        let body = ByteStream::from(text.as_bytes().to_vec());
        let put = put.key(self.key(name)).body(body).send();
        with_timeout(REQUEST_TIMEOUT, put).await.map(drop)
    }

    async fn read_note(&self, name: &str) -> io::Result<Option<String>> {
        let Some(mut content) = self.read(name).await? else {
            return Ok(None);
        };
        let mut bytes = Vec::new();
        while (bytes.len() as u64) < NOTE_BYTES_MAX
            && let Some(chunk) = content.next().await
        {
            bytes.extend_from_slice(&chunk?);
        }
        Ok(Some(String::from_utf8_lossy(&bytes).into_owned()))
    }

    async fn has(&self, id: &str) -> io::Result<bool> {
        // Unlike a HEAD request, a refused GET reports the reason.
        let get = self.client.get_object().bucket(&self.name);
        let found = with_timeout(REQUEST_TIMEOUT, get.key(self.key(id)).send()).await;
        if_found(found).map(|file| file.is_some())
    }

    async fn remove(&self, id: &str) -> io::Result<()> {
        self.delete(self.key(id)).await
    }

    async fn list(&self, prefix: &str) -> io::Result<Vec<(String, SystemTime)>> {
        let key = self.key(prefix);
        let (mut files, mut next) = (Vec::new(), None);
        loop {
            let page = self.page(&key, None, next).await?;
            next = page.continuation()?;
            files.extend(page.objects.into_iter().filter_map(|object| {
                let name = object.key?.rsplit('/').next()?.to_owned();
                Some((name, object.last_modified?.try_into().ok()?))
            }));
            if next.is_none() {
                return Ok(files);
            }
        }
    }
}

/// A size as the SDK's content length.
fn length(size: u64) -> i64 {
    i64::try_from(size).unwrap_or(i64::MAX)
}

/// Awaits a request to the bucket, with a timeout.
async fn with_timeout<T, E>(
    time_limit: Duration,
    request: impl Future<Output = Result<T, SdkError<E>>>,
) -> io::Result<T>
where
    E: ProvideErrorMetadata + StdError + 'static,
{
    match tokio::time::timeout(time_limit, request).await {
        Ok(answer) => answer.map_err(io_error),
        Err(_) => {
            let description = format!(
                "the bucket did not answer within {} s",
                time_limit.as_secs()
            );
            Err(io::Error::new(io::ErrorKind::TimedOut, description))
        }
    }
}

/// Converts an SDK error to one line: the bucket's error, or the reason why it did not answer.
fn io_error<E>(error: SdkError<E>) -> io::Error
where
    E: ProvideErrorMetadata + StdError + 'static,
{
    let code = error.code().unwrap_or_default().to_owned();
    let status = error
        .raw_response()
        .map(|response| response.status().as_u16());
    // Stores refuse a request that they do not implement in different ways. `promote` falls back to `relay` on `Unsupported`.
    let kind = match code.as_str() {
        "NotFound" | "NoSuchKey" => io::ErrorKind::NotFound,
        "AccessDenied" | "Forbidden" => io::ErrorKind::PermissionDenied,
        "InvalidRequest" => io::ErrorKind::Unsupported,
        _ if matches!(status, Some(405 | 501)) => io::ErrorKind::Unsupported,
        _ => io::ErrorKind::Other,
    };
    let mut description = match error.message() {
        Some(message) => format!("{code}: {message}"),
        None => code,
    };
    if description.is_empty() {
        description = causes(&error);
    }
    io::Error::new(kind, description)
}

#[cfg(test)]
mod tests;
