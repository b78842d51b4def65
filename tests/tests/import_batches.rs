//! Tests how the server stores the batches of `eider import`: old message ids, repeated batches, later passes, and old upload
//! URLs. The tests send batches directly to the control socket.
//!
//! A *batch* has records of one account or room. A later pass follows the changes on the old server, but leaves alone what has
//! been changed on Eider meanwhile. Each batch here is marked as its owner's last one in the pass. The server therefore removes
//! the imported values, such as contacts and offline messages, that this pass has not contained, and counts them in `removed`.
//! Archived messages are not removed in this way.
//!
//! The outcome names records by their index in the batch. `stored` has those that were stored now, `skipped` those that were
//! refused, and `notes` those that were stored with a change. The others were already there.

use anyhow::{Context, Result, bail, ensure};
use eider_admin::operations::import::{ImportBatch, ImportFile, ImportOutcome};
use eider_admin::operations::{Operation, Request};
use eider_admin::protocol::Reply;
use eider_admin::socket::ControlClient;
use eider_import::Record;
use eider_import::record::{
    Account, Affiliation, Contact, Item, Message, Node, Room, Subject, Upload,
};
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;
use eider_tests::scripts::xml;

use crate::commands::run;
use crate::uploads::bench::{BOTH, Bench};

const ANNA: &str = "anna@localhost";
const ROOM: &str = "r@conference.localhost";
const MAM: &str = "urn:xmpp:mam:2";
/// 2020-09-13T12:26:40Z.
const BASE_TIME: i64 = 1_600_000_000_000_000;

async fn run_operation(server: &Server, operation: impl Operation) -> Result<ImportOutcome> {
    let socket = eider_config::control_socket(&server.directory.join("data"));
    let client = ControlClient::start(&socket, &Request::new(operation)).await?;
    match client.context("no server")?.next().await? {
        Some(Reply::Done { result }) => Ok(serde_json::from_value(result)?),
        other => bail!("{other:?}"),
    }
}

pub async fn import(
    server: &Server,
    owner: &str,
    pass: i64,
    records: &[Record],
) -> Result<ImportOutcome> {
    let batch = ImportBatch {
        owner: owner.to_owned(),
        is_room: owner == ROOM,
        pass,
        records: records.to_vec(),
        last: true,
        keep: Vec::new(),
        recreate: false,
    };
    run_operation(server, batch).await
}

pub fn account() -> Record {
    Record::Account(Account::default())
}

fn contact(jid: &str, name: &str) -> Record {
    Record::Contact(Contact {
        jid: jid.to_owned(),
        name: Some(name.to_owned()),
        ..Contact::default()
    })
}

/// A message with this id on the old server, sent `seconds` after `BASE_TIME`. Its body is `text of ID`.
fn message(id: &str, from: &str, seconds: i64) -> Message {
    Message {
        id: Some(id.to_owned()),
        at: BASE_TIME + seconds * 1_000_000,
        peer: None,
        xml: format!(
            "<message xmlns='jabber:client' type='chat' from='{from}'><body>text of {id}</body></message>"
        ),
        ..Message::default()
    }
}

fn archived(id: &str, seconds: i64) -> Record {
    Record::Archived(message(id, "bert@far.example/desk", seconds))
}

fn offline(id: &str, seconds: i64) -> Record {
    Record::Offline(message(id, "bert@far.example/desk", seconds))
}

/// Logs in as Anna, after giving her a password, which her imported account lacks.
async fn log_in(server: &Server) -> Result<Client> {
    run(
        server,
        &format!("user passwd {ANNA}"),
        &format!("{PASSWORD}\n"),
    )
    .await?;
    Client::log_in(Transport::Direct, server, ("anna", PASSWORD), "desk").await
}

/// Sends stanzas, and returns everything up to the first stanza that contains `end`.
async fn exchange(client: &mut Client, stanzas: &str, end: &str) -> Result<Vec<xml::Node>> {
    client.send(stanzas.as_bytes()).await?;
    let mut all = Vec::new();
    loop {
        let node = client.until(|_| true).await?;
        let is_last = node.to_string().contains(end);
        all.push(node);
        if is_last {
            return Ok(all);
        }
    }
}

