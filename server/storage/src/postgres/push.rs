//! XEP-0357 on PostgreSQL: push registrations and markers.

use async_trait::async_trait;

use super::pool::PooledConnection;
use super::statement::Builder;
use super::{Postgres, get};
use crate::{AccountId, Error, MarkerKey, Push, PushDue, PushRegistration, Timestamp};

/// The statement that writes markers from four arrays. It locks rows in key order, so that two of them cannot deadlock.
macro_rules! mark {
    ($columns:literal) => {
        concat!(
            "INSERT INTO push_due (account, device, at, summary)
             SELECT DISTINCT ON (u.account, u.device) u.* FROM unnest(",
            $columns,
            ") u (account, device, at, summary) ORDER BY u.account, u.device, u.at DESC
             ON CONFLICT (account, device) DO UPDATE SET at = excluded.at, summary = excluded.summary
             WHERE push_due.at < excluded.at"
        )
    };
}

/// Accounts, keys, times and summaries.
fn columns(markers: &[PushDue]) -> (Vec<i64>, Vec<i64>, Vec<i64>, Vec<&str>) {
    let rows = markers.iter();
    rows.map(|due| (due.account.0, due.key.0, due.at.0, due.summary.as_str()))
        .collect()
}

/// Adds markers to the statement of a commit.
pub(super) fn add(builder: &mut Builder, markers: &[PushDue]) -> Result<(), Error> {
    if markers.is_empty() {
        return Ok(());
    }
    let (accounts, keys, times, summaries) = columns(markers);
    let placeholders = [
        builder.add(accounts)?,
        builder.add(keys)?,
        builder.add(times)?,
        builder.add(summaries)?,
    ];
    let sql = format!(mark!("{}"), placeholders.join(", "));
    builder.parts.push(format!("marked AS ({sql})"));
    Ok(())
}

async fn register(
    pooled: &mut PooledConnection,
    account: AccountId,
    new: &PushRegistration,
    max: u32,
) -> Result<(), Error> {
    let sql = "INSERT INTO push_registration (account, device, resource, request, enabled_at, refusals)
               SELECT id, $2, $3, $4, $5, $6 FROM account WHERE id = $1
               ON CONFLICT (account, device) DO UPDATE SET resource = excluded.resource, request = excluded.request,
               enabled_at = excluded.enabled_at, refusals = excluded.refusals";
    let statement = sqlx::query(sql)
        .bind(account.0)
        .bind(new.device)
        .bind(&new.resource)
        .bind(&new.request)
        .bind(new.enabled_at.0)
        .bind(i64::from(new.refusals));
    pooled.execute(statement).await?;
    // Keep `max` registrations: the new one, then those with the fewest refused notifications, and among them the newest.
    let sql = "DELETE FROM push_registration WHERE account = $1 AND device IN
               (SELECT device FROM push_registration WHERE account = $1
                ORDER BY device <> $2, refusals, enabled_at DESC OFFSET $3)";
    let statement = sqlx::query(sql).bind(account.0).bind(new.device);
    let statement = statement.bind(i64::from(max));
    pooled.execute(statement).await.map(drop)
}

#[async_trait]
impl Push for Postgres {
    async fn push_register(
        &self,
        account: AccountId,
        registration: &PushRegistration,
        max: u32,
    ) -> Result<(), Error> {
        let mut pooled = self.begin().await?;
        let result = register(&mut pooled, account, registration, max).await;
        pooled.end(result).await
    }

    async fn push_registrations(&self, account: AccountId) -> Result<Vec<PushRegistration>, Error> {
        let sql = "SELECT device, resource, request, enabled_at, refusals FROM push_registration
                   WHERE account = $1 ORDER BY enabled_at, device";
        let rows = self.all(sqlx::query(sql).bind(account.0)).await?;
        let read = |row| {
            Ok(PushRegistration {
                device: get(row, 0)?,
                resource: get(row, 1)?,
                request: get(row, 2)?,
                enabled_at: Timestamp(get(row, 3)?),
                refusals: get::<i64>(row, 4)? as u32,
            })
        };
        rows.iter().map(read).collect()
    }

    async fn push_accounts(
        &self,
        after: AccountId,
        limit: u32,
    ) -> Result<Vec<(AccountId, String)>, Error> {
        let sql = "SELECT id, localpart || '@' || host FROM account WHERE id IN
                   (SELECT DISTINCT r.account FROM push_registration r WHERE r.account > $1 ORDER BY r.account LIMIT $2)
                   ORDER BY id";
        let statement = sqlx::query(sql).bind(after.0).bind(i64::from(limit));
        let rows = self.all(statement).await?;
        let read = |row| Ok((AccountId(get(row, 0)?), get(row, 1)?));
        rows.iter().map(read).collect()
    }

    async fn push_owners(
        &self,
        host: &str,
        device: i64,
        limit: u32,
    ) -> Result<Vec<(AccountId, String)>, Error> {
        let sql = "SELECT a.id, a.localpart || '@' || a.host FROM push_registration r JOIN account a ON a.id = r.account
                   WHERE r.device = $2 AND a.host = $1 LIMIT $3";
        let statement = sqlx::query(sql).bind(host).bind(device);
        let rows = self.all(statement.bind(i64::from(limit))).await?;
        let read = |row| Ok((AccountId(get(row, 0)?), get(row, 1)?));
        rows.iter().map(read).collect()
    }

    async fn push_unregister(&self, account: AccountId, devices: &[i64]) -> Result<(), Error> {
        let sql = "DELETE FROM push_registration WHERE account = $1 AND device = ANY($2)";
        let statement = sqlx::query(sql).bind(account.0).bind(devices);
        self.write(statement).await.map(drop)
    }

    async fn push_set_refusals(
        &self,
        account: AccountId,
        device: i64,
        refusals: u32,
    ) -> Result<(), Error> {
        let sql = "UPDATE push_registration SET refusals = $3 WHERE account = $1 AND device = $2";
        let statement = sqlx::query(sql).bind(account.0).bind(device);
        let statement = statement.bind(i64::from(refusals));
        self.write(statement).await.map(drop)
    }

    async fn push_due_set(&self, markers: &[PushDue]) -> Result<(), Error> {
        let (accounts, keys, times, summaries) = columns(markers);
        let sql = mark!("$1::bigint[], $2::bigint[], $3::bigint[], $4::text[]");
        let statement = sqlx::query(sql).bind(accounts).bind(keys);
        let statement = statement.bind(times).bind(summaries);
        self.write(statement).await.map(drop)
    }

    async fn push_due_clear(
        &self,
        markers: &[(AccountId, MarkerKey, Timestamp)],
    ) -> Result<(), Error> {
        // A locked row is being replaced by a newer marker. Waiting for it could deadlock with a commit of messages.
        // `LATERAL` forces a lookup for each marker. A join may scan the table, with all deleted rows that a backup still sees.
        let sql = "DELETE FROM push_due WHERE ctid = ANY (ARRAY
                   (SELECT d.ctid FROM unnest((SELECT $1::bigint[]), $2::bigint[], $3::bigint[]) u (account, device, at),
                    LATERAL (SELECT ctid FROM push_due WHERE account = u.account AND device = u.device AND at <= u.at
                     FOR UPDATE SKIP LOCKED) d))";
        let rows = markers.iter();
        let (accounts, keys, times): (Vec<i64>, Vec<i64>, Vec<i64>) = rows
            .map(|(account, key, at)| (account.0, key.0, at.0))
            .collect();
        let statement = sqlx::query(sql).bind(accounts).bind(keys).bind(times);
        self.write(statement).await.map(drop)
    }

    async fn push_due_list(
        &self,
        after: Option<&PushDue>,
        limit: u32,
    ) -> Result<Vec<(PushDue, Option<String>)>, Error> {
        let (account, key) = PushDue::page_start(after);
        let sql = "SELECT d.account, d.device, d.at, d.summary, a.localpart || '@' || a.host
                   FROM push_due d LEFT JOIN account a ON a.id = d.account
                   WHERE (d.account, d.device) > ($1, $2) ORDER BY d.account, d.device LIMIT $3";
        let statement = sqlx::query(sql).bind(account).bind(key);
        let rows = self.all(statement.bind(i64::from(limit))).await?;
        let read = |row| {
            let due = PushDue {
                account: AccountId(get(row, 0)?),
                key: MarkerKey(get(row, 1)?),
                at: Timestamp(get(row, 2)?),
                summary: get(row, 3)?,
            };
            Ok((due, get(row, 4)?))
        };
        rows.iter().map(read).collect()
    }
}
