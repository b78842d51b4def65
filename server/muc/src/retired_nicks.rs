//! Withholds the nicknames of messages that were imported from a fully anonymous room, which hid addresses even from moderators.
//!
//! Apps remember a nickname, and moderators would now see an address beside it. The authors are not stored, so nobody gets it,
//! unless an admin reserves it for her. The room may still hide addresses from the others, so the replacement has none.

use std::collections::BTreeSet;

use aws_lc_rs::{digest, hmac};
use serde::{Deserialize, Serialize};

use crate::affiliation::Entry;
use crate::nick;
use crate::room::{Incoming, Room};

/// A replacement has a number below this one, unless that is taken.
const NUMBERS: u32 = 1_000_000;

/// Short hashes of the nicknames' keys, because a room's configuration should stay small, and outlasts its messages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RetiredNicks(BTreeSet<u32>);

fn first_word(hash: &[u8]) -> u32 {
    u32::from_be_bytes(std::array::from_fn(|index| hash[index]))
}

fn short_hash(key: &str) -> u32 {
    first_word(digest::digest(&digest::SHA256, key.as_bytes()).as_ref())
}

impl RetiredNicks {
    pub fn insert(&mut self, nick: &str) {
        self.0.extend(nick::key(nick).map(|key| short_hash(&key)));
    }

    pub fn merge(&mut self, other: RetiredNicks) {
        self.0.extend(other.0);
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn has(&self, key: &str) -> bool {
        self.0.contains(&short_hash(key))
    }
}

impl Room {
    /// The nickname that the sender gets instead of `wanted`, if that is retired.
    pub(crate) fn instead_of_retired_nick(&self, input: &Incoming, wanted: &str) -> Option<String> {
        let retired = &self.config.retired_nicks;
        if retired.is_empty() {
            return None;
        }
        let key = nick::key(wanted).filter(|key| retired.has(key))?;

        let joined = self.occupants.of(input.from.key).map(|one| one.nick());
        let entry = self.affiliations.get(input.from.bare.as_str());
        let own = [joined, entry.and_then(Entry::reserved_nick)];
        let is_wanted = |nick: &str| nick::key(nick).as_ref() == Some(&key);
        if own.into_iter().flatten().any(is_wanted) {
            return None;
        }

        let own = own.into_iter().flatten().next().map(str::to_owned);
        own.or_else(|| self.muted_nick(input).map(|(nick, _)| nick))
            .or_else(|| self.neutral_nick(input))
    }

    /// A free nickname that says nothing about the sender. Like her occupant id, it is the same on each visit and device.
    fn neutral_nick(&self, input: &Incoming) -> Option<String> {
        let (account, changes) = (input.from.bare.as_str(), self.config.anonymity_changes);
        let seed = format!("nickname {} {changes} {account}", self.id.0);
        let first = first_word(hmac::sign(&self.ids.occupants, seed.as_bytes()).as_ref()) % NUMBERS;

        let is_free =
            |key: &str| self.is_nick_free(account, key) && !self.config.retired_nicks.has(key);
        let mut nicks = (first..=u32::MAX).map(|number| format!("User {number}"));
        nicks.find(|nick| nick::key(nick).is_some_and(|key| is_free(&key)))
    }
}