fn text(nodes: &[xml::Node]) -> String {
    nodes.iter().map(ToString::to_string).collect()
}

/// The ids of an archive's results after the id `after`, and the whole answer.
pub async fn history(
    client: &mut Client,
    archive: &str,
    after: &str,
) -> Result<(Vec<String>, String)> {
    let query = format!(
        "<iq type='set' id='the-query' to='{archive}'><query xmlns='{MAM}'>\
         <set xmlns='http://jabber.org/protocol/rsm'><after>{after}</after></set></query></iq>"
    );
    let all = exchange(client, &query, "the-query").await?;
    let ids = all
        .iter()
        .filter_map(|node| node.child("result", MAM)?.attr("id"));
    Ok((ids.map(str::to_owned).collect(), text(&all)))
}

/// Imports Anna's account twice, with changes on both servers in between. Returns the records of the second pass.
async fn two_passes(server: &Server) -> Result<Vec<Record>> {
    let config = [("pubsub#access_model".to_owned(), vec!["friends".to_owned()])].into();
    let first = [
        account(),
        contact("gone@far.example", "Gone"),
        contact("renamed@far.example", "Old"),
        contact("edited@far.example", "Old"),
        contact("not an address@", "Odd"),
        Record::Node(Node {
            node: "n".to_owned(),
            config,
            ..Node::default()
        }),
        Record::Item(Item {
            node: "n".to_owned(),
            id: "i".to_owned(),
            xml: "<kept xmlns='urn:x'/>".to_owned(),
            ..Item::default()
        }),
        archived("one", 1),
        archived("two", 2),
        offline("two", 2),
    ];
    let done = import(server, ANNA, 1, &first).await?;
    // Record 4 is skipped for its invalid address. The node gets a note: its access model is unknown, and becomes `whitelist`.
    ensure!(done.stored == [0, 1, 2, 3, 5, 6, 7, 8, 9], "{done:?}");
    ensure!(done.skipped.len() == 1 && done.notes.len() == 1, "{done:?}");
    let again = import(server, ANNA, 1, &first).await?;
    ensure!(again.stored.is_empty() && again.removed == 0, "{again:?}");

    run(
        server,
        &format!("roster set {ANNA} edited@far.example --name Mine"),
        "",
    )
    .await?;
    let mut second = vec![
        account(),
        contact("renamed@far.example", "New"),
        contact("edited@far.example", "New"),
    ];
    // The node, its item and both archived messages are unchanged, and get the indexes 3 to 6.
    second.extend_from_slice(&first[5..9]);
    second.extend([archived("three", 3), offline("three", 3)]);
    let done = import(server, ANNA, 2, &second).await?;
    // The renamed contact and both copies of `three` are stored. The contact `gone` and the offline copy of `two` are removed.
    // Record 2 is skipped, because that contact has been edited on Eider.
    ensure!(done.stored == [1, 7, 8] && done.removed == 2, "{done:?}");
    ensure!(
        done.skipped.len() == 1 && done.skipped[0].index == 2,
        "{done:?}"
    );
    Ok(second)
}

