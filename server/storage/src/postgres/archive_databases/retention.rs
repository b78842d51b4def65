//! Retention and quotas for rows that have moved from the main database to an archive database.
//!
//! The mover first reserves old rows by raising the placement's `reserved_up_to`. It then copies them, and finally deletes the
//! originals and raises `moved_up_to`. The moved rows are those above `deleted_up_to` and up to `moved_up_to`.
//!
//! This file deletes nothing from an archive database. It raises `deleted_up_to`, which hides the rows at once. The mover removes
//! them after a grace time, so that restoring the main database can undo a mistake (see `copy_updates`).

use super::copy_state::checksum;
use super::placement::Placement;
use crate::postgres::archive_scan::Scan;
use crate::postgres::pool::PooledConnection;
use crate::postgres::{Postgres, get};
use crate::{AccountId, ArchiveFilter, ArchiveRetention, Direction, Error};

/// Records a deletion by retention, in the caller's transaction. Deletions in the main database are recorded too, because those
/// rows may already have been copied.
///
/// `last` is the highest deleted position. Up to `all_up_to`, every delivered row is deleted, so the mover deletes the copies of
/// those rows too. That can be below `last` if the clock was set back, because expired rows then mix with rows that must stay.
pub(in crate::postgres) async fn record_deletion(
    main: &mut PooledConnection,
    owner: AccountId,
    last: i64,
    all_up_to: i64,
) -> Result<(), Error> {
    // `pos_floor` keeps the deleted positions from being reused. A mover locks the same row while it reserves rows, so this
    // update also waits for that mover, and the next statement sees its new `reserved_up_to`.
    let sql = "UPDATE archive_owner SET pos_floor = greatest(pos_floor, $2) WHERE owner = $1";
    main.execute(sqlx::query(sql).bind(owner.0).bind(last))
        .await?;
    // The first update, `p`, hides the rows. It stops at `reserved_up_to`, because no later row has been copied. The new
    // `version` cancels any step that a mover has based on the old placement, and `due_at = 0` queues the owner for the mover.
    //
    // The second update concerns amendments. If an amendment's row is not in the main database (`archive_scan` looks for that one
    // position), its content is replaced by a tombstone without personal data. The amendment is kept, because an archive database
    // may still lack it.
    let sql = "WITH p AS (UPDATE archive_placement SET deleted_up_to = least($2, reserved_up_to), version = version + 1,
               due_at = 0 WHERE owner = $1 AND deleted_up_to < least($2, reserved_up_to))
               UPDATE archive_amendment a SET bytes = archive_blank() WHERE owner = $1 AND pos <= $2 AND bytes <> archive_blank()
               AND NOT EXISTS (SELECT FROM archive_scan($1, a.pos - 1, a.pos + 1, true, 1))";
    main.execute(sqlx::query(sql).bind(owner.0).bind(all_up_to))
        .await
        .map(drop)
}

impl Postgres {
    /// Deletes up to `limit` of the oldest moved rows, if they are too old or exceed the owner's quota of rows. Returns their
    /// number.
    ///
    /// The rows below the position `end` are deleted. The age limit and the quota each give such a position, and the higher one
    /// wins. If the clock was set back across the age limit, the times in the repeated period are out of order. Moved rows are
    /// deleted by position alone, so the deletion stops at the start of that period, `earliest`.
    ///
    /// The quota covers both databases. The newer rows in the main one use it first, if they are visible in the archive (bit 1 of
    /// `flags`). The rest of the quota is the number of moved rows that may stay. Both scans are restricted to the moved rows,
    /// because the archive database can also have hidden rows, and copies of later ones.
    ///
    /// If nothing is to be deleted, the time of the oldest moved row is stored in `oldest_moved_at`. `archive_due` can then tell
    /// when that row expires, without asking the archive database.
    ///
    /// The placement has a checksum of the moved rows' positions, by which an incomplete archive database is noticed. A trigger
    /// clears it when `deleted_up_to` rises. It is a sum, so the last statement restores it by subtracting the checksum of the
    /// deleted rows from the old one.
    pub(in crate::postgres) async fn retain_moved(
        &self,
        owner: AccountId,
        retention: ArchiveRetention,
        limit: u32,
    ) -> Result<u64, Error> {
        let mut main = self.archive.acquire().await?;
        let Some(placement) = Placement::of(&mut main, owner)
            .await?
            .filter(Placement::has_moved_rows)
        else {
            return Ok(0);
        };
        let (_, mut quota) = retention.limits(&placement.clock_steps);
        if let Some(quota) = &mut quota {
            // Rows that move meanwhile are not counted, so too few are deleted rather than too many.
            let sql = "SELECT count(*) FROM (SELECT FROM archive WHERE owner = $1 AND pos > $2 AND flags & 1 = 1 LIMIT $3) r";
            let count = sqlx::query(sql)
                .bind(owner.0)
                .bind(placement.moved_up_to)
                .bind(*quota);
            let recent: i64 = get(&main.one(count).await?, 0)?;
            *quota -= recent;
        }
        drop(main);
        let mut archive = self.databases.open(&placement).await?;
        let mut end = 0;
        if let Some(not_before) = retention.not_before {
            let (earliest, _) = placement.clock_steps.around(not_before);
            end = archive.copies().first_at_or_after(owner, earliest).await?;
        }
        if let Some(quota) = quota {
            let excess = archive
                .copies()
                .nth_newest(owner, placement.moved_up_to, quota)
                .await?;
            end = end.max(excess.map_or(0, |pos| pos + 1));
        }
        let moved = placement.restrict(&ArchiveFilter::default());
        let mut scan = Scan::new(owner, &moved, Direction::Forward, limit.into());
        scan.high = scan.high.min(end);
        let expired = archive.copies().keys(&scan).await?;
        let oldest = Scan::new(owner, &moved, Direction::Forward, 1);
        let oldest = archive.copies().keys(&oldest).await;
        let oldest = archive.end(oldest).await?.pop().map_or(0, |(_, at)| at.0);
        let Some(&(last, _)) = expired.last() else {
            let sql = "UPDATE archive_placement SET oldest_moved_at = $2 WHERE owner = $1 AND oldest_moved_at <> $2";
            self.write(sqlx::query(sql).bind(owner.0).bind(oldest))
                .await?;
            return Ok(0);
        };
        drop(archive);
        let deleted = checksum(expired.iter().map(|(pos, _)| pos.0));
        let mut main = self.begin().await?;
        record_deletion(&mut main, owner, last.0, last.0).await?;
        // If the moved rows have changed meanwhile, this matches nothing, and the mover computes their checksum again.
        let sql = "UPDATE archive_placement SET checksum = $4 WHERE owner = $1 AND deleted_up_to = $2 AND moved_up_to = $3";
        let remaining = sqlx::query(sql)
            .bind(owner.0)
            .bind(last.0)
            .bind(placement.moved_up_to)
            .bind(placement.checksum.map(|all| all - deleted));
        let recorded = main.execute(remaining).await;
        main.end(recorded).await?;
        Ok(expired.len() as u64)
    }
}
