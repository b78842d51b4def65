//! Tests that a cluster acts as one service, whichever member clients connect to and whichever
//! fails.
//!
//! A `Server` is one member's process. Its `run` starts it and waits until it is ready, whereas `begin` only starts it. A
//! client's `barrier` is a round trip to the server, which shows that its earlier stanzas were handled and that its session is
//! still open.

mod acknowledgements;
mod auto_recovery;
mod ban_lists;
mod binding;
mod commands;
mod copies;
mod damage;
mod degraded;
mod domains;
mod failover_reads;
mod following;
mod forwarded;
mod gaps;
pub mod homes;
mod idle;
mod join_secret;
mod joins;
mod large_rooms;
mod lost_pushes;
mod moves;
mod partitions;
mod presence;
mod pubsub;
mod push;
mod resends;
mod rooms;
mod scaling;
mod stops;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use clap::Parser as _;
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Cluster, Server, is_long};
use eider_tests::loss;
use eider_tests::scripts::client::{Client, SASL, TIMEOUT};
use eider_tests::scripts::run::PASSWORD;
use eider_tests::scripts::{parse, run};
use tokio::task::block_in_place;

// A protocol script (`tests/scripts/README.md`) in which messages, carbons, presence, roster pushes and IQs cross members.
/// The clients connect to the members in turn.
const TALK: &str = "
account nurse
friends romeo juliet
romeo/orchard logs in with carbons, roster
romeo/garden logs in with carbons, roster
juliet/balcony logs in
juliet/balcony sends
    <message type='chat' to='{romeo/orchard}' id='m1'><body>hi</body></message>
romeo/orchard gets
    <message type='chat' from='{juliet/balcony}' id='m1'><body>hi</body></message>
romeo/garden gets
    <message type='chat' from='{romeo}' to='{romeo/garden}'>
        <received xmlns='urn:xmpp:carbons:2'>...</received>
    </message>
juliet/balcony sends
    <presence><show>away</show></presence>
juliet/balcony gets
    <presence from='{juliet/balcony}'><show>away</show></presence>
romeo/orchard gets
    <presence from='{juliet/balcony}'><show>away</show></presence>
romeo/garden gets
    <presence from='{juliet/balcony}'><show>away</show></presence>
romeo/garden sends
    <iq type='set' id='s1'><query xmlns='jabber:iq:roster'><item jid='{nurse}' name='Nurse'/></query></iq>
romeo/garden finds
    <iq type='result' id='s1'/>
romeo/orchard gets
    <iq type='set' id='{any}'><query xmlns='jabber:iq:roster' ver='{any}'><item jid='{nurse}' name='Nurse' subscription='none'/></query></iq>
romeo/orchard sends
    <iq type='get' id='p1' to='{juliet/balcony}'><ping xmlns='urn:xmpp:ping'/></iq>
juliet/balcony gets
    <iq type='get' id='p1' from='{romeo/orchard}'><ping xmlns='urn:xmpp:ping'/></iq>
juliet/balcony sends
    <iq type='result' id='p1' to='{romeo/orchard}'/>
romeo/orchard gets
    <iq type='result' id='p1' from='{juliet/balcony}'/>
romeo/orchard closes
juliet/balcony gets
    <presence type='unavailable' from='{romeo/orchard}'/>
romeo/garden gets
    <presence type='unavailable' from='{romeo/orchard}'/>
";

/// An account that is registered on one member exists on all.
const REGISTRATION: &str = "
romeo/orchard logs in with until secured
romeo/orchard sends
    <iq type='set' id='r1'><query xmlns='jabber:iq:register'><username>fresh-{romeo.user}</username><password>longenough</password></query></iq>
romeo/orchard gets
    <iq type='result' id='r1'>...</iq>
juliet/balcony logs in with until secured
juliet/balcony sends
    <auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{base64 \\0fresh-[romeo.user]\\0longenough}</auth>
juliet/balcony gets
    <success xmlns='urn:ietf:params:xml:ns:xmpp-sasl'/>
";