async fn an_account_follows_the_old_server(server: &Server) -> Result<()> {
    let mut second = two_passes(server).await?;
    let mut anna = log_in(server).await?;
    let asked = "<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>\
                 <iq type='get' id='c'><pubsub xmlns='http://jabber.org/protocol/pubsub#owner'><configure node='n'/></pubsub></iq>\
                 <iq type='get' id='i'><pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='n'/></pubsub></iq><presence/>";
    // The answers have both contacts' names, the node's item and its access model. The presence starts the delivery of offline
    // messages: only `three` is left, with its old id and time.
    let got = text(&exchange(&mut anna, asked, "text of three").await?);
    for wanted in [
        "New",
        "Mine",
        "<kept",
        "<value>whitelist</value><option",
        "'three'",
        "2020-09-13T12:26:43",
    ] {
        ensure!(got.contains(wanted), "{wanted}: {got}");
    }
    ensure!(
        !got.contains("Gone") && !got.contains("text of two"),
        "{got}"
    );
    // The old ids work in archive queries: as the start of a page, in its results, and as the archive's first and last id.
    let (ids, all) = history(&mut anna, ANNA, "one").await?;
    ensure!(
        ids == ["two", "three"] && all.contains("<last>three<"),
        "{all}"
    );
    let metadata = format!("<iq type='get' id='the-ends'><metadata xmlns='{MAM}'/></iq>");
    let ends = text(&exchange(&mut anna, &metadata, "the-ends").await?);
    ensure!(ends.contains("'one'") && ends.contains("'three'"), "{ends}");

    // A live message cannot pose as an imported one.
    let forged = format!(
        "<message type='chat' to='{ANNA}'><body>live</body><stanza-id xmlns='urn:xmpp:sid:0' id='one' by='Anna@localhost'/></message>"
    );
    exchange(&mut anna, &forged, ">live<").await?;
    let live = history(&mut anna, ANNA, "three").await?.0;
    ensure!(live.len() == 1 && live[0] != "one", "{live:?}");

    // A pass after Anna has begun to use Eider. The new records get the indexes 9 to 11. `four` is older than the live message
    // and is inserted before it, whereas `five` is newer and is appended. The offline copy of `four` is delivered at once.
    second.extend([
        archived("four", 4),
        archived("five", 1 << 32),
        offline("four", 4),
    ]);
    // An export from this server would contain the live message too. It is recognised by its id, and not stored again.
    second.push(archived(&live[0], 5));
    ensure!(import(server, ANNA, 3, &second).await?.stored == [9, 10, 11]);
    let got = text(&exchange(&mut anna, "", "text of four").await?);
    ensure!(
        got.contains("'four'") && got.contains("2020-09-13T12:26:44"),
        "{got}"
    );
    let ids = history(&mut anna, ANNA, "three").await?.0;
    ensure!(ids == ["four", live[0].as_str(), "five"], "{ids:?}");
    Ok(())
}

/// A message in the room's archive, which names its real sender and has the element `extra`.
fn room_message(id: &str, sender: &str, seconds: i64, extra: &str) -> Record {
    let mut original = message(id, &format!("{ROOM}/nick"), seconds);
    let end = format!(
        "<x xmlns='http://jabber.org/protocol/muc#user'><item jid='{sender}'/></x>{extra}</message>"
    );
    original.xml = original.xml.replace("'chat'", "'groupchat'");
    original.xml = original.xml.replace("</message>", &end);
    original.peer = Some(sender.to_owned());
    Record::Archived(original)
}

