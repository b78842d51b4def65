//! Moves the old rows of each owner from the main database to an archive database. The mover does this in small steps, because no
//! transaction can span both databases.
//!
//! An owner's placement names its archive database, and has one position for each of three stages. Rows up to `reserved_up_to`
//! are *reserved*: they are chosen to move, all of them are delivered, and imports can add none among them. Rows up to
//! `copied_up_to` were *copied*, and stay in both databases for the grace time. Rows up to `moved_up_to` have moved: their copies
//! were verified, and the originals were *released*, which means deleted from the main database. A fourth position,
//! `deleted_up_to`, hides the rows that retention has deleted, because the archive database may still have them.
//!
//! The mover calls `reserve_next` to find rows to move, and `offload` for an owner whose `due_at` time has come. Each change of a
//! placement raises its `version`. `Placement::update` has no effect if the version has changed since the placement was read, and
//! its own parameters start at `$3`. `begin_change` runs a statement in a new transaction that locks the owner, and fails with
//! `CHANGED` if no row is written. `end` commits that transaction, or rolls it back if it is given an error.
//!
//! In SQL, `archive_scan(owner, after, before, is_backward, limit, flags)` reads the rows between two exclusive positions. Flag 1
//! selects archived rows, and flag 2 those with a delivery debt.

use sqlx::AssertSqlSafe;

use super::ArchiveMover;
use super::copy_state::{CopyState, checksum};
use super::placement::{CHANGED, Placement, begin_change};
use super::rows::{self, Appended, BATCH_ROWS};
use super::scheduler::RETRY_US;
use crate::postgres::accounts::delete_rows;
use crate::postgres::archive_query::{clock_steps, watermark};
use crate::postgres::archive_scan::Scan;
use crate::postgres::pool::PooledConnection;
use crate::postgres::{NOW_US, get};
use crate::{AccountId, ArchiveFilter, Direction, Error, PosRange, Position, Timestamp};

/// The number of owners that one call of `reserve_next` examines.
const EXAMINED_OWNERS: i64 = 50;
/// The most failed reservations that are queued for a retry. Any other owner waits until all owners are examined again.
const RETRIES_MAX: usize = 1_000;
/// The `SET` clause that restarts copying after the last moved row.
const COPY_AGAIN: &str = "copied_up_to = moved_up_to";

