//! Accounts and groups belong to one entry of the source, and not to its name.
//!
//! An account is *bound* to its entry's permanent id. If the name gets another id, as after `recreate`, that is a *mismatch*: the
//! account is disabled until `eider user rebind`. Given a host, that command skips disabled accounts unless told to include them.

use anyhow::{Result, ensure};
use axum::http::{HeaderMap, Uri};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Cluster, Kind, Server, Slapd, free_port};
use eider_tests::scripts::run::PASSWORD;

use super::{
    config, directory, ended, failure, gets, is_disabled, lenient_status, online, say, token_login,
    until, with_token,
};
use crate::commands::{refused, run};

const GROUP: &str = "dn: cn=Class,ou=groups,dc=example,dc=org";
pub const BCRYPT_OF_PENCIL: &str = "$2b$04$70yVJrxF1crWWica7iWWQeiG5OEwCpBk/h1tso.XWiuBKJyb6zs2W";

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

/// Gives the servers an SQL source with anna, bert and zoe, who have no ids yet.
fn use_table(servers: &[&Server]) -> Result<rusqlite::Connection> {
    let file = servers[0].directory.join("people");
    let table = rusqlite::Connection::open(&file)?;
    table.execute_batch("CREATE TABLE people (name, id); INSERT INTO people (name) VALUES ('anna'), ('bert'), ('zoe')")?;
    let query = format!(
        "SELECT '{BCRYPT_OF_PENCIL}' AS password, id AS permanent_id FROM people WHERE name = $1"
    );
    for server in servers {
        server.change_config(&format!(
            "[[hosts]]\nname = 'localhost'\n[hosts.source]\nkind = 'sql'\nrecheck_seconds = 1\n\
             sql = {{ path = {file:?}, query = {query:?} }}"
        ))?;
    }
    Ok(table)
}

/// With `EIDER_OLDER`, the member that is not the keeper has that version.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mismatch_deletes_nothing_in_a_cluster() -> Result<()> {
    let cluster = Cluster::plan(Postgres::start(&["fsync=off"])?.into(), 2, "")?;
    let server = &*cluster.members[0];
    let table = use_table(&[server, &*cluster.members[1]])?;
    table.execute_batch("UPDATE people SET id = rowid")?;
    for member in [0, 1] {
        cluster.run(&[member])?;
        cluster.await_keeper()?;
    }
    cluster.await_balanced()?;
    let (anna, token) = with_token(server).await?;
    let clients = [
        anna,
        online(server, "bert").await?,
        online(server, "zoe").await?,
    ];
    table.execute_batch("UPDATE people SET id = id + 10")?;
    for mut client in clients {
        ended(&mut client).await?;
    }
    assert_eq!(token_login(server, &token).await?, "failure");
    run(server, "user rebind anna@localhost", "").await?;
    assert_eq!(token_login(server, &token).await?, "success");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_lookup_does_not_give_away_a_former_users_account() -> Result<()> {
    const EXISTS: &str = r#"{"exists":true}"#;
    let (of_anna, current) = tokio::sync::watch::channel(EXISTS);
    let router = axum::Router::new().fallback(move |uri: Uri, headers: HeaderMap| {
        let is_anna = uri.to_string().contains("user=anna");
        let body: &'static str = if is_anna { *current.borrow() } else { EXISTS };
        std::future::ready((lenient_status(&headers), body))
    });
    let listener = tokio::net::TcpListener::bind(("127.0.0.1", free_port()?)).await?;
    let url = format!("http://{}/", listener.local_addr()?);
    tokio::spawn(async move { axum::serve(listener, router).await });
    let config = format!(
        "[[hosts]]\nname = 'localhost'\n[hosts.source]\nkind = 'http'\nrecheck_seconds = 1\ntimeout_ms = 20000\n\
         http = {{ url = '{url}', lookup_url = '{url}', lookup_token = 'secret' }}"
    );
    let server = Server::start(Kind::Eider, &config)?;
    online(&server, "bert").await?;
    let mut anna = online(&server, "anna").await?;
    of_anna.send_replace(r#"{"exists":false}"#);
    ended(&mut anna).await?;
    of_anna.send_replace("broken");
    failure(&server, "anna", PASSWORD).await?;
    of_anna.send_replace(r#"{"exists":true,"permanent_id":2}"#);
    is_shut_out(&server, "anna").await
}

#[tokio::test]
async fn accounts_bind_at_their_next_lookup_and_a_mismatch_deletes_nothing() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let table = use_table(&[&server])?;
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
async fn without_ids_a_name_needs_a_command_after_seven_days_of_absence() -> Result<()> {
    const DAY_MICROS: i64 = 86_400_000_000;
    let server = Server::plan(Kind::Eider, "")?;
    let table = use_table(&[&server])?;
    server.run()?;
    online(&server, "anna").await?;
    let leavers = [
        online(&server, "bert").await?,
        online(&server, "zoe").await?,
    ];
    table.execute_batch("DELETE FROM people WHERE name <> 'anna'")?;
    for mut client in leavers {
        ended(&mut client).await?;
    }

    server.terminate()?;
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    for (name, days) in [("bert", 8), ("zoe", 6)] {
        let sql = "UPDATE account SET absent_since = absent_since - ?2 WHERE localpart = ?1";
        database.execute(sql, (name, days * DAY_MICROS))?;
    }
    drop(database);
    table.execute_batch("INSERT INTO people (name) VALUES ('bert'), ('zoe')")?;
    server.run()?;
    until("zoe is back", async || {
        Ok(!is_disabled(&server, "zoe").await?)
    })
    .await?;
    is_shut_out(&server, "bert").await?;
    run(&server, "user rebind localhost", "").await?;
    is_shut_out(&server, "bert").await?;
    run(&server, "user rebind bert@localhost", "").await?;
    online(&server, "bert").await.map(drop)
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
    // Its former members leave, but it admits nobody.
    assert_eq!(members().await?, "");
    run(&server, "user rebind localhost", "").await?;
    assert_eq!(members().await?, "bert carl");
    Ok(())
}
