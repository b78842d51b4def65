//! Reads ejabberd's rooms. One Erlang term holds a room's options, affiliations and subject.

use std::collections::{BTreeMap, BTreeSet};

use eider_xmpp::jid::BareJid;

use super::{Outcome, Reader, address, field_values, non_empty, parse_xml, standalone};
use crate::dump::Row;
use crate::erlang::{self, Term};
use crate::join_buffer::HeldRow;
use crate::record::{Affiliation, Fields, Kind, Owner, Record, Room, Subject};
use crate::sink::Error;

/// For each room option: ejabberd's name, the form field without `muc#roomconfig_`, and ejabberd's default.
const OPTIONS: [(&str, &str, &str); 17] = [
    ("title", "roomname", ""),
    ("description", "roomdesc", ""),
    ("lang", "lang", ""),
    ("pubsub", "pubsub", ""),
    ("allow_change_subj", "changesubject", "1"),
    ("allow_user_invites", "allowinvites", "0"),
    ("allowpm", "allowpm", "anyone"),
    ("anonymous", "whois", "1"),
    ("mam", "enablearchiving", "0"),
    ("max_users", "maxusers", "200"),
    ("members_only", "membersonly", "0"),
    ("moderated", "moderatedroom", "1"),
    ("password", "roomsecret", ""),
    ("password_protected", "passwordprotectedroom", "0"),
    ("persistent", "persistentroom", "0"),
    ("presence_broadcast", "presencebroadcast", ""),
    ("public", "publicroom", "1"),
];

/// Options that cause no warning, because they are read separately or do not matter after the import.
#[rustfmt::skip]
const OTHER_OPTIONS: &[&str] = &[
    "affiliations", "allow_private_messages", "allow_private_messages_from_visitors", "allow_query_users", "allow_subscription",
    "allow_visitor_nickchange", "allow_visitor_status", "captcha_whitelist", "enable_hats", "hats_defs", "hibernation_time",
    "members_by_default", "public_list", "roles", "salt", "subject", "subject_author", "subscribers", "vcard", "vcard_xupdate",
    "voice_request_min_interval",
];

/// Options that cannot be imported, each with the value that means "not in use" (empty for lists). Other values cause a warning.
const UNSUPPORTED: [(&str, &str); 4] = [
    ("allow_voice_requests", "true"),
    ("captcha_protected", "false"),
    ("hats_users", ""),
    ("logging", "false"),
];

