//! A restore gives back no membership, host, component, used invitation or deleted text, unless it is told to undo an accident.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, TIMEOUT, Transport};
use serde_json::{Value, json};

use super::{PASSWORD, back_up, clearings, contacts, file, items, policies, restore};
use crate::commands::run;

pub(super) const TEAM: &str = "team@conference.localhost";
const LOBBY: &str = "lobby@conference.localhost";
const GONE: &str = "gone@conference.localhost";
pub(super) const HISTORY: &str = "<query xmlns='urn:xmpp:mam:2'/>";
const SECRET: &str = "a-long-enough-secret\n";

pub(super) async fn log_in(server: &Server, user: &str) -> Result<Client> {
    Client::log_in(Transport::Direct, server, (user, PASSWORD), "desk").await
}

/// Sends a request, and returns its answer with the stanzas that precede it.
pub(super) async fn ask(client: &mut Client, to: &str, payload: &str) -> Result<String> {
    let request = format!("<iq type='set' id='q' to='{to}'>{payload}</iq>");
    client.send(request.as_bytes()).await?;
    let answer = client.until(|node| node.attr("id") == Some("q")).await?;
    let all = client.queue.drain(..).chain([answer]);
    Ok(all.map(|node| node.to_string()).collect())
}

pub(super) async fn history(server: &Server, user: &str, archive: &str) -> Result<String> {
    ask(&mut log_in(server, user).await?, archive, HISTORY).await
}

/// Sends a message to an account or to the team's room, and waits until it is stored.
async fn say(client: &mut Client, to: &str, id: &str, payload: &str) -> Result<()> {
    let kind = if to == TEAM { "groupchat" } else { "chat" };
    let message = format!("<message type='{kind}' to='{to}' id='{id}'>{payload}</message>");
    client.send(message.as_bytes()).await?;
    if to == TEAM {
        return client
            .until(|node| node.attr("id") == Some(id))
            .await
            .map(drop);
    }
    client.barrier().await
}

pub(super) async fn run_all(server: &Server, commands: &[&str]) -> Result<()> {
    for command in commands {
        run(server, command, SECRET).await?;
    }
    Ok(())
}

