//! Filters and full-text search in archive queries on either engine.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::{ArchiveFilter, ArchiveRetention, Cause, Error, Position, Timestamp};

use super::archive::{BOB, archive_text, backward, forward, positions_in};
use super::*;

/// Filters with the positions that they match in the archive of [`filters`], whose row n has the time 10 * n seconds.
fn filter_cases() -> Vec<(ArchiveFilter, Vec<i64>)> {
    let with = |bare: &str, resource: Option<&str>| ArchiveFilter {
        with: Some((bare.into(), resource.map(String::from))),
        ..Default::default()
    };
    let between = |start: Option<Timestamp>, end: Option<Timestamp>| ArchiveFilter {
        start,
        end,
        ..Default::default()
    };
    let later = |at: Timestamp| Some(Timestamp(at.0 + 1));
    let earlier = |at: Timestamp| Some(Timestamp(at.0 - 1));
    let ids = |list: &[i64]| ArchiveFilter {
        ids: Some(positions(list)),
        ..Default::default()
    };
    let (after, before) = (Some(Position(3)), Some(Position(6)));
    let mixed = ArchiveFilter {
        start: Some(at_second(40)),
        before: Some(Position(10)),
        ..with("c@x", None)
    };
    vec![
        (with("c@x", None), vec![1, 4, 7, 10]),
        (with("c@x", Some("desk")), vec![4, 10]),
        (with("c", None), vec![]),
        (between(Some(at_second(100)), None), vec![10, 11, 12]),
        (between(later(at_second(100)), None), vec![11, 12]),
        (between(None, Some(at_second(20))), vec![1, 2]),
        (between(None, earlier(at_second(20))), vec![1]),
        (between(None, Some(at_second(0))), vec![]),
        (between(Some(at_second(500)), None), vec![]),
        (
            between(Some(at_second(30)), Some(at_second(50))),
            vec![3, 4, 5],
        ),
        (
            ArchiveFilter {
                after,
                before,
                ..Default::default()
            },
            vec![4, 5],
        ),
        (ids(&[9, 2, 77, 13]), vec![2, 9]),
        (ids(&[]), vec![]),
        (mixed, vec![4, 7]),
    ]
}

pub async fn filters(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    for n in 1..=12 {
        let mut one = row(
            alice,
            0,
            ["b@x", "c@x", "d@x"][n % 3],
            ARCHIVED,
            at_second(n as i64 * 10),
        );
        one.peer_resource = (n % 2 == 0).then(|| "desk".into());
        s.archive_commit(commit_of("x", vec![one])).await.unwrap();
    }
    // A row that is stored only for delivery matches no query.
    s.archive_commit(commit_of(
        "x",
        vec![row(alice, 0, "b@x", UNARCHIVED_DEBT, at_second(130))],
    ))
    .await
    .unwrap();
    for (filter, expected) in filter_cases() {
        let page = s
            .archive_query(alice, &filter, &forward(None, 100))
            .await
            .unwrap();
        assert_eq!(positions_in(&page), expected, "{filter:?}");
        assert_eq!(page.count, Some(expected.len() as u64), "{filter:?}");
        let last: Vec<_> = expected.iter().rev().take(2).rev().copied().collect();
        let page = s
            .archive_query(alice, &filter, &backward(None, 2))
            .await
            .unwrap();
        assert_eq!(positions_in(&page), last, "{filter:?}");
    }
}