impl Reader<'_> {
    /// Holds a room, a subscriber or a registered nickname (`muc_registered`). In these tables, `host` is the room service.
    pub(super) fn hold_room(&mut self, row: &Row) -> Outcome {
        let service = row.text("host")?;
        if row.table() == "muc_room" {
            return self.hold(row, "", &[service, row.text("name")?, row.text("opts")?]);
        }
        if row.table() == "muc_room_subscribers" {
            let key = format!("{service}/{}", row.text("room")?);
            return self.hold(
                row,
                &key,
                &[row.text("jid")?, row.text("nick")?, row.text("nodes")?],
            );
        }
        self.warn("a registered nickname is kept only in rooms where its user has an affiliation")?;
        // Since 23.10, `host` can also be the address of one room.
        let key = format!("{service}/{}", row.text("jid")?);
        self.hold(row, &key, &[row.text("nick")?])
    }

    pub(super) fn rooms(&mut self) -> Result<(), Error> {
        self.each_held("muc_room", Kind::Room, Self::room)
    }

    fn room(&mut self, row: &HeldRow) -> Outcome {
        let [service, name, options] = row.values();
        let owner = Owner::room(name, service);
        let options = erlang::parse(options.as_bytes())?;
        if options.properties().next().is_none() {
            return Err("it has no list of options".into());
        }
        for (option, value) in options.properties() {
            let is_known = OPTIONS.iter().any(|(name, ..)| *name == option);
            if let Some((_, unused)) = UNSUPPORTED.iter().find(|(name, _)| *name == option) {
                if value.text().unwrap_or_default() != *unused || !value.elements().is_empty() {
                    self.warn(&format!("the room option {option} is not imported"))?;
                }
            } else if !is_known && !OTHER_OPTIONS.contains(&option) {
                self.warn(&format!("the room option {option} is unknown"))?;
            }
        }
        let mut config = config(&options)?;
        for change in restrict_visitors(&options, &mut config) {
            self.warn(&format!("in the room {name}, {change}"))?;
        }
        let room = Room {
            config,
            subject: subject(&options),
            ..Room::default()
        };
        self.emit(&owner, Record::Room(room))?;
        let mut subscribers = self.subscribers(&owner, &format!("{service}/{name}"), &options)?;
        let affiliations = options.property("affiliations");
        for entry in affiliations.map(Term::elements).unwrap_or_default() {
            let outcome = self.affiliation(&owner, entry, &mut subscribers);
            self.report_outcome(&owner, Kind::Affiliation, outcome)?;
        }
        for unaffiliated in subscribers.into_values() {
            self.emit(&owner, Record::Affiliation(unaffiliated))?;
        }
        let outcome = self.mutes(&owner, &options);
        self.report_outcome(&owner, Kind::Setting, outcome)?;
        let vcard = options.property("vcard").and_then(Term::text);
        let outcome = match vcard
            .and_then(non_empty)
            .map(|xml| parse_xml(xml.as_bytes()))
        {
            Some(Ok(vcard)) => self.emit(
                &owner,
                Record::VCard {
                    xml: standalone(&vcard),
                },
            ),
            Some(Err(reason)) => Err(reason.into()),
            None => Ok(()),
        };
        Ok(self.report_outcome(&owner, Kind::VCard, outcome)?)
    }

    /// Reads who has lost their voice. Eider stores a mute as the hat `muted`, so the record is the setting `hats` of its export.
    fn mutes(&mut self, room: &Owner, options: &Term) -> Outcome {
        // A repeated import then lifts the last mute too.
        self.sink.covers(room, &[Kind::Setting])?;
        let muted = muted(options);
        if muted.is_empty() {
            return Ok(());
        }

        let worn = Vec::from_iter(muted.iter().map(|jid| [jid.as_str(), "muted"]));
        let record = Record::Setting {
            name: "hats".to_owned(),
            value: serde_json::json!([[], worn]).to_string(),
        };
        self.emit(room, record)
    }

    /// A room's subscribers (MUC/Sub) by address. With SQL storage they are in a table, and with Mnesia in a room option.
    fn subscribers(
        &mut self,
        room: &Owner,
        key: &str,
        options: &Term,
    ) -> Result<BTreeMap<String, Affiliation>, Error> {
        let listed = options.property("subscribers").map(Term::elements);
        let mut all: Vec<_> = listed
            .unwrap_or_default()
            .iter()
            .map(listed_subscriber)
            .collect();
        for row in self.held.with_key("muc_room_subscribers", key)? {
            let [jid, nick, nodes] = row.values();
            all.push(erlang::parse(nodes.as_bytes()).map(|nodes| subscriber(jid, nick, &nodes)));
        }
        let mut found = BTreeMap::new();
        for one in all {
            match one {
                Ok(one) => _ = found.insert(one.jid.clone(), one),
                Err(reason) => self.report_outcome(room, Kind::Affiliation, Err(reason.into()))?,
            }
        }
        if !found.is_empty() {
            self.warn("rooms have subscribers (MUC/Sub), who need the option rooms.subscriptions, and get no presence events")?;
        }
        Ok(found)
    }

    /// Reads an affiliation, which is `{Address, Affiliation}` or `{Address, {Affiliation, Reason}}`. The user's subscription is
    /// moved out of `subscribers` into the same record. An outcast keeps neither subscription nor nickname.
    fn affiliation(
        &mut self,
        room: &Owner,
        entry: &Term,
        subscribers: &mut BTreeMap<String, Affiliation>,
    ) -> Outcome {
        let (jid, affiliation, reason) = match entry.elements() {
            [jid, Term::Atom(affiliation)] => (jid, affiliation, None),
            [jid, pair] => match pair.elements() {
                [Term::Atom(affiliation), reason] => (jid, affiliation, reason.text()),
                _ => return Err("it has no affiliation".into()),
            },
            _ => return Err("it is not a pair of an address and an affiliation".into()),
        };
        if affiliation == "none" {
            return Ok(());
        }
        let (jid, Owner { name, host, .. }) = (address(jid)?, room);
        // A nickname registered in the room comes before one registered for the whole service.
        let mut nicks = Vec::new();
        for key in [format!("{name}@{host}/{jid}"), format!("{host}/{jid}")] {
            nicks.extend(self.held.with_key("muc_registered", &key)?);
        }
        let nick = nicks.first().filter(|_| affiliation != "outcast");
        let subscriber = subscribers
            .remove(&jid)
            .filter(|_| affiliation != "outcast")
            .unwrap_or_default();
        let record = Affiliation {
            jid,
            affiliation: affiliation.clone(),
            nodes: subscriber.nodes,
            nick: subscriber
                .nick
                .or_else(|| non_empty(nick?.values::<1>()[0])),
            reason: reason.and_then(non_empty),
            hidden_until: None,
        };
        self.emit(room, Record::Affiliation(record))
    }
}

/// The pairs of an option that lists `{Address, Name}` or `{Address, {Name, Reason}}`.
fn by_address<'t>(options: &'t Term, option: &str) -> BTreeMap<String, &'t str> {
    let entries = options.property(option).map(Term::elements);
    let pairs = entries.unwrap_or_default().iter().filter_map(|entry| {
        let [jid, value] = entry.elements() else {
            return None;
        };
        let name = value.elements().first().unwrap_or(value).text()?;
        Some((address(jid).ok()?, name))
    });
    pairs.collect()
}

