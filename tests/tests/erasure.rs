//! `eider user erase`: what is left in the database, and what a restore brings back.
//!
//! Each erasure is an entry in a list, with a hash of the address and the time. The list is in the table `erasure`. A restore
//! loses its newest entries, so every server also keeps a copy in a file. If that file has entries that the database lacks, the
//! server disables their accounts as it starts, and erases them again before it accepts connections.
//!
//! `run` runs an `eider` command and returns its output. `refused` expects a command to fail with a text, and `logged` waits for
//! a text in the server's log.

mod owners;
mod search;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_import::Record;
use eider_import::record::{Message, Room};
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::scripts::client::{Client, TIMEOUT, Transport};
use eider_tests::scripts::run::PASSWORD;
use tokio::task::block_in_place;

use crate::commands::{logged, refused, run};
use crate::import_batches::{history, import};

const ROOM: &str = "r@conference.localhost";
/// The log message for an account that a restore has brought back, and that was erased again.
const AGAIN: &str = "erased an account again";
/// Anna's nickname, resource and text.
const TRACES: [&str; 3] = ["nightingale", "annas-desk", "unmistakable"];

/// Logs anna in, and lets her join a room and write `text`, which is also the message's id.
async fn write_as_anna(server: &Server, room: &str, text: &str) -> Result<()> {
    let [nick, resource, _] = TRACES;
    let mut anna = Client::log_in(Transport::Direct, server, ("anna", PASSWORD), resource).await?;
    let stanzas = format!(
        "<presence to='{room}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>\
         <message type='groupchat' to='{room}' id='{text}'><body>{text}</body></message>"
    );
    anna.send(stanzas.as_bytes()).await?;
    anna.until(|node| node.attr("id") == Some(text)).await?;
    Ok(())
}

/// Lets anna write in bert's room, and returns a backup of that.
async fn backup_with_anna(server: &Server) -> Result<PathBuf> {
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    run(
        server,
        &format!("room create {ROOM} membersonly=0 --owner bert@localhost"),
        "",
    )
    .await?;
    write_as_anna(server, ROOM, TRACES[2]).await?;
    let backup = server.directory.join("backup");
    run(server, &format!("backup {}", backup.display()), "").await?;
    Ok(backup)
}

/// The file with the server's copy of the list of erased accounts.
fn list(server: &Server) -> PathBuf {
    server.directory.join("data/erased-accounts")
}

