//! The rooms of shared groups: creates them, and gives members an affiliation and a bookmark, which they lose when they leave.
//!
//! A *grant* records what a group has given one account in one room, so that only that is taken back later. An account's grants
//! are stored as JSON in `GroupProgress::rooms`.
//!
//! After its groups have changed, an account is due for an update, which has two steps. First, the keeper calls `prepare_rooms`
//! for a batch of due accounts, which changes their affiliations in bulk and renames rooms. Then the member that serves each
//! account calls `apply_rooms`, which edits the bookmarks and changes any affiliation that the first step has not.
//!
//! A room's admins can act at any time in between, and must prevail. So the room itself checks that an affiliation is still the
//! expected one (`regroup`), and an account that has lost it since the grant was made is not added again (`awaits_admission`).
//!
//! `GroupProgress::changed` is the number of the last change to the account's groups. `group_progress_put` stores the grants
//! together with the number of the last change that has been applied, and the account stays due while that is lower. This file
//! stores grants in the middle of an update, so it passes `changed - 1`: an update that is interrupted afterwards is repeated.
//! The caller of `apply_rooms` passes `changed` at the end.

use std::collections::{BTreeMap, BTreeSet};

use eider_base::clock;
use eider_config::Config;
use eider_core::peers::FeatureLevel;
use eider_core::presence::RoomChange;
use eider_import::group_rooms::Rank;
use eider_storage::{AccountId, Error, GroupProgress, GroupState, SharedGroup, Storage};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::bookmarks::{Bookmark, List};
use serde::{Deserialize, Serialize};

use super::SharedGroups;
use super::channels::is_channel;
use crate::operations::rooms;
use crate::protocol::{Failure, FailureKind};

/// Stands for the room's id in an export. An import stores the accounts before the rooms and the groups.
pub(super) const IMPORTED: i64 = 0;

/// Records what a group gave an account in one room. The record is stored before the room is changed, so that the change can be
/// undone even after a crash.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Grant {
    pub room: String,
    /// [`IMPORTED`] until the account is in a group with that room.
    pub room_id: i64,
    /// Whether the group gave the affiliation, because the account had none.
    pub affiliation: bool,
    /// Whether the group added the bookmark, because the account had none.
    pub bookmark: bool,
    /// Whether the affiliation and the bookmark have been given. They are not given again if the user or an admin removes them.
    pub is_done: bool,
    /// The name and the nickname that were last written to the bookmark. They are kept up to date unless the user replaces them.
    pub name: Option<String>,
    pub nick: Option<String>,
    /// Whether the account is known to have been a member. The bookmark can follow minutes later. Queries read this key.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_admitted: bool,
    /// The room's id again, if it is a channel for everybody. Queries read this key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub channel: Option<i64>,
    /// The account's entry in `revocation_member_times` before the first attempt to add it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_change: Option<i64>,
    /// The imported groups that gave the affiliation although this is not their room (`other_rooms.rs`), or a rank.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
    /// The ranks that some of these groups gave, highest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ranks: Vec<Rank>,
    /// If there are such groups, all groups of the account at its last update.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub last_groups: Vec<String>,
}

impl Grant {
    /// Whether the end of the grant takes this affiliation away. An admin's rank rests on the membership that the group gave. An
    /// owner stays, and so do the admins of a channel that ends for everybody.
    pub fn takes_back(&self, affiliation: &str) -> bool {
        let is_promoted = affiliation == "admin" && self.channel.is_none();
        self.affiliation && (affiliation == "member" || is_promoted)
    }

    /// Whether an account without an affiliation is still to be added, and has not been removed by an admin. The room can store a
    /// membership without this grant recording it, for example before a crash, so a removal shows only in `last_change`. Store
    /// the grant before adding the account.
    pub fn awaits_admission(&mut self, last_change: Option<&i64>) -> bool {
        let now = last_change.copied().unwrap_or_default();
        let is_removed = !self.affiliation || now > *self.last_change.get_or_insert(now);
        self.is_admitted |= self.is_done || is_removed;
        !self.is_admitted
    }
}

/// The changes that several accounts need in one room.
#[derive(Default)]
struct RoomUpdate {
    /// The bare JIDs of the accounts to add.
    joined: Vec<String>,
    /// The bare JIDs of the accounts to remove.
    left: Vec<String>,
    /// The old and the new name of the room's group, if the group was renamed.
    renamed: Option<(String, String)>,
}

pub(super) fn decode(progress: &GroupProgress) -> Vec<Grant> {
    decode_text(&progress.rooms)
}

