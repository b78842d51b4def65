//! A server that starts from an old snapshot while its destination is away gets the later revocations when that is back.

use anyhow::{Result, ensure};
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::load::scram::Hash;
use eider_tests::scripts::client::{Client, Transport};
use tokio::task::block_in_place;

use super::contacts::pubsub;
use super::{CONFIG, PASSWORD, file};
use crate::backups::shell;
use crate::commands::run;
use crate::device_passwords::scram;
use crate::waiting::until;

const ROLLING_BACK: &str = "rm -f data/eider.sqlite* data/erased-accounts data/revocations
                            cp snapshot/eider.sqlite* snapshot/revocations data";
/// The record of a database that was last used long ago.
const LONG_DOWNTIME: &str = r#"{"since":1,"unread":[]}"#;

async fn until_logged(server: &Server, text: &str, count: usize) -> Result<()> {
    let is_logged = async || Ok(server.log_of_run().matches(text).count() >= count);
    until(text, is_logged).await
}

/// A server with a destination, which is stopped and has the directory `snapshot`.
async fn with_snapshot() -> Result<Server> {
    let server = Server::plan(Kind::Eider, "")?;
    let directory = server.directory.join("destination");
    std::fs::create_dir(&directory)?;
    let path = directory.display();
    server.change_config(&format!("backup.directory = '{path}'\n{CONFIG}"))?;
    server.run()?;
    let users = ["anna", "erased"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    run(&server, "token add leaked --scope accounts:read", "").await?;
    // A backup after the snapshot would keep that from sending anything.
    until_logged(&server, "backup written", 1).await?;
    until("the file exists", async || Ok(file(&server).exists())).await?;
    server.terminate()?;
    shell(&server, None, "cp -a data snapshot")?;
    Ok(server)
}

/// Starts the server without its destination, and has it record a revocation of Anna that allows her current password.
async fn start_behind(server: &Server) -> Result<()> {
    shell(server, None, "mv destination away")?;
    server.run()?;
    until_logged(server, "cannot read the erasures and revocations", 1).await?;
    run(server, "user disable anna@localhost", "").await?;
    run(server, "user enable anna@localhost", "").await?;
    let is_copied = async || Ok(std::fs::read_to_string(file(server))?.contains("\"account "));
    until("the revocation is in the data directory", is_copied).await
}

async fn revoke(server: &Server) -> Result<()> {
    for command in [
        "token remove leaked",
        "user passwd anna@localhost",
        "user erase erased@localhost",
    ] {
        run(server, command, "second-password\n").await?;
    }
    Ok(())
}

async fn revoked_and_rolled_back() -> Result<Server> {
    let server = with_snapshot().await?;
    revoke(&server).await?;
    shell(&server, None, ROLLING_BACK)?;
    start_behind(&server).await?;
    Ok(server)
}

async fn check_revoked(server: &Server) -> Result<()> {
    let login = scram(server, Hash::Sha256, PASSWORD).await?;
    assert_eq!(login, "not-authorized");
    ensure!(server.json_rows(&["token", "list"])?.is_empty());
    let is_erased = async || Ok(run(server, "user list --names", "").await? == "anna@localhost\n");
    until("the erasure is repeated", is_erased).await
}

/// Checks the revocations, and that the destination still has them for the next restore.
async fn check_revoked_for_good(server: &Server) -> Result<()> {
    check_revoked(server).await?;
    run(server, "user disable anna@localhost", "").await?;
    server.terminate()?;
    // This command sends the whole file before it exits.
    run(server, "user enable anna@localhost", "").await?;
    shell(server, None, ROLLING_BACK)?;
    server.run()?;
    check_revoked(server).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_server_applies_them_when_the_destination_is_back() -> Result<()> {
    let server = revoked_and_rolled_back().await?;
    let thief = Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "desk").await?;
    shell(&server, None, "mv away destination")?;
    until_logged(&server, "ready_ms", 2).await?;
    let sessions = server.json_rows(&["session", "list"])?;
    ensure!(sessions.is_empty(), "{sessions:?}");
    drop(thief);
    check_revoked_for_good(&server).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_later_revocation_of_the_account_does_not_replace_them() -> Result<()> {
    let server = revoked_and_rolled_back().await?;
    server.terminate()?;
    shell(&server, None, "mv away destination")?;
    let sent = || shell(&server, None, "cat destination/*/revocations");
    let before = sent()?;
    run(&server, "user disable anna@localhost", "").await?;
    run(&server, "user enable anna@localhost", "").await?;
    assert_eq!(sent()?, before);
    server.run()?;
    check_revoked_for_good(&server).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_that_has_missed_nothing_keeps_running_and_sends_its_own() -> Result<()> {
    let server = with_snapshot().await?;
    run(&server, "user passwd anna@localhost", "second-password\n").await?;
    start_behind(&server).await?;
    run(&server, "user passwd anna@localhost", "third-password\n").await?;
    run(&server, "token remove leaked", "").await?;
    shell(&server, None, "mv away destination")?;
    let is_sent = async || {
        let sent = shell(&server, None, "cat destination/*/revocations")?;
        Ok(sent.contains("\"token "))
    };
    until("the revocation is sent", is_sent).await?;
    let login = scram(&server, Hash::Sha256, "third-password").await?;
    assert_eq!(login, "success");
    ensure!(!server.log_of_run().contains("restarting"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_long_downtime_the_start_waits_for_the_destination() -> Result<()> {
    let server = with_snapshot().await?;
    revoke(&server).await?;
    shell(&server, None, ROLLING_BACK)?;
    shell(&server, None, "mv destination away")?;
    let sql = "UPDATE meta SET value = ?1 WHERE key = 'backup_downtime'";
    rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?
        .execute(sql, [LONG_DOWNTIME.as_bytes()])?;

    let server = std::sync::Arc::new(server);
    let starting = server.clone();
    let starting = tokio::task::spawn_blocking(move || starting.run());
    until_logged(&server, "waiting up to 5 minutes", 1).await?;
    ensure!(!server.log_of_run().contains("ready_ms"));
    shell(&server, None, "mv away destination")?;
    starting.await??;
    ensure!(!server.log_of_run().contains("cannot read the erasures"));
    check_revoked(&server).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_without_the_files_reads_the_destination_on_postgresql() -> Result<()> {
    let cluster = Cluster::start(1, "")?;
    let member = &*cluster.members[0];
    let users = ["anna", "erased"].map(str::to_owned);
    member.add_accounts(&users, PASSWORD).await?;
    run(member, "token add leaked --scope accounts:read", "").await?;
    let backup = member.directory.join("backup");
    run(member, &format!("backup {}", backup.display()), "").await?;
    let directory = member.directory.join("destination");
    std::fs::create_dir(&directory)?;
    member.change_config(&format!("backup.directory = '{}'", directory.display()))?;
    run(member, "reload", "").await?;
    let last_running = std::time::UNIX_EPOCH.elapsed()?.as_micros() - 10_000_000;
    revoke(member).await?;
    let sent =
        "test -s destination/*/erased-accounts && grep -q '\"token ' destination/*/revocations &&
                test $(grep -c '\"account ' destination/*/revocations) = 2";
    until("the records are sent", async || {
        Ok(shell(member, None, sent).is_ok())
    })
    .await?;

    // Like PostgreSQL's own tools, this restore sees neither the files nor the destination.
    member.kill();
    let dsn = cluster.database.database("restored")?;
    member.change_config(&format!("storage.dsn = '{dsn}'"))?;
    shell(
        member,
        None,
        "rm -f data/erased-accounts data/revocations; mv destination away",
    )?;
    run(member, &format!("restore {}", backup.display()), "").await?;
    // The restored state is so recent that the cluster seems to be still running.
    let sql = format!(
        r#"INSERT INTO meta (key, value) VALUES ('backup_downtime', convert_to('{{"since":{last_running},"unread":[]}}', 'UTF8'))
           ON CONFLICT (key) DO UPDATE SET value = excluded.value"#
    );
    cluster.database.sql("restored", &sql)?;
    shell(member, None, "mv away destination")?;
    block_in_place(|| cluster.run(&[0]))?;
    check_revoked(member).await
}

async fn anna(server: &Server) -> Result<Client> {
    Client::log_in(Transport::Direct, server, ("anna", PASSWORD), "desk").await
}

async fn ask(client: &mut Client, kind: &str, payload: &str) -> Result<String> {
    let answer = client.ask(kind, "q", payload).await?;
    ensure!(answer.attr("type") == Some("result"), "{answer}");
    Ok(answer.to_string())
}

/// Has Anna and her host shut out the domain `NAME.test`, and replaces the content of her node with the item `NAME`.
async fn restrict(server: &Server, name: &str) -> Result<()> {
    let mut anna = anna(server).await?;
    for payload in [
        format!("<block xmlns='urn:xmpp:blocking'><item jid='{name}.test'/></block>"),
        format!(
            "<query xmlns='jabber:iq:privacy'><list name='{name}'><item action='deny' order='1'/></list></query>"
        ),
        format!(
            "<prefs xmlns='urn:xmpp:mam:2' default='always'><always/><never><jid>doctor@{name}.test</jid></never></prefs>"
        ),
    ] {
        ask(&mut anna, "set", &payload).await?;
    }
    pubsub(&mut anna, "set", "#owner", "<purge node='news'/>").await?;
    let item = format!("<item id='{name}'><note xmlns='urn:example'/></item>");
    let publish = format!("<publish node='news'>{item}</publish>");
    pubsub(&mut anna, "set", "", &publish).await?;
    let setting = format!("host set shop.test blocklist={name}.test");
    run(server, &setting, "").await.map(drop)
}

/// Waits until the destination has the newest revocations of [`restrict`].
async fn until_restrictions_are_sent(server: &Server) -> Result<()> {
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    for kind in ["blocks %", "purged %", "list hosts%"] {
        let sql = "SELECT subject, at FROM revocation WHERE subject LIKE ?1";
        let (subject, at): (String, i64) = database.query_row(sql, [kind], |row| row.try_into())?;
        let entry = format!(r#""subject":"{subject}","at":{at},"#);
        let is_sent = async || {
            let sent = shell(server, None, "cat destination/*/revocations")?;
            Ok(sent.contains(&entry))
        };
        until(&entry, is_sent).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_restricted_or_published_meanwhile_stays() -> Result<()> {
    let server = with_snapshot().await?;
    server.run()?;
    run(&server, "host add shop.test --no-dns", "").await?;
    pubsub(
        &mut anna(&server).await?,
        "set",
        "",
        "<create node='news'/>",
    )
    .await?;
    server.terminate()?;
    shell(&server, None, "rm -r snapshot; cp -a data snapshot")?;

    server.run()?;
    restrict(&server, "missed").await?;
    until_restrictions_are_sent(&server).await?;
    server.terminate()?;
    shell(&server, None, ROLLING_BACK)?;
    start_behind(&server).await?;
    restrict(&server, "meanwhile").await?;
    shell(&server, None, "mv away destination")?;
    until_logged(&server, "ready_ms", 2).await?;

    let mut anna = anna(&server).await?;
    for answer in [
        ask(&mut anna, "get", "<blocklist xmlns='urn:xmpp:blocking'/>").await?,
        ask(&mut anna, "get", "<query xmlns='jabber:iq:privacy'/>").await?,
        ask(&mut anna, "get", "<prefs xmlns='urn:xmpp:mam:2'/>").await?,
        run(&server, "--json host show shop.test", "").await?,
    ] {
        let has_both = answer.contains("missed") && answer.contains("meanwhile");
        ensure!(has_both, "{answer}");
    }
    let items = pubsub(&mut anna, "get", "", "<items node='news'/>").await?;
    ensure!(items.contains("meanwhile"), "{items}");
    Ok(())
}