impl ArchiveMover<'_> {
    /// Examines the next owners, and reserves their rows from before the time `move_before`. An owner is skipped until its
    /// previous move has ended, and while its archive database cannot receive rows.
    pub(super) async fn reserve_next(&mut self) -> Result<(), Error> {
        if let Some((owner, database)) = self.failed_reservations.pop_front() {
            self.try_reserve(owner, database).await;
        }
        // `examined_up_to` is `None` once all owners were examined. `targets` are the databases that can receive rows now.
        let Some(after) = self.examined_up_to.filter(|_| !self.targets.is_empty()) else {
            return Ok(());
        };
        // The third column is true if no move is in progress, and the owner has at least two rows left, of which one is old.
        let sql = "SELECT owner, database, coalesce(moved_up_to = reserved_up_to, true)
                   AND (SELECT count(*) > 1 AND min(at) < $3 FROM archive_scan(o.owner, coalesce(moved_up_to, 0), $4, false, 2, 1))
                   FROM (SELECT owner FROM archive_owner WHERE owner > $1 ORDER BY owner LIMIT $2) o
                   LEFT JOIN archive_placement USING (owner) ORDER BY owner";
        let statement = sqlx::query(sql)
            .bind(after)
            .bind(EXAMINED_OWNERS)
            .bind(self.move_before.0)
            .bind(i64::MAX);
        let owners = self.databases.run_on_main(statement).await?;
        self.examined_up_to = owners.last().map(|row| get::<i64>(row, 0)).transpose()?;
        self.result.more |= self.examined_up_to.is_some();
        for row in owners {
            let (owner, database) = (AccountId(get(&row, 0)?), get::<Option<String>>(&row, 1)?);
            if get::<bool>(&row, 2)?
                && database
                    .as_ref()
                    .is_none_or(|name| self.targets.contains(name))
            {
                self.try_reserve(owner, database).await;
            }
        }
        Ok(())
    }

    async fn try_reserve(&mut self, owner: AccountId, database: Option<String>) {
        let reserved = self.reserve(owner, database.clone()).await;
        if !self.note_outcome(reserved) && self.failed_reservations.len() < RETRIES_MAX {
            self.failed_reservations.push_back((owner, database));
        }
    }

    /// Reserves the old rows below the first undelivered one. The newest row stays, because logins and commits read it.
    /// `database` is the owner's archive database, if it has one already.
    ///
    /// A placement's `assigned_at` is the time at which the owner was assigned to its database. It tells the current copy from
    /// the leftovers of earlier assignments, so a new value must exceed all earlier ones even if the clock was set back. These
    /// include `next_assigned_at`, which is set when a transfer to another archive database begins.
    async fn reserve(&mut self, owner: AccountId, database: Option<String>) -> Result<(), Error> {
        let mut main = self.databases.main().await?;
        // Rows are found by time on the assumption that times rise with positions. If the clock was set back across
        // `move_before`, only the rows before the repeated period are certainly old enough, so `before` is the start of that
        // period.
        let (before, _) = clock_steps(&mut main).await?.around(self.move_before);
        let acked = watermark(&mut main, owner).await?.acked_up_to.0;
        // `old` finds the first row that is too new to move, or else the newest row. `paid` lowers that bound to an account's
        // first delivery debt above `acked`, the position up to which its clients have acknowledged everything. The result is the
        // last position below the bound, and the position at which an import into this archive would continue.
        let sql = "WITH old AS MATERIALIZED (SELECT least(archive_first_at($1, $2), max(pos)) AS bound
                   FROM archive_scan($1, 0, $4, true, 1, 1)),
                   paid AS MATERIALIZED (SELECT least(bound, (SELECT min(pos) FROM archive_scan($1, $3, bound, false, 1, 2)
                   WHERE NOT EXISTS (SELECT FROM room WHERE id = $1))) AS bound FROM old)
                   SELECT (SELECT max(pos) FROM archive_scan($1, 0, bound, true, 1, 1)),
                   (SELECT next_pos FROM imported_owner WHERE owner = $1) FROM paid";
        let row = main
            .one(
                sqlx::query(sql)
                    .bind(owner.0)
                    .bind(before.0)
                    .bind(acked)
                    .bind(i64::MAX),
            )
            .await?;
        drop(main);
        let (Some(up_to), next_import_pos) =
            (get::<Option<i64>>(&row, 0)?, get::<Option<i64>>(&row, 1)?)
        else {
            return Ok(());
        };
        let database = match database {
            Some(name) => name,
            None => self.choose_target(owner).await?.ok_or(CHANGED)?,
        };
        // Creates the placement, or extends its reservation, and makes the owner due now. A placement has no database if its rows
        // were all moved back, and then gets a new assignment. Nothing is written if an import has advanced since the query
        // above, because it may have added undelivered rows below `up_to`.
        let sql = format!(
            "INSERT INTO archive_placement AS p (owner, database, reserved_up_to, assigned_at, due_at)
             SELECT $1, $2, $3, {NOW_US}, {NOW_US}
             WHERE (SELECT next_pos FROM imported_owner WHERE owner = $1) IS NOT DISTINCT FROM $4
             ON CONFLICT (owner) DO UPDATE SET version = p.version + 1, reserved_up_to = greatest(p.reserved_up_to, $3),
             due_at = least(p.due_at, excluded.due_at), database = coalesce(p.database, $2),
             assigned_at = CASE WHEN p.database IS NOT NULL THEN p.assigned_at
             ELSE greatest(excluded.assigned_at, p.assigned_at + 1, p.next_assigned_at + 1) END"
        );
        let reserve = sqlx::query(AssertSqlSafe(sql))
            .bind(owner.0)
            .bind(database)
            .bind(up_to)
            .bind(next_import_pos);
        let mut main = self.databases.main().await?;
        begin_change(&mut main, owner, reserve).await?;
        // Retention may have deleted rows before they were reserved. If the main database was restored from a backup, the archive
        // database can still have copies of them. So unless there are moved rows, `deleted_up_to` is raised to hide such copies.
        // It stays below the oldest remaining row, and does not pass the reservation or `pos_floor`, the newest position that
        // retention has deleted.
        let sql = "UPDATE archive_placement SET deleted_up_to = greatest(deleted_up_to, least(reserved_up_to,
                   (SELECT pos_floor FROM archive_owner WHERE owner = $1),
                   (SELECT min(pos) - 1 FROM archive_scan($1, 0, $2, false, 1, 1))))
                   WHERE owner = $1 AND moved_up_to <= deleted_up_to";
        let hidden = main
            .execute(sqlx::query(sql).bind(owner.0).bind(i64::MAX))
            .await;
        main.end(hidden).await.map(drop)
    }

    /// Copies the next batch of reserved rows or, once all are copied, releases the next batch. `placement.current` is the
    /// owner's assignment to its archive database, and includes `copied_up_to`.
    pub(super) async fn offload(&mut self, placement: &Placement) -> Result<(), Error> {
        let (target, up_to) = (&placement.current, placement.reserved_up_to);
        // `reconciled_at` is the time at which a restore of either database was last noticed. If that was after the last batch
        // was copied, the rows that have not moved yet are copied again. Their copies may have changes, such as a retraction,
        // that the restore has undone in the originals.
        let predates_restore =
            (placement.copied_at + 1..=self.grace.now).contains(&self.grace.reconciled_at);
        if predates_restore && target.copied_up_to > placement.moved_up_to {
            return self.update_main(placement.update(COPY_AGAIN)).await;
        }
        if target.copied_up_to == up_to {
            return self.release(placement).await;
        }
        let mut main = self.databases.main().await?;
        let batch = rows::read(
            &mut main,
            placement.owner,
            target.copied_up_to,
            up_to,
            Direction::Forward,
        )
        .await?;
        drop(main);
        let mut archive = self
            .databases
            .named(&target.name)?
            .for_mover(&target.id)
            .await?;
        let copied = rows::append(
            self.databases,
            &mut archive,
            placement,
            target,
            &batch,
            up_to,
        )
        .await?;
        let copied = match copied {
            Appended::UpTo(copied) => copied,
            // The archive database has lost rows that were copied earlier.
            Appended::Lacking => return self.update_main(placement.update(COPY_AGAIN)).await,
            // The archive database has other rows in this range, which the main database does not know since it was restored.
            // They are kept for the grace time in case the restore was a mistake, so the owner is due again when they can be
            // deleted.
            Appended::Blocked => return self.wait_for_deletion(placement).await,
        };
        self.result.rows += batch.len() as u64;
        let progress = placement.update(&format!("copied_up_to = $3, copied_at = {NOW_US}"));
        self.update_main(progress.bind(copied)).await
    }

    /// Deletes a batch of rows from the main database once the grace time has passed. It first compares their *keys* (position
    /// and time) in both databases, and then their content. If either differs, the rows are copied again instead.
    async fn release(&self, placement: &Placement) -> Result<(), Error> {
        if self.waits_for_grace(placement).await? {
            return Ok(());
        }
        let owner = placement.owner;
        let target = &placement.current;
        let all = ArchiveFilter::default();
        let mut scan = Scan::new(owner, &all, Direction::Forward, BATCH_ROWS);
        (scan.low, scan.high) = (placement.moved_up_to, target.copied_up_to + 1);
        let originals = scan.keys(&mut self.databases.main().await?).await?;
        let last = originals
            .last()
            .map_or(target.copied_up_to, |(pos, _)| pos.0);
        // The copies are read for the same range but without a limit, so that additional rows are noticed too.
        (scan.high, scan.limit) = (last + 1, i64::MAX);
        let mut archive = self
            .databases
            .named(&target.name)?
            .for_mover(&target.id)
            .await?;
        let copies = archive.copies().keys(&scan).await?;
        let state = CopyState::read(&mut archive, owner).await?;
        drop(archive);
        // Both databases must have the same keys, apart from the rows that retention has deleted. The archive database's own
        // record of the copy, `state`, must also reach `last`, and must not be left over from an earlier assignment.
        let is_live = |key: &&(Position, Timestamp)| key.0.0 > placement.deleted_up_to;
        let live: Vec<_> = originals.iter().filter(is_live).collect();
        let is_complete = copies.iter().filter(is_live).eq(live.iter().copied());
        if !is_complete || !state.is_some_and(|state| state.reaches(target, last)) {
            return self.update_main(placement.update(COPY_AGAIN)).await;
        }
        // `read_back` compares the content, using the query that serves clients. It reports a difference as `Corrupt`, and the
        // rows are then copied again after a delay.
        let verified = self
            .databases
            .read_back(placement, target, placement.moved_up_to, last)
            .await;
        if let Err(Error::Corrupt(_)) = verified {
            let repair = format!("{COPY_AGAIN}, due_at = {NOW_US} + {RETRY_US}");
            self.update_main(placement.update(&repair)).await?;
        }
        verified?;
        // Queries that start after `newest_moved_at` can skip the archive database. `checksum` is a sum over the positions of all
        // moved rows, by which readers later notice that the archive database has lost some.
        let newest = copies.iter().map(|(_, at)| at.0).max();
        let mark_moved = placement
            .update("moved_up_to = $3, newest_moved_at = greatest(newest_moved_at, $4), checksum = checksum + $5")
            .bind(last)
            .bind(newest)
            .bind(checksum(live.iter().map(|key| key.0.0)));
        let mut main = self.databases.main().await?;
        begin_change(&mut main, owner, mark_moved).await?;
        let range = [PosRange {
            first: Position(placement.moved_up_to + 1),
            last: Position(last),
        }];
        // `delete_rows` binds `last` to `$2`, and the starts of the ranges to `$3`. The limit is one more than a batch, so that a
        // row which has appeared since the comparison shows in the count. Any difference rolls the transaction back.
        let condition = "pos >= ($3::bigint[])[1] AND pos <= $2 AND flags & 1 = 1";
        let (deleted, _) =
            delete_rows(&mut main, owner, condition, last, &range, BATCH_ROWS + 1).await?;
        if deleted != originals.len() as u64 {
            return main.end(Err(CHANGED)).await;
        }
        let cut = cut_search_index(&mut main, owner, last).await;
        main.end(cut).await
    }
}

