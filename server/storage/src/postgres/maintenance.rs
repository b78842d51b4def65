//! The server's own values, checks, partitions and row counts on PostgreSQL.

use std::collections::HashSet;
use std::path::Path;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use sqlx::AssertSqlSafe;

use super::accounts::remove_step;
use super::archive_databases::MOVER_CONNECTIONS;
use super::archive_databases::snapshot::MovedRows;
use super::connection::POOLED;
use super::damage::{count_rows, repair};
use super::describe::{POOLED_REMEDY, describe, pooler_finding};
use super::pool::PooledConnection;
use super::pubsub_changes::remove_node_step;
use super::statement::month_of;
use super::{Postgres, compaction, get, lock, members, migrate, partitions, scalar, tables};
use crate::damage::{self, check_all_read};
use crate::maintenance::{SWEEP_EXPIRED, SWEEP_REMOVAL_STEPS};
use crate::{
    AccountId, Description, Error, Finding, IndexSize, Location, Maintenance, MaintenanceLock,
    Obstacle, PoolState, Progress, TableCount, Timestamp,
};

/// Rows deleted in one transaction of a sweep.
const SWEEP_STEP_ROWS: i64 = 1000;
/// The timeout of long administrative work, such as a backup.
pub(super) const CONSOLE_DEADLINE: Duration = Duration::from_secs(12 * 3600);

impl Postgres {
    /// A dedicated connection for maintenance that can take hours. Commands need the console pool meanwhile.
    pub(super) async fn maintenance_connection(&self) -> Result<PooledConnection, Error> {
        self.check_not_taken_over()?;
        Postgres::console(&self.config).await
    }

    /// Begins a snapshot of all databases, on dedicated connections.
    async fn begin_full_snapshot(&self) -> Result<(PooledConnection, MovedRows), Error> {
        let mut config = self.config.clone();
        config.archives = self.databases.configured();
        let mut pooled = Postgres::console(&config).await?;
        pooled.begin_snapshot().await?;
        // Lock before the first query fixes the snapshot, which would miss the rows of a partition that is dropped later.
        let lock = "LOCK TABLE archive, message IN ACCESS SHARE MODE";
        pooled.script(AssertSqlSafe(lock.to_owned())).await?;
        let moved = MovedRows::open(&mut pooled, &config).await?;
        Ok((pooled, moved))
    }

    /// Connections that all pools together may open.
    fn connections_wanted(&self) -> u32 {
        let config = &self.config;
        let archive = if self.replica.is_some() { 2 } else { 1 } * config.archive_connections;
        let members = config.run.map_or(0, |_| members::CONNECTIONS + 1);
        let mover = MOVER_CONNECTIONS * u32::from(self.databases.is_configured());
        // The writer and a backup need one each. A member also has the pool of `Members`, and its maintenance lock.
        config.login_connections + archive + config.console_connections + 2 + members + mover
    }
}

fn archive_remedy(problem: &str) -> &'static str {
    if problem.contains(POOLED) {
        return POOLED_REMEDY;
    }
    "check its dsn in storage.archives, start it, free disk space, or restore its newest backup; to replace it, run \
     `eider archive-db drain`; if the messages are lost for good, run `eider archive-db accept-loss`"
}

#[async_trait]
impl Maintenance for Postgres {
    async fn meta_get(&self, key: &str) -> Result<Option<Vec<u8>>, Error> {
        scalar(
            self.optional(sqlx::query("SELECT value FROM meta WHERE key = $1").bind(key))
                .await?,
        )
    }

    async fn meta_init(&self, key: &str, value: &[u8]) -> Result<Vec<u8>, Error> {
        let sql = "INSERT INTO meta (key, value) VALUES ($1, $2) ON CONFLICT (key) DO NOTHING";
        self.write(sqlx::query(sql).bind(key).bind(value)).await?;
        self.meta_get(key).await?.ok_or_else(|| {
            Error::Other("a server value was deleted while it was being read".into())
        })
    }

    async fn meta_set(&self, key: &str, value: &[u8]) -> Result<(), Error> {
        let sql = "INSERT INTO meta (key, value) VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = excluded.value";
        self.write(sqlx::query(sql).bind(key).bind(value))
            .await
            .map(drop)
    }

    async fn meta_swap(&self, key: &str, old: &[u8], new: &[u8]) -> Result<bool, Error> {
        let sql = "UPDATE meta SET value = $3 WHERE key = $1 AND value = $2 RETURNING 1";
        let statement = sqlx::query(sql).bind(key).bind(old).bind(new);
        Ok(!self.write(statement).await?.is_empty())
    }

    async fn meta_remove(&self, key: &str) -> Result<bool, Error> {
        let statement = sqlx::query("DELETE FROM meta WHERE key = $1 RETURNING 1").bind(key);
        Ok(!self.write(statement).await?.is_empty())
    }

