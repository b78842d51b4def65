//! Tests database outages. A starting server waits for its database and reports that to probes, and
//! messages that are already stored wait too. A server exits if another takes over its database.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use eider_tests::federation::certificates::{Authority, Certificate};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Kind, Server, free_port};
use eider_tests::scripts::client::{Client, Received, Transport};
use eider_tests::scripts::elsewhere;
use eider_tests::scripts::xml::{self, Node};

/// A generous timeout for each wait.
const TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_database_that_is_away_at_the_start_is_waited_for() -> Result<()> {
    let mut database = Postgres::start(&["fsync=off"])?;
    let url = database.database("eider")?;
    let server = Server::start(
        Kind::Eider,
        &format!("[storage]\nengine = 'postgres'\ndsn = '{url}'"),
    )?;
    server.terminate()?;
    database.kill();
    std::thread::scope(|scope| -> Result<()> {
        let started = scope.spawn(|| server.run());
        let began = Instant::now();
        let log = || std::fs::read_to_string(server.log_file());
        let logged_errors = || anyhow::Ok(log()?.matches("waiting for the database: ").count());
        while logged_errors()? == 0 {
            ensure!(!started.is_finished(), "it gave up");
            ensure!(began.elapsed() < TIMEOUT, "it does not say that it waits");
            std::thread::sleep(Duration::from_millis(50));
        }
        let probed = tokio::task::block_in_place(|| {
            tokio::runtime::Handle::current().block_on(server.fetch("/readyz"))
        })?;
        ensure!(
            probed.contains(" 503 ") && probed.contains("starting"),
            "{probed}"
        );
        // Wait for another connection attempt.
        std::thread::sleep(Duration::from_millis(1_500));
        ensure!(logged_errors()? == 1);
        // A different error is logged again.
        let silent_listener = std::net::TcpListener::bind(("127.0.0.1", database.port))?;
        while logged_errors()? == 1 {
            ensure!(began.elapsed() < TIMEOUT, "{}", log()?);
            std::thread::sleep(Duration::from_millis(50));
        }
        drop(silent_listener);
        database.run()?;
        started.join().expect("it does not panic")
    })?;
    server.add_accounts(&["anna".to_owned()], "pencil").await
}

