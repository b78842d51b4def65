//! What all commands share: the spellings of addresses, unknown hosts, control characters, and output that cannot be written.

use std::fs::File;
use std::process::Stdio;
use std::time::Instant;

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};
use serde_json::{Value, json};

use super::{ROOM, TIMEOUT, ad_hoc, log_in, logged, refused, run};

/// A server with anna, bert and a room.
async fn start() -> Result<Server> {
    let hosts = "hosts = [{ name = 'localhost', admins = ['anna@localhost'] }, { name = 'bücher.example' }]";
    let server = Server::start(Kind::Eider, hosts)?;
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, "pencil").await?;
    let create = format!("room create {ROOM} --owner anna@localhost");
    run(&server, &create, "").await?;
    Ok(server)
}

/// A pipe without a reader.
fn closed_pipe() -> Result<Stdio> {
    Ok(std::io::pipe()?.1.into())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn work_is_finished_although_output_is_lost() -> Result<()> {
    let server = start().await?;
    let full = || File::options().write(true).open("/dev/full");
    // Each case has a command, its standard output, its exit code, and whether bert is enabled afterwards. He is the last
    // argument, so his state shows that the command has finished its work. A closed pipe is not a failure, as in `eider user list
    // | head`, but a full device is (code 1). Code 3 means "not found", because x@localhost does not exist.
    for (words, output, code, enabled) in [
        ("user disable", closed_pipe()?, 0, false),
        ("user enable", Stdio::from(full()?), 1, true),
        ("--json user disable x@localhost", closed_pipe()?, 3, false),
        ("--json user enable", Stdio::from(full()?), 1, true),
    ] {
        let mut command = server.command_line()?;
        command.args(words.split(' '));
        command.args(["anna@localhost", "bert@localhost"]);
        let status = command.stdout(output).stderr(closed_pipe()?).status()?;
        ensure!(status.code() == Some(code), "{words}: {status}");
        let shown = server.json_rows(&["user", "show", "bert@localhost"])?;
        ensure!(shown[0]["enabled"] == enabled, "{words}");
    }

    // A trace has no work to finish, so it exits when it cannot write. Anna's pings (`barrier`) give it something to write.
    let mut command = server.command_line()?;
    command.args(["trace", "anna@localhost"]);
    let mut trace = command.stdout(closed_pipe()?).spawn()?;
    logged(&server, "trace started", 1).await?;
    let (mut anna, began) = (log_in(&server, "anna", "desk").await?, Instant::now());
    while trace.try_wait()?.is_none() {
        ensure!(began.elapsed() < TIMEOUT, "the trace continues");
        anna.barrier().await?;
    }
    ensure!(trace.wait()?.success());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_front_ends_accept_the_usual_spellings() -> Result<()> {
    let server = start().await?;
    let mut anna = log_in(&server, "anna", "desk").await?;
    let ban = format!("room set xmpp:{ROOM}?join --outcast xmpp:Eve@far.example");
    // Each case has a command, its standard input, and a text that its output must contain.
    for (words, input, shown) in [
        ("user add xmpp:c+d@b%C3%BCcher.example", "pencil\n", ""),
        ("user list --host XN--BCHER-KVA.example.", "", "c+d@bücher"),
        ("session list Anna@LOCALHOST.", "", "anna@localhost/desk"),
        ("room list --host \tLocalhost\u{a0}", "", ROOM),
        (ban.as_str(), "", " eve@far.example"),
        ("group add Sales@Localhost. xmpp:bert@localhost", "", ""),
        ("group show Sales@localhost", "", "bert@localhost"),
        ("user enable -", "XMPP:bert@localhost\n", "is enabled"),
    ] {
        let said = run(&server, words, input).await?;
        ensure!(said.contains(shown), "{words}: {said}");
    }

    // The token is limited to the host localhost, so it must not change an account of the other host.
    let token = server.token("app --scope all --host LOCALHOST.").await?;
    for (account, status) in [(" Bert@localhost ", 200), ("xmpp:c+d@bücher.example", 403)] {
        let arguments = json!({ "account": account, "enabled": true });
        let answer = server.api(&token, "user-enable", arguments).await?;
        ensure!(answer.status == status, "{answer:?}");
    }
    let field = "<field var='accountjids'><value> xmpp:Bert@LOCALHOST. </value></field>";
    let answer = ad_hoc(&mut anna, "disable-user", field).await?;
    let shown = server.json_rows(&["user", "show", "bert@localhost"])?;
    ensure!(shown[0]["enabled"] == false, "{answer}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_query_about_an_unknown_host_fails() -> Result<()> {
    let server = start().await?;
    let reason = "typo.example is not a host";
    let lists = "user room pubsub report transfer token hook invite group session certificate";
    for list in lists.split(' ') {
        refused(&server, &format!("{list} list --host typo.example"), reason).await?;
    }
    refused(&server, "session list anna@typo.example", reason).await?;
    let token = server.token("app --scope all").await?;
    for (host, status) in [("typo.example", 404), ("localhost", 200)] {
        for list in ["audit-list", "command-list", "pubsub-list"] {
            let path = format!("{list}?host={host}");
            let answer = server.api(&token, &path, Value::Null).await?;
            ensure!(answer.status == status, "{path}: {answer:?}");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn control_characters_are_escaped() -> Result<()> {
    let server = start().await?;
    let name = "a\nb\u{9b}c\u{202e}";
    run(&server, &format!("room set {ROOM} roomname={name}"), "").await?;
    let show = format!("room show {ROOM}");
    for words in ["room list", show.as_str(), "--json room list"] {
        let said = run(&server, words, "").await?;
        ensure!(said.contains(r"a\nb\u009bc\u202e"), "{said:?}");
    }
    ensure!(server.json_rows(&["room", "list"])?[0]["name"] == name);
    let card = "<vCard xmlns='vcard-temp'><FN>a&#155;b</FN></vCard>";
    run(&server, "vcard set anna@localhost -", card).await?;
    let said = run(&server, "vcard show anna@localhost", "").await?;
    ensure!(said.contains("<FN>a&#155;b</FN>"), "{said:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn room_commands_do_all_that_they_are_asked_or_fail() -> Result<()> {
    let server = start().await?;
    // While the server is stopped, the commands work directly on the database.
    server.terminate()?;
    for (affiliation, is_listed) in [("admin", true), ("none", false)] {
        let set = format!("room set {ROOM} --{affiliation} bert@localhost");
        let said = run(&server, &set, "").await?;
        ensure!(said.contains("bert@localhost") == is_listed, "{said}");
    }
    refused(
        &server,
        &format!("room destroy {ROOM} --to a@@b"),
        "address",
    )
    .await
}
