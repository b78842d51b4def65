//! Accounts on PostgreSQL.
//!
//! An account's row in `archive_owner` has its watermark. Archive rows can share one row of `message`, whose `owners` counts
//! them. A `PooledConnection` is a connection borrowed from a pool. `events` are events for hooks, which are stored in the same transaction
//! as their change.
//!
//! An account is removed in two stages, because its archive may be too large for one transaction. `remove` deletes the account
//! and its small data, and adds its id to `removed_account`. `remove_step` then deletes the rest in batches. If that is
//! interrupted, maintenance finds the id there and continues.

use std::collections::HashMap;

use async_trait::async_trait;
use sqlx::AssertSqlSafe;
use sqlx::Row as _;
use sqlx::postgres::PgRow;

use super::archive_databases::erasure::record_removal;
use super::pool::{PooledConnection, Statement};
use super::{Postgres, archive_query, flag, get, hooks, ids, scalar};
use crate::account_status::{StatusRow, StatusValue, status_columns};
use crate::codec::{
    decode_archive_preferences, decode_credentials, decode_strings, decode_watermark,
    encode_credentials,
};
use crate::{
    AccountFilter, AccountId, AccountOrigin, AccountStatus, AccountSummary, Accounts, BlockList,
    Cause, Credentials, DebtTotals, Error, HOST_ACCOUNTS, HookEvent, LastActivity, LoginRecord,
    MissingKeyCount, MissingKeys, PosRange, StatusUpdate, Timestamp,
};

/// Archive rows of a removed account deleted in one transaction.
const REMOVE_STEP_ROWS: i64 = 1000;

/// The number of a host's accounts. Triggers on `account` keep it up to date.
const COUNT: &str = "SELECT accounts FROM host_size WHERE host = $1";

// The query for everything that a session needs to start. The function `login` reads its columns by number: 9 and 10 are the
// watermark, 11 counts the pending subscription requests, 12 is whether a device has push notifications, and 13 to 23 are the
// `status_columns`. 26 is whether the private XML has settings for single conversations, such as muted rooms, and 27 the
// assigned name.
macro_rules! login {
    ($condition:literal) => {
        concat!(
            "SELECT a.id, a.disabled, a.credentials, a.roster_version, a.archive_preferences, a.blocked_version,
             a.blocked, a.last_at, a.last_status, o.acked_up_to, o.acked_above,
             (SELECT count(*) FROM pending_request p WHERE p.account = a.id),
             EXISTS (SELECT 1 FROM push_registration r WHERE r.account = a.id), ",
            status_columns!(),
            ", a.device_passwords, a.privacy_lists,
             EXISTS (SELECT 1 FROM private_xml x WHERE x.account = a.id
             AND x.namespace IN ('urn:eider:push:0', 'urn:eider:conversations:0')),
             (SELECT n.name FROM profile n WHERE n.account = a.id AND n.name_key <> ''), a.localpart
             FROM account a LEFT JOIN archive_owner o ON o.owner = a.id WHERE ",
            $condition
        )
    };
}

/// Reads `last_at` and `last_status`, which start at column `index`.
fn last_activity(row: &PgRow, index: usize) -> Result<Option<LastActivity>, Error> {
    let at: Option<i64> = get(row, index)?;
    let status: Option<String> = get(row, index + 1)?;
    Ok(at.map(|at| LastActivity {
        at: Timestamp(at),
        status: status.unwrap_or_default(),
    }))
}

/// Reads the `status_columns`, which start at column `index`.
fn status(row: &PgRow, index: usize) -> Result<AccountStatus, Error> {
    let columns = StatusRow {
        source: get(row, index)?,
        subject: get(row, index + 1)?,
        disabled: get(row, index + 2)?,
        new_since: get(row, index + 3)?,
        contact_policy: get(row, index + 4)?,
        last_login: get(row, index + 5)?,
        limited_at: get(row, index + 6)?,
        own_password: get(row, index + 7)?,
        source_password_at: get(row, index + 8)?,
        logins_ended_at: get(row, index + 9)?,
        absent_since: get(row, index + 10)?,
    };
    columns.decode()
}

