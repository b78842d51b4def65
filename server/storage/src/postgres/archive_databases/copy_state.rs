//! Decides whether an archive database has exactly the rows that have moved to it.
//!
//! After restores, a copy can have gaps anywhere, and rows that the main database does not know. So both sides keep a checksum of
//! the moved rows' positions, which are never reused.
//!
//! A *copy* is the set of one account's or room's rows in an archive database. The *mover*, a background task, writes it and
//! then deletes the originals, which makes the rows *moved*. The *placement* is the main database's record of that progress.

use serde::Deserialize;
use sqlx::AssertSqlSafe;

use super::database::{LACKS_MESSAGES, unusable};
use super::placement::{Assignment, Placement};
use crate::postgres::pool::Lease;
use crate::postgres::{get, scalar};
use crate::{AccountId, Error};

/// A prime that keeps the sum of billions of positions within 64 bits.
const MODULUS: i64 = 1_000_000_007;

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
    copied_up_to: i64,
    /// The number of the last amendment (a tombstone or a new peer) that was applied.
    pub amended: i64,
    /// Rows up to here may have been deleted.
    deleted_up_to: i64,
    /// The rows above `checked_after` and up to `checked_up_to` have this checksum. The mover changes no row in that range.
    checksum: i64,
    checked_after: i64,
    checked_up_to: i64,
}

impl CopyState {
    /// Reads the row as JSON, because a database may still lack the columns of `additions.sql`.
    pub(super) async fn read(
        archive: &mut Lease,
        owner: AccountId,
    ) -> Result<Option<CopyState>, Error> {
        let sql = "SELECT to_jsonb(c)::text FROM archive_copy c WHERE owner = $1";
        let row = archive.optional(sqlx::query(sql).bind(owner.0)).await?;
        let state = scalar::<String>(row)?.map(|json| serde_json::from_str(&json));
        state
            .transpose()
            .map_err(|error| Error::Corrupt(error.to_string()))
    }

    /// Whether the copy belongs to this assignment or a later one, and rows were copied up to a position.
    pub(super) fn reaches(&self, copy: &Assignment, pos: i64) -> bool {
        self.assigned_at >= copy.assigned_at && self.copied_up_to >= pos
    }

    /// Whether the copy has exactly the moved rows. If the placement has no checksum, only the copy's bounds are compared.
    pub(super) async fn is_intact(
        &self,
        archive: &mut Lease,
        placement: &Placement,
        copy: &Assignment,
    ) -> Result<bool, Error> {
        if !self.reaches(copy, placement.moved_up_to) {
            return Ok(false);
        }
        let Some(expected) = placement.checksum else {
            return Ok(self.deleted_up_to <= placement.deleted_up_to);
        };
        Ok(self.checksum_of(archive, placement, copy).await? == expected)
    }

    /// The checksum of the moved rows in the copy. It usually reads only the rows by which they differ from the checked range.
    pub(super) async fn checksum_of(
        &self,
        archive: &mut Lease,
        placement: &Placement,
        copy: &Assignment,
    ) -> Result<i64, Error> {
        let Some((after, up_to)) = checked_range(placement, copy) else {
            return Ok(0);
        };
        let owner = placement.owner;
        let added = checksum_between(archive, owner, self.checked_up_to, up_to).await?;
        let removed = checksum_between(archive, owner, self.checked_after, after).await?;
        let checksum = self.checksum + added - removed;
        // After a mismatch, all rows are read, unless the loss is already known or the copy is still being filled.
        if placement.checksum == Some(checksum)
            || placement.is_missing
            || up_to < placement.moved_up_to
        {
            return Ok(checksum);
        }
        // Version 0.2.0 does not update the stored checksum, and may have changed the rows that it covers.
        checksum_between(archive, owner, after, up_to).await
    }

    /// Makes the moved rows the checked range. The caller has locked the copy, and may then change the rows outside that range.
    pub(super) async fn store_checked_range(
        &self,
        archive: &mut Lease,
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
    archive: &mut Lease,
    placement: &Placement,
) -> Result<bool, Error> {
    let up_to = placement.moved_up_to.max(placement.deleted_up_to);
    let found = checksum_between(archive, placement.owner, placement.deleted_up_to, up_to).await?;
    Ok(placement.checksum.is_none_or(|expected| found == expected))
}

/// The bounds of the moved rows that a copy should have by now, if there are any.
fn checked_range(placement: &Placement, copy: &Assignment) -> Option<(i64, i64)> {
    let up_to = placement.moved_up_to.min(copy.copied_up_to);
    (placement.deleted_up_to < up_to).then_some((placement.deleted_up_to, up_to))
}

/// The checksum of the rows up to the position `to`, less that of the rows up to `from`.
async fn checksum_between(
    archive: &mut Lease,
    owner: AccountId,
    from: i64,
    to: i64,
) -> Result<i64, Error> {
    if from == to {
        return Ok(0);
    }
    let sql = format!(
        "SELECT coalesce(sum(pos % {MODULUS} + 1), 0)::bigint FROM archive WHERE owner = $1 AND pos > $2 AND pos <= $3"
    );
    let statement = sqlx::query(AssertSqlSafe(sql))
        .bind(owner.0)
        .bind(from.min(to))
        .bind(from.max(to));
    let sum: i64 = get(&archive.one(statement).await?, 0)?;
    Ok(sum * (to - from).signum())
}

impl Placement {
    /// Reads the state of the copy in the current archive database. Fails unless that copy has exactly the moved rows.
    pub(super) async fn verified_state(&self, archive: &mut Lease) -> Result<CopyState, Error> {
        if let Some(state) = CopyState::read(archive, self.owner).await?
            && state.is_intact(archive, self, &self.current).await?
        {
            return Ok(state);
        }
        Err(unusable(&self.current.name, LACKS_MESSAGES))
    }
}
