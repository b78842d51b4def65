//! API tokens, and the checks of the internal listener.

use std::sync::Arc;

use anyhow::{Result, ensure};
use axum::body::Body;
use axum::http::Request;
use eider_tests::harness::{Answer, Kind, Server, exchange};
use rustls::pki_types::ServerName;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::{HOSTS, TIMEOUT, audit_log, eider, expect, until};

#[tokio::test]
async fn a_token_has_its_scopes_and_hosts_until_it_expires_or_is_revoked() -> Result<()> {
    let server = Server::start(Kind::Eider, HOSTS)?;
    let token = server
        .token("app --scope accounts:read,traces:read --host one.example")
        .await?;
    let get = async |token: &str, name: &str| server.api(token, name, Value::Null).await;
    expect(&get(&token, "user-list?host=one.example").await?, 200, "[]")?;
    expect(
        &get(&token, "user-list?host=two.example").await?,
        403,
        "two.example",
    )?;
    expect(
        &get(&token, "room-list?host=one.example").await?,
        403,
        "rooms:read",
    )?;
    expect(
        &server.http("GET", "/api/v1/status", &[], "").await?,
        401,
        "Bearer",
    )?;
    for (words, error) in [
        ("app --scope all --host one.example", "already exists"),
        ("b --scope account:read", "is not a scope"),
    ] {
        let told = server.json_rows(&Vec::from_iter(
            ["token", "add"].into_iter().chain(words.split(' ')),
        ))?;
        ensure!(told[0].to_string().contains(error), "{told:?}");
    }
    for file in ["data/eider.sqlite", "data/eider.sqlite-wal", "log"] {
        let bytes = std::fs::read(server.directory.join(file))?;
        ensure!(
            !String::from_utf8_lossy(&bytes).contains(&token),
            "the token is in {file}"
        );
    }

    let short = server.token("short --scope all --valid-for 1s").await?;
    until(async || expect(&get(&short, "status").await?, 401, "expired")).await?;

    eider(&server, "user add anna@one.example").await?;
    let (path, bearer) = (
        "/api/v1/trace?account=anna@one.example&seconds=600",
        format!("Bearer {token}"),
    );
    let trace = server
        .http_stream("GET", path, &[("authorization", &bearer)], "")
        .await?;
    eider(&server, "token remove app").await?;
    expect(
        &get(&token, "user-list?host=one.example").await?,
        401,
        "revoked",
    )?;
    expect(&timeout(TIMEOUT, Answer::read(trace)).await??, 200, "alive")
}

#[tokio::test]
async fn nobody_grants_more_than_they_have() -> Result<()> {
    let server = Server::start(Kind::Eider, HOSTS)?;
    let token = server
        .token("app --scope all --host one.example --valid-for 2h")
        .await?;
    let one = ["one.example"];
    for (mut arguments, refusal) in [
        (json!({ "scopes": ["all"] }), "all hosts"),
        (
            json!({ "scopes": ["all"], "hosts": ["one.example", "two.example"] }),
            "two.example",
        ),
        (
            json!({ "scopes": ["archive:read"], "hosts": one }),
            "archive:read",
        ),
    ] {
        expect(
            &server
                .api(&token, "console-link", arguments.clone())
                .await?,
            403,
            refusal,
        )?;
        arguments["name"] = json!("child");
        expect(
            &server.api(&token, "token-add", arguments).await?,
            403,
            refusal,
        )?;
    }
    let longer =
        json!({ "name": "child", "scopes": ["all"], "hosts": one, "valid_seconds": 86_400 });
    expect(
        &server.api(&token, "token-add", longer).await?,
        403,
        "outlive",
    )?;
    let child = json!({ "name": "child", "scopes": ["rooms:read"], "hosts": one });
    expect(
        &server.api(&token, "token-add", child).await?,
        200,
        "eider_",
    )?;
    let tokens = server.json_rows(&["token", "list"])?;
    ensure!(
        tokens[1]["expires"] == tokens[0]["expires"] && tokens[1]["created_by"] == "token app",
        "{tokens:?}"
    );

    server.token("root --scope all").await?;
    let root = json!({ "name": "root", "host": "one.example" });
    expect(
        &server.api(&token, "token-remove", root).await?,
        404,
        "root",
    )?;
    let listed = server
        .api(&token, "token-list?host=one.example", Value::Null)
        .await?;
    ensure!(
        listed.body.contains("child") && !listed.body.contains("root"),
        "{listed:?}"
    );
    Ok(())
}

