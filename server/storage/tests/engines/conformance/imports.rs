//! The records of an import from another server, on either engine.
//!
//! Imported messages keep their original ids, and get archive positions in a reserved range, before the *live* messages that
//! arrive afterwards. An account's import *place* is its next position in that range, with the times that a message there may
//! have.
//!
//! For any other imported value, a mark stores a digest under a key. Writing an empty digest removes the mark.

use std::sync::Arc;

use eider_storage::{
    AccountId, ArchiveFilter, Cause, Commit, Direction, Error, ImportMark, NO_OWNER, PageRequest,
    Position, RowFlags, Storage, Timestamp,
};

use super::{ARCHIVED, Bench, UNARCHIVED_DEBT, account, at_second, commit_of, message, row};

const FIRST: Position = Position::FIRST_IMPORTED;
const YEAR: i64 = 365 * 24 * 3_600;
const FIRST_PASS: i64 = 1;
const SECOND_PASS: i64 = 2;
/// More rows than any test has.
const PAGE_LIMIT: u32 = 9;

fn mark(key: &str, digest: &[u8]) -> ImportMark {
    ImportMark {
        key: key.into(),
        digest: digest.into(),
    }
}

/// A batch of messages, each given by its original id, flags and time. The id is also the text.
fn history(owner: AccountId, messages: &[(&str, RowFlags, Timestamp)]) -> Commit {
    let mut commit = Commit::default();
    for (index, (id, flags, at)) in messages.iter().enumerate() {
        commit.messages.push(message(id));
        commit
            .rows
            .push(row(owner, index, "bob@example.org", *flags, *at));
        commit.imported_ids.push((*id).into());
    }
    commit
}

async fn matching_times(
    s: &Arc<dyn Storage>,
    owner: AccountId,
    filter: &ArchiveFilter,
) -> Vec<Timestamp> {
    let page = PageRequest {
        direction: Direction::Forward,
        anchor: None,
        limit: 99,
        bytes_max: u64::MAX,
        count_max: 0,
    };
    let found = s.archive_query(owner, filter, &page).await.unwrap();
    found.rows.iter().map(|row| row.at).collect()
}

async fn undelivered_count(s: &Arc<dyn Storage>, owner: AccountId) -> usize {
    s.archive_debts(owner, Position(0), PAGE_LIMIT, u64::MAX)
        .await
        .unwrap()
        .rows
        .len()
}

/// Imports a mark with the key "old", and an undelivered message with the id "old".
pub async fn import_sample(s: &Arc<dyn Storage>, owner: AccountId) {
    s.import_mark(owner, FIRST_PASS, &[mark("old", b"1")])
        .await
        .unwrap();
    let next = s.import_place(owner).await.unwrap().next;
    let undelivered = history(owner, &[("old", UNARCHIVED_DEBT, at_second(-YEAR))]);
    s.import_history(owner, next, undelivered, Position(0))
        .await
        .unwrap();
}

