//! `eider import` as an administrator runs it: the report, bad input, a second pass, a crash, and a cluster.
//!
//! A later pass stores what has changed on the old server, and removes items such as contacts that are gone there, but keeps what
//! was changed on Eider. The command works with a stopped server (`Server::plan`) as well as with a running one. Counts in the
//! report are written as `[imported, unchanged, skipped]`.

mod ended;
mod group_rooms;
mod guesses;
mod pubsub_service;
mod remote_users;
mod strangers;

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::scripts::client::{Client, TIMEOUT, Transport};
use eider_tests::scripts::run::PASSWORD;
use serde_json::Value;

/// The keys of the password `pencil` in RFC 5802 §5.
const OLD_KEYS: &str = "<scram-credentials xmlns='urn:xmpp:pie:0#scram' mechanism='SCRAM-SHA-1'>\
    <iter-count>4096.0</iter-count><salt>QSXCR+Q6sek8bf92</salt><server-key>D+CSWLOshSulAsxiupA+qs2/fTE=</server-key>\
    <stored-key>6dlGYMOdZcOPutkcNY8U2g7vK9Y=</stored-key></scram-credentials>";

/// The XML of an account, on one line, with these contacts and this number of archived messages.
pub fn user(name: &str, contacts: &[&str], messages: usize) -> String {
    let item = |name: &&str| format!("<item jid='{name}@localhost' subscription='both'/>");
    let result = |number| {
        format!(
            "<result xmlns='urn:xmpp:mam:2' id='old-{number}'><forwarded xmlns='urn:xmpp:forward:0'>\
             <delay xmlns='urn:xmpp:delay' stamp='2020-01-01T00:00:00Z'/><message xmlns='jabber:client' type='chat' \
             from='zoe@example.net/a' to='{name}@localhost'><body>{number}</body></message></forwarded></result>"
        )
    };
    format!(
        "<user name='{name}' password='{PASSWORD}'><query xmlns='jabber:iq:roster'>{}</query>\
         <archive xmlns='urn:xmpp:pie:0#mam'>{}</archive></user>",
        contacts.iter().map(item).collect::<String>(),
        (0..messages).map(result).collect::<String>()
    )
}

/// An XEP-0227 document with the first account on line 2.
pub fn document(users: &[String]) -> String {
    let users = users.join("\n");
    format!(
        "<server-data xmlns='urn:xmpp:pie:0'><host jid='localhost'>\n{users}\n</host></server-data>"
    )
}

fn save(server: &Server, content: &str) -> Result<PathBuf> {
    let path = server.directory.join("old-data");
    std::fs::write(&path, content)?;
    Ok(path)
}

#[derive(Debug)]
struct Report {
    /// The exit code: 1 for a failure, 2 for wrong arguments, 3 if nothing was found, and 8 if some data was skipped.
    code: Option<i32>,
    lines: Vec<Value>,
}

impl Report {
    /// How many records of this kind were `[imported, unchanged, skipped]`.
    fn counts(&self, kind: &str) -> [u64; 3] {
        let mut counts = self.lines.iter().map(|line| &line["counts"]);
        let row = counts.find(|row| row["kind"] == kind && row["host"] == "localhost");
        ["imported", "unchanged", "skipped"]
            .map(|key| row.and_then(|row| row[key].as_u64()).unwrap_or(0))
    }

    /// Whether any line of the report has the field `key` with this text in it.
    fn has(&self, key: &str, text: &str) -> bool {
        self.lines
            .iter()
            .any(|line| line[key].to_string().contains(text))
    }
}

fn import(server: &Server, content: &str, flags: &[&str]) -> Result<Report> {
    import_path(server, &save(server, content)?, flags)
}

fn import_path(server: &Server, path: &Path, flags: &[&str]) -> Result<Report> {
    let mut command = server.command_line()?;
    command.args(["--json", "import"]).arg(path).args(flags);
    let output = command.output()?;
    let text = String::from_utf8(output.stdout)?;
    Ok(Report {
        code: output.status.code(),
        lines: text
            .lines()
            .map(serde_json::from_str)
            .collect::<Result<_, _>>()?,
    })
}

fn contacts(server: &Server, name: &str) -> Result<Vec<String>> {
    let listed = server.json_rows(&["roster", "list", &format!("{name}@localhost")])?;
    let jids = listed.iter().filter_map(|one| one["jid"].as_str());
    Ok(jids.map(|jid| jid.replace("@localhost", "")).collect())
}

fn database(server: &Server) -> PathBuf {
    server.directory.join("data/eider.sqlite")
}

fn archived(server: &Server) -> Result<i64> {
    let connection = rusqlite::Connection::open(database(server))?;
    Ok(connection.query_row("SELECT count(*) FROM archive", [], |row| row.get(0))?)
}

