//! After a logout, the browser's session at the provider must not let the next person in.

use anyhow::{Context, Result};
use eider_tests::harness::{Kind, OidcProvider, Server};
use serde_json::json;

use super::config;
use crate::pages::{Page, get, post};

const DELETED: &str = "eider_logout=; Max-Age=0";

/// Begins a sign-in with this cookie. Returns the provider's URL, and the browser's `Cookie` header for its return.
async fn begin(server: &Server, cookie: &str) -> Result<(String, String)> {
    let header = format!("Cookie: {cookie}\r\n");
    let page = get(server, "/account?sign_in=localhost", &header).await?;
    let url = page.between("location: ", '\r')?.to_owned();
    let pending = page.between("set-cookie: ", ';')?;
    Ok((url, format!("Cookie: {cookie}; {pending}\r\n")))
}

/// Finishes anna's sign-in at a provider that says that she authenticated `age` seconds ago.
async fn finish(
    server: &Server,
    provider: &OidcProvider,
    (url, cookies): (String, String),
    age: u32,
) -> Result<Page> {
    let visit = json!({ "url": url, "subject": "anna", "age": age });
    let back = provider.command("browse", visit)?;
    let path = back.strip_prefix("https://localhost:5443");
    get(server, path.context(back.clone())?, &cookies).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_sign_in_needs_a_new_authentication() -> Result<()> {
    let provider = OidcProvider::start()?;
    let config =
        config(&provider).replace("[hosts.source]", "console_login = true\n[hosts.source]");
    let server = Server::start(Kind::Eider, &(config + "admin_group = 'Admins'\n"))?;
    let admin = json!({ "subject": "anna", "groups": ["Admins"] });
    provider.command("describe", admin)?;

    // Without a logout, an old session at the provider is enough.
    let begun = begin(&server, "a=b").await?;
    assert!(!begun.0.contains("max_age"), "{}", begun.0);
    let page = finish(&server, &provider, begun, 3600).await?;
    page.expect(200, &["<h1>anna@localhost"]);

    let out = post(&server, "/account", "action=log_out").await?;
    let cookie = format!("eider_logout={}", out.between("eider_logout=", ';')?);
    let begun = begin(&server, &cookie).await?;
    let asks = "&prompt=login+consent&max_age=0";
    assert!(begun.0.contains(asks), "{}", begun.0);
    let page = finish(&server, &provider, begun, 3600).await?;
    page.expect(403, &["Log out on your organisation"])
        .lacks(DELETED);

    // The provider's clock may be a little behind, and a browser's far ahead.
    for (cookie, age) in [(cookie.as_str(), 30), ("eider_logout=99999999999999", 0)] {
        let page = finish(&server, &provider, begin(&server, cookie).await?, age).await?;
        page.expect(200, &["<h1>anna@localhost", DELETED]);
    }

    // A provider that ignores the request sends no `auth_time`, and locks nobody out.
    let (url, cookies) = begin(&server, &cookie).await?;
    let ignored = url.replace(asks, "&prompt=consent");
    let page = finish(&server, &provider, (ignored, cookies), 3600).await?;
    page.expect(200, &["<h1>anna@localhost"]);

    the_console_does_the_same(&server, &provider).await
}

async fn the_console_does_the_same(server: &Server, provider: &OidcProvider) -> Result<()> {
    let out = server.http("POST", "/console/logout", &[], "").await?;
    let cookies = out.headers.get_all("set-cookie");
    let mut cookies = cookies.iter().filter_map(|line| line.to_str().ok());
    let logout = cookies.find(|line| line.starts_with("eider_logout="));
    let (logout, _) = logout
        .and_then(|line| line.split_once(';'))
        .context("no cookie")?;

    let origin = server.http_url();
    for (age, status) in [(3600, 403), (0, 303)] {
        let headers = [("origin", origin.as_str()), ("cookie", logout)];
        let begun = server
            .http("POST", "/console/login", &headers, "sign_in=localhost")
            .await?;
        let url = begun.header("refresh").strip_prefix("0; url=");
        let url = url.context(begun.body.clone())?;
        let visit = json!({ "url": url, "subject": "anna", "age": age });
        let back = provider.command("browse", visit)?;

        let (_, query) = back.split_once('?').context("no query")?;
        let form = format!("response={}", query.replace('%', "%25").replace('&', "%26"));
        let pending = begun.cookie()?;
        let answer = server
            .http("POST", "/console/login", &[("cookie", &pending)], &form)
            .await?;
        assert_eq!(answer.status, status, "{answer:?}");
        let is_deleted = format!("{:?}", answer.headers).contains(DELETED);
        assert_eq!(is_deleted, status == 303, "{answer:?}");
    }
    Ok(())
}
