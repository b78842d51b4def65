//! Requests with an `Idempotency-Key`.
//!
//! Before a request runs, the server stores its key in the table `idempotency_key`, with the time in microseconds (`started_at`).
//! It adds the `response` afterwards. A repeated request gets that response, with the header `idempotent-replayed`. The tests
//! imitate a crash between the two steps by deleting the response.
//!
//! If a key has no response, the server cannot tell whether the request has taken effect. For two minutes it answers 409, because
//! the request may still be running, and after that 504, "outcome unknown". `message-send` is the exception. After five seconds
//! it runs again, searches the archive for its earlier message, and sends the message only if it is not there.

use anyhow::{Context as _, Result};
use eider_tests::harness::{Answer, Cluster, Server};
use serde_json::{Value, json};

use super::{sql, start};

/// Creates a token named `name`, authenticated by `token`. The name must be unique, so the request would fail if it ran twice.
async fn add_token(server: &Server, token: &str, key: &str, name: &str) -> Result<Answer> {
    let new = json!({ "name": name, "scopes": ["server:read"] });
    post(server, token, key, "token-add", &new).await
}

async fn post(
    server: &Server,
    token: &str,
    key: &str,
    name: &str,
    arguments: &Value,
) -> Result<Answer> {
    let bearer = format!("Bearer {token}");
    let headers = [
        ("authorization", bearer.as_str()),
        ("content-type", "application/json"),
        ("idempotency-key", key),
    ];
    let path = format!("/api/v1/{name}");
    server
        .http("POST", &path, &headers, &arguments.to_string())
        .await
}

/// Makes all keys look as if the server had crashed a minute ago, before it stored their responses.
const CRASHED: &str =
    "UPDATE idempotency_key SET response = NULL, started_at = started_at - 60000000";

/// The number of rows in all archives.
fn rows(server: &Server) -> Result<i64> {
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    Ok(database.query_row("SELECT count(*) FROM archive", [], |row| row.get(0))?)
}

