//! Accounts and groups belong to one entry of the source, and not to its name.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server, Slapd};
use eider_tests::scripts::run::PASSWORD;

use super::{
    config, directory, ended, failure, gets, is_disabled, online, say, token_login, until,
    with_token,
};
use crate::commands::{refused, run};

const GROUP: &str = "dn: cn=Class,ou=groups,dc=example,dc=org";
const BCRYPT_OF_PENCIL: &str = "$2b$04$70yVJrxF1crWWica7iWWQeiG5OEwCpBk/h1tso.XWiuBKJyb6zs2W";

fn recreate(slapd: &Slapd, user: &str) -> Result<()> {
    slapd.change(&format!("dn: {}\nchangetype: delete\n", Slapd::dn(user)))?;
    slapd.add_user(user, PASSWORD)
}

async fn is_shut_out(server: &Server, user: &str) -> Result<()> {
    let refusal = failure(server, user, PASSWORD).await?;
    ensure!(refusal.contains("account-disabled"), "{refusal}");
    refused(
        server,
        &format!("user test {user}@localhost"),
        "eider user rebind",
    )
    .await
}

pub async fn scenario(slapd: &Slapd, [first, second, third]: [&Server; 3]) -> Result<()> {
    slapd.add_user("mia", PASSWORD)?;
    let (mut mia, mut carl) = (online(first, "mia").await?, online(second, "carl").await?);
    recreate(slapd, "mia")?;
    is_shut_out(third, "mia").await?;
    assert_eq!(ended(&mut mia).await?, "not-authorized");
    say(&mut carl, "mia").await?;
    carl.barrier().await?;

    let printed = run(second, "user rebind localhost", "").await?;
    ensure!(printed.contains("--include-disabled: 1"), "{printed}");
    is_shut_out(first, "mia").await?;
    run(third, "user rebind mia@localhost", "").await?;
    gets(&mut online(second, "mia").await?, "mia").await?;
    carl.close().await
}

#[tokio::test]
async fn a_new_entry_gets_the_account_only_by_command() -> Result<()> {
    let slapd = directory(&["carl"])?;
    let server = Server::start(Kind::Eider, &config(&slapd, "recheck_seconds = 1"))?;
    scenario(&slapd, [&server; 3]).await
}

#[tokio::test]
async fn accounts_bind_at_their_next_lookup_and_a_mismatch_deletes_nothing() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let file = server.directory.join("people");
    let table = rusqlite::Connection::open(&file)?;
    table.execute_batch("CREATE TABLE people (name, id); INSERT INTO people (name) VALUES ('anna'), ('bert'), ('zoe')")?;
    let query = format!(
        "SELECT '{BCRYPT_OF_PENCIL}' AS password, id AS permanent_id FROM people WHERE name = $1"
    );
    server.change_config(&format!(
        "[[hosts]]\nname = 'localhost'\n[hosts.source]\nkind = 'sql'\nrecheck_seconds = 1\n\
         sql = {{ path = {file:?}, query = {query:?} }}"
    ))?;
    server.run()?;
    let (mut anna, token) = with_token(&server).await?;
    let (mut bert, mut zoe) = (
        online(&server, "bert").await?,
        online(&server, "zoe").await?,
    );
    table.execute_batch("DELETE FROM people WHERE name = 'bert'")?;
    ended(&mut bert).await?;

    // The source begins to show ids, but has already lost bert. Zoe's logout shows that a round has passed.
    table.execute_batch("UPDATE people SET id = rowid, name = replace(name, 'zoe', 'bert')")?;
    ended(&mut zoe).await?;
    is_shut_out(&server, "bert").await?;
    online(&server, "anna").await?;

    table.execute_batch("UPDATE people SET id = id + 10")?;
    ended(&mut anna).await?;
    assert_eq!(token_login(&server, &token).await?, "failure");
    refused(&server, "user rebind zoe@localhost", "not a user of").await?;
    run(&server, "user rebind localhost --include-disabled", "").await?;
    until("anna is back", async || {
        Ok(!is_disabled(&server, "anna").await?)
    })
    .await?;
    assert_eq!(token_login(&server, &token).await?, "success");

    table.execute_batch("UPDATE people SET id = NULL")?;
    let refusal = failure(&server, "anna", PASSWORD).await?;
    ensure!(refusal.contains("internal-server-error"), "{refusal}");
    Ok(())
}

#[tokio::test]
async fn a_new_group_does_not_inherit_the_room() -> Result<()> {
    let slapd = directory(&["anna", "bert", "carl"])?;
    let add_group = |users: [&str; 2]| {
        let [one, other] = users.map(Slapd::dn);
        slapd.change(&format!(
            "{GROUP}\nobjectClass: groupOfNames\nmember: {one}\nmember: {other}\n"
        ))
    };
    let with_groups = "group_base = 'ou=groups,dc=example,dc=org'\nbind_dn";
    let server = Server::start(
        Kind::Eider,
        &config(&slapd, "").replace("bind_dn", with_groups),
    )?;
    let members = async || {
        run(&server, "group sync localhost", "").await?;
        let shown = run(&server, "group show Class@localhost", "").await?;
        let names = shown
            .lines()
            .filter_map(|line| line.strip_suffix("@localhost"));
        anyhow::Ok(Vec::from_iter(names).join(" "))
    };
    // The earlier carl does not get the groups of the new one.
    online(&server, "carl").await?;
    recreate(&slapd, "carl")?;
    add_group(["anna", "carl"])?;
    assert_eq!(members().await?, "anna");
    run(
        &server,
        "group set Class@localhost --room class@conference.localhost",
        "",
    )
    .await?;

    slapd.change(&format!("{GROUP}\nchangetype: delete\n"))?;
    add_group(["bert", "carl"])?;
    assert_eq!(members().await?, "anna");
    run(&server, "user rebind localhost", "").await?;
    assert_eq!(members().await?, "bert carl");
    Ok(())
}
