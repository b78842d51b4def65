//! `eider import` removes, merges and invents nothing on a guess: partial files, several paths, and foreign tables.
//!
//! A later import removes a record only with `--complete`, or if a path *covers* its kind, that is, evidently has all data of
//! that kind. A path covers a kind on a host if it has a record of that kind there, but only for the accounts that are in the
//! same path. In XEP-0227, a `user` without `STATUS` may be an excerpt. For such a user, only the roster, the block list and the
//! offline messages are covered, and each only if its element is present.
//!
//! `Server::plan` prepares a server without starting it. `import` writes its content to a file, and a second path can be among
//! its flags. `counts` returns the numbers of imported, unchanged and skipped records. `document` wraps users in an XEP-0227
//! file, and `OLD_KEYS` are SCRAM-SHA-1 keys of the password `pencil`.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, Transport};

use super::{OLD_KEYS, Report, database, document, import};
use crate::commands::run;

const HOST: [&str; 2] = ["--host", "localhost"];
const BLOCKED: &str =
    "<blocklist xmlns='urn:xmpp:blocking'><item jid='pest@example.net'/></blocklist>";
const OFFLINE: &str = "<offline-messages><message xmlns='jabber:client' from='zoe@example.net/a' type='chat'><body>unread</body>\
    <stanza-id xmlns='urn:xmpp:sid:0' by='anna@localhost' id='m1'/></message></offline-messages>";
/// Marks a `user` as part of Eider's own export.
const STATUS: &str = "<account xmlns='urn:eider:export:0'/>";
/// An account as ejabberd's `export2sql` writes it from Mnesia.
const MNESIA: &str = "--\n-- Mnesia table: passwd\n--\nINSERT INTO users(username, password) VALUES ('anna', 'pencil');\n";
/// A PostgreSQL dump of ejabberd's archive with one message, and without accounts.
const ARCHIVE: &str = "-- PostgreSQL database dump\nCOPY public.archive (username, timestamp, peer, xml) FROM stdin;\n\
    anna\t1709632800000000\tzoe@example.net\t<message from='zoe@example.net' type='chat'><body>hi</body></message>\n\\.\n\
    -- PostgreSQL database dump complete\n";

fn user(name: &str, content: &str) -> String {
    format!("<user name='{name}' password='pencil'>{content}</user>")
}

fn roster(contacts: usize) -> String {
    let item = |number| format!("<item jid='C{number}@example.net'/>");
    let items: String = (0..contacts).map(item).collect();
    format!("<query xmlns='jabber:iq:roster'>{items}</query>")
}

/// Checks that a dry run lists these removals, and that the import then makes exactly them.
pub(super) fn removes(
    server: &Server,
    content: &str,
    flags: &[&str],
    expected: &[&str],
) -> Result<Report> {
    let dry = import(server, content, &[flags, &["--dry-run"][..]].concat())?;
    let real = import(server, content, flags)?;
    for report in [&dry, &real] {
        let listed: Vec<_> = report
            .lines
            .iter()
            .filter_map(|line| line["removal"]["what"].as_str())
            .collect();
        let mut totals = report.lines.iter().map(|line| &line["total"]["removed"]);
        ensure!(
            listed == expected && totals.any(|total| *total == expected.len()),
            "{report:?}"
        );
    }
    Ok(real)
}