fn login(row: &PgRow) -> Result<LoginRecord, Error> {
    let ranges: Option<&[u8]> = get(row, 10)?;
    let pending: i64 = get(row, 11)?;
    Ok(LoginRecord {
        id: AccountId(get(row, 0)?),
        disabled: flag(row, 1)?,
        credentials: decode_credentials(get(row, 2)?)?,
        device_passwords: crate::device_passwords::decode(get(row, 24)?)?,
        privacy_lists: get(row, 25)?,
        roster_version: get(row, 3)?,
        archive_preferences: decode_archive_preferences(get(row, 4)?)?,
        block_list: BlockList {
            version: get(row, 5)?,
            jids: decode_strings(get(row, 6)?)?,
        },
        watermark: decode_watermark(
            get::<Option<i64>>(row, 9)?.unwrap_or(0),
            ranges.unwrap_or_default(),
        )?,
        pending_requests: pending as u32,
        has_push: get(row, 12)?,
        has_conversation_states: get(row, 26)?,
        assigned_name: get(row, 27)?,
        last_activity: last_activity(row, 7)?,
        status: status(row, 13)?,
    })
}

macro_rules! summary {
    ($condition:literal) => {
        concat!(
            "SELECT id, host, localpart, disabled, created_at, last_at, last_status, ",
            status_columns!(),
            " FROM account a WHERE ",
            $condition
        )
    };
}

fn summary(row: &PgRow) -> Result<AccountSummary, Error> {
    Ok(AccountSummary {
        id: AccountId(get(row, 0)?),
        host: get(row, 1)?,
        localpart: get(row, 2)?,
        disabled: flag(row, 3)?,
        created_at: Timestamp(get(row, 4)?),
        last_activity: last_activity(row, 5)?,
        status: status(row, 7)?,
    })
}

#[async_trait]
impl Accounts for Postgres {
    async fn account_create_within(
        &self,
        (host, localpart): (&str, &str),
        credentials: &Credentials,
        origin: &AccountOrigin,
        now: Timestamp,
        accounts_max: Option<u32>,
        events: &[HookEvent],
    ) -> Result<AccountId, Error> {
        let statement = create(host, localpart, credentials, origin, now);
        if accounts_max.is_none() {
            return created(self.write_with(statement, events).await?);
        }
        let mut pooled = self.begin().await?;
        let result = match create_within(&mut pooled, statement, host, accounts_max).await {
            Ok(id) => hooks::insert(&mut pooled, events).await.map(|()| id),
            failed => failed,
        };
        pooled.end(result).await
    }

    async fn account_login(
        &self,
        host: &str,
        localpart: &str,
    ) -> Result<Option<LoginRecord>, Error> {
        let sql = login!("a.host = $1 AND a.localpart = $2");
        let row = self
            .optional(sqlx::query(sql).bind(host).bind(localpart))
            .await?;
        row.as_ref().map(login).transpose()
    }

    async fn account_logins(
        &self,
        host: &str,
        localparts: &[String],
    ) -> Result<Vec<Option<LoginRecord>>, Error> {
        let sql = login!("a.host = $1 AND a.localpart = ANY ($2)");
        let rows = self
            .all(sqlx::query(sql).bind(host).bind(localparts))
            .await?;
        let mut found = HashMap::<String, _>::new();
        for row in &rows {
            found.insert(get(row, row.len() - 1)?, login(row)?);
        }
        Ok(localparts
            .iter()
            .map(|name| found.get(name).cloned())
            .collect())
    }

    async fn account_debt_bounds(
        &self,
        owners: &[AccountId],
    ) -> Result<HashMap<AccountId, DebtTotals>, Error> {
        archive_query::debt_bounds(&mut self.login.acquire().await?, owners).await
    }

    async fn account_by_id(&self, id: AccountId) -> Result<Option<LoginRecord>, Error> {
        let row = self
            .optional(sqlx::query(login!("a.id = $1")).bind(id.0))
            .await?;
        row.as_ref().map(login).transpose()
    }

    async fn account_id(&self, host: &str, localpart: &str) -> Result<Option<AccountId>, Error> {
        let sql = "SELECT id FROM account WHERE host = $1 AND localpart = $2";
        Ok(scalar(
            self.optional(sqlx::query(sql).bind(host).bind(localpart))
                .await?,
        )?
        .map(AccountId))
    }

