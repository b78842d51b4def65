//! Session-level advisory locks for the archive writer, cluster members and maintenance. Each is held until its session ends.
//!
//! There are two kinds. Most locks have two 32-bit keys: `CLASS`, and a number that the functions here call `lock`. The lock of a
//! run has a single 64-bit `key` instead. Every connection through which the run may write holds that lock in shared mode. Once
//! the run is declared dead, another member can thus find those connections and terminate them (see `fence`).
//!
//! The view `pg_locks` shows both kinds in the unsigned 32-bit columns `classid` and `objid`, which hold the two keys, or the
//! upper and lower half of the single key. `objsubid` is 2 for the first kind and 1 for the second. The mask 4294967295 in the
//! queries selects the lower 32 bits of a number.

use sqlx::postgres::PgConnection;
use sqlx::{AssertSqlSafe, Row};

use super::connection::{POOLED, error};
use super::pool::PooledConnection;
use super::{get, scalar};
use crate::{Error, Run};

/// The first of the two keys of every lock, except for the locks of runs, which have one key. Its bytes are "eidw".
const CLASS: i32 = 0x6569_6477;
/// The second key of the database lock. It is exclusive for a standalone server, and shared among cluster members.
pub(super) const DATABASE: i32 = 0;
/// A cluster's maintenance lock.
pub(super) const UPKEEP: i32 = 2;

/// The second key of the lock of a run's single archive writer. Bit 30 is set, so that it differs from the fixed keys above.
pub(super) fn writer(run: Run) -> i32 {
    (run.incarnation as i32 & 0x3fff_ffff) | 0x4000_0000
}

/// The SQL condition that the row `l` of `pg_locks` is a granted lock with the keys `$1` and `$2` in this database.
const IS_LOCK: &str = "l.locktype = 'advisory' AND l.granted AND l.classid = $1::bigint::oid
     AND l.objid = ($2::bigint & 4294967295)::oid AND l.objsubid = 2
     AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())";

/// The SQL condition that the row `l` of `pg_locks` is a granted lock of the run with the key `$1` in this database.
const IS_RUN_LOCK: &str = "l.locktype = 'advisory' AND l.granted AND l.mode = 'ShareLock' AND l.objsubid = 1
     AND l.classid = ($1::bigint >> 32 & 4294967295)::oid AND l.objid = ($1::bigint & 4294967295)::oid
     AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())";

/// The query for the keys of all runs' locks that are held in this database.
pub(super) const HELD_RUN_KEYS: &str =
    "SELECT DISTINCT (l.classid::bigint << 32) | l.objid::bigint FROM pg_locks l
     WHERE l.locktype = 'advisory' AND l.granted AND l.mode = 'ShareLock' AND l.objsubid = 1
     AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())";

/// An SQL condition that is always true. It switches to the login role until the statement ends, unless only the current role may
/// signal other roles' backends. A role to which the login role has switched (`ALTER ROLE … SET role`) may not even terminate the
/// server's own connections.
const AS_LOGIN_ROLE: &str = "(SELECT set_config('role', CASE WHEN pg_has_role('pg_signal_backend', 'USAGE')
     AND NOT pg_has_role(session_user, 'pg_signal_backend', 'USAGE') THEN current_setting('role') ELSE 'none' END, true)) IS NOT NULL";

/// The query for the login roles of all servers that use this database.
pub(super) fn holder_roles_sql() -> String {
    format!(
        "SELECT a.usesysid FROM pg_locks l JOIN pg_stat_activity a ON a.pid = l.pid AND a.datname = current_database()
         WHERE l.locktype = 'advisory' AND l.granted AND l.classid = {CLASS} AND l.objsubid = 2"
    )
}

/// Tries to take an exclusive lock that this connection does not hold. On success, returns the backend's process id.
pub(super) async fn take(connection: &mut PgConnection, lock: i32) -> Result<Option<i32>, Error> {
    // PostgreSQL would grant a lock again to the backend that holds it. That happens only if a pooler shares the backend with
    // another server, and the first column is then null.
    let sql = format!(
        "SELECT CASE WHEN NOT EXISTS (SELECT FROM pg_locks l WHERE {IS_LOCK} AND l.pid = pg_backend_pid())
         THEN pg_try_advisory_lock($1::bigint::integer, $2::bigint::integer) END, pg_backend_pid()"
    );
    let row = sqlx::query(AssertSqlSafe(sql))
        .bind(i64::from(CLASS))
        .bind(i64::from(lock))
        .fetch_one(connection)
        .await
        .map_err(error)?;
    let taken: Option<bool> = row.try_get(0).map_err(error)?;
    let taken = taken.ok_or_else(|| Error::Other(POOLED.into()))?;
    taken.then(|| row.try_get(1).map_err(error)).transpose()
}

