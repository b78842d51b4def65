//! The procedures of `docs/operate/secrets.md` for the join secret.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use clap::Parser as _;
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{
    Cluster, JOIN_SECRET as OLD, NEW_JOIN_SECRET as NEW, SavedLogin, Server,
};
use eider_tests::loss;
use rustix::process::{Pid, Signal, kill_process};

const THIRD: &str = "0123456789abcdef0123456789abcdef";
const REFUSAL: &str =
    "cannot open the cluster's CA. To change the secret, list the new one and then the old one";

/// Three members, of which the last has not been started.
fn two_members_and_a_spare() -> Result<Cluster> {
    let database = Arc::new(Postgres::start(&["fsync=off"])?);
    let cluster = Cluster::plan(database, 3, "[login]\nlogins_per_account_per_minute = 0")?;
    cluster.run(&[0, 1])?;
    cluster.await_keeper()?;
    Ok(cluster)
}

fn assert_refused<T>(result: Result<T>, text: &str) {
    let error = format!("{:#}", result.err().expect("it is refused"));
    assert!(error.contains(text), "{error}");
}

fn restart(cluster: &Cluster, member: usize) -> Result<()> {
    cluster.members[member].terminate()?;
    cluster.run(&[member])?;
    cluster.await_keeper().map(drop)
}

