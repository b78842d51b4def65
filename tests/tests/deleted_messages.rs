//! What the database, the administrators and an export still have of deleted messages, and what `archive_force` stores.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, TIMEOUT, Transport};
use eider_tests::scripts::run::PASSWORD;

use crate::pages::get;

const ROOM: &str = "team@conference.localhost";
const HISTORY: &str = "<query xmlns='urn:xmpp:mam:2'/>";
const CONVERSATIONS: &str = "urn:eider:conversations:0";
const NO_STORE: &str = "<no-store xmlns='urn:xmpp:hints'/>";

async fn start(config: &str) -> Result<Server> {
    let server = Server::start(Kind::Eider, config)?;
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    Ok(server)
}

async fn run(server: &Server, line: &str) -> Result<String> {
    let words = Vec::from_iter(line.split(' ').map(str::to_owned));
    server.command(&words, "").await
}

async fn log_in(server: &Server, user: &str) -> Result<Client> {
    Client::log_in(Transport::Direct, server, (user, PASSWORD), "desk").await
}

/// Sends stanzas, and returns what has arrived when they are handled.
async fn exchange(client: &mut Client, stanzas: &str) -> Result<String> {
    client.send(stanzas.as_bytes()).await?;
    client.barrier().await?;
    Ok(client
        .queue
        .drain(..)
        .map(|node| node.to_string())
        .collect())
}

/// Sends a request, and returns the messages that precede its result.
async fn ask(client: &mut Client, to: &str, payload: &str) -> Result<String> {
    let request = format!("<iq type='set' id='q' to='{to}'>{payload}</iq>");
    answer(client, &request).await
}

async fn answer(client: &mut Client, request: &str) -> Result<String> {
    client.send(request.as_bytes()).await?;
    let mut all = String::new();
    loop {
        let node = client.until(|_| true).await?;
        if node.attr("id") == Some("q") {
            ensure!(node.attr("type") == Some("result"), "{node}");
            return Ok(all);
        }
        all.push_str(&node.to_string());
    }
}

fn chat(id: &str, payload: &str) -> String {
    format!("<message type='chat' to='bert@localhost' id='{id}'>{payload}</message>")
}

async fn delete_chat(anna: &mut Client, with: &str) -> Result<()> {
    let change = format!("<conversation xmlns='{CONVERSATIONS}' jid='{with}' deleted='true'/>");
    ask(anna, "anna@localhost", &change).await.map(drop)
}

/// Anna retracts "mistake" with its correction, and then deletes her copy of the chat, in which she has also written "hello".
pub(crate) async fn delete_both_ways(anna: &mut Client) -> Result<()> {
    let stanzas = [
        chat("a", "<body>hello</body>"),
        chat("b", "<body>mistake</body>"),
        chat(
            "c",
            "<body>mistake again</body><replace xmlns='urn:xmpp:message-correct:0' id='b'/>",
        ),
        chat("d", "<retract xmlns='urn:xmpp:message-retract:1' id='b'/>"),
    ];
    exchange(anna, &stanzas.concat()).await?;
    delete_chat(anna, "bert@localhost").await
}

fn database(server: &Server) -> Result<rusqlite::Connection> {
    Ok(rusqlite::Connection::open(
        server.directory.join("data/eider.sqlite"),
    )?)
}

/// The number of archive rows and kept texts that contain `text`.
fn copies(server: &Server, text: &str) -> Result<i64> {
    let sql = "SELECT count(*) FROM (SELECT coalesce(own_bytes, bytes) AS bytes FROM archive LEFT JOIN message ON id = message
               UNION ALL SELECT bytes FROM deleted_text) WHERE instr(CAST(bytes AS TEXT), ?1)";
    Ok(database(server)?.query_row(sql, [text], |row| row.get(0))?)
}

async fn audit(server: &Server, archive: &str) -> Result<String> {
    run(
        server,
        &format!("archive messages {archive} --reason audit"),
    )
    .await
}

