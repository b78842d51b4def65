//! The connections to one archive database. Each use first checks that the id stored in that database is the id that the main
//! database has registered for its name, so that a wrong URL cannot mix up archives.

use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::blocks::damage::DamageLog;
use super::claim::Claim;
use super::formats::{ArchiveConnection, ArchiveFormat};
use super::{MOVER_CONNECTIONS, Registration};
use crate::postgres::connection::{POOLED, Setup};
use crate::postgres::pool::{Pool, PooledConnection};
use crate::postgres::{get, rights};
use crate::{AccountId, Error, PostgresConfig};

const MOVER_DEADLINE: Duration = Duration::from_secs(60);
/// How often a database is tested for a pooler in transaction mode. A pooler's mode can change while Eider runs.
const POOLER_TEST_INTERVAL: Duration = Duration::from_secs(60);

pub(super) const NOT_CONFIGURED: &str = "it holds messages, but is not in storage.archives";
pub(super) const LACKS_MESSAGES: &str = "it lacks messages that were moved to it, so it or the main database was probably restored \
     from an old backup";
pub(super) const DAMAGED: &str = "it has a damaged block of messages";
const EMPTY: &str = "it is empty, although messages were moved to it";
const WRONG_DATABASE: &str = "its dsn leads to a database that belongs to another name or installation, or that was \
     added after the backup from which the main database was restored";

/// The error for an archive database that cannot be used. It is always temporary, so that clients try again instead of concluding
/// that they have no history.
pub(super) fn unusable(name: &str, why: &str) -> Error {
    Error::Unavailable(format!("archive database {name}: {why}"))
}

/// The error for damage of an archive database that is not confined to a known block.
pub(super) fn damaged(name: &str, why: &str) -> Error {
    Error::Corrupt(format!("archive database {name}: {why}"))
}

pub(super) fn reason(error: Error) -> String {
    match error {
        Error::Unavailable(text) | Error::Other(text) => text,
        other => other.to_string(),
    }
}

fn is_pooled(tested: &Result<(), Error>) -> bool {
    matches!(tested, Err(Error::Other(text)) if text == POOLED)
}

/// The settings for an archive database, which must not be sent the main database's password.
pub(super) fn settings(main: &PostgresConfig, url: &str) -> PostgresConfig {
    PostgresConfig {
        url: url.to_owned(),
        password: None,
        ..main.clone()
    }
}

/// The metadata that an archive database stores about itself.
pub(super) struct Identity {
    /// A number that differs from the main database's record of it after either one was restored.
    pub generation: i64,
    pub format: ArchiveFormat,
}

/// Fails unless the connected database has this id.
///
/// For blocks, it also sets the session to walk indexes and reuse plans. The planner knows only the average archive, and would
/// sort all blocks of a large one for each page.
pub(super) async fn identify(pooled: &mut PooledConnection, id: &str) -> Result<Identity, Error> {
    let sql = "SELECT generation, id = $2, CASE WHEN id = $2 THEN concat(set_config('enable_sort', 'off', false),
               set_config('enable_seqscan', 'off', false), set_config('enable_bitmapscan', 'off', false),
               set_config('plan_cache_mode', 'force_generic_plan', false)) END FROM archive_identity WHERE id IN ($1, $2)";
    let statement = sqlx::query(sql)
        .bind(id)
        .bind(ArchiveFormat::Blocks.stored_id(id));
    let row = pooled.optional(statement).await?;
    let row = row.ok_or_else(|| Error::Other(WRONG_DATABASE.into()))?;
    Ok(Identity {
        generation: get(&row, 0)?,
        format: ArchiveFormat::from_has_blocks(get(&row, 1)?),
    })
}

/// Creates the tables. A Citus cluster always gets rows, because `citus.sql` distributes those.
async fn create(
    pooled: &mut PooledConnection,
    id: &str,
    mut format: ArchiveFormat,
) -> Result<(), Error> {
    let citus = sqlx::query("SELECT 1 FROM pg_extension WHERE extname = 'citus'");
    if pooled.optional(citus).await?.is_some() {
        format = ArchiveFormat::Rows;
    }

    if !begin_creating(pooled, "archive_identity").await? {
        return Ok(());
    }
    let schema = rights::with_private_tables(&format.schema());
    pooled.script(schema).await?;
    let insert = sqlx::query("INSERT INTO archive_identity (id) VALUES ($1)");
    let inserted = pooled.execute(insert.bind(format.stored_id(id))).await;
    pooled.end(inserted).await.map(drop)
}

