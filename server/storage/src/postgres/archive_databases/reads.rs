//! Reads that span the main database and an archive database. The same queries run on both, and their results are joined. An
//! owner's *recent* rows are those in the main database.
//!
//! The moved rows are those with positions above the placement's `deleted_up_to`, up to and including `moved_up_to`. An archive
//! database can also hold earlier rows that retention has deleted, and copies of later rows that are still in the main database.
//! Every read of it is therefore restricted to that range.
//!
//! `read_archive` reads the recent rows and the placement first, and the moved rows only if the answer needs them. `Page`,
//! `Keys`, `Words` and `Peers` are the queries that it can run. A `PooledConnection` is borrowed from a pool.

use std::collections::BTreeMap;

use async_trait::async_trait;
use tokio::time::Instant;

use super::placement::Placement;
use crate::clock_steps::{self, ClockSteps};
use crate::postgres::archive_reader::ArchiveReader;
use crate::postgres::archive_scan::Scan;
use crate::postgres::pool::PooledConnection;
use crate::postgres::{Postgres, archive_query};
use crate::{
    AccountId, ArchiveFilter, ArchivePage, Direction, Error, PageRequest, Position, Timestamp,
    WordPage, WordRange,
};

/// A query that can run on either database, and can join the two results.
#[async_trait]
pub(in crate::postgres) trait Read: Sync {
    type Output: Send + Sync;

    /// Reads the main database or, with a placement, the moved rows in an archive database.
    async fn run(
        &self,
        reader: &mut dyn ArchiveReader,
        owner: AccountId,
        moved: Option<&Placement>,
    ) -> Result<Self::Output, Error>;

    /// Reads from the main database, and then evaluates an SQL condition in which `$1` is the owner.
    async fn run_and_test(
        &self,
        main: &mut PooledConnection,
        owner: AccountId,
        test: &str,
    ) -> Result<(Self::Output, bool), Error> {
        let recent = self.run(main, owner, None).await?;
        Ok((recent, archive_query::evaluate(main, owner, test).await?))
    }

    /// Whether the archive database must be read too, given the result from the main database.
    fn needs_moved(&self, recent: &Self::Output, placement: &Placement) -> bool;

    fn join(&self, moved: Self::Output, recent: Self::Output) -> Self::Output;

    /// Marks the result from the main database as incomplete, because the archive database has failed. Returns whether it is
    /// still a correct answer.
    fn mark_incomplete(&self, _recent: &mut Self::Output) -> bool {
        false
    }
}

/// Which databases a read uses.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::postgres) enum Source {
    /// The primary servers of the main database and the archive database, never the read replica.
    Primaries,
    /// The read replica instead of the main database, if it is fresh.
    Replica,
    /// Like `Replica`, but if the archive database fails, the read returns only the recent rows.
    Available,
}

impl Postgres {
    /// Reads an owner's recent rows and, if necessary, its moved rows. If the archive database fails, it starts again on the main
    /// database's primary server, because the placement may have been outdated.
    pub(in crate::postgres) async fn read_archive<R: Read>(
        &self,
        owner: AccountId,
        read: &R,
        source: Source,
    ) -> Result<R::Output, Error> {
        let mut failed: Option<(Placement, Error)> = None;
        loop {
            let may_use_replica = source != Source::Primaries && failed.is_none();
            let (mut recent, placement) = self.read_recent(owner, read, may_use_replica).await?;
            let Some(placement) = placement
                .filter(Placement::has_moved_rows)
                .filter(|placement| read.needs_moved(&recent, placement))
            else {
                return Ok(recent);
            };
            // If the archive database failed in the previous round, retry only if the owner's moved rows have changed since.
            // Otherwise give up, and return the recent rows alone if they are a correct answer or the caller accepts a partial
            // one.
            if let Some((_, error)) = failed
                .take()
                .filter(|(earlier, _)| earlier.has_same_moved_rows(&placement))
            {
                return if read.mark_incomplete(&mut recent) || source == Source::Available {
                    Ok(recent)
                } else {
                    Err(error)
                };
            }
            match self.read_moved(read, &placement).await {
                Ok(moved) => {
                    self.databases.note_successful_read(&placement);
                    return Ok(read.join(moved, recent));
                }
                Err(error) => {
                    // If moved rows are missing, this has the mover examine the owner and report the loss.
                    self.databases.note_failed_read(&placement, &error).await;
                    failed = Some((placement, error));
                }
            }
        }
    }

