//! The read replica for archive queries. If it fails, the primary answers the query and the problem is reported to the operator.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use sqlx::AssertSqlSafe;
use tokio::time::{Instant, sleep, timeout};

use super::archive::LAST_POSITION;
use super::connection::RIGHTS_ADVICE;
use super::failover::NO_RESPONSE;
use super::pool::{Pool, PooledConnection};
use super::{get, scalar};
use crate::{AccountId, Error, PoolState};

/// How long a query waits to learn whether the replica is up to date, and the round trips that this takes.
const FRESHNESS_TIMEOUT: Duration = Duration::from_millis(500);
const FRESHNESS_ROUND_TRIPS: u32 = 4;
/// The interval between health checks, and how long queries avoid the replica after a failure.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The time that a check gives the replica to replay what the primary has just written.
const REPLAY_TIME: Duration = Duration::from_secs(1);

/// The SQL condition that the replica is *fresh*: it has replayed the WAL up to `$2`, or is at most `$3` milliseconds behind. The
/// time alone is not enough, because an idle primary sends nothing.
const IS_FRESH: &str = "(pg_last_wal_replay_lsn() >= $2::pg_lsn
     OR now() - pg_last_xact_replay_timestamp() <= $3 * interval '1 millisecond')";

/// Connections to the replica, and what is known of its state.
pub(super) struct Replica {
    pub(super) pool: Arc<Pool>,
    primary: Arc<Pool>,
    staleness_max: Duration,
    failed_at: Mutex<Option<Instant>>,
    /// Why the replica is currently unusable.
    problem: Mutex<Option<String>>,
    is_monitored: AtomicBool,
}

impl Replica {
    pub(super) fn new(
        pool: Arc<Pool>,
        primary: Arc<Pool>,
        staleness_max: Duration,
    ) -> Arc<Replica> {
        Arc::new(Replica {
            pool,
            primary,
            staleness_max,
            failed_at: Mutex::default(),
            problem: Mutex::default(),
            is_monitored: AtomicBool::new(false),
        })
    }

    pub(super) fn state(&self) -> PoolState {
        PoolState {
            problem: self.problem.lock().clone(),
            ..self.pool.state()
        }
    }

    /// A connection to the replica if it is fresh and has this owner's newest row.
    pub(super) async fn pooled(&self, owner: AccountId) -> Option<PooledConnection> {
        let failed_at = *self.failed_at.lock();
        if failed_at.is_some_and(|at| at.elapsed() < CHECK_INTERVAL) {
            return None;
        }
        let sql = format!("SELECT ({LAST_POSITION}), pg_current_wal_lsn()::text");
        let statement = sqlx::query(AssertSqlSafe(sql)).bind(owner.0);
        let row = self
            .primary
            .acquire()
            .await
            .ok()?
            .optional(statement)
            .await
            .ok()??;
        let (newest, primary_lsn): (Option<i64>, String) = (get(&row, 0).ok()?, get(&row, 1).ok()?);
        let fresh_lease = async {
            let mut pooled = self.pool.acquire().await?;
            let sql = format!("SELECT ({LAST_POSITION}) IS NOT DISTINCT FROM $4 AND {IS_FRESH}");
            let statement = sqlx::query(AssertSqlSafe(sql))
                .bind(owner.0)
                .bind(primary_lsn)
                .bind(self.staleness_ms())
                .bind(newest);
            let is_fresh = scalar::<Option<bool>>(pooled.optional(statement).await?)?;
            Ok::<_, Error>((is_fresh.flatten() == Some(true)).then_some(pooled))
        };
        let limit = FRESHNESS_TIMEOUT + self.pool.extension(FRESHNESS_ROUND_TRIPS);
        match timeout(limit, fresh_lease).await {
            Ok(Ok(pooled)) => return pooled,
            Ok(Err(error)) => self.fail(&error),
            Err(_) => self.fail(&Error::Unavailable(format!(
                "{NO_RESPONSE} within {} ms",
                limit.as_millis()
            ))),
        }
        None
    }

    /// Keeps queries away from the replica for a while.
    pub(super) fn fail(&self, error: &Error) {
        *self.failed_at.lock() = Some(Instant::now());
        self.report(Some(error.to_string()));
    }

    /// Checks the replica regularly from now on, so that its state is known without any query.
    pub(super) fn monitor(self: &Arc<Replica>) {
        if !self.is_monitored.swap(true, Ordering::Relaxed) {
            tokio::spawn(monitor(Arc::downgrade(self)));
        }
    }

    /// Why queries cannot use the replica now, if they cannot.
    ///
    /// # Errors
    /// If the primary cannot be queried.
    pub(super) async fn check(&self) -> Result<Option<String>, Error> {
        let statement = sqlx::query("SELECT pg_current_wal_lsn()::text");
        let row = self.primary.acquire().await?.optional(statement).await;
        // Some services, such as Aurora, refuse this function. The primary works without it.
        if let Err(Error::Other(refusal)) = &row {
            let refusal = refusal.replace(RIGHTS_ADVICE, "");
            return Ok(Some(format!(
                "its lag is unknown, because the primary refuses pg_current_wal_lsn(): {refusal}"
            )));
        }
        let primary_lsn: String = scalar(row?)?.unwrap_or_default();
        let mut lag = self.lag(&primary_lsn).await;
        if matches!(lag, Ok(Some(_))) {
            sleep(REPLAY_TIME).await;
            lag = self.lag(&primary_lsn).await;
        }
        Ok(match lag {
            Ok(lag) => lag.map(str::to_owned),
            Err(error) => Some(error.to_string()),
        })
    }

    /// Why the replica is not fresh. Also fails if it may not read the archive's tables: the `EXISTS` reads no row (`$1` is 0),
    /// and only makes PostgreSQL check the privileges.
    async fn lag(&self, primary_lsn: &str) -> Result<Option<&'static str>, Error> {
        let sql = format!(
            "SELECT pg_is_in_recovery(), {IS_FRESH}, EXISTS (SELECT FROM archive_owner, ONLY archive, ONLY message,
             archive_span, archive_months, archive_placement LIMIT $1)"
        );
        let statement = sqlx::query(AssertSqlSafe(sql))
            .bind(0_i64)
            .bind(primary_lsn)
            .bind(self.staleness_ms());
        let row = self.pool.acquire().await?.optional(statement).await?;
        let row = row.ok_or_else(|| Error::Other("a query returned no row".into()))?;
        Ok(
            match (get::<bool>(&row, 0)?, get::<Option<bool>>(&row, 1)?) {
                (false, _) => Some("it is not a standby"),
                (true, Some(true)) => None,
                (true, _) => Some("it lags by more than storage.reader_staleness_ms"),
            },
        )
    }

    fn staleness_ms(&self) -> f64 {
        self.staleness_max.as_millis() as f64
    }

    fn report(&self, problem: Option<String>) {
        let before = std::mem::replace(&mut *self.problem.lock(), problem.clone());
        match (before, problem) {
            (None, Some(problem)) => tracing::warn!(
                "the read replica is unusable, so archive queries go to the primary: {problem}"
            ),
            (Some(_), None) => tracing::info!("the read replica is usable again"),
            _ => {}
        }
    }
}

async fn monitor(replica: Weak<Replica>) {
    while let Some(replica) = replica.upgrade() {
        if let Ok(problem) = replica.check().await {
            replica.report(problem);
        }
        drop(replica);
        sleep(CHECK_INTERVAL).await;
    }
}
