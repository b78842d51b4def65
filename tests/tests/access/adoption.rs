//! Administrators take over what is paused, and gain nothing by that. Also the causes of a pause that the table of
//! `lost_rights.rs` does not have.

use anyhow::{Result, ensure};
use eider_tests::harness::{Cluster, Kind, Server, Slapd, WEBHOOK_SECRET, Webhook};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::component;
use eider_tests::scripts::run::PASSWORD;
use serde_json::{Value, json};

use super::creators::{in_console, link, log_in_to_console, new_token};
use super::{eider, expect, page, until};
use crate::device_passwords::ends;
use crate::pages::{act, get, log_in};

const BOTH: &str = "admins = ['anna@localhost', 'bert@localhost'], console_login = true";
const ONLY_BERT: &str = "admins = ['bert@localhost'], console_login = true";

fn host(options: &str) -> String {
    format!(
        "hosts = [{{ name = 'localhost', {options} }}, {{ name = 'other.localhost', {BOTH} }}]\n"
    )
}

async fn start(config: &str) -> Result<Server> {
    let server = Server::start(Kind::Eider, config)?;
    server
        .add_accounts(&["anna", "bert"].map(str::to_owned), PASSWORD)
        .await?;
    Ok(server)
}

async fn reconfigure(server: &Server, options: &str) -> Result<()> {
    server.change_config(&host(options))?;
    eider(server, "reload").await.map(drop)
}

/// Runs an operation in the console as anna.
async fn as_anna(server: &Server, operation: &str, form: &str) -> Result<String> {
    let cookie = log_in_to_console(server, "anna@localhost", PASSWORD).await?;
    in_console(server, &cookie, operation, form).await
}

async fn annas_token(server: &Server, fields: &str) -> Result<String> {
    new_token(&as_anna(server, "token-add", &format!("scopes=all&{fields}")).await?)
}

async fn status(server: &Server, token: &str) -> Result<u16> {
    let answer = server.api(token, "user-count?host=localhost", Value::Null);
    Ok(answer.await?.status)
}

fn has_finding(server: &Server, id: &str) -> Result<bool> {
    Ok(server
        .json_rows(&["check"])?
        .iter()
        .any(|one| one["id"] == id))
}

fn link_id(server: &Server, kind: &str) -> Result<String> {
    let mut all = server.json_rows(&["invite", "list"])?;
    all.retain(|one| one["kind"] == kind);
    ensure!(all.len() == 1, "{all:?}");
    Ok(all[0]["id"].as_str().unwrap_or_default().to_owned())
}

#[tokio::test]
async fn an_adopted_token_and_link_depend_on_their_new_creator() -> Result<()> {
    let server = start(&host(BOTH)).await?;
    let token = annas_token(&server, "name=own&hosts=localhost").await?;
    let child = json!({ "name": "child", "scopes": ["all"], "hosts": ["localhost"] });
    let child = new_token(&server.api(&token, "token-add", child).await?.body)?;
    let invited = link(&as_anna(&server, "invitation-create", "host=localhost").await?)?;
    ensure!(!has_finding(&server, "token-paused")? && !has_finding(&server, "invitations-paused")?);

    reconfigure(&server, ONLY_BERT).await?;
    ensure!(status(&server, &child).await? == 401);
    ensure!(has_finding(&server, "token-paused")? && has_finding(&server, "invitations-paused")?);

    let bert = log_in_to_console(&server, "bert@localhost", PASSWORD).await?;
    for (path, operation) in [
        ("tokens", "token-adopt"),
        ("invitations", "invitation-adopt"),
    ] {
        let list = page(&server, &bert, &format!("/console/{path}?host=localhost")).await?;
        expect(&list, 200, operation)?;
    }
    in_console(&server, &bert, "token-adopt", "name=own&host=localhost").await?;
    let form = format!("id={}&host=localhost", link_id(&server, "account")?);
    in_console(&server, &bert, "invitation-adopt", &form).await?;
    ensure!(!has_finding(&server, "token-paused")? && !has_finding(&server, "invitations-paused")?);

    eider(&server, "user remove anna@localhost").await?;
    ensure!(status(&server, &token).await? == 200 && status(&server, &child).await? == 200);
    get(&server, &invited, "").await?.expect(200, &[]);

    eider(&server, "user disable bert@localhost").await?;
    ensure!(status(&server, &child).await? == 401);
    get(&server, &invited, "").await?.expect(404, &[]);
    Ok(())
}

