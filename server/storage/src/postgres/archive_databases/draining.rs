//! Empties (*drains*) an archive database. The rows of each owner move to another archive database or, if all of them are being
//! drained, back to the main database.
//!
//! The owner's placement names the `current` archive database, and says by archive position which rows are only there: the moved
//! rows are those above `deleted_up_to`, where retention has got to, and up to `moved_up_to`. It also has a checksum of their
//! positions.
//!
//! A move to another database has three phases. `drain` names that database as the placement's `next`. `relocate` then copies the
//! moved rows in batches, and records its progress in `next.copied_up_to`. After the grace time, it compares the checksum and
//! makes `next` the current database. A trigger then schedules the old copy for deletion.
//!
//! Each call does one small step and stores the result in the placement. The scheduler calls again with a fresh placement while
//! the owner is due, and `postpone` delays that call. `placement.update` has no effect if the placement has changed since it was
//! read. It binds `$1` and `$2` itself, so the parameters here start at `$3`.

use super::ArchiveMover;
use super::copy_state::{checksum, has_all_rows};
use super::placement::{Assignment, Placement, begin_change};
use super::rows::{self, Appended};
use crate::postgres::{NOW_US, tables};
use crate::{Direction, Error};

/// The `SET` clause that restarts copying to the next database.
const COPY_AGAIN: &str = "next_copied_up_to = 0";

