//! The statements that change a shared group, for both engines.

use std::collections::BTreeSet;

use crate::codec::encode_strings;
use crate::{ContactPolicy, SharedGroup};

/// A placeholder in the statements below. Each engine replaces it with a table that has the items of the JSON array `$3`.
pub(crate) const NAMES: &str = "NAMES";

const MARK_ALL: &str = "INSERT INTO group_account (account)
    SELECT account FROM group_member WHERE host = $1 AND name = $2 AND account IS NOT NULL ORDER BY account
    ON CONFLICT (account) DO UPDATE SET changed = group_account.changed + 1";
const MARK_SOME: &str = "INSERT INTO group_account (account) SELECT account FROM group_member
    WHERE host = $1 AND name = $2 AND account IS NOT NULL AND localpart IN (SELECT value FROM NAMES) ORDER BY account
    ON CONFLICT (account) DO UPDATE SET changed = group_account.changed + 1";
const CREATE: &str = "INSERT INTO shared_group (host, name, from_directory) VALUES ($1, $2, 0) ON CONFLICT DO NOTHING";
const SETTINGS: &str = "UPDATE shared_group SET from_directory = CAST($3 AS smallint), room = $4, room_id = CAST($5 AS bigint),
    entry_id = $6, contact_policy = $7 WHERE host = $1 AND name = $2";
const CLEAR_VIEWERS: &str = "DELETE FROM group_viewer WHERE host = $1 AND name = $2";
const ADD_VIEWERS: &str = "INSERT INTO group_viewer (host, name, viewer)
    SELECT host, name, value FROM shared_group, NAMES WHERE host = $1 AND name = $2 ON CONFLICT DO NOTHING";
const CLEAR_MEMBERS: &str = "DELETE FROM group_member WHERE host = $1 AND name = $2";
const ADD_MEMBERS: &str = "INSERT INTO group_member (host, name, localpart, account) SELECT host, $2, localpart, id FROM account
    WHERE host = $1 AND localpart IN (SELECT value FROM NAMES)
    AND EXISTS (SELECT 1 FROM shared_group g WHERE g.host = $1 AND g.name = $2)
    ON CONFLICT (host, name, localpart) DO UPDATE SET account = excluded.account";
const REMOVE_MEMBERS: &str = "DELETE FROM group_member
    WHERE host = $1 AND name = $2 AND (account IS NULL OR localpart IN (SELECT value FROM NAMES))";
// Here and in `REMOVE`, invitations are changed before members, so that the transaction waits for a concurrent registration.
const RENAME: [&str; 5] = [
    "UPDATE shared_group SET name = $3 WHERE host = $1 AND name = $2",
    "UPDATE invitation_group SET name = $3 WHERE host = $1 AND name = $2",
    "UPDATE group_member SET name = $3 WHERE host = $1 AND name = $2",
    "UPDATE group_viewer SET name = $3 WHERE host = $1 AND name = $2",
    "UPDATE group_viewer SET viewer = $3 WHERE host = $1 AND viewer = $2",
];
const REMOVE: [&str; 5] = [
    "DELETE FROM shared_group WHERE host = $1 AND name = $2",
    "DELETE FROM invitation_group WHERE host = $1 AND name = $2",
    MARK_ALL,
    CLEAR_MEMBERS,
    "DELETE FROM group_viewer WHERE host = $1 AND (name = $2 OR viewer = $2)",
];

/// A statement, and its parameters after the host.
pub(crate) type Write = (&'static str, Vec<Option<String>>);

fn write(sql: &'static str, values: &[&String]) -> Write {
    (
        sql,
        values.iter().map(|value| Some((*value).clone())).collect(),
    )
}

/// The transaction of [`super::Groups::group_put`].
pub(crate) fn put(name: &str, group: Option<&SharedGroup>) -> Vec<Write> {
    let name = name.to_owned();
    let Some(group) = group else {
        return REMOVE.map(|sql| write(sql, &[&name])).into();
    };
    let mut all = vec![write(MARK_ALL, &[&name]), write(CLEAR_MEMBERS, &[&name])];
    all.extend(edit(
        None,
        &SharedGroup {
            name,
            ..group.clone()
        },
    ));
    all
}

/// The transaction of [`super::Groups::group_edit`].
pub(crate) fn edit(before: Option<&SharedGroup>, after: &SharedGroup) -> Vec<Write> {
    let (name, mut all) = (&after.name, Vec::new());
    match before {
        None => all.push(write(CREATE, &[name])),
        Some(before) if before.name != *name => {
            all.extend(RENAME.map(|sql| write(sql, &[&before.name, name])))
        }
        Some(_) => {}
    }
    if before.map(settings) != Some(settings(after)) {
        all.extend(settings(after));
    }
    let old: BTreeSet<String> = before
        .iter()
        .flat_map(|group| group.members.clone())
        .collect();
    let new: BTreeSet<String> = after.members.iter().cloned().collect();
    let added = encode_strings(&Vec::from_iter(new.difference(&old).cloned()));
    let removed = encode_strings(&Vec::from_iter(old.difference(&new).cloned()));
    let changed = encode_strings(&Vec::from_iter(old.symmetric_difference(&new).cloned()));
    all.extend([
        write(ADD_MEMBERS, &[name, &added]),
        write(MARK_SOME, &[name, &changed]),
        write(REMOVE_MEMBERS, &[name, &removed]),
    ]);
    all
}

fn settings(group: &SharedGroup) -> [Write; 4] {
    let name = &group.name;
    let (room, room_id) = group
        .room
        .clone()
        .map(|(room, id)| (room, id.0.to_string()))
        .unzip();
    let from_directory = u8::from(group.from_directory).to_string();
    let policy = group.talks_to.as_ref().and_then(ContactPolicy::encode);
    let mut viewers = group.shown_to.clone();
    viewers.extend(group.everybody.then(String::new));
    [
        (
            SETTINGS,
            vec![
                Some(name.clone()),
                Some(from_directory),
                room,
                room_id,
                group.entry_id.clone(),
                policy,
            ],
        ),
        write(CLEAR_VIEWERS, &[name]),
        write(ADD_VIEWERS, &[name, &encode_strings(&viewers)]),
        write(MARK_ALL, &[name]),
    ]
}

/// The statement of [`super::Groups::host_policy_put`].
pub(crate) fn host_policy(policy: &ContactPolicy) -> Write {
    let put = "INSERT INTO host_policy (host, contact_policy) VALUES ($1, $2)
               ON CONFLICT (host) DO UPDATE SET contact_policy = $2";
    match policy.encode() {
        Some(text) => write(put, &[&text]),
        None => write("DELETE FROM host_policy WHERE host = $1", &[]),
    }
}