    async fn account_set_keys(
        &self,
        id: AccountId,
        credentials: &Credentials,
        events: &[HookEvent],
    ) -> Result<bool, Error> {
        let statement = set_keys(id, credentials);
        Ok(self.write_with(statement, events).await?.is_some())
    }

    async fn account_set_disabled(
        &self,
        id: AccountId,
        disabled: bool,
        events: &[HookEvent],
    ) -> Result<bool, Error> {
        let sql = "UPDATE account SET disabled = $2 WHERE id = $1 RETURNING id";
        let statement = sqlx::query(sql).bind(id.0).bind(i16::from(disabled));
        Ok(self.write_with(statement, events).await?.is_some())
    }

    async fn account_update(
        &self,
        id: AccountId,
        update: &StatusUpdate,
        events: &[HookEvent],
    ) -> Result<bool, Error> {
        let statement = match update.statement() {
            (sql, StatusValue::Number(value)) => sqlx::query(sql).bind(value),
            (sql, StatusValue::Text(value)) => sqlx::query(sql).bind(value),
        };
        let changed = self.write_with(statement.bind(id.0), events).await?;
        crate::revocations::record_trust(self, id, update).await?;
        Ok(changed.is_some())
    }

    async fn account_set_last_logins(&self, ids: &[AccountId], at: Timestamp) -> Result<(), Error> {
        // Waiting for one row while others are locked could deadlock, so a locked row gets a statement of its own.
        // The subquery hides the array's length from the planner, which would otherwise plan each call again.
        let sql = "UPDATE account SET last_login = $1 WHERE id = ANY (ARRAY
                   (SELECT id FROM account WHERE id = ANY ((SELECT $2::bigint[])::bigint[]) FOR NO KEY UPDATE SKIP LOCKED))
                   RETURNING id";
        let mut left: Vec<i64> = ids.iter().map(|id| id.0).collect();
        let statement = sqlx::query(sql).bind(at.0).bind(left.clone());
        for row in &self.write(statement).await? {
            let written: i64 = get(row, 0)?;
            left.retain(|id| *id != written);
        }

        let update = StatusUpdate::LastLogin(at);
        for id in left {
            self.account_update(AccountId(id), &update, &[]).await?;
        }
        Ok(())
    }

    async fn account_remove(
        &self,
        id: AccountId,
        events: &[HookEvent],
        _cause: Cause,
    ) -> Result<bool, Error> {
        let mut pooled = self.begin().await?;
        let result = remove(&mut pooled, id).await;
        let removed = hooks::end_with(&mut pooled, result, events).await?;
        drop(pooled);
        if removed {
            // The archive writer may have added rows for the account until now. The following steps delete those too.
            self.writer.forget(id).await?;
            loop {
                let mut pooled = self.begin().await?;
                let result = remove_step(&mut pooled, id).await;
                if pooled.end(result).await? == 0 {
                    break;
                }
            }
        }
        Ok(removed)
    }

    async fn account_select(
        &self,
        host: &str,
        after: Option<&str>,
        filter: &AccountFilter,
        limit: u32,
    ) -> Result<Vec<AccountSummary>, Error> {
        let select = summary!("host = $1 AND localpart > $2 AND strpos(localpart, $3) > 0");
        let sql = format!(
            "{select}{} ORDER BY localpart LIMIT $4",
            filter.conditions()
        );
        let statement = sqlx::query(AssertSqlSafe(sql))
            .bind(host)
            .bind(after.unwrap_or_default())
            .bind(filter.search.as_deref().unwrap_or_default())
            .bind(i64::from(limit));
        self.all(statement).await?.iter().map(summary).collect()
    }

    async fn account_show(
        &self,
        host: &str,
        localpart: &str,
    ) -> Result<Option<AccountSummary>, Error> {
        let sql = summary!("host = $1 AND localpart = $2");
        let row = self
            .optional(sqlx::query(sql).bind(host).bind(localpart))
            .await?;
        row.as_ref().map(summary).transpose()
    }

    async fn account_count(&self, host: &str) -> Result<u64, Error> {
        let row = self.optional(sqlx::query(COUNT).bind(host)).await?;
        Ok(scalar::<i64>(row)?.unwrap_or(0) as u64)
    }

    async fn missing_key_counts(&self) -> Result<Vec<MissingKeyCount>, Error> {
        let rows = self.all(sqlx::query(crate::missing_keys::COUNTS)).await?;
        let count = |row: &PgRow| -> Result<MissingKeyCount, Error> {
            Ok(MissingKeyCount {
                host: get(row, 0)?,
                missing: MissingKeys(get(row, 1)?),
                accounts: get::<i64>(row, 2)?.unsigned_abs(),
            })
        };
        rows.iter().map(count).collect()
    }

    async fn account_set_last_activity(
        &self,
        id: AccountId,
        last: &LastActivity,
    ) -> Result<(), Error> {
        let sql = "UPDATE account SET last_at = $2, last_status = $3 WHERE id = $1";
        self.write(
            sqlx::query(sql)
                .bind(id.0)
                .bind(last.at.0)
                .bind(&last.status),
        )
        .await
        .map(drop)
    }
}

