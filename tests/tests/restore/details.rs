//! A restore shows no withdrawn photo, location, profile field, room subject or reported text again.

use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::Client;

use super::removals::{TEAM, log_in, on_postgresql, run_all};
use super::{PASSWORD, back_up, file, restore};
use crate::commands::run;

const ANNA: &str = "anna@localhost";
const DATA: &str = "urn:xmpp:avatar:data";
const METADATA: &str = "urn:xmpp:avatar:metadata";
const LOCATION: &str = "http://jabber.org/protocol/geoloc";
const NICK: &str = "http://jabber.org/protocol/nick";
const VCARD4: &str = "urn:xmpp:vcard4";
/// A node for one item, and one for many.
const STATUS: &str = "urn:example:status";
const BLOG: &str = "urn:example:blog";
const NOTE: &str = "<note><text>Gardener</text></note>";

/// The values that are deleted after the backup.
const DELETED: [&str; 13] = [
    "cG9ydHJhaXQ=",
    "image/png",
    "Lindenweg",
    "小安",
    "tel:555-0199",
    "on sick leave",
    "555 0100",
    "Bert Former",
    "cdn.example",
    "door code 4711",
    "about the merger",
    "bG9nbw==",
    "an insult",
];
const KEPT: [&str; 4] = ["Gardener", "first post", "bert@mail.example", "Planning"];

async fn set(client: &mut Client, to: &str, payload: &str) -> Result<()> {
    let request = format!("<iq type='set' id='s' to='{to}'>{payload}</iq>");
    client.send(request.as_bytes()).await?;
    let answer = client.until(|node| node.attr("id") == Some("s")).await?;
    ensure!(answer.attr("type") == Some("result"), "{answer}");
    Ok(())
}

async fn get(client: &mut Client, to: &str, payload: &str) -> Result<String> {
    let request = format!("<iq type='get' id='g' to='{to}'>{payload}</iq>");
    client.send(request.as_bytes()).await?;
    let answer = client.until(|node| node.attr("id") == Some("g")).await?;
    Ok(answer.to_string())
}

fn pubsub(action: &str) -> String {
    format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{action}</pubsub>")
}

/// Publishes an element with this name and content, in the namespace of its node.
async fn publish(
    anna: &mut Client,
    (node, id, name, content): (&str, &str, &str, &str),
) -> Result<()> {
    let ns = match node {
        VCARD4 => "urn:ietf:params:xml:ns:vcard-4.0",
        _ => node,
    };
    let items_max = if node == BLOG { 10 } else { 1 };
    let action = format!(
        "<publish node='{node}'><item id='{id}'><{name} xmlns='{ns}'>{content}</{name}></item></publish>\
         <publish-options><x xmlns='jabber:x:data' type='submit'>\
         <field var='FORM_TYPE'><value>http://jabber.org/protocol/pubsub#publish-options</value></field>\
         <field var='pubsub#max_items'><value>{items_max}</value></field></x></publish-options>"
    );
    set(anna, ANNA, &pubsub(&action)).await
}

/// Joins the room, and returns its subject.
async fn join(client: &mut Client, nick: &str) -> Result<String> {
    let join = format!(
        "<presence to='{TEAM}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    client.send(join.as_bytes()).await?;
    let subject = client.until(|node| node.children().any(|child| child.name == "subject"));
    Ok(subject.await?.to_string())
}

async fn decorate_room(anna: &mut Client, subject: &str, photo: &str) -> Result<()> {
    let message = format!(
        "<message type='groupchat' to='{TEAM}' id='t'><subject>{subject}</subject></message>"
    );
    anna.send(message.as_bytes()).await?;
    anna.until(|node| node.attr("id") == Some("t")).await?;
    let card = format!("<vCard xmlns='vcard-temp'>{photo}</vCard>");
    set(anna, TEAM, &card).await
}

async fn command(server: &Server, arguments: &[&str]) -> Result<String> {
    let arguments = Vec::from_iter(arguments.iter().map(|one| (*one).to_owned()));
    server.command(&arguments, "").await
}

/// Carl reports a message from Anna. Returns the report's id.
async fn report(server: &Server, anna: &mut Client) -> Result<String> {
    let mut carl = log_in(server, "carl").await?;
    let message = format!(
        "<message type='chat' to='{}' id='m'><body>an insult</body></message>",
        carl.jid
    );
    anna.send(message.as_bytes()).await?;
    let received = carl.until(|node| node.attr("id") == Some("m")).await?;
    let id = received.child("stanza-id", "urn:xmpp:sid:0");
    let id = id.context("no stanza-id")?;
    let block = format!(
        "<block xmlns='urn:xmpp:blocking'><item jid='{ANNA}'>\
         <report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:abuse'>{id}</report></item></block>"
    );
    set(&mut carl, "carl@localhost", &block).await?;
    set(
        &mut carl,
        "carl@localhost",
        "<unblock xmlns='urn:xmpp:blocking'/>",
    )
    .await?;

    let retraction = "<message type='chat' to='carl@localhost'><retract xmlns='urn:xmpp:message-retract:1' id='m'/></message>";
    anna.send(retraction.as_bytes()).await?;
    anna.barrier().await?;
    let listed = server.json_rows(&["report", "list"])?;
    Ok(listed[0]["id"].as_str().context("no report")?.to_owned())
}

async fn fill(server: &Server, anna: &mut Client) -> Result<()> {
    let card = format!("{NOTE}<tel><uri>tel:555-0199</uri></tel>");
    for item in [
        (DATA, "a", "data", "cG9ydHJhaXQ="),
        (
            METADATA,
            "a",
            "metadata",
            "<info id='a' bytes='8' type='image/png'/>",
        ),
        (LOCATION, "current", "geoloc", "<street>Lindenweg</street>"),
        (NICK, "current", "nick", "小安"),
        (VCARD4, "current", "vcard", card.as_str()),
        (STATUS, "a", "status", "on sick leave"),
        (BLOG, "a", "post", "first post"),
    ] {
        publish(anna, item).await?;
    }
    let profile = [
        "user",
        "profile",
        "bert@localhost",
        "--name=Bert Former",
        "--phone=555 0100",
        "--email=bert@mail.example",
        "--picture-url=https://cdn.example/bert",
    ];
    command(server, &profile).await?;
    command(server, &["room", "set", TEAM, "roomdesc=about the merger"]).await?;
    let photo = "<PHOTO><TYPE>image/gif</TYPE><BINVAL>bG9nbw==</BINVAL></PHOTO>";
    decorate_room(anna, "door code 4711", photo).await
}

async fn take_away(server: &Server, anna: &mut Client, report: &str) -> Result<()> {
    for item in [
        (METADATA, "b", "metadata", ""),
        (LOCATION, "current", "geoloc", ""),
        (NICK, "current", "nick", ""),
        (VCARD4, "current", "vcard", NOTE),
        (STATUS, "b", "status", "back soon"),
        // In other nodes, an empty item withdraws nothing.
        (BLOG, "b", "post", ""),
    ] {
        publish(anna, item).await?;
    }
    let retract = format!("<retract node='{STATUS}'><item id='b'/></retract>");
    set(anna, ANNA, &pubsub(&retract)).await?;
    decorate_room(anna, "", "").await?;
    let commands = [
        "user profile bert@localhost --name= --phone= --picture-url=",
        &format!("room set {TEAM} roomdesc="),
        &format!("report close -- {report}"),
    ];
    run_all(server, &commands).await
}

/// Those of [`DELETED`] and [`KEPT`] that users and administrators can read.
async fn shown(server: &Server, report: &str) -> Result<Vec<&'static str>> {
    let mut anna = log_in(server, "anna").await?;
    let mut all = join(&mut anna, "anna").await?;
    for node in [DATA, METADATA, LOCATION, NICK, VCARD4, STATUS, BLOG] {
        let items = pubsub(&format!("<items node='{node}'/>"));
        all += &get(&mut anna, ANNA, &items).await?;
    }
    for owner in [ANNA, "bert@localhost", TEAM] {
        all += &get(&mut anna, owner, "<vCard xmlns='vcard-temp'/>").await?;
    }
    let info = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
    all += &get(&mut anna, TEAM, info).await?;
    all += &run(server, "user profile bert@localhost", "").await?;
    all += &run(server, &format!("report show -- {report}"), "").await?;
    let texts = DELETED.into_iter().chain(KEPT);
    Ok(texts.filter(|text| all.contains(text)).collect())
}

