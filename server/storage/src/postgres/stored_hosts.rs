//! Stored hosts on PostgreSQL.

use async_trait::async_trait;

use super::Postgres;
use super::pool::PooledConnection;
use crate::{Error, HOSTS_VERSION_KEY, StoredHostState, StoredHosts};

async fn put(
    pooled: &mut PooledConnection,
    name: &str,
    row: Option<(StoredHostState, &str)>,
    (old, new): (&[u8], &[u8]),
) -> Result<bool, Error> {
    let sql = "INSERT INTO meta (key, value) VALUES ($1, $2)
               ON CONFLICT (key) DO UPDATE SET value = excluded.value WHERE meta.value = $3";
    let statement = sqlx::query(sql).bind(HOSTS_VERSION_KEY).bind(new).bind(old);
    if pooled.execute(statement).await? == 0 {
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
    pooled.execute(statement).await.map(|_| true)
}

#[async_trait]
impl StoredHosts for Postgres {
    async fn host_put(
        &self,
        name: &str,
        row: Option<(StoredHostState, &str)>,
        versions: (&[u8], &[u8]),
    ) -> Result<bool, Error> {
        let mut pooled = self.begin().await?;
        let result = put(&mut pooled, name, row, versions).await;
        pooled.end(result).await
    }
}