#[tokio::test]
async fn retries_with_a_paused_token_lock_nobody_out() -> Result<()> {
    let server = start(&format!("login.attempts_per_address = 3\n{}", host(BOTH))).await?;
    let paused = annas_token(&server, "name=own&hosts=localhost").await?;
    let unused = server.token("other --scope all").await?;
    reconfigure(&server, ONLY_BERT).await?;
    for _ in 0..5 {
        ensure!(status(&server, &paused).await? == 401);
    }

    ensure!(status(&server, &unused).await? == 200);
    eider(&server, "token adopt own").await?;
    ensure!(status(&server, &paused).await? == 200);
    Ok(())
}

#[tokio::test]
async fn a_paused_hook_does_not_hide_its_jid_from_other_hooks() -> Result<()> {
    let server = start(&format!("hook_api.allow_jids = true\n{}", host(BOTH))).await?;
    let form = "name=own&host=localhost&events=report&jid=anna@localhost";
    as_anna(&server, "hook-add", form).await?;
    let copies = "hook add copies --host localhost --events message --jid bert@localhost";
    eider(&server, copies).await?;
    eider(&server, "user add carl@localhost").await?;
    reconfigure(&server, ONLY_BERT).await?;
    until(async || {
        ensure!(has_finding(&server, "hook-paused")?);
        Ok(())
    })
    .await?;

    let mut bert = Client::log_in(Transport::Direct, &server, ("bert", PASSWORD), "desk").await?;
    bert.send(b"<presence/>").await?;
    let mut anna = Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "desk").await?;
    let message = b"<message to='carl@localhost' type='chat'><body>Hello</body></message>";
    anna.send(message).await?;
    bert.until(|node| node.name == "message").await.map(drop)
}

#[tokio::test]
async fn push_notifications_pause_while_the_login_is_denied() -> Result<()> {
    const ENABLE: &str = "<enable xmlns='urn:xmpp:push:0' jid='localhost' node='n'><x xmlns='jabber:x:data' type='submit'>\
        <field var='service'><value>webhook</value></field><field var='device_id'><value>USER</value></field></x></enable>";
    let mut push = Webhook::start().await?;
    let server = start(&format!(
        "[[push.services]]\nkind = 'webhook'\nurl = '{}'\nkey = '{WEBHOOK_SECRET}'\ninclude = ['text']\n",
        push.url
    ))
    .await?;
    for user in ["anna", "bert"] {
        let mut app = Client::log_in(Transport::Direct, &server, (user, PASSWORD), "phone").await?;
        app.ask("set", "push", &ENABLE.replace("USER", user))
            .await?;
        app.close().await?;
    }

    let deny = "[{ actions = ['login'], accounts = ['anna@localhost'], allow = false }]";
    server.change_config(&format!("access.rules = {deny}"))?;
    eider(&server, "reload").await?;
    eider(&server, "send anna@localhost secret --from bert@localhost").await?;
    eider(&server, "send bert@localhost first --from anna@localhost").await?;
    let first = push.call().await?.answer(200, "");
    ensure!(first["notification"]["body"] == "first", "{first}");

    server.change_config("access.rules = []")?;
    eider(&server, "reload").await?;
    eider(&server, "send anna@localhost second --from bert@localhost").await?;
    let second = push.call().await?.answer(200, "");
    ensure!(second["notification"]["body"] == "second", "{second}");
    Ok(())
}

