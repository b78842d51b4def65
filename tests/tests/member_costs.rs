//! A login does not cost more for each silent room, and a change of one member does not cost more in a larger room.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;
use serde_json::{Value, json};
use tokio::task::block_in_place;

use crate::statement_counts::StatementCounts;
use crate::waiting::until;

const HOST: &str = "hosts = [{ name = 'localhost', rooms = { subscriptions = true } }]";
/// Part of the statement that loads a room with all its rows.
const ROOM_LOAD: &str = "WITH found AS";
/// Part of the statement that reads one PEP node.
const NODE_READ: &str = "FROM pubsub_node n WHERE service = $1 AND node = $2";
const DEVICES: &str = "eu.siacs.conversations.axolotl.devicelist";
/// XEP-0115: the hash of the features in [`announce_omemo`].
const CAPS: &str = "UiTFKIljUN1lqdcMyVxap0DJ19s=";

struct Backend<'a> {
    server: &'a Server,
    token: String,
}

impl<'a> Backend<'a> {
    async fn new(server: &'a Server) -> Result<Self> {
        let token = server.token("backend --scope all").await?;
        Ok(Self { server, token })
    }

    async fn call(&self, name: &str, arguments: Value) -> Result<Value> {
        let answer = self.server.api(&self.token, name, arguments).await?.json();
        Ok(answer
            .get("result")
            .with_context(|| format!("{name}: {answer}"))?
            .clone())
    }

    /// Creates a private room of Anna's, without loading it.
    async fn create(&self, room: &str, members: &[String], subscribe: bool) -> Result<()> {
        let affiliations = Vec::from_iter(members.iter().map(|jid| [jid, "member"]));
        let arguments = json!({ "room": room, "owner": "anna@localhost", "fields": [["whois", "anyone"]],
            "affiliations": affiliations, "subscribe": subscribe });
        self.call("room-create", arguments).await.map(drop)
    }

    async fn say(&self, room: &str, body: &str) -> Result<()> {
        let arguments = json!({ "from": "anna@localhost", "to": room, "body": body });
        self.call("message-send", arguments).await.map(drop)
    }
}

fn room(number: usize) -> String {
    format!("order{number}@conference.localhost")
}

fn start(counts: &StatementCounts) -> Result<Server> {
    let dsn = counts.database.database("eider")?;
    Server::start(
        Kind::Eider,
        &format!("{HOST}\n[storage]\nengine = 'postgres'\ndsn = '{dsn}'"),
    )
}

async fn log_in(server: &Server, user: &str) -> Result<Client> {
    Client::log_in(Transport::Direct, server, (user, PASSWORD), "desk").await
}

/// Waits for a stanza that contains each of the texts, in any order.
async fn hear(client: &mut Client, texts: impl IntoIterator<Item = String>) -> Result<()> {
    let mut missing = BTreeSet::from_iter(texts);
    loop {
        for stanza in client.queue.drain(..) {
            let stanza = stanza.to_string();
            missing.retain(|text| !stanza.contains(text));
        }
        if missing.is_empty() {
            return Ok(());
        }
        let next = client.until(|_| true).await;
        client
            .queue
            .push_back(next.with_context(|| format!("missing: {missing:?}"))?);
    }
}

async fn publish_devices(server: &Server, user: &str, id: usize) -> Result<()> {
    let mut client = log_in(server, user).await?;
    let publish = format!(
        "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='{DEVICES}'><item id='current'>\
         <list xmlns='eu.siacs.conversations.axolotl'><device id='7770{id}'/></list></item></publish>\
         <publish-options><x xmlns='jabber:x:data' type='submit'>\
         <field var='FORM_TYPE'><value>http://jabber.org/protocol/pubsub#publish-options</value></field>\
         <field var='pubsub#access_model'><value>open</value></field></x></publish-options></pubsub>"
    );
    let answer = client.ask("set", "p", &publish).await?;
    ensure!(answer.attr("type") == Some("result"), "{answer}");
    client.close().await
}

