//! RFC 6121 §2: rosters and pending subscription requests on PostgreSQL.

use std::collections::HashMap;

use async_trait::async_trait;
use sqlx::AssertSqlSafe;
use sqlx::postgres::PgRow;

use super::pool::PooledConnection;
use super::sql::bind;
use super::{NOW_US, Postgres, flag, get, scalar};
use crate::codec::{decode_strings, decode_subscription, encode_strings, encode_subscription};
use crate::revocations::GroupChanges;
use crate::roster::{REMOVALS_MAX, changes_after, check_expectation, decode_shared, encode_shared};
use crate::sql::Dialect;
use crate::{
    AccountId, Error, Expect, PendingRequest, Roster, RosterChange, RosterItem, RosterSnapshot,
    Timestamp,
};

macro_rules! items {
    ($condition:literal) => {
        concat!(
            "SELECT jid, name, contact_groups, subscription, ask, approved, hidden, version, shared FROM roster WHERE ",
            $condition
        )
    };
}

fn item(row: &PgRow) -> Result<RosterItem, Error> {
    Ok(RosterItem {
        jid: get(row, 0)?,
        name: get(row, 1)?,
        groups: decode_strings(get(row, 2)?)?,
        subscription: decode_subscription(get(row, 3)?)?,
        ask: flag(row, 4)?,
        approved: flag(row, 5)?,
        hidden: flag(row, 6)?,
        version: get(row, 7)?,
        shared: decode_shared(get(row, 8)?)?,
    })
}

async fn find(
    pooled: &mut PooledConnection,
    account: AccountId,
    jid: &str,
) -> Result<Option<RosterItem>, Error> {
    let row = pooled
        .optional(
            sqlx::query(items!("account = $1 AND jid = $2"))
                .bind(account.0)
                .bind(jid),
        )
        .await?;
    row.as_ref().map(item).transpose()
}

/// The roster's version, and its floor.
async fn versions(pooled: &mut PooledConnection, account: AccountId) -> Result<(i64, i64), Error> {
    let sql = "SELECT roster_version, roster_floor FROM account WHERE id = $1";
    let row = pooled.optional(sqlx::query(sql).bind(account.0)).await?;
    row.map_or(Ok((0, 0)), |row| Ok((get(&row, 0)?, get(&row, 1)?)))
}

/// Advances the roster version and returns it. This also locks the account's row, which serialises changes to the roster.
/// Versions follow the time, so that none is reused after a restore, or by a new account of the same name.
async fn next_version(pooled: &mut PooledConnection, account: AccountId) -> Result<i64, Error> {
    let sql = format!(
        "UPDATE account SET roster_version = greatest(roster_version + 1, {NOW_US}) WHERE id = $1 RETURNING roster_version"
    );
    let statement = sqlx::query(AssertSqlSafe(sql)).bind(account.0);
    scalar(pooled.optional(statement).await?)?
        .ok_or(Error::Conflict("the account no longer exists"))
}

#[async_trait]
impl Roster for Postgres {
    async fn roster_items(&self, account: AccountId) -> Result<RosterSnapshot, Error> {
        // One statement reads the items and the version, so that they are consistent.
        let sql = "SELECT r.jid, r.name, r.contact_groups, r.subscription, r.ask, r.approved, r.hidden, r.version,
                   r.shared, a.roster_version FROM account a LEFT JOIN roster r ON r.account = a.id WHERE a.id = $1 ORDER BY r.jid";
        let rows = self.all(sqlx::query(sql).bind(account.0)).await?;
        let mut snapshot = RosterSnapshot::default();
        for row in &rows {
            snapshot.version = get(row, 9)?;
            if get::<Option<&str>>(row, 0)?.is_some() {
                snapshot.items.push(item(row)?);
            }
        }
        Ok(snapshot)
    }

    async fn roster_items_of_all(
        &self,
        accounts: &[AccountId],
        items_max: u32,
    ) -> Result<Vec<Option<Vec<RosterItem>>>, Error> {
        let sql = "SELECT r.jid, r.name, r.contact_groups, r.subscription, r.ask, r.approved, r.hidden, r.version, r.shared, a.place
                   FROM unnest($1::bigint[]) WITH ORDINALITY a (id, place),
                   LATERAL (SELECT * FROM roster WHERE account = a.id ORDER BY jid LIMIT $2 + 1) r ORDER BY a.place, r.jid";
        let ids: Vec<_> = accounts.iter().map(|account| account.0).collect();
        let statement = sqlx::query(sql).bind(ids).bind(i64::from(items_max));

        let mut rosters = vec![Vec::new(); accounts.len()];
        for row in &self.all(statement).await? {
            rosters[get::<i64>(row, 9)? as usize - 1].push(item(row)?);
        }
        let if_whole = |items: Vec<_>| (items.len() <= items_max as usize).then_some(items);
        Ok(rosters.into_iter().map(if_whole).collect())
    }

