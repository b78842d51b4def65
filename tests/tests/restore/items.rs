//! The steps of `removals.rs` for deleted pubsub nodes and items.

use anyhow::{Result, ensure};
use eider_tests::harness::Server;
use eider_tests::scripts::client::Client;

use super::contacts::pubsub;
use super::removals::{log_in, run_all};

/// Bert's nodes, each with the ids of its items after the restore, or `None` if it is gone.
const NODES: [(&str, Option<&[&str]>); 4] = [
    ("blog", Some(&["alpha"])),
    ("diary", Some(&[])),
    ("draft", None),
    ("spam", None),
];
const BOOKMARKS: &str = "urn:xmpp:bookmarks:1";
const BOOKMARK: &str = "club@rooms.test";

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

async fn add_bookmark(bert: &mut Client) -> Result<()> {
    let publish = format!(
        "<publish node='{BOOKMARKS}'><item id='{BOOKMARK}'><conference xmlns='{BOOKMARKS}'/></item></publish>"
    );
    pep(bert, "set", &publish).await.map(drop)
}

pub(super) async fn fill(server: &Server) -> Result<()> {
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
    add_bookmark(&mut bert).await
}

pub(super) async fn take_away(server: &Server) -> Result<()> {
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
    let retract = format!("<retract node='{BOOKMARKS}'><item id='{BOOKMARK}'/></retract>");
    pep(&mut bert, "set", &retract).await?;
    add_bookmark(&mut bert).await?;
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
    let found = pep(&mut bert, "get", &format!("<items node='{BOOKMARKS}'/>")).await?;
    ensure!(found.contains(BOOKMARK), "{found}");
    Ok(())
}

/// Checks on SQLite that the items of a node still expire, although the restore has changed its configuration.
pub(super) fn check_expiry(server: &Server) -> Result<()> {
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    let sql = "SELECT 1 FROM pubsub_expiry e JOIN pubsub_node n ON n.id = e.node AND n.version = e.version WHERE n.node = 'blog'";
    ensure!(database.prepare(sql)?.exists([])?);
    Ok(())
}
