//! Keeps a room that starts to show real JIDs from showing them beside the nicknames under which people wrote anonymously.
//!
//! A *pseudonym* is a nickname that is neither the account's address nor its user name. At the change, occupants and subscribers
//! get their address as their nickname, and reservations end. Apps remember a nickname, so later requests for one are compared
//! with the sender's messages from the anonymous time.
//!
//! When the room hides real JIDs again, an imposed nickname (`imposed_nicks.rs`) is replaced in the same way, by a random one.

use std::collections::HashSet;

use eider_base::errors::storage_error;
use eider_core::messages::recent::RecentMessages;
use eider_storage::{Error, Position, RoomAffiliation, RoomOccupant};
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::muc::sub::Node;
use eider_xmpp::stanza::{Kind, Stanza};

use crate::affiliation::{Affiliations, Entry};
use crate::change::RankChanges;
use crate::config::RoomConfig;
use crate::importing::UNTIL_IMPORTED;
use crate::imposed_nicks::AssignedNames;
use crate::muted_nicks::MutedNicks;
use crate::nick;
use crate::opening::neutral_nick;
use crate::own_names::involves_nick;
use crate::room::{Effect, Effects, Incoming, Room};
use crate::task::{RoomState, Task};

/// The nicknames that the sender of the stanza that the room is handling must not get.
pub(crate) struct EarlierPseudonyms {
    session: u64,
    used: UsedNicks,
    /// The key of her reserved nickname. The change has ended the reservations, so an admin has made this one since.
    reserved: Option<String>,
}

/// The result of a search of one sender's messages, as keys of nicknames.
#[derive(Default)]
struct UsedNicks {
    /// The nickname of her newest message, if that shows her address.
    public: Option<String>,
    /// The nicknames of her anonymous messages. `None` if not all were read, so that any nickname may be among them.
    anonymous: Option<HashSet<String>>,
}

impl EarlierPseudonyms {
    fn may_include(&self, key: &str) -> bool {
        let anonymous = self.used.anonymous.as_ref();
        self.reserved.as_deref() != Some(key)
            && self.used.public.as_deref() != Some(key)
            && anonymous.is_none_or(|keys| keys.contains(key))
    }
}

fn is_pseudonym(nick: &str, account: &BareJid) -> bool {
    let mut own = account.localpart().into_iter().chain([account.as_str()]);
    own.all(|own| nick::key(own) != nick::key(nick))
}

fn nick_key_of(message: &Stanza) -> Option<String> {
    nick::key(message.from()?.resource()?)
}

/// An account's address as a nickname, with a number if somebody else has taken that. Unlike a user name, it cannot be mistaken
/// for another person.
fn address_nick(account: &BareJid, is_free: impl Fn(&str) -> bool) -> String {
    let fits = account.with_resource(&format!("{account} ({})", u32::MAX));
    let name = fits.map_or("User", |_| account.as_str());
    let numbered = (2..=u32::MAX).map(|number| format!("{name} ({number})"));
    let mut nicks = [name.to_owned()].into_iter().chain(numbered);
    let free = nicks.find(|nick| nick::key(nick).is_some_and(|key| is_free(&key)));
    free.expect("a room has fewer nicknames than there are numbers")
}

/// Edits the announcements about those whom the change of configuration removes or promotes, who still have their pseudonyms.
pub(crate) fn hide_jids_beside_nicks(out: &mut Effects) {
    out.0.retain_mut(|effect| match effect {
        Effect::Broadcast(frame) => {
            frame.forms.with_jid = frame.forms.without_jid.clone();
            true
        }
        Effect::Publish(publication) => publication.node != Node::Subscribers,
        _ => true,
    });
}

impl RoomConfig {
    /// Whether this configuration starts to show the real JIDs that an unlocked room hid under `before`.
    pub(crate) fn reveals_jids(&self, before: &RoomConfig) -> bool {
        before.is_open && self.shows_jids && !before.shows_jids
    }

    /// The opposite change.
    pub(crate) fn conceals_jids(&self, before: &RoomConfig) -> bool {
        before.is_open && !self.shows_jids && before.shows_jids
    }
}