    async fn roster_item(
        &self,
        account: AccountId,
        jid: &str,
    ) -> Result<Option<RosterItem>, Error> {
        find(&mut self.login.acquire().await?, account, jid).await
    }

    async fn roster_changes(
        &self,
        account: AccountId,
        since: i64,
    ) -> Result<Option<Vec<RosterChange>>, Error> {
        let mut pooled = self.login.acquire().await?;
        pooled.begin_snapshot().await?;
        let result = changes(&mut pooled, account, since).await;
        pooled.end(result).await
    }

    async fn roster_put(
        &self,
        account: AccountId,
        item: &RosterItem,
        expect: Expect,
        items_max: u32,
    ) -> Result<i64, Error> {
        let mut pooled = self.begin().await?;
        let result = put(&mut pooled, account, item, expect, items_max).await;
        pooled.end(result).await
    }

    async fn roster_remove(&self, account: AccountId, jid: &str) -> Result<Option<i64>, Error> {
        let mut pooled = self.begin().await?;
        let result = remove(&mut pooled, account, jid).await;
        pooled.end(result).await
    }

    async fn roster_write(
        &self,
        account: AccountId,
        version: i64,
        put: &[RosterItem],
        remove: &[String],
    ) -> Result<i64, Error> {
        let mut pooled = self.begin().await?;
        let result = write_all(&mut pooled, account, version, put, remove).await;
        pooled.end(result).await
    }

    async fn pending_put(
        &self,
        account: AccountId,
        request: &PendingRequest,
        pending_max: u32,
    ) -> Result<bool, Error> {
        let mut pooled = self.begin().await?;
        let result = put_pending(&mut pooled, account, request, pending_max).await;
        pooled.end(result).await
    }

    async fn pending_list(&self, account: AccountId) -> Result<Vec<PendingRequest>, Error> {
        let sql =
            "SELECT sender, stanza, at FROM pending_request WHERE account = $1 ORDER BY at, sender";
        let rows = self.all(sqlx::query(sql).bind(account.0)).await?;
        rows.iter()
            .map(|row| {
                let stanza: Vec<u8> = get(row, 1)?;
                Ok(PendingRequest {
                    from: get(row, 0)?,
                    stanza: stanza.into(),
                    at: Timestamp(get(row, 2)?),
                })
            })
            .collect()
    }

    async fn pending_has(&self, account: AccountId, from: &str) -> Result<bool, Error> {
        let sql = "SELECT 1 FROM pending_request WHERE account = $1 AND sender = $2";
        let found = self.optional(sqlx::query(sql).bind(account.0).bind(from));
        Ok(found.await?.is_some())
    }

    async fn pending_remove(&self, account: AccountId, from: &str) -> Result<bool, Error> {
        let sql = "DELETE FROM pending_request WHERE account = $1 AND sender = $2 RETURNING 1";
        Ok(!self
            .write(sqlx::query(sql).bind(account.0).bind(from))
            .await?
            .is_empty())
    }
}

async fn changes(
    pooled: &mut PooledConnection,
    account: AccountId,
    since: i64,
) -> Result<Option<Vec<RosterChange>>, Error> {
    let (version, floor) = versions(pooled, account).await?;
    if since < floor || since > version {
        return Ok(None);
    }
    // The change at `since` itself is read too, so that `changes_after` can check that this roster really had that version.
    let sql = items!("account = $1 AND version >= $2");
    let rows = pooled
        .all(sqlx::query(sql).bind(account.0).bind(since))
        .await?;
    let set = rows.iter().map(item).collect::<Result<_, _>>()?;
    let sql = "SELECT jid, version FROM roster_removed WHERE account = $1 AND version >= $2";
    let rows = pooled
        .all(sqlx::query(sql).bind(account.0).bind(since))
        .await?;
    let removed = rows
        .iter()
        .map(|row| Ok((get(row, 0)?, get(row, 1)?)))
        .collect::<Result<_, Error>>()?;
    Ok(changes_after(since, [floor, version], set, removed))
}