    /// Whether the owner has an archived row with this peer in any database.
    pub(in crate::postgres) async fn has_peer(
        &self,
        owner: AccountId,
        peer: &str,
    ) -> Result<bool, Error> {
        let filter = ArchiveFilter {
            with: Some((peer.to_owned(), None)),
            ..ArchiveFilter::default()
        };
        let newest = Keys {
            filter: &filter,
            direction: Direction::Backward,
            limit: 1,
        };
        Ok(!self
            .read_archive(owner, &newest, Source::Primaries)
            .await?
            .is_empty())
    }

    async fn read_moved<R: Read>(
        &self,
        read: &R,
        placement: &Placement,
    ) -> Result<R::Output, Error> {
        let mut archive = self.databases.open(placement).await?;
        let moved = read
            .run(archive.copies(), placement.owner, Some(placement))
            .await;
        archive.end(moved).await
    }

    async fn read_recent<R: Read>(
        &self,
        owner: AccountId,
        read: &R,
        may_use_replica: bool,
    ) -> Result<(R::Output, Option<Placement>), Error> {
        let began = Instant::now();
        if may_use_replica && let Some(pooled) = self.replica_lease(owner).await {
            match self.read_with_placement(pooled, owner, read).await {
                Err(error) => self.note_replica_failure(&error, began),
                done => return done,
            }
        }
        self.read_with_placement(self.archive.acquire().await?, owner, read)
            .await
    }

    /// Reads the main database's rows and the placement in one snapshot.
    async fn read_with_placement<R: Read>(
        &self,
        mut main: PooledConnection,
        owner: AccountId,
        read: &R,
    ) -> Result<(R::Output, Option<Placement>), Error> {
        // If this member has no archive databases, a snapshot is usually unnecessary. But another member may have one configured
        // already, and may have moved rows. Placements are deleted only with their owner, so if there is none after the read, no
        // row had moved during it. If there is one, read again in a snapshot.
        const IS_UNPLACED: &str = "NOT EXISTS (SELECT 1 FROM archive_placement WHERE owner = $1)";
        if !self.databases.is_configured() {
            let (recent, is_unplaced) = read.run_and_test(&mut main, owner, IS_UNPLACED).await?;
            if is_unplaced {
                return Ok((recent, None));
            }
        }
        main.begin_snapshot().await?;
        let placement = Placement::of(&mut main, owner).await?;
        let recent = read.run(&mut main, owner, None).await;
        Ok((main.end(recent).await?, placement))
    }
}

/// Whether the filter can match a moved row.
fn reaches_moved(filter: &ArchiveFilter, placement: &Placement) -> bool {
    filter
        .after
        .is_none_or(|after| after.0 < placement.moved_up_to)
        && filter
            .start
            .is_none_or(|start| start.0 <= placement.newest_moved_at)
        && filter
            .ids
            .as_ref()
            .is_none_or(|ids| ids.iter().any(|pos| pos.0 <= placement.moved_up_to))
}

pub(in crate::postgres) struct Page<'a> {
    pub filter: &'a ArchiveFilter,
    pub request: &'a PageRequest,
}