#[test]
fn dry_runs_and_bad_input_write_nothing() -> Result<()> {
    let server = Server::plan(Kind::Eider, "archive.retention_days = 30")?;
    let export = document(&[user("anna", &["bert"], 3), user("bert", &[], 0)]);
    let report = import(&server, &export, &["--dry-run"])?;
    ensure!(
        report.code == Some(0) && report.counts("archived") == [3, 0, 0],
        "{report:?}"
    );
    ensure!(report.has("estimate", "database_bytes"), "{report:?}");
    ensure!(report.has("warning", "no vCards"), "{report:?}");
    ensure!(
        report.has("warning", "will delete 3 of the archived messages"),
        "{report:?}"
    );

    let dump = "INSERT INTO users (username, password) VALUES ('anna', 'secret');\n";
    // The first input is truncated in line 3 of the file `old-data`. The dump names no host, and the export has nothing for
    // example.com.
    for (content, flags, code, reason) in [
        (&export[..export.len() - 40], &[][..], 1, "old-data:3"),
        ("Dear diary", &[], 1, "not an SQL dump"),
        (
            "CREATE TABLE shop (id int);\n",
            &[],
            1,
            "none of the tables",
        ),
        (dump, &[], 2, "--host"),
        (&export, &["--host", "example.com"], 3, "nothing to import"),
    ] {
        let report = import(&server, content, flags)?;
        ensure!(
            report.code == Some(code) && report.has("failure", reason),
            "{report:?}"
        );
    }
    ensure!(!database(&server).exists());

    let report = import(&server, dump, &["--host", "example.com"])?;
    ensure!(
        report.code == Some(8) && report.has("skipped", "eider host add example.com"),
        "{report:?}"
    );
    server.json_rows(&["host", "add", "example.com", "--no-dns"])?;
    let report = import(&server, dump, &["--host", "example.com"])?;
    ensure!(
        report.code == Some(0) && report.has("counts", "\"imported\":1"),
        "{report:?}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_pass_brings_only_what_changed() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let vcard = "<vCard xmlns='vcard-temp'><FN>Bert</FN></vCard></user>";
    // `Dora` and the full-width `ｄora` normalise to the same name, so both are skipped, and Dora's contact with them.
    let first = [
        user("anna", &["bert", "carl"], 3),
        user("bert", &[], 0).replace("</user>", vcard),
        user("Dora", &["anna"], 0),
        user("ｄora", &[], 0),
    ];
    let report = import(&server, &document(&first), &[])?;
    ensure!(
        report.code == Some(8) && report.counts("account") == [2, 0, 2],
        "{report:?}"
    );
    ensure!(report.counts("contact") == [2, 0, 1], "{report:?}");
    for text in ["Dora", "ｄora", "\"line\":4", "\"line\":5"] {
        ensure!(report.has("skipped", text), "{text}: {report:?}");
    }

    server.run()?;
    // Anna has lost the contact carl, and gained emil and two messages.
    let second = [user("anna", &["bert", "emil"], 5), user("bert", &[], 0)];
    let report = import(&server, &document(&second), &[])?;
    ensure!(
        report.code == Some(0) && report.counts("account") == [0, 2, 0],
        "{report:?}"
    );
    ensure!(report.counts("contact") == [1, 1, 0], "{report:?}");
    ensure!(report.counts("archived") == [2, 3, 0], "{report:?}");
    ensure!(contacts(&server, "anna")? == ["bert", "emil"]);
    let audit = server.json_rows(&["audit"])?;
    let operations: Vec<_> = audit
        .iter()
        .filter_map(|entry| entry["operation"].as_str())
        .collect();
    ensure!(operations == ["import-start"; 2], "{operations:?}");
    // This export has no vCards at all, so it removes none.
    let shown = format!(
        "{:?}",
        server.json_rows(&["vcard", "show", "bert@localhost"])?
    );
    ensure!(shown.contains("Bert"), "{shown}");
    Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "desk").await?;

    // This account has keys only for SCRAM-SHA-1, so the host would have to stop offering SCRAM-SHA-256 to everybody. That can
    // lock out clients of its existing users, and therefore needs a flag.
    let old = document(&[format!("<user name='finn'>{OLD_KEYS}</user>")]);
    let report = import(&server, &old, &[])?;
    ensure!(
        report.code == Some(1) && report.has("failure", "SCRAM-SHA-256"),
        "{report:?}"
    );
    let report = import(&server, &old, &["--withdraw-mechanisms", "--partial"])?;
    ensure!(
        report.code == Some(0) && report.counts("account") == [1, 0, 0],
        "{report:?}"
    );
    Client::log_in(Transport::Direct, &server, ("finn", "pencil"), "desk").await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn equal_and_undated_offline_messages_are_all_delivered_once() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let invalid = "<delay xmlns='urn:xmpp:delay' stamp='Tue Mar 05 10:00:00 CET 2024'/>";
    let dated = "<delay xmlns='urn:xmpp:delay' stamp='2024-03-07T10:00:00Z'/>";
    let messages = [
        ("door", ""),
        ("door", ""),
        ("disk", invalid),
        ("disk", invalid),
        ("fan", dated),
        ("fan", dated),
    ];
    let message = |(text, delay): &(&str, &str)| {
        format!("<message from='bot@localhost' type='chat'><body>{text}</body>{delay}</message>")
    };
    let list: String = messages.iter().map(message).collect();
    let data = |list: &str| {
        document(&[format!(
            "<user name='anna' password='{PASSWORD}'><offline-messages>{list}</offline-messages></user>"
        )])
    };
    for expected in [[6, 0, 0], [0, 6, 0]] {
        let report = import(&server, &data(&list), &[])?;
        ensure!(report.counts("offline") == expected, "{report:?}");
    }
    // Version 0.2.0 imported only the first of several equal messages, which `firsts` imitates. A later pass must recognise those
    // three, and add only the others.
    let other = Server::start(Kind::Eider, "")?;
    let firsts: String = messages.iter().step_by(2).map(message).collect();
    import(&other, &data(&firsts), &[])?;
    let report = import(&other, &data(&list), &[])?;
    ensure!(report.counts("offline") == [3, 3, 0], "{report:?}");
    let mut anna = Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "desk").await?;
    anna.send(b"<presence/>").await?;
    let (began, mut delivered) = (Instant::now(), Vec::new());
    while delivered.len() < messages.len() {
        ensure!(began.elapsed() < TIMEOUT, "{delivered:?}");
        // A round trip to the server, which collects the stanzas that arrive meanwhile in `queue`.
        anna.barrier().await?;
        let stanzas = anna.queue.drain(..).map(|node| node.to_string());
        delivered.extend(stanzas.filter(|stanza| stanza.contains("bot@localhost")));
    }
    for (stanza, (text, delay)) in delivered.iter().zip(messages) {
        ensure!(
            stanza.contains(text) && stanza.contains("stamp=") && !stanza.contains("1970-"),
            "{stanza}"
        );
        ensure!(
            stanza.contains("2024-03-07T") == (delay == dated),
            "{stanza}"
        );
    }
    Ok(())
}

