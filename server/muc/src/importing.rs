//! Converts the configuration and the messages of a room from another server.
//!
//! In a `RoomConfig`, `is_open` means unlocked. `anonymous_up_to` is the archive position up to which senders' real JIDs may have
//! been hidden. `anonymity_changes` counts the changes of `shows_jids`, and occupant ids (XEP-0421) depend on it.

use std::collections::BTreeMap;

use aws_lc_rs::{hmac, rand};
use eider_base::sealed_ids::KEY_LEN_BYTES;
use eider_config::Host;
use eider_storage::{
    AccountId, Error, Position, RoomAffiliation, RoomSettings, Storage, Timestamp,
};
use eider_xmpp::element::Element;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form, FormKind};
use eider_xmpp::payload::muc::Affiliation;
use eider_xmpp::payload::retraction;
use eider_xmpp::stanza::{Child, MessageType, Stanza};
use tokio::sync::oneshot;

use crate::affiliation::{Affiliations, check_holder};
use crate::avatar::hashes;
use crate::config::{RoomConfig, UNTIL_NEXT_MESSAGE};
use crate::creating::initial_config;
use crate::moderation::{has_occupant_id, tombstone};
use crate::presence::is_reserved_element;
use crate::private_past::PrivatePast;
use crate::retired_nicks::RetiredNicks;
use crate::room::occupant_id;
use crate::service::Rooms;
use crate::task::{Job, Work};

/// The database entry with the key for occupant ids. The ids must stay the same for as long as a room exists.
pub const OCCUPANT_ID_KEY: &str = "occupant_id_key";

/// Stands for `UNTIL_NEXT_MESSAGE` while an import stores hidden senders, because a message must not end the anonymous time then.
pub const UNTIL_IMPORTED: i64 = UNTIL_NEXT_MESSAGE - 1;

pub(crate) fn config_of(settings: &RoomSettings) -> RoomConfig {
    serde_json::from_slice(&settings.config).unwrap_or_default()
}

pub(crate) fn stored(config: &RoomConfig, before: &RoomSettings) -> RoomSettings {
    RoomSettings {
        subject: before.subject.clone(),
        ..config.stored(None)
    }
}

/// The part of a configuration that its form sets, as JSON.
fn comparable(config: RoomConfig) -> String {
    let config = RoomConfig {
        anonymous_up_to: 0,
        anonymity_changes: 0,
        past: PrivatePast::default(),
        retired_nicks: RetiredNicks::default(),
        hats: Vec::new(),
        avatars: Vec::new(),
        data: String::new(),
        ..config
    };
    serde_json::to_string(&config).expect("texts, numbers and switches")
}

/// The settings of a room that nobody can join until it is configured.
pub fn locked() -> RoomSettings {
    RoomSettings {
        // Otherwise it would be removed as abandoned.
        persistent: true,
        ..RoomConfig::default().stored(None)
    }
}

/// A room's configuration as JSON that can be compared with the result of [`configuration`], or `None` if the room is locked.
pub fn configuration_of(settings: &RoomSettings) -> Option<String> {
    Some(config_of(settings))
        .filter(|config| config.is_open)
        .map(comparable)
}

/// The host's defaults with these form fields applied. Adds the fields with invalid values to `notes`.
///
/// # Errors
/// If the fields contradict each other, for example if a password is required and missing.
pub fn configuration(
    host: &Host,
    fields: &BTreeMap<String, Vec<String>>,
    notes: &mut Vec<String>,
) -> Result<String, String> {
    let defaults = RoomConfig {
        persistent: true,
        ..initial_config(host)
    };
    let mut form = Form::new(FormKind::Submit);
    for (var, values) in fields {
        let field = Field::new(var.as_str(), FieldKind::TextSingle).values(values.iter().cloned());
        let is_valid = defaults
            .submit(&Form::new(FormKind::Submit).with(field.clone()))
            .is_ok();
        // The password's fields are valid only together, and a room must not lose its protection.
        if is_valid || var.contains("password") || var.contains("secret") {
            form = form.with(field);
        } else {
            notes.push(format!(
                "the value of {var} is invalid, so it has the default"
            ));
        }
    }
    // Other servers keep the password of a room whose protection is switched off.
    if form.boolean("muc#roomconfig_passwordprotectedroom") == Some(false) {
        form.fields
            .retain(|field| field.var.as_deref() != Some("muc#roomconfig_roomsecret"));
    }
    let submitted = defaults
        .submit_by_operator(form)
        .map_err(|error| error.text.unwrap_or_default())?;
    Ok(comparable(submitted.config))
}

