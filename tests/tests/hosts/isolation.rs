//! An isolated host exchanges nothing with the server's other hosts, even through subscriptions that it had before.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::Client;

use super::{befriend, eider, gets, log_in, pubsub, request};

const JOIN: &str = "<x xmlns='http://jabber.org/protocol/muc'/>";
const WAYS: [&str; 4] = ["presence", "room", "node", "pep"];

/// Creates a room and a node on the owner's host, and has both clients follow them.
async fn open(server: &Server, [owner, guest]: [&mut Client; 2]) -> Result<()> {
    let host = owner.domain.clone();
    let room = format!("hall@conference.{host}");
    eider(
        server,
        &format!(
            "room create {room} membersonly=0 --owner {}@{host}",
            owner.user
        ),
    )
    .await?;
    pubsub(owner, &host, "<create node='news'/>").await?;
    let node = "<pubsub xmlns='http://jabber.org/protocol/pubsub'><create node='notes'/></pubsub>";
    owner.ask("set", "create", node).await?;
    let account = format!("{}@{host}", owner.user);
    for client in [owner, guest] {
        let join = format!("<presence to='{room}/{}'>{JOIN}</presence>", client.user);
        client.send(join.as_bytes()).await?;
        gets(client, "<subject").await?;
        let subscribe = |node| format!("<subscribe node='{node}' jid='{}'/>", client.jid);
        let (news, notes) = (subscribe("news"), subscribe("notes"));
        pubsub(client, &host, &news).await?;
        let notes = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{notes}</pubsub>");
        request(client, "set", &account, &notes).await?;
    }
    Ok(())
}

/// Sends `WORD-WAY` to everybody who follows the client, in each of [`WAYS`], and waits until the server has passed it on.
async fn broadcast(client: &mut Client, word: &str) -> Result<()> {
    let host = client.domain.clone();
    let stanzas = format!(
        "<presence><status>{word}-presence</status></presence>\
         <message type='groupchat' to='hall@conference.{host}'><body>{word}-room</body></message>"
    );
    client.send(stanzas.as_bytes()).await?;
    let publish = |node: &str, text: &str| {
        format!("<publish node='{node}'><item><n xmlns='urn:example'>{text}</n></item></publish>")
    };
    let pep = publish("notes", &format!("{word}-pep"));
    let pep = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{pep}</pubsub>");
    client.ask("set", "pep", &pep).await?;
    // A node's next event is sent only when all subscribers have had the one before it.
    for text in [
        format!("{word}-node"),
        format!("next-{}-{}", client.user, client.log.len()),
    ] {
        pubsub(client, &host, &publish("news", &text)).await?;
        gets(client, &text).await?;
    }
    for way in ["presence", "room", "pep"] {
        gets(client, &format!("{word}-{way}")).await?;
    }
    client.room_barrier().await
}

/// Each client broadcasts, and the other receives it.
async fn exchange(mut pair: [&mut Client; 2], word: &str) -> Result<()> {
    for _ in 0..2 {
        let word = format!("{word}-{}", pair[0].user);
        broadcast(pair[0], &word).await?;
        for way in WAYS {
            gets(pair[1], &format!("{word}-{way}")).await?;
        }
        pair.reverse();
    }
    Ok(())
}

async fn is_refused(client: &mut Client, account: &str, host: &str) -> Result<()> {
    let ping = "<ping xmlns='urn:xmpp:ping'/>";
    for stanza in [
        format!("<message id='secret' type='chat' to='{account}'><body>secret</body></message>"),
        format!("<presence id='secret' to='{account}'/>"),
        format!("<presence id='secret' type='subscribe' to='{account}'/>"),
        format!("<iq id='secret' type='get' to='{account}/desk'>{ping}</iq>"),
        format!("<iq id='secret' type='get' to='pubsub.{host}'>{ping}</iq>"),
        format!(
            "<message id='secret' type='groupchat' to='hall@conference.{host}'><body>secret</body></message>"
        ),
        format!("<presence id='secret' to='other@conference.{host}/nick'>{JOIN}</presence>"),
    ] {
        client.send(stanza.as_bytes()).await?;
        let reply = client
            .until(|node| node.attr("id") == Some("secret"))
            .await?;
        ensure!(
            reply.to_string().contains("not-allowed"),
            "{stanza}: {reply}"
        );
    }
    // A room of its own host does not pass on an invitation either.
    let invitation = format!(
        "<message to='hall@conference.{}'><x xmlns='http://jabber.org/protocol/muc#user'>\
         <invite to='{account}'><reason>secret</reason></invite></x></message>",
        client.domain
    );
    client.send(invitation.as_bytes()).await?;
    gets(client, "not-allowed").await.map(drop)
}

/// Isolates `shop.test` and lifts that again. The accounts exist, and log in at these servers.
pub(super) async fn check(servers: [&Server; 2], accounts: [&str; 2]) -> Result<()> {
    let mut anna = log_in(servers[0], accounts[0], "desk").await?;
    let mut bert = log_in(servers[1], accounts[1], "desk").await?;
    befriend([&mut anna, &mut bert]).await?;
    for client in [&mut anna, &mut bert] {
        client.send(b"<presence/>").await?;
    }
    open(servers[0], [&mut anna, &mut bert]).await?;
    open(servers[0], [&mut bert, &mut anna]).await?;
    exchange([&mut anna, &mut bert], "before").await?;

    eider(servers[1], "host set shop.test isolated=true").await?;
    is_refused(&mut anna, accounts[1], &bert.domain).await?;
    is_refused(&mut bert, accounts[0], &anna.domain).await?;
    for client in [&mut anna, &mut bert] {
        let word = format!("secret-{}", client.user);
        broadcast(client, &word).await?;
    }

    eider(servers[0], "host set shop.test isolated=false").await?;
    exchange([&mut anna, &mut bert], "after").await?;
    for (client, other) in [(&anna, &bert), (&bert, &anna)] {
        let secret = format!("secret-{}", other.user);
        let leaked = client.log.iter().find(|line| line.contains(&secret));
        ensure!(leaked.is_none(), "{} got {leaked:?}", client.jid);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_crosses_the_boundary_of_an_isolated_host() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    eider(&server, "host add shop.test").await?;
    let accounts = ["anna@shop.test", "bert@localhost"];
    for account in accounts {
        eider(&server, &format!("user add {account}")).await?;
    }
    check([&server; 2], accounts).await
}
