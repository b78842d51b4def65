//! Collects the PostgreSQL settings and findings that `eider check` reports.

use futures_util::future::join_all;
use sqlx::Connection as _;

use super::connection::POOLED;
use super::failover::{ConnectError, POOL_SIZE_ADVICE};
use super::pool::{Pool, PooledConnection};
use super::{Postgres, get, rights};
use crate::{Description, Error, Finding, PostgresConfig};

/// The settings that affect durability, in the order in which `describe` selects them, from column 6 on.
const DURABILITY: [&str; 4] = [
    "fsync",
    "synchronous_commit",
    "full_page_writes",
    "synchronous_standby_names",
];

/// The synchronous standby of every Neon database. It stands for Neon's storage servers, which write each commit to their disks.
/// PostgreSQL's own disk is only a cache there, so `fsync` and `full_page_writes` do not matter.
const NEON_STANDBY: &str = "walproposer";

/// The most connections that are opened to test a pooler. A member needs about as many to start.
const TEST_CONNECTIONS_MAX: i64 = 8;

fn finding(problem: String, effect: &str, remedy: &str) -> Finding {
    Finding {
        problem,
        effect: effect.into(),
        remedy: remedy.into(),
    }
}

/// Describes the main database or an archive database. `connections_wanted` is the number that this server's pools may open. The
/// schema versions are left at 0, because only the main database has them, and its caller fills them in.
pub(super) async fn describe(
    pooled: &mut PooledConnection,
    connections_wanted: u32,
    latency_us: u64,
) -> Result<Description, Error> {
    // Column 3 is the number of connections that an ordinary role may open. Column 10 counts the connections of clients other
    // than Eider. It recognises clients by their role and database, because PostgreSQL hides most other columns of
    // `pg_stat_activity` for the connections of other roles.
    let sql = "SELECT current_setting('server_version'), current_setting('server_encoding'),
               current_setting('transaction_read_only') = 'on' OR pg_is_in_recovery(),
               current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
               - coalesce(current_setting('reserved_connections', true), '0')::int,
               pg_database_size(current_database()), current_setting('server_version_num')::int,
               current_setting('fsync'), current_setting('synchronous_commit'), current_setting('full_page_writes'),
               current_setting('synchronous_standby_names'),
               (SELECT count(*) FROM pg_stat_activity WHERE usesysid IS NOT NULL AND datid IS NOT NULL AND
                -- Of other roles' connections only these columns are shown.
                NOT (usename = current_user AND datname = current_database() AND application_name = 'eider')),
               current_user::text";
    let rows = pooled.all(sqlx::query(sql)).await?;
    let row = rows
        .first()
        .ok_or_else(|| Error::Other("the settings query returned no row".into()))?;
    let durability: Vec<(String, String)> = DURABILITY
        .iter()
        .enumerate()
        .map(|(index, name)| Ok(((*name).to_owned(), get(row, 6 + index)?)))
        .collect::<Result<_, Error>>()?;
    let setting = |name: &str| {
        durability
            .iter()
            .find(|(key, _)| key == name)
            .map_or("", |(_, value)| value)
    };
    // With these two values, a commit waits until it is on disk, also on the synchronous standbys if any are configured.
    let strong = matches!(setting("synchronous_commit"), "on" | "remote_apply");
    let is_neon = setting("synchronous_standby_names") == NEON_STANDBY;
    let durable = (setting("fsync") == "on" || is_neon) && strong;
    let can_tear_pages = setting("full_page_writes") == "off" && !is_neon;
    let survives_primary = durable && !setting("synchronous_standby_names").is_empty();
    let connections_max = get::<i32>(row, 3)?.max(0) as u32;
    let mut description = Description {
        engine: "postgres",
        version: get(row, 0)?,
        encoding: get(row, 1)?,
        schema_version: 0,
        schema_expected: 0,
        durable,
        survives_primary,
        read_only: get(row, 2)?,
        connections_max: Some(connections_max),
        connections_others: get::<i64>(row, 10)?.unsigned_abs() as u32,
        connections_wanted,
        role: get(row, 11)?,
        size_bytes: get::<i64>(row, 4)? as u64,
        latency_us,
        replica_problem: None,
        findings: rights::missing(pooled).await?,
        warnings: rights::warnings(pooled).await?,
        durability: durability.clone(),
    };
    let of_settings = findings(&description, get(row, 5)?, can_tear_pages);
    description.findings.extend(of_settings);
    description
        .findings
        .extend(limit_findings(pooled, connections_wanted).await?);
    Ok(description)
}

pub(super) const POOLED_REMEDY: &str =
    "connect directly, or use session mode (PgBouncer: `pool_mode = session`)";

