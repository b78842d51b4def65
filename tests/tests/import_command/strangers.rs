//! The rights that the old server gives to an address do not go to somebody else who has that name on Eider, or takes it later.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, Transport};

use super::ended::row;
use super::{contacts, document, import};
use crate::commands::run;
use crate::invitations::register_by_invitation;

const PASSWORD: &str = "first-password";
const BOARD: &str = "board@conference.localhost";

fn account(name: &str, host: &str) -> String {
    row(host, name, "accounts", "created", "1")
}

fn contact(name: &str, host: &str, jid: &str) -> String {
    row(host, name, "roster", jid, r#"{"subscription":"both"}"#)
}

/// A members-only room that Anna owns, with Bert as a member, and with Eve banned.
fn board() -> String {
    let room = |key, json| row("conference.localhost", "board", "config", key, json);
    [
        room("_data", r#"{"persistent":true,"members_only":true}"#),
        room("anna@localhost", r#""owner""#),
        room("bert@localhost", r#""member""#),
        room("eve@localhost", r#""outcast""#),
    ]
    .concat()
}

fn affiliations(server: &Server) -> Result<Vec<String>> {
    let rows = server.json_rows(&["room", "affiliations", BOARD])?;
    let jids = rows.iter().filter_map(|row| row["jid"].as_str());
    let mut names = Vec::from_iter(jids.map(|jid| jid.replace("@localhost", "")));
    names.sort();
    Ok(names)
}

async fn invite(server: &Server, name: &str) -> Result<bool> {
    register_by_invitation(server, name, PASSWORD).await
}

/// Whether Anna's app may query the room's archive.
async fn anna_reads(server: &Server) -> Result<bool> {
    let mut anna = Client::log_in(Transport::Direct, server, ("anna", PASSWORD), "desk").await?;
    let query = format!("<iq type='set' id='q' to='{BOARD}'><query xmlns='urn:xmpp:mam:2'/></iq>");
    anna.send(query.as_bytes()).await?;
    let reply = anna
        .until(|node| node.name == "iq" && node.attr("id") == Some("q"))
        .await?;
    Ok(reply.attr("type") == Some("result"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_invitee_with_an_old_name_gets_no_room_and_no_contact() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    ensure!(invite(&server, "anna").await? && invite(&server, "eve").await?);
    let node = r#"{"config":{"access_model":"whitelist"},"affiliations":{"anna@localhost":"member"},"subscribers":{"anna@localhost":true}}"#;
    // Bert is imported before Anna's account is refused.
    let data = [
        account("bert", "localhost"),
        contact("bert", "localhost", "anna@localhost"),
        row("localhost", "bert", "pep", "urn:diary", node),
        account("anna", "localhost"),
        board(),
    ]
    .concat();
    for _ in 0..2 {
        let report = import(&server, &data, &[])?;
        for owner in ["bert", "board"] {
            let reason = format!("{owner}: anna@localhost exists on Eider");
            ensure!(report.has("skipped", &reason), "{report:?}");
        }
        assert_eq!(affiliations(&server)?, ["bert", "eve"]);
        ensure!(contacts(&server, "bert")?.is_empty() && !anna_reads(&server).await?);
        assert_eq!(node_relations(&server)?, 0);
    }

    run(&server, "user remove anna@localhost", "").await?;
    let report = import(&server, &data, &[])?;
    ensure!(report.code == Some(0), "{report:?}");
    assert_eq!(affiliations(&server)?, ["anna", "bert", "eve"]);
    assert_eq!(contacts(&server, "bert")?, ["anna"]);
    assert_eq!(node_relations(&server)?, 2);
    Ok(())
}

/// The number of Anna's affiliations with PEP nodes, and of her subscriptions to them.
fn node_relations(server: &Server) -> Result<i64> {
    let sql = "SELECT (SELECT count(*) FROM pubsub_affiliation WHERE jid = ?1) + (SELECT count(*) FROM pubsub_subscription WHERE jid = ?1)";
    let database = rusqlite::Connection::open(super::database(server))?;
    Ok(database.query_row(sql, ["anna@localhost"], |row| row.get(0))?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_confirmed_invitee_keeps_her_room_in_later_passes() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    ensure!(invite(&server, "anna").await?);
    ensure!(import(&server, &board(), &[])?.code == Some(8));
    ensure!(!anna_reads(&server).await?);
    for flags in [&["--recreate"][..], &[]] {
        let report = import(&server, &board(), flags)?;
        ensure!(report.code == Some(0), "{report:?}");
        ensure!(anna_reads(&server).await?);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rooms_can_come_before_their_members_whose_names_nobody_can_take() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let report = import(&server, &(account("bert", "localhost") + &board()), &[])?;
    ensure!(
        report.code == Some(0)
            && report.has("warning", "anna@localhost is a contact or has an")
            && !report.has("warning", "bert@localhost"),
        "{report:?}"
    );
    ensure!(!invite(&server, "anna").await?);
    // A ban reserves no name.
    ensure!(invite(&server, "eve").await?);

    import(&server, &account("anna", "localhost"), &["--partial"])?;
    run(&server, "user passwd anna@localhost", PASSWORD).await?;
    ensure!(anna_reads(&server).await?);

    // The rights end with the account, so its name can be released.
    run(&server, "user remove anna@localhost", "").await?;
    run(&server, "user release anna@localhost", "").await?;
    import(&server, &board(), &[])?;
    ensure!(invite(&server, "anna").await? && !anna_reads(&server).await?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_contact_on_another_host_stays_unless_that_host_was_moved_too() -> Result<()> {
    let hosts = "hosts = [{ name = 'localhost' }, { name = 'second.localhost' }]";
    let server = Server::start(Kind::Eider, hosts)?;
    ensure!(invite(&server, "anna").await?);
    let host = "second.localhost";
    let second = account("bert", host) + &contact("bert", host, "anna@localhost");
    let listed = || server.json_rows(&["roster", "list", "bert@second.localhost"]);
    ensure!(import(&server, &second, &[])?.code == Some(0) && listed()?.len() == 1);

    let report = import(&server, &(account("anna", "localhost") + &second), &[])?;
    ensure!(
        report.has("skipped", "bert: withdrawn") && listed()?.is_empty(),
        "{report:?}"
    );
    Ok(())
}

/// Starts a server whose configuration makes Anna an administrator, and imports and removes her.
async fn without_its_administrator(data: &str) -> Result<Server> {
    let config = "[[hosts]]\nname = 'localhost'\nadmins = ['anna@localhost']";
    let server = Server::start(Kind::Eider, config)?;
    ensure!(import(&server, data, &[])?.code == Some(0));
    run(&server, "user remove anna@localhost", "").await?;
    Ok(server)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_administrator_returns_only_after_a_release() -> Result<()> {
    let data = account("anna", "localhost");
    let server = without_its_administrator(&data).await?;
    let report = import(&server, &data, &["--recreate"])?;
    ensure!(report.has("skipped", "--with-rights"), "{report:?}");
    assert_eq!(run(&server, "user list --names", "").await?, "");

    run(&server, "user release anna@localhost --with-rights", "").await?;
    let report = import(&server, &data, &["--recreate"])?;
    ensure!(report.code == Some(0), "{report:?}");
    run(&server, "user show anna@localhost", "").await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_does_not_approve_a_removed_administrators_successor() -> Result<()> {
    let data = |is_disabled: bool| {
        let account = format!("<account xmlns='urn:eider:export:0' disabled='{is_disabled}'/>");
        document(&[format!("<user name='anna'>{account}</user>")])
    };
    let server = without_its_administrator(&data(false)).await?;
    run(&server, "user add anna@localhost", PASSWORD).await?;

    // The old server disables the account, and enables it again.
    import(&server, &data(true), &["--recreate"])?;
    import(&server, &data(false), &["--recreate"])?;
    let waiting = run(&server, "user list --disabled-by approval --names", "").await?;
    ensure!(waiting.contains("anna"), "{waiting}");
    Ok(())
}
