//! Requests with an `Idempotency-Key`.

use anyhow::{Context as _, Result};
use eider_tests::harness::{Answer, Cluster, Server};
use serde_json::{Value, json};

use super::{sql, start};

/// Creates a token, which a second run would refuse as a duplicate.
async fn add_token(server: &Server, token: &str, key: &str, name: &str) -> Result<Answer> {
    let bearer = format!("Bearer {token}");
    let headers = [
        ("authorization", bearer.as_str()),
        ("content-type", "application/json"),
        ("idempotency-key", key),
    ];
    let body = json!({ "name": name, "scopes": ["server:read"] }).to_string();
    server
        .http("POST", "/api/v1/token-add", &headers, &body)
        .await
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
    assert_eq!(
        add_token(&server, &token, "k", "different").await?.status,
        422
    );
    assert_eq!(add_token(&server, &token, "a b", "new").await?.status, 400);
    let other = server.token("other --scope all").await?;
    assert_eq!(
        add_token(&server, &other, "k", "new").await?.json()["kind"],
        "exists"
    );

    // The row as a crash leaves it, at once, after an hour, and after its expiry.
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
    // The silent member must still count as alive when the request arrives.
    let config = "cluster.failure_timeout_seconds = 6";
    let cluster = tokio::task::block_in_place(|| Cluster::start(3, config))?;
    let members = &cluster.members;
    let token = members[0].token("all --scope all").await?;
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

    let keeper = tokio::task::block_in_place(|| cluster.agreed())?;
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
