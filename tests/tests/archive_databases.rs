//! An operator adds archive databases to a running server, survives their outage, and empties them again.
//!
//! Each archive's owner starts with old messages from `old@localhost`, whose bodies are "old 1", "old 2" and so on. Once an
//! archive database is configured, the server moves them there from the main database, except that each owner's newest row always
//! stays. The archive databases are named `a0`, `a1` and so on, and share a second PostgreSQL server, so that they can fail
//! alone. The grace time is 0 unless a test sets it.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::archives::{self, Archives, UNFINISHED};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, Transport};

const ANNA: (&str, &str) = ("anna", "long-enough");
/// A query for the oldest 20 messages of the account's archive.
const HISTORY: &str = "<query xmlns='urn:xmpp:mam:2'><set xmlns='http://jabber.org/protocol/rsm'><max>20</max></set></query>";

struct Service {
    server: Server,
    main: Postgres,
    archives: Archives,
}

impl Service {
    /// Starts a server without archive databases. Anna, Bert and `others` more owners have `rows` old messages each. `settings`
    /// are PostgreSQL's.
    async fn start(settings: &[&str], others: u32, rows: u32) -> Result<Service> {
        let (main, archives) = (Postgres::start(settings)?, Archives::start(settings)?);
        let url = main.database("eider")?;
        let server = Server::start(
            Kind::Eider,
            &format!("storage = {{ engine = 'postgres', dsn = '{url}' }}"),
        )?;
        server
            .add_accounts(&["anna", "bert"].map(str::to_owned), ANNA.1)
            .await?;
        main.sql(
            "eider",
            &format!("INSERT INTO archive_owner SELECT generate_series(1, {others})"),
        )?;
        main.sql("eider", &archives::old_history(rows))?;
        Ok(Service {
            server,
            main,
            archives,
        })
    }

    /// Adds `count` archive databases to the running server.
    async fn add(&mut self, count: usize) -> Result<()> {
        self.server.change_config(&self.archives.add(count)?)?;
        self.server
            .command(&["reload".to_owned()], "")
            .await
            .map(drop)
    }

    async fn until_moved(&self) -> Result<()> {
        archives::until(&self.main, "eider", &format!("{UNFINISHED} = 0")).await
    }

    /// The output of `eider check`.
    fn check(&self) -> Result<String> {
        let mut command = self.server.command_line()?;
        let output = command.args(["check", "--no-dns"]).output()?;
        Ok(String::from_utf8(output.stdout)?)
    }

    async fn log_in(&self) -> Result<Client> {
        Client::log_in(Transport::Direct, &self.server, ANNA, "phone").await
    }

