//! The entries of the list whose messages cannot be erased yet. Only a room that is served can retract a message, and a member
//! below `FeatureLevel::V0_7` cannot stop at the time of the erasure.
//!
//! These entries do not stay due, because a starting member waits for the due ones.

use std::collections::BTreeSet;

use eider_config::Config;
use eider_storage::Storage;

use super::list;
use super::senders::served_services;
use crate::protocol::Failure;

/// The key of `meta`, with one entry per line. While there are entries, it also has the [`pass_line`] of the last pass.
const KEY: &str = "erasures_waiting";

fn parse(stored: &[u8]) -> BTreeSet<String> {
    let text = String::from_utf8_lossy(stored);
    text.lines().map(str::to_owned).collect()
}

pub(super) async fn read(storage: &dyn Storage) -> Result<BTreeSet<String>, Failure> {
    Ok(parse(&storage.meta_get(KEY).await?.unwrap_or_default()))
}

/// The line that records a successful pass over the rooms, as a hash of all that its result depends on. It is not a valid
/// entry, so the next pass removes it with the finished ones.
pub(super) fn pass_line(config: &Config, is_upgraded: bool, lines: &[String]) -> String {
    let served = served_services(config);
    let is_entry = |line: &&String| list::Entry::parse(line).is_some();
    let entries = BTreeSet::from_iter(lines.iter().filter(is_entry));
    let inputs = format!("{is_upgraded} {served:?} {entries:?}");
    format!("pass {}", list::digest(KEY, &inputs))
}

/// Removes lines and then adds others, and keeps those that a concurrent erasure adds.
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
        for entry in removed {
            entries.remove(entry);
        }
        entries.extend(added.iter().cloned());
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
    let served = served_services(config);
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
