//! Removes the contacts of shared groups that version 0.1 has stored in users' rosters.
//!
//! For each contact with whom a user shared a group, that version created a roster item or changed the user's own. The item's
//! field `shared` records what is needed to undo only that. `groups` names the shared groups, and `own_groups` those of them in
//! which the user had put the contact already. `before` holds the earlier subscriptions as the pair (`to`, `from`), and is
//! `None` if the contact was not in the roster.

use eider_storage::{RosterItem, SharedContact};

use super::contacts::state_of;
use super::subscription::State;
use crate::roster::stored_state;

/// The changes that take the shared contacts out of one stored roster.
#[derive(Debug, Default, PartialEq)]
pub struct Cleanup {
    /// The items that stay, with only the user's own part.
    pub put: Vec<RosterItem>,
    /// The JIDs of the items that existed only because of shared groups.
    pub remove: Vec<String>,
}

impl Cleanup {
    /// The next changes to a roster, at most `changes_max`.
    pub fn new(items: Vec<RosterItem>, changes_max: usize) -> Cleanup {
        let mut cleanup = Cleanup::default();
        let shared = items.into_iter().filter(|item| item.shared.is_some());
        for item in shared.take(changes_max) {
            let jid = item.jid.clone();
            match own_item(item) {
                Some(own) => cleanup.put.push(own),
                None => cleanup.remove.push(jid),
            }
        }
        cleanup
    }

    /// Whether the roster has no shared contacts left.
    pub fn is_empty(&self) -> bool {
        self.put.is_empty() && self.remove.is_empty()
    }
}

/// A stored item without the part that shared groups have added. Returns `None` if nothing of it is the user's own: the contact
/// was not in the roster before, and the user has given it neither a name nor another group since.
pub(super) fn own_item(mut item: RosterItem) -> Option<RosterItem> {
    let Some(shared) = item.shared.take() else {
        return Some(item);
    };
    // Restore an earlier subscription only if the item still has it. It may have been cancelled because the contact's account
    // was removed, and the next owner of that name must not get it. Only `to` and `from` matter here, so the arguments for
    // pending requests are `false`.
    let now = state_of(&item, false);
    let (to, from) = shared.before.unwrap_or_default();
    let own = State::new(to && now.to(), from && now.from(), false, false);
    item.groups.retain(|name| !is_added(&shared, name));
    item.subscription = stored_state(own);
    (shared.before.is_some() || item.name.is_some() || !item.groups.is_empty()).then_some(item)
}

/// Whether a shared group, and not the user, put the contact into this roster group.
fn is_added(shared: &SharedContact, name: &String) -> bool {
    shared.groups.contains(name) && !shared.own_groups.contains(name)
}

#[cfg(test)]
mod tests {
    use eider_storage::Subscription;

    use super::*;

    /// A contact in the shared groups A and B. `before` has the subscriptions of a contact that the user already had in A.
    fn stored(before: Option<(bool, bool)>) -> RosterItem {
        let groups = vec!["A".to_owned(), "B".to_owned()];
        RosterItem {
            jid: "b@h".into(),
            groups: groups.clone(),
            subscription: Subscription::Both,
            shared: Some(SharedContact {
                groups,
                own_groups: Vec::from_iter(before.map(|_| "A".to_owned())),
                before,
            }),
            ..RosterItem::default()
        }
    }

    #[test]
    fn a_cleanup_restores_what_the_user_had() {
        let own = RosterItem {
            jid: "b@h".into(),
            groups: vec!["A".into()],
            subscription: Subscription::To,
            ..RosterItem::default()
        };
        let cleanup = Cleanup::new(vec![stored(Some((true, false)))], 9);
        assert_eq!(cleanup.put, [own]);
        assert!(Cleanup::new(cleanup.put, 9).is_empty());

        let cancelled = RosterItem {
            subscription: Subscription::None,
            ..stored(Some((true, false)))
        };
        let cleanup = Cleanup::new(vec![cancelled], 9);
        assert_eq!(cleanup.put[0].subscription, Subscription::None);
    }

    #[test]
    fn contacts_that_only_groups_made_are_removed_in_steps() {
        let cleanup = Cleanup::new(vec![stored(None); 3], 2);
        assert!(cleanup.put.is_empty());
        assert_eq!(cleanup.remove, ["b@h", "b@h"]);
    }
}
