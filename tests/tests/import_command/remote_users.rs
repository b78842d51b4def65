//! The open rooms and the profiles of a server that did not federate must not reach remote users unnoticed.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};

use super::{import, import_path};

const FEDERATES: &str = "federation.enabled = true";
const NAMED: &str = "these rooms of conference.localhost: ball";
const PROFILES: &str = "read the profiles of localhost";
const NO_FEDERATION: &str = "('xmpp.server.socket.active', 'false')";
const ALLOWLIST: &str = "('xmpp.server.permission', 'whitelist')";
const BLOCKLIST: &str = "('xmpp.server.permission', 'blacklist')";
const LATER_MESSAGE: &str = "INSERT INTO ofMucConversationLog (roomID, messageID, sender, nickname, logTime, body, stanza) \
    VALUES (7, 2, 'juliet@localhost/balcony', 'Jules', '001710000000000', 'Later', NULL);\n";

/// A dump of Openfire with this property. Its room has these values for `membersOnly`, `canInvite` and `roomPassword`, and its
/// occupants could query all messages.
fn dump(property: &str, room: &str) -> String {
    let sample = include_str!("../../../server/import/tests/data/openfire.sql");
    let sample = sample.replace("1, 0, 'mask'", room);
    let sample = sample.replace("example.org", "localhost");
    format!(
        "{sample}INSERT INTO ofProperty (name, propValue) VALUES ('conversation.roomArchiving', 'true'), {property};\n"
    )
}

#[test]
fn a_dry_run_names_the_rooms_that_any_server_could_join() -> Result<()> {
    let rule = "federation.rules = [{ hosts = ['localhost'], allow = false }]";
    for (config, property, room, is_named) in [
        (FEDERATES, BLOCKLIST, "0, 0, NULL", true),
        (FEDERATES, NO_FEDERATION, "0, 0, NULL", true),
        (FEDERATES, BLOCKLIST, "1, 0, NULL", false),
        (FEDERATES, BLOCKLIST, "0, 0, 'mask'", false),
        ("", NO_FEDERATION, "0, 0, NULL", false),
        (rule, NO_FEDERATION, "0, 0, NULL", false),
    ] {
        let server = Server::plan(Kind::Eider, config)?;
        let report = import(&server, &dump(property, room), &["--dry-run"])?;
        ensure!(report.code == Some(0), "{report:?}");
        ensure!(report.has("warning", NAMED) == is_named, "{report:?}");
        let federates = config == FEDERATES;
        ensure!(report.has("warning", PROFILES) == federates, "{report:?}");
        ensure!(
            report.has("warning", "--allow-remote-users") == is_named,
            "{report:?}"
        );
    }
    Ok(())
}

fn export(server: &Server, name: &str) -> Result<PathBuf> {
    let path = server.directory.join(name);
    let output = server.command_line()?.arg("export").arg(&path).output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(path)
}

/// The time of the last message that non-members do not read.
fn private_until(server: &Server, export_name: &str) -> Result<Option<String>> {
    let file = export(server, export_name)?.join("conference.localhost/ball.xml");
    let room = std::fs::read_to_string(file)?;
    let value = room.split_once("private-until=");
    let value = value.and_then(|(_, rest)| rest.split(['"', '\'']).nth(1));
    Ok(value.map(str::to_owned))
}

#[test]
fn rooms_are_opened_only_on_request_and_later_passes_keep_the_answer() -> Result<()> {
    for (property, choice, is_withheld) in [
        (NO_FEDERATION, "without-history", true),
        (ALLOWLIST, "with-history", true),
        (BLOCKLIST, "without-history", true),
        (BLOCKLIST, "with-history", false),
    ] {
        let server = Server::plan(Kind::Eider, FEDERATES)?;
        let dump = dump(property, "0, 0, NULL");
        let report = import(&server, &dump, &[])?;
        ensure!(
            report.code == Some(1) && report.has("failure", NAMED),
            "{report:?}"
        );
        ensure!(report.has("failure", PROFILES), "{report:?}");

        let report = import(&server, &dump, &["--allow-remote-users", choice])?;
        ensure!(report.counts("account")[0] > 0, "{report:?}");
        let first = private_until(&server, "first")?;
        ensure!(first.is_some() == is_withheld, "{property} {choice}");

        let report = import(&server, &format!("{dump}{LATER_MESSAGE}"), &[])?;
        ensure!(report.counts("account")[1] > 0, "{report:?}");
        let second = private_until(&server, "second")?;
        ensure!(
            (second != first) == is_withheld,
            "{property} {choice}: {second:?}"
        );
    }
    Ok(())
}

#[test]
fn the_profiles_of_a_closed_server_are_opened_only_on_request() -> Result<()> {
    let server = Server::plan(Kind::Eider, FEDERATES)?;
    let dump = dump(NO_FEDERATION, "1, 0, NULL");
    let report = import(&server, &dump, &[])?;
    ensure!(report.code == Some(1), "{report:?}");
    ensure!(report.has("failure", PROFILES), "{report:?}");

    let report = import(&server, &dump, &["--allow-remote-users", "without-history"])?;
    ensure!(report.counts("vcard")[0] > 0, "{report:?}");

    let report = import(&server, &dump, &[])?;
    ensure!(report.counts("account")[1] > 0, "{report:?}");
    Ok(())
}

#[test]
fn an_export_shows_whether_its_host_admitted_any_server() -> Result<()> {
    for (config, was_open) in [(FEDERATES, true), ("", false)] {
        let old = Server::plan(Kind::Eider, config)?;
        let dump = dump(BLOCKLIST, "0, 0, NULL");
        import(&old, &dump, &["--allow-remote-users", "with-history"])?;

        let new = Server::plan(Kind::Eider, FEDERATES)?;
        let report = import_path(&new, &export(&old, "export")?, &[])?;
        ensure!((report.counts("account")[0] > 0) == was_open, "{report:?}");
        ensure!(
            report.has("failure", "did not federate") != was_open,
            "{report:?}"
        );
    }
    Ok(())
}
