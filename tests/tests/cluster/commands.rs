//! Commands that name a member, run on another member, or collect the results of all.
//!
//! `Cluster::await_keeper` returns the keeper's index.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Cluster, Server, older_binary};
use eider_tests::scripts::run::PASSWORD;
use serde_json::{Value, json};
use tokio::task::block_in_place;

use super::homes::{pin, users_at};
use crate::commands::{ad_hoc, log_in, logged, pages, refused, run, trace};

const ROOM: &str = "team@conference.localhost";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_reach_other_members_and_name_a_silent_one() -> Result<()> {
    // The silent member must still count as alive when the commands arrive.
    let cluster = Cluster::start(3, "cluster.failure_timeout_seconds = 6\n[federation]")?;
    block_in_place(|| {
        cluster
            .wait_until_fault_tolerant()
            .and_then(|()| cluster.await_balanced())
    })?;
    let mut ids = Vec::new();
    for member in 0..3 {
        ids.push(cluster.id_of(member).await?);
    }
    on_a_named_member(&cluster.members[0], &cluster.members[1], &ids[1]).await?;
    across_homes(&cluster, &ids).await?;

    // Neither the keeper nor the leader, so that the others go on undisturbed.
    let (keeper, status) = (
        block_in_place(|| cluster.await_keeper())?,
        cluster.status(0).await?,
    );
    let silent = (0..3).find(|member| *member != keeper && status["leader"] != ids[*member]);
    let (asked, silent) = (&cluster.members[keeper], silent.context("three members")?);
    block_in_place(|| is_named_when_silent(asked, &cluster.members[silent], &ids[silent]))
}

async fn on_a_named_member(here: &Server, there: &Server, id: &str) -> Result<()> {
    let status = here.json_rows(&["status", "--member", id])?;
    ensure!(
        status[0]["process_id"] == json!(there.process_id()) && status[0]["member"] == id,
        "{status:?}"
    );
    refused(here, "status --member 0123456789abcdef", "has no member").await?;

    run(here, &format!("log debug eider::trace --member {id}"), "").await?;
    ensure!(run(there, "log", "").await?.contains("eider::trace=debug"));
    ensure!(!run(here, "log", "").await?.contains("eider::trace=debug"));

    there.change_config("archive.retention_days = 9")?;
    ensure!(
        run(here, &format!("reload --member {id}"), "")
            .await?
            .contains("retention_days")
    );

    // Only the named member has this mistake in its file.
    there.change_config("archive.retention_days = 'many'")?;
    let findings = here.json_rows(&["check", "--no-dns", "--member", id])?;
    let is_about_file = |one: &Value| {
        one["what"]
            .as_str()
            .is_some_and(|what| what.contains("archive.retention_days"))
    };
    ensure!(findings.iter().any(is_about_file), "{findings:?}");
    ensure!(
        findings.iter().any(|one| one["id"] == "only-localhost"),
        "{findings:?}"
    );
    there.change_config("archive.retention_days = 9")
}

