//! With `cluster.auto_recover`, a cluster that has lost its majority comes back by itself, and a running one is never replaced.
//!
//! Recovery is *armed* once the members renew a heartbeat in the database. If it stops for `auto_recover_seconds`, a waiting
//! member creates a new cluster with a new id. `Cluster::replace` kills members, and starts them again with empty data
//! directories.
//!
//! A copy of the database has no heartbeat either, although the cluster may be running on the original. Members therefore recover
//! only if every database host answers, and the database's name, address and timeline are those that the cluster last recorded.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Parser as _;
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Cluster, Server, is_long, network, require_root};
use eider_tests::loss;
use eider_tests::scripts::run::PASSWORD;
use tokio::task::block_in_place;
use tokio::time::sleep;

use super::{command, log_in};

const CONFIG: &str =
    "alerts.interval_seconds = 1\n[cluster]\nauto_recover = true\nauto_recover_seconds = 10\n";
/// Long enough for a member to recover, if it wrongly wanted to.
const WATCHED_FOR: Duration = Duration::from_secs(16);
const TIMEOUT: Duration = Duration::from_secs(180);

fn plan(members: u8) -> Result<Cluster> {
    let database = Postgres::start(&["fsync=off", "max_connections=300"])?;
    Cluster::plan(database.into(), members, CONFIG)
}

fn database_name(cluster: &Cluster) -> Result<&str> {
    Ok(cluster.dsn.rsplit_once('/').context("no database name")?.1)
}

/// The cluster to which the database on this server belongs.
fn owner(cluster: &Cluster, server: &Postgres) -> Result<String> {
    Ok(server.sql(
        database_name(cluster)?,
        "SELECT cluster FROM cluster_founding",
    )?)
}