const OPEN_REGISTRATION: &str = "hosts = [{ name = 'localhost', registration = true }]\n\
                    registration = { accounts_per_address_per_hour = 0 }";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_start_at_once_are_one_service() -> Result<()> {
    let cluster = Cluster::start(4, OPEN_REGISTRATION)?;
    let members: Vec<&Server> = cluster.members.iter().map(|member| &**member).collect();
    // `run_at` appends the number to the script's account names, and uses it to choose the member for the first client. Each
    // round therefore has new accounts, and shifts all clients by one member.
    for number in 0..members.len() {
        for (what, text) in [("talk", TALK), ("registration", REGISTRATION)] {
            for script in parse::parse(what, text)? {
                // The two scripts' names differ in length, so this keeps their accounts apart. A multiple of the number of
                // members does not change which member a client connects to.
                let number = number + members.len() * what.len();
                let outcome = run::run_at(&script, &members, number).await;
                outcome.with_context(|| format!("{what}, number {number}"))?;
            }
        }
    }
    for index in 0..members.len() {
        let user = format!("anna-{index}");
        check_account_commands(&members, index, &user)
            .await
            .with_context(|| format!("commands at member {index}"))?;
    }
    homes::sessions_outlast_a_stop(&cluster).await
}

/// The other tests shorten this wait with `cluster.settle_seconds = 0`.
#[test]
fn by_default_members_vote_after_ten_seconds() -> Result<()> {
    let default = eider_config::Cluster::default().settle_seconds;
    let database = Postgres::start(&["fsync=off", "max_connections=300"])?;
    let config = format!("cluster.settle_seconds = {default}");
    let cluster = Cluster::plan(database.into(), 3, &config)?;
    let began = Instant::now();
    cluster.run(&[0, 1, 2])?;
    cluster.wait_until_fault_tolerant()?;
    let waited = began.elapsed();
    ensure!(waited >= Duration::from_secs(10), "votes after {waited:?}");
    cluster.members[cluster.await_keeper()?].kill();
    cluster.await_keeper().map(drop)
}

/// Logs in at a member.
async fn authenticated(server: &Server, user: &str, password: &str) -> Result<Client> {
    let mut client = Client::connect(server, user, false).await?;
    client.open().await?;
    client.start_tls().await?;
    client.authenticate(password).await?;
    Ok(client)
}

/// Logs in at a member, and binds a resource.
async fn log_in(server: &Server, user: &str, password: &str) -> Result<Client> {
    let mut client = authenticated(server, user, password).await?;
    client.bind("phone").await?;
    Ok(client)
}

/// Runs a command at a member.
async fn command(server: &Server, arguments: &str, input: &str) -> Result<String> {
    let arguments: Vec<String> = arguments.split(' ').map(str::to_owned).collect();
    server.command(&arguments, input).await
}

/// Checks that account changes made on one member take effect on the next.
async fn check_account_commands(members: &[&Server], index: usize, user: &str) -> Result<()> {
    let (here, there) = (members[index], members[(index + 1) % members.len()]);
    let jid = format!("{user}@localhost");
    command(here, &format!("user add {jid}"), "first-secret\n").await?;
    log_in(there, user, "first-secret").await?.close().await?;
    command(here, &format!("user passwd {jid}"), "second-secret\n").await?;
    ensure!(
        log_in(there, user, "first-secret").await.is_err(),
        "the old password is taken"
    );
    let mut client = log_in(there, user, "second-secret").await?;
    let users = command(here, "user list", "").await?;
    ensure!(users.contains(&jid), "no {jid} in {users}");
    let sessions = command(here, "session list", "").await?;
    let full = format!("{jid}/phone");
    ensure!(sessions.contains(&full), "no {full} in {sessions}");
    command(here, &format!("session kick {full}"), "").await?;
    ensure!(client.barrier().await.is_err(), "{full} goes on");
    let sessions = command(here, "session list", "").await?;
    ensure!(!sessions.contains(&full), "{full} is still in {sessions}");
    Ok(())
}

/// After the permanent loss of a majority, a survivor is recovered as a new cluster with all
/// accounts.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_survivor_makes_a_new_cluster() -> Result<()> {
    let cluster = Cluster::start(3, OPEN_REGISTRATION)?;
    cluster.wait_until_fault_tolerant()?;
    let [first, second, third] = &cluster.members[..] else {
        anyhow::bail!("there are three");
    };
    command(first, "user add anna@localhost", "first-secret\n").await?;
    let saved = command(third, "cluster save", "").await?;
    refuses(first, "cluster recover", "the server is running").await?;
    first.kill();
    // With this member stopped, the commands would work on the database directly. They are refused while other members run, which
    // would not learn of the change.
    refuses(first, "user remove anna@localhost", "other members").await?;
    refuses(first, "cluster recover", "other members").await?;
    second.kill();
    third.kill();
    let output = command(first, "cluster recover", "").await?;
    ensure!(output.contains("its only member"), "{output}");
    first.run()?;
    log_in(first, "anna", "first-secret").await?.close().await?;
    // Move the old cluster directory aside, as the command advises.
    let files = second.config_file().with_file_name("data").join("cluster");
    std::fs::rename(&files, files.with_extension("before"))?;
    second.run()?;
    log_in(second, "anna", "first-secret")
        .await?
        .close()
        .await?;

    // Restore from the snapshot, which requires naming the cluster that it replaces.
    first.kill();
    second.kill();
    run_with_replaces(third, &format!("cluster restore {}", saved.trim())).await?;
    third.run()?;
    log_in(third, "anna", "first-secret").await?.close().await?;

    // With all disks lost, an empty member founds a new cluster.
    third.kill();
    std::fs::remove_dir_all(second.config_file().with_file_name("data").join("cluster"))?;
    run_with_replaces(second, "cluster recover").await?;
    second.run()?;
    log_in(second, "anna", "first-secret").await?.close().await
}

