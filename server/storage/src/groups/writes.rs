//! The transactions that change a shared group. In their statements, `$1` is the host and `$2` the name of the group.
//!
//! `group_account.changed` counts the changes to an account's groups, and the account is due until they have been applied to it.
//! A *viewer* is a group whose members see this one. The viewer with the empty name stands for all accounts of the host.

use std::collections::BTreeSet;

use crate::codec::{encode_strings, random_hex};
use crate::invitations::pauses;
use crate::revocations::record_viewers;
use crate::sql::{Dialect, Statement, Transaction, statement};
use crate::{ContactPolicy, SharedGroup};

/// A placeholder in the statements below. It stands for a table that has the items of the JSON array `$3`.
const NAMES: &str = "NAMES";

const MARK_MEMBERS_DUE: &str = "INSERT INTO group_account (account)
    SELECT account FROM group_member WHERE host = $1 AND name = $2 AND account IS NOT NULL ORDER BY account
    ON CONFLICT (account) DO UPDATE SET changed = group_account.changed + 1";
const MARK_NAMED_DUE: &str = "INSERT INTO group_account (account) SELECT account FROM group_member
    WHERE host = $1 AND name = $2 AND account IS NOT NULL AND localpart IN (SELECT value FROM NAMES) ORDER BY account
    ON CONFLICT (account) DO UPDATE SET changed = group_account.changed + 1";
const CREATE: &str =
    "INSERT INTO shared_group (host, name, from_directory, permanent_id) VALUES ($1, $2, 0, $3)
    ON CONFLICT DO NOTHING";
const SETTINGS: &str = "UPDATE shared_group SET from_directory = $3, room = $4, room_id = $5,
    entry_id = $6, contact_policy = $7 WHERE host = $1 AND name = $2";
const CLEAR_VIEWERS: &str = "DELETE FROM group_viewer WHERE host = $1 AND name = $2";
const ADD_VIEWERS: &str = "INSERT INTO group_viewer (host, name, viewer)
    SELECT host, name, value FROM shared_group, NAMES WHERE host = $1 AND name = $2 ON CONFLICT DO NOTHING";
const CLEAR_MEMBERS: &str = "DELETE FROM group_member WHERE host = $1 AND name = $2";
const ADD_MEMBERS: &str = "INSERT INTO group_member (host, name, localpart, account) SELECT host, $2, localpart, id FROM account
    WHERE host = $1 AND localpart IN (SELECT value FROM NAMES)
    AND EXISTS (SELECT 1 FROM shared_group g WHERE g.host = $1 AND g.name = $2)
    ON CONFLICT (host, name, localpart) DO UPDATE SET account = excluded.account";
/// Also deletes the rows that removed accounts have left behind, in which `account` is NULL.
const REMOVE_MEMBERS: &str = "DELETE FROM group_member
    WHERE host = $1 AND name = $2 AND (account IS NULL OR localpart IN (SELECT value FROM NAMES))";
// Here and in `REMOVE`, invitations are changed before members, so that the transaction waits for a concurrent registration.
const RENAME: [&str; 5] = [
    "UPDATE shared_group SET name = $3, permanent_id = coalesce(permanent_id, name) WHERE host = $1 AND name = $2",
    "UPDATE invitation_group SET name = $3 WHERE host = $1 AND name = $2",
    "UPDATE group_member SET name = $3 WHERE host = $1 AND name = $2",
    "UPDATE group_viewer SET name = $3 WHERE host = $1 AND name = $2",
    "UPDATE group_viewer SET viewer = $3 WHERE host = $1 AND viewer = $2",
];
const REMOVE: [&str; 5] = [
    "DELETE FROM shared_group WHERE host = $1 AND name = $2",
    "DELETE FROM invitation_group WHERE host = $1 AND name = $2",
    MARK_MEMBERS_DUE,
    CLEAR_MEMBERS,
    "DELETE FROM group_viewer WHERE host = $1 AND (name = $2 OR viewer = $2)",
];