async fn put(
    pooled: &mut PooledConnection,
    account: AccountId,
    item: &RosterItem,
    expect: Expect,
    items_max: u32,
) -> Result<i64, Error> {
    let version = next_version(pooled, account).await?;
    let current = find(pooled, account, &item.jid).await?;
    check_expectation(expect, current.as_ref())?;
    if current.is_none() {
        let sql = "SELECT count(*) FROM roster WHERE account = $1";
        let count: Option<i64> = scalar(pooled.optional(sqlx::query(sql).bind(account.0)).await?)?;
        if count.unwrap_or(0) >= i64::from(items_max) {
            return Err(Error::Conflict(crate::ROSTER_FULL));
        }
    }
    let sql = "INSERT INTO roster (account, jid, name, contact_groups, subscription, ask, approved, hidden, version, shared)
               VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)
               ON CONFLICT (account, jid) DO UPDATE SET name = excluded.name, contact_groups = excluded.contact_groups,
               subscription = excluded.subscription, ask = excluded.ask, approved = excluded.approved,
               hidden = excluded.hidden, version = excluded.version, shared = excluded.shared";
    let statement = sqlx::query(sql)
        .bind(account.0)
        .bind(&item.jid)
        .bind(&item.name)
        .bind(encode_strings(&item.groups))
        .bind(encode_subscription(item.subscription))
        .bind(i16::from(item.ask))
        .bind(i16::from(item.approved))
        .bind(i16::from(item.hidden))
        .bind(version)
        .bind(encode_shared(item));
    pooled.execute(statement).await?;
    let sql = "DELETE FROM roster_removed WHERE account = $1 AND jid = $2";
    let statement = sqlx::query(sql).bind(account.0).bind(&item.jid);
    let was_removed = pooled.execute(statement).await? > 0;
    let mut changes = GroupChanges::default();
    changes.add(
        &current.unwrap_or_default().groups,
        &item.groups,
        was_removed,
    );
    record(pooled, account, &changes).await?;
    Ok(version)
}

async fn remove(
    pooled: &mut PooledConnection,
    account: AccountId,
    jid: &str,
) -> Result<Option<i64>, Error> {
    // Lock the account's row first, as `put` does, to avoid a deadlock.
    let lock = "SELECT 1 FROM account WHERE id = $1 FOR UPDATE";
    pooled.execute(sqlx::query(lock).bind(account.0)).await?;
    let sql = "DELETE FROM roster WHERE account = $1 AND jid = $2";
    if pooled
        .execute(sqlx::query(sql).bind(account.0).bind(jid))
        .await?
        == 0
    {
        return Ok(None);
    }
    let version = next_version(pooled, account).await?;
    let sql = "INSERT INTO roster_removed (account, jid, version) VALUES ($1, $2, $3)
               ON CONFLICT (account, jid) DO UPDATE SET version = excluded.version";
    pooled
        .execute(sqlx::query(sql).bind(account.0).bind(jid).bind(version))
        .await?;
    forget_removals(pooled, account).await?;
    Ok(Some(version))
}

/// Applies many changes if the roster still has the version `version`. They get consecutive versions, those of `put` before those
/// of `remove`. Returns the first.
async fn write_all(
    pooled: &mut PooledConnection,
    account: AccountId,
    version: i64,
    put: &[RosterItem],
    remove: &[String],
) -> Result<i64, Error> {
    let sql = format!(
        "UPDATE account SET roster_version = greatest(roster_version + 1, {NOW_US}) + $3
         WHERE id = $1 AND roster_version = $2 RETURNING roster_version - $3"
    );
    let extra_versions = (put.len() + remove.len()).saturating_sub(1) as i64;
    let statement = sqlx::query(AssertSqlSafe(sql))
        .bind(account.0)
        .bind(version)
        .bind(extra_versions);
    let first_version: Option<i64> = scalar(pooled.optional(statement).await?)?;
    let first_version = first_version.ok_or(Error::Conflict("the roster has changed"))?;
    put_all(pooled, account, first_version, put).await?;
    if !remove.is_empty() {
        let sql = "WITH gone AS (DELETE FROM roster WHERE account = $1 AND jid = ANY($3))
                   INSERT INTO roster_removed (account, jid, version)
                   SELECT $1, j, $2 + at - 1 FROM unnest($3) WITH ORDINALITY u (j, at)
                   ON CONFLICT (account, jid) DO UPDATE SET version = excluded.version";
        let statement = sqlx::query(sql)
            .bind(account.0)
            .bind(first_version + put.len() as i64);
        pooled.execute(statement.bind(remove)).await?;
        forget_removals(pooled, account).await?;
    }
    Ok(first_version)
}

