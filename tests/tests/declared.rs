//! Accounts, groups, rooms and tokens that the configuration declares. The planner's unit tests have the single rules.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use eider_tests::harness::{Cluster, Kind, Server, is_long, older_binary};
use eider_tests::scripts::client::{Client, TIMEOUT, Transport};
use serde_json::{Value, json};
use tokio::task::block_in_place;

use crate::commands::{refused, run};
use crate::import_command::{document, user};

const ROOM: &str = "警报@conference.localhost";
const FIRST: &str = "first-value-0123456789abcdef0123456789";
const SECOND: &str = "second-value-0123456789abcdef012345678";
const IN_SYNC: &str = "nothing to change\n";
const SERVER: &str =
    "hosts = [{ name = 'localhost', registration = true }, { name = 'two.example' }]
login = { attempts_per_account = 0, attempts_per_address = 0 }";
const TOKEN: &str = "tokens = [{ name = 'ci', secret_file = 'token', scopes = ['all'] }]";
const TEAM: &str = "
accounts = [{ name = 'bot@localhost', password_file = 'password', display_name = 'Build bot', talks_to = 'server' }]
groups = [{ name = '运维@localhost', members = ['bot@localhost'], room = 'ops@conference.localhost' }]
[[rooms]]
name = '警报@conference.localhost'
owners = ['bot@localhost']
members = ['anna@localhost']
complete = true
settings = { roomname = 'Alerts', moderatedroom = true, maxusers = 50 }
[[rooms]]
name = 'ops@conference.localhost'
members = []
complete = true
password_file = 'password'
";

/// Writes the declarations and their secrets, without a reload.
fn declare(server: &Server, password: &str, token: &str) -> Result<()> {
    std::fs::write(server.directory.join("password"), password)?;
    std::fs::write(server.directory.join("token"), format!("{token}\n"))?;
    server.change_config(&format!("{TOKEN}{TEAM}"))
}

async fn eider(server: &Server, arguments: &str) -> Result<String> {
    run(server, arguments, "by-hand-password\n").await
}

async fn log_in(server: &Server, user: &str, password: &str) -> Result<Client> {
    Client::log_in(Transport::Direct, server, (user, password), "desk").await
}

/// Sends a `muc#admin` or `muc#owner` request to [`ROOM`], and returns the summary of the answer.
async fn ask_room(client: &mut Client, kind: &str, payload: &str) -> Result<String> {
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#{kind}'>{payload}</query>");
    let iq = format!("<iq type='set' id='room' to='{ROOM}'>{query}</iq>");
    client.send(iq.as_bytes()).await?;
    let answer = client.until(|node| node.name == "iq" && node.attr("id") == Some("room"));
    Ok(answer.await?.summary())
}

async fn set_affiliation(client: &mut Client, jid: &str, affiliation: &str) -> Result<String> {
    let item = format!("<item jid='{jid}' affiliation='{affiliation}'/>");
    ask_room(client, "admin", &item).await
}

async fn works(server: &Server, token: &str) -> Result<bool> {
    let answer = server.api(token, "status", Value::Null).await?;
    ensure!(matches!(answer.status, 200 | 401), "{answer:?}");
    Ok(answer.status == 200)
}