/// The accounts whose stored role is `visitor`, unless that is the role with which they would join anyway.
fn muted(options: &Term) -> BTreeSet<String> {
    let is_off = |option| options.property(option).and_then(Term::text) == Some("false");
    // In a room that is not moderated, visitors may speak.
    if is_off("moderated") {
        return BTreeSet::new();
    }

    let affiliations = by_address(options, "affiliations");
    let roles = by_address(options, "roles").into_iter();
    let visitors = roles.filter(|(_, role)| *role == "visitor");
    let accounts = visitors.filter_map(|(jid, _)| BareJid::parse(&jid).ok());
    let muted = accounts.filter(|jid| {
        let own = affiliations.get(jid.as_str());
        match own.or_else(|| affiliations.get(jid.domain())).copied() {
            Some("member") => true,
            None | Some("none") => !is_off("members_by_default"),
            Some(_) => false,
        }
    });
    muted.map(|jid| jid.as_str().to_owned()).collect()
}

fn subscriber(jid: &str, nick: &str, nodes: &Term) -> Affiliation {
    let nodes: Vec<&str> = nodes.elements().iter().filter_map(Term::text).collect();
    Affiliation {
        jid: jid.split('/').next().unwrap_or_default().to_lowercase(),
        affiliation: "none".to_owned(),
        nodes: Some(nodes.join(" ")),
        nick: non_empty(nick),
        ..Affiliation::default()
    }
}

/// Reads a subscriber from the room option: `{{jid, User, Server, …}, Nick, Nodes}`.
fn listed_subscriber(entry: &Term) -> Result<Affiliation, String> {
    if let [jid, nick, nodes] = entry.elements()
        && let [_, user, server, ..] = jid.elements()
        && let [Some(user), Some(server), Some(nick)] = [user, server, nick].map(Term::text)
    {
        return Ok(subscriber(&format!("{user}@{server}"), nick, nodes));
    }
    Err("a subscription lacks its address, nickname or nodes".to_owned())
}

fn config(options: &Term) -> Result<Fields, String> {
    let is = |option, value| options.property(option).and_then(Term::text) == Some(value);
    let mut config = Fields::new();
    for (option, field, default) in OPTIONS {
        let original = match options.property(option) {
            Some(term) => {
                field_values(term).ok_or_else(|| format!("its option {option} cannot be read"))?
            }
            None if default.is_empty() => continue,
            None => vec![default.to_owned()],
        };
        let replacement = match option {
            "anonymous" if is(option, "false") => Some("anyone"),
            "anonymous" => Some("moderators"),
            // With `members_by_default`, which is on by default, everyone may speak even in a moderated room.
            "moderated" if !is("members_by_default", "false") => Some("0"),
            // The option of versions before 23.10.
            "allowpm" if is("allow_private_messages", "false") => Some("none"),
            "password" if !is("password_protected", "true") => continue,
            _ => None,
        };
        let values = replacement.map_or(original, |value| vec![value.to_owned()]);
        config.insert(format!("muc#roomconfig_{field}"), values);
    }
    // ejabberd does not show the list of members to other occupants.
    let moderators = vec!["moderator".to_owned()];
    config.insert("muc#roomconfig_getmemberlist".to_owned(), moderators);
    for (option, field) in [
        ("allow_query_users", "x-muc#roomconfig_allowqueries"),
        ("allow_subscription", "allow_subscription"),
    ] {
        if is(option, "false") {
            config.insert(field.to_owned(), vec!["0".to_owned()]);
        }
    }
    Ok(config)
}

/// Replaces ejabberd's limits for visitors with the next stricter settings. Returns those that affect more than before.
fn restrict_visitors(options: &Term, config: &mut Fields) -> Vec<&'static str> {
    const PRIVATE: &str = "muc#roomconfig_allowpm";
    let value = |option| options.property(option).and_then(Term::text);
    let is_limited = value("allow_private_messages_from_visitors").is_some_and(|to| to != "anyone");
    if is_limited && config[PRIVATE] == ["anyone"] {
        config.insert(PRIVATE.to_owned(), vec!["participants".to_owned()]);
    }

    let mut changes = Vec::new();
    // The only visitors of another room are muted, and so keep their nicknames and show no status.
    if config["muc#roomconfig_moderatedroom"] != ["1"] {
        return changes;
    }
    if value("allow_visitor_nickchange") == Some("false") {
        config.insert(
            "x-muc#roomconfig_canchangenick".to_owned(),
            vec!["0".to_owned()],
        );
        changes.push("no occupant may now change their nickname, instead of only visitors");
    }
    if value("allow_visitor_status") == Some("false") {
        let roles = config.entry("muc#roomconfig_presencebroadcast".to_owned());
        let roles = roles.or_insert_with(|| ["moderator", "participant"].map(str::to_owned).into());
        roles.retain(|role| role != "visitor");
        changes.push("visitors are now hidden, instead of only their status texts");
    }
    changes
}

/// The subject is a text or a list of `{text, Language, Text}`. Its author is a nick or `{Nick, Address}`.
fn subject(options: &Term) -> Option<Subject> {
    let subject = options.property("subject")?;
    let text = match subject.elements().first() {
        Some(translation) => translation.elements().last()?,
        None => subject,
    };
    let author = options.property("subject_author");
    let nick = author.and_then(|author| author.elements().first().unwrap_or(author).text());
    Some(Subject {
        text: non_empty(text.text()?)?,
        nick: nick.and_then(non_empty),
        at: None,
    })
}