pub(super) fn decode_text(rooms: &str) -> Vec<Grant> {
    serde_json::from_str(rooms).unwrap_or_default()
}

/// An account's grants. The imported ones get the ids of its groups' rooms.
pub(super) fn grants_of(progress: &GroupProgress, groups: &[SharedGroup]) -> Vec<Grant> {
    let mut grants = decode(progress);
    for grant in grants.iter_mut().filter(|one| one.room_id == IMPORTED) {
        let mut rooms = groups.iter().filter_map(|group| group.room.as_ref());
        if let Some((_, id)) = rooms.find(|(room, _)| *room == grant.room) {
            grant.room_id = id.0;
        }
    }
    grants
}

/// An account's grants for an export, if it has any. Without them, an imported member would stay in the room after leaving the
/// group, and one whom the room has removed would be admitted again.
pub async fn export_grants(storage: &dyn Storage, id: AccountId) -> Result<Option<String>, Error> {
    let progress = storage.group_progress(id).await?;
    let mut grants = progress.as_ref().map(decode).unwrap_or_default();
    for grant in &mut grants {
        grant.room_id = IMPORTED;
        grant.channel = None;
        grant.last_change = None;
        grant.last_groups.clear();
    }
    Ok((!grants.is_empty()).then(|| encode(&grants)))
}

/// The groups that a result of [`export_grants`] names.
pub fn named_groups(text: &str) -> BTreeSet<String> {
    let grants = decode_text(text).into_iter();
    grants.flat_map(|grant| grant.groups).collect()
}

/// Stores a result of [`export_grants`].
pub async fn import_grants(
    storage: &dyn Storage,
    id: AccountId,
    text: Option<&str>,
) -> Result<(), Error> {
    let imported = serde_json::from_str::<Vec<Grant>>(text.unwrap_or("[]")).ok();
    // PostgreSQL cannot query JSON that contains NUL.
    let has_nul = |one: &Grant| {
        let texts = one.name.iter().chain(&one.nick).chain([&one.room]);
        texts.chain(&one.groups).any(|text| text.contains('\0'))
    };
    let is_valid = |one: &Grant| !has_nul(one) && one.ranks.iter().all(Rank::is_valid);
    let imported =
        imported.filter(|all| all.len() <= super::GROUPS_MAX && all.iter().all(is_valid));
    let imported = imported.ok_or(Error::Impossible("the list of group rooms is invalid"))?;
    super::other_rooms::store_imported(storage, id, imported).await
}

/// Finds the first of the account's groups that uses the grant's room. Without one, only `Grant::groups` can keep it.
pub(super) fn group_of<'a>(grant: &Grant, groups: &'a [SharedGroup]) -> Option<&'a SharedGroup> {
    groups.iter().find(|group| {
        group
            .room
            .as_ref()
            .is_some_and(|(_, id)| id.0 == grant.room_id)
    })
}

fn effective(affiliation: &str) -> String {
    match affiliation {
        "pending" => "none".to_owned(),
        other => other.to_owned(),
    }
}

pub(super) fn encode(grants: &[Grant]) -> String {
    serde_json::to_string(grants).expect("grants have a JSON form")
}

/// Returns the address and id of a group's room. A missing room is created as hidden, members-only and non-anonymous.
///
/// An existing room must list its own address as an owner, as the rooms created here do. Otherwise the right to change groups
/// would admit anybody to any private room and its archive.
///
/// # Errors
/// If the address is not one of the host's rooms, that room does not accept groups, or the database fails.
pub async fn open(
    storage: &dyn Storage,
    config: &Config,
    host: &str,
    group: &str,
    room: &str,
) -> Result<(String, AccountId), Failure> {
    let host = config.host(host).cloned().unwrap_or_default();
    let service = host.rooms_domain();
    let room = BareJid::parse(room)
        .ok()
        .filter(|room| room.domain() == service);
    let Some((room, name)) = room
        .as_ref()
        .and_then(|room| Some((room, room.localpart()?)))
    else {
        let what = format!("the room of this group needs an address such as team@{service}");
        return Err(Failure::new(FailureKind::Usage, what));
    };
    let now = clock::timestamp();
    let own_row = storage
        .room_affiliation_of(&service, name, room.as_str())
        .await?;
    let owns_itself = own_row.is_some_and(|row| row.affiliation == "owner");
    let id = match storage.room_record(&service, name).await? {
        Some(_) if !owns_itself => {
            let what = format!("{room} exists already, and does not accept shared groups");
            let hint = format!("to allow it, run: eider room set {room} --owner {room}");
            return Err(Failure::new(FailureKind::Failed, what).hint(hint));
        }
        Some(found) if found.settings.persistent => found.id,
        Some(_) => {
            let hint = format!("eider room set {room} persistentroom=1");
            return Err(
                Failure::new(FailureKind::Failed, format!("{room} is a temporary room")).hint(hint),
            );
        }
        // A room needs an owner. The room's own address is used, because it gives nobody any rights.
        None => {
            let settings = eider_muc::settings_of_group(&host, group);
            storage
                .room_create(&service, name, &settings, room.as_str(), u32::MAX, now, &[])
                .await?
        }
    };
    Ok((room.as_str().to_owned(), id))
}

