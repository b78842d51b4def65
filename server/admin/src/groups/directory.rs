//! Copies the groups of each host's LDAP directory into its shared groups, and creates the accounts of listed users. An
//! incomplete response changes nothing.
//!
//! An *entry* is a group in the directory. A stored group is *bound* to it by the entry's permanent id (`entry_id`), which
//! survives a rename. `manual` groups are those that do not come from the directory.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;

use eider_core::automatic;
use eider_sources::{HostSource, SourceGroup, Steps};
use eider_storage::{AccountId, SharedGroup};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::rooms::{IMPORTED, decode_text, encode};
use super::{
    ACCOUNTS_PER_QUERY, GROUPS_MAX, MEMBERS_MAX, POLL_INTERVAL, SharedGroups, find, is_name, list,
    lock_editing,
};
use crate::protocol::{Failure, FailureKind};

/// The longest time between two reads. A shorter `recheck_seconds` applies too.
const INTERVAL_MAX: Duration = Duration::from_secs(300);

const REPLACED: &str = "its room belongs to an earlier group of this name; run `eider group set` with --no-room, \
                        or `eider user rebind` for the host if the directory was rebuilt";

/// Whether the members of a new entry would get the room, and so the history, of an earlier group of that name.
fn would_inherit_room(entry: &SourceGroup, current: &SharedGroup) -> bool {
    current.room.is_some() && current.entry_id.is_some() && current.entry_id != entry.id
}

/// The directory's entry of a stored group, whatever its name is now.
fn entry_of<'a>(group: &SharedGroup, entries: &'a [SourceGroup]) -> Option<&'a SourceGroup> {
    entries
        .iter()
        .find(|entry| entry.id.is_some() && entry.id == group.entry_id)
}

/// Why an entry's name cannot be given to a shared group.
fn name_problem(
    entry: &SourceGroup,
    entries: &[SourceGroup],
    manual: &[SharedGroup],
) -> Option<&'static str> {
    if !is_name(&entry.name) {
        Some("its name is too long, or contains @ or a control character")
    } else if manual.iter().any(|group| group.name == entry.name) {
        Some("an administrator's group has the same name")
    } else if entries
        .iter()
        .filter(|other| other.name == entry.name)
        .count()
        > 1
    {
        Some("several groups have this name")
    } else {
        None
    }
}

/// Why an entry cannot be copied to the stored group of its name.
fn content_problem(
    entry: &SourceGroup,
    entries: &[SourceGroup],
    stored: &[SharedGroup],
) -> Option<String> {
    let current = stored.iter().find(|group| group.name == entry.name);
    let has_other_name = |group: &SharedGroup| {
        entry.id.is_some() && group.entry_id == entry.id && group.name != entry.name
    };
    // The stored group of this name is bound to another entry, which still exists.
    let is_name_taken = current
        .and_then(|current| entry_of(current, entries))
        .is_some_and(|own| own.id != entry.id);
    if is_name_taken || stored.iter().any(has_other_name) {
        Some("a renamed group cannot get its new name yet".to_owned())
    } else if current.is_some_and(|current| would_inherit_room(entry, current)) {
        Some(REPLACED.to_owned())
    } else {
        size_problem(entry)
    }
}

/// Whether the directory has neither a group's entry nor one of its name.
fn has_vanished(group: &SharedGroup, entries: &[SourceGroup]) -> bool {
    entry_of(group, entries).is_none() && entries.iter().all(|entry| entry.name != group.name)
}

/// The user names that the directory lists for a stored group: in its entry, or else in all entries of its name. Returns `None`
/// if there is no such entry.
fn listed_names<'a>(group: &SharedGroup, entries: &'a [SourceGroup]) -> Option<HashSet<&'a str>> {
    let own = match entry_of(group, entries) {
        Some(entry) => vec![entry],
        None => Vec::from_iter(entries.iter().filter(|entry| entry.name == group.name)),
    };
    if own.is_empty() {
        return None;
    }
    let people = own.into_iter().flat_map(|entry| &entry.members);
    let names = people.flat_map(|person| &person.names);
    Some(names.map(String::as_str).collect())
}

