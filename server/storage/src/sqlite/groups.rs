//! Shared groups on SQLite.

use async_trait::async_trait;
use rusqlite::{Connection, Params, params, params_from_iter};

use super::sql::numbered;
use super::{Sqlite, all, execute, optional};
use crate::codec::decode_strings;
use crate::groups::writes::{self, Write};
use crate::groups::{self, MemberRow, collect};
use crate::{AccountId, ContactPolicy, Error, GroupPerson, GroupProgress, Groups, SharedGroup};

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
            contact_policy: row.get(7)?,
            viewers: row.get(8)?,
        })
    });
    collect(rows?)
}

async fn run(database: &Sqlite, host: &str, statements: Vec<Write>) -> Result<(), Error> {
    let host = Some(host.to_owned());
    database
        .write(move |c| {
            for (sql, values) in &statements {
                let sql = numbered(&sql.replace(writes::NAMES, "json_each($3)"));
                execute(
                    c,
                    &sql,
                    params_from_iter(std::iter::once(&host).chain(values)),
                )?;
            }
            Ok(())
        })
        .await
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

    async fn group_put(
        &self,
        host: &str,
        name: &str,
        group: Option<&SharedGroup>,
    ) -> Result<(), Error> {
        run(self, host, writes::put(name, group)).await
    }

    async fn group_memberships(&self, account: AccountId) -> Result<Vec<SharedGroup>, Error> {
        self.read(move |c| select(c, groups::MEMBERSHIPS, [account.0]))
            .await
    }

    async fn group_edit(
        &self,
        host: &str,
        before: Option<&SharedGroup>,
        after: &SharedGroup,
    ) -> Result<(), Error> {
        run(self, host, writes::edit(before, after)).await
    }

    async fn group_hosts(&self) -> Result<Vec<String>, Error> {
        self.read(|c| all(c, groups::HOSTS, [], |row| row.get(0)))
            .await
    }

    async fn group_people(&self, host: &str, others_max: u32) -> Result<Vec<GroupPerson>, Error> {
        let (sql, host) = (numbered(groups::PEOPLE), host.to_owned());
        let people = self.read(move |c| {
            all(c, &sql, params![host, others_max], |row| {
                let (id, localpart, name) = (AccountId(row.get(0)?), row.get(1)?, row.get(2)?);
                let card = decode_strings(&row.get::<_, String>(3)?);
                Ok(card.map(|card| GroupPerson {
                    id,
                    localpart,
                    name,
                    card,
                }))
            })
        });
        people.await?.into_iter().collect()
    }

    async fn group_affiliation(&self, room: AccountId, jid: &str) -> Result<Option<String>, Error> {
        let (sql, jid) = (numbered(groups::AFFILIATION), jid.to_owned());
        self.read(move |c| optional(c, &sql, params![room.0, jid], |row| row.get(0)))
            .await
    }

    async fn group_mark_outdated(&self) -> Result<(), Error> {
        self.write(|c| execute(c, groups::MARK_OUTDATED, []).map(drop))
            .await
    }

    async fn host_policy(&self, host: &str) -> Result<ContactPolicy, Error> {
        let (sql, host) = (numbered(groups::HOST_POLICY), host.to_owned());
        let text: Option<String> = self
            .read(move |c| optional(c, &sql, [host], |row| row.get(0)))
            .await?;
        ContactPolicy::decode(text.as_deref())
    }

    async fn host_policy_put(&self, host: &str, policy: &ContactPolicy) -> Result<(), Error> {
        run(self, host, vec![writes::host_policy(policy)]).await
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
                    is_due: row.get(2)?,
                    published: row.get(3)?,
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