impl ArchiveMover<'_> {
    /// Whether a database is being drained, or is not configured.
    pub(super) fn is_draining(&self, name: &str) -> bool {
        !self
            .registrations
            .iter()
            .any(|registration| registration.name == name && !registration.is_draining)
    }

    /// Does the next step of moving an owner out of its database. The caller has checked that the current copy is intact.
    pub(super) async fn drain(&mut self, placement: &Placement) -> Result<(), Error> {
        if let Some(next) = &placement.next {
            // Abandon the move if its destination is now being drained too, or if the drain of the current database was
            // cancelled.
            if self.is_draining(&next.name) || !self.is_draining(&placement.current.name) {
                return self
                    .update_main(placement.update("next_database = NULL"))
                    .await;
            }
            return self.relocate(placement, next).await;
        }
        // An owner without moved rows needs no other archive database. For it, `return_to_main` only clears the placement.
        if !placement.has_moved_rows() || self.registrations.iter().all(|r| r.is_draining) {
            return self.return_to_main(placement).await;
        }
        let Some(name) = self.choose_target(placement.owner).await? else {
            return self.postpone(placement).await;
        };
        // An *assignment* is the choice of a database for this owner. Its time tells the new copy from those of earlier
        // assignments, which may be waiting for deletion. It must therefore exceed all earlier times, even if the clock was set
        // back.
        let assign = format!(
            "next_database = $3, {COPY_AGAIN}, next_assigned_at = greatest({NOW_US}, assigned_at + 1, next_assigned_at + 1)"
        );
        self.update_main(placement.update(&assign).bind(name)).await
    }

    /// Reads a batch of the owner's moved rows above the position `after` from its current archive database: the oldest of them
    /// if `direction` is forward, and otherwise the newest. The batch is always in ascending order.
    async fn read_moved(
        &self,
        placement: &Placement,
        after: i64,
        direction: Direction,
    ) -> Result<Vec<rows::Row>, Error> {
        if !placement.has_moved_rows() {
            return Ok(Vec::new());
        }
        let mut source = self.databases.open(placement).await?;
        let batch = source
            .copies()
            .read_batch(
                placement.owner,
                after.max(placement.deleted_up_to),
                placement.moved_up_to,
                direction,
            )
            .await;
        source.end(batch).await
    }

    /// Does the next step of moving an owner to the archive database `next`: copies a batch or, once the copy is complete and the
    /// grace time has passed, compares its checksum and makes `next` the current database.
    async fn relocate(&mut self, placement: &Placement, next: &Assignment) -> Result<(), Error> {
        // `writable` lists the databases that this server may change now.
        if !self.writable.contains(&next.name) {
            return self.postpone(placement).await;
        }
        // Retractions and deletions must reach the rows that `next` already has. `None` means that such work has used up this
        // step. Otherwise the result says whether `next` has exactly the moved rows, which matters only once copying is finished.
        let Some(is_intact) = self.update_copy(placement, next).await? else {
            return Ok(());
        };
        // `targets` lists the writable databases that may also receive new rows.
        if !self.targets.contains(&next.name) {
            return self.postpone(placement).await;
        }
        if next.copied_up_to < placement.moved_up_to {
            let batch = self
                .read_moved(placement, next.copied_up_to, Direction::Forward)
                .await?;
            let mut target = self
                .databases
                .named(&next.name)?
                .for_mover(&next.id)
                .await?;
            let up_to = placement.moved_up_to;
            let copied =
                rows::append(self.databases, &mut target, placement, next, &batch, up_to).await?;
            drop(target);
            // The result is the position up to which `next` is now complete.
            let copied = match copied {
                // No rows were left to copy, so there is nothing to compare. `read_back` would open the current copy, which after
                // a restore may not even exist if it has no moved rows left.
                Appended::UpTo(copied) if batch.is_empty() => copied,
                // Read the new rows as a client would, and compare them with the current copy, before they count as copied.
                Appended::UpTo(copied) => {
                    let databases = self.databases;
                    databases
                        .read_back(placement, next, next.copied_up_to, copied)
                        .await?;
                    copied
                }
                // The next database has lost rows that were copied earlier, so copying starts again.
                Appended::Lacking => 0,
                // `next` has other rows in this range, which the main database has not known since a restore. Copying continues
                // once their grace time has ended and they are deleted.
                Appended::Blocked => return self.wait_for_deletion(placement).await,
            };
            self.result.rows += batch.len() as u64;
            let progress =
                placement.update(&format!("next_copied_up_to = $3, copied_at = {NOW_US}"));
            return self.update_main(progress.bind(copied)).await;
        }
        // All rows are copied. The grace time counts from `copied_at`, the time of the last batch.
        if self.waits_for_grace(placement).await? {
            return Ok(());
        }
        self.verify_content(placement, next).await?;
        let mut target = self
            .databases
            .named(&next.name)?
            .for_mover(&next.id)
            .await?;
        // `is_intact` may rest on a cached checksum. The old copy is about to be given up, so compute the checksum from all rows.
        let is_complete = is_intact && has_all_rows(&mut target, placement).await?;
        drop(target);
        if !is_complete {
            self.forget_checked(placement).await?;
            return self.update_main(placement.update(COPY_AGAIN)).await;
        }
        let switch = "database = next_database, assigned_at = next_assigned_at, next_database = NULL, copied_up_to = moved_up_to";
        self.update_main(placement.update(switch)).await
    }

    /// Fails if a copy of the moved rows was damaged during the grace time. Each batch gets the whole deadline of a connection.
    async fn verify_content(&self, placement: &Placement, copy: &Assignment) -> Result<(), Error> {
        let database = self.databases.named(&copy.name)?;
        let mut next = Some(placement.deleted_up_to);
        while let Some(after) = next {
            let mut archive = database.for_mover(&copy.id).await?;
            next = archive
                .copies()
                .verify_next(placement.owner, after, placement.moved_up_to)
                .await?;
        }
        Ok(())
    }

    /// Clears the checksum that the current database caches for its copy, so that the next check reads all of its rows. If the
    /// new copy is incomplete, the reason may be that the current one, from which it was made, lacks rows.
    async fn forget_checked(&self, placement: &Placement) -> Result<(), Error> {
        let current = &placement.current;
        let database = self.databases.named(&current.name)?;
        let mut archive = database.for_mover(&current.id).await?;
        let sql = "UPDATE archive_copy SET checksum = 0, checked_after = 0, checked_up_to = 0 WHERE owner = $1";
        archive
            .write(sqlx::query(sql).bind(placement.owner.0))
            .await
            .map(drop)
    }

    /// Copies the newest batch of moved rows back to the main database. Once none are left, clears the placement's database.
    ///
    /// The newest rows go first, because one position, `moved_up_to`, separates the moved rows from those in the main database.
    async fn return_to_main(&mut self, placement: &Placement) -> Result<(), Error> {
        let batch = self.read_moved(placement, 0, Direction::Backward).await?;
        let Some(first) = batch.first() else {
            let clear = "database = NULL, due_at = NULL, deleted_up_to = 0, moved_up_to = 0, copied_up_to = 0, reserved_up_to = 0";
            return self.update_main(placement.update(clear)).await;
        };
        // A key is (owner, position), so this is the position just below the oldest row of the batch.
        let below_batch = rows::key(first).1 - 1;
        let mut main = self.databases.main().await?;
        // The main database partitions its archive by month, and the partitions for these rows may have been dropped.
        tables::prepare_months(&mut main, &batch).await?;
        // The rows stop counting as moved, so the boundary is lowered and their share is taken out of the checksum.
        let change = placement.update(&format!(
            "moved_up_to = $3, copied_up_to = $3, checksum = checksum - $4, copied_at = {NOW_US}"
        ));
        let returned = checksum(batch.iter().map(|row| rows::key(row).1));
        let change = change.bind(below_batch).bind(returned);
        // The new boundary and the rows are committed together, so a reader finds each row on one side of the boundary.
        begin_change(&mut main, placement.owner, change).await?;
        let inserted = rows::insert(&mut main, placement.owner, &batch, below_batch).await;
        self.result.rows += batch.len() as u64;
        main.end(inserted).await
    }
}
