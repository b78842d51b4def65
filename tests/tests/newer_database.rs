//! A database that a later version has migrated is used only if that version has declared it compatible.

use anyhow::{Context, Result, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Kind, Server};

const REFUSAL: &str = "the database has schema 9999";

/// `declare` stores the oldest schema whose binaries can use the database, which has schema 9999.
fn starts_only_if_compatible(server: &Server, declare: impl Fn(u32) -> Result<()>) -> Result<()> {
    for oldest in [None, Some(9998)] {
        oldest.map(&declare).transpose()?;
        server.run().err().context("the server has started")?;
        let log = server.log_of_run();
        ensure!(log.contains(REFUSAL), "{oldest:?}: {log}");
    }
    let listing = server.command_line()?.args(["user", "list"]).output()?;
    let error = String::from_utf8_lossy(&listing.stderr);
    ensure!(
        !listing.status.success() && error.contains(REFUSAL),
        "{error}"
    );
    declare(32)?;
    server.run()
}

fn declaration(value: &str) -> String {
    format!(
        "INSERT INTO meta VALUES ('schema/9999/usable_from', {value}) ON CONFLICT (key) DO UPDATE SET value = excluded.value"
    )
}

#[test]
fn on_sqlite() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    server.terminate()?;
    let file = server.directory.join("data/eider.sqlite");
    let execute = |sql: &str| rusqlite::Connection::open(&file)?.execute_batch(sql);
    execute("PRAGMA user_version = 9999")?;
    starts_only_if_compatible(&server, |oldest| {
        Ok(execute(&declaration(&format!("CAST('{oldest}' AS BLOB)")))?)
    })
}

#[test]
fn on_postgres() -> Result<()> {
    let postgres = Postgres::start(&["fsync=off"])?;
    let url = postgres.database("newer")?;
    let server = Server::start(
        Kind::Eider,
        &format!("[storage]\nengine = 'postgres'\ndsn = '{url}'"),
    )?;
    server.terminate()?;
    postgres.sql("newer", "INSERT INTO schema_migration VALUES (9999)")?;
    starts_only_if_compatible(&server, |oldest| {
        postgres.sql("newer", &declaration(&format!("'{oldest}'")))?;
        Ok(())
    })
}
