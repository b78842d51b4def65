//! Reads and writes the values of an imported room.
//!
//! The import treats a room as a set of *values*, each identified by a `Key`: its configuration, its subject, its vCard, and one
//! for each address with an affiliation. A value is a text in a canonical form, so that `merge` can compare what Eider has with
//! what the old server has, and decide which to keep. This file converts between those texts and the stored room: `get` reads a
//! value, and `put` changes it. Except for the vCard, changes are buffered until `flush` stores them in one transaction.

use std::collections::BTreeMap;

use bytes::Bytes;
use eider_base::clock;
use eider_muc::importing::{self, ReservedNicks};
use eider_muc::{PrivatePast, RetiredNicks};
use eider_storage::{
    AccountId, Error, Position, RoomAffiliation, RoomFound, RoomRecord, RoomSettings,
    RoomSubscription, Storage, Timestamp,
};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::delay::Delay;
use eider_xmpp::stanza::Stanza;

use super::Problem;
use super::merge::{Key, Value, decode, encode};

const NONE: &str = "none";

/// The value of a [`Key::Affiliation`]. Its text is a JSON array of these fields, which includes `nodes` only for a subscriber.
#[derive(Default, serde::Deserialize)]
struct Row {
    affiliation: String,
    /// The reserved nickname.
    nick: Option<String>,
    reason: Option<String>,
    /// Set for a MUC/Sub subscriber: a bit for each kind of event that it receives, as in `RoomSubscription::nodes`.
    #[serde(default)]
    nodes: Option<i64>,
}

impl Row {
    /// The row that removes an affiliation, together with its nickname and subscription.
    fn none() -> Row {
        Row {
            affiliation: NONE.to_owned(),
            ..Row::default()
        }
    }

    /// The row that replaces `old`. The fields that `Row` lacks, such as hats and archive positions, keep their values.
    fn replacing(self, jid: &str, old: RoomAffiliation) -> RoomAffiliation {
        RoomAffiliation {
            jid: jid.to_owned(),
            affiliation: self.affiliation,
            nick: self.nick,
            reason: self.reason,
            subscription: self.nodes.map(|nodes| RoomSubscription {
                nodes,
                ..old.subscription.unwrap_or_default()
            }),
            ..old
        }
    }
}

/// The text of a stored row's value, or `None` if the row has neither an affiliation nor a nickname.
fn text_of(row: &RoomAffiliation) -> Option<String> {
    if row.affiliation == NONE && row.nick.is_none() {
        return None;
    }
    Some(match row.subscription {
        Some(RoomSubscription { nodes, .. }) => {
            encode(&(&row.affiliation, &row.nick, &row.reason, nodes))
        }
        None => encode(&(&row.affiliation, &row.nick, &row.reason)),
    })
}

/// The text of an affiliation before and after the end of its reserved pseudonym.
pub(super) struct EndedPseudonym {
    pub key: Key,
    pub before: String,
    pub after: Option<String>,
}

/// A room, with the changes that are not stored yet.
pub(super) struct RoomValues {
    jid: BareJid,
    id: AccountId,
    pub settings: RoomSettings,
    has_new_settings: bool,
    affiliations: BTreeMap<String, RoomAffiliation>,
    new_affiliations: Vec<RoomAffiliation>,
}

impl RoomValues {
    pub fn new(
        jid: &BareJid,
        record: &RoomRecord,
        affiliations: Vec<RoomAffiliation>,
    ) -> RoomValues {
        let affiliations = affiliations.into_iter();
        RoomValues {
            jid: jid.clone(),
            id: record.id,
            settings: record.settings.clone(),
            has_new_settings: false,
            affiliations: affiliations.map(|one| (one.jid.clone(), one)).collect(),
            new_affiliations: Vec::new(),
        }
    }

    /// Whether the room still lists its own address as its owner, which an import uses as a placeholder while creating it.
    pub fn has_placeholder_owner(&self) -> bool {
        self.affiliation(self.jid.as_str()) != NONE
    }

    /// The name of an address's affiliation.
    pub fn affiliation(&self, jid: &str) -> &str {
        let found = self.affiliations.get(jid);
        found.map_or(NONE, |one| one.affiliation.as_str())
    }

