//! `eider export` and the download on the account page. `tests/move/out.py` moves a whole service out, and back in.

mod anonymity;
mod policies;
mod subscriptions;

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Instant;

use anyhow::{Context as _, Result};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, TIMEOUT, Transport};
use eider_tests::scripts::run::PASSWORD;

use crate::commands::refused;
use crate::fast::one_round_trip;
use crate::import_batches::{account, import};
use crate::pages::{act, log_in};

/// More than fit into one page of the archive, and into one chunk of a download.
const MESSAGES: usize = 520;

async fn run(server: &Server, words: &[&str]) -> Result<String> {
    let words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
    server.command(&words, "").await
}

/// Anna has written to Bert, who has not logged in, and Cleo to herself.
async fn filled() -> Result<Server> {
    let server = Server::start(Kind::Eider, "")?;
    let users = ["anna", "bert", "cleo"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    for (from, to, count) in [("anna", "bert", MESSAGES), ("cleo", "cleo", 1)] {
        let mut client =
            Client::log_in(Transport::Direct, &server, (from, PASSWORD), "desk").await?;
        let message = |n| {
            format!("<message type='chat' to='{to}@localhost'><body>{from} {n}</body></message>")
        };
        client
            .send((0..count).map(message).collect::<String>().as_bytes())
            .await?;
        client.barrier().await?;
    }
    Ok(server)
}

fn mode(path: &Path) -> Result<u32> {
    Ok(path.metadata()?.permissions().mode() & 0o777)
}

#[tokio::test]
async fn an_export_is_private_audited_and_the_same_without_a_server() -> Result<()> {
    let server = filled().await?;
    run(&server, &["user", "disable", "cleo@localhost"]).await?;
    let [all, one] = ["all", "one"].map(|name| server.directory.join(name));
    let [all_text, one_text] = [&all, &one].map(|path| path.to_string_lossy().into_owned());
    refused(&server, "export anna@localhost", "add the directory").await?;
    let printed = run(&server, &["export", &all_text]).await?;
    assert!(printed.contains("accounts: 3"), "{printed}");
    let file = all.join("localhost/bert.xml");
    assert_eq!(
        [mode(&all)?, mode(&all.join("localhost"))?, mode(&file)?],
        [0o700, 0o700, 0o600]
    );
    let bert = std::fs::read_to_string(file)?;
    let (offline, archive) = bert.split_once("</offline-messages>").context("no end")?;
    assert_eq!(
        [offline, archive].map(|part| part.matches("<body>anna ").count()),
        [MESSAGES; 2]
    );
    // The keys of a disabled account are only in the extension.
    let cleo = std::fs::read_to_string(all.join("localhost/cleo.xml"))?;
    assert!(
        cleo.contains("disabled='true'><scram-credentials")
            && !cleo.contains("\n<scram-credentials")
    );
    assert!(bert.contains("\n<scram-credentials"));
    assert!(run(&server, &["audit"]).await?.contains("export"));

    for (words, error) in [
        (["export", "localhost", &all_text], "is not empty"),
        (
            ["export", "nobody@localhost", &one_text],
            "nobody@localhost",
        ),
        (["export", "other.example", &one_text], "not a host"),
    ] {
        let said = run(&server, &words).await.err().context("it succeeded")?;
        assert!(said.to_string().contains(error), "{said}");
    }
    server.terminate()?;
    run(&server, &["export", "bert@localhost", &one_text]).await?;
    assert_eq!(one.join("localhost").read_dir()?.count(), 1);
    assert_eq!(
        std::fs::read_to_string(one.join("localhost/bert.xml"))?,
        bert
    );
    Ok(())
}

#[tokio::test]
async fn prosody_gets_the_waiting_messages_that_no_archive_has() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let users = ["anna", "bert", "cleo"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    // Bert sends no presence, so his messages wait.
    let mut bert = Client::log_in(Transport::Direct, &server, ("bert", PASSWORD), "desk").await?;
    let never = "<prefs xmlns='urn:xmpp:mam:2' default='never'><always/><never/></prefs>";
    let answer = bert.ask("set", "prefs", never).await?;
    assert_eq!(answer.attr("type"), Some("result"), "{answer}");
    let mut anna = Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "desk").await?;
    let messages = r#"<message type='chat' to='bert@localhost'><body>a"});\ü</body><x xmlns='urn:x'/></message>
        <message type='chat' to='cleo@localhost'><body>archived</body></message>"#;
    anna.send(messages.as_bytes()).await?;
    anna.barrier().await?;
    run(&server, &["user", "disable", "cleo@localhost"]).await?;

    let export = server.directory.join("export");
    let path = export.to_string_lossy();
    run(&server, &["export", "--for", "prosody", &path]).await?;
    // A disabled account keeps its name on Prosody, through keys that are not those of its password.
    let cleo = std::fs::read_to_string(export.join("cleo@localhost.xml"))?;
    let (_, keys) = cleo.split_once("\n<scram-credentials").context("no keys")?;
    let (_, rest) = keys.split_once("<stored-key>").context("no stored key")?;
    let (key, _) = rest.split_once('<').context("no end")?;
    assert_eq!(cleo.matches(key).count(), 1, "{cleo}");

    let store = export.join("internal/localhost/offline");
    assert!(!store.join("cleo.list").exists());
    assert_eq!(mode(&store.join("bert.list"))?, 0o600);
    let list = std::fs::read_to_string(store.join("bert.list"))?;
    assert_eq!(list.lines().count(), 1, "{list}");
    for part in [
        r#"item({ ["key"] = "#,
        r#"["to"] = "bert\064localhost"; "#,
        r#"{ ["name"] = "body"; ["attr"] = { }; "a\034\125\041\059\092\195\188"; }; "#,
        r#"{ ["name"] = "x"; ["attr"] = { ["xmlns"] = "urn\058x"; }; }; "#,
    ] {
        assert!(list.contains(part), "{part} is not in {list}");
    }
    Ok(())
}