#[tokio::test]
async fn a_token_escapes_neither_expiry_nor_revocation_through_a_link() -> Result<()> {
    let server = Server::start(Kind::Eider, HOSTS)?;
    let token = server.token("app --scope all --valid-for 2h").await?;
    let link = server.api(&token, "console-link", json!({})).await?.json();
    let link = link["result"]["path"].as_str().unwrap_or_default();
    let (path, form) = link.split_once('?').unwrap_or_default();
    let cookie = server.http("POST", path, &[], form).await?.cookie()?;
    let headers = [("cookie", cookie.as_str())];
    let answer = server
        .http(
            "POST",
            "/console/run/token-add",
            &headers,
            "name=child&scopes=all",
        )
        .await?;
    expect(&answer, 200, "eider_")?;
    let tokens = server.json_rows(&["token", "list"])?;
    ensure!(tokens[1]["expires"] == tokens[0]["expires"], "{tokens:?}");
    eider(&server, "token remove app").await?;
    let answer = server
        .api(
            &server.token("root --scope all").await?,
            "token-list",
            Value::Null,
        )
        .await?;
    expect(&answer, 200, "root")?;
    ensure!(!answer.body.contains("child"), "{answer:?}");
    Ok(())
}

#[tokio::test]
async fn failed_attempts_are_limited_without_locking_out_valid_credentials() -> Result<()> {
    let server = Server::start(Kind::Eider, "login.attempts_per_address = 3")?;
    let token = server.token("app --scope all").await?;
    expect(
        &server.api(&token, "status", Value::Null).await?,
        200,
        "ready",
    )?;
    for status in [401, 401, 401, 429, 429] {
        expect(
            &server.api("eider_wrong", "status", Value::Null).await?,
            status,
            "",
        )?;
    }
    expect(
        &server.api(&token, "status", Value::Null).await?,
        200,
        "ready",
    )?;
    let log = audit_log(&server)?;
    ensure!(
        log.iter()
            .filter(|line| *line == "unknown api api-login - refused")
            .count()
            == 3,
        "{log:?}"
    );
    server.console_cookie("").await.map(drop)
}

#[tokio::test]
async fn requests_need_an_own_name_an_own_origin_and_an_allowed_address() -> Result<()> {
    let server = Server::start(Kind::Eider, "admin.host_names = ['admin.example']")?;
    let bearer = format!("Bearer {}", server.token("app --scope all").await?);
    let web_client = format!("https://127.0.0.1:{}", server.web_port);
    for (header, status) in [
        (("host", "localhost:9"), 200),
        (("host", "admin.example"), 200),
        (("host", "evil.example"), 403),
        (("origin", server.http_url().as_str()), 200),
        (("origin", web_client.as_str()), 403),
        (("sec-fetch-site", "same-site"), 403),
    ] {
        let answer = server
            .http(
                "GET",
                "/api/v1/status",
                &[("authorization", &bearer), header],
                "",
            )
            .await?;
        expect(&answer, status, "")?;
        ensure!(
            answer
                .header("content-security-policy")
                .contains("default-src 'none'")
        );
        expect(
            &server.http("GET", "/healthz", &[header], "").await?,
            200,
            "ok",
        )?;
    }

    let socket = TcpStream::connect((server.address, server.http_port)).await?;
    let connector = TlsConnector::from(Arc::new(server.tls_config()?));
    let socket = connector
        .connect(ServerName::try_from("localhost")?, socket)
        .await?;
    let request = Request::get("/api/v1/status")
        .header("host", "localhost")
        .header("authorization", &bearer);
    expect(
        &Answer::read(exchange(socket, request.body(Body::empty())?).await?).await?,
        200,
        "ready",
    )?;

    let cookie = server.console_cookie("").await?;
    server.change_config(
        "[[access.rules]]\nactions = ['administer']\nnetworks = ['127.0.0.0/8']\nallow = false",
    )?;
    eider(&server, "reload").await?;
    let headers = [
        ("authorization", bearer.as_str()),
        ("cookie", cookie.as_str()),
    ];
    for path in ["/api/v1/status", "/console"] {
        expect(
            &server.http("GET", path, &headers, "").await?,
            403,
            "access rules",
        )?;
    }
    Ok(())
}

#[tokio::test]
async fn a_result_names_the_fields_that_it_withholds() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    eider(&server, "user add anna@localhost").await?;
    eider(
        &server,
        "room create team@conference.localhost --owner anna@localhost",
    )
    .await?;
    let change = json!({ "room": "team@conference.localhost", "fields": [["roomname", "Team"]], "affiliations": [] });

    let writer = server.token("writer --scope rooms:write").await?;
    let answer = server
        .api(&writer, "room-set", change.clone())
        .await?
        .json();
    ensure!(answer["result"]["owners"] == json!([]), "{answer}");
    ensure!(
        answer["withheld"]
            .as_array()
            .is_some_and(|all| all.contains(&json!("owners"))),
        "{answer}"
    );

    let reader = server
        .token("reader --scope rooms:write,rooms:read")
        .await?;
    let answer = server.api(&reader, "room-set", change).await?.json();
    ensure!(
        answer["result"]["name"] == "Team" && answer.get("withheld").is_none(),
        "{answer}"
    );

    for (rights, is_withheld) in [
        ("few --scope accounts:read", true),
        ("more --scope accounts:read,groups:read", false),
    ] {
        let token = server.token(rights).await?;
        let answer = server
            .api(&token, "user-export?host=localhost", json!(null))
            .await?
            .json();
        ensure!(
            answer["result"]["groups_withheld"] == is_withheld,
            "{answer}"
        );
    }
    Ok(())
}
