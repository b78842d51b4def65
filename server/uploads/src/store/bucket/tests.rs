//! Tests signed URLs, and uses a local mock to test S3-compatible stores that differ from AWS.

use axum::Router;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use eider_aws::s3::config::Credentials;
use eider_config::Secret;
use tokio::net::TcpListener;

use super::*;
use crate::store::new_id;

#[tokio::test]
async fn an_upload_url_signs_only_length_and_host() {
    let key = Some(Secret::new("key"));
    let settings = eider_config::Bucket {
        endpoint: Some("https://s3.example.org".to_owned()),
        prefix: "eider/".to_owned(),
        access_key: key.clone(),
        secret_key: key,
        ..eider_config::Bucket::default()
    };
    let (bucket, id) = (Bucket::new("files", &settings), new_id());
    let address = bucket.upload_url(&id, 3).await.unwrap();
    let prefix = format!("https://s3.example.org/files/eider/arrivals/{id}?");
    assert!(address.starts_with(&prefix), "{address}");
    for part in ["SignedHeaders=content-length%3Bhost&", "Expires=300&"] {
        assert!(address.contains(part), "{address}");
    }
    assert!(!address.contains("checksum"), "{address}");
}

fn bucket_at(endpoint: &str, addressing: Option<Addressing>, expiry: Option<SystemTime>) -> Bucket {
    let settings = eider_config::Bucket {
        endpoint: Some(endpoint.to_owned()),
        addressing,
        ..eider_config::Bucket::default()
    };
    Bucket::with_credentials(
        "files",
        &settings,
        Credentials::new("a", "b", None, expiry, "test"),
    )
}

/// A bucket at a store that answers each request as `answer` says, given its method, URL, headers and body.
async fn mocked<F>(answer: F) -> Bucket
where
    F: Fn(Method, String, HeaderMap, String) -> (StatusCode, String)
        + Clone
        + Send
        + Sync
        + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let router = Router::new().fallback(
        move |method: Method, url: Uri, headers: HeaderMap, body: String| {
            std::future::ready(answer(method, url.to_string(), headers, body))
        },
    );
    tokio::spawn(async move { axum::serve(listener, router).await });
    bucket_at(&endpoint, None, None)
}

#[tokio::test]
async fn the_name_can_be_part_of_the_host() {
    let bucket = bucket_at(
        "https://s3.example.org",
        Some(Addressing::VirtualHosted),
        None,
    );
    let address = bucket.upload_url(&new_id(), 3).await.unwrap();
    assert!(
        address.starts_with("https://files.s3.example.org/arrivals/"),
        "{address}"
    );
}

#[tokio::test]
async fn a_url_does_not_outlive_its_credentials() {
    let left = Duration::from_secs(100);
    let bucket = bucket_at("https://s3.example.org", None, Some(clock::now() + left));
    let (address, lifetime) = bucket.download_url(&new_id(), "a", "b", "c").await.unwrap();
    assert!(lifetime <= left, "{lifetime:?}");
    assert!(
        address.contains(&format!("Expires={}&", lifetime.as_secs())),
        "{address}"
    );
}

#[tokio::test]
async fn a_file_is_relayed_if_the_store_cannot_copy() {
    let (stored, mut seen) = tokio::sync::mpsc::channel(1);
    let bucket = mocked(move |method, url, headers, body| {
        if headers.contains_key("x-amz-copy-source") {
            return (StatusCode::NOT_IMPLEMENTED, String::new());
        }
        if method == Method::GET {
            return (StatusCode::OK, "hello".to_owned());
        }
        stored.try_send((url, body)).unwrap();
        (StatusCode::OK, String::new())
    });
    let (bucket, id) = (bucket.await, new_id());
    bucket.promote(&id, 5).await.unwrap();
    let (url, body) = seen.try_recv().unwrap();
    assert!(url.contains(&bucket.key(&id)), "{url}");
    assert_eq!(body, "hello");
    assert!(bucket.promote(&id, 4).await.is_err());
}

#[tokio::test]
async fn a_listing_ends_when_it_is_not_truncated() {
    let last =
        "<IsTruncated>false</IsTruncated><NextContinuationToken>more</NextContinuationToken>";
    for (page, is_complete) in [(last, true), ("<IsTruncated>true</IsTruncated>", false)] {
        let bucket = mocked(move |_, url, _, _| {
            if url.contains("continuation-token") {
                (StatusCode::BAD_REQUEST, String::new())
            } else {
                (
                    StatusCode::OK,
                    format!("<ListBucketResult>{page}</ListBucketResult>"),
                )
            }
        });
        assert_eq!(bucket.await.list("00").await.is_ok(), is_complete, "{page}");
    }
}

#[tokio::test]
async fn versions_are_kept_unless_a_rule_expires_them() {
    let rule = "<Rule><Status>Enabled</Status><NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays>\
                </NoncurrentVersionExpiration></Rule>";
    for (status, rules, keeps) in [
        ("Enabled", "", true),
        ("Enabled", rule, false),
        ("Suspended", "", false),
    ] {
        let bucket = mocked(move |_, url, _, _| {
            let body = if url.contains("versioning") {
                format!(
                    "<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>"
                )
            } else {
                format!("<LifecycleConfiguration>{rules}</LifecycleConfiguration>")
            };
            (StatusCode::OK, body)
        });
        assert_eq!(
            bucket.await.keeps_deleted_files().await.unwrap(),
            keeps,
            "{status} {rules}"
        );
    }
}
