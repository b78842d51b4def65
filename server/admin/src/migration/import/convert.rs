//! Validates imported records, and converts them to the key-value pairs that `account.rs`, `pep.rs` and `room.rs` store.

use eider_base::clock;
use eider_config::{Config, Limits};
use eider_core::peers::FeatureLevel;
use eider_import::record::{
    Account, Affiliation, Contact, Hash, INHERITED_POLICY, Keys, Record, Room,
};
use eider_storage::{ArchiveDefault, ArchivePreferences, Credentials, ScramKeys, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::sub::Nodes;
use eider_xmpp::payload::privacy;
use eider_xmpp::stanza::{Kind, Stanza};
use eider_xmpp::stream::StreamContext;

use super::merge::{Key, Value, encode};
use super::owner::{Owner, Values};
use super::{exceeds_limit, pep, service};
use crate::migration::export::settings;
use crate::operations::import::ImportSkip;

/// The key-value pairs of one record. `None` means that the old server has no value for the key. `removals.rs` then decides
/// whether a previously imported value is deleted.
pub(super) type Converted = Vec<(Key, Option<String>)>;

/// Converts a timestamp from the old server. A missing or future one becomes the current time.
pub(super) fn time(at: Option<i64>) -> Timestamp {
    let now = clock::timestamp();
    at.map_or(now, |at| Timestamp(at.clamp(0, now.0)))
}

/// Returns the text, or an error if it contains a character that XML does not allow.
pub(super) fn check_xml_text(text: &str) -> Result<&str, String> {
    let is_illegal = |c: char| {
        (c < ' ' && !matches!(c, '\t' | '\n' | '\r')) || matches!(c, '\u{fffe}' | '\u{ffff}')
    };
    if text.contains(is_illegal) {
        Err("it contains a control character".to_owned())
    } else {
        Ok(text)
    }
}

pub(super) fn address(text: &str) -> Result<Jid, String> {
    Jid::parse(text).map_err(|error| format!("{text:?} is not a valid address: {error}"))
}

fn normalised_address(text: &str) -> Result<String, String> {
    Ok(address(text)?.as_str().to_owned())
}

/// The limits of a stanza, with the configured size.
fn xml_limits(limits: &Limits) -> eider_xmpp::limits::Limits {
    eider_xmpp::limits::Limits {
        stanza_bytes: limits.stanza_bytes as usize,
        depth: limits.element_depth as usize,
        elements_per_stanza: limits.elements_per_stanza as usize,
        attributes_per_element: limits.attributes_per_element as usize,
        ..eider_xmpp::limits::Limits::AFTER_LOGIN
    }
}

pub(super) fn element(xml: &str, limits: &Limits) -> Result<Element, String> {
    Element::parse_in(
        xml.trim().as_bytes(),
        &StreamContext::default(),
        &xml_limits(limits),
    )
    .map_err(|error| format!("its XML is not accepted: {error}"))
}

pub(super) fn stanza(xml: &str, kind: Kind, limits: &Limits) -> Result<Stanza, String> {
    let bytes = xml.trim().to_owned().into();
    let stanza = Stanza::parse(bytes, &StreamContext::default(), &xml_limits(limits));
    let stanza = stanza.map_err(|error| format!("its XML is not accepted: {error}"))?;
    if stanza.kind() == kind {
        Ok(stanza)
    } else {
        Err(format!("it is not a {}", kind.as_str()))
    }
}

pub(super) fn credentials(all: &[Keys]) -> Result<Credentials, String> {
    let mut credentials = Credentials::default();
    for keys in all {
        // Eider's own export concatenates up to three keys, one for each way in which clients normalise the password.
        let bytes = keys.stored_key.len();
        let fits = |forms: usize| {
            bytes.is_multiple_of(forms) && Hash::of_length(bytes / forms) == Some(keys.hash)
        };
        if !(1..=3).any(fits)
            || keys.server_key.len() != bytes
            || keys.iterations == 0
            || !(1..=1024).contains(&keys.salt.len())
        {
            return Err("its SCRAM keys, salt or iteration count are invalid".to_owned());
        }
        let field = match keys.hash {
            Hash::Sha1 => &mut credentials.sha1,
            Hash::Sha256 => &mut credentials.sha256,
            Hash::Sha512 => &mut credentials.sha512,
        };
        *field = Some(ScramKeys {
            salt: keys.salt.clone(),
            iterations: keys.iterations,
            stored_key: keys.stored_key.clone(),
            server_key: keys.server_key.clone(),
        });
    }
    Ok(credentials)
}

/// The value of [`Key::Credentials`]: a list of [`Keys`].
pub(super) fn credentials_text(credentials: &Credentials) -> Option<String> {
    let all = [
        (Hash::Sha1, &credentials.sha1),
        (Hash::Sha256, &credentials.sha256),
        (Hash::Sha512, &credentials.sha512),
    ];
    let keys = all.into_iter().filter_map(|(hash, keys)| {
        let ScramKeys {
            salt,
            iterations,
            stored_key,
            server_key,
        } = keys.clone()?;
        Some(Keys {
            hash,
            salt,
            iterations,
            stored_key,
            server_key,
        })
    });
    let keys: Vec<Keys> = keys.collect();
    (!keys.is_empty()).then(|| encode(&keys))
}

/// Converts an account. Its password keys are left out if it logs in through an account source, such as LDAP.
fn account(owner: &Owner<'_>, account: &Account) -> Result<Converted, String> {
    let mut values = vec![(Key::Disabled, account.disabled.then(String::new))];
    if !owner
        .host
        .is_from_source(owner.jid.localpart().unwrap_or_default())
    {
        values.push((
            Key::Credentials,
            credentials_text(&credentials(&account.keys)?),
        ));
    }
    Ok(values)
}

fn contact(contact: &Contact, limits: &Limits) -> Result<(Key, Option<String>), String> {
    let mut contact = Contact {
        jid: normalised_address(&contact.jid)?,
        name: contact.name.clone().filter(|name| !name.is_empty()),
        // A pending request (`ask`) and a pre-approval make sense only while that subscription does not exist.
        ask: contact.ask && !contact.to,
        approved: contact.approved && !contact.from,
        ..contact.clone()
    };
    contact.groups.retain(|group| !group.is_empty());
    contact.groups.sort();
    contact.groups.dedup();
    for text in contact.name.iter().chain(&contact.groups) {
        check_xml_text(text)?;
    }
    if contact.groups.len() > limits.roster_groups_per_item as usize {
        return Err(exceeds_limit("roster_groups_per_item"));
    }
    Ok((Key::Contact(contact.jid.clone()), Some(encode(&contact))))
}

/// Converts a pending subscription request. If its stanza is missing or unusable, an empty presence is stored instead.
fn subscription_request(
    owner: &Owner<'_>,
    from: &str,
    xml: Option<&str>,
) -> Result<(Key, Option<String>), String> {
    let (from, limits) = (address(from)?.bare(), &owner.config.limits);
    let xml = xml.filter(|xml| xml.len() <= limits.pending_request_bytes as usize);
    let original = xml.and_then(|xml| stanza(xml, Kind::Presence, limits).ok());
    let presence = original.unwrap_or_else(|| Stanza::empty(Kind::Presence));
    let presence = presence.rewrite().type_attr("subscribe").from(from.clone());
    let presence = presence.to(owner.jid.clone()).build();
    let text = String::from_utf8_lossy(presence.as_bytes()).into_owned();
    Ok((Key::Request(from.as_str().to_owned()), Some(text)))
}

fn vcard(xml: &str, limits: &Limits) -> Result<(Key, Option<String>), String> {
    if xml.len() > limits.vcard_bytes as usize {
        return Err(exceeds_limit("vcard_bytes"));
    }
    let card = element(xml, limits)?;
    if card.is("vCard", ns::VCARD) {
        Ok((Key::VCard, Some(card.to_xml())))
    } else {
        Err("it is not a vCard".to_owned())
    }
}

/// The empty element that a query for private XML returns if nothing is stored.
pub(super) fn empty_private(namespace: &str, name: &str) -> String {
    Element::new(name.to_owned(), namespace.to_owned()).to_xml()
}

fn private(xml: &str, limits: &Limits) -> Result<(Key, Option<String>), String> {
    let stored = element(xml, limits)?;
    let (namespace, name) = (stored.ns(), stored.name());
    let text = Some(stored.to_xml()).filter(|xml| *xml != empty_private(namespace, name));
    Ok((Key::Private(namespace.to_owned(), name.to_owned()), text))
}

fn privacy_list(
    xml: &str,
    is_default: bool,
    limits: &Limits,
) -> Result<(Key, Option<String>), String> {
    let query = Element::new("query", ns::PRIVACY).with_child(element(xml, limits)?);
    match privacy::Change::parse(&query)
        .map_err(|error| error.text.unwrap_or_else(|| "it is not valid".to_owned()))?
    {
        privacy::Change::Put(name, items) => {
            Ok((Key::PrivacyList(name), Some(encode(&(is_default, items)))))
        }
        privacy::Change::Remove(name) => Ok((Key::PrivacyList(name), None)),
        _ => Err("it is not a privacy list".to_owned()),
    }
}

fn preferences(
    default: &str,
    always: &[String],
    never: &[String],
    limits: &Limits,
) -> Result<(Key, Option<String>), String> {
    let list = |jids: &[String]| {
        jids.iter()
            .map(|jid| normalised_address(jid))
            .collect::<Result<Vec<_>, _>>()
    };
    let text = encode(&ArchivePreferences {
        default: match default {
            "always" => ArchiveDefault::Always,
            "never" => ArchiveDefault::Never,
            "roster" => ArchiveDefault::Roster,
            other => return Err(format!("{other:?} is not a default for archiving")),
        },
        always: list(always)?,
        never: list(never)?,
    });
    if text.len() > limits.preferences_bytes as usize {
        Err(exceeds_limit("preferences_bytes"))
    } else {
        Ok((Key::ArchivePreferences, Some(text)))
    }
}

/// Converts a room's configuration and subject. The subject's value is the address that set it, and its text.
fn room(owner: &Owner<'_>, room: &Room, notes: &mut Vec<String>) -> Result<Converted, String> {
    for text in room.config.values().flatten() {
        check_xml_text(text)?;
    }
    let configuration = eider_muc::importing::configuration(owner.host, &room.config, notes)?;
    let peers = &owner.accounts.sessions.peers;
    if eider_muc::importing::is_channel(&configuration) && !peers.all_support(FeatureLevel::V0_7) {
        return Err(
            "it is a channel; import it when all members of the cluster have been upgraded"
                .to_owned(),
        );
    }
    let mut text = None;
    if let Some(subject) = room.subject.as_ref().filter(|one| !one.text.is_empty()) {
        let setter = subject
            .nick
            .as_ref()
            .and_then(|nick| owner.jid.with_resource(nick).ok());
        let from = setter
            .as_ref()
            .map_or(owner.jid.as_str(), |jid| jid.as_str());
        text = Some(encode(&(from, check_xml_text(&subject.text)?)));
    }
    Ok(vec![
        (Key::Subject, text),
        (Key::Configuration, Some(configuration)),
    ])
}

/// Converts a user's standing in a room. The value is the affiliation, the reserved nickname and the reason. For a subscriber
/// (MUC/Sub), the subscribed nodes follow as one number.
fn affiliation(given: &Affiliation, config: &Config) -> Result<(Key, Option<String>), String> {
    let jid = address(&given.jid)?.bare();
    let (nick, reason) = (given.nick.as_deref(), given.reason.as_deref());
    let nick = nick
        .filter(|nick| !nick.is_empty())
        .map(check_xml_text)
        .transpose()?;
    let reason = reason
        .filter(|reason| !reason.is_empty())
        .map(check_xml_text)
        .transpose()?;
    let can_subscribe =
        nick.is_some() && jid.localpart().is_some() && config.host(jid.domain()).is_some();
    let nodes = given.nodes.as_deref().filter(|_| can_subscribe);
    let is_reservation = nick.is_some() && jid.localpart().is_some();
    // `check_affiliation` refuses `none`, which is valid only for a subscriber or with a reserved nickname.
    if given.affiliation != "none" || (given.nodes.is_none() && !is_reservation) {
        eider_muc::importing::check_affiliation(&jid, &given.affiliation)?;
    } else if given.nodes.is_some() && !can_subscribe {
        return Err("a subscription needs a local account and a nickname".to_owned());
    }
    let text = match nodes {
        Some(nodes) => encode(&(
            &given.affiliation,
            nick,
            reason,
            Nodes::parse(nodes.split(' ')).0,
        )),
        None => encode(&(&given.affiliation, nick, reason)),
    };
    Ok((Key::Affiliation(jid.as_str().to_owned()), Some(text)))
}

fn setting(name: &str, value: &str, is_room: bool) -> Result<(Key, Option<String>), String> {
    let name = if name == INHERITED_POLICY {
        settings::CONTACT_POLICY
    } else {
        name
    };
    let known = if is_room {
        settings::OF_ROOM
    } else {
        settings::OF_ACCOUNT
    };
    if known.contains(&name) {
        Ok((Key::Setting(name.to_owned()), Some(value.to_owned())))
    } else {
        Err(format!("the setting {name:?} is unknown"))
    }
}

fn convert(
    owner: &Owner<'_>,
    record: &Record,
    notes: &mut Vec<String>,
) -> Result<Converted, String> {
    let limits = &owner.config.limits;
    if matches!(owner.values, Values::Service) {
        return service::convert(owner, record, notes);
    }
    let value = match (record, owner.is_room()) {
        (Record::VCard { xml }, _) => vcard(xml, limits)?,
        (Record::Setting { name, value }, is_room) => setting(name, value, is_room)?,
        (Record::Room(given), true) => return room(owner, given, notes),
        (Record::Affiliation(given), true) => affiliation(given, owner.config)?,
        (Record::Account(given), false) => return account(owner, given),
        (Record::Contact(given), false) => contact(given, limits)?,
        (Record::Request { from, xml }, false) => {
            subscription_request(owner, from, xml.as_deref())?
        }
        (Record::Private { xml, .. }, false) => private(xml, limits)?,
        (Record::Node(node), false) => return pep::node_values(node, notes),
        (Record::Item(item), false) if item.xml.trim().len() > limits.pep_item_bytes as usize => {
            return Err(exceeds_limit("pep_item_bytes"));
        }
        (Record::Item(item), false) => pep::item_value(&owner.jid, item, limits)?,
        (Record::Blocked { jid }, false) => {
            (Key::Blocked(normalised_address(jid)?), Some(String::new()))
        }
        (
            Record::PrivacyList {
                is_default, xml, ..
            },
            false,
        ) => privacy_list(xml, *is_default, limits)?,
        (
            Record::ArchivePreferences {
                default,
                always,
                never,
            },
            false,
        ) => preferences(default, always, never, limits)?,
        (Record::LastActivity { at, status }, false) => (
            Key::LastActivity,
            Some(encode(&(at, check_xml_text(status)?))),
        ),
        _ => {
            return Err(format!(
                "{} do not belong to this address",
                record.kind().label()
            ));
        }
    };
    Ok(vec![value])
}

/// The values of a record, or the reason to skip it. Adds to `notes` what had to be changed.
pub(super) fn values(
    owner: &Owner<'_>,
    index: u32,
    record: &Record,
    notes: &mut Vec<ImportSkip>,
) -> Result<Vec<Value>, String> {
    let mut changes = Vec::new();
    let converted = convert(owner, record, &mut changes)?;
    notes.extend(
        changes
            .into_iter()
            .map(|reason| ImportSkip { index, reason }),
    );
    let at = time(match record {
        Record::Item(item) => item.at,
        Record::Room(room) => room.subject.as_ref().and_then(|subject| subject.at),
        _ => None,
    });
    let value = |(key, text): (Key, Option<String>)| {
        // The command has replaced the password with a fingerprint. Keys that it derives get a new salt in every pass, so only
        // the fingerprint shows whether the password has changed.
        let fingerprint = match (record, &key) {
            (Record::Account(account), Key::Credentials) => account.password.clone(),
            _ => None,
        };
        Some(Value {
            index,
            key,
            text: text?,
            fingerprint,
            at,
            withheld: None,
        })
    };
    Ok(converted.into_iter().filter_map(value).collect())
}

/// The key of a record that [`values`] has rejected, so that its previously imported value can be protected from removal.
pub(super) fn key_of_refused(record: &Record) -> Option<Key> {
    Some(match record {
        // These two records have two keys each. An import never removes the other one (the credentials or the configuration).
        Record::Account(_) => Key::Disabled,
        Record::Room(_) => Key::Subject,
        Record::Contact(given) => Key::Contact(normalised_address(&given.jid).ok()?),
        Record::Affiliation(given) => {
            Key::Affiliation(address(&given.jid).ok()?.bare_str().to_owned())
        }
        Record::VCard { .. } => Key::VCard,
        Record::Private {
            name, namespace, ..
        } => Key::Private(namespace.clone(), name.clone()),
        Record::Item(item) => Key::Item(item.node.clone(), item.id.clone()),
        Record::PrivacyList { name, .. } => Key::PrivacyList(name.clone()),
        _ => return None,
    })
}