    /// Removes the placeholder affiliation of the room's own address.
    pub async fn remove_placeholder_owner(&mut self, storage: &dyn Storage) -> Result<(), Error> {
        let own = self.jid.clone();
        self.affiliate(own.as_str(), Row::none());
        self.flush(storage).await
    }

    /// The current text of a value, including buffered changes. `None` if the room does not have that value.
    pub async fn get(&self, storage: &dyn Storage, key: &Key) -> Result<Option<String>, Error> {
        Ok(match key {
            Key::Configuration => importing::configuration_of(&self.settings),
            // The subject is stored as the message that set it. Its value is only the sender and the text, so that its time is
            // not compared.
            Key::Subject => {
                let message = Stanza::parse_stored(self.settings.subject.clone()).ok();
                message.and_then(|message| {
                    let text = message.find("subject", ns::CLIENT)?.text();
                    Some(encode(&(message.from()?.as_str(), text)))
                })
            }
            Key::Affiliation(jid) => self.affiliations.get(jid).and_then(text_of),
            Key::VCard => storage.room_vcard(self.id).await?,
            _ => None,
        })
    }

    /// Sets a value, or removes it if `text` is `None`. `at` is the value's time on the old server, which only a subject stores.
    /// Removing the configuration is an error, as is a key that only accounts have.
    pub async fn put(
        &mut self,
        storage: &dyn Storage,
        key: &Key,
        text: Option<&str>,
        at: Timestamp,
    ) -> Result<(), Problem> {
        match (key, text) {
            (Key::Configuration, Some(text)) => {
                let last = storage.archive_last_position(self.id).await?;
                if self.shows_jids() == Some(false) && importing::shows_jids(text) {
                    for row in self.rows_without_pseudonyms() {
                        self.buffer(row);
                    }
                }
                self.settings = importing::configured(&self.settings, text, last);
            }
            (Key::Subject, Some(text)) => {
                let (from, text): (String, String) = decode(text)?;
                let message = Element::new("message", ns::CLIENT)
                    .with_attr("from", from)
                    .with_attr("type", "groupchat")
                    .with_child(Element::new("subject", ns::CLIENT).with_text(text))
                    .with_child(Delay::new(at.0, self.jid.clone()).to_element());
                self.settings.subject = Stanza::from_element(&message).into_bytes();
                self.set_past(PrivatePast {
                    has_private_subject: false,
                    ..importing::past_of(&self.settings)
                });
            }
            (Key::Subject, None) => self.settings.subject = Bytes::new(),
            (Key::Affiliation(jid), Some(text)) => {
                self.affiliate(jid, decode(text)?);
                return Ok(());
            }
            (Key::Affiliation(jid), None) => {
                self.affiliate(jid, Row::none());
                return Ok(());
            }
            // The settings contain the hashes of the vCard's avatars, so both are written together, and at once.
            (Key::VCard, card) => {
                self.settings = importing::with_card(&self.settings, card);
                storage
                    .room_vcard_set(self.id, card, &self.settings)
                    .await?;
                return Ok(());
            }
            _ => return Err("it does not belong to a room".to_owned().into()),
        }
        self.has_new_settings = true;
        Ok(())
    }

    /// Buffers a changed affiliation.
    fn affiliate(&mut self, jid: &str, row: Row) {
        let old = self.affiliations.remove(jid).unwrap_or_default();
        self.buffer(row.replacing(jid, old));
    }

    fn buffer(&mut self, row: RoomAffiliation) {
        self.affiliations.insert(row.jid.clone(), row.clone());
        self.new_affiliations.push(row);
    }

    /// `None` while the room is locked.
    pub fn shows_jids(&self) -> Option<bool> {
        let configuration = importing::configuration_of(&self.settings)?;
        Some(importing::shows_jids(&configuration))
    }

    /// The rows that end all reserved pseudonyms.
    fn rows_without_pseudonyms(&self) -> Vec<RoomAffiliation> {
        let reserved = ReservedNicks::new(self.affiliations.values());
        let rows = self.affiliations.values();
        rows.filter_map(|row| reserved.without_pseudonym(row))
            .collect()
    }

