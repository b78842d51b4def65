//! Shared groups: sets of accounts that are automatically each other's contacts. A change to a group is applied to each member's
//! roster and rooms afterwards. An account is *due* while it has such a change pending.

use async_trait::async_trait;

use crate::{AccountId, Error};

/// A group of accounts of one host.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SharedGroup {
    pub name: String,
    /// Whether the host's account source decides on its members.
    pub from_directory: bool,
    /// The permanent id of its entry in the directory.
    pub entry_id: Option<String>,
    /// The JID and the id of the group's room.
    pub room: Option<(String, AccountId)>,
    /// Localparts, in order.
    pub members: Vec<String>,
    /// The number of members to whom the last change has yet to be applied. Ignored on writing.
    pub pending: u32,
}

/// How far the changes of its groups have been applied to an account.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupProgress {
    /// The number of the last change.
    pub changed: i64,
    /// JSON: the affiliations and bookmarks that groups gave the account.
    pub rooms: String,
}

/// Storage of shared groups.
#[async_trait]
pub trait Groups {
    /// A host's groups in the order of their names, starting with the name `first`.
    async fn group_list(
        &self,
        host: &str,
        first: &str,
        limit: u32,
    ) -> Result<Vec<SharedGroup>, Error>;

    /// The groups of an account, in the order of their names.
    async fn groups_of(&self, account: AccountId) -> Result<Vec<SharedGroup>, Error>;

    /// Replaces or removes a group, and makes its old and new members due, in one transaction. Names without an account are
    /// left out.
    async fn group_put(
        &self,
        host: &str,
        name: &str,
        group: Option<&SharedGroup>,
    ) -> Result<(), Error>;

    /// The hosts and names of groups in which an account was removed since they were last written.
    async fn groups_with_removed(&self, limit: u32) -> Result<Vec<(String, String)>, Error>;

    /// The accounts that are due, with their bare JIDs, in the order of their keys.
    async fn group_due(
        &self,
        after: AccountId,
        limit: u32,
    ) -> Result<Vec<(AccountId, String)>, Error>;

    /// `None` if the account has never been in a group.
    async fn group_progress(&self, account: AccountId) -> Result<Option<GroupProgress>, Error>;

    /// Stores an account's `rooms`, and that the changes up to `applied` are done. It stays due if there are later ones.
    async fn group_progress_put(
        &self,
        account: AccountId,
        applied: i64,
        rooms: &str,
    ) -> Result<(), Error>;
}

// The statements of both engines. SQLite needs `?` in place of `$`.

macro_rules! select_groups {
    ($groups:literal) => {
        concat!(
            "SELECT g.name, g.from_directory, g.room, g.room_id, m.localpart, coalesce(a.changed - a.applied, 0), g.entry_id FROM (",
            $groups,
            ") g LEFT JOIN group_member m ON m.host = g.host AND m.name = g.name AND m.account IS NOT NULL
             LEFT JOIN group_account a ON a.account = m.account ORDER BY g.name, m.localpart"
        )
    };
}

pub(crate) const LIST: &str = select_groups!(
    "SELECT * FROM shared_group WHERE host = $1 AND name >= $2 ORDER BY name LIMIT $3"
);
pub(crate) const OF_ACCOUNT: &str = select_groups!(
    "SELECT s.* FROM group_member o JOIN shared_group s ON s.host = o.host AND s.name = o.name WHERE o.account = $1"
);
pub(crate) const MARK_MEMBERS_PENDING: &str = "INSERT INTO group_account (account)
    SELECT account FROM group_member WHERE host = $1 AND name = $2 AND account IS NOT NULL ORDER BY account
    ON CONFLICT (account) DO UPDATE SET changed = group_account.changed + 1";
pub(crate) const REMOVE: [&str; 3] = [
    MARK_MEMBERS_PENDING,
    "DELETE FROM group_member WHERE host = $1 AND name = $2",
    "DELETE FROM shared_group WHERE host = $1 AND name = $2",
];
pub(crate) const INSERT: &str = "INSERT INTO shared_group (host, name, from_directory, room, room_id, entry_id) VALUES ($1, $2, $3, $4, $5, $6)";
pub(crate) const WITH_REMOVED: &str =
    "SELECT DISTINCT host, name FROM group_member WHERE account IS NULL LIMIT $1";
pub(crate) const DUE: &str = "SELECT g.account, a.localpart || '@' || a.host FROM group_account g JOIN account a ON a.id = g.account
    WHERE g.changed > g.applied AND g.account > $1 ORDER BY g.account LIMIT $2";
pub(crate) const PROGRESS: &str = "SELECT changed, rooms FROM group_account WHERE account = $1";
pub(crate) const PROGRESS_PUT: &str =
    "UPDATE group_account SET applied = $2, rooms = $3 WHERE account = $1";

/// A row of [`LIST`] or [`OF_ACCOUNT`]: a group with one of its members.
pub(crate) struct MemberRow {
    pub name: String,
    pub from_directory: bool,
    pub room: Option<String>,
    pub room_id: Option<i64>,
    pub member: Option<String>,
    pub changes_due: i64,
    pub entry_id: Option<String>,
}

/// Joins the adjacent rows of each group.
pub(crate) fn collect(rows: Vec<MemberRow>) -> Vec<SharedGroup> {
    let mut groups: Vec<SharedGroup> = Vec::new();
    for row in rows {
        if groups.last().is_none_or(|last| last.name != row.name) {
            groups.push(SharedGroup {
                name: row.name,
                from_directory: row.from_directory,
                entry_id: row.entry_id,
                room: row.room.zip(row.room_id.map(AccountId)),
                ..SharedGroup::default()
            });
        }
        if let Some(group) = groups.last_mut() {
            group.members.extend(row.member);
            group.pending += u32::from(row.changes_due > 0);
        }
    }
    groups
}
