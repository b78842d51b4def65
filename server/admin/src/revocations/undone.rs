//! Tells the operator what `eider restore --undo-since` has given back, so that she can take away again what was intended.

use std::collections::HashSet;

use eider_storage::{Error, LostDeletion, Revocation, RevocationKind, Revoked, Storage};

/// A phrase for everything that these revocations would have taken away. `changes` describes what the others have taken.
pub(super) async fn describe(
    storage: &dyn Storage,
    undone: &[Revocation],
    changes: &[String],
) -> Result<Vec<String>, Error> {
    // A password that an earlier revocation has made unusable differs from any later one, but is not given back.
    let changes: HashSet<&String> = changes.iter().collect();
    let stays_revoked = |effect: &Revoked| {
        matches!(effect, Revoked::Password(_))
            && changes.contains(&super::describe::describe(effect.clone()))
    };

    let (mut phrases, mut messages, mut chats) = (Vec::new(), 0, 0);
    for revocation in undone {
        if !RevocationKind::of(&revocation.subject).deletes_texts() {
            let mut effects = storage.revocation_effects(revocation).await?;
            effects.retain(|effect| !stays_revoked(effect));
            phrases.extend(effects.into_iter().map(phrase));
            continue;
        }
        match storage.revocation_deletion(revocation).await? {
            Some(LostDeletion::Message { .. }) => messages += 1,
            Some(LostDeletion::Chats { .. }) => chats += 1,
            Some(LostDeletion::History { address, .. }) => {
                phrases.push(format!("the clearing of the archive of {address}"));
            }
            Some(LostDeletion::VCardField { address, name, .. }) => {
                phrases.push(format!("the removal of {name} from the vCard of {address}"));
            }
            None => {}
        }
    }
    phrases.dedup();
    if messages + chats > 0 {
        phrases.push(format!(
            "users' deletions, as far as the backup has the texts; copies of messages: {messages}, chats: {chats}"
        ));
    }
    Ok(phrases)
}

fn phrase(revoked: Revoked) -> String {
    let (what, of) = match revoked {
        Revoked::ApiToken(name) => ("the revocation of the API token", name),
        Revoked::Account(account) => ("the disabling or removal of", account),
        Revoked::LaterAccount(host) => ("the disabling of a newer account of", host),
        Revoked::Password(account) => ("the new password of", account),
        Revoked::Devices(account) => ("the logout of devices of", account),
        Revoked::Link { id, of } => ("the end of the link", format!("{id} of {of}")),
        Revoked::LinkUses { id, of } => ("uses of the link", format!("{id} of {of}")),
        Revoked::Hook(name) => ("the removal of the hook", name),
        Revoked::Component(name) => ("the removal of the component", name),
        Revoked::Host(name) => ("the removal of the host", name),
        Revoked::HostOptions(host, keys) => {
            return format!("the stricter {} of the host {host}", keys.join(", "));
        }
        Revoked::Admin { account, host } => {
            return format!("the removal of {account} from the admins of {host}");
        }
        Revoked::Group { account, group } => {
            return format!("the removal of {account} from the group {group}");
        }
        Revoked::Viewers(group) => ("the hiding of the group", group),
        Revoked::Files(of) => ("the deletion of files of", of),
        Revoked::Room(room) => ("the destruction of the room", room),
        Revoked::LostRoom(room) => ("the reservation of the name of", room),
        Revoked::RoomSettings { room, .. } => ("the new settings of the room", room),
        Revoked::RoomSubject(room) => ("the removal of the subject of", room),
        Revoked::Member { room, jid, now, .. } => {
            return format!("the affiliation {now} of {jid} in {room}");
        }
        Revoked::Muted { room, jid } => ("the muting of", format!("{jid} in {room}")),
        Revoked::Affiliate { service, node, jid } => {
            return format!("the lost rights of {jid} in {}", pubsub(&service, &node));
        }
        Revoked::Blocks(account) => ("the newest privacy choices of", account),
        Revoked::Contacts(account) => ("the removal of contacts of", account),
        Revoked::Bookmarks(account) => ("the end of autojoin in bookmarks of", account),
        Revoked::Policy(arguments) => {
            return format!("the contact policy from `eider user {arguments} --talks-to`");
        }
        Revoked::Trust(account) => ("the lower trust of", account),
        Revoked::Node(service, node) => ("the restriction of", pubsub(&service, &node)),
        Revoked::DeletedNode(service, node) => ("the deletion of", pubsub(&service, &node)),
        Revoked::DeletedItems(service, node) => ("deletions in", pubsub(&service, &node)),
        Revoked::Profile(account, field) => {
            return format!("the removal of the {field} from the profile of {account}");
        }
        Revoked::Report(id) => ("the closing of the report", id),
    };
    format!("{what} {of}")
}

fn pubsub(service: &str, node: &str) -> String {
    format!("the pubsub node {node:?} of {service}")
}
