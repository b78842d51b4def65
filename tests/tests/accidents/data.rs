//! Fills a server with every kind of data, and reads it as its users and its operator would.

use anyhow::{Result, ensure};
use eider_tests::scripts::client::Client;
use serde_json::Value;

use super::site::Site;
use crate::commands::run;
use crate::uploads::bench::{Browser, log_in, slot};
use crate::{device_passwords, pages};

const ROOM: &str = "class@conference.localhost";
const PRIVATE: &str = "<query xmlns='jabber:iq:private'><note xmlns='urn:example'";
/// Pairs of requests: one stores something, and the other reads it.
const OWN_DATA: [(&str, &str); 4] = [
    (
        "<vCard xmlns='vcard-temp'><NOTE>mine</NOTE></vCard>",
        "<vCard xmlns='vcard-temp'/>",
    ),
    (
        "<query xmlns='jabber:iq:roster'><item jid='far@example.org'/></query>",
        "<query xmlns='jabber:iq:roster'/>",
    ),
    (
        "<block xmlns='urn:xmpp:blocking'><item jid='spam.example'/></block>",
        "<blocklist xmlns='urn:xmpp:blocking'/>",
    ),
    (
        "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='n'><item id='i'><a xmlns='urn:a'/></item></publish></pubsub>",
        "<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='n'/></pubsub>",
    ),
];

/// What is needed to read the data again.
pub struct Filled {
    pub files: Vec<String>,
    device_password: String,
}

pub async fn fill(site: &Site<'_>) -> Result<Filled> {
    let server = &site.server;
    run(server, "group sync localhost", "").await?;
    run(
        server,
        &format!("group set Class@localhost --room {ROOM}"),
        "",
    )
    .await?;
    let page = pages::log_in(server, "anna", "pencil").await?;
    let device_password = device_passwords::create(server, page.ticket()?, "Phone").await?;

    let mut anna = log_in(server, "anna").await?;
    let mut requests = Vec::from(OWN_DATA.map(|(set, _)| set.to_owned()));
    requests.push(format!("{PRIVATE}>mine</note></query>"));
    requests.push("<enable xmlns='urn:xmpp:push:0' jid='push.localhost' node='phone'/>".to_owned());
    for request in requests {
        let answer = anna.ask("set", "fill", &request).await?;
        ensure!(answer.attr("type") == Some("result"), "{answer}");
    }

    let browser = Browser::new(server, site.bucket.as_ref())?;
    let mut files = Vec::new();
    anna.send(
        format!(
            "<presence to='{ROOM}/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
        )
        .as_bytes(),
    )
    .await?;
    anna.until(|node| node.children().any(|child| child.name == "subject"))
        .await?;
    for number in 0..3 {
        let slot = slot(&mut anna, "a.txt", 3, "").await?;
        browser.exchange(&slot, b"abc").await?;
        let (id, body) = (format!("m{number}"), format!("<body>{}</body>", slot.get));
        let messages = format!(
            "<message type='chat' to='bert@localhost'>{body}</message><message type='groupchat' id='{id}' to='{ROOM}'>{body}</message>"
        );
        anna.send(messages.as_bytes()).await?;
        anna.until(|node| node.attr("id") == Some(id.as_str()))
            .await?;
        files.push(slot.get);
    }
    anna.close().await?;
    Ok(Filled {
        files,
        device_password,
    })
}

/// The number of messages with a file in an archive.
pub async fn archived(client: &mut Client, archive: &str) -> Result<usize> {
    client.queue.clear();
    let query =
        format!("<iq type='set' id='mam' to='{archive}'><query xmlns='urn:xmpp:mam:2'/></iq>");
    client.send(query.as_bytes()).await?;
    client.until(|node| node.attr("id") == Some("mam")).await?;
    let results = client
        .queue
        .iter()
        .filter(|node| node.child("result", "urn:xmpp:mam:2").is_some());
    Ok(results
        .filter(|node| node.to_string().contains("/files/"))
        .count())
}

pub async fn has_device(site: &Site<'_>, filled: &Filled) -> Result<bool> {
    let mut client = Client::connect(&site.server, "anna", true).await?;
    client.open().await?;
    Ok(client.authenticate(&filled.device_password).await.is_ok())
}

/// One line for each kind of data.
pub async fn read(site: &Site<'_>, filled: &Filled) -> Result<Vec<String>> {
    let server = &site.server;
    let mut anna = log_in(server, "anna").await?;
    run(server, "group sync localhost", "").await?;
    let mut lines = Vec::new();
    let mut requests = Vec::from(OWN_DATA.map(|(_, get)| get.to_owned()));
    requests.push(format!("{PRIVATE}/></query>"));
    for request in requests {
        let answer = anna.ask("get", "read", &request).await?;
        // The payload's own attributes include the roster's version, which a restore advances.
        let parts = answer.children().flat_map(|payload| payload.children());
        let content = Vec::from_iter(parts.map(|part| part.to_string()));
        lines.push(format!("{request}: {content:?}"));
    }
    for archive in ["anna@localhost", ROOM] {
        lines.push(format!(
            "messages of {archive}: {}",
            archived(&mut anna, archive).await?
        ));
    }
    anna.close().await?;

    let browser = Browser::new(server, site.bucket.as_ref())?;
    for url in &filled.files {
        let response = browser.get(url, "").await?;
        lines.push(format!("{url}: {} {:?}", response.status, response.body));
    }
    lines.push(format!(
        "device password: {}",
        has_device(site, filled).await?
    ));
    let pushed = Value::from(server.json_rows(&["push", "test", "anna@localhost"])?);
    lines.push(format!(
        "push registration: {}",
        pushed.to_string().contains("push.localhost")
    ));
    let room = Value::from(server.json_rows(&["room", "show", ROOM])?);
    lines.push(format!(
        "room: {} {}",
        room[0]["owners"], room[0]["members"]
    ));
    let group = run(server, "group show Class@localhost", "").await?;
    lines.push(format!("the group has its room: {}", group.contains(ROOM)));
    let audit = run(server, "audit", "").await?;
    lines.push(format!("audit log: {}", audit.contains("group-set")));
    Ok(lines)
}
