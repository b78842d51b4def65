//! Tests how failed logins are counted when a client tries several SASL mechanisms in turn.
//!
//! The only account is `juliet`. A wrong password that is repeated for one account counts once, even on a new connection. SCRAM
//! does not reveal the password, so each SCRAM failure counts at first. It is retracted if PLAIN, on the same connection, then
//! reveals that it had the same wrong password. Once a limit is reached, even the right password gets `temporary-auth-failure`.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::client::{PASSWORD, Server};

fn plain(password: &str) -> String {
    format!("\0juliet\0{password}")
}

#[tokio::test]
async fn one_wrong_password_counts_once_across_mechanisms() {
    let server = Server::start(|config| config.login.attempts_per_account = 2).await;
    for _ in 0..3 {
        let mut client = server.connect_tls().await;
        let reply = client.scram("juliet", "old", None).await;
        assert!(reply.contains("<not-authorized/>"), "{reply}");
        let reply = client.auth("PLAIN", &plain("old")).await;
        assert!(reply.contains("<not-authorized/>"), "{reply}");
    }
    let mut client = server.connect_tls().await;
    let reply = client.scram("juliet", PASSWORD, None).await;
    assert!(reply.starts_with("<success"), "{reply}");
}

#[tokio::test]
async fn different_wrong_passwords_count_separately() {
    let server = Server::start(|config| config.login.attempts_per_account = 2).await;
    let mut client = server.connect_tls().await;
    let reply = client.scram("juliet", "one", None).await;
    assert!(reply.contains("<not-authorized/>"), "{reply}");
    let reply = client.auth("PLAIN", &plain("two")).await;
    assert!(reply.contains("<not-authorized/>"), "{reply}");
    for password in ["three", PASSWORD] {
        let reply = server
            .connect_tls()
            .await
            .auth("PLAIN", &plain(password))
            .await;
        assert!(reply.contains("<temporary-auth-failure/>"), "{reply}");
    }
}

/// To retract a SCRAM failure, the server must test its proof against the password from PLAIN. That costs milliseconds of CPU, so
/// it is skipped for a client that disconnects without waiting for the answer.
#[tokio::test]
async fn a_scram_failure_still_counts_if_the_client_disconnects_early() {
    let server = Server::start(|config| config.login.attempts_per_account = 2).await;
    // These count as one failure. The first repetition of a wrong password is answered at once, but the next will be delayed by
    // one second.
    for _ in 0..2 {
        let reply = server
            .connect_tls()
            .await
            .auth("PLAIN", &plain("old"))
            .await;
        assert!(reply.contains("<not-authorized/>"), "{reply}");
    }
    // This is the second failure, which reaches the limit unless it is retracted.
    let mut client = server.connect_tls().await;
    let reply = client.scram("juliet", "old", None).await;
    assert!(reply.contains("<not-authorized/>"), "{reply}");
    let message = STANDARD.encode(plain("old"));
    let auth = "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>";
    client.send(&format!("{auth}{message}</auth>")).await;
    // Disconnect during that delay, which comes before the proof is tested.
    tokio::time::sleep(Duration::from_millis(300)).await;
    drop(client);
    let mut client = server.connect_tls().await;
    let reply = client.auth("PLAIN", &plain(PASSWORD)).await;
    assert!(reply.contains("<temporary-auth-failure/>"), "{reply}");
}

#[tokio::test]
async fn one_password_for_two_accounts_counts_twice() {
    let server = Server::start(|config| config.login.attempts_per_address = 2).await;
    let mut client = server.connect_tls().await;
    let reply = client.scram("romeo", "guess", None).await;
    assert!(reply.contains("<not-authorized/>"), "{reply}");
    let reply = client.auth("PLAIN", &plain("guess")).await;
    assert!(reply.contains("<not-authorized/>"), "{reply}");
    let mut client = server.connect_tls().await;
    let reply = client.auth("PLAIN", "\0mercutio\0guess").await;
    assert!(reply.contains("<temporary-auth-failure/>"), "{reply}");
}

#[tokio::test]
async fn an_unsupported_channel_binding_is_not_a_failed_attempt() {
    let server = Server::start(|_| {}).await;
    let mut client = server.connect_tls().await;
    for _ in 0..5 {
        let first = "p=tls-unique,,n=juliet,r=abc";
        let reply = client.auth("SCRAM-SHA-256-PLUS", first).await;
        assert!(reply.contains("unsupported-channel-binding"), "{reply}");
    }
    let reply = client.scram("juliet", PASSWORD, None).await;
    assert!(reply.starts_with("<success"), "{reply}");
}
