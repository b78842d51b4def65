//! The search that users see (XEP-0431). It compares folded text, and finds the beginnings of words.
//!
//! The indexes know only whole words, so this search reads the stored words of each row and compares them here. That works for
//! rows of any age and format, but its cost grows with their number. One page therefore compares a limited number of rows. If
//! that does not fill it, the indexes supply the rows beyond them that have the whole words.

use futures_util::future::BoxFuture;

use crate::words::LooseTerms;
use crate::{
    AccountId, ArchiveFilter, ArchivePage, Direction, Error, PageRequest, Position, Storage,
    WordRange,
};

/// The limits of the rows and the words that are compared for one page.
const COMPARED_ROWS_MAX: u32 = 50_000;
const COMPARED_BYTES_MAX: u64 = 16 << 20;
/// The first step is small, because a common word fills the page early.
const FIRST_STEP_ROWS: u32 = 200;
const STEP_ROWS_MAX: u32 = 5_000;
const STEP_BYTES_MAX: u64 = 1 << 20;

/// A search for the text of a filter in one archive.
pub struct Search<'a> {
    pub storage: &'a dyn Storage,
    pub owner: AccountId,
    pub filter: &'a ArchiveFilter,
    /// The most rows that are compared for one page.
    pub rows_max: u32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SearchPage {
    pub page: ArchivePage,
    /// The last row that was compared, if the limit was reached. Rows beyond it were found only by whole words.
    pub whole_words_beyond: Option<Position>,
}

impl From<ArchivePage> for SearchPage {
    fn from(page: ArchivePage) -> SearchPage {
        SearchPage {
            page,
            whole_words_beyond: None,
        }
    }
}

/// The reason why no further rows were compared.
#[derive(Clone, Copy)]
enum Stop {
    EndOfArchive,
    EnoughMatches,
    /// The older rows are in an archive database that has failed.
    Unavailable,
    Limit(Position),
}

/// Restricts a filter to the rows that follow a position in a direction.
fn beyond(filter: &ArchiveFilter, direction: Direction, pos: Option<Position>) -> ArchiveFilter {
    let mut rest = filter.clone();
    match direction {
        Direction::Forward => rest.after = rest.after.max(pos),
        Direction::Backward => rest.before = rest.before.into_iter().chain(pos).min(),
    }
    rest
}

fn cut_short(page: &mut ArchivePage) {
    page.complete = false;
    page.is_cut_short = true;
}

impl<'a> Search<'a> {
    pub fn new(storage: &'a dyn Storage, owner: AccountId, filter: &'a ArchiveFilter) -> Self {
        Search {
            storage,
            owner,
            filter,
            rows_max: COMPARED_ROWS_MAX,
        }
    }

