//! The changes to invitations that need a transaction on PostgreSQL. The plain queries are in the crate's `invitations.rs`.
//!
//! The column `kind` is 0 for a new account, 1 for a contact, and 2 for a password reset. `account` is the inviter, or the
//! account to reset. `inviter` is the JID that becomes a contact of the invitee, if any.
//!
//! `state` is 0 while the invitation has uses left, and `extra_uses` counts those after the next one. If there is an inviter, the
//! state becomes 1 if the last use is a registration, or 2 if it is a subscription request, and `contact` gets the invitee's JID.
//! It becomes 3 once both are in each other's rosters, or directly after the last use if there is no inviter.
//!
//! `usable!()` is the SQL condition that the state is 0 and `account` is not disabled. It does not check the expiry, because
//! XEP-0445 §4 checks that only when the token is presented.

use async_trait::async_trait;

use super::accounts::{create, create_within, set_keys};
use super::pool::PooledConnection;
use super::{Postgres, get, hooks};
use crate::groups::MARK_ACCOUNT;
use crate::invitations::{
    ADD_GROUP, ADD_REGISTRATION, INHERIT_POLICY, JOIN_GROUPS, RECORD_CHOSEN_NAME, inherited_trust,
    places_taken, usable, use_row_id,
};
use crate::{
    AccountId, AccountOrigin, Credentials, Error, HookEvent, InvitationLimit, InvitationRecord,
    Invitations, Timestamp, Trust,
};

/// Locks the account to serialise changes to its invitations. Removing an account also locks it before its invitations.
async fn lock(pooled: &mut PooledConnection, account: AccountId) -> Result<(), Error> {
    let sql = "SELECT 1 FROM account WHERE id = $1 FOR NO KEY UPDATE";
    let statement = sqlx::query(sql).bind(account.0);
    pooled.execute(statement).await.map(drop)
}

/// Stores an invitation, unless it would exceed its inviter's limit. The lock keeps concurrent calls from exceeding it together.
async fn add(
    pooled: &mut PooledConnection,
    new: &InvitationRecord,
    limit: InvitationLimit,
) -> Result<bool, Error> {
    if let Some(account) = new.account {
        lock(pooled, account).await?;
    }
    let sql = concat!(
        "INSERT INTO invitation (id, kind, host, localpart, account, inviter, created_at, expires_at, extra_uses, note,
             created_by, creator_account, creator_token, room)
         SELECT $1, $2, $3, $4, $5, $6, $7, $8, $10, $11, $12, $13, $14, $15 WHERE (",
        places_taken!("$5", "$7", "$16"),
        ") + $10 < $9 RETURNING id"
    );
    let creator = new.creator.as_ref();
    let statement = sqlx::query(sql)
        .bind(&new.id)
        .bind(new.kind as i16)
        .bind(&new.host)
        .bind(&new.localpart)
        .bind(new.account.map(|account| account.0))
        .bind(&new.inviter)
        .bind(new.created_at.0)
        .bind(new.expires_at.0)
        .bind(i64::from(limit.places))
        .bind(i64::from(new.terms.extra_uses))
        .bind(&new.terms.note)
        .bind(creator.map(|creator| creator.name.as_str()))
        .bind(creator.and_then(|creator| creator.account).map(|id| id.0))
        .bind(creator.and_then(|creator| creator.token.as_deref()))
        .bind(new.terms.room.map(|room| room.0))
        .bind(limit.used_since.0);
    if pooled.optional(statement).await?.is_none() {
        return Ok(false);
    }
    for group in &new.terms.groups {
        let statement = sqlx::query(ADD_GROUP).bind(&new.id).bind(&new.host);
        pooled.execute(statement.bind(group)).await?;
    }
    Ok(true)
}