async fn a_room_keeps_its_ids(server: &Server) -> Result<()> {
    let subject = Some(Subject {
        text: "Old topic".to_owned(),
        ..Subject::default()
    });
    let id = |id: &str| format!("<occupant-id xmlns='urn:xmpp:occupant-id:0' id='{id}'/>");
    let mut records = vec![
        Record::Room(Room {
            subject,
            ..Room::default()
        }),
        room_message("mine", ANNA, 1, &id("a")),
        room_message("spam", "eve@far.example", 2, &id("e")),
        Record::Archived(message("private", &format!("{ROOM}/nick"), 3)),
    ];
    let done = import(server, ROOM, 1, &records).await?;
    // Record 3 is a private message, which is skipped because all occupants could read it in the room's archive.
    ensure!(done.stored == [0, 1, 2], "{done:?}");
    let mut anna = log_in(server).await?;
    let join = format!(
        "<presence to='{ROOM}/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    let got = text(&exchange(&mut anna, &join, "Old topic").await?);
    // The history on joining has both messages, each with only its old id, and does not reveal the real address of a sender.
    ensure!(
        got.contains("'mine'") && got.contains("'spam'") && !got.contains("eve@"),
        "{got}"
    );
    ensure!(got.matches("<stanza-id").count() == 2, "{got}");
    let retract = format!(
        "<message type='groupchat' to='{ROOM}' id='taken-back'><retract xmlns='urn:xmpp:message-retract:1' id='mine'/></message>"
    );
    exchange(&mut anna, &retract, "taken-back").await?;

    // The room is in use during this pass, which makes Anna its owner. She joins again, and can then moderate by an old id.
    let owner = Affiliation {
        jid: ANNA.to_owned(),
        affiliation: "owner".to_owned(),
        ..Affiliation::default()
    };
    records.insert(1, Record::Affiliation(owner));
    ensure!(import(server, ROOM, 2, &records).await?.stored == [1]);
    let leave = format!("<presence to='{ROOM}/anna' type='unavailable'/>{join}");
    exchange(&mut anna, &leave, "Old topic").await?;
    let moderate = format!(
        "<iq type='set' to='{ROOM}' id='the-order'><moderate xmlns='urn:xmpp:message-moderate:1' id='spam'>\
         <retract xmlns='urn:xmpp:message-retract:1'/></moderate></iq>"
    );
    exchange(&mut anna, &moderate, "the-order").await?;
    let (ids, all) = history(&mut anna, ROOM, "").await?;
    // Both messages are now tombstones with their old ids, followed by the retraction and the moderation.
    ensure!(
        ids.len() == 4 && ids[..2] == ["mine", "spam"] && !all.contains("text of"),
        "{all}"
    );
    Ok(())
}

/// Imported retractions apply to messages that were imported before. These batches belong to pass 2 again, so that the room's
/// settings and its owner from that pass are not removed.
async fn retractions_follow_the_old_server(server: &Server) -> Result<()> {
    let (eve, finn) = ("eve@far.example", "finn@far.example");
    let first = [("kept", 10), ("own", 11), ("rude", 12)];
    let first = first.map(|(id, seconds)| room_message(id, eve, seconds, ""));
    ensure!(import(server, ROOM, 2, &first).await?.stored.len() == 3);
    let retract = |id: &str| format!("<retract xmlns='urn:xmpp:message-retract:1' id='{id}'/>");
    let older = "<apply-to xmlns='urn:xmpp:fasten:0' id='rude'><moderated xmlns='urn:xmpp:message-moderate:0'>\
                 <retract xmlns='urn:xmpp:message-retract:0'/></moderated></apply-to>";
    // Finn may not retract Eve's message. Eve retracts her own, twice. Anna, the room's owner, moderates a message in the format
    // of an older version of XEP-0425.
    let second = [
        room_message("r1", finn, 13, &retract("kept")),
        room_message("r2", eve, 14, &retract("own")),
        room_message("r3", eve, 15, &retract("own")),
        room_message("r4", ANNA, 16, older),
    ];
    ensure!(import(server, ROOM, 2, &second).await?.stored.len() == 4);
    let mut anna = log_in(server).await?;
    let join = format!(
        "<presence to='{ROOM}/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    let joined = text(&exchange(&mut anna, &join, "Old topic").await?);
    for all in [joined, history(&mut anna, ROOM, "spam").await?.1] {
        let is_readable = |id: &str| all.contains(&format!("text of {id}"));
        ensure!(
            is_readable("kept") && !is_readable("own") && !is_readable("rude"),
            "{all}"
        );
    }
    Ok(())
}

async fn what_is_removed_stays_removed(server: &Server) -> Result<()> {
    run(server, &format!("user remove {ANNA}"), "").await?;
    let done = import(server, ANNA, 4, &[account()]).await?;
    ensure!(
        done.refused
            .is_some_and(|reason| reason.contains("--recreate"))
    );
    // The imported room is replaced by one of the same name that Eve owns. An import must not write into that.
    server.add_accounts(&["eve".to_owned()], PASSWORD).await?;
    run(server, &format!("room destroy {ROOM}"), "").await?;
    run(
        server,
        &format!("room create {ROOM} --owner eve@localhost"),
        "",
    )
    .await?;
    let done = import(server, ROOM, 4, &[Record::Room(Room::default())]).await?;
    ensure!(
        done.refused
            .is_some_and(|reason| reason.contains("somebody else"))
    );
    Ok(())
}

async fn what_is_erased_stays_erased(server: &Server) -> Result<()> {
    const DORA: &str = "dora@localhost";
    run(server, &format!("user erase {DORA} --room-messages"), "").await?;
    let done = import(server, DORA, 5, &[account()]).await?;
    ensure!(done.refused.is_some_and(|reason| reason.contains("erased")));
    let records = [
        room_message("hers", DORA, 20, ""),
        room_message("other", ANNA, 21, ""),
    ];
    let done = import(server, ROOM, 5, &records).await?;
    ensure!(done.stored == [1] && done.skipped.len() == 1, "{done:?}");
    Ok(())
}

/// Runs all steps on one server. Each builds on the state that the earlier ones have left.
async fn passes(server: &Server) -> Result<()> {
    an_account_follows_the_old_server(server).await?;
    a_room_keeps_its_ids(server).await?;
    retractions_follow_the_old_server(server).await?;
    what_is_erased_stays_erased(server).await?;
    what_is_removed_stays_removed(server).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn passes_on_one_server() -> Result<()> {
    passes(&Server::start(Kind::Eider, "")?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn passes_through_another_member() -> Result<()> {
    let cluster = tokio::task::block_in_place(|| Cluster::start(2, ""))?;
    tokio::task::block_in_place(|| cluster.await_balanced())?;
    let home = cluster.homes_of(&[ANNA.to_owned()]).await?.remove(0);
    // Use the member that is not Anna's home, so that her batches must be forwarded.
    let is_home = cluster.status(0).await?["member"] == home;
    passes(&cluster.members[usize::from(is_home)]).await
}

#[tokio::test]
async fn an_upload_is_served_at_its_old_url() -> Result<()> {
    for place in BOTH {
        let (bench, browser, _) = Bench::start(place, "").await?;
        let (server, file) = (&bench.server, bench.server.directory.join("slot.bin"));
        std::fs::write(&file, "an old picture")?;
        let upload = Upload {
            url_path: "/file_share/Ab3-x/très cool.jpg".to_owned(),
            name: "très cool.jpg".to_owned(),
            at: BASE_TIME,
            file,
            ..Upload::default()
        };
        let request = ImportFile {
            owner: ANNA.to_owned(),
            upload,
        };
        ensure!(run_operation(server, request.clone()).await?.stored == [0]);
        ensure!(run_operation(server, request).await? == ImportOutcome::default());
        let url = |slot| {
            format!(
                "https://localhost:{}/upload/{slot}/tr%c3%a8s%20cool.jpg",
                server.web_port
            )
        };
        let got = browser.get(&url("Ab3-x"), "").await?;
        ensure!(
            got.status == 200 && got.body == b"an old picture",
            "{place:?}: {}",
            got.head
        );
        ensure!(browser.get(&url("Ab3-y"), "").await?.status == 404);
    }
    Ok(())
}

#[tokio::test]
async fn a_channel_adds_everybody_only_after_its_last_batch_on_one_server() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    for name in ["anna", "bert", "carl"] {
        import(&server, &format!("{name}@localhost"), 1, &[account()]).await?;
    }
    let affiliation = |jid: &str, affiliation: &str| {
        Record::Affiliation(Affiliation {
            jid: jid.to_owned(),
            affiliation: affiliation.to_owned(),
            ..Affiliation::default()
        })
    };
    let everybody = ("x-muc#roomconfig_everybody".to_owned(), vec!["1".into()]);
    let room = Record::Room(Room {
        config: [everybody].into(),
        ..Room::default()
    });
    let first = ImportBatch {
        owner: ROOM.to_owned(),
        is_room: true,
        pass: 1,
        records: vec![room, affiliation(ANNA, "owner")],
        last: false,
        keep: Vec::new(),
        recreate: false,
    };
    run_operation(&server, first).await?;
    let members = || anyhow::Ok(server.json_rows(&["room", "show", ROOM])?[0]["members"].clone());

    // A change of a group waits for the keeper's next round.
    run(&server, "group add First@localhost", "").await?;
    assert_eq!(members()?, serde_json::json!([]));
    import(
        &server,
        ROOM,
        1,
        &[affiliation("bert@localhost", "outcast")],
    )
    .await?;
    run(&server, "group add Second@localhost", "").await?;
    let wanted = serde_json::json!(["carl@localhost"]);
    crate::waiting::until("the members", async || Ok(members()? == wanted)).await
}