#[tokio::test]
async fn prosody_gets_the_requests_of_an_empty_roster() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let users = ["anna", "bert", "cleo"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    for (from, to) in [("anna", "bert"), ("cleo", "anna")] {
        let mut recipient =
            Client::log_in(Transport::Direct, &server, (to, PASSWORD), "phone").await?;
        recipient
            .ask("get", "roster", "<query xmlns='jabber:iq:roster'/>")
            .await?;
        recipient.send(b"<presence/>").await?;
        recipient.barrier().await?;
        let mut sender =
            Client::log_in(Transport::Direct, &server, (from, PASSWORD), "desk").await?;
        let request = format!("<presence type='subscribe' to='{to}@localhost'/>");
        sender.send(request.as_bytes()).await?;
        recipient
            .until(|node| node.attr("type") == Some("subscribe"))
            .await?;
        sender.barrier().await?;
    }

    let export = server.directory.join("export");
    let path = export.to_string_lossy();
    run(&server, &["export", "--for", "prosody", &path]).await?;
    let store = export.join("internal/localhost/roster");
    assert_eq!(
        std::fs::read_to_string(store.join("bert.dat"))?,
        "return {\n[false] = { [\"pending\"] = {\n[\"anna\\064localhost\"] = true;\n}; };\n};\n"
    );
    // Anna has Bert in her roster, which such a file would replace.
    assert!(!store.join("anna.dat").exists());
    Ok(())
}