/// An autoscaling group is scaled to zero and back. Only the database survives, with all user data.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_machines_take_a_lost_clusters_place() -> Result<()> {
    let first = "first_account = { address = 'first@localhost', password = 'first-secret' }";
    let cluster = Cluster::start(3, first)?;
    cluster.wait_until_fault_tolerant()?;
    let [one, two, three] = &cluster.members[..] else {
        anyhow::bail!("there are three");
    };
    let users = ["romeo", "juliet"].map(str::to_owned);
    one.add_accounts(&users, PASSWORD).await?;
    let mut romeo = log_in(one, "romeo", PASSWORD).await?;
    let message =
        "<message type='chat' to='juliet@localhost' id='m1'><body>wait for me</body></message>";
    romeo.send(message.as_bytes()).await?;
    romeo.barrier().await?;
    command(two, "user remove first@localhost", "").await?;

    // Two members restart with empty disks. The third is only frozen and keeps its disk, so a recovery must be refused.
    three.freeze(true)?;
    for member in [one, two] {
        member.kill();
        std::fs::remove_dir_all(cluster_directory(member))?;
        member.begin()?;
    }
    until_waiting_for(two, "a member of cluster").await?;
    refuses(two, "cluster recover", "are running: 127.0.0.1").await?;
    three.kill();
    let old_directory = three.directory.join("kept");
    std::fs::rename(cluster_directory(three), &old_directory)?;
    three.begin()?;

    until_waiting_for(two, "create a new cluster with").await?;
    let output = command(two, "cluster recover", "").await?;
    ensure!(
        output.contains("other waiting machines join it"),
        "{output}"
    );
    for member in &cluster.members {
        block_in_place(|| member.await_readiness())?;
    }
    block_in_place(|| cluster.await_keeper())?;
    let status = cluster.status(0).await?;
    let members = status["members"].as_array().context("no members")?;
    ensure!(members.len() == 3, "{status}");
    refuses(one, "cluster recover", "the server is running").await?;
    check_user_data(three, one).await?;

    // A machine that returns with its disk from the lost cluster must exit, instead of joining the new one.
    three.kill();
    std::fs::remove_dir_all(cluster_directory(three))?;
    std::fs::rename(&old_directory, cluster_directory(three))?;
    three.begin()?;
    let code = block_in_place(|| three.await_exit())?;
    let log = three.log_of_run();
    ensure!(log.contains("belongs to another cluster"), "{log}");
    ensure!(code == Some(1), "it ended with {code:?}");
    Ok(())
}

/// The directory of a member's cluster state.
fn cluster_directory(member: &Server) -> PathBuf {
    member.directory.join("data/cluster")
}