/// Sends the initial presence of an app that wants device lists.
async fn announce_omemo(client: &mut Client) -> Result<()> {
    let presence = format!(
        "<presence><c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='urn:test' ver='{CAPS}'/></presence>"
    );
    client.send(presence.as_bytes()).await?;
    let query = client
        .until(|node| node.name == "iq" && node.attr("type") == Some("get"))
        .await?;
    let (id, from) = query
        .attr("id")
        .zip(query.attr("from"))
        .context("no query")?;
    let answer = format!(
        "<iq type='result' id='{id}' to='{from}'><query xmlns='http://jabber.org/protocol/disco#info' node='urn:test#{CAPS}'>\
         <identity category='client' type='phone' name='t'/><feature var='{DEVICES}+notify'/></query></iq>"
    );
    client.send(answer.as_bytes()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_login_loads_only_the_rooms_with_news() -> Result<()> {
    const ROOMS: usize = 16;
    let counts = StatementCounts::start()?;
    let server = start(&counts)?;
    let users = ["anna", "bert", "cleo", "dora"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    let backend = Backend::new(&server).await?;
    let members = Vec::from_iter(users[1..].iter().map(|user| format!("{user}@localhost")));
    for number in 0..ROOMS {
        backend.create(&room(number), &members, true).await?;
    }
    for (id, user) in users[2..].iter().enumerate() {
        publish_devices(&server, user, id).await?;
    }
    backend.say(&room(3), "while-away").await?;
    // A restart unloads the room.
    server.terminate()?;
    server.run()?;

    counts.reset()?;
    let mut bert = log_in(&server, "bert").await?;
    announce_omemo(&mut bert).await?;
    hear(
        &mut bert,
        ["while-away", "77700", "77701"].map(str::to_owned),
    )
    .await?;
    let loads = counts.calls(ROOM_LOAD)?;
    ensure!(loads == 1, "{loads} rooms were read");
    let reads = counts.calls("room_affiliation")?;
    ensure!(reads < ROOMS as u64, "{reads} statements for affiliations");
    let nodes = counts.calls(NODE_READ)?;
    ensure!(nodes == 0, "{nodes} device lists were read one by one");

    backend.say(&room(9), "wakes-the-room").await?;
    hear(&mut bert, ["wakes-the-room".to_owned()]).await?;

    // Every room announces a removed member, also if it has to be loaded for that.
    backend
        .call("user-remove", json!({ "account": "dora@localhost" }))
        .await?;
    let mut silent = BTreeSet::from_iter((0..ROOMS).map(room));
    while !silent.is_empty() {
        let notice = bert
            .until(|node| node.to_string().contains("members-changed"))
            .await
            .with_context(|| format!("no notice from {silent:?}"))?;
        silent.remove(notice.attr("from").unwrap_or_default());
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_member_costs_a_few_rows() -> Result<()> {
    const MEMBERS: usize = 400;
    let counts = StatementCounts::start()?;
    let server = start(&counts)?;
    server
        .add_accounts(&["anna", "bert"].map(str::to_owned), PASSWORD)
        .await?;
    let (backend, room) = (Backend::new(&server).await?, room(0));
    let members = Vec::from_iter((0..MEMBERS).map(|number| format!("m{number:03}@far.example")));
    backend.create(&room, &members, false).await?;
    // An occupant keeps the room loaded.
    let mut anna = log_in(&server, "anna").await?;
    let join = format!(
        "<presence to='{room}/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    anna.send(join.as_bytes()).await?;
    hear(&mut anna, ["<subject".to_owned()]).await?;
    let rows = || counts.rows("room_affiliation");

    counts.reset()?;
    let affiliations = json!([["m007@far.example", "none"], ["Bert@localhost", "member"]]);
    let change = json!({ "room": room, "affiliations": affiliations, "subscribe": true });
    let changed = backend.call("room-affiliate", change).await?;
    let expected = json!({ "room": room, "affiliations": [
        { "jid": "bert@localhost", "affiliation": "member", "nick": "bert", "subscribed": true, "muted": false },
        { "jid": "m007@far.example", "affiliation": "none", "nick": null, "subscribed": false, "muted": false },
    ] });
    assert_eq!(changed, expected);
    ensure!(rows()? <= 15, "{} rows for two members", rows()?);

    counts.reset()?;
    let query = format!("room-affiliations?room={room}&after=m005@far.example&limit=2");
    let page = backend.call(&query, Value::Null).await?;
    assert_eq!(
        [&page[0]["jid"], &page[1]["jid"]],
        ["m006@far.example", "m008@far.example"]
    );
    ensure!(rows()? <= 10, "{} rows for a page", rows()?);

    counts.reset()?;
    let change = json!({ "room": room, "affiliations": [["m007@far.example", "member"]] });
    let info = backend.call("room-set", change).await?;
    assert_eq!(info["members"].as_array().map(Vec::len), Some(MEMBERS + 1));
    ensure!(
        rows()? <= MEMBERS as u64 + 15,
        "{} rows for room-set",
        rows()?
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_rooms_reach_their_subscriber_after_a_failover() -> Result<()> {
    const ROOMS: usize = 12;
    let cluster = Cluster::start(3, HOST)?;
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    let server = &*cluster.members[0];
    let user = crate::cluster::homes::users_at(&cluster, 0, 1)
        .await?
        .remove(0);
    server
        .add_accounts(&["anna".to_owned(), user.clone()], PASSWORD)
        .await?;
    let backend = Backend::new(server).await?;
    for number in 0..ROOMS {
        backend
            .create(&room(number), &[format!("{user}@localhost")], true)
            .await?;
    }
    backend.say(&room(0), "before-the-login").await?;
    let mut client = log_in(server, &user).await?;
    client.send(b"<presence/>").await?;
    hear(&mut client, ["before-the-login".to_owned()]).await?;

    cluster.members[2].kill();
    let text = |number| format!("after-the-failover-{number}.");
    for number in 0..ROOMS {
        // Requests are refused until the room and its sender have homes again.
        let is_sent = async || Ok(backend.say(&room(number), &text(number)).await.is_ok());
        until("the message is accepted", is_sent).await?;
    }
    hear(&mut client, (0..ROOMS).map(text)).await
}