async fn until(what: &str, mut is_done: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    let began = Instant::now();
    while !is_done().await? {
        ensure!(began.elapsed() < 8 * TIMEOUT, "timed out: {what}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

/// The operations that the configuration has run.
fn applied(server: &Server) -> Result<usize> {
    let entries = server.json_rows(&["audit", "--limit", "1000"])?;
    let own = entries
        .iter()
        .filter(|one| one["caller"] == "configuration");
    Ok(own.count())
}

fn findings(server: &Server, id: &str) -> Result<Vec<String>> {
    let all = server.json_rows(&["check", "--no-dns"])?;
    let found = all.iter().filter(|one| one["id"] == id);
    Ok(found.map(Value::to_string).collect())
}

/// Registers an account, whose password is `squatters-own`, with or without an invitation.
async fn register(server: &Server, name: &str, token: Option<&str>) -> Result<()> {
    let mut client = Client::connect(server, name, true).await?;
    client.open().await?;
    if let Some(token) = token {
        let preauth = format!("<preauth xmlns='urn:xmpp:pars:0' token='{token}'/>");
        client.ask("set", "preauth", &preauth).await?;
    }
    let form = format!(
        "<query xmlns='jabber:iq:register'><username>{name}</username><password>squatters-own</password></query>"
    );
    let answer = client.ask("set", "register", &form).await?.summary();
    ensure!(answer == "iq result", "{answer}");
    Ok(())
}

async fn restore(server: &Server, backup: &Path) -> Result<()> {
    block_in_place(|| server.terminate())?;
    eider(server, &format!("restore --replace {}", backup.display())).await?;
    block_in_place(|| server.run())
}

async fn with_team() -> Result<Server> {
    let server = Server::start(Kind::Eider, SERVER)?;
    eider(&server, "user add anna@localhost").await?;
    declare(&server, "declared-one", FIRST)?;
    let plan = eider(&server, "config plan").await?;
    ensure!(plan.contains(&format!("create room {ROOM}\n")), "{plan}");
    refused(&server, "config plan --check", "exit status: 8").await?;
    ensure!(applied(&server)? == 0);

    eider(&server, "reload").await?;
    assert_eq!(eider(&server, "config plan --check").await?, IN_SYNC);
    Ok(server)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_file_demotes_people_and_no_command_or_app_pretends_to() -> Result<()> {
    let server = with_team().await?;
    for command in [
        format!("room set {ROOM} --none Anna@localhost"),
        format!("room set {ROOM} --owner anna@localhost --member bot@localhost"),
        "group set 运维@localhost --remove bot@localhost".to_owned(),
        "group set 运维@localhost --no-room".to_owned(),
        "group remove 运维@localhost".to_owned(),
    ] {
        refused(&server, &command, "the configuration declares").await?;
    }
    assert_eq!(eider(&server, "config plan").await?, IN_SYNC);
    eider(&server, "group set 运维@localhost --add anna@localhost").await?;
    eider(&server, "group set 运维@localhost --remove anna@localhost").await?;

    server.change_config(&format!(
        "rooms = [{{ name = '{ROOM}', owners = ['anna@localhost'], members = ['bot@localhost'] }}]"
    ))?;
    eider(&server, "reload").await?;
    let shown = server.json_rows(&["room", "show", ROOM])?;
    assert_eq!(shown[0]["owners"], json!(["anna@localhost"]));
    assert_eq!(shown[0]["members"], json!(["bot@localhost"]));

    let mut anna = log_in(&server, "anna", "by-hand-password").await?;
    for (affiliation, expected) in [
        ("none", "not-allowed"),
        ("admin", "iq result"),
        ("member", "iq result"),
        ("outcast", "iq result"),
        ("none", "iq result"),
    ] {
        let answer = set_affiliation(&mut anna, "bot@localhost", affiliation).await?;
        ensure!(answer.ends_with(expected), "{affiliation}: {answer}");
    }
    let form = "<x xmlns='jabber:x:data' type='submit'>\
                <field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#roomconfig</value></field>\
                <field var='muc#roomconfig_roomowners'><value>bot@localhost</value></field></x>";
    let answer = ask_room(&mut anna, "owner", form).await?;
    ensure!(answer.ends_with("not-allowed"), "{answer}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_team_keeps_its_bot_and_rooms_in_the_file() -> Result<()> {
    let server = with_team().await?;
    log_in(&server, "bot", "declared-one").await?;
    let message = json!({ "from": "bot@localhost", "to": ROOM, "body": "built" });
    let sent = server.api(FIRST, "message-send", message).await?;
    ensure!(sent.status == 200, "{sent:?}");
    let shown = server.json_rows(&["room", "show", "ops@conference.localhost"])?;
    assert_eq!(shown[0]["members"], json!(["bot@localhost"]));

    // Declared parts are put back, and the others stay, also after a crash.
    eider(&server, "user passwd bot@localhost").await?;
    let change = "roomname=Mine roomdesc=Kept --member eve@far.example --admin anna@localhost";
    eider(&server, &format!("room set {ROOM} {change}")).await?;
    let before = applied(&server)?;
    server.kill();
    let plan =
        format!("change room {ROOM}: roomname, remove eve@far.example, member anna@localhost\n");
    assert_eq!(eider(&server, "config plan").await?, plan);
    block_in_place(|| server.run())?;
    until("the start", async || {
        Ok(eider(&server, "config plan").await? == IN_SYNC)
    })
    .await?;
    eider(&server, "reload").await?;
    assert_eq!(applied(&server)?, before + 1);
    assert!(
        eider(&server, &format!("room show {ROOM}"))
            .await?
            .contains("Kept")
    );
    log_in(&server, "bot", "by-hand-password").await?;

    declare(&server, "declared-two", FIRST)?;
    eider(&server, "reload").await?;
    log_in(&server, "bot", "declared-two").await?;

    let query = "room=%E8%AD%A6%E6%8A%A5@conference.localhost";
    for (rights, path, warnings) in [
        ("", format!("rooms/show?{query}"), 1),
        ("", format!("do/edit-room?{query}"), 4),
        ("", "do/edit-account?account=bot@localhost".to_owned(), 3),
        ("--host two.example", format!("run/room-set?{query}"), 0),
    ] {
        let (cookie, path) = (
            server.console_cookie(rights).await?,
            format!("/console/{path}"),
        );
        let page = server
            .http("GET", &path, &[("cookie", &cookie)], "")
            .await?;
        let found =
            page.body.matches("undone within").count() + page.body.matches("undoes").count();
        assert_eq!((page.status, found), (200, warnings), "{path}");
    }

    server.change_config("accounts = []\ngroups = []\nrooms = []")?;
    eider(&server, "reload").await?;
    log_in(&server, "bot", "declared-two").await?;
    eider(&server, &format!("room show {ROOM}")).await?;
    let told =
        std::fs::read_to_string(server.log_file())? + &eider(&server, "audit --json").await?;
    assert!(!told.contains("declared-") && !told.contains(FIRST));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_follows_its_entry_until_it_is_removed() -> Result<()> {
    let server = with_team().await?;
    let arguments = json!({ "name": "child", "scopes": ["all"] });
    let child = server.api(FIRST, "token-add", arguments).await?.json();
    let child = child["result"]["token"].as_str().context("no token")?;
    let working = async || -> Result<[bool; 3]> {
        eider(&server, "reload").await?;
        let (first, second) = (works(&server, FIRST).await?, works(&server, SECOND).await?);
        Ok([first, works(&server, child).await?, second])
    };
    assert_eq!(working().await?, [true, true, false]);

    declare(&server, "declared-one", "short")?;
    refused(&server, "reload", "32 to 256").await?;
    std::fs::remove_file(server.directory.join("token"))?;
    refused(&server, "reload", "cannot be read").await?;
    assert!(works(&server, FIRST).await?);

    declare(&server, "declared-one", FIRST)?;
    for narrower in [
        "['all:read']",
        "['all'], hosts = ['localhost']",
        "['all'], expires = '2020-01-01T00:00:00Z'",
    ] {
        server.change_config(&TOKEN.replace("['all']", narrower))?;
        eider(&server, "reload").await?;
        assert!(!works(&server, child).await?, "{narrower}");
    }

    declare(&server, "declared-one", SECOND)?;
    assert_eq!(working().await?, [false, false, true]);
    declare(&server, "declared-one", FIRST)?;
    assert_eq!(working().await?, [true, true, false]);
    server.change_config("accounts = []\ngroups = []\nrooms = []\ntokens = []")?;
    assert_eq!(working().await?, [false, false, false]);
    refused(&server, "token adopt ci", "belongs to the configuration").await?;
    declare(&server, "declared-one", FIRST)?;
    assert_eq!(working().await?, [true, true, false]);

    let error = eider(&server, &format!("token remove {FIRST}")).await.err();
    assert!(error.is_some_and(|error| error.to_string().contains("no token with this name")));
    assert!(!eider(&server, "audit --json").await?.contains(FIRST));
    eider(&server, "token remove ci").await?;
    assert_eq!(working().await?, [false, false, false]);
    assert!(findings(&server, "declared-conflict")?[0].contains("declare a new value"));
    declare(&server, "declared-one", SECOND)?;
    assert_eq!(working().await?, [false, false, true]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hooks_and_links_follow_the_scopes_of_their_token() -> Result<()> {
    let server = with_team().await?;
    server.change_config("hook_api.allow_jids = true")?;
    eider(&server, "reload").await?;
    let hook = json!({ "name": "spy", "events": ["report"], "jid": "anna@localhost" });
    for (operation, arguments) in [
        ("hook-add", hook),
        ("invitation-reset", json!({ "account": "anna@localhost" })),
        ("invitation-create", json!({ "groups": ["运维"] })),
        ("invitation-create", json!({})),
    ] {
        let answer = server.api(FIRST, operation, arguments).await?;
        ensure!(answer.status == 200, "{answer:?}");
    }
    // Whether the hook, the plain invitation, the group's invitation and the reset link work.
    let working = async |scopes: &str| -> Result<Vec<bool>> {
        server.change_config(&TOKEN.replace("['all']", scopes))?;
        eider(&server, "reload").await?;
        let mut all = server.json_rows(&["hook", "list"])?;
        all.extend(server.json_rows(&["invite", "list"])?);
        Ok(all.iter().map(|one| one["paused"].is_null()).collect())
    };
    assert_eq!(working("['all:read']").await?, [false; 4]);
    let some = "['hooks:write', 'invitations:write']";
    assert_eq!(working(some).await?, [true, true, false, false]);
    assert_eq!(working("['all']").await?, [true; 4]);

    // An earlier value has expired, but what it has created follows the entry.
    declare(&server, "declared-one", SECOND)?;
    assert_eq!(working("['all']").await?, [true, true, true, false]);
    assert_eq!(working("['all:read']").await?, [false; 4]);
    let expired = "['all'], expires = '2020-01-01T00:00:00Z'";
    assert_eq!(working(expired).await?, [false, true, false, false]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_users_own_and_administrators_ended_stays_so() -> Result<()> {
    let server = Server::start(Kind::Eider, SERVER)?;
    register(&server, "bot", None).await?;
    eider(&server, "user set bot@localhost --trust trusted").await?;
    let mut squatter = log_in(&server, "bot", "squatters-own").await?;
    let join =
        format!("<presence to='{ROOM}/me'><x xmlns='http://jabber.org/protocol/muc'/></presence>");
    squatter.send(join.as_bytes()).await?;
    squatter.until(|stanza| stanza.name == "presence").await?;
    eider(&server, "user add anna@localhost").await?;

    declare(&server, "declared-one", FIRST)?;
    let told = eider(&server, "reload").await?;
    assert!(told.contains("a user has registered this name") && told.contains("user's own room"));
    Client::log_in(
        Transport::Direct,
        &server,
        ("bot", "squatters-own"),
        "phone",
    )
    .await?;
    assert!(
        !eider(&server, &format!("room show {ROOM}"))
            .await?
            .contains("anna")
    );
    for affiliation in ["member", "none"] {
        let answer = set_affiliation(&mut squatter, "anna@localhost", affiliation).await?;
        assert_eq!(answer, "iq result");
    }

    // The cures.
    server.change_config(&TEAM.replace("complete = true\nsettings", "adopt = true\nsettings"))?;
    eider(
        &server,
        &format!("room set {ROOM} --owner eve@far.example --outcast anna@localhost"),
    )
    .await?;
    eider(&server, "reload").await?;
    let shown = eider(&server, &format!("room show {ROOM} --json")).await?;
    assert!(
        eider(&server, "audit --json")
            .await?
            .contains("persistentroom"),
        "{shown}"
    );
    eider(&server, "user remove bot@localhost").await?;
    assert!(eider(&server, "reload").await?.contains("it was removed"));
    eider(&server, "user release bot@localhost").await?;
    assert!(eider(&server, "reload").await?.contains("it was removed"));
    eider(&server, "user add bot@localhost").await?;
    eider(&server, "reload").await?;
    log_in(&server, "bot", "declared-one").await?;

    eider(&server, "user disable bot@localhost").await?;
    eider(&server, "room destroy ops@conference.localhost").await?;
    eider(&server, "reload").await?;
    assert!(log_in(&server, "bot", "declared-one").await.is_err());
    refused(&server, "room show ops@conference.localhost", "no room").await?;
    let found = findings(&server, "declared-conflict")?.join("\n");
    for cure in [
        "eider user enable bot@localhost",
        "eider room create ops@",
        "(banned): anna",
    ] {
        assert!(found.contains(cure), "{found}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn whoever_takes_a_listed_name_gets_nothing() -> Result<()> {
    let server = Server::start(Kind::Eider, SERVER)?;
    register(&server, "carl", None).await?;
    let old = server.directory.join("old.xml");
    std::fs::write(&old, document(&[user("emil", &[], 0)]))?;
    eider(&server, &format!("import {}", old.display())).await?;
    server.change_config(&format!(
        "accounts = [{{ name = 'bot@localhost', password = 'declared-one' }}, {{ name = 'carl@localhost', adopt = true }}]
         rooms = [{{ name = '{ROOM}', owners = ['bot@localhost'], admins = [
             'boss@localhost', 'carl@localhost', 'dora@localhost', 'emil@localhost'] }}]"
    ))?;
    let admins = async || -> Result<Value> {
        eider(&server, "reload").await?;
        Ok(server.json_rows(&["room", "show", ROOM])?[0]["admins"].clone())
    };
    assert_eq!(admins().await?, json!(["carl@localhost"]));

    eider(&server, "user remove carl@localhost").await?;
    eider(&server, "user release carl@localhost").await?;
    register(&server, "carl", None).await?;
    for (name, option) in [("boss", "--from=bot@localhost"), ("dora", "--name=dora")] {
        let link = server.json_rows(&["invite", option])?;
        let uri = link[0]["uri"].as_str().context("no URI")?;
        let (_, token) = uri.split_once("preauth=").context("no token")?;
        register(&server, name, token.split(';').next()).await?;
    }
    assert_eq!(admins().await?, json!(["dora@localhost"]));
    let plan = eider(&server, "config plan").await?;
    assert!(
        plan.contains("(self-registered): boss@localhost, carl@localhost")
            && plan.contains("may be self-registered): emil@localhost"),
        "{plan}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_password_that_a_restore_has_voided_is_reported() -> Result<()> {
    let server = with_team().await?;
    let backup = server.directory.join("team.backup");
    eider(&server, &format!("backup {}", backup.display())).await?;
    declare(&server, "declared-two", FIRST)?;
    eider(&server, "reload").await?;

    declare(&server, "declared-one", FIRST)?;
    restore(&server, &backup).await?;
    let told = eider(&server, "reload").await?;
    assert_eq!(told.matches("declare a new password").count(), 2, "{told}");
    assert!(log_in(&server, "bot", "declared-one").await.is_err());

    declare(&server, "declared-two", FIRST)?;
    eider(&server, "reload").await?;
    assert_eq!(eider(&server, "config plan").await?, IN_SYNC);
    log_in(&server, "bot", "declared-two").await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_from_before_the_declarations_revives_nothing() -> Result<()> {
    let server = Server::start(Kind::Eider, SERVER)?;
    let backup = server.directory.join("early.backup");
    eider(&server, &format!("backup {}", backup.display())).await?;
    let count = if is_long() { 500 } else { 4 };
    let account =
        |n| format!("[[accounts]]\nname = 'u{n}@two.example'\npassword = 'declared-{n}'\n");
    declare(&server, "declared-one", FIRST)?;
    let accounts = String::from_iter((0..count).map(account));
    let room =
        |name| format!("{{ name = '{name}@conference.two.example', owners = ['u2@two.example'] }}");
    let [ended, guarded, kept] = ["ended", "guarded", "kept"].map(room);
    server.change_config(&format!(
        "groups = []\nrooms = [{ended}, {guarded}, {kept}]\n{accounts}"
    ))?;
    eider(&server, "reload").await?;
    until("the accounts", async || {
        Ok(eider(&server, "config plan").await? == IN_SYNC)
    })
    .await?;
    eider(&server, "reload").await?;

    eider(&server, "token remove ci").await?;
    eider(&server, "user remove u0@two.example").await?;
    eider(&server, "user erase u1@two.example").await?;
    eider(&server, "user disable u2@two.example").await?;
    eider(&server, "user enable u2@two.example").await?;
    eider(&server, "user disable u3@two.example").await?;
    eider(&server, "room destroy ended@conference.two.example").await?;
    let ban = "room set guarded@conference.two.example --outcast eve@far.example";
    eider(&server, ban).await?;
    restore(&server, &backup).await?;
    eider(&server, "reload").await?;

    until("the others", async || {
        Ok(eider(&server, "room show kept@conference.two.example")
            .await
            .is_ok())
    })
    .await?;
    eider(&server, "user show u2@two.example").await?;
    for name in ["ended", "guarded"] {
        let show = format!("room show {name}@conference.two.example");
        refused(&server, &show, "no room").await?;
    }
    assert!(!works(&server, FIRST).await?);
    for name in ["u0", "u1", "u3"] {
        refused(
            &server,
            &format!("user show {name}@two.example"),
            "no account",
        )
        .await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_differ_change_nothing() -> Result<()> {
    let cluster = block_in_place(|| Cluster::start(3, SERVER))?;
    let members = &cluster.members;
    if older_binary().is_some() {
        declare(&members[0], "declared-one", FIRST)?;
        assert!(
            eider(&members[0], "reload")
                .await?
                .contains("applied later")
        );
        assert_eq!(findings(&members[0], "declared-members-differ")?.len(), 1);
        assert!(!works(&members[0], FIRST).await?);
        return Ok(());
    }
    eider(&members[0], "user add anna@localhost").await?;
    for member in members {
        assert_eq!(applied(member)?, 0);
        declare(member, "declared-one", FIRST)?;
        eider(member, "reload").await?;
    }
    let is_in_sync = async || Ok(eider(&members[0], "config plan").await? == IN_SYNC);
    until("the first declarations", is_in_sync).await?;

    // Only the secrets differ, and the keeper has the new ones.
    let keeper = block_in_place(|| cluster.await_keeper())?;
    let (others, before) = ([(keeper + 1) % 3, (keeper + 2) % 3], applied(&members[0])?);
    for member in [keeper, others[0]] {
        declare(&members[member], "declared-two", SECOND)?;
        assert!(
            eider(&members[member], "reload")
                .await?
                .contains("applied later")
        );
    }
    assert_eq!(
        findings(&members[keeper], "declared-members-differ")?.len(),
        1
    );
    assert_eq!(findings(&members[keeper], "member-configuration")?, [""; 0]);
    assert_eq!(applied(&members[0])?, before);
    assert!(works(&members[keeper], FIRST).await?);

    // The member with the old secrets stops, and comes back with them.
    let old = &members[others[1]];
    block_in_place(|| old.terminate())?;
    let is_in_sync = async || Ok(eider(&members[keeper], "config plan").await? == IN_SYNC);
    until("the new secrets", is_in_sync).await?;
    block_in_place(|| old.run())?;
    assert!(eider(old, "reload").await?.contains("applied later"));
    assert!(works(old, SECOND).await? && !works(old, FIRST).await?);
    log_in(old, "bot", "declared-two").await?;

    // The next keeper goes on.
    declare(old, "declared-two", SECOND)?;
    eider(old, "reload").await?;
    block_in_place(|| cluster.stop_together(&[keeper]))?;
    eider(old, &format!("room set {ROOM} roomname=Mine")).await?;
    eider(old, "reload").await?;
    until("the setting", async || {
        Ok(eider(old, "config plan").await? == IN_SYNC)
    })
    .await
}
