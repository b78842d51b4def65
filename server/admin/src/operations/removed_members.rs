//! Keeps somebody whom an administrator removes from returning under another name, by an earlier invitation link.
//!
//! These steps precede the removal, so that a crash cannot leave such a link usable.

use eider_core::account::changes::{Account, exclude_account_from_links};
use eider_storage::SharedGroup;

use super::Context;
use crate::protocol::Failure;

pub(super) async fn exclude_from_links(
    context: &Context,
    account: &Account,
) -> Result<(), Failure> {
    Ok(exclude_account_from_links(context.storage(), account).await?)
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
