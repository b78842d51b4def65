//! A restore does not undo the erasure of a host, and never erases a later host of that name.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::TIMEOUT;

use super::removals::run_all;
use super::{back_up, file, restore};
use crate::commands::{refused, run};

const ADD: &str = "host add shop.test --no-dns";
const AGAIN: &str = "erases it again";

async fn users(server: &Server) -> Result<String> {
    run(server, "user list --names --host shop.test", "").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_erased_host_is_erased_again_and_a_later_one_stays() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let empty = back_up(&server, "empty").await?;
    run_all(&server, &[ADD, "user add old@shop.test"]).await?;
    let older = back_up(&server, "older").await?;
    let erase = "host remove shop.test --erase";
    run_all(&server, &[erase, ADD, "user add new@shop.test"]).await?;
    let later = back_up(&server, "later").await?;

    server.terminate()?;
    let flags = [
        "--replace",
        "--adopt",
        "--undo-since",
        "2020-01-01T00:00:00Z",
    ];
    let said = restore(&server, &older, &flags)?;
    ensure!(said.contains(AGAIN), "{said}");
    server.run()?;
    let began = Instant::now();
    while !server.log_of_run().contains("erased a host again") {
        ensure!(began.elapsed() < 4 * TIMEOUT, "{}", server.log_of_run());
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    run_all(&server, &[ADD, "user add third@shop.test"]).await?;
    server.terminate()?;
    server.run()?;
    assert_eq!(users(&server).await?, "third@shop.test\n");

    // The repeated erasure is later than this backup, but does not concern its host.
    server.terminate()?;
    let said = restore(&server, &later, &["--replace", "--adopt"])?;
    ensure!(!said.contains("was erased after"), "{said}");
    server.run()?;
    assert_eq!(users(&server).await?, "new@shop.test\n");

    // The file arrives only after the host has been added to a database that knows nothing of the erasure.
    server.terminate()?;
    let kept = server.directory.join("kept");
    std::fs::rename(file(&server), &kept)?;
    std::fs::remove_file(server.directory.join("data/eider.sqlite"))?;
    restore(&server, &empty, &["--adopt"])?;
    run(&server, ADD, "").await?;
    std::fs::rename(&kept, file(&server))?;
    server.run()?;
    let log = server.log_of_run();
    ensure!(
        log.contains("may be newer") && !log.contains(AGAIN),
        "{log}"
    );
    assert_eq!(users(&server).await?, "");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_under_another_name_names_the_hosts_of_the_backup() -> Result<()> {
    let old = Server::start(Kind::Eider, "")?;
    let commands = [ADD, "user add al@shop.test", "user add bo@localhost"];
    run_all(&old, &commands).await?;
    let backup = back_up(&old, "backup").await?;
    let export = old.directory.join("export");
    run(&old, &format!("export {}", export.display()), "").await?;

    let new = Server::plan(Kind::Eider, "hosts = [{ name = 'renamed.test' }]")?;
    for path in [export.join("server-data.xml"), export] {
        refused(&new, &format!("restore {}", path.display()), "eider import").await?;
    }
    let said = restore(&new, &backup, &[])?;
    ensure!(
        said.contains("hosts in the backup: localhost, shop.test\n")
            && said.contains("not configured: localhost;"),
        "{said}"
    );
    Ok(())
}