async fn put_all(
    pooled: &mut PooledConnection,
    account: AccountId,
    first_version: i64,
    put: &[RosterItem],
) -> Result<(), Error> {
    let flags = |flag: fn(&RosterItem) -> bool| {
        Vec::from_iter(put.iter().map(|item| i16::from(flag(item))))
    };
    // The last query sees the roster as it was before this statement.
    let sql = "WITH back AS (DELETE FROM roster_removed WHERE account = $1 AND jid = ANY($3) RETURNING jid), written AS (
               INSERT INTO roster (account, jid, name, contact_groups, subscription, ask, approved, hidden, shared, version)
               SELECT $1, j, n, g, s, a, p, h, d, $2 + at - 1
               FROM unnest($3, $4, $5, $6, $7, $8, $9, $10) WITH ORDINALITY u (j, n, g, s, a, p, h, d, at)
               ON CONFLICT (account, jid) DO UPDATE SET name = excluded.name, contact_groups = excluded.contact_groups,
               subscription = excluded.subscription, ask = excluded.ask, approved = excluded.approved,
               hidden = excluded.hidden, version = excluded.version, shared = excluded.shared)
               SELECT jid, contact_groups, false FROM roster WHERE account = $1 AND jid = ANY($3)
               UNION ALL SELECT jid, '[]', true FROM back";
    let statement = sqlx::query(sql)
        .bind(account.0)
        .bind(first_version)
        .bind(Vec::from_iter(put.iter().map(|item| item.jid.as_str())))
        .bind(Vec::from_iter(put.iter().map(|item| item.name.as_deref())))
        .bind(Vec::from_iter(
            put.iter().map(|item| encode_strings(&item.groups)),
        ))
        .bind(Vec::from_iter(
            put.iter()
                .map(|item| encode_subscription(item.subscription)),
        ))
        .bind(flags(|item| item.ask))
        .bind(flags(|item| item.approved))
        .bind(flags(|item| item.hidden))
        .bind(Vec::from_iter(put.iter().map(encode_shared)));

    let mut earlier: HashMap<String, (Vec<String>, bool)> = HashMap::new();
    for row in &pooled.all(statement).await? {
        earlier.insert(get(row, 0)?, (decode_strings(get(row, 1)?)?, get(row, 2)?));
    }
    let mut changes = GroupChanges::default();
    for item in put {
        let (groups, was_removed) = earlier.remove(&item.jid).unwrap_or_default();
        changes.add(&groups, &item.groups, was_removed);
    }
    record(pooled, account, &changes).await
}

async fn record(
    pooled: &mut PooledConnection,
    account: AccountId,
    changes: &GroupChanges,
) -> Result<(), Error> {
    if let Some(record) = changes.record(Dialect::Postgres, account) {
        pooled.execute(bind(record)).await?;
    }
    Ok(())
}

/// Keeps only the newest removals. A client with a version before a dropped one needs the whole roster.
async fn forget_removals(pooled: &mut PooledConnection, account: AccountId) -> Result<(), Error> {
    let sql = "SELECT version FROM roster_removed WHERE account = $1 ORDER BY version DESC LIMIT 1 OFFSET $2";
    let row = pooled
        .optional(
            sqlx::query(sql)
                .bind(account.0)
                .bind(i64::from(REMOVALS_MAX)),
        )
        .await?;
    if let Some(version) = scalar::<i64>(row)? {
        for sql in [
            "DELETE FROM roster_removed WHERE account = $1 AND version <= $2",
            "UPDATE account SET roster_floor = $2 WHERE id = $1",
        ] {
            pooled
                .execute(sqlx::query(sql).bind(account.0).bind(version))
                .await?;
        }
    }
    Ok(())
}

async fn put_pending(
    pooled: &mut PooledConnection,
    account: AccountId,
    request: &PendingRequest,
    pending_max: u32,
) -> Result<bool, Error> {
    let lock = "SELECT 1 FROM account WHERE id = $1 FOR UPDATE";
    if pooled.execute(sqlx::query(lock).bind(account.0)).await? == 0 {
        return Ok(false);
    }
    let sql = "SELECT count(*) FROM pending_request WHERE account = $1 AND sender <> $2";
    let others: Option<i64> = scalar(
        pooled
            .optional(sqlx::query(sql).bind(account.0).bind(&request.from))
            .await?,
    )?;
    if others.unwrap_or(0) >= i64::from(pending_max) {
        return Ok(false);
    }
    let sql = "INSERT INTO pending_request (account, sender, stanza, at) VALUES ($1, $2, $3, $4)
               ON CONFLICT (account, sender) DO UPDATE SET stanza = excluded.stanza, at = excluded.at";
    let statement = sqlx::query(sql)
        .bind(account.0)
        .bind(&request.from)
        .bind(&request.stanza[..])
        .bind(request.at.0);
    Ok(pooled.execute(statement).await? > 0)
}
