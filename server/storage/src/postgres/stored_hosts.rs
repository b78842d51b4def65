//! Stored hosts on PostgreSQL.

use async_trait::async_trait;
use sqlx::AssertSqlSafe;
use sqlx::postgres::PgRow;
use tokio::time::Instant;

use super::maintenance::CONSOLE_DEADLINE;
use super::pool::Lease;
use super::{Postgres, get};
use crate::stored_hosts::{erase_statements, revoke_statements, services_query};
use crate::{
    Error, HOSTS_VERSION_KEY, Maintenance, StoredHost, StoredHostList, StoredHostState, StoredHosts,
};

fn host(row: &PgRow) -> Result<StoredHost, Error> {
    Ok(StoredHost {
        name: get(row, 0)?,
        state: StoredHostState::of(get::<i16>(row, 1)?.into()),
        options: get(row, 2)?,
    })
}

async fn put(
    lease: &mut Lease,
    name: &str,
    row: Option<(StoredHostState, &str)>,
    (old, new): (&[u8], &[u8]),
) -> Result<bool, Error> {
    let sql = "INSERT INTO meta (key, value) VALUES ($1, $2)
               ON CONFLICT (key) DO UPDATE SET value = excluded.value WHERE meta.value = $3";
    let statement = sqlx::query(sql).bind(HOSTS_VERSION_KEY).bind(new).bind(old);
    if lease.execute(statement).await? == 0 {
        return Ok(false);
    }
    let statement = match row {
        Some((state, options)) => {
            let sql = "INSERT INTO stored_host (name, state, options) VALUES ($1, $2, $3)
                       ON CONFLICT (name) DO UPDATE SET state = excluded.state, options = excluded.options";
            sqlx::query(sql).bind(name).bind(state as i16).bind(options)
        }
        None => sqlx::query("DELETE FROM stored_host WHERE name = $1").bind(name),
    };
    lease.execute(statement).await.map(|_| true)
}

async fn erase_step(lease: &mut Lease, host: &str, limit: u32) -> Result<u64, Error> {
    let mut rows = 0;
    for sql in erase_statements("$1::text", "$2", "strpos") {
        let statement = sqlx::query(AssertSqlSafe(sql)).bind(host);
        rows += lease.execute(statement.bind(i64::from(limit))).await?;
    }
    Ok(rows)
}

#[async_trait]
impl StoredHosts for Postgres {
    async fn host_list(&self, limit: u32) -> Result<StoredHostList, Error> {
        let version = self.meta_get(HOSTS_VERSION_KEY).await?.unwrap_or_default();
        let sql = "SELECT name, state, options FROM stored_host ORDER BY name LIMIT $1";
        let rows = self.all(sqlx::query(sql).bind(i64::from(limit))).await?;
        let hosts = rows.iter().map(host).collect::<Result<_, _>>()?;
        Ok(StoredHostList { version, hosts })
    }

    async fn host_put(
        &self,
        name: &str,
        row: Option<(StoredHostState, &str)>,
        versions: (&[u8], &[u8]),
    ) -> Result<bool, Error> {
        let mut lease = self.begin().await?;
        let result = put(&mut lease, name, row, versions).await;
        lease.end(result).await
    }

    async fn host_services(&self, host: &str, limit: u32) -> Result<Vec<String>, Error> {
        let sql = AssertSqlSafe(services_query("$1::text", "$2", "strpos"));
        let statement = sqlx::query(sql).bind(host).bind(i64::from(limit));
        let deadline = Instant::now() + CONSOLE_DEADLINE;
        let rows = self
            .console
            .acquire_until(deadline)
            .await?
            .all(statement)
            .await?;
        rows.iter().map(|row| get(row, 0)).collect()
    }

    async fn host_erase_step(&self, host: &str, limit: u32) -> Result<u64, Error> {
        let mut lease = self.begin_upkeep().await?;
        let result = erase_step(&mut lease, host, limit).await;
        lease.end(result).await
    }

    async fn host_revoke(&self, host: &str) -> Result<(), Error> {
        for sql in revoke_statements("$1::text", "strpos") {
            let mut lease = self.begin_upkeep().await?;
            let statement = sqlx::query(AssertSqlSafe(sql)).bind(host);
            let result = lease.execute(statement).await;
            lease.end(result).await?;
        }
        Ok(())
    }
}
