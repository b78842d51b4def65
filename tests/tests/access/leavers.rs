//! An administrator who is removed, or a member who leaves a group, leaves no right behind.

use anyhow::{Result, ensure};
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::scripts::client::{Client, Transport};
use serde_json::{Value, json};

use super::creators::log_in_to_console;
use super::{HOSTS, eider, expect, page};
use crate::commands::refused;

const ROOM: &str = "销售@conference.localhost";

async fn all(server: &Server, commands: &[&str]) -> Result<()> {
    for command in commands {
        eider(server, command).await?;
    }
    Ok(())
}

fn admins(server: &Server, host: &str) -> Result<Value> {
    Ok(server.json_rows(&["host", "show", host])?[0]["options"]["admins"].clone())
}

/// Runs a command, and returns its standard error.
fn warnings(server: &Server, words: &str) -> Result<String> {
    let output = server.command_line()?.args(words.split(' ')).output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(String::from_utf8(output.stderr)?)
}

#[tokio::test]
async fn the_next_owner_of_a_name_in_the_file_gets_its_rights_only_on_purpose() -> Result<()> {
    let server = Server::start(Kind::Eider, HOSTS)?;
    let signup = server.token("signup --scope accounts:write").await?;
    for root in ["root@one.example", "root@two.example"] {
        eider(&server, &format!("user add {root}")).await?;
        eider(&server, &format!("user remove {root}")).await?;
        refused(&server, &format!("user release {root}"), "--with-rights").await?;
        let account = json!({ "account": root, "password": "pencil" });
        let added = server.api(&signup, "user-add", account).await?;
        expect(&added, 200, r#""enabled":false"#)?;
        refused(&server, &format!("user enable {root}"), "--with-rights").await?;
        eider(&server, &format!("user disable {root}")).await?;
        refused(&server, &format!("user enable {root}"), "--with-rights").await?;
    }
    let log_in = async || log_in_to_console(&server, "root@one.example", "pencil").await;
    ensure!(log_in().await.is_err());

    // The first is the same person, and the second is somebody else.
    eider(&server, "user release root@one.example --with-rights").await?;
    eider(&server, "user enable root@one.example").await?;
    log_in().await?;
    server.change_config(&HOSTS.replace("'root@two.example'", ""))?;
    all(&server, &["reload", "user enable root@two.example"]).await
}

#[tokio::test]
async fn the_next_owner_of_a_domain_gets_no_rights_from_the_file() -> Result<()> {
    let server = Server::start(Kind::Eider, "alerts.recipients = ['ops@shop.test']")?;
    let before = [
        "host add shop.test --no-dns",
        "user add ops@shop.test",
        "host remove shop.test --erase",
        "host add shop.test --no-dns",
    ];
    all(&server, &before).await?;

    let tenant = server.token("app --scope all --host shop.test").await?;
    let account = "ops@shop.test";
    let add = json!({ "account": account, "password": "pencil" });
    let enable = json!({ "account": account, "enabled": true });
    let release = json!({ "account": account, "with_rights": true });
    for (operation, arguments, status, text) in [
        ("user-add", add, 200, r#""enabled":false"#),
        ("user-enable", enable, 409, "would get the rights"),
        ("user-release", release, 403, "whole server"),
    ] {
        let answer = server.api(&tenant, operation, arguments).await?;
        expect(&answer, status, text)?;
    }
    Ok(())
}

/// `first` removes the accounts, and `second` creates the next ones.
async fn removals_end_stored_admins(first: &Server, second: &Server) -> Result<()> {
    let people = "admins=安娜@localhost,bert@localhost,carl@localhost console_login=true";
    for host in ["shop.test", "closed.test"] {
        eider(first, &format!("host add {host} --no-dns {people}")).await?;
    }
    let before = [
        "host remove closed.test",
        "user add 安娜@localhost",
        "user add bert@localhost",
        "user remove 安娜@localhost",
        "user erase bert@localhost",
    ];
    all(first, &before).await?;

    eider(second, "host add closed.test --no-dns").await?;
    for host in ["shop.test", "closed.test"] {
        assert_eq!(admins(second, host)?, json!(["carl@localhost"]));
    }
    let added = eider(second, "user add bert@localhost").await?;
    ensure!(added.contains("can log in"), "{added}");
    let login = log_in_to_console(second, "bert@localhost", "pencil").await;
    ensure!(login.is_err());
    Ok(())
}

#[tokio::test]
async fn a_removal_takes_an_account_out_of_stored_admins() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    removals_end_stored_admins(&server, &server).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removal_takes_an_account_out_of_stored_admins_in_a_cluster() -> Result<()> {
    let cluster = Cluster::start(2, "")?;
    removals_end_stored_admins(&cluster.members[0], &cluster.members[1]).await
}

/// Anna owns the room, Bert is its admin, and Carl was a member before he joined the group. Dora is in another group of the room.
#[tokio::test]
async fn an_admin_leaves_the_room_with_the_group_and_those_who_stay_are_named() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    for name in ["anna", "bert", "carl", "dora"] {
        eider(&server, &format!("user add {name}@localhost")).await?;
    }
    for command in [
        format!("group add Sales@localhost anna@localhost bert@localhost --room {ROOM}"),
        format!("group add Other@localhost dora@localhost --room {ROOM}"),
        format!(
            "room set {ROOM} --owner anna@localhost --admin bert@localhost --member carl@localhost"
        ),
        "group set Sales@localhost --add carl@localhost".to_owned(),
    ] {
        eider(&server, &command).await?;
    }
    let finding = || -> Result<Option<String>> {
        let findings = server.json_rows(&["check", "--no-dns"])?;
        let found = findings
            .iter()
            .find(|one| one["id"] == "group-room-outsiders");
        Ok(found.map(Value::to_string))
    };
    assert_eq!(finding()?, None);
    let mut bert = Client::log_in(Transport::Direct, &server, ("bert", "pencil"), "desk").await?;
    let join = format!(
        "<presence to='{ROOM}/bert'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    bert.send(join.as_bytes()).await?;
    bert.until(|node| node.name == "presence").await?;

    let file = server.directory.join("people.csv");
    let list = "User name,Class\nanna,Other\nbert,Sales\ncarl,Sales\ndora,Other\n";
    std::fs::write(&file, list)?;
    let import = format!(
        "user import localhost {} --match-groups --dry-run",
        file.display()
    );
    let preview = warnings(&server, &import)?;
    ensure!(
        preview.contains("remove them there: anna@localhost\n"),
        "{preview}"
    );

    let remove = "group set Sales@localhost --remove anna@localhost bert@localhost Carl@localhost";
    let warned = warnings(&server, remove)?;
    let room = server.json_rows(&["room", "show", ROOM])?.remove(0);
    assert_eq!(room["admins"], json!([]));
    bert.until(|node| node.attr("type") == Some("unavailable"))
        .await?;

    let staying = "anna@localhost, carl@localhost";
    let cookie = server.console_cookie("").await?;
    let shown = page(
        &server,
        &cookie,
        "/console/groups/show?group=Sales@localhost",
    )
    .await?;
    expect(&shown, 200, staying)?;
    ensure!(finding()?.is_some_and(|text| text.contains(&format!("{staying}\""))));
    let cures = Vec::from_iter(
        warned
            .lines()
            .filter_map(|line| line.split_once("run: eider ")),
    );
    ensure!(cures.len() == 2, "{warned}");
    for (_, cure) in cures {
        eider(&server, cure).await?;
    }
    assert_eq!(finding()?, None);
    Ok(())
}