/// Whether a result of [`configuration`] is that of a channel.
pub fn is_channel(configuration: &str) -> bool {
    serde_json::from_str(configuration).is_ok_and(|config: RoomConfig| config.admins_write)
}

/// Whether a result of [`configuration`] shows real JIDs to everybody.
pub fn shows_jids(configuration: &str) -> bool {
    serde_json::from_str(configuration).is_ok_and(|config: RoomConfig| config.shows_jids)
}

/// The settings with a result of [`configuration`] applied. `last` is the end of the room's archive.
pub fn configured(settings: &RoomSettings, configuration: &str, last: Position) -> RoomSettings {
    let before = config_of(settings);
    let mut config = RoomConfig {
        anonymous_up_to: before.anonymous_up_to,
        anonymity_changes: before.anonymity_changes,
        retired_nicks: before.retired_nicks.clone(),
        hats: before.hats.clone(),
        avatars: before.avatars.clone(),
        data: before.data.clone(),
        ..serde_json::from_str(configuration).unwrap_or_default()
    };
    if before.is_open && config.shows_jids != before.shows_jids {
        // The end of the archive is unknown here. The room replaces this placeholder when it gets its next message.
        config.anonymous_up_to = UNTIL_NEXT_MESSAGE;
        config.anonymity_changes = before.anonymity_changes.wrapping_add(1);
    }
    config.keep_past_private(&before, last);
    stored(&config, settings)
}

/// The private past that a room would have if it had just been changed from a result of [`configuration`] to these settings.
pub fn past_since(configuration: &str, settings: &RoomSettings) -> PrivatePast {
    let mut config = config_of(settings);
    let before = serde_json::from_str(configuration).unwrap_or_default();
    config.keep_past_private(&before, Position(0));
    config.past
}

/// The private past that a room's settings record.
pub fn past_of(settings: &RoomSettings) -> PrivatePast {
    config_of(settings).past
}

/// The settings of a room that has this private past.
pub fn with_past(settings: &RoomSettings, past: PrivatePast) -> RoomSettings {
    let config = RoomConfig {
        past,
        ..config_of(settings)
    };
    stored(&config, settings)
}

/// The archive position up to which a room's settings hide the senders from ordinary occupants.
pub fn anonymous_up_to(settings: &RoomSettings) -> i64 {
    config_of(settings).anonymous_up_to
}

/// The settings of a room that was anonymous up to this archive position.
pub fn with_anonymous_time(settings: &RoomSettings, up_to: i64) -> RoomSettings {
    let mut config = config_of(settings);
    config.anonymous_up_to = up_to;
    // Only a room whose `whois` has changed withholds earlier pseudonyms.
    config.anonymity_changes = config.anonymity_changes.max(1);
    stored(&config, settings)
}

/// The settings of a room that withholds these nicknames too.
pub fn with_retired_nicks(settings: &RoomSettings, nicks: RetiredNicks) -> RoomSettings {
    let mut config = config_of(settings);
    config.retired_nicks.merge(nicks);
    stored(&config, settings)
}

/// The settings of a room that has this vCard.
pub fn with_card(settings: &RoomSettings, card: Option<&str>) -> RoomSettings {
    let card = card.and_then(|xml| Element::parse_stored(xml).ok());
    let config = RoomConfig {
        avatars: card.as_ref().map(hashes).unwrap_or_default(),
        ..config_of(settings)
    };
    stored(&config, settings)
}

/// Checks that `jid` can have the affiliation of this name.
///
/// # Errors
/// The affiliation is unknown, or would make a domain an admin or owner.
pub fn check_affiliation(jid: &BareJid, name: &str) -> Result<(), String> {
    let affiliation = Affiliation::from_name(name).filter(|one| *one != Affiliation::None);
    let affiliation = affiliation.ok_or_else(|| format!("{name:?} is not an affiliation"))?;
    check_holder(jid, affiliation).map_err(|error| error.text.unwrap_or_default())
}

/// The nicknames that are reserved in a room. A subscriber who loses her pseudonym must not get one of them.
pub struct ReservedNicks(Affiliations);