pub async fn full_text(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, bob) = (account(s, "alice").await, account(s, "bob").await);
    let texts = [
        "The quick brown fox",
        "a lazy dog",
        "Quick thinking, dog!",
        "Größe Äpfel",
        "привет мир",
        "我昨天买了iPhone手机",
        "明日は図書館へ行きます",
        "ฉันชอบกินข้าวผัด",
        "บ้านสีขาว",
        "Vi\u{ea}\u{323}t Nam",
    ];
    for (n, text) in texts.iter().enumerate() {
        let rows = vec![
            row(alice, 0, BOB, SENT, at_second(n as i64)),
            row(bob, 0, "a@x", UNARCHIVED_DEBT, at_second(n as i64)),
        ];
        s.archive_commit(commit_of(text, rows)).await.unwrap();
    }
    for (text, expected) in [
        ("quick", vec![1, 3]),
        ("QUICK dog", vec![3]),
        ("dog", vec![2, 3]),
        ("größe", vec![4]),
        ("ПРИВЕТ", vec![5]),
        ("absent", vec![]),
        // Scripts that put no spaces between words.
        ("手机", vec![6]),
        ("手机 昨天", vec![6]),
        ("iPhone", vec![6]),
        ("买了iPhone", vec![6]),
        ("手机 図書館", vec![]),
        ("図書館", vec![7]),
        // The Thai words for "rice" and "white" differ only in a tone mark.
        ("ข้าว", vec![8]),
        ("ขาว", vec![9]),
        ("บ้าน", vec![9]),
        // The same accented letter as one, two or three code points.
        ("vi\u{1ec7}t", vec![10]),
        ("Vi\u{ea}\u{323}t", vec![10]),
        ("vie\u{323}\u{302}t nam", vec![10]),
        ("viet", vec![]),
        ("机手", vec![]),
        ("qui", vec![]),
        ("  ", vec![]),
        ("\"quick\" OR dog* -- ' NEAR(", vec![]),
        ("owner:o1", vec![]),
    ] {
        let filter = ArchiveFilter {
            text: Some(text.into()),
            ..Default::default()
        };
        let page = s
            .archive_query(alice, &filter, &forward(None, 9))
            .await
            .unwrap();
        assert_eq!(positions_in(&page), expected, "{text}");
        let page = s
            .archive_query(bob, &filter, &forward(None, 9))
            .await
            .unwrap();
        assert_eq!(positions_in(&page), Vec::<i64>::new(), "{text}");
    }
}

pub async fn full_text_follows_deletions(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    for (n, text) in ["a quick fox", "lazy", "Quick!"].iter().enumerate() {
        archive_text(s, alice, BOB, text, n as i64).await;
    }
    let word = ArchiveFilter {
        text: Some("quick".into()),
        ..Default::default()
    };
    store_tombstone(s, alice, 1).await;
    assert_eq!(
        positions_in(
            &s.archive_query(alice, &word, &forward(None, 9))
                .await
                .unwrap()
        ),
        [3]
    );
    let keep = ArchiveRetention {
        rows_max: Some(0),
        ..Default::default()
    };
    s.archive_retain(alice, keep, 100, Cause::Request)
        .await
        .unwrap();
    assert_eq!(
        positions_in(
            &s.archive_query(alice, &word, &forward(None, 9))
                .await
                .unwrap()
        ),
        Vec::<i64>::new()
    );
}

pub async fn hostile_text(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let nasty = "'; DROP TABLE archive; -- \u{1f980} \u{202e} \\ % _ $1 ?1";
    let mut one = row(alice, 0, nasty, ARCHIVED, at_second(0));
    one.peer_resource = Some(nasty.into());
    s.archive_commit(commit_of(nasty, vec![one])).await.unwrap();
    let filter = ArchiveFilter {
        with: Some((nasty.into(), Some(nasty.into()))),
        ..Default::default()
    };
    assert_eq!(
        s.archive_query(alice, &filter, &forward(None, 9))
            .await
            .unwrap()
            .rows
            .len(),
        1
    );
    // XML cannot contain U+0000. If it occurs anyway, the row may be refused or stored, but later commits must work.
    let result = s
        .archive_commit(commit_of(
            "a\0b",
            vec![row(alice, 0, "b\0@x", ARCHIVED, at_second(0))],
        ))
        .await;
    assert!(
        result.is_ok()
            || matches!(
                result,
                Err(eider_storage::CommitError::Failed(Error::Other(_)))
            ),
        "{result:?}"
    );
    archive_text(s, alice, BOB, "after", 1).await;
}

pub async fn peers_are_listed_once_with_their_newest_row(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let rows = [
        ("c@x", SENT),
        ("a@x", ARCHIVED),
        ("b@x", UNARCHIVED_DEBT),
        ("c@x", ARCHIVED_DEBT),
        ("a@x", UNARCHIVED_DEBT),
    ];
    for (seconds, (peer, flags)) in (1..).zip(rows) {
        let rows = vec![row(alice, 0, peer, flags, at_second(seconds))];
        s.archive_commit(commit_of("text", rows)).await.unwrap();
    }
    let peers = async |after, limit| s.archive_peers(alice, after, limit).await.unwrap();
    let both = [
        ("a@x".to_owned(), at_second(2)),
        ("c@x".to_owned(), at_second(4)),
    ];
    assert_eq!(peers("", 9).await, both);
    assert_eq!(peers("", 1).await, both[..1]);
    assert_eq!(peers("a@x", 9).await, both[1..]);
    assert!(peers("c@x", 9).await.is_empty());
}
