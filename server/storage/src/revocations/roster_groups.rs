//! The roster groups of an account's contacts. They are access rules for privacy lists, and for nodes with the `roster` model.
//!
//! They belong to the subject `blocks`, so they are encrypted with the privacy lists that name them, and dropped with those.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::contacts::{RESET_ROSTER_VERSION, union};
use super::{Age, Plan, record};
use crate::codec::{decode_strings, encode_strings};
use crate::sql::{Dialect, Sql, Statement, statement};
use crate::{AccountId, Error, RosterItem};

/// The groups of contacts, by address.
pub(super) type RosterGroups = BTreeMap<String, Vec<String>>;

/// The statement that accompanies the write of a roster item, if that changes its groups. A contact who `was_removed` may have
/// had any groups, and the record of that removal is renewed too, so that a restore does not repeat it.
pub(crate) fn record_roster_groups(
    dialect: Dialect,
    account: AccountId,
    before: Option<&RosterItem>,
    item: &RosterItem,
    was_removed: bool,
) -> Option<Statement> {
    let groups_before = before.map_or(&[][..], |before| &before.groups[..]);
    if groups_before == item.groups && !was_removed {
        return None;
    }
    let subjects = "SELECT 'blocks ' || id || ' ' || created_at AS subject FROM account WHERE id = $1
                    UNION ALL SELECT 'contacts ' || id || ' ' || created_at FROM account WHERE id = $1 AND $2";
    Some(statement!(record(dialect, subjects), account, was_removed))
}

/// The groups of all contacts, including those who have none.
pub(super) async fn read<S: Sql + ?Sized>(
    sql: &S,
    account: AccountId,
) -> Result<RosterGroups, Error> {
    let text = "SELECT jid, contact_groups FROM roster WHERE account = $1";
    let rows = sql.select(statement!(text, account)).await?;
    let contacts: Vec<(String, String)> = rows.all(|row| Ok((row.get(0)?, row.get(1)?)))?;
    // A damaged item must not keep the block list from being recorded.
    let decode =
        |(jid, groups): (String, String)| (jid, decode_strings(&groups).unwrap_or_default());
    Ok(contacts.into_iter().map(decode).collect())
}

/// Plans to give the contacts their newest groups, and returns whether any differ. A contact whom the roster lacks is added only
/// to keep her in a group that one of `privacy_lists` denies.
pub(super) async fn restore<S: Sql + ?Sized>(
    sql: &S,
    account: AccountId,
    newest: RosterGroups,
    privacy_lists: Option<&str>,
    age: Age,
    plan: &mut Plan,
) -> Result<bool, Error> {
    let stored = read(sql, account).await?;
    let denied = privacy_lists.and_then(denied_groups).unwrap_or_default();
    let changes = changes(&stored, &newest, &denied, age);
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

/// The contacts whose stored groups must change, with their new ones.
fn changes(
    stored: &RosterGroups,
    newest: &RosterGroups,
    denied: &BTreeSet<String>,
    age: Age,
) -> RosterGroups {
    let is_denied = |jid: &&String| newest[*jid].iter().any(|group| denied.contains(group));
    let contacts = BTreeSet::from_iter(stored.keys().chain(newest.keys().filter(is_denied)));

    let mut changes = RosterGroups::new();
    for jid in contacts {
        let before = stored.get(jid).cloned().unwrap_or_default();
        let recorded = newest.get(jid).cloned().unwrap_or_default();
        let mut groups = recorded.clone();
        if age == Age::Superseded {
            // The restrictions of both stay: being in a group that is denied, and being outside any other.
            groups = union(groups, before.clone());
            let is_in_both = |group: &String| before.contains(group) && recorded.contains(group);
            groups.retain(|group| denied.contains(group) || is_in_both(group));
        }
        if BTreeSet::from_iter(&groups) != BTreeSet::from_iter(&before) {
            changes.insert(jid.clone(), groups);
        }
    }
    changes
}

/// The groups for which a privacy list has a rule that denies. `None` if the lists cannot be parsed.
fn denied_groups(privacy_lists: &str) -> Option<BTreeSet<String>> {
    let all: Value = serde_json::from_str(privacy_lists).ok()?;
    let lists = all["lists"].as_object()?.values();
    let rules = lists.filter_map(Value::as_array).flatten();
    let denials = rules.filter(|rule| rule["allows"] == false);
    let groups = denials.filter_map(|rule| rule["subject"]["group"].as_str());
    Some(groups.map(str::to_owned).collect())
}
