//! Tests with a real client that tries several mechanisms in turn.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::client::{PASSWORD, Server};

fn plain(password: &str) -> String {
    format!("\0juliet\0{password}")
}

#[tokio::test]
async fn a_walk_with_one_password_counts_once_and_is_finished() {
    let server = Server::start(|config| config.login.attempts_per_account = 2).await;
    for _ in 0..3 {
        let mut client = server.connect_tls().await;
        let came = client.scram("juliet", "old", None).await;
        assert!(came.contains("<not-authorized/>"), "{came}");
        let came = client.auth("PLAIN", &plain("old")).await;
        assert!(came.contains("<not-authorized/>"), "{came}");
    }
    let mut client = server.connect_tls().await;
    let came = client.scram("juliet", PASSWORD, None).await;
    assert!(came.starts_with("<success"), "{came}");
}

#[tokio::test]
async fn every_password_of_a_walk_counts() {
    let server = Server::start(|config| config.login.attempts_per_account = 2).await;
    let mut client = server.connect_tls().await;
    let came = client.scram("juliet", "one", None).await;
    assert!(came.contains("<not-authorized/>"), "{came}");
    let came = client.auth("PLAIN", &plain("two")).await;
    assert!(came.contains("<not-authorized/>"), "{came}");
    for password in ["three", PASSWORD] {
        let came = server
            .connect_tls()
            .await
            .auth("PLAIN", &plain(password))
            .await;
        assert!(came.contains("<temporary-auth-failure/>"), "{came}");
    }
}

/// Comparing proofs with a password costs milliseconds of CPU, as often as somebody asks for it.
#[tokio::test]
async fn who_does_not_wait_for_an_answer_has_no_proof_taken_back() {
    let server = Server::start(|config| config.login.attempts_per_account = 2).await;
    for _ in 0..2 {
        let came = server
            .connect_tls()
            .await
            .auth("PLAIN", &plain("old"))
            .await;
        assert!(came.contains("<not-authorized/>"), "{came}");
    }
    let mut client = server.connect_tls().await;
    let came = client.scram("juliet", "old", None).await;
    assert!(came.contains("<not-authorized/>"), "{came}");
    let message = STANDARD.encode(plain("old"));
    let auth = "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>";
    client.send(&format!("{auth}{message}</auth>")).await;
    tokio::time::sleep(Duration::from_millis(300)).await;
    drop(client);
    let mut client = server.connect_tls().await;
    let came = client.auth("PLAIN", &plain(PASSWORD)).await;
    assert!(came.contains("<temporary-auth-failure/>"), "{came}");
}

#[tokio::test]
async fn one_password_for_two_accounts_counts_twice() {
    let server = Server::start(|config| config.login.attempts_per_address = 2).await;
    let mut client = server.connect_tls().await;
    let came = client.scram("romeo", "guess", None).await;
    assert!(came.contains("<not-authorized/>"), "{came}");
    let came = client.auth("PLAIN", &plain("guess")).await;
    assert!(came.contains("<not-authorized/>"), "{came}");
    let mut client = server.connect_tls().await;
    let came = client.auth("PLAIN", "\0mercutio\0guess").await;
    assert!(came.contains("<temporary-auth-failure/>"), "{came}");
}

#[tokio::test]
async fn a_binding_that_is_not_known_is_no_try() {
    let server = Server::start(|_| {}).await;
    let mut client = server.connect_tls().await;
    for _ in 0..5 {
        let first = "p=tls-unique,,n=juliet,r=abc";
        let came = client.auth("SCRAM-SHA-256-PLUS", first).await;
        assert!(came.contains("unsupported-channel-binding"), "{came}");
    }
    let came = client.scram("juliet", PASSWORD, None).await;
    assert!(came.starts_with("<success"), "{came}");
}
