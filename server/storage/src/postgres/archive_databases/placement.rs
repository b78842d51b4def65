//! Reads and changes the owners' placements.
//!
//! The mover first reserves an owner's old rows, then writes them to the owner's copy in an archive database, and finally deletes
//! the originals, which makes the rows moved. Each stage has a position up to which it has got: `reserved_up_to`, `copied_up_to`
//! and `moved_up_to`. Retention deletes the oldest rows independently, up to `deleted_up_to`. So the moved rows are those above
//! `deleted_up_to` and up to `moved_up_to`.
//!
//! No transaction spans two databases, and a placement is not locked while the mover works. Instead, each change increases its
//! `version`, and an update takes effect only if the version is still the one that was read.

use sqlx::AssertSqlSafe;
use sqlx::postgres::PgRow;

use super::ArchiveDatabases;
use crate::clock_steps::{self, ClockSteps};
use crate::postgres::get;
use crate::postgres::partitions::YIELD_TO_COMMITS;
use crate::postgres::pool::{PooledConnection, Statement};
use crate::{AccountId, ArchiveFilter, Error, Position};

/// The error for a step whose placement has changed since it was read. The mover's next step reads the placement again.
pub(super) const CHANGED: Error = Error::Conflict("the placement of the archive has changed");

/// An owner's assignment to an archive database.
pub(super) struct Assignment {
    pub name: String,
    /// The id that the database must have stored, so that a wrong URL is noticed.
    pub id: String,
    /// The time of the assignment. It tells this copy from those of the owner's earlier assignments, which are to be deleted.
    pub assigned_at: i64,
    /// The copy is complete up to this position.
    pub copied_up_to: i64,
}

/// A row of `archive_placement` that names a database.
pub(in crate::postgres) struct Placement {
    pub(super) owner: AccountId,
    /// Increases with each change.
    version: i64,
    /// Retention has deleted the rows up to here. An archive database may still have them.
    pub(super) deleted_up_to: i64,
    /// The archived rows up to here are only in the archive database, and all later rows are in the main one.
    pub(super) moved_up_to: i64,
    /// Rows up to here are reserved, so they may have been copied. All are delivered, and imports cannot add any among them.
    pub(super) reserved_up_to: i64,
    /// The latest time of any moved row. A query that starts after it needs no archive database.
    pub(super) newest_moved_at: i64,
    /// The checksum of the moved rows' positions (see `copy_state`). `None` if it is unknown, because version 0.2.0 has changed
    /// the rows or the operator has accepted a loss.
    pub(super) checksum: Option<i64>,
    /// When the last row was copied.
    pub(super) copied_at: i64,
    /// The number of the owner's last amendment, which the copy needs too.
    pub(super) amended: i64,
    /// Whether the mover has found that the database lacks moved rows.
    pub(super) is_missing: bool,
    pub(super) current: Assignment,
    /// The database that the rows are moving to while the current one is being emptied (*drained*).
    pub(super) next: Option<Assignment>,
    /// The backward steps of the clock. Searches by time need them, but only the main database records them.
    pub(super) clock_steps: ClockSteps,
}

impl Assignment {
    /// Reads an assignment from the four columns that start at the index `first`.
    fn read(row: &PgRow, first: usize) -> Result<Assignment, Error> {
        Ok(Assignment {
            name: get(row, first)?,
            id: get(row, first + 1)?,
            assigned_at: get(row, first + 2)?,
            copied_up_to: get(row, first + 3)?,
        })
    }
}

impl Placement {
    pub(super) async fn of(
        main: &mut PooledConnection,
        owner: AccountId,
    ) -> Result<Option<Placement>, Error> {
        Placement::select(main, "owner = $1", owner.0).await
    }

    /// The first placement with moved rows whose owner is `owner` or higher.
    pub(super) async fn first_moved(
        main: &mut PooledConnection,
        owner: i64,
    ) -> Result<Option<Placement>, Error> {
        Placement::select(
            main,
            "owner >= $1 AND moved_up_to > deleted_up_to ORDER BY owner LIMIT 1",
            owner,
        )
        .await
    }

