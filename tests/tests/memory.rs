//! A server that is offered more sessions than fit into its memory keeps those that it has.
//!
//! The cgroup has 64 MiB. With `EIDER_TESTS_LONG=1` it has 256 MiB, which needs 20,000 open files.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eider_base::metrics::Values;
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Cluster, Kind, Server, eider, is_long, require_root};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;
use futures_util::future::{join_all, try_join_all};
use tokio::net::TcpStream;
use tokio::task::block_in_place;

use crate::waiting::until_within;

/// Ends a test that hangs.
const TIMEOUT: Duration = Duration::from_secs(120);
/// The labels that select the memory limit in the metrics of limits.
const MEMORY: &[(&str, &str)] = &[("limit", "memory")];
const ACCOUNTS: usize = 32;

/// A cgroup with a memory limit. It is removed when dropped.
struct Cgroup(PathBuf);

impl Cgroup {
    fn create(bytes: u64) -> Result<Self> {
        let own = fs::read_to_string("/proc/self/cgroup")?;
        let (parent, limit_file) = match own.lines().find_map(|line| line.split_once(":memory:")) {
            Some((_, path)) => (
                format!("/sys/fs/cgroup/memory{path}"),
                "memory.limit_in_bytes",
            ),
            // In cgroup v2, the caller's cgroup cannot pass controllers to a child, because it contains processes.
            None => ("/sys/fs/cgroup".to_owned(), "memory.max"),
        };
        let cgroup = Self(Path::new(&parent).join(format!("eider-memory-{}", std::process::id())));
        fs::create_dir(&cgroup.0)?;
        fs::write(cgroup.0.join(limit_file), bytes.to_string())
            .with_context(|| format!("{parent} must pass the memory controller to its children"))?;
        Ok(cgroup)
    }

    /// Starts the server in this cgroup. Commands run outside of it.
    fn run(&self, server: &Server) -> Result<()> {
        let (wrapper, binary) = (server.directory.join("in-cgroup"), eider()?);
        let processes = self.0.join("cgroup.procs");
        fs::write(
            &wrapper,
            format!("#!/bin/sh\necho $$ >{processes:?} && exec {binary:?} \"$@\"\n"),
        )?;
        fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755))?;
        server.use_binary(&wrapper);
        server.run()?;
        server.use_binary(&binary);
        Ok(())
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}

async fn metric(server: &Server, name: &str, labels: &[(&str, &str)]) -> Result<f64> {
    let values = Values::parse(None, &server.metrics().await?);
    Ok(values.get(name, labels).unwrap_or(0.0))
}

/// Logs in with a new resource. Returns `None` if the server is full.
async fn log_in(server: &Server, user: &str) -> Result<Option<Client>> {
    match Client::log_in(Transport::Direct, server, (user, PASSWORD), "").await {
        Ok(client) => Ok(Some(client)),
        Err(error) if error.to_string().contains("The server is full") => Ok(None),
        Err(error) => Err(error),
    }
}

/// Adds sessions until the server has refused half as many as it has. If it had accepted those too, it would have exceeded the
/// cgroup's limit, and the kernel would have killed it.
async fn overfill(server: &Server, users: &[String], clients: &mut Vec<Client>) -> Result<()> {
    let mut refused = 0;
    while refused <= clients.len() / 2 {
        for login in join_all(users.iter().map(|user| log_in(server, user))).await {
            match login.with_context(|| format!("with {} sessions", clients.len()))? {
                Some(client) => clients.push(client),
                None => refused += 1,
            }
        }
    }
    println!("{} sessions, {refused} refused", clients.len());
    Ok(())
}

