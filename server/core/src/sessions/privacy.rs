//! A session's privacy state: the list that applies to it (XEP-0016), and whether it is invisible (XEP-0186).
//!
//! The session has its own copy of the list and of the roster, so that a stanza can be checked without a query. A session that
//! uses neither feature pays one atomic read per check.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::privacy::{Item, Subject, Subscription, Traffic, covers};
use eider_xmpp::stanza::{IqType, Kind, PresenceType, Stanza};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::SessionHandle;
use super::mailbox::{Delivery, Origin};

/// The parts of a roster item that a list can refer to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relation {
    pub subscription: Subscription,
    pub groups: Vec<String>,
}

/// A roster, by bare JID.
pub type Relations = BTreeMap<String, Relation>;

pub(crate) fn needs_roster(items: &[Item]) -> bool {
    let refers = |item: &Item| matches!(item.subject, Subject::Group(_) | Subject::Subscription(_));
    items.iter().any(refers)
}

/// XEP-0016 §2.2: whether the first item that matches denies. A list never applies to its owner or the owner's host.
pub fn denies(items: &[Item], roster: &Relations, owner: &Jid, other: &Jid, kind: Traffic) -> bool {
    if other.bare_str() == owner.bare_str() || other.bare_str() == owner.domain() {
        return false;
    }
    let relation = roster.get(other.bare_str());
    let subscription = relation.map(|one| one.subscription).unwrap_or_default();
    let matches_other = |item: &Item| match &item.subject {
        Subject::Everyone => true,
        Subject::Jid(entry) => covers(entry, other),
        Subject::Group(group) => relation.is_some_and(|one| one.groups.contains(group)),
        Subject::Subscription(state) => *state == subscription,
    };
    let first = items
        .iter()
        .find(|item| item.applies_to(kind) && matches_other(item));
    first.is_some_and(|item| !item.allows)
}

/// A snapshot of a session's privacy state. It is saved with the session.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Privacy {
    /// The name of the active list.
    pub active: Option<String>,
    /// The items of the active list, or else those of the default list that are not in the block list.
    pub items: Vec<Item>,
    /// The roster, if the items refer to it.
    pub roster: Relations,
    /// Whether the client has sent `<invisible/>`.
    pub is_invisible: bool,
    /// Whether it also asked for no presence probes.
    pub skips_probes: bool,
    /// Whether the client has read its lists. Only then does it get a push when the block list changes the default list.
    pub is_interested: bool,
    /// Whether it has been disconnected for longer than its host's `show_offline_after_seconds`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub appears_offline: bool,
}

impl Privacy {
    /// Whether the list of the session `owner` denies this kind of stanza.
    pub fn denies(&self, owner: &Jid, other: &Jid, kind: Traffic) -> bool {
        denies(&self.items, &self.roster, owner, other, kind)
    }

    /// Whether `other` may get the presence that the session `owner` broadcasts.
    pub fn shows(&self, owner: &Jid, other: &Jid) -> bool {
        other.bare_str() == owner.bare_str()
            || !(self.is_invisible
                || self.appears_offline
                || self.denies(owner, other, Traffic::PresenceOut))
    }

    /// Whether the session hides by its own choice or appears offline, and so must not affect the account's last activity.
    pub(crate) fn is_hiding(&self) -> bool {
        let hides = |item: &Item| !item.allows && item.applies_to(Traffic::PresenceOut);
        self.is_invisible
            || self.appears_offline
            || (self.active.is_some() && self.items.iter().any(hides))
    }
}

/// Holds a session's current [`Privacy`].
#[derive(Debug, Default)]
pub struct PrivacyCell {
    /// Whether `state` is `Some`, readable without the lock.
    is_used: AtomicBool,
    is_loaded: AtomicBool,
    /// `None` stands for the default state.
    state: Mutex<Option<Arc<Privacy>>>,
}

impl PrivacyCell {
    /// A cell with this state, for a session that has ended.
    pub fn of(state: Option<Arc<Privacy>>) -> PrivacyCell {
        PrivacyCell {
            is_used: AtomicBool::new(state.is_some()),
            is_loaded: AtomicBool::new(true),
            state: Mutex::new(state),
        }
    }

    /// The current state, or `None` if it is the default.
    pub fn get(&self) -> Option<Arc<Privacy>> {
        let is_used = self.is_used.load(Ordering::Acquire);
        is_used.then(|| self.state.lock().clone()).flatten()
    }

