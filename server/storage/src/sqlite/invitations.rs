//! Invitations on SQLite.

use async_trait::async_trait;
use rusqlite::{Connection, Params, params};

use super::accounts::{create, set_keys};
use super::sql::numbered;
use super::{Sqlite, all, execute, hooks, optional};
use crate::codec::encode_credentials;
use crate::groups::{MARK_ACCOUNT, split_names};
use crate::invitations::{ADD_GROUP, INHERIT_POLICY, JOIN_GROUPS, inherited_trust, usable};
use crate::{
    AccountId, AccountOrigin, Creator, Credentials, Error, HookEvent, InvitationKind,
    InvitationRecord, InvitationTerms, Invitations, PendingContact, Timestamp, Trust,
};

fn select(
    connection: &Connection,
    condition: &str,
    values: impl Params,
) -> Result<Vec<InvitationRecord>, Error> {
    let sql = format!(
        "SELECT id, kind, host, localpart, account, inviter, created_at, expires_at, extra_uses, note,
             (SELECT string_agg(g.name, '@') FROM invitation_group g WHERE g.invitation = id),
             created_by, creator_account, creator_token FROM invitation WHERE {condition}"
    );
    let records = all(connection, &sql, values, |row| {
        let kind = match InvitationKind::decode(row.get(1)?) {
            Ok(kind) => kind,
            Err(error) => return Ok(Err(error)),
        };
        Ok(Ok(InvitationRecord {
            id: row.get(0)?,
            kind,
            host: row.get(2)?,
            localpart: row.get(3)?,
            account: row.get::<_, Option<i64>>(4)?.map(AccountId),
            inviter: row.get(5)?,
            creator: match row.get::<_, Option<String>>(11)? {
                Some(name) => Some(Creator {
                    name,
                    account: row.get::<_, Option<i64>>(12)?.map(AccountId),
                    token: row.get(13)?,
                }),
                None => None,
            },
            created_at: Timestamp(row.get(6)?),
            expires_at: Timestamp(row.get(7)?),
            terms: InvitationTerms {
                extra_uses: row.get(8)?,
                note: row.get(9)?,
                groups: split_names(row.get(10)?),
            },
        }))
    })?;
    records.into_iter().collect()
}