/// Cuts the positions up to `up_to` out of the main database's search index. Each row of `archive_words` is a block, with the
/// columns `owner`, `after_pos`, `last_pos` and `hashes`. The hashes are empty if there are no words, and NULL if a search must
/// read the rows. Rows that return from an archive database get new blocks.
async fn cut_search_index(
    main: &mut PooledConnection,
    owner: AccountId,
    up_to: i64,
) -> Result<(), Error> {
    // The first statement deletes the blocks that begin below `up_to`. If one reaches above it, that part becomes a new block.
    // The hashes are not split, so they become NULL unless the old block was empty. The second statement adds an empty block for
    // the moved rows. Indexing continues from an owner's last block, so one block must always remain.
    for sql in [
        "WITH d AS (DELETE FROM archive_words WHERE owner = $1 AND after_pos < $2 RETURNING last_pos, hashes = '' AS is_empty)
         INSERT INTO archive_words AS w SELECT $1, $2, max(last_pos), CASE WHEN bool_and(is_empty IS TRUE) THEN ''::bytea END
         FROM d WHERE last_pos > $2 HAVING count(*) > 0
         ON CONFLICT (owner, after_pos) DO UPDATE SET last_pos = greatest(w.last_pos, excluded.last_pos), hashes = NULL",
        "INSERT INTO archive_words VALUES ($1, -1, $2, '') ON CONFLICT DO NOTHING",
    ] {
        main.execute(sqlx::query(sql).bind(owner.0).bind(up_to)).await?;
    }
    Ok(())
}