/// The statement that tries to take a shared lock.
pub(super) fn share_sql(lock: i32) -> String {
    format!("SELECT pg_try_advisory_lock_shared({CLASS}, {lock});")
}

/// The statement that tries to take a run's lock in shared mode.
pub(super) fn share_run_sql(key: i64) -> String {
    format!("SELECT pg_try_advisory_lock_shared({key});")
}

/// Whether no connection has a run's lock.
pub(super) async fn is_free(pooled: &mut PooledConnection, key: i64) -> Result<bool, Error> {
    // The exclusive lock is granted only if no connection shares it. It is released when the statement ends, so that a caller
    // that freezes blocks nobody.
    let statement = sqlx::query("SELECT pg_try_advisory_xact_lock($1)").bind(key);
    Ok(scalar(pooled.optional(statement).await?)? == Some(true))
}

/// Terminates the connections that share a run's lock.
pub(super) async fn terminate_holders(
    pooled: &mut PooledConnection,
    key: i64,
) -> Result<(), Error> {
    let sql = format!(
        "SELECT pg_terminate_backend(pid) FROM pg_locks l WHERE {IS_RUN_LOCK} AND {AS_LOGIN_ROLE}"
    );
    let statement = sqlx::query(AssertSqlSafe(sql)).bind(key);
    pooled.all(statement).await.map(drop)
}

/// For how many seconds all connections that share a run's lock have been idle; `None` if there are none.
pub(super) async fn idle_seconds(
    pooled: &mut PooledConnection,
    key: i64,
) -> Result<Option<f64>, Error> {
    // If PostgreSQL does not track connection activity, the result is 0.
    let sql = format!(
        "SELECT CASE WHEN count(*) = 0 THEN NULL WHEN bool_or(a.state = 'active') THEN 0
         ELSE coalesce(extract(epoch FROM clock_timestamp() - max(a.state_change)), 0) END::float8
         FROM pg_locks l JOIN pg_stat_activity a ON a.pid = l.pid WHERE {IS_RUN_LOCK}"
    );
    let statement = sqlx::query(AssertSqlSafe(sql)).bind(key);
    Ok(scalar(pooled.optional(statement).await?)?.flatten())
}

/// The client addresses of the connections that share a lock whose 64-bit key has `tag` as its highest byte. The keys of all runs
/// have the same highest byte, so this finds the connections of any run.
pub(super) async fn holder_addresses(
    pooled: &mut PooledConnection,
    tag: i64,
) -> Result<Vec<String>, Error> {
    let sql = "SELECT DISTINCT coalesce(host(a.client_addr), 'this machine')
         FROM pg_locks l JOIN pg_stat_activity a ON a.pid = l.pid
         WHERE l.locktype = 'advisory' AND l.granted AND l.mode = 'ShareLock' AND l.objsubid = 1
         AND l.classid::bigint >> 24 = $1
         AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database()) ORDER BY 1";
    let rows = pooled.all(sqlx::query(sql).bind(tag)).await?;
    rows.iter().map(|row| get(row, 0)).collect()
}

/// Terminates the backend with the process id `backend`, if it holds the lock.
pub(super) async fn terminate_holder(
    connection: &mut PgConnection,
    lock: i32,
    backend: i32,
) -> Result<(), Error> {
    let sql = format!(
        "SELECT pg_terminate_backend(pid) FROM pg_locks l WHERE {IS_LOCK} AND pid = $3 AND {AS_LOGIN_ROLE}"
    );
    sqlx::query(AssertSqlSafe(sql))
        .bind(i64::from(CLASS))
        .bind(i64::from(lock))
        .bind(backend)
        .fetch_all(connection)
        .await
        .map_err(error)
        .map(drop)
}

/// Describes the lock's holder, if there is one.
pub(super) async fn holder(
    connection: &mut PgConnection,
    lock: i32,
) -> Result<Option<String>, Error> {
    let sql = format!(
        "SELECT format('%sconnected from %s since %s, process %s of PostgreSQL',
         CASE l.mode WHEN 'ShareLock' THEN 'a member of a cluster, ' END, coalesce(host(a.client_addr), 'this machine'),
         date_trunc('second', a.backend_start), l.pid)
         FROM pg_locks l JOIN pg_stat_activity a ON a.pid = l.pid WHERE {IS_LOCK} LIMIT 1"
    );
    let row = sqlx::query(AssertSqlSafe(sql))
        .bind(i64::from(CLASS))
        .bind(i64::from(lock))
        .fetch_optional(connection)
        .await
        .map_err(error)?;
    row.map(|row| row.try_get(0).map_err(error)).transpose()
}
