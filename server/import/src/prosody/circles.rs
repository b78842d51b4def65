//! Reads Snikket's circles (`mod_groups_internal`) as shared groups. In these stores, `ReadLocation::user` is the circle's id.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::{ReadLocation, Reader, string};
use crate::group_rooms::{Group, GroupRooms, Standing};
use crate::lua::Value;
use crate::record::Viewers;
use crate::{Error, Kind, Owner, Place, Record};

pub(super) struct Circle {
    name: String,
    /// The name of its shared group, once its members have been read.
    group: String,
    /// The addresses of its rooms. The first becomes the group's.
    rooms: Vec<String>,
    members: Vec<String>,
    file: PathBuf,
    line: u64,
}

impl Reader<'_> {
    /// Remembers a circle's name and rooms, from the store `group_info`.
    pub(super) fn circle(&mut self, at: ReadLocation<'_>, table: &Value) -> Result<(), Error> {
        let name = table.get("name").text().unwrap_or(at.user);
        let listed = table.get("mucs").list();
        let rooms = [table.get("muc_jid")].into_iter().chain(listed);
        let rooms = Vec::from_iter(rooms.filter_map(string));
        for other in rooms.iter().filter(|other| Some(*other) != rooms.first()) {
            let text = format!(
                "new members of the circle {name} do not join the room {other}, because a group has only one room; \
                 add them with `eider room set`"
            );
            self.sink.warn(at.place, &text)?;
        }

        let circle = Circle {
            name: name.to_owned(),
            group: String::new(),
            rooms,
            members: Vec::new(),
            file: at.place.file.to_owned(),
            line: at.place.line,
        };
        self.circles.insert(at.account(), circle);
        Ok(())
    }

    /// Emits a circle as a group. Its table in the store `groups` has an entry for each member.
    pub(super) fn circle_members(
        &mut self,
        at: ReadLocation<'_>,
        table: &Value,
    ) -> Result<(), Error> {
        let members = Vec::from_iter(table.named().map(|(name, _)| name.into_owned()));
        let Some(circle) = self.circles.get_mut(&at.account()) else {
            return self.skip(at, Kind::Group, "the data has no such circle");
        };
        circle.members.clone_from(&members);
        let (name, room) = (circle.name.clone(), circle.rooms.first().cloned());

        // Two circles may have one name. As one group, their members would see each other.
        let others = self.circles.iter();
        let namesakes = others.filter(|(id, other)| id.host == at.host && other.name == name);
        let name = match namesakes.count() {
            1 => name,
            _ => format!("{name} ({})", at.user),
        };
        if let Some(circle) = self.circles.get_mut(&at.account()) {
            circle.group.clone_from(&name);
        }
        (self.sink).record(
            at.place,
            &Owner::host(at.host),
            Record::Group {
                name,
                members,
                viewers: Viewers::default(),
                room,
            },
        )
    }

    /// Makes the circles' rooms follow their groups.
    pub(super) fn circle_rooms(&mut self) -> Result<(), Error> {
        let mut rooms = GroupRooms::default();
        for (id, circle) in &self.circles {
            let group = Group {
                place: Place {
                    file: &circle.file,
                    line: circle.line,
                },
                host: id.host.clone(),
                name: circle.group.clone(),
                members: circle.members.clone(),
                room: circle.rooms.first().cloned(),
            };
            for address in &circle.rooms {
                let (name, service) = address.split_once('@').unwrap_or_default();
                if self.senders.contains_key(&Owner::room(name, service)) {
                    rooms.add(&group, address, Standing::Member, &BTreeMap::new());
                }
            }
        }
        rooms.emit(self.sink)
    }
}
