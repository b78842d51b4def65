//! Decides whether an account and another address may reach each other.
//!
//! Four rules apply: the account's contact policy, the barriers of the hosts, its block list (XEP-0191) and its privacy lists
//! (XEP-0016). Every route asks [`CachedAccount::check`]. A route that deliberately ignores a rule matches on the [`Refusal`].

use std::collections::BTreeSet;

use eider_base::errors::separated;
use eider_config::Feature;
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::blocking::blocked_error;
use eider_xmpp::payload::privacy::{Traffic, denied};

use super::cache::{AccountCache, CachedAccount};
use super::privacy::CachedLists;
use crate::sessions::{SessionHandle, Sessions};

/// The rule that stops a stanza. If several do, it is the first of them in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    ContactPolicy,
    Barrier,
    BlockList,
    PrivacyList,
}

impl Refusal {
    /// The error for the account's own stanza. The other party must not learn which rule applies.
    pub fn own_error(self) -> StanzaError {
        match self {
            Refusal::ContactPolicy | Refusal::Barrier => separated(),
            Refusal::BlockList => blocked_error(),
            Refusal::PrivacyList => denied(),
        }
    }
}

/// Which of the account's privacy lists applies, and to which kind of stanza. The other three rules always apply.
#[derive(Clone, Copy)]
pub enum PrivacyList<'a> {
    /// None, because each session applies its own list to what it sends and receives, or because no stanza is exchanged.
    Skip,
    /// The default list.
    Default(Traffic),
    /// The active list of a session, or else the default list.
    Of(&'a SessionHandle, Traffic),
    /// XEP-0016 §2.2: the list of the session that has this address of the account. Without such a session, the stanza is refused
    /// if all sessions that could get it refuse it, or, if there are none, if the default list does.
    At(&'a Sessions, &'a Jid, Traffic),
}

impl AccountCache {
    /// Whether a room or a pubsub node has owners, and all their contact policies exclude the user.
    ///
    /// # Errors
    /// If an owner's account cannot be read.
    pub async fn owners_exclude(
        &self,
        owners: &BTreeSet<String>,
        user: &BareJid,
    ) -> Result<bool, eider_storage::Error> {
        for owner in owners {
            // An owner of the user's own domain, or one who is not a local account, never excludes her.
            let account = match BareJid::parse(owner) {
                Ok(owner) if owner.domain() != user.domain() => self.load_local(&owner).await?,
                _ => None,
            };
            let verdict = account.map(|account| account.check(&user.to_jid(), PrivacyList::Skip));
            if verdict != Some(Err(Refusal::ContactPolicy)) {
                return Ok(false);
            }
        }
        Ok(!owners.is_empty())
    }
}

impl CachedAccount {
    /// Checks a stanza from or to `other`.
    ///
    /// # Errors
    /// The rule that stops it.
    pub fn check(&self, other: &Jid, list: PrivacyList<'_>) -> Result<(), Refusal> {
        let (policy, barriers) = (&self.status.contact_policy, &self.barriers);
        if self.has_policy() && barriers.excludes(policy, self.bare().domain(), other.domain()) {
            Err(Refusal::ContactPolicy)
        } else if barriers.is_used() && barriers.separates(&self.bare().to_jid(), other) {
            Err(Refusal::Barrier)
        } else if self.is_on_block_list(other) && self.is_block_list_on() {
            Err(Refusal::BlockList)
        } else if (self.privacy.as_deref()).is_some_and(|all| self.denies(all, other, list)) {
            Err(Refusal::PrivacyList)
        } else {
            Ok(())
        }
    }

    /// Whether [`CachedAccount::check`] allows a stanza.
    pub fn allows(&self, other: &Jid, list: PrivacyList<'_>) -> bool {
        self.check(other, list).is_ok()
    }

    /// Whether the contact policy or the block list may refuse anybody. If not, a broadcast need not check this account.
    pub fn blocks_anybody(&self) -> bool {
        self.has_policy() || !self.blocked.is_empty()
    }

    /// The addresses in a room that are on the block list, in order.
    pub(crate) fn blocked_occupants(&self, room: &str) -> Vec<String> {
        let is_in_room = |jid: &&String| jid.split_once('/').is_some_and(|(bare, _)| bare == room);
        let mut found: Vec<String> = self.blocked.iter().filter(is_in_room).cloned().collect();
        found.retain(|_| self.is_block_list_on());
        found.sort_unstable();
        found
    }

    /// Whether any rule may refuse anybody. If not, a route need not find out who the other party is.
    pub fn has_rules(&self) -> bool {
        self.blocks_anybody() || self.privacy.is_some() || self.barriers.is_used()
    }

    /// XEP-0191 §2.1: an entry can have any of the four forms of a JID. An account never blocks itself, even if it blocks its
    /// own domain.
    fn is_on_block_list(&self, jid: &Jid) -> bool {
        if self.blocked.is_empty() || jid.bare_str() == self.bare().as_str() {
            return false;
        }
        let has_resource = |resource: &str| {
            let entry = format!("{}/{resource}", jid.domain());
            self.blocked.contains(&entry)
        };
        self.blocked.contains(jid.as_str())
            || self.blocked.contains(jid.bare_str())
            || self.blocked.contains(jid.domain())
            || jid.resource().is_some_and(has_resource)
    }

    /// The block list applies only while the user can edit it: by XEP-0191, or as a part of her default privacy list.
    fn is_block_list_on(&self) -> bool {
        let config = self.config.borrow();
        config.host(self.bare().domain()).is_none_or(|host| {
            host.has(Feature::Blocking)
                || (self.privacy.is_some() && host.has(Feature::PrivacyLists))
        })
    }

    fn denies(&self, all: &CachedLists, other: &Jid, list: PrivacyList<'_>) -> bool {
        let (sessions, own, traffic) = match list {
            PrivacyList::Skip => return false,
            PrivacyList::Default(traffic) => return all.denies(None, other, traffic),
            PrivacyList::Of(session, traffic) => return all.denies(Some(session), other, traffic),
            PrivacyList::At(sessions, own, traffic) => (sessions, own, traffic),
        };
        let mut deciding = sessions.of(own.bare_str());
        if deciding.iter().any(|session| session.full == *own) {
            deciding.retain(|session| session.full == *own);
        } else if traffic == Traffic::Message {
            deciding.retain(|session| session.takes_messages());
        } else {
            // Presence goes to the available sessions, which have a priority. An IQ goes to none: the server answers it.
            deciding.retain(|session| traffic != Traffic::Iq && session.priority().is_some());
        }
        if deciding.is_empty() {
            return all.denies(None, other, traffic);
        }
        // A session's own copy of its list still applies after the host has disabled privacy lists.
        deciding.iter().all(|session| {
            all.denies(Some(&**session), other, traffic) || session.denies(other, traffic)
        })
    }
}
