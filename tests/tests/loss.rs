//! The short form of the loss test: each kill point once, and a few kills, disconnects and drains,
//! on each engine.
//!
//! `target/debug/loss` runs it in full; `--help` says how. Each test prints its seed, and `EIDER_LOSS_SEED`
//! sets it.
//!
//! The loss test injects faults while clients chat, and checks that every acknowledged message arrives. A *kill point* is a step
//! in the handling of a message at which the server kills itself. `--hits` is the number of kills at each point, `--blind` of
//! kills at random times, `--drains` of graceful restarts, and `--cuts` of network cuts of each kind. `--only` selects faults by
//! name, and `--together` injects them all on one data directory.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail, ensure};
use clap::Parser as _;
use eider_tests::harness::{Cluster, ReverseProxy, eider, is_long};
use eider_tests::loss::{BrokenPromise, Options, run};
use tokio::task::block_in_place;

async fn lossless(arguments: &[&str]) -> Result<()> {
    let program = ["loss", "--together"].iter().chain(arguments);
    let mut options = Options::try_parse_from(program)?;
    options.eider = Some(eider()?);
    run(options).await
}

/// Checks the test itself: a run without durable commits must report lost messages.
async fn loses(arguments: &[&str]) -> Result<()> {
    let Err(error) = lossless(arguments).await else {
        bail!("nothing was lost, or it was not noticed");
    };
    let broken = error.downcast_ref::<BrokenPromise>();
    ensure!(
        broken.is_some_and(|broken| broken.missing > 0),
        "the run failed, but not because acknowledged messages were missing: {error:#}"
    );
    Ok(())
}

/// The second kill at a point hits clients that have just reconnected. The short form has it in one test only.
fn hits() -> &'static str {
    if is_long() { "--hits=2" } else { "--hits=1" }
}

fn block_on(run: impl Future<Output = Result<()>>) {
    let runtime = tokio::runtime::Runtime::new().expect("the system gives threads");
    if let Err(error) = runtime.block_on(run) {
        panic!("{error:#}");
    }
}

#[test]
fn nothing_is_lost_on_sqlite() {
    block_on(lossless(&[
        "--engine=sqlite",
        "--bind2",
        "--rooms",
        "--subscribers",
        "--hits=2",
        "--blind=3",
        "--power-cuts=4",
        "--drains=1",
    ]));
}

#[test]
fn nothing_is_lost_on_sqlite_without_archive() {
    block_on(lossless(&[
        "--engine=sqlite",
        "--bind2",
        "--no-archive",
        hits(),
        "--blind=2",
        "--power-cuts=2",
        "--drains=1",
    ]));
}

#[test]
fn nothing_is_lost_while_history_moves() {
    block_on(lossless(&["--members=3", "--archives=5000", "--rate=50"]));
}

#[test]
fn nothing_is_lost_on_postgres() {
    block_on(lossless(&[
        "--engine=postgres",
        "--bind2",
        "--rooms",
        "--subscribers",
        "--replay=5",
        hits(),
        "--blind=3",
        "--drains=1",
        "--database-kills=1",
    ]));
}

#[test]
fn nothing_is_lost_on_the_way_to_another_server() {
    block_on(lossless(&[
        "--remote",
        "--hits=1",
        "--blind=2",
        "--power-cuts=0",
        "--drains=1",
    ]));
}

#[test]
fn a_sleeping_phone_that_resumes_has_missed_nothing() {
    block_on(lossless(&[
        "--phones",
        "--rate=20",
        "--hits=0",
        "--blind=0",
        "--power-cuts=0",
        "--drains=3",
    ]));
}

#[test]
fn a_sleeping_phone_that_resumes_in_a_cluster_has_missed_nothing() {
    block_on(lossless(&[
        "--phones",
        "--members=3",
        "--rate=20",
        "--blind=1",
        "--only=home killed",
    ]));
}

#[test]
fn nothing_is_lost_or_undone_in_moderated_groups() {
    let form: &[&str] = if is_long() {
        &["--groups=300"]
    } else {
        &["--groups=0", "--group-count=12", "--disturbances=stop,kill"]
    };
    block_on(lossless(form));
}

#[test]
fn nothing_is_lost_or_doubled_when_streams_follow_their_sessions() {
    let kills = if is_long() { 16 } else { 2 };
    block_on(lossless(&[&format!("--following={kills}")]));
}

#[test]
fn no_session_is_lost_in_an_outage_while_slots_move() {
    let faults = if is_long() { "outage in" } else { "in a join" };
    block_on(lossless(&[
        "--members=3",
        "--rooms",
        "--rate=40",
        "--window=32",
        "--interrupted-moves=1",
        &format!("--only={faults}"),
    ]));
}