#[tokio::test]
async fn a_message_is_stored_once_if_its_first_request_left_no_result() -> Result<()> {
    let config = "hosts = [{ name = 'localhost' }, { name = 'other.localhost', archive = 'never', archive_force = 'off' }]";
    let accounts = [
        "anna@localhost",
        "bert@localhost",
        "carl@other.localhost",
        "dora@other.localhost",
    ];
    let (server, token) = start(config, &accounts).await?;
    let room = "team@conference.localhost";
    let new = json!({ "room": room, "owner": "anna@localhost" });
    assert_eq!(server.api(&token, "room-create", new).await?.status, 200);
    // The sender (`None` is the host itself), the recipient, and the rows that one message adds. Between two accounts, each gets
    // one. `other.localhost` archives nothing, so its only row is the one that keeps the message for the offline recipient.
    let routes = [
        (Some("anna@localhost"), "bert@localhost", 2),
        (Some("anna@localhost"), "anna@localhost", 1),
        (Some("anna@localhost"), room, 1),
        (None, "bert@localhost", 1),
        (Some("carl@other.localhost"), "dora@other.localhost", 1),
        (None, "dora@other.localhost", 1),
    ];
    for (number, (from, to, new_rows)) in routes.into_iter().enumerate() {
        let key = format!("key-{number}");
        let message = json!({ "from": from, "to": to, "id": key, "body": "Shipped" });
        let before = rows(&server)?;
        // Each attempt really runs, and is not a replay, but only the first adds rows.
        for _ in 0..3 {
            let answer = post(&server, &token, &key, "message-send", &message).await?;
            assert_eq!(
                (answer.status, answer.header("idempotent-replayed")),
                (200, ""),
                "{message}: {answer:?}"
            );
            assert_eq!(rows(&server)? - before, new_rows, "{message}");
            sql(&server, CRASHED)?;
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_request_that_has_had_no_effect_runs_again() -> Result<()> {
    let (server, token) = start("", &["anna@localhost"]).await?;
    // The first attempt sends nothing, because the recipient does not exist yet. Once its response is deleted, that looks like a
    // crash before the commit. The second attempt finds no message in the archive, and sends it. With `no-store`, however, a
    // message that was sent would not be in the archive either, so the outcome is unknown (504).
    for (key, hint, status) in [("kept", "store", 200), ("fleeting", "no-store", 504)] {
        let xml = format!("<{hint} xmlns='urn:xmpp:hints'/>");
        let message = json!({ "from": "anna@localhost", "to": format!("{key}@localhost"), "body": "Hello", "xml": xml });
        assert_eq!(
            post(&server, &token, key, "message-send", &message)
                .await?
                .status,
            404
        );
        let new = json!({ "account": message["to"], "password": "a password for tests" });
        assert_eq!(server.api(&token, "user-add", new).await?.status, 200);
        sql(&server, CRASHED)?;
        let before = rows(&server)?;
        assert_eq!(
            post(&server, &token, key, "message-send", &message)
                .await?
                .status,
            status
        );
        assert_eq!(rows(&server)? > before, status == 200);
    }

    // A request that is refused before it runs, here for its length, leaves its key free for a different request.
    let long = json!({ "to": "x".repeat(20_000), "body": "Hello" });
    assert_eq!(
        post(&server, &token, "free", "message-send", &long)
            .await?
            .status,
        422
    );
    assert_eq!(add_token(&server, &token, "free", "new").await?.status, 200);
    Ok(())
}

#[tokio::test]
async fn a_key_is_bound_to_its_token_and_request_and_reveals_no_secret() -> Result<()> {
    let (server, token) = start("", &[]).await?;
    let first = add_token(&server, &token, "k", "new").await?;
    assert_eq!(
        (first.status, first.header("idempotent-replayed")),
        (200, "")
    );
    server.kill();
    // The response contains the new token, so it must be stored encrypted. It is still replayed after a restart.
    let secret = first.json()["result"]["token"]
        .as_str()
        .context("no token")?
        .to_owned();
    for file in ["eider.sqlite", "eider.sqlite-wal"] {
        let stored = std::fs::read(server.directory.join("data").join(file))?;
        assert!(
            !String::from_utf8_lossy(&stored).contains(&secret),
            "{file}"
        );
    }
    server.run()?;
    let again = add_token(&server, &token, "k", "new").await?;
    assert_eq!(
        (&again.body, again.header("idempotent-replayed")),
        (&first.body, "true")
    );
    // The key cannot be used for a different request, and no key may contain a space.
    assert_eq!(
        add_token(&server, &token, "k", "different").await?.status,
        422
    );
    assert_eq!(add_token(&server, &token, "a b", "new").await?.status, 400);
    // Another token has its own keys, so its request runs, and fails because the name is taken.
    let other = server.token("other --scope all").await?;
    assert_eq!(
        add_token(&server, &other, "k", "new").await?.json()["kind"],
        "exists"
    );

    // A key without a response counts as running at first (409), and has an unknown outcome after an hour (504). After 24 hours
    // it has expired, and can be used for a different request.
    sql(
        &server,
        "UPDATE idempotency_key SET response = NULL, started_at = unixepoch() * 1000000",
    )?;
    let running = add_token(&server, &token, "k", "new").await?;
    assert_eq!((running.status, running.header("retry-after")), (409, "1"));
    sql(
        &server,
        "UPDATE idempotency_key SET started_at = started_at - 3600000000",
    )?;
    assert_eq!(add_token(&server, &token, "k", "new").await?.status, 504);
    sql(
        &server,
        "UPDATE idempotency_key SET started_at = started_at - 24 * 3600000000",
    )?;
    assert_eq!(
        add_token(&server, &token, "k", "different").await?.status,
        200
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_share_keys_and_name_a_silent_member() -> Result<()> {
    // A member is frozen at the end of the test. It must still count as alive when the last request arrives.
    let config = "cluster.failure_timeout_seconds = 6";
    let cluster = tokio::task::block_in_place(|| Cluster::start(3, config))?;
    let members = &cluster.members;
    let token = members[0].token("all --scope all").await?;
    // Of three simultaneous requests with one key, exactly one runs. The others get its response, or are told to retry.
    let at_once = members
        .iter()
        .map(|member| add_token(member, &token, "k", "new"));
    let answers = futures_util::future::try_join_all(at_once).await?;
    let has_run =
        |answer: &&Answer| answer.status == 200 && answer.header("idempotent-replayed").is_empty();
    let ran: Vec<_> = answers.iter().filter(has_run).collect();
    assert_eq!(ran.len(), 1, "{answers:?}");
    for answer in &answers {
        assert!(
            answer.body == ran[0].body || answer.header("retry-after") == "1",
            "{answer:?}"
        );
    }
    for member in members {
        assert_eq!(
            add_token(member, &token, "k", "new").await?.body,
            ran[0].body
        );
    }

    // `session-list` asks all members, and names those that do not answer. `cluster-status` gives the id of the one to freeze.
    let keeper = tokio::task::block_in_place(|| cluster.await_keeper())?;
    let silent = &members[cluster.other_than(keeper)];
    let status = silent
        .api(&token, "cluster-status", Value::Null)
        .await?
        .json();
    silent.freeze(true)?;
    let list = members[keeper]
        .api(&token, "session-list", Value::Null)
        .await?
        .json();
    assert_eq!(
        list["silent_members"],
        json!([status["result"]["member"]]),
        "{list}"
    );
    Ok(())
}