async fn expect_page_to_warn(server: &Server, is_kept: bool) -> Result<()> {
    let settings = get(server, "/chat/server.json", "Host: localhost\r\n").await?;
    settings.expect(200, &[&format!("\"keeps_deleted\":{is_kept}")]);
    Ok(())
}

/// Exports everything, and returns the directory.
async fn export(server: &Server) -> Result<String> {
    let directory = server.directory.join("export").display().to_string();
    run(server, &format!("export {directory}")).await?;
    Ok(directory)
}

/// Bert is offline, so the replies are both in his archive and among his offline messages.
async fn expect_export_to_quote_only_what_stays(server: &Server) -> Result<()> {
    let mut stanzas = String::new();
    for (id, word) in [("r", "regret"), ("t", "truth")] {
        let reply = format!(
            "<body>{word}: about {id}</body><reply xmlns='urn:xmpp:reply:0' id='{id}'/>\
             <fallback xmlns='urn:xmpp:fallback:0' for='urn:xmpp:reply:0'><body start='0' end='{}'/></fallback>",
            word.len() + 2
        );
        stanzas += &chat(id, &format!("<body>{word}</body>"));
        stanzas += &chat(&format!("re-{id}"), &reply);
    }
    stanzas += &chat("x", "<retract xmlns='urn:xmpp:message-retract:1' id='r'/>");
    exchange(&mut log_in(server, "anna").await?, &stanzas).await?;

    let directory = export(server).await?;
    for user in ["anna", "bert"] {
        let file = std::fs::read_to_string(format!("{directory}/localhost/{user}.xml"))?;
        ensure!(
            file.contains(">about r<") && file.contains(">truth: about t<"),
            "{file}"
        );
        ensure!(!file.contains("regret"), "{file}");
    }
    Ok(())
}

#[tokio::test]
async fn only_the_contacts_copy_of_a_deleted_chat_stays() -> Result<()> {
    let erasing = "archive.admin_access = true\nhosts = [{ name = 'localhost', archive_force = 'on', erase_retracted = true }]";
    for config in ["", erasing] {
        let server = start(config).await?;
        delete_both_ways(&mut log_in(&server, "anna").await?).await?;
        assert_eq!(copies(&server, "mistake")?, 0, "{config}");
        assert_eq!(copies(&server, "hello")?, 1, "{config}");
        expect_page_to_warn(&server, false).await?;
        // `erase_retracted` does not apply to the messages of remote rooms.
        let flag = format!("\"keeps_remote_groups\":{}", config == erasing);
        let settings = get(&server, "/chat/server.json", "Host: localhost\r\n").await?;
        settings.expect(200, &[&flag]);
        expect_export_to_quote_only_what_stays(&server).await?;
    }
    Ok(())
}

/// Anna and Bert, as occupants of `ROOM`.
async fn meet_in_room(server: &Server) -> Result<(Client, Client)> {
    let create = format!("room create {ROOM} membersonly=0 --owner anna@localhost");
    run(server, &create).await?;
    let mut anna = log_in(server, "anna").await?;
    let mut bert = log_in(server, "bert").await?;
    for (client, nick) in [(&mut anna, "anna"), (&mut bert, "bert")] {
        let join = format!(
            "<presence to='{ROOM}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
        );
        client.send(join.as_bytes()).await?;
        client
            .until(|node| node.attr("type") == Some("groupchat"))
            .await?;
    }
    Ok((anna, bert))
}

