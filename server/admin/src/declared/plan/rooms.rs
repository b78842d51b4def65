//! Plans the declared rooms.

use std::collections::{BTreeMap, BTreeSet};

use eider_config::{DeclaredRoom, Host};
use eider_core::added_by::AddedBy;
use eider_core::presence::RoomChange;
use eider_storage::{NamedBy, RoomAffiliation, SharedGroup};

use super::{Action, Entry, Kind, Planner, Refusal, Refused};
use crate::declared::stored::{Claim, Holder, PasswordState, StoredRoom, parts};
use crate::operations::rooms::{RoomCreate, RoomSet};

const PERSISTENT: &str = "persistentroom";

/// Pairs of a field's name and a value, or of an address and an affiliation.
type Pairs = Vec<(String, String)>;

fn rank(affiliation: &str) -> usize {
    let ranks = ["member", "admin", "owner"];
    let found = ranks.iter().position(|one| *one == affiliation);
    found.map_or(0, |at| at + 1)
}

/// Whether the declaration says that nobody else has this affiliation.
fn is_complete(declared: &DeclaredRoom, affiliation: &str) -> bool {
    let mut lists = declared.lists().into_iter();
    declared.complete && lists.any(|(own, people)| own == affiliation && people.is_some())
}

/// The names of the settings that the declaration changes.
fn changed_settings(
    declared: &DeclaredRoom,
    room: &StoredRoom,
    host: &Host,
) -> Result<Vec<String>, String> {
    let change = RoomChange {
        fields: declared.fields(),
        ..RoomChange::default()
    };
    let (address, archives) = (&declared.name, host.archives());
    let (new, _) = eider_muc::change_stored(address, &room.settings, &[], &change, archives)?;
    let old = eider_muc::fields_of(&room.settings).into_iter();
    let pairs = old.zip(eider_muc::fields_of(&new));
    let changed = pairs.filter(|(old, new)| old.values != new.values);
    Ok(changed.filter_map(|(_, new)| new.var).collect())
}

