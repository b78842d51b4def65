//! Shared groups: sets of accounts that are automatically each other's contacts. A change to a group is applied to each member's
//! rooms afterwards. An account is *due* while such a change, or one of its profile, is pending.

mod writes;

use async_trait::async_trait;

use crate::account_status::default_policy;
use crate::codec::decode_strings;
use crate::sql::{Dialect, Row, Sql, Transaction, Workload, statement};
use crate::{AccountId, ContactPolicy, Error, RoomSettings};

pub(crate) const PUT_HOST_POLICY: &str =
    "INSERT INTO host_policy (host, contact_policy) VALUES ($1, $2)
    ON CONFLICT (host) DO UPDATE SET contact_policy = $2";

/// A group of accounts of one host.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SharedGroup {
    pub name: String,
    /// Whether its members come from the host's account source, such as an LDAP directory.
    pub from_directory: bool,
    /// The permanent id of its entry in the directory.
    pub entry_id: Option<String>,
    /// The JID and the id of the group's room.
    pub room: Option<(String, AccountId)>,
    /// Localparts, in order.
    pub members: Vec<String>,
    /// The number of members to whom the last change has not been applied yet. Ignored on writing.
    pub pending: u32,
    /// The other groups whose members see this one, in order.
    pub shown_to: Vec<String>,
    /// Whether all accounts of the host see it.
    pub everybody: bool,
    /// The default contact policy of its members.
    pub talks_to: Option<ContactPolicy>,
}

/// An account that is in a group, or sees one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupPerson {
    pub id: AccountId,
    pub localpart: String,
    /// The name in its profile.
    pub name: Option<String>,
    /// The values that the user search shows for it. Empty if it has no entry there.
    pub card: Vec<String>,
    pub is_disabled: bool,
}

/// How far the changes to an account's groups and profile have been applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupProgress {
    /// The number of the last change. The column `applied` has that of the last one that is done.
    pub changed: i64,
    pub is_due: bool,
    /// Identifies the name and photo that were last published: the value given to [`crate::Profiles::profile_published`].
    pub published: Option<String>,
    /// A JSON array of *grants*: the affiliations and bookmarks that groups gave the account. Queries read only their keys
    /// `channel`, the id of a channel for everybody, `is_admitted`, and `room_id`, which is 0 after an import.
    pub rooms: String,
}

/// An account that a channel for everybody may have yet to admit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChannelNewcomer {
    pub id: AccountId,
    pub localpart: String,
    /// Its own affiliation with the room, which can be `none`.
    pub affiliation: String,
    /// See [`GroupProgress::rooms`].
    pub rooms: String,
}

/// The part of a room's configuration that makes it a channel for everybody. Quotes within a JSON string are escaped, so no name
/// can contain it. The index `room_for_everybody` has the same text.
const FOR_EVERYBODY: &str = r#""includes_everybody":true"#;

impl RoomSettings {
    /// Whether all accounts of the room's host are made members.
    pub fn includes_everybody(&self) -> bool {
        str::from_utf8(&self.config).is_ok_and(|config| config.contains(FOR_EVERYBODY))
    }
}

#[async_trait]
pub trait Groups: Sql {
    /// A host's groups in the order of their names, starting with the name `first`.
    async fn group_list(
        &self,
        host: &str,
        first: &str,
        limit: u32,
    ) -> Result<Vec<SharedGroup>, Error> {
        // A row with each group's settings, followed by a row for each member. The settings can be long, so they are not repeated.
        let sql = "WITH g AS MATERIALIZED
            (SELECT * FROM shared_group WHERE host = $1 AND name >= $2 ORDER BY name LIMIT $3)
            SELECT g.name, g.from_directory, g.room, g.room_id, NULL, 0, g.entry_id, g.contact_policy,
            (SELECT string_agg(v.viewer, '@') FROM group_viewer v WHERE v.host = g.host AND v.name = g.name) FROM g
            UNION ALL SELECT g.name, g.from_directory, NULL, NULL, m.localpart, coalesce(a.changed - a.applied, 0), NULL, NULL, NULL
            FROM g CROSS JOIN group_member m LEFT JOIN group_account a ON a.account = m.account
            WHERE m.host = g.host AND m.name = g.name AND m.account IS NOT NULL ORDER BY 1, 5 NULLS FIRST";
        let rows = self.select(statement!(sql, host, first, limit)).await?;
        collect(rows.all(read_member)?)
    }

