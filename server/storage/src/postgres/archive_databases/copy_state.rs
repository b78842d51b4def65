//! Decides whether an archive database has exactly the rows that have moved to it.
//!
//! The owner's `Placement` says which rows have moved: those above `deleted_up_to`, where retention has got to, and up to
//! `moved_up_to`.
//!
//! Both databases have a record of each copy. The main one has an `Assignment`, named `copy` here, and the archive database has a
//! `CopyState`. An owner has a second assignment while its rows are being transferred to another archive database.
//!
//! After either database was restored from a backup, a copy can have gaps anywhere, and rows that the main database does not
//! know. So the placement has a checksum of the moved rows' positions, which are never reused, and the copy must yield the same.
//! To avoid reading all rows for each check, the `CopyState` caches the checksum of a range of positions, the *checked range*.
//! Only the rows between the ends of that range and the ends of the moved rows are then read.

use serde::Deserialize;

use super::database::{LACKS_MESSAGES, unusable};
use super::formats::ArchiveConnection;
use super::placement::{Assignment, Placement};
use crate::postgres::scalar;
use crate::{AccountId, Error};

/// A prime that keeps the sum of billions of positions within 64 bits.
pub(super) const MODULUS: i64 = 1_000_000_007;

/// The checksum of rows with these positions. Checksums of separate rows can be added and subtracted.
pub(super) fn checksum(positions: impl Iterator<Item = i64>) -> i64 {
    positions.map(|pos| pos % MODULUS + 1).sum()
}

/// An archive database's record of its copy of an owner's rows: a row of `archive_copy`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct CopyState {
    /// When the owner was assigned to this database. It distinguishes this copy from those of earlier assignments.
    assigned_at: i64,
    /// The position up to which this database has received the rows. After a restore, it can differ from the assignment's.
    copied_up_to: i64,
    /// The number of the last amendment that was applied. An amendment changes a row that may already have been copied: it
    /// replaces the message with a tombstone, or changes the address of the other party.
    pub amended: i64,
    /// This database may have deleted the rows up to here. It does so some time after the placement has recorded the deletion.
    deleted_up_to: i64,
    /// The rows above `checked_after` and up to `checked_up_to` have this checksum. The mover changes no row in that range.
    checksum: i64,
    checked_after: i64,
    checked_up_to: i64,
}

impl CopyState {
    /// Reads the row as JSON, because a database with an older schema lacks the columns that `additions.sql` adds. Missing fields
    /// are 0.
    pub(super) async fn read(
        archive: &mut ArchiveConnection,
        owner: AccountId,
    ) -> Result<Option<CopyState>, Error> {
        let sql = "SELECT to_jsonb(c)::text FROM archive_copy c WHERE owner = $1";
        let row = archive.optional(sqlx::query(sql).bind(owner.0)).await?;
        let state = scalar::<String>(row)?.map(|json| serde_json::from_str(&json));
        state
            .transpose()
            .map_err(|error| Error::Corrupt(error.to_string()))
    }

    /// Whether the copy has received the rows up to `pos`, and is not left over from an assignment before `copy`.
    pub(super) fn reaches(&self, copy: &Assignment, pos: i64) -> bool {
        self.assigned_at >= copy.assigned_at && self.copied_up_to >= pos
    }

    /// Whether the copy has exactly the moved rows. If the placement has no checksum, only the copy's bounds are compared.
    pub(super) async fn is_intact(
        &self,
        archive: &mut ArchiveConnection,
        placement: &Placement,
        copy: &Assignment,
    ) -> Result<bool, Error> {
        if !self.reaches(copy, placement.moved_up_to) {
            return Ok(false);
        }
        let Some(expected) = placement.checksum else {
            // The checksum is unknown after version 0.2.0 has changed the rows, or the operator has accepted a loss. All that can
            // be checked is that the copy has not deleted rows that the placement still counts as moved.
            return Ok(self.deleted_up_to <= placement.deleted_up_to);
        };
        Ok(self.checksum_of(archive, placement, copy).await? == expected)
    }

