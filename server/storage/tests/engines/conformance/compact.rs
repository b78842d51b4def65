//! Compact archive rows behave like other rows, even when one archive has both kinds.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::{ArchiveFilter, ArchiveRetention, Cause, Direction, PageRequest};

use super::archive::{BOB, forward};
use super::*;

/// Rows in the archive that [`fill`] makes: enough for several blocks of PostgreSQL's search index.
pub const ROWS: i64 = 1100;

/// The text of the row at a position, if it has one.
fn text_at(pos: i64) -> Option<String> {
    let unspaced = if pos % 50 == 1 { "我买了手机" } else { "" };
    (pos % 4 != 0).then(|| format!("All, n{pos} third{} {unspaced}", pos % 3))
}

/// Gives an empty archive [`ROWS`] rows, each a second after the previous one. The third hundred is not compact.
pub async fn fill(s: &Arc<dyn Storage>, owner: AccountId) {
    for hundred in 0..ROWS / 100 {
        let mut commit = Commit {
            is_compact: hundred != 2,
            ..Commit::default()
        };
        for (index, pos) in (hundred * 100 + 1..).take(100).enumerate() {
            commit.messages.push(NewMessage {
                text: text_at(pos),
                ..message(&pos.to_string())
            });
            let peer = if pos % 2 == 0 { BOB } else { "c@example.org" };
            commit
                .rows
                .push(row(owner, index, peer, ARCHIVED, at_second(pos)));
        }
        s.archive_commit(commit).await.unwrap();
    }
}

/// Pages through a search in both directions, and compares it with the positions that it has to find.
async fn check_search(s: &Arc<dyn Storage>, owner: AccountId, filter: &ArchiveFilter, all: &[i64]) {
    for direction in [Direction::Forward, Direction::Backward] {
        let mut request = PageRequest {
            direction,
            anchor: None,
            limit: 190,
            bytes_max: u64::MAX,
            count_max: 500,
        };
        let mut found = Vec::new();
        loop {
            let mut page = s.archive_query(owner, filter, &request).await.unwrap();
            assert_eq!(page.count, (all.len() <= 500).then_some(all.len() as u64));
            if direction == Direction::Backward {
                page.rows.reverse();
            }
            for row in &page.rows {
                assert_eq!(row.bytes, message(&row.pos.0.to_string()).bytes);
                found.push(row.pos.0);
            }
            if page.complete {
                break;
            }
            request.anchor = Some(page.rows.last().expect("a row").pos);
        }
        if direction == Direction::Backward {
            found.reverse();
        }
        assert_eq!(found, all, "{filter:?} {direction:?}");
    }
}

/// Searches the archive of [`fill`], of which only the rows with `is_left` still have their text.
pub async fn check_searches(s: &Arc<dyn Storage>, owner: AccountId, is_left: fn(i64) -> bool) {
    type Matches = fn(i64) -> bool;
    let cases: [(&str, Option<&str>, Matches); 8] = [
        ("all", None, |_| true),
        ("THIRD1 all", Some(BOB), |pos| pos % 6 == 4),
        ("n601", None, |pos| pos == 601),
        ("all third0 n1098", None, |pos| pos == 1098),
        ("n601 third0", None, |_| false),
        ("手机", None, |pos| pos % 50 == 1),
        ("手机 third2", None, |pos| pos % 150 == 101),
        ("!", None, |_| false),
    ];
    for (text, peer, matches) in cases {
        let filter = ArchiveFilter {
            text: Some(text.into()),
            with: peer.map(|peer| (peer.into(), None)),
            ..ArchiveFilter::default()
        };
        let is_found = |pos: &i64| text_at(*pos).is_some() && is_left(*pos) && matches(*pos);
        let all: Vec<i64> = (1..=ROWS).filter(is_found).collect();
        check_search(s, owner, &filter, &all).await;
    }
}

/// Retention deletes the first rows of the archive of [`fill`].
pub async fn delete_up_to(s: &Arc<dyn Storage>, owner: AccountId, pos: i64) {
    let keep = ArchiveRetention {
        not_before: Some(at_second(pos + 1)),
        rows_max: None,
    };
    assert!(
        !s.archive_retain(owner, keep, 5000, Cause::Request)
            .await
            .unwrap()
            .more
    );
}

pub async fn searches_find_compact_rows(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, eve) = (account(s, "alice").await, account(s, "eve").await);
    fill(s, alice).await;
    check_searches(s, eve, |_| false).await;
    store_tombstone(s, alice, 601).await;
    delete_up_to(s, alice, 130).await;
    check_searches(s, alice, |pos| pos > 130 && pos != 601).await;
}

pub async fn compact_rows_count_with_their_unpacked_size(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, bob) = (account(s, "alice").await, account(s, "bob").await);
    let text = "QUJD".repeat(100);
    let stanza = message(&text).bytes;
    let size = stanza.len() as u64;
    for _ in 0..3 {
        let rows = vec![
            row(alice, 0, BOB, SENT, at_second(0)),
            row(bob, 0, "alice@example.org", ARCHIVED_DEBT, at_second(0)),
        ];
        let commit = Commit {
            is_compact: true,
            ..commit_of(&text, rows)
        };
        s.archive_commit(commit).await.unwrap();
    }
    let (fits_two, start) = (3 * size - 1, Position(0));
    let total = s.archive_debt_total(bob, 9).await.unwrap();
    assert_eq!(total.archived.bytes, 3 * size);
    let debts = s.archive_debts(bob, start, 9, fits_two).await.unwrap();
    assert_eq!((debts.rows.len(), debts.complete), (2, false));
    assert_eq!(debts.rows[1].bytes, stanza);
    let sent = s.archive_recent_sent(alice, Position(9), 9, fits_two, 60);
    let sent = sent.await.unwrap().rows;
    assert_eq!((sent.len(), &sent[1].bytes), (2, &stanza));
    store_tombstone(s, alice, 3).await;
    let (all, mut request) = (ArchiveFilter::default(), forward(None, 9));
    request.bytes_max = fits_two;
    let page = s.archive_query(bob, &all, &request).await.unwrap();
    assert_eq!((page.rows.len(), &page.rows[1].bytes), (2, &stanza));
    let page = s.archive_query(alice, &all, &request).await.unwrap();
    assert_eq!(page.rows[2].bytes, tombstone(alice, 3).bytes);
}
