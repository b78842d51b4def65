//! XEP-0363: HTTP File Upload. Answers requests for upload and download URLs, which `uploads/src/http.rs` serves.
//!
//! A *slot* here is such a pair of URLs for one file. It is unrelated to the slots of a cluster.

use std::sync::Arc;

use eider_base::clock;
use eider_base::errors::storage_error;
use eider_base::metrics::Metrics;
use eider_base::units;
use eider_config::{Config, Feature, Host};
use eider_core::messages::file_use::{self, WantedFile};
use eider_core::spec::{Component, Spec, Status, Target};
use eider_storage::{
    AccountId, Cause, Reserved, Storage, Timestamp, UPLOAD_SLOT_SECONDS, Upload, UploadLimits,
    UploadPurpose,
};
use eider_uploads::store::{Backend, Files, direct_uploads};
use eider_uploads::{quota, store};
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::ns;
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form, FormKind};
use eider_xmpp::payload::disco::{Identity, Info};
use eider_xmpp::payload::upload::{Purpose, SlotRequest, retry, slot, too_large};

use crate::{Access, Answer, Request, Route, features, handler};

const TARGET: Target = Target::Component(Component::Upload);

pub(crate) const SPEC: Spec = Spec {
    number: 363,
    name: "HTTP File Upload",
    version: "1.2.0",
    status: Status::Complete,
    note: "",
    features: &[
        (TARGET, ns::DISCO_INFO),
        (TARGET, ns::DISCO_ITEMS),
        (TARGET, ns::UPLOAD),
        (TARGET, ns::UPLOAD_MESSAGE),
        (TARGET, ns::UPLOAD_PROFILE),
        (TARGET, ns::UPLOAD_EPHEMERAL),
        (TARGET, ns::UPLOAD_PERMANENT),
    ],
    switch: Some(Feature::Uploads),
};

/// The longest name that recipients' file systems accept.
const NAME_BYTES_MAX: usize = 255;
/// A longer text after the last dot is not treated as an extension.
const EXTENSION_BYTES_MAX: usize = 16;

/// The service discovery information of the upload service (§3).
pub fn info(config: &Config, host: &Host) -> Info {
    let max = config.uploads.file_max_bytes.to_string();
    let max = Field::new("max-file-size", FieldKind::TextSingle).value(max);
    Info {
        node: None,
        identities: vec![Identity::new("store", "file").named(Component::Upload.name())],
        features: features(config, host, TARGET)
            .into_iter()
            .map(Into::into)
            .collect(),
        forms: vec![Form::typed(FormKind::Result, ns::UPLOAD).with(max)],
    }
}

/// The routes for slot requests and deletions. `files` is `None` if no store is configured.
pub fn routes(
    storage: &Arc<dyn Storage>,
    files: Option<&Arc<Files>>,
    metrics: &Arc<Metrics>,
) -> Vec<Route> {
    let parts = Arc::new((storage.clone(), files.cloned(), metrics.clone()));
    let deletions = Route {
        target: TARGET,
        ns: ns::EIDER_UPLOAD,
        name: "delete",
        access: Access::Anyone,
        switch: Some(Feature::Uploads),
        handler: handler(&parts, |parts, request| async move {
            delete(&*parts.0, parts.1.as_deref(), &request).await
        }),
    };
    let slots = Route {
        target: TARGET,
        ns: ns::UPLOAD,
        name: "request",
        access: Access::Anyone,
        switch: Some(Feature::Uploads),
        handler: handler(&parts, |parts, request| async move {
            answer(&*parts.0, parts.1.as_deref(), &parts.2, &request).await
        }),
    };
    vec![slots, deletions]
}

