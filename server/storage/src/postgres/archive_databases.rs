//! Archive databases: additional PostgreSQL databases that hold the older archive rows of each owner.
//!
//! An owner's placement (`archive_placement`) says where its rows are, and when it is next due for work by the mover. No
//! transaction spans two databases: the mover adds rows to the owner's copy in an archive database, waits for the grace time,
//! verifies the copy, and only then deletes the originals. `docs/internals/archive.md` explains why each step can be interrupted.
//! This file keeps the list of the databases, and has the operator's commands.
//!
//! A placement names the owner's `database`, and while that one is being emptied (*drained*), the `next_database`. The rows up to
//! the position `deleted_up_to` have expired, and the later ones up to `moved_up_to` are only in the archive database.
//! `is_missing` means that the mover has found that the copy lacks some of them. `due_at` is a time in microseconds, or 0 or less
//! for work that must be done as soon as possible.
//!
//! In the archive database, a row of `archive_copy` records how far the owner's copy reaches (`copied_up_to`). Both sides store
//! `assigned_at`, the time when the owner was assigned to the database, which tells this copy from an earlier one. The main
//! database lists obsolete copies in `archive_discard`, for the mover to delete.

mod amendments;
mod blocks;
mod claim;
mod copy_state;
mod copy_updates;
mod database;
mod draining;
pub(super) mod erasure;
mod formats;
mod health;
mod offloading;
mod placement;
mod read_back;
pub(super) mod reads;
mod reconciliation;
pub(super) mod retention;
mod rows;
mod scheduler;
pub(crate) mod snapshot;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use sqlx::postgres::PgRow;
use tokio::time::Instant;

use self::database::Database;
pub use self::erasure::ErasedRooms;
pub use self::formats::ArchiveFormat;
pub use self::scheduler::{ArchiveMover, MoveStep};
use super::get;
use super::pool::{Pool, PooledConnection, Statement};
use crate::{Error, PostgresConfig};

/// The connections that the mover opens to each database, including the main one.
pub(super) const MOVER_CONNECTIONS: u32 = 2;
/// The timeout of the mover's work on the main database. Finding the rows to move can read a whole archive.
const MAIN_DEADLINE: Duration = Duration::from_secs(600);

/// The state of one archive database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ArchiveDatabaseStatus {
    pub name: String,
    pub format: ArchiveFormat,
    /// Whether the operator has asked to move everything out of it.
    pub is_draining: bool,
    /// Whether any owner is assigned to the database, or an obsolete copy still has to be deleted from it.
    pub is_used: bool,
    /// Why some or all of its messages cannot be read, or why no more can be moved to it.
    pub problem: Option<String>,
    /// The number of owners whose rows are in the database, or are being moved to it.
    pub owners: u64,
    /// The owners with work that is due now.
    pub moving: u64,
    /// The owners whose originals or deleted rows are kept for the grace time, or that wait for a retry.
    pub waiting: u64,
    pub size_bytes: Option<u64>,
}

/// The main database's record of an archive database: a row of `archive_database`.
#[derive(Clone)]
struct Registration {
    name: String,
    /// A random id that the archive database stores too, so that a wrong URL is noticed.
    id: String,
    /// A number that both databases store and change together. A difference reveals a restore.
    generation: i64,
    /// The generation that the archive database is about to get, or has just got. The two databases cannot change it atomically.
    next_generation: Option<i64>,
    /// When a restore of either database was last noticed, in microseconds since 1970.
    reconciled_at: i64,
    is_draining: bool,
    is_used: bool,
    /// Whether the database lacks rows that were moved to it.
    has_missing: bool,
    /// Whether a damaged block is recorded.
    has_damage: bool,
    /// The format that the mover last saw. The archive database itself decides how it is read.
    format: ArchiveFormat,
}

impl Registration {
    /// Whether the operator may still replace the database with a backup. Nothing moves there meanwhile.
    fn needs_repair(&self) -> bool {
        self.has_missing || self.has_damage
    }
}

/// The configured archive databases of a main database.
pub struct ArchiveDatabases {
    config: PostgresConfig,
    /// The main database's pool for short queries. `mover` is its pool for long ones.
    login: Arc<Pool>,
    mover: Arc<Pool>,
    all: Mutex<Vec<Arc<Database>>>,
}