    /// Like [`Archive::archive_query`](crate::Archive::archive_query), which it calls if there is no word to compare. The
    /// results include all of that method's.
    pub fn page(self, request: PageRequest) -> BoxFuture<'a, Result<SearchPage, Error>> {
        Box::pin(async move {
            let Some(terms) = self.filter.text.as_deref().and_then(LooseTerms::new) else {
                let query = self
                    .storage
                    .archive_query(self.owner, self.filter, &request);
                return query.await.map(SearchPage::from);
            };

            let mut found = self.rows(&terms, request).await?;
            if request.count_max > 0 {
                found.page.count = self.count(&terms, request).await?;
            }
            Ok(found)
        })
    }

    async fn rows(&self, terms: &LooseTerms, request: PageRequest) -> Result<SearchPage, Error> {
        let wanted = request.limit as usize + 1;
        let (positions, stop) = self.compare(terms, request, wanted).await?;
        let mut request = PageRequest {
            anchor: None,
            count_max: 0,
            ..request
        };
        let mut found = SearchPage::from(self.read(positions, &request).await?);

        match stop {
            Stop::EnoughMatches => found.page.complete = false,
            Stop::Unavailable => cut_short(&mut found.page),
            Stop::Limit(last) if found.page.complete => {
                found.whole_words_beyond = Some(last);
                request.anchor = Some(last);
                self.fill_with_whole_words(&mut found.page, request).await?;
            }
            Stop::Limit(_) | Stop::EndOfArchive => {}
        }
        Ok(found)
    }

    async fn read(&self, ids: Vec<Position>, request: &PageRequest) -> Result<ArchivePage, Error> {
        if ids.is_empty() {
            return Ok(ArchivePage {
                complete: true,
                ..ArchivePage::default()
            });
        }
        let listed = ArchiveFilter {
            ids: Some(ids),
            ..ArchiveFilter::default()
        };
        self.storage
            .archive_query(self.owner, &listed, request)
            .await
    }

    async fn fill_with_whole_words(
        &self,
        page: &mut ArchivePage,
        mut request: PageRequest,
    ) -> Result<(), Error> {
        let bytes: u64 = page.rows.iter().map(|row| row.bytes.len() as u64).sum();
        request.limit = request.limit.saturating_sub(page.rows.len() as u32);
        request.bytes_max = request.bytes_max.saturating_sub(bytes);

        let query = self
            .storage
            .archive_query(self.owner, self.filter, &request);
        match query.await {
            Ok(rest) => {
                page.complete = rest.complete;
                page.is_cut_short = rest.is_cut_short;
                page.rows.extend(rest.rows);
                page.rows.sort_by_key(|row| row.pos);
            }
            Err(_) if request.direction == Direction::Backward && !page.rows.is_empty() => {
                cut_short(page);
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// The number of matches on all pages, unless it exceeds the request's `count_max`.
    async fn count(&self, terms: &LooseTerms, request: PageRequest) -> Result<Option<u64>, Error> {
        let only_count = PageRequest {
            anchor: None,
            limit: 0,
            ..request
        };
        let wanted = request.count_max as usize + 1;
        let (positions, stop) = self.compare(terms, only_count, wanted).await?;

        let further = match stop {
            Stop::EndOfArchive => Some(0),
            Stop::EnoughMatches | Stop::Unavailable => None,
            Stop::Limit(last) => {
                let rest = beyond(self.filter, request.direction, Some(last));
                let query = self.storage.archive_query(self.owner, &rest, &only_count);
                query.await?.count
            }
        };
        let count = further.map(|further| further + positions.len() as u64);
        Ok(count.filter(|count| *count <= u64::from(request.count_max)))
    }

    /// The positions of the first `wanted` matches from the request's anchor, in its direction.
    async fn compare(
        &self,
        terms: &LooseTerms,
        request: PageRequest,
        wanted: usize,
    ) -> Result<(Vec<Position>, Stop), Error> {
        let direction = request.direction;
        let mut step = WordRange {
            filter: beyond(self.filter, direction, request.anchor),
            direction,
            rows_max: FIRST_STEP_ROWS.min(self.rows_max),
            bytes_max: STEP_BYTES_MAX,
        };
        step.filter.text = None;
        let mut positions: Vec<Position> = Vec::new();
        let mut rows_left = self.rows_max;
        let mut bytes = 0;

        loop {
            let read = match self.storage.archive_words(self.owner, &step).await {
                Ok(read) => read,
                Err(_) if direction == Direction::Backward && !positions.is_empty() => {
                    return Ok((positions, Stop::Unavailable));
                }
                Err(error) => return Err(error),
            };
            let matches = read.rows.iter().filter(|(_, words)| terms.are_in(words));
            positions.extend(matches.map(|(pos, _)| *pos));
            if positions.len() >= wanted {
                positions.truncate(wanted);
                return Ok((positions, Stop::EnoughMatches));
            }

            let last = match read.rows.last() {
                Some((last, _)) if read.is_partial => *last,
                _ => return Ok((positions, Stop::EndOfArchive)),
            };
            rows_left = rows_left.saturating_sub(read.rows.len() as u32);
            bytes += read.bytes;
            if rows_left == 0 || bytes >= COMPARED_BYTES_MAX {
                return Ok((positions, Stop::Limit(last)));
            }
            step.filter = beyond(&step.filter, direction, Some(last));
            step.rows_max = (step.rows_max * 4).min(STEP_ROWS_MAX).min(rows_left);
        }
    }
}
