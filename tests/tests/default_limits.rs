//! The default limits fit a class that signs up and logs in from one address, and still stop somebody who guesses passwords there.

use anyhow::{Context as _, Result, bail, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, Received, TIMEOUT, Transport};
use futures_util::future::try_join_all;

const PASSWORD: &str = "long-enough";
const PUPILS: usize = 30;
/// The default of `login.attempts_per_address`.
const ATTEMPTS_PER_ADDRESS: usize = 60;
const COMMANDS: &str = "http://jabber.org/protocol/commands";

async fn log_in(server: &Server, name: &str, password: &str) -> Result<Client> {
    Client::log_in(Transport::Direct, server, (name, password), "phone").await
}

async fn is_refused(server: &Server, name: &str, password: &str, condition: &str) -> Result<()> {
    let error = log_in(server, name, password).await.err();
    let error = error.with_context(|| format!("{name} has logged in"))?;
    ensure!(error.to_string().contains(condition), "{name}: {error}");
    Ok(())
}

/// Runs one step of the command with which a user creates a link, and returns its result.
async fn invite(teacher: &mut Client, attributes: &str, form: &str) -> Result<(String, String)> {
    let request = format!(
        "<iq type='set' id='c' to='localhost'>\
         <command xmlns='{COMMANDS}' node='urn:eider:invite#room' {attributes}>{form}</command></iq>"
    );
    teacher.send(request.as_bytes()).await?;
    let answer = teacher.until(|node| node.attr("id") == Some("c")).await?;
    ensure!(answer.summary() == "iq result", "{answer}");

    let command = answer.child("command", COMMANDS).context("no command")?;
    let session = command.attr("sessionid").unwrap_or_default();
    Ok((session.to_owned(), answer.to_string()))
}

/// The token of a link with which a teacher, who is no administrator, invites her class into its room.
async fn link_for_class(server: &Server) -> Result<String> {
    let room = "class@conference.localhost";
    server.json_rows(&["room", "create", room, "--owner", "teacher@localhost"])?;
    let mut teacher = log_in(server, "teacher", PASSWORD).await?;
    let (session, _) = invite(&mut teacher, "action='execute'", "").await?;
    let form = format!(
        "<x xmlns='jabber:x:data' type='submit'><field var='room'><value>{room}</value></field>\
         <field var='uses'><value>{PUPILS}</value></field></x>"
    );
    let (_, result) = invite(&mut teacher, &format!("sessionid='{session}'"), &form).await?;

    let (_, rest) = result.split_once("preauth=").context("no token")?;
    Ok(rest.split(';').next().unwrap_or_default().to_owned())
}

async fn connect(server: &Server, name: &str) -> Result<Client> {
    let mut client = Client::connect(server, name, true).await?;
    client.open().await?;
    Ok(client)
}

async fn register(client: &mut Client, name: &str) -> Result<()> {
    let request = format!(
        "<iq type='set' id='register'><query xmlns='jabber:iq:register'>\
         <username>{name}</username><password>{PASSWORD}</password></query></iq>"
    );
    client.send(request.as_bytes()).await?;
    // The last of a crowd waits until the keys of all others are derived.
    match client.read(8 * TIMEOUT).await? {
        Received::Node(answer) if answer.summary() == "iq result" => Ok(()),
        other => bail!("{name}: {other:?}"),
    }
}

async fn sign_up(server: &Server, name: &str, token: &str) -> Result<()> {
    let mut client = connect(server, name).await?;
    let preauth = format!("<preauth xmlns='urn:xmpp:pars:0' token='{token}'/>");
    client.ask("set", "preauth", &preauth).await?;
    register(&mut client, name).await
}

#[tokio::test]
async fn a_class_is_invited_and_logs_in_despite_typing_errors() -> Result<()> {
    let host = "hosts = [{ name = 'localhost', invitations = 'accounts', registration = true }]";
    let server = Server::start(Kind::Eider, host)?;
    let others = ["teacher", "absent"].map(str::to_owned);
    server.add_accounts(&others, PASSWORD).await?;
    let token = link_for_class(&server).await?;
    let mut pupils = Vec::from_iter((0..PUPILS).map(|number| format!("pupil{number}")));
    try_join_all(pupils.iter().map(|name| sign_up(&server, name, &token))).await?;
    register(&mut connect(&server, "guest").await?, "guest").await?;
    pupils.push("guest".to_owned());

    // Somebody in the hall uses up its limit with guesses, and each pupil mistypes twice.
    for number in 0..ATTEMPTS_PER_ADDRESS {
        let name = format!("stranger{number}");
        is_refused(&server, &name, "guess", "not-authorized").await?;
    }
    for name in &pupils {
        is_refused(&server, name, "typo-1", "not-authorized").await?;
        is_refused(&server, name, "typo-2", "not-authorized").await?;
    }
    for name in &pupils {
        log_in(&server, name, PASSWORD).await?;
    }

    // These logins have given the guesser nothing: he does not even learn of a right password.
    is_refused(&server, "absent", PASSWORD, "temporary-auth-failure").await?;
    is_refused(&server, "pupil0", "typo-3", "not-authorized").await?;
    is_refused(&server, "pupil0", PASSWORD, "temporary-auth-failure").await
}

#[tokio::test]
async fn a_rejected_applicant_gets_no_extra_guesses_for_that_name() -> Result<()> {
    let config =
        "hosts = [{ name = 'localhost', registration = true, registration_approval = true }]
        login.attempts_per_address = 1";
    let server = Server::start(Kind::Eider, config)?;
    register(&mut connect(&server, "boss").await?, "boss").await?;
    server.json_rows(&["user", "remove", "boss@localhost"])?;

    is_refused(&server, "stranger", "guess", "not-authorized").await?;
    is_refused(&server, "boss", "guess", "temporary-auth-failure").await
}

/// The threads of a crowd's sign-ups would leave those that deliver messages almost no CPU time.
#[tokio::test]
async fn sign_ups_derive_their_keys_on_one_thread_per_core() -> Result<()> {
    const OTHER_THREADS_MAX: usize = 6;
    let config = "hosts = [{ name = 'localhost', registration = true }]
        registration.accounts_per_address_per_hour = 0\nlogin = { iterations = 50000, deadline_seconds = 120 }";
    let server = Server::start(Kind::Eider, config)?;
    let tasks = format!("/proc/{}/task", server.process_id().context("no process")?);
    let threads = || std::fs::read_dir(&tasks).map(Iterator::count);
    let cores = std::thread::available_parallelism()?.get();
    let names = Vec::from_iter((0..cores + 24).map(|number| format!("pupil{number}")));
    let mut clients = try_join_all(names.iter().map(|name| connect(&server, name))).await?;

    let before = threads()?;
    let crowd = clients.iter_mut().zip(&names);
    try_join_all(crowd.map(|(client, name)| register(client, name))).await?;
    // A thread that has become idle stays for ten seconds.
    let added = threads()?.saturating_sub(before);
    ensure!(added <= cores + OTHER_THREADS_MAX, "{added} more threads");
    Ok(())
}
