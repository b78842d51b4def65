//! Stores that a member's voice was revoked (XEP-0045 §8.4). Members join with voice, so rejoining would otherwise end a mute.

use std::collections::BTreeMap;

use eider_xmpp::payload::muc::{Affiliation, Role};

use crate::affiliation::Entry;
use crate::change::{NewRole, RankChanges};
use crate::room::Room;

impl Room {
    /// The accounts that these roles mute (`true`) or unmute.
    pub(crate) fn changed_mutes(&self, roles: &[NewRole]) -> BTreeMap<&str, bool> {
        let mut changed = BTreeMap::new();
        for new in roles {
            let Some(target) = self.occupants.get(&new.key) else {
                continue;
            };

            let account = target.account.as_str();
            if new.role == Role::Visitor && target.affiliation == Affiliation::Member {
                changed.insert(account, true);
            } else if new.role > Role::Visitor
                && (self.affiliations.is_muted(&target.account) || changed.contains_key(account))
            {
                changed.insert(account, false);
            }
        }
        changed
    }

    /// Adds the rows that record a change's mutes.
    pub(crate) fn add_mutes(&self, ranks: &mut RankChanges) {
        for (account, is_muted) in self.changed_mutes(&ranks.roles) {
            let mut entry = match ranks.affiliations.iter().rfind(|row| row.jid == account) {
                Some(row) => Entry::from(row),
                None => self.affiliations.get(account).cloned().unwrap_or_default(),
            };
            entry.is_muted = is_muted;
            ranks.affiliations.retain(|row| row.jid != account);
            ranks.affiliations.push(entry.stored(account));

            if is_muted {
                self.mute_other_nicks(account, &mut ranks.roles);
            }
        }
    }

    fn mute_other_nicks(&self, account: &str, roles: &mut Vec<NewRole>) {
        for (key, occupant) in self.occupants.iter() {
            if occupant.account.as_str() == account && roles.iter().all(|new| new.key != *key) {
                roles.push(NewRole {
                    key: key.clone(),
                    role: Role::Visitor,
                    reason: None,
                });
            }
        }
    }
}