/// Checks that an SQLite file has none of the `TRACES`, not even in its free pages, and no archive row that names anna.
fn has_no_traces(file: &Path) -> Result<()> {
    let bytes = std::fs::read(file)?;
    let text = String::from_utf8_lossy(&bytes);
    for trace in TRACES {
        ensure!(!text.contains(trace), "{trace} is still readable");
    }
    let sql = "SELECT 1 FROM archive WHERE peer = 'anna@localhost'";
    ensure!(!rusqlite::Connection::open(file)?.prepare(sql)?.exists([])?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_erased_account_stays_erased_after_a_restore() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let backup = backup_with_anna(&server).await?;
    ensure!(has_no_traces(&backup).is_err());
    let said = run(&server, "user erase anna@localhost --room-messages", "").await?;
    ensure!(said.contains("(messages: 1, rooms: 1)"), "{said}");
    ensure!(said.contains("other people's archives"), "{said}");
    server.terminate()?;
    let file = server.directory.join("data/eider.sqlite");
    has_no_traces(&file)?;
    ensure!(!std::fs::read_to_string(list(&server))?.contains("anna"));

    // Restore as on a new machine, which has neither the database nor the list. The operator passes the saved list to `restore`,
    // and a path that does not exist is refused.
    let kept = server.directory.join("kept");
    std::fs::rename(list(&server), &kept)?;
    std::fs::remove_file(&file)?;
    let restore = format!(
        "restore {} --erased-accounts {}",
        backup.display(),
        kept.display()
    );
    refused(&server, &format!("{restore}.none"), "--erased-accounts").await?;
    run(&server, &restore, "").await?;
    // Anna is in the database until the server has run, so an export must not be possible yet.
    let export = format!("export {}", server.directory.join("export").display());
    refused(&server, &export, "erased accounts").await?;
    server.run()?;
    let log = server.log_of_run();
    let (starting, _) = log.split_once("ready_ms").context("not ready")?;
    ensure!(starting.contains(AGAIN), "{log}");
    let left = run(&server, "user list --names", "").await?;
    ensure!(left == "bert@localhost\n", "{left}");
    server.terminate()?;
    has_no_traces(&file)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_room_messages_of_a_removed_account_stay_erased_after_a_restore() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    backup_with_anna(&server).await?;
    run(&server, "user remove anna@localhost", "").await?;
    let backup = server.directory.join("without-anna");
    run(&server, &format!("backup {}", backup.display()), "").await?;
    // Only the retraction of a text needs a revocation.
    run(&server, "room retract anna@localhost", "").await?;
    let last_revocation = || -> Result<i64> {
        let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
        let sql = "SELECT max(at) FROM revocation WHERE subject LIKE 'message %'";
        Ok(database.query_row(sql, [], |row| row.get(0))?)
    };
    let retracted_at = last_revocation()?;
    let said = run(&server, "user erase anna@localhost --room-messages", "").await?;
    ensure!(said.contains("(messages: 1, rooms: 1)"), "{said}");
    assert_eq!(last_revocation()?, retracted_at);
    server.terminate()?;

    run(
        &server,
        &format!("restore --replace {}", backup.display()),
        "",
    )
    .await?;
    server.run()?;
    let mut bert = Client::log_in(Transport::Direct, &server, ("bert", PASSWORD), "desk").await?;
    let (ids, all) = history(&mut bert, ROOM, "").await?;
    ensure!(
        !ids.is_empty() && !TRACES.iter().any(|trace| all.contains(trace)),
        "{all}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_erasure_is_repeated_for_a_host_that_is_not_served_after_the_restore() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let backup = backup_with_anna(&server).await?;
    run(&server, "user erase anna@localhost --room-messages", "").await?;
    server.terminate()?;
    let restore = format!("restore --replace {}", backup.display());
    run(&server, &restore, "").await?;

    let config = std::fs::read_to_string(server.config_file())?;
    server.change_config("[[hosts]]\nname = 'other.localhost'")?;
    server.run()?;
    ensure!(
        server.log_of_run().contains(AGAIN),
        "{}",
        server.log_of_run()
    );
    std::fs::write(server.config_file(), config)?;
    run(&server, "reload", "").await?;
    logged(&server, "erased the room messages of a removed account", 1).await?;
    let left = run(&server, "user list --names", "").await?;
    ensure!(left == "bert@localhost\n", "{left}");
    server.terminate()?;
    has_no_traces(&server.directory.join("data/eider.sqlite"))?;
    erase_while_a_host_is_removed(&server).await
}

/// Anna is erased while a room with her message is not served. When its host returns, her name has a new holder.
async fn erase_while_a_host_is_removed(server: &Server) -> Result<()> {
    const OTHER_ROOM: &str = "r@conference.other.localhost";
    let one_host = std::fs::read_to_string(server.config_file())?;
    let both_hosts = format!("{one_host}\n[[hosts]]\nname = 'other.localhost'\n");
    std::fs::write(server.config_file(), &both_hosts)?;
    server.run()?;
    let anna = ["anna".to_owned()];
    server.add_accounts(&anna, PASSWORD).await?;
    let create = format!("room create {OTHER_ROOM} membersonly=0 --owner bert@localhost");
    run(server, &create, "").await?;
    write_as_anna(server, OTHER_ROOM, "former-holder").await?;

    std::fs::write(server.config_file(), one_host)?;
    run(server, "reload", "").await?;
    let said = run(server, "user erase anna@localhost --room-messages", "").await?;
    ensure!(said.contains("(messages: 0, rooms: 0)"), "{said}");
    server.add_accounts(&anna, PASSWORD).await?;
    write_as_anna(server, ROOM, "new-holder").await?;

    std::fs::write(server.config_file(), both_hosts)?;
    run(server, "reload", "").await?;
    logged(server, "erased the room messages of a removed account", 1).await?;
    let mut bert = Client::log_in(Transport::Direct, server, ("bert", PASSWORD), "desk").await?;
    let (ids, all) = history(&mut bert, OTHER_ROOM, "").await?;
    ensure!(!ids.is_empty(), "{all}");
    ensure!(
        !all.contains("former-holder") && !all.contains(TRACES[0]),
        "{all}"
    );
    let (_, all) = history(&mut bert, ROOM, "").await?;
    ensure!(all.contains("new-holder"), "{all}");
    Client::log_in(Transport::Direct, server, ("anna", PASSWORD), "desk").await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_later_account_of_the_same_name_is_kept() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    run(&server, "user erase anna@localhost", "").await?;
    server.add_accounts(&users[..1], PASSWORD).await?;
    server.terminate()?;
    let file = server.directory.join("data/eider.sqlite");
    let before = server.directory.join("before");
    std::fs::copy(&file, &before)?;
    run(&server, "user erase bert@localhost", "").await?;
    // Go back to a database that knows neither erasure, without using `eider restore`. It has the new anna and the old bert. The
    // trigger makes the deletion of accounts fail, so that the test can look at the time before it.
    std::fs::rename(&before, &file)?;
    let sql = "DELETE FROM erasure;
               CREATE TRIGGER delayed BEFORE DELETE ON account BEGIN SELECT RAISE(ABORT, 'not yet'); END";
    rusqlite::Connection::open(&file)?.execute_batch(sql)?;
    server.run()?;
    // Bert cannot log in, however long his erasure takes. Anna's account is newer than her entry, and is not affected.
    let login = Client::log_in(Transport::Direct, &server, ("bert", PASSWORD), "desk").await;
    let refusal = login.err().context("bert has logged in")?.to_string();
    ensure!(refusal.contains("account-disabled"), "{refusal}");
    Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "desk").await?;
    server.terminate()?;
    rusqlite::Connection::open(&file)?.execute_batch("DROP TRIGGER delayed")?;
    server.run()?;
    // Accounts are erased in the order of their names, so a wrong erasure of anna would have happened before this message.
    logged(&server, AGAIN, 1).await?;
    let left = run(&server, "user list --names", "").await?;
    ensure!(left == "anna@localhost\n", "{left}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failing_room_keeps_no_restored_account() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    server.add_accounts(&["carl".to_owned()], PASSWORD).await?;
    let backup = backup_with_anna(&server).await?;
    run(&server, "user erase anna@localhost --room-messages", "").await?;
    run(&server, "user erase carl@localhost", "").await?;
    server.terminate()?;
    let restore = format!("restore --replace {}", backup.display());
    run(&server, &restore, "").await?;

    let file = server.directory.join("data/eider.sqlite");
    let sql = "CREATE TRIGGER failing BEFORE UPDATE ON archive WHEN old.peer = 'anna@localhost'
               BEGIN SELECT RAISE(ABORT, 'not yet'); END";
    rusqlite::Connection::open(&file)?.execute_batch(sql)?;
    server.run()?;
    logged(&server, "erasures are unfinished", 1).await?;
    let left = run(&server, "user list --names", "").await?;
    ensure!(left == "bert@localhost\n", "{left}");
    server.terminate()?;

    rusqlite::Connection::open(&file)?.execute_batch("DROP TRIGGER failing")?;
    server.run()?;
    server.terminate()?;
    has_no_traces(&file)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn imported_room_messages_are_erased_and_keep_their_ids() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    let said = |id: &str, nick: &str, sender: &str, text: &str| {
        Record::Archived(Message {
            id: Some(id.to_owned()),
            at: 1_600_000_000_000_000,
            peer: Some(sender.to_owned()),
            xml: format!(
                "<message xmlns='jabber:client' from='{ROOM}/{nick}'><body>{text}</body></message>"
            ),
            ..Message::default()
        })
    };
    let [nick, resource, text] = TRACES;
    let records = [
        Record::Room(Room::default()),
        said("hers", nick, &format!("anna@localhost/{resource}"), text),
        said("his", "bert", "bert@localhost", "an answer"),
    ];
    // The number identifies a run of the import, and `stored` has the indexes of the records that it has stored.
    ensure!(import(&server, ROOM, 1, &records).await?.stored == [0, 1, 2]);
    let mut bert = Client::log_in(Transport::Direct, &server, ("bert", PASSWORD), "desk").await?;
    let join = format!(
        "<presence to='{ROOM}/bert'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    bert.send(join.as_bytes()).await?;
    bert.until(|node| node.to_string().contains("<subject"))
        .await?;

    let said = run(&server, "user erase anna@localhost --room-messages", "").await?;
    ensure!(said.contains("(messages: 1, rooms: 1)"), "{said}");
    let notice = bert
        .until(|node| node.to_string().contains("<retract "))
        .await?;
    ensure!(notice.to_string().contains("'hers'"), "{notice}");
    // The old server still has the message, but a second import must not bring it back.
    ensure!(import(&server, ROOM, 2, &records).await?.stored.is_empty());
    // Her message keeps its id as a tombstone. The other entries are the retraction, and the notice of the erasure.
    let (ids, all) = history(&mut bert, ROOM, "").await?;
    ensure!(ids.len() == 4 && ids[..2] == ["hers", "his"], "{all}");
    ensure!(all.contains("an answer"), "{all}");

    // A fully anonymous room's senders are not stored, but those who were erased are left out, and retractions still apply.
    let unnamed = |id: &str, sender: &str, payload: &str| {
        Record::Archived(Message {
            id: Some(id.to_owned()),
            at: 1_600_000_000_000_000,
            peer: Some(sender.to_owned()),
            is_anonymous: true,
            hidden_sender: None,
            xml: format!("<message xmlns='jabber:client' from='{ROOM}/x'>{payload}</message>"),
        })
    };
    let retract = "<retract xmlns='urn:xmpp:message-retract:1' id='b'/>";
    let records = [
        Record::Room(Room::default()),
        unnamed("a", "anna@localhost", "<body>erased</body>"),
        unnamed("b", "carl@far.example", "<body>blunder</body>"),
        unnamed("c", "carl@far.example", retract),
        unnamed("d", "carl@far.example", "<body>a tip</body>"),
    ];
    ensure!(import(&server, ROOM, 3, &records).await?.stored == [2, 3, 4]);
    run(
        &server,
        &format!("room set {ROOM} --owner bert@localhost"),
        "",
    )
    .await?;
    let (_, all) = history(&mut bert, ROOM, "").await?;
    ensure!(all.contains("a tip") && !all.contains("blunder"), "{all}");
    ensure!(!all.contains("far.example"), "{all}");
    server.terminate()?;
    has_no_traces(&server.directory.join("data/eider.sqlite"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_member_keeps_the_list() -> Result<()> {
    let cluster = Cluster::start(2, "")?;
    let backup = backup_with_anna(&cluster.members[0]).await?;
    let keeper = block_in_place(|| cluster.await_keeper())?;
    let (keeper, other) = (&*cluster.members[keeper], &*cluster.members[1 - keeper]);
    run(other, "user erase anna@localhost --room-messages", "").await?;
    let began = Instant::now();
    while !list(other).exists() {
        ensure!(began.elapsed() < TIMEOUT, "{}", other.log_of_run());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let dsn = cluster.database.database("restored")?;
    for member in &cluster.members {
        member.kill();
        member.change_config(&format!("storage.dsn = '{dsn}'"))?;
    }
    // The keeper, which did the erasure, has lost its copy. The other member's must be enough to repeat it.
    std::fs::remove_file(list(keeper))?;
    run(keeper, &format!("restore {}", backup.display()), "").await?;
    block_in_place(|| cluster.run(&[0, 1]))?;
    // The member with the list accepts no connections until she is gone.
    let accounts = "SELECT count(*) FROM account WHERE localpart = 'anna'";
    ensure!(cluster.database.sql("restored", accounts)? == "0");
    let began = Instant::now();
    // Hers was the only message, so the full-text index (`words` and `message_text`) must become empty too.
    let traces = "SELECT (SELECT count(*) FROM account WHERE localpart = 'anna')
                  + (SELECT count(*) FROM archive WHERE peer = 'anna@localhost' OR words IS NOT NULL)
                  + (SELECT count(*) FROM message_text)";
    while cluster.database.sql("restored", traces)? != "0" {
        ensure!(began.elapsed() < 4 * TIMEOUT, "{}", keeper.log_of_run());
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    Ok(())
}
