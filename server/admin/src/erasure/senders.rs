//! Finds the room messages that an erasure has not reached: those that a restore has brought back without their account, and
//! those in the rooms of a host that was not served.

use std::collections::{BTreeMap, BTreeSet};

use eider_config::Config;
use eider_storage::{AccountId, RoomsListed, Storage, Timestamp};

use super::{DueErasures, PAGE, RoomScope};
use crate::protocol::Failure;

/// An erased address that rooms still have messages of.
#[derive(Default)]
pub(super) struct Sender {
    /// The time of the newest message. A message that is newer than an erasure is from a later holder of the name.
    pub wrote_at: Timestamp,
    /// Whether an erasure covers one of these rooms that is not served.
    pub is_waiting: bool,
}

/// The domains of the hosts' room services.
pub(super) fn served_services(config: &Config) -> BTreeSet<String> {
    BTreeSet::from_iter(config.hosts.iter().map(|host| host.rooms_domain()))
}

/// The senders by their bare JIDs.
pub(super) async fn find(
    storage: &dyn Storage,
    config: &Config,
    erasures: &DueErasures<'_>,
) -> Result<BTreeMap<String, Sender>, Failure> {
    let mut senders = BTreeMap::<String, Sender>::new();
    let served = served_services(config);
    for service in storage.erasure_room_services().await? {
        let (is_served, mut after) = (served.contains(&service), None);
        loop {
            let page = storage.room_list(&service, RoomsListed::All, after.as_deref(), PAGE);
            let page = page.await?;
            let Some(last) = page.last() else { break };
            after = Some(last.name.clone());
            for room in page {
                for (jid, wrote_at) in erased_senders(storage, room.id, erasures).await? {
                    let is_covered = match erasures.widest_since(&jid, Timestamp::default()) {
                        Some(Some(RoomScope::All)) => true,
                        Some(Some(RoomScope::Host)) => is_of_host(&service, &jid),
                        _ => false,
                    };
                    let sender = senders.entry(jid).or_default();
                    sender.wrote_at = sender.wrote_at.max(wrote_at);
                    sender.is_waiting |= is_covered && !is_served;
                }
            }
        }
    }
    Ok(senders)
}

/// Whether a rooms domain belongs to the sender's host.
fn is_of_host(service: &str, sender: &str) -> bool {
    service.split_once('.').map(|(_, host)| host) == sender.split_once('@').map(|(_, host)| host)
}

/// A room's senders whom `erasures` name, each with the time of its newest message.
async fn erased_senders(
    storage: &dyn Storage,
    room: AccountId,
    erasures: &DueErasures<'_>,
) -> Result<Vec<(String, Timestamp)>, Failure> {
    let (mut found, mut after) = (Vec::new(), String::new());
    loop {
        let page = storage.archive_peers(room, &after, PAGE).await?;
        let is_last = page.len() < PAGE as usize;
        for (sender, wrote_at) in page {
            if !erasures.of(&sender).is_empty() {
                found.push((sender.clone(), wrote_at));
            }
            after = sender;
        }
        if is_last {
            return Ok(found);
        }
    }
}
