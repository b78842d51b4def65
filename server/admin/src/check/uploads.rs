//! Checks uploads (XEP-0363) by uploading and downloading a small file as a web client would, with a directory or a bucket.

use std::fmt::Display;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use axum::http::{HeaderName, Method, StatusCode, Uri, header};
use eider_base::dns::Dns;
use eider_config::{Config, UploadPlace};
use eider_uploads::store::{Bucket, is_id};

use super::browser::{Answer, Browser};
use super::finding::{Finding, Kind, Severity, Symptom};
use crate::operations::uploads::{CONTENT, Slot};
use crate::protocol::Failure;

const NOT_SERVED: Kind = Kind {
    id: "files-not-served",
    severity: Severity::Error,
    symptom: Symptom::Web,
    what: "the server cannot use the upload storage: {reason}",
    effect: "users can neither upload nor download files",
    remedy: "check the storage with `{command}`",
};

const NO_BUCKET: Kind = Kind {
    id: "bucket-missing",
    severity: Severity::Error,
    symptom: Symptom::Web,
    what: "the bucket {bucket} does not exist: {reason}",
    effect: "users can neither upload nor download files",
    remedy: "run `aws s3api create-bucket --bucket {bucket}`, or correct uploads.bucket.name and restart the server",
};

const WRONG_KEY: Kind = Kind {
    id: "bucket-key-refused",
    severity: Severity::Error,
    symptom: Symptom::Web,
    what: "the bucket {bucket} rejects the access key: {reason}",
    effect: "users can neither upload nor download files",
    remedy: "correct uploads.bucket.access_key and secret_key and run `eider reload`, or grant the key s3:ListBucket on \
             `{bucket}` and s3:GetObject, s3:PutObject and s3:DeleteObject on `{bucket}/*`",
};

const WRONG_REGION: Kind = Kind {
    id: "bucket-region-wrong",
    severity: Severity::Error,
    symptom: Symptom::Web,
    what: "the bucket {bucket} is not in the configured region: {reason}",
    effect: "users can neither upload nor download files",
    remedy: "correct uploads.bucket.region and restart the server; Garage's is its `s3_region`, usually `garage`",
};

const REFUSED: Kind = Kind {
    id: "file-refused",
    severity: Severity::Error,
    symptom: Symptom::Web,
    what: "a test file cannot be {done} {address}: {reason}",
    effect: "users of {host} cannot upload or download files",
    remedy: "run `curl -v {address}`; if it cannot connect, open the port in the firewall, and otherwise read the logs of the \
             server and of any reverse proxy",
};

const NO_CORS: Kind = Kind {
    id: "bucket-without-pages",
    severity: Severity::Error,
    symptom: Symptom::Web,
    what: "browsers cannot {done} files, because the bucket {bucket} has no CORS rule that allows any origin",
    effect: "users of web clients cannot send or view files",
    remedy: "run `aws s3api put-bucket-cors --bucket {bucket} --cors-configuration '{rules}'`",
};

const VERSIONED: Kind = Kind {
    id: "bucket-keeps-versions",
    severity: Severity::Warning,
    symptom: Symptom::Web,
    what: "the bucket {bucket} has versioning enabled, and no lifecycle rule that expires old versions is visible",
    effect: "deleted files, including those of removed accounts, stay in the bucket indefinitely",
    remedy: "add a lifecycle rule with NoncurrentVersionExpiration to {bucket}, or suspend versioning",
};

const REPLACED: Kind = Kind {
    id: "upload-directory-replaced",
    severity: Severity::Warning,
    symptom: Symptom::Web,
    what: "uploads are stored elsewhere, but {replaced} still has files",
    effect: "expiry and erasures do not reach these files",
    remedy: "check that an earlier upload can be downloaded, and then delete the directory",
};

/// The CORS rules that a bucket needs. They allow any origin, because a redirected browser sends `Origin: null`.
pub(super) const RULES: &str = concat!(
    r#"{"CORSRules": [{"AllowedOrigins": ["*"], "#,
    r#""AllowedMethods": ["GET", "PUT"], "AllowedHeaders": ["*"]}]}"#
);

pub const KINDS: &[&Kind] = &[
    &NOT_SERVED,
    &NO_BUCKET,
    &WRONG_KEY,
    &WRONG_REGION,
    &REFUSED,
    &NO_CORS,
    &VERSIONED,
    &REPLACED,
];

/// S3 error codes for a wrong key or missing permissions.
const KEY_ERRORS: [&str; 3] = ["SignatureDoesNotMatch", "AccessDenied", "Forbidden"];
/// S3 error codes for a request that was signed for another region, or sent to one.
const REGION_ERRORS: [&str; 2] = ["AuthorizationHeaderMalformed", "PermanentRedirect"];
/// Stores use different codes for an unknown access key, but all their messages contain this text.
const NO_SUCH_KEY: &str = "access key id";
/// Part of the server's refusal of an upload that would take the space for messages.
const NO_SPACE: &str = "not have enough storage space";
/// Part of the server's refusal of a store that belongs to another installation.
const OTHER_OWNER: &str = "has the files of another database";