    async fn location(&self) -> Result<Location, Error> {
        let mut pooled = self.login.acquire().await?;
        super::location::read(&mut pooled).await
    }

    async fn ping(&self) -> Result<u64, Error> {
        if let Some(holder) = self.writer.taken_by() {
            return Err(Error::InUse(holder));
        }
        let mut pooled = self.login.acquire().await?;
        let start = Instant::now();
        let sql = "SELECT (extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint";
        let started: Option<i64> = scalar(pooled.optional(sqlx::query(sql)).await?)?;
        *self.server_started.lock() = started.map(Timestamp);
        Ok(start.elapsed().as_micros() as u64)
    }

    fn answering_server(&self, within: Duration) -> Option<Timestamp> {
        let started = (*self.server_started.lock())?;
        (self.login.silence() < within).then_some(started)
    }

    async fn describe(&self) -> Result<Description, Error> {
        let latency_us = self.ping().await?;
        let mut pooled = self.console.acquire().await?;
        let mut description = describe(&mut pooled, self.connections_wanted(), latency_us).await?;
        description.schema_version = migrate::usable_version(&mut pooled).await?;
        description.schema_expected = migrate::NEWEST;
        let wanted = description.connections_wanted;
        let is_member = self.config.run.is_some();
        let pooler = pooler_finding(pooled, &self.console, wanted, is_member).await?;
        description.findings.extend(pooler);
        if let Some(replica) = &self.replica {
            description.replica_problem = replica.check().await?;
        }
        for database in self.databases.check().await? {
            description.findings.extend(database.problem.map(|problem| {
                Finding {
                    problem: format!(
                        "the archive database {} is unusable: {problem}",
                        database.name
                    ),
                    effect:
                        "older messages cannot be read from it or moved to it, and backups can fail"
                            .into(),
                    remedy: archive_remedy(&problem).into(),
                }
            }));
        }
        if let Some(reason) = self.recorded_damage().await? {
            description
                .findings
                .push(damage::finding(&reason, repair(&reason)));
        }
        Ok(description)
    }

    async fn obstacle(&self) -> Result<Option<Obstacle>, Error> {
        Ok(self.login.activity().await?.obstacle)
    }

    fn pools(&self) -> Vec<PoolState> {
        let mut pools = vec![
            self.writer.state(),
            PoolState {
                problem: self
                    .login
                    .recent_failure()
                    .filter(Error::is_transient)
                    .map(|failure| failure.to_string()),
                ..self.login.state()
            },
            self.archive.state(),
            self.console.state(),
        ];
        pools.extend(self.replica.as_ref().map(|replica| replica.state()));
        pools
    }

    async fn claim(&self) -> Result<(), Error> {
        self.claim_keeping(&HashSet::new()).await
    }

    async fn claim_keeping(&self, unchanged: &HashSet<AccountId>) -> Result<(), Error> {
        self.writer.claim(unchanged.clone()).await?;
        if let Some(replica) = &self.replica {
            replica.monitor();
        }
        Ok(())
    }

    async fn try_maintenance_lock(&self) -> Result<Option<MaintenanceLock>, Error> {
        if self.config.run.is_none() {
            return Ok(Some(MaintenanceLock { _lock: None }));
        }
        // Use a separate connection: maintenance itself needs the pool, which may have only one connection.
        let mut connection = self.console.connect_unpooled().await?;
        let taken = lock::take(&mut connection, lock::UPKEEP).await?;
        Ok(taken.map(|_| MaintenanceLock {
            _lock: Some(Box::new(connection)),
        }))
    }

    async fn prepare_ahead(&self, now: Timestamp) -> Result<(), Error> {
        let month = month_of(now);
        let mut pooled = self.maintenance_connection().await?;
        partitions::create(&mut pooled, &[month, month + 1]).await?;
        partitions::close_past(&mut pooled, now).await
    }

    /// Words are deleted with their rows.
    async fn forget_deleted_words(&self, _size: IndexSize) -> Result<(), Error> {
        Ok(())
    }

    async fn reclaim_space(&self) -> Result<(), Error> {
        let mut pooled = self.maintenance_connection().await?;
        partitions::drop_sparse(&mut pooled).await?;
        compaction::shrink_sparse(&mut pooled).await
    }

    async fn sweep(&self, resend_keys_before: Timestamp) -> Result<u64, Error> {
        let mut pooled = self.begin_upkeep().await?;
        let result = sweep(&mut pooled, resend_keys_before).await;
        pooled.end(result).await
    }

