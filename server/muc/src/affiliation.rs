//! XEP-0045 §5.2: a room's affiliations (owners, admins, members and outcasts), and the rules for changing them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use eider_core::added_by::AddedBy;
use eider_storage::{Position, RoomAffiliation, RoomSubscription};
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::muc::Affiliation;

use crate::nick;

/// The stored affiliation of a registration that awaits an admin's approval (§9.9).
const PENDING: &str = "pending";
/// Marks a mute among the stored hats. It is no valid URI of a hat.
const MUTED: &str = "muted";

/// A room's record of an account or a domain.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Entry {
    pub affiliation: Affiliation,
    /// Whether a membership request awaits approval.
    pub pending: bool,
    pub nick: Option<String>,
    pub reason: Option<String>,
    /// XEP-0317: the URIs of the assigned hats (labels such as "Teacher"), separated by spaces.
    pub hats: String,
    /// Whether the account's voice was revoked. Leaving the room or unregistering does not end that.
    pub is_muted: bool,
    /// Who has begun the membership, if that is known. It ends with the membership.
    pub added_by: Option<AddedBy>,
    /// Where the archive ended when the membership or subscription began. A room that hides its history shows only later
    /// messages.
    pub since: Position,
    /// The MUC/Sub subscription. It needs the reserved nickname, and ends with it.
    pub subscription: Option<RoomSubscription>,
}

impl Entry {
    /// An entry without an affiliation or a nickname, with the hats, the mute and the subscription of `known`. `stored` drops the
    /// subscription unless the caller sets a nickname, and `added_by` unless the caller continues the membership.
    pub fn unaffiliated(known: Option<&Entry>) -> Entry {
        Entry {
            hats: known.map(|entry| entry.hats.clone()).unwrap_or_default(),
            is_muted: known.is_some_and(|entry| entry.is_muted),
            added_by: known.and_then(|entry| entry.added_by),
            subscription: known.and_then(|entry| entry.subscription),
            ..Entry::default()
        }
    }

    /// The reserved nickname. A request that awaits approval reserves nothing, unless the account is also a subscriber.
    pub fn reserved_nick(&self) -> Option<&str> {
        let is_reserved = !self.pending || self.subscription.is_some();
        self.nick.as_deref().filter(|_| is_reserved)
    }

    /// Whether this is the entry of an account, not a domain, that wants notifications: one that is at least a member or has
    /// reserved a nickname.
    fn is_notified(&self, jid: &str) -> bool {
        (self.affiliation >= Affiliation::Member || self.reserved_nick().is_some())
            && jid.contains('@')
    }

    /// Converts the entry to its database row.
    pub fn stored(&self, jid: &str) -> RoomAffiliation {
        let affiliation = if self.pending {
            PENDING
        } else {
            self.affiliation.as_str()
        };
        let mut hats: Vec<&str> = self.hats.split_whitespace().collect();
        if self.is_muted && self.affiliation < Affiliation::Admin {
            hats.push(MUTED);
        }
        if let Some(origin) = self.added_by
            && self.affiliation >= Affiliation::Member
        {
            hats.push(origin.mark());
        }

        RoomAffiliation {
            jid: jid.to_owned(),
            affiliation: affiliation.to_owned(),
            nick: self.nick.clone(),
            reason: self.reason.clone(),
            hats: hats.join(" "),
            since: self.since,
            subscription: self.subscription.filter(|_| self.nick.is_some()),
        }
    }
}

impl From<&RoomAffiliation> for Entry {
    fn from(stored: &RoomAffiliation) -> Entry {
        let mut hats: Vec<&str> = stored.hats.split_whitespace().collect();
        let is_muted = hats.contains(&MUTED);
        hats.retain(|uri| *uri != MUTED && AddedBy::from_mark(uri).is_none());

        Entry {
            affiliation: Affiliation::from_name(&stored.affiliation).unwrap_or_default(),
            pending: stored.affiliation == PENDING,
            nick: stored.nick.clone(),
            reason: stored.reason.clone(),
            hats: hats.join(" "),
            is_muted,
            added_by: AddedBy::of(stored),
            since: stored.since,
            subscription: stored.subscription.filter(|_| stored.nick.is_some()),
        }
    }
}

/// All affiliation entries of a room.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Affiliations {
    by_jid: BTreeMap<String, Entry>,
    /// Maps the key of each reserved nickname to its holder's JID. The key is the normalised form in which nicknames are
    /// compared.
    by_nick: BTreeMap<String, String>,
    /// An index, so that a join need not search all members for the owners.
    pub(crate) owners: BTreeSet<String>,
    /// The accounts that have a subscription.
    pub(crate) subscribers: BTreeSet<String>,
    /// The accounts that have reserved a nickname or subscribed, but have no affiliation of their own.
    pub(crate) unaffiliated: BTreeSet<String>,
}

