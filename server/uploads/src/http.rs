//! XEP-0363 §7: receives files by PUT and serves them by GET, at URLs that cannot be guessed.
//!
//! Files in an S3 bucket do not pass through these handlers: clients upload to the bucket, and a GET is redirected to it.

use std::cmp::Ordering;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, BodyDataStream};
use axum::extract::{Path, Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use eider_base::clock;
use eider_base::tasks::{self, run_to_completion};
use eider_config::ConfigWatch;
use eider_storage::{AccountId, Storage, UPLOAD_SLOT_SECONDS, Upload};
use futures_util::StreamExt as _;
use tokio::time::{Instant, timeout, timeout_at};

use crate::evidence::{EvidenceLinks, is_kept};
use crate::store::{Backend, BlobStore, Bucket, Files, Folder, Part, direct_uploads};
use crate::{quota, store};

/// An upload is aborted if the client sends nothing for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The minimum average speed of an upload.
const MIN_BYTES_PER_SECOND: u64 = 4 * 1024;
const UNKNOWN_TYPE: &str = "application/octet-stream";
/// A file that is opened as a page cannot run scripts or be framed. Images, audio and video are still displayed.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; img-src 'self'; media-src 'self'; style-src 'unsafe-inline'; \
     frame-ancestors 'none'; sandbox";
/// The content at a URL never changes. A deleted file can stay in caches for a day.
const CACHE_CONTROL: &str = "private, max-age=86400, immutable";
/// A cached redirect expires this long before its signed URL does.
const REDIRECT_MARGIN: Duration = Duration::from_secs(300);

/// The state of the HTTP handlers.
pub struct UploadHttpState {
    pub config: ConfigWatch,
    /// The database, with each file's owner and metadata.
    pub storage: Arc<dyn Storage>,
    /// The file contents.
    pub files: Arc<Files>,
}

/// The routes for uploads and downloads.
pub fn routes(state: UploadHttpState) -> Router {
    Router::new()
        .route(
            &format!("{}/{{id}}/{{name}}", store::PATH),
            get(download).put(upload),
        )
        .fallback(download_imported)
        .with_state(Arc::new(state))
}

/// The status and text of an error response.
type Refusal = (StatusCode, &'static str);

const NO_SUCH_FILE: Refusal = (StatusCode::NOT_FOUND, "There is no such file.\n");
const UNAVAILABLE: Refusal = (
    StatusCode::SERVICE_UNAVAILABLE,
    "Files are temporarily unavailable. Try again later.\n",
);
const ALREADY_UPLOADED: Refusal = (
    StatusCode::CONFLICT,
    "This upload URL has already been used. Request a new one.\n",
);
const TOO_SHORT: Refusal = (
    StatusCode::BAD_REQUEST,
    "The file is smaller than the size in the upload request.\n",
);

impl UploadHttpState {
    fn store(&self) -> Result<&dyn BlobStore, Refusal> {
        self.files.store().ok_or(UNAVAILABLE)
    }

    /// The database row of an upload, unless it has expired or its host is no longer served. A deleted file that a report keeps is
    /// found only with the query string of the report's link.
    async fn find(&self, id: &str, query: Option<&str>) -> Result<Upload, Refusal> {
        if !store::is_id(id) {
            return Err(NO_SUCH_FILE);
        }
        let found = self.storage.upload_get(id).await.map_err(lookup_failed)?;
        let upload = found.filter(|upload| self.config.borrow().host(&upload.host).is_some());
        let upload = upload.ok_or(NO_SUCH_FILE)?;
        if upload.expires_at > clock::timestamp() {
            return Ok(upload);
        }

        let (storage, query) = (&*self.storage, query.ok_or(NO_SUCH_FILE)?);
        let links = EvidenceLinks::load(storage).await.map_err(lookup_failed)?;
        if links.allows(query, id, clock::timestamp())
            && is_kept(storage, &upload).await.map_err(lookup_failed)?
        {
            return Ok(upload);
        }
        Err(NO_SUCH_FILE)
    }

    async fn eviction_limit(&self, account: AccountId) -> Result<u64, Refusal> {
        let config = self.config.borrow().clone();
        let limit = quota::eviction_limit(&*self.storage, &config, account).await;
        limit.map_err(lookup_failed)
    }
}

fn lookup_failed(error: eider_storage::Error) -> Refusal {
    tracing::warn!(%error, "cannot look up an uploaded file in the database");
    UNAVAILABLE
}

/// An admitted upload, and the temporary file that receives it.
struct PendingUpload {
    id: String,
    account: AccountId,
    size: u64,
    /// The content type that the client sent.
    content_type: Option<String>,
    /// Whether an earlier attempt has broken off.
    was_interrupted: bool,
    incoming: Part,
}

/// Marks an upload as interrupted when it is dropped with its id, which also happens if the connection closes. The slot stays
/// valid for another attempt, until a new upload needs its quota.
struct Attempt {
    storage: Arc<dyn Storage>,
    id: Option<String>,
}

impl Drop for Attempt {
    fn drop(&mut self) {
        let Some(id) = self.id.take() else { return };
        let storage = self.storage.clone();
        tasks::spawn(async move {
            if let Err(error) = storage.upload_set_interrupted(&id, true).await {
                tracing::debug!(%error, "an interrupted upload keeps its quota until its slot expires");
            }
        });
    }
}

async fn upload(
    State(state): State<Arc<UploadHttpState>>,
    Path((id, _)): Path<(String, String)>,
    request: Request,
) -> Response {
    let (head, body) = request.into_parts();
    let mut body = body.into_data_stream();
    let received = match admit(&state, id, &head.headers).await {
        Ok(pending) => receive(&state, pending, &mut body).await,
        Err(refusal) => Err(refusal),
    };
    let Err(refusal) = received else {
        return StatusCode::CREATED.into_response();
    };
    // Many clients read the response only after sending the whole body. A client with `Expect` has not started sending.
    if !head.headers.contains_key(header::EXPECT) {
        let bytes_max = state.config.borrow().uploads.file_max_bytes;
        discard(&mut body, bytes_max).await;
    }
    refusal.into_response()
}

/// Checks a PUT request against its upload slot, and creates the temporary file.
async fn admit(
    state: &UploadHttpState,
    id: String,
    headers: &HeaderMap,
) -> Result<PendingUpload, Refusal> {
    let upload = state.find(&id, None).await?;
    if upload.stored_at.is_some() {
        return Err(ALREADY_UPLOADED);
    }
    let Backend::Directory(folder) = state.store()?.backend() else {
        let use_put_url = "Upload the file to the PUT URL that you were given.\n";
        return Err((StatusCode::METHOD_NOT_ALLOWED, use_put_url));
    };
    if clock::timestamp().minus_seconds(UPLOAD_SLOT_SECONDS) > upload.made_at {
        let late = "This upload URL expired after five minutes. Request a new one.\n";
        return Err((StatusCode::GONE, late));
    }
    let length = headers.get(header::CONTENT_LENGTH);
    let length = length.and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
    let length = length.ok_or((
        StatusCode::LENGTH_REQUIRED,
        "The Content-Length header is required.\n",
    ))?;
    match length.cmp(&upload.size) {
        Ordering::Less => return Err(TOO_SHORT),
        Ordering::Equal => {}
        Ordering::Greater => {
            let long = "The file is larger than the size in the upload request.\n";
            return Err((StatusCode::PAYLOAD_TOO_LARGE, long));
        }
    }
    let content_type = content_type(headers);
    let announced = upload.content_type.as_deref().map(bare_media_type);
    if let (Some(announced), Some(sent)) = (announced, content_type)
        && bare_media_type(sent) != announced
    {
        let other = "The Content-Type differs from the one in the upload request.\n";
        return Err((StatusCode::UNSUPPORTED_MEDIA_TYPE, other));
    }
    let incoming = folder.begin(&id, upload.size).await;
    Ok(PendingUpload {
        id,
        account: upload.account,
        size: upload.size,
        content_type: content_type.map(str::to_owned),
        was_interrupted: upload.is_interrupted,
        incoming: incoming.map_err(|error| write_failed(&error))?,
    })
}

/// The content type that the client sent, unless it is the generic `octet-stream`.
fn content_type(headers: &HeaderMap) -> Option<&str> {
    let sent = headers.get(header::CONTENT_TYPE)?.to_str().ok()?;
    store::is_specific_type(sent).then_some(sent)
}

/// A media type without its parameters, in lower case.
fn bare_media_type(content_type: &str) -> String {
    let end = content_type.find(';').unwrap_or(content_type.len());
    content_type[..end].trim().to_ascii_lowercase()
}

fn write_failed(error: &io::Error) -> Refusal {
    tracing::error!(%error, "cannot write an uploaded file");
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => (
            StatusCode::INSUFFICIENT_STORAGE,
            "The server does not have enough storage space for the file. The rest is kept for messages.\n",
        ),
        _ => UNAVAILABLE,
    }
}

/// Writes the request body to the store. An incomplete upload leaves nothing behind.
async fn receive(
    state: &Arc<UploadHttpState>,
    mut pending: PendingUpload,
    body: &mut BodyDataStream,
) -> Result<(), Refusal> {
    if pending.was_interrupted {
        let resumed = state.storage.upload_set_interrupted(&pending.id, false);
        resumed.await.map_err(lookup_failed)?;
    }
    let mut attempt = Attempt {
        storage: state.storage.clone(),
        id: Some(pending.id.clone()),
    };

    let time_limit = Duration::from_secs(pending.size / MIN_BYTES_PER_SECOND) + IDLE_TIMEOUT;
    let deadline = Instant::now() + time_limit;
    let mut remaining_bytes = pending.size;
    while remaining_bytes > 0 {
        let idle_deadline = Instant::now() + IDLE_TIMEOUT;
        let next = timeout_at(deadline.min(idle_deadline), body.next()).await;
        let chunk = next.map_err(|_| (StatusCode::REQUEST_TIMEOUT, "The upload timed out.\n"))?;
        let Some(Ok(chunk)) = chunk else {
            return Err(TOO_SHORT);
        };
        let written = pending.incoming.write(&chunk).await;
        written.map_err(|error| write_failed(&error))?;
        remaining_bytes = remaining_bytes.saturating_sub(chunk.len() as u64);
    }
    attempt.id = None;
    // Finish even if the client disconnects, or the row could refer to a missing file.
    run_to_completion(commit_upload(state.clone(), pending)).await
}

/// Records the file in the database before publishing it, so that a second upload to the same URL is refused.
async fn commit_upload(
    state: Arc<UploadHttpState>,
    mut pending: PendingUpload,
) -> Result<(), Refusal> {
    let synced = pending.incoming.sync().await;
    synced.map_err(|error| write_failed(&error))?;
    let (id, content_type) = (pending.id.as_str(), pending.content_type.as_deref());
    let quota = state.eviction_limit(pending.account).await?;
    let storage = &state.storage;
    let stored = storage.upload_store(id, content_type, quota, clock::timestamp());
    match stored.await {
        Ok(true) => {}
        Ok(false) => return Err(ALREADY_UPLOADED),
        Err(error) => {
            tracing::warn!(%error, "cannot record an uploaded file in the database");
            return Err(UNAVAILABLE);
        }
    }
    let renamed = pending.incoming.persist().await;
    renamed.map_err(|error| write_failed(&error))
}

/// Reads and discards the body, up to the maximum file size.
async fn discard(body: &mut BodyDataStream, bytes_max: u64) {
    let mut read = 0;
    while read < bytes_max
        && let Ok(Some(Ok(chunk))) = timeout(IDLE_TIMEOUT, body.next()).await
    {
        read += chunk.len() as u64;
    }
}

async fn download(
    State(state): State<Arc<UploadHttpState>>,
    Path((id, name)): Path<(String, String)>,
    uri: Uri,
    method: Method,
    headers: HeaderMap,
) -> Response {
    // Not one of our ids: the server from which files were imported may have used the same path prefix.
    let id = if store::is_id(&id) {
        id
    } else {
        store::imported_id(&format!("{}/{id}/{name}", store::PATH))
    };
    match serve_file(&state, &id, uri.query(), &method, &headers).await {
        Ok(response) => response,
        Err(refusal) => refusal.into_response(),
    }
}

/// Serves a file at the URL that it had on the server from which it was imported.
async fn download_imported(
    State(state): State<Arc<UploadHttpState>>,
    uri: Uri,
    method: Method,
    headers: HeaderMap,
) -> Response {
    // Such a URL has at least two segments: the upload's secret id and the file name.
    if ![Method::GET, Method::HEAD].contains(&method) || uri.path().matches('/').count() < 2 {
        return StatusCode::NOT_FOUND.into_response();
    }
    let id = store::imported_id(&percent_decoded(uri.path()));
    let response = serve_file(&state, &id, uri.query(), &method, &headers).await;
    response.unwrap_or_else(IntoResponse::into_response)
}

fn percent_decoded(path: &str) -> String {
    let mut parts = path.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let byte = part
            .get(..2)
            .and_then(|digits| u8::from_str_radix(digits, 16).ok());
        bytes.push(byte.unwrap_or(b'%'));
        bytes.extend(&part.as_bytes()[if byte.is_some() { 2 } else { 0 }..]);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

async fn serve_file(
    state: &Arc<UploadHttpState>,
    id: &str,
    query: Option<&str>,
    method: &Method,
    headers: &HeaderMap,
) -> Result<Response, Refusal> {
    let mut upload = state.find(id, query).await?;
    let store = state.store()?;
    // The bucket does not report uploads, so the first download checks whether the file has arrived.
    if upload.stored_at.is_none() && matches!(store.backend(), Backend::Bucket(_)) {
        // Finish even if the client disconnects: copying a large file is slow, and the next request will find it.
        run_to_completion(finalise(state.clone(), id.to_owned())).await?;
        upload = state.find(id, query).await?;
    }
    if upload.stored_at.is_none() {
        return Err(NO_SUCH_FILE);
    }
    match store.backend() {
        Backend::Directory(folder) => read(folder, &upload, headers).await,
        // HEAD is answered here, because the signed URL of a redirect is valid only for GET.
        Backend::Bucket(_) if *method == Method::HEAD => {
            let length = [(header::CONTENT_LENGTH, upload.size)];
            let mut response = length.into_response();
            add_download_headers(&upload, None, response.headers_mut());
            Ok(response)
        }
        Backend::Bucket(bucket) => redirect_to_bucket(bucket, &upload).await,
    }
}

/// Records a file that its client has uploaded to the bucket.
async fn finalise(state: Arc<UploadHttpState>, id: String) -> Result<(), Refusal> {
    let Backend::Bucket(bucket) = state.store()?.backend() else {
        return Ok(());
    };
    let config = state.config.borrow().clone();
    let taken = direct_uploads::finalize(bucket, &*state.storage, &id, &config).await;
    taken.map(drop).map_err(|error| {
        tracing::error!(%error, id, "cannot finalise a file that was uploaded to the bucket");
        UNAVAILABLE
    })
}

/// Redirects to the bucket. The URL in a message must work for years, but a signed one lasts only minutes.
async fn redirect_to_bucket(bucket: &Bucket, upload: &Upload) -> Result<Response, Refusal> {
    let (content_type, disposition) = (file_type(upload), disposition(upload));
    let address = bucket.download_url(&upload.id, content_type, &disposition, CACHE_CONTROL);
    let (address, lifetime) = address.await.map_err(|error| {
        tracing::error!(%error, "cannot sign a download URL");
        UNAVAILABLE
    })?;
    let cached = lifetime.saturating_sub(REDIRECT_MARGIN).as_secs();
    let headers = [
        (header::LOCATION, address),
        (header::CACHE_CONTROL, format!("private, max-age={cached}")),
    ];
    Ok((StatusCode::FOUND, headers).into_response())
}

/// Serves a file from the directory, honouring ranges and conditional requests.
async fn read(folder: &Folder, upload: &Upload, headers: &HeaderMap) -> Result<Response, Refusal> {
    let id = upload.id.as_str();
    let etag = etag(upload);
    let header_text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    // `ends_with` also accepts a weak tag, which starts with `W/`.
    let matches_etag =
        |tags: &str| tags == "*" || tags.split(',').any(|tag| tag.trim().ends_with(&etag));
    let range = header_text(header::RANGE)
        .filter(|_| header_text(header::IF_RANGE).is_none_or(matches_etag));
    // `Ok(None)` is the whole file, `Ok(Some)` a part of it, and `Err` the status of a response without content.
    let wanted = match range {
        _ if header_text(header::IF_NONE_MATCH).is_some_and(matches_etag) => {
            Err(StatusCode::NOT_MODIFIED)
        }
        None => Ok(None),
        Some(range) => parse_range(range, upload.size).ok_or(StatusCode::RANGE_NOT_SATISFIABLE),
    };
    let mut response = match &wanted {
        Err(status) => status.into_response(),
        Ok(wanted) => {
            let range = wanted.clone().unwrap_or(0..upload.size);
            let length = range.end - range.start;
            let content = folder.read(id, range).await.map_err(|error| {
                tracing::error!(%error, id, "cannot read an uploaded file");
                UNAVAILABLE
            })?;
            let body = Body::from_stream(content.ok_or(NO_SUCH_FILE)?);
            ([(header::CONTENT_LENGTH, length)], body).into_response()
        }
    };
    let size = upload.size;
    let content_range = match wanted {
        Ok(Some(range)) => {
            *response.status_mut() = StatusCode::PARTIAL_CONTENT;
            Some(format!("bytes {}-{}/{size}", range.start, range.end - 1))
        }
        Err(StatusCode::RANGE_NOT_SATISFIABLE) => Some(format!("bytes */{size}")),
        _ => None,
    };
    add_download_headers(upload, content_range.as_deref(), response.headers_mut());
    Ok(response)
}

/// Parses a `Range` header. `None` if the range is unsatisfiable. `Some(None)` means the whole file, which is a valid answer to
/// multiple or malformed ranges (RFC 9110 §14.2).
fn parse_range(range: &str, size: u64) -> Option<Option<Range<u64>>> {
    let parsed = || {
        let (first, last) = range.strip_prefix("bytes=")?.split_once('-')?;
        let number = |text: &str| text.trim().parse::<u64>().ok();
        match (first.trim(), last.trim()) {
            ("", last) => Some(size.saturating_sub(number(last)?)..size),
            (first, "") => Some(number(first)?..size),
            (first, last) => {
                let (first, last) = (number(first)?, number(last)?);
                (first <= last).then(|| first..size.min(last.saturating_add(1)))
            }
        }
    };
    match parsed() {
        Some(range) if range.is_empty() || range.start >= size => None,
        range => Some(range),
    }
}

/// The ETag. The id suffices, because a file never changes.
fn etag(upload: &Upload) -> String {
    format!("\"{}\"", upload.id)
}

/// The type that the client named, or else the one that the file's extension suggests.
fn file_type(upload: &Upload) -> &str {
    let guessed = || mime_guess::from_path(&upload.name).first_raw();
    upload
        .content_type
        .as_deref()
        .or_else(guessed)
        .unwrap_or(UNKNOWN_TYPE)
}

/// The `Content-Disposition`: whether the file is displayed inline, and the name to save it under.
fn disposition(upload: &Upload) -> String {
    let shown = if is_inline(upload) {
        "inline"
    } else {
        "attachment"
    };
    let name = store::percent_encoded(&upload.name);
    format!("{shown}; filename*=UTF-8''{name}")
}

/// Adds the content, caching and security headers of a download.
fn add_download_headers(upload: &Upload, content_range: Option<&str>, headers: &mut HeaderMap) {
    let kind = HeaderValue::from_str(file_type(upload));
    let kind = kind.unwrap_or(HeaderValue::from_static(UNKNOWN_TYPE));
    let lines = [
        (header::CONTENT_DISPOSITION, Some(disposition(upload))),
        (header::ETAG, Some(etag(upload))),
        (header::CONTENT_RANGE, content_range.map(str::to_owned)),
    ];
    for (name, value) in lines {
        let value = value.and_then(|value| HeaderValue::try_from(value).ok());
        headers.extend(value.map(|value| (name, value)));
    }
    headers.insert(header::CONTENT_TYPE, kind);
    for (name, value) in [
        (header::ACCEPT_RANGES, "bytes"),
        (header::CACHE_CONTROL, CACHE_CONTROL),
        (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
}

/// Whether the file is an image, audio or video. XML formats are excluded, because they can contain scripts.
fn is_inline(upload: &Upload) -> bool {
    let file_type = bare_media_type(file_type(upload));
    let kind = file_type.split_once('/').map(|(kind, _)| kind);
    matches!(kind, Some("image" | "audio" | "video")) && !file_type.contains("xml")
}