#[test]
fn nothing_is_lost_when_a_crowd_writes_to_a_room() {
    let faults: &[&str] = match is_long() {
        true => &["--hits=1", "--blind=2", "--drains=1", "--freezes=0"],
        // Killing two members at once ends sessions, and their clients need minutes of a busy machine to read the archive.
        false => &["--blind=2", "--only=home killed"],
    };
    let crowd = [
        "--members=3",
        "--rooms",
        "--room-count=1",
        "--burst-writers=80",
        "--rate=20",
    ];
    block_on(lossless(&[&crowd, faults].concat()));
}

#[test]
fn nothing_is_lost_for_a_hook() {
    block_on(lossless(&[
        "--hooks",
        "--rooms",
        "--rate=40",
        "--hits=0",
        "--blind=2",
        "--power-cuts=1",
        "--drains=0",
    ]));
}

/// The keeper, which sends the stored events, is killed.
#[test]
fn nothing_is_lost_for_a_hook_or_a_backend_of_a_cluster() {
    block_on(lossless(&[
        "--hooks",
        "--backend",
        "--members=3",
        "--rate=40",
        "--blind=1",
        "--only=home killed",
    ]));
}

/// The keeper is cut off from everything except its clients, and another member takes over.
#[test]
fn nothing_is_lost_when_the_home_is_cut_off_as_root() {
    assert!(
        rustix::process::geteuid().is_root(),
        "this test creates network namespaces and must run as root; leave it out with `--skip _as_root`"
    );
    block_on(lossless(&[
        "--members=3",
        "--rooms",
        "--subscribers",
        "--blind=0",
        "--drains=0",
        "--freezes=0",
        "--cuts=1",
        "--only=clients only",
    ]));
}

/// The loss test knows only a load balancer's address, behind which a member is replaced.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_lost_at_a_service_that_runs_elsewhere() -> Result<()> {
    let hosts = "hosts = [{ name = 'localhost', admins = ['admin@localhost'] }]";
    let cluster = block_in_place(|| Cluster::start(2, hosts))?;
    let (_front, [port, ..]) = ReverseProxy::haproxy(&cluster)?;
    let member = &cluster.members[0];
    let password = "a password for tests";
    member.add_accounts(&["admin".into()], password).await?;
    let mut loss = Command::new(env!("CARGO_BIN_EXE_loss"));
    loss.arg(format!("--outside=127.0.0.1:{port}"))
        .args(["--host=localhost", "--administrator=admin@localhost"])
        .arg(format!("--authority={}", member.authority.display()))
        .arg(format!("--database={}", cluster.dsn))
        .env("EIDER_PASSWORD", password)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut loss = loss.spawn()?;
    let mut told = BufReader::new(loss.stdout.take().context("its output")?).lines();
    ensure!(told.next().context("nothing is told")?? == "sending");
    block_in_place(|| {
        member.terminate()?;
        cluster.run(&[0])
    })?;
    drop(loss.stdin.take());
    let table = told.collect::<Result<Vec<_>, _>>()?.join("\n");
    ensure!(loss.wait()?.success(), "{table}");
    ensure!(table.contains("outside"), "{table}");
    Ok(())
}

/// Runs that would test nothing fail, and the error names the seed.
#[test]
fn runs_that_would_test_nothing_are_refused() -> Result<()> {
    let same = eider()?;
    let cases = [
        ("--only=no such fault", None, "select no fault"),
        ("--upgrade", None, "set EIDER_OLDER"),
        ("--upgrade", Some(&same), "the same binary"),
    ];
    for (argument, older, expected) in cases {
        let mut loss = Command::new(env!("CARGO_BIN_EXE_loss"));
        loss.args([argument, "--members=3", "--eider"]).arg(&same);
        loss.env("EIDER_LOSS_SEED", "42").env_remove("EIDER_OLDER");
        let output = loss
            .envs(older.map(|older| ("EIDER_OLDER", older)))
            .output()?;
        let error = String::from_utf8_lossy(&output.stderr);
        let is_explained = error.contains(expected) && error.contains("--seed 42");
        ensure!(
            !output.status.success() && is_explained,
            "{argument}: {error}"
        );
    }
    Ok(())
}

#[test]
fn a_server_that_does_not_sync_is_found_out_on_sqlite() {
    block_on(loses(&[
        "--engine=sqlite",
        "--no-sync",
        "--hits=0",
        "--blind=0",
        "--power-cuts=3",
        "--drains=0",
    ]));
}

#[test]
fn a_server_that_does_not_sync_is_found_out_on_postgres() {
    block_on(loses(&[
        "--engine=postgres",
        "--no-sync",
        "--hits=0",
        "--blind=0",
        "--drains=0",
        "--database-kills=4",
    ]));
}
