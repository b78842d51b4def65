//! The other rooms of imported groups. On the old server a group could have several rooms, and on Eider it has one. If the
//! import cannot give a group its room, that counts as another room too.
//!
//! The grants for the other rooms name their groups, and end when the account is in none of them. Newcomers get no such grant.

use std::collections::BTreeSet;

use eider_core::peers::FeatureLevel;
use eider_storage::{AccountId, Error, GroupState, SharedGroup, Storage};
use eider_xmpp::jid::BareJid;

use super::rooms::{Grant, IMPORTED, decode, encode, grants_of, group_of};
use super::{SharedGroups, find};
use crate::operations::import::{ImportGroupMark, member_entry};
use crate::protocol::Failure;

/// Replaces the grants of an earlier pass of the import with those of this one.
pub(super) async fn store_imported(
    storage: &dyn Storage,
    id: AccountId,
    imported: Vec<Grant>,
) -> Result<(), Error> {
    let progress = storage.group_progress(id).await?;
    let mut grants = progress.as_ref().map(decode).unwrap_or_default();
    // The account may leave a group before its next update, which must then know that it was in it.
    let earlier = grants.iter().find(|one| !one.groups.is_empty());
    let mut last_groups = earlier.map_or_else(Vec::new, |one| one.last_groups.clone());
    if last_groups.is_empty() && imported.iter().any(|one| !one.groups.is_empty()) {
        let groups = storage.group_memberships(id).await?;
        last_groups.extend(groups.into_iter().map(|group| group.name));
    }

    grants.retain(|one| one.room_id != IMPORTED && one.groups.is_empty());
    for grant in imported {
        if let Some(known) = grants.iter_mut().find(|one| one.room == grant.room) {
            known.affiliation = grant.affiliation;
            known.groups = grant.groups;
            known.ranks = grant.ranks;
        } else {
            grants.push(Grant {
                room_id: IMPORTED,
                channel: None,
                last_change: None,
                last_groups: Vec::new(),
                ..grant
            });
        }
    }
    for grant in grants.iter_mut().filter(|one| !one.groups.is_empty()) {
        grant.last_groups.clone_from(&last_groups);
    }
    storage.group_progress_set_rooms(id, &encode(&grants)).await
}

/// Records a group in the imported grants of its new members. This is for a stopped server, which updates no account, so that
/// somebody who leaves the group before the next start still loses its rooms.
pub(crate) async fn record_new_members(
    storage: &dyn Storage,
    host: &str,
    before: Option<&SharedGroup>,
    group: &SharedGroup,
) -> Result<(), Error> {
    let old = BTreeSet::from_iter(before.into_iter().flat_map(|old| &old.members));
    for name in &group.members {
        if !old.contains(name)
            && let Some(id) = storage.account_id(host, name).await?
            && let Some(progress) = storage.group_progress(id).await?
        {
            let mut grants = grants_of(&progress, std::slice::from_ref(group));
            for grant in &mut grants {
                if !grant.groups.is_empty() && !grant.last_groups.contains(&group.name) {
                    grant.last_groups.push(group.name.clone());
                }
            }
            let rooms = encode(&grants);
            if !grants.is_empty() && rooms != progress.rooms {
                storage.group_progress_set_rooms(id, &rooms).await?;
            }
        }
    }
    Ok(())
}

/// If a group has not got its imported room, names the group in its imported members' grants for that room, which would otherwise
/// never end. `running` is `None` for a stopped server.
pub(crate) async fn record_imported_room(
    storage: &dyn Storage,
    running: Option<&SharedGroups>,
    imported: &ImportGroupMark,
) -> Result<(), Failure> {
    let host = &imported.host;
    let Some(room) = &imported.room else {
        return Ok(());
    };
    let Some(group) = find(storage, host, &imported.name).await? else {
        return Ok(());
    };
    if group.room.as_ref().is_some_and(|(own, _)| own == room) {
        return Ok(());
    }
    // An update that is under way would store the grants as it has read them.
    if let Some(running) = running {
        running.wait_until_applied().await;
    }

    let entries = BTreeSet::from_iter(&imported.set);
    for name in &group.members {
        if entries.contains(&member_entry(&format!("{name}@{host}")))
            && let Some(id) = storage.account_id(host, name).await?
        {
            name_group(storage, id, room, &group).await?;
        }
    }
    Ok(())
}

/// Adds a group to the account's grant for a room, unless only a group that has this room keeps the grant.
async fn name_group(
    storage: &dyn Storage,
    id: AccountId,
    room: &str,
    group: &SharedGroup,
) -> Result<(), Error> {
    let progress = storage.group_progress(id).await?;
    let mut grants = progress.as_ref().map(decode).unwrap_or_default();
    let Some(grant) = grants.iter_mut().find(|one| one.room == room) else {
        return Ok(());
    };
    if grant.groups.contains(&group.name) || (grant.room_id != IMPORTED && grant.groups.is_empty())
    {
        return Ok(());
    }

    grant.groups.push(group.name.clone());
    if grant.last_groups.is_empty() {
        let groups = storage.group_memberships(id).await?;
        grant.last_groups = groups.into_iter().map(|one| one.name).collect();
    } else if !grant.last_groups.contains(&group.name) {
        grant.last_groups.push(group.name.clone());
    }
    storage.group_progress_set_rooms(id, &encode(&grants)).await
}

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
            let is_last_owner = !self.end_ranks(account, &mut grant).await?;
            if is_kept
                || is_last_owner
                || grant.room_id == IMPORTED
                || group_of(&grant, groups).is_some()
            {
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
        let was_kept = grant.groups.iter().any(|name| last.contains(name));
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
        if (is_kept || was_kept)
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
