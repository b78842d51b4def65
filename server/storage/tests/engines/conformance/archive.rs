//! The archive on either engine.
//!
//! `sweep` deletes the messages that no row refers to any more.
//!
//! `row` takes the owner, the index of the message in its commit, the peer, the flags and the time. `sweep` works in batches, so
//! it is repeated until it returns 0. Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::{
    ArchiveFilter, ArchivePage, ArchiveRetention, ArchivedRow, Cause, Direction, PageRequest,
    Position, ResendKey, Timestamp,
};

use super::debts::acknowledge;
use super::*;

pub const BOB: &str = "bob@example.org";
/// Above every position.
const END: Position = Position(i64::MAX);

/// Archives one message, dated `seconds` after [`NOW`], and returns its position.
pub async fn archive_text(
    s: &Arc<dyn Storage>,
    owner: AccountId,
    peer: &str,
    text: &str,
    seconds: i64,
) -> i64 {
    s.archive_commit(commit_of(
        text,
        vec![row(owner, 0, peer, ARCHIVED, at_second(seconds))],
    ))
    .await
    .unwrap()[0]
        .0
}

pub fn forward(anchor: Option<i64>, limit: u32) -> PageRequest {
    PageRequest {
        direction: Direction::Forward,
        anchor: anchor.map(Position),
        limit,
        bytes_max: u64::MAX,
        count_max: 1000,
    }
}

pub fn backward(anchor: Option<i64>, limit: u32) -> PageRequest {
    PageRequest {
        direction: Direction::Backward,
        ..forward(anchor, limit)
    }
}

pub fn positions_in(page: &ArchivePage) -> Vec<i64> {
    page.rows.iter().map(|row| row.pos.0).collect()
}

pub async fn positions_are_dense(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, bob) = (account(s, "alice").await, account(s, "bob").await);
    let mut commit = Commit::default();
    for n in 0..5 {
        commit.messages.push(message(&format!("m{n}")));
        commit
            .rows
            .push(row(alice, n, BOB, SENT, at_second(n as i64)));
        if n % 2 == 0 {
            commit.rows.push(row(
                bob,
                n,
                "alice@example.org",
                ARCHIVED_DEBT,
                at_second(n as i64),
            ));
        }
    }
    // Each owner has its own positions. The result lists them in the order of the rows, in which Alice's and Bob's are mixed.
    assert_eq!(
        s.archive_commit(commit).await.unwrap(),
        positions(&[1, 1, 2, 3, 2, 4, 5, 3])
    );
    assert_eq!(archive_text(s, bob, "x@y", "later", 9).await, 4);
    assert_eq!(s.archive_last_position(alice).await.unwrap(), Position(5));
    let page = s
        .archive_query(bob, &ArchiveFilter::default(), &forward(None, 10))
        .await
        .unwrap();
    let bodies: Vec<_> = page
        .rows
        .iter()
        .map(|row| String::from_utf8_lossy(&row.bytes).into_owned())
        .collect();
    assert_eq!(bodies[1], "<message><body>m2</body></message>");
    assert_eq!(
        (
            page.rows[0].peer.as_str(),
            page.rows[0].peer_resource.as_deref()
        ),
        ("alice@example.org", Some("phone"))
    );
    assert_eq!(
        (page.rows[0].flags, page.rows[0].kind),
        (ARCHIVED_DEBT, MessageKind::Chat)
    );
    assert_eq!(s.archive_commit(Commit::default()).await.unwrap(), []);
}

pub async fn positions_survive(bench: &mut Bench) {
    let alice = account(&bench.storage, "alice").await;
    for n in 0..4 {
        archive_text(&bench.storage, alice, BOB, "x", n).await;
    }
    let keep = ArchiveRetention {
        rows_max: Some(0),
        ..Default::default()
    };
    assert_eq!(
        bench
            .storage
            .archive_retain(alice, keep, 100, Cause::Request)
            .await
            .unwrap()
            .rows_deleted,
        4
    );
    bench.reopen().await;
    let s = &bench.storage;
    assert_eq!(s.archive_last_position(alice).await.unwrap(), Position(4));
    assert_eq!(archive_text(s, alice, BOB, "x", 9).await, 5);
}