#[tokio::test]
async fn nobody_adopts_what_they_could_not_create() -> Result<()> {
    let server = start(&host(BOTH)).await?;
    let own = annas_token(&server, "name=own&hosts=localhost").await?;
    let child = json!({ "name": "child", "scopes": ["all"], "hosts": ["localhost"] });
    let child = new_token(&server.api(&own, "token-add", child).await?.body)?;
    let narrow = server
        .token("narrow --scope tokens:write,invitations:write")
        .await?;
    let short = server.token("short --scope all --valid-for 1h").await?;
    let other = server
        .token("other --scope all --host other.localhost")
        .await?;
    for (token, host, status, text) in [
        (&own, "localhost", 403, "cannot adopt itself"),
        (&child, "localhost", 403, "cannot adopt itself"),
        (&narrow, "localhost", 403, "scope all"),
        (&short, "localhost", 403, "outlive"),
        (&other, "other.localhost", 404, "no token"),
    ] {
        let answer = server.api(token, "token-adopt", json!({ "name": "own", "host": host }));
        expect(&answer.await?, status, text)?;
    }

    eider(&server, "group add staff@localhost").await?;
    eider(&server, "invite --group staff").await?;
    eider(&server, "user reset bert@localhost").await?;
    for (token, kind, host, status, text) in [
        (&narrow, "account", "localhost", 403, "groups:write"),
        (&narrow, "reset", "localhost", 403, "accounts:write"),
        // Bert also administers the other host.
        (&own, "reset", "localhost", 403, "another host"),
        (
            &other,
            "account",
            "other.localhost",
            404,
            "no unused invitation",
        ),
        (&short, "reset", "localhost", 200, ""),
    ] {
        let arguments = json!({ "id": link_id(&server, kind)?, "host": host });
        expect(
            &server.api(token, "invitation-adopt", arguments).await?,
            status,
            text,
        )?;
    }
    Ok(())
}

#[tokio::test]
async fn a_token_needs_the_console_of_each_of_its_hosts() -> Result<()> {
    let server = start(&host(BOTH)).await?;
    let both = annas_token(&server, "name=both&hosts=localhost&hosts=other.localhost").await?;
    let other = annas_token(&server, "name=other&hosts=other.localhost").await?;
    for options in [
        ONLY_BERT,
        "admins = ['anna@localhost'], console_login = false",
    ] {
        reconfigure(&server, options).await?;
        for (token, status) in [(&both, 401), (&other, 200)] {
            let answer = server.api(token, "user-count?host=other.localhost", Value::Null);
            expect(&answer.await?, status, "")?;
        }
    }

    // Her own host is no longer served, so she cannot log in.
    server.change_config(&format!("hosts = [{{ name = 'other.localhost', {BOTH} }}]"))?;
    eider(&server, "reload").await?;
    let answer = server.api(&other, "user-count?host=other.localhost", Value::Null);
    expect(&answer.await?, 401, "log in")
}

/// Creates a link on anna's account page.
async fn annas_link(server: &Server, fields: &str) -> Result<String> {
    let page = log_in(server, "anna", PASSWORD).await?;
    let created = act(server, page.ticket()?, &format!("invite&{fields}")).await?;
    Ok(format!("/invite/{}", created.between("/invite/", '<')?))
}

#[tokio::test]
async fn a_users_link_works_only_while_she_could_create_it() -> Result<()> {
    let config = host(&format!("{BOTH}, invitations = 'accounts'"));
    let server = start(&format!("{config}invitations.per_account = 3")).await?;
    let ordinary = annas_link(&server, "uses=2").await?;
    let beyond_the_limit = annas_link(&server, "uses=2").await?;
    for (options, statuses) in [
        (format!("{BOTH}, invitations = 'admins'"), [200, 200]),
        (format!("{ONLY_BERT}, invitations = 'admins'"), [404, 404]),
        (format!("{ONLY_BERT}, invitations = 'accounts'"), [200, 404]),
    ] {
        reconfigure(&server, &options).await?;
        get(&server, &ordinary, "").await?.expect(statuses[0], &[]);
        get(&server, &beyond_the_limit, "")
            .await?
            .expect(statuses[1], &[]);
    }

    server.change_config("invitations.per_account = 1")?;
    eider(&server, "reload").await?;
    get(&server, &ordinary, "").await?.expect(404, &[]);
    Ok(())
}