/// Repeats a command until its output contains `text`, and returns the output.
async fn await_output(member: &Server, arguments: &str, text: &str) -> Result<String> {
    let began = Instant::now();
    loop {
        let output = command(member, arguments, "").await?;
        if output.contains(text) {
            return Ok(output);
        }
        ensure!(
            began.elapsed() < TIMEOUT,
            "{arguments}: no {text} in {output}"
        );
        sleep(Duration::from_millis(500)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_lost_when_members_are_deleted() -> Result<()> {
    let default = eider_config::Cluster::default().auto_recover_seconds;
    let seconds = if is_long() { default } else { 10 };
    let arguments =
        format!("loss --members=3 --rooms --rate=40 --window=32 --auto-recover={seconds}");
    loss::run(loss::Options::try_parse_from(arguments.split(' '))?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_members_that_stopped_first_can_start_alone() -> Result<()> {
    let cluster = Cluster::start(5, CONFIG)?;
    block_in_place(|| cluster.await_armed())?;
    let first = &cluster.members[0];
    first.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let before = cluster.await_all_members().await?;
    // A *pin* keeps an account on one member. It is saved in the database too, so it must survive the recovery.
    command(
        first,
        &format!("cluster pin anna@localhost {}", cluster.id_of(1).await?),
        "",
    )
    .await?;
    let (began, saved) = (
        Instant::now(),
        "SELECT count(*) FROM meta WHERE key = 'cluster_pins'",
    );
    while cluster.database.sql(database_name(&cluster)?, saved)? == "0" {
        ensure!(began.elapsed() < TIMEOUT, "the pin is not saved");
        sleep(Duration::from_millis(500)).await;
    }
    // The members stop one by one, so the votes pass to those that stop last. The first three therefore have no majority of the
    // old cluster, and must create a new one.
    block_in_place(|| {
        cluster
            .members
            .iter()
            .try_for_each(|member| member.terminate().map(drop))?;
        cluster.members[..3]
            .iter()
            .try_for_each(|member| member.begin())?;
        cluster.await_armed()
    })?;
    log_in(first, "anna", PASSWORD).await?;
    let recovered = cluster.await_all_members().await?;
    ensure!(recovered["cluster"] != before["cluster"]);

    // The other two have a majority of the old cluster's votes. They must still join the new cluster, and not revive the old one.
    block_in_place(|| cluster.run(&[3, 4]))?;
    ensure!(cluster.await_all_members().await?["cluster"] == recovered["cluster"]);
    await_output(first, "alert list", "cluster-recovered").await?;
    let audit = await_output(first, "audit", "cluster-recover").await?;
    ensure!(audit.matches("cluster-recover").count() == 1, "{audit}");
    let status = await_output(first, "cluster status", "anna@localhost").await?;
    let is_pin = |line: &str| line.contains("127.0.0.2:") && line.contains("anna@localhost");
    ensure!(status.lines().any(is_pin), "{status}");
    await_output(
        first,
        "cluster home anna@localhost",
        &cluster.id_of(1).await?,
    )
    .await
    .map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_replaced_member_is_removed() -> Result<()> {
    let cluster = Cluster::start(3, &format!("{CONFIG}remove_stopped_seconds = 1"))?;
    let before = cluster.await_all_members().await?;
    let lost = cluster.id_of(2).await?;
    cluster.members[2].kill();
    sleep(WATCHED_FOR).await;
    // A crashed member stays in the cluster, and so in the metrics, until a new member has taken its place.
    ensure!(cluster.members[0].metrics().await?.contains(&lost));
    cluster.replace(&[2])?;
    ensure!(cluster.await_all_members().await?["cluster"] == before["cluster"]);
    ensure!(!cluster.members[0].metrics().await?.contains(&lost));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nobody_recovers_on_a_copy_of_the_database() -> Result<()> {
    let cluster = plan(3)?;
    block_in_place(|| cluster.run(&[0]).and_then(|()| cluster.await_armed()))?;
    cluster.members[0].kill();
    let (name, before) = (
        database_name(&cluster)?,
        owner(&cluster, &cluster.database)?,
    );
    // Make two copies: a dump that is loaded under another name, and a promoted standby, which has another address. Each is given
    // to one new member, which must wait instead of recovering.
    let dump = cluster.members[0].directory.join("dump");
    cluster.database.dump(name, &dump)?;
    let renamed = cluster.database.database("drill")?;
    cluster.database.load("drill", std::fs::File::open(dump)?)?;
    let promoted = cluster.database.standby()?;
    promoted.sql("postgres", "SELECT pg_promote()")?;
    for (member, dsn) in cluster.members[1..]
        .iter()
        .zip([renamed, promoted.url(name)])
    {
        member.change_config(&format!("storage.dsn = '{dsn}'"))?;
        member.begin()?;
    }
    for (member, part) in cluster.members[1..].iter().zip(["name", "address"]) {
        let reason = format!("the database may be a copy: its {part}");
        block_in_place(|| member.await_log(&reason))?;
        super::until_waiting_for(member, &reason).await?;
    }
    ensure!(owner(&cluster, &promoted)? == before);
    ensure!(
        cluster
            .database
            .sql("drill", "SELECT cluster FROM cluster_founding")?
            == before
    );
    // The operator can still recover on a copy, by command.
    command(&cluster.members[2], "cluster recover", "").await?;
    block_in_place(|| cluster.members[2].await_readiness())
}

/// Repeats `eider check` until it has this finding with this text.
fn await_finding(member: &Server, id: &str, text: &str) -> Result<()> {
    let began = Instant::now();
    loop {
        let findings = member.json_rows(&["check", "--no-dns"])?;
        if findings
            .iter()
            .any(|one| one["id"] == id && one.to_string().contains(text))
        {
            return Ok(());
        }
        ensure!(began.elapsed() < TIMEOUT, "no {id} in {findings:?}");
        std::thread::sleep(Duration::from_secs(2));
    }
}

#[test]
fn recovery_needs_every_database_host_and_the_same_timeline() -> Result<()> {
    let cluster = plan(1)?;
    let (member, mut standby) = (&cluster.members[0], cluster.database.standby()?);
    // List the standby as a second host in the database URL.
    let dsn = cluster
        .dsn
        .replace('@', &format!("@127.0.0.1:{},", standby.port));
    member.change_config(&format!("storage.dsn = '{dsn}'"))?;
    cluster.run(&[0])?;
    cluster.await_armed()?;
    standby.kill();
    await_finding(
        member,
        "cluster-recovery-blocked",
        "a database host that does not answer",
    )?;

    cluster.replace(&[0])?;
    member.await_log("a database host that does not answer")?;
    standby.run()?;
    cluster.await_armed()?;

    member.kill();
    // A promotion starts a new timeline. The cluster is down, so it cannot record that one.
    standby.sql("postgres", "SELECT pg_promote()")?;
    cluster.replace(&[0])?;
    member.await_log("the database may be a copy: its timeline")
}

#[test]
fn a_majority_is_replaced_only_if_it_has_lost_the_database_as_root() -> Result<()> {
    require_root("a network namespace")?;
    network::enter()?;
    tokio::runtime::Runtime::new()?.block_on(async {
        let cluster = Cluster::start_on_own_hosts(3, CONFIG)?;
        cluster.await_armed()?;
        cluster.await_all_members().await?;
        let network = cluster.network.as_ref().context("no network")?;
        let (old, new) = (&cluster.members[..2], &cluster.members[2]);
        old[0].add_accounts(&["anna".to_owned()], PASSWORD).await?;
        let before = owner(&cluster, &cluster.database)?;
        // First, the new member cannot reach the two old ones. They still renew the heartbeat, so it must wait.
        let mut cuts = Vec::new();
        for member in old {
            cuts.extend([(member.address, new.address), (new.address, member.address)]);
        }
        network.cut(&cuts)?;
        cluster.replace(&[2])?;
        new.await_log("this member cannot reach")?;
        sleep(WATCHED_FOR).await;
        log_in(&old[0], "anna", PASSWORD).await?;
        ensure!(
            owner(&cluster, &cluster.database)? == before,
            "a partition caused a recovery"
        );

        // Now the old members lose the database too. The new one recovers, and must fence them.
        cuts.extend(old.iter().map(|member| (member.address, network::DATABASE)));
        network.cut(&cuts)?;
        new.await_log("automatic recovery is armed")?;
        let recovered = owner(&cluster, &cluster.database)?;
        ensure!(recovered != before);
        let unfenced =
            format!("SELECT count(*) FROM member_fence WHERE cluster = '{before}' AND NOT dead");
        ensure!(cluster.database.sql(database_name(&cluster)?, &unfenced)? == "0");

        network.cut(&[])?;
        cluster.await_all_members().await?;
        cluster.await_armed()?;
        ensure!(owner(&cluster, &cluster.database)? == recovered);
        log_in(&old[0], "anna", PASSWORD).await.map(drop)
    })
}