/// The transaction of [`super::Groups::group_put`].
pub(super) fn put(
    dialect: Dialect,
    host: &str,
    name: &str,
    group: Option<&SharedGroup>,
) -> Transaction {
    let Some(group) = group else {
        let mut statements = locks(dialect, host, name, &[]);
        // The group's links would otherwise go on creating accounts, without its contact policy.
        statements.push(pauses::of_group(host, name));
        statements.extend(REMOVE.map(|sql| statement!(sql, host, name)));
        return Transaction::of(statements);
    };
    let mut statements = locks(dialect, host, name, &group.members);
    statements.extend([MARK_MEMBERS_DUE, CLEAR_MEMBERS].map(|sql| statement!(sql, host, name)));
    let group = SharedGroup {
        name: name.to_owned(),
        ..group.clone()
    };
    statements.extend(changes(dialect, host, None, &group));
    Transaction::of(statements)
}

/// The transaction of [`super::Groups::group_edit`].
pub(super) fn edit(
    dialect: Dialect,
    host: &str,
    before: Option<&SharedGroup>,
    after: &SharedGroup,
) -> Transaction {
    let mut statements = locks(dialect, host, &before.unwrap_or(after).name, &after.members);
    statements.extend(changes(dialect, host, before, after));
    Transaction::of(statements)
}

/// Locks a group and its old and new members. SQLite needs no locks, because it has one writer.
fn locks(dialect: Dialect, host: &str, name: &str, members: &[String]) -> Vec<Statement> {
    let group = "SELECT 1 FROM shared_group WHERE host = $1 AND name = $2 FOR UPDATE";
    // The removal of an account locks its row before its memberships. The opposite order could deadlock with it.
    let accounts = "SELECT 1 FROM account WHERE id IN (SELECT account FROM group_member WHERE host = $1 AND name = $2
                    UNION SELECT id FROM account WHERE host = $1 AND localpart = ANY($3)) ORDER BY id FOR KEY SHARE";
    match dialect {
        Dialect::Sqlite => Vec::new(),
        Dialect::Postgres => vec![
            statement!(group, host, name),
            statement!(accounts, host, name, members),
        ],
    }
}

/// Creates a group, or writes the differences between `before` and `after`.
fn changes(
    dialect: Dialect,
    host: &str,
    before: Option<&SharedGroup>,
    after: &SharedGroup,
) -> Vec<Statement> {
    let name = &after.name;
    let mut statements = Vec::new();
    match before {
        None => statements.push(statement!(CREATE, host, name, random_hex())),
        Some(before) if before.name != *name => {
            statements.extend(RENAME.map(|sql| statement!(sql, host, before.name, name)));
        }
        Some(_) => {}
    }
    let new_settings = settings(dialect, host, after);
    if before.is_none_or(|before| settings(dialect, host, before) != new_settings) {
        statements.extend(new_settings);
    }
    let old: BTreeSet<String> = before
        .iter()
        .flat_map(|group| group.members.clone())
        .collect();
    let new: BTreeSet<String> = after.members.iter().cloned().collect();
    let added = encode_strings(&Vec::from_iter(new.difference(&old).cloned()));
    let removed = encode_strings(&Vec::from_iter(old.difference(&new).cloned()));
    let changed = encode_strings(&Vec::from_iter(old.symmetric_difference(&new).cloned()));
    // Accounts are marked through their membership rows, so that must happen after the additions and before the removals.
    statements.extend([
        statement!(with_names(dialect, ADD_MEMBERS), host, name, added),
        statement!(with_names(dialect, MARK_NAMED_DUE), host, name, changed),
        statement!(with_names(dialect, REMOVE_MEMBERS), host, name, removed),
    ]);
    statements
}

fn settings(dialect: Dialect, host: &str, group: &SharedGroup) -> [Statement; 5] {
    let name = &group.name;
    let (room, room_id) = group.room.clone().unzip();
    let from_directory = i16::from(group.from_directory);
    let policy = group.talks_to.as_ref().and_then(ContactPolicy::encode);
    let mut viewers = group.shown_to.clone();
    viewers.extend(group.everybody.then(String::new));
    let viewers = encode_strings(&viewers);
    [
        statement!(
            SETTINGS,
            host,
            name,
            from_directory,
            room,
            room_id,
            group.entry_id,
            policy
        ),
        record_viewers(dialect, host, name),
        statement!(CLEAR_VIEWERS, host, name),
        statement!(with_names(dialect, ADD_VIEWERS), host, name, viewers),
        statement!(MARK_MEMBERS_DUE, host, name),
    ]
}

fn with_names(dialect: Dialect, sql: &str) -> String {
    sql.replace(NAMES, &dialect.json_items("$3"))
}