impl Affiliations {
    /// Adds the end of all reserved pseudonyms to the rows of a change, unless that change itself reserves them. `is_unused`
    /// tells whether no occupant of another account has the nickname with a key.
    pub(crate) fn end_pseudonyms(
        &self,
        rows: &mut Vec<RoomAffiliation>,
        is_unused: impl Fn(&BareJid, &str) -> bool,
    ) {
        let mut changed = self.clone();
        rows.iter().for_each(|row| changed.set(row));

        let mut ended = Vec::new();
        for (jid, old) in self.notified() {
            let (Ok(account), Some(nick)) = (BareJid::parse(jid), old.reserved_nick()) else {
                continue;
            };
            let kept = changed.get(jid);
            let Some(kept) = kept.filter(|entry| entry.reserved_nick() == Some(nick)) else {
                continue;
            };
            if !is_pseudonym(nick, &account) {
                continue;
            }

            let is_free = |key: &str| changed.holder(key).is_none() && is_unused(&account, key);
            let entry = Entry {
                nick: kept.subscription.map(|_| address_nick(&account, is_free)),
                ..kept.clone()
            };
            let row = entry.stored(jid);
            changed.set(&row);
            ended.push(row);
        }

        let jids: HashSet<&str> = ended.iter().map(|row| row.jid.as_str()).collect();
        rows.retain(|row| !jids.contains(row.jid.as_str()));
        rows.extend(ended);
    }
}

impl Room {
    /// Whether a change between these configurations could identify the authors of earlier messages.
    pub(crate) fn exposes_authors(&self, before: &RoomConfig, after: &RoomConfig) -> bool {
        after.reveals_jids(before) && self.live_position().position > 0
    }

    /// Whether a stored occupant may have had this nickname before a change that was made while the server was stopped, and
    /// would be identified by it now.
    pub(crate) fn may_be_exposed(
        &self,
        stored: &RoomOccupant,
        account: &BareJid,
        names: &AssignedNames,
    ) -> bool {
        let nick = stored.nick.as_str();
        if !self.config.shows_jids {
            return names.is_imposed(nick, account.as_str())
                && self.may_predate_anonymity(stored, account);
        }
        self.config.anonymity_changes > 0
            && self.config.anonymous_up_to >= UNTIL_IMPORTED
            && self.live_position().position > 0
            && is_pseudonym(nick, account)
    }

    /// Adds the end of the reserved nicknames that would identify somebody under `after` to the rows of that change.
    pub(crate) fn end_revealing_reservations(&self, after: &RoomConfig, ranks: &mut RankChanges) {
        let rows = &mut ranks.affiliations;
        if self.exposes_authors(&self.config, after) {
            self.affiliations.end_pseudonyms(rows, |account, key| {
                self.is_nick_free(account.as_str(), key)
            });
        } else if after.conceals_jids(&self.config) {
            self.affiliations
                .end_imposed_nicks(&ranks.assigned_names, rows);
        }
    }

    fn address_nick(&self, account: &BareJid) -> String {
        address_nick(account, |key| self.is_nick_free(account.as_str(), key))
    }

    /// The account's reserved nickname if that is free, or else a random one.
    fn anonymous_nick(&self, account: &BareJid) -> String {
        let is_free = |key: &str| self.is_nick_free(account.as_str(), key);
        let entry = self.affiliations.get(account.as_str());
        match entry.and_then(Entry::reserved_nick) {
            Some(reserved) if nick::key(reserved).is_some_and(|key| is_free(&key)) => {
                reserved.to_owned()
            }
            _ => neutral_nick(is_free),
        }
    }

    /// After the change from `old`, replaces the occupants' pseudonyms by their addresses, or their imposed nicknames by
    /// anonymous ones. The others only see them leave. Returns the keys of the new nicknames, in an order that says nothing about
    /// the old ones, to be announced once the occupant ids have changed.
    pub(crate) fn rename_revealing_occupants(
        &mut self,
        old: &RoomConfig,
        names: &AssignedNames,
        out: &mut Effects,
    ) -> Vec<String> {
        let is_concealing = self.config.conceals_jids(old);
        if !is_concealing && !self.exposes_authors(old, &self.config) {
            return Vec::new();
        }

        self.muted_nicks = MutedNicks::default();
        let mut renamed = Vec::new();
        for (key, occupant) in self.occupants.iter() {
            let is_revealing = if is_concealing {
                names.is_imposed(occupant.nick(), occupant.account.as_str())
            } else {
                is_pseudonym(occupant.nick(), &occupant.account)
            };
            if is_revealing {
                renamed.push((occupant.account.clone(), key.clone()));
            }
        }

        let mut new_keys = Vec::new();
        for (account, key) in renamed {
            let nick = if is_concealing {
                self.anonymous_nick(&account)
            } else {
                self.address_nick(&account)
            };
            let mut effects = Effects::default();
            let Some(before) = self.occupants.get(&key).cloned() else {
                continue;
            };
            self.move_clients(&before, &nick, &mut effects);
            // The broadcast of a nickname change would name both nicknames.
            effects.0.retain(|effect| effect.frame().is_none());
            out.0.append(&mut effects.0);
            if self.config.broadcast.has(before.role) {
                out.broadcast_presence(before.anonymous_departure(), &before);
            }
            new_keys.extend(nick::key(&nick));
        }
        new_keys.sort();
        new_keys.dedup();
        new_keys
    }

