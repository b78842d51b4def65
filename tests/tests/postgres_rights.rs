//! `eider check` on a PostgreSQL database whose rights keep the server from starting.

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
