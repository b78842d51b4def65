//! Tests of CA responses that a real CA cannot produce on demand: rate limits, oversized responses and timeouts.

use std::path::PathBuf;

use eider_config::Acme;
use rustls::ServerConfig;
use rustls::pki_types::PrivatePkcs8KeyDer;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::super::account::Identity;
use super::*;

#[test]
fn retry_after_is_parsed_as_seconds_or_a_date() {
    let answer = |text: &str| {
        let answer = Response::builder().header(RETRY_AFTER, text);
        answer.body(Bytes::new()).unwrap()
    };
    assert_eq!(retry_after(&answer("120")), Some(120));
    assert!(retry_after(&answer("Fri, 31 Dec 2128 23:59:59 GMT")) > Some(86_400));
    assert_eq!(retry_after(&answer("Fri, 31 Dec 1999 23:59:59 GMT")), None);
    assert_eq!(retry_after(&answer("soon")), None);
}

/// A CA that sends this response to every request. If it is empty, requests hang.
async fn authority(name: &str, answer: String) -> (Acme, PathBuf) {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let file = std::env::temp_dir().join(format!("eider-acme-{name}-{}.pem", std::process::id()));
    std::fs::write(&file, made.cert.pem()).unwrap();
    let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let tls = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![made.cert.der().clone()], key.into())
        .unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let config = Acme {
        directory_url: format!("https://{}/directory", listener.local_addr().unwrap()),
        ca_file: Some(file.clone()),
        ..Acme::default()
    };
    tokio::spawn(async move {
        let acceptor = TlsAcceptor::from(Arc::new(tls));
        loop {
            let (socket, _) = listener.accept().await.unwrap();
            let mut socket = acceptor.accept(socket).await.unwrap();
            let _ = socket.read(&mut [0; 4_096]).await;
            if answer.is_empty() {
                std::future::pending::<()>().await;
            }
            // The write fails if the client disconnects at its size limit.
            drop(socket.write_all(answer.as_bytes()).await);
        }
    });
    (config, file)
}

async fn refusal(name: &str, answer: String) -> Refusal {
    let (config, file) = authority(name, answer).await;
    let http = Http::new(config.ca_file.as_deref()).unwrap();
    let refusal = Identity::new().register(&config, &http).await.unwrap_err();
    std::fs::remove_file(file).unwrap();
    refusal
}

#[tokio::test]
async fn a_rate_limit_error_has_its_retry_after() {
    let problem = r#"{"type":"urn:ietf:params:acme:error:rateLimited","detail":"too many"}"#;
    let head = "HTTP/1.1 429 Too Many Requests\r\nRetry-After: 7200\r\nConnection: close";
    let kind = "Content-Type: application/problem+json";
    let length = problem.len();
    let answer = format!("{head}\r\n{kind}\r\nContent-Length: {length}\r\n\r\n{problem}");
    let refusal = refusal("busy", answer).await;
    assert_eq!(refusal.retry_after, Some(7_200));
    assert!(refusal.what.contains("too many (rateLimited)"), "{refusal}");
}

#[tokio::test]
async fn an_oversized_response_is_rejected() {
    let body = "x".repeat(https::BODY_BYTES + 1);
    let length = body.len();
    let answer = format!("HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n{body}");
    let refusal = refusal("long", answer).await;
    assert!(
        refusal.what.contains("cannot read the response"),
        "{refusal}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_request_to_a_hanging_ca_times_out() {
    let refusal = refusal("hangs", String::new()).await;
    assert!(refusal.what.contains("did not respond within"), "{refusal}");
    assert_eq!(refusal.kind, None);
}

#[test]
fn a_single_refused_name_is_found_in_the_text() {
    let ordered = ["example.org", "chat.example.org"].map(str::to_owned);
    let rejected_names = |kind: &str| {
        let refusal = Refusal {
            kind: Some(kind.to_owned()),
            ..Refusal::other("Cannot issue for \"chat.example.org\": forbidden by policy")
        };
        let names = refusal.rejected_names(&ordered).into_iter();
        names.map(|(name, _)| name).collect::<Vec<_>>()
    };
    assert_eq!(rejected_names("rejectedIdentifier"), ["chat.example.org"]);
    assert!(rejected_names("serverInternal").is_empty());
}