/// A row that is up to a minute older than the owner's previous row gets that row's time, also after a restart.
pub async fn time_is_monotone(bench: &mut Bench) {
    let alice = account(&bench.storage, "alice").await;
    archive_text(&bench.storage, alice, BOB, "a", 100).await;
    archive_text(&bench.storage, alice, BOB, "b", 50).await;
    bench.reopen().await;
    let s = &bench.storage;
    archive_text(s, alice, BOB, "c", 60).await;
    archive_text(s, alice, BOB, "d", 101).await;
    let page = s
        .archive_query(alice, &ArchiveFilter::default(), &forward(None, 9))
        .await
        .unwrap();
    let times: Vec<_> = page.rows.iter().map(|row| row.at).collect();
    assert_eq!(
        times,
        [
            at_second(100),
            at_second(100),
            at_second(100),
            at_second(101)
        ]
    );
}

/// The clock was a year ahead for rows 3 and 4. A step back of more than a minute is stored as it is, so only those two rows have
/// a wrong time. Searches by time and retention must work although the times are out of order.
pub async fn a_clock_that_was_ahead(bench: &mut Bench) {
    const YEAR: i64 = 365 * 86_400;
    let alice = account(&bench.storage, "alice").await;
    let times = [0, 100, YEAR, YEAR + 100, 200, 300, 400];
    for seconds in times {
        archive_text(&bench.storage, alice, BOB, "x", seconds).await;
    }
    bench.reopen().await;
    let s = &bench.storage;
    assert_eq!(archive_text(s, alice, BOB, "x", 500).await, 8);
    let between = async |start: Option<i64>, end: Option<i64>, page: PageRequest| {
        let filter = ArchiveFilter {
            start: start.map(at_second),
            end: end.map(at_second),
            ..ArchiveFilter::default()
        };
        positions_in(&s.archive_query(alice, &filter, &page).await.unwrap())
    };
    let all = forward(None, 9);
    let page = s
        .archive_query(alice, &ArchiveFilter::default(), &all)
        .await;
    let stored: Vec<_> = page.unwrap().rows.iter().map(|row| row.at).collect();
    assert_eq!(stored[..7], times.map(at_second));
    assert_eq!(between(Some(300), None, all).await, [3, 4, 6, 7, 8]);
    assert_eq!(between(None, Some(400), all).await, [1, 2, 5, 6, 7]);
    assert_eq!(between(None, Some(400), backward(None, 2)).await, [6, 7]);
    assert_eq!(between(Some(100), Some(200), all).await, [2, 5]);
    assert_eq!(between(Some(YEAR), Some(YEAR), all).await, [3]);
    let keep = ArchiveRetention {
        not_before: Some(at_second(300)),
        rows_max: None,
    };
    let retained = s
        .archive_retain(alice, keep, 9, Cause::Request)
        .await
        .unwrap();
    assert_eq!((retained.rows_deleted, retained.more), (3, false));
    assert_eq!(between(None, None, all).await, [3, 4, 6, 7, 8]);
}

pub async fn pages(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    for n in 1..=10 {
        archive_text(s, alice, BOB, "x", n).await;
    }
    let all = ArchiveFilter::default();
    let page = s
        .archive_query(alice, &all, &forward(None, 4))
        .await
        .unwrap();
    assert_eq!(
        (positions_in(&page), page.complete, page.count),
        (vec![1, 2, 3, 4], false, Some(10))
    );
    let page = s
        .archive_query(alice, &all, &forward(Some(6), 4))
        .await
        .unwrap();
    assert_eq!(
        (positions_in(&page), page.complete),
        (vec![7, 8, 9, 10], true)
    );
    let page = s
        .archive_query(alice, &all, &backward(None, 3))
        .await
        .unwrap();
    assert_eq!(
        (positions_in(&page), page.complete),
        (vec![8, 9, 10], false)
    );
    let page = s
        .archive_query(alice, &all, &backward(Some(3), 5))
        .await
        .unwrap();
    assert_eq!((positions_in(&page), page.complete), (vec![1, 2], true));
    let page = s
        .archive_query(alice, &all, &forward(Some(10), 5))
        .await
        .unwrap();
    assert_eq!((positions_in(&page), page.complete), (vec![], true));
    let page = s
        .archive_query(alice, &all, &forward(None, 0))
        .await
        .unwrap();
    assert_eq!(
        (positions_in(&page), page.complete, page.count),
        (vec![], false, Some(10))
    );
    // The count is omitted if more than `count_max` rows match, or if `count_max` is 0.
    let bounded = PageRequest {
        count_max: 9,
        ..forward(None, 1)
    };
    assert_eq!(
        s.archive_query(alice, &all, &bounded).await.unwrap().count,
        None
    );
    let uncounted = PageRequest {
        count_max: 0,
        ..forward(None, 1)
    };
    assert_eq!(
        s.archive_query(alice, &all, &uncounted)
            .await
            .unwrap()
            .count,
        None
    );
}

