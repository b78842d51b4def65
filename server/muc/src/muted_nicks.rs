//! Holds a muted user to the nicknames that the room knows them by, because a nickname is a text that everybody sees.
//!
//! Only a reserved nickname is stored. After a room is loaded, a muted user without one can therefore choose once more.

use std::collections::HashMap;

use eider_storage::RoomAffiliation;
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::{BareJid, Jid};

use crate::affiliation::Entry;
use crate::change::RankChanges;
use crate::room::{Incoming, Room};
use crate::{mutes, nick};

/// The most nicknames that are remembered for one account.
const NICKS_MAX: usize = 8;

/// The nicknames of muted accounts, by bare JID.
#[derive(Default)]
pub struct MutedNicks(HashMap<String, Vec<String>>);

impl MutedNicks {
    pub(crate) fn remember(&mut self, account: &str, nick: &str) {
        let nicks = self.0.entry(account.to_owned()).or_default();
        if nicks.iter().any(|known| known == nick) {
            return;
        }
        if nicks.len() == NICKS_MAX {
            nicks.remove(0);
        }
        nicks.push(nick.to_owned());
    }
}

impl Room {
    /// Updates the remembered nicknames after these rows have been applied.
    pub(crate) fn remember_muted_nicks(&mut self, rows: &[RoomAffiliation]) {
        for row in rows {
            let entry = self.affiliations.get(&row.jid);
            let Some(entry) = entry.filter(|entry| entry.is_muted) else {
                self.muted_nicks.0.remove(&row.jid);
                continue;
            };

            if let Some(nick) = entry.reserved_nick() {
                self.muted_nicks.remember(&row.jid, nick);
            }
            for (_, occupant) in self.occupants.iter() {
                if occupant.account.as_str() == row.jid {
                    self.muted_nicks.remember(&row.jid, occupant.nick());
                }
            }
        }
    }

    /// The nicknames to choose from. The list is empty, and the choice free, if the account is not muted, or if others have taken
    /// all its nicknames.
    fn permitted_nicks(&self, account: &BareJid) -> Vec<&str> {
        if !self.affiliations.is_muted(account) {
            return Vec::new();
        }

        let jid = account.as_str();
        let mut nicks: Vec<&str> = Vec::new();
        nicks.extend(self.affiliations.get(jid).and_then(Entry::reserved_nick));
        if let Some(remembered) = self.muted_nicks.0.get(jid) {
            nicks.extend(remembered.iter().map(String::as_str));
        }
        nicks.retain(|known| nick::key(known).is_some_and(|key| self.is_nick_free(jid, &key)));
        nicks
    }

    /// The nickname that a muted user gets for a presence, and its key.
    pub(crate) fn muted_nick(&self, input: &Incoming) -> Option<(String, String)> {
        let permitted = self.permitted_nicks(&input.from.bare);
        let first = permitted.first().copied()?;
        // The room itself has replaced the nickname that the join asks for.
        if self.numbered_nick(input).is_some() {
            return None;
        }

        let current = self.occupants.of(input.from.key).map(|one| one.nick());
        let wanted = input.stanza.to().and_then(Jid::resource);
        let wanted = wanted.filter(|wanted| permitted.contains(wanted));
        let given = current.or(wanted).unwrap_or(first);
        Some((given.to_owned(), nick::key(given)?))
    }

    /// Refuses a muted user's registration or subscription under a new nickname.
    pub(crate) fn check_muted_reservation(&self, ranks: &RankChanges) -> Result<(), StanzaError> {
        let Some(by) = &ranks.by else {
            return Ok(());
        };
        let permitted = self.permitted_nicks(&by.from.bare);
        if permitted.is_empty() {
            return Ok(());
        }

        let is_new_nick = |row: &RoomAffiliation| {
            let entry = Entry::from(row);
            let reserved = entry.reserved_nick();
            row.jid == by.from.bare.as_str()
                && reserved.is_some_and(|reserved| !permitted.contains(&reserved))
        };
        if ranks.affiliations.iter().any(is_new_nick) {
            return Err(mutes::refusal());
        }
        Ok(())
    }
}
