//! The recent stanzas of many owners, which are complete or missing.

use eider_storage::{RecentRange, ResendKey};

use super::archive::{BOB, archive_text};
use super::*;

/// From second 1000 on, and the minute before the newest message.
pub const RANGE: RecentRange = RecentRange {
    since: Timestamp(NOW.0 + 1_000_000_000),
    last_seconds: 60,
    rows_max: 9,
    bytes_max: 9_999,
};

async fn read(s: &Arc<dyn Storage>, owner: AccountId, range: RecentRange) -> Option<Vec<Bytes>> {
    let mut recent = s.archive_recent_stanzas(&[owner], range).await.unwrap();
    let mut stanzas = recent.remove(&owner)?;
    stanzas.sort();
    Some(stanzas)
}

fn stanzas(texts: &[&str]) -> Vec<Bytes> {
    texts.iter().map(|text| message(text).bytes).collect()
}

pub async fn recent_stanzas_cover_both_periods(bench: &mut Bench) {
    let s = &bench.storage;
    let active = account(s, "active").await;
    for (text, second) in [("old", 999), ("a", 1000), ("b", 2000)] {
        archive_text(s, active, BOB, text, second).await;
    }
    let debt = row(active, 0, BOB, UNARCHIVED_DEBT, at_second(2001));
    let mut compact = commit_of("c", vec![debt]);
    compact.is_compact = true;
    s.archive_commit(compact).await.unwrap();

    // This is also how an archive looks after the clock has jumped ahead.
    let idle = account(s, "idle").await;
    for (text, second) in [("old", 39), ("d", 40), ("e", 100)] {
        archive_text(s, idle, BOB, text, second).await;
    }
    let empty = account(s, "empty").await;

    let owners = [active, idle, empty];
    let mut recent = s.archive_recent_stanzas(&owners, RANGE).await.unwrap();
    recent.values_mut().for_each(|stanzas| stanzas.sort());
    assert_eq!(recent[&active], stanzas(&["a", "b", "c"]));
    assert_eq!(recent[&idle], stanzas(&["d", "e"]));
    assert!(recent[&empty].is_empty());
}

pub async fn incomplete_recent_stanzas_are_left_out(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    archive_text(s, alice, BOB, "a", 2000).await;
    archive_text(s, alice, BOB, "b", 2001).await;
    let size = 2 * message("a").bytes.len() as u64;
    for (rows_max, bytes_max, fits) in [(2, size, true), (1, size, false), (2, size - 1, false)] {
        let range = RecentRange {
            rows_max,
            bytes_max,
            ..RANGE
        };
        let expected = fits.then(|| stanzas(&["a", "b"]));
        assert_eq!(read(s, alice, range).await, expected);
    }

    let carol = account(s, "carol").await;
    let mut commit = Commit::default();
    commit.resend_keys.push(ResendKey {
        account: carol,
        key: vec![1],
        at: NOW,
    });
    s.archive_commit(commit).await.unwrap();
    assert_eq!(read(s, carol, RANGE).await, None);

    // The clock is set back across the start of the range.
    archive_text(s, alice, BOB, "c", 990).await;
    let range = RecentRange {
        last_seconds: 0,
        ..RANGE
    };
    archive_text(s, alice, BOB, "d", 1500).await;
    assert_eq!(read(s, alice, range).await, None);
}