    /// The affiliations that change if the room starts to show addresses.
    pub fn pseudonyms_to_end(&self) -> Vec<EndedPseudonym> {
        let ended = |row: RoomAffiliation| {
            Some(EndedPseudonym {
                before: text_of(self.affiliations.get(&row.jid)?)?,
                after: text_of(&row),
                key: Key::Affiliation(row.jid),
            })
        };
        self.rows_without_pseudonyms()
            .into_iter()
            .filter_map(ended)
            .collect()
    }

    /// Takes the pseudonyms out of the old server's values, and drops the values that have nothing else. Returns the changes to
    /// those that Eider does not have as they were.
    pub fn strip_pseudonyms(&self, values: &mut Vec<Value>) -> Result<Vec<EndedPseudonym>, Error> {
        let reserved = ReservedNicks::new(self.affiliations.values());
        let mut changed_here = Vec::new();
        for mut value in std::mem::take(values) {
            if let Key::Affiliation(jid) = &value.key {
                let given = decode::<Row>(&value.text)?.replacing(jid, RoomAffiliation::default());
                if let Some(ended) = reserved.without_pseudonym(&given) {
                    let current = self.affiliations.get(jid).and_then(text_of);
                    if current.as_ref() != Some(&value.text) {
                        changed_here.push(EndedPseudonym {
                            key: value.key.clone(),
                            before: value.text.clone(),
                            after: text_of(&ended),
                        });
                    }
                    let Some(text) = text_of(&ended) else {
                        continue;
                    };
                    value.text = text;
                }
            }
            values.push(value);
        }
        Ok(changed_here)
    }

    /// Stores the buffered changes, and reads the room again, because Eider-specific settings such as hats are written directly.
    pub async fn refresh(&mut self, storage: &dyn Storage) -> Result<(), Error> {
        self.flush(storage).await?;
        let name = self.jid.localpart().unwrap_or_default();
        let found = storage.room_find(self.jid.domain(), name, clock::timestamp());
        if let Some(RoomFound::Room(record, affiliations, _)) = found.await?
            && record.id == self.id
        {
            *self = RoomValues::new(&self.jid, &record, affiliations);
        }
        Ok(())
    }

    /// Buffers the room's private past, if it differs.
    pub fn set_past(&mut self, past: PrivatePast) {
        if past != importing::past_of(&self.settings) {
            self.settings = importing::with_past(&self.settings, past);
            self.has_new_settings = true;
        }
    }

    /// Buffers the end of the time in which the room was anonymous.
    pub fn set_anonymous_up_to(&mut self, position: i64) {
        self.settings = importing::with_anonymous_time(&self.settings, position);
        self.has_new_settings = true;
    }

    /// Buffers more nicknames for the room to withhold, if any is new.
    pub fn retire_nicks(&mut self, nicks: RetiredNicks) {
        let settings = importing::with_retired_nicks(&self.settings, nicks);
        self.has_new_settings |= settings.config != self.settings.config;
        self.settings = settings;
    }

    /// The archive position at which each address has begun to take part.
    pub fn starts(&self) -> impl Iterator<Item = (&str, Position)> {
        let rows = self.affiliations.values();
        rows.map(|row| (row.jid.as_str(), row.since))
    }

    pub fn start_of(&self, jid: &str) -> Option<i64> {
        self.affiliations.get(jid).map(|row| row.since.0)
    }

    /// Buffers the start of a member or subscriber, if it differs.
    pub fn set_start(&mut self, jid: &str, start: Position) {
        if let Some(row) = self.affiliations.get_mut(jid)
            && row.takes_part()
            && row.since != start
        {
            row.since = start;
            self.new_affiliations.push(row.clone());
        }
    }

    pub fn has_changes(&self) -> bool {
        self.has_new_settings || !self.new_affiliations.is_empty()
    }

    /// Stores the buffered changes, if there are any. The final `&[]` means that they cause no hook events.
    pub async fn flush(&mut self, storage: &dyn Storage) -> Result<(), Error> {
        let affiliations = std::mem::take(&mut self.new_affiliations);
        let settings = std::mem::take(&mut self.has_new_settings).then_some(&self.settings);
        if settings.is_none() && affiliations.is_empty() {
            return Ok(());
        }
        storage
            .room_change(self.id, settings, &affiliations, &[])
            .await
    }
}
