//! The queries that decide which cluster owns the database. `eider_cluster::recovery` has the rules that use them.
//!
//! Each write is a single statement, so that a frozen member holds no row lock.
//!
//! The members of the cluster that the founding record names keep renewing the heartbeat in the table `meta`. If the heartbeat
//! stops, a new cluster may replace both records.
//!
//! Each of a run's connections that may write first takes a shared advisory lock for the run, and then checks that the run is not
//! *marked* dead in `member_fence`. Fencing sets that mark, and then terminates the connections that hold the run's lock.
//!
//! `Repeat` says whether a statement may be retried if its outcome is unknown. Reads may. A conditional write may not: if it had
//! taken effect, the retry would find its condition false, and wrongly report that nothing was written.

use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::{Members, Repeat, read_run, uuid};
use crate::postgres::primaries::Lineage;
use crate::postgres::{failover, fence, get, lock};
use crate::{Error, Run};

/// The cluster that owns the database, and the latest heartbeat, which can be an earlier cluster's.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwningCluster {
    /// The UUID in the founding record.
    pub cluster: [u8; 16],
    /// Empty if there is none.
    pub heartbeat: Vec<u8>,
}

/// Distinguishes a database from its copies. It is stored in the heartbeat, so its fields must keep their order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseIdentity {
    /// The hosts and ports of the connection URL.
    pub address: String,
    pub name: String,
    /// PostgreSQL's system identifier; 0 if it cannot be read.
    pub system: u64,
    /// PostgreSQL's timeline, which changes when a standby is promoted; 0 if it cannot be read.
    pub timeline: u32,
}

/// The records of the database's owner. It is a trait so that a simulation can replace the database.
#[async_trait]
pub trait Ownership: Send + Sync {
    /// `None` if the database belongs to no cluster.
    async fn owner(&self) -> Result<Option<OwningCluster>, Error>;

    /// Rewrites the heartbeat unchanged. Success shows that a member could have renewed it.
    async fn touch_heartbeat(&self) -> Result<(), Error>;

    /// Stores a heartbeat if nothing has changed since `seen`, and returns whether it did.
    async fn renew_heartbeat(&self, seen: &OwningCluster, heartbeat: &[u8]) -> Result<bool, Error>;

    /// Replaces the founding record and the heartbeat together if neither has changed since `seen`, and returns whether it did.
    async fn replace_owner(
        &self,
        seen: &OwningCluster,
        new: &OwningCluster,
        founder: u64,
    ) -> Result<bool, Error>;

    /// The identity of the primary that this member uses.
    async fn identity(&self) -> Result<DatabaseIdentity, Error>;

    /// The PostgreSQL servers of the connection URL that do not answer, or that are a primary other than `identity`.
    async fn unconfirmed_hosts(&self, identity: &DatabaseIdentity) -> Vec<String>;

    /// Whether a run of this cluster has used its writable connections within this time.
    async fn is_active(&self, cluster: [u8; 16], within: Duration) -> Result<bool, Error>;

    /// Registers a new run, as [`Members::register`] does.
    async fn register_run(&self, run: Run) -> Result<(), Error>;

    /// The runs of all other clusters that may be able to write, including those whose fencing was interrupted.
    async fn foreign_runs(&self, cluster: [u8; 16]) -> Result<Vec<Run>, Error>;

    /// Fences a run, as [`Members::kill`] does.
    async fn fence(&self, run: Run) -> Result<(), Error>;
}

#[async_trait]
impl Ownership for Members {
    async fn owner(&self) -> Result<Option<OwningCluster>, Error> {
        let sql = "SELECT cluster, coalesce(value, '') FROM cluster_founding LEFT JOIN meta ON key = 'cluster_heartbeat'";
        let rows = self.rows(Repeat::Always, || sqlx::query(sql)).await?;
        let Some(row) = rows.first() else {
            return Ok(None);
        };
        Ok(Some(OwningCluster {
            cluster: uuid(row, 0)?,
            heartbeat: get(row, 1)?,
        }))
    }

    async fn touch_heartbeat(&self) -> Result<(), Error> {
        let sql = "UPDATE meta SET value = value WHERE key = 'cluster_heartbeat'";
        // No retry, because it would hide an outage.
        let mut pooled = self.pool.acquire().await?;
        pooled.write(sqlx::query(sql)).await.map(drop)
    }

