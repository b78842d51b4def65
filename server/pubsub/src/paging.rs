//! Result set management (XEP-0059) for the lists in XEP-0060 replies.

use std::ops::Range;

use eider_xmpp::element::Element;
use eider_xmpp::payload::rsm::{Page, Position, Request};

use crate::Problem;

/// A query limit that reads a whole list. Using the configured limit instead would hide entries that were imported, or stored
/// before it was lowered. The configured limit is enforced on writing.
pub(crate) const ALL: u32 = u32::MAX;

/// Reads `<set/>` of a request.
pub(crate) fn read(set: &Element) -> Result<Request, Problem> {
    Request::parse(set).map_err(|_| Problem::Malformed("invalid paging request (RSM)"))
}

/// Parses a request for a list that can only be paged forwards. Returns the entry to continue after, if any, and the page size.
pub(crate) fn forwards(
    set: Option<&Element>,
    max_count: u32,
) -> Result<(Option<String>, u32), Problem> {
    let request = set.map(read).transpose()?.unwrap_or_default();
    let after = match request.position {
        Position::First => None,
        Position::After(entry) => Some(entry),
        _ => return Err(Problem::Unsupported("rsm")),
    };
    Ok((after, request.max.unwrap_or(max_count).min(max_count)))
}

/// The requested range of the list. An unknown item id gives `item-not-found` (XEP-0059 §2.2).
pub(crate) fn range<T>(
    list: &[T],
    id: impl Fn(&T) -> &str,
    request: &Request,
) -> Result<Range<usize>, Problem> {
    let index_of = |wanted: &str| {
        list.iter()
            .position(|entry| id(entry) == wanted)
            .ok_or(Problem::NotFound)
    };
    let (start, end) = match &request.position {
        Position::First => (0, list.len()),
        Position::After(wanted) => (index_of(wanted)? + 1, list.len()),
        Position::Before(wanted) => (0, index_of(wanted)?),
        Position::Last => (0, list.len()),
        Position::Index(index) => ((*index as usize).min(list.len()), list.len()),
    };
    let end = match &request.until {
        Some(wanted) => index_of(wanted)?.max(start),
        None => end,
    };
    let max = request.max.map_or(usize::MAX, |max| max as usize);
    if request.is_backwards() {
        Ok(end.saturating_sub(max).max(start)..end)
    } else {
        Ok(start..start.saturating_add(max).min(end))
    }
}

/// The result's `<set/>` for a page that begins at index `start` of `count` entries.
pub(crate) fn result_set<T>(
    shown: &[T],
    id: impl Fn(&T) -> &str,
    start: usize,
    count: usize,
) -> Element {
    let ends = shown
        .first()
        .zip(shown.last())
        .map(|(first, last)| (id(first), id(last)));
    Page {
        ends,
        index: ends.map(|_| start),
        count: Some(count),
    }
    .to_element()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIST: [&str; 5] = ["a", "b", "c", "d", "e"];

    fn page(position: Position, max: Option<u32>) -> Option<Range<usize>> {
        let request = Request {
            max,
            position,
            until: None,
        };
        range(&LIST, |id| id, &request).ok()
    }

    #[test]
    fn pages_go_both_ways() {
        assert_eq!(page(Position::First, None), Some(0..5));
        assert_eq!(page(Position::First, Some(2)), Some(0..2));
        assert_eq!(page(Position::After("b".into()), Some(2)), Some(2..4));
        assert_eq!(page(Position::Last, Some(2)), Some(3..5));
        assert_eq!(page(Position::Before("d".into()), Some(2)), Some(1..3));
        assert_eq!(page(Position::Before("b".into()), Some(9)), Some(0..1));
        assert_eq!(page(Position::Index(4), Some(9)), Some(4..5));
        assert_eq!(page(Position::Index(9), None), Some(5..5));
        assert_eq!(page(Position::First, Some(0)), Some(0..0));
        assert_eq!(page(Position::After("x".into()), None), None);
    }

    #[test]
    fn both_ends_may_be_named() {
        let request = |after: &str, before: &str| Request {
            max: None,
            position: Position::After(after.into()),
            until: Some(before.into()),
        };
        assert_eq!(range(&LIST, |id| id, &request("a", "d")).ok(), Some(1..3));
        assert_eq!(range(&LIST, |id| id, &request("d", "a")).ok(), Some(4..4));
    }
}
