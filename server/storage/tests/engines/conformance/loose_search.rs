//! The search that ignores accents and finds the beginnings of words, on either engine.

use eider_storage::{ArchiveFilter, Direction, Search, WordRange};

use super::archive::{BOB, archive_text, backward, forward, positions_in};
use super::compact::{ROWS, fill};
use super::*;

fn text(words: &str) -> ArchiveFilter {
    ArchiveFilter {
        text: Some(words.into()),
        ..ArchiveFilter::default()
    }
}

pub async fn beginnings_are_found_in_both_row_formats(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    fill(s, alice).await;
    store_tombstone(s, alice, 251).await;
    let with_bob = ArchiveFilter {
        with: Some((BOB.into(), None)),
        start: Some(at_second(100)),
        ..text("thi n25")
    };
    for (filter, expected) in [
        (text("Ñ25"), vec![25, 250, 253, 254, 255, 257, 258, 259]),
        (with_bob, vec![250, 254, 258]),
        (text("n10 手机"), vec![101, 1001, 1051]),
        (text("ird"), vec![]),
    ] {
        for request in [forward(None, 9), backward(None, 9)] {
            let search = Search::new(&**s, alice, &filter);
            let found = search.page(request).await.unwrap();
            assert_eq!(positions_in(&found.page), expected, "{filter:?}");
            assert_eq!(found.page.count, Some(expected.len() as u64));
            assert!(found.page.complete && found.whole_words_beyond.is_none());
        }
    }

    let filter = text("n25");
    for (request, expected, is_complete) in [
        (backward(None, 2), vec![258, 259], false),
        (backward(Some(253), 2), vec![25, 250], true),
        (forward(Some(25), 2), vec![250, 253], false),
        (forward(None, 0), vec![], false),
    ] {
        let search = Search::new(&**s, alice, &filter);
        let page = search.page(request).await.unwrap().page;
        assert_eq!(positions_in(&page), expected);
        assert_eq!((page.complete, page.count), (is_complete, Some(8)));
    }
}

pub async fn whole_words_are_found_beyond_the_limit(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let texts = ["cafe", "Café", "cafe", "tea", "Cafés", "tea", "tea"];
    for (seconds, words) in (0..).zip(texts) {
        archive_text(s, alice, BOB, words, seconds).await;
    }

    let filter = text("cafe");
    for (request, expected, is_complete, last) in [
        (backward(None, 9), vec![1, 3, 5], true, Some(4)),
        (backward(None, 2), vec![3, 5], false, Some(4)),
        (backward(None, 1), vec![5], false, Some(4)),
        (backward(Some(4), 9), vec![1, 2, 3], true, None),
        (forward(None, 9), vec![1, 2, 3], true, Some(4)),
        (forward(Some(4), 9), vec![5], true, None),
    ] {
        let search = Search {
            rows_max: 4,
            ..Search::new(&**s, alice, &filter)
        };
        let found = search.page(request).await.unwrap();
        assert_eq!(positions_in(&found.page), expected, "{request:?}");
        assert_eq!(found.page.complete, is_complete, "{request:?}");
        assert_eq!(found.whole_words_beyond, last.map(Position), "{request:?}");
        assert_eq!(found.page.count, Some(3), "{request:?}");
    }
}

pub async fn pages_of_words_are_limited(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    fill(s, alice).await;

    // The last row has no words.
    for (rows_max, bytes_max, rows) in [(3, 9_999, 3), (9, 1, 2), (9_999, 999_999, ROWS)] {
        let range = WordRange {
            filter: ArchiveFilter::default(),
            direction: Direction::Backward,
            rows_max,
            bytes_max,
        };
        let page = s.archive_words(alice, &range).await.unwrap();
        let read: Vec<i64> = page.rows.iter().map(|(pos, _)| pos.0).collect();
        assert_eq!(read, Vec::from_iter((ROWS - rows + 1..=ROWS).rev()));
        assert_eq!(page.is_partial, rows < ROWS);
    }
}
