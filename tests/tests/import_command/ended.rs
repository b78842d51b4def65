//! What has ended on either server stays ended after a later pass of `eider import`: memberships, accounts and rooms.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};
use serde_json::json;

use super::guesses::removes;
use super::{document, import};

/// A row of Prosody's SQL storage.
pub(super) fn row(host: &str, user: &str, store: &str, key: &str, json: &str) -> String {
    format!(
        "INSERT INTO prosody (host, \"user\", store, key, type, value) VALUES ('{host}', '{user}', '{store}', '{key}', 'json', '{json}');\n"
    )
}

#[test]
fn a_group_keeps_the_removals_of_both_servers() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let data = |members: &[&str], everybody: bool| {
        let user =
            |name| format!("<user name='{name}'><account xmlns='urn:eider:export:0'/></user>");
        let mut parts = ["anna", "bert", "cleo", "dora", "emil"].map(user).to_vec();
        let members = Vec::from_iter(
            members
                .iter()
                .map(|name| format!("<member name='{name}'/>")),
        );
        parts.push(format!(
            "<group xmlns='urn:eider:export:0' name='Team' everybody='{everybody}'>{}</group>",
            members.concat()
        ));
        document(&parts)
    };
    import(&server, &data(&["anna", "bert", "cleo"], true), &[])?;
    let change = "group set Team@localhost --remove bert@localhost --add dora@localhost";
    server.json_rows(&Vec::from_iter(change.split(' ')))?;

    let second = data(&["anna", "bert", "emil"], false);
    removes(&server, &second, &[], &["membership of the group Team"])?;
    let shown = server
        .json_rows(&["group", "show", "Team@localhost"])?
        .remove(0);
    let expected = json!(["anna@localhost", "dora@localhost", "emil@localhost"]);
    ensure!(
        shown["members"] == expected && shown["everybody"] == false,
        "{shown}"
    );

    server.json_rows(&["group", "remove", "Team@localhost"])?;
    let report = import(&server, &second, &[])?;
    ensure!(report.counts("group") == [0, 0, 1], "{report:?}");
    Ok(())
}

