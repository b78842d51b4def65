//! The reads from which archive queries are built, whether a database stores rows or blocks, and their implementation for rows.

use async_trait::async_trait;

use super::archive_scan::Scan;
use super::pool::PooledConnection;
use super::{archive_query, get};
use crate::{AccountId, ArchivePage, Error, PageRequest, Position, Timestamp, WordPage, WordRange};

#[async_trait]
pub(super) trait ArchiveReader: Send {
    fn pooled(&mut self) -> &mut PooledConnection;

    /// A position that separates the rows before `at`, which are below it, from the others. `at` must not be within a backward
    /// clock step.
    async fn first_at_or_after(&mut self, owner: AccountId, at: Timestamp) -> Result<i64, Error>;

    /// The rows' positions and times, in the order of the scan. Its filter must have no text.
    async fn keys(&mut self, scan: &Scan<'_>) -> Result<Vec<(Position, Timestamp)>, Error>;

    /// The words of the scan's rows, within the limits of `range`. Its filter must have no text.
    async fn words(&mut self, scan: &Scan<'_>, range: &WordRange) -> Result<WordPage, Error>;

    /// Counts the matching rows, up to the scan's limit.
    async fn count(&mut self, scan: &Scan<'_>) -> Result<u64, Error>;

    /// Reads a page without its count, and then evaluates the SQL condition `test`, in which `$1` is the owner.
    async fn read_page(
        &mut self,
        scan: Scan<'_>,
        request: &PageRequest,
        test: Option<&str>,
    ) -> Result<(ArchivePage, bool), Error>;

    /// The next peers after `after`, each with the time of its newest row. Only the scan's bounds and limit apply.
    async fn peers(
        &mut self,
        scan: &Scan<'_>,
        after: &str,
    ) -> Result<Vec<(String, Timestamp)>, Error>;
}

#[async_trait]
impl ArchiveReader for PooledConnection {
    fn pooled(&mut self) -> &mut PooledConnection {
        self
    }

    async fn first_at_or_after(&mut self, owner: AccountId, at: Timestamp) -> Result<i64, Error> {
        archive_query::first_at_or_after(self, owner, at).await
    }

    async fn keys(&mut self, scan: &Scan<'_>) -> Result<Vec<(Position, Timestamp)>, Error> {
        scan.keys(self).await
    }

    async fn words(&mut self, scan: &Scan<'_>, range: &WordRange) -> Result<WordPage, Error> {
        archive_query::read_words(self, scan, range).await
    }

    async fn count(&mut self, scan: &Scan<'_>) -> Result<u64, Error> {
        archive_query::count(self, scan).await
    }

    async fn read_page(
        &mut self,
        mut scan: Scan<'_>,
        request: &PageRequest,
        test: Option<&str>,
    ) -> Result<(ArchivePage, bool), Error> {
        // The full-text search runs first, and restricts the scan to the positions that it has found.
        if let Some(text) = &scan.filter.text {
            scan.only = Some(scan.search(self, text).await?);
        }
        archive_query::read_page(self, &scan, request, test).await
    }

    async fn peers(
        &mut self,
        scan: &Scan<'_>,
        after: &str,
    ) -> Result<Vec<(String, Timestamp)>, Error> {
        let statement = sqlx::query("SELECT * FROM archive_peers($1, $2, $3, $4, $5)")
            .bind(scan.owner.0)
            .bind(scan.low)
            .bind(scan.high);
        let rows = self.all(statement.bind(after).bind(scan.limit)).await?;
        let peer = |row| Ok((get(row, 0)?, Timestamp(get(row, 1)?)));
        rows.iter().map(peer).collect()
    }
}
