//! A phone's direct notifications and its badge agree with the conversation list, also after an outage and a crash.
//!
//! The server sends *direct* notifications straight to a push service, which here is a webhook in the test. The badge counts the
//! unread messages in all conversations that are not muted.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server, WEBHOOK_SECRET, Webhook};
use eider_tests::scripts::client::{Client, Transport};
use serde_json::{Value, json};
use tokio::task::block_in_place;

const PASSWORD: &str = "first-password";
const ANNA: &str = "anna@localhost";
/// The server checks a notification against the archive once it has waited this long.
const CHECK_AFTER: Duration = Duration::from_secs(1);
const MENTION: &str =
    "<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:anna@localhost'/>";
const REGISTER: &str = "<enable xmlns='urn:xmpp:push:0' jid='localhost' node='n'><x xmlns='jabber:x:data' type='submit'>\
    <field var='service'><value>webhook</value></field><field var='device_id'><value>phone</value></field></x></enable>";
const MUTE_TEAM: &str = "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='urn:xmpp:bookmarks:1'>\
    <item id='team@conference.localhost'><conference xmlns='urn:xmpp:bookmarks:1' autojoin='true'><extensions>\
    <notify xmlns='urn:xmpp:notification-settings:1'><never/></notify></extensions></conference></item></publish></pubsub>";

/// An application's backend, which acts for the users through the HTTP API.
struct Backend<'a> {
    server: &'a Server,
    token: String,
}

impl Backend<'_> {
    async fn call(&self, operation: &str, arguments: Value) -> Result<()> {
        let answer = self.server.api(&self.token, operation, arguments).await?;
        ensure!(answer.status == 200, "{answer:?}");
        Ok(())
    }

    /// Sends Anna a message whose id is its text, so that a later `replace` or `retract` in `more` can name it by that text.
    async fn send(&self, sender: &str, text: &str, mut more: Value) -> Result<()> {
        more["from"] = json!(format!("{sender}@localhost"));
        more["to"] = json!(ANNA);
        more["id"] = json!(text);
        more["body"] = json!(text);
        self.call("message-send", more).await
    }

    /// Changes Anna's conversation with a contact, for example to mark it as read.
    async fn set(&self, contact: &str, mut change: Value) -> Result<()> {
        change["account"] = json!(ANNA);
        change["with"] = json!(format!("{contact}@localhost"));
        self.call("conversation-set", change).await
    }
}

/// Waits for the next notification, answers it with success, and returns it.
async fn accept(service: &mut Webhook) -> Result<Value> {
    Ok(service.call().await?.answer(200, "")["notification"].take())
}