/// The statement that creates an account. It returns the new id, or no row if the account exists. Run it with [`create_within`].
pub(super) fn create<'a>(
    host: &'a str,
    localpart: &'a str,
    credentials: &Credentials,
    origin: &AccountOrigin,
    now: Timestamp,
) -> Statement<'a> {
    let id = ids::next("account");
    let sql = format!(
        "WITH a AS (INSERT INTO account (id, host, localpart, credentials, created_at, source, subject, new_since, disabled, missing_keys)
         VALUES ({id}, $1, $2, $3, $4, $5, $6, $7, $8, $9) ON CONFLICT DO NOTHING RETURNING id)
         INSERT INTO archive_owner (owner) SELECT id FROM a RETURNING owner"
    );
    sqlx::query(AssertSqlSafe(sql))
        .bind(host)
        .bind(localpart)
        .bind(encode_credentials(credentials))
        .bind(now.0)
        .bind(origin.source as i16)
        .bind(origin.subject.clone())
        .bind(origin.trust.encode())
        .bind(origin.disabled())
        .bind(MissingKeys::of(credentials).bits())
}

/// Creates an account in a transaction, which must be rolled back after an error. The insert's trigger raises and locks the
/// host's counter. The count therefore includes the new account, and concurrent transactions cannot exceed the limit.
pub(super) async fn create_within(
    pooled: &mut PooledConnection,
    statement: Statement<'_>,
    host: &str,
    accounts_max: Option<u32>,
) -> Result<AccountId, Error> {
    let id = created(pooled.optional(statement).await?)?;
    if let Some(max) = accounts_max {
        let count = scalar::<i64>(pooled.optional(sqlx::query(COUNT).bind(host)).await?)?;
        if count > Some(i64::from(max)) {
            return Err(Error::Full(HOST_ACCOUNTS));
        }
    }
    Ok(id)
}

fn created(row: Option<PgRow>) -> Result<AccountId, Error> {
    let id = scalar(row)?.map(AccountId);
    id.ok_or(Error::Conflict("the account already exists"))
}

/// The statement that replaces an account's keys for a password change, and deletes its device passwords. It returns a row if the
/// account exists. `missing_keys` records for which SCRAM hashes the account has no keys.
pub(super) fn set_keys(id: AccountId, credentials: &Credentials) -> Statement<'static> {
    sqlx::query(
        "UPDATE account SET credentials = $2, missing_keys = $3, device_passwords = '', source = 0 WHERE id = $1 RETURNING id",
    )
    .bind(id.0)
    .bind(encode_credentials(credentials)).bind(MissingKeys::of(credentials).bits())
}

/// The first stage of a removal. Returns false if the account does not exist.
async fn remove(pooled: &mut PooledConnection, id: AccountId) -> Result<bool, Error> {
    // The non-contacts that the account has written to must still count against its host's spam limit.
    let keep_counting = sqlx::query(crate::strangers::KEEP_COUNTING);
    pooled.execute(keep_counting.bind(id.0)).await?;
    let sql = "DELETE FROM account WHERE id = $1 RETURNING localpart || '@' || host";
    let Some(jid) = scalar::<String>(pooled.optional(sqlx::query(sql).bind(id.0)).await?)? else {
        return Ok(false);
    };
    // The recorded removal lets a later erasure find the account's rows in archive databases.
    let host = jid.split_once('@').map_or("", |(_, host)| host);
    record_removal(pooled, id, Some(&jid), host).await?;
    // The account's own pubsub nodes (PEP) are stored under its JID. `on_removal` covers tables that refer to its id.
    pooled
        .execute(sqlx::query("DELETE FROM pubsub_node WHERE service = $1").bind(jid))
        .await?;
    for sql in crate::owners::on_removal() {
        pooled
            .execute(sqlx::query(AssertSqlSafe(sql)).bind(id.0))
            .await?;
    }
    for sql in [
        "DELETE FROM resend_key WHERE account = $1",
        "INSERT INTO removed_account (id) VALUES ($1)",
    ] {
        pooled.execute(sqlx::query(sql).bind(id.0)).await?;
    }
    Ok(true)
}

