//! The additional data that the members of a cluster store in their shared database. The code also calls a fenced run killed or
//! dead.
//!
//! The *database lock* keeps clusters and standalone servers apart: a standalone server holds it exclusively, and members share
//! it. Every connection whose `Setup` has a `Membership` takes the shared lock. The connections here belong to no run
//! (`Membership::new(None)`), so they can be used before the process has one, and fencing does not close them.
//!
//! `Error::Unavailable` means that a statement was not executed, and `Error::Unknown` that it may have been committed.

pub(crate) mod ownership;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use sqlx::postgres::PgRow;
use tokio::time::Instant;

use super::connection::Setup;
use super::failover::Hosts;
use super::fence::{self, Membership};
use super::maintenance::CONSOLE_DEADLINE;
use super::pool::{Pool, PooledConnection, Statement};
use super::{NOW_US, get, migrate};
use crate::{Error, PostgresConfig, Run, Timestamp};

/// The pool size. A call that waits for a lock must not block other calls.
pub(super) const CONNECTIONS: u32 = 2;
/// The delay between attempts.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// How long an address is listed after its last announcement.
const ANNOUNCEMENT_LIFETIME: &str = "2 minutes";
/// The number of most recent announcements that are read.
const ANNOUNCEMENTS_MAX: i64 = 100;
/// The number of rows that [`Members::meta_page`] reads.
const META_PAGE_ROWS: i64 = 100;
/// The schema of 0.6.0, the oldest version that can run beside this one. In a database that is already migrated, only the feature
/// level in its record keeps an older member out (`server/src/member/unsupported.rs`).
const OLDEST_RUNNING_SCHEMA: i64 = 47;

/// The cluster's records in PostgreSQL: its live runs, its members' addresses, and the founding record. That record also names
/// the member that may create (*found*) the cluster.
///
/// Every call returns within the configured deadline, and until then reconnects and retries if that is safe. While this value
/// exists, no standalone server can take the database. A failover to a standby that was not synchronous may lose the newest
/// records, as it may lose messages.
pub struct Members {
    pool: Arc<Pool>,
    hosts: Arc<Hosts>,
    deadline: Duration,
}

/// The result of [`Members::found`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Founded {
    /// This call created the founding record.
    Created,
    /// A record already exists with this cluster and founder. It may be the caller's own.
    Exists([u8; 16], u64),
}

/// Whether a statement may be retried if its outcome is unknown.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Repeat {
    Always,
    IfNothingHappened,
}

