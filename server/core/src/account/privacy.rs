//! An account's privacy lists (XEP-0016), and how they relate to its block list (XEP-0191 §5).
//!
//! The stored block list decides who is blocked, also for members that know no privacy lists. Clients see its entries as items
//! of the default list, and a change to that list stores both together.

use std::collections::{BTreeMap, BTreeSet};

use eider_config::{ConfigWatch, Feature};
use eider_storage::{Error, LoginRecord, Storage};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::privacy::{Item, Subject, Subscription, Traffic, covers};
use serde::{Deserialize, Serialize};

use crate::sessions::SessionHandle;
use crate::sessions::privacy::{Privacy, Relation, Relations, denies, needs_roster};

/// The name of the default list of an account that has only a block list.
const BLOCK_LIST_NAME: &str = "blocklist";

/// All lists of an account. The serialised form is stored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lists {
    pub default: Option<String>,
    /// The items of each list, sorted by their order.
    pub lists: BTreeMap<String, Vec<Item>>,
}

impl Lists {
    /// The lists as clients see them: the default list has exactly the blocks that the block list has.
    ///
    /// # Errors
    /// The stored lists cannot be parsed.
    pub fn of(owner: &BareJid, record: &LoginRecord) -> Result<Lists, Error> {
        let mut lists = Lists::stored(record)?;
        let blocked = record.block_list.jids.iter();
        lists.set_blocks(
            owner,
            blocked.filter_map(|jid| Jid::parse(jid).ok()).collect(),
        );
        Ok(lists)
    }

    fn stored(record: &LoginRecord) -> Result<Lists, Error> {
        let lists = record
            .privacy_lists
            .as_deref()
            .map(serde_json::from_str::<Lists>);
        let lists = lists.transpose();
        let lists = lists.map_err(|_| Error::Corrupt("invalid privacy lists".into()))?;
        Ok(lists.unwrap_or_default())
    }

    /// The block list that the default list implies.
    pub fn blocks(&self, owner: &BareJid) -> BTreeSet<Jid> {
        let items = self.default.as_ref().and_then(|name| self.lists.get(name));
        let blocks = items.map(|items| blocks_in(owner, items));
        blocks.into_iter().flatten().flatten().collect()
    }

    /// Removes the blocks of the default list that are not in `blocked`, and puts the missing ones first.
    fn set_blocks(&mut self, owner: &BareJid, blocked: BTreeSet<Jid>) {
        if self.default.is_none() && !blocked.is_empty() {
            let mut name = BLOCK_LIST_NAME.to_owned();
            while self.lists.contains_key(&name) {
                name.push('+');
            }
            self.default = Some(name);
        }
        let listed = self.blocks(owner);
        let Some(name) = self.default.clone() else {
            return;
        };
        let items = self.lists.entry(name).or_default();
        let mut blocks = blocks_in(owner, items).into_iter();
        items.retain(|_| {
            blocks
                .next()
                .flatten()
                .is_none_or(|jid| blocked.contains(&jid))
        });
        if blocked.is_subset(&listed) {
            return;
        }
        let missing = blocked.difference(&listed).map(|jid| Item {
            order: 0,
            allows: false,
            subject: Subject::Jid(jid.clone()),
            kinds: Vec::new(),
        });
        *items = missing.chain(std::mem::take(items)).collect();
        for (item, order) in items.iter_mut().zip(1..) {
            item.order = order;
        }
    }
}

/// For each item of a default list, the address that it blocks for all stanzas (`kinds` is empty), if any. An item yields `None`
/// if an earlier item may allow some of the same stanzas, because the block list cannot express exceptions.
fn blocks_in(owner: &BareJid, items: &[Item]) -> Vec<Option<Jid>> {
    let (mut allowed, mut blocks) = (Vec::<&Subject>::new(), Vec::new());
    for item in items {
        if item.allows {
            allowed.push(&item.subject);
        }
        blocks.push(match &item.subject {
            Subject::Jid(jid) if !item.allows && item.kinds.is_empty() => {
                let has_exception = allowed.iter().any(|subject| may_overlap(subject, jid));
                (!has_exception && jid.bare_str() != owner.as_str()).then(|| jid.clone())
            }
            _ => None,
        });
    }
    blocks
}