#[tokio::test]
async fn a_private_retraction_is_refused_if_the_senders_copy_is_beyond_the_search() -> Result<()> {
    let server = start("").await?;
    let (mut anna, mut bert) = meet_in_room(&server).await?;
    let whisper = |id: &str, content: &str| {
        format!("<message type='chat' to='{ROOM}/anna' id='{id}'>{content}</message>")
    };
    // The room passes the third message on once Bert's copy of the second is stored.
    let texts = ["secret", "filler", "last"].map(|id| whisper(id, &format!("<body>{id}</body>")));
    bert.send(texts.concat().as_bytes()).await?;
    anna.until(|node| node.attr("id") == Some("last")).await?;

    let repeat_filler = "WITH RECURSIVE series(n) AS (SELECT 10 UNION ALL SELECT n + 1 FROM series WHERE n < 20010)
        INSERT INTO archive (owner, pos, at, message, flags, kind, peer, peer_resource, own_bytes, unpacked_size)
        SELECT owner, pos + n, at, message, flags, kind, peer, peer_resource, own_bytes, unpacked_size
        FROM series, (SELECT * FROM archive WHERE peer_resource = 'anna' ORDER BY pos LIMIT 1 OFFSET 1)";
    assert_eq!(database(&server)?.execute(repeat_filler, [])?, 20_001);

    let retraction =
        "<retract xmlns='urn:xmpp:message-retract:1' id='secret'/><store xmlns='urn:xmpp:hints'/>";
    bert.send(whisper("r", retraction).as_bytes()).await?;
    let refusal = bert.until(|node| node.attr("id") == Some("r")).await?;
    ensure!(refusal.to_string().contains("item-not-found"), "{refusal}");
    Ok(())
}

#[tokio::test]
async fn deleted_private_messages_stay_deleted_after_a_restore() -> Result<()> {
    let server = start("").await?;
    let (mut anna, mut bert) = meet_in_room(&server).await?;
    let whisper =
        format!("<message type='chat' to='{ROOM}/anna' id='w'><body>secret</body></message>");
    exchange(&mut bert, &whisper).await?;
    anna.until(|node| node.attr("id") == Some("w")).await?;
    let backup = server.directory.join("backup").display().to_string();
    run(&server, &format!("backup {backup}")).await?;

    delete_chat(&mut anna, &format!("{ROOM}/bert")).await?;
    assert_eq!(copies(&server, "secret")?, 1, "Bert's copy");

    drop((anna, bert));
    server.terminate()?;
    let mut command = server.command_line()?;
    let restored = command.args(["restore", &backup, "--replace"]).output()?;
    ensure!(restored.status.success(), "{restored:?}");
    server.run()?;
    for (user, has_text) in [("anna", false), ("bert", true)] {
        let mut client = log_in(&server, user).await?;
        let history = ask(&mut client, &format!("{user}@localhost"), HISTORY).await?;
        assert_eq!(history.contains("secret"), has_text, "{history}");
    }
    Ok(())
}

#[tokio::test]
async fn only_administrators_read_a_kept_text() -> Result<()> {
    let server = start("archive.admin_access = true").await?;
    delete_both_ways(&mut log_in(&server, "anna").await?).await?;

    expect_page_to_warn(&server, true).await?;
    let annas = audit(&server, "anna@localhost").await?;
    ensure!(
        annas.contains("(deleted) hello") && annas.contains("(deleted) mistake again"),
        "{annas}"
    );
    let found = audit(&server, "bert@localhost --text mist").await?;
    assert_eq!(found.matches("(deleted) mistake").count(), 2, "{found}");
    let second = audit(&server, "bert@localhost --text mist --limit 1").await?;
    assert_eq!(second.matches("mistake").count(), 1, "{second}");

    let mut bert = log_in(&server, "bert").await?;
    let history = ask(&mut bert, "bert@localhost", HISTORY).await?;
    ensure!(
        history.contains("hello") && !history.contains("mistake"),
        "{history}"
    );
    let directory = export(&server).await?;
    let file = |user| std::fs::read_to_string(format!("{directory}/localhost/{user}.xml"));
    ensure!(!file("bert")?.contains("mistake") && !file("anna")?.contains("<forwarded"));

    assert_eq!(copies(&server, "mistake")?, 4);
    run(&server, "user clear-history anna@localhost").await?;
    assert_eq!(copies(&server, "mistake")?, 2);
    run(&server, "user remove bert@localhost").await?;
    assert_eq!(copies(&server, "mistake")?, 0);
    Ok(())
}

