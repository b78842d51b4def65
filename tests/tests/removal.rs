//! What a removed account leaves in the SQLite file.

use anyhow::Result;
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;

use crate::commands::run;

const WORD: &str = "unmistakable";

#[tokio::test]
async fn removed_text_is_not_readable_in_the_database_file() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let mut anna = Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "desk").await?;
    let note = format!("<message type='chat' to='anna@localhost'><body>{WORD}</body></message>");
    anna.send(note.as_bytes()).await?;
    anna.barrier().await?;
    drop(anna);
    server.terminate()?;

    let file = server.directory.join("data/eider.sqlite");
    // The server indexes words only after a pause.
    rusqlite::Connection::open(&file)?.execute_batch(
        "INSERT INTO message_words (rowid, content) SELECT message, content FROM message_text
         WHERE message > (SELECT up_to FROM words_head);
         UPDATE words_head SET up_to = (SELECT max(message) FROM message_text);",
    )?;
    let is_readable =
        || -> Result<bool> { Ok(String::from_utf8_lossy(&std::fs::read(&file)?).contains(WORD)) };
    assert!(is_readable()?);
    let remove = ["user", "remove", "anna@localhost"].map(str::to_owned);
    server.command(&remove, "").await?;
    assert!(!is_readable()?);
    Ok(())
}

#[tokio::test]
async fn maintenance_removes_deleted_words_from_the_search_index() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    server.terminate()?;
    let file = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    file.execute_batch(&format!(
        "INSERT INTO message_text VALUES (1, '{WORD}');
         INSERT INTO message_words (rowid, content) VALUES (1, '{WORD}');
         UPDATE words_head SET up_to = 1;
         DELETE FROM message_text"
    ))?;
    let sql = "SELECT count(*) FROM message_words_data WHERE instr(block, CAST(?1 AS BLOB))";
    let has_word = || file.query_row(sql, [WORD], |row| row.get::<_, bool>(0));
    assert!(has_word()?);

    server.run()?;
    let began = std::time::Instant::now();
    while has_word()? {
        assert!(began.elapsed().as_secs() < 60, "{}", server.log_of_run());
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    Ok(())
}

#[tokio::test]
async fn the_rooms_of_a_removed_owner_are_audited_and_reported() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let names = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&names, PASSWORD).await?;
    for command in [
        "room create own@conference.localhost membersonly=1 --owner anna@localhost",
        "room create class@conference.localhost membersonly=1 --owner anna@localhost --member bert@localhost",
        "user remove anna@localhost",
    ] {
        run(&server, command, "").await?;
    }

    let audit = run(&server, "audit", "").await?;
    for operation in ["leftovers-deleted", "room-succession"] {
        assert!(audit.contains(operation), "{audit}");
    }
    let findings = server.json_rows(&["check", "--no-dns"])?;
    assert!(findings.iter().any(|one| one["id"] == "room-ownerless"));
    Ok(())
}
