//! Rooms, which XEP-0227 leaves to extensions. Those of Eider and Tigase have the same structure.

use eider_xmpp::{Element, ns};

use super::document::Document;
use super::messages::Senders;
use super::{Reader, fields, optional, required, time, user};
use crate::record::{Affiliation, Fields, Kind, Owner, PrivatePast, Record, Room, Subject};
use crate::sink::{Error, Place};

const WHOIS: &str = "muc#roomconfig_whois";

impl Reader<'_> {
    pub(super) fn room(
        &mut self,
        document: &mut Document,
        tag: &Element,
        host: &str,
    ) -> Result<(), Error> {
        let Some((name, service)) = tag.attr("jid").and_then(|jid| jid.split_once('@')) else {
            return self
                .sink
                .skip(document.place(), host, Kind::Room, "it has no address");
        };
        let (owner, start) = (Owner::room(name, service), document.place());
        let (file, line, depth) = (start.file.to_owned(), start.line, document.depth());
        let mut room = Room {
            created_at: time(tag.attr("created").or(tag.attr("createdAt"))),
            past: PrivatePast {
                private_until: boundary(tag, "private-until"),
                unlogged_until: boundary(tag, "unlogged-until"),
                has_private_subject: tag.attr("private-subject") == Some("true"),
                has_private_data: tag.attr("private-data") == Some("true"),
                is_withheld: false,
            },
            ..Room::default()
        };
        let mut has_named_nicks = false;
        while let Some(child) = document.child()? {
            let is_anonymous = is_fully_anonymous(&room.config);
            match child.name() {
                "config" => {
                    let config = self.read_element(document, child, &owner, Kind::Other)?;
                    room.config = config.as_ref().map(fields).unwrap_or_default();
                }
                "subject" => {
                    let element = self.read_element(document, child, &owner, Kind::Other)?;
                    room.subject = element.as_ref().and_then(subject);
                }
                "affiliations" => {
                    has_named_nicks |= !is_anonymous;
                    self.affiliations(document, &owner, is_anonymous)?;
                }
                "vCard" => self.convert(document, child, &owner, Kind::VCard, &user::vcard)?,
                "setting" => {
                    self.convert(document, child, &owner, Kind::Setting, &user::setting)?
                }
                "archive" => {
                    has_named_nicks |= !is_anonymous;
                    self.archive(document, &owner, senders(tag, &room.config))?;
                }
                _ => self.skip_unknown(document, service, &child)?,
            }
            document.leave(depth)?;
        }
        let place = Place { file: &file, line };
        if room.config.is_empty() {
            // The defaults might open a private room.
            return (self.sink).skip(place, service, Kind::Room, "it has no configuration");
        }
        if has_named_nicks && is_fully_anonymous(&room.config) {
            let reason = "it is fully anonymous, but its configuration does not come first";
            return (self.sink).skip(place, service, Kind::Room, reason);
        }
        for change in keep_restrictions(&mut room.config) {
            (self.sink).warn(place, &format!("in the room {name}, {change}"))?;
        }
        self.sink.record(place, &owner, Record::Room(room))
    }

    /// The nicknames of a fully anonymous room are left out, because its admins would see them beside the addresses.
    fn affiliations(
        &mut self,
        document: &mut Document,
        owner: &Owner,
        is_anonymous: bool,
    ) -> Result<(), Error> {
        self.each(document, owner, Kind::Affiliation, &|entry| {
            let nick = if is_anonymous {
                None
            } else {
                optional(&entry, "nick")
            };
            Ok(Record::Affiliation(Affiliation {
                jid: required(&entry, "jid")?,
                affiliation: required(&entry, "affiliation")?,
                nick,
                reason: optional(&entry, "reason"),
                nodes: entry.attr("nodes").map(str::to_owned),
                hidden_until: boundary(&entry, "hidden-until"),
            }))
        })
    }
}

fn has(config: &Fields, field: &str, value: &str) -> bool {
    let values = config.get(field);
    values.is_some_and(|values| values.iter().any(|one| one == value))
}

/// Whether the standard field has the value `whois`, or, if it is missing, Tigase's own has the value `anonymity`.
fn has_anonymity(config: &Fields, whois: &str, anonymity: &str) -> bool {
    if config.contains_key(WHOIS) {
        has(config, WHOIS, whois)
    } else {
        has(config, "muc#roomconfig_anonymity", anonymity)
    }
}

fn is_fully_anonymous(config: &Fields) -> bool {
    has_anonymity(config, "none", "fullanonymous")
}

/// An export of 0.6.0 does not say which messages of an anonymous room are from a time when it showed addresses. Only their old
/// occupant ids keep the two periods apart.
fn senders(room: &Element, config: &Fields) -> Senders {
    let is_unmarked = room.is("room", ns::EIDER_EXPORT) && room.attr("marks-periods").is_none();
    if is_fully_anonymous(config) {
        Senders::Anonymous
    } else if is_unmarked && !has(config, WHOIS, "anyone") {
        Senders::Hidden
    } else {
        Senders::AsGiven
    }
}

/// Translates Tigase's own fields, which Eider would ignore. Returns what differs from the old room.
fn keep_restrictions(config: &mut Fields) -> Vec<&'static str> {
    let shows_jids = has_anonymity(config, "anyone", "nonanonymous");
    let was_fully_anonymous = is_fully_anonymous(config);
    let filters_presence = has(config, "tigase#presence_filtering", "1");

    let mut changes = Vec::new();
    let whois = if shows_jids { "anyone" } else { "moderators" };
    config.insert(WHOIS.to_owned(), vec![whois.to_owned()]);
    if was_fully_anonymous {
        changes.push("moderators now see the addresses of occupants, so nobody gets a nickname of the imported messages");
    }
    let moderators = vec!["moderator".to_owned()];
    if filters_presence {
        config.insert(
            "muc#roomconfig_presencebroadcast".to_owned(),
            moderators.clone(),
        );
        changes.push("the filter of presence becomes one that shows only moderators");
    }
    config
        .entry("muc#roomconfig_getmemberlist".to_owned())
        .or_insert(moderators);
    changes
}

/// The time up to which messages are hidden. An invalid one hides all of them.
fn boundary(element: &Element, name: &str) -> Option<i64> {
    let text = element.attr(name)?;
    Some(time(Some(text)).unwrap_or(i64::MAX))
}

/// The element contains the message that set the subject.
fn subject(element: &Element) -> Option<Subject> {
    let message = element.child("message", ns::CLIENT)?;
    let nick = message.attr("from").and_then(|from| from.split_once('/'));
    let delay = message.child("delay", ns::DELAY);
    Some(Subject {
        text: message.child_text("subject", ns::CLIENT)?,
        nick: nick.map(|(_, nick)| nick.to_owned()),
        at: time(delay.and_then(|delay| delay.attr("stamp"))),
    })
}
