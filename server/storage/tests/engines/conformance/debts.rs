//! Delivery debts on either engine. In these tests, positions start at 1.
//!
//! A row is an `ARCHIVED_DEBT`, which stays in the history when it is paid, an `UNARCHIVED_DEBT`, which exists only for delivery,
//! or `SENT`, an outgoing message that is no debt. `commit_of` builds a commit of one message and its rows. The arguments of
//! `row` are the account, the index of that message (always 0), the other party, the kind of row and its time.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::{DEBT_SCAN_ROWS_MAX, DebtTotal, DebtTotals, PosRange, Watermark};

use super::*;

const BOB: &str = "bob@example.org";

async fn debts_after(s: &Arc<dyn Storage>, owner: AccountId, after: i64) -> Vec<i64> {
    let page = s
        .archive_debts(owner, Position(after), 1000, u64::MAX)
        .await
        .unwrap();
    page.rows.into_iter().map(|row| row.pos.0).collect()
}

/// Writes a watermark on its own. `above` has the first and the last position of each paid range.
pub async fn acknowledge(s: &Arc<dyn Storage>, owner: AccountId, up_to: i64, above: &[(i64, i64)]) {
    let ranges = above.iter().map(|(first, last)| PosRange {
        first: Position(*first),
        last: Position(*last),
    });
    let mut commit = Commit::default();
    let watermark = Watermark {
        acked_up_to: Position(up_to),
        acked_above: ranges.collect(),
    };
    commit.watermarks.push((owner, watermark.clone()));
    s.archive_commit(commit).await.unwrap();
}

pub async fn debts_follow_the_watermark(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    for n in 1..=10 {
        let flags = if n == 4 { SENT } else { ARCHIVED_DEBT };
        s.archive_commit(commit_of(
            &format!("m{n}"),
            vec![row(alice, 0, BOB, flags, at_second(n))],
        ))
        .await
        .unwrap();
    }
    assert_eq!(debts_after(s, alice, 0).await, [1, 2, 3, 5, 6, 7, 8, 9, 10]);
    assert_eq!(debts_after(s, alice, 6).await, [7, 8, 9, 10]);
    acknowledge(s, alice, 2, &[(5, 6), (9, 9)]).await;
    assert_eq!(debts_after(s, alice, 0).await, [3, 7, 8, 10]);
    bench.reopen().await;
    let s = &bench.storage;
    assert_eq!(debts_after(s, alice, 0).await, [3, 7, 8, 10]);
    let stored = s.archive_watermark(alice).await.unwrap();
    assert_eq!(
        (stored.acked_up_to, stored.acked_above.len()),
        (Position(2), 2)
    );
    let rows = s
        .archive_debts(alice, Position(0), 1, u64::MAX)
        .await
        .unwrap()
        .rows;
    assert_eq!(
        (&rows[0].bytes[..], rows[0].at),
        (&b"<message><body>m3</body></message>"[..], at_second(3))
    );
    acknowledge(s, alice, 10, &[]).await;
    assert_eq!(debts_after(s, alice, 0).await, Vec::<i64>::new());
    assert_eq!(
        s.archive_debt_total(alice, 100).await.unwrap(),
        DebtTotals::default()
    );
}

