//! Links and hooks end with their creator's right, and one host cannot take over the administrator of another.
//!
//! A link is an invitation or a password reset link. Links and hooks record their creator, an administrator's account or an API
//! token, and are *paused* if that creator loses the right to create them. A paused link answers 404. A paused hook is not
//! called, but its events wait. `eider hook adopt` makes the caller the hook's creator, which is `system user` on the command
//! line.

use anyhow::{Context as _, Result, ensure};
use eider_tests::harness::{Cluster, Kind, Server, Webhook};
use serde_json::{Value, json};

use super::{eider, expect, until};
use crate::pages::get;

const LOOPBACK: &str = "hook_api.networks = ['127.0.0.1/32']\n";

/// The configuration of two hosts. `first` lists the administrators of `localhost`, and `second` those of `other.localhost`.
fn hosts(first: &str, second: &str) -> String {
    format!(
        "hosts = [{{ name = 'localhost', admins = [{first}], console_login = true }},
                  {{ name = 'other.localhost', admins = [{second}] }}]\n"
    )
}

/// Starts a server that root administers, and on which anna has an account.
async fn start() -> Result<Server> {
    let config = hosts("'root@localhost'", "") + LOOPBACK;
    let server = Server::start(Kind::Eider, &config)?;
    eider(&server, "user add root@localhost").await?;
    eider(&server, "user add anna@localhost").await?;
    Ok(server)
}

async fn set_admins(server: &Server, first: &str, second: &str) -> Result<()> {
    server.change_config(&hosts(first, second))?;
    eider(server, "reload").await.map(drop)
}

/// Returns the session's cookie.
pub async fn log_in_to_console(server: &Server, account: &str, password: &str) -> Result<String> {
    let form = format!("account={account}&password={password}");
    server
        .http("POST", "/console/login", &[], &form)
        .await?
        .cookie()
}

/// Runs an operation in a console session, and returns the page with its result, if it has one.
pub async fn in_console(
    server: &Server,
    cookie: &str,
    operation: &str,
    form: &str,
) -> Result<String> {
    let path = format!("/console/run/{operation}");
    let answer = server
        .http("POST", &path, &[("cookie", cookie)], form)
        .await?;
    let is_done = answer.status == 200 || answer.header("location").contains("done=");
    ensure!(is_done, "{operation}: {answer:?}");
    Ok(answer.body)
}

async fn as_root(server: &Server, operation: &str, form: &str) -> Result<String> {
    let cookie = log_in_to_console(server, "root@localhost", "pencil").await?;
    in_console(server, &cookie, operation, form).await
}

/// The API token in an answer.
pub fn new_token(text: &str) -> Result<String> {
    let mut words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c));
    let token = words.find(|word| word.starts_with("eider_") && word.len() > 40);
    Ok(token.context("no token")?.to_owned())
}

/// The path of the link in an answer.
pub fn link(text: &str) -> Result<String> {
    let (_, rest) = text.split_once("/invite/").context("no link")?;
    let is_part = |c: &char| c.is_ascii_alphanumeric() || "-_".contains(*c);
    let token: String = rest.chars().take_while(is_part).collect();
    Ok(format!("/invite/{token}"))
}

async fn reset_link(server: &Server, token: &str) -> Result<String> {
    let arguments = json!({ "account": "anna@localhost" });
    link(&server.api(token, "invitation-reset", arguments).await?.body)
}

async fn invitation(server: &Server, token: &str) -> Result<String> {
    let arguments = json!({ "host": "localhost" });
    link(
        &server
            .api(token, "invitation-create", arguments)
            .await?
            .body,
    )
}

/// The only item of a list.
fn only(server: &Server, list: &str) -> Result<Value> {
    let mut all = server.json_rows(&[list, "list"])?;
    ensure!(all.len() == 1, "{all:?}");
    Ok(all.remove(0))
}

#[tokio::test]
async fn an_administrators_link_works_only_while_she_is_one() -> Result<()> {
    let server = start().await?;
    let path = link(&as_root(&server, "invitation-reset", "account=anna@localhost").await?)?;
    ensure!(only(&server, "invite")?["created_by"] == "root@localhost");
    get(&server, &path, "").await?.expect(200, &[]);

    set_admins(&server, "", "").await?;
    get(&server, &path, "").await?.expect(404, &[]);
    ensure!(only(&server, "invite")?["paused"].is_string());
    // The link would now give root the account of an administrator of another host.
    set_admins(&server, "'root@localhost'", "'anna@localhost'").await?;
    get(&server, &path, "").await?.expect(404, &[]);
    set_admins(&server, "'root@localhost'", "").await?;
    eider(&server, "user disable root@localhost").await?;
    get(&server, &path, "").await?.expect(404, &[]);
    eider(&server, "user enable root@localhost").await?;
    get(&server, &path, "").await?.expect(200, &[]);

    // A new account with the same name does not get the old one's links back.
    eider(&server, "user remove root@localhost").await?;
    eider(&server, "user release root@localhost --with-rights").await?;
    eider(&server, "user add root@localhost").await?;
    get(&server, &path, "").await?.expect(404, &[]);
    let listed = only(&server, "invite")?;
    ensure!(listed["created_by"] == "removed account root@localhost");
    ensure!(listed["paused"] == "its creator's account was removed");
    Ok(())
}

