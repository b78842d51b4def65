//! Checks each cell of the table in `docs/users/lost-rights.md`, which these tests read.
//!
//! Anna creates one of everything, loses a right, and gets it back. Each thing is tried at all three stages.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail, ensure};
use eider_tests::harness::{Kind, Server, repository};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::component;
use eider_tests::scripts::run::PASSWORD;
use serde_json::{Value, json};

use super::creators::{in_console, link, log_in_to_console, new_token};
use super::{eider, page, until};
use crate::device_passwords::{self, by_token, with_token};
use crate::pages::{act, get, log_in};

const COMMON: &str = "login = { attempts_per_account = 0, attempts_per_address = 0 }
    hook_api.allow_jids = true
    federation = {}\n";
const HOST: &str = "name = 'localhost', invitations = 'accounts'";
const ROOM: &str = "team@conference.localhost";
const GATEWAY: &str = "gateway.localhost";

/// Something that anna has, with what it takes to try it.
enum Thing {
    Session(Box<Client>),
    Cookie(String),
    Ticket(String),
    LoginToken(String),
    Password(&'static str, String),
    Link(String),
    ApiToken(String),
    Hook(&'static str),
    Component,
    Membership,
}

impl Thing {
    async fn works(&mut self, server: &Server) -> Result<bool> {
        Ok(match self {
            Thing::Session(client) => client.barrier().await.is_ok(),
            Thing::Cookie(cookie) => page(server, cookie, "/console").await?.status < 400,
            Thing::Ticket(ticket) => act(server, ticket, "show").await?.is_ok(),
            Thing::LoginToken(token) => by_token(server, token, "").await?.1.name == "success",
            Thing::Password(user, password) => {
                let credentials = (*user, password.as_str());
                Client::log_in(Transport::Direct, server, credentials, "probe")
                    .await
                    .is_ok()
            }
            Thing::Link(path) => get(server, path, "").await?.is_ok(),
            Thing::ApiToken(token) => {
                let answer = server.api(token, "user-count?host=localhost", Value::Null);
                answer.await?.status != 401
            }
            Thing::Hook(name) => eider(server, &format!("hook test {name}")).await.is_ok(),
            Thing::Component => {
                let address = (server.address, server.component_port.context("no port")?);
                component::connect(address, GATEWAY, server.tls_config()?)
                    .await
                    .is_ok()
            }
            Thing::Membership => {
                let members = eider(server, &format!("room affiliations {ROOM}")).await?;
                members.contains("anna@localhost")
            }
        })
    }
}

/// Each thing with its row of the table.
type Things = Vec<(&'static str, Thing)>;

async fn own_things(server: &Server) -> Result<Things> {
    let session = Client::log_in(Transport::Direct, server, ("anna", PASSWORD), "desk").await?;
    let ticket = log_in(server, "anna", PASSWORD).await?.ticket()?.to_owned();
    let device = device_passwords::create(server, &ticket, "Phone").await?;
    let (_, token) = with_token(server, PASSWORD).await?;
    let reset = link(&eider(server, "user reset anna@localhost --json").await?)?;
    let invitation = act(server, &ticket, "invite").await?;
    let invitation = format!("/invite/{}", invitation.between("/invite/", '<')?);
    let room = format!("room create {ROOM} --owner bert@localhost --admin anna@localhost");
    eider(server, &room).await?;

    let credentials = "Login tokens and device passwords";
    Ok(vec![
        ("Sessions", Thing::Session(Box::new(session))),
        ("Logins to the account page", Thing::Ticket(ticket)),
        (credentials, Thing::LoginToken(token)),
        (credentials, Thing::Password("anna", device)),
        (
            "A reset link for her account, from somebody else",
            Thing::Link(reset),
        ),
        (
            "Invitations that any user may create",
            Thing::Link(invitation),
        ),
        ("Her memberships and roles in rooms", Thing::Membership),
    ])
}

/// What she creates in the console. `hosts` limits her token, and is empty if she administers the whole server.
async fn console_things(server: &Server, host: &str, hosts: &str) -> Result<Things> {
    let cookie = log_in_to_console(server, "anna@localhost", PASSWORD).await?;
    let run =
        async |operation: &str, form: &str| in_console(server, &cookie, operation, form).await;
    let token = new_token(&run("token-add", &format!("name=own&scopes=all&hosts={hosts}")).await?)?;
    let mut things = token_things(server, &token, host).await?;

    let invitation = link(&run("invitation-create", &format!("host={host}")).await?)?;
    things.push((
        "Invitations that she has created as an administrator",
        Thing::Link(invitation),
    ));
    run(
        "hook-add",
        &format!("name=own&host={host}&events=report&jid=bert@localhost"),
    )
    .await?;
    things.push(("Hooks, including those of her tokens", Thing::Hook("own")));

    if host == "localhost" {
        let used = link(&run("invitation-reset", "account=bert@localhost").await?)?;
        things.push(("Reset links that she has created", Thing::Link(used)));
        let first = link(&run("invitation-reset", "account=dora@localhost").await?)?;
        things.push((
            "Her reset links for new, empty accounts",
            Thing::Link(first),
        ));
        run("user-add", "account=carl@localhost&password=chosen-by-anna").await?;
        let carl = Thing::Password("carl", "chosen-by-anna".to_owned());
        things.push((
            "Other people's accounts, with the passwords that she has set",
            carl,
        ));
    }
    if hosts.is_empty() {
        run(
            "component-add",
            &format!("component/name={GATEWAY}&component/secret={PASSWORD}"),
        )
        .await?;
        things.push(("Components", Thing::Component));
    }
    things.push(("Console sessions", Thing::Cookie(cookie)));
    Ok(things)
}

async fn token_things(server: &Server, token: &str, host: &str) -> Result<Things> {
    let call = async |operation: &str, arguments: Value| {
        let answer = server.api(token, operation, arguments).await?;
        ensure!(answer.status == 200, "{operation}: {answer:?}");
        Ok(answer)
    };
    let child = json!({ "name": "child", "scopes": ["all"], "hosts": [host] });
    let child = new_token(&call("token-add", child).await?.body)?;
    let invitation = link(
        &call("invitation-create", json!({ "host": host }))
            .await?
            .body,
    )?;
    let hook =
        json!({ "name": "by-token", "host": host, "events": ["report"], "jid": "bert@localhost" });
    call("hook-add", hook).await?;
    let login = call("console-link", json!({ "hosts": [host] }))
        .await?
        .json();
    let login = login["result"]["path"]
        .as_str()
        .and_then(|path| path.split_once('?'));
    let (path, form) = login.context("no login link")?;
    let cookie = server.http("POST", path, &[], form).await?.cookie()?;

    let tokens = "API tokens, and the tokens and invitations from them";
    Ok(vec![
        (tokens, Thing::ApiToken(token.to_owned())),
        (tokens, Thing::ApiToken(child)),
        (tokens, Thing::Link(invitation)),
        (
            "Console sessions from her tokens' login links",
            Thing::Cookie(cookie),
        ),
        (
            "Hooks, including those of her tokens",
            Thing::Hook("by-token"),
        ),
    ])
}

/// The manual's cells of one column, by their rows.
fn documented(column: &str) -> Result<BTreeMap<String, String>> {
    let text = std::fs::read_to_string(repository().join("docs/users/lost-rights.md"))?;
    let mut rows = text.lines().filter(|line| line.starts_with("| "));
    let cells = |line: &str| Vec::from_iter(line.split('|').map(|cell| cell.trim().to_owned()));
    let heading = cells(rows.next().context("no table")?);
    let at = heading
        .iter()
        .position(|cell| cell == column)
        .context("no such column")?;
    Ok(rows
        .map(cells)
        .map(|row| (row[1].clone(), row[at].clone()))
        .collect())
}

/// A server on which anna has created everything that her role allows.
struct Scene {
    server: Server,
    things: Things,
    config: String,
}

impl Scene {
    async fn start(config: String, commands: &[&str], host: &str, hosts: &str) -> Result<Scene> {
        let config = format!("{COMMON}{config}");
        let server = Server::start(Kind::Eider, &config)?;
        server
            .add_accounts(&["anna", "bert", "dora"].map(str::to_owned), PASSWORD)
            .await?;
        for command in commands {
            eider(&server, command).await?;
        }
        let _bert = Client::log_in(Transport::Direct, &server, ("bert", PASSWORD), "desk").await?;
        until(async || {
            let bert = server.json_rows(&["user", "show", "bert@localhost"])?;
            ensure!(bert[0]["last_login"].is_string(), "{bert:?}");
            Ok(())
        })
        .await?;

        let mut things = own_things(&server).await?;
        things.extend(console_things(&server, host, hosts).await?);
        for (row, thing) in &mut things {
            ensure!(thing.works(&server).await?, "{row} has never worked");
        }
        Ok(Scene {
            server,
            things,
            config,
        })
    }

    async fn of_server_admin() -> Result<Scene> {
        let config = format!("admin.accounts = ['anna@localhost']\nhosts = [{{ {HOST} }}]\n");
        Scene::start(config, &[], "localhost", "").await
    }

    async fn of_host_admin() -> Result<Scene> {
        let config =
            format!("hosts = [{{ {HOST}, admins = ['anna@localhost'], console_login = true }}]\n");
        Scene::start(config, &[], "localhost", "localhost").await
    }

    async fn run(&self, commands: &[&str]) -> Result<()> {
        for command in commands {
            eider(&self.server, command).await?;
        }
        Ok(())
    }

    /// Waits until exactly the things work whose cell is one of `working`.
    async fn expect(&mut self, column: &str, working: &[&str]) -> Result<()> {
        let cells = documented(column)?;
        until(async || {
            let mut wrong = Vec::new();
            for (row, thing) in &mut self.things {
                let cell = cells
                    .get(*row)
                    .with_context(|| format!("the manual lacks {row}"))?;
                let works = thing.works(&self.server).await?;
                if works != working.contains(&cell.as_str()) {
                    wrong.push(format!("{row} ({cell}): works = {works}"));
                }
            }
            if !wrong.is_empty() {
                bail!("{column}, when only {working:?} should work: {wrong:#?}");
            }
            Ok(())
        })
        .await
    }

    /// Takes the right away with some commands, and gives it back with others.
    async fn by_commands(mut self, column: &str, take: &[&str], give: &[&str]) -> Result<()> {
        self.run(take).await?;
        self.expect(column, &["Stays"]).await?;
        self.run(give).await?;
        self.expect(column, &["Stays", "Paused"]).await
    }

    /// Takes the right away with a change of the configuration, and undoes that.
    async fn by_config(mut self, column: &str, change: &str) -> Result<()> {
        self.server.change_config(change)?;
        self.run(&["reload"]).await?;
        self.expect(column, &["Stays"]).await?;
        self.server
            .change_config(&format!("access.rules = []\n{}", self.config))?;
        self.run(&["reload"]).await?;
        self.expect(column, &["Stays", "Paused"]).await
    }
}

const DEMOTED: &str = "No longer an administrator";
const REMOVED: &str = "Removed";
const ERASED: &str = "Erased";

fn deny(action: &str) -> String {
    format!(
        "access.rules = [{{ actions = ['{action}'], accounts = ['anna@localhost'], allow = false }}]"
    )
}

#[tokio::test]
async fn a_new_password() -> Result<()> {
    let mut scene = Scene::of_server_admin().await?;
    for row in documented("New password")?.keys() {
        ensure!(
            scene.things.iter().any(|(tried, _)| tried == row),
            "nothing tests {row}"
        );
    }
    scene.run(&["user passwd anna@localhost"]).await?;
    scene.expect("New password", &["Stays"]).await
}

#[tokio::test]
async fn disabled() -> Result<()> {
    let (take, give) = ("user disable anna@localhost", "user enable anna@localhost");
    Scene::of_server_admin()
        .await?
        .by_commands("Disabled", &[take], &[give])
        .await
}

#[tokio::test]
async fn login_denied() -> Result<()> {
    Scene::of_server_admin()
        .await?
        .by_config("Login denied", &deny("login"))
        .await
}

#[tokio::test]
async fn no_longer_an_administrator_of_the_server() -> Result<()> {
    Scene::of_server_admin()
        .await?
        .by_config(DEMOTED, "admin.accounts = []")
        .await
}

#[tokio::test]
async fn no_longer_in_the_admins_of_a_host() -> Result<()> {
    let change = format!("hosts = [{{ {HOST}, admins = [], console_login = true }}]");
    Scene::of_host_admin()
        .await?
        .by_config(DEMOTED, &change)
        .await
}

#[tokio::test]
async fn no_longer_an_administrator_by_a_rule() -> Result<()> {
    Scene::of_host_admin()
        .await?
        .by_config(DEMOTED, &deny("administer"))
        .await
}

#[tokio::test]
async fn no_longer_an_administrator_by_a_command() -> Result<()> {
    let add = "host add shop.test --no-dns admins=anna@localhost console_login=true";
    let config = format!("hosts = [{{ {HOST} }}]\n");
    let scene = Scene::start(config, &[add], "shop.test", "shop.test").await?;
    let take = "host set shop.test admins=bert@localhost";
    let give = "host set shop.test admins=anna@localhost";
    scene.by_commands(DEMOTED, &[take], &[give]).await
}

/// How many tokens and links version 0.6.0 would accept for `localhost`. It does not check a creator that no longer exists.
fn accepted_by_the_previous_version(server: &Server) -> Result<(u32, u32)> {
    let sql = "SELECT (SELECT count(*) FROM api_token WHERE expires_at > 0 OR hosts IN ('', 'localhost')),
        (SELECT count(*) FROM invitation i LEFT JOIN api_token t ON t.id = i.creator_token
         WHERE i.state = 0 AND coalesce(t.hosts, '') IN ('', 'localhost'))";
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    Ok(database.query_row(sql, [], |row| Ok((row.get(0)?, row.get(1)?)))?)
}

/// A new account of her name gets nothing back, so what is paused needs to be adopted.
#[tokio::test]
async fn removed() -> Result<()> {
    let mut scene = Scene::of_host_admin().await?;
    let take = [
        "user remove anna@localhost",
        "user release anna@localhost --with-rights",
        "user add anna@localhost",
    ];
    scene.run(&take).await?;
    scene.expect(REMOVED, &["Stays"]).await?;
    assert_eq!(accepted_by_the_previous_version(&scene.server)?, (0, 0));

    scene.run(&["hook adopt own", "token adopt own"]).await?;
    for link in scene.server.json_rows(&["invite", "list"])? {
        if link["created_by"] == "removed account anna@localhost" {
            let id = link["id"].as_str().context("no id")?;
            eider(&scene.server, &format!("invite adopt {id}")).await?;
        }
    }
    assert_eq!(accepted_by_the_previous_version(&scene.server)?, (2, 4));
    scene.expect(REMOVED, &["Stays", "Paused"]).await
}

#[tokio::test]
async fn erased() -> Result<()> {
    let mut scene = Scene::of_server_admin().await?;
    scene.run(&["user erase anna@localhost"]).await?;
    scene.expect(ERASED, &["Stays"]).await?;

    for list in ["token", "invite"] {
        let left = scene.server.json_rows(&[list, "list"])?;
        ensure!(left.is_empty(), "{left:?}");
    }
    let listed = scene.server.json_rows(&["component", "list"])?;
    ensure!(listed[0]["created_by"] == "an erased account", "{listed:?}");
    let findings = format!("{:?}", scene.server.json_rows(&["check"])?);
    ensure!(findings.contains("component-paused"), "{findings}");

    let component = format!("component adopt {GATEWAY}");
    scene
        .run(&["hook adopt own", "hook adopt by-token", &component])
        .await?;
    scene.expect(ERASED, &["Stays", "Paused"]).await
}