/// Begins a transaction in an archive database. It has a timeout, because a frozen member would hold the owner's locks for ever.
pub(super) async fn begin(archive: &mut PooledConnection) -> Result<(), Error> {
    archive.begin().await?;
    let timeout = sqlx::query("SET LOCAL idle_in_transaction_session_timeout = '60s'");
    archive.execute(timeout).await.map(drop)
}

/// Begins the transaction that creates a table. Returns false, without a transaction, if another connection was first. Members
/// that start together take turns, because even `IF NOT EXISTS` fails beside a concurrent creation.
pub(super) async fn begin_creating(
    archive: &mut PooledConnection,
    table: &str,
) -> Result<bool, Error> {
    begin(archive).await?;
    let lock = sqlx::query("SELECT pg_advisory_xact_lock(hashtextextended('archive_tables', 3))");
    archive.execute(lock).await?;

    // `to_regclass` could answer from a cache that is older than the lock.
    let sql = "SELECT 1 FROM pg_class WHERE relname = $1::text::name AND pg_table_is_visible(oid)";
    if archive
        .optional(sqlx::query(sql).bind(table))
        .await?
        .is_some()
    {
        return archive.end(Ok(false)).await;
    }
    Ok(true)
}

/// Like `begin`, and locks the owner's copy.
pub(super) async fn begin_locked(
    archive: &mut PooledConnection,
    owner: AccountId,
) -> Result<(), Error> {
    begin(archive).await?;
    let lock = sqlx::query("SELECT 1 FROM archive_copy WHERE owner = $1 FOR UPDATE");
    archive.execute(lock.bind(owner.0)).await.map(drop)
}

pub(super) async fn is_read_only(archive: &mut PooledConnection) -> Result<bool, Error> {
    let setting = sqlx::query("SELECT current_setting('transaction_read_only') = 'on'");
    get(&archive.one(setting).await?, 0)
}

/// Whether an archive database's tables have been created. Fails if the connection leads to a main database instead.
pub(super) async fn has_tables(pooled: &mut PooledConnection) -> Result<bool, Error> {
    let sql =
        "SELECT to_regclass('archive_identity') IS NOT NULL, to_regclass('archive') IS NOT NULL";
    let row = pooled.one(sqlx::query(sql)).await?;
    match (get::<bool>(&row, 0)?, get::<bool>(&row, 1)?) {
        (false, true) => Err(Error::Other(WRONG_DATABASE.into())),
        (has_identity, _) => Ok(has_identity),
    }
}

/// The outcome of the last test for a pooler in transaction mode.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pooling {
    Unknown,
    Found,
    AbsentAt(Instant),
}

pub(super) struct Database {
    pub name: String,
    pub url: String,
    pub reads: Arc<Pool>,
    /// The mover's connections.
    pub mover: Arc<Pool>,
    /// The state of this server's claim: its right to change the database, which a clone of the main database must not get.
    pub claim: Mutex<Claim>,
    /// The number of clients' reads that have failed since one succeeded.
    pub failed_reads: AtomicU32,
    /// Why the last check failed.
    failure: Mutex<Option<String>>,
    pooling: Mutex<Pooling>,
    damage: DamageLog,
}

impl Database {
    pub(super) fn new(
        main: &PostgresConfig,
        main_pool: Arc<Pool>,
        name: &str,
        url: &str,
    ) -> Result<Database, Error> {
        let config = settings(main, url);
        // `true`: the server must be a primary.
        let read_setup = Setup::new(&config, url, config.deadline, true)?;
        let mover_setup = read_setup.with_statement_timeout(MOVER_DEADLINE);
        Ok(Database {
            name: name.to_owned(),
            url: url.to_owned(),
            reads: Pool::new(
                "archive",
                read_setup,
                config.archive_connections,
                config.deadline,
            ),
            mover: Pool::new("mover", mover_setup, MOVER_CONNECTIONS, config.deadline),
            claim: Mutex::default(),
            failed_reads: AtomicU32::new(0),
            failure: Mutex::default(),
            pooling: Mutex::new(Pooling::Unknown),
            damage: DamageLog {
                database: name.to_owned(),
                main: main_pool,
            },
        })
    }

    pub(super) fn check_not_failed(&self) -> Result<(), Error> {
        self.failure
            .lock()
            .as_deref()
            .map_or(Ok(()), |why| Err(unusable(&self.name, why)))
    }

