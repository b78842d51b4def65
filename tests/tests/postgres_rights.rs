//! PostgreSQL databases as providers create them: with rights that keep the server from starting, or with any collation.

use anyhow::{Context as _, Result, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Kind, Server};

/// On Azure, the owner of a database does not own its schema `public`.
#[test]
fn the_advice_for_a_server_that_cannot_start_works() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    let url = database.database("eider")?.replace("postgres@", "eider@");
    let roles = "CREATE ROLE eider LOGIN; ALTER DATABASE eider OWNER TO eider;
                 CREATE ROLE provider; ALTER SCHEMA public OWNER TO provider";
    database.sql("eider", roles)?;
    let options = format!("[storage]\nengine = 'postgres'\ndsn = '{url}'");
    let server = Server::plan(Kind::Eider, &options)?;

    let mut findings = server.json_rows(&["check", "--no-dns"])?;
    findings.retain(|finding| finding["id"] == "database-engine");
    ensure!(findings.len() == 1, "{findings:?}");
    let remedy = findings[0]["remedy"].as_str().context("no remedy")?;
    database.sql("eider", remedy.split('`').nth(1).context("no statement")?)?;
    server.run()
}

/// An upgrade of the C library can change the database's collation, and so corrupt the indexes that use it.
#[test]
fn no_index_uses_the_databases_collation() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    let url = database.database("eider")?;
    let options = format!("[storage]\nengine = 'postgres'\ndsn = '{url}'");
    let _server = Server::start(Kind::Eider, &options)?;
    let sql = "SELECT c.relname FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid
               WHERE c.relnamespace = 'public'::regnamespace
               AND (SELECT oid FROM pg_collation WHERE collname = 'default') = ANY (i.indcollation)";
    assert_eq!(database.sql("eider", sql)?, "");
    Ok(())
}
