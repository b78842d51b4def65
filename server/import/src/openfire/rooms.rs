//! Reads Openfire's rooms with their configuration and affiliations.
//!
//! Rows refer to each other by ids, so a first pass over the dump has saved the needed ones in `held`, by table and key.
//! `ofmucroom` maps a room's id to its service's id and its name, `ofmucservice` a service's id to its subdomain, and
//! `ofgroupuser` a group to its members. `held_values` returns the first value of each row under a key. An error that is only a
//! text skips the current row, and is reported as the reason.

use std::collections::BTreeMap;

use eider_xmpp::ns;

use super::{Failure, Outcome, Reader, non_empty, optional, parse, time};
use crate::dump::Row;
use crate::group_rooms::{GroupRooms, Standing};
use crate::record::{Affiliation, Fields, Kind, Owner, Record, Room, Subject};
use crate::{Error, values};

/// Openfire's code for a ban in `ofMucAffiliation`.
const OUTCAST: i64 = 40;

/// Boolean columns, and their form fields without the prefix `muc#roomconfig_`.
const BOOLEAN_FIELDS: [(&str, &str); 5] = [
    ("canchangesubject", "changesubject"),
    ("publicroom", "publicroom"),
    ("moderated", "moderatedroom"),
    ("membersonly", "membersonly"),
    ("caninvite", "allowinvites"),
];

/// Boolean columns for Openfire's own fields, which start with `x-muc#roomconfig_`.
const OPENFIRE_FIELDS: [(&str, &str); 3] = [
    ("usereservednick", "reservednick"),
    ("canchangenick", "canchangenick"),
    ("canregister", "registration"),
];