#[async_trait]
impl Read for Page<'_> {
    type Output = ArchivePage;

    async fn run(
        &self,
        reader: &mut dyn ArchiveReader,
        owner: AccountId,
        moved: Option<&Placement>,
    ) -> Result<ArchivePage, Error> {
        // A search by time assumes that time increases with position, so it must know the *clock steps*: the periods in which the
        // system clock was set back. Only the main database records them, so the placement carries them to the archive database.
        if let Some(placement) = moved {
            let filter = placement.restrict(self.filter);
            return archive_query::page(
                reader,
                owner,
                &filter,
                self.request,
                &placement.clock_steps,
            )
            .await;
        }
        let steps = archive_query::clock_steps_for(reader.pooled(), self.filter).await?;
        archive_query::page(reader, owner, self.filter, self.request, &steps).await
    }

    async fn run_and_test(
        &self,
        main: &mut PooledConnection,
        owner: AccountId,
        test: &str,
    ) -> Result<(ArchivePage, bool), Error> {
        // The clock has hardly ever been set back, so that is checked with the page instead of before it.
        if self.filter.start.is_some() || self.filter.end.is_some() {
            let both = format!(
                "{test} AND NOT EXISTS (SELECT 1 FROM meta WHERE key = '{}')",
                clock_steps::KEY
            );
            let none = ClockSteps::default();
            let read = archive_query::page_and_test(
                main,
                owner,
                self.filter,
                self.request,
                &none,
                Some(&both),
            );
            if let (page, true) = read.await? {
                return Ok((page, true));
            }
        }

        let steps = archive_query::clock_steps_for(main, self.filter).await?;
        archive_query::page_and_test(main, owner, self.filter, self.request, &steps, Some(test))
            .await
    }

    /// Moved rows are older, so a forward page needs them if it starts among them. A backward page needs them only if the recent
    /// rows have run out: `complete` means that there are no more rows in the page's direction. A count needs them too.
    fn needs_moved(&self, recent: &ArchivePage, placement: &Placement) -> bool {
        let needs_rows = match self.request.direction {
            Direction::Forward => self
                .request
                .anchor
                .is_none_or(|anchor| anchor.0 < placement.moved_up_to),
            Direction::Backward => recent.complete,
        };
        (needs_rows || recent.count.is_some()) && reaches_moved(self.filter, placement)
    }

    /// Takes the page that comes first in the request's direction, and fills it from the other one up to the limits.
    fn join(&self, moved: ArchivePage, recent: ArchivePage) -> ArchivePage {
        let request = self.request;
        let count = moved
            .count
            .zip(recent.count)
            .map(|(moved, recent)| moved + recent);
        let is_backward = request.direction == Direction::Backward;
        let (mut page, mut rest) = if is_backward {
            (recent, moved)
        } else {
            (moved, recent)
        };
        page.count = count.filter(|count| *count <= u64::from(request.count_max));
        // The first database has more rows than fit, so the page does not reach the other one.
        if !page.complete {
            return page;
        }
        // Pages are in ascending order in both directions, but a backward page must be filled with the newest rows first.
        if is_backward {
            rest.rows.reverse();
        }
        page.complete = rest.complete;
        let mut bytes: u64 = page.rows.iter().map(|row| row.bytes.len() as u64).sum();
        for row in rest.rows {
            bytes += row.bytes.len() as u64;
            if page.rows.len() >= request.limit as usize
                || (bytes > request.bytes_max && !page.rows.is_empty())
            {
                page.complete = false;
                break;
            }
            page.rows.push(row);
        }
        page.rows.sort_by_key(|row| row.pos);
        page
    }

    /// A backward page that has some recent rows and needs no count is still correct. It ends early, with the oldest recent row,
    /// and only the query for the next page fails. An empty page would give the client no row to continue from.
    fn mark_incomplete(&self, recent: &mut ArchivePage) -> bool {
        recent.complete = false;
        recent.is_cut_short = true;
        recent.count = None;
        self.request.direction == Direction::Backward
            && self.request.count_max == 0
            && !recent.rows.is_empty()
    }
}

