//! Invitations on SQLite.
//!
//! The `kind` 2 is a password reset link. `state` is 0 while an invitation can be used, 1 if the new account (`contact`) still
//! has to become a contact of the inviter, and 3 if nothing is left to do. `usable!` requires the state 0, and that the
//! invitation's account is not disabled.

use async_trait::async_trait;
use rusqlite::params;

use super::accounts::{create, set_keys};
use super::sql::numbered;
use super::{Sqlite, execute, hooks, optional};
use crate::codec::encode_credentials;
use crate::groups::MARK_ACCOUNT;
use crate::invitations::{
    ADD_GROUP, ADD_REGISTRATION, INHERIT_POLICY, JOIN_GROUPS, RECORD_CHOSEN_NAME, inherited_trust,
    places_taken, usable, use_row_id,
};
use crate::{
    AccountId, AccountOrigin, Credentials, Error, HookEvent, InvitationLimit, InvitationRecord,
    Invitations, Timestamp, Trust,
};

#[async_trait]
impl Invitations for Sqlite {
    async fn invitation_add(
        &self,
        new: &InvitationRecord,
        limit: InvitationLimit,
    ) -> Result<bool, Error> {
        let new = new.clone();
        let sql = concat!(
            "INSERT INTO invitation (id, kind, host, localpart, account, inviter, created_at, expires_at, extra_uses, note,
                 created_by, creator_account, creator_token, room)
             SELECT ?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?10, ?11, ?12, ?13, ?14, ?15 WHERE (",
            places_taken!("?5", "?7", "?16"),
            ") + ?10 < ?9"
        );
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
                limit.places,
                new.terms.extra_uses,
                new.terms.note,
                creator.map(|creator| &creator.name),
                creator.and_then(|creator| creator.account).map(|id| id.0),
                creator.and_then(|creator| creator.token.as_ref()),
                new.terms.room.map(|room| room.0),
                limit.used_since.0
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
        // Consumes one use, and fails if the invitation is for another host or name. It returns the inviter's `new_since`, so
        // that the new account gets the same spam limits.
        let sql = concat!(
            "UPDATE invitation SET state = CASE WHEN extra_uses > 0 THEN 0 WHEN inviter IS NULL THEN 3 ELSE 1 END,
             extra_uses = max(extra_uses - 1, 0),
             contact = CASE WHEN inviter IS NOT NULL AND extra_uses = 0 THEN ?3 || '@' || ?2 END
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
                &host,
                &localpart,
                &keys,
                &origin,
                now,
                accounts_max,
            )?;
            let chosen = crate::chosen_name_key(&host, account);
            execute(
                connection,
                &numbered(RECORD_CHOSEN_NAME),
                params![id, chosen, vec![1_u8]],
            )?;
            let invitee = format!("{localpart}@{host}");
            let use_row = use_row_id(&id, &invitee);
            execute(
                connection,
                &numbered(ADD_REGISTRATION),
                [&id, &use_row, &invitee],
            )?;
            // The inviter's contact policy applies too, or she could escape it by inviting herself.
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
                // Records that the new groups still have to be applied to the account.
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
}