impl Affiliations {
    pub fn new(stored: &[RoomAffiliation]) -> Affiliations {
        let mut all = Affiliations::default();
        stored.iter().for_each(|new| all.set(new));
        all
    }

    /// Applies a change that has been stored.
    pub fn set(&mut self, new: &RoomAffiliation) {
        let entry = Entry::from(new);
        let nick_of = |entry: &Entry| entry.reserved_nick().and_then(nick::key);
        if let Some(old) = self.by_jid.remove(&new.jid)
            && let Some(key) = nick_of(&old)
            && self.by_nick.get(&key) == Some(&new.jid)
        {
            self.by_nick.remove(&key);
        }
        if let Some(key) = nick_of(&entry) {
            self.by_nick.insert(key, new.jid.clone());
        }
        let is_unaffiliated =
            entry.affiliation == Affiliation::None && entry.reserved_nick().is_some();
        for (index, is_in) in [
            (&mut self.subscribers, entry.subscription.is_some()),
            (&mut self.owners, entry.affiliation == Affiliation::Owner),
            (&mut self.unaffiliated, is_unaffiliated),
        ] {
            if is_in {
                index.insert(new.jid.clone());
            } else {
                index.remove(&new.jid);
            }
        }
        // An entry that records nothing is not kept, so storing one deletes the old entry.
        if entry.pending
            || entry.affiliation != Affiliation::None
            || !entry.hats.is_empty()
            || entry.is_muted
            || is_unaffiliated
        {
            self.by_jid.insert(new.jid.clone(), entry);
        }
    }

    /// Records `origin` in those of the changed `rows` that begin a membership.
    pub fn record_new_members(&self, rows: &mut [RoomAffiliation], origin: AddedBy) {
        for row in rows {
            let mut entry = Entry::from(&*row);
            let was_member = self.own(&row.jid) >= Affiliation::Member;
            if entry.affiliation >= Affiliation::Member && !was_member {
                entry.added_by = Some(origin);
                row.hats = entry.stored(&row.jid).hats;
            }
        }
    }

    /// The entry of exactly this JID, ignoring that of its domain.
    pub fn get(&self, jid: &str) -> Option<&Entry> {
        self.by_jid.get(jid)
    }

    /// Like [`Affiliations::get`], as a database row.
    pub fn row(&self, jid: &str) -> Option<RoomAffiliation> {
        self.get(jid).map(|entry| entry.stored(jid))
    }

    /// The affiliation of exactly this JID, ignoring that of its domain. A pending registration counts as no affiliation.
    pub fn own(&self, jid: &str) -> Affiliation {
        let entry = self.get(jid).filter(|entry| !entry.pending);
        entry.map_or(Affiliation::None, |entry| entry.affiliation)
    }

    /// §9.2: an account's own affiliation, else that of its domain.
    pub fn of(&self, account: &BareJid) -> Affiliation {
        match self.own(account.as_str()) {
            Affiliation::None => self.own(account.domain()),
            own => own,
        }
    }

    pub fn is_muted(&self, account: &BareJid) -> bool {
        self.get(account.as_str())
            .is_some_and(|entry| entry.is_muted && entry.affiliation < Affiliation::Admin)
    }

    /// Where the archive ended when an account, or else its domain, became a member or subscriber.
    pub fn start_of(&self, account: &BareJid) -> Option<Position> {
        let rows = [account.as_str(), account.domain()].map(|jid| self.row(jid));
        let row = rows.into_iter().flatten().find(|row| row.takes_part());
        row.map(|row| row.since)
    }

    /// The start of the newest member or subscriber. `None` if all began before the first message.
    pub fn latest_start(&self) -> Option<Position> {
        let starts = self.by_jid.values().map(|entry| entry.since);
        starts.max().filter(|start| *start > Position(0))
    }

    /// The JIDs whose entries must be deleted when an account or a host is removed. For a host, these are its domain and all
    /// its addresses, except banned ones.
    pub fn entries_removed_with(&self, gone: &BareJid) -> Vec<&String> {
        if gone.localpart().is_some() {
            return Vec::from_iter(self.by_jid.get_key_value(gone.as_str()).map(|(jid, _)| jid));
        }
        let ending = self.by_jid.iter().filter(|(jid, entry)| {
            jid.rsplit('@').next() == Some(gone.domain())
                && entry.affiliation != Affiliation::Outcast
        });
        ending.map(|(jid, _)| jid).collect()
    }

    /// The JID that has reserved the nickname with this key.
    pub fn holder(&self, key: &str) -> Option<&str> {
        self.by_nick.get(key).map(String::as_str)
    }

    /// The nickname that an account keeps when it gets an affiliation. One that it has only asked for needs an admin's approval.
    pub fn nick_as_member(&self, jid: &str) -> Option<String> {
        self.get(jid)?.reserved_nick().map(str::to_owned)
    }