#[test]
fn accounts_that_cannot_log_in_are_announced() -> Result<()> {
    let login = "login = { plain = false, mechanisms = ['SCRAM-SHA-256'] }";
    let old = document(&[format!("<user name='finn'>{OLD_KEYS}</user>")]);
    let report = import(&Server::plan(Kind::Eider, login)?, &old, &["--dry-run"])?;
    ensure!(report.has("warning", "cannot log in"), "{report:?}");
    Ok(())
}

#[test]
fn users_of_an_account_source_need_no_account_row() -> Result<()> {
    let hosts = "hosts = [{ name = 'localhost', source = { kind = 'command', command.program = ['false'] } }]";
    let server = Server::plan(Kind::Eider, hosts)?;
    let dump = r#"INSERT INTO prosody (host, "user", store, key, type, value)
        VALUES ('localhost', 'anna', 'roster', 'bert@localhost', 'json', '{"subscription":"both"}');
"#;
    let report = import(&server, dump, &[])?;
    ensure!(report.code == Some(0), "{report:?}");
    ensure!(contacts(&server, "anna")? == ["bert"]);
    Ok(())
}

#[test]
fn an_unreadable_row_removes_nothing() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let row = |user: &str, rest: &str| {
        format!(
            "INSERT INTO prosody (host, \"user\", store, key, type, value) VALUES ('localhost', '{user}', {rest});\n"
        )
    };
    let contact = |user, name: &str, json: &str| {
        row(
            user,
            &format!("'roster', '{name}@localhost', 'json', '{json}'"),
        )
    };
    let both = r#"{"subscription":"both"}"#;
    let accounts =
        ["anna", "bert"].map(|user| row(user, "'accounts', 'password', 'string', 'pencil'"));
    let always = accounts.concat() + &contact("bert", "anna", both);
    let first = [
        always.clone(),
        contact("anna", "bert", both),
        contact("bert", "carl", both),
    ];
    import(&server, &first.concat(), &[])?;
    // Anna's row is now invalid JSON, so her contact must stay. Bert's roster is readable, so carl, who is gone from it, is still
    // removed.
    let report = import(&server, &(always + &contact("anna", "bert", "{")), &[])?;
    ensure!(report.code == Some(8), "{report:?}");
    ensure!(contacts(&server, "anna")? == ["bert"] && contacts(&server, "bert")? == ["anna"]);
    Ok(())
}