fn second_path(server: &Server, content: &str) -> Result<String> {
    let path = server.directory.join("second");
    std::fs::write(&path, content)?;
    Ok(path.display().to_string())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partial_file_removes_only_from_the_lists_that_it_has() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let bert = user("bert", &[STATUS, BLOCKED].concat());
    let whole = roster(120) + BLOCKED + OFFLINE;
    import(
        &server,
        &document(&[user("anna", &whole), bert.clone()]),
        &[],
    )?;
    // The excerpt has a roster, so the missing contact is removed. The blocked address and the offline message stay, and are the
    // two records in the warning.
    let excerpt = format!("<user name='anna'>{}</user>", roster(119));
    let report = removes(
        &server,
        &document(&[excerpt.clone(), bert.clone()]),
        &[],
        &["contact c119@example.net"],
    )?;
    ensure!(
        report.has("warning", "lacks 2 of the records"),
        "{report:?}"
    );

    server.run()?;
    // Anna now has `STATUS` but no block list. Bert's block list covers hers only if both are in the same path, so the first of
    // these imports removes nothing, and the second her blocked address. Her offline message goes only with `--complete`, which
    // also disables Bert if the data lacks him.
    let (anna, other) = (
        user("anna", STATUS),
        second_path(&server, &document(std::slice::from_ref(&bert)))?,
    );
    removes(
        &server,
        &document(&[user("anna", &[STATUS, OFFLINE].concat())]),
        &[other.as_str()],
        &[],
    )?;
    removes(
        &server,
        &document(&[anna, bert]),
        &[],
        &["blocked address pest@example.net"],
    )?;
    removes(
        &server,
        &document(&[excerpt]),
        &["--complete"],
        &[
            "offline message m1",
            "access to the account, which is disabled",
        ],
    )?;
    let bert = Client::log_in(Transport::Direct, &server, ("bert", "pencil"), "desk");
    ensure!(bert.await.is_err());
    Client::log_in(Transport::Direct, &server, ("anna", "pencil"), "desk").await?;
    Ok(())
}

#[test]
fn a_password_does_not_make_a_file_complete() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let part = |name: &str| {
        format!(
            "<query xmlns='jabber:iq:private'><x xmlns='{name}'>1</x></query>\
             <pubsub xmlns='http://jabber.org/protocol/pubsub#owner'><configure node='{name}'/></pubsub>\
             <pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='{name}'>\
             <item id='1'><x xmlns='{name}'/></item></items></pubsub>"
        )
    };
    let whole = part("urn:a") + &part("urn:b") + BLOCKED;
    import(&server, &document(&[user("anna", &whole)]), &[])?;
    // Anna has her password but no `STATUS`, so her data may be an excerpt, and nothing is removed without `--complete`.
    let partial = document(&[user("anna", &part("urn:a")), user("bert", BLOCKED)]);
    removes(&server, &partial, &[], &[])?;
    let absent = [
        "blocked address pest@example.net",
        "PEP item 1 of urn:b",
        "PEP node urn:b",
        "private XML x in urn:b",
    ];
    removes(&server, &partial, &["--complete"], &absent)?;
    Ok(())
}

#[test]
fn an_account_is_enabled_only_by_data_that_could_disable_it() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let private = |namespace: &str| {
        format!(
            "{MNESIA}INSERT INTO private_storage(username, namespace, data) VALUES ('anna', '{namespace}', '<a><b/></a>');\n"
        )
    };
    // ejabberd records a ban in the table `private_storage`. Only a dump with rows of that table shows that the ban is gone.
    import(&server, &private("jabber:ejabberd:banned"), &HOST)?;
    removes(&server, MNESIA, &HOST, &[])?;
    removes(&server, &document(&[user("anna", "")]), &[], &[])?;
    removes(&server, &private("urn:example"), &HOST, &["disabled state"])?;
    Ok(())
}

#[test]
fn a_refused_record_keeps_its_earlier_version() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let card = |name: &str| {
        document(&[user(
            "anna",
            &format!("<vCard xmlns='vcard-temp'><FN>{name}</FN></vCard>"),
        )])
    };
    import(&server, &card("Anna"), &[])?;
    let report = removes(&server, &card(&"a".repeat(1_000_000)), &["--complete"], &[])?;
    ensure!(report.has("skipped", "vcard_bytes"), "{report:?}");
    Ok(())
}