impl Reader<'_> {
    /// Converts a row of `ofMucRoom`. Its settings become the fields of a room's configuration form (XEP-0045).
    pub(super) fn room(&mut self, row: &Row) -> Outcome {
        let owner = self.room_in(row.text("serviceid")?, row.text("name")?)?;
        let mut config = Fields::new();
        let mut set = |field: &str, values: &[&str]| {
            let values = values.iter().map(|value| (*value).to_owned());
            config.insert(format!("muc#roomconfig_{field}"), values.collect());
        };
        let flag = |on: bool| [if on { "1" } else { "0" }];
        for (column, field) in BOOLEAN_FIELDS {
            set(field, &flag(row.boolean(column)?));
        }
        let password = optional(row, "roompassword")?;
        // The monitoring plugin can archive rooms whose own log is off.
        let is_archived = row.boolean("logenabled")? || self.is_archived_by_plugin(&owner);
        // Openfire does not store temporary rooms.
        set("persistentroom", &flag(true));
        set("enablearchiving", &flag(is_archived));
        set("getmemberlist", &["moderator"]);
        set("roomname", &[optional(row, "naturalname")?]);
        set("roomdesc", &[optional(row, "description")?]);
        set("passwordprotectedroom", &flag(!password.is_empty()));
        set("roomsecret", &[password]);
        set(
            "whois",
            &[if row.boolean("candiscoverjid")? {
                "anyone"
            } else {
                "moderators"
            }],
        );
        set("allowpm", &[private_messages(row)?]);
        // 0 means no limit.
        if let limit @ 1.. = row.integer("maxusers")? {
            set("maxusers", &[&limit.to_string()]);
        }
        let bits = row.integer("rolestobroadcast")?;
        let roles = [(4, "moderator"), (2, "participant"), (1, "visitor")];
        let roles = roles
            .into_iter()
            .filter_map(|(bit, role)| (bits & bit != 0).then_some(role));
        set("presencebroadcast", &roles.collect::<Vec<_>>());
        if let Some(reason) = self.reason_for_members_only(row)? {
            set("membersonly", &flag(true));
            self.warn(&format!(
                "the room {} {reason}, and becomes members-only",
                owner.name
            ))?;
        }
        for (column, field) in OPENFIRE_FIELDS {
            let value = flag(row.boolean(column)?).map(str::to_owned);
            config.insert(format!("x-muc#roomconfig_{field}"), value.into());
        }
        let room = Room {
            config,
            subject: subject(optional(row, "subject")?),
            created_at: time(row, "creationdate")?,
            ..Room::default()
        };
        self.served_since.entry(owner.clone()).or_insert(i64::MAX);
        self.emit(&owner, Record::Room(room))
    }

    /// Why a room would admit people whom Openfire kept out, unless it becomes members-only.
    fn reason_for_members_only(&self, row: &Row) -> Result<Option<String>, Failure> {
        // A room that is not locked has the date 0, which `time` reads as `None`.
        if time(row, "lockeddate")?.is_some() {
            return Ok(Some("was locked".to_owned()));
        }

        for held in self
            .held
            .with_key("ofmucaffiliation", row.text("roomid")?)?
        {
            let [jid, affiliation] = held.values();
            if values::integer(affiliation) == Some(OUTCAST)
                && let Some(group) = group_name(jid)
                && !self.has_group(&group)?
            {
                return Ok(Some(format!(
                    "bans the group {group}, whose members are not in the dump"
                )));
            }
        }
        Ok(None)
    }

    /// Whether the dump shows who is in a group. For a group in LDAP, it has only properties.
    fn has_group(&self, group: &str) -> Result<bool, Error> {
        Ok(!self.held_values("ofgroup", group)?.is_empty()
            || !self.held_values("ofgroupuser", group)?.is_empty())
    }

    /// Reports the affiliation of a group that the dump lacks. The row was read, so a repeated import may still remove others.
    fn omit_group(&mut self, room: &Owner, group: &str, affiliation: &str) -> Outcome {
        let reason = format!(
            "the group {group} is {affiliation} in the room {}, but its members are not in the dump; \
             set their affiliations with `eider room set`",
            room.name
        );
        let place = self.place();
        Ok(self
            .sink
            .omit(place, &room.host, Kind::Affiliation, &reason)?)
    }

    /// A row of `ofMucAffiliation`, or of `ofMucMember`, which has no column `affiliation`.
    pub(super) fn affiliation(&mut self, row: &Row) -> Outcome {
        let owner = self.room_with_id(row.text("roomid")?)?;
        let jid = row.text("jid")?;
        // The numbers are Openfire's codes.
        let affiliation = match row.optional_integer("affiliation")? {
            Some(10) => "owner",
            Some(20) => "admin",
            Some(OUTCAST) => "outcast",
            Some(30) | None => "member",
            Some(other) => return Err(format!("its affiliation {other} is unknown").into()),
        };
        let room = row.text("roomid")?;
        self.held
            .add("affiliated", room, row.line(), &[jid, affiliation])?;
        let (jids, nick) = match group_name(jid) {
            Some(group) if !self.has_group(&group)? => {
                return self.omit_group(&owner, &group, affiliation);
            }
            Some(group) => {
                let ends = affiliation != "outcast" && self.is_shared(&group)?;
                if ends {
                    self.held
                        .add("granted rooms", &group, row.line(), &[room, affiliation])?;
                }
                let followed = self.room_of_group(&group)?.map(|(id, _)| id);
                if affiliation != "member" || followed.as_deref() != Some(room) {
                    let limit = if ends {
                        "but not to later ones"
                    } else if affiliation == "outcast" {
                        "so later members of the group are not banned, and those who leave it stay banned"
                    } else {
                        "and stays if they leave the group"
                    };
                    self.warn(&format!(
                        "the affiliation of the group {group} in the room {} is given to its current members, {limit}; \
                         change it with `eider room set`",
                        owner.name
                    ))?;
                }
                (self.group_jids(&group)?, None)
            }
            None => (vec![jid.to_owned()], non_empty(optional(row, "nickname")?)),
        };
        // Under the name `ranks`, `held` also has the affiliations that were emitted for each room and user. A later record
        // replaces an earlier one in the import, so a weaker affiliation must not be emitted after a stronger one.
        let rank = Standing::named(affiliation);
        for jid in jids {
            // Through groups, one user can have several affiliations. An equal one is emitted again only if it adds a nickname.
            let key = format!("{room}\n{jid}");
            let earlier = self.held_values("ranks", &key)?;
            if earlier
                .iter()
                .map(|other| Standing::named(other))
                .any(|other| other < rank || (other == rank && nick.is_none()))
            {
                continue;
            }
            self.held.add("ranks", &key, row.line(), &[affiliation])?;
            let record = Affiliation {
                jid,
                affiliation: affiliation.to_owned(),
                nick: nick.clone(),
                ..Affiliation::default()
            };
            self.emit(&owner, Record::Affiliation(record))?;
        }
        Ok(())
    }

    /// Saves a row of `ofMucMember` in the first pass, if it is a group's, under `rooms of group`.
    pub(super) fn hold_member(&mut self, row: &Row) -> Outcome {
        let (room, jid) = (row.text("roomid")?, row.text("jid")?);
        if let Some(group) = group_name(jid) {
            self.held
                .add("rooms of group", &group, row.line(), &[room])?;
        }
        Ok(())
    }

    /// The id and the address of the room that follows a group. A shared group has only one room.
    pub(super) fn room_of_group(&self, group: &str) -> Result<Option<(String, String)>, Failure> {
        if !self.is_shared(group)? {
            return Ok(None);
        }
        for id in self.held_values("rooms of group", group)? {
            match self.room_with_id(&id) {
                Ok(room) => return Ok(Some((id, format!("{}@{}", room.name, room.host)))),
                Err(Failure::Skipped(_)) => {}
                Err(fatal) => return Err(fatal),
            }
        }
        Ok(None)
    }

    /// Makes the rooms of which a shared group is a member, an admin or an owner follow that group, after the second pass.
    pub(super) fn link_rooms(&mut self) -> Result<(), Error> {
        let mut rooms = GroupRooms::default();
        for (key, group) in &self.groups {
            for row in self.held.with_key("granted rooms", key)? {
                let [id, affiliation] = row.values();
                match self.room_with_id(id) {
                    Ok(room) => {
                        let address = format!("{}@{}", room.name, room.host);
                        let personal = self.personally_affiliated(id)?;
                        rooms.add(group, &address, Standing::named(affiliation), &personal);
                    }
                    Err(Failure::Skipped(_)) => {}
                    Err(Failure::Fatal(error)) => return Err(error),
                }
            }
        }
        rooms.emit(self.sink)
    }

    /// The affiliations that local users keep in a room: bans, personal ones, and those from a group that is not imported.
    fn personally_affiliated(&self, room: &str) -> Result<BTreeMap<String, Standing>, Error> {
        let mut personal = BTreeMap::new();
        for row in self.held.with_key("affiliated", room)? {
            let [jid, affiliation] = row.values();
            let given = Standing::named(affiliation);
            let jids = match group_name(jid) {
                Some(group) if given != Standing::Outcast && self.groups.contains_key(&group) => {
                    continue;
                }
                Some(group) => self.group_jids(&group)?,
                None => vec![jid.to_owned()],
            };
            for user in jids.iter().filter_map(|jid| self.local(jid)) {
                let strongest = personal.entry(user.name).or_insert(given);
                *strongest = given.min(*strongest);
            }
        }
        Ok(personal)
    }

    /// The addresses of a group's members. Openfire stores local members without their domain.
    fn group_jids(&self, group: &str) -> Result<Vec<String>, Error> {
        let mut members = self.held_values("ofgroupuser", group)?;
        for member in members.iter_mut().filter(|member| !member.contains('@')) {
            *member = format!("{member}@{}", self.host);
        }
        Ok(members)
    }

    pub(super) fn room_with_id(&self, id: &str) -> Result<Owner, Failure> {
        let rooms = self.held.with_key("ofmucroom", id)?;
        let [service, name] = rooms
            .first()
            .ok_or("its room was temporary or has been deleted")?
            .values();
        self.room_in(service, name)
    }

    fn room_in(&self, service: &str, name: &str) -> Result<Owner, Failure> {
        let subdomains = self.held_values("ofmucservice", service)?;
        let subdomain = subdomains
            .first()
            .ok_or("its room service is not in ofMucService")?;
        Ok(Owner::room(name, &format!("{subdomain}.{}", self.host)))
    }
}