#[async_trait]
impl Invitations for Sqlite {
    async fn invitation_add(&self, new: &InvitationRecord, limit: u32) -> Result<bool, Error> {
        let new = new.clone();
        let sql = "INSERT INTO invitation (id, kind, host, localpart, account, inviter, created_at, expires_at, extra_uses, note,
                       created_by, creator_account, creator_token)
                   SELECT ?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?10, ?11, ?12, ?13, ?14
                   WHERE (SELECT count(*) FROM invitation WHERE account = ?5 AND kind <> 2 AND expires_at > ?7) < ?9";
        self.write(move |connection| {
            let creator = new.creator.as_ref();
            let values = params![
                new.id,
                new.kind as i16,
                new.host,
                new.localpart,
                new.account.map(|account| account.0),
                new.inviter,
                new.created_at.0,
                new.expires_at.0,
                limit,
                new.terms.extra_uses,
                new.terms.note,
                creator.map(|creator| &creator.name),
                creator.and_then(|creator| creator.account).map(|id| id.0),
                creator.and_then(|creator| creator.token.as_ref())
            ];
            if execute(connection, sql, values)? == 0 {
                return Ok(false);
            }
            for group in &new.terms.groups {
                execute(
                    connection,
                    &numbered(ADD_GROUP),
                    [&new.id, &new.host, group],
                )?;
            }
            Ok(true)
        })
        .await
    }

    async fn invitation_get(&self, id: &str) -> Result<Option<InvitationRecord>, Error> {
        let (id, condition) = (id.to_owned(), concat!("id = ?1 AND ", usable!()));
        self.read(move |c| Ok(select(c, condition, [id])?.pop()))
            .await
    }

    async fn invitation_list(
        &self,
        host: Option<&str>,
        after: Option<(Timestamp, &str)>,
        now: Timestamp,
        limit: u32,
    ) -> Result<Vec<InvitationRecord>, Error> {
        let (at, id) = after.unwrap_or((Timestamp(i64::MAX), ""));
        let (host, id) = (host.map(str::to_owned), id.to_owned());
        let condition = "(?1 IS NULL OR host = ?1) AND state = 0 AND expires_at > ?2 AND (created_at, id) < (?3, ?4)
                         ORDER BY created_at DESC, id DESC LIMIT ?5";
        self.read(move |c| select(c, condition, params![host, now.0, at.0, id, limit]))
            .await
    }

    async fn invitation_reserves(
        &self,
        host: &str,
        localpart: &str,
        now: Timestamp,
    ) -> Result<bool, Error> {
        let (host, localpart) = (host.to_owned(), localpart.to_owned());
        let sql = "SELECT 1 FROM invitation WHERE host = ?1 AND localpart = ?2 AND kind <> 2 AND state = 0 AND expires_at > ?3";
        self.read(move |c| {
            Ok(optional(c, sql, params![host, localpart, now.0], |_| Ok(()))?.is_some())
        })
        .await
    }

    async fn invitation_revoke(&self, id: &str, host: Option<&str>) -> Result<bool, Error> {
        let (id, host) = (id.to_owned(), host.map(str::to_owned));
        let sql =
            "DELETE FROM invitation WHERE id = ?1 AND state = 0 AND (?2 IS NULL OR host = ?2)";
        self.write(move |c| Ok(execute(c, sql, params![id, host])? > 0))
            .await
    }

    async fn invitation_revoke_resets(&self, account: AccountId) -> Result<(), Error> {
        let sql = "DELETE FROM invitation WHERE account = ?1 AND kind = 2";
        self.write(move |c| execute(c, sql, [account.0]).map(drop))
            .await
    }

    async fn invitation_register(
        &self,
        id: &str,
        (host, localpart): (&str, &str),
        credentials: &Credentials,
        now: Timestamp,
        accounts_max: Option<u32>,
        events: &[HookEvent],
    ) -> Result<bool, Error> {
        let (id, host, localpart) = (id.to_owned(), host.to_owned(), localpart.to_owned());
        let (keys, events) = (encode_credentials(credentials), events.to_vec());
        let sql = concat!(
            "UPDATE invitation SET state = CASE WHEN extra_uses > 0 THEN 0 WHEN inviter IS NULL THEN 3 ELSE 1 END,
             extra_uses = max(extra_uses - 1, 0),
             contact = CASE WHEN inviter IS NOT NULL THEN ?3 || '@' || ?2 END
             WHERE id = ?1 AND kind <> 2 AND host = ?2 AND coalesce(localpart, ?3) = ?3 AND ",
            usable!(),
            " RETURNING ",
            inherited_trust!()
        );
        self.write(move |connection| {
            let used = optional(connection, sql, [&id, &host, &localpart], |row| row.get(0))?;
            let Some(new_since) = used else {
                return Ok(false);
            };
            let origin = AccountOrigin {
                trust: Trust::decode(new_since),
                ..AccountOrigin::default()
            };
            let account = create(
                connection,
                (&host, &localpart),
                &keys,
                &origin,
                now,
                accounts_max,
            )?;
            execute(
                connection,
                &numbered(INHERIT_POLICY),
                params![id, account.0],
            )?;
            if execute(
                connection,
                &numbered(JOIN_GROUPS),
                params![id, localpart, account.0],
            )? > 0
            {
                execute(connection, &numbered(MARK_ACCOUNT), [account.0])?;
            }
            hooks::insert(connection, &events).map(|()| true)
        })
        .await
    }

    async fn invitation_reset(
        &self,
        id: &str,
        account: AccountId,
        credentials: &Credentials,
        events: &[HookEvent],
    ) -> Result<bool, Error> {
        let (id, keys, events) = (
            id.to_owned(),
            encode_credentials(credentials),
            events.to_vec(),
        );
        let sql = concat!(
            "DELETE FROM invitation WHERE id = ?1 AND kind = 2 AND account = ?2 AND ",
            usable!()
        );
        self.write(move |c| {
            let is_usable = execute(c, sql, params![id, account.0])? > 0;
            hooks::insert_if(c, is_usable && set_keys(c, account, &keys)?, &events)
        })
        .await
    }

    async fn invitation_subscribe(
        &self,
        id: &str,
        inviter: AccountId,
        invitee: &str,
    ) -> Result<bool, Error> {
        let (id, invitee) = (id.to_owned(), invitee.to_owned());
        let sql = concat!(
            "UPDATE invitation SET state = 2, contact = ?3 WHERE id = ?1 AND kind = 1 AND account = ?2 AND ",
            usable!()
        );
        self.write(move |c| Ok(execute(c, sql, params![id, inviter.0, invitee])? > 0))
            .await
    }

    async fn invitation_pending(&self, limit: u32) -> Result<Vec<PendingContact>, Error> {
        let sql = "SELECT id, inviter, contact, state = 1 FROM invitation WHERE contact IS NOT NULL ORDER BY id LIMIT ?1";
        self.read(move |connection| {
            all(connection, sql, [limit], |row| {
                Ok(PendingContact {
                    id: row.get(0)?,
                    inviter: row.get(1)?,
                    invitee: row.get(2)?,
                    has_registered: row.get(3)?,
                })
            })
        })
        .await
    }

    async fn invitation_finish(&self, id: &str) -> Result<(), Error> {
        let id = id.to_owned();
        let sql =
            "UPDATE invitation SET state = 3, contact = NULL WHERE id = ?1 AND contact IS NOT NULL";
        self.write(move |c| execute(c, sql, [id]).map(drop)).await
    }

    async fn invitation_sweep(&self, before: Timestamp, limit: u32) -> Result<u64, Error> {
        let sql = "DELETE FROM invitation WHERE id IN
                   (SELECT id FROM invitation WHERE expires_at < ?1 AND contact IS NULL LIMIT ?2)";
        self.write(move |c| Ok(execute(c, sql, params![before.0, limit])? as u64))
            .await
    }
}
