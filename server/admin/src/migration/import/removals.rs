//! Removes previously imported values that the old server no longer has, or lists them for a dry run. Such values have a stale
//! mark.

use eider_core::account::privacy::Lists;
use eider_import::{Kind, Record};
use eider_storage::{Error, ImportMark, Timestamp};

use super::merge::{Key, Value, decode, digest_of};
use super::messages::OldMessage;
use super::owner::{Owner, Values};
use super::{Problem, convert};
use crate::migration::export::settings;
use crate::operations::Context;
use crate::operations::import::{ImportCompare, ImportComparison, ImportOutcome, ImportedValue};
use crate::protocol::Failure;

/// Marks that are read at once, and the limit on the values that an answer lists.
pub(super) const PAGE_MARKS: u32 = 100;
/// No pass has this number, so querying with it returns all marks as stale.
pub(super) const NO_PASS: i64 = -1;

/// Describes a value in the report. `None` for those that an import never removes.
fn label(owner: &Owner<'_>, key: &Key) -> Option<String> {
    let service = match owner.values {
        Values::Service => "pubsub",
        Values::Account(_) | Values::Room(_) => "PEP",
    };
    Some(match key {
        Key::Credentials | Key::ArchivePreferences | Key::LastActivity | Key::Configuration => {
            return None;
        }
        Key::Disabled => "disabled state".to_owned(),
        Key::Contact(jid) => format!("contact {jid}"),
        Key::Request(jid) => format!("subscription request of {jid}"),
        Key::VCard => "vCard".to_owned(),
        Key::Private(namespace, name) => format!("private XML {name} in {namespace}"),
        Key::Node(node) => format!("{service} node {node}"),
        Key::Item(node, id) => format!("{service} item {id} of {node}"),
        Key::NodeAffiliation(node, jid) => format!("affiliation of {jid} with {node}"),
        Key::NodeSubscriber(node, jid) => format!("subscription of {jid} to {node}"),
        Key::NodeParent(node) => format!("place of {node} in its collection"),
        Key::Blocked(jid) => format!("blocked address {jid}"),
        Key::PrivacyList(name) => format!("privacy list {name}"),
        Key::Subject => "subject".to_owned(),
        Key::Affiliation(jid) => format!("affiliation of {jid}"),
        Key::Offline(id) => format!(
            "offline message {}",
            id.trim_start_matches(char::is_control)
        ),
        Key::Setting(name) if settings::is_revocation(name) => return None,
        Key::Setting(name) => format!("setting {name}"),
    })
}

/// Describes the marked value if it may be removed. Some kinds never are, and neither is a value that was changed on Eider.
async fn removable(
    owner: &mut Owner<'_>,
    key: &Key,
    mark: &ImportMark,
) -> Result<Option<ImportedValue>, Error> {
    let Some(label) = label(owner, key) else {
        return Ok(None);
    };
    let kind = key.kind();
    // An offline message has no digest to compare. Removing it only cancels its delivery, if that is still due.
    if kind != Kind::Offline && digest_of(owner.get(key).await?.as_deref()) != mark.digest {
        return Ok(None);
    }
    let key = mark.key.clone();
    Ok(Some(ImportedValue { key, kind, label }))
}

/// Removes a value. Returns false if it has to stay.
async fn remove(owner: &mut Owner<'_>, key: &Key) -> Result<bool, Error> {
    if let Key::Offline(id) = key {
        owner.is_changed = true;
        owner.storage.import_withdraw(owner.id, id).await?;
        return Ok(true);
    }
    match owner.put(key, None, Timestamp::default()).await {
        Ok(()) => Ok(true),
        Err(Problem::Skip(_)) => Ok(false),
        Err(Problem::Storage(error)) => Err(error),
    }
}

/// Protects the previously imported version of a refused record from removal, by marking it as found in this pass. A record is
/// refused, for example, if it has outgrown a limit.
pub(super) async fn protect(owner: &Owner<'_>, pass: i64, record: &Record) -> Result<(), Error> {
    let Some(key) = convert::key_of_refused(record) else {
        return Ok(());
    };
    let marks = owner
        .storage
        .import_marks(owner.id, &[owner.mark_key(&key)])
        .await?;
    if marks.is_empty() {
        return Ok(());
    }
    owner.storage.import_mark(owner.id, pass, &marks).await
}