/// Warns of a bucket that keeps deleted files. Other checks report a bucket that does not answer.
pub async fn check_versioning(config: &Config) -> Option<Finding> {
    let UploadPlace::Bucket(name, settings) = config.upload_place()? else {
        return None;
    };
    let keeps = Bucket::new(name, settings)
        .keeps_deleted_files()
        .await
        .ok()?;
    keeps.then(|| VERSIONED.finding(&[("bucket", &name)]))
}

/// Warns of the files that a move to another store has left behind. Only the operator knows whether all of them were copied.
pub(super) fn check_replaced(config: &Config) -> Option<Finding> {
    let directory = match config.upload_place()? {
        UploadPlace::Bucket(..) => config.upload_directory(),
        UploadPlace::Folder(current) => {
            // The default directory may be the current one under another name, or contain it.
            let default = config.default_upload_directory();
            let inode = |path: &Path| path.metadata().ok().map(|meta| (meta.dev(), meta.ino()));
            let current = current.canonicalize().ok()?;
            if current
                .ancestors()
                .any(|path| inode(path) == inode(&default))
            {
                return None;
            }
            default
        }
    };

    let entries = |path: &Path| std::fs::read_dir(path).into_iter().flatten().flatten();
    let mut files = entries(&directory).flat_map(|folder| entries(&folder.path()));
    let has_files = files.any(|file| file.file_name().to_str().is_some_and(is_id));
    has_files.then(|| REPLACED.finding(&[("replaced", &directory.display())]))
}

/// Reports that the server refused an upload slot.
pub fn not_served(config: &Config, failure: &Failure) -> Finding {
    let reason = &failure.what;
    if reason.contains(OTHER_OWNER) {
        return Finding {
            remedy:
                "restore the database's backup, or correct the `[storage]` or `[uploads]` options"
                    .to_owned(),
            ..NOT_SERVED.finding(&[("reason", reason)])
        };
    }
    let command = match config.upload_place() {
        Some(UploadPlace::Bucket(bucket, settings)) => {
            let values: [(&str, &dyn Display); 2] = [("bucket", &bucket), ("reason", reason)];
            if reason.contains("NoSuchBucket") {
                return NO_BUCKET.finding(&values);
            }
            if REGION_ERRORS.iter().any(|code| reason.contains(code)) {
                return WRONG_REGION.finding(&values);
            }
            let is_unknown = reason.to_lowercase().contains(NO_SUCH_KEY);
            if is_unknown || KEY_ERRORS.iter().any(|code| reason.contains(code)) {
                return WRONG_KEY.finding(&values);
            }
            let endpoint = settings.endpoint.as_deref();
            format!("curl -v {}", endpoint.unwrap_or("https://s3.amazonaws.com"))
        }
        Some(UploadPlace::Folder(path)) if reason.contains(NO_SPACE) => {
            return Finding {
                effect: "users cannot upload files".to_owned(),
                remedy: format!("free space on the disk of {}", path.display()),
                ..NOT_SERVED.finding(&[("reason", reason)])
            };
        }
        Some(UploadPlace::Folder(path)) => format!("ls -ld {}", path.display()),
        None => "eider status".to_owned(),
    };
    NOT_SERVED.finding(&[("reason", reason), ("command", &command)])
}

/// Uploads a small file and downloads it again. `slot` is an upload slot: the PUT and GET URLs that the server has issued for the
/// file. `now` is Unix time. The DNS checks report failed lookups.
pub async fn check(
    dns: &Dns,
    config: &Config,
    host: &str,
    slot: &Slot,
    now: i64,
) -> Option<Finding> {
    let server = slot.get.parse::<Uri>().ok()?;
    let addresses = dns.addresses(server.host()?).await;
    if addresses.unwrap_or_default().is_empty() {
        return None;
    }
    let bucket = match config.upload_place() {
        Some(UploadPlace::Bucket(name, _)) => Some(name),
        _ => None,
    };
    let allowed = config.web.allowed_origins.first();
    let own = || format!("https://{}", config.web_authority(host));
    let exchange = Exchange {
        host,
        bucket,
        page: Browser {
            dns,
            origin: allowed.cloned().unwrap_or_else(own),
            now,
        },
        // After a cross-origin redirect, browsers send `Origin: null`.
        redirected: Browser {
            dns,
            origin: "null".to_owned(),
            now,
        },
    };
    exchange.run(slot).await.err()
}

/// One test upload and download. `page` sends the web client's origin, and `redirected` follows a redirect to the bucket.
struct Exchange<'a> {
    host: &'a str,
    bucket: Option<&'a str>,
    page: Browser<'a>,
    redirected: Browser<'a>,
}

