//! Keeps somebody whom an administrator removes from returning under another name, by an earlier invitation link.
//!
//! These steps precede the removal, so that a crash cannot leave such a link usable.

use eider_core::account::changes::{Account, Mark};
use eider_core::peers::FeatureLevel;
use eider_storage::{DisabledBy, KnownLinks, SharedGroup};

use super::Context;
use crate::protocol::Failure;

/// The meaning of the argument `keep_newer_links`.
pub(super) fn known_links(keeps_newer: Option<bool>) -> KnownLinks {
    match keeps_newer {
        Some(true) => KnownLinks::UpToSignUp,
        _ => KnownLinks::All,
    }
}

/// The `keep_newer_links` of an import. An older member would refuse the argument.
pub(super) fn keep_newer_links(context: &Context) -> Option<bool> {
    let live = context.commands.live.as_ref();
    live.is_none_or(|live| live.accounts.sessions.peers.all_support(FeatureLevel::V0_7))
        .then_some(true)
}

/// The owner of a disabled account was not given the links that were created since. The earlier ones may still be open if its
/// source has disabled it, because a suspension closes none.
pub(super) async fn exclude_from_links(
    context: &Context,
    account: &Account,
    links: KnownLinks,
) -> Result<(), Failure> {
    let storage = context.storage();
    let found = storage.account_show(&account.host, &account.localpart);
    let Some(found) = found.await? else {
        return Ok(());
    };

    let links = match found.status.disabled_by {
        Some(DisabledBy::Administrator | DisabledBy::Approval) => return Ok(()),
        Some(DisabledBy::Source) if links == KnownLinks::All => {
            let since = Mark::Disabled(account).get(storage).await?;
            since.map_or(links, KnownLinks::UpTo)
        }
        Some(DisabledBy::Source) | None => links,
    };
    Ok(storage.invitation_exclude_account(found.id, links).await?)
}

/// Pauses a group's links if `after` lacks some of its members.
pub(super) async fn pause_group_links(
    context: &Context,
    host: &str,
    (before, after): (&SharedGroup, &SharedGroup),
    links: KnownLinks,
) -> Result<(), Failure> {
    let mut removed = before.members.clone();
    removed.retain(|name| !after.members.contains(name));
    if !removed.is_empty() {
        let (storage, group) = (context.storage(), (host, before.name.as_str()));
        storage
            .invitation_pause_for_group(group, &removed, links)
            .await?;
    }
    Ok(())
}
