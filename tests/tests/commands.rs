//! Administrative commands on one server: paging, durability, work without the database, and restart and shutdown.

mod conventions;

use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Kind, Server, free_port};
use eider_tests::scripts::client::Client;
use eider_tests::scripts::xml::Node;
use tokio::task::block_in_place;

/// Ends a test that hangs.
const TIMEOUT: Duration = Duration::from_secs(90);
const ROOM: &str = "team@conference.localhost";
const COMMANDS: &str = "http://jabber.org/protocol/commands";

pub async fn run(server: &Server, arguments: &str, input: &str) -> Result<String> {
    let arguments: Vec<String> = arguments.split(' ').map(str::to_owned).collect();
    server.command(&arguments, input).await
}

pub async fn refused(server: &Server, arguments: &str, reason: &str) -> Result<()> {
    match run(server, arguments, "").await {
        Ok(done) => bail!("{arguments} was done: {done}"),
        Err(error) => ensure!(error.to_string().contains(reason), "{error}"),
    }
    Ok(())
}

/// Reads a list in pages of two, and returns `field` of each entry. The last entry's `key` continues the list.
pub fn pages(server: &Server, list: &str, key: &str, field: &str) -> Result<Vec<String>> {
    let (mut all, mut after) = (Vec::new(), None::<String>);
    loop {
        let arguments = list.split(' ').chain(["--limit=2"]).chain(after.as_deref());
        let page = server.json_rows(&arguments.collect::<Vec<_>>())?;
        ensure!(page.len() <= 2 && all.len() < 20, "{list}: {page:?}");
        let Some(last) = page.last() else {
            return Ok(all);
        };
        let mut next = last[key]
            .as_str()
            .with_context(|| format!("{list}: {last}"))?;
        if list.starts_with("user") || list.starts_with("room list") {
            next = next.split('@').next().unwrap_or(next);
        }
        after = Some(format!("--after={next}"));
        all.extend(
            page.iter()
                .filter_map(|one| one[field].as_str().map(str::to_owned)),
        );
    }
}

pub async fn log_in(server: &Server, user: &str, resource: &str) -> Result<Client> {
    let mut client = Client::connect(server, user, false).await?;
    client.open().await?;
    client.start_tls().await?;
    client.authenticate("pencil").await?;
    client.bind(resource).await?;
    Ok(client)
}