/// Makes each import call for the account `eve`. Returns its name, and whether it neither showed nor changed another account's
/// data.
pub async fn as_stranger(s: &Arc<dyn Storage>, eve: AccountId) -> [(&'static str, bool); 7] {
    let (carol, old) = (account(s, "imported").await, ["old".to_owned()]);
    import_sample(s, carol).await;
    let marks = s.import_marks(eve, &old).await.unwrap();
    let stale = s
        .import_stale(eve, SECOND_PASS, "", PAGE_LIMIT)
        .await
        .unwrap();
    let positions = s.import_positions(eve, &old).await.unwrap();
    let place = s.import_place(eve).await.unwrap();
    import_sample(s, eve).await;
    s.import_mark(eve, SECOND_PASS, &[mark("old", b"")])
        .await
        .unwrap();
    s.import_withdraw(eve, "old").await.unwrap();
    [
        ("import_marks", marks.is_empty()),
        ("import_stale", stale.is_empty()),
        ("import_positions", positions.is_empty()),
        ("import_place", place.next == FIRST),
        (
            "import_history",
            s.import_place(carol).await.unwrap().next.0 == FIRST.0 + 1,
        ),
        (
            "import_mark",
            s.import_marks(carol, &old).await.unwrap().len() == 1,
        ),
        ("import_withdraw", undelivered_count(s, carol).await == 1),
    ]
}

pub async fn imported_history_precedes_live_rows(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let place = s.import_place(alice).await.unwrap();
    assert_eq!((place.next, place.not_after), (FIRST, None));
    let live = commit_of(
        "live",
        vec![row(alice, 0, "bob@example.org", ARCHIVED, at_second(0))],
    );
    assert!(s.archive_commit(live).await.unwrap()[0] > Position::LAST_IMPORTED);

    let (older, old) = (at_second(-2 * YEAR), at_second(-YEAR));
    let first = history(
        alice,
        &[("apple", ARCHIVED, older), ("pear", ARCHIVED, old)],
    );
    // The two positions are where the batch starts, and up to where it counts as delivered (the watermark).
    s.import_history(alice, FIRST, first.clone(), FIRST)
        .await
        .unwrap();
    let replayed = s.import_history(alice, FIRST, first, FIRST).await;
    assert!(matches!(replayed, Err(Error::Conflict(_))), "{replayed:?}");
    let place = s.import_place(alice).await.unwrap();
    assert_eq!(
        (place.next.0, place.not_before, place.not_after),
        (FIRST.0 + 2, old, Some(at_second(0)))
    );
    // "pear" is already imported, so the whole batch is refused.
    let with_duplicate_id = history(alice, &[("plum", ARCHIVED, old), ("pear", ARCHIVED, old)]);
    let refused = s.import_history(alice, place.next, with_duplicate_id, FIRST);
    assert!(refused.await.is_err());
    assert_eq!(s.import_place(alice).await.unwrap(), place);
    assert_eq!(s.archive_watermark(alice).await.unwrap().acked_up_to, FIRST);

    // An ordinary commit can record an original id too.
    let live_positions = s
        .archive_commit(history(alice, &[("late", ARCHIVED, at_second(1))]))
        .await
        .unwrap();
    let ids = ["late", "pear", "plum"].map(str::to_owned);
    let mut found = s.import_positions(alice, &ids).await.unwrap();
    found.sort();
    assert_eq!(
        found,
        [
            ("late".to_owned(), live_positions[0]),
            ("pear".to_owned(), Position(FIRST.0 + 1))
        ]
    );
    let all = ArchiveFilter::default();
    assert_eq!(
        matching_times(s, alice, &all).await,
        [older, old, at_second(0), at_second(1)]
    );
    let between = ArchiveFilter {
        start: Some(old),
        end: Some(at_second(0)),
        ..all.clone()
    };
    assert_eq!(
        matching_times(s, alice, &between).await,
        [old, at_second(0)]
    );
    let apples = ArchiveFilter {
        text: Some("apple".into()),
        ..all
    };
    assert_eq!(matching_times(s, alice, &apples).await, [older]);
}

pub async fn import_marks_are_removed_with_their_owner(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, old) = (account(s, "alice").await, ["old".to_owned()]);
    import_sample(s, alice).await;
    // A mark without an owner survives the removal of the account below.
    s.import_mark(NO_OWNER, 0, &[mark("old", b"0")])
        .await
        .unwrap();
    s.import_mark(
        alice,
        FIRST_PASS,
        &[mark("a", b"1"), mark("b", b"1"), mark("c", b"1")],
    )
    .await
    .unwrap();
    // The second pass removes "a" and rewrites "b", which leaves "c" and "old" stale.
    s.import_mark(alice, SECOND_PASS, &[mark("a", b""), mark("b", b"2")])
        .await
        .unwrap();
    assert_eq!(
        s.import_stale(alice, SECOND_PASS, "", 1).await.unwrap(),
        [mark("c", b"1")]
    );
    assert_eq!(
        s.import_stale(alice, SECOND_PASS, "c", PAGE_LIMIT)
            .await
            .unwrap(),
        [mark("old", b"1")]
    );
    let keys = ["a", "b"].map(str::to_owned);
    assert_eq!(
        s.import_marks(alice, &keys).await.unwrap(),
        [mark("b", b"2")]
    );
    // Withdrawing a message cancels its delivery and forgets its id, so it can be imported again.
    assert_eq!(undelivered_count(s, alice).await, 1);
    s.import_withdraw(alice, "old").await.unwrap();
    assert_eq!(undelivered_count(s, alice).await, 0);
    assert_eq!(s.import_positions(alice, &old).await.unwrap(), []);
    import_sample(s, alice).await;

    assert!(s.account_remove(alice, &[], Cause::Request).await.unwrap());
    // A removed account gets no new marks. Any mark that it still had would be stale for a pass that has written nothing.
    let (third_pass, unused_pass) = (3, 9);
    s.import_mark(alice, third_pass, &[mark("d", b"3")])
        .await
        .unwrap();
    assert_eq!(
        s.import_stale(alice, unused_pass, "", PAGE_LIMIT)
            .await
            .unwrap(),
        []
    );
    assert_eq!(s.import_positions(alice, &old).await.unwrap(), []);
    assert!(s.import_place(alice).await.is_err());
    assert_eq!(s.import_marks(NO_OWNER, &old).await.unwrap().len(), 1);
}
