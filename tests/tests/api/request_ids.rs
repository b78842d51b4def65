//! The id of a request in its response and the logs, and the metrics of the API.

use std::collections::BTreeSet;

use anyhow::Result;
use serde_json::{Value, json};

use super::start;
use crate::commands::{refused, run};
use crate::waiting::until;

#[tokio::test]
async fn every_response_has_an_id_that_the_logs_repeat() -> Result<()> {
    let (server, token) = start("", &[]).await?;
    let new = json!({ "account": "anna@localhost", "password": "long-enough-password" });
    let other_site = [("origin", "https://elsewhere.example")];
    let added = server.api(&token, "user-add", new.clone()).await?;
    let again = server.api(&token, "user-add", new).await?;
    let stranger = server.api("wrong", "reload", json!({})).await?;
    let empty = server.api(&token, "user-add", json!({})).await?;
    let read = server.api(&token, "status", Value::Null).await?;
    let made_up = server.api(&token, "made-up", Value::Null).await?;
    let foreign = server.http("GET", "/api/v1/status", &other_site, "");
    // Each response, with its labels, and whether the audit log records the request.
    let responses = [
        (added, "user-add", "done", true),
        (again, "user-add", "conflict", true),
        (stranger, "reload", "unauthenticated", true),
        (empty, "user-add", "invalid", false),
        (read, "status", "done", false),
        (made_up, "other", "not-found", false),
        (foreign.await?, "status", "forbidden", false),
    ];

    let (metrics, mut ids) = (server.metrics().await?, BTreeSet::new());
    for (response, operation, result, is_audited) in &responses {
        let id = response.header("x-request-id");
        assert!(!id.is_empty() && ids.insert(id), "{response:?}");
        let count =
            format!("eider_api_calls_total{{operation=\"{operation}\",result=\"{result}\"}} 1\n");
        assert!(metrics.contains(&count), "{count}");
        until("the log has the request", async || {
            let log = server.log_of_run();
            Ok(log
                .lines()
                .any(|line| line.contains(id) && line.contains(result)))
        })
        .await?;

        let entries = server.json_rows(&["audit", "--request-id", id])?;
        assert_eq!(entries.len(), usize::from(*is_audited), "{entries:?}");
        assert!(entries.iter().all(|entry| entry["request_id"] == id));
    }
    assert!(!metrics.contains("made-up"));
    let version = run(&server, "--version", "").await?;
    let version = version.split_whitespace().nth(1).unwrap_or_default();
    assert!(metrics.contains(&format!("eider_build_info{{version=\"{version}\"}} 1\n")));

    let id = responses[0].0.header("x-request-id");
    assert!(run(&server, "audit", "").await?.contains(id));
    let cookie = server.console_cookie("--scope all").await?;
    let headers = [("cookie", cookie.as_str())];
    let page = server.http("GET", "/console/audit", &headers, "");
    assert!(page.await?.body.contains(id));
    assert!(server.json_rows(&["audit", "--limit=1"])?[0]["request_id"].is_null());
    refused(&server, "audit --request-id 17", "not a request id").await
}
