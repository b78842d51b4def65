//! A restore gives back no access that a user has taken away by changing the roster groups of her contacts.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::Client;

use super::removals::{log_in, on_postgresql};
use super::{PASSWORD, back_up, file, restore};

/// Anna's diary is for her friends, and her privacy list denies messages from the group `Pests`.
const RULES: [&str; 3] = [
    "<pubsub xmlns='http://jabber.org/protocol/pubsub'><create node='diary'/><configure><x xmlns='jabber:x:data' type='submit'>\
     <field var='pubsub#access_model'><value>roster</value></field>\
     <field var='pubsub#roster_groups_allowed'><value>Friends</value></field></x></configure></pubsub>",
    "<query xmlns='jabber:iq:privacy'><list name='calm'>\
     <item type='group' value='Pests' action='deny' order='1'><message/></item></list></query>",
    "<query xmlns='jabber:iq:privacy'><default name='calm'/></query>",
];
const READ: &str = "<iq type='get' id='read' to='anna@localhost'>\
                    <pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='diary'/></pubsub></iq>";
const CONTACTS: [&str; 5] = ["kept", "dropped", "demoted", "pest", "stranger"];

async fn set(anna: &mut Client, payload: &str) -> Result<()> {
    let answer = anna.ask("set", "s", payload).await?;
    ensure!(answer.attr("type") == Some("result"), "{answer}");
    Ok(())
}

async fn put(anna: &mut Client, contact: &str, group: Option<&str>) -> Result<()> {
    let group = group.map(|name| format!("<group>{name}</group>"));
    let item = format!(
        "<query xmlns='jabber:iq:roster'><item jid='{contact}@localhost'>{}</item></query>",
        group.unwrap_or_default()
    );
    set(anna, &item).await
}

/// Whether a contact can read Anna's diary, and whether she can write to Anna.
async fn rights(server: &Server, contact: &str) -> Result<(bool, bool)> {
    let mut client = log_in(server, contact).await?;
    client.send(READ.as_bytes()).await?;
    let read = client.until(|node| node.attr("id") == Some("read")).await?;

    let message =
        "<message type='chat' id='write' to='anna@localhost'><body>Hello</body></message>";
    client.send(message.as_bytes()).await?;
    client.barrier().await?;
    let mut received = client.queue.iter();
    let is_refused =
        received.any(|node| node.attr("id") == Some("write") && node.attr("type") == Some("error"));
    Ok((read.attr("type") == Some("result"), !is_refused))
}

async fn groups_stay(server: &Server, empty: &dyn Fn() -> Result<()>) -> Result<()> {
    let users = Vec::from_iter(CONTACTS.into_iter().chain(["anna"]).map(str::to_owned));
    server.add_accounts(&users, PASSWORD).await?;
    let mut anna = log_in(server, "anna").await?;
    for contact in ["kept", "dropped", "demoted"] {
        put(&mut anna, contact, Some("Friends")).await?;
    }
    put(&mut anna, "pest", Some("Pests")).await?;
    for rule in RULES {
        set(&mut anna, rule).await?;
    }

    let backup = back_up(server, "backup").await?;
    put(&mut anna, "dropped", None).await?;
    put(&mut anna, "demoted", Some("Pests")).await?;
    put(&mut anna, "stranger", Some("Pests")).await?;
    drop(anna);
    server.terminate()?;
    empty()?;
    let said = restore(server, &backup, &["--replace"])?;
    ensure!(said.contains("anna@localhost keeps its newest"), "{said}");
    let recorded = std::fs::read_to_string(file(server))?;
    ensure!(
        !recorded.contains("Pests") && !recorded.contains("@localhost"),
        "{recorded}"
    );

    server.run()?;
    assert_eq!(rights(server, "kept").await?, (true, true));
    assert_eq!(rights(server, "dropped").await?, (false, true));
    for contact in ["demoted", "pest", "stranger"] {
        assert_eq!(rights(server, contact).await?, (false, false), "{contact}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contacts_keep_their_newest_groups_on_sqlite() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    // The replaced database knows them.
    groups_stay(&server, &|| Ok(std::fs::remove_file(file(&server))?)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contacts_keep_their_newest_groups_on_postgresql() -> Result<()> {
    on_postgresql(async |server, empty| groups_stay(server, empty).await).await
}