/// Who may send private messages.
fn private_messages(row: &Row) -> Result<&'static str, String> {
    Ok(match row.optional_integer("allowpm")? {
        None | Some(0) => "anyone",
        Some(1) => "participants",
        Some(2) => "moderators",
        Some(_) => "none",
    })
}

/// Openfire writes a group as a full JID, whose localpart is the group's name in base32hex.
fn group_name(jid: &str) -> Option<String> {
    let (encoded, _) = jid.split_once('/')?.0.split_once('@')?;
    let (mut name, mut bits, mut count) = (Vec::new(), 0_u32, 0);
    for digit in encoded.trim_end_matches('=').chars() {
        bits = (bits << 5) | digit.to_digit(32)?;
        count += 5;
        if count >= 8 {
            count -= 8;
            name.push((bits >> count).to_le_bytes()[0]);
        }
    }
    String::from_utf8(name).ok()
}

/// Reads a room's subject, which is plain text or, in newer versions, the whole stanza that set it.
fn subject(stored: &str) -> Option<Subject> {
    let stanza = parse(stored)
        .ok()
        .filter(|stanza| stanza.is("message", ns::CLIENT));
    let Some(stanza) = stanza else {
        return non_empty(stored).map(|text| Subject {
            text,
            ..Subject::default()
        });
    };
    let stamp = stanza
        .child("delay", ns::DELAY)
        .and_then(|delay| delay.attr("stamp"));
    Some(Subject {
        text: non_empty(&stanza.child_text("subject", ns::CLIENT)?)?,
        nick: stanza
            .attr("from")
            .and_then(|from| Some(from.split_once('/')?.1.to_owned())),
        at: stamp.and_then(|stamp| eider_xmpp::datetime::parse(stamp).ok()),
    })
}
