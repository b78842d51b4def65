//! An in-memory copy of the parts of a roster (RFC 6121 §2.1) that presence and pubsub need.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use eider_storage::{RosterItem, Subscription};
use eider_xmpp::jid::BareJid;

use super::legacy_shared_items::own_item;
use super::shared_groups::View;
use super::subscription::State;

/// One contact with a bare JID.
#[derive(Debug, Clone)]
pub struct Contact {
    pub jid: BareJid,
    /// The subscription state, without the contact's pending request, which is stored separately.
    pub state: State,
    pub(super) groups: Arc<[Arc<str>]>,
}

/// The contacts of one account: first its stored ones in the order of their JIDs, and then the view with those from shared
/// groups. A clone shares them.
#[derive(Debug, Clone, Default)]
pub struct Contacts(Arc<[Contact]>, Option<View>);

impl Contacts {
    /// Converts a stored roster. Items with full JIDs have no presence and are left out.
    pub fn new(items: impl IntoIterator<Item = RosterItem>) -> Contacts {
        let mut names = HashSet::new();
        let mut contacts: Vec<Contact> = items
            .into_iter()
            // Remove what version 0.1 stored in the items for shared groups.
            .filter_map(own_item)
            .filter_map(|item| contact(&item, &mut names))
            .collect();
        contacts.sort_unstable_by(|a, b| a.jid.as_str().cmp(b.jid.as_str()));
        Contacts(contacts.into(), None)
    }

    /// Adds the contacts from shared groups.
    pub(super) fn with_view(self, view: Option<View>) -> Contacts {
        Contacts(self.0, view)
    }

    pub fn find(&self, jid: &str) -> Option<&Contact> {
        let own = self.find_own(jid);
        self.find_shared(jid, own.map_or(State::None, |own| own.state))
            .or(own)
    }

    /// A contact from shared groups, whose state also includes the stored subscriptions `own`.
    fn find_shared(&self, jid: &str, own: State) -> Option<&Contact> {
        self.1.as_ref()?.contact(jid, own)
    }

    fn find_own(&self, jid: &str) -> Option<&Contact> {
        let found = self.0.binary_search_by(|c| c.jid.as_str().cmp(jid)).ok()?;
        self.0.get(found)
    }

    /// The subscription state between the account and `jid`.
    pub fn state(&self, jid: &str) -> State {
        self.find(jid).map_or(State::None, |contact| contact.state)
    }

    pub fn iter(&self) -> std::vec::IntoIter<&Contact> {
        let own = self
            .0
            .iter()
            .map(move |own| self.find_shared(own.jid.as_str(), own.state).unwrap_or(own));
        let shared = self.1.iter().flat_map(View::contacts);
        let all = own.chain(shared.filter(move |one| self.find_own(one.jid.as_str()).is_none()));
        Vec::from_iter(all).into_iter()
    }

    /// The roster groups of one contact.
    pub fn groups_of(&self, jid: &str) -> Vec<String> {
        let own = self
            .find_own(jid)
            .into_iter()
            .flat_map(|own| own.groups.iter());
        let shared = self.1.iter().flat_map(|view| view.labels(jid));
        own.map(|name| name.to_string())
            .chain(shared.cloned())
            .collect()
    }

    /// The names of all roster groups.
    pub fn groups(&self) -> BTreeSet<String> {
        self.iter()
            .flat_map(|one| self.groups_of(one.jid.as_str()))
            .collect()
    }

    /// The number of stored contacts.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A copy of the stored contacts with this item added or changed. It has no view, which is added whenever the cache is read.
    pub fn with(&self, item: &RosterItem) -> Contacts {
        let Some(contact) = contact(item, &mut HashSet::new()) else {
            return self.clone();
        };
        let mut contacts = self.0.to_vec();
        match contacts.binary_search_by(|c| c.jid.as_str().cmp(contact.jid.as_str())) {
            Ok(at) => contacts[at] = contact,
            Err(at) => contacts.insert(at, contact),
        }
        Contacts(contacts.into(), None)
    }

    /// A copy without the contact that has this JID.
    pub fn without(&self, jid: &str) -> Contacts {
        let others = self.0.iter().filter(|contact| contact.jid.as_str() != jid);
        Contacts(others.cloned().collect(), None)
    }
}

/// `None` unless the item has a normalised bare JID. `names` collects the group names, so that contacts share each one.
fn contact(item: &RosterItem, names: &mut HashSet<Arc<str>>) -> Option<Contact> {
    let jid = BareJid::parse(&item.jid).ok()?;
    if jid.as_str() != item.jid {
        return None;
    }
    let mut shared = |name: &String| {
        if let Some(known) = names.get(name.as_str()) {
            return known.clone();
        }
        let name: Arc<str> = name.as_str().into();
        names.insert(name.clone());
        name
    };
    Some(Contact {
        jid,
        state: state_of(item, false),
        groups: item.groups.iter().map(&mut shared).collect(),
    })
}

/// The subscription state of a stored item, given whether the contact's request is pending.
pub(crate) fn state_of(item: &RosterItem, pending_in: bool) -> State {
    let (to, from) = match item.subscription {
        Subscription::None => (false, false),
        Subscription::To => (true, false),
        Subscription::From => (false, true),
        Subscription::Both => (true, true),
    };
    State::new(to, from, item.ask, pending_in)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn item(jid: &str, subscription: Subscription) -> RosterItem {
        RosterItem {
            jid: jid.into(),
            subscription,
            groups: vec!["G".into()],
            ..RosterItem::default()
        }
    }

    #[test]
    fn changes_keep_the_rest() {
        let contacts = Contacts::new([
            item("c@x", Subscription::From),
            item("a@x", Subscription::To),
            item("a@x/full", Subscription::None),
        ]);
        assert_eq!(contacts.len(), 2);
        assert!(contacts.state("a@x").to() && contacts.state("c@x").from());
        assert!(!contacts.state("b@x").to());
        let more = contacts.with(&item("b@x", Subscription::Both));
        let more = more.with(&item("a@x", Subscription::None));
        let jids: Vec<&str> = more.iter().map(|c| c.jid.as_str()).collect();
        assert_eq!(jids, ["a@x", "b@x", "c@x"]);
        assert!(more.state("b@x").from() && !more.state("a@x").to());
        let fewer = more.without("b@x");
        assert!(fewer.find("b@x").is_none() && fewer.find("c@x").is_some());
        let a = &contacts.find("a@x").expect("there").groups[0];
        let c = &contacts.find("c@x").expect("there").groups[0];
        assert!(Arc::ptr_eq(a, c), "group names are shared");
    }
}