pub async fn pages_of_bytes(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    for n in 1..=10 {
        archive_text(s, alice, BOB, "x", n).await;
    }
    let all = ArchiveFilter::default();
    for page in [forward(None, 5), backward(None, 5)] {
        let whole = s.archive_query(alice, &all, &page).await.unwrap();
        let size =
            |rows: &[ArchivedRow]| rows.iter().map(|row| row.bytes.len() as u64).sum::<u64>();
        let two = match page.direction {
            Direction::Forward => &whole.rows[..2],
            Direction::Backward => &whole.rows[3..],
        };
        // The first row is returned even if it exceeds `bytes_max`.
        for (bytes_max, count) in [(0, 1), (size(two), 2), (size(two) + 1, 2)] {
            let small = PageRequest { bytes_max, ..page };
            let found = s.archive_query(alice, &all, &small).await.unwrap();
            assert_eq!((found.rows.len(), found.complete), (count, false));
            let end = match page.direction {
                Direction::Forward => &whole.rows[..count],
                Direction::Backward => &whole.rows[5 - count..],
            };
            assert_eq!(found.rows, end);
        }
    }
}

pub async fn own_bytes_and_tombstones(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, bob) = (account(s, "alice").await, account(s, "bob").await);
    let mut own = row(alice, 0, BOB, SENT, at_second(0));
    own.own_bytes = Some(Bytes::from("<own/>"));
    let rows = vec![
        own,
        row(bob, 0, "alice@example.org", ARCHIVED, at_second(0)),
    ];
    s.archive_commit(commit_of("shared", rows)).await.unwrap();
    let all = ArchiveFilter::default();
    assert_eq!(
        &s.archive_query(alice, &all, &forward(None, 9))
            .await
            .unwrap()
            .rows[0]
            .bytes[..],
        b"<own/>"
    );
    store_tombstone(s, bob, 1).await;
    assert_eq!(
        &s.archive_query(bob, &all, &forward(None, 9))
            .await
            .unwrap()
            .rows[0]
            .bytes[..],
        b"<tombstone/>"
    );
    // Both rows now have bytes of their own, so neither refers to the shared message.
    while s.sweep(Timestamp(0)).await.unwrap() > 0 {}
    let counts = s.counts(&|_, _| {}).await.unwrap();
    assert_eq!(
        counts.iter().find(|c| c.table == "message").unwrap().rows,
        0
    );
}

pub async fn tombstones_commit_with_their_retraction(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, bob) = (account(s, "alice").await, account(s, "bob").await);
    let both = || {
        let sent = row(alice, 0, BOB, SENT, at_second(0));
        vec![
            sent,
            row(bob, 0, "alice@example.org", ARCHIVED, at_second(0)),
        ]
    };
    s.archive_commit(commit_of("shared", both())).await.unwrap();
    let commit = Commit {
        // The last tombstone names a row that does not exist.
        tombstones: vec![tombstone(alice, 1), tombstone(bob, 1), tombstone(bob, 9)],
        ..commit_of("retraction", both())
    };
    let assigned = s.archive_commit(commit).await.unwrap();
    assert_eq!(assigned, [Position(2), Position(2)]);
    for owner in [alice, bob] {
        let all = ArchiveFilter::default();
        let found = s.archive_query(owner, &all, &forward(None, 9)).await;
        let rows = found.unwrap().rows;
        let bytes: Vec<_> = rows.iter().map(|row| &row.bytes[..]).collect();
        let second = message("retraction").bytes;
        assert_eq!(bytes, [&b"<tombstone/>"[..], &second[..]]);
    }
    while s.sweep(Timestamp(0)).await.unwrap() > 0 {}
    let counts = s.counts(&|_, _| {}).await.unwrap();
    let messages = counts.iter().find(|c| c.table == "message").unwrap();
    assert_eq!(messages.rows, 1, "the retracted message is deleted");
}