    /// Replaces or removes a group, and makes its old and new members due, in one transaction. Names without an account are
    /// left out.
    async fn group_put(
        &self,
        host: &str,
        name: &str,
        group: Option<&SharedGroup>,
    ) -> Result<(), Error> {
        let transaction = writes::put(self.dialect(), host, name, group);
        self.transact(transaction).await.map(drop)
    }

    /// The groups of an account, in the order of their names and without their members and viewers.
    async fn group_memberships(&self, account: AccountId) -> Result<Vec<SharedGroup>, Error> {
        let sql = "SELECT g.name, g.from_directory, g.room, g.room_id,
            CAST(NULL AS text), CAST(0 AS bigint), g.entry_id, g.contact_policy, CAST(NULL AS text)
            FROM group_member m JOIN shared_group g ON g.host = m.host AND g.name = m.name WHERE m.account = $1 ORDER BY g.name";
        let rows = self.select(statement!(sql, account)).await?;
        collect(rows.all(read_member)?)
    }

    /// Creates a group, or writes only the differences between `before` and `after`, so that members who have joined meanwhile
    /// stay. A different name renames the group. The affected accounts become due.
    async fn group_edit(
        &self,
        host: &str,
        before: Option<&SharedGroup>,
        after: &SharedGroup,
    ) -> Result<(), Error> {
        let transaction = writes::edit(self.dialect(), host, before, after);
        self.transact(transaction).await.map(drop)
    }

    /// The hosts that have groups or a default contact policy.
    async fn group_hosts(&self) -> Result<Vec<String>, Error> {
        let sql = "SELECT host FROM shared_group UNION SELECT host FROM host_policy";
        self.select(statement!(sql)).await?.all(|row| row.get(0))
    }

    /// The members of a host's groups, and its first `others_max` accounts, which see the groups that are shown to everybody.
    async fn group_people(&self, host: &str, others_max: u32) -> Result<Vec<GroupPerson>, Error> {
        let sql = "SELECT a.id, a.localpart, p.name, coalesce(e.card, '[]'), a.disabled <> 0 FROM account a
                   LEFT JOIN profile p ON p.account = a.id LEFT JOIN search_entry e ON e.account = a.id
                   WHERE a.id IN (SELECT account FROM group_member WHERE host = $1
                   UNION SELECT id FROM (SELECT id FROM account WHERE host = $1 ORDER BY localpart LIMIT $2) o)";
        let rows = self.select(statement!(sql, host, others_max)).await?;
        rows.all(|row| {
            Ok(GroupPerson {
                id: row.get(0)?,
                localpart: row.get(1)?,
                name: row.get(2)?,
                card: decode_strings(&row.get::<String>(3)?)?,
                is_disabled: row.get(4)?,
            })
        })
    }

    /// A JID's affiliation with a group's room, which can be `none`. Returns `None` if the room was destroyed.
    async fn group_affiliation(&self, room: AccountId, jid: &str) -> Result<Option<String>, Error> {
        let sql = "SELECT coalesce((SELECT affiliation FROM room_affiliation WHERE room = $1 AND jid = $2), 'none')
                   FROM room WHERE id = $1";
        let rows = self.select(statement!(sql, room, jid)).await?;
        rows.first(|row| row.get(0))
    }

    /// Makes those accounts due that an older version has left with shared contacts in their roster, or an unpublished profile.
    async fn group_mark_outdated(&self) -> Result<(), Error> {
        let sql = "UPDATE group_account SET changed = changed + 1
                   WHERE EXISTS (SELECT 1 FROM roster r WHERE r.account = group_account.account AND r.shared IS NOT NULL)
                   OR EXISTS (SELECT 1 FROM profile p WHERE p.account = group_account.account AND p.published IS NULL)";
        self.execute(statement!(sql)).await.map(drop)
    }