/// A new row can carry its account's watermark, which saves a separate write. It is stored in the row's flags, as the distance
/// from the row's own position.
pub async fn rows_bring_the_watermark_along(bench: &mut Bench) {
    let alice = account(&bench.storage, "alice").await;
    let row_with_watermark = |acked: i64| OwnerRow {
        acked_up_to: Position(acked),
        ..row(alice, 0, BOB, ARCHIVED_DEBT, at_second(1))
    };
    for acked in [0, 0, 0, 2, 3] {
        let commit = commit_of("x", vec![row_with_watermark(acked)]);
        bench.storage.archive_commit(commit).await.unwrap();
    }
    bench.reopen().await;
    let s = &bench.storage;
    assert_eq!(debts_after(s, alice, 0).await, [4, 5]);
    let stored = s.archive_watermark(alice).await.unwrap();
    assert_eq!(stored.acked_up_to, Position(3));
    // A watermark that is written separately counts too.
    acknowledge(s, alice, 4, &[]).await;
    assert_eq!(debts_after(s, alice, 0).await, [5]);
    // The distance must be below 4,096. The last of these rows is too far above its watermark 5 to store it, and the others carry
    // none (0), so the watermark stays at 4.
    let mut many = commit_of("x", vec![row_with_watermark(0); 5_000]);
    many.rows.push(row_with_watermark(5));
    s.archive_commit(many).await.unwrap();
    let stored = s.archive_watermark(alice).await.unwrap();
    assert_eq!(stored.acked_up_to, Position(4));
    let login = s.account_login("example.org", "alice").await.unwrap();
    assert_eq!(login.unwrap().watermark, stored);
}

/// After a crash, a message can arrive before its recipient logs in. Its row has no watermark (0), but the earlier one must
/// stay.
pub async fn a_row_without_a_watermark_keeps_the_earlier_one(bench: &mut Bench) {
    let alice = account(&bench.storage, "alice").await;
    let row_with_watermark = |acked: i64| OwnerRow {
        acked_up_to: Position(acked),
        ..row(alice, 0, BOB, ARCHIVED_DEBT, at_second(1))
    };
    for acked in [0, 0, 0, 3] {
        let commit = commit_of("x", vec![row_with_watermark(acked)]);
        bench.storage.archive_commit(commit).await.unwrap();
    }
    bench.reopen().await;
    for _ in 0..2 {
        let commit = commit_of("x", vec![row_with_watermark(0)]);
        bench.storage.archive_commit(commit).await.unwrap();
        assert_eq!(debts_after(&bench.storage, alice, 0).await[0], 4);
    }
}

pub async fn unarchived_debts(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    for n in 1..=4 {
        s.archive_commit(commit_of(
            "x",
            vec![row(alice, 0, BOB, UNARCHIVED_DEBT, at_second(n))],
        ))
        .await
        .unwrap();
    }
    let archived = s
        .archive_commit(commit_of(
            "x",
            vec![row(alice, 0, BOB, ARCHIVED_DEBT, at_second(5))],
        ))
        .await
        .unwrap()[0];
    assert_eq!(archived, Position(5));
    acknowledge(s, alice, 2, &[(4, 5)]).await;
    assert_eq!(forget_paid(s, 100).await, 2, "rows up to the watermark");
    assert_eq!(debts_after(s, alice, 0).await, [3]);
    acknowledge(s, alice, 5, &[]).await;
    assert_eq!(forget_paid(s, 100).await, 2, "the archived row is kept");
    let counts = s.counts(&|_, _| {}).await.unwrap();
    let rows = |table: &str| counts.iter().find(|c| c.table == table).unwrap().rows;
    assert_eq!((rows("archive"), rows("message")), (1, 1));
    let metadata = s.archive_metadata(alice).await.unwrap();
    assert_eq!(metadata.first.unwrap().0, archived);
}

/// Deletes the paid, unarchived rows of all accounts in steps of `limit`, and returns their number.
async fn forget_paid(s: &Arc<dyn Storage>, limit: u32) -> u64 {
    let (mut deleted, mut next) = (0, Some(AccountId(0)));
    while let Some(from) = next {
        let step = s.archive_forget_paid(from, limit).await.unwrap();
        assert!(step.rows_deleted <= u64::from(limit));
        deleted += step.rows_deleted;
        next = step.next;
    }
    // Completes the deletion: a stanza that no row refers to any more may be left for `sweep`.
    while s.sweep(Timestamp(0)).await.unwrap() > 0 {}
    deleted
}

