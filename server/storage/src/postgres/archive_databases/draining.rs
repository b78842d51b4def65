//! Empties (*drains*) an archive database. Its owners' rows move to the other archive databases or, if all of them are being
//! drained, back to the main database. When a placement stops naming a database, a trigger queues the deletion of that copy.

use super::placement::{Assignment, Placement, begin_change};
use super::{ArchiveMover, rows};
use crate::postgres::{NOW_US, get, tables};
use crate::{Direction, Error};

const COPY_AGAIN: &str = "next_copied_up_to = 0";

impl ArchiveMover<'_> {
    fn is_draining(&self, name: &str) -> bool {
        !self
            .known
            .iter()
            .any(|one| one.name == name && !one.is_draining)
    }

    /// Does the next batch of moving an owner out of its database.
    pub(super) async fn drain(&mut self, placement: &Placement) -> Result<(), Error> {
        if let Some(next) = &placement.next {
            if self.is_draining(&next.name) || !self.is_draining(&placement.current.name) {
                return self.change(placement.update("next_database = NULL")).await;
            }
            return self.relocate(placement, next).await;
        }
        if !placement.has_moved_rows() || self.known.iter().all(|one| one.is_draining) {
            return self.return_to_main(placement).await;
        }
        let Some(name) = self.choose(placement.owner).await? else {
            return self.postpone(placement).await;
        };
        let assign = format!(
            "next_database = $3, {COPY_AGAIN}, next_assigned_at = greatest({NOW_US}, assigned_at + 1, next_assigned_at + 1)"
        );
        self.change(placement.update(&assign).bind(name)).await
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
        let range = (after.max(placement.deleted_up_to), placement.moved_up_to);
        let batch = rows::read(&mut source, placement.owner, range, direction).await;
        source.end(batch).await
    }

    /// Does the next step of moving an owner to the archive database `next`: copies a batch or, once the copy is complete and the
    /// grace time has passed, compares the row counts and makes `next` the current database.
    async fn relocate(&mut self, placement: &Placement, next: &Assignment) -> Result<(), Error> {
        if !self.targets.contains(&next.name) {
            return self.postpone(placement).await;
        }
        let Some(copied) = self.update_copy(placement, next).await? else {
            return Ok(());
        };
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
            self.done.rows += batch.len() as u64;
            let progress =
                placement.update(&format!("next_copied_up_to = $3, copied_at = {NOW_US}"));
            return self.change(progress.bind(copied.unwrap_or(0))).await;
        }
        if self.waits_for_grace(placement).await? {
            return Ok(());
        }
        if copied < placement.moved_up_to
            || self.count(placement, next).await?
                < self.count(placement, &placement.current).await?
        {
            return self.change(placement.update(COPY_AGAIN)).await;
        }
        let switch = "database = next_database, assigned_at = next_assigned_at, next_database = NULL, copied_up_to = moved_up_to";
        self.change(placement.update(switch)).await
    }

    /// The number of the owner's moved rows in the database of `copy`.
    async fn count(&self, placement: &Placement, copy: &Assignment) -> Result<i64, Error> {
        let mut archive = self
            .databases
            .named(&copy.name)?
            .for_mover(&copy.id)
            .await?;
        let sql = "SELECT count(*) FROM archive WHERE owner = $1 AND pos > $2 AND pos <= $3";
        let count = sqlx::query(sql)
            .bind(placement.owner.0)
            .bind(placement.deleted_up_to)
            .bind(placement.moved_up_to);
        get(&archive.one(count).await?, 0)
    }

    /// Copies the newest batch of moved rows back to the main database. Once none are left, clears the placement's database.
    async fn return_to_main(&mut self, placement: &Placement) -> Result<(), Error> {
        let batch = self.read_moved(placement, 0, Direction::Backward).await?;
        let Some(first) = batch.first() else {
            if self.waits_for_grace(placement).await? {
                return Ok(());
            }
            let end = "database = NULL, due_at = NULL, deleted_up_to = 0, moved_up_to = 0, copied_up_to = 0, reserved_up_to = 0";
            return self.change(placement.update(end)).await;
        };
        let below = rows::key(first).1 - 1;
        let mut main = self.databases.main().await?;
        tables::prepare_months(&mut main, &batch).await?;
        let lower = placement.update(&format!(
            "moved_up_to = $3, copied_up_to = $3, copied_at = {NOW_US}"
        ));
        begin_change(&mut main, placement.owner, lower.bind(below)).await?;
        let inserted = rows::insert(&mut main, placement.owner, &batch, below).await;
        self.done.rows += batch.len() as u64;
        main.end(inserted).await
    }
}