    /// The default contact policy of a host's accounts.
    async fn host_policy(&self, host: &str) -> Result<ContactPolicy, Error> {
        let sql = "SELECT contact_policy FROM host_policy WHERE host = $1";
        let rows = self.select(statement!(sql, host)).await?;
        let text: Option<String> = rows.first(|row| row.get(0))?;
        ContactPolicy::decode(text.as_deref())
    }

    async fn host_policy_put(&self, host: &str, policy: &ContactPolicy) -> Result<(), Error> {
        let change = match policy.encode() {
            Some(text) => statement!(PUT_HOST_POLICY, host, text),
            None => statement!("DELETE FROM host_policy WHERE host = $1", host),
        };
        self.execute(change).await.map(drop)
    }

    /// The hosts and names of groups in which an account was removed since they were last written.
    async fn groups_with_removed(&self, limit: u32) -> Result<Vec<(String, String)>, Error> {
        let sql = "SELECT DISTINCT host, name FROM group_member WHERE account IS NULL LIMIT $1";
        let rows = self.select(statement!(sql, limit)).await?;
        rows.all(|row| Ok((row.get(0)?, row.get(1)?)))
    }

    /// The accounts that are due, with their bare JIDs, in the order of their keys.
    async fn group_due(
        &self,
        after: AccountId,
        limit: u32,
    ) -> Result<Vec<(AccountId, String)>, Error> {
        let sql = "SELECT g.account, a.localpart || '@' || a.host FROM group_account g JOIN account a ON a.id = g.account
                   WHERE g.changed > g.applied AND g.account > $1 ORDER BY g.account LIMIT $2";
        let rows = self.select(statement!(sql, after, limit)).await?;
        rows.all(|row| Ok((row.get(0)?, row.get(1)?)))
    }

    /// `None` if the account has never had a group or a profile.
    async fn group_progress(&self, account: AccountId) -> Result<Option<GroupProgress>, Error> {
        let sql = "SELECT changed, rooms, changed > applied, (SELECT published FROM profile WHERE account = $1)
                   FROM group_account WHERE account = $1";
        self.select(statement!(sql, account)).await?.first(|row| {
            Ok(GroupProgress {
                changed: row.get(0)?,
                rooms: row.get(1)?,
                is_due: row.get(2)?,
                published: row.get(3)?,
            })
        })
    }

    /// Stores an account's `rooms`, and records that the changes up to `applied` are done. It stays due if there are later ones.
    async fn group_progress_put(
        &self,
        account: AccountId,
        applied: i64,
        rooms: &str,
    ) -> Result<(), Error> {
        let sql = "UPDATE group_account SET applied = $2, rooms = $3 WHERE account = $1";
        let update = statement!(sql, account, applied, rooms);
        self.execute(update).await.map(drop)
    }

    /// Stores an account's `rooms`, even if it has never been in a group, and makes it due.
    async fn group_progress_set_rooms(&self, account: AccountId, rooms: &str) -> Result<(), Error> {
        let sql = "UPDATE group_account SET rooms = $2 WHERE account = $1";
        let statements = [
            statement!(MARK_ACCOUNT, account),
            statement!(sql, account, rooms),
        ];
        self.transact(Transaction::of(statements)).await.map(drop)
    }

    /// The rooms that include everybody on their host, each as its id, name and service, in the order of their ids.
    async fn channel_list(&self) -> Result<Vec<(AccountId, String, String)>, Error> {
        // The condition must be that of the index `room_for_everybody`.
        let condition = match self.dialect() {
            Dialect::Sqlite => format!("instr(config, CAST('{FOR_EVERYBODY}' AS BLOB)) > 0"),
            Dialect::Postgres => format!("position('{FOR_EVERYBODY}'::bytea IN config) > 0"),
        };
        let sql = format!("SELECT id, name, service FROM room WHERE {condition} ORDER BY id");
        let rows = self.select(statement!(sql)).await?;
        rows.all(|row| Ok((row.get(0)?, row.get(1)?, row.get(2)?)))
    }

