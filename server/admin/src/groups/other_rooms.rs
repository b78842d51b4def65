//! The other rooms of imported groups. On the old server a group could have several rooms, and on Eider it has one.
//!
//! The grants for the other rooms name their groups, and end when the account is in none of them. Newcomers get no such grant.

use eider_core::peers::FeatureLevel;
use eider_storage::{GroupState, SharedGroup};
use eider_xmpp::jid::BareJid;

use super::rooms::{Grant, IMPORTED, grants_of, group_of};
use super::{SharedGroups, find};
use crate::protocol::Failure;

impl SharedGroups {
    /// Revokes the grants of the account's former groups, and returns the others.
    pub(super) async fn revoke_ended(
        &self,
        account: &BareJid,
        state: &GroupState,
        groups: &[SharedGroup],
    ) -> Result<Vec<Grant>, Failure> {
        let mut kept = Vec::new();
        for mut grant in grants_of(&state.progress, groups) {
            let is_kept = self
                .keeps_other_room(account.domain(), &mut grant, &state.groups)
                .await?;
            self.end_ranks(account, &mut grant).await?;
            if is_kept || grant.room_id == IMPORTED || group_of(&grant, groups).is_some() {
                kept.push(grant);
            } else {
                self.revoke(account, state.account, &grant).await?;
            }
        }
        Ok(kept)
    }

    /// Whether the account is in one of the groups that the grant names. `stored` are its groups, without channels. This also
    /// gives an imported grant its room's id, after which it can be revoked, and marks the ranks that have ended.
    async fn keeps_other_room(
        &self,
        host: &str,
        grant: &mut Grant,
        stored: &[SharedGroup],
    ) -> Result<bool, Failure> {
        if grant.groups.is_empty() {
            return Ok(false);
        }
        let current = Vec::from_iter(stored.iter().map(|group| group.name.clone()));
        let last = &grant.last_groups;
        for rank in &mut grant.ranks {
            // During an import, the account may not be in the rank's groups yet.
            let was_held = rank.groups.iter().any(|name| last.contains(name));
            self.follow_renames(host, &mut rank.groups, last, &current)
                .await?;
            if was_held && !rank.groups.iter().any(|name| current.contains(name)) {
                rank.groups.clear();
            }
        }
        self.follow_renames(host, &mut grant.groups, last, &current)
            .await?;
        let is_kept = grant.groups.iter().any(|name| current.contains(name));
        grant.last_groups = current;

        // An older member would revoke a grant that has the id of no group's room.
        if is_kept
            && grant.room_id == IMPORTED
            && self.changes.sessions.peers.all_support(FeatureLevel::V0_7)
            && let Ok(room) = BareJid::parse(&grant.room)
            && let Some(name) = room.localpart()
            && let Some(record) = self.storage.room_record(room.domain(), name).await?
        {
            grant.room_id = record.id.0;
        }
        Ok(is_kept)
    }

    /// A group has no id. If its name has vanished from the host, it was either removed or renamed to one of the names that the
    /// account has gained since its last update. Those take its place, so that renaming a group removes nobody.
    async fn follow_renames(
        &self,
        host: &str,
        groups: &mut Vec<String>,
        last: &[String],
        current: &[String],
    ) -> Result<(), Failure> {
        let gained = Vec::from_iter(current.iter().filter(|name| !last.contains(name)));
        let mut names = Vec::new();
        for name in &*groups {
            let is_lost = last.contains(name) && !current.contains(name);
            if is_lost && find(&*self.storage, host, name).await?.is_none() {
                names.extend(gained.iter().copied().cloned());
            } else {
                names.push(name.clone());
            }
        }
        names.sort();
        names.dedup();
        *groups = names;
        Ok(())
    }
}
