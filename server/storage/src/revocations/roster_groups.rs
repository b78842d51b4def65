//! The roster groups that are access rules: those that an account's privacy lists name, or nodes that use its roster.
//!
//! They belong to the subject `blocks`, so they are encrypted with the privacy lists, and read again whenever those change. A
//! change of a node does not renew the record, so a restored node can name a group that the record lacks. It loses that group.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::contacts::RESET_ROSTER_VERSION;
use super::policies::StoredNode;
use super::{Age, Plan, digest_of, record};
use crate::codec::{decode_strings, encode_strings};
use crate::sql::{Dialect, Sql, Statement, statement};
use crate::{AccountId, Error, Timestamp};

/// Limits [`RosterGroups::denied`]. The rest of a record takes about 25 bytes for each contact, whatever her address is.
const ADDRESS_BYTES_MAX: usize = 256 << 10;

/// The kinds of change that a write makes to the groups of a roster's contacts.
#[derive(Default)]
pub(crate) struct GroupChanges {
    has_joined: bool,
    has_left: bool,
    has_returned: bool,
}

impl GroupChanges {
    /// A contact who `was_removed` may have had any groups.
    pub(crate) fn add(&mut self, before: &[String], after: &[String], was_removed: bool) {
        self.has_joined |= after.iter().any(|group| !before.contains(group));
        self.has_left |= before.iter().any(|group| !after.contains(group));
        self.has_returned |= was_removed;
    }

    /// The statement that accompanies the write. Leaving a group always counts, because a backup may have a rule that is gone.
    /// Joining one counts only if a privacy list can deny it, or an older record would undo it. A contact's return also renews
    /// the record of her removal, so that a restore does not repeat that.
    pub(crate) fn record(&self, dialect: Dialect, account: AccountId) -> Option<Statement> {
        let may_lose_access = self.has_left || self.has_returned;
        if !may_lose_access && !self.has_joined {
            return None;
        }
        let subjects = "SELECT 'blocks ' || a.id || ' ' || a.created_at AS subject FROM account a WHERE a.id = $1
                        AND ($2 OR a.privacy_lists IS NOT NULL
                            OR EXISTS (SELECT 1 FROM revocation r WHERE r.subject = 'blocks ' || a.id || ' ' || a.created_at))
                        UNION ALL SELECT 'contacts ' || id || ' ' || created_at FROM account WHERE id = $1 AND $3";
        let text = record(dialect, subjects);
        Some(statement!(
            text,
            account,
            may_lose_access,
            self.has_returned
        ))
    }
}

/// The members of the groups that rules name.
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub(super) struct RosterGroups {
    /// The sorted digests of the groups' names, including those without members.
    named: Vec<i64>,
    /// By the digest of a contact's address, her groups as indexes into `named`.
    members: BTreeMap<i64, Vec<usize>>,
    /// The contacts in a group that is denied, whom a restored roster may lack. The most recently changed ones come first.
    denied: Vec<String>,
}

/// The effect on a group's members of the rules that name it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    Allows,
    /// At least one rule denies.
    Denies,
}

/// By the name of a group.
type Rules = BTreeMap<String, Effect>;

/// The rules of privacy lists and nodes. Lists that cannot be parsed have none.
fn rules_of(privacy_lists: Option<&str>, nodes: &[StoredNode]) -> Rules {
    let of_nodes = nodes.iter().flat_map(StoredNode::group_names);
    let mut rules = Rules::from_iter(of_nodes.map(|name| (name.to_owned(), Effect::Allows)));

    let all: Value = serde_json::from_str(privacy_lists.unwrap_or_default()).unwrap_or_default();
    let lists = all["lists"].as_object().into_iter();
    let lists = lists.flat_map(|lists| lists.values());
    for rule in lists.filter_map(Value::as_array).flatten() {
        if let Some(name) = rule["subject"]["group"].as_str() {
            let effect = rules.entry(name.to_owned()).or_insert(Effect::Allows);
            if rule["allows"] == false {
                *effect = Effect::Denies;
            }
        }
    }
    rules
}

/// All contacts with their groups, the most recently changed first.
async fn read_roster<S: Sql + ?Sized>(
    sql: &S,
    account: AccountId,
) -> Result<Vec<(String, Vec<String>)>, Error> {
    let text = "SELECT jid, contact_groups FROM roster WHERE account = $1 ORDER BY version DESC";
    let rows = sql.select(statement!(text, account)).await?;
    rows.all(|row| {
        // A damaged item must not keep the block list from being recorded.
        let groups = decode_strings(&row.get::<String>(1)?).unwrap_or_default();
        Ok((row.get(0)?, groups))
    })
}