impl Members {
    /// Connects and migrates the schema. Members of an older version keep running meanwhile.
    ///
    /// # Errors
    /// [`Error::InUse`] if a standalone server has the database, and [`Error::UnsupportedMember`] beside a member that is too
    /// old.
    pub fn open(config: &PostgresConfig) -> BoxFuture<'_, Result<Members, Error>> {
        Box::pin(async move {
            migrate_beside_others(config).await?;
            // The last two arguments are the statement timeout, and that the connections must go to the primary.
            let setup = Setup::new(config, &config.url, config.deadline, true)?;
            let setup = setup.with_membership(Some(Membership::new(None)));
            let pool = Pool::new("members", setup.clone(), CONNECTIONS, config.deadline);
            // A connection pooler that lets connections share a backend would make the locks useless, so it is refused.
            let mut pooled = pool.acquire().await?;
            setup.check_not_pooled(pooled.connection()).await?;
            drop(pooled);
            Ok(Members {
                pool,
                hosts: setup.hosts,
                deadline: config.deadline,
            })
        })
    }

    /// Registers a new run, before it opens its storage; see [`Members::runs`].
    ///
    /// # Errors
    /// [`Error::Fenced`] if it was declared dead already.
    pub async fn register(&self, run: Run) -> Result<(), Error> {
        let deadline = Instant::now() + self.deadline;
        loop {
            let result = match self.pool.acquire_until(deadline).await {
                Ok(mut pooled) => fence::register(&mut pooled, run).await,
                Err(failure) => Err(failure),
            };
            if !self.should_retry(&result, Repeat::Always, deadline).await {
                return result;
            }
        }
    }

    /// The registered runs of any cluster that were not declared dead. This includes runs that have exited, until another member
    /// fences them.
    pub async fn runs(&self) -> Result<Vec<Run>, Error> {
        let sql = "SELECT cluster, run FROM member_fence WHERE NOT dead ORDER BY cluster, run";
        let rows = self.rows(Repeat::Always, || sqlx::query(sql)).await?;
        rows.iter().map(read_run).collect()
    }

    /// Fences a run permanently. On success, the run can commit nothing more, and all its commits are visible and durable. Retry
    /// after an error: the run may be marked dead and still be writing.
    pub async fn kill(&self, run: Run) -> Result<(), Error> {
        let deadline = Instant::now() + self.deadline;
        loop {
            let result = match self.pool.acquire_until(deadline).await {
                Ok(mut pooled) => fence::kill(&mut pooled, run, deadline).await,
                Err(failure) => Err(failure),
            };
            if !self.should_retry(&result, Repeat::Always, deadline).await {
                return result;
            }
        }
    }

    /// Fences every registered run of a cluster with [`Members::kill`].
    pub async fn kill_all(&self, cluster: [u8; 16]) -> Result<(), Error> {
        let runs = self.runs().await?;
        for run in runs.into_iter().filter(|run| run.cluster == cluster) {
            self.kill(run).await?;
        }
        Ok(())
    }

    /// The client addresses of all runs, of any cluster, that have writable connections.
    pub async fn connected(&self) -> Result<Vec<String>, Error> {
        let deadline = Instant::now() + self.deadline;
        let mut pooled = self.pool.acquire_until(deadline).await?;
        fence::connected(&mut pooled).await
    }

    /// How long a run's writable connections have been idle, or `None` if it has none. The connections of an unreachable run
    /// remain until the operating system drops them.
    pub async fn silence(&self, run: Run) -> Result<Option<Duration>, Error> {
        let deadline = Instant::now() + self.deadline;
        let mut pooled = self.pool.acquire_until(deadline).await?;
        fence::silence(&mut pooled, run).await
    }

    /// The UUID of the cluster that owns the database, and the id of the member that may found it.
    pub async fn founding(&self) -> Result<Option<([u8; 16], u64)>, Error> {
        let sql = "SELECT cluster, founder FROM cluster_founding";
        let rows = self.rows(Repeat::Always, || sqlx::query(sql)).await?;
        let founding = |row| Ok((uuid(row, 0)?, get::<i64>(row, 1)?.cast_unsigned()));
        rows.first().map(founding).transpose()
    }

    /// An entry of the table `meta`, for a member that has not joined yet.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn meta_get(&self, key: &str) -> Result<Option<Vec<u8>>, Error> {
        let select = || sqlx::query("SELECT value FROM meta WHERE key = $1").bind(key);
        let rows = self.rows(Repeat::Always, select).await?;
        rows.first().map(|row| get(row, 0)).transpose()
    }

    /// Creates the founding record if there is none. Only one of several concurrent callers creates it.
    ///
    /// # Errors
    /// After [`Error::Unknown`], the row may exist or still appear. After any other error, nothing was written.
    pub async fn found(&self, cluster: [u8; 16], founder: u64) -> Result<Founded, Error> {
        let sql =
            "INSERT INTO cluster_founding (cluster, founder) VALUES ($1, $2) ON CONFLICT DO NOTHING
                   RETURNING 1";
        let insert = || {
            let statement = sqlx::query(sql).bind(cluster.to_vec());
            statement.bind(founder.cast_signed())
        };
        // A retry after an unknown outcome could find this call's own row, and would then report it as an earlier one.
        let created = self.rows(Repeat::IfNothingHappened, insert).await?;
        if !created.is_empty() {
            return Ok(Founded::Created);
        }
        // The insert has met an existing record. That is only ever replaced and never deleted, so it must be readable now.
        let (cluster, founder) = self
            .founding()
            .await?
            .ok_or_else(|| Error::Unavailable("the cluster's founding record is missing".into()))?;
        Ok(Founded::Exists(cluster, founder))
    }

    /// Replaces the founding record of the cluster `old`. Returns false if there is none. For errors, see [`Members::found`].
    pub async fn refound(&self, old: [u8; 16], new: [u8; 16], founder: u64) -> Result<bool, Error> {
        let sql =
            "UPDATE cluster_founding SET cluster = $2, founder = $3 WHERE cluster = $1 RETURNING 1";
        let update = || {
            let statement = sqlx::query(sql).bind(old.to_vec()).bind(new.to_vec());
            statement.bind(founder.cast_signed())
        };
        let replaced = self.rows(Repeat::IfNothingHappened, update).await?;
        Ok(!replaced.is_empty())
    }

    /// Publishes a member's address for two minutes, with the UUID of the cluster whose Raft log it has, if any.
    pub async fn announce(
        &self,
        member: u64,
        address: &str,
        cluster: Option<[u8; 16]>,
    ) -> Result<(), Error> {
        let sql = "INSERT INTO member_address (member, address, seen_at, cluster)
                   VALUES ($1, $2, clock_timestamp(), $3) ON CONFLICT (member) DO UPDATE
                   SET address = excluded.address, seen_at = excluded.seen_at, cluster = excluded.cluster";
        let insert = || {
            let statement = sqlx::query(sql).bind(member.cast_signed()).bind(address);
            statement.bind(cluster.map(Vec::from))
        };
        self.rows(Repeat::Always, insert).await.map(drop)
    }

    /// The address that a member announced last, however long ago.
    pub async fn address_of(&self, member: u64) -> Result<Option<String>, Error> {
        let sql = "SELECT address FROM member_address WHERE member = $1";
        let select = || sqlx::query(sql).bind(member.cast_signed());
        let rows = self.rows(Repeat::Always, select).await?;
        rows.first().map(|row| get(row, 0)).transpose()
    }

    /// The addresses announced in the last two minutes, newest first.
    pub async fn addresses(&self) -> Result<Vec<String>, Error> {
        let sql = format!(
            "SELECT address FROM member_address WHERE seen_at > clock_timestamp() - interval '{ANNOUNCEMENT_LIFETIME}' ORDER BY seen_at DESC"
        );
        let select = || sqlx::query(sqlx::AssertSqlSafe(sql.clone()));
        let rows = self.rows(Repeat::Always, select).await?;
        rows.iter().map(|row| get(row, 0)).collect()
    }

    /// The addresses from which no server has announced itself for this long, the most recent first.
    pub async fn silent_addresses(&self, time: Duration) -> Result<Vec<String>, Error> {
        let sql = "SELECT address FROM member_address GROUP BY address
                   HAVING max(seen_at) < clock_timestamp() - make_interval(secs => $1) ORDER BY max(seen_at) DESC LIMIT $2";
        let select = || {
            sqlx::query(sql)
                .bind(time.as_secs_f64())
                .bind(ANNOUNCEMENTS_MAX)
        };
        let rows = self.rows(Repeat::Always, select).await?;
        rows.iter().map(|row| get(row, 0)).collect()
    }

    /// The last announced address and time of the members of any cluster. Running members announce themselves regularly.
    pub async fn announced(&self) -> Result<Vec<(String, Timestamp)>, Error> {
        let sql =
            "SELECT address, (extract(epoch FROM seen_at) * 1000000)::bigint FROM member_address
                   WHERE cluster IS NOT NULL ORDER BY seen_at DESC, member LIMIT $1";
        let select = || sqlx::query(sql).bind(ANNOUNCEMENTS_MAX);
        let rows = self.rows(Repeat::Always, select).await?;
        let announced = |row: &PgRow| Ok((get(row, 0)?, Timestamp(get(row, 1)?)));
        rows.iter().map(announced).collect()
    }

    /// The next entries of the key-value table `meta` whose keys start with `prefix` and sort after `after`, each with its key.
    pub async fn meta_page(
        &self,
        prefix: &str,
        after: &str,
    ) -> Result<Vec<(String, Vec<u8>)>, Error> {
        let sql = "SELECT key, value FROM meta WHERE starts_with(key, $1) AND key > $2 ORDER BY key LIMIT $3";
        let select = || {
            sqlx::query(sql)
                .bind(prefix)
                .bind(after)
                .bind(META_PAGE_ROWS)
        };
        let rows = self.rows(Repeat::Always, select).await?;
        let entry = |row: &PgRow| Ok((get(row, 0)?, get(row, 1)?));
        rows.iter().map(entry).collect()
    }

    /// The database's time, which is a common reference for all members.
    pub async fn clock(&self) -> Result<Timestamp, Error> {
        let sql = format!("SELECT {NOW_US}");
        let select = || sqlx::query(sqlx::AssertSqlSafe(sql.clone()));
        let rows = self.rows(Repeat::Always, select).await?;
        let row = rows.first();
        let row = row.ok_or_else(|| {
            Error::Corrupt("the query for the database time returned no row".into())
        })?;
        Ok(Timestamp(get(row, 0)?))
    }

    /// The time to add to a timeout for this many round trips to the database: zero unless the network is slow.
    pub fn timeout_extension(&self, round_trips: u32) -> Duration {
        self.pool.extension(round_trips)
    }

    /// Closes the connections.
    pub async fn close(&self) {
        self.pool.close().await;
    }

    /// Runs one statement as its own transaction, and returns its rows.
    async fn rows<'q>(
        &self,
        repeat: Repeat,
        statement: impl Fn() -> Statement<'q>,
    ) -> Result<Vec<PgRow>, Error> {
        let deadline = Instant::now() + self.deadline;
        loop {
            let result = match self.pool.acquire_until(deadline).await {
                Ok(mut pooled) => pooled.write(statement()).await,
                Err(failure) => Err(failure),
            };
            if !self.should_retry(&result, repeat, deadline).await {
                return result;
            }
        }
    }

    /// Returns true, after a short delay, if a retry is safe and the deadline allows it.
    async fn should_retry<T>(
        &self,
        result: &Result<T, Error>,
        repeat: Repeat,
        deadline: Instant,
    ) -> bool {
        let is_safe = match result {
            Err(Error::Unavailable(_)) => true,
            Err(Error::Unknown(_)) => repeat == Repeat::Always,
            _ => false,
        };
        let should_retry = is_safe && Instant::now() + RETRY_DELAY < deadline;
        if should_retry {
            tokio::time::sleep(RETRY_DELAY).await;
        }
        should_retry
    }
}