/// Deletes one of the requester's files, or gives back its slot, unless a message of hers still has it.
async fn delete(storage: &dyn Storage, files: Option<&Files>, request: &Request) -> Answer {
    let refuse = |condition: StanzaCondition, text: &str| StanzaError::new(condition).text(text);
    let session = request.own_session()?;
    let id = request
        .payload
        .attr("url")
        .and_then(|url| url.rsplit('/').nth(1));
    let (Some(id), true) = (id, request.set) else {
        let text = "The request must have the type set, and the URL of a file";
        return Err(refuse(StanzaCondition::BadRequest, text));
    };
    let host = request.host();
    let upload = storage.upload_get(id).await;
    let upload = upload.map_err(|error| storage_error(&error))?;
    let upload = upload.filter(|one| Some(one.account) == session.account && one.host == host.name);
    let Some(upload) = upload else {
        return Err(refuse(
            StanzaCondition::ItemNotFound,
            "You have no such file",
        ));
    };
    if host.has(Feature::Archive) {
        let (owner, service) = ((&session.bare, upload.account), host.rooms_domain());
        let file = WantedFile::of(&request.config, &upload);
        let is_used = file_use::is_used(storage, owner, &service, file).await;
        if is_used.map_err(|error| storage_error(&error))? {
            let text = "One of your messages still has this file";
            return Err(refuse(StanzaCondition::Conflict, text));
        }
    } else if has_arrived(storage, files, &request.config, &upload).await? {
        let text = "Without an archive, it is unknown whether a message has this file";
        return Err(refuse(StanzaCondition::NotAllowed, text));
    }

    let expired = storage.upload_expire(upload.account, id, clock::timestamp(), Cause::Request);
    expired.await.map_err(|error| storage_error(&error))?;
    Ok(None)
}

/// Whether a slot has its file. A bucket does not report that, so it is asked.
async fn has_arrived(
    storage: &dyn Storage,
    files: Option<&Files>,
    config: &Config,
    upload: &Upload,
) -> Result<bool, StanzaError> {
    if upload.stored_at.is_some() {
        return Ok(true);
    }
    let store = files.and_then(Files::store).ok_or_else(unavailable)?;
    let Backend::Bucket(bucket) = store.backend() else {
        return Ok(false);
    };

    let finalised = direct_uploads::finalize(bucket, storage, &upload.id, config).await;
    finalised.map_err(|error| {
        tracing::error!(%error, "cannot look for an uploaded file in the bucket");
        unavailable()
    })?;
    let current = storage.upload_get(&upload.id).await;
    let current = current.map_err(|error| storage_error(&error))?;
    Ok(current.is_some_and(|one| one.stored_at.is_some()))
}

async fn answer(
    storage: &dyn Storage,
    files: Option<&Files>,
    metrics: &Metrics,
    request: &Request,
) -> Answer {
    let (config, host) = (&request.config, request.host());
    let own = request.own_session()?.account;
    let own = own.filter(|_| request.from.domain() == host.name);
    let account = own.ok_or_else(|| {
        let text = format!("Only accounts of {} can upload files here", host.name);
        StanzaError::new(StanzaCondition::Forbidden).text(text)
    })?;
    let bad = |text: String| StanzaError::new(StanzaCondition::BadRequest).text(text);
    if request.set {
        return Err(bad(
            "Request an upload slot with an IQ of type get".to_owned()
        ));
    }
    let requested = SlotRequest::parse(&request.payload).map_err(|error| bad(error.to_string()))?;
    let files = files.ok_or_else(unavailable)?;
    let size = requested.size;
    let owner = Uploader::Client(account);
    let (put, get) = give(storage, files, config, host, owner, requested).await?;
    let counters = metrics.host(&host.name);
    counters.uploads.inc();
    counters.upload_bytes.inc_by(size);
    Ok(Some(slot(&put, &get)))
}

fn unavailable() -> StanzaError {
    let error = StanzaError::new(StanzaCondition::ResourceConstraint).kind(ErrorType::Wait);
    error.text("Uploads are temporarily unavailable. Try again later")
}

/// The requester of an upload slot, with the account that gets the file.
#[derive(Debug, Clone, Copy)]
pub enum Uploader {
    Client(AccountId),
    /// An administrator or a backend. `uploads.files_per_day` does not apply.
    Administrator(AccountId),
}

