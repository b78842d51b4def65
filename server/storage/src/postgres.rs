//! The PostgreSQL engine: separate pools for logins, archive queries and long operations, and one connection that writes the
//! archive.

mod access;
mod accounts;
mod activity;
mod archive;
pub(crate) mod archive_databases;
mod archive_query;
mod archive_reader;
mod archive_recent;
mod archive_scan;
mod archive_search;
mod clients;
mod compaction;
pub(crate) mod connection;
mod conversations;
pub(crate) mod damage;
pub(crate) mod describe;
mod erasures;
mod failover;
mod fence;
mod hook_bounds;
mod hooks;
mod idempotency;
mod ids;
mod imports;
mod invitations;
mod latency;
pub(crate) mod location;
mod lock;
mod maintenance;
pub(crate) mod members;
pub(crate) mod migrate;
mod occupants;
mod outbox;
pub(crate) mod partitions;
pub(crate) mod pool;
mod preferences;
pub(crate) mod primaries;
pub(crate) mod pubsub;
mod pubsub_changes;
mod pubsub_collections;
mod pubsub_events;
mod pubsub_floors;
mod pubsub_start;
mod push;
mod replica;
mod rights;
mod rooms;
mod roster;
mod sessions;
mod sql;
mod statement;
mod stored_hosts;
mod strangers;
pub(crate) mod tables;
mod transfers;
mod uploads;
mod word_index;
mod writer;
mod writer_lock;
mod writer_queries;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use sqlx::postgres::PgRow;
use sqlx::{Decode, Postgres as Engine, Row, Type};
use tokio::time::Instant;

use crate::{Error, PostgresConfig, Timestamp};
use archive_databases::{ArchiveDatabases, MOVER_CONNECTIONS};
use connection::{Setup, error};
use fence::Membership;
use occupants::OccupantWrites;
use pool::{Pool, PooledConnection, Statement};
use replica::Replica;
use word_index::Indexer;
use writer::Writer;

pub(crate) struct Postgres {
    config: PostgresConfig,
    /// The range of row numbers in which queued hook events can exist, so that reads skip deleted rows.
    hook_bounds: tokio::sync::Mutex<hook_bounds::BoundsTracker>,
    /// Where the event queues of busy pubsub nodes begin, for the same purpose.
    pubsub_floors: pubsub_floors::FloorCache,
    /// Logins, rosters, and every small read and write.
    login: Arc<Pool>,
    /// Pages of the archive, which may be slow.
    archive: Arc<Pool>,
    /// The pool for archive queries on a read replica.
    replica: Option<Arc<Replica>>,
    /// Long operations: counts, dumps and checks.
    console: Arc<Pool>,
    writer: Writer,
    occupant_writes: Arc<OccupantWrites>,
    imported: imports::Written,
    /// The background task that writes the archive's search index.
    indexer: Indexer,
    databases: ArchiveDatabases,
    /// When the server that answered the last ping was started.
    server_started: parking_lot::Mutex<Option<Timestamp>>,
}

impl Postgres {
    pub(crate) async fn open(config: &PostgresConfig) -> Result<Postgres, Error> {
        let deadline = config.deadline;
        // A cluster member connects under the identity of its process, so that it can be fenced. It migrates first, without the
        // writer's lock, because other members keep serving.
        let membership = config.run.map(|run| Membership::new(Some(run)));
        if membership.is_some() {
            members::migrate_beside_others(config).await?;
        }
        // The flag is whether the server must be a primary. A statement timeout of zero disables that timeout.
        let quick = Setup::new(config, &config.url, deadline, true)?.with_membership(membership);
        let long = quick.with_statement_timeout(Duration::ZERO);
        let console = Pool::new(
            "console",
            long.clone(),
            config.console_connections,
            deadline,
        );
        // A migration may rewrite whole tables, or wait for another server's migration.
        let until = Instant::now() + maintenance::CONSOLE_DEADLINE;
        let mut pooled = console.acquire_until(until).await?;
        let writer = Writer::start(quick.clone(), deadline);
        // Report that another server uses the database before changing or locking its tables.
        if migrate::is_outdated(&mut pooled).await? {
            writer.claim(HashSet::new()).await?;
        }
        migrate::run(&mut pooled).await?;
        drop(pooled);
        let login = Pool::new("login", quick.clone(), config.login_connections, deadline);
        let replica = match &config.reader_url {
            Some(url) => {
                let setup = Setup::new(config, url, deadline, false)?;
                let pool = Pool::new("reader", setup, config.archive_connections, deadline);
                Some(Replica::new(
                    pool,
                    login.clone(),
                    config.reader_staleness_max,
                ))
            }
            None => None,
        };
        let archive = Pool::new("archive", quick, config.archive_connections, deadline);
        // For the background task that moves old rows to archive databases.
        let mover = Pool::new("mover", long, MOVER_CONNECTIONS, deadline);
        Ok(Postgres {
            databases: ArchiveDatabases::new(config, login.clone(), mover)?,
            occupant_writes: OccupantWrites::new(login.clone()),
            imported: imports::Written::default(),
            login,
            indexer: Indexer::start(archive.clone()),
            archive,
            replica,
            console,
            writer,
            config: config.clone(),
            hook_bounds: tokio::sync::Mutex::default(),
            pubsub_floors: pubsub_floors::FloorCache::default(),
            server_started: parking_lot::Mutex::default(),
        })
    }