#[tokio::test]
async fn a_waiting_mention_leaves_the_export_with_its_original() -> Result<()> {
    const ROOM: &str = "lounge@conference.localhost";
    let server = Server::start(Kind::Eider, "")?;
    server
        .add_accounts(&["anna", "bert"].map(str::to_owned), PASSWORD)
        .await?;
    run(
        &server,
        &[
            "room",
            "create",
            ROOM,
            "membersonly=0",
            "--owner",
            "anna@localhost",
        ],
    )
    .await?;
    run(
        &server,
        &["room", "set", ROOM, "--member", "bert@localhost"],
    )
    .await?;
    let mut anna = Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "desk").await?;
    let stanzas = format!(
        "<presence to='{ROOM}/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>\
         <message type='groupchat' id='m' to='{ROOM}'><body>a slip of the pen</body>\
         <reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:bert@localhost'/></message>"
    );
    anna.send(stanzas.as_bytes()).await?;
    anna.until(|node| node.attr("id") == Some("m")).await?;
    let is_exported = async |name: &str| {
        let directory = server.directory.join(name);
        run(&server, &["export", &directory.to_string_lossy()]).await?;
        let bert = std::fs::read_to_string(directory.join("localhost/bert.xml"))?;
        anyhow::Ok(bert.contains("a slip of the pen"))
    };
    let deadline = Instant::now() + TIMEOUT;
    let mut attempt = 0;
    // The mention is stored after the room has answered.
    while !is_exported(&format!("before-{attempt}")).await? {
        assert!(Instant::now() < deadline, "no mention is waiting");
        attempt += 1;
    }
    run(&server, &["room", "clear-history", ROOM]).await?;
    assert!(!is_exported("after").await?);
    Ok(())
}