    /// A host's enabled accounts that the channel `room` has neither banned nor admitted, in the order of their names after
    /// `after`. It reads all accounts of the host.
    async fn channel_newcomers(
        &self,
        host: &str,
        room: AccountId,
        after: &str,
        limit: u32,
    ) -> Result<Vec<ChannelNewcomer>, Error> {
        let affiliation = "coalesce((SELECT affiliation FROM room_affiliation
                           WHERE room = $2 AND jid = a.localpart || '@' || a.host), 'none')";
        let is_admitted = has_grant(
            self.dialect(),
            "CAST(value ->> 'channel' AS bigint) = $2 AND CAST(value ->> 'is_admitted' AS boolean)",
        );
        let sql = format!(
            "SELECT a.id, a.localpart, {affiliation}, coalesce(g.rooms, '[]')
             FROM account a LEFT JOIN group_account g ON g.account = a.id
             WHERE a.host = $1 AND a.localpart > $3 AND a.disabled = 0
                 AND CASE WHEN {is_admitted} THEN false ELSE {affiliation} <> 'outcast' END
             ORDER BY a.localpart LIMIT $4"
        );
        let query = statement!(sql, host, room, after, limit);
        self.select_as(Workload::Maintenance, query)
            .await?
            .all(|row| {
                Ok(ChannelNewcomer {
                    id: row.get(0)?,
                    localpart: row.get(1)?,
                    affiliation: row.get(2)?,
                    rooms: row.get(3)?,
                })
            })
    }

    /// The accounts after `after` that have a grant of any channel, each with its `rooms`, in the order of their keys.
    async fn channel_grants(
        &self,
        after: AccountId,
        limit: u32,
    ) -> Result<Vec<(AccountId, String)>, Error> {
        let is_in_channel = has_grant(self.dialect(), "(value ->> 'channel') IS NOT NULL");
        let sql = format!(
            "SELECT account, rooms FROM group_account g WHERE account > $1 AND {is_in_channel} ORDER BY account LIMIT $2"
        );
        let query = statement!(sql, after, limit);
        let rows = self.select_as(Workload::Maintenance, query).await?;
        rows.all(|row| Ok((row.get(0)?, row.get(1)?)))
    }

    /// [`Groups::group_progress_set_rooms`] for several accounts, in one transaction.
    async fn group_progress_set_all(&self, all: &[(AccountId, String)]) -> Result<(), Error> {
        let sql = "INSERT INTO group_account (account, rooms) SELECT id, $2 FROM account WHERE id = $1
                   ON CONFLICT (account) DO UPDATE SET changed = group_account.changed + 1, rooms = excluded.rooms";
        let statements: Vec<_> = all
            .iter()
            .map(|(account, rooms)| statement!(sql, *account, rooms.as_str()))
            .collect();
        self.transact(Transaction::of(statements)).await.map(drop)
    }

    /// A host's accounts after `after` that have an imported grant, each with its `rooms`, in the order of their keys.
    async fn group_imported_grants(
        &self,
        host: &str,
        after: AccountId,
        limit: u32,
    ) -> Result<Vec<(AccountId, String)>, Error> {
        let is_imported = has_grant(self.dialect(), "CAST(value ->> 'room_id' AS bigint) = 0");
        let sql = format!(
            "SELECT g.account, g.rooms FROM group_account g JOIN account a ON a.id = g.account
             WHERE a.host = $1 AND g.account > $2 AND {is_imported} ORDER BY g.account LIMIT $3"
        );
        let query = statement!(sql, host, after, limit);
        let rows = self.select_as(Workload::Maintenance, query).await?;
        rows.all(|row| Ok((row.get(0)?, row.get(1)?)))
    }

    /// Replaces an account's `rooms` and makes it due, unless they are no longer `old`.
    async fn group_progress_replace_rooms(
        &self,
        account: AccountId,
        old: &str,
        new: &str,
    ) -> Result<(), Error> {
        let sql = "UPDATE group_account SET changed = changed + 1, rooms = $3 WHERE account = $1 AND rooms = $2";
        let update = statement!(sql, account, old, new);
        self.execute(update).await.map(drop)
    }

    /// The contact policy that an account's groups or its host give it, even if it has one of its own.
    async fn default_policy(&self, account: AccountId) -> Result<ContactPolicy, Error> {
        let sql = concat!(
            "SELECT ",
            default_policy!(),
            " FROM account a WHERE a.id = $1"
        );
        let rows = self.select(statement!(sql, account)).await?;
        let text: Option<Option<String>> = rows.first(|row| row.get(0))?;
        ContactPolicy::decode(text.flatten().as_deref())
    }

    /// The names of a host's groups whose rooms have banned this bare JID.
    async fn group_bans(&self, host: &str, jid: &str) -> Result<Vec<String>, Error> {
        let sql = "SELECT g.name FROM room_affiliation a JOIN shared_group g ON g.room_id = a.room
                   WHERE g.host = $1 AND a.jid = $2 AND a.affiliation = 'outcast'";
        let rows = self.select(statement!(sql, host, jid)).await?;
        rows.all(|row| row.get(0))
    }
}

