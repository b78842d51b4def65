//! Shared contacts as stored roster items, which is how versions before 0.2 expect them. They are written only while a cluster
//! has such a member, and removed afterwards. Each item records its earlier state, so that only the group's part is undone.

use std::collections::BTreeMap;

use eider_storage::{RosterItem, SharedContact, Subscription};

use super::contacts::state_of;
use super::subscription::State;
use crate::roster::stored_state;

/// The names of the groups that an account has in common with each other member, by that member's bare JID.
pub type Wanted = BTreeMap<String, Vec<String>>;

/// The changes to one roster.
#[derive(Debug, Default, PartialEq)]
pub struct Plan {
    pub put: Vec<RosterItem>,
    pub remove: Vec<String>,
}

impl Plan {
    /// The next changes to a roster, at most `changes_max`. Removals come first, because they make room.
    pub fn new(
        items: Vec<RosterItem>,
        wanted: &Wanted,
        items_max: usize,
        changes_max: usize,
    ) -> Plan {
        let mut plan = Plan::default();
        let items: BTreeMap<_, _> = items
            .into_iter()
            .map(|item| (item.jid.clone(), item))
            .collect();
        for (jid, item) in &items {
            if plan.len() < changes_max {
                match wanted.get(jid) {
                    Some(groups) => plan.share(item, groups),
                    None => plan.unshare(item),
                }
            }
        }
        let missing = Vec::from_iter(wanted.iter().filter(|(jid, _)| !items.contains_key(*jid)));
        let free = items_max.saturating_sub(items.len() - plan.remove.len());
        for (jid, groups) in missing.into_iter().take(free.min(changes_max - plan.len())) {
            let absent = RosterItem {
                jid: jid.clone(),
                hidden: true,
                ..RosterItem::default()
            };
            plan.share(&absent, groups);
        }
        plan
    }

    /// The number of changes.
    pub fn len(&self) -> usize {
        self.put.len() + self.remove.len()
    }

    /// Whether the roster is as it should be.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Plans the change that makes an item a mutual contact in these shared groups, and records the user's own part in it.
    fn share(&mut self, old: &RosterItem, groups: &[String]) {
        let is_mutual = old.subscription == Subscription::Both;
        if is_mutual && old.shared.as_ref().is_some_and(|one| one.groups == groups) {
            return;
        }
        let (mut item, known) = (old.clone(), old.shared.clone().unwrap_or_default());
        item.groups
            .retain(|name| groups.contains(name) || !is_added(&known, name));
        let mut own_groups = known.own_groups.clone();
        own_groups.retain(|name| groups.contains(name));
        for name in groups.iter().filter(|name| !known.groups.contains(name)) {
            if item.groups.contains(name) {
                own_groups.push(name.clone())
            } else {
                item.groups.push(name.clone())
            }
        }
        item.shared = Some(SharedContact {
            groups: groups.to_vec(),
            own_groups,
            before: own_subscriptions(old),
        });
        (item.subscription, item.ask, item.hidden) = (Subscription::Both, false, false);
        self.put.push(item);
    }

    fn unshare(&mut self, old: &RosterItem) {
        if old.shared.is_some() {
            match own_item(old.clone()) {
                Some(item) => self.put.push(item),
                None => self.remove.push(old.jid.clone()),
            }
        }
    }
}

/// A stored item without the part that groups have added. `None` if nothing remains.
pub(super) fn own_item(mut item: RosterItem) -> Option<RosterItem> {
    let before = own_subscriptions(&item);
    let Some(shared) = item.shared.take() else {
        return Some(item);
    };
    let (to, from) = before.unwrap_or_default();
    item.groups.retain(|name| !is_added(&shared, name));
    item.subscription = stored_state(State::new(to, from, false, false));
    (before.is_some() || item.name.is_some() || !item.groups.is_empty()).then_some(item)
}

/// Whether a shared group, and not the user, put the contact into this roster group.
fn is_added(shared: &SharedContact, name: &String) -> bool {
    shared.groups.contains(name) && !shared.own_groups.contains(name)
}

/// The subscriptions to and from a contact that the users made themselves. `None` if only groups list the contact.
///
/// A subscription that has since been cancelled is left out. Otherwise the next owner of a removed account's name would get it.
fn own_subscriptions(item: &RosterItem) -> Option<(bool, bool)> {
    let state = state_of(item, false);
    let (to, from) = match &item.shared {
        Some(shared) => shared.before?,
        None if item.hidden => return None,
        None => (true, true),
    };
    Some((to && state.to(), from && state.from()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted(jids: &[&str], groups: &[&str]) -> Wanted {
        let groups: Vec<String> = groups.iter().map(ToString::to_string).collect();
        jids.iter()
            .map(|jid| (jid.to_string(), groups.clone()))
            .collect()
    }

    fn step(item: &RosterItem, groups: &[&str]) -> RosterItem {
        let jids: &[&str] = if groups.is_empty() { &[] } else { &["b@h"] };
        let wanted = wanted(jids, groups);
        let next = Plan::new(vec![item.clone()], &wanted, 9, 9).put.remove(0);
        assert!(
            Plan::new(vec![next.clone()], &wanted, 9, 9).is_empty(),
            "a repetition changes nothing"
        );
        next
    }

    #[test]
    fn leaving_restores_what_the_user_had() {
        let own = RosterItem {
            jid: "b@h".into(),
            groups: vec!["A".into()],
            subscription: Subscription::To,
            ..RosterItem::default()
        };
        let both = step(&own, &["A", "B"]);
        assert_eq!(
            (both.subscription, both.groups.join("")),
            (Subscription::Both, "AB".into())
        );
        let moved = step(&both, &["C"]);
        assert_eq!(moved.groups, ["A", "C"]);
        assert_eq!(step(&moved, &[]), own);
        let cancelled = RosterItem {
            subscription: Subscription::None,
            ..moved
        };
        assert_eq!(
            step(&step(&cancelled, &["C"]), &[]).subscription,
            Subscription::None
        );
    }

    #[test]
    fn a_full_roster_takes_as_many_as_fit() {
        let first = Plan::new(Vec::new(), &wanted(&["a@h", "b@h", "c@h"], &["A"]), 2, 9);
        assert_eq!(first.put.len(), 2);
        let rest = wanted(&["b@h", "c@h"], &["A"]);
        assert_eq!(Plan::new(first.put.clone(), &rest, 2, 1).len(), 1);
        let second = Plan::new(first.put, &rest, 2, 9);
        assert_eq!(
            (second.remove, second.put[0].jid.as_str()),
            (vec!["a@h".to_owned()], "c@h")
        );
    }
}