#[test]
fn recreating_an_account_reports_the_subscriptions_that_ended_with_it() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let export = document(&[user("anna", &["bert"], 0), user("bert", &["anna"], 0)]);
    import(&server, &export, &[])?;
    server.run()?;
    server.json_rows(&["user", "remove", "anna@localhost"])?;
    // Anna's own contact is imported again. Her removal has ended Bert's subscriptions with her, which counts as a change on
    // Eider, so his contact is skipped.
    let report = import(&server, &export, &["--recreate"])?;
    ensure!(
        report.code == Some(8) && report.counts("contact") == [1, 0, 1],
        "{report:?}"
    );
    Ok(())
}

#[test]
fn a_killed_import_continues() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    // Creates the database, so that it can be watched.
    import(&server, &document(&[user("anna", &[], 0)]), &[])?;
    let users = ["anna", "bert", "carl"].map(|name| user(name, &["zoe"], 1_000));
    let export = document(&users);
    let mut command = server.command_line()?;
    command.arg("import").arg(save(&server, &export)?);
    let mut child = command
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    let began = Instant::now();
    while archived(&server).unwrap_or(0) == 0 && began.elapsed() < 4 * TIMEOUT {
        std::thread::sleep(Duration::from_millis(5));
    }
    child.kill()?;
    child.wait()?;
    let before = u64::try_from(archived(&server)?)?;
    ensure!(before > 0);

    let report = import(&server, &export, &[])?;
    ensure!(report.code == Some(0), "{report:?}");
    ensure!(
        report.counts("archived") == [3_000 - before, before, 0],
        "{report:?}"
    );
    ensure!(archived(&server)? == 3_000);
    ensure!(contacts(&server, "carl")? == ["zoe"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_member_imports_for_the_whole_cluster() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    let names = ["anna", "bert", "carl", "dora", "emil", "finn"];
    let export = document(&names.map(|name| user(name, &["zoe"], 4)));
    let report = import(&cluster.members[0], &export, &[])?;
    ensure!(
        report.code == Some(0) && report.counts("archived") == [24, 0, 0],
        "{report:?}"
    );
    cluster.wait_until_fault_tolerant()?;
    cluster.members[0].kill();
    let report = import(&cluster.members[1], &export, &[])?;
    ensure!(
        report.code == Some(0) && report.counts("archived") == [0, 24, 0],
        "{report:?}"
    );
    let third = cluster.members.last().context("no member")?;
    for name in names {
        let mut client = Client::log_in(Transport::Direct, third, (name, PASSWORD), "desk").await?;
        let answer = client
            .ask("set", "q", "<query xmlns='urn:xmpp:mam:2'/>")
            .await?;
        ensure!(answer.to_string().contains("old-3"), "{answer}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn openfire_users_log_in_with_their_old_passwords() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let dump = include_str!("../../server/import/tests/data/openfire.sql");
    let report = import(&server, &dump.replace("example.org", "localhost"), &[])?;
    ensure!(report.code == Some(0), "{report:?}");
    for (kind, count) in [("account", 4), ("item", 2), ("offline", 1), ("group", 1)] {
        ensure!(report.counts(kind) == [count, 0, 0], "{kind}: {report:?}");
    }
    server.run()?;
    for login in [("juliet", "wherefore-ärt-🌹"), ("romeo", "pencil")] {
        Client::log_in(Transport::Direct, &server, login, "desk").await?;
    }
    let locked_out = Client::log_in(Transport::Direct, &server, ("tybalt", "rapier"), "desk");
    ensure!(locked_out.await.is_err());
    Ok(())
}

#[tokio::test]
async fn a_mute_on_ejabberd_lasts_until_it_is_lifted_there() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    for (role, is_muted) in [("visitor", true), ("participant", false)] {
        let dump = format!(
            r#"INSERT INTO muc_room (name, host, opts) VALUES ('tea', 'conference.localhost', '[{{persistent,true}},
            {{affiliations,[{{{{<<"anna">>,<<"example.net">>,<<>>}},owner}}]}},
            {{roles,[{{{{<<"eve">>,<<"example.net">>,<<>>}},{role}}}]}}]');"#
        );
        let report = import(&server, &dump, &["--host", "localhost"])?;
        ensure!(report.code == Some(0), "{report:?}");
        let rows = server.json_rows(&["room", "affiliations", "tea@conference.localhost"])?;
        let mut muted = rows.iter().filter(|row| row["muted"] == true);
        ensure!(
            muted.any(|row| row["jid"] == "eve@example.net") == is_muted,
            "{rows:?}"
        );
    }
    Ok(())
}
