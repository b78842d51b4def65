//! From the sign-in on the account page to the logout of somebody whom the provider has disabled.
//!
//! In a *sign-in*, the account page redirects the browser to the OpenID Connect provider, which sends it back with a code. Eider
//! redeems the code for a refresh token. It then redeems that token regularly, here twice a second, and disables the account when
//! the provider refuses it. `provider.command` controls the test provider; `browse` plays the user's part there.
//!
//! The subject `anna#2` is another person with the name anna. `config` makes `bot` a local account, which nobody may sign in to
//! through the provider.
//!
//! With a ticket from the account page, `create` adds a device password. `scram` and `with_token` log in as anna with that
//! password. `with_token` also gets a FAST token (XEP-0484), with which `by_token` logs in. `with_bearer` logs in with an access
//! token from the provider instead. `ends` waits for a client's stream error, and `grows` waits until the provider has counted
//! three more `refreshed` tokens or `failed` requests.

use anyhow::{Context, Result};
use eider_tests::harness::{Cluster, Kind, OidcProvider, Server};
use eider_tests::load::scram::Hash;
use serde_json::json;

use super::{config, grows, with_bearer};
use crate::commands::{logged, run};
use crate::device_passwords::{by_token, create, ends, outcome, revoke, scram, with_token};
use crate::pages::{Page, act, get, log_in};
use crate::waiting::until;

/// Begins a sign-in. Returns the path to which the provider sends the browser back, and the browser's `Cookie` header.
async fn begin(
    server: &Server,
    provider: &OidcProvider,
    subject: &str,
) -> Result<(String, String)> {
    begin_at(server, "/account?sign_in=localhost", provider, subject).await
}

async fn begin_at(
    server: &Server,
    start: &str,
    provider: &OidcProvider,
    subject: &str,
) -> Result<(String, String)> {
    let page = get(server, start, "").await?;
    page.expect(303, &["Secure; HttpOnly; SameSite=Lax"]);
    let visit = json!({ "url": page.between("location: ", '\r')?, "subject": subject });
    let back = provider.command("browse", visit)?;
    let path = back.strip_prefix("https://localhost:5443");
    let cookie = format!("Cookie: a=b; {}\r\n", page.between("set-cookie: ", ';')?);
    Ok((path.context(back.clone())?.to_owned(), cookie))
}

/// Begins a sign-in at the first server, and completes it at the second. Returns the resulting page.
pub(super) async fn sign_in(
    [a, b, _]: [&Server; 3],
    provider: &OidcProvider,
    subject: &str,
) -> Result<Page> {
    let (path, cookie) = begin(a, provider, subject).await?;
    get(b, &path, &cookie).await
}

/// Checks the ways in which a sign-in must fail, and returns the ticket of anna's successful one.
async fn only_the_own_browser_signs_in(
    servers: [&Server; 3],
    provider: &OidcProvider,
) -> Result<String> {
    let [a, b, _] = servers;
    let (path, cookie) = begin(a, provider, "anna").await?;
    let (other_path, other_cookie) = begin(a, provider, "eve").await?;
    // Anna's code works only with the cookie of the browser that began her sign-in.
    for cookie in ["", other_cookie.as_str()] {
        get(b, &path, cookie).await?.expect(403, &["has expired"]);
    }
    // The `iss` parameter must name the provider to which the browser was sent (RFC 9207).
    let mixed_up = path.replace("iss=http", "iss=https");
    get(b, &mixed_up, &cookie).await?.expect(403, &["refused"]);
    // The real sign-in still succeeds, and deletes its cookie.
    let page = get(b, &path, &cookie).await?;
    page.expect(200, &["<h1>anna@localhost", "Max-Age=0"])
        .lacks("Change password");

    // PKCE: a code is of no use with the state and the cookie of another sign-in.
    let (stolen, _) = begin(a, provider, "carl").await?;
    let (code, _) = stolen.split_once("&state=").context("no state")?;
    let (_, state) = other_path.split_once("&state=").context("no state")?;
    let injected = get(b, &format!("{code}&state={state}"), &other_cookie).await?;
    injected.expect(403, &["refused"]);
    // A matching name is not enough: the account `anna` now belongs to the first subject, and `bot` is local.
    for subject in ["anna#2", "bot"] {
        sign_in(servers, provider, subject)
            .await?
            .expect(403, &["may not log in"]);
    }
    Ok(page.ticket()?.to_owned())
}