impl<T: Sql> Groups for T {}

/// The condition that one of the objects in `g.rooms`, as `value`, meets `condition`.
fn has_grant(dialect: Dialect, condition: &str) -> String {
    let grants = match dialect {
        Dialect::Sqlite => "json_each(g.rooms)",
        Dialect::Postgres => "json_array_elements(g.rooms::json)",
    };
    format!("EXISTS (SELECT 1 FROM {grants} WHERE {condition})")
}

/// Makes the account `$1` due.
pub(crate) const MARK_ACCOUNT: &str =
    "INSERT INTO group_account (account) SELECT id FROM account WHERE id = $1
    ON CONFLICT (account) DO UPDATE SET changed = group_account.changed + 1";

/// A row of [`Groups::group_list`] or [`Groups::group_memberships`]: a group, or one of its members.
struct MemberRow {
    name: String,
    from_directory: bool,
    room: Option<String>,
    room_id: Option<AccountId>,
    /// The member's localpart, or `None` in the row with the group's settings.
    member: Option<String>,
    /// The number of changes that have not been applied to this member yet.
    changes_due: i64,
    entry_id: Option<String>,
    contact_policy: Option<String>,
    /// The names of the groups that see this one, joined by `@`.
    viewers: Option<String>,
}

fn read_member(row: &Row) -> Result<MemberRow, Error> {
    Ok(MemberRow {
        name: row.get(0)?,
        from_directory: row.get(1)?,
        room: row.get(2)?,
        room_id: row.get(3)?,
        member: row.get(4)?,
        changes_due: row.get(5)?,
        entry_id: row.get(6)?,
        contact_policy: row.get(7)?,
        viewers: row.get(8)?,
    })
}

/// Splits and sorts group names that a query has joined by `@`, which no name contains.
pub(crate) fn split_names(joined: Option<String>) -> Vec<String> {
    let mut names = Vec::from_iter(
        joined
            .iter()
            .flat_map(|all| all.split('@'))
            .map(str::to_owned),
    );
    names.sort();
    names
}

/// Joins the adjacent rows of each group.
fn collect(rows: Vec<MemberRow>) -> Result<Vec<SharedGroup>, Error> {
    let mut groups: Vec<SharedGroup> = Vec::new();
    for row in rows {
        if groups.last().is_none_or(|last| last.name != row.name) {
            // A viewer is a group whose members see this one. The empty name stands for all accounts of the host.
            let mut shown_to = split_names(row.viewers);
            let everybody = shown_to.iter().any(String::is_empty);
            shown_to.retain(|name| !name.is_empty());
            let talks_to = row
                .contact_policy
                .map(|text| ContactPolicy::decode(Some(&text)));
            groups.push(SharedGroup {
                shown_to,
                everybody,
                talks_to: talks_to.transpose()?,
                name: row.name,
                from_directory: row.from_directory,
                entry_id: row.entry_id,
                room: row.room.zip(row.room_id),
                ..SharedGroup::default()
            });
        }
        if let Some(group) = groups.last_mut() {
            group.members.extend(row.member);
            group.pending += u32::from(row.changes_due > 0);
        }
    }
    Ok(groups)
}