#[test]
fn an_emptied_store_of_prosody_removes_its_last_record() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let root = server.directory.join("prosody");
    let host = root.join("localhost");
    for (store, entry) in [
        ("accounts", r#"["password"] = "pencil""#),
        ("blocklist", r#"["example.net"] = true"#),
    ] {
        std::fs::create_dir_all(host.join(store))?;
        std::fs::write(
            host.join(store).join("anna.dat"),
            format!("return {{ {entry}; }};"),
        )?;
    }
    let (empty, root) = (document(&[]), root.display().to_string());
    import(&server, &empty, &[root.as_str()])?;
    // A missing directory may just not have been copied. An empty one shows that no account has a block list, because Prosody
    // deletes empty files.
    std::fs::remove_dir_all(host.join("blocklist"))?;
    removes(&server, &empty, &[root.as_str()], &[])?;
    std::fs::create_dir(host.join("blocklist"))?;
    removes(
        &server,
        &empty,
        &[root.as_str()],
        &["blocked address example.net"],
    )?;
    Ok(())
}

#[test]
fn several_paths_are_one_server_unless_they_disagree() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let both = |first: &str, second: &str| -> Result<Report> {
        import(
            &server,
            first,
            &[second_path(&server, second)?.as_str(), HOST[0], HOST[1]],
        )
    };
    let with_keys = document(&[format!("<user name='anna'>{OLD_KEYS}</user>")]);
    // The two paths have different credentials for anna, so they may mean different people, and both records are skipped.
    for namesake in [MNESIA.replace("pencil", "another"), with_keys] {
        let report = both(MNESIA, &namesake)?;
        ensure!(report.counts("account") == [0, 0, 2], "{report:?}");
    }
    // An account's history and its password may come from different paths.
    let report = both(ARCHIVE, MNESIA)?;
    ensure!(
        report.code == Some(0) && report.counts("archived") == [1, 0, 0],
        "{report:?}"
    );
    // If two paths differ in another record, one version is imported and the other is skipped.
    let contacts = document(&[user("anna", &roster(1))]);
    let report = both(&contacts, &contacts.replace("<item ", "<item name='Zoe' "))?;
    ensure!(report.counts("contact") == [1, 0, 1], "{report:?}");
    Ok(())
}

#[test]
fn foreign_data_is_refused_with_its_cause() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let users = "INSERT INTO users (username, password) VALUES ('anna', 'pencil');\n";
    let blog = "INSERT INTO users (username, email, password) VALUES ('anna', 'a', 'b');\n";
    let defined = format!("CREATE TABLE users (username text, password text);\n{users}");
    for (content, cause) in [
        (blog.to_owned(), "not ejabberd's"),
        (blog.replace("email", "pass_details"), "MongooseIM"),
        (
            format!("{users}CREATE TABLE mam_message (id int);\n"),
            "MongooseIM",
        ),
        (
            format!("\\connect one\n{users}\\connect two\n{users}"),
            "another database",
        ),
        (
            format!("USE `one`;\n{users}USE `two`;\n{users}"),
            "another database",
        ),
        (
            users.replace("users", "blog.users") + users,
            "another database",
        ),
        (defined.repeat(2), "another database"),
        (format!("{MNESIA}{ARCHIVE}"), "Do not join"),
        ("{tables,[{passwd,[]}]}.\n".to_owned(), "export2sql"),
        // A tar archive has the magic `ustar` at offset 257.
        (format!("prosody/{}ustar\0", "\0".repeat(249)), "tar -xf"),
        ("<Openfire/>".to_owned(), "Openfire's export plugin"),
    ] {
        let report = import(&server, &content, &HOST)?;
        ensure!(
            report.code == Some(1) && report.has("failure", cause),
            "{content}: {report:?}"
        );
    }
    ensure!(!database(&server).exists());
    // A bcrypt hash is skipped. If it were imported as a password, anyone who has the hash could log in.
    let hashed = users.replace("pencil", &format!("$2y$10${}", "a".repeat(53)));
    ensure!(import(&server, &hashed, &HOST)?.counts("account") == [0, 0, 1]);
    Ok(())
}