impl SharedGroups {
    /// Changes the affiliations of many accounts with one request per room, which is one transaction. A room
    /// that is named after its group is renamed with it.
    pub(super) async fn prepare_rooms(
        &self,
        accounts: &[(AccountId, BareJid)],
    ) -> Result<(), Failure> {
        let storage = &*self.storage;
        let mut updates = BTreeMap::new();
        let mut grants = BTreeMap::new();
        let addresses = BTreeMap::from_iter(accounts.iter().map(|(id, jid)| (*id, jid)));
        let ids = Vec::from_iter(addresses.keys().copied());
        for state in storage.group_states(&ids).await? {
            let new = self.plan_rooms(addresses[&state.account], &state, &mut updates);
            grants.extend(new.await?.map(|new| (state.account, new)));
        }
        self.store_new_grants(grants).await?;

        for (room, update) in updates {
            let room = crate::acting::address(&room)?.bare();
            self.regroup(&room, update.joined, update.left).await?;
            if let Some((old, new)) = update.renamed
                && rooms::show_settings(storage, &room).await?.name == old
            {
                let change = RoomChange {
                    fields: vec![("roomname".to_owned(), new)],
                    ..RoomChange::default()
                };
                let config = self.config.borrow().clone();
                rooms::set(storage, &config, &self.changes, &room, change).await?;
            }
        }
        Ok(())
    }

    /// Stores accounts' grants, after filling in `last_change` with one query for each room to which accounts will be added.
    async fn store_new_grants(
        &self,
        mut grants: BTreeMap<AccountId, Vec<Grant>>,
    ) -> Result<(), Error> {
        let mut by_room = BTreeMap::<i64, BTreeMap<AccountId, &mut Grant>>::new();
        for (account, own) in &mut grants {
            for grant in own {
                if grant.affiliation && !grant.is_done && grant.last_change.is_none() {
                    let new = by_room.entry(grant.room_id).or_default();
                    new.insert(*account, grant);
                }
            }
        }
        for (room, new) in by_room {
            let accounts = Vec::from_iter(new.keys().copied());
            let times = self
                .storage
                .revocation_member_times(AccountId(room), &accounts);
            let times = times.await?;
            for (account, grant) in new {
                grant.last_change = times.get(&account).copied();
            }
        }

        let encoded = Vec::from_iter(grants.iter().map(|(id, own)| (*id, encode(own))));
        self.storage.group_rooms_put(&encoded).await
    }

    /// Adds the room changes that one account needs to `updates`. Returns its grants if there are new ones, which must be stored
    /// before the rooms are changed.
    async fn plan_rooms(
        &self,
        account: &BareJid,
        state: &GroupState,
        updates: &mut BTreeMap<String, RoomUpdate>,
    ) -> Result<Option<Vec<Grant>>, Failure> {
        let groups = self.groups_of(account, state).await?;
        let mut grants = grants_of(&state.progress, &groups);
        let known = grants.len();
        for grant in &grants {
            let Some(affiliation) = self.affiliation_in(state, account, grant.room_id).await?
            else {
                continue;
            };
            match (group_of(grant, &groups), &grant.name) {
                // The account has left the group, and is still in its room. `apply_rooms` decides on other rooms.
                (None, _) if grant.groups.is_empty() && grant.takes_back(&affiliation) => {
                    let update = updates.entry(grant.room.clone()).or_default();
                    update.left.push(account.to_string());
                }
                // The grant has the name that the group had at the account's last update, so the group was renamed since.
                (Some(group), Some(old)) if group.name != *old => {
                    updates.entry(grant.room.clone()).or_default().renamed =
                        Some((old.clone(), group.name.clone()));
                }
                _ => {}
            }
        }
        for group in groups {
            // The group's room is new to the account. A room's id has the type `AccountId` too.
            if let Some((room, AccountId(room_id))) = group.room
                && grants.iter().all(|grant| grant.room_id != room_id)
                && let Some(affiliation) = self.affiliation_in(state, account, room_id).await?
                && affiliation != "outcast"
            {
                if affiliation == "none" {
                    let update = updates.entry(room.clone()).or_default();
                    update.joined.push(account.to_string());
                }
                grants.push(Grant {
                    room,
                    room_id,
                    affiliation: affiliation == "none",
                    ..Grant::default()
                });
            }
        }
        Ok((grants.len() > known).then_some(grants))
    }

