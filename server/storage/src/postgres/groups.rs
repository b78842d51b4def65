//! Shared groups on PostgreSQL.

use async_trait::async_trait;
use sqlx::AssertSqlSafe;
use sqlx::postgres::PgRow;

use super::pool::{Lease, Statement};
use super::{Postgres, flag, get, scalar};
use crate::codec::decode_strings;
use crate::groups::writes::{self, Write};
use crate::groups::{self, MemberRow, collect};
use crate::{AccountId, ContactPolicy, Error, GroupPerson, GroupProgress, Groups, SharedGroup};

fn read(rows: &[PgRow]) -> Result<Vec<SharedGroup>, Error> {
    let member = |row: &PgRow| {
        Ok(MemberRow {
            name: get(row, 0)?,
            from_directory: flag(row, 1)?,
            room: get(row, 2)?,
            room_id: get(row, 3)?,
            member: get(row, 4)?,
            changes_due: get(row, 5)?,
            entry_id: get(row, 6)?,
            contact_policy: get(row, 7)?,
            viewers: get(row, 8)?,
        })
    };
    collect(rows.iter().map(member).collect::<Result<_, Error>>()?)
}

fn bound(host: &str, (sql, values): Write) -> Statement<'_> {
    let sql = sql.replace(writes::NAMES, "json_array_elements_text($3::json)");
    let statement = sqlx::query(AssertSqlSafe(sql)).bind(host);
    values
        .into_iter()
        .fold(statement, |statement, value| statement.bind(value))
}

/// Locks a group and its old and new members, and then runs the statements that change the group.
async fn put(
    lease: &mut Lease,
    host: &str,
    name: &str,
    group: Option<&SharedGroup>,
    statements: Vec<Write>,
) -> Result<(), Error> {
    let lock = "SELECT 1 FROM shared_group WHERE host = $1 AND name = $2 FOR UPDATE";
    lease
        .execute(sqlx::query(lock).bind(host).bind(name))
        .await?;
    // The removal of an account locks its row before its memberships. The opposite order could deadlock with it.
    let lock = "SELECT 1 FROM account WHERE id IN (SELECT account FROM group_member WHERE host = $1 AND name = $2
                UNION SELECT id FROM account WHERE host = $1 AND localpart = ANY($3)) ORDER BY id FOR KEY SHARE";
    let members = group.map(|group| group.members.clone()).unwrap_or_default();
    let statement = sqlx::query(lock).bind(host).bind(name).bind(members);
    lease.execute(statement).await?;
    for write in statements {
        lease.execute(bound(host, write)).await?;
    }
    Ok(())
}

#[async_trait]
impl Groups for Postgres {
    async fn group_list(
        &self,
        host: &str,
        first: &str,
        limit: u32,
    ) -> Result<Vec<SharedGroup>, Error> {
        let statement = sqlx::query(groups::LIST).bind(host).bind(first);
        read(&self.all(statement.bind(i64::from(limit))).await?)
    }

    async fn group_put(
        &self,
        host: &str,
        name: &str,
        group: Option<&SharedGroup>,
    ) -> Result<(), Error> {
        let mut lease = self.begin().await?;
        let result = put(&mut lease, host, name, group, writes::put(name, group)).await;
        lease.end(result).await
    }

    async fn group_memberships(&self, account: AccountId) -> Result<Vec<SharedGroup>, Error> {
        read(
            &self
                .all(sqlx::query(groups::MEMBERSHIPS).bind(account.0))
                .await?,
        )
    }

    async fn group_edit(
        &self,
        host: &str,
        before: Option<&SharedGroup>,
        after: &SharedGroup,
    ) -> Result<(), Error> {
        let (name, statements) = (&before.unwrap_or(after).name, writes::edit(before, after));
        let mut lease = self.begin().await?;
        let result = put(&mut lease, host, name, Some(after), statements).await;
        lease.end(result).await
    }

    async fn group_hosts(&self) -> Result<Vec<String>, Error> {
        let rows = self.all(sqlx::query(groups::HOSTS)).await?;
        rows.iter().map(|row| get(row, 0)).collect()
    }

    async fn group_people(&self, host: &str, others_max: u32) -> Result<Vec<GroupPerson>, Error> {
        let statement = sqlx::query(groups::PEOPLE)
            .bind(host)
            .bind(i64::from(others_max));
        let rows = self.all(statement).await?;
        let person = |row: &PgRow| {
            Ok(GroupPerson {
                id: AccountId(get(row, 0)?),
                localpart: get(row, 1)?,
                name: get(row, 2)?,
                card: decode_strings(get(row, 3)?)?,
            })
        };
        rows.iter().map(person).collect()
    }

    async fn group_affiliation(&self, room: AccountId, jid: &str) -> Result<Option<String>, Error> {
        let statement = sqlx::query(groups::AFFILIATION).bind(room.0).bind(jid);
        scalar(self.optional(statement).await?)
    }

    async fn group_mark_outdated(&self) -> Result<(), Error> {
        self.write(sqlx::query(groups::MARK_OUTDATED))
            .await
            .map(drop)
    }

    async fn host_policy(&self, host: &str) -> Result<ContactPolicy, Error> {
        let row = self
            .optional(sqlx::query(groups::HOST_POLICY).bind(host))
            .await?;
        ContactPolicy::decode(scalar::<String>(row)?.as_deref())
    }

    async fn host_policy_put(&self, host: &str, policy: &ContactPolicy) -> Result<(), Error> {
        self.write(bound(host, writes::host_policy(policy)))
            .await
            .map(drop)
    }

    async fn groups_with_removed(&self, limit: u32) -> Result<Vec<(String, String)>, Error> {
        let statement = sqlx::query(groups::WITH_REMOVED).bind(i64::from(limit));
        let rows = self.all(statement).await?;
        rows.iter()
            .map(|row| Ok((get(row, 0)?, get(row, 1)?)))
            .collect()
    }

    async fn group_due(
        &self,
        after: AccountId,
        limit: u32,
    ) -> Result<Vec<(AccountId, String)>, Error> {
        let statement = sqlx::query(groups::DUE).bind(after.0);
        let rows = self.all(statement.bind(i64::from(limit))).await?;
        rows.iter()
            .map(|row| Ok((AccountId(get(row, 0)?), get(row, 1)?)))
            .collect()
    }

    async fn group_progress(&self, account: AccountId) -> Result<Option<GroupProgress>, Error> {
        let statement = sqlx::query(groups::PROGRESS).bind(account.0);
        let Some(row) = self.optional(statement).await? else {
            return Ok(None);
        };
        Ok(Some(GroupProgress {
            changed: get(&row, 0)?,
            rooms: get(&row, 1)?,
            is_due: get(&row, 2)?,
            published: get(&row, 3)?,
        }))
    }

    async fn group_progress_put(
        &self,
        account: AccountId,
        applied: i64,
        rooms: &str,
    ) -> Result<(), Error> {
        let statement = sqlx::query(groups::PROGRESS_PUT).bind(account.0);
        self.write(statement.bind(applied).bind(rooms))
            .await
            .map(drop)
    }
}
