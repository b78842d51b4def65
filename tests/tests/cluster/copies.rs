//! A member that is started from a copy is refused with the reason, and the running members go on.

use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Cluster, Server};
use eider_tests::scripts::run::PASSWORD;
use tokio::task::block_in_place;

use super::{cluster_directory, log_in};

/// A cluster of one running member with an account, and a second member that has never run.
async fn one_of_two() -> Result<Cluster> {
    let database = Arc::new(Postgres::start(&["fsync=off"])?);
    let cluster = Cluster::plan(database, 2, "")?;
    block_in_place(|| cluster.run(&[0]).and_then(|()| cluster.await_keeper()))?;
    let users = ["anna".to_owned()];
    cluster.members[0].add_accounts(&users, PASSWORD).await?;
    Ok(cluster)
}

async fn is_refused(copy: &Server, reason: &str, original: &Server) -> Result<()> {
    let mut anna = log_in(original, "anna", PASSWORD).await?;
    let refusal = block_in_place(|| copy.run()).err();
    let refusal = refusal.context("the copy has started")?.to_string();
    ensure!(refusal.contains("exit status: 1"), "{refusal}");
    ensure!(refusal.contains(reason), "{refusal}");
    anna.barrier().await?;
    ensure!(original.restart_exits() == 0, "{}", original.log_of_run());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_on_a_copy_of_the_database_is_refused() -> Result<()> {
    let cluster = one_of_two().await?;
    let (original, copy) = (&cluster.members[0], &cluster.members[1]);
    let (_, name) = cluster.dsn.rsplit_once('/').context("no database name")?;
    let name = name.split('?').next().unwrap_or(name);
    let dump = original.directory.join("dump");
    cluster.database.dump(name, &dump)?;
    let dsn = cluster.database.database("drill")?;
    cluster.database.load("drill", std::fs::File::open(dump)?)?;
    copy.change_config(&format!("storage.dsn = '{dsn}'"))?;
    copy.begin()?;
    crate::waiting::until_within(
        std::time::Duration::from_secs(120),
        "the copy says why it waits",
        async || {
            Ok(copy
                .log_of_run()
                .contains("do not use this member's database"))
        },
    )
    .await?;
    ensure!(!copy.listens());
    copy.kill();

    let status = original.json_rows(&["cluster", "status"])?;
    let members = status[0]["members"].as_array().context("no members")?;
    ensure!(members.len() == 1, "the copy has joined: {members:?}");

    copy.change_config(&format!("storage.dsn = '{}'", cluster.dsn))?;
    block_in_place(|| copy.run())?;
    log_in(copy, "anna", PASSWORD).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_on_a_copy_of_a_data_directory_is_refused() -> Result<()> {
    let cluster = one_of_two().await?;
    let (original, copy) = (&cluster.members[0], &cluster.members[1]);
    std::fs::create_dir_all(copy.directory.join("data"))?;
    original.freeze(true)?;
    let paths = [cluster_directory(original), cluster_directory(copy)];
    let copied = Command::new("cp").arg("-a").args(paths).status();
    original.freeze(false)?;
    ensure!(copied?.success());
    is_refused(copy, "the data directory is a copy", original).await?;

    // With the original gone it is the same member, moved to another address.
    block_in_place(|| original.terminate())?;
    std::fs::remove_dir_all(cluster_directory(copy))?;
    std::fs::rename(cluster_directory(original), cluster_directory(copy))?;
    block_in_place(|| copy.run())?;
    log_in(copy, "anna", PASSWORD).await.map(drop)
}