/// Reserves an upload slot for an account, and returns its PUT and GET URLs.
///
/// # Errors
/// The error for the client.
pub async fn give(
    storage: &dyn Storage,
    files: &Files,
    config: &Config,
    host: &Host,
    uploader: Uploader,
    requested: SlotRequest,
) -> Result<(String, String), StanzaError> {
    let (account, per_day) = match uploader {
        Uploader::Client(account) => (account, config.uploads.files_per_day),
        Uploader::Administrator(account) => (account, u32::MAX),
    };
    check(config, &requested)?;
    let store = files.store().ok_or_else(unavailable)?;
    if let Backend::Directory(folder) = store.backend()
        && let Err(error) = folder.check_space(requested.size).await
    {
        tracing::info!(%error, "an upload is refused");
        let text = "The server does not have enough storage space for the file. The rest is kept for messages";
        return Err(unavailable().text(text));
    }

    let now = clock::timestamp();
    let upload = Upload {
        id: store::new_id(),
        account,
        host: host.name.clone(),
        purpose: match requested.purpose {
            Purpose::Message => UploadPurpose::Message,
            Purpose::Profile => UploadPurpose::Profile,
            Purpose::Ephemeral(_) => UploadPurpose::Ephemeral,
            Purpose::Permanent => UploadPurpose::Permanent,
        },
        name: file_name(&requested.filename),
        content_type: requested.content_type,
        size: requested.size,
        made_at: now,
        stored_at: None,
        expires_at: end(config, requested.purpose, now),
        is_interrupted: false,
    };
    reserve(storage, config, host, &upload, per_day).await?;
    let get = store::url(config, host, &upload);
    let put = match store.backend() {
        Backend::Directory(_) => get.clone(),
        Backend::Bucket(bucket) => {
            let signed = bucket.upload_url(&upload.id, upload.size).await;
            signed.map_err(|error| {
                tracing::error!(%error, "cannot sign an upload URL");
                unavailable()
            })?
        }
    };
    Ok((put, get))
}

/// Checks the size limit, which does not depend on a quota.
fn check(config: &Config, requested: &SlotRequest) -> Result<(), StanzaError> {
    let max = config.uploads.file_max_bytes;
    if requested.size > max {
        return Err(StanzaError::new(StanzaCondition::NotAcceptable)
            .kind(ErrorType::Modify)
            .limit("file_max_bytes")
            .text(format!(
                "File too large. The maximum file size is {max} bytes"
            ))
            .application(too_large(max)));
    }
    Ok(())
}

/// A name that recipients can save: without path separators, and shortened before its extension if it is too long.
pub fn file_name(requested: &str) -> String {
    let mut name = requested.replace(['/', '\\'], "_");
    if name.len() > NAME_BYTES_MAX {
        let dot = name
            .rfind('.')
            .filter(|dot| name.len() - dot <= EXTENSION_BYTES_MAX);
        let extension = dot.unwrap_or(name.len());
        let stem_max = NAME_BYTES_MAX - (name.len() - extension);
        let cut = (0..=stem_max).rfind(|at| name.is_char_boundary(*at));
        name.replace_range(cut.unwrap_or_default()..extension, "");
    }
    name
}

/// The expiry time of a file whose slot is requested now.
pub fn end(config: &Config, purpose: Purpose, now: Timestamp) -> Timestamp {
    let uploads = &config.uploads;
    let days = match purpose {
        Purpose::Message => uploads.message_days,
        Purpose::Profile => uploads.profile_days,
        Purpose::Ephemeral(_) => uploads.ephemeral_days,
        Purpose::Permanent => uploads.permanent_days,
    };
    // With 0 days, the retention has no end. Timestamps are in microseconds.
    let retention_end = match days {
        0 => i64::MAX,
        days => now.0.saturating_add(i64::from(days) * 86_400_000_000),
    };
    match purpose {
        // The client has named an expiry time, which cannot extend the configured retention.
        Purpose::Ephemeral(end) => Timestamp(retention_end.min(end)),
        _ => Timestamp(retention_end),
    }
}