#[tokio::test]
async fn a_link_includes_its_room_only_while_she_may_invite_into_it() -> Result<()> {
    const ROOM: &str = "team@conference.localhost";
    let server = start(&host("invitations = 'accounts'")).await?;
    let create = "membersonly=1 allowinvites=0 roomname=Plotters --owner bert@localhost --admin anna@localhost";
    eider(&server, &format!("room create {ROOM} {create}")).await?;
    for role in ["member", "none", "outcast"] {
        let path = annas_link(&server, &format!("room={ROOM}")).await?;
        get(&server, &path, "").await?.expect(200, &["Plotters"]);
        eider(&server, &format!("room set {ROOM} --{role} anna@localhost")).await?;
        get(&server, &path, "")
            .await?
            .expect(200, &[])
            .lacks("Plotters");

        // A removal or a ban closes the link for good.
        eider(&server, &format!("room set {ROOM} --admin anna@localhost")).await?;
        let page = get(&server, &path, "").await?;
        if role == "member" {
            page.expect(200, &["Plotters"]);
        } else {
            page.expect(200, &[]).lacks("Plotters");
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_token_pauses_with_the_admin_group_but_not_while_a_directory_is_down() -> Result<()> {
    const GROUP: &str = "cn=Admins,ou=groups,dc=example,dc=org";
    let mut slapd = Slapd::start("")?;
    slapd.add_user("anna", PASSWORD)?;
    slapd.change(&format!(
        "dn: {GROUP}\nobjectClass: groupOfNames\nmember: {}\n",
        Slapd::dn("anna")
    ))?;
    let config = format!(
        "[[hosts]]\nname = 'localhost'\nconsole_login = true\n\
         [hosts.source]\nkind = 'ldap'\ntimeout_ms = 20000\nrecheck_seconds = 2\n\
         [hosts.source.ldap]\nadmin_group = '{GROUP}'\n{}",
        slapd.options()
    );
    let server = Server::start(Kind::Eider, &config)?;
    let token = annas_token(&server, "name=own&hosts=localhost").await?;

    slapd.kill();
    until(async || {
        let metrics = server.metrics().await?;
        ensure!(
            metrics.contains("eider_source_failing{host=\"localhost\"} 1"),
            "no periodic check has failed"
        );
        Ok(())
    })
    .await?;
    ensure!(status(&server, &token).await? == 200);

    slapd.run()?;
    for (member, expected) in [("bert", 401), ("anna", 200)] {
        slapd.change(&format!(
            "dn: {GROUP}\nchangetype: modify\nreplace: member\nmember: {}\n",
            Slapd::dn(member)
        ))?;
        until(async || {
            ensure!(
                status(&server, &token).await? == expected,
                "with {member} in the group"
            );
            Ok(())
        })
        .await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_component_from_any_member_is_disconnected_when_its_token_is_revoked() -> Result<()> {
    const GATEWAY: &str = "gateway.localhost";
    let cluster = Cluster::start(2, "[federation]")?;
    let keeper = tokio::task::block_in_place(|| cluster.await_keeper())?;
    let other = &*cluster.members[1 - keeper];
    let address = (other.address, other.component_port.unwrap_or_default());
    let token = other.token("app --scope all").await?;
    let new = json!({ "component": { "name": GATEWAY, "secret": PASSWORD, "further_names": [] } });
    expect(
        &other.api(&token, "component-add", new.clone()).await?,
        200,
        "token app",
    )?;
    expect(
        &other.api(&token, "component-add", new).await?,
        409,
        "already exists",
    )?;
    let mut gateway = component::connect(address, GATEWAY, other.tls_config()?).await?;

    eider(other, "token remove app").await?;
    ensure!(ends(&mut gateway).await? == "not-authorized");
    ensure!(
        component::connect(address, GATEWAY, other.tls_config()?)
            .await
            .is_err()
    );

    eider(other, &format!("component adopt {GATEWAY}")).await?;
    component::connect(address, GATEWAY, other.tls_config()?).await?;
    eider(other, &format!("component remove {GATEWAY}")).await?;
    ensure!(other.json_rows(&["component", "list"])?.is_empty());
    Ok(())
}
