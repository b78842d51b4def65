//! Deletes the rooms and pubsub nodes that nobody could use any more once an account is removed.

use eider_config::Config;
use eider_storage::{
    Cause, Error, HookEvent, PubsubNode, PubsubRelation, RoomRecord, Storage, Timestamp,
};
use eider_xmpp::jid::BareJid;
use serde::Deserialize;
use serde_json::json;

use super::changes::{Account, AccountChanges};
use super::{restricted_nodes, succession};
use crate::automatic;
use crate::hooks::room_members;

/// The maximum number of batches of a destroyed room's archive that are deleted here. Background maintenance deletes the rest.
const SWEEP_STEPS: usize = 100;

/// Deletes the account's abandoned rooms and nodes, and hands over the rooms of which it is the last owner. This must run before
/// the account is removed, which deletes its affiliations. Returns the hook events for leaving its other rooms.
/// The refusals in memory that name the account are deleted too.
///
/// # Errors
/// If storage fails. Running it again continues with what is left.
pub(super) async fn delete(
    changes: &AccountChanges,
    storage: &dyn Storage,
    config: &Config,
    account: &str,
) -> Result<Vec<HookEvent>, Error> {
    let (refusals, peers) = (&changes.cache.refusals, &changes.sessions.peers);
    refusals.forget(peers, account).await;

    for host in &config.hosts {
        let service = host.rooms_domain();
        let (mut destroyed, mut nodes) = (0, 0);
        for room in sole_rooms(storage, &service, account).await? {
            // A temporary room would end anyway, because nobody can be in it.
            if room.settings.persistent
                && may_have_messages_of_others(storage, &room, account).await
            {
                continue;
            }
            destroyed += destroy_room(changes, storage, config, &service, &room, account).await?;
        }
        if let Ok(service) = BareJid::parse(&host.pubsub_domain()) {
            let mut unused = Vec::new();
            for node in sole_nodes(storage, service.as_str(), account).await? {
                if !has_posts_for_others(storage, service.as_str(), &node, account).await? {
                    unused.push(node);
                }
            }
            nodes = delete_nodes(storage, &service, &unused).await?;
            restricted_nodes::close(&changes.cache, storage, host, account).await?;
        }
        record(storage, &host.name, destroyed, nodes).await;
    }
    succession::hand_over(changes, storage, config, account).await?;
    room_members::account_removed(storage, config, account).await
}

/// The members-only rooms of which the account is the last owner, admin or member.
async fn sole_rooms(
    storage: &dyn Storage,
    service: &str,
    account: &str,
) -> Result<Vec<RoomRecord>, Error> {
    let mut rooms = storage.room_list_sole(service, account).await?;
    rooms.retain(is_members_only);
    Ok(rooms)
}

/// Whether a room's archive has another sender, or cannot be read. The room itself counts as a sender, because it stands in for
/// unknown ones, such as those of imported messages.
async fn may_have_messages_of_others(
    storage: &dyn Storage,
    room: &RoomRecord,
    account: &str,
) -> bool {
    // Of two senders, at least one is not the account.
    match storage.archive_peers(room.id, "", 2).await {
        Ok(senders) => senders.iter().any(|(sender, _)| sender != account),
        // The outage of an archive database must neither prevent the removal nor lose messages.
        Err(error) => {
            tracing::warn!(room = room.name, account, %error, "room kept because its archive cannot be read");
            true
        }
    }
}

/// Destroys a room with its archive. Returns the number of destroyed rooms, which is 0 if the stored name is invalid.
async fn destroy_room(
    changes: &AccountChanges,
    storage: &dyn Storage,
    config: &Config,
    service: &str,
    room: &RoomRecord,
    account: &str,
) -> Result<u32, Error> {
    let Ok(room) = BareJid::parse(&format!("{}@{service}", room.name)) else {
        return Ok(0);
    };
    changes.end_room(config, &room, None, None).await?;
    tracing::info!(%room, account, "room destroyed because its last member's account was removed");

    for _ in 0..SWEEP_STEPS {
        if storage.sweep(Timestamp::default()).await? == 0 {
            break;
        }
    }
    Ok(1)
}

/// Whether a room is members-only, according to the configuration that the room service has stored.
fn is_members_only(room: &RoomRecord) -> bool {
    #[derive(Deserialize)]
    struct Stored {
        members_only: bool,
    }
    serde_json::from_slice::<Stored>(&room.settings.config).is_ok_and(|room| room.members_only)
}

/// Deletes the members-only rooms that have no other member and the nodes that only this account publishes to, also those that a
/// removal keeps for other people's sake. This must run before an account is erased or deletes itself.
///
/// # Errors
/// If storage fails. Running it again continues with what is left.
pub async fn erase_rooms_and_nodes(
    changes: &AccountChanges,
    storage: &dyn Storage,
    config: &Config,
    account: &Account,
) -> Result<(), Error> {
    // An address that has no account keeps its rooms and nodes.
    if storage
        .account_id(&account.host, &account.localpart)
        .await?
        .is_none()
    {
        return Ok(());
    }

    let jid = account.jid();
    for host in &config.hosts {
        let service = host.rooms_domain();
        let (mut destroyed, mut deleted) = (0, 0);
        for room in sole_rooms(storage, &service, &jid).await? {
            destroyed += destroy_room(changes, storage, config, &service, &room, &jid).await?;
        }
        if let Ok(service) = BareJid::parse(&host.pubsub_domain()) {
            let nodes = sole_nodes(storage, service.as_str(), &jid).await?;
            deleted = delete_nodes(storage, &service, &nodes).await?;
        }
        record(storage, &host.name, destroyed, deleted).await;
    }
    Ok(())
}

