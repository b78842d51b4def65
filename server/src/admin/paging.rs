//! Selects one page of a list by key. A page continues after the last key of the previous one, so that additions and removals do
//! not shift it. Keys are ordered within a host.

use super::protocol::{Failure, FailureKind};

/// The number of rows in one query.
const QUERY_ROWS: u32 = 500;

/// The part of a list that is still to be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// The last key that the caller already has.
    pub after: Option<String>,
    left: u32,
}

impl Page {
    /// At most `limit` rows per host.
    ///
    /// # Errors
    /// If there is a key without the host that it belongs to.
    pub fn new(
        host: Option<&str>,
        after: Option<String>,
        limit: Option<u32>,
    ) -> Result<Self, Failure> {
        if after.is_some() && host.is_none() {
            let what = "a list can only be continued for one host";
            return Err(Failure::new(FailureKind::Usage, what).hint("add --host"));
        }
        let left = limit.unwrap_or(u32::MAX);
        Ok(Self { after, left })
    }

    /// The limit for the next query, or `None` if the page is complete.
    pub fn rows(&self) -> Option<u32> {
        (self.left > 0).then_some(self.left.min(QUERY_ROWS))
    }

    /// Records the number of rows that a query returned, and the key of the last.
    pub fn advance(&mut self, rows: usize, last: Option<&str>) {
        let rows = u32::try_from(rows).unwrap_or(u32::MAX);
        let is_end = self.rows().is_none_or(|wanted| rows < wanted);
        self.left = if is_end {
            0
        } else {
            self.left.saturating_sub(rows)
        };
        self.after = last.map(str::to_owned);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_ends_at_its_limit_or_at_the_end_of_the_list() {
        let mut page = Page::new(None, None, Some(502)).unwrap();
        assert_eq!(page.rows(), Some(500));
        page.advance(500, Some("m"));
        assert_eq!((page.rows(), page.after.as_deref()), (Some(2), Some("m")));
        page.advance(2, Some("o"));
        assert_eq!(page.rows(), None);

        let mut page = Page::new(None, None, None).unwrap();
        page.advance(499, Some("z"));
        assert_eq!(page.rows(), None);
    }

    #[test]
    fn a_key_needs_its_host() {
        let after = Some("m".to_owned());
        assert!(Page::new(None, after.clone(), None).is_err());
        assert!(Page::new(Some("localhost"), after, None).is_ok());
    }
}
