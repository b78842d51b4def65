//! Stores changes to shared groups, and makes all cluster members follow them.
//!
//! The accounts in a *shared group* are contacts of each other. A group can have a room, and a default contact policy, which
//! limits whom its accounts may talk to. It is managed by administrators, or by the host's account source (`from_directory`).

use std::sync::Arc;
use std::time::Duration;

use eider_base::text::is_printable;
use eider_config::Config;
use eider_storage::{AccountId, AccountStatus, ContactPolicy, Error, SharedGroup};
use eider_xmpp::jid::BareJid;
use futures_util::future::join;

use super::changes::AccountChanges;
use crate::peers::messages;
use crate::roster::Rosters;
use crate::roster::group_cache::GroupCache;
use crate::roster::legacy_shared_items::Cleanup;

/// The maximum number of accounts in a group.
pub const MEMBERS_MAX: usize = 2_000;
/// The maximum number of groups on a host.
pub const GROUPS_MAX: usize = 1_000;
/// The maximum length of a group's name.
const NAME_BYTES: usize = 200;
const ITEMS_PER_TRANSACTION: usize = 500;
/// How often, and how many times, [`AccountChanges::first_room`] checks whether a new account has been added to its groups' rooms.
const APPLIED_POLL_INTERVAL: Duration = Duration::from_millis(100);
const APPLIED_POLLS: usize = 100;

/// Whether a group can have this name. `@` separates it from the host.
pub fn is_name(name: &str) -> bool {
    (1..=NAME_BYTES).contains(&name.len())
        && name.trim() == name
        && name.chars().all(|c| is_printable(c) && c != '@')
}

/// Lifts the default contact policy of a group or a host from an account in `admin.accounts`. The host's administrators set those
/// defaults, and must not be able to restrict an administrator of the whole server.
pub fn exempt_server_admin(config: &Config, account: &str, status: &mut AccountStatus) {
    if status.inherits_policy && config.admin.accounts.iter().any(|one| one == account) {
        status.contact_policy = ContactPolicy::Everyone;
    }
}

impl AccountChanges {
    /// The rosters, with the shared groups.
    pub fn rosters(&self) -> Arc<Rosters> {
        self.presence.rosters.clone()
    }

    /// This cluster member's copy of the shared groups.
    pub fn groups(&self) -> &GroupCache {
        &self.presence.rosters.groups
    }

    /// Creates a group, or stores how it differs from `before`. If the names differ, the group is renamed. All cluster members
    /// then read the groups again in the background.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn save_group(
        &self,
        host: &str,
        before: Option<&SharedGroup>,
        after: &SharedGroup,
    ) -> Result<(), Error> {
        self.storage.group_edit(host, before, after).await?;
        self.groups().changed(host);
        Ok(())
    }

    /// Makes all cluster members read a host's groups and default contact policies again, and waits for them.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn refresh_groups(&self, host: &str) -> Result<(), Error> {
        let own = self.presence.refresh_groups(host);
        let message = messages::RefreshGroups {
            host: host.to_owned(),
        };
        join(own, self.sessions.peers.ask_all(&message)).await.0
    }

    /// Makes `names` the groups that an account has from its source, and creates those that are missing.
    ///
    /// # Errors
    /// As for [`AccountChanges::save_group`].
    pub async fn set_source_groups(
        &self,
        account: &BareJid,
        id: AccountId,
        names: &[String],
    ) -> Result<(), Error> {
        let (host, member) = (account.domain(), account.localpart().unwrap_or_default());
        let current = self.storage.group_memberships(id).await?;
        let left = Vec::from_iter(
            current
                .iter()
                .filter(|group| group.from_directory && !names.contains(&group.name))
                .map(|group| &group.name),
        );
        let joined = Vec::from_iter(
            names
                .iter()
                .filter(|name| is_name(name) && current.iter().all(|group| group.name != **name)),
        );
        if left.is_empty() && joined.is_empty() {
            return Ok(());
        }
        let all = self.storage.group_list(host, "", u32::MAX).await?;
        let mut count = all.len();
        for name in [left, joined].concat() {
            let before = all.iter().find(|group| group.name == *name);
            let mut after = before.cloned().unwrap_or_else(|| SharedGroup {
                name: name.clone(),
                from_directory: true,
                ..SharedGroup::default()
            });
            after.members.retain(|one| one != member);
            if names.contains(name) {
                if !after.from_directory
                    || after.members.len() >= MEMBERS_MAX
                    || (before.is_none() && count >= GROUPS_MAX)
                {
                    tracing::warn!(%account, group = name.as_str(), "group not joined: full, or an administrator's");
                    continue;
                }
                after.members.push(member.to_owned());
            }
            count += usize::from(before.is_none());
            self.save_group(host, before, &after).await?;
        }
        Ok(())
    }

    /// Returns the JID of the first room of an account's groups. A background task adds the account to those rooms, so this waits
    /// a limited time until that work is no longer due.
    pub(super) async fn first_room(&self, id: AccountId) -> Result<Option<String>, Error> {
        let groups = self.storage.group_memberships(id).await?;
        let Some((room, _)) = groups.into_iter().find_map(|group| group.room) else {
            return Ok(None);
        };
        for _ in 0..APPLIED_POLLS {
            if self
                .storage
                .group_progress(id)
                .await?
                .is_none_or(|progress| !progress.is_due)
            {
                break;
            }
            tokio::time::sleep(APPLIED_POLL_INTERVAL).await;
        }
        Ok(Some(room))
    }

    /// Removes the shared contacts that version 0.1 stored in an account's roster.
    ///
    /// # Errors
    /// If the database fails, or the roster changes meanwhile.
    pub async fn remove_stored_shared_contacts(&self, id: AccountId) -> Result<(), Error> {
        let rosters = &self.presence.rosters;
        loop {
            let _lock = rosters.lock(id).await;
            let stored = self.storage.roster_items(id).await?;
            let cleanup = Cleanup::new(stored.items, ITEMS_PER_TRANSACTION);
            if cleanup.is_empty() {
                return Ok(());
            }
            let written = self
                .storage
                .roster_write(id, stored.version, &cleanup.put, &cleanup.remove)
                .await;
            rosters.forget(id);
            written?;
        }
    }
}