fn may_overlap(subject: &Subject, jid: &Jid) -> bool {
    let Subject::Jid(other) = subject else {
        return true;
    };
    covers(&other.bare().to_jid(), jid) || covers(&jid.bare().to_jid(), other)
}

/// An account's privacy lists in the account cache. Block list entries are omitted from the default list, because
/// the block list applies to all sessions.
#[derive(Debug)]
pub struct CachedLists {
    owner: Jid,
    lists: Lists,
    /// The roster, if any list refers to it.
    roster: Option<Relations>,
    config: ConfigWatch,
}

impl CachedLists {
    /// Reads the lists of an account that has any.
    ///
    /// # Errors
    /// The roster cannot be read, or the stored lists cannot be parsed.
    pub async fn load(
        storage: &dyn Storage,
        config: &ConfigWatch,
        owner: &BareJid,
        record: &LoginRecord,
    ) -> Result<Box<CachedLists>, Error> {
        let mut lists = Lists::stored(record)?;
        // Remove the block list's entries from the default list.
        lists.set_blocks(owner, BTreeSet::new());
        let mut roster = None;
        if lists.lists.values().any(|items| needs_roster(items)) {
            let items = crate::roster::shared_groups::read_roster(
                storage,
                owner.as_str(),
                record.id,
                u32::MAX,
            )
            .await?
            .into_iter();
            let relations = items.map(|item| {
                let subscription = match item.subscription {
                    eider_storage::Subscription::None => Subscription::None,
                    eider_storage::Subscription::To => Subscription::To,
                    eider_storage::Subscription::From => Subscription::From,
                    eider_storage::Subscription::Both => Subscription::Both,
                };
                let groups = item.groups;
                (
                    item.jid,
                    Relation {
                        subscription,
                        groups,
                    },
                )
            });
            roster = Some(relations.collect());
        }
        Ok(Box::new(CachedLists {
            owner: owner.to_jid(),
            lists,
            roster,
            config: config.clone(),
        }))
    }

    /// Whether a change to the roster makes this copy stale.
    pub(crate) fn has_roster(&self) -> bool {
        self.roster.is_some()
    }

    /// Whether the list of `session` denies this kind of stanza from or to `other`. Without a session, the default list applies.
    pub(super) fn denies(
        &self,
        session: Option<&SessionHandle>,
        other: &Jid,
        kind: Traffic,
    ) -> bool {
        let active = session.and_then(SessionHandle::active_list);
        let empty = Relations::new();
        let roster = self.roster.as_ref().unwrap_or(&empty);
        denies(
            self.items(active.as_deref()),
            roster,
            &self.owner,
            other,
            kind,
        )
    }

    /// The items of the active list, or else of the default list. There are none if the host has disabled privacy lists.
    fn items(&self, active: Option<&str>) -> &[Item] {
        let config = self.config.borrow();
        let host = config.host(self.owner.domain());
        let is_on = host.is_some_and(|host| host.has(Feature::PrivacyLists));
        let name = active.or(self.lists.default.as_deref()).filter(|_| is_on);
        let items = name.and_then(|name| self.lists.lists.get(name));
        items.map_or(&[], Vec::as_slice)
    }
}

/// Copies the list that applies to a session into its state. An active list that no longer exists is deactivated.
pub fn apply(lists: Option<&CachedLists>, state: &mut Privacy) {
    let exists = |name: &String| lists.is_some_and(|all| all.lists.lists.contains_key(name));
    state.active = state.active.take().filter(exists);
    let items = lists.map(|all| all.items(state.active.as_deref()).to_vec());
    state.items = items.unwrap_or_default();
    let roster = lists.filter(|_| needs_roster(&state.items));
    state.roster = roster
        .and_then(|all| all.roster.clone())
        .unwrap_or_default();
}