impl ArchiveDatabases {
    pub(super) fn new(
        config: &PostgresConfig,
        login: Arc<Pool>,
        mover: Arc<Pool>,
    ) -> Result<ArchiveDatabases, Error> {
        let databases = ArchiveDatabases {
            config: config.clone(),
            login,
            mover,
            all: Mutex::default(),
        };
        databases.configure(&config.archives)?;
        Ok(databases)
    }

    /// Replaces the names and URLs. Unchanged databases keep their connections.
    pub fn configure(&self, archives: &[(String, String)]) -> Result<(), Error> {
        let mut all = Vec::new();
        for (name, url) in archives {
            all.push(match self.named(name) {
                Ok(existing) if existing.url == *url => existing,
                _ => Arc::new(Database::new(&self.config, self.login.clone(), name, url)?),
            });
        }
        *self.all.lock() = all;
        Ok(())
    }

    /// The current names and URLs.
    pub(super) fn configured(&self) -> Vec<(String, String)> {
        let all = self.all.lock();
        all.iter()
            .map(|database| (database.name.clone(), database.url.clone()))
            .collect()
    }

    pub(super) fn is_configured(&self) -> bool {
        !self.all.lock().is_empty()
    }

    fn named(&self, name: &str) -> Result<Arc<Database>, Error> {
        let found = self.all.lock().iter().find(|db| db.name == name).cloned();
        found.ok_or_else(|| database::unusable(name, database::NOT_CONFIGURED))
    }

    /// Takes a connection to the main database from the mover's pool.
    async fn main(&self) -> Result<PooledConnection, Error> {
        self.mover
            .acquire_until(Instant::now() + MAIN_DEADLINE)
            .await
    }

    /// Runs one statement on the main database.
    async fn run_on_main(&self, statement: Statement<'_>) -> Result<Vec<PgRow>, Error> {
        self.main().await?.write(statement).await
    }

    async fn registrations(&self) -> Result<Vec<Registration>, Error> {
        // The three conditions joined by `OR` are `is_used`: an owner is in the database, is moving to it, or has left a copy
        // that is not deleted yet. The next `EXISTS` is `has_missing`. `min` and `OFFSET 0` steer the planner to the indexes.
        let sql = "SELECT name, id, generation, is_draining,
                   (SELECT min(database) FROM archive_placement WHERE database >= name) IS NOT DISTINCT FROM name
                   OR EXISTS (SELECT FROM archive_placement WHERE next_database = name OFFSET 0)
                   OR EXISTS (SELECT FROM archive_discard WHERE database = name AND NOT is_done OFFSET 0),
                   EXISTS (SELECT FROM archive_placement WHERE database = name AND is_missing OFFSET 0),
                   next_generation, reconciled_at, has_blocks, EXISTS (SELECT FROM archive_damage WHERE database = name)
                   FROM archive_database ORDER BY name";
        let rows = self.login.acquire().await?.all(sqlx::query(sql)).await?;
        let registration = |row: &PgRow| -> Result<Registration, Error> {
            Ok(Registration {
                name: get(row, 0)?,
                id: get(row, 1)?,
                generation: get(row, 2)?,
                next_generation: get(row, 6)?,
                reconciled_at: get(row, 7)?,
                is_draining: get(row, 3)?,
                is_used: get(row, 4)?,
                has_missing: get(row, 5)?,
                has_damage: get(row, 9)?,
                format: ArchiveFormat::from_has_blocks(get(row, 8)?),
            })
        };
        rows.iter().map(registration).collect()
    }

    /// Like `registrations`, but first adds the databases that are new in the configuration.
    async fn register(&self) -> Result<Vec<Registration>, Error> {
        let registered = self.registrations().await?;
        let mut new_names: Vec<String> = self
            .configured()
            .into_iter()
            .map(|(name, _)| name)
            .collect();
        new_names.retain(|name| registered.iter().all(|known| known.name != *name));
        if new_names.is_empty() {
            return Ok(registered);
        }
        let sql =
            "INSERT INTO archive_database (name) SELECT unnest($1::text[]) ON CONFLICT DO NOTHING";
        self.run_on_main(sqlx::query(sql).bind(new_names)).await?;
        self.registrations().await
    }

