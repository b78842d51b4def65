//! Reads rooms: configuration, subject, affiliations and archive.

use std::collections::HashMap;

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use eider_xmpp::{Element, ns};

use super::pep::form_values;
use super::{Entry, ReadLocation, Reader, stanzas, string, time};
use crate::lua::Value;
use crate::record::{Affiliation, Fields, HeldName, Message, Room, Subject};
use crate::{Error, Kind, Owner, Record};

/// The known fields of `_data`, which is a room's configuration. Any other causes a warning.
const KNOWN: &str = "allow_member_invites allow_modpm allow_pm archiving changesubject default_history_messages description
    hidden history_length language locked logging members_only moderated name occupant_id_salt password persistent
    presence_broadcast subject subject_from subject_time whois";

/// Finds the senders of a room's messages, so that they keep their occupant-id (XEP-0421) and can retract old messages.
///
/// Prosody logs the sender only in non-anonymous rooms. But its occupant-id is a hash of the sender's address, so it
/// identifies anybody with an affiliation.
#[derive(Default)]
pub(super) struct Senders {
    /// The room's secret, from which Prosody derives its occupant-ids.
    salt: Vec<u8>,
    /// The bare JIDs of the affiliated users.
    by_occupant_id: HashMap<String, String>,
    /// Whether the room is non-anonymous now.
    shows_jids: bool,
}

impl Senders {
    fn new(data: &Value) -> Senders {
        let mut senders = Senders {
            shows_jids: shows_jids(data),
            ..Senders::default()
        };
        (senders.salt).extend(data.get("occupant_id_salt").bytes().unwrap_or_default());
        senders
    }

    fn occupant_id(&self, jid: &str) -> String {
        let key = hmac::Key::new(hmac::HMAC_SHA256, jid.as_bytes());
        STANDARD.encode(hmac::sign(&key, &self.salt))
    }

    /// The sender of a message, and whether the room has logged her address.
    fn of(&self, message: &Element) -> Option<(String, bool)> {
        let last = |name, ns| message.children().rfind(|child| child.is(name, ns));
        let logged = last("x", ns::MUC_USER).and_then(|x| x.child("item", ns::MUC_USER));
        let logged = logged.and_then(|item| item.attr("jid"));
        let id = last("occupant-id", ns::OCCUPANT_ID).and_then(|id| id.attr("id"));
        match logged {
            // Verify the logged address, because a sender could have forged it.
            Some(jid) if id.is_none_or(|id| self.occupant_id(jid) == id) => {
                Some((jid.to_owned(), true))
            }
            _ => Some((self.by_occupant_id.get(id?)?.clone(), false)),
        }
    }

    /// Adds the sender of `element` to its record. She is hidden if the room had the other `whois` then.
    fn add_to(&self, message: &mut Message, element: &Element) {
        let Some((sender, is_logged)) = self.of(element) else {
            return;
        };
        // A tombstone may have lost the logged address. Taking it for anonymous would hide the senders of all earlier messages.
        let shows_period = is_logged || element.child("body", ns::CLIENT).is_some();
        if is_logged == self.shows_jids {
            message.peer = Some(sender);
        } else if shows_period {
            message.hidden_sender = Some(sender);
        }
    }
}