#[test]
fn unusual_dumps_are_recognised() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    for dump in [
        // HSQLDB 1.8.
        "CREATE SCHEMA PUBLIC AUTHORIZATION DBA\nCREATE MEMORY TABLE OFUSER(USERNAME VARCHAR(64),PLAINPASSWORD VARCHAR(32))\n\
         CREATE USER SA PASSWORD \"\"\nGRANT DBA TO SA\nSET SCHEMA PUBLIC\nINSERT INTO OFUSER VALUES('anna','pencil')\n",
        "USE `mysql`;\nINSERT IGNORE INTO `innodb_index_stats` VALUES (1);\n\
         USE `ejabberd`;\nINSERT INTO users (username, password) VALUES ('anna', 'pencil');\n",
        "INSERT INTO blog.users (id) VALUES (1);\nINSERT INTO prosody (host, user, store, key, type, value) \
         VALUES ('localhost', 'anna', 'accounts', 'password', 'string', 'pencil');\n",
    ] {
        let report = import(&server, dump, &[HOST[0], HOST[1], "--dry-run"])?;
        ensure!(report.counts("account") == [1, 0, 0], "{dump}: {report:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_that_a_login_has_added_are_no_password_change() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    import(
        &server,
        &document(&[format!("<user name='anna'>{OLD_KEYS}</user>")]),
        &[],
    )?;
    server.run()?;
    Client::log_in(Transport::Direct, &server, ("anna", "pencil"), "desk").await?;
    // The login has added keys for the other SCRAM hashes. The import still counts the password as its own, and replaces it.
    import(&server, &MNESIA.replace("pencil", "crayon"), &HOST)?;
    Client::log_in(Transport::Direct, &server, ("anna", "crayon"), "desk").await?;
    // A password that was really changed on Eider is kept, so the next import skips the account.
    run(&server, "user passwd anna@localhost", "chosen on Eider\n").await?;
    ensure!(import(&server, MNESIA, &HOST)?.counts("account") == [0, 0, 1]);
    Ok(())
}

#[tokio::test]
async fn a_list_of_accounts_may_have_a_byte_order_mark() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    import(&server, MNESIA, &HOST)?;
    run(&server, "user disable -", "\u{feff}anna@localhost\r\n").await?;
    Ok(())
}

#[test]
fn snikkets_limited_users_stay_limited() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let root = server.directory.join("prosody");
    for (store, user, entry) in [
        ("accounts", "child", "password = 'pencil'"),
        ("accounts", "parent", "password = 'pencil'"),
        ("account_roles", "child", "_default = 'prosody:restricted'"),
        // This is left over from before `account_roles`.
        ("roles", "parent", "['prosody:restricted'] = true"),
    ] {
        let directory = root.join("localhost").join(store);
        std::fs::create_dir_all(&directory)?;
        let table = format!("return {{ {entry}; }};");
        std::fs::write(directory.join(format!("{user}.dat")), table)?;
    }
    let report = import(&server, &document(&[]), &[&root.display().to_string()])?;
    assert_eq!(report.code, Some(0), "{report:?}");
    let users = server.json_rows(&["user", "list"])?;
    let limited = users.iter().filter(|user| user["talks_to"] == "host");
    let limited = Vec::from_iter(limited.map(|user| &user["account"]));
    assert_eq!(limited, ["child@localhost"]);
    Ok(())
}

#[test]
fn a_backup_of_message_keys_has_its_own_space() -> Result<()> {
    let server = Server::plan(Kind::Eider, "limits.pep_bytes = 10000")?;
    let node = |name: &str, bytes: usize| {
        format!(
            "<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='{name}'>\
             <item id='1'><x xmlns='urn:a'>{}</x></item></items></pubsub>",
            "x".repeat(bytes)
        )
    };
    let nodes = node("urn:a", 9_000) + &node("urn:eider:omemo-backup:0:a", 4_000);
    let report = import(&server, &document(&[user("anna", &nodes)]), &[])?;
    ensure!(report.counts("item") == [2, 0, 0], "{report:?}");
    Ok(())
}

/// Which of these texts a user gets from a room after joining it, in its history or from its archive.
async fn reads<const N: usize>(
    server: &Server,
    login: (&str, &str),
    room: &str,
    texts: [&str; N],
) -> Result<[bool; N]> {
    let mut client = Client::log_in(Transport::Direct, server, login, "desk").await?;
    let join = format!(
        "<presence to='{room}/{}'><x xmlns='http://jabber.org/protocol/muc'/></presence>",
        login.0
    );
    let query = format!("<iq type='set' id='q' to='{room}'><query xmlns='urn:xmpp:mam:2'/></iq>");
    let seen = std::cell::RefCell::new(String::new());
    for (request, end) in [(join, "<subject"), (query, "<fin")] {
        client.send(request.as_bytes()).await?;
        let answer = client.until(|node| {
            let text = node.to_string();
            seen.borrow_mut().push_str(&text);
            text.contains(end)
        });
        answer.await?;
    }
    client.close().await?;
    Ok(texts.map(|text| seen.borrow().contains(text)))
}