    /// Checks each database that is configured or used, and returns its status without the counts and the size. If a database
    /// fails the check, requests to it fail at once until the next check.
    pub fn check(&self) -> BoxFuture<'_, Result<Vec<ArchiveDatabaseStatus>, Error>> {
        Box::pin(async move {
            let mut checks = Vec::new();
            for registration in self.register().await? {
                if registration.is_used || self.named(&registration.name).is_ok() {
                    checks.push(self.check_one(registration));
                }
            }
            Ok(join_all(checks).await)
        })
    }

    /// Reports only a database's most important problem. The first is that the servers of another main database, such as the
    /// original of a test copy, have *claimed* the right to change it. The second is that it fails its check, the third that
    /// it has a damaged block, and the last that the mover's work on it fails.
    async fn check_one(&self, registration: Registration) -> ArchiveDatabaseStatus {
        let problem = match self.named(&registration.name) {
            Ok(database) => {
                let problem = database.check(&registration).await;
                if self.is_claimed_by_others(&database).await {
                    Some(claim::CLAIMED.to_owned())
                } else if problem.is_some() {
                    problem
                } else if registration.has_damage
                    && self.is_still_damaged(&database, &registration.id).await != Ok(false)
                {
                    Some(database::DAMAGED.to_owned())
                } else {
                    self.work_problem(&database).await
                }
            }
            Err(_) => Some(database::NOT_CONFIGURED.to_owned()),
        };
        ArchiveDatabaseStatus {
            name: registration.name,
            format: registration.format,
            is_draining: registration.is_draining,
            is_used: registration.is_used,
            problem,
            ..ArchiveDatabaseStatus::default()
        }
    }

    /// Like [`ArchiveDatabases::check`], with counts and sizes.
    pub fn list(&self) -> BoxFuture<'_, Result<Vec<ArchiveDatabaseStatus>, Error>> {
        Box::pin(async move {
            let mut statuses = self.check().await?;
            for status in &mut statuses {
                // The columns are `owners`, `moving` and `waiting`. An owner is moving if its `due_at` is not after `due`, and
                // waiting if it is later. Owners whose obsolete copy is not deleted yet count as waiting too.
                //
                // `due` is normally the current time. If the database lacks messages, the mover makes no progress with the
                // affected owners, and keeps setting a time for a retry. `due` is then 0, so that only owners that it has yet to
                // examine count as moving.
                let sql = "SELECT count(*), count(*) FILTER (WHERE due_at <= due), count(*) FILTER (WHERE due_at > due)
                           + (SELECT count(DISTINCT owner) FROM archive_discard WHERE database = $1 AND NOT is_done)
                           FROM archive_placement, (SELECT CASE
                           WHEN EXISTS (SELECT FROM archive_placement WHERE database = $1 AND is_missing) THEN 0
                           ELSE (extract(epoch FROM now()) * 1000000)::bigint END AS due) t
                           WHERE database = $1 OR next_database = $1";
                let row = self
                    .main()
                    .await?
                    .one(sqlx::query(sql).bind(status.name.clone()))
                    .await?;
                status.owners = get::<i64>(&row, 0)?.unsigned_abs();
                status.moving = get::<i64>(&row, 1)?.unsigned_abs();
                status.waiting = get::<i64>(&row, 2)?.unsigned_abs();
                if let Ok(database) = self.named(&status.name) {
                    status.size_bytes = database.size().await.ok();
                }
            }
            Ok(statuses)
        })
    }

    /// Starts or stops moving everything out of a database. Returns false if the name is unknown.
    pub fn set_draining<'a>(
        &'a self,
        name: &'a str,
        is_draining: bool,
    ) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            self.register().await?;
            // `revisit_after` is a cursor: the mover makes this database's owners with a higher id due, in batches. Setting it to
            // 0 therefore makes the mover act on the change for all of them.
            let sql = "UPDATE archive_database SET is_draining = $2, revisit_after = 0 WHERE name = $1 RETURNING 1";
            Ok(!self
                .run_on_main(sqlx::query(sql).bind(name).bind(is_draining))
                .await?
                .is_empty())
        })
    }

    /// Accepts that the messages which a database lacks are lost, so that it is used again. No messages are written. Instead, the
    /// records in both databases are changed so that each copy counts as complete with the rows that it has. The blocks that were
    /// reported as damaged are deleted.
    ///
    /// Returns the number of affected owners, or `None` if the name is unknown.
    pub fn accept_loss<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Option<u64>, Error>> {
        Box::pin(async move {
            let all = self.register().await?;
            let Some(Registration {
                id,
                format,
                is_used,
                ..
            }) = all.into_iter().find(|r| r.name == name)
            else {
                return Ok(None);
            };
            let database = self.named(name)?;
            if !is_used {
                return Ok(Some(0));
            }

            // The database may have been replaced by an empty one, whose tables are then created. The claim fails if the
            // servers of another main database use it.
            database.prepare(&id, Some(format)).await?;
            self.claim(&database, &mut *database.for_mover(&id).await?)
                .await?;
            let damaged = self.drop_damaged(&database, &id).await?;

            let mut affected = damaged.len() as u64;
            let mut after = 0_i64;
            loop {
                // Reads the next batch of owners that have moved rows. Column 0 is the last owner, after which the next batch
                // starts. Columns 1 to 4 are arrays, and become `$1` to `$4` of the statement below. The first three have one
                // entry for each owner, and the last lists the owners that are known to lack rows.
                let sql = "SELECT max(owner), array_agg(owner), array_agg(assigned_at), array_agg(moved_up_to),
                           coalesce(array_agg(owner) FILTER (WHERE is_missing), '{}') FROM
                           (SELECT * FROM archive_placement WHERE database = $1 AND owner > $2 AND moved_up_to > deleted_up_to
                           ORDER BY owner LIMIT 1000) p";
                let row = self
                    .main()
                    .await?
                    .one(sqlx::query(sql).bind(name).bind(after))
                    .await?;
                let Some(last) = get::<Option<i64>>(&row, 0)? else {
                    break;
                };
                // Makes each copy's record say what the placement expects: it belongs to this assignment, reaches `moved_up_to`,
                // and has had no rows deleted. Only the owners whose record is absent or behind, or that are known to lack rows,
                // are changed and returned. A new record has `amended` 0, which means that no later change to a message, such as
                // a retraction, has been applied yet.
                let mut statement = sqlx::query(
                    "INSERT INTO archive_copy AS c (owner, assigned_at, copied_up_to, amended)
                     SELECT *, 0 FROM unnest($1::bigint[], $2::bigint[], $3::bigint[])
                     ON CONFLICT (owner) DO UPDATE SET assigned_at = greatest(c.assigned_at, excluded.assigned_at),
                     copied_up_to = greatest(c.copied_up_to, excluded.copied_up_to), deleted_up_to = 0
                     WHERE c.copied_up_to < excluded.copied_up_to OR c.assigned_at < excluded.assigned_at OR c.owner = ANY ($4)
                     RETURNING owner",
                );
                for column in 1..=4 {
                    statement = statement.bind(get::<Vec<i64>>(&row, column)?);
                }
                let changed = database.for_mover(&id).await?.write(statement).await?;
                let owners = changed.iter().map(|row| get::<i64>(row, 0));
                let owners = owners.collect::<Result<Vec<i64>, Error>>()?;
                affected += owners
                    .iter()
                    .filter(|owner| !damaged.contains(owner))
                    .count() as u64;
                // A placement's checksum covers the positions of the moved rows, so it would still reveal the loss. Once it is
                // cleared, the mover computes a new one from the copy. The new `version` makes a step of the mover fail if that
                // step has read the old placement.
                let sql = "UPDATE archive_placement SET checksum = NULL, is_missing = false, version = version + 1
                           WHERE owner = ANY ($1)";
                self.run_on_main(sqlx::query(sql).bind(owners)).await?;
                after = last;
            }
            // Makes the mover examine all owners of this database again.
            let sql = "UPDATE archive_database SET revisit_after = 0 WHERE name = $1";
            self.run_on_main(sqlx::query(sql).bind(name)).await?;
            Ok(Some(affected))
        })
    }

    pub(super) async fn close(&self) {
        self.mover.close().await;
        let all = self.all.lock().clone();
        for database in all {
            self.release_claim(&database).await;
            database.close().await;
        }
    }
}