    /// Opens a dedicated connection for work that may take hours.
    pub(crate) async fn console(config: &PostgresConfig) -> Result<PooledConnection, Error> {
        Postgres::console_pool(config)?
            .acquire_until(Instant::now() + maintenance::CONSOLE_DEADLINE)
            .await
    }

    /// The pool of one such connection, which is opened on first use.
    fn console_pool(config: &PostgresConfig) -> Result<Arc<Pool>, Error> {
        let setup = Setup::new(config, &config.url, Duration::ZERO, true)?;
        Ok(Pool::new("console", setup, 1, config.deadline))
    }

    /// Opens a dedicated connection for a copy. It holds the writer's lock, so that no server can write meanwhile.
    pub(crate) async fn console_exclusive(
        config: &PostgresConfig,
    ) -> Result<PooledConnection, Error> {
        let mut pooled = Self::console(config).await?;
        let began = Instant::now();
        while lock::take(pooled.connection(), lock::DATABASE)
            .await?
            .is_none()
        {
            // A command that has just exited may still hold the lock.
            if began.elapsed() >= config.deadline
                && let Some(holder) = lock::holder(pooled.connection(), lock::DATABASE).await?
            {
                return Err(Error::InUse(holder));
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Ok(pooled)
    }

    /// Runs a read-only statement, and returns all rows.
    async fn all(&self, statement: Statement<'_>) -> Result<Vec<PgRow>, Error> {
        self.login.acquire().await?.all(statement).await
    }

    /// Like `all`, for callers that are often cancelled. Cancelling the statement would close its connection.
    async fn all_to_completion(&self, statement: Statement<'static>) -> Result<Vec<PgRow>, Error> {
        let mut pooled = self.login.acquire().await?;
        let read = tokio::spawn(async move { pooled.all(statement).await });
        read.await
            .map_err(|failure| Error::Unavailable(format!("a query was interrupted: {failure}")))?
    }

    /// Runs a read-only statement that returns at most one row.
    async fn optional(&self, statement: Statement<'_>) -> Result<Option<PgRow>, Error> {
        self.login.acquire().await?.optional(statement).await
    }

    /// Fails if another server has the writer's lock. Only the archive writer holds that lock, but other writes must stop too.
    fn check_not_taken_over(&self) -> Result<(), Error> {
        let taken = |holder| format!("another server has taken the database ({holder})");
        match self.writer.taken_by() {
            Some(holder) => Err(Error::Unavailable(taken(holder))),
            None => Ok(()),
        }
    }

    /// Runs one statement that writes, and returns its rows.
    async fn write(&self, statement: Statement<'_>) -> Result<Vec<PgRow>, Error> {
        self.check_not_taken_over()?;
        self.login.acquire().await?.write(statement).await
    }

    /// Begins a transaction on a connection from the login pool. End it with [`PooledConnection::end`].
    async fn begin(&self) -> Result<PooledConnection, Error> {
        self.begin_on(&self.login).await
    }

    /// Begins a transaction on the console pool, for maintenance that may take longer.
    async fn begin_upkeep(&self) -> Result<PooledConnection, Error> {
        self.begin_on(&self.console).await
    }

    async fn begin_on(&self, pool: &Arc<Pool>) -> Result<PooledConnection, Error> {
        self.check_not_taken_over()?;
        let mut pooled = pool.acquire().await?;
        pooled.begin().await?;
        Ok(pooled)
    }
}

/// Now, by the database's clock, in microseconds since 1970.
pub(crate) const NOW_US: &str = "(extract(epoch FROM clock_timestamp()) * 1000000)::bigint";

/// A column's value.
fn get<'r, T>(row: &'r PgRow, index: usize) -> Result<T, Error>
where
    T: Decode<'r, Engine> + Type<Engine>,
{
    row.try_get(index).map_err(error)
}

/// Reads a column that stores a boolean as 0 or 1.
fn flag(row: &PgRow, index: usize) -> Result<bool, Error> {
    Ok(get::<i16>(row, index)? != 0)
}

/// The first column of the only row.
fn scalar<T>(row: Option<PgRow>) -> Result<Option<T>, Error>
where
    T: for<'r> Decode<'r, Engine> + Type<Engine>,
{
    row.map(|row| get(&row, 0)).transpose()
}
