//! Plans the declared groups.

use std::collections::BTreeSet;

use eider_config::DeclaredGroup;
use eider_storage::{RoomAffiliation, SharedGroup};

use super::{Action, Entry, Kind, Planner, Refused};
use crate::declared::stored::{Claim, Holder, PasswordState, StoredRoom};
use crate::operations::groups::{GroupAdd, GroupSet};

impl<'a> Planner<'a> {
    pub(super) fn groups(&mut self) {
        let (config, stored, empty) = (self.config, self.stored, SharedGroup::default());
        let mut managed = Vec::new();
        for declared in &config.groups {
            let entry = Entry::new(Kind::Group, &declared.name);
            let found = stored.groups.get(&declared.name);
            if found.is_some_and(|group| group.from_directory) {
                let what = "the host's directory has a group of this name";
                self.conflict(&entry, what, "choose another name, or remove the entry");
                continue;
            }
            self.group(&entry, declared, found);
            managed.push((entry, declared, found.unwrap_or(&empty)));
        }

        // A group can be shown to one that is declared after it.
        for (entry, declared, found) in managed {
            self.show_group(&entry, declared, found);
        }
    }

    fn group(&mut self, entry: &Entry, declared: &'a DeclaredGroup, found: Option<&SharedGroup>) {
        let (add, remove) = self.group_members(entry, declared, found);
        let room = declared.room.as_deref();
        let room = room.filter(|room| self.needs_room(entry, room, found));
        let everybody = declared.everybody;
        let everybody = everybody.filter(|on| found.is_none_or(|group| group.everybody != *on));

        let mut details = Vec::from_iter(room.map(|_| "room".to_owned()));
        details.extend(everybody.map(|_| "everybody".to_owned()));
        details.extend(remove.iter().map(|jid| format!("remove {jid}")));
        details.extend(add.iter().map(|jid| format!("add {jid}")));
        if found.is_none() {
            let group = GroupAdd {
                members: add,
                room: room.map(str::to_owned),
                everybody: everybody.unwrap_or_default(),
                ..GroupAdd::of(declared.name.clone())
            };
            self.run(entry, "create", &[], group);
        } else if !details.is_empty() {
            let change = GroupSet {
                add,
                remove,
                room: room.map(str::to_owned),
                everybody,
                ..GroupSet::of(declared.name.clone())
            };
            self.run(entry, "change", &details, change);
        }

        if let Some(room) = room
            && matches!(self.room_holder(room), Holder::Nothing)
            && !self.failures.contains_key(entry)
        {
            self.step(entry, Action::Claim(Entry::new(Kind::Room, room)));
            let new = self.new_room_of(declared, room);
            self.group_rooms.insert(room, new);
        }
    }

    /// The accounts to add, and those to remove.
    fn group_members(
        &mut self,
        entry: &Entry,
        declared: &DeclaredGroup,
        found: Option<&SharedGroup>,
    ) -> (Vec<String>, Vec<String>) {
        let host = declared.parts().1;
        let current = found.iter().flat_map(|group| &group.members);
        let current = BTreeSet::from_iter(current.map(|name| format!("{name}@{host}")));
        let listed = BTreeSet::from_iter(declared.members.iter().flatten().cloned());

        let (mut add, mut refused) = (Vec::new(), Refused::new());
        for jid in listed.difference(&current).cloned() {
            match self.refusal(&jid, "member") {
                Some(refusal) => refused.entry(refusal).or_default().push(jid),
                None => add.push(jid),
            }
        }
        self.report_refused(entry, refused);

        let mut remove = Vec::new();
        if declared.complete {
            remove.extend(current.difference(&listed).cloned());
        }
        (add, remove)
    }

    /// Whether the group has yet to get its declared room, and may get it.
    fn needs_room(&mut self, entry: &Entry, room: &str, group: Option<&SharedGroup>) -> bool {
        let Some(found) = self.available_room(entry, room) else {
            return false;
        };
        let Holder::Exists(found) = found else {
            return true;
        };
        let current = group.and_then(|group| group.room.as_ref());
        if current.is_some_and(|(_, id)| Some(*id) == found.id) {
            return false;
        }

        let owns_itself = |row: &RoomAffiliation| row.jid == room && row.affiliation == "owner";
        let accepts_groups = found.rows.iter().any(owns_itself);
        if !accepts_groups {
            let what = format!("the room {room} does not accept shared groups");
            let cure = format!("run `eider room set {room} --owner {room}`");
            self.conflict(entry, what, cure);
        }
        accepts_groups
    }

    /// The room as the group's operation creates it.
    fn new_room_of(&self, group: &DeclaredGroup, room: &str) -> StoredRoom {
        let (name, host) = group.parts();
        let host = self.config.host(host).cloned().unwrap_or_default();
        let owner = RoomAffiliation {
            jid: room.to_owned(),
            affiliation: "owner".to_owned(),
            ..RoomAffiliation::default()
        };
        StoredRoom {
            id: None,
            settings: eider_muc::settings_of_group(&host, name),
            rows: vec![owner],
            claim: Claim::Current,
            password: PasswordState::New,
        }
    }

    fn show_group(&mut self, entry: &Entry, declared: &DeclaredGroup, found: &SharedGroup) {
        let Some(names) = &declared.shown_to else {
            return;
        };
        let (own, host) = declared.parts();
        let mut wanted = BTreeSet::new();
        for name in names.iter().filter(|name| *name != own) {
            let other = Entry::new(Kind::Group, &format!("{name}@{host}"));
            let is_declared = self.config.groups.iter().any(|one| one.name == other.name);
            let is_created = is_declared && !self.failures.contains_key(&other);
            if is_created || self.stored.groups.contains_key(&other.name) {
                wanted.insert(name);
            } else {
                let cure = "declare that group, or take it out of shown_to";
                self.conflict(entry, format!("there is no {other} to show it to"), cure);
            }
        }

        if wanted != BTreeSet::from_iter(&found.shown_to) {
            let change = GroupSet {
                shown_to: Some(wanted.into_iter().cloned().collect()),
                ..GroupSet::of(declared.name.clone())
            };
            self.run(entry, "change", &["shown_to".to_owned()], change);
        }
    }
}