pub async fn paid_debts_of_many_accounts(bench: &mut Bench) {
    let s = &bench.storage;
    let mut commit = commit_of("x", vec![]);
    let mut accounts = Vec::new();
    for n in 0..150 {
        let owner = account(s, &format!("a{n}")).await;
        for _ in 0..3 {
            commit
                .rows
                .push(row(owner, 0, BOB, UNARCHIVED_DEBT, at_second(n)));
        }
        accounts.push(owner);
    }
    s.archive_commit(commit).await.unwrap();
    assert_eq!(forget_paid(s, 7).await, 0);
    for owner in &accounts {
        acknowledge(s, *owner, 2, &[]).await;
    }
    assert_eq!(forget_paid(s, 7).await, 300);
    assert_eq!(debts_after(s, accounts[149], 0).await, [3]);
    bench.reopen().await;
    let s = &bench.storage;
    acknowledge(s, accounts[0], 3, &[]).await;
    assert_eq!(forget_paid(s, 7).await, 1);
    bench.reopen().await;
    let next_message = commit_of(
        "y",
        vec![row(accounts[0], 0, BOB, UNARCHIVED_DEBT, at_second(200))],
    );
    let assigned = bench.storage.archive_commit(next_message).await.unwrap();
    assert_eq!(assigned, [Position(4)], "no position is given twice");
}

pub async fn watermark_never_falls(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    for n in 1..=5 {
        s.archive_commit(commit_of(
            "x",
            vec![row(alice, 0, BOB, ARCHIVED_DEBT, at_second(n))],
        ))
        .await
        .unwrap();
    }
    acknowledge(s, alice, 4, &[]).await;
    acknowledge(s, alice, 2, &[]).await;
    assert_eq!(debts_after(s, alice, 0).await, [5]);
    // Two in one batch: the later one counts.
    let mut commit = Commit::default();
    for up_to in [4, 5] {
        commit.watermarks.push((
            alice,
            Watermark {
                acked_up_to: Position(up_to),
                acked_above: vec![],
            },
        ));
    }
    s.archive_commit(commit).await.unwrap();
    assert_eq!(debts_after(s, alice, 0).await, Vec::<i64>::new());
    // For an account that does not exist nothing is kept.
    acknowledge(s, AccountId(alice.0 + 99), 4, &[]).await;
    assert_eq!(
        s.archive_watermark(AccountId(alice.0 + 99)).await.unwrap(),
        Watermark::default()
    );
}

pub async fn messages_go_with_their_last_owner(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, bob) = (account(s, "alice").await, account(s, "bob").await);
    let rows = vec![
        row(alice, 0, BOB, UNARCHIVED_DEBT, at_second(0)),
        row(bob, 0, "a@x", UNARCHIVED_DEBT, at_second(0)),
    ];
    s.archive_commit(commit_of("x", rows)).await.unwrap();
    for (owner, left) in [(alice, 1), (bob, 0)] {
        acknowledge(s, owner, 1, &[]).await;
        assert_eq!(forget_paid(s, 100).await, 1);
        let counts = s.counts(&|_, _| {}).await.unwrap();
        assert_eq!(
            counts.iter().find(|c| c.table == "message").unwrap().rows,
            left
        );
    }
}