    /// Checks the id of the database behind a new connection, and adds the database's name to any error.
    async fn identified(
        &self,
        pooled: Result<PooledConnection, Error>,
        id: &str,
    ) -> Result<ArchiveConnection, Error> {
        let named = |error| unusable(&self.name, &reason(error));
        let mut pooled = pooled.map_err(named)?;
        let format = identify(&mut pooled, id).await.map_err(named)?.format;
        Ok(ArchiveConnection::new(pooled, format, self.damage.clone()))
    }

    pub(super) async fn for_reads(&self, id: &str) -> Result<ArchiveConnection, Error> {
        self.check_not_failed()?;
        self.identified(self.reads.acquire().await, id).await
    }

    pub(super) async fn for_mover(&self, id: &str) -> Result<ArchiveConnection, Error> {
        self.check_not_failed()?;
        let pooled = self
            .mover
            .acquire_until(Instant::now() + MOVER_DEADLINE)
            .await;
        self.identified(pooled, id).await
    }

    /// Takes a connection of the mover, after the test for a pooler if that is due. Also returns the outcome of the test. Behind
    /// a pooler in transaction mode, statements fail only now and then, so their success proves nothing.
    async fn tested_connection(&self) -> Result<(PooledConnection, Result<(), Error>), Error> {
        let mut pooled = self.mover.acquire().await?;
        let before = *self.pooling.lock();
        if matches!(before, Pooling::AbsentAt(at) if at.elapsed() < POOLER_TEST_INTERVAL) {
            return Ok((pooled, Ok(())));
        }

        let mut tested = self.mover.setup.check_not_pooled(pooled.connection()).await;
        drop(pooled);
        if is_pooled(&tested) {
            *self.pooling.lock() = Pooling::Found;
        } else if tested.is_ok() || matches!(before, Pooling::AbsentAt(_)) {
            // The test needs one more connection, and a lack of it must not stop a database that has passed before.
            tested = Ok(());
            *self.pooling.lock() = Pooling::AbsentAt(Instant::now());
        }
        if before == Pooling::Found && tested.is_ok() {
            // These connections have left their settings and prepared statements on other backends.
            self.reads.replace_connections();
            self.mover.replace_connections();
            self.reads.forget_failure();
            self.mover.forget_failure();
        }
        Ok((self.mover.acquire().await?, tested))
    }

    /// Checks the database's id. If it is empty and `new_format` is set, creates its tables first.
    pub(super) async fn prepare(
        &self,
        id: &str,
        new_format: Option<ArchiveFormat>,
    ) -> Result<Identity, Error> {
        let (mut pooled, tested) = self.tested_connection().await?;
        tested.map_err(|error| unusable(&self.name, &reason(error)))?;
        if let Some(format) = new_format
            && !has_tables(&mut pooled).await?
        {
            create(&mut pooled, id, format).await?;
        }
        let identity = identify(&mut pooled, id).await?;
        *self.failure.lock() = None;
        Ok(identity)
    }

    /// Returns why the database has not passed the test for a pooler. The mover then leaves it alone, but reads are still tried.
    async fn probe(&self, registration: &Registration) -> Result<Option<String>, Error> {
        let (mut pooled, tested) = self.tested_connection().await?;
        if is_pooled(&tested) {
            return Ok(Some(POOLED.to_owned()));
        }
        if has_tables(&mut pooled).await? {
            identify(&mut pooled, &registration.id).await?;
        } else if registration.is_used {
            return Err(Error::Other(EMPTY.into()));
        }
        let why = tested.err().map(reason);
        Ok(why.map(|why| format!("the test for a connection pooler fails: {why}")))
    }

    /// Checks the database, and returns its problem, if any. A failure is cached for `check_not_failed`.
    pub(super) async fn check(&self, registration: &Registration) -> Option<String> {
        let (pooler_problem, failure) = match self.probe(registration).await {
            Ok(problem) => (problem, None),
            Err(error) => (None, Some(reason(error))),
        };
        self.failure.lock().clone_from(&failure);
        if failure.is_some() {
            // The pools' own recent failures have the same cause, and would still be reported after the probe succeeds again.
            self.reads.forget_failure();
            self.mover.forget_failure();
        }
        let lacks_messages = registration.has_missing.then(|| LACKS_MESSAGES.to_owned());
        failure.or(lacks_messages).or(pooler_problem)
    }

    pub(super) async fn size(&self) -> Result<u64, Error> {
        self.check_not_failed()?;
        let statement = sqlx::query("SELECT pg_database_size(current_database())");
        let row = self.reads.acquire().await?.one(statement).await?;
        Ok(get::<i64>(&row, 0)?.unsigned_abs())
    }

    pub(super) async fn close(&self) {
        self.reads.close().await;
        self.mover.close().await;
    }
}