    /// Waits until the metrics report the archive database `a0` as up (1) or down (0).
    async fn until_up(&self, value: u8) -> Result<()> {
        let (line, began) = (
            format!("eider_archive_database_up{{database=\"a0\"}} {value}"),
            Instant::now(),
        );
        while !self.server.metrics().await?.contains(&line) {
            ensure!(began.elapsed() < Duration::from_secs(120), "no {line}");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        Ok(())
    }
}

/// Sends an IQ of the type `kind`, and returns all stanzas that it causes. `barrier` waits until the server has handled what was
/// sent, and collects the stanzas in `queue` meanwhile.
async fn ask(client: &mut Client, kind: &str, payload: &str) -> Result<String> {
    client
        .send(format!("<iq type='{kind}' id='q'>{payload}</iq>").as_bytes())
        .await?;
    client.barrier().await?;
    Ok(client
        .queue
        .drain(..)
        .map(|node| node.to_string())
        .collect())
}

/// Sends a message, and returns the time until it is stored.
async fn send_message(client: &mut Client) -> Result<Duration> {
    let began = Instant::now();
    client
        .send(b"<message to='bert@localhost' type='chat'><body>new</body></message>")
        .await?;
    client.barrier().await?;
    ensure!(client.queue.is_empty(), "the message was refused");
    Ok(began.elapsed())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_notice_only_an_outage() -> Result<()> {
    let mut service = Service::start(&["fsync=off"], 0, 30).await?;
    let mut anna = service.log_in().await?;
    send_message(&mut anna).await?;
    let before = ask(&mut anna, "set", HISTORY).await?;
    ensure!(before.contains(">old 20<"), "{before}");
    service.add(1).await?;
    service.until_moved().await?;
    // Only the new message is left in the main database, with one row for Anna and one for Bert.
    ensure!(service.main.sql("eider", "SELECT count(*) FROM archive")? == "2");
    ensure!(service.server.json_rows(&["archive-db", "list"])?[0]["archives"] == 2);
    ensure!(service.server.json_rows(&["archive-db", "list"])?[0]["compressed"] == true);
    assert_eq!(ask(&mut anna, "set", HISTORY).await?, before);
    let inbox = ask(&mut anna, "get", "<inbox xmlns='urn:xmpp:inbox:1'/>").await?;
    ensure!(inbox.contains(">old 30<"), "{inbox}");
    // `eider check` warns about `fsync=off` in the archive database.
    let report = service.check()?;
    ensure!(
        report.contains("archive database a0, commits do not survive"),
        "{report}"
    );

    service.archives.server.kill();
    service.until_up(0).await?;
    let mut anna = service.log_in().await?;
    send_message(&mut anna).await?;
    let refusal = ask(&mut anna, "set", HISTORY).await?;
    ensure!(
        refusal.contains("wait") && !refusal.contains("<fin"),
        "{refusal}"
    );
    let report = service.check()?;
    ensure!(
        report.contains("archive database a0 is unusable"),
        "{report}"
    );

    service.archives.server.run()?;
    service.until_up(1).await?;
    service.server.json_rows(&["archive-db", "drain", "a0"])?;
    service.until_moved().await?;
    ensure!(service.server.json_rows(&["archive-db", "list"])?[0]["state"] == "drained");
    service.archives.server.kill();
    assert_eq!(ask(&mut anna, "set", HISTORY).await?, before);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_chat_loses_its_moved_messages() -> Result<()> {
    let mut service = Service::start(&["fsync=off"], 0, 30).await?;
    service
        .server
        .change_config("archive.admin_access = true")?;
    let mut anna = service.log_in().await?;
    send_message(&mut anna).await?;
    service.add(1).await?;
    service.until_moved().await?;
    let delete =
        "<conversation xmlns='urn:eider:conversations:0' jid='old@localhost' deleted='true'/>";
    ask(&mut anna, "set", delete).await?;
    crate::deleted_messages::delete_both_ways(&mut anna).await?;

    // Only a row that is a tombstone counts as deleted.
    for (account, text, kept) in [
        ("anna@localhost", "old", 30),
        ("bert@localhost", "old", 0),
        ("bert@localhost", "mistake", 2),
    ] {
        let command = [
            "archive", "messages", account, "--reason", "test", "--text", text,
        ];
        let found = service
            .server
            .command(&command.map(str::to_owned), "")
            .await?;
        assert_eq!(
            found.matches(&format!("(deleted) {text}")).count(),
            kept,
            "{found}"
        );
    }
    let clear = ["user", "clear-history", "anna@localhost"].map(str::to_owned);
    service.server.command(&clear, "").await?;
    archives::until(
        &service.main,
        "eider",
        "(SELECT count(*) FROM deleted_text) = 2",
    )
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recent_messages_need_no_archive_database() -> Result<()> {
    const INBOX: &str = "<inbox xmlns='urn:xmpp:inbox:1'/>";
    const NEWEST: &str = "<query xmlns='urn:xmpp:mam:2'><set xmlns='http://jabber.org/protocol/rsm'><before/></set></query>";
    let mut service = Service::start(&["fsync=off"], 0, 30).await?;
    // An archive's newest row stays in the main database.
    send_message(&mut service.log_in().await?).await?;
    service.add(1).await?;
    service.until_moved().await?;
    service.archives.server.kill();
    service.until_up(0).await?;
    let mut anna = service.log_in().await?;
    send_message(&mut anna).await?;
    anna.send(
        b"<message to='bert@localhost' type='chat' id='oops'><body>wrong chat</body></message>\
          <message to='bert@localhost' type='chat'><retract xmlns='urn:xmpp:message-retract:1' id='oops'/>\
          <store xmlns='urn:xmpp:hints'/></message>",
    )
    .await?;
    anna.barrier().await?;
    ensure!(anna.queue.is_empty(), "the retraction was refused");
    let page = ask(&mut anna, "set", NEWEST).await?.replace('"', "'");
    ensure!(
        page.contains(">new<") && !page.contains("wrong chat"),
        "{page}"
    );
    ensure!(
        page.contains("<fin") && !page.contains("complete='true'"),
        "{page}"
    );

    // The conversation with `old@localhost` has only moved messages, so the list has it only while the archive database is up.
    // The first list is computed without a cache, and the last with the one that the second has left.
    for is_up in [false, true, false] {
        if is_up {
            service.archives.server.run()?;
        } else {
            service.archives.server.kill();
        }
        service.until_up(is_up.into()).await?;
        let inbox = ask(&mut anna, "get", INBOX).await?.replace('"', "'");
        ensure!(
            inbox.contains(">new<") && inbox.contains(">old 30<") == is_up,
            "{inbox}"
        );
        ensure!(
            inbox.contains("total='2'") == is_up && inbox.contains("complete='false'") != is_up,
            "{inbox}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_status_of_a_message_names_what_was_not_searched() -> Result<()> {
    // The ids of the old messages are the MD5 of their number, four times.
    const FIRST: &str = "c4ca4238a0b923820dcc509a6f75849b";
    const LAST: &str = "a8c6dd982010fce8701ce1aef8a2d40a";
    let mut service = Service::start(&["fsync=off"], 0, 6_000).await?;
    send_message(&mut service.log_in().await?).await?;
    service.add(1).await?;
    service.until_moved().await?;

    let expect = |id: &str, state: &str, not_searched: &str| {
        let command = ["message", "status", "anna@localhost", &id.repeat(4)];
        let report = service.server.json_rows(&command)?.remove(0);
        let places = report["not_searched"].to_string();
        ensure!(
            report["state"] == state && places.contains(not_searched),
            "{report}"
        );
        Ok(())
    };
    expect(LAST, "stored", "[]")?;
    expect(FIRST, "unknown", "a stanza-id finds those")?;
    service.archives.server.kill();
    service.until_up(0).await?;
    expect(LAST, "unknown", "archive database is unavailable")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removal_waits_for_the_grace_time_but_an_erasure_does_not() -> Result<()> {
    let service = Service::start(&["fsync=off"], 0, 30).await?;
    // This archive database is on the main database's server.
    let url = service.main.database("a0")?;
    service.server.change_config(&format!(
        "storage = {{ move_grace_hours = 0, archives = [{{ name = 'a0', dsn = '{url}' }}] }}"
    ))?;
    service.server.command(&["reload".to_owned()], "").await?;
    service.until_moved().await?;
    let server = &service.server;
    server.change_config("storage.move_grace_hours = 48")?;
    for command in [
        "reload",
        "user remove bert@localhost",
        "user erase anna@localhost",
    ] {
        let arguments: Vec<String> = command.split(' ').map(str::to_owned).collect();
        server.command(&arguments, "").await?;
    }
    // Both accounts' rows in the archive database are now scheduled for deletion in `archive_discard`. Anna's are deleted at
    // once. Bert's wait for the grace time, and there are 29 of them, because the newest of his 30 never moved.
    let is_deleted = "EXISTS (SELECT FROM archive_discard WHERE is_done)";
    archives::until(&service.main, "eider", is_deleted).await?;
    let left = service
        .main
        .sql("a0", "SELECT sum(row_count) FROM archive_block")?;
    ensure!(left == "29", "{left} rows");
    Ok(())
}

/// Sends 20 messages a second until `work` ends. Returns their 99th percentile, and the server's greatest heap in KiB.
async fn chat_during(
    service: &Service,
    work: impl Future<Output = Result<()>>,
) -> Result<(Duration, u64)> {
    let status = format!(
        "/proc/{}/status",
        service.server.process_id().context("no server")?
    );
    let (mut anna, (stop, stopped)) = (service.log_in().await?, tokio::sync::watch::channel(false));
    let chat = tokio::spawn(async move {
        let (mut times, mut heap) = (Vec::new(), 0_u64);
        send_message(&mut anna).await?;
        while times.is_empty() || !*stopped.borrow() {
            times.push(send_message(&mut anna).await?);
            let text = std::fs::read_to_string(&status)?;
            let kib = text
                .split_whitespace()
                .skip_while(|word| *word != "RssAnon:")
                .nth(1);
            heap = heap.max(kib.context("no RssAnon")?.parse::<u64>()?);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        times.sort_unstable();
        anyhow::Ok((times[times.len() * 99 / 100], heap))
    });
    work.await?;
    stop.send_replace(true);
    chat.await?
}

/// Moves `rows` messages, prints what that cost, and returns the server's greatest heap in KiB.
async fn measure_move(rows: u32) -> Result<u64> {
    // With Anna and Bert there are 20 owners, who share the rows equally.
    let mut service = Service::start(&[], 18, rows / 20).await?;
    service.main.sql("eider", "CHECKPOINT")?;
    let idle = async {
        tokio::time::sleep(Duration::from_secs(10)).await;
        anyhow::Ok(())
    };
    let (quiet, _) = chat_during(&service, idle).await?;
    service.add(3).await?;
    // The bytes that a PostgreSQL server has written to its write-ahead log (WAL) so far.
    let wal = |server: &Postgres| {
        anyhow::Ok(
            server
                .sql("postgres", "SELECT pg_current_wal_lsn() - '0/0'")?
                .parse::<u64>()?,
        )
    };
    let (began, main, archives) = (
        Instant::now(),
        wal(&service.main)?,
        wal(&service.archives.server)?,
    );
    let (busy, heap) = chat_during(&service, service.until_moved()).await?;
    println!(
        "{rows} rows at {:.0} a second; WAL per row: {} bytes on the main database, {} on the others; heap {heap} KiB; \
         chat p99 {quiet:.1?} before and {busy:.1?} meanwhile",
        f64::from(rows) / began.elapsed().as_secs_f64(),
        (wal(&service.main)? - main) / u64::from(rows),
        (wal(&service.archives.server)? - archives) / u64::from(rows),
    );
    Ok(heap)
}

/// `EIDER_MOVED_ROWS` sets the larger number of rows.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ten_times_the_rows_move_in_the_same_memory() -> Result<()> {
    let rows: u32 = match std::env::var("EIDER_MOVED_ROWS") {
        Ok(rows) => rows.parse()?,
        Err(_) => 400_000,
    };
    let (few, many) = (measure_move(rows / 10).await?, measure_move(rows).await?);
    ensure!(many <= few + few / 4, "{many} KiB instead of {few}");
    Ok(())
}
