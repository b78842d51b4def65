//! Verifies rows that were copied to an archive database before their originals are deleted. It reads them back with the
//! connections and the query that serve clients.
//!
//! A `Placement` records where an account's or room's rows are, and an `Assignment` names one archive database that has a copy.

use super::ArchiveDatabases;
use super::placement::{Assignment, Placement};
use crate::postgres::archive_query::page;
use crate::{ArchiveFilter, ArchivePage, ArchivedRow, Direction, Error, PageRequest, Position};

const PAGE: PageRequest = PageRequest {
    direction: Direction::Forward,
    anchor: None,
    limit: 500,
    bytes_max: 1 << 20,
    count_max: 0,
};

/// Flags are left out, because they describe the delivery.
fn is_same(original: &ArchivedRow, copy: &ArchivedRow) -> bool {
    let mut expected = original.clone();
    expected.flags = copy.flags;
    expected == *copy
}

impl ArchiveDatabases {
    /// Reads a page of the rows that `copy` was made from: those in the main database or, while the current archive
    /// database is being emptied, in that one.
    async fn originals(
        &self,
        placement: &Placement,
        copy: &Assignment,
        filter: &ArchiveFilter,
    ) -> Result<ArchivePage, Error> {
        let (owner, steps) = (placement.owner, &placement.clock_steps);
        if copy.name == placement.current.name {
            return page(&mut self.main().await?, owner, filter, &PAGE, steps).await;
        }
        let mut source = self.open(placement).await?;
        let originals = page(source.copies(), owner, filter, &PAGE, steps).await;
        source.end(originals).await
    }

    /// Fails with [`Error::Corrupt`] unless `copy` has each original above the position `after` and up to `last` unchanged.
    pub(super) async fn read_back(
        &self,
        placement: &Placement,
        copy: &Assignment,
        after: i64,
        last: i64,
    ) -> Result<(), Error> {
        let database = self.named(&copy.name)?;
        let (owner, steps) = (placement.owner, &placement.clock_steps);
        let mut remaining = ArchiveFilter {
            after: Some(Position(after.max(placement.deleted_up_to))),
            before: Some(Position(last + 1)),
            ..ArchiveFilter::default()
        };
        loop {
            let originals = self.originals(placement, copy, &remaining).await?;
            let same_rows = ArchiveFilter {
                ids: Some(originals.rows.iter().map(|row| row.pos).collect()),
                ..ArchiveFilter::default()
            };
            let mut archive = database.for_reads(&copy.id).await?;
            let copies = page(archive.copies(), owner, &same_rows, &PAGE, steps).await;
            drop(archive);
            let copies = copies.inspect_err(|error| database.mover.record_failure(error))?;
            let mut copies = copies.rows.iter();
            for original in &originals.rows {
                if !copies.next().is_some_and(|row| is_same(original, row)) {
                    // A retraction or a deletion since the placement was read explains the difference.
                    placement.check_unchanged(self).await?;
                    let error = Error::Corrupt(format!(
                        "the copy of message {} of archive {} differs from its original, which is kept",
                        original.pos.0, owner.0
                    ));
                    database.mover.record_failure(&error);
                    return Err(error);
                }
                remaining.after = Some(original.pos);
            }
            if originals.complete {
                return Ok(());
            }
        }
    }
}