/// Whether an administrator has set anything for a group that its entry could not restore.
pub(crate) fn has_settings(group: &SharedGroup, all: &[SharedGroup]) -> bool {
    group.room.is_some()
        || group.everybody
        || group.talks_to.is_some()
        || !group.shown_to.is_empty()
        || all.iter().any(|other| other.shown_to.contains(&group.name))
}

fn size_problem(entry: &SourceGroup) -> Option<String> {
    (entry.members.len() > MEMBERS_MAX).then(|| format!("it has more than {MEMBERS_MAX} members"))
}

/// Whether a stored group has all its members after these entries were copied.
fn is_complete(group: &SharedGroup, entries: &[SourceGroup]) -> bool {
    match entry_of(group, entries) {
        Some(entry) => size_problem(entry).is_none(),
        None => {
            let mut named = entries.iter().filter(|entry| entry.name == group.name);
            named.all(|entry| {
                entry.id == group.entry_id
                    && name_problem(entry, entries, &[]).is_none()
                    && size_problem(entry).is_none()
            })
        }
    }
}

/// The first of a directory's groups that cannot be copied as it is, whatever is stored, with the reason.
pub(crate) fn first_problem(entries: &[SourceGroup]) -> Option<String> {
    if entries.len() > GROUPS_MAX {
        return Some(format!("there are more than {GROUPS_MAX}"));
    }
    entries.iter().find_map(|entry| {
        let why = name_problem(entry, entries, &[]).map(str::to_owned);
        let why = why.or_else(|| size_problem(entry))?;
        Some(format!("{:?}, because {why}", entry.name))
    })
}

fn unchanged(why: impl std::fmt::Display) -> Failure {
    let what = format!("the groups were left unchanged: {why}");
    Failure::new(FailureKind::Failed, what).hint("eider check")
}

/// Refuses a listing without any groups or members if some are stored. A directory gives that answer, too, if Eider has lost the
/// right to read them.
fn check_visible(entries: &[SourceGroup], stored: &[SharedGroup]) -> Result<(), Failure> {
    let missing = if entries.is_empty() && !stored.is_empty() {
        "no groups at all"
    } else if entries.iter().all(|group| group.members.is_empty())
        && stored.iter().any(|group| !group.members.is_empty())
    {
        "no members in any group"
    } else {
        return Ok(());
    };
    Err(unchanged(format!(
        "the directory shows {missing}; if that is right, use `eider group remove`"
    )))
}

