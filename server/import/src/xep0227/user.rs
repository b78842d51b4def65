//! XEP-0227 §4.2 to §4.9: a `user` element.

use eider_xmpp::payload::mam::Preferences;
use eider_xmpp::{Element, boolean, ns};

use super::credentials::{self, TIGASE_PLAIN};
use super::document::Document;
use super::messages::Senders;
use super::{Reader, messages, optional, required, time, xml};
use crate::record::{Account, Contact, Kind, Owner, Record, Upload};
use crate::sink::Error;

type Convert = fn(Element) -> Result<Record, String>;

impl Reader<'_> {
    pub(super) fn user(
        &mut self,
        document: &mut Document,
        tag: &Element,
        host: &str,
    ) -> Result<(), Error> {
        let Some(name) = tag.attr("name").filter(|name| !name.is_empty()) else {
            return self
                .sink
                .skip(document.place(), host, Kind::Account, "it has no name");
        };
        let (owner, start) = (Owner::account(name, host), document.place());
        let (file, line) = (start.file.to_owned(), start.line);
        let mut account = Account::default();
        let mut problem = credentials::add(&mut account, tag).err();
        let mut has_status = credentials::has_status(tag);
        self.children(
            document,
            &mut |reader, document, child| match (child.ns(), child.name()) {
                (ns::PIE_SCRAM, "scram-credentials")
                | (TIGASE_PLAIN, "plain-credentials")
                | (ns::EIDER_EXPORT, "account") => {
                    has_status |= credentials::has_status(&child);
                    let read = document.element(child)?;
                    let added = read.and_then(|child| credentials::add(&mut account, &child));
                    problem = problem.take().or(added.err());
                    Ok(())
                }
                _ => reader.user_data(document, child, &owner),
            },
        )?;
        let place = crate::sink::Place { file: &file, line };
        if let Some(problem) = problem {
            let reason = format!("a credential of {name:?} is left out: {problem}");
            self.sink.skip(place, host, Kind::Other, &reason)?;
        }
        self.sink.record(place, &owner, Record::Account(account))?;
        // Only Eider and Tigase write a status (whether the account is enabled), and they export whole accounts. In other files,
        // any part may be left out, so a repeated import must not remove data merely because it is absent.
        if has_status {
            self.sink.covers(&owner, &[Kind::Account])
        } else {
            self.sink.excerpt(&owner)
        }
    }

    fn user_data(
        &mut self,
        document: &mut Document,
        tag: Element,
        owner: &Owner,
    ) -> Result<(), Error> {
        let (kind, convert): (Kind, Convert) = match (tag.ns(), tag.name()) {
            (ns::ROSTER, "query") => {
                return self.each(document, owner, Kind::Contact, &contact);
            }
            (ns::PRIVATE, "query") => {
                return self.each(document, owner, Kind::Private, &private);
            }
            (ns::BLOCKING, "blocklist") => {
                return self.each(document, owner, Kind::Blocked, &blocked);
            }
            (ns::PIE, "offline-messages") => return self.offline_messages(document, owner),
            (ns::PIE_MAM, "archive") => return self.archive(document, owner, Senders::AsGiven),
            (ns::PRIVACY, "query") => return self.privacy_lists(document, tag, owner),
            (ns::PUBSUB_OWNER, "pubsub") => return self.nodes(document, owner),
            (ns::PUBSUB, "pubsub") => return self.items(document, owner),
            (ns::EIDER_EXPORT, "upload") => {
                let upload = self.upload(document, &tag);
                return self.emit(document, owner, Kind::Upload, upload);
            }
            (ns::VCARD, "vCard") => (Kind::VCard, vcard),
            // It follows the public part, and so replaces it.
            (ns::EIDER_EXPORT, "whole-vcard") => {
                return self.each(document, owner, Kind::VCard, &vcard);
            }
            // Prosody does not declare the namespace of a `presence`, which then inherits that of XEP-0227.
            (ns::CLIENT | ns::PIE, "presence") => (Kind::Request, request),
            (ns::MAM, "prefs") => (Kind::ArchivePreferences, archive_preferences),
            (ns::EIDER_EXPORT, "last-activity") => (Kind::LastActivity, last_activity),
            (ns::EIDER_EXPORT, "setting") => (Kind::Setting, setting),
            _ => return self.skip_unknown(document, &owner.host, &tag),
        };
        self.convert(document, tag, owner, kind, &convert)
    }

    /// Makes a record of each child. §5: these are the user's data, so includes among them are not processed.
    pub(super) fn each(
        &mut self,
        document: &mut Document,
        owner: &Owner,
        kind: Kind,
        convert: &dyn Fn(Element) -> Result<Record, String>,
    ) -> Result<(), Error> {
        // These three lists are always exported in full. Private XML may not be: a client can only ask for the parts that it knows.
        if matches!(kind, Kind::Contact | Kind::Blocked | Kind::Offline) {
            self.sink.covers(owner, &[kind])?;
        }
        while let Some(child) = document.child()? {
            self.convert(document, child, owner, kind, convert)?;
        }
        Ok(())
    }

    /// §4.8: reads the privacy lists.
    fn privacy_lists(
        &mut self,
        document: &mut Document,
        tag: Element,
        owner: &Owner,
    ) -> Result<(), Error> {
        let Some(query) = self.read_element(document, tag, owner, Kind::PrivacyList)? else {
            return Ok(());
        };
        let default = query.child("default", ns::PRIVACY);
        let default = default.and_then(|default| default.attr("name"));
        for list in query.children().filter(|list| list.is("list", ns::PRIVACY)) {
            let record = required(list, "name").map(|name| Record::PrivacyList {
                is_default: default == Some(&name),
                name,
                xml: xml(&with_unique_orders(list)),
            });
            self.emit(document, owner, Kind::PrivacyList, record)?;
        }
        Ok(())
    }

    pub(super) fn upload(&self, document: &Document, tag: &Element) -> Result<Record, String> {
        let file = tag
            .attr("file")
            .ok_or("the export has only a link to the file")?;
        let file = self.resolve(document, file);
        let file = file.map_err(|error| format!("cannot read its file: {error}"))?;
        Ok(Record::Upload(Upload {
            url_path: required(tag, "path")?,
            name: required(tag, "name")?,
            content_type: optional(tag, "type"),
            size: required(tag, "size")?
                .parse()
                .map_err(|_| "its size is invalid")?,
            at: time(tag.attr("created")).ok_or("its time is invalid")?,
            file,
            purpose: optional(tag, "purpose"),
            expires_at: time(tag.attr("expires")),
            former_owner: optional(tag, "former-owner"),
        }))
    }
}

