//! Access and the audit log in a cluster, during a database outage, and when a process dies.
//!
//! The helpers come from the parent module. `eider` runs a command with the password `pencil` on its standard input. `expect`
//! checks a response's status, and that its body contains a text. `audit_log` returns the entries, newest first, as lines of
//! caller, front end, operation, host (`-` for none) and outcome. `is_audited` checks that one of those lines ends with a text.

use anyhow::{Result, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Cluster, Kind, Server, free_port};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::block_in_place;
use tokio::time::timeout;

use super::{HOSTS, TIMEOUT, audit_log, eider, expect, is_audited, page, until};

/// `HOSTS` lets root@one.example log in to the console with its password. `console_cookie` logs in with a link from
/// `eider console` instead.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_console_and_changes_work_while_the_database_is_down() -> Result<()> {
    let mut database = Postgres::start(&["fsync=off"])?;
    let url = database.database("eider")?;
    let server = Server::start(
        Kind::Eider,
        &format!("{HOSTS}[storage]\nengine = 'postgres'\ndsn = '{url}'"),
    )?;
    eider(&server, "user add root@one.example").await?;
    let form = "account=root@one.example&password=pencil";
    let account = server
        .http("POST", "/console/login", &[], form)
        .await?
        .cookie()?;
    let token = server.token("app --scope all").await?;

    database.kill();
    // Both the existing console session and a login with a new link work without the database. The API token does not.
    let link = server.console_cookie("").await?;
    for cookie in [&account, &link] {
        expect(
            &page(&server, cookie, "/console").await?,
            200,
            "/console/logout",
        )?;
    }
    expect(
        &server.api(&token, "status", Value::Null).await?,
        503,
        "database",
    )?;
    // Other members would learn of this logout only from the database.
    server
        .http("POST", "/console/logout", &[("cookie", &link)], "")
        .await?;
    // Changing the log level (the operation `log-set`) succeeds although its audit entry cannot be stored yet. That entry, and
    // the one for the login with the link, must be stored when the database is back.
    eider(&server, "log debug eider::trace").await?;
    ensure!(
        server
            .log_of_run()
            .contains("an audit entry is waiting for the database")
    );

    database.run()?;
    until(async || {
        let logouts = database.sql("eider", "SELECT count(*) FROM console_logout")?;
        ensure!(logouts.trim() == "1", "{logouts} logouts are recorded");
        Ok(())
    })
    .await?;
    until(async || is_audited(&server, "control-socket log-set - done")).await?;
    is_audited(&server, "console console-login - done")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_share_sessions_revocations_and_unknown_outcomes() -> Result<()> {
    // A remote server that never answers keeps `federation-test` running.
    let port = free_port()?;
    let mute = TcpListener::bind(("127.0.0.1", port)).await?;
    let config = format!(
        "[federation]\nconnect_timeout_seconds = 600\ndomains = [{{ name = 'mute.example', address = '127.0.0.1', port = {port} }}]"
    );
    let cluster = block_in_place(|| Cluster::start(3, &config))?;
    let keeper = cluster.await_keeper()?;
    let (keeper, other) = (
        &cluster.members[keeper],
        &cluster.members[cluster.other_than(keeper)],
    );

    // A console session is valid on all members, and so is its end. The same holds for a token and its revocation.
    let cookie = keeper.console_cookie("").await?;
    expect(&page(other, &cookie, "/console").await?, 200, "")?;
    keeper
        .http("POST", "/console/logout", &[("cookie", &cookie)], "")
        .await?;
    expect(
        &page(other, &cookie, "/console").await?,
        403,
        "session has ended",
    )?;

    let token = keeper.token("old --scope all").await?;
    expect(&other.api(&token, "status", Value::Null).await?, 200, "")?;
    eider(keeper, "token remove old").await?;
    expect(
        &other.api(&token, "status", Value::Null).await?,
        401,
        "revoked",
    )?;

    let token = keeper.token("app --scope all").await?;
    let anna = json!({ "account": "anna@localhost", "password": "pencil" });
    expect(&other.api(&token, "user-add", anna).await?, 200, "")?;
    // `federation-test` runs on the keeper, which is killed with one request that it received itself, and one that was forwarded
    // to it. The two connections to the mute server show that both are running.
    let killing = async {
        let connections = async { (mute.accept().await, mute.accept().await) };
        let connections = timeout(TIMEOUT, connections).await;
        keeper.kill();
        connections
    };
    let test = json!({ "domain": "mute.example" });
    let (own, forwarded, connections) = tokio::join!(
        keeper.api(&token, "federation-test", test.clone()),
        other.api(&token, "federation-test", test),
        killing
    );
    ensure!(connections.is_ok() && own.is_err(), "{own:?}");
    expect(&forwarded?, 504, "outcome-unknown")?;
    let log = audit_log(other)?;
    // An entry is stored before its operation runs, so both interrupted requests are listed, with an unknown outcome. The oldest
    // of these entries is the creation of the token `app`.
    let expected = [
        "token app api federation-test - unknown",
        "token app api federation-test - unknown",
        "token app api user-add localhost done",
        "system user control-socket token-add - done",
    ];
    ensure!(log[..4] == expected, "{log:#?}");
    Ok(())
}
