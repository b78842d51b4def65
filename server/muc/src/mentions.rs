//! XEP-0452: finds the members that a message mentions, and notifies those who are not in the room.
//!
//! The *notified* accounts are those that want notifications while absent: owners, admins, members, and users who have reserved a
//! nickname.

use std::collections::BTreeSet;
use std::ops::Range;

use eider_config::Config;
use eider_core::messages::stanza_ids::StanzaIds;
use eider_core::messages::withdrawn::Withdrawn;
use eider_core::push::MENTIONS_MAX;
use eider_core::spec::Component;
use eider_storage::{AccountId, ArchivedRow, Error, Position, Storage};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::explicit_mentions::{self, Mentioned};
use eider_xmpp::payload::muc::Affiliation;
use eider_xmpp::payload::plain_mentions::{
    is_hangul, is_unspaced, is_whole_word, text_with_nicknames,
};
use eider_xmpp::payload::{mentions, occupant_id};
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;

use crate::absent_members::{AbsenceNotifier, Missed};
use crate::config::RoomConfig;
use crate::nick;
use crate::room::{Notification, Room};
use crate::service::Rooms;
use crate::unstored::is_correction;

/// Maximum number of words and gaps in a message that are compared with nicknames.
const PARTS_MAX: usize = 1_000;
/// Maximum number of words and gaps in one nickname.
const NICK_PARTS_MAX: usize = 24;

/// Splits a text into words and the gaps between them. In Korean and in scripts without spaces, each character counts as a word.
fn parts(text: &str) -> impl Iterator<Item = Range<usize>> {
    let is_single = |c: char| is_unspaced(c) || is_hangul(c);
    let mut start = 0;
    std::iter::from_fn(move || {
        let rest = &text[start..];
        let first = rest.chars().next()?;
        let length = if is_single(first) {
            Some(first.len_utf8())
        } else {
            rest.find(|c: char| c.is_alphanumeric() != first.is_alphanumeric() || is_single(c))
        };
        let part = start..start + length.unwrap_or(rest.len());
        start = part.end;
        Some(part)
    })
}

impl Room {
    /// The members that a message mentions: by their real or occupant JID, by their occupant id, or, for older clients, by their
    /// reserved nickname in the text. An occupant id also finds occupants who are not members.
    pub(crate) fn mentioned(&self, message: &Stanza) -> BTreeSet<&str> {
        let mut found = BTreeSet::new();
        let mut ids = BTreeSet::new();
        for target in explicit_mentions::mentioned(message).take(MENTIONS_MAX) {
            match target {
                Mentioned::Address(jid) => found.extend(self.referenced_member(&jid)),
                Mentioned::Occupant(id) => {
                    ids.insert(occupant_id::fragment(&id).as_str().to_owned());
                }
                Mentioned::Channel | Mentioned::Unknown => {}
            }
        }
        if !ids.is_empty() {
            self.find_occupant_ids(&ids, &mut found);
        }
        if self.has_unused_nick()
            && let Some(text) = text_with_nicknames(message)
        {
            self.find_nicks_in_text(&text, &mut found);
        }
        found
    }

    /// XEP-0513 §3.2.1.1: whether a member mentions everybody. Strangers must not be able to alert a whole public room.
    pub(crate) fn mentions_everybody(&self, message: &Stanza) -> bool {
        let is_member = |sender: Jid| self.affiliations.of(&sender.bare()) >= Affiliation::Member;
        let mut targets = explicit_mentions::mentioned(message).take(MENTIONS_MAX);
        targets.any(|one| one == Mentioned::Channel)
            && self.real_sender(message).is_some_and(is_member)
    }

