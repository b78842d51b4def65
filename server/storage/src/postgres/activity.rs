//! Asks PostgreSQL what its backends are doing, on a short-lived connection outside the pools. This happens only while
//! statements go unanswered.

use std::time::Duration;

use sqlx::Connection;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

use super::connection::{Setup, script};
use super::get;
use crate::{Error, Obstacle};

/// The least time between the starts of two queries.
const INTERVAL: Duration = Duration::from_secs(1);

/// The columns are the active backends, whether a standby is missing, and the holder of a lock. The writer replaces a backend
/// that waits too long, so the last two must not depend on one that is waiting at this moment.
const QUERY: &str = "
    WITH ours AS (
        SELECT pid, wait_event_type, wait_event, clock_timestamp() - query_start > interval '1 second' AS is_late
        FROM pg_stat_activity WHERE datname = current_database() AND usename = session_user AND state = 'active'
    ), blockers AS (
        SELECT unnest(pg_blocking_pids(pid)) FROM ours WHERE is_late AND wait_event_type = 'Lock'
        UNION ALL
        SELECT pid FROM pg_locks
        WHERE granted AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
          AND ((relation IN (to_regclass('archive'), to_regclass('message'))
                AND mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock'))
            OR (relation IN (to_regclass('account'), to_regclass('roster')) AND mode = 'AccessExclusiveLock'))
    )
    SELECT ARRAY(SELECT pid FROM ours),
           EXISTS (SELECT 1 FROM ours WHERE is_late AND wait_event = 'SyncRep')
               OR (current_setting('synchronous_standby_names') <> ''
                   AND current_setting('synchronous_commit') NOT IN ('off', 'local')
                   AND NOT EXISTS (SELECT 1 FROM pg_stat_replication WHERE sync_state IS DISTINCT FROM 'async')),
           (SELECT format('process %s of PostgreSQL (role %s, application %L)', pid, usename, application_name)
            FROM pg_stat_activity WHERE pid IN (SELECT * FROM blockers)
            ORDER BY cardinality(pg_blocking_pids(pid)), pid LIMIT 1)";

#[derive(Clone)]
pub(super) struct Activity {
    /// The process ids of this role's backends that are running a statement.
    pub active_backends: Vec<i32>,
    pub obstacle: Option<Obstacle>,
}

/// Lets all pools of a database share one query at a time.
#[derive(Default)]
pub(super) struct ActivityProbe(Mutex<Option<Observation>>);

struct Observation {
    began: Instant,
    ended: Instant,
    result: Result<Activity, Error>,
}

impl ActivityProbe {
    /// The activity at some time after this call.
    pub(super) async fn observe(&self, setup: &Setup) -> Result<Activity, Error> {
        let asked = Instant::now();
        let mut latest = self.0.lock().await;
        if let Some(latest) = &*latest {
            // Finding a server unreachable takes a whole timeout, which nobody should wait for twice.
            let has_just_failed = latest.result.is_err() && latest.ended >= asked;
            if latest.began >= asked || has_just_failed {
                return latest.result.clone();
            }
            sleep_until(latest.began + INTERVAL).await;
        }

        let began = Instant::now();
        let result = query(setup).await;
        *latest = Some(Observation {
            began,
            ended: Instant::now(),
            result: result.clone(),
        });
        result
    }
}

async fn query(setup: &Setup) -> Result<Activity, Error> {
    // Without the member's locks, because this connection writes nothing.
    let setup = setup.clone().with_membership(None);
    let (mut connection, primary_watch) = setup.connect().await?;
    let querying = Box::pin(async {
        let rows = script(&mut connection, QUERY.to_owned()).await;
        let _ = connection.close().await;
        rows
    });
    let row = primary_watch.setup_step(querying).await?.pop();
    let row = row.ok_or_else(|| Error::Corrupt("a query returned no row".into()))?;

    // A commit keeps its locks while it waits for the standby, so the standby is the cause of both.
    let obstacle = if get(&row, 1)? {
        Some(Obstacle::MissingStandby)
    } else {
        get::<Option<String>>(&row, 2)?.map(Obstacle::Lock)
    };
    Ok(Activity {
        active_backends: get(&row, 0)?,
        obstacle,
    })
}
