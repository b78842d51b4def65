//! Finds the erased accounts of which a restored database has only room messages, for example because they were removed earlier.

use std::collections::{BTreeMap, BTreeSet};

use eider_config::Config;
use eider_core::account::changes::Account;
use eider_storage::{AccountId, RoomsListed, Storage};
use eider_xmpp::jid::BareJid;

use super::{DueErasures, PAGE, RoomScope};
use crate::protocol::Failure;

/// The senders of room messages that have to be erased again.
pub(super) struct Senders {
    /// Those without an account, each with the widest scope of its erasures.
    pub removed: Vec<(Account, RoomScope)>,
    /// The addresses of those with messages in a room that is not served. Only a running room can retract them.
    pub waiting: BTreeSet<String>,
}

pub(super) async fn find(
    storage: &dyn Storage,
    config: &Config,
    due: &DueErasures<'_>,
) -> Result<Senders, Failure> {
    let (mut senders, mut later_holders) = (BTreeMap::new(), BTreeSet::new());
    let mut waiting = BTreeSet::new();
    let served = BTreeSet::from_iter(config.hosts.iter().map(|host| host.rooms_domain()));
    for service in storage.erasure_room_services().await? {
        let (is_served, mut after) = (served.contains(&service), None);
        loop {
            let page = storage.room_list(&service, RoomsListed::All, after.as_deref(), PAGE);
            let page = page.await?;
            let Some(last) = page.last() else { break };
            after = Some(last.name.clone());
            for room in page {
                for (sender, scope) in erased_senders(storage, room.id, due).await? {
                    match scope {
                        Some(scope) if is_served => _ = senders.insert(sender, scope),
                        Some(RoomScope::Host) if !is_of_host(&service, &sender) => {}
                        Some(_) => _ = waiting.insert(sender),
                        None => _ = later_holders.insert(sender),
                    }
                }
            }
        }
    }

    let mut removed = Vec::new();
    for (sender, scope) in senders {
        if !later_holders.contains(&sender)
            && let Ok(jid) = BareJid::parse(&sender)
        {
            let account = Account::of(&jid);
            let found = storage.account_login(&account.host, &account.localpart);
            if found.await?.is_none() {
                removed.push((account, scope));
            } else {
                tracing::warn!(
                    account = sender,
                    "an erased account's room messages stay, because its name has a new holder"
                );
            }
        }
    }
    Ok(Senders { removed, waiting })
}

/// Whether a rooms domain belongs to the sender's host.
fn is_of_host(service: &str, sender: &str) -> bool {
    service.split_once('.').map(|(_, host)| host) == sender.split_once('@').map(|(_, host)| host)
}

/// A room's senders whom `due` names. Each has no scope if its messages must stay, for example because the last one is newer than
/// the erasure, and so from a later holder of the name.
async fn erased_senders(
    storage: &dyn Storage,
    room: AccountId,
    due: &DueErasures<'_>,
) -> Result<Vec<(String, Option<RoomScope>)>, Failure> {
    let (mut found, mut after) = (Vec::new(), String::new());
    loop {
        let page = storage.archive_peers(room, &after, PAGE).await?;
        let is_last = page.len() < PAGE as usize;
        for (sender, wrote_at) in page {
            if !due.of(&sender).is_empty() {
                found.push((
                    sender.clone(),
                    due.widest_since(&sender, wrote_at).flatten(),
                ));
            }
            after = sender;
        }
        if is_last {
            return Ok(found);
        }
    }
}