    /// Whether the account's default list has been looked up. That happens before the session's first presence.
    pub fn is_loaded(&self) -> bool {
        self.is_loaded.load(Ordering::Acquire)
    }

    pub fn set_loaded(&self) {
        self.is_loaded.store(true, Ordering::Release);
    }

    pub fn shows(&self, owner: &Jid, other: &Jid) -> bool {
        self.get().is_none_or(|state| state.shows(owner, other))
    }
}

/// The states before and after a change.
pub type Transition = (Arc<Privacy>, Arc<Privacy>);

impl SessionHandle {
    /// Changes the privacy state. Returns `None` if it is the same as before.
    pub fn change_privacy(&self, change: impl FnOnce(&mut Privacy)) -> Option<Transition> {
        let mut state = self.privacy.state.lock();
        let before = state.clone().unwrap_or_default();
        let mut after = Privacy::clone(&before);
        change(&mut after);
        if after == *before {
            return None;
        }
        let (is_used, after) = (after != Privacy::default(), Arc::new(after));
        *state = is_used.then(|| after.clone());
        self.privacy.is_used.store(is_used, Ordering::Release);
        self.changed();
        Some((before, after))
    }

    pub fn active_list(&self) -> Option<String> {
        self.privacy.get()?.active.clone()
    }

    /// Whether the session's list denies this kind of stanza from or to `other`.
    pub fn denies(&self, other: &Jid, kind: Traffic) -> bool {
        let state = self.privacy.get();
        state.is_some_and(|state| state.denies(&self.full, other, kind))
    }

    pub fn denies_message(&self, message: &Stanza) -> bool {
        let from = message.from();
        from.is_some_and(|from| self.denies(from, Traffic::Message))
    }

    /// Whether `other` may get the presence that the session broadcasts.
    pub fn shows_to(&self, other: &Jid) -> bool {
        self.privacy.shows(&self.full, other)
    }

    pub(crate) fn is_hiding(&self) -> bool {
        self.privacy.get().is_some_and(|state| state.is_hiding())
    }

    /// Whether the session asks for its contacts' presence.
    pub fn probes(&self) -> bool {
        self.privacy.get().is_none_or(|state| !state.skips_probes)
    }

    /// Whether this is a request that must be answered as if the session did not exist. Clients answer requests by themselves,
    /// so an invisible session gets them only from addresses to which it has sent directed presence.
    pub(crate) fn hides_from(&self, iq: &Stanza) -> bool {
        let is_stranger = |from: &Jid| {
            let from = from.bare_str();
            from != self.bare.as_str() && from != self.bare.domain() && !self.has_directed(from)
        };
        self.privacy.get().is_some_and(|state| state.is_invisible)
            && is_request(iq)
            && iq.from().is_some_and(is_stranger)
    }

    /// Whether the session's list denies a stanza from its mailbox. This is the only check for presence and for the stanzas of
    /// rooms and pubsub. Stored messages (with a `debt`) were checked before they were queued.
    pub fn drops(&self, delivery: &Delivery) -> bool {
        let (Some(state), stanza) = (self.privacy.get(), &delivery.stanza) else {
            return false;
        };
        let Some(from) = stanza.from().filter(|_| delivery.debt.is_none()) else {
            return false;
        };
        let is_answer = delivery.origin == Origin::Answer;
        let kind = match (stanza.kind(), stanza.presence_type()) {
            _ if is_answer && stanza.is_error() => return false,
            (Kind::Message, _) => Traffic::Message,
            (Kind::Iq, _) if is_request(stanza) => Traffic::Iq,
            (Kind::Iq, _) => return false,
            // Let it pass, because the server uses it to withdraw the presence of a contact that the list has begun to deny.
            (_, Ok(PresenceType::Unavailable)) if is_answer => return false,
            // The occupants of a joined room (one that has the session's directed presence) are not contacts, so items that deny
            // only incoming presence do not apply to them.
            _ if stanza.has("x", ns::MUC_USER) && self.has_directed(from.bare_str()) => {
                Traffic::Other
            }
            (_, Ok(PresenceType::Available | PresenceType::Unavailable)) => Traffic::PresenceIn,
            _ => Traffic::Other,
        };
        state.denies(&self.full, from, kind)
    }
}

fn is_request(iq: &Stanza) -> bool {
    matches!(iq.iq_type(), Ok(IqType::Get | IqType::Set))
}