    async fn renew_heartbeat(&self, seen: &OwningCluster, heartbeat: &[u8]) -> Result<bool, Error> {
        let sql = "INSERT INTO meta (key, value) SELECT 'cluster_heartbeat', $3 FROM cluster_founding WHERE cluster = $1
                   ON CONFLICT (key) DO UPDATE SET value = excluded.value WHERE meta.value = $2 RETURNING 1";
        let renew = || {
            sqlx::query(sql)
                .bind(&seen.cluster[..])
                .bind(&seen.heartbeat)
                .bind(heartbeat)
        };
        let renewed = self.rows(Repeat::IfNothingHappened, renew).await?;
        Ok(!renewed.is_empty())
    }

    async fn replace_owner(
        &self,
        seen: &OwningCluster,
        new: &OwningCluster,
        founder: u64,
    ) -> Result<bool, Error> {
        // The first update swaps the heartbeat if both records are unchanged, and locks the founding record. The second replaces
        // that record only if the first has succeeded.
        let sql = "WITH swapped AS (
                       UPDATE meta SET value = $4 WHERE key = 'cluster_heartbeat' AND value = $2
                       AND EXISTS (SELECT FROM cluster_founding WHERE cluster = $1 FOR UPDATE) RETURNING 1)
                   UPDATE cluster_founding SET cluster = $3, founder = $5 WHERE EXISTS (SELECT FROM swapped) RETURNING 1";
        let replace = || {
            sqlx::query(sql)
                .bind(&seen.cluster[..])
                .bind(&seen.heartbeat)
                .bind(&new.cluster[..])
                .bind(&new.heartbeat)
                .bind(founder.cast_signed())
        };
        let replaced = self.rows(Repeat::IfNothingHappened, replace).await?;
        Ok(!replaced.is_empty())
    }

    async fn identity(&self) -> Result<DatabaseIdentity, Error> {
        let mut pooled = self.pool.acquire().await?;
        // `false`: this commits nothing. If the query fails, `timeline` returns zeros instead of an error.
        let lineage = pooled
            .run_with_deadline(false, async |connection: &mut sqlx::PgConnection| {
                Ok(failover::timeline(connection).await)
            })
            .await?;
        // This query comes last, so that a broken connection is an error instead of an unknown timeline.
        let name = pooled
            .one(sqlx::query("SELECT current_database()::text"))
            .await?;
        Ok(DatabaseIdentity {
            address: self.hosts.addresses(),
            name: get(&name, 0)?,
            system: lineage.system,
            timeline: lineage.timeline,
        })
    }

    async fn unconfirmed_hosts(&self, identity: &DatabaseIdentity) -> Vec<String> {
        let primary = Lineage {
            system: identity.system,
            timeline: identity.timeline,
        };
        self.hosts.unconfirmed(primary).await
    }

    async fn is_active(&self, cluster: [u8; 16], within: Duration) -> Result<bool, Error> {
        for run in self.runs().await? {
            if run.cluster == cluster && self.silence(run).await?.is_some_and(|idle| idle < within)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn register_run(&self, run: Run) -> Result<(), Error> {
        self.register(run).await
    }

    async fn foreign_runs(&self, cluster: [u8; 16]) -> Result<Vec<Run>, Error> {
        let sql = "SELECT cluster, run, dead FROM member_fence WHERE cluster <> $1";
        let rows = self
            .rows(Repeat::Always, || sqlx::query(sql).bind(&cluster[..]))
            .await?;
        // A run that is marked dead can still write while a connection holds its lock. The locks are read after the marks, so
        // none is missed: a connection that takes its lock later sees the mark, and gives up.
        let locks = self
            .rows(Repeat::Always, || sqlx::query(lock::HELD_RUN_KEYS))
            .await?;
        let held = locks
            .iter()
            .map(|row| get(row, 0))
            .collect::<Result<Vec<i64>, Error>>()?;
        let mut runs = Vec::new();
        for row in &rows {
            let (run, is_dead) = (read_run(row)?, get::<bool>(row, 2)?);
            if !is_dead || held.contains(&fence::key(run)) {
                runs.push(run);
            }
        }
        Ok(runs)
    }

    async fn fence(&self, run: Run) -> Result<(), Error> {
        self.kill(run).await
    }
}
