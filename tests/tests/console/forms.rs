//! The rules that all forms follow: a refused one changes nothing, a repeated one does no harm, an interrupted one can be
//! finished, and only the user's own changes are saved.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Answer, Cluster, Kind, Server};
use serde_json::{Value, json};

use super::{Browser, PASSWORD};
use crate::commands::run;

/// A form that has been shown.
pub(super) struct Form {
    path: String,
    values: BTreeMap<String, Vec<String>>,
}

impl Form {
    /// Opens the form at this path below `/console/`. Only the fields that show current values are filled in.
    pub(super) async fn open(browser: &Browser<'_>, path: &str) -> Result<Self> {
        let path = format!("/console/{path}");
        let page = browser.get(&path, 200).await?;
        let hidden = |name: &str| {
            let (_, rest) = page.split_once(&format!("name=\"{name}\" value=\""))?;
            Some(rest.split('"').next()?.replace("&#34;", "\""))
        };
        let id = hidden("submission").context("no submission id")?;
        let mut values = BTreeMap::new();
        if let Some(shown) = hidden("shown") {
            values = serde_json::from_str(&shown)?;
            values.insert("shown".to_owned(), vec![shown]);
        }
        values.insert("submission".to_owned(), vec![id]);
        Ok(Self { path, values })
    }

    /// Replaces the values of fields. Each line is one value.
    pub(super) fn with(mut self, fields: &[(&str, &str)]) -> Self {
        for (name, lines) in fields {
            let values = lines.lines().map(str::to_owned).collect();
            self.values.insert((*name).to_owned(), values);
        }
        self
    }

    pub(super) async fn send(&self, browser: &Browser<'_>, status: u16) -> Result<Answer> {
        let mut body = String::new();
        for (name, values) in &self.values {
            for value in values {
                body += &format!("&{name}=");
                for byte in value.bytes() {
                    body += &format!("%{byte:02X}");
                }
            }
        }
        browser.request("POST", &self.path, &body, status).await
    }
}

pub(super) async fn json_of(server: &Server, command: &str) -> Result<Value> {
    let output = run(server, &format!("{command} --json"), "").await?;
    Ok(serde_json::from_str(&output)?)
}

fn count(server: &Server, what: &str) -> Result<usize> {
    Ok(server.json_rows(&[what, "list"])?.len())
}

