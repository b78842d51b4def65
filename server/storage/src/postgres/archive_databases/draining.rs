//! Empties (*drains*) an archive database. The rows of each *owner* (an account or a room) move to another archive database or,
//! if all of them are being drained, back to the main database.
//!
//! An owner's *placement* in the main database names the current and the next archive database, each of which has a *copy* of
//! its rows. It switches to the next one after a waiting period, the *grace time*. A trigger then discards the old copy.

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

    /// Does the next batch of moving an owner out of its database.
    pub(super) async fn drain(&mut self, placement: &Placement) -> Result<(), Error> {
        if let Some(next) = &placement.next {
            if self.is_draining(&next.name) || !self.is_draining(&placement.current.name) {
                return self
                    .update_main(placement.update("next_database = NULL"))
                    .await;
            }
            return self.relocate(placement, next).await;
        }
        if !placement.has_moved_rows() || self.registrations.iter().all(|r| r.is_draining) {
            return self.return_to_main(placement).await;
        }
        let Some(name) = self.choose_target(placement.owner).await? else {
            return self.postpone(placement).await;
        };
        // The time of an assignment identifies its copy, so it must exceed all earlier ones even if the clock was set back.
        let assign = format!(
            "next_database = $3, {COPY_AGAIN}, next_assigned_at = greatest({NOW_US}, assigned_at + 1, next_assigned_at + 1)"
        );
        self.update_main(placement.update(&assign).bind(name)).await
    }

    /// Reads a batch of the owner's moved rows above the position `after` from its current archive database.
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
        let batch = rows::read(
            &mut source,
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
        // `writable` lists the databases that this server may change, and `targets` those that may also receive new rows.
        if !self.writable.contains(&next.name) {
            return self.postpone(placement).await;
        }
        let Some(is_intact) = self.update_copy(placement, next).await? else {
            return Ok(());
        };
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
            let copied = match copied {
                // There is nothing to read back. After a restore, a current copy that has no moved rows left may not even exist.
                Appended::UpTo(copied) if batch.is_empty() => copied,
                Appended::UpTo(copied) => {
                    let databases = self.databases;
                    databases
                        .read_back(placement, next, next.copied_up_to, copied)
                        .await?;
                    copied
                }
                // The next database has lost rows that were copied earlier, so copying starts again.
                Appended::Lacking => 0,
                // Rows from before a restore are in the way until their grace time ends.
                Appended::Blocked => return self.wait_for_deletion(placement).await,
            };
            self.result.rows += batch.len() as u64;
            let progress =
                placement.update(&format!("next_copied_up_to = $3, copied_at = {NOW_US}"));
            return self.update_main(progress.bind(copied)).await;
        }
        if self.waits_for_grace(placement).await? {
            return Ok(());
        }
        let mut target = self
            .databases
            .named(&next.name)?
            .for_mover(&next.id)
            .await?;
        let is_complete = is_intact && has_all_rows(&mut target, placement).await?;
        drop(target);
        if !is_complete {
            self.forget_checked(placement).await?;
            return self.update_main(placement.update(COPY_AGAIN)).await;
        }
        let switch = "database = next_database, assigned_at = next_assigned_at, next_database = NULL, copied_up_to = moved_up_to";
        self.update_main(placement.update(switch)).await
    }

    /// Makes the next check of the current copy read all of its rows, because it may be the one that lacks some.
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
    async fn return_to_main(&mut self, placement: &Placement) -> Result<(), Error> {
        let batch = self.read_moved(placement, 0, Direction::Backward).await?;
        let Some(first) = batch.first() else {
            let clear = "database = NULL, due_at = NULL, deleted_up_to = 0, moved_up_to = 0, copied_up_to = 0, reserved_up_to = 0";
            return self.update_main(placement.update(clear)).await;
        };
        let below_batch = rows::key(first).1 - 1;
        let mut main = self.databases.main().await?;
        tables::prepare_months(&mut main, &batch).await?;
        let change = placement.update(&format!(
            "moved_up_to = $3, copied_up_to = $3, checksum = checksum - $4, copied_at = {NOW_US}"
        ));
        let returned = checksum(batch.iter().map(|row| rows::key(row).1));
        let change = change.bind(below_batch).bind(returned);
        begin_change(&mut main, placement.owner, change).await?;
        let inserted = rows::insert(&mut main, placement.owner, &batch, below_batch).await;
        self.result.rows += batch.len() as u64;
        main.end(inserted).await
    }
}
