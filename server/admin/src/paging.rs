//! Selects one page of a list by key. A page continues after the last key of the previous one, so that additions and removals do
//! not shift it. Keys are ordered within a host.

use eider_storage::Timestamp;

use crate::protocol::{Failure, FailureKind};

/// The number of rows in one query.
const QUERY_ROWS: u32 = 500;

/// The part of a list that is still to be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// The last key that the caller already has.
    pub after: Option<String>,
    prefix: String,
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
        Ok(Self {
            after,
            prefix: String::new(),
            left,
        })
    }

    /// Restricts the page to the keys that begin with `prefix`, which is converted to lower case. The page then starts just before
    /// the first such key and ends after the last, so that no query reads the rest of the table.
    ///
    /// # Errors
    /// If the prefix contains a control character.
    pub fn with_prefix(mut self, prefix: Option<&str>) -> Result<Self, Failure> {
        self.prefix = prefix.unwrap_or_default().to_lowercase();
        if self.prefix.contains(char::is_control) {
            let what = "the prefix contains a control character";
            return Err(Failure::new(FailureKind::Usage, what));
        }
        let mut before = self.prefix.clone();
        if let Some(previous) = before.pop().and_then(|last| ('\0'..last).next_back()) {
            // Start just before the prefix: for "ab", after "aa" followed by `char::MAX`, which no name contains.
            before.extend([previous, char::MAX]);
            self.after = self.after.max(Some(before));
        }
        Ok(self)
    }

    /// Whether a key has the prefix.
    pub fn includes(&self, key: &str) -> bool {
        key.starts_with(&self.prefix)
    }

    /// The limit for the next query, or `None` if the page is complete.
    pub fn rows(&self) -> Option<u32> {
        (self.left > 0).then_some(self.left.min(QUERY_ROWS))
    }

    /// Records the number of rows that a query returned, and the key of the last.
    pub fn advance(&mut self, rows: usize, last: Option<&str>) {
        let rows = u32::try_from(rows).unwrap_or(u32::MAX);
        let is_end = self.rows().is_none_or(|wanted| rows < wanted)
            || last.is_some_and(|last| !self.includes(last));
        self.left = if is_end {
            0
        } else {
            self.left.saturating_sub(rows)
        };
        self.after = last.map(str::to_owned);
    }
}

/// One page of a short list that is in memory anyway. If there is only one page, the list keeps its own order.
pub fn slice<T>(
    mut all: Vec<T>,
    after: Option<&str>,
    limit: Option<u32>,
    key: impl Fn(&T) -> &str,
) -> Vec<T> {
    if after.is_some() || limit.is_some_and(|limit| all.len() >= limit as usize) {
        all.retain(|one| after.is_none_or(|after| key(one) > after));
        all.sort_by(|a, b| key(a).cmp(key(b)));
        all.truncate(limit.map_or(usize::MAX, |limit| limit as usize));
    }
    all
}

/// The key of a row in a list that is ordered by time. It stays usable when the row is deleted.
pub fn cursor(at: Timestamp, id: &str) -> String {
    format!("{}.{id}", at.0)
}

/// Parses a [`cursor`].
///
/// # Errors
/// `Usage` if the text is anything else.
pub fn parse_cursor(text: &str) -> Result<(Timestamp, &str), Failure> {
    let parts = text.split_once('.').filter(|_| !text.contains('\0'));
    let parsed = parts.and_then(|(at, id)| Some((Timestamp(at.parse().ok()?), id)));
    parsed.ok_or_else(|| {
        let what = format!("{text:?} is not a cursor of this list");
        Failure::new(FailureKind::Usage, what)
            .hint("use the cursor of the last item of the previous page")
    })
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
    fn a_prefix_bounds_the_page_on_both_sides() {
        let page = |after: Option<&str>| {
            let page = Page::new(Some("localhost"), after.map(str::to_owned), None);
            page.unwrap().with_prefix(Some("An")).unwrap()
        };
        let start = page(Some("a")).after.unwrap();
        assert!("amz\u{9fff}" < start.as_str() && start.as_str() < "an");
        let mut page = page(Some("anna"));
        assert_eq!(page.after.as_deref(), Some("anna"));
        page.advance(500, Some("anton"));
        assert_eq!(page.rows(), Some(500));
        page.advance(500, Some("bert"));
        assert_eq!(page.rows(), None);
    }

    #[test]
    fn a_key_needs_its_host() {
        let after = Some("m".to_owned());
        assert!(Page::new(None, after.clone(), None).is_err());
        assert!(Page::new(Some("localhost"), after, None).is_ok());
    }
}
