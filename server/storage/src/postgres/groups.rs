//! Shared groups on PostgreSQL.

use async_trait::async_trait;
use sqlx::postgres::PgRow;

use super::pool::Lease;
use super::{Postgres, flag, get};
use crate::groups::{self, MemberRow, collect};
use crate::{AccountId, Error, GroupProgress, Groups, SharedGroup};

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
        })
    };
    Ok(collect(
        rows.iter().map(member).collect::<Result<_, Error>>()?,
    ))
}

async fn put(
    lease: &mut Lease,
    host: &str,
    name: &str,
    group: Option<&SharedGroup>,
) -> Result<(), Error> {
    // The removal of an account locks its row before its memberships. The opposite order could deadlock with it.
    let lock = "SELECT 1 FROM account WHERE id IN (SELECT account FROM group_member WHERE host = $1 AND name = $2
                UNION SELECT id FROM account WHERE host = $1 AND localpart = ANY($3)) ORDER BY id FOR KEY SHARE";
    let members = group.map(|group| group.members.clone()).unwrap_or_default();
    let statement = sqlx::query(lock).bind(host).bind(name).bind(members);
    lease.execute(statement).await?;
    for sql in groups::REMOVE {
        lease
            .execute(sqlx::query(sql).bind(host).bind(name))
            .await?;
    }
    let Some(group) = group else { return Ok(()) };
    let statement = sqlx::query(groups::INSERT)
        .bind(host)
        .bind(name)
        .bind(i16::from(group.from_directory))
        .bind(group.room.as_ref().map(|(room, _)| room.as_str()))
        .bind(group.room.as_ref().map(|(_, id)| id.0))
        .bind(group.entry_id.as_deref());
    lease.execute(statement).await?;
    let sql = "INSERT INTO group_member (host, name, localpart, account) SELECT host, $2, localpart, id FROM account
               WHERE host = $1 AND localpart = ANY($3)";
    let statement = sqlx::query(sql).bind(host).bind(name).bind(&group.members);
    lease.execute(statement).await?;
    let statement = sqlx::query(groups::MARK_MEMBERS_PENDING)
        .bind(host)
        .bind(name);
    lease.execute(statement).await.map(drop)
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

    async fn groups_of(&self, account: AccountId) -> Result<Vec<SharedGroup>, Error> {
        let statement = sqlx::query(groups::OF_ACCOUNT).bind(account.0);
        read(&self.all(statement).await?)
    }

    async fn group_put(
        &self,
        host: &str,
        name: &str,
        group: Option<&SharedGroup>,
    ) -> Result<(), Error> {
        let mut lease = self.begin().await?;
        let result = put(&mut lease, host, name, group).await;
        lease.end(result).await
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