    /// Has a room add and remove members, by their bare JIDs. It leaves those alone who were banned or made owners meanwhile.
    /// Success does not mean that the room has stored the change.
    async fn regroup(
        &self,
        room: &BareJid,
        joined: Vec<String>,
        left: Vec<String>,
    ) -> Result<(), Failure> {
        if joined.is_empty() && left.is_empty() {
            return Ok(());
        }
        if self.changes.sessions.peers.all_support(FeatureLevel::V0_7) {
            self.changes.regroup_room(room, joined, left).await;
            return Ok(());
        }

        // A room on a member of the previous release can only set affiliations unconditionally.
        let joined = joined.into_iter().map(|jid| (jid, "member".to_owned()));
        let left = left.into_iter().map(|jid| (jid, "none".to_owned()));
        let change = RoomChange {
            affiliations: joined.chain(left).collect(),
            ..RoomChange::default()
        };
        let config = self.config.borrow().clone();
        rooms::set(&*self.storage, &config, &self.changes, room, change).await
    }

    /// Takes back what the account has in the rooms of its former groups, and admits it to the new ones. Returns the new value of
    /// [`GroupProgress::rooms`].
    pub(super) async fn apply_rooms(
        &self,
        account: &BareJid,
        state: &GroupState,
        groups: &[SharedGroup],
        nick_in: &(dyn Fn(&SharedGroup) -> Option<String> + Sync),
    ) -> Result<String, Failure> {
        let (id, progress) = (state.account, &state.progress);
        let mut grants = self.revoke_ended(account, state, groups).await?;
        let mut seen = BTreeSet::new();
        for group in groups {
            // Several groups can share a room. Only the first of them is applied to it.
            let Some((room, AccountId(room_id))) =
                group.room.clone().filter(|(_, id)| seen.insert(id.0))
            else {
                continue;
            };
            // Nothing is granted if the room was destroyed, or if the account is banned from it.
            let mut affiliation = self.affiliation_in(state, account, room_id).await?;
            // `state` can be older than a ban.
            if affiliation.as_deref() == Some("none") {
                affiliation = self.affiliation(account, room_id).await?;
            }
            let Some(affiliation) = affiliation.filter(|one| one != "outcast") else {
                continue;
            };
            let at = grants
                .iter()
                .position(|grant| grant.room_id == room_id)
                .unwrap_or(grants.len());
            if at == grants.len() {
                grants.push(Grant {
                    room: room.clone(),
                    room_id,
                    affiliation: affiliation == "none",
                    ..Grant::default()
                });
            }
            if !grants[at].is_done {
                // Only `channels.rs` admits to a channel.
                if affiliation == "none"
                    && (is_channel(group) || !self.awaits_admission(id, &mut grants[at]).await?)
                {
                    continue;
                }
                // This only reads the bookmarks, so that the grant can be stored before the bookmark is added.
                let mut is_missing = false;
                self.edit_bookmarks(account, id, &mut |list| {
                    is_missing = !list.contains_key(&room)
                })
                .await?;
                if !is_missing && self.has_pep(account) {
                    self.unmark_gone(account, id, &room).await?;
                }
                // An interrupted attempt may have added the bookmark already. It then still counts as added by the group.
                grants[at].bookmark |= is_missing;
                self.storage
                    .group_progress_put(id, progress.changed - 1, &encode(&grants))
                    .await?;
                if affiliation == "none" {
                    self.set_member(account, &room, true).await?;
                }
            }
            self.give_bookmark(account, id, &mut grants[at], &group.name, nick_in(group))
                .await?;
        }
        Ok(encode(&grants))
    }

    /// [`Grant::awaits_admission`] for one account.
    async fn awaits_admission(&self, account: AccountId, grant: &mut Grant) -> Result<bool, Error> {
        let (room, accounts) = (AccountId(grant.room_id), [account]);
        let times = self.storage.revocation_member_times(room, &accounts);
        Ok(grant.awaits_admission(times.await?.get(&account)))
    }