    /// The checksum of the moved rows in the copy. It is usually derived from the cached one, by reading only the rows by which
    /// the moved rows differ from the checked range.
    pub(super) async fn checksum_of(
        &self,
        archive: &mut ArchiveConnection,
        placement: &Placement,
        copy: &Assignment,
    ) -> Result<i64, Error> {
        let Some((after, up_to)) = checked_range(placement, copy) else {
            return Ok(0);
        };
        let owner = placement.owner;
        // Shift both ends of the checked range to the new bounds. Either amount is negative if its end moves backwards.
        let added = checksum_between(archive, owner, self.checked_up_to, up_to).await?;
        let removed = checksum_between(archive, owner, self.checked_after, after).await?;
        let checksum = self.checksum + added - removed;
        // A result that matches the placement is trusted. A mismatch is no surprise if the mover has already found rows missing
        // (`is_missing`), or if the copy is still being filled, so it is not worth a full read then.
        if placement.checksum == Some(checksum)
            || placement.is_missing
            || up_to < placement.moved_up_to
        {
            return Ok(checksum);
        }
        // Otherwise the cached checksum may be stale, because version 0.2.0 changes rows without updating it. Read all rows.
        checksum_between(archive, owner, after, up_to).await
    }

    /// Makes the moved rows the checked range. The caller has locked the copy, and may then change the rows outside that range.
    pub(super) async fn store_checked_range(
        &self,
        archive: &mut ArchiveConnection,
        placement: &Placement,
        copy: &Assignment,
    ) -> Result<(), Error> {
        let checksum = self.checksum_of(archive, placement, copy).await?;
        let (after, up_to) = checked_range(placement, copy).unwrap_or_default();
        let sql = "UPDATE archive_copy SET checksum = $2, checked_after = $3, checked_up_to = $4
                   WHERE owner = $1 AND (checksum, checked_after, checked_up_to) <> ($2, $3, $4)";
        let store = sqlx::query(sql).bind(placement.owner.0).bind(checksum);
        archive.execute(store.bind(after).bind(up_to)).await?;
        Ok(())
    }
}

/// Whether a database has exactly the moved rows. Unlike [`CopyState::is_intact`], this reads all of them.
pub(super) async fn has_all_rows(
    archive: &mut ArchiveConnection,
    placement: &Placement,
) -> Result<bool, Error> {
    let up_to = placement.moved_up_to.max(placement.deleted_up_to);
    let found = archive
        .copies()
        .checksum(placement.owner, placement.deleted_up_to, up_to)
        .await?;
    Ok(placement.checksum.is_none_or(|expected| found == expected))
}

/// The range that a check must cover now, as `(after, up_to)`: the moved rows, as far as they have been copied for this
/// assignment. It is `None` if there are no such rows.
fn checked_range(placement: &Placement, copy: &Assignment) -> Option<(i64, i64)> {
    let up_to = placement.moved_up_to.min(copy.copied_up_to);
    (placement.deleted_up_to < up_to).then_some((placement.deleted_up_to, up_to))
}

/// The checksum of the rows above the position `from` and up to `to`. If `to` is the lower one, it is the negated checksum of the
/// rows between the two.
async fn checksum_between(
    archive: &mut ArchiveConnection,
    owner: AccountId,
    from: i64,
    to: i64,
) -> Result<i64, Error> {
    if from == to {
        return Ok(0);
    }
    let sum = archive
        .copies()
        .checksum(owner, from.min(to), from.max(to))
        .await?;
    Ok(sum * (to - from).signum())
}

impl Placement {
    /// Reads the state of the copy in the current archive database. Fails unless that copy has exactly the moved rows.
    pub(super) async fn verified_state(
        &self,
        archive: &mut ArchiveConnection,
    ) -> Result<CopyState, Error> {
        if let Some(state) = CopyState::read(archive, self.owner).await?
            && state.is_intact(archive, self, &self.current).await?
        {
            return Ok(state);
        }
        Err(unusable(&self.current.name, LACKS_MESSAGES))
    }
}
