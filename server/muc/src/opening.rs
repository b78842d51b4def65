//! Hides the members of a private group that is opened, because they have not chosen to show themselves to strangers.
//!
//! The change that opens the room also hides addresses and presence, and holds each member to a random nickname. That happens
//! for every group that a web client has created and every room of a shared group, whoever opens it, and for any other room
//! whose owner asks for it. Every room that is opened keeps its lists of members from strangers.

use std::collections::HashSet;

use eider_base::random;
use eider_storage::RoomAffiliation;
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form};
use eider_xmpp::payload::muc::Affiliation;

use crate::affiliation::{Affiliations, Entry};
use crate::config::{MEMBER_LIST, RoomConfig};
use crate::nick;

/// Not a setting: it applies only to the form that opens the room.
const HIDE_MEMBERS: &str = "x-muc#roomconfig_hidemembers";
const MEMBERS_ONLY: &str = "muc#roomconfig_membersonly";
const WHOIS: &str = "muc#roomconfig_whois";
/// "Make group private" shows the members again only in a room with this setting.
const ANNOUNCE_MEMBERS: &str = "x-muc#roomconfig_announcemembers";
const HIDDEN_MEMBERS: [(&str, &str); 3] = [
    (WHOIS, "moderators"),
    ("muc#roomconfig_presencebroadcast", "moderator"),
    ("x-muc#roomconfig_reservednick", "1"),
];

/// Adds the settings, unless the form has values for them.
fn add_fields(form: &mut Form, settings: &[(&str, &str)]) {
    for &(var, value) in settings {
        if form.field(var).is_none() {
            let field = Field::new(var, FieldKind::TextSingle).value(value);
            form.fields.push(field);
        }
    }
}

/// A free nickname of the form by which the client library recognises that its user has not chosen one.
pub(crate) fn neutral_nick(is_free: impl Fn(&str) -> bool) -> String {
    loop {
        let number = u32::from_be_bytes(random::bytes()) >> 8;
        let nick = format!("anon-{number:06x}");
        if nick::key(&nick).is_none_or(|key| is_free(&key)) {
            return nick;
        }
    }
}

impl RoomConfig {
    /// Whether the room with this address is from `/chat`, the client library or the classic client. Such a group stores no
    /// mark, but has a name of 12 hexadecimal digits, and shows addresses or announces its members.
    fn is_web_group(&self, room: &str) -> bool {
        let (name, _) = room.split_once('@').unwrap_or_default();
        let is_generated = name.len() == 12 && name.bytes().all(|one| one.is_ascii_hexdigit());
        is_generated && (self.shows_jids || self.announces_members)
    }

    /// Whether Eider, and not a person, has chosen that the room shows addresses. The room of a shared group is its own owner.
    /// A room without rows is only being created.
    fn is_private_group(&self, room: &str, known: &Affiliations) -> bool {
        let exists = *known != Affiliations::default();
        (exists && self.is_web_group(room)) || known.owners.contains(room)
    }

    /// The settings that hide the members of the room with this address.
    fn hiding_settings(&self, room: &str) -> Vec<(&'static str, &'static str)> {
        let mut settings = HIDDEN_MEMBERS.to_vec();
        if self.is_web_group(room) {
            settings.push((ANNOUNCE_MEMBERS, "1"));
        }
        settings
    }

    fn is_opened_by(&self, form: &Form) -> bool {
        self.is_open && self.members_only && form.boolean(MEMBERS_ONLY) == Some(false)
    }

    /// Completes an owner's form, and returns whether it hides the members. Apps send back the fields that the owner has not
    /// touched, so their values are no choice.
    pub(crate) fn hide_members_for_owner(
        &self,
        room: &str,
        known: &Affiliations,
        form: &mut Form,
    ) -> bool {
        let is_wanted =
            self.is_private_group(room, known) || form.boolean(HIDE_MEMBERS) == Some(true);
        if !is_wanted || !self.is_opened_by(form) {
            return false;
        }

        let settings = self.hiding_settings(room);
        for &(var, _) in &settings {
            form.fields
                .retain(|field| field.var.as_deref() != Some(var));
        }
        add_fields(form, &settings);
        true
    }

    /// The same for an operator's form, which has only the fields that she has chosen.
    pub(crate) fn hide_members_for_operator(
        &self,
        room: &str,
        known: &Affiliations,
        form: &mut Form,
    ) -> bool {
        let shows_jids = form.value(WHOIS) == Some("anyone");
        if shows_jids || !self.is_private_group(room, known) || !self.is_opened_by(form) {
            return false;
        }

        add_fields(form, &self.hiding_settings(room));
        true
    }

    /// Keeps the lists of members from the strangers whom this configuration admits, unless it also changes who may read them.
    /// Members can read the lists regardless.
    pub(crate) fn narrow_member_list(&mut self, before: &RoomConfig) {
        if before.is_open && self.admits_more_than(before) && self.member_list == before.member_list
        {
            self.member_list = self.member_list.at_most_moderators();
        }
    }

    /// The same after an operator's form, in which any value is a choice. A room without rows is only being created.
    pub(crate) fn narrow_member_list_for_operator(
        &mut self,
        before: &RoomConfig,
        known: &Affiliations,
        form: &Form,
    ) {
        if form.field(MEMBER_LIST).is_none() && *known != Affiliations::default() {
            self.narrow_member_list(before);
        }
    }
}

impl Affiliations {
    /// Extends the rows of a change, so that each account that is then at least a member reserves a random nickname.
    pub(crate) fn reserve_neutral_nicks(&self, room: &str, rows: &mut Vec<RoomAffiliation>) {
        // The room of a shared group is its own owner.
        self.reserve_neutral_nicks_if(rows, |jid, entry| {
            entry.affiliation >= Affiliation::Member && jid != room
        });
    }

    /// The same for the accounts that `is_chosen` accepts, among those with a membership or a reserved nickname.
    pub(crate) fn reserve_neutral_nicks_if(
        &self,
        rows: &mut Vec<RoomAffiliation>,
        is_chosen: impl Fn(&str, &Entry) -> bool,
    ) {
        let mut changed = self.clone();
        rows.iter().for_each(|row| changed.set(row));
        let chosen = changed
            .notified()
            .filter(|&(jid, entry)| is_chosen(jid, entry));

        let mut new_rows = Vec::new();
        let mut taken = changed.clone();
        for (jid, entry) in chosen {
            let entry = Entry {
                nick: Some(neutral_nick(|key| taken.holder(key).is_none())),
                ..entry.clone()
            };
            let row = entry.stored(jid);
            taken.set(&row);
            new_rows.push(row);
        }
        let jids: HashSet<&str> = new_rows.iter().map(|row| row.jid.as_str()).collect();
        rows.retain(|row| !jids.contains(row.jid.as_str()));
        rows.extend(new_rows);
    }
}
