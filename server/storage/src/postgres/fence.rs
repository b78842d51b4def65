//! Fencing of a cluster's members by their connections.
//!
//! A member's connection that may write takes a shared lock of its run first, and looks in the next statement whether the
//! run is marked dead. Whoever declares the run dead commits the mark, then ends connections until nobody holds the lock:
//! one that had it before is ended, one that takes it later sees the mark. No write pays for it, and a process that is
//! frozen within a transaction keeps nobody waiting.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use sqlx::postgres::PgConnection;
use tokio::time::Instant;

use super::connection::{is_true, script};
use super::pool::Lease;
use super::{lock, scalar};
use crate::tables::{Cell, row_digest};
use crate::{Error, Run};

/// Between two looks whether a run's connections have ended.
const PAUSE: Duration = Duration::from_millis(10);
/// What the keys of all runs' locks begin with, and no other lock's.
const TAG: u8 = 0x66;

/// As whom a process of a cluster connects: the same for all its pools.
#[derive(Debug, Clone)]
pub(crate) struct Membership {
    /// `None`: not a run yet, and nothing of an account is written.
    pub(super) run: Option<Run>,
    /// It was seen dead. That holds though a failover may lose the mark.
    dead: Arc<AtomicBool>,
}

impl Membership {
    pub(super) fn new(run: Option<Run>) -> Membership {
        Membership {
            run,
            dead: Arc::default(),
        }
    }

    /// `Fenced` where the run is known to be dead.
    pub(super) fn check(&self) -> Result<(), Error> {
        if self.dead.load(Ordering::Relaxed) {
            return Err(Error::Fenced);
        }
        Ok(())
    }

    /// What a new connection does before anything else.
    pub(super) async fn enter(&self, connection: &mut PgConnection) -> Result<(), Error> {
        let mut sql = lock::share_sql(lock::DATABASE);
        if let Some(run) = self.run {
            sql.push_str(&lock::share_run_sql(key(run)));
            // A statement of its own: one that takes a lock sees the tables as they were before it had that. Under READ
            // COMMITTED, which every connection is set to, each statement of a script gets a new snapshot.
            sql.push_str(&format!(
                "SELECT EXISTS (SELECT 1 FROM member_fence WHERE cluster = decode('{:032x}', 'hex') AND run = {} AND dead)",
                u128::from_be_bytes(run.cluster),
                number(run)
            ));
        }
        let rows = script(connection, sql).await?;
        if !is_true(rows.first())? {
            let holder = lock::holder(connection, lock::DATABASE).await?;
            let gone = || Error::Unavailable("another server has just let go of it".into());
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
        Err(Error::Unavailable("the lock of this run is held".into()))
    }
}

/// The key of a run's lock: 8 bits that tell it from other locks, and 56 that are each run's own in its cluster, and as good
/// as surely among several.
fn key(run: Run) -> i64 {
    let cluster = row_digest(&[Cell::Bytes(run.cluster.to_vec())]);
    let mixed = cluster ^ run.incarnation;
    (u64::from(TAG) << 56 | mixed & (u64::MAX >> 8)).cast_signed()
}

/// A run's number in tables.
pub(super) fn number(run: Run) -> i64 {
    run.incarnation.cast_signed()
}

/// Declares a run dead. All of it on one connection, so that it is one server which has the mark and lets go of the locks.
pub(super) async fn kill(lease: &mut Lease, run: Run, deadline: Instant) -> Result<(), Error> {
    mark(lease, run).await?;
    while !lock::is_free(lease, key(run)).await? {
        lock::end_sharers(lease, key(run)).await?;
        if Instant::now() >= deadline {
            let text = "connections of the dead run do not end";
            return Err(Error::Unavailable(text.into()));
        }
        tokio::time::sleep(PAUSE).await;
    }
    // What the run committed last may still be on its way to a standby. This commit comes after it in the log: when this one
    // is acknowledged, so is that.
    mark(lease, run).await
}

/// For how long all connections that have the run's lock have been silent; `None` where there are none.
pub(super) async fn silence(lease: &mut Lease, run: Run) -> Result<Option<Duration>, Error> {
    let seconds = lock::silence(lease, key(run)).await?;
    // The clock may have been set back.
    Ok(seconds.map(|seconds| Duration::try_from_secs_f64(seconds).unwrap_or_default()))
}

/// From where connections come that have the lock of some run.
pub(super) async fn connected(lease: &mut Lease) -> Result<Vec<String>, Error> {
    lock::sharers(lease, i64::from(TAG)).await
}

async fn mark(lease: &mut Lease, run: Run) -> Result<(), Error> {
    let sql = "INSERT INTO member_fence (cluster, run, dead) VALUES ($1, $2, true)
               ON CONFLICT (cluster, run) DO UPDATE SET dead = true";
    let statement = sqlx::query(sql).bind(&run.cluster[..]).bind(number(run));
    lease.write(statement).await.map(drop)
}

/// Notes a run that begins.
pub(super) async fn register(lease: &mut Lease, run: Run) -> Result<(), Error> {
    let sql = "INSERT INTO member_fence (cluster, run) VALUES ($1, $2)
               ON CONFLICT (cluster, run) DO UPDATE SET dead = member_fence.dead RETURNING dead";
    let statement = sqlx::query(sql).bind(&run.cluster[..]).bind(number(run));
    let rows = lease.write(statement).await?;
    match scalar(rows.into_iter().next())? {
        Some(true) => Err(Error::Fenced),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locks_of_runs_are_apart() {
        let run = |cluster: u8, incarnation| Run {
            cluster: [cluster; 16],
            incarnation,
        };
        let keys = [run(1, 7), run(1, 8), run(2, 7), run(2, u64::from(u32::MAX))].map(key);
        let apart: std::collections::BTreeSet<_> = keys.iter().collect();
        assert_eq!(apart.len(), keys.len());
        assert!(keys.iter().all(|key| key >> 56 == 0x66));
    }
}