/// Renumbers a privacy list's items unless their orders are unique (XEP-0016 §2.1). ejabberd gives every blocked address 0.
fn with_unique_orders(list: &Element) -> Element {
    let order = |item: &Element| item.attr("order").and_then(|text| text.parse::<u32>().ok());
    let mut items: Vec<Element> = list.children().cloned().collect();
    items.sort_by_key(order);
    if items.is_sorted_by(|one, next| order(one) < order(next)) {
        return list.clone();
    }
    for (index, item) in items.iter_mut().enumerate() {
        item.set_attr("order", (index + 1).to_string());
    }
    Element::new("list", ns::PRIVACY)
        .with_attr_opt("name", list.attr("name"))
        .with_children(items)
}

/// §4.4: a roster item. In Eider's export, `shared` names the groups that contribute to it, and has the user's own part.
fn contact(item: Element) -> Result<Record, String> {
    let groups = item.children().filter(|group| group.name() == "group");
    let merged = contact_in(&item, groups.map(Element::text).collect())?;
    let Some(shared) = item.child("shared", ns::EIDER_EXPORT) else {
        return Ok(Record::Contact(merged));
    };

    let own = shared.child("own", ns::EIDER_EXPORT);
    let own = own.map(|own| contact_in(own, names_of(own, "label")));
    let children = shared.children();
    let from_directory = children.filter(|one| one.attr("directory") == Some("true"));
    Ok(Record::SharedContact {
        merged,
        own: own.transpose()?,
        groups: names_of(shared, "through"),
        from_directory: from_directory
            .filter_map(|one| optional(one, "name"))
            .collect(),
    })
}

/// The attribute `name` of each child that is called `child`.
fn names_of(parent: &Element, child: &str) -> Vec<String> {
    let found = parent.children().filter(|one| one.name() == child);
    found.filter_map(|one| optional(one, "name")).collect()
}

/// The contact that the attributes of a roster item describe.
fn contact_in(item: &Element, groups: Vec<String>) -> Result<Contact, String> {
    let (to, from) = match item.attr("subscription").unwrap_or("none") {
        "none" => (false, false),
        "to" => (true, false),
        "from" => (false, true),
        "both" => (true, true),
        _ => return Err("its subscription is unknown".into()),
    };
    Ok(Contact {
        jid: required(item, "jid")?,
        name: optional(item, "name"),
        groups,
        to,
        from,
        ask: item.attr("ask") == Some("subscribe"),
        approved: boolean::is_true(item.attr("approved")),
    })
}

/// §4.6: an element of private XML storage.
fn private(element: Element) -> Result<Record, String> {
    Ok(Record::Private {
        name: element.name().to_owned(),
        namespace: element.ns().to_owned(),
        xml: xml(&element),
    })
}

/// §4.7: a vCard.
pub fn vcard(element: Element) -> Result<Record, String> {
    Ok(Record::VCard { xml: xml(&element) })
}

/// §4.9: a pending subscription request.
fn request(presence: Element) -> Result<Record, String> {
    if presence.attr("type") != Some("subscribe") {
        return Err("it is not of the type subscribe".into());
    }
    Ok(Record::Request {
        from: required(&presence, "from")?,
        xml: Some(xml(&messages::in_client_namespace(presence))),
    })
}

fn blocked(item: Element) -> Result<Record, String> {
    required(&item, "jid").map(|jid| Record::Blocked { jid })
}

fn archive_preferences(element: Element) -> Result<Record, String> {
    let preferences = Preferences::parse(&element).map_err(|_| "they are invalid")?;
    Ok(Record::ArchivePreferences {
        default: preferences.default.as_str().to_owned(),
        always: preferences.always,
        never: preferences.never,
    })
}

pub fn setting(element: Element) -> Result<Record, String> {
    let mut name = required(&element, "name")?;
    if element.attr("inherited") == Some("true") {
        name.insert_str(0, "inherited-");
    }
    Ok(Record::Setting {
        name,
        value: element.text(),
    })
}

fn last_activity(element: Element) -> Result<Record, String> {
    Ok(Record::LastActivity {
        at: time(element.attr("stamp")).ok_or("its time is invalid")?,
        status: element.text(),
    })
}