/// Waits until a starting server reports that it is waiting for `what`.
async fn until_waiting_for(server: &Server, what: &str) -> Result<()> {
    let wait = async {
        // The server reports no reason right after its start.
        while !refuses(server, "status", "").await?.contains(what) {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    };
    let waited = tokio::time::timeout(4 * TIMEOUT, wait).await;
    waited.with_context(|| format!("it does not wait for {what}"))?
}

/// Checks that user data has survived, and that the removed first account was not created again.
async fn check_user_data(here: &Server, there: &Server) -> Result<()> {
    let mut juliet = log_in(here, "juliet", PASSWORD).await?;
    juliet.send(b"<presence/>").await?;
    let message = juliet.until(|node| node.name == "message").await?;
    ensure!(message.to_string().contains("wait for me"), "{message}");
    let first = authenticated(there, "first", "first-secret").await;
    ensure!(first.is_err(), "the first account is there again");
    Ok(())
}

/// Runs a command that replaces a cluster, with the `--replaces` value that its first refusal
/// suggests.
async fn run_with_replaces(server: &Server, arguments: &str) -> Result<()> {
    let refused = refuses(server, arguments, "--replaces").await?;
    let (_, replaces) = refused.split_once("--replaces ").context("no advice")?;
    let replaces = replaces.split([',', '\n']).next().unwrap_or_default();
    let arguments = format!("{arguments} --replaces {replaces}");
    command(server, &arguments, "").await.map(drop)
}

/// Checks that a command fails with this reason, and returns the error.
async fn refuses(server: &Server, arguments: &str, reason: &str) -> Result<String> {
    match command(server, arguments, "").await {
        Ok(done) => anyhow::bail!("{arguments} was done: {done}"),
        Err(error) => {
            let message = format!("{error:#}");
            ensure!(message.contains(reason), "{arguments}: {message}");
            Ok(message)
        }
    }
}

/// The limit on failed logins holds across members, after the counting member is gone, and on a new
/// member.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_logins_count_at_all_members() -> Result<()> {
    let cluster = Cluster::start(3, "login = { attempts_per_account = 3 }")?;
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    let [first, others @ ..] = &cluster.members[..] else {
        anyhow::bail!("there are three");
    };
    for member in &cluster.members {
        ensure!(!is_locked(member, "romeo").await?, "nobody has tried yet");
    }
    for password in ["guess", "another", "a third"] {
        let login = authenticated(first, "romeo", password).await;
        ensure!(login.is_err(), "{password} is taken");
    }
    for other in others {
        until_locked_out(other, "romeo").await?;
    }
    first.kill();
    for other in others {
        ensure!(is_locked(other, "romeo").await?, "forgotten");
    }
    block_in_place(|| first.run())?;
    until_locked_out(first, "romeo").await?;
    ensure!(!is_locked(first, "juliet").await?, "she has tried nothing");
    Ok(())
}

async fn until_locked_out(server: &Server, user: &str) -> Result<()> {
    let wait = async {
        while !is_locked(server, user).await? {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    };
    let waited = tokio::time::timeout(TIMEOUT, wait).await;
    waited.context("another member's failed logins do not count")?
}

/// Whether the account is locked out. It sends only the first SCRAM message, which names the account but has no proof of a
/// password, so the check does not use up an attempt.
async fn is_locked(server: &Server, user: &str) -> Result<bool> {
    let mut client = Client::connect(server, user, false).await?;
    client.open().await?;
    client.start_tls().await?;
    let first = BASE64.encode(format!("n,,n={user},r=nonce"));
    let auth = format!("<auth xmlns='{SASL}' mechanism='SCRAM-SHA-256'>{first}</auth>");
    client.send(auth.as_bytes()).await?;
    let answer = client.until(|node| node.ns == SASL).await?;
    let is_refused = answer.to_string().contains("too many login attempts");
    ensure!(is_refused || answer.name == "challenge", "{answer}");
    Ok(is_refused)
}

/// Kills, restarts and freezes members while clients chat, and checks that no acknowledged message is lost.
///
/// `--hits` is the number of kills at each *kill point*, a named place in the server's code, and `--only` selects faults by name.
/// `--blind` counts kills at random times, and `--drains` graceful restarts. `--together` injects all faults into one deployment,
/// with one check at the end. `loss --help` describes the other options.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_lost_when_members_end() -> Result<()> {
    // Each kill point restarts all members twice. The short form of the tests therefore runs the other faults without any point,
    // and then only the point `committed`. `loss.rs` tests all points, with a single server.
    let runs: &[&str] = if is_long() {
        &["--hits=1"]
    } else {
        &["--hits=0", "--hits=1 --only=committed"]
    };
    // The rate of messages is low, because three debug builds share two cores with another test. For the same reason, `--window`
    // pauses a client that has too many unanswered messages.
    let common = "loss --members=3 --rooms --together --rate=80 --window=32 --blind=1 --drains=1 --freezes=1";
    for points in runs {
        let arguments = common.split(' ').chain(points.split(' '));
        loss::run(loss::Options::try_parse_from(arguments)?).await?;
    }
    Ok(())
}

/// The loss test with users of a remote server, which is also killed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_lost_between_members_and_another_server() -> Result<()> {
    let arguments = "loss --members=3 --remote --together --rate=80 --window=32 --hits=0 --blind=1 --drains=1 --freezes=0";
    loss::run(loss::Options::try_parse_from(arguments.split(' '))?).await
}