async fn across_homes(cluster: &Cluster, ids: &[String]) -> Result<()> {
    let (first, mut clients, mut users) = (&cluster.members[0], Vec::new(), Vec::new());
    for number in 0..3 {
        let user = users_at(cluster, number, 1).await?.remove(0);
        run(first, &format!("user add {user}@localhost"), "pencil\n").await?;
        clients.push(log_in(first, &user, "phone").await?);
        users.push(format!("{user}@localhost"));
    }
    let mut sessions: Vec<_> = users.iter().map(|user| format!("{user}/phone")).collect();
    sessions.sort();
    ensure!(pages(first, "session list", "jid", "jid")? == sessions);

    run(
        first,
        &format!("room create {ROOM} membersonly=0 --owner {}", users[0]),
        "",
    )
    .await?;
    let join = format!(
        "<presence to='{ROOM}/owner'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    clients[0].send(join.as_bytes()).await?;
    clients[0]
        .until(|node| node.children().any(|child| child.name == "subject"))
        .await?;
    for (member, user) in cluster.members.iter().zip(&users) {
        run(
            member,
            &format!("send {ROOM} from-{user} --from {user} --nick bot"),
            "",
        )
        .await?;
        let body = format!("from-{user}");
        clients[0]
            .until(|node| node.children().any(|child| child.text() == body))
            .await?;
    }

    let tracing = trace(first, &users[1])?;
    logged(&cluster.members[1], "trace started", 1).await?;
    run(first, &format!("cluster pin {} {}", users[1], ids[2]), "").await?;
    let ended = String::from_utf8(block_in_place(|| tracing.wait_with_output())?.stderr)?;
    ensure!(ended.contains("moves to another cluster member"), "{ended}");
    Ok(())
}

/// The requests are completed the moment the member hangs, long before the others can declare it dead.
fn is_named_when_silent(asked: &Server, silent: &Server, id: &str) -> Result<()> {
    let mut sockets = Vec::new();
    for request in [
        json!({ "request": "session-list", "limit": 5 }),
        json!({ "request": "cluster-busiest" }),
        json!({ "request": "federation", "wanted": "list" }),
    ] {
        let mut socket = UnixStream::connect(
            asked
                .config_file()
                .with_file_name("data")
                .join("eider.sock"),
        )?;
        write!(socket, "{request}")?;
        sockets.push(socket);
    }
    silent.freeze(true)?;
    let state = format!(
        "/proc/{}/status",
        silent.process_id().context("no process")?
    );
    while !std::fs::read_to_string(&state)?.contains("(stopped)") {
        std::thread::sleep(Duration::from_millis(1));
    }
    for socket in &mut sockets {
        writeln!(socket)?;
    }
    for socket in sockets {
        let replies = BufReader::new(socket)
            .lines()
            .map(|line| Ok(serde_json::from_str(&line?)?));
        let replies = replies.collect::<Result<Vec<Value>>>()?;
        let names = |reply: &Value| {
            reply["silent"]
                .as_array()
                .is_some_and(|ids| ids.contains(&json!(id)))
        };
        ensure!(
            matches!(&replies[..], [first, last] if names(first) && last["reply"] == "done"),
            "{replies:?}"
        );
    }
    silent.kill();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_members_restart_and_one_is_drained_by_name() -> Result<()> {
    let hosts = "hosts = [{ name = 'localhost', extended_admin_commands = true, admins = ['anna@localhost'] }]";
    let cluster = Cluster::start(2, hosts)?;
    let (here, there) = (&cluster.members[0], &cluster.members[1]);
    block_in_place(|| cluster.await_balanced())?;
    run(here, "user add anna@localhost", "pencil\n").await?;
    let answer = ad_hoc(&mut log_in(here, "anna", "phone").await?, "restart", "").await?;
    ensure!(
        answer.to_string().contains("The service will restart"),
        "{answer}"
    );
    for member in &cluster.members {
        logged(member, "ready_ms", 2).await?;
    }
    block_in_place(|| cluster.await_balanced())?;
    let id = cluster.id_of(1).await?;
    run(here, &format!("cluster drain --member {id}"), "").await?;
    ensure!(block_in_place(|| there.await_exit())? == Some(0));
    ensure!(!here.has_ended()?);
    Ok(())
}

/// With `EIDER_OLDER`, the second member would show outsiders the room's past.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_room_is_opened_unless_a_member_is_older() -> Result<()> {
    const REASON: &str = "upgrade is finished";
    let cluster = Cluster::start(2, "")?;
    let server = &*cluster.members[0];
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    pin(&cluster, ROOM, 0).await?;
    let create = format!("room create {ROOM} enablelogging=0 --owner anna@localhost");
    run(server, &create, "").await?;
    if older_binary().is_none() {
        let opening = format!("room set {ROOM} membersonly=0 enablelogging=1");
        return run(server, &opening, "").await.map(drop);
    }

    for change in ["membersonly=0", "enablelogging=1"] {
        refused(server, &format!("room set {ROOM} {change}"), REASON).await?;
    }
    run(server, &format!("room set {ROOM} roomname=Team"), "").await?;

    let mut anna = super::log_in(server, "anna", PASSWORD).await?;
    let opening = format!(
        "<iq type='set' id='open' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#owner'>\
         <x xmlns='jabber:x:data' type='submit'><field var='muc#roomconfig_membersonly'><value>0</value></field></x></query></iq>"
    );
    anna.send(opening.as_bytes()).await?;
    let answer = anna
        .until(|stanza| stanza.attr("id") == Some("open"))
        .await?;
    ensure!(answer.to_string().contains(REASON), "{answer}");
    Ok(())
}