/// Uses an invitation once, creates the account, and adds it to the invitation's groups. Returns false if the invitation is not
/// usable for this name. A concurrent registration waits at the `UPDATE`, and then sees the uses that are left.
async fn register(
    pooled: &mut PooledConnection,
    id: &str,
    (host, localpart): (&str, &str),
    credentials: &Credentials,
    now: Timestamp,
    accounts_max: Option<u32>,
) -> Result<bool, Error> {
    // A use row refers to the inviter. Her removal locks her account before her invitations, so this must do the same.
    let inviter = "SELECT 1 FROM account WHERE id = (SELECT account FROM invitation WHERE id = $1) FOR KEY SHARE";
    pooled.execute(sqlx::query(inviter).bind(id)).await?;

    // All expressions see the row as it was before the update. If the invitation has a `localpart`, only that name may register.
    // `inherited_trust!()` selects the inviter's trust, which says whether the spam limits for new accounts apply.
    let sql = concat!(
        "UPDATE invitation SET state = CASE WHEN extra_uses > 0 THEN 0 WHEN inviter IS NULL THEN 3 ELSE 1 END,
         extra_uses = greatest(extra_uses - 1, 0),
         contact = CASE WHEN inviter IS NOT NULL AND extra_uses = 0 THEN $3 || '@' || $2 END
         WHERE id = $1 AND kind <> 2 AND host = $2 AND coalesce(localpart, $3) = $3 AND ",
        usable!(),
        " RETURNING ",
        inherited_trust!()
    );
    let statement = sqlx::query(sql).bind(id).bind(host).bind(localpart);
    let Some(used) = pooled.optional(statement).await? else {
        return Ok(false);
    };
    // The invitee inherits the inviter's trust and contact policy, so that nobody can evade them by inviting themselves.
    let origin = AccountOrigin {
        trust: Trust::decode(get(&used, 0)?),
        ..AccountOrigin::default()
    };
    let statement = create(host, localpart, credentials, &origin, now);
    let account = create_within(pooled, statement, host, accounts_max).await?;
    let chosen = sqlx::query(RECORD_CHOSEN_NAME)
        .bind(id)
        .bind(crate::chosen_name_key(host, account));
    pooled.execute(chosen.bind(vec![1_u8])).await?;
    let invitee = format!("{localpart}@{host}");
    let use_row = sqlx::query(ADD_REGISTRATION)
        .bind(id)
        .bind(use_row_id(id, &invitee));
    pooled.execute(use_row.bind(invitee)).await?;
    let inherit = sqlx::query(INHERIT_POLICY).bind(id).bind(account.0);
    pooled.execute(inherit).await?;
    // The lock keeps the groups from being renamed or removed meanwhile.
    let groups = "SELECT 1 FROM invitation_group WHERE invitation = $1 FOR SHARE";
    if !pooled.all(sqlx::query(groups).bind(id)).await?.is_empty() {
        let statement = sqlx::query(JOIN_GROUPS).bind(id).bind(localpart);
        pooled.execute(statement.bind(account.0)).await?;
        // `MARK_ACCOUNT` queues the background work that adds the new account to the groups' rooms.
        pooled
            .execute(sqlx::query(MARK_ACCOUNT).bind(account.0))
            .await?;
    }
    Ok(true)
}

/// Deletes a password reset link, and replaces the account's keys. Returns false if the link is not usable for this account.
async fn reset(
    pooled: &mut PooledConnection,
    id: &str,
    account: AccountId,
    credentials: &Credentials,
) -> Result<bool, Error> {
    lock(pooled, account).await?;
    let sql = concat!(
        "DELETE FROM invitation WHERE id = $1 AND kind = 2 AND account = $2 AND ",
        usable!(),
        " RETURNING id"
    );
    let statement = sqlx::query(sql).bind(id).bind(account.0);
    if pooled.optional(statement).await?.is_none() {
        return Ok(false);
    }
    let changed = pooled.optional(set_keys(account, credentials)).await?;
    Ok(changed.is_some())
}

#[async_trait]
impl Invitations for Postgres {
    async fn invitation_add(
        &self,
        new: &InvitationRecord,
        limit: InvitationLimit,
    ) -> Result<bool, Error> {
        let mut pooled = self.begin().await?;
        let result = add(&mut pooled, new, limit).await;
        pooled.end(result).await
    }

    async fn invitation_register(
        &self,
        id: &str,
        name: (&str, &str),
        credentials: &Credentials,
        now: Timestamp,
        accounts_max: Option<u32>,
        events: &[HookEvent],
    ) -> Result<bool, Error> {
        let mut pooled = self.begin().await?;
        let result = register(&mut pooled, id, name, credentials, now, accounts_max).await;
        hooks::end_with(&mut pooled, result, events).await
    }

    async fn invitation_reset(
        &self,
        id: &str,
        account: AccountId,
        credentials: &Credentials,
        events: &[HookEvent],
    ) -> Result<bool, Error> {
        let mut pooled = self.begin().await?;
        let result = reset(&mut pooled, id, account, credentials).await;
        hooks::end_with(&mut pooled, result, events).await
    }
}
