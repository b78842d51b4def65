//! Shared groups on SQLite.

use async_trait::async_trait;
use rusqlite::{Connection, Params, params};

use super::{Sqlite, all, execute, optional};
use crate::codec::encode_strings;
use crate::groups::{self, MemberRow, collect};
use crate::{AccountId, Error, GroupProgress, Groups, SharedGroup};

/// Converts the placeholders of a shared statement from `$n` to SQLite's `?n`.
pub(super) fn numbered(sql: &str) -> String {
    sql.replace('$', "?")
}

fn select(
    connection: &Connection,
    sql: &str,
    params: impl Params,
) -> Result<Vec<SharedGroup>, Error> {
    let rows = all(connection, &numbered(sql), params, |row| {
        Ok(MemberRow {
            name: row.get(0)?,
            from_directory: row.get(1)?,
            room: row.get(2)?,
            room_id: row.get(3)?,
            member: row.get(4)?,
            changes_due: row.get(5)?,
            entry_id: row.get(6)?,
        })
    });
    rows.map(collect)
}

#[async_trait]
impl Groups for Sqlite {
    async fn group_list(
        &self,
        host: &str,
        first: &str,
        limit: u32,
    ) -> Result<Vec<SharedGroup>, Error> {
        let (host, first) = (host.to_owned(), first.to_owned());
        self.read(move |c| select(c, groups::LIST, params![host, first, limit]))
            .await
    }

    async fn groups_of(&self, account: AccountId) -> Result<Vec<SharedGroup>, Error> {
        self.read(move |c| select(c, groups::OF_ACCOUNT, [account.0]))
            .await
    }

    async fn group_put(
        &self,
        host: &str,
        name: &str,
        group: Option<&SharedGroup>,
    ) -> Result<(), Error> {
        let (host, name, group) = (host.to_owned(), name.to_owned(), group.cloned());
        self.write(move |c| {
            for sql in groups::REMOVE {
                execute(c, &numbered(sql), [&host, &name])?;
            }
            let Some(group) = group else { return Ok(()) };
            let (room, id) = group.room.map(|(room, id)| (room, id.0)).unzip();
            let values = params![host, name, group.from_directory, room, id, group.entry_id];
            execute(c, &numbered(groups::INSERT), values)?;
            let sql = "INSERT INTO group_member (host, name, localpart, account) SELECT host, ?2, localpart, id FROM account
                       WHERE host = ?1 AND localpart IN (SELECT value FROM json_each(?3))";
            execute(c, sql, params![host, name, encode_strings(&group.members)])?;
            execute(c, &numbered(groups::MARK_MEMBERS_PENDING), [&host, &name]).map(drop)
        })
        .await
    }

    async fn groups_with_removed(&self, limit: u32) -> Result<Vec<(String, String)>, Error> {
        let sql = numbered(groups::WITH_REMOVED);
        self.read(move |c| all(c, &sql, [limit], |row| Ok((row.get(0)?, row.get(1)?))))
            .await
    }

    async fn group_due(
        &self,
        after: AccountId,
        limit: u32,
    ) -> Result<Vec<(AccountId, String)>, Error> {
        self.read(move |c| {
            all(c, &numbered(groups::DUE), params![after.0, limit], |row| {
                Ok((AccountId(row.get(0)?), row.get(1)?))
            })
        })
        .await
    }

    async fn group_progress(&self, account: AccountId) -> Result<Option<GroupProgress>, Error> {
        self.read(move |c| {
            optional(c, &numbered(groups::PROGRESS), [account.0], |row| {
                Ok(GroupProgress {
                    changed: row.get(0)?,
                    rooms: row.get(1)?,
                })
            })
        })
        .await
    }

    async fn group_progress_put(
        &self,
        account: AccountId,
        applied: i64,
        rooms: &str,
    ) -> Result<(), Error> {
        let (sql, rooms) = (numbered(groups::PROGRESS_PUT), rooms.to_owned());
        self.write(move |c| execute(c, &sql, params![account.0, applied, rooms]).map(drop))
            .await
    }
}