/// The badge of an alert. On a busy machine, it follows in a notification of its own.
async fn badge_of(alert: &Value, service: &mut Webhook) -> Result<Value> {
    if let Some(badge) = alert.get("badge") {
        return Ok(badge.clone());
    }
    Ok(accept(service).await?["badge"].take())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_unread_chat_is_announced_as_it_now_reads() -> Result<()> {
    let mut service = Webhook::start().await?;
    let config = format!(
        "[[push.services]]\nkind = 'webhook'\nurl = '{}'\nkey = '{WEBHOOK_SECRET}'\ninclude = ['text', 'badge']\n",
        service.url
    );
    let server = Server::start(Kind::Eider, &config)?;
    let names = ["anna", "bert", "carl", "dora", "emil"].map(String::from);
    server.add_accounts(&names, PASSWORD).await?;
    let backend = Backend {
        server: &server,
        token: server.token("app --scope messages:write").await?,
    };

    // Anna is offline, which is no error for typing or for a step of a streamed answer.
    let typing = "<composing xmlns='http://jabber.org/protocol/chatstates'/>";
    let typing = json!({ "from": "bert@localhost", "to": ANNA, "xml": typing });
    backend.call("message-send", typing).await?;
    let step = json!({ "replace": "1", "xml": "<no-store xmlns='urn:xmpp:hints'/>" });
    backend.send("bert", "10", step).await?;

    // The app is connected, but has sent no presence. The service does not answer until the server has crashed.
    let mut phone = Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "phone").await?;
    phone.ask("set", "e", REGISTER).await?;
    backend.send("bert", "100", json!({})).await?;
    let unanswered = service.call().await?;
    backend
        .send("bert", "1000", json!({ "replace": "100" }))
        .await?;
    backend.send("carl", "read", json!({})).await?;
    backend.set("carl", json!({ "read": true })).await?;
    backend.send("dora", "kept", json!({})).await?;
    backend.send("dora", "gone", json!({})).await?;
    backend
        .send("dora", "retraction", json!({ "retract": "gone" }))
        .await?;
    backend.send("emil", "plain", json!({})).await?;
    server.kill();
    drop(unanswered);
    block_in_place(|| server.run())?;

    // Three messages are unread, and each must be announced once: Bert's in its corrected form, the one that Dora has not
    // retracted, and Emil's. Anna has read Carl's. Notifications without a text may come in between.
    let mut missing = BTreeSet::from(["1000", "kept", "plain"]);
    while !missing.is_empty() {
        let push = accept(&mut service).await?;
        let is_expected = push["body"]
            .as_str()
            .is_none_or(|text| missing.remove(text));
        ensure!(is_expected && push["badge"] == 3, "{push}");
    }
    backend.send("emil", "more", json!({})).await?;
    let push = accept(&mut service).await?;
    ensure!(push["body"] == "more", "{push}");
    ensure!(badge_of(&push, &mut service).await? == 4, "{push}");

    // Muting Emil takes his two unread messages off the badge, and his next message is neither announced nor counted. The phone
    // gets only a silent notification with the new badge.
    backend.set("emil", json!({ "muted": true })).await?;
    backend.send("emil", "muted", json!({})).await?;
    let push = accept(&mut service).await?;
    ensure!(push["type"] == "badge" && push["badge"] == 2, "{push}");
    Ok(())
}