fn link_in(answer: &Answer) -> Result<&str> {
    let (_, rest) = answer
        .body
        .split_once("id=\"secret\">")
        .context("no link")?;
    rest.split('<').next().context("no link")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_edit_keeps_what_another_administrator_has_changed() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    server.add_accounts(&["bert".to_owned()], PASSWORD).await?;
    let admin = Browser::log_in(&server, "").await?;
    for group in ["Choir", "Family", "Team"] {
        run(&server, &format!("group add {group}@localhost"), "").await?;
    }
    let other = async |operation: &str, form: &str| {
        let form = format!("{form}&account=bert@localhost");
        let path = format!("/console/run/{operation}");
        let headers = [("cookie", admin.cookie.as_str())];
        let answer = server.http("POST", &path, &headers, &form).await?;
        ensure!(answer.status < 400, "{answer:?}");
        anyhow::Ok(())
    };
    other("group-set", "group=Choir&add=bert").await?;

    let form = Form::open(&admin, "do/edit-account?account=bert@localhost").await?;
    other("group-set", "group=Family&add=bert").await?;
    other("profile-set", "name=Bert+Berg").await?;
    other("user-set", "talks_to=host").await?;
    let form = form.with(&[("email", "bert@example.org"), ("groups", "Team")]);
    form.send(&admin, 303).await?;
    let page = admin.get("/console/accounts/show?account=bert@localhost", 200);
    let page = page.await?;
    for text in [
        ">Family, Team<",
        "Bert Berg",
        "bert@example.org",
        "Only people of the same domain",
    ] {
        ensure!(page.contains(text), "{text}: {page}");
    }

    let form = Form::open(&admin, "do/edit-group?group=Team@localhost").await?;
    other("group-set", "group=Team&shown_to=Choir").await?;
    let form = form.with(&[("shown_to", "Family")]);
    form.send(&admin, 303).await?;
    let team = json_of(&server, "group show Team@localhost").await?;
    ensure!(team["shown_to"] == json!(["Choir", "Family"]), "{team}");

    let form = Form::open(&admin, "run/motd-set?host=localhost").await?;
    other("motd-set", "host=localhost&text=Closed+on+Sunday").await?;
    form.send(&admin, 303).await?;
    let page = admin.get("/console/announcements", 200).await?;
    ensure!(page.contains("Closed on Sunday"), "{page}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_form_changes_nothing() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    server.add_accounts(&["bert".to_owned()], PASSWORD).await?;
    let admin = Browser::log_in(&server, "").await?;
    for command in [
        "group add Choir@localhost",
        "group add Team@localhost",
        "host add club.localhost max_accounts=4 --no-dns",
    ] {
        run(&server, command, "").await?;
    }
    let changes = || -> Result<usize> {
        let entries = server.json_rows(&["audit"])?;
        Ok(entries
            .iter()
            .filter(|one| one["outcome"] == "done")
            .count())
    };
    let before = changes()?;

    let long = "x".repeat(2_000);
    let (family, anna) = (("new_group", "Family"), ("account", "anna"));
    let password = ("password", PASSWORD);
    #[rustfmt::skip]
    let cases = [
        ("invite", vec![family, ("uses", "0")], 422),
        ("invite", vec![family, ("uses", "3"), ("name", "anna")], 422),
        ("invite", vec![family, ("uses", "1"), ("name", "bert")], 409),
        ("invite", vec![family, ("uses", "1"), ("from", "nobody")], 404),
        ("invite?host=club.localhost", vec![family, ("uses", "6")], 422),
        ("add-account", vec![anna, password, ("name", long.as_str())], 422),
        ("add-account", vec![anna, password, ("groups", "Removed")], 404),
        ("add-account", vec![("account", "bert"), password, ("groups", "Team")], 409),
        ("edit-account?account=bert@localhost", vec![("talks_to", "host"), ("name", long.as_str())], 422),
        ("edit-group?group=Team@localhost", vec![("talks_to", "host"), ("name", "Choir")], 409),
        ("edit-host?host=club.localhost", vec![("talks_to", "host"), ("archive", "sometimes")], 422),
        ("edit-host?host=club.localhost", vec![("talks_to", "domains"), ("domains", "nodot"), ("archive", "never")], 422),
    ];
    for (task, fields, status) in cases {
        let form = Form::open(&admin, &format!("do/{task}")).await?;
        let form = form.with(&fields);
        // A repeat must be refused too.
        for _ in 0..2 {
            let refused = form.send(&admin, status).await?.body;
            ensure!(!refused.contains("eider user"), "{refused}");
        }
        ensure!(changes()? == before, "{task} {fields:?}");
    }

    let invite = "do/invite?host=club.localhost";
    let page = admin.get(&format!("/console/{invite}"), 200).await?;
    ensure!(page.contains("room for only 4 more accounts"), "{page}");
    let form = Form::open(&admin, invite).await?.with(&[("uses", "4")]);
    form.send(&admin, 200).await.map(drop)
}

/// Sends forms twice at once, and then again. The two browsers have one session.
async fn repeat_forms(first: &Browser<'_>, second: &Browser<'_>) -> Result<()> {
    let form = Form::open(first, "do/invite").await?;
    let form = form.with(&[("uses", "3"), ("new_group", "Family")]);
    let (one, other) = tokio::try_join!(form.send(first, 200), form.send(second, 200))?;
    let reloaded = form.send(second, 200).await?;
    ensure!(link_in(&one)? == link_in(&other)? && link_in(&one)? == link_in(&reloaded)?);
    ensure!(reloaded.body.contains("had already been sent"));
    ensure!(count(first.server, "invite")? == 1);
    // An edited form is another one, and must not put a second family into that group.
    let edited = form.with(&[("uses", "2")]);
    edited.send(first, 409).await?;

    let token = Form::open(first, "run/token-add").await?;
    let token = token.with(&[("name", "bot"), ("scopes", "all:read")]);
    let (one, other) = tokio::try_join!(token.send(first, 200), token.send(second, 200))?;
    ensure!(link_in(&one)? == link_in(&other)?);

    let rename = Form::open(first, "do/edit-group?group=Family@localhost").await?;
    let rename = rename.with(&[("name", "Bergs")]);
    for (browser, is_repeat) in [(first, false), (second, true)] {
        let answer = rename.send(browser, 303).await?;
        ensure!(answer.header("location").ends_with("done=repeat") == is_repeat);
        ensure!(answer.header("location").contains("group=Bergs"));
    }

    // Another session does not get the secret.
    let later = Browser::log_in(first.server, "").await?;
    let page = token.send(&later, 200).await?.body;
    ensure!(page.contains("Already sent") && !page.contains(link_in(&one)?));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repeated_form_gets_its_first_result() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let admin = Browser::log_in(&server, "").await?;
    repeat_forms(&admin, &admin).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_form_that_is_repeated_at_another_member_gets_its_first_result() -> Result<()> {
    let cluster = Cluster::start(2, "")?;
    let first = Browser::log_in(&cluster.members[0], "").await?;
    let second = Browser {
        server: &cluster.members[1],
        cookie: first.cookie.clone(),
    };
    repeat_forms(&first, &second).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_form_says_so_and_is_finished_by_sending_it_again() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    let url = database.database("eider")?;
    let storage = format!("[storage]\nengine = 'postgres'\ndsn = '{url}'");
    let server = Server::start(Kind::Eider, &storage)?;
    let admin = Browser::log_in(&server, "").await?;
    let before_insert = |table: &str, action: &str| {
        let sql = format!(
            "CREATE FUNCTION interrupt() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN {action}; RETURN NULL; END';
             CREATE TRIGGER interrupt BEFORE INSERT ON {table} FOR EACH ROW EXECUTE FUNCTION interrupt()"
        );
        database.sql("eider", &sql)
    };
    let repair = || database.sql("eider", "DROP FUNCTION interrupt CASCADE");

    // The process dies between the group and the invitation.
    before_insert("invitation", "PERFORM pg_sleep(120)")?;
    let form = Form::open(&admin, "do/invite").await?;
    let form = form.with(&[("uses", "3"), ("new_group", "Family")]);
    let sleeping = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    let is_sleeping = format!("SELECT 1 {sleeping}");
    let kill = async {
        while database.sql("eider", &is_sleeping)?.trim().is_empty() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        server.kill();
        anyhow::Ok(())
    };
    let kill = tokio::time::timeout(Duration::from_secs(60), kill);
    let (sent, killed) = tokio::join!(form.send(&admin, 200), kill);
    killed??;
    ensure!(sent.is_err());
    let terminate = format!("SELECT pg_terminate_backend(pid) {sleeping}");
    database.sql("eider", &terminate)?;
    repair()?;
    server.run()?;
    let admin = Browser::log_in(&server, "").await?;
    ensure!(count(&server, "group")? == 1 && count(&server, "invite")? == 0);
    let page = form.send(&admin, 504).await?.body;
    ensure!(page.contains("Send it again to finish it") && page.contains("value=\"Family\""));
    form.send(&admin, 200).await?;
    for what in ["group", "room", "invite"] {
        ensure!(count(&server, what)? == 1, "{what}");
    }

    // The database fails between the account and its group.
    before_insert("group_member", "RAISE EXCEPTION ''broken''")?;
    let form = Form::open(&admin, "do/add-account").await?;
    let form = form.with(&[
        ("account", "anna"),
        ("password", PASSWORD),
        ("groups", "Family"),
    ]);
    let page = form.send(&admin, 503).await?.body;
    ensure!(page.contains("Send it again to finish it"), "{page}");
    ensure!(count(&server, "user")? == 1);
    repair()?;
    form.send(&admin, 303).await?;
    let family = json_of(&server, "group show Family@localhost").await?;
    ensure!(family["members"] == json!(["anna@localhost"]), "{family}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_qr_codes_are_all_printed_by_sending_the_form_again() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    let url = database.database("eider")?;
    let storage = format!("[storage]\nengine = 'postgres'\ndsn = '{url}'");
    let server = Server::start(Kind::Eider, &storage)?;
    for name in ["anna", "bert", "carl"] {
        run(&server, &format!("user add {name}@localhost"), PASSWORD).await?;
    }
    // Carl is from another server, so he gets no code.
    database.sql(
        "eider",
        "INSERT INTO imported_mark (owner, key, digest, pass)
         SELECT id, 'password', 'x', 1 FROM account WHERE localpart = 'carl'",
    )?;
    let admin = Browser::log_in(&server, "").await?;
    database.sql(
        "eider",
        "CREATE FUNCTION interrupt() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE EXCEPTION ''broken''; END';
         CREATE TRIGGER interrupt BEFORE INSERT ON invitation FOR EACH ROW WHEN (NEW.localpart = 'bert')
         EXECUTE FUNCTION interrupt()",
    )?;
    let form = Form::open(&admin, "do/print-codes").await?;
    let form = form.with(&[("ungrouped", "on")]);
    form.send(&admin, 503).await?;
    ensure!(count(&server, "invite")? == 1);

    database.sql("eider", "DROP FUNCTION interrupt CASCADE")?;
    let page = form.send(&admin, 200).await?.body;
    ensure!(
        page.contains("anna@localhost") && page.contains("bert@localhost"),
        "{page}"
    );
    ensure!(!page.contains("carl@localhost"), "{page}");
    // Once the cards have been shown, they are kept.
    let edited = form.with(&[("language", "de")]);
    let page = edited.send(&admin, 422).await?.body;
    ensure!(page.contains("who needs a code has a valid one"), "{page}");
    Ok(())
}
