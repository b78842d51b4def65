//! Returns the throwaway accounts to their initial state, by requests that any client may send.

use super::remote::{ITEMS, PUBSUB, Remote, delete_node, destroy, query, request};
use super::rules::Rules;
use crate::scripts::client::Client;
use crate::scripts::xml::{self, Node};
use anyhow::{Result, bail};

const ROSTER: &str = "jabber:iq:roster";
const PRIVACY: &str = "jabber:iq:privacy";
const RESOURCE: &str = "reset";

/// Resets all accounts before the first case, unless one of them has contacts that no script added.
pub async fn begin(remote: &Remote, rules: &Rules) -> Result<()> {
    let users: Vec<&str> = remote
        .accounts
        .iter()
        .map(|(user, _)| user.as_str())
        .collect();
    for user in &users {
        let (mut client, own) = (remote.log_in(user, RESOURCE).await?, remote.jid(user));
        let roster = query(&mut client, &own, ROSTER).await?;
        client.close().await?;
        let mut contacts = roster.iter().filter_map(|item| item.attr("jid"));
        if let Some(contact) = contacts.find(|jid| !is_throwaway(remote, jid)) {
            bail!(
                "{own} has the contact {contact}, so it does not look like a throwaway account; use a new one"
            );
        }
    }
    accounts(remote, rules, &users, &[]).await
}

/// Whether this is one of the accounts, or an address that a script made up.
fn is_throwaway(remote: &Remote, jid: &str) -> bool {
    let user = jid
        .strip_suffix(remote.jid("").as_str())
        .unwrap_or_default();
    user.starts_with("nobody-") || remote.accounts.iter().any(|(name, _)| name == user)
}

/// Resets these accounts, and destroys these rooms. A server refuses the requests that it does not support.
pub async fn accounts(
    remote: &Remote,
    rules: &Rules,
    users: &[&str],
    rooms: &[String],
) -> Result<()> {
    let mut clients = Vec::new();
    for user in users {
        let (mut client, own) = (remote.log_in(user, RESOURCE).await?, remote.jid(user));
        for payload in &rules.reset {
            request(&mut client, "set", &own, payload).await?;
        }
        for list in query(&mut client, &own, PRIVACY).await? {
            if let Some(name) = list.attr("name").filter(|_| list.name == "list") {
                let removal = format!(
                    "<query xmlns='{PRIVACY}'><list name='{}'/></query>",
                    xml::escape(name)
                );
                request(&mut client, "set", &own, &removal).await?;
            }
        }
        // Presence fetches the offline messages and the subscription requests.
        client.send(b"<presence/>").await?;
        client.barrier().await?;
        clients.push(client);
    }
    for client in &mut clients {
        for room in rooms {
            destroy(client, room).await?;
        }
        delete_nodes(remote, client).await?;
        remove_contacts(remote, client).await?;
    }
    for client in &mut clients {
        client.barrier().await?;
    }
    for client in &mut clients {
        client.close().await?;
    }
    Ok(())
}

/// Deletes the account's PEP nodes, and the nodes of the pubsub service that it owns and that are named after an account.
async fn delete_nodes(remote: &Remote, client: &mut Client) -> Result<()> {
    let own = remote.jid(&client.user);
    for item in query(client, &own, ITEMS).await? {
        if let Some(node) = item.attr("node") {
            delete_node(client, &own, node).await?;
        }
    }
    let Some(service) = remote.services.get("pubsub") else {
        return Ok(());
    };
    let payload = format!("<pubsub xmlns='{PUBSUB}'><affiliations/></pubsub>");
    let answer = request(client, "get", service, &payload).await?;
    for affiliation in answer
        .children()
        .flat_map(Node::children)
        .flat_map(Node::children)
    {
        let node = affiliation.attr("node").unwrap_or_default();
        let is_ours = remote.accounts.iter().any(|(user, _)| node.ends_with(user));
        if is_ours && affiliation.attr("affiliation") == Some("owner") {
            delete_node(client, service, node).await?;
        }
    }
    Ok(())
}

async fn remove_contacts(remote: &Remote, client: &mut Client) -> Result<()> {
    let own = remote.jid(&client.user);
    let contacts = query(client, &own, ROSTER).await?;
    for node in std::mem::take(&mut client.queue) {
        let from = node.attr("from").unwrap_or_default();
        if node.attr("type") == Some("subscribe") && is_throwaway(remote, from) {
            let refusal = format!("<presence type='unsubscribed' to='{}'/>", xml::escape(from));
            client.send(refusal.as_bytes()).await?;
        }
    }
    let jids: Vec<&str> = contacts
        .iter()
        .filter_map(|item| item.attr("jid"))
        .collect();
    for jid in jids {
        let removal = format!(
            "<query xmlns='{ROSTER}'><item jid='{}' subscription='remove'/></query>",
            xml::escape(jid)
        );
        request(client, "set", &own, &removal).await?;
    }
    Ok(())
}