#[tokio::test]
async fn a_revocation_ends_all_links_of_a_token_and_its_expiry_keeps_invitations() -> Result<()> {
    let server = start().await?;
    let token = server.token("app --scope all").await?;
    let invited = invitation(&server, &token).await?;
    let reset = reset_link(&server, &token).await?;
    let mut hook = Webhook::start().await?;
    let arguments = json!({ "name": "crm", "events": ["account"], "url": hook.url });
    expect(&server.api(&token, "hook-add", arguments).await?, 200, "")?;
    let component =
        json!({ "name": "irc.localhost", "secret": "long-enough-1", "further_names": [] });
    let arguments = json!({ "component": component });
    expect(
        &server.api(&token, "component-add", arguments).await?,
        200,
        "",
    )?;
    let file = server.directory.join("data/eider.sqlite");
    rusqlite::Connection::open(file)?.execute_batch("UPDATE api_token SET expires_at = 1")?;
    get(&server, &reset, "").await?.expect(404, &[]);
    get(&server, &invited, "").await?.expect(200, &[]);
    until(async || {
        for list in ["hook", "component"] {
            let listed = only(&server, list)?;
            ensure!(listed["paused"].to_string().contains("expired"), "{listed}");
        }
        Ok(())
    })
    .await?;
    is_paused_until_adopted(&server, &mut hook).await?;

    // Revoking the token ends the invitation too, even if a new token gets the same name.
    eider(&server, "token remove app").await?;
    server.token("app --scope all").await?;
    get(&server, &invited, "").await?.expect(404, &[]);
    Ok(())
}

#[tokio::test]
async fn only_an_invitation_for_one_ordinary_account_outlasts_its_token() -> Result<()> {
    let server = start().await?;
    set_admins(&server, "'root@localhost', 'deputy@localhost'", "").await?;
    let token = server.token("app --scope all").await?;
    let room = "team@conference.localhost";
    let create = format!("room create {room} --owner anna@localhost");
    eider(&server, &create).await?;
    let invite = async |arguments: Value| {
        let answer = server.api(&token, "invitation-create", arguments);
        link(&answer.await?.body)
    };
    let bert = invite(json!({ "name": "bert" })).await?;
    let others = [
        invite(json!({ "name": "deputy" })).await?,
        invite(json!({ "uses": 2 })).await?,
        invite(json!({ "from": "anna@localhost", "room": room })).await?,
    ];
    for path in &others {
        get(&server, path, "").await?.expect(200, &[]);
    }

    let file = server.directory.join("data/eider.sqlite");
    rusqlite::Connection::open(file)?.execute_batch("UPDATE api_token SET expires_at = 1")?;
    for path in &others {
        get(&server, path, "").await?.expect(404, &[]);
    }
    get(&server, &bert, "").await?.expect(200, &[]);

    let links = server.json_rows(&["invite", "list"])?;
    for paused in links.iter().filter(|one| one["paused"].is_string()) {
        let id = paused["id"].as_str().context("no id")?;
        eider(&server, &format!("invite adopt -- {id}")).await?;
    }
    for path in &others {
        get(&server, path, "").await?.expect(200, &[]);
    }
    Ok(())
}

#[tokio::test]
async fn a_token_from_an_early_version_pauses_with_its_creator_too() -> Result<()> {
    let server = start().await?;
    let page = as_root(&server, "token-add", "name=own&scopes=all&hosts=localhost").await?;
    let token = new_token(&page)?;
    let file = server.directory.join("data/eider.sqlite");
    rusqlite::Connection::open(file)?.execute_batch("UPDATE api_token SET can_pause = 0")?;

    eider(&server, "user disable root@localhost").await?;
    let enable = json!({ "account": "root@localhost", "enabled": true });
    expect(
        &server.api(&token, "user-enable", enable).await?,
        401,
        "paused",
    )?;
    let listed = only(&server, "token")?;
    ensure!(
        listed["paused"] == true && listed["disabled_creator"] == "root@localhost",
        "{listed}"
    );
    let findings = format!("{:?}", server.json_rows(&["check"])?);
    ensure!(findings.contains("token-creator-disabled"), "{findings}");
    Ok(())
}

