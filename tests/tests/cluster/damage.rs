//! A member whose Raft store is damaged joins again if the others have a majority, and otherwise says what to do.

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Cluster, Server};
use tokio::task::block_in_place;

use super::cluster_directory;

fn damage(member: &Server, file: &str) -> Result<()> {
    let path = cluster_directory(member).join("member").join(file);
    let mut bytes = std::fs::read(&path)?;
    let middle = bytes.len() / 2;
    bytes[middle] ^= 0xff;
    Ok(std::fs::write(path, bytes)?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_store_is_set_aside_only_while_others_are_serving() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    cluster.wait_until_fault_tolerant()?;
    let member = &cluster.members[2];

    member.kill();
    damage(member, "identity")?;
    block_in_place(|| member.run())?;
    let log = std::fs::read_to_string(member.log_file())?;
    ensure!(log.contains("cluster-damaged-"), "{log}");

    for member in &cluster.members {
        member.kill();
    }
    damage(member, "credentials")?;
    let refusal = block_in_place(|| member.run()).err();
    let refusal = refusal.context("it has started")?.to_string();
    ensure!(refusal.contains("eider cluster recover"), "{refusal}");
    ensure!(cluster_directory(member).exists());
    Ok(())
}