    /// Adds the bookmark of a new grant, or updates the name and the nickname in that of an earlier one.
    async fn give_bookmark(
        &self,
        account: &BareJid,
        id: AccountId,
        grant: &mut Grant,
        name: &str,
        nick: Option<String>,
    ) -> Result<(), Failure> {
        let name = Some(name.to_owned());
        if grant.bookmark && (grant.name != name || grant.nick != nick) {
            let mut update = |list: &mut List| {
                if !grant.is_done {
                    list.entry(grant.room.clone()).or_insert(Bookmark {
                        autojoin: true,
                        ..Bookmark::default()
                    });
                }
                // A value that differs from the one last written here was chosen by the user, and is kept.
                if let Some(bookmark) = list.get_mut(&grant.room) {
                    if bookmark.name == grant.name {
                        bookmark.name.clone_from(&name);
                    }
                    if bookmark.nick == grant.nick {
                        bookmark.nick.clone_from(&nick);
                    }
                }
            };
            self.edit_bookmarks(account, id, &mut update).await?;
        }
        grant.name = name;
        grant.nick = nick;
        grant.is_done = true;
        Ok(())
    }

    /// Undoes a grant. If the group gave the affiliation and the account has a rank that stays, it keeps its bookmark too.
    pub(super) async fn revoke(
        &self,
        account: &BareJid,
        id: AccountId,
        grant: &Grant,
    ) -> Result<(), Failure> {
        let affiliation = self.affiliation(account, grant.room_id).await?;
        match affiliation.as_deref() {
            Some(current) if grant.takes_back(current) => {
                self.set_member(account, &grant.room, false).await?
            }
            Some("admin" | "owner") if grant.affiliation => return Ok(()),
            _ => {}
        }
        if grant.bookmark {
            self.edit_bookmarks(account, id, &mut |list| drop(list.remove(&grant.room)))
                .await?;
        }
        Ok(())
    }

    /// The account's affiliation with the room, or `None` if the room was destroyed. A request for membership that has not been
    /// approved is stored as `pending`, and is returned as the affiliation `none`.
    pub(super) async fn affiliation(
        &self,
        account: &BareJid,
        room_id: i64,
    ) -> Result<Option<String>, Failure> {
        let stored = self
            .storage
            .group_affiliation(AccountId(room_id), account.as_str())
            .await?;
        Ok(stored.as_deref().map(effective))
    }

    /// Like `affiliation`, without a query for the room of one of the groups in `state`.
    async fn affiliation_in(
        &self,
        state: &GroupState,
        account: &BareJid,
        room_id: i64,
    ) -> Result<Option<String>, Failure> {
        match state.affiliations.iter().find(|(id, _)| id.0 == room_id) {
            Some((_, stored)) => Ok(Some(effective(stored))),
            None => self.affiliation(account, room_id).await,
        }
    }

    /// Adds or removes one member, and checks the stored result. If an admin has intervened, the next attempt sees that.
    async fn set_member(
        &self,
        account: &BareJid,
        room: &str,
        is_member: bool,
    ) -> Result<(), Failure> {
        let room = crate::acting::address(room)?.bare();
        let accounts = vec![account.to_string()];
        if is_member {
            self.regroup(&room, accounts, Vec::new()).await?;
        } else {
            self.regroup(&room, Vec::new(), accounts).await?;
        }
        // The room's home may have failed before it stored the change.
        let name = room.localpart().unwrap_or_default();
        let row = self
            .storage
            .room_affiliation_of(room.domain(), name, account.as_str())
            .await?;
        if row.is_some_and(|row| row.is_member()) != is_member {
            let what = format!("{room} has not stored the affiliation");
            return Err(Failure::new(FailureKind::Failed, what));
        }
        Ok(())
    }

    /// Edits an account's bookmarks. Does nothing on a host without PEP, or if the bookmarks would exceed a limit.
    pub(super) async fn edit_bookmarks(
        &self,
        account: &BareJid,
        id: AccountId,
        change: &mut (dyn FnMut(&mut List) + Send),
    ) -> Result<(), Failure> {
        let config = self.config.borrow().clone();
        if !self.has_pep(account) {
            return Ok(());
        }
        match self.bookmarks.edit(config, account, id, change).await {
            Err(error) if error.limit.is_some() => {
                tracing::warn!(%account, limit = error.limit, "cannot change the bookmark for a shared group's room, because of a limit");
                Ok(())
            }
            done => done.map_err(|error| Failure::new(FailureKind::Failed, error.to_string())),
        }
    }
}
