//! The web console over HTTP: what a host's administrator gets, text from strangers, paging, forms, and a database outage.
//! `tests/clients/console` checks it in a browser.

mod forms;
mod subjects;

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Answer, Kind, Server};
use eider_tests::scripts::client::Client;

const HOSTS: &str = "hosts = [{ name = 'localhost' }, { name = 'other.example' }]";
const PASSWORD: &str = "pencil-and-paper";

struct Browser<'a> {
    server: &'a Server,
    cookie: String,
}

impl<'a> Browser<'a> {
    async fn log_in(server: &'a Server, options: &str) -> Result<Self> {
        let cookie = server.console_cookie(options).await?;
        Ok(Self { server, cookie })
    }

    async fn request(&self, method: &str, path: &str, form: &str, status: u16) -> Result<Answer> {
        let origin = self.server.http_url();
        let headers = [("cookie", self.cookie.as_str()), ("origin", &origin)];
        let answer = self.server.http(method, path, &headers, form).await?;
        ensure!(answer.status == status, "{method} {path}: {answer:?}");
        Ok(answer)
    }

    async fn get(&self, path: &str, status: u16) -> Result<String> {
        Ok(self.request("GET", path, "", status).await?.body)
    }

    /// Posts the form of an operation, whose name can have a query.
    async fn run(&self, operation: &str, form: &str, status: u16) -> Result<Answer> {
        let path = format!("/console/run/{operation}");
        self.request("POST", &path, form, status).await
    }
}

/// The targets of a page's links that begin with `prefix`.
fn links(page: &str, prefix: &str) -> Vec<String> {
    let targets = page.split(" href=\"").skip(1);
    let targets = targets.filter_map(|rest| rest.split('"').next());
    let wanted = targets.filter(|one| one.starts_with(prefix) && !one.contains("/assets/"));
    wanted.map(|one| one.replace("&#38;", "&")).collect()
}

