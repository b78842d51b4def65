//! Selects the rows of an archive by their content. Rows do not record what they contain, so the others are read too.

use eider_storage::{
    AccountId, ArchiveFilter, ArchivePage, ArchivedRow, Direction, Error, PageRequest, Storage,
};
use futures_util::future::BoxFuture;

/// The most rows that are read for one page.
const SCANNED_ROWS_MAX: usize = 10_000;
/// The most rows in one query. The first query is only as large as the page, which is enough if all rows are wanted.
const BATCH_ROWS_MAX: u32 = 1_000;
const BATCH_BYTES_MAX: u64 = 1 << 20;

/// Passes the matching rows to `visit`, oldest first, for as long as it returns true. Only one batch is in memory at a time.
pub fn scan<'a>(
    storage: &'a dyn Storage,
    owner: AccountId,
    filter: &'a ArchiveFilter,
    mut visit: impl FnMut(ArchivedRow) -> bool + Send + 'a,
) -> BoxFuture<'a, Result<(), Error>> {
    Box::pin(async move {
        let mut batch = PageRequest {
            direction: Direction::Forward,
            anchor: None,
            limit: BATCH_ROWS_MAX,
            bytes_max: BATCH_BYTES_MAX,
            count_max: 0,
        };
        loop {
            let read = storage.archive_query(owner, filter, &batch).await?;
            batch.anchor = read.rows.last().map(|row| row.pos);
            let wants_more = read.rows.into_iter().all(&mut visit);
            if !wants_more || read.complete || batch.anchor.is_none() {
                return Ok(());
            }
        }
    })
}

/// Like `Archive::archive_query`, but only with the wanted rows, and without a count. After 10,000 rows the page ends early with
/// the last of them, even if that is not wanted, so that the next page can start there.
pub fn query<'a>(
    storage: &'a dyn Storage,
    owner: AccountId,
    filter: &'a ArchiveFilter,
    page: PageRequest,
    mut is_wanted: impl FnMut(&ArchivedRow) -> bool + Send + 'a,
) -> BoxFuture<'a, Result<ArchivePage, Error>> {
    Box::pin(async move {
        let mut found = ArchivePage::default();
        let mut batch = PageRequest {
            limit: page.limit.min(BATCH_ROWS_MAX),
            count_max: 0,
            ..page
        };
        let mut scanned = 0;
        let mut bytes = 0;
        let mut is_full = page.limit == 0;
        while !is_full && !found.complete {
            let mut read = match storage.archive_query(owner, filter, &batch).await {
                Ok(read) => read,
                // The newer messages can be shown while the archive database with the older ones is unavailable.
                Err(_) if !found.rows.is_empty() => break,
                Err(error) => return Err(error),
            };
            found.complete = read.complete;
            is_full = read.rows.is_empty();
            if page.direction == Direction::Backward {
                read.rows.reverse();
            }
            for row in read.rows {
                scanned += 1;
                batch.anchor = Some(row.pos);
                if scanned < SCANNED_ROWS_MAX && !is_wanted(&row) {
                    continue;
                }
                if is_full {
                    found.complete = false;
                    break;
                }
                bytes += row.bytes.len() as u64;
                found.rows.push(row);
                is_full = found.rows.len() >= page.limit as usize
                    || bytes >= page.bytes_max
                    || scanned >= SCANNED_ROWS_MAX;
            }
            batch.limit = (batch.limit * 4).min(BATCH_ROWS_MAX);
        }
        if page.direction == Direction::Backward {
            found.rows.reverse();
        }
        Ok(found)
    })
}
