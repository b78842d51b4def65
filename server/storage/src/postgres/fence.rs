//! Fencing: stops a cluster member that was declared dead from writing to the database.
//!
//! Each connection that may write first takes a shared advisory lock for its run. Its next statement checks whether the run is
//! marked dead in the table `member_fence`. To fence a run, another member commits the mark and then terminates connections until
//! none holds the lock. A connection that already had the lock is terminated, and one that takes it later sees the mark. Writes
//! need no extra check, and a process that freezes inside a transaction cannot block the others.
//!
//! A `Run` consists of the cluster's id and its `incarnation`, a number that is unique within the cluster.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use sqlx::postgres::PgConnection;
use tokio::time::Instant;

use super::connection::{is_true, script};
use super::pool::PooledConnection;
use super::{lock, scalar};
use crate::tables::{Cell, row_digest};
use crate::{Error, Run};

/// The delay between checks whether a run's connections have closed.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The first byte of every run's lock key. No other lock uses it.
const TAG: u8 = 0x66;

/// The identity with which a member's process connects. All its pools share it.
#[derive(Debug, Clone)]
pub(crate) struct Membership {
    /// `None` until the process has a run. It writes no account data before that.
    pub(super) run: Option<Run>,
    /// Set once the run was seen marked dead. It stays set even if a database failover loses the mark.
    dead: Arc<AtomicBool>,
}

impl Membership {
    pub(super) fn new(run: Option<Run>) -> Membership {
        Membership {
            run,
            dead: Arc::default(),
        }
    }

    /// Returns `Fenced` if the run is known to be dead.
    pub(super) fn check(&self) -> Result<(), Error> {
        if self.dead.load(Ordering::Relaxed) {
            return Err(Error::Fenced);
        }
        Ok(())
    }

    /// Takes two locks and checks for the dead mark. Every new connection of a member does this first.
    ///
    /// The first lock, `lock::DATABASE`, keeps a cluster and a single server from using the same database: members share it, and
    /// a single server holds it exclusively. The second is the lock of this run, if there is a run yet.
    pub(super) async fn enter(&self, connection: &mut PgConnection) -> Result<(), Error> {
        let mut sql = lock::share_sql(lock::DATABASE);
        if let Some(run) = self.run {
            sql.push_str(&lock::share_run_sql(key(run)));
            // This must be a separate statement, because one that takes a lock sees the tables as they were before it had the
            // lock. Every connection uses READ COMMITTED, in which each statement of a script gets a new snapshot.
            sql.push_str(&format!(
                "SELECT EXISTS (SELECT 1 FROM member_fence WHERE cluster = decode('{:032x}', 'hex') AND run = {} AND dead)",
                u128::from_be_bytes(run.cluster),
                number(run)
            ));
        }
        // Each statement returns one row: whether the database lock was granted, whether the run's lock was granted, and whether
        // the run is dead. The locks are only tried, so nothing waits.
        let rows = script(connection, sql).await?;
        if !is_true(rows.first())? {
            let holder = lock::holder(connection, lock::DATABASE).await?;
            let gone =
                || Error::Unavailable("another server has just released the database lock".into());
            return Err(holder.map_or_else(gone, Error::InUse));
        }
        if self.run.is_none() {
            return Ok(());
        }
        let (is_locked, is_dead) = (is_true(rows.get(1))?, is_true(rows.get(2))?);
        if is_dead {
            self.dead.store(true, Ordering::Relaxed);
            return Err(Error::Fenced);
        }
        if is_locked {
            return Ok(());
        }
        Err(Error::Unavailable(
            "the fencing lock of this member is held by another connection".into(),
        ))
    }
}

/// The key of a run's lock. The top 8 bits distinguish it from other locks. The other 56 are unique within a cluster, and almost
/// certainly unique across clusters.
pub(super) fn key(run: Run) -> i64 {
    let cluster = row_digest(&[Cell::Bytes(run.cluster.to_vec())]);
    let mixed = cluster ^ run.incarnation;
    (u64::from(TAG) << 56 | mixed & (u64::MAX >> 8)).cast_signed()
}

/// The run's number as it is stored in tables.
pub(super) fn number(run: Run) -> i64 {
    run.incarnation.cast_signed()
}

/// Fences a run. It uses one connection throughout, so that the same database server stores the mark and releases the locks.
pub(super) async fn kill(
    pooled: &mut PooledConnection,
    run: Run,
    deadline: Instant,
) -> Result<(), Error> {
    mark_dead(pooled, run).await?;
    while !lock::is_free(pooled, key(run)).await? {
        lock::terminate_holders(pooled, key(run)).await?;
        if Instant::now() >= deadline {
            let text = "timed out closing the database connections of the dead member";
            return Err(Error::Unavailable(text.into()));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    // The run's last commits may not have reached a standby yet. This commit follows them in the WAL, so they are replicated
    // once it is acknowledged.
    mark_dead(pooled, run).await
}

/// How long all connections that hold the run's lock have been idle, or `None` if there are none.
pub(super) async fn silence(
    pooled: &mut PooledConnection,
    run: Run,
) -> Result<Option<Duration>, Error> {
    let seconds = lock::idle_seconds(pooled, key(run)).await?;
    // The clock may have been set back.
    Ok(seconds.map(|seconds| Duration::try_from_secs_f64(seconds).unwrap_or_default()))
}

/// The client addresses of the connections that hold the lock of any run.
pub(super) async fn connected(pooled: &mut PooledConnection) -> Result<Vec<String>, Error> {
    lock::holder_addresses(pooled, i64::from(TAG)).await
}

async fn mark_dead(pooled: &mut PooledConnection, run: Run) -> Result<(), Error> {
    let sql = "INSERT INTO member_fence (cluster, run, dead) VALUES ($1, $2, true)
               ON CONFLICT (cluster, run) DO UPDATE SET dead = true";
    let statement = sqlx::query(sql).bind(&run.cluster[..]).bind(number(run));
    pooled.write(statement).await.map(drop)
}

/// Registers a new run. Returns `Fenced` if it is already marked dead.
pub(super) async fn register(pooled: &mut PooledConnection, run: Run) -> Result<(), Error> {
    // The update changes nothing. It is there because `RETURNING` would return no row with `DO NOTHING`.
    let sql = "INSERT INTO member_fence (cluster, run) VALUES ($1, $2)
               ON CONFLICT (cluster, run) DO UPDATE SET dead = member_fence.dead RETURNING dead";
    let statement = sqlx::query(sql).bind(&run.cluster[..]).bind(number(run));
    let rows = pooled.write(statement).await?;
    match scalar(rows.into_iter().next())? {
        Some(true) => Err(Error::Fenced),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_run_has_its_own_lock_key() {
        let run = |cluster: u8, incarnation| Run {
            cluster: [cluster; 16],
            incarnation,
        };
        let keys = [run(1, 7), run(1, 8), run(2, 7), run(2, u64::from(u32::MAX))].map(key);
        let distinct: std::collections::BTreeSet<_> = keys.iter().collect();
        assert_eq!(distinct.len(), keys.len());
        assert!(keys.iter().all(|key| key >> 56 == 0x66));
    }
}