    async fn select(
        main: &mut PooledConnection,
        condition: &str,
        owner: i64,
    ) -> Result<Option<Placement>, Error> {
        // `checksum` is read through JSON, which yields NULL if the column does not exist. When a whole database is copied, the
        // source can have an older schema without that column.
        let sql = format!(
            "SELECT owner, version, deleted_up_to, moved_up_to, reserved_up_to, newest_moved_at, copied_at, amended,
             is_missing, database, (SELECT id FROM archive_database WHERE name = database), assigned_at, copied_up_to,
             next_database, (SELECT id FROM archive_database WHERE name = next_database), next_assigned_at, next_copied_up_to,
             (SELECT value FROM meta WHERE key = $2), (to_jsonb(p) ->> 'checksum')::bigint
             FROM archive_placement p WHERE database IS NOT NULL AND {condition}"
        );
        let statement = sqlx::query(AssertSqlSafe(sql))
            .bind(owner)
            .bind(clock_steps::KEY);
        let Some(row) = main.optional(statement).await? else {
            return Ok(None);
        };
        let has_next = get::<Option<&str>>(&row, 13)?.is_some();
        Ok(Some(Placement {
            owner: AccountId(get(&row, 0)?),
            version: get(&row, 1)?,
            deleted_up_to: get(&row, 2)?,
            moved_up_to: get(&row, 3)?,
            reserved_up_to: get(&row, 4)?,
            newest_moved_at: get(&row, 5)?,
            checksum: get(&row, 18)?,
            copied_at: get(&row, 6)?,
            amended: get(&row, 7)?,
            is_missing: get(&row, 8)?,
            current: Assignment::read(&row, 9)?,
            next: has_next.then(|| Assignment::read(&row, 13)).transpose()?,
            clock_steps: ClockSteps::decode(get::<Option<&[u8]>>(&row, 17)?)?,
        }))
    }

    pub(super) fn has_moved_rows(&self) -> bool {
        self.moved_up_to > self.deleted_up_to
    }

    /// Limits a filter to the moved rows. An archive database also has copies of later ones.
    pub(super) fn restrict(&self, filter: &ArchiveFilter) -> ArchiveFilter {
        let end = Position(self.moved_up_to + 1);
        ArchiveFilter {
            after: filter.after.max(Some(Position(self.deleted_up_to))),
            before: Some(filter.before.map_or(end, |before| before.min(end))),
            ..filter.clone()
        }
    }

    /// Whether both placements name the same moved rows in the same database.
    pub(super) fn has_same_moved_rows(&self, other: &Placement) -> bool {
        self.current.name == other.current.name
            && self.deleted_up_to == other.deleted_up_to
            && self.moved_up_to == other.moved_up_to
    }

    /// Fails with [`CHANGED`] if the placement has changed since it was read.
    ///
    /// The caller may hold a lock in an archive database, for which readers may be waiting. So this must be quick: it takes no
    /// lock, and uses `login`, the main database's pool for short queries.
    pub(super) async fn check_unchanged(&self, databases: &ArchiveDatabases) -> Result<(), Error> {
        let sql = "SELECT 1 FROM archive_placement WHERE owner = $1 AND version = $2";
        let statement = sqlx::query(sql).bind(self.owner.0).bind(self.version);
        let mut main = databases.login.acquire().await?;
        let found = main.optional(statement).await?;
        found.map(drop).ok_or(CHANGED)
    }

    /// An `UPDATE` with the `SET` clause `assignments`, which has no effect if the placement has changed since it was read. The
    /// clause's parameters start at `$3`.
    pub(super) fn update(&self, assignments: &str) -> Statement<'static> {
        let sql = format!(
            "UPDATE archive_placement SET version = version + 1, {assignments} WHERE owner = $1 AND version = $2"
        );
        sqlx::query(AssertSqlSafe(sql))
            .bind(self.owner.0)
            .bind(self.version)
    }
}

/// Begins a transaction, locks the owner against tombstones, retention, imports and removal, and runs `change`. On success, the
/// caller must end the transaction. Fails with [`CHANGED`] if the owner is gone or `change` writes no row.
///
/// The lock can block the commits of new messages, so never wait for an archive database while holding it.
pub(super) async fn begin_change(
    main: &mut PooledConnection,
    owner: AccountId,
    change: Statement<'_>,
) -> Result<(), Error> {
    main.begin().await?;
    // `YIELD_TO_COMMITS` sets short timeouts, which limit how long this transaction can block those commits. The other settings
    // make the planner use indexes, and reuse its plans, because planning a statement costs time for each partition.
    let settings = format!(
        "{YIELD_TO_COMMITS} SET LOCAL enable_seqscan = off; SET LOCAL plan_cache_mode = force_generic_plan"
    );
    main.script(AssertSqlSafe(settings)).await?;
    let lock = sqlx::query("SELECT 1 FROM archive_owner WHERE owner = $1 FOR UPDATE").bind(owner.0);
    if main.optional(lock).await?.is_none() || main.execute(change).await? == 0 {
        return main.end(Err(CHANGED)).await;
    }
    Ok(())
}