async fn connect(server: &Server, user: &str, resource: &str) -> Result<Client> {
    server.add_accounts(&[user.to_owned()], PASSWORD).await?;
    let mut client = Client::connect(server, user, false).await?;
    client.open().await?;
    client.start_tls().await?;
    client.authenticate(PASSWORD).await?;
    client.bind(resource).await?;
    Ok(client)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_administrator_of_a_host_is_offered_only_what_they_may_use() -> Result<()> {
    let server = Server::start(Kind::Eider, HOSTS)?;
    let _anna = connect(&server, "anna", "phone").await?;
    let admin = Browser::log_in(&server, "--host other.example").await?;
    let form = format!("account=bert@other.example&password={PASSWORD}");
    admin.run("user-add", &form, 303).await?;

    let menu = links(&admin.get("/console", 200).await?, "/console");
    for page in ["accounts", "sessions", "rooms", "invitations", "audit"] {
        ensure!(menu.contains(&format!("/console/{page}")), "{menu:?}");
    }
    let operations = admin.get("/console/operations", 200).await?;
    for path in menu.iter().chain(&links(&operations, "/console/run/")) {
        let page = admin.get(path, 200).await?;
        ensure!(!page.contains("localhost"), "{path}: {page}");
    }
    for page in ["members", "charts", "check", "federation", "run/reload"] {
        let path = format!("/console/{page}");
        ensure!(!operations.contains(&path), "{path} is offered");
        admin.get(&path, 403).await?;
    }
    for page in [
        "accounts?host=localhost",
        "accounts/show?account=anna@localhost",
        "sessions?account=anna@localhost",
        "accounts/export?host=localhost",
        "accounts/avatar?account=anna@localhost",
        "do/edit-account?account=anna@localhost",
        "do/edit-host?host=localhost",
    ] {
        admin.get(&format!("/console/{page}"), 403).await?;
    }
    admin
        .run("user-remove?account=anna@localhost", "", 403)
        .await?;

    let reader = Browser::log_in(&server, "--scope all:read").await?;
    let page = reader.get("/console/accounts/show?account=anna@localhost", 200);
    let page = page.await?;
    ensure!(page.contains("phone") && links(&page, "/console/run/").is_empty());
    ensure!(links(&page, "/console/do/").is_empty());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_erase_dialog_says_what_stays() -> Result<()> {
    let server = Server::start(Kind::Eider, HOSTS)?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let dialog = "user-erase?account=anna@localhost";
    for (options, may_erase_all) in [("--scope all", true), ("--host localhost", false)] {
        let admin = Browser::log_in(&server, options).await?;
        let page = admin.get(&format!("/console/run/{dialog}"), 200).await?;
        ensure!(page.contains("These stay") && page.contains("Keep them"));
        ensure!(!page.contains("Default"), "{page}");
        ensure!(page.contains("value=\"all\"") == may_erase_all, "{page}");
        admin.run(dialog, "room_messages=", 200).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn text_from_strangers_stays_text_and_forms_stay_in_the_console() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let _anna = connect(&server, "anna", "<script>x").await?;
    let admin = Browser::log_in(&server, "").await?;
    admin
        .get("/console/accounts?host=unknown.example", 404)
        .await?;
    let sessions = admin.request("GET", "/console/sessions", "", 200).await?;
    ensure!(sessions.body.contains("<bdi>&#60;script&#62;x</bdi>"));
    let policy = sessions.header("content-security-policy");
    ensure!(policy.contains("default-src 'self'") && !policy.contains("unsafe"));

    let contact = "account=anna@localhost&contact=bert@localhost&name=%E2%80%AE%3Cb%3E";
    let saved = admin.run("roster-set?back=//example.org", contact, 303);
    ensure!(saved.await?.header("location") == "/console?done=roster-set");
    let page = admin.get(
        "/console/accounts/show?account=anna@localhost&tab=contacts",
        200,
    );
    let page = page.await?;
    ensure!(page.contains("<bdi>[U+202E]&#60;b&#62;</bdi>"), "{page}");

    // A refused form keeps what was entered, except for the password.
    let form = format!("account=%22%3E@localhost&password={PASSWORD}");
    let refused = admin.run("user-add", &form, 422).await?.body;
    ensure!(refused.contains("value=\"&#34;&#62;@localhost\"") && !refused.contains(PASSWORD));
    let refused = admin.run(
        "user-passwd?account=anna@localhost&password=chosen-by-a-link",
        "",
        422,
    );
    ensure!(refused.await?.body.contains("is required"));
    admin.get("/console/run/backup", 404).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_invite_form_refuses_a_new_group_that_exists() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let admin = Browser::log_in(&server, "").await?;
    let path = "/console/do/invite";

    // A refused form leaves nothing that would take the name.
    admin
        .request("POST", path, "uses=0&new_group=Family", 422)
        .await?;
    let rooms = admin.get("/console/rooms", 200).await?;
    ensure!(links(&rooms, "/console/rooms/show").is_empty(), "{rooms}");
    admin
        .request("POST", path, "uses=2&new_group=Family", 200)
        .await?;

    let refused = admin
        .request("POST", path, "uses=2&new_group=family", 409)
        .await?;
    ensure!(
        refused.body.contains("group Family exists already"),
        "{refused:?}"
    );
    admin
        .request("POST", path, "uses=2&groups=Family", 200)
        .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_list_continues_on_the_next_page() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let admin = Browser::log_in(&server, "").await?;
    for number in 10..61 {
        let form = format!("room=r{number}@conference.localhost&owner=anna@localhost");
        admin.run("room-create", &form, 303).await?;
    }
    let first = admin.get("/console/rooms", 200).await?;
    ensure!(links(&first, "/console/rooms/show").len() == 50);
    let next = links(&first, "/console/rooms?after=");
    let second = admin
        .get(next.first().context("no next page")?, 200)
        .await?;
    let rooms = links(&second, "/console/rooms/show");
    ensure!(rooms.len() == 1 && rooms[0].contains("r60"), "{rooms:?}");
    ensure!(!second.contains("Next page"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_the_database_it_says_so_and_shows_sessions_and_charts() -> Result<()> {
    let mut database = Postgres::start(&["fsync=off"])?;
    let url = database.database("eider")?;
    let storage = format!("[storage]\nengine = 'postgres'\ndsn = '{url}'");
    let server = Server::start(Kind::Eider, &storage)?;
    let _anna = connect(&server, "anna", "phone").await?;
    let admin = Browser::log_in(&server, "").await?;
    database.kill();

    let accounts = admin.get("/console/accounts", 503).await?;
    ensure!(accounts.contains("The database is not available"));
    let began = Instant::now();
    while !admin.get("/console", 200).await?.contains("is degraded") {
        ensure!(began.elapsed() < Duration::from_secs(60), "no warning");
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    let sessions = admin.get("/console/sessions", 200).await?;
    ensure!(sessions.contains("anna@localhost"), "{sessions}");
    let charts = admin.get("/console/charts", 200).await?;
    ensure!(charts.contains("Older values are missing") && charts.contains("Commit time"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn everyday_forms_take_bare_names_and_show_current_values() -> Result<()> {
    let server = Server::start(Kind::Eider, HOSTS)?;
    let admin = Browser::log_in(&server, "--host other.example").await?;
    let post = async |task: &str, form: &str, status: u16| {
        admin
            .request("POST", &format!("/console/do/{task}"), form, status)
            .await
    };
    post("add-account", "account=bob.stone&password=x", 422).await?;
    post(
        "add-account",
        &format!("account=bob.stone+&password={PASSWORD}"),
        303,
    )
    .await?;
    ensure!(
        admin
            .get("/console/accounts?search=stone", 200)
            .await?
            .contains("bob.stone@other.example")
    );

    let form = admin.get("/console/do/add-room", 200).await?;
    ensure!(form.contains("membersonly-help\" checked"));
    post(
        "add-room",
        "name=Our+team&owner=bob.stone&membersonly=1",
        303,
    )
    .await?;
    let room = "room=our.team@conference.other.example";
    let form = admin
        .get(&format!("/console/do/edit-room?{room}"), 200)
        .await?;
    ensure!(
        form.contains("membersonly-help\" checked") && !form.contains("publicroom-help\" checked")
    );
    post(
        &format!("room-access?{room}"),
        "jid=Nickname&affiliation=outcast",
        404,
    )
    .await?;

    post(
        "add-token",
        "name=bot&preset=messages:write&hosts=other.example",
        200,
    )
    .await?;
    ensure!(
        admin
            .get("/console/tokens", 200)
            .await?
            .contains("messages:write")
    );
    Ok(())
}
