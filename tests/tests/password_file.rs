//! Passwords for PostgreSQL from a `.pgpass` file.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use anyhow::Result;
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Kind, Server, free_port};

#[test]
fn each_database_host_gets_its_own_password() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    database.database("eider")?;
    database.add_role("chat", "right")?;
    let first = format!("127.0.0.1:{}", database.port);
    let last = format!("127.0.0.1:{}", free_port()?);
    let options =
        format!("[storage]\nengine = 'postgres'\ndsn = 'postgres://chat@{first},{last}/eider'");
    let server = Server::plan(Kind::Eider, &options)?;

    let file = server.directory.join("pgpass");
    fs::write(
        &file,
        format!("{first}:*:chat:right\n{last}:*:chat:wrong\n"),
    )?;
    fs::set_permissions(&file, fs::Permissions::from_mode(0o600))?;
    server.environment(vec![("PGPASSFILE", file.display().to_string())]);
    server.run()
}