impl Exchange<'_> {
    async fn run(&self, slot: &Slot) -> Result<(), Finding> {
        // A browser sends a CORS preflight request first.
        let preflight_headers = [
            (header::ACCESS_CONTROL_REQUEST_METHOD, "PUT"),
            (header::ACCESS_CONTROL_REQUEST_HEADERS, "content-type"),
        ];
        let kind = [(header::CONTENT_TYPE, "text/plain")];
        let (page, bucket) = (&self.page, self.bucket);
        self.send(
            page,
            bucket,
            Method::OPTIONS,
            &slot.put,
            &preflight_headers,
            "",
        )
        .await?;
        self.send(page, bucket, Method::PUT, &slot.put, &kind, CONTENT)
            .await?;
        let mut address = slot.get.clone();
        let mut response = self
            .send(page, None, Method::GET, &address, &[], "")
            .await?;
        if let Some(location) = response.headers.get(header::LOCATION) {
            address = location.to_str().unwrap_or_default().to_owned();
            let redirected = &self.redirected;
            response = self
                .send(redirected, bucket, Method::GET, &address, &[], "")
                .await?;
        }
        if response.body == CONTENT {
            Ok(())
        } else {
            Err(self.refused(
                &Method::GET,
                &address,
                "the downloaded content differs from the upload",
            ))
        }
    }

    /// Sends a request. If it goes to a bucket, `bucket` has its name, and the response must have a CORS header that lets the
    /// page read it. Other checks cover the server's own headers.
    async fn send(
        &self,
        page: &Browser<'_>,
        bucket: Option<&str>,
        method: Method,
        address: &str,
        headers: &[(HeaderName, &str)],
        body: &str,
    ) -> Result<Answer, Finding> {
        let answer = page.send(&method, address, headers, body).await;
        let answer = answer.map_err(|reason| self.refused(&method, address, &reason))?;
        let is_preflight = method == Method::OPTIONS;
        if !is_preflight && is_refusal(answer.status) {
            let reason = format!("{}: {}", answer.status, error_message(&answer.body));
            return Err(self.refused(&method, address, &reason));
        }
        let allowed = answer.headers.get(header::ACCESS_CONTROL_ALLOW_ORIGIN);
        let allowed = allowed.and_then(|origin| origin.to_str().ok());
        match bucket {
            Some(bucket) if !allowed.is_some_and(|one| one == "*" || one == page.origin) => {
                let done = match method {
                    Method::GET => "download",
                    _ => "upload",
                };
                Err(NO_CORS.finding(&[("bucket", &bucket), ("done", &done), ("rules", &RULES)]))
            }
            _ => Ok(answer),
        }
    }

    fn refused(&self, method: &Method, address: &str, reason: &str) -> Finding {
        let done = match *method {
            Method::GET => "downloaded from",
            _ => "uploaded to",
        };
        // The URL's path is left out, because it may contain a signature.
        let uri = address.parse::<Uri>().unwrap_or_default();
        let place = uri.authority().map(ToString::to_string).unwrap_or_default();
        REFUSED.finding(&[
            ("done", &done),
            ("address", &format!("https://{place}")),
            ("host", &self.host),
            ("reason", &reason),
        ])
    }
}

fn is_refusal(status: StatusCode) -> bool {
    status.is_client_error() || status.is_server_error()
}

/// The reason for a refusal: the message or code of an S3 error, or else the body's first line.
fn error_message(body: &str) -> &str {
    let inside = |name: &str| {
        let (_, behind) = body.split_once(&format!("<{name}>"))?;
        Some(behind.split_once('<')?.0)
    };
    let line = body.lines().next().unwrap_or_default();
    inside("Message").or_else(|| inside("Code")).unwrap_or(line)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::FailureKind;

    #[test]
    fn files_that_a_move_has_left_are_reported() {
        let name = format!("eider-replaced-uploads-{}", std::process::id());
        let mut config = Config {
            data_directory: std::env::temp_dir().join(name),
            ..Config::default()
        };
        let folder = config.data_directory.join("uploads/00");
        let id = (1..200).map(|n| "0".repeat(n)).find(|id| is_id(id));
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(folder.join(id.unwrap()), "photo").unwrap();
        assert!(check_replaced(&config).is_none());

        let link = config.data_directory.join("link");
        std::os::unix::fs::symlink("uploads", &link).unwrap();
        let shared = config.data_directory.join("shared");
        std::fs::create_dir(&shared).unwrap();
        for (directory, is_reported) in [(link, false), (folder, false), (shared, true)] {
            config.uploads.directory = Some(directory);
            assert_eq!(check_replaced(&config).is_some(), is_reported);
        }

        config.uploads.directory = None;
        config.uploads.bucket.name = Some("files".to_owned());
        assert!(check_replaced(&config).is_some());
        std::fs::remove_dir_all(&config.data_directory).unwrap();
        assert!(check_replaced(&config).is_none());
    }

    #[test]
    fn a_wrong_region_is_named() {
        let mut config = Config::default();
        config.uploads.bucket.name = Some("files".to_owned());
        let reason = "AuthorizationHeaderMalformed: unexpected scope";
        let found = not_served(&config, &Failure::new(FailureKind::Failed, reason));
        assert!(found.remedy.contains("uploads.bucket.region"), "{found:?}");
    }
}