/// Returns Anna's session, which is in the team's room, and the tokens of an invitation for one person and of one for three.
async fn fill(server: &Server) -> Result<(Client, [String; 2])> {
    let users = ["anna", "bert", "carl", "dora", "emil"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    let team = format!(
        "room create {TEAM} --owner anna@localhost --admin bert@localhost --member carl@localhost --member dora@localhost \
         --member emil@localhost --member far@remote.test --outcast earlier@remote.test"
    );
    let lobby = format!(
        "room create {LOBBY} --owner anna@localhost --member emil@localhost membersonly=0 publicroom=1"
    );
    let link = format!("invite --from anna@localhost --room {LOBBY}");
    let gone =
        format!("room create {GONE} --owner anna@localhost membersonly=0 --member bert@localhost");
    let others = [
        "group add Sales@localhost anna@localhost carl@localhost dora@localhost",
        "host add shop.test --no-dns",
        "user add erased@shop.test",
        "user add owner@shop.test",
        "component add kept.localhost",
        "component add spy.localhost",
    ];
    run_all(server, &[&team, &lobby, &gone, &link]).await?;
    assert_eq!(rooms_of_links(server)?, [LOBBY]);
    run_all(server, &others).await?;

    let mut anna = log_in(server, "anna").await?;
    let join = format!(
        "<presence to='{TEAM}/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    anna.send(join.as_bytes()).await?;
    for (to, text) in [
        (TEAM, "agenda"),
        (TEAM, "blunder"),
        ("bert@localhost", "hello"),
        ("bert@localhost", "mistake"),
        ("carl@localhost", "private"),
    ] {
        say(&mut anna, to, text, &format!("<body>{text}</body>")).await?;
    }
    Ok((anna, [invite(server, "1")?, invite(server, "3")?]))
}

pub(super) fn invite(server: &Server, uses: &str) -> Result<String> {
    let rows = server.json_rows(&["invite", "--uses", uses])?;
    let uri = rows[0]["uri"].as_str().unwrap_or_default();
    let token = uri
        .split("preauth=")
        .nth(1)
        .and_then(|rest| rest.split(';').next());
    Ok(token.unwrap_or_default().to_owned())
}

fn rooms_of_links(server: &Server) -> Result<Vec<Value>> {
    let links = server.json_rows(&["invite", "list"])?;
    let rooms = links.iter().map(|link| link["room"].clone());
    Ok(rooms.filter(Value::is_string).collect())
}

/// Whether an invitation has created this account.
pub(super) async fn register(server: &Server, token: &str, name: &str) -> Result<bool> {
    let mut client = Client::connect_by(Transport::Direct, server, name).await?;
    client.open().await?;
    let preauth = format!("<preauth xmlns='urn:xmpp:pars:0' token='{token}'/>");
    let form = format!(
        "<query xmlns='jabber:iq:register'><username>{name}</username><password>{PASSWORD}</password></query>"
    );
    for request in [preauth, form] {
        if client.ask("set", "r", &request).await?.attr("type") != Some("result") {
            return Ok(false);
        }
    }
    Ok(true)
}

async fn take_away(server: &Server, anna: &mut Client, tokens: &[String; 2]) -> Result<()> {
    for (to, id) in [(TEAM, "blunder"), ("bert@localhost", "mistake")] {
        let retract = format!("<retract xmlns='urn:xmpp:message-retract:1' id='{id}'/>");
        say(anna, to, "retraction", &retract).await?;
    }
    let delete =
        "<conversation xmlns='urn:eider:conversations:0' jid='carl@localhost' deleted='true'/>";
    ask(anna, "anna@localhost", delete).await?;
    for (token, name) in tokens.iter().zip(["first", "second"]) {
        ensure!(register(server, token, name).await?);
    }

    let lower = format!(
        "room set {TEAM} --member bert@localhost --none carl@localhost --none dora@localhost --none far@remote.test \
         --outcast spam.test"
    );
    let pardon = format!("room set {TEAM} --member dora@localhost");
    let close = format!(
        "room set {LOBBY} membersonly=1 publicroom=0 passwordprotectedroom=1 roomsecret=sesame"
    );
    let destroy = format!("room destroy {GONE}");
    run_all(server, &[&lower, &pardon, &close, &destroy]).await?;
    let others = [
        // A group without a room is recognised after a rename.
        "group set Sales@localhost --rename Trade --remove carl@localhost dora@localhost",
        "group set Trade@localhost --add dora@localhost",
        "user remove emil@localhost",
        "user erase erased@shop.test",
        "host remove shop.test",
        "component remove spy.localhost",
    ];
    run_all(server, &others).await
}

pub(super) fn show(server: &Server, what: &str, name: &str) -> Result<Value> {
    Ok(server.json_rows(&[what, "show", name])?.remove(0))
}

/// Whether Bert can join a room without a password.
async fn admits_bert(server: &Server, room: &str) -> Result<bool> {
    let mut bert = log_in(server, "bert").await?;
    let own = format!("{room}/bert");
    let join =
        format!("<presence to='{own}'><x xmlns='http://jabber.org/protocol/muc'/></presence>");
    bert.send(join.as_bytes()).await?;
    let answer = bert.until(|node| node.attr("from") == Some(&own)).await?;
    Ok(answer.attr("type") != Some("error"))
}

async fn check_rights(server: &Server, tokens: &[String; 2]) -> Result<()> {
    let team = show(server, "room", TEAM)?;
    assert_eq!(team["admins"], json!([]));
    // A removed account comes back disabled, with its rooms.
    assert_eq!(
        team["members"],
        json!(["bert@localhost", "dora@localhost", "emil@localhost"])
    );
    assert_eq!(team["banned"], json!(["earlier@remote.test", "spam.test"]));
    assert_eq!(show(server, "room", LOBBY)?["public"], false);
    run(
        server,
        &format!("room set {LOBBY} passwordprotectedroom=0"),
        "",
    )
    .await?;
    ensure!(!admits_bert(server, LOBBY).await? && !admits_bert(server, GONE).await?);
    run(
        server,
        &format!("room set {GONE} passwordprotectedroom=0"),
        "",
    )
    .await?;
    ensure!(admits_bert(server, GONE).await?);
    let sales = show(server, "group", "Sales@localhost")?;
    assert_eq!(
        sales["members"],
        json!(["anna@localhost", "dora@localhost"])
    );

    let components = server.json_rows(&["component", "list"])?;
    let paused = Vec::from_iter(
        components
            .iter()
            .map(|one| one["paused"].to_string().contains("restored")),
    );
    assert_eq!(paused, [false, true], "{components:?}");
    assert_eq!(
        show(server, "host", "shop.test")?["info"]["state"],
        "removed"
    );
    run(server, "host add shop.test --no-dns", "").await?;
    let began = Instant::now();
    while run(server, "user list --host shop.test", "")
        .await?
        .contains("erased@")
    {
        ensure!(began.elapsed() < 4 * TIMEOUT, "{}", server.log_of_run());
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    run(server, "user show owner@shop.test", "").await?;

    ensure!(!register(server, &tokens[0], "third").await?);
    for (name, is_left) in [("third", true), ("fourth", true), ("fifth", false)] {
        assert_eq!(register(server, &tokens[1], name).await?, is_left, "{name}");
    }
    Ok(())
}

async fn check_texts(server: &Server) -> Result<()> {
    for (user, archive, kept, deleted) in [
        ("bert", TEAM, "agenda", "blunder"),
        ("bert", "bert@localhost", "hello", "mistake"),
        ("anna", "anna@localhost", "hello", "mistake"),
        ("anna", "anna@localhost", "hello", "private"),
        ("carl", "carl@localhost", "private", "mistake"),
    ] {
        let found = history(server, user, archive).await?;
        let has = |text: &str| found.contains(&format!(">{text}<"));
        ensure!(has(kept) && !has(deleted), "{user}: {found}");
    }
    Ok(())
}

/// Fills the server, writes a backup, takes things away, and restores the backup after `empty` has replaced the database.
async fn removals_stay(server: &Server, empty: impl Fn() -> Result<()>) -> Result<()> {
    let (mut anna, tokens) = fill(server).await?;
    contacts::fill(server).await?;
    items::fill(server).await?;
    clearings::fill(server).await?;
    policies::fill(server).await?;
    let backup = back_up(server, "backup").await?;
    take_away(server, &mut anna, &tokens).await?;
    contacts::take_away(server).await?;
    items::take_away(server).await?;
    clearings::take_away(server).await?;
    policies::take_away(server).await?;
    drop(anna);
    server.terminate()?;
    empty()?;
    let said = restore(server, &backup, &["--replace"])?;
    for hint in [
        format!("eider room set {TEAM} --admin bert@localhost"),
        format!("eider room destroy {GONE}"),
        format!("eider room set {LOBBY} roomsecret="),
        "eider group set Sales@localhost --add carl@localhost".to_owned(),
        "eider host add shop.test".to_owned(),
        "eider component adopt spy.localhost".to_owned(),
        "copies of messages: 3, chats: 1".to_owned(),
        "--undo-since".to_owned(),
    ] {
        ensure!(said.contains(&hint), "{hint}: {said}");
    }
    let recorded = std::fs::read_to_string(file(server))?;
    for text in ["@localhost", "sesame", "mistake", "long-enough"] {
        ensure!(!recorded.contains(text), "{recorded}");
    }

    server.run()?;
    // Emil may have the link into the lobby.
    assert_eq!(rooms_of_links(server)?, [""; 0]);
    check_texts(server).await?;
    contacts::check(server).await?;
    items::check(server, &said).await?;
    clearings::check(server, &said).await?;
    policies::check(server, &said).await?;
    check_rights(server, &tokens).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removals_and_deletions_stay_on_sqlite() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    // The replaced database knows all of them.
    removals_stay(&server, || Ok(std::fs::remove_file(file(&server))?)).await?;
    items::check_expiry(&server)
}

/// Runs a test with a server on PostgreSQL, and a function that gives the stopped server an empty database.
pub(super) async fn on_postgresql(
    test: impl AsyncFnOnce(&Server, &dyn Fn() -> Result<()>) -> Result<()>,
) -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    let config = |name| {
        anyhow::Ok(format!(
            "storage = {{ engine = 'postgres', dsn = '{}' }}",
            database.database(name)?
        ))
    };
    let server = Server::start(Kind::Eider, &config("original")?)?;
    test(&server, &|| {
        // The stop's last copy has a short timeout, so another run writes the file again.
        std::fs::remove_file(file(&server))?;
        server.run()?;
        let began = Instant::now();
        while !file(&server).exists() {
            ensure!(began.elapsed() < 4 * TIMEOUT, "{}", server.log_of_run());
            std::thread::sleep(Duration::from_millis(100));
        }
        server.terminate()?;
        server.change_config(&config("restored")?)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removals_and_deletions_stay_on_postgresql() -> Result<()> {
    on_postgresql(async |server, empty| removals_stay(server, empty).await).await
}

fn undo_since(server: &Server, backup: &Path, time: &str) -> Result<String> {
    server.terminate()?;
    let said = restore(server, backup, &["--replace", "--undo-since", time])?;
    server.run()?;
    Ok(said)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_accident_is_undone_and_what_came_before_it_stays() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let users = ["anna", "bert", "carl"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    let team = format!(
        "room create {TEAM} --owner anna@localhost --member bert@localhost --member carl@localhost"
    );
    run(&server, &team, "").await?;
    let mut anna = log_in(&server, "anna").await?;
    let join = format!(
        "<presence to='{TEAM}/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    anna.send(join.as_bytes()).await?;
    say(&mut anna, TEAM, "agenda", "<body>agenda</body>").await?;
    drop(anna);
    let backup = back_up(&server, "backup").await?;
    run(
        &server,
        &format!("room set {TEAM} --none carl@localhost"),
        "",
    )
    .await?;
    run(
        &server,
        &format!("room set {TEAM} --none bert@localhost"),
        "",
    )
    .await?;
    run(&server, &format!("room destroy {TEAM}"), "").await?;

    // The accident begins with Bert's removal.
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    let sql = "SELECT max(at) FROM revocation WHERE subject LIKE 'member %'";
    let accident = database.query_row(sql, [], |row| row.get(0))?;
    drop(database);
    let said = undo_since(&server, &backup, &eider_xmpp::datetime::format(accident))?;
    ensure!(said.contains("that were undone: 2"), "{said}");
    let undone = format!("undone: the destruction of the room {TEAM}");
    ensure!(said.contains(&undone), "{said}");
    ensure!(
        said.contains("none of bert@") && !said.contains("none of carl@"),
        "{said}"
    );
    assert_eq!(
        show(&server, "room", TEAM)?["members"],
        json!(["bert@localhost"])
    );
    ensure!(admits_bert(&server, TEAM).await?);
    ensure!(history(&server, "bert", TEAM).await?.contains(">agenda<"));

    // Another copy of the file may have the deletion of the room's archive, which must not count as lost.
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    let sql = "SELECT count(*) FROM revocation WHERE subject LIKE 'cleared %'";
    assert_eq!(database.query_row(sql, [], |row| row.get::<_, i64>(0))?, 1);
    drop(database);
    an_earlier_change_of_the_same_account_stays(&server, &backup).await
}

/// Bert's password is replaced, and then his account is removed by accident.
async fn an_earlier_change_of_the_same_account_stays(server: &Server, backup: &Path) -> Result<()> {
    let last_change = || -> Result<i64> {
        let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
        let sql = "SELECT max(at) FROM revocation WHERE subject LIKE 'account %'";
        Ok(database.query_row(sql, [], |row| row.get(0))?)
    };
    server.terminate()?;
    run(server, "user passwd bert@localhost", "second-password\n").await?;
    let accident = eider_xmpp::datetime::format(last_change()? + 1);
    run(server, "user remove bert@localhost", "").await?;
    let removed_at = last_change()?;

    let said = restore(server, backup, &["--replace", "--undo-since", &accident])?;
    for (sentence, is_expected) in [
        ("the password of bert@localhost was replaced", true),
        ("undone: the new password", false),
        ("undone: the disabling or removal of bert@localhost", true),
        ("bert@localhost was disabled or removed", false),
    ] {
        ensure!(said.contains(sentence) == is_expected, "{sentence}: {said}");
    }
    // With an earlier time, the next start would repeat the removal.
    assert_eq!(last_change()?, removed_at);
    Ok(())
}