impl Planner<'_> {
    pub(super) fn rooms(&mut self) {
        let config = self.config;
        for declared in &config.rooms {
            let entry = Entry::new(Kind::Room, &declared.name);
            let Some(host) = config.host_of_room(&declared.name) else {
                continue;
            };
            let mut groups = config.groups.iter();
            let group = groups.find(|group| group.room.as_ref() == Some(&declared.name));
            match (self.available_room(&entry, &declared.name), group) {
                (None, _) => {}
                (Some(Holder::Exists(room)), _) => self.update_room(&entry, declared, &room, host),
                (Some(_), None) => self.create_room(&entry, declared, host),
                (Some(_), Some(group)) => {
                    let what = format!("the group {} has not created it", group.name);
                    self.conflict(&entry, what, "resolve the conflict of that group");
                }
            }
        }
    }

    /// What has a room's name, unless that is a conflict. An existing room is claimed.
    pub(super) fn available_room(
        &mut self,
        entry: &Entry,
        address: &str,
    ) -> Option<Holder<StoredRoom>> {
        let holder = self.room_holder(address);
        let is_claimed = match &holder {
            Holder::Nothing => return Some(holder),
            Holder::Gone { is_claimed } => *is_claimed,
            Holder::Exists(room) if self.may_adopt(address, room) => room.claim == Claim::Current,
            Holder::Exists(room) if room.claim == Claim::Earlier => {
                let what = format!(
                    "{address} may be a user's own room; the declared room was an earlier one"
                );
                let cure = format!(
                    "choose another name, or destroy that room and run `eider room create {address} --owner ADDRESS`"
                );
                self.conflict(entry, what, cure);
                return None;
            }
            Holder::Exists(_) => {
                let what = format!("{address} may be a user's own room");
                let cure =
                    "choose another name, or declare the room with `adopt = true` to take it over";
                self.conflict(entry, what, cure);
                return None;
            }
        };
        if !is_claimed {
            self.step(entry, Action::Claim(Entry::new(Kind::Room, address)));
        }

        if let Holder::Gone { .. } = holder {
            let what = format!(
                "{address} was destroyed, or lost with its bans in a restore, and is not created again"
            );
            let cure = format!(
                "take it out of the configuration, or run `eider room create {address} --owner ADDRESS`, with --outcast for any bans"
            );
            self.conflict(entry, what, cure);
            return None;
        }
        Some(holder)
    }

    fn groups_in(&self, room: &StoredRoom) -> Vec<&SharedGroup> {
        let has_room = |group: &&SharedGroup| {
            let own = group.room.as_ref();
            own.is_some_and(|(_, id)| Some(*id) == room.id)
        };
        self.stored.groups.values().filter(has_room).collect()
    }

    /// Whether a room is known to be an administrator's. Its creator is not stored, but who has added each owner is. A user can
    /// name anybody as an owner, and an invitation link counts as the operator, so the owners must also be listed, or be
    /// accounts that an administrator has named.
    fn may_adopt(&self, address: &str, room: &StoredRoom) -> bool {
        let declared = self.config.rooms.iter().find(|one| one.name == address);
        let adopt = declared.is_some_and(|one| one.adopt);
        if room.claim.permits(adopt) || !self.groups_in(room).is_empty() {
            return true;
        }
        // A group's operation was interrupted after it had created the room.
        if matches!(&room.rows[..], [only] if only.jid == address) {
            return room.config().members_only;
        }

        let listed = declared.and_then(|one| one.owners.as_deref());
        let is_by_administrator = |row: &&RoomAffiliation| {
            let person = self.stored.people.get(&row.jid);
            let is_trusted = person.is_some_and(|one| one.named_by == NamedBy::Administrator);
            let is_listed = row.jid == address || listed.unwrap_or_default().contains(&row.jid);
            AddedBy::of(row) == Some(AddedBy::Operator) && (is_trusted || is_listed)
        };
        let owners = Vec::from_iter(room.rows.iter().filter(|row| row.affiliation == "owner"));
        !owners.is_empty() && owners.iter().all(is_by_administrator)
    }

    fn create_room(&mut self, entry: &Entry, declared: &DeclaredRoom, host: &Host) {
        let empty = StoredRoom {
            id: None,
            settings: eider_muc::settings_of_command(host),
            rows: Vec::new(),
            claim: Claim::Nobody,
            password: PasswordState::New,
        };
        let affiliations = self.affiliations(entry, declared, &empty, host);
        let is_local_owner = |(jid, affiliation): &&(String, String)| {
            affiliation == "owner" && self.config.host(parts(jid).1).is_some()
        };
        let Some((owner, _)) = affiliations.iter().find(is_local_owner).cloned() else {
            let cure = "list an account of this server in `owners`";
            return self.conflict(entry, "it cannot be created without an owner", cure);
        };

        let mut fields = declared.fields();
        fields.extend(password_field(declared));
        let room = RoomCreate {
            room: declared.name.clone(),
            owner,
            fields,
            affiliations,
            ..RoomCreate::default()
        };
        self.run(entry, "create", &[], room);
        self.step(entry, Action::Claim(entry.clone()));
        self.remember_room_password(entry, declared, &empty);
    }

    fn update_room(
        &mut self,
        entry: &Entry,
        declared: &DeclaredRoom,
        room: &StoredRoom,
        host: &Host,
    ) {
        let mut details = changed_settings(declared, room, host).unwrap_or_else(|what| {
            self.conflict(
                entry,
                what,
                "declare that setting too, or change `settings`",
            );
            Vec::new()
        });
        // Settings can depend on each other, so they are sent together.
        let mut fields = Pairs::new();
        if !details.is_empty() {
            fields = declared.fields();
        }
        // A temporary room would vanish with its last occupant, and then count as destroyed.
        let is_persistence = |name: &String| name.ends_with(PERSISTENT);
        if !room.settings.persistent && !details.iter().any(is_persistence) {
            fields.retain(|(name, _)| !is_persistence(name));
            fields.push((PERSISTENT.to_owned(), "1".to_owned()));
            details.push(PERSISTENT.to_owned());
        }
        if room.password == PasswordState::Void {
            self.report_void_password(entry);
        }
        if let Some(field) = password_field(declared)
            && room.password == PasswordState::New
        {
            fields.push(field);
            details.push("password".to_owned());
        }

        let affiliations = self.affiliations(entry, declared, room, host);
        details.extend(affiliations.iter().map(|(jid, to)| match to.as_str() {
            "none" => format!("remove {jid}"),
            _ => format!("{to} {jid}"),
        }));
        if !details.is_empty() {
            let change = RoomSet {
                room: declared.name.clone(),
                fields,
                affiliations,
                ..RoomSet::default()
            };
            self.run(entry, "change", &details, change);
        }
        self.remember_room_password(entry, declared, room);
    }

    fn remember_room_password(
        &mut self,
        entry: &Entry,
        declared: &DeclaredRoom,
        room: &StoredRoom,
    ) {
        if let Some(password) = &declared.password
            && matches!(
                room.password,
                PasswordState::New | PasswordState::Unrecorded
            )
        {
            self.step(entry, Action::RememberPassword(password.clone()));
        }
    }

    /// The affiliations to change.
    fn affiliations(
        &mut self,
        entry: &Entry,
        declared: &DeclaredRoom,
        room: &StoredRoom,
        host: &Host,
    ) -> Pairs {
        let rows = room.rows.iter();
        let current = BTreeMap::from_iter(rows.map(|row| (&*row.jid, &*row.affiliation)));
        let of = |jid: &str| current.get(jid).copied().unwrap_or("none");
        let (mut changes, mut refused) = (self.removals(declared, room, host), Refused::new());
        for (wanted, people) in declared.lists() {
            for jid in people.unwrap_or_default() {
                let old = of(jid);
                // An affiliation would lift the ban of its domain.
                let is_banned = rank(old) == 0 && [old, of(parts(jid).1)].contains(&"outcast");
                let refusal = if is_banned {
                    Some(Refusal::Banned)
                } else {
                    self.refusal(jid, wanted)
                };
                let is_demotion = rank(old) > rank(wanted);
                match refusal {
                    _ if old == wanted => {}
                    Some(refusal) if !is_demotion => {
                        refused.entry(refusal).or_default().push(jid.clone());
                    }
                    _ => changes.push((jid.clone(), wanted.to_owned())),
                }
            }
        }
        self.report_refused(entry, refused);

        let owners = current.values().filter(|one| **one == "owner").count();
        let leaving = changes.iter().filter(|(jid, _)| of(jid) == "owner").count();
        if leaving > 0 && leaving == owners && changes.iter().all(|(_, to)| to != "owner") {
            changes.retain(|(jid, _)| of(jid) != "owner");
            let what = "its owners stay, because it would have no other";
            self.conflict(entry, what, "list an account that can own it in `owners`");
        }
        changes
    }

    /// The changes for people whom a complete list does not name. Those whom a group or a channel admits stay members.
    fn removals(&self, declared: &DeclaredRoom, room: &StoredRoom, host: &Host) -> Pairs {
        let lists = declared.lists().into_iter();
        let listed = BTreeSet::from_iter(lists.flat_map(|(_, people)| people).flatten());
        let groups = self.groups_in(room).into_iter();
        let in_groups: BTreeSet<&str> = groups
            .flat_map(|group| &group.members)
            .map(String::as_str)
            .collect();
        let includes_everybody = room.config().includes_everybody;

        let mut changes = Pairs::new();
        for row in &room.rows {
            // The room of a group has its own address as an owner.
            let is_kept = listed.contains(&row.jid) || row.jid == declared.name;
            if is_kept || !is_complete(declared, &row.affiliation) {
                continue;
            }
            let (name, domain) = parts(&row.jid);
            let stays = domain == host.name && (includes_everybody || in_groups.contains(name));
            let new = if stays { "member" } else { "none" };
            if row.affiliation != new {
                changes.push((row.jid.clone(), new.to_owned()));
            }
        }
        changes
    }
}

fn password_field(declared: &DeclaredRoom) -> Option<(String, String)> {
    let password = declared.password.as_ref()?;
    Some(("roomsecret".to_owned(), password.reveal().to_owned()))
}