impl RosterGroups {
    /// Includes the groups of nodes that have another access model now, because a restored node keeps the `roster` model.
    pub(super) async fn read<S: Sql + ?Sized>(
        sql: &S,
        account: AccountId,
        privacy_lists: Option<&str>,
    ) -> Result<RosterGroups, Error> {
        let nodes = StoredNode::of_roster(sql, account).await?;
        let rules = rules_of(privacy_lists, &nodes);
        let mut all = RosterGroups::default();
        if rules.is_empty() {
            return Ok(all);
        }
        all.named.extend(rules.keys().map(digest_of));
        all.named.sort_unstable();

        let mut address_bytes = 0;
        for (jid, mut groups) in read_roster(sql, account).await? {
            groups.retain(|group| rules.contains_key(group));
            if groups.is_empty() {
                continue;
            }
            let indexes = Vec::from_iter(groups.iter().filter_map(|group| all.index_of(group)));
            all.members.insert(digest_of(&jid), indexes);
            if groups.iter().any(|group| rules[group] == Effect::Denies) {
                address_bytes += jid.len();
                if address_bytes <= ADDRESS_BYTES_MAX {
                    all.denied.push(jid);
                }
            }
        }
        Ok(all)
    }

    fn index_of(&self, group: &str) -> Option<usize> {
        self.named.binary_search(&digest_of(group)).ok()
    }

    /// Plans to give the groups that the restored rules name their recorded members, and returns whether the roster changes. A
    /// contact whom it lacks is added only to keep her in a group that is denied.
    pub(super) async fn restore<S: Sql + ?Sized>(
        &self,
        sql: &S,
        account: AccountId,
        privacy_lists: Option<&str>,
        (age, recorded_at): (Age, Timestamp),
        plan: &mut Plan,
    ) -> Result<bool, Error> {
        let mut nodes = StoredNode::of_roster(sql, account).await?;
        nodes.retain(StoredNode::has_roster_model);
        let rules = rules_of(privacy_lists, &nodes);
        if rules.is_empty() {
            return Ok(false);
        }
        // Nobody knows who has left a group that the record lacks.
        for node in nodes {
            if age == Age::Newest || node.stamp.created_at <= recorded_at {
                node.keep_groups(|group| self.index_of(group).is_some(), plan);
            }
        }

        let stored = BTreeMap::from_iter(read_roster(sql, account).await?);
        let changes = self.changes(&stored, &rules, age);
        if changes.is_empty() {
            return Ok(false);
        }

        plan.add(statement!(RESET_ROSTER_VERSION, account));
        for (jid, groups) in changes {
            let text = "INSERT INTO roster (account, jid, contact_groups, version)
                        SELECT id, $2, $3, roster_version FROM account WHERE id = $1 ON CONFLICT (account, jid)
                        DO UPDATE SET contact_groups = excluded.contact_groups, hidden = 0, version = excluded.version";
            plan.add(statement!(text, account, jid, encode_strings(&groups)));
            if !stored.contains_key(&jid) {
                let text = "DELETE FROM roster_removed WHERE account = $1 AND jid = $2";
                plan.add(statement!(text, account, jid));
            }
        }
        Ok(true)
    }

    /// The contacts whose stored groups must change, with their new ones. A merge keeps the restrictions of both sides, so a
    /// contact only joins groups that are denied, and only leaves those that are allowed.
    fn changes(
        &self,
        stored: &BTreeMap<String, Vec<String>>,
        rules: &Rules,
        age: Age,
    ) -> Vec<(String, Vec<String>)> {
        let mut joinable = BTreeMap::new();
        let mut leavable = BTreeMap::new();
        for (name, effect) in rules {
            let Some(index) = self.index_of(name) else {
                continue;
            };
            if age == Age::Newest || *effect == Effect::Denies {
                joinable.insert(index, name);
            }
            if age == Age::Newest || *effect == Effect::Allows {
                leavable.insert(name, index);
            }
        }

        let mut changes = Vec::new();
        for jid in BTreeSet::from_iter(stored.keys().chain(&self.denied)) {
            let before = stored.get(jid).map_or(&[][..], Vec::as_slice);
            let recorded = self.members.get(&digest_of(jid));
            let recorded = recorded.map_or(&[][..], Vec::as_slice);

            let mut groups = before.to_vec();
            groups.retain(|group| {
                leavable
                    .get(group)
                    .is_none_or(|index| recorded.contains(index))
            });
            let joined = recorded
                .iter()
                .filter_map(|index| joinable.get(index).copied());
            groups.extend(joined.filter(|group| !before.contains(group)).cloned());
            if groups != before {
                changes.push((jid.clone(), groups));
            }
        }
        changes
    }
}