/// Reads the positions and times of the first `limit` matching rows.
pub(in crate::postgres) struct Keys<'a> {
    pub filter: &'a ArchiveFilter,
    pub direction: Direction,
    pub limit: usize,
}

#[async_trait]
impl Read for Keys<'_> {
    type Output = Vec<(Position, Timestamp)>;

    async fn run(
        &self,
        reader: &mut dyn ArchiveReader,
        owner: AccountId,
        moved: Option<&Placement>,
    ) -> Result<Self::Output, Error> {
        let restricted = moved.map(|placement| placement.restrict(self.filter));
        let filter = restricted.as_ref().unwrap_or(self.filter);
        let scan = Scan::new(owner, filter, self.direction, self.limit as i64);
        reader.keys(&scan).await
    }

    fn needs_moved(&self, recent: &Self::Output, placement: &Placement) -> bool {
        (self.direction == Direction::Forward || recent.len() < self.limit)
            && reaches_moved(self.filter, placement)
    }

    fn join(&self, moved: Self::Output, recent: Self::Output) -> Self::Output {
        let parts = match self.direction {
            Direction::Forward => [moved, recent],
            Direction::Backward => [recent, moved],
        };
        parts.into_iter().flatten().take(self.limit).collect()
    }
}

pub(in crate::postgres) struct Words<'a> {
    pub range: &'a WordRange,
}

#[async_trait]
impl Read for Words<'_> {
    type Output = WordPage;

    async fn run(
        &self,
        reader: &mut dyn ArchiveReader,
        owner: AccountId,
        moved: Option<&Placement>,
    ) -> Result<WordPage, Error> {
        if let Some(placement) = moved {
            let range = WordRange {
                filter: placement.restrict(&self.range.filter),
                ..*self.range
            };
            return archive_query::words(reader, owner, &range, &placement.clock_steps).await;
        }
        let steps = archive_query::clock_steps_for(reader.pooled(), &self.range.filter).await?;
        archive_query::words(reader, owner, self.range, &steps).await
    }

    fn needs_moved(&self, recent: &WordPage, placement: &Placement) -> bool {
        (self.range.direction == Direction::Forward || !recent.is_partial)
            && reaches_moved(&self.range.filter, placement)
    }

    fn join(&self, moved: WordPage, recent: WordPage) -> WordPage {
        let (mut page, rest) = match self.range.direction {
            Direction::Forward => (moved, recent),
            Direction::Backward => (recent, moved),
        };
        if !page.is_partial {
            page.rows.extend(rest.rows);
            page.bytes += rest.bytes;
            page.is_partial = rest.is_partial;
        }
        page
    }

    fn mark_incomplete(&self, recent: &mut WordPage) -> bool {
        recent.is_partial = true;
        self.range.direction == Direction::Backward && !recent.rows.is_empty()
    }
}

/// Reads the next peers (the other sides of conversations) after `after`, each with the time of its newest row.
pub(in crate::postgres) struct Peers<'a> {
    pub after: &'a str,
    pub limit: u32,
}

#[async_trait]
impl Read for Peers<'_> {
    type Output = Vec<(String, Timestamp)>;

    async fn run(
        &self,
        reader: &mut dyn ArchiveReader,
        owner: AccountId,
        moved: Option<&Placement>,
    ) -> Result<Self::Output, Error> {
        let (after, up_to) = moved.map_or((0, i64::MAX), |placement| {
            (placement.deleted_up_to, placement.moved_up_to)
        });
        let scan = Scan::range(owner, after, up_to, Direction::Forward, self.limit.into());
        reader.peers(&scan, self.after).await
    }

    fn needs_moved(&self, _: &Self::Output, _: &Placement) -> bool {
        true
    }

    fn join(&self, moved: Self::Output, recent: Self::Output) -> Self::Output {
        let mut all = BTreeMap::from_iter(moved);
        // For a peer that is in both databases, the recent row is newer, and replaces the moved one.
        all.extend(recent);
        all.into_iter().take(self.limit as usize).collect()
    }
}