    async fn account_ids(&self, after: AccountId, limit: u32) -> Result<Vec<AccountId>, Error> {
        let sql = "SELECT id FROM account WHERE id > $1 ORDER BY id LIMIT $2";
        let rows = self
            .all(sqlx::query(sql).bind(after.0).bind(i64::from(limit)))
            .await?;
        rows.iter().map(|row| Ok(AccountId(get(row, 0)?))).collect()
    }

    async fn backup(
        &self,
        target: &Path,
        progress: Progress<'_>,
    ) -> Result<Vec<TableCount>, Error> {
        let (mut pooled, mut moved) = self.begin_full_snapshot().await?;
        let result = crate::copy::to_file(&mut pooled, &mut moved, target, progress).await;
        self.end_full_snapshot(pooled, moved, result).await
    }

    async fn verify(&self, progress: Progress<'_>) -> Result<Vec<TableCount>, Error> {
        let (mut pooled, mut moved) = self.begin_full_snapshot().await?;
        let result = read_all(&mut pooled, &mut moved, progress).await;
        let counts = self.end_full_snapshot(pooled, moved, result).await?;
        self.remove_damage_record().await?;
        Ok(counts)
    }

    async fn damage(&self) -> Result<Option<String>, Error> {
        self.recorded_damage().await
    }

    async fn counts(&self, progress: Progress<'_>) -> Result<Vec<TableCount>, Error> {
        let (mut pooled, mut moved) = self.begin_full_snapshot().await?;
        let result = tables::counts(&mut pooled, &mut moved, progress).await;
        pooled.end(result).await
    }

    async fn close(&self) {
        // A command has no other occasion.
        let _ = self.store_damage().await;
        self.writer.close().await;
        self.databases.close().await;
        for pool in [&self.login, &self.archive, &self.console]
            .into_iter()
            .chain(self.replica.as_ref().map(|replica| &replica.pool))
        {
            pool.close().await;
        }
    }
}

/// Reads all rows of a snapshot, and fails if any are missing.
async fn read_all(
    pooled: &mut PooledConnection,
    moved: &mut MovedRows,
    progress: Progress<'_>,
) -> Result<Vec<TableCount>, Error> {
    let counted = count_rows(pooled).await?;
    let read = tables::counts(pooled, moved, progress).await?;
    check_all_read(&read, &counted)?;
    Ok(read)
}

/// Deletes a batch of obsolete rows, and returns their number: old resend keys (by which a resent message is recognised), the
/// archives of removed accounts and rooms, shared messages that no row refers to, and deleted pubsub nodes.
async fn sweep(pooled: &mut PooledConnection, resend_keys_before: Timestamp) -> Result<u64, Error> {
    let sql = "DELETE FROM resend_key WHERE (account, at, key) IN
               (SELECT account, at, key FROM resend_key WHERE at < $1 ORDER BY at LIMIT $2)";
    let mut deleted = pooled
        .execute(
            sqlx::query(sql)
                .bind(resend_keys_before.0)
                .bind(SWEEP_STEP_ROWS),
        )
        .await?;
    deleted += sweep_archives(pooled).await?;
    let sql = "WITH d AS (DELETE FROM message WHERE (id, month) IN
               (SELECT id, month FROM message WHERE owners <= 0 LIMIT $1) RETURNING id),
               t AS (DELETE FROM message_text WHERE message = ANY (ARRAY(SELECT id FROM d)))
               SELECT count(*) FROM d";
    let swept = pooled
        .optional(sqlx::query(sql).bind(SWEEP_STEP_ROWS))
        .await?;
    deleted += scalar::<i64>(swept)?.unwrap_or(0) as u64;
    deleted += remove_node_step(pooled, None).await?;
    // Expired room name reservations, CAPTCHAs and spam counters come last, because reservations have no index by time.
    if deleted == 0 {
        for sql in SWEEP_EXPIRED {
            let statement = sqlx::query(sql).bind(resend_keys_before.0);
            deleted += pooled.execute(statement).await?;
        }
    }
    Ok(deleted)
}

/// Deletes a part of the archives of removed accounts and rooms.
async fn sweep_archives(pooled: &mut PooledConnection) -> Result<u64, Error> {
    // With `SKIP LOCKED`, an archive that another sweep is still deleting would count as gone.
    let sql = "SELECT id FROM removed_account ORDER BY id LIMIT 1 FOR UPDATE";
    let mut deleted = 0;
    for _ in 0..SWEEP_REMOVAL_STEPS {
        let Some(id) = scalar::<i64>(pooled.optional(sqlx::query(sql)).await?)? else {
            break;
        };
        // An owner's last step deletes only its row in `removed_account`.
        deleted += remove_step(pooled, AccountId(id)).await?.max(1);
        if deleted >= SWEEP_STEP_ROWS.unsigned_abs() {
            break;
        }
    }
    Ok(deleted)
}