    /// Adds the occupants and members whose `<occupant-id/>` is one of `ids`.
    fn find_occupant_ids<'a>(&'a self, ids: &BTreeSet<String>, found: &mut BTreeSet<&'a str>) {
        for (_, occupant) in self.occupants.iter() {
            if ids.contains(occupant.id.as_str()) {
                found.insert(occupant.account.as_str());
            }
        }
        for (account, _) in self.affiliations.notified() {
            let id = BareJid::parse(account).map(|jid| self.occupant_id(&jid));
            if id.is_ok_and(|id| ids.contains(id.as_str())) {
                found.insert(account);
            }
        }
    }

    /// Whether any reserved nickname is not in use by its holder. Otherwise the text need not be searched.
    fn has_unused_nick(&self) -> bool {
        let mut nicks = self.affiliations.nicks_from("");
        nicks.any(|(key, account)| {
            let occupant = self.occupants.get(key);
            occupant.is_none_or(|occupant| occupant.account.as_str() != account)
        })
    }

    fn referenced_member(&self, jid: &Jid) -> Option<&str> {
        let account = match jid.resource() {
            Some(nick) if jid.bare() == self.jid => self.affiliations.holder(&nick::key(nick)?)?,
            _ => jid.bare_str(),
        };
        self.affiliations.if_notified(account)
    }

    /// Adds the members whose reserved nickname, of one or more words, occurs in the text.
    fn find_nicks_in_text<'a>(&'a self, text: &str, found: &mut BTreeSet<&'a str>) {
        let parts = Vec::from_iter(parts(text).take(PARTS_MAX));
        let keys = Vec::from_iter(parts.iter().map(|part| nick::fold(&text[part.clone()])));
        // A gap can have spaces around the punctuation with which a nickname begins or ends.
        let is_whole = |start: usize, end: usize| {
            let words = text[start..end].trim_end();
            let end = start + words.len();
            is_whole_word(text, end - words.trim_start().len()..end)
        };
        for (at, first) in keys.iter().enumerate() {
            if first.trim().is_empty() {
                continue;
            }
            let mut words = String::new();
            for last in (at..keys.len()).take(NICK_PARTS_MAX) {
                words.push_str(&keys[last]);
                let key = words.trim();
                // The first reserved nickname that sorts at or after `key`. Add more words only while it starts with `key`.
                match self.affiliations.nicks_from(key).next() {
                    Some((nick, account))
                        if nick == key && is_whole(parts[at].start, parts[last].end) =>
                    {
                        found.extend(self.affiliations.if_notified(account));
                    }
                    Some((nick, _)) if nick.starts_with(key) => {}
                    _ => break,
                }
                if found.len() >= MENTIONS_MAX {
                    return;
                }
            }
        }
    }
}

/// Whether a stanza is a mention notification whose original message has since been retracted or deleted from the room's archive.
/// This one check covers moderation, retraction, clearing the archive, erasure and destroying the room.
///
/// # Errors
/// If the database fails.
pub async fn is_withdrawn_mention(
    storage: &dyn Storage,
    ids: &StanzaIds,
    config: &Config,
    stanza: &Stanza,
) -> Result<bool, Error> {
    let is_local = |room: &Jid| Component::of(config, room.domain()).is_some();
    let id = mentions::original_id(stanza).filter(|_| stanza.from().is_some_and(is_local));
    let Some((room, id)) = id.and_then(|id| Some((ids.issuer(&id)?, id))) else {
        return Ok(false);
    };
    let position = ids.decode(room, &id).map(Position);
    let found = withdrawn(storage, room, position.as_slice()).await?;
    Ok(!found.is_empty())
}

/// Those of these positions, in ascending order, whose messages a room has retracted or deleted.
async fn withdrawn(
    storage: &dyn Storage,
    room: AccountId,
    positions: &[Position],
) -> Result<Vec<Position>, Error> {
    // The rows of a destroyed room are deleted later, in the background.
    let Some(record) = storage.room_get(room).await? else {
        return Ok(positions.to_vec());
    };
    let is_retracted = |row: &ArchivedRow| {
        let message = Stanza::parse_stored(row.bytes.clone());
        message.is_ok_and(|message| message.has("retracted", ns::RETRACTION))
    };
    let mut found = Withdrawn::find(storage, room, positions, &is_retracted).await?;

    // A room without an archive deletes its messages in the normal course of things.
    let config = serde_json::from_slice::<RoomConfig>(&record.settings.config);
    if config.is_ok_and(|config| config.archived) {
        found.deleted.extend(found.missing);
    }
    Ok(found.deleted)
}

impl Rooms {
    /// Those of these positions, in ascending order, whose messages a room has retracted or deleted.
    pub fn withdrawn<'a>(
        &'a self,
        room: AccountId,
        positions: &'a [Position],
    ) -> BoxFuture<'a, Result<Vec<Position>, Error>> {
        Box::pin(withdrawn(&*self.0.storage, room, positions))
    }
}

/// Forwards a message to the absent members that it mentions, if the room is configured to.
pub struct MentionNotifier;

impl AbsenceNotifier for MentionNotifier {
    fn notifications_for(&self, missed: &Missed<'_>) -> Vec<Notification> {
        // The original of an unstored correction may have left no row, so its retraction could not withdraw this mention.
        let is_irrevocable = missed.room.limits.stores_nothing && is_correction(missed.message);
        if !missed.room.config.forwards_mentions || is_irrevocable {
            return Vec::new();
        }
        let accounts = missed.mentioned().into_iter();
        let accounts: Vec<BareJid> = accounts
            .filter_map(|account| BareJid::parse(account).ok())
            .collect();
        if accounts.is_empty() {
            return Vec::new();
        }
        let forwarded = missed.message.rewrite().to(missed.room().clone()).build();
        let notice = mentions::fragment(&forwarded, missed.at.0);
        let recipients = accounts.iter();
        recipients
            .map(|account| Notification {
                parties: missed.room.parties_of_mention(missed.message, account),
                ..missed.room.notification(account.to_jid(), None, &notice)
            })
            .collect()
    }
}