/// Deletes a part of a removed account's or room's archive. Once nothing is left, it deletes the row in `removed_account`, which
/// marks the removal as unfinished, and returns 0.
pub(super) async fn remove_step(
    pooled: &mut PooledConnection,
    id: AccountId,
) -> Result<u64, Error> {
    let (mut deleted, _) = delete_rows(pooled, id, "true", 0, &[], REMOVE_STEP_ROWS).await?;
    // These statements delete a batch from each of the other tables that can have many rows for one owner.
    for sql in crate::owners::after_removal() {
        let step = sqlx::query(AssertSqlSafe(sql))
            .bind(id.0)
            .bind(REMOVE_STEP_ROWS);
        deleted += pooled.execute(step).await?;
    }
    if deleted == 0 {
        pooled
            .execute(sqlx::query("DELETE FROM removed_account WHERE id = $1").bind(id.0))
            .await?;
    }
    Ok(deleted)
}

/// Deletes up to `limit` of an owner's oldest rows that meet `condition`, and releases their shared messages. In the condition,
/// `$2` is `pos_bound`, and `$3` and `$4` are the starts and ends of `ranges`. Returns the count and the last deleted position.
pub(super) async fn delete_rows(
    pooled: &mut PooledConnection,
    owner: AccountId,
    condition: &str,
    pos_bound: i64,
    ranges: &[PosRange],
    limit: i64,
) -> Result<(u64, i64), Error> {
    // `o` finds the range of positions and monthly partitions to delete, and `d` deletes the rows. `r` lowers the reference
    // counts of their shared messages, which maintenance deletes once no row refers to them. `archive_trim_spans` deletes the
    // per-month position ranges that have no rows left.
    //
    // Until the next vacuum, the search for the oldest rows has to skip those that earlier steps deleted. The lower bounds keep
    // the deletion from scanning them again. The `IS NOT NULL` tests only give types to parameters that `condition` may not use.
    let sql = format!(
        "WITH o AS MATERIALIZED (SELECT min(pos) AS low, max(pos) AS high, min(month) AS since, max(month) AS until FROM
         (SELECT pos, month FROM archive WHERE owner = $1 AND $2::bigint IS NOT NULL AND $3::bigint[] IS NOT NULL
          AND $4::bigint[] IS NOT NULL AND {condition} ORDER BY pos LIMIT $5) oldest),
         d AS (DELETE FROM archive WHERE owner = $1 AND {condition} AND pos BETWEEN (SELECT low FROM o) AND (SELECT high FROM o)
         AND month BETWEEN (SELECT since FROM o) AND (SELECT until FROM o)
         RETURNING pos, month, message, peer),
         r AS (UPDATE message m SET owners = m.owners - g.gone
         FROM (SELECT month, message, count(*)::smallint AS gone FROM d WHERE message IS NOT NULL GROUP BY 1, 2) g
         WHERE m.id = g.message AND m.month = g.month)
         SELECT count(*), coalesce(max(pos), 0), archive_trim_spans($1, array_agg(DISTINCT peer), min(pos), max(pos)) FROM d"
    );
    let statement = sqlx::query(AssertSqlSafe(sql))
        .bind(owner.0)
        .bind(pos_bound)
        .bind(ranges.iter().map(|range| range.first.0).collect::<Vec<_>>())
        .bind(ranges.iter().map(|range| range.last.0).collect::<Vec<_>>())
        .bind(limit);
    let rows = pooled.all(statement).await?;
    let row = rows
        .first()
        .ok_or_else(|| Error::Other("a count query returned no row".into()))?;
    Ok((get::<i64>(row, 0)? as u64, get(row, 1)?))
}
