//! The entries of the list whose messages are in rooms that are not served. Only a running room can retract a message.
//!
//! These entries do not stay due, because a starting member waits for the due ones.

use std::collections::BTreeSet;

use eider_config::Config;
use eider_storage::Storage;

use crate::protocol::Failure;

/// The key of `meta`, with one entry per line.
const KEY: &str = "erasures_waiting";

fn parse(stored: &[u8]) -> BTreeSet<String> {
    let text = String::from_utf8_lossy(stored);
    text.lines().map(str::to_owned).collect()
}

pub(super) async fn read(storage: &dyn Storage) -> Result<BTreeSet<String>, Failure> {
    Ok(parse(&storage.meta_get(KEY).await?.unwrap_or_default()))
}

/// Adds and removes entries, and keeps those that a concurrent erasure adds.
pub(super) async fn update(
    storage: &dyn Storage,
    added: &[String],
    removed: &[String],
) -> Result<(), Failure> {
    if added.is_empty() && removed.is_empty() {
        return Ok(());
    }
    loop {
        let old = storage.meta_init(KEY, added.join("\n").as_bytes()).await?;
        let mut entries = parse(&old);
        entries.extend(added.iter().cloned());
        for entry in removed {
            entries.remove(entry);
        }
        let new = Vec::from_iter(entries).join("\n");
        if storage.meta_swap(KEY, &old, new.as_bytes()).await? {
            return Ok(());
        }
    }
}

/// Whether a room that is not served has messages of a bare JID.
pub(super) async fn has_messages(
    storage: &dyn Storage,
    config: &Config,
    sender: &str,
) -> Result<bool, Failure> {
    let served = BTreeSet::from_iter(config.hosts.iter().map(|host| host.rooms_domain()));
    for service in storage.erasure_room_services().await? {
        if !served.contains(&service) {
            let rooms = storage.room_list_with_sender(&service, sender, "", 1);
            if !rooms.await?.is_empty() {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