/// Waits until the log has this text `count` times.
pub async fn logged(server: &Server, text: &str, count: usize) -> Result<()> {
    let began = Instant::now();
    while server.log_of_run().matches(text).count() < count {
        ensure!(
            began.elapsed() < TIMEOUT,
            "no {text}: {}",
            server.log_of_run()
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

/// Starts `eider trace`, which exits at the latest with its server.
pub fn trace(server: &Server, account: &str) -> Result<Child> {
    let mut command = server.command_line()?;
    command.args(["trace", account]);
    Ok(command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?)
}

/// Executes a command of XEP-0133 with these fields, and returns the last answer.
pub async fn ad_hoc(client: &mut Client, name: &str, fields: &str) -> Result<Node> {
    let command =
        format!("command xmlns='{COMMANDS}' node='http://jabber.org/protocol/admin#{name}'");
    let is_answer = |node: &Node| node.attr("id") == Some("c");
    let start = format!("<iq type='set' id='c' to='localhost'><{command}/></iq>");
    client.send(start.as_bytes()).await?;
    let form = client.until(is_answer).await?;
    let Some(id) = form
        .child("command", COMMANDS)
        .and_then(|one| one.attr("sessionid"))
    else {
        return Ok(form);
    };
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{fields}</x>");
    let submit = format!(
        "<iq type='set' id='c' to='localhost'><{command} sessionid='{id}'>{form}</command></iq>"
    );
    client.send(submit.as_bytes()).await?;
    client.until(is_answer).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lists_are_read_in_pages() -> Result<()> {
    let server = Server::start(
        Kind::Eider,
        "hosts = [{ name = 'localhost' }, { name = 'two.localhost' }]",
    )?;
    let names = ["am", "an", "anna", "anton", "ao"];
    server
        .add_accounts(&names.map(str::to_owned), "pencil")
        .await?;
    let at = |names: &[&str], domain: &str| {
        Vec::from_iter(names.iter().map(|name| format!("{name}@{domain}")))
    };
    let read = |list: &str, key: &str| pages(&server, list, key, key);
    ensure!(read("user list --host localhost", "account")? == at(&names, "localhost"));
    ensure!(
        read("user list --host localhost --prefix An", "account")? == at(&names[1..4], "localhost")
    );

    let (mut clients, mut invitations) = (Vec::new(), Vec::new());
    let mut reporter = log_in(&server, "an", "0").await?;
    for name in &names[2..] {
        run(
            &server,
            &format!("room create {name}@conference.localhost --owner an@localhost"),
            "",
        )
        .await?;
        run(
            &server,
            &format!("roster set an@localhost {name}@localhost"),
            "",
        )
        .await?;
        run(&server, &format!("invite --name new-{name}"), "").await?;
        invitations.insert(0, format!("new-{name}"));
        clients.push(log_in(&server, "an", name).await?);
        let report = "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/>";
        let block = format!(
            "<block xmlns='urn:xmpp:blocking'><item jid='{name}@far.example'>{report}</item></block>"
        );
        reporter.ask("set", "b", &block).await?;
    }
    ensure!(
        read("room list --host localhost --prefix an", "room")?
            == at(&names[2..4], "conference.localhost")
    );
    ensure!(read("roster list an@localhost", "jid")? == at(&names[2..], "localhost"));
    ensure!(pages(&server, "invite list", "cursor", "name")? == invitations);
    ensure!(
        pages(&server, "report list", "cursor", "reported")?
            == at(&["ao", "anton", "anna"], "far.example")
    );
    let sessions = ["0", "anna", "anton", "ao"].map(|resource| format!("an@localhost/{resource}"));
    ensure!(read("session list --host localhost", "jid")? == sessions);
    ensure!(read("session list --host two.localhost", "jid")?.is_empty());
    ensure!(read("client list an@localhost", "id")?.len() == clients.len() + 1);
    let certificates = read("certificate list --host two.localhost", "name")?;
    ensure!(
        !certificates.is_empty()
            && certificates
                .iter()
                .all(|name| name.ends_with("two.localhost"))
    );
    cursors_and_hosts_are_checked(&server).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn components_and_remote_domains_are_read_in_pages() -> Result<()> {
    // Nothing listens there, so the messages stay queued.
    let nowhere = format!(
        "{{ name = 'far.example', address = '127.0.0.1', port = {} }}",
        free_port()?
    );
    let server = Server::start(Kind::Eider, &format!("[federation]\ndomains = [{nowhere}]"))?;
    run(&server, "user add anna@localhost", "pencil\n").await?;
    for name in ["c", "a", "b"] {
        run(
            &server,
            &format!("component add {name}.localhost"),
            "a-long-enough-secret\n",
        )
        .await?;
        run(
            &server,
            &format!("send bert@{name}.far.example hello --from anna@localhost"),
            "",
        )
        .await?;
    }
    ensure!(
        pages(&server, "component list", "component", "component")?
            == ["a.localhost", "b.localhost", "c.localhost"]
    );
    ensure!(
        pages(&server, "federation list", "cursor", "to")?
            == ["a.far.example", "b.far.example", "c.far.example"]
    );
    Ok(())
}

async fn cursors_and_hosts_are_checked(server: &Server) -> Result<()> {
    refused(server, "report list --after 7", "not a cursor").await?;

    let cut = server
        .command_line()?
        .args(["session", "list", "--limit=1"])
        .output()?;
    let warning = String::from_utf8(cut.stderr)?;
    ensure!(warning.contains("--after \"an@localhost/0\""), "{warning}");

    let id = pages(server, "invite list", "cursor", "id")?.remove(0);
    refused(
        server,
        &format!("invite revoke --host two.localhost -- {id}"),
        "no unused",
    )
    .await?;
    run(
        server,
        &format!("invite revoke --host localhost -- {id}"),
        "",
    )
    .await
    .map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_command_has_sent_survives_a_crash() -> Result<()> {
    let server = Server::start(
        Kind::Eider,
        "hosts = [{ name = 'localhost' }, { name = 'two.localhost' }]",
    )?;
    run(&server, "user add anna@localhost", "pencil\n").await?;
    run(&server, "user add bert@two.localhost", "pencil\n").await?;
    refused(&server, &format!("send {ROOM} hello"), "does not exist").await?;
    run(
        &server,
        &format!("room create {ROOM} --owner anna@localhost"),
        "",
    )
    .await?;
    refused(
        &server,
        &format!("send {ROOM} hello --from bert@two.localhost"),
        "does not belong",
    )
    .await?;
    refused(&server, "send anna@localhost hello --nick x", "not a room").await?;
    refused(&server, "status --member 1", "not a cluster member").await?;

    run(&server, "send anna@localhost", "to anna\n").await?;
    run(&server, &format!("send {ROOM}"), "to all\n").await?;
    server.kill();
    block_in_place(|| server.run())?;
    let mut anna = log_in(&server, "anna", "phone").await?;
    let has =
        |text: &'static str| move |node: &Node| node.children().any(|child| child.text() == text);
    anna.send(b"<presence/>").await?;
    anna.until(has("to anna")).await?;
    let join = format!(
        "<presence to='{ROOM}/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    anna.send(join.as_bytes()).await?;
    anna.until(has("to all")).await?;
    refused(
        &server,
        &format!("send {ROOM} hello --nick Anna"),
        "another user has this nickname",
    )
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sessions_are_listed_and_traced_without_the_database() -> Result<()> {
    let mut database = Postgres::start(&["fsync=off"])?;
    let url = database.database("eider")?;
    let server = Server::start(
        Kind::Eider,
        &format!("[storage]\nengine = 'postgres'\ndsn = '{url}'"),
    )?;
    run(&server, "user add anna@localhost", "pencil\n").await?;
    let mut anna = log_in(&server, "anna", "phone").await?;
    database.kill();
    ensure!(
        run(&server, "session list", "")
            .await?
            .contains("anna@localhost/phone")
    );
    let mut tracing = trace(&server, "anna@localhost")?;
    logged(&server, "trace started", 1).await?;
    anna.send(b"<iq type='get' id='traced' to='localhost'><ping xmlns='urn:xmpp:ping'/></iq>")
        .await?;
    let mut lines = BufReader::new(tracing.stdout.take().context("no output")?).lines();
    let is_traced =
        block_in_place(|| lines.any(|line| line.is_ok_and(|line| line.contains("id=traced"))));
    tracing.kill()?;
    tracing.wait()?;
    ensure!(is_traced);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_administrator_of_all_hosts_restarts_and_shuts_down() -> Result<()> {
    let hosts = "hosts = [{ name = 'localhost', extended_admin_commands = true, admins = ['anna@localhost', 'bert@localhost'] }, \
                 { name = 'two.localhost', admins = ['anna@localhost'] }]";
    let server = Server::start(Kind::Eider, hosts)?;
    server
        .add_accounts(&["anna", "bert"].map(str::to_owned), "pencil")
        .await?;
    let mut bert = log_in(&server, "bert", "phone").await?;
    bert.send(b"<presence/>").await?;
    for command in ["restart", "shutdown"] {
        let answer = ad_hoc(&mut bert, command, "").await?.to_string();
        ensure!(answer.contains("<forbidden"), "{answer}");
    }
    let mut anna = log_in(&server, "anna", "phone").await?;
    let answer = ad_hoc(
        &mut anna,
        "restart",
        "<field var='delay'><value>601</value></field>",
    )
    .await?;
    ensure!(answer.to_string().contains("the delay must be"), "{answer}");
    let answer = ad_hoc(
        &mut anna,
        "restart",
        "<field var='announcement'><value>Back soon</value></field>",
    )
    .await?;
    ensure!(answer.to_string().contains("will restart"), "{answer}");
    bert.until(|node| node.to_string().contains("Back soon"))
        .await?;
    drop((anna, bert));
    logged(&server, "ready_ms", 2).await?;
    ensure!(
        server.log_of_run().matches("user add anna@").count() == 1,
        "the banner suggests a first account again"
    );

    let mut anna = log_in(&server, "anna", "phone").await?;
    ad_hoc(&mut anna, "shutdown", "").await?;
    drop(anna);
    ensure!(block_in_place(|| server.await_exit())? == Some(0));
    Ok(())
}