/// The keys of the addresses that a default privacy list among `values` blocks.
fn listed_blocks(owner: &Owner<'_>, values: &[Value]) -> Vec<Key> {
    let mut lists = Lists::default();
    for value in values {
        if let Key::PrivacyList(name) = &value.key
            && let Ok((true, items)) = decode(&value.text)
        {
            lists.default = Some(name.clone());
            lists.lists.insert(name.clone(), items);
        }
    }
    let blocks = lists.blocks(&owner.jid).into_iter();
    Vec::from_iter(blocks.map(|jid| Key::Blocked(jid.as_str().to_owned())))
}

/// Marks the addresses that the default privacy list blocks as found. An earlier pass may have imported them as a block list,
/// because the list had no other rules then.
pub(super) async fn protect_blocks(
    owner: &Owner<'_>,
    pass: i64,
    values: &[Value],
) -> Result<(), Error> {
    let blocks = listed_blocks(owner, values);
    if blocks.is_empty() {
        return Ok(());
    }
    let keys = Vec::from_iter(blocks.iter().map(|key| owner.mark_key(key)));
    let marks = owner.storage.import_marks(owner.id, &keys).await?;
    owner.storage.import_mark(owner.id, pass, &marks).await
}

/// Removes the values that this pass has not found, except those of the kinds in `keep`.
pub(super) async fn remove_stale(
    owner: &mut Owner<'_>,
    pass: i64,
    keep: &[Kind],
    outcome: &mut ImportOutcome,
) -> Result<(), Error> {
    let (storage, mut after) = (owner.storage, String::new());
    loop {
        let mut stale = owner.stale_marks(pass, &after, PAGE_MARKS).await?;
        let Some((_, last)) = stale.last() else {
            return Ok(());
        };
        after.clone_from(&last.key);
        for (key, mark) in &mut stale {
            let value = removable(owner, key, mark).await?;
            // Keep the value and its mark, so that a later pass can still update the value.
            if keep.contains(&key.kind()) || label(owner, key).is_none() {
                outcome.kept += u32::from(value.is_some());
                continue;
            }
            // Storing a mark with an empty digest deletes it.
            mark.digest.clear();
            if value.is_some() && remove(owner, key).await? {
                outcome.removed += 1;
                if outcome.removed <= PAGE_MARKS {
                    outcome.removals.extend(value);
                }
            }
        }
        owner.flush().await?;
        let marks = Vec::from_iter(stale.into_iter().map(|(_, mark)| mark));
        storage.import_mark(owner.id, pass, &marks).await?;
    }
}

/// The keys that an import of this record would mark as found.
fn keys_of(owner: &Owner<'_>, record: &Record) -> Vec<Key> {
    if let Record::Offline(message) = record {
        return vec![Key::Offline(OldMessage::new(0, message, true).key)];
    }
    match convert::values(owner, 0, record, &mut Vec::new()) {
        Ok(values) => {
            let mut keys = listed_blocks(owner, &values);
            keys.extend(values.into_iter().map(|value| value.key));
            keys
        }
        Err(_) => Vec::from_iter(convert::key_of_refused(record)),
    }
}

/// Answers a dry run, on any member. Returns the keys of the request's records (`found`) and, if `after` is set, a page of the
/// imported values that could be removed. An import would remove those whose keys it does not find.
///
/// # Errors
/// If the database fails.
pub async fn compare(
    context: &Context,
    request: ImportCompare,
) -> Result<ImportComparison, Failure> {
    let (accounts, mut comparison) = (context.accounts(), ImportComparison::default());
    let Some(mut owner) =
        Owner::existing(context, &accounts, &request.owner, request.is_room).await?
    else {
        return Ok(comparison);
    };
    for record in &request.records {
        for key in keys_of(&owner, record) {
            comparison.found.push(owner.mark_key(&key));
        }
    }
    let Some(after) = &request.after else {
        return Ok(comparison);
    };
    let marks = owner.stale_marks(NO_PASS, after, PAGE_MARKS).await?;
    for (key, mark) in &marks {
        let value = removable(&mut owner, key, mark).await?;
        comparison.removable.extend(value);
    }
    comparison.next = marks
        .get(PAGE_MARKS as usize - 1)
        .map(|(_, last)| last.key.clone());
    Ok(comparison)
}