/// Deletes the nodes that a removal has kept, if their author is erased. A removal leaves no affiliation, so these are the nodes
/// without an owner or publisher whose posts all come from one account. `is_erased` gets its bare JID and its last post's time.
///
/// # Errors
/// If storage fails. Running it again continues with what is left.
pub async fn erase_kept_nodes(
    storage: &dyn Storage,
    config: &Config,
    is_erased: &(dyn Fn(&str, Timestamp) -> bool + Sync),
) -> Result<(), Error> {
    for host in &config.hosts {
        let Ok(service) = BareJid::parse(&host.pubsub_domain()) else {
            continue;
        };
        let domain = service.as_str();
        let mut nodes = Vec::new();
        for name in storage.erasure_ownerless_nodes(domain).await? {
            let Some(node) = storage.pubsub_node(domain, &name).await? else {
                continue;
            };
            let Some(last) = storage.pubsub_items(domain, &name, 1).await?.pop() else {
                continue;
            };
            let author = last.publisher.split('/').next().unwrap_or_default();
            if is_erased(author, last.at)
                && !storage.pubsub_has_items_of_others(node.id, author).await?
            {
                nodes.push(node);
            }
        }
        let deleted = delete_nodes(storage, &service, &nodes).await?;
        record(storage, &host.name, 0, deleted).await;
    }
    Ok(())
}

/// Adds the numbers of deleted rooms and nodes to the audit log, if there are any.
async fn record(storage: &dyn Storage, host: &str, rooms: u32, nodes: u32) {
    if rooms + nodes > 0 {
        let details = json!({ "cause": "their last user's account is removed", "rooms": rooms, "nodes": nodes });
        automatic::record(storage, Some(host), "leftovers-deleted", details).await;
    }
}

/// The nodes of which the account is the last owner or publisher, and which hold no posts by other people.
async fn sole_nodes(
    storage: &dyn Storage,
    domain: &str,
    account: &str,
) -> Result<Vec<PubsubNode>, Error> {
    let publishes =
        |one: &&PubsubRelation| matches!(&*one.state, "owner" | "publisher" | "publish-only");
    let own = storage
        .pubsub_affiliations(domain, None, Some(account))
        .await?;
    let mut nodes = Vec::new();
    for name in own.iter().filter(publishes).map(|one| one.node.as_str()) {
        let all = storage
            .pubsub_affiliations(domain, Some(name), None)
            .await?;
        if all.iter().filter(publishes).any(|one| one.jid != account) {
            continue;
        }
        let Some(node) = storage.pubsub_node(domain, name).await? else {
            continue;
        };
        if !storage.pubsub_has_items_of_others(node.id, account).await? {
            nodes.push(node);
        }
    }
    Ok(nodes)
}

/// Whether a node has posts, and members or subscribers other than the account. A node in a collection may have that collection's
/// subscribers. An empty node does not count, because a later erasure could not tell whose it was.
async fn has_posts_for_others(
    storage: &dyn Storage,
    domain: &str,
    node: &PubsubNode,
    account: &str,
) -> Result<bool, Error> {
    if storage.pubsub_item_count(node.id).await? == 0 {
        return Ok(false);
    }

    let name = Some(node.node.as_str());
    let own = storage
        .pubsub_subscriptions_of(domain, name, account)
        .await?;
    if node.collection.is_some() || node.subscriptions > own.len() as u64 {
        return Ok(true);
    }

    let affiliations = storage.pubsub_affiliations(domain, name, None).await?;
    Ok(affiliations
        .iter()
        .any(|one| one.state == "member" && one.jid != account))
}

/// Deletes these nodes, and returns their number.
async fn delete_nodes(
    storage: &dyn Storage,
    service: &BareJid,
    nodes: &[PubsubNode],
) -> Result<u32, Error> {
    let mut deleted = 0;
    for node in nodes {
        let name = node.node.as_str();
        // A pending deletion notification delays the removal of the items, so create one only if somebody could receive it.
        let is_followed = node.subscriptions > 0 || node.collection.is_some();
        let id = format!("deleted-{}", node.id);
        let deletion_notification =
            is_followed.then(|| eider_pubsub::deletion_notification(service, &id, name));
        storage
            .pubsub_delete(
                service.as_str(),
                node.id,
                deletion_notification.as_deref(),
                Cause::Consequence,
            )
            .await?;
        tracing::info!(%service, node = name, "pubsub node deleted because its last publisher's account was removed");
        deleted += 1;
    }
    Ok(deleted)
}