/// The sample's room is opened here. Romeo is a member, and the nurse is not. Its log begins before the plugin's archive.
#[tokio::test]
async fn non_members_read_only_what_openfire_served_of_a_room() -> Result<()> {
    const BALL: &str = "ball@conference.localhost";
    let sample = include_str!("../../../server/import/tests/data/openfire.sql");
    let open = sample.replace("1, 0, 'mask'", "0, 0, NULL");
    let dump = open.replace("example.org", "localhost")
        + "INSERT INTO ofMucConversationLog (roomID, messageID, sender, nickname, logTime, body) VALUES
           (7, 2, 'juliet@localhost', 'Jules', '001600000000000', 'Only in the log');\n";
    let property = |name: &str, value: &str| {
        format!(
            "INSERT INTO ofProperty (name, propValue) VALUES ('conversation.{name}', '{value}');\n"
        )
    };
    let plugin = property("roomArchiving", "true");
    let texts = ["Only in the log", "Only in the plugin", "In both", "Today"];
    for (properties, is_served) in [
        (String::new(), false),
        (plugin.clone(), true),
        (
            plugin.clone() + &property("roomsArchived", "hall,ball"),
            true,
        ),
        (plugin.clone() + &property("roomsArchived", "hall"), false),
        (plugin.clone() + &property("maxRetrievable", "30"), false),
    ] {
        let server = Server::start(Kind::Eider, "")?;
        let dump = dump.clone() + &properties;
        let report = import(&server, &dump, &[])?;
        ensure!(report.code == Some(0), "{report:?}");
        let (nurse, romeo) = (("nurse", "ladybird"), ("romeo", "pencil"));
        let read = reads(&server, nurse, BALL, texts).await?;
        assert_eq!(read, [false, is_served, is_served, false], "{properties}");

        // A repeated import does not hide what has been written on Eider.
        let mut writer = Client::log_in(Transport::Direct, &server, romeo, "phone").await?;
        let message = format!(
            "<presence to='{BALL}/Pilgrim'><x xmlns='http://jabber.org/protocol/muc'/></presence>\
             <message type='groupchat' id='today' to='{BALL}'><body>Today</body></message>"
        );
        writer.send(message.as_bytes()).await?;
        writer
            .until(|node| node.attr("id") == Some("today"))
            .await?;
        // Romeo's login has added keys that the dump lacks.
        let report = import(&server, &dump, &["--withdraw-mechanisms"])?;
        ensure!(report.code == Some(0), "{report:?}");
        let read = reads(&server, nurse, BALL, texts).await?;
        assert_eq!(read, [false, is_served, is_served, true], "{properties}");
        assert_eq!(reads(&server, romeo, BALL, texts).await?, [true; 4]);
    }
    Ok(())
}

#[tokio::test]
async fn only_members_read_the_log_of_a_room_of_metronome() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let root = server.directory.join("metronome");
    let account = r#"["password"] = "pencil""#;
    for (directory, file, content) in [
        ("localhost/accounts", "anna.dat", account),
        ("localhost/accounts", "bert.dat", account),
        (
            "conference%2elocalhost/config",
            "tea.dat",
            r#"["_data"] = { ["persistent"] = true; ["logging"] = true; }; ["_affiliations"] = { ["anna@localhost"] = "owner"; }"#,
        ),
        (
            "conference%2elocalhost/stanza_log/20240301",
            "tea.dat",
            r#"{ ["from"] = "tea@conference.localhost/Anna"; ["type"] = "groupchat"; ["body"] = "Long ago";
                 ["uid"] = "1"; ["timestamp"] = 1709290000; }"#,
        ),
    ] {
        let directory = root.join(directory);
        std::fs::create_dir_all(&directory)?;
        std::fs::write(directory.join(file), format!("return {{ {content}; }};"))?;
    }
    run(&server, &format!("import {}", root.display()), "").await?;
    for (name, is_member) in [("anna", true), ("bert", false)] {
        let (login, room) = ((name, "pencil"), "tea@conference.localhost");
        assert_eq!(
            reads(&server, login, room, ["Long ago"]).await?,
            [is_member]
        );
    }
    Ok(())
}
