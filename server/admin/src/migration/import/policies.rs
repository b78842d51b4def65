//! Imports inherited contact policies, and creates a directory's groups for their settings.
//!
//! Accounts are imported before groups and defaults, and must not be less restricted meanwhile. So an inherited policy is first
//! stored as the account's own. At the end of the pass, it is *released* if the defaults give the account the same policy. A mark
//! under [`INHERITED_POLICY`] then replaces the mark of the own policy.

use eider_import::record::{INHERITED_POLICY, Record};
use eider_storage::{Error, ImportMark, SharedGroup};

use super::merge::{Key, Value, digest_of, encode};
use super::owner::{Owner, Values};
use crate::groups::{self, GROUPS_MAX, lock_editing};
use crate::migration::export::settings::{self, CONTACT_POLICY};
use crate::operations::Context;
use crate::operations::import::{ImportBatch, ImportDirectoryGroup};
use crate::protocol::Failure;

fn mark_key(owner: &Owner<'_>, setting: &str) -> String {
    owner.mark_key(&Key::Setting(setting.to_owned()))
}

fn mark(owner: &Owner<'_>, setting: &str, policy: &str) -> ImportMark {
    ImportMark {
        key: mark_key(owner, setting),
        digest: digest_of(Some(policy)),
    }
}

async fn has_mark(owner: &Owner<'_>, setting: &str, policy: &str) -> Result<bool, Error> {
    let wanted = mark(owner, setting, policy);
    let keys = [wanted.key];
    let marks = owner.storage.import_marks(owner.id, &keys).await?;
    Ok(marks.iter().any(|one| one.digest == wanted.digest))
}

/// Takes an inherited policy out of `values` if an earlier pass has released it. If the account still inherits that policy, it is
/// its own again during this pass, which may change groups and defaults. Otherwise the change on Eider stays.
pub(super) async fn hold_inherited(
    owner: &mut Owner<'_>,
    batch: &ImportBatch,
    values: &mut Vec<Value>,
) -> Result<(), Error> {
    let inherited = batch.records.iter().find_map(|record| match record {
        Record::Setting { name, value } if name == INHERITED_POLICY => Some(value.as_str()),
        _ => None,
    });
    let (Some(policy), Values::Account(account)) = (inherited, &owner.values) else {
        return Ok(());
    };
    let status = &account.record.status;
    let is_unchanged = status.inherits_policy && encode(&status.contact_policy) == policy;
    let (storage, id) = (owner.storage, owner.id);
    let own = [mark_key(owner, CONTACT_POLICY)];
    let is_held = !storage.import_marks(id, &own).await?.is_empty();
    if is_held || !has_mark(owner, INHERITED_POLICY, policy).await? {
        return Ok(());
    }

    values.retain(|value| !matches!(&value.key, Key::Setting(name) if name == CONTACT_POLICY));
    let mut marks = vec![mark(owner, INHERITED_POLICY, policy)];
    if is_unchanged {
        owner.is_changed = true;
        settings::put(storage, &owner.jid, id, CONTACT_POLICY, Some(policy)).await?;
        marks.push(mark(owner, CONTACT_POLICY, policy));
    }
    storage.import_mark(id, batch.pass, &marks).await
}

/// Removes the own policy that an import has given an account, if the defaults give it the same one. Returns whether the imported
/// policy stays its own.
///
/// # Errors
/// If the database fails.
pub async fn release(context: &Context, address: &str) -> Result<bool, Error> {
    let accounts = context.accounts();
    let Some(mut owner) = Owner::existing(context, &accounts, address, false).await? else {
        return Ok(false);
    };
    let Some(policy) = owner.get(&Key::Setting(CONTACT_POLICY.to_owned())).await? else {
        return Ok(false);
    };
    if !has_mark(&owner, CONTACT_POLICY, &policy).await? {
        return Ok(false);
    }
    let (storage, id) = (owner.storage, owner.id);
    if encode(&storage.default_policy(id).await?) != policy {
        return Ok(true);
    }

    settings::put(storage, &owner.jid, id, CONTACT_POLICY, None).await?;
    owner.is_changed = true;
    owner.invalidate().await;
    let marks = [
        ImportMark::cleared(mark_key(&owner, CONTACT_POLICY)),
        mark(&owner, INHERITED_POLICY, &policy),
    ];
    storage.import_mark(id, 0, &marks).await?;
    Ok(false)
}

/// Creates a directory's group without members, so that its settings apply as soon as the directory names them. Returns false if
/// the group exists already.
///
/// # Errors
/// If the name is invalid or belongs to another group, the host has too many groups, or the database fails.
pub async fn directory_group(
    context: &Context,
    request: ImportDirectoryGroup,
) -> Result<bool, Failure> {
    let ImportDirectoryGroup {
        host,
        name,
        entry_id,
    } = request;
    context.require_host(&host)?;
    if !groups::is_name(&name) {
        return Err(Failure::usage(format!("{name:?} is not a group's name")));
    }

    let _editing = lock_editing(&host).await;
    let others = groups::list(context.storage(), &host, "", GROUPS_MAX).await?;
    if let Some(other) = others.iter().find(|other| other.name == name) {
        // The members of another group would get the room, and so its history.
        let is_other_entry =
            entry_id.is_some() && other.entry_id.is_some() && other.entry_id != entry_id;
        if !other.from_directory || is_other_entry {
            let what = "another group has this name on Eider; see `eider group set` for its room and viewers";
            return Err(Failure::usage(what.to_owned()));
        }
        return Ok(false);
    }
    if entry_id.is_some() && others.iter().any(|other| other.entry_id == entry_id) {
        let what = "the directory has renamed this group since the export; export again";
        return Err(Failure::usage(what.to_owned()));
    }
    if others.len() >= GROUPS_MAX {
        let what = format!("a host can have at most {GROUPS_MAX} groups");
        return Err(Failure::usage(what));
    }
    let group = SharedGroup {
        name,
        from_directory: true,
        entry_id,
        ..SharedGroup::default()
    };
    context.accounts().save_group(&host, None, &group).await?;
    Ok(true)
}