/// Signs anna in, and follows her through an outage, being disabled and being enabled again. The steps go to different servers,
/// if there are several.
async fn life_cycle(servers: [&Server; 3], provider: &OidcProvider) -> Result<()> {
    let [a, b, c] = servers;
    let ticket = only_the_own_browser_signs_in(servers, provider).await?;
    let password = create(c, &ticket, "Phone").await?;
    for (server, hash) in [(a, Hash::Sha1), (b, Hash::Sha256), (c, Hash::Sha512)] {
        assert_eq!(scram(server, hash, &password).await?, "success");
    }
    // A device password is for XMPP clients, and does not open the account page.
    log_in(a, "anna", &password)
        .await?
        .expect(403, &["password is wrong"]);
    let (mut client, token) = with_token(a, &password).await?;

    // Neither the rotation of refresh tokens nor an outage logs anybody out.
    grows(provider, "refreshed").await?;
    provider.command("state", json!("down"))?;
    grows(provider, "failed").await?;
    assert_eq!(scram(b, Hash::Sha256, &password).await?, "success");
    provider.command("state", json!("up"))?;
    grows(provider, "refreshed").await?;
    // A round trip shows that the session is still open.
    client.barrier().await?;

    // Once the provider disables anna, her session ends, and every way to log in is refused.
    provider.command("disable", json!("anna"))?;
    assert_eq!(ends(&mut client).await?, "not-authorized");
    assert_eq!(scram(b, Hash::Sha256, &password).await?, "account-disabled");
    assert_eq!(
        outcome(&by_token(c, &token, "").await?.1),
        "account-disabled"
    );
    // `forge` signs a valid access token for anna. It has not expired, but was issued (`iat`) before the provider refused her, so
    // it does not show that she has been enabled again.
    let unexpired = provider.command("forge", json!({ "iat": 1_000 }))?;
    assert!(
        with_bearer(c, &unexpired)
            .await?
            .1
            .starts_with("account-disabled")
    );
    sign_in(servers, provider, "anna")
        .await?
        .expect(403, &["refused"]);

    // She gets a new password at the provider. A thief may have created her device password, so it is paused until she resumes it.
    provider.command("revoke", json!("anna"))?;
    provider.command("enable", json!("anna"))?;
    let page = sign_in(servers, provider, "anna").await?;
    page.expect(200, &["Phone", "resume_password"]);
    assert_eq!(scram(b, Hash::Sha256, &password).await?, "account-disabled");
    assert_eq!(
        outcome(&by_token(c, &token, "").await?.1),
        "account-disabled"
    );
    let id = page.between("name='client' value='password-", '\'')?;
    act(
        a,
        page.ticket()?,
        &format!("resume_password&client=password-{id}"),
    )
    .await?
    .expect(200, &["Phone"]);
    let (mut client, _) = with_token(b, &password).await?;
    revoke(c, "Phone")?;
    assert_eq!(ends(&mut client).await?, "not-authorized");

    // Without a refresh token, a session lasts only as long as its access token, here one second.
    for (server, name) in servers.into_iter().zip(["bert", "dora", "emil"]) {
        let (mut client, told) = with_bearer(server, &provider.token(name, 1)?).await?;
        assert_eq!(told, "success");
        client.open().await?;
        client.bind("desk").await?;
        assert_eq!(ends(&mut client).await?, "reset");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_one_server() -> Result<()> {
    let provider = OidcProvider::start()?;
    let server = Server::start(Kind::Eider, &config(&provider))?;
    life_cycle([&server; 3], &provider).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_three_members() -> Result<()> {
    let provider = OidcProvider::start()?;
    let cluster = Cluster::start(3, &config(&provider))?;
    life_cycle([0, 1, 2].map(|at| &*cluster.members[at]), &provider).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refresh_token_outlasts_the_join_secret() -> Result<()> {
    use eider_tests::harness::{JOIN_SECRET as OLD, NEW_JOIN_SECRET as NEW};

    let provider = OidcProvider::start()?;
    // A periodic check would encrypt the token again by itself.
    let unchecked = config(&provider).replace("recheck_seconds = 1", "recheck_seconds = 0");
    let cluster = Cluster::start(1, &unchecked)?;
    let member = &*cluster.members[0];
    sign_in([member; 3], &provider, "anna").await?;
    member.reload_join_secrets(&[NEW, OLD]).await?;
    member.await_join_secret_finding("join-secret-old-in-use")?;
    member.change_config(&config(&provider))?;
    member.reload_join_secrets(&[NEW]).await?;
    grows(&provider, "refreshed").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_token_key_deletes_no_device() -> Result<()> {
    let provider = OidcProvider::start()?;
    let server = Server::start(Kind::Eider, &config(&provider))?;
    let page = sign_in([&server; 3], &provider, "anna").await?;
    let password = create(&server, page.ticket()?, "Phone").await?;
    let log_in = async || scram(&server, Hash::Sha256, &password).await;
    with_token(&server, &password).await?;

    server.terminate()?;
    std::fs::remove_file(server.directory.join("data/token.key"))?;
    server.run()?;
    logged(&server, "account disabled by its source", 1).await?;
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    let clients: i64 = database.query_row("SELECT count(*) FROM client", [], |row| row.get(0))?;
    assert_eq!(clients, 1);
    assert_eq!(log_in().await?, "account-disabled");

    // An access token enables the account, and pauses the password. Its expiry then only ends the session.
    let (mut client, told) = with_bearer(&server, &provider.token("anna", 1)?).await?;
    assert_eq!(told, "success");
    client.open().await?;
    client.bind("desk").await?;
    assert_eq!(ends(&mut client).await?, "reset");

    let page = sign_in([&server; 3], &provider, "anna").await?;
    page.expect(200, &["Phone", "resume_password"]);
    assert_eq!(log_in().await?, "account-disabled");
    let id = page.between("name='client' value='password-", '\'')?;
    let resume = format!("resume_password&client=password-{id}");
    act(&server, page.ticket()?, &resume).await?;
    grows(&provider, "refreshed").await?;
    assert_eq!(log_in().await?, "success");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sixth_browser_ends_the_oldest_login_but_does_not_log_it_out() -> Result<()> {
    let provider = OidcProvider::start()?;
    let server = Server::start(Kind::Eider, &config(&provider))?;
    let page = sign_in([&server; 3], &provider, "anna").await?;
    let oldest = create(&server, page.ticket()?, "Web+chat").await?;
    let (mut client, token) = with_token(&server, &oldest).await?;
    run(&server, "session kick anna@localhost", "").await?;
    ends(&mut client).await?;

    for _ in 0..5 {
        let start = "/account?sign_in=localhost&then=chat";
        let (path, cookie) = begin_at(&server, start, &provider, "anna").await?;
        get(&server, &path, &cookie).await?.expect(303, &["chat/"]);
    }
    let refusal = by_token(&server, &token, "").await?.1;
    assert_eq!(outcome(&refusal), "credentials-expired");
    assert!(!refusal.to_string().contains("<logged-out"), "{refusal}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_passing_refusal_needs_no_new_sign_in() -> Result<()> {
    let provider = OidcProvider::start()?;
    let server = Server::start(Kind::Eider, &config(&provider))?;
    let page = sign_in([&server; 3], &provider, "anna").await?;
    let password = create(&server, page.ticket()?, "Phone").await?;
    let (mut client, token) = with_token(&server, &password).await?;
    provider.command("disable", json!("anna"))?;
    ends(&mut client).await?;
    let refusal = by_token(&server, &token, "").await?.1.to_string();
    assert!(
        refusal.contains("https://localhost:5443/account"),
        "{refusal}"
    );
    // Eider keeps trying the refused refresh token, so it notices by itself that anna is enabled again.
    provider.command("enable", json!("anna"))?;
    let disabled = "user list --disabled-by source --names";
    until("anna is back", async || {
        Ok(run(&server, disabled, "").await?.is_empty())
    })
    .await?;
    assert_eq!(outcome(&by_token(&server, &token, "").await?.1), "success");

    // `user rebind` lets another subject with the name anna take over the account, with its data.
    run(&server, "user rebind anna@localhost", "").await?;
    sign_in([&server; 3], &provider, "anna#2")
        .await?
        .expect(200, &["Phone"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refusal_of_everybody_is_taken_for_an_outage() -> Result<()> {
    let provider = OidcProvider::start()?;
    // The periodic check is off at first, so that the provider refuses all users when it first runs. Five is the smallest number
    // of refused accounts at which Eider suspects an outage instead of disabling them.
    let unchecked = config(&provider).replace("recheck_seconds = 1", "recheck_seconds = 0");
    let server = Server::start(Kind::Eider, &unchecked)?;
    for name in ["anna", "bert", "carl", "dora", "emil"] {
        sign_in([&server; 3], &provider, name)
            .await?
            .expect(200, &[name]);
        provider.command("disable", json!(name))?;
    }
    server.change_config(&config(&provider))?;
    run(&server, "reload", "").await?;
    logged(&server, "refuses the refresh tokens of all users", 1).await?;
    assert_eq!(
        run(&server, "user list --disabled-by source --names", "").await?,
        ""
    );
    let findings = server.json_rows(&["check", "--no-dns"])?;
    assert!(findings.iter().any(|one| one["id"] == "source-failing"));
    Ok(())
}