#[test]
fn tombstones_of_prosody_hold_names_and_end_what_an_earlier_pass_imported() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let account = |name| row("localhost", name, "accounts", "created", "1");
    let room = |name, key, json| row("conference.localhost", name, "config", key, json);
    let first = [
        account("anna"),
        account("bert"),
        room("tea", "_data", r#"{"persistent":true}"#),
        room("tea", "anna@localhost", r#""owner""#),
    ];
    import(&server, &first.concat(), &[])?;

    // Anna's account was deleted and created again.
    let tombstone = |name| row("localhost", "", "tombstones", name, "1700000000");
    let destroyed = r#"{"destroyed":true,"locked":9000000000}"#;
    let second = [
        account("anna"),
        ["anna", "bert", "cleo"].map(tombstone).concat(),
        room("tea", "_data", destroyed),
        room("cake", "_data", destroyed),
    ];
    let ended = [
        "access to the room, which is closed",
        "access to the account, which is disabled",
    ];
    removes(&server, &second.concat(), &[], &ended)?;
    let bert = server
        .json_rows(&["user", "show", "bert@localhost"])?
        .remove(0);
    ensure!(bert["enabled"] == false, "{bert}");
    ensure!(
        server
            .json_rows(&["room", "affiliations", "tea@conference.localhost"])?
            .is_empty()
    );
    let tea = server.json_rows(&["room", "show", "tea@conference.localhost"])?;
    let mut settings = tea[0]["settings"].as_array().into_iter().flatten();
    ensure!(
        settings.any(|one| one["name"] == "hidehistory" && one["values"][0] == "1"),
        "{tea:?}"
    );
    let database = rusqlite::Connection::open(super::database(&server))?;
    let reserved: String =
        database.query_row("SELECT group_concat(name) FROM room_gone", [], |row| {
            row.get(0)
        })?;
    ensure!(reserved == "cake", "{reserved}");

    // Releasing a name fails unless it is held.
    let is_released = || {
        let mut command = server.command_line()?;
        let output = command
            .args(["user", "release", "cleo@localhost"])
            .output()?;
        anyhow::Ok(output.status.success())
    };
    ensure!(is_released()?);
    import(&server, &second.concat(), &[])?;
    ensure!(!is_released()?);
    Ok(())
}

#[test]
fn accounts_and_rooms_that_are_merely_missing_stop_a_pass_without_a_flag() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let with_room = |name| {
        let room = |key, json| row("conference.localhost", name, "config", key, json);
        row("localhost", name, "accounts", "created", "1")
            + &room("_data", r#"{"persistent":true}"#)
            + &room("anna@localhost", r#""owner""#)
    };
    let second = with_room("anna");
    import(&server, &(with_room("bert") + &second), &[])?;

    let report = import(&server, &(with_room("cleo") + &second), &[])?;
    ensure!(
        report.code == Some(1) && report.has("failure", "lacks 2 of the accounts"),
        "{report:?}"
    );
    ensure!(server.json_rows(&["user", "list"])?.len() == 2);

    for (flags, is_named) in [
        (&["--dry-run"][..], true),
        (&["--partial"], true),
        (&["--complete"], false),
        (&[], false),
    ] {
        let report = import(&server, &second, flags)?;
        for address in ["bert@localhost", "bert@conference.localhost"] {
            let warning = format!("{address} is from an earlier import");
            ensure!(report.has("warning", &warning) == is_named, "{report:?}");
        }
        let will_stop = report.has("warning", "so the import will stop; if they were deleted");
        ensure!(
            report.code == Some(0) && will_stop == flags.contains(&"--dry-run"),
            "{report:?}"
        );
        ensure!(!report.has("warning", "anna@"), "{report:?}");
    }
    Ok(())
}

#[tokio::test]
async fn the_room_of_a_circle_follows_its_group() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let account = |name| row("localhost", name, "accounts", "created", "1");
    let room = |key, json| row("conference.localhost", "home", "config", key, json);
    let circle = |store, key, json| row("localhost", "id", store, key, json);
    let data = [
        ["anna", "bert", "cleo"].map(account).concat(),
        room("_data", r#"{"persistent":true,"members_only":true}"#),
        room("anna@localhost", r#""member""#),
        room("bert@localhost", r#""member""#),
        circle("group_info", "name", r#""Family""#),
        circle(
            "group_info",
            "mucs",
            r#"["home@conference.localhost","more@conference.localhost"]"#,
        ),
        circle("groups", "anna", "{}"),
        circle("groups", "bert", "{}"),
    ];
    for _ in 0..2 {
        let report = import(&server, &data.concat(), &[])?;
        let lines = format!("{:?}", report.lines);
        ensure!(
            report.code == Some(0) && lines.contains("new members of the circle"),
            "{report:?}"
        );
    }

    let change = "group set Family@localhost --remove bert@localhost --add cleo@localhost";
    server.json_rows(&Vec::from_iter(change.split(' ')))?;
    let shown = server.json_rows(&["room", "show", "home@conference.localhost"])?;
    assert_eq!(
        shown[0]["members"],
        json!(["anna@localhost", "cleo@localhost"])
    );
    Ok(())
}

/// In the sample, the group of Juliet and Tybalt is a member of the room. Juliet owns it, and Romeo is a member in person.
#[tokio::test]
async fn a_room_of_openfire_follows_the_group_that_is_its_member() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let dump = include_str!("../../../server/import/tests/data/openfire.sql");
    let dump = dump.replace("example.org", "localhost");
    let dump = dump.replace(
        "('capulets', 'tybalt', 0)",
        "('capulets', 'tybalt', 0), ('capulets', 'romeo', 0)",
    );
    for _ in 0..2 {
        let report = import(&server, &dump, &[])?;
        ensure!(report.code == Some(0), "{report:?}");
    }

    let leave = ["juliet", "romeo", "tybalt"].map(|name| format!("--remove {name}@localhost"));
    let change = format!(
        "group set Capulets@localhost --add nurse@localhost {}",
        leave.join(" ")
    );
    server.json_rows(&Vec::from_iter(change.split(' ')))?;
    let shown = server.json_rows(&["room", "show", "ball@conference.localhost"])?;
    assert_eq!(
        shown[0]["members"],
        json!(["nurse@localhost", "romeo@localhost"])
    );
    ensure!(shown[0]["owners"].to_string().contains("juliet@localhost"));
    Ok(())
}