    /// The nickname that the sender gets instead of `wanted`, if that is one of her earlier pseudonyms, or may be.
    pub(crate) fn instead_of_pseudonym(&self, input: &Incoming, wanted: &str) -> Option<String> {
        if let Some(other) = self.instead_of_retired_nick(input, wanted) {
            return Some(other);
        }
        let earlier = self.earlier_pseudonyms.as_ref()?;
        if earlier.session != input.from.key
            || !is_pseudonym(wanted, &input.from.bare)
            || !earlier.may_include(&nick::key(wanted)?)
        {
            return None;
        }
        let joined = self.occupants.of(input.from.key).map(|one| one.nick());
        Some(joined.map_or_else(|| self.address_nick(&input.from.bare), str::to_owned))
    }

    /// Whether a stanza can ask for a nickname under which its sender wrote anonymously.
    fn may_ask_for_pseudonym(&self, input: &Incoming) -> bool {
        let is_new_pseudonym = || {
            let wanted = input.stanza.to().and_then(Jid::resource);
            wanted.is_some_and(|nick| is_pseudonym(nick, &input.from.bare))
                && self.wanted_nick(input).is_some()
        };
        self.config.shows_jids
            && self.config.anonymity_changes > 0
            && self.config.anonymous_up_to > 0
            && involves_nick(&input.stanza)
            && (input.stanza.kind() == Kind::Iq || is_new_pseudonym())
    }
}

impl Task {
    /// Prepares the room for a stanza whose sender may have written in it under a pseudonym.
    pub(crate) async fn recall_pseudonyms(&mut self, input: &Incoming) -> Result<(), StanzaError> {
        let RoomState::Room(room) = &mut self.state else {
            return Ok(());
        };
        room.earlier_pseudonyms = None;
        if !room.may_ask_for_pseudonym(input) {
            return Ok(());
        }

        let account = &input.from.bare;
        let sent =
            RecentMessages::archived(&*self.shared.storage, room.id, account.as_str(), false);
        let wanted = input.stanza.to().and_then(|to| nick::key(to.resource()?));
        let reading = used_nicks(sent, room.config.anonymous_up_to, wanted.as_ref());
        let used = match Box::pin(reading).await {
            Ok(used) => used,
            // She can still join while an archive database is down, under her address.
            Err(_) if wanted.is_some() => UsedNicks::default(),
            Err(error) => return Err(storage_error(&error)),
        };

        let entry = room.affiliations.get(account.as_str());
        let reserved = entry.and_then(Entry::reserved_nick).and_then(nick::key);
        room.earlier_pseudonyms = Some(EarlierPseudonyms {
            session: input.from.key,
            used,
            reserved,
        });
        Ok(())
    }
}

/// Searches a sender's messages, of which those up to `boundary` are anonymous. The whole room waits for the search, so it has a
/// limit, and it ends at the first use of the `wanted` nickname.
async fn used_nicks(
    sent: RecentMessages<'_>,
    boundary: i64,
    wanted: Option<&String>,
) -> Result<UsedNicks, Error> {
    let mut used = UsedNicks::default();
    let Some((position, newest)) = sent.clone().older().await? else {
        used.anonymous = Some(HashSet::new());
        return Ok(used);
    };
    if position.0 > boundary {
        used.public = nick_key_of(&newest);
    }
    if wanted.is_some() && wanted == used.public.as_ref() {
        return Ok(used);
    }

    let mut keys = HashSet::new();
    let mut earlier = sent.before(Position(boundary.saturating_add(1)));
    while let Some((_, message)) = earlier.older().await? {
        keys.extend(nick_key_of(&message));
        if wanted.is_some_and(|key| keys.contains(key)) {
            return Ok(used);
        }
    }
    used.anonymous = earlier.is_complete().then_some(keys);
    Ok(used)
}

#[cfg(test)]
mod tests {
    use super::{EarlierPseudonyms, UsedNicks};

    #[test]
    fn an_incomplete_search_allows_only_public_and_reserved_nicks() {
        let earlier = EarlierPseudonyms {
            session: 1,
            used: UsedNicks {
                public: Some("julia".to_owned()),
                anonymous: None,
            },
            reserved: Some("fox".to_owned()),
        };
        assert!(earlier.may_include("wolf"));
        assert!(!earlier.may_include("julia"));
        assert!(!earlier.may_include("fox"));
    }
}