impl Reader<'_> {
    pub(super) fn room(&mut self, at: ReadLocation<'_>, table: &Value) -> Result<(), Error> {
        let (owner, data) = (at.room(), table.get("_data"));
        if !matches!(data, Value::Table(_)) {
            return self.skip(at, Kind::Room, "it has no configuration");
        }
        if data.get("destroyed").is_true() {
            let held = HeldName::Room {
                name: at.user.to_owned(),
                until: time(data.get("locked")).unwrap_or_default(),
                address: string(data.get("newjid")),
            };
            return (self.sink).record(at.place, &Owner::service(at.host), Record::HeldName(held));
        }
        self.unknown_fields(at, "a room", data, KNOWN)?;
        if limits_senders_to_members(data) {
            let text = format!(
                "in the room {}, only moderators may now send private messages, instead of all members",
                at.user
            );
            self.sink.warn(at.place, &text)?;
        }
        let mut config = config(data);
        if self.is_local_only(at) && !data.get("members_only").is_true() {
            for (name, value) in [("membersonly", "1"), ("publicroom", "0")] {
                config.insert(format!("muc#roomconfig_{name}"), vec![value.to_owned()]);
            }
            let text = "the room general is now members-only, because Snikket admitted only local users; \
                        to admit all of them again, make their host a member with `eider room set`";
            self.sink.warn(at.place, text)?;
        }
        let setter = data.get("subject_from").text();
        let room = Room {
            config,
            subject: string(data.get("subject")).map(|text| Subject {
                text,
                nick: setter.and_then(|from| Some(from.split_once('/')?.1.to_owned())),
                at: time(data.get("subject_time")),
            }),
            ..Room::default()
        };
        self.sink.record(at.place, &owner, Record::Room(room))?;

        let mut senders = Senders::new(data);
        let details: HashMap<_, _> = table.get("_affiliation_data").named().collect();
        // Older versions have a separate table. Newer ones put the JIDs beside fields such as `_data`, which are left out below.
        let affiliations = match table.get("_affiliations") {
            Value::Nil => table,
            older => older,
        };
        for (jid, affiliation) in affiliations.named() {
            let affiliation = string(affiliation).filter(|it| it != "none");
            let Some(affiliation) =
                affiliation.filter(|_| !jid.starts_with('_') || jid.contains('@'))
            else {
                continue;
            };
            let id = senders.occupant_id(&jid);
            senders.by_occupant_id.insert(id, jid.to_string());
            let detail = |name| string(details.get(&jid)?.get(name));
            let record = Record::Affiliation(Affiliation {
                jid: jid.to_string(),
                affiliation,
                nick: detail("reserved_nickname"),
                reason: detail("reason"),
                ..Affiliation::default()
            });
            self.sink.record(at.place, &owner, record)?;
        }
        self.senders.insert(owner, senders);
        Ok(())
    }

    pub(super) fn room_message(&mut self, at: ReadLocation<'_>, entry: Entry) -> Result<(), Error> {
        if entry.element.name() == "presence" {
            let text = "presence in a room's archive is not imported";
            return self.sink.warn(at.place, text);
        }
        let owner = at.room();
        let mut message = Message {
            id: entry.key,
            at: entry.at,
            xml: stanzas::xml(&entry.element),
            ..Message::default()
        };
        if let Some(senders) = self.senders.get(&owner) {
            senders.add_to(&mut message, &entry.element);
        }
        (self.sink).record(at.place, &owner, Record::Archived(message))
    }
}

fn shows_jids(data: &Value) -> bool {
    data.get("whois").text() == Some("anyone")
}

/// Whether only members may send private messages in a room that others can join. Eider decides that by roles alone.
fn limits_senders_to_members(data: &Value) -> bool {
    matches!(data.get("allow_pm").text(), Some("affiliated" | "members"))
        && !data.get("members_only").is_true()
}

fn private_senders(data: &Value) -> &'static str {
    match data.get("allow_pm").text() {
        _ if limits_senders_to_members(data) => "moderators",
        None | Some("visitor" | "anyone" | "everyone") => "anyone",
        Some("participant" | "participants" | "affiliated" | "members") => "participants",
        Some("moderator" | "moderators") => "moderators",
        Some(_) => "none",
    }
}

fn config(data: &Value) -> Fields {
    let mut fields = Fields::new();
    let mut set = |name: &str, values| fields.insert(format!("muc#roomconfig_{name}"), values);
    let on = |key| data.get(key).is_true();
    let has_password = data.get("password").bytes().is_some_and(|p| !p.is_empty());
    for (name, is_on) in [
        ("persistentroom", on("persistent")),
        ("publicroom", !on("hidden")),
        ("membersonly", on("members_only")),
        ("moderatedroom", on("moderated")),
        ("changesubject", on("changesubject")),
        ("allowinvites", on("allow_member_invites")),
        ("passwordprotectedroom", has_password),
    ] {
        set(name, vec![u8::from(is_on).to_string()]);
    }
    for (name, key) in [
        ("roomname", "name"),
        ("roomdesc", "description"),
        ("lang", "language"),
        ("roomsecret", "password"),
        // If a room has both fields, `archiving` wins.
        ("enablearchiving", "logging"),
        ("enablearchiving", "archiving"),
    ] {
        if let Some(values) = form_values(data.get(key)) {
            set(name, values);
        }
    }
    let whois = if shows_jids(data) {
        "anyone"
    } else {
        "moderators"
    };
    set("whois", vec![whois.to_owned()]);
    set("allowpm", vec![private_senders(data).to_owned()]);
    // Prosody shows the lists of affiliations to nobody without one.
    set("getmemberlist", vec!["moderator".to_owned()]);
    if on("presence_broadcast") {
        let shown = |role: &&str| data.get("presence_broadcast").get(role).is_true();
        let roles = ["moderator", "participant", "visitor"].into_iter();
        let roles = roles.filter(shown).map(str::to_owned);
        set("presencebroadcast", roles.collect());
    }
    if let Some(values) = form_values(data.get("history_length")) {
        fields.insert("muc#maxhistoryfetch".to_owned(), values);
    }
    fields
}