/// Returns a backup that has all values, and the report's id. The server is stopped.
async fn delete_after_backup(server: &Server) -> Result<(PathBuf, String)> {
    let users = ["anna", "bert", "carl"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    let create = format!("room create {TEAM} --owner {ANNA} roomname=Planning");
    run(server, &create, "").await?;
    let mut anna = log_in(server, "anna").await?;
    join(&mut anna, "anna").await?;
    fill(server, &mut anna).await?;
    let report = report(server, &mut anna).await?;
    let backup = back_up(server, "backup").await?;
    take_away(server, &mut anna, &report).await?;
    drop(anna);
    server.terminate()?;
    Ok((backup, report))
}

async fn details_stay_deleted(server: &Server, empty: impl Fn() -> Result<()>) -> Result<()> {
    let (backup, report) = delete_after_backup(server).await?;
    empty()?;
    let said = restore(server, &backup, &["--replace"])?;
    server.run()?;
    assert_eq!(shown(server, &report).await?, KEPT);
    ensure!(server.json_rows(&["report", "list"])?.is_empty());
    ensure!(
        server
            .json_rows(&["user", "list", "--words", "former"])?
            .is_empty()
    );
    ensure!(said.contains("the phone of bert@localhost"), "{said}");
    let recorded = std::fs::read_to_string(file(server))?;
    ensure!(!DELETED.iter().any(|text| recorded.contains(text)));

    // A later start keeps a value that was entered again.
    command(
        server,
        &["user", "profile", "bert@localhost", "--phone=555 0100"],
    )
    .await?;
    server.terminate()?;
    server.run()?;
    ensure!(
        run(server, "user profile bert@localhost", "")
            .await?
            .contains("555 0100")
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn details_stay_deleted_on_sqlite() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    details_stay_deleted(&server, || Ok(())).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn details_stay_deleted_on_postgresql() -> Result<()> {
    on_postgresql(async |server, empty| details_stay_deleted(server, empty).await).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn undoing_an_accident_lists_what_is_back() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let (backup, report) = delete_after_backup(&server).await?;
    let commands = [
        "user disable carl@localhost",
        "user clear-history carl@localhost",
    ];
    run_all(&server, &commands).await?;
    let said = restore(
        &server,
        &backup,
        &["--replace", "--undo-since", "2020-01-01T00:00:00Z"],
    )?;
    server.run()?;
    assert_eq!(
        shown(&server, &report).await?,
        [&DELETED[..], &KEPT[..]].concat()
    );
    for undone in [
        "the disabling or removal of carl@localhost",
        "the clearing of the archive of carl@localhost",
        "the removal of the phone from the profile of bert@localhost",
        "the removal of tel from the vCard of anna@localhost",
        &format!("deletions in the pubsub node \"{LOCATION}\" of {ANNA}"),
        &format!("the removal of the subject of {TEAM}"),
        &format!("the closing of the report {report}"),
    ] {
        ensure!(
            said.contains(&format!("undone: {undone}")),
            "{undone}: {said}"
        );
    }
    Ok(())
}
