//! The steps for contact policies in the test of a move.

use anyhow::Result;
use eider_tests::harness::Server;
use eider_tests::scripts::run::PASSWORD;

use super::database;
use crate::commands::run;

/// The host restricts its accounts, and Teachers lifts that. Pupils comes from a directory, which the new server has yet to read.
pub(super) async fn set(old: &Server) -> Result<()> {
    let names = ["teacher", "pupil", "guest"].map(str::to_owned);
    old.add_accounts(&names, PASSWORD).await?;
    for line in [
        "user policy localhost --talks-to server",
        "user set guest@localhost --talks-to server",
        "group add Teachers@localhost",
        "group set Teachers@localhost --add teacher@localhost",
        "user policy localhost --group Teachers --talks-to everyone",
        "group add Pupils@localhost",
        "group set Pupils@localhost --add pupil@localhost",
        "user policy localhost --group Pupils --talks-to host",
    ] {
        run(old, line, "").await?;
    }
    let sql = "UPDATE shared_group SET from_directory = 1 WHERE name = 'Pupils'";
    database(old)?.execute_batch(sql)?;
    Ok(())
}

fn assert_policy(server: &Server, user: &str, policy: &str, is_inherited: bool) -> Result<()> {
    let shown = server.json_rows(&["user", "show", &format!("{user}@localhost")])?;
    assert_eq!(shown[0]["talks_to"], policy, "{user}");
    assert_eq!(shown[0]["talks_to_is_default"], is_inherited, "{user}");
    Ok(())
}

pub(super) async fn check(new: &Server, export: &str) -> Result<()> {
    let pupils = new.json_rows(&["group", "show", "Pupils@localhost"])?;
    assert_eq!(pupils[0]["talks_to"], "host");
    assert_eq!(pupils[0]["from_directory"], true);
    assert_policy(new, "anna", "server", true)?;
    assert_policy(new, "guest", "server", false)?;
    assert_policy(new, "pupil", "host", false)?;

    let leave = "group set Teachers@localhost --remove teacher@localhost";
    run(new, leave, "").await?;
    assert_policy(new, "teacher", "server", true)?;

    let report = format!("{:?}", new.json_rows(&["import", export])?);
    assert!(
        report.contains("an inherited contact policy is now"),
        "{report}"
    );
    assert_policy(new, "anna", "server", true)?;
    assert_policy(new, "teacher", "server", true)
}
