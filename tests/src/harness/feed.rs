//! Numbered items on the nodes of a pubsub service, to check that subscribers get each once and in order.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use super::Server;
use crate::scripts::client::{Client, Received};
use crate::scripts::run::PASSWORD;

/// The service's address.
pub const SERVICE: &str = "pubsub.localhost";
const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
const EVENT: &str = "http://jabber.org/protocol/pubsub#event";
/// The time for a failover and the pause that follows it.
const FAILOVER: Duration = Duration::from_secs(50);

/// Logs in and sends presence, so that notifications arrive.
pub async fn log_in(server: &Server, user: &str) -> Result<Client> {
    let mut client = Client::connect(server, user, false).await?;
    client.open().await?;
    client.start_tls().await?;
    client.authenticate(PASSWORD).await?;
    client.bind("feed").await?;
    client.send(b"<presence/>").await?;
    client.barrier().await?;
    Ok(client)
}

/// Sends a request that must succeed.
async fn ask(client: &mut Client, request: &str) -> Result<()> {
    let iq = format!(
        "<iq type='set' id='feed' to='{SERVICE}'><pubsub xmlns='{PUBSUB}'>{request}</pubsub></iq>"
    );
    client.send(iq.as_bytes()).await?;
    let answer = client.until(|node| node.attr("id") == Some("feed")).await?;
    ensure!(answer.attr("type") == Some("result"), "{answer}");
    Ok(())
}

/// Creates a node whose notifications have this type: `headline`, or `normal` to have them stored.
pub async fn create(owner: &mut Client, node: &str, kind: &str) -> Result<()> {
    let request = format!(
        "<create node='{node}'/><configure><x xmlns='jabber:x:data' type='submit'>\
         <field var='FORM_TYPE' type='hidden'><value>{PUBSUB}#node_config</value></field>\
         <field var='pubsub#notification_type'><value>{kind}</value></field></x></configure>"
    );
    ask(owner, &request).await
}

/// Subscribes one of the client's addresses.
pub async fn subscribe(client: &mut Client, node: &str, jid: &str) -> Result<()> {
    ask(client, &format!("<subscribe node='{node}' jid='{jid}'/>")).await
}

/// Publishes an item. [`expect`] needs its id to be a number.
pub async fn publish(owner: &mut Client, node: &str, id: impl Display, text: &str) -> Result<()> {
    let request = format!(
        "<publish node='{node}'><item id='{id}'><x xmlns='urn:example'>{text}</x></item></publish>"
    );
    ask(owner, &request).await
}

/// Reads the items `first..=last` of each of these nodes. Fails if one is missing, repeated or out of order.
pub async fn expect(
    client: &mut Client,
    nodes: &[String],
    (first, last): (u32, u32),
) -> Result<()> {
    let mut next: BTreeMap<&str, u32> = nodes.iter().map(|node| (node.as_str(), first)).collect();
    while next.values().any(|next| *next <= last) {
        let message = match client.receive(FAILOVER).await? {
            Received::Node(message) => message,
            other => bail!("waited for the items {next:?}, got {other:?}"),
        };
        let Some(event) = message.child("event", EVENT) else {
            continue;
        };
        let unexpected = || format!("unexpected notification: {message}");
        let items = event.child("items", EVENT).with_context(unexpected)?;
        let node = items.attr("node").unwrap_or_default();
        let number = items.child("item", EVENT).and_then(|item| item.attr("id"));
        let wanted = next.get_mut(node).with_context(unexpected)?;
        ensure!(
            number == Some(wanted.to_string().as_str()),
            "node {node}: expected item {wanted}, got {number:?}"
        );
        *wanted += 1;
    }
    Ok(())
}
