//! A rolling upgrade under load: all members start with an older release and are replaced one at a time.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::task::block_in_place;

use super::crowd::Crowd;
use super::members;
use super::nodes::Nodes;
use super::run::Options;
use crate::harness::postgres::Postgres;
use crate::harness::{self, Cluster};

/// The two binaries, by the paths that `/proc` shows for their processes.
struct Binaries {
    old: PathBuf,
    new: PathBuf,
}

impl Binaries {
    fn find() -> Result<Binaries> {
        let old = harness::older_binary().context(
            "--upgrade needs the binary of the older release: set EIDER_OLDER to its path",
        )?;
        let resolve = |path: &Path| {
            let resolved = path.canonicalize();
            resolved.with_context(|| format!("cannot find the binary {}", path.display()))
        };
        Ok(Binaries {
            old: resolve(&old).context("EIDER_OLDER")?,
            new: resolve(&harness::eider()?)?,
        })
    }

    /// Checks that the first `upgraded` members run the new binary and the others the old one. Returns their process ids.
    fn verify(&self, cluster: &Cluster, upgraded: usize) -> Result<Vec<u32>> {
        let mut processes = Vec::new();
        for (number, member) in cluster.members.iter().enumerate() {
            let stopped = || format!("member {number} is not running:\n{}", member.log_of_run());
            let id = member.process_id().with_context(stopped)?;
            let actual = std::fs::read_link(format!("/proc/{id}/exe")).with_context(stopped)?;
            let expected = if number < upgraded {
                &self.new
            } else {
                &self.old
            };
            ensure!(
                actual == *expected,
                "member {number} runs {} instead of {}",
                actual.display(),
                expected.display()
            );
            processes.push(id);
        }
        Ok(processes)
    }
}

/// Refuses a run that would not be an upgrade.
pub fn check_preconditions(options: &Options) -> Result<()> {
    ensure!(
        options.members >= 3,
        "--upgrade needs at least three members, so that a majority remains while one is replaced"
    );
    let Binaries { old, new } = Binaries::find()?;
    let is_same = old == new
        || (old.metadata()?.len() == new.metadata()?.len()
            && std::fs::read(&old)? == std::fs::read(&new)?);
    ensure!(
        !is_same,
        "EIDER_OLDER is the same binary as {}: set it to the older release",
        new.display()
    );
    Ok(())
}

/// Starts a cluster whose members all run the old binary, which therefore also creates the database schema.
pub fn begin(members: u8, extra: &str) -> Result<Cluster> {
    let database = Postgres::start(&["fsync=off", "max_connections=300"])?;
    let cluster = Cluster::plan(Arc::new(database), members, extra)?;
    // The harness has already given the old binary to the odd members.
    for member in cluster.members.iter().step_by(2) {
        member.change_version();
    }
    cluster.run(&(0..members.into()).collect::<Vec<_>>())?;
    cluster.await_keeper()?;
    cluster.await_balanced()?;
    Ok(cluster)
}

/// Replaces each member in turn, with a stage of traffic before the first and after each. Returns how many were replaced.
pub async fn replace_all(cluster: &Cluster, crowd: &Crowd, options: &Options) -> Result<u32> {
    let binaries = Binaries::find()?;
    let time = Duration::from_secs(options.stage_seconds);
    stage(cluster, crowd, &binaries, 0, time)
        .await
        .context("before the upgrade")?;
    let mut nodes = Nodes::create(&cluster.members[0]).await?;
    for member in 0..cluster.members.len() {
        let other = &cluster.members[cluster.other_than(member)];
        let traffic = nodes.begin(other).await?;
        crowd.note_event(&format!("member {member} is upgraded"));
        block_in_place(|| members::restart(cluster, member))
            .with_context(|| format!("upgrading member {member}"))?;
        crowd.note_event("all members run");
        let outcome = stage(cluster, crowd, &binaries, member + 1, time).await;
        outcome.with_context(|| format!("after upgrading member {member}"))?;
        let outcome = nodes.end(traffic).await;
        outcome.with_context(|| format!("pubsub while upgrading member {member}"))?;
    }
    Ok(options.members.into())
}

/// Lets clients talk for `time` with the first `upgraded` members on the new binary. No member may restart meanwhile.
async fn stage(
    cluster: &Cluster,
    crowd: &Crowd,
    binaries: &Binaries,
    upgraded: usize,
    time: Duration,
) -> Result<()> {
    let processes = binaries.verify(cluster, upgraded)?;
    // Messages cross between the versions only if members of both serve accounts, that is, have slots.
    let slots = block_in_place(|| {
        cluster
            .wait_until_fault_tolerant()
            .and_then(|()| cluster.await_balanced())
    })?;
    ensure!(!slots.contains(&0), "a member has no slots: {slots:?}");
    crowd.wait_for_answers().await?;
    tokio::time::sleep(time).await;
    crowd.wait_for_answers().await?;
    ensure!(
        binaries.verify(cluster, upgraded)? == processes,
        "a member has restarted by itself"
    );
    let old = processes.len() - upgraded;
    println!("    {time:?} of traffic with {old} old and {upgraded} new members; slots: {slots:?}");
    Ok(())
}
