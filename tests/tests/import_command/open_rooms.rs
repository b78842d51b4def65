//! The open rooms of a server that did not federate must not reach remote users unnoticed.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};

use super::import;

const FEDERATES: &str = "federation.enabled = true";
const NAMED: &str = "these rooms of conference.localhost: ball";
const NO_FEDERATION: &str = "('xmpp.server.socket.active', 'false')";
const ALLOWLIST: &str = "('xmpp.server.permission', 'whitelist')";
const BLOCKLIST: &str = "('xmpp.server.permission', 'blacklist')";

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
        (FEDERATES, NO_FEDERATION, "1, 0, NULL", false),
        (FEDERATES, NO_FEDERATION, "0, 0, 'mask'", false),
        ("", NO_FEDERATION, "0, 0, NULL", false),
        (rule, NO_FEDERATION, "0, 0, NULL", false),
    ] {
        let server = Server::plan(Kind::Eider, config)?;
        let report = import(&server, &dump(property, room), &["--dry-run"])?;
        ensure!(report.code == Some(0), "{report:?}");
        ensure!(report.has("warning", NAMED) == is_named, "{report:?}");
        let needs_flag = is_named && property == NO_FEDERATION;
        ensure!(
            report.has("warning", "--open-rooms") == needs_flag,
            "{report:?}"
        );
    }
    Ok(())
}

#[test]
fn the_rooms_of_a_closed_server_are_opened_only_on_request_and_without_their_past() -> Result<()> {
    for (property, was_closed) in [(NO_FEDERATION, true), (ALLOWLIST, true), (BLOCKLIST, false)] {
        let server = Server::plan(Kind::Eider, FEDERATES)?;
        let dump = dump(property, "0, 0, NULL");
        if was_closed {
            let report = import(&server, &dump, &[])?;
            ensure!(
                report.code == Some(1) && report.has("failure", NAMED),
                "{report:?}"
            );
        }

        let report = import(&server, &dump, &["--open-rooms"])?;
        ensure!(report.counts("account")[0] > 0, "{report:?}");
        let export = server.directory.join("export");
        let output = server.command_line()?.arg("export").arg(&export).output()?;
        ensure!(output.status.success(), "{output:?}");
        let room = std::fs::read_to_string(export.join("conference.localhost/ball.xml"))?;
        ensure!(room.contains("private-until") == was_closed, "{room}");
    }
    Ok(())
}