pub async fn retention(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    for n in 1..=20 {
        let flags = if n == 3 || n == 15 {
            ARCHIVED_DEBT
        } else {
            ARCHIVED
        };
        s.archive_commit(commit_of(
            "x",
            vec![row(alice, 0, BOB, flags, at_second(n))],
        ))
        .await
        .unwrap();
    }
    let old = ArchiveRetention {
        not_before: Some(at_second(6)),
        rows_max: None,
    };
    let retain = async |keep: ArchiveRetention, limit: u32| {
        let step = s.archive_retain(alice, keep, limit, Cause::Request).await;
        step.unwrap()
    };
    let step = retain(old, 3).await;
    assert_eq!((step.rows_deleted, step.more), (3, true));
    let step = retain(old, 3).await;
    assert_eq!((step.rows_deleted, step.more), (1, false));
    let all = ArchiveFilter::default();
    let page = s
        .archive_query(alice, &all, &forward(None, 3))
        .await
        .unwrap();
    assert_eq!(positions_in(&page), [3, 6, 7], "undelivered rows are kept");
    let quota = ArchiveRetention {
        not_before: None,
        rows_max: Some(4),
    };
    assert!(!retain(quota, 100).await.more);
    let page = s
        .archive_query(alice, &all, &forward(None, 30))
        .await
        .unwrap();
    assert_eq!(positions_in(&page), [3, 15, 17, 18, 19, 20]);
    // Acknowledge the positions up to 2, and those from 9 to 16. That pays the debt of row 15, but not that of row 3.
    acknowledge(s, alice, 2, &[(9, 16)]).await;
    retain(quota, 100).await;
    let page = s.archive_query(alice, &all, &forward(None, 30)).await;
    let left = positions_in(&page.unwrap());
    assert_eq!(left, [3, 17, 18, 19, 20], "acknowledged out of order");
    acknowledge(s, alice, 20, &[]).await;
    retain(quota, 100).await;
    let page = s
        .archive_query(alice, &all, &forward(None, 30))
        .await
        .unwrap();
    assert_eq!(positions_in(&page), [17, 18, 19, 20]);
    while s.sweep(Timestamp(0)).await.unwrap() > 0 {}
    let counts = s.counts(&|_, _| {}).await.unwrap();
    assert_eq!(
        counts.iter().find(|c| c.table == "message").unwrap().rows,
        4
    );
}

/// A row whose owner does not exist is not stored, and gets position 0. A row whose message is missing fails the commit.
pub async fn unknown_owners_are_left_out(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let rows = vec![
        row(
            AccountId(alice.0 + 500),
            0,
            BOB,
            ARCHIVED_DEBT,
            at_second(0),
        ),
        row(alice, 0, BOB, ARCHIVED_DEBT, at_second(0)),
    ];
    assert_eq!(
        s.archive_commit(commit_of("x", rows)).await.unwrap(),
        positions(&[0, 1])
    );
    let rows = vec![row(
        AccountId(alice.0 + 500),
        0,
        BOB,
        ARCHIVED_DEBT,
        at_second(0),
    )];
    assert_eq!(
        s.archive_commit(commit_of("x", rows)).await.unwrap(),
        positions(&[0])
    );
    let counts = s.counts(&|_, _| {}).await.unwrap();
    assert_eq!(
        counts.iter().find(|c| c.table == "message").unwrap().rows,
        1
    );
    let mut wrong = commit_of("x", vec![row(alice, 3, BOB, ARCHIVED_DEBT, at_second(0))]);
    wrong.messages.clear();
    assert!(s.archive_commit(wrong).await.is_err());
    assert_eq!(archive_text(s, alice, BOB, "x", 1).await, 2);
}