/// Reports a pooler in transaction mode, or else the rights that the role lacks. It needs no tables, and changes nothing.
pub(crate) async fn start_findings(config: &PostgresConfig) -> Result<Vec<Finding>, Error> {
    let pool = Postgres::console_pool(config)?;
    let mut pooled = pool.acquire().await?;
    match pool.setup.check_not_pooled(pooled.connection()).await {
        Err(Error::Other(text)) if text == POOLED => {
            return Ok(vec![finding(
                "the database is behind a connection pooler in transaction mode".into(),
                "Eider does not start, because its database locks would not work",
                POOLED_REMEDY,
            )]);
        }
        checked => checked?,
    }
    drop(pooled);
    rights::missing(&mut pool.acquire().await?).await
}

/// Reports an unsupported PostgreSQL version, and `full_page_writes = off`.
fn findings(description: &Description, version: i32, can_tear_pages: bool) -> Vec<Finding> {
    let mut found = Vec::new();
    if version < 150_000 {
        let problem = format!("PostgreSQL {} is older than 15", description.version);
        found.push(finding(
            problem,
            "statements may fail",
            "upgrade PostgreSQL to 15 or newer",
        ));
    }
    if can_tear_pages {
        let remedy = "sudo -u postgres psql -c 'alter system set full_page_writes = on' -c 'select pg_reload_conf()'";
        found.push(finding(
            "full_page_writes is off".into(),
            "a power cut can damage the database",
            remedy,
        ));
    }
    found
}

/// Checks that the role may open all its connections.
async fn limit_findings(pooled: &mut PooledConnection, wanted: u32) -> Result<Vec<Finding>, Error> {
    let sql = "SELECT quote_ident(r.rolname), quote_ident(d.datname),
               CASE WHEN r.rolsuper THEN -1 ELSE r.rolconnlimit END, CASE WHEN r.rolsuper THEN -1 ELSE d.datconnlimit END
               FROM pg_roles r, pg_database d WHERE r.rolname = session_user AND d.datname = current_database()";
    let mut found = Vec::new();
    for row in pooled.all(sqlx::query(sql)).await? {
        let (role, database): (String, String) = (get(&row, 0)?, get(&row, 1)?);
        let limits = [("role", role, 2), ("database", database, 3)];
        for (kind, name, column) in limits {
            let allowed: i32 = get(&row, column)?;
            // The value -1 means no limit, and is outside this range. The query also returns it for a superuser, who is exempt.
            if (0..i64::from(wanted)).contains(&i64::from(allowed)) {
                found.push(finding(
                    format!("the pools may open {wanted} connections, but the {kind} {name} allows {allowed}"),
                    "logins and messages fail under load",
                    &format!("sudo -u postgres psql -c 'alter {kind} {name} connection limit -1'"),
                ));
            }
        }
    }
    Ok(found)
}

/// Reports a connection pooler, such as PgBouncer, that has no room for the connections which the running servers may still open.
/// A pooler does not reveal its limit, so some of them are opened for a moment. `wanted` is the number for one server, and
/// `is_member` says whether that server is in a cluster.
pub(super) async fn pooler_finding(
    mut pooled: PooledConnection,
    pool: &Pool,
    wanted: u32,
    is_member: bool,
) -> Result<Option<Finding>, Error> {
    // The query returns the connections that all servers together may open, and those that they have open. `member_fence` has a
    // row for each process of a cluster member, so the rows that are not marked as dead count the running servers.
    let sql = "SELECT $1 * greatest(1, (SELECT count(*) FROM member_fence WHERE $2 AND NOT dead)),
               (SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'eider')";
    let statement = sqlx::query(sql).bind(i64::from(wanted)).bind(is_member);
    let row = pooled.one(statement).await?;
    drop(pooled);
    let total: i64 = get(&row, 0)?;
    let unopened = total - get::<i64>(&row, 1)?;
    let attempts =
        (0..unopened.min(TEST_CONNECTIONS_MAX)).map(|_| pool.setup.hosts.connect(&pool.setup));
    let mut is_full = false;
    for attempt in join_all(attempts.collect::<Vec<_>>()).await {
        match attempt {
            Ok((connection, _)) => drop(connection.close().await),
            Err(ConnectError::SilentAfterLogin(_)) => is_full = true,
            Err(ConnectError::Other(_)) => {}
        }
    }
    Ok(is_full.then(|| {
        finding(
            format!("Eider may open {total} connections, but further ones get no answer: a pooler may have too few"),
            "members cannot start, and logins and messages fail under load",
            &format!("enlarge its pool {POOL_SIZE_ADVICE}, or lower `storage.*_connections`"),
        )
    }))
}
