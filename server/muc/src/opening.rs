//! Hides the members of a private group that is opened, because they have not chosen to show themselves to strangers.
//!
//! The change that opens the room also hides addresses and presence, and holds each member to a random nickname. That happens
//! for every group that the client library has created, whoever opens it, and for any other room whose owner asks for it.

use std::collections::HashSet;

use eider_base::random;
use eider_storage::RoomAffiliation;
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form};
use eider_xmpp::payload::muc::Affiliation;

use crate::affiliation::{Affiliations, Entry};
use crate::config::RoomConfig;
use crate::nick;

/// Not a setting: it applies only to the form that opens the room.
const HIDE_MEMBERS: &str = "x-muc#roomconfig_hidemembers";
const MEMBERS_ONLY: &str = "muc#roomconfig_membersonly";
const WHOIS: &str = "muc#roomconfig_whois";
const HIDDEN_MEMBERS: [(&str, &str); 3] = [
    (WHOIS, "moderators"),
    ("muc#roomconfig_presencebroadcast", "moderator"),
    ("x-muc#roomconfig_reservednick", "1"),
];

/// Adds the settings that hide the members, unless the form has values for them.
fn add_hiding_fields(form: &mut Form) {
    for (var, value) in HIDDEN_MEMBERS {
        if form.field(var).is_none() {
            let field = Field::new(var, FieldKind::TextSingle).value(value);
            form.fields.push(field);
        }
    }
}

/// A free nickname of the form by which the client library recognises that its user has not chosen one.
fn neutral_nick(taken: &Affiliations) -> String {
    loop {
        let number = u32::from_be_bytes(random::bytes()) >> 8;
        let nick = format!("anon-{number:06x}");
        if nick::key(&nick).is_none_or(|key| taken.holder(&key).is_none()) {
            return nick;
        }
    }
}

impl RoomConfig {
    /// Whether the room with this address is from `groups.create` of the client library, which `/chat` uses too. Such a group
    /// stores no mark, but announces its members, and has a name of 12 hexadecimal digits.
    fn is_library_group(&self, room: &str) -> bool {
        let (name, _) = room.split_once('@').unwrap_or_default();
        let is_generated = name.len() == 12 && name.bytes().all(|one| one.is_ascii_hexdigit());
        self.announces_members && is_generated
    }

    fn is_opened_by(&self, form: &Form) -> bool {
        self.is_open && self.members_only && form.boolean(MEMBERS_ONLY) == Some(false)
    }

    /// Completes an owner's form, and returns whether it hides the members. Apps send back the fields that the owner has not
    /// touched, so their values are no choice.
    pub(crate) fn hide_members_for_owner(&self, room: &str, form: &mut Form) -> bool {
        let is_wanted = self.is_library_group(room) || form.boolean(HIDE_MEMBERS) == Some(true);
        if !is_wanted || !self.is_opened_by(form) {
            return false;
        }

        let hiding = HIDDEN_MEMBERS.map(|(var, _)| Some(var));
        form.fields
            .retain(|field| !hiding.contains(&field.var.as_deref()));
        add_hiding_fields(form);
        true
    }

    /// The same for an operator's form, which has only the fields that she has chosen.
    pub(crate) fn hide_members_for_operator(&self, room: &str, form: &mut Form) -> bool {
        let shows_jids = form.value(WHOIS) == Some("anyone");
        if shows_jids || !self.is_library_group(room) || !self.is_opened_by(form) {
            return false;
        }

        add_hiding_fields(form);
        true
    }
}

impl Affiliations {
    /// Extends the rows of a change, so that each account that is then at least a member reserves a random nickname.
    pub(crate) fn reserve_neutral_nicks(&self, room: &str, rows: &mut Vec<RoomAffiliation>) {
        let mut changed = self.clone();
        rows.iter().for_each(|row| changed.set(row));
        // The room of a shared group is its own owner.
        let members = changed
            .notified()
            .filter(|(jid, entry)| entry.affiliation >= Affiliation::Member && *jid != room);

        let mut new_rows = Vec::new();
        let mut taken = changed.clone();
        for (jid, entry) in members {
            let entry = Entry {
                nick: Some(neutral_nick(&taken)),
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