#[tokio::test]
async fn users_download_their_own_data_without_keys() -> Result<()> {
    let server = filled().await?;
    let page = log_in(&server, "anna", PASSWORD).await?;
    page.expect(200, &["Download my data"]);
    act(&server, "forged", "download").await?.expect(403, &[]);
    let last = format!("<body>anna {}</body>", MESSAGES - 1);
    let file = act(&server, page.ticket()?, "download").await?;
    file.expect(
        200,
        &[
            "attachment; filename*=UTF-8''anna%40localhost.xml",
            "cache-control: no-store",
            &last,
            "</server-data>",
        ],
    );
    file.lacks("#scram").lacks("cleo@");
    let again = act(&server, page.ticket()?, "download").await?;
    again.expect(429, &["Too many downloads"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_imported_group_keeps_its_room_and_still_decides_who_is_in_it() -> Result<()> {
    let eider = async |server, line: &str| crate::commands::run(server, line, "").await;
    let (room, group) = ("team@conference.localhost", "Team@localhost");
    let old = Server::start(Kind::Eider, "")?;
    let users = ["anna", "bert", "cleo", "dora"].map(str::to_owned);
    old.add_accounts(&users, PASSWORD).await?;
    let members = "anna@localhost bert@localhost cleo@localhost";
    eider(&old, &format!("group add {group} {members} --room {room}")).await?;
    eider(&old, &format!("room set {room} --none cleo@localhost")).await?;
    let export = old.directory.join("export").display().to_string();
    eider(&old, &format!("export {export}")).await?;

    let new = Server::start(Kind::Eider, "")?;
    for _ in 0..2 {
        eider(&new, &format!("import {export}")).await?;
    }
    let change = "--add dora@localhost --remove bert@localhost";
    eider(&new, &format!("group set {group} {change}")).await?;
    let shown = new.json_rows(&["room", "show", room])?.remove(0);
    let expected = serde_json::json!(["anna@localhost", "dora@localhost"]);
    assert_eq!(shown["members"], expected);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leaving_a_group_that_existed_before_the_import_ends_the_imported_room() -> Result<()> {
    let eider = async |server, line: &str| crate::commands::run(server, line, "").await;
    let (room, group) = ("team@conference.localhost", "Team@localhost");
    let old = Server::start(Kind::Eider, "")?;
    let users = ["anna", "bert", "cleo"].map(str::to_owned);
    old.add_accounts(&users, PASSWORD).await?;
    let members = "anna@localhost bert@localhost";
    eider(&old, &format!("group add {group} {members} --room {room}")).await?;
    let export = old.directory.join("export").display().to_string();
    eider(&old, &format!("export {export}")).await?;

    let new = Server::start(Kind::Eider, "")?;
    eider(&new, &format!("group add {group}")).await?;
    for _ in 0..2 {
        eider(&new, &format!("import {export}")).await?;
    }
    let change = "--add cleo@localhost --remove bert@localhost";
    eider(&new, &format!("group set {group} {change}")).await?;
    let shown = new.json_rows(&["room", "show", room])?.remove(0);
    assert_eq!(shown["members"], serde_json::json!(["anna@localhost"]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contacts_of_an_imported_group_end_with_it_and_stay_without_it() -> Result<()> {
    let eider = async |server, line: &str| crate::commands::run(server, line, "").await;
    let contacts = |server: &Server| {
        let rows = server.json_rows(&["roster", "list", "anna@localhost"])?;
        let text = |row: &serde_json::Value| format!("{} {}", row["jid"], row["subscription"]);
        anyhow::Ok(Vec::from_iter(rows.iter().map(text)).join(", "))
    };
    let old = Server::start(Kind::Eider, "")?;
    let users = ["anna", "bert", "cleo", "dora"].map(str::to_owned);
    old.add_accounts(&users, PASSWORD).await?;
    eider(&old, "roster set anna@localhost cleo@localhost").await?;
    let own = contacts(&old)?;
    let members = "anna@localhost bert@localhost cleo@localhost";
    eider(&old, &format!("group add Team@localhost {members}")).await?;
    eider(
        &old,
        "group add Club@localhost anna@localhost dora@localhost",
    )
    .await?;
    let merged = contacts(&old)?;
    let export = old.directory.join("export");
    eider(&old, &format!("export {}", export.display())).await?;

    // The server refuses a group with such a long name, after it has stored the accounts.
    let long = format!("name='{}'", "x".repeat(2_000));
    for file in ["localhost.xml", "localhost/anna.xml", "localhost/dora.xml"] {
        let text = std::fs::read_to_string(export.join(file))?;
        std::fs::write(export.join(file), text.replace("name='Club'", &long))?;
    }
    let new = Server::start(Kind::Eider, "")?;
    let outcome = eider(&new, &format!("import {}", export.display())).await;
    assert!(outcome.is_err(), "no group was skipped");
    assert_eq!(contacts(&new)?, merged);

    eider(&new, "group set Team@localhost --remove anna@localhost").await?;
    assert_eq!(
        contacts(&new)?,
        format!(r#"{own}, "dora@localhost" "both""#)
    );
    Ok(())
}

fn database(server: &Server) -> Result<rusqlite::Connection> {
    let file = server.directory.join("data/eider.sqlite");
    Ok(rusqlite::Connection::open(file)?)
}

/// Dora's name is left as after a restore that has lost her account. Emma has chosen her name, and has a source's password time.
async fn add_dora_and_emma(server: &Server) -> Result<()> {
    server
        .add_accounts(&["dora", "emma"].map(str::to_owned), PASSWORD)
        .await?;
    run(server, &["user", "remove", "dora@localhost"]).await?;
    database(server)?.execute_batch(
        "DELETE FROM meta WHERE key LIKE 'name/localhost/held/%';
         INSERT INTO meta (key, value) SELECT 'name/localhost/chosen/' || id, x'01' FROM account WHERE localpart = 'emma';
         UPDATE account SET source_password_at = 7 WHERE localpart = 'emma'",
    )?;
    Ok(())
}

/// Gina's name gets a new account afterwards.
async fn erase_finn_and_gina(server: &Server) -> Result<()> {
    let users = ["finn", "gina"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    run(server, &["user", "erase", "finn@localhost"]).await?;
    run(server, &["user", "erase", "gina@localhost"]).await?;
    server.add_accounts(&users[1..], PASSWORD).await?;
    Ok(())
}

/// Neither a list nor another server's data brings Finn back, but an administrator can.
async fn only_finn_stays_erased(server: &Server) -> Result<()> {
    let list = server.directory.join("people.csv").display().to_string();
    std::fs::write(&list, "User name\nanna\nfinn\n")?;
    let import_list = ["user", "import", "localhost", list.as_str(), "--json"];
    let report = run(server, &import_list).await?;
    assert!(report.contains("finn@localhost was erased"), "{report}");
    let done = import(server, "finn@localhost", 1, &[account()]).await?;
    assert!(done.refused.is_some_and(|reason| reason.contains("erased")));
    let names = run(server, &["user", "list", "--names"]).await?;
    assert!(
        names.contains("gina@") && !names.contains("finn@"),
        "{names}"
    );

    server.add_accounts(&["finn".to_owned()], PASSWORD).await?;
    let report = run(server, &import_list).await?;
    assert!(!report.contains("was erased"), "{report}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_move_keeps_logouts_held_names_and_default_policies() -> Result<()> {
    let eider = async |server, line: &str| crate::commands::run(server, line, "").await;
    let room = "tea@conference.localhost";
    let plain = BASE64_STANDARD.encode(format!("\0anna\0{PASSWORD}"));
    let old = Server::start(Kind::Eider, "")?;
    old.add_accounts(&["anna", "bert"].map(str::to_owned), PASSWORD)
        .await?;
    add_dora_and_emma(&old).await?;
    erase_finn_and_gina(&old).await?;
    let (_phone, outcome) = one_round_trip(&old, "PLAIN", &plain, "").await?;
    assert_eq!(outcome.name, "success");
    let clients = old.json_rows(&["client", "list", "anna@localhost"])?;
    let id = clients[0]["id"].as_str().context("no id")?;
    eider(&old, &format!("client revoke anna@localhost {id}")).await?;
    eider(&old, "user remove bert@localhost").await?;
    policies::set(&old).await?;
    eider(&old, &format!("room create {room} --owner anna@localhost")).await?;
    eider(&old, &format!("room destroy {room}")).await?;
    let export = old.directory.join("export").display().to_string();
    eider(&old, &format!("export {export}")).await?;
    let host = std::fs::read_to_string(format!("{export}/localhost.xml"))?;
    assert_eq!(host.matches("kind='held'").count(), 4, "{host}");

    // A removal gives the new server a salt of its own.
    let new = Server::start(Kind::Eider, "")?;
    new.add_accounts(&["cleo".to_owned()], PASSWORD).await?;
    eider(&new, "user remove cleo@localhost").await?;
    eider(&new, &format!("import {export}")).await?;
    let (_, outcome) = one_round_trip(&new, "PLAIN", &plain, "").await?;
    assert!(outcome.to_string().contains("was logged out"), "{outcome}");
    let mut desk = Client::log_in(Transport::Direct, &new, ("anna", PASSWORD), "desk").await?;
    let join = format!(
        "<presence to='{room}/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    desk.send(join.as_bytes()).await?;
    let answer = desk.until(|node| node.name == "presence").await?;
    assert!(answer.to_string().contains("<gone"), "{answer}");
    policies::check(&new, &export).await?;
    let self_named = "SELECT group_concat(localpart || ' ' || source_password_at) FROM account
                      JOIN meta ON key = 'name/localhost/chosen/' || id";
    let found: String = database(&new)?.query_row(self_named, [], |row| row.get(0))?;
    assert_eq!(found, "emma 7");
    only_finn_stays_erased(&new).await?;
    // Releasing a name fails unless it is held.
    eider(&new, "user release dora@localhost").await?;
    eider(&new, "user release bert@localhost").await?;
    refused(&new, "user release bert@localhost", "not held back").await
}

/// Anna's vCard is public. Bert has restricted his photo, Cleo's is a copy of an avatar for her contacts, and Dora has been
/// assigned a name and an email address since she wrote hers.
#[tokio::test]
async fn only_eider_and_its_owner_get_the_private_parts_of_a_vcard() -> Result<()> {
    const GET: &str = "<vCard xmlns='vcard-temp'/>";
    let eider = async |server, line: &str| crate::commands::run(server, line, "").await;
    let image = BASE64_STANDARD.encode(b"\x89PNG\r\n\x1a\nportrait");
    let card = |mark: &str| {
        format!(
            "<vCard xmlns='vcard-temp'><FN>Old Name</FN><EMAIL><USERID>old@example.net</USERID></EMAIL><NOTE>Hello</NOTE>\
             <PHOTO><TYPE>image/png</TYPE><BINVAL>{image}</BINVAL>{mark}</PHOTO></vCard>"
        )
    };
    let for_contacts = "<pubsub xmlns='http://jabber.org/protocol/pubsub#owner'><configure node='urn:xmpp:avatar:data'>\
        <x xmlns='jabber:x:data' type='submit'><field var='pubsub#access_model'><value>presence</value></field></x>\
        </configure></pubsub>";
    let restricted = card("<restricted xmlns='urn:eider:photo:0'/>");
    let old = Server::start(Kind::Eider, "")?;
    let names = ["anna", "bert", "cleo", "dora"].map(str::to_owned);
    old.add_accounts(&names, PASSWORD).await?;
    for (name, change) in [
        ("anna", card("").as_str()),
        ("bert", restricted.as_str()),
        ("cleo", card("").as_str()),
        ("cleo", for_contacts),
        ("dora", card("").as_str()),
    ] {
        let mut client = Client::log_in(Transport::Direct, &old, (name, PASSWORD), "desk").await?;
        let answer = client.ask("set", "change", change).await?;
        assert_eq!(answer.attr("type"), Some("result"), "{answer}");
    }
    let assign = "user profile dora@localhost --name Dora --email dora@example.net";
    eider(&old, assign).await?;

    let [all, prosody] = ["all", "prosody"].map(|name| old.directory.join(name));
    eider(&old, &format!("export {}", all.display())).await?;
    eider(&old, &format!("export --for prosody {}", prosody.display())).await?;
    let parts = ["Hello", "Old Name", "old@example.net", image.as_str()];
    for (name, expected) in [
        ("anna", [true, true, true, true]),
        ("bert", [true, true, true, false]),
        ("cleo", [true, true, true, false]),
        ("dora", [true, false, false, true]),
    ] {
        for file in [
            all.join(format!("localhost/{name}.xml")),
            prosody.join(format!("{name}@localhost.xml")),
        ] {
            let text = std::fs::read_to_string(&file)?;
            let standard = text.lines().find(|line| line.starts_with("<vCard"));
            let standard = standard.context("no vCard")?;
            let found = parts.map(|part| standard.contains(part));
            assert_eq!(found, expected, "{}: {standard}", file.display());
        }
    }

    // Another Eider has the photo, and still knows that it is for the accounts of the host.
    let new = Server::start(Kind::Eider, "")?;
    eider(&new, &format!("import {}", all.display())).await?;
    let mut cleo = Client::log_in(Transport::Direct, &new, ("cleo", PASSWORD), "desk").await?;
    let own = cleo.ask("get", "own", GET).await?;
    assert!(own.to_string().contains(&image), "{own}");
    let request = format!("<iq type='get' id='bert' to='bert@localhost'>{GET}</iq>");
    cleo.send(request.as_bytes()).await?;
    let berts = cleo.until(|node| node.attr("id") == Some("bert")).await?;
    assert!(berts.to_string().contains(&image), "{berts}");

    let page = log_in(&old, "bert", PASSWORD).await?;
    let download = act(&old, page.ticket()?, "download").await?;
    download.expect(200, &[&format!("<BINVAL>{image}")]);
    Ok(())
}