/// Accepts the next event, which must be about this account.
async fn gets_event(hook: &mut Webhook, account: &str) -> Result<()> {
    let event = hook.call().await?.answer(200, "");
    ensure!(event["data"]["account"] == account, "{event}");
    Ok(())
}

/// Checks that the only hook is paused and keeps an event, which it gets once the operator has adopted it.
async fn is_paused_until_adopted(server: &Server, hook: &mut Webhook) -> Result<()> {
    eider(server, "user add late@localhost").await?;
    let listed = only(server, "hook")?;
    ensure!(listed["paused"].is_string(), "{listed}");
    ensure!(listed["pending"] == 1, "{listed}");
    ensure!(eider(server, "hook test crm").await.is_err());
    let findings = format!("{:?}", server.json_rows(&["check"])?);
    ensure!(findings.contains("hook-paused"), "{findings}");
    ensure!(hook.is_idle());

    eider(server, "hook adopt crm").await?;
    gets_event(hook, "late@localhost").await?;
    ensure!(only(server, "hook")?["created_by"] == "system user");
    Ok(())
}

#[tokio::test]
async fn the_hook_of_a_removed_administrator_is_paused_until_it_is_adopted() -> Result<()> {
    let server = start().await?;
    let mut hook = Webhook::start().await?;
    let form = format!("name=crm&host=localhost&events=account&url={}", hook.url);
    as_root(&server, "hook-add", &form).await?;
    ensure!(only(&server, "hook")?["created_by"] == "root@localhost");
    set_admins(&server, "", "").await?;
    ensure!(only(&server, "hook")?["paused"].is_string());

    // A new administrator with the same name is not the hook's creator, so the hook stays paused.
    eider(&server, "user remove root@localhost").await?;
    set_admins(&server, "'root@localhost'", "").await?;
    eider(&server, "user release root@localhost --with-rights").await?;
    eider(&server, "user add root@localhost").await?;
    // Removing and adding root has queued events for the hook. They are deleted while the server is stopped, because the check
    // below expects its own event to be the only one.
    server.terminate()?;
    let file = server.directory.join("data/eider.sqlite");
    rusqlite::Connection::open(file)?.execute_batch("DELETE FROM hook_event")?;
    server.run()?;
    is_paused_until_adopted(&server, &mut hook).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_hook_of_a_revoked_token_is_paused_on_all_members() -> Result<()> {
    let cluster = Cluster::start(2, LOOPBACK)?;
    let keeper = tokio::task::block_in_place(|| cluster.await_keeper())?;
    let other = &*cluster.members[1 - keeper];
    let mut hook = Webhook::start().await?;
    let token = other.token("app --scope all").await?;
    let arguments = json!({ "name": "crm", "events": ["account"], "url": hook.url });
    expect(&other.api(&token, "hook-add", arguments).await?, 200, "")?;
    ensure!(only(other, "hook")?["created_by"] == "token app");
    eider(other, "user add early@localhost").await?;
    gets_event(&mut hook, "early@localhost").await?;
    until(async || {
        ensure!(only(other, "hook")?["pending"] == 0);
        Ok(())
    })
    .await?;

    eider(other, "token remove app").await?;
    is_paused_until_adopted(other, &mut hook).await
}

#[tokio::test]
async fn a_host_cannot_take_over_the_administrator_of_another() -> Result<()> {
    let server = start().await?;
    // Anna and a future account of `localhost` administer the other host. A token for `localhost` alone may disable or remove
    // them, but is refused anything that could let it log in as one of them.
    set_admins(&server, "", "'anna@localhost', 'future@localhost'").await?;
    let token = server.token("one --scope all --host localhost").await?;
    let password = |account: &str| json!({ "account": account, "password": "another-password" });
    let anna = json!({ "account": "anna@localhost" });
    let enable = |enabled: bool| json!({ "account": "anna@localhost", "enabled": enabled });
    let invite = json!({ "host": "localhost", "name": "Future" });
    for (operation, arguments, status) in [
        ("user-passwd", password("Anna@localhost"), 403),
        ("user-add", password("future@localhost"), 403),
        ("invitation-reset", anna.clone(), 403),
        ("invitation-create", invite, 403),
        ("user-passwd", password("root@localhost"), 200),
        ("user-enable", enable(false), 200),
        ("user-enable", enable(true), 403),
        ("user-remove", anna.clone(), 200),
        ("user-release", anna, 403),
    ] {
        let answer = server.api(&token, operation, arguments).await?;
        ensure!(answer.status == status, "{operation}: {answer:?}");
    }
    let both = "both --scope all --host localhost --host other.localhost";
    let token = server.token(both).await?;
    let answer = server.api(&token, "user-add", password("future@localhost"));
    expect(&answer.await?, 200, "")
}