impl ReservedNicks {
    pub fn new<'a>(rows: impl Iterator<Item = &'a RoomAffiliation>) -> ReservedNicks {
        let mut all = Affiliations::default();
        rows.for_each(|row| all.set(row));
        ReservedNicks(all)
    }

    /// The row as a change to `whois=anyone` leaves it, or `None` if it reserves no pseudonym.
    pub fn without_pseudonym(&self, row: &RoomAffiliation) -> Option<RoomAffiliation> {
        let mut ended = Vec::new();
        Affiliations::new(std::slice::from_ref(row)).end_pseudonyms(&mut ended, |account, key| {
            self.0
                .holder(key)
                .is_none_or(|holder| holder == account.as_str())
        });
        ended.pop()
    }
}

/// The tombstone that replaces a retracted message. `by` is the id of the retraction. Returns `None` if the message is itself a
/// tombstone or a retraction.
pub fn retracted(
    stanza: &Stanza,
    room: &BareJid,
    by: Option<&str>,
    at: Timestamp,
) -> Option<Stanza> {
    let is_retraction_element =
        |child: Child<'_>| child.is("retract", ns::RETRACTION) || retraction::is_room_only(&child);
    if stanza.children().any(is_retraction_element) {
        return None;
    }
    let retracted = retraction::retracted(by, at.0, None);
    Some(tombstone(stanza, room.as_str(), &[retracted.into()]))
}

/// The occupant ids of one room under its present `whois`, which an import gives to messages.
pub struct ImportedOccupantIds {
    room: BareJid,
    id: AccountId,
    anonymity_changes: u32,
    key: hmac::Key,
}

impl ImportedOccupantIds {
    /// Reads the key for occupant ids, or generates it if no server has started yet.
    pub async fn load(
        storage: &dyn Storage,
        room: &BareJid,
        id: AccountId,
        settings: &RoomSettings,
    ) -> Result<ImportedOccupantIds, Error> {
        let key = match storage.meta_get(OCCUPANT_ID_KEY).await? {
            Some(key) => key,
            None => {
                let mut fresh = [0; KEY_LEN_BYTES];
                rand::fill(&mut fresh).expect("the system has randomness");
                storage.meta_init(OCCUPANT_ID_KEY, &fresh).await?
            }
        };
        Ok(ImportedOccupantIds {
            room: room.clone(),
            id,
            anonymity_changes: config_of(settings).anonymity_changes,
            key: hmac::Key::new(hmac::HMAC_SHA256, &key),
        })
    }

    /// Whether an archived message has the id that its sender has now.
    pub fn is_on(&self, message: &Stanza, sender: &BareJid) -> bool {
        let id = occupant_id(&self.key, self.id, self.anonymity_changes, sender);
        has_occupant_id(message, &id)
    }

    /// Returns a message as this room would have archived it (without real JIDs), and its sender. If the real sender is
    /// unknown, the occupant JID is returned instead, and the message keeps its old occupant id. It also keeps that if the sender
    /// `is_hidden`, because one id in both periods would link her address to her anonymous messages.
    ///
    /// # Errors
    /// If the message is not from this room, or was not for all of its occupants.
    pub fn reflected(
        &self,
        message: &Stanza,
        sender: Option<Jid>,
        is_hidden: bool,
    ) -> Result<(Stanza, Jid), String> {
        let room = self.room.as_str();
        let from = message.from().filter(|from| from.bare_str() == room);
        let from = from.ok_or("its sender is not an occupant of the room")?;
        if message.message_type() == MessageType::Chat {
            return Err("it is a private message, which all occupants could then read".to_owned());
        }
        let sender = sender.filter(|sender| sender.bare_str() != room);
        let id = match &sender {
            Some(sender) if !is_hidden => {
                let changes = self.anonymity_changes;
                Some(occupant_id(&self.key, self.id, changes, &sender.bare()))
            }
            _ => None,
        };
        let is_stripped = |child: &Child<'_>| {
            if child.is("occupant-id", ns::OCCUPANT_ID) {
                id.is_some()
            } else {
                is_reserved_element(child)
            }
        };
        let mut stanza = message
            .rewrite()
            .type_attr("groupchat")
            .no_to()
            .strip(&is_stripped);
        if let Some(id) = &id {
            stanza = stanza.append(id);
        }
        Ok((stanza.build(), sender.unwrap_or_else(|| from.clone())))
    }
}

impl Rooms {
    /// Makes a room that is loaded or followed on this server read its stored state again. Its occupants stay.
    pub async fn reload(&self, room: &BareJid) {
        self.0.load_for_followers(room).await;
        if self.0.loaded(|loaded| loaded == room).is_empty() {
            return;
        }
        let (done, answer) = oneshot::channel();
        let job = Job {
            work: Work::Reload,
            done: Some(done),
        };
        self.0.enqueue(room, job).await;
        let _ = answer.await;
    }
}
