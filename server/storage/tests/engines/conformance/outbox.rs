//! The outbox of messages for remote servers on either engine.
//!
//! The outbox keeps each message, under a sequence number, until the remote server confirms it. It has one queue for each
//! *pair* of a local and a remote domain.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::{
    ArchiveRetention, Cause, CommitError, OutboxCleared, OutboxMessage, OutboxRow,
};

use super::*;

const HOST: &str = "example.org";
const NEAR: &str = "near.example";
const FAR: &str = "far.example";

/// Appends a message for the domain `to` to the commit.
pub fn enqueue(commit: &mut Commit, seq: i64, to: &str, text: &str) {
    commit.outbox.push(OutboxRow {
        seq,
        from: HOST.into(),
        to: to.into(),
        message: commit.messages.len(),
        at: Timestamp(seq),
    });
    commit.messages.push(message(text));
}

/// A confirmation that the domain `to` has received all messages up to a sequence number.
pub fn cleared(to: &str, up_to: i64) -> OutboxCleared {
    OutboxCleared {
        from: HOST.into(),
        to: to.into(),
        up_to,
    }
}

/// The queued messages for the domain `to` after a sequence number.
async fn queued(s: &Arc<dyn Storage>, to: &str, after: i64) -> Vec<OutboxMessage> {
    let read = s.outbox_read(HOST, to, after, 99, u64::MAX).await;
    read.unwrap()
}

pub async fn numbers(s: &Arc<dyn Storage>, to: &str) -> Vec<i64> {
    queued(s, to, 0)
        .await
        .iter()
        .map(|queued| queued.seq)
        .collect()
}

/// Queues the messages 1 to `last`: the odd ones for `NEAR`, and the even ones for `FAR`.
async fn fill_outbox(s: &Arc<dyn Storage>, last: i64) {
    let mut commit = Commit::default();
    for seq in 1..=last {
        let to = if seq % 2 == 1 { NEAR } else { FAR };
        enqueue(&mut commit, seq, to, &format!("m{seq}"));
    }
    s.archive_commit(commit).await.unwrap();
}

pub async fn outbox_is_read_in_order(bench: &mut Bench) {
    assert_eq!(bench.storage.outbox_pairs().await.unwrap(), []);
    fill_outbox(&bench.storage, 9).await;
    for _ in 0..2 {
        let s = &bench.storage;
        let pairs = [FAR, NEAR].map(|to| (HOST.to_owned(), to.to_owned()));
        assert_eq!(s.outbox_pairs().await.unwrap(), pairs);
        assert_eq!(numbers(s, NEAR).await, [1, 3, 5, 7, 9]);
        let wanted = OutboxMessage {
            seq: 8,
            at: Timestamp(8),
            bytes: message("m8").bytes,
        };
        assert_eq!(queued(s, FAR, 6).await, [wanted]);
        assert_eq!(s.outbox_read(FAR, HOST, 0, 9, 999).await.unwrap(), []);
        bench.reopen().await;
    }
}

pub async fn outbox_pages_are_bounded(bench: &mut Bench) {
    let s = &bench.storage;
    fill_outbox(s, 9).await;
    let size = message("m1").bytes.len() as u64;
    let page = async |after, limit, bytes| {
        let read = s.outbox_read(HOST, NEAR, after, limit, bytes).await;
        let seq = |queued: OutboxMessage| queued.seq;
        read.unwrap().into_iter().map(seq).collect::<Vec<_>>()
    };
    assert_eq!(page(0, 2, u64::MAX).await, [1, 3]);
    assert_eq!(page(3, 2, u64::MAX).await, [5, 7]);
    assert_eq!(page(0, 9, 3 * size).await, [1, 3, 5]);
    assert_eq!(page(3, 9, 3 * size - 1).await, [5, 7]);
    assert_eq!(page(5, 9, 0).await, [7], "a page has at least one message");
}

pub async fn outbox_is_cleared(bench: &mut Bench) {
    let s = &bench.storage;
    fill_outbox(s, 9).await;
    s.outbox_clear(&[cleared(NEAR, 3)], &[4, 77]).await.unwrap();
    assert_eq!(numbers(s, NEAR).await, [5, 7, 9]);
    assert_eq!(numbers(s, FAR).await, [2, 6, 8]);
    // One commit can both clear and add messages. It removes 5 and 6 twice, by range and by number.
    let mut commit = Commit {
        outbox_cleared: vec![cleared(NEAR, 99), cleared(FAR, 2), cleared(FAR, 6)],
        outbox_removed: vec![5, 6],
        ..Commit::default()
    };
    enqueue(&mut commit, 11, NEAR, "new");
    s.archive_commit(commit).await.unwrap();
    assert_eq!(
        numbers(s, NEAR).await,
        [11],
        "the new message is not cleared"
    );
    assert_eq!(numbers(s, FAR).await, [8]);
    // Clearing can be repeated, for example after a lost response.
    let confirmations = [cleared(FAR, 6), cleared(NEAR, 11)];
    s.outbox_clear(&confirmations, &[]).await.unwrap();
    assert_eq!(numbers(s, FAR).await, [8]);
    bench.reopen().await;
    let s = &bench.storage;
    s.outbox_clear(&[cleared(FAR, 8)], &[]).await.unwrap();
    assert_eq!(s.outbox_pairs().await.unwrap(), []);
}