fn read_run(row: &PgRow) -> Result<Run, Error> {
    Ok(Run {
        cluster: uuid(row, 0)?,
        incarnation: get::<i64>(row, 1)?.cast_unsigned(),
    })
}

fn uuid(row: &PgRow, index: usize) -> Result<[u8; 16], Error> {
    let bytes: Vec<u8> = get(row, index)?;
    bytes
        .try_into()
        .map_err(|_| Error::Corrupt("a cluster's UUID has 16 bytes".into()))
}

/// Migrates the schema while members of an older version keep serving.
pub(super) async fn migrate_beside_others(config: &PostgresConfig) -> Result<(), Error> {
    // A migration can take long, so it gets its own connection, without a statement timeout (`ZERO`).
    let setup = Setup::new(config, &config.url, Duration::ZERO, true)?;
    let setup = setup.with_membership(Some(Membership::new(None)));
    let pool = Pool::new("members", setup, 1, config.deadline);
    let mut pooled = acquire_when_free(&pool, config.deadline).await?;
    refuse_unsupported(&mut pooled).await?;
    migrate::run(&mut pooled).await
}

/// Fails if a connected member is too old to run beside this one. Every member migrates at startup, so the schema shows its age.
async fn refuse_unsupported(pooled: &mut PooledConnection) -> Result<(), Error> {
    // Read the connections before the version, because a supported member may migrate and connect between the two queries.
    let connected = fence::connected(pooled).await?;
    if connected.is_empty() || migrate::version(pooled).await? >= OLDEST_RUNNING_SCHEMA {
        return Ok(());
    }
    let addresses = connected.join(", ");
    Err(Error::UnsupportedMember(format!(
        "connected from {addresses}"
    )))
}

/// Acquires a connection for long work, which may take up to `CONSOLE_DEADLINE`, the limit for administrative work. Retries until
/// `timeout`, because a standalone server that has just exited may still hold the database lock.
async fn acquire_when_free(pool: &Arc<Pool>, timeout: Duration) -> Result<PooledConnection, Error> {
    let began = Instant::now();
    loop {
        match pool.acquire_until(began + CONSOLE_DEADLINE).await {
            Err(Error::InUse(_)) if began.elapsed() < timeout => {
                tokio::time::sleep(RETRY_DELAY).await
            }
            acquired => return acquired,
        }
    }
}
