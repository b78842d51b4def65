//! The steps of `removals.rs` for deleted pubsub nodes and items, bookmarks and OMEMO devices.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eider_tests::harness::Server;
use eider_tests::scripts::client::{Client, TIMEOUT};

use super::contacts::pubsub;
use super::file;
use super::removals::{log_in, run_all};

/// Bert's nodes, each with the ids of its items after the restore, or `None` if it is gone.
const NODES: [(&str, Option<&[&str]>); 4] = [
    ("blog", Some(&["alpha"])),
    ("diary", Some(&[])),
    ("draft", None),
    ("spam", None),
];
const BOOKMARKS: &str = "urn:xmpp:bookmarks:1";
const LEGACY_BOOKMARKS: &str = "storage:bookmarks";
/// The rooms of Bert's bookmarks, each with whether he joins it after the restore.
const ROOMS: [(&str, bool); 4] = [
    ("kept@rooms.test", true),
    ("rejoined@rooms.test", true),
    ("retracted@rooms.test", false),
    ("stopped@rooms.test", false),
];
/// The room of Dora's only bookmark, which she adds again after deleting the node.
const AGAIN: &str = "again@rooms.test";
const OMEMO: &str = "eu.siacs.conversations.axolotl";

fn form(var: &str, value: &str) -> String {
    format!(
        "<x xmlns='jabber:x:data' type='submit'><field var='pubsub#{var}'><value>{value}</value></field></x>"
    )
}

async fn pep(bert: &mut Client, kind: &str, action: &str) -> Result<String> {
    let payload = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{action}</pubsub>");
    let answer = bert.ask(kind, "pep", &payload).await?;
    ensure!(answer.attr("type") == Some("result"), "{answer}");
    Ok(answer.to_string())
}

async fn publish(bert: &mut Client, node: &str, id: &str, payload: &str) -> Result<()> {
    let publish = format!(
        "<publish node='{node}'><item id='{id}'>{payload}</item></publish>\
         <publish-options><x xmlns='jabber:x:data' type='submit'>\
         <field var='FORM_TYPE'><value>http://jabber.org/protocol/pubsub#publish-options</value></field>\
         <field var='pubsub#max_items'><value>max</value></field></x></publish-options>"
    );
    pep(bert, "set", &publish).await.map(drop)
}

async fn bookmark(bert: &mut Client, room: &str, autojoin: bool) -> Result<()> {
    let conference = format!("<conference xmlns='{BOOKMARKS}' autojoin='{autojoin}'/>");
    publish(bert, BOOKMARKS, room, &conference).await
}

async fn list_devices(bert: &mut Client, devices: &str) -> Result<()> {
    let list = format!("<list xmlns='{OMEMO}'>{devices}</list>");
    publish(bert, &format!("{OMEMO}.devicelist"), "current", &list).await
}

async fn leave_rooms_and_remove_device(bert: &mut Client) -> Result<()> {
    for room in ["retracted@rooms.test", "rejoined@rooms.test"] {
        let retract = format!("<retract node='{BOOKMARKS}'><item id='{room}'/></retract>");
        pep(bert, "set", &retract).await?;
    }
    bookmark(bert, "stopped@rooms.test", false).await?;
    bookmark(bert, "rejoined@rooms.test", true).await?;

    list_devices(bert, "<device id='47110'/>").await?;
    delete_node(bert, &format!("{OMEMO}.bundles:4711")).await
}

async fn delete_node(owner: &mut Client, node: &str) -> Result<()> {
    let delete = format!(
        "<pubsub xmlns='http://jabber.org/protocol/pubsub#owner'><delete node='{node}'/></pubsub>"
    );
    let answer = owner.ask("set", "pep", &delete).await?;
    ensure!(answer.attr("type") == Some("result"), "{answer}");
    Ok(())
}

