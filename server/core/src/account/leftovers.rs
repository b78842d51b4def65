//! Deletes the rooms and pubsub nodes that nobody could use any more once an account is removed.

use eider_config::Config;
use eider_storage::{Cause, Error, HookEvent, PubsubRelation, RoomRecord, Storage, Timestamp};
use eider_xmpp::jid::BareJid;
use serde::Deserialize;
use serde_json::json;

use super::changes::AccountChanges;
use super::succession;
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
        let rooms = storage.room_list_sole(&service, account).await?;
        let (mut destroyed, mut nodes) = (0_u32, 0);
        for room in rooms.iter().filter(|room| is_members_only(room)) {
            let Ok(room) = BareJid::parse(&format!("{}@{service}", room.name)) else {
                continue;
            };
            changes.end_room(config, &room, None, None).await?;
            destroyed += 1;
            tracing::info!(%room, account, "room destroyed because its last member's account was removed");
            for _ in 0..SWEEP_STEPS {
                if storage.sweep(Timestamp::default()).await? == 0 {
                    break;
                }
            }
        }
        if let Ok(service) = BareJid::parse(&host.pubsub_domain()) {
            nodes = delete_nodes(storage, &service, account).await?;
        }
        if destroyed + nodes > 0 {
            let details = json!({ "cause": "their last user's account is removed", "rooms": destroyed, "nodes": nodes });
            automatic::record(storage, Some(&host.name), "leftovers-deleted", details).await;
        }
    }
    succession::hand_over(changes, storage, config, account).await?;
    room_members::account_removed(storage, config, account).await
}

/// Whether a room is members-only, according to the configuration that the room service has stored.
fn is_members_only(room: &RoomRecord) -> bool {
    #[derive(Deserialize)]
    struct Stored {
        members_only: bool,
    }
    serde_json::from_slice::<Stored>(&room.settings.config).is_ok_and(|room| room.members_only)
}

/// Deletes the nodes of which the account is the last owner or publisher, unless they hold other people's posts. Returns
/// their number.
async fn delete_nodes(
    storage: &dyn Storage,
    service: &BareJid,
    account: &str,
) -> Result<u32, Error> {
    let publishes =
        |one: &&PubsubRelation| matches!(&*one.state, "owner" | "publisher" | "publish-only");
    let domain = service.as_str();
    let own = storage
        .pubsub_affiliations(domain, None, Some(account))
        .await?;
    let mut deleted = 0;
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
        if storage.pubsub_has_items_of_others(node.id, account).await? {
            continue;
        }
        // A pending deletion notification delays the removal of the items, so create one only if somebody could receive it.
        let is_followed = node.subscriptions > 0 || node.collection.is_some();
        let id = format!("deleted-{}", node.id);
        let deletion_notification =
            is_followed.then(|| eider_pubsub::deletion_notification(service, &id, name));
        storage
            .pubsub_delete(
                domain,
                node.id,
                deletion_notification.as_deref(),
                Cause::Consequence,
            )
            .await?;
        tracing::info!(%service, node = name, account, "pubsub node deleted because its last publisher's account was removed");
        deleted += 1;
    }
    Ok(deleted)
}