#[tokio::test]
async fn maintenance_removes_a_chat_that_is_only_marked() -> Result<()> {
    let server = start("").await?;
    let mut anna = log_in(&server, "anna").await?;
    let note = "<message type='chat' to='anna@localhost'><body>note</body></message>";
    exchange(&mut anna, note).await?;
    delete_chat(&mut anna, "anna@localhost").await?;
    // Without the record of the deletion, only its mark is stored, as by the previous release.
    let refuse =
        "CREATE TRIGGER refuse BEFORE INSERT ON deleted_chat BEGIN SELECT RAISE(IGNORE); END";
    database(&server)?.execute(refuse, [])?;
    let messages = (0..120).map(|n| chat(&n.to_string(), "<body>old</body>"));
    exchange(&mut anna, &messages.collect::<String>()).await?;
    delete_chat(&mut anna, "bert@localhost").await?;
    exchange(&mut anna, &chat("later", "<body>later</body>")).await?;
    assert_eq!(copies(&server, ">old<")?, 240);

    server.kill();
    let count_writes = "DROP TRIGGER refuse; CREATE TABLE written (peer);
                        CREATE TRIGGER count BEFORE INSERT ON deleted_chat BEGIN INSERT INTO written VALUES (new.peer); END";
    database(&server)?.execute_batch(count_writes)?;
    server.run()?;
    let began = Instant::now();
    while copies(&server, ">old<")? > 120 {
        ensure!(began.elapsed() < TIMEOUT * 4, "the chat is still stored");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(
        (copies(&server, ">old<")?, copies(&server, ">later<")?),
        (120, 2)
    );
    // The finished deletion is not written again.
    let sql = "SELECT group_concat(peer) FROM written";
    let written: String = database(&server)?.query_row(sql, [], |row| row.get(0))?;
    assert_eq!(written, "bert@localhost");
    Ok(())
}

/// Waits until some keys of `meta` match the pattern, and none has work left.
async fn until_retractions_are_done(server: &Server, keys: &str) -> Result<()> {
    let sql = "SELECT coalesce(min(CAST(value AS TEXT) = 'done'), 0) FROM meta WHERE key LIKE ?1";
    let began = Instant::now();
    while database(server)?.query_row(sql, [keys], |row| row.get::<_, i64>(0))? == 0 {
        ensure!(began.elapsed() < TIMEOUT * 12, "the work is not done");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

#[tokio::test]
async fn maintenance_applies_the_retractions_of_an_earlier_release() -> Result<()> {
    // The server ignores an unknown namespace, which is corrected below.
    let retract = "<retract xmlns='urn:xmpp:message-retract:X' id='a'/>";
    let first_upgrade = "DELETE FROM meta WHERE key = 'old_retractions'";
    // This progress is past all accounts, and keeps the test waiting until the pass has ended.
    let second_upgrade = "REPLACE INTO meta VALUES ('old_release_ran', x'31'), ('old_retractions', CAST('99 0' AS BLOB))";
    for (config, upgrade, is_served, kept) in [
        ("", second_upgrade, true, 0),
        ("archive.admin_access = true", first_upgrade, true, 4),
        ("", first_upgrade, false, 0),
    ] {
        let server = start(config).await?;
        let edit = "<body>mistake again</body><replace xmlns='urn:xmpp:message-correct:0' id='a'/>";
        let mut anna = log_in(&server, "anna").await?;
        exchange(
            &mut anna,
            &[chat("a", "<body>mistake</body>"), chat("b", edit)].concat(),
        )
        .await?;
        // Neither the contact's message nor a later one with the same id is meant.
        let reply = "<message type='chat' to='anna@localhost' id='a'><body>stays</body></message>";
        exchange(&mut log_in(&server, "bert").await?, reply).await?;
        let retraction = chat("r", &format!("<body>fallback</body>{retract}"));
        exchange(
            &mut anna,
            &[retraction, chat("a", "<body>stays</body>")].concat(),
        )
        .await?;

        server.kill();
        database(&server)?.execute_batch(&format!(
            "UPDATE message SET bytes = CAST(replace(CAST(bytes AS TEXT), 'retract:X', 'retract:1') AS BLOB); {upgrade}"
        ))?;
        assert_eq!(copies(&server, "mistake")?, 4);
        if !is_served {
            server.change_config("hosts = [{ name = 'other.localhost' }]")?;
            server.run()?;
            until_retractions_are_done(&server, "old_retractions").await?;
            assert_eq!(copies(&server, "mistake")?, 4);
            server.kill();
            server.change_config("hosts = [{ name = 'localhost' }]")?;
        }
        server.run()?;
        until_retractions_are_done(&server, "old_retractions%").await?;
        assert_eq!(copies(&server, "<retracted ")?, 4, "{config}");
        assert_eq!(copies(&server, "mistake")?, kept, "{config}");
        assert_eq!(copies(&server, ">stays<")?, 4, "{config}");
    }
    Ok(())
}

#[tokio::test]
async fn an_import_applies_the_retractions_in_chats() -> Result<()> {
    let message = |from: &str, id: &str, payload: &str| {
        format!(
            "<message xmlns='jabber:client' type='chat' from='{from}@far.example/a' to='carl@localhost' id='{id}'>\
             {payload}</message>"
        )
    };
    let retract = |id: &str| format!("<retract xmlns='urn:xmpp:message-retract:1' id='{id}'/>");
    let sent = [
        message("eve", "a", "<body>mistake</body>"),
        message("eve", "b", "<body>stays</body>"),
        message("eve", "r", &retract("a")),
        message("finn", "r", &retract("b")),
    ];
    let archive = String::from_iter(sent.iter().enumerate().map(|(index, message)| {
        format!(
            "<result xmlns='urn:xmpp:mam:2' id='{index}'><forwarded xmlns='urn:xmpp:forward:0'>\
             <delay xmlns='urn:xmpp:delay' stamp='2024-03-01T12:00:0{index}Z'/>{message}</forwarded></result>"
        )
    }));
    let offline = message("eve", "c", "<body>mistake</body>") + &message("eve", "s", &retract("c"));
    let document = format!(
        "<server-data xmlns='urn:xmpp:pie:0'><host jid='localhost'><user name='carl' password='{PASSWORD}'>\
         <offline-messages>{offline}</offline-messages><archive xmlns='urn:xmpp:pie:0#mam'>{archive}</archive>\
         </user></host></server-data>"
    );

    let server = Server::start(Kind::Eider, "")?;
    let path = server.directory.join("old.xml");
    std::fs::write(&path, document)?;
    run(&server, &format!("import {}", path.display())).await?;
    assert_eq!(copies(&server, "<retracted ")?, 2);
    assert_eq!(
        (copies(&server, "mistake")?, copies(&server, ">stays<")?),
        (0, 1)
    );
    Ok(())
}

#[tokio::test]
async fn deleted_conversations_do_not_return_by_export_and_import() -> Result<()> {
    let mut server = start("").await?;
    run(
        &server,
        &format!("room create {ROOM} --owner anna@localhost"),
    )
    .await?;
    run(&server, &format!("send {ROOM} earlier")).await?;
    let mut anna = log_in(&server, "anna").await?;
    delete_both_ways(&mut anna).await?;
    delete_chat(&mut anna, ROOM).await?;
    run(&server, &format!("send {ROOM} later")).await?;

    // The second export is of imported messages, which have kept their first ids.
    for _ in 0..2 {
        let next = Server::start(Kind::Eider, "")?;
        run(&next, &format!("import {}", export(&server).await?)).await?;
        server = next;
        let mut anna = log_in(&server, "anna").await?;
        let own = ask(&mut anna, "anna@localhost", HISTORY).await?;
        ensure!(!own.contains("bert@localhost"), "{own}");
        let room = ask(&mut anna, ROOM, HISTORY).await?;
        ensure!(
            room.contains(">later<") && !room.contains("earlier"),
            "{room}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn archived_and_unread_marks_outlast_an_export_and_import() -> Result<()> {
    let mut server = start("").await?;
    let create = format!("room create {ROOM} --owner anna@localhost");
    run(&server, &create).await?;
    run(&server, &format!("send {ROOM} earlier")).await?;
    let mut anna = log_in(&server, "anna").await?;
    exchange(&mut anna, &chat("a", "<body>hello</body>")).await?;
    // The marks name the last row of her archive, which is in a chat that the export leaves out.
    let note = "<message type='chat' to='anna@localhost'><body>note</body></message>";
    exchange(&mut anna, note).await?;
    for with in ["bert@localhost", ROOM] {
        let both = "archived='true' read='false'";
        let change = format!("<conversation xmlns='{CONVERSATIONS}' jid='{with}' {both}/>");
        ask(&mut anna, "anna@localhost", &change).await?;
    }
    delete_chat(&mut anna, "anna@localhost").await?;
    assert_eq!(marks(&mut anna).await?, (2, 2));

    for _ in 0..2 {
        let next = Server::start(Kind::Eider, "")?;
        run(&next, &format!("import {}", export(&server).await?)).await?;
        server = next;
        anna = log_in(&server, "anna").await?;
        assert_eq!(marks(&mut anna).await?, (2, 2));
    }
    exchange(&mut anna, &chat("b", "<body>again</body>")).await?;
    assert_eq!(marks(&mut anna).await?, (1, 1), "a new message ends them");
    Ok(())
}

/// How many of Anna's conversations are archived, and how many are marked as unread.
async fn marks(anna: &mut Client) -> Result<(usize, usize)> {
    let request = "<iq type='get' id='q'><inbox xmlns='urn:xmpp:inbox:1'/></iq>";
    let list = answer(anna, request).await?;
    let count = |attribute| list.matches(attribute).count();
    Ok((count(" archived='true'"), count(" read='false'")))
}

/// Anna joins the room, and posts a message with this payload.
async fn post(server: &Server, payload: &str) -> Result<()> {
    let mut anna = log_in(server, "anna").await?;
    let stanzas = format!(
        "<presence to='{ROOM}/anna'><x xmlns='http://jabber.org/protocol/muc'><history maxstanzas='0'/></x></presence>\
         <message type='groupchat' to='{ROOM}' id='post'>{payload}</message>"
    );
    anna.send(stanzas.as_bytes()).await?;
    let echo = anna.until(|node| node.attr("id") == Some("post")).await?;
    ensure!(echo.attr("type") == Some("groupchat"), "{echo}");
    anna.close().await
}

#[tokio::test]
async fn rooms_store_nothing_new_if_archives_are_forbidden() -> Result<()> {
    let server = start("").await?;
    let create = format!("room create {ROOM} enablearchiving=0 --owner anna@localhost");
    run(&server, &create).await?;
    post(&server, "<body>before</body>").await?;

    server.kill();
    server.change_config("hosts = [{ name = 'localhost', archive_force = 'off' }]")?;
    server.run()?;
    post(&server, "<body>after</body>").await?;
    run(&server, &format!("send {ROOM} after")).await?;
    assert_eq!(
        (copies(&server, ">before<")?, copies(&server, ">after<")?),
        (1, 0)
    );
    Ok(())
}

#[tokio::test]
async fn a_forced_archive_overrides_hints_but_delivers_nothing_more() -> Result<()> {
    let config =
        "archive.admin_access = true\nhosts = [{ name = 'localhost', archive_force = 'on' }]";
    let server = start(config).await?;
    let mut anna = log_in(&server, "anna").await?;
    let headline = "<message type='headline' to='bert@localhost'><body>headline</body></message>";
    exchange(&mut anna, headline).await?;
    let mut bert = log_in(&server, "bert").await?;
    let waiting = exchange(&mut bert, "<presence/>").await?;
    ensure!(!waiting.contains("headline"), "{waiting}");

    let stanzas = [
        format!(
            "<message type='chat' to='bert@localhost/desk' id='a'><body>no-store</body>{NO_STORE}</message>"
        ),
        chat(
            "b",
            "<body>not-permanent</body><no-permanent-store xmlns='urn:xmpp:hints'/>",
        ),
        "<message type='error' to='bert@localhost/desk'><body>unarchived</body></message>"
            .to_owned(),
    ];
    exchange(&mut anna, &stanzas.concat()).await?;
    let edit = [
        "send",
        "bert@localhost",
        "unarchived",
        "--from",
        "anna@localhost",
        "--replace",
        "a",
        "--xml",
        NO_STORE,
    ];
    server.command(&edit.map(str::to_owned), "").await?;
    for text in [">headline<", ">no-store<", ">not-permanent<"] {
        assert_eq!(copies(&server, text)?, 2, "{text}");
    }
    assert_eq!(copies(&server, ">unarchived<")?, 0);

    run(
        &server,
        &format!("room create {ROOM} --owner anna@localhost"),
    )
    .await?;
    anna.close().await?;
    post(&server, &format!("<body>in-the-room</body>{NO_STORE}")).await?;
    ensure!(audit(&server, ROOM).await?.contains("in-the-room"));
    Ok(())
}

/// More stanzas lie between the versions than any limited search reads.
#[tokio::test]
async fn a_retraction_in_a_room_finds_distant_versions() -> Result<()> {
    let server = start("").await?;
    run(
        &server,
        &format!("room create {ROOM} --owner anna@localhost"),
    )
    .await?;
    let mut anna = log_in(&server, "anna").await?;
    let join = format!(
        "<presence to='{ROOM}/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    exchange(&mut anna, &join).await?;
    let mut say = async |messages: &[(&str, String)]| -> Result<String> {
        for (id, payload) in messages {
            let xml =
                format!("<message type='groupchat' to='{ROOM}' id='{id}'>{payload}</message>");
            anna.send(xml.as_bytes()).await?;
        }
        let last = messages.last().map(|(id, _)| *id);
        let echo = anna.until(|node| node.attr("id") == last).await?;
        ensure!(echo.attr("type") == Some("groupchat"), "{echo}");
        anna.queue.clear();
        let id = echo.child("stanza-id", "urn:xmpp:sid:0");
        Ok(id
            .and_then(|id| id.attr("id"))
            .unwrap_or_default()
            .to_owned())
    };
    let body = |text: &str| format!("<body>{text}</body>");
    let edit = |id: &str| {
        format!("<body>secret again</body><replace xmlns='urn:xmpp:message-correct:0' id='{id}'/>")
    };

    let original = say(&[("a", body("secret"))]).await?;
    say(&[("b", body("secret"))]).await?;
    let mut others = vec![("other", body("stays")); 99];
    others.push(("last", body("stays")));
    for _ in 0..21 {
        say(&others).await?;
    }
    say(&[("c", edit("a")), ("d", edit("&#99;"))]).await?;
    let correction = say(&[("e", edit("b"))]).await?;
    assert_eq!(copies(&server, "secret")?, 5);

    // The room goes on during the search, and a correction that it stores meanwhile is retracted too.
    for (named, corrected, left) in [(original, "d", 2), (correction, "e", 0)] {
        let head = format!("<message type='groupchat' to='{ROOM}'");
        let retract = format!("<retract xmlns='urn:xmpp:message-retract:1' id='{named}'/>");
        let late = edit(corrected);
        let both = format!("{head} id='r'>{retract}</message>{head} id='late'>{late}</message>");
        anna.send(both.as_bytes()).await?;
        for expected in ["late", "r"] {
            let echo = anna
                .until(|node| node.attr("type") == Some("groupchat"))
                .await?;
            assert_eq!(echo.attr("id"), Some(expected));
        }
        assert_eq!(copies(&server, "secret")?, left);
    }
    assert_eq!(copies(&server, "stays")?, 2_100);
    Ok(())
}