pub async fn sent_rows(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    for n in 1..=6 {
        let flags = if n % 2 == 0 { SENT } else { ARCHIVED_DEBT };
        s.archive_commit(commit_of(
            &format!("m{n}"),
            vec![row(alice, 0, BOB, flags, at_second(n))],
        ))
        .await
        .unwrap();
    }
    let sent = s
        .archive_recent_sent(alice, END, 2, u64::MAX, 60)
        .await
        .unwrap();
    assert!(!sent.complete);
    let sent = sent.rows;
    assert_eq!(sent.iter().map(|row| row.pos.0).collect::<Vec<_>>(), [6, 4]);
    assert_eq!(
        (&sent[0].bytes[..], sent[0].peer.as_str()),
        (&b"<message><body>m6</body></message>"[..], BOB)
    );
    let recent = s
        .archive_recent_sent(alice, END, 9, u64::MAX, 3)
        .await
        .unwrap();
    assert_eq!((recent.rows.len(), recent.complete), (2, true));
    let newest = s.archive_recent_sent(alice, END, 9, 1, 60).await.unwrap();
    assert_eq!((&newest.rows[..], newest.complete), (&sent[..1], false));
    let next = s.archive_recent_sent(alice, sent[0].pos, 1, u64::MAX, 60);
    assert_eq!(next.await.unwrap().rows, sent[1..]);
    // A resend key identifies a message from an account without an archive, so that a duplicate can be recognised.
    let key = |n: i64| ResendKey {
        account: alice,
        key: vec![n as u8; 32],
        at: at_second(n),
    };
    let commit = Commit {
        resend_keys: vec![key(1), key(2), key(3), key(3)],
        ..Commit::default()
    };
    s.archive_commit(commit).await.unwrap();
    assert_eq!(
        s.archive_resend_keys(alice, 2, at_second(0)).await.unwrap(),
        [key(3), key(2)]
    );
    assert_eq!(
        s.archive_resend_keys(alice, 9, at_second(3)).await.unwrap(),
        [key(3)]
    );
    while s.sweep(at_second(3)).await.unwrap() > 0 {}
    assert_eq!(
        s.archive_resend_keys(alice, 9, at_second(0)).await.unwrap(),
        [key(3)]
    );
}

pub async fn concurrent_commits(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, bob) = (account(s, "alice").await, account(s, "bob").await);
    let tasks: Vec<_> = (0..8)
        .map(|task| {
            let s = s.clone();
            tokio::spawn(async move {
                let mut committed = Vec::new();
                for n in 0..25 {
                    let rows = vec![
                        row(alice, 0, BOB, SENT, at_second(n)),
                        row(bob, 0, "alice@example.org", ARCHIVED_DEBT, at_second(n)),
                    ];
                    committed.push((
                        task,
                        n,
                        s.archive_commit(commit_of(&format!("{task}-{n}"), rows))
                            .await
                            .unwrap(),
                    ));
                }
                committed
            })
        })
        .collect();
    let mut committed = Vec::new();
    for task in tasks {
        committed.extend(task.await.unwrap());
    }
    let page = s
        .archive_query(bob, &ArchiveFilter::default(), &forward(None, 500))
        .await
        .unwrap();
    assert_eq!(positions_in(&page), (1..=200).collect::<Vec<_>>());
    for (task, n, assigned) in committed {
        let stored = &page.rows[assigned[1].0 as usize - 1];
        assert_eq!(
            &stored.bytes[..],
            format!("<message><body>{task}-{n}</body></message>").as_bytes()
        );
    }
}

pub async fn metadata_and_existence(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    assert_eq!(s.archive_metadata(alice).await.unwrap(), Default::default());
    for (n, flags) in [UNARCHIVED_DEBT, ARCHIVED, ARCHIVED_DEBT, UNARCHIVED_DEBT]
        .into_iter()
        .enumerate()
    {
        s.archive_commit(commit_of(
            "x",
            vec![row(alice, 0, BOB, flags, at_second(n as i64))],
        ))
        .await
        .unwrap();
    }
    let ends = s.archive_metadata(alice).await.unwrap();
    assert_eq!(
        (ends.first, ends.last),
        (
            Some((Position(2), at_second(1))),
            Some((Position(3), at_second(2)))
        )
    );
    let exist = s
        .archive_exists(alice, &positions(&[3, 1, 2, 9, -1]))
        .await
        .unwrap();
    assert_eq!(exist, [true, false, true, false, false]);
}
