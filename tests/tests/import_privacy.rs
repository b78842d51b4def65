//! Metronome's privacy lists apply after the import, and no later pass unblocks an address that is still blocked there.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, Transport};

use crate::commands::run;

const BLOCK: &str = "{ type = 'jid', value = 'pest@example.net', action = 'deny', order = 1 }";
const HIDE: &str = "{ type = 'jid', value = 'bert@localhost', action = 'deny', order = 2, ['presence-out'] = true }";

/// Imports Anna, whose default list has these rules, and her contacts Bert and Cleo. Returns the reports of a dry run and of the
/// import.
async fn import(server: &Server, rules: &[&str]) -> Result<String> {
    let root = server.directory.join("metronome");
    let contact = |name| format!("['{name}@localhost'] = {{ subscription = 'both' }};");
    let rules = rules.join(", ");
    let lists = format!("default = 'mine', lists = {{ mine = {{ items = {{ {rules} }} }} }}");
    let account = "password = 'pencil'";
    for (store, user, content) in [
        ("accounts", "anna", account),
        ("accounts", "bert", account),
        ("accounts", "cleo", account),
        ("roster", "anna", &(contact("bert") + &contact("cleo"))),
        ("roster", "bert", &contact("anna")),
        ("roster", "cleo", &contact("anna")),
        ("privacy", "anna", &lists),
    ] {
        let directory = root.join("localhost").join(store);
        std::fs::create_dir_all(&directory)?;
        let file = directory.join(format!("{user}.dat"));
        std::fs::write(file, format!("return {{ {content} }};"))?;
    }

    let command = format!("import {}", root.display());
    let dry_run = run(server, &format!("{command} --dry-run"), "").await?;
    Ok(dry_run + &run(server, &command, "").await?)
}

async fn log_in(server: &Server, user: &str) -> Result<Client> {
    Client::log_in(Transport::Direct, server, (user, "pencil"), "desk").await
}

async fn online(server: &Server, user: &str) -> Result<Client> {
    let mut client = log_in(server, user).await?;
    client.send(b"<presence/>").await?;
    client.until(|node| node.name == "presence").await?;
    Ok(client)
}

#[tokio::test]
async fn a_contact_from_whom_she_hid_does_not_see_her_online() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    import(&server, &[BLOCK, HIDE]).await?;
    let mut bert = online(&server, "bert").await?;
    let mut cleo = online(&server, "cleo").await?;
    let mut anna = online(&server, "anna").await?;

    let from = Some("anna@localhost/desk");
    cleo.until(|node| node.attr("from") == from).await?;
    // Her message is sent after her presence, and must be the first stanza that Bert gets from her.
    anna.send(b"<message to='bert@localhost/desk'><body>Hello</body></message>")
        .await?;
    let first = bert.until(|node| node.attr("from") == from).await?;
    ensure!(first.name == "message", "{first}");
    Ok(())
}

/// A list with only complete blocks is imported as a block list, so each of these passes changes the kind of the records.
#[tokio::test]
async fn a_block_outlasts_the_other_rules_of_its_list() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    for rules in [
        &[BLOCK][..],
        &[BLOCK, HIDE],
        &[BLOCK],
        &[HIDE],
        &[BLOCK, HIDE],
        &[BLOCK],
        &[BLOCK, HIDE],
        &[],
    ] {
        let reports = import(&server, rules).await?;
        let mut anna = log_in(&server, "anna").await?;
        let request = "<blocklist xmlns='urn:xmpp:blocking'/>";
        let blocked = anna.ask("get", "b", request).await?.to_string();
        anna.close().await?;

        let is_blocked = blocked.contains("pest@example.net");
        ensure!(is_blocked == rules.contains(&BLOCK), "{rules:?}: {blocked}");
        let is_listed_as_removed = reports.contains("blocked address pest@example.net");
        ensure!(!(is_blocked && is_listed_as_removed), "{reports}");
    }
    Ok(())
}
