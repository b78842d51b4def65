//! A company manages its users at an OpenID Connect provider. The provider's claims set each user's display name and groups.
//!
//! Only users in the group `Staff` may log in, those in `Admins` may sign in to the admin console through the provider, and the
//! `Team-*` groups become shared roster groups.

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Cluster, Kind, OidcProvider, Server};
use serde_json::json;

use super::config;
use super::sign_in::sign_in;
use crate::commands::run;
use crate::waiting::until;

const LOGIN: &str = "/console/login";

fn company(provider: &OidcProvider) -> String {
    config(provider).replace("[hosts.source]", "console_login = true\n[hosts.source]")
        + "login_group = 'Staff'\nadmin_group = 'Admins'\nshared_groups = ['Team-*']\n"
}

/// Signs in to the console. Returns the session's cookie, or fails with the page that refuses it.
async fn console(
    [a, b, _]: [&Server; 3],
    provider: &OidcProvider,
    subject: &str,
) -> Result<String> {
    let begun = a
        .http(
            "POST",
            LOGIN,
            &[("origin", &a.http_url())],
            "sign_in=localhost",
        )
        .await?;
    let url = begun
        .header("refresh")
        .strip_prefix("0; url=")
        .context(begun.body.clone())?;
    let back = provider.command("browse", json!({ "url": url, "subject": subject }))?;
    let (_, query) = back.split_once('?').context("no query")?;
    let form = format!("response={}", query.replace('%', "%25").replace('&', "%26"));
    // The console's login page posts the provider's response back to the server. Without the cookie from the first request, the
    // post looks like one from another browser and must be refused. With the cookie it works, even on another member.
    let elsewhere = b.http("POST", LOGIN, &[], &form).await?;
    assert!(elsewhere.body.contains("another browser"), "{elsewhere:?}");
    b.http("POST", LOGIN, &[("cookie", &begun.cookie()?)], &form)
        .await?
        .cookie()
}

async fn scenario(servers: [&Server; 3], provider: &OidcProvider) -> Result<()> {
    let [a, _, c] = servers;
    let describe = |subject: &str, name: &str, groups: &[&str]| {
        provider.command(
            "describe",
            json!({ "subject": subject, "name": name, "groups": groups }),
        )
    };
    let until_shown = async |command: &str, text: &str| {
        until(text, async || Ok(run(a, command, "").await?.contains(text))).await
    };
    describe("anna", "Anna Berg", &["Staff", "/Admins", "Team-A"])?;
    describe("bert", "Bert Olsen", &["Staff", "Team-A"])?;
    describe("carl", "Carl Holm", &["Staff"])?;
    sign_in(servers, provider, "carl").await?.expect(200, &[]);
    sign_in(servers, provider, "eve")
        .await?
        .expect(403, &["refused"]);
    let refusal = console(servers, provider, "bert")
        .await
        .err()
        .context("bert got in")?;
    ensure!(
        refusal.to_string().contains("does not administer"),
        "{refusal}"
    );
    let cookie = console(servers, provider, "anna").await?;
    let status = async || {
        anyhow::Ok(
            c.http("GET", "/console", &[("cookie", &cookie)], "")
                .await?
                .status,
        )
    };
    ensure!(status().await? < 400);
    until_shown("roster list bert@localhost", "Anna Berg").await?;
    ensure!(!run(a, "group list", "").await?.contains("Staff"));

    describe("anna", "Anna Lind", &["Staff", "Team-A"])?;
    until_shown("roster list bert@localhost", "Anna Lind").await?;
    until(
        "anna loses the console",
        async || Ok(status().await? == 403),
    )
    .await?;

    describe("bert", "Bert Olsen", &[])?;
    // Authelia shows a deleted user in this way.
    provider.command(
        "describe",
        json!({ "subject": "carl", "groups": ["Staff"], "preferred_username": null }),
    )?;
    until_shown(
        "user list --disabled-by source --names",
        "bert@localhost\ncarl@localhost",
    )
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_one_server() -> Result<()> {
    let provider = OidcProvider::start()?;
    let server = Server::start(Kind::Eider, &company(&provider))?;
    scenario([&server; 3], &provider).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_three_members() -> Result<()> {
    let provider = OidcProvider::start()?;
    let cluster = Cluster::start(3, &company(&provider))?;
    scenario([0, 1, 2].map(|at| &*cluster.members[at]), &provider).await
}
