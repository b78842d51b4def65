//! Remembers what imports have put into a shared group, so that a later pass can tell on which server it has changed.
//!
//! The command changes groups with the ordinary operations, and chooses the text of each *entry*, such as a member.

use std::collections::{BTreeMap, HashSet};

use eider_storage::{Error, ImportMark, NO_OWNER, Storage};
use eider_xmpp::payload::vcard::hex;

use super::merge::{digest_of, encode};
use super::owner::Owner;
use crate::groups::rooms::named_groups;
use crate::operations::import::{ImportGroupMark, ImportGroupMarked, member_entry};

/// The marks outlast the group and its members, so their keys are digests.
fn key(host: &str, group: &str, entry: &str) -> String {
    let digest = digest_of(Some(&encode(&(host, group, entry))));
    format!("group {}", hex(&digest))
}

/// Those of the request's entries that have a mark.
///
/// # Errors
/// If the database fails.
pub async fn get(storage: &dyn Storage, request: ImportGroupMarked) -> Result<Vec<String>, Error> {
    let ImportGroupMarked {
        host,
        name,
        mut entries,
    } = request;
    let keys = Vec::from_iter(entries.iter().map(|entry| key(&host, &name, entry)));
    let marks = storage.import_marks(NO_OWNER, &keys).await?;
    let marked: HashSet<String> = marks.into_iter().map(|mark| mark.key).collect();
    entries.retain(|entry| marked.contains(&key(&host, &name, entry)));
    Ok(entries)
}

/// Whether these grants name a group into which an import has put the account, and which it has since lost on Eider, also by a
/// renaming. Such a grant would never end.
pub(super) async fn names_lost_group(owner: &Owner<'_>, grants: &str) -> Result<bool, Error> {
    let mut names = named_groups(grants);
    if names.is_empty() {
        return Ok(false);
    }
    for group in owner.storage.group_memberships(owner.id).await? {
        names.remove(&group.name);
    }

    let entry = member_entry(owner.jid.as_str());
    let keys = Vec::from_iter(
        names
            .iter()
            .map(|name| key(owner.jid.domain(), name, &entry)),
    );
    Ok(!keys.is_empty()
        && !owner
            .storage
            .import_marks(NO_OWNER, &keys)
            .await?
            .is_empty())
}

/// Sets and clears marks.
///
/// # Errors
/// If the database fails.
pub async fn put(storage: &dyn Storage, request: ImportGroupMark) -> Result<(), Error> {
    let key_of = |entry: &String| key(&request.host, &request.name, entry);
    let cleared = request.clear.iter().map(key_of).map(ImportMark::cleared);
    let seen = request.set.iter().map(key_of).map(ImportMark::seen);
    // Each key is written once, and an entry in both lists is set.
    let marks = BTreeMap::from_iter(cleared.chain(seen).map(|mark| (mark.key.clone(), mark)));
    let marks = Vec::from_iter(marks.into_values());
    storage.import_mark(NO_OWNER, 0, &marks).await
}
