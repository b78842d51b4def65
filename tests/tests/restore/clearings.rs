//! The steps of `removals.rs` for cleared archives, the archive of a destroyed room, and the removed fields of a vCard.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};

use super::removals::{history, log_in, run_all};
use super::{PASSWORD, back_up, restore};

const CLEARED: &str = "cleared@conference.localhost";
const DESTROYED: &str = "destroyed@conference.localhost";
const KEPT_FIELD: &str = "<DESC>Gardener</DESC>";

async fn set_vcard(server: &Server, fields: &str) -> Result<()> {
    let card = format!("<vCard xmlns='vcard-temp'>{fields}</vCard>");
    let answer = log_in(server, "dora").await?.ask("set", "v", &card).await?;
    ensure!(answer.attr("type") == Some("result"), "{answer}");
    Ok(())
}

/// Whether each archive that is deleted has its message, as Dora reads it.
async fn have_messages(server: &Server) -> Result<Vec<bool>> {
    let mut found = Vec::new();
    for archive in [CLEARED, DESTROYED, "dora@localhost"] {
        let all = history(server, "dora", archive).await?;
        ensure!(all.contains("<fin"), "{all}");
        found.push(all.contains(">gossip<"));
    }
    Ok(found)
}

pub(super) async fn fill(server: &Server) -> Result<()> {
    let mut dora = log_in(server, "dora").await?;
    for room in [CLEARED, DESTROYED] {
        run_all(
            server,
            &[&format!("room create {room} --owner dora@localhost")],
        )
        .await?;
        let stanzas = format!(
            "<presence to='{room}/dora'><x xmlns='http://jabber.org/protocol/muc'/></presence>\
             <message type='groupchat' to='{room}' id='{room}'><body>gossip</body></message>"
        );
        dora.send(stanzas.as_bytes()).await?;
        dora.until(|node| node.attr("id") == Some(room)).await?;
    }
    dora.send(b"<message type='chat' to='emil@localhost'><body>gossip</body></message>")
        .await?;
    dora.barrier().await?;
    drop(dora);
    assert_eq!(have_messages(server).await?, [true; 3]);
    set_vcard(
        server,
        &format!("{KEPT_FIELD}<TEL><NUMBER>555 0100</NUMBER></TEL>"),
    )
    .await
}

pub(super) async fn take_away(server: &Server) -> Result<()> {
    set_vcard(server, KEPT_FIELD).await?;
    let clear = format!("room clear-history {CLEARED}");
    let destroy = format!("room destroy {DESTROYED}");
    run_all(
        server,
        &[&clear, &destroy, "user clear-history dora@localhost"],
    )
    .await
}

/// `said` is the output of the restore.
pub(super) async fn check(server: &Server, said: &str) -> Result<()> {
    ensure!(
        said.contains("accounts and rooms: 3, fields of vCards: 1"),
        "{said}"
    );
    assert_eq!(have_messages(server).await?, [false; 3]);
    let mut dora = log_in(server, "dora").await?;
    let card = dora.ask("get", "v", "<vCard xmlns='vcard-temp'/>").await?;
    let card = card.to_string();
    ensure!(card.contains("Gardener") && !card.contains("555"), "{card}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_messages_that_a_clearing_kept_come_back() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    server
        .add_accounts(&["dora", "emil"].map(str::to_owned), PASSWORD)
        .await?;
    let mut emil = log_in(&server, "emil").await?;
    for text in ["first", "second", "third"] {
        let message =
            format!("<message type='chat' to='dora@localhost'><body>{text}</body></message>");
        emil.send(message.as_bytes()).await?;
    }
    emil.barrier().await?;
    drop(emil);
    let backup = back_up(&server, "backup").await?;

    // Dora's client acknowledges only the first message.
    server.terminate()?;
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    let sql = "UPDATE archive_owner SET acked_up_to = (SELECT min(a.pos) FROM archive a WHERE a.owner = archive_owner.owner)
               WHERE owner = (SELECT id FROM account WHERE localpart = 'dora')";
    assert_eq!(database.execute(sql, [])?, 1);
    drop(database);
    run_all(&server, &["user clear-history dora@localhost"]).await?;

    restore(&server, &backup, &["--replace"])?;
    server.run()?;
    let all = history(&server, "dora", "dora@localhost").await?;
    let found = [">first<", ">second<", ">third<"].map(|text| all.contains(text));
    assert_eq!(found, [false, true, true], "{all}");
    Ok(())
}

/// The database lacks the revocation, as after a rollback to a backup of 0.6.0.
#[tokio::test]
async fn a_start_keeps_a_field_that_was_entered_again() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    server.add_accounts(&["dora".to_owned()], PASSWORD).await?;
    let phone = "<TEL><NUMBER>555 0100</NUMBER></TEL>";
    for fields in [phone, KEPT_FIELD, phone] {
        set_vcard(&server, fields).await?;
    }
    let mut dora = log_in(&server, "dora").await?;
    dora.send(b"<presence/><presence type='unavailable'/>")
        .await?;
    dora.barrier().await?;
    drop(dora);
    server.terminate()?;
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    let sql = "DELETE FROM revocation WHERE subject LIKE 'cleared % TEL'";
    assert_eq!(database.execute(sql, [])?, 1);
    drop(database);

    server.run()?;
    let mut dora = log_in(&server, "dora").await?;
    let card = dora.ask("get", "v", "<vCard xmlns='vcard-temp'/>").await?;
    ensure!(card.to_string().contains("555"), "{card}");
    Ok(())
}
