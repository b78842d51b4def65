//! A source does not pass on the rights of a removed administrator.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::run::PASSWORD;

use super::{config, directory, failure, is_disabled, online};
use crate::commands::run;

#[tokio::test]
async fn the_next_user_with_an_administrators_name_needs_approval() -> Result<()> {
    let slapd = directory(&["anna"])?;
    let admins = "admins = ['anna@localhost']\nconsole_login = true\n[hosts.source]";
    let server = Server::start(
        Kind::Eider,
        &config(&slapd, "").replace("[hosts.source]", admins),
    )?;
    let form = format!("account=anna@localhost&password={PASSWORD}");
    let cookie = server
        .http("POST", "/console/login", &[], &form)
        .await?
        .cookie()?;
    run(&server, "user remove anna@localhost", "").await?;

    failure(&server, "anna", PASSWORD).await?;
    ensure!(is_disabled(&server, "anna").await?);
    run(&server, "user release anna@localhost --with-rights", "").await?;
    run(&server, "user enable anna@localhost", "").await?;
    online(&server, "anna").await?;
    let page = server
        .http("GET", "/console", &[("cookie", &cookie)], "")
        .await?;
    ensure!(
        page.status == 403,
        "the previous owner's session works: {page:?}"
    );
    Ok(())
}