/// Records the upload within the limits of its account and host. `lasting_bytes_max` limits profile and permanent files, which
/// are never deleted to make room for new ones.
async fn reserve(
    storage: &dyn Storage,
    config: &Config,
    host: &Host,
    upload: &Upload,
    per_day: u32,
) -> Result<(), StanzaError> {
    let uploads = &config.uploads;
    let bytes_max = quota::of_account(storage, config, upload.account).await;
    let limits = UploadLimits {
        evicts: uploads.evict_oldest,
        per_day,
        bytes_max: bytes_max.map_err(|error| storage_error(&error))?,
        lasting_bytes_max: uploads.lasting_quota_bytes,
        host_bytes_max: host.upload_quota_bytes,
    };
    let wait = |limit| StanzaError::over(limit).kind(ErrorType::Wait);
    match reserve_or_reclaim(storage, upload, limits).await {
        Ok(Reserved::Yes) => Ok(()),
        Ok(Reserved::NotBefore(at)) => {
            let text = format!(
                "You can upload at most {} files in 24 hours",
                limits.per_day
            );
            Err(wait("files_per_day").text(text).application(retry(at.0)))
        }
        Ok(Reserved::OverQuota(counted)) => {
            let stored = storage
                .upload_largest(upload.account, upload.made_at, 1)
                .await;
            let (_, used) = stored.map_err(|error| storage_error(&error))?;
            if used.saturating_add(upload.size) <= limits.bytes_max {
                let text = format!(
                    "This file exceeds your upload quota, of which recent uploads have reserved {}. An upload that has failed gives its part back within five minutes",
                    units::size(counted.saturating_sub(used) as f64)
                );
                let at = upload.made_at.0 + UPLOAD_SLOT_SECONDS.cast_signed() * 1_000_000;
                return Err(wait("quota_bytes").text(text).application(retry(at)));
            }

            let text = format!(
                "This file exceeds your upload quota: you have used {} of {}. You can delete files on your account page",
                units::size(used as f64),
                units::size(limits.bytes_max as f64)
            );
            let usage = Element::new("quota", ns::EIDER_UPLOAD)
                .with_attr("used", used.to_string())
                .with_attr("max", limits.bytes_max.to_string());
            Err(wait("quota_bytes").text(text).application(usage))
        }
        Err(eider_storage::Error::Full(eider_storage::HOST_UPLOADS)) => {
            let text = format!("This file exceeds the upload quota of {}", host.name);
            Err(wait("upload_quota_bytes").text(text))
        }
        Err(eider_storage::Error::Full(_)) => {
            let text = "This file exceeds your upload quota, and none of your older files can be deleted to make room";
            Err(wait("quota_bytes").text(text))
        }
        Err(error) => Err(storage_error(&error)),
    }
}

/// Reserves a slot. If a quota is too small for it, the slots of interrupted uploads make room.
async fn reserve_or_reclaim(
    storage: &dyn Storage,
    upload: &Upload,
    limits: UploadLimits,
) -> Result<Reserved, eider_storage::Error> {
    // The account's quota is checked first, and then that of its host.
    for _ in 0..2 {
        let reserved = storage.upload_reserve(upload, limits).await;
        let of_host = match &reserved {
            Err(eider_storage::Error::Full(what)) => *what == eider_storage::HOST_UPLOADS,
            Ok(Reserved::OverQuota(_)) => false,
            _ => return reserved,
        };
        if storage.upload_end_interrupted(upload, of_host).await? == 0 {
            return reserved;
        }
    }
    storage.upload_reserve(upload, limits).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_expires_by_its_purpose_or_at_the_requested_time() {
        const DAY: i64 = 86_400_000_000;
        let mut config = Config::default();
        let ends = |config: &Config, purpose| end(config, purpose, Timestamp(DAY)).0;
        assert_eq!(ends(&config, Purpose::Message), i64::MAX);
        config.uploads.message_days = 7;
        config.uploads.ephemeral_days = 2;
        assert_eq!(ends(&config, Purpose::Message), 8 * DAY);
        assert_eq!(ends(&config, Purpose::Ephemeral(2 * DAY)), 2 * DAY);
        assert_eq!(ends(&config, Purpose::Ephemeral(9 * DAY)), 3 * DAY);
    }

    #[test]
    fn names_are_made_safe_to_save() {
        assert_eq!(file_name("très cool.jpg"), "très cool.jpg");
        assert_eq!(file_name("../a/b\\c.txt"), ".._a_b_c.txt");
        let long = "ä".repeat(200);
        assert_eq!(file_name(&format!("{long}.jpg")), "ä".repeat(125) + ".jpg");
        assert_eq!(
            file_name(&format!("a.{long}")),
            format!("a.{}", "ä".repeat(126))
        );
    }
}
