//! Makes imported rooms follow imported shared groups, so that somebody who leaves a group also leaves its rooms.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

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
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ranks: Vec<Rank>,
}

/// An affiliation that ends when the account has left all of these groups.
#[derive(Serialize, Deserialize)]
pub struct Rank {
    pub affiliation: Standing,
    /// The affiliation that the account would have without this rank.
    pub below: Standing,
    /// Empty once the account has left them.
    pub groups: Vec<String>,
}

impl Rank {
    /// Whether the end of the rank is a demotion, and the rank can be stored.
    pub fn is_valid(&self) -> bool {
        let is_demotion = self.affiliation <= Standing::Admin && self.affiliation < self.below;
        is_demotion && !self.groups.iter().any(|name| name.contains('\0'))
    }
}

/// An affiliation. If an account has several in one room, the first in this order counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Standing {
    Owner,
    Admin,
    Outcast,
    Member,
}

impl Standing {
    pub fn name(self) -> &'static str {
        match self {
            Standing::Owner => "owner",
            Standing::Admin => "admin",
            Standing::Outcast => "outcast",
            Standing::Member => "member",
        }
    }

    pub(crate) fn named(affiliation: &str) -> Standing {
        match affiliation {
            "owner" => Standing::Owner,
            "admin" => Standing::Admin,
            "outcast" => Standing::Outcast,
            _ => Standing::Member,
        }
    }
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
    personal: Option<Standing>,
    /// Its groups that have this room besides their own, or give it a rank.
    groups: BTreeSet<String>,
    /// The groups that give it each rank above its personal one.
    ranks: BTreeMap<Standing, BTreeSet<String>>,
}

impl Membership {
    /// Highest first.
    fn ranks(&self) -> Vec<Rank> {
        let lowest = self.personal.unwrap_or(Standing::Member);
        let below = self.ranks.keys().copied().skip(1).chain([lowest]);
        let ranks = self
            .ranks
            .iter()
            .zip(below)
            .map(|((&affiliation, groups), below)| Rank {
                affiliation,
                below,
                groups: groups.iter().cloned().collect(),
            });
        ranks.collect()
    }
}

/// The rooms of the groups that have been read. They are emitted last, because a room may be read after its group.
#[derive(Default)]
pub(crate) struct GroupRooms<'a> {
    rooms: BTreeMap<String, Place<'a>>,
    /// By host and user name, an account's rooms.
    members: BTreeMap<(String, String), (Place<'a>, BTreeMap<String, Membership>)>,
}

impl<'a> GroupRooms<'a> {
    /// Adds a room in which a group's members have the affiliation `given`. Those who are in `personal` keep the affiliation that
    /// it names when they leave the group.
    pub fn add(
        &mut self,
        group: &Group<'a>,
        room: &str,
        given: Standing,
        personal: &BTreeMap<String, Standing>,
    ) {
        let is_own = group.room.as_deref() == Some(room);
        if is_own {
            self.rooms.entry(room.to_owned()).or_insert(group.place);
        }
        for member in &group.members {
            let personal = personal.get(member).copied();
            let is_rank = given < personal.unwrap_or(Standing::Member);
            // A member to whom the group gives nothing gets a grant too, which replaces that of an earlier pass.
            let entry = self.members.entry((group.host.clone(), member.clone()));
            let (_, rooms) = entry.or_insert((group.place, BTreeMap::new()));
            let membership = rooms.entry(room.to_owned()).or_default();
            membership.personal = personal;
            if !is_own || is_rank {
                membership.groups.insert(group.name.clone());
            }
            if is_rank {
                let groups = membership.ranks.entry(given).or_default();
                groups.insert(group.name.clone());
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
                affiliation: membership.personal.is_none(),
                bookmark: membership.personal.is_none(),
                is_done: true,
                name: None,
                nick: None,
                groups: &membership.groups,
                ranks: membership.ranks(),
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
