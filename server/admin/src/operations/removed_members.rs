//! Keeps somebody whom an administrator removes from returning under another name, by an earlier invitation link.
//!
//! These steps precede the removal, so that a crash cannot leave such a link usable.

use eider_core::account::changes::{Account, Mark};
use eider_storage::{DisabledBy, KnownLinks, SharedGroup};

use super::Context;
use crate::protocol::Failure;

/// The owner of a disabled account was not given the links that were created since. The earlier ones may still be open if its
/// source has disabled it, because a suspension closes none.
pub(super) async fn exclude_from_links(
    context: &Context,
    account: &Account,
) -> Result<(), Failure> {
    let storage = context.storage();
    let found = storage.account_show(&account.host, &account.localpart);
    let Some(found) = found.await? else {
        return Ok(());
    };

    let links = match found.status.disabled_by {
        Some(DisabledBy::Administrator | DisabledBy::Approval) => return Ok(()),
        Some(DisabledBy::Source) => {
            let since = Mark::Disabled(account).get(storage).await?;
            since.map_or(KnownLinks::All, KnownLinks::UpTo)
        }
        None => KnownLinks::All,
    };
    Ok(storage.invitation_exclude_account(found.id, links).await?)
}

/// Pauses a group's links if `after` lacks some of its members.
pub(super) async fn pause_group_links(
    context: &Context,
    host: &str,
    before: &SharedGroup,
    after: &SharedGroup,
) -> Result<(), Failure> {
    let mut removed = before.members.clone();
    removed.retain(|name| !after.members.contains(name));
    if !removed.is_empty() {
        let (storage, group) = (context.storage(), (host, before.name.as_str()));
        storage.invitation_pause_for_group(group, &removed).await?;
    }
    Ok(())
}
