//! Makes imported rooms follow imported shared groups, so that somebody who leaves a group also leaves its rooms.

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
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    groups: &'a BTreeSet<String>,
}

/// A group that becomes a shared group.
pub(crate) struct Group<'a> {
    pub place: Place<'a>,
    pub host: String,
    pub name: String,
    pub members: Vec<String>,
    /// The address of the one room that new members join.
    pub room: Option<String>,
}

/// Why an account is in a room.
#[derive(Default)]
struct Membership {
    is_personal: bool,
    /// Its groups that have this room besides their own.
    groups: BTreeSet<String>,
}

/// The rooms of the groups that have been read. They are emitted last, because a room may be read after its group.
#[derive(Default)]
pub(crate) struct GroupRooms<'a> {
    rooms: BTreeMap<String, Place<'a>>,
    /// By host and user name, an account's rooms.
    members: BTreeMap<(String, String), (Place<'a>, BTreeMap<String, Membership>)>,
}

impl<'a> GroupRooms<'a> {
    /// Adds one of a group's rooms. Those of its members who are in `personal` keep their affiliation when they leave the group.
    pub fn add(&mut self, group: &Group<'a>, room: &str, personal: &BTreeSet<String>) {
        let is_own = group.room.as_deref() == Some(room);
        if is_own {
            self.rooms.entry(room.to_owned()).or_insert(group.place);
        }
        for member in &group.members {
            let is_personal = personal.contains(member);
            if is_personal && !is_own {
                continue;
            }
            let entry = self.members.entry((group.host.clone(), member.clone()));
            let (_, rooms) = entry.or_insert((group.place, BTreeMap::new()));
            let membership = rooms.entry(room.to_owned()).or_default();
            membership.is_personal = is_personal;
            if !is_own {
                membership.groups.insert(group.name.clone());
            }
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
            let grants = rooms.iter().map(|(room, membership)| Grant {
                room,
                room_id: 0,
                affiliation: !membership.is_personal,
                bookmark: !membership.is_personal,
                is_done: true,
                name: None,
                nick: None,
                groups: &membership.groups,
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
