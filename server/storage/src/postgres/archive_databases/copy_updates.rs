//! Applies deletions and amendments to the rows in archive databases.
//!
//! Each copy is described by a row of `archive_copy` (`CopyState`) in its archive database.
//!
//! The main database decides what a copy should contain. The owner's placement there has `deleted_up_to`, the position up to
//! which retention has deleted the rows, and a checksum of the moved rows. Its `Assignment` names the archive database, and has
//! `copied_up_to`, the last position that the main database knows to be copied. The mover corrects a copy in four ways.
//!
//! First, it applies amendments. Second, it deletes the rows up to `deleted_up_to`. Third, it deletes *unknown* rows: those above
//! `copied_up_to`, which remain if the main database is restored to an earlier state, for example. Fourth, it deletes *discarded*
//! copies, which the main database no longer needs at all.
//!
//! Rows that the main database has deleted, or does not know, are hidden from readers at once. The mover deletes them only after
//! the grace time, so that restoring the main database can undo a mistake.

use super::copy_state::CopyState;
use super::database::{self, Database};
use super::formats::ArchiveConnection;
use super::placement::{Assignment, CHANGED, Placement};
use super::scheduler::STEP_OWNERS;
use super::{ArchiveMover, Registration};
use crate::postgres::get;
use crate::{AccountId, Error};

/// The grace time of one archive database, in microseconds and by the main database's clock.
#[derive(Default)]
pub(super) struct Grace {
    pub length: i64,
    pub now: i64,
    /// When a restore was last noticed. It may have been a mistake, so each grace time starts again.
    pub reconciled_at: i64,
}

impl Grace {
    /// The end of a grace time that began at `since`.
    fn end(&self, since: i64) -> i64 {
        since.max(self.reconciled_at) + self.length
    }

    /// The grace times that began up to this time have ended. It is 0 until one grace time has passed since the last restore.
    fn cutoff(&self) -> i64 {
        if self.end(0) <= self.now {
            self.now - self.length
        } else {
            0
        }
    }
}

/// A row of `archive_discard`: a copy that the main database no longer needs.
struct Discard {
    owner: AccountId,
    /// When the owner was assigned to the archive database. It distinguishes this copy from those of other assignments.
    assigned_at: i64,
}

