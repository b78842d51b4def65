//! The outbox on PostgreSQL when a commit's response is lost, and while a backup is reading.
//!
//! A remote server's confirmation *clears* messages from the outbox.

use std::time::Instant;

use crate::conformance::outbox::{cleared, enqueue, numbers};
use crate::failures::{open, resolve};
use crate::server::Postgres;
use crate::waiting::TIMEOUT;
use eider_storage::Commit;

const FAR: &str = "far.example";

/// PostgreSQL stores a commit that has only outbox rows, but its backend is terminated before it answers.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_answer_is_looked_up_in_the_outbox() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let sql = |sql: &str| server.sql("postgres", sql).expect("runs");
    let s = open(&server).await;
    // From now on, commits are stored but not acknowledged, because they wait for a standby that does not exist.
    sql("ALTER SYSTEM SET synchronous_standby_names = 'nobody'");
    sql("SELECT pg_reload_conf()");
    let mut last = 0;
    let lost = loop {
        last += 1;
        let mut commit = Commit::default();
        enqueue(&mut commit, last, FAR, "x");
        let s = s.clone();
        let commit = tokio::spawn(async move { s.archive_commit(commit).await });
        let end = "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND application_name = 'eider'";
        while !commit.is_finished() && sql(end) == "0" {}
        if !commit.is_finished() {
            break commit;
        }
        // The server had not read its new setting yet.
        commit.await.expect("no panic").expect("commits");
    };
    sql("ALTER SYSTEM RESET synchronous_standby_names");
    sql("SELECT pg_reload_conf()");
    let outcome = resolve(&s, lost.await.expect("no panic")).await;
    assert_eq!(outcome, Some(vec![]), "it is stored");
    assert_eq!(numbers(&s, FAR).await, (1..=last).collect::<Vec<_>>());
    s.close().await;
}

/// PostgreSQL keeps deleted rows while an old snapshot is open. A commit must not scan all of them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clearing_is_cheap_beside_a_backup() {
    const COMMITS: i64 = 300;
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let s = open(&server).await;
    let reads = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1 FROM meta; SELECT pg_sleep(600)";
    std::thread::scope(|scope| {
        let backup = scope.spawn(|| server.sql("eider", reads));
        let sleeping = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
        while server.sql("eider", sleeping).expect("reads") == "0" {
            assert!(!backup.is_finished(), "the backup ended early");
        }
        tokio::task::block_in_place(|| {
            tokio::runtime::Handle::current().block_on(async {
                for seq in 1..=COMMITS {
                    let mut commit = Commit::default();
                    commit.outbox_cleared.push(cleared(FAR, seq - 1));
                    enqueue(&mut commit, seq, FAR, "x");
                    s.archive_commit(commit).await.expect("commits");
                }
            });
        });
        let end =
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
        server.sql("eider", end).expect("ends it");
        backup.join().expect("no panic").expect_err("was ended");
    });
    // PostgreSQL counts what the writer has read when its connection has ended.
    s.close().await;
    let began = Instant::now();
    let connections = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'eider'";
    while server.sql("eider", connections).expect("reads") != "0" {
        assert!(began.elapsed() < TIMEOUT);
    }
    // The rows and index entries that were read from the outbox.
    let read = "SELECT coalesce(sum(seq_tup_read + idx_tup_fetch), 0) + (SELECT sum(idx_tup_read) FROM pg_stat_user_indexes
                WHERE relname = 'outbox') FROM pg_stat_user_tables WHERE relname = 'outbox'";
    let read = server.sql("eider", read).expect("reads");
    let read: i64 = read.parse().expect("a number");
    assert!((COMMITS..10 * COMMITS).contains(&read), "{read} rows read");
}