    /// The accounts that want notifications while they are absent, ordered by JID. They get them only if they may read the room.
    pub fn notified(&self) -> impl Iterator<Item = (&str, &Entry)> {
        let all = self.by_jid.iter().map(|(jid, entry)| (jid.as_str(), entry));
        all.filter(|(jid, entry)| entry.is_notified(jid))
    }

    /// Returns the account's JID if it is one of [`Affiliations::notified`].
    pub fn if_notified(&self, account: &str) -> Option<&str> {
        let (jid, entry) = self.by_jid.get_key_value(account)?;
        entry.is_notified(jid).then_some(jid.as_str())
    }

    /// The keys of reserved nicknames from `key` onwards, each with its holder.
    pub fn nicks_from<'a>(&'a self, key: &str) -> impl Iterator<Item = (&'a str, &'a str)> {
        let from: (Bound<&str>, Bound<&str>) = (Bound::Included(key), Bound::Unbounded);
        let nicks = self.by_nick.range::<str, _>(from);
        nicks.map(|(key, jid)| (key.as_str(), jid.as_str()))
    }

    pub fn list(&self, affiliation: Affiliation) -> impl Iterator<Item = (&str, &Entry)> {
        let all = self.by_jid.iter().map(|(jid, entry)| (jid.as_str(), entry));
        all.filter(move |(_, entry)| !entry.pending && entry.affiliation == affiliation)
    }

    /// The membership requests that await approval.
    pub fn pending(&self) -> impl Iterator<Item = (&str, &Entry)> {
        let all = self.by_jid.iter().map(|(jid, entry)| (jid.as_str(), entry));
        all.filter(|(_, entry)| entry.pending)
    }

    pub fn with_hats(&self) -> impl Iterator<Item = (&str, &Entry)> {
        let all = self.by_jid.iter().map(|(jid, entry)| (jid.as_str(), entry));
        all.filter(|(_, entry)| !entry.hats.is_empty())
    }

    /// Whether these changes remove the last owner. A room may already have none, if its owner's account was removed.
    pub fn would_lose_last_owner(&self, changes: &[RoomAffiliation]) -> bool {
        let mut owners: BTreeSet<&str> = self.owners.iter().map(String::as_str).collect();
        for change in changes {
            if change.affiliation == Affiliation::Owner.as_str() {
                owners.insert(&change.jid);
            } else {
                owners.remove(change.jid.as_str());
            }
        }
        owners.is_empty() && !self.owners.is_empty()
    }
}

/// §5.2.2: checks that `requester` may change an affiliation from `old` to `new`. `own` is true if it is the requester's own.
///
/// # Errors
/// `forbidden` if the requester's rank is too low, `not-allowed` if the target ranks as high or higher, and `conflict` for
/// banning oneself.
pub fn may_change(
    requester: Affiliation,
    own: bool,
    old: Affiliation,
    new: Affiliation,
) -> Result<(), StanzaCondition> {
    if requester < Affiliation::Admin {
        return Err(StanzaCondition::Forbidden);
    }
    if own && new == Affiliation::Outcast {
        return Err(StanzaCondition::Conflict);
    }
    if requester == Affiliation::Owner || old.max(new) < Affiliation::Admin {
        Ok(())
    } else if new >= Affiliation::Admin {
        Err(StanzaCondition::Forbidden)
    } else {
        Err(StanzaCondition::NotAllowed)
    }
}

/// Checks that a JID can have an affiliation. That of a domain applies to all its users.
///
/// # Errors
/// `not-acceptable` for a domain as admin or owner.
pub fn check_holder(jid: &BareJid, affiliation: Affiliation) -> Result<(), StanzaError> {
    if jid.localpart().is_some() || affiliation <= Affiliation::Member {
        return Ok(());
    }
    let text = "a domain can be a member or be banned, but cannot be an admin or owner";
    Err(StanzaError::new(StanzaCondition::NotAcceptable).text(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    const JID: &str = "romeo@example.org";

    /// Gives `JID` an affiliation as a room does, and returns the stored row.
    fn change(all: &mut Affiliations, affiliation: Affiliation, by: AddedBy) -> RoomAffiliation {
        let entry = Entry {
            affiliation,
            ..Entry::unaffiliated(all.get(JID))
        };
        let mut rows = [entry.stored(JID)];
        all.record_new_members(&mut rows, by);
        let [row] = rows;
        all.set(&row);
        row
    }

    #[test]
    fn the_origin_of_a_membership_lasts_as_long_as_the_membership() {
        let mut all = Affiliations::default();
        change(&mut all, Affiliation::Admin, AddedBy::User);
        let promoted = change(&mut all, Affiliation::Owner, AddedBy::Operator);
        assert_eq!(AddedBy::of(&promoted), Some(AddedBy::User));
        assert_eq!(all.with_hats().count(), 0);

        assert!(change(&mut all, Affiliation::None, AddedBy::User).is_none());
        let added = change(&mut all, Affiliation::Member, AddedBy::Operator);
        assert_eq!(AddedBy::of(&added), Some(AddedBy::Operator));
    }
}