impl ArchiveMover<'_> {
    /// Does the next piece of work on a copy: applies a batch of amendments or deletions, or stores the checksum that the
    /// placement lacks. Returns `None` after such work, so that the caller starts again with a fresh placement. If no work is
    /// left, it returns whether the copy is *intact*, which means that it has exactly the moved rows.
    pub(super) async fn update_copy(
        &mut self,
        placement: &Placement,
        copy: &Assignment,
    ) -> Result<Option<bool>, Error> {
        let database = self.databases.named(&copy.name)?;
        let mut archive = database.for_mover(&copy.id).await?;
        // The changes are skipped in a read-only database, so that it can still be checked and drained (emptied into others).
        if !database::is_read_only(&mut archive).await?
            && self
                .apply_changes(&database, &mut archive, placement, copy)
                .await?
        {
            return Ok(None);
        }
        // A copy that does not exist is intact only if no moved rows are expected in it.
        let Some(state) = CopyState::read(&mut archive, placement.owner).await? else {
            return Ok(Some(!placement.has_moved_rows()));
        };
        let is_intact =
            !placement.has_moved_rows() || state.is_intact(&mut archive, placement, copy).await?;
        // The checksum is unknown after version 0.2.0 has changed the rows, or the operator has accepted a loss. `is_intact` has
        // then compared only the copy's bounds, and the rows that it has now become the reference.
        if is_intact && placement.checksum.is_none() {
            let checksum = state.checksum_of(&mut archive, placement, copy).await?;
            self.update_main(placement.update("checksum = $3").bind(checksum))
                .await?;
            return Ok(None);
        }
        Ok(Some(is_intact))
    }

    /// Applies a batch of amendments or, if none is pending, of deletions. Returns whether more changes may be due.
    async fn apply_changes(
        &mut self,
        database: &Database,
        archive: &mut ArchiveConnection,
        placement: &Placement,
        copy: &Assignment,
    ) -> Result<bool, Error> {
        let owner = placement.owner;
        let Some(state) = CopyState::read(archive, owner).await? else {
            return Ok(false);
        };
        // Each side records the number of the last amendment that it has. After a restore, the copy's can be the higher one.
        if state.amended != placement.amended {
            let databases = self.databases;
            databases
                .amend(database, archive, owner, state.amended)
                .await?;
            return Ok(true);
        }
        let expired = self.expired_up_to(placement).await?;
        // Locks the copy. This waits for a batch that was read before the deletion and is still being appended, which could
        // otherwise bring deleted rows back.
        database::begin_locked(archive, owner).await?;
        let more = self.delete_outside(archive, placement, copy, expired).await;
        archive.end(more).await
    }

    /// The position up to which deleted rows may be removed from the copy, because their grace time has ended.
    async fn expired_up_to(&mut self, placement: &Placement) -> Result<i64, Error> {
        if placement.deleted_up_to == 0 {
            return Ok(0);
        }
        // Each rise of `deleted_up_to` adds a row to `archive_deletion`, with the previous value (`after_pos`) and the time
        // (`at`). This forgets the deletions whose grace time has ended, and returns the first one that is still waiting. The
        // rows above its `after_pos` must stay until its grace time ends.
        let sql = "WITH d AS (DELETE FROM archive_deletion WHERE owner = $1 AND at <= $2)
                   SELECT after_pos, at FROM archive_deletion WHERE owner = $1 AND at > $2 ORDER BY after_pos LIMIT 1";
        let statement = sqlx::query(sql)
            .bind(placement.owner.0)
            .bind(self.grace.cutoff());
        let Some(waiting) = self.databases.run_on_main(statement).await?.pop() else {
            return Ok(placement.deleted_up_to);
        };
        self.note_deletion_due(self.grace.end(get(&waiting, 1)?));
        Ok(placement.deleted_up_to.min(get(&waiting, 0)?))
    }

    /// Records that more of the current owner's rows can be deleted at this time. The scheduler uses the earliest such time to
    /// decide when to return to the owner.
    fn note_deletion_due(&mut self, at: i64) {
        self.deletion_due = Some(self.deletion_due.map_or(at, |due| due.min(at)));
    }

    /// Deletes a batch of a locked copy's rows: first those up to `expired_up_to`, and then the unknown ones. Returns whether
    /// there may be more.
    async fn delete_outside(
        &mut self,
        archive: &mut ArchiveConnection,
        placement: &Placement,
        copy: &Assignment,
        expired_up_to: i64,
    ) -> Result<bool, Error> {
        // If the placement has changed, another mover may have copied more rows, and may be about to delete their originals.
        placement.check_unchanged(self.databases).await?;
        let owner = placement.owner;
        let state = CopyState::read(archive, owner).await?.unwrap_or_default();
        // The copy caches the checksum of a range of its rows. This sets that range to the moved rows, so that the deletions
        // below, which are outside it, leave the cached checksum valid.
        state.store_checked_range(archive, placement, copy).await?;
        if expired_up_to > 0 {
            let sql = "UPDATE archive_copy SET deleted_up_to = $2 WHERE owner = $1 AND deleted_up_to < $2";
            archive
                .execute(sqlx::query(sql).bind(owner.0).bind(expired_up_to))
                .await?;
            if archive.copies().delete(owner, 0, expired_up_to).await? {
                return Ok(true);
            }
        }
        // Rows up to the placement's `deleted_up_to` are never treated as unknown, because they have their own grace time.
        let known_up_to = copy.copied_up_to.max(placement.deleted_up_to);
        let has_unknown = archive.copies().has_rows_above(owner, known_up_to).await?;
        // Unknown rows are left alone in a database that is being drained, because its copy will be discarded as a whole.
        if !has_unknown || self.is_draining(&copy.name) {
            return Ok(false);
        }
        // The grace time of unknown rows begins with the last copying that the main database knows of, or with a later restore.
        let grace_end = self.grace.end(placement.copied_at);
        if grace_end > self.grace.now {
            self.note_deletion_due(grace_end);
            return Ok(false);
        }
        // The copy's own record must no longer claim the rows that are about to be deleted.
        let sql = "UPDATE archive_copy SET copied_up_to = least(copied_up_to, $2) WHERE owner = $1";
        archive
            .execute(sqlx::query(sql).bind(owner.0).bind(known_up_to))
            .await?;
        archive.copies().delete(owner, known_up_to, i64::MAX).await
    }

    /// Deletes some discarded copies whose grace time has ended, and amends some that are still waiting.
    pub(super) async fn process_discards(
        &mut self,
        registration: &Registration,
    ) -> Result<(), Error> {
        // The first half selects copies to delete, and returns NULL as the third column. The second half selects waiting copies
        // that lack an amendment, and returns its number. `since` is the start of a discard's grace time. A copy stays
        // while the owner has a damaged block in another database, unless it is erased.
        let sql = "(SELECT owner, assigned_at, NULL::bigint FROM archive_discard d
                   WHERE database = $1 AND NOT is_done AND since <= $2 AND (since = 0 OR NOT EXISTS
                   (SELECT FROM archive_damage x WHERE x.owner = d.owner AND x.database <> $1)) ORDER BY since LIMIT $3)
                   UNION ALL (SELECT owner, assigned_at, amendment FROM archive_discard
                   WHERE database = $1 AND NOT is_done AND amendment IS NOT NULL
                   AND (since > $2 OR owner IN (SELECT owner FROM archive_damage)) LIMIT $3)";
        let due = sqlx::query(sql)
            .bind(&registration.name)
            .bind(self.grace.cutoff())
            .bind(STEP_OWNERS);
        for row in self.databases.run_on_main(due).await? {
            let discard = Discard {
                owner: AccountId(get(&row, 0)?),
                assigned_at: get(&row, 1)?,
            };
            match get::<Option<i64>>(&row, 2)? {
                Some(amendment) => {
                    let amended = self
                        .amend_discard(registration, discard.owner, amendment)
                        .await;
                    if !self.tolerate_damage(registration, amended)? {
                        continue;
                    }
                }
                None => self.discard(registration, &discard).await?,
            }
            self.result.more = true;
        }
        Ok(())
    }

    /// Applies a batch of amendments to a discarded copy, which a restore may bring back into use. Once none is left, clears the
    /// discard's `amendment`, the number of the newest amendment that it was waiting for, unless a newer one has arrived.
    async fn amend_discard(
        &self,
        registration: &Registration,
        owner: AccountId,
        amendment: i64,
    ) -> Result<(), Error> {
        let databases = self.databases;
        let database = databases.named(&registration.name)?;
        let mut archive = database.for_mover(&registration.id).await?;
        if let Some(state) = CopyState::read(&mut archive, owner).await?
            && databases
                .amend(&database, &mut archive, owner, state.amended)
                .await?
        {
            return Ok(());
        }
        let sql = "UPDATE archive_discard SET amendment = NULL WHERE owner = $1 AND database = $2 AND amendment = $3";
        let amended = sqlx::query(sql).bind(owner.0).bind(&registration.name);
        self.update_main(amended.bind(amendment)).await
    }

    /// Deletes a batch of a discarded copy, and marks the discard as done after the last batch.
    async fn discard(&self, registration: &Registration, discard: &Discard) -> Result<(), Error> {
        let mut archive = self
            .databases
            .named(&registration.name)?
            .for_mover(&registration.id)
            .await?;
        database::begin(&mut archive).await?;
        let more = self.delete_copy(&mut archive, registration, discard).await;
        // The discard is done if no rows are left, or if the copy is in use again.
        match archive.end(more).await {
            Ok(true) => return Ok(()),
            Err(error) if error != CHANGED => return Err(error),
            _ => {}
        }
        // The row is kept, because a restore of the archive database can bring the copy back. With `since = 0`, such a copy gets
        // no second grace time.
        let sql = "UPDATE archive_discard SET is_done = true, since = 0 WHERE owner = $1 AND database = $2 AND assigned_at = $3";
        let done = sqlx::query(sql)
            .bind(discard.owner.0)
            .bind(&registration.name);
        self.update_main(done.bind(discard.assigned_at)).await
    }

    /// Deletes a batch of a discarded copy in the caller's transaction, and returns whether there may be more rows. Fails with
    /// [`CHANGED`] if the discard is already done, or the owner has been assigned to this database again.
    async fn delete_copy(
        &self,
        archive: &mut ArchiveConnection,
        registration: &Registration,
        discard: &Discard,
    ) -> Result<bool, Error> {
        let owner = discard.owner;
        // Locks the copy and marks it as empty. Unlike an update, an insert also waits for a first batch that is not committed
        // yet (see `rows::append`).
        let sql = "INSERT INTO archive_copy VALUES ($1, 0, 0, 0) ON CONFLICT (owner)
                   DO UPDATE SET copied_up_to = 0, checksum = 0, checked_after = 0, checked_up_to = 0";
        archive.execute(sqlx::query(sql).bind(owner.0)).await?;
        // With the copy locked, checks that it is still discarded and that the placement does not name this database.
        let sql = "SELECT 1 FROM archive_discard WHERE owner = $1 AND database = $2 AND assigned_at = $3 AND NOT is_done
                   AND NOT EXISTS (SELECT FROM archive_placement p WHERE p.owner = $1 AND $2 IN (p.database, p.next_database))";
        let unneeded = sqlx::query(sql)
            .bind(owner.0)
            .bind(&registration.name)
            .bind(discard.assigned_at);
        let unneeded = self
            .databases
            .login
            .acquire()
            .await?
            .optional(unneeded)
            .await?;
        unneeded.ok_or(CHANGED)?;
        if archive.copies().delete(owner, 0, i64::MAX).await? {
            return Ok(true);
        }
        let delete = sqlx::query("DELETE FROM archive_copy WHERE owner = $1");
        archive.execute(delete.bind(owner.0)).await?;
        Ok(false)
    }
}