/// Every second session sends a message to its neighbour.
async fn chat(clients: &mut [Client]) -> Result<()> {
    let exchange = async |pair: &mut [Client; 2]| {
        let message = format!(
            "<message type='chat' to='{}'><body>hi</body></message>",
            pair[1].jid
        );
        pair[0].send(message.as_bytes()).await?;
        pair[1]
            .until(|node| node.attr("type") == Some("chat"))
            .await
    };
    for batch in clients.chunks_mut(200) {
        try_join_all(batch.as_chunks_mut::<2>().0.iter_mut().map(&exchange)).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_cgroup_refuses_logins_until_sessions_leave_as_root() -> Result<()> {
    require_root("a cgroup")?;
    eider_base::lifecycle::raise_file_limit();
    let cgroup = Cgroup::create(if is_long() { 256 << 20 } else { 64 << 20 })?;
    // These clients answer no pings, and their thousands of logins should be cheap.
    let options = "keepalive.interval_seconds = 3600
                   limits.sessions_per_account = 10000
                   login = { attempts_per_account = 0, attempts_per_address = 0, iterations = 4096 }";
    let server = Server::plan(Kind::Eider, options)?;
    cgroup.run(&server)?;
    let users: Vec<_> = (0..ACCOUNTS).map(|number| format!("u{number}")).collect();
    server.add_accounts(&users, PASSWORD).await?;

    let mut clients = Vec::new();
    overfill(&server, &users, &mut clients).await?;
    chat(&mut clients).await?;
    ensure!(server.fetch("/readyz").await?.contains(" 200 "));

    // Every second one leaves, so that the allocator cannot return whole regions to the kernel.
    let (capacity, full) = (
        clients.len(),
        metric(&server, "eider_limit_used", MEMORY).await?,
    );
    let mut clients: Vec<_> = clients.into_iter().step_by(2).collect();
    until_within(TIMEOUT, "their memory is available", async || {
        let sessions = metric(&server, "eider_sessions", &[]).await?;
        let used = metric(&server, "eider_limit_used", MEMORY).await?;
        Ok(sessions == clients.len() as f64 && used < 0.8 * full)
    })
    .await?;
    overfill(&server, &users, &mut clients).await?;
    ensure!(
        clients.len() > capacity * 3 / 4,
        "only {} of {capacity} fit again",
        clients.len()
    );
    chat(&mut clients).await
}

/// With a limit of 1,000 bytes, the server is always full. Even then it lets 100 connections wait for their login, because
/// resumptions and administrators need them. It refuses the rest.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_server_limits_the_logins_in_progress() -> Result<()> {
    let server = Server::start(Kind::Eider, "limits.memory_bytes = 1000")?;
    let connecting = (0..150).map(|_| TcpStream::connect((server.address, server.port)));
    let _connections = try_join_all(connecting).await?;
    until_within(
        TIMEOUT,
        "some connections are refused, and others may log in",
        async || {
            let refused = metric(&server, "eider_refused_total", MEMORY).await?;
            let waiting = metric(&server, "eider_connections_before_login", &[]).await?;
            Ok(refused > 0.0 && waiting >= 100.0)
        },
    )
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_cluster_alerts_and_takes_over_the_sessions_of_a_failed_member() -> Result<()> {
    const ALERT: &str = "failover-memory-low";
    let cluster = Cluster::start(
        3,
        &format!("alerts = {{ interval_seconds = 1, for_seconds.{ALERT} = 0 }}"),
    )?;
    block_in_place(|| {
        cluster
            .wait_until_fault_tolerant()
            .and_then(|()| cluster.await_balanced())
    })?;
    cluster.members[0]
        .add_accounts(&["anna".to_owned()], PASSWORD)
        .await?;
    let home_id = cluster
        .homes_of(&["anna@localhost".to_owned()])
        .await?
        .remove(0);
    let ids = try_join_all((0..3).map(|member| cluster.id_of(member))).await?;
    let home = ids
        .iter()
        .position(|id| *id == home_id)
        .context("no home")?;
    let survivor = &cluster.members[cluster.other_than(home)];
    let mut anna = log_in(survivor, "anna").await?.context("refused")?;
    anna.enable_sm(true, true).await?;

    let has_alert = async || {
        Ok(survivor
            .json_rows(&["alert", "list"])?
            .iter()
            .any(|alert| alert["name"] == ALERT))
    };
    ensure!(!has_alert().await?);
    for member in &cluster.members {
        member.change_config("limits.memory_bytes = 1000")?;
        member.command(&["reload".to_owned()], "").await?;
    }
    until_within(TIMEOUT, "the alert begins", has_alert).await?;
    let values = Values::parse(None, &survivor.metrics().await?);
    let value = |name, labels| values.get(name, labels).context(name);
    // The metric predicts a member's memory use after a failure, in percent. Two survivors then carry the load of three members,
    // so it is 150% of the current share.
    let expected = 150.0 * value("eider_limit_used", MEMORY)? / value("eider_limit_max", MEMORY)?;
    ensure!((value("eider_cluster_failover_memory_percent", &[])? - expected).abs() <= 1.0);
    // A full member refuses a new session. It must still take over and resume an existing one, as the rest of the test shows.
    ensure!(log_in(survivor, "anna").await?.is_none());

    cluster.members[home].kill();
    let resume = format!(
        "<resume xmlns='urn:xmpp:sm:3' previd='{}' h='0'/>",
        anna.management.id
    );
    let try_resume = async || {
        let mut client = Client::connect(survivor, "anna", true).await?;
        client.open().await?;
        client.authenticate(PASSWORD).await?;
        client.send(resume.as_bytes()).await?;
        client.until(|node| node.name == "resumed").await
    };
    // The connection is closed until the account has a new home.
    until_within(TIMEOUT, "anna resumes", async || {
        Ok(try_resume().await.is_ok())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_memory_of_emptied_queues_returns_to_the_system() -> Result<()> {
    const MIB: f64 = 1_048_576.0;
    let server = Server::start(Kind::Eider, "limits.session_queue_bytes = '128MiB'")?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let mut anna = log_in(&server, "anna").await?.context("refused")?;
    anna.enable_sm(true, false).await?;
    let before = metric(&server, "eider_limit_used", MEMORY).await?;

    // The server keeps these until the client acknowledges them.
    let message = format!(
        "<message type='headline' to='{}'><body>{}</body></message>",
        anna.jid,
        "x".repeat(60_000)
    );
    for _ in 0..400 {
        anna.send(message.as_bytes()).await?;
        anna.until(|node| node.attr("type") == Some("headline"))
            .await?;
    }
    ensure!(metric(&server, "eider_heap_bytes", &[]).await? > 20.0 * MIB);
    let peak = metric(&server, "eider_resident_bytes", &[]).await?;

    anna.send(b"<a xmlns='urn:xmpp:sm:3' h='400'/>").await?;
    until_within(TIMEOUT, "the memory is free", async || {
        let used = metric(&server, "eider_limit_used", MEMORY).await?;
        let resident = metric(&server, "eider_resident_bytes", &[]).await?;
        Ok(used < before + 8.0 * MIB && resident < peak - 15.0 * MIB)
    })
    .await?;
    anna.barrier().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_member_sheds_only_resumable_clients_when_another_has_room() -> Result<()> {
    let database = Arc::new(Postgres::start(&["fsync=off"])?);
    let cluster = Cluster::plan(database, 3, "login.iterations = 4096")?;
    block_in_place(|| cluster.run(&[0]).and_then(|()| cluster.await_keeper()))?;
    block_in_place(|| cluster.run(&[1]).and_then(|()| cluster.await_balanced()))?;
    let full = &cluster.members[0];
    let users: Vec<_> = (0..24).map(|number| format!("u{number}")).collect();
    full.add_accounts(&users, PASSWORD).await?;
    let mut plain = Vec::new();
    let mut resumable = Vec::new();
    for user in &users {
        plain.push(log_in(full, user).await?.context("refused")?);
        let mut client = log_in(full, user).await?.context("refused")?;
        client.enable_sm(true, true).await?;
        resumable.push(client);
    }

    block_in_place(|| cluster.run(&[2]))?;
    until_within(4 * TIMEOUT, "the last slot has moved", async || {
        let shares = block_in_place(|| cluster.await_balanced())?;
        tokio::time::sleep(Duration::from_secs(3)).await;
        Ok(block_in_place(|| cluster.await_balanced())? == shares)
    })
    .await?;
    for client in plain.iter_mut().chain(&mut resumable) {
        client.barrier().await?;
    }
    ensure!(metric(full, "eider_connections", &[]).await? == 48.0);
    let relayed = 48.0 - metric(full, "eider_sessions", &[]).await?;
    ensure!(relayed > 0.0);
    let mut newer = Vec::new();
    for user in &users {
        let mut client = log_in(full, user).await?.context("refused")?;
        client.enable_sm(true, true).await?;
        newer.push(client);
    }

    full.change_config("limits.memory_bytes = 1000")?;
    full.command(&["reload".to_owned()], "").await?;
    until_within(TIMEOUT, "the connections are closed", async || {
        Ok(metric(full, "eider_connections", &[]).await? <= 72.0 - relayed / 2.0)
    })
    .await?;
    // The member considers 100 connections a second.
    tokio::time::sleep(Duration::from_secs(1)).await;
    for client in plain.iter_mut().chain(&mut newer) {
        client.barrier().await?;
    }
    let mut sessions = 0.0;
    for member in &cluster.members {
        sessions += metric(member, "eider_sessions", &[]).await?;
    }
    ensure!(sessions == 72.0, "{sessions} sessions are left");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_room_is_unloaded_while_accounts_are_being_removed() -> Result<()> {
    let server = Server::start(Kind::Eider, "login.iterations = 4096")?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let mut anna = log_in(&server, "anna").await?.context("refused")?;
    let join = "<presence to='hall@conference.localhost/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>";
    anna.send(join.as_bytes()).await?;
    anna.until(|node| node.attr("type") == Some("groupchat"))
        .await?;
    ensure!(metric(&server, "eider_rooms", &[]).await? == 1.0);
    drop(anna);

    let token = server.token("cleaner --scope all").await?;
    let mut number = 0;
    until_within(TIMEOUT, "the room is unloaded", async || {
        number += 1;
        server
            .add_accounts(&[format!("u{number}")], PASSWORD)
            .await?;
        let account = serde_json::json!({ "account": format!("u{number}@localhost") });
        ensure!(server.api(&token, "user-remove", account).await?.status == 200);
        tokio::time::sleep(Duration::from_secs(4)).await;
        Ok(metric(&server, "eider_rooms", &[]).await? == 0.0)
    })
    .await
}

#[tokio::test]
async fn the_server_takes_no_huge_pages() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    server.run()?;
    let process = server.process_id().context("no process")?;
    let status = fs::read_to_string(format!("/proc/{process}/status"))?;
    ensure!(status.contains("THP_enabled:\t0"), "{status}");
    Ok(())
}