/// Creates Bert's rooms, each with its value of `membersonly`, and with Anna as a member.
async fn create_rooms(server: &Server, rooms: &[(&str, u8)]) -> Result<()> {
    for (room, is_private) in rooms {
        let line = format!(
            "room create {room} membersonly={is_private} --owner bert@localhost --member {ANNA}"
        );
        let words = Vec::from_iter(line.split(' ').map(str::to_owned));
        server.command(&words, "").await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retraction_replaces_a_notification_from_before_a_restart() -> Result<()> {
    let mut service = Webhook::start().await?;
    let config = format!(
        "[[push.services]]\nkind = 'webhook'\nurl = '{}'\nkey = '{WEBHOOK_SECRET}'\ninclude = ['sender', 'text']\n",
        service.url
    );
    let server = Server::start(Kind::Eider, &config)?;
    let names = ["anna", "bert", "carl", "dora", "emil"].map(String::from);
    server.add_accounts(&names, PASSWORD).await?;
    let backend = Backend {
        server: &server,
        token: server.token("app --scope messages:write").await?,
    };
    let (team, square) = ("team@conference.localhost", "square@conference.localhost");
    let market = "market@conference.localhost";
    create_rooms(&server, &[(team, 1), (square, 0), (market, 0)]).await?;
    let post = async |room: &str, mut message: Value| {
        message["from"] = json!("bert@localhost");
        message["to"] = json!(room);
        backend.call("message-send", message).await
    };
    let mut phone = Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "phone").await?;
    phone.ask("set", "e", REGISTER).await?;

    // The phone shows three notifications. Anna has muted Carl, and the public rooms notify her only of mentions.
    backend.set("carl", json!({ "muted": true })).await?;
    backend.send("carl", "muted", json!({})).await?;
    post(square, json!({ "id": "public", "body": "public" })).await?;
    post(
        market,
        json!({ "id": "you", "body": "you", "xml": MENTION }),
    )
    .await?;
    post(team, json!({ "id": "group", "body": "group" })).await?;
    backend.send("bert", "chat", json!({})).await?;
    let mut shown = BTreeSet::new();
    while shown.len() < 3 {
        shown.insert(accept(&mut service).await?["chat"].to_string());
    }
    // Emil's notification follows when those are finished, so only his can be sent again after the restart.
    backend.send("emil", "last", json!({})).await?;
    accept(&mut service).await?;
    // The notification of Bert's message stays on the phone when Anna mutes him. So does the team's, which a bookmark mutes.
    backend.set("bert", json!({ "muted": true })).await?;
    phone.ask("set", "b", MUTE_TEAM).await?;
    block_in_place(|| server.terminate())?;
    block_in_place(|| server.run())?;

    // Dora's message is newer than the restart, and has caused no notification.
    backend.set("dora", json!({ "muted": true })).await?;
    backend.send("dora", "new", json!({})).await?;
    backend.set("dora", json!({ "muted": false })).await?;

    // A device's retractions are sent in order, so a needless one would come first.
    for (sender, id) in [("dora", "new"), ("carl", "muted")] {
        backend.send(sender, "r", json!({ "retract": id })).await?;
    }
    post(square, json!({ "body": "", "retract": "public" })).await?;
    post(market, json!({ "body": "", "retract": "you" })).await?;
    post(team, json!({ "body": "", "retract": "group" })).await?;
    backend
        .send("bert", "r", json!({ "retract": "chat" }))
        .await?;
    while !shown.is_empty() {
        let push = accept(&mut service).await?;
        let is_replacement =
            push["type"] == "retraction" && shown.remove(&push["chat"].to_string());
        ensure!(is_replacement || push["body"] == "last", "{push}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_notification_shows_no_text_that_its_room_has_lost() -> Result<()> {
    let mut service = Webhook::start().await?;
    let config = format!(
        "[[push.services]]\nkind = 'webhook'\nurl = '{}'\nkey = '{WEBHOOK_SECRET}'\ninclude = ['text']\n",
        service.url
    );
    let server = Server::start(Kind::Eider, &config)?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let run = async |line: String| {
        let words = Vec::from_iter(line.split(' ').map(str::to_owned));
        server.command(&words, "").await
    };
    let rooms = ["first", "cleared", "ended", "kept"];
    for room in rooms {
        run(format!(
            "room create {room}@conference.localhost --owner {ANNA}"
        ))
        .await?;
    }
    let mut phone = Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "phone").await?;
    phone.ask("set", "e", REGISTER).await?;

    // The other notifications wait until the first one is answered.
    for room in rooms {
        run(format!("send {room}@conference.localhost text-{room}")).await?;
    }
    let first = service.call().await?;
    run("room clear-history cleared@conference.localhost".to_owned()).await?;
    run("room destroy ended@conference.localhost".to_owned()).await?;
    tokio::time::sleep(CHECK_AFTER).await;
    first.answer(200, "");

    let kept = loop {
        let push = accept(&mut service).await?;
        let text = push.to_string();
        ensure!(
            !text.contains("text-cleared") && !text.contains("text-ended"),
            "{text}"
        );
        if text.contains("text-kept") {
            break push;
        }
    };

    // If the database fails before a retry, nobody knows whether the room has lost the text.
    run("send kept@conference.localhost text-unknown".to_owned()).await?;
    let attempt = loop {
        let call = service.call().await?;
        if call.event.to_string().contains("text-unknown") {
            break call;
        }
        call.answer(200, "");
    };
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    database.execute_batch("ALTER TABLE room RENAME TO unreadable")?;
    tokio::time::sleep(CHECK_AFTER).await;
    attempt.answer(500, "");
    loop {
        let push = accept(&mut service).await?;
        ensure!(!push.to_string().contains("text-unknown"), "{push}");
        if push["tag"] == kept["tag"] {
            return Ok(());
        }
    }
}