async fn login(server: &Server, user: &str) -> Result<Client> {
    let mut client = Client::connect(server, user, false).await?;
    client.open().await?;
    client.start_tls().await?;
    client.authenticate("pencil").await?;
    client.bind("phone").await?;
    Ok(client)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_stored_already_and_sent_again_is_not_refused() -> Result<()> {
    let mut database = Postgres::start(&["fsync=off"])?;
    let url = database.database("eider")?;
    let server = Server::start(
        Kind::Eider,
        &format!("[storage]\nengine = 'postgres'\ndsn = '{url}'"),
    )?;
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, "pencil").await?;
    let message = format!(
        "<message type='chat' to='bert@{}' id='m'><body>x</body><origin-id xmlns='urn:xmpp:sid:0' id='o'/></message>",
        server.domain
    );
    let mut anna = login(&server, "anna").await?;
    anna.send(message.as_bytes()).await?;
    anna.barrier().await?;
    anna.cut();
    let mut anna = login(&server, "anna").await?;
    database.kill();
    anna.send(message.as_bytes()).await?;
    // Longer than the timeout for a message that is known not to be stored.
    let received = anna.read(Duration::from_secs(6)).await?;
    ensure!(matches!(received, Received::Silence), "{received:?}");
    database.run()?;
    anna.barrier().await?;
    ensure!(anna.queue.is_empty(), "{:?}", anna.queue);
    // Flag 4 marks the sender's row, so this counts the recipient's.
    let stored = database.sql("eider", "SELECT count(*) FROM archive WHERE flags & 4 = 0")?;
    ensure!(stored.trim() == "1", "stored {stored} times");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_resumption_waits_to_learn_what_was_deleted() -> Result<()> {
    let mut database = Postgres::start(&["fsync=off"])?;
    let url = database.database("eider")?;
    let storage = format!("[storage]\nengine = 'postgres'\ndsn = '{url}'");
    let server = Server::start(Kind::Eider, &storage)?;
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, "pencil").await?;
    let (mut anna, mut bert) = (login(&server, "anna").await?, login(&server, "bert").await?);
    anna.enable_sm(true, false).await?;
    let mut write = async |text: &str| {
        let to = "anna@localhost/phone";
        let message =
            format!("<message type='chat' to='{to}' id='{text}'><body>{text}</body></message>");
        bert.send(message.as_bytes()).await?;
        anna.until(|node| node.attr("id") == Some(text)).await
    };
    write("secret").await?;
    let mut laptop =
        Client::log_in(Transport::Starttls, &server, ("anna", "pencil"), "laptop").await?;
    let deletion =
        "<conversation xmlns='urn:eider:conversations:0' jid='bert@localhost' deleted='true'/>";
    let answer = laptop.ask("set", "delete", deletion).await?;
    ensure!(answer.attr("type") == Some("result"), "{answer}");
    write("later").await?;
    anna.cut();

    let mut again = Client::connect(&server, "anna", false).await?;
    again.open().await?;
    again.start_tls().await?;
    again.authenticate("pencil").await?;
    database.kill();
    let id = xml::escape(&anna.management.id);
    let resume = format!("<resume xmlns='urn:xmpp:sm:3' previd='{id}' h='0'/>");
    again.send(resume.as_bytes()).await?;
    let received = again.read(Duration::from_secs(7)).await?;
    ensure!(matches!(received, Received::Silence), "{received:?}");

    database.run()?;
    again.until(|node| node.name == "resumed").await?;
    again
        .until(|node| node.to_string().contains("later</body>"))
        .await?;
    let has_text = |node: &Node| node.to_string().contains("secret</body>");
    ensure!(!again.queue.iter().any(has_text), "{:?}", again.queue);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn presence_from_an_outage_arrives_when_the_database_is_back() -> Result<()> {
    let mut database = Postgres::start(&["fsync=off"])?;
    let url = database.database("eider")?;
    let storage = format!("[storage]\nengine = 'postgres'\ndsn = '{url}'");
    let server = Server::start(Kind::Eider, &storage)?;
    let users = ["anna", "bert", "carol", "dave"].map(str::to_owned);
    server.add_accounts(&users, "pencil").await?;
    let (mut bert, mut dave) = (login(&server, "bert").await?, login(&server, "dave").await?);
    bert.send(b"<presence/>").await?;
    // After a change of subscription, the roster is read from the database again.
    let mut contact = async |user: &str| {
        let mut client = login(&server, user).await?;
        client
            .send(b"<presence/><presence to='dave@localhost/phone'/>")
            .await?;
        client.barrier().await?;
        let subscribe = format!("<presence to='{user}@localhost' type='subscribe'/>");
        bert.send(subscribe.as_bytes()).await?;
        client
            .until(|node| node.attr("type") == Some("subscribe"))
            .await?;
        client
            .send(b"<presence to='bert@localhost' type='subscribed'/>")
            .await?;
        bert.until(|node| node.attr("from") == Some(&client.jid))
            .await?;
        client.barrier().await?;
        anyhow::Ok(client)
    };
    let (mut anna, mut carol) = (contact("anna").await?, contact("carol").await?);

    database.kill();
    anna.cut();
    // Directed presence needs no roster, so this shows that the end of the session has been handled.
    dave.until(|node| node.attr("type") == Some("unavailable"))
        .await?;
    carol
        .send(b"<presence id='away'><show>away</show></presence>")
        .await?;
    let echo = carol.until(|node| node.attr("id") == Some("away")).await?;
    ensure!(echo.attr("type").is_none(), "{echo}");
    database.run()?;

    let mut seen = Vec::new();
    for _ in 0..2 {
        let is_update = |node: &Node| {
            node.attr("type") == Some("unavailable") || node.attr("id") == Some("away")
        };
        let presence = bert.until(is_update).await?;
        seen.push(presence.attr("from").unwrap_or_default().to_owned());
    }
    seen.sort();
    ensure!(seen == [anna.jid, carol.jid], "{seen:?}");
    Ok(())
}

/// Sends this text from anna to bert, and returns its stanza-id.
async fn deliver(anna: &mut Client, bert: &mut Client, text: &str) -> Result<String> {
    let message = format!(
        "<message type='chat' to='bert@localhost' id='{text}'><body>{text}</body></message>"
    );
    let began = Instant::now();
    loop {
        anna.send(message.as_bytes()).await?;
        anna.barrier().await?;
        // The message is refused if the database connection has just been lost.
        let refused = anna
            .queue
            .iter()
            .any(|node| node.attr("type") == Some("error"));
        anna.queue.clear();
        if !refused {
            break;
        }
        ensure!(began.elapsed() < TIMEOUT, "{text} is not taken");
    }
    let got = bert.until(|node| node.attr("id") == Some(text)).await?;
    let id = got.child("stanza-id", "urn:xmpp:sid:0");
    let id = id.and_then(|id| id.attr("id")).context("no stanza-id")?;
    Ok(id.to_owned())
}

/// Replaces the database `eider` with a dump, under the running server.
fn restore(database: &Postgres, dump: &std::path::Path) -> Result<()> {
    database.sql("postgres", "DROP DATABASE IF EXISTS later WITH (FORCE)")?;
    database.database("earlier")?;
    database.load("earlier", std::fs::File::open(dump)?)?;
    database.sql("postgres", "ALTER DATABASE eider ALLOW_CONNECTIONS false")?;
    let end =
        "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE datname = 'eider'";
    database.sql("postgres", end)?;
    database.sql("postgres", "ALTER DATABASE eider RENAME TO later")?;
    database.sql("postgres", "ALTER DATABASE earlier RENAME TO eider")?;
    Ok(())
}

/// Returns the answer to a query, and leaves its results in the client's queue. A pool does not check a connection that it has
/// used within the last second, so the first query after a restore can get a temporary error.
async fn query_archive(client: &mut Client, query: &str) -> Result<String> {
    let began = Instant::now();
    loop {
        client.queue.clear();
        let answer = client.ask("set", "q", query).await?.to_string();
        if !answer.contains("resource-constraint") {
            return Ok(answer);
        }
        ensure!(began.elapsed() < TIMEOUT, "{answer}");
    }
}

/// Sets a roster item, repeating it while the server reconnects to its database. Returns the roster's version.
async fn add_contact(client: &mut Client, contact: &str) -> Result<String> {
    let item = format!("<query xmlns='jabber:iq:roster'><item jid='{contact}'/></query>");
    let began = Instant::now();
    while client.ask("set", "s", &item).await?.attr("type") != Some("result") {
        ensure!(began.elapsed() < TIMEOUT, "{contact} is not stored");
    }
    let roster = client
        .ask("get", "g", "<query xmlns='jabber:iq:roster'/>")
        .await?;
    let query = roster.child("query", "jabber:iq:roster");
    let version = query.and_then(|query| query.attr("ver"));
    Ok(version.context("no version")?.to_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_reuses_no_account_id_or_roster_version_and_enables_no_account() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    let url = database.database("eider")?;
    let storage = format!("[storage]\nengine = 'postgres'\ndsn = '{url}'");
    let server = Server::start(Kind::Eider, &storage)?;
    let new_account = async |user: &str| {
        server.add_accounts(&[user.to_owned()], "pencil").await?;
        login(&server, user).await
    };
    let mut anna = new_account("anna").await?;
    let dump = server.directory.join("dump");
    database.dump("eider", &dump)?;
    let lost_version = add_contact(&mut anna, "lost@example.org").await?;
    restore(&database, &dump)?;

    add_contact(&mut anna, "new@example.org").await?;
    let since = format!("<query xmlns='jabber:iq:roster' ver='{lost_version}'/>");
    let roster = anna.ask("get", "since", &since).await?.to_string();
    ensure!(roster.contains("new@example.org"), "not whole: {roster}");

    let _carol = new_account("carol").await?;
    let newest_id = || database.sql("eider", "SELECT max(id) FROM account");
    let lost_id = newest_id()?;
    let sql = "SELECT max(at) FROM revocation WHERE subject LIKE 'meta name_taken/%'";
    let taken_at = database.sql("eider", sql)?;
    until_written(&server.directory.join("data/revocations"), &taken_at, 1).await?;
    // The earlier restore has given no access back, and lost no account.
    ensure!(!server.log_of_run().contains("restarting"));

    restore(&database, &dump)?;
    until_written(&server.log_file(), "ready_ms", 2).await?;
    let sessions = format!("{:?}", server.json_rows(&["session", "list"])?);
    ensure!(!sessions.contains("carol"), "{sessions}");
    new_account("dave").await?;
    ensure!(newest_id()? != lost_id);

    database.dump("eider", &dump)?;
    check_that_anna_stays_disabled(&server, &database, &dump).await
}

/// Disables anna, and sets the database back to a dump from before that.
async fn check_that_anna_stays_disabled(
    server: &Server,
    database: &Postgres,
    dump: &std::path::Path,
) -> Result<()> {
    let disable = ["user", "disable", "anna@localhost"].map(str::to_owned);
    server.command(&disable, "").await?;
    let sql = "SELECT disabled FROM account WHERE localpart = 'anna'";
    let disabled = database.sql("eider", sql)?;
    let entry = format!(r#""disabled":{disabled},"#);
    until_written(&server.directory.join("data/revocations"), &entry, 1).await?;

    restore(database, dump)?;
    until_written(&server.log_file(), "restarting, because", 2).await?;
    ensure!(database.sql("eider", sql)? == disabled);
    Ok(())
}

async fn until_written(file: &std::path::Path, text: &str, count: usize) -> Result<()> {
    let began = Instant::now();
    while std::fs::read_to_string(file)?.matches(text).count() < count {
        ensure!(began.elapsed() < TIMEOUT, "{file:?} lacks {text}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// A client may have the stanza-ids of messages that the restore has lost, and query the archive
/// from one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_database_that_is_set_back_gives_no_id_again() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    let url = database.database("eider")?;
    let storage = format!("[storage]\nengine = 'postgres'\ndsn = '{url}'");
    let server = Server::start(Kind::Eider, &storage)?;
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, "pencil").await?;
    let (mut anna, mut bert) = (login(&server, "anna").await?, login(&server, "bert").await?);
    bert.send(b"<presence/>").await?;
    bert.barrier().await?;
    let mut ids = vec![deliver(&mut anna, &mut bert, "kept").await?];
    let dump = server.directory.join("dump");
    database.dump("eider", &dump)?;
    for text in ["lost", "lost-too"] {
        ids.push(deliver(&mut anna, &mut bert, text).await?);
    }

    restore(&database, &dump)?;
    for text in ["new", "newer"] {
        let id = deliver(&mut anna, &mut bert, text).await?;
        ensure!(!ids.contains(&id), "{text} has the id of another message");
        ids.push(id);
    }
    let after = |id: &str| {
        format!(
            "<query xmlns='urn:xmpp:mam:2'><set xmlns='http://jabber.org/protocol/rsm'><after>{id}</after></set></query>"
        )
    };
    // A query after a lost ID fails, so the client queries from the last ID that exists.
    let refused = query_archive(&mut bert, &after(&ids[2])).await?;
    ensure!(refused.contains("item-not-found"), "{refused}");
    query_archive(&mut bert, &after(&ids[0])).await?;
    let found: String = bert.queue.iter().map(ToString::to_string).collect();
    ensure!(
        found.contains("newer") && !found.contains("lost"),
        "{found}"
    );
    Ok(())
}

#[test]
fn a_database_that_cannot_be_used_has_its_exit_code() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    let url = database.url("nowhere");
    let started = Server::start(
        Kind::Eider,
        &format!("[storage]\nengine = 'postgres'\ndsn = '{url}'"),
    );
    let error_text = started.err().map(|error| error.to_string());
    let error_text = error_text.unwrap_or_default();
    ensure!(error_text.contains("exit status: 7"), "{error_text}");
    Ok(())
}

#[test]
fn a_server_ends_whose_database_another_has_taken() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    let url = database.database("eider")?;
    let storage = format!("[storage]\nengine = 'postgres'\ndsn = '{url}'");
    let first = Server::start(Kind::Eider, &storage)?;
    let second = Server::plan(Kind::Eider, &storage)?;
    let await_log = |server: &Server, wanted: &str| -> Result<()> {
        let began = Instant::now();
        while !server.log_of_run().contains(wanted) {
            ensure!(began.elapsed() < TIMEOUT, "the log does not say: {wanted}");
            std::thread::sleep(Duration::from_millis(50));
        }
        Ok(())
    };
    std::thread::scope(|scope| -> Result<()> {
        let started = scope.spawn(|| second.run());
        await_log(&second, "waiting for another server")?;
        let end = "SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory' AND granted";
        // Otherwise the first could take its lock again before the second does.
        first.freeze(true)?;
        database.sql("eider", end)?;
        started.join().expect("it does not panic")
    })?;
    first.freeze(false)?;
    await_log(&first, "shutting down: another server uses this database")?;
    let began = Instant::now();
    while !first.has_ended()? {
        ensure!(began.elapsed() < TIMEOUT, "the server does not exit");
        std::thread::sleep(Duration::from_millis(50));
    }
    let code = first.await_exit()?;
    ensure!(code == Some(7), "{code:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_server_is_told_what_is_not_stored_and_keeps_its_stream() -> Result<()> {
    let mut database = Postgres::start(&["fsync=off"])?;
    let (url, authority) = (database.database("eider")?, Authority::new()?);
    let server = Server::plan(
        Kind::Eider,
        &format!(
            "[storage]\nengine = 'postgres'\ndsn = '{url}'\n[federation]\ndomains = [{{ name = 'example', address = '127.0.0.1', port = {} }}]",
            free_port()?
        ),
    )?;
    let file = server.directory.join("authority.pem");
    std::fs::write(&file, &authority.pem)?;
    server.change_config(&format!("federation.ca_file = '{}'", file.display()))?;
    server.run()?;
    server.add_accounts(&["anna".to_owned()], "pencil").await?;
    let mut anna = login(&server, "anna").await?;
    let certificate = elsewhere::issue_certificate(&authority, "far.example", Certificate::Server)?;
    let address = server.server_address().context("it takes no servers")?;
    let mut remote =
        elsewhere::connect_bidirectional(address, certificate, ("far.example", "localhost"))
            .await?;
    let message = |id: &str| {
        format!(
            "<message type='chat' from='a@far.example' to='anna@localhost/phone' id='{id}'><body>x</body></message>"
        )
    };
    remote.send(message("before").as_bytes()).await?;
    anna.until(|node| node.attr("id") == Some("before")).await?;
    let metrics = server.metrics().await?;
    let counted = "eider_server_streams{direction=\"incoming\",proof=\"certificate\"} 1";
    ensure!(metrics.contains(counted), "{metrics}");

    database.kill();
    // The first commit's outcome may be unknown, so its message waits instead of being refused.
    let own = "<message type='chat' to='anna@localhost/phone'><body>x</body></message>";
    anna.send(own.as_bytes()).await?;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let request = "<presence type='subscribe' from='a@far.example' to='anna@localhost' id='away'/>";
    for stanza in [&message("away"), request] {
        remote.send(stanza.as_bytes()).await?;
        let answer = remote.until(|node| node.attr("id") == Some("away")).await?;
        ensure!(
            answer.to_string().contains("<resource-constraint"),
            "{answer}"
        );
    }
    database.run()?;
    let began = Instant::now();
    while !matches!(
        anna.read(Duration::from_millis(500)).await?,
        Received::Node(node) if node.attr("id") == Some("after")
    ) {
        ensure!(began.elapsed() < TIMEOUT, "nothing comes any more");
        remote.send(message("after").as_bytes()).await?;
    }
    Ok(())
}