/// Dora's new bookmark must replace the server's copy of the deletion, in which she joins no room.
async fn recreate_bookmarks(server: &Server) -> Result<()> {
    let mut dora = log_in(server, "dora").await?;
    delete_node(&mut dora, BOOKMARKS).await?;
    let deadline = Instant::now() + 3 * TIMEOUT;
    while !std::fs::read_to_string(file(server))?.contains("\"autojoin ") {
        ensure!(Instant::now() < deadline, "the deletion is not recorded");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    bookmark(&mut dora, AGAIN, true).await
}

async fn check_bookmarks_and_devices(bert: &mut Client) -> Result<()> {
    for (node, separator) in [(BOOKMARKS, "<item "), (LEGACY_BOOKMARKS, "<conference ")] {
        let found = pep(bert, "get", &format!("<items node='{node}'/>")).await?;
        for (room, joins) in ROOMS {
            let entry = found.split(separator).find(|entry| entry.contains(room));
            let autojoin = entry.map(|entry| entry.contains("true"));
            assert_eq!(autojoin, Some(joins), "{room}: {found}");
        }
    }

    let found = pep(bert, "get", &format!("<items node='{OMEMO}.devicelist'/>")).await?;
    let devices = Vec::from_iter(found.split("<device ").skip(1));
    ensure!(
        devices.len() == 1 && devices[0].contains("47110"),
        "{found}"
    );
    Ok(())
}

pub(super) async fn fill(server: &Server) -> Result<()> {
    bookmark(&mut log_in(server, "dora").await?, AGAIN, true).await?;
    let mut bert = log_in(server, "bert").await?;
    for (node, _) in NODES {
        let create = format!(
            "<create node='{node}'/><configure>{}</configure>",
            form("item_expire", "86400")
        );
        pubsub(&mut bert, "set", "", &create).await?;
        for id in ["alpha", "omega"] {
            let publish = format!(
                "<publish node='{node}'><item id='{id}'><post xmlns='urn:example'/></item></publish>"
            );
            pubsub(&mut bert, "set", "", &publish).await?;
        }
    }
    for (room, _) in ROOMS {
        bookmark(&mut bert, room, true).await?;
    }
    let bundle = format!("<bundle xmlns='{OMEMO}'/>");
    publish(
        &mut bert,
        &format!("{OMEMO}.bundles:4711"),
        "current",
        &bundle,
    )
    .await?;
    list_devices(&mut bert, "<device id='4711'/><device id='47110'/>").await
}

pub(super) async fn take_away(server: &Server) -> Result<()> {
    recreate_bookmarks(server).await?;
    let mut bert = log_in(server, "bert").await?;
    let narrow = format!(
        "<configure node='blog'>{}</configure>",
        form("access_model", "whitelist")
    );
    for (suffix, action) in [
        ("", "<retract node='blog'><item id='omega'/></retract>"),
        ("#owner", narrow.as_str()),
        ("#owner", "<purge node='diary'/>"),
        ("#owner", "<delete node='draft'/>"),
    ] {
        pubsub(&mut bert, "set", suffix, action).await?;
    }
    leave_rooms_and_remove_device(&mut bert).await?;
    run_all(server, &["pubsub delete pubsub.localhost spam"]).await
}

/// `said` is the output of the restore.
pub(super) async fn check(server: &Server, said: &str) -> Result<()> {
    ensure!(
        said.contains("deleted again: items of the pubsub node \"blog\""),
        "{said}"
    );
    let listed = server.json_rows(&["pubsub", "list"])?;
    let mut bert = log_in(server, "bert").await?;
    for (node, kept) in NODES {
        assert_eq!(
            listed.iter().any(|row| row["node"] == node),
            kept.is_some(),
            "{node}"
        );
        if let Some(kept) = kept {
            let found = pubsub(&mut bert, "get", "", &format!("<items node='{node}'/>")).await?;
            for id in ["alpha", "omega"] {
                assert_eq!(found.contains(id), kept.contains(&id), "{found}");
            }
        }
    }

    let mut dora = log_in(server, "dora").await?;
    let found = pep(&mut dora, "get", &format!("<items node='{BOOKMARKS}'/>")).await?;
    let entry = found.split("<item ").find(|entry| entry.contains(AGAIN));
    ensure!(entry.is_some_and(|entry| entry.contains("true")), "{found}");
    check_bookmarks_and_devices(&mut bert).await
}

/// Checks on SQLite that the items of a node still expire, although the restore has changed its configuration.
pub(super) fn check_expiry(server: &Server) -> Result<()> {
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    let sql = "SELECT 1 FROM pubsub_expiry e JOIN pubsub_node n ON n.id = e.node AND n.version = e.version WHERE n.node = 'blog'";
    ensure!(database.prepare(sql)?.exists([])?);
    Ok(())
}