impl SharedGroups {
    /// Reads each directory periodically.
    pub(super) async fn follow_directories(&self) {
        let mut read_at: HashMap<String, Instant> = HashMap::new();
        loop {
            let config = self.config.borrow().clone();
            read_at.retain(|host, _| config.host(host).is_some());
            for host in config
                .hosts
                .iter()
                .filter(|host| host.source.kind.is_some())
            {
                let interval =
                    Duration::from_secs(host.source.recheck_seconds.into()).min(INTERVAL_MAX);
                let host = host.name.as_str();
                if read_at.get(host).is_some_and(|at| at.elapsed() < interval) {
                    continue;
                }
                read_at.insert(host.to_owned(), Instant::now());
                let read = self.read_directory(host).await;
                let warnings = read.unwrap_or_else(|error| Some(vec![error.to_string()]));
                for warning in warnings.unwrap_or_default() {
                    tracing::warn!(host, "reading the directory's groups: {warning}");
                }
                // Requests a round, which applies the changed groups to their accounts.
                self.requested.send_modify(|number| *number += 1);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Reads a host's groups. Returns a warning for each that was left unchanged, or `None` if the host's source lists nothing.
    ///
    /// # Errors
    /// If the directory or the database fails.
    pub async fn read_directory(&self, host: &str) -> Result<Option<Vec<String>>, Failure> {
        let Some(source) = self.sourced.sources.of(host) else {
            return Ok(None);
        };
        let Some(listing) = source.list(&Steps::default()).await.map_err(unchanged)? else {
            return Ok(None);
        };
        if source.settings.list_users {
            for person in &listing.users {
                self.sourced
                    .account_for(&source, person)
                    .await
                    .map_err(unchanged)?;
            }
        }
        let Some(entries) = &listing.groups else {
            return Ok(Some(Vec::new()));
        };
        let warnings = self.copy_groups(&source, entries).await?;
        self.bind_imported_grants(host, entries).await?;
        Ok(Some(warnings))
    }

    /// Gives the imported grants for the rooms of the directory's groups their rooms' ids. The next round then revokes them if
    /// their accounts are in no group with that room, because they have left it since the export.
    async fn bind_imported_grants(
        &self,
        host: &str,
        entries: &[SourceGroup],
    ) -> Result<(), Failure> {
        // Eider may lack the right to read members. `check_visible` cannot tell while the imported groups are still empty.
        if entries.iter().all(|entry| entry.members.is_empty()) {
            return Ok(());
        }

        let storage = &*self.storage;
        let mut groups = list(storage, host, "", usize::MAX).await?;
        groups.retain(|group| group.from_directory && group.room.is_some());
        let mut rooms: HashMap<String, AccountId> =
            groups.iter().filter_map(|one| one.room.clone()).collect();
        for group in &groups {
            if let Some((room, _)) = &group.room
                && !is_complete(group, entries)
            {
                rooms.remove(room);
            }
        }
        if rooms.is_empty() {
            return Ok(());
        }

        let mut after = AccountId(0);
        loop {
            let page = storage.group_imported_grants(host, after, ACCOUNTS_PER_QUERY);
            let page = page.await?;
            let Some((last, _)) = page.last() else {
                return Ok(());
            };
            after = *last;
            for (account, old) in &page {
                let mut grants = decode_text(old);
                let mut has_changed = false;
                for grant in &mut grants {
                    if grant.room_id == IMPORTED
                        && let Some(id) = rooms.get(&grant.room)
                    {
                        grant.room_id = id.0;
                        has_changed = true;
                    }
                }
                // If the account is updated at the same time, the next listing repeats this.
                if has_changed {
                    let new = encode(&grants);
                    storage
                        .group_progress_replace_rooms(*account, old, &new)
                        .await?;
                }
            }
        }
    }

    /// Makes a host's stored groups match the directory's: renames, updates and empties them. Returns a warning for each group that
    /// was not copied. Such a group still loses the members who have left.
    async fn copy_groups(
        &self,
        source: &HostSource,
        entries: &[SourceGroup],
    ) -> Result<Vec<String>, Failure> {
        let host = source.host.as_str();
        let editing = lock_editing(host).await;
        let stored = list(&*self.storage, host, "", usize::MAX).await?;
        let (mut stored, manual): (Vec<_>, Vec<_>) =
            stored.into_iter().partition(|group| group.from_directory);
        check_visible(entries, &stored)?;
        let is_kept =
            |group: &&SharedGroup| has_vanished(group, entries) && group.members.is_empty();
        if entries.len() + manual.len() + stored.iter().filter(is_kept).count() > GROUPS_MAX {
            drop(editing);
            let mut changed = 0;
            for group in &stored {
                changed += u32::from(self.remove_leavers(host, group, entries).await?);
            }
            self.finish_copy(host, entries, changed).await?;
            let what = format!(
                "no groups or members were added, because the host would have more than {GROUPS_MAX} groups; \
                 narrow group_filter, or remove empty groups"
            );
            return Err(Failure::new(FailureKind::Failed, what));
        }
        for entry in entries {
            if name_problem(entry, entries, &manual).is_none() {
                self.follow_rename(host, entry, &mut stored).await?;
            }
        }
        drop(editing);
        let (mut warnings, mut changed) = (Vec::new(), 0);
        for entry in entries {
            let name = &entry.name;
            let problem = name_problem(entry, entries, &manual)
                .map(str::to_owned)
                .or_else(|| content_problem(entry, entries, &stored));
            let Some(why) = problem else {
                let current = stored.iter().find(|group| group.name == *name);
                changed += u32::from(self.copy_group(source, entry, current).await?);
                continue;
            };
            // A group that is bound to its entry follows it whatever the name. Otherwise a removed member would keep its room.
            let is_bound = |group: &&SharedGroup| entry.id.is_some() && group.entry_id == entry.id;
            match stored.iter().find(is_bound) {
                Some(own) if size_problem(entry).is_none() => {
                    changed += u32::from(self.copy_group(source, entry, Some(own)).await?);
                    if own.name != *name {
                        let old = &own.name;
                        warnings.push(format!("the group {old:?} was not renamed, because {why}"));
                    }
                }
                own => {
                    if let Some(group) = own.or(stored.iter().find(|group| group.name == *name)) {
                        changed += u32::from(self.remove_leavers(host, group, entries).await?);
                    }
                    warnings.push(format!(
                        "a group named {name:?} was not copied, because {why}"
                    ));
                }
            }
        }
        warnings.dedup();
        self.finish_copy(host, entries, changed).await?;
        Ok(warnings)
    }

    /// Takes those who have left out of a group that cannot be copied, so that they lose its contacts and its room. Returns whether
    /// the group has changed.
    async fn remove_leavers(
        &self,
        host: &str,
        group: &SharedGroup,
        entries: &[SourceGroup],
    ) -> Result<bool, Failure> {
        let Some(listed) = listed_names(group, entries) else {
            return Ok(false);
        };
        let members = group.members.iter().map(String::as_str);
        let leavers: HashSet<&str> = members.filter(|name| !listed.contains(name)).collect();
        if leavers.is_empty() {
            return Ok(false);
        }

        let _editing = lock_editing(host).await;
        let before = find(&*self.storage, host, &group.name).await?;
        let is_same = |now: &SharedGroup| now.from_directory && now.entry_id == group.entry_id;
        let Some(before) = before.filter(is_same) else {
            return Ok(false);
        };
        let mut after = before.clone();
        after
            .members
            .retain(|name| !leavers.contains(name.as_str()));
        if after.members.len() == before.members.len() {
            return Ok(false);
        }
        self.changes.save_group(host, Some(&before), &after).await?;
        Ok(true)
    }

    /// Empties the groups that have vanished, and records the copy in the audit log if it has changed anything.
    async fn finish_copy(
        &self,
        host: &str,
        entries: &[SourceGroup],
        changed: u32,
    ) -> Result<(), Failure> {
        let vanished = self.empty_vanished(host, entries).await?;
        if changed + vanished > 0 {
            let details =
                json!({ "cause": "the account source", "changed": changed, "vanished": vanished });
            automatic::record(&*self.storage, Some(host), "groups-copied", details).await;
        }
        Ok(())
    }

    /// Takes the members out of the groups that the directory no longer has, and returns the number of changed groups. A group
    /// stays if it has a room or settings, because its entry may return.
    async fn empty_vanished(&self, host: &str, entries: &[SourceGroup]) -> Result<u32, Failure> {
        let _editing = lock_editing(host).await;
        let all = list(&*self.storage, host, "", usize::MAX).await?;
        let mut count = 0;
        for group in &all {
            if !group.from_directory || !has_vanished(group, entries) {
                continue;
            }
            if !has_settings(group, &all) {
                self.storage.group_put(host, &group.name, None).await?;
                self.changes.groups().changed(host);
                tracing::info!(
                    host,
                    group = group.name,
                    "shared group removed, because the directory no longer has it"
                );
                count += 1;
            } else if !group.members.is_empty() {
                let emptied = SharedGroup {
                    members: Vec::new(),
                    ..group.clone()
                };
                self.changes.save_group(host, Some(group), &emptied).await?;
                tracing::warn!(
                    host,
                    group = group.name,
                    "shared group emptied, because the directory no longer has it; it keeps its room and settings"
                );
                count += 1;
            }
        }
        Ok(count)
    }

    /// Renames a stored group whose directory entry has a new name. The group keeps its room and settings. If another group has the
    /// new name, that group first gets a temporary name; it is renamed or removed later, even after a crash.
    async fn follow_rename(
        &self,
        host: &str,
        entry: &SourceGroup,
        stored: &mut [SharedGroup],
    ) -> Result<(), Failure> {
        let own = stored
            .iter()
            .position(|group| group.entry_id == entry.id && group.name != entry.name);
        let (Some(own), Some(id)) = (own, &entry.id) else {
            return Ok(());
        };
        if let Some(other) = stored.iter().position(|group| group.name == entry.name) {
            let temporary = format!("renamed-{}", stored[other].entry_id.as_ref().unwrap_or(id));
            self.rename(host, &mut stored[other], temporary).await?;
        }
        self.rename(host, &mut stored[own], entry.name.clone())
            .await
    }

    async fn rename(
        &self,
        host: &str,
        group: &mut SharedGroup,
        name: String,
    ) -> Result<(), Failure> {
        let before = group.clone();
        group.name = name;
        self.changes.save_group(host, Some(&before), group).await?;
        tracing::info!(
            host,
            group = before.name,
            to = group.name,
            "shared group renamed to follow the directory"
        );
        Ok(())
    }

    /// Stores one entry in the group `current` or in a new one, and creates the accounts of members who have never logged in.
    /// Returns whether the group has changed.
    async fn copy_group(
        &self,
        source: &HostSource,
        entry: &SourceGroup,
        current: Option<&SharedGroup>,
    ) -> Result<bool, Failure> {
        let host = source.host.as_str();
        let name = current
            .map_or(&entry.name, |current| &current.name)
            .as_str();
        let mut members = BTreeSet::new();
        let earlier = current.map_or(&[][..], |current| current.members.as_slice());
        for person in &entry.members {
            // A directory can give a person several user names. Someone with only one who is already in the group needs no
            // account lookup, unless that name is reserved for an account with a password on this server (`local_accounts`).
            if let [member] = person.names.as_slice()
                && earlier.binary_search(member).is_ok()
                && !source.settings.local_accounts.contains(member)
            {
                members.insert(member.clone());
                continue;
            }
            let member = self.sourced.account_for(source, person).await;
            members.extend(member.map_err(|fault| {
                let what =
                    format!("the group {name:?} and those after it were left unchanged: {fault}");
                Failure::new(FailureKind::Failed, what)
            })?);
        }
        let members = Vec::from_iter(members);
        if current.is_some_and(|current| current.members == members && current.entry_id == entry.id)
        {
            return Ok(false);
        }
        let _editing = lock_editing(host).await;
        let before = find(&*self.storage, host, name).await?;
        // An administrator has created a group of this name in the meantime.
        if before.as_ref().is_some_and(|now| !now.from_directory) {
            return Ok(false);
        }
        let group = SharedGroup {
            name: name.to_owned(),
            from_directory: true,
            entry_id: entry.id.clone(),
            members,
            ..before.clone().unwrap_or_default()
        };
        self.changes
            .save_group(host, before.as_ref(), &group)
            .await?;
        tracing::info!(
            host,
            group = name,
            members = group.members.len(),
            "shared group read from the directory"
        );
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use eider_sources::Person;

    use super::*;

    #[test]
    fn a_new_entry_adds_nobody_to_a_group_with_a_room_but_shows_who_has_left() {
        let stored = [SharedGroup {
            name: "Sales".to_owned(),
            entry_id: Some("old".to_owned()),
            room: Some(("sales@conference.example.org".to_owned(), AccountId(1))),
            ..SharedGroup::default()
        }];
        let anna = Person {
            names: vec!["anna".to_owned()],
            ..Person::default()
        };
        let entries = [SourceGroup {
            id: Some("new".to_owned()),
            name: "Sales".to_owned(),
            members: vec![Arc::new(anna)],
        }];

        let problem = content_problem(&entries[0], &entries, &stored);
        assert_eq!(problem.as_deref(), Some(REPLACED));
        let listed = listed_names(&stored[0], &entries);
        assert_eq!(listed, Some(HashSet::from(["anna"])));
        assert_eq!(listed_names(&stored[0], &[]), None);
        assert!(!is_complete(&stored[0], &entries));
    }
}