/// A commit that changes only the outbox must not count as empty, or it would not be written.
pub async fn outbox_alone_makes_a_commit(_: &mut Bench) {
    let mut adds = Commit::default();
    assert!(adds.is_empty());
    enqueue(&mut adds, 1, NEAR, "x");
    let clears = Commit {
        outbox_cleared: vec![cleared(NEAR, 1)],
        ..Commit::default()
    };
    let removes = Commit {
        outbox_removed: vec![1],
        ..Commit::default()
    };
    assert!(!adds.is_empty() && !clears.is_empty() && !removes.is_empty());
}

pub async fn outbox_numbers_are_never_given_again(bench: &mut Bench) {
    for _ in 0..2 {
        let s = &bench.storage;
        let last = s.outbox_last().await.unwrap();
        let mut commit = Commit::default();
        enqueue(&mut commit, last + 1, NEAR, "x");
        enqueue(&mut commit, last + 2, NEAR, "x");
        s.archive_commit(commit).await.unwrap();
        assert!(s.outbox_last().await.unwrap() >= last + 2);
        s.outbox_clear(&[cleared(NEAR, last + 2)], &[])
            .await
            .unwrap();
        bench.reopen().await;
        assert!(bench.storage.outbox_last().await.unwrap() >= last + 2);
    }
    // A number far in the future, as from a clock that was ahead, is remembered too.
    let ahead = i64::MAX - 9;
    let mut commit = Commit::default();
    enqueue(&mut commit, ahead, NEAR, "x");
    bench.storage.archive_commit(commit).await.unwrap();
    assert_eq!(bench.storage.outbox_last().await.unwrap(), ahead);
}

/// A queued message survives the removal of its sender, a retraction, and retention.
pub async fn outbox_outlives_the_archive(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, bob) = (account(s, "alice").await, account(s, "bob").await);
    for (seq, owner) in [(1, alice), (2, bob), (3, bob)] {
        let mut commit = Commit::default();
        enqueue(&mut commit, seq, NEAR, &format!("m{seq}"));
        commit.rows.push(row(owner, 0, "x@near.example", SENT, NOW));
        s.archive_commit(commit).await.unwrap();
    }
    s.account_remove(alice, &[], Cause::Request).await.unwrap();
    let commit = Commit {
        tombstones: vec![tombstone(bob, 2)],
        ..Commit::default()
    };
    s.archive_commit(commit).await.unwrap();
    let keep = ArchiveRetention {
        rows_max: Some(0),
        ..ArchiveRetention::default()
    };
    assert_eq!(
        s.archive_retain(bob, keep, 9, Cause::Request)
            .await
            .unwrap()
            .rows_deleted,
        2
    );
    while s.sweep(Timestamp(0)).await.unwrap() > 0 {}
    let counts = s.counts(&|_, _| {}).await.unwrap();
    let rows = |table: &str| counts.iter().find(|c| c.table == table).unwrap().rows;
    assert_eq!((rows("message"), rows("outbox")), (0, 3));
    let stanzas = queued(s, NEAR, 0)
        .await
        .into_iter()
        .map(|queued| queued.bytes);
    let sent = ["m1", "m2", "m3"].map(|text| message(text).bytes);
    assert_eq!(stanzas.collect::<Vec<_>>(), sent);
}

pub async fn a_failed_commit_leaves_nothing_in_the_outbox(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    fill_outbox(s, 3).await;
    let mut duplicate_number = Commit::default();
    enqueue(&mut duplicate_number, 4, FAR, "new");
    enqueue(&mut duplicate_number, 3, FAR, "duplicate number");
    let mut missing_message = Commit::default();
    enqueue(&mut missing_message, 4, FAR, "new");
    missing_message.outbox[0].message = 1;
    for mut commit in [duplicate_number, missing_message] {
        commit.rows.push(row(alice, 0, "x@far.example", SENT, NOW));
        commit.outbox_cleared.push(cleared(NEAR, 1));
        commit.outbox_removed.push(2);
        let failed = s.archive_commit(commit).await;
        assert!(matches!(failed, Err(CommitError::Failed(_))), "{failed:?}");
        assert_eq!(numbers(s, NEAR).await, [1, 3]);
        assert_eq!(numbers(s, FAR).await, [2]);
        assert_eq!(s.archive_last_position(alice).await.unwrap(), Position(0));
    }
    // The outbox still works after the failures.
    s.outbox_clear(&[cleared(NEAR, 1)], &[]).await.unwrap();
    assert_eq!(numbers(s, NEAR).await, [3]);
}
