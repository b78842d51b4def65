//! Makes imported rooms follow imported shared groups, so that somebody who leaves a group also leaves its room.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::record::{Affiliation, GROUP_ROOMS};
use crate::sink::Sink;
use crate::{Error, Owner, Place, Record};

/// An entry of the setting [`GROUP_ROOMS`], as an export has it. The fields are in the same order, because a later pass compares
/// the texts.
#[derive(Serialize)]
struct Grant<'a> {
    room: &'a str,
    room_id: i64,
    affiliation: bool,
    bookmark: bool,
    is_done: bool,
    name: Option<&'a str>,
    nick: Option<&'a str>,
}

/// The rooms of the groups that have been read. They are emitted last, because a room may be read after its group.
#[derive(Default)]
pub(crate) struct GroupRooms<'a> {
    rooms: BTreeMap<String, Place<'a>>,
    /// By host and user name, an account's rooms, each with whether only a group has made it a member.
    members: BTreeMap<(String, String), (Place<'a>, BTreeMap<String, bool>)>,
}

impl<'a> GroupRooms<'a> {
    /// Adds the room of a group. Those of its `members` who are in `personal` keep their affiliation when they leave the group.
    pub fn add(
        &mut self,
        place: Place<'a>,
        host: &str,
        room: &str,
        members: &[String],
        personal: &BTreeSet<String>,
    ) {
        self.rooms.entry(room.to_owned()).or_insert(place);
        for member in members {
            let entry = self.members.entry((host.to_owned(), member.clone()));
            let (_, rooms) = entry.or_insert((place, BTreeMap::new()));
            rooms.insert(room.to_owned(), !personal.contains(member));
        }
    }

    pub fn emit(self, sink: &mut dyn Sink) -> Result<(), Error> {
        // A room accepts shared groups if it is its own owner.
        for (address, place) in self.rooms {
            let (name, service) = address.split_once('@').unwrap_or_default();
            let room = Owner::room(name, service);
            let own = Affiliation {
                jid: address,
                affiliation: "owner".to_owned(),
                ..Affiliation::default()
            };
            sink.record(place, &room, Record::Affiliation(own))?;
        }

        for ((host, member), (place, rooms)) in self.members {
            let grants = rooms.iter().map(|(room, is_from_group)| Grant {
                room,
                room_id: 0,
                affiliation: *is_from_group,
                bookmark: *is_from_group,
                is_done: true,
                name: None,
                nick: None,
            });
            let record = Record::Setting {
                name: GROUP_ROOMS.to_owned(),
                value: serde_json::to_string(&Vec::from_iter(grants))?,
            };
            sink.record(place, &Owner::account(&member, &host), record)?;
        }
        Ok(())
    }
}