fn local_ca(member: &Server) -> Result<String> {
    Ok(std::fs::read_to_string(&member.authority)?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_lost_in_a_rotation() -> Result<()> {
    let arguments = "loss --members=3 --rooms --rate=40 --window=32 --rotate-secret";
    loss::run(loss::Options::try_parse_from(arguments.split(' '))?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_says_when_the_old_secret_can_go() -> Result<()> {
    let cluster = two_members_and_a_spare()?;
    let [first, second, spare] = [0, 1, 2].map(|at| &*cluster.members[at]);
    SavedLogin::add_account(first).await?;
    let mut device = SavedLogin::new(first, 1).await?;
    let cookie = first.console_cookie("").await?;

    // The secret cannot just be replaced, nor dropped while a member lacks the new one.
    assert_refused(first.reload_join_secrets(&[NEW]).await, REFUSAL);
    first.reload_join_secrets(&[NEW, OLD]).await?;
    first.await_join_secret_finding(&format!("secret first: {}", cluster.id_of(1).await?))?;
    assert_refused(first.reload_join_secrets(&[NEW]).await, REFUSAL);
    ensure!(
        second
            .accepts_cookie(&first.console_cookie("").await?)
            .await?
    );
    second.terminate()?;
    second.list_join_secrets(&[NEW])?;
    assert_refused(second.run(), REFUSAL);
    second.list_join_secrets(&[NEW, OLD])?;
    cluster.run(&[1])?;

    first.await_join_secret_finding("devices (at most 1)")?;
    ensure!(second.accepts_cookie(&cookie).await?);
    device.log_in(second).await?;
    device.log_in(first).await?;
    first.await_join_secret_finding("devices (at most 0)")?;
    // The console's sessions last for hours, so their end is moved instead.
    let expire = "UPDATE meta SET value = convert_to(jsonb_set(convert_from(value, 'UTF8')::jsonb, '{sessions_end}', '0')::text, \
                  'UTF8') WHERE key = 'join_secret_rotation'";
    cluster
        .database
        .sql(&format!("eider_{}", cluster.port), expire)?;
    first.await_join_secret_finding("join-secret-old-unused")?;

    for member in [first, second] {
        member.reload_join_secrets(&[NEW]).await?;
        device.log_in(member).await?;
        ensure!(!member.accepts_cookie(&cookie).await?);
    }
    // The old secret lets nobody join. A reload corrects it.
    spare.begin()?;
    spare.await_log("join secret")?;
    ensure!(cluster.status(0).await?["members"][2].is_null());
    spare.list_join_secrets(&[NEW])?;
    let process = spare
        .process_id()
        .and_then(|id| Pid::from_raw(id.cast_signed()));
    kill_process(process.context("no process")?, Signal::HUP)?;
    spare.await_readiness()?;
    assert_eq!(local_ca(spare)?, local_ca(first)?);
    assert_eq!(first.join_secret_findings()?, "");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_secret_that_was_replaced_before_the_upgrade_is_repaired() -> Result<()> {
    let cluster = two_members_and_a_spare()?;
    let [first, second, spare] = [0, 1, 2].map(|at| &*cluster.members[at]);
    SavedLogin::add_account(first).await?;
    let mut earlier = SavedLogin::new(first, 1).await?;
    for (number, member) in [first, second].into_iter().enumerate() {
        // Version 0.6.0 has no such file.
        std::fs::remove_file(member.directory.join("data/join-secret-in-use"))?;
        member.list_join_secrets(&[NEW])?;
        restart(&cluster, number)?;
    }
    restart(&cluster, 0)?;
    first.await_join_secret_finding("join-secret-mismatch")?;
    assert_refused(first.reload_join_secrets(&[THIRD]).await, REFUSAL);
    let mut device = SavedLogin::new(first, 2).await?;

    for member in [first, second] {
        member.reload_join_secrets(&[NEW, OLD]).await?;
        device.log_in(first).await?;
        device.log_in(second).await?;
    }
    for member in [first, second] {
        member.await_join_secret_finding("join-secret-old-in-use")?;
        member.reload_join_secrets(&[NEW]).await?;
    }
    assert_refused(earlier.log_in(first).await, "credentials-expired");
    spare.list_join_secrets(&[NEW])?;
    cluster.run(&[2])?;
    device.log_in(spare).await?;
    assert_eq!(first.join_secret_findings()?, "");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stolen_token_ends_with_a_leaked_secret() -> Result<()> {
    let cluster = two_members_and_a_spare()?;
    let members = [0, 1].map(|at| &*cluster.members[at]);
    SavedLogin::add_account(members[0]).await?;
    let mut thief = SavedLogin::new(members[0], 1).await?;
    for member in members {
        member.change_config("login.tokens = false")?;
        member.reload_join_secrets(&[NEW, OLD]).await?;
    }
    for member in members {
        member.await_join_secret_finding("join-secret-old-in-use")?;
        // This login would exchange the token for one of the new secret.
        ensure!(thief.clone().log_in(member).await.is_err());
    }
    for member in members {
        member.change_config("login.tokens = true")?;
        member.reload_join_secrets(&[NEW]).await?;
    }
    assert_refused(thief.log_in(members[0]).await, "credentials-expired");
    let mut owner = SavedLogin::new(members[0], 2).await?;
    owner.log_in(members[1]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_during_a_rotation_locks_nobody_out() -> Result<()> {
    let cluster = two_members_and_a_spare()?;
    let [first, second] = [0, 1].map(|at| &*cluster.members[at]);
    SavedLogin::add_account(first).await?;
    let mut device = SavedLogin::new(first, 1).await?;
    first.reload_join_secrets(&[NEW, OLD]).await?;
    [first, second].iter().for_each(|member| member.kill());

    let recover = ["cluster", "recover"].map(str::to_owned);
    first.command(&recover, "").await?;
    cluster.run(&[0])?;
    restart(&cluster, 0)?;
    first.await_join_secret_finding("members can join with the old secret")?;
    assert_refused(first.reload_join_secrets(&[NEW]).await, REFUSAL);
    first.list_join_secrets(&[NEW, OLD])?;
    let data = second.directory.join("data");
    std::fs::rename(data.join("cluster"), data.join("cluster-before"))?;
    cluster.run(&[1])?;
    device.log_in(second).await?;

    // The founder waits for minutes, so the end of its wait is moved instead.
    second.reload_join_secrets(&[NEW, OLD]).await?;
    first.terminate()?;
    let file = first.directory.join("data/join-secret-in-use");
    let mut last_use: serde_json::Value = serde_json::from_slice(&std::fs::read(&file)?)?;
    last_use["switch_at"] = 0.into();
    std::fs::write(file, last_use.to_string())?;
    cluster.run(&[0])?;
    for member in [first, second] {
        member.await_join_secret_finding("join-secret-old-in-use")?;
    }

    // In the last stage, a member may have only the new secret.
    second.reload_join_secrets(&[NEW]).await?;
    [first, second].iter().for_each(|member| member.kill());
    first.command(&recover, "").await?;
    cluster.run(&[0])?;
    std::fs::remove_dir_all(data.join("cluster"))?;
    cluster.run(&[1])?;
    device.log_in(first).await?;
    device.log_in(second).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_with_a_new_secret_creates_a_new_ca() -> Result<()> {
    let cluster = two_members_and_a_spare()?;
    let [first, second, stranger] = [0, 1, 2].map(|at| &*cluster.members[at]);
    cluster.run(&[2])?;
    SavedLogin::add_account(first).await?;
    let (mut device, old_ca) = (SavedLogin::new(first, 1).await?, local_ca(first)?);
    cluster.members.iter().for_each(|member| member.kill());

    for member in [first, second] {
        member.list_join_secrets(&[NEW])?;
        std::fs::remove_dir_all(member.directory.join("data/local-authority"))?;
        std::fs::remove_file(&member.authority)?;
    }
    first
        .command(&["cluster", "recover"].map(str::to_owned), "")
        .await?;
    cluster.run(&[0])?;
    let data = second.directory.join("data");
    std::fs::rename(data.join("cluster"), data.join("cluster-before"))?;
    cluster.run(&[1])?;

    assert_eq!(second.join_secret_findings()?, "");
    assert_ne!(local_ca(first)?, old_ca);
    assert_eq!(local_ca(first)?, local_ca(second)?);
    assert_refused(device.log_in(second).await, "credentials-expired");
    SavedLogin::new(second, 2).await?;
    // A certificate of the old CA is of no use. Without the new secret, the member gets no other.
    assert_refused(stranger.run(), "another cluster");
    let members = cluster.status(0).await?["members"].as_array().map(Vec::len);
    assert_eq!(members, Some(2));
    Ok(())
}
