//! The limits for abusers do not stop moderators, a room's owner, a host's administrator or a backend.

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::scripts::client::Client;
use eider_tests::scripts::run::PASSWORD;
use eider_tests::scripts::xml::Node;
use serde_json::json;

use crate::commands::{log_in, run};

const CONFIG: &str = "
    spam.strangers_per_day = 3
    uploads.files_per_day = 1
    [[hosts]]
    name = 'localhost'
    admins = ['boss@localhost']
    rooms = { changes_per_minute = 3, per_account = 2 }
    pubsub = { per_account = 2 }
";
/// More than the limit allows, even if a new minute begins in between.
const MANY: usize = 7;
const ROOM: &str = "year5@conference.localhost";
const MUC: &str = "http://jabber.org/protocol/muc";

async fn join(client: &mut Client, room: &str, nick: &str) -> Result<()> {
    let address = format!("{room}/{nick}");
    let presence = format!("<presence to='{address}'><x xmlns='{MUC}'/></presence>");
    client.send(presence.as_bytes()).await?;
    let is_own = |node: &Node| node.attr("from") == Some(address.as_str());
    let answer = client.until(is_own).await?;
    ensure!(answer.attr("type").is_none(), "{answer}");
    Ok(())
}

/// Sends an IQ of the type `set`, and returns the response.
async fn ask(client: &mut Client, to: &str, payload: &str) -> Result<Node> {
    let iq = format!("<iq type='set' id='q' to='{to}'>{payload}</iq>");
    client.send(iq.as_bytes()).await?;
    client.until(|node| node.attr("id") == Some("q")).await
}

async fn change(client: &mut Client, to: &str, payload: &str) -> Result<()> {
    let answer = ask(client, to, payload).await?;
    ensure!(answer.attr("type") == Some("result"), "{answer}");
    Ok(())
}

/// Sends a message to the room, and returns its reflection.
async fn say(client: &mut Client, id: &str, payload: &str) -> Result<Node> {
    let message = format!("<message type='groupchat' id='{id}' to='{ROOM}'>{payload}</message>");
    client.send(message.as_bytes()).await?;
    let reflected = client.until(|node| node.attr("id") == Some(id)).await?;
    ensure!(reflected.attr("type") == Some("groupchat"), "{reflected}");
    Ok(reflected)
}

fn moderation(id: &str) -> String {
    let retract = "<retract xmlns='urn:xmpp:message-retract:1'/>";
    format!("<moderate xmlns='urn:xmpp:message-moderate:1' id='{id}'>{retract}</moderate>")
}

async fn moderating(owner: &mut Client, helper: &mut Client, spammer: &mut Client) -> Result<()> {
    join(helper, ROOM, "helper").await?;
    join(spammer, ROOM, "spammer").await?;
    let mut ids = Vec::new();
    for n in 0..2 * MANY {
        let spam = say(spammer, &format!("m{n}"), "<body>spam</body>").await?;
        let id = spam.child("stanza-id", "urn:xmpp:sid:0");
        let id = id.and_then(|id| id.attr("id")).context("no stanza-id")?;
        ids.push(id.to_owned());
    }
    let mut is_limited = false;
    for id in &ids[..MANY] {
        let answer = ask(spammer, ROOM, &moderation(id)).await?;
        is_limited |= answer.to_string().contains("resource-constraint");
    }
    ensure!(is_limited, "the limit applies to nobody");

    for item in [
        "<item jid='spammer@localhost' affiliation='outcast'/>",
        "<item nick='helper' role='moderator'/>",
    ] {
        let query = format!("<query xmlns='{MUC}#admin'>{item}</query>");
        change(owner, ROOM, &query).await?;
    }
    for (n, pair) in ids.chunks(2).enumerate() {
        change(owner, ROOM, &moderation(&pair[0])).await?;
        change(helper, ROOM, &moderation(&pair[1])).await?;
        let subject = format!("<subject>Topic {n}</subject>");
        say(owner, &format!("s{n}"), &subject).await?;
    }
    Ok(())
}

/// Invites addresses that start with `name`, and returns how many of them are members afterwards.
async fn invite(owner: &mut Client, name: &str) -> Result<usize> {
    for n in 0..MANY {
        let invitation = format!("<x xmlns='{MUC}#user'><invite to='{name}{n}@localhost'/></x>");
        let message = format!("<message to='{ROOM}'>{invitation}</message>");
        owner.send(message.as_bytes()).await?;
    }
    let query = format!("<query xmlns='{MUC}#admin'><item affiliation='member'/></query>");
    let iq = format!("<iq type='get' id='list' to='{ROOM}'>{query}</iq>");
    owner.send(iq.as_bytes()).await?;
    let list = owner.until(|node| node.attr("id") == Some("list")).await?;
    Ok(list.to_string().matches(name).count())
}

async fn in_a_room(servers: [&Server; 3]) -> Result<()> {
    let mut owner = log_in(servers[0], "teacher", "desk").await?;
    let mut helper = log_in(servers[1], "helper", "desk").await?;
    let mut spammer = log_in(servers[2], "spammer", "desk").await?;
    let create = format!("room create {ROOM} membersonly=0 --owner teacher@localhost");
    run(servers[0], &create, "").await?;
    join(&mut owner, ROOM, "teacher").await?;
    moderating(&mut owner, &mut helper, &mut spammer).await?;

    run(servers[1], &format!("room set {ROOM} membersonly=1"), "").await?;
    ensure!(invite(&mut owner, "pupil").await? == MANY);
    run(
        servers[2],
        "user set teacher@localhost --trust ordinary",
        "",
    )
    .await?;
    ensure!(invite(&mut owner, "stranger").await? == 3);
    Ok(())
}

async fn on_the_host(server: &Server) -> Result<()> {
    let mut boss = log_in(server, "boss", "desk").await?;
    let token = server.token("backend --scope messages:write").await?;
    for n in 0..MANY {
        join(&mut boss, &format!("class{n}@conference.localhost"), "boss").await?;
        let create = format!("<create node='class{n}'/>");
        let create = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{create}</pubsub>");
        change(&mut boss, "pubsub.localhost", &create).await?;
        let file = json!({ "account": "boss@localhost", "name": "report.pdf", "bytes": 9 });
        let answer = server.api(&token, "upload-create", file).await?;
        ensure!(answer.status == 200, "{answer:?}");
    }
    Ok(())
}

async fn everything(servers: [&Server; 3]) -> Result<()> {
    let users = ["teacher", "helper", "spammer", "boss"].map(str::to_owned);
    servers[0].add_accounts(&users, PASSWORD).await?;
    in_a_room(servers).await?;
    on_the_host(servers[1]).await
}

#[tokio::test]
async fn limits_do_not_stop_it_on_one_server() -> Result<()> {
    let server = Server::start(Kind::Eider, CONFIG)?;
    everything([&server; 3]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn limits_do_not_stop_it_on_three_members() -> Result<()> {
    let cluster = Cluster::start(3, CONFIG)?;
    everything([0, 1, 2].map(|n: usize| &*cluster.members[n])).await
}