/// Most rows above the watermark are outgoing. A page scans a limited number of rows, and reports how far it got.
pub async fn debts_among_sent_rows(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    // Returns the positions of a page's debts, the position up to which it has scanned, and whether that is the end.
    let page = async |after: i64, limit: u32| {
        let page = s.archive_debts(alice, Position(after), limit, u64::MAX);
        let page = page.await.unwrap();
        let rows: Vec<_> = page.rows.iter().map(|row| row.pos.0).collect();
        (rows, page.up_to.0, page.complete)
    };
    assert_eq!(page(0, 9).await, (vec![], 0, true));
    let scan_max = i64::from(DEBT_SCAN_ROWS_MAX);
    let debts = [scan_max + 2, scan_max + 4];
    let mut commit = commit_of("x", vec![]);
    for pos in 1..=scan_max + 5 {
        let flags = if debts.contains(&pos) {
            ARCHIVED_DEBT
        } else {
            SENT
        };
        commit.rows.push(row(alice, 0, BOB, flags, at_second(pos)));
        if commit.rows.len() == 1000 || pos == scan_max + 5 {
            s.archive_commit(commit.clone()).await.unwrap();
            commit.rows.clear();
        }
    }
    assert_eq!(page(0, 9).await, (vec![], scan_max, false));
    assert_eq!(
        page(scan_max, 1).await,
        (vec![scan_max + 2], scan_max + 2, false)
    );
    assert_eq!(
        page(scan_max, 2).await,
        (debts.to_vec(), scan_max + 5, true)
    );
    assert_eq!(page(scan_max + 4, 9).await, (vec![], scan_max + 5, true));
    assert_eq!(page(scan_max + 5, 9).await, (vec![], scan_max + 5, true));
    assert_eq!(
        s.archive_debt_total(alice, 9).await.unwrap().archived.rows,
        2
    );
    acknowledge(s, alice, scan_max + 5, &[]).await;
    assert_eq!(page(0, 9).await, (vec![], scan_max + 5, true));
}

pub async fn limits(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let size = message("12345").bytes.len() as u64;
    for n in 1..=10 {
        s.archive_commit(commit_of(
            "12345",
            vec![row(alice, 0, BOB, ARCHIVED_DEBT, at_second(n))],
        ))
        .await
        .unwrap();
    }
    let row_count = async |after: i64, rows_max: u32, bytes_max: u64| {
        let page = s.archive_debts(alice, Position(after), rows_max, bytes_max);
        page.await.unwrap().rows.len()
    };
    assert_eq!(row_count(0, 3, u64::MAX).await, 3);
    assert_eq!(row_count(0, 100, size * 4).await, 4);
    assert_eq!(row_count(0, 100, 1).await, 1);
    assert_eq!(row_count(9, 100, u64::MAX).await, 1);
    let total = s.archive_debt_total(alice, 100).await.unwrap();
    assert_eq!(
        total,
        DebtTotals {
            archived: DebtTotal {
                rows: 10,
                bytes: size * 10
            },
            unarchived: DebtTotal::default(),
        }
    );
    // Archived and unarchived debts are counted separately.
    let bob = account(s, "bob").await;
    let rows = [ARCHIVED_DEBT, UNARCHIVED_DEBT, UNARCHIVED_DEBT]
        .map(|flags| row(bob, 0, BOB, flags, at_second(1)));
    s.archive_commit(commit_of("12345", rows.to_vec()))
        .await
        .unwrap();
    let total = s.archive_debt_total(bob, 100).await.unwrap();
    let sizes = [total.archived, total.unarchived].map(|kind| (kind.rows, kind.bytes));
    assert_eq!(sizes, [(1, size), (2, size * 2)]);
    let bounds = s.account_debt_bounds(&[alice, bob]).await.unwrap();
    assert_eq!((bounds[&alice].archived.rows, bounds[&bob]), (10, total));
    assert_eq!(
        s.archive_debt_total(alice, 4).await.unwrap().archived.rows,
        4
    );
    // If there are too many acknowledged ranges, the later ones count as undelivered again, so no message is lost.
    for n in 11..=600 {
        s.archive_commit(commit_of(
            "x",
            vec![row(alice, 0, BOB, ARCHIVED_DEBT, at_second(n))],
        ))
        .await
        .unwrap();
    }
    let above: Vec<_> = (1..300).map(|n| (n * 2, n * 2)).collect();
    acknowledge(s, alice, 0, &above).await;
    let left = debts_after(s, alice, 0).await;
    assert_eq!(left.len(), 600 - Watermark::RANGES_MAX);
}
